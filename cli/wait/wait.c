#include "cli/wait/wait.h"
#include "cli/command.h"
#include "cli/output/table.h"
#include "cli/standard_streams.h"
#include "lib/base/message.h"
#include "lib/model/human.h"
#include <stdio.h>
#include <unistd.h>

/* Of one request. A server that hangs is noticed after this long. */
#define QUERY_MS (2 * OUTCOME_GRACE_MS)
/* Outside a terminal, the pauses between progress lines double from the first to the last value.
 * CI systems end a job that is silent for ten minutes. */
#define FIRST_PAUSE_MS 30000
#define LAST_PAUSE_MS 300000

struct wait_options wait_options = {.timeout_ms = -1};

int64_t wait_deadline(int64_t timeout_ms)
{
    return timeout_ms < 0 ? INT64_MAX : monotonic_ms() + timeout_ms;
}

static void add_number(GString *path, const char *name, uint64_t value)
{
    g_string_append_printf(path, "&%s=%" G_GUINT64_FORMAT, name, value);
}

/* The beginning of the query, which ends with '?' or '&'. For g_free. */
static char *subject_path(const struct wait *wait)
{
    if (wait->goal == GOAL_REBALANCED) return g_strdup("/v1/outcome?");
    if (wait->name == NULL) return api_path("/v1/outcome?rollout=", wait->rollout, "&");
    if (wait->goal == GOAL_MACHINE_REMOVED)
        return api_path("/v1/outcome?machine=", wait->name, "&");
    if (wait->goal == GOAL_SERVER_JOINED) return api_path("/v1/outcome?server=", wait->name, "&");
    if (wait->goal == GOAL_DRAINED) return api_path("/v1/outcome?node=", wait->name, "&");
    return api_path("/v1/outcome?name=", wait->name, "&");
}

static Brood__Verdict *query(struct api *api, const struct wait *wait, uint64_t timeout_ms,
                             int64_t end_ms, uint64_t epoch, struct api_response *response)
{
    g_autofree char *subject = subject_path(wait);
    g_autoptr(GString) path = g_string_new(subject);
    g_string_append_printf(path, "wait=%s", goal_name(wait->goal));
    add_number(path, "timeout_ms", timeout_ms);
    if (wait->since != 0) add_number(path, "since", wait->since);
    if (wait->same_spec) g_string_append(path, "&same_spec");
    if (wait->run != 0) add_number(path, "run", wait->run);
    if (wait->on_attempt != NULL) add_number(path, "after_epoch", epoch);
    struct api_request request = {.method = "GET",
                                  .path = path->str,
                                  .outlasts_outage = true,
                                  .overload_deadline_ms = end_ms,
                                  .wait_ms = timeout_ms};
    api_send(api, &request, response);
    return api_decode(response, &brood__verdict__descriptor);
}

/* Prints each note once in the life of the process, which may wait for several machines. */
static void print_new_notes(const Brood__Verdict *verdict)
{
    static GHashTable *printed;
    if (printed == NULL) printed = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    for (size_t i = 0; i < verdict->n_notes; i++) {
        g_autofree char *note = text_for_terminal(verdict->notes[i]);
        if (g_hash_table_add(printed, g_strdup(note))) fprintf(stderr, "%s\n", note);
    }
}

struct status_line {
    int64_t begun_ms, next_ms; /* `next_ms` counts from `begun_ms` */
    bool is_drawn;             /* on a terminal, without a newline */
};

static void erase_status(struct status_line *line)
{
    if (line->is_drawn) terminal_print(stderr, "\r\033[K");
    line->is_drawn = false;
}

static void show_status(struct status_line *line, const Brood__Verdict *verdict)
{
    int64_t waited_ms = monotonic_ms() - line->begun_ms;
    g_autofree char *detail = text_for_terminal(verdict->detail),
                    *time = human_format_duration(waited_ms);
    line->is_drawn = terminal_has_colours() && isatty(STDERR_FILENO);
    if (line->is_drawn) {
        /* With wrapping off, the terminal cuts the line at its own width. */
        g_autofree char *text = g_strdup_printf("\033[?7lwaiting (%s): %s\033[?7h", time, detail);
        terminal_print(stderr, text);
    } else if (waited_ms >= line->next_ms) {
        fprintf(stderr, "waiting (%s): %s\n", time, detail);
        line->next_ms = waited_ms + MIN(waited_ms, LAST_PAUSE_MS);
    }
}

