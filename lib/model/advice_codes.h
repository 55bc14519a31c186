/* The advice that accompanies a refusal or a reason of the state machine. Each row is
 *
 *     ROW(CODE, text)
 *
 * In the text, {1} and {2} stand for the subjects that are passed with the code. The state machine
 * only selects a code, so its source does not depend on the names of commands and options.
 *
 * There is no include guard: define ROW, include the file, and undefine ROW. */

/* Children and jobs. */
ROW(START, "run 'brood start {1}' to start it")
ROW(START_FIRST, "run 'brood start {1}' first")
ROW(RESTART, "run 'brood restart {1}' to try again")
ROW(TRIGGER, "run 'brood job trigger {1}' to start it now")
ROW(MOVE, "run 'brood child move {1}' to move it")
ROW(FORCE, "confirm with --force ('force' in the API)")
ROW(FORCE_STOP_FIRST, "use --force ('force' in the API) to stop it first")
ROW(INCLUDE_DEPENDENT,
    "name '{1}' too, or the whole application, or confirm with --force ('force' in the API)")
ROW(REPLACE, "use --replace to replace it, or 'brood run --like {1}' to run a command beside it")
ROW(RUN_AS_JOB, "use 'brood run --like {1}' to run the command as a job")
ROW(PUSH_ARTIFACT, "upload the file with 'brood artifact push' first")

/* The proxy. */
ROW(ENABLE_PROXY, "run 'brood proxy enable', or with a domain 'brood proxy enable https://DOMAIN'")
ROW(ENABLE_PROXY_UNLESS_OWN, "unless you run one yourself, run 'brood proxy enable'")
ROW(SET_PROXY_URL, "run 'brood proxy enable https://DOMAIN' once a front proxy serves a domain")
ROW(CREATE_KEY, "create one with 'brood start {1}/KEY'")

/* Data on nodes. */
ROW(REBIND, "run 'brood child move {1} --rebind' to start it with whatever data the new node has")
ROW(REBIND_TO_NODE,
    "run 'brood child move {1} {2} --rebind' to start it with whatever data the new node has")
ROW(REBIND_AGAIN, "run 'brood child move {1} NODE --rebind' to choose another node")
ROW(REBIND_IN_PLACE, "check or restore the data, then run 'brood child move {1} {2} --rebind' to "
                     "start it with that data")
ROW(REBIND_WITHOUT_DATA,
    "run 'brood child move {1} --rebind' to start it on another node without that data")
ROW(REBIND_WITHOUT_CHANGES,
    "run 'brood child move {1} --rebind' to abandon them and start it from its last version")
ROW(ABANDON_BUCKET,
    "if one is a bucket that is gone for good, select the other with --abandon-data")
ROW(ABANDON_DATA, "to give that up, confirm with --abandon-data ('abandon_data' in the API)")
ROW(RESTORE_VERSION, "to use that version, run 'brood files restore {1} {2}'")
ROW(LIST_DATA, "'brood node data ls {1}' lists them")
ROW(GIVE_UP_REPLICA, "run 'brood node rm {1} --abandon-data' to give up this replica")
ROW(UNCORDON, "run 'brood node uncordon {1}' to start it there")
ROW(AWAIT_NODE, "wait until that node is available")
ROW(DELETE_DATA_BY_HAND, "delete it on '{1}', then repeat this with --force")
ROW(REMOVE_KEEPING_DATA, "run 'brood rm {1}' first, which keeps the data")
ROW(REMOVE_WITH_STATES, "run 'brood rm {1}' first; the new workload does not get its data")
ROW(RECREATE_ON_NODE, "to keep using the data, run 'brood rm {1}' (state directories are not "
                      "deleted), then apply the manifest with placement.require 'node == {2}'")

/* Releases and rollbacks. */
ROW(APPLY, "change it with 'brood apply' or PUT /v1/services/{1}, or set adopt to bypass its "
           "update policy")
ROW(ABORT_RELEASE, "finish, roll back or abort that rollout first, or confirm with 'abort_release' "
                   "(--abort-release on the command line)")
