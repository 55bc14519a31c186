#include "agent/exposure/connect_service.h"
#include "agent/processes/child_network.h"
#include "lib/base/each.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/handles.h"
#include "lib/base/proc/socket_owner.h"
#include "lib/httpd/connect_protocol.h"
#include <errno.h>
#include <linux/filter.h>
#include <unistd.h>

#define REQUESTS_MAX 32 /* of one client in one turn of the loop */
/* On loopback, connect(2) completes at once unless the program's backlog is full. The few attempts
 * that wait for that, or for a client that is behind, share one timer. */
#define RETRY_MS 5
#define WAITING_PER_OFFER_MAX 16 /* so that one full backlog cannot take all places */

struct connect_service {
    connect_lookup *lookup;
    void *data;
    GQueue waiting; /* struct attempt */
    unsigned waiting_max;
    uv_timer_t retry;
};

struct connect_client {
    struct connect_service *service;
    int socket;
    uv_poll_t poll;
};

struct attempt {
    struct connect_client *client;
    struct connect_request request;
    uint64_t end_ms;
    enum { TRIES_FIRST_ADDRESS, TRIES_IPV6_LOOPBACK, HAS_RESULT } stage;
    int socket; /* -1: none */
    int error;  /* of the result */
};

union address {
    struct sockaddr any;
    struct sockaddr_in four;
    struct sockaddr_in6 six;
};

/* ---------------------------------------------------------------- connecting */

static union address address_of(const struct attempt *attempt, const struct connect_target *target)
{
    const struct in6_addr *host =
        attempt->stage == TRIES_IPV6_LOOPBACK ? &in6addr_loopback : &target->address;
    in_port_t port = htons(target->port);
    if (!IN6_IS_ADDR_UNSPECIFIED(host) && !IN6_IS_ADDR_V4MAPPED(host))
        return (union address){
            .six = {.sin6_family = AF_INET6, .sin6_port = port, .sin6_addr = *host}};
    in_addr_t four = IN6_IS_ADDR_V4MAPPED(host) ? host->s6_addr32[3] : htonl(INADDR_LOOPBACK);
    return (union address){
        .four = {.sin_family = AF_INET, .sin_port = port, .sin_addr.s_addr = four}};
}

/* Whoever has a socket can disconnect it, and connect it to any other port of its network. This
 * filter, which cannot be removed, drops all packets from other ports. It is of no use on the
 * node's network, where a proxy has sockets of its own, and recent kernels refuse it to an agent
 * without CAP_NET_ADMIN. */
static bool tie_to_port(int socket, uint16_t port)
{
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 0), /* the source port */
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, port, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
        BPF_STMT(BPF_RET | BPF_K, 0),
    };
    const struct sock_fprog program = {G_N_ELEMENTS(steps), steps};
    if (setsockopt(socket, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) != 0)
        return false;
    return setsockopt(socket, SOL_SOCKET, SO_LOCK_FILTER, &(int){1}, sizeof(int)) == 0;
}

/* Begins the connection, or checks on it. Returns 0 if it is established, EALREADY if it is in
 * progress, or another errno. */
static int try_address(struct attempt *attempt, const struct connect_target *target)
{
    const union address address = address_of(attempt, target);
    int family = address.any.sa_family;
    if (attempt->socket < 0) {
        attempt->socket = target->runner >= 0
                              ? child_network_socket(target->runner, family)
                              : socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        if (attempt->socket < 0) return errno == ESRCH ? ESTALE : errno;
        socket_disown(attempt->socket); /* its holder could connect it to the proxy */
        if (target->runner >= 0 && !tie_to_port(attempt->socket, target->port)) return errno;
        if (connect(attempt->socket, &address.any, sizeof address) == 0) return 0;
        if (errno != EINPROGRESS) return errno;
    }
    return connect(attempt->socket, &address.any, sizeof address) == 0 ? 0 : errno;
}

static void close_socket(struct attempt *attempt)
{
    if (attempt->socket >= 0) close(attempt->socket);
    attempt->socket = -1;
}

static void set_result(struct attempt *attempt, int error)
{
    attempt->stage = HAS_RESULT;
    attempt->error = error;
    if (error != 0) close_socket(attempt);
}

/* A connection is found established only while its offer is valid. On the node's network, the port
 * has therefore not been given to another child. */
static void continue_connecting(struct attempt *attempt)
{
    const struct connect_service *service = attempt->client->service;
    const struct connect_target *target = service->lookup(attempt->request.pass, service->data);
    int error = target != NULL ? try_address(attempt, target) : ESTALE;
    if (target != NULL && error == ECONNREFUSED && attempt->stage == TRIES_FIRST_ADDRESS &&
        IN6_IS_ADDR_UNSPECIFIED(&target->address)) {
        close_socket(attempt);
        attempt->stage = TRIES_IPV6_LOOPBACK;
        error = try_address(attempt, target);
        if (error == EAFNOSUPPORT || error == EADDRNOTAVAIL) error = ECONNREFUSED;
    }
    if (error != EALREADY) set_result(attempt, error);
}

