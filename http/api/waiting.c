#include "http/api/waiting.h"

#include "controlplane/decide/verdict/verdict.h"
#include "http/api/erasure.h"
#include "http/api/handlers.h"
#include "http/api/objects/object_probe.h"
#include "http/api/rollout_view.h"
#include "http/api/servers.h"
#include "http/auth/auth.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/reading.h"
#include "http/handling/wait_parameters.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/versions.h"
#include "raft_fsm/store/workloads.h"
#include "raft_fsm/views/application_views.h"

#include <string.h>

/* A verdict on n children is repeated at this interval. Once for each event would cost n². */
#define RECHECK_MS 100
/* For an agent to grant the lease of a running worker, however short the timeout is. */
#define LEASE_MIN_MS 1000

struct wait {
    struct expectation expected;
    struct observation seen;
    struct object_probe probe; /* of the server that joins */
    Brood__Verdict *verdict;   /* the latest */
    uint64_t timeout_ms, started_ms, deadline_ms, limit_ms;
    uint64_t after_epoch; /* also respond once the run has a later epoch */
    bool is_query;        /* the response is the verdict itself, even if it is pending */
    bool erases;          /* GOAL_ERASED, of which `expected` has the part that the state shows */
    struct wait_renewal renewal; /* all NULL unless it waits for a worker */
    unsigned status;
    char *body;      /* the JSON of a successful response; NULL: the object that was waited for */
    bool shows_urls; /* `body` is a plan */
};

static void wait_free(void *data)
{
    struct wait *wait = data;
    message_free(wait->verdict);
    object_probe_cancel(&wait->probe);
    if (wait->renewal.free_data != NULL) wait->renewal.free_data(wait->renewal.data);
    g_free(wait->body);
    g_clear_pointer(&wait->expected.names, g_ptr_array_unref);
    g_free(wait);
}

static bool parse(struct request *request, struct wait *wait)
{
    struct wait_parameters given;
    if (!wait_parameters_read(request, &given)) return false;
    *wait = (struct wait){.expected = {.goal = given.goal,
                                       .name = request->arguments[0],
                                       .stable_ms = given.stable_ms},
                          .timeout_ms = given.timeout_ms,
                          .after_epoch = UINT64_MAX,
                          .status = MHD_HTTP_OK};
    if (given.goal == GOAL_SERVER_JOINED) wait->expected.server = request->server_id;
    wait->erases = given.goal == GOAL_ERASED;
    if (wait->erases) wait->expected.goal = GOAL_REMOVED;
    return true;
}

/* ------------------------------------------------------------------ the response */

/* The object that was waited for. */
struct awaited {
    const char *member; /* its name in a problem document */
    char *json;         /* NULL: it no longer exists */
    const char *id;     /* only of a rollout */
};

/* With the read lock held, so that the response shows the state that was evaluated. */
static struct awaited render_awaited(struct request *request, const struct state *state,
                                     const struct wait *wait)
{
    const struct expectation *expected = &wait->expected;
    if (expected->goal == GOAL_DRAINED) {
        const struct node_record *node = state_node(state, expected->name);
        return (struct awaited){
            "node", .json = node != NULL ? render_node(state, node, NULL, NULL, NULL, -1) : NULL};
    }
    if (expected->server != 0 && outcome_is_reached(wait->verdict->outcome))
        return (struct awaited){.json = servers_render(request->thread, state, expected->server)};
    if (expected->server != 0 || expected->names != NULL || expected->goal == GOAL_REBALANCED ||
        expected->goal == GOAL_SUPERVISOR_REMOVED || wait->verdict->outcome == OUTCOME(NOT_FOUND))
        return (struct awaited){0};
    if (expected->name == NULL || expected->goal == GOAL_MACHINE_REMOVED)
        return (struct awaited){0};
    const Brood__Restore *restore = state_service_restore(state, expected->name);
    if (expected->goal == GOAL_RESTORED && restore != NULL)
        return (struct awaited){"result", .json = json_encode_text(&restore->base, NULL)};
    const struct workload *workload = state_workload(state, expected->name);
    if (workload != NULL && (workload->wanted->count != COUNT_SINGLE ||
                             g_str_has_prefix(request->route->pattern, "/v1/services/"))) {
        message_autofree Brood__Service *service = workload_describe(state, workload);
        request->response.etag = service->modify_index;
        return (struct awaited){"service", .json = json_encode_text(&service->base, NULL)};
    }
    g_autoptr(child_scope) child = state_child_or_sleeper(state, expected->name);
    if (child == NULL) return (struct awaited){0};
    bool is_name = expected->goal == GOAL_READY && outcome_is_reached(wait->verdict->outcome);
    if (!is_name && request->route->right == RIGHT_VISIT)
        return (struct awaited){0}; /* that right does not reveal a spec */
    request->response.etag = child->modify_index;
    struct child_view view = child_view_acquire_whole(state, child);
    struct awaited awaited = {"child",
                              .json = is_name ? render_name_text(&view) : render_child_text(&view)};
    child_view_clear(&view);
    return awaited;
}

