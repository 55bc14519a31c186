/* object_transfer.h — what the routes for objects share. */
#ifndef BROOD_HTTP_API_OBJECTS_OBJECT_TRANSFER_H
#define BROOD_HTTP_API_OBJECTS_OBJECT_TRANSFER_H

#include "controlplane/objects/object_store.h"
#include "http/core/request.h"

/* Turns an error of the object store into the API's: 404 for a missing object, 410 for a damaged
 * one, and 503 for whatever may pass. Returns false. Any thread. */
bool object_fault_set(struct fault *fault, const GError *error);

/* Responds with the plaintext of a blob's object. HTTP thread only. */
void object_send_blob(struct request *request, const struct object_name *name);
/* Responds with the plaintext of a content's links, newest first. Each follows its size, which is a
 * little-endian number of 8 bytes. HTTP thread only. */
void object_send_chain(struct request *request, const char *child, uint64_t files_id,
                       uint64_t content_id);

#endif
