/* server_requests.c — request handling of a simulated server. It mirrors http/api/agents.c,
 * http/handling/reading.c and http/handling/request_flow.c, which run in their own threads and
 * cannot be simulated. Responses to agents come from the real
 * controlplane/decide/agent_responses.c. */
#include "controlplane/decide/agent_responses.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/commands/files.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/worker_places.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/fake_copy_jobs.h"
#include "tests/simulation/fake_http_thread.h"
#include "tests/simulation/node.h"
#include "tests/simulation/server.h"
#include <string.h>

#define AGENTS "/v1/agents/"

struct parked {
    struct server *server;
    struct request *request;
    char *node;
    uint64_t index, min_index;
    uint64_t deadline_ms; /* of the loop's clock */
};

struct pending {
    struct operation operation;
    struct server *server;
    unsigned life;
    struct request *request;
    bool renewal, registration;
    Brood__Sweep *sweep; /* or NULL */
    char node[24];       /* of that sweep */
};

/* ---- consistent reads */

struct reader {
    struct operation operation;
    const struct server *server;
    uint64_t least; /* index */
};

static void on_read(struct operation *operation)
{
    g_autofree struct reader *reader = operation->data;
    if (operation->result.fault.code != FAULT_NONE) return;
    coverage_count(raft_node_is_ready(reader->server->node) ? COVERED_LEADER_READ
                                                            : COVERED_FOLLOWER_READ);
    if (operation->result.index >= reader->least) return;
    world_fail("a consistent read on s%u shows index %" G_GUINT64_FORMAT
               ", after %" G_GUINT64_FORMAT,
               reader->server->number, operation->result.index, reader->least);
}

static void begin_read(void *server)
{
    struct reader *reader = g_new(struct reader, 1);
    *reader = (struct reader){{.done = on_read, .data = reader}, server, checks_readable()};
    proposals_barrier(reader->server->plane->proposals, &reader->operation);
}

/* Just after a write, when the others are most likely to lack it. */
static void read_everywhere(void)
{
    for (unsigned i = 1; i <= servers_count(); i++) {
        struct server *server = server_get(i);
        if (server->process.alive) loop_turn_in(server->loop, 0, begin_read, NULL, server);
    }
}

/* ---- answers */

static void response(struct server *server, struct request *request, unsigned status, char *text)
{
    struct response given = {.status = status, .text = text};
    http_respond(request, server->network, &given);
}

static void respond_fault(struct server *server, struct request *request, const struct fault *fault,
                          uint64_t index)
{
    struct response given = {.status = fault_http_status(fault->code),
                             .fault = fault->code,
                             .index = index,
                             .text = g_strdup_printf("{\"detail\":\"%s\"}", fault->detail)};
    http_respond(request, server->network, &given);
}

static void refuse(struct server *server, struct request *request, enum fault_code code,
                   const char *why)
{
    struct fault fault = {.code = FAULT_NONE};
    fault_set(&fault, code, "", "%s", why);
    respond_fault(server, request, &fault, 0);
}

static char *registered_text(const struct server *server, const struct apply_result *result)
{
    Brood__AgentRegistered respond_message = BROOD__AGENT_REGISTERED__INIT;
    const struct state *state = shared_state_peek(server->plane->state);
    struct cluster_settings settings = state_settings(state);
    g_auto(GStrv) addresses = state_server_addresses(state);
    size_t size;
    if (result->registered != NULL) respond_message = *result->registered;
    respond_message.has_index = respond_message.has_lease_ms = true;
    respond_message.has_kill_budget_ms = true;
    respond_message.index = result->index;
    respond_message.lease_ms = settings.lease_ms;
    respond_message.kill_budget_ms = settings.kill_budget_ms;
    MESSAGE_SET(&respond_message, era_id, state_era(state).id);
    respond_message.servers = addresses;
    respond_message.n_servers = g_strv_length(addresses);
    return json_encode_text(&respond_message.base, &size);
}

static char *granted_text(const struct server *server, const struct operation *operation)
{
    Brood__LeaseGrant grant = *operation->result.grant;
    size_t size;
    struct server_status status;
    server_status_get(server->plane->status, &status);
    grant.leader = status.leader_http;
    return json_encode_text(&grant.base, &size);
}

