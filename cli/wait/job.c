#include "cli/wait/job.h"
#include "cli/command.h"
#include "cli/wait/log_follower.h"
#include "cli/wait/wait.h"
#include "lib/base/error.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"
#include <stdio.h>
#include <string.h>

bool job_parse_wait(const struct cli_option *option, const char *text, GError **error)
{
    enum wait_option *wait = option->value.target;
    if (text == NULL) *wait = *wait == UNTIL_NOT_GIVEN ? UNTIL_DEFAULT : *wait;
    else if (strcmp(text, "running") == 0) *wait = UNTIL_RUNNING;
    else if (strcmp(text, "completed") == 0) *wait = UNTIL_COMPLETED;
    else
        return error_set(error, ERROR_INVALID,
                         "the value of --wait must be 'running' or 'completed'");
    return true;
}

int job_exit_code(const cJSON *run)
{
    if (json_is(run, "state", "pending") || json_is(run, "state", "running")) return -1;
    const cJSON *exit = json_member(run, "exit");
    int signal = signal_from_name(json_string(exit, "signal"));
    if (signal != 0) return 128 + signal;
    int code = (int)json_number(exit, "code");
    if (code != 0 || json_is(run, "state", "succeeded")) return code;
    return json_is(run, "state", "failed") ? EXIT_FAILED : EXIT_CONFLICT;
}

bool job_get_run(struct api *api, const char *name, uint64_t number, struct api_response *response)
{
    g_autofree char *runs = api_path("/v1/children/", name, "/runs");
    g_autofree char *path = g_strdup_printf("%s?run=%" G_GUINT64_FORMAT, runs, number);
    return api_get(api, path, response);
}

/* ---------------------------------------------------------------- its output */

/* An index at which the epoch has ended. From then on, "no output" is final. Returns 0 if the epoch
 * has not ended or no server responds. */
static uint64_t index_of_end(struct api *api, const char *path, uint64_t epoch)
{
    g_auto(api_response) response = {0};
    bool responded = api_get(api, path, &response) || response.status == 404;
    bool is_over = (uint64_t)json_number(response.json, "epoch") != epoch ||
                   json_string(response.json, "node") == NULL;
    return responded && is_over ? response.index : 0;
}

/* Prints the epoch's output to its end, or until the deadline. The server or the agent may not know
 * a new epoch yet, so "no output" counts only once the epoch is over. */
static void show_output(struct api *api, const char *path, uint64_t epoch, int64_t deadline_ms)
{
    g_autofree char *logs =
        g_strdup_printf("%s/logs?tail=%d&epoch=%" G_GUINT64_FORMAT, path, LOG_TAIL_ALL, epoch);
    struct log_follower follower = {0};
    int64_t contact_ms = monotonic_ms(), now_ms = contact_ms;
    uint64_t end_index = 0;
    while (now_ms < deadline_ms && now_ms - contact_ms < LOG_RESUME_LIMIT_MS) {
        g_autofree char *query = log_follower_path(&follower, logs);
        struct api_request request = {
            .method = "GET", .path = query, .headers = log_follower_headers};
        g_auto(api_response) response = {0};
        if (deadline_ms != INT64_MAX) request.wait_ms = (uint64_t)(deadline_ms - now_ms);
        api_stream(api, &request, log_follower_feed, &follower, &response);
        bool none = response.status == 404 || response.status == 409 ||
                    (response.exit_code == EXIT_DONE && !log_follower_has_begun(&follower));
        bool contact = response.begun;
        bool again = response.exit_code == EXIT_NO_SERVER ||
                     (none && (end_index == 0 || response.index < end_index));
        if (none && end_index == 0) end_index = index_of_end(api, path, epoch);
        now_ms = monotonic_ms();
        if (contact || (none && end_index == 0)) contact_ms = now_ms;
        if (!again) return;
        log_follower_begin_again(&follower);
        g_usleep(LOG_RESUME_PAUSE_MS * 1000);
    }
}

/* ---------------------------------------------------------------- its end */

struct job_watch {
    struct job job;
    uint64_t epoch; /* whose output has been shown */
    int64_t deadline_ms, place_deadline_ms;
    bool is_stale; /* much may have happened since the child was read */
};

