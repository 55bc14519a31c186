#include "cli/wait/rollout_log.h"
#include "cli/command.h"
#include "cli/output/columns.h"
#include "cli/output/field_text.h"
#include "cli/output/table.h"
#include "cli/standard_streams.h"
#include "cli/wait/job_output.h"
#include "cli/wait/wait.h"
#include "lib/model/advice.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define BAR_WIDTH 20
#define SUMMARY_PARTS 5  /* a summarized rollout gets a line for each such part of its steps */
#define EXPLAINED_MAX 10 /* waits that a summarized rollout explains */
#define PATIENCE_MS 5000 /* an ordinary start is over before it is explained */
#define SILENCE_MS                                                                                 \
    60000 /* after which the state is repeated, so that a CI job is seen to be alive */

#define STEP_STATE(state) BROOD__ROLLOUT_STEP__STATE__##state
#define STEP_ACTION(action) BROOD__ROLLOUT_STEP__ACTION__##action

/* What has been printed about a step, or about the rollout as a whole. */
struct subject {
    char *result, *reason;     /* as last printed; or NULL */
    int64_t since_ms;          /* when it began to wait */
    int64_t due_ms;            /* when a new reason may be printed; 0: it is not waiting */
    struct job_output *output; /* NULL: it is not a job whose output is printed */
};

struct rollout_log {
    struct api *api;
    int64_t begun_ms, printed_ms; /* `printed_ms` is 0 before the first line */
    uint64_t shown_index;
    GHashTable *subjects; /* name → struct subject; "" for the rollout */
    GHashTable *failures; /* the first lines of the failures that have been printed */
    unsigned explained, jobs, summarized_parts;
};

/* ---------------------------------------------------------------- text */

char *rollout_log_line(const char *name, const char *state, const char *reason)
{
    g_autofree char *raw = g_strconcat(name, *state != '\0' ? ": " : "", state,
                                       *reason != '\0' ? ": " : "", reason, NULL);
    return text_for_terminal(raw);
}

void rollout_log_append_output(GString *text, const char *output)
{
    g_auto(GStrv) lines = g_strsplit(output, "\n", -1);
    for (char **line = lines; *line != NULL && (**line != '\0' || line[1] != NULL); line++) {
        g_autofree char *safe = text_for_terminal(g_strchomp(*line));
        g_string_append_printf(text, "  | %s\n", safe);
    }
}

static char *failure_line(const Brood__FailingChild *child)
{
    const char *node = child->node;
    g_autofree char *who =
        g_strconcat(child->name, " failed", node == NULL ? NULL : " on ", node, NULL);
    return rollout_log_line(who, "", child->reason);
}

char *rollout_failures(const Brood__Rollout *rollout)
{
    GString *text = g_string_new(NULL);
    EACH_REPEATED (const Brood__FailingChild, child, rollout, failing) {
        g_autofree char *line = failure_line(child);
        g_string_append_printf(text, "%s\n", line);
        rollout_log_append_output(text, child->log_tail);
    }
    return g_string_free(text, FALSE);
}

static const char *result_word(const Brood__RolloutStep *step)
{
    if (step->has_job_state) return ENUM_TEXT(step, job_state);
    switch (step->action) {
    case STEP_ACTION(CREATE): return "created";
    case STEP_ACTION(UPDATE): return "updated";
    case STEP_ACTION(DELETE): return "removed";
    case STEP_ACTION(RESTART): return "restarted";
    case STEP_ACTION(RELOAD): return "reloaded";
    default: return "done";
    }
}

/* ---------------------------------------------------------------- the log */

static void subject_free(void *data)
{
    struct subject *subject = data;
    g_free(subject->result);
    g_free(subject->reason);
    g_clear_pointer(&subject->output, job_output_free);
    g_free(subject);
}

