/* start, stop, restart, move, rm, signal, reload: operations on children by their names. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/table.h"
#include "cli/wait/wait.h"
#include <stdio.h>
#include <string.h>

static struct {
    char *node;
    bool wait, no_wait;
    int64_t timeout_ms; /* -1: not given */
} options = {.timeout_ms = -1};

static const struct cli_option move_options[] = {
    {"to", 0, OPTION_TEXT(&options.node, "NODE"), "Target node (default: any other node)"},
    {"node", 0, OPTION_TEXT(&options.node, "NODE"), NULL},
    {0},
};

static const struct cli_option wait_options[] = {
    {"wait", 'w', OPTION_FLAG(&options.wait), "Wait for completion (default)"},
    {"no-wait", 0, OPTION_FLAG(&options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait (default: 30s, plus the child's stop and startup time)"},
    {0},
};

/* What differs between start, stop, restart, move and rm. */
struct action {
    const char *method;
    const char *suffix;   /* of the path, after the name */
    const char *accepted; /* printed with --no-wait */
    enum wait_goal goal;
};

static void print_outcome(const struct api_response *response, const char *name,
                          const struct action *action)
{
    switch (global_options.output) {
    case OUTPUT_JSON:
        if (action->goal == WAIT_REMOVED) { /* the last response was a 404 */
            printf("{\"name\":\"%s\",\"action\":\"delete\"}\n", name);
            return;
        }
        if (response->size > 0) printf("%s\n", response->body);
        return;
    case OUTPUT_NAME: printf("%s\n", name); return;
    case OUTPUT_TABLE:
    case OUTPUT_WIDE: break;
    }
    if (options.no_wait) printf("%s: %s\n", name, action->accepted);
    else if (action->goal == WAIT_REMOVED) printf("%s: removed\n", name);
    else show_state_line(name, response->json);
}

/* `index` is that of the response. */
static int send_action(struct api *api, const char *name, const struct action *action,
                       const char *body, uint64_t *index)
{
    g_autofree char *path = api_path("/v1/children/", name, action->suffix);
    g_auto(api_response) response = {0};
    struct api_request request = {.method = action->method, .path = path, .body = body};
    int exit_code = EXIT_DONE;
    if (!api_send(api, &request, &response)) exit_code = api_fail(&response);
    else if (options.no_wait) print_outcome(&response, name, action);
    *index = response.index;
    return exit_code;
}

/* EXIT_KILLED if the stop needed SIGKILL: a script must not take a killed database for a saved one.
 */
static int check_stop(struct api *api, const char *name, uint64_t since)
{
    g_autofree char *events = api_path("/v1/children/", name, "/events");
    g_autofree char *path = g_strdup_printf("%s?after=%" G_GUINT64_FORMAT, events, since);
    g_auto(api_response) response = {0};
    int exit_code = EXIT_DONE;
    const cJSON *event = NULL;
    api_get(api, path, &response); /* not found: there is no event */
    const cJSON *items = json_member(response.json, "items");
    cJSON_ArrayForEach(event, items)
    {
        if (!json_is(event, "type", "killed")) continue;
        exit_code = command_fail(EXIT_KILLED, "%s: %s", name, json_string(event, "reason"));
    }
    return exit_code;
}

static int await_child(struct api *api, const char *name, const struct action *action,
                       struct wait *wait)
{
    g_auto(api_response) response = {0};
    int exit_code = EXIT_DONE;
    if (wait_child(api, name, wait, &response)) print_outcome(&response, name, action);
    else exit_code = api_fail(&response);
    return exit_code;
}

/* Sends all requests first, so that they stop and start side by side. */
static int send_and_await(struct api *api, char **names, int count, const struct action *action,
                          const char *body)
{
    int worst = EXIT_DONE;
    g_autofree int *sent = g_new0(int, count);
    g_autofree uint64_t *since = g_new0(uint64_t, count);
    for (int i = 0; i < count; i++) {
        sent[i] = send_action(api, names[i], action, body, &since[i]);
        if (worst == EXIT_DONE) worst = sent[i];
    }
    struct wait wait = wait_for_option(action->goal, options.timeout_ms);
    for (int i = 0; i < count && !options.no_wait; i++) {
        if (sent[i] != EXIT_DONE) continue;
        wait.first_fencing_token = 0;
        int exit_code = await_child(api, names[i], action, &wait);
        if (exit_code == EXIT_DONE) exit_code = check_stop(api, names[i], since[i]);
        if (worst == EXIT_DONE) worst = exit_code;
    }
    return worst;
}

static int run_start(const struct invocation *call)
{
    static const struct action action = {
        .method = "POST", .suffix = "/start", .accepted = "start asked for", .goal = WAIT_RUNNING};
    return send_and_await(call->api, call->arguments, call->count, &action, NULL);
}

const struct command start_command = {
    .name = "start",
    .summary = "Start stopped children",
    .usage = "NAME... [OPTION...]",
    .description = "Starts children that were stopped or have exited.",
    .arguments = {1, UNLIMITED},
    .options = {wait_options},
    .run = run_start,
};

static int run_stop(const struct invocation *call)
{
    static const struct action action = {
        .method = "POST", .suffix = "/stop", .accepted = "stop asked for", .goal = WAIT_STOPPED};
    return send_and_await(call->api, call->arguments, call->count, &action, NULL);
}

const struct command stop_command = {
    .name = "stop",
    .summary = "Stop children",
    .usage = "NAME... [OPTION...]",
    .description = "Stops children. They keep their specs and stay stopped until 'brood start'.",
    .arguments = {1, UNLIMITED},
    .options = {wait_options},
    .run = run_stop,
};

static int run_restart(const struct invocation *call)
{
    static const struct action action = {.method = "POST",
                                         .suffix = "/restart",
                                         .accepted = "restart asked for",
                                         .goal = WAIT_RUNNING};
    return send_and_await(call->api, call->arguments, call->count, &action, NULL);
}

const struct command restart_command = {
    .name = "restart",
    .summary = "Restart children",
    .usage = "NAME... [OPTION...]",
    .description = "Stops children, then starts them in a new epoch.",
    .arguments = {1, UNLIMITED},
    .options = {wait_options},
    .run = run_restart,
};

static int run_move(const struct invocation *call)
{
    static const struct action action = {
        .method = "POST", .suffix = "/move", .accepted = "move asked for", .goal = WAIT_MOVED};
    if (call->count == 2 && options.node != NULL)
        return command_fail(EXIT_USAGE, "give the node once: as the second word, or by --to");
    const char *node = call->count == 2 ? call->arguments[1] : options.node;
    g_autoptr(cJSON) json = cJSON_CreateObject();
    cJSON_AddStringToObject(json, "node", node);
    g_autofree char *body = node == NULL ? NULL : cJSON_PrintUnformatted(json);
    return send_and_await(call->api, call->arguments, 1, &action, body);
}

const struct command move_command = {
    .name = "move",
    .summary = "Move a child to another node",
    .usage = "NAME [NODE] [OPTION...]",
    .description = "Stops a child, then starts it on another node: brood move web n3",
    .arguments = {1, 2},
    .options = {move_options, wait_options},
    .run = run_move,
};

static int run_remove(const struct invocation *call)
{
    static const struct action action = {
        .method = "DELETE", .suffix = "", .accepted = "removal asked for", .goal = WAIT_REMOVED};
    return send_and_await(call->api, call->arguments, call->count, &action, NULL);
}

const struct command remove_command = {
    .name = "rm",
    .summary = "Stop and remove children",
    .usage = "NAME... [OPTION...]",
    .description = "Stops children, then removes them with their specs.",
    .arguments = {1, UNLIMITED},
    .options = {wait_options},
    .run = run_remove,
};

static int run_signal(const struct invocation *call)
{
    int exit_code = EXIT_DONE;
    const char *name = call->arguments[0], *given = call->arguments[1];
    g_autofree char *upper = g_ascii_strup(given, -1);
    g_autofree char *signal =
        g_str_has_prefix(upper, "SIG") ? g_strdup(upper) : g_strconcat("SIG", upper, NULL);
    g_autofree char *path = api_path("/v1/children/", name, "/signal");
    g_autoptr(cJSON) body = cJSON_CreateObject();
    cJSON_AddStringToObject(body, "signal", signal);
    g_autofree char *text = cJSON_PrintUnformatted(body);
    g_auto(api_response) response = {0};
    struct api_request request = {.method = "POST", .path = path, .body = text};
    if (!api_send(call->api, &request, &response)) exit_code = api_fail(&response);
    else if (global_options.output == OUTPUT_JSON) printf("%s\n", response.body);
    else printf("%s: %s sent\n", name, signal);
    return exit_code;
}

const struct command signal_command = {
    .name = "signal",
    .summary = "Send a signal to a child",
    .usage = "NAME SIGNAL",
    .description = "Sends a signal to a child's main process: brood signal web HUP",
    .arguments = {2, 2},
    .run = run_signal,
};

/* ---------------------------------------------------------------- reload */

#define RELOAD_TIMEOUT_MS 120000 /* above that of a hook */
#define POLL_MAX_MS 10000

static const struct cli_option reload_options[] = {
    {"no-wait", 0, OPTION_FLAG(&options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait for each child (default: 2m)"},
    {0},
};

/* `response` has the child, and is replaced by newer ones. */
static int await_reload(struct api *api, const char *name, int64_t end_ms,
                        struct api_response *response)
{
    g_autofree char *child = api_path("/v1/children/", name, "");
    while (json_is(json_member(response->json, "reload"), "state", "pending")) {
        int64_t wait_ms = MIN(end_ms - monotonic_ms(), POLL_MAX_MS);
        if (wait_ms <= 0)
            return command_fail(EXIT_TIMED_OUT, "%s: its reload is still pending", name);
        g_autofree char *path =
            g_strdup_printf("%s?index=%" G_GUINT64_FORMAT "&wait_ms=%" G_GINT64_FORMAT, child,
                            response->index, wait_ms);
        struct api_request request = {.method = "GET", .path = path, .wait_ms = (uint64_t)wait_ms};
        if (!api_send(api, &request, response)) return api_fail(response);
    }
    const cJSON *reload = json_member(response->json, "reload");
    const char *reason = json_string(reload, "reason");
    if (json_is(reload, "state", "done")) return EXIT_DONE;
    return command_fail(EXIT_FAILED, "%s: %s", name,
                        reason != NULL ? reason : "it ended during the reload");
}

static int reload_child(struct api *api, const char *name)
{
    g_autofree char *path = api_path("/v1/children/", name, "/reload");
    g_auto(api_response) response = {0};
    if (!api_send(api, &(struct api_request){.method = "POST", .path = path}, &response))
        return api_fail(&response);
    int64_t end_ms =
        monotonic_ms() + (options.timeout_ms >= 0 ? options.timeout_ms : RELOAD_TIMEOUT_MS);
    int exit_code = options.no_wait ? EXIT_DONE : await_reload(api, name, end_ms, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    if (global_options.output == OUTPUT_JSON) printf("%s\n", response.body);
    else if (global_options.output == OUTPUT_NAME) printf("%s\n", name);
    else printf("%s: %s\n", name, options.no_wait ? "asked to reload" : "reloaded");
    return EXIT_DONE;
}

static int run_reload(const struct invocation *call)
{
    int exit_code = EXIT_DONE;
    for (int i = 0; i < call->count && exit_code == EXIT_DONE; i++)
        exit_code = reload_child(call->api, call->arguments[i]);
    return exit_code;
}

const struct command reload_command = {
    .name = "reload",
    .summary = "Make a child read its configuration again",
    .usage = "NAME... [OPTION...]",
    .description =
        "Reloads children as their specs say, one after the other, up to the first failure.",
    .arguments = {1, UNLIMITED},
    .options = {reload_options},
    .run = run_reload,
};
