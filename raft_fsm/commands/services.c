/* services.c — an operator's requests for a workload, with or without a count. */
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/due_runs.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/removal.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/service_changes.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/services_internal.h"
#include <string.h>

#define REQUEST(kind) BROOD__SERVICE_REQUEST__KIND__##kind

/* ------------------------------------------------ requests for all replicas */

static bool is_for_all_replicas(Brood__ServiceRequest__Kind kind)
{
    return kind == REQUEST(START) || kind == REQUEST(STOP) || kind == REQUEST(SIGNAL);
}

static Brood__ChildRequest request_for(const Brood__ServiceRequest *command, char *replica)
{
    static const Brood__ChildRequest__Kind kinds[] = {
        [REQUEST(START)] = BROOD__CHILD_REQUEST__KIND__START,
        [REQUEST(STOP)] = BROOD__CHILD_REQUEST__KIND__STOP,
        [REQUEST(SIGNAL)] = BROOD__CHILD_REQUEST__KIND__SIGNAL,
        [REQUEST(RELOAD)] = BROOD__CHILD_REQUEST__KIND__RELOAD};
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
    if (state_service(state, service) == NULL) g_ptr_array_add(names, g_strdup(service));
    else
        EACH_CHILD (replica, walk_replicas(state, service, NULL))
            if (!replica->removing) g_ptr_array_add(names, g_strdup(replica->name));
    return names;
}

