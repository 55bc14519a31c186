/* era_exchange.h — stops the servers of an era that a recovery has superseded
 * (docs/design/recovery.md).
 *
 * A server without Raft contact to another member asks for the era at that member's address. The
 * leader of a recovered cluster also announces its era at the addresses of the former servers, once
 * a node of the copy has returned. A server that learns of a later era in either way records that
 * in its data directory, tells the other members, and exits. */
#ifndef BROOD_SERVER_ERA_EXCHANGE_H
#define BROOD_SERVER_ERA_EXCHANGE_H

#include "controlplane/server/identity_file.h"
#include "controlplane/server/server.h"

/* Why a superseded server does not run, and what to do about it. */
#define ERA_SUPERSEDED_TEXT                                                                        \
    "this server has been removed by a recovery of the cluster, and its data belongs to an "       \
    "earlier era. "                                                                                \
    "Add the machine again with 'brood join --server', or start a server with a new data "         \
    "directory and a new id"

struct era_exchange;
/* Starts a thread, which may end the server with server_end_removed. Call it after server_start.
 * It copies what it needs from `identity`, except for the credentials, which it borrows. Returns
 * NULL with an error if the thread cannot be started. */
struct era_exchange *era_exchange_open(struct server *server,
                                       const struct server_identity *identity, GError **error);
/* Joins the thread. On a superseded server, that may wait a few seconds for the other members to be
 * told. Accepts NULL. */
void era_exchange_close(struct era_exchange *exchange);

#endif
