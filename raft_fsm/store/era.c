#include "raft_fsm/store/era.h"
#include "lib/base/compare.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "lib/model/saved_files.h"
#include "raft_fsm/store/copy_state.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/worker_places.h"
#include <string.h>

#define DAY_MS (UINT64_C(24) * 60 * 60 * 1000)
#define ELAPSED_MAX_MS (100 * DAY_MS)   /* more means that a clock is wrong */
#define DATE_MAX_MS (UINT64_C(1) << 42) /* keeps the id of an era exact in JSON */

struct era state_era(const struct state *state)
{
    return state->era;
}

char **state_former_servers(const struct state *state)
{
    g_auto(GStrv) current = state_server_addresses(state);
    g_autoptr(GStrvBuilder) former = g_strv_builder_new();
    EACH_POINTER (const char, address, state->former_servers) {
        if (!g_strv_contains((const char *const *)current, address))
            g_strv_builder_add(former, address);
    }
    return g_strv_builder_end(former);
}

/* An upper estimate of the commands applied since the copy was made. If it is too low, for example
 * because a clock was behind, registering agents raise the index above the newest that they have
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
    MESSAGE_SET(command, at_ms, at_ms);
    command->kind_case = BROOD__COMMAND__KIND_BEGIN_ERA;
    command->begin_era = begin;
    uint64_t elapsed_ms = at_ms > state->stamp_ms ? at_ms - state->stamp_ms : 0;
    /* Timers continue from the copy, but a past maintenance window must not suspend failover. */
    MESSAGE_SET(command, steady_ms, MIN(state->steady_ms + elapsed_ms, state->maintenance_until));
    /* A state without a command has no time. */
    begin->index = state->index + commands_since(state->stamp_ms != 0 ? elapsed_ms : 0);
    uint64_t dated_id = MIN(at_ms, DATE_MAX_MS) * ERA_IDS_PER_MS;
    MESSAGE_SET(begin, id, MAX(dated_id, state->era.id + 1));
    begin->server = server != NULL ? server_record_copy(server) : NULL;
    return command;
}

bool state_index_is_lost(const struct state *state, uint64_t index)
{
    return index > state->era.copied_index && index < state->era.index;
}

bool state_files_may_be_lost(const struct state *state, uint64_t index)
{
    return index >= state->era.files_index && index < state->era.index;
}

bool state_has_reviewed_store(const struct state *state)
{
    return state->era.number == 1 || state->era.store_reviewed;
}

bool state_has_adopted_files(const struct state *state)
{
    return state->era.number == 1 || state->era.files_known_index != 0;
}

bool state_node_is_awaited(const struct state *state, const struct node_record *node)
{
    return node->session <= state->era.index;
}

/* That includes a node that had left, which may have returned after the copy. NULL: there is none.
 */
static const struct node_record *first_awaited_node(const struct state *state)
{
    GTreeNode *first = g_tree_node_first(state->nodes_by_session);
    const struct node_record *oldest = first != NULL ? g_tree_node_value(first) : NULL;
    return oldest != NULL && state_node_is_awaited(state, oldest) ? oldest : NULL;
}

bool state_knows_all_nodes(const struct state *state)
{
    if (state->era.number == 1) return true;
    return state->era.nodes_confirmed && first_awaited_node(state) == NULL;
}

/* Whether it is a pending one-off job that the lost history may have run. */
static bool may_have_run(const struct child_record *child)
{
    return child->rare->recovery != NULL && child->rare->recovery->unconfirmed &&
           spec_is_job(child->spec) && !child->spec->scheduled && !child->is_worker &&
           !child_is_found(child) && child->node == NULL && child_wants_to_run(child);
}

/* A child that has been running in this era has its newest files on its own node. */
static bool has_its_files(const struct state *state, const struct child_record *child, char *reason,
                          size_t reason_size)
{
    bool is_saved = child->spec->saved || saved_files_has_versions(child->files);
    if (state_has_adopted_files(state)) return true;
    if (!is_saved && !(child->is_worker && child->spec->bound && child->rare->data == NULL))
        return true;
    const char *copy_on = child_copy_on(child);
    const struct node_record *own = copy_on != NULL ? state_node(state, copy_on) : NULL;
    if (child_is_found(child) && state->era.store_reviewed && own != NULL &&
        own->files_report != FILES_REPORT(AWAITED))
        return true;
    g_snprintf(reason, reason_size,
               "it may have newer files than the recovered cluster knows; waiting for the store "
               "and all nodes to report theirs");
    return false;
}

