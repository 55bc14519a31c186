#include "controlplane/decide/scheduler.h"
#include "base/hash.h"
#include "base/message.h"
#include "model/arena.h"
#include "model/limits.h"
#include "model/spec/constraint.h"
#include "model/spec/spec.h"
#include <math.h>
#include <string.h>

#define SORT_AFTER 8 /* choices of a round; for fewer it does not pay to sort the nodes */

struct candidate {
    const struct node_record *node;
    size_t children;        /* with those chosen in this round */
    const char *refusal;    /* of the present choice; NULL: fits */
    const char *constraint; /* that it does not meet; NULL: it is refused for something else */
    unsigned preferred;
    bool penalised;      /* some child may have a penalty there */
    uint32_t penalty;    /* this child's penalty there */
    GSequenceIter *rank; /* in by_load; NULL: it is not there */
};

/* A choice of this round, which the state does not know yet. */
struct chosen {
    const struct child_record *child;
    const char *node;
};

struct scheduler {
    const struct state *state;
    GArray *candidates; /* in the order of names */
    GArray *chosen;     /* struct chosen */
    GSequence *by_load; /* the candidates that take children, the best first; made on demand */
};

struct scheduler *scheduler_new(const struct state *state)
{
    struct scheduler *scheduler = g_new0(struct scheduler, 1);
    scheduler->state = state;
    scheduler->candidates =
        g_array_sized_new(FALSE, FALSE, sizeof(struct candidate), (guint)state_node_count(state));
    scheduler->chosen = g_array_new(FALSE, FALSE, sizeof(struct chosen));
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        struct candidate candidate = {
            .node = at.node, .children = at.children, .penalised = at.has_penalties};
        g_array_append_val(scheduler->candidates, candidate);
    }
    return scheduler;
}

void scheduler_free(struct scheduler *scheduler)
{
    if (scheduler == NULL) return;
    g_array_unref(scheduler->candidates);
    g_array_unref(scheduler->chosen);
    g_clear_pointer(&scheduler->by_load, g_sequence_free);
    g_free(scheduler);
}

unsigned scheduler_preferred(const struct node_record *node, const Brood__ChildSpec *spec)
{
    struct constraint constraint;
    unsigned count = 0;
    if (spec == NULL || spec->placement == NULL) return 0;
    for (size_t i = 0; i < spec->placement->n_prefer; i++) {
        if (constraint_parse(spec->placement->prefer[i], &constraint) &&
            constraint_holds(&constraint, node->registration->labels,
                             node->registration->n_labels)) {
            count++;
        }
    }
    return count;
}

static bool is_refused_alike(const struct candidate *a, const struct candidate *b)
{
    return strcmp(a->refusal, b->refusal) == 0 && g_strcmp0(a->constraint, b->constraint) == 0;
}

/* A reason, and how many nodes share it. */
struct refusals {
    const struct candidate *first;
    unsigned nodes;
};

/* Groups the nodes by reason, in order of first appearance. There are few reasons, so a linear
 * search will do. */
static GArray *count_refusals(const GArray *candidates)
{
    GArray *counted = g_array_new(FALSE, FALSE, sizeof(struct refusals));
    for (guint i = 0; i < candidates->len; i++) {
        const struct candidate *at = &g_array_index(candidates, struct candidate, i);
        guint j = 0;
        while (j < counted->len &&
               !is_refused_alike(g_array_index(counted, struct refusals, j).first, at)) {
            j++;
        }
        if (j == counted->len) {
            struct refusals refusals = {.first = at};
            g_array_append_val(counted, refusals);
        }
        g_array_index(counted, struct refusals, j).nodes++;
    }
    return counted;
}

/* "no node fits: 1 of 3: draining; 2 of 3: constraint not met 'disk == ssd'" */
static void explain(const struct scheduler *scheduler, char *reason, size_t size)
{
    g_autoptr(GArray) counted = count_refusals(scheduler->candidates);
    g_autoptr(GString) text =
        g_string_new(counted->len == 0 ? "there is no node yet" : "no node fits:");
    for (guint i = 0; i < counted->len; i++) {
        const struct refusals *refusals = &g_array_index(counted, struct refusals, i);
        g_string_append_printf(text, "%s %u of %u: %s", i > 0 ? ";" : "", refusals->nodes,
                               scheduler->candidates->len, refusals->first->refusal);
        if (refusals->first->constraint != NULL)
            g_string_append_printf(text, " '%s'", refusals->first->constraint);
    }
    g_strlcpy(reason, text->str, size);
}

/* ------------------------------------------------------------------- scores */

/* Weighted rendezvous hashing (Thaler and Ravishankar 1998; the weights as in Schindelhauer and
 * Schomaker 2005): the node with the highest -weight / ln(u), u uniform in (0, 1), is chosen with a
 * chance that is proportional to its weight, and a node that comes or goes changes the choice of no
 * more names than it has to. */
