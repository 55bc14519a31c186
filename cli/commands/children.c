/* start, stop, restart, move, rm, signal, whereis: what is asked of one child by its name. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/table.h"
#include "cli/wait/wait.h"
#include <stdio.h>
#include <string.h>

#define TIMEOUT_DEFAULT_MS 30000

static char *option_timeout;
static gboolean option_no_wait;
static gboolean option_wait;
static char *option_node;

#define MOVE_OPTIONS 2 /* the first entries are for `move` alone */
static const GOptionEntry options[] = {
    {"to", 0, 0, G_OPTION_ARG_FILENAME, &option_node, "Target node (default: any other node)",
     "NODE"},
    {"node", 0, G_OPTION_FLAG_HIDDEN, G_OPTION_ARG_FILENAME, &option_node, NULL, NULL},
    {"wait", 'w', 0, G_OPTION_ARG_NONE, &option_wait, "Wait for completion (default)", NULL},
    {"no-wait", 0, 0, G_OPTION_ARG_NONE, &option_no_wait, "Do not wait for completion", NULL},
    {"timeout", 't', 0, G_OPTION_ARG_FILENAME, &option_timeout,
     "Maximum time to wait (default: 30s, plus the child's stop and startup time)", "DURATION"},
    {NULL, 0, 0, 0, NULL, NULL, NULL}};

/* What differs between start, stop, restart, move and rm. */
struct action {
    const char *method;
    const char *suffix; /* of the path, after the name */
    const char *summary;
    const char *asked; /* what is said without waiting */
    enum wait_goal goal;
};

static void print_outcome(const struct reply *reply, const char *name, const struct action *action)
{
    switch (global_options.output) {
    case OUTPUT_JSON:
        if (action->goal == WAIT_REMOVED) { /* what came last tells that there is no such child */
            printf("{\"name\":\"%s\",\"action\":\"delete\"}\n", name);
            return;
        }
        if (reply->size > 0) printf("%s\n", reply->body);
        return;
    case OUTPUT_NAME: printf("%s\n", name); return;
    case OUTPUT_TABLE:
    case OUTPUT_WIDE: break;
    }
    if (option_no_wait) printf("%s: %s\n", name, action->asked);
    else if (action->goal == WAIT_REMOVED) printf("%s: removed\n", name);
    else show_state_line(name, reply->json);
}

/* `index` is that of the answer. */
static int ask_child(struct api *api, const char *name, const struct action *action,
                     const char *body, uint64_t *index)
{
    g_autofree char *path = api_path("/v1/children/", name, action->suffix);
    reply_autoclear struct reply reply = {0};
    struct question question = {.method = action->method, .path = path, .body = body};
    int exit_code = EXIT_DONE;
    if (!api_ask(api, &question, &reply)) exit_code = reply_fail(&reply);
    else if (option_no_wait) print_outcome(&reply, name, action);
    *index = reply.index;
    return exit_code;
}

/* EXIT_KILLED if the stop needed SIGKILL: a script must not take a killed database for a saved one.
 */
static int judge_stop(struct api *api, const char *name, uint64_t since)
{
    g_autofree char *events = api_path("/v1/children/", name, "/events");
    g_autofree char *path = g_strdup_printf("%s?after=%" G_GUINT64_FORMAT, events, since);
    reply_autoclear struct reply reply = {0};
    int exit_code = EXIT_DONE;
    const cJSON *event = NULL;
    api_get(api, path, &reply); /* not found: there is no event */
    const cJSON *events_told = json_member(reply.json, "items");
    cJSON_ArrayForEach(event, events_told)
    {
        if (!json_is(event, "type", "killed")) continue;
        exit_code = command_fail(EXIT_KILLED, "%s: %s", name, json_text(event, "reason"));
    }
    return exit_code;
}

static int await_child(struct api *api, const char *name, const struct action *action,
                       struct wait *wait)
{
    reply_autoclear struct reply reply = {0};
    int exit_code = EXIT_DONE;
    if (wait_child(api, name, wait, &reply)) print_outcome(&reply, name, action);
    else exit_code = reply_fail(&reply);
    return exit_code;
}

/* Asks for all of them first, so that they stop and start side by side. */
static int ask_and_await(struct api *api, const struct command_line *line,
                         const struct action *action, const char *body, int64_t timeout_ms)
{
    int worst = EXIT_DONE;
    g_autofree int *asked = g_new0(int, line->count);
    g_autofree uint64_t *since = g_new0(uint64_t, line->count);
    for (int i = 0; i < line->count; i++) {
        asked[i] = ask_child(api, line->arguments[i], action, body, &since[i]);
        if (worst == EXIT_DONE) worst = asked[i];
    }
    struct wait wait = wait_for(action->goal, timeout_ms);
    if (option_timeout == NULL) wait.patience_ms = timeout_ms;
    for (int i = 0; i < line->count && !option_no_wait; i++) {
        if (asked[i] != EXIT_DONE) continue;
        wait.first_fencing_token = 0;
        int exit_code = await_child(api, line->arguments[i], action, &wait);
        if (exit_code == EXIT_DONE) exit_code = judge_stop(api, line->arguments[i], since[i]);
        if (worst == EXIT_DONE) worst = exit_code;
    }
    return worst;
}

