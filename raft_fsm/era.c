#include "raft_fsm/era.h"
#include "model/limits.h"
#include "raft_fsm/state_internal.h"
#include <string.h>

#define DAY_MS (UINT64_C(24) * 60 * 60 * 1000)
#define ELAPSED_MAX_MS (100 * DAY_MS) /* more is what a clock says that is wrong */

struct era state_era(const struct state *state)
{
    return state->era;
}

/* What a cluster may have applied since its copy was made. Where that is too little, as with a
 * clock that was behind, agents that register lift the revision above the newest that they have
 * heard of.
 */
static uint64_t commands_since(uint64_t elapsed_ms)
{
    uint64_t counted_ms = MIN(elapsed_ms, ELAPSED_MAX_MS);
    return LIMIT_ERA_BURST + counted_ms + (LIMIT_ERA_RATE - 1) * MIN(counted_ms, DAY_MS);
}

Brood__Command *era_command_new(const struct state *state, uint64_t at_ms,
                                const Brood__ServerRecord *server)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    Brood__BeginEra *begin = g_new(Brood__BeginEra, 1);
    brood__command__init(command);
    brood__begin_era__init(begin);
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

bool state_node_is_awaited(const struct state *state, const struct node_record *node)
{
    return node->session <= state->era.index;
}

struct awaited {
    const struct state *state;
    const struct node_record *found;
};

static bool find_awaited(const struct node_record *node, void *data)
{
    struct awaited *awaited = data;
    if (state_node_is_awaited(awaited->state, node)) awaited->found = node;
    return awaited->found == NULL;
}

/* What is held outlives its lease: on any node of which nothing is heard it may run. Also on one
 * that had left, which may have come back since; and a name that is made again may have run before.
 */
static const struct node_record *may_be_held_by(const struct state *state,
                                                const struct child_record *child)
{
    struct awaited awaited = {.state = state};
    if (child->spec->partition == BROOD__PARTITION_POLICY__HOLD)
        state_each_node(state, NULL, find_awaited, &awaited);
    return awaited.found;
}

bool state_may_place(const struct state *state, const struct child_record *child, char *reason,
                     size_t reason_size)
{
    if (state->era.number == 1) return true;
    if (state->era.settling) {
        g_snprintf(reason, reason_size,
                   "the cluster was recovered from an older copy: nothing is started until the "
                   "leases of before are over");
        return false;
    }
    const char *stray = state_stray_node(state, child->name);
    if (stray != NULL) {
        g_snprintf(reason, reason_size,
                   "a process of it from before the recovery is being killed on '%s'", stray);
        return false;
    }
    const struct node_record *holder = may_be_held_by(state, child);
    if (holder == NULL) return true;
    g_snprintf(reason, reason_size,
               "it may still run on '%s', of which nothing was heard since the recovery: its "
               "partition policy is hold",
               holder->name);
    return false;
}
