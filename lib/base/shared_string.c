#include "lib/base/shared_string.h"
#include <glib.h>
#include <string.h>

#define CACHE_SLOTS 1021 /* a prime, because g_str_hash mixes little */

struct counted {
    gint references;
    char text[];
};

/* Direct-mapped: a collision evicts, which costs one more copy later. */
struct string_cache {
    const char *slots[CACHE_SLOTS];
};

static bool is_counted(const char *string)
{
    return string != NULL && string[0] != '\0';
}

static struct counted *counted_of(const char *string)
{
    return (void *)(string - offsetof(struct counted, text));
}

static const char *shared_string_new(const char *value)
{
    if (!is_counted(value)) return value != NULL ? "" : NULL;
    size_t size = strlen(value) + 1;
    struct counted *counted = g_malloc(sizeof *counted + size);
    counted->references = 1;
    return memcpy(counted->text, value, size);
}

void shared_string_set(const char **string, const char *value)
{
    const char *old = *string;
    if (g_strcmp0(old, value) == 0) return;
    *string = shared_string_new(value);
    shared_string_unref(old);
}

const char *shared_string_ref(const char *string)
{
    if (is_counted(string)) g_atomic_int_inc(&counted_of(string)->references);
    return string;
}

void shared_string_unref(const char *string)
{
    if (!is_counted(string)) return;
    if (g_atomic_int_dec_and_test(&counted_of(string)->references)) g_free(counted_of(string));
}

struct string_cache *string_cache_new(void)
{
    return g_new0(struct string_cache, 1);
}

void string_cache_free(struct string_cache *cache)
{
    for (size_t i = 0; i < CACHE_SLOTS; i++)
        shared_string_unref(cache->slots[i]);
    g_free(cache);
}

const char *string_cache_get(struct string_cache *cache, const char *value)
{
    if (!is_counted(value)) return shared_string_new(value);
    const char **slot = &cache->slots[g_str_hash(value) % CACHE_SLOTS];
    shared_string_set(slot, value);
    return shared_string_ref(*slot);
}

void string_cache_share(struct string_cache *cache, const char **string)
{
    const char *own = *string;
    if (!is_counted(own) || g_atomic_int_get(&counted_of(own)->references) > 1) return;
    *string = string_cache_get(cache, own);
    shared_string_unref(own);
}
