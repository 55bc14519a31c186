/* agents.c — the routes for agents: registration, lease renewal, assignments and status reports. */
#include "controlplane/decide/agent_responses.h"
#include "http/agents/agent_facts.h"
#include "http/api/authority.h"
#include "http/api/handlers.h"
#include "http/api/messages.h"
#include "http/auth/sender.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "http/handling/request_write.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/auth/child_token.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/model/json/json.h"
#include "lib/model/lease_parameters.h"
#include "lib/model/limits.h"
#include "lib/model/message_check.h"
#include "lib/model/spec/constraint.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/commands/files.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/sealed_secrets.h"

#include <string.h>

#define UNENFORCED_LIMITS_MAX 16 /* a later version may know more limits */
#define KEY_DIGEST_SIZE 44
#define SWEEP_SKEW_MAX_MS 3600000
#define HELD_MAX_MS 1000
#define HELD_POLL_MS 200 /* well within the 0.5 s that guarantees.md allows for a move */

static bool check_name(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};
    if (name_check(request->arguments[0], "", &fault)) return true;
    return response_fault(request, &fault);
}

/* ------------------------------------------------------------------ registration */

static void register_done(struct request *request, struct apply_result *result)
{
    Brood__AgentRegistered response = BROOD__AGENT_REGISTERED__INIT;

    if (request->dry_run) {
        response_no_content(request);
        return;
    }
    if (result->registered != NULL) response = *result->registered;
    const struct state *state = shared_state_read(request->thread->plane->state);
    struct cluster_settings settings = state_settings(state);
    g_auto(GStrv) servers = state_server_addresses(state);
    g_autofree char *cluster_id = g_strdup(settings.cluster_id);
    MESSAGE_SET(&response, era_id, state_era(state).id);
    shared_state_done(request->thread->plane->state);
    MESSAGE_SET(&response, index, result->index);
    MESSAGE_SET(&response, lease_ms, settings.lease_ms);
    MESSAGE_SET(&response, kill_budget_ms, settings.kill_budget_ms);
    response.cluster_id = cluster_id;
    response.servers = servers;
    response.n_servers = g_strv_length(servers);
    response_message(request, MHD_HTTP_OK, &response.base);
}

/* Has the leader heard from the name's current holder since the registering machine booted? */
static bool heard_since_boot(struct request *request, int64_t uptime_ms)
{
    const struct node_record *node =
        state_node(shared_state_read(request->thread->plane->state), request->arguments[0]);
    bool heard =
        node != NULL && leader_loop_may_have_heard(request->thread->plane->leader, node, uptime_ms);
    shared_state_done(request->thread->plane->state);
    return heard;
}

static bool check_platform(const Brood__AgentRegistration *registration, struct fault *fault)
{
    if (registration->arch != NULL && !label_is_valid(registration->arch))
        return fault_set(fault, FAULT_INVALID, "/arch", "'arch' must be a name such as amd64");
    if (registration->os != NULL && !label_is_valid(registration->os))
        return fault_set(fault, FAULT_INVALID, "/os", "'os' must be a name such as linux");
    bool is_valid = registration->n_unenforced_limits <= UNENFORCED_LIMITS_MAX;
    EACH_REPEATED (const char, limit, registration, unenforced_limits)
        is_valid = is_valid && label_is_valid(limit);
    if (is_valid) return true;
    return fault_set(fault, FAULT_INVALID, "/unenforced_limits",
                     "'unenforced_limits' must list at most %d names such as memory",
                     UNENFORCED_LIMITS_MAX);
}

static bool check_isolation(const Brood__AgentRegistration *registration, struct fault *fault)
{
    const char *obstacle = registration->isolation_obstacle;
    if (obstacle != NULL && strlen(obstacle) > LIMIT_TEXT_BYTES)
        return fault_set(fault, FAULT_INVALID, "/isolation_obstacle",
                         "'isolation_obstacle' must not exceed %d bytes", LIMIT_TEXT_BYTES);
    return true;
}

