/* keys.h — finds the key that a request's path names. HTTP thread only. */
#ifndef BROOD_HTTP_API_KEYS_H
#define BROOD_HTTP_API_KEYS_H

#include "http/core/request.h"

/* Returns the worker of /v1/services/{name}/workers/{key}, awake or asleep, for child_unref.
 * Returns NULL with a fault if there is none, or if the caller lacks the route's right for its
 * service. The caller holds the read lock. */
struct child_record *keys_find(const struct request *request, const struct state *state,
                               struct fault *fault);

#endif
