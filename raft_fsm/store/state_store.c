/* state_store.c — stores and removes records, keeps the secondary indexes, and adds the events. */
#include "lib/base/compare.h"
#include "lib/base/exit_text.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/base/shared_string.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/availability.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/dependents.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/replica_counts.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/workloads_internal.h"

#include <string.h>

void state_load_child_event(struct state *state, struct event *event)
{
    GPtrArray *kept = g_tree_lookup(state->child_events, event->name);
    if (kept == NULL) {
        kept = g_ptr_array_new_with_free_func((GDestroyNotify)event_unref);
        g_tree_insert(state->child_events, g_strdup(event->name), kept);
    }
    if (kept->len == LIMIT_CHILD_EVENTS) g_ptr_array_remove_index(kept, 0);
    g_ptr_array_add(kept, event);
}

/* A child's events need more memory than its record, so a large cluster spends it on failures. */
static bool is_worth_keeping(const struct state *state, const struct event *event)
{
    if (event == NULL || event->topic != BROOD__EVENT__TOPIC__CHILD || event->name == NULL)
        return false;
    const struct child_record *child = state_child(state, event->name);
    if (child == NULL || event->index < child->create_index) return false;
    if (g_tree_lookup(state->child_events, child->name) != NULL) return true;
    bool has_failed = child_restarts(child) > 0 || child->state == BROOD__CHILD_STATE__FAILED;
    return g_tree_nnodes(state->child_events) < LIMIT_EVENT_CHILDREN &&
           (has_failed || state_child_count(state) <= LIMIT_EVENT_CHILDREN / 2);
}

void state_emit(struct state *state, struct event *draft)
{
    draft->index = state->index;
    draft->at_ms = state->stamp_ms;
    if (state->caller != NULL) {
        draft->by = state->caller->name;
        draft->from = state->caller->from;
        draft->request_id = state->caller->request_id;
    }
    struct event *displaced = events_add(state->events, event_new(draft, state->strings));
    if (is_worth_keeping(state, displaced)) state_load_child_event(state, displaced);
    else event_unref(displaced);
}

void state_add_event(struct state *state, Brood__Event__Topic topic, const char *type,
                     const char *name, int node_state, int previous_state, const char *reason)
{
    struct event event = {.topic = topic,
                          .type = type,
                          .name = name,
                          .reason = reason != NULL && reason[0] != '\0' ? reason : NULL,
                          .state = (int8_t)node_state,
                          .previous_state = (int8_t)previous_state};
    state_emit(state, &event);
}

/* ---------------------------------------------------------------- children */

static void count_on_node(struct supervisor_slot *supervisor, const char *node, bool one_more)
{
    if (node != NULL) count_in(supervisor->by_node, (char *)shared_string_ref(node), one_more);
}

size_t supervisor_load(const struct supervisor_slot *slot)
{
    return slot != NULL ? name_set_count(slot->children) - slot->dormant : 0;
}

bool supervisor_is_coupled(const Brood__ApplicationSettings *spec)
{
    return spec->strategy != BROOD__APPLICATION_SETTINGS__STRATEGY__ONE_FOR_ONE ||
           spec->on_limit == BROOD__APPLICATION_SETTINGS__ON_LIMIT__STOP_ALL;
}

/* Updates the counters and the indexes of sidecars and waiting moves for one child, and
 * marks a restart of siblings as able to advance. */
