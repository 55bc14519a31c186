/* files_replace.c — makes an uploaded archive or another child's files, state and alarm the
 * newest version of a child. On the leader, each of them takes the same steps:
 *
 *  1. The command is tried, so that nothing is transferred in vain.
 *  2. The source is opened. It then stays readable, even if the next save displaces its version.
 *  3. A running child saves, so that the version that is replaced has its latest writes.
 *  4. Its files, if it has any, are stored as a new base, in which a recovered cluster can also
 *     find them. From here on, the child cannot save.
 *  5. The command is proposed. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/objects/archive_transfer.h"
#include "http/api/objects/file_upload.h"
#include "http/api/objects/keys_copy.h"
#include "http/api/waiting.h"
#include "http/auth/auth.h"
#include "http/core/response.h"
#include "http/forward/forward.h"
#include "http/handling/request_write.h"
#include "http/handling/wait_parameters.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/views/removed_workloads.h"
#include <inttypes.h>

/* What tar may add to each file: headers for a long name, and padding. */
#define TAR_OVERHEAD_BYTES 2048

struct replacement {
    struct archive_transfer transfer;
    Brood__ReplaceFiles *command;
    uint64_t source_version; /* 0: the newest */
    bool may_overwrite;
    bool has_files;                 /* false for an upload until its end */
    uint64_t max_bytes, body_bytes; /* of an upload: its files' limit, and what has arrived */
    Brood__FilesCopy *header;       /* of the new object */
    struct object_upload *upload;
};

static void replacement_clear(void *data)
{
    struct replacement *replacement = data;
    object_upload_close(replacement->upload);
    message_free(replacement->header);
    message_free(replacement->command);
    archive_transfer_clear(&replacement->transfer);
}

static struct fault *fault_of(struct replacement *replacement)
{
    return &replacement->transfer.inbound.transfer.fault;
}

/* ------------------------------------------------------------------ the request */

static bool has_body(const struct request *request)
{
    const char *length = request_header(request, MHD_HTTP_HEADER_CONTENT_LENGTH);
    return request_header(request, MHD_HTTP_HEADER_TRANSFER_ENCODING) != NULL ||
           (length != NULL && g_ascii_strtoull(length, NULL, 10) > 0);
}

/* The body is taken, so the parameters of a new key are in the query. */
static bool read_parameters(const struct request *request, Brood__ReplaceFiles *command,
                            struct fault *fault)
{
    const char *given = request_parameter(request, "parameters");
    if (given == NULL) return true;
    g_autofree char *text = g_strdup_printf("{\"parameters\":%s}", given);
    message_autofree Brood__WorkerPut *put =
        (void *)json_decode_text(&brood__worker_put__descriptor, text, strlen(text), NULL);
    if (put == NULL)
        return fault_set(fault, FAULT_INVALID, "/parameters",
                         "query parameter 'parameters' must be a JSON object of strings");
    EACH_REPEATED (const Brood__StringEntry, entry, put, parameters)
        MESSAGE_APPEND(command, parameters, message_copy(&entry->base));
    return true;
}

static bool read_query(const struct request *request, struct replacement *replacement,
                       struct fault *fault)
{
    const struct target *target = &request->target;
    Brood__ReplaceFiles *command = replacement->command;
    bool abandons_data = false;
    if (!child_name_check(request->arguments[0], "/name", fault)) return false;
    if (!target_number(target, "version", 1, INT64_MAX, &replacement->source_version, fault))
        return false;
    if (!target_flag(target, "replace", &replacement->may_overwrite, fault)) return false;
    if (!target_flag(target, "abandon_data", &abandons_data, fault)) return false;
    if (!read_parameters(request, command, fault)) return false;
    command->name = g_strdup(request->arguments[0]);
    if (abandons_data) MESSAGE_SET(command, abandon_data, true);
    command->origin = request_parameter(request, "from") != NULL ? ORIGIN(COPY) : ORIGIN(UPLOAD);
    if (command->origin == ORIGIN(UPLOAD) && replacement->source_version != 0)
        return fault_set(fault, FAULT_INVALID, "/version", "'version' requires 'from'");
    if (command->origin == ORIGIN(UPLOAD) || !has_body(request)) return true;
    return fault_set(fault, FAULT_INVALID, "", "a request with 'from' must not have a body");
}

