/* The table of problem codes. Each row is
 *
 *     ROW(CODE, SEVERITY, SUBJECT_TYPE, title, advice)
 *
 * In the advice, {} stands for the subject. Problems of one severity are listed in the order of the
 * rows, so the more serious come first. `make update-api-docs` generates
 * docs/reference/problems.md from this file.
 *
 * There is no include guard: define ROW, include the file, and undefine ROW. */

/* The whole cluster is affected. */
ROW(NO_LEADER, ERROR, SERVER, "No leader is known",
    "start the other servers; a majority must be able to reach each other")
ROW(LEADER_SILENT, ERROR, SERVER, "The leader is silent", "check the network between the servers")
ROW(MOVES_HELD, ERROR, CLUSTER, "Failover is postponed",
    "bring the nodes back; if a node is permanently down, run 'brood node confirm-dead NODE'")
ROW(RECOVERY_AWAITS_LEASE, ERROR, CLUSTER, "The recovery is waiting for an extended lease",
    "reconnect every running agent, or stop it")
ROW(RECOVERY_AWAITS_WITNESS, ERROR, NODE, "The recovery is waiting for a witness",
    "bring the node back; if the machine is off, run 'brood node confirm-dead {}'")
ROW(RECOVERY_AWAITS_NODE, ERROR, NODE, "The recovery is waiting for a node",
    "bring the node back; if the machine is off, run 'brood node confirm-dead {}'")
ROW(NODES_UNCONFIRMED, ERROR, CLUSTER, "The recovered list of nodes is not confirmed",
    "reconnect or turn off each node that 'brood node ls' does not list, then run 'brood node "
    "confirm-list'")
ROW(RECOVERY_AWAITS_STORE, ERROR, CLUSTER, "The recovery is waiting for the store of saved files",
    "make sure that the servers have the secrets key and can reach the bucket; if the bucket is "
    "lost for good, select the servers' disks with 'brood cluster set --files-store'")

/* Data may be lost. */
ROW(VERSIONS_LOST, ERROR, SERVER, "Saved or pushed files are missing or damaged",
    "put the objects back from a backup, restore an earlier version of those files, or push the "
    "blob again")
ROW(SAVE_FAILED, ERROR, CHILD, "A child's files could not be saved",
    "fix the cause, and keep its node; the node repeats the save")
ROW(CHILD_INCIDENT, WARNING, CHILD,
    "A child has recently lost state, files or part of its work, or failed to sleep or stop",
    "brood logs {}")

/* Workloads. */
ROW(APPLICATION_FAILED, ERROR, APPLICATION, "An application has stopped its children",
    "fix the cause, then start the application's children")
ROW(WORKERS_DOWN, ERROR, SERVICE, "Every key of an on-demand service has failed",
    "fix the cause; the next request for a key tries again")
ROW(CHILD_DOWN, ERROR, CHILD, "A child is down", "brood show {}")
ROW(SERVICE_INCOMPLETE, ERROR, SERVICE, "A service lacks replicas", "brood show {}; brood nodes")
ROW(WORKERS_REFUSED, ERROR, SERVICE, "An on-demand service refuses requests at a limit",
    "raise the limit, delete keys, or shorten on_demand.expire")
ROW(CHILD_STUCK, ERROR, CHILD, "A child has not stopped in time",
    "brood show {}; check its node's disk and its agent's log")
ROW(DATA_UNAVAILABLE, ERROR, CHILD, "A child is waiting for its data",
    "bring its node or disk back; use --rebind only if the data is lost, or you have copied or "
    "restored it")
ROW(MESSAGES_SET_ASIDE, ERROR, SERVICE, "Messages are set aside, because they were not handled",
    "brood child inbox {}")
ROW(JOB_FAILED, ERROR, CHILD, "A scheduled job has failed", "brood job dismiss {}")
ROW(JOB_OVERDUE, ERROR, CHILD, "A scheduled job is overdue",
    "brood runs {}; to end a run that hangs: brood stop {}; brood start {}")
ROW(SCHEDULE_ERROR, ERROR, CHILD, "Due times cannot be computed", "install tzdata on every server")
ROW(SERVER_CLOCK_SKEW, ERROR, SERVER, "The clocks of the servers differ",
    "check the time synchronization on this server and on the leader")
