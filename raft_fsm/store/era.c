#include "raft_fsm/store/era.h"
#include "lib/base/message.h"
#include "lib/model/lease_terms.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

#define DAY_MS (UINT64_C(24) * 60 * 60 * 1000)
#define ELAPSED_MAX_MS (100 * DAY_MS) /* more means that a clock is wrong */

struct era state_era(const struct state *state)
{
    return state->era;
}

/* An upper estimate of the commands applied since the copy was made. If it is too low, for example
 * because a clock was behind, registering agents raise the revision above the newest that they have
 * seen. */
static uint64_t commands_since(uint64_t elapsed_ms)
{
    uint64_t counted_ms = MIN(elapsed_ms, ELAPSED_MAX_MS);
    return LIMIT_ERA_BURST + counted_ms + (LIMIT_ERA_RATE - 1) * MIN(counted_ms, DAY_MS);
}

Brood__Command *era_command_new(const struct state *state, uint64_t at_ms,
                                const Brood__ServerRecord *server)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    Brood__BeginEra *begin = message_new(&brood__begin_era__descriptor);
    command->has_at_ms = true;
    command->at_ms = at_ms;
    command->kind_case = BROOD__COMMAND__KIND_BEGIN_ERA;
    command->begin_era = begin;
    uint64_t elapsed_ms = at_ms > state->at_ms ? at_ms - state->at_ms : 0;
    /* A state without a command has no time. */
    begin->index = state->revision + commands_since(state->at_ms != 0 ? elapsed_ms : 0);
    begin->server = server != NULL ? server_record_copy(server) : NULL;
    return command;
}

bool state_index_is_lost(const struct state *state, uint64_t index)
{
    return index > state->era.copied_revision && index < state->era.index;
}

/* Whether a process from the lost history may outlive its lease. With `auto`, the child may have
 * been bound after the copy, or its node may have become the only one. */
static bool may_be_held(const struct child_record *child)
{
    return child->spec->partition == BROOD__PARTITION_POLICY__HOLD ||
           child->spec->partition == BROOD__PARTITION_POLICY__AUTO;
}

bool state_node_is_awaited(const struct state *state, const struct node_record *node)
{
    return node->session <= state->era.index;
}

/* A child that was held outlives its lease, so it may run on any node that has not
 * registered. That includes a node that had left, which may have returned after the copy, and a new
 * child, whose name may have been in use. The unfenced node may run any child. */
static const struct node_record *may_be_held_by(const struct state *state,
                                                const struct child_record *child)
{
    const struct node_record *unfenced = state_unfenced_node(state);
    if (unfenced != NULL && state_node_is_awaited(state, unfenced)) return unfenced;
    if (!may_be_held(child)) return NULL;
    GTreeNode *first = g_tree_node_first(state->nodes_by_session);
    const struct node_record *oldest = first != NULL ? g_tree_node_value(first) : NULL;
    return oldest != NULL && state_node_is_awaited(state, oldest) ? oldest : NULL;
}

/* A node on which a stray of this child may be alive, or NULL. On a lost node, only held strays can
 * be alive. */
static const char *stray_node(const struct state *state, const struct child_record *child)
{
    const struct stray before = {.name = (char *)child->name, .node = (char *)""};
    for (GTreeNode *at = g_tree_upper_bound(state->strays, &before); at != NULL;
         at = g_tree_node_next(at)) {
        const struct stray *stray = g_tree_node_key(at);
        if (strcmp(stray->name, child->name) != 0) break;
        const struct node_record *node = state_node(state, stray->node);
        if (node != NULL && (node->state != BROOD__NODE_STATE__NODE_LOST || may_be_held(child) ||
                             lease_terms_is_unfenced(state->terms, node->name)))
            return node->name;
    }
    return NULL;
}

