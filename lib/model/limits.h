/* limits.h — the limits of the system, with their reasons. A bound that concerns only one field of
 * a spec is in lib/model/schema/spec.proto. */
#ifndef BROOD_MODEL_LIMITS_H
#define BROOD_MODEL_LIMITS_H

/* The length of a DNS label: names appear in paths, cgroups and host names. */
#define LIMIT_NAME_SIZE 63
/* A key is named SERVICE/KEY. Its file name (file_name.h) must fit into NAME_MAX. */
#define LIMIT_ON_DEMAND_NAME_SIZE 46
#define LIMIT_KEY_BYTES 128
#define LIMIT_CHILD_NAME_SIZE (LIMIT_ON_DEMAND_NAME_SIZE + 1 + LIMIT_KEY_BYTES)
#define LIMIT_BODY_BYTES (1024u * 1024) /* a request's body: a spec is a few hundred bytes */
#define LIMIT_MANIFEST_BYTES (8u * 1024 * 1024)
#define LIMIT_MANIFEST_CHILDREN 1000
/* These two count all manifests of an apply, which are checked in one turn of a server's loop. They
 * apply again to what it prunes. */
#define LIMIT_RELEASE_CHILDREN 5000
#define LIMIT_RELEASE_ENTRIES 1000
#define LIMIT_RELEASE_MIB 2u /* of the packed specs of an apply, for the same reason */
/* Of a supervisor that restarts or stops its children together, which one command does. */
#define LIMIT_COUPLED_CHILDREN 4000
/* The children after which a command leaves the rest of a large change to later commands. */
#define LIMIT_COMMAND_CHILDREN 1000
#define LIMIT_JSON_DEPTH 32                /* the deepest message of the schema has five levels */
#define LIMIT_COMMAND_BYTES (1024u * 1024) /* a log entry; libraft sends one in one message */
#define LIMIT_SPEC_BYTES (256u * 1024)     /* a packed spec */
/* Command and environment of a child: one message to the warden. */
#define LIMIT_EXEC_BYTES (64u * 1024)
#define LIMIT_EXEC_STRINGS 512 /* arguments, or variables */
/* A packed spec that needs a runner: in base64 it fits into one message to the warden. */
#define LIMIT_RUNNER_SPEC_BYTES (60u * 1024)
#define LIMIT_PROCESS_ITEMS 32 /* in each list of hooks, files, directories, paths or groups */
#define LIMIT_ENV_FILE_BYTES (1024u * 1024) /* half of the usual limit of exec */
#define LIMIT_SECRETS 64                    /* of a child: its output is searched for each */
#define LIMIT_APPLICATION_SECRETS 1000
#define LIMIT_SECRET_KEYS 256 /* in a key file; each rotation adds one */
#define LIMIT_KEY_FILE_ERROR_BYTES 200
#define LIMIT_MASKED_MIN 6 /* bytes; a shorter secret would match ordinary output */
/* To a child or from it, without its envelope. */
#define LIMIT_MESSAGE_BYTES (64u * 1024)
#define LIMIT_PARAMETER_BYTES 256 /* the value of a key's parameter */
#define LIMIT_PATTERN_BYTES 200   /* of a regular expression in a spec */
#define LIMIT_CALL_MS 600000      /* for a child's response */
#define LIMIT_CALL_DEFAULT_MS 5000
#define LIMIT_CALL_MEMBERS 1000                /* of a group that is called, or published to */
#define LIMIT_REPLIES_BYTES (8u * 1024 * 1024) /* of one call to a group, together */
#define LIMIT_PATH_BYTES 4095
#define LIMIT_NODE_NETWORKS 256 /* address ranges in the setting `node_networks` */
#define LIMIT_ALLOW_RULES 32    /* in a spec's `isolation.allow` */
#define LIMIT_USER_BYTES 256    /* the name of a user or a group */
#define LIMIT_PORTS 16
#define LIMIT_GROUPS 32
#define LIMIT_NODE_WEIGHT 1000
#define LIMIT_LABELS 64
#define LIMIT_FOLLOW_CHAIN 8      /* links of placement.same_node_as in a row */
#define LIMIT_TEXT_BYTES 1024     /* a description, a reason */
#define LIMIT_REPORT_CHILDREN 256 /* statuses in one report */
/* Of its statuses, and again of its states, packed. Their JSON is up to three times as large. */
#define LIMIT_REPORT_BYTES (256u * 1024)
#define LIMIT_STATE_BYTES (64u * 1024) /* a child's stored state: each change is in the log */
#define LIMIT_ERROR_BYTES 8192         /* the error in a reply */
/* An inbox (inbox_size), from which the clients of its senders wait, and from which their commits
 * do. */
