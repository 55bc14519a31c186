/* rebalance_moves.c — which children to move so that the nodes are even. */
#include "controlplane/decide/rebalance.h"
#include "controlplane/decide/scheduler.h"
#include "controlplane/decide/spread.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/affinity.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/waiting_moves.h"

/* The most node checks for constrained children in one search: a few milliseconds of the loop
 * thread. */
#define COMPARISONS_MAX 50000

struct place {
    struct node_load load; /* after the moves in flight and those found so far */
    GPtrArray *movable;    /* const struct child_record *; NULL: not fetched yet */
    guint next;            /* of these: the first that has not been examined */
    bool done;             /* no more children can be moved off it */
};

struct search {
    const struct state *state;
    GPtrArray *places;   /* struct place *, in the order of names */
    GHashTable *by_name; /* the same */
    GHashTable *moved;   /* names that have a move */
    GHashTable *spreads; /* see spreads_new; with the moves found so far */
    /* The fewest replicas of `fewest_of` in any zone, and on any node, that takes children. */
    struct peers fewest;
    const struct spread *fewest_of; /* NULL after a move */
    struct rebalance_moves *result;
    GHashTable *but; /* names that are left alone; NULL: none */
    size_t limit, comparisons;
};

static void place_free(void *data)
{
    struct place *place = data;
    if (place->movable != NULL) g_ptr_array_unref(place->movable);
    g_slist_free(place->load.arrivals);
    g_free(place);
}

bool rebalance_is_leaving(const struct child_record *child)
{
    return child_stop_has_begun(child) || child_move_waits(child);
}

/* A child that is being moved counts on its target node. */
static void count_moving(const struct child_record *child, struct search *search)
{
    struct place *goal = rebalance_is_leaving(child) && child->rare->move_to != NULL
                             ? g_hash_table_lookup(search->by_name, child->rare->move_to)
                             : NULL;
    if (goal == NULL) return;
    struct place *place = g_hash_table_lookup(search->by_name, child->node);
    place->load.children -= 1;
    goal->load.children += 1;
}

bool rebalance_may_move(const struct child_record *child)
{
    return child->node != NULL && !rebalance_is_leaving(child) && !child_runs_lost_spec(child) &&
           child->rare->pinned_node == NULL && !child->spec->bound &&
           child_binding(child) == NULL && !child->rare->surge &&
           child->spec->rare->follows == NULL &&
           child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
           child->state == BROOD__CHILD_STATE__RUNNING &&
           child->spec->restart != BROOD__RESTART_POLICY__TEMPORARY && !child->held &&
           child->spec->partition != BROOD__PARTITION_POLICY__HOLD;
}

static bool is_movable(const struct search *search, const struct child_record *child)
{
    return rebalance_may_move(child) && !state_node(search->state, child->node)->draining &&
           (search->but == NULL || !g_hash_table_contains(search->but, child->name));
}

/* ------------------------------------------------------------------ one child */

/* A child that is examined, with what its spec says. */
struct mover {
    struct fit fit; /* for itself and the sidecars that come along */
    Brood__Placement__Strategy strategy;
    struct spread *spread; /* of its service, without itself; NULL: it is not spread */
    bool only_fit;         /* do not move it only to even out the load */
};

/* How many of the child's preferences the node meets; -1 if it breaks a constraint. */
static int fitness(const struct mover *mover, const struct place *place)
{
    const char *constraint = NULL;
    const char *refusal = state_node_refuses(place->load.node, mover->fit.rules, &constraint);
    if (refusal != NULL && constraint != NULL) return -1;
    return (int)scheduler_preferred(place->load.node, mover->fit.rules);
}

static bool is_open(const struct search *search, const struct mover *mover, struct place *place)
{
    return fit_refusal(&mover->fit, &place->load).reason == NULL &&
           !node_is_avoided(place->load.node) &&
           state_node_penalty(search->state, place->load.node->name, mover->fit.child->name,
                              state_steady_ms(search->state)) == 0;
}

/* Compares children ÷ weight of `a` and `b`, after adding `more_a` and `more_b` children. */
static int compare_load(const struct place *a, size_t more_a, const struct place *b, size_t more_b)
{
    uint64_t left = (uint64_t)(a->load.children + more_a) * b->load.node->registration->weight;
    uint64_t right = (uint64_t)(b->load.children + more_b) * a->load.node->registration->weight;
    return left < right ? -1 : left > right;
}

/* Negative: `a` has fewer of the child's peers. */
static int compare_peers(const struct mover *mover, const struct place *a, const struct place *b)
{
    if (mover->spread == NULL) return 0;
    return peers_compare(spread_peers(mover->spread, a->load.node),
                         spread_peers(mover->spread, b->load.node));
}

/* Whether `to` is strictly better than `from`. Only such moves are made, so a rebalance
 * terminates. */
