/* services.c — an operator's requests for any set of workloads, with or without a count. */
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/due_runs.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/secrets.h"
#include "raft_fsm/rollout/removal.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/suspension.h"
#include "raft_fsm/rollout/workload_changes.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/removed_data.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/workloads_internal.h"

#define REQUEST(kind) BROOD__WORKLOAD_REQUEST__KIND__##kind

/* ------------------------------------------------ requests for all replicas */

static Brood__ChildRequest request_for(const Brood__WorkloadRequest *command, char *replica)
{
    static const Brood__ChildRequest__Kind kinds[] = {
        [REQUEST(START)] = BROOD__CHILD_REQUEST__KIND__START,
        [REQUEST(STOP)] = BROOD__CHILD_REQUEST__KIND__STOP,
        [REQUEST(SIGNAL)] = BROOD__CHILD_REQUEST__KIND__SIGNAL,
        [REQUEST(RELOAD)] = BROOD__CHILD_REQUEST__KIND__RELOAD};
    g_assert(command->kind <= REQUEST(RELOAD));
    Brood__ChildRequest request = BROOD__CHILD_REQUEST__INIT;
    request.name = replica;
    request.kind = kinds[command->kind];
    request.signal = command->signal;
    request.force = true; /* the whole service is meant */
    return request;
}

static GPtrArray *replica_names(const struct state *state, const char *service)
{
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    if (state_single_child(state, service) != NULL) g_ptr_array_add(names, g_strdup(service));
    if (workload_has_replicas(state, service))
        EACH_CHILD (replica, walk_replicas(state, service, NULL))
            if (!replica->removing) g_ptr_array_add(names, g_strdup(replica->name));
    return names;
}

/* A signal or a reload is refused only if no replica can receive it. */
static bool check_reaches_any(const struct state *state, const Brood__WorkloadRequest *command,
                              const char *name, struct fault *fault)
{
    if (state_single_child(state, name) == NULL &&
        (command->kind == REQUEST(START) || command->kind == REQUEST(STOP)))
        return true;
    g_autoptr(GPtrArray) names = replica_names(state, name);
    struct fault first;
    fault_set(&first, FAULT_CONFLICT, "", "the service '%s' has no replicas", name);
    for (guint i = 0; i < names->len; i++) {
        Brood__ChildRequest request = request_for(command, names->pdata[i]);
        struct apply_result tried = {0};
        bool reaches = check_child_request(state, &request, &tried);
        if (i == 0) first = tried.fault;
        apply_result_clear(&tried);
        if (reaches) return true;
    }
    *fault = first;
    return false;
}

static bool apply_to_replicas(struct state *state, const Brood__WorkloadRequest *command,
                              const char *name)
{
    const struct workload *service = state_workload(state, name);
    bool stops = command->kind == REQUEST(STOP);
    bool changed = (stops || command->kind == REQUEST(START)) && service->stopped != stops;
    if (stops) rollouts_record_stop(state, name);
    if (changed) {
        struct workload *next = workload_copy(service);
        next->stopped = stops;
        state_store_workload(state, next, stops ? "stop" : "start");
    }
    g_autoptr(GPtrArray) names = replica_names(state, name);
    for (guint i = 0; i < names->len; i++) {
        Brood__ChildRequest request = request_for(command, names->pdata[i]);
        struct apply_result result = {0};
        apply_child_request(state, &request, &result);
        changed = changed || result.changed;
        apply_result_clear(&result);
    }
    return changed;
}

/* ------------------------------------------------ requests that deploy something */

/* What a request does: it begins `draft`, and gives the count of `to` to the active rollouts if
 * `change`, which is one of theirs, is set. If all are NULL, there is nothing to do. */
struct intent {
    struct rollout *draft;
    const struct change *change;
    struct revision *to;
    GTree *secrets; /* the values that it sets, borrowed from the result; or NULL */
};

static void intent_clear(struct intent *intent)
{
    rollout_unref(intent->draft);
    revision_unref(intent->to);
}
#define intent_autoclear __attribute__((cleanup(intent_clear)))

static const char *verb_of(Brood__Rollout__Kind kind)
{
    if (kind == ROLLOUT_KIND(RELOAD)) return "reload";
    if (kind == ROLLOUT_KIND(SCALE)) return "scale";
    return kind == ROLLOUT_KIND(RESTART) ? "restart" : "change secrets of";
}