#define LIMIT_INBOX_BUSY_BYTES (128u * 1024)
#define LIMIT_INBOX_BYTES (256u * 1024)
#define LIMIT_INBOX_MAX_BYTES (16 * LIMIT_INBOX_BYTES) /* with all exceptions to that */
#define LIMIT_SERVICE_INBOX_BYTES (64u * 1024 * 1024)  /* the inboxes of a service's keys */
#define LIMIT_MESSAGE_FAILURES 8                       /* after which a message is set aside */
#define LIMIT_MESSAGE_CRASHES 3                        /* likewise */
#define LIMIT_AWAITED_RECIPIENTS 64                    /* that a process is known to wait for */
/* The most recent receipts of one name's idempotent calls, and their replies. */
#define LIMIT_RECEIPTS 1000
#define LIMIT_REPLY_RECEIPT_BYTES (128u * 1024)
#define LIMIT_RECEIPT_S 600           /* no receipt is forgotten earlier */
#define LIMIT_CURRENT_RECEIPTS 100000 /* of one name in that time; further calls are refused */
/* The receipts of a service's workers, beyond which they are kept only as long as promised. */
#define LIMIT_SERVICE_RECEIPT_BYTES (64u * 1024 * 1024)
/* How long a sleeping key keeps them, and how long beyond that limit. The latter exceeds the
 * promise, because a server that starts with a wrong clock may advance the steady time by twenty
 * minutes. */
#define LIMIT_SLEEPER_RECEIPT_MS 86400000
#define LIMIT_SLEEPER_RECEIPT_MIN_MS 1800000
#define LIMIT_LIST_DEFAULT 100
#define LIMIT_LIST_MAX 1000
#define LIMIT_TRIED_NODES 3        /* nodes that try a child that cannot be started */
#define LIMIT_WAIT_MS 600000       /* a blocking query */
#define LIMIT_EVENTS 8192          /* kept for clients that resume */
#define LIMIT_CHILD_EVENTS 10      /* older ones that are kept for a child */
#define LIMIT_EVENT_CHILDREN 10000 /* children that have such events: about 2 KiB each */
#define LIMIT_SERVERS 9            /* of the control plane: each write waits for a majority */
#define LIMIT_AGENT_HANGS_MS 60000 /* its main loop; then its warden starts another one */
#define LIMIT_AGENT_STARTS 16      /* earlier starts that an agent lists when it registers */
#define LIMIT_WINDOW_RESTARTS 1000 /* of max_restarts: that many times are remembered */
/* Ended rollouts, with the specs that a rollback needs; the oldest go first. */
#define LIMIT_KEPT_ROLLOUTS 1000
#define LIMIT_ROLLOUTS_BYTES (4u * 1024 * 1024)
#define LIMIT_ACTIVE_ROLLOUTS 256 /* under way: each holds up to a log entry's worth of specs */
#define LIMIT_FAILING 10 /* children that a rollout names: each costs a request to a node */
#define LIMIT_AFTER 32   /* entries of a manifest that one of them waits for */
#define LIMIT_DEADLINE_MS 86400000
#define LIMIT_NODES 4000 /* each has up to three connections to the leader */
/* The history of an application. Its current release and its rollback target are always kept. */
#define LIMIT_KEPT_RELEASES 20
#define LIMIT_SUPERVISOR_HISTORY_BYTES (2u * 1024 * 1024)
#define LIMIT_WORKLOAD_HISTORY_BYTES (64u * 1024) /* of an application without a supervisor */

