/* removed_workloads.h — reads the data that removed workloads have left
 * (docs/design/workers.md#removed-data). Pure; the state's lock guards it.
 *
 * The data is in the scope of its workload's last spec. What a token may not read does not exist
 * for it, and a NULL token may read everything. */
#ifndef BROOD_RAFT_FSM_VIEWS_REMOVED_WORKLOADS_H
#define BROOD_RAFT_FSM_VIEWS_REMOVED_WORKLOADS_H

#include "raft_fsm/store/access.h"

struct removed_workload {
    const char *application; /* borrowed until the state changes */
    size_t keys;             /* 0 unless it was an on-demand service */
    uint64_t removed_ms;     /* steady time */
    uint64_t expires_ms;     /* likewise; 0: it stays until it is purged */
};
/* The first name after `after` (NULL: of all) under which data may be kept; or NULL. Borrowed. */
const char *state_next_removed_name(const struct state *state, const char *after);
/* The removed workloads of this name that have data, as struct removed_workload. The caller unrefs
 * the array. */
GArray *state_removed_workloads(const struct state *state, const Brood__Token *token,
                                const char *name);

/* Like state_child_or_sleeper, but if no child or on-demand service has taken the name, it returns
 * what is kept under it, as a stopped child that is not part of the state. If several applications
 * have had the name, the last one counts in which the token has the right. */
struct child_record *state_child_or_removed(const struct state *state, const Brood__Token *token,
                                            Brood__Rule__Right right, const char *name);
/* Like state_service_page, for the keys of a removed service. NULL if there is no such service. */
GPtrArray *state_removed_page(const struct state *state, const Brood__Token *token,
                              Brood__Rule__Right right, const char *service, const char *after,
                              size_t limit);

#endif
