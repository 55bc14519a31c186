/* reload: makes children read their configuration again, and waits for the outcome. */
#include "cli/command.h"
#include <stdio.h>

#define TIMEOUT_DEFAULT_MS 120000 /* above that of a hook */
#define POLL_MAX_MS 10000

static struct {
    bool no_wait;
    int64_t timeout_ms;
} options = {.timeout_ms = TIMEOUT_DEFAULT_MS};

static const struct cli_option reload_options[] = {
    {"no-wait", 0, OPTION_FLAG(&options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait for each child (default: 2m)"},
    {0},
};

/* `reply` has the child, and is replaced by newer ones. */
static int await_reload(struct api *api, const char *name, int64_t end_ms, struct reply *reply)
{
    g_autofree char *child = api_path("/v1/children/", name, "");
    while (json_is(json_member(reply->json, "reload"), "state", "pending")) {
        int64_t wait_ms = MIN(end_ms - monotonic_ms(), POLL_MAX_MS);
        if (wait_ms <= 0)
            return command_fail(EXIT_TIMED_OUT, "%s: its reload is still pending", name);
        g_autofree char *path =
            g_strdup_printf("%s?index=%" G_GUINT64_FORMAT "&wait_ms=%" G_GINT64_FORMAT, child,
                            reply->index, wait_ms);
        struct question question = {.method = "GET", .path = path, .wait_ms = (uint64_t)wait_ms};
        if (!api_ask(api, &question, reply)) return reply_fail(reply);
    }
    const cJSON *reload = json_member(reply->json, "reload");
    const char *reason = json_text(reload, "reason");
    if (json_is(reload, "state", "done")) return EXIT_DONE;
    return command_fail(EXIT_FAILED, "%s: %s", name,
                        reason != NULL ? reason : "it ended during the reload");
}

static int reload_child(struct api *api, const char *name)
{
    g_autofree char *path = api_path("/v1/children/", name, "/reload");
    reply_autoclear struct reply reply = {0};
    if (!api_ask(api, &(struct question){.method = "POST", .path = path}, &reply))
        return reply_fail(&reply);
    int exit_code = options.no_wait
                        ? EXIT_DONE
                        : await_reload(api, name, monotonic_ms() + options.timeout_ms, &reply);
    if (exit_code != EXIT_DONE) return exit_code;
    if (global_options.output == OUTPUT_JSON) printf("%s\n", reply.body);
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
