#include "server/ask_servers.h"

#include "base/message.h"
#include "model/json/json.h"
#include <signal.h>

#define WRITE_TIMEOUT_MS 12000 /* a write is answered within ten seconds */
#define ANSWER_BYTES_MAX (1024 * 1024)

/* ---- the loop */

static void on_round(uv_timer_t *timer)
{
    const struct asker *asker = timer->data;
    asker->round(asker->data);
}

static void on_cancel(uv_async_t *cancel)
{
    asker_stop(cancel->data);
}

bool asker_open(struct asker *asker, GError **error)
{
    g_assert(asker->round != NULL && asker->every_ms > 0);
    uv_loop_init(&asker->loop);
    asker->client = client_open(&asker->loop, error);
    if (asker->client == NULL) {
        uv_loop_close(&asker->loop);
        return false;
    }
    client_set_tls(asker->client, asker->tls);
    uv_timer_init(&asker->loop, &asker->timer);
    uv_async_init(&asker->loop, &asker->cancel, on_cancel);
    asker->timer.data = asker->cancel.data = asker;
    uv_timer_start(&asker->timer, on_round, asker->delay_ms, asker->every_ms);
    return true;
}

void asker_run(struct asker *asker)
{
    uv_run(&asker->loop, UV_RUN_DEFAULT);
}

void asker_stop(struct asker *asker)
{
    asker->over = true;
    uv_timer_stop(&asker->timer);
    uv_stop(&asker->loop);
}

void asker_cancel(struct asker *asker)
{
    uv_async_send(&asker->cancel);
}

void asker_close(struct asker *asker)
{
    uv_close((uv_handle_t *)&asker->timer, NULL);
    uv_close((uv_handle_t *)&asker->cancel, NULL);
    client_close(asker->client, NULL, NULL);
    uv_run(&asker->loop, UV_RUN_DEFAULT);
    uv_loop_close(&asker->loop);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct asker *asker = handle->data;
    (void)number;
    asker->interrupted = true;
    asker_stop(asker);
}

bool asker_wait(struct asker *asker, GError **error)
{
    if (!asker_open(asker, error)) return false;
    static const int numbers[] = {SIGTERM, SIGINT};
    uv_signal_t signals[G_N_ELEMENTS(numbers)];
    sigset_t wanted, former;
    sigemptyset(&wanted);
    for (size_t i = 0; i < G_N_ELEMENTS(signals); i++) {
        uv_signal_init(&asker->loop, &signals[i]);
        signals[i].data = asker;
        uv_signal_start(&signals[i], on_signal, numbers[i]);
        sigaddset(&wanted, numbers[i]);
    }
    pthread_sigmask(SIG_UNBLOCK, &wanted, &former);
    asker_run(asker);
    pthread_sigmask(SIG_SETMASK, &former, NULL);
    for (size_t i = 0; i < G_N_ELEMENTS(signals); i++)
        uv_close((uv_handle_t *)&signals[i], NULL);
    asker_close(asker);
    return !asker->interrupted;
}

/* ---- questions */

struct question {
    const char *method, *path;
    const ProtobufCMessage *body;             /* may be NULL */
    uint64_t timeout_ms;                      /* 0: the asker's */
    const ProtobufCMessageDescriptor *answer; /* NULL: only its status counts */
    reply_done done;                          /* may be NULL */
    struct asker *asker;
    char *address;
};

/* Decodes tolerantly: the other server may run another release. */
static void on_answer(const struct client_response *answer, void *data)
{
    g_autofree struct question *question = data;
    g_autofree char *address = question->address;
    if (question->done == NULL || question->asker->over) return;
    struct reply reply = {.address = address, .status = answer->status};
    message_autofree void *message = NULL;
    struct fault fault;
    if (answer->outcome != CLIENT_RESPONDED) {
        reply.status = 0;
        reply.failure = answer->error;
    } else if (answer->status != 200 && answer->status != 201) {
        message =
            json_decode_tolerant(&brood__problem__descriptor, answer->body, answer->size, &fault);
        const Brood__Problem *problem = message;
        fault_set(&fault, FAULT_UNAVAILABLE, "", "it answers with status %u", answer->status);
        reply.failure = problem != NULL ? problem->detail : fault.detail;
        reply.refused = problem != NULL && !problem->retryable && answer->status < 500;
    } else if (question->answer != NULL) {
        reply.message = message =
            json_decode_tolerant(question->answer, answer->body, answer->size, &fault);
        if (message == NULL) reply.failure = fault.detail;
    }
    question->asker->pending -= 1;
    question->done(&reply, question->asker->data);
}

static void ask(struct asker *asker, const char *address, struct question question)
{
    static const char *const headers[] = {"Content-Type: application/json", NULL};
    g_autofree char *url =
        g_strdup_printf("%s://%s%s", tls_scheme(asker->tls), address, question.path);
    size_t size = 0;
    g_autofree char *body = question.body != NULL ? json_encode_text(question.body, &size) : NULL;
    question.asker = asker;
    question.address = g_strdup(address);
    if (question.timeout_ms == 0) question.timeout_ms = asker->timeout_ms;
    if (question.done != NULL) asker->pending += 1;
    const struct client_request request = {.method = question.method,
                                           .url = url,
                                           .headers = body != NULL ? headers : NULL,
                                           .body = body,
                                           .body_size = size,
                                           .timeout_ms = question.timeout_ms,
                                           .body_size_max = ANSWER_BYTES_MAX,
                                           .data = g_memdup2(&question, sizeof question),
                                           .done = on_answer};
    client_send(asker->client, &request);
}

void ask_server_self(struct asker *asker, const char *address, reply_done done)
{
    ask(asker, address,
        (struct question){"GET", "/v1/cluster/self", .answer = &brood__server_self__descriptor,
                          .done = done});
}

void ask_server_cluster(struct asker *asker, const char *address, reply_done done)
{
    ask(asker, address,
        (struct question){"GET", "/v1/cluster", .answer = &brood__cluster__descriptor,
                          .done = done});
}

void ask_server_to_add(struct asker *asker, const char *address, const Brood__ServerSelf *self,
                       uint64_t replaces, reply_done done)
{
    g_assert(self->token != NULL);
    Brood__ServerRequest body = BROOD__SERVER_REQUEST__INIT;
    body.has_id = true;
    body.id = self->id;
    body.raft = self->raft;
    body.http = self->http;
    body.token = self->token;
    body.has_replaces = replaces != 0;
    body.replaces = replaces;
    ask(asker, address,
        (struct question){"POST", "/v1/cluster/servers", .body = &body.base,
                          .timeout_ms = WRITE_TIMEOUT_MS, .done = done});
}

void ask_server_to_note(struct asker *asker, const char *address, uint64_t id,
                        const Brood__ServerRelease *release)
{
    g_autofree char *path =
        g_strdup_printf("/v1/cluster/servers/%" G_GUINT64_FORMAT "/release", id);
    ask(asker, address, (struct question){"PUT", path, .body = &release->base});
}

void ask_server_to_bootstrap(struct asker *asker, const char *address, const char *hash)
{
    Brood__TokenRequest body = BROOD__TOKEN_REQUEST__INIT;
    body.sha256 = (char *)hash;
    ask(asker, address, (struct question){"POST", "/v1/tokens/bootstrap", .body = &body.base});
}
