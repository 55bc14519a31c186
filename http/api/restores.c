/* restores.c — returns a child, or all keys of a service, to an earlier version. */
#include "http/api/handlers.h"
#include "http/api/waiting.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/slices.h"
#include "http/handling/request_write.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "raft_fsm/child/history.h"

#define PLAN_STEP_KEYS 200
#define CLOCK_SKEW_MS 60000

static bool plan_keys(struct request *request)
{
    Brood__Restore *plan = request->data;
    const struct state *state = request_read_lock_again(request);
    g_autoptr(GPtrArray) page =
        state_service_page(state, request->arguments[0], plan->after, PLAN_STEP_KEYS);
    g_clear_pointer(&plan->after, g_free);
    EACH_POINTER (const struct child_record, key, page) {
        if (!key->removing) restore_plan_child(state, key, plan, &(struct fault){0});
        if (page->len == PLAN_STEP_KEYS) string_set(&plan->after, key->name);
    }
    request_read_unlock(request);
    return plan->after != NULL;
}

static void respond_plan(struct request *request)
{
    response_message(request, MHD_HTTP_OK, request->data);
}

/* Of a resent request only the index is remembered, so its progress is read from the state. */
static Brood__Restore *describe_resent(const struct state *state, const char *name,
                                       const Brood__Restore *asked, uint64_t id)
{
    const Brood__Restore *of_service = state_service_restore(state, name);
    if (of_service != NULL && of_service->id == id) return message_copy(&of_service->base);
    Brood__Restore *restore = message_copy(&asked->base);
    MESSAGE_SET(restore, id, id);
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child == NULL) return restore;
    const Brood__PendingRestore *pending = child->rare->restore;
    MESSAGE_SET(restore, total, 1);
    if (pending != NULL && pending->id == id) {
        MESSAGE_SET(restore, waiting, pending->error == NULL);
        MESSAGE_SET(restore, failed, pending->error != NULL);
        string_set(&restore->error, pending->error);
    } else if (saved_files_past(child->files).last_request == id) {
        MESSAGE_SET(restore, restored, 1);
    }
    return restore;
}

static void on_written(struct request *request, struct apply_result *result)
{
    const char *name = request->arguments[0];
    const struct state *state = request_read_lock(request);
    bool is_of_child = state_service(state, name) == NULL;
    Brood__Restore *restore = result->restore != NULL ? g_steal_pointer(&result->restore)
                                                      : describe_resent(state, name, request->data,
                                                                        result->original_index);
    request_read_unlock(request);
    request_clear_data(request);
    request_set_data(request, restore, message_free);
    if (request->dry_run && restore->after != NULL) {
        slices_run(request, plan_keys, respond_plan);
        return;
    }
    bool is_running = !request->dry_run && restore_is_running(restore);
    if (is_running && is_of_child && request_parameter(request, "wait") != NULL) {
        /* This response is sent only if the child has been restored. */
        MESSAGE_SET(restore, restored, restore->restored + restore->waiting);
        MESSAGE_SET(restore, waiting, 0);
    }
    if (!wait_begin(request, result, MHD_HTTP_OK, is_of_child ? &restore->base : NULL))
        response_message(request, is_running ? MHD_HTTP_ACCEPTED : MHD_HTTP_OK, &restore->base);
}

void restores_post(struct request *request)
{
    Brood__RestoreVersions command = BROOD__RESTORE_VERSIONS__INIT;
    if (!request_condition(request, &command.condition)) return;
    command.name = (char *)request->arguments[0];
    command.request = request_decode(request, &brood__restore_request__descriptor);
    if (command.request == NULL) return;
    Brood__Restore *restore = message_new(&brood__restore__descriptor);
    restore->request = command.request;
    request_set_data(request, restore, message_free);
    if (command.request->at > clock_wall_ms() + CLOCK_SKEW_MS)
        response_problem(request, FAULT_INVALID, "/at", "'at' is in the future");
    else
        request_write(request, COMMAND(RESTORE_VERSIONS, .restore_versions = &command), on_written);
}
