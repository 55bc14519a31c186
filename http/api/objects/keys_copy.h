/* keys_copy.h — copies the keys of an on-demand service, which may have been removed, to another.
 * HTTP thread only. */
#ifndef BROOD_HTTP_API_OBJECTS_KEYS_COPY_H
#define BROOD_HTTP_API_OBJECTS_KEYS_COPY_H

#include "http/core/request.h"

/* Whether a request for /v1/children/{name}/files has `from`, and names an on-demand service. */
bool keys_copy_is_meant(struct request *request);
/* Copies one batch of the keys after `cursor`, and responds with the outcome. */
void keys_copy(struct request *request);

#endif
