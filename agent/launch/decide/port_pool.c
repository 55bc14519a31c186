#include "agent/launch/decide/port_pool.h"
#include "lib/base/compare.h"
#include "lib/base/hash.h"
#include <glib.h>

/* The ports form a ring, linked by their offsets in the range. */
struct slot {
    uint16_t previous, next;
    uint32_t owners; /* several children can ask for the same fixed port */
};

struct port_pool {
    struct port_range range;
    unsigned count;
    struct slot *slots; /* `count` ports, followed by the head of the ring */
    GTree *owners;      /* owner → number */
};

bool port_range_parse(const char *text, struct port_range *range)
{
    g_auto(GStrv) parts = g_strsplit(text, "-", 2);
    guint64 first, last;
    if (g_strv_length(parts) != 2) return false;
    if (!g_ascii_string_to_unsigned(parts[0], 10, 1, UINT16_MAX, &first, NULL)) return false;
    if (!g_ascii_string_to_unsigned(parts[1], 10, first, UINT16_MAX, &last, NULL)) return false;
    *range = (struct port_range){(uint16_t)first, (uint16_t)last};
    return true;
}

static void insert_before(struct port_pool *pool, unsigned offset, unsigned next)
{
    struct slot *slot = &pool->slots[offset];
    slot->next = (uint16_t)next;
    slot->previous = pool->slots[next].previous;
    pool->slots[slot->previous].next = (uint16_t)offset;
    pool->slots[next].previous = (uint16_t)offset;
}

static void move_to_end(struct port_pool *pool, unsigned offset)
{
    const struct slot *slot = &pool->slots[offset];
    pool->slots[slot->previous].next = slot->next;
    pool->slots[slot->next].previous = slot->previous;
    insert_before(pool, offset, pool->count);
}

/* The order is shuffled: two agents that counted upwards would keep colliding once they had met. */
struct port_pool *port_pool_new(struct port_range range, uint32_t seed)
{
    g_assert(range.first > 0 && range.first <= range.last);
    struct port_pool *pool = g_new(struct port_pool, 1);
    pool->range = range;
    pool->count = 1u + range.last - range.first;
    pool->owners = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    pool->slots = g_new0(struct slot, pool->count + 1);
    uint16_t head = (uint16_t)pool->count;
    pool->slots[head] = (struct slot){.previous = head, .next = head};
    for (unsigned offset = 0; offset < pool->count; offset++) {
        const uint32_t input[] = {seed, offset};
        uint64_t hash = hash_bytes(HASH_INIT, input, sizeof input);
        unsigned next = (unsigned)(hash >> 32) % (offset + 1);
        insert_before(pool, offset, next == offset ? head : next);
    }
    return pool;
}

void port_pool_free(struct port_pool *pool)
{
    g_tree_unref(pool->owners);
    g_free(pool->slots);
    g_free(pool);
}

unsigned port_pool_choose(struct port_pool *pool, bool (*is_usable)(unsigned number))
{
    for (unsigned i = 0; i < pool->count; i++) {
        unsigned offset = pool->slots[pool->count].next;
        unsigned number = pool->range.first + offset;
        move_to_end(pool, offset);
        if (pool->slots[offset].owners == 0 && is_usable(number)) return number;
    }
    return 0;
}

unsigned port_pool_find(const struct port_pool *pool, const char *owner)
{
    return GPOINTER_TO_UINT(g_tree_lookup(pool->owners, owner));
}

static void return_ports_of(struct port_pool *pool, const char *owner)
{
    unsigned number = port_pool_find(pool, owner);
    if (number == 0) return;
    unsigned offset = number - pool->range.first;
    pool->slots[offset].owners -= 1;
    move_to_end(pool, offset);
    g_tree_remove(pool->owners, owner);
}

void port_pool_take(struct port_pool *pool, const char *owner, unsigned number)
{
    return_ports_of(pool, owner);
    if (number < pool->range.first || number > pool->range.last) return;
    pool->slots[number - pool->range.first].owners += 1;
    g_tree_insert(pool->owners, g_strdup(owner), GUINT_TO_POINTER(number));
}

void port_pool_return(struct port_pool *pool, const char *prefix)
{
    for (;;) {
        GTreeNode *node = g_tree_lower_bound(pool->owners, prefix);
        if (node == NULL || !g_str_has_prefix(g_tree_node_key(node), prefix)) return;
        return_ports_of(pool, g_tree_node_key(node));
    }
}