static void count_child(struct state *state, struct supervisor_slot *supervisor,
                        const struct child_record *child, bool one_more)
{
    assert_rule(one_more || supervisor->by_state[child->state] > 0);
    uint32_t step = one_more ? 1 : (uint32_t)-1;
    supervisor->by_state[child->state] += step;
    if (child->rare->turn != TURN(NONE)) supervisor->waiting += step;
    if (child->removing) supervisor->removing += step;
    if (child->rare->awaits_place || child_is_asleep(child)) supervisor->dormant += step;
    if (child->spec->rare->follows != NULL && one_more)
        g_tree_insert(state->sidecars, (void *)child, NULL);
    else if (child->spec->rare->follows != NULL) g_tree_remove(state->sidecars, child);
    groups_count(state->groups, child, one_more);
    availability_count(state->availability, child, one_more);
    memory_sums_count(state->memory, child, one_more);
    claims_count(state->claims, child->name, child->spec, claims_of(child), one_more);
    keys_count_child(state, child, one_more);
    inboxes_count_child(state->inboxes, child, one_more);
    dependents_count(state->dependents, child, one_more);
    schedules_count(state, child, one_more);
    if (child_waits_to_leave(child)) waiting_moves_count(state->waiting_moves, child, one_more);
    service_set_converged(state_workload_of(state, child), false);
    if (child->spec->apart) state->apart = one_more ? state->apart + 1 : state->apart - 1;
    if (child->rare->n_overlaps > 0)
        state->overlapping = one_more ? state->overlapping + 1 : state->overlapping - 1;
    if (supervisor->record->step != SIBLINGS_IDLE)
        g_tree_insert(state->restarting, g_strdup(supervisor->record->name), NULL);
}

static void unindex_assignment(struct state *state, struct child_slot *slot)
{
    struct node_slot *node = state_node_slot(state, slot->record->node);
    g_tree_remove(node->assigned, slot);
    node->progress_ms = state->steady_ms;
}

static void unindex_child(struct state *state, struct child_slot *slot)
{
    const struct child_record *child = slot->record;
    struct supervisor_slot *supervisor = state_supervisor_slot(state, child->spec->application);
    count_child(state, supervisor, child, false);
    count_on_node(supervisor, child->node, false);
    name_set_remove(supervisor->children, slot->name);
    supervisor->used_ms = state->steady_ms;
    if (child->node != NULL) unindex_assignment(state, slot);
}

static void index_assignment(struct state *state, struct child_slot *slot)
{
    const struct child_record *child = slot->record;
    if (child->node == NULL) return;
    struct node_slot *node = state_node_slot(state, child->node);
    g_tree_insert(node->assigned, slot, slot);
    node->wanted_index = MAX(node->wanted_index, child->wanted_index);
}

static void index_child(struct state *state, struct child_slot *slot)
{
    const struct child_record *child = slot->record;
    struct supervisor_slot *supervisor = state_supervisor_slot(state, child->spec->application);
    count_child(state, supervisor, child, true);
    count_on_node(supervisor, child->node, true);
    name_set_put(supervisor->children, slot->name);
    index_assignment(state, slot);
}

static void add_slot(struct state *state, struct child_record *child)
{
    size_t size = strlen(child->name) + 1;
    struct child_slot *slot = g_malloc(sizeof *slot + size);
    slot->record = child;
    memcpy(slot->name, child->name, size);
    g_hash_table_add(state->names, slot->name);
    index_child(state, slot);
}

/* Gives the slot a new record, and updates the trees whose order that changes. */
static void change_slot(struct state *state, struct child_slot *slot, struct child_record *next)
{
    const struct child_record *old = slot->record;
    if (strcmp(old->spec->application, next->spec->application) != 0) {
        unindex_child(state, slot);
        slot->record = next;
        index_child(state, slot);
        return;
    }
    struct supervisor_slot *supervisor = state_supervisor_slot(state, next->spec->application);
    count_child(state, supervisor, old, false);
    count_child(state, supervisor, next, true);
    if (g_strcmp0(old->node, next->node) != 0) {
        count_on_node(supervisor, old->node, false);
        count_on_node(supervisor, next->node, true);
    }
    bool stays = g_strcmp0(old->node, next->node) == 0 && old->wanted_index == next->wanted_index;
    if (!stays && old->node != NULL) unindex_assignment(state, slot);
    slot->record = next;
    if (!stays) index_assignment(state, slot);
}

void state_load_child(struct state *state, struct child_record *child)
{
    struct child_slot *slot = state_child_slot(state, child->name);
    const struct child_record *old = slot != NULL ? slot->record : NULL;
    child_compact(child, state->strings);
    drift_index(state, child);
    blobs_record_child(state->blobs, old, child);
    exposed_record_child(state, old, child);
    replica_counts_update(state->workloads->replica_counts, old, child);
    if (slot == NULL) {
        add_slot(state, child);
        child_map_put(state->children, child);
    } else {
        change_slot(state, slot, child);
        name_set_replace(state->children, old->name, child->name); /* releases the old record */
    }
    step_index_update_child(state, child->name);
}

