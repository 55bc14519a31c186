#include "agent/logs/log_reader.h"
#include "agent/logs/log_file.h"
#include "agent/logs/log_tail.h"
#include "model/json.h"
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILES_MAX 1000u
#define BLOCK_BYTES (64u * 1024)
#define READY_BYTES (256u * 1024) /* so much is read ahead of who takes it */
#define LINE_BYTES                                                                                 \
    (64u * 1024) /* of a line that is kept together: a longer one is shown as it comes */
#define FOREIGN_BYTES (1024u * 1024) /* without a newline: this is no file of ours */

enum { NO_STREAM = -1 };

/* A line that comes in pieces. */
struct open_line {
    struct log_line first; /* its first piece */
    GString *text;         /* what was not shown yet */
    bool begun;
    bool shown;  /* a part of it was */
    bool hidden; /* it ends before the first line that was asked for, for all that is known */
};

struct log_reader {
    char *directory;
    struct log_reader_options options;
    GArray *files;         /* int: open descriptors, oldest first; the first one is being read */
    uint64_t offset;       /* in that */
    uint64_t end;          /* in the last one, unless it follows */
    struct log_place from; /* what ends before is not shown */
    uint64_t last_ms;      /* when the last line that was read was written */
    GString *block;        /* read, not yet taken apart */
    GString *ready;        /* text that waits for a buffer */
    size_t ready_at;       /* so much of it has been taken */
    struct open_line lines[3]; /* one of each stream */
    int within; /* of which stream the last text in `ready` is, when its line has not ended */
    bool at_end;
    gint stopped; /* atomic: nobody waits for what is read */
};

struct log_reader *log_reader_new(const char *directory, const struct log_reader_options *options)
{
    struct log_reader *reader = g_new0(struct log_reader, 1);
    reader->directory = g_strdup(directory);
    reader->options = *options;
    reader->files = g_array_new(FALSE, FALSE, sizeof(int));
    reader->block = g_string_new(NULL);
    reader->ready = g_string_new(NULL);
    for (size_t i = 0; i < G_N_ELEMENTS(reader->lines); i++)
        reader->lines[i].text = g_string_new(NULL);
    reader->within = NO_STREAM;
    return reader;
}

void log_reader_free(struct log_reader *reader)
{
    for (guint i = 0; i < reader->files->len; i++)
        close(g_array_index(reader->files, int, i));
    g_array_free(reader->files, TRUE);
    for (size_t i = 0; i < G_N_ELEMENTS(reader->lines); i++)
        g_string_free(reader->lines[i].text, TRUE);
    g_string_free(reader->block, TRUE);
    g_string_free(reader->ready, TRUE);
    g_free(reader->directory);
    g_free(reader);
}

/* ---------------------------------------------------------------- lines */

/* No line is shown within one of the other stream. */
static void show_text(struct log_reader *reader, int stream)
{
    struct open_line *line = &reader->lines[stream];
    if (reader->within != stream) {
        if (reader->within != NO_STREAM) g_string_append_c(reader->ready, '\n');
        if (reader->options.positions) {
            g_string_append_printf(reader->ready, "%" G_GUINT64_FORMAT ".%" G_GUINT64_FORMAT " ",
                                   line->first.epoch, reader->last_ms);
        }
        if (reader->options.timestamps) {
            char time[25];
            json_format_time(line->first.at_ms, time);
            g_string_append_printf(reader->ready, "%s ", time);
        }
    }
    g_string_append_len(reader->ready, line->text->str, (gssize)line->text->len);
    g_string_truncate(line->text, 0);
    line->shown = true;
    reader->within = stream;
}

static void end_line(struct log_reader *reader, int stream)
{
    struct open_line *line = &reader->lines[stream];
    if (!line->begun) return;
    if (!line->hidden && (line->text->len > 0 || !line->shown)) show_text(reader, stream);
    if (reader->within == stream) {
        g_string_append_c(reader->ready, '\n');
        reader->within = NO_STREAM;
    }
    g_string_truncate(line->text, 0);
    line->begun = line->shown = false;
}