static bool improves(const struct mover *mover, const struct place *from, const struct place *to)
{
    int was = fitness(mover, from), would_be = fitness(mover, to);
    if (would_be != was) return would_be > was;
    int crowding = compare_peers(mover, to, from);
    if (crowding != 0) return crowding < 0;
    switch (mover->strategy) {
    case BROOD__PLACEMENT__STRATEGY__RING:
        return scheduler_ring_score(mover->fit.child->name, to->load.node) >
               scheduler_ring_score(mover->fit.child->name, from->load.node);
    case BROOD__PLACEMENT__STRATEGY__BINPACK: return compare_load(to, 0, from, 0) > 0;
    default: return !mover->only_fit && compare_load(from, 0, to, mover->fit.children) > 0;
    }
}

static bool is_better(const struct mover *mover, const struct place *a, const struct place *b)
{
    int left = fitness(mover, a), right = fitness(mover, b);
    if (left != right) return left > right;
    int crowding = compare_peers(mover, a, b);
    if (crowding != 0) return crowding < 0;
    switch (mover->strategy) {
    case BROOD__PLACEMENT__STRATEGY__RING:
        return scheduler_ring_score(mover->fit.child->name, a->load.node) >
               scheduler_ring_score(mover->fit.child->name, b->load.node);
    case BROOD__PLACEMENT__STRATEGY__BINPACK: return compare_load(a, 0, b, 0) > 0;
    default: return compare_load(a, 1, b, 1) < 0;
    }
}

static struct place *find_target(const struct search *search, const struct mover *mover,
                                 const struct place *from)
{
    struct place *best = NULL;
    EACH_POINTER (struct place, place, search->places) {
        if (place == from || !improves(mover, from, place) || !is_open(search, mover, place))
            continue;
        if (best == NULL || is_better(mover, place, best)) best = place;
    }
    return best;
}

static void add_move(struct search *search, const struct mover *mover, struct place *from,
                     struct place *to)
{
    const struct child_record *child = mover->fit.child;
    Brood__Move *move = message_new(&brood__move__descriptor);
    move->name = g_strdup(child->name);
    move->from = g_strdup(from->load.node->name);
    move->to = g_strdup(to->load.node->name);
    g_ptr_array_add(search->result->moves, move);
    from->load.children -= MIN(mover->fit.children, from->load.children);
    fit_plan(&mover->fit, &to->load);
    g_hash_table_add(search->moved, child->name);
    search->fewest_of = NULL;
}

/* True when a move was found for it. */
static bool try_child(struct search *search, const struct child_record *child, struct place *from,
                      bool only_fit)
{
    if (g_hash_table_contains(search->moved, child->name)) return false;
    struct sidecar_load following = state_sidecar_load(search->state, child);
    if (following.has_bound) return false;
    struct mover mover = {fit_open(search->state, child, child), .only_fit = only_fit};
    mover.fit.children += following.children;
    mover.fit.memory_bytes += following.memory_bytes;
    if (mover.fit.rules != NULL && mover.fit.rules->placement != NULL)
        mover.strategy = mover.fit.rules->placement->strategy;
    if (child->spec->service != NULL && mover.strategy == BROOD__PLACEMENT__STRATEGY__SPREAD)
        mover.spread = spreads_get(search->spreads, search->state, child->spec->service);
    if (mover.spread != NULL) spread_add(mover.spread, from->load.node, -1);
    struct place *to = find_target(search, &mover, from);
    if (mover.spread != NULL) spread_add(mover.spread, (to != NULL ? to : from)->load.node, 1);
    if (to != NULL) add_move(search, &mover, from, to);
    fit_close(&mover.fit);
    return to != NULL;
}

/* ------------------------------------------------------------------ all of them */

static bool is_full(const struct search *search)
{
    return search->result->moves->len >= search->limit;
}

/* Whether the child's placement depends on more than the load. */
static bool is_particular(const struct child_record *child)
{
    return child->spec->constrained || child->spec->service != NULL;
}

static void find_fewest(struct search *search, const struct spread *spread)
{
    search->fewest_of = spread;
    size_t in_zone = SIZE_MAX;
    struct peers on_node = {.on_node = UINT32_MAX, .weight = 1};
    search->comparisons += search->places->len;
    for (guint i = 0; i < search->places->len; i++) {
        const struct node_record *node =
            ((const struct place *)search->places->pdata[i])->load.node;
        if (state_node_refuses(node, NULL, NULL) != NULL || node_is_avoided(node)) continue;
        struct peers peers = spread_peers(spread, node);
        in_zone = MIN(in_zone, peers.in_zone);
        peers.in_zone = 0;
        if (peers_compare(peers, on_node) < 0) on_node = peers;
    }
    search->fewest = on_node;
    search->fewest.in_zone = in_zone;
}

/* Could another node have fewer of the replica's peers? This avoids examining every node for each
 * replica of a well-spread service. */
static bool may_be_crowded(struct search *search, const struct child_record *replica)
{
    const struct spread *spread =
        spreads_get(search->spreads, search->state, replica->spec->service);
    if (spread != search->fewest_of) find_fewest(search, spread);
    struct peers own = spread_peers(spread, state_node(search->state, replica->node));
    struct peers fewest = search->fewest;
    own.in_zone -= 1;
    own.on_node -= 1;
    if (fewest.in_zone < own.in_zone) return true;
    fewest.in_zone = own.in_zone;
    return peers_compare(fewest, own) < 0;
}

