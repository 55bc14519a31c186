/* ps: the children, problems first; show: whatever a name means. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/commands/workers.h"
#include "cli/output/release_text.h"
#include "cli/output/show.h"
#include "cli/output/usage_text.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "cli/standard_streams.h"
#include "lib/model/json/yaml.h"
#include "lib/model/spec/spec.h"
#include <stdio.h>
#include <string.h>

#define WATCH_QUERY_MS 30000
#define WATCH_PAGES_MS 2000 /* poll: a blocking query misses changes after the first page */
#define WATCH_PAUSE_MS 100
#define SHOWN_EVENTS 15

static struct {
    bool watch;
    char *service, *application, *group, *node, *state, *prefix;
    char **meta;
    const char *about; /* the argument; may be NULL */
} options;

static const struct cli_option ps_options[] = {
    {"watch", 0, OPTION_FLAG(&options.watch), "Print the list again whenever it changes"},
    {"service", 0, OPTION_TEXT(&options.service, "NAME"), "Filter by service"},
    {"application", 0, OPTION_TEXT(&options.application, "NAME"), "Filter by application"},
    {"group", 'g', OPTION_TEXT(&options.group, "NAME"), "Filter by group"},
    {"node", 0, OPTION_TEXT(&options.node, "NAME"), "Filter by node"},
    {"state", 0, OPTION_TEXT(&options.state, "STATE"), "Filter by state"},
    {"prefix", 0, OPTION_TEXT(&options.prefix, "TEXT"),
     "Filter by the beginning of the name, or of a SERVICE's keys"},
    {"meta", 0, OPTION_TEXTS(&options.meta, "KEY[=VALUE]"),
     "Filter by a metadata entry (repeatable)"},
    {0},
};

static char *list_path(bool with_specs)
{
    const struct api_filter filters[] = {{"service", options.service},
                                         {"application", options.application},
                                         {"group", options.group},
                                         {"node", options.node},
                                         {"state", options.state},
                                         {"prefix", options.prefix},
                                         {"about", options.about},
                                         {"specs", with_specs ? "true" : NULL},
                                         {0}};
    return api_list_path("/v1/children", filters);
}

static void cell_since(struct table *table, const Brood__Child *child)
{
    g_autofree char *text = running_text(child, api_server_time_ms());
    table_add(table, text);
}

/* The cells with which both forms of the table begin. */
static void add_common_cells(struct table *table, const Brood__Child *child, const char *state)
{
    table_add(table, child->name);
    if (child->schedule != NULL && child->schedule->paused)
        table_add_format(table, "%s,paused", state);
    else cell_state(table, state);
    table_add(table, child->node);
    cell_positive(table, child->pid);
    cell_number(table, child->restarts);
    cell_since(table, child);
}

/* `usage` may be NULL. */
static void add_usage_cells(struct table *table, const Brood__ChildUsage *usage)
{
    static const Brood__ChildUsage unknown = BROOD__CHILD_USAGE__INIT;
    if (usage == NULL) usage = &unknown;
    cell_cpu(table, usage->has_cpu_millis, usage->cpu_millis);
    cell_bytes(table, usage->has_memory_bytes, usage->memory_bytes);
}

/* `release` may be NULL. */
static void add_release_cells(struct table *table, const Brood__ReleaseLabel *release)
{
    cell_positive(table, release != NULL ? release->number : 0);
    cell_commit(table, release != NULL ? release->git_sha : NULL);
}

static const char *state_of_child(const void *item)
{
    const Brood__Child *child = item;
    return ENUM_TEXT(child, state);
}

static void add_child_row(struct table *table, const void *item)
{
    const Brood__Child *child = item;
    add_common_cells(table, child, ENUM_TEXT(child, state));
    table_add(table, child->reason);
}

static const struct columns child_columns = {
    .type = &brood__child__descriptor,
    .headings = {"NAME", "STATE", "NODE", "PID", "RESTARTS", "SINCE", "REASON"},
    .add_row = add_child_row,
};

static bool is_job(const void *item)
{
    const Brood__Child *child = item;
    return child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY;
}

