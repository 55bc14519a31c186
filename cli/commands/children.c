/* start, stop, restart, move, rm, signal, reload: operations on services and children by name. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/table.h"
#include "cli/pages.h"
#include "cli/rollout_request.h"
#include "cli/wait/wait.h"
#include "lib/model/manifest/replica.h"
#include <stdio.h>
#include <string.h>

static struct {
    char *node;
    bool rebind;
} options;

static const struct cli_option move_options[] = {
    {"to", 0, OPTION_TEXT(&options.node, "NODE"), "Target node (default: any other node)"},
    {"node", 0, OPTION_TEXT(&options.node, "NODE"), NULL},
    {"rebind", 0, OPTION_FLAG(&options.rebind),
     "Use the data that is on the target node; the child's data is not copied"},
    {0},
};

static const struct cli_option action_options[] = {
    {"wait", 'w', OPTION_FLAG(&wait_options.wait), "Wait for completion (default)"},
    {"no-wait", 0, OPTION_FLAG(&wait_options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms),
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

/* An action that has been requested for one name. */
struct pending {
    struct resource resource;
    GPtrArray *children; /* the names to wait for: its own, or those of its replicas */
    uint64_t index;      /* of the response */
    int exit_code;
};

static void pending_clear(void *data)
{
    struct pending *pending = data;
    resource_clear(&pending->resource);
    g_ptr_array_unref(pending->children);
}

/* `response` holds the service or the child. */
static void print_for_scripts(const struct api_response *response, const char *name,
                              const struct action *action)
{
    if (global_options.output == OUTPUT_NAME) puts(name);
    if (global_options.output != OUTPUT_JSON) return;
    if (action->goal == WAIT_REMOVED) printf("{\"name\":\"%s\",\"action\":\"delete\"}\n", name);
    else if (response->size > 0) printf("%s\n", response->body);
}

/* Adds the names of the children that a request for `resource` concerns. With `running`, leaves out
 * surge replicas, which need not run for long. */
static int list_children(struct api *api, const struct resource *resource, bool running,
                         GPtrArray *names)
{
    if (resource->service == NULL) {
        g_ptr_array_add(names, g_strdup(resource->name));
        return EXIT_DONE;
    }
    g_autofree char *path = resource_replicas_path(resource);
    g_auto(api_response) response = {0};
    if (!pages_get(api, path, 0, 0, &response)) return api_fail(&response);
    g_autoptr(GPtrArray) replicas = api_decode_items(&response, &brood__child__descriptor);
    if (replicas == NULL) return api_fail(&response);
    for (guint i = 0; i < replicas->len; i++) {
        const Brood__Child *replica = replicas->pdata[i];
        if (replica->name != NULL && !(running && g_str_has_suffix(replica->name, SURGE_SUFFIX)))
            g_ptr_array_add(names, g_strdup(replica->name));
    }
    return EXIT_DONE;
}

static int send_action(struct api *api, struct pending *pending, const struct action *action,
                       const char *body)
{
    const struct resource *resource = &pending->resource;
    int exit_code = resource_resolve(api, &pending->resource);
    if (exit_code != EXIT_DONE) return exit_code;
    if (action->goal == WAIT_MOVED && resource->service != NULL) {
        return command_fail(EXIT_CONFLICT,
                            "'%s' is a service: move one of its replicas, or run 'brood rebalance'",
                            resource->name);
    }
    g_autofree char *path = resource_path(resource, action->suffix);
    g_auto(api_response) response = {0};
    struct api_request request = {.method = action->method, .path = path, .body = body};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    pending->index = response.index;
    if (!wait_options.no_wait)
        return list_children(api, resource, action->goal == WAIT_RUNNING, pending->children);
    if (output_is_for_people()) printf("%s: %s\n", resource->name, action->accepted);
    print_for_scripts(&response, resource->name, action);
    return EXIT_DONE;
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
    /* 404: the child was removed, and has no events after `since`. */
    if (!api_get(api, path, &response) && response.status != 404) {
        exit_code = api_fail(&response);
        return command_fail(exit_code, "%s: cannot check whether a process was killed", name);
    }
    const cJSON *items = json_member(response.json, "items");
    cJSON_ArrayForEach(event, items)
    {
        if (!json_is(event, "type", "killed")) continue;
        exit_code = command_fail(EXIT_KILLED, "%s: %s", name, json_string(event, "reason"));
    }
    return exit_code;
}

