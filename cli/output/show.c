#include "cli/output/show.h"
#include "cli/command.h"
#include "cli/output/release_text.h"
#include "cli/output/usage_text.h"
#include "cli/pages.h"
#include "cli/standard_streams.h"
#include "lib/base/each.h"
#include "lib/base/exit_text.h"
#include "lib/model/advice.h"
#include "lib/model/human.h"
#include "lib/model/spec/spec.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static const struct {
    const char *state;
    unsigned colour;
} states[] = {
    /* Problems first: this is the order of lists, too. */
    {"failed", 31},
    {"backoff", 31},
    {"lost", 31},
    {"unknown", 35},
    {"silent", 35},
    {"pending", 33},
    {"stopping", 33},
    {"starting", 33},
    {"draining", 33},
    {"leaving", 33},
    {"drained", 36},
    {"left", 36},
    {"running", 32},
    {"ready", 32},
    {"completed", 36},
    {"succeeded", 36},
    {"scheduled", 36},
    {"stopped", 36},
    {"asleep", 36},
    /* Of services. */
    {"down", 31},
    {"mixed", 31},
    {"degraded", 33},
    {"updating", 33},
};

unsigned state_rank(const char *state)
{
    for (unsigned i = 0; state != NULL && i < G_N_ELEMENTS(states); i++)
        if (strcmp(states[i].state, state) == 0) return i;
    return 0;
}

unsigned state_colour(const char *state)
{
    for (unsigned i = 0; state != NULL && i < G_N_ELEMENTS(states); i++)
        if (strcmp(states[i].state, state) == 0) return states[i].colour;
    return 0;
}

void show_table(struct table *table)
{
    g_autofree char *text = table_format(table, terminal_has_colours(), terminal_width());
    terminal_print(stdout, text);
    table_free(table);
}

void show_rows(const struct columns *columns, const void *items, size_t count)
{
    show_table(columns_table(columns, items, count));
}

void show_json(const cJSON *json)
{
    g_autofree char *text = cJSON_PrintUnformatted(json);
    show_json_text(text);
}

void show_json_text(const char *json)
{
    g_autofree char *text = output_document(json);
    puts(text);
}

static int show_item(struct api *api, const struct listing *listing, const char *name)
{
    g_auto(api_response) response = {0};
    message_autofree void *item =
        api_fetch(api, listing->path, name, listing->columns->type, &response);
    if (item == NULL) return api_fail(&response);
    if (!output_is_for_people()) return show_outcome(name_of(item), response.body, "");
    show_rows(listing->columns, &item, 1);
    return EXIT_DONE;
}

/* The output of a list. Nothing is printed until the list is complete. */
struct list_output {
    const struct listing *listing;
    cJSON *items;   /* for -o json */
    GString *names; /* for -o name */
    struct table *table;
};

static void add_item(void *message, cJSON *json, void *data)
{
    message_autofree void *item = message;
    struct list_output *output = data;
    const struct listing *listing = output->listing;
    if (listing->filter != NULL && !listing->filter(item)) return;
    if (global_options.output == OUTPUT_JSON) {
        cJSON_AddItemToArray(output->items, cJSON_Duplicate(json, true));
    } else if (global_options.output == OUTPUT_NAME) {
        g_string_append_printf(output->names, "%s\n", name_of(item));
    } else {
        listing->columns->add_row(output->table, item);
        if (listing->state_of != NULL)
            table_rank_row(output->table, state_rank(listing->state_of(item)));
    }
}

