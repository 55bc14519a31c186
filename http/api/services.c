/* services.c — /v1/services, for workloads with or without a count: read, list, remove; and scale
 * and secrets, which a rollout carries out. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/rollout_view.h"
#include "http/api/waiting.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/workloads.h"
#include "raft_fsm/views/application_views.h"

#include <string.h>

#define KIND(NAME) BROOD__WORKLOAD_REQUEST__KIND__##NAME

/* ------------------------------------------------------------------ one */

bool service_interest(struct request *request, struct waiter_interest *interest)
{
    interest->kind = WAITER_SERVICES;
    interest->service = request->arguments[0];
    return true;
}

void services_respond_not_found(struct request *request, const char *name)
{
    struct fault fault = {.code = FAULT_NONE};
    state_no_workload(request_read_lock_again(request), name, &fault);
    request_read_unlock(request);
    response_fault(request, &fault);
}

static void respond_service(struct request *request, const Brood__Service *service)
{
    if (service == NULL) {
        services_respond_not_found(request, request->arguments[0]);
        return;
    }
    request->response.etag = service->modify_index;
    response_message(request, MHD_HTTP_OK, &service->base);
}

void services_get(struct request *request)
{
    const struct state *state = request_read_lock(request);
    const struct workload *workload = state_workload(state, request->arguments[0]);
    message_autofree Brood__Service *service =
        workload != NULL ? workload_describe(state, workload) : NULL;
    request_read_unlock(request);
    respond_service(request, service);
}

/* ------------------------------------------------------------------ all */

bool services_interest(struct request *request, struct waiter_interest *interest)
{
    interest->kind = WAITER_SERVICES;
    interest->application = request_parameter(request, "application");
    return true;
}

/* Describes the first service after the name `after` (NULL: the first of all) that the caller may
 * read and that matches the request's ?application. Returns NULL if there is none, and
 * otherwise a message for message_free. */
static Brood__Service *describe_next(struct request *request, const char *after)
{
    const char *application = request_parameter(request, "application");
    Brood__Service *found = NULL;
    const struct state *state = request_read_lock_again(request);
    EACH_SERVICE (service, state, after) {
        if ((application == NULL ||
             strcmp(application, application_name(service->name, service->wanted->spec)) == 0) &&
            access_service(request->caller.rules, BROOD__RULE__RIGHT__READ, service, NULL)) {
            found = workload_describe(state, service);
            break;
        }
    }
    request_read_unlock(request);
    return found;
}

static bool list_next(struct request *request)
{
    struct list *list = request->data;
    bool with_specs = false;
    if (!request_flag(request, "specs", &with_specs)) return false;
    message_autofree Brood__Service *service = describe_next(request, list->after);
    if (service == NULL) return false;
    if (!list_has_capacity(list)) return false;
    if (with_specs) list_add_message(list, service->name, &service->base);
    else list_add(list, service->name, json_encode_summary(&service->base, NULL));
    list_advance(list, service->name);
    return true;
}

void services_list(struct request *request)
{
    if (children_check_application(request)) list_run(request, list_next);
}

/* ------------------------------------------------------------------ removal */

/* Adds the name and the condition of the HTTP request. `body`, which may be NULL, supplies the
 * command's fields of the same names. */
static void submit(struct request *request, Brood__WorkloadRequest__Kind kind,
                   const ProtobufCMessage *body, write_done done)
{
    Brood__WorkloadRequest command = BROOD__WORKLOAD_REQUEST__INIT;
    if (body != NULL) message_borrow_fields(&command.base, body);
    if (!request_condition(request, &command.condition)) return;
    command.kind = kind;
    command.names = (char **)request->arguments;
    command.n_names = 1;
    request_write(request, COMMAND(WORKLOAD_REQUEST, .workload_request = &command), done);
}

void services_delete(struct request *request)
{
    Brood__WorkloadRequest fields = BROOD__WORKLOAD_REQUEST__INIT;
    bool purge = false, force = false;
    if (!request_flag(request, "force", &force)) return;
    if (!request_flag(request, "purge", &purge)) return;
    if (!request_check_empty(request)) return;
    fields.has_purge = fields.purge = purge;
    fields.has_force = fields.force = force;
    if (purge) request->goal = GOAL_ERASED;
    submit(request, KIND(REMOVE), &fields.base, wait_for_removal);
}

/* ------------------------------------------------------------------ by a rollout */

