/* handoff.h — requests a child's state over its channel, and delivers the state of a conflict. The
 * results reach the manager later, as events. Loop thread only. */
#ifndef BROOD_AGENT_MESSAGES_HANDOFF_H
#define BROOD_AGENT_MESSAGES_HANDOFF_H

#include "agent/life/decide/manager.h"
#include "agent/messages/states.h"
#include <uv.h>

struct handoffs;
/* Borrows `channels`, `states` and `manager`, from which it reads the assignments, and which
 * decides from now on whether the channels' gates are open. `feed` receives the results. It is
 * called from the loop, never from one of these functions. */
struct handoffs *handoffs_open(uv_loop_t *loop, struct channels *channels, struct states *states,
                               const struct manager *manager,
                               void (*feed)(const struct manager_event *event, void *data),
                               void *data);
/* Cancels all requests; call it before channels_close. Freed by the loop's next turn. Accepts NULL.
 */
void handoffs_close(struct handoffs *handoffs);

/* Carries out EFFECT_HANDOFF_REQUEST. */
void handoffs_request_state(struct handoffs *handoffs, const struct manager_effect *effect);
/* Carries out EFFECT_CONFLICT_REQUEST. */
void handoffs_resolve_conflict(struct handoffs *handoffs, const struct manager_effect *effect);
/* Carries out EFFECT_CONFLICT_DELIVER. Waits for as long as the process lives. */
void handoffs_deliver_conflict(struct handoffs *handoffs, const struct manager_effect *effect);

#endif
