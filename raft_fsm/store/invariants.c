/* invariants.c — the invariants of the state as a whole. */
#include "lib/model/lease_parameters.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/availability.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/replica_counts.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/tokens.h"
#include <string.h>

static const char *schedule_check_invariants(const struct child_record *child)
{
    const Brood__ScheduleRecord *record = child->rare->schedule;
    if ((record != NULL) != child->spec->scheduled)
        return "a child's spec and its record disagree on whether it has a schedule";
    if (child->state == BROOD__CHILD_STATE__SCHEDULED &&
        (record == NULL || child->node != NULL || child->rare->ended_at_ms == 0))
        return "a child is in the state 'scheduled', but has no schedule or has a run in progress";
    if (record != NULL && record->next_due_at != 0 &&
        record->next_due_at <= record->handled_until_at)
        return "the next due time of a schedule has been handled already";
    return NULL;
}

const char *child_check_invariants(const struct child_record *child)
{
    const char *broken = runs_check_invariants(child);
    if (broken != NULL) return broken;
    if (child->generation == 0) return "a child has no generation";
    broken = schedule_check_invariants(child);
    if (broken != NULL) return broken;
    if (child->removing && child->desired != BROOD__DESIRED__DESIRED_STOPPED)
        return "a child that is being removed has the desired state running";
    if (child->rare->given_up != NULL && child->node == NULL)
        return "a child that will not be restarted has no node, but is not marked as failed";
    if ((unsigned)child->rare->turn > TURN(STARTS) ||
        (child->rare->turn != TURN(NONE) && !child->ordered))
        return "a child is queued for an ordered start, but its application does not order "
               "its children";
    if (child->rare->n_tried_nodes > LIMIT_TRIED_NODES)
        return "a child was tried on too many nodes";
    if (child->rare->is_awaited && !child->rare->awaits_place)
        return "a worker has precedence in a queue in which it does not wait";
    if (child->rare->awaits_place && (!child->is_worker || child_serves(child)))
        return "a child waits for a place that it does not need";
    if (child->is_worker && child->spec->service == NULL) return "a worker has no service";
    broken = child_stop_check_invariants(child);
    if (broken != NULL) return broken;
    if (child->prefetch != NULL && (child->node == NULL || child->want_down))
        return "a child is waiting for artifacts, although it has no node or is stopping";
    if (child->rare->pinned_node != NULL && child->node != NULL &&
        strcmp(child->rare->pinned_node, child->node) != 0)
        return "a replica of a per-node service is not on its own node";
    if (child->no_node_fits && child->state != BROOD__CHILD_STATE__PENDING)
        return "no_node_fits is set for a child that is not pending";
    if (child->node == NULL) {
        if (child->want_down) return "a child is stopping but has no node";
        if (child->memory_bytes != 0 && !child_keeps_memory(child))
            return "memory is reserved for a child that should not run";
        if (child->pid != 0) return "a child has a pid but no node";
        if (child->state == BROOD__CHILD_STATE__RUNNING ||
            child->state == BROOD__CHILD_STATE__STARTING ||
            child->state == BROOD__CHILD_STATE__STOPPING ||
            child->state == BROOD__CHILD_STATE__UNKNOWN) {
            return "a child is alive but has no node";
        }
        return NULL;
    }
    if (child->epoch == 0 || child->wanted_index < child->epoch)
        return "an assignment is older than its epoch";
    if (child->desired == BROOD__DESIRED__DESIRED_STOPPED && !child->want_down)
        return "a child's desired state is stopped, but its node was not told to stop it";
    if (child->state == BROOD__CHILD_STATE__PENDING ||
        child->state == BROOD__CHILD_STATE__STOPPED || child->state == BROOD__CHILD_STATE__LOST) {
        return "a child has a node, but its state implies that it has none";
    }
    return NULL;
}

struct audit {
    const struct state *state;
    size_t assigned, supervised, members, overlapping, apart, sidecars, schedules;
    GHashTable *memory;
};

static const char *audit_groups(struct audit *audit, const struct child_record *child)
{
    g_autoptr(GPtrArray) groups = child_groups(child);
    EACH_POINTER (const char, group, groups) {
        GTree *members = g_tree_lookup(audit->state->groups, group);
        if (members == NULL || g_tree_lookup(members, child->name) != child)
            return "a group's member index does not match the state";
    }
    audit->members += groups->len;
    return NULL;
}

static const char *audit_placement(struct audit *audit, const struct child_record *child)
{
    memory_sums_count(audit->memory, child, true);
    if (child->spec->rare->follows == NULL) return NULL;
    void *indexed = NULL;
    audit->sidecars += 1;
    if (!g_tree_lookup_extended(audit->state->sidecars, child, &indexed, NULL) || indexed != child)
        return "the index of children with same_node_as does not match the state";
    return NULL;
}

