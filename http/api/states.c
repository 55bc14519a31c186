/* states.c — reads, replaces and deletes the stored state of a child or of a key. A state stays
 * text throughout, so that its numbers keep their precision. */
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/request_write.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/saved_files.h"
#include "lib/model/stored_state.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/views/removed_workloads.h"
#include <inttypes.h>

#define TIMEOUT_DEFAULT_MS 30000

static bool names_key(const struct request *request)
{
    return g_str_has_prefix(request->route->pattern, "/v1/services/");
}

/* Returns the child or worker in the path for child_unref, or NULL with a fault. */
static struct child_record *find_owner(const struct request *request, const struct state *state,
                                       struct fault *fault)
{
    g_autofree char *name = names_key(request)
                                ? key_name(request->arguments[0], request->arguments[1])
                                : g_strdup(request->arguments[0]);
    if (names_key(request) && state_workload(state, request->arguments[0]) != NULL)
        return keys_find(request, state, fault);
    g_autoptr(child_scope) child =
        state_child_or_removed(state, request->caller.rules, BROOD__RULE__RIGHT__OPERATE, name);
    if (child == NULL) {
        if (names_key(request)) return keys_find(request, state, fault);
        state_no_child(state, name, "", fault);
        return NULL;
    }
    if (!access_child(request->caller.rules, BROOD__RULE__RIGHT__OPERATE, child, fault))
        return NULL;
    return g_steal_pointer(&child);
}

static void respond_earlier(struct request *request, const struct child_record *child,
                            uint64_t number)
{
    char *text = saved_files_state(child->files, number);
    if (text != NULL) response_json(request, MHD_HTTP_OK, text);
    else if (saved_files_find(child->files, number).number == 0)
        response_problem(request, FAULT_NOT_FOUND, "/version", "'%s' has no version %" PRIu64,
                         child->name, number);
    else
        response_problem(request, FAULT_NOT_FOUND, "",
                         "version %" PRIu64 " of '%s' has no stored state", number, child->name);
}

void states_get(struct request *request)
{
    struct fault fault;
    uint64_t number = 0;
    if (!request_number(request, "version", 1, INT64_MAX, &number)) return;
    g_autoptr(child_scope) child = find_owner(request, request_read_lock(request), &fault);
    request_read_unlock(request);
    if (child == NULL) {
        response_fault(request, &fault);
    } else if (number != 0 && number != saved_files_current(child->files).number) {
        respond_earlier(request, child, number);
    } else if (stored_state_text(child->stored) == NULL) {
        response_problem(request, FAULT_NOT_FOUND, "", "'%s' has no stored state", child->name);
    } else {
        request->response.etag = child->stored->index;
        response_json(request, MHD_HTTP_OK, g_strdup(stored_state_text(child->stored)));
    }
}

/* ------------------------------------------------------------------ writing */

struct replacement {
    char *name; /* of the child */
    uint64_t deadline_ms;
    uint64_t index; /* of the write */
    const char *action;
};

static void replacement_free(void *data)
{
    struct replacement *replacement = data;
    g_free(replacement->name);
    g_free(replacement);
}

/* A process of an earlier epoch cannot store anything, but could still answer a call from its
 * memory. The response therefore waits until that process has ended. */
static void await_old_process(struct request *request, enum wake_reason reason)
{
    (void)reason;
    const struct replacement *replacement = request->data;
    const struct child_record *child = state_child(request_read_lock(request), replacement->name);
    bool may_run = child != NULL && child->node != NULL && child->epoch < replacement->index;
    request_read_unlock(request);
    if (!may_run) {
        if (request->method == HTTP_PUT) request->response.etag = replacement->index;
        response_action(request, MHD_HTTP_OK, replacement->action);
    } else if (http_thread_now_ms(request->thread) >= replacement->deadline_ms) {
        response_problem(
            request, FAULT_TIMEOUT, "",
            "the stored state was changed, but the old process of '%s' has not stopped yet",
            replacement->name);
    } else {
        struct waiter *waiter = &request->wait.waiter;
        waiter->interest =
            (struct waiter_interest){.kind = WAITER_CHILD, .name = replacement->name, .state = -1};
        waiter->after = request->response.shown_index;
        waiter->deadline_ms = replacement->deadline_ms;
        request_wait(request, await_old_process);
    }
}

static void on_written(struct request *request, struct apply_result *result)
{
    struct replacement *replacement = request->data;
    replacement->index = result->index;
    if (request->method == HTTP_DELETE) replacement->action = "delete";
    else replacement->action = result->created ? "create" : "update";
    if (request->dry_run) response_action(request, MHD_HTTP_OK, replacement->action);
    else await_old_process(request, WAKE_EVENT);
}

/* A NULL `text` deletes the state. */
static void replace(struct request *request, char *text)
{
    Brood__Condition *condition = NULL;
    uint64_t timeout_ms = TIMEOUT_DEFAULT_MS;
    if (!request_condition(request, &condition)) return;
    if (!request_number(request, "timeout_ms", 0, LIMIT_WAIT_MS, &timeout_ms)) return;
    struct replacement *replacement = g_new0(struct replacement, 1);
    replacement->deadline_ms = http_thread_now_ms(request->thread) + timeout_ms;
    request_set_data(request, replacement, replacement_free);
    if (names_key(request)) {
        Brood__KeyRequest command = BROOD__KEY_REQUEST__INIT;
        command.kind = BROOD__KEY_REQUEST__KIND__REPLACE_STATE;
        command.service = (char *)request->arguments[0];
        command.key = (char *)request->arguments[1];
        command.state = text;
        command.condition = condition;
        replacement->name = key_name(command.service, command.key);
        request_write(request, COMMAND(KEY_REQUEST, .key_request = &command), on_written);
    } else {
        Brood__ChildRequest command = BROOD__CHILD_REQUEST__INIT;
        command.kind = BROOD__CHILD_REQUEST__KIND__REPLACE_STATE;
        command.name = (char *)request->arguments[0];
        command.state = text;
        command.condition = condition;
        replacement->name = g_strdup(command.name);
        request_write(request, COMMAND(CHILD_REQUEST, .child_request = &command), on_written);
    }
}

void states_put(struct request *request)
{
    const char *body = request->body != NULL ? request->body->str : "";
    size_t size = request->body != NULL ? request->body->len : 0;
    struct fault fault;
    if (!json_check(body, size, &fault)) {
        response_fault(request, &fault);
        return;
    }
    /* White space does not count, so that a state can be formatted for editing. */
    size_t compact_size = 0;
    g_autofree char *text = json_text_compact(body, size, &compact_size);
    if (compact_size > LIMIT_STATE_BYTES)
        response_problem(request, FAULT_TOO_LARGE, "",
                         "the state has %zu bytes, which exceeds the limit of %u", compact_size,
                         LIMIT_STATE_BYTES);
    else replace(request, text);
}

void states_delete(struct request *request)
{
    if (request_check_empty(request)) replace(request, NULL);
}
