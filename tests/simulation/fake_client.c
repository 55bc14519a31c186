/* fake_client.c — lib/client/client.h over the simulated network. */
#include "lib/client/client.h"
#include "tests/simulation/http.h"
#include "tests/simulation/loop.h"
#include "tests/simulation/node.h"
#include <string.h>

struct client {
    uv_loop_t *loop;
    uint64_t era_id;
    GPtrArray *calls; /* struct client_call * that are under way */
};

struct client_call {
    gatomicrefcount references; /* the client's, the timer's, the request's */
    struct client *client;      /* NULL: it is over */
    void (*done)(const struct client_response *response, void *data);
    void *data;
    bool is_lost; /* the network has dropped it */
};

static void call_unref(void *data)
{
    struct client_call *call = data;
    if (g_atomic_ref_count_dec(&call->references)) g_free(call);
}

static struct client_call *call_ref(struct client_call *call)
{
    g_atomic_ref_count_inc(&call->references);
    return call;
}

static void call_lose(void *data)
{
    struct client_call *call = data;
    call->is_lost = true;
    call_unref(call);
}

static void call_double(void *data)
{
    call_ref(data);
}

static void call_finish(struct client_call *call, const struct client_response *response)
{
    if (call->client == NULL) return;
    g_ptr_array_remove(call->client->calls, call);
    call->client = NULL;
    call->done(response, call->data);
    call_unref(call);
}

struct client *client_open(uv_loop_t *loop, GError **error)
{
    struct client *client = g_new0(struct client, 1);
    (void)error;
    client->loop = loop;
    client->calls = g_ptr_array_new();
    return client;
}

void client_cancel(struct client_call *call)
{
    struct client_response none = {.outcome = CLIENT_CANCELLED, .body = "", .error = "cancelled"};
    call_finish(call, &none);
}

struct closing {
    uv_timer_t handle; /* so that it comes after all that was closed before */
    void (*closed)(void *data);
    void *data;
};

static void on_closed(uv_handle_t *handle)
{
    struct closing *closing = handle->data;
    if (closing->closed != NULL) closing->closed(closing->data);
    g_free(closing);
}

void client_set_tls(struct client *client, struct tls_watch *watch)
{
    (void)client;
    g_assert(watch == NULL);
}

void client_skip_verification(struct client *client)
{
    (void)client;
}

void client_set_token(struct client *client, const char *token)
{
    (void)client;
    g_assert(token == NULL);
}

void client_set_era(struct client *client, uint64_t era_id)
{
    client->era_id = era_id;
}

const char *client_scheme(const struct client *client)
{
    (void)client;
    return "http";
}

void client_close(struct client *client, void (*closed)(void *data), void *data)
{
    if (client == NULL) return;
    while (client->calls->len > 0)
        client_cancel(client->calls->pdata[0]);
    struct closing *closing = g_new0(struct closing, 1);
    closing->closed = closed;
    closing->data = data;
    uv_timer_init(client->loop, &closing->handle);
    closing->handle.data = closing;
    uv_close((uv_handle_t *)&closing->handle, on_closed);
    g_ptr_array_unref(client->calls);
    g_free(client);
}

static void time_out(void *call)
{
    struct client_response none = {
        .outcome = CLIENT_BROKEN, .body = "", .error = "no answer in time"};
    call_finish(call, &none);
}

static void on_timeout(void *data)
{
    struct client_call *call = data;
    if (call->client != NULL) loop_turn(call->client->loop, time_out, call);
    call_unref(call);
}

struct delivery {
    struct client_call *call;
    const struct response *response;
};

static void deliver(void *data)
{
    const struct delivery *delivery = data;
    const struct response *response = delivery->response;
    struct client_response given = {.outcome = CLIENT_RESPONDED, .status = response->status};
    given.body = response->text != NULL ? response->text : "";
    given.size = strlen(given.body);
    if (response->status == 0) {
        given.outcome = CLIENT_UNREACHABLE;
        given.error = "refused";
    }
    call_finish(delivery->call, &given);
}

static void responded(void *data, const struct response *response)
{
    struct client_call *call = data;
    struct delivery delivery = {call, response};
    if (call->client != NULL) loop_turn(call->client->loop, deliver, &delivery);
    call_unref(call);
}

struct client_call *client_send(struct client *client, const struct client_request *asked)
{
    const char *path;
    unsigned server = http_server_of(asked->url, &path);
    struct client_call *call = g_new0(struct client_call, 1);
    struct process *process = loop_process(client->loop);
    struct request *request = g_new0(struct request, 1);
    g_assert(server != 0);
    g_atomic_ref_count_init(&call->references);
    call->client = client;
    call->done = asked->done;
    call->data = asked->data;
    g_ptr_array_add(client->calls, call);
    request->method = g_strdup(asked->method);
    request->path = g_strdup(path);
    request->body = g_strndup(asked->body != NULL ? asked->body : "", asked->body_size);
    request->body_size = asked->body_size;
    request->from = node_of_process(process)->network;
    request->caller = process;
    request->era_id = client->era_id;
    request->caller_life = process->life;
    request->responded = responded;
    request->lost = call_lose;
    request->doubled = call_double;
    request->data = call_ref(call);
    uint64_t end_us = machine_monotonic_us(process->machine) + asked->timeout_ms * 1000;
    if (asked->timeout_ms > 0) {
        world_at(machine_when_monotonic(process->machine, end_us), process, on_timeout, call_unref,
                 call_ref(call));
    }
    http_send(request, server);
    return call;
}

unsigned client_call_status(const struct client_call *call)
{
    (void)call;
    return 0;
}

bool client_call_is_stalled(const struct client_call *call)
{
    return call->is_lost;
}

void client_resume(struct client_call *call)
{
    (void)call;
}

/* The simulated servers' names must not reach a real name server. */
void __wrap_resolver_prefetch(const char *address);
void __wrap_resolver_prefetch(const char *address)
{
    (void)address;
}
