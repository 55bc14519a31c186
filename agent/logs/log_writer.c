#include "agent/logs/log_writer.h"
#include "agent/logs/decide/log_line.h"
#include "agent/logs/log_file.h"
#include "lib/base/clock.h"
#include "lib/base/lock_scope.h"
#include "lib/base/threads/background.h"
#include "lib/base/threads/waits.h"
#include "lib/model/file_name.h"
#include "lib/model/limits.h"
#include <errno.h>

#define SETTLE_MS 1000 /* how long a reader waits for queued output */

struct log_queue {
    struct log_writer *writer;
    struct log_file *file; /* this and the next two belong to the thread */
    uint64_t refused;      /* bytes of failed writes that the file does not mention yet */
    int refused_error;     /* … and why */
    /* Under the writer's lock. */
    unsigned users;
    GString *waiting;     /* NULL: nothing; else it is among `writer->queues` */
    size_t pending;       /* bytes that wait, or are being written */
    bool is_done;         /* it is among `writer->done` */
    uint64_t last;        /* `writer->given` after the last bytes that were queued … */
    uint64_t written;     /* … and after the last that were written */
    uint64_t progress_ms; /* of the last write, or when the empty queue got output */
    int error;            /* errno of the last write, or 0 */
    uint64_t max_bytes;
    unsigned keep;
    char name[];
};

struct log_writer {
    uv_async_t wake;
    char *directory;
    gid_t group;
    void (*written)(struct log_queue *queue, int error, void *data);
    void *data;
    GThread *thread;
    GMutex lock; /* protects all that follows */
    GCond work, progress;
    GHashTable *by_name; /* struct log_queue */
    GQueue queues;       /* with something to write */
    GQueue done;         /* for which the loop has to call `written` */
    GQueue retired;      /* unused, with a file to close */
    GString *spare;      /* an empty buffer, reused so that a busy child causes no allocations */
    size_t pending;      /* bytes in all queues */
    uint64_t given;      /* total bytes ever queued */
    bool closing, ended;
};

/* ---------------------------------------------------------------- the writer thread */

static void queue_free(struct log_queue *queue)
{
    g_clear_pointer(&queue->file, log_file_free);
    g_free(queue);
}

/* The first write that succeeds after a failure says how much was lost. Returns an errno, or 0. */
static int write_text(struct log_queue *queue, uint64_t max_bytes, unsigned keep,
                      const GString *text)
{
    if (queue->file == NULL) {
        g_autofree char *directory =
            g_build_filename(queue->writer->directory, file_name_of(queue->name).text, NULL);
        queue->file = log_file_new(directory, queue->writer->group);
    }
    if (queue->refused > 0) {
        g_autoptr(GString) note = g_string_new(NULL);
        struct log_line line = {.epoch = 0};
        log_line_read(text->str, text->len, &line);
        log_line_write_lost(note, line, queue->refused, g_strerror(queue->refused_error));
        if (log_file_write(queue->file, max_bytes, keep, note->str, note->len) > 0) {
            int error = errno;
            queue->refused += text->len;
            return error;
        }
    }
    queue->refused = log_file_write(queue->file, max_bytes, keep, text->str, text->len);
    if (queue->refused > 0) queue->refused_error = errno;
    return queue->refused > 0 ? queue->refused_error : 0;
}

/* Called with the lock, which it drops during the write. */
static void write_waiting(struct log_writer *writer, struct log_queue *queue)
{
    GString *text = g_steal_pointer(&queue->waiting);
    size_t size = text->len;
    uint64_t max_bytes = queue->max_bytes, last = queue->last;
    unsigned keep = queue->keep;
    g_mutex_unlock(&writer->lock);
    unsigned wait = waits_begin("writing the output of '%s'", queue->name);
    int error = write_text(queue, max_bytes, keep, text);
    waits_end(wait);
    g_string_truncate(text, 0);
    g_mutex_lock(&writer->lock);
    if (writer->spare != NULL) g_string_free(writer->spare, TRUE);
    writer->spare = text;
    queue->pending -= size;
    writer->pending -= size;
    queue->written = last;
    queue->progress_ms = clock_boot_ms();
    queue->error = error;
    if (!queue->is_done) g_queue_push_tail(&writer->done, queue);
    queue->is_done = true;
    g_cond_broadcast(&writer->progress);
    if (!writer->closing) uv_async_send(&writer->wake);
}

