/* trigger, pause, resume: requests to a job that has a schedule. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/wait/job.h"
#include "cli/wait/wait.h"

static struct {
    bool wait, attach;
    int64_t timeout_ms;
} options = {.timeout_ms = -1};

static const struct cli_option trigger_options[] = {
    {"wait", 'w', OPTION_FLAG(&options.wait), "Wait for the run, and exit with its exit code"},
    {"attach", 'a', OPTION_FLAG(&options.attach), "Like --wait, but also print the run's output"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait (default: no limit)"},
    {0},
};

static bool post(const struct invocation *call, const char *suffix, struct api_response *response)
{
    g_autofree char *path = api_path("/v1/children/", call->arguments[0], suffix);
    return api_send(call->api, &(struct api_request){.method = "POST", .path = path}, response);
}

static int run_trigger(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    if (!post(call, "/trigger", &response)) return api_fail(&response);
    const char *name = call->arguments[0];
    message_autofree Brood__Child *job = api_decode(&response, &brood__child__descriptor);
    if (job == NULL) return api_fail(&response);
    uint64_t run = job->run != NULL ? job->run->number : 0;
    if (options.wait || options.attach) {
        int exit_code =
            job_await(call->api, name, &response, options.timeout_ms, options.attach, false);
        if (exit_code != EXIT_DONE || options.attach) return exit_code;
        g_autofree char *path = api_path("/v1/children/", name, "");
        wait_refresh(call->api, path, &response);
    }
    g_autofree char *outcome = g_strdup_printf("run %" G_GUINT64_FORMAT " %s", run,
                                               options.wait ? "has succeeded" : "was triggered");
    return show_outcome(name, response.body, outcome);
}

const struct command trigger_command = {
    .name = "job trigger",
    .summary = "Run a scheduled job now",
    .usage = "NAME [OPTION...]",
    .description = "Starts a run of a scheduled job, even if its schedule is paused. If a run is\n"
                   "in progress, the job's overlap policy applies.",
    .arguments = {1, 1},
    .options = {trigger_options},
    .run = run_trigger,
};

static int run_pause(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    if (!post(call, "/pause", &response)) return api_fail(&response);
    return show_outcome(call->arguments[0], response.body, "paused");
}

const struct command pause_command = {
    .name = "job pause",
    .summary = "Pause the schedule of a job",
    .usage = "NAME",
    .description =
        "Skips the job's scheduled runs until you run 'brood job resume'. A run that is in\n"
        "progress continues.",
    .arguments = {1, 1},
    .run = run_pause,
};

static int run_resume(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    if (!post(call, "/resume", &response)) return api_fail(&response);
    message_autofree Brood__Child *job = api_decode(&response, &brood__child__descriptor);
    if (job == NULL) return api_fail(&response);
    return show_outcome(call->arguments[0], response.body,
                        g_strcmp0(job->desired, "stopped") == 0
                            ? "resumed, but the job stays stopped until you run 'brood start'"
                            : "resumed");
}

const struct command resume_command = {
    .name = "job resume",
    .summary = "Resume the schedule of a job",
    .usage = "NAME",
    .description = "The job runs again at its next due time. Skipped runs are not run later.\n\n"
                   "An incorrect clock can leave a job's next due time far in the future. If the\n"
                   "schedule is not paused, this command recalculates that due time from the\n"
                   "current time.",
    .arguments = {1, 1},
    .run = run_resume,
};
