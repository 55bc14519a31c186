/* rollback: shows the server's plan, and then has exactly that plan carried out. */
#include "cli/command.h"
#include "cli/commands/workers.h"
#include "cli/manifest/plan_text.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include "cli/rollout_request.h"
#include "cli/wait/wait.h"
#include "lib/model/advice.h"
#include <inttypes.h>
#include <stdio.h>

#define NOT_GIVEN UINT64_MAX

static struct {
    char *if_plan;
    char **only;
    uint64_t to;
    bool dry_run, discard_state;
} options = {.to = NOT_GIVEN};

static const struct cli_option rollback_options[] = {
    {"to", 0, OPTION_NUMBER(&options.to, "RELEASE"),
     "Release to return to (default: the previous one that worked)"},
    {"only", 0, OPTION_TEXTS(&options.only, "WORKLOAD"),
     "Roll back only this workload; can be repeated"},
    {"dry-run", 0, OPTION_FLAG(&options.dry_run), "Show the plan, and change nothing"},
    {"if-plan", 0, OPTION_TEXT(&options.if_plan, "ID"),
     "Roll back only if the plan still has this ID (plan_id in '--dry-run -o json')"},
    {"discard-state", 0, OPTION_FLAG(&options.discard_state),
     "Start the new processes without the state of the old ones"},
    {0},
};

static void append_release(GString *text, uint64_t number, const char *commit)
{
    if (number > 0) g_string_append_printf(text, "release %" PRIu64, number);
    else g_string_append(text, "what ran before");
    if (commit != NULL) g_string_append_printf(text, " (commit %s)", commit);
}

static void print_names(char *const *names, size_t count, const char *explanation)
{
    if (count == 0) return;
    g_autofree char *text = words_text(names, count);
    printf("%s: %s\n", explanation, text);
}

static void print_plan(const Brood__RollbackResponse *plan)
{
    EACH_REPEATED (const Brood__RollbackTarget, target, plan, targets) {
        g_autoptr(GString) line = g_string_new(target->application);
        g_string_append(line, ": roll back from ");
        append_release(line, target->from_release, target->from_git_sha);
        g_string_append(line, " to ");
        append_release(line, target->release, target->git_sha);
        const char *message = target->message;
        if (message != NULL) g_string_append_printf(line, ": %s", message);
        g_autofree char *safe = text_for_terminal(line->str);
        puts(safe);
    }
    g_autofree char *steps = plan_steps_text(plan->plan, plan->n_plan);
    fputs(*steps != '\0' ? steps : "No workload has to change.\n", stdout);
    EACH_REPEATED (const Brood__RollbackTarget, target, plan, targets) {
        if (target->settings)
            printf("The settings of the application %s are restored.\n", target->application);
        print_names(target->jobs, target->n_jobs, "Jobs that are neither undone nor run again");
        print_names(target->kept, target->n_kept, "Not rolled back, so two releases will run");
        print_names(target->aborts, target->n_aborts, "Rollouts in progress that are aborted");
    }
    fflush(stdout);
}

/* Sets `*path`, for g_free, and adds the selection to the body. Returns the exit code. */
static int select_subject(const struct invocation *call, cJSON *body, char **path)
{
    const char *word = call->arguments[0];
    if (is_rollout_id(word)) {
        if (options.to != NOT_GIVEN || options.only != NULL)
            return command_fail(EXIT_USAGE, "--to and --only require the name of an application");
        *path = api_path("/v1/rollouts/", word, "/rollback");
        return EXIT_DONE;
    }
    int exit_code = resource_find_application(call->api, &word, &(bool){false});
    if (exit_code != EXIT_DONE) return exit_code;
    *path = api_path("/v1/applications/", word, "/rollback");
    if (options.to != NOT_GIVEN) cJSON_AddNumberToObject(body, "to", (double)options.to);
    if (options.only != NULL)
        json_put(body, "only",
                 cJSON_CreateStringArray((const char *const *)options.only,
                                         (int)g_strv_length(options.only)));
    return EXIT_DONE;
}

/* `plan_id` may be NULL. */
static bool post(struct api *api, struct api_request request, bool dry_run, const char *plan_id,
                 struct api_response *response)
{
    g_autoptr(GString) path = g_string_new(request.path);
    if (dry_run) g_string_append(path, "?dry_run");
    if (plan_id != NULL) {
        g_string_append(path, dry_run ? "&if_plan=" : "?if_plan=");
        g_string_append_uri_escaped(path, plan_id, NULL, FALSE);
    }
    request.path = path->str;
    return api_send(api, &request, response);
}