static const char *audit_child(const struct child_record *child, struct audit *audit)
{
    const struct state *state = audit->state;
    const struct child_slot *slot = state_child_slot(state, child->name);
    const struct supervisor_slot *supervisor =
        state_supervisor_slot(state, child->spec->application);
    const char *broken = child_check_invariants(child);
    if (broken != NULL) return broken;
    if (slot == NULL || slot->record != child) return "a child is missing from the name index";
    if (child_is_unconverged(child, state->steady_ms) &&
        child_map_get(state->unconverged, child->name) != child)
        return "an unconverged child is missing from its index";
    if ((child_map_get(state->impaired, child->name) ?: child) != child ||
        (child_is_impaired(state, child) && child_map_get(state->impaired, child->name) == NULL))
        return "the index of impaired children is wrong";
    if (supervisor == NULL) return "a child belongs to an application that does not exist";
    if (name_set_get(supervisor->children, child->name) != slot->name)
        return "an application's child index does not match the state";
    if (child->spec->service != NULL && !child->removing && state_service_of(state, child) == NULL)
        return "a replica belongs to a service that does not exist";
    if (child_is_single(child) && state_workload(state, child->name) == NULL)
        return "a child has no workload";
    if (child->ordered != child_is_ordered_by(child, supervisor->record))
        return "a child does not match its application's strategy";
    if (child->rare->turn != TURN(NONE) && supervisor->record->step == SIBLINGS_IDLE)
        return "a child is queued for an ordered start, but its siblings are not "
               "restarting";
    if (child->rare->turn == TURN(WAITS) && child->node != NULL &&
        supervisor->record->step == SIBLINGS_STARTING)
        return "a child has a node while it is waiting for its turn to start";
    if (child->rare->turn != TURN(NONE) && child->node == NULL &&
        (child->rare->ended_at_ms != 0 || child->desired == BROOD__DESIRED__DESIRED_STOPPED))
        return "a child that should not run is queued for an ordered start";
    if (child->rare->window != NULL && child->rare->window->n_at_ms > LIMIT_WINDOW_RESTARTS)
        return "a child's restart history is too long";
    if (child->modify_index > state->index || child->epoch > state->index ||
        child->wanted_index > state->index || child->create_index > child->modify_index)
        return "a child has a modification index that is before its creation or in the future";
    if (child->node != NULL) {
        const struct node_slot *node = state_node_slot(state, child->node);
        if (node == NULL) return "a child runs on a node that does not exist";
        if (g_tree_lookup(node->assigned, slot) != slot)
            return "a node's assignment index does not match the state";
        if (child->wanted_index > node->wanted_index)
            return "a child's wanted_index is newer than its node's";
        audit->assigned += 1;
    }
    audit->supervised += 1;
    audit->overlapping += child->rare->n_overlaps > 0;
    audit->apart += child->spec->apart;
    audit->schedules += child->spec->scheduled;
    return audit_groups(audit, child) ?: audit_placement(audit, child);
}

static const char *audit_node(const struct node_record *node, struct audit *audit)
{
    audit->assigned -= state_node_child_count(audit->state, node->name);
    if (node->state == BROOD__NODE_STATE__NODE_LEFT &&
        state_node_child_count(audit->state, node->name) > 0)
        return "children are still assigned to a node that has left the cluster";
    if (node->session > audit->state->index)
        return "a node's session number is higher than the version of the cluster's state";
    return NULL;
}

static const char *audit_supervisor(const struct supervisor_record *record, struct audit *audit)
{
    const struct supervisor_slot *slot = state_supervisor_slot(audit->state, record->name);
    size_t counted = 0;
    for (size_t i = 0; i < CHILD_STATES; i++)
        counted += slot->by_state[i];
    size_t waiting = 0, assigned = 0;
    EACH_CHILD (child, walk_supervised(audit->state, record->name)) {
        waiting += child->rare->turn != TURN(NONE);
        assigned += child->node != NULL;
    }
    EACH_HASH_VALUE (const void, count, slot->by_node)
        assigned -= GPOINTER_TO_SIZE(count);
    if (record->step == SIBLINGS_STARTING && waiting == 0)
        return "an application is starting its children in order, but none is queued";
    if (waiting != slot->waiting || assigned != 0)
        return "an application's count of queued or assigned children is wrong";
    if (counted != name_set_count(slot->children)) return "an application's counts are wrong";
    audit->supervised -= counted;
    return NULL;
}