int show_list(struct api *api, const struct listing *listing)
{
    const char *key = listing->key != NULL ? listing->key : "items";
    g_auto(api_response) response = {0};
    g_autoptr(GString) path = g_string_new(listing->path);
    if (listing->has_specs && global_options.output == OUTPUT_JSON)
        g_string_append(path, strchr(path->str, '?') == NULL ? "?specs" : "&specs");
    g_autoptr(cJSON) items = cJSON_CreateArray();
    g_autoptr(GString) names = g_string_new(NULL);
    struct list_output output = {listing, items, names, table_new(listing->columns->headings)};
    const struct pages_query query = {
        .path = path->str, .type = listing->columns->type, .key = key};
    if (pages_each(api, &query, add_item, &output, &response) == 0) {
        table_free(output.table);
        return api_fail(&response);
    }
    if (output_is_for_people()) {
        if (listing->state_of != NULL) table_sort(output.table);
        show_table(output.table);
        return EXIT_DONE;
    }
    table_free(output.table);
    if (global_options.output == OUTPUT_JSON) {
        cJSON_ReplaceItemInObjectCaseSensitive(response.json, key, g_steal_pointer(&items));
        show_json(response.json);
    } else {
        fputs(names->str, stdout);
    }
    return EXIT_DONE;
}

int run_listing(const struct invocation *call)
{
    if (call->count > 0) return show_item(call->api, call->command->data, call->arguments[0]);
    return show_list(call->api, call->command->data);
}

int show_outcome(const char *name, const char *json, const char *outcome)
{
    if (global_options.output == OUTPUT_JSON) show_json_text(json);
    else if (global_options.output == OUTPUT_NAME) puts(name);
    else printf("%s: %s\n", name, outcome);
    return EXIT_DONE;
}

int show_action(const char *name, const char *action, const char *outcome)
{
    g_autoptr(cJSON) object = cJSON_CreateObject();
    cJSON_AddStringToObject(object, "name", name);
    cJSON_AddStringToObject(object, "action", action);
    g_autofree char *json = cJSON_PrintUnformatted(object);
    return show_outcome(name, json, outcome);
}

char *running_text(const Brood__Child *child, int64_t now_ms)
{
    /* A child keeps the time of its last start, whatever has become of it since. */
    bool runs = child->state == BROOD__CHILD_STATE__RUNNING;
    return age_text(runs ? child->started_at : 0, now_ms);
}

/* ---------------------------------------------------------------- a child */

static bool is_asleep(const Brood__Child *child)
{
    return child->key != NULL && child->state == BROOD__CHILD_STATE__STOPPED;
}

const char *child_state_text(const Brood__Child *child)
{
    return is_asleep(child) ? "asleep" : ENUM_TEXT(child, state);
}

static char *state_summary(const Brood__Child *child)
{
    const char *node = child->node, *reason = text_or(child->reason, NULL);
    /* The reason of a sleeper is a whole description. */
    if (is_asleep(child) && reason != NULL) return text_for_terminal(reason);
    GString *text = g_string_new(ENUM_TEXT(child, state));
    if (node != NULL) g_string_append_printf(text, " on %s", node);
    if (child->pid > 0) g_string_append_printf(text, ", pid %d", child->pid);
    if (reason != NULL) g_string_append_printf(text, ": %s", reason);
    g_autofree char *raw = g_string_free(text, FALSE);
    return text_for_terminal(raw);
}

void show_state_line(const char *name, const Brood__Child *child)
{
    g_autofree char *message = state_summary(child);
    printf("%s: %s\n", name, message);
}

void show_field(const char *label, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *raw = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    if (*raw == '\0') return;
    g_autofree char *text = text_for_terminal(raw);
    printf("%-14s%s\n", label, text);
}

static void text_field(const char *label, const char *text)
{
    if (text != NULL) show_field(label, "%s", text);
}

static void pairs_field(const char *label, Brood__StringEntry *const *pairs, size_t count)
{
    g_autofree char *text = pairs_text(pairs, count);
    text_field(label, text);
}

static void ports_field(const char *label, Brood__PortEntry *const *ports, size_t count)
{
    g_autofree char *text = ports_text(ports, count);
    text_field(label, text);
}

static void words_field(const char *label, char *const *words, size_t count)
{
    g_autofree char *text = words_text(words, count);
    text_field(label, text);
}

static void settings_field(const char *label, const void *message)
{
    g_autofree char *text = settings_text(message);
    text_field(label, text);
}