/* `curl --retry` repeats a 504, which must not begin another rollout or run. */
static enum fault_code fault_code_of(const struct request *request, Brood__Verdict__Outcome outcome)
{
    enum goal goal = request->goal;
    if (outcome == OUTCOME(NOT_FOUND)) return FAULT_NOT_FOUND;
    bool cannot_start = outcome == OUTCOME(FAILED) || outcome == OUTCOME(UNPLACED);
    if (cannot_start && request->route->wakes_worker)
        return FAULT_UNAVAILABLE; /* the next request tries again */
    if (outcome == OUTCOME(BLOCKED) && request->route->wakes_worker) return FAULT_THROTTLED;
    bool may_repeat = !goal_is_of_rollout(goal) && goal != GOAL_COMPLETED && goal != GOAL_RESTORED;
    return outcome == OUTCOME(TIMED_OUT) && may_repeat ? FAULT_TIMEOUT : FAULT_CONFLICT;
}

static char *outcome_json(Brood__Verdict__Outcome outcome)
{
    return g_strdup_printf("\"%s\"",
                           json_enum_name(&brood__verdict__outcome__descriptor, (int)outcome));
}

void wait_respond_failure(struct request *request, Brood__Verdict__Outcome outcome,
                          const struct fault *fault)
{
    Brood__Problem problem = problem_from_fault(fault);
    g_autofree char *name = outcome_json(outcome);
    problem.outcome = JSON_VALUE(name, strlen(name));
    response_problem_document(request, problem);
}

static void respond_failure(struct request *request, const Brood__Verdict *verdict,
                            struct awaited awaited)
{
    struct fault fault;
    fault_set(&fault, fault_code_of(request, verdict->outcome), "", "%s%s",
              verdict->outcome == OUTCOME(TIMED_OUT) ? "timed out: " : "", verdict->detail);
    Brood__Problem problem = problem_from_fault(&fault);
    g_autofree char *outcome = outcome_json(verdict->outcome);
    problem.outcome = JSON_VALUE(outcome, strlen(outcome));
    Brood__JsonValue *value =
        awaited.json != NULL ? JSON_VALUE(awaited.json, strlen(awaited.json)) : NULL;
    if (g_strcmp0(awaited.member, "child") == 0) problem.child = value;
    else if (g_strcmp0(awaited.member, "service") == 0) problem.service = value;
    else if (g_strcmp0(awaited.member, "node") == 0) problem.node = value;
    else problem.result = value;
    g_autofree char *id = awaited.id != NULL ? g_strdup_printf("\"%s\"", awaited.id) : NULL;
    problem.rollout = id != NULL ? JSON_VALUE(id, strlen(id)) : NULL;
    response_problem_document(request, problem);
}

/* Returns the member `urls` and a comma, for g_free. */
static char *urls_member(const Brood__Verdict *verdict)
{
    g_autoptr(cJSON) json = json_encode(&verdict->base);
    g_autofree char *urls = cJSON_PrintUnformatted(cJSON_GetObjectItemCaseSensitive(json, "urls"));
    return g_strdup_printf("\"urls\":%s,", urls);
}

/* Responds with the JSON object `body`, extended by the outcome and by `result` unless that is
 * NULL. */
