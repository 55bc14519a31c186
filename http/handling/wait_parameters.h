/* wait_parameters.h — reads ?wait, ?timeout_ms and ?stable_ms. HTTP thread only. */
#ifndef BROOD_HTTP_HANDLING_WAIT_PARAMETERS_H
#define BROOD_HTTP_HANDLING_WAIT_PARAMETERS_H

#include "http/core/request.h"

/* A process that exits sooner has failed to start, for example because of a wrong setting. */
#define STABLE_DEFAULT_MS 1000

struct wait_parameters {
    enum goal goal;
    uint64_t timeout_ms, stable_ms;
};

/* Applies the defaults of request->goal. Returns false after responding with a problem. */
bool wait_parameters_read(struct request *request, struct wait_parameters *wait);
/* Only validates them, if the route has a goal. request_write does so before it writes. */
bool wait_check(struct request *request);

#endif