static void release_field(const Brood__ReleaseLabel *release)
{
    g_autofree char *text = release_text(release);
    text_field("release", text);
}

static void run_field(const char *label, const Brood__Run *run)
{
    if (run == NULL) return;
    const char *reason = run->reason;
    show_field(label, "%" PRIu64 ", %s%s%s", run->number, ENUM_TEXT(run, state),
               *reason != '\0' ? ": " : "", reason);
}

static void show_last_exit(const Brood__LastExit *last)
{
    if (last == NULL) return;
    g_autofree char *age = age_text(last->at, api_server_time_ms());
    struct exit_text how = exit_text(last->code, 0, last->signal);
    const char *oom = last->oom ? ", out of memory" : "";
    show_field("last exit", "%s%s%s%s%s", how.text, oom, *age == '\0' ? "" : ", ", age,
               *age == '\0' ? "" : " ago");
}

/* Prints "http, port http, path /healthz". */
static void check_field(const char *label, const char *type, const char *port, const char *path,
                        const char *command)
{
    g_autoptr(GString) text = g_string_new(type);
    if (port != NULL) g_string_append_printf(text, ", port %s", port);
    if (strcmp(type, "http") == 0) g_string_append_printf(text, ", path %s", path);
    if (*command != '\0') g_string_append_printf(text, ", %s", command);
    text_field(label, text->str);
}

static void show_checks(const Brood__Ready *ready, const Brood__Health *health)
{
    if (ready != NULL && ready->type == BROOD__READY__TYPE__NONE && health != NULL) {
        text_field("readiness", "the health check");
    } else if (ready != NULL) {
        g_autofree char *command = words_text(ready->command, ready->n_command);
        check_field("readiness", ENUM_TEXT(ready, type), ready->port, ready->path, command);
    }
    if (health != NULL) {
        g_autofree char *command = words_text(health->command, health->n_command);
        check_field("health", ENUM_TEXT(health, type), health->port, health->path, command);
    }
}

static void hooks_field(const char *label, Brood__Hook *const *hooks, size_t count)
{
    for (size_t i = 0; i < count; i++)
        words_field(label, hooks[i]->command, hooks[i]->n_command);
}

static void show_hooks(const Brood__Hooks *hooks, const Brood__Reload *reload)
{
    if (hooks != NULL) {
        hooks_field("before start", hooks->before_start, hooks->n_before_start);
        hooks_field("after start", hooks->after_start, hooks->n_after_start);
    }
    if (reload != NULL) {
        hooks_field("reload with", reload->commands, reload->n_commands);
        text_field("reload with", reload->signal);
    }
    if (hooks != NULL) {
        hooks_field("stop with", hooks->stop, hooks->n_stop);
        hooks_field("after stop", hooks->after_stop, hooks->n_after_stop);
    }
}

/* `user` is the user that the process runs as, or NULL if that is not known. */
static void show_spec(const Brood__ChildSpec *spec, const char *user)
{
    if (spec->image != NULL) {
        text_field("image", text_or(spec->image->reference, spec->image->blob));
        text_field("image digest", spec->image->digest);
    }
    words_field("command", spec->command, spec->n_command);
    show_hooks(spec->hooks, spec->reload);
    words_field("env files", spec->env_files, spec->n_env_files);
    pairs_field("env", spec->env, spec->n_env);
    EACH_REPEATED (const Brood__SecretEntry, secret, spec, secrets) {
        const char *name = secret->value->name;
        if (name == NULL) text_field("secret", secret->key);
        else show_field("secret", "%s, from %s", secret->key, name);
    }
    text_field("cwd", spec->cwd);
    text_field("user", text_or(user, spec->user));
    text_field("application", spec_application(spec));
    words_field("groups", spec->groups, spec->n_groups);
    pairs_field("meta", spec->meta, spec->n_meta);
    settings_field("limited to", spec->limits);
    if (spec->placement != NULL) {
        words_field("require", spec->placement->require, spec->placement->n_require);
        text_field("same node as", spec->placement->same_node_as);
    }
    text_field("restart", ENUM_TEXT(spec, restart));
    words_field("local ports", spec->local_ports, spec->n_local_ports);
    show_checks(spec->ready, spec->health);
    text_field("partition", ENUM_TEXT(spec, partition));
    if (spec->channel) show_field("channel", "yes");
}

