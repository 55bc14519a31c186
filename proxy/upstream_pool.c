#include "proxy/upstream_pool.h"

#define YOUNG_MS 500 /* well below any usual keep-alive timeout */
#define OLD_MS 55000 /* ends before the timeout of many servers, which is a minute */
#define YOUNG_CONNECTIONS_MAX 256

/* While a connection is in the pool, its `data` is itself and its link's `data` is the pool. */
static struct tcp_socket *newest(const struct upstream_pool *pool)
{
    char *link = (char *)pool->young.head;
    return (struct tcp_socket *)(link - offsetof(struct tcp_socket, link));
}

static void remove_young(struct upstream_pool *pool, struct tcp_socket *upstream)
{
    g_queue_unlink(&pool->young, &upstream->link);
    pool->budget->young_count -= 1;
}

static bool is_clean(const struct tcp_socket *upstream)
{
    return !upstream->has_ended && !upstream->has_failed && upstream->input->len == 0 &&
           upstream->pending_writes == 0;
}

struct tcp_socket *upstream_pool_take_young(struct upstream_pool *pool)
{
    if (pool->young.length == 0) return NULL;
    struct tcp_socket *upstream = newest(pool);
    if (tcp_socket_is_overdue(upstream)) return NULL;
    remove_young(pool, upstream);
    return upstream;
}

struct tcp_socket *upstream_pool_take_old(struct upstream_pool *pool)
{
    if (pool->old != NULL) pool->budget->old_count -= 1;
    return g_steal_pointer(&pool->old);
}

bool upstream_pool_is_empty(const struct upstream_pool *pool)
{
    return pool->young.length == 0 && pool->old == NULL;
}

/* Only the last connection is kept, because a program may need a thread for each. */
static bool may_become_old(const struct upstream_pool *pool, const struct tcp_socket *upstream)
{
    return is_clean(upstream) && upstream_pool_is_empty(pool) && !pool->keeps_only_young &&
           upstream->serial > pool->yielding_serial && pool->budget->old_count < pool->budget->max;
}

/* The event is its timeout, its end, or unrequested bytes. */
static void on_changed(void *data)
{
    struct tcp_socket *upstream = data;
    struct upstream_pool *pool = upstream->link.data;
    if (upstream == pool->old) {
        tcp_socket_close(upstream_pool_take_old(pool));
        return;
    }
    remove_young(pool, upstream);
    if (!may_become_old(pool, upstream)) {
        tcp_socket_close(upstream);
        return;
    }
    pool->old = upstream;
    pool->budget->old_count += 1;
    tcp_socket_set_timeout(upstream, OLD_MS);
}

void upstream_pool_put(struct upstream_pool *pool, struct tcp_socket *upstream,
                       struct upstream_budget *budget)
{
    if (!is_clean(upstream) || pool->young.length >= YOUNG_CONNECTIONS_MAX ||
        budget->young_count >= budget->max) {
        tcp_socket_close(upstream);
        return;
    }
    pool->budget = budget;
    budget->young_count += 1;
    upstream->changed = on_changed;
    upstream->data = upstream;
    upstream->link.data = pool;
    g_queue_push_head_link(&pool->young, &upstream->link);
    tcp_socket_set_timeout(upstream, YOUNG_MS);
}

void upstream_pool_make_room(struct upstream_pool *pool, uint64_t serial)
{
    pool->yielding_serial = MAX(pool->yielding_serial, serial);
    if (pool->old != NULL && pool->old->serial <= serial)
        tcp_socket_close(upstream_pool_take_old(pool));
}

void upstream_pool_clear(struct upstream_pool *pool)
{
    if (pool->old != NULL) tcp_socket_close(upstream_pool_take_old(pool));
    while (pool->young.length > 0) {
        struct tcp_socket *upstream = newest(pool);
        remove_young(pool, upstream);
        tcp_socket_close(upstream);
    }
}
