/* workers.c — /v1/services/{name}/keys/{key}: wake, call and delete a worker by its key. */
#include "http/agents/agent_links.h"
#include "http/agents/call_retry.h"
#include "http/api/handlers.h"
#include "http/api/messages.h"
#include "http/api/waiting.h"
#include "http/auth/auth.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "http/handling/request_write.h"
#include "http/handling/wait_parameters.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/child/worker_queue.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/planned_stop.h"

#define KEY_REQUEST(kind) BROOD__KEY_REQUEST__KIND__##kind

/* ------------------------------------------------------------------ waiting for a worker */

struct waking {
    struct agent_message lease; /* of a PUT; first, for on_lease_result */
    bool is_leased;             /* while the agent's acknowledgement is being handled */
    struct request *request;
    char *service, *name;
    uint64_t term;        /* of the leader that got the last wake-up */
    struct fault refusal; /* by the leader */
    struct wake_retry retry;
};

static struct waking *waking_new(struct request *request, const char *service, const char *key)
{
    struct waking *waking = g_new0(struct waking, 1);
    waking->request = request;
    waking->service = g_strdup(service);
    waking->name = key_name(service, key);
    request->waking = waking;
    return waking;
}

static void waking_free(void *data)
{
    struct waking *waking = data;
    if (waking->lease.link != NULL) agent_links_cancel(&waking->lease);
    g_free(waking->service);
    g_free(waking->name);
    g_free(waking);
}

/* Whether the worker of this name is awake and has to be requested again. */
static bool needs_renewal(const struct request *request, const struct state *state,
                          const char *name)
{
    const struct child_record *worker = state_child(state, name);
    uint64_t now_ms = shared_state_steady_ms(request->thread->plane->state);
    return worker != NULL && worker->is_worker &&
           worker->desired == BROOD__DESIRED__DESIRED_RUNNING &&
           (worker_needs_request(worker, now_ms) || worker_needs_claim(state, worker, now_ms));
}

/* Tries the command, and returns whether it has to be written. Requests for a running worker, and
 * those beyond a limit, are too frequent for the log. The caller clears `tried`. */
static bool needs_write(struct request *request, const struct state *state,
                        const Brood__Command *command, struct apply_result *tried)
{
    state_try(state, command, tried);
    /* The dry run knows only the time of the last command. */
    g_autofree char *name = key_name(command->key_request->service, command->key_request->key);
    return tried->changed ||
           (tried->fault.code == FAULT_NONE && needs_renewal(request, state, name));
}

static void send_lease_and_forget(struct request *request, const char *name);

/* After a success the worker's record changes, and after a server error the delivery tries again by
 * itself. */
static void record_response(struct waking *waking, const struct fault *fault)
{
    unsigned status = fault->code == FAULT_NONE ? MHD_HTTP_OK : fault_http_status(fault->code);
    uint64_t pause_ms = fault->code == FAULT_OVERLOADED ? WAKE_RETRY_OVERLOAD_MS : 0;
    uint64_t now_ms = http_thread_now_ms(waking->request->thread);
    if (!wake_retry_record_response(&waking->retry, status, pause_ms, now_ms))
        waking->refusal = *fault;
}

/* Does what the response to a follower's PUT would do. */
static void record_result(struct waking *waking, const struct apply_result *result)
{
    if (result->fault.code == FAULT_NONE) send_lease_and_forget(waking->request, waking->name);
    if (result->fault.code == FAULT_THROTTLED)
        response_count_throttled(waking->request, waking->service);
    record_response(waking, &result->fault);
}

static void on_wake_applied(struct request *request, struct operation *operation)
{
    request_hold(request, SHARE_WRITES, 0);
    record_result(request->waking, &operation->result);
    if (request->waking->refusal.code != FAULT_NONE) messages_retry(request);
}

static void submit_wake(struct waking *waking, bool undelivered)
{
    struct request *request = waking->request;
    Brood__KeyRequest worker = BROOD__KEY_REQUEST__INIT;
    worker.kind = KEY_REQUEST(WAKE);
    worker.service = waking->service;
    worker.key = (char *)key_name_key(waking->name);
    worker.has_visitor = worker.visitor = true;
    worker.has_undelivered = worker.undelivered = undelivered;
    Brood__Command *command = COMMAND(KEY_REQUEST, .key_request = &worker);
    struct apply_result tried;
    bool writes = needs_write(request, request_read_lock_again(request), command, &tried);
    request_read_unlock(request);
    if (writes) {
        Brood__Caller caller = auth_caller(request);
        command->caller = &caller;
        request_hold(request, SHARE_WRITES, 1);
        proposals_submit(request->thread->plane->proposals,
                         request_start_operation(request, on_wake_applied), command);
    } else {
        record_result(waking, &tried);
    }
    apply_result_clear(&tried);
}

