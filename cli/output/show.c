#include "cli/output/show.h"
#include "cli/api.h"
#include "cli/command.h"
#include "cli/output/usage_text.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "lib/model/human.h"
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

const char *name_of(const cJSON *object)
{
    const cJSON *spec = json_member(object, "spec");
    const char *name = json_string(spec != NULL ? spec : object, "name");
    if (name == NULL) name = json_string(object, "sha256");
    return name != NULL ? name : json_string(object, "id");
}

static int compare_items(const void *a, const void *b, void *data)
{
    (void)data;
    const cJSON *left = *(const cJSON *const *)a, *right = *(const cJSON *const *)b;
    unsigned left_rank = state_rank(json_string(left, "state"));
    unsigned right_rank = state_rank(json_string(right, "state"));
    if (left_rank != right_rank) return left_rank < right_rank ? -1 : 1;
    return g_strcmp0(name_of(left), name_of(right));
}

void sort_items(cJSON *items, GCompareDataFunc compare, const void *data)
{
    g_autoptr(GPtrArray) sorted = g_ptr_array_new();
    for (cJSON *item; (item = cJSON_DetachItemFromArray(items, 0)) != NULL;)
        g_ptr_array_add(sorted, item);
    g_ptr_array_sort_with_data(sorted, compare, (void *)data);
    for (guint i = 0; i < sorted->len; i++)
        cJSON_AddItemToArray(items, g_ptr_array_index(sorted, i));
}

void sort_problems_first(cJSON *items)
{
    sort_items(items, compare_items, NULL);
}

void show_table(struct table *table)
{
    g_autofree char *text = table_format(table, terminal_has_colours(), terminal_width());
    fputs(text, stdout);
    table_free(table);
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
    if (!api_read(api, listing->path, name, &response)) return api_fail(&response);
    if (!output_is_for_people()) return show_outcome(name_of(response.json), response.body, "");
    g_autoptr(cJSON) items = cJSON_CreateArrayReference(response.json);
    show_table(columns_table(listing->columns, items));
    return EXIT_DONE;
}

int show_list(struct api *api, const struct listing *listing)
{
    const char *key = listing->key != NULL ? listing->key : "items";
    g_auto(api_response) response = {0};
    g_autoptr(GString) path = g_string_new(listing->path);
    if (listing->has_specs && global_options.output == OUTPUT_JSON)
        g_string_append(path, strchr(path->str, '?') == NULL ? "?specs" : "&specs");
    if (!pages_get_under(api, path->str, key, listing->filter, &response))
        return api_fail(&response);
    cJSON *items = json_member(response.json, key);
    if (global_options.output == OUTPUT_JSON) {
        show_json_text(response.body);
    } else if (global_options.output == OUTPUT_NAME) {
        JSON_EACH (item, items)
            printf("%s\n", name_of(item));
    } else {
        if (listing->problems_first) sort_problems_first(items);
        show_table(columns_table(listing->columns, items));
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
    g_autofree char *json = g_strdup_printf("{\"name\":\"%s\",\"action\":\"%s\"}", name, action);
    return show_outcome(name, json, outcome);
}

char *pairs_text(const cJSON *object)
{
    GString *text = g_string_new(NULL);
    JSON_EACH (item, object) {
        const char *gap = text->len > 0 ? " " : "";
        if (cJSON_IsNumber(item))
            g_string_append_printf(text, "%s%s=%.0f", gap, item->string, item->valuedouble);
        else if (cJSON_IsString(item))
            g_string_append_printf(text, "%s%s=%s", gap, item->string, item->valuestring);
    }
    return g_string_free(text, FALSE);
}

char *words_text(const cJSON *array)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                "-_./:=@%+,";
    GString *text = g_string_new(NULL);
    JSON_EACH (item, array) {
        const char *word = cJSON_GetStringValue(item);
        if (word == NULL) continue;
        if (text->len > 0) g_string_append_c(text, ' ');
        if (*word != '\0' && strspn(word, plain) == strlen(word)) {
            g_string_append(text, word);
        } else {
            g_autofree char *quoted = g_shell_quote(word);
            g_string_append(text, quoted);
        }
    }
    return g_string_free(text, FALSE);
}