static int action_command(const struct action *action, int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    bool takes_node = action->goal == WAIT_MOVED;
    struct command_line line = {.usage =
                                    takes_node ? "NAME [NODE] [OPTION...]" : "NAME... [OPTION...]",
                                .summary = action->summary,
                                .options = takes_node ? options : options + MOVE_OPTIONS,
                                .arguments_min = 1,
                                .arguments_max = takes_node ? 2 : -1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (takes_node && line.count == 2) {
        if (option_node != NULL)
            return command_fail(EXIT_USAGE, "give the node once: as the second word, or by --to");
        option_node = g_strdup(line.arguments[1]);
        line.count = 1;
    }
    int64_t timeout_ms = TIMEOUT_DEFAULT_MS;
    if (!option_duration("timeout", option_timeout, &timeout_ms)) return EXIT_USAGE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autoptr(cJSON) body = NULL;
    g_autofree char *text = NULL;
    if (option_node != NULL) {
        body = cJSON_CreateObject();
        cJSON_AddStringToObject(body, "node", option_node);
        text = cJSON_PrintUnformatted(body);
    }
    return ask_and_await(api, &line, action, text, timeout_ms);
}

int start_command(int argc, char **argv)
{
    static const struct action action = {.method = "POST",
                                         .suffix = "/start",
                                         .summary =
                                             "Starts children that were stopped or have exited.",
                                         .asked = "start asked for",
                                         .goal = WAIT_RUNNING};
    return action_command(&action, argc, argv);
}

int stop_command(int argc, char **argv)
{
    static const struct action action = {
        .method = "POST",
        .suffix = "/stop",
        .summary = "Stops children. They keep their specs and stay stopped until 'brood start'.",
        .asked = "stop asked for",
        .goal = WAIT_STOPPED};
    return action_command(&action, argc, argv);
}

int restart_command(int argc, char **argv)
{
    static const struct action action = {.method = "POST",
                                         .suffix = "/restart",
                                         .summary =
                                             "Stops children, then starts them in a new epoch.",
                                         .asked = "restart asked for",
                                         .goal = WAIT_RUNNING};
    return action_command(&action, argc, argv);
}

int move_command(int argc, char **argv)
{
    static const struct action action = {
        .method = "POST",
        .suffix = "/move",
        .summary = "Stops a child, then starts it on another node: brood move web n3",
        .asked = "move asked for",
        .goal = WAIT_MOVED};
    return action_command(&action, argc, argv);
}

int remove_command(int argc, char **argv)
{
    static const struct action action = {.method = "DELETE",
                                         .suffix = "",
                                         .summary =
                                             "Stops children, then removes them with their specs.",
                                         .asked = "removal asked for",
                                         .goal = WAIT_REMOVED};
    return action_command(&action, argc, argv);
}

int signal_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "NAME SIGNAL",
        .summary = "Sends a signal to a child's main process: brood signal web HUP",
        .arguments_min = 2,
        .arguments_max = 2};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    const char *name = line.arguments[0], *given = line.arguments[1];
    g_autofree char *upper = g_ascii_strup(given, -1);
    g_autofree char *signal =
        g_str_has_prefix(upper, "SIG") ? g_strdup(upper) : g_strconcat("SIG", upper, NULL);
    g_autofree char *path = api_path("/v1/children/", name, "/signal");
    g_autoptr(cJSON) body = cJSON_CreateObject();
    cJSON_AddStringToObject(body, "signal", signal);
    g_autofree char *text = cJSON_PrintUnformatted(body);
    reply_autoclear struct reply reply = {0};
    struct question question = {.method = "POST", .path = path, .body = text};
    if (!api_ask(api, &question, &reply)) exit_code = reply_fail(&reply);
    else if (global_options.output == OUTPUT_JSON) printf("%s\n", reply.body);
    else printf("%s: %s sent\n", name, signal);
    return exit_code;
}

int whereis_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "NAME",
                                .summary = "Shows the node, address and ports of a name.",
                                .arguments_min = 1,
                                .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *path = api_path("/v1/names/", line.arguments[0], "");
    reply_autoclear struct reply reply = {0};
    if (!api_get(api, path, &reply)) {
        exit_code = reply_fail(&reply);
    } else if (global_options.output == OUTPUT_JSON) {
        printf("%s\n", reply.body);
    } else if (global_options.output == OUTPUT_NAME) {
        const char *node = json_text(reply.json, "node");
        printf("%s\n", node == NULL ? "" : node);
    } else {
        show_place(reply.json);
    }
    return exit_code;
}