/* After a move of a bound child that is stopped. */
static void show_next_start(const char *name, const cJSON *binding)
{
    if (json_true(binding, "rebind"))
        printf(
            "%s: stopped; 'brood start %s' starts it and binds it to the data on the target node\n",
            name, name);
    else
        printf("%s: stopped; it stays bound to its data on %s, and 'brood start %s' starts it "
               "there\n",
               name, json_string_or_empty(binding, "node"), name);
}

static int await_child(struct api *api, const struct pending *pending, const char *name,
                       const struct action *action, struct wait *wait)
{
    bool is_replica = pending->resource.service != NULL;
    g_auto(api_response) response = {0};
    wait->first_fencing_token = 0;
    /* A replica may have been removed meanwhile, for example after a scale-down. */
    if (!wait_child(api, name, wait, &response))
        return is_replica && response.status == 404 ? EXIT_DONE : api_fail(&response);
    const cJSON *binding = json_member(response.json, "binding");
    bool is_deferred =
        action->goal == WAIT_MOVED && cJSON_IsObject(binding) && wait_stays_down(response.json);
    if (output_is_for_people() && is_deferred) show_next_start(name, binding);
    else if (output_is_for_people() && action->goal != WAIT_REMOVED)
        show_state_line(name, response.json);
    if (!is_replica) print_for_scripts(&response, name, action);
    return check_stop(api, name, pending->index);
}

static int await_action(struct api *api, const struct pending *pending, const struct action *action,
                        struct wait *wait)
{
    const struct resource *resource = &pending->resource;
    int worst = EXIT_DONE;
    for (guint i = 0; i < pending->children->len && worst != EXIT_NO_SERVER; i++) {
        int exit_code = await_child(api, pending, pending->children->pdata[i], action, wait);
        if (exit_code != EXIT_DONE && (worst == EXIT_DONE || worst == EXIT_KILLED))
            worst = exit_code;
    }
    if (worst != EXIT_DONE && worst != EXIT_KILLED) return worst;
    if (output_is_for_people() && action->goal == WAIT_REMOVED)
        printf("%s: removed\n", resource->name);
    if (resource->service == NULL || output_is_for_people()) return worst;
    g_autofree char *path = resource_path(resource, "");
    g_auto(api_response) response = {0};
    if (action->goal != WAIT_REMOVED && !api_get(api, path, &response)) return api_fail(&response);
    print_for_scripts(&response, resource->name, action);
    return worst;
}

/* Sends all requests before waiting, so that the children stop and start concurrently. */
static int send_and_await(struct api *api, char **names, int count, const struct action *action,
                          const char *body)
{
    int worst = EXIT_DONE;
    g_autoptr(GArray) all = g_array_new(FALSE, FALSE, sizeof(struct pending));
    g_array_set_clear_func(all, pending_clear);
    for (int i = 0; i < count; i++) {
        struct pending pending = {.resource.name = names[i],
                                  .children = g_ptr_array_new_with_free_func(g_free)};
        pending.exit_code = send_action(api, &pending, action, body);
        if (worst == EXIT_DONE) worst = pending.exit_code;
        g_array_append_val(all, pending);
    }
    struct wait wait = wait_for_option(action->goal, wait_options.timeout_ms);
    for (guint i = 0; i < all->len && !wait_options.no_wait; i++) {
        const struct pending *pending = &g_array_index(all, struct pending, i);
        if (pending->exit_code != EXIT_DONE) continue;
        int exit_code = await_action(api, pending, action, &wait);
        if (worst == EXIT_DONE) worst = exit_code;
    }
    return worst;
}

static int run_start(const struct invocation *call)
{
    static const struct action action = {
        .method = "POST", .suffix = "/start", .accepted = "start requested", .goal = WAIT_RUNNING};
    return send_and_await(call->api, call->arguments, call->count, &action, NULL);
}

const struct command start_command = {
    .name = "start",
    .summary = "Start stopped services or children",
    .usage = "NAME... [OPTION...]",
    .description =
        "Starts children that were stopped or have exited, or all replicas of a service.",
    .arguments = {1, UNLIMITED},
    .options = {action_options},
    .run = run_start,
};

static int run_stop(const struct invocation *call)
{
    static const struct action action = {
        .method = "POST", .suffix = "/stop", .accepted = "stop requested", .goal = WAIT_STOPPED};
    return send_and_await(call->api, call->arguments, call->count, &action, NULL);
}

