/* erasure.h — tells whether purged files are gone from every place that may have had them
 * (docs/design/files.md#erasing). The places report that themselves, so only the leader knows. HTTP
 * thread only. */
#ifndef BROOD_HTTP_API_ERASURE_H
#define BROOD_HTTP_API_ERASURE_H

#include "http/core/request.h"

/* Makes a verdict that was reached pending again while a place has yet to confirm the purges up to
 * the index `since`. Adds a warning for each place that cannot be asked. The caller holds the read
 * lock. */
void erasure_evaluate(struct http_thread *thread, const struct state *state, uint64_t since,
                      Brood__Verdict *verdict);

#endif
