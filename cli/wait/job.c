#include "cli/wait/job.h"
#include "base/error.h"
#include "cli/command.h"
#include "cli/wait/log_follower.h"
#include "cli/wait/wait.h"
#include "model/spec/signals.h"
#include "model/spec/spec.h"
#include <stdio.h>
#include <string.h>

bool job_parse_wait(const struct cli_option *option, const char *text, GError **error)
{
    enum wait_option *wait = option->value.target;
    if (text == NULL) *wait = *wait == UNTIL_NOT_GIVEN ? UNTIL_DEFAULT : *wait;
    else if (strcmp(text, "running") == 0) *wait = UNTIL_RUNNING;
    else if (strcmp(text, "completed") == 0) *wait = UNTIL_COMPLETED;
    else return error_set(error, ERROR_INVALID, "--wait= takes 'running' or 'completed'");
    return true;
}

static bool is_over(const cJSON *child)
{
    return json_is(child, "state", "completed") || json_is(child, "state", "failed") ||
           json_is(child, "state", "stopped");
}

bool job_epoch_is_over(const cJSON *child, uint64_t epoch)
{
    return (uint64_t)json_number(child, "epoch") != epoch || is_over(child) ||
           json_is(child, "state", "backoff") || json_is(child, "state", "pending");
}

const char *job_last_end(const cJSON *child)
{
    return json_string(json_member(child, "last_exit"), "at");
}

int job_exit_code(const cJSON *child, const char *before)
{
    const cJSON *last = json_member(child, "last_exit");
    if (job_last_end(child) == NULL || g_strcmp0(job_last_end(child), before) == 0) return -1;
    int signal = signal_from_name(json_string(last, "signal"));
    if (signal != 0) return 128 + signal;
    int code = (int)json_number(last, "code");
    if (code != 0) return code;
    /* An operator or a failed check stopped it, so its exit code 0 does not mean success. */
    if (json_is(child, "state", "stopped")) return EXIT_CONFLICT;
    return json_is(child, "state", "failed") ? EXIT_FAILED : EXIT_DONE;
}

/* ---------------------------------------------------------------- its output */

/* An index at which the epoch is over: from then on, "no output" is final. 0: it is not over, or no
 * server responds. */
static uint64_t index_of_end(struct api *api, const char *path, uint64_t epoch)
{
    g_auto(api_response) response = {0};
    bool responded = api_get(api, path, &response) || response.status == 404;
    uint64_t index = responded && job_epoch_is_over(response.json, epoch) ? response.index : 0;
    return index;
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
        struct api_request request = {.method = "GET", .path = query};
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

static int conclude(const struct job *job, const cJSON *child)
{
    int code = job_exit_code(child, job->former_end);
    g_autofree char *state = wait_describe(job->name, child);
    if (code == EXIT_DONE) return code;
    if (code < 0) code = json_is(child, "state", "stopped") ? EXIT_CONFLICT : EXIT_FAILED;
    return command_fail((enum exit_code)code, "%s", state);
}

struct job_watch {
    const struct job *job;
    uint64_t epoch; /* whose output has been shown, or that was there before */
    int64_t deadline_ms, place_deadline_ms;
};

/* Has another process of it been begun since the last poll, on whichever node? */
static bool has_begun(struct job_watch *watch, const cJSON *child)
{
    uint64_t epoch = (uint64_t)json_number(child, "epoch");
    if (epoch <= watch->epoch || json_is(child, "state", "pending")) return false;
    watch->epoch = epoch;
    watch->place_deadline_ms = INT64_MAX;
    return true;
}

/* -1: it has not ended, and is to be waited for. */
static int judge(const struct job_watch *watch, const cJSON *child)
{
    int64_t now_ms = monotonic_ms();
    if (is_over(child)) return conclude(watch->job, child);
    bool unplaced = wait_is_unplaced(child) && now_ms >= watch->place_deadline_ms;
    if (!unplaced && now_ms < watch->deadline_ms) return -1;
    g_autofree char *state = wait_describe(watch->job->name, child);
    return command_fail(unplaced ? EXIT_NOT_PLACED : EXIT_TIMED_OUT, "timed out: %s", state);
}

int job_await(struct api *api, const struct job *job, struct api_response *response)
{
    int64_t now_ms = monotonic_ms(), contact_ms = now_ms;
    g_autofree char *path = api_path("/v1/children/", job->name, "");
    struct job_watch watch = {.job = job,
                              .epoch = job->former_epoch,
                              .deadline_ms = INT64_MAX,
                              .place_deadline_ms = now_ms + WAIT_PLACE_MS};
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
        index = response->index;
        if (has_begun(&watch, response->json) && job->shows_output) {
            show_output(api, path, watch.epoch, watch.deadline_ms);
            index = 0; /* much may have happened meanwhile */
        } else {
            exit_code = judge(&watch, response->json);
        }
    }
    return exit_code;
}
