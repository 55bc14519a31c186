/* show.h — how services, children, places and events are printed for people. */
#ifndef BROOD_CLI_OUTPUT_SHOW_H
#define BROOD_CLI_OUTPUT_SHOW_H

#include "cli/api.h"
#include "cli/output/columns.h"
#include <glib.h>
#include <stdint.h>

/* Prints the table as wide and as coloured as the terminal allows, and frees it. */
void show_table(struct table *table);
/* Print the document on one line, or as YAML with -o yaml. */
void show_json(const cJSON *json);
void show_json_text(const char *json);

/* A list of the API. */
struct listing {
    const char *path;
    const struct column *columns;
    const char *key;                   /* of the array in a page; NULL: "items" */
    bool problems_first;               /* the order of the table; see sort_problems_first */
    bool (*filter)(const cJSON *item); /* which items are shown; NULL: all */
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

/* Pure. Sorts an array. `compare` receives pointers to two `cJSON *`. */
void sort_items(cJSON *items, GCompareDataFunc compare, const void *data);
/* Pure. Sorts an array of children or nodes: problems first, then by name. */
void sort_problems_first(cJSON *items);
/* Pure. The name of any object of the API; a child has it in its spec, a deployment an id. */
const char *name_of(const cJSON *object);

/* "web: running on n2, pid 4711". */
void show_state_line(const char *name, const cJSON *child);
/* For the members of a group or service. */
extern const struct column place_columns[];
/* Prints the response to GET /v1/names/{name}. */
void show_place(const cJSON *place);
/* Prints all details of a child, with the "usage" that usage_add_to_children may have added. */
void show_child(const cJSON *child);
/* Prints the response to GET /v1/services/{name}/workers/{key}. */
void show_worker(const cJSON *worker);
/* "web: revision 3, 2 of 2 replicas are ready", with advice if it is stopped. */
void show_service_line(const cJSON *service);
/* Prints all details of a service except its replicas. */
void show_service(const cJSON *service);
/* One event on one line; pure: newly allocated, without the line's end. */
char *event_line(const cJSON *event);

/* Pure. "http=31001 admin=31002"; of any object with numbers or texts as values. Newly allocated,
 * "" when it is empty. */
char *pairs_text(const cJSON *object);
/* Pure. The words of an array of texts, with quotes where a shell would need them. Newly allocated.
 */
char *words_text(const cJSON *array);
/* Pure. "5m10s" since a time of the API at `now_ms`; "" where there is none. Newly allocated. */
char *age_text(const char *time, int64_t now_ms);
/* Pure. How long a child has been running; "" in any other state, for which no time is recorded.
 * Newly allocated. */
char *running_text(const cJSON *child, int64_t now_ms);
/* Pure. For a child's or node's state: its colour as an SGR number, and its sort rank, problems
 * first. */
unsigned state_colour(const char *state);
unsigned state_rank(const char *state);

/* "node n1: DETAIL", fit for a terminal; for g_free. */
char *problem_text(const Brood__ClusterProblem *problem);

#endif
