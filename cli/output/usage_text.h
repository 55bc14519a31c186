/* usage_text.h — gets resource usage (GET /v1/usage) and presents it. */
#ifndef BROOD_CLI_OUTPUT_USAGE_TEXT_H
#define BROOD_CLI_OUTPUT_USAGE_TEXT_H

#include "cli/api.h"
#include "cli/output/columns.h"

/* How long a command waits for agents, so that an unreachable one does not delay it noticeably. */
#define USAGE_TIMEOUT_MS 120

struct usage_query {
    const char *node, *name, *service, *about; /* each may be NULL */
    int64_t timeout_ms;                        /* 0: USAGE_TIMEOUT_MS */
};
/* Returns the report, or NULL, as api_decode does. */
Brood__Usage *usage_get_report(struct api *api, const struct usage_query *query,
                               struct api_response *response);

/* Finds the usage of children. Set `api` and `query`, and leave the other members zero. */
struct usage_lookup {
    struct api *api;
    struct usage_query query;
    Brood__Usage *report; /* fetched for the first child that has a process */
    GHashTable *by_name, *hosts;
};
/* The result is borrowed until usage_lookup_finish. It is NULL if the usage is not known. */
const Brood__ChildUsage *usage_lookup_find(struct usage_lookup *lookup, const Brood__Child *child);
/* Warns on stderr of each node of those children that did not respond, and frees the report. */
void usage_lookup_finish(struct usage_lookup *lookup);

/* Pure. Each takes a number, and returns a newly allocated text: "-" if the value is not known. */
char *usage_cpu_text(bool is_known, uint64_t millis);  /* "12.5%"; 100% is one processor */
char *usage_bytes_text(bool is_known, uint64_t bytes); /* "0B", "340KiB", "1.5GiB" */
char *usage_time_text(bool is_known, uint64_t ms);     /* "0.4s", "5m10s" */

/* These add such a text to a table. */
void cell_cpu(struct table *table, bool is_known, uint64_t millis);
void cell_bytes(struct table *table, bool is_known, uint64_t bytes);
void cell_time(struct table *table, bool is_known, uint64_t ms);

#endif
