/* show.h — how services, children, places and events are printed for people. */
#ifndef BROOD_CLI_OUTPUT_SHOW_H
#define BROOD_CLI_OUTPUT_SHOW_H

#include "cli/api.h"
#include "cli/output/columns.h"
#include <glib.h>
#include <stdint.h>

/* Prints the table as wide and as coloured as the terminal allows, and frees it. */
void show_table(struct table *table);
/* Prints the result of columns_table in that way. */
void show_rows(const struct columns *columns, const void *items, size_t count);
/* Print the document on one line, or as YAML with -o yaml. */
void show_json(const cJSON *json);
void show_json_text(const char *json);

/* A list of the API. */
struct listing {
    const char *path;
    const struct columns *columns;
    const char *key;                           /* of the array in a page; NULL: "items" */
    const char *(*state_of)(const void *item); /* if set, the table has problems first */
    bool (*filter)(const void *item);          /* which items are shown; NULL: all */
    bool has_specs; /* -o json requests whole specs, so that its output can be applied */
};
/* Gets all pages of the list, and prints it as -o says. Returns the exit code. */
int show_list(struct api *api, const struct listing *listing);
struct invocation;
/* The `run` of a command whose `data` is a struct listing. With an argument, which replaces "{}"
 * in the path, it prints that one object. */
int run_listing(const struct invocation *call);

/* Prints the result of an operation as -o says: the text `json`, the name, or "NAME: OUTCOME".
 * Returns EXIT_DONE. */
int show_outcome(const char *name, const char *json, const char *outcome);
/* The same for a response without a body. The JSON has the name and `action`. */
int show_action(const char *name, const char *action, const char *outcome);

/* Prints one line of a detailed view, fit for a terminal. Prints nothing if the value is empty. */
void show_field(const char *label, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* The name of the child's state, or "asleep"; a static string. */
const char *child_state_text(const Brood__Child *child);
/* "web: running on n2, pid 4711". */
void show_state_line(const char *name, const Brood__Child *child);
/* For the members of a group or service. */
extern const struct columns place_columns;
/* Prints the response to GET /v1/names/{name}. */
void show_place(const Brood__Name *place);
/* Prints all details of a child. `worker`, which describes its key, `url` and `usage` may be NULL.
 */
void show_child(const Brood__Child *child, const Brood__Worker *worker, const char *url,
                const Brood__ChildUsage *usage);
/* "web: release 3, 2 of 2 replicas are ready", with advice if it is stopped. */
void show_service_line(const Brood__Service *service);
/* Prints all details of a service except its replicas. */
void show_service(const Brood__Service *service);
/* One event on one line; pure: newly allocated, without the line's end. */
char *event_line(const Brood__Event *event);

/* Pure. How long a child has been running; "" in any other state, for which no time is recorded.
 * Newly allocated. */
char *running_text(const Brood__Child *child, int64_t now_ms);
/* Pure. For a child's or node's state: its colour as an SGR number, and its sort rank, problems
 * first. */
unsigned state_colour(const char *state);
unsigned state_rank(const char *state);

/* "node n1: DETAIL", fit for a terminal; for g_free. */
char *problem_text(const Brood__ClusterProblem *problem);

/* Prints the cluster's backup policy and API names. */
void show_server_settings(const Brood__Cluster *cluster);

#endif
