/* response.h — the responses: JSON, problem documents, and the headers that all of them carry. HTTP
 * thread only. */
#ifndef BROOD_HTTP_CORE_RESPONSE_H
#define BROOD_HTTP_CORE_RESPONSE_H

#include "http/core/render.h"
#include "http/core/request.h"
#include "lib/httpd/problem.h"

/* JSON text; takes ownership of it (g_free). With request->response.etag set it carries an ETag,
 * and a read whose If-None-Match names it is 304. */
void response_json(struct request *request, unsigned status, char *text);
/* 200 with a JSON body that several responses share. Takes its own reference. */
void response_shared_json(struct request *request, GBytes *body);
/* A message as JSON. */
void response_message(struct request *request, unsigned status, const ProtobufCMessage *message);
/* An ActionResponse: what a write does, or would do, to the object in the path. */
void response_action(struct request *request, unsigned status, const char *action);
/* The same for a PUT with this result: "create", "update" or "none". */
void response_put_action(struct request *request, unsigned status,
                         const struct apply_result *result);
/* The action of that response; static. */
const char *response_put_action_name(const struct apply_result *result);
/* 204, for a handler or a continuation. */
void response_no_content(struct request *request);
/* write_done callbacks that respond with 202, and with 204. The last gives a dry run the action
 * "delete". */
void response_accepted(struct request *request, struct apply_result *result);
void response_written(struct request *request, struct apply_result *result);
void response_deleted(struct request *request, struct apply_result *result);
/* A child with its ETag. Takes ownership of the view's references. */
void response_child(struct request *request, unsigned status, struct child_view view,
                    child_renderer *render);
/* 200 with a body of unknown length: `reader` gets the request, and is called for up to
 * `block_size` bytes at a time. The caller may still add headers to request->response.handle. */
void response_stream(struct request *request, const char *type, size_t block_size,
                     MHD_ContentReaderCallback reader);
/* No body: 204, or 304. */
void response_empty(struct request *request, unsigned status);
/* Text of any type; takes ownership of it. */
void response_text(struct request *request, unsigned status, const char *type, char *text);

/* The fault of a refused command, with the object concerned as a member of the problem. */
void response_refusal(struct request *request, const struct apply_result *result);
/* Counts a refusal at a limit of this service, which may be NULL. response_refusal does so too. */
void response_count_throttled(struct request *request, const char *service);
/* Returns false, so that a check can end with `return response_fault(…)`. */
bool response_fault(struct request *request, const struct fault *fault);
/* For a caller that adds a member to problem_from_fault, such as the child that has the name. */
void response_problem_document(struct request *request, Brood__Problem problem);
/* fault_set and response_fault in one. */
bool response_problem(struct request *request, enum fault_code code, const char *field,
                      const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Responds with the first of `diagnostics` (diagnostics.h), lists all in "errors", and returns
 * false. */
bool response_diagnostics(struct request *request, const GArray *diagnostics);

/* Sends a response that the caller has built. Takes ownership of `response`. */
void response_send(struct request *request, unsigned status, struct MHD_Response *response);
/* Adds the headers that every response has; for callers of response_send. */
void response_add_headers(struct request *request, struct MHD_Response *response);

/* Replaces a stream by an empty body, for HEAD. libmicrohttpd 0.9.75 would send a final chunk,
 * which the client would read as the start of its next response. */
void response_omit_stream(struct request *request);

#endif
