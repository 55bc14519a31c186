#include "controlplane/decide/command_weight.h"
#include "lib/model/limits.h"
#include "raft_fsm/commands/key_timers.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/workloads.h"

#define KIND(name) BROOD__COMMAND__KIND_##name
/* For a command whose effects are known only after it has searched for them. */
#define UNKNOWN_WEIGHT LIMIT_COMMAND_CHILDREN

/* Each message may create and wake a key. */
static size_t weigh_report(const Brood__AgentReport *report)
{
    size_t weight = report->n_children + report->n_downloads;
    EACH_REPEATED (const Brood__StateRequest, request, report, states)
        weight += request->n_operations;
    return weight;
}

size_t command_own_weight(const Brood__Command *command)
{
    switch (command->kind_case) {
    case KIND(APPLY_MANIFEST):
    case KIND(WORKLOAD_REQUEST):
    case KIND(ROLLOUT_TIMEOUT):
    case KIND(REGISTER_NODE):
    case KIND(NODE_CHANGE):
    case KIND(PUT_SUPERVISOR):
    case KIND(DELETE_SUPERVISOR): return 0;
    case KIND(REMOVE_MACHINE):
    case KIND(ROLLOUT_REQUEST):
    case KIND(PUT_SECRETS):
    case KIND(INBOX_REQUEST):
    case KIND(RESEAL_SECRETS): return UNKNOWN_WEIGHT;
    case KIND(ASSIGN): return MAX(1, command->assign->n_items);
    case KIND(REPORT): return MAX(1, weigh_report(command->report->report));
    case KIND(FORGET):
        return command->forget->unused ? UNKNOWN_WEIGHT : MAX(1, command->forget->n_items);
    case KIND(ADVANCE_SCHEDULES): return MAX(1, command->advance_schedules->n_items);
    case KIND(EXPIRE_NAMES): return MAX(1, command->expire_names->n_items);
    case KIND(REVIEW_FILES):
        return MAX(1, command->review_files->n_copies + command->review_files->n_missing);
    case KIND(COMMIT_SAVES): return MAX(1, command->commit_saves->n_saves);
    case KIND(DROP_VERSIONS): return MAX(1, command->drop_versions->n_files);
    case KIND(ADVANCE_KEYS): return KEY_TIMERS_BATCH;
    default: return 1;
    }
}

static size_t replicas_for_count(const struct state *state, const char *service, int32_t count)
{
    if (count == COUNT_PER_NODE) return state_node_count(state);
    if (count == COUNT_ON_DEMAND) return state_key_totals(state, service).awake;
    return (size_t)count;
}

static size_t present_replicas(const struct state *state, const char *name)
{
    const struct workload *service = state_service(state, name);
    return service != NULL ? replicas_for_count(state, name, service->wanted->count) : 0;
}

static size_t weigh_manifest(const struct state *state, const Brood__ApplyManifest *command)
{
    size_t weight = command->n_children;
    EACH_REPEATED (const Brood__ChildSpec, spec, command, children)
        weight += present_replicas(state, spec->name);
    EACH_REPEATED (const Brood__EntryRule, rule, command, rules)
        weight += replicas_for_count(state, rule->name, rule->count);
    EACH_REPEATED (const Brood__ApplyManifest__Part, part, command, parts) {
        if (part->prune) weight += MIN(state_child_count(state), UNKNOWN_WEIGHT);
        /* The search for omitted workloads reads each service, which is far cheaper than a write.
         */
        weight += state_service_count(state) / 100;
        if (part->supervisor_spec != NULL)
            weight += state_supervisor_counts(state, part->supervisor_spec->name).specs;
    }
    return weight;
}

static size_t weigh_workload_request(const struct state *state,
                                     const Brood__WorkloadRequest *request)
{
    size_t weight = request->count + request->n_names;
    EACH_REPEATED (const char, name, request, names)
        weight += present_replicas(state, name);
    return weight + (request->n_applications > 0 ? UNKNOWN_WEIGHT : 0);
}

static size_t weigh_rollout(const struct state *state, uint64_t number)
{
    const struct rollout *rollout = state_rollout(state, number);
    return rollout != NULL ? MIN(rollout->step_count, LIMIT_COMMAND_CHILDREN) : 0;
}

size_t command_weight(const struct state *state, const Brood__Command *command)
{
    switch (command->kind_case) {
    case KIND(APPLY_MANIFEST): return 1 + weigh_manifest(state, command->apply_manifest);
    case KIND(WORKLOAD_REQUEST):
        return 1 + weigh_workload_request(state, command->workload_request);
    case KIND(ROLLOUT_TIMEOUT): return 1 + weigh_rollout(state, command->rollout_timeout->rollout);
    case KIND(REGISTER_NODE):
        return 1 + state_node_child_count(state, command->register_node->name);
    case KIND(NODE_CHANGE): return 1 + state_node_child_count(state, command->node_change->name);
    case KIND(PUT_SUPERVISOR):
        return 1 + state_supervisor_counts(state, command->put_supervisor->spec->name).specs;
    case KIND(DELETE_SUPERVISOR):
        return 1 + state_supervisor_counts(state, command->delete_supervisor->name).specs;
    default: return command_own_weight(command);
    }
}
