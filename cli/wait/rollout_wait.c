#include "cli/wait/rollout_wait.h"
#include "cli/command.h"
#include "cli/output/table.h"
#include "cli/wait/wait.h"
#include "lib/model/advice.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define BAR_WIDTH 20
#define POLL_MS 1000 /* a child's reason may change while its deployment does not */
/* A rollout has a deadline of its own, but a pause has none, and a CI job must not hang. */
#define PAUSE_LIMIT_MS (5 * 60 * 1000)
#define NAMED_MAX 10 /* children that a timeout explains */

/* ---------------------------------------------------------------- what it means */

static bool only_lacks_nodes(const cJSON *failing)
{
    const cJSON *child = NULL;
    cJSON_ArrayForEach(child, failing)
    {
        if (!json_true(child, "unplaced")) return false;
    }
    return cJSON_GetArraySize(failing) > 0;
}

static bool awaits_promotion(const cJSON *deployment)
{
    return json_is(deployment, "state", "paused") && json_true(deployment, "awaits_promotion") &&
           cJSON_GetArraySize(json_member(deployment, "failing")) == 0;
}

static bool rolls_itself_back(const cJSON *deployment)
{
    return json_true(deployment, "rolling_back") || json_is(deployment, "state", "rolled_back");
}

int rollout_exit_code(const cJSON *deployment, bool returns)
{
    const cJSON *failing = json_member(deployment, "failing");
    if (json_is(deployment, "state", "succeeded")) return EXIT_DONE;
    if (json_is(deployment, "state", "rolled_back")) return returns ? EXIT_DONE : EXIT_ROLLED_BACK;
    if (json_is(deployment, "state", "running")) return ROLLOUT_GOES_ON;
    if (awaits_promotion(deployment)) return EXIT_AWAITS_PROMOTION;
    if (json_is(deployment, "state", "paused") && cJSON_GetArraySize(failing) == 0)
        return ROLLOUT_GOES_ON; /* by somebody who may resume it */
    if (json_string(deployment, "superseded_by") != NULL) return EXIT_CONFLICT;
    return only_lacks_nodes(failing) ? EXIT_NOT_PLACED : EXIT_ROLLOUT_FAILED;
}

int rollout_worse(int first, int second)
{
    if (second == EXIT_DONE || (second == EXIT_AWAITS_PROMOTION && first != EXIT_DONE))
        return first;
    bool yields = first == EXIT_DONE || first == EXIT_AWAITS_PROMOTION ||
                  first == EXIT_ROLLED_BACK || second == EXIT_ROLLOUT_FAILED;
    return yields ? second : first;
}

