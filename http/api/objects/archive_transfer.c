#include "http/api/objects/archive_transfer.h"
#include "http/agents/agent_calls.h"
#include "http/api/objects/object_transfer.h"
#include "http/auth/auth.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/client/call.h"
#include "lib/model/state_document.h"
#include "lib/pack/entry_stream.h"
#include "raft_fsm/child/history.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/versions.h"
#include "raft_fsm/views/removed_workloads.h"
#include <inttypes.h>

#define SAVE_MS 60000 /* the save continues after that, so a repeated request finds it done */

static void cancel_archive(void *data)
{
    const struct archive_transfer *transfer = data;
    version_archive_cancel(transfer->archive);
}

void *archive_transfer_begin(struct request *request, size_t size, void (*clear)(void *transfer),
                             struct fault *fault)
{
    const struct http_server *server = request->thread->server;
    struct archive_transfer *transfer = transfer_begin(request, ARCHIVE_FILTER, size, fault);
    if (transfer == NULL) {
        fault->code = FAULT_OVERLOADED; /* so that clients repeat the request by themselves */
        return NULL;
    }
    transfer->archive = version_archive_new(server->objects, server->options.unpacker);
    transfer->inbound.transfer.clear = clear;
    transfer->inbound.transfer.cancel = cancel_archive;
    return transfer;
}

void archive_transfer_clear(void *data)
{
    struct archive_transfer *transfer = data;
    version_archive_free(transfer->archive);
    inbound_clear(&transfer->inbound);
    g_free(transfer->source);
    g_free(transfer->state);
    g_free(transfer->save.error);
}

char *archive_transfer_read_path(struct request *request)
{
    const char *given = request_parameter(request, "path") ?: "";
    g_auto(GStrv) names = g_strsplit(given, "/", -1);
    g_autoptr(GString) path = g_string_new(NULL);
    for (char **name = names; *name != NULL; name++)
        if (**name != '\0' && !g_str_equal(*name, "."))
            g_string_append_printf(path, "%s%s", path->len > 0 ? "/" : "", *name);
    if (path->len == 0) return g_strdup("");
    g_autoptr(GError) error = NULL;
    /* Its author means the child's root directory, and would not find the file there. */
    if (*given == '/')
        response_problem(request, FAULT_INVALID, "/path",
                         "the path '%s' must be relative to BROOD_DATA_DIR, without a leading '/'",
                         printable(given).text);
    else if (!entry_check(&(struct entry){.type = ENTRY_FILE, .path = path->str}, &error))
        response_problem(request, FAULT_INVALID, "/path", "%s", error->message);
    else return g_strdup(path->str);
    return NULL;
}

/* ------------------------------------------------------------------ the latest writes */

/* Whether the child's assignment may have changed the valid copy of its files. */
static bool may_be_writing(const struct child_record *child)
{
    return child->node != NULL && child->assigned->saves_release != 0 &&
           child->assigned->files->copy_epoch == child->copy_epoch && !child_awaits_data(child);
}

/* Why the newest version may lack some of the child's files, for g_free; or NULL. */
static char *describe_unsaved(const struct archive_transfer *transfer,
                              const struct child_record *child)
{
    if (child == NULL) return NULL;
    if (may_be_writing(child) && child->epoch == transfer->save.epoch) {
        if (transfer->save.error == NULL) return NULL;
        /* Until the first process starts, the agent has nothing to save and refuses. */
        if (child->incarnation == 0 && !child_has_unsaved_files(child)) return NULL;
        return g_strdup_printf("'%s' cannot save its latest changes on '%s': %s", child->name,
                               child->node, transfer->save.error);
    }
    if (child_has_unsaved_files(child))
        return g_strdup_printf("'%s' has files on '%s' that are not saved", child->name,
                               child_files_on(child));
    if (child->spec->saved || !saved_files_has_versions(child->files)) return NULL;
    return g_strdup_printf("the files of '%s' are no longer saved", child->name);
}

