/* names.c — look a name up, check a fencing token, register an external name, call a name. */
#include "http/api/handlers.h"
#include "http/api/messages.h"
#include "http/api/waiting.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/handling/request_write.h"
#include "http/handling/wait_parameters.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/keys.h"

void names_respond_not_found(struct request *request)
{
    const char *name = request->arguments[0];
    bool is_service = state_service(request_read_lock_again(request), name) != NULL;
    request_read_unlock(request);
    if (is_service) {
        response_problem(request, FAULT_NOT_FOUND, "",
                         "'%s' is a service: specify one of its replicas, or use the group with "
                         "the same name",
                         name);
    } else {
        response_problem(request, FAULT_NOT_FOUND, "", "name '%s' not found", name);
    }
}

/* Takes ownership of the reference. */
static void respond_external(struct request *request, unsigned status, struct name_record *record)
{
    request->response.etag = record->modify_index;
    response_json(request, status, render_external_name(record));
    name_unref(record);
}

static void respond_current(struct request *request, unsigned status)
{
    const char *name = request->arguments[0];
    const struct state *state = request_read_lock(request);
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    struct child_view view = child_view_acquire(state, child);
    const struct name_record *external = view.child == NULL ? state_name(state, name) : NULL;
    struct name_record *record = external == NULL ? NULL : name_ref(external);
    request_read_unlock(request);

    if (view.child != NULL) response_child(request, status, view, render_name);
    else if (record != NULL) respond_external(request, status, record);
    else names_respond_not_found(request);
}

static bool is_external(struct request *request)
{
    bool external = state_name(request_read_lock_again(request), request->arguments[0]) != NULL;
    request_read_unlock(request);
    return external;
}

static bool is_child(struct request *request)
{
    const struct state *state = request_read_lock(request);
    const char *name = request->arguments[0];
    bool found = state_child(state, name) != NULL || state_sleeper(state, name) != NULL;
    request_read_unlock(request);
    return found;
}

void names_get(struct request *request)
{
    if (!wait_check(request)) return;
    if (request_parameter(request, "wait") != NULL && is_child(request))
        wait_for_name(request, &(struct wait_renewal){0});
    else respond_current(request, MHD_HTTP_OK);
}

/* ------------------------------------------------------------------ fencing tokens */

static void compare_fencing_token(struct request *request, struct operation *operation)
{
    if (operation->result.fault.code != FAULT_NONE) {
        response_fault(request, &operation->result.fault);
        return;
    }
    const char *name = request->arguments[0];
    g_autoptr(child_scope) child = state_child_or_sleeper(request_read_lock(request), name);
    bool found = child != NULL;
    const uint64_t *presented = request->data;
    Brood__FenceCheckResponse response = BROOD__FENCE_CHECK_RESPONSE__INIT;
    response.fence = found ? child_fencing_token(child) : 0;
    response.current = response.fence != 0 && response.fence == *presented && child->node != NULL;
    request_read_unlock(request);
    if (found) {
        response_message(request, MHD_HTTP_OK, &response.base);
    } else if (is_external(request)) {
        response_problem(request, FAULT_CONFLICT, "",
                         "'%s' is a registered name, not a child, so it has no fencing token",
                         name);
    } else {
        names_respond_not_found(request);
    }
}

void names_check(struct request *request)
{
    message_autofree Brood__FenceCheck *body =
        request_decode(request, &brood__fence_check__descriptor);

    if (body == NULL) return;
    if (!body->has_fence) {
        response_problem(request, FAULT_INVALID, "/fence", "'fence' is required");
    } else {
        request_set_data(request, g_memdup2(&body->fence, sizeof body->fence), g_free);
        request_barrier(request, compare_fencing_token);
    }
}

/* ------------------------------------------------------------------ external names */

static void put_done(struct request *request, struct apply_result *result)
{
    if (request->dry_run) response_put_action(request, MHD_HTTP_OK, result);
    else
        respond_external(request, result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK,
                         name_ref(result->name));
}

void names_put(struct request *request)
{
    Brood__PutName put = BROOD__PUT_NAME__INIT;
    struct fault fault = {.code = FAULT_NONE};

    if (!request_condition(request, &put.condition)) return;
    put.spec = request_decode(request, &brood__name_spec__descriptor);
    if (put.spec == NULL) return;
    put.name = (char *)request->arguments[0];
    if (!name_check(put.name, "/name", &fault) || !name_spec_check(put.spec, &fault)) {
        response_fault(request, &fault);
    } else {
        name_spec_canonicalise(put.spec);
        request_write(request, COMMAND(PUT_NAME, .put_name = &put), put_done);
    }
    message_free(put.spec);
}

void names_delete(struct request *request)
{
    Brood__DeleteName command = BROOD__DELETE_NAME__INIT;

    if (!request_check_empty(request)) return;
    if (!request_condition(request, &command.condition)) return;
    command.name = (char *)request->arguments[0];
    request_write(request, COMMAND(DELETE_NAME, .delete_name = &command), response_deleted);
}

void names_message(struct request *request)
{
    const char *name = request->arguments[0];
    g_autofree char *service = key_name_service(name);
    if (service != NULL) workers_deliver(request, service, key_name_key(name));
    else messages_deliver(request, &(struct message_target){.name = name});
}
