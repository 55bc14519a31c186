/* fit.h — whether a child can be placed on a node. This is the only definition: the scheduler,
 * rebalances, moves, drains and rollouts all use it. Pure; the state must not change while one of
 * these structures is in use. */
#ifndef BROOD_RAFT_FSM_STORE_FIT_H
#define BROOD_RAFT_FSM_STORE_FIT_H

#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/memory.h"

/* A node with the placements that a caller has planned, but that are not in the state yet. */
struct node_load {
    const struct node_record *node;
    size_t children;
    struct node_memory memory; /* filled on demand by node_load_memory */
    GSList *arrivals;          /* the planned children, borrowed; the owner frees the list */
};
/* The node's load without any planned placements. */
struct node_load state_node_load(const struct state *state, const struct node_record *node);
/* The load's memory sums, which the caller may change. */
struct node_memory *node_load_memory(const struct state *state, struct node_load *load);

/* A table of loads, for callers that plan on few nodes. Free it with g_hash_table_unref. */
GHashTable *node_loads_new(void);
/* Returns the node's entry, which the table owns, and creates it if necessary. */
struct node_load *node_loads_get(GHashTable *loads, const struct state *state,
                                 const struct node_record *node);

/* What one child requires of a node. */
struct fit {
    const struct state *state;
    const struct child_record *stored; /* what it occupies now counts as free */
    const struct child_record *child;  /* as it would be placed */
    Brood__ChildSpec *rules;           /* its spec; NULL unless that is `constrained` */
    GHashTable *apart;                 /* see state_apart_nodes; NULL without apart_from */
    struct claims_survey claims;
    const char *halted_by; /* the rollout that keeps it off other nodes, or NULL */
    size_t examined;       /* the number of nodes that fit_find has tried */
    struct node_cursor
        refused; /* the last node that fit_find has passed over; it resumes after it */
    /* A caller may raise these to require room for the child's sidecars too. */
    size_t children;
    uint64_t memory_bytes;
};
/* `child` is `stored` or an edited copy of it. Both are borrowed until fit_close. */
struct fit fit_open(const struct state *state, const struct child_record *stored,
                    const struct child_record *child);
void fit_close(struct fit *fit);
typedef struct fit fit_scope;
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(fit_scope, fit_close)

/* Returns a key, for g_bytes_unref, that is equal for two assigned children only if the same other
 * nodes fit them. Returns NULL if that also depends on the child's data or history. */
GBytes *fit_demands(const struct fit *fit);

/* Why a node does not fit. The strings are valid until fit_close. */
struct refusal {
    const char *reason;  /* NULL: it fits */
    const char *subject; /* the constraint or name that the reason refers to, or NULL */
    bool lacks_memory;   /* memory is the only obstacle */
};
struct refusal fit_refusal(const struct fit *fit, struct node_load *load);
/* The refusal as a phrase; "" if the node fits. The caller frees it. */
char *fit_describe(const struct fit *fit, struct node_load *load);
/* Whether the node fits, without any planned placements. */
bool fit_allows(const struct fit *fit, const struct node_record *node);
/* The first node by name, other than `except`, that fits; or NULL. `except` and `loads` may be
 * NULL. Cost: O(nodes). */
const struct node_record *fit_find(struct fit *fit, const char *except, GHashTable *loads);
/* Whether a stored child fits on a node that has no condition. Cost: O(nodes). */
bool child_fits_healthy_node(const struct state *state, const struct child_record *child);
/* Adds the child to the load as a planned placement. */
void fit_plan(const struct fit *fit, struct node_load *load);

#endif
