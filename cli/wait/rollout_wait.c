#include "cli/wait/rollout_wait.h"
#include "cli/command.h"
#include "cli/output/field_text.h"
#include "cli/wait/rollout_log.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define POLL_MS 1000 /* a child's reason and a job's output change while the rollout does not */
#define NAMED_MAX 10 /* children that a timeout explains */

/* ---------------------------------------------------------------- text */

const char *rollout_state(const Brood__Rollout *rollout)
{
    return text_or(rollout->status_text, "");
}

char *rollout_progress(const Brood__Rollout *rollout)
{
    return g_strdup_printf("%u/%u", rollout->done, rollout->total);
}

/* ---------------------------------------------------------------- interrupts */

static char *interrupt_message;

static void on_interrupt(int number)
{
    ssize_t written = write(STDERR_FILENO, interrupt_message, strlen(interrupt_message));
    (void)written;
    raise(number); /* now with the default action, so that a calling shell stops too */
}

void rollout_catch_interrupts(const char *ids)
{
    static const int signals[] = {SIGINT, SIGTERM};
    struct sigaction action = {.sa_handler = on_interrupt, .sa_flags = (int)SA_RESETHAND}, before;
    char *previous = interrupt_message;
    interrupt_message = g_strdup_printf(
        "\nbrood: the rollout continues; to keep watching: brood rollout watch %s\n", ids);
    g_free(previous); /* now that the handler cannot see it */
    for (size_t i = 0; i < G_N_ELEMENTS(signals); i++) {
        sigaction(signals[i], NULL, &before);
        if (before.sa_handler != SIG_IGN) sigaction(signals[i], &action, NULL);
    }
}

/* ---------------------------------------------------------------- the end */

static void show_output(struct api *api, const char *name)
{
    g_autofree char *path = api_path("/v1/children/", name, "/logs?tail=20");
    g_autoptr(GString) text = g_string_new(NULL);
    g_auto(api_response) response = {0};
    if (!api_send(api, &(struct api_request){.method = "GET", .path = path, .once = true},
                  &response))
        return;
    rollout_log_append_output(text, response.body);
    fputs(text->str, stderr);
}

/* Prints what each child that is under way waits for, and what it has written. */
static void show_unfinished(struct api *api, const Brood__Rollout *rollout)
{
    unsigned shown = 0;
    EACH_REPEATED (const Brood__RolloutStep, child, rollout, children) {
        bool is_under_way = child->state == BROOD__ROLLOUT_STEP__STATE__STARTING ||
                            child->state == BROOD__ROLLOUT_STEP__STATE__WATCHING;
        if (!is_under_way || shown >= NAMED_MAX) continue;
        shown++;
        const char *name = text_or(child->surge, text_or(child->name, ""));
        g_autofree char *line = rollout_log_line(name, "", child->reason);
        fprintf(stderr, "%s\n", line);
        if (!child->has_job_epoch || !output_is_for_people()) show_output(api, name);
    }
}

/* The output of a job that has failed after its rollout, unless the log has it. */
static void show_failed_job(struct api *api, const Brood__Rollout *rollout, const char *name)
{
    EACH_REPEATED (const Brood__RolloutStep, step, rollout, children) {
        bool is_logged =
            output_is_for_people() && step->has_job_epoch && rollout->n_children <= WAIT_LISTED_MAX;
        if (is_logged && g_strcmp0(step->name, name) == 0) return;
    }
    show_output(api, name);
}

static int conclude_reached(const struct wait *wait, const Brood__Rollout *rollout,
                            const Brood__Verdict *verdict)
{
    if (!output_is_for_people()) return wait_report(verdict);
    EACH_REPEATED (const char, note, verdict, notes)
        puts(note);
    fflush(stdout);
    int exit_code = wait_report(verdict);
    g_autoptr(GString) output = g_string_new(NULL);
    EACH_REPEATED (const Brood__FailingChild, key, rollout, failed_keys)
        rollout_log_append_output(output, key->log_tail);
    fputs(output->str, stderr);
    if (exit_code != EXIT_DONE) return exit_code; /* that was the line with the result */
    g_autofree char *line = rollout_log_line(rollout->id, rollout_state(rollout), rollout->reason);
    bool is_repeated = rollout->modify_index < wait->shown_index;
    printf("%s%s\n", line, is_repeated ? " earlier, and is unchanged" : "");
    wait_print_urls(verdict);
    return exit_code;
}

/* The line with the result comes last, apart from the URLs. */
static int conclude(struct api *api, const struct wait *wait, const Brood__Rollout *rollout,
                    const Brood__Verdict *verdict)
{
    if (outcome_is_reached(verdict->outcome)) return conclude_reached(wait, rollout, verdict);
    const char *id = wait->rollout;
    g_autofree char *next = advice_for_paused_rollout(rollout->id, rollout->awaits_promotion);
    bool goes_on = rollout->outcome == OUTCOME(PENDING);
    if (goes_on && rollout->superseded_by == NULL) show_unfinished(api, rollout);
    if (verdict->failed_child != NULL) show_failed_job(api, rollout, verdict->failed_child);
    if (rollout->state == BROOD__ROLLOUT__STATE__PAUSED) fprintf(stderr, "Next: %s\n", next);
    else if (goes_on && rollout->superseded_by != NULL)
        fprintf(stderr, "Next: brood rollout watch %s\n", id);
    else if (goes_on)
        fprintf(stderr, "Next: brood rollout watch %s, or brood rollback %s\n", id, id);
    return wait_report(verdict);
}

