/* child_metrics.h — /metrics?children: how each child is, in Prometheus' text form. */
#ifndef BROOD_HTTP_API_CHILD_METRICS_H
#define BROOD_HTTP_API_CHILD_METRICS_H

#include "http/request.h"

/* Appends two lines for each child. Takes the read lock for a part of them at a time. */
void child_metrics_append(GString *out, struct request *request);

#endif
