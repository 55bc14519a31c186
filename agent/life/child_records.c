#include "agent/life/child_records.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/error.h"

#define RETRY_MS 1000
#define OVERDUE_PER_BATCH 128

struct child_records {
    struct child_records_options options;
    GHashTable *overdue;   /* names whose records are unwritten (full disk, burst of starts) */
    bool are_stale;        /* some of them hide an exit or a removal */
    struct deadline retry; /* while there are any */
};

bool child_records_write(struct child_records *records, const char *name, GError **error)
{
    size_t size = 0;
    g_autofree uint8_t *bytes = manager_pack_record(records->options.manager, name, &size);
    if (bytes == NULL) return true;
    return store_write(records->options.store, name, bytes, size, error);
}

static void add_record(const struct child_records *records, const char *name, GPtrArray *packed)
{
    size_t size = 0;
    uint8_t *bytes = manager_pack_record(records->options.manager, name, &size);
    g_ptr_array_add(packed, g_bytes_new_take(bytes, size));
}

size_t child_records_write_batch(struct child_records *records, const char *const *names,
                                 size_t count)
{
    g_autoptr(GPtrArray) packed = g_ptr_array_new_with_free_func((GDestroyNotify)g_bytes_unref);
    for (size_t i = 0; i < count; i++)
        add_record(records, names[i], packed);

    g_autoptr(GPtrArray) overdue = g_ptr_array_new();
    EACH_HASH_KEY (char, name, records->overdue) {
        if (overdue->len == OVERDUE_PER_BATCH) break;
        const Brood__ChildStatus *status = manager_status(records->options.manager, name);
        /* An ended child is left to retry(), which also sends its pending report. */
        if (status == NULL || status->ended) continue;
        g_ptr_array_add(overdue, name);
        add_record(records, name, packed);
    }

    size_t written = store_write_many(records->options.store, packed, NULL);
    for (size_t i = count; i < written; i++)
        g_hash_table_remove(records->overdue, overdue->pdata[i - count]);
    return MIN(written, count);
}

static void add_overdue(struct child_records *records, const char *name, const char *why,
                        bool is_stale)
{
    records->are_stale |= is_stale;
    if (is_stale) renewer_set_records_stale(session_renewer(records->options.session), true);
    if (!g_hash_table_contains(records->overdue, name)) {
        g_warning("cannot update the child's record name=%s error=%s", name, why);
        g_hash_table_add(records->overdue, g_strdup(name));
    }
    deadline_set(&records->retry, clock_boot_ms() + RETRY_MS);
}

bool child_records_write_or_retry(struct child_records *records, const char *name)
{
    g_autoptr(GError) write_error = NULL;
    g_autoptr(GError) mark_error = NULL;
    if (child_records_write(records, name, &write_error)) {
        g_hash_table_remove(records->overdue, name);
        return true;
    }
    const Brood__ChildStatus *status = manager_status(records->options.manager, name);
    /* With a stale record the next agent would restart an ended child, and without a record it
     * would reuse an incarnation. So the end is marked in the old record. */
    bool is_marked = false;
    if (status != NULL && status->ended)
        is_marked = store_record_end(records->options.store, status, &mark_error);
    /* A child may never exhaust its restart limit, and so never reach the end of its epoch. */
    bool cannot_restart =
        status != NULL && !status->has_pid && !is_marked && !error_is(write_error, ERROR_NO_SPACE);
    add_overdue(records, name, mark_error != NULL ? mark_error->message : write_error->message,
                mark_error != NULL || cannot_restart);
    return is_marked;
}

void child_records_write_later(struct child_records *records, const char *name)
{
    g_hash_table_add(records->overdue, g_strdup(name));
    deadline_set(&records->retry, MIN(records->retry.due_ms, clock_boot_ms() + RETRY_MS));
}

bool child_records_flush(struct child_records *records, const char *name)
{
    return !g_hash_table_contains(records->overdue, name) ||
           child_records_write_or_retry(records, name);
}

void child_records_forget(struct child_records *records, const char *name)
{
    g_autoptr(GError) error = NULL;
    if (store_forget(records->options.store, name, &error))
        g_hash_table_remove(records->overdue, name);
    else add_overdue(records, name, error->message, true);
}

static void retry(void *data)
{
    struct child_records *records = data;
    const struct child_records_options *options = &records->options;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_HASH_KEY (const char, name, records->overdue)
        g_ptr_array_add(names, g_strdup(name));
    records->are_stale = false;
    EACH_POINTER (const char, name, names) {
        const Brood__ChildStatus *status = manager_status(options->manager, name);
        if (status == NULL) child_records_forget(records, name);
        else if (child_records_write_or_retry(records, name))
            options->written(status, options->data);
    }
    renewer_set_records_stale(session_renewer(options->session), records->are_stale);
    session_report(options->session, 0);
}

struct child_records *child_records_open(struct child_records_options options)
{
    struct child_records *records = g_new0(struct child_records, 1);
    records->options = options;
    records->overdue = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    deadline_open(&records->retry, options.loop, retry, records);
    return records;
}

void child_records_close(struct child_records *records)
{
    if (records != NULL) deadline_close(&records->retry);
}

void child_records_free(struct child_records *records)
{
    if (records != NULL) g_hash_table_unref(records->overdue);
    g_free(records);
}