/* A restarted child has no reason, so its event says how the previous process ended. */
static char *restart_reason(const struct child_record *old, const struct child_record *next)
{
    bool lives =
        next->state == BROOD__CHILD_STATE__RUNNING || next->state == BROOD__CHILD_STATE__STARTING;
    bool ended =
        old != NULL && next->has_exit && (!old->has_exit || old->exit_at_ms != next->exit_at_ms);
    if (!lives || !ended) return NULL;
    if (next->exit_oom) return g_strdup("started again after it ran out of memory");
    return g_strdup_printf("started again after it %s",
                           exit_text(next->exit_code, 0, next->exit_signal).after_subject);
}

static void add_child_event(struct state *state, const char *type, const struct child_record *old,
                            const struct child_record *next, const char *reason)
{
    const struct child_record *shown = next != NULL ? next : old;
    g_assert(shown != NULL);
    bool has_left = old != NULL && strcmp(old->spec->application, shown->spec->application) != 0;
    struct event event = {
        .topic = BROOD__EVENT__TOPIC__CHILD,
        .type = type,
        .name = shown->name,
        .application = child_application(shown),
        .previous_application = has_left ? child_application(old) : NULL,
        .node = next != NULL ? next->node : NULL,
        .previous_node = old != NULL ? old->node : NULL,
        .reason = reason,
        .state = next != NULL ? (int8_t)next->state : -1,
        .previous_state = old != NULL ? (int8_t)old->state : -1,
        .epoch = shown->epoch,
        .incarnation = shown->incarnation,
        .pid = next != NULL ? next->pid : 0,
        .assignment = next != NULL && next->node != NULL && next->wanted_index == state->index,
        .of_worker = shown->is_worker,
        .frees_place = memory_reservation_shrinks(old, next) || claims_have_changed(old, next),
    };
    state_emit(state, &event);
}

void state_record_child(struct state *state, const struct child_record *shown, const char *type,
                        const char *reason)
{
    add_child_event(state, type, shown, shown, reason);
}

/* The invariants that relate a record to the state and to its predecessor, which may be NULL.
 * child_check_invariants has those of the record alone. */
static void assert_child_succession(const struct state *state, const struct child_record *old,
                                    const struct child_record *next)
{
    assert_rule(next->create_index <= state->index);
    assert_rule(next->epoch <= state->index);
    assert_rule(next->wanted_index <= state->index);
    if (old == NULL || old->create_index != next->create_index) return;
    assert_rule(next->generation >= old->generation);
    assert_rule(next->is_worker == old->is_worker);
    if (old->node == NULL || next->node == NULL) return;
    /* Fencing tokens never decrease, and an epoch belongs to one node. */
    assert_rule(next->epoch >= old->epoch);
    assert_rule(next->epoch > old->epoch || strcmp(next->node, old->node) == 0);
    /* An agent asks only for the changes after the last index that it has seen. */
    assert_rule(next->wanted_index >= old->wanted_index);
    assert_rule(next->want_down == old->want_down || next->wanted_index == state->index);
}

void state_store_child(struct state *state, struct child_record *next, const char *type)
{
    const char *fault = child_check_invariants(next);
    const struct child_record *old = state_child(state, next->name);
    g_assert(next != old); /* stored records are immutable */
    if (G_UNLIKELY(fault != NULL))
        g_error("child '%s' at index %" G_GUINT64_FORMAT ": %s", next->name, state->index, fault);
    assert_child_succession(state, old, next);
    next->modify_index = state->index;
    state->children_index = state->index;
    if (old == NULL || old->generation != next->generation || old->removing != next->removing)
        state->specs_index = state->index;
    if (type == NULL && memory_reservation_shrinks(old, next)) type = "state"; /* for the leader */
    if (type != NULL) {
        g_autofree char *restarted = restart_reason(old, next);
        add_child_event(state, type, old, next, next->reason[0] != '\0' ? next->reason : restarted);
    }
    drift_track(state, old, next);
    changes_record_child(state, old, next);
    state_load_child(state, next);
}

