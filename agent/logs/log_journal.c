#include "agent/logs/log_journal.h"
#include "lib/base/clock.h"
#include "lib/base/decimal.h"
#include "lib/base/lock_scope.h"
#include "lib/base/threads/background.h"
#include "lib/model/manifest/replica.h"
#include <inttypes.h>
#include <string.h>

#define FLUSH_MS 1000
#define WARN_MS 60000 /* between two warnings about dropped lines */

struct log_journal {
    GLogWriterFunc writer;
    GThread *thread;
    GMutex lock; /* protects all that follows */
    GCond changed;
    GQueue batches;   /* struct batch */
    size_t pending;   /* bytes that the batches take */
    uint64_t dropped; /* lines, since the start */
    uint64_t warned_ms;
    bool closing, ended;
};

/* Reference-counted, because its batches outlive journal_source_close. */
struct journal_source {
    struct log_journal *journal;
    char *child, *service;
    enum log_line_stream stream;
    char epoch[DECIMAL_SIZE], incarnation[DECIMAL_SIZE];
    GString *partial; /* the loop's: a line whose end has not arrived; NULL: none */
    /* Under the journal's lock. */
    size_t pending;
    uint64_t dropped; /* lines that no entry has reported yet */
};

/* Whole lines of one source. Only the last may lack its newline. */
struct batch {
    struct journal_source *source;
    size_t size;
    char text[];
};

static void source_clear(void *data)
{
    struct journal_source *source = data;
    g_free(source->child);
    g_free(source->service);
}

/* The length of the first entry in `text`; `*used` also counts the newline that ends it. */
static size_t first_line(const char *text, size_t size, size_t *used)
{
    const char *newline = memchr(text, '\n', MIN(size, LOG_JOURNAL_LINE_BYTES + 1));
    size_t length = newline != NULL ? (size_t)(newline - text) : MIN(size, LOG_JOURNAL_LINE_BYTES);
    *used = length + (newline != NULL);
    return length;
}

static uint64_t count_lines(const char *text, size_t size)
{
    uint64_t count = 0;
    for (size_t at = 0, used; at < size; at += used, count++)
        first_line(text + at, size - at, &used);
    return count;
}

/* Called with the lock; logging never blocks. */
static void count_dropped(struct journal_source *source, uint64_t lines, const char *why)
{
    struct log_journal *journal = source->journal;
    uint64_t now_ms = clock_boot_ms();
    source->dropped += lines;
    journal->dropped += lines;
    if (journal->warned_ms != 0 && now_ms - journal->warned_ms < WARN_MS) return;
    journal->warned_ms = now_ms;
    g_warning("output is not sent to the journal name=%s dropped_lines=%" PRIu64 " error=%s",
              source->child, journal->dropped, why);
}

/* ---------------------------------------------------------------- the thread */

static bool send_entry(const struct journal_source *source, enum log_line_stream stream,
                       const char *text, size_t size)
{
    static const char *const priorities[] = {
        [LOG_STDOUT] = "6", [LOG_STDERR] = "3", [LOG_BROOD] = "4"};
    const char *key = key_name_key(source->child);
    const GLogField fields[] = {
        {"MESSAGE", text, (gssize)size},
        {"PRIORITY", priorities[stream], -1},
        {"SYSLOG_IDENTIFIER", source->child, -1},
        {"BROOD_CHILD", source->child, -1},
        {"BROOD_STREAM", log_line_stream_name(stream), -1},
        {"BROOD_EPOCH", source->epoch, -1},
        {"BROOD_INCARNATION", source->incarnation, -1},
        {"BROOD_SERVICE", source->service, -1}, /* these are last, so that they can be left out */
        {"BROOD_KEY", key, -1},
    };
    size_t count = G_N_ELEMENTS(fields);
    if (source->service == NULL) count -= 2;
    else if (key == NULL) count -= 1;
    return source->journal->writer(G_LOG_LEVEL_INFO, fields, count, NULL) == G_LOG_WRITER_HANDLED;
}

/* Returns how many lines were not sent. */
static uint64_t send_batch(const struct batch *batch)
{
    for (size_t at = 0, used; at < batch->size; at += used) {
        const char *text = batch->text + at;
        size_t length = first_line(text, batch->size - at, &used);
        if (!send_entry(batch->source, batch->source->stream, text, length))
            return count_lines(text, batch->size - at);
    }
    return 0;
}

/* Called with the lock, which it drops while it sends. */
static void report_dropped(struct journal_source *source)
{
    uint64_t lines = source->dropped;
    g_mutex_unlock(&source->journal->lock);
    g_autofree char *text =
        g_strdup_printf("brood: %" PRIu64 " lines of %s were not sent to the journal", lines,
                        log_line_stream_name(source->stream));
    bool sent = send_entry(source, LOG_BROOD, text, strlen(text));
    g_mutex_lock(&source->journal->lock);
    if (sent) source->dropped -= lines;
}