static char *reported_text(const struct apply_result *result)
{
    if (result->saves != NULL) return json_encode_text(&result->saves->responses[0]->base, NULL);
    Brood__ReportResponse message = BROOD__REPORT_RESPONSE__INIT;
    message.index = result->index;
    if (result->awaits_surge) MESSAGE_SET(&message, awaits_surge, true);
    if (result->states != NULL) MESSAGE_BORROW_ARRAY(&message, states, result->states);
    return json_encode_text(&message.base, NULL);
}

static char *swept_text(const struct pending *pending)
{
    const struct state *state = shared_state_peek(pending->server->plane->state);
    message_autofree Brood__Sweep *verdicts = message_new(&brood__sweep__descriptor);
    EACH_REPEATED (const Brood__FilesCopy, copy, pending->sweep, copies)
        MESSAGE_APPEND(verdicts, copies, files_judge_copy(state, pending->node, copy));
    return json_encode_text(&verdicts->base, NULL);
}

static void on_done(struct operation *operation)
{
    struct pending *pending = operation->data;
    struct server *server = pending->server;
    const struct apply_result *result = &operation->result;
    bool dead = !server->process.alive || server->process.life != pending->life;
    if (dead) {
        if (pending->request->lost != NULL) pending->request->lost(pending->request->data);
        request_free(pending->request);
    } else if (result->fault.code != FAULT_NONE) {
        if (pending->renewal) coverage_count(COVERED_RENEWAL_REFUSED);
        respond_fault(server, pending->request, &result->fault, result->index);
    } else if (pending->renewal) {
        response(server, pending->request, 200, granted_text(server, operation));
    } else if (pending->sweep != NULL) {
        response(server, pending->request, 200, swept_text(pending));
    } else if (pending->registration) {
        response(server, pending->request, 200, registered_text(server, result));
    } else {
        struct response given = {.status = 200,
                                 .index = result->index,
                                 .created = result->created,
                                 .text = reported_text(result)};
        http_respond(pending->request, server->network, &given);
        if (result->index % 4 == 0) read_everywhere();
    }
    apply_result_clear(&operation->result);
    message_free(pending->sweep);
    g_free(pending);
}

static struct pending *pending_new(struct server *server, struct request *request)
{
    struct pending *pending = g_new0(struct pending, 1);
    pending->operation.done = on_done;
    pending->operation.data = pending;
    pending->server = server;
    pending->life = server->process.life;
    pending->request = request;
    return pending;
}

/* ---- what agents ask */

/* As in http/api/agents.c. */
static bool heard_since_boot(const struct server *server, const char *name, int64_t uptime_ms)
{
    const struct node_record *node = state_node(shared_state_peek(server->plane->state), name);
    return node != NULL && leader_loop_may_have_heard(server->plane->leader, node, uptime_ms);
}

static void handle_registration(struct server *server, struct request *request, char *name)
{
    struct fault fault = {.code = FAULT_NONE};
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__RegisterNode registration = BROOD__REGISTER_NODE__INIT;
    registration.registration = (Brood__AgentRegistration *)json_decode_text(
        &brood__agent_registration__descriptor, request->body, request->body_size, &fault);
    g_assert(registration.registration != NULL);
    registration.name = name;
    registration.has_heard_since_boot = true;
    registration.heard_since_boot =
        heard_since_boot(server, name, registration.registration->uptime_ms);
    command.kind_case = BROOD__COMMAND__KIND_REGISTER_NODE;
    command.register_node = &registration;
    struct pending *pending = pending_new(server, request);
    pending->registration = true;
    proposals_submit(server->plane->proposals, &pending->operation, &command);
    brood__agent_registration__free_unpacked(registration.registration, NULL);
}

static void handle_renewal(struct server *server, struct request *request, const char *name)
{
    struct fault fault = {.code = FAULT_NONE};
    Brood__LeaseRequest *body = (Brood__LeaseRequest *)json_decode_tolerant(
        &brood__lease_request__descriptor, request->body, request->body_size, &fault);
    struct pending *pending = pending_new(server, request);
    g_assert(body != NULL);
    pending->renewal = true;
    proposals_renew(server->plane->proposals, &pending->operation, name, body);
    brood__lease_request__free_unpacked(body, NULL);
}

static void handle_report(struct server *server, struct request *request, char *name)
{
    struct fault fault = {.code = FAULT_NONE};
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__Report report = BROOD__REPORT__INIT;
    report.node = name;
    report.report = (Brood__AgentReport *)json_decode_text(
        &brood__agent_report__descriptor, request->body, request->body_size, &fault);
    g_assert(report.report != NULL);
    command.kind_case = BROOD__COMMAND__KIND_REPORT;
    command.report = &report;
    proposals_submit(server->plane->proposals, &pending_new(server, request)->operation, &command);
    brood__agent_report__free_unpacked(report.report, NULL);
}

