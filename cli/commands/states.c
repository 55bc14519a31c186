/* state: the stored state of a child or of a key. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include "lib/model/limits.h"
#include <stdio.h>
#include <string.h>

static struct {
    int64_t timeout_ms;
} options = {.timeout_ms = 30000};

static const struct cli_option write_options[] = {
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait for the old process to stop (default: 30s)"},
    {0},
};

/* Sends `request` to the child's path plus `suffix`. Returns the exit code. */
static int send_request(const struct invocation *call, struct api_request request,
                        const char *suffix, struct api_response *response)
{
    const char *name = call->arguments[0];
    int exit_code = resource_strip_kind(call->api, &name);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *path = api_path("/v1/children/", name, suffix);
    request.path = path;
    if (!api_send(call->api, &request, response)) return api_fail(response);
    return EXIT_DONE;
}

static int run_show(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    int exit_code = send_request(call, (struct api_request){.method = "GET"}, "/state", &response);
    /* JSON is valid YAML, and a conversion would round large numbers. */
    if (exit_code == EXIT_DONE) puts(g_strchomp(response.body));
    return exit_code;
}

const struct command state_show_command = {
    .name = "state show",
    .summary = "Print the stored state of a child or key",
    .usage = "NAME [OPTION...]",
    .description = "Prints the stored state as JSON. A sleeping key is not woken.",
    .arguments = {1, 1},
    .run = run_show,
};

/* A NULL `text` deletes the state. */
static int replace(const struct invocation *call, const char *text)
{
    g_autofree char *suffix =
        g_strdup_printf("/state?timeout_ms=%" G_GINT64_FORMAT, options.timeout_ms);
    /* A repetition would overwrite what the new process has stored in the meantime. */
    struct api_request request = {.method = text != NULL ? "PUT" : "DELETE",
                                  .body = text,
                                  .once = true,
                                  .wait_ms = (uint64_t)options.timeout_ms};
    g_auto(api_response) response = {0};
    int exit_code = send_request(call, request, suffix, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    return show_outcome(call->arguments[0], response.body,
                        text != NULL ? "state replaced" : "state deleted");
}

static int run_set(const struct invocation *call)
{
    if (strcmp(call->arguments[1], "-") != 0) return replace(call, call->arguments[1]);
    g_autoptr(GString) text = read_standard_input(LIMIT_BODY_BYTES);
    if (ferror(stdin)) return command_fail(EXIT_FAILED, "cannot read standard input");
    if (text->len > LIMIT_BODY_BYTES) return command_fail(EXIT_USAGE, "the state is too large");
    if (strlen(text->str) != text->len)
        return command_fail(EXIT_USAGE, "the state is not valid JSON: it contains a zero byte");
    return replace(call, text->str);
}

const struct command state_set_command = {
    .name = "state set",
    .summary = "Replace the stored state of a child or key",
    .usage = "NAME JSON [OPTION...]",
    .description = "Replaces the stored state, and restarts a running process with it. A key that\n"
                   "does not exist is created. If JSON is -, it is read from standard input.\n\n"
                   "  brood state set room/lobby - < state.json",
    .arguments = {2, 2},
    .options = {write_options},
    .run = run_set,
};

static int run_remove(const struct invocation *call)
{
    return replace(call, NULL);
}

const struct command state_remove_command = {
    .name = "state rm",
    .summary = "Delete the stored state of a child or key",
    .usage = "NAME [OPTION...]",
    .description =
        "Deletes the stored state and the alarm, and restarts a running process without\n"
        "them. This cannot be undone.",
    .arguments = {1, 1},
    .options = {write_options},
    .run = run_remove,
};