static void respond_success(struct request *request, const struct wait *wait, const char *body,
                            const char *result)
{
    const Brood__Verdict *verdict = wait->verdict;
    bool shows_warning = verdict->outcome == OUTCOME(SUCCEEDED) && verdict->n_warnings > 0;
    g_autoptr(cJSON) sentence =
        cJSON_CreateString(shows_warning ? verdict->warnings[0] : verdict->detail);
    g_autofree char *detail = cJSON_PrintUnformatted(sentence);
    g_autofree char *outcome = outcome_json(wait->verdict->outcome);
    g_autofree char *head =
        body != NULL ? g_strdup_printf("%.*s,", (int)strlen(body) - 1, body) : g_strdup("{");
    g_autofree char *urls = wait->shows_urls ? urls_member(verdict) : g_strdup("");
    char *text =
        g_strdup_printf("%s%s\"outcome\":%s,\"detail\":%s%s%s}", head, urls, outcome, detail,
                        result != NULL ? ",\"result\":" : "", result != NULL ? result : "");
    response_json(request, wait->status, text);
}

static void respond_with_rollout(struct request *request, Brood__Rollout *rollout, void *data)
{
    const struct wait *wait = data;
    bool is_reached = outcome_is_reached(wait->verdict->outcome);
    if (is_reached && wait->expected.goal == GOAL_ROLLED_BACK)
        rollout->outcome = wait->verdict->outcome; /* a requested rollback has succeeded */
    if (is_reached && wait->body == NULL) {
        response_message(request, wait->status, &rollout->base);
        return;
    }
    g_autofree char *json = json_encode_text(&rollout->base, NULL);
    if (is_reached) respond_success(request, wait, wait->body, json);
    else respond_failure(request, wait->verdict, (struct awaited){"result", json, rollout->id});
}

/* Releases the read lock. */
static void respond(struct request *request, const struct state *state, struct wait *wait)
{
    const struct expectation *expected = &wait->expected;
    Brood__Verdict *verdict = wait->verdict;
    if (verdict->outcome == OUTCOME(PENDING)) verdict->outcome = verdict->on_timeout;
    /* These requests can join a rollout that also changes workloads outside the token's scope. */
    bool may_have_joined = expected->name != NULL || request->route->may_join_rollout;
    if (expected->rollout != 0 &&
        (!may_have_joined || access_rollout(state, expected->token, BROOD__RULE__RIGHT__READ,
                                            expected->rollout, NULL))) {
        request_read_unlock(request);
        rollout_show(request, expected->rollout, respond_with_rollout);
        return;
    }
    struct awaited awaited = render_awaited(request, state, wait);
    request_read_unlock(request);
    if (!outcome_is_reached(verdict->outcome)) respond_failure(request, verdict, awaited);
    else if (wait->renewal.action != NULL)
        response_action(request, MHD_HTTP_ACCEPTED, wait->renewal.action);
    else respond_success(request, wait, wait->body != NULL ? wait->body : awaited.json, NULL);
    g_free(awaited.json);
}

/* ------------------------------------------------------------------ waiting */

/* A leader that is being removed hands over, and then stops receiving the log. It will never see
 * the outcome, so the client has to ask again. */
static bool is_being_removed(struct request *request, const struct expectation *expected)
{
    return expected->goal == GOAL_MACHINE_REMOVED && !http_thread_status(request->thread)->leads;
}

/* Whether the joining server had all objects when it last responded. If not, asks it again. */
static bool probe_objects(struct request *request, const struct state *state, struct wait *wait)
{
    const Brood__ServerRecord *server = state_find_server(state, wait->expected.server);
    if (server == NULL || !object_probe_is_needed(state)) return true;
    if (wait->probe.result == PROBE_COMPLETE) return true;
    object_probe_send(&wait->probe, request, state, server);
    return false;
}

/* Makes the verdict pending again if the request for a worker is not finished. Returns whether it
 * did. */
