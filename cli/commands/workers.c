/* child worker: the keys of an on-demand service. */
#include "cli/commands/workers.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "cli/wait/wait.h"
#include "lib/model/manifest/replica.h"
#include <stdio.h>
#include <string.h>

int workers_path(struct api *api, const char *service, const char *key, const char *suffix,
                 char **path)
{
    /* With the key "..", the path would lead to the service itself. */
    struct fault fault;
    if (!worker_key_check(key, &fault)) return command_fail(EXIT_USAGE, "%s", fault.detail);
    int exit_code = resource_strip_kind(api, &service);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *prefix = api_path("/v1/services/", service, "/workers/");
    *path = api_path(prefix, key, suffix);
    return EXIT_DONE;
}

int workers_look_up(struct api *api, const char *service, const char *key, bool stale,
                    struct api_response *response)
{
    g_autofree char *path = NULL;
    int exit_code = workers_path(api, service, key, stale ? "?stale" : "", &path);
    if (exit_code != EXIT_DONE) return exit_code;
    if (!api_get(api, path, response)) return api_fail(response);
    return EXIT_DONE;
}

int workers_show(struct api *api, const char *service, const char *key)
{
    g_auto(api_response) response = {0};
    int exit_code = workers_look_up(api, service, key, false, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    if (!output_is_for_people()) return show_outcome(key, response.body, "");
    message_autofree Brood__Worker *worker = api_decode(&response, &brood__worker__descriptor);
    if (worker == NULL) return api_fail(&response);
    show_worker(worker);
    return EXIT_DONE;
}

int workers_remove(struct api *api, const char *service, const char *key)
{
    g_autofree char *path = NULL;
    int exit_code = workers_path(api, service, key, "", &path);
    if (exit_code != EXIT_DONE) return exit_code;
    if (!wait_options.no_wait) api_learn_servers(api);
    g_auto(api_response) response = {0};
    struct api_request request = {.method = "DELETE", .path = path};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    if (wait_options.no_wait) return show_action(key, "delete", "removal requested");
    message_autofree Brood__ActionResponse *removal =
        api_decode(&response, &brood__action_response__descriptor);
    if (removal == NULL) return api_fail(&response);
    struct wait wait = {.goal = GOAL_REMOVED,
                        .name = removal->name,
                        .since = response.index,
                        .deadline_ms = wait_deadline(wait_options.timeout_ms)};
    exit_code = wait_await(api, &wait);
    if (exit_code_is_reached(exit_code)) show_action(key, "delete", "removed");
    return exit_code;
}

static void cell_worker_state(struct table *table, const Brood__Worker *worker)
{
    if (worker->asleep) table_add_coloured(table, "asleep", state_colour("stopped"));
    else cell_state(table, ENUM_TEXT(worker, state));
}

static void add_worker_row(struct table *table, const void *item)
{
    const Brood__Worker *worker = item;
    table_add(table, worker->key);
    cell_worker_state(table, worker);
    table_add(table, worker->node);
    cell_number(table, worker->state_bytes);
    cell_age(table, worker->slept_at);
    table_add(table, worker->reason);
}

static const struct columns columns = {
    .type = &brood__worker__descriptor,
    .headings = {"KEY", "STATE", "NODE", "STORED-BYTES", "ASLEEP-FOR", "REASON"},
    .add_row = add_worker_row,
};

/* Prints each page as it arrives, because a service can have a million keys. */
static int print_pages(struct api *api, const char *path)
{
    g_auto(api_response) page = {0};
    const char *cursor = NULL;
    do {
        const struct api_filter filters[] = {{"limit", "1000"}, {"cursor", cursor}, {0}};
        g_autofree char *query = api_list_path(path, filters);
        api_get(api, query, &page);
        g_autoptr(GPtrArray) workers = page_decode(&page, &brood__worker__descriptor);
        if (workers == NULL) return api_fail(&page);
        if (output_is_for_people()) show_rows(&columns, workers->pdata, workers->len);
        else
            EACH_POINTER (const Brood__Worker, worker, workers)
                puts(worker->key);
        if (ferror(stdout)) return command_fail(EXIT_FAILED, "cannot write to standard output");
        cursor = page_cursor(page.json);
    } while (cursor != NULL);
    return EXIT_DONE;
}

static int run_list(const struct invocation *call)
{
    const char *service = call->arguments[0];
    int exit_code = resource_strip_kind(call->api, &service);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *path = api_path("/v1/services/", service, "/workers");
    if (global_options.output != OUTPUT_JSON) return print_pages(call->api, path);
    return show_list(call->api, &(struct listing){.path = path, .columns = &columns});
}

const struct command worker_list_command = {
    .name = "child worker ls",
    .summary = "List the keys of an on-demand service",
    .usage = "SERVICE [OPTION...]",
    .description = "Lists all keys, without waking their workers. -o name prints only the keys.",
    .arguments = {1, 1},
    .run = run_list,
};

static int run_show(const struct invocation *call)
{
    return workers_show(call->api, call->arguments[0], call->arguments[1]);
}

const struct command worker_show_command = {
    .name = "child worker show",
    .summary = "Show a key without waking its worker",
    .usage = "SERVICE KEY",
    .description = "Same as 'brood show SERVICE --worker KEY'.",
    .arguments = {2, 2},
    .run = run_show,
};

#define START_WAIT_MS 60000

static char **parameters;

static const struct cli_option start_options[] = {
    {"param", 0, OPTION_TEXTS(&parameters, "NAME=VALUE"),
     "Value of a parameter that the service declares (repeatable)"},
    {0},
};

static int run_start(const struct invocation *call)
{
    g_autoptr(cJSON) body = cJSON_CreateObject();
    cJSON *values = cJSON_AddObjectToObject(body, "parameters");
    for (char **pair = parameters; pair != NULL && *pair != NULL; pair++) {
        const char *equals = strchr(*pair, '=');
        if (equals == NULL)
            return command_fail(EXIT_USAGE, "invalid --param '%s': expected NAME=VALUE", *pair);
        g_autofree char *name = g_strndup(*pair, (gsize)(equals - *pair));
        json_put(values, name, cJSON_CreateString(equals + 1));
    }
    const char *key = call->arguments[1];
    g_autofree char *path = NULL;
    int exit_code = workers_path(call->api, call->arguments[0], key,
                                 "?timeout_ms=" G_STRINGIFY(START_WAIT_MS), &path);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *text = cJSON_PrintUnformatted(body);
    g_auto(api_response) response = {0};
    struct api_request request = {
        .method = "PUT", .path = path, .body = text, .wait_ms = START_WAIT_MS};
    if (!api_send(call->api, &request, &response)) return api_fail(&response);
    return show_action(key, "start", "ready");
}

const struct command worker_start_command = {
    .name = "child worker start",
    .summary = "Create a key or wake its worker",
    .usage = "SERVICE KEY [OPTION...]",
    .description = "Creates the key unless it exists, and waits up to a minute until its worker is "
                   "ready. Fails if the key exists with other parameters.",
    .arguments = {2, 2},
    .options = {start_options},
    .run = run_start,
};

static int run_remove(const struct invocation *call)
{
    int worst = EXIT_DONE;
    for (int i = 1; i < call->count; i++) {
        int exit_code = workers_remove(call->api, call->arguments[0], call->arguments[i]);
        worst = exit_code_worse(worst, exit_code);
    }
    return worst;
}

const struct command worker_remove_command = {
    .name = "child worker rm",
    .summary = "Delete keys and their states",
    .usage = "SERVICE KEY...",
    .description = "Stops the workers, and deletes their keys and states. This cannot be undone.",
    .arguments = {2, UNLIMITED},
    .run = run_remove,
};
