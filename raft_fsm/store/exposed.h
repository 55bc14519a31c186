/* exposed.h — the workloads that the proxy may reach, and their secrets. Pure; the state's lock
 * guards it.
 *
 * A workload is exposed while its spec, or that of any of its children, has `expose`. A proxy and
 * an agent authenticate each other with the workload's secret. It is derived from the route key,
 * which only the servers have, so a node knows only the secrets of the workloads that it has run.
 *
 * The route key is in the log and never changes. After the first reseal, a server therefore mixes a
 * secrets key into each secret before it sends it. */
#ifndef BROOD_RAFT_FSM_STORE_EXPOSED_H
#define BROOD_RAFT_FSM_STORE_EXPOSED_H

#include "raft_fsm/store/workloads.h"

/* Returns the exposed workloads that `token` (NULL: unrestricted) may call, and the nodes that have
 * not left, both sorted by name. Free it with message_free. The cost is linear in these two. */
Brood__Routes *state_routes(const struct state *state, const Brood__Token *token);
/* Returns an index since which state_routes has not changed. It may differ between servers. */
uint64_t state_routes_index(const struct state *state);

/* Returns the route key, borrowed, or NULL until the first leader has chosen it. */
const char *state_route_key(const struct state *state);
/* Returns a workload's secret in hexadecimal, for g_free. It depends on the application, because a
 * name can pass to another owner. */
char *route_secret_new(const char *route_key, const char *application, const char *workload);
/* Returns the id of the secrets key that is mixed into the secrets, borrowed, or NULL. */
const char *state_route_secrets_key(const struct state *state);
/* Records that id (NULL: none), and returns whether it has changed. */
bool state_set_route_secrets_key(struct state *state, const char *id);

/* The store calls these before it replaces a record. `old` is NULL for a new record, and `next`
 * for one that is removed. */
void exposed_record_child(struct state *state, const struct child_record *old,
                          const struct child_record *next);
void exposed_record_service(struct state *state, const struct workload *old,
                            const struct workload *next);
void exposed_record_node(struct state *state, const struct node_record *old,
                         const struct node_record *next);

#endif
