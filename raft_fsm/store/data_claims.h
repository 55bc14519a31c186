/* data_claims.h — which children have data at a path, and what follows for another child that
 * declares that state directory (docs/design/placement.md#bound-data). Pure.
 *
 * A binding *claims* the paths of its state directories on its node. Two paths are the same data if
 * one contains the other. A job, and a child that joined the data of another, is a *guest*. Any
 * other child is an *owner*. */
#ifndef BROOD_RAFT_FSM_STORE_DATA_CLAIMS_H
#define BROOD_RAFT_FSM_STORE_DATA_CLAIMS_H

#include "raft_fsm/store/state.h"

#define REFUSAL_SHARED "another replica has the state directory"
#define REFUSAL_NO_DATA "lacks the data of the state directory"

/* The nodes that the claims of others leave to a child. It borrows from the state. */
struct claims_survey {
    GHashTable *taken; /* node_record → the path that a replica of its service has there; or NULL */
    GHashTable *homes; /* set of node_record: those with the data that it must join; NULL: any */
    const char *path, *node; /* an example of that data */
    bool has_owner;          /* an existing child owns that data */
};
/* `child` has the spec to be placed, and `own` is its present location, or NULL. Free the result
 * with claims_survey_clear. Cost: O(claims on its paths). */
struct claims_survey claims_survey(const struct state *state, const struct child_record *child,
                                   const Brood__DataLocation *own);
void claims_survey_clear(struct claims_survey *survey);

/* A sentence that names the bound data on the node, also that of stopped and removed children. For
 * g_free; NULL if there is none. Cost: O(children with data there + tables of keys). */
char *claims_describe_node(const struct state *state, const char *node);

/* ---- For raft_fsm/ alone. */

/* Records the paths and the role in the location of `next`, an edited copy whose data is on an
 * existing node. `is_rebind`: an operator has chosen that node. */
void claims_record(const struct state *state, struct child_record *next, bool is_rebind);
/* Whether the change may let another child be placed. Either record may be NULL. */
bool claims_have_changed(const struct child_record *old, const struct child_record *next);

/* The location whose paths the child claims, or NULL. An unbound replica claims them only while it
 * is on the node, and only against the other replicas. */
const Brood__DataLocation *claims_of(const struct child_record *child);
/* An empty index, for g_tree_unref. */
GTree *claims_new(void);
/* Adds or removes the claims of `data`, which may be NULL. `spec` is that of the child, or
 * NULL if it has been removed or is a key in a table. The index borrows all three. */
void claims_count(GTree *claims, const char *name, const struct spec *spec,
                  const Brood__DataLocation *data, bool one_more);

#endif
