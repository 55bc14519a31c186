/* object_transfer.h — what the routes for objects share. */
#ifndef BROOD_HTTP_API_OBJECTS_OBJECT_TRANSFER_H
#define BROOD_HTTP_API_OBJECTS_OBJECT_TRANSFER_H

#include "controlplane/objects/object_store.h"
#include "http/core/request.h"

/* Turns an error of the object store into the API's: 404 for a missing object, 410 for a damaged
 * one, and 503 for whatever may pass. Returns false. Any thread. */
bool object_fault_set(struct fault *fault, const GError *error);

/* Responds with the plaintext of the object. HTTP thread only. */
void object_send_plain(struct request *request, const struct object_name *name);

#endif