static bool check_registration(const char *node, const Brood__AgentRegistration *registration,
                               struct fault *fault)
{
    if (!message_check(&registration->base, fault)) return false;
    if (registration->id == NULL || registration->boot_id == NULL) {
        return fault_set(fault, FAULT_INVALID, registration->id == NULL ? "/id" : "/boot_id",
                         "'id' and 'boot_id' are required");
    }
    /* Servers put it into URLs, and must not be sent to a path of the agent's choice. */
    const char *http = registration->http != NULL ? registration->http : "",
               *port = strrchr(http, ':');
    if (*http != '\0' && (port == NULL || !address_is_host(http, (size_t)(port - http)) ||
                          address_read_port(port + 1) == 0))
        return fault_set(fault, FAULT_INVALID, "/http", "'http' must be host:port");
    if (registration->n_former > LIMIT_AGENT_STARTS) {
        return fault_set(fault, FAULT_INVALID, "/former", "'former' must not exceed %d entries",
                         LIMIT_AGENT_STARTS);
    }
    if (registration->http_key != NULL && strlen(registration->http_key) != KEY_DIGEST_SIZE)
        return fault_set(fault, FAULT_INVALID, "/http_key",
                         "'http_key' must be a base64-encoded SHA-256 digest");
    if (registration->token_key != NULL &&
        strlen(registration->token_key) != CHILD_TOKEN_KEY_LENGTH)
        return fault_set(fault, FAULT_INVALID, "/token_key",
                         "'token_key' must be a base64-encoded Ed25519 public key");
    if (registration->witness != NULL && !witness_check(registration->witness, "/witness", fault))
        return false;
    if (registration->user != NULL && strlen(registration->user) > LIMIT_USER_BYTES)
        return fault_set(fault, FAULT_INVALID, "/user", "'user' must not exceed %d bytes",
                         LIMIT_USER_BYTES);
    if (!check_isolation(registration, fault)) return false;
    if (!check_platform(registration, fault)) return false;
    if (!weight_check(registration->weight, fault)) return false;
    return labels_check(node, registration->labels, registration->n_labels, fault);
}

void agents_register(struct request *request)
{
    /* Without the CA, the name would not be bound to the node's key; see node_adopt_key. */
    if (!authority_check_stored(request)) return;
    Brood__RegisterNode registration = BROOD__REGISTER_NODE__INIT;
    struct fault fault = {.code = FAULT_NONE};

    if (!check_name(request)) return;
    registration.registration =
        request_decode_tolerant(request, &brood__agent_registration__descriptor);
    if (registration.registration == NULL) return;
    if (!check_registration(request->arguments[0], registration.registration, &fault)) {
        response_fault(request, &fault);
    } else {
        registration.name = (char *)request->arguments[0];
        MESSAGE_SET(&registration, heard_since_boot,
                    heard_since_boot(request, registration.registration->uptime_ms));
        request_write(request, COMMAND(REGISTER_NODE, .register_node = &registration),
                      register_done);
    }
    message_free(registration.registration);
}

/* ------------------------------------------------------------------ leases */

static void lease_done(struct request *request, struct operation *operation)
{
    if (operation->result.fault.code != FAULT_NONE) {
        response_fault(request, &operation->result.fault);
        return;
    }
    Brood__LeaseGrant response = *operation->result.grant;
    response.leader = (char *)http_thread_status(request->thread)->leader_http;
    const struct state *state = shared_state_read(request->thread->plane->state);
    const struct node_record *node = state_node(state, request->arguments[0]);
    g_autofree char *ticket_key = NULL;
    if (node != NULL && request->thread->server->options.tls != NULL) {
        ticket_key = exposed_ticket_key(request->thread, state, node);
        response.ticket_key = ticket_key;
        MESSAGE_SET(&response, ticket_time_ms,
                    shared_state_steady_ms(request->thread->plane->state));
    }
    const Brood__Authority *authority = state_authority(state);
    if (authority != NULL &&
        agent_facts_ask_renewal(request->thread->server->agent_facts, request->arguments[0],
                                authority->version, sender_date_ms(request)))
        MESSAGE_SET(&response, renew_certificate, true);
    shared_state_done(request->thread->plane->state);
    response_message(request, MHD_HTTP_OK, &response.base);
}

void agents_lease(struct request *request)
{
    if (!check_name(request)) return;
    message_autofree Brood__LeaseRequest *body =
        request_decode_tolerant(request, &brood__lease_request__descriptor);
    if (body == NULL) return;
    agent_facts_record(request->thread->server->agent_facts, request->arguments[0],
                       &request->certificate, body);
    if (!body->has_session)
        response_problem(request, FAULT_INVALID, "/session", "'session' is required");
    else request_renew(request, request->arguments[0], body, lease_done);
}

