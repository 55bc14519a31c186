/* route_advice.h — the errors for requests that match no route. They name the route that the
 * client probably means. Pure. */
#ifndef BROOD_HTTP_CORE_ROUTE_ADVICE_H
#define BROOD_HTTP_CORE_ROUTE_ADVICE_H

#include "http/core/routing.h"

/* Sets FAULT_NOT_FOUND, and returns false. `raw` is the target as the client has sent it. */
bool route_advice_not_found(const struct route_list *routes, const struct target *target,
                            const char *raw, struct fault *fault);
/* Sets FAULT_NOT_ALLOWED, and returns false. `allow` lists the methods that the path has. */
bool route_advice_not_allowed(const struct route_list *routes, const struct target *target,
                              const char *method, const char *allow, struct fault *fault);

#endif
