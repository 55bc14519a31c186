#include "cli/rollout_request.h"
#include "cli/command.h"
#include "cli/options/field_options.h"
#include "cli/output/show.h"
#include "cli/wait/rollout_wait.h"
#include "cli/wait/wait.h"
#include <stdio.h>
#include <string.h>

/* ---------------------------------------------------------------- options */

const struct cli_option rollout_wait_options[] = {
    {"wait", 'w', OPTION_FLAG(&wait_options.wait), "Wait until the rollout has ended (default)"},
    {"no-wait", 0, OPTION_FLAG(&wait_options.no_wait), "Return once the request is accepted"},
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms),
     "Maximum time to wait (default: until the rollout's own deadline)"},
    {0},
};

static struct {
    cJSON *pace; /* may be NULL */
    bool force;
} options;

const struct cli_option pace_options[] = {
    {"rolling", 0, OPTION_FIELD(&options.pace, field_number, "max_parallel", "N"),
     "Stop N replicas at a time (default: update.max_parallel)"},
    {"stable", 0, OPTION_FIELD(&options.pace, field_duration, "stable_ms", "DURATION"),
     "How long a new process must stay ready (default: update.stable_ms)"},
    {"force", 0, OPTION_FLAG(&options.force),
     "Stop all replicas at once, ignoring the availability budget"},
    {0},
};

bool pace_is_given(void)
{
    return options.pace != NULL;
}

bool pace_is_forced(void)
{
    return options.force;
}

int rollout_body_new(cJSON **body)
{
    *body = cJSON_CreateObject();
    cJSON_AddStringToObject(*body, "by", g_get_user_name());
    if (options.pace != NULL) json_put(*body, "pace", cJSON_Duplicate(options.pace, true));
    if (!options.force) return EXIT_DONE;
    if (json_member(options.pace, "max_parallel") != NULL)
        return command_fail(EXIT_USAGE, "--force and --rolling cannot be used together");
    json_put_at(*body, "pace.max_parallel", cJSON_CreateNumber(0));
    fputs("brood: --force ignores the availability budget: all replicas may be down at once\n",
          stderr);
    return EXIT_DONE;
}

/* ---------------------------------------------------------------- deployments */

bool is_deployment_id(const char *word)
{
    return g_str_has_prefix(word, "d-") &&
           g_ascii_string_to_unsigned(word + 2, 10, 0, G_MAXUINT64, NULL, NULL);
}

void rollout_print_for_scripts(const cJSON *deployment)
{
    if (deployment == NULL) return;
    if (global_options.output == OUTPUT_JSON) show_json(deployment);
    if (global_options.output == OUTPUT_NAME) puts(json_string_or_empty(deployment, "id"));
}

static enum goal goal_of(const char *action)
{
    return strcmp(action, "/rollback") == 0 ? GOAL_ROLLED_BACK : GOAL_DEPLOYED;
}

/* `deployments` is an array of them as they were after the request. Unless it `waits`, only prints
 * that state. */
static int follow(struct api *api, const cJSON *deployments, enum goal goal, bool waits,
                  const char *service)
{
    int64_t deadline_ms = wait_deadline(wait_options.timeout_ms);
    g_autoptr(GString) ids = g_string_new(NULL);
    JSON_EACH (begun, deployments) {
        const char *id = json_string_or_empty(begun, "id");
        g_string_append_printf(ids, "%s%s", ids->len > 0 ? " " : "", id);
        if (waits) continue;
        if (output_is_for_people()) printf("%s: %s\n", id, rollout_state(begun));
        rollout_print_for_scripts(begun);
    }
    if (!waits) return EXIT_DONE;
    int worst = EXIT_DONE;
    rollout_catch_interrupts(ids->str);
    api_learn_servers(api);
    JSON_EACH (begun, deployments) {
        if (worst == EXIT_NO_SERVER) break;
        struct wait wait = {.goal = goal,
                            .name = service,
                            .deployment = json_string_or_empty(begun, "id"),
                            .deadline_ms = deadline_ms};
        g_autoptr(cJSON) report = cJSON_CreateObject();
        worst = exit_code_worse(worst, rollout_await(api, wait, report));
        rollout_print_for_scripts(json_member(report, "result"));
    }
    return worst;
}

