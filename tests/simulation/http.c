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

static void on_arrival(void *data)
{
    struct arrival *arrival = data;
    server_receive(arrival->server, arrival->request);
    g_free(arrival);
}

/* Runs outside any process: a dead server refuses the request, a stopped one leaves it waiting. */
static void arrive(void *data)
{
    struct arrival *arrival = data;
    struct server *server = server_get(arrival->server);
    if (!server->process.alive) {
        struct response none = {.status = 0};
        http_respond(arrival->request, server->network, &none);
        g_free(arrival);
        return;
    }
    world_in(0, &server->process, on_arrival, drop_arrival, arrival);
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
        network_send(request->from, server->network, NETWORK_MESSAGE, NULL, arrive, drop_arrival,
                     twice);
    }
    network_send(request->from, server->network, NETWORK_MESSAGE, NULL, arrive, drop_arrival,
                 arrival);
}

/* ---- and back */

struct delivery {
    struct request *request;
    struct response response;
};

static void delivery_free(struct delivery *delivery)
{
    g_free(delivery->response.text);
    request_free(delivery->request);
    g_free(delivery);
}

static void drop_response(void *data)
{
    struct delivery *delivery = data;
    if (delivery->request->lost != NULL) delivery->request->lost(delivery->request->data);
    delivery_free(delivery);
}

static void deliver_response(void *data)
{
    struct delivery *delivery = data;
    delivery->request->responded(delivery->request->data, &delivery->response);
    delivery_free(delivery);
}

void http_respond(struct request *request, unsigned machine, const struct response *response)
{
    struct delivery *delivery = g_new(struct delivery, 1);
    *delivery = (struct delivery){request, *response};
    if (request->caller != NULL &&
        (!request->caller->alive || request->caller->life != request->caller_life)) {
        drop_response(delivery);
        return;
    }
    network_send(machine, request->from, NETWORK_MESSAGE, request->caller, deliver_response,
                 drop_response, delivery);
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
