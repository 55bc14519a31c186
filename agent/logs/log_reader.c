#include "agent/logs/log_reader.h"
#include "agent/logs/log_file.h"
#include "lib/model/json/json.h"
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILES_MAX 1000u
#define BLOCK_BYTES (64u * 1024)
#define READY_BYTES (256u * 1024)     /* of read-ahead */
#define LINE_BYTES (64u * 1024)       /* a longer line is shown before it has ended */
#define LOOK_BACK_BYTES (256u * 1024) /* for the first piece of a line */
#define FOREIGN_BYTES (1024L * 1024)  /* this much without a newline: not a brood log */

enum { NO_STREAM = -1 };

struct log_place {
    guint file; /* in `files` */
    uint64_t offset;
};

/* A line that comes in pieces. */
struct open_line {
    struct log_line first; /* its first piece */
    GString *text;         /* what was not shown yet */
    bool begun;
    bool shown;  /* a part of it was */
    bool hidden; /* so far, it ends before the first line that was asked for */
};

struct log_reader {
    char *directory;
    struct log_reader_options options;
    GArray *files;         /* int: open descriptors, oldest first; the first one is being read */
    uint64_t offset;       /* in the first file */
    uint64_t end;          /* in the last file, unless following */
    struct log_place from; /* lines that end before this are not shown */
    uint64_t last_ms;      /* when the last line that was read was written */
    GString *block;        /* read, not yet split into lines */
    GString *ready;        /* text that waits for a buffer */
    size_t ready_at;       /* so much of it has been copied out */
    struct open_line lines[3]; /* one of each stream */
    int within;                /* the stream whose unfinished line ends `ready`, or NO_STREAM */
    bool at_end;
    gint stopped; /* atomic: the output is no longer needed */
};

static void close_file(void *fd)
{
    close(*(int *)fd);
}

struct log_reader *log_reader_new(const char *directory, const struct log_reader_options *options)
{
    struct log_reader *reader = g_new0(struct log_reader, 1);
    reader->directory = g_strdup(directory);
    reader->options = *options;
    reader->files = g_array_new(FALSE, FALSE, sizeof(int));
    g_array_set_clear_func(reader->files, close_file);
    reader->block = g_string_new(NULL);
    reader->ready = g_string_new(NULL);
    for (size_t i = 0; i < G_N_ELEMENTS(reader->lines); i++)
        reader->lines[i].text = g_string_new(NULL);
    reader->within = NO_STREAM;
    return reader;
}

void log_reader_free(struct log_reader *reader)
{
    g_array_free(reader->files, TRUE);
    for (size_t i = 0; i < G_N_ELEMENTS(reader->lines); i++)
        g_string_free(reader->lines[i].text, TRUE);
    g_string_free(reader->block, TRUE);
    g_string_free(reader->ready, TRUE);
    g_free(reader->directory);
    g_free(reader);
}

/* ---------------------------------------------------------------- lines */

