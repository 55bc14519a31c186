#include "raft_fsm/store/affinity.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads.h"
#include <string.h>

static int compare_sidecars(const void *a, const void *b)
{
    const struct child_record *left = a, *right = b;
    int order = strcmp(left->spec->rare->follows, right->spec->rare->follows);
    return order != 0 ? order : strcmp(left->name, right->name);
}

GTree *sidecars_new(void)
{
    return g_tree_new(compare_sidecars);
}

static const void *next_sidecar(struct record_walk *walk)
{
    const struct child_record *child = walk_next_key(walk);
    return child != NULL && strcmp(child->spec->rare->follows, walk->key) == 0 ? child : NULL;
}

struct record_walk walk_sidecars(GTree *sidecars, const char *target)
{
    struct spec spec = {.rare = &(struct spec_rare){.follows = (char *)target}};
    const struct child_record before = {.name = (char *)"", .spec = &spec};
    return (struct record_walk){next_sidecar, g_tree_upper_bound(sidecars, &before), .key = target};
}

/* ------------------------------------------------------------------ targets */

/* Writes reject a cycle, but a rollback or a partial rollout can still create one. */
static bool has_endless_chain(const struct state *state, const struct child_record *target)
{
    for (unsigned links = 1; target != NULL && target->spec->rare->follows != NULL; links++) {
        if (links == LIMIT_FOLLOW_CHAIN) return true;
        target = state_child(state, target->spec->rare->follows);
    }
    return false;
}

/* A replica of a per-node service leaves a draining node last, so nothing there waits for it. */
static bool stays_on_its_node(const struct state *state, const struct child_record *child)
{
    return child->node != NULL && !child_stop_has_begun(child) &&
           !(child->rare->pinned_node != NULL && state_node(state, child->node)->draining);
}

const char *state_target_node(const struct state *state, const char *target)
{
    const struct child_record *child = target != NULL ? state_child(state, target) : NULL;
    return child != NULL && stays_on_its_node(state, child) && !has_endless_chain(state, child)
               ? child->node
               : NULL;
}

char *state_target_absence(const struct state *state, const char *target)
{
    const struct child_record *child = state_child(state, target);
    const char *why = "has no node yet";
    if (child == NULL)
        why = state_service(state, target) != NULL ? "is a service, not a child" : "does not exist";
    else if (has_endless_chain(state, child))
        why = "is part of a same_node_as cycle or of a chain that is too long";
    else if (child->state == BROOD__CHILD_STATE__COMPLETED) why = "has completed";
    else if (child->state == BROOD__CHILD_STATE__SCHEDULED)
        why = "is waiting for its next due time";
    else if (child->state == BROOD__CHILD_STATE__FAILED) why = "has failed";
    else if (child->desired == BROOD__DESIRED__DESIRED_STOPPED) why = "is stopped";
    else if (child->node != NULL) why = "is about to be stopped or moved";
    else if (child->rare->turn == TURN(WAITS))
        why = "is waiting for the siblings that start before it";
    return g_strdup_printf(REFUSAL_FOLLOWS " '%s', which %s", target, why);
}

/* ---------------------------------------------------------------- sidecars */

bool sidecar_is_tied(const struct state *state, const struct child_record *child)
{
    if (child->spec->rare->follows == NULL) return false;
    if (child->spec->bound && child_binding(child) == NULL) return true;
    const struct child_record *target = state_child(state, child->spec->rare->follows);
    return target == NULL || child->rare->turn != TURN(STARTS) ||
           target->rare->turn != TURN(WAITS) ||
           strcmp(child->spec->application, target->spec->application) != 0;
}

const char *sidecar_refusal(const struct state *state, const struct child_record *child,
                            const struct node_record *node)
{
    if (child->spec->rare->follows == NULL) return NULL;
    if (!sidecar_is_tied(state, child)) {
        bool is_its_own = child_bound_node(child) != NULL && !node->draining;
        return is_its_own ? NULL : state_node_refuses(node, NULL, NULL);
    }
    return g_strcmp0(state_target_node(state, child->spec->rare->follows), node->name) != 0
               ? REFUSAL_FOLLOWS
               : NULL;
}

bool sidecar_is_left_behind(const struct state *state, const struct child_record *child)
{
    const char *node = state_target_node(state, child->spec->rare->follows);
    /* After a recovery, the target may have moved too, and a lost spec may have another target. */
    return node != NULL && child->node != NULL && strcmp(node, child->node) != 0 &&
           !state_node_is_awaited(state, state_node(state, node)) && !child_runs_lost_spec(child);
}

bool sidecar_is_with_target(const struct state *state, const struct child_record *child)
{
    const char *node = state_target_node(state, child->spec->rare->follows);
    return node != NULL && g_strcmp0(node, child->node) == 0;
}

struct sidecar_load state_sidecar_load(const struct state *state, const struct child_record *child)
{
    struct sidecar_load following = {0};
    if (g_tree_nnodes(state->sidecars) == 0) return following;
    g_autoptr(GPtrArray) found = g_ptr_array_new();
    EACH_CHILD (sidecar, walk_sidecars(state->sidecars, child->name))
        g_ptr_array_add(found, (void *)sidecar);
    EACH_POINTER (const struct child_record, sidecar, found) {
        /* Each child has one target, so any reachable cycle includes the first child. */
        if (strcmp(sidecar->name, child->name) == 0 || !child_wants_to_run(sidecar)) continue;
        bool is_there = child->node != NULL && g_strcmp0(sidecar->node, child->node) == 0;
        following.children += is_there;
        if (strcmp(sidecar->spec->application, child->spec->application) == 0) {
            following.memory_bytes += child_memory_demand(sidecar);
            following.has_bound = following.has_bound || (is_there && sidecar->spec->bound);
        }
        EACH_CHILD (indirect, walk_sidecars(state->sidecars, sidecar->name))
            g_ptr_array_add(found, (void *)indirect);
    }
    return following;
}

/* ------------------------------------------------------------------ changes */

static void touch(const struct child_record *sidecar, GTree *touched)
{
    if (sidecar->node != NULL) g_tree_insert(touched, g_strdup(sidecar->name), NULL);
}

void sidecars_record_child(struct state *state, const struct child_record *old,
                           const struct child_record *next)
{
    if (next != NULL && next->spec->rare->follows != NULL) touch(next, state->touched_sidecars);
    if (old == NULL || g_tree_nnodes(state->sidecars) == 0) return;
    if (next == NULL || old->spec != next->spec || g_strcmp0(old->node, next->node) != 0 ||
        stays_on_its_node(state, old) != stays_on_its_node(state, next))
        EACH_CHILD (sidecar, walk_sidecars(state->sidecars, old->name))
            touch(sidecar, state->touched_sidecars);
}

void sidecars_record_return(struct state *state, const char *node)
{
    EACH_CHILD (target, walk_assigned(state, node, 0))
        EACH_CHILD (sidecar, walk_sidecars(state->sidecars, target->name))
            touch(sidecar, state->touched_sidecars);
}