static void *run(void *data)
{
    struct log_writer *writer = data;
    g_mutex_lock(&writer->lock);
    for (;;) {
        struct log_queue *queue = g_queue_pop_head(&writer->queues);
        if (queue != NULL) {
            write_waiting(writer, queue);
        } else if (!g_queue_is_empty(&writer->retired)) {
            queue = g_queue_pop_head(&writer->retired);
            g_mutex_unlock(&writer->lock);
            queue_free(queue);
            g_mutex_lock(&writer->lock);
        } else if (writer->closing) {
            break;
        } else {
            g_cond_wait(&writer->work, &writer->lock);
        }
    }
    writer->ended = true;
    g_cond_broadcast(&writer->progress);
    g_mutex_unlock(&writer->lock);
    return NULL;
}

/* ---------------------------------------------------------------- the loop */

/* Called with the lock. Closing a file may block, so the thread does it. */
static void retire_if_unused(struct log_queue *queue)
{
    struct log_writer *writer = queue->writer;
    if (queue->users > 0 || queue->pending > 0 || queue->is_done) return;
    g_hash_table_remove(writer->by_name, queue->name);
    if (queue->last == 0) {
        queue_free(queue); /* it never opened a file */
        return;
    }
    g_queue_push_tail(&writer->retired, queue);
    g_cond_signal(&writer->work);
}

static void on_wake(uv_async_t *wake)
{
    struct log_writer *writer = wake->data;
    g_mutex_lock(&writer->lock);
    for (guint count = writer->done.length; count > 0; count--) {
        struct log_queue *queue = g_queue_pop_head(&writer->done);
        int error = queue->error;
        queue->is_done = false;
        queue->users += 1;
        g_mutex_unlock(&writer->lock);
        writer->written(queue, error, writer->data);
        log_queue_unref(queue);
        g_mutex_lock(&writer->lock);
    }
    g_mutex_unlock(&writer->lock);
}

struct log_writer *log_writer_open(uv_loop_t *loop, const char *directory, gid_t group,
                                   void (*written)(struct log_queue *queue, int error, void *data),
                                   void *data)
{
    struct log_writer *writer = g_new0(struct log_writer, 1);
    writer->directory = g_strdup(directory);
    writer->group = group;
    writer->written = written;
    writer->data = data;
    writer->by_name = g_hash_table_new(g_str_hash, g_str_equal);
    g_mutex_init(&writer->lock);
    g_cond_init(&writer->work);
    g_cond_init(&writer->progress);
    uv_async_init(loop, &writer->wake, on_wake);
    uv_unref((uv_handle_t *)&writer->wake); /* it must not keep the loop alive */
    writer->wake.data = writer;
    writer->thread = background_thread_start("output", run, writer, NULL);
    return writer;
}

static void on_closed(uv_handle_t *wake)
{
    struct log_writer *writer = wake->data;
    if (!writer->ended) return; /* its thread waits for a disk, and ends with this process */
    g_thread_join(writer->thread);
    g_hash_table_destroy(writer->by_name);
    if (writer->spare != NULL) g_string_free(writer->spare, TRUE);
    g_mutex_clear(&writer->lock);
    g_cond_clear(&writer->work);
    g_cond_clear(&writer->progress);
    g_free(writer->directory);
    g_free(writer);
}

void log_writer_close(struct log_writer *writer)
{
    gint64 end = g_get_monotonic_time() + LIMIT_OUTPUT_WAIT_MS * G_TIME_SPAN_MILLISECOND;
    g_mutex_lock(&writer->lock);
    writer->closing = true;
    g_cond_signal(&writer->work);
    while (!writer->ended)
        if (!g_cond_wait_until(&writer->progress, &writer->lock, end)) break;
    if (!writer->ended)
        g_warning("some output of the children is lost: timed out writing it to the disk");
    while (writer->ended && !g_queue_is_empty(&writer->done))
        queue_free(g_queue_pop_head(&writer->done));
    g_mutex_unlock(&writer->lock);
    uv_close((uv_handle_t *)&writer->wake, on_closed);
}

