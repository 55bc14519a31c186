#include "cli/wait/job.h"
#include "cli/wait/log_tail.h"
#include "cli/wait/wait.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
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

/* ---------------------------------------------------------------- its output */

/* An index at which the epoch has ended. From then on, "no output" is final. Returns 0 if the epoch
 * has not ended or no server responds. */
static uint64_t index_of_end(struct api *api, const char *path, uint64_t epoch)
{
    g_auto(api_response) response = {0};
    api_get(api, path, &response);
    if (response.status == 404) return response.index;
    message_autofree Brood__Child *child = api_decode(&response, &brood__child__descriptor);
    if (child == NULL) return 0;
    bool is_over = child->epoch != epoch || child->node == NULL;
    return is_over ? response.index : 0;
}

/* Prints the epoch's output to its end, or until the deadline. The server or the agent may not know
 * a new epoch yet, so "no output" counts only once the epoch is over. */
static void show_output(struct api *api, const struct wait *wait, uint64_t epoch)
{
    int64_t deadline_ms = wait->deadline_ms;
    g_autofree char *path = api_path("/v1/children/", wait->name, "");
    g_autofree char *logs = g_strdup_printf("%s/logs?follow&tail=%d&epoch=%" G_GUINT64_FORMAT, path,
                                            LOG_TAIL_ALL, epoch);
    log_tail_autoclear struct log_tail tail = {0};
    int64_t contact_ms = monotonic_ms(), now_ms = contact_ms;
    uint64_t end_index = 0;
    while (now_ms < deadline_ms && now_ms - contact_ms < LOG_RESUME_LIMIT_MS) {
        g_autofree char *query = log_tail_path(&tail, logs);
        struct api_request request = {.method = "GET", .path = query, .headers = log_tail_headers};
        g_auto(api_response) response = {0};
        if (deadline_ms != INT64_MAX) request.wait_ms = (uint64_t)(deadline_ms - now_ms);
        request.overload_deadline_ms = MIN(deadline_ms, now_ms + API_OVERLOAD_MS);
        api_stream(api, &request, log_tail_feed, &tail, &response);
        if (response.overloaded) {
            fprintf(stderr, "brood: cannot show the job's output: %s\n", response.error);
            return;
        }
        bool none = response.status == 404 || response.status == 409 ||
                    (response.exit_code == EXIT_DONE && !log_tail_has_begun(&tail));
        bool contact = response.begun;
        bool again = response.exit_code == EXIT_NO_SERVER ||
                     (none && (end_index == 0 || response.index < end_index));
        if (none && end_index == 0) end_index = index_of_end(api, path, epoch);
        now_ms = monotonic_ms();
        if (contact || (none && end_index == 0)) contact_ms = now_ms;
        if (!again) return;
        log_tail_begin_again(&tail);
        g_usleep(LOG_RESUME_PAUSE_MS * 1000);
    }
}

/* ---------------------------------------------------------------- its end */

int job_await(struct api *api, const char *name, struct api_response *written, int64_t timeout_ms,
              bool shows_output, bool is_one_off)
{
    message_autofree Brood__Child *child = api_decode(written, &brood__child__descriptor);
    if (child == NULL) return api_fail(written);
    struct wait wait = {.goal = GOAL_COMPLETED,
                        .name = name,
                        .since = written->index,
                        .run = child->run != NULL ? child->run->number : 0,
                        .deadline_ms = wait_deadline(timeout_ms),
                        .on_attempt = shows_output ? show_output : NULL};
    g_auto(api_response) response = {0};
    api_learn_servers(api);
    message_autofree Brood__Verdict *verdict = wait_verdict(api, &wait, &response);
    if (verdict == NULL) return api_fail(&response);
    int exit_code = wait_report(verdict);
    if (is_one_off && verdict->outcome == OUTCOME(UNPLACED)) {
        if (!api_call(api, "POST", "/v1/children/{}/stop", name, NULL, &response))
            return api_fail(&response);
        fprintf(stderr, "%s: the run was cancelled\n", name);
    }
    return verdict->exit_status != 0 ? verdict->exit_status : exit_code;
}