ROW(END_ROLLOUT, "wait for it, or end it with 'brood rollback {1}' or 'brood rollout abort {1}'")
ROW(OMIT_PACE, "omit --rolling and --stable ('pace' in the API), or abort the rollout")
ROW(ALLOW_EMPTY, "confirm with --allow-empty ('allow_empty' in the API)")
ROW(REMOVE, "'brood rm' removes a workload")
ROW(REMOVE_SOME, "remove some of them with 'brood rm' first")
ROW(PURGE, "'brood rm --purge' removes a workload permanently")
ROW(PURGE_KEY, "'brood rm --purge {1}' erases it permanently")
ROW(BRING_BACK_KEY, "brood rollback {1}")
ROW(LIST_VERSIONS, "'brood files ls {1}' lists its earlier versions")
ROW(LIST_RELEASES, "'brood history {1}' lists the stored releases")
ROW(CHOOSE_RELEASE, "choose one from 'brood history {1}', and specify it with --to")
ROW(ROLL_BACK_LATER_CHANGE, "roll the later change back first, or name the release to return to "
                            "with 'brood rollback {1} --to N'")
ROW(ROLL_BACK_FURTHER, "to go further back, choose a release from 'brood history {1}' with --to")
ROW(ROLL_BACK_REST, "run 'brood rollback {1}' to roll back the rest, or choose a release from "
                    "'brood history {2}' with --to")
ROW(ROLL_BACK_OTHERS, "select the other workloads with --only")
ROW(UNDO_RESTORE, "to undo that, run 'brood files restore {1} --undo {2}'")
ROW(RESTORE_BEFORE_RELEASE, "to discard it, run 'brood files restore {1} --before-release {2}'")
ROW(DISCARD_ALL_STATES, "to do that, run 'brood rollback {1} --discard-state'")

/* Nodes and servers. */
ROW(SEE_STATUS, "see 'brood status'")
ROW(SET_NODE, "use 'brood node set'")
ROW(CONFIRM_DEAD, "if the machine is off, run 'brood node confirm-dead {1}'")
ROW(CONFIRM_DEAD_FIRST, "if the machine is off, run 'brood node confirm-dead {1}' first")
ROW(REMOVE_MACHINE, "run 'brood machine rm {1}' first")
ROW(RENAME_OR_REMOVE_MACHINE,
    "choose another name or, to replace that machine, run 'brood machine rm {1}' first")
/* These two follow complete sentences. */
ROW(CONFIRM_AGENT_DEAD, "If no other machine runs that agent, run 'brood node confirm-dead {1}'.")
ROW(CONFIRM_DEAD_OR_RENAME,
    "Confirm that it is dead (brood node confirm-dead), or choose another name.")

/* After a recovery. */
ROW(START_IF_CURRENT, "use 'brood start' if the spec is current")
ROW(START_OR_STOP, "use 'brood start' or 'brood stop'")
ROW(CONFIRM_NODE_LIST, "if 'brood node ls' lists every node, run 'brood node confirm-list'")

/* Credentials and secrets. */
ROW(JOIN_AGAIN, "run 'brood join' again, or install a new certificate from your own CA")
ROW(NODE_JOIN_TOKEN, "a node requires one from 'brood token join'")
ROW(SERVER_JOIN_TOKEN, "a server requires one from 'brood token join --server'")
ROW(RECOVER_TOKEN,
    "if all admin tokens are lost, run 'brood server recover-token' on a server's machine")
ROW(CA_NEEDS_INIT, "only a cluster that was created by 'brood init' has one")
ROW(SET_SECRET, "run 'brood secret set {1} {2}' first")
ROW(SET_SHARED_SECRET, "choose another name, or change it for all with 'brood secret set {1}'")
ROW(FORCE_SECRET,
    "the earlier values of secrets are kept; to replace one although a program fails, "
    "use 'brood secret set --force'")
ROW(REMOVE_SECRETS, "delete unused ones with 'brood secret rm'")
ROW(USE_KEY_FILE, "restart it with --secrets-key-file")
ROW(USE_CLUSTER_KEY, "restart {1} with a --secrets-key-file that contains the cluster's key {2}")
ROW(USE_SAME_KEY, "restart the servers with the same first key in --secrets-key-file")