struct log_queue *log_writer_queue(struct log_writer *writer, const char *name)
{
    LOCK_SCOPE(&writer->lock);
    struct log_queue *queue = g_hash_table_lookup(writer->by_name, name);
    if (queue == NULL) {
        queue = g_malloc0(sizeof *queue + strlen(name) + 1);
        queue->writer = writer;
        strcpy(queue->name, name);
        queue->max_bytes = UINT64_MAX; /* no rotation until the limits are known */
        g_hash_table_insert(writer->by_name, queue->name, queue);
    }
    queue->users += 1;
    return queue;
}

void log_queue_unref(struct log_queue *queue)
{
    struct log_writer *writer = queue->writer;
    LOCK_SCOPE(&writer->lock);
    g_assert(queue->users > 0);
    queue->users -= 1;
    retire_if_unused(queue);
}

const char *log_queue_name(const struct log_queue *queue)
{
    return queue->name;
}

void log_queue_set_limits(struct log_queue *queue, uint64_t max_bytes, unsigned keep)
{
    LOCK_SCOPE(&queue->writer->lock);
    queue->max_bytes = max_bytes;
    queue->keep = keep;
}

enum log_capacity log_queue_capacity(struct log_queue *queue)
{
    struct log_writer *writer = queue->writer;
    g_mutex_lock(&writer->lock);
    bool is_tight = writer->pending >= LIMIT_OUTPUT_BYTES;
    size_t most = is_tight ? LIMIT_OUTPUT_SHARE_BYTES : LIMIT_OUTPUT_CHILD_BYTES;
    bool is_full = queue->pending >= most;
    uint64_t progress_ms = queue->progress_ms;
    g_mutex_unlock(&writer->lock);
    if (!is_full) return is_tight ? LOG_CAPACITY_LOW : LOG_CAPACITY_AVAILABLE;
    bool has_waited = clock_boot_ms() >= progress_ms + LIMIT_OUTPUT_WAIT_MS;
    return has_waited ? LOG_CAPACITY_NEVER : LOG_CAPACITY_SOON;
}

void log_queue_write(struct log_queue *queue, const char *text, size_t size)
{
    struct log_writer *writer = queue->writer;
    if (size == 0) return;
    LOCK_SCOPE(&writer->lock);
    if (queue->pending == 0) queue->progress_ms = clock_boot_ms();
    if (queue->waiting == NULL) {
        queue->waiting =
            writer->spare != NULL ? g_steal_pointer(&writer->spare) : g_string_sized_new(size);
        g_queue_push_tail(&writer->queues, queue);
        g_cond_signal(&writer->work);
    }
    g_string_append_len(queue->waiting, text, (gssize)size);
    queue->pending += size;
    writer->pending += size;
    writer->given += size;
    queue->last = writer->given;
}

bool log_writer_has(struct log_writer *writer, const char *name)
{
    LOCK_SCOPE(&writer->lock);
    return g_hash_table_contains(writer->by_name, name);
}

bool log_writer_settle(struct log_writer *writer, const char *name)
{
    gint64 end = g_get_monotonic_time() + SETTLE_MS * G_TIME_SPAN_MILLISECOND;
    bool in_time = true;
    LOCK_SCOPE(&writer->lock);
    const struct log_queue *queue = g_hash_table_lookup(writer->by_name, name);
    uint64_t last = queue != NULL ? queue->last : 0;
    while (queue != NULL && queue->pending > 0 && queue->written < last && in_time) {
        in_time = g_cond_wait_until(&writer->progress, &writer->lock, end);
        queue = g_hash_table_lookup(writer->by_name, name); /* it may have gone */
    }
    return in_time;
}