const struct command stop_command = {
    .name = "stop",
    .summary = "Stop services or children",
    .usage = "NAME... [OPTION...]",
    .description =
        "Stops children, or all replicas of a service at once. They keep their specs and\n"
        "stay stopped until 'brood start'.",
    .arguments = {1, UNLIMITED},
    .options = {action_options},
    .run = run_stop,
};

static int restart_children(struct api *api, GPtrArray *names)
{
    static const struct action action = {.method = "POST",
                                         .suffix = "/restart",
                                         .accepted = "restart requested",
                                         .goal = WAIT_RUNNING};
    return send_and_await(api, (char **)names->pdata, (int)names->len, &action, NULL);
}

static int run_restart(const struct invocation *call)
{
    g_autoptr(GPtrArray) children = g_ptr_array_new();
    g_autoptr(cJSON) body = NULL;
    int exit_code = rollout_body_new(&body);
    for (int i = 0; i < call->count && exit_code == EXIT_DONE; i++) {
        resource_autoclear struct resource resource = {.name = call->arguments[i]};
        exit_code = resource_resolve(call->api, &resource);
        if (exit_code != EXIT_DONE) break;
        if (resource.service == NULL) g_ptr_array_add(children, call->arguments[i]);
        else exit_code = rollout_change(call->api, &resource, "POST", "/restart", body);
    }
    if (exit_code != EXIT_DONE) return exit_code;
    if (pace_is_given() && (int)children->len == call->count)
        return command_fail(EXIT_USAGE,
                            "--rolling, --stable and --force can only be used with a service");
    return restart_children(call->api, children);
}

const struct command restart_command = {
    .name = "restart",
    .summary = "Restart services or children",
    .usage = "NAME... [OPTION...]",
    .description = "Restarts the replicas of a service a few at a time, according to its update\n"
                   "policy. Services are restarted one after the other, and the command stops at\n"
                   "the first failure. If you also name children or individual replicas, they\n"
                   "are restarted last, all at the same time.",
    .arguments = {1, UNLIMITED},
    .options = {pace_options, action_options},
    .run = run_restart,
};

static int run_move(const struct invocation *call)
{
    static const struct action action = {
        .method = "POST", .suffix = "/move", .accepted = "move requested", .goal = WAIT_MOVED};
    if (call->count == 2 && options.node != NULL)
        return command_fail(EXIT_USAGE, "the NODE argument and --to cannot be used together");
    const char *node = call->count == 2 ? call->arguments[1] : options.node;
    g_autoptr(cJSON) json = cJSON_CreateObject();
    if (node != NULL) cJSON_AddStringToObject(json, "node", node);
    if (options.rebind) cJSON_AddTrueToObject(json, "rebind");
    g_autofree char *body = json->child == NULL ? NULL : cJSON_PrintUnformatted(json);
    return send_and_await(call->api, call->arguments, 1, &action, body);
}

const struct command move_command = {
    .name = "move",
    .summary = "Move a child to another node",
    .usage = "NAME [NODE] [OPTION...]",
    .description = "Stops a child, then starts it on another node: brood move web n3\n\n"
                   "brood does not move data, so a child that is bound to its data requires\n"
                   "--rebind. Copy the data first, while the child is stopped. If NODE is the\n"
                   "child's current node, --rebind accepts the data that is there now, for\n"
                   "example after a reinstallation or a restore.",
    .arguments = {1, 2},
    .options = {move_options, action_options},
    .run = run_move,
};

static int run_remove(const struct invocation *call)
{
    static const struct action action = {
        .method = "DELETE", .suffix = "", .accepted = "removal requested", .goal = WAIT_REMOVED};
    return send_and_await(call->api, call->arguments, call->count, &action, NULL);
}

const struct command remove_command = {
    .name = "rm",
    .summary = "Stop and remove services or children",
    .usage = "NAME... [OPTION...]",
    .description = "Stops children, or all replicas of a service, then removes them with their\n"
                   "specs.",
    .arguments = {1, UNLIMITED},
    .options = {action_options},
    .run = run_remove,
};

