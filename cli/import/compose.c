/* compose.c — converts a compose service to a child. Each key is removed from the service when it
 * is read; the remaining keys are reported as losses. */
#include "cli/import/compose.h"

static const struct loss_rule rules[] = {
    {"x-* extends container_name expose init pull_policy deploy.mode", LOSS_NONE, NULL},
    {"ports", LOSS_LOST, "ports are not mapped, so the program listens directly on the node"},
    {"volumes tmpfs devices", LOSS_LOST, "these are not mounted"},
    {"networks links", LOSS_LOST, "compose's networks and their names are not created"},
    {"secrets configs", LOSS_LOST,
     "these files are not created; use the spec's secrets or artifacts"},
    {"read_only cap_drop security_opt", LOSS_UNCONFINED,
     "the program runs without this restriction; set sandbox"},
    {"logging", LOSS_NOTE, "brood stores the output in its own log; run 'brood logs' to read it"},
    {"privileged tty stdin_open oom_kill_disable attach", LOSS_LOST,
     "brood has no such setting; check whether the program needs it"},
    LOSS_RULE_UNKNOWN,
};

/* Keys under `deploy`, and their equivalents at the service level. */
static const char *const aliases[][2] = {{"deploy.replicas", "scale"},
                                         {"deploy.resources.limits.cpus", "cpus"},
                                         {"deploy.resources.limits.memory", "mem_limit"},
                                         {"deploy.resources.limits.pids", "pids_limit"},
                                         {"deploy.restart_policy.condition", "restart"}};

static const struct scale milliseconds[] = {{"ns", 1e-6},   {"us µs", 1e-3}, {"ms", 1},
                                            {"s", 1e3},     {"m", 60e3},     {"h", 3600e3},
                                            {"d", 86400e3}, {NULL, NAN}};
static const struct scale bytes[] = {{"b", 1},
                                     {"k kb kib", 0x1p10},
                                     {"m mb mib", 0x1p20},
                                     {"g gb gib", 0x1p30},
                                     {"t tb tib", 0x1p40},
                                     {NULL, 1}};
static const struct scale ones[] = {{NULL, 1}}, thousandths[] = {{NULL, 1000}};

struct service {
    struct compose *compose;
    struct import *import;
    struct draft *child;
    cJSON *keys;
};

static cJSON *take(struct service *service, const char *key)
{
    cJSON *value = cJSON_DetachItemViaPointer(service->keys, json_member(service->keys, key));
    return cJSON_IsNull(tree_keep(service->import, value)) ? NULL : value;
}

static const char *take_text(struct service *service, const char *key)
{
    const cJSON *value = take(service, key);
    if (value != NULL && !cJSON_IsString(value))
        import_fail(service->import, "%s: '%s' must be a single value", service->child->original,
                    key);
    return cJSON_GetStringValue(value);
}

static void refuse(const struct service *service, const char *key)
{
    import_fail(service->import, "%s: invalid value for '%s'", service->child->original, key);
}

/* -1 is no limit. */
static double number_of(const struct service *service, const cJSON *value,
                        const struct scale *units, double otherwise)
{
    if (value == NULL) return otherwise;
    g_autofree char *text = g_ascii_strdown(value->valuestring ?: "", -1);
    if (strcmp(text, "0") == 0) return 0; /* needs no unit */
    double number = strcmp(text, "-1") == 0 ? INFINITY : text_sum(text, units);
    if (isnan(number)) refuse(service, value->string);
    return units == bytes ? trunc(number) : round(number);
}

/* {"a": {"b": 1}} → "a.b": 1 */
static void flatten(struct service *service, const cJSON *value, const char *key)
{
    if (value == NULL || service->import->error != NULL) return;
    if (cJSON_IsObject(value)) {
        JSON_EACH (item, value)
            flatten(service, item, text_format(service->import, "%s.%s", key, item->string));
        return;
    }
    for (size_t i = 0; i < G_N_ELEMENTS(aliases); i++)
        if (strcmp(key, aliases[i][0]) == 0) key = aliases[i][1];
    json_put(service->keys, key, cJSON_Duplicate(value, true));
}

