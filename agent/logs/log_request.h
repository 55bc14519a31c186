/* log_request.h — one request for a child's output: inside of agent_http.c. Loop thread only. */
#ifndef BROOD_AGENT_LOGS_LOG_REQUEST_H
#define BROOD_AGENT_LOGS_LOG_REQUEST_H

#include "agent/logs/log_reader.h"
#include "agent/logs/logs.h"
#include <microhttpd.h>
#include <stdbool.h>
#include <uv.h>

struct log_request;
/* What was asked for; NULL with a sentence in `*fault` when it makes no sense. */
struct log_request_query {
    struct log_reader_options options;
    uint64_t tail;
};
bool log_request_parse(struct MHD_Connection *connection, struct log_request_query *query,
                       const char **fault, const char **field);

struct log_request_hooks {
    void *data;
    void (*wake)(void *data); /* the connection has been resumed */
    /* Will this epoch of the name, and those before it, write nothing more here? */
    bool (*is_over)(const char *name, uint64_t epoch, void *data);
};

/* Suspends the connection while another thread reads: nothing here waits for a disk. Who follows up
 * to an epoch comes to the end when that is over, and has then got all. Copies `hooks`. */
struct log_request *log_request_open(uv_loop_t *loop, struct MHD_Connection *connection,
                                     struct logs *logs, const char *name,
                                     const struct log_request_query *query,
                                     const struct log_request_hooks *hooks);
bool log_request_is_ready(const struct log_request *request);
/* Once it is ready: is there any output of the name? */
bool log_request_has_found(const struct log_request *request);
/* Queues the answer. */
enum MHD_Result log_request_answer(struct log_request *request);
/* Has its client gone while it waits? Then it ends. */
void log_request_check(struct log_request *request);
/* No more waiting: it ends at what there is. A follower's answer is cut, for there may be more. */
void log_request_end(struct log_request *request);
/* The connection is over. Freed now, or when its thread is done. */
void log_request_close(struct log_request *request);

#endif
