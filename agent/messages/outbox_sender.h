/* outbox_sender.h — delivers the messages in the outboxes of this node's children. Each is repeated
 * with its idempotency key until the recipient has handled it, or it has been returned to its
 * sender as undelivered (docs/design/workers.md#the-outbox). Loop thread only. */
#ifndef BROOD_AGENT_MESSAGES_OUTBOX_SENDER_H
#define BROOD_AGENT_MESSAGES_OUTBOX_SENDER_H

#include "agent/messages/child_call.h"
#include "agent/messages/states.h"

struct outbox_sender;
/* Borrows all arguments, and becomes the sender of `states`. */
struct outbox_sender *outbox_sender_open(uv_loop_t *loop, const struct child_caller *caller,
                                         struct channels *channels, struct states *states);
/* Call it after the caller's client is closed. The next agent continues with the messages. */
void outbox_sender_close(struct outbox_sender *sender);

#endif