static bool delay_verdict(const struct state *state, struct wait *wait)
{
    Brood__Verdict *verdict = wait->verdict;
    if (wait->renewal.find_delay == NULL || verdict->outcome == OUTCOME(PENDING)) return false;
    const char *delay = wait->renewal.find_delay(state, verdict->outcome, wait->renewal.data);
    if (delay == NULL) return false;
    verdict->outcome = OUTCOME(PENDING);
    verdict->on_timeout = OUTCOME(TIMED_OUT);
    g_free(verdict->detail);
    verdict->detail = g_strdup(delay);
    wait->deadline_ms = MAX(wait->deadline_ms, wait->started_ms + LEASE_MIN_MS);
    return true;
}

static void check(struct request *request, enum wake_reason reason)
{
    struct wait *wait = request->data;
    struct expectation *expected = &wait->expected;
    uint64_t now_ms = http_thread_now_ms(request->thread);
    bool was_bounded = wait->verdict != NULL && wait->verdict->bounded;
    message_free(wait->verdict);
    expected->token = request->caller.rules;
    if (expected->server != 0)
        expected->server_votes = servers_is_voter(request->thread, expected->server);
    if (is_being_removed(request, expected)) wait->deadline_ms = now_ms;
    bool probes = expected->goal == GOAL_SERVER_JOINED && expected->server_votes;
    const struct state *state = request_read_lock(request);
    expected->server_has_objects = probes && probe_objects(request, state, wait);
    const Brood__Verdict *verdict = wait->verdict =
        verdict_evaluate(state, expected, &wait->seen, now_ms,
                         shared_state_steady_ms(request->thread->plane->state));
    if (wait->erases) erasure_evaluate(request->thread, state, expected->since, wait->verdict);
    if (was_bounded || verdict->bounded)
        wait->deadline_ms = MIN(now_ms + wait->timeout_ms, wait->limit_ms);
    /* A request that does not wait still needs the probe's first result. */
    if (wait->timeout_ms == 0)
        wait->deadline_ms =
            wait->probe.call != NULL && wait->probe.result == PROBE_UNKNOWN ? UINT64_MAX : 0;
    bool is_delayed = delay_verdict(state, wait);
    bool is_over = verdict->outcome != OUTCOME(PENDING) || now_ms >= wait->deadline_ms ||
                   verdict->epoch > wait->after_epoch;
    /* To a server that is cut off, every process seems stable. */
    if (is_over && reason == WAKE_TIME && request->method == HTTP_GET && expected->server == 0 &&
        expected->goal != GOAL_MACHINE_REMOVED) {
        request_read_unlock(request);
        reading_confirm(request, check);
        return;
    }
    if (is_over && !wait->is_query) {
        respond(request, state, wait);
        return;
    }
    bool is_one_child = !wait->erases && expected->rollout == 0 && expected->name != NULL &&
                        expected->goal < GOAL_DRAINED && state_index(state) >= expected->since &&
                        state_child(state, expected->name) != NULL;
    request_read_unlock(request);
    if (is_over) {
        response_message(request, MHD_HTTP_OK, &verdict->base);
        return;
    }
    struct waiter *waiter = &request->wait.waiter;
    waiter->interest = (struct waiter_interest){
        .kind = is_one_child ? WAITER_NAME : WAITER_TIME, .name = expected->name, .state = -1};
    waiter->after = request->response.shown_index;
    /* The time at which a delayed verdict became final has passed. */
    waiter->deadline_ms =
        MIN(wait->deadline_ms, is_delayed || wait->erases ? UINT64_MAX : wait->seen.due_ms);
    if (!is_one_child || is_delayed)
        waiter->deadline_ms = MIN(waiter->deadline_ms, now_ms + RECHECK_MS);
    if (wait->renewal.renew != NULL) {
        waiter->deadline_ms = MIN(waiter->deadline_ms, now_ms + WORKER_RENEWAL_MS);
        wait->renewal.renew(request, wait->renewal.data);
    }
    reading_wait(request, check);
}

void wait_evaluate_again(struct request *request)
{
    if (request->wait.woken != check) return;
    request_stop_waiting(request);
    check(request, WAKE_EVENT);
}

