/* services.h — services as the API shows them. HTTP thread only. */
#ifndef BROOD_HTTP_API_SERVICES_H
#define BROOD_HTTP_API_SERVICES_H

#include "http/request.h"

/* Responds with 404, and says so if the name is a child's. */
void services_respond_not_found(struct request *request, const char *name);

/* Describes the first service after the name `after` (NULL: the first of all) that the caller may
 * read and that matches the request's ?supervisor and ?owner. Returns NULL if there is none, and
 * otherwise a message for message_free. Takes the read lock. */
Brood__Service *services_describe_next(struct request *request, const char *after);

#endif