/* ------------------------------------------------------------------ assignments */

/* Whether a secret is still sealed, and the leader is another server that has its key. */
static bool leader_opens_more(struct request *request, const Brood__Assignments *response)
{
    const struct server_status *status = http_thread_status(request->thread);
    bool found = false;
    if (status->leads || request->forwarded) return false;
    for (size_t i = 0; !found && i < response->n_assignments; i++) {
        const Brood__ChildSpec *spec = response->assignments[i]->spec;
        for (size_t k = 0; !found && k < spec->n_secrets; k++) {
            const char *key = spec->secrets[k]->value->sealed_with;
            if (key == NULL) continue;
            const struct state *state = shared_state_read(request->thread->plane->state);
            found = server_has_key(state_find_server(state, status->leader_id), key);
            shared_state_done(request->thread->plane->state);
        }
    }
    return found;
}

/* The only response of the API that has the values of secrets. */
static void respond_with_secrets(struct request *request, Brood__Assignments *response)
{
    const struct secret_keys *keys = request->thread->server->options.secret_keys;
    EACH_REPEATED (Brood__Assignment, assignment, response, assignments)
        secret_keys_open(keys, assignment->spec);
    if (leader_opens_more(request, response)) {
        request_clear_data(request); /* set by hold_assignments */
        if (forward_unless_leader(request)) return;
    }
    response_json(request, MHD_HTTP_OK, json_encode_for_agent(&response->base, NULL));
}

static void respond_assignments(struct request *request)
{
    struct agent_assignments collected;

    agent_assignments_collect(&collected, request_read_lock(request), request->arguments[0],
                              request->read.index);
    request_read_unlock(request);
    if (collected.known) {
        Brood__Assignments *response = agent_assignments_response(&collected);
        respond_with_secrets(request, response);
        message_free(response);
    } else {
        response_problem(request, FAULT_NOT_FOUND, "", "node '%s' not found on this server",
                         request->arguments[0]);
    }
    agent_assignments_clear(&collected);
}

/* Whether the response has assignments, and each is the first of a new child. Nothing else may be
 * held back: a move, a restart or a stop is somebody's downtime, and a request waits for a worker.
 */
static bool has_only_new_children(struct request *request)
{
    bool only_new = false;
    const struct state *state = request_read_lock(request);
    EACH_CHILD (child, walk_assigned(state, request->arguments[0], request->read.index)) {
        only_new = child->generation == 1 && child->previous_node == NULL &&
                   child->wanted_index == child->epoch && !child->is_worker;
        if (!only_new) break;
    }
    only_new = only_new && !state_has_inbox_news(state, request->arguments[0], request->read.index);
    request_read_unlock(request);
    return only_new;
}

/* Delays the response until the time in request->data, or until an urgent assignment arrives. */
static void hold_assignments(struct request *request)
{
    const uint64_t *until_ms = request->data;
    uint64_t left_ms = *until_ms - MIN(*until_ms, http_thread_now_ms(request->thread));
    if (request->disconnected || !has_only_new_children(request)) respond_assignments(request);
    else if (left_ms <= HELD_POLL_MS) request_pause(request, left_ms, respond_assignments);
    else request_pause(request, MIN(left_ms / 2, HELD_POLL_MS), hold_assignments);
}

/* How long the response may be delayed to collect more changes: at most 20% of the poll's wait. The
 * agent times out at 130% of that wait. */
static uint64_t hold_ms_of(struct request *request)
{
    if (request->read.index == 0 || !has_only_new_children(request)) return 0;
    return response_budget_spend(&request->thread->assignment_budget,
                                 http_thread_now_ms(request->thread),
                                 MIN(request->read.wait_ms / 5, HELD_MAX_MS));
}

void agents_assignments(struct request *request)
{
    uint64_t hold_ms = hold_ms_of(request);
    if (hold_ms == 0) {
        respond_assignments(request);
        return;
    }
    uint64_t until_ms = http_thread_now_ms(request->thread) + hold_ms;
    request_set_data(request, g_memdup2(&until_ms, sizeof until_ms), g_free);
    hold_assignments(request);
}

/* ------------------------------------------------------------------ reports */