void state_remove_child(struct state *state, const char *name)
{
    const struct child_record *old = state_child(state, name);
    g_assert(old != NULL);
    state->specs_index = state->index;
    files_record_release(state, old->name, old->files, old->copy_epoch);
    /* What a stopping child still has was sent to its name after its removal. */
    state_post_inbox(state, name, old->inbox, old->removing ? INBOX_FORWARD : INBOX_RETURN);
    add_child_event(state, "removed", old, NULL, NULL);
    if (!old->is_worker) data_retain(state, old); /* a key that is created again starts afresh */
    g_autofree char *workload = g_strdup(child_workload_name(old));
    state_unload_child(state, name);
    secrets_drop_workload(state, workload);
}

void state_unload_child(struct state *state, const char *name)
{
    struct child_record *old = child_ref(state_child(state, name));
    blobs_record_child(state->blobs, old, NULL);
    exposed_record_child(state, old, NULL);
    struct supervisor_slot *slot = state_supervisor_slot(state, old->spec->application);
    state->children_index = state->index;
    changes_record_child(state, old, NULL);
    replica_counts_update(state->workloads->replica_counts, old, NULL);
    unindex_child(state, state_child_slot(state, old->name));
    g_hash_table_remove(state->names, old->name);
    g_tree_remove(state->child_events, old->name);
    name_set_remove(state->unconverged, old->name);
    name_set_remove(state->impaired, old->name);
    name_set_remove(state->children, old->name);
    step_index_update_child(state, old->name);
    penalties_forget(state, name);
    child_unref(old);
    if (slot->record->removing) state_remove_supervisor_if_empty(state, slot->record->name);
}

/* --------------------------------------------------- nodes and supervisors */

static int compare_wanted(const void *a, const void *b)
{
    const struct child_record *left = ((const struct child_slot *)a)->record;
    const struct child_record *right = ((const struct child_slot *)b)->record;
    return compare_unsigned(left->wanted_index, right->wanted_index)
               ?: strcmp(left->name, right->name);
}

void state_load_node(struct state *state, struct node_record *node, uint64_t wanted_index)
{
    struct node_slot *slot = state_node_slot(state, node->name);
    if (slot == NULL) {
        slot = g_new0(struct node_slot, 1);
        slot->assigned = g_tree_new(compare_wanted);
        slot->penalties = g_ptr_array_new_with_free_func(message_free);
    } else {
        g_tree_steal(state->nodes, node->name); /* the key belongs to the old record */
        g_hash_table_remove(state->node_names, node->name);
        g_tree_remove(state->nodes_by_session, slot->record);
        node_unref(slot->record);
    }
    slot->record = node;
    slot->progress_ms = state->steady_ms;
    g_tree_insert(state->nodes, node->name, slot);
    g_hash_table_insert(state->node_names, node->name, slot);
    g_tree_insert(state->nodes_by_session, node, node);
    slot->wanted_index = MAX(slot->wanted_index, wanted_index);
}

/* Events show leaving and draining as states, although the record has them as flags. */
static int event_node_state(const struct node_record *node)
{
    if (node->state != BROOD__NODE_STATE__NODE_READY) return (int)node->state;
    if (node->leaving) return BROOD__NODE_STATE__NODE_LEAVING;
    return node->draining ? BROOD__NODE_STATE__NODE_DRAINING : BROOD__NODE_STATE__NODE_READY;
}

static bool same_labels(const Brood__AgentRegistration *a, const Brood__AgentRegistration *b)
{
    if (a->n_labels != b->n_labels) return false;
    for (size_t i = 0; i < a->n_labels; i++) {
        if (strcmp(a->labels[i]->key, b->labels[i]->key) != 0 ||
            strcmp(a->labels[i]->value, b->labels[i]->value) != 0) {
            return false;
        }
    }
    return true;
}