#define LIMIT_SUPERVISORS 1000
#define LIMIT_SERVICES 10000           /* an apply that may prune looks at each */
#define LIMIT_RETAINED_LOCATIONS 10000 /* removed children of which the data location is kept */
#define LIMIT_DATA_MARK_SIZE 48
#define LIMIT_CHILDREN 200000      /* on the whole cluster: memory of a server */
#define LIMIT_WAITING_WORKERS 5000 /* requested workers of one service that wait for a place */
#define LIMIT_UNUSED_WORKERS 100   /* in one response of an agent, which must fit into a frame */
#define LIMIT_NODE_CHILDREN 4000   /* the warden's table */
#define LIMIT_PROPOSALS 4096       /* waiting in a server's queue; more get 503 */
#define LIMIT_MERGED_LOGS 256 /* replicas in one response; each needs a connection to its agent */
#define LIMIT_IDEMPOTENCY_KEYS 10000
#define LIMIT_IDEMPOTENCY_KEY_BYTES 128
#define LIMIT_IDEMPOTENCY_MS 3600000
#define LIMIT_NAMES 10000          /* external names: each refresh is a log entry */
#define LIMIT_NAME_TTL_MIN_MS 1000 /* long enough for an election and a retried refresh */
#define LIMIT_NAME_TTL_MAX_MS 86400000
#define LIMIT_TOKENS 10000
#define LIMIT_NODE_CREDENTIALS 100000 /* a removed node counts until its certificate expires */
#define LIMIT_TOKEN_RULES 32          /* each request walks them */
#define LIMIT_RULE_USERS 32
#define LIMIT_TOKEN_MIN_BYTES 32  /* of a secret: a shorter one could be brute-forced */
#define LIMIT_TOKEN_MAX_BYTES 512 /* that of a worker contains its key */
#define LIMIT_TOKEN_TTL_MS (INT64_C(36500) * 86400000)
#define LIMIT_JOIN_TTL_MS (INT64_C(365) * 86400000) /* for the template of an autoscaling group */
#define LIMIT_BACKDATED_MS 300000 /* how long before its issue a certificate may become valid */
#define LIMIT_ADDRESS_BYTES 255
#define LIMIT_WATCHES 512      /* names and groups that brood name dns follows: a connection each */
#define LIMIT_DNS_WAITING 1024 /* queries that wait for a server's first response */
#define LIMIT_DNS_CONNECTIONS 128 /* over TCP; with the watches they fit 1024 descriptors */
#define LIMIT_TEMPLATE_BYTES (1024u * 1024)
#define LIMIT_PENALTIES 64         /* recent failures remembered per node */
#define LIMIT_REBALANCE_MOVES 1000 /* in one search */
#define LIMIT_LEASE_MIN_MS 2000
#define LIMIT_LEASE_MAX_MS 300000
#define LIMIT_LEASE_DEFAULT_MS 15000
#define LIMIT_MAINTENANCE_MS 86400000
#define LIMIT_OUTAGE_MAX_MS 604800000
#define LIMIT_OUTAGE_DEFAULT_MS 86400000
#define LIMIT_RETENTION_MIN_MS 1000
#define LIMIT_RETENTION_MAX_MS 315360000000 /* ten years */
#define LIMIT_RETENTION_DEFAULT_MS 86400000
/* 30 days, because a node that returns later has lost its token and its settings. */
#define LIMIT_NODE_RETENTION_DEFAULT_MS 2592000000

