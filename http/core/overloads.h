/* overloads.h — records which clients have exceeded their share of this server, for its log, its
 * problems and its metrics. Any thread. Times are CLOCK_BOOTTIME in milliseconds. */
#ifndef BROOD_HTTP_CORE_OVERLOADS_H
#define BROOD_HTTP_CORE_OVERLOADS_H

#include <glib.h>
#include <stdint.h>

#define OVERLOADS_METRIC "brood_overload_refusals_total"

struct overloads *overloads_new(void);
void overloads_free(struct overloads *overloads);

/* Counts a refused request or a closed connection. `what` is static, and completes "CLIENT has too
 * many". The number of clients is bounded; a new one replaces the one that was refused least
 * recently. */
void overloads_add(struct overloads *overloads, const char *client, const char *what,
                   uint64_t now_ms);
/* Names the clients that were refused in the last minute, for g_free. NULL if there are none. */
char *overloads_describe(struct overloads *overloads, uint64_t now_ms);
/* The same clients as a list, for g_strfreev. */
char **overloads_list(struct overloads *overloads, uint64_t now_ms);
/* Appends a line of OVERLOADS_METRIC for each client. */
void overloads_append_metric(struct overloads *overloads, GString *out);

#endif
