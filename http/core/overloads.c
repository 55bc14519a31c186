#include "http/core/overloads.h"
#include "lib/base/lock_scope.h"

#include <string.h>

#define CLIENTS_MAX 64
#define NAMED_MAX 5
#define RECENT_MS 60000
#define LOG_PAUSE_MS 10000

struct entry {
    const char *what;
    uint64_t count, last_ms;
    char client[];
};

struct overloads {
    GMutex mutex;
    GQueue entries; /* the most recently refused client first */
    uint64_t next_log_ms;
};

struct overloads *overloads_new(void)
{
    struct overloads *overloads = g_new0(struct overloads, 1);
    g_mutex_init(&overloads->mutex);
    return overloads;
}

void overloads_free(struct overloads *overloads)
{
    g_queue_clear_full(&overloads->entries, g_free);
    g_mutex_clear(&overloads->mutex);
    g_free(overloads);
}

/* Removes the client's entry from the queue, or creates one. */
static struct entry *take_entry(GQueue *entries, const char *client)
{
    for (GList *link = entries->head; link != NULL; link = link->next) {
        struct entry *entry = link->data;
        if (strcmp(entry->client, client) != 0) continue;
        g_queue_delete_link(entries, link);
        return entry;
    }
    if (entries->length == CLIENTS_MAX) g_free(g_queue_pop_tail(entries));
    size_t size = strlen(client) + 1;
    struct entry *entry = g_malloc0(sizeof *entry + size);
    memcpy(entry->client, client, size);
    return entry;
}

void overloads_add(struct overloads *overloads, const char *client, const char *what,
                   uint64_t now_ms)
{
    g_mutex_lock(&overloads->mutex);
    struct entry *entry = take_entry(&overloads->entries, client);
    entry->what = what;
    entry->count += 1;
    entry->last_ms = now_ms;
    g_queue_push_head(&overloads->entries, entry);
    bool logs = now_ms >= overloads->next_log_ms;
    if (logs) overloads->next_log_ms = now_ms + LOG_PAUSE_MS;
    g_mutex_unlock(&overloads->mutex);
    if (logs) g_warning("limiting the client %s, which has too many %s", client, what);
}

char *overloads_describe(struct overloads *overloads, uint64_t now_ms)
{
    LOCK_SCOPE(&overloads->mutex);
    GString *text = g_string_new(NULL);
    unsigned count = 0;
    for (GList *link = overloads->entries.head; link != NULL; link = link->next) {
        const struct entry *entry = link->data;
        if (entry->last_ms + RECENT_MS < now_ms) break;
        count += 1;
        if (count > NAMED_MAX) continue;
        if (count > 1) g_string_append(text, ", ");
        g_string_append_printf(text, "%s (too many %s)", entry->client, entry->what);
    }
    if (count > NAMED_MAX) g_string_append(text, " and other clients");
    return g_string_free(text, count == 0);
}

char **overloads_list(struct overloads *overloads, uint64_t now_ms)
{
    LOCK_SCOPE(&overloads->mutex);
    g_autoptr(GStrvBuilder) clients = g_strv_builder_new();
    for (GList *link = overloads->entries.head; link != NULL; link = link->next) {
        const struct entry *entry = link->data;
        if (entry->last_ms + RECENT_MS >= now_ms) g_strv_builder_add(clients, entry->client);
    }
    return g_strv_builder_end(clients);
}

void overloads_append_metric(struct overloads *overloads, GString *out)
{
    LOCK_SCOPE(&overloads->mutex);
    for (GList *link = overloads->entries.head; link != NULL; link = link->next) {
        const struct entry *entry = link->data;
        g_string_append_printf(out, OVERLOADS_METRIC "{client=\"%s\"} %" G_GUINT64_FORMAT "\n",
                               entry->client, entry->count);
    }
}
