#include "controlplane/decide/scheduler.h"
#include "controlplane/decide/spread.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/spec/constraint.h"
#include "raft_fsm/store/affinity.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/views/placement_warnings.h"
#include <math.h>
#include <stdlib.h>
#include <string.h>

#define SORT_AFTER 8 /* choices in a round; sorting the nodes does not pay for fewer */

struct candidate {
    struct node_load load;  /* with the choices of this round */
    struct refusal refusal; /* of the present choice */
    bool fits_sidecars;     /* it has memory for them too */
    unsigned preferred;
    struct peers peers;  /* of this child; none unless it is a replica that is spread */
    bool penalised;      /* some child may have a penalty there */
    uint32_t penalty;    /* this child's penalty there */
    GSequenceIter *rank; /* in its zone's ranking; NULL: it is not there */
};

struct scheduler {
    const struct state *state;
    GArray *candidates; /* in the order of names */
    size_t choices, expected_choices;
    GHashTable *spreads; /* see spreads_new; with the choices of this round */
    /* Zone → GSequence of its candidates that take children, the best first. Made on demand. */
    GHashTable *rankings;
    const struct spread *ranked; /* whose peers the rankings are sorted by; NULL: none */
    struct node_survey survey;
    uint64_t sidecars_bytes; /* the memory of those that follow the present child */
};

struct scheduler *scheduler_new(const struct state *state)
{
    struct scheduler *scheduler = g_new0(struct scheduler, 1);
    scheduler->state = scheduler->survey.state = state;
    scheduler->candidates =
        g_array_sized_new(FALSE, FALSE, sizeof(struct candidate), (guint)state_node_count(state));
    scheduler->spreads = spreads_new();
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        struct candidate candidate = {.load = {at.node, .children = at.children},
                                      .penalised = at.has_penalties};
        g_array_append_val(scheduler->candidates, candidate);
    }
    return scheduler;
}

void scheduler_expect(struct scheduler *scheduler, size_t choices)
{
    scheduler->expected_choices = choices;
}

void scheduler_free(struct scheduler *scheduler)
{
    if (scheduler == NULL) return;
    for (guint i = 0; i < scheduler->candidates->len; i++)
        g_slist_free(g_array_index(scheduler->candidates, struct candidate, i).load.arrivals);
    g_array_unref(scheduler->candidates);
    g_hash_table_unref(scheduler->spreads);
    g_clear_pointer(&scheduler->rankings, g_hash_table_unref);
    node_survey_clear(&scheduler->survey);
    g_free(scheduler);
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
    return strcmp(a->refusal.reason, b->refusal.reason) == 0 &&
           g_strcmp0(a->refusal.subject, b->refusal.subject) == 0;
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
    EACH_ELEMENT (const struct candidate, at, candidates) {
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
    uint64_t needed = child_memory_demand(child);
    EACH_ELEMENT (const struct candidate, at, scheduler->candidates)
        if (at->refusal.lacks_memory &&
            (nearest == NULL || memory_free_for(at->load.memory, child, needed) >
                                    memory_free_for(nearest->load.memory, child, needed)))
            nearest = at;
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
                               scheduler->candidates->len, refusals->first->refusal.reason);
        if (refusals->first->refusal.subject != NULL)
            g_string_append_printf(text, " '%s'", refusals->first->refusal.subject);
        if (!refusals->first->refusal.lacks_memory) continue;
        g_autofree char *shortage = memory_shortage_text(
            find_nearest_miss(scheduler, child)->load.memory, child, child_memory_demand(child));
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
    uint64_t left = (uint64_t)a->load.children * b->load.node->registration->weight;
    uint64_t right = (uint64_t)b->load.children * a->load.node->registration->weight;
    if (strategy == BROOD__PLACEMENT__STRATEGY__RING) {
        double a_score = scheduler_ring_score(child->name, a->load.node),
               b_score = scheduler_ring_score(child->name, b->load.node);
        return (a_score < b_score) - (a_score > b_score);
    }
    if (strategy == BROOD__PLACEMENT__STRATEGY__BINPACK) return (left < right) - (left > right);
    return (left > right) - (left < right);
}