/* Another process has no part in a line; nor is it known how one goes on of which some was lost. */
static void end_other_lines(struct log_reader *reader, const struct log_line *piece)
{
    const struct log_line *first = &reader->lines[piece->stream].first;
    if (piece->stream == LOG_BROOD) {
        end_line(reader, LOG_STDOUT);
        end_line(reader, LOG_STDERR);
    } else if (first->epoch != piece->epoch || first->incarnation != piece->incarnation) {
        end_line(reader, (int)piece->stream);
    }
}

static void take_piece(struct log_reader *reader, const struct log_line *piece, const char *text,
                       size_t size, bool hidden)
{
    struct open_line *line = &reader->lines[piece->stream];
    end_other_lines(reader, piece);
    if (!line->begun) line->first = *piece;
    line->begun = true;
    line->hidden = hidden;
    g_string_append_len(line->text, text, (gssize)size);
    if (!piece->continued) end_line(reader, (int)piece->stream);
    else if (line->text->len > LINE_BYTES && !hidden) show_text(reader, (int)piece->stream);
}

bool log_reader_show_open_lines(struct log_reader *reader)
{
    bool any = false;
    for (int stream = LOG_STDOUT; stream <= LOG_STDERR; stream++) {
        const struct open_line *line = &reader->lines[stream];
        if (!line->begun || line->hidden || line->text->len == 0) continue;
        show_text(reader, stream);
        any = true;
    }
    return any;
}

/* All whole lines of the files that are in `block`. */
static void take_apart(struct log_reader *reader)
{
    const char *at = reader->block->str, *newline;
    const char *end = at + reader->block->len;
    while ((newline = memchr(at, '\n', (size_t)(end - at))) != NULL) {
        struct log_line piece;
        uint64_t place = reader->offset - (uint64_t)(end - at);
        bool hidden = reader->from.file > 0 || place < reader->from.offset;
        size_t mark = log_line_read(at, (size_t)(newline - at) + 1, &piece);
        if (mark > 0) reader->last_ms = piece.at_ms;
        hidden = hidden || reader->last_ms < reader->options.from_ms;
        if (mark > 0 && log_filter_passes(&reader->options.filter, &piece))
            take_piece(reader, &piece, at + mark, (size_t)(newline - at) - mark, hidden);
        at = newline + 1;
    }
    if (end - at > FOREIGN_BYTES) at = end;
    g_string_erase(reader->block, 0, at - reader->block->str);
}

/* ---------------------------------------------------------------- files */

static int open_number(const struct log_reader *reader, unsigned number)
{
    g_autofree char *path =
        number == 0 ? g_build_filename(reader->directory, LOG_FILE_NAME, NULL)
                    : g_strdup_printf("%s/" LOG_FILE_NAME ".%u", reader->directory, number);
    return open(path, O_RDONLY | O_CLOEXEC);
}

static bool is_same_file(int fd, int other)
{
    struct stat one, two;
    return fstat(fd, &one) == 0 && fstat(other, &two) == 0 && one.st_dev == two.st_dev &&
           one.st_ino == two.st_ino;
}

bool log_reader_open(struct log_reader *reader, uint64_t lines)
{
    for (unsigned number = 0; number < FILES_MAX; number++) {
        int fd = open_number(reader, number);
        if (fd < 0 && number > 0) break;
        if (fd < 0) continue;
        /* It was rotated between the two looks. */
        if (reader->files->len > 0 && is_same_file(fd, g_array_index(reader->files, int, 0)))
            close(fd);
        else g_array_prepend_val(reader->files, fd);
    }
    if (reader->files->len == 0) return false;
    struct log_tail tail = log_tail_find(reader->files, &reader->options.filter, lines);
    for (guint older = 0; older < tail.read.file; older++)
        close(g_array_index(reader->files, int, older));
    if (tail.read.file > 0) g_array_remove_range(reader->files, 0, tail.read.file);
    reader->offset = tail.read.offset;
    reader->end = tail.end;
    reader->from = (struct log_place){tail.from.file - tail.read.file, tail.from.offset};
    return true;
}

/* Somebody has cut the file, which begins anew. */
static bool was_cut(struct log_reader *reader, int fd)
{
    struct stat status;
    if (fstat(fd, &status) != 0 || (uint64_t)status.st_size >= reader->offset) return false;
    reader->offset = 0;
    reader->from = (struct log_place){0, 0};
    g_string_truncate(reader->block, 0);
    return true;
}