static cJSON *take_words(struct service *service, const char *key)
{
    cJSON *value = take(service, key);
    if (cJSON_IsObject(value)) refuse(service, key);
    if (!cJSON_IsString(value)) return cJSON_IsArray(value) ? value : NULL;
    const char *text = value->valuestring;
    cJSON *words = words_split(service->import, &text, QUOTING_COMPOSE);
    if (text == NULL) refuse(service, key);
    if (text != NULL && *text != '\0') {
        draft_lose(service->child, LOSS_NOTE, key,
                   "the unquoted '%c' and everything after it are dropped, as in compose", *text);
    }
    return words;
}

static cJSON *convert_environment(struct service *service)
{
    struct import *import = service->import;
    cJSON *env = map_new(import);
    JSON_EACH (file, take(service, "env_file")) {
        const char *path = json_string(file, "path");
        bool optional = text_among(json_string(file, "required"), "false");
        if (optional && !file_exists(import, "/", path)) continue;
        if (json_member(file, "format") != NULL)
            draft_lose(service->child, LOSS_LOST, "env_file",
                       "'format' is ignored; check the imported env");
        compose_read_variables(service->compose, file_text(import, path), env);
    }
    JSON_EACH (item, take(service, "environment")) {
        const char *value =
            item->valuestring ?: json_string(service->compose->variables, item->string);
        if (item->child != NULL) refuse(service, "environment");
        if (value != NULL) map_set(env, item->string, value);
        else cJSON_DeleteItemFromObjectCaseSensitive(env, item->string);
    }
    return env;
}

/* ------------------------------------------------------------- the program */

static void convert_limit(struct service *service, const char *key, const char *field,
                          const struct scale *units)
{
    double number = number_of(service, take(service, key), units, 0);
    if (number > 0) draft_set_number(service->child, field, number, key);
}

/* A service without an image is not valid in compose, and has only one possible meaning. */
static void convert_node_program(struct service *service)
{
    struct draft *child = service->child;
    cJSON *words = list_new(service->import);
    list_extend(words, take_words(service, "entrypoint"));
    list_extend(words, take_words(service, "command"));
    if (words->child == NULL)
        draft_lose(child, LOSS_REFUSED, "image", "the service has neither an image nor a command");
    draft_set(child, "command", words, "entrypoint and command");
    draft_set_text(child, "user", take_text(service, "user"), "user");
    draft_set(child, "process.supplementary_groups", take(service, "group_add"), "group_add");
    if (text_among(json_string(service->keys, "network_mode"), "host"))
        take(service, "network_mode");
}

/* As in docker, an entry point discards the image's command. */
static void convert_image_command(struct service *service)
{
    struct draft *child = service->child;
    cJSON *entrypoint = take_words(service, "entrypoint");
    const cJSON *command = take_words(service, "command");
    if (entrypoint != NULL) {
        list_extend(entrypoint, command);
        if (entrypoint->child == NULL)
            draft_lose(child, LOSS_REFUSED, "entrypoint", "it is empty, and there is no command");
        draft_set(child, "command", entrypoint, "entrypoint and command");
    } else if (command != NULL) {
        draft_set(child, "image.args", command, "command");
        if (command->child == NULL) json_put_at(child->spec, "image.args", cJSON_CreateArray());
    }
}

static void convert_image_confinement(struct service *service)
{
    struct draft *child = service->child;
    const char *user = take_text(service, "user");
    if (user != NULL && text_matches(user, "^(root|0)(:|$)"))
        draft_lose(child, LOSS_LOST, "user",
                   "an image never runs as root; use one that works with any user");
    else if (user != NULL)
        draft_lose(child, LOSS_NOTE, "user",
                   "the program runs as a user that brood assigns, and who owns its volume");
    /* The root of an image is always read-only, and its program has no capabilities. */
    take(service, "read_only");
    take(service, "cap_drop");
}

static void convert_image(struct service *service, const char *reference)
{
    struct draft *child = service->child;
    draft_set_text(child, "image.reference", reference, "image");
    convert_image_command(service);
    convert_image_confinement(service);
    compose_convert_volumes(service->compose, child, take(service, "volumes"));
    compose_convert_tmpfs(child, take(service, "tmpfs"));

    if (text_among(json_string(service->keys, "network_mode"), "host none"))
        draft_set_text(child, "isolation.network", take_text(service, "network_mode"),
                       "network_mode");
    compose_convert_ports(child, take(service, "ports"));
    /* What matters of these is which services reach each other, and that is reported separately. */
    take(service, "networks");
    take(service, "links");
    if (cJSON_GetArraySize(json_member(child->spec, "image")) == 1)
        draft_set_text(child, "image", reference, "image");
}