bool state_may_place(const struct state *state, const struct child_record *child, char *reason,
                     size_t reason_size)
{
    if (state->era.number == 1) return true;
    if (state->era.settling) {
        g_snprintf(reason, reason_size,
                   "nothing is started until all earlier leases have expired, because the cluster "
                   "was recovered from an older copy of its state");
        return false;
    }
    const char *stray = stray_node(state, child);
    if (stray != NULL) {
        g_snprintf(reason, reason_size,
                   "its process from before the recovery is being killed on '%s'", stray);
        return false;
    }
    const struct node_record *holder = may_be_held_by(state, child);
    if (holder == NULL) return true;
    g_snprintf(reason, reason_size,
               "it may still be running on '%s', which has not reported "
               "since the cluster was recovered; " ADVICE_CONFIRM_DEAD,
               holder->name, holder->name);
    return false;
}

/* ------------------------------------------------------------------ strays */

static int compare_strays(const void *a, const void *b, void *data)
{
    const struct stray *left = a, *right = b;
    (void)data;
    int order = strcmp(left->name, right->name);
    if (order == 0) order = strcmp(left->node, right->node);
    if (order == 0) order = (left->epoch > right->epoch) - (left->epoch < right->epoch);
    return order;
}

static void stray_free(void *data)
{
    struct stray *stray = data;
    g_free(stray->name);
    g_free(stray->node);
    g_free(stray);
}

GTree *strays_new(void)
{
    return g_tree_new_full(compare_strays, NULL, stray_free, NULL);
}

void state_add_stray(struct state *state, const char *name, const char *node, uint64_t epoch)
{
    struct stray *stray = g_new(struct stray, 1);
    *stray = (struct stray){.name = g_strdup(name), .node = g_strdup(node), .epoch = epoch};
    g_tree_replace(state->strays, stray, stray);
}

/* A child event makes the reconciler retry this child only; a node event would retry all that
 * wait. */
static void note_end(struct state *state, const struct stray *stray)
{
    const struct child_record *child = state_child(state, stray->name);
    if (child == NULL) return;
    g_autofree char *reason = g_strdup_printf(
        "its process from before the recovery, epoch %" G_GUINT64_FORMAT ", has exited on '%s'",
        stray->epoch, stray->node);
    state_note_child(state, child, "stray_ended", reason);
}

/* The event is the node's, because the state may have no child of that name. */
static void note_unkillable(struct state *state, const struct stray *stray)
{
    g_autofree char *reason =
        g_strdup_printf("a process of '%s' (epoch %" G_GUINT64_FORMAT ") cannot be killed",
                        stray->name, stray->epoch);
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "unkillable", stray->node, -1, -1, reason);
}

bool state_apply_stray_status(struct state *state, const char *node,
                              const Brood__ChildStatus *status)
{
    const struct stray stray = {.name = status->name, .node = (char *)node, .epoch = status->epoch};
    if (stray.name == NULL || g_tree_lookup(state->strays, &stray) == NULL) return false;
    if (status->ended) {
        note_end(state, &stray);
        g_tree_remove(state->strays, &stray);
    } else if (status->unkillable) {
        note_unkillable(state, &stray);
    }
    return status->ended || status->unkillable;
}

static GPtrArray *strays_on(const struct state *state, const char *node)
{
    GPtrArray *found = g_ptr_array_new();
    for (GTreeNode *at = g_tree_node_first(state->strays); at != NULL; at = g_tree_node_next(at)) {
        struct stray *stray = g_tree_node_key(at);
        if (strcmp(stray->node, node) == 0) g_ptr_array_add(found, stray);
    }
    return found;
}

void state_end_strays(struct state *state, const char *node)
{
    g_autoptr(GPtrArray) strays = strays_on(state, node);
    for (guint i = 0; i < strays->len; i++)
        g_tree_remove(state->strays, g_ptr_array_index(strays, i));
}

bool state_node_may_run_children(const struct state *state, const struct node_record *node)
{
    if (state_node_child_count(state, node->name) > 0) return true;
    g_autoptr(GPtrArray) strays = strays_on(state, node->name);
    return state_node_is_awaited(state, node) || strays->len > 0;
}