const struct command jobs_command = {
    .name = "job ls",
    .summary = "List the jobs",
    .usage = "[OPTION...]",
    .description = "Lists the children that run to completion, once or on a schedule.",
    .run = run_listing,
    .data = &(const struct listing){"/v1/children", &child_columns, .state_of = state_of_child,
                                    .filter = is_job, .has_specs = true},
};

static const char *const wide_headings[] = {
    "NAME",   "STATE",       "NODE",        "PID",     "RESTARTS", "SINCE",      "CPU",
    "MEMORY", "EPOCH",       "INCARNATION", "RELEASE", "COMMIT",   "PARAMETERS", "ADDRESS",
    "PORTS",  "APPLICATION", "GROUPS",      "META",    "COMMAND",  "REASON",     NULL};

static void add_wide_cells(struct table *table, const Brood__Child *child,
                           const Brood__ChildUsage *usage)
{
    const Brood__ChildSpec *spec = child->spec;
    add_usage_cells(table, usage);
    cell_positive(table, child->epoch);
    cell_positive(table, child->incarnation);
    add_release_cells(table, child->release);
    cell_pairs(table, child->parameters, child->n_parameters);
    table_add(table, child->address);
    cell_ports(table, child->ports, child->n_ports);
    table_add(table, spec_application(spec));
    cell_words(table, spec->groups, spec->n_groups);
    cell_pairs(table, spec->meta, spec->n_meta);
    cell_words(table, spec->command, spec->n_command);
}

static const char *const replica_headings[] = {"REPLICA", "STATE",    "RELEASE", "COMMIT",
                                               "NODE",    "RESTARTS", "SINCE",   "CPU",
                                               "MEMORY",  "REASON",   NULL};

static void add_replica_row(struct table *table, const Brood__Child *child,
                            const Brood__ChildUsage *usage)
{
    table_add(table, child->name);
    cell_state(table, ENUM_TEXT(child, state));
    add_release_cells(table, child->release);
    table_add(table, child->node);
    cell_number(table, child->restarts);
    cell_since(table, child);
    add_usage_cells(table, usage);
    table_add(table, child->reason);
    table_rank_row(table, state_rank(ENUM_TEXT(child, state)));
}

static const char *find_meta(const Brood__Child *child, const char *key)
{
    EACH_REPEATED (const Brood__StringEntry, entry, child, meta)
        if (g_strcmp0(entry->key, key) == 0) return entry->value;
    return NULL;
}

/* The servers keep `meta` packed and have no index of it, so this filter is the client's. */
static bool has_wanted_meta(const Brood__Child *child)
{
    for (char **wanted = options.meta; *wanted != NULL; wanted++) {
        g_auto(GStrv) pair = g_strsplit(*wanted, "=", 2);
        const char *value = find_meta(child, pair[0]);
        if (value == NULL || (pair[1] != NULL && strcmp(value, pair[1]) != 0)) return false;
    }
    return true;
}

/* One pass over the list. It keeps only the cells of the table, so that its memory does not depend
 * on the size of the children's JSON. */
struct pass {
    struct table *table;  /* NULL: the output is not a table */
    GString *text;        /* any other output that is not printed yet */
    GChecksum *checksum;  /* of the children, with --watch */
    GHashTable *services; /* the names of the workloads whose children are listed */
    struct usage_lookup usage;
    bool folds_workers; /* an on-demand service has one row in place of its workers */
    size_t children;
};

/* Whether the list is that of the whole cluster or of a whole application. */
static bool is_overview(void)
{
    g_autofree char *path = list_path(false);
    if (options.meta != NULL) return false;
    return strchr(path, options.application != NULL ? '&' : '=') == NULL;
}

static void pass_init(struct pass *pass, struct api *api)
{
    *pass = (struct pass){.text = g_string_new(NULL),
                          .checksum = g_checksum_new(G_CHECKSUM_SHA256),
                          .services = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
                          .usage = {.api = api,
                                    .query = {.node = options.node,
                                              .service = options.service,
                                              .about = options.about}},
                          .folds_workers = is_overview()};
    if (global_options.output == OUTPUT_WIDE) pass->table = table_new(wide_headings);
    if (global_options.output == OUTPUT_TABLE) pass->table = table_new(child_columns.headings);
}