/* Breaks an unfinished line of the other stream first. */
static void show_text(struct log_reader *reader, int stream)
{
    struct open_line *line = &reader->lines[stream];
    if (reader->within != stream) {
        if (reader->within != NO_STREAM) g_string_append_c(reader->ready, '\n');
        if (reader->options.incarnations) {
            g_string_append_printf(reader->ready, "%" G_GUINT64_FORMAT ".%u ", line->first.epoch,
                                   line->first.incarnation);
        }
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

/* A line does not continue in another process, nor across lost output. */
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

static void append_piece(struct log_reader *reader, const struct log_line *piece, const char *text,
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

/* Consumes the complete lines in `block`. */
static void parse_block(struct log_reader *reader)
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
            append_piece(reader, &piece, at + mark, (size_t)(newline - at) - mark, hidden);
        at = newline + 1;
    }
    if (end - at > FOREIGN_BYTES) at = end;
    g_string_erase(reader->block, 0, at - reader->block->str);
}

/* ---------------------------------------------------------------- the last lines */

/* Reads lines backwards. Not by mmap, which raises SIGBUS if a file is truncated meanwhile. */
struct scan {
    const GArray *files;
    struct log_place at; /* before this place nothing was scanned yet */
    uint64_t bytes_left; /* to scan */
    uint64_t begin;      /* of `block`, in the file of `at` */
    size_t size;
    char block[BLOCK_BYTES];
};

/* The offset after the last newline before `end`; 0 if there is none. */
static uint64_t newline_before(struct scan *scan, uint64_t end)
{
    int fd = g_array_index(scan->files, int, scan->at.file);
    while (end > 0) {
        if (end <= scan->begin || end > scan->begin + scan->size) {
            scan->begin = end > BLOCK_BYTES ? end - BLOCK_BYTES : 0;
            ssize_t size = pread(fd, scan->block, (size_t)(end - scan->begin), (off_t)scan->begin);
            scan->size = size > 0 ? (size_t)size : 0;
            if (scan->begin + scan->size < end) end = scan->begin + scan->size;
        }
        size_t length = end > scan->begin ? (size_t)(end - scan->begin) : 0;
        const char *newline = length > 0 ? memrchr(scan->block, '\n', length) : NULL;
        if (newline != NULL) return scan->begin + (uint64_t)(newline - scan->block) + 1;
        end = scan->begin;
    }
    return 0;
}

/* Seeks to the end of the last complete line of a file. */
static void enter(struct scan *scan, guint file)
{
    struct stat status;
    scan->at.file = file;
    scan->size = 0;
    int fd = g_array_index(scan->files, int, file);
    uint64_t size = fstat(fd, &status) == 0 ? (uint64_t)status.st_size : 0;
    scan->at.offset = newline_before(scan, size);
}

static bool read_line(const struct scan *scan, struct log_line *line)
{
    char mark[LOG_LINE_MARK_MAX];
    uint64_t behind = scan->begin + scan->size;
    if (scan->at.offset >= scan->begin && scan->at.offset + sizeof mark <= behind)
        return log_line_read(scan->block + (scan->at.offset - scan->begin), sizeof mark, line) > 0;
    int fd = g_array_index(scan->files, int, scan->at.file);
    ssize_t size = pread(fd, mark, sizeof mark, (off_t)scan->at.offset);
    return size > 0 && log_line_read(mark, (size_t)size, line) > 0;
}

/* Seeks to the previous line that passes the filter; false if there is none within `bytes_left`. */
static bool step_back(struct scan *scan, const struct log_filter *filter, struct log_line *line)
{
    for (;;) {
        while (scan->at.offset == 0) {
            if (scan->at.file == 0) return false;
            enter(scan, scan->at.file - 1);
        }
        uint64_t behind = scan->at.offset;
        scan->at.offset = newline_before(scan, behind - 1);
        if (scan->bytes_left < behind - scan->at.offset) return false;
        scan->bytes_left -= behind - scan->at.offset;
        if (read_line(scan, line) && log_filter_passes(filter, line)) return true;
    }
}

/* The piece that follows the scan's position, in one stream. */
struct next {
    bool known;
    struct log_line line;
};

/* Whether this piece ends a line as the reader shows it. */
static bool is_end(const struct log_line *line, const struct next next[static 2])
{
    if (line->stream == LOG_BROOD || !line->continued) return true;
    const struct next *after = &next[line->stream];
    return !after->known || after->line.epoch != line->epoch ||
           after->line.incarnation != line->incarnation;
}

static void remember(const struct log_line *line, struct next next[static 2])
{
    if (line->stream == LOG_BROOD) /* no line continues across a loss */
        next[LOG_STDOUT].known = next[LOG_STDERR].known = false;
    else next[line->stream] = (struct next){true, *line};
}

/* A line that ends after `from` may have begun long before it. */
static struct log_place find_beginning(struct scan *scan, struct log_place from,
                                       const struct log_filter *filter, struct next next[static 2])
{
    struct log_place read = from;
    struct log_line line;
    bool open[] = {filter->standard_output, filter->standard_error};
    scan->at = from;
    scan->size = 0;
    scan->bytes_left = LOOK_BACK_BYTES;
    while ((open[0] || open[1]) && step_back(scan, filter, &line) && line.stream != LOG_BROOD) {
        if (!open[line.stream]) continue;
        open[line.stream] = line.continued && (!next[line.stream].known || !is_end(&line, next));
        if (open[line.stream]) read = scan->at;
        remember(&line, next);
    }
    return read;
}

/* Sets `from` and `end` around the last `lines` lines; returns where reading must begin. */
static struct log_place find_tail(struct log_reader *reader, uint64_t lines)
{
    const struct log_filter *filter = &reader->options.filter;
    g_autofree struct scan *scan = g_new0(struct scan, 1);
    scan->files = reader->files;
    scan->bytes_left = UINT64_MAX;
    enter(scan, reader->files->len - 1);
    reader->end = scan->at.offset;
    struct next next[2] = {{.known = false}};
    struct log_line line;
    for (struct log_place from = scan->at; step_back(scan, filter, &line); from = scan->at) {
        if (is_end(&line, next)) {
            if (lines == 0) {
                reader->from = from;
                return find_beginning(scan, from, filter, next);
            }
            lines--;
        }
        remember(&line, next);
    }
    return (struct log_place){0, 0};
}

/* ---------------------------------------------------------------- files */

static bool is_same_file(int fd, int other)
{
    struct stat one, two;
    return fstat(fd, &one) == 0 && fstat(other, &two) == 0 && one.st_dev == two.st_dev &&
           one.st_ino == two.st_ino;
}

/* Opens the files that are newer than `current` (-1: all) and appends them to `files`, oldest
 * first. False if `current` is no longer among the child's files. */
static bool open_newer(struct log_reader *reader, int current)
{
    guint end = reader->files->len;
    for (unsigned number = 0; number < FILES_MAX; number++) {
        g_autofree char *path = log_file_path(reader->directory, number);
        int fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd < 0 && number > 0) break;
        if (fd < 0) continue;
        bool is_current = current >= 0 && is_same_file(fd, current);
        /* A rotation during this loop shows one file under two numbers. */
        bool is_open =
            reader->files->len > end && is_same_file(fd, g_array_index(reader->files, int, end));
        if (is_current || is_open) close(fd);
        else g_array_insert_val(reader->files, end, fd);
        if (is_current) return true;
    }
    return false;
}