static int bring_back_key(struct api *api, const char *name)
{
    if (options.to != NOT_GIVEN || options.only != NULL || options.if_plan != NULL ||
        options.discard_state || pace_is_given())
        return command_fail(EXIT_USAGE, "the removal of a key is undone without such options; for "
                                        "its earlier versions, see 'brood files restore --help'");
    g_autofree char *worker = NULL;
    int exit_code = workers_path(name, &worker);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *path =
        g_strconcat(worker, "?undo_removal", options.dry_run ? "&dry_run" : NULL, NULL);
    g_auto(api_response) response = {0};
    /* A repetition could undo an earlier removal too. */
    api_send(api, &(struct api_request){.method = "PUT", .path = path, .once = true}, &response);
    message_autofree Brood__ActionResponse *step =
        api_decode(&response, &brood__action_response__descriptor);
    if (step == NULL) return api_fail(&response);
    if (options.dry_run)
        return show_outcome(name, response.body, "can be brought back; this was a dry run");
    if (g_str_equal(step->action, "create"))
        return show_outcome(name, response.body, "brought back");
    if (output_is_for_people())
        printf("%s: it has been created anew since; to return to that data: brood files "
               "restore %s --undo %" PRIu64 "\n",
               name, advice_word(name).text, response.index);
    if (wait_options.no_wait) return show_outcome(name, response.body, "is being brought back");
    fflush(stdout);
    exit_code =
        wait_await(api, &(struct wait){.goal = GOAL_RESTORED,
                                       .name = name,
                                       .since = response.index,
                                       .deadline_ms = wait_deadline(wait_options.timeout_ms)});
    if (exit_code_is_reached(exit_code)) show_outcome(name, response.body, "brought back");
    return exit_code;
}

static int run_rollback(const struct invocation *call)
{
    if (resource_is_worker(call->arguments[0]))
        return bring_back_key(call->api, call->arguments[0]);
    g_autoptr(cJSON) body = NULL;
    g_autofree char *path = NULL;
    int exit_code = rollout_body_new(&body);
    if (exit_code == EXIT_DONE) exit_code = select_subject(call, body, &path);
    if (exit_code != EXIT_DONE) return exit_code;
    if (options.discard_state) cJSON_AddTrueToObject(body, "discard_state");
    g_autofree char *text = cJSON_PrintUnformatted(body);
    struct api_request request = {.method = "POST", .path = path, .body = text};

    g_auto(api_response) response = {0};
    post(call->api, request, true, options.if_plan, &response);
    message_autofree Brood__RollbackResponse *plan =
        api_decode(&response, &brood__rollback_response__descriptor);
    if (plan == NULL) return api_fail(&response);
    if (output_is_for_people()) print_plan(plan);
    g_autofree char *warnings = plan_warnings(plan->plan, plan->n_plan);
    fputs(warnings, stderr);
    if (options.dry_run) {
        if (output_is_for_people()) puts("This was a dry run; nothing has changed.");
        if (global_options.output == OUTPUT_JSON) show_json(response.json);
        return EXIT_DONE;
    }
    /* A rollback that is already under way may end at any moment, so it is only followed. */
    const char *id = plan->rollout;
    if (id != NULL) return rollout_follow_rollback(call->api, id);
    post(call->api, request, false, plan->plan_id, &response);
    message_autofree Brood__RollbackResponse *begun =
        api_decode(&response, &brood__rollback_response__descriptor);
    if (begun == NULL) return api_fail(&response);
    return rollout_follow_rollback(call->api, text_or(begun->rollout, ""));
}

const struct command rollback_command = {
    .name = "rollback",
    .summary = "Return an application to an earlier release",
    .usage = "NAME [--to RELEASE] | ROLLOUT | SERVICE/KEY [OPTION...]",
    .description =
        "Returns a whole application to its previous release that worked, or undoes\n"
        "the release that is in progress. NAME is the application or one of its\n"
        "workloads; 'brood history NAME' lists the releases. The command prints its\n"
        "target and plan, and exits with 0 once that plan has been carried out.\n"
        "Values of secrets, counts set by 'brood scale' and one-off jobs are kept.\n\n"
        "  brood rollback shop --dry-run\n"
        "  brood rollback shop --to 3 --rolling 2 --stable 0\n"
        "  brood rollback shop --only worker\n\n"
        "With ROLLOUT, undoes one apply in every application that it changed.\n"
        "Repeating such a command never goes further back, which suits pipelines.\n\n"
        "  brood rollback shop@9\n\n"
        "With SERVICE/KEY, brings back a key that 'brood rm' has removed. If it was created\n"
        "anew and removed again, a second rollback returns to the data before that.",
    .arguments = {1, 1},
    .options = {rollback_options, pace_options, rollout_wait_options},
    .run = run_rollback,
};
