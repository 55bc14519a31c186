#include "raft_fsm/child/misplaced.h"
#include "lib/base/hash.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/state_internal.h"

#include "lib/model/advice.h"
#include "lib/model/arena.h"
#include <string.h>

char *place_refusal_text(const char *node, const char *unmet, const char *apart_from,
                         const char *target)
{
    const char *rule = REFUSAL_FOLLOWS;
    const char *entry = target;
    if (unmet != NULL) {
        rule = "constraint not met";
        entry = unmet;
    } else if (apart_from != NULL) {
        rule = "conflicts with apart_from";
        entry = apart_from;
    }
    g_assert(entry != NULL);
    return g_strdup_printf("its placement rules exclude node '%s': %s '%s'", node, rule, entry);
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

/* Adds to `why` what keeps the child on its node, or else how to move it. For g_free. */
static char *explain_stay(const struct child_record *child, const char *why, bool is_with_target)
{
    const char *obstacle;
    if (child->rare->pinned_node != NULL)
        obstacle = "it is this node's replica of a per-node service";
    else if (child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
        obstacle = "its restart policy is temporary";
    else if (child->spec->bound) obstacle = "it is bound to its data";
    else if (is_with_target) obstacle = "it follows another child (same_node_as)";
    else return advice_append(why, ADVICE_MOVE, child->name, NULL);
    return g_strdup_printf("%s; not moved because %s", why, obstacle);
}

/* For g_free. NULL if the node is allowed, or the child is already leaving. `*cause` is a hash of
 * the facts that the text states, or 0 without one. */
static char *misplaced_reason(const struct state *state, const struct child_record *child,
                              uint64_t *cause)
{
    *cause = 0;
    if (!child->spec->constrained || child_stop_is_offered(child)) return NULL;
    ARENA_SCOPE(arena);
    const Brood__ChildSpec *spec = spec_unpack_in(child->spec, &arena.allocator);
    const char *unmet = node_unmet_constraint(state_node(state, child->node), spec);
    const char *entry =
        unmet == NULL && child->spec->apart ? find_neighbour(state, child, spec->placement) : NULL;
    const char *target = sidecar_is_left_behind(state, child) ? child->spec->rare->follows : NULL;
    if (unmet == NULL && entry == NULL && target == NULL) return NULL;
    g_autofree char *why = place_refusal_text(child->node, unmet, entry, target);
    bool tied = target == NULL && child->spec->rare->follows != NULL;
    bool stays = child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY;
    const uint8_t kind[] = {unmet != NULL, stays, tied, child->spec->bound};
    const char *subject = unmet != NULL ? unmet : entry;
    if (subject == NULL) subject = target;
    *cause = hash_string(hash_bytes(HASH_INIT, kind, sizeof kind), subject) | 1;
    return explain_stay(child, why, tied);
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
    for (GTreeNode *at = g_tree_node_first(state->touched_places); at != NULL;
         at = g_tree_node_next(at))
        review_node(state, g_tree_node_key(at),
                    (enum place_change)GPOINTER_TO_INT(g_tree_node_value(at)));
    g_tree_remove_all(state->touched_places);
}
