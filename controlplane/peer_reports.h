/* peer_reports.h — what the other servers have last reported about themselves. These facts are not
 * replicated, since that would need the disk that may be full. The servers poll for them
 * (controlplane/server/removal_watch.h) and keep them in memory. Any thread; times are from
 * clock_boot_ms. */
#ifndef BROOD_CONTROLPLANE_PEER_REPORTS_H
#define BROOD_CONTROLPLANE_PEER_REPORTS_H

#include "lib/model/schema/api.pb-c.h"
#include <glib.h>

#define PEER_REPORT_INTERVAL_MS 3000
#define PEER_REPORT_MAX_AGE_MS 15000 /* a few failed requests do not end a problem */

/* Immutable and reference-counted. */
struct peer_report {
    uint64_t server;
    uint64_t sent_ms, received_ms; /* of the request, and of the response */
    uint64_t date_ms;              /* its time of day at `received_ms`, since 1970 */
    int64_t clock_skew_ms;         /* how far its time of day was ahead of this server's */
    uint64_t round_trips_ms[3];    /* of the last polls, the newest first; 0: not known */
    uint64_t certificate_version;  /* see tls_identity.authority_version */
    uint64_t erased_index;         /* of its disk: see object_store_erased_index */
    GPtrArray *problems;           /* Brood__ClusterProblem: those of the server itself */
};
/* The shortest recent round trip, which neither a handshake nor a brief stall affects. */
uint64_t peer_report_round_trip_ms(const struct peer_report *report);
void peer_report_unref(struct peer_report *report);

struct peer_reports;
struct peer_reports *peer_reports_new(void);
void peer_reports_free(struct peer_reports *reports);
/* Replaces the report of the server that sent `view`, its response to GET /v1/cluster?stale.
 * The request was sent at `sent_ms`. Copies what it keeps. */
void peer_reports_put(struct peer_reports *reports, const Brood__Cluster *view, uint64_t sent_ms,
                      uint64_t now_ms);
/* For peer_report_unref. NULL if there is none, or it is older than PEER_REPORT_MAX_AGE_MS. */
struct peer_report *peer_reports_get(struct peer_reports *reports, uint64_t server,
                                     uint64_t now_ms);

/* Returns the time of day of the majority, in ms since 1970: the median of `own_date_ms` and the
 * clocks in the fresh reports. A tie, or a difference of under a minute, gives `own_date_ms`. */
uint64_t peer_reports_date_ms(struct peer_reports *reports, uint64_t own_date_ms, uint64_t now_ms);

#endif
