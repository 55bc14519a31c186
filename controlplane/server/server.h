/* server.h — owns the loop of a server and everything on it; the order of opening and closing.
 *
 * Once opened, a server responds that it has no leader; once started, it runs Raft. In between,
 * HTTP already serves its identity, which the first start of several servers needs. One thread
 * opens, starts, runs and closes it. */
#ifndef BROOD_SERVER_SERVER_H
#define BROOD_SERVER_SERVER_H

#include "controlplane/controlplane.h"
#include "controlplane/peers/peer_options.h"
#include "controlplane/server/backups.h"
#include <glib.h>
#include <stdint.h>

struct server_options {
    uint64_t id;
    const char *data_dir; /* made when it is missing; locked from server_open to server_close */
    const char *raft;     /* host:port, listened on and advertised */
    const char *http;     /* host:port, advertised */
    struct peer_options peers; /* without the cluster, which server_start sets */
    unsigned election_timeout_ms, heartbeat_ms;
    unsigned snapshot_threshold, snapshot_trailing;
    int64_t disk_reserve;     /* bytes that are kept free; see disk_reserve_bytes */
    const char *cluster_name; /* for a cluster that has none; borrowed; may be NULL */
    const Brood__ServerSettings *initial_settings; /* likewise */
    const struct secret_keys *secret_keys;         /* likewise */
    int64_t lease_ms;                              /* of a new cluster */
    bool lease_given; /* by the operator: report it if the cluster has another */
    struct backup_options backups;
    const char *pid_file;
};

struct server;
/* Options must stay until server_close. */
struct server *server_open(const struct server_options *options, GError **error);
struct controlplane *server_controlplane(struct server *server);
/* Those of its options; NULL without TLS. Any thread. */
struct peer_addresses *server_peer_addresses(const struct server *server);
/* Starts Raft. `members`: the first servers, sorted by id, the same on each of them; only used when
 * the data directory has not been initialised, and for naming the servers in a new cluster.
 * `cluster`: see peer_options; used at once. */
bool server_start(struct server *server, const struct raft_node_member *members, size_t count,
                  const char *cluster, GError **error);
/* The exit code (EX_CONFIG) of a removed server, which must not be restarted unchanged. */
#define SERVER_EXIT_REMOVED 78
/* Runs until SIGTERM or SIGINT, then finishes what is in flight and transfers leadership. Returns
 * the process's exit code: 0, or 75 (EX_TEMPFAIL) when a failed disk works again and a restart is
 * needed, or SERVER_EXIT_REMOVED. */
int server_run(struct server *server);
/* Hands leadership to another server, if this one leads; does not wait. Any thread, between
 * server_open and server_close. */
void server_transfer(struct server *server);
/* Makes server_run return, because the cluster has removed this server. Any thread, between
 * server_open and server_close. */
void server_end_removed(struct server *server);
/* After http has been closed. Accepts NULL. */
void server_close(struct server *server);

#endif