static void on_wake_forwarded(struct request *request, const struct batch_item *response,
                              const struct call_response *whole)
{
    (void)whole;
    if (response == NULL) return;
    struct fault fault = {.code = FAULT_NONE};
    if (response->start[0] != '2') {
        g_autoptr(cJSON) document = cJSON_Parse(response->body);
        struct call_problem problem = call_problem_read(document);
        fault.code = FAULT_UNAVAILABLE; /* unless this version knows the code */
        for (enum fault_code code = FAULT_INVALID; code < FAULT_CODES; code++)
            if (g_strcmp0(problem.code, fault_code_name(code)) == 0)
                fault_set(&fault, code, "", "%s", problem.detail ?: "");
    }
    record_response(request->waking, &fault);
    if (request->waking->refusal.code != FAULT_NONE) messages_retry(request);
}

static void forward_wake(struct waking *waking, bool undelivered)
{
    g_autofree char *key = g_uri_escape_string(key_name_key(waking->name), NULL, false);
    g_autofree char *target =
        g_strconcat("/v1/services/", waking->service, "/keys/", key, "?async&visitor",
                    undelivered ? "&undelivered" : "", NULL);
    forward_side_write(waking->request, target, on_wake_forwarded);
}

/* Asks the leader to wake the worker or to keep it awake, unless that was asked a moment ago. A
 * wake-up is awaited for as long as its leader leads: repeating it would only add to its load. */
static void send_wake(struct waking *waking, bool is_asleep)
{
    struct request *request = waking->request;
    const struct server_status *status = http_thread_status(request->thread);
    if (request->batch.outgoing != NULL && waking->term != status->term)
        request->batch.leave(request);
    if (request->batch.outgoing != NULL || request->wait.operation != NULL) return;
    uint64_t now_ms = http_thread_now_ms(request->thread);
    bool leads = status->leads;
    waking->term = status->term;
    if (!wake_retry_is_due(&waking->retry, now_ms)) return;
    if (!leads && !forward_has_other_leader(request)) return;
    bool undelivered = wake_retry_is_futile(&waking->retry, is_asleep);
    wake_retry_record_sent(&waking->retry, is_asleep, now_ms);
    if (leads) submit_wake(waking, undelivered);
    else forward_wake(waking, undelivered);
}

/* Whether the PUT found the worker running, but it fell asleep before the lease reached it. The PUT
 * then wakes it, but only once, because a program may always exit immediately. */
static bool has_unavailable_worker(const struct state *state, const struct waking *waking)
{
    bool was_running = waking->lease.frame.epoch != 0;
    return was_running && waking->retry.wakes == 0 && waking->refusal.code == FAULT_NONE &&
           state_sleeper(state, waking->name) != NULL;
}

static void renew(struct request *request, void *data)
{
    struct waking *waking = data;
    const struct state *state = shared_state_read(request->thread->plane->state);
    waking->is_leased = false; /* the wait continues, and the lease may run out */
    bool is_due = needs_renewal(request, state, waking->name);
    bool is_asleep = has_unavailable_worker(state, waking);
    shared_state_done(request->thread->plane->state);
    if (is_due || is_asleep) send_wake(waking, is_asleep);
}

/* ------------------------------------------------------------------ leases */

/* Asks the agent of an assigned worker to keep it awake. False if the link is congested. */
static bool send_lease(struct request *request, const struct state *state,
                       const struct child_record *worker, struct agent_message *lease)
{
    const struct node_record *node = state_node(state, worker->node);
    lease->frame =
        (struct link_frame){.kind = FRAME_KEEP_AWAKE, .epoch = worker->epoch, .body = {"", 0}};
    g_strlcpy(lease->frame.name, worker->name, sizeof lease->frame.name);
    return agent_links_send(request->thread->links, node->registration->http,
                            node->registration->http_key, lease);
}

/* After a refusal, the wait asks again by itself. */
static void on_lease_result(struct agent_message *lease, const struct link_frame *result,
                            const char *error)
{
    struct waking *waking = (struct waking *)lease;
    (void)error;
    if (result->kind != FRAME_DONE) return;
    waking->is_leased = true;
    wait_evaluate_again(waking->request);
}