double scheduler_ring_score(const char *name, const struct node_record *node)
{
    double uniform = ((double)(hash_pair(name, node->name) >> 11) + 0.5) / 9007199254740992.0;
    return -(double)node->registration->weight / log(uniform);
}

/* -1: `a` scores better, 1: `b`, 0: neither. */
static int compare_scores(const struct candidate *a, const struct candidate *b,
                          const struct child_record *child, Brood__Placement__Strategy strategy)
{
    /* children ÷ weight, without a division. */
    uint64_t left = (uint64_t)a->children * b->node->registration->weight;
    uint64_t right = (uint64_t)b->children * a->node->registration->weight;
    if (strategy == BROOD__PLACEMENT__STRATEGY__RING) {
        double a_score = scheduler_ring_score(child->name, a->node),
               b_score = scheduler_ring_score(child->name, b->node);
        return (a_score < b_score) - (a_score > b_score);
    }
    if (strategy == BROOD__PLACEMENT__STRATEGY__BINPACK) return (left < right) - (left > right);
    return (left > right) - (left < right);
}

/* Is `a` a better place than `b` for this child? Both fit. */
static bool is_better(const struct candidate *a, const struct candidate *b,
                      const struct child_record *child, Brood__Placement__Strategy strategy)
{
    bool a_requested = g_strcmp0(child->rare->move_to, a->node->name) == 0;
    bool b_requested = g_strcmp0(child->rare->move_to, b->node->name) == 0;
    if (a_requested != b_requested) return a_requested;
    bool a_avoided = g_strcmp0(child->rare->avoid_node, a->node->name) == 0;
    bool b_avoided = g_strcmp0(child->rare->avoid_node, b->node->name) == 0;
    if (a_avoided != b_avoided) return b_avoided;
    if (node_is_flapping(a->node) != node_is_flapping(b->node)) return node_is_flapping(b->node);
    if (a->penalty != b->penalty) return a->penalty < b->penalty;
    bool a_last = g_strcmp0(child->previous_node, a->node->name) == 0;
    bool b_last = g_strcmp0(child->previous_node, b->node->name) == 0;
    /* On a ring the hash is what makes a child stay. */
    if (a_last != b_last && strategy != BROOD__PLACEMENT__STRATEGY__RING) return a_last;
    if (a->preferred != b->preferred) return a->preferred > b->preferred;
    /* Names are walked in their order, so the first of equals stays. */
    return compare_scores(a, b, child, strategy) < 0;
}

/* ------------------------------------------------------------------- choices */

/* The entry of apart_from that matches a child placed on `node` in this round, or NULL. */
static const char *apart_from_chosen(const struct scheduler *scheduler,
                                     const struct child_record *child,
                                     const Brood__Placement *placement, const char *node)
{
    for (guint i = 0; i < scheduler->chosen->len; i++) {
        const struct chosen *chosen = &g_array_index(scheduler->chosen, struct chosen, i);
        if (strcmp(chosen->node, node) != 0 || chosen->child == child) continue;
        for (size_t j = 0; j < placement->n_apart_from; j++)
            if (apart_names(placement->apart_from[j], chosen->child))
                return placement->apart_from[j];
    }
    return NULL;
}

static void evaluate(const struct scheduler *scheduler, struct candidate *candidate,
                     const struct child_record *child, const Brood__ChildSpec *spec,
                     GHashTable *apart)
{
    candidate->refusal = state_node_refuses(candidate->node, spec, &candidate->constraint);
    if (candidate->refusal == NULL && node_is_too_old(candidate->node, child->spec->level))
        candidate->refusal = REFUSAL_OLD_AGENT; /* `spec` is unpacked only for placement rules */
    if (candidate->refusal == NULL && child_has_tried(child, candidate->node->name))
        candidate->refusal = "it could not be started there";
    if (candidate->refusal == NULL && candidate->children >= LIMIT_NODE_CHILDREN)
        candidate->refusal = "full";
    if (candidate->refusal == NULL && apart != NULL) {
        g_assert(spec != NULL);
        const char *node = candidate->node->name;
        const char *entry = g_hash_table_lookup(apart, node);
        if (entry == NULL) entry = apart_from_chosen(scheduler, child, spec->placement, node);
        if (entry != NULL) {
            candidate->refusal = "it keeps apart from";
            candidate->constraint = entry;
        }
    }
    if (candidate->penalised)
        candidate->penalty = state_node_penalty(scheduler->state, candidate->node->name,
                                                child->name, state_at_ms(scheduler->state));
    candidate->preferred =
        candidate->refusal == NULL ? scheduler_preferred(candidate->node, spec) : 0;
}

