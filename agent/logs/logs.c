#include "agent/logs/logs.h"
#include "agent/logs/decide/error_line.h"
#include "agent/logs/decide/log_line.h"
#include "agent/logs/decide/output_meter.h"
#include "agent/logs/decide/secret_mask.h"
#include "agent/logs/log_file.h"
#include "agent/logs/log_journal.h"
#include "agent/logs/log_writer.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/fail_errno.h"
#include "lib/base/handles.h"
#include "lib/model/file_name.h"
#include "lib/model/limits.h"
#include "lib/model/spec/isolation.h"
#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define READ_BYTES (64u * 1024) /* for one child in one turn of the loop */
/* A read of short lines costs a millisecond or more, and children that all write at once leave the
 * agent only a small share of the processors. epoll hands out the ready pipes in rotation. */
#define STREAMS_A_TURN 8
#define READS_AT_END 16   /* to drain a pipe, which holds at most a mebibyte */
#define COMPLAIN_MS 60000 /* between two warnings about lost output */
#define RECHECK_MS 100    /* between two attempts to resume paused streams */

struct logs {
    /* The pipes have an epoll instance of their own: a uv_poll_t for each would take three times
     * the memory and the system calls. */
    int pipes;
    uv_poll_t poll; /* of `pipes`; active while there are streams */
    char *directory;
    struct log_writer *writer;
    struct log_journal *journal; /* NULL: none */
    GHashTable *streams;         /* set of struct stream */
    GPtrArray *waiting;          /* streams that are paused; see is_paused */
    struct deadline recheck;     /* when to try to resume them */
    GHashTable *words;           /* name → struct words, of its newest process; owned */
    GPtrArray *watches;          /* struct logs_watch */
    GString *text;               /* scratch */
    uint64_t complained_ms;
    void (*exceeded)(const char *name, const char *text, void *data); /* may be NULL */
    void *exceeded_data;
};

struct stream {
    struct logs *logs;
    struct log_queue *queue;
    struct secret_mask *mask;      /* NULL: its child has no secrets */
    struct journal_source *source; /* NULL: there is no journal */
    struct output_meter meter;
    int fd;
    bool waits;           /* it is among `logs->waiting` */
    uint64_t lost;        /* bytes, since its last line that was kept */
    struct log_line line; /* the fields that all its lines share */
};

/* The end of a process's stderr, kept to explain its exit. */
struct words {
    struct stream *stream; /* NULL: closed */
    uint64_t epoch;
    uint32_t incarnation;
    struct error_line *last; /* NULL until it writes there */
    char name[];
};

struct logs_watch {
    struct logs *logs;
    char *name;
    void (*changed)(void *data);
    void *data;
};

/* ---------------------------------------------------------------- streams */

void logs_notify(struct logs *logs, const char *name)
{
    EACH_POINTER (struct logs_watch, watch, logs->watches) {
        if (strcmp(watch->name, name) == 0) watch->changed(watch->data);
    }
}

static void write_lost(struct logs *logs, struct log_queue *queue, struct log_line line,
                       uint64_t bytes, const char *why)
{
    line.at_ms = clock_wall_ms();
    g_string_truncate(logs->text, 0);
    log_line_write_lost(logs->text, line, bytes, why);
    log_queue_write(queue, logs->text->str, logs->text->len);
}

static void write_stream_lost(struct stream *stream)
{
    if (stream->lost == 0) return;
    write_lost(stream->logs, stream->queue, stream->line, stream->lost,
               "writes to the disk were stalled");
    stream->lost = 0;
}

/* A full or stalled disk loses output, but never stops a child. */
static void warn_of_loss(struct logs *logs, const struct log_queue *queue, const char *why)
{
    uint64_t now_ms = clock_boot_ms();
    if (logs->complained_ms != 0 && now_ms - logs->complained_ms < COMPLAIN_MS) return;
    logs->complained_ms = now_ms;
    g_warning("output is lost name=%s directory=%s error=%s", log_queue_name(queue),
              logs->directory, why);
}

/* After a loss, the rest of the broken line is dropped too. */
static void keep(struct stream *stream, const char *bytes, size_t size)
{
    GString *text = stream->logs->text;
    const char *newline = stream->lost > 0 ? memchr(bytes, '\n', size) : NULL;
    size_t rest = newline != NULL ? (size_t)(newline - bytes) + 1 : 0;
    stream->lost += rest;
    write_stream_lost(stream);
    stream->line.at_ms = clock_wall_ms();
    g_string_truncate(text, 0);
    log_line_write(text, stream->line, bytes + rest, size - rest);
    log_queue_write(stream->queue, text->str, text->len);
}