ROW(SCHEDULES_AHEAD, ERROR, CHILD, "A schedule is ahead of the leader's clock",
    "correct the servers' clocks; then run 'brood job resume {}'")
ROW(ROLLOUT_PAUSED, ERROR, ROLLOUT, "A rollout cannot continue", "brood rollout ls")
ROW(SERVICE_MIXED, ERROR, SERVICE, "A service has outdated or surplus replicas", "brood show {}")
ROW(CHILD_OUTDATED, ERROR, CHILD, "A child still runs an earlier spec", "brood show {}")
ROW(CHILD_MISPLACED, ERROR, CHILD, "A child is on a node that it should leave", "brood show {}")
ROW(PROCESS_STUCK, ERROR, NODE, "An unwanted process has not ended",
    "run 'brood agent status' on the node, and check the agent's log")
ROW(UNEXPECTED_PROCESS, ERROR, NODE, "A process is missing from the recovered state",
    "apply its manifest, or stop it")
ROW(SPEC_DIFFERS, ERROR, CHILD, "A process does not match its recovered spec",
    "apply its current manifest; the process keeps running if it matches")
ROW(NOTIFIER_FAILING, ERROR, NAME, "A notifier cannot deliver messages",
    "try its webhook or program with 'brood cluster notify --test'; if the notifier no longer "
    "exists, run "
    "'brood name rm {}'")
ROW(WORKER_LIMIT_NEAR, WARNING, SERVICE, "A limit of an on-demand service is at least 80 % used",
    "raise the limit, delete keys, or shorten on_demand.expire")
ROW(WAKEUPS_OVERDUE, WARNING, SERVICE,
    "Alarms or messages of keys are ten seconds late, or a minute if the worker runs",
    "repair the worker, or raise the limit that holds it up")
ROW(MESSAGES_FAILING, WARNING, SERVICE, "The handler of a message keeps failing",
    "brood child inbox {}")
ROW(MESSAGES_WAITING, WARNING, SERVICE, "Messages wait for a child that does not handle them",
    "brood show {}")
ROW(INBOX_FULL, WARNING, CHILD, "A sender is held back by a full inbox",
    "repair or start the recipient")
ROW(CHILD_DELAYED, WARNING, CHILD, "A child has been waiting for a long time", "brood show {}")
ROW(STORAGE_UNDECLARED, WARNING, CHILD, "A state directory seems to be on shared storage",
    "set 'shared: true' for the directory")
ROW(WORKERS_FAILED, WARNING, SERVICE, "Keys were recently put to sleep after failing",
    "fix the cause; the next request for a key tries again")
ROW(RELEASE_WRITES_KEPT, WARNING, NAME, "Data from a recently withdrawn release remains",
    "check that the present release can use the data")
ROW(LIMIT_NOT_ENFORCED, WARNING, CHILD, "A child's limit is not enforced",
    "delegate the cgroup controller to the node's agent, place the child elsewhere, or remove the "
    "limit")
ROW(LIMIT_EXCEEDED, WARNING, CHILD,
    "A child has recently reached one of its limits, or its share of a pool",
    "if this recurs, raise the limit, or stop the child")
ROW(OUTDATED_CODE, WARNING, CHILD, "A child runs a replaced program or library", "brood restart {}")
ROW(OUTDATED_SECRET, WARNING, CHILD, "A child runs with an outdated or discarded secret",
    "brood restart {}")
ROW(SERVICE_ON_ONE_NODE, INFO, SERVICE, "A service depends on one node",
    "to spread it, move a replica with 'brood child move'")
ROW(MANUAL_JOB_FAILED, INFO, CHILD, "A job without a schedule has failed", "brood job dismiss {}")
ROW(DATA_KEPT, INFO, NAME, "A removed workload has left data",
    "apply it again to get the data back, or erase the data with 'brood rm --purge {}'")
ROW(RELEASE_WRITES_UNDONE, INFO, NAME, "Data was recently put back to before a release",
    "nothing needs to be done; the release had served nobody there")
ROW(PROMOTION_AWAITED, INFO, ROLLOUT, "A rollout awaits promotion", "brood rollout ls")
ROW(ROLLOUT_WAITING, INFO, ROLLOUT, "An operator has paused a rollout", "brood rollout ls")

