/* inboxes.h — finds the inboxes of children and keys, and the senders that they hold back
 * (docs/design/workers.md#inboxes). Pure; the state's lock guards it.
 *
 * An inbox is a part of its child record or key record. Everything here is derived from those
 * records, and covers no removed data. Pointers are borrowed until the state changes. */
#ifndef BROOD_RAFT_FSM_STORE_INBOXES_H
#define BROOD_RAFT_FSM_STORE_INBOXES_H

#include "raft_fsm/store/state.h"

/* The inbox of the child or the sleeper with this name; NULL if it has no messages. */
const struct inbox *state_inbox(const struct state *state, const char *name);
/* Since when, or from when on, a worker must be awake for its alarm or its inbox, in ms since 1970;
 * 0: it need not be. Either may be NULL. */
uint64_t worker_due_ms(const struct stored_state *stored, const struct inbox *inbox);

/* The inboxes of one workload. The trees have names as keys. */
struct workload_inboxes {
    GTree *names;      /* that have a message */
    GTree *troubled;   /* that have one that is set aside or failing */
    uint64_t bytes;    /* see inbox_size */
    uint32_t messages; /* including the next two */
    uint32_t set_aside;
    uint32_t failing; /* their handlers have failed or crashed, and will be tried again */
};
/* NULL if none of its inboxes has a message. */
const struct workload_inboxes *state_workload_inboxes(const struct state *state,
                                                      const char *workload);
/* The bytes in the inboxes of all keys of the service to which the key `name` belongs. 0 for any
 * other name. */
uint64_t state_service_inbox_bytes(const struct state *state, const char *name);

/* ---- Senders that are held back. */

/* The recipient for which the clients of `sender` have to wait, or NULL. The sender has a message
 * beyond the first LIMIT_INBOX_BUSY_BYTES of that inbox, or its commit waits for room there. */
const char *state_sender_held_by(const struct state *state, const char *sender);
/* The names for which that is not NULL, in order. The caller unrefs the array. */
GPtrArray *state_held_senders(const struct state *state);
/* Whether `name` is `other`, or waits for it: for a reply or for room, also through others. */
bool state_waits_for(const struct state *state, const char *name, const char *other);

/* ---- For agents. */

/* The children on a node whose ChildAssigned.inbox_index is above `after`. */
struct record_walk walk_inbox_news(const struct state *state, const char *node, uint64_t after);
/* Whether there is such a child. */
bool state_has_inbox_news(const struct state *state, const char *node, uint64_t after);
/* The same children on all nodes. */
struct record_walk walk_all_inbox_news(const struct state *state, uint64_t after);

#endif