/* Is `a` a better place than `b` for this child? Both fit. */
static bool is_better(const struct candidate *a, const struct candidate *b,
                      const struct child_record *child, Brood__Placement__Strategy strategy)
{
    bool a_requested = g_strcmp0(child->rare->move_to, a->load.node->name) == 0;
    bool b_requested = g_strcmp0(child->rare->move_to, b->load.node->name) == 0;
    if (a_requested != b_requested) return a_requested;
    bool a_lacks_data = child_lacked_data_on(child, a->load.node->name);
    bool b_lacks_data = child_lacked_data_on(child, b->load.node->name);
    if (a_lacks_data != b_lacks_data) return b_lacks_data;
    bool a_avoided = g_strcmp0(child->rare->avoid_node, a->load.node->name) == 0;
    bool b_avoided = g_strcmp0(child->rare->avoid_node, b->load.node->name) == 0;
    if (a_avoided != b_avoided) return b_avoided;
    if (node_is_avoided(a->load.node) != node_is_avoided(b->load.node))
        return node_is_avoided(b->load.node);
    if (a->penalty != b->penalty) return a->penalty < b->penalty;
    bool a_last = g_strcmp0(child->previous_node, a->load.node->name) == 0;
    bool b_last = g_strcmp0(child->previous_node, b->load.node->name) == 0;
    /* With the ring strategy, only the hash keeps a child on its node. */
    if (a_last != b_last && strategy != BROOD__PLACEMENT__STRATEGY__RING) return a_last;
    if (a->preferred != b->preferred) return a->preferred > b->preferred;
    int crowding = peers_compare(a->peers, b->peers);
    if (crowding != 0) return crowding < 0;
    if (a->fits_sidecars != b->fits_sidecars) return a->fits_sidecars;
    /* Candidates are visited in name order, so the first name wins a tie. */
    return compare_scores(a, b, child, strategy) < 0;
}

/* ------------------------------------------------------------------- choices */

static void evaluate(const struct scheduler *scheduler, struct candidate *candidate,
                     const struct fit *fit)
{
    candidate->refusal = fit_refusal(fit, &candidate->load);
    uint64_t needed = fit->memory_bytes;
    candidate->fits_sidecars =
        scheduler->sidecars_bytes == 0 ||
        needed + scheduler->sidecars_bytes <=
            memory_free_for(*node_load_memory(fit->state, &candidate->load), fit->child, needed);
    if (candidate->penalised)
        candidate->penalty = state_node_penalty(fit->state, candidate->load.node->name,
                                                fit->child->name, state_steady_ms(fit->state));
    candidate->preferred = candidate->refusal.reason == NULL
                               ? scheduler_preferred(candidate->load.node, fit->rules)
                               : 0;
}

static Brood__Placement__Strategy strategy_of(const Brood__ChildSpec *spec)
{
    return spec != NULL && spec->placement != NULL ? spec->placement->strategy
                                                   : BROOD__PLACEMENT__STRATEGY__SPREAD;
}

/* A sleeper will wake on the node that has its data, so it counts as a replica there. */
static void add_sleepers(struct spread *spread, const struct state *state, const char *service)
{
    EACH_NODE (node, state, NULL) {
        uint32_t count = state_sleepers_on(state, service, node->name);
        if (count > 0 && !node->draining && !node_is_gone(node))
            spread_add(spread, node, (int)count);
    }
}

/* The replicas that the child is kept away from; NULL if it is not spread. */
static struct spread *spread_of(struct scheduler *scheduler, const struct child_record *child,
                                const Brood__ChildSpec *spec)
{
    if (child->spec->service == NULL || child->rare->pinned_node != NULL ||
        strategy_of(spec) != BROOD__PLACEMENT__STRATEGY__SPREAD)
        return NULL;
    bool is_new = !g_hash_table_contains(scheduler->spreads, child->spec->service);
    struct spread *spread = spreads_get(scheduler->spreads, scheduler->state, child->spec->service);
    if (is_new && child->is_worker) add_sleepers(spread, scheduler->state, child->spec->service);
    return spread;
}

static struct peers peers_at(const struct spread *spread, const struct candidate *candidate)
{
    return spread != NULL ? spread_peers(spread, candidate->load.node) : (struct peers){0};
}

/* Evaluates the candidates from `first` up to `end`; the best one, or NULL. */
static struct candidate *find_best(struct scheduler *scheduler, const struct fit *fit, guint first,
                                   guint end)
{
    const struct spread *spread = spread_of(scheduler, fit->child, fit->rules);
    struct candidate *best = NULL;
    for (guint i = first; i < end; i++) {
        struct candidate *candidate = &g_array_index(scheduler->candidates, struct candidate, i);
        evaluate(scheduler, candidate, fit);
        if (candidate->refusal.reason != NULL) continue;
        candidate->peers = peers_at(spread, candidate);
        if (best == NULL || is_better(candidate, best, fit->child, strategy_of(fit->rules)))
            best = candidate;
    }
    return best;
}

