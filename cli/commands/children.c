/* start, stop, restart, move, rm, signal, reload: operations on services and children by name. */
#include "cli/command.h"
#include "cli/command_names.h"
#include "cli/commands/workers.h"
#include "cli/manifest/manifest_set.h"
#include "cli/manifest/plan_text.h"
#include "cli/output/show.h"
#include "cli/rollout_request.h"
#include "cli/wait/wait.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/manifest/manifest.h"
#include <stdio.h>
#include <string.h>

static struct {
    char *node;
    char **parameters;
    bool rebind, purge, discard_state, force, abort_release, dry_run;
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

#define PURGE_LEAVES                                                                               \
    "note: backups keep what they have, nodes keep the output of processes, and the servers' "     \
    "logs "                                                                                        \
    "keep stored states until they are compacted"
#define WAKE_WAIT_MS 25000
#define ABORT_HELP "Proceed even if this aborts an unfinished release, restart or reload"

/* What differs between start, stop, restart, move, rm and reload. */
struct action {
    const char *verb;     /* as in POST /v1/workloads, and in the path of a child */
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
    if (action->goal == GOAL_REMOVED && !resource_is_worker(name))
        show_action(name, "delete", "removed");
    else if (response->size > 0) show_json_text(response->body);
}

/* For g_free. */
static char *confirmed_path(const char *path, bool may_abort)
{
    bool aborts = may_abort && options.abort_release;
    if (!options.force) return g_strconcat(path, aborts ? "?abort_release" : NULL, NULL);
    return g_strconcat(path, "?force", aborts ? "&abort_release" : NULL, NULL);
}

static void show_key_fate(const char *name, const struct api_response *response)
{
    const cJSON *json = cJSON_GetObjectItem(response->json, "kept");
    message_autofree Brood__RemovedKey *kept =
        cJSON_IsObject(json)
            ? json_decode_response(&brood__removed_key__descriptor, json, &(struct fault){0})
            : NULL;
    if (options.purge) puts(PURGE_LEAVES);
    else if (kept != NULL)
        printf("%s: its data is kept until %s; to bring it back: %s\n", name,
               time_text(kept->expires_at).text, kept->advice);
}

/* How much longer than usual a request for the child may take, because it may wake a key. */
static uint64_t wake_wait_ms(const char *name)
{
    return resource_is_worker(name) ? WAKE_WAIT_MS : 0;
}

/* Sends the request for a replica, a worker, or a single child. */
static int send_action(struct api *api, struct pending *pending, const struct action *action,
                       const char *body)
{
    const char *name = pending->resource.name;
    bool removes = action->goal == GOAL_REMOVED;
    g_autofree char *suffix = g_strconcat("/", action->verb, NULL);
    g_autofree char *child = api_path("/v1/children/", name, removes ? "" : suffix);
    g_autofree char *path = NULL;
    int exit_code = EXIT_DONE;
    /* The route for keys does not need the right to deploy. */
    if (removes && resource_is_worker(name)) exit_code = workers_path(name, &path);
    else path = confirmed_path(child, removes || action->goal == GOAL_STOPPED);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *whole = g_strconcat(path, options.purge ? "?purge" : NULL, NULL);
    struct api_request request = {.method = removes ? "DELETE" : "POST",
                                  .path = whole,
                                  .body = body,
                                  .wait_ms = wake_wait_ms(name)};
    if (!api_send(api, &request, &pending->response)) return api_fail(&pending->response);
    if (removes && output_is_for_people()) show_key_fate(name, &pending->response);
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
    struct wait wait = {.goal = options.purge ? GOAL_ERASED : action->goal,
                        .name = pending->resource.name,
                        .since = pending->response.index,
                        .deadline_ms = deadline_ms};
    int exit_code = EXIT_DONE;
    if (!wait_options.no_wait) exit_code = wait_await(api, &wait);
    if (!exit_code_is_reached(exit_code)) return exit_code;
    g_autofree char *path = resource_path(&pending->resource, "");
    if ((!wait_options.no_wait || pending->response.size == 0) && action->goal != GOAL_REMOVED)
        wait_refresh(api, path, &pending->response);
    show_result(api, pending, action);
    return exit_code;
}

/* Sends all requests before waiting, so that the children stop and start concurrently. */
static int act_on_children(struct api *api, char **names, int count, const struct action *action,
                           const char *body)
{
    int worst = EXIT_DONE;
    g_autoptr(GArray) all = g_array_new(FALSE, FALSE, sizeof(struct pending));
    g_array_set_clear_func(all, pending_clear);
    if (!wait_options.no_wait && count > 0) api_learn_servers(api);
    for (int i = 0; i < count; i++) {
        struct pending pending = {.resource = {.name = names[i], .is_exact = true}};
        pending.exit_code = send_action(api, &pending, action, body);
        if (worst == EXIT_DONE) worst = pending.exit_code;
        g_array_append_val(all, pending);
    }
    int64_t deadline_ms = wait_deadline(wait_options.timeout_ms);
    EACH_ELEMENT (struct pending, pending, all)
        if (pending->exit_code == EXIT_DONE)
            worst = exit_code_worse(worst, await_action(api, pending, action, deadline_ms));
    return worst;
}

/* What the arguments of a command mean. Each array holds names. */
typedef struct {
    GPtrArray *applications, *workloads;
    GPtrArray *children; /* those that need a request of their own */
} target_list;

static target_list targets_new(void)
{
    return (target_list){g_ptr_array_new_with_free_func(g_free),
                         g_ptr_array_new_with_free_func(g_free),
                         g_ptr_array_new_with_free_func(g_free)};
}

static void targets_clear(target_list *targets)
{
    g_ptr_array_unref(targets->applications);
    g_ptr_array_unref(targets->workloads);
    g_ptr_array_unref(targets->children);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(target_list, targets_clear)

/* Whether a deployed workload has its update policy followed, by a rollout. */
static bool is_rolling(const struct action *action)
{
    return action->goal == GOAL_RELOADED || strcmp(action->verb, "restart") == 0;
}

/* `is_alone`: it is the only argument, so there is nothing to order it with. */
static int add_target(struct api *api, const char *name, bool is_alone, const struct action *action,
                      target_list *targets)
{
    resource_autoclear struct resource resource = {.name = name, .is_exact = true};
    int exit_code = resource_resolve(api, &resource);
    const Brood__Service *single = resource.single;
    bool is_workload = resource_workload(&resource) != NULL;
    if (is_alone && single != NULL && is_rolling(action))
        is_workload =
            single->deployed && (action->goal != GOAL_RELOADED ||
                                 single->spec->restart != BROOD__RESTART_POLICY__TEMPORARY);
    if (options.parameters != NULL && single != NULL) is_workload = false; /* to be refused */
    /* --purge also applies to a workload that has been removed. */
    if (options.purge && !resource_is_worker(name)) is_workload = true;
    g_ptr_array_add(is_workload ? targets->workloads : targets->children, g_strdup(name));
    return exit_code;
}

/* "brood rm secret web KEY" must not remove the workload "web". */
static int check_first_word(const struct invocation *call)
{
    const char *first = call->arguments[0];
    g_auto(api_response) response = {0};
    if (call->count == 1 || !command_word_is_kind(first)) return EXIT_DONE;
    if (api_read(call->api, "/v1/services/{}", first, &response)) return EXIT_DONE;
    if (response.status != 404) return api_fail(&response);
    return command_fail(EXIT_USAGE,
                        "'%s' is a kind of object, not the name of a workload, so nothing "
                        "was changed; see 'brood %s --help'",
                        first, first);
}

/* The resolver knows nothing of a removed workload, whose name may now be that of anything else. */
static bool purges_removed_workload(struct api *api, const char *text)
{
    g_auto(api_response) response = {0};
    return options.purge && strchr(text, '/') == NULL &&
           !api_read(api, "/v1/services/{}", text, &response) && response.status == 404;
}

/* Adds what the arguments mean to `targets`. Returns the exit code. */
static int read_arguments(const struct invocation *call, const struct action *action,
                          target_list *targets)
{
    int exit_code = check_first_word(call);
    for (char **text = call->arguments; *text != NULL && exit_code == EXIT_DONE; text++) {
        message_autofree Brood__Selection *meaning = NULL;
        exit_code = resource_identify(call->api, *text, false, &meaning);
        if (exit_code != EXIT_DONE) return exit_code;
        const char *kind = ENUM_TEXT(meaning, kind);
        if (resource_is_workload(meaning) || purges_removed_workload(call->api, *text)) {
            exit_code = add_target(call->api, meaning->name, call->count == 1, action, targets);
            continue;
        }
        if (meaning->kind != BROOD__SELECTION__KIND__APPLICATION)
            return command_fail(
                EXIT_NOT_FOUND,
                "'%s' is the name of a %s, not of a service or child; see 'brood %s --help'", *text,
                kind, kind);
        /* Otherwise, repeating the removal of the service "shop" would empty the application. */
        if (action->goal == GOAL_REMOVED && strchr(*text, '/') == NULL)
            return command_fail(
                EXIT_NOT_FOUND,
                "'%s' is the name of an application; to remove all of its workloads, "
                "run 'brood rm application/%s'",
                *text, *text);
        g_ptr_array_add(targets->applications, g_strdup(meaning->name));
    }
    return exit_code;
}

static void put_names(cJSON *body, const char *member, const GPtrArray *names)
{
    if (names->len == 0) return;
    json_put(body, member, cJSON_CreateStringArray((const char **)names->pdata, (int)names->len));
}

static bool send_to_workloads(struct api *api, const char *verb, cJSON *body,
                              struct api_response *response)
{
    cJSON_AddStringToObject(body, "verb", verb);
    g_autofree char *text = cJSON_PrintUnformatted(body);
    g_autofree char *confirmed = confirmed_path("/v1/workloads", true);
    const char *link = strchr(confirmed, '?') != NULL ? "&" : "?";
    g_autofree char *path = g_strconcat(confirmed, options.dry_run ? link : NULL, "dry_run", NULL);
    return api_send(api, &(struct api_request){.method = "POST", .path = path, .body = text},
                    response);
}

/* A dry run prints each step of the plan, and a removal only what becomes of the data. */
static void show_removal(const Brood__JsonValue *plan)
{
    bool erases = false;
    if (plan == NULL) return;
    g_autoptr(cJSON) items = cJSON_ParseWithLength((const char *)plan->text.data, plan->text.len);
    JSON_EACH (item, items) {
        message_autofree Brood__PlanStep *step =
            json_decode_response(&brood__plan_step__descriptor, item, &(struct fault){0});
        if (step == NULL) continue;
        g_autofree char *text = options.dry_run ? plan_steps_text(&step, 1) : plan_data_text(step);
        if (options.dry_run) fputs(text, stdout);
        else if (text != NULL) printf("%s: %s\n", text_or(step->name, ""), text);
        erases |= g_strcmp0(step->data, "discarded") == 0;
    }
    if (erases) puts(PURGE_LEAVES);
}

/* One write covers them all, so the servers finish it whatever becomes of this process. */
static int act_on_workloads(struct api *api, const target_list *targets,
                            const struct action *action, cJSON *body)
{
    put_names(body, "names", targets->workloads);
    put_names(body, "applications", targets->applications);
    if (options.purge) cJSON_AddTrueToObject(body, "purge");
    if (options.discard_state) cJSON_AddTrueToObject(body, "discard_state");
    if (!wait_options.no_wait) api_learn_servers(api);
    g_auto(api_response) response = {0};
    send_to_workloads(api, action->verb, body, &response);
    message_autofree Brood__WorkloadsResponse *done =
        api_decode(&response, &brood__workloads_response__descriptor);
    if (done == NULL) return api_fail(&response);
    for (size_t i = 0; i < done->n_skipped && output_is_for_people(); i++)
        printf("%s: skipped\n", done->skipped[i]);
    if (action->goal == GOAL_REMOVED && output_is_for_people()) show_removal(done->plan);
    if (options.dry_run && global_options.output == OUTPUT_JSON) show_json(response.json);
    if (options.dry_run) return EXIT_DONE;
    if (is_rolling(action) && done->rollout != NULL) return rollout_follow(api, done->rollout);
    int worst = EXIT_DONE;
    int64_t deadline_ms = wait_deadline(wait_options.timeout_ms);
    EACH_REPEATED (const char, name, done, workloads) {
        struct pending pending = {.resource = {.name = name, .is_exact = true},
                                  .response.index = response.index};
        int exit_code = EXIT_DONE;
        if (action->goal != GOAL_REMOVED) exit_code = resource_resolve(api, &pending.resource);
        if (exit_code == EXIT_DONE) exit_code = await_action(api, &pending, action, deadline_ms);
        worst = exit_code_worse(worst, exit_code);
        pending_clear(&pending);
    }
    return worst;
}

/* `child_body`, which may be NULL, is for the requests of single children. */
static int act(struct api *api, const target_list *targets, const struct action *action,
               const char *child_body)
{
    bool has_workloads = targets->workloads->len + targets->applications->len > 0;
    if (pace_is_given() && !has_workloads)
        return command_fail(EXIT_USAGE, "--rolling and --stable need a workload from a manifest");
    g_autoptr(cJSON) body = NULL;
    int exit_code = rollout_body_new(&body);
    if (exit_code == EXIT_DONE && has_workloads)
        exit_code = act_on_workloads(api, targets, action, body);
    if (!exit_code_is_reached(exit_code)) return exit_code;
    const GPtrArray *names = targets->children;
    return exit_code_worse(exit_code, act_on_children(api, (char **)names->pdata, (int)names->len,
                                                      action, child_body));
}

static int run_action_with(const struct invocation *call, const char *child_body)
{
    g_auto(target_list) targets = targets_new();
    int exit_code = read_arguments(call, call->command->data, &targets);
    if (exit_code != EXIT_DONE) return exit_code;
    return act(call->api, &targets, call->command->data, child_body);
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
                   "service. SERVICE/KEY creates or wakes a key, and fails as soon as it "
                   "crashes:\n\n"
                   "  brood start preview/pr-8 --param build=4f2a" SUPERVISOR_HELP "finished jobs.",
    .arguments = {1, UNLIMITED},
    .options = {start_options, action_options},
    .run = run_start,
    .data = &(const struct action){"start", "start requested", GOAL_RUNNING},
};

static const struct cli_option stop_options[] = {
    {"abort-release", 0, OPTION_FLAG(&options.abort_release), ABORT_HELP},
    {"force", 0, OPTION_FLAG(&options.force),
     "Ignore running dependents, and the availability budget of a member"},
    {0},
};

const struct command stop_command = {
    .name = "stop",
    .summary = "Stop services or children",
    .usage = "NAME... [OPTION...]",
    .description =
        "Stops children, or all replicas of a service at once. They keep their specs and\n"
        "stay stopped until 'brood start'. A key (SERVICE/KEY) is put to sleep." SUPERVISOR_HELP
        "finished jobs.",
    .arguments = {1, UNLIMITED},
    .options = {stop_options, action_options},
    .run = run_action,
    .data = &(const struct action){"stop", "stop requested", GOAL_STOPPED},
};

static int run_restart(const struct invocation *call)
{
    options.force = pace_is_forced();
    return run_action_with(call, options.discard_state ? "{\"discard_state\":true}" : NULL);
}

static const struct cli_option restart_options[] = {
    {"abort-release", 0, OPTION_FLAG(&options.abort_release), ABORT_HELP},
    {"discard-state", 0, OPTION_FLAG(&options.discard_state),
     "Start the new processes without the state of the old ones"},
    {0},
};

const struct command restart_command = {
    .name = "restart",
    .summary = "Restart services or children",
    .usage = "NAME... [OPTION...]",
    .description =
        "Restarts workloads in one rollout, which follows their update policies and stops\n"
        "at the first failure. A dependency goes first, and its dependents are down while\n"
        "it is. --force also restarts it beneath dependents that are not named." SUPERVISOR_HELP
        "jobs and\nstopped workloads.",
    .arguments = {1, UNLIMITED},
    .options = {restart_options, pace_options, action_options},
    .run = run_restart,
    .data = &(const struct action){"restart", "restart requested", GOAL_RUNNING},
};

static int run_move(const struct invocation *call)
{
    static const struct action action = {"move", "move requested", GOAL_MOVED};
    if (call->count == 2 && options.node != NULL)
        return command_fail(EXIT_USAGE, "the NODE argument and --to cannot be used together");
    const char *node = call->count == 2 ? call->arguments[1] : options.node;
    g_autoptr(cJSON) json = cJSON_CreateObject();
    if (node != NULL) cJSON_AddStringToObject(json, "node", node);
    if (options.rebind) cJSON_AddTrueToObject(json, "rebind");
    g_autofree char *body = json->child == NULL ? NULL : cJSON_PrintUnformatted(json);
    resource_autoclear struct resource resource = {.name = call->arguments[0]};
    int exit_code = resource_resolve(call->api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    if (resource.service != NULL)
        return command_fail(
            EXIT_CONFLICT,
            "'%s' is a service: move one of its replicas, or run 'brood cluster rebalance'",
            resource.name);
    return act_on_children(call->api, (char **)&resource.name, 1, &action, body);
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
    {"dry-run", 0, OPTION_FLAG(&options.dry_run), "Show the plan, and change nothing"},
    {"force", 0, OPTION_FLAG(&options.force), "Ignore running dependents"},
    {"purge", 0, OPTION_FLAG(&options.purge),
     "Erase the specs, secrets, states and saved files; this cannot be undone"},
    {0},
};

/* Refuses an entry of a manifest if the workload of its name belongs to another application. */
static int check_entry(struct api *api, const Brood__ChildSpec *entry)
{
    resource_autoclear struct resource resource = {.name = entry->name, .is_exact = true};
    int exit_code = resource_resolve(api, &resource);
    const Brood__Service *workload = resource_workload(&resource);
    if (workload == NULL && exit_code == EXIT_DONE && options.purge)
        return command_fail(EXIT_NOT_FOUND,
                            "'%s' does not exist, so nothing was removed; 'brood rm --purge %s' "
                            "erases what any application has left under that name",
                            entry->name, entry->name);
    if (workload == NULL) return exit_code;
    const Brood__ChildSpec *spec = workload->spec;
    const char *application = entry->application != NULL ? entry->application : "default";
    if (g_strcmp0(spec->application, application) == 0) return exit_code;
    return command_fail(EXIT_CONFLICT,
                        "'%s' has a different application than in the manifest, so nothing "
                        "was removed; see 'brood show %s'",
                        entry->name, entry->name);
}

static const struct action remove_action = {"remove", "removal requested", GOAL_REMOVED};

/* As read_arguments, for the entries of the manifests that -f names. */
static int read_names(struct api *api, target_list *targets)
{
    manifest_set_autoclear struct manifest_set set = {0};
    int exit_code = manifest_set_read_names(&set);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autoptr(cJSON) body = manifest_set_body(&set);
    struct manifest manifest;
    struct fault fault;
    if (!manifest_from_json(body, &manifest, &fault))
        return command_fail(EXIT_USAGE, "%s", fault.detail);
    for (size_t i = 0; i < manifest.count && exit_code == EXIT_DONE; i++) {
        exit_code = check_entry(api, manifest.children[i]);
        if (exit_code == EXIT_DONE)
            exit_code = add_target(api, manifest.children[i]->name, false, &remove_action, targets);
    }
    manifest_clear(&manifest);
    return exit_code;
}

static int run_remove(const struct invocation *call)
{
    if (manifest_set_is_given() == (call->count > 0)) return command_fail_usage(call);
    g_auto(target_list) targets = targets_new();
    int exit_code;
    if (call->count > 0) exit_code = read_arguments(call, &remove_action, &targets);
    else exit_code = read_names(call->api, &targets);
    if (exit_code == EXIT_USAGE && call->count == 0) /* Docker's -f means --force */
        fputs("-f takes a manifest. To remove a workload by name, run 'brood rm NAME'.\n", stderr);
    if (exit_code != EXIT_DONE) return exit_code;
    if (options.dry_run && targets.children->len > 0)
        return command_fail(EXIT_USAGE, "--dry-run applies only to workloads, and '%s' is not one",
                            (char *)targets.children->pdata[0]);
    return act(call->api, &targets, &remove_action, NULL);
}

const struct command remove_command = {
    .name = "rm",
    .summary = "Stop and remove services or children",
    .usage = "NAME... | -f FILE|DIR [OPTION...]",
    .description =
        "Stops children, or all replicas of a service, then removes them. If a manifest\n"
        "has deployed NAME, 'brood rollback NAME' restores it, by default for a day.\n"
        "Workloads of an application that are removed together are restored together.\n"
        "Stored states, keys and saved files are kept until they are purged, and return\n"
        "with the name. 'brood status' lists them. --purge erases them, also later, and\n"
        "waits until the servers, the bucket and the nodes have done so.\n"
        "A removed SERVICE/KEY is erased after the cluster's retention time, by default\n"
        "a day. Until then, 'brood rollback SERVICE/KEY' brings it back.\n\n"
        "application/NAME means all workloads of that application. With -f, removes the\n"
        "workloads that the manifests list. Restart strategies are kept.",
    .arguments = {0, UNLIMITED},
    .options = {remove_options, manifest_file_options, action_options},
    .run = run_remove,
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
    g_autoptr(cJSON) body = cJSON_CreateObject();
    cJSON_AddStringToObject(body, "signal", signal);
    g_auto(api_response) response = {0};
    bool is_sent;
    if (resource.service != NULL) {
        json_put(body, "names", cJSON_CreateStringArray(&resource.name, 1));
        is_sent = send_to_workloads(call->api, "signal", body, &response);
    } else {
        g_autofree char *text = cJSON_PrintUnformatted(body);
        g_autofree char *path = api_path("/v1/children/", resource.name, "/signal");
        struct api_request request = {
            .method = "POST", .path = path, .body = text, .wait_ms = wake_wait_ms(resource.name)};
        is_sent = api_send(call->api, &request, &response);
    }
    if (!is_sent) return api_fail(&response);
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
    {"abort-release", 0, OPTION_FLAG(&options.abort_release), ABORT_HELP},
    {"no-wait", 0, OPTION_FLAG(&wait_options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms), "Maximum time to wait"},
    {0},
};

const struct command reload_command = {
    .name = "reload",
    .summary = "Reload the configuration of a service or child",
    .usage = "NAME... [OPTION...]",
    .description =
        "Reloads each NAME by the method given in its spec, and waits until it is ready\n"
        "again. Workloads are reloaded in one rollout, as in a restart." SUPERVISOR_HELP
        "jobs, stopped\nworkloads, and those without 'reload'.",
    .arguments = {1, UNLIMITED},
    .options = {pace_options, reload_options},
    .run = run_action,
    .data = &(const struct action){"reload", "reload requested", GOAL_RELOADED},
};
