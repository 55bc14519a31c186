/* drain, undrain: a node's children go elsewhere, and no new ones come. nodes rm: it is forgotten.
 */
#include "cli/command.h"
#include "cli/pages.h"
#include "cli/wait.h"
#include <stdio.h>
#include <string.h>

#define TIMEOUT_DEFAULT_MS (5 * 60 * 1000)

static char *option_deadline, *option_timeout;
static gboolean option_wait, option_no_wait;

static const GOptionEntry drain_options[] = {
    {"deadline", 0, 0, G_OPTION_ARG_FILENAME, &option_deadline,
     "Kill what has not stopped after so long", "DURATION"},
    {"wait", 'w', 0, G_OPTION_ARG_NONE, &option_wait, "Wait until nothing runs there (the default)",
     NULL},
    {"no-wait", 0, 0, G_OPTION_ARG_NONE, &option_no_wait, "Return at once", NULL},
    {"timeout", 't', 0, G_OPTION_ARG_FILENAME, &option_timeout, "Wait so long (5m)", "DURATION"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

static char *node_path(const char *name, const char *action)
{
    g_autofree char *part = encoded(name);
    return g_strconcat("/v1/nodes/", part, "/", action, NULL);
}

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
        const char *name = json_text(cJSON_GetObjectItemCaseSensitive(child, "spec"), "name");
        struct reply reply = {0};
        /* Those that are starting elsewhere are not waited for. */
        if (!wait_child(api, name, &wait, &reply) && reply.exit_code == EXIT_NOT_PLACED) {
            exit_code = command_fail(EXIT_NOT_PLACED, "%s runs nowhere now: %s", name,
                                     json_text(reply.json, "reason"));
        }
        reply_clear(&reply);
    }
    return exit_code;
}

static int drain(struct api *api, const char *name, const char *body, int64_t timeout_ms)
{
    g_autofree char *part = encoded(name);
    g_autofree char *there = g_strconcat("/v1/children?node=", part, NULL);
    g_autofree char *path = node_path(name, "drain");
    struct reply children = {0}, reply = {0};
    struct question question = {
        .method = "POST", .path = path, .body = body, .body_size = body == NULL ? 0 : strlen(body)};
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
    reply_clear(&children);
    reply_clear(&reply);
    return exit_code;
}

int drain_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    int64_t deadline_ms = -1, timeout_ms = TIMEOUT_DEFAULT_MS;
    struct command_line line = {
        .usage = "NODE [OPTION...]",
        .summary =
            "Moves a node's children away, and places none there until it is undrained. Ends\n"
            "with 5 when one of them fits on no other node, and names it.",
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
    struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    exit_code = drain(api, line.arguments[0], body, timeout_ms);
    api_close(api);
    return exit_code;
}

int undrain_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "NODE",
                                .summary = "Lets a drained node take children again.",
                                .arguments_min = 1,
                                .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *path = node_path(line.arguments[0], "undrain");
    struct reply reply = {0};
    if (api_ask(api, &(struct question){.method = "POST", .path = path}, &reply)) {
        print_node(line.arguments[0], &reply);
        if (global_options.output == OUTPUT_TABLE && json_number(reply.json, "children") == 0)
            puts("What was moved away stays where it is now; brood rebalance evens the nodes out.");
    } else {
        exit_code = reply_fail(&reply);
    }
    reply_clear(&reply);
    api_close(api);
    return exit_code;
}

int nodes_remove_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "NODE",
        .summary =
            "Forgets a node that is lost, or has left. If its agent starts again, it is a new "
            "node.",
        .arguments_min = 1,
        .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *part = encoded(line.arguments[0]);
    g_autofree char *path = g_strconcat("/v1/nodes/", part, NULL);
    struct reply reply = {0};
    if (!api_ask(api, &(struct question){.method = "DELETE", .path = path}, &reply))
        exit_code = reply_fail(&reply);
    else if (global_options.output == OUTPUT_TABLE) printf("%s: removed\n", line.arguments[0]);
    reply_clear(&reply);
    api_close(api);
    return exit_code;
}