/* Adds the workload to the request's rollout. */
static bool plan_rollout(const struct state *state, const struct workload *workload,
                         const Brood__WorkloadRequest *command, Brood__Rollout__Kind kind,
                         struct intent *intent, struct fault *fault)
{
    const struct change *replaced = kind == ROLLOUT_KIND(SECRETS)
                                        ? state_change(state, workload->name)
                                        : state_change_in(state, LAYER_OPERATION, workload->name);
    if (!check_rollout_capacity(state, replaced, fault)) return false;
    if (intent->draft == NULL) intent->draft = rollout_draft(state, kind, command->pace);
    struct change *change = rollout_add_workload(intent->draft, workload);
    revision_set(&change->to, intent->to ?: workload->wanted);
    return true;
}

static bool check_stays(const struct workload *workload, const struct change *change,
                        struct fault *fault)
{
    if (change == NULL || change->to != NULL) return true;
    return fault_set(fault, FAULT_CONFLICT, "", "rollout %s is removing the %s '%s'",
                     change->rollout->head->id,
                     workload->wanted->count == COUNT_SINGLE ? "child" : "service", change->name);
}

static bool check_count(const struct state *state, const struct workload *service,
                        const Brood__WorkloadRequest *command, struct fault *fault)
{
    if (!command->has_count || command->count > LIMIT_MANIFEST_CHILDREN)
        return fault_set(fault, FAULT_INVALID, "/count",
                         "'count' must be an integer between 0 and %d", LIMIT_MANIFEST_CHILDREN);
    if (service->wanted->count == COUNT_ON_DEMAND)
        return fault_set(
            fault, FAULT_CONFLICT, "",
            "'%s' starts a worker for each key on demand, so it cannot be scaled; change "
            "on_demand.max_running in the manifest",
            service->name);
    if (service->wanted->count == COUNT_PER_NODE)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' has one replica on each matching node, so it cannot be scaled; "
                         "change its placement or its count in the manifest",
                         service->name);
    g_autofree char *last = replica_name(service->name, MAX(command->count, 1) - 1);
    if (!name_is_valid(last))
        return fault_set(fault, FAULT_INVALID, "/count",
                         "the name '%s' would exceed the limit of %d characters", last,
                         LIMIT_NAME_SIZE);
    struct replica_plan plan = {.field = "/count"};
    if (!plan_replicas(state, service->wanted->spec, (int32_t)command->count, &plan, fault))
        return false;
    struct capacity_request room = {service->wanted->spec->application, .joining = plan.missing,
                                    .field = "/count"};
    return check_supervisor_capacity(state, &room, fault) &&
           check_cluster_capacity(state, plan.missing, "/count", fault);
}

/* A pace would also apply to everything else that the amended rollout does. */
static bool check_keeps_pace(const struct change *change, const Brood__Pace *pace,
                             struct fault *fault)
{
    if (pace == NULL || !(pace->has_max_parallel || pace->has_stable_ms)) return true;
    fault_set(
        fault, FAULT_CONFLICT, "/pace",
        "'%s' is being deployed by %s, and this request cannot change the pace of that rollout",
        change->name, change->rollout->head->id);
    return fault_advise(fault, ADVICE_OMIT_PACE, NULL, NULL);
}

/* The restart or reload of the workload, or else its release; or NULL. */
static const struct change *change_to_amend(const struct state *state, const char *name)
{
    const struct change *change = state_change_in(state, LAYER_OPERATION, name);
    if (change != NULL && rollout_keeps_specs(change->rollout)) return change;
    return state_change_in(state, LAYER_RELEASE, name);
}

/* Whether scaling needs a rollout of its own, because the release would not carry it out now. */
static bool scales_beside(const struct state *state, const struct change *change)
{
    if (rollout_layer(change->rollout) == LAYER_OPERATION) return false;
    if (state_change_in(state, LAYER_OPERATION, change->name) != NULL) return true;
    return change->from != NULL && change->from->count >= 0 && !spec_is_job(change->from->spec) &&
           canary_holds(state, change);
}