/* Moves replicas away from their peers, and children with placement rules to the nodes that suit
 * them better. */
static bool visit_particular(const struct child_record *child, struct search *search)
{
    if (!is_particular(child) || !is_movable(search, child)) return true;
    if (child->spec->constrained || may_be_crowded(search, child)) {
        try_child(search, child, g_hash_table_lookup(search->by_name, child->node), true);
        search->comparisons += search->places->len;
    }
    if (search->comparisons < COMPARISONS_MAX && !is_full(search)) return true;
    search->result->after = g_strdup(child->name);
    return false;
}

static struct place *find_fullest(const struct search *search)
{
    struct place *fullest = NULL;
    EACH_POINTER (struct place, place, search->places) {
        if (place->done) continue;
        if (fullest == NULL || compare_load(place, 0, fullest, 0) > 0) fullest = place;
    }
    return fullest;
}

static bool has_failed(const struct search *search, const struct child_record *child)
{
    EACH_POINTER (const struct place, place, search->places) {
        if (state_node_penalty(search->state, place->load.node->name, child->name,
                               state_steady_ms(search->state)) > 0) {
            return true;
        }
    }
    return false;
}

static bool has_emptier_node(const struct search *search, const struct place *from)
{
    EACH_POINTER (const struct place, place, search->places) {
        if (compare_load(from, 0, place, 1) > 0 &&
            state_node_refuses(place->load.node, NULL, NULL) == NULL)
            return true;
    }
    return false;
}

/* Moves one child off the node. Returns false if none can be moved. */
static bool move_one_child(struct search *search, struct place *place)
{
    if (place->movable == NULL) {
        place->movable = g_ptr_array_new();
        EACH_CHILD (child, walk_assigned(search->state, place->load.node->name, 0))
            if (is_movable(search, child)) g_ptr_array_add(place->movable, (void *)child);
    }
    while (place->next < place->movable->len) {
        const struct child_record *child = g_ptr_array_index(place->movable, place->next++);
        struct sidecar_load following = state_sidecar_load(search->state, child);
        bool particular = is_particular(child) || following.children > 0 ||
                          child_memory_demand(child) + following.memory_bytes > 0;
        if (g_hash_table_contains(search->moved, child->name)) continue;
        if (particular && search->comparisons >= COMPARISONS_MAX) {
            search->result->cut_short = true;
            continue;
        }
        if (particular) search->comparisons += search->places->len;
        if (try_child(search, child, place, false)) return true;
        /* If a child that is placed only by load has no target, neither do the others, unless its
         * penalties were the cause. */
        if (!particular && !has_failed(search, child)) return false;
    }
    return false;
}

static void balance_load(struct search *search)
{
    for (;;) {
        struct place *place = find_fullest(search);
        if (place == NULL) return;
        if (is_full(search)) {
            search->result->cut_short = true;
            return;
        }
        if (!has_emptier_node(search, place))
            return; /* then the less loaded nodes have none either */
        place->done = !move_one_child(search, place);
    }
}

struct rebalance_moves *rebalance_moves_new(const struct state *state, const char *after,
                                            GHashTable *but, size_t limit)
{
    struct search search = {.state = state, .but = but, .limit = MIN(limit, LIMIT_REBALANCE_MOVES)};
    search.result = g_new0(struct rebalance_moves, 1);
    search.result->moves = g_ptr_array_new_with_free_func(message_free);
    search.places = g_ptr_array_new_with_free_func(place_free);
    search.by_name = g_hash_table_new(g_str_hash, g_str_equal);
    search.moved = g_hash_table_new(g_str_hash, g_str_equal);
    search.spreads = spreads_new();
    EACH_NODE (node, state, NULL) {
        struct place *place = g_new0(struct place, 1);
        place->load = state_node_load(state, node);
        g_ptr_array_add(search.places, place);
        g_hash_table_insert(search.by_name, node->name, place);
    }
    /* The assignment of a child whose move waits may be of any age, so these are found separately.
     */
    EACH_NODE (node, state, NULL)
        EACH_CHILD (child, walk_assigned(state, node->name, state_rebalance_index(state)))
            if (!child_move_waits(child)) count_moving(child, &search);
    EACH_CHILD (child, walk_waiting_moves(state))
        count_moving(child, &search);
    EACH_CHILD (child, walk_children(state, after))
        if (!visit_particular(child, &search)) break;
    if (search.result->after == NULL) balance_load(&search);
    g_ptr_array_unref(search.places);
    g_hash_table_unref(search.by_name);
    g_hash_table_unref(search.moved);
    g_hash_table_unref(search.spreads);
    return search.result;
}

void rebalance_moves_free(struct rebalance_moves *moves)
{
    if (moves == NULL) return;
    g_ptr_array_unref(moves->moves);
    g_free(moves->after);
    g_free(moves);
}
