/* rollouts: list, show, watch, pause, resume, abort; promote. */
#include "cli/command.h"
#include "cli/output/release_text.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/rollout_request.h"
#include "cli/wait/rollout_log.h"
#include "cli/wait/rollout_wait.h"
#include "cli/wait/wait.h"
#include <stdio.h>

static struct {
    char *application;
} options;

static const struct cli_option filter_options[] = {
    {"application", 0, OPTION_TEXT(&options.application, "NAME"), "Filter by application"},
    {0},
};

static const struct cli_option watch_options[] = {
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms),
     "Maximum time to wait (default: until the rollout's deadline)"},
    {0},
};

/* ---------------------------------------------------------------- reading */

/* Appends the ids of the rollouts in progress that concern `name`. If there is none, appends
 * the id of the latest one. Returns the exit code. */
static int add_rollouts(struct api *api, const char *name, GPtrArray *ids)
{
    g_autofree char *path = api_path("/v1/rollouts?about=", name, "");
    g_auto(api_response) list = {0};
    g_autoptr(GPtrArray) rollouts = pages_get(api, path, &brood__rollout__descriptor, &list);
    if (rollouts == NULL) return api_fail(&list);
    const Brood__Rollout *latest = rollouts->len > 0 ? rollouts->pdata[0] : NULL;
    guint before = ids->len;
    EACH_POINTER (const Brood__Rollout, item, rollouts)
        if (item->state == BROOD__ROLLOUT__STATE__RUNNING ||
            item->state == BROOD__ROLLOUT__STATE__PAUSED)
            g_ptr_array_add(ids, g_strdup(item->id));
    if (ids->len == before && latest != NULL) g_ptr_array_add(ids, g_strdup(latest->id));
    if (ids->len > before) return EXIT_DONE;
    if (!api_read(api, "/v1/resolve?about={}", name, &list)) return api_fail(&list);
    return command_fail(EXIT_CONFLICT, "'%s' has no rollout in progress", name);
}

/* Sets `*ids`, for g_strfreev, to the rollouts that the arguments mean. Returns the exit code. */
static int find_rollouts(const struct invocation *call, char ***ids)
{
    GPtrArray *found = g_ptr_array_new();
    int exit_code = EXIT_DONE;
    for (char **name = call->arguments; *name != NULL && exit_code == EXIT_DONE; name++)
        if (is_rollout_id(*name)) g_ptr_array_add(found, g_strdup(*name));
        else exit_code = add_rollouts(call->api, *name, found);
    g_ptr_array_add(found, NULL);
    *ids = (char **)g_ptr_array_free(found, FALSE);
    return exit_code;
}

static void cell_rollout_state(struct table *table, const Brood__Rollout *rollout)
{
    bool goes_on =
        rollout->outcome == OUTCOME(PENDING) || rollout->outcome == OUTCOME(AWAITS_PROMOTION);
    unsigned colour = goes_on ? 33 : 31;
    if (rollout->outcome == OUTCOME(SUCCEEDED)) colour = 32;
    table_add_coloured(table, rollout_state(rollout), colour);
}

static void cell_progress(struct table *table, const Brood__Rollout *rollout)
{
    g_autofree char *progress = rollout_progress(rollout);
    table_add(table, progress);
}

static void add_rollout_row(struct table *table, const void *item)
{
    const Brood__Rollout *rollout = item;
    table_add(table, rollout->id);
    table_add(table, ENUM_TEXT(rollout, kind));
    cell_rollout_state(table, rollout);
    cell_progress(table, rollout);
    cell_age(table, rollout->created_at);
    table_add(table, rollout->application);
    cell_author(table, rollout->by, rollout->caller);
    cell_release_numbers(table, rollout->releases, rollout->n_releases);
    cell_commit(table, rollout->git_sha);
    cell_first_line(table, rollout->message);
    table_add(table, rollout->reason);
}

static const struct columns rollout_columns = {
    .type = &brood__rollout__descriptor,
    .headings = {"ID", "KIND", "STATE", "DONE", "AGE", "APPLICATION", "BY", "RELEASE", "COMMIT",
                 "MESSAGE", "REASON"},
    .add_row = add_rollout_row,
};

static void cell_step_action(struct table *table, const Brood__RolloutStep *step)
{
    g_autofree char *action = g_strdup(ENUM_TEXT(step, action));
    table_add(table, action);
}

static void add_step_row(struct table *table, const void *item)
{
    const Brood__RolloutStep *step = item;
    table_add(table, step->name);
    cell_step_action(table, step);
    table_add(table, ENUM_TEXT(step, state));
    table_add(table, step->reason);
}

static const struct columns step_columns = {
    .type = &brood__rollout_step__descriptor,
    .headings = {"NAME", "ACTION", "STATE", "REASON"},
    .add_row = add_step_row,
};