static void finish_save(struct request *request)
{
    struct archive_transfer *transfer = request->data;
    const char *name = transfer->save.child;
    const struct state *state = request_read_lock(request);
    g_autoptr(child_scope) child =
        state_child_or_removed(state, request->caller.rules, BROOD__RULE__RIGHT__OPERATE, name);
    const struct child_record *process = state_child(state, name);
    bool may_save = process != NULL && process->removing && child != process && child->spec->saved;
    request_read_unlock(request);
    g_autofree char *unsaved =
        may_save ? g_strdup_printf("'%s' is being removed, and has not stopped yet", name)
                 : describe_unsaved(transfer, child);
    if (unsaved == NULL) transfer->save.then(request);
    else
        response_problem(request, FAULT_CONFLICT, transfer->save.field, "%s; %s", unsaved,
                         transfer->save.advice);
}

static void on_caught_up(struct request *request, struct operation *barrier)
{
    if (barrier->result.fault.code == FAULT_NONE) finish_save(request);
    else response_fault(request, &barrier->result.fault);
}

static void on_saved(const struct client_response *response, void *data)
{
    struct request *request = data;
    if (g_steal_pointer(&request->wait.call) == NULL) return; /* cancelled */
    struct archive_transfer *transfer = request->data;
    if (response->outcome != CLIENT_RESPONDED) {
        transfer->save.error = g_strdup_printf("its agent does not respond: %s", response->error);
    } else if (response->status != MHD_HTTP_OK) {
        g_autoptr(cJSON) document = cJSON_ParseWithLength(response->body, response->size);
        const char *detail = call_problem_read(document).detail;
        transfer->save.error =
            g_strdup_printf("%.200s", detail != NULL ? detail : "its agent has refused");
    }
    request_barrier(request, on_caught_up); /* this server may not have applied the save yet */
}

/* With the read lock held. Returns NULL if the node has no agent. */
static struct client_call *ask_agent(struct request *request, const struct node_record *node,
                                     const struct child_record *child)
{
    if (node == NULL || node->registration->instance == NULL) return NULL;
    g_autofree char *instance = g_uri_escape_string(node->registration->instance, NULL, FALSE);
    g_autofree char *name = g_uri_escape_string(child->name, NULL, FALSE);
    g_autofree char *path = g_strdup_printf("/v1/save?instance=%s&name=%s&epoch=%" PRIu64, instance,
                                            name, child->epoch);
    const struct client_request call = {.method = "POST",
                                        .timeout_ms = SAVE_MS,
                                        .body_size_max = LIMIT_BODY_BYTES,
                                        .data = request,
                                        .done = on_saved};
    return send_to_agent_for(request, node, path, call);
}

void archive_transfer_save(struct request *request, const char *child, const char *field,
                           const char *advice, request_step *then)
{
    struct archive_transfer *transfer = request->data;
    g_clear_pointer(&transfer->save.error, g_free);
    transfer->save.child = child;
    transfer->save.epoch = 0;
    transfer->save.field = field;
    transfer->save.advice = advice;
    transfer->save.then = then;
    const struct state *state = request_read_lock(request);
    const struct child_record *record = state_child(state, child);
    if (record != NULL && may_be_writing(record)) {
        transfer->save.epoch = record->epoch;
        request->wait.call = ask_agent(request, state_node(state, record->node), record);
        if (request->wait.call == NULL) transfer->save.error = g_strdup("its agent is unknown");
    }
    request_read_unlock(request);
    if (request->wait.call == NULL) finish_save(request);
}

uint64_t archive_transfer_saved_epoch(const struct archive_transfer *transfer)
{
    return transfer->save.error == NULL ? transfer->save.epoch : 0;
}

/* ------------------------------------------------------------------ the version that is read */

/* Returns the child for child_unref, or NULL after responding with a problem. */
static struct child_record *find_source(struct request *request, const char *name)
{
    struct fault fault;
    const struct state *state = request_read_lock(request);
    struct child_record *child = NULL;
    if (access_name(state, request->caller.rules, BROOD__RULE__RIGHT__OPERATE, name, &fault)) {
        child =
            state_child_or_removed(state, request->caller.rules, BROOD__RULE__RIGHT__OPERATE, name);
        if (child == NULL) state_no_child(state, name, "", &fault);
    }
    request_read_unlock(request);
    if (child == NULL) auth_refuse(request, &fault);
    return child;
}

