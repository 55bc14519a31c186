/* removal_watch.h — notices that this server has been removed from its cluster. libraft does not
 * notify it, and it may have been down at the time. So a server that is marked as leaving, or has
 * had no contact with a leader for a while, requests the member list from the others.
 *
 * The same thread keeps the servers' addresses in server.json, which may wait for the disk. It also
 * reports this server's version (raft_fsm/store/format.h), the ids of its secrets keys and the
 * first admin token of --admin-token-file to the leader. On the leader it polls the other servers
 * for controlplane/peer_reports.h. With TLS, it also reports new addresses of this server, and
 * passes those of the others to peer_addresses.h. */
#ifndef BROOD_SERVER_REMOVAL_WATCH_H
#define BROOD_SERVER_REMOVAL_WATCH_H

#include "controlplane/key_file.h"
#include "controlplane/server/identity_file.h"
#include "controlplane/server/server.h"
#include "controlplane/server/token_files.h"

struct removal_watch;
/* Starts the thread, which ends the server by server_end_removed. `identity` is the thread's until
 * the watch is closed; `name` (of the machine, or NULL), `tokens` and `version` are borrowed.
 * `keys` may be NULL. */
struct removal_watch *removal_watch_open(struct server *server, struct server_identity *identity,
                                         const char *name, const struct server_tokens *tokens,
                                         const char *version, struct key_file *keys,
                                         GError **error);
/* Joins the thread. Accepts NULL. */
void removal_watch_close(struct removal_watch *watch);

/* A file in the data directory tells 'brood leave' that the cluster no longer needs the server with
 * this id. A failure to write it is only logged. These block; any thread. */
#define REMOVAL_FILE "removed"
void removal_record(const char *data_dir, uint64_t id);
bool removal_is_recorded(const char *data_dir, uint64_t id);
/* For a server that runs again, as it may after a recovery from this directory. */
void removal_forget(const char *data_dir);

#endif