/* Only -o wide shows the numbers by which brood orders its own work, such as epochs. */
static bool is_wide(void)
{
    return global_options.output == OUTPUT_WIDE;
}

static void show_schedule(const Brood__Schedule *schedule, const Brood__ScheduleStatus *status)
{
    if (schedule == NULL || status == NULL) return;
    g_autofree char *every = human_format_duration(schedule->every_ms);
    const char *paused = status->paused ? ", paused" : "";
    if (schedule->cron == NULL) show_field("schedule", "every %s%s", every, paused);
    else show_field("schedule", "%s in %s%s", schedule->cron, schedule->time_zone, paused);
    show_field("policies", "overlap: %s, missed: %s", ENUM_TEXT(schedule, overlap),
               ENUM_TEXT(schedule, missed));
    text_field("next due", time_text(status->next_due_at).text);
    text_field("error", status->error);
    text_field("last due", time_text(status->last_due_at).text);
    show_field("due times", "%" PRIu64 " started, %" PRIu64 " skipped, %" PRIu64 " missed",
               status->started, status->skipped, status->missed);
}

static void show_files(const Brood__SavedFiles *files)
{
    if (files == NULL) return;
    if (files->n_versions == 0) {
        text_field("files", "nothing has been saved yet");
    } else {
        const Brood__Version *newest = files->versions[0];
        g_autofree char *size = usage_bytes_text(true, newest->size_bytes);
        g_autofree char *age = age_text(newest->saved_at, api_server_time_ms());
        show_field("files", "%s, saved %s ago as version %" PRIu64, size, age, newest->number);
    }
    text_field("save error", files->error);
}

static void show_usage(const Brood__ChildUsage *usage)
{
    if (usage == NULL) return;
    g_autofree char *cpu = usage_cpu_text(usage->has_cpu_millis, usage->cpu_millis);
    g_autofree char *cpu_time = usage_time_text(usage->has_cpu_ms, usage->cpu_ms);
    g_autofree char *throttled = usage_time_text(usage->has_throttled_ms, usage->throttled_ms);
    g_autofree char *memory = usage_bytes_text(usage->has_memory_bytes, usage->memory_bytes);
    g_autofree char *input = usage_bytes_text(usage->has_read_bytes, usage->read_bytes);
    g_autofree char *output = usage_bytes_text(usage->has_written_bytes, usage->written_bytes);
    show_field("cpu", "%s, %s in total", cpu, cpu_time);
    if (usage->throttled_ms > 0) text_field("throttled", throttled);
    text_field("memory", memory);
    if (usage->processes > 0) show_field("processes", "%u", usage->processes);
    show_field("storage i/o", "%s read, %s written", input, output);
    text_field("kept awake by", usage->kept_awake_by);
    if (!usage->has_sleeps_in_ms) return;
    g_autofree char *left = human_format_duration((int64_t)usage->sleeps_in_ms);
    show_field("sleeps", "in %s, unless it is used", left);
}

static void show_inbox(const char *name, const Brood__InboxCounts *inbox)
{
    if (inbox == NULL) return;
    show_field("inbox", "%u waiting, %u set aside; see 'brood child inbox %s'", inbox->waiting,
               inbox->set_aside, advice_word(name).text);
}

static void show_key(const Brood__Worker *worker)
{
    text_field("asleep since", time_text(worker->slept_at).text);
    if (worker->asleep) text_field("last node", worker->node);
    g_autofree char *size = usage_bytes_text(true, worker->data_bytes);
    if (worker->has_data_bytes) text_field("data size", size);
    text_field("alarm", time_text(worker->alarm_at).text);
}