static int compare_name(const void *name, const void *candidate)
{
    return strcmp(name, ((const struct candidate *)candidate)->load.node->name);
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
    int order = node_is_avoided(left->load.node) - node_is_avoided(right->load.node);
    if (order == 0)
        order = peers_compare(peers_at(scheduler->ranked, a), peers_at(scheduler->ranked, b));
    if (order == 0) order = compare_scores(a, b, NULL, BROOD__PLACEMENT__STRATEGY__SPREAD);
    return order != 0 ? order : (a > b) - (a < b); /* the array has the order of names */
}

static void add_rank(struct scheduler *scheduler, struct candidate *candidate)
{
    const char *zone = node_zone(candidate->load.node);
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
    EACH_ELEMENT (struct candidate, at, scheduler->candidates)
        if (state_node_refuses(at->load.node, NULL, NULL) == NULL) add_rank(scheduler, at);
}

/* Takes the nodes that have replicas of `spread` out of the rankings, and adds them to `taken`. */
static void unrank(struct scheduler *scheduler, const struct spread *spread, GPtrArray *taken)
{
    if (spread == NULL) return;
    EACH_HASH_KEY (const struct node_record, node, spread->by_node) {
        struct candidate *at = find_named(scheduler, node->name);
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
static struct candidate *find_first_ranked(struct scheduler *scheduler, const struct fit *fit)
{
    const struct child_record *child = fit->child;
    if (MAX(scheduler->choices, scheduler->expected_choices) < SORT_AFTER) return NULL;
    if (child->spec->constrained || child->rare->move_to != NULL || scheduler->sidecars_bytes > 0)
        return NULL;
    if (child->rare->avoid_node != NULL || child->previous_node != NULL) return NULL;
    if (child->rare->n_nodes_without_data > 0) return NULL;
    if (scheduler->rankings == NULL) rank_all(scheduler);
    const struct spread *spread = spread_of(scheduler, child, NULL);
    if (spread != scheduler->ranked) rank_by(scheduler, spread);
    struct candidate *best = NULL;
    EACH_HASH_VALUE (GSequence, ranking, scheduler->rankings) {
        struct candidate *first = g_sequence_get(g_sequence_get_begin_iter(ranking));
        if (best == NULL || compare_ranks(first, best, scheduler) < 0) best = first;
    }
    if (best == NULL) return NULL;
    evaluate(scheduler, best, fit);
    return best->refusal.reason == NULL && best->penalty == 0 ? best : NULL;
}

/* ------------------------------------------------------------------ choosing */

/* For a child that can run on the node `only`, and on no other. */
static struct candidate *choose_only(struct scheduler *scheduler, const struct fit *fit,
                                     const char *only, char *reason, size_t size)
{
    const struct child_record *child = fit->child;
    struct candidate *own = find_named(scheduler, only);
    if (own != NULL) {
        guint at = (guint)(own - &g_array_index(scheduler->candidates, struct candidate, 0));
        if (find_best(scheduler, fit, at, at + 1) != NULL) return own;
    }
    g_autofree char *why = own != NULL ? fit_describe(fit, &own->load) : g_strdup("removed");
    g_autofree char *text =
        child_bound_node(child) != NULL
            ? binding_wait_reason(child, own != NULL ? own->load.node : NULL, why)
            : g_strdup_printf("can run only on node '%s', which is not eligible: %s", only, why);
    g_strlcpy(reason, text, size);
    return NULL;
}

static struct candidate *choose_following(struct scheduler *scheduler, const struct fit *fit,
                                          char *reason, size_t size)
{
    const struct child_record *child = fit->child;
    const char *target = child->spec->rare->follows,
               *node = state_target_node(scheduler->state, target);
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
                   "run 'brood child move %s --rebind' to start without that data",
                   target, node, binding->node, target, advice_word(child->name).text);
        return NULL;
    }
    if (child_bound_node(child) != NULL)
        return choose_only(scheduler, fit, child_bound_node(child), reason, size);
    struct candidate *only = find_named(scheduler, node);
    guint at = (guint)(only - &g_array_index(scheduler->candidates, struct candidate, 0));
    if (find_best(scheduler, fit, at, at + 1) != NULL) return only;
    g_autofree char *why = fit_describe(fit, &only->load);
    g_snprintf(reason, size, REFUSAL_FOLLOWS " '%s' to node '%s', which is not eligible: %s",
               target, node, why);
    return NULL;
}

static struct candidate *choose(struct scheduler *scheduler, const struct fit *fit, char *reason,
                                size_t size)
{
    const struct child_record *child = fit->child;
    if (sidecar_is_tied(scheduler->state, child))
        return choose_following(scheduler, fit, reason, size);
    const char *only =
        child->rare->pinned_node != NULL ? child->rare->pinned_node : child_bound_node(child);
    if (only != NULL) return choose_only(scheduler, fit, only, reason, size);
    struct candidate *best = find_first_ranked(scheduler, fit);
    if (best == NULL) best = find_best(scheduler, fit, 0, scheduler->candidates->len);
    if (best == NULL) explain(scheduler, child, reason, size);
    return best;
}