/* Whether the agent has confirmed that this running worker stays awake. If not, asks it, and
 * lease.done is called later. */
static bool secure_lease(struct waking *waking, const struct state *state,
                         const struct child_record *worker)
{
    bool is_same_epoch = waking->lease.frame.epoch == worker->epoch;
    if (is_same_epoch && waking->is_leased) return true;
    waking->is_leased = false;
    if (!is_same_epoch && waking->lease.link != NULL) agent_links_cancel(&waking->lease);
    if (waking->lease.link == NULL) send_lease(waking->request, state, worker, &waking->lease);
    return false;
}

static const char *find_delay(const struct state *state, Brood__Verdict__Outcome outcome,
                              void *data)
{
    struct waking *waking = data;
    if (outcome == OUTCOME(CONFLICT) && has_unavailable_worker(state, waking))
        return "the key has just fallen asleep";
    const struct child_record *worker = state_child(state, waking->name);
    if (!outcome_is_reached(outcome) || worker == NULL || worker->node == NULL) return NULL;
    waking->lease.done = on_lease_result;
    if (secure_lease(waking, state, worker)) return NULL;
    return "the worker's agent cannot be reached, or has not confirmed that the worker runs";
}

static void free_lease(struct agent_message *lease, const struct link_frame *result,
                       const char *error)
{
    (void)result;
    (void)error;
    g_free(lease);
}

/* For the proxy and for calls, which repeat their request until they reach the worker. */
static void send_lease_and_forget(struct request *request, const char *name)
{
    const struct state *state = request_read_lock_again(request);
    const struct child_record *worker = state_child(state, name);
    if (child_serves(worker)) {
        struct agent_message *lease = g_new0(struct agent_message, 1);
        lease->done = free_lease;
        if (!send_lease(request, state, worker, lease)) g_free(lease);
    }
    request_read_unlock(request);
}

/* ------------------------------------------------------------------ on the leader */

/* From here on, the request is about the child. */
static void name_worker(struct request *request)
{
    g_autofree char *name = key_name(request->arguments[0], request->arguments[1]);
    request_set_name(request, name);
}

static bool is_served(struct request *request, const char *name)
{
    bool serves = child_serves(state_child(request_read_lock(request), name));
    request_read_unlock(request);
    return serves;
}

/* Tells a proxy where the worker starts or runs. */
static void respond_accepted(struct request *request, const struct apply_result *result,
                             const char *name)
{
    Brood__ActionResponse response = BROOD__ACTION_RESPONSE__INIT;
    response.name = (char *)name;
    response.action = (char *)response_put_action_name(result);
    const struct child_record *worker =
        state_routed_child(request_read_lock(request), request->caller.rules, name);
    message_autofree Brood__JsonValue *place = NULL;
    if (worker != NULL) {
        Brood__RoutePlace message = BROOD__ROUTE_PLACE__INIT;
        message.name = (char *)name;
        message.node = (char *)worker->node;
        MESSAGE_SET(&message, epoch, worker->epoch);
        place = json_value_new(json_encode_text(&message.base, NULL));
        response.place = place;
    }
    request_read_unlock(request);
    response_message(request, MHD_HTTP_ACCEPTED, &response.base);
}

/* Responds without waiting for a start. The agent of a worker that seems to run may already be
 * putting it to sleep, so a client that asks only once needs the agent's confirmation. */
static void async_put_done(struct request *request, struct apply_result *result)
{
    g_autofree char *name = key_name(request->arguments[0], request->arguments[1]);
    bool is_visitor = false;
    if (!request_flag(request, "visitor", &is_visitor)) return;
    if (!request->dry_run && !is_visitor && is_served(request, name)) {
        struct waking *waking = waking_new(request, request->arguments[0], request->arguments[1]);
        name_worker(request);
        wait_for_name(request,
                      &(struct wait_renewal){renew, find_delay, waking, waking_free,
                                             .action = result->changed ? "update" : "none"});
        return;
    }
    name_worker(request);
    if (request->dry_run) {
        response_put_action(request, MHD_HTTP_OK, result);
        return;
    }
    send_lease_and_forget(request, name);
    respond_accepted(request, result, name);
}

