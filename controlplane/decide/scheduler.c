#include "controlplane/decide/scheduler.h"
#include "controlplane/decide/spread.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/limits.h"
#include "lib/model/spec/constraint.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/followers.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/placement_warnings.h"
#include <math.h>
#include <stdlib.h>
#include <string.h>

#define SORT_AFTER 8 /* choices in a round; sorting the nodes does not pay for fewer */

struct candidate {
    const struct node_record *node;
    size_t children;           /* with those chosen in this round */
    const char *refusal;       /* of the present choice; NULL: fits */
    const char *constraint;    /* the unmet constraint; NULL: refused for another reason */
    struct node_memory memory; /* see memory_of */
    bool lacks_memory;         /* that is its refusal */
    bool fits_followers;       /* it has memory for them too */
    unsigned preferred;
    struct peers peers;  /* of this child; none unless it is a replica that is spread */
    bool penalised;      /* some child may have a penalty there */
    uint32_t penalty;    /* this child's penalty there */
    GSequenceIter *rank; /* in its zone's ranking; NULL: it is not there */
};

/* A choice of this round, which the state does not know yet. */
struct chosen {
    const struct child_record *child;
    const char *node;
};

struct scheduler {
    const struct state *state;
    GArray *candidates;  /* in the order of names */
    GArray *chosen;      /* struct chosen */
    GHashTable *spreads; /* see spreads_new; with the choices of this round */
    /* Zone → GSequence of its candidates that take children, the best first. Made on demand. */
    GHashTable *rankings;
    const struct spread *ranked; /* whose peers the rankings are sorted by; NULL: none */
    struct node_survey survey;
    uint64_t followers_bytes; /* the memory of those that follow the present child */
};

struct scheduler *scheduler_new(const struct state *state)
{
    struct scheduler *scheduler = g_new0(struct scheduler, 1);
    scheduler->state = scheduler->survey.state = state;
    scheduler->candidates =
        g_array_sized_new(FALSE, FALSE, sizeof(struct candidate), (guint)state_node_count(state));
    scheduler->chosen = g_array_new(FALSE, FALSE, sizeof(struct chosen));
    scheduler->spreads = spreads_new();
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
    g_hash_table_unref(scheduler->spreads);
    g_clear_pointer(&scheduler->rankings, g_hash_table_unref);
    node_survey_clear(&scheduler->survey);
    g_free(scheduler);
}

/* With the choices of this round. It is looked up for the first child that has a limit. */
static struct node_memory *memory_of(const struct scheduler *scheduler, struct candidate *candidate)
{
    if (candidate->memory.node == NULL)
        candidate->memory = state_node_memory(scheduler->state, candidate->node);
    return &candidate->memory;
}