static void rollout_made(struct request *request, struct apply_result *result)
{
    g_autofree char *id = result->rollout != 0 && !request->dry_run
                              ? request_rollout_id(request, result->rollout)
                              : NULL;
    Brood__ActionResponse response = BROOD__ACTION_RESPONSE__INIT;
    response.name = (char *)request->arguments[0];
    response.action = (char *)(result->changed || id != NULL ? "update" : "none");
    response.rollout = id;
    message_autofree Brood__JsonValue *plan = render_plan(result->plan);
    response.plan = plan;
    if (wait_begin(request, result, MHD_HTTP_OK, &response.base)) return;
    /* A secret that no process uses has taken effect at once. */
    static const char succeeded[] = "\"succeeded\"";
    Brood__JsonValue *outcome = JSON_VALUE(succeeded, strlen(succeeded));
    if (!request->dry_run && request_parameter(request, "wait") != NULL) response.outcome = outcome;
    response_message(request, MHD_HTTP_OK, &response.base);
}

void services_scale(struct request *request)
{
    message_autofree Brood__ScaleRequest *body =
        request_decode(request, &brood__scale_request__descriptor);
    if (body == NULL) return;
    submit(request, KIND(SCALE), &body->base, rollout_made);
}

/* Refuses a patch of the count or the spec, and names the request that changes them. False after
 * responding with a problem. */
static bool check_patchable(struct request *request)
{
    if (request->body == NULL) return true;
    g_autoptr(cJSON) body = request_parse_body(request);
    if (!cJSON_IsObject(body)) return body != NULL;
    for (const cJSON *member = body->child; member != NULL; member = member->next) {
        const char *key = member->string;
        bool scales = strcmp(key, "count") == 0 || strcmp(key, "replicas") == 0;
        bool in_spec = protobuf_c_message_descriptor_get_field_by_name(
                           &brood__child_spec__descriptor, key) != NULL;
        if (strcmp(key, "secrets") == 0 || !(scales || in_spec)) continue;
        g_autofree char *field = g_strconcat("/", key, NULL);
        return response_problem(
            request, FAULT_INVALID, field,
            "PATCH changes only secrets; to change '%s', use %s /v1/services/%s%s", key,
            scales ? "POST" : "PUT", request->arguments[0], scales ? "/scale" : "");
    }
    return true;
}

/* Moves the secrets of a patch into a spec, for message_free. NULL after responding with a
 * problem. */
static Brood__ChildSpec *take_secrets(struct request *request, Brood__ServicePatch *body)
{
    struct fault fault = {.code = FAULT_NONE};
    message_autofree Brood__ChildSpec *spec = message_new(&brood__child_spec__descriptor);
    spec->name = g_strdup(request->arguments[0]);
    spec->secrets = g_steal_pointer(&body->secrets);
    spec->n_secrets = body->n_secrets;
    body->n_secrets = 0;
    if (!spec_check_secrets(spec, &fault)) {
        response_fault(request, &fault);
        return NULL;
    }
    spec_canonicalise(spec);
    return g_steal_pointer(&spec);
}

void application_secrets_patch(struct request *request)
{
    bool force = false;
    if (!request_flag(request, "force", &force)) return;
    message_autofree Brood__ServicePatch *body =
        request_decode_patch(request, &brood__service_patch__descriptor, NULL);
    if (body == NULL) return;
    message_autofree Brood__ChildSpec *spec = take_secrets(request, body);
    if (spec == NULL) return;
    Brood__PutSecrets put = BROOD__PUT_SECRETS__INIT;
    put.name = spec->name;
    put.spec = spec;
    put.by = body->by;
    put.has_force = put.force = force;
    request_write(request, COMMAND(PUT_SECRETS, .put_secrets = &put), rollout_made);
}

void services_patch(struct request *request)
{
    bool force = false;
    if (!request_flag(request, "force", &force)) return;
    if (!check_patchable(request)) return;
    message_autofree Brood__ServicePatch *body =
        request_decode_patch(request, &brood__service_patch__descriptor, NULL);
    if (body == NULL) return;
    message_autofree Brood__ChildSpec *spec = take_secrets(request, body);
    if (spec == NULL) return;
    Brood__WorkloadRequest fields = BROOD__WORKLOAD_REQUEST__INIT;
    fields.spec = spec;
    fields.by = body->by;
    fields.has_force = fields.force = force;
    submit(request, KIND(SECRETS), &fields.base, rollout_made);
}
