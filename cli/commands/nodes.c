/* nodes, nodes set, nodes rm, drain, undrain: list the nodes; change, forget or empty one. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/wait/wait.h"
#include <stdio.h>
#include <string.h>

static void add_node(struct table *table, const cJSON *node)
{
    const cJSON *lease = json_member(node, "lease_remaining_ms");
    g_autofree char *labels = pairs_text(json_member(node, "labels"));
    const char *state = json_text(node, "state");
    table_add(table, json_text(node, "name"));
    table_add_coloured(table, state, state_colour(state));
    table_add(table, json_text(node, "address"));
    table_add_format(table, "%.0f", json_number(node, "children"));
    if (cJSON_IsNumber(lease)) table_add_format(table, "%.1fs", lease->valuedouble / 1000);
    else table_add(table, NULL);
    table_add(table, json_true(node, "eligible") ? "yes" : "no");
    table_add(table, labels);
    table_add(table, json_text(node, "containment"));
    table_add(table, json_text(node, "version"));
    table_add(table, json_text(node, "reason"));
}

static void print_nodes(const cJSON *items)
{
    static const char *const headings[] = {"NAME",    "STATE",    "ADDRESS", "CHILDREN",
                                           "LEASE",   "ELIGIBLE", "LABELS",  "CONTAINMENT",
                                           "VERSION", "REASON",   NULL};
    struct table *table = table_new(headings);
    g_autoptr(GPtrArray) nodes = problems_first(items);
    for (guint i = 0; i < nodes->len; i++)
        add_node(table, g_ptr_array_index(nodes, i));
    show_table(table);
}

int nodes_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "[OPTION...]",
                                .summary = "Lists the nodes, problems first."};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    return show_list("/v1/nodes", "items", print_nodes);
}

/* ------------------------------------------------------------------ drain, undrain, rm */

#define TIMEOUT_DEFAULT_MS (5 * 60 * 1000)

static char *option_deadline, *option_timeout;
static gboolean option_wait, option_no_wait;

static const GOptionEntry drain_options[] = {
    {"deadline", 0, 0, G_OPTION_ARG_FILENAME, &option_deadline,
     "Kill children that have not stopped within this time", "DURATION"},
    {"wait", 'w', 0, G_OPTION_ARG_NONE, &option_wait, "Wait until the node is empty (default)",
     NULL},
    {"no-wait", 0, 0, G_OPTION_ARG_NONE, &option_no_wait, "Do not wait for completion", NULL},
    {"timeout", 't', 0, G_OPTION_ARG_FILENAME, &option_timeout,
     "Maximum time to wait (default: 5m)", "DURATION"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

static void print_node(const char *name, const struct reply *reply)
{
    const char *state = json_text(reply->json, "state");
    if (global_options.output == OUTPUT_JSON) printf("%s\n", reply->body);
    else printf("%s: %s\n", name, state == NULL ? "accepted" : state);
}

/* Says which of `moved`, the children that ran on the node, no other node takes. */
static int name_unplaced(struct api *api, const cJSON *moved)
{
    int exit_code = EXIT_DONE;
    const cJSON *child = NULL;
    struct wait wait = wait_for(WAIT_RUNNING, WAIT_PLACE_MS); /* for all of them */
    wait.stable_ms = 0;                                       /* they have a place */
    cJSON_ArrayForEach(child, moved)
    {
        const char *name = name_of(child);
        reply_autoclear struct reply reply = {0};
        /* Those that are starting elsewhere are not waited for. */
        if (!wait_child(api, name, &wait, &reply) && reply.exit_code == EXIT_NOT_PLACED) {
            exit_code = command_fail(EXIT_NOT_PLACED, "%s runs nowhere now: %s", name,
                                     json_text(reply.json, "reason"));
        }
    }
    return exit_code;
}

static int drain(struct api *api, const char *name, const char *body, int64_t timeout_ms)
{
    g_autofree char *there = api_path("/v1/children?node=", name, "");
    g_autofree char *path = api_path("/v1/nodes/", name, "/drain");
    reply_autoclear struct reply children = {0}, reply = {0};
    struct question question = {.method = "POST", .path = path, .body = body};
    int exit_code = EXIT_DONE;
    if (!pages_get(api, there, 0, 0, &children)) {
        exit_code = reply_fail(&children);
    } else if (!api_ask(api, &question, &reply) ||
               (!option_no_wait && !wait_node(api, name, "drained", timeout_ms, &reply))) {
        exit_code = reply_fail(&reply);
    } else {
        print_node(name, &reply);
        fflush(stdout);
        if (!option_no_wait) exit_code = name_unplaced(api, pages_items(&children));
    }
    return exit_code;
}

int drain_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    int64_t deadline_ms = -1, timeout_ms = TIMEOUT_DEFAULT_MS;
    struct command_line line = {
        .usage = "NODE [OPTION...]",
        .summary = "Moves all children off a node and places none there until 'brood undrain'.\n"
                   "If a child fits on no other node, prints its name and exits with 5.",
        .options = drain_options,
        .arguments_min = 1,
        .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (!option_duration("deadline", option_deadline, &deadline_ms) ||
        !option_duration("timeout", option_timeout, &timeout_ms)) {
        return EXIT_USAGE;
    }
    g_autofree char *body =
        deadline_ms < 0 ? NULL
                        : g_strdup_printf("{\"deadline_ms\":%" G_GINT64_FORMAT "}", deadline_ms);
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    return drain(api, line.arguments[0], body, timeout_ms);
}

int undrain_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "NODE",
                                .summary = "Allows children to be placed on a drained node again.",
                                .arguments_min = 1,
                                .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *path = api_path("/v1/nodes/", line.arguments[0], "/undrain");
    reply_autoclear struct reply reply = {0};
    if (api_ask(api, &(struct question){.method = "POST", .path = path}, &reply)) {
        print_node(line.arguments[0], &reply);
        if (global_options.output == OUTPUT_TABLE)
            puts("What was moved away stays where it is now; brood rebalance evens the nodes out.");
    } else {
        exit_code = reply_fail(&reply);
    }
    return exit_code;
}

int nodes_remove_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "NODE",
        .summary =
            "Removes a node that is lost or has left. If its agent starts again, it registers\n"
            "as a new node.",
        .arguments_min = 1,
        .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *path = api_path("/v1/nodes/", line.arguments[0], "");
    reply_autoclear struct reply reply = {0};
    if (!api_ask(api, &(struct question){.method = "DELETE", .path = path}, &reply))
        exit_code = reply_fail(&reply);
    else if (global_options.output == OUTPUT_TABLE) printf("%s: removed\n", line.arguments[0]);
    return exit_code;
}

