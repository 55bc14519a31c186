/* log_source.h — reads one child's output from the agents that have it, into a bounded buffer. HTTP
 * thread only.
 *
 * A source that follows goes from node to node. An agent ends its response when an epoch has ended
 * and all of its output is sent; the source then reads the next epoch from its first line. */
#ifndef BROOD_HTTP_API_LOG_SOURCE_H
#define BROOD_HTTP_API_LOG_SOURCE_H

#include "http/api/log_places.h"
#include "http/core/request.h"

struct log_position {
    uint64_t epoch; /* 0: no position */
    uint64_t ms;    /* when the line ended, since 1970 on the clock of its node */
};

/* What all sources of one request share. It must outlive them. */
struct log_query {
    struct request *request;
    const char *stream; /* "stdout", "stderr" or "both" */
    uint64_t tail;      /* lines */
    uint64_t epoch;     /* only this one; 0: the current one, and with `follow` the later ones */
    const char *node;   /* only this one, without `follow`; may be NULL */
    uint64_t since_ms;  /* only lines that ended then or later, on the clock of their node */
    bool previous;      /* only log_previous_process, without `follow` */
    uint64_t first_epoch, last_epoch; /* only those of a rollout; both 0: no such limit */
    bool follow, timestamps, positions, incarnations;
    bool whole_lines; /* an unfinished last line gets a newline */
    /* Called from the loop when a source has begun, or has more output. */
    request_step *on_output;
    /* Called from the loop when an agent's response has ended. It may free the source. */
    request_step *on_end;
};

struct log_source {
    const struct log_query *query;
    char *name;
    uint64_t created;   /* see log_first_epoch; 0: it has been removed */
    bool begun;         /* the first agent has accepted the request */
    struct fault fault; /* why it has not; code FAULT_NONE until that is known */
    bool idle;          /* the child has completed or failed, and all its output has arrived */
    bool over;          /* no more output will arrive */
    bool broken;        /* over, and the output is incomplete */

    /* Private to log_source.c. */
    struct client_call *call;
    char *node, *path; /* of the request to the agent */
    uint64_t epoch;    /* the last one that it covers */
    GString *buffer;
    size_t taken;      /* bytes of `buffer` */
    bool may_be_empty; /* no output is not an error */
    bool received;     /* output has arrived from this agent */
    bool in_line;      /* that output ends within a line */
    bool paused;       /* the buffer is full */
    bool lost;         /* the connection broke: the agent returns, or the child runs elsewhere */
    bool moved;        /* the child has moved on, so only the remaining output is read */
    bool deferred;   /* the request is sent at `retry_ms`, because the client had no room for it */
    bool connecting; /* it holds one of SHARE_AGENT_HANDSHAKES */
    unsigned refusals; /* by the agent, in a row */
    uint64_t retry_ms, heard_ms;
};

/* A source that follows the child from its first epoch, unless log_source_seek is called. */
struct log_source *log_source_new(const struct log_query *query, const char *name,
                                  uint64_t created);
/* Cancels its request, without a callback. */
void log_source_free(struct log_source *source);

/* Requests the existing output: from the position if there is one, otherwise the query's tail.
 * Returns false if no known node has run the child, or its `previous` process. The caller holds the
 * read lock. */
bool log_source_seek(struct log_source *source, const struct state *state,
                     struct log_position from);
/* The same for the output of a rollout, whose last epoch so far is at `place`. Of a removed child,
 * only that epoch is read. */
void log_source_seek_place(struct log_source *source, const struct state *state,
                           const struct log_place *place, struct log_position from);
/* For a source that follows: ignores the epochs up to this index. Instead of a seek. */
void log_source_skip(struct log_source *source, uint64_t index);
/* Whether all output up to the end of this epoch has been read and consumed. */
bool log_source_has_read(const struct log_source *source, uint64_t epoch);
/* Continues with the next epoch, reconnects, or gives up a silent agent. Call it with the read lock
 * after `on_end`, after a change of the child, and at the returned time, which is on the thread's
 * clock (UINT64_MAX: never). */
uint64_t log_source_advance(struct log_source *source, const struct state *state);

/* The output that has not been consumed, followed by a NUL. Valid until the loop runs. */
const char *log_source_peek(const struct log_source *source, size_t *size);
void log_source_consume(struct log_source *source, size_t size);

#endif