static bool plan_scale(const struct state *state, const struct workload *service,
                       const Brood__WorkloadRequest *command, struct intent *intent,
                       struct fault *fault)
{
    if (service->wanted->count == COUNT_SINGLE)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' is a child, not a service; give it a 'count' in its manifest",
                         service->name);
    const struct change *change = state_change(state, service->name);
    if (!check_stays(service, change, fault)) return false;
    if (!check_count(state, service, command, fault)) return false;
    intent->to = revision_with_count(service->wanted, (int32_t)command->count);
    intent->change = change_to_amend(state, service->name);
    if (intent->change != NULL && !scales_beside(state, intent->change))
        return check_keeps_pace(intent->change, command->pace, fault);
    struct service_counts counts = state_service_counts(state, service);
    bool is_done = change == NULL && service->wanted->count == intent->to->count &&
                   counts.surplus == 0 && counts.replicas == counts.count &&
                   counts.ready == counts.count;
    return is_done || plan_rollout(state, service, command, ROLLOUT_KIND(SCALE), intent, fault);
}

static bool plan_restart(const struct state *state, const struct workload *workload,
                         const Brood__WorkloadRequest *command, struct intent *intent,
                         struct fault *fault)
{
    if (!check_can_operate(state, workload->name, ROLLOUT_KIND(RESTART), fault)) return false;
    const struct child_record *child = state_single_child(state, workload->name);
    if (child != NULL && !check_schedule_request(child, BROOD__CHILD_REQUEST__KIND__RESTART, fault))
        return false;
    if (workload->stopped) {
        fault_set(fault, FAULT_CONFLICT, "", "'%s' is stopped", workload->name);
        return fault_advise(fault, ADVICE_START, workload->name, NULL);
    }
    return plan_rollout(state, workload, command, ROLLOUT_KIND(RESTART), intent, fault);
}

static bool plan_reload(const struct state *state, const struct workload *workload,
                        const Brood__WorkloadRequest *command, struct intent *intent,
                        struct fault *fault)
{
    if (!check_can_operate(state, workload->name, ROLLOUT_KIND(RELOAD), fault)) return false;
    if (spec_is_job(workload->wanted->spec))
        return fault_set(
            fault, FAULT_CONFLICT, "",
            "'%s' is a job, so it has no rolling reload; reload its children individually",
            workload->name);
    if (!check_reaches_any(state, command, workload->name, fault)) return false;
    return plan_rollout(state, workload, command, ROLLOUT_KIND(RELOAD), intent, fault);
}

static struct secrets_request secrets_request_of(const Brood__WorkloadRequest *command,
                                                 bool changes_spec)
{
    return (struct secrets_request){.name = command->names[0],
                                    .by = command->by,
                                    .pace = command->pace,
                                    .force = command->force,
                                    .changes_spec = changes_spec};
}

/* command_merge_secrets has made the request's spec the workload's whole spec. */
static bool plan_secrets(const struct state *state, const struct workload *workload,
                         const Brood__WorkloadRequest *command, struct intent *intent,
                         struct fault *fault)
{
    const struct change *change = state_change(state, workload->name);
    if (!check_stays(workload, change, fault)) return false;
    if (intent->secrets == NULL) return true;
    const struct revision *wanted = workload->wanted;
    const struct spec *stored = wanted->spec;
    g_autoptr(spec_scope) spec = spec_new(command->spec);
    intent->to = workload_revise(workload, spec, wanted->count, wanted->rule, NULL);
    struct secrets_request request = secrets_request_of(command, !spec_equal(spec, stored));
    if (!secrets_check_request(state, &request, intent->secrets, fault)) return false;
    if (!request.changes_spec) return true;
    if (wanted->count != COUNT_SINGLE && adoption_doubts_spec(state, workload->name, stored, NULL))
        return fault_set(fault, FAULT_CONFLICT, "", "'%s': " REASON_DOWNGRADE, workload->name);
    g_autoptr(GPtrArray) replicas = workload_children(state, workload->name);
    EACH_POINTER (const struct child_record, replica, replicas) {
        if (child_is_in_doubt(replica))
            return fault_set(fault, FAULT_CONFLICT, "",
                             "the recovered spec of '%s' may be out of date: apply its current "
                             "manifest, with the new secrets",
                             replica->name);
        if ((spec_is_job(replica->spec) || replica->state != BROOD__CHILD_STATE__COMPLETED) &&
            !spec_equal(replica->spec, stored))
            return fault_set(
                fault, FAULT_CONFLICT, "",
                "'%s' has the spec of an earlier release, so changing the secrets would also "
                "roll out the newest release: apply or roll back '%s' first",
                replica->name, workload->name);
    }
    return plan_rollout(state, workload, command, ROLLOUT_KIND(SECRETS), intent, fault);
}

/* ---------------------------------------------------------------- all of it */

