#include "http/api/exec_relay.h"

#include "http/auth/audit.h"
#include "http/auth/auth.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/request_flow.h"
#include "lib/base/handles.h"
#include "lib/client/call.h"
#include "lib/httpd/connections.h"
#include "lib/httpd/exec_stream.h"

#include <string.h>

#define AGENT_MS 15000 /* to connect, and to get its response */

struct relay {
    struct request *request;
    char *child, *node;
    uv_timer_t timer;                   /* runs until the agent has responded */
    struct exec_stream *agent, *client; /* each is NULL before it is opened and after its end */
    bool has_sent_status;
};

static void audit(const struct relay *relay, const char *outcome)
{
    struct request *request = relay->request;
    if (request->caller.audited) return;
    request->caller.audited = true;
    Brood__Caller caller = auth_caller(request);
    audit_exec(request->thread->server->audit, &(struct audit_entry){&caller, "GET", request->raw},
               outcome, relay->child, request_parameter(request, "command"));
}

/* ------------------------------------------------------------------ ending */

/* `explanation` is sent unless the agent has already reported how the command ended. */
static void finish_client(struct relay *relay, const char *explanation)
{
    if (!relay->has_sent_status) {
        g_autofree char *status = exec_status_encode(EXEC_NO_EXIT_CODE, explanation);
        exec_stream_send(relay->client, EXEC_STATUS, status, strlen(status));
        relay->has_sent_status = true;
    }
    exec_stream_finish(relay->client);
}

/* Closing the agent's stream ends the command. */
static void cancel_relay(struct request *request)
{
    struct relay *relay = request->data;
    audit(relay, "unknown_outcome");
    uv_timer_stop(&relay->timer);
    if (relay->client != NULL && !request->disconnected) {
        finish_client(relay, request->thread->closing
                                 ? "the session was closed, because the server is stopping"
                                 : "the session was closed, because the token no longer allows it");
    }
    g_clear_pointer(&relay->client, exec_stream_close);
    g_clear_pointer(&relay->agent, exec_stream_close);
}

static void relay_free(void *data)
{
    struct relay *relay = data;
    g_free(relay->child);
    g_free(relay->node);
    HANDLES_CLOSE(g_free, relay, &relay->timer);
}

/* Responds to a request that has not been upgraded. */
static void fail(struct relay *relay, enum fault_code code, const char *detail)
{
    request_stop_waiting(relay->request);
    response_problem(relay->request, code, "", "the agent of node '%s': %s", relay->node, detail);
}

static void on_agent_ended(const char *error, void *data)
{
    struct relay *relay = data;
    const char *reason = error != NULL ? error : "the agent closed it";
    if (relay->client == NULL) {
        fail(relay, FAULT_UNAVAILABLE, reason);
        return;
    }
    g_clear_pointer(&relay->agent, exec_stream_close);
    g_autofree char *explanation =
        g_strdup_printf("the connection to node '%s' was lost: %s", relay->node, reason);
    finish_client(relay, explanation);
}

static void on_client_ended(const char *error, void *data)
{
    struct relay *relay = data;
    (void)error; /* nobody is left to tell */
    request_disconnected(relay->request);
}

/* ------------------------------------------------------------------ relaying */

static void relay_message(const struct exec_message *message, struct exec_stream *from,
                          struct exec_stream *to)
{
    exec_stream_send(to, message->channel, message->bytes, message->size);
    exec_stream_pause(from, exec_stream_is_congested(to));
}

static void on_client_message(const struct exec_message *message, void *data)
{
    struct relay *relay = data;
    relay_message(message, relay->client, relay->agent);
}

static void on_agent_message(const struct exec_message *message, void *data)
{
    struct relay *relay = data;
    if (message->channel == EXEC_STATUS) relay->has_sent_status = true;
    relay_message(message, relay->agent, relay->client);
}

static void on_client_drained(void *data)
{
    struct relay *relay = data;
    if (relay->agent != NULL) exec_stream_pause(relay->agent, false);
}

static void on_agent_drained(void *data)
{
    struct relay *relay = data;
    exec_stream_pause(relay->client, false);
}

/* ------------------------------------------------------------------ connecting */

/* The agent's other statuses concern this server's request, and would mislead the client. */
static void pass_on_refusal(struct relay *relay, unsigned status, const char *body)
{
    enum fault_code code = FAULT_CONFLICT;
    if (status == MHD_HTTP_BAD_REQUEST) code = FAULT_INVALID;
    if (status == MHD_HTTP_TOO_MANY_REQUESTS) code = FAULT_OVERLOADED;
    g_autoptr(cJSON) problem = cJSON_Parse(body);
    const char *detail = call_problem_read(problem).detail;
    audit(relay, "failed");
    fail(relay, code, detail != NULL ? detail : "its response is malformed");
}

static void on_agent_responded(unsigned status, const char *body, void *data)
{
    struct relay *relay = data;
    struct request *request = relay->request;
    uv_timer_stop(&relay->timer);
    if (status != MHD_HTTP_SWITCHING_PROTOCOLS) {
        pass_on_refusal(relay, status, body);
        return;
    }
    audit(relay, "done");
    struct exec_stream_hooks hooks = {relay, NULL, on_client_message, on_client_drained,
                                      on_client_ended};
    relay->client = exec_stream_accept(&request->thread->loop, request->connection, &hooks);
    if (relay->client != NULL) request_upgrade(request);
    else fail(relay, FAULT_UNKNOWN_OUTCOME, "this server has no descriptor for the session");
}

static void dial_agent(struct relay *relay, const struct node_record *node, const char *path)
{
    struct http_thread *thread = relay->request->thread;
    g_autoptr(tls_credentials) credentials = tls_watch_current(thread->server->options.tls);
    const struct stream_agent agent = {.address = node->registration->http,
                                       .key = node->registration->http_key,
                                       .credentials = credentials};
    const char *client = connections_find(relay->request->connection)->client;
    g_autofree char *header = g_strconcat(HTTP_CLIENT_HEADER ": ", client, "\r\n", NULL);
    struct exec_stream_hooks hooks = {relay, on_agent_responded, on_agent_message, on_agent_drained,
                                      on_agent_ended};
    relay->agent = exec_stream_dial_agent(&thread->loop, &agent, path, header, &hooks);
}

static void on_timeout(uv_timer_t *timer)
{
    fail(timer->data, FAULT_UNKNOWN_OUTCOME, "no response; the command may have been started");
}

void exec_relay_begin(struct request *request, const struct node_record *node, const char *child,
                      const char *path)
{
    struct relay *relay = g_new(struct relay, 1);
    *relay =
        (struct relay){.request = request, .child = g_strdup(child), .node = g_strdup(node->name)};
    uv_timer_init(&request->thread->loop, &relay->timer);
    relay->timer.data = relay;
    uv_timer_start(&relay->timer, on_timeout, AGENT_MS, 0);
    dial_agent(relay, node, path);
    request_set_data(request, relay, relay_free);
    request->wait.cancel = cancel_relay;
    request->waited = true;
}
