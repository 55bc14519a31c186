/* exposed.h — where the servers tell the proxies to send requests (docs/design/proxy.md#routes).
 * Pure; the state's lock guards it. A NULL token means an unrestricted caller.
 *
 * A workload is exposed while its spec, or that of any of its children, has `expose`. */
#ifndef BROOD_RAFT_FSM_STORE_EXPOSED_H
#define BROOD_RAFT_FSM_STORE_EXPOSED_H

#include "lib/model/spec/expose.h"
#include "raft_fsm/store/workloads.h"

/* Returns the exposed workloads that `token` may call with their replicas, and the nodes that take
 * requests, both sorted by name. Free it with message_free. The cost is linear in its size. */
Brood__ExposedList *state_route_list(const struct state *state, const Brood__Token *token);
/* Returns an index since which state_route_list has not changed. It may differ between servers. */
uint64_t state_routes_index(const struct state *state);
/* Returns the scope of the token's tickets (lib/model/auth/proxy_ticket.h), for g_free. */
char *state_route_scope(const struct state *state, const Brood__Token *token);

/* Describes the proxy, as far as the servers know it. The result borrows from the state. */
struct expose_proxy state_proxy(const struct state *state);

/* Returns the node of this name, borrowed, unless it has left, or has been revoked or removed. */
const struct node_record *state_routed_node(const struct state *state, const char *name);
/* Returns the child of this name, borrowed, if it is exposed, is assigned to such a node, and may
 * be called by `token`. A child that is being stopped still serves for a while, and so counts. */
const struct child_record *state_routed_child(const struct state *state, const Brood__Token *token,
                                              const char *name);

/* The store calls these before it replaces a record. `old` is NULL for a new record, and `next`
 * for one that is removed. */
void exposed_record_child(struct state *state, const struct child_record *old,
                          const struct child_record *next);
void exposed_record_service(struct state *state, const struct workload *old,
                            const struct workload *next);
void exposed_record_node(struct state *state, const struct node_record *old,
                         const struct node_record *next);

#endif