/* Adds the remedy to the reason of a child that the data of others keeps off some nodes. */
static void add_data_advice(const struct fit *fit, char *reason, size_t size)
{
    const struct claims_survey *claims = &fit->claims;
    const char *bound = child_bound_node(fit->child), *name = fit->child->name;
    size_t used = strlen(reason);
    if (claims->homes != NULL && bound == NULL)
        g_snprintf(reason + used, size - used,
                   "; the data is on '%s'; for separate data, choose another path or run 'brood "
                   "child move %s NODE --rebind'",
                   claims->node, name);
    else if (claims->homes != NULL &&
             !g_hash_table_contains(claims->homes, state_node(fit->state, bound)))
        g_snprintf(reason, size,
                   "it is bound to '%s', but the data of its state directory is on '%s'; run "
                   "'brood child move %s %s --rebind'",
                   bound, claims->node, advice_word(name).text, claims->node);
    else if (bound == NULL && claims->taken != NULL && g_hash_table_size(claims->taken) > 0)
        g_strlcat(reason, "; replicas can share a node if the path contains ${BROOD_REPLICA}",
                  size);
}

static void cancel_reservation(struct scheduler *scheduler, const struct child_record *child)
{
    const char *node = child_reserved_node(child);
    struct candidate *expected = node != NULL ? find_named(scheduler, node) : NULL;
    if (expected != NULL)
        node_load_memory(scheduler->state, &expected->load)->reserved -=
            child_reserved_bytes(child);
}

const struct node_record *scheduler_choose(struct scheduler *scheduler,
                                           const struct child_record *child, char *reason,
                                           size_t reason_size)
{
    g_auto(fit_scope) fit = fit_open(scheduler->state, child, child);
    scheduler->sidecars_bytes = state_sidecar_load(scheduler->state, child).memory_bytes;
    struct candidate *best = choose(scheduler, &fit, reason, reason_size);
    if (best == NULL) {
        add_data_advice(&fit, reason, reason_size);
        add_unknown_labels(scheduler, fit.rules, reason, reason_size);
        return NULL;
    }
    struct spread *spread = spread_of(scheduler, child, fit.rules);
    if (spread != NULL && !child->rare->surge) spread_add(spread, best->load.node, 1);
    cancel_reservation(scheduler, child);
    fit_plan(&fit, &best->load);
    if (best->rank != NULL) g_sequence_sort_changed(best->rank, compare_ranks, scheduler);
    scheduler->choices += 1;
    return best->load.node;
}

Brood__Placing *scheduler_explain(struct scheduler *scheduler, const struct child_record *child)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    scheduler->sidecars_bytes = state_sidecar_load(scheduler->state, child).memory_bytes;
    /* A replica that has a node is no peer of itself. */
    struct spread *spread = spread_of(scheduler, child, spec);
    const struct node_record *own = spread != NULL ? spread_node_of(scheduler->state, child) : NULL;
    if (own != NULL) spread_add(spread, own, -1);
    g_auto(fit_scope) needs = fit_open(scheduler->state, child, child);
    const struct candidate *best = find_best(scheduler, &needs, 0, scheduler->candidates->len);
    if (own != NULL) spread_add(spread, own, 1);
    Brood__Placing *placing = message_new(&brood__placing__descriptor);
    char reason[256];
    placing->name = g_strdup(child->name);
    placing->node = g_strdup(child->node);
    if (best == NULL) {
        explain(scheduler, child, reason, sizeof reason);
        placing->reason = g_strdup(reason);
    }
    placement_warnings(&scheduler->survey, spec, child->is_worker, &placing->warnings,
                       &placing->n_warnings);
    placing->n_nodes = scheduler->candidates->len;
    placing->nodes = g_new0(Brood__NodeFit *, placing->n_nodes + 1);
    for (guint i = 0; i < scheduler->candidates->len; i++) {
        struct candidate *at = &g_array_index(scheduler->candidates, struct candidate, i);
        Brood__NodeFit *fit = placing->nodes[i] = message_new(&brood__node_fit__descriptor);
        fit->node = g_strdup(at->load.node->name);
        MESSAGE_SET(fit, fits, at->refusal.reason == NULL);
        fit->reason = fit_describe(&needs, &at->load);
        MESSAGE_SET(fit, children, (uint32_t)at->load.children);
        MESSAGE_SET(fit, preferred, at->preferred);
        MESSAGE_SET(fit, chosen, at == best);
        MESSAGE_SET(fit, penalty, at->penalty);
    }
    return placing;
}