/* A signal or a reload is refused only if no replica can receive it. */
static bool check_reaches_any(const struct state *state, const Brood__ServiceRequest *command,
                              struct fault *fault)
{
    if (state_service(state, command->name) != NULL &&
        (command->kind == REQUEST(START) || command->kind == REQUEST(STOP)))
        return true;
    g_autoptr(GPtrArray) names = replica_names(state, command->name);
    struct fault first;
    fault_set(&first, FAULT_CONFLICT, "", "the service '%s' has no replicas", command->name);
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

static bool apply_to_replicas(struct state *state, const Brood__ServiceRequest *command)
{
    const struct service_record *service = state_service(state, command->name);
    bool stops = command->kind == REQUEST(STOP);
    bool changed =
        service != NULL && (stops || command->kind == REQUEST(START)) && service->stopped != stops;
    if (stops) deployments_note_stop(state, command->name);
    if (changed) {
        struct service_record *next = service_copy(service);
        next->stopped = stops;
        state_store_service(state, next, stops ? "stop" : "start");
    }
    g_autoptr(GPtrArray) names = replica_names(state, command->name);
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

/* What a request does: it begins `draft`, or amends `change`, or rolls `change`'s deployment back.
 * If all are NULL, there is nothing to do. */
struct intent {
    struct deployment *draft;
    const struct change *change;
    struct spec *target; /* of the amendment; NULL: the deployment is rolled back */
    int32_t count;
};

static void intent_clear(struct intent *intent)
{
    deployment_unref(intent->draft);
    spec_unref(intent->target);
}

static const char *verb_of(Brood__Deployment__Kind kind)
{
    if (kind == DEPLOYMENT_KIND(RELOAD)) return "reload";
    return kind == DEPLOYMENT_KIND(RESTART) ? "restart" : "change secrets of";
}

static bool plan_deployment(const struct state *state, const struct workload *workload,
                            const Brood__ServiceRequest *command, Brood__Deployment__Kind kind,
                            struct intent *intent, struct fault *fault)
{
    if (!check_deployment_room(state, state_change(state, workload->name), fault)) return false;
    struct deployment *draft = intent->draft = workload_draft(state, workload, kind, command->pace);
    draft->changes[0].target = spec_ref(intent->target);
    draft->changes[0].count = intent->count;
    draft->head->message = kind == DEPLOYMENT_KIND(SCALE)
                               ? g_strdup_printf("scale '%s' to %d", workload->name, intent->count)
                               : g_strdup_printf("%s '%s'", verb_of(kind), workload->name);
    return true;
}

static bool check_stays(const struct workload *workload, const struct change *change,
                        struct fault *fault)
{
    return change == NULL ||
           (change->target != NULL &&
            (change->target->service != NULL || workload->child != NULL)) ||
           fault_set(fault, FAULT_CONFLICT, "", "deployment %s is removing the %s '%s'",
                     change->deployment->head->id, workload->child != NULL ? "child" : "service",
                     change->name);
}

static bool check_count(const struct state *state, const struct service_record *service,
                        const Brood__ServiceRequest *command, struct fault *fault)
{
    if (!command->has_count || command->count > LIMIT_MANIFEST_CHILDREN)
        return fault_set(fault, FAULT_INVALID, "/count",
                         "'count' must be an integer between 0 and %d", LIMIT_MANIFEST_CHILDREN);
    if (service->count == COUNT_ON_DEMAND)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' starts its workers on demand, so it cannot be scaled; change "
                         "on_demand.max_running in the manifest",
                         service->name);
    if (service->count == COUNT_PER_NODE)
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
    if (!plan_replicas(state, service->spec, (int32_t)command->count, &plan, fault)) return false;
    struct room_request room = {service->spec->supervisor, .joining = plan.missing,
                                .field = "/count"};
    return check_supervisor_room(state, &room, fault) &&
           check_cluster_room(state, plan.missing, "/count", fault);
}

/* A pace would also apply to everything else that the amended deployment does. */
static bool check_keeps_pace(const struct change *change, const Brood__Pace *pace,
                             struct fault *fault)
{
    return pace == NULL || !(pace->has_max_parallel || pace->has_stable_ms) ||
           fault_set(fault, FAULT_CONFLICT, "/pace",
                     "'%s' is being deployed by %s, and this request cannot change the pace of "
                     "that deployment: omit --rolling and --stable ('pace' in the API), or "
                     "abort the deployment",
                     change->name, change->deployment->head->id);
}

static bool plan_scale(const struct state *state, const struct workload *workload,
                       const Brood__ServiceRequest *command, struct intent *intent,
                       struct fault *fault)
{
    const struct service_record *service = workload->service;
    if (service == NULL)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' is a child, not a service; give it a 'count' in its manifest",
                         workload->name);
    const struct change *change = state_change(state, service->name);
    if (!check_stays(workload, change, fault) || !check_count(state, service, command, fault))
        return false;
    intent->target = spec_ref(service->spec);
    intent->count = (int32_t)command->count;
    if (change != NULL && change->deployment->head->kind != DEPLOYMENT_KIND(SCALE)) {
        intent->change = change;
        return check_keeps_pace(change, command->pace, fault);
    }
    struct service_counts counts = state_service_counts(state, service);
    bool is_done = change == NULL && service->count == intent->count && counts.surplus == 0 &&
                   counts.replicas == counts.count && counts.ready == counts.count;
    return is_done ||
           plan_deployment(state, workload, command, DEPLOYMENT_KIND(SCALE), intent, fault);
}

static bool plan_restart(const struct state *state, const struct workload *workload,
                         const Brood__ServiceRequest *command, struct intent *intent,
                         struct fault *fault)
{
    const struct change *change = state_change(state, workload->name);
    if (change != NULL && !deployment_keeps_specs(change->deployment) &&
        !deployment_only_watches(change->deployment) &&
        change->deployment->head->kind != DEPLOYMENT_KIND(SCALE))
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' is being deployed by %s: wait for that deployment, or abort it",
                         workload->name, change->deployment->head->id);
    if (workload->child != NULL &&
        !check_schedule_request(workload->child, BROOD__CHILD_REQUEST__KIND__RESTART, fault))
        return false;
    if (workload->stopped)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' is stopped; run 'brood start %s' to start it", workload->name,
                         workload->name);
    intent->target = spec_ref(workload->newest.spec);
    intent->count = workload->count;
    return check_stays(workload, change, fault) &&
           plan_deployment(state, workload, command, DEPLOYMENT_KIND(RESTART), intent, fault);
}