/* Nodes that are out of contact. */
ROW(LEASE_UNCONFIRMED, ERROR, NODE, "Too few witnesses confirm that a lease has expired",
    "bring the node back; if the machine is off, run 'brood node confirm-dead {}'")
ROW(LEASE_EXTENDED, ERROR, NODE, "Only witnesses extend a node's lease",
    "restore the node's access to the servers, or stop its agent")
ROW(NODE_LOST, ERROR, NODE, "A node is lost",
    "restart the node's agent; if the node is permanently gone, run: brood machine rm {}")
ROW(NODE_SILENT, ERROR, NODE, "A node is silent", "check the node's machine, network and agent")

/* Servers. */
ROW(SERVER_FAILED, ERROR, SERVER, "A server's disk has failed",
    "check the server's disk; the server restarts when the disk works again")
ROW(SERVER_UNREACHABLE, ERROR, SERVER, "A server cannot be reached",
    "start the server, and check that its Raft port is open; if the machine is permanently lost, "
    "run 'brood machine rm MACHINE', and then 'brood join --server' on a new one")
ROW(DISK_LOW, ERROR, SERVER, "A server's disk is almost full",
    "free up space on the disk that holds the server's data directory")
ROW(SERVER_CONDITION, ERROR, SERVER, "A server is read-only, or short of space, inodes or pids",
    "check the server's data directory and its disk, and its limits on processes and open files")
ROW(SERVER_STUCK, ERROR, SERVER, "A server makes no progress",
    "check that it is running, and check its log, its disk and the MTU of the network")
ROW(CATCHING_UP, ERROR, SERVER, "A server is catching up",
    "wait, and do not stop another server; if this persists, check the server's disk")
ROW(BUCKET_FAILING, ERROR, SERVER, "The bucket for saved files is failing",
    "check the bucket's server and the network; 'brood cluster set --files-store' changes the "
    "credentials or the store")
ROW(OLD_VERSIONS_LOST, WARNING, SERVER, "Earlier versions of saved files are missing or damaged",
    "the newest versions are sound; put the objects back from a backup if you need the others")
ROW(SERVER_COPYING, WARNING, SERVER, "A server is still copying saved or pushed files",
    "keep the other servers running until it has finished")
ROW(VERSIONS_NOT_COPIED, ERROR, SERVER, "A server cannot copy saved or pushed files",
    "free up space on its disk, and check the other servers and the buckets; a change of the store "
    "does not finish until then, unless you repeat it with --abandon-data")
ROW(BACKUP_FAILED, ERROR, SERVER, "A backup has failed",
    "the directory of 'brood cluster set --snapshot-dir' must exist on every server, with free "
    "space, and be writable (under systemd, see ReadWritePaths); push a missing or damaged blob "
    "again")
ROW(NO_RECOVERY_KEY, WARNING, CLUSTER, "The cluster has no recovery key",
    "create one with 'brood cluster set --recovery-key FILE', and keep it outside the cluster")
ROW(BACKUP_OVERDUE, ERROR, CLUSTER, "The automatic backup is overdue",
    "save one now with 'brood cluster snapshot save'; then check the leader's log, and the "
    "snapshot directory on every server")
ROW(LIMIT_NEAR, WARNING, CLUSTER, "A cluster-wide limit is at least 80 % used",
    "remove what is no longer needed, or shorten the retention with 'brood cluster set'")
ROW(TWO_SERVERS, WARNING, CLUSTER, "There are only two servers", "add a third server")
ROW(SLOW_FLUSHES, WARNING, SERVER, "A server's disk is slow",
    "move the data directory to a faster disk")
ROW(SERVER_DISTANT, WARNING, SERVER, "A server responds slowly to the leader",
    "check the network and the load, or move the servers closer together")
ROW(FOREIGN_BACKUPS, WARNING, SERVER, "Some backups are never deleted automatically",
    "if this cluster has lost its data, restore one; otherwise move or delete them when they are "
    "no longer needed")
ROW(LEASE_OPTION_IGNORED, WARNING, SERVER, "A server's --lease-ms is ignored", "remove the option")
ROW(SETTINGS_NOT_APPLIED, WARNING, SERVER, "A cluster setting is only in a server's configuration",
    "set it with 'brood cluster set', and remove it from server.conf")
