/* services.h — services as the API shows them. HTTP thread only. */
#ifndef BROOD_HTTP_API_SERVICES_H
#define BROOD_HTTP_API_SERVICES_H

#include "http/request.h"

/* Responds with 404, and says so if the name is a child's. */
void services_respond_not_found(struct request *request, const char *name);

/* Calls `visit` for each service that the caller may read and that matches the request's
 * ?supervisor and ?owner, in the order of names, from the first after `after` (NULL: all), until it
 * returns false. The message is borrowed. The read lock is held for one service at a time, and not
 * during `visit`. */
typedef bool (*service_message_visitor)(const Brood__Service *service, void *data);
void services_each(struct request *request, const char *after, service_message_visitor visit,
                   void *data);

#endif