char *age_text(const char *time, int64_t now_ms)
{
    int64_t at_ms = 0;
    if (time == NULL || !human_parse_time(time, &at_ms)) return g_strdup("");
    return human_format_duration(now_ms - at_ms);
}

char *running_text(const cJSON *child, int64_t now_ms)
{
    /* A child keeps the time of its last start, whatever has become of it since. */
    bool runs = json_is(child, "state", "running");
    return age_text(runs ? json_string(child, "started_at") : NULL, now_ms);
}

/* ---------------------------------------------------------------- a child */

static char *state_summary(const cJSON *child)
{
    GString *text = g_string_new(json_string_or(child, "state", "unknown"));
    const char *node = json_string(child, "node"), *reason = json_string_or(child, "reason", NULL);
    if (node != NULL) g_string_append_printf(text, " on %s", node);
    if (json_number(child, "pid") > 0)
        g_string_append_printf(text, ", pid %.0f", json_number(child, "pid"));
    if (reason != NULL) g_string_append_printf(text, ": %s", reason);
    g_autofree char *raw = g_string_free(text, FALSE);
    return text_for_terminal(raw);
}

void show_state_line(const char *name, const cJSON *child)
{
    g_autofree char *message = state_summary(child);
    printf("%s: %s\n", name, message);
}

G_GNUC_PRINTF(2, 3) static void field(const char *label, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *raw = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    if (*raw == '\0') return;
    g_autofree char *text = text_for_terminal(raw);
    printf("%-14s%s\n", label, text);
}

static void pairs_field(const char *label, const cJSON *object)
{
    g_autofree char *text = pairs_text(object);
    field(label, "%s", text);
}

static void words_field(const char *label, const cJSON *array)
{
    g_autofree char *text = words_text(array);
    field(label, "%s", text);
}

static void run_field(const char *label, const cJSON *run)
{
    if (!cJSON_IsObject(run)) return;
    const char *reason = json_string_or_empty(run, "reason");
    field(label, "%.0f, %s%s%s", json_number(run, "number"), json_string_or_empty(run, "state"),
          *reason != '\0' ? ": " : "", reason);
}

static void show_last_exit(const cJSON *last)
{
    if (!cJSON_IsObject(last)) return;
    g_autofree char *age = age_text(json_string(last, "at"), api_server_time_ms());
    const char *signal = json_string(last, "signal");
    g_autofree char *how =
        signal != NULL ? g_strdup_printf("killed by signal %s", signal)
                       : g_strdup_printf("exited with code %.0f", json_number(last, "code"));
    const char *oom = cJSON_IsTrue(json_member(last, "oom")) ? ", out of memory" : "";
    field("last exit", "%s%s%s%s%s", how, oom, *age == '\0' ? "" : ", ", age,
          *age == '\0' ? "" : " ago");
}

/* "http, port http, path /healthz": how it is checked. */
static void check_field(const char *label, const cJSON *check)
{
    if (!cJSON_IsObject(check)) return;
    const char *type = json_string_or(check, "type", "");
    const char *port = json_string_or(check, "port", NULL);
    bool http = strcmp(type, "http") == 0;
    g_autofree char *command = words_text(json_member(check, "command"));
    field(label, "%s%s%s%s%s%s%s", type, port != NULL ? ", port " : "", port != NULL ? port : "",
          http ? ", path " : "", http ? json_string_or(check, "path", "/") : "",
          *command != '\0' ? ", " : "", command);
}

static void hooks_field(const char *label, const cJSON *hooks)
{
    JSON_EACH (hook, hooks)
        words_field(label, json_member(hook, "command"));
}