static void convert_program(struct service *service)
{
    struct draft *child = service->child;
    const char *image = take_text(service, "image");
    const cJSON *build = take(service, "build");
    if (build != NULL && image == NULL)
        draft_lose(child, LOSS_REFUSED, "build",
                   "brood builds no images; build this one, push it to a registry or write it to a "
                   "file with 'docker save', and name it in the service's 'image'");
    else if (build != NULL)
        draft_lose(
            child, LOSS_NOTE, "build",
            "brood builds no images; run 'docker compose build --push' before 'brood apply'");
    if (image != NULL) convert_image(service, image);
    else if (build == NULL) convert_node_program(service);
    draft_set_text(child, "cwd", take_text(service, "working_dir"), "working_dir");
    convert_limit(service, "cpus", "limits.cpu_millis", thousandths);
    convert_limit(service, "mem_limit", "limits.memory_bytes", bytes);
    convert_limit(service, "pids_limit", "limits.pids", ones);
    JSON_EACH (item, take(service, "ulimits")) {
        if (!text_among(item->string, RLIMIT_NAMES)) {
            refuse(service, "ulimits");
            return;
        }
        draft_set_rlimit(child, item->string,
                         number_of(service, json_member(item, "soft") ?: item, ones, 0),
                         number_of(service, json_member(item, "hard") ?: item, ones, 0), "ulimits");
    }
}

/* -------------------------------------------------------------------- life */

/* Reports the keys of a map below `parent`, except `imported` ones and "restart: false". */
static void evaluate_keys(struct draft *child, const cJSON *map, const char *parent,
                          const char *imported)
{
    for (const cJSON *item = cJSON_IsObject(map) ? map->child : NULL; item; item = item->next)
        if (!text_among(item->string, imported) && !text_among(item->string, "x-*") &&
            !(text_among(item->string, "restart") && text_among(item->valuestring, "false")))
            draft_lose(child, LOSS_LOST, text_format(child->import, "%s.%s", parent, item->string),
                       LOSS_UNKNOWN);
}

static void convert_health(struct service *service)
{
    struct import *import = service->import;
    struct draft *child = service->child;
    const cJSON *check = take(service, "healthcheck");
    cJSON *test = json_member(check, "test");
    if (test == NULL || text_among(json_string(check, "disable"), "true") ||
        text_among(list_text(test, 0), "NONE"))
        return;
    if (!import->options->healthchecks) {
        draft_lose(child, LOSS_NOTE, "healthcheck",
                   "not imported, because brood restarts an unhealthy child, while docker only "
                   "marks it as unhealthy; use --healthchecks to import the check");
        return;
    }
    evaluate_keys(child, check, "healthcheck",
                  "test disable interval timeout retries start_period");
    const char *script =
        text_among(list_text(test, 0), "CMD-SHELL") ? list_text(test, 1) : test->valuestring;
    cJSON *words = list_new(import);
    if (script == NULL) cJSON_DeleteItemFromArray(test, 0); /* CMD */
    list_extend(words, script == NULL ? test : words_of_script(import, "/bin/sh", script));
    draft_set_text(child, "health.type", "command", "healthcheck");
    draft_set(child, "health.command", words, "test");
    static const struct {
        const char *key, *field;
        const struct scale *units;
        double usual;
    } numbers[] = {{"interval", "health.interval_ms", milliseconds, 30000},
                   {"timeout", "health.timeout_ms", milliseconds, 30000},
                   {"retries", "health.failures", ones, NAN},
                   {"start_period", "health.start_period_ms", milliseconds, NAN}};
    for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++) {
        const cJSON *value = json_member(check, numbers[i].key);
        draft_set_number(child, numbers[i].field,
                         number_of(service, value, numbers[i].units, numbers[i].usual),
                         value != NULL ? numbers[i].key : "docker's default");
    }
    const cJSON *health = json_member(child->spec, "health");
    double retries = json_member(health, "failures") != NULL ? json_number(health, "failures") : 3;
    double allowed_ms = retries * json_number(health, "interval_ms");
    const double day_ms = 24 * 60 * 60 * 1000;
    if (allowed_ms > 30000)
        draft_set_number(child, "ready.timeout_ms", MIN(allowed_ms, day_ms),
                         "interval times retries");
}