static void pass_clear(struct pass *pass)
{
    table_free(pass->table);
    g_string_free(pass->text, TRUE);
    g_checksum_free(pass->checksum);
    g_hash_table_unref(pass->services);
    usage_lookup_finish(&pass->usage);
}

static void add_row(struct pass *pass, const Brood__Child *child, const char *state)
{
    add_common_cells(pass->table, child, state);
    if (global_options.output == OUTPUT_WIDE)
        add_wide_cells(pass->table, child, usage_lookup_find(&pass->usage, child));
    table_add(pass->table, child->reason);
    table_rank_row(pass->table, state_rank(state));
}

/* Appends an item of the document {"items":[…],"next_cursor":null}, as JSON or YAML. */
static void append_item(struct pass *pass, cJSON *tree)
{
    if (global_options.yaml) {
        g_autoptr(cJSON) list = cJSON_CreateObject();
        cJSON_AddItemReferenceToArray(cJSON_AddArrayToObject(list, "items"), tree);
        g_autofree char *yaml = yaml_write(list);
        size_t repeated = pass->children == 0 ? 0 : strlen("---\nitems:\n");
        g_string_append(pass->text, yaml + repeated);
        return;
    }
    g_autofree char *json = cJSON_PrintUnformatted(tree);
    g_string_append(pass->text, pass->children == 0 ? "{\"items\":[" : ",");
    g_string_append(pass->text, json);
}

static void add_child(struct pass *pass, const Brood__Child *child, cJSON *tree)
{
    if (global_options.output == OUTPUT_JSON) {
        append_item(pass, tree);
    } else if (global_options.output == OUTPUT_NAME) {
        g_string_append_printf(pass->text, "%s\n", child->name);
    } else if (!pass->folds_workers || child->key == NULL) {
        g_hash_table_add(pass->services, g_strdup(child->spec->service ?: child->name));
        add_row(pass, child, child_state_text(child));
    }
    pass->children++;
}

static void visit_child(void *item, cJSON *tree, void *data)
{
    struct pass *pass = data;
    message_autofree Brood__Child *child = item;
    if (options.watch) {
        g_autofree char *json = cJSON_PrintUnformatted(tree);
        if (json != NULL) g_checksum_update(pass->checksum, (const guchar *)json, -1);
    }
    if (options.meta == NULL || has_wanted_meta(child)) add_child(pass, child, tree);
    if (options.watch) return; /* it prints only a list that has changed */
    fputs(pass->text->str, stdout);
    g_string_truncate(pass->text, 0);
}

/* Warns of each listed workload that is left on mixed releases. The warning goes to stderr, so that
 * the table remains a table. */
static void warn_of_mixed(struct api *api, const struct pass *pass)
{
    fflush(stdout);
    if (g_hash_table_size(pass->services) == 0) return;
    g_auto(api_response) response = {0};
    api_send(api, &(struct api_request){.method = "GET", .path = "/v1/problems", .once = true},
             &response);
    message_autofree Brood__ClusterProblems *problems =
        api_decode(&response, &brood__cluster_problems__descriptor);
    if (problems == NULL) return;
    EACH_REPEATED (const Brood__ClusterProblem, item, problems, items) {
        if (strcmp(item->code, "service_mixed") != 0) continue;
        if (!g_hash_table_contains(pass->services, item->subject)) continue;
        fprintf(stderr, "warning: %s has %s; %s\n", item->subject, item->detail, item->advice);
    }
}

static void add_on_demand_rows(struct pass *pass, const GPtrArray *services)
{
    EACH_POINTER (const Brood__Service, service, services) {
        if (!service->on_demand) continue;
        g_autofree char *summary =
            g_strdup_printf("on demand: %u awake, %u asleep", service->replicas, service->sleeping);
        Brood__Child row = BROOD__CHILD__INIT;
        row.name = service->name;
        row.spec = service->spec;
        row.release = service->release;
        row.reason = summary;
        add_row(pass, &row, ENUM_TEXT(service, state));
        g_hash_table_add(pass->services, g_strdup(service->name));
    }
}