/* A reload does not supersede a restart, which would leave some of the old processes running. */
static bool plan_reload(const struct state *state, const struct workload *workload,
                        const Brood__ServiceRequest *command, struct intent *intent,
                        struct fault *fault)
{
    const struct change *change = state_change(state, workload->name);
    if (change != NULL && change->deployment->head->kind != DEPLOYMENT_KIND(RELOAD) &&
        change->deployment->head->kind != DEPLOYMENT_KIND(SCALE) &&
        !deployment_only_watches(change->deployment))
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' is being deployed by %s: wait for that deployment, or abort it",
                         workload->name, change->deployment->head->id);
    if (spec_is_job(workload->newest.spec))
        return fault_set(
            fault, FAULT_CONFLICT, "",
            "'%s' is a job, so it has no rolling reload; reload its children individually",
            workload->name);
    if (!check_stays(workload, change, fault)) return false;
    if (!check_reaches_any(state, command, fault)) return false;
    intent->target = spec_ref(workload->newest.spec);
    intent->count = workload->count;
    return plan_deployment(state, workload, command, DEPLOYMENT_KIND(RELOAD), intent, fault);
}

/* The template with the request's secrets; NULL with a fault. */
static struct spec *with_secrets(const struct state *state, const struct spec *stored,
                                 const Brood__ChildSpec *request, struct fault *fault)
{
    if (request == NULL) return spec_ref(stored);
    message_autofree Brood__ChildSpec *old = spec_unpack(stored), *next = spec_unpack(stored);
    message_autofree Brood__ChildSpec *given = message_copy(&request->base);
    secrets_swap(next, given);
    return secrets_merge(next, old, state->stamp_ms, fault) ? spec_new(next) : NULL;
}

/* Whether the child's history can hold the specs before and after the amendment. */
static bool has_room_for_pending(const struct child_record *child, const struct intent *intent)
{
    const struct lineage largest = {.at_ms = UINT64_MAX, .deployment = UINT64_MAX};
    g_auto(generation_scope) latest = {0};
    generation_advance(&latest, intent->change->target, largest);
    generation_advance(&latest, intent->target, largest);
    generation_advance(&latest, child->spec, largest);
    g_autoptr(GArray) kept = history_list(&latest);
    return history_find(kept, 1) != NULL;
}

/* The new secrets must become a revision, or a rollback would lose them. A rollback that is under
 * way leaves jobs alone, so it would never deliver them. */
static bool check_can_amend(const struct workload *workload, const struct intent *intent,
                            struct fault *fault)
{
    const struct change *change = intent->change;
    return ((workload->child == NULL || has_room_for_pending(workload->child, intent)) &&
            !(change_is_job(change) && deployment_is_rollback(change->deployment))) ||
           fault_set(fault, FAULT_CONFLICT, "",
                     "'%s' is being deployed by %s: wait for that deployment, or abort it",
                     change->name, change->deployment->head->id);
}

