/* aborts.c — predicts which unfinished releases a command would end, so that its caller is told
 * first. */
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/secrets.h"
#include "raft_fsm/rollout/removal.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/changes.h"

/* Whether it restarts or reloads several workloads, some of which may not have had their turn. */
static bool renews_several(const struct rollout *rollout)
{
    return rollout_keeps_specs(rollout) && rollout->change_count > 1;
}

/* Whether ending the active rollout early could leave old and new versions side by side. */
static bool is_release_in_progress(const struct rollout *rollout)
{
    Brood__Rollout__Kind kind = rollout->head->kind;
    if (kind == ROLLOUT_KIND(SCALE) || kind == ROLLOUT_KIND(REMOVE)) return false;
    if (renews_several(rollout)) return true;
    return !rollout_keeps_specs(rollout) && !rollout_only_watches(rollout);
}

/* How many workloads the rollout changes besides those in the set `names`. */
static size_t count_others(const struct rollout *rollout, GHashTable *names)
{
    size_t others = 0;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        if (!change->unchanged && !g_hash_table_contains(names, change->name)) others++;
    return others;
}

/* For g_free. It names no workload, because the caller may not be allowed to read them all. */
static char *describe_abort(const struct rollout *rollout, size_t others)
{
    GString *text = g_string_new(NULL);
    const char *what =
        rollout->head->kind == ROLLOUT_KIND(SECRETS) ? "change of secrets" : "release";
    g_string_printf(text, "the %s in rollout %s, which %s",
                    renews_several(rollout) ? "operation" : what, rollout->head->id,
                    rollout->head->awaits_promotion ? "awaits promotion" : "has not finished");
    if (others == 1) g_string_append(text, ", leaving 1 other workload as it is now");
    if (others > 1)
        g_string_append_printf(text, ", leaving %zu other workloads as they are now", others);
    return g_string_free(text, FALSE);
}

/* ---------------------------------------------------------------- manifests */

void plan_warn_of_superseded(const struct state *state, const Brood__ApplyManifest *command,
                             struct apply_result *result)
{
    if (result->plan->len == 0) return;
    g_autoptr(GPtrArray) rivals = manifest_rivals(state, command, result->plan);
    struct manifest_plan plan = {
        .steps = result->plan, .has_changes = result->changed, .supervisors = result->supervisors};
    EACH_POINTER (const struct rollout, rival, rivals) {
        if (!is_release_in_progress(rival)) continue;
        uint64_t number = rival->head->create_index;
        bool may_join = rivals->len == 1 && (result->is_preview ||
                                             secrets_match_rollout(state, result->secrets, number));
        if (may_join && manifest_joins(state, command, &plan, rival)) return;
        g_autoptr(GHashTable) names = g_hash_table_new(g_str_hash, g_str_equal);
        EACH_POINTER (Brood__PlanStep, step, result->plan)
            g_hash_table_add(names, step->name);
        g_autofree char *text = describe_abort(rival, count_others(rival, names));
        Brood__PlanStep *first = result->plan->pdata[0];
        MESSAGE_APPEND(first, warnings, g_strconcat("this supersedes ", text, NULL));
    }
}

/* ------------------------------------------------------------ other commands */

static void add_put(const struct state *state, const Brood__ChildSpec *message, GPtrArray *names)
{
    if (state_step(state, message->name) == NULL) return;
    const struct child_record *child = state_child(state, message->name);
    g_autoptr(spec_scope) spec = spec_new(message);
    if (child == NULL || child->removing || !spec_equal(child->spec, spec))
        g_ptr_array_add(names, g_strdup(message->name));
}

static bool renews(const Brood__WorkloadRequest *request)
{
    return request->kind == BROOD__WORKLOAD_REQUEST__KIND__RESTART ||
           request->kind == BROOD__WORKLOAD_REQUEST__KIND__RELOAD;
}

static void add_requested(const struct state *state, const Brood__WorkloadRequest *request,
                          GPtrArray *names)
{
    g_autoptr(GPtrArray) all = request_workloads(state, request, &(struct fault){0});
    Brood__WorkloadRequest__Kind kind = request->kind;
    bool removes = kind == BROOD__WORKLOAD_REQUEST__KIND__REMOVE &&
                   (request->purge || !removal_only_tidies(state, all));
    bool stops = false;
    EACH_POINTER (const char, name, all)
        stops |= kind == BROOD__WORKLOAD_REQUEST__KIND__STOP && stop_aborts_rollout(state, name);
    EACH_POINTER (const char, name, all) {
        const struct rollout *holder = rollout_holding(state, LAYER_OPERATION, name);
        if (removes || stops || (renews(request) && holder != NULL && renews_several(holder)))
            g_ptr_array_add(names, g_strdup(name));
    }
}

/* The names whose rollouts the command would end. The caller unrefs the array. */
static GPtrArray *claimed_names(const struct state *state, const Brood__Command *command)
{
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    switch (command->kind_case) {
    case BROOD__COMMAND__KIND_CHILD_REQUEST: {
        const Brood__ChildRequest *request = command->child_request;
        if (request->kind == BROOD__CHILD_REQUEST__KIND__STOP &&
            stop_aborts_rollout(state, request->name))
            g_ptr_array_add(names, g_strdup(request->name));
        if (request->kind != BROOD__CHILD_REQUEST__KIND__REMOVE) break;
        if (state_workload(state, request->name) != NULL)
            g_ptr_array_add(names, g_strdup(request->name));
        if (removal_only_tidies(state, names)) g_ptr_array_set_size(names, 0);
        break;
    }
    case BROOD__COMMAND__KIND_WORKLOAD_REQUEST:
        add_requested(state, command->workload_request, names);
        break;
    case BROOD__COMMAND__KIND_PUT_CHILD: add_put(state, command->put_child->spec, names); break;
    case BROOD__COMMAND__KIND_APPLY_MANIFEST:
        EACH_REPEATED (const Brood__ChildSpec, spec, command->apply_manifest, children)
            g_ptr_array_add(names, g_strdup(spec->name));
        break;
    default: break;
    }
    return names;
}

bool check_aborts_no_release(const struct state *state, const Brood__Command *command,
                             struct fault *fault)
{
    if (!command->protects_releases || g_tree_nnodes(state->rollouts->active) == 0) return true;
    g_autoptr(GPtrArray) names = claimed_names(state, command);
    g_autoptr(GHashTable) claimed = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
    bool is_request = command->kind_case == BROOD__COMMAND__KIND_WORKLOAD_REQUEST;
    enum layer first =
        is_request && renews(command->workload_request) ? LAYER_OPERATION : LAYER_RELEASE;
    EACH_POINTER (char, name, names)
        g_hash_table_add(claimed, name);
    EACH_POINTER (const char, name, names) {
        const struct rollout *holder = rollout_holding(state, first, name);
        if (holder == NULL || !g_hash_table_add(seen, (void *)holder) ||
            !is_release_in_progress(holder))
            continue;
        size_t others = count_others(holder, claimed);
        if (others == 0) continue;
        g_autofree char *text = describe_abort(holder, others);
        fault_set(fault, FAULT_CONFLICT, "/abort_release", "this request for '%s' would abort %s",
                  name, text);
        return fault_advise(fault, ADVICE_ABORT_RELEASE, NULL, NULL);
    }
    return true;
}