/* Evaluates every candidate; the best one, or NULL. Refusals borrow from `spec`. */
static struct candidate *find_best(struct scheduler *scheduler, const struct child_record *child,
                                   const Brood__ChildSpec *spec)
{
    Brood__Placement__Strategy strategy = spec != NULL && spec->placement != NULL
                                              ? spec->placement->strategy
                                              : BROOD__PLACEMENT__STRATEGY__SPREAD;
    g_autoptr(GHashTable) apart =
        child->spec->apart ? state_apart_nodes(scheduler->state, child->name, spec) : NULL;
    struct candidate *best = NULL;
    for (guint i = 0; i < scheduler->candidates->len; i++) {
        struct candidate *candidate = &g_array_index(scheduler->candidates, struct candidate, i);
        evaluate(scheduler, candidate, child, spec, apart);
        if (candidate->refusal != NULL) continue;
        if (best == NULL || is_better(candidate, best, child, strategy)) best = candidate;
    }
    return best;
}

static int compare_loads(const void *a, const void *b, void *unused)
{
    (void)unused;
    const struct candidate *left = a, *right = b;
    int order = node_is_flapping(left->node) - node_is_flapping(right->node);
    if (order == 0) order = compare_scores(a, b, NULL, BROOD__PLACEMENT__STRATEGY__SPREAD);
    return order != 0 ? order : (a > b) - (a < b); /* the array has the order of names */
}

static void sort_by_load(struct scheduler *scheduler)
{
    scheduler->by_load = g_sequence_new(NULL);
    for (guint i = 0; i < scheduler->candidates->len; i++) {
        struct candidate *at = &g_array_index(scheduler->candidates, struct candidate, i);
        if (state_node_refuses(at->node, NULL, NULL) == NULL)
            at->rank = g_sequence_insert_sorted(scheduler->by_load, at, compare_loads, NULL);
    }
}

/* find_best's result in O(log nodes), for a child that only load decides about; NULL: ask
 * find_best. */
static struct candidate *find_least_loaded(struct scheduler *scheduler,
                                           const struct child_record *child)
{
    if (scheduler->chosen->len < SORT_AFTER || child->spec->constrained ||
        child->rare->move_to != NULL)
        return NULL;
    if (child->rare->avoid_node != NULL || child->previous_node != NULL) return NULL;
    if (scheduler->by_load == NULL) sort_by_load(scheduler);
    struct candidate *least = g_sequence_get(g_sequence_get_begin_iter(scheduler->by_load));
    evaluate(scheduler, least, child, NULL, NULL);
    return least->refusal == NULL && least->penalty == 0 ? least : NULL;
}

const struct node_record *scheduler_choose(struct scheduler *scheduler,
                                           const struct child_record *child, char *reason,
                                           size_t reason_size)
{
    struct arena arena;
    arena_begin(&arena);
    const Brood__ChildSpec *spec =
        child->spec->constrained ? spec_unpack_in(child->spec, &arena.allocator) : NULL;
    struct candidate *best = find_least_loaded(scheduler, child);
    if (best == NULL) best = find_best(scheduler, child, spec);
    if (best == NULL) explain(scheduler, reason, reason_size);
    arena_end(&arena);
    if (best == NULL) return NULL;
    best->children += 1;
    if (best->rank != NULL) g_sequence_sort_changed(best->rank, compare_loads, NULL);
    struct chosen chosen = {.child = child, .node = best->node->name};
    g_array_append_val(scheduler->chosen, chosen);
    return best->node;
}

static char *refusal_text(const struct candidate *candidate)
{
    if (candidate->refusal == NULL) return g_strdup("");
    return candidate->constraint == NULL
               ? g_strdup(candidate->refusal)
               : g_strdup_printf("%s '%s'", candidate->refusal, candidate->constraint);
}

Brood__Placing *scheduler_explain(struct scheduler *scheduler, const struct child_record *child)
{
    message_autofree Brood__ChildSpec *spec =
        child->spec->constrained ? spec_unpack(child->spec) : NULL;
    const struct candidate *best = find_best(scheduler, child, spec);
    Brood__Placing *placing = message_new(&brood__placing__descriptor);
    char reason[256];
    placing->name = g_strdup(child->name);
    placing->node = g_strdup(child->node);
    if (best == NULL) {
        explain(scheduler, reason, sizeof reason);
        placing->reason = g_strdup(reason);
    }
    placing->n_nodes = scheduler->candidates->len;
    placing->nodes = g_new0(Brood__NodeFit *, placing->n_nodes + 1);
    for (guint i = 0; i < scheduler->candidates->len; i++) {
        const struct candidate *at = &g_array_index(scheduler->candidates, struct candidate, i);
        Brood__NodeFit *fit = placing->nodes[i] = message_new(&brood__node_fit__descriptor);
        fit->node = g_strdup(at->node->name);
        MESSAGE_SET(fit, fits, at->refusal == NULL);
        fit->reason = refusal_text(at);
        MESSAGE_SET(fit, children, (uint32_t)at->children);
        MESSAGE_SET(fit, preferred, at->preferred);
        MESSAGE_SET(fit, chosen, at == best);
        MESSAGE_SET(fit, penalty, at->penalty);
    }
    return placing;
}
