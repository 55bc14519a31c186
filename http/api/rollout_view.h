/* rollout_view.h — a rollout as the API shows it. HTTP thread only. */
#ifndef BROOD_HTTP_API_ROLLOUT_VIEW_H
#define BROOD_HTTP_API_ROLLOUT_VIEW_H

#include "http/core/request.h"
#include "raft_fsm/store/rollouts.h"

/* The rollout without its steps, for message_free. The caller holds the read lock. */
Brood__Rollout *rollout_summary(const struct state *state, const struct rollout *rollout);
/* Responds with 404. */
void rollout_respond_not_found(struct request *request, const char *id);

/* It must respond. `data` is what request->data was when rollout_show was called. Both pointers
 * are borrowed. */
typedef void (*rollout_shown)(struct request *request, Brood__Rollout *rollout, void *data);
/* Reads the rollout, and the last output of its failing children from their nodes, and then
 * calls `shown`; or responds with 404. */
void rollout_show(struct request *request, uint64_t number, rollout_shown shown);

/* rollout_id (for g_free) and rollout_number. The caller must not hold the read lock. */
char *request_rollout_id(struct request *request, uint64_t number);
uint64_t request_rollout_number(struct request *request, const char *id);

#endif