bool state_may_place(const struct state *state, const struct child_record *child, char *reason,
                     size_t reason_size)
{
    if (child->rare->awaits_place) {
        g_snprintf(reason, reason_size, REASON_AWAITS_PLACE);
        return false;
    }
    if (state->era.number == 1) return true;
    if (state->era.settling) {
        g_snprintf(reason, reason_size,
                   "nothing is started until all earlier leases have expired, because the cluster "
                   "was recovered from an older copy of its state");
        return false;
    }
    const Brood__Stray *stray = state_stray(state, child->name);
    if (stray != NULL) {
        g_snprintf(reason, reason_size,
                   "its process from before the recovery has not ended on '%s'", stray->node);
        return false;
    }
    if (child_risks_downgrade(child)) {
        g_autofree char *advice = advice_text(ADVICE_START_IF_CURRENT, NULL, NULL);
        if (child->rare->recovery->differs) g_snprintf(reason, reason_size, REASON_DOWNGRADE);
        else g_snprintf(reason, reason_size, REASON_DOWNGRADE ", or %s", advice);
        return false;
    }
    if (may_have_run(child)) {
        g_autofree char *advice = advice_text(ADVICE_START_OR_STOP, NULL, NULL);
        g_snprintf(reason, reason_size, "it may have run before the recovery; %s", advice);
        return false;
    }
    if (child_is_found(child) || state_knows_all_nodes(state))
        return has_its_files(state, child, reason, reason_size);
    const struct node_record *holder = first_awaited_node(state);
    if (holder != NULL) {
        g_autofree char *advice = advice_text(ADVICE_CONFIRM_DEAD, holder->name, NULL);
        g_snprintf(reason, reason_size,
                   "it may still be running on '%s', which has not reported since the cluster was "
                   "recovered; %s",
                   holder->name, advice);
        return false;
    }
    g_autofree char *advice = advice_text(ADVICE_CONFIRM_NODE_LIST, NULL, NULL);
    g_snprintf(reason, reason_size,
               "it may still be running on a node that the recovered cluster does not know; %s",
               advice);
    return false;
}

/* -------------------------------------------------------------- lost specs */

#define DIGEST_MASK ((UINT64_C(1) << 52) - 1)

uint64_t spec_digest(const struct spec *spec)
{
    return hash_bytes(HASH_INIT, spec->packed, spec->size) & DIGEST_MASK;
}

bool child_is_found(const struct child_record *child)
{
    return child->rare->recovery != NULL && child->rare->recovery->found;
}

static bool has_lost_spec(const struct child_record *child)
{
    const Brood__ChildRecovery *recovery = child->rare->recovery;
    return recovery != NULL && recovery->differs && recovery->seen != NULL &&
           recovery->seen->epoch == child->epoch;
}

bool child_runs_lost_spec(const struct child_record *child)
{
    return child->node != NULL && has_lost_spec(child);
}

bool child_lost_spec_is(const struct child_record *child, const struct spec *spec)
{
    return has_lost_spec(child) && child->rare->recovery->seen->spec_digest == spec_digest(spec);
}

bool child_risks_downgrade(const struct child_record *child)
{
    const Brood__ChildRecovery *recovery = child->rare->recovery;
    return recovery != NULL && recovery->unconfirmed &&
           (child->spec->bound || (recovery->seen != NULL && recovery->seen->bound));
}

bool child_is_in_doubt(const struct child_record *child)
{
    return child_risks_downgrade(child) || may_have_run(child) ||
           (child_runs_lost_spec(child) && child->rare->recovery->unconfirmed);
}

/* ------------------------------------------------------------------ strays */

static int compare_strays(const void *a, const void *b, void *data)
{
    const Brood__Stray *left = a, *right = b;
    (void)data;
    int order = strcmp(left->name, right->name);
    if (order == 0) order = strcmp(left->node, right->node);
    if (order == 0) order = compare_unsigned(left->epoch, right->epoch);
    return order;
}

GTree *strays_new(void)
{
    return g_tree_new_full(compare_strays, NULL, message_free, NULL);
}

/* The first position at which a stray of that name can be. */
static GTreeNode *seek_stray(const struct state *state, const char *name)
{
    return g_tree_upper_bound(state->strays,
                              &(Brood__Stray){.name = (char *)name, .node = (char *)""});
}