bool log_reader_open(struct log_reader *reader, uint64_t lines)
{
    g_assert(reader->files->len == 0);
    open_newer(reader, -1);
    if (reader->files->len == 0) return false;
    struct log_place first = find_tail(reader, lines);
    g_array_remove_range(reader->files, 0, first.file);
    reader->offset = first.offset;
    reader->from.file -= first.file;
    return true;
}

/* Starts over if the file was truncated. */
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
    gsize before = reader->block->len, wanted = (gsize)MIN(left, BLOCK_BYTES);
    if (wanted == 0) return false;
    g_string_set_size(reader->block, before + wanted);
    ssize_t size = pread(fd, reader->block->str + before, wanted, (off_t)reader->offset);
    g_string_set_size(reader->block, before + (size > 0 ? (gsize)size : 0));
    if (size <= 0) return reader->options.follow && was_cut(reader, fd);
    reader->offset += (uint64_t)size;
    return true;
}

/* Whether the file begins before the last line that was read. */
static bool is_older(const struct log_reader *reader, int fd)
{
    char mark[LOG_LINE_MARK_MAX];
    struct log_line first;
    ssize_t size = pread(fd, mark, sizeof mark, 0);
    return size > 0 && log_line_read(mark, (size_t)size, &first) > 0 &&
           first.at_ms < reader->last_ms;
}

/* For a live reader at the end of its last file. False if no file has come after it. */
static bool open_unread(struct log_reader *reader)
{
    GArray *files = reader->files;
    guint count = files->len;
    if (!open_newer(reader, count > 0 ? g_array_index(files, int, 0) : -1)) {
        /* The current file was rotated away or moved. Timestamps show which other files are new. */
        while (files->len > count && is_older(reader, g_array_index(files, int, count)))
            g_array_remove_index(files, count);
    }
    return files->len > count;
}

/* False if there is nothing more to read. A live reader that finds newer files reads the current
 * one once more first: it may have grown just before it was rotated. */
static bool next_file(struct log_reader *reader)
{
    if (reader->files->len < 2) return reader->options.follow && open_unread(reader);
    g_array_remove_index(reader->files, 0);
    reader->offset = 0;
    if (reader->from.file > 0) reader->from.file -= 1;
    else reader->from.offset = 0;
    g_string_truncate(reader->block, 0); /* half a line, left by a crash of the machine */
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
            parse_block(reader);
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

size_t log_reader_copy(struct log_reader *reader, char *buffer, size_t size)
{
    size_t copied = MIN(size, reader->ready->len - reader->ready_at);
    memcpy(buffer, reader->ready->str + reader->ready_at, copied);
    reader->ready_at += copied;
    if (reader->ready_at == reader->ready->len) {
        g_string_truncate(reader->ready, 0);
        reader->ready_at = 0;
    }
    return copied;
}
