/* supervisors.c — named sets of children: list, read, write, remove. */
#include "http/api/handlers.h"
#include "http/api/waiting.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/sibling_order.h"

#include <string.h>

void supervisors_list(struct request *request)
{
    struct list list;

    if (!list_open(&list, request)) return;
    /* There are few supervisors, so they are rendered under the lock. */
    const struct state *state = request_read_lock(request);
    EACH_SUPERVISOR (supervisor, state, list.after) {
        if (!access_supervisor(request->caller.rules, BROOD__RULE__RIGHT__READ, supervisor->name,
                               NULL))
            continue;
        if (!list_has_capacity(&list)) break;
        struct supervisor_counts counts = state_supervisor_counts(state, supervisor->name);
        list_add(&list, supervisor->name, render_supervisor(supervisor, &counts, NULL));
    }
    request_read_unlock(request);
    list_respond(&list);
}

void supervisors_get(struct request *request)
{
    const char *name = request->arguments[0];
    const struct state *state = request_read_lock(request);
    const struct supervisor_record *supervisor = state_supervisor(state, name);
    char *text = NULL;

    if (supervisor != NULL) {
        struct supervisor_counts counts = state_supervisor_counts(state, name);
        g_auto(GStrv) order = state_sibling_order(state, supervisor);
        text = render_supervisor(supervisor, &counts, order);
        request->response.etag = supervisor->modify_index;
    }
    request_read_unlock(request);
    if (text == NULL)
        response_problem(request, FAULT_NOT_FOUND, "", "application '%s' not found", name);
    else response_json(request, MHD_HTTP_OK, text);
}

/* As the write has left it, not as others may have changed it since. */
static void respond_result(struct request *request, unsigned status,
                           const struct apply_result *result)
{
    const struct supervisor_record *supervisor = result->supervisor;
    struct supervisor_counts counts =
        state_supervisor_counts(request_read_lock(request), supervisor->name);
    char *text = render_supervisor(supervisor, &counts, NULL);

    request_read_unlock(request);
    request->response.etag = supervisor->modify_index;
    request->response.shown_index = result->index;
    response_json(request, status, text);
}

static void put_done(struct request *request, struct apply_result *result)
{
    if (request->dry_run) response_put_action(request, MHD_HTTP_OK, result);
    else respond_result(request, result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK, result);
}

struct spec_reading {
    const char *name; /* in the path */
    Brood__SupervisorSpec **spec;
};

static bool read_spec(const cJSON *body, void *data, struct fault *fault)
{
    const struct spec_reading *reading = data;
    message_free(*reading->spec);
    Brood__SupervisorSpec *spec = *reading->spec =
        (void *)json_decode(&brood__supervisor_spec__descriptor, body, "", fault);
    if (spec == NULL) return false;
    if (spec->name == NULL) spec->name = g_strdup(reading->name);
    if (strcmp(spec->name, reading->name) == 0) return supervisor_check(spec, "", fault);
    return fault_set(fault, FAULT_INVALID, "/name",
                     "the name in the body must match '%s' in the path", reading->name);
}

void supervisors_put(struct request *request)
{
    Brood__PutSupervisor put = BROOD__PUT_SUPERVISOR__INIT;
    struct spec_reading reading = {request->arguments[0], &put.spec};

    if (!request_condition(request, &put.condition)) return;
    if (request_read_spec(request, &brood__supervisor_spec__descriptor, read_spec, &reading))
        request_write(request, COMMAND(PUT_SUPERVISOR, .put_supervisor = &put), put_done);
    message_free(put.spec);
}

void supervisors_delete(struct request *request)
{
    Brood__DeleteSupervisor command = BROOD__DELETE_SUPERVISOR__INIT;
    bool force = false;

    if (!request_flag(request, "force", &force)) return;
    if (!request_check_empty(request)) return;
    if (!request_condition(request, &command.condition)) return;
    command.has_force = command.force = force;
    command.name = (char *)request->arguments[0];
    request_write(request, COMMAND(DELETE_SUPERVISOR, .delete_supervisor = &command),
                  wait_for_removal);
}
