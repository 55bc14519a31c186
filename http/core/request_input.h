/* request_input.h — validates the query parameters and the body of a request. HTTP thread only. */
#ifndef BROOD_HTTP_CORE_REQUEST_INPUT_H
#define BROOD_HTTP_CORE_REQUEST_INPUT_H

#include "http/core/request.h"

/* Reads an RFC 3339 time as milliseconds since 1970; `*at_ms` is unchanged if the parameter is
 * absent. Returns false after responding with a problem. */
bool request_time(struct request *request, const char *name, uint64_t *at_ms);
/* As target_flag and target_number; false after responding with a problem. */
bool request_flag(struct request *request, const char *name, bool *value);
bool request_number(struct request *request, const char *name, uint64_t min, uint64_t max,
                    uint64_t *value);

/* Sets request->upload.max_bytes for the route, and checks the announced size and type of the
 * body. Returns false with a fault, without responding. */
bool request_check_body_headers(struct request *request, struct fault *fault);

/* Reads the body as a message of `type`; no body is treated as {}. NULL after responding with a
 * problem. The caller frees it with message_free. */
void *request_decode(struct request *request, const ProtobufCMessageDescriptor *type);

/* The same for what another part of brood sends: see json_decode_tolerant. */
void *request_decode_tolerant(struct request *request, const ProtobufCMessageDescriptor *type);

/* Like request_decode, for a PATCH. It refuses a field that is null, which one client would send to
 * keep a value and another to remove it. A message cannot tell an empty list or map from an absent
 * one, so on success `*fields` is set to the body, for cJSON_Delete. `fields` may be NULL. */
void *request_decode_patch(struct request *request, const ProtobufCMessageDescriptor *type,
                           cJSON **fields);

/* The body as a tree for cJSON_Delete; a missing body is an error. NULL after responding with a
 * problem. */
cJSON *request_parse_body(struct request *request);

/* Calls document_read for the body, which is JSON or YAML; a missing body is an error. */
cJSON *request_read_document(struct request *request, const struct reader_shape *shape,
                             GArray *diagnostics);

/* Reads the body as a spec of `type`, and validates it with `check`, which may be called repeatedly
 * (see diagnostics_find). Returns false after responding with all errors. */
bool request_read_spec(struct request *request, const ProtobufCMessageDescriptor *type,
                       diagnostics_check *check, void *data);

/* For what takes no body: nothing, or {}. False after responding with a problem. */
bool request_check_empty(struct request *request);

#endif
