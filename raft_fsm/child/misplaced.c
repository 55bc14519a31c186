#include "raft_fsm/child/misplaced.h"
#include "lib/base/hash.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/state_internal.h"

#include "lib/model/arena.h"
#include <string.h>

char *place_refusal_text(const char *node, const char *unmet, const char *apart_from,
                         const char *target)
{
    const char *entry = unmet != NULL ? unmet : apart_from != NULL ? apart_from : target;
    g_assert(entry != NULL);
    return g_strdup_printf("its placement rules exclude node '%s': %s '%s'", node,
                           unmet != NULL        ? "constraint not met"
                           : apart_from != NULL ? "conflicts with apart_from"
                                                : REFUSAL_FOLLOWS,
                           entry);
}

/* The entry of apart_from that a child on the same node matches, or NULL. Scans the smaller set:
 * the group or the node's children. */
static const char *find_neighbour(const struct state *state, const struct child_record *child,
                                  const Brood__Placement *placement)
{
    EACH_REPEATED (const char, entry, placement, apart_from) {
        bool by_node = g_str_has_prefix(entry, "group:") &&
                       state_member_count(state, entry + strlen("group:")) >=
                           state_node_child_count(state, child->node);
        EACH_CHILD (other,
                    by_node ? walk_assigned(state, child->node, 0) : walk_apart(state, entry))
            if (other != child && g_strcmp0(other->node, child->node) == 0 &&
                apart_names(entry, other))
                return entry;
    }
    return NULL;
}

/* For g_free. NULL if the node is allowed, or the child is already leaving. `*cause` is a hash of
 * the facts that the text states, or 0 without one. */
static char *misplaced_reason(const struct state *state, const struct child_record *child,
                              uint64_t *cause)
{
    struct arena arena;
    char *reason = NULL;
    *cause = 0;
    if (!child->spec->constrained || child->rare->handoff_index != 0) return NULL;
    arena_begin(&arena);
    const Brood__ChildSpec *spec = spec_unpack_in(child->spec, &arena.allocator);
    const char *unmet = node_unmet_constraint(state_node(state, child->node), spec);
    const char *entry =
        unmet == NULL && child->spec->apart ? find_neighbour(state, child, spec->placement) : NULL;
    const char *target = follower_is_left_behind(state, child) ? child->spec->follows : NULL;
    if (unmet != NULL || entry != NULL || target != NULL) {
        g_autofree char *why = place_refusal_text(child->node, unmet, entry, target);
        bool tied = target == NULL && child->spec->follows != NULL;
        bool pinned = child->rare->pinned_node != NULL;
        bool stays = child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY;
        const uint8_t kind[] = {unmet != NULL, stays, tied, child->spec->bound};
        const char *subject = unmet != NULL ? unmet : entry != NULL ? entry : target;
        *cause = hash_string(hash_bytes(HASH_INIT, kind, sizeof kind), subject) | 1;
        reason =
            pinned
                ? g_strdup_printf(
                      "%s; not moved because it is this node's replica of a per-node service", why)
            : stays ? g_strdup_printf("%s; not moved because its restart policy is temporary", why)
            : child->spec->bound
                ? g_strdup_printf("%s; not moved because it is bound to its data", why)
            : tied ? g_strdup_printf(
                         "%s; not moved because it follows another child (same_node_as)", why)
                   : g_strdup_printf("%s; run 'brood child move %s' to move it", why, child->name);
    }
    arena_end(&arena);
    return reason;
}

static void review_node(struct state *state, const char *node, enum place_change change)
{
    if (state_node(state, node) == NULL) return;
    g_autoptr(GPtrArray) children = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    /* Selects only the children that the change can affect: unpacking specs is costly, and
     * neighbours change often. */
    EACH_CHILD (child, walk_assigned(state, node, 0)) {
        bool affected = change == PLACE_NEIGHBOURS ? child->spec->apart : child->spec->constrained;
        if ((affected || child->assigned->misplaced != NULL) && !child->want_down)
            g_ptr_array_add(children, child_ref(child));
    }
    EACH_POINTER (const struct child_record, child, children) {
        uint64_t cause;
        g_autofree char *reason = misplaced_reason(state, child, &cause);
        if (cause == child->assigned->misplaced_by) continue;
        struct child_record *next = child_copy(child);
        string_set(&next->assigned->misplaced, reason);
        next->assigned->misplaced_by = cause;
        child_settle(state, next);
        child_store(state, next, "state");
    }
}

/* A review moves no child, so it does not change the tree that it walks. */
void places_review(struct state *state)
{
    if (g_tree_nnodes(state->touched_places) == 0) return;
    for (GTreeNode *at = g_tree_node_first(state->touched_places); at != NULL;
         at = g_tree_node_next(at))
        review_node(state, g_tree_node_key(at),
                    (enum place_change)GPOINTER_TO_INT(g_tree_node_value(at)));
    g_tree_remove_all(state->touched_places);
}
