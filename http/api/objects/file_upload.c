/* The child's node writes the file beside the running process (docs/design/files.md#single-files):
 *
 *  1. A key that sleeps is woken.
 *  2. The agent is asked until it has a process. That also keeps a key awake for the next step.
 *  3. The body is relayed to the agent. It is not kept, so this step is never repeated.
 *  4. The child saves. */
#include "http/api/objects/file_upload.h"
#include "http/agents/agent_calls.h"
#include "http/api/objects/archive_transfer.h"
#include "http/auth/auth.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/request_write.h"
#include "lib/client/call.h"
#include "lib/pack/entry_stream.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/keys.h"
#include <inttypes.h>
#include <string.h>

#define RELAY_BYTES (256u * 1024) /* of the body that may wait for the agent */
#define START_DEFAULT_MS 60000
#define START_POLL_MS 25
#define PROBE_MS 5000
#define WAKES_MAX 3 /* a program may always exit at once */

struct upload {
    struct archive_transfer transfer;
    char *path;
    bool is_executable;
    uint64_t deadline_ms; /* for the start */
    unsigned wakes;
    char *node, *target; /* of the request to the agent */
    uint64_t epoch;      /* likewise */
    bool is_saved;       /* the child's files are */
    bool is_relaying;
    GByteArray *unsent;
};

static void upload_clear(void *data)
{
    struct upload *upload = data;
    g_free(upload->path);
    g_free(upload->node);
    g_free(upload->target);
    g_byte_array_unref(upload->unsent);
    archive_transfer_clear(&upload->transfer);
}

/* ------------------------------------------------------------------ the body */

/* After a response, the rest of the body is dropped, so that the client can receive it. */
static void take_chunk(struct request *request, const char *bytes, size_t size)
{
    struct upload *upload = request->data;
    if (request->response.status != 0) return;
    /* A body takes time. The agent discards a file whose end it has not received. */
    if (size == 0 && !auth_check_again(request)) {
        request_stop_waiting(request);
        return;
    }
    g_byte_array_append(upload->unsent, (const guint8 *)bytes, (guint)size);
    if (size > 0 && upload->unsent->len >= RELAY_BYTES) request_suspend(request);
    if (upload->is_relaying) client_resume(request->wait.call);
}

static ssize_t read_unsent(char *out, size_t size_max, void *data)
{
    struct request *request = data;
    GByteArray *unsent = ((struct upload *)request->data)->unsent;
    bool has_ended = request->phase == REQUEST_HANDLING;
    size_t size = MIN(size_max, unsent->len);
    if (size == 0) return has_ended ? 0 : -1;
    memcpy(out, unsent->data, size);
    g_byte_array_remove_range(unsent, 0, (guint)size);
    if (!has_ended && unsent->len < RELAY_BYTES / 2) request_resume(request);
    return (ssize_t)size;
}

static void respond_written(struct request *request)
{
    response_action(request, MHD_HTTP_OK, "update");
}

/* A save in a later assignment says nothing about a file that an earlier one has received. */
static void on_save_ended(struct request *request)
{
    const struct upload *upload = request->data;
    if (archive_transfer_saved_epoch(&upload->transfer) == upload->epoch) respond_written(request);
    else
        response_problem(request, FAULT_UNKNOWN_OUTCOME, "",
                         "'%s' has stopped on '%s' during the copy, so it may or may not have the "
                         "file; copy it again",
                         request->arguments[0], upload->node);
}

static void relay_refusal(struct request *request, const struct client_response *response)
{
    g_autoptr(cJSON) document = cJSON_ParseWithLength(response->body, response->size);
    const struct call_problem problem = call_problem_read(document);
    enum fault_code code = FAULT_CONFLICT;
    if (response->status == MHD_HTTP_CONTENT_TOO_LARGE) code = FAULT_TOO_LARGE;
    if (response->status == MHD_HTTP_GATEWAY_TIMEOUT) code = FAULT_UNKNOWN_OUTCOME;
    response_problem(request, code, problem.field ?: "", "cannot copy into '%s': %s",
                     request->arguments[0], problem.detail ?: "its agent has refused");
}

static void on_relayed(const struct client_response *response, void *data)
{
    struct request *request = data;
    if (g_steal_pointer(&request->wait.call) == NULL) return; /* cancelled */
    struct upload *upload = request->data;
    upload->is_relaying = false;
    if (response->outcome != CLIENT_RESPONDED)
        response_problem(
            request, FAULT_UNKNOWN_OUTCOME, "",
            "the agent on '%s' did not respond, so '%s' may or may not have the file: %s",
            upload->node, request->arguments[0], response->error);
    else if (response->status != MHD_HTTP_OK) relay_refusal(request, response);
    else if (!upload->is_saved) respond_written(request);
    else
        archive_transfer_save(request, request->arguments[0], "",
                              "the file is written, but is only on that node", on_save_ended);
}