ROW(SERVER_OUTDATED_CODE, WARNING, SERVER, "A server runs a replaced program or library",
    "restart the servers, one at a time")
ROW(SERVER_UNREPORTED, INFO, SERVER, "A server's condition is unknown",
    "if this persists, check that the leader can reach the server's --http address")

/* Credentials. */
ROW(INSECURE, ERROR, SERVER, "A server runs without TLS",
    "configure TLS certificates; see 'brood cluster tls --help'")
ROW(CERTIFICATE_EXPIRES, ERROR, SERVER, "A server's certificate needs renewal",
    "replace the certificate file; the server reloads it automatically")
ROW(AGENT_CERTIFICATE_EXPIRES, ERROR, NODE, "A node's certificate needs renewal",
    "run 'brood cluster tls cert --agent {}' and install the new files on the node")
ROW(CERTIFICATE_NOT_RENEWED, ERROR, SERVER, "A server's certificate was not renewed",
    "see the server's log; it needs the secrets key, and must be able to write to its --tls-dir")
ROW(AGENT_CERTIFICATE_NOT_RENEWED, ERROR, NODE, "A node's certificate was not renewed",
    "check that the agent runs and can write to its --tls-dir")
ROW(CREDENTIALS_REFUSED, ERROR, SERVER, "A server's new credentials are invalid",
    "correct the files named in the error; the server reloads them automatically")
ROW(AGENT_CREDENTIALS_REFUSED, ERROR, NODE, "A node's new credentials are invalid",
    "correct the files named in the error; the agent reloads them automatically")
ROW(CA_REPLACED, WARNING, CLUSTER, "The CA has been replaced in the last seven days",
    "renew ca.pem with 'brood context show --print ca', and run 'brood cluster tls metrics'")
ROW(CA_ROTATION_DELAYED, WARNING, CLUSTER, "The rotation of the CA is waiting for machines",
    "start them, or give them up with 'brood machine rm MACHINE'")
ROW(KEY_ROTATION_DELAYED, WARNING, CLUSTER,
    "The rotation of the secrets key is waiting for a server",
    "start the server and check its log, or remove it with 'brood machine rm NAME'")
ROW(SECRETS_KEY_MISSING, ERROR, SERVER, "A server lacks a secrets key",
    "add the missing key to the key file (--secrets-key-file) and restart the server; if no secret "
    "needs the key any more, run 'brood secret reseal'")
ROW(SECRETS_KEYS_DIFFER, ERROR, SERVER, "The servers have different secrets keys",
    "give all servers the same --secrets-key-file, and restart them")
ROW(FOREIGN_AGENTS, ERROR, SERVER, "An agent of another cluster is refused",
    "if this cluster was created by mistake, mount the servers' data directories and restart the "
    "servers; otherwise run 'brood agent status' on that node")
ROW(EARLIER_ERA, ERROR, SERVER, "A node belongs to a later era than this server",
    "if the cluster was recovered elsewhere, run 'brood leave' on these servers; otherwise delete "
    "the file 'era' in the data directory of the node's agent, and restart the agent")
/* Only a warning, because anybody can send such a request. */
ROW(CLIENT_OVERLOAD, WARNING, SERVER, "A client exceeds its share of a server",
    "fix or stop the client, or revoke its token with 'brood token rm'")
ROW(FOREIGN_AGENTS_UNVERIFIED, WARNING, SERVER, "An unauthenticated agent names another cluster",
    "if the node is yours, check that the servers have their data directories")
ROW(TOKENS_EXPIRING, WARNING, TOKEN, "Tokens expire soon",
    "create a new token with the same name, or revoke a token that is no longer needed")
ROW(TOKENS_UNCONFIRMED, WARNING, CLUSTER, "Tokens from before the recovery are still valid",
    "review the list in 'brood token ls', revoke again any tokens and nodes that were revoked "
    "after "
    "the backup, and run 'brood token confirm'")

/* Nodes. */
ROW(NODE_REFUSED, WARNING, NODE, "The servers refuse a node's agent",
    "correct the cause, or stop the agent if the machine should not return")
ROW(AGENT_WAITS, ERROR, NODE, "An agent is blocked", "check the node's disk and its agent's log")
ROW(NODE_CONDITION, ERROR, NODE, "A node is avoided",
    "check the agent's log, the disk of its data directory, and its limit on processes")