static void show_hooks(const cJSON *hooks, const cJSON *reload)
{
    hooks_field("before start", json_member(hooks, "before_start"));
    hooks_field("after start", json_member(hooks, "after_start"));
    hooks_field("reload with", json_member(reload, "commands"));
    field("reload with", "%s", json_string_or(reload, "signal", ""));
    hooks_field("stop with", json_member(hooks, "stop"));
    hooks_field("after stop", json_member(hooks, "after_stop"));
}

static void show_spec(const cJSON *object)
{
    const cJSON *spec = json_member(object, "spec");
    words_field("command", json_member(spec, "command"));
    show_hooks(json_member(spec, "hooks"), json_member(spec, "reload"));
    words_field("env files", json_member(spec, "env_files"));
    pairs_field("env", json_member(spec, "env"));
    JSON_EACH (secret, json_member(spec, "secrets"))
        field("secret", "%s, set at %s", secret->string, json_string_or(secret, "set_at", "?"));
    field("cwd", "%s", json_string_or(spec, "cwd", ""));
    field("user", "%s", json_string_or(object, "user", json_string_or(spec, "user", "")));
    field("description", "%s", json_string_or(spec, "description", ""));
    field("supervisor", "%s", json_string_or(spec, "supervisor", ""));
    field("owner", "%s", json_string_or(spec, "owner", ""));
    words_field("groups", json_member(spec, "groups"));
    pairs_field("meta", json_member(spec, "meta"));
    pairs_field("limited to", json_member(spec, "limits"));
    words_field("require", json_member(json_member(spec, "placement"), "require"));
    field("same node as", "%s", json_string_or(json_member(spec, "placement"), "same_node_as", ""));
    field("restart", "%s", json_string_or(spec, "restart", ""));
    words_field("local ports", json_member(spec, "local_ports"));
    const cJSON *ready = json_member(spec, "ready");
    if (json_is(ready, "type", "none") && cJSON_IsObject(json_member(spec, "health")))
        field("readiness", "the health check");
    else check_field("readiness", ready);
    check_field("health", json_member(spec, "health"));
    field("partition", "%s", json_string_or(spec, "partition", ""));
    if (json_true(spec, "channel")) field("channel", "yes");
}

static void show_schedule(const cJSON *schedule, const cJSON *status)
{
    if (!cJSON_IsObject(schedule)) return;
    g_autofree char *every = human_format_duration((int64_t)json_number(schedule, "every_ms"));
    const char *paused = json_true(status, "paused") ? ", paused" : "";
    if (json_string(schedule, "cron") == NULL) field("schedule", "every %s%s", every, paused);
    else
        field("schedule", "%s in %s%s", json_string(schedule, "cron"),
              json_string_or(schedule, "time_zone", ""), paused);
    field("policies", "overlap: %s, missed: %s", json_string_or(schedule, "overlap", ""),
          json_string_or(schedule, "missed", ""));
    field("next due", "%s", json_string_or(status, "next_due_at", ""));
    field("error", "%s", json_string_or(status, "error", ""));
    field("last due", "%s", json_string_or(status, "last_due_at", ""));
    field("due times", "%.0f started, %.0f skipped, %.0f missed", json_number(status, "started"),
          json_number(status, "skipped"), json_number(status, "missed"));
}

static void show_usage(const cJSON *usage)
{
    if (usage == NULL) return;
    g_autofree char *cpu = usage_cpu_text(json_member(usage, "cpu_millis"));
    g_autofree char *cpu_time = usage_time_text(json_member(usage, "cpu_ms"));
    g_autofree char *throttled = usage_time_text(json_member(usage, "throttled_ms"));
    g_autofree char *memory = usage_bytes_text(json_member(usage, "memory_bytes"));
    g_autofree char *input = usage_bytes_text(json_member(usage, "read_bytes"));
    g_autofree char *output = usage_bytes_text(json_member(usage, "written_bytes"));
    field("cpu", "%s, %s in total", cpu, cpu_time);
    if (json_number(usage, "throttled_ms") > 0) field("throttled", "%s", throttled);
    field("memory", "%s", memory);
    if (json_number(usage, "processes") > 0)
        field("processes", "%.0f", json_number(usage, "processes"));
    field("storage i/o", "%s read, %s written", input, output);
}