unsigned scheduler_preferred(const struct node_record *node, const Brood__ChildSpec *spec)
{
    struct constraint constraint;
    unsigned count = 0;
    if (spec == NULL || spec->placement == NULL) return 0;
    for (size_t i = 0; i < spec->placement->n_prefer; i++) {
        if (constraint_parse(spec->placement->prefer[i], &constraint) &&
            constraint_holds(&constraint, node->name, node->registration->labels,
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

/* Of the nodes that lack only memory, the one that has the most free. */
static const struct candidate *find_nearest_miss(const struct scheduler *scheduler,
                                                 const struct child_record *child)
{
    const struct candidate *nearest = NULL;
    uint64_t needed = child->spec->memory_bytes;
    for (guint i = 0; i < scheduler->candidates->len; i++) {
        const struct candidate *at = &g_array_index(scheduler->candidates, struct candidate, i);
        if (at->lacks_memory &&
            (nearest == NULL || memory_free_for(at->memory, child, needed) >
                                    memory_free_for(nearest->memory, child, needed)))
            nearest = at;
    }
    return nearest;
}

/* Ends a reason with the labels that the spec names and no node has. `spec` may be NULL. */
static void add_unknown_labels(struct scheduler *scheduler, const Brood__ChildSpec *spec,
                               char *reason, size_t size)
{
    if (spec == NULL) return;
    g_auto(GStrv) warnings = placement_unknown_labels(&scheduler->survey, spec);
    for (char **warning = warnings; *warning != NULL; warning++) {
        if (strlen(reason) + strlen("; ") + strlen(*warning) >= size) return;
        g_strlcat(reason, "; ", size);
        g_strlcat(reason, *warning, size);
    }
}

/* "no node fits: 1 of 3: draining; 2 of 3: constraint not met 'disk == ssd'" */
static void explain(const struct scheduler *scheduler, const struct child_record *child,
                    char *reason, size_t size)
{
    g_autoptr(GArray) counted = count_refusals(scheduler->candidates);
    g_autoptr(GString) text =
        g_string_new(counted->len == 0 ? "the cluster has no nodes yet" : "no node fits:");
    for (guint i = 0; i < counted->len; i++) {
        const struct refusals *refusals = &g_array_index(counted, struct refusals, i);
        g_string_append_printf(text, "%s %u of %u: %s", i > 0 ? ";" : "", refusals->nodes,
                               scheduler->candidates->len, refusals->first->refusal);
        if (refusals->first->constraint != NULL)
            g_string_append_printf(text, " '%s'", refusals->first->constraint);
        if (!refusals->first->lacks_memory) continue;
        g_autofree char *shortage = memory_shortage_text(
            find_nearest_miss(scheduler, child)->memory, child, child->spec->memory_bytes);
        g_string_append_printf(text, ": %s", shortage);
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
    /* With the ring strategy, only the hash keeps a child on its node. */
    if (a_last != b_last && strategy != BROOD__PLACEMENT__STRATEGY__RING) return a_last;
    if (a->preferred != b->preferred) return a->preferred > b->preferred;
    int crowding = peers_compare(a->peers, b->peers);
    if (crowding != 0) return crowding < 0;
    if (a->fits_followers != b->fits_followers) return a->fits_followers;
    /* Candidates are visited in name order, so the first name wins a tie. */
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

static void evaluate_memory(const struct scheduler *scheduler, struct candidate *candidate,
                            const struct child_record *child)
{
    uint64_t needed = child->spec->memory_bytes,
             with_followers = needed + scheduler->followers_bytes;
    candidate->lacks_memory = false;
    candidate->fits_followers = true;
    if (candidate->refusal != NULL || with_followers == 0) return;
    uint64_t available = memory_free_for(*memory_of(scheduler, candidate), child, needed);
    candidate->lacks_memory = needed > available;
    candidate->fits_followers = with_followers <= available;
    if (candidate->lacks_memory) candidate->refusal = REFUSAL_MEMORY;
}

static void evaluate(const struct scheduler *scheduler, struct candidate *candidate,
                     const struct child_record *child, const Brood__ChildSpec *spec,
                     GHashTable *apart)
{
    candidate->refusal = node_refuses_child(candidate->node, child, spec, &candidate->constraint);
    if (candidate->refusal == NULL && node_is_too_old(candidate->node, child->spec->level))
        candidate->refusal = REFUSAL_OLD_AGENT; /* `spec` is unpacked only for placement rules */
    if (candidate->refusal == NULL && child->spec->follows != NULL) {
        candidate->refusal = follower_refusal(scheduler->state, child, candidate->node);
        if (follower_is_tied(scheduler->state, child) && candidate->refusal != NULL)
            candidate->constraint = child->spec->follows;
    }
    if (candidate->refusal == NULL && child_has_tried(child, candidate->node->name))
        candidate->refusal = "the child failed to start there";
    if (candidate->refusal == NULL && candidate->children >= LIMIT_NODE_CHILDREN)
        candidate->refusal = "child limit reached";
    if (candidate->refusal == NULL && apart != NULL) {
        g_assert(spec != NULL);
        const char *node = candidate->node->name;
        const char *entry = g_hash_table_lookup(apart, node);
        if (entry == NULL) entry = apart_from_chosen(scheduler, child, spec->placement, node);
        if (entry != NULL) {
            candidate->refusal = "conflicts with apart_from";
            candidate->constraint = entry;
        }
    }
    evaluate_memory(scheduler, candidate, child);
    if (candidate->penalised)
        candidate->penalty = state_node_penalty(scheduler->state, candidate->node->name,
                                                child->name, state_at_ms(scheduler->state));
    candidate->preferred =
        candidate->refusal == NULL ? scheduler_preferred(candidate->node, spec) : 0;
}

static Brood__Placement__Strategy strategy_of(const Brood__ChildSpec *spec)
{
    return spec != NULL && spec->placement != NULL ? spec->placement->strategy
                                                   : BROOD__PLACEMENT__STRATEGY__SPREAD;
}

/* The replicas that the child is kept away from; NULL if it is not spread. */
static struct spread *spread_of(struct scheduler *scheduler, const struct child_record *child,
                                const Brood__ChildSpec *spec)
{
    if (child->spec->service == NULL || child->rare->pinned_node != NULL ||
        strategy_of(spec) != BROOD__PLACEMENT__STRATEGY__SPREAD)
        return NULL;
    return spreads_get(scheduler->spreads, scheduler->state, child->spec->service);
}

static struct peers peers_at(const struct spread *spread, const struct candidate *candidate)
{
    return spread != NULL ? spread_peers(spread, candidate->node) : (struct peers){0};
}

/* Evaluates the candidates from `first` up to `end`; the best one, or NULL. Refusals borrow from
 * `spec`. */
static struct candidate *find_best(struct scheduler *scheduler, const struct child_record *child,
                                   const Brood__ChildSpec *spec, guint first, guint end)
{
    const struct spread *spread = spread_of(scheduler, child, spec);
    g_autoptr(GHashTable) apart =
        child->spec->apart ? state_apart_nodes(scheduler->state, child->name, spec) : NULL;
    struct candidate *best = NULL;
    for (guint i = first; i < end; i++) {
        struct candidate *candidate = &g_array_index(scheduler->candidates, struct candidate, i);
        evaluate(scheduler, candidate, child, spec, apart);
        if (candidate->refusal != NULL) continue;
        candidate->peers = peers_at(spread, candidate);
        if (best == NULL || is_better(candidate, best, child, strategy_of(spec))) best = candidate;
    }
    return best;
}

static int compare_name(const void *name, const void *candidate)
{
    return strcmp(name, ((const struct candidate *)candidate)->node->name);
}

static struct candidate *find_named(const struct scheduler *scheduler, const char *name)
{
    if (scheduler->candidates->len == 0) return NULL;
    return bsearch(name, scheduler->candidates->data, scheduler->candidates->len,
                   sizeof(struct candidate), compare_name);
}

/* ----------------------------------------------------------------- rankings */

/* is_better for a child that is placed only by peers and load. Within a zone, the order does not
 * depend on the zone's count, so one choice moves only one candidate. */
static int compare_ranks(const void *a, const void *b, void *data)
{
    const struct scheduler *scheduler = data;
    const struct candidate *left = a, *right = b;
    int order = node_is_flapping(left->node) - node_is_flapping(right->node);
    if (order == 0)
        order = peers_compare(peers_at(scheduler->ranked, a), peers_at(scheduler->ranked, b));
    if (order == 0) order = compare_scores(a, b, NULL, BROOD__PLACEMENT__STRATEGY__SPREAD);
    return order != 0 ? order : (a > b) - (a < b); /* the array has the order of names */
}

static void add_rank(struct scheduler *scheduler, struct candidate *candidate)
{
    const char *zone = node_zone(candidate->node);
    GSequence *ranking = g_hash_table_lookup(scheduler->rankings, zone);
    if (ranking == NULL) {
        ranking = g_sequence_new(NULL);
        g_hash_table_insert(scheduler->rankings, (char *)zone, ranking);
    }
    candidate->rank = g_sequence_insert_sorted(ranking, candidate, compare_ranks, scheduler);
}

static void rank_all(struct scheduler *scheduler)
{
    scheduler->rankings =
        g_hash_table_new_full(g_str_hash, g_str_equal, NULL, (GDestroyNotify)g_sequence_free);
    for (guint i = 0; i < scheduler->candidates->len; i++) {
        struct candidate *at = &g_array_index(scheduler->candidates, struct candidate, i);
        if (state_node_refuses(at->node, NULL, NULL) == NULL) add_rank(scheduler, at);
    }
}

/* Takes the nodes that have replicas of `spread` out of the rankings, and adds them to `taken`. */
static void unrank(struct scheduler *scheduler, const struct spread *spread, GPtrArray *taken)
{
    if (spread == NULL) return;
    GHashTableIter each;
    g_hash_table_iter_init(&each, spread->by_node);
    for (void *node; g_hash_table_iter_next(&each, &node, NULL);) {
        struct candidate *at = find_named(scheduler, ((const struct node_record *)node)->name);
        if (at->rank == NULL) continue;
        g_clear_pointer(&at->rank, g_sequence_remove);
        g_ptr_array_add(taken, at);
    }
}

/* Only the nodes that have a replica of the previous service or of this one change their rank. */
static void rank_by(struct scheduler *scheduler, const struct spread *spread)
{
    g_autoptr(GPtrArray) taken = g_ptr_array_new();
    unrank(scheduler, scheduler->ranked, taken);
    unrank(scheduler, spread, taken);
    scheduler->ranked = spread;
    for (guint i = 0; i < taken->len; i++)
        add_rank(scheduler, taken->pdata[i]);
}

/* find_best's result in O(zones + log nodes), for a child that is placed only by peers and load. If
 * it returns NULL, call find_best. */
static struct candidate *find_first_ranked(struct scheduler *scheduler,
                                           const struct child_record *child)
{
    if (scheduler->chosen->len < SORT_AFTER || child->spec->constrained ||
        child->rare->move_to != NULL || scheduler->followers_bytes > 0)
        return NULL;
    if (child->rare->avoid_node != NULL || child->previous_node != NULL) return NULL;
    if (scheduler->rankings == NULL) rank_all(scheduler);
    const struct spread *spread = spread_of(scheduler, child, NULL);
    if (spread != scheduler->ranked) rank_by(scheduler, spread);
    struct candidate *best = NULL;
    GHashTableIter each;
    g_hash_table_iter_init(&each, scheduler->rankings);
    for (void *ranking; g_hash_table_iter_next(&each, NULL, &ranking);) {
        struct candidate *first = g_sequence_get(g_sequence_get_begin_iter(ranking));
        if (best == NULL || compare_ranks(first, best, scheduler) < 0) best = first;
    }
    if (best == NULL) return NULL;
    evaluate(scheduler, best, child, NULL, NULL);
    return best->refusal == NULL && best->penalty == 0 ? best : NULL;
}

/* ------------------------------------------------------------------ choosing */

static char *refusal_text(const struct candidate *candidate, const struct child_record *child)
{
    if (candidate->refusal == NULL) return g_strdup("");
    if (candidate->lacks_memory) {
        g_autofree char *shortage =
            memory_shortage_text(candidate->memory, child, child->spec->memory_bytes);
        return g_strconcat(REFUSAL_MEMORY ": ", shortage, NULL);
    }
    return candidate->constraint == NULL
               ? g_strdup(candidate->refusal)
               : g_strdup_printf("%s '%s'", candidate->refusal, candidate->constraint);
}

/* For a child that can run on the node `only`, and on no other. */
static struct candidate *choose_only(struct scheduler *scheduler, const struct child_record *child,
                                     const Brood__ChildSpec *spec, const char *only, char *reason,
                                     size_t size)
{
    struct candidate *own = find_named(scheduler, only);
    if (own != NULL) {
        guint at = (guint)(own - &g_array_index(scheduler->candidates, struct candidate, 0));
        if (find_best(scheduler, child, spec, at, at + 1) != NULL) return own;
    }
    g_autofree char *why = own != NULL ? refusal_text(own, child) : g_strdup("removed");
    g_autofree char *text =
        child_bound_node(child) != NULL
            ? binding_wait_reason(child, own != NULL ? own->node : NULL, why)
            : g_strdup_printf("can run only on node '%s', which is not eligible: %s", only, why);
    g_strlcpy(reason, text, size);
    return NULL;
}

static struct candidate *choose_following(struct scheduler *scheduler,
                                          const struct child_record *child,
                                          const Brood__ChildSpec *spec, char *reason, size_t size)
{
    const char *target = child->spec->follows, *node = state_target_node(scheduler->state, target);
    if (node == NULL) {
        g_autofree char *absence = state_target_absence(scheduler->state, target);
        g_strlcpy(reason, absence, size);
        return NULL;
    }
    const Brood__DataLocation *binding = child_binding(child);
    if (binding != NULL && !binding->rebind && strcmp(binding->node, node) != 0) {
        g_snprintf(reason, size,
                   REFUSAL_FOLLOWS
                   " '%s' to node '%s', but its data is on node '%s'; move '%s' to the data, or "
                   "run 'brood move %s --rebind' to start without that data",
                   target, node, binding->node, target, child->name);
        return NULL;
    }
    if (child_bound_node(child) != NULL)
        return choose_only(scheduler, child, spec, child_bound_node(child), reason, size);
    struct candidate *only = find_named(scheduler, node);
    guint at = (guint)(only - &g_array_index(scheduler->candidates, struct candidate, 0));
    if (find_best(scheduler, child, spec, at, at + 1) != NULL) return only;
    g_autofree char *why = refusal_text(only, child);
    g_snprintf(reason, size, REFUSAL_FOLLOWS " '%s' to node '%s', which is not eligible: %s",
               target, node, why);
    return NULL;
}

static struct candidate *choose(struct scheduler *scheduler, const struct child_record *child,
                                const Brood__ChildSpec *spec, char *reason, size_t size)
{
    if (follower_is_tied(scheduler->state, child))
        return choose_following(scheduler, child, spec, reason, size);
    const char *only =
        child->rare->pinned_node != NULL ? child->rare->pinned_node : child_bound_node(child);
    if (only != NULL) return choose_only(scheduler, child, spec, only, reason, size);
    struct candidate *best = find_first_ranked(scheduler, child);
    if (best == NULL) best = find_best(scheduler, child, spec, 0, scheduler->candidates->len);
    if (best == NULL) explain(scheduler, child, reason, size);
    return best;
}

static void commit_memory(struct scheduler *scheduler, const struct child_record *child,
                          struct candidate *chosen)
{
    if (child->spec->memory_bytes == 0) return;
    const char *node = child_reserved_node(child);
    struct candidate *expected = node != NULL ? find_named(scheduler, node) : NULL;
    if (expected != NULL) memory_of(scheduler, expected)->reserved -= child_reserved_bytes(child);
    memory_of(scheduler, chosen)->assigned += child->spec->memory_bytes;
}

const struct node_record *scheduler_choose(struct scheduler *scheduler,
                                           const struct child_record *child, char *reason,
                                           size_t reason_size)
{
    struct arena arena;
    arena_begin(&arena);
    const Brood__ChildSpec *spec =
        child->spec->constrained ? spec_unpack_in(child->spec, &arena.allocator) : NULL;
    scheduler->followers_bytes = state_following(scheduler->state, child).memory_bytes;
    struct candidate *best = choose(scheduler, child, spec, reason, reason_size);
    if (best == NULL) add_unknown_labels(scheduler, spec, reason, reason_size);
    struct spread *spread = spread_of(scheduler, child, spec);
    arena_end(&arena);
    if (best == NULL) return NULL;
    if (spread != NULL && !child->rare->surge) spread_add(spread, best->node, 1);
    best->children += 1;
    commit_memory(scheduler, child, best);
    if (best->rank != NULL) g_sequence_sort_changed(best->rank, compare_ranks, scheduler);
    struct chosen chosen = {.child = child, .node = best->node->name};
    g_array_append_val(scheduler->chosen, chosen);
    return best->node;
}

Brood__Placing *scheduler_explain(struct scheduler *scheduler, const struct child_record *child)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    scheduler->followers_bytes = state_following(scheduler->state, child).memory_bytes;
    /* A replica that has a node is no peer of itself. */
    struct spread *spread = spread_of(scheduler, child, spec);
    const struct node_record *own = spread != NULL ? spread_node_of(scheduler->state, child) : NULL;
    if (own != NULL) spread_add(spread, own, -1);
    const struct candidate *best = find_best(scheduler, child, spec, 0, scheduler->candidates->len);
    if (own != NULL) spread_add(spread, own, 1);
    Brood__Placing *placing = message_new(&brood__placing__descriptor);
    char reason[256];
    placing->name = g_strdup(child->name);
    placing->node = g_strdup(child->node);
    if (best == NULL) {
        explain(scheduler, child, reason, sizeof reason);
        placing->reason = g_strdup(reason);
    }
    placement_warnings(&scheduler->survey, spec, &placing->warnings, &placing->n_warnings);
    placing->n_nodes = scheduler->candidates->len;
    placing->nodes = g_new0(Brood__NodeFit *, placing->n_nodes + 1);
    for (guint i = 0; i < scheduler->candidates->len; i++) {
        const struct candidate *at = &g_array_index(scheduler->candidates, struct candidate, i);
        Brood__NodeFit *fit = placing->nodes[i] = message_new(&brood__node_fit__descriptor);
        fit->node = g_strdup(at->node->name);
        MESSAGE_SET(fit, fits, at->refusal == NULL);
        fit->reason = refusal_text(at, child);
        MESSAGE_SET(fit, children, (uint32_t)at->children);
        MESSAGE_SET(fit, preferred, at->preferred);
        MESSAGE_SET(fit, chosen, at == best);
        MESSAGE_SET(fit, penalty, at->penalty);
    }
    return placing;
}