static void start(struct request *request, struct wait *wait)
{
    uint64_t now_ms = http_thread_now_ms(request->thread);
    bool is_strict = request_parameter(request, "timeout_ms") != NULL;
    wait->started_ms = now_ms;
    wait->limit_ms = now_ms + (is_strict ? wait->timeout_ms : LIMIT_WAIT_MS);
    wait->deadline_ms = MIN(now_ms + wait->timeout_ms, wait->limit_ms);
    request_clear_data(request);
    request_set_data(request, g_memdup2(wait, sizeof *wait), wait_free);
    check(request, WAKE_EVENT);
}

static void expect_child(const struct route *route, const struct child_record *written,
                         struct expectation *expected)
{
    const Brood__Run *run = child_newest_run(written);
    if (run != NULL &&
        (route->goal == GOAL_COMPLETED || (run_is_open(run) && written->prefetch == NULL)))
        expected->run = run->number;
    expected->same_spec = route->right == RIGHT_DEPLOY;
}

bool wait_begin(struct request *request, const struct apply_result *result, unsigned status,
                const ProtobufCMessage *body)
{
    struct wait wait;
    if (request->dry_run || request_parameter(request, "wait") == NULL) return false;
    if (!parse(request, &wait)) return true;
    struct expectation *expected = &wait.expected;
    /* The verdict on a resent request must include all that the original has caused. */
    expected->since = result->original_index != 0 ? result->original_index : result->index;
    bool is_for_set = result->workloads != NULL && request->route->scope != SCOPE_CHILD;
    if (is_for_set && !goal_is_of_rollout(request->goal)) {
        expected->names = g_ptr_array_ref(result->workloads);
        expected->name = NULL;
    } else if (!goal_is_of_rollout(request->goal)) {
        if (result->child != NULL) expect_child(request->route, result->child, expected);
    } else if (request->route->scope != SCOPE_CHILD) {
        if (result->rollout == 0) return false;
        expected->rollout = result->rollout;
        expected->name = NULL;
    } else {
        expected->rollout = result->rollout;
    }
    wait.status = status;
    if (body != NULL) wait.body = json_encode_text(body, NULL);
    wait.shows_urls = body != NULL && body->descriptor == &brood__apply_response__descriptor;
    start(request, &wait);
    return true;
}

/* Says how the removed key of this name can be brought back. NULL if there is none. */
static Brood__JsonValue *describe_removed_key(const struct state *state, const char *name)
{
    const struct key_record *key = state_removed_key(state, name);
    if (key == NULL) return NULL;
    g_autofree char *advice = advice_text(ADVICE_BRING_BACK_KEY, name, NULL);
    Brood__RemovedKey kept = BROOD__REMOVED_KEY__INIT;
    kept.expires_at = state_date_of(state, key->used_ms);
    kept.advice = advice;
    return json_value_new(json_encode_text(&kept.base, NULL));
}

void wait_for_removal(struct request *request, struct apply_result *result)
{
    Brood__ActionResponse response = BROOD__ACTION_RESPONSE__INIT;
    response.name = (char *)request->arguments[0];
    response.action = (char *)"delete";
    message_autofree Brood__JsonValue *kept =
        describe_removed_key(request_read_lock(request), response.name);
    request_read_unlock(request);
    response.kept = kept;
    request->response.shown_index = result->index;
    if (!wait_begin(request, result, MHD_HTTP_OK, &response.base))
        response_message(request, request->dry_run ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED,
                         &response.base);
}

void wait_for_name(struct request *request, const struct wait_renewal *renewal)
{
    struct wait wait;
    if (!parse(request, &wait)) {
        if (renewal->free_data != NULL) renewal->free_data(renewal->data);
        return;
    }
    wait.expected.since = request_state_index(request);
    wait.expected.has_parameters = renewal->has_parameters;
    if (renewal->has_parameters) wait.expected.stable_ms = STABLE_DEFAULT_MS;
    wait.renewal = *renewal;
    start(request, &wait);
}

/* ------------------------------------------------------------------ GET /v1/outcome */

