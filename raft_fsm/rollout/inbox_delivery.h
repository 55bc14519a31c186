/* inbox_delivery.h — puts messages into inboxes, retries them, and wakes keys for them
 * (docs/design/workers.md#inboxes). Pure. store/inboxes.h finds inboxes. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_INBOX_DELIVERY_H
#define BROOD_RAFT_FSM_ROLLOUT_INBOX_DELIVERY_H

#include "raft_fsm/store/inboxes.h"

/* Delivers the letters of the current command, until none is left. A key is created if necessary.
 */
void letters_deliver(struct state *state);
/* The same, after retrying the messages of workloads that have had a release. Then wakes the keys
 * that can now handle their messages. */
void inboxes_advance(struct state *state);

/* These two change state_inbox of `name`, and return how many messages they have changed. `only` is
 * one of its messages, and is invalid afterwards. Cost: O(messages in that inbox). */

/* Lets a message that is set aside or failing begin afresh; with NULL, all of them. An UNDELIVERED
 * that its child has refused to handle is sent to its recipient again. */
size_t inbox_retry(struct state *state, const char *name, const Brood__InboxMessage *only);
/* Removes a message that is neither a RESULT nor BEGUN; with NULL, all that are set aside. Its
 * sender gets it back, if it still can. */
size_t inbox_drop(struct state *state, const char *name, const Brood__InboxMessage *only);

#endif
