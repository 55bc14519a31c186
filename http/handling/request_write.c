#include "http/handling/request_write.h"

#include "http/auth/auth.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "http/handling/wait_parameters.h"
#include "lib/base/message.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "raft_fsm/commands/directory_rights.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/sealed_secrets.h"

#include <string.h>

bool request_read_idempotency_key(struct request *request, struct fault *fault)
{
    const char *key =
        request->method == HTTP_POST ? request_header(request, "Idempotency-Key") : NULL;
    const char *taken = request->forwarded ? request_header(request, FORWARD_TAKEN_HEADER) : NULL;

    if (key == NULL) return true;
    if (*key == '\0')
        return fault_set(fault, FAULT_INVALID, "", "Idempotency-Key must not be empty");
    if (strlen(key) > LIMIT_IDEMPOTENCY_KEY_BYTES)
        return fault_set(fault, FAULT_INVALID, "", "Idempotency-Key must not exceed %d characters",
                         LIMIT_IDEMPOTENCY_KEY_BYTES);
    if (!g_str_is_ascii(key))
        return fault_set(fault, FAULT_INVALID, "",
                         "Idempotency-Key must contain only ASCII characters");
    if (taken != NULL) request->write.taken_index = g_ascii_strtoull(taken, NULL, 10);
    else if (request->write.idempotency_key == NULL) /* else it waited here for the next leader */
        request->write.taken_index = request_state_index(request);
    request->write.idempotency_key = key;
    return true;
}

/* "17" with its quotes, or 17. */
static bool parse_etag(const char *text, uint64_t *index)
{
    g_autofree char *bare = g_strstrip(g_strdup(text));
    char *digits = bare;
    size_t size = strlen(bare);

    if (size >= 2 && bare[0] == '"' && bare[size - 1] == '"') {
        bare[size - 1] = '\0';
        digits++;
    }
    return strlen(digits) <= 19 &&
           g_ascii_string_to_unsigned(digits, 10, 0, UINT64_MAX, index, NULL);
}

bool request_condition(struct request *request, Brood__Condition **condition)
{
    const char *match = request_header(request, MHD_HTTP_HEADER_IF_MATCH);
    const char *none_match = request_header(request, MHD_HTTP_HEADER_IF_NONE_MATCH);
    Brood__Condition *storage = &request->write.condition;
    uint64_t index = 0;

    *condition = NULL;
    brood__condition__init(storage);
    if (none_match != NULL) {
        if (strcmp(none_match, "*") != 0) {
            return response_problem(request, FAULT_INVALID, "",
                                    "If-None-Match on a write must be '*' (create only)");
        }
        storage->has_absent = storage->absent = true;
        *condition = storage;
    }
    if (match == NULL) return true;
    if (strcmp(match, "*") == 0) {
        storage->has_present = storage->present = true;
    } else if (parse_etag(match, &index)) {
        MESSAGE_SET(storage, modify_index, index);
    } else {
        return response_problem(request, FAULT_INVALID, "",
                                "If-Match must be '*' or one ETag of the object, such as \"17\"");
    }
    *condition = storage;
    return true;
}

static void finish_write(struct request *request, struct apply_result *result)
{
    request->response.shown_index = result->index;
    request->response.original_index = result->original_index;
    bool is_outdated = result->fault.retryable && request->write.derive_again != NULL;
    if (result->fault.code == FAULT_NONE) request->write.done(request, result);
    else if (is_outdated) request->write.derive_again(request);
    else response_refusal(request, result);
}

static void on_applied(struct request *request, struct operation *operation)
{
    enum fault_code code = operation->result.fault.code;
    request_hold(request, SHARE_WRITES, 0);
    auth_audit(request, code == FAULT_NONE ? "done" : fault_code_name(code),
               operation->result.index);
    finish_write(request, &operation->result);
}

/* False after responding with a problem. */
static bool may_write(struct request *request, const Brood__Command *command)
{
    struct fault fault;
    if (token_allows_all(request->caller.rules, BROOD__RULE__RIGHT__ADMIN)) return true;
    const struct state *state = shared_state_read(request->thread->plane->state);
    bool allowed;
    if (request->dry_run) allowed = access_dry_run(state, command, &fault);
    else allowed = access_command(state, command, &fault);
    shared_state_done(request->thread->plane->state);
    if (allowed) return true;
    return auth_refuse(request, &fault);
}

bool request_check_keys_reported(const struct state *state, uint64_t own_id, struct fault *fault)
{
    const Brood__ServerRecord *unknown = state_server_with_unknown_keys(state, own_id);
    if (unknown == NULL) return true;
    return fault_set(fault, FAULT_UNAVAILABLE, "",
                     "cannot store secrets yet: the leader has no secrets key, and "
                     "%s has not yet reported whether it has one",
                     state_server_label(state, unknown->id).text);
}

static bool withholds_value(const Brood__ChildSpec *spec)
{
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets)
        if (entry->value->withheld) return true;
    return false;
}