static void handle_sweep(struct server *server, struct request *request, char *name)
{
    struct fault fault = {.code = FAULT_NONE};
    struct pending *pending = pending_new(server, request);
    g_strlcpy(pending->node, name, sizeof pending->node);
    Brood__Sweep *sweep = pending->sweep = (Brood__Sweep *)json_decode_text(
        &brood__sweep__descriptor, request->body, request->body_size, &fault);
    g_assert(sweep != NULL);
    message_autofree Brood__ReviewFiles *review = NULL;
    const struct state *state = shared_state_peek(server->plane->state);
    files_review_sweep(state, name, sweep, &review, &pending->operation.result.fault);
    if (review == NULL) {
        on_done(&pending->operation);
        return;
    }
    const struct node_record *node = state_node(state, name);
    if (node->files_report != FILES_REPORT(DONE) && node->session == review->session)
        EACH_REPEATED (const Brood__FilesCopy, copy, review, copies)
            copies_reported(state, node_named(name)->number, copy);
    Brood__Command command = BROOD__COMMAND__INIT;
    command.kind_case = BROOD__COMMAND__KIND_REVIEW_FILES;
    command.review_files = review;
    proposals_submit(server->plane->proposals, &pending->operation, &command);
}

/* ---- blocking queries for assignments */

static void respond_assignments(struct server *server, struct request *request, const char *node,
                                uint64_t index)
{
    struct agent_assignments taken;
    agent_assignments_collect(&taken, shared_state_peek(server->plane->state), node, index);
    if (taken.known) {
        size_t size;
        Brood__Assignments *message = agent_assignments_response(&taken);
        response(server, request, 200, json_encode_for_agent(&message->base, &size));
        brood__assignments__free_unpacked(message, NULL);
    } else {
        refuse(server, request, FAULT_NOT_FOUND, "this server knows no such node");
    }
    agent_assignments_clear(&taken);
}

static bool parked_is_due(const struct parked *parked)
{
    const struct state *state = shared_state_peek(parked->server->plane->state);
    if (state_index(state) < parked->min_index) return false;
    return parked->index == 0 || state_node_wanted_index(state, parked->node) > parked->index;
}

static void parked_free(void *data)
{
    struct parked *parked = data;
    if (parked->request != NULL) {
        if (parked->request->lost != NULL) parked->request->lost(parked->request->data);
        request_free(parked->request);
    }
    g_free(parked->node);
    g_free(parked);
}

static void check_parked(struct server *server)
{
    uint64_t now_ms = uv_now(server->loop);
    for (guint i = 0; i < server->parked->len;) {
        struct parked *parked = server->parked->pdata[i];
        bool late = now_ms >= parked->deadline_ms;
        if (!late && !parked_is_due(parked)) {
            i++;
            continue;
        }
        struct request *request = g_steal_pointer(&parked->request);
        bool behind = state_index(shared_state_peek(server->plane->state)) < parked->min_index;
        if (behind)
            refuse(server, request, FAULT_TIMEOUT, "this server has not reached the index yet");
        else respond_assignments(server, request, parked->node, parked->index);
        g_ptr_array_remove_index(server->parked, i);
    }
}

/* The evictor begins only when a service is crowded, so that other worlds do not pay for it. */
static void notify_evictor(struct server *server)
{
    const struct state *state = server_state(server);
    if (state == NULL || !state_has_crowded_service(state)) return;
    if (server->http == NULL) server->http = fake_http_thread_new(server->plane, &server->process);
    fake_http_thread_notify(server->http);
}

static void on_changed(void *data)
{
    check_parked(data);
    notify_evictor(data);
}

static void on_late(void *data)
{
    check_parked(data);
}

static uint64_t number_in(const char *path, const char *word)
{
    const char *at = strstr(path, word);
    return at != NULL ? g_ascii_strtoull(at + strlen(word), NULL, 10) : 0;
}

static void handle_assignments(struct server *server, struct request *request, const char *name)
{
    struct parked *parked = g_new0(struct parked, 1);
    uint64_t wait_ms = number_in(request->path, "wait_ms=");
    parked->server = server;
    parked->request = request;
    parked->node = g_strdup(name);
    parked->index = number_in(request->path, "?index=");
    parked->min_index = number_in(request->path, "min_index=");
    parked->deadline_ms = uv_now(server->loop) + wait_ms;
    g_ptr_array_add(server->parked, parked);
    loop_turn_in(server->loop, (wait_ms + 1) * MILLISECOND * 102 / 100, on_late, NULL, server);
    check_parked(server);
}