const char *rollout_state(const cJSON *deployment)
{
    if (json_string(deployment, "superseded_by") != NULL && json_is(deployment, "state", "aborted"))
        return "superseded";
    if (json_is(deployment, "state", "rolled_back")) return "rolled back";
    if (json_is(deployment, "state", "running") && json_true(deployment, "rolling_back"))
        return "rolling back";
    if (awaits_promotion(deployment)) return "awaits promotion";
    return json_string_or_empty(deployment, "state");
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

char *rollout_next_commands(const cJSON *deployment)
{
    return advice_for_paused_deployment(json_string_or_empty(deployment, "id"),
                                        json_true(deployment, "awaits_promotion"));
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
    const cJSON *child = NULL;
    cJSON_ArrayForEach(child, json_member(deployment, "failing"))
    {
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
        "\nbrood: the rollout continues; to keep watching: brood deployments watch %s\n", ids);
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
    int64_t sampled_ms;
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

static const char *step_word(const cJSON *deployment, const cJSON *child)
{
    bool returns = rolls_itself_back(deployment);
    bool goes = json_is(child, "action", "delete");
    bool restarts = json_is(child, "action", "restart") && json_string(child, "surge") == NULL;
    if (json_is(child, "state", "watching")) return "ready";
    if (json_is(child, "state", "done")) return goes ? "removed" : returns ? "restored" : "done";
    if (json_is(child, "state", "starting"))
        return goes ? "removing" : returns ? "restoring" : restarts ? "restarting" : "starting";
    return json_string_or_empty(child, "state");
}

/* An ordinary start passes through several reasons. Only one that lasts gets a line. */
static void show_progress(struct progress *progress, const char *id, const cJSON *deployment,
                          bool goes_on)
{
    g_autofree char *head = describe(id, rollout_state(deployment), deployment), *current = NULL;
    bool bar = has_bar(), samples = monotonic_ms() >= progress->sampled_ms + POLL_MS;
    if (bar) fputs("\r\033[K", stdout);
    if (progress->sampled_ms == 0 && json_string(deployment, "supersedes") != NULL)
        printf("%s supersedes %s, which had not finished\n", id,
               json_string(deployment, "supersedes"));
    if (samples) progress->sampled_ms = monotonic_ms();
    if (goes_on && store_if_changed(progress->states, "", head)) print_line(deployment, head);
    const cJSON *child = NULL;
    cJSON_ArrayForEach(child, json_member(deployment, "children"))
    {
        const char *name = step_subject(child);
        if (json_is(child, "state", "waiting") || json_is(child, "state", "skipped")) continue;
        bool has_reason = is_under_way(child) && *json_string_or_empty(child, "reason") != '\0';
        g_autofree char *state = describe(name, step_word(deployment, child), NULL);
        g_autofree char *reason = describe(name, "", child);
        if (bar && is_under_way(child)) {
            if (current == NULL) current = g_strdup(has_reason ? reason : state);
            continue;
        }
        if (store_if_changed(progress->states, name, state)) print_line(deployment, state);
        bool lasts = samples && !store_if_changed(progress->sampled, name, reason);
        if (has_reason && lasts && store_if_changed(progress->reasons, name, reason))
            print_line(deployment, reason);
    }
    if (bar) draw_bar(id, deployment, current);
    fflush(stdout);
}

/* ---------------------------------------------------------------- the end */

char *rollout_show_output(struct api *api, const char *name)
{
    g_autofree char *path = api_path("/v1/children/", name, "/logs?tail=20");
    g_autoptr(GString) text = g_string_new(NULL);
    g_auto(api_response) response = {0};
    if (!api_send(api, &(struct api_request){.method = "GET", .path = path, .once = true},
                  &response))
        return g_strdup("");
    append_output(text, response.body);
    fputs(text->str, stderr);
    return g_utf8_make_valid(response.body, -1);
}

/* Prints what each child that is under way waits for, and what it has written. */
static int time_out(struct api *api, const char *id, const cJSON *deployment)
{
    unsigned under_way = 0, unplaced = 0;
    const cJSON *child = NULL;
    cJSON_ArrayForEach(child, json_member(deployment, "children"))
    {
        if (!is_under_way(child)) continue;
        unplaced += json_true(child, "unplaced");
        if (under_way++ >= NAMED_MAX) continue;
        const char *name = step_subject(child);
        g_autofree char *line = describe(name, "", child);
        fprintf(stderr, "%s\n", line);
        g_free(rollout_show_output(api, name));
    }
    return command_fail(
        unplaced > 0 && unplaced == under_way ? EXIT_NOT_PLACED : EXIT_TIMED_OUT,
        "timed out, and %s is still %s; run 'brood deployments watch %s' or 'brood rollback %s'",
        id, rollout_state(deployment), id, id);
}

static int conclude(struct api *api, const char *id, const cJSON *deployment, int exit_code)
{
    g_autofree char *head = describe(id, rollout_state(deployment), deployment);
    if (exit_code == EXIT_DONE) {
        if (output_is_for_people()) puts(head);
        return exit_code;
    }
    g_autofree char *failures = rollout_failures(deployment);
    fflush(stdout);
    fputs(failures, stderr);
    if (exit_code == ROLLOUT_GOES_ON) return time_out(api, id, deployment);
    if (!json_is(deployment, "state", "paused"))
        return command_fail((enum exit_code)exit_code, "%s", head);
    g_autofree char *next = rollout_next_commands(deployment);
    return command_fail((enum exit_code)exit_code, "%s\nNext: %s", head, next);
}

int rollout_fail_to_read(const char *id, const struct api_response *response)
{
    if (response->exit_code == EXIT_NO_SERVER) {
        return command_fail(
            EXIT_NO_SERVER,
            "%s; the rollout may still be in progress; run 'brood deployments watch %s'",
            response->error, id);
    }
    if (response->status != 401 || !response->follows_write) return api_fail(response);
    return command_fail(
        EXIT_TIMED_OUT,
        "the change was accepted as %s, but cannot be watched any longer: %s\n"
        "A rollout pauses before its next step once its token expires or is revoked.\n"
        "With a valid token, run 'brood deployments %s'. If the rollout is paused, run 'brood "
        "deployments resume %s'",
        id, response->error, id, id);
}

int rollout_await(struct api *api, const char *id, int64_t deadline_ms, bool returns,
                  cJSON **deployment)
{
    g_autofree char *path = api_path("/v1/deployments/", id, "");
    g_autoptr(GHashTable) states = texts_new(), reasons = texts_new(), sampled = texts_new();
    struct progress progress = {states, reasons, sampled, 0};
    g_auto(api_response) response = {0};
    int64_t moving_ms = monotonic_ms(), limit_ms = deadline_ms;
    int exit_code = ROLLOUT_GOES_ON;
    *deployment = NULL;
    do {
        wait_for_change(api, path, response.index, MIN(limit_ms, monotonic_ms() + POLL_MS),
                        &response);
        if (response.exit_code != EXIT_DONE) break;
        cJSON_Delete(*deployment);
        *deployment = g_steal_pointer(&response.json);
        exit_code = rollout_exit_code(*deployment, returns);
        if (output_is_for_people())
            show_progress(&progress, id, *deployment, exit_code == ROLLOUT_GOES_ON);
        if (!json_is(*deployment, "state", "paused")) moving_ms = monotonic_ms();
        if (deadline_ms == INT64_MAX) limit_ms = moving_ms + PAUSE_LIMIT_MS;
    } while (exit_code == ROLLOUT_GOES_ON && monotonic_ms() < limit_ms);
    if (has_bar()) fputs("\r\033[K", stdout);
    if (response.exit_code == EXIT_DONE) return conclude(api, id, *deployment, exit_code);
    return rollout_fail_to_read(id, &response);
}

int64_t rollout_deadline(int64_t timeout_ms)
{
    return timeout_ms < 0 ? INT64_MAX : monotonic_ms() + timeout_ms;
}
