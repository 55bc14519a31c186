/* names.c — where is it, and may the holder of this fence write? */
#include "http/api/child_wait.h"
#include "http/api/handlers.h"
#include "http/api/render.h"
#include "http/http_thread.h"
#include "http/response.h"
#include "http/writing.h"
#include "model/spec.h"

/* Takes the reference over. */
static void answer_external(struct request *request, unsigned status, struct name_record *record)
{
    size_t size = 0;
    char *text = render_external_name(record, &size);

    request->etag = record->modify_index;
    name_unref(record);
    response_json(request, status, text, size);
}

static void names_show(struct request *request)
{
    const char *name = request->arguments[0], *text = NULL;
    size_t size = 0;
    bool kept = false;
    const struct state *state = request_read_lock(request);
    const struct child_record *found = state_child(state, name);
    struct child_record *child = found == NULL ? NULL : child_ref(found);
    const struct node_record *place =
        found == NULL || found->node == NULL ? NULL : state_node(state, found->node);
    struct node_record *node = place == NULL ? NULL : node_ref(place);
    const struct name_record *external = found == NULL ? state_name(state, name) : NULL;
    struct name_record *record = external == NULL ? NULL : name_ref(external);

    request_read_unlock(request);
    if (record != NULL) {
        answer_external(request, MHD_HTTP_OK, record);
        return;
    }
    if (child == NULL) {
        response_problem(request, FAULT_NOT_FOUND, "", "nothing has the name '%s'", name);
        return;
    }
    request->etag = child->modify_index;
    text = render_name(child, node, &size, &kept);
    if (node != NULL) node_unref(node);
    if (kept) {
        response_child_text(request, MHD_HTTP_OK, child, text, size);
    } else {
        child_unref(child);
        response_json(request, MHD_HTTP_OK, (char *)text, size);
    }
}

static void names_running(struct request *request, unsigned status)
{
    (void)status;
    names_show(request);
}

static bool is_external(struct request *request)
{
    bool external = state_name(request_read_lock(request), request->arguments[0]) != NULL;
    request_read_unlock(request);
    return external;
}

void names_get(struct request *request)
{
    struct child_wait wait;

    if (request->target.parameter_count > 0) {
        if (!child_wait_parse(request, &wait)) return;
        if (wait.until == CHILD_WAIT_STOPPED) {
            response_problem(request, FAULT_INVALID, "/wait",
                             "query parameter 'wait' can only be 'running' here");
            return;
        }
        if (wait.until == CHILD_WAIT_RUNNING && !is_external(request)) {
            if (request_parameter(request, "stable_ms") == NULL) wait.stable_ms = 0;
            child_wait_start(request, &wait, request->arguments[0], NULL, MHD_HTTP_OK,
                             names_running);
            return;
        }
    }
    names_show(request);
}

/* ------------------------------------------------------------------ the fence */

static void names_checked(struct request *request, struct operation *operation)
{
    uint64_t asked = *(uint64_t *)request->data, fence = 0;
    const struct child_record *child = NULL;
    bool alive = false;
    char *text = NULL;

    if (operation->result.fault.code != FAULT_NONE) {
        response_fault(request, &operation->result.fault);
        return;
    }
    child = state_child(request_read_lock(request), request->arguments[0]);
    if (child != NULL) {
        fence = child_fencing_token(child);
        alive = child->node != NULL;
    }
    request_read_unlock(request);
    if (child == NULL && is_external(request)) {
        response_problem(request, FAULT_CONFLICT, "",
                         "brood does not run '%s', so that it has no fence", request->arguments[0]);
        return;
    }
    if (child == NULL) {
        response_problem(request, FAULT_NOT_FOUND, "", "nothing has the name '%s'",
                         request->arguments[0]);
        return;
    }
    text = g_strdup_printf("{\"current\":%s,\"fence\":%" G_GUINT64_FORMAT "}",
                           alive && fence != 0 && fence == asked ? "true" : "false", fence);
    response_json(request, MHD_HTTP_OK, text, strlen(text));
}

static void free_data(struct request *request)
{
    g_free(request->data);
}

void names_check(struct request *request)
{
    Brood__FenceCheck *body = request_decode(request, &brood__fence_check__descriptor);

    if (body == NULL) return;
    if (!body->has_fence) {
        response_problem(request, FAULT_INVALID, "/fence", "'fence' is missing");
    } else {
        request->data = g_memdup2(&body->fence, sizeof body->fence);
        request->data_free = free_data;
        request_barrier(request, names_checked);
    }
    brood__fence_check__free_unpacked(body, NULL);
}

/* ------------------------------------------------------------------ what brood does not run */

static void answer_plan(struct request *request, const char *action)
{
    char *text =
        g_strdup_printf("{\"name\":\"%s\",\"action\":\"%s\"}", request->arguments[0], action);
    response_json(request, MHD_HTTP_OK, text, strlen(text));
}

static void put_done(struct request *request, struct apply_result *result)
{
    if (request->dry_run) {
        answer_plan(request, result->created ? "create" : result->changed ? "update" : "none");
        return;
    }
    request->shown_index = result->revision;
    answer_external(request, result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK,
                    name_ref(result->name));
}

void names_put(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__PutName put = BROOD__PUT_NAME__INIT;
    Brood__Condition condition;
    struct fault fault = {.code = FAULT_NONE};

    if (!writing_condition(request, &condition, &put.condition)) return;
    put.spec = request_decode(request, &brood__name_spec__descriptor);
    if (put.spec == NULL) return;
    put.name = (char *)request->arguments[0];
    if (!name_check(put.name, "/name", &fault) || !name_spec_check(put.spec, &fault)) {
        response_fault(request, &fault);
    } else {
        name_spec_canonicalise(put.spec);
        command.kind_case = BROOD__COMMAND__KIND_PUT_NAME;
        command.put_name = &put;
        writing_propose(request, &command, put_done);
    }
    brood__name_spec__free_unpacked(put.spec, NULL);
}

static void delete_done(struct request *request, struct apply_result *result)
{
    (void)result;
    if (request->dry_run) answer_plan(request, "delete");
    else response_empty(request, MHD_HTTP_NO_CONTENT);
}

void names_delete(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__DeleteName asked = BROOD__DELETE_NAME__INIT;
    Brood__Condition condition;

    if (!request_check_empty(request) || !writing_condition(request, &condition, &asked.condition))
        return;
    asked.name = (char *)request->arguments[0];
    command.kind_case = BROOD__COMMAND__KIND_DELETE_NAME;
    command.delete_name = &asked;
    writing_propose(request, &command, delete_done);
}