static void count_refused_states(struct request *request, const GPtrArray *responses)
{
    EACH_POINTER (const Brood__StateResponse, response, responses) {
        if (response->refusal != BROOD__STATE_RESPONSE__REFUSAL__LIMIT) continue;
        g_autofree char *service = key_name_service(response->name);
        if (service == NULL) continue;
        const struct state *state = request_read_lock_again(request);
        refusal_counts_add(request->thread->server->refusal_counts, state, service, true,
                           shared_state_steady_ms(request->thread->plane->state));
        request_read_unlock(request);
    }
}

static void report_done(struct request *request, struct apply_result *result)
{
    if (result->states != NULL) count_refused_states(request, result->states);
    Brood__ReportResponse response = BROOD__REPORT_RESPONSE__INIT;
    response.index = result->index;
    if (result->awaits_surge) MESSAGE_SET(&response, awaits_surge, true);
    if (result->states != NULL) MESSAGE_BORROW_ARRAY(&response, states, result->states);
    response_message(request, MHD_HTTP_OK, &response.base);
}

/* The changes that will certainly be refused are emptied, so that they take no space in the log. */
static void refuse_states(Brood__Report *report)
{
    MESSAGE_SET(report, disk_is_low, true);
    EACH_REPEATED (Brood__StateRequest, write, report->report, states) {
        if (write->change == NULL || write->handoff || write->resend) continue;
        g_clear_pointer(&write->patch, message_free);
        EACH_REPEATED (Brood__InboxOperation, operation, write, operations)
            message_free(operation);
        write->n_operations = 0;
        message_free(write->change);
        write->change = message_new(&brood__stored_state__descriptor);
    }
}

/* Both return false after responding with a problem. */
static bool check_download(struct request *request, const Brood__DownloadResult *result,
                           size_t position)
{
    const char *key = result->workload == NULL ? "workload" : !result->has_index ? "index" : NULL;
    g_autofree char *field = g_strdup_printf("/downloads/%zu/%s", position, key ?: "error");
    if (key != NULL)
        return response_problem(request, FAULT_INVALID, field, "'%s' is required", key);
    if (result->error == NULL || strlen(result->error) <= LIMIT_TEXT_BYTES) return true;
    return response_problem(request, FAULT_INVALID, field, "'error' must have at most %d bytes",
                            LIMIT_TEXT_BYTES);
}

static bool check_items(struct request *request, const Brood__AgentReport *report)
{
    for (size_t i = 0; i < report->n_states; i++) {
        if (report->states[i]->name != NULL) continue;
        g_autofree char *field = g_strdup_printf("/states/%zu/name", i);
        return response_problem(request, FAULT_INVALID, field, "'name' is required");
    }
    for (size_t i = 0; i < report->n_downloads; i++)
        if (!check_download(request, report->downloads[i], i)) return false;
    return true;
}

void agents_report(struct request *request)
{
    Brood__Report report = BROOD__REPORT__INIT;

    if (!check_name(request)) return;
    report.report = request_decode_tolerant(request, &brood__agent_report__descriptor);
    if (report.report == NULL) return;
    if (report.report->n_children > LIMIT_REPORT_CHILDREN) {
        response_problem(request, FAULT_INVALID, "/children",
                         "a report must not list more than %d children", LIMIT_REPORT_CHILDREN);
    } else if (report.report->n_states > LIMIT_REPORT_CHILDREN) {
        response_problem(request, FAULT_INVALID, "/states",
                         "a report must not list more than %d states", LIMIT_REPORT_CHILDREN);
    } else if (report.report->n_downloads > LIMIT_REPORT_CHILDREN) {
        response_problem(request, FAULT_INVALID, "/downloads",
                         "a report must not list more than %d downloads", LIMIT_REPORT_CHILDREN);
    } else if (!report.report->has_session) {
        response_problem(request, FAULT_INVALID, "/session", "'session' is required");
    } else if (check_items(request, report.report)) {
        report.node = (char *)request->arguments[0];
        if (http_thread_status(request->thread)->disk.level != DISK_ENOUGH) refuse_states(&report);
        request_write(request, COMMAND(REPORT, .report = &report), report_done);
    }
    message_free(report.report);
}