static int conclude(const struct job *job, const cJSON *run)
{
    int code = job_exit_code(run);
    if (code <= EXIT_DONE) return code;
    if (job->failure_code != 0) {
        if (json_is(run, "state", "succeeded")) return EXIT_DONE;
        code = job->failure_code;
    }
    const char *reason = json_string_or_empty(run, "reason");
    return command_fail((enum exit_code)code, "run %.0f of %s %s%s%s", json_number(run, "number"),
                        job->name, json_string_or_empty(run, "state"), *reason != '\0' ? ": " : "",
                        reason);
}

/* Like the next two, returns -1 if the run is to be waited for. */
static int check_deadlines(const struct job_watch *watch, const cJSON *child)
{
    int64_t now_ms = monotonic_ms();
    bool unplaced = wait_is_unplaced(child) && now_ms >= watch->place_deadline_ms;
    if (!unplaced && now_ms < watch->deadline_ms) return -1;
    g_autofree char *state = wait_describe(watch->job.name, child);
    return command_fail(unplaced ? EXIT_NOT_PLACED : EXIT_TIMED_OUT, "timed out: %s", state);
}

static int follow_run(struct api *api, struct job_watch *watch, const char *path, const cJSON *run)
{
    uint64_t epoch = (uint64_t)json_number(run, "epoch");
    if (epoch > watch->epoch) {
        watch->epoch = epoch;
        watch->place_deadline_ms = INT64_MAX;
        watch->is_stale = watch->job.shows_output;
    }
    if (!watch->is_stale) return conclude(&watch->job, run);
    show_output(api, path, epoch, watch->deadline_ms);
    return -1;
}

static int follow_child(struct api *api, struct job_watch *watch, const char *path,
                        const cJSON *child)
{
    struct job *job = &watch->job;
    const cJSON *run = json_member(child, "run");
    uint64_t newest = (uint64_t)json_number(run, "number");
    uint64_t create_index = (uint64_t)json_number(child, "create_index");
    if (job->run == 0) {
        if (json_number(child, "running_generation") != 0) return -1;
        if (newest == 0) return command_fail(EXIT_CONFLICT, "%s has not run yet", job->name);
        job->run = newest;
        job->create_index = create_index;
    }
    if (create_index != job->create_index)
        return command_fail(EXIT_NOT_FOUND, "%s was removed", job->name);
    if (newest == job->run) return follow_run(api, watch, path, run);
    g_auto(api_response) own = {0};
    if (job_get_run(api, job->name, job->run, &own)) return follow_run(api, watch, path, own.json);
    if (own.exit_code != EXIT_NO_SERVER) return api_fail(&own);
    watch->is_stale = true;
    return -1;
}

int job_await(struct api *api, const struct job *job, struct api_response *response)
{
    int64_t now_ms = monotonic_ms(), contact_ms = now_ms;
    g_autofree char *path = api_path("/v1/children/", job->name, "");
    struct job_watch watch = {
        .job = *job, .deadline_ms = INT64_MAX, .place_deadline_ms = now_ms + WAIT_PLACE_MS};
    if (job->timeout_ms != INT64_MAX) watch.deadline_ms = now_ms + job->timeout_ms;
    int exit_code = -1;
    api_learn_servers(api);
    for (uint64_t index = 0; exit_code < 0; now_ms = monotonic_ms()) {
        bool unplaced = index != 0 && wait_is_unplaced(response->json);
        int64_t limit_ms =
            unplaced ? MIN(watch.deadline_ms, watch.place_deadline_ms) : watch.deadline_ms;
        if (!wait_for_change(api, path, index, limit_ms, response) || response->status == 404) {
            if (response->exit_code != EXIT_NO_SERVER || now_ms - contact_ms >= LOG_RESUME_LIMIT_MS)
                return api_fail(response);
            g_usleep(LOG_RESUME_PAUSE_MS * 1000);
            continue;
        }
        contact_ms = monotonic_ms();
        watch.is_stale = false;
        exit_code = follow_child(api, &watch, path, response->json);
        if (exit_code < 0 && !watch.is_stale) exit_code = check_deadlines(&watch, response->json);
        index = watch.is_stale ? 0 : response->index;
    }
    return exit_code;
}