/* Returns request->data, or NULL after responding with a problem. */
static struct replacement *replacement_begin(struct request *request)
{
    struct fault fault;
    Brood__Condition *condition = NULL;
    if (!wait_check(request)) return NULL;
    if (!request_condition(request, &condition)) return NULL;
    struct replacement *replacement =
        archive_transfer_begin(request, sizeof *replacement, replacement_clear, &fault);
    if (replacement != NULL) {
        replacement->transfer.mode = UNPACKER_REBASE;
        replacement->command = message_new(&brood__replace_files__descriptor);
        if (condition != NULL) replacement->command->condition = message_copy(&condition->base);
        if (read_query(request, replacement, &fault)) return replacement;
    }
    response_fault(request, &fault);
    return NULL;
}

/* ------------------------------------------------------------------ trying the command */

/* Returns the child or sleeper for child_unref, or NULL. */
static struct child_record *find_target(const struct state *state, const char *name)
{
    const struct key_record *sleeper = state_sleeper(state, name);
    if (sleeper != NULL) return key_as_child(state, sleeper);
    const struct child_record *child = state_child(state, name);
    return child != NULL && !child->removing ? child_ref(child) : NULL;
}

static bool check_overwrite(const struct replacement *replacement, const struct child_record *child,
                            struct fault *fault)
{
    if (replacement->may_overwrite || child == NULL || saved_files_count(child->files) == 0)
        return true;
    return fault_set(fault, FAULT_EXISTS, "/replace",
                     "'%s' already has files or a stored state; to replace them, confirm with "
                     "--replace ('replace' "
                     "in the API)",
                     child->name);
}

/* Also chooses the files_id, and an object id that stands for the real one. */
static bool try_command(struct request *request, const struct state *state, struct fault *fault)
{
    struct replacement *replacement = request->data;
    Brood__ReplaceFiles *replace = replacement->command;
    g_autoptr(child_scope) child = find_target(state, replace->name);
    uint64_t own_id =
        child != NULL ? child_files_id(child) : state_inherited_files_id(state, replace->name);
    MESSAGE_SET(replace, files_id, own_id ?: state_index(state));
    if (replacement->has_files)
        MESSAGE_SET(replace, base_id, state_index(state) << OBJECT_INDEX_SHIFT);
    Brood__Caller caller = auth_caller(request);
    Brood__Command *command = COMMAND(REPLACE_FILES, .replace_files = replace);
    command->caller = &caller;
    if (!token_allows_all(request->caller.rules, BROOD__RULE__RIGHT__ADMIN) &&
        !access_command(state, command, fault))
        return false;
    struct apply_result result = {0};
    state_try(state, command, &result);
    *fault = result.fault;
    apply_result_clear(&result);
    return fault->code == FAULT_NONE && check_overwrite(replacement, child, fault);
}

static bool check_command(struct request *request, struct fault *fault)
{
    bool would_succeed = try_command(request, request_read_lock(request), fault);
    request_read_unlock(request);
    return would_succeed;
}

/* ------------------------------------------------------------------ storing and proposing */

static void on_written(struct request *request, struct apply_result *result)
{
    const struct replacement *replacement = request->data;
    object_upload_end_turn(replacement->upload);
    unsigned status = result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK;
    bool should_run =
        result->child != NULL && result->child->desired != BROOD__DESIRED__DESIRED_STOPPED;
    if (request->dry_run) response_put_action(request, MHD_HTTP_OK, result);
    else if (!should_run || !wait_begin(request, result, status, NULL))
        children_respond_written(request, status, result);
}

static void propose(struct request *request)
{
    const struct replacement *replacement = request->data;
    Brood__ReplaceFiles command = *replacement->command;
    Brood__Condition condition = BROOD__CONDITION__INIT;
    if (command.condition != NULL) condition = *command.condition;
    /* The child's first save may be committed meanwhile. */
    if (!replacement->may_overwrite) MESSAGE_SET(&condition, absent, true);
    command.condition = &condition;
    if (auth_check_again(request))
        request_write(request, COMMAND(REPLACE_FILES, .replace_files = &command), on_written);
}

static void store_archive(void *data)
{
    struct replacement *replacement = data;
    struct archive_transfer *transfer = data;
    g_autoptr(GError) error = NULL;
    replacement->upload = version_archive_store(transfer->archive, replacement->header, &error);
    if (replacement->upload != NULL) return;
    if (transfer->source != NULL && error_is(error, ERROR_DAMAGED))
        archive_transfer_fail(transfer, error);
    else fault_set(fault_of(replacement), FAULT_UNAVAILABLE, "", "%s", error->message);
}

static void on_stored(struct request *request)
{
    struct replacement *replacement = request->data;
    replacement->command->base_id = object_upload_id(replacement->upload);
    /* The upload has made the child's later saves fail. Its node sets those changes aside. */
    MESSAGE_SET(replacement->command, abandon_data, true);
    propose(request);
}