static bool has_finished(const struct state *state, const struct workload *workload)
{
    if (!spec_is_job(workload->wanted->spec) || workload->wanted->spec->scheduled) return false;
    g_autoptr(GPtrArray) children = workload_children(state, workload->name);
    EACH_POINTER (const struct child_record, child, children)
        if (child->state != BROOD__CHILD_STATE__COMPLETED &&
            child->state != BROOD__CHILD_STATE__FAILED)
            return false;
    return children->len > 0;
}

/* Stopping and starting an application must not run its migrations again. */
static bool applies_to(const struct state *state, const Brood__WorkloadRequest *command,
                       const struct workload *workload)
{
    bool is_job = spec_is_job(workload->wanted->spec) || workload->wanted->spec->scheduled;
    switch (command->kind) {
    case REQUEST(START):
    case REQUEST(STOP): return !has_finished(state, workload);
    case REQUEST(RESTART): return !is_job && !workload->stopped;
    case REQUEST(RELOAD):
    case REQUEST(SIGNAL):
        return !is_job && check_reaches_any(state, command, workload->name, &(struct fault){0});
    default: return true;
    }
}

void select_workloads(const struct state *state, const Brood__WorkloadRequest *command,
                      struct apply_result *result)
{
    g_autoptr(GPtrArray) names = request_workloads(state, command, &result->fault);
    result->workloads = g_ptr_array_new_with_free_func(g_free);
    result->skipped = g_ptr_array_new_with_free_func(g_free);
    EACH_POINTER (const char, name, names) {
        bool is_meant = strings_contain(command->names, command->n_names, name) ||
                        applies_to(state, command, state_workload(state, name));
        g_ptr_array_add(is_meant ? result->workloads : result->skipped, g_strdup(name));
    }
    /* A removal that is sent again finds the application empty. */
    const struct rollout *removal = names->len == 0 ? state_rollout(state, result->rollout) : NULL;
    for (size_t i = 0; removal != NULL && i < removal->change_count; i++)
        g_ptr_array_add(result->workloads, g_strdup(removal->changes[i].name));
}

void workloads_stop_all(struct state *state)
{
    Brood__WorkloadRequest stop = BROOD__WORKLOAD_REQUEST__INIT;
    stop.kind = REQUEST(STOP);
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_WORKLOAD (workload, walk_workloads(state, NULL))
        if (applies_to(state, &stop, workload)) g_ptr_array_add(names, g_strdup(workload->name));
    EACH_POINTER (const char, name, names)
        if (state_workload(state, name) != NULL) apply_to_replicas(state, &stop, name);
}

/* A workload that has been removed can still be purged. */
static bool is_for_removed(const struct state *state, const Brood__WorkloadRequest *command,
                           const char *name)
{
    if (command->kind != REQUEST(REMOVE) || !command->purge) return false;
    EACH_ROLLOUT (rollout, state, UINT64_MAX)
        if (rollout_find_change(rollout, name) != NULL) return true;
    g_autoptr(GPtrArray) applications = applications_listing(state, name);
    g_autoptr(GPtrArray) tables = key_tables_named(state, name);
    return applications->len > 0 || tables->len > 0;
}

static bool check_selection(const struct state *state, const Brood__WorkloadRequest *command,
                            struct apply_result *result)
{
    struct fault *fault = &result->fault;
    select_workloads(state, command, result);
    if (fault->code != FAULT_NONE) return false;
    size_t count = result->workloads->len + result->skipped->len, children = 0;
    if (count == 0)
        return fault_set(fault, FAULT_INVALID, "/names", "'names' or 'applications' is required");
    EACH_POINTER (const char, name, result->workloads) {
        if (state_workload(state, name) == NULL && !is_for_removed(state, command, name))
            return state_no_workload(state, name, fault);
        g_autoptr(GPtrArray) instances = workload_children(state, name);
        children += instances->len;
    }
    if (count > LIMIT_RELEASE_ENTRIES || (count > 1 && children > LIMIT_RELEASE_CHILDREN))
        return fault_set(fault, FAULT_LIMIT, "",
                         "the request would exceed the limit of %d workloads or %d children; "
                         "name some of the workloads separately",
                         LIMIT_RELEASE_ENTRIES, LIMIT_RELEASE_CHILDREN);
    if (result->workloads->len > 0 || command->kind == REQUEST(START) ||
        command->kind == REQUEST(STOP))
        return true;
    return fault_set(fault, FAULT_CONFLICT, "",
                     "application '%s' has no workload to which this request applies",
                     command->applications[0]);
}

