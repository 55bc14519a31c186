/* services.c — an operator's requests for a service, and the checks that its replicas have room. */
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/admission.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/service_changes.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/services_internal.h"
#include <string.h>

#define REQUEST(kind) BROOD__SERVICE_REQUEST__KIND__##kind

/* ------------------------------------------------ requests for all replicas */

static bool is_for_all_replicas(Brood__ServiceRequest__Kind kind)
{
    return kind == REQUEST(START) || kind == REQUEST(STOP) || kind == REQUEST(SIGNAL) ||
           kind == REQUEST(RELOAD);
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
    return request;
}

static bool collect_name(const struct child_record *replica, void *names)
{
    if (!replica->removing) g_ptr_array_add(names, g_strdup(replica->name));
    return true;
}

static GPtrArray *replica_names(const struct state *state, const char *service)
{
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    state_each_replica(state, service, NULL, collect_name, names);
    return names;
}

/* A signal or a reload goes to the replicas that run, and is refused only if it reaches none. */
static bool check_reaches_any(const struct state *state, const Brood__ServiceRequest *command,
                              struct fault *fault)
{
    if (command->kind == REQUEST(START) || command->kind == REQUEST(STOP)) return true;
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
    bool changed = (stops || command->kind == REQUEST(START)) && service->stopped != stops;
    /* The stop would count as a failure, whose rollback removes a service that is new. */
    const struct change *change = state_change(state, command->name);
    if (stops && change != NULL && change->before == NULL)
        deployments_note_write(state, command->name);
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

/* Without a policy of its own, a service is changed one replica at a time. */
static bool plan_deployment(const struct state *state, const struct service_record *service,
                            const Brood__ServiceRequest *command, Brood__Deployment__Kind kind,
                            struct intent *intent, struct fault *fault)
{
    if (!check_deployment_room(state, state_change(state, service->name), fault)) return false;
    Brood__UpdatePolicy update = BROOD__UPDATE_POLICY__INIT;
    if (service->update != NULL) update = *service->update;
    else MESSAGE_SET(&update, stable_ms, plain_update_policy().stable_ms);
    /* Do not roll back a count just because a replica is slow to find a node. */
    if (kind == DEPLOYMENT_KIND(SCALE)) MESSAGE_SET(&update, on_failure, ON_FAILURE(CONTINUE));
    struct deployment *draft = intent->draft =
        deployment_draft(state, kind, &update, command->pace);
    draft->gradual = true;
    draft->head->supervisor = g_strdup(service->spec->supervisor);
    draft->head->owner = g_strdup(service->spec->owner);
    draft->head->message =
        kind == DEPLOYMENT_KIND(SCALE)
            ? g_strdup_printf("scale '%s' to %d", service->name, intent->count)
            : g_strdup_printf("%s '%s'",
                              kind == DEPLOYMENT_KIND(RESTART) ? "restart" : "change secrets of",
                              service->name);
    Brood__EntryRule rule = BROOD__ENTRY_RULE__INIT;
    rule.name = command->name;
    MESSAGE_SET(&rule, start_first, service->start_first);
    deployment_add_change(draft, &(struct change){.name = command->name,
                                                  .rule = &rule,
                                                  .target = intent->target,
                                                  .before = service->spec,
                                                  .count = intent->count,
                                                  .count_before = service->count,
                                                  .revision_before = service->revision});
    return true;
}

static bool check_stays(const struct change *change, struct fault *fault)
{
    return change == NULL || (change->target != NULL && change->target->service != NULL) ||
           fault_set(fault, FAULT_CONFLICT, "", "deployment %s is removing the service '%s'",
                     change->deployment->head->id, change->name);
}

static bool check_count(const struct state *state, const struct service_record *service,
                        const Brood__ServiceRequest *command, struct fault *fault)
{
    if (!command->has_count || command->count > LIMIT_MANIFEST_CHILDREN)
        return fault_set(fault, FAULT_INVALID, "/count",
                         "'count' must be an integer between 0 and %d", LIMIT_MANIFEST_CHILDREN);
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

static bool plan_scale(const struct state *state, const struct service_record *service,
                       const Brood__ServiceRequest *command, struct intent *intent,
                       struct fault *fault)
{
    const struct change *change = state_change(state, service->name);
    if (!check_stays(change, fault) || !check_count(state, service, command, fault)) return false;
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
           plan_deployment(state, service, command, DEPLOYMENT_KIND(SCALE), intent, fault);
}

static bool plan_restart(const struct state *state, const struct service_record *service,
                         const Brood__ServiceRequest *command, struct intent *intent,
                         struct fault *fault)
{
    const struct change *change = state_change(state, service->name);
    if (change != NULL && change->deployment->head->kind != DEPLOYMENT_KIND(RESTART) &&
        change->deployment->gradual && change->deployment->head->kind != DEPLOYMENT_KIND(SCALE))
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' is being deployed by %s: wait for that deployment, or abort it",
                         service->name, change->deployment->head->id);
    if (service->stopped)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "the service '%s' is stopped; run 'brood start %s' to start it",
                         service->name, service->name);
    intent->target = spec_ref(service->spec);
    intent->count = service->count;
    return check_stays(change, fault) &&
           plan_deployment(state, service, command, DEPLOYMENT_KIND(RESTART), intent, fault);
}