/* What a recovered cluster needs to adopt the version, for message_free. */
static Brood__FilesCopy *header_new(const struct state *state, const Brood__ReplaceFiles *command)
{
    Brood__FilesVersion version = BROOD__FILES_VERSION__INIT;
    Brood__FilesCopy copy = BROOD__FILES_COPY__INIT;
    version.saved_at = clock_wall_ms();
    version.size_bytes = command->size_bytes;
    version.origin = command->origin;
    copy.name = command->name;
    copy.files_id = command->files_id;
    copy.version = &version;
    Brood__ChainLink base = BROOD__CHAIN_LINK__INIT, *link = &base;
    base.bytes = base.whole_bytes = command->size_bytes;
    copy.links = &link;
    copy.n_links = 1;
    MESSAGE_BORROW(&copy, parameters, command);
    g_autoptr(child_scope) child = find_target(state, command->name);
    if (child != NULL) {
        version.release = child_release_label(state, child).number;
        MESSAGE_BORROW(&copy, parameters, child->rare);
        if (child->rare->key_number != 0) MESSAGE_SET(&copy, key_number, child->rare->key_number);
    }
    /* A key that is created anew has the files_id of the removed one. */
    if (child != NULL && child->is_worker) MESSAGE_SET(&copy, key_index, child->create_index);
    else if (state_inherited_files_id(state, command->name) != 0)
        MESSAGE_SET(&copy, key_index, state_index(state));
    return message_copy(&copy.base);
}

static void store(struct request *request)
{
    struct replacement *replacement = request->data;
    struct fault fault;
    const struct state *state = request_read_lock(request);
    if (try_command(request, state, &fault))
        replacement->header = header_new(state, replacement->command);
    request_read_unlock(request);
    if (replacement->header == NULL) auth_refuse(request, &fault);
    else if (replacement->has_files) transfer_try(request, store_archive, on_stored);
    else propose(request);
}

static void save_and_store(struct request *request)
{
    const struct replacement *replacement = request->data;
    struct fault fault;
    if (!check_command(request, &fault)) auth_refuse(request, &fault);
    else if (request->dry_run) propose(request);
    else if (replacement->command->abandon_data) store(request);
    else
        archive_transfer_save(request, request->arguments[0], "/abandon_data",
                              "to give them up, confirm with --abandon-data ('abandon_data' in "
                              "the API)",
                              store);
}

static void set_contents(struct replacement *replacement, const struct archive_contents *contents)
{
    replacement->has_files = contents->has_files;
    replacement->command->state = g_strdup(contents->state);
    MESSAGE_SET(replacement->command, size_bytes, contents->size_bytes);
    MESSAGE_SET(replacement->command, alarm_at, contents->alarm_at_ms);
}

/* ------------------------------------------------------------------ a stored version */

/* A new key runs the same way as its source, as far as its service has the same parameters. */
static void inherit_parameters(const struct request *request, const struct state *state)
{
    struct replacement *replacement = request->data;
    Brood__ReplaceFiles *command = replacement->command;
    g_autofree char *name = key_name_service(command->name);
    const struct workload *service = name != NULL ? state_service(state, name) : NULL;
    g_autoptr(child_scope) source = state_child_or_removed(
        state, request->caller.rules, BROOD__RULE__RIGHT__OPERATE, replacement->transfer.source);
    g_autoptr(child_scope) target = find_target(state, command->name);
    if (service == NULL || source == NULL || target != NULL) return;
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    const size_t given_count = command->n_parameters;
    EACH_REPEATED (const Brood__StringEntry, entry, source->rare, parameters) {
        bool is_given = false;
        for (size_t i = 0; i < given_count; i++)
            is_given |= g_str_equal(command->parameters[i]->key, entry->key);
        bool is_declared = false;
        EACH_REPEATED (const Brood__KeyParameter, declared, spec_on_demand(spec), parameters)
            is_declared |= g_str_equal(declared->name, entry->key);
        if (is_declared && !is_given)
            MESSAGE_APPEND(command, parameters, message_copy(&entry->base));
    }
}

static void on_selected(struct request *request)
{
    struct replacement *replacement = request->data;
    struct fault fault;
    const struct version *version = &replacement->transfer.version;
    set_contents(replacement, &(struct archive_contents){.has_files = version->content_id != 0,
                                                         .size_bytes = version->size_bytes,
                                                         .state = replacement->transfer.state,
                                                         .alarm_at_ms = version->alarm_at});
    inherit_parameters(request, request_read_lock(request));
    request_read_unlock(request);
    if (check_command(request, &fault))
        transfer_try(request, archive_transfer_load, save_and_store);
    else auth_refuse(request, &fault);
}