static void keep_on_demand(void *item, cJSON *json, void *services)
{
    (void)json;
    Brood__Service *service = item;
    if (service->on_demand) g_ptr_array_add(services, service);
    else message_free(service);
}

static int print_table(struct api *api, struct pass *pass)
{
    bool wide = global_options.output == OUTPUT_WIDE;
    g_autoptr(GPtrArray) services = g_ptr_array_new_with_free_func(message_free);
    if (pass->folds_workers) {
        const struct api_filter filters[] = {
            {"application", options.application}, {"specs", wide ? "true" : NULL}, {0}};
        g_autofree char *path = api_list_path("/v1/services", filters);
        const struct pages_query query = {.path = path, .type = &brood__service__descriptor};
        g_auto(api_response) response = {0};
        if (pages_each(api, &query, keep_on_demand, services, &response) == 0)
            return api_fail(&response);
    }
    if (pass->folds_workers) add_on_demand_rows(pass, services);
    usage_lookup_finish(&pass->usage);
    table_sort(pass->table);
    g_autofree char *text =
        table_format(pass->table, terminal_has_colours(), wide ? 0 : terminal_width());
    if (options.watch && terminal_has_colours()) terminal_print(stdout, "\033[H\033[2J\033[3J");
    terminal_print(stdout, text);
    warn_of_mixed(api, pass);
    if (options.watch && !terminal_has_colours()) putchar('\n');
    return EXIT_DONE;
}

static int print_rest(struct api *api, struct pass *pass)
{
    if (pass->table != NULL) return print_table(api, pass);
    fputs(pass->text->str, stdout);
    if (global_options.output != OUTPUT_JSON) return EXIT_DONE;
    if (pass->children == 0) show_json_text("{\"items\":[],\"next_cursor\":null}");
    else puts(global_options.yaml ? "next_cursor: null" : "],\"next_cursor\":null}");
    return EXIT_DONE;
}

/* Returns the name of the on-demand service that `text` means, for g_free; or NULL. An error is
 * left to the request for the list. If `text` means an application, it becomes that filter. */
static char *find_on_demand(struct api *api, const char *text, bool *is_removed)
{
    g_auto(api_response) response = {0};
    message_autofree Brood__Selection *meaning =
        api_fetch(api, "/v1/resolve?about={}", text, &brood__selection__descriptor, &response);
    if (response.status == 404 && name_is_valid(text)) {
        *is_removed = api_read(api, "/v1/services/{}/keys?removed&limit=1", text, &response);
        return *is_removed ? g_strdup(text) : NULL;
    }
    if (meaning == NULL) return NULL;
    if (meaning->kind == BROOD__SELECTION__KIND__APPLICATION && options.application == NULL) {
        options.application = g_strdup(meaning->name);
        options.about = NULL;
    }
    if (meaning->kind != BROOD__SELECTION__KIND__SERVICE) return NULL;
    message_autofree Brood__Service *service =
        api_fetch(api, "/v1/services/{}", meaning->name, &brood__service__descriptor, &response);
    return service != NULL && service->on_demand ? g_strdup(service->name) : NULL;
}

/* Whether only the keys of options.service are asked for, in a form that can be streamed. */
static bool lists_only_keys(void)
{
    if (global_options.output != OUTPUT_TABLE && global_options.output != OUTPUT_NAME) return false;
    g_autofree char *path = list_path(false);
    return strchr(path, '&') == NULL && options.meta == NULL && !options.watch;
}

/* In the list of one service's keys, a prefix may omit "SERVICE/". For g_free. */
static char *prefix_of_keys(const char *service, const char *prefix)
{
    g_autofree char *head = g_strconcat(service, "/", NULL);
    return g_strconcat(g_str_has_prefix(prefix, head) ? "" : head, prefix, NULL);
}