void show_child(const cJSON *child)
{
    const cJSON *spec = json_member(child, "spec");
    g_autofree char *message = state_summary(child);
    g_autofree char *age = age_text(json_string(child, "started_at"), api_server_time_ms());
    field("name", "%s", json_string_or(spec, "name", ""));
    field("state", "%s", message);
    if (replica_service(child) != NULL) field("replica of", "%s", replica_service(child));
    field("status text", "%s", json_string_or(child, "status_text", ""));
    const cJSON *reload = json_member(child, "reload");
    field("last reload", "%s",
          json_string_or(reload, json_is(reload, "state", "failed") ? "reason" : "state", ""));
    const cJSON *binding = json_member(child, "binding");
    if (cJSON_IsObject(binding))
        field("bound to", "its data on %s%s", json_string_or(binding, "node", ""),
              json_true(binding, "rebind") ? "; will be rebound at the next start" : "");
    show_schedule(json_member(spec, "schedule"), json_member(child, "schedule"));
    field("desired", "%s", json_string_or(child, "desired", ""));
    if (*age != '\0') field("started", "%s ago", age);
    field("address", "%s", json_string_or(child, "address", ""));
    pairs_field("ports", json_member(child, "ports"));
    field("revision", "%.0f", json_number(child, "revision"));
    if (json_number(child, "epoch") > 0) {
        field("epoch", "%.0f, incarnation %.0f, fence %.0f", json_number(child, "epoch"),
              json_number(child, "incarnation"), json_number(child, "fence"));
    }
    field("restarts", "%.0f", json_number(child, "restarts"));
    run_field("run", json_member(child, "run"));
    run_field("failed run", json_member(child, "failed_run"));
    show_last_exit(json_member(child, "last_exit"));
    field("failure", "%s", json_string_or(child, "failure", ""));
    words_field("tried nodes", json_member(child, "tried_nodes"));
    field("restart at", "%s", json_string_or(child, "restart_at", ""));
    field("containment", "%s", json_string_or(child, "containment", ""));
    words_field("limits", json_member(child, "limits_in_force"));
    show_usage(json_member(child, "usage"));
    show_spec(child);
}

const struct column place_columns[] = {
    {"NAME", "name", cell_text},       {"STATE", "state", cell_state}, {"NODE", "node", cell_text},
    {"ADDRESS", "address", cell_text}, {"PORTS", "ports", cell_pairs}, {0},
};

void show_place(const cJSON *place)
{
    field("name", "%s", json_string_or(place, "name", ""));
    bool external = json_true(place, "external");
    if (!external) field("node", "%s", json_string_or(place, "node", "-"));
    field("address", "%s", json_string_or(place, "address", "-"));
    pairs_field("ports", json_member(place, "ports"));
    pairs_field("local ports", json_member(place, "local_ports"));
    if (external) {
        pairs_field("meta", json_member(place, "meta"));
        field("registered", "expires if not refreshed within %.0f ms",
              json_number(place, "ttl_ms"));
        return;
    }
    field("state", "%s", json_string_or(place, "state", ""));
    if (json_number(place, "pid") > 0) field("pid", "%.0f", json_number(place, "pid"));
    if (json_number(place, "epoch") > 0) {
        field("epoch", "%.0f", json_number(place, "epoch"));
        field("fence", "%.0f", json_number(place, "fence"));
    }
}

/* ---------------------------------------------------------------- a service */

void show_service_line(const cJSON *service)
{
    const char *name = json_string_or_empty(service, "name");
    printf("%s: revision %.0f, %.0f of %.0f replicas are ready", name,
           json_number(service, "revision"), json_number(service, "ready"),
           json_number(service, "count"));
    if (json_is(service, "desired", "stopped"))
        printf("; the service is stopped, run 'brood start %s' to start it", name);
    putchar('\n');
}

