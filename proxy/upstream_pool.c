#include "proxy/upstream_pool.h"

/* A request that crosses the program's closing of the connection cannot be repeated, so this is
 * well below any usual keep-alive timeout. */
#define IDLE_MS 500
#define IDLE_CONNECTIONS_MAX 256

/* While a connection is in the pool, its `data` is itself and its link's `data` is the route. */
static struct tcp_socket *newest(const struct route *route)
{
    char *link = (char *)route->idle_connections.head;
    return (struct tcp_socket *)(link - offsetof(struct tcp_socket, link));
}

/* Any event disqualifies an unused connection: its timeout, its end, or unrequested bytes. */
static void discard(void *data)
{
    struct tcp_socket *upstream = data;
    struct route *route = upstream->link.data;
    g_queue_unlink(&route->idle_connections, &upstream->link);
    tcp_socket_close(upstream);
}

void upstream_pool_put(struct route *route, struct tcp_socket *upstream)
{
    bool is_clean = !upstream->has_ended && !upstream->has_failed && upstream->input->len == 0 &&
                    upstream->pending_writes == 0;
    if (!is_clean || route->is_withdrawn ||
        route->idle_connections.length >= IDLE_CONNECTIONS_MAX) {
        tcp_socket_close(upstream);
        return;
    }
    upstream->changed = discard;
    upstream->data = upstream;
    upstream->link.data = route;
    g_queue_push_head_link(&route->idle_connections, &upstream->link);
    tcp_socket_set_timeout(upstream, IDLE_MS);
}

struct tcp_socket *upstream_pool_take(struct route *route)
{
    if (route->idle_connections.length == 0) return NULL;
    struct tcp_socket *upstream = newest(route);
    if (tcp_socket_is_overdue(upstream)) return NULL;
    g_queue_unlink(&route->idle_connections, &upstream->link);
    return upstream;
}

void upstream_pool_clear(struct route *route)
{
    while (route->idle_connections.length > 0)
        discard(newest(route));
}