/* ------------------------------------------------------------------ a running process */

static void await_process(struct request *request);

static void on_probed(const struct client_response *response, void *data)
{
    struct request *request = data;
    if (g_steal_pointer(&request->wait.call) == NULL) return; /* cancelled */
    struct upload *upload = request->data;
    if (response->outcome != CLIENT_RESPONDED || response->status == MHD_HTTP_SERVICE_UNAVAILABLE) {
        request_pause(request, START_POLL_MS, await_process);
    } else if (response->status != MHD_HTTP_OK) {
        relay_refusal(request, response);
    } else {
        const struct client_request call = {.method = "PUT",
                                            .read_body = read_unsent,
                                            .timeout_ms = LIMIT_FETCH_MS,
                                            .body_size_max = LIMIT_BODY_BYTES,
                                            .done = on_relayed};
        upload->is_relaying = fetch_from_agent(request, upload->node, upload->target, call);
        if (!upload->is_relaying) request_pause(request, START_POLL_MS, await_process);
    }
}

static void append_parameter(GString *query, const char *name, const char *value)
{
    if (value == NULL) return;
    g_string_append_printf(query, "&%s=", name);
    g_string_append_uri_escaped(query, value, NULL, false);
}

/* With the read lock held. Returns false if the child has no agent to ask. */
static bool address_agent(struct request *request, const struct state *state,
                          const struct child_record *child)
{
    struct upload *upload = request->data;
    const struct node_record *node = child->node != NULL ? state_node(state, child->node) : NULL;
    if (node == NULL || !node_has_agent(node) || node->registration->instance == NULL) return false;
    GString *target = g_string_new(NULL);
    g_string_printf(target, "/v1/file?epoch=%" PRIu64 "&max_bytes=%" PRIu64, child->epoch,
                    spec_files_space(child->spec, child->is_worker));
    append_parameter(target, "instance", node->registration->instance);
    append_parameter(target, "name", child->name);
    append_parameter(target, "path", upload->path);
    append_parameter(target, "file_name", request_parameter(request, "file_name"));
    append_parameter(target, "executable", upload->is_executable ? "true" : NULL);
    g_free(upload->target);
    upload->target = g_string_free(target, false);
    g_free(upload->node);
    upload->node = g_strdup(child->node);
    upload->epoch = child->epoch;
    upload->is_saved = child_assigned_spec(child)->saved;
    return true;
}

static void on_woken(struct request *request, struct operation *operation)
{
    request_hold(request, SHARE_WRITES, 0);
    if (operation->result.fault.code == FAULT_NONE) await_process(request);
    else response_refusal(request, &operation->result);
}

static void wake_key(struct request *request, const char *name)
{
    g_autofree char *service = key_name_service(name);
    Brood__KeyRequest wake = BROOD__KEY_REQUEST__INIT;
    wake.kind = BROOD__KEY_REQUEST__KIND__WAKE;
    wake.service = service;
    wake.key = (char *)key_name_key(name);
    wake.has_visitor = wake.visitor = true; /* the key may just have been removed */
    Brood__Caller caller = auth_caller(request);
    Brood__Command *command = COMMAND(KEY_REQUEST, .key_request = &wake);
    command->caller = &caller;
    request_hold(request, SHARE_WRITES, 1);
    proposals_submit(request->thread->plane->proposals, request_start_operation(request, on_woken),
                     command);
}

/* Whether a process is running, or can be expected. */
static bool check_startable(const struct request *request, const struct child_record *child,
                            struct fault *fault)
{
    const struct upload *upload = request->data;
    bool has_ended = child->state == BROOD__CHILD_STATE__FAILED ||
                     child->state == BROOD__CHILD_STATE__COMPLETED ||
                     child->state == BROOD__CHILD_STATE__SCHEDULED;
    bool stays_down = child->is_worker
                          ? child_is_asleep(child) && upload->wakes == WAKES_MAX
                          : has_ended || child->desired == BROOD__DESIRED__DESIRED_STOPPED;
    if (!stays_down && http_thread_now_ms(request->thread) < upload->deadline_ms) return true;
    return fault_set(fault, FAULT_CONFLICT, "",
                     "'%s' is not running (%.200s), so no file can be copied into it: use 'brood "
                     "start', or replace all its files with 'brood files put'",
                     child->name, child->rare->worker_failure ?: child->reason);
}

