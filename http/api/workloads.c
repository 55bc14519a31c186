/* workloads.c — starts, stops, restarts, reloads, signals or removes any set of workloads, or an
 * application, in one command. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/rollout_view.h"
#include "http/api/waiting.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"

#define KIND(NAME) BROOD__WORKLOAD_REQUEST__KIND__##NAME
#define VERB(NAME) BROOD__WORKLOADS_REQUEST__VERB__##NAME

static const struct {
    Brood__WorkloadRequest__Kind kind;
    enum goal goal;
} verbs[] = {
    [VERB(START)] = {KIND(START), GOAL_RUNNING},
    [VERB(STOP)] = {KIND(STOP), GOAL_STOPPED},
    [VERB(RESTART)] = {KIND(RESTART), GOAL_DEPLOYED},
    [VERB(RELOAD)] = {KIND(RELOAD), GOAL_DEPLOYED},
    [VERB(SIGNAL)] = {KIND(SIGNAL), GOAL_NONE},
    [VERB(REMOVE)] = {KIND(REMOVE), GOAL_REMOVED},
};

static void respond(struct request *request, struct apply_result *result)
{
    g_autofree char *id =
        result->rollout != 0 ? request_rollout_id(request, result->rollout) : NULL;
    message_autofree Brood__JsonValue *plan = render_plan(result->plan);
    Brood__WorkloadsResponse response = BROOD__WORKLOADS_RESPONSE__INIT;
    response.workloads = (char **)result->workloads->pdata;
    response.n_workloads = result->workloads->len;
    response.skipped = (char **)result->skipped->pdata;
    response.n_skipped = result->skipped->len;
    response.rollout = id;
    response.plan = plan;
    if (wait_begin(request, result, MHD_HTTP_OK, &response.base)) return;
    bool is_pending =
        (request->goal == GOAL_REMOVED || request->goal == GOAL_ERASED) && !request->dry_run;
    response_message(request, is_pending ? MHD_HTTP_ACCEPTED : MHD_HTTP_OK, &response.base);
}

/* Returns false after responding with a problem, as do the next two functions. */
static bool check_names(struct request *request, const char *member, char **names, size_t count)
{
    if (count > LIMIT_RELEASE_ENTRIES)
        return response_problem(request, FAULT_INVALID, member,
                                "'%s' exceeds the limit of %d items", member + 1,
                                LIMIT_RELEASE_ENTRIES);
    for (size_t i = 0; i < count; i++) {
        struct fault fault;
        g_autofree char *field = g_strdup_printf("%s/%zu", member, i);
        if (!child_name_check(names[i], field, &fault)) return response_fault(request, &fault);
    }
    return true;
}

static bool refuse_member(struct request *request, const char *member, const char *verb)
{
    return response_problem(request, FAULT_INVALID, member, "'%s' applies only to %s", member + 1,
                            verb);
}

static bool check_options(struct request *request, const Brood__WorkloadRequest *command)
{
    Brood__WorkloadRequest__Kind kind = command->kind;
    if (command->pace != NULL && kind != KIND(RESTART) && kind != KIND(RELOAD))
        return refuse_member(request, "/pace", "a restart or a reload");
    if (command->discard_state && kind != KIND(RESTART))
        return refuse_member(request, "/discard_state", "a restart");
    if (command->purge && kind != KIND(REMOVE))
        return refuse_member(request, "/purge", "a removal");
    if (kind == KIND(SIGNAL)) return children_check_signal(request, command->signal);
    return command->signal == NULL || refuse_member(request, "/signal", "the verb 'signal'");
}

static void submit(struct request *request, Brood__WorkloadRequest *command)
{
    bool force = false;
    if (!request_flag(request, "force", &force)) return;
    if (!check_options(request, command)) return;
    command->has_force = command->force = force;
    request_write(request, COMMAND(WORKLOAD_REQUEST, .workload_request = command), respond);
}

void workloads_act(struct request *request)
{
    message_autofree Brood__WorkloadsRequest *body =
        request_decode(request, &brood__workloads_request__descriptor);
    if (body == NULL) return;
    if (!body->has_verb) {
        response_problem(request, FAULT_INVALID, "/verb", "'verb' is required");
        return;
    }
    if (!check_names(request, "/names", body->names, body->n_names)) return;
    if (!check_names(request, "/applications", body->applications, body->n_applications)) return;
    Brood__WorkloadRequest command = BROOD__WORKLOAD_REQUEST__INIT;
    message_borrow_fields(&command.base, &body->base);
    command.kind = verbs[body->verb].kind;
    request->goal = verbs[body->verb].goal;
    if (request->goal == GOAL_REMOVED && command.purge) request->goal = GOAL_ERASED;
    bool has_stable_time = request_parameter(request, "stable_ms") != NULL;
    bool waits = has_stable_time || request_parameter(request, "wait") != NULL ||
                 request_parameter(request, "timeout_ms") != NULL;
    if (request->goal == GOAL_NONE && waits) {
        response_problem(request, FAULT_INVALID, "/wait", "a signal has no outcome to wait for");
        return;
    }
    /* A rollout measures the time itself, so the parameter overrides its pace, as in an apply. */
    Brood__Pace pace = command.pace != NULL ? *command.pace : (Brood__Pace)BROOD__PACE__INIT;
    if (request->goal == GOAL_DEPLOYED && has_stable_time) {
        uint64_t stable_ms = 0;
        if (!request_number(request, "stable_ms", 0, LIMIT_WAIT_MS, &stable_ms)) return;
        MESSAGE_SET(&pace, stable_ms, (int64_t)stable_ms);
        command.pace = &pace;
    }
    submit(request, &command);
}

void workloads_act_on_application(struct request *request)
{
    message_autofree Brood__RestartRequest *body = NULL;
    Brood__WorkloadRequest command = BROOD__WORKLOAD_REQUEST__INIT;
    if (request->goal == GOAL_DEPLOYED) {
        body = request_decode(request, &brood__restart_request__descriptor);
        if (body == NULL) return;
        message_borrow_fields(&command.base, &body->base);
    } else if (!request_check_empty(request)) {
        return;
    }
    command.kind = (Brood__WorkloadRequest__Kind)request->route->action;
    command.applications = (char **)request->arguments;
    command.n_applications = 1;
    submit(request, &command);
}
