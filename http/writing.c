#include "http/writing.h"

#include "http/api/children.h"
#include "http/api/render.h"
#include "http/connections.h"
#include "http/forward.h"
#include "http/http_thread.h"
#include "http/response.h"
#include "model/limits.h"

#include <string.h>

struct write {
    write_done done;
};

static bool take_idempotency_key(struct request *request, struct fault *fault)
{
    const char *key =
        request->method == HTTP_POST ? request_header(request, "Idempotency-Key") : NULL;
    const char *taken = request->forwarded ? request_header(request, FORWARD_TAKEN_HEADER) : NULL;

    if (key == NULL) return true;
    if (*key == '\0' || strlen(key) > LIMIT_IDEMPOTENCY_KEY_BYTES || !g_str_is_ascii(key)) {
        return fault_set(fault, FAULT_INVALID, "",
                         "Idempotency-Key must be 1 to %d ASCII characters",
                         LIMIT_IDEMPOTENCY_KEY_BYTES);
    }
    if (taken != NULL) {
        request->taken_revision = g_ascii_strtoull(taken, NULL, 10);
    } else if (request->idempotency_key == NULL) { /* else it waited here for the next leader */
        request->taken_revision = state_revision(request_read_lock(request));
        request_read_unlock(request);
    }
    request->idempotency_key = key;
    return true;
}

void writing_begin(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};

    /* The key comes first: a client that is still there after `taken_revision` was read has not
     * repeated the request at any revision before it. */
    if (!take_idempotency_key(request, &fault) ||
        !target_flag(&request->target, "dry_run", &request->dry_run, &fault) ||
        !target_flag(&request->target, "redirect", &request->redirect, &fault)) {
        response_fault(request, &fault);
    } else if (connections_is_closed(request->connection)) {
        /* This server, or the network, may have been halted for so long that the client has given
         * up, repeated it elsewhere and undone it again since. */
        response_problem(request, FAULT_UNAVAILABLE, "",
                         "nothing was done: the client closed its side before this was read");
    } else if (!forward_unless_leader(request)) {
        request->route->handle(request);
    }
}

/* ------------------------------------------------------------------ conditions */

/* "17" with its quotes, or 17. */
static bool parse_etag(const char *text, uint64_t *index)
{
    g_autofree char *bare = g_strstrip(g_strdup(text));
    char *digits = bare, *end = NULL;
    size_t size = strlen(bare);

    if (size >= 2 && bare[0] == '"' && bare[size - 1] == '"') {
        bare[size - 1] = '\0';
        digits++;
    }
    if (!g_ascii_isdigit(*digits) || strlen(digits) > 19) return false;
    *index = g_ascii_strtoull(digits, &end, 10);
    return *end == '\0';
}

bool writing_condition(struct request *request, Brood__Condition *storage,
                       Brood__Condition **condition)
{
    const char *match = request_header(request, MHD_HTTP_HEADER_IF_MATCH);
    const char *none_match = request_header(request, MHD_HTTP_HEADER_IF_NONE_MATCH);
    uint64_t index = 0;

    *condition = NULL;
    brood__condition__init(storage);
    if (none_match != NULL) {
        if (strcmp(none_match, "*") != 0) {
            response_problem(request, FAULT_INVALID, "",
                             "If-None-Match on a write can only be '*': create it only");
            return false;
        }
        storage->has_absent = storage->absent = true;
        *condition = storage;
    }
    if (match == NULL) return true;
    if (strcmp(match, "*") == 0) {
        storage->has_present = storage->present = true;
    } else if (parse_etag(match, &index)) {
        storage->has_modify_index = true;
        storage->modify_index = index;
    } else {
        response_problem(request, FAULT_INVALID, "",
                         "If-Match must be '*' or one ETag of the object, such as \"17\"");
        return false;
    }
    *condition = storage;
    return true;
}

/* ------------------------------------------------------------------ results */

void writing_answer_fault(struct request *request, const struct apply_result *result)
{
    g_autofree char *text = NULL;
    const char *member = NULL;
    size_t size = 0;

    if (result->child != NULL) {
        struct node_record *node = children_node(request, result->child);
        text = render_child_text(result->child, node, &size);
        if (node != NULL) node_unref(node);
        member = "child";
        request->etag = result->child->modify_index;
    } else if (result->supervisor != NULL) {
        struct supervisor_counts counts =
            state_supervisor_counts(request_read_lock(request), result->supervisor->name);
        text = render_supervisor(result->supervisor, &counts, &size);
        request_read_unlock(request); /* not sooner: `counts` points into the state */
        member = "supervisor";
        request->etag = result->supervisor->modify_index;
    } else if (result->node != NULL) {
        const struct state *state = request_read_lock(request);
        const char *name = state_node_state_name(state, result->node);
        size_t children = state_node_child_count(state, result->node->name);
        uint32_t penalty = state_node_penalty(state, result->node->name, NULL, state_at_ms(state));
        request_read_unlock(request);
        text = render_node(result->node, name, NULL, children, penalty, -1, &size);
        member = "node";
        request->etag = result->node->modify_index;
    }
    if (result->name != NULL && text == NULL) {
        text = render_external_name(result->name, &size);
        member = "name";
        request->etag = result->name->modify_index;
    }
    request->shown_index = result->revision; /* what was looked at besides is newer */
    response_fault_with(request, &result->fault, member, text);
}

static void finish(struct request *request, struct apply_result *result, write_done done)
{
    if (result->fault.code != FAULT_NONE) {
        writing_answer_fault(request, result);
        return;
    }
    request->shown_index = result->revision;
    done(request, result);
}

static void proposed(struct request *request, struct operation *operation)
{
    write_done done = ((struct write *)request->data)->done;
    g_free(request->data);
    request->data = NULL;
    request->data_free = NULL;
    finish(request, &operation->result, done);
}

static void free_write(struct request *request)
{
    g_free(request->data);
    request->data = NULL;
}

void writing_propose(struct request *request, Brood__Command *command, write_done done)
{
    struct write *write = NULL;

    command->idempotency_key = (char *)request->idempotency_key;
    command->has_taken_revision = request->idempotency_key != NULL;
    command->taken_revision = request->taken_revision;
    if (request->dry_run) {
        struct apply_result result;
        memset(&result, 0, sizeof result);
        shared_state_try(request->thread->plane->state, command, &result);
        finish(request, &result, done);
        apply_result_clear(&result);
        return;
    }
    g_assert(request->data == NULL);
    write = g_new0(struct write, 1);
    write->done = done;
    request->data = write;
    request->data_free = free_write;
    request_propose(request, command, proposed);
}