/* False at the end of the file. */
static bool read_block(struct log_reader *reader)
{
    if (reader->files->len == 0) return false;
    int fd = g_array_index(reader->files, int, 0);
    bool is_last = !reader->options.follow && reader->files->len == 1;
    uint64_t left = is_last ? reader->end - MIN(reader->end, reader->offset) : BLOCK_BYTES;
    gsize before = reader->block->len, wanted = MIN(left, BLOCK_BYTES);
    if (wanted == 0) return false;
    g_string_set_size(reader->block, before + wanted);
    ssize_t size = pread(fd, reader->block->str + before, wanted, (off_t)reader->offset);
    g_string_set_size(reader->block, before + (size > 0 ? (gsize)size : 0));
    if (size <= 0) return reader->options.follow && was_cut(reader, fd);
    reader->offset += (uint64_t)size;
    return true;
}

/* Has all in this file been written before what was read last? */
static bool is_older(const struct log_reader *reader, int fd)
{
    char mark[LOG_LINE_MARK_MAX];
    struct log_line first;
    ssize_t size = pread(fd, mark, sizeof mark, 0);
    return size > 0 && log_line_read(mark, (size_t)size, &first) > 0 &&
           first.at_ms < reader->last_ms;
}

/* -1: there is none. */
static int open_oldest_unread(const struct log_reader *reader)
{
    int oldest = -1;
    for (unsigned number = 0; number < FILES_MAX; number++) {
        int fd = open_number(reader, number);
        if (fd < 0 && number > 0) break;
        if (fd < 0) continue;
        if (is_older(reader, fd)) {
            close(fd);
            break;
        }
        if (oldest >= 0) close(oldest);
        oldest = fd;
    }
    return oldest;
}

/* At the end of the newest file that is open: which one came after it? -1: none has. */
static int open_newer(const struct log_reader *reader, int current)
{
    int newer = -1;
    for (unsigned number = 0; number < FILES_MAX; number++) {
        int fd = open_number(reader, number);
        if (fd < 0 && number > 0) break;
        if (fd < 0) continue;
        if (is_same_file(fd, current)) {
            close(fd);
            return newer;
        }
        if (newer >= 0) close(newer);
        newer = fd;
    }
    if (newer >= 0) close(newer);
    return open_oldest_unread(reader); /* it was rotated away, or somebody has moved it */
}

/* Goes on to the next file; false when there is none. */
static bool next_file(struct log_reader *reader)
{
    if (reader->files->len < 2) {
        int current = reader->files->len > 0 ? g_array_index(reader->files, int, 0) : -1;
        if (!reader->options.follow) return false;
        int newer = current < 0 ? open_oldest_unread(reader) : open_newer(reader, current);
        if (newer < 0) return false;
        g_array_append_val(reader->files, newer);
        if (current < 0) return true;
    }
    close(g_array_index(reader->files, int, 0));
    g_array_remove_index(reader->files, 0);
    reader->offset = 0;
    if (reader->from.file > 0) reader->from.file -= 1;
    else reader->from.offset = 0;
    g_string_truncate(reader->block, 0); /* what a crash of the machine has cut */
    return true;
}

/* ---------------------------------------------------------------- text */

void log_reader_stop(struct log_reader *reader)
{
    g_atomic_int_set(&reader->stopped, 1);
}

void log_reader_fill(struct log_reader *reader)
{
    reader->at_end = false;
    while (!g_atomic_int_get(&reader->stopped) &&
           reader->ready->len - reader->ready_at < READY_BYTES) {
        if (read_block(reader)) {
            take_apart(reader);
        } else if (!next_file(reader)) {
            reader->at_end = true;
            return;
        }
    }
}

bool log_reader_is_at_end(const struct log_reader *reader)
{
    return reader->at_end;
}

size_t log_reader_take(struct log_reader *reader, char *buffer, size_t size)
{
    size_t taken = MIN(size, reader->ready->len - reader->ready_at);
    memcpy(buffer, reader->ready->str + reader->ready_at, taken);
    reader->ready_at += taken;
    if (reader->ready_at == reader->ready->len) {
        g_string_truncate(reader->ready, 0);
        reader->ready_at = 0;
    }
    return taken;
}
