#include "cli/wait/rollout_wait.h"
#include "cli/command.h"
#include "cli/output/table.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define BAR_WIDTH 20
#define POLL_MS 1000    /* a child's reason may change while its deployment does not */
#define NAMED_MAX 10    /* children that a timeout or a summarized rollout explains */
#define SUMMARY_PARTS 5 /* a summarized rollout gets a line for each such part of its steps */
#define SILENCE_MS                                                                                 \
    60000 /* after which the state is repeated, so that a CI job is seen to be alive */

/* ---------------------------------------------------------------- text */

static bool rolls_itself_back(const cJSON *deployment)
{
    return json_true(deployment, "rolling_back") || json_is(deployment, "state", "rolled_back");
}

const char *rollout_state(const cJSON *deployment)
{
    return json_string_or_empty(deployment, "status_text");
}

char *rollout_progress(const cJSON *deployment)
{
    double done = json_number(deployment, "done");
    /* Once it has ended, `total` also counts the steps that never began. */
    double total =
        json_is(deployment, "state", "rolled_back") ? done : json_number(deployment, "total");
    return g_strdup_printf("%s%.0f/%.0f", rolls_itself_back(deployment) ? "undo " : "", done,
                           total);
}

/* "NAME: STATE: REASON", without a part that is empty. */
static char *describe(const char *name, const char *state, const cJSON *object)
{
    const char *reason = json_string_or_empty(object, "reason");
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

char *rollout_failures(const cJSON *deployment)
{
    GString *text = g_string_new(NULL);
    JSON_EACH (child, json_member(deployment, "failing")) {
        const char *node = json_string(child, "node");
        g_autofree char *who = g_strconcat(json_string_or_empty(child, "name"), " failed",
                                           node == NULL ? NULL : " on ", node, NULL);
        g_autofree char *line = describe(who, "", child);
        g_string_append_printf(text, "%s\n", line);
        append_output(text, json_string_or_empty(child, "log_tail"));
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

static bool is_under_way(const cJSON *child)
{
    return json_is(child, "state", "starting") || json_is(child, "state", "watching");
}

/* After a reversal, the forward steps are only a record. */
static bool is_past(const cJSON *step, bool is_reversed)
{
    return is_reversed && !json_true(step, "undo");
}

static int count_undo_steps(const cJSON *deployment)
{
    int count = 0;
    JSON_EACH (step, json_member(deployment, "children"))
        if (json_true(step, "undo")) count += 1;
    return count;
}

/* The child that a step's state and reason describe. */
static const char *step_subject(const cJSON *step)
{
    return json_string_or(step, "surge", json_string_or_empty(step, "name"));
}

static bool has_bar(void)
{
    return output_is_for_people() && terminal_has_colours();
}

/* One line that is drawn over and over: "d-17 [#####-----] 1/2 web-1: starting". */
static void draw_bar(const char *id, const cJSON *deployment, const char *current)
{
    double done = json_number(deployment, "done"), total = json_number(deployment, "total");
    char bar[BAR_WIDTH + 1] = "";
    for (int i = 0; i < BAR_WIDTH; i++)
        bar[i] = (i + 1) * total <= done * BAR_WIDTH ? '#' : '-';
    /* With wrapping off, the terminal cuts the line at its own width. */
    printf("\033[?7l%s [%s] %.0f/%.0f %s\033[?7h", id, bar, done, total,
           current != NULL ? current : rollout_state(deployment));
}

struct progress {
    GHashTable *states, *reasons; /* by name, as last printed */
    GHashTable *sampled;          /* the reasons at `sampled_ms` */
    int64_t sampled_ms, head_ms;  /* `head_ms`: when the deployment's state was last printed */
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

static void print_line(const cJSON *deployment, const char *line)
{
    g_autofree char *progress = rollout_progress(deployment);
    printf("[%s] %s\n", progress, line);
}

static const char *step_word(const cJSON *child)
{
    bool returns = json_true(child, "undo");
    bool goes = json_is(child, "action", "delete");
    bool restarts = json_is(child, "action", "restart") && json_string(child, "surge") == NULL;
    if (json_is(child, "state", "watching")) return "ready";
    if (json_is(child, "state", "done")) return goes ? "removed" : returns ? "restored" : "done";
    if (json_is(child, "state", "starting") && json_is(child, "action", "reload"))
        return "reloading";
    if (json_is(child, "state", "starting"))
        return goes ? "removing" : returns ? "restoring" : restarts ? "restarting" : "starting";
    return json_string_or_empty(child, "state");
}

static bool is_summarized(const cJSON *deployment)
{
    int undo = count_undo_steps(deployment);
    int forward = cJSON_GetArraySize(json_member(deployment, "children")) - undo;
    return MAX(forward, undo) > WAIT_LISTED_MAX;
}

/* The reason of a summarized rollout may change with each child, so that causes no new line. */
static void show_head(struct progress *progress, const char *id, const cJSON *deployment)
{
    double share = json_number(deployment, "done") / MAX(json_number(deployment, "total"), 1);
    g_autofree char *head = describe(id, rollout_state(deployment), deployment);
    g_autofree char *stage = g_strdup_printf("%s %d", rollout_state(deployment),
                                             has_bar() ? 0 : (int)(share * SUMMARY_PARTS));
    if (!store_if_changed(progress->states, "", is_summarized(deployment) ? stage : head) &&
        (has_bar() || monotonic_ms() < progress->head_ms + SILENCE_MS))
        return;
    print_line(deployment, head);
    progress->head_ms = monotonic_ms();
}

/* An ordinary start passes through several reasons. Only one that lasts gets a line. */
static void show_progress(struct progress *progress, const char *id, const cJSON *deployment,
                          bool goes_on)
{
    g_autofree char *current = NULL;
    bool lists = !is_summarized(deployment);
    bool is_reversed = rolls_itself_back(deployment) || count_undo_steps(deployment) > 0;
    bool bar = has_bar(), samples = monotonic_ms() >= progress->sampled_ms + POLL_MS;
    if (bar) fputs("\r\033[K", stdout);
    if (progress->sampled_ms == 0 && json_string(deployment, "supersedes") != NULL)
        printf("%s supersedes %s, which had not finished\n", id,
               json_string(deployment, "supersedes"));
    if (samples) progress->sampled_ms = monotonic_ms();
    if (goes_on) show_head(progress, id, deployment);
    JSON_EACH (child, json_member(deployment, "children")) {
        if (is_past(child, is_reversed)) continue;
        const char *name = step_subject(child);
        if (json_is(child, "state", "waiting") || json_is(child, "state", "skipped")) continue;
        bool has_reason = is_under_way(child) && *json_string_or_empty(child, "reason") != '\0';
        g_autofree char *state = describe(name, step_word(child), NULL);
        g_autofree char *reason = describe(name, "", child);
        if (bar && is_under_way(child)) {
            if (current == NULL) current = g_strdup(has_reason ? reason : state);
            continue;
        }
        if (lists && store_if_changed(progress->states, name, state)) print_line(deployment, state);
        bool lasts = samples && !store_if_changed(progress->sampled, name, reason);
        if (has_reason && lasts && store_if_changed(progress->reasons, name, reason) &&
            (lists || progress->explained++ < NAMED_MAX))
            print_line(deployment, reason);
    }
    if (bar) draw_bar(id, deployment, current);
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
static void show_unfinished(struct api *api, const cJSON *deployment)
{
    unsigned shown = 0;
    JSON_EACH (child, json_member(deployment, "children")) {
        if (is_past(child, rolls_itself_back(deployment))) continue;
        if (!is_under_way(child) || shown++ >= NAMED_MAX) continue;
        g_autofree char *line = describe(step_subject(child), "", child);
        fprintf(stderr, "%s\n", line);
        show_output(api, step_subject(child));
    }
}

static int conclude(struct api *api, const char *id, const cJSON *deployment,
                    const Brood__Verdict *verdict)
{
    if (outcome_is_reached(verdict->outcome)) {
        g_autofree char *head = describe(id, rollout_state(deployment), deployment);
        if (output_is_for_people()) puts(head);
        for (size_t i = 0; i < verdict->n_notes && output_is_for_people(); i++)
            puts(verdict->notes[i]);
        return wait_report(verdict);
    }
    g_autofree char *failures = rollout_failures(deployment);
    g_autofree char *next = advice_for_paused_deployment(json_string_or_empty(deployment, "id"),
                                                         json_true(deployment, "awaits_promotion"));
    bool goes_on = json_is(deployment, "outcome", "pending");
    fflush(stdout);
    fputs(failures, stderr);
    if (goes_on) show_unfinished(api, deployment);
    int exit_code = wait_report(verdict);
    if (verdict->failed_child != NULL) show_output(api, verdict->failed_child);
    if (json_is(deployment, "state", "paused")) fprintf(stderr, "Next: %s\n", next);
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

/* Reads the deployment into `response` until it is no longer pending. If the time is up first, it
 * sets the wait's deadline to that time. */
static void watch(struct api *api, struct wait *wait, struct api_response *response)
{
    g_autofree char *path = api_path("/v1/deployments/", wait->deployment, "");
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
        if (!api_send(api, &request, response)) return;
        bool goes_on = json_is(response->json, "outcome", "pending");
        if (output_is_for_people())
            show_progress(&progress, wait->deployment, response->json, goes_on);
        if (!goes_on) return;
        /* The default timeout limits only a pause. */
        if (wait->deadline_ms == INT64_MAX &&
            (end_ms == INT64_MAX || json_is(response->json, "state", "running")))
            end_ms = wait_deadline((int64_t)goal_timeout_ms(GOAL_DEPLOYED));
        if (monotonic_ms() < end_ms) continue;
        wait->deadline_ms = end_ms;
        return;
    }
}

int rollout_await(struct api *api, struct wait wait, cJSON *report)
{
    static const char *const members[] = {"outcome", "detail", "notes", "warnings"};
    g_auto(api_response) response = {0};
    watch(api, &wait, &response);
    if (has_bar()) fputs("\r\033[K", stdout);
    if (response.exit_code != EXIT_DONE) return fail_to_read(wait.deployment, &response);
    const cJSON *deployment = json_put(report, "result", g_steal_pointer(&response.json));
    const char *service = g_steal_pointer(&wait.name);
    message_autofree Brood__Verdict *verdict = wait_verdict(api, &wait, &response);
    if (verdict == NULL) return fail_to_read(wait.deployment, &response);
    g_autoptr(cJSON) json = json_encode(&verdict->base);
    for (size_t i = 0; i < G_N_ELEMENTS(members); i++)
        json_put(report, members[i], cJSON_DetachItemFromObject(json, members[i]));
    if (service != NULL && outcome_is_reached(verdict->outcome)) return wait_report(verdict);
    return conclude(api, wait.deployment, deployment, verdict);
}
