/* deployments.c — /v1/deployments: list, read, pause, resume, promote, abort, roll back. */
#include "http/api/deployments.h"
#include "controlplane/decide/verdict/verdict.h"
#include "http/api/about.h"
#include "http/api/handlers.h"
#include "http/api/log_source.h"
#include "http/http_thread.h"
#include "http/list.h"
#include "http/render.h"
#include "http/response.h"
#include "http/waiting.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "raft_fsm/rollout/trial.h"
#include "raft_fsm/store/step_records.h"

#define WORKLOADS_NAMED 10
#define TAIL_LINES 20
#define TAIL_BYTES 4096
#define BYTES_PER_STEP 256 /* an estimate of its memory in a message */
#define TAILS_MS 2000      /* for all of one response: a dead node must not hold it up */

/* ------------------------------------------------------------------ rendering */

static Brood__Deployment *summary_of(const struct state *state, const struct deployment *deployment)
{
    Brood__Deployment *message = message_copy(&deployment->head->base);
    MESSAGE_SET(message, outcome, deployment_outcome(state, deployment));
    message->status_text = g_strdup(deployment_status_text(message, message->outcome));
    EACH_IN (const struct change, change, deployment->changes, deployment->change_count) {
        if (!change->unchanged && message->n_workloads < WORKLOADS_NAMED)
            MESSAGE_APPEND(message, workloads, g_strdup(change->name));
    }
    size_t omitted = deployment_is_rollback(deployment) ? deployment->by_state[STEP(SKIPPED)] : 0;
    MESSAGE_SET(message, done, (uint32_t)deployment->by_state[STEP(DONE)]);
    MESSAGE_SET(message, total, (uint32_t)(deployment->step_count - omitted));
    return message;
}

static Brood__Deployment *message_of(const struct state *state, const struct deployment *deployment)
{
    Brood__Deployment *message = summary_of(state, deployment);
    GPtrArray *steps = deployment_describe_steps(state, deployment);
    message->n_children = steps->len;
    message->children = (Brood__DeploymentStep **)g_ptr_array_free(steps, FALSE);
    return message;
}

/* ------------------------------------------------------------------ one deployment */

struct showing {
    deployment_shown shown;
    void *data; /* for `shown`; or NULL */
    GDestroyNotify data_free;
    Brood__Deployment *message;
    size_t next_tail;  /* an index into its failing children */
    uint64_t until_ms; /* the deadline for reading output */
};

static void showing_free(void *data)
{
    struct showing *showing = data;
    message_free(showing->message);
    if (showing->data != NULL) showing->data_free(showing->data);
    g_free(showing);
}

static void read_next_tail(struct request *request);

static void on_tail(const struct client_response *response, void *data)
{
    struct request *request = data;
    if (g_steal_pointer(&request->call) == NULL) return; /* cancelled */
    const struct showing *showing = request->data;
    size_t size = MIN(response->size, TAIL_BYTES);
    if (response->outcome == CLIENT_RESPONDED && response->status == MHD_HTTP_OK) {
        showing->message->failing[showing->next_tail - 1]->log_tail =
            g_utf8_make_valid(response->body + response->size - size, (gssize)size);
    }
    read_next_tail(request);
}

static void read_next_tail(struct request *request)
{
    struct showing *showing = request->data;
    uint64_t now_ms = http_thread_now_ms(request->thread);
    while (showing->next_tail < showing->message->n_failing && now_ms < showing->until_ms) {
        const Brood__FailingChild *failing = showing->message->failing[showing->next_tail++];
        g_autofree char *path =
            g_strdup_printf("/v1/children/%s/logs?stream=both&tail=%d&epoch=%" G_GUINT64_FORMAT,
                            failing->name, TAIL_LINES, failing->epoch);
        struct client_request call = {.timeout_ms = showing->until_ms - now_ms,
                                      .body_size_max = LIMIT_OUTPUT_CHILD_BYTES,
                                      .done = on_tail};
        if (failing->node != NULL && logs_fetch_from_agent(request, failing->node, path, call))
            return;
    }
    showing->shown(request, showing->message, showing->data);
}

static bool respond_not_found(struct request *request, const char *id)
{
    return response_problem(request, FAULT_NOT_FOUND, "", "deployment '%s' not found", id);
}

void deployment_show(struct request *request, uint64_t number, deployment_shown shown)
{
    const struct state *state = request_read_lock(request);
    const struct deployment *deployment = state_deployment(state, number);
    Brood__Deployment *message = deployment != NULL ? message_of(state, deployment) : NULL;
    request_read_unlock(request);
    if (message == NULL) {
        g_autofree char *id = deployment_id(number);
        respond_not_found(request, id);
        return;
    }
    struct showing showing = {.shown = shown,
                              .data = g_steal_pointer(&request->data),
                              .data_free = request->data_free,
                              .message = message,
                              .until_ms = http_thread_now_ms(request->thread) + TAILS_MS};
    request_set_data(request, g_memdup2(&showing, sizeof showing), showing_free);
    /* Otherwise any number of responses could be prepared while an agent is slow. */
    admission_hold_response(request, message->n_children * BYTES_PER_STEP);
    read_next_tail(request);
}