static void print_details(const Brood__Rollout *rollout)
{
    show_rows(&rollout_columns, &rollout, 1);
    putchar('\n');
    show_rows(&step_columns, rollout->children, rollout->n_children);
    g_autofree char *failures = rollout_failures(rollout);
    if (*failures != '\0') printf("\n%s", failures);
    if (rollout->n_data > 0) putchar('\n');
    EACH_REPEATED (const Brood__ReleaseData, data, rollout, data) {
        EACH_REPEATED (const char, message, data, messages) {
            g_autofree char *text = text_for_terminal(message);
            puts(text);
        }
    }
}

static int run_rollouts(const struct invocation *call)
{
    const struct api_filter filters[] = {{"application", options.application}, {0}};
    g_autofree char *path = api_list_path("/v1/rollouts", filters);
    if (call->count == 0)
        return show_list(call->api, &(struct listing){.path = path, .columns = &rollout_columns});
    g_auto(api_response) response = {0};
    g_auto(GStrv) ids = NULL;
    int exit_code = find_rollouts(call, &ids);
    if (exit_code != EXIT_DONE) return exit_code;
    message_autofree Brood__Rollout *rollout =
        api_fetch(call->api, "/v1/rollouts/{}", ids[0], &brood__rollout__descriptor, &response);
    if (rollout == NULL) return api_fail(&response);
    if (output_is_for_people()) print_details(rollout);
    rollout_print_for_scripts(rollout->id, response.json);
    return EXIT_DONE;
}

const struct command rollouts_command = {
    .name = "rollout ls",
    .summary = "List the rollouts",
    .usage = "[OPTION...]",
    .description = "Lists the rollouts, newest first.",
    .run = run_rollouts,
    .options = {filter_options},
};

const struct command rollouts_show_command = {
    .name = "rollout show",
    .summary = "Show a rollout and its children",
    .usage = "ROLLOUT [OPTION...]",
    .description = "Shows a rollout, its children, and the last output of those that have failed.",
    .arguments = {1, 1},
    .run = run_rollouts,
};

/* ---------------------------------------------------------------- steering */

static int run_rollouts_watch(const struct invocation *call)
{
    g_auto(GStrv) ids = NULL;
    int exit_code = find_rollouts(call, &ids);
    if (exit_code == EXIT_DONE) return rollout_watch(call->api, ids);
    return exit_code;
}

const struct command rollouts_watch_command = {
    .name = "rollout watch",
    .summary = "Follow a rollout until it finishes",
    .usage = "ROLLOUT|NAME... [OPTION...]",
    .description = "Follows a rollout until it finishes, with the same exit codes as\n"
                   "'brood apply'. The NAME of a workload or application means its rollouts in\n"
                   "progress, or else its latest one.",
    .arguments = {1, UNLIMITED},
    .options = {watch_options},
    .run = run_rollouts_watch,
};

#define NAME_TEXT "\n\nThe NAME of an application or workload means its release in progress."

/* `data` is the end of the path. Only a rollout that continues can be waited for. */
static int run_steer(const struct invocation *call)
{
    bool continues = call->command->options[0] == rollout_wait_options;
    return rollout_steer(call->api, call->arguments, call->command->data,
                         continues && !wait_options.no_wait);
}

const struct command rollouts_pause_command = {
    .name = "rollout pause",
    .summary = "Pause a rollout",
    .usage = "ROLLOUT|NAME... [OPTION...]",
    .description = "Pauses a rollout. No more children are replaced until the rollout is\n"
                   "resumed." NAME_TEXT,
    .arguments = {1, UNLIMITED},
    .run = run_steer,
    .data = "/pause",
};

const struct command rollouts_resume_command = {
    .name = "rollout resume",
    .summary = "Resume a paused rollout",
    .usage = "ROLLOUT|NAME... [OPTION...]",
    .description = "Resumes a paused rollout and waits for it, with the same exit codes as\n"
                   "'brood apply'." NAME_TEXT,
    .arguments = {1, UNLIMITED},
    .options = {rollout_wait_options},
    .run = run_steer,
    .data = "/resume",
};

const struct command rollouts_abort_command = {
    .name = "rollout abort",
    .summary = "Abort a rollout without rolling it back",
    .usage = "ROLLOUT|NAME... [OPTION...]",
    .description =
        "Aborts a rollout without rolling it back. Each child keeps its current spec." NAME_TEXT,
    .arguments = {1, UNLIMITED},
    .run = run_steer,
    .data = "/abort",
};

const struct command promote_command = {
    .name = "rollout promote",
    .summary = "Approve the canary replicas and continue the rollout",
    .usage = "ROLLOUT|NAME [OPTION...]",
    .description = "Rolls out the new release to the remaining replicas and waits, with the\n"
                   "same exit codes as 'brood apply'. To reject the canaries, use\n"
                   "'brood rollback'." NAME_TEXT "\n\n"
                   "  brood apply -f deploy --canary 1   # exits with 12\n"
                   "  brood rollout promote web",
    .arguments = {1, 1},
    .options = {rollout_wait_options},
    .run = run_steer,
    .data = "/promote",
};
