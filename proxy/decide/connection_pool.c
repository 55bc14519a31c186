#include "proxy/decide/connection_pool.h"
#include "lib/base/message.h"
#include "lib/base/threshold.h"
#include "lib/model/limits.h"
#include <string.h>

/* A node of a tree with three levels: the pool, its services, and their keys. A service without
 * keys has one member of its own name. A holder exists while it has places. */
struct pool_holder {
    struct pool_holder *parent;
    unsigned held;
    GList link; /* in one of its parent's ranks */
    GArray
        *ranks; /* GQueue: the members that hold 1, 2, … places, up to the largest; NULL in a key */
    GQueue places; /* of a key; the newest is last */
    char name[];
};

struct connection_pool {
    unsigned nearly_full, full;
    struct pool_holder *root;
    GHashTable *services, *keys; /* name → struct pool_holder, which they own */
    char *gave_way;              /* since the last report, or NULL */
};

/* ---------------------------------------------------------------- ranks */

static GArray *ranks_new(void)
{
    return g_array_new(FALSE, TRUE, sizeof(GQueue));
}

static GQueue *rank_of(const struct pool_holder *parent, unsigned held)
{
    return &g_array_index(parent->ranks, GQueue, held - 1);
}

/* Changes the count by one, which is why the highest rank stays occupied. */
static void set_held(struct pool_holder *holder, unsigned held)
{
    const struct pool_holder *parent = holder->parent;
    GArray *ranks = parent->ranks;
    if (holder->held > 0) g_queue_unlink(rank_of(parent, holder->held), &holder->link);
    holder->held = held;
    if (held > ranks->len) g_array_set_size(ranks, held);
    if (held > 0) g_queue_push_tail_link(rank_of(parent, held), &holder->link);
    if (g_queue_is_empty(rank_of(parent, ranks->len))) g_array_set_size(ranks, ranks->len - 1);
}

/* Of equals, it is the one that has not changed for the longest time. Otherwise a flood of new keys
 * would displace each request as soon as it was admitted. */
static struct pool_holder *largest_member(const struct pool_holder *parent)
{
    return g_queue_peek_head(rank_of(parent, parent->ranks->len));
}

/* A difference of one does not count, because the two would only take turns in displacing each
 * other. */
static bool is_among_largest(const struct pool_holder *holder)
{
    return holder->held + 1 >= largest_member(holder->parent)->held;
}

static struct pool_holder *largest_key(const struct connection_pool *pool)
{
    return largest_member(largest_member(pool->root));
}

/* ---------------------------------------------------------------- holders */

static void holder_free(void *data)
{
    g_autofree struct pool_holder *holder = data;
    g_clear_pointer(&holder->ranks, g_array_unref);
}

static struct pool_holder *add_member(struct pool_holder *parent, GHashTable *table,
                                      const char *name)
{
    struct pool_holder *holder = g_malloc(sizeof *holder + strlen(name) + 1);
    *holder = (struct pool_holder){.parent = parent, .link.data = holder};
    strcpy(holder->name, name);
    g_hash_table_insert(table, holder->name, holder);
    return holder;
}

static struct pool_holder *find_or_add_key(struct connection_pool *pool, const char *name)
{
    struct pool_holder *key = g_hash_table_lookup(pool->keys, name);
    if (key != NULL) return key;
    char service_name[LIMIT_CHILD_NAME_SIZE + 1];
    g_strlcpy(service_name, name, MIN(strcspn(name, "/") + 1, sizeof service_name));
    struct pool_holder *service = g_hash_table_lookup(pool->services, service_name);
    if (service == NULL) {
        service = add_member(pool->root, pool->services, service_name);
        service->ranks = ranks_new();
    }
    return add_member(service, pool->keys, name);
}

/* ---------------------------------------------------------------- places */

bool connection_pool_admits(struct connection_pool *pool, const char *name)
{
    if (pool->root->held < pool->nearly_full) return true;
    const struct pool_holder *key = g_hash_table_lookup(pool->keys, name);
    if (key == NULL || key->held < THRESHOLD_LITTLE) return true;
    if (!is_among_largest(key) || !is_among_largest(key->parent)) return true;
    string_set(&pool->gave_way, name);
    return false;
}

void *connection_pool_claim(struct connection_pool *pool, struct pool_place *place,
                            const char *name)
{
    g_assert(place->holder == NULL);
    struct pool_holder *key = find_or_add_key(pool, name);
    place->holder = key;
    g_queue_push_tail_link(&key->places, &place->link);
    set_held(key, key->held + 1);
    set_held(key->parent, key->parent->held + 1);
    pool->root->held += 1;
    if (pool->root->held <= pool->full) return NULL;
    struct pool_holder *largest = largest_key(pool);
    string_set(&pool->gave_way, largest->name);
    return g_queue_peek_tail(&largest->places);
}

void connection_pool_release(struct connection_pool *pool, struct pool_place *place)
{
    struct pool_holder *key = g_steal_pointer(&place->holder);
    if (key == NULL) return;
    struct pool_holder *service = key->parent;
    g_queue_unlink(&key->places, &place->link);
    set_held(key, key->held - 1);
    set_held(service, service->held - 1);
    if (key->held == 0) g_hash_table_remove(pool->keys, key->name);
    if (service->held == 0) g_hash_table_remove(pool->services, service->name);
    pool->root->held -= 1;
}

const char *pool_place_holder(const struct pool_place *place)
{
    return place->holder != NULL ? place->holder->name : NULL;
}

char *connection_pool_take_report(struct connection_pool *pool)
{
    if (pool->root->held >= pool->nearly_full) string_set(&pool->gave_way, largest_key(pool)->name);
    return g_steal_pointer(&pool->gave_way);
}

/* ---------------------------------------------------------------- the object */

struct connection_pool *connection_pool_new(unsigned capacity)
{
    g_assert(capacity > 0);
    struct connection_pool pool = {
        .nearly_full = capacity - capacity / 4,
        .full = capacity - capacity / 8,
        .root = g_new0(struct pool_holder, 1),
        .services = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, holder_free),
        .keys = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, holder_free)};
    pool.root->ranks = ranks_new();
    return g_memdup2(&pool, sizeof pool);
}

void connection_pool_free(struct connection_pool *pool)
{
    g_assert(pool->root->held == 0);
    holder_free(pool->root);
    g_hash_table_unref(pool->services);
    g_hash_table_unref(pool->keys);
    g_free(pool->gave_way);
    g_free(pool);
}
