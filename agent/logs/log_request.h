/* log_request.h — serves one HTTP request for a child's output. Loop thread only. */
#ifndef BROOD_AGENT_LOGS_LOG_REQUEST_H
#define BROOD_AGENT_LOGS_LOG_REQUEST_H

#include "agent/logs/log_reader.h"
#include "agent/logs/logs.h"
#include <microhttpd.h>
#include <uv.h>

struct log_request;
/* The query parameters. If one is invalid, parsing fails and sets `*field` and `*fault` to static
 * strings. */
struct log_request_query {
    struct log_reader_options options;
    uint64_t tail;
};
bool log_request_parse(struct MHD_Connection *connection, struct log_request_query *query,
                       const char **fault, const char **field);

struct log_request_hooks {
    void *data;
    void (*wake)(void *data); /* the connection has been resumed */
    /* Whether this epoch and all earlier epochs of the name have finished writing on this node. */
    bool (*is_over)(const char *name, uint64_t epoch, void *data);
};

/* Suspends the connection while a pool thread reads the files. A request that follows up to an
 * epoch ends when all output of that epoch has been sent. Copies `hooks`. */
struct log_request *log_request_open(uv_loop_t *loop, struct MHD_Connection *connection,
                                     struct logs *logs, const char *name,
                                     const struct log_request_query *query,
                                     const struct log_request_hooks *hooks);
bool log_request_is_ready(const struct log_request *request);
/* Once it is ready: is there any output of the name? */
bool log_request_has_found(const struct log_request *request);
/* Queues the response. */
enum MHD_Result log_request_respond(struct log_request *request);
/* To be called periodically: sends unfinished lines, and notices that the epoch is over. */
void log_request_tick(struct log_request *request);
/* The client has closed its side: ends the request if it only waits for more output. */
void log_request_disconnected(struct log_request *request);
/* Ends the request with what has been read. A live reader's response is aborted, as it is
 * incomplete. */
void log_request_end(struct log_request *request);
/* Call when the connection has closed. Frees the request now, or when its pool thread finishes.
 */
void log_request_close(struct log_request *request);

#endif
