#include "cli/wait/rollout_wait.h"
#include "cli/command.h"
#include "cli/output/release_text.h"
#include "cli/output/table.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define BAR_WIDTH 20
#define POLL_MS 1000    /* a child's reason may change while its rollout does not */
#define NAMED_MAX 10    /* children that a timeout or a summarized rollout explains */
#define SUMMARY_PARTS 5 /* a summarized rollout gets a line for each such part of its steps */
#define SILENCE_MS                                                                                 \
    60000 /* after which the state is repeated, so that a CI job is seen to be alive */

/* ---------------------------------------------------------------- text */

const char *rollout_state(const Brood__Rollout *rollout)
{
    return text_or(rollout->status_text, "");
}

char *rollout_progress(const Brood__Rollout *rollout)
{
    return g_strdup_printf("%u/%u", rollout->done, rollout->total);
}

/* "NAME: STATE: REASON", without a part that is empty. */
static char *describe(const char *name, const char *state, const char *reason)
{
    g_autofree char *raw = g_strconcat(name, *state != '\0' ? ": " : "", state,
                                       *reason != '\0' ? ": " : "", reason, NULL);
    return text_for_terminal(raw);
}

static void append_output(GString *text, const char *output)
{
    g_auto(GStrv) lines = g_strsplit(output, "\n", -1);
    for (char **line = lines; *line != NULL && (**line != '\0' || line[1] != NULL); line++) {
        g_autofree char *safe = text_for_terminal(g_strchomp(*line));
        g_string_append_printf(text, "  | %s\n", safe);
    }
}

char *rollout_failures(const Brood__Rollout *rollout)
{
    GString *text = g_string_new(NULL);
    EACH_REPEATED (const Brood__FailingChild, child, rollout, failing) {
        const char *node = child->node;
        g_autofree char *who =
            g_strconcat(child->name, " failed", node == NULL ? NULL : " on ", node, NULL);
        g_autofree char *line = describe(who, "", child->reason);
        g_string_append_printf(text, "%s\n", line);
        append_output(text, child->log_tail);
    }
    return g_string_free(text, FALSE);
}

/* ---------------------------------------------------------------- progress */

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

static bool is_under_way(const Brood__RolloutStep *child)
{
    return child->state == BROOD__ROLLOUT_STEP__STATE__STARTING ||
           child->state == BROOD__ROLLOUT_STEP__STATE__WATCHING;
}

/* The child that a step's state and reason describe. */
static const char *step_subject(const Brood__RolloutStep *step)
{
    return text_or(step->surge, text_or(step->name, ""));
}

static bool has_bar(void)
{
    return output_is_for_people() && terminal_has_colours();
}

/* One line that is drawn over and over: "shop@9 [#####-----] 1/2 web-1: starting". */
static void draw_bar(const char *id, const Brood__Rollout *rollout, const char *current)
{
    uint32_t done = rollout->done, total = rollout->total;
    char bar[BAR_WIDTH + 1] = "";
    for (unsigned i = 0; i < BAR_WIDTH; i++)
        bar[i] = (i + 1) * total <= done * BAR_WIDTH ? '#' : '-';
    /* With wrapping off, the terminal cuts the line at its own width. */
    printf("\033[?7l%s [%s] %u/%u %s\033[?7h", id, bar, done, total,
           current != NULL ? current : rollout_state(rollout));
}

struct progress {
    GHashTable *states, *reasons; /* by name, as last printed */
    GHashTable *sampled;          /* the reasons at `sampled_ms` */
    int64_t sampled_ms, head_ms;  /* `head_ms`: when the rollout's state was last printed */
    unsigned explained;           /* the number of lines with a child's reason */
};

static GHashTable *texts_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
}

/* Stores `text`, and returns whether it differs from the one before. */
static bool store_if_changed(GHashTable *texts, const char *name, const char *text)
{
    if (g_strcmp0(g_hash_table_lookup(texts, name), text) == 0) return false;
    g_hash_table_insert(texts, g_strdup(name), g_strdup(text));
    return true;
}

static void print_line(const Brood__Rollout *rollout, const char *line)
{
    g_autofree char *progress = rollout_progress(rollout);
    printf("[%s] %s\n", progress, line);
}