const Brood__Stray *state_stray(const struct state *state, const char *name)
{
    GTreeNode *at = seek_stray(state, name);
    const Brood__Stray *stray = at != NULL ? g_tree_node_key(at) : NULL;
    return stray != NULL && strcmp(stray->name, name) == 0 ? stray : NULL;
}

GPtrArray *state_strays(const struct state *state, const char *name, const char *node)
{
    GPtrArray *found = g_ptr_array_new_with_free_func(message_free);
    for (GTreeNode *at = seek_stray(state, name != NULL ? name : ""); at != NULL;
         at = g_tree_node_next(at)) {
        const Brood__Stray *stray = g_tree_node_key(at);
        if (name != NULL && strcmp(stray->name, name) != 0) break;
        if (node == NULL || strcmp(stray->node, node) == 0)
            g_ptr_array_add(found, message_copy(&stray->base));
    }
    return found;
}

Brood__Stray__Fate state_stray_fate(const struct state *state, const char *node,
                                    const Brood__LiveChild *live)
{
    const Brood__Stray key = {.name = live->name, .node = (char *)node, .epoch = live->epoch};
    const Brood__Stray *stray = key.name != NULL ? g_tree_lookup(state->strays, &key) : NULL;
    return stray != NULL ? stray->fate : FATE(KILL);
}

void state_put_stray(struct state *state, const char *node, const Brood__LiveChild *live,
                     Brood__Stray__Fate fate)
{
    Brood__Stray *stray = message_new(&brood__stray__descriptor);
    stray->name = g_strdup(live->name);
    stray->node = g_strdup(node);
    MESSAGE_SET(stray, epoch, live->epoch);
    stray->fate = fate;
    stray->index = state->index;
    MESSAGE_SET(stray, since_ms, state->steady_ms);
    if (fate != FATE(KILL)) stray->live = message_copy(&live->base);
    g_tree_replace(state->strays, stray, stray);
    if (fate != FATE(STOP)) return; /* the node is registering, and fetches all assignments next */
    state_node_slot(state, node)->wanted_index = state->index;
    state_emit(state, &(struct event){.topic = BROOD__EVENT__TOPIC__NODE,
                                      .type = "stray_stopped",
                                      .name = node,
                                      .node = node,
                                      .assignment = true,
                                      .state = -1,
                                      .previous_state = -1});
}

/* A child event makes the reconciler retry this child only; a node event retries all that wait,
 * which is needed if memory becomes free. */
static void record_end(struct state *state, const Brood__Stray *stray)
{
    const struct child_record *child = state_child(state, stray->name);
    if (stray->live != NULL && stray->live->memory_bytes > 0)
        state_add_event(state, BROOD__EVENT__TOPIC__NODE, "stray_ended", stray->node, -1, -1,
                        stray->name);
    if (child == NULL) return;
    g_autofree char *reason =
        g_strdup_printf("its process from before the recovery has exited on '%s'", stray->node);
    state_record_child(state, child, "stray_ended", reason);
}

bool state_apply_stray_status(struct state *state, const char *node,
                              const Brood__ChildStatus *status)
{
    const Brood__Stray key = {.name = status->name, .node = (char *)node, .epoch = status->epoch};
    const Brood__Stray *stray = key.name != NULL ? g_tree_lookup(state->strays, &key) : NULL;
    if (stray == NULL) return false;
    if (status->ended) {
        record_end(state, stray);
        g_tree_remove(state->strays, &key);
    } else if (status->unkillable) {
        /* The event is the node's, because the state may have no child of that name. */
        g_autofree char *reason =
            g_strdup_printf("a process of '%s' cannot be killed", stray->name);
        state_add_event(state, BROOD__EVENT__TOPIC__NODE, "unkillable", stray->node, -1, -1,
                        reason);
    }
    return status->ended || status->unkillable;
}

void state_end_strays(struct state *state, const char *node)
{
    g_autoptr(GPtrArray) strays = state_strays(state, NULL, node);
    for (guint i = 0; i < strays->len; i++)
        g_tree_remove(state->strays, g_ptr_array_index(strays, i));
}

bool state_node_may_run_children(const struct state *state, const struct node_record *node)
{
    if (state_node_child_count(state, node->name) > 0) return true;
    g_autoptr(GPtrArray) strays = state_strays(state, NULL, node->name);
    return state_node_is_awaited(state, node) || strays->len > 0;
}