void show_child(const Brood__Child *child, const Brood__Worker *worker, const char *url,
                const Brood__ChildUsage *usage)
{
    const Brood__ChildSpec *spec = child->spec;
    g_autofree char *message = state_summary(child);
    g_autofree char *age = age_text(child->started_at, api_server_time_ms());
    text_field("name", spec->name);
    text_field("state", message);
    text_field("url", url);
    text_field(child->key != NULL ? "key of" : "replica of", spec->service);
    pairs_field("parameters", child->parameters, child->n_parameters);
    if (worker != NULL) show_key(worker);
    show_inbox(spec->name, child->inbox);
    text_field("status text", child->status_text);
    const Brood__ReloadStatus *reload = child->reload;
    if (reload != NULL) {
        bool has_failed = g_strcmp0(reload->state, "failed") == 0;
        text_field("last reload", has_failed ? reload->reason : reload->state);
    }
    show_files(child->files);
    const Brood__Binding *binding = child->binding;
    if (binding != NULL)
        show_field("bound to", "its data on %s%s", text_or(binding->node, ""),
                   binding->rebind ? "; will be rebound at the next start" : "");
    show_schedule(spec->schedule, child->schedule);
    text_field("desired", child->desired);
    if (*age != '\0') show_field("started", "%s ago", age);
    text_field("address", child->address);
    ports_field("ports", child->ports, child->n_ports);
    release_field(child->release);
    if (is_wide() && child->epoch > 0) {
        show_field("epoch", "%" PRIu64 ", incarnation %u, fence %" PRIu64, child->epoch,
                   child->incarnation, child->fence);
    }
    show_field("restarts", "%u", child->restarts);
    run_field("run", child->run);
    run_field("failed run", child->failed_run);
    show_last_exit(child->last_exit);
    text_field("failure", ENUM_TEXT(child, failure));
    words_field("tried nodes", child->tried_nodes, child->n_tried_nodes);
    text_field("restart at", time_text(child->restart_at).text);
    if (is_wide()) text_field("containment", ENUM_TEXT(child, containment));
    words_field("limits", child->limits_in_force, child->n_limits_in_force);
    show_usage(usage);
    show_spec(spec, child->user);
}

static void add_place_row(struct table *table, const void *item)
{
    const Brood__Name *place = item;
    table_add(table, place->name);
    cell_state(table, ENUM_TEXT(place, state));
    table_add(table, place->node);
    table_add(table, place->address);
    cell_ports(table, place->ports, place->n_ports);
}

const struct columns place_columns = {
    .type = &brood__name__descriptor,
    .headings = {"NAME", "STATE", "NODE", "ADDRESS", "PORTS"},
    .add_row = add_place_row,
};

void show_place(const Brood__Name *place)
{
    text_field("name", place->name);
    bool external = place->external;
    if (!external) text_field("node", text_or(place->node, "-"));
    text_field("address", text_or(place->address, "-"));
    ports_field("ports", place->ports, place->n_ports);
    ports_field("local ports", place->local_ports, place->n_local_ports);
    if (external) {
        pairs_field("meta", place->meta, place->n_meta);
        show_field("registered", "expires if not refreshed within %" PRId64 " ms", place->ttl_ms);
        return;
    }
    text_field("state", ENUM_TEXT(place, state));
    if (place->pid > 0) show_field("pid", "%d", place->pid);
    if (is_wide() && place->epoch > 0) {
        show_field("epoch", "%" PRIu64, place->epoch);
        show_field("fence", "%" PRIu64, place->fence);
    }
}

/* ---------------------------------------------------------------- a service */

void show_service_line(const Brood__Service *service)
{
    const char *name = service->name;
    g_autofree char *release = release_text(service->release);
    printf("%s: ", name);
    if (*release != '\0' && service->outdated == 0) printf("release %s, ", release);
    printf("%u of %u replicas are ready", service->ready, service->count);
    if (service->outdated > 0) printf(", %u with an earlier release", service->outdated);
    if (g_strcmp0(service->desired, "stopped") == 0)
        printf("; the service is stopped, run 'brood start %s' to start it", name);
    putchar('\n');
}