void server_requests_open(struct server *server)
{
    server->parked = g_ptr_array_new_with_free_func(parked_free);
    shared_state_subscribe(server->plane->state, on_changed, server);
}

void server_requests_close(struct server *server)
{
    g_clear_pointer(&server->http, fake_http_thread_free);
    g_ptr_array_unref(server->parked);
    server->parked = NULL;
}

/* ---- passing on to the leader */

struct passed {
    struct server *server;
    struct request *request; /* as it came */
};

static void passed_lost(void *data)
{
    struct passed *passed = data;
    if (passed->request->lost != NULL) passed->request->lost(passed->request->data);
    request_free(passed->request);
    g_free(passed);
}

static void on_forwarded_response(void *data, const struct response *given)
{
    struct passed *passed = data;
    struct response copy = *given;
    copy.text = g_strdup(given->text);
    if (given->status == 0) {
        copy.status = 503;
        copy.fault = FAULT_NO_LEADER;
    }
    http_respond(passed->request, passed->server->network, &copy);
    g_free(passed);
}

static void pass_on(struct server *server, struct request *request)
{
    struct server_status status;
    const char *path;
    server_status_get(server->plane->status, &status);
    g_autofree char *url = g_strdup_printf("http://%s/", status.leader_http);
    unsigned leader = status.leader_http[0] != '\0' ? http_server_of(url, &path) : 0;
    if (request->forwarded || leader == 0 || leader == server->number) {
        refuse(server, request, FAULT_NO_LEADER, "no leader is known");
        return;
    }
    struct passed *passed = g_new(struct passed, 1);
    *passed = (struct passed){server, request};
    struct request *copy = request_copy(request);
    copy->forwarded = true;
    copy->from = server->network;
    copy->caller = &server->process;
    copy->caller_life = server->process.life;
    copy->responded = on_forwarded_response;
    copy->lost = passed_lost;
    copy->doubled = NULL;
    copy->data = passed;
    http_send(copy, leader);
}

/* ---- all of them */

static void handle_command(struct server *server, struct request *request)
{
    Brood__Command *command = brood__command__unpack(NULL, request->command_size, request->command);
    struct operation *operation = &pending_new(server, request)->operation;
    if (command->kind_case == BROOD__COMMAND__KIND_COMMIT_SAVES &&
        !state_has_reviewed_store(shared_state_peek(server->plane->state))) {
        fault_set(&operation->result.fault, FAULT_UNAVAILABLE, "", REASON_STORE_UNREVIEWED);
        on_done(operation);
    } else {
        proposals_submit(server->plane->proposals, operation, command);
    }
    brood__command__free_unpacked(command, NULL);
}

struct received {
    struct server *server;
    struct request *request;
};

static void handle(void *data)
{
    struct server *server = ((struct received *)data)->server;
    struct request *request = ((struct received *)data)->request;
    struct server_status status;
    char name[64] = "";
    const char *rest = "";
    if (request->command == NULL) {
        g_strlcpy(name, request->path + strlen(AGENTS), sizeof name);
        name[strcspn(name, "/?")] = '\0';
        rest = request->path + strlen(AGENTS) + strlen(name);
    }
    if (request->era_id > server->plane->era_id) { /* as in http/auth/auth.c */
        refuse(server, request, FAULT_NO_LEADER, "this server belongs to an earlier era");
        return;
    }
    if (g_str_has_prefix(rest, "/assignments")) {
        handle_assignments(server, request, name);
        return;
    }
    server_status_get(server->plane->status, &status);
    if (!status.leads) {
        pass_on(server, request);
    } else if (request->command != NULL) {
        handle_command(server, request);
    } else if (strcmp(rest, "/lease") == 0) {
        handle_renewal(server, request, name);
    } else if (strcmp(rest, "/sweep") == 0) {
        handle_sweep(server, request, name);
    } else if (strcmp(rest, "/reports") == 0) {
        handle_report(server, request, name);
    } else {
        g_assert(rest[0] == '\0');
        handle_registration(server, request, name);
    }
}

void server_receive(unsigned number, struct request *request)
{
    struct server *server = server_get(number);
    struct received received = {server, request};
    loop_turn(server->loop, handle, &received);
}
