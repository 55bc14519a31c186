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
/* As api_get. */
bool usage_get_report(struct api *api, const struct usage_query *query,
                      struct api_response *response);

/* Gives each of `children`, an array of the API's children, the member "usage" if its usage is
 * known. Warns on stderr of each of their nodes that did not respond. */
void usage_add_to_children(struct api *api, const struct usage_query *query, cJSON *children);

/* The same for one child at a time. Set `api` and `query`, and leave the other members zero. */
struct usage_lookup {
    struct api *api;
    struct usage_query query;
    struct api_response report; /* fetched for the first child that has a process */
    GHashTable *by_name, *hosts;
};
void usage_lookup_add(struct usage_lookup *lookup, cJSON *child);
/* Prints the warnings, and frees the report. */
void usage_lookup_finish(struct usage_lookup *lookup);

/* Pure. Each takes a number, and returns a newly allocated text: "-" if the value is not known. */
char *usage_cpu_text(const cJSON *millis);  /* "12.5%"; 100% is one processor */
char *usage_bytes_text(const cJSON *bytes); /* "0B", "340KiB", "1.5GiB" */
char *usage_time_text(const cJSON *ms);     /* "0.4s", "5m10s" */

cell_function cell_cpu, cell_bytes, cell_time;

#endif
