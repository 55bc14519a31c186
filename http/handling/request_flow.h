/* request_flow.h — takes a request from its first line through authentication and admission to its
 * handler, and ends it. HTTP thread only. */
#ifndef BROOD_HTTP_HANDLING_REQUEST_FLOW_H
#define BROOD_HTTP_HANDLING_REQUEST_FLOW_H

#include "http/core/request.h"

/* The driver's callbacks (lib/httpd/driver.h); `cls` is the thread, `data` the request. */
void *request_open(void *cls, const char *uri, struct MHD_Connection *connection);
enum MHD_Result request_handle(void *cls, struct MHD_Connection *connection, const char *url,
                               const char *method, const char *version, const char *upload,
                               size_t *upload_size, void **state);
void request_completed(void *cls, struct MHD_Connection *connection, void **state,
                       enum MHD_RequestTerminationCode why);
bool request_disconnected(void *data);

/* Creates a member, for request_free. The carrier and `item` must outlive it. */
struct request *request_new_member(struct request *carrier, const struct batch_item *item);
/* Executes it. The carrier's on_member_response is called once, possibly before this returns. */
void request_start_member(struct request *request);
/* Cancels what the request waits for, counts and audits it, and frees it. */
void request_free(struct request *request);

/* Routes the request once its body is complete, and again after it has waited for a leader. */
void request_dispatch(struct request *request);

/* The server is closing: ends whatever the request waits for. */
void request_abort(struct request *request);

#endif
