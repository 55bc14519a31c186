/* invariants.c — the invariants of the state as a whole. */
#include "model/limits.h"
#include "raft_fsm/commands/apply.h"
#include "raft_fsm/state_internal.h"
#include <string.h>

struct check {
    const struct state *state;
    const char *fault;
    size_t assigned, supervised, members, overlapping, apart;
};

static void check_groups(struct check *check, const struct child_record *child)
{
    g_autoptr(GPtrArray) groups = child_groups(child);
    for (guint i = 0; i < groups->len; i++)
        if (!groups_has(check->state->groups, groups->pdata[i], child))
            check->fault = "a group's members are not the state's";
    check->members += groups->len;
}

static bool check_child(const struct child_record *child, void *data)
{
    struct check *check = data;
    const struct state *state = check->state;
    const struct child_slot *slot = g_hash_table_lookup(state->names, child->name);
    const struct supervisor_slot *supervisor =
        state_supervisor_slot(state, child->spec->supervisor);
    check->fault = child_fault(child);
    if (check->fault != NULL) return false;
    if (slot == NULL || slot->record != child) {
        check->fault = "a child's name does not lead to it";
    } else if (supervisor == NULL) {
        check->fault = "a child belongs to a supervisor that is not there";
    } else if (g_tree_lookup(supervisor->children, child->name) != slot) {
        check->fault = "a supervisor's children are not the state's";
    } else if (child->ordered != supervisor_is_ordered(supervisor->record)) {
        check->fault = "a child does not know its supervisor's strategy";
    } else if (child->turn != TURN_NONE && supervisor->record->step == PLAN_NONE) {
        check->fault = "a child has a turn in no plan";
    } else if (child->turn == TURN_WAITS && child->node != NULL &&
               supervisor->record->step == PLAN_STARTING) {
        check->fault = "a child runs that its siblings think has stopped";
    } else if (child->turn != TURN_NONE && child->node == NULL &&
               (child->ended_at_ms != 0 || child->desired == BROOD__DESIRED__DESIRED_STOPPED)) {
        check->fault = "a child that is not to run has a turn";
    } else if (child->window != NULL && child->window->count > LIMIT_WINDOW_RESTARTS) {
        check->fault = "too many restarts of a child are remembered";
    } else if (child->modify_index > state->revision || child->epoch > state->revision ||
               child->wanted_index > state->revision || child->create_index > child->modify_index) {
        check->fault = "a child is newer than the state";
    } else if (child->node != NULL) {
        const struct node_slot *node = state_node_slot(state, child->node);
        if (node == NULL) check->fault = "a child runs on a node that is not there";
        else if (g_tree_lookup(node->assigned, slot) != slot)
            check->fault = "a node's assignments are not the state's";
        else if (child->wanted_index > node->wanted_index)
            check->fault = "a node's newest assignment is not its newest";
        check->assigned += 1;
    }
    check->supervised += 1;
    check->overlapping += child->overlap_count > 0;
    check->apart += child->spec->apart;
    if (check->fault == NULL) check_groups(check, child);
    return check->fault == NULL;
}

static bool check_node(const struct node_record *node, void *data)
{
    struct check *check = data;
    check->assigned -= state_node_child_count(check->state, node->name);
    if (node->session > check->state->revision)
        check->fault = "a node's session is newer than the state";
    if (node->state == BROOD__NODE_STATE__NODE_LEFT &&
        state_node_child_count(check->state, node->name) > 0) {
        check->fault = "a node that has left holds children";
    }
    return check->fault == NULL;
}

struct tally {
    uint32_t waiting;
    size_t assigned;
};

static bool tally_child(const struct child_record *child, void *data)
{
    struct tally *tally = data;
    if (child->turn != TURN_NONE) tally->waiting += 1;
    if (child->node != NULL) tally->assigned += 1;
    return true;
}

static gboolean tally_node(gpointer key, gpointer value, gpointer data)
{
    (void)key;
    ((struct tally *)data)->assigned -= GPOINTER_TO_SIZE(value);
    return FALSE;
}

static bool check_supervisor(const struct supervisor_record *record, void *data)
{
    struct check *check = data;
    const struct supervisor_slot *slot = state_supervisor_slot(check->state, record->name);
    size_t counted = 0;
    for (size_t i = 0; i < CHILD_STATES; i++)
        counted += slot->by_state[i];
    if (counted != (size_t)g_tree_nnodes(slot->children))
        check->fault = "a supervisor's counts are wrong";
    struct tally tally = {0};
    state_each_supervised(check->state, record->name, tally_child, &tally);
    g_tree_foreach(slot->by_node, tally_node, &tally);
    if (tally.waiting != slot->waiting || tally.assigned != 0)
        check->fault = "a supervisor's counts of turns or nodes are wrong";
    if (record->step == PLAN_STARTING && tally.waiting == 0)
        check->fault = "a plan has nothing left to do";
    check->supervised -= counted;
    return check->fault == NULL;
}

const char *state_check_invariants(const struct state *state)
{
    struct check check = {.state = state};
    state_each_child(state, NULL, check_child, &check);
    if (check.fault == NULL) state_each_node(state, NULL, check_node, &check);
    if (check.fault == NULL) state_each_supervisor(state, NULL, check_supervisor, &check);
    if (check.fault == NULL && g_hash_table_size(state->names) != state_child_count(state))
        check.fault = "there are names without a child";
    if (check.fault == NULL && (check.assigned != 0 || check.supervised != 0))
        check.fault = "the indexes hold more or fewer children than the state";
    if (check.fault == NULL && check.overlapping != state->overlapping)
        check.fault = "more or fewer children may live twice than are counted";
    if (check.fault == NULL && check.apart != state->apart)
        check.fault = "more or fewer children keep apart from others than are counted";
    if (check.fault == NULL && check.members != groups_member_total(state->groups))
        check.fault = "the groups hold more or fewer members than the state";
    if (check.fault == NULL) check.fault = external_names_check(state);
    if (check.fault == NULL && state->era.index > state->revision)
        check.fault = "its era is newer than the state";
    if (check.fault == NULL && state_supervisor(state, "default") == NULL)
        check.fault = "the supervisor 'default' is missing";
    return check.fault;
}
