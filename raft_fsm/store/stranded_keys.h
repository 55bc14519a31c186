/* stranded_keys.h — the sleeping keys that no node could run if they were requested. They count in
 * outcomes and problems like children that wait for a node. Pure; the state's lock guards it. */
#ifndef BROOD_RAFT_FSM_STORE_STRANDED_KEYS_H
#define BROOD_RAFT_FSM_STORE_STRANDED_KEYS_H

#include "raft_fsm/store/keys.h"

/* Why no node could run the sleeper, which is a result of key_as_child. Returns a text for g_free,
 * or NULL if a node could. A lack of memory does not count, because other workers give way, and
 * neither does a node that is only silent. Cost: O(nodes). */
char *sleeper_obstacle(const struct state *state, const struct child_record *sleeper);

/* Keys of one service that are stranded for the same reason. */
struct stranded_keys {
    struct child_record *first; /* one of them, as by key_as_child */
    const char *node;           /* that has their data; NULL if that is not the obstacle */
    char *text;                 /* begins after the name of `first`: "it cannot wake: …" */
};
/* Returns an array of struct stranded_keys, for g_ptr_array_unref, which is valid until the state
 * changes. It is empty unless the service is on demand and started. Cost: O(nodes). */
GPtrArray *service_stranded_keys(const struct state *state, const struct workload *service);

#endif