/* Values are compared in sealed form. While they have different keys, an unchanged value would
 * count as a change, and restart its children. */
static bool is_resealing(struct request *request)
{
    const struct state *state = shared_state_read(request->thread->plane->state);
    const Brood__KeyRotation *rotation = state_key_rotation(state);
    bool resealing = rotation != NULL && rotation->phase == KEY_PHASE(RESEALING);
    shared_state_done(request->thread->plane->state);
    return resealing;
}

/* Seals the command's secrets. Without a key they stay plain, and may then enter the log only if
 * the cluster has no key either. False after responding with a problem. */
static bool seal_secrets(struct request *request, Brood__Command *command)
{
    const struct http_options *options = &request->thread->server->options;
    struct fault fault;
    size_t count;
    Brood__ChildSpec **specs = command_specs(command, &count);
    if (secrets_any_plain(specs, count) && is_resealing(request))
        return response_problem(
            request, FAULT_UNAVAILABLE, "",
            "the secrets are being sealed with a new key; try again in a moment");
    for (size_t i = 0; i < count; i++) {
        if (!request->dry_run && withholds_value(specs[i]))
            return response_problem(request, FAULT_INVALID, "/secrets",
                                    "the value of a secret can be withheld only in a dry run");
        secret_keys_seal(options->secret_keys, specs[i]);
    }
    if (!secrets_any_plain(specs, count)) return true;
    const struct state *state = shared_state_read(request->thread->plane->state);
    bool allowed = state_check_sealed(state, specs, count, &fault);
    if (allowed) allowed = request_check_keys_reported(state, options->server_id, &fault);
    shared_state_done(request->thread->plane->state);
    if (allowed) return true;
    return response_fault(request, &fault);
}

static void confine_directories(struct request *request, Brood__Command *command)
{
    size_t count;
    Brood__ChildSpec **specs = command_specs(command, &count);
    for (size_t i = 0; i < count; i++) {
        if (specs[i]->n_directories == 0) continue;
        const struct state *state = shared_state_read(request->thread->plane->state);
        directories_confine(state, request->caller.rules, specs[i]);
        shared_state_done(request->thread->plane->state);
    }
}

static void try_write(struct request *request, const Brood__Command *command)
{
    struct apply_result result = {0};
    bool of_servers = command->kind_case == BROOD__COMMAND__KIND_ADD_SERVER ||
                      command->kind_case == BROOD__COMMAND__KIND_REMOVE_SERVER ||
                      command->kind_case == BROOD__COMMAND__KIND_REMOVE_MACHINE;
    shared_state_try(request->thread->plane->state, command, &result);
    if (of_servers && result.fault.code == FAULT_NONE) {
        proposals_try_membership(request->thread->plane->proposals,
                                 request_start_operation(request, on_applied), command);
    } else {
        finish_write(request, &result);
    }
    apply_result_clear(&result);
}

static unsigned write_units(const Brood__Command *command)
{
    switch (command->kind_case) {
    case BROOD__COMMAND__KIND_PUT_CHILD:
    case BROOD__COMMAND__KIND_CHILD_REQUEST:
    case BROOD__COMMAND__KIND_KEY_REQUEST:
    case BROOD__COMMAND__KIND_PUT_MEMBER:
    case BROOD__COMMAND__KIND_PUT_NAME:
    case BROOD__COMMAND__KIND_DELETE_NAME: return 1;
    default: return SHARE_BULK_WRITE;
    }
}

/* Returns false after responding with a problem. */
static bool protect_releases(struct request *request, Brood__Command *command)
{
    if (!g_strv_contains(request->route->parameters, "abort_release")) return true;
    bool is_confirmed = false;
    if (!request_flag(request, "abort_release", &is_confirmed)) return false;
    command->has_protects_releases = command->protects_releases = !is_confirmed;
    return true;
}

void request_write(struct request *request, Brood__Command *command, write_done done)
{
    g_assert(request->route->where == ON_LEADER && request->route->right != RIGHT_READ);
    request->write.done = done;
    Brood__Caller caller = auth_caller(request);
    Brood__Command own = *command;
    command = &own;
    command->caller = &caller;
    confine_directories(request, command);
    if (!protect_releases(request, command)) return;
    if (!wait_check(request)) return;
    if (!may_write(request, command)) return;
    /* Each token has its own keys: it cannot use another token's key, or receive that token's
     * response. */
    g_autofree char *key =
        caller.token != NULL && request->write.idempotency_key != NULL
            ? g_strconcat(caller.token, "/", request->write.idempotency_key, NULL)
            : g_strdup(request->write.idempotency_key);
    command->idempotency_key = key;
    command->has_received_index = request->write.idempotency_key != NULL;
    command->received_index = request->write.taken_index;
    if (!seal_secrets(request, command)) return;
    if (request->dry_run) {
        try_write(request, command);
    } else {
        request_hold(request, SHARE_WRITES, write_units(command));
        proposals_submit(request->thread->plane->proposals,
                         request_start_operation(request, on_applied), command);
    }
}
