/* services.h — services as the API shows them. HTTP thread only. */
#ifndef BROOD_HTTP_API_SERVICES_H
#define BROOD_HTTP_API_SERVICES_H

#include "http/core/request.h"

/* Responds with 404, and says so if the name is a child's. */
void services_respond_not_found(struct request *request, const char *name);

#endif