/* One record has the files and the state, so they are what a start at this moment would find. */
static void take_version(struct archive_transfer *transfer, const struct child_record *child,
                         uint64_t number)
{
    bool is_newest = number == saved_files_current(child->files).number;
    transfer->files_id = saved_files_id(child->files);
    transfer->version = saved_files_find(child->files, number);
    transfer->state = is_newest ? g_strdup(stored_state_text(child->stored))
                                : saved_files_state(child->files, number);
    if (is_newest && child->stored != NULL) transfer->version.alarm_at = child->stored->alarm_at_ms;
    transfer->has_document =
        child->spec->channel || transfer->state != NULL || transfer->version.alarm_at != 0;
}

static void select_version(struct request *request)
{
    struct archive_transfer *transfer = request->data;
    g_autoptr(child_scope) child = find_source(request, transfer->source);
    if (child == NULL) return;
    struct fault fault;
    if (transfer->at_ms != 0 &&
        !child_find_version_at(child, transfer->at_ms, &transfer->version, &fault)) {
        response_fault(request, &fault);
        return;
    }
    uint64_t number = transfer->version.number;
    uint64_t recovered = child_backup_version(request_read_lock(request), child);
    request_read_unlock(request);
    take_version(transfer, child, number ?: recovered ?: saved_files_current(child->files).number);
    /* The copy of a service includes the keys that have no data yet. */
    bool may_be_empty = transfer->mode == UNPACKER_REBASE && child->is_worker;
    bool reads_entries = transfer->mode == UNPACKER_READ;
    if (number != 0 && transfer->version.number == 0)
        response_problem(request, FAULT_NOT_FOUND, "/version", "'%s' has no version %" PRIu64,
                         child->name, number);
    else if (number == 0 && reads_entries && !child->spec->saved)
        response_problem(request, FAULT_CONFLICT, "",
                         "the files of '%s' are not saved, so only its node has them: use 'brood "
                         "exec %s -- sh -c \"cat \\$BROOD_DATA_DIR/FILE\"', or set 'files: saved'",
                         child->name, child->name);
    else if (number == 0 && child->spec->bound)
        response_problem(request, FAULT_CONFLICT, "",
                         "the files of '%s' are not saved: set 'files: saved' in its spec",
                         child->name);
    else if (transfer->version.number == 0 && !may_be_empty && !reads_entries)
        response_problem(request, FAULT_NOT_FOUND, "", "'%s' has no saved files or stored state",
                         child->name);
    else transfer->selected(request);
}

void archive_transfer_select(struct request *request, const char *child, uint64_t number,
                             request_step *then)
{
    struct archive_transfer *transfer = request->data;
    transfer->source = g_strdup(child);
    transfer->version.number = number;
    transfer->selected = then;
    if (number != 0 || transfer->at_ms != 0 || request->stale || request->dry_run ||
        request->head) {
        select_version(request);
        return;
    }
    g_autoptr(child_scope) permitted = find_source(request, child);
    if (permitted == NULL) return;
    if (transfer->mode == UNPACKER_READ && !permitted->spec->saved) {
        select_version(request); /* which names the way to such files */
        return;
    }
    archive_transfer_save(request, transfer->source, "/version",
                          "select an earlier state with --version ('version' in the API)",
                          select_version);
}

void archive_transfer_fail(struct archive_transfer *transfer, const GError *error)
{
    g_autoptr(GError) named = g_error_copy(error);
    g_prefix_error(&named, "cannot read version %" PRIu64 " of '%s': ", transfer->version.number,
                   transfer->source);
    object_fault_set(&transfer->inbound.transfer.fault, named);
}

void archive_transfer_load(void *data)
{
    struct archive_transfer *transfer = data;
    g_autoptr(GError) error = NULL;
    if (transfer->mode == UNPACKER_REBASE && transfer->version.content_id == 0)
        return; /* it needs no object */
    g_autofree char *document = NULL;
    if (transfer->has_document && transfer->mode == UNPACKER_EXPORT)
        document = state_document_format(transfer->state, transfer->version.alarm_at);
    if (!version_archive_load(transfer->archive, transfer->source, transfer->files_id,
                              transfer->version.content_id, transfer->mode, document, &error))
        archive_transfer_fail(transfer, error);
}
