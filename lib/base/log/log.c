#include "lib/base/log/log.h"

#include "lib/base/clock.h"
#include "lib/base/log/trace.h"
#include "lib/base/threads/background.h"
#include <errno.h>
#include <glib.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

/* Also the limit of one write, so that lines of processes that share a pipe do not mix. */
#define LINE_BYTES PIPE_BUF
#define RECLAIM_BYTES 65536 /* a multiple of every page size */
#define BATCH_US 1000       /* between passes of the writer, so that many lines share a wake-up */

/* A ring of lines. It has no lock, because signal handlers log too. A producer reserves space by
 * advancing `reserved`, and stores the line's first byte last. Free space is all zeros, so the
 * writer knows a complete line by its first byte. Positions only grow:
 * reclaimed <= written <= reserved. */
static struct {
    char *ring; /* NULL: not started */
    struct log_format format;
    _Atomic uint64_t reserved, written, reclaimed;
    _Atomic uint64_t dropped;          /* lines, since the last report */
    _Atomic uint64_t writing_since_ms; /* 0: the writer is not in a write */
    _Atomic uint64_t passes;           /* that the writer has completed */
    sem_t wake;
} queue;

static uint64_t now_ms(void)
{
    return clock_read_ms(CLOCK_MONOTONIC);
}

static char *ring_at(uint64_t position)
{
    return &queue.ring[position % LOG_QUEUE_BYTES];
}

/* ---- the writer thread */

static bool write_all(const char *bytes, size_t size)
{
    queue.writing_since_ms = now_ms();
    while (size > 0) {
        ssize_t written = write(STDERR_FILENO, bytes, size);
        if (written > 0) {
            bytes += written;
            size -= (size_t)written;
        } else if (written < 0 && (errno == EAGAIN || errno == EINTR)) {
            /* Whoever shares the open file may have made it non-blocking. */
            poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, -1);
        } else {
            break;
        }
    }
    queue.writing_since_ms = 0;
    return size == 0;
}

/* Copies the complete lines before `end` that fit into `batch`. Returns their size. */
static size_t read_batch(uint64_t end, char batch[LINE_BYTES], unsigned *lines)
{
    uint64_t start = queue.written;
    size_t size = 0;
    *lines = 0;
    while (start + size < end && __atomic_load_n(ring_at(start + size), __ATOMIC_ACQUIRE) != '\0') {
        size_t next = size;
        do {
            if (next == LINE_BYTES) return size;
            batch[next] = *ring_at(start + next);
        } while (batch[next++] != '\n');
        size = next;
        ++*lines;
    }
    return size;
}

/* Zeroes what has been written and returns its pages, so that an empty queue uses little memory. */
static void reclaim_written(void)
{
    for (; queue.written - queue.reclaimed >= RECLAIM_BYTES; queue.reclaimed += RECLAIM_BYTES) {
        char *block = ring_at(queue.reclaimed);
        if (madvise(block, RECLAIM_BYTES, MADV_DONTNEED) != 0) memset(block, 0, RECLAIM_BYTES);
    }
}

static void write_pass(void)
{
    char batch[LINE_BYTES];
    unsigned lines;
    /* Counted first, so that the report follows the lines that were queued before the gap. */
    uint64_t dropped = queue.dropped, end = queue.reserved;
    for (size_t size; (size = read_batch(end, batch, &lines)) > 0;) {
        if (!write_all(batch, size)) queue.dropped += lines;
        queue.written += size;
        reclaim_written();
    }
    if (dropped > 0) {
        size_t size = log_format_dropped(&queue.format, dropped, batch, sizeof batch);
        if (write_all(batch, size)) queue.dropped -= dropped;
    }
    queue.passes++;
}

static void *run_writer(void *data)
{
    for (;; g_usleep(BATCH_US)) {
        sem_wait(&queue.wake);
        while (sem_trywait(&queue.wake) == 0) {}
        write_pass();
    }
    return data;
}

/* ---- producers */

static bool enqueue(const char *line, size_t size, uint64_t capacity)
{
    uint64_t start = queue.reserved;
    do {
        if (start + size > queue.reclaimed + capacity) return false;
    } while (!atomic_compare_exchange_weak(&queue.reserved, &start, start + size));
    for (size_t i = 1; i < size; i++)
        *ring_at(start + i) = line[i];
    __atomic_store_n(ring_at(start), line[0], __ATOMIC_RELEASE);
    return true;
}

static bool write_directly(const char *text, size_t size)
{
    const struct iovec parts[] = {
        {program_invocation_short_name, strlen(program_invocation_short_name)},
        {(char *)": ", 2},
        {(char *)text, size},
        {(char *)"\n", 1}};
    return writev(STDERR_FILENO, parts, G_N_ELEMENTS(parts)) > 0;
}

