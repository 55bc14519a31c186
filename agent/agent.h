/* agent.h — the agent of a node: runs what the control plane assigns, under a warden. */
#ifndef BROOD_AGENT_AGENT_H
#define BROOD_AGENT_AGENT_H

#include "agent/launch/decide/port_pool.h"
#include "agent/logs/logs.h"
#include "lib/tls/watch.h"
#include <stdint.h>

/* Strings are borrowed until agent_main returns. A string may be NULL only where noted. */
struct agent_options {
    const char *name;    /* of the node */
    const char *servers; /* "host:port,host:port" */
    const char *data_dir;
    const char *runtime_dir;   /* for the children's API tokens */
    const char *tls_dir;       /* holds the files of `tls`; NULL: the agent does not renew them */
    const char *http;          /* host:port to listen on; NULL: 127.0.0.1:0 */
    const char *moved_server;  /* host:port of this machine's server, if `servers` is outdated */
    const char *advertise;     /* host of the children's ports; NULL: the host of `http` */
    const char *const *labels; /* "key=value", NULL-terminated; may be NULL */
    struct port_range ports;   /* for dynamic ports */
    unsigned weight;           /* of the node, 1 … LIMIT_NODE_WEIGHT */
    int64_t stop_within_ms;    /* how long a child may take to stop when the agent leaves */
    uint64_t artifact_cache_bytes; /* see artifact_cache_options */
    const char *unpacker;          /* the path of brood-unpack */
    int64_t log_retention_ms;      /* of output that is no longer in use */
    struct logs_options logs;
    const char *version;
    struct tls_watch *tls;                 /* for the servers and for `http`; NULL: plain HTTP */
    const char *pid_file;                  /* NULL: <data_dir>/agent.pid */
    char *const *warden_argv;              /* replaces a warden that dies; NULL: exit instead */
    const struct secret_keys *secret_keys; /* NULL: secrets are stored plain */
};

/* Runs until the warden sends SIGTERM or SIGINT (a clean leave; returns 0) or a fatal error occurs
 * (returns 1). The same signals from any other sender terminate only this process. The warden's
 * socket is WARDEN_SOCKET_FD. If the warden dies, this process kills the warden's leftover
 * processes and becomes the new warden. Call it once. */
int agent_main(const struct agent_options *options);

/* Checks whether an agent with these options could replace the running agent: it must be able to
 * use the data directory, the stored secrets, the helper programs and its address, and a leader
 * must accept its registration. Changes neither the agent's files nor the cluster. Blocks, for
 * several seconds if no leader accepts. */
bool agent_check(const struct agent_options *options, GError **error);

#endif
