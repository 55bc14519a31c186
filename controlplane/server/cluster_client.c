#include "controlplane/server/cluster_client.h"
#include "lib/base/message.h"

#include <signal.h>

#define WRITE_TIMEOUT_MS 12000 /* servers give up a write after ten seconds */
#define RESPONSE_BYTES_MAX (1024 * 1024)

/* ---- the loop */

static void on_tick(uv_timer_t *timer)
{
    const struct cluster_client *client = timer->data;
    client->tick(client->data);
}

static void on_cancel(uv_async_t *cancel)
{
    cluster_client_stop(cancel->data);
}

bool cluster_client_open(struct cluster_client *client, GError **error)
{
    g_assert(client->tick != NULL && client->interval_ms > 0);
    uv_loop_init(&client->loop);
    client->http = client_open(&client->loop, error);
    if (client->http == NULL) {
        uv_loop_close(&client->loop);
        return false;
    }
    client_set_tls(client->http, client->tls);
    client_set_era(client->http, client->era_id);
    uv_timer_init(&client->loop, &client->timer);
    uv_async_init(&client->loop, &client->cancel, on_cancel);
    client->timer.data = client->cancel.data = client;
    uv_timer_start(&client->timer, on_tick, client->delay_ms, client->interval_ms);
    return true;
}

void *cluster_client_run(void *data)
{
    struct cluster_client *client = data;
    uv_run(&client->loop, UV_RUN_DEFAULT);
    return NULL;
}

void cluster_client_stop(struct cluster_client *client)
{
    client->stopped = true;
    uv_timer_stop(&client->timer);
    uv_stop(&client->loop);
}

void cluster_client_cancel(struct cluster_client *client)
{
    uv_async_send(&client->cancel);
}

void cluster_client_close(struct cluster_client *client)
{
    uv_close((uv_handle_t *)&client->timer, NULL);
    uv_close((uv_handle_t *)&client->cancel, NULL);
    client_close(client->http, NULL, NULL);
    uv_run(&client->loop, UV_RUN_DEFAULT);
    uv_loop_close(&client->loop);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct cluster_client *client = handle->data;
    (void)number;
    client->interrupted = true;
    cluster_client_stop(client);
}

bool cluster_client_wait(struct cluster_client *client, GError **error)
{
    if (!cluster_client_open(client, error)) return false;
    static const int numbers[] = {SIGTERM, SIGINT};
    uv_signal_t signals[G_N_ELEMENTS(numbers)];
    sigset_t wanted, former;
    sigemptyset(&wanted);
    for (size_t i = 0; i < G_N_ELEMENTS(signals); i++) {
        uv_signal_init(&client->loop, &signals[i]);
        signals[i].data = client;
        uv_signal_start(&signals[i], on_signal, numbers[i]);
        sigaddset(&wanted, numbers[i]);
    }
    pthread_sigmask(SIG_UNBLOCK, &wanted, &former);
    cluster_client_run(client);
    pthread_sigmask(SIG_SETMASK, &former, NULL);
    for (size_t i = 0; i < G_N_ELEMENTS(signals); i++)
        uv_close((uv_handle_t *)&signals[i], NULL);
    cluster_client_close(client);
    return !client->interrupted;
}

/* ---- requests */

struct callback {
    struct cluster_client *client;
    cluster_client_done done; /* may be NULL */
};

static void on_response(struct call_response *response, void *data)
{
    g_autofree struct callback *callback = data;
    if (callback->done == NULL || callback->client->stopped) return;
    callback->client->pending -= 1;
    callback->done(response, callback->client->data);
}

static void send_request(struct cluster_client *client, struct call_request request,
                         cluster_client_done done)
{
    struct callback *callback = g_new(struct callback, 1);
    *callback = (struct callback){client, done};
    if (done != NULL) client->pending += 1;
    if (request.timeout_ms == 0) request.timeout_ms = client->timeout_ms;
    request.body_size_max = RESPONSE_BYTES_MAX;
    request.data = callback;
    request.done = on_response;
    call_send(client->http, &request);
}

bool cluster_client_is_rejection(const struct call_response *response)
{
    return response->problem.code != NULL && !response->problem.retryable && response->status < 500;
}

static void get(struct cluster_client *client, const char *address, const char *path,
                const ProtobufCMessageDescriptor *type, cluster_client_done done)
{
    const struct call_request request = {
        .method = "GET", .server = address, .path = path, .response_type = type};
    send_request(client, request, done);
}

void cluster_client_get_self(struct cluster_client *client, const char *address,
                             cluster_client_done done)
{
    get(client, address, "/v1/cluster/self", &brood__server_self__descriptor, done);
}

void cluster_client_get_cluster(struct cluster_client *client, const char *address,
                                cluster_client_done done)
{
    get(client, address, "/v1/cluster", &brood__cluster__descriptor, done);
}

void cluster_client_get_own_view(struct cluster_client *client, const char *address,
                                 cluster_client_done done)
{
    get(client, address, "/v1/cluster?stale", &brood__cluster__descriptor, done);
}

void cluster_client_add_server(struct cluster_client *client, const char *address,
                               const Brood__ServerSelf *self, uint64_t replaces,
                               cluster_client_done done)
{
    g_assert(self->token != NULL);
    Brood__ServerRequest body = BROOD__SERVER_REQUEST__INIT;
    MESSAGE_SET(&body, id, self->id);
    body.raft = self->raft;
    body.http = self->http;
    body.token = self->token;
    body.has_replaces = replaces != 0;
    body.replaces = replaces;
    const struct call_request request = {.method = "POST",
                                         .server = address,
                                         .path = "/v1/cluster/servers",
                                         .message = &body.base,
                                         .timeout_ms = WRITE_TIMEOUT_MS};
    send_request(client, request, done);
}

void cluster_client_deliver_key(struct cluster_client *client, const char *address,
                                const char *line, cluster_client_done done)
{
    Brood__SecretsKeyDelivery body = BROOD__SECRETS_KEY_DELIVERY__INIT;
    body.key = (char *)line;
    const struct call_request request = {
        .method = "PUT", .server = address, .path = "/v1/cluster/key", .message = &body.base};
    send_request(client, request, done);
}

void cluster_client_send_report(struct cluster_client *client, const char *address, uint64_t id,
                                const Brood__ServerReport *report)
{
    g_autofree char *path = g_strdup_printf("/v1/cluster/servers/%" G_GUINT64_FORMAT "/report", id);
    const struct call_request request = {
        .method = "PUT", .server = address, .path = path, .message = &report->base};
    send_request(client, request, NULL);
}

void cluster_client_bootstrap_token(struct cluster_client *client, const char *address,
                                    const char *hash)
{
    Brood__TokenRequest body = BROOD__TOKEN_REQUEST__INIT;
    body.sha256 = (char *)hash;
    const struct call_request request = {
        .method = "POST", .server = address, .path = "/v1/tokens/bootstrap", .message = &body.base};
    send_request(client, request, NULL);
}
