#include "raft_fsm/rollout/temporary_key.h"
#include "lib/base/each.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/pattern.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/downloads.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/worker_health.h"

/* It has nothing to save, and the release waits for its end. */
#define STOP_WITHIN_MS 1000

static bool has_program_per_key(const Brood__ChildSpec *spec)
{
    static const char *const variables[] = {"${BROOD_KEY}", "${BROOD_NAME}", "${BROOD_REPLICA}",
                                            "${BROOD_DATA_DIR}"};
    for (size_t i = 0; spec->n_command > 0 && i < G_N_ELEMENTS(variables); i++)
        if (strstr(spec->command[0], variables[i]) != NULL) return true;
    return spec->cwd != NULL && strstr(spec->cwd, "${BROOD_KEY}") != NULL;
}

/* Whether the program or its files depend on a parameter that has no default. */
static bool has_program_per_parameter(const Brood__ChildSpec *spec)
{
    EACH_REPEATED (const Brood__KeyParameter, declared, spec_on_demand(spec), parameters) {
        if (declared->default_ != NULL) continue;
        g_autofree char *name = parameter_variable(declared);
        g_autofree char *variable = g_strdup_printf("${%s}", name);
        if (parameter_names_blob(spec, declared->name)) return true;
        if (spec->n_command > 0 && strstr(spec->command[0], variable) != NULL) return true;
        if (spec->cwd != NULL && strstr(spec->cwd, variable) != NULL) return true;
    }
    return false;
}

static bool has_node(const struct state *state, const Brood__ChildSpec *spec)
{
    EACH_NODE (node, state, NULL)
        if (!node_is_gone(node) && node_downloads_ahead(node, spec)) return true;
    return false;
}

const char *temporary_key_obstacle(const struct state *state, const struct change *change)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(change->to->spec);
    if (change->to->spec->has_shared) return "its keys write to a shared directory";
    if (has_program_per_key(spec) || has_program_per_parameter(spec))
        return "each key needs a program or directory of its own";
    return has_node(state, spec) ? NULL : "no node matches it";
}

bool temporary_key_may_be_to_blame(const struct state *state, const struct child_record *worker)
{
    if (worker->failure == BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND ||
        worker->failure == BROOD__CHILD_STATUS__FAILURE__BAD_USER ||
        worker->failure == BROOD__CHILD_STATUS__FAILURE__BAD_ARTIFACT)
        return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(worker->spec);
    bool is_unlike_real_keys = parameters_find_missing(spec, PARAMETERS_NONE) != NULL ||
                               !pattern_matches(spec_on_demand(spec)->key_pattern, TEMPORARY_KEY);
    /* A program that has never worked is more likely to be broken than to refuse this key. */
    return is_unlike_real_keys && service_has_working_key(state, worker->spec->service, 0);
}

/* An empty value would be more dangerous: in a path, it would name the parent directory. */
static void create_with_parameters(struct state *state, const struct step *step)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(step->change->to->spec);
    g_autoptr(GPtrArray) values = g_ptr_array_new_with_free_func(message_free);
    EACH_REPEATED (const Brood__KeyParameter, declared, spec_on_demand(spec), parameters) {
        if (declared->default_ != NULL) continue;
        Brood__StringEntry *value = message_new(&brood__string_entry__descriptor);
        value->key = g_strdup(declared->name);
        value->value = g_strdup(TEMPORARY_KEY);
        g_ptr_array_add(values, value);
    }
    struct child_origin origin = {
        .parameters = {(Brood__StringEntry **)values->pdata, values->len}};
    child_create(state, step->name, step->change->to, &origin);
}

void temporary_key_start(struct state *state, struct step *step)
{
    struct change *change = step->change;
    change->canary_state.sleepers_tried += 1;
    struct capacity_request room = {change->to->spec->application, .joining = 1, .field = ""};
    struct fault fault;
    if (!check_supervisor_capacity(state, &room, &fault)) return;
    if (!check_cluster_capacity(state, 1, "", &fault)) return;
    create_with_parameters(state, step);
    step->counts = true;
}

void temporary_key_end(struct state *state, const struct step *step)
{
    const struct child_record *worker =
        key_name_is_temporary(step->name) ? state_child(state, step->name) : NULL;
    if (worker == NULL || worker->removing) return;
    child_erase(state, worker);
    worker = state_child(state, step->name);
    if (worker == NULL) return;
    struct child_record *next = child_copy(worker);
    child_want_down(state, next, STOP_WITHIN_MS);
    child_store(state, next, NULL);
}

void temporary_keys_hold(const struct state *state, const struct rollout *rollout,
                         struct pacer_conclusion *conclusion)
{
    if (conclusion->outcome != PACER_SUCCEEDED || !rollout_deploys(rollout)) return;
    EACH_POINTER (const struct change, change, rollout_canary_changes(rollout)) {
        g_autofree char *name = key_name(change->name, TEMPORARY_KEY);
        const struct child_record *worker = state_child(state, name);
        if (worker == NULL || worker->state != BROOD__CHILD_STATE__STOPPING || worker->unkillable)
            continue;
        conclusion->outcome = PACER_CONTINUES;
        g_free(conclusion->reason);
        conclusion->reason = g_strdup_printf("waiting for '%s' to stop", name);
        conclusion->blocked_by = hash_string(HASH_INIT, name) | 1;
        return;
    }
}