ROW(AGENT_UNREACHABLE, WARNING, NODE, "The leader cannot reach an agent",
    "allow TCP from the servers to the agent's --http address; if that has changed, restart it")
ROW(PROXY_BLOCKED, ERROR, NODE, "A proxy cannot reach the processes on a node",
    "allow TCP from the proxies to the agent's --http address, and check that the program listens")
ROW(NODE_STUCK, WARNING, NODE, "A drain or shutdown makes no progress",
    "run 'brood ps --node {}' to see what remains, and check the agent's log")
ROW(NODES_AT_RISK, WARNING, CLUSTER, "An outage of the servers would stop children",
    "run 'brood agent status' on a node to see which witnesses it reaches")
ROW(MAINTENANCE, WARNING, CLUSTER, "Maintenance is on",
    "to end it, run 'brood cluster maintenance off'")
ROW(FILES_UNCLAIMED, WARNING, NAME, "The recovery has found files that no child has taken",
    "apply the current manifest of {}; to delete the files, run 'brood rm --purge {}'")
ROW(RECOVERY_DELAYED, WARNING, CLUSTER, "The recovery is waiting for long leases to expire",
    "wait; neither witnesses nor confirm-dead shorten this time")
ROW(LONG_LEASE, WARNING, NODE, "A failover is waiting for an earlier lease to expire",
    "if the machine is off, run 'brood node confirm-dead {}'")
ROW(RECENT_FENCES, WARNING, NODE, "A node has recently stopped children for lack of a lease",
    "check the network and the agent's log")
ROW(NODE_CLOCK_SKEW, WARNING, NODE, "A node's clock differs from the leader's",
    "check the time synchronization on this node and on the leader")
ROW(NODE_CLOCK_RATE, WARNING, NODE, "A node's clock runs faster or slower than leases assume",
    "a failover could start a child twice; check the time synchronization on this node and on the "
    "leader, and with chrony set 'maxslewrate 1000'")
ROW(SLOW_RENEWALS, WARNING, NODE, "A node renews its lease slowly",
    "check the network and the load, or lengthen the lease with 'brood cluster set --lease'")
/* Only a warning, because everything works if the node is on the same machine as the servers. */
ROW(LOOPBACK_NODES, WARNING, NODE, "A node advertises a loopback address",
    "set the agent's --http (and --advertise, if used) to a network address of its machine")
ROW(PUBLIC_NODES, WARNING, CLUSTER, "Isolated children can connect to machines of the cluster",
    "list the machines' public addresses or ranges with 'brood cluster set --node-networks A,B'")
ROW(WEAK_CONTAINMENT, WARNING, NODE, "A node runs children without cgroups",
    "give the agent a writable cgroup v2, on Linux 5.14 or later; its log names the obstacle")
ROW(AGENT_OUTDATED_CODE, WARNING, NODE, "An agent runs a replaced program or library",
    "run 'brood agent reload' on the node; its children keep running")
ROW(WARDEN_OUTDATED_CODE, INFO, NODE, "A warden runs a replaced program or library",
    "the next reboot replaces it; that can wait until just before the next upgrade")
ROW(NODE_DEPARTED, WARNING, NODE, "A node is lost, but nothing depends on it",
    "restart the node's agent; if the node is permanently gone, run: brood machine rm {}")
ROW(NODE_DRAINED, INFO, NODE, "A node is draining or drained",
    "run 'brood node uncordon {}' to allow children on it again")
ROW(NODE_LEAVING, INFO, NODE, "A node is shutting down", "wait until its children have moved")
ROW(NODE_LEFT, INFO, NODE, "A node has left", "start its agent, or run 'brood machine rm {}'")

/* Machines. */
ROW(MACHINE_UNREGISTERED, INFO, CLUSTER, "A machine has a certificate, but no node",
    "start its agent; if you do not know the machine, run 'brood machine rm MACHINE'")
ROW(MACHINE_HAS_KEYS, INFO, CLUSTER, "A former server still has the cluster's keys",
    "run 'brood machine rm MACHINE', or 'brood cluster rotate-key --ca' to keep it as a node")
ROW(MACHINE_REMOVING, INFO, CLUSTER, "A machine is being removed",
    "repeat 'brood machine rm MACHINE' to see what the removal is waiting for")