static void query(struct request *request, uint64_t rollout)
{
    struct wait wait;
    if (!parse(request, &wait)) return;
    struct expectation *expected = &wait.expected;
    wait.is_query = true;
    expected->rollout = rollout;
    if (rollout != 0) expected->name = NULL;
    expected->since = rollout != 0 ? 0 : request_state_index(request);
    if (request_parameter(request, "wait") == NULL) wait.timeout_ms = 0;
    if (!request_number(request, "since", 0, UINT64_MAX, &expected->since)) return;
    if (!request_flag(request, "same_spec", &expected->same_spec)) return;
    if (!request_number(request, "run", 0, UINT64_MAX, &expected->run)) return;
    if (!request_number(request, "after_epoch", 0, UINT64_MAX, &wait.after_epoch)) return;
    if (reading_refuses_lost(request, expected->since, "/since")) return;
    start(request, &wait);
}

/* The query parameters that say what was written to, and the default goal for each. */
static const struct subject_kind {
    const char *parameter;
    enum goal goal;
} subject_kinds[] = {{"name", GOAL_RUNNING},
                     {"rollout", GOAL_DEPLOYED},
                     {"node", GOAL_DRAINED},
                     {"machine", GOAL_MACHINE_REMOVED},
                     {"server", GOAL_SERVER_JOINED}};

bool outcome_needs_leader(const struct request *request)
{
    return request_parameter(request, "machine") != NULL ||
           request_parameter(request, "server") != NULL ||
           g_strcmp0(request_parameter(request, "wait"), goal_name(GOAL_ERASED)) == 0;
}

/* Sets the request's goal, and its first argument. False after responding with a problem. */
static bool read_subject(struct request *request)
{
    size_t count = 0;
    if (g_strcmp0(request_parameter(request, "wait"), goal_name(GOAL_REBALANCED)) == 0) {
        request->goal = GOAL_REBALANCED;
        count++;
    }
    EACH_IN (const struct subject_kind, kind, subject_kinds, G_N_ELEMENTS(subject_kinds)) {
        const char *value = request_parameter(request, kind->parameter);
        if (value == NULL) continue;
        request->goal = kind->goal;
        request->arguments[0] = value;
        count++;
    }
    if (count != 1)
        return response_problem(request, FAULT_INVALID, "/name",
                                "specify exactly one of the query parameters 'name', 'rollout', "
                                "'node', 'machine' and 'server', or 'wait=rebalanced'");
    if (request->goal == GOAL_DEPLOYED && request_parameter(request, "stable_ms") != NULL)
        return response_problem(request, FAULT_INVALID, "/stable_ms",
                                "'stable_ms' does not apply to a rollout, whose policy sets it");
    if (request->goal == GOAL_REBALANCED || request->goal == GOAL_DEPLOYED) return true;
    struct fault fault;
    if (!child_name_check(request->arguments[0], "", &fault))
        return response_fault(request, &fault);
    /* The right to read a name is checked again during the wait. */
    if (request->goal == GOAL_RUNNING && request->owned_name == NULL)
        request_set_name(request, request->arguments[0]);
    return true;
}

static bool may_read_subject(const struct request *request, const struct state *state,
                             uint64_t rollout, struct fault *fault)
{
    const Brood__Token *token = request->caller.rules;
    const Brood__Rule__Right right = BROOD__RULE__RIGHT__READ;
    if (request->goal == GOAL_RUNNING)
        return access_name(state, token, right, request->arguments[0], fault);
    if (request->goal == GOAL_DEPLOYED) return access_rollout(state, token, right, rollout, fault);
    return token_allows_all(token, right) || token_lacks(token, right, "all", NULL, fault);
}

void outcome_get(struct request *request)
{
    if (!read_subject(request)) return;
    struct fault fault;
    const char *name = request->arguments[0];
    const struct state *state = request_read_lock(request);
    uint64_t rollout = request->goal == GOAL_DEPLOYED ? rollout_number(state, name) : 0;
    bool may_read = may_read_subject(request, state, rollout, &fault);
    request_read_unlock(request);
    if (!may_read) auth_refuse(request, &fault);
    else if (request->goal == GOAL_DEPLOYED && rollout == 0)
        rollout_respond_not_found(request, name);
    else if (request->goal != GOAL_SERVER_JOINED || servers_read_id(request))
        query(request, rollout);
}
