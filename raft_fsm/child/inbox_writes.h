/* inbox_writes.h — the operations on inboxes that are committed with a change of a child's stored
 * state (docs/design/workers.md#inboxes). Pure. */
#ifndef BROOD_RAFT_FSM_CHILD_INBOX_WRITES_H
#define BROOD_RAFT_FSM_CHILD_INBOX_WRITES_H

#include "raft_fsm/store/state.h"

/* Returns false with a fault if the inbox or the operations of an agent's request are malformed. */
bool inbox_request_check(const Brood__StateRequest *request, struct fault *fault);

/* Whether the inbox has messages from a backup, and nothing has been stored since the restore. A
 * process that has survived it may have handled them. */
bool inbox_is_from_backup(const struct state *state, const struct child_record *child);

/* What the operations of one request would do. */
struct inbox_write {
    struct inbox *inbox; /* the child's afterwards; NULL: it does not change */
    GPtrArray *letters;
    bool is_replaced; /* by the agent's, which may lack what has arrived since the recovery */
    bool has_removed, has_set_aside, has_interrupted;
    char *full; /* with INBOX_FULL: the name of that recipient */
};
void inbox_write_clear(struct inbox_write *write);
typedef struct inbox_write inbox_write_scope;
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(inbox_write_scope, inbox_write_clear)

/* Fills in the zeroed `write` for a valid request with a change, and leaves the state as it is.
 * Returns NONE, STALE_INBOX or INBOX_FULL. The limits are far higher for a child's last chance to
 * store something. */
Brood__StateResponse__Refusal inbox_write_prepare(struct inbox_write *write,
                                                  const struct state *state,
                                                  const struct child_record *child,
                                                  const Brood__StateRequest *request,
                                                  bool is_last_chance);
/* Applies a write that was not refused to the edited copy of its child, and posts its letters. */
void inbox_write_apply(struct inbox_write *write, struct state *state, struct child_record *next);

#endif
