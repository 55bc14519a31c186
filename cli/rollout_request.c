#include "cli/rollout_request.h"
#include "cli/command.h"
#include "cli/options/field_options.h"
#include "cli/output/show.h"
#include "cli/pages.h"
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
    return options.pace != NULL || options.force;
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

/* `rollback`: the user has asked for one, so that the end "rolled back" is no failure. A rollback
 * that is a deployment of its own ends as "succeeded" instead. */
static bool is_returning(const cJSON *deployment, bool rollback)
{
    return rollback &&
           (json_true(deployment, "rolling_back") || json_is(deployment, "state", "rolled_back"));
}

/* `deployments` is an array of them as they were after the request. Unless it `waits`, only prints
 * that state. */
static int follow(struct api *api, const cJSON *deployments, bool rollback, bool waits)
{
    int64_t deadline_ms = rollout_deadline(wait_options.timeout_ms);
    g_autoptr(GString) ids = g_string_new(NULL);
    const cJSON *begun = NULL;
    cJSON_ArrayForEach(begun, deployments)
    {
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
    for (begun = deployments->child; begun != NULL && worst != EXIT_NO_SERVER;
         begun = begun->next) {
        g_autoptr(cJSON) ended = NULL;
        worst =
            rollout_worse(worst, rollout_await(api, json_string_or_empty(begun, "id"), deadline_ms,
                                               is_returning(begun, rollback), &ended));
        rollout_print_for_scripts(ended);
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
    return follow(api, deployments, false, true);
}

int rollout_steer(struct api *api, char **ids, const char *action, const cJSON *body, bool waits)
{
    g_autoptr(cJSON) deployments = cJSON_CreateArray();
    g_autofree char *text = body != NULL ? cJSON_PrintUnformatted(body) : NULL;
    bool restores = strcmp(action, "/restore") == 0;
    for (; *ids != NULL; ids++) {
        g_autofree char *path = api_path("/v1/deployments/", *ids, action);
        g_auto(api_response) response = {0};
        struct api_request request = {.method = "POST", .path = path, .body = text};
        if (!api_send(api, &request, &response)) return api_fail(&response);
        const char *id = json_string_or_empty(response.json, "id");
        if (output_is_for_people() && strcmp(id, *ids) != 0)
            printf("%s %s %s\n", id, restores ? "restores the release of" : "rolls back", *ids);
        cJSON_AddItemToArray(deployments, g_steal_pointer(&response.json));
    }
    return follow(api, deployments, strcmp(action, "/rollback") == 0, waits);
}

/* ---------------------------------------------------------------- services */

/* A deployment watches only the replicas that it changes, and there may have been none. */
static int await_replicas(struct api *api, const struct resource *resource)
{
    g_autofree char *path = resource_replicas_path(resource);
    g_auto(api_response) list = {0};
    if (!pages_get(api, path, 0, 0, &list)) return api_fail(&list);
    struct wait wait = wait_for_option(WAIT_RUNNING, wait_options.timeout_ms);
    const cJSON *replica = NULL;
    cJSON_ArrayForEach(replica, pages_items(&list))
    {
        if (wait_stays_down(replica) || wait_judge(replica, WAIT_RUNNING) == WAIT_REACHED) continue;
        g_auto(api_response) response = {0};
        wait.first_fencing_token = 0;
        if (!wait_child(api, name_of(replica), &wait, &response) && response.status != 404)
            return api_fail(&response);
    }
    return EXIT_DONE;
}

static int verify_service(struct api *api, struct resource *resource)
{
    int exit_code = await_replicas(api, resource);
    if (exit_code == EXIT_DONE) exit_code = resource_resolve(api, resource);
    /* A rollback may have turned it into a plain child again. */
    if (exit_code != EXIT_DONE || resource->service == NULL) return exit_code;
    if (json_true(resource->service, "mixed")) {
        g_autofree char *detail = service_mixed_detail(resource->service);
        g_autofree char *advice = service_mixed_advice(resource->service);
        return command_fail(EXIT_ROLLOUT_FAILED, "%s has %s\nNext: %s", resource->name, detail,
                            advice);
    }
    if (output_is_for_people()) show_service_line(resource->service);
    return EXIT_DONE;
}

static int follow_id(struct api *api, const char *id, bool rollback)
{
    g_autofree char *path = api_path("/v1/deployments/", id, "");
    g_auto(api_response) response = {0};
    wait_for_change(api, path, 0, 0, &response);
    if (response.exit_code != EXIT_DONE) return rollout_fail_to_read(id, &response);
    g_autoptr(cJSON) deployments = cJSON_CreateArray();
    cJSON_AddItemToArray(deployments, g_steal_pointer(&response.json));
    return follow(api, deployments, rollback, !wait_options.no_wait);
}

int rollout_change(struct api *api, struct resource *resource, const char *method,
                   const char *suffix, const cJSON *body)
{
    g_autofree char *path = resource_path(resource, suffix), *text = cJSON_PrintUnformatted(body);
    g_auto(api_response) response = {0};
    struct api_request request = {.method = method, .path = path, .body = text};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    const char *id = json_string(response.json, "deployment");
    /* What is asked for may be under way already, for example because a command is repeated. */
    if (id == NULL) id = json_string(resource->service, "deployment");
    int exit_code = EXIT_DONE;
    if (id != NULL) exit_code = follow_id(api, id, strcmp(suffix, "/rollback") == 0);
    else if (output_is_for_people()) printf("%s: unchanged\n", resource->name);
    else if (global_options.output == OUTPUT_JSON) show_json(response.json);
    if (exit_code != EXIT_DONE || wait_options.no_wait || resource->service == NULL)
        return exit_code;
    return verify_service(api, resource);
}
