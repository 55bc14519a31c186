#include "tests/simulation/http.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/network.h"
#include "tests/simulation/server.h"
#include <string.h>

struct request *request_copy(const struct request *request)
{
    struct request *copy = g_new(struct request, 1);
    *copy = *request;
    copy->method = g_strdup(request->method);
    copy->path = g_strdup(request->path);
    copy->body = g_strdup(request->body);
    copy->command = g_memdup2(request->command, request->command_size);
    return copy;
}

void request_free(struct request *request)
{
    g_free(request->method);
    g_free(request->path);
    g_free(request->body);
    g_free(request->command);
    g_free(request);
}

static void request_lose(void *data)
{
    struct request *request = data;
    if (request->lost != NULL) request->lost(request->data);
    request_free(request);
}

/* ---- to the server */

struct arrival {
    struct request *request;
    unsigned server;
};

static void drop_arrival(void *data)
{
    struct arrival *arrival = data;
    request_lose(arrival->request);
    g_free(arrival);
}

static void take_arrival(void *data)
{
    struct arrival *arrival = data;
    server_take(arrival->server, arrival->request);
    g_free(arrival);
}

/* Runs outside any process: a dead server refuses the request, a stopped one leaves it waiting. */
static void arrive(void *data)
{
    struct arrival *arrival = data;
    struct server *server = server_get(arrival->server);
    if (!server->process.alive) {
        struct answer none = {.status = 0};
        http_respond(arrival->request, server->network, &none);
        g_free(arrival);
        return;
    }
    world_in(0, &server->process, take_arrival, drop_arrival, arrival);
}

void http_send(struct request *request, unsigned number)
{
    struct server *server = server_get(number);
    struct arrival *arrival = g_new(struct arrival, 1);
    *arrival = (struct arrival){request, number};
    if (request->doubled != NULL && network_duplicates()) {
        struct arrival *twice = g_new(struct arrival, 1);
        *twice = (struct arrival){request_copy(request), number};
        request->doubled(request->data);
        coverage_count(COVERED_MESSAGE_TWICE);
        network_send(request->from, server->network, NETWORK_EXCHANGE, NULL, arrive, drop_arrival,
                     twice);
    }
    network_send(request->from, server->network, NETWORK_EXCHANGE, NULL, arrive, drop_arrival,
                 arrival);
}

/* ---- and back */

struct reply {
    struct request *request;
    struct answer answer;
};

static void reply_free(struct reply *reply)
{
    g_free(reply->answer.text);
    request_free(reply->request);
    g_free(reply);
}

static void drop_reply(void *data)
{
    struct reply *reply = data;
    if (reply->request->lost != NULL) reply->request->lost(reply->request->data);
    reply_free(reply);
}

static void take_reply(void *data)
{
    struct reply *reply = data;
    reply->request->answered(reply->request->data, &reply->answer);
    reply_free(reply);
}

void http_respond(struct request *request, unsigned machine, const struct answer *answer)
{
    struct reply *reply = g_new(struct reply, 1);
    *reply = (struct reply){request, *answer};
    if (request->caller != NULL &&
        (!request->caller->alive || request->caller->life != request->caller_life)) {
        drop_reply(reply);
        return;
    }
    network_send(machine, request->from, NETWORK_EXCHANGE, request->caller, take_reply, drop_reply,
                 reply);
}

unsigned http_server_of(const char *url, const char **path)
{
    const char *prefix = "http://s";
    if (!g_str_has_prefix(url, prefix)) return 0;
    char *end;
    unsigned number = (unsigned)g_ascii_strtoull(url + strlen(prefix), &end, 10);
    *path = strchr(end, '/');
    return *path != NULL ? number : 0;
}