/* `data` is the plan of a dry run, or NULL. */
static void respond(struct request *request, Brood__Deployment *deployment, void *data)
{
    if (data != NULL) deployment->plan = message_copy(data);
    response_message(request, MHD_HTTP_OK, &deployment->base);
}

static bool read_number(struct request *request, uint64_t *number)
{
    *number = deployment_number(request->arguments[0]);
    return *number != 0 || respond_not_found(request, request->arguments[0]);
}

void deployments_get(struct request *request)
{
    uint64_t number;
    if (read_number(request, &number)) deployment_show(request, number, respond);
}

/* ------------------------------------------------------------------ the list */

static int state_from_name(const char *name)
{
    return json_enum_value(&brood__deployment__state__descriptor, name);
}

static bool check_state_filter(struct request *request)
{
    const char *wanted = request_parameter(request, "state");
    if (wanted == NULL || state_from_name(wanted) >= 0) return true;
    return response_problem(request, FAULT_INVALID, "/state",
                            "query parameter 'state' must be running, paused, succeeded, failed, "
                            "rolled_back or aborted");
}

static bool is_listed(const struct request *request, const struct state *state,
                      const struct deployment *deployment)
{
    const char *wanted = request_parameter(request, "state");
    return (wanted == NULL || state_from_name(wanted) == (int)deployment->head->state) &&
           deployment_concerns(deployment, request_parameter(request, "owner"),
                               request_parameter(request, "supervisor")) &&
           selection_has_deployment(request->about, deployment) &&
           access_deployment(state, request->caller.rules, BROOD__RULE__RIGHT__READ,
                             deployment->head->create_index, NULL);
}

static bool list_next(struct request *request)
{
    struct list *list = request->data;
    uint64_t below = list->after != NULL ? deployment_number(list->after) : UINT64_MAX;
    size_t examined = 0;
    const struct state *state = request_read_lock_again(request);
    EACH_DEPLOYMENT (deployment, state, below) {
        if (is_listed(request, state, deployment)) {
            if (!list_has_room(list)) break;
            message_autofree Brood__Deployment *message = summary_of(state, deployment);
            list_add_message(list, message->id, &message->base);
        }
        list_advance(list, deployment->head->id);
        examined += 1 + deployment->change_count + deployment->step_count;
        if (examined >= SLICES_STEP_RECORDS) break;
    }
    request_read_unlock(request);
    return examined >= SLICES_STEP_RECORDS;
}

void deployments_list(struct request *request)
{
    if (!check_state_filter(request)) return;
    if (about_read(request, ABOUT_HISTORY)) list_run(request, list_next);
}

/* ------------------------------------------------------------------ requests */

static void request_done(struct request *request, struct apply_result *result)
{
    if (result->plan != NULL) request_set_data(request, render_plan(result->plan), message_free);
    if (!wait_begin(request, result, MHD_HTTP_OK, NULL))
        deployment_show(request, result->deployment, respond);
}

/* `body` may be NULL. */
static void submit(struct request *request, Brood__DeploymentRequest__Kind kind,
                   const Brood__RestartRequest *body)
{
    Brood__DeploymentRequest command = BROOD__DEPLOYMENT_REQUEST__INIT;
    if (!read_number(request, &command.deployment)) return;
    command.kind = kind;
    if (body != NULL) message_borrow_fields(&command.base, &body->base);
    request_write(request, COMMAND(DEPLOYMENT_REQUEST, .deployment_request = &command),
                  request_done);
}

void deployments_act(struct request *request)
{
    if (request_check_empty(request)) submit(request, request->route->action, NULL);
}

void deployments_rollback(struct request *request)
{
    message_autofree Brood__RestartRequest *body =
        request_decode(request, &brood__restart_request__descriptor);
    if (body != NULL) submit(request, BROOD__DEPLOYMENT_REQUEST__KIND__ROLLBACK, body);
}

void deployments_rollback_release(struct request *request)
{
    message_autofree Brood__ReleaseRollbackRequest *body =
        request_decode(request, &brood__release_rollback_request__descriptor);
    if (body == NULL) return;
    Brood__DeploymentRequest command = BROOD__DEPLOYMENT_REQUEST__INIT;
    message_borrow_fields(&command.base, &body->base);
    command.kind = body->to != NULL ? BROOD__DEPLOYMENT_REQUEST__KIND__RESTORE
                                    : BROOD__DEPLOYMENT_REQUEST__KIND__ROLLBACK;
    command.deployment = body->to != NULL ? deployment_number(body->to) : 0;
    if (body->to != NULL && command.deployment == 0)
        response_problem(request, FAULT_INVALID, "/to",
                         "'to' must be a deployment id, such as d-17");
    else if (body->owner == NULL && body->supervisor == NULL)
        response_problem(request, FAULT_INVALID, "/owner", "'owner' or 'supervisor' is required");
    else
        request_write(request, COMMAND(DEPLOYMENT_REQUEST, .deployment_request = &command),
                      request_done);
}
