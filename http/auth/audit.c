#include "http/auth/audit.h"

#include "lib/base/log/log.h"
#include "lib/model/advice.h"
#include <glib.h>
#include <pthread.h>
#include <string.h>

#define TEXT_BYTES_MAX 400 /* of a path or a reason; escaped, both fit into a log line */
#define SOURCES 1024       /* addresses with the same hash count as one */
#define WINDOW_MS 1000
#define REFUSALS_AT_ONCE 20 /* in a window; the others wait for its end */

struct source {
    uint64_t until_ms;
    unsigned refusals;
};

struct audit {
    bool logs;
    pthread_mutex_t mutex; /* guards the rest */
    struct audit_counts counts;
    struct source sources[SOURCES];
};

struct audit *audit_open(bool logs)
{
    struct audit *audit = g_new0(struct audit, 1);
    audit->logs = logs;
    pthread_mutex_init(&audit->mutex, NULL);
    return audit;
}

void audit_close(struct audit *audit)
{
    pthread_mutex_destroy(&audit->mutex);
    g_free(audit);
}

/* Escapes a client's text, so that it cannot end the field or the line. */
static void append_quoted(GString *line, const char *text, size_t size)
{
    g_string_append_c(line, '"');
    for (size_t i = 0; i < MIN(size, TEXT_BYTES_MAX); i++)
        if (g_ascii_isprint(text[i]) && text[i] != '"' && text[i] != '\\')
            g_string_append_c(line, text[i]);
        else g_string_append_printf(line, "%%%02X", (unsigned char)text[i]);
    g_string_append_c(line, '"');
}

static GString *begin_line(const struct audit_entry *entry, const char *outcome)
{
    GString *line = g_string_sized_new(255);
    const Brood__Caller *caller = entry->caller;
    struct shell_word by = advice_word(caller->name); /* a key's name may contain spaces */
    const char *const parts[] = {
        "audit: by=",   strchr(caller->name, '/') != NULL ? by.text : caller->name,
        " token=",      caller->token != NULL ? caller->token : "-",
        " from=",       caller->from,
        " request_id=", caller->request_id,
        " outcome=",    outcome,
        " method=",     entry->method,
        " path="};
    for (size_t i = 0; i < G_N_ELEMENTS(parts); i++)
        g_string_append(line, parts[i]);
    append_quoted(line, entry->target, strcspn(entry->target, "?"));
    return line;
}

static void write_line(struct audit *audit, const GString *line)
{
    if (log_write(LOG_LEVEL_INFO, line->str, line->len)) return;
    pthread_mutex_lock(&audit->mutex);
    audit->counts.dropped++;
    pthread_mutex_unlock(&audit->mutex);
}

void audit_action(struct audit *audit, const struct audit_entry *entry, const char *outcome,
                  uint64_t index)
{
    if (!audit->logs) return;
    g_autoptr(GString) line = begin_line(entry, outcome);
    if (index != 0) g_string_append_printf(line, " index=%" G_GUINT64_FORMAT, index);
    write_line(audit, line);
}

void audit_exec(struct audit *audit, const struct audit_entry *entry, const char *outcome,
                const char *child, const char *program)
{
    if (!audit->logs) return;
    g_autoptr(GString) line = begin_line(entry, outcome);
    g_string_append_printf(line, " child=%s program=", child);
    append_quoted(line, program, strlen(program));
    write_line(audit, line);
}

uint64_t audit_refusal(struct audit *audit, const struct audit_entry *entry,
                       const struct fault *fault, uint64_t now_ms)
{
    pthread_mutex_lock(&audit->mutex);
    if (fault->code == FAULT_UNAUTHORIZED) audit->counts.unauthorized++;
    else audit->counts.forbidden++;
    struct source *source = &audit->sources[g_str_hash(entry->caller->from) % SOURCES];
    bool is_first = now_ms >= source->until_ms;
    unsigned unlogged = MAX(source->refusals, 1) - 1;
    if (is_first) *source = (struct source){.until_ms = now_ms + WINDOW_MS};
    source->refusals++;
    uint64_t delay_ms = source->refusals > REFUSALS_AT_ONCE ? source->until_ms - now_ms : 0;
    pthread_mutex_unlock(&audit->mutex);
    if (is_first && audit->logs) {
        g_autoptr(GString) line = begin_line(entry, fault_code_name(fault->code));
        g_string_append_printf(line, " unlogged=%u reason=", unlogged);
        append_quoted(line, fault->detail, strlen(fault->detail));
        write_line(audit, line);
    }
    return delay_ms;
}

struct audit_counts audit_get_counts(struct audit *audit)
{
    pthread_mutex_lock(&audit->mutex);
    struct audit_counts counts = audit->counts;
    pthread_mutex_unlock(&audit->mutex);
    return counts;
}