static void set_result(const struct state *state, const char *name, struct apply_result *result)
{
    const struct workload *workload = state_workload(state, name);
    const struct child_record *child =
        state_service(state, name) == NULL ? state_single_child(state, name) : NULL;
    result->service = workload != NULL && child == NULL ? workload_ref(workload) : NULL;
    result->child = child != NULL ? child_ref(child) : NULL;
}

/* `name` need not exist if it is purged. */
static bool plan_workload(const struct state *state, const Brood__WorkloadRequest *command,
                          const char *name, struct intent *intent, struct fault *fault)
{
    const struct workload *workload = state_workload(state, name);
    if (!check_condition(command->condition, workload != NULL ? workload->modify_index : 0, fault))
        return false;
    if (command->kind == REQUEST(REMOVE))
        return command->purge || check_removal_capacity(state, name, fault);
    g_assert(workload != NULL);
    switch (command->kind) {
    case REQUEST(SCALE): return plan_scale(state, workload, command, intent, fault);
    case REQUEST(RESTART): return plan_restart(state, workload, command, intent, fault);
    case REQUEST(RELOAD): return plan_reload(state, workload, command, intent, fault);
    case REQUEST(SECRETS): return plan_secrets(state, workload, command, intent, fault);
    default: return check_reaches_any(state, command, name, fault);
    }
}

static bool check_dependents(const struct state *state, const Brood__WorkloadRequest *command,
                             const struct rollout *draft, struct apply_result *result)
{
    if (command->kind == REQUEST(STOP) || command->kind == REQUEST(REMOVE))
        return check_no_dependents(state, result->workloads, result->workloads, result);
    if (command->kind != REQUEST(RESTART)) return true;
    g_autoptr(GPtrArray) interrupted = g_ptr_array_new();
    EACH_IN (const struct change, change, draft->changes, draft->change_count)
        if (change_interrupts(change)) g_ptr_array_add(interrupted, change->name);
    return check_no_dependents(state, interrupted, result->workloads, result);
}

static void plan_purge_of_removed(const struct state *state, const char *name, GPtrArray *plan)
{
    g_autoptr(GPtrArray) tables = key_tables_named(state, name);
    Brood__PlanStep *step = NULL;
    EACH_POINTER (const struct key_table, table, tables) {
        if (!removed_table_has_data(table)) continue;
        if (step == NULL) {
            step = plan_step_new(name, "delete");
            step->data = g_strdup("discarded");
            g_ptr_array_add(plan, step);
        }
        if (table->head->kind == TABLE(REMOVED_KEYS) || table->head->kind == TABLE(REMOVED_SINGLY))
            MESSAGE_SET(step, keys, step->keys + (uint32_t)name_set_count(table->keys));
    }
}

static GPtrArray *plan_removal(const struct state *state, const Brood__WorkloadRequest *command,
                               const GPtrArray *names)
{
    GPtrArray *plan = g_ptr_array_new_with_free_func(message_free);
    EACH_POINTER (char, name, names) {
        if (state_workload(state, name) == NULL) plan_purge_of_removed(state, name, plan);
        else change_preview(state, &(struct change){.name = name}, ROLLOUT_KIND(REMOVE), plan);
    }
    EACH_POINTER (Brood__PlanStep, step, plan) {
        const struct key_table *removed =
            command->purge ? removed_keys_of(state, step->name) : NULL;
        if (removed != NULL)
            MESSAGE_SET(step, keys, step->keys + (uint32_t)name_set_count(removed->keys));
        if (!command->purge || (step->data == NULL && removed == NULL)) continue;
        string_set(&step->data, "discarded");
        step->has_kept_ms = false;
    }
    return plan;
}

