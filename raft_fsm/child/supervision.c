#include "raft_fsm/child/supervision.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/sibling_restart.h"
#include "raft_fsm/store/releases.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads_internal.h"

bool supervisor_has_spec(const struct supervisor_record *record,
                         const Brood__ApplicationSettings *spec)
{
    message_autofree Brood__ApplicationSettings *canonical = supervisor_canonical_copy(spec);
    return message_equal(&record->spec->base, &canonical->base);
}

const struct supervisor_record *supervisor_to_empty(const struct state *state)
{
    EACH_TREE_VALUE (const struct supervisor_slot, slot, state->supervisors) {
        if (!slot->record->removing) continue;
        size_t children = name_set_count(slot->children);
        if (children == 0 || slot->removing < children ||
            g_hash_table_contains(state->workloads->by_supervisor, slot->record->name))
            return slot->record;
    }
    return NULL;
}

/* Notifies the agents whether they or the state machine restart these children from now on. */
static void set_order(struct state *state, const char *application, bool ordered)
{
    g_autoptr(GPtrArray) children = state_supervised(state, application);
    if (!ordered && state_supervisor(state, application)->step != SIBLINGS_IDLE)
        sibling_restart_end(state, application);
    for (guint i = 0; i < children->len; i++) {
        struct child_record *next = child_copy(g_ptr_array_index(children, i));
        next->ordered = child_is_ordered_by(next, state_supervisor(state, application));
        bool waited = !ordered && next->rare->turn != TURN(NONE) && next->node == NULL;
        if (waited) {
            shared_string_set(&next->reason, "");
            next->no_node_fits = false;
        }
        if (!ordered) next->rare->turn = TURN(NONE);
        if (next->node != NULL) next->wanted_index = state->index;
        child_store(state, next, waited || next->node != NULL ? "strategy" : NULL);
    }
}

void supervisor_put(struct state *state, const Brood__ApplicationSettings *spec, bool by_manifest)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, spec->name);
    struct supervisor_record *next =
        slot != NULL ? supervisor_copy(slot->record) : supervisor_record_new(spec);
    if (slot == NULL) next->create_index = state->index;
    bool was_ordered = supervisor_is_ordered(next);
    next->by_manifest = by_manifest;
    if (!supervisor_has_spec(next, spec)) { /* otherwise the restart count stays */
        message_free(next->spec);
        next->spec = supervisor_canonical_copy(spec);
        g_clear_pointer(&next->window, message_free); /* a new limit counts from 0 */
        string_set(&next->reason, "");
    }
    bool now_ordered = supervisor_is_ordered(next);
    state_store_supervisor(state, next, slot == NULL ? "created" : "updated");
    releases_record_supervisor(state, next);
    if (was_ordered != now_ordered) set_order(state, spec->name, now_ordered);
}