static int run_ps(const struct invocation *call)
{
    options.about = call->arguments[0];
    g_autofree char *name = NULL, *prefix = NULL;
    bool is_removed = false;
    if (options.about != NULL && options.service == NULL)
        name = find_on_demand(call->api, options.about, &is_removed);
    if (name != NULL) {
        options.service = name; /* unlike `about`, this filter includes the sleepers */
        options.about = NULL;
        if (options.prefix != NULL) prefix = prefix_of_keys(name, options.prefix);
        options.prefix = prefix;
        if (is_removed) fprintf(stderr, "note: '%s' was removed, and its keys are kept\n", name);
        if (lists_only_keys()) return workers_list(call->api, name);
        if (is_removed)
            return command_fail(EXIT_NOT_FOUND,
                                "'%s' was removed; its keys can be listed only as a table or by "
                                "name, without filters",
                                name);
    }
    g_autofree char *path =
        list_path(global_options.output == OUTPUT_JSON || global_options.output == OUTPUT_WIDE);
    g_autofree char *shown = NULL;
    struct pages_query query = {
        .path = path, .type = &brood__child__descriptor, .wait_ms = WATCH_QUERY_MS};
    for (;;) {
        __attribute__((cleanup(pass_clear))) struct pass pass;
        pass_init(&pass, call->api);
        g_auto(api_response) response = {0};
        size_t pages = pages_each(call->api, &query, visit_child, &pass, &response);
        if (pages == 0) return api_fail(&response);
        const char *checksum = g_checksum_get_string(pass.checksum);
        int exit_code = EXIT_DONE;
        if (g_strcmp0(checksum, shown) != 0) exit_code = print_rest(call->api, &pass);
        fflush(stdout);
        if (!options.watch || exit_code != EXIT_DONE) return exit_code;
        if (ferror(stdout)) return command_fail(EXIT_FAILED, "cannot write to standard output");
        g_free(shown);
        shown = g_strdup(checksum);
        query.index = pages > 1 ? 0 : MAX(response.index, 1);
        g_usleep((pages > 1 ? WATCH_PAGES_MS : WATCH_PAUSE_MS) * 1000);
    }
}

const struct command ps_command = {
    .name = "ps",
    .summary = "List the children, problems first",
    .usage = "[NAME] [OPTION...]",
    .description = "Lists the children, problems first. An on-demand service has one line;\n"
                   "specify its name to list its keys, awake and asleep." ANY_NAME_HELP,
    .arguments = {0, 1},
    .options = {ps_options},
    .run = run_ps,
};

/* Prints the most recent events, oldest first. */
static void show_events(struct api *api, const char *name)
{
    g_auto(api_response) response = {0};
    api_read(api, "/v1/children/{}/events", name, &response);
    g_autoptr(GPtrArray) events = page_decode(&response, &brood__event__descriptor);
    if (events == NULL || events->len == 0) return;
    puts("events");
    for (guint i = events->len - MIN(events->len, SHOWN_EVENTS); i < events->len; i++) {
        g_autofree char *text = event_line(events->pdata[i]);
        printf("  %s\n", text);
    }
}

static int print_service(struct api *api, const struct resource *resource)
{
    if (resource->service->on_demand) {
        show_service(resource->service);
        return EXIT_DONE;
    }
    g_auto(api_response) response = {0};
    g_autoptr(GPtrArray) replicas = resource_get_replicas(api, resource, &response);
    if (replicas == NULL) return api_fail(&response);
    struct table *table = table_new(replica_headings);
    struct usage_lookup usage = {.api = api, .query.service = resource->name};
    EACH_POINTER (const Brood__Child, replica, replicas)
        add_replica_row(table, replica, usage_lookup_find(&usage, replica));
    usage_lookup_finish(&usage);
    show_service(resource->service);
    putchar('\n');
    table_sort(table);
    show_table(table);
    return EXIT_DONE;
}

/* Prints the row that a node has in its list, and then its children. */
static int show_node(const struct invocation *call, const char *name)
{
    const struct listing *listing = nodes_command.data;
    g_auto(api_response) response = {0};
    message_autofree void *node =
        api_fetch(call->api, "/v1/nodes/{}", name, listing->columns->type, &response);
    if (node == NULL) return api_fail(&response);
    if (!output_is_for_people()) return show_outcome(name, response.body, "");
    show_rows(listing->columns, &node, 1);
    putchar('\n');
    return run_ps(call);
}