static const char *starting_word(const Brood__RolloutStep *step)
{
    if (step->action == BROOD__ROLLOUT_STEP__ACTION__RELOAD) return "reloading";
    if (step->action == BROOD__ROLLOUT_STEP__ACTION__DELETE) return "removing";
    if (step->action == BROOD__ROLLOUT_STEP__ACTION__RESTART && step->surge == NULL)
        return "restarting";
    return "starting";
}

static const char *step_word(const Brood__RolloutStep *step)
{
    switch (step->state) {
    case BROOD__ROLLOUT_STEP__STATE__STARTING: return starting_word(step);
    case BROOD__ROLLOUT_STEP__STATE__WATCHING: return "ready";
    case BROOD__ROLLOUT_STEP__STATE__DONE:
        if (step->action == BROOD__ROLLOUT_STEP__ACTION__DELETE) return "removed";
        return "done";
    default: return ENUM_TEXT(step, state);
    }
}

static bool is_summarized(const Brood__Rollout *rollout)
{
    return rollout->n_children > WAIT_LISTED_MAX;
}

/* The reason of a summarized rollout may change with each child, so that causes no new line. */
static void show_head(struct progress *progress, const char *id, const Brood__Rollout *rollout)
{
    double share = (double)rollout->done / MAX(rollout->total, 1);
    g_autofree char *head = describe(id, rollout_state(rollout), rollout->reason);
    g_autofree char *stage = g_strdup_printf("%s %d", rollout_state(rollout),
                                             has_bar() ? 0 : (int)(share * SUMMARY_PARTS));
    bool has_changed =
        store_if_changed(progress->states, "", is_summarized(rollout) ? stage : head);
    bool is_overdue = !has_bar() && monotonic_ms() >= progress->head_ms + SILENCE_MS;
    if (!has_changed && !is_overdue) return;
    print_line(rollout, head);
    progress->head_ms = monotonic_ms();
}

static void show_releases(const Brood__Rollout *rollout)
{
    EACH_REPEATED (const Brood__ReleaseLabel, release, rollout, releases) {
        g_autofree char *text = release_text(release);
        printf("%s: release %s\n", release->application, text);
    }
}

/* An ordinary start passes through several reasons. Only one that lasts gets a line. */
static void show_progress(struct progress *progress, const char *id, const Brood__Rollout *rollout,
                          bool goes_on)
{
    g_autofree char *current = NULL;
    bool lists = !is_summarized(rollout);
    bool bar = has_bar(), samples = monotonic_ms() >= progress->sampled_ms + POLL_MS;
    if (bar) fputs("\r\033[K", stdout);
    if (progress->sampled_ms == 0) show_releases(rollout);
    if (progress->sampled_ms == 0 && rollout->rollback_of != NULL)
        printf("%s rolls back %s\n", id, rollout->rollback_of);
    else if (progress->sampled_ms == 0 && rollout->supersedes != NULL)
        printf("%s supersedes %s, which had not finished\n", id, rollout->supersedes);
    if (samples) progress->sampled_ms = monotonic_ms();
    if (goes_on) show_head(progress, id, rollout);
    EACH_REPEATED (const Brood__RolloutStep, child, rollout, children) {
        const char *name = step_subject(child);
        if (child->state == BROOD__ROLLOUT_STEP__STATE__WAITING ||
            child->state == BROOD__ROLLOUT_STEP__STATE__SKIPPED)
            continue;
        bool has_reason = is_under_way(child) && *child->reason != '\0';
        g_autofree char *state = describe(name, step_word(child), "");
        g_autofree char *reason = describe(name, "", child->reason);
        if (bar && is_under_way(child)) {
            if (current == NULL) current = g_strdup(has_reason ? reason : state);
            continue;
        }
        if (lists) {
            if (store_if_changed(progress->states, name, state)) print_line(rollout, state);
        }
        if (!samples) continue;
        bool lasts = !store_if_changed(progress->sampled, name, reason);
        if (!has_reason || !lasts) continue;
        if (!store_if_changed(progress->reasons, name, reason)) continue;
        if (!lists && progress->explained >= NAMED_MAX) continue;
        print_line(rollout, reason);
        progress->explained++;
    }
    if (bar) draw_bar(id, rollout, current);
    fflush(stdout);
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
    append_output(text, response.body);
    fputs(text->str, stderr);
}

