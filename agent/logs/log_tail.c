#include "agent/logs/log_tail.h"
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define BLOCK_BYTES (64u * 1024)
/* So far back the beginning of a line is looked for that has others in between. */
#define LOOK_BACK_BYTES (256u * 1024)

/* Goes from line to line, backwards. A file that is cut meanwhile has less to say. */
struct scan {
    const GArray *files;
    struct log_place at; /* before this place nothing was looked at yet */
    uint64_t bytes_left; /* to look at */
    uint64_t begin;      /* of `block`, in the file of `at` */
    size_t size;
    char block[BLOCK_BYTES];
};

/* Where the last newline before `end` is; 0: there is none. */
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

/* To the end of the last whole line of a file. */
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

/* To the line before that passes the filter; false when there is none, or it has looked at enough.
 */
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

/* Of each stream, the line that comes next. */
struct next {
    bool known;
    struct log_line line;
};

/* Is this the end of what a reader takes for one line? */
static bool is_end(const struct log_line *line, const struct next next[static 2])
{
    if (line->stream == LOG_BROOD || !line->continued) return true;
    const struct next *after = &next[line->stream];
    return !after->known || after->line.epoch != line->epoch ||
           after->line.incarnation != line->incarnation;
}

static void remember(const struct log_line *line, struct next next[static 2])
{
    if (line->stream == LOG_BROOD) /* what was not at its end before it will never be */
        next[LOG_STDOUT].known = next[LOG_STDERR].known = false;
    else next[line->stream] = (struct next){true, *line};
}

/* A line that ends behind `from` may have begun long before it, with those of the other stream in
 * between. */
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

struct log_tail log_tail_find(const GArray *files, const struct log_filter *filter, uint64_t lines)
{
    struct log_tail tail = {.end = 0};
    struct next next[2] = {{.known = false}};
    struct log_line line;
    if (files->len == 0) return tail;
    struct scan *scan = g_new(struct scan, 1);
    scan->files = files;
    scan->bytes_left = UINT64_MAX;
    enter(scan, files->len - 1);
    tail.end = scan->at.offset;
    struct log_place from = scan->at;
    while (step_back(scan, filter, &line)) {
        if (is_end(&line, next) && lines-- == 0) {
            tail.from = from;
            tail.read = find_beginning(scan, from, filter, next);
            break;
        }
        remember(&line, next);
        from = scan->at;
    }
    g_free(scan);
    return tail;
}