void show_worker(const cJSON *worker)
{
    bool is_asleep = json_true(worker, "asleep");
    field("key", "%s", json_string_or_empty(worker, "key"));
    field("service", "%s", json_string_or_empty(worker, "service"));
    field("name", "%s", json_string_or_empty(worker, "name"));
    field("state", "%s", is_asleep ? "asleep" : json_string_or_empty(worker, "state"));
    field("since", "%s", json_string_or_empty(worker, "slept_at"));
    field("reason", "%s", json_string_or_empty(worker, "reason"));
    field(is_asleep ? "last node" : "node", "%s", json_string_or_empty(worker, "node"));
    field("address", "%s", json_string_or_empty(worker, "address"));
    pairs_field("ports", json_member(worker, "ports"));
    pairs_field("parameters", json_member(worker, "parameters"));
    field("stored", "%.0f bytes", json_number(worker, "state_bytes"));
    field("alarm", "%s", json_string_or_empty(worker, "alarm_at"));
}

void show_service(const cJSON *service)
{
    field("name", "%s", json_string_or(service, "name", ""));
    field("state", "%s", json_string_or_empty(service, "state"));
    if (json_true(service, "mixed")) {
        g_autofree char *detail = service_mixed_detail(service);
        g_autofree char *advice = service_mixed_advice(service);
        field("problem", "%s; %s", detail, advice);
    }
    if (json_true(service, "on_demand"))
        field("workers", "%.0f awake, %.0f asleep, %.0f bytes of state",
              json_number(service, "replicas"), json_number(service, "sleeping"),
              json_number(service, "state_bytes"));
    else
        field("replicas", "%.0f of %.0f are ready%s", json_number(service, "ready"),
              json_number(service, "count"),
              json_true(service, "per_node") ? ", one per node" : "");
    field("revision", "%.0f%s", json_number(service, "revision"),
          json_true(service, "ran_well") ? " (known good)" : "");
    field("deployment", "%s", json_string_or(service, "deployment", ""));
    field("desired", "%s", json_string_or(service, "desired", ""));
    pairs_field("update", json_member(service, "update"));
    if (json_true(service, "start_first")) field("start first", "yes");
    show_spec(service);
}

/* ---------------------------------------------------------------- events */

char *event_line(const cJSON *event)
{
    GString *text = g_string_new(NULL);
    g_string_append_printf(text, "%s %8.0f  %-10s %-20s %s", json_string_or(event, "at", "-"),
                           json_number(event, "index"), json_string_or(event, "topic", "-"),
                           json_string_or(event, "name", "-"), json_string_or(event, "type", "-"));
    const char *state = json_string_or(event, "state", NULL),
               *before = json_string_or(event, "previous_state", NULL);
    if (state != NULL && before != NULL && strcmp(state, before) != 0)
        g_string_append_printf(text, "  %s -> %s", before, state);
    else if (state != NULL) g_string_append_printf(text, "  %s", state);
    const char *node = json_string_or(event, "node", NULL),
               *reason = json_string_or(event, "reason", NULL);
    if (node != NULL) g_string_append_printf(text, " on %s", node);
    if (json_number(event, "pid") > 0)
        g_string_append_printf(text, ", pid %.0f", json_number(event, "pid"));
    if (reason != NULL) g_string_append_printf(text, ": %s", reason);
    /* What a node reports of itself or its children names the node already. */
    const char *by = json_string_or(event, "by", NULL);
    if (by != NULL && !g_str_has_prefix(by, "node:"))
        g_string_append_printf(text, "  [%s from %s, request %s]", by,
                               json_string_or(event, "from", "-"),
                               json_string_or(event, "request_id", "-"));
    g_autofree char *raw = g_string_free(text, FALSE);
    return text_for_terminal(raw);
}

char *problem_text(const Brood__ClusterProblem *problem)
{
    g_autofree char *text =
        g_strdup_printf("%s %s: %s", problem->subject_type, problem->subject, problem->detail);
    return text_for_terminal(problem->subject[0] != '\0' ? text : problem->detail);
}