struct rollout_log *rollout_log_new(struct api *api, int64_t begun_ms, uint64_t shown_index)
{
    struct rollout_log *log = g_new(struct rollout_log, 1);
    *log = (struct rollout_log){
        .api = api,
        .begun_ms = begun_ms,
        .shown_index = shown_index,
        .subjects = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, subject_free),
        .failures = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL)};
    return log;
}

static bool has_bar(void)
{
    return output_is_for_people() && terminal_has_colours();
}

static void erase_bar(void)
{
    if (has_bar()) terminal_print(stdout, "\r\033[K");
}

void rollout_log_free(struct rollout_log *log)
{
    erase_bar();
    fflush(stdout);
    g_hash_table_unref(log->subjects);
    g_hash_table_unref(log->failures);
    g_free(log);
}

static struct subject *subject_named(struct rollout_log *log, const char *name)
{
    struct subject *subject = g_hash_table_lookup(log->subjects, name);
    if (subject != NULL) return subject;
    subject = g_new0(struct subject, 1);
    g_hash_table_insert(log->subjects, g_strdup(name), subject);
    return subject;
}

/* Stores `text`, and returns whether it differs from the one before. */
static bool store_if_changed(char **place, const char *text)
{
    if (g_strcmp0(*place, text) == 0) return false;
    g_free(*place);
    *place = g_strdup(text);
    return true;
}

static void print_timed(struct rollout_log *log, FILE *file, const char *name, const char *state,
                        const char *reason)
{
    g_autofree char *line = rollout_log_line(name, state, reason);
    log->printed_ms = monotonic_ms();
    int64_t tenths = (log->printed_ms - log->begun_ms) / 100;
    fflush(stdout); /* a CI job merges both streams */
    fprintf(file, "%4" PRId64 ".%" PRId64 "s  %s\n", tenths / 10, tenths % 10, line);
}

static bool is_summarized(const Brood__Rollout *rollout)
{
    return rollout->n_children > WAIT_LISTED_MAX;
}

/* Whether to print why the subject waits: once it has waited for long, and again only for another
 * reason, at growing intervals. */
static bool should_explain(struct subject *subject, const char *reason)
{
    int64_t now_ms = monotonic_ms();
    if (subject->due_ms == 0) {
        subject->since_ms = now_ms;
        subject->due_ms = now_ms + PATIENCE_MS;
    }
    if (now_ms < subject->due_ms || *reason == '\0') return false;
    if (!store_if_changed(&subject->reason, reason)) return false;
    subject->due_ms = now_ms + MIN(now_ms - subject->since_ms, SILENCE_MS);
    return true;
}

/* ---------------------------------------------------------------- the rollout */

/* Such as "shop@5: rolls back shop@4 (back to commit 9fceb02, Fix the cart)". */
static void print_heading(struct rollout_log *log, const Brood__Rollout *rollout)
{
    g_autoptr(GString) text = g_string_new(NULL);
    if (rollout->rollback_of != NULL) g_string_printf(text, "rolls back %s", rollout->rollback_of);
    else if (rollout->supersedes != NULL)
        g_string_printf(text, "supersedes %s, which had not finished", rollout->supersedes);
    else g_string_assign(text, ENUM_TEXT(rollout, kind));
    const char *commit = rollout->git_sha, *message = rollout->message;
    bool returns = rollout->kind == BROOD__ROLLOUT__KIND__ROLLBACK;
    /* The message of an operation, such as "restart 'web'", already says what it is. */
    if (!returns && rollout->kind != BROOD__ROLLOUT__KIND__APPLY && message != NULL &&
        rollout->supersedes == NULL) {
        print_timed(log, stdout, rollout->id, message, "");
        return;
    }
    if (commit != NULL || message != NULL) g_string_append(text, returns ? " (back to " : " (");
    if (commit != NULL) g_string_append_printf(text, "commit %.*s", commit_length(commit), commit);
    if (commit != NULL && message != NULL) g_string_append(text, ", ");
    if (message != NULL) g_string_append_len(text, message, (gssize)strcspn(message, "\n"));
    if (commit != NULL || message != NULL) g_string_append_c(text, ')');
    for (size_t i = 1; i < rollout->n_releases; i++)
        g_string_append_printf(text, "%s%s@%" PRIu64, i == 1 ? ", together with " : ", ",
                               rollout->releases[i]->application, rollout->releases[i]->number);
    print_timed(log, stdout, rollout->id, text->str, "");
}