void state_store_node(struct state *state, struct node_record *next, const char *type)
{
    g_assert(next != state_node(state, next->name));
    const struct node_record *old = state_node(state, next->name);
    assert_rule(next->session <= state->index);
    assert_rule(old == NULL || next->session >= old->session);
    node_set_server_label(next, state_machine_is_server(state, next->name));
    if (old != NULL && !same_labels(old->registration, next->registration))
        place_touch(state, next->name, PLACE_CONSTRAINTS);
    per_node_touch(state, next->name);
    capacity_touch(state);
    if (!node_is_gone(next)) next->departed_ms = 0;
    else if (next->departed_ms == 0) next->departed_ms = state->steady_ms;
    next->modify_index = state->index;
    if (type != NULL) {
        state_add_event(state, BROOD__EVENT__TOPIC__NODE, type, next->name, event_node_state(next),
                        old != NULL ? event_node_state(old) : -1, next->reason);
    }
    exposed_record_node(state, old, next);
    bool was_gone = old != NULL && node_is_gone(old);
    state_load_node(state, next, 0);
    if (node_is_gone(next) == was_gone) return;
    EACH_CHILD (child, walk_assigned(state, next->name, 0))
        step_index_update_child(state, child->name);
}

void state_remove_node(struct state *state, const char *name)
{
    g_assert(state_node(state, name) != NULL && state_node_child_count(state, name) == 0);
    const struct node_record *old = state_node(state, name);
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "removed", name, -1, event_node_state(old),
                    NULL);
    per_node_touch(state, name);
    exposed_record_node(state, old, NULL);
    g_hash_table_remove(state->node_names, name);
    g_tree_remove(state->nodes_by_session, old);
    g_tree_remove(state->nodes, name);
}

void state_load_supervisor(struct state *state, struct supervisor_record *supervisor)
{
    g_assert(supervisor != state_supervisor(state, supervisor->name));
    struct supervisor_slot *slot = state_supervisor_slot(state, supervisor->name);
    if (slot == NULL) {
        slot = g_new0(struct supervisor_slot, 1);
        slot->children = name_set_new(NULL, NULL);
        slot->by_node = g_hash_table_new_full(g_str_hash, g_str_equal,
                                              (GDestroyNotify)shared_string_unref, NULL);
    } else {
        g_tree_steal(state->supervisors, supervisor->name); /* the key belongs to the old record */
        supervisor_unref(slot->record);
    }
    slot->record = supervisor;
    g_tree_insert(state->supervisors, supervisor->name, slot);
}

void state_store_supervisor(struct state *state, struct supervisor_record *next, const char *type)
{
    next->modify_index = state->index;
    state->specs_index = state->index;
    state_add_event(state, BROOD__EVENT__TOPIC__APPLICATION, type, next->name, -1, -1, NULL);
    state_load_supervisor(state, next);
    state_supervisor_slot(state, next->name)->used_ms = state->steady_ms;
}

void state_store_supervision(struct state *state, struct supervisor_record *next, const char *type,
                             const char *reason)
{
    if (type != NULL)
        state_add_event(state, BROOD__EVENT__TOPIC__APPLICATION, type, next->name, -1, -1, reason);
    if (next->step != SIBLINGS_IDLE) g_tree_insert(state->restarting, g_strdup(next->name), NULL);
    state_load_supervisor(state, next);
}

void state_remove_supervisor_if_empty(struct state *state, const char *name)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, name);
    if (slot == NULL || name_set_count(slot->children) > 0) return;
    if (!g_hash_table_contains(state->workloads->by_supervisor, name))
        state_remove_supervisor(state, name);
}

void state_remove_supervisor(struct state *state, const char *name)
{
    g_assert(state_supervisor_counts(state, name).specs == 0);
    state->specs_index = state->index;
    state_add_event(state, BROOD__EVENT__TOPIC__APPLICATION, "removed", name, -1, -1, NULL);
    application_drop(state, name);
    secrets_erase(state, secret_scope_of(name, ""));
    g_tree_remove(state->supervisors, name);
}
