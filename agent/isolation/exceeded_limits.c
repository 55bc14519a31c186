#include "agent/isolation/exceeded_limits.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include <glib.h>

#define SHOWN_MS 300000
#define REVIEW_MS 1000 /* each change is a write on all servers, and a tenant can cause many */

struct exceeded_limits {
    struct deadline review;
    GHashTable *children; /* name → struct entry */
    void (*changed)(const char *name, void *data);
    void *data;
};

struct entry {
    uint64_t until_ms;
    enum excess excess;
    bool is_new;
    char text[];
};

static void review(void *data)
{
    struct exceeded_limits *limits = data;
    g_autoptr(GPtrArray) changed = g_ptr_array_new_with_free_func(g_free);
    GHashTableIter each;
    void *name, *value;
    g_hash_table_iter_init(&each, limits->children);
    while (g_hash_table_iter_next(&each, &name, &value)) {
        struct entry *entry = value;
        bool has_expired = clock_boot_ms() >= entry->until_ms;
        if (entry->is_new || has_expired) g_ptr_array_add(changed, g_strdup(name));
        entry->is_new = false;
        if (has_expired) g_hash_table_iter_remove(&each);
    }
    if (g_hash_table_size(limits->children) > 0)
        deadline_set(&limits->review, clock_boot_ms() + REVIEW_MS);
    EACH_POINTER (const char, child, changed)
        limits->changed(child, limits->data);
}

void exceeded_limits_record(struct exceeded_limits *limits, const char *name, enum excess excess,
                            const char *text)
{
    struct entry *entry = g_hash_table_lookup(limits->children, name);
    if (entry != NULL && entry->excess > excess) return;
    if (g_hash_table_size(limits->children) == 0) deadline_set(&limits->review, 0);
    if (entry == NULL || strcmp(entry->text, text) != 0) {
        entry = g_malloc(sizeof *entry + strlen(text) + 1);
        entry->excess = excess;
        entry->is_new = true;
        strcpy(entry->text, text);
        g_hash_table_insert(limits->children, g_strdup(name), entry);
    }
    entry->until_ms = clock_boot_ms() + SHOWN_MS;
}

const char *exceeded_limits_find(const struct exceeded_limits *limits, const char *name,
                                 enum excess least)
{
    const struct entry *entry = g_hash_table_lookup(limits->children, name);
    return entry != NULL && entry->excess >= least ? entry->text : NULL;
}

void exceeded_limits_forget(struct exceeded_limits *limits, const char *name)
{
    g_hash_table_remove(limits->children, name);
}

struct exceeded_limits *
exceeded_limits_open(uv_loop_t *loop, void (*changed)(const char *name, void *data), void *data)
{
    struct exceeded_limits *limits = g_new(struct exceeded_limits, 1);
    *limits = (struct exceeded_limits){
        .children = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free),
        .changed = changed,
        .data = data};
    deadline_open(&limits->review, loop, review, limits);
    return limits;
}

void exceeded_limits_close(struct exceeded_limits *limits)
{
    if (limits == NULL) return;
    g_hash_table_unref(limits->children);
    deadline_close_and_free(&limits->review);
}