/* Responds to the sweep in request->data. `reviewed` is NULL if it had no news. */
static void respond_to_sweep(struct request *request, struct apply_result *reviewed G_GNUC_UNUSED)
{
    const Brood__Sweep *asked = request->data;
    const char *node = request->arguments[0];
    message_autofree Brood__Sweep *permitted = message_new(&brood__sweep__descriptor);
    /* A node with a wrong clock misjudges the age of its files. */
    uint64_t now_ms = clock_wall_ms();
    bool is_on_time =
        MAX(now_ms, asked->sent_at) - MIN(now_ms, asked->sent_at) <= SWEEP_SKEW_MAX_MS;
    const struct state *state = request_read_lock(request);
    EACH_REPEATED (const char, name, asked, names)
        if (is_on_time && !data_is_in_use(state, name, node))
            MESSAGE_APPEND(permitted, names, g_strdup(name));
    EACH_REPEATED (const Brood__FilesCopy, copy, asked, copies)
        MESSAGE_APPEND(permitted, copies, files_judge_copy(state, node, copy));
    request_read_unlock(request);
    response_message(request, MHD_HTTP_OK, &permitted->base);
}

/* Returns false after responding with a problem. */
static bool check_copies(struct request *request, const Brood__Sweep *sweep)
{
    if (sweep->n_copies > LIMIT_SWEEP_COPIES)
        return response_problem(request, FAULT_INVALID, "/copies",
                                "a sweep must not list more than %d copies", LIMIT_SWEEP_COPIES);
    for (size_t i = 0; i < sweep->n_copies; i++) {
        const Brood__FilesCopy *copy = sweep->copies[i];
        if (copy->saves != NULL || copy->n_links > 0) {
            const char *name = copy->saves != NULL ? "saves" : "links";
            g_autofree char *field = g_strdup_printf("/copies/%zu/%s", i, name);
            return response_problem(request, FAULT_INVALID, field, "a node cannot report '%s'",
                                    name);
        }
        if (copy->name != NULL && strlen(copy->name) <= LIMIT_CHILD_NAME_SIZE) continue;
        g_autofree char *field = g_strdup_printf("/copies/%zu/name", i);
        return response_problem(request, FAULT_INVALID, field,
                                "'name' is required, and must not exceed %d bytes",
                                LIMIT_CHILD_NAME_SIZE);
    }
    return true;
}

void agents_sweep(struct request *request)
{
    if (!check_name(request)) return;
    Brood__Sweep *asked = request_decode_tolerant(request, &brood__sweep__descriptor);
    if (asked == NULL) return;
    request_set_data(request, asked, message_free);
    if (!check_copies(request, asked)) return;
    message_autofree Brood__ReviewFiles *review = NULL;
    struct fault fault;
    bool is_accepted = files_review_sweep(request_read_lock(request), request->arguments[0], asked,
                                          &review, &fault);
    request_read_unlock(request);
    if (!is_accepted) response_fault(request, &fault);
    else if (review == NULL) respond_to_sweep(request, NULL);
    else request_write(request, COMMAND(REVIEW_FILES, .review_files = review), respond_to_sweep);
}

/* ------------------------------------------------------------------ calls from children */

void agents_call(struct request *request)
{
    const char *from = request_parameter(request, "from"), *to = request_parameter(request, "to");
    const char *key = request_parameter(request, "key");
    struct fault fault = {.code = FAULT_NONE};
    uint64_t epoch = 0;
    if (!check_name(request)) return;
    if (!request_number(request, "epoch", 1, INT64_MAX, &epoch)) return;
    const char *missing = NULL;
    if (from == NULL) missing = "/from";
    else if (to == NULL) missing = "/to";
    else if (epoch == 0) missing = "/epoch";
    if (missing != NULL) {
        response_problem(request, FAULT_INVALID, missing, "'%s' is required", missing + 1);
        return;
    }
    g_autofree char *service = key == NULL ? key_name_service(to) : NULL;
    if (service != NULL) {
        key = key_name_key(to);
        to = service;
    }
    const struct state *state = request_read_lock(request);
    const struct child_record *caller = state_child(state, from);
    if (epoch > state_index(state))
        fault_set(&fault, FAULT_UNAVAILABLE, "", "this server does not know the caller yet");
    else if (caller == NULL || caller->epoch != epoch ||
             g_strcmp0(caller->node, request->arguments[0]) != 0)
        fault_set(&fault, FAULT_CONFLICT, "", "the caller is no longer assigned to this node");
    else access_callee(state, caller, to, key != NULL, &fault);
    request_read_unlock(request);

    if (fault.code != FAULT_NONE) response_fault(request, &fault);
    else if (key != NULL) workers_deliver(request, to, key);
    else messages_deliver(request, &(struct message_target){.name = to});
}