static const char *names_check_invariants(const struct state *state)
{
    size_t count = 0;
    EACH_REFRESH (refresh, state, 0) {
        const struct name_record *record = refresh->record;
        count += 1;
        if (state_child(state, record->name) != NULL)
            return "a registered name is also the name of a child";
        if (record->create_index > record->modify_index || record->modify_index > refresh->index ||
            refresh->index > state->index)
            return "a registered name has a modification index that is before its creation or "
                   "in the future";
    }
    if (count == state_name_count(state)) return NULL;
    return "the number of names in the refresh order does not match the state";
}

static const char *lease_check_invariants(const struct state *state)
{
    struct fault fault;
    if (state->lease_ms < LIMIT_LEASE_MIN_MS || state->lease_ms > LIMIT_LEASE_MAX_MS)
        return "lease_ms is out of range";
    if (state->kill_budget_ms < 0 || state->kill_budget_ms > LIMIT_LEASE_MAX_MS)
        return "kill_budget_ms is out of range";
    if (state->max_outage_ms < 0 || state->max_outage_ms > LIMIT_OUTAGE_MAX_MS)
        return "max_outage_ms is out of range";
    if (state->maintenance_ms < 0 || state->maintenance_ms > LIMIT_MAINTENANCE_MS)
        return "maintenance_ms is out of range";
    if (!lease_parameters_check(state->lease_parameters, "", &fault))
        return "the lease settings are invalid";
    /* Parameters of the lost history keep their version until the era settles. */
    if (state->lease_parameters->version > state->index && !state->era.settling)
        return "the lease settings have a higher version number than the cluster's state";
    return NULL;
}

static const char *strays_check_invariants(const struct state *state)
{
    EACH_TREE_KEY (const Brood__Stray, stray, state->strays) {
        if (state_node(state, stray->node) == NULL) return "a stray's node does not exist";
        if (stray->fate == FATE(KEEP) &&
            (stray->live == NULL || g_strcmp0(stray->live->name, stray->name) != 0))
            return "a stray lacks its node's report";
    }
    return NULL;
}

const char *state_check_invariants(const struct state *state)
{
    g_autoptr(GHashTable) memory = memory_sums_new();
    struct audit audit = {.state = state, .memory = memory};
    const char *broken = NULL;
    EACH_CHILD (child, walk_children(state, NULL))
        if (broken == NULL) broken = audit_child(child, &audit);
    if (broken == NULL) broken = tokens_check_invariants(state);
    if (broken == NULL) broken = lease_check_invariants(state);
    if (broken == NULL) broken = strays_check_invariants(state);
    if (broken == NULL) broken = blobs_check_invariants(state);
    if (broken == NULL) broken = data_check_invariants(state);
    if (broken == NULL) broken = keys_check_invariants(state);
    if (broken == NULL) broken = inboxes_check_invariants(state);
    EACH_NODE (node, state, NULL)
        if (broken == NULL) broken = audit_node(node, &audit);
    EACH_SUPERVISOR (supervisor, state, NULL)
        if (broken == NULL) broken = audit_supervisor(supervisor, &audit);
    if (broken == NULL) broken = names_check_invariants(state);
    if (broken != NULL) return broken;
    if (g_hash_table_size(state->names) != state_child_count(state))
        return "the name index has entries without a child";
    if (audit.assigned != 0 || audit.supervised != 0)
        return "the number of indexed children does not match the state";
    if (audit.overlapping != state->overlapping)
        return "the count of children that may run twice is wrong";
    if (audit.apart != state->apart) return "the count of children with apart_from is wrong";
    if (audit.sidecars != (size_t)g_tree_nnodes(state->sidecars))
        return "the index of children with same_node_as has the wrong size";
    if (audit.schedules != (size_t)g_tree_nnodes(state->schedules))
        return "the index of children with a schedule has the wrong size";
    if (!memory_sums_equal(memory, state->memory))
        return "a node's committed memory differs from the total memory of its children";
    EACH_TREE_VALUE (GTree, members, state->groups)
        audit.members -= (size_t)g_tree_nnodes(members);
    if (audit.members != 0) return "the number of group members does not match the state";
    if (!availability_is_current(state)) return "the index of children that are up is wrong";
    if (!replica_counts_are_current(state)) return "the counts of a service's replicas are wrong";
    if (state->era.index > state->index)
        return "the current era starts at an index that is higher than the cluster's index";
    if (state_supervisor(state, NO_APPLICATION) == NULL)
        return "the supervisor 'default' is missing";
    return rollouts_check_invariants(state) ?: applications_check_invariants(state);
}