static bool plan_secrets(const struct state *state, const struct workload *workload,
                         const Brood__ServiceRequest *command, struct intent *intent,
                         struct fault *fault)
{
    const struct change *change = state_change(state, workload->name);
    if (!check_stays(workload, change, fault)) return false;
    g_auto(generation_scope) latest = generation_latest(&workload->newest);
    bool is_changing = change != NULL && !deployment_keeps_specs(change->deployment);
    const struct spec *stored = is_changing ? change->target : latest.spec;
    intent->target = with_secrets(state, stored, command->spec, fault);
    intent->count = workload->count;
    if (intent->target == NULL) return false;
    if (spec_equal(intent->target, stored)) return true;
    if (workload->service != NULL && adoption_doubts_spec(state, workload->name, stored, NULL))
        return fault_set(fault, FAULT_CONFLICT, "", "'%s': " REASON_DOWNGRADE, workload->name);
    /* A first release could not roll the secret back. */
    if (change != NULL && !deployment_only_watches(change->deployment) &&
        change->deployment->head->kind != DEPLOYMENT_KIND(SCALE) &&
        !deployment_keeps_specs(change->deployment)) {
        intent->change = change;
        return check_can_amend(workload, intent, fault);
    }
    g_autoptr(GPtrArray) replicas = workload_children(state, workload->name);
    EACH_POINTER (const struct child_record, replica, replicas) {
        if (child_is_in_doubt(replica))
            return fault_set(fault, FAULT_CONFLICT, "",
                             "the recovered spec of '%s' may be out of date: apply its current "
                             "manifest, with the new secrets",
                             replica->name);
        if ((spec_is_job(replica->spec) || replica->state != BROOD__CHILD_STATE__COMPLETED) &&
            !spec_is_same_release(replica->spec, latest.spec))
            return fault_set(
                fault, FAULT_CONFLICT, "",
                "'%s' has an earlier revision than its service, so changing the secrets would also "
                "roll out the newest revision: apply or roll back '%s' first",
                replica->name, workload->name);
    }
    return plan_deployment(state, workload, command, DEPLOYMENT_KIND(SECRETS), intent, fault);
}

const struct deployment *service_request_reverses(const struct state *state,
                                                  const Brood__ServiceRequest *command)
{
    const struct change *change = state_change(state, command->name);
    if (command->kind != REQUEST(ROLLBACK) || command->has_revision || change == NULL) return NULL;
    if (change->deployment->head->kind == DEPLOYMENT_KIND(REMOVE)) return NULL;
    bool is_under_way = deployment_is_rollback(change->deployment);
    return is_under_way || (change->before != NULL && !change_is_irreversible(change) &&
                            !spec_is_same_release(change->before, change->target))
               ? change->deployment
               : NULL;
}

static bool plan_rollback(const struct state *state, const Brood__ServiceRequest *command,
                          struct intent *intent, struct fault *fault)
{
    const struct deployment *active = service_request_reverses(state, command);
    for (size_t i = 0; command->discard_state && active != NULL && i < active->change_count; i++)
        if (!active->changes[i].unchanged && strcmp(active->changes[i].name, command->name) != 0)
            return fault_set(fault, FAULT_CONFLICT, "/discard_state",
                             "this would also discard the state of '%s'; to do that, run 'brood "
                             "rollback %s --discard-state'",
                             active->changes[i].name, active->head->id);
    if (active != NULL) intent->change = state_change(state, command->name);
    else intent->draft = rollback_of_workload(state, command, fault);
    return intent->change != NULL || intent->draft != NULL;
}

/* ---------------------------------------------------------------- all of it */

/* A workload that has been removed can still be restored or purged. */
static bool is_for_removed(const struct state *state, const Brood__ServiceRequest *command)
{
    if (command->kind != REQUEST(REMOVE)) return command->kind == REQUEST(ROLLBACK);
    g_autoptr(GPtrArray) changes = workload_stored_changes(state, command->name);
    return command->purge && changes->len > 0;
}

static void set_result(const struct workload *workload, struct apply_result *result)
{
    service_unref(result->service);
    child_unref(result->child);
    result->service = workload->service != NULL ? service_ref(workload->service) : NULL;
    result->child = workload->child != NULL ? child_ref(workload->child) : NULL;
}

static bool check(const struct state *state, const Brood__ServiceRequest *command,
                  struct apply_result *result, struct intent *intent)
{
    struct fault *fault = &result->fault;
    struct workload workload;
    if (!state_workload(state, command->name, &workload) && !is_for_removed(state, command))
        return state_no_workload(state, command->name, fault);
    set_result(&workload, result);
    if (!check_condition(command->condition, workload.modify_index, fault) ||
        !check_pace(command->pace, fault) || !author_check(command->by, fault))
        return false;
    switch (command->kind) {
    case REQUEST(REMOVE): return command->purge || check_removal_room(state, command->name, fault);
    case REQUEST(SCALE): return plan_scale(state, &workload, command, intent, fault);
    case REQUEST(RESTART): return plan_restart(state, &workload, command, intent, fault);
    case REQUEST(RELOAD): return plan_reload(state, &workload, command, intent, fault);
    case REQUEST(SECRETS): return plan_secrets(state, &workload, command, intent, fault);
    case REQUEST(ROLLBACK): return plan_rollback(state, command, intent, fault);
    default: return check_reaches_any(state, command, fault);
    }
}

