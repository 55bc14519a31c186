/* supervisors.c — named sets of children: list, read, write, remove; start_child. */
#include "http/api/child_wait.h"
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/render.h"
#include "http/http_thread.h"
#include "http/reading.h"
#include "http/response.h"
#include "http/writing.h"
#include "model/spec.h"

#include <string.h>

bool supervisors_interest(struct request *request, struct waiter_interest *interest)
{
    (void)request;
    interest->kind = WAITER_SUPERVISORS;
    return true;
}

bool supervisor_interest(struct request *request, struct waiter_interest *interest)
{
    interest->kind = WAITER_SUPERVISOR;
    interest->name = request->arguments[0];
    return true;
}

struct listing {
    struct list *list;
    const struct state *state;
};

/* There are few supervisors, so they are rendered under the lock. */
static bool list_one(const struct supervisor_record *supervisor, void *data)
{
    struct listing *listing = data;
    struct supervisor_counts counts;
    g_autofree char *text = NULL;
    size_t size = 0;

    if (!list_has_room(listing->list)) return false;
    counts = state_supervisor_counts(listing->state, supervisor->name);
    text = render_supervisor(supervisor, &counts, &size);
    list_add(listing->list, supervisor->name, text, size);
    return true;
}

void supervisors_list(struct request *request)
{
    struct list list;
    struct listing listing = {.list = &list};

    if (!list_open(&list, request)) return;
    listing.state = request_read_lock(request);
    state_each_supervisor(listing.state, list.after, list_one, &listing);
    request_read_unlock(request);
    list_answer(&list);
}

void supervisors_get(struct request *request)
{
    const char *name = request->arguments[0];
    const struct state *state = request_read_lock(request);
    const struct supervisor_record *supervisor = state_supervisor(state, name);
    char *text = NULL;
    size_t size = 0;

    if (supervisor != NULL) {
        struct supervisor_counts counts = state_supervisor_counts(state, name);
        text = render_supervisor(supervisor, &counts, &size);
        request->etag = supervisor->modify_index;
    }
    request_read_unlock(request);
    if (text == NULL)
        response_problem(request, FAULT_NOT_FOUND, "", "there is no supervisor '%s'", name);
    else response_json(request, MHD_HTTP_OK, text, size);
}

static void answer_plan(struct request *request, const char *action)
{
    char *text =
        g_strdup_printf("{\"name\":\"%s\",\"action\":\"%s\"}", request->arguments[0], action);
    response_json(request, MHD_HTTP_OK, text, strlen(text));
}

/* As the write has left it, not as others may have changed it since. */
static void answer_result(struct request *request, unsigned status,
                          const struct apply_result *result)
{
    const struct supervisor_record *supervisor = result->supervisor;
    struct supervisor_counts counts =
        state_supervisor_counts(request_read_lock(request), supervisor->name);
    size_t size = 0;
    char *text = render_supervisor(supervisor, &counts, &size);

    request_read_unlock(request);
    request->etag = supervisor->modify_index;
    request->shown_index = result->revision;
    response_json(request, status, text, size);
}

static void put_done(struct request *request, struct apply_result *result)
{
    if (request->dry_run)
        answer_plan(request, result->created ? "create" : result->changed ? "update" : "none");
    else answer_result(request, result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK, result);
}

void supervisors_put(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__PutSupervisor put = BROOD__PUT_SUPERVISOR__INIT;
    Brood__Condition condition;
    struct fault fault = {.code = FAULT_NONE};
    const char *name = request->arguments[0];

    if (!writing_condition(request, &condition, &put.condition)) return;
    put.spec = request_decode_sent(request, &brood__supervisor_spec__descriptor);
    if (put.spec == NULL) return;
    if (put.spec->name == NULL) put.spec->name = g_strdup(name);
    if (strcmp(put.spec->name, name) != 0) {
        response_problem(request, FAULT_INVALID, "/name",
                         "the name in the body is not '%s', as in the path", name);
    } else if (!supervisor_check(put.spec, "", &fault)) {
        response_fault(request, &fault);
    } else {
        command.kind_case = BROOD__COMMAND__KIND_PUT_SUPERVISOR;
        command.put_supervisor = &put;
        writing_propose(request, &command, put_done);
    }
    brood__supervisor_spec__free_unpacked(put.spec, NULL);
}

static void delete_done(struct request *request, struct apply_result *result)
{
    char *text = NULL;
    (void)result;

    if (request->dry_run) {
        answer_plan(request, "delete");
        return;
    }
    text = g_strdup_printf("{\"name\":\"%s\",\"action\":\"delete\"}", request->arguments[0]);
    response_json(request, MHD_HTTP_ACCEPTED, text, strlen(text));
}

void supervisors_delete(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__DeleteSupervisor asked = BROOD__DELETE_SUPERVISOR__INIT;
    Brood__Condition condition;

    if (!writing_condition(request, &condition, &asked.condition)) return;
    asked.name = (char *)request->arguments[0];
    command.kind_case = BROOD__COMMAND__KIND_DELETE_SUPERVISOR;
    command.delete_supervisor = &asked;
    writing_propose(request, &command, delete_done);
}

/* ------------------------------------------------------------------ start_child */

/* The path names the supervisor, so the child's name is kept beside it, for what follows. */
static void child_reached(struct request *request, unsigned status)
{
    children_answer(request, status, request->arguments[1]);
}

static void start_done(struct request *request, struct apply_result *result)
{
    struct child_wait wait;

    if (!child_wait_parse(request, &wait)) return;
    if (request->dry_run) {
        children_answer_plan(request, result);
    } else if (result->child == NULL) { /* a repeated request, whose child has gone since */
        response_problem(request, FAULT_NOT_FOUND, "", "the child '%s' was started, and has gone",
                         request->arguments[1]);
    } else if (wait.until != CHILD_WAIT_NOT) {
        child_wait_start(request, &wait, request->arguments[1], result->child, MHD_HTTP_CREATED,
                         child_reached);
    } else {
        children_answer_result(request, MHD_HTTP_CREATED, result);
    }
}

void supervisors_start_child(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__PutChild put = BROOD__PUT_CHILD__INIT;
    struct child_wait wait;
    const char *supervisor = request->arguments[0];

    if (!child_wait_parse(request, &wait)) return;
    put.spec = children_decode(request, NULL, supervisor);
    if (put.spec == NULL) return;
    children_set_supervisor(put.spec, supervisor);
    request_keep_argument(request, 1, put.spec->name);
    put.has_create_only = put.create_only = true;
    command.kind_case = BROOD__COMMAND__KIND_PUT_CHILD;
    command.put_child = &put;
    writing_propose(request, &command, start_done);
    brood__child_spec__free_unpacked(put.spec, NULL);
}