static void words_free(void *data)
{
    struct words *words = data;
    g_free(words->last);
    g_free(words);
}

/* NULL: this is not the stderr of the newest process of its name. */
static struct words *words_of(const struct stream *stream)
{
    struct words *words = g_hash_table_lookup(stream->logs->words, log_queue_name(stream->queue));
    return words != NULL && words->stream == stream ? words : NULL;
}

static void append(struct stream *stream, enum log_capacity room, const char *bytes, size_t size)
{
    struct words *words = words_of(stream);
    if (words != NULL && words->last == NULL) words->last = g_new0(struct error_line, 1);
    if (words != NULL) error_line_add(words->last, bytes, size);
    if (stream->source != NULL) journal_source_write(stream->source, bytes, size);
    if (room == LOG_CAPACITY_NEVER) {
        stream->lost += size;
        warn_of_loss(stream->logs, stream->queue, "writes to the disk are stalled");
    } else {
        keep(stream, bytes, size);
    }
}

/* `size` 0: the stream ends. */
static void append_masked(struct stream *stream, enum log_capacity room, const char *bytes,
                          size_t size)
{
    g_autoptr(GString) shown = secret_mask_pass(stream->mask, bytes, size, size == 0);
    if (shown->len > 0) append(stream, room, shown->str, shown->len);
}

enum stream_read { STREAM_READ, STREAM_EMPTY, STREAM_ENDED };

/* Reads once, and discards what it has read if `room` is LOG_CAPACITY_NEVER. */
static enum stream_read stream_read(struct stream *stream, enum log_capacity room, size_t most)
{
    static char buffer[READ_BYTES];
    ssize_t size = read(stream->fd, buffer, most);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) return STREAM_EMPTY;
    if (size <= 0) return STREAM_ENDED;
    output_meter_charge(&stream->meter, buffer, (size_t)size, clock_boot_ms());
    if (stream->mask == NULL) append(stream, room, buffer, (size_t)size);
    else append_masked(stream, room, buffer, (size_t)size);
    return STREAM_READ;
}

static bool stream_watch(struct stream *stream)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = stream};
    return epoll_ctl(stream->logs->pipes, EPOLL_CTL_ADD, stream->fd, &event) == 0;
}

static void stream_unwatch(const struct stream *stream)
{
    epoll_ctl(stream->logs->pipes, EPOLL_CTL_DEL, stream->fd, NULL);
}

static void stream_close(struct stream *stream)
{
    struct logs *logs = stream->logs;
    struct words *words = words_of(stream);
    if (stream->mask != NULL) append_masked(stream, log_queue_capacity(stream->queue), "", 0);
    if (words != NULL) words->stream = NULL;
    if (stream->waits) g_ptr_array_remove_fast(logs->waiting, stream);
    else stream_unwatch(stream); /* close would not, since the warden has the pipe too */
    g_hash_table_remove(logs->streams, stream);
    if (g_hash_table_size(logs->streams) == 0) uv_poll_stop(&logs->poll);
    write_stream_lost(stream);
    logs_notify(logs, log_queue_name(stream->queue));
    log_queue_unref(stream->queue);
    close(stream->fd);
    journal_source_close(stream->source);
    secret_mask_free(stream->mask);
    g_free(stream);
}

/* A child whose pipe is not read has to wait, so that costs nothing and loses nothing. */
static bool is_paused(const struct stream *stream, enum log_capacity room)
{
    return room == LOG_CAPACITY_SOON || !output_meter_allows(&stream->meter, clock_boot_ms());
}

static void report_rate(const struct stream *stream)
{
    const struct logs *logs = stream->logs;
    if (logs->exceeded == NULL || output_meter_allows(&stream->meter, clock_boot_ms())) return;
    g_autofree char *text =
        g_strdup_printf("reached its limit of %" G_GUINT64_FORMAT
                        " KiB of output per second (limits.output_rate), and is slowed down",
                        stream->meter.bytes_per_second / 1024);
    logs->exceeded(log_queue_name(stream->queue), text, logs->exceeded_data);
}