static void print_state(struct rollout_log *log, const Brood__Rollout *rollout)
{
    struct subject *subject = subject_named(log, "");
    const char *state = text_or(rollout->status_text, "");
    if (subject->result == NULL) subject->result = g_strdup("running");
    bool is_due = store_if_changed(&subject->result, state);
    if (*rollout->reason == '\0') subject->due_ms = 0;
    else if (should_explain(subject, rollout->reason)) is_due = true;
    unsigned parts = rollout->done * SUMMARY_PARTS / MAX(rollout->total, 1);
    if (!has_bar() && is_summarized(rollout) && parts > log->summarized_parts) is_due = true;
    if (!has_bar() && monotonic_ms() >= log->printed_ms + SILENCE_MS) is_due = true;
    if (!is_due) return;
    log->summarized_parts = parts;
    store_if_changed(&subject->reason, rollout->reason);
    g_autofree char *text =
        g_strdup_printf("%s, %u of %u done", state, rollout->done, rollout->total);
    print_timed(log, stdout, rollout->id, text, rollout->reason);
}

/* One line that is drawn over and over: "shop@9 [#####-----] 1/2 web-1: starting". */
static void draw_bar(const Brood__Rollout *rollout)
{
    uint32_t done = rollout->done, total = rollout->total;
    char bar[BAR_WIDTH + 1] = "";
    for (unsigned i = 0; i < BAR_WIDTH; i++)
        bar[i] = (i + 1) * total <= done * BAR_WIDTH ? '#' : '-';
    g_autofree char *current = NULL;
    EACH_REPEATED (const Brood__RolloutStep, step, rollout, children) {
        if (step->state != STEP_STATE(STARTING) && step->state != STEP_STATE(WATCHING)) continue;
        const char *condition = step->state == STEP_STATE(WATCHING) ? "ready" : step->reason;
        current = rollout_log_line(text_or(step->surge, text_or(step->name, "")), condition, "");
        break;
    }
    /* With wrapping off, the terminal cuts the line at its own width. */
    terminal_print(stdout, "\033[?7l");
    printf("%s [%s] %u/%u %s", rollout->id, bar, done, total,
           current != NULL ? current : text_or(rollout->status_text, ""));
    terminal_print(stdout, "\033[?7h");
}

/* ---------------------------------------------------------------- its steps */

static bool has_ended(const Brood__RolloutStep *job)
{
    return job->job_state == BROOD__CHILD_STATE__COMPLETED ||
           job->job_state == BROOD__CHILD_STATE__FAILED ||
           job->job_state == BROOD__CHILD_STATE__STOPPED;
}

static void print_job(struct rollout_log *log, const Brood__Rollout *rollout,
                      const Brood__RolloutStep *step, bool goes_on)
{
    struct subject *subject = subject_named(log, step->name);
    if (subject->output == NULL) {
        if (log->jobs > WAIT_LISTED_MAX) return;
        log->jobs += 1;
        if (log->jobs > WAIT_LISTED_MAX) {
            printf("For the output of further jobs, run 'brood logs %s'\n", rollout->id);
            return;
        }
        subject->output = job_output_new(step->name, rollout->create_index);
    }
    enum job_output_extent extent = goes_on ? OUTPUT_NEW_LINES : OUTPUT_SO_FAR;
    if (has_ended(step)) extent = OUTPUT_TO_END;
    if (job_output_print(subject->output, log->api, step->job_epoch, extent))
        log->printed_ms = monotonic_ms();
}