/* The template with the request's secrets; NULL with a fault. */
static struct spec *with_secrets(const struct state *state, const struct spec *stored,
                                 const Brood__ChildSpec *request, struct fault *fault)
{
    if (request == NULL) return spec_ref(stored);
    message_autofree Brood__ChildSpec *old = spec_unpack(stored), *next = spec_unpack(stored);
    message_autofree Brood__ChildSpec *given = message_copy(&request->base);
    secrets_swap(next, given);
    return secrets_merge(next, old, state->at_ms, fault) ? spec_new(next) : NULL;
}

static bool plan_secrets(const struct state *state, const struct service_record *service,
                         const Brood__ServiceRequest *command, struct intent *intent,
                         struct fault *fault)
{
    const struct change *change = state_change(state, service->name);
    if (!check_stays(change, fault)) return false;
    intent->target = with_secrets(state, service->spec, command->spec, fault);
    intent->count = service->count;
    if (intent->target == NULL) return false;
    if (spec_equal(intent->target, service->spec)) return true;
    /* A deployment that is not gradual would restart all replicas at once. */
    if (change != NULL && change->deployment->gradual &&
        change->deployment->head->kind != DEPLOYMENT_KIND(SCALE) &&
        change->deployment->head->kind != DEPLOYMENT_KIND(RESTART)) {
        intent->change = change;
        return true;
    }
    g_autoptr(GPtrArray) replicas = workload_children(state, service->name);
    for (guint i = 0; i < replicas->len; i++) {
        const struct child_record *replica = replicas->pdata[i];
        if (replica_is_outdated(service, replica) &&
            !spec_is_same_release(replica->spec, service->spec))
            return fault_set(
                fault, FAULT_CONFLICT, "",
                "'%s' has an earlier revision than its service, so changing the secrets would also "
                "roll out the newest revision: apply or roll back '%s' first",
                replica->name, service->name);
    }
    return plan_deployment(state, service, command, DEPLOYMENT_KIND(SECRETS), intent, fault);
}

const struct deployment *service_request_reverses(const struct state *state,
                                                  const Brood__ServiceRequest *command)
{
    const struct change *change = state_change(state, command->name);
    if (command->kind != REQUEST(ROLLBACK) || command->has_revision || change == NULL) return NULL;
    bool is_under_way = deployment_is_rollback(change->deployment);
    return is_under_way || (change->before != NULL && !change_is_irreversible(change) &&
                            !spec_is_same_release(change->before, change->target))
               ? change->deployment
               : NULL;
}

static bool plan_rollback(const struct state *state, const Brood__ServiceRequest *command,
                          struct intent *intent, struct fault *fault)
{
    if (service_request_reverses(state, command) != NULL)
        intent->change = state_change(state, command->name);
    else intent->draft = rollback_of_workload(state, command, fault);
    return intent->change != NULL || intent->draft != NULL;
}

/* ---------------------------------------------------------------- all of it */

static bool refuse_name(const struct state *state, const char *name, struct fault *fault)
{
    const struct child_record *child = state_child(state, name);
    if (child == NULL || child->removing)
        return fault_set(fault, FAULT_NOT_FOUND, "", "service '%s' not found", name);
    if (child->spec->service != NULL)
        return fault_set(
            fault, FAULT_NOT_FOUND, "",
            "service '%s' not found: that is the name of a replica of the service '%s'", name,
            child->spec->service);
    return fault_set(fault, FAULT_NOT_FOUND, "",
                     "service '%s' not found: that is the name of a single child; set 'count' in "
                     "its manifest to make it a service",
                     name);
}

static bool check(const struct state *state, const Brood__ServiceRequest *command,
                  struct apply_result *result, struct intent *intent)
{
    struct fault *fault = &result->fault;
    struct workload workload;
    if (!state_workload(state, command->name, &workload) ||
        (workload.service == NULL && command->kind != REQUEST(ROLLBACK)))
        return refuse_name(state, command->name, fault);
    const struct service_record *service = workload.service;
    if (service != NULL) result->service = service_ref(service);
    if (!check_condition(command->condition,
                         service != NULL ? service->modify_index : workload.child->modify_index,
                         fault) ||
        !check_pace(command->pace, fault) || !author_check(command->by, fault))
        return false;
    switch (command->kind) {
    case REQUEST(REMOVE): return true;
    case REQUEST(SCALE): return plan_scale(state, service, command, intent, fault);
    case REQUEST(RESTART): return plan_restart(state, service, command, intent, fault);
    case REQUEST(SECRETS): return plan_secrets(state, service, command, intent, fault);
    case REQUEST(ROLLBACK): return plan_rollback(state, command, intent, fault);
    default: return check_reaches_any(state, command, fault);
    }
}

static bool has_effect(const Brood__ServiceRequest *command, const struct intent *intent)
{
    return intent->draft != NULL || intent->change != NULL || command->kind == REQUEST(REMOVE) ||
           is_for_all_replicas(command->kind);
}

bool check_service_request(const struct state *state, const Brood__ServiceRequest *command,
                           struct apply_result *result)
{
    struct intent intent = {0};
    bool is_valid = check(state, command, result, &intent);
    result->changed = is_valid && has_effect(command, &intent);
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
        else if (command->kind == REQUEST(REMOVE)) service_remove(state, command->name);
        else result->changed = apply_to_replicas(state, command);
        const struct service_record *service = state_service(state, command->name);
        service_unref(result->service);
        result->service = service != NULL ? service_ref(service) : NULL;
    }
    intent_clear(&intent);
}
