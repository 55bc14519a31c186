#include "http/auth/audit.h"

#include "base/decimal.h"
#include "base/new_file.h"
#include <glib.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#define WAITING_BYTES_MAX ((size_t)4 * 1024 * 1024)
#define GATHER_US 10000        /* between writes, so that many lines share a wake-up */
#define TEXT_BYTES_MAX 400     /* of a path or a reason; escaped, both fit into PIPE_BUF */
#define SOURCES 1024           /* addresses with the same hash count as one */
#define PIPE_SHARE_BYTES 24576 /* of a pipe's 64 KiB */
#define CLOSE_MS 1000          /* for a journal that does not read */
#define WINDOW_MS 1000
#define REFUSALS_AT_ONCE 20 /* in a window; the others wait for its end */

struct source {
    uint64_t until_ms;
    unsigned refusals;
};

struct audit {
    int descriptor;
    bool is_pipe;
    GThread *writer;
    pthread_mutex_t mutex; /* guards the rest */
    pthread_cond_t filled;
    GString *waiting;
    bool closing;
    struct audit_counts counts;
    struct source sources[SOURCES];
};

/* Other threads log to the same descriptor, and would block if this one filled it. A socket counts
 * as writable only while most of its buffer is free; a pipe has to be asked. */
static bool has_room(const struct audit *audit)
{
    struct pollfd out = {.fd = audit->descriptor, .events = POLLOUT};
    int unread = 0;
    if (audit->is_pipe && ioctl(audit->descriptor, FIONREAD, &unread) != 0) unread = 0;
    return poll(&out, 1, 0) != 0 && unread <= PIPE_SHARE_BYTES;
}

static bool wait_for_room(struct audit *audit)
{
    for (unsigned closing_ms = 0; closing_ms < CLOSE_MS; g_usleep(1000)) {
        if (has_room(audit)) return true;
        pthread_mutex_lock(&audit->mutex);
        closing_ms += audit->closing;
        pthread_mutex_unlock(&audit->mutex);
    }
    return false;
}

/* Whole lines of at most PIPE_BUF at a time, so that no other message comes inside one. */
static void write_lines(struct audit *audit, const GString *lines)
{
    for (const char *at = lines->str, *end = at + lines->len; at < end && wait_for_room(audit);) {
        const char *last = memrchr(at, '\n', MIN((size_t)(end - at), PIPE_BUF));
        g_assert(last != NULL);
        if (!new_file_write_all(audit->descriptor, at, (size_t)(last + 1 - at))) return;
        at = last + 1;
    }
}

static void *run_writer(void *data)
{
    struct audit *audit = data;
    uint64_t reported = 0;
    for (bool closing = false; !closing;) {
        pthread_mutex_lock(&audit->mutex);
        while (audit->waiting->len == 0 && !audit->closing)
            pthread_cond_wait(&audit->filled, &audit->mutex);
        g_autoptr(GString) lines = audit->waiting;
        audit->waiting = g_string_new(NULL);
        closing = audit->closing;
        uint64_t dropped = audit->counts.dropped - reported;
        pthread_mutex_unlock(&audit->mutex);
        if (dropped > 0)
            g_string_append_printf(lines, "audit: dropped=%" G_GUINT64_FORMAT "\n", dropped);
        reported += dropped;
        write_lines(audit, lines);
        if (!closing) g_usleep(GATHER_US);
    }
    return NULL;
}

struct audit *audit_open(int descriptor)
{
    struct audit *audit = g_new0(struct audit, 1);
    struct stat status;
    audit->descriptor = descriptor;
    audit->is_pipe = fstat(descriptor, &status) == 0 && S_ISFIFO(status.st_mode);
    audit->waiting = g_string_new(NULL);
    pthread_mutex_init(&audit->mutex, NULL);
    pthread_cond_init(&audit->filled, NULL);
    if (descriptor >= 0) audit->writer = g_thread_new("audit", run_writer, audit);
    return audit;
}

void audit_close(struct audit *audit)
{
    pthread_mutex_lock(&audit->mutex);
    audit->closing = true;
    pthread_cond_signal(&audit->filled);
    pthread_mutex_unlock(&audit->mutex);
    if (audit->writer != NULL) g_thread_join(audit->writer);
    pthread_cond_destroy(&audit->filled);
    pthread_mutex_destroy(&audit->mutex);
    g_string_free(audit->waiting, TRUE);
    g_free(audit);
}

/* A client's text can neither end its field nor its line. */
static void append_quoted(GString *line, const char *text, size_t size)
{
    g_string_append_c(line, '"');
    for (size_t i = 0; i < MIN(size, TEXT_BYTES_MAX); i++)
        if (g_ascii_isprint(text[i]) && text[i] != '"' && text[i] != '\\')
            g_string_append_c(line, text[i]);
        else g_string_append_printf(line, "%%%02X", (unsigned char)text[i]);
    g_string_append_c(line, '"');
}

/* With the mutex held. False: the line is not to be written. */
static bool begin_line(struct audit *audit, const struct audit_entry *entry, const char *outcome)
{
    if (audit->writer == NULL) return false;
    if (audit->waiting->len >= WAITING_BYTES_MAX) {
        audit->counts.dropped++;
        return false;
    }
    if (audit->waiting->len == 0) pthread_cond_signal(&audit->filled);
    const Brood__Caller *caller = entry->caller;
    const char *const parts[] = {
        "audit: by=", caller->name, " token=",      caller->token != NULL ? caller->token : "-",
        " from=",     caller->from, " request_id=", caller->request_id,
        " outcome=",  outcome,      " method=",     entry->method,
        " path="};
    for (size_t i = 0; i < G_N_ELEMENTS(parts); i++)
        g_string_append(audit->waiting, parts[i]);
    append_quoted(audit->waiting, entry->target, strcspn(entry->target, "?"));
    return true;
}

void audit_action(struct audit *audit, const struct audit_entry *entry, const char *outcome,
                  uint64_t index)
{
    char end[32] = "\n";
    if (index != 0) strcpy(decimal_put(stpcpy(end, " index="), index), "\n");
    pthread_mutex_lock(&audit->mutex);
    if (begin_line(audit, entry, outcome)) g_string_append(audit->waiting, end);
    pthread_mutex_unlock(&audit->mutex);
}

uint64_t audit_refusal(struct audit *audit, const struct audit_entry *entry,
                       const struct fault *fault, uint64_t now_ms)
{
    pthread_mutex_lock(&audit->mutex);
    if (fault->code == FAULT_UNAUTHORIZED) audit->counts.unauthorized++;
    else audit->counts.forbidden++;
    struct source *source = &audit->sources[g_str_hash(entry->caller->from) % SOURCES];
    if (now_ms >= source->until_ms) {
        if (begin_line(audit, entry, fault_code_name(fault->code))) {
            g_string_append_printf(audit->waiting,
                                   " unlogged=%u why=", MAX(source->refusals, 1) - 1);
            append_quoted(audit->waiting, fault->detail, strlen(fault->detail));
            g_string_append_c(audit->waiting, '\n');
        }
        *source = (struct source){.until_ms = now_ms + WINDOW_MS};
    }
    uint64_t delay_ms = ++source->refusals > REFUSALS_AT_ONCE ? source->until_ms - now_ms : 0;
    pthread_mutex_unlock(&audit->mutex);
    return delay_ms;
}

struct audit_counts audit_get_counts(struct audit *audit)
{
    pthread_mutex_lock(&audit->mutex);
    struct audit_counts counts = audit->counts;
    pthread_mutex_unlock(&audit->mutex);
    return counts;
}
