/* rollback.c — rolls back an application or a rollout. */
#include "http/api/handlers.h"
#include "http/api/rollout_view.h"
#include "http/api/waiting.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "raft_fsm/store/access.h"

#define ONLY_MAX 100 /* as in RollbackRequest */

/* Deletes the names of the application's workloads that the caller may not read. */
static void hide_siblings(struct request *request, const char *application, char **names,
                          size_t *count)
{
    const Brood__Token *token = request->caller.rules;
    const Brood__Rule__Right right = BROOD__RULE__RIGHT__READ;
    const struct state *state = request_read_lock(request);
    size_t shown = 0;
    for (size_t i = 0; i < *count; i++) {
        struct subject subject = {.name = names[i], .application = application};
        bool is_readable = token_allows(token, right, &subject) ||
                           (state_workload(state, names[i]) != NULL &&
                            access_name(state, token, right, names[i], NULL));
        if (is_readable) names[shown++] = names[i];
        else g_free(names[i]);
    }
    request_read_unlock(request);
    *count = shown;
}

/* For message_free. */
static Brood__RollbackTarget *render_target(struct request *request,
                                            const Brood__RollbackTarget *target)
{
    Brood__RollbackTarget *shown = message_copy(&target->base);
    hide_siblings(request, target->application, shown->kept, &shown->n_kept);
    hide_siblings(request, target->application, shown->jobs, &shown->n_jobs);
    return shown;
}

static void rollback_done(struct request *request, struct apply_result *result)
{
    message_autofree Brood__RollbackResponse *response =
        message_new(&brood__rollback_response__descriptor);
    if (!request->dry_run || !result->changed)
        response->rollout = request_rollout_id(request, result->rollout);
    response->changed = result->changed;
    response->plan_id = g_strdup_printf("%016" G_GINT64_MODIFIER "x", result->plan_id);
    /* The result of a resent request has no plan. */
    if (result->plan != NULL) {
        EACH_POINTER (const Brood__RollbackTarget, target, result->targets)
            MESSAGE_APPEND(response, targets, render_target(request, target));
        EACH_POINTER (const Brood__PlanStep, step, result->plan)
            MESSAGE_APPEND(response, plan, render_plan_step(step));
    }
    if (!wait_begin(request, result, MHD_HTTP_OK, &response->base))
        response_message(request, MHD_HTTP_OK, &response->base);
}

/* Completes the command from the query and from a body of this type, and proposes it. */
static void submit(struct request *request, Brood__RolloutRequest *command,
                   const ProtobufCMessageDescriptor *type)
{
    const char *plan = request_parameter(request, "if_plan");
    command->kind = BROOD__ROLLOUT_REQUEST__KIND__ROLLBACK;
    command->has_if_plan = plan != NULL;
    if (!g_ascii_string_to_unsigned(plan ?: "0", 16, 0, UINT64_MAX, &command->if_plan, NULL)) {
        response_problem(request, FAULT_INVALID, "/if_plan",
                         "query parameter 'if_plan' must be the plan_id of a dry run");
        return;
    }
    message_autofree ProtobufCMessage *body = request_decode(request, type);
    if (body == NULL) return;
    message_borrow_fields(&command->base, body);
    if (command->has_to && command->to == 0)
        response_problem(request, FAULT_INVALID, "/to", "'to' must be at least 1");
    else if (command->n_only > ONLY_MAX)
        response_problem(request, FAULT_INVALID, "/only", "'only' may have at most %d names",
                         ONLY_MAX);
    else
        request_write(request, COMMAND(ROLLOUT_REQUEST, .rollout_request = command), rollback_done);
}

void rollback_application(struct request *request)
{
    Brood__RolloutRequest command = BROOD__ROLLOUT_REQUEST__INIT;
    command.application = (char *)request->arguments[0];
    submit(request, &command, &brood__rollback_request__descriptor);
}

void rollback_rollout(struct request *request)
{
    const char *id = request->arguments[0];
    Brood__RolloutRequest command = BROOD__ROLLOUT_REQUEST__INIT;
    command.rollout = request_rollout_number(request, id);
    if (command.rollout != 0) submit(request, &command, &brood__restart_request__descriptor);
    else rollout_respond_not_found(request, id);
}
