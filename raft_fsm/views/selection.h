/* selection.h — resolves a name that a user has given, and decides what belongs to it. Pure.
 *
 * A name means the service, child, rollout, application or node that has it, and is ambiguous if
 * several do. KIND/NAME, such as "node/db", selects one kind. A workload that has the name of its
 * own application is no rival of it: the name means the workload if the application has no other,
 * and otherwise the application. A selection does not refer to the state, so it remains valid when
 * the lock is released. */
#ifndef BROOD_RAFT_FSM_VIEWS_SELECTION_H
#define BROOD_RAFT_FSM_VIEWS_SELECTION_H

#include "raft_fsm/store/access.h"

#define SELECTS(kind) BROOD__SELECTION__KIND__##kind

struct selection {
    Brood__Selection__Kind kind;
    char *name;
    GHashTable *workloads; /* the set of names that it covers; empty for an application or node */
    unsigned candidates;   /* a bit for each kind that the name could mean */
};

/* Never returns NULL. An unknown name selects a service, which may have existed earlier. */
struct selection *selection_new(const struct state *state, const char *text);
/* Call this before using the selection of a name that a user has given. */
bool selection_check_unambiguous(const struct selection *selection, struct fault *fault);
/* Accepts NULL. */
void selection_free(struct selection *selection);
bool selection_exists(const struct selection *selection, const struct state *state);
/* Checks the right to read the named object itself, as the functions of access.h do. */
bool selection_is_readable(const struct selection *selection, const struct state *state,
                           const Brood__Token *token, struct fault *fault);
/* Its children, found through indexes; for a node, those that are assigned to it. The array borrows
 * them from the state, and the caller unrefs it. */
GPtrArray *selection_children(const struct selection *selection, const struct state *state);

/* In the following functions, a NULL selection includes everything. */

/* Whether the selection is this very object. */
bool selection_is(const struct selection *selection, Brood__Selection__Kind kind, const char *name);
/* A child without a node belongs to the node on which it last ran. */
bool selection_has_child(const struct selection *selection, const struct child_record *child);
bool selection_has_service(const struct selection *selection, const struct workload *service);
/* Whether it is that application, or includes one of its children. */
bool selection_has_supervisor(const struct selection *selection, const struct state *state,
                              const char *name);
bool selection_has_rollout(const struct selection *selection, const struct rollout *rollout);
/* A rollout includes the events of its workloads for as long as it is active. */
bool selection_has_event(const struct selection *selection, const struct state *state,
                         const struct event *event);

#endif