bool log_write(enum log_level level, const char *text, size_t size)
{
    int former_errno = errno;
    bool accepted;
    if (queue.ring == NULL) {
        accepted = write_directly(text, size);
    } else {
        char line[LINE_BYTES];
        size = log_format_line(&queue.format, level, text, size, line, sizeof line);
        accepted = enqueue(line, size,
                           LOG_QUEUE_BYTES - (level > LOG_LEVEL_WARNING ? LOG_RESERVE_BYTES : 0));
        if (!accepted) queue.dropped++;
        sem_post(&queue.wake);
    }
    errno = former_errno;
    return accepted;
}

void log_flush(void)
{
    if (queue.ring == NULL) return;
    uint64_t end = queue.reserved, began_ms = now_ms();
    /* A pass that is under way has already counted the dropped lines that it reports. */
    uint64_t passes = queue.passes + 2;
    while (queue.written < end || (queue.dropped > 0 && queue.passes < passes)) {
        uint64_t since_ms = queue.writing_since_ms;
        if (since_ms == 0 || since_ms > began_ms) since_ms = began_ms;
        if (now_ms() - since_ms >= LOG_FLUSH_MS) return;
        sem_post(&queue.wake);
        poll(NULL, 0, 1);
    }
}

/* ---- sources of lines */

static enum log_level level_of_flags(GLogLevelFlags flags)
{
    if (flags & (G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL)) return LOG_LEVEL_ERROR;
    if (flags & G_LOG_LEVEL_WARNING) return LOG_LEVEL_WARNING;
    if (flags & G_LOG_LEVEL_MESSAGE) return LOG_LEVEL_INFO;
    return LOG_LEVEL_DEBUG;
}

static GLogWriterOutput on_glib_message(GLogLevelFlags flags, const GLogField *fields, gsize count,
                                        void *data)
{
    (void)data;
    const char *domain = NULL;
    const GLogField *message = NULL;
    for (gsize i = 0; i < count; i++) {
        if (strcmp(fields[i].key, "GLIB_DOMAIN") == 0) domain = fields[i].value;
        if (strcmp(fields[i].key, "MESSAGE") == 0) message = &fields[i];
    }
    if (message == NULL || g_log_writer_default_would_drop(flags, domain))
        return G_LOG_WRITER_HANDLED;
    log_write(level_of_flags(flags), message->value,
              message->length < 0 ? strlen(message->value) : (size_t)message->length);
    return G_LOG_WRITER_HANDLED;
}

/* Without the customary "COMMAND: ", since a log line names its program already. */
static ssize_t on_stderr_write(void *cookie, const char *text, size_t size)
{
    (void)cookie;
    const char *command = program_invocation_short_name;
    size_t length = strlen(command);
    for (const char *at = text, *end = text + size, *stop; at < end; at = stop + 1) {
        if ((stop = memchr(at, '\n', (size_t)(end - at))) == NULL) stop = end;
        if ((size_t)(stop - at) >= length + 2 && memcmp(at, command, length) == 0 &&
            memcmp(at + length, ": ", 2) == 0)
            at += length + 2;
        log_write(LOG_LEVEL_ERROR, at, (size_t)(stop - at));
    }
    return (ssize_t)size;
}

/* A failed g_assert repeats its message on stdout, which may be stalled too. */
static void on_glib_print(const char *text)
{
    (void)text;
}

static bool on_trace_line(const char *line, size_t size, void *data)
{
    (void)data;
    return log_write(LOG_LEVEL_INFO, line, size - 1);
}

/* The writer does not exist in the child, and the queued lines are the parent's to write. */
static void on_fork_child(void)
{
    queue.ring = NULL;
}

void log_init(void)
{
    g_log_set_writer_func(on_glib_message, NULL, NULL);
}

void log_start(const char *program)
{
    g_assert(queue.ring == NULL);
    char *ring =
        mmap(NULL, LOG_QUEUE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    FILE *stream = fopencookie(NULL, "w", (cookie_io_functions_t){.write = on_stderr_write});
    if (ring == MAP_FAILED || stream == NULL) g_error("cannot start the log: out of memory");
    madvise(ring, LOG_QUEUE_BYTES, MADV_NOHUGEPAGE);
    sem_init(&queue.wake, 0, 0);
    queue.format = (struct log_format){program, log_stderr_is_journal()};

    /* It blocks SIGPIPE, SIGXFSZ and SIGTTOU, so a write cannot end or stop the process. */
    g_thread_unref(background_thread_start("log", run_writer, NULL, NULL));
    queue.ring = ring;

    setvbuf(stream, NULL, _IOLBF, 0);
    stderr = stream; /* glibc allows this, and its own assert follows it */
    g_set_print_handler(on_glib_print);
    pthread_atfork(NULL, NULL, on_fork_child);
    atexit(log_flush);
    trace_install(program, on_trace_line, log_flush);
}