/* ------------------------------------------------------------------ set */

#define NO_WEIGHT G_MININT

static char **option_labels;
static int option_weight = NO_WEIGHT;

static const GOptionEntry set_options[] = {
    {"label", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &option_labels,
     "A label (repeatable); together they replace all that it has", "KEY=VALUE"},
    {"weight", 0, 0, G_OPTION_ARG_INT, &option_weight,
     "Its share of children, relative to other nodes", "N"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

/* For g_free. */
static char *patch_of_options(void)
{
    cJSON *patch = cJSON_CreateObject(), *labels = cJSON_AddObjectToObject(patch, "labels");
    for (char **label = option_labels; label != NULL && *label != NULL; label++) {
        g_auto(GStrv) pair = g_strsplit(*label, "=", 2);
        cJSON_AddStringToObject(labels, pair[0], pair[1]);
    }
    if (option_weight != NO_WEIGHT) cJSON_AddNumberToObject(patch, "weight", option_weight);
    char *text = cJSON_PrintUnformatted(patch);
    cJSON_Delete(patch);
    return text;
}

int nodes_set_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "NODE [--label KEY=VALUE]... [--weight N]",
        .summary = "Changes the labels or the weight of a node. In a cluster with tokens, the\n"
                   "agent's own settings count only when the node first registers.",
        .options = set_options,
        .arguments_min = 1,
        .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (option_labels == NULL && option_weight == NO_WEIGHT)
        return command_fail(EXIT_USAGE, "give --label or --weight");
    for (char **label = option_labels; label != NULL && *label != NULL; label++)
        if (strchr(*label, '=') == NULL)
            return command_fail(EXIT_USAGE, "--label: '%s' is not of the form KEY=VALUE", *label);
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *path = api_path("/v1/nodes/", line.arguments[0], "");
    g_autofree char *body = patch_of_options();
    reply_autoclear struct reply reply = {0};
    if (!api_ask(api, &(struct question){.method = "PATCH", .path = path, .body = body}, &reply))
        return reply_fail(&reply);
    print_node(line.arguments[0], &reply);
    return exit_code;
}
