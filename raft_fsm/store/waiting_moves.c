#include "raft_fsm/store/waiting_moves.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/reloads.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/stop_settings.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/workloads.h"

/* Allows for the leader's tick, the commit, and delivery to the agent. */
#define DUE_MARGIN_MS 1000
/* The time allowed for a child with no stop timeout, as when its node shuts down. */
#define UNLIMITED_STOP_MS (10 * 60 * 1000)

/* A service, a group and a node of the same name share their entry, which at worst causes a review
 * that changes nothing. */
struct waiting_moves {
    GTree *all;      /* name → record, of those whose move waits */
    GTree *by_peers; /* by service or group: see child_sets_new */
    GTree *touched;  /* keys of by_peers or of `all`, copied; empty between two commands */
};

struct waiting_moves *waiting_moves_new(void)
{
    struct waiting_moves *moves = g_new(struct waiting_moves, 1);
    moves->all = g_tree_new_full(compare_keys, NULL, NULL, NULL);
    moves->by_peers = child_sets_new();
    moves->touched = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    return moves;
}

void waiting_moves_free(struct waiting_moves *moves)
{
    g_tree_unref(moves->all);
    g_tree_unref(moves->by_peers);
    g_tree_unref(moves->touched);
    g_free(moves);
}

/* The names of the child's groups and of its service, borrowed from it; and UNPLACED_MOVES or
 * its node, if it waits for room or for a dependent. */
static GPtrArray *peer_sets(const struct child_record *child)
{
    GPtrArray *sets = child_groups(child);
    const char *service = child->spec->service;
    if (service != NULL && !child_in_group(child, service)) g_ptr_array_add(sets, (char *)service);
    if (child_move_is_unplaced(child)) g_ptr_array_add(sets, (char *)UNPLACED_MOVES);
    if (child->assigned->move_after != NULL &&
        !g_ptr_array_find_with_equal_func(sets, child->node, g_str_equal, NULL))
        g_ptr_array_add(sets, (char *)child->node);
    return sets;
}

bool child_awaits_surge(const struct child_record *child)
{
    const Brood__ChildAssigned *assigned = child->assigned;
    if (child_restart_waits(child)) return true;
    return child_move_surges(child) && assigned->move_waits_for == NULL &&
           assigned->move_after == NULL;
}

bool child_waits_to_leave(const struct child_record *child)
{
    return child_move_waits(child) || (child->assigned->misplaced != NULL &&
                                       child->rare->pinned_node != NULL && child_is_member(child));
}

void waiting_moves_count(struct waiting_moves *moves, const struct child_record *child,
                         bool one_more)
{
    g_autoptr(GPtrArray) sets = peer_sets(child);
    if (!one_more) g_tree_remove(moves->all, child->name);
    else if (child_move_waits(child)) g_tree_insert(moves->all, child->name, (void *)child);
    EACH_POINTER (const char, set, sets)
        child_sets_count(moves->by_peers, set, child, one_more);
}

void waiting_moves_touch(struct waiting_moves *moves, const char *peers)
{
    if (g_tree_lookup(moves->by_peers, peers) != NULL)
        g_tree_insert(moves->touched, g_strdup(peers), NULL);
}

void waiting_moves_touch_child(struct waiting_moves *moves, const char *name)
{
    if (g_tree_lookup(moves->all, name) != NULL)
        g_tree_insert(moves->touched, g_strdup(name), NULL);
}

static void touch_peers(struct waiting_moves *moves, const struct child_record *child)
{
    if (child == NULL) return;
    g_autoptr(GPtrArray) sets = peer_sets(child);
    for (guint i = 0; i < sets->len; i++)
        waiting_moves_touch(moves, sets->pdata[i]);
}

static bool is_same_to_peers(const struct child_record *a, const struct child_record *b)
{
    return a->state == b->state && child_serves(a) == child_serves(b) &&
           child_is_reloading(a) == child_is_reloading(b) &&
           child_is_unavailable(a) == child_is_unavailable(b) && spec_equal(a->spec, b->spec) &&
           child_move_surges(a) == child_move_surges(b) && a->rare->n_joined == b->rare->n_joined;
}

/* Whether the two records are the same to drain_order_new. */
static bool is_same_in_order(const struct child_record *a, const struct child_record *b)
{
    return g_strcmp0(a->node, b->node) == 0 && a->wanted_index == b->wanted_index &&
           child_is_left_to_finish(a) == child_is_left_to_finish(b);
}

static bool is_left_running(const struct child_record *child)
{
    return child_is_left_to_finish(child) || child_is_left_to_sleep(child);
}

void waiting_moves_record_child(struct waiting_moves *moves, const struct child_record *old,
                                const struct child_record *next)
{
    if (g_tree_nnodes(moves->all) == 0 && g_tree_nnodes(moves->by_peers) == 0) return;
    if (old != NULL && old->node != NULL && (next == NULL || !is_same_in_order(old, next)))
        waiting_moves_touch(moves, old->node);
    if (old != NULL && next != NULL) {
        if (child_move_waits(next) && is_left_running(old) && !is_left_running(next))
            g_tree_insert(moves->touched, g_strdup(next->name), NULL);
        if (is_same_to_peers(old, next)) return;
    }
    touch_peers(moves, old);
    touch_peers(moves, next);
}

bool waiting_moves_are_touched(const struct waiting_moves *moves)
{
    return g_tree_nnodes(moves->touched) > 0;
}

GPtrArray *waiting_moves_take_touched(struct waiting_moves *moves)
{
    g_autoptr(GTree) found = g_tree_new_full(compare_keys, NULL, NULL, NULL);
    EACH_TREE_KEY (const char, name, moves->touched) {
        GTree *waiting = g_tree_lookup(moves->by_peers, name);
        EACH_CHILD (child, walk_tree(waiting, NULL, walk_next_value))
            g_tree_insert(found, child->name, (void *)child);
        struct child_record *job = g_tree_lookup(moves->all, name);
        if (job != NULL) g_tree_insert(found, job->name, job);
    }
    g_tree_remove_all(moves->touched);
    return children_collect(walk_tree(found, NULL, walk_next_value));
}

struct record_walk walk_waiting_moves(const struct state *state)
{
    return walk_tree(state->waiting_moves->all, NULL, walk_next_value);
}

uint64_t drain_due_ms(const struct node_record *node, const struct child_record *child)
{
    if (node->drain_until_ms == 0 || child_is_member(child)) return UINT64_MAX;
    /* A job gains more from time to finish than from time to stop. */
    if (child_is_left_to_finish(child))
        return node->drain_until_ms - MIN(node->drain_until_ms, DUE_MARGIN_MS);
    const struct spec *spec = child->spec;
    message_autofree Brood__ChildSpec *message = child_unpack_stop_spec(child);
    int64_t needed_ms = spec_stop_wait_ms(message) +
                        (message->shutdown_ms < 0 ? UNLIMITED_STOP_MS : message->shutdown_ms);
    /* Calls in progress and the response each have the timeout. The stop keeps at most half. */
    if (spec->hands_off) needed_ms = 2 * MAX(needed_ms, 2 * message->handoff_timeout_ms);
    return node->drain_until_ms - MIN(node->drain_until_ms, (uint64_t)needed_ms + DUE_MARGIN_MS);
}