/* Whether the write has given the worker its first parameters, or other ones. */
static bool has_new_parameters(struct request *request, const struct apply_result *result,
                               const char *name)
{
    if (!result->changed) return false;
    const struct child_record *worker = state_child(request_read_lock(request), name);
    bool has_new = worker != NULL && worker->rare->n_parameters > 0 &&
                   (result->created || worker->rare->parameters_index >= result->index);
    request_read_unlock(request);
    return has_new;
}

static void put_done(struct request *request, struct apply_result *result)
{
    struct waking *waking = waking_new(request, request->arguments[0], request->arguments[1]);
    struct wait_renewal renewal = {renew, find_delay, waking, waking_free,
                                   .has_parameters =
                                       has_new_parameters(request, result, waking->name)};
    name_worker(request);
    wait_for_name(request, &renewal);
}

static void delete_done(struct request *request, struct apply_result *result)
{
    name_worker(request);
    wait_for_removal(request, result);
}

static void undo_done(struct request *request, struct apply_result *result)
{
    name_worker(request);
    response_put_action(request, request->dry_run ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED, result);
}

static void submit(struct request *request, Brood__KeyRequest__Kind kind, write_done done)
{
    bool wakes = kind == KEY_REQUEST(WAKE);
    if (request->method == HTTP_DELETE && !request_check_empty(request)) return;
    if (!wait_check(request)) return;
    bool is_visitor = false;
    if (!request_flag(request, "visitor", &is_visitor)) return;
    message_autofree Brood__WorkerPut *body =
        request_decode(request, &brood__worker_put__descriptor);
    if (body == NULL) return;
    Brood__KeyRequest worker = BROOD__KEY_REQUEST__INIT;
    MESSAGE_BORROW(&worker, parameters, body);
    worker.has_visitor = worker.visitor = is_visitor;
    worker.service = (char *)request->arguments[0];
    worker.key = (char *)request->arguments[1];
    worker.kind = kind;
    bool undelivered = false;
    if (!request_flag(request, "undelivered", &undelivered)) return;
    worker.has_undelivered = worker.undelivered = undelivered;
    Brood__Command *command = COMMAND(KEY_REQUEST, .key_request = &worker);
    struct apply_result tried;
    bool writes = needs_write(request, request_read_lock(request), command, &tried);
    request_read_unlock(request);
    if (writes || !wakes) request_write(request, command, done);
    else if (tried.fault.code != FAULT_NONE) response_refusal(request, &tried);
    else done(request, &tried);
    apply_result_clear(&tried);
}

/* A client that waits by repeating its request names the index of the first response in ?since.
 * Returns false after responding with the reason to stop waiting. */
static bool check_start(struct request *request)
{
    uint64_t since = 0;
    if (request_parameter(request, "since") == NULL) return true;
    if (!request_number(request, "since", 0, UINT64_MAX, &since)) return false;
    g_autofree char *name = key_name(request->arguments[0], request->arguments[1]);
    uint64_t now_ms = shared_state_steady_ms(request->thread->plane->state);
    struct fault fault;
    const struct state *state = request_read_lock(request);
    Brood__Verdict__Outcome outcome = key_start_outcome(state, name, since, now_ms, &fault);
    request_read_unlock(request);
    if (outcome == OUTCOME(PENDING)) return true;
    wait_respond_failure(request, outcome, &fault);
    return false;
}

/* The route admits the right `visit`, which allows only what a proxy asks. The command is checked
 * too, but a request for a running worker has none. Returns false after responding. */
static bool check_right(struct request *request, bool is_async)
{
    bool is_visitor = false;
    if (!request_flag(request, "visitor", &is_visitor)) return false;
    bool is_visit = is_async && is_visitor && (request->body == NULL || request->body->len == 0);
    const char *service = request->arguments[0];
    const Brood__Token *token = request->caller.rules;
    struct fault fault;
    const struct state *state = request_read_lock(request);
    Brood__Rule__Right right = access_right_to_wake(state, service, is_visit);
    bool is_allowed = access_name(state, token, right, service, &fault);
    request_read_unlock(request);
    if (!is_allowed) auth_refuse(request, &fault);
    return is_allowed;
}

void workers_put(struct request *request)
{
    bool is_async = false;
    if (!request_flag(request, "async", &is_async)) return;
    if (!check_right(request, is_async)) return;
    bool undoes = false;
    if (!request_flag(request, "undo_removal", &undoes)) return;
    if (!check_start(request)) return;
    if (undoes) submit(request, KEY_REQUEST(BRING_BACK), undo_done);
    else if (is_async || request->dry_run) submit(request, KEY_REQUEST(WAKE), async_put_done);
    else submit(request, KEY_REQUEST(WAKE), put_done);
}