/* Returns the child or sleeper for child_unref, or NULL with a fault. A file can make a program do
 * whatever a command beside it could, so it needs the same rights. */
static struct child_record *find_target(const struct request *request, const struct state *state,
                                        struct fault *fault)
{
    const char *name = request->arguments[0];
    const Brood__Token *token = request->caller.rules;
    if (!access_name(state, token, BROOD__RULE__RIGHT__DEPLOY, name, fault)) return NULL;
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child == NULL || child->removing) {
        state_no_child(state, name, "", fault);
        return NULL;
    }
    if (!access_exec(state, token, child, fault)) return NULL;
    return check_startable(request, child, fault) ? g_steal_pointer(&child) : NULL;
}

static void await_process(struct request *request)
{
    struct upload *upload = request->data;
    struct fault fault;
    if (request->disconnected) {
        response_problem(request, FAULT_UNAVAILABLE, "", "the client has left");
        return;
    }
    if (!auth_check_again(request)) return;
    const struct state *state = request_read_lock(request);
    g_autoptr(child_scope) child = find_target(request, state, &fault);
    bool has_agent = child != NULL && address_agent(request, state, child);
    request_read_unlock(request);
    const struct client_request probe = {
        .timeout_ms = PROBE_MS, .body_size_max = LIMIT_BODY_BYTES, .done = on_probed};
    if (child == NULL) {
        auth_refuse(request, &fault);
    } else if (request->dry_run) {
        respond_written(request);
    } else if (child_is_asleep(child)) {
        upload->wakes++;
        wake_key(request, child->name);
    } else if (!has_agent || !fetch_from_agent(request, upload->node, upload->target, probe)) {
        request_pause(request, START_POLL_MS, await_process);
    }
}

/* ------------------------------------------------------------------ the request */

bool file_upload_is_meant(const struct request *request)
{
    return request_parameter(request, "path") != NULL ||
           request_parameter(request, "file_name") != NULL ||
           request_parameter(request, "executable") != NULL;
}

/* This function and the next return false after responding with a problem. */
static bool check_inapplicable(struct request *request)
{
    static const char *const names[] = {"/from",    "/version",      "/cursor",
                                        "/replace", "/abandon_data", "/parameters",
                                        "/wait",    "/stable_ms",    NULL};
    for (const char *const *field = names; *field != NULL; field++)
        if (request_parameter(request, *field + 1) != NULL)
            return response_problem(request, FAULT_INVALID, *field,
                                    "'%s' cannot be used with 'path'", *field + 1);
    Brood__Condition *condition = NULL;
    if (!request_condition(request, &condition)) return false;
    if (condition == NULL) return true;
    return response_problem(request, FAULT_INVALID, "",
                            "If-Match and If-None-Match cannot be used with 'path'");
}

static bool read_query(struct request *request, struct upload *upload)
{
    const char *path = request_parameter(request, "path");
    const char *name = request_parameter(request, "file_name");
    uint64_t timeout_ms = START_DEFAULT_MS;
    if (!request_flag(request, "executable", &upload->is_executable)) return false;
    if (path == NULL)
        return response_problem(request, FAULT_INVALID, "/path",
                                "'file_name' and 'executable' require 'path'");
    if (!check_inapplicable(request)) return false;
    if (!request_number(request, "timeout_ms", 1, LIMIT_WAIT_MS, &timeout_ms)) return false;
    upload->deadline_ms = http_thread_now_ms(request->thread) + timeout_ms;
    const struct entry named = {.type = ENTRY_FILE, .path = (char *)name};
    if (name != NULL && (strchr(name, '/') != NULL || !entry_check(&named, NULL)))
        return response_problem(request, FAULT_INVALID, "/file_name",
                                "'%s' cannot be the name of a file", printable(name).text);
    g_autofree char *given = archive_transfer_read_path(request);
    if (given == NULL) return false;
    bool is_directory = *given == '\0' || g_str_has_suffix(path, "/");
    if (is_directory && name == NULL)
        return response_problem(request, FAULT_INVALID, "/path",
                                "the path is that of a directory: name a file in it");
    upload->path = g_build_filename(given, is_directory ? name : NULL, NULL);
    return true;
}

void file_upload_begin(struct request *request)
{
    struct fault fault;
    struct upload *upload = archive_transfer_begin(request, sizeof *upload, upload_clear, &fault);
    if (upload == NULL) {
        response_fault(request, &fault);
        return;
    }
    upload->unsent = g_byte_array_new();
    if (!read_query(request, upload)) return;
    if (request->phase == REQUEST_RECEIVING) request->upload.sink = take_chunk;
    await_process(request);
}
