#include "agent/local_data/data_watch.h"
#include "agent/local_data/data_directory.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/directory_mark.h"
#include "lib/base/handles.h"
#include "lib/model/spec/data_marks.h"
#include "lib/model/spec/spec.h"
#include <fcntl.h>

#define SWEEP_MS 2000
#define SWEEP_CHILDREN 64 /* so that an idle agent stays idle, however many children it has */

struct data_watch {
    char *data_dir; /* the agent's */
    struct manager *manager;
    void (*found)(const char *name, void *data);
    void *data;
    GHashTable *with_files; /* names */
    GHashTable *marked;     /* names, see data_watch_review; removed at their next turn */
    GQueue marked_turns;    /* the same, borrowed */
    uv_timer_t timer;
    uv_work_t work;
    GPtrArray *batch; /* names; belongs to the other thread during a sweep, else NULL */
    char *after;      /* the last name of a full batch; NULL: begin with the first */
    bool closing;
};

static bool read_directory(const struct data_watch *watch, const char *name)
{
    g_autofree char *path = data_directory_path(watch->data_dir, name);
    return directory_has_files(AT_FDCWD, path);
}

static void watch_free(void *data)
{
    struct data_watch *watch = data;
    g_hash_table_unref(watch->with_files);
    g_queue_clear(&watch->marked_turns);
    g_hash_table_unref(watch->marked);
    g_free(watch->data_dir);
    g_free(watch->after);
    g_free(watch);
}

/* Keeps only the children that have files in the batch. */
static void sweep(uv_work_t *work)
{
    const struct data_watch *watch = work->data;
    for (guint i = watch->batch->len; i > 0; i--)
        if (!read_directory(watch, watch->batch->pdata[i - 1]))
            g_ptr_array_remove_index_fast(watch->batch, i - 1);
}

static void on_swept(uv_work_t *work, int status)
{
    struct data_watch *watch = work->data;
    g_autoptr(GPtrArray) names = g_steal_pointer(&watch->batch);
    (void)status;
    EACH_POINTER (const char, name, names) {
        if (watch->closing) break;
        if (manager_status(watch->manager, name) == NULL) continue;
        bool is_new = g_hash_table_add(watch->with_files, g_strdup(name));
        if (is_new) watch->found(name, watch->data);
    }
    if (watch->closing) data_watch_close(watch);
}

static bool may_get_files(const struct data_watch *watch, const Brood__ChildStatus *status)
{
    return status != NULL && status->has_pid &&
           !g_hash_table_contains(watch->with_files, status->name);
}

static bool is_saved(const struct manager_child_view *view)
{
    return view->assignment != NULL && view->assignment->files != NULL && spec_is_saved(view->spec);
}

static bool has_unfilled_mark(const Brood__ChildStatus *status)
{
    const Brood__DataMark *mark =
        data_marks_find(status->marks, status->n_marks, data_marks_hash_of_data_dir());
    return mark != NULL && !mark->filled;
}

void data_watch_review(struct data_watch *watch, const Brood__ChildStatus *status)
{
    if (!may_get_files(watch, status) || !has_unfilled_mark(status) ||
        g_hash_table_contains(watch->marked, status->name))
        return;
    char *name = g_strdup(status->name);
    g_hash_table_add(watch->marked, name);
    g_queue_push_head(&watch->marked_turns, name);
}

static void add_next_children(struct data_watch *watch)
{
    EACH_LOCAL_CHILD_AFTER (view, watch->manager, watch->after) {
        if (may_get_files(watch, view->status) && !is_saved(view) &&
            !g_hash_table_contains(watch->marked, view->name))
            g_ptr_array_add(watch->batch, g_strdup(view->name));
        if (watch->batch->len == SWEEP_CHILDREN) break;
    }
    g_clear_pointer(&watch->after, g_free);
    if (watch->batch->len == SWEEP_CHILDREN)
        watch->after = g_strdup(watch->batch->pdata[SWEEP_CHILDREN - 1]);
}

static void add_marked_children(struct data_watch *watch)
{
    guint added = 0;
    for (guint left = watch->marked_turns.length; left > 0 && added < SWEEP_CHILDREN; left--) {
        char *name = g_queue_pop_head(&watch->marked_turns);
        const Brood__ChildStatus *status = manager_status(watch->manager, name);
        if (!may_get_files(watch, status)) {
            g_hash_table_remove(watch->marked, name);
            continue;
        }
        g_ptr_array_add(watch->batch, g_strdup(name));
        g_queue_push_tail(&watch->marked_turns, name);
        added += 1;
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct data_watch *watch = timer->data;
    if (watch->batch != NULL) return; /* the disk is slow */
    watch->batch = g_ptr_array_new_with_free_func(g_free);
    add_next_children(watch);
    add_marked_children(watch);
    if (watch->batch->len == 0) g_clear_pointer(&watch->batch, g_ptr_array_unref);
    else uv_queue_work(timer->loop, &watch->work, sweep, on_swept);
}

struct data_watch *data_watch_open(uv_loop_t *loop, const char *data_dir, struct manager *manager,
                                   void (*found)(const char *name, void *data), void *data)
{
    struct data_watch *watch = g_new0(struct data_watch, 1);
    watch->data_dir = g_strdup(data_dir);
    watch->manager = manager;
    watch->found = found;
    watch->data = data;
    watch->with_files = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    watch->marked = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    uv_timer_init(loop, &watch->timer);
    watch->timer.data = watch->work.data = watch;
    uv_timer_start(&watch->timer, on_timer, SWEEP_MS, SWEEP_MS);
    return watch;
}

void data_watch_close(struct data_watch *watch)
{
    if (watch == NULL) return;
    watch->closing = true;
    if (watch->batch == NULL) HANDLES_CLOSE(watch_free, watch, &watch->timer); /* else on_swept */
}

bool data_watch_has_files(struct data_watch *watch, const Brood__ChildStatus *status)
{
    if (status->ended) return read_directory(watch, status->name);
    return g_hash_table_contains(watch->with_files, status->name);
}

bool data_watch_refresh_mark(struct data_watch *watch, const char *name, bool may_be_emptied)
{
    const Brood__ChildStatus *status = manager_status(watch->manager, name);
    if (status == NULL || status->runner == NULL || status->runner->main_pid == 0) return false;
    const Brood__DataMark *mark =
        data_marks_find(status->marks, status->n_marks, data_marks_hash_of_data_dir());
    if (mark == NULL || (mark->filled && !may_be_emptied)) return false;
    g_autofree char *path = data_directory_path(watch->data_dir, name);
    autoclose int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return false;
    bool filled = mark->filled;
    if (directory_has_mark(directory, mark->mark)) filled = directory_has_files(directory, ".");
    if (filled == (mark->filled != 0)) return false;
    manager_set_data_filled(watch->manager, name, filled);
    if (!filled) data_watch_forget(watch, name);
    return true;
}

void data_watch_forget(struct data_watch *watch, const char *name)
{
    g_hash_table_remove(watch->with_files, name);
}