/* Sends the result, if there is one. Returns whether the attempt is over. With `is_last`, it is. */
static bool deliver(struct attempt *attempt, bool is_last)
{
    if (attempt->stage != HAS_RESULT && is_last) set_result(attempt, ETIMEDOUT);
    if (attempt->stage != HAS_RESULT) return false;
    const struct connect_response response = {attempt->request.number, attempt->error};
    bool is_sent =
        descriptor_send(attempt->client->socket, &response, sizeof response, attempt->socket);
    if (!is_sent && errno == EAGAIN && !is_last) return false;
    close_socket(attempt);
    return true;
}

static void on_retry(uv_timer_t *timer)
{
    struct connect_service *service = timer->data;
    for (unsigned count = service->waiting.length; count > 0; count--) {
        struct attempt *attempt = g_queue_pop_head(&service->waiting);
        if (attempt->stage != HAS_RESULT) continue_connecting(attempt);
        if (deliver(attempt, uv_now(timer->loop) >= attempt->end_ms)) g_free(attempt);
        else g_queue_push_tail(&service->waiting, attempt);
    }
    if (g_queue_is_empty(&service->waiting)) uv_timer_stop(timer);
}

static bool may_wait(const struct connect_service *service, uint64_t pass)
{
    unsigned count = 0;
    EACH_LINKED (const struct attempt, attempt, service->waiting.head)
        count += attempt->request.pass == pass;
    return count < WAITING_PER_OFFER_MAX && service->waiting.length < service->waiting_max;
}

static void begin_attempt(struct connect_client *client, const struct connect_request *request)
{
    struct connect_service *service = client->service;
    struct attempt attempt = {.client = client,
                              .request = *request,
                              .end_ms = uv_now(client->poll.loop) + CONNECT_ATTEMPT_MS,
                              .socket = -1};
    continue_connecting(&attempt);
    if (attempt.stage != HAS_RESULT && !may_wait(service, request->pass))
        set_result(&attempt, EAGAIN);
    if (deliver(&attempt, service->waiting.length >= service->waiting_max)) return;
    if (g_queue_is_empty(&service->waiting)) uv_timer_start(&service->retry, on_retry, 1, RETRY_MS);
    g_queue_push_tail(&service->waiting, g_memdup2(&attempt, sizeof attempt));
}

/* ---------------------------------------------------------------- clients */

static void on_client_event(uv_poll_t *poll, int status, int events)
{
    struct connect_client *client = poll->data;
    (void)events;
    for (int i = 0; i < REQUESTS_MAX && status == 0; i++) {
        struct connect_request request;
        ssize_t size = recv(client->socket, &request, sizeof request, MSG_DONTWAIT);
        if (size < 0 && errno == EAGAIN) return;
        if (size == sizeof request) begin_attempt(client, &request);
        else status = UV_EOF;
    }
    if (status == 0) return;
    uv_poll_stop(poll);
    shutdown(client->socket, SHUT_RDWR);
}

struct connect_client *connect_client_open(struct connect_service *service, int socket)
{
    g_autofree struct connect_client *client = g_new(struct connect_client, 1);
    *client = (struct connect_client){.service = service, .socket = socket};
    if (uv_poll_init(service->retry.loop, &client->poll, socket) != 0) {
        close(socket);
        return NULL;
    }
    client->poll.data = client;
    uv_poll_start(&client->poll, UV_READABLE, on_client_event);
    return g_steal_pointer(&client);
}

void connect_client_close(struct connect_client *client)
{
    if (client == NULL) return;
    GQueue *waiting = &client->service->waiting;
    for (unsigned count = waiting->length; count > 0; count--) {
        g_autofree struct attempt *attempt = g_queue_pop_head(waiting);
        if (attempt->client == client) close_socket(attempt);
        else g_queue_push_tail(waiting, g_steal_pointer(&attempt));
    }
    HANDLES_CLOSE(g_free, client, &client->poll);
    close(client->socket);
}

/* ---------------------------------------------------------------- opening and closing */

struct connect_service *connect_service_open(uv_loop_t *loop, unsigned waiting_max,
                                             connect_lookup *lookup, void *data)
{
    struct connect_service *service = g_new(struct connect_service, 1);
    *service = (struct connect_service){.lookup = lookup, .data = data, .waiting_max = waiting_max};
    uv_timer_init(loop, &service->retry);
    service->retry.data = service;
    return service;
}

void connect_service_close(struct connect_service *service)
{
    g_assert(g_queue_is_empty(&service->waiting));
    HANDLES_CLOSE(g_free, service, &service->retry);
}
