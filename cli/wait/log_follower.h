/* log_follower.h — prints each line of a log once, even across the loss of a server.
 * Lines arrive with their position, and a broken stream resumes at the last one. Several lines may
 * share a position, so those already printed are counted and skipped. */
#ifndef BROOD_CLI_WAIT_LOG_FOLLOWER_H
#define BROOD_CLI_WAIT_LOG_FOLLOWER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#define LOG_POSITION_SIZE 48      /* "EPOCH.MS" */
#define LOG_TAIL_ALL 1000000      /* the maximum that a server accepts */
#define LOG_RESUME_LIMIT_MS 30000 /* how long to retry while no server responds */
#define LOG_RESUME_PAUSE_MS 300

struct log_follower {
    /* Receives the output in parts that are not empty and end at the end of a line at the latest.
     * NULL: it goes to stdout. */
    void (*on_text)(const char *bytes, size_t size, void *data);
    void *data;
    char position[LOG_POSITION_SIZE]; /* of the last line that was begun; "": of none */
    unsigned lines;                   /* lines printed with that position */
    unsigned again;                   /* of those, how many are still to be skipped */
    char mark[LOG_POSITION_SIZE];     /* the part of a position received so far */
    size_t mark_size;
    bool in_line, hidden;
};

/* The headers of a request that follows, NULL-terminated. They ask for keep-alives: a stream that a
 * proxy closes before its first line has no position at which to resume. */
extern const char *const log_follower_headers[];

/* Has it shown anything? */
bool log_follower_has_begun(const struct log_follower *follower);
/* The path of the next request: `path`, which has a query, plus the resume position. Newly
 * allocated. */
char *log_follower_path(const struct log_follower *follower, const char *path);
/* For api_stream; `data` is the follower. */
void log_follower_feed(const char *bytes, size_t size, void *data);
/* Call this when the response was interrupted. A partial line is received again in full. */
void log_follower_begin_again(struct log_follower *follower);

#endif
