/* start, stop, restart, move, rm, signal, reload: operations on services and children by name. */
#include "cli/command.h"
#include "cli/command_names.h"
#include "cli/commands/workers.h"
#include "cli/manifest/manifest_set.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/rollout_request.h"
#include "cli/wait/wait.h"
#include "lib/base/each.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest.h"
#include <stdio.h>
#include <string.h>

static struct {
    char *node;
    char **parameters;
    bool rebind, purge, discard_state, force, abort_release;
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

#define ABORT_HELP "Proceed even if this aborts an unfinished release"

/* What differs between start, stop, restart, move, rm and reload. */
struct action {
    const char *method;
    const char *suffix;   /* of the path, after the name */
    const char *accepted; /* printed with --no-wait */
    enum goal goal;
};

/* An action that has been requested for one name. */
struct pending {
    struct resource resource;
    struct api_response response;
    int exit_code;
};

static void pending_clear(void *data)
{
    struct pending *pending = data;
    resource_clear(&pending->resource);
    api_response_clear(&pending->response);
}

/* `response` holds the service or the child. */
static void print_for_scripts(const struct api_response *response, const char *name,
                              const struct action *action)
{
    if (global_options.output == OUTPUT_NAME) puts(name);
    if (global_options.output != OUTPUT_JSON) return;
    if (action->goal == GOAL_REMOVED) show_action(name, "delete", "removed");
    else if (response->size > 0) show_json_text(response->body);
}

/* For g_free. */
static char *confirmed_path(const char *path)
{
    if (!options.abort_release) return g_strdup(path);
    return g_strconcat(path, strchr(path, '?') != NULL ? "&" : "?", "abort_release", NULL);
}

static int send_action(struct api *api, struct pending *pending, const struct action *action,
                       const char *body)
{
    const struct resource *resource = &pending->resource;
    int exit_code = resource_resolve(api, &pending->resource);
    if (exit_code != EXIT_DONE) return exit_code;
    if (action->goal == GOAL_MOVED && resource->service != NULL) {
        return command_fail(
            EXIT_CONFLICT,
            "'%s' is a service: move one of its replicas, or run 'brood cluster rebalance'",
            resource->name);
    }
    bool forces = options.force && resource->service == NULL;
    g_autofree char *suffix = g_strconcat(action->suffix, forces ? "?force" : NULL, NULL);
    g_autofree char *path = NULL;
    /* The route for keys does not need the right to deploy. */
    if (action->goal == GOAL_REMOVED && resource_is_worker(resource->name))
        exit_code = workers_path(resource->name, &path);
    else if (options.purge) path = api_path("/v1/services/", resource->name, "?purge");
    else path = resource_path(resource, suffix);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *confirmed = confirmed_path(path);
    struct api_request request = {.method = action->method, .path = confirmed, .body = body};
    if (!api_send(api, &request, &pending->response)) return api_fail(&pending->response);
    return EXIT_DONE;
}

/* After a move of a bound child that is stopped. */
static void show_next_start(const char *name, const Brood__Binding *binding)
{
    if (binding->rebind)
        printf(
            "%s: stopped; 'brood start %s' starts it and binds it to the data on the target node\n",
            name, advice_word(name).text);
    else
        printf("%s: stopped; it stays bound to its data on %s, and 'brood start %s' starts it "
               "there\n",
               name, text_or(binding->node, ""), advice_word(name).text);
}

static void show_service_result(struct api *api, struct pending *pending)
{
    const Brood__Service *before = pending->resource.service;
    if (before->replicas + before->sleeping > WAIT_LISTED_MAX) {
        message_autofree Brood__Service *service =
            api_decode(&pending->response, &brood__service__descriptor);
        if (service != NULL) show_service_line(service);
        return;
    }
    g_auto(api_response) list = {0};
    g_autoptr(GPtrArray) replicas = resource_get_replicas(api, &pending->resource, &list);
    if (replicas == NULL) return;
    EACH_POINTER (const Brood__Child, replica, replicas)
        show_state_line(replica->name, replica);
}

static void show_child_result(struct pending *pending, enum goal goal)
{
    const char *name = pending->resource.name;
    message_autofree Brood__Child *child =
        api_decode(&pending->response, &brood__child__descriptor);
    if (child == NULL) printf("%s: %s\n", name, goal_name(goal));
    else if (goal == GOAL_MOVED && child->binding != NULL && child->key == NULL &&
             g_strcmp0(child->desired, "stopped") == 0)
        show_next_start(name, child->binding);
    else show_state_line(name, child);
}

static void show_result(struct api *api, struct pending *pending, const struct action *action)
{
    const char *name = pending->resource.name;
    if (!output_is_for_people()) print_for_scripts(&pending->response, name, action);
    else if (wait_options.no_wait) printf("%s: %s\n", name, action->accepted);
    else if (action->goal == GOAL_REMOVED || action->goal == GOAL_RELOADED)
        printf("%s: %s\n", name, goal_name(action->goal));
    else if (pending->resource.service != NULL) show_service_result(api, pending);
    else show_child_result(pending, action->goal);
}

static int await_action(struct api *api, struct pending *pending, const struct action *action,
                        int64_t deadline_ms)
{
    struct wait wait = {.goal = action->goal,
                        .name = pending->resource.name,
                        .since = pending->response.index,
                        .deadline_ms = deadline_ms};
    int exit_code = EXIT_DONE;
    if (!wait_options.no_wait) exit_code = wait_await(api, &wait);
    if (!exit_code_is_reached(exit_code)) return exit_code;
    g_autofree char *path = resource_path(&pending->resource, "");
    if (!wait_options.no_wait && action->goal != GOAL_REMOVED)
        wait_refresh(api, path, &pending->response);
    show_result(api, pending, action);
    return exit_code;
}

/* Sends all requests before waiting, so that the children stop and start concurrently. */
static int send_and_await(struct api *api, char **names, int count, const struct action *action,
                          const char *body)
{
    int worst = EXIT_DONE;
    g_autoptr(GArray) all = g_array_new(FALSE, FALSE, sizeof(struct pending));
    g_array_set_clear_func(all, pending_clear);
    if (!wait_options.no_wait && count > 0) api_learn_servers(api);
    for (int i = 0; i < count; i++) {
        struct pending pending = {.resource.name = names[i]};
        pending.exit_code = send_action(api, &pending, action, body);
        if (worst == EXIT_DONE) worst = pending.exit_code;
        g_array_append_val(all, pending);
    }
    int64_t deadline_ms = wait_deadline(wait_options.timeout_ms);
    for (guint i = 0; i < all->len; i++) {
        struct pending *pending = &g_array_index(all, struct pending, i);
        if (pending->exit_code == EXIT_DONE)
            worst = exit_code_worse(worst, await_action(api, pending, action, deadline_ms));
    }
    return worst;
}

/* The services and children that a command applies to. */
typedef struct {
    GPtrArray *names;
    GHashTable *stop_ranks; /* by name, as /v1/resolve gives them */
} target_list;

static target_list targets_new(void)
{
    return (target_list){g_ptr_array_new_with_free_func(g_free),
                         g_hash_table_new(g_str_hash, g_str_equal)};
}

static void targets_clear(target_list *targets)
{
    g_hash_table_unref(targets->stop_ranks);
    g_ptr_array_unref(targets->names);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(target_list, targets_clear)

static void targets_add(target_list *targets, const char *workload, uint32_t stop_rank)
{
    char *name = g_strdup(workload);
    g_ptr_array_add(targets->names, name);
    g_hash_table_insert(targets->stop_ranks, name, GINT_TO_POINTER((int)MIN(stop_rank, G_MAXINT)));
}

static int compare_stop_ranks(const void *a, const void *b, void *ranks)
{
    char *const *left = a, *const *right = b;
    return GPOINTER_TO_INT(g_hash_table_lookup(ranks, *left)) -
           GPOINTER_TO_INT(g_hash_table_lookup(ranks, *right));
}

/* A stop waits only for the dependents that are already stopping, so these must come first. The
 * sort is stable. */
static void targets_sort_for_stop(target_list *targets)
{
    g_ptr_array_sort_with_data(targets->names, compare_stop_ranks, targets->stop_ranks);
}

/* Which workloads of a supervisor a command leaves out. Only a removal applies to all. */
enum skipped { SKIP_NONE, SKIP_FINISHED_JOBS, SKIP_JOBS };

static bool is_skipped(const Brood__Selection__Workload *workload, enum skipped skipped)
{
    if (skipped == SKIP_FINISHED_JOBS) return workload->finished;
    return skipped == SKIP_JOBS && workload->job;
}

/* Appends the services and children that the arguments mean to `targets`. A supervisor means its
 * workloads. Returns the exit code. */
static int expand_names(const struct invocation *call, enum skipped skipped, target_list *targets)
{
    /* "brood rm secret web KEY" must not remove the workload "web". */
    const char *first = call->arguments[0];
    if (call->count > 1 && command_word_is_kind(first)) {
        g_auto(api_response) response = {0};
        if (!api_read(call->api, "/v1/services/{}", first, &response)) {
            if (response.status != 404) return api_fail(&response);
            return command_fail(EXIT_USAGE,
                                "'%s' is a kind of object, not the name of a workload, so nothing "
                                "was changed; see 'brood %s --help'",
                                first, first);
        }
    }
    for (char **text = call->arguments; *text != NULL; text++) {
        message_autofree Brood__Selection *meaning = NULL;
        int exit_code = resource_identify(call->api, *text, false, &meaning);
        if (exit_code != EXIT_DONE) return exit_code;
        const char *kind = ENUM_TEXT(meaning, kind);
        /* --purge also applies to a workload that has been removed. */
        if (resource_is_workload(meaning) || (options.purge && strchr(*text, '/') == NULL)) {
            targets_add(targets, meaning->name, meaning->stop_rank);
            continue;
        }
        if (meaning->kind != BROOD__SELECTION__KIND__APPLICATION)
            return command_fail(
                EXIT_NOT_FOUND,
                "'%s' is the name of a %s, not of a service or child; see 'brood %s --help'", *text,
                kind, kind);
        /* Otherwise, repeating the removal of the service "shop" would empty the supervisor "shop".
         */
        if (skipped == SKIP_NONE && strchr(*text, '/') == NULL)
            return command_fail(
                EXIT_NOT_FOUND,
                "'%s' is the name of an application; to remove all of its workloads, "
                "run 'brood rm application/%s'",
                *text, *text);
        EACH_REPEATED (const Brood__Selection__Workload, workload, meaning, workloads) {
            if (!is_skipped(workload, skipped))
                targets_add(targets, workload->name, workload->stop_rank);
            else if (output_is_for_people()) printf("%s: job skipped\n", workload->name);
        }
    }
    return EXIT_DONE;
}

/* Stopping and starting a supervisor must not run its migrations again. */
static int run_action_with(const struct invocation *call, const char *body)
{
    g_auto(target_list) targets = targets_new();
    const GPtrArray *names = targets.names;
    int exit_code = expand_names(call, SKIP_FINISHED_JOBS, &targets);
    if (exit_code != EXIT_DONE) return exit_code;
    const struct action *action = call->command->data;
    if (action->goal == GOAL_STOPPED) targets_sort_for_stop(&targets);
    return send_and_await(call->api, (char **)names->pdata, (int)names->len, action, body);
}

static int run_action(const struct invocation *call)
{
    return run_action_with(call, NULL);
}

static int run_start(const struct invocation *call)
{
    if (options.parameters == NULL) return run_action(call);
    cJSON *values =
        workers_read_parameters((const char *const *)call->arguments, options.parameters);
    if (values == NULL) return EXIT_USAGE;
    g_autoptr(cJSON) body = cJSON_CreateObject();
    cJSON_AddItemToObject(body, "parameters", values);
    g_autofree char *text = cJSON_PrintUnformatted(body);
    return run_action_with(call, text);
}

static const struct cli_option start_options[] = {
    {"param", 0, OPTION_TEXTS(&options.parameters, "NAME=VALUE"),
     "Set a parameter of the key; a new value replaces its process (repeatable)"},
    {0},
};

#define SUPERVISOR_HELP "\n\nThe name of an application means all of its workloads, except "

const struct command start_command = {
    .name = "start",
    .summary = "Start stopped services or children",
    .usage = "NAME... [OPTION...]",
    .description = "Starts children that were stopped or have exited, or all replicas of a "
                   "service. SERVICE/KEY creates or wakes a worker, and fails as soon as it "
                   "crashes:\n\n"
                   "  brood start preview/pr-8 --param build=4f2a" SUPERVISOR_HELP "finished jobs.",
    .arguments = {1, UNLIMITED},
    .options = {start_options, action_options},
    .run = run_start,
    .data = &(const struct action){"POST", "/start", "start requested", GOAL_RUNNING},
};

static const struct cli_option stop_options[] = {
    {"abort-release", 0, OPTION_FLAG(&options.abort_release), ABORT_HELP},
    {"force", 0, OPTION_FLAG(&options.force),
     "Stop a replica that is bound to its data, ignoring the availability budget"},
    {0},
};

const struct command stop_command = {
    .name = "stop",
    .summary = "Stop services or children",
    .usage = "NAME... [OPTION...]",
    .description =
        "Stops children, or all replicas of a service at once. They keep their specs and\n"
        "stay stopped until 'brood start'. A worker (SERVICE/KEY) is put to sleep." SUPERVISOR_HELP
        "finished jobs.",
    .arguments = {1, UNLIMITED},
    .options = {stop_options, action_options},
    .run = run_action,
    .data = &(const struct action){"POST", "/stop", "stop requested", GOAL_STOPPED},
};

static int restart_children(struct api *api, GPtrArray *names)
{
    static const struct action action = {"POST", "/restart", "restart requested", GOAL_RUNNING};
    options.force = pace_is_forced();
    return send_and_await(api, (char **)names->pdata, (int)names->len, &action,
                          options.discard_state ? "{\"discard_state\":true}" : NULL);
}

static int run_restart(const struct invocation *call)
{
    g_autoptr(GPtrArray) children = g_ptr_array_new();
    g_autoptr(cJSON) body = NULL;
    int exit_code = rollout_body_new(&body);
    if (options.discard_state) cJSON_AddTrueToObject(body, "discard_state");
    g_auto(target_list) targets = targets_new();
    const GPtrArray *names = targets.names;
    if (exit_code == EXIT_DONE) exit_code = expand_names(call, SKIP_JOBS, &targets);
    targets_sort_for_stop(&targets);
    for (guint i = 0; i < names->len && exit_code_is_reached(exit_code); i++) {
        resource_autoclear struct resource resource = {.name = names->pdata[i]};
        int own = resource_resolve(call->api, &resource);
        if (own != EXIT_DONE) return own;
        const Brood__Service *workload = resource_workload(&resource);
        if (workload == NULL || !workload->deployed) {
            g_ptr_array_add(children, names->pdata[i]);
            continue;
        }
        /* The children so far may depend on this workload. */
        if (g_hash_table_lookup(targets.stop_ranks, names->pdata[i]) != NULL) {
            exit_code = exit_code_worse(exit_code, restart_children(call->api, children));
            g_ptr_array_set_size(children, 0);
            if (!exit_code_is_reached(exit_code)) break;
        }
        own = rollout_change(call->api, &resource, "POST", "/restart", body);
        exit_code = exit_code_worse(exit_code, own);
    }
    if (!exit_code_is_reached(exit_code)) return exit_code;
    if (pace_is_given() && children->len == names->len)
        return command_fail(EXIT_USAGE, "--rolling and --stable need a workload from a manifest");
    return exit_code_worse(exit_code, restart_children(call->api, children));
}

static const struct cli_option restart_options[] = {
    {"discard-state", 0, OPTION_FLAG(&options.discard_state),
     "Start the new processes without the state of the old ones"},
    {0},
};

const struct command restart_command = {
    .name = "restart",
    .summary = "Restart services or children",
    .usage = "NAME... [OPTION...]",
    .description =
        "Restarts services and other manifest entries according to their update\n"
        "policies, one after the other, and stops at the first failure. Other children\n"
        "and individual replicas are restarted together. Dependents go first." SUPERVISOR_HELP
        "jobs.",
    .arguments = {1, UNLIMITED},
    .options = {restart_options, pace_options, action_options},
    .run = run_restart,
};

static int run_move(const struct invocation *call)
{
    static const struct action action = {"POST", "/move", "move requested", GOAL_MOVED};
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
    .name = "child move",
    .summary = "Move a child to another node",
    .usage = "NAME [NODE] [OPTION...]",
    .description = "Stops a child, then starts it on another node: brood child move web n3\n\n"
                   "brood does not move data, so a child that is bound to its data requires\n"
                   "--rebind. Copy the data first, while the child is stopped. If NODE is the\n"
                   "child's current node, --rebind accepts the data that is there now, for\n"
                   "example after a reinstallation or a restore.",
    .arguments = {1, 2},
    .options = {move_options, action_options},
    .run = run_move,
};

static const struct cli_option remove_options[] = {
    {"abort-release", 0, OPTION_FLAG(&options.abort_release), ABORT_HELP},
    {"purge", 0, OPTION_FLAG(&options.purge),
     "Erase the specs, secrets, states and saved files; this cannot be undone"},
    {0},
};

/* Refuses an entry of a manifest if the workload of its name belongs to another application. */
static int check_entry(struct api *api, const Brood__ChildSpec *entry)
{
    resource_autoclear struct resource resource = {.name = entry->name};
    int exit_code = resource_resolve(api, &resource);
    const Brood__Service *workload = resource_workload(&resource);
    if (workload == NULL) return exit_code;
    const Brood__ChildSpec *spec = workload->spec;
    const char *application = entry->application != NULL ? entry->application : "default";
    if (g_strcmp0(spec->application, application) == 0) return exit_code;
    return command_fail(EXIT_CONFLICT,
                        "'%s' has a different application than in the manifest, so nothing "
                        "was removed; see 'brood show %s'",
                        entry->name, entry->name);
}

/* As expand_names, for the entries of the manifests that -f names. */
static int read_names(struct api *api, target_list *targets)
{
    manifest_set_autoclear struct manifest_set set = {0};
    int exit_code = manifest_set_read(&set, SECRET_VALUES_NONE);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autoptr(cJSON) body = manifest_set_body(&set);
    struct manifest manifest;
    struct fault fault;
    if (!manifest_from_json(body, &manifest, &fault))
        return command_fail(EXIT_USAGE, "%s", fault.detail);
    for (size_t i = 0; i < manifest.count && exit_code == EXIT_DONE; i++) {
        exit_code = check_entry(api, manifest.children[i]);
        message_autofree Brood__Selection *meaning = NULL;
        if (exit_code == EXIT_DONE)
            exit_code = resource_identify(api, manifest.children[i]->name, false, &meaning);
        if (exit_code == EXIT_DONE) targets_add(targets, meaning->name, meaning->stop_rank);
    }
    manifest_clear(&manifest);
    return exit_code;
}

static const struct action remove_action = {"DELETE", "", "removal requested", GOAL_REMOVED};

static int remove_workloads(struct api *api, const GPtrArray *names)
{
    g_autoptr(cJSON) body = cJSON_CreateObject();
    json_put(body, "names", cJSON_CreateStringArray((const char **)names->pdata, (int)names->len));
    g_autofree char *text = cJSON_PrintUnformatted(body);
    g_autofree char *path = confirmed_path("/v1/remove");
    struct api_request request = {.method = "POST", .path = path, .body = text};
    g_auto(api_response) response = {0};
    if (!wait_options.no_wait) api_learn_servers(api);
    if (!api_send(api, &request, &response)) return api_fail(&response);
    int worst = EXIT_DONE;
    int64_t deadline_ms = wait_deadline(wait_options.timeout_ms);
    EACH_POINTER (const char, name, names) {
        struct pending pending = {.resource.name = name, .response.index = response.index};
        worst = exit_code_worse(worst, await_action(api, &pending, &remove_action, deadline_ms));
        pending_clear(&pending);
    }
    return worst;
}

/* One request removes the workloads, so that one rollback restores them. Other names, such as those
 * of workers and of children that are already being removed, need their own requests. */
static int remove_together(struct api *api, const GPtrArray *names)
{
    g_autoptr(GPtrArray) workloads = g_ptr_array_new();
    g_autoptr(GPtrArray) others = g_ptr_array_new();
    EACH_POINTER (char, name, names) {
        resource_autoclear struct resource resource = {.name = name};
        int exit_code = resource_resolve(api, &resource);
        if (exit_code != EXIT_DONE) return exit_code;
        g_ptr_array_add(resource_workload(&resource) != NULL ? workloads : others, name);
    }
    int exit_code = EXIT_DONE;
    if (workloads->len > 0) exit_code = remove_workloads(api, workloads);
    if (!exit_code_is_reached(exit_code)) return exit_code;
    int rest = send_and_await(api, (char **)others->pdata, (int)others->len, &remove_action, NULL);
    return exit_code_worse(exit_code, rest);
}

static int run_remove(const struct invocation *call)
{
    if (manifest_set_is_given() == (call->count > 0)) return command_fail_usage(call);
    g_auto(target_list) targets = targets_new();
    const GPtrArray *names = targets.names;
    int exit_code;
    if (call->count > 0) exit_code = expand_names(call, SKIP_NONE, &targets);
    else exit_code = read_names(call->api, &targets);
    if (exit_code != EXIT_DONE) return exit_code;
    if (names->len > 1 && names->len <= LIMIT_RELEASE_ENTRIES && !options.purge)
        return remove_together(call->api, names);
    targets_sort_for_stop(&targets);
    return send_and_await(call->api, (char **)names->pdata, (int)names->len, &remove_action, NULL);
}

const struct command remove_command = {
    .name = "rm",
    .summary = "Stop and remove services or children",
    .usage = "NAME... | -f FILE|DIR [OPTION...]",
    .description =
        "Stops children, or all replicas of a service, then removes them. If a manifest\n"
        "has deployed NAME, 'brood rollback NAME' restores it, by default for a day.\n"
        "Workloads of an application that are removed together are restored together.\n"
        "SERVICE/KEY deletes a key and its stored state, which cannot be undone.\n\n"
        "application/NAME means all workloads of that application. With -f, removes the\n"
        "workloads that the manifests list. Supervisors themselves are kept.",
    .arguments = {0, UNLIMITED},
    .options = {remove_options, manifest_file_options, action_options},
    .run = run_remove,
};

static int run_job_remove(const struct invocation *call)
{
    for (char **name = call->arguments; *name != NULL; name++) {
        resource_autoclear struct resource resource = {.name = *name};
        g_auto(api_response) response = {0};
        int exit_code = resource_get(call->api, &resource, &response);
        if (exit_code != EXIT_DONE) return exit_code;
        if (resource_spec(&resource)->restart != BROOD__RESTART_POLICY__TEMPORARY)
            return command_fail(EXIT_NOT_FOUND,
                                "'%s' is not a job; to remove it, run 'brood rm %s'", *name, *name);
    }
    return run_remove(call);
}

const struct command job_remove_command = {
    .name = "job rm",
    .summary = "Stop and remove jobs",
    .usage = "NAME... [OPTION...]",
    .description = "Like 'brood rm', but changes nothing unless every NAME is a job.",
    .arguments = {1, UNLIMITED},
    .options = {remove_options, action_options},
    .run = run_job_remove,
};

static int run_signal(const struct invocation *call)
{
    const char *given = call->arguments[1];
    resource_autoclear struct resource resource = {.name = call->arguments[0]};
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
    if (!api_send(call->api, &request, &response)) return api_fail(&response);
    g_autofree char *outcome = g_strconcat(signal, " sent", NULL);
    return show_outcome(resource.name, response.body, outcome);
}

const struct command signal_command = {
    .name = "child signal",
    .summary = "Send a signal to a service or child",
    .usage = "NAME SIGNAL",
    .description =
        "Sends a signal to a child's main process, or to that of each running replica of\n"
        "a service: brood child signal web HUP",
    .arguments = {2, 2},
    .run = run_signal,
};

/* ---------------------------------------------------------------- reload */

static const struct cli_option reload_options[] = {
    {"no-wait", 0, OPTION_FLAG(&wait_options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms),
     "Maximum time to wait for each NAME"},
    {0},
};

/* A workload from a manifest has an update policy, so it is reloaded by a rollout. */
static int reload_one(struct api *api, char **name, cJSON *body)
{
    static const struct action action = {"POST", "/reload", "reload requested", GOAL_RELOADED};
    resource_autoclear struct resource resource = {.name = *name};
    int exit_code = resource_resolve(api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    const Brood__Service *workload = resource_workload(&resource);
    bool has_policy = workload != NULL && workload->deployed &&
                      workload->spec->restart != BROOD__RESTART_POLICY__TEMPORARY;
    if (resource.service != NULL || has_policy)
        return rollout_change(api, &resource, "POST", "/reload", body);
    if (pace_is_given())
        return command_fail(EXIT_USAGE, "--rolling and --stable need a workload from a manifest");
    return send_and_await(api, name, 1, &action, NULL);
}

static bool has_reload_method(const Brood__Service *workload)
{
    const Brood__Reload *reload = workload->spec->reload;
    if (reload == NULL) return false;
    return reload->signal != NULL || reload->n_commands > 0;
}

static int reload_supervisor(struct api *api, const Brood__Selection *supervisor, cJSON *body)
{
    bool has_reloaded = false;
    EACH_REPEATED (const Brood__Selection__Workload, entry, supervisor, workloads) {
        g_autofree char *name = g_strdup(entry->name);
        resource_autoclear struct resource resource = {.name = name};
        int exit_code = resource_resolve(api, &resource);
        if (exit_code != EXIT_DONE) return exit_code;
        const Brood__Service *workload = resource_workload(&resource);
        if (entry->job || workload == NULL || g_strcmp0(workload->desired, "stopped") == 0 ||
            !has_reload_method(workload)) {
            if (output_is_for_people()) printf("%s: skipped\n", name);
            continue;
        }
        exit_code = reload_one(api, &name, body);
        if (exit_code != EXIT_DONE) return exit_code;
        has_reloaded = true;
    }
    if (has_reloaded) return EXIT_DONE;
    return command_fail(EXIT_CONFLICT, "application '%s' has no workload that can be reloaded",
                        supervisor->name);
}

static int run_reload(const struct invocation *call)
{
    g_autoptr(cJSON) body = NULL;
    int exit_code = rollout_body_new(&body);
    for (int i = 0; i < call->count && exit_code == EXIT_DONE; i++) {
        message_autofree Brood__Selection *meaning = NULL;
        exit_code = resource_identify(call->api, call->arguments[i], false, &meaning);
        if (exit_code != EXIT_DONE) break;
        if (meaning->kind == BROOD__SELECTION__KIND__APPLICATION)
            exit_code = reload_supervisor(call->api, meaning, body);
        else exit_code = reload_one(call->api, call->arguments + i, body);
    }
    return exit_code;
}

const struct command reload_command = {
    .name = "reload",
    .summary = "Reload the configuration of a service or child",
    .usage = "NAME... [OPTION...]",
    .description = "Reloads each NAME by the method given in its spec, waits until it is ready\n"
                   "again, and stops at the first failure. The replicas of a service are reloaded\n"
                   "according to its update policy, as in a rolling restart." SUPERVISOR_HELP
                   "jobs, stopped\nworkloads, and those without 'reload'.",
    .arguments = {1, UNLIMITED},
    .options = {pace_options, reload_options},
    .run = run_reload,
};
