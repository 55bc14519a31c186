#include "proxy/relay.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/handles.h"
#include "lib/base/proc/helper_user.h"
#include "lib/base/threshold.h"
#include "lib/httpd/relay_protocol.h"
#include "lib/model/limits.h"
#include "lib/model/spec/isolation.h"
#include "proxy/connector.h"
#include "proxy/decide/connection_pool.h"
#include "proxy/tunnel.h"
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#define TUNNELS_MAX (4 * LIMIT_NODES)
#define CONNECT_MS 3000 /* less than the proxy waits, so that it learns the reason */

struct relay {
    uv_loop_t loop;
    uv_poll_t agent;
    struct connector *connector;         /* NULL: the agent has exited */
    GQueue proxies;                      /* struct proxy */
    struct connection_pool *descriptors; /* of the splices. A holder is the pass of an offer */
};

/* One tunnel, while the agent lives. */
struct proxy {
    struct relay *relay;
    struct tunnel *tunnel;
    char holder[PROXY_TICKET_HOLDER_SIZE + 1];
    GList link;
};

/* A channel, and its connection to a program. */
struct splice {
    struct tcp_socket *channel, *program;
    struct connection_pool *descriptors;
    struct pool_place place;
};

/* ------------------------------------------------------------------ connections */

static void splice_close(struct splice *splice, int error)
{
    tunnel_refuse(splice->channel, error);
    tcp_socket_close(splice->program);
    connection_pool_release(splice->descriptors, &splice->place);
    g_free(splice);
}

static void forward(struct tcp_socket *from, struct tcp_socket *to)
{
    if (to->pending_writes > 0) return;
    tcp_socket_move_input(from, to->output);
    tcp_socket_flush(to);
    if (from->has_ended && !from->has_failed) tcp_socket_shut_down(to);
}

/* Returns an errno, or 0. */
static int finish_connecting(struct splice *splice)
{
    const struct tcp_socket *program = splice->program;
    if (!program->is_connected && !program->has_failed && !program->has_timed_out) return 0;
    if (!program->is_connected) return program->error != 0 ? program->error : ETIMEDOUT;
    tcp_socket_set_timeout(splice->program, 0);
    tunnel_accept(splice->channel);
    return 0;
}

static void advance(void *data)
{
    struct splice *splice = data;
    struct tcp_socket *channel = splice->channel, *program = splice->program;
    int error = channel->is_connected ? 0 : finish_connecting(splice);
    if (channel->is_connected) {
        forward(channel, program);
        forward(program, channel);
    }
    bool is_delivered = program->input->len == 0 && channel->pending_writes == 0;
    if (error == 0 && program->has_ended && program->has_failed && is_delivered) error = ECONNRESET;
    if (error != 0 || channel->has_failed) splice_close(splice, error);
}

static void on_requested(struct tcp_socket *channel, uint64_t pass, void *data)
{
    const struct proxy *proxy = data;
    struct relay *relay = proxy->relay;
    if (relay->connector == NULL) {
        tunnel_refuse(channel, ESTALE);
        return;
    }
    char holder[sizeof "ffffffffffffffff"];
    g_snprintf(holder, sizeof holder, "%" PRIx64, pass);
    if (!connection_pool_admits(relay->descriptors, holder)) {
        tunnel_refuse(channel, ECONNREFUSED);
        return;
    }
    struct splice *splice = g_new(struct splice, 1);
    *splice = (struct splice){.channel = channel,
                              .program = connector_connect(relay->connector, pass, CONNECT_MS),
                              .descriptors = relay->descriptors,
                              .place.link.data = splice};
    channel->changed = splice->program->changed = advance;
    channel->data = splice->program->data = splice;
    struct splice *displaced = connection_pool_claim(relay->descriptors, &splice->place, holder);
    if (displaced != NULL) splice_close(displaced, ECONNRESET);
}

static void on_connector_broken(const char *reason, void *data)
{
    struct relay *relay = data;
    (void)reason;
    g_clear_pointer(&relay->connector, connector_close);
}

/* ------------------------------------------------------------------ tunnels */

