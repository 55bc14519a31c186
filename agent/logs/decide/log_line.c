#include "agent/logs/decide/log_line.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char *const names[] = {"stdout", "stderr", "brood"};

const char *log_line_stream_name(enum log_line_stream stream)
{
    return names[stream];
}

static int write_mark(const struct log_line *line, char mark[static LOG_LINE_MARK_MAX])
{
    return snprintf(mark, LOG_LINE_MARK_MAX, "%" PRIu64 " %s%s %" PRIu64 ".%" PRIu32 " ",
                    line->at_ms, names[line->stream], line->continued ? "+" : "", line->epoch,
                    line->incarnation);
}

void log_line_write(GString *text, struct log_line line, const char *bytes, size_t size)
{
    char mark[LOG_LINE_MARK_MAX];
    line.continued = false;
    int mark_size = write_mark(&line, mark);
    for (const char *end = bytes + size; bytes < end;) {
        const char *newline = memchr(bytes, '\n', (size_t)(end - bytes));
        const char *stop = newline != NULL ? newline : end;
        if (newline == NULL) {
            line.continued = true;
            mark_size = write_mark(&line, mark);
        }
        g_string_append_len(text, mark, mark_size);
        g_string_append_len(text, bytes, stop - bytes);
        g_string_append_c(text, '\n');
        bytes = newline != NULL ? newline + 1 : end;
    }
}

char *log_line_describe_loss(uint64_t bytes, const char *why)
{
    return g_strdup_printf("brood: about %" PRIu64 " bytes of output were lost here: %s\n", bytes,
                           why);
}

void log_line_write_lost(GString *text, struct log_line line, uint64_t bytes, const char *why)
{
    g_autofree char *sentence = log_line_describe_loss(bytes, why);
    line.stream = LOG_BROOD;
    log_line_write(text, line, sentence, strlen(sentence));
}

/* Parses the number at `*at`, which must be followed by `after`, and advances past both. */
static bool read_number(const char **at, const char *end, char after, uint64_t *number)
{
    const char *begin = *at;
    *number = 0;
    while (*at < end && g_ascii_isdigit(**at) && *at - begin < 20) {
        *number = *number * 10 + (uint64_t)(**at - '0');
        *at += 1;
    }
    if (*at == begin || *at >= end || **at != after) return false;
    *at += 1;
    return true;
}

static bool read_stream(const char **at, const char *end, struct log_line *line)
{
    for (unsigned i = 0; i < G_N_ELEMENTS(names); i++) {
        size_t length = strlen(names[i]);
        if ((size_t)(end - *at) < length + 2 || memcmp(*at, names[i], length) != 0) continue;
        *at += length;
        line->stream = (enum log_line_stream)i;
        line->continued = **at == '+';
        if (line->continued) *at += 1;
        return *(*at)++ == ' ';
    }
    return false;
}

size_t log_line_read(const char *bytes, size_t size, struct log_line *line)
{
    const char *at = bytes, *end = bytes + size;
    uint64_t incarnation;
    if (!read_number(&at, end, ' ', &line->at_ms)) return 0;
    if (!read_stream(&at, end, line)) return 0;
    if (!read_number(&at, end, '.', &line->epoch)) return 0;
    if (!read_number(&at, end, ' ', &incarnation)) return 0;
    line->incarnation = (uint32_t)incarnation;
    return (size_t)(at - bytes);
}

bool log_filter_passes(const struct log_filter *filter, const struct log_line *line)
{
    if (line->stream == LOG_STDOUT && !filter->standard_output) return false;
    if (line->stream == LOG_STDERR && !filter->standard_error) return false;
    if (filter->epoch != 0 && filter->epoch != line->epoch) return false;
    if (filter->incarnation != 0 && filter->incarnation != line->incarnation) return false;
    if (filter->until != 0 && line->epoch > filter->until) return false;
    return line->epoch >= filter->since;
}