/* The request has no body. */
void files_put(struct request *request)
{
    if (file_upload_is_meant(request)) {
        file_upload_begin(request);
        return;
    }
    if (keys_copy_is_meant(request)) {
        keys_copy(request);
        return;
    }
    const struct replacement *replacement = replacement_begin(request);
    if (replacement == NULL) return;
    const Brood__ReplaceFiles *command = replacement->command;
    struct fault fault;
    if (command->origin == ORIGIN(COPY))
        archive_transfer_select(request, request_parameter(request, "from"),
                                replacement->source_version, on_selected);
    else if (!request->dry_run)
        response_problem(request, FAULT_INVALID, "",
                         "the request needs an archive as its body, or 'from'");
    else if (check_command(request, &fault)) propose(request);
    else auth_refuse(request, &fault);
}

/* ------------------------------------------------------------------ an upload */

/* The disk limit of the child, or of the service of a new key. */
static uint64_t find_max_bytes(struct request *request)
{
    const char *name = request->arguments[0];
    g_autofree char *service_name = key_name_service(name);
    const struct state *state = request_read_lock(request);
    g_autoptr(child_scope) child = find_target(state, name);
    const struct workload *service =
        service_name != NULL ? state_service(state, service_name) : NULL;
    uint64_t bytes = LIMIT_FILES_BYTES;
    if (child != NULL) bytes = spec_files_space(child->spec, service_name != NULL);
    else if (service != NULL) bytes = spec_files_space(service->wanted->spec, true);
    request_read_unlock(request);
    return bytes;
}

static bool check_body_size(uint64_t body_bytes, uint64_t max_bytes, struct fault *fault)
{
    if (body_bytes <= max_bytes + (uint64_t)LIMIT_FILES_ENTRIES * TAR_OVERHEAD_BYTES) return true;
    return fault_set(fault, FAULT_TOO_LARGE, "",
                     "the archive is too large: limits.disk allows %" PRIu64 " bytes", max_bytes);
}

static void write_archive(void *data, const GByteArray *bytes, bool is_last)
{
    struct replacement *replacement = data;
    struct version_archive *archive = replacement->transfer.archive;
    struct fault *fault = fault_of(replacement);
    g_autoptr(GError) error = NULL;
    const struct archive_contents *contents = NULL;
    bool is_first = replacement->body_bytes == 0;
    replacement->body_bytes += bytes->len;
    if (!check_body_size(replacement->body_bytes, replacement->max_bytes, fault)) return;
    if (replacement->body_bytes == 0) error_set(&error, ERROR_INVALID, "it is empty");
    else if (is_first) version_archive_begin(archive, replacement->max_bytes, &error);
    if (error == NULL) version_archive_write(archive, bytes->data, bytes->len, &error);
    if (error == NULL && is_last) contents = version_archive_finish(archive, &error);
    if (contents != NULL) set_contents(replacement, contents);
    if (error == NULL) return;
    if (error_is(error, ERROR_INVALID))
        fault_set(fault, FAULT_INVALID, "", "the archive is invalid: %s", error->message);
    else if (error_is(error, ERROR_TOO_LARGE))
        fault_set(fault, FAULT_TOO_LARGE, "", "the archive is too large: %s", error->message);
    else fault_set(fault, FAULT_UNAVAILABLE, "", "%s", error->message);
}

bool files_receive(struct request *request, struct fault *fault)
{
    if (!has_body(request)) return true;
    const char *length = request_header(request, MHD_HTTP_HEADER_CONTENT_LENGTH);
    uint64_t max_bytes = find_max_bytes(request);
    uint64_t size = length != NULL ? g_ascii_strtoull(length, NULL, 10) : 0;
    if (file_upload_is_meant(request) && size > max_bytes)
        return fault_set(fault, FAULT_TOO_LARGE, "",
                         "the file is too large: limits.disk allows %" PRIu64 " bytes", max_bytes);
    if (!check_body_size(size, max_bytes, fault)) return false;
    if (!target_flag(&request->target, "dry_run", &request->dry_run, fault)) return false;
    if (!target_flag(&request->target, "redirect", &request->redirect, fault)) return false;
    if (forward_unless_leader(request)) return true;
    if (file_upload_is_meant(request)) {
        file_upload_begin(request);
        return true;
    }
    struct replacement *replacement = replacement_begin(request);
    if (replacement == NULL) return true;
    if (!check_command(request, fault)) return false;
    replacement->max_bytes = max_bytes;
    replacement->transfer.inbound.write = write_archive;
    replacement->transfer.inbound.received = save_and_store;
    inbound_begin(request);
    return true;
}