static void *run(void *data)
{
    struct log_journal *journal = data;
    g_mutex_lock(&journal->lock);
    while (!journal->closing || journal->batches.length > 0) {
        g_autofree struct batch *batch = g_queue_pop_head(&journal->batches);
        if (batch == NULL) {
            g_cond_wait(&journal->changed, &journal->lock);
            continue;
        }
        struct journal_source *source = batch->source;
        g_mutex_unlock(&journal->lock);
        uint64_t refused = send_batch(batch);
        g_mutex_lock(&journal->lock);
        source->pending -= sizeof *batch + batch->size;
        journal->pending -= sizeof *batch + batch->size;
        if (refused > 0) count_dropped(source, refused, "journald cannot be reached");
        else if (source->dropped > 0) report_dropped(source);
        g_atomic_rc_box_release_full(source, source_clear);
    }
    journal->ended = true;
    g_cond_broadcast(&journal->changed);
    g_mutex_unlock(&journal->lock);
    return NULL;
}

/* ---------------------------------------------------------------- the loop */

struct log_journal *log_journal_open(GLogWriterFunc writer)
{
    struct log_journal *journal = g_new0(struct log_journal, 1);
    journal->writer = writer;
    g_mutex_init(&journal->lock);
    g_cond_init(&journal->changed);
    journal->thread = background_thread_start("journal", run, journal, NULL);
    return journal;
}

void log_journal_close(struct log_journal *journal)
{
    if (journal == NULL) return;
    gint64 end = g_get_monotonic_time() + FLUSH_MS * G_TIME_SPAN_MILLISECOND;
    g_mutex_lock(&journal->lock);
    journal->closing = true;
    g_cond_broadcast(&journal->changed);
    while (!journal->ended && g_cond_wait_until(&journal->changed, &journal->lock, end)) {}
    bool ended = journal->ended;
    if (!ended || journal->dropped > 0) {
        g_warning("output was not sent to the journal dropped_lines=%" PRIu64 " queued_bytes=%zu",
                  journal->dropped, journal->pending);
    }
    g_mutex_unlock(&journal->lock);
    if (!ended) return; /* its thread waits for journald, and ends with this process */
    g_thread_join(journal->thread);
    g_mutex_clear(&journal->lock);
    g_cond_clear(&journal->changed);
    g_free(journal);
}

struct journal_source *journal_source_open(struct log_journal *journal, const char *child,
                                           const char *service, struct log_line line)
{
    struct journal_source *source = g_atomic_rc_box_new0(struct journal_source);
    source->journal = journal;
    source->child = g_strdup(child);
    source->service = g_strdup(service);
    source->stream = line.stream;
    g_snprintf(source->epoch, sizeof source->epoch, "%" PRIu64, line.epoch);
    g_snprintf(source->incarnation, sizeof source->incarnation, "%" PRIu32, line.incarnation);
    return source;
}

static void enqueue(struct journal_source *source, const char *text, size_t size)
{
    struct log_journal *journal = source->journal;
    size_t bytes = sizeof(struct batch) + size;
    LOCK_SCOPE(&journal->lock);
    if (source->pending + bytes > LOG_JOURNAL_SOURCE_BYTES ||
        journal->pending + bytes > LOG_JOURNAL_BYTES) {
        count_dropped(source, count_lines(text, size), "journald is too slow");
    } else {
        struct batch *batch = g_malloc(bytes);
        batch->source = g_atomic_rc_box_acquire(source);
        batch->size = size;
        memcpy(batch->text, text, size);
        source->pending += bytes;
        journal->pending += bytes;
        g_queue_push_tail(&journal->batches, batch);
        g_cond_broadcast(&journal->changed);
    }
}

void journal_source_write(struct journal_source *source, const char *bytes, size_t size)
{
    g_autoptr(GString) joined = g_steal_pointer(&source->partial);
    if (joined != NULL) {
        g_string_append_len(joined, bytes, (gssize)size);
        bytes = joined->str;
        size = joined->len;
    }
    const char *newline = memrchr(bytes, '\n', size);
    size_t whole = newline != NULL ? (size_t)(newline - bytes) + 1 : 0;
    while (size - whole > LOG_JOURNAL_LINE_BYTES)
        whole += LOG_JOURNAL_LINE_BYTES;
    if (whole > 0) enqueue(source, bytes, whole);
    if (whole < size) source->partial = g_string_new_len(bytes + whole, (gssize)(size - whole));
}

void journal_source_close(struct journal_source *source)
{
    if (source == NULL) return;
    g_autoptr(GString) partial = g_steal_pointer(&source->partial);
    if (partial != NULL) enqueue(source, partial->str, partial->len);
    g_atomic_rc_box_release_full(source, source_clear);
}
