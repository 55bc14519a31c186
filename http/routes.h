/* routes.h — the table of all routes. */
#ifndef BROOD_HTTP_ROUTES_H
#define BROOD_HTTP_ROUTES_H

#include "http/core/routing.h"

extern const struct route_list routes;

#endif