static bool check(const struct state *state, const Brood__WorkloadRequest *command,
                  struct apply_result *result, struct intent *intent)
{
    struct fault *fault = &result->fault;
    bool is_for_one = command->n_names == 1 && command->n_applications == 0;
    if (!is_for_one && (command->kind == REQUEST(SCALE) || command->kind == REQUEST(SECRETS)))
        return fault_set(fault, FAULT_INVALID, "/names", "this request takes exactly one workload");
    if (!check_selection(state, command, result)) return false;
    if (is_for_one) set_result(state, command->names[0], result);
    if (!check_pace(command->pace, fault)) return false;
    if (!author_check(command->by, fault)) return false;
    if (command->kind == REQUEST(SECRETS)) intent->secrets = result->secrets;
    g_autoptr(GPtrArray) names = workloads_in_order(state, result->workloads);
    EACH_POINTER (const char, name, names)
        if (!plan_workload(state, command, name, intent, fault)) return false;
    if (command->kind == REQUEST(REMOVE)) result->plan = plan_removal(state, command, names);
    if (intent->draft != NULL) rollout_describe(intent->draft, verb_of(intent->draft->head->kind));
    result->changed = (command->kind != REQUEST(SCALE) && command->kind != REQUEST(SECRETS)) ||
                      intent->draft != NULL || intent->change != NULL ||
                      secrets_have_changes(intent->secrets);
    return command->force || check_dependents(state, command, intent->draft, result);
}

bool check_workload_request(const struct state *state, const Brood__WorkloadRequest *command,
                            struct apply_result *result)
{
    intent_autoclear struct intent intent = {0};
    if (!check(state, command, result, &intent)) return false;
    if (result->plan == NULL) result->plan = g_ptr_array_new_with_free_func(message_free);
    if (intent.draft != NULL) {
        rollout_preview(state, intent.draft, result->plan);
    } else if (intent.change != NULL) {
        struct change amended = {.name = command->names[0], .to = intent.to};
        change_preview(state, &amended, ROLLOUT_KIND(SCALE), result->plan);
    }
    return true;
}

/* Gives the count to both sides of each change, so that it survives a promotion and a rollback.
 * Returns the number of the rollout that carries it out. */
static uint64_t amend_count(struct state *state, const char *name, struct intent *intent)
{
    uint64_t number = intent->change->rollout->head->create_index;
    for (enum layer layer = 0; layer < LAYERS; layer++) {
        const struct change *found = state_change_in(state, layer, name);
        if (found == NULL || found->rollout->head->kind == ROLLOUT_KIND(SCALE)) continue;
        struct change *change = change_edit(state, found);
        if (change->from != NULL && change->from->count >= 0) {
            g_autoptr(revision_scope) from = revision_with_count(change->from, intent->to->count);
            revision_set(&change->from, from);
        }
        revision_set(&change->to, intent->to);
        change->rollout->progress_index = state->index;
        canary_follow_count(state, change);
        change_amend(state, change);
        change_put_workload(state, change);
    }
    return intent->draft != NULL ? rollout_begin(state, g_steal_pointer(&intent->draft)) : number;
}

static void apply_secrets(struct state *state, const Brood__WorkloadRequest *command,
                          struct intent *intent, struct apply_result *result)
{
    struct secrets_request request = secrets_request_of(command, intent->draft != NULL);
    result->rollout =
        secrets_apply_request(state, &request, intent->secrets, g_steal_pointer(&intent->draft));
    secrets_claim(state, command->spec);
    if (result->rollout == state->index) result->changed = true;
}

/* Stops that begin in one command are ordered by stops_advance. */
static void apply_at_once(struct state *state, const Brood__WorkloadRequest *command,
                          struct apply_result *result)
{
    if (command->kind == REQUEST(REMOVE) && !command->purge) {
        result->rollout = workloads_remove(state, result->workloads);
        return;
    }
    result->changed = command->kind == REQUEST(REMOVE);
    EACH_POINTER (const char, name, result->workloads) {
        if (command->kind == REQUEST(REMOVE)) workload_purge(state, name);
        else result->changed |= apply_to_replicas(state, command, name);
    }
    if (command->kind == REQUEST(START)) suspend_early_starts(state, result->workloads);
}

void apply_workload_request(struct state *state, const Brood__WorkloadRequest *command,
                            struct apply_result *result)
{
    intent_autoclear struct intent intent = {0};
    if (!check(state, command, result, &intent)) return;
    if (!result->changed && intent.secrets == NULL) return;
    if (intent.draft != NULL) intent.draft->head->by = g_strdup(command->by);
    if (intent.secrets != NULL) apply_secrets(state, command, &intent, result);
    else if (intent.change != NULL)
        result->rollout = amend_count(state, command->names[0], &intent);
    else if (intent.draft != NULL)
        result->rollout = rollout_begin(state, g_steal_pointer(&intent.draft));
    else apply_at_once(state, command, result);
    if (command->discard_state && result->rollout != 0)
        rollout_discard_states(state, result->rollout);
}
