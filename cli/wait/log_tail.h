/* log_tail.h — prints each line of a log once, even across the loss of a server.
 * Lines arrive with their position, and a broken stream resumes at the last one. Several lines may
 * share a position, so those already printed are counted and skipped. */
#ifndef BROOD_CLI_WAIT_LOG_TAIL_H
#define BROOD_CLI_WAIT_LOG_TAIL_H

#include <glib.h>

#define LOG_POSITION_SIZE 128     /* "EPOCH.MS", or "NAME:EPOCH.MS" in merged output */
#define LOG_TAIL_ALL 1000000      /* the maximum that a server accepts */
#define LOG_RESUME_LIMIT_MS 30000 /* how long to retry while no server responds */
#define LOG_RESUME_PAUSE_MS 300

/* All zeros is a tail that has printed nothing. */
struct log_tail {
    GQueue cursors;               /* one for each child; the one that wrote last comes first */
    char mark[LOG_POSITION_SIZE]; /* the part of a position received so far */
    size_t mark_size;
    bool in_line, hidden;
    GString *collected; /* borrowed; unless it is NULL, it gets the output instead of stdout */
};
void log_tail_clear(struct log_tail *tail);
#define log_tail_autoclear __attribute__((cleanup(log_tail_clear)))

/* The headers of a request that follows, NULL-terminated. They ask for keep-alives: a stream that a
 * proxy closes before its first line has no position at which to resume. */
extern const char *const log_tail_headers[];

/* Has it shown anything? */
bool log_tail_has_begun(const struct log_tail *tail);
/* The path of the next request: `path`, which has a query, plus the resume position. Newly
 * allocated. */
char *log_tail_path(const struct log_tail *tail, const char *path);
/* For api_stream; `data` is the tail. */
void log_tail_feed(const char *bytes, size_t size, void *data);
/* Call this when the response was interrupted. A partial line is received again in full. */
void log_tail_begin_again(struct log_tail *tail);

#endif
