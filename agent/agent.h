/* agent.h — the worker of a node: runs what the control plane assigns, under a warden. */
#ifndef BROOD_AGENT_AGENT_H
#define BROOD_AGENT_AGENT_H

#include "agent/logs/logs.h"
#include "tls/watch.h"
#include <stdint.h>

/* Strings are borrowed for as long as agent_main runs; those that may be NULL say so. */
struct agent_options {
    const char *name;    /* of the node */
    const char *servers; /* "host:port,host:port" */
    const char *data_dir;
    const char *http;      /* host:port to listen on; NULL: 127.0.0.1:0 */
    const char *advertise; /* where its children's ports are reached; NULL: the host of `http` */
    const char *const *labels;     /* "key=value", NULL-terminated; may be NULL */
    unsigned weight;               /* of the node, 1 … LIMIT_NODE_WEIGHT */
    int64_t stop_within_ms;        /* how long a child may take to stop when the agent leaves */
    uint64_t artifact_cache_bytes; /* see artifact_cache_options */
    const char *unpacker;          /* the path of brood-unpack */
    struct logs_options logs;
    const char *version;
    struct tls_watch *tls;    /* to the servers, and on `http`; NULL: plain HTTP */
    const char *token;        /* the node's, for the servers alone; NULL: it has none */
    const char *pid_file;     /* NULL: <data_dir>/agent.pid */
    char *const *warden_argv; /* replaces a warden that dies; NULL: exit instead */
    const struct secret_keys *secret_keys; /* NULL: secrets are stored plain */
};

/* Runs until the warden sends SIGTERM or SIGINT (a clean leave: 0), or until a fatal error (1).
 * From anyone else those signals end only this process. The warden's socket is WARDEN_SOCKET_FD. If
 * the warden dies, this process kills its leftovers and becomes the new warden. Call it once. */
int agent_main(const struct agent_options *options);

/* Whether an agent with these options could take the running one's place: it can use the data
 * directory, the secrets in it, its helper programs and its address, and a leader would accept its
 * registration. It changes neither the agent's files nor the cluster. Blocks, for some seconds if
 * no leader accepts. */
bool agent_check(const struct agent_options *options, GError **error);

#endif