void workers_delete(struct request *request)
{
    bool purges = false;
    if (!request_flag(request, "purge", &purges)) return;
    if (purges) request->goal = GOAL_ERASED;
    submit(request, purges ? KEY_REQUEST(PURGE) : KEY_REQUEST(REMOVE), delete_done);
}

/* ------------------------------------------------------------------ requests that need a process
 */

/* A refused wake-up or lease does not change the worker's record. */
#define AWAIT_RECHECK_MS 100

struct awaiting {
    struct waking *waking;
    uint64_t since, began_ms, limit_ms;
    bool has_slept; /* since the request began */
    worker_user *then;
    void *data;
    GDestroyNotify free_data;
};

static void awaiting_free(void *data)
{
    struct awaiting *awaiting = data;
    awaiting->waking->request->waking = NULL;
    waking_free(awaiting->waking);
    if (awaiting->data != NULL) awaiting->free_data(awaiting->data);
    g_free(awaiting);
}

static void examine_worker(struct request *request, enum wake_reason reason);

static void on_awaited_lease(struct agent_message *lease, const struct link_frame *result,
                             const char *error)
{
    struct waking *waking = (struct waking *)lease;
    struct request *request = waking->request;
    (void)error;
    if (result->kind != FRAME_DONE) return;
    waking->is_leased = true;
    if (request->wait.woken != examine_worker) return;
    request_stop_waiting(request);
    examine_worker(request, WAKE_EVENT);
}

/* Whether the request has nothing more to wait for. `worker` is NULL while the key is asleep. */
static bool is_settled(struct awaiting *awaiting, const struct state *state,
                       const struct child_record *worker)
{
    if (worker == NULL) return state_sleeper(state, awaiting->waking->name) == NULL;
    if (!worker->is_worker || worker->removing || child_is_temporary_key(worker)) return true;
    if (child_falls_asleep(worker) || worker->desired == BROOD__DESIRED__DESIRED_STOPPED)
        return false;
    if (child_serves(worker) && !worker->want_down)
        return secure_lease(awaiting->waking, state, worker);
    /* A process that does not become ready may be what the operator wants to examine. But one that
     * was started for this request gets time to prepare, for example for a signal. */
    bool is_on_its_way = worker->state == BROOD__CHILD_STATE__PENDING ||
                         (worker->state == BROOD__CHILD_STATE__STARTING && worker->pid == 0);
    return !awaiting->has_slept && !is_on_its_way;
}

/* Returns false with a fault if the worker will not run in time. */
static bool check_progress(const struct awaiting *awaiting, const struct state *state,
                           struct fault *fault)
{
    const struct waking *waking = awaiting->waking;
    struct http_thread *thread = waking->request->thread;
    *fault = waking->refusal;
    if (fault->code != FAULT_NONE) return false;
    uint64_t steady_ms = shared_state_steady_ms(thread->plane->state);
    if (key_start_outcome(state, waking->name, awaiting->since, steady_ms, fault) !=
        OUTCOME(PENDING)) {
        if (fault->code == FAULT_UNAVAILABLE)
            fault->code = FAULT_CONFLICT; /* clients repeat a 503 */
        return false;
    }
    const struct key_record *sleeper = state_sleeper(state, waking->name);
    if (sleeper != NULL && sleeper->epoch > awaiting->since &&
        wake_retry_is_futile(&waking->retry, true))
        return fault_set(fault, FAULT_CONFLICT, "", "the worker of '%s' exits as soon as it starts",
                         waking->name);
    if (http_thread_now_ms(thread) < awaiting->began_ms + awaiting->limit_ms) return true;
    return fault_set(fault, FAULT_CONFLICT, "",
                     "the worker of '%s' was not running within %.3g s, so nothing was done",
                     waking->name, (double)awaiting->limit_ms / 1000);
}

static void stop_awaiting(struct request *request, const struct fault *fault)
{
    struct awaiting *awaiting = request->data;
    worker_user *then = awaiting->then;
    GDestroyNotify free_data = awaiting->free_data;
    void *data = g_steal_pointer(&awaiting->data);
    request_stop_waiting(request);
    request_hold(request, SHARE_WRITES, 0);
    request_clear_data(request);
    if (fault != NULL) response_fault(request, fault);
    else then(request, data);
    if (data != NULL) free_data(data);
}