static void stream_serve(struct stream *stream)
{
    struct logs *logs = stream->logs;
    enum log_capacity room = log_queue_capacity(stream->queue);
    /* Line prefixes can make short lines up to thirty times larger. */
    size_t most = room == LOG_CAPACITY_LOW ? LIMIT_OUTPUT_SHARE_BYTES / 32 : READ_BYTES;
    if (stream->meter.bytes_per_second > 0) most = MIN(most, OUTPUT_METER_READ_BYTES);
    if (is_paused(stream, room)) {
        report_rate(stream);
        stream_unwatch(stream);
        stream->waits = true;
        g_ptr_array_add(logs->waiting, stream);
        if (logs->waiting->len == 1) deadline_set(&logs->recheck, clock_boot_ms() + RECHECK_MS);
    } else if (stream_read(stream, room, most) == STREAM_ENDED) {
        stream_close(stream);
    }
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct logs *logs = poll->data;
    struct epoll_event ready[STREAMS_A_TURN];
    (void)status, (void)events;
    int count = epoll_wait(logs->pipes, ready, STREAMS_A_TURN, 0);
    for (int i = 0; i < count; i++)
        stream_serve(ready[i].data.ptr); /* closes no stream but its own */
}

/* Resumes the streams that have room now, or have waited too long for it. */
static void resume_streams(void *data)
{
    struct logs *logs = data;
    for (guint i = logs->waiting->len; i > 0; i--) {
        struct stream *stream = g_ptr_array_index(logs->waiting, i - 1);
        if (is_paused(stream, log_queue_capacity(stream->queue)) || !stream_watch(stream)) continue;
        stream->waits = false;
        g_ptr_array_remove_index_fast(logs->waiting, i - 1);
    }
    deadline_set(&logs->recheck,
                 logs->waiting->len > 0 ? clock_boot_ms() + RECHECK_MS : UINT64_MAX);
}

static void on_written(struct log_queue *queue, int error, void *data)
{
    struct logs *logs = data;
    if (error != 0) warn_of_loss(logs, queue, g_strerror(error));
    logs_notify(logs, log_queue_name(queue));
    if (logs->waiting->len > 0) resume_streams(logs);
}

static void set_limits(struct log_queue *queue, const Brood__LogLimits *limits)
{
    static const Brood__LogLimits limits_default = BROOD__LOG_LIMITS__INIT;
    if (limits == NULL) limits = &limits_default;
    log_queue_set_limits(queue, limits->max_bytes, limits->keep);
}

void logs_set_limits(struct logs *logs, const char *name, const Brood__LogLimits *limits)
{
    struct log_queue *queue = log_writer_queue(logs->writer, name);
    set_limits(queue, limits);
    log_queue_unref(queue);
}

void logs_attach(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation,
                 const int output[2], const Brood__ChildSpec *spec)
{
    static const enum log_line_stream streams[2] = {LOG_STDOUT, LOG_STDERR};
    for (int i = 0; i < 2; i++) {
        if (output[i] < 0) continue;
        struct stream *stream = g_new0(struct stream, 1);
        stream->logs = logs;
        stream->fd = output[i];
        if (ioctl(stream->fd, FIONBIO, &(int){1}) != 0 || !stream_watch(stream)) {
            g_warning("cannot read the child's output name=%s", name);
            close(output[i]);
            g_free(stream);
            continue;
        }
        stream->queue = log_writer_queue(logs->writer, name);
        stream->line =
            (struct log_line){.stream = streams[i], .epoch = epoch, .incarnation = incarnation};
        stream->mask = secret_mask_new(spec);
        if (spec != NULL) stream->meter.bytes_per_second = spec_limits(spec).output_rate_bytes;
        if (logs->journal != NULL) {
            stream->source = journal_source_open(logs->journal, name,
                                                 spec != NULL ? spec->service : NULL, stream->line);
        }
        set_limits(stream->queue, spec != NULL ? spec->logs : NULL);
        g_hash_table_add(logs->streams, stream);
        if (i == 1) {
            struct words *words = g_malloc(sizeof *words + strlen(name) + 1);
            *words = (struct words){.stream = stream, .epoch = epoch, .incarnation = incarnation};
            g_hash_table_replace(logs->words, strcpy(words->name, name), words);
        }
        if (g_hash_table_size(logs->streams) == 1)
            uv_poll_start(&logs->poll, UV_READABLE, on_readable);
    }
}

/* Drains the pipe, and closes it unless it still has a writer. */
static void stream_read_rest(struct stream *stream)
{
    enum stream_read last = STREAM_READ;
    for (unsigned turns = 0; turns < READS_AT_END && last == STREAM_READ; turns++)
        last = stream_read(stream, log_queue_capacity(stream->queue), READ_BYTES);
    if (last == STREAM_ENDED) stream_close(stream);
}

char *logs_error_line(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation)
{
    struct words *words = g_hash_table_lookup(logs->words, name);
    if (words == NULL || words->epoch != epoch || words->incarnation != incarnation) return NULL;
    if (words->stream != NULL) stream_read_rest(words->stream);
    char *line = words->last != NULL ? error_line_text(words->last) : NULL;
    g_hash_table_remove(logs->words, name);
    return line;
}

