#include "raft_fsm/child/overlap.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

char *overlap_reason(const struct child_record *child)
{
    if (child->rare->n_overlaps > 0) {
        return g_strdup_printf(
            "it may still be running on the lost node '%s' too: its partition policy is overlap",
            child->rare->overlaps[child->rare->n_overlaps - 1]->node);
    }
    if (child->spec->partition != BROOD__PARTITION_POLICY__OVERLAP) return NULL;
    return g_strdup(
        "its partition policy is overlap: it may run twice while a node is unreachable");
}

void overlap_begin(struct state *state, struct child_record *next, const char *node)
{
    if (next->spec->partition != BROOD__PARTITION_POLICY__OVERLAP || next->incarnation == 0) return;
    child_add_overlap(next, node, next->epoch);
    state_record_child(state, next, "overlap", "it may still be running on the node that was lost");
}

bool overlap_conflicts(const struct state *state, const char *node, const Brood__LiveChild *live)
{
    const struct child_record *child = live->name != NULL ? state_child(state, live->name) : NULL;
    return child != NULL && live->epoch != 0 && child_overlap_on(child, node) == live->epoch &&
           child_wants_to_run(child);
}

static void store_without(struct state *state, const struct child_record *child, const char *node)
{
    struct child_record *next = child_copy(child);
    child_end_overlap(next, node);
    if (next->node != NULL) child_settle(state, next);
    child_store(state, next, "state");
}

void overlaps_end(struct state *state, const char *node, Brood__LiveChild *const *live,
                  size_t count)
{
    if (state->overlapping == 0) return;
    g_autoptr(GPtrArray) children = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    g_autoptr(GHashTable) lives = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < count; i++)
        if (overlap_conflicts(state, node, live[i])) g_hash_table_add(lives, live[i]->name);
    EACH_CHILD (child, walk_children(state, NULL))
        if (child_overlap_on(child, node) != 0) g_ptr_array_add(children, child_ref(child));
    EACH_POINTER (const struct child_record, child, children) {
        if (g_hash_table_contains(lives, child->name))
            state_record_child(state, child, "conflict", "the older process is still running");
        else store_without(state, child, node);
    }
}

bool overlap_apply_response(struct state *state, const char *node, const Brood__ChildStatus *status)
{
    const struct child_record *child =
        status->name != NULL ? state_child(state, status->name) : NULL;
    bool has_responded = status->conflict != NULL && status->conflict->index != 0;
    if (child == NULL || status->epoch == 0 || child_overlap_on(child, node) != status->epoch ||
        (!has_responded && !status->ended)) {
        return false;
    }
    if (!has_responded) { /* it has ended before it was notified */
        store_without(state, child, node);
        return true;
    }
    const Brood__HandoffResponse *response = status->conflict;
    size_t size = response->state != NULL ? strlen(response->state) : 0;
    bool has_state = response->kind == BROOD__HANDOFF_RESPONSE__KIND__RESUME && size > 0 &&
                     size <= LIMIT_STATE_BYTES;
    const char *why =
        response->reason != NULL ? response->reason : "the older process had no state to hand over";
    struct child_record *next = child_copy(child);
    child_end_overlap(next, node);
    if (has_state && next->rare->conflict_state == NULL) {
        next->rare->conflict_state = message_new(&brood__conflict_state__descriptor);
        next->rare->conflict_state->text = g_strdup(response->state);
        MESSAGE_SET(next->rare->conflict_state, index, state->index);
        next->wanted_index = next->node != NULL ? state->index : next->wanted_index;
        why = "the older process has handed over its state";
    } else if (has_state) {
        why = "the older process's state was discarded because an earlier one is pending";
    }
    if (next->node != NULL) child_settle(state, next);
    child_store(state, next, "state");
    state_record_child(state, next, "conflict_resolved", why);
    return true;
}