static bool has_effect(const Brood__ServiceRequest *command, const struct intent *intent)
{
    return intent->draft != NULL || intent->change != NULL || command->kind == REQUEST(REMOVE) ||
           is_for_all_replicas(command->kind);
}

static GPtrArray *preview(const struct state *state, const Brood__ServiceRequest *command,
                          const struct intent *intent)
{
    GPtrArray *plan = g_ptr_array_new_with_free_func(message_free);
    if (intent->draft != NULL) {
        deployment_preview(state, intent->draft, false, plan);
    } else if (intent->change != NULL && intent->target == NULL) {
        const struct deployment *active = intent->change->deployment;
        deployment_preview(state, active, !deployment_is_rollback(active), plan);
    } else if (intent->change != NULL) {
        struct change amended = {
            .name = command->name, .target = intent->target, .count = intent->count};
        bool scales = command->kind == REQUEST(SCALE);
        change_preview(state, &amended, scales ? DEPLOYMENT_KIND(SCALE) : DEPLOYMENT_KIND(SECRETS),
                       plan);
    }
    return plan;
}

bool check_service_request(const struct state *state, const Brood__ServiceRequest *command,
                           struct apply_result *result)
{
    struct intent intent = {0};
    bool is_valid = check(state, command, result, &intent);
    result->changed = is_valid && has_effect(command, &intent);
    if (is_valid) result->plan = preview(state, command, &intent);
    intent_clear(&intent);
    return is_valid;
}

/* Returns the number of the deployment. */
static uint64_t change_deployment(struct state *state, const Brood__ServiceRequest *command,
                                  const struct intent *intent)
{
    struct change *change = change_edit(state, intent->change);
    struct deployment *deployment = change->deployment;
    if (intent->target == NULL) {
        deployment_roll_back(state, deployment, command->pace, deployment_is_rollback(deployment));
        return deployment->head->create_index;
    }
    if (intent->count != change->count) change->count_before = intent->count; /* it stays */
    deployment->progress_index = state->revision;
    if (intent->target->service == NULL) {
        /* A rollback recognises a change of secrets by two revisions that differ in nothing else.
         */
        struct service_settings settings = {.spec = change->target,
                                            .deployment = deployment->head->create_index,
                                            .returns_to = change->returns_to};
        child_put_revision(state, change->name, &settings);
        settings.spec = intent->target;
        settings.returns_to = 0;
        child_put_revision(state, change->name, &settings);
    }
    change->returns_to = 0;
    change_amend(state, change, intent->target, intent->count);
    return deployment->head->create_index;
}

void apply_service_request(struct state *state, const Brood__ServiceRequest *command,
                           struct apply_result *result)
{
    struct intent intent = {0};
    if (check(state, command, result, &intent) && has_effect(command, &intent)) {
        result->changed = true;
        if (intent.draft != NULL) intent.draft->head->by = g_strdup(command->by);
        if (intent.draft != NULL)
            result->deployment = deployment_begin(state, g_steal_pointer(&intent.draft));
        else if (intent.change != NULL)
            result->deployment = change_deployment(state, command, &intent);
        else if (command->kind != REQUEST(REMOVE))
            result->changed = apply_to_replicas(state, command);
        else if (command->purge) workload_purge(state, command->name);
        else result->deployment = workload_remove(state, command->name);
        if (command->discard_state) deployment_discard_states(state, result->deployment);
        struct workload workload;
        state_workload(state, command->name, &workload);
        set_result(&workload, result);
    }
    intent_clear(&intent);
}