void show_service(const Brood__Service *service)
{
    text_field("name", service->name);
    text_field("state", ENUM_TEXT(service, state));
    if (service->mixed) {
        g_autofree char *detail = advice_describe_mixed_service(service);
        show_field("problem", "%s; for advice, run 'brood status %s'", detail, service->name);
    }
    g_autofree char *size = usage_bytes_text(true, service->data_bytes);
    if (service->on_demand)
        show_field("keys", "%u awake, %u asleep, %s of saved data", service->replicas,
                   service->sleeping, size);
    else
        show_field("replicas", "%u of %u are ready%s", service->ready, service->count,
                   service->per_node ? ", one per node" : "");
    show_inbox(service->name, service->inbox);
    text_field("url", service->url);
    release_field(service->release);
    text_field("rollout", service->rollout);
    text_field("desired", service->desired);
    settings_field("update", service->update);
    show_spec(service->spec, NULL);
}

/* ---------------------------------------------------------------- events */

char *event_line(const Brood__Event *event)
{
    GString *text = g_string_new(time_text(event->at).text);
    if (is_wide()) g_string_append_printf(text, " %8" PRIu64, event->index);
    g_string_append_printf(text, "  %-10s %-20s %s", ENUM_TEXT(event, topic),
                           text_or(event->name, "-"), text_or(event->type, "-"));
    const char *state = text_or(event->state, NULL), *before = text_or(event->previous_state, NULL);
    if (state != NULL && before != NULL && strcmp(state, before) != 0)
        g_string_append_printf(text, "  %s -> %s", before, state);
    else if (state != NULL) g_string_append_printf(text, "  %s", state);
    const char *node = text_or(event->node, NULL), *reason = text_or(event->reason, NULL);
    if (node != NULL) g_string_append_printf(text, " on %s", node);
    if (event->pid > 0) g_string_append_printf(text, ", pid %d", event->pid);
    if (reason != NULL) g_string_append_printf(text, ": %s", reason);
    /* What a node reports of itself or its children names the node already. */
    const char *by = text_or(event->by, NULL);
    if (by != NULL && !g_str_has_prefix(by, "node:"))
        g_string_append_printf(text, "  [%s from %s, request %s]", by, text_or(event->from, "-"),
                               text_or(event->request_id, "-"));
    g_autofree char *raw = g_string_free(text, FALSE);
    return text_for_terminal(raw);
}

char *problem_text(const Brood__ClusterProblem *problem)
{
    g_autofree char *text =
        g_strdup_printf("%s %s: %s", problem->subject_type, problem->subject, problem->detail);
    return text_for_terminal(problem->subject[0] != '\0' ? text : problem->detail);
}

void show_server_settings(const Brood__Cluster *cluster)
{
    g_autofree char *interval = human_format_duration(cluster->snapshot_every_ms);
    if (cluster->snapshot_dir == NULL) puts("automatic backups are off");
    else
        printf("the leader saves a backup in %s every %s, and keeps %" G_GINT64_FORMAT "\n",
               cluster->snapshot_dir, interval, cluster->snapshot_keep);
    if (cluster->recovery_public_key != NULL)
        printf("backups are opened by the recovery key %.8s\n", cluster->recovery_public_key);
    const Brood__FilesStore *store = cluster->files_store;
    if (store != NULL)
        printf("saved files are %s %s\n", store->migrating ? "being moved to" : "stored in",
               store->url[0] != '\0' ? store->url : "the servers' data directories");
    EACH_REPEATED (const char, name, cluster, api_names)
        printf("API name: %s\n", name);
    EACH_REPEATED (const char, network, cluster, node_networks)
        printf("node network: %s\n", network);
    if (cluster->proxy_url != NULL) printf("proxy URL: %s\n", cluster->proxy_url);
}