/* ---------------------------------------------------------------- opening and closing */

struct logs *logs_open(uv_loop_t *loop, const char *directory, struct logs_options options,
                       GError **error)
{
    gid_t group = options.has_group ? options.group : LOG_FILE_NO_GROUP;
    if (!log_file_prepare(directory, group, error)) return NULL;
    struct logs *logs = g_new0(struct logs, 1);
    logs->pipes = epoll_create1(EPOLL_CLOEXEC);
    if (logs->pipes < 0) {
        fail_errno(error, "create an epoll instance for", directory);
        g_free(logs);
        return NULL;
    }
    if (uv_poll_init(loop, &logs->poll, logs->pipes) != 0) {
        fail_errno(error, "watch the output pipes for", directory);
        close(logs->pipes);
        g_free(logs);
        return NULL;
    }
    logs->poll.data = logs;
    logs->directory = g_strdup(directory);
    logs->writer = log_writer_open(loop, directory, group, on_written, logs);
    if (options.journal != NULL) logs->journal = log_journal_open(options.journal);
    logs->waiting = g_ptr_array_new();
    deadline_open(&logs->recheck, loop, resume_streams, logs);
    logs->streams = g_hash_table_new(NULL, NULL);
    logs->words = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, words_free);
    logs->watches = g_ptr_array_new();
    logs->text = g_string_new(NULL);
    return logs;
}

void logs_on_exceeded_limit(struct logs *logs,
                            void (*exceeded)(const char *name, const char *text, void *data),
                            void *data)
{
    logs->exceeded = exceeded;
    logs->exceeded_data = data;
}

void logs_detach_all(struct logs *logs)
{
    if (logs == NULL) return;
    g_autoptr(GList) streams = g_hash_table_get_keys(logs->streams);
    EACH_LINKED (struct stream, stream, streams)
        stream_read_rest(stream);
    g_autoptr(GList) left = g_hash_table_get_keys(logs->streams);
    EACH_LINKED (struct stream, stream, left)
        stream_close(stream);
}

void logs_close(struct logs *logs)
{
    if (logs == NULL) return;
    logs_detach_all(logs);
    log_writer_close(logs->writer);
    log_journal_close(logs->journal);
    g_hash_table_destroy(logs->streams);
    g_hash_table_destroy(logs->words);
    g_ptr_array_free(logs->waiting, TRUE);
    g_ptr_array_free(logs->watches, TRUE);
    g_string_free(logs->text, TRUE);
    g_free(logs->directory);
    HANDLES_CLOSE(g_free, logs, &logs->recheck.timer, &logs->poll);
    close(logs->pipes);
}

char *logs_child_directory(const struct logs *logs, const char *name)
{
    return g_build_filename(logs->directory, file_name_of(name).text, NULL);
}

bool logs_settle(struct logs *logs, const char *name)
{
    return log_writer_settle(logs->writer, name);
}

bool logs_reads(const struct logs *logs, const char *name, uint64_t epoch)
{
    if (!log_writer_has(logs->writer, name)) return false; /* the usual case */
    EACH_HASH_KEY (const struct stream, stream, logs->streams) {
        if (stream->line.epoch <= epoch && strcmp(log_queue_name(stream->queue), name) == 0)
            return true;
    }
    return false;
}

void logs_report_lost(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation,
                      uint64_t bytes)
{
    static const char why[] = "the agent did not read the output in time";
    const struct log_line line = {.stream = LOG_BROOD, .epoch = epoch, .incarnation = incarnation};
    struct log_queue *queue = log_writer_queue(logs->writer, name);
    write_lost(logs, queue, line, bytes, why);
    log_queue_unref(queue);
    if (logs->journal == NULL) return;
    g_autofree char *sentence = log_line_describe_loss(bytes, why);
    struct journal_source *source = journal_source_open(logs->journal, name, NULL, line);
    journal_source_write(source, sentence, strlen(sentence));
    journal_source_close(source);
}

struct logs_watch *logs_watch(struct logs *logs, const char *name, void (*changed)(void *data),
                              void *data)
{
    struct logs_watch *watch = g_new(struct logs_watch, 1);
    *watch = (struct logs_watch){logs, g_strdup(name), changed, data};
    g_ptr_array_add(logs->watches, watch);
    return watch;
}

void logs_unwatch(struct logs_watch *watch)
{
    if (watch == NULL) return;
    g_ptr_array_remove_fast(watch->logs->watches, watch);
    g_free(watch->name);
    g_free(watch);
}
