/* budget.h — the availability budget: whether a child that serves may be stopped voluntarily now.
 * Rollouts, rollbacks, rolling restarts, scale-downs, drains and moves all ask here. Pure.
 *
 * A child's peers are the replicas of its service, and the members of each of its groups. */
#ifndef BROOD_RAFT_FSM_CHILD_BUDGET_H
#define BROOD_RAFT_FSM_CHILD_BUDGET_H

#include "lib/model/fault.h"
#include "raft_fsm/store/workloads.h"

/* How the caller treats a peer that should be serving but is not. */
enum absence {
    ABSENCE_COUNTS,   /* it uses up a place of the budget */
    ABSENCE_IGNORED,  /* nothing waits for it */
    ABSENCE_EXCUSED,  /* it uses a place only among peers that are bound to their data */
    ABSENCE_STRANDED, /* it is excused, but the last peer that serves must stay */
    ABSENCE_UNPLACED, /* it uses up a place, and the last peer that serves must stay too */
};
typedef enum absence (*absence_evaluate)(const struct child_record *peer, void *data);

/* One round of decisions. It counts each set of peers once, so between opening and closing it, only
 * the stops that it has allowed may take a child out of service. */
struct budget {
    const struct state *state;
    absence_evaluate evaluate; /* NULL: every absence counts */
    void *data;
    GHashTable *sets;
};
void budget_open(struct budget *budget, const struct state *state, absence_evaluate evaluate,
                 void *data);
void budget_close(struct budget *budget);
/* Declares and opens a budget that is closed at the end of the enclosing block. */
#define BUDGET_SCOPE(name, state, evaluate, data)                                                  \
    __attribute__((cleanup(budget_close))) struct budget name;                                     \
    budget_open(&name, state, evaluate, data)

/* Decides whether `child` may be stopped. It may if that leaves at most `max_unavailable` of each
 * set of its peers out of service, itself included. 0 means no limit, and a child that does not
 * serve may always be stopped.
 *
 * Returns NULL if it may, and then counts it as stopped. Otherwise returns the name of a peer to
 * wait for, which is valid until the budget is closed. */
const char *budget_take(struct budget *budget, const struct child_record *child,
                        uint32_t max_unavailable);
/* The same, without counting the child as stopped. */
const char *budget_peek(struct budget *budget, const struct child_record *child,
                        uint32_t max_unavailable);
/* Whether the service can spare none of its serving replicas, other than surplus ones. */
bool budget_is_spent(struct budget *budget, const char *service, uint32_t max_unavailable);

/* The limit that applies to a child outside of a rollout: update.max_parallel of its service, or
 * 1 if that has no update policy. 0 for a child that is no replica. */
uint32_t budget_limit(const struct state *state, const struct child_record *child);
/* For a stop that cannot wait. Returns false with FAULT_CONFLICT if the child is a member that its
 * service cannot spare now. */
bool budget_check_member(const struct state *state, const struct child_record *child,
                         struct fault *fault);

#endif
