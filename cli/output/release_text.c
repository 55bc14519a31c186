#include "cli/output/release_text.h"
#include "cli/output/field_text.h"
#include "cli/output/show.h"
#include <inttypes.h>
#include <string.h>

char *release_text(const Brood__ReleaseLabel *release)
{
    if (release == NULL) return g_strdup("");
    const char *commit = text_or(release->git_sha, NULL);
    const char *message = text_or(release->message, NULL);
    g_autoptr(GString) details = g_string_new(NULL);
    if (commit != NULL) g_string_printf(details, "commit %.*s", commit_length(commit), commit);
    if (commit != NULL && message != NULL) g_string_append(details, ", ");
    if (message != NULL) g_string_append_len(details, message, (gssize)strcspn(message, "\n"));

    g_autoptr(GString) text = g_string_new(NULL);
    g_string_printf(text, "%" PRIu64, release->number);
    if (details->len > 0) g_string_append_printf(text, " (%s)", details->str);
    return text_for_terminal(text->str);
}

/* Turns a value such as "not_run" into words. Free the result with g_free. */
static char *words_of(const char *value)
{
    return g_strdelimit(g_strdup(value), "_", ' ');
}

/* ---------------------------------------------------------------- cells */

void cell_release_numbers(struct table *table, Brood__ReleaseLabel *const *releases, size_t count)
{
    g_autoptr(GString) text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++) {
        const Brood__ReleaseLabel *release = releases[i];
        if (text->len > 0) g_string_append_c(text, ',');
        g_string_append_printf(text, "%" PRIu64, release->number);
    }
    table_add(table, text->str);
}

static void cell_release_commits(struct table *table, Brood__ReleaseLabel *const *releases,
                                 size_t count)
{
    g_autoptr(GString) text = g_string_new(NULL);
    bool has_commit = false;
    for (size_t i = 0; i < count; i++) {
        const Brood__ReleaseLabel *release = releases[i];
        const char *commit = text_or(release->git_sha, "-");
        has_commit |= release->git_sha != NULL;
        if (text->len > 0) g_string_append_c(text, ',');
        g_string_append_len(text, commit, commit_length(commit));
    }
    table_add(table, has_commit ? text->str : NULL);
}

void cell_job_results(struct table *table, Brood__ReleaseJob *const *jobs, size_t count)
{
    g_autoptr(GString) text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++) {
        const Brood__ReleaseJob *job = jobs[i];
        g_autofree char *result = words_of(ENUM_TEXT(job, result));
        if (text->len > 0) g_string_append(text, ", ");
        g_string_append_printf(text, "%s %s", job->name, result);
    }
    table_add(table, text->str);
}

static void cell_ready(struct table *table, const Brood__ApplicationWorkload *workload)
{
    uint32_t ready = workload->ready;
    uint32_t count = workload->count;
    if (g_strcmp0(workload->kind, "job") == 0 || g_strcmp0(workload->kind, "scheduled_job") == 0)
        table_add(table, NULL);
    else if (g_strcmp0(workload->kind, "on_demand") == 0)
        table_add_format(table, "%u/%u (%u asleep)", ready, count, workload->sleeping);
    else table_add_format(table, "%u/%u", ready, count);
}

void workload_table_add(struct table *table, const char *application,
                        const Brood__ApplicationWorkload *workload)
{
    table_add(table, application);
    table_add(table, workload->name);
    table_add(table, workload->kind);
    cell_state(table, workload->state);
    cell_ready(table, workload);
    cell_release_numbers(table, workload->releases, workload->n_releases);
    cell_release_commits(table, workload->releases, workload->n_releases);
    table_add(table, workload->rollout);
}

struct table *workload_table_new(void)
{
    static const char *const headings[] = {"APPLICATION", "WORKLOAD", "KIND",    "STATE", "READY",
                                           "RELEASE",     "COMMIT",   "ROLLOUT", NULL};
    return table_new(headings);
}

