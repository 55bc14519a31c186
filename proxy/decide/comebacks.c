#include "proxy/decide/comebacks.h"
#include <glib.h>

#define KEYS_MAX 65536 /* then all are forgotten, which costs each tab one early wake-up */

struct comebacks {
    GHashTable *keys; /* name → struct absence */
};

struct absence {
    uint64_t since_ms, pause_ms;
};

struct comebacks *comebacks_new(void)
{
    struct comebacks *comebacks = g_new(struct comebacks, 1);
    comebacks->keys = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    return comebacks;
}

void comebacks_free(struct comebacks *comebacks)
{
    g_hash_table_unref(comebacks->keys);
    g_free(comebacks);
}

void comebacks_add(struct comebacks *comebacks, const char *name, uint64_t now_ms)
{
    const struct absence *last = g_hash_table_lookup(comebacks->keys, name);
    struct absence next = {now_ms, COMEBACK_PAUSE_MIN_MS};
    if (last != NULL) next.pause_ms = MIN(2 * last->pause_ms, COMEBACK_PAUSE_MAX_MS);
    else if (g_hash_table_size(comebacks->keys) >= KEYS_MAX)
        g_hash_table_remove_all(comebacks->keys);
    g_hash_table_insert(comebacks->keys, g_strdup(name), g_memdup2(&next, sizeof next));
}

void comebacks_remove(struct comebacks *comebacks, const char *name)
{
    g_hash_table_remove(comebacks->keys, name);
}

bool comebacks_has(const struct comebacks *comebacks, const char *name)
{
    return g_hash_table_contains(comebacks->keys, name);
}

uint64_t comebacks_wait_ms(const struct comebacks *comebacks, const char *name,
                           enum initiator initiator, uint64_t now_ms)
{
    const struct absence *absence = g_hash_table_lookup(comebacks->keys, name);
    if (absence == NULL || initiator == INITIATOR_PERSON) return 0;
    uint64_t pause_ms = initiator == INITIATOR_PAGE ? COMEBACK_PAUSE_MAX_MS : absence->pause_ms;
    return pause_ms - MIN(pause_ms, now_ms - absence->since_ms);
}