static int fail_to_read(const char *id, const struct api_response *response)
{
    if (response->exit_code == EXIT_NO_SERVER) {
        return command_fail(
            EXIT_NO_SERVER,
            "%s; the rollout may still be in progress; run 'brood rollout watch %s'",
            response->error, id);
    }
    if (response->status != 401 || !response->follows_write) return api_fail(response);
    return command_fail(
        EXIT_TIMED_OUT,
        "the change was accepted as %s, but cannot be watched any longer: %s\n"
        "A rollout pauses before its next step once its token expires or is revoked.\n"
        "With a valid token, run 'brood rollout show %s'. If the rollout is paused, run 'brood "
        "rollout resume %s'",
        id, response->error, id, id);
}

/* Reads a rollout into `response` until it is no longer pending, or has ended, and until its jobs
 * have ended if that is the goal. If the time is up first, it sets the wait's deadline to that
 * time. */
static void watch(struct api *api, struct wait *wait, const char *id, int64_t begun_ms,
                  struct api_response *response)
{
    g_autofree char *path = api_path("/v1/rollouts/", id, "");
    g_autoptr(rollout_log_scope) log = rollout_log_new(api, begun_ms, wait->shown_index);
    for (int64_t end_ms = wait->deadline_ms;;) {
        int64_t left_ms = end_ms - monotonic_ms();
        struct api_request request = {.method = "GET",
                                      .outlasts_outage = true,
                                      .wait_ms = (uint64_t)CLAMP(left_ms, 1, POLL_MS)};
        g_autofree char *query =
            g_strdup_printf("%s?index=%" G_GUINT64_FORMAT "&wait_ms=%" G_GUINT64_FORMAT, path,
                            response->index, request.wait_ms);
        request.path = query;
        api_send(api, &request, response);
        message_autofree Brood__Rollout *rollout =
            api_decode(response, &brood__rollout__descriptor);
        if (rollout == NULL) return;
        bool goes_on = rollout->outcome == OUTCOME(PENDING) && !rollout->has_ended_at;
        bool awaits_jobs = wait->goal == GOAL_COMPLETED && outcome_is_reached(rollout->outcome);
        /* The default timeout limits only a pause. */
        if (wait->deadline_ms == INT64_MAX && (end_ms == INT64_MAX || awaits_jobs ||
                                               rollout->state == BROOD__ROLLOUT__STATE__RUNNING))
            end_ms = wait_deadline((int64_t)goal_timeout_ms(GOAL_DEPLOYED));
        bool is_late = monotonic_ms() >= end_ms;
        rollout_log_update(log, rollout, (goes_on || awaits_jobs) && !is_late);
        if (!goes_on && !(awaits_jobs && rollout_log_follows_job(log, rollout))) return;
        if (!is_late) continue;
        wait->deadline_ms = end_ms;
        return;
    }
}

/* A rollout that has ended is pending for as long as its rollback is. */
static void watch_rollback(struct api *api, struct wait *wait, int64_t begun_ms,
                           struct api_response *response)
{
    message_autofree Brood__Rollout *ended = api_decode(response, &brood__rollout__descriptor);
    if (ended == NULL || ended->superseded_by == NULL) return;
    if (ended->outcome != OUTCOME(PENDING) && ended->outcome != OUTCOME(ROLLED_BACK)) return;
    g_auto(api_response) other = {0};
    watch(api, wait, ended->superseded_by, begun_ms, &other);
    api_read(api, "/v1/rollouts/{}", wait->rollout, response);
}

int rollout_await(struct api *api, struct wait wait, cJSON *report)
{
    static const char *const members[] = {"outcome", "detail", "notes", "warnings", "urls"};
    g_auto(api_response) response = {0};
    int64_t begun_ms = monotonic_ms();
    watch(api, &wait, wait.rollout, begun_ms, &response);
    watch_rollback(api, &wait, begun_ms, &response);
    message_autofree Brood__Rollout *rollout = api_decode(&response, &brood__rollout__descriptor);
    if (rollout == NULL) return fail_to_read(wait.rollout, &response);
    json_put(report, "result", g_steal_pointer(&response.json));
    const char *service = g_steal_pointer(&wait.name);
    message_autofree Brood__Verdict *verdict = wait_verdict(api, &wait, &response);
    if (verdict == NULL) return fail_to_read(wait.rollout, &response);
    g_autoptr(cJSON) json = json_encode(&verdict->base);
    for (size_t i = 0; i < G_N_ELEMENTS(members); i++)
        json_put(report, members[i], cJSON_DetachItemFromObject(json, members[i]));
    if (service != NULL && outcome_is_reached(verdict->outcome)) return wait_report(verdict);
    return conclude(api, &wait, rollout, verdict);
}