static void retire(struct proxy *proxy)
{
    g_queue_unlink(&proxy->relay->proxies, &proxy->link);
    tunnel_retire(proxy->tunnel);
    g_free(proxy);
}

static void on_broken(const char *reason, void *proxy)
{
    (void)reason; /* the proxy logs it */
    retire(proxy);
}

static void adopt(struct relay *relay, const struct relay_request *request)
{
    unsigned held = 0;
    EACH_LINKED (const struct proxy, other, relay->proxies.head)
        held += strcmp(other->holder, request->holder) == 0;
    if (!threshold_allows(held, relay->proxies.length, TUNNELS_MAX)) {
        close(request->socket.fd);
        return;
    }
    struct proxy *proxy = g_new(struct proxy, 1);
    *proxy = (struct proxy){.relay = relay, .link.data = proxy};
    memcpy(proxy->holder, request->holder, sizeof proxy->holder);
    const struct tunnel_hooks hooks = {
        .data = proxy, .requested = on_requested, .broken = on_broken};
    proxy->tunnel = tunnel_adopt(&relay->loop, &request->socket, &hooks);
    g_queue_push_tail_link(&relay->proxies, &proxy->link);
}

static void drop(struct relay *relay, const char *holder)
{
    g_autoptr(GList) proxies = g_list_copy(relay->proxies.head);
    EACH_LINKED (const struct proxy, proxy, proxies)
        if (strcmp(proxy->holder, holder) == 0)
            tunnel_break(proxy->tunnel, "its ticket has expired");
}

static void on_agent_readable(uv_poll_t *poll, int status, int events)
{
    struct relay *relay = poll->data;
    (void)events;
    struct relay_request request;
    int fd;
    ssize_t size = descriptor_receive(RELAY_SOCKET_FD, &request, sizeof request, &fd);
    if (status == 0 && size < 0 && errno == EAGAIN) return;
    if (size != sizeof request) { /* the agent has exited */
        HANDLES_CLOSE(NULL, NULL, poll);
        while (relay->proxies.length > 0)
            retire(g_queue_peek_head(&relay->proxies));
        return;
    }
    request.socket.fd = fd;
    if (request.kind == RELAY_DROP) drop(relay, request.holder);
    else if (fd >= 0) adopt(relay, &request);
}

/* ------------------------------------------------------------------ the process */

/* Raises the limit on open files, and returns it. */
static unsigned reserve_descriptors(void)
{
    struct rlimit limit = {};
    getrlimit(RLIMIT_NOFILE, &limit);
    const struct rlimit raised = {limit.rlim_max, limit.rlim_max};
    if (setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
    return (unsigned)MIN(limit.rlim_cur, INT_MAX);
}

static void drop_privileges(void)
{
    if (geteuid() == 0 && !helper_user_become(RELAY_UID))
        g_warning("cannot change the relay's user: %s", g_strerror(errno));
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    prctl(PR_SET_DUMPABLE, 0);
}

bool relay_run(GError **error)
{
    struct relay relay = {};
    if (uv_loop_init(&relay.loop) == 0 &&
        uv_poll_init(&relay.loop, &relay.agent, RELAY_SOCKET_FD) == 0)
        relay.connector =
            connector_open(&relay.loop, RELAY_CONNECT_FD, on_connector_broken, &relay);
    if (relay.connector == NULL)
        return error_set(error, ERROR_INVALID, "the relay must be started by an agent");
    relay.descriptors = connection_pool_new(reserve_descriptors());
    drop_privileges();
    prctl(PR_SET_NAME, "brood-relay");
    /* A service manager may signal all processes at once, but the children's stops need it. */
    signal(SIGTERM, SIG_IGN);
    signal(SIGPIPE, SIG_IGN);
    relay.agent.data = &relay;
    uv_poll_start(&relay.agent, UV_READABLE, on_agent_readable);
    uv_run(&relay.loop, UV_RUN_DEFAULT);
    connection_pool_free(relay.descriptors);
    uv_loop_close(&relay.loop);
    return true;
}
