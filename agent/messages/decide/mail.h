/* mail.h — an agent's copy of one child's inbox, and the operations that it has yet to commit: the
 * messages that the child has sent, and what has become of those that it has received
 * (docs/design/workers.md#inboxes). It is a part of a state_writer. Pure.
 *
 * The servers add to the inbox, and send what has arrived with the assignments. Only the agent
 * removes from it; after any exception to that, the agent loads it again. `date_ms` is the
 * cluster's time of day, since 1970. */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_MAIL_H
#define BROOD_AGENT_MESSAGES_DECIDE_MAIL_H

#include "agent/messages/decide/open_calls.h"
#include "lib/model/inbox.h"
#include "lib/model/schema/agent.pb-c.h"

struct mail;
struct mail *mail_new(void);
void mail_free(struct mail *mail);

/* ---- the inbox */

/* Takes the whole inbox, as of a moment at which no pending operation was applied. NULL: it is
 * empty. An invalid part counts as missing, here and below. */
void mail_load(struct mail *mail, const Brood__InboxPart *whole);
/* Takes the messages of `part` that are new. */
void mail_add_arrivals(struct mail *mail, const Brood__InboxPart *part);
/* The inbox must be loaded again. Until then, only results are delivered. */
void mail_invalidate(struct mail *mail);
/* A session has begun, before which the servers may have changed the inbox. If they have been
 * restored from a backup (`is_new_era`), they get the agent's copy, which belongs to its state. */
void mail_resynchronize(struct mail *mail, bool is_new_era);

/* The message with all pending operations. Borrowed until the mail changes; NULL: it is gone. */
const Brood__InboxMessage *mail_find(const struct mail *mail, struct message_id id);
/* Returns what must be delivered now (struct message_id), in that order, given that the lines in
 * `open_calls` are unanswered. That includes any BEGUN message whose handler is gone. Sets
 * `*retry_date_ms` to the time at which that changes by itself, or to UINT64_MAX.
 *
 * A message that has been open during a crash is delivered alone, so that it is not blamed for
 * another one's crashes. Cost: O(messages). */
GArray *mail_list_deliverable(const struct mail *mail, const GArray *open_calls, uint64_t date_ms,
                              uint64_t *retry_date_ms);
/* Whether a message is waiting, and not for a pause or behind one that is set aside. */
bool mail_is_due(const struct mail *mail, uint64_t date_ms);
size_t mail_count_messages(const struct mail *mail);

/* ---- operations */

/* Returns a new operation on a message of the inbox, for message_free. */
Brood__InboxOperation *mail_operation_new(Brood__InboxOperation__Kind kind, struct message_id id);
/* Takes ownership of a valid operation. */
void mail_add_operation(struct mail *mail, Brood__InboxOperation *operation, uint64_t date_ms);
/* About the size of the pending operations in a request. */
size_t mail_pending_bytes(const struct mail *mail);
/* Whether an operation of this kind is pending. */
bool mail_has_pending(const struct mail *mail, Brood__InboxOperation__Kind kind);

/* ---- requests to the leader */

/* Whether it needs a request even without an operation. */
bool mail_has_request(const struct mail *mail);
/* About what mail_begin_request would add. */
size_t mail_request_bytes(const struct mail *mail);
/* Adds the pending operations, and what else it needs, to a request that it then owns.
 * `operation_total` is that of the committed state. */
void mail_begin_request(struct mail *mail, Brood__StateRequest *request, uint64_t operation_total);
/* The request has been committed. Call mail_load afterwards if the response has the inbox. */
void mail_commit_request(struct mail *mail);
/* The request will be repeated. */
void mail_fail_request(struct mail *mail);
/* Drops all pending operations, and ends any request. Returns the messages (struct message_id) that
 * they would have finished. */
GArray *mail_drop_operations(struct mail *mail);

#endif
