#include "lib/base/quota.h"
#include "lib/base/threshold.h"
#include <glib.h>

struct quota {
    unsigned capacity, used;
    GHashTable *held; /* client's name → amount, which is not 0 */
};

struct quota *quota_new(unsigned capacity)
{
    struct quota *quota = g_new0(struct quota, 1);
    quota->capacity = capacity;
    quota->held = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    return quota;
}

void quota_free(struct quota *quota)
{
    g_hash_table_unref(quota->held);
    g_free(quota);
}

static unsigned held_by(const struct quota *quota, const char *client)
{
    return GPOINTER_TO_UINT(g_hash_table_lookup(quota->held, client));
}

static void set_held(struct quota *quota, const char *client, unsigned amount)
{
    if (amount == 0) g_hash_table_remove(quota->held, client);
    else g_hash_table_insert(quota->held, g_strdup(client), GUINT_TO_POINTER(amount));
}

bool quota_has_capacity(const struct quota *quota, const char *client)
{
    return threshold_allows(held_by(quota, client), quota->used, quota->capacity);
}

void quota_acquire(struct quota *quota, const char *client, unsigned amount)
{
    set_held(quota, client, held_by(quota, client) + amount);
    quota->used += amount;
}

void quota_return(struct quota *quota, const char *client, unsigned amount)
{
    unsigned held = held_by(quota, client);
    g_assert(held >= amount);
    set_held(quota, client, held - amount);
    quota->used -= amount;
}

void quota_reset(struct quota *quota)
{
    g_hash_table_remove_all(quota->held);
    quota->used = 0;
}