int rollout_watch(struct api *api, char **ids)
{
    g_autoptr(cJSON) deployments = cJSON_CreateArray();
    for (; *ids != NULL; ids++) {
        cJSON *deployment = cJSON_CreateObject();
        cJSON_AddStringToObject(deployment, "id", *ids);
        cJSON_AddItemToArray(deployments, deployment);
    }
    return follow(api, deployments, GOAL_DEPLOYED, true, NULL);
}

int rollout_steer(struct api *api, char **ids, const char *action, const cJSON *body, bool waits)
{
    g_autoptr(cJSON) deployments = cJSON_CreateArray();
    g_autofree char *text = body != NULL ? cJSON_PrintUnformatted(body) : NULL;
    for (; *ids != NULL; ids++) {
        g_autofree char *path = api_path("/v1/deployments/", *ids, action);
        g_auto(api_response) response = {0};
        struct api_request request = {.method = "POST", .path = path, .body = text};
        if (!api_send(api, &request, &response)) return api_fail(&response);
        const char *id = json_string_or_empty(response.json, "id");
        if (output_is_for_people() && strcmp(id, *ids) != 0) printf("%s rolls back %s\n", id, *ids);
        cJSON_AddItemToArray(deployments, g_steal_pointer(&response.json));
    }
    return follow(api, deployments, goal_of(action), waits, NULL);
}

/* ---------------------------------------------------------------- services */

static int follow_id(struct api *api, const char *id, enum goal goal, const char *service)
{
    g_autoptr(cJSON) deployments = cJSON_CreateArray();
    g_auto(api_response) response = {.json = cJSON_CreateObject()};
    g_autofree char *path = api_path("/v1/deployments/", id, "");
    cJSON_AddStringToObject(response.json, "id", id);
    if (wait_options.no_wait) wait_refresh(api, path, &response);
    cJSON_AddItemToArray(deployments, g_steal_pointer(&response.json));
    return follow(api, deployments, goal, !wait_options.no_wait, service);
}

int rollout_roll_back_release(struct api *api, const cJSON *body)
{
    g_autofree char *text = cJSON_PrintUnformatted(body);
    g_auto(api_response) response = {0};
    struct api_request request = {.method = "POST", .path = "/v1/rollback", .body = text};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    const char *id = json_string_or_empty(response.json, "id");
    const char *undone = json_string(response.json, "rollback_of"), *to = json_string(body, "to");
    if (output_is_for_people() && undone != NULL) printf("%s rolls back %s\n", id, undone);
    if (output_is_for_people() && to != NULL) printf("%s restores the release of %s\n", id, to);
    return follow_id(api, id, GOAL_ROLLED_BACK, NULL);
}

int rollout_change(struct api *api, struct resource *resource, const char *method,
                   const char *suffix, const cJSON *body)
{
    g_autofree char *path = api_path("/v1/services/", resource->name, suffix),
                    *text = cJSON_PrintUnformatted(body);
    g_auto(api_response) response = {0};
    struct api_request request = {.method = method, .path = path, .body = text};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    const char *id = json_string(response.json, "deployment");
    /* What is asked for may be under way already, for example because a command is repeated. */
    if (id == NULL) id = json_string(resource_workload(resource), "deployment");
    struct wait wait = {.goal = goal_of(suffix),
                        .name = resource->name,
                        .since = response.index,
                        .deadline_ms = wait_deadline(wait_options.timeout_ms)};
    int exit_code = EXIT_DONE;
    if (id != NULL) exit_code = follow_id(api, id, wait.goal, wait.name);
    else if (output_is_for_people()) printf("%s: unchanged\n", resource->name);
    else if (global_options.output == OUTPUT_JSON) show_json(response.json);
    if (!exit_code_is_reached(exit_code) || wait_options.no_wait) return exit_code;
    exit_code = exit_code_worse(exit_code, wait_await(api, &wait));
    g_autofree char *service = api_path("/v1/services/", resource->name, "");
    if (exit_code_is_reached(exit_code) && output_is_for_people() &&
        api_get(api, service, &response))
        show_service_line(response.json);
    return exit_code;
}