static int run_signal(const struct invocation *call)
{
    const char *name = call->arguments[0], *given = call->arguments[1];
    resource_autoclear struct resource resource = {.name = name};
    int exit_code = resource_resolve(call->api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *upper = g_ascii_strup(given, -1);
    g_autofree char *signal =
        g_str_has_prefix(upper, "SIG") ? g_strdup(upper) : g_strconcat("SIG", upper, NULL);
    g_autofree char *path = resource_path(&resource, "/signal");
    g_autoptr(cJSON) body = cJSON_CreateObject();
    cJSON_AddStringToObject(body, "signal", signal);
    g_autofree char *text = cJSON_PrintUnformatted(body);
    g_auto(api_response) response = {0};
    struct api_request request = {.method = "POST", .path = path, .body = text};
    if (!api_send(call->api, &request, &response)) exit_code = api_fail(&response);
    else if (global_options.output == OUTPUT_JSON) printf("%s\n", response.body);
    else if (global_options.output == OUTPUT_NAME) puts(name);
    else printf("%s: %s sent\n", name, signal);
    return exit_code;
}

const struct command signal_command = {
    .name = "signal",
    .summary = "Send a signal to a service or child",
    .usage = "NAME SIGNAL",
    .description =
        "Sends a signal to a child's main process, or to that of each running replica of\n"
        "a service: brood signal web HUP",
    .arguments = {2, 2},
    .run = run_signal,
};

/* ---------------------------------------------------------------- reload */

#define RELOAD_TIMEOUT_MS 120000 /* longer than a hook's timeout */
#define POLL_MAX_MS 10000

static const struct cli_option reload_options[] = {
    {"no-wait", 0, OPTION_FLAG(&wait_options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms),
     "Maximum time to wait for each child (default: 2m)"},
    {0},
};

/* `response` holds the child, and is updated as the child changes. */
static int await_reload(struct api *api, const char *name, int64_t end_ms,
                        struct api_response *response)
{
    g_autofree char *child = api_path("/v1/children/", name, "");
    while (json_is(json_member(response->json, "reload"), "state", "pending")) {
        int64_t wait_ms = MIN(end_ms - monotonic_ms(), POLL_MAX_MS);
        if (wait_ms <= 0)
            return command_fail(EXIT_TIMED_OUT,
                                "%s: timed out waiting for the reload, which is still pending",
                                name);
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
                        reason != NULL ? reason : "exited during the reload");
}

/* A replica that was not running got no reload request, and has no `reload` field. */
static int await_replicas_reload(struct api *api, const struct resource *resource, int64_t limit_ms)
{
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    int worst = list_children(api, resource, false, names);
    for (guint i = 0; i < names->len && worst != EXIT_NO_SERVER; i++) {
        g_autofree char *path = api_path("/v1/children/", names->pdata[i], "");
        g_auto(api_response) response = {0};
        int exit_code = EXIT_DONE;
        if (!api_get(api, path, &response) && response.status != 404)
            exit_code = api_fail(&response);
        else if (cJSON_IsObject(json_member(response.json, "reload")))
            exit_code = await_reload(api, names->pdata[i], monotonic_ms() + limit_ms, &response);
        if (worst == EXIT_DONE) worst = exit_code;
    }
    return worst;
}

static int reload(struct api *api, const char *name)
{
    resource_autoclear struct resource resource = {.name = name};
    int exit_code = resource_resolve(api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *path = resource_path(&resource, "/reload");
    g_auto(api_response) response = {0};
    if (!api_send(api, &(struct api_request){.method = "POST", .path = path}, &response))
        return api_fail(&response);
    int64_t limit_ms = wait_options.timeout_ms >= 0 ? wait_options.timeout_ms : RELOAD_TIMEOUT_MS;
    if (!wait_options.no_wait) {
        exit_code = resource.service != NULL
                        ? await_replicas_reload(api, &resource, limit_ms)
                        : await_reload(api, name, monotonic_ms() + limit_ms, &response);
    }
    if (exit_code != EXIT_DONE) return exit_code;
    if (global_options.output == OUTPUT_JSON) printf("%s\n", response.body);
    else if (global_options.output == OUTPUT_NAME) printf("%s\n", name);
    else printf("%s: %s\n", name, wait_options.no_wait ? "reload requested" : "reloaded");
    return EXIT_DONE;
}

static int run_reload(const struct invocation *call)
{
    int exit_code = EXIT_DONE;
    for (int i = 0; i < call->count && exit_code == EXIT_DONE; i++)
        exit_code = reload(call->api, call->arguments[i]);
    return exit_code;
}

const struct command reload_command = {
    .name = "reload",
    .summary = "Reload the configuration of a service or child",
    .usage = "NAME... [OPTION...]",
    .description = "Reloads children one after the other, by the method given in their specs,\n"
                   "and stops at the first failure. The running replicas of a service are\n"
                   "all reloaded at the same time.",
    .arguments = {1, UNLIMITED},
    .options = {reload_options},
    .run = run_reload,
};
