/* child_records.c — writes the manager's records to the store, and keeps track of those that could
 * not be written yet. */
#include "agent/agent_internal.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/directory_mark.h"
#include "lib/model/spec/data_marks.h"
#include <fcntl.h>
#include <unistd.h>

#define SAVE_AGAIN_MS 1000
#define UNSAVED_PER_BATCH (4 * STARTS_PER_BATCH)

bool agent_save_record(struct agent *agent, const char *name, GError **error)
{
    size_t size = 0;
    g_autofree uint8_t *bytes = manager_pack_record(agent->manager, name, &size);
    if (bytes == NULL) return true;
    return store_save(agent->store, name, bytes, size, error);
}

static void add_record(const struct agent *agent, const char *name, GPtrArray *records)
{
    size_t size = 0;
    uint8_t *bytes = manager_pack_record(agent->manager, name, &size);
    g_ptr_array_add(records, g_bytes_new_take(bytes, size));
}

size_t agent_save_batch(struct agent *agent, const char *const *names, size_t count)
{
    g_autoptr(GPtrArray) records = g_ptr_array_new_with_free_func((GDestroyNotify)g_bytes_unref);
    for (size_t i = 0; i < count; i++)
        add_record(agent, names[i], records);

    g_autoptr(GPtrArray) overdue = g_ptr_array_new();
    EACH_HASH_KEY (char, name, agent->unsaved) {
        if (overdue->len == UNSAVED_PER_BATCH) break;
        const Brood__ChildStatus *status = manager_status(agent->manager, name);
        /* An ended child is left to agent_save_again, which also sends its pending report. */
        if (status == NULL || status->ended) continue;
        g_ptr_array_add(overdue, name);
        add_record(agent, name, records);
    }

    size_t saved = store_save_many(agent->store, records, NULL);
    for (size_t i = count; i < saved; i++)
        g_hash_table_remove(agent->unsaved, overdue->pdata[i - count]);
    return MIN(saved, count);
}

static void record_unsaved(struct agent *agent, const char *name, const char *why, bool is_stale)
{
    agent->records_stale |= is_stale;
    if (is_stale) renewer_set_records_stale(session_renewer(agent->session), true);
    if (!g_hash_table_contains(agent->unsaved, name)) {
        g_warning("cannot update the child's record name=%s error=%s", name, why);
        g_hash_table_add(agent->unsaved, g_strdup(name));
    }
    deadline_set(&agent->save_again, clock_boot_ms() + SAVE_AGAIN_MS);
}

bool agent_save_or_retry(struct agent *agent, const char *name)
{
    g_autoptr(GError) save_error = NULL;
    g_autoptr(GError) mark_error = NULL;
    if (agent_save_record(agent, name, &save_error)) {
        g_hash_table_remove(agent->unsaved, name);
        return true;
    }
    const Brood__ChildStatus *status = manager_status(agent->manager, name);
    /* With a stale record the next agent would restart an ended child, and without a record it
     * would reuse an incarnation. So the end is marked in the old record. */
    bool is_marked = false;
    if (status != NULL && status->ended)
        is_marked = store_record_end(agent->store, status, &mark_error);
    /* A child may never exhaust its restart limit, and so never reach the end of its epoch. */
    bool cannot_restart =
        status != NULL && !status->has_pid && !is_marked && !error_is(save_error, ERROR_NO_SPACE);
    record_unsaved(agent, name, mark_error != NULL ? mark_error->message : save_error->message,
                   mark_error != NULL || cannot_restart);
    return is_marked;
}

void agent_save_later(struct agent *agent, const char *name)
{
    g_hash_table_add(agent->unsaved, g_strdup(name));
    deadline_set(&agent->save_again,
                 MIN(agent->save_again.due_ms, clock_boot_ms() + SAVE_AGAIN_MS));
}

bool agent_refresh_data_mark(struct agent *agent, const char *name, bool may_be_emptied)
{
    const Brood__ChildStatus *status = manager_status(agent->manager, name);
    if (status == NULL || status->runner == NULL || status->runner->main_pid == 0) return false;
    const Brood__DataMark *mark =
        data_marks_find(status->marks, status->n_marks, data_marks_hash_of_data_dir());
    if (mark == NULL || (mark->filled && !may_be_emptied)) return false;
    g_autofree char *path = launch_data_directory(agent->launch, name);
    int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return false;
    bool filled = mark->filled;
    if (directory_has_mark(directory, mark->mark)) filled = directory_has_files(directory, ".");
    close(directory);
    if (filled == (mark->filled != 0)) return false;
    manager_set_data_filled(agent->manager, name, filled);
    if (!filled) data_watch_forget(agent->data_watch, name);
    return true;
}

void agent_forget_record(struct agent *agent, const char *name)
{
    g_autoptr(GError) error = NULL;
    if (store_forget(agent->store, name, &error)) g_hash_table_remove(agent->unsaved, name);
    else record_unsaved(agent, name, error->message, true);
}
