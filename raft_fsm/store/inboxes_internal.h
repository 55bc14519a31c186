/* inboxes_internal.h — how commands change inboxes. Private to raft_fsm/. Pure.
 *
 * Delivering a message can create or wake a key, to which the store never reacts by itself
 * (changes.h). So a command only posts letters, and rollout/inbox_delivery.h delivers them before
 * the command ends. */
#ifndef BROOD_RAFT_FSM_STORE_INBOXES_INTERNAL_H
#define BROOD_RAFT_FSM_STORE_INBOXES_INTERNAL_H

#include "raft_fsm/store/inboxes.h"

/* A message on its way to an inbox. It owns its members. */
struct letter {
    char *to; /* the name of a child or a key; NULL: there is only the `original` */
    Brood__InboxMessage *message;
    /* For an UNDELIVERED that cannot be delivered either: what stays in which inbox instead. */
    char *origin;
    Brood__InboxMessage *original;
};
/* Takes ownership of the message. */
struct letter *letter_new(const char *to, Brood__InboxMessage *message);
/* The letter that takes `response`, of which it takes ownership, to the sender of `original`. That
 * message has been in the inbox of `origin`, or on its way there. */
struct letter *letter_new_return(const char *origin, const Brood__InboxMessage *original,
                                 Brood__InboxMessage *response);
void letter_free(struct letter *letter);
/* The letter for a SEND, or the one that returns it if the child may not send to that name. */
struct letter *letter_new_send(const struct state *state, const struct child_record *sender,
                               const Brood__InboxOperation *send);

/* Changes the count of a name in a tree that owns its keys, and has only those that count. */
void names_count(GTree *names, const char *name, bool one_more);

struct inboxes {
    GTree *workloads; /* name → workload_inboxes */
    /* Each maps a sender to a tree whose keys are recipients. */
    GTree *holds; /* that may hold it back */
    GTree *calls; /* that have a call of it */
    /* Assigned child records, borrowed, in the order of ChildAssigned.inbox_index. */
    GTree *news, *news_by_node;

    /* Empty between two commands: */
    GPtrArray *letters;
    GTree *touched_services; /* whose sleepers may be able to wake for their messages */
    GTree *released;         /* workloads whose troubled messages are to be retried */
};
struct inboxes *inboxes_new(void);
void inboxes_free(struct inboxes *inboxes);
/* Adds an inbox, which may be NULL, to the indexes, or takes it out. */
void inboxes_count(struct inboxes *inboxes, const char *workload, const char *name,
                   const struct inbox *inbox, bool one_more);
/* The same for everything about a child. */
void inboxes_count_child(struct inboxes *inboxes, const struct child_record *child, bool one_more);
bool inboxes_are_pending(const struct inboxes *inboxes);
void inboxes_discard_marks(struct inboxes *inboxes);
/* NULL, or the first invariant that does not hold. */
const char *inboxes_check_invariants(const struct state *state);

/* Replaces the inbox of a record that is being edited, and takes ownership of the result of
 * inbox_copy, or of NULL. */
void inbox_set(struct inbox **member, struct inbox *inbox);
/* Gives such a record the messages of a snapshot. Returns false if they are invalid. */
bool inbox_restore(struct inbox **member, Brood__InboxMessage **messages, size_t count);

/* How the servers have changed an inbox, and so what its agent is told. */
enum inbox_news { INBOX_ARRIVAL, INBOX_EDIT };
/* Adds copies of the messages to the result of inbox_copy. */
enum inbox_news inbox_receive(const struct state *state, struct inbox *inbox,
                              const GPtrArray *messages);
/* inbox_set for a child, whose agent has to learn of the change. */
void child_change_inbox(const struct state *state, struct child_record *next, struct inbox *inbox,
                        enum inbox_news news);
/* Stores that change for the child or the sleeper that state_inbox would find, which must exist. */
void state_change_inbox(struct state *state, const char *name, struct inbox *inbox,
                        enum inbox_news news);
/* Removes the replies to a process whose assignment has ended. */
void child_drop_results(struct child_record *next);

/* Takes ownership of the letter. */
void state_post(struct state *state, struct letter *letter);
/* What becomes of the unhandled messages of a record that is removed. */
enum inbox_fate {
    INBOX_RETURN,  /* to their senders; what has none stays with the kept data, if there is any */
    INBOX_FORWARD, /* to whatever has the name next */
};
/* Posts all messages of an inbox, which may be NULL, that is about to vanish. */
void state_post_inbox(struct state *state, const char *name, const struct inbox *inbox,
                      enum inbox_fate fate);
/* The same for a child whose process is still running. It keeps the messages that it is using. */
void child_post_inbox(struct state *state, struct child_record *next, enum inbox_fate fate);
/* Adds the event for `count` messages, if any, that are erased with the removed data of `name`. */
void state_record_erased_messages(struct state *state, const char *name, size_t count);
/* Gives a new child, which is being edited, the messages that were kept with removed data. */
void child_inherit_inbox(const struct state *state, struct child_record *next,
                         const struct inbox *kept);
/* Marks a workload whose release or rollback has succeeded. */
void inboxes_touch_release(struct state *state, const char *workload);

#endif