static void convert_life(struct service *service)
{
    struct draft *child = service->child;
    const char *restart = take_text(service, "restart"),
               *signal = take_text(service, "stop_signal");
    const char *policy = NULL;
    if (restart == NULL || text_among(restart, "no none")) policy = "temporary";
    else if (text_among(restart, "always unless-stopped any")) policy = "permanent";
    else if (text_among(restart, "on-failure on-failure:*")) policy = "transient";
    else refuse(service, "restart");
    draft_set_text(child, "restart", policy, restart ?: "compose's default");
    if (restart != NULL && text_among(restart, "on-failure:*")) {
        double retries = text_integer(strchr(restart, ':') + 1, 10);
        if (isnan(retries)) refuse(service, "restart");
        if (retries > 0) draft_set_retries(child, retries, NAN, restart);
        draft_lose(child, LOSS_NOTE, "restart",
                   "brood counts only consecutive failures, while docker counts all failures");
    }
    if (signal != NULL) {
        double number = text_signal(text_keep(service->import, g_ascii_strup(signal, -1)));
        if (isnan(number)) refuse(service, "stop_signal");
        draft_set_stop_signal(child, number, "stop_signal");
    }
    const cJSON *grace = take(service, "stop_grace_period");
    draft_set_number(child, "shutdown_ms", number_of(service, grace, milliseconds, 10000),
                     grace != NULL ? "stop_grace_period" : "compose's default");
    JSON_EACH (item, take(service, "depends_on")) {
        list_append(child->after, item->string);
        evaluate_keys(child, item, "depends_on", "condition required");
        if (text_among(json_string(item, "condition"), "service_healthy") &&
            !service->import->options->healthchecks)
            draft_lose(child, LOSS_LOST, "depends_on",
                       "brood does not wait for the health check of %s; use --healthchecks",
                       item->string);
    }
}

static bool is_in_chosen_profile(struct service *service)
{
    struct import *import = service->import;
    const cJSON *profiles = take(service, "profiles");
    cJSON *chosen =
        text_split(import, json_string(service->compose->variables, "COMPOSE_PROFILES"), ", ");
    for (char **name = import->options->profile; name != NULL && *name != NULL; name++)
        list_append(chosen, *name);
    JSON_EACH (name, chosen)
        if (list_has(profiles, name->valuestring)) return true;
    return tree_first(profiles) == NULL || list_has(chosen, "*");
}

static bool is_awaited_as_job(const cJSON *services, const char *name)
{
    JSON_EACH (other, services) {
        const char *condition =
            json_string(json_member(json_member(other, "depends_on"), name), "condition");
        if (text_among(condition, "service_completed_successfully")) return true;
    }
    return false;
}

static void read_service(struct compose *compose, const cJSON *keys)
{
    struct import *import = compose->import;
    struct draft *child = draft_new(import, keys->string);
    struct service service = {compose, import, child, tree_copy(import, keys)};
    flatten(&service, take(&service, "deploy"), "deploy");
    double count = number_of(&service, take(&service, "scale"), ones, 1);
    if (!is_in_chosen_profile(&service)) draft_leave_out(child, "profiles");
    if (count == 0) draft_leave_out(child, "scale");
    if (child->left_out) return;
    if (count > 1) draft_set_number(child, "count", count, "scale or deploy.replicas");
    child->is_job = is_awaited_as_job(compose->services, keys->string);
    const cJSON *env = convert_environment(&service);
    convert_program(&service);
    draft_set(child, "env", env, "env_file and environment, as compose reads them");
    if (json_member(child->spec, "image") != NULL) compose_report_peers(compose, child, keys);
    convert_life(&service);
    convert_health(&service);
    JSON_EACH (item, service.keys)
        if (!text_among(item->valuestring, "false") || !loss_rules_know(rules, item->string))
            draft_lose_by_rule(child, rules, item->string);
    JSON_EACH (name, compose->unset)
        draft_lose(
            child, LOSS_NOTE, name->valuestring,
            "the variable is not set and was replaced by an empty string; set it with --env");
}

void compose_read(struct import *import, const char *text)
{
    struct compose compose = compose_load(import, text);
    for (const cJSON *keys = compose.services->child; keys && !import->error; keys = keys->next)
        read_service(&compose, keys);
}
