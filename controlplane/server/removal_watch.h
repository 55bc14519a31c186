/* removal_watch.h — notices that this server has been removed from its cluster. libraft does not
 * notify it, and it may have been down at the time. So a server that is marked as leaving, or has
 * had no contact with a leader for a while, requests the member list from the others.
 *
 * The same thread keeps the servers' addresses in server.json, which may wait for the disk. It also
 * reports this server's release (raft_fsm/store/format.h), the ids of its secrets keys and the
 * first admin token of --admin-token-file to the leader. On the leader it polls the other servers
 * for controlplane/peer_reports.h. */
#ifndef BROOD_SERVER_REMOVAL_WATCH_H
#define BROOD_SERVER_REMOVAL_WATCH_H

#include "controlplane/server/identity_file.h"
#include "controlplane/server/server.h"
#include "controlplane/server/token_files.h"
#include "lib/model/auth/secret_sealing.h"

struct removal_watch;
/* Starts the thread, which ends the server by server_end_removed. `identity` is the thread's until
 * the watch is closed; `tokens` and `version` are borrowed. `keys` may be NULL. */
struct removal_watch *removal_watch_open(struct server *server, struct server_identity *identity,
                                         const struct server_tokens *tokens, const char *version,
                                         const struct secret_keys *keys, GError **error);
/* Joins the thread. Accepts NULL. */
void removal_watch_close(struct removal_watch *watch);

#endif
