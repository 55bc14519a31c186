#include "proxy/decide/traffic.h"
#include <glib.h>
#include <inttypes.h>

#define PREFIX "brood_proxy_"
#define DELAY "response_delay_seconds"

static const unsigned bounds_ms[TRAFFIC_BUCKETS] = {5, 25, 100, 250, 1000, 2500, 10000, 60000};

void traffic_count_response(struct traffic *traffic, unsigned status, uint64_t delay_ms)
{
    g_assert(status < TRAFFIC_STATUSES);
    traffic->responses[status]++;
    traffic->count++;
    traffic->total_ms += delay_ms;
    for (unsigned i = 0; i < TRAFFIC_BUCKETS; i++)
        if (delay_ms <= bounds_ms[i]) traffic->buckets[i]++;
}

bool traffic_is_error(unsigned status, enum cause cause)
{
    /* The page that waits for a start has the status 503. */
    if (cause == CAUSE_STARTING) return false;
    return status >= 500 || cause_rows[cause].status >= 500;
}

static void describe(GString *text, const char *name, const char *type, const char *help)
{
    g_string_append_printf(text, "# HELP " PREFIX "%s %s\n", name, help);
    g_string_append_printf(text, "# TYPE " PREFIX "%s %s\n", name, type);
}

static void write_metric(GString *text, const char *name, uint64_t value, const char *help)
{
    describe(text, name, g_str_has_suffix(name, "_total") ? "counter" : "gauge", help);
    g_string_append_printf(text, PREFIX "%s %" PRIu64 "\n", name, value);
}

char *traffic_format(const struct traffic *traffic)
{
    GString *text = g_string_new(NULL);
    write_metric(text, "connections", traffic->connections, "Open connections from clients.");
    write_metric(text, "held_requests", traffic->held, "Requests that wait for a ready process.");
    write_metric(text, "streams", traffic->streams, "Open WebSockets and event streams.");
    write_metric(text, "dropped_connections_total", traffic->dropped_connections,
                 "Connections that were closed because there were too many.");
    write_metric(text, "connect_failures_total", traffic->connect_failures,
                 "Failed attempts to connect to a process.");

    describe(text, "failures_total", "counter",
             "Requests that did not get a program's complete response, by cause.");
    for (enum cause cause = CAUSE_NONE + 1; cause < CAUSES; cause++)
        g_string_append_printf(text, PREFIX "failures_total{cause=\"%s\"} %" PRIu64 "\n",
                               cause_rows[cause].name, traffic->failures[cause]);

    describe(text, "requests_total", "counter",
             "Requests by status; 499 if the client left first.");
    for (unsigned status = 0; status < TRAFFIC_STATUSES; status++)
        if (traffic->responses[status] > 0)
            g_string_append_printf(text, PREFIX "requests_total{code=\"%u\"} %" PRIu64 "\n", status,
                                   traffic->responses[status]);

    describe(text, DELAY, "histogram", "Time from a request to the start of its response.");
    for (unsigned i = 0; i < TRAFFIC_BUCKETS; i++)
        g_string_append_printf(text, PREFIX DELAY "_bucket{le=\"%g\"} %" PRIu64 "\n",
                               bounds_ms[i] / 1000.0, traffic->buckets[i]);
    g_string_append_printf(text, PREFIX DELAY "_bucket{le=\"+Inf\"} %" PRIu64 "\n", traffic->count);
    g_string_append_printf(text, PREFIX DELAY "_sum %.3f\n", (double)traffic->total_ms / 1000);
    g_string_append_printf(text, PREFIX DELAY "_count %" PRIu64 "\n", traffic->count);
    return g_string_free(text, false);
}