/* The lifetime of the certificates that a cluster issues. */
#define LIMIT_CERTIFICATE_MIN_MS 10000
#define LIMIT_CERTIFICATE_MAX_MS 31536000000    /* a year */
#define LIMIT_CERTIFICATE_DEFAULT_MS 2592000000 /* 30 days */
#define LIMIT_AUTHORITY_MS 315360000000         /* of its CA: ten years */
#define LIMIT_WITNESSES 5
#define LIMIT_ROUTE_WORKERS 1000 /* in one request of a proxy */
#define LIMIT_ROUTE_FAILURES 100 /* likewise */
#define LIMIT_ROUTE_TRAFFIC 1000 /* workloads whose requests one query of a proxy counts */
#define LIMIT_NODES_NAMED 20     /* in a list of GET /v1/cluster */
/* An upper bound on the commands that a cluster has applied since its state was copied: BURST, plus
 * RATE per millisecond during the first day, plus one per millisecond afterwards. */
#define LIMIT_ERA_BURST (UINT64_C(1) << 26)
#define LIMIT_ERA_RATE 16
/* Of indexes, and so of epochs: a fencing token is exact in JSON below 2^53. */
#define LIMIT_INDEX (UINT64_C(1) << 37)
/* The agent buffers output while the disk is busy, up to a limit per child and a total. A child
 * below its share may always add to it, so a noisy child cannot silence others. With a full buffer
 * the child blocks, as on a file. After the wait without progress it continues: its output is
 * dropped, and the loss is noted in its log. */
#define LIMIT_OUTPUT_CHILD_BYTES (1024u * 1024)
#define LIMIT_OUTPUT_BYTES (64u * 1024 * 1024)
#define LIMIT_OUTPUT_SHARE_BYTES (16u * 1024)
#define LIMIT_OUTPUT_WAIT_MS 2000

#define LIMIT_URL_BYTES 4096                     /* a presigned one is long */
#define LIMIT_ARTIFACT_BYTES (UINT64_C(4) << 30) /* a download, or a blob */
#define LIMIT_FETCH_MS 1800000 /* one download with all its attempts; or the unpacking */
/* An archive may unpack to RATIO times its size and SLACK more. Programs reach about 5, text 20. */
#define LIMIT_UNPACK_RATIO 100
#define LIMIT_UNPACK_SLACK_BYTES (UINT64_C(8) << 20)
#define LIMIT_UNPACK_BYTES (UINT64_C(16) << 30)
#define LIMIT_UNPACK_ENTRIES 500000
#define LIMIT_UNPACK_DEPTH 64   /* of directories */
#define LIMIT_KEPT_FOLDERS 3    /* of a child's earlier generations, whatever the cache's limit */
#define LIMIT_BLOBS 4096        /* the leader checks each for its expiry */
#define LIMIT_BLOB_TRANSFERS 64 /* in progress on one server: a buffer and a file each */

/* Saved files (docs/guides/files.md). */
#define LIMIT_FILES_BYTES (UINT64_C(16) << 30) /* whatever limits.disk says */
#define LIMIT_FILES_ENTRIES 200000
#define LIMIT_FILES_LENGTH_BYTES (UINT64_C(1) << 43) /* of all files, with their holes */
#define LIMIT_FILES_LINKS                                                                          \
    512 /* of all versions of a child; further differences wait for a merge                        \
         */
#define LIMIT_BUNDLE_SAVES 256
#define LIMIT_BUNDLE_BYTES (1u << 20)        /* of the objects of saves that are sent together */
#define LIMIT_VERSIONS 200                   /* of a child */
#define LIMIT_VERSION_STATE_BYTES (1u << 20) /* of the states in its earlier versions */
#define LIMIT_FREEZE_MS 30000  /* the warden then thaws the child, and the save fails */
#define LIMIT_SWEEP_COPIES 500 /* in one request */

/* Automatic backups, and the API's names, which must fit into a join token. */
#define LIMIT_SNAPSHOT_DIR_BYTES 1024
#define LIMIT_SNAPSHOT_EVERY_MIN_MS 1000
#define LIMIT_SNAPSHOT_EVERY_MAX_MS 604800000
#define LIMIT_SNAPSHOT_KEEP 100000
#define LIMIT_API_NAMES 8
#define LIMIT_API_NAME_BYTES 200

#endif
