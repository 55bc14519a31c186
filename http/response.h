/* response.h — the answers: JSON, problem documents, and the headers that all of them carry. HTTP
 * thread only. */
#ifndef BROOD_HTTP_RESPONSE_H
#define BROOD_HTTP_RESPONSE_H

#include "http/request.h"
#include "raft_fsm/state.h"

/* JSON text, taken over (g_free). With request->etag set it carries an ETag, and a read whose
 * If-None-Match names it is 304. */
void response_json(struct request *request, unsigned status, char *text, size_t size);
/* A message as JSON. */
void response_message(struct request *request, unsigned status, const ProtobufCMessage *message);
/* JSON text that belongs to `child`, whose reference is taken over. */
void response_child_text(struct request *request, unsigned status, struct child_record *child,
                         const char *text, size_t size);
/* No body: 204, or 304. */
void response_empty(struct request *request, unsigned status);
/* Text of any type, taken over. */
void response_text(struct request *request, unsigned status, const char *type, char *text,
                   size_t size);

void response_fault(struct request *request, const struct fault *fault);
/* With one more member, such as the child that has the name; `value` is JSON text. */
void response_fault_with(struct request *request, const struct fault *fault, const char *member,
                         const char *value);
/* Makes the fault on the way. */
void response_problem(struct request *request, enum fault_code code, const char *field,
                      const char *format, ...) __attribute__((format(printf, 4, 5)));

/* A response that `request_answer` takes, with the headers that all have; for those who make their
 * own. */
void response_add_headers(struct request *request, struct MHD_Response *response);

/* Makes the answer to HEAD of what would be a stream: libmicrohttpd 0.9.75 ends that with a last
 * chunk, which the client takes for the beginning of its next answer. */
void response_leave_stream_out(struct request *request);

#endif
