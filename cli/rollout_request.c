#include "cli/rollout_request.h"
#include "cli/command.h"
#include "cli/options/field_options.h"
#include "cli/output/show.h"
#include "cli/wait/rollout_wait.h"
#include "cli/wait/wait.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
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
     "Stop N replicas or workers at a time (default: update.max_parallel)"},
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

/* ---------------------------------------------------------------- rollouts */

bool is_rollout_id(const char *word)
{
    const char *mark = strrchr(word, '@') ?: strrchr(word, '-');
    if (mark == NULL || !g_ascii_string_to_unsigned(mark + 1, 10, 1, G_MAXUINT64, NULL, NULL))
        return false;
    g_autofree char *kind = g_strndup(word, (gsize)(mark - word));
    /* The key of a worker may contain '@'. */
    if (*mark == '@') return strchr(word, '/') == NULL;
    return json_enum_value(&brood__rollout__kind__descriptor, kind) >= 0;
}

void rollout_print_for_scripts(const char *id, const cJSON *json)
{
    if (json == NULL) return;
    if (global_options.output == OUTPUT_JSON) show_json(json);
    if (global_options.output == OUTPUT_NAME) puts(id);
}

/* Prints the state of a rollout that is not waited for. The change has been accepted, so a failure
 * to read its state is not an error. */
static void print_state(const char *id, struct api_response *response)
{
    message_autofree Brood__Rollout *rollout = api_decode(response, &brood__rollout__descriptor);
    if (rollout != NULL) {
        if (output_is_for_people()) printf("%s: %s\n", id, rollout_state(rollout));
        rollout_print_for_scripts(id, response->json);
        return;
    }
    g_autoptr(cJSON) json = cJSON_CreateObject();
    cJSON_AddStringToObject(json, "id", id);
    if (output_is_for_people()) printf("%s: accepted\n", id);
    rollout_print_for_scripts(id, json);
}

/* Waits for each of the NULL-terminated `ids`. */
static int follow(struct api *api, char **ids, enum goal goal, const char *service,
                  uint64_t shown_index)
{
    int64_t deadline_ms = wait_deadline(wait_options.timeout_ms);
    g_autofree char *all = g_strjoinv(" ", ids);
    rollout_catch_interrupts(all);
    api_learn_servers(api);
    int worst = EXIT_DONE;
    for (char **id = ids; *id != NULL && worst != EXIT_NO_SERVER; id++) {
        struct wait wait = {.goal = goal,
                            .name = service,
                            .rollout = *id,
                            .shown_index = shown_index,
                            .deadline_ms = deadline_ms};
        g_autoptr(cJSON) report = cJSON_CreateObject();
        worst = exit_code_worse(worst, rollout_await(api, wait, report));
        rollout_print_for_scripts(*id, json_member(report, "result"));
    }
    return worst;
}

int rollout_watch(struct api *api, char **ids)
{
    return follow(api, ids, GOAL_DEPLOYED, NULL, 0);
}

int rollout_steer(struct api *api, char **names, const char *action, bool waits)
{
    uint64_t first_index = 0;
    g_auto(GStrv) ids = g_new0(char *, g_strv_length(names) + 1);
    for (size_t i = 0; names[i] != NULL; i++) {
        g_autofree char *path = api_path("/v1/rollouts/", names[i], action);
        g_auto(api_response) response = {0};
        struct api_request request = {.method = "POST", .path = path};
        api_send(api, &request, &response);
        message_autofree Brood__Rollout *rollout =
            api_decode(&response, &brood__rollout__descriptor);
        if (rollout == NULL) return api_fail(&response);
        if (i == 0) first_index = response.index;
        ids[i] = g_strdup(rollout->id);
        if (!waits) print_state(ids[i], &response);
    }
    if (!waits) return EXIT_DONE;
    return follow(api, ids, GOAL_DEPLOYED, NULL, first_index);
}

/* ---------------------------------------------------------------- services */

static int follow_id(struct api *api, const char *id, enum goal goal, const char *service)
{
    char *ids[] = {(char *)id, NULL};
    if (!wait_options.no_wait) return follow(api, ids, goal, service, 0);
    g_auto(api_response) response = {0};
    api_read(api, "/v1/rollouts/{}", id, &response);
    print_state(id, &response);
    return EXIT_DONE;
}

int rollout_follow_rollback(struct api *api, const char *id)
{
    return follow_id(api, id, GOAL_ROLLED_BACK, NULL);
}

int rollout_follow(struct api *api, const char *id)
{
    return follow_id(api, id, GOAL_DEPLOYED, NULL);
}

/* Waits until the workload runs its newest release, and shows it. */
static int await_workload(struct api *api, const struct wait *wait)
{
    int exit_code = wait_await(api, wait);
    if (!exit_code_is_reached(exit_code) || !output_is_for_people()) return exit_code;
    g_auto(api_response) response = {0};
    message_autofree Brood__Service *service =
        api_fetch(api, "/v1/services/{}", wait->name, &brood__service__descriptor, &response);
    if (service != NULL) show_service_line(service);
    return exit_code;
}

int rollout_change(struct api *api, struct resource *resource, const char *method,
                   const char *suffix, const cJSON *body)
{
    g_autofree char *path = api_path("/v1/services/", resource->name, suffix),
                    *text = cJSON_PrintUnformatted(body);
    g_auto(api_response) response = {0};
    struct api_request request = {.method = method, .path = path, .body = text};
    api_send(api, &request, &response);
    message_autofree Brood__ActionResponse *change =
        api_decode(&response, &brood__action_response__descriptor);
    if (change == NULL) return api_fail(&response);
    const char *id = change->rollout;
    struct wait wait = {.goal = GOAL_DEPLOYED,
                        .name = resource->name,
                        .since = response.index,
                        .deadline_ms = wait_deadline(wait_options.timeout_ms)};
    int exit_code = EXIT_DONE;
    if (id != NULL) exit_code = follow_id(api, id, wait.goal, wait.name);
    else if (output_is_for_people())
        printf("%s: %s\n", resource->name,
               g_strcmp0(change->action, "none") == 0 ? "unchanged" : "updated");
    else if (global_options.output == OUTPUT_JSON) show_json(response.json);
    if (!exit_code_is_reached(exit_code) || wait_options.no_wait) return exit_code;
    return exit_code_worse(exit_code, await_workload(api, &wait));
}
