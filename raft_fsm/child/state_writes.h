/* state_writes.h — the changes to children's stored states that agents send in their reports
 * (docs/design/workers.md#stored-state). Pure.
 *
 * A write is fenced by the child's epoch and by its node's session. Within a session, reports are
 * applied in order, and the agent orders the writes of an epoch's processes. */
#ifndef BROOD_RAFT_FSM_CHILD_STATE_WRITES_H
#define BROOD_RAFT_FSM_CHILD_STATE_WRITES_H

#include "raft_fsm/store/state.h"

/* Applies or refuses one request of `report`, which has passed stored_state_check and
 * inbox_request_check. Returns the response, for message_free. */
Brood__StateResponse *state_request_apply(struct state *state, const Brood__Report *report,
                                          const Brood__StateRequest *request);
/* The stored state of an assigned child, with the messages that have arrived up to `index`, for its
 * agent. For message_free. */
Brood__StateResponse *state_response_new(const struct child_record *child, uint64_t index);
/* What has happened to its inbox after `after` (0: ever), up to `index`. If that takes more than
 * `*budget_bytes`, which it reduces, the agent is told to load the inbox. For message_free. */
Brood__StateResponse *inbox_response_new(const struct child_record *child, uint64_t after,
                                         uint64_t index, size_t *budget_bytes);

/* For a record that is being edited, and whose assignment has ended: removes the replies to its
 * process, and reports the handler of an alarm that it has not finished. */
void state_writes_end_epoch(struct state *state, struct child_record *next);

/* Checks an operator's replacement of `old` (NULL: nothing) by `text` (NULL: a deletion), for a
 * child with this spec. Returns false with a fault if it is invalid or exceeds a limit. */
bool state_replacement_check(const struct state *state, const struct spec *spec,
                             const struct stored_state *old, const char *text, struct fault *fault);
/* Checks that a request may replace `old` with `stored` within on_demand.max_state_bytes. */
bool state_growth_check(const struct state *state, const struct spec *spec,
                        const struct stored_state *old, const struct stored_state *stored,
                        struct fault *fault);

#endif