/* Prints an application, and then its children. */
static int show_whole_application(const struct invocation *call, const char *name)
{
    g_auto(api_response) response = {0};
    message_autofree Brood__Application *application = api_fetch(
        call->api, "/v1/applications/{}", name, &brood__application__descriptor, &response);
    if (application == NULL) return api_fail(&response);
    if (!output_is_for_people()) return show_outcome(name, response.body, "");
    show_application(application);
    putchar('\n');
    return run_ps(call);
}

/* Shows the application of a workload, unless it consists of that workload alone. */
static void show_application_of(struct api *api, const char *workload)
{
    g_auto(api_response) response = {0};
    message_autofree Brood__Application *application =
        api_fetch(api, "/v1/applications/{}", workload, &brood__application__descriptor, &response);
    if (application == NULL || application->n_workloads < 2) return;
    bool is_member = false;
    EACH_REPEATED (const Brood__ApplicationWorkload, member, application, workloads)
        if (strcmp(member->name, workload) == 0) is_member = true;
    if (!is_member) return;
    putchar('\n');
    show_application(application);
}

/* Returns the record of the child's key, for message_free; or NULL if it has none. */
static Brood__Worker *fetch_key(struct api *api, const Brood__Child *child)
{
    g_autofree char *path = NULL;
    if (child->key == NULL || workers_path(child->name, &path) != EXIT_DONE) return NULL;
    g_auto(api_response) response = {0};
    api_get(api, path, &response);
    return api_decode(&response, &brood__worker__descriptor);
}

/* Returns the URL of the child's key or workload, for g_free; or NULL if it has none. */
static char *fetch_url(struct api *api, const Brood__Child *child, const Brood__Worker *worker)
{
    if (child->spec->expose == NULL) return NULL;
    if (worker != NULL) return g_strdup(worker->url);
    g_auto(api_response) response = {0};
    message_autofree Brood__Service *service =
        api_fetch(api, "/v1/services/{}", child->spec->service ?: child->name,
                  &brood__service__descriptor, &response);
    return service != NULL ? g_strdup(service->url) : NULL;
}

static void print_child(struct api *api, Brood__Child *child)
{
    message_autofree Brood__Worker *worker = fetch_key(api, child);
    struct usage_lookup usage = {.api = api, .query.name = child->name};
    g_autofree char *url = fetch_url(api, child, worker);
    show_child(child, worker, url, usage_lookup_find(&usage, child));
    usage_lookup_finish(&usage);
    show_events(api, child->name);
}

static int run_show(const struct invocation *call)
{
    message_autofree Brood__Selection *meaning = NULL;
    int exit_code = resource_identify(call->api, call->arguments[0], false, &meaning);
    if (exit_code != EXIT_DONE) return exit_code;
    if (meaning->kind == BROOD__SELECTION__KIND__ROLLOUT) return rollouts_command.run(call);
    if (meaning->kind == BROOD__SELECTION__KIND__NODE) return show_node(call, meaning->name);
    if (meaning->kind == BROOD__SELECTION__KIND__APPLICATION)
        return show_whole_application(call, meaning->name);
    resource_autoclear struct resource resource = {.name = meaning->name, .is_exact = true};
    g_auto(api_response) response = {0};
    exit_code = resource_get(call->api, &resource, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    if (global_options.output == OUTPUT_JSON) show_json_text(response.body);
    else if (global_options.output == OUTPUT_NAME) puts(resource.name);
    else if (resource.service != NULL) exit_code = print_service(call->api, &resource);
    else print_child(call->api, resource.child);
    if (exit_code == EXIT_DONE && output_is_for_people() && !resource_is_worker(resource.name))
        show_application_of(call->api, resource.name);
    return exit_code;
}

const struct command show_command = {
    .name = "show",
    .summary = "Show an application, service, child, key, rollout or node",
    .usage = "NAME[/KEY] [OPTION...]",
    .description = "For an application, shows which releases and commits run, and whether jobs\n"
                   "such as migrations have run. For a child, shows its status, resource usage,\n"
                   "spec and recent events. For any other name, shows its status and its "
                   "children." ANY_NAME_HELP,
    .arguments = {1, 1},
    .run = run_show,
};