Brood__Verdict *wait_verdict(struct api *api, const struct wait *wait,
                             struct api_response *response)
{
    bool is_strict = wait->deadline_ms != INT64_MAX;
    bool shows_notes = wait->goal == GOAL_DRAINED || wait->goal == GOAL_MACHINE_REMOVED;
    int64_t default_ms = (int64_t)goal_timeout_ms(wait->goal);
    int64_t end_ms = is_strict ? wait->deadline_ms : monotonic_ms() + default_ms;
    uint64_t epoch = 0;
    struct status_line status = {.begun_ms = monotonic_ms(), .next_ms = FIRST_PAUSE_MS};
    bool shows_status = output_is_for_people() && wait->on_attempt == NULL;
    int64_t first_ms = QUERY_MS;
    if (shows_notes) first_ms = 0;
    else if (shows_status && terminal_has_colours()) first_ms = 1000;
    for (int64_t longest_ms = first_ms;; longest_ms = QUERY_MS) {
        int64_t left_ms = end_ms - monotonic_ms();
        message_autofree Brood__Verdict *verdict =
            query(api, wait, (uint64_t)CLAMP(left_ms, 0, longest_ms), end_ms, epoch, response);
        erase_status(&status);
        if (verdict == NULL) return NULL;
        if (shows_notes) print_new_notes(verdict);
        bool has_new_attempt = wait->on_attempt != NULL && verdict->epoch > epoch;
        epoch = MAX(epoch, verdict->epoch);
        if (has_new_attempt) wait->on_attempt(api, wait, epoch);
        if (verdict->bounded && !is_strict) end_ms = monotonic_ms() + default_ms;
        if (verdict->outcome == OUTCOME(PENDING)) {
            if (has_new_attempt || monotonic_ms() < end_ms) {
                if (shows_status) show_status(&status, verdict);
                continue;
            }
            verdict->outcome = verdict->on_timeout;
        }
        return g_steal_pointer(&verdict);
    }
}

int wait_report(const Brood__Verdict *verdict)
{
    EACH_REPEATED (const char, warning, verdict, warnings) {
        g_autofree char *text = text_for_terminal(warning);
        fprintf(stderr, "warning: %s\n", text);
    }
    enum exit_code exit_code = exit_code_of_outcome(verdict->outcome);
    if (exit_code == EXIT_DONE) return EXIT_DONE;
    g_autofree char *detail = text_for_terminal(verdict->detail);
    return command_fail(exit_code, "%s%s", exit_code == EXIT_TIMED_OUT ? "timed out: " : "",
                        detail);
}

int wait_await(struct api *api, const struct wait *wait)
{
    g_auto(api_response) response = {0};
    message_autofree Brood__Verdict *verdict = wait_verdict(api, wait, &response);
    if (verdict == NULL) return api_fail(&response);
    return wait_report(verdict);
}

void wait_refresh(struct api *api, const char *path, struct api_response *response)
{
    struct api_response current = {0};
    bool found = api_get(api, path, &current);
    api_response_clear(found ? response : &current);
    if (found) *response = current;
}

void wait_print_urls(const Brood__Verdict *verdict)
{
    g_autoptr(GString) lines = g_string_new(NULL);
    const char *said = NULL;
    EACH_REPEATED (const Brood__WorkloadUrl, url, verdict, urls) {
        if (url->missing != NULL && g_strcmp0(url->missing, said) != 0) {
            said = url->missing;
            puts(said);
        }
        g_string_append_printf(lines, "%s: %s", url->name, url->url);
        if (url->example_url != NULL)
            g_string_append_printf(lines, ", for example %s", url->example_url);
        g_string_append_c(lines, '\n');
    }
    fputs(lines->str, stdout);
}