/* ---------------------------------------------------------------- an application */

static void show_release(const char *label, const Brood__ApplicationRelease *release)
{
    if (release == NULL) return;
    Brood__ReleaseLabel identity = BROOD__RELEASE_LABEL__INIT;
    message_borrow_fields(&identity.base, &release->base);
    g_autofree char *title = release_text(&identity);
    g_autofree char *status = words_of(release->status);
    g_autoptr(GString) text = g_string_new(title);
    if (release->returns_to > 0)
        g_string_append_printf(text, ", a %srollback to release %" PRIu64,
                               release->partial ? "partial " : "", release->returns_to);
    show_field(label, "%s: %s", text->str, status);
}

static bool runs_release(const Brood__ApplicationWorkload *workload,
                         const Brood__ReleaseLabel *wanted)
{
    if (g_strcmp0(workload->kind, "job") == 0) return false;
    EACH_REPEATED (const Brood__ReleaseLabel, release, workload, releases)
        if (message_equal(&release->base, &wanted->base)) return true;
    return false;
}

static void show_running(const Brood__Application *application, const Brood__ReleaseLabel *release)
{
    g_autofree char *title = release_text(release);
    g_autoptr(GString) names = g_string_new(NULL);
    EACH_REPEATED (const Brood__ApplicationWorkload, workload, application, workloads)
        if (runs_release(workload, release)) g_string_append_printf(names, " %s", workload->name);
    show_field("runs", "release %s:%s", title, names->str);
}

/* Shows each job's results back to the last time that it ran. */
static void show_jobs(const Brood__Application *application)
{
    g_autoptr(GHashTable) have_run = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_REPEATED (const Brood__ReleaseJob, job, application, jobs) {
        const char *name = job->name;
        if (g_hash_table_contains(have_run, name)) continue;
        if (job->result == BROOD__RELEASE_JOB__RESULT__RAN)
            g_hash_table_add(have_run, (char *)name);
        g_autofree char *result = words_of(ENUM_TEXT(job, result));
        g_autofree char *release = release_text(job->release);
        show_field("job", "%s: %s in release %s", name, result, release);
    }
}

/* Prints the settings that differ from the defaults, and what they are causing. */
static void show_restarts(const Brood__Application *application)
{
    if (application->strategy != BROOD__APPLICATION_SETTINGS__STRATEGY__ONE_FOR_ONE)
        show_field("strategy", "%s", ENUM_TEXT(application, strategy));
    if (application->has_max_children)
        show_field("children", "at most %u", application->max_children);
    if (application->has_max_restarts)
        show_field("restarts", "at most %u in %u s, then %s", application->max_restarts,
                   application->max_seconds, ENUM_TEXT(application, on_limit));
    show_field("failed", "%s", application->reason);
    const Brood__Application__Plan *plan = application->plan;
    if (plan != NULL)
        show_field("restarting", "%s %u: %s", plan->step, plan->waiting, plan->reason);
}

void show_application(const Brood__Application *application)
{
    show_field("application", "%s%s", application->name, application->removed ? " (removed)" : "");
    show_release("release", application->release);
    EACH_REPEATED (const Brood__ReleaseLabel, release, application, running)
        show_running(application, release);
    if (application->more_workloads_after != NULL)
        show_field("runs", "further workloads; see 'brood ls'");
    show_jobs(application);
    show_restarts(application);
    show_field("rollout", "%s", text_or(application->rollout, ""));
    g_autofree char *target = release_text(application->rollback_target);
    if (*target != '\0') show_field("previous", "release %s", target);
    EACH_REPEATED (const Brood__ApplicationSecret, secret, application, secrets) {
        g_autofree char *users = words_text(secret->used_by, secret->n_used_by);
        show_field("secret", "%s, used by %s", secret->name, *users != '\0' ? users : "nothing");
    }
}