static void examine_worker(struct request *request, enum wake_reason reason)
{
    struct awaiting *awaiting = request->data;
    struct waking *waking = awaiting->waking;
    (void)reason;
    struct fault fault;
    if (request->disconnected) {
        fault_set(&fault, FAULT_UNAVAILABLE, "", "the client has left");
        stop_awaiting(request, &fault);
        return;
    }
    const struct state *state = request_read_lock(request);
    const struct child_record *worker = state_child(state, waking->name);
    bool is_over = is_settled(awaiting, state, worker);
    bool has_failed = !is_over && !check_progress(awaiting, state, &fault);
    bool is_asleep = worker == NULL || child_falls_asleep(worker) ||
                     worker->desired == BROOD__DESIRED__DESIRED_STOPPED;
    bool is_due = is_asleep || needs_renewal(request, state, waking->name);
    request_read_unlock(request);
    if (is_over || has_failed) {
        stop_awaiting(request, has_failed ? &fault : NULL);
        return;
    }
    awaiting->has_slept |= is_asleep;
    struct waiter *waiter = &request->wait.waiter;
    waiter->interest = (struct waiter_interest){WAITER_NAME, .name = waking->name, .state = -1};
    waiter->after = request->response.shown_index;
    waiter->deadline_ms = http_thread_now_ms(request->thread) + AWAIT_RECHECK_MS;
    if (is_due) send_wake(waking, is_asleep);
    request_wait(request, examine_worker);
}

void workers_await(struct request *request, worker_user *then, void *data, GDestroyNotify free_data)
{
    const char *name = request->arguments[0];
    g_autofree char *service = key_name_service(name);
    uint64_t timeout_ms = FORWARD_WAKE_MS;
    target_number(&request->target, "timeout_ms", 1, LIMIT_WAIT_MS, &timeout_ms, NULL);
    struct awaiting awaiting = {.waking = waking_new(request, service, key_name_key(name)),
                                .since = request_state_index(request),
                                .began_ms = http_thread_now_ms(request->thread),
                                .limit_ms = MIN(timeout_ms, FORWARD_WAKE_MS),
                                .then = then,
                                .data = data,
                                .free_data = free_data};
    awaiting.waking->lease.done = on_awaited_lease;
    request_clear_data(request);
    request_set_data(request, g_memdup2(&awaiting, sizeof awaiting), awaiting_free);
    examine_worker(request, WAKE_EVENT);
}

/* ------------------------------------------------------------------ calls, on any server */

static bool wake(struct request *request, const struct child_record *child, void *data,
                 struct fault *fault)
{
    struct waking *waking = data;
    if (child != NULL) {
        const struct state *state = shared_state_read(request->thread->plane->state);
        bool is_due = needs_renewal(request, state, waking->name);
        shared_state_done(request->thread->plane->state);
        if (!is_due) return true;
    }
    if (waking->refusal.code == FAULT_NONE) send_wake(waking, child == NULL);
    *fault = waking->refusal;
    return fault->code == FAULT_NONE;
}

static bool check_callee(const struct state *state, const char *service, const char *key,
                         const char *name, struct fault *fault)
{
    if (!name_check(service, "/name", fault)) return false;
    if (!key_check_requested(key, fault)) return false;
    const struct workload *record = state_service(state, service);
    if (record == NULL || record->wanted->spec->channel || state_child(state, name) != NULL)
        return true;
    return fault_set(fault, FAULT_CONFLICT, "", "the service '%s' has no channel", service);
}

void workers_deliver(struct request *request, const char *service, const char *key)
{
    struct fault fault;
    g_autofree char *name = key_name(service, key);
    const struct state *state = request_read_lock(request);
    uint64_t since = state_index(state);
    bool is_valid = check_callee(state, service, key, name, &fault);
    request_read_unlock(request);
    if (!is_valid) {
        response_fault(request, &fault);
        return;
    }
    struct waking *waking = waking_new(request, service, key);
    messages_deliver(request, &(struct message_target){.name = waking->name,
                                                       .wake = wake,
                                                       .since = since,
                                                       .data = waking,
                                                       .free_data = waking_free});
}

void workers_message(struct request *request)
{
    if (request_flag(request, "stale", &request->stale))
        workers_deliver(request, request->arguments[0], request->arguments[1]);
}