/* Prints what each child that is under way waits for, and what it has written. */
static void show_unfinished(struct api *api, const Brood__Rollout *rollout)
{
    unsigned shown = 0;
    EACH_REPEATED (const Brood__RolloutStep, child, rollout, children) {
        if (!is_under_way(child) || shown >= NAMED_MAX) continue;
        shown++;
        g_autofree char *line = describe(step_subject(child), "", child->reason);
        fprintf(stderr, "%s\n", line);
        show_output(api, step_subject(child));
    }
}

static int conclude(struct api *api, const char *id, const Brood__Rollout *rollout,
                    const Brood__Verdict *verdict)
{
    if (outcome_is_reached(verdict->outcome)) {
        g_autofree char *head = describe(id, rollout_state(rollout), rollout->reason);
        if (output_is_for_people()) puts(head);
        for (size_t i = 0; i < verdict->n_notes && output_is_for_people(); i++)
            puts(verdict->notes[i]);
        return wait_report(verdict);
    }
    g_autofree char *failures = rollout_failures(rollout);
    g_autofree char *next = advice_for_paused_rollout(rollout->id, rollout->awaits_promotion);
    bool goes_on = rollout->outcome == OUTCOME(PENDING);
    fflush(stdout);
    fputs(failures, stderr);
    if (goes_on && rollout->superseded_by == NULL) show_unfinished(api, rollout);
    int exit_code = wait_report(verdict);
    if (verdict->failed_child != NULL) show_output(api, verdict->failed_child);
    if (rollout->state == BROOD__ROLLOUT__STATE__PAUSED) fprintf(stderr, "Next: %s\n", next);
    else if (goes_on &&
             (rollout->kind == BROOD__ROLLOUT__KIND__SECRETS || rollout->superseded_by != NULL))
        fprintf(stderr, "Next: brood rollout watch %s\n", id);
    else if (goes_on)
        fprintf(stderr, "Next: brood rollout watch %s, or brood rollback %s\n", id, id);
    return exit_code;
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

/* Reads a rollout into `response` until it is no longer pending, or has ended. If the time is up
 * first, it sets the wait's deadline to that time. */
static void watch(struct api *api, struct wait *wait, const char *id, struct api_response *response)
{
    g_autofree char *path = api_path("/v1/rollouts/", id, "");
    g_autoptr(GHashTable) states = texts_new(), reasons = texts_new(), sampled = texts_new();
    struct progress progress = {.states = states, .reasons = reasons, .sampled = sampled};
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
        if (output_is_for_people()) show_progress(&progress, id, rollout, goes_on);
        if (!goes_on) return;
        /* The default timeout limits only a pause. */
        if (wait->deadline_ms == INT64_MAX &&
            (end_ms == INT64_MAX || rollout->state == BROOD__ROLLOUT__STATE__RUNNING))
            end_ms = wait_deadline((int64_t)goal_timeout_ms(GOAL_DEPLOYED));
        if (monotonic_ms() < end_ms) continue;
        wait->deadline_ms = end_ms;
        return;
    }
}

/* A rollout that has ended is pending for as long as its rollback is. */
static void watch_rollback(struct api *api, struct wait *wait, struct api_response *response)
{
    message_autofree Brood__Rollout *ended = api_decode(response, &brood__rollout__descriptor);
    if (ended == NULL || ended->superseded_by == NULL) return;
    if (ended->outcome != OUTCOME(PENDING) && ended->outcome != OUTCOME(ROLLED_BACK)) return;
    g_auto(api_response) other = {0};
    watch(api, wait, ended->superseded_by, &other);
    api_read(api, "/v1/rollouts/{}", wait->rollout, response);
}

int rollout_await(struct api *api, struct wait wait, cJSON *report)
{
    static const char *const members[] = {"outcome", "detail", "notes", "warnings"};
    g_auto(api_response) response = {0};
    watch(api, &wait, wait.rollout, &response);
    watch_rollback(api, &wait, &response);
    if (has_bar()) fputs("\r\033[K", stdout);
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
    return conclude(api, wait.rollout, rollout, verdict);
}