static void print_step(struct rollout_log *log, const Brood__Rollout *rollout,
                       const Brood__RolloutStep *step, bool goes_on)
{
    if (step->name == NULL || step->state == STEP_STATE(WAITING)) return;
    bool is_done = step->state == STEP_STATE(DONE);
    if (is_done && step->modify_index < log->shown_index) return;
    if (step->has_job_epoch) print_job(log, rollout, step, goes_on);
    struct subject *subject = subject_named(log, step->name);
    if (step->state != STEP_STATE(STARTING)) subject->due_ms = 0;
    if (is_done && !is_summarized(rollout)) {
        if (store_if_changed(&subject->result, result_word(step)))
            print_timed(log, stdout, step->name, subject->result, "");
    }
    if (step->state != STEP_STATE(STARTING) || has_bar()) return;
    if (step->has_job_state && step->job_state == BROOD__CHILD_STATE__RUNNING) return;
    if (is_summarized(rollout) && log->explained >= EXPLAINED_MAX) return;
    if (!should_explain(subject, step->reason)) return;
    log->explained += 1;
    print_timed(log, stdout, text_or(step->surge, step->name), step->reason, "");
}

/* The rollout leads to the output of its own processes, also after a rollback has replaced or
 * removed them. That of a large one would bury the failure. For g_free. */
static char *logs_command_for(const Brood__Rollout *rollout, const Brood__FailingChild *child)
{
    if (!is_summarized(rollout)) return g_strconcat("brood logs ", rollout->id, NULL);
    return g_strdup_printf("brood logs %s --node %s", advice_word(child->name).text, child->node);
}

static void print_failure(struct rollout_log *log, const Brood__Rollout *rollout,
                          const Brood__FailingChild *child)
{
    g_autofree char *line = failure_line(child);
    if (!g_hash_table_add(log->failures, g_strdup_printf("%s %" PRIu64, line, child->epoch)))
        return;
    print_timed(log, stderr, line, "", "");
    if (child->node == NULL || child->epoch == 0) return; /* it has not run */
    g_autoptr(GString) text = g_string_new(NULL);
    if (!job_output_is_complete(subject_named(log, child->name)->output, child->epoch))
        rollout_log_append_output(text, child->log_tail);
    g_autofree char *command = logs_command_for(rollout, child);
    g_autofree char *safe = text_for_terminal(command);
    fprintf(stderr, "%s  For its output, run: %s\n", text->str, safe);
}

void rollout_log_update(struct rollout_log *log, const Brood__Rollout *rollout, bool goes_on)
{
    erase_bar();
    bool is_repeated = rollout->has_ended_at && rollout->modify_index < log->shown_index;
    if (output_is_for_people() && !is_repeated) {
        if (log->printed_ms == 0) print_heading(log, rollout);
        /* Jobs come first, because the others may have waited for them. */
        EACH_REPEATED (const Brood__RolloutStep, step, rollout, children)
            if (step->has_job_epoch) print_step(log, rollout, step, goes_on);
        EACH_REPEATED (const Brood__RolloutStep, step, rollout, children)
            if (!step->has_job_epoch) print_step(log, rollout, step, goes_on);
    }
    EACH_REPEATED (const Brood__FailingChild, child, rollout, failing)
        print_failure(log, rollout, child);
    if (output_is_for_people() && goes_on && !rollout->has_ended_at) {
        print_state(log, rollout);
        if (has_bar()) draw_bar(rollout);
    }
    fflush(stdout);
}

bool rollout_log_follows_job(const struct rollout_log *log, const Brood__Rollout *rollout)
{
    EACH_REPEATED (const Brood__RolloutStep, step, rollout, children) {
        if (!step->has_job_epoch || has_ended(step)) continue;
        const struct subject *subject = g_hash_table_lookup(log->subjects, text_or(step->name, ""));
        if (subject != NULL && subject->output != NULL) return true;
    }
    return false;
}
