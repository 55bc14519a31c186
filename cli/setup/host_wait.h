/* host_wait.h — the time limit of `brood init` and `brood join`, and what they print while they
 * wait. Blocks; main thread only. */
#ifndef BROOD_CLI_SETUP_HOST_WAIT_H
#define BROOD_CLI_SETUP_HOST_WAIT_H

#include "cli/setup/host.h"

/* The time that remains of --timeout; at least 1 ms. */
int64_t host_time_left_ms(const struct host *host);
/* Prints "SUBJECT: REASON" on stderr, unless a reason that differs only in its numbers has been
 * printed before. The reason may come from an untrusted source. */
void host_print_reason(const struct host *host, const char *subject, const char *reason);
/* Prints why the cluster is unavailable, and pauses before the next attempt. Returns false instead
 * if no time is left for one. */
bool host_await_retry(const struct host *host, const char *reason);

#endif
