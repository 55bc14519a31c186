#include "raft_fsm/store/releases.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/base/shared_string.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/serving.h"
#include <string.h>

/* What an entry costs besides its spec and rule. No sizeof: all servers must count alike. */
#define ENTRY_BYTES 192

static bool is_one_off_job(const struct spec *spec)
{
    return spec != NULL && spec_is_job(spec) && !spec->scheduled;
}

/* ---------------------------------------------------------------- recording */

/* The part of a request that concerns one application. It borrows its strings and specs. */
struct part {
    const char *application;
    GArray *entries;                     /* struct release_entry */
    const Brood__RollbackTarget *target; /* of a rollback; or NULL */
    bool is_supervisor, changes_supervisor;
    bool is_release; /* even if it leaves the supervisor as it is */
    bool repeats;    /* it alters no spec, count or policy */
    uint32_t lowest_number;
};

static void part_free(void *data)
{
    struct part *part = data;
    g_array_unref(part->entries);
    g_free(part);
}

static struct part *part_named(GTree *parts, const char *application, bool is_supervisor)
{
    struct part *part = g_tree_lookup(parts, application);
    if (part == NULL) {
        part = g_new0(struct part, 1);
        part->application = application;
        part->repeats = true;
        part->entries = g_array_new(FALSE, FALSE, sizeof(struct release_entry));
        g_tree_insert(parts, (char *)application, part);
    }
    if (is_supervisor) part->is_supervisor = true;
    return part;
}

/* Adds the entry to the application of `spec`. */
static void parts_add(GTree *parts, const struct release_entry *entry, const struct spec *spec,
                      bool repeats)
{
    struct part *part = part_named(parts, application_name(entry->name, spec),
                                   application_is_named(spec->application));
    g_array_append_vals(part->entries, entry, 1);
    if (entry->changed) part->is_release = true;
    if (!repeats) part->repeats = false;
}

/* The same for the workload's application; a workload that moves concerns two. */
static void parts_add_workload(const struct state *state, GTree *parts, struct release_entry entry,
                               bool repeats)
{
    const struct workload *workload = state_workload(state, entry.name);
    const struct spec *stored = workload != NULL ? workload->wanted->spec : NULL;
    const struct spec *spec = entry_spec(&entry) ?: stored;
    if (spec == NULL) return;
    entry.moved = stored != NULL && strcmp(application_name(entry.name, stored),
                                           application_name(entry.name, spec)) != 0;
    parts_add(parts, &entry, spec, repeats);
    struct release_entry departure = {.name = entry.name, .changed = true, .moved = true};
    if (!entry.moved) return;
    parts_add(parts, &departure, stored, false);
    if (!stored->saved && !stored->channel) return;
    /* The checkpoints of its children are known by numbers, so those must not repeat. */
    struct part *part = part_named(parts, application_name(entry.name, spec), false);
    const struct release *newest =
        application_newest(state_application(state, application_name(entry.name, stored)));
    part->lowest_number = MAX(part->lowest_number, (newest != NULL ? newest->number : 1) + 1);
}

/* A new supervisor must not inherit the history of a removed workload that had its name. */
static void drop_namesake(struct state *state, const char *application)
{
    if (application_is_single(state_application(state, application)) &&
        application_stored_spec(state, application, application) == NULL)
        application_drop(state, application);
}

static uint32_t next_number(const struct state *state, const char *application)
{
    const struct release *newest = application_newest(state_application(state, application));
    return newest != NULL ? newest->number + 1 : 1;
}

/* Returns the application for editing. `model` has the fields that all releases of the request
 * share. With `keeps_commit`, the request brings no new code. */
static struct application *add_release(struct state *state, const struct part *part,
                                       struct release model, bool keeps_commit)
{
    const struct application *application = state_application(state, part->application);
    model.application = part->application;
    model.number = MAX(next_number(state, part->application), part->lowest_number);
    model.changes_supervisor = part->changes_supervisor;
    const struct release *previous = application_newest(application);
    if (keeps_commit && previous != NULL) model.git_sha = previous->git_sha;
    model.repeats = previous != NULL && part->repeats && !part->changes_supervisor;
    if (model.repeats) model.origin = release_origin(previous);
    const struct release *target =
        part->target != NULL ? application_release(application, part->target->release) : NULL;
    if (target != NULL) {
        model.git_sha = part->target->git_sha;
        model.message = part->target->message;
        model.partial = part->target->n_kept > 0;
        model.returns_to = target->number;
        model.origin = release_origin(target);
    }
    /* If the command goes on to store other settings, releases_record_supervisor replaces these. */
    Brood__ApplicationSettings plain = BROOD__APPLICATION_SETTINGS__INIT;
    plain.name = (char *)model.application;
    const struct supervisor_record *supervisor = state_supervisor(state, part->application);
    if (part->is_supervisor) model.supervisor = supervisor != NULL ? supervisor->spec : &plain;
    return application_add_release(state, &model);
}

static struct release model_of_put(bool worked, uint64_t created_at, uint64_t create_index)
{
    return (struct release){.kind = RELEASE_KIND(PUT),
                            .status = RELEASE_STATUS(SUCCEEDED),
                            .worked = worked,
                            .created_at = created_at,
                            .create_index = create_index};
}

/* Stores what a workload has at present as its entry of the release `number`. */
static void put_wanted(struct state *state, struct application *application,
                       const struct workload *workload, uint32_t number)
{
    struct release_entry entry = {
        .name = (char *)workload->name,
        .release = number,
        .revision = workload->wanted,
        .git_sha = workload_release(state, workload->name, workload->wanted->spec, false).git_sha,
        .changed = true};
    application_put_entry(state, application, &entry);
}

/* A PUT that creates a workload records nothing. Its release is written now if the application has
 * none, or if its history says that the workload does not exist. */
static void record_creations(struct state *state, const struct part *part)
{
    uint32_t number = next_number(state, part->application);
    struct application *application = NULL;
    EACH_ELEMENT (const struct release_entry, entry, part->entries) {
        const struct workload *workload = state_workload(state, entry->name);
        const struct child_record *child = state_child(state, entry->name);
        if (workload == NULL || workload->deployed || child == NULL) continue;
        if (application_stored_spec(state, part->application, entry->name) == NULL) continue;
        const struct release_entry *last = application_entry(
            state_application(state, part->application), entry->name, RELEASE_NOW);
        if (number > 1 && (last == NULL || last->revision != NULL)) continue;
        if (application == NULL) {
            struct part put = {part->application, .is_supervisor = part->is_supervisor};
            struct release model =
                model_of_put(true, state_date_of(state, child->spec_ms), workload->create_index);
            application = add_release(state, &put, model, false);
        }
        put_wanted(state, application, workload, number);
    }
}

/* A rollback restores the commit and the job's result together with a spec. */
static void restore_entry(const struct state *state, const struct application *application,
                          uint64_t target, struct release_entry *entry)
{
    const struct spec *spec = entry_spec(entry);
    const struct release_entry *source = application_entry(application, entry->name, target);
    if (source == NULL || !spec_equal(entry_spec(source), spec)) {
        entry->git_sha = workload_release(state, entry->name, spec, false).git_sha;
        return;
    }
    entry->git_sha = source->git_sha;
    if (source->job == JOB_RESULT(COMPLETED)) entry->job = source->job;
}

static void record_entry(struct state *state, struct application *application,
                         struct release *release, struct release_entry entry, bool keeps_commit)
{
    /* A workload that exists, but not in this history, must survive a rollback of the release. */
    const struct workload *workload = state_workload(state, entry.name);
    if (workload != NULL && application_entry(application, entry.name, RELEASE_NOW) == NULL)
        put_wanted(state, application, workload, 0);
    const struct release_entry *last = application_entry(application, entry.name, RELEASE_NOW);
    const struct spec *spec = entry_spec(&entry);
    bool repeats = last != NULL && spec_equal(entry_spec(last), spec);
    /* The values of a release that has not succeeded are discarded. */
    const struct release *tried =
        last != NULL && last->new_secrets ? application_release(application, last->release) : NULL;
    entry.new_secrets |= tried != NULL && tried->status != RELEASE_STATUS(SUCCEEDED);
    entry.release = release->number;
    entry.rollout = release->rollout;
    entry.git_sha = keeps_commit && last != NULL ? last->git_sha : release->git_sha;
    /* The last entry may be that of a removal which has not reached the workload. */
    if (keeps_commit && last != NULL && last->revision == NULL && spec != NULL && workload != NULL)
        entry.git_sha = workload_release(state, entry.name, spec, false).git_sha;
    bool runs_again = entry.job == JOB_RESULT(NOT_RUN);
    if (is_one_off_job(spec)) entry.job = JOB_RESULT(NOT_RUN);
    if (release->kind == RELEASE_KIND(ROLLBACK) && spec != NULL)
        restore_entry(state, application, release->returns_to, &entry);
    runs_again |= repeats && entry.changed && last->job == JOB_RESULT(UNSUCCESSFUL);
    if (repeats && !runs_again && last->job != JOB_RESULT(NO_JOB) && workload != NULL)
        entry.job = last->job;
    release->size_bytes += ENTRY_BYTES;
    if (spec != NULL) {
        if (entry.revision->release == 0) entry.revision->release = release->number;
        release->size_bytes += (uint32_t)entry.revision->rule->n_after * LIMIT_NAME_SIZE;
        if (!repeats) release->size_bytes += spec->size;
    }
    application_put_entry(state, application, &entry);
}

/* Whether the part lists every workload that the release has given a spec. If not, the release
 * comes from other manifests, which may be those of another team. */
static bool lists_release(const struct application *application, const struct part *part,
                          const struct release *release)
{
    g_autoptr(GHashTable) listed = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_ELEMENT (const struct release_entry, entry, part->entries)
        g_hash_table_add(listed, entry->name);
    g_autoptr(GPtrArray) entries = release_entries(application, release->number);
    EACH_POINTER (const struct release_entry, entry, entries)
        if (entry->changed && entry->revision != NULL &&
            !g_hash_table_contains(listed, entry->name))
            return false;
    return true;
}

static void set_label(struct state *state, const char **label, const char *text)
{
    const char *previous = *label;
    *label = string_cache_get(state->strings, text);
    shared_string_unref(previous);
}

/* Gives the labels of an apply that changes nothing to the workloads that it lists, and to the
 * current release. */
static void relabel(struct state *state, const struct part *part, const struct release *model)
{
    if (model->git_sha == NULL && model->message == NULL) return;
    struct application *application = application_edit(state, part->application);
    if (application == NULL) return;
    EACH_ELEMENT (const struct release_entry, listed, part->entries) {
        uint64_t number = workload_release(state, listed->name, entry_spec(listed), false).number;
        struct release_entry *entry =
            (struct release_entry *)application_entry(application, listed->name, number);
        if (entry != NULL && model->git_sha != NULL)
            set_label(state, &entry->git_sha, model->git_sha);
    }
    struct release *current = application->releases[application->n_releases - 1];
    if (current->status != RELEASE_STATUS(SUCCEEDED) || !lists_release(application, part, current))
        return;
    if (model->message != NULL || g_strcmp0(current->git_sha, model->git_sha) != 0)
        set_label(state, &current->message, model->message);
    if (model->git_sha != NULL) set_label(state, &current->git_sha, model->git_sha);
}

static void record_parts(struct state *state, GTree *parts, const struct release *model,
                         bool keeps_commit)
{
    EACH_TREE_VALUE (const struct part, part, parts) {
        if (!part->is_release && !part->changes_supervisor) {
            if (model->kind == RELEASE_KIND(APPLY)) relabel(state, part, model);
            continue;
        }
        if (part->is_supervisor) drop_namesake(state, part->application);
        record_creations(state, part);
        application_evaluate_current(state, part->application);
        struct application *application = add_release(state, part, *model, keeps_commit);
        struct release *release = application->releases[application->n_releases - 1];
        EACH_ELEMENT (const struct release_entry, entry, part->entries)
            record_entry(state, application, release, *entry, keeps_commit);
        if (model->rollout == 0) application_trim(state, application);
    }
}

/* Whether the change gives its workload a spec, count or policy that it, or its history, lacks. */
static bool alters_revision(const struct state *state, const struct change *change)
{
    if (change->only_secrets) return false;
    const struct workload *workload = state_workload(state, change->name);
    const struct revision *to = change->to;
    if (to == NULL || workload == NULL || !spec_equal(workload->wanted->spec, to->spec))
        return true;
    if (workload->wanted->count != to->count || !revision_has_policy_of(workload->wanted, to))
        return true;
    const struct release_entry *last =
        application_entry(state_application_of(state, change->name), change->name, RELEASE_NOW);
    return !spec_equal(entry_spec(last), to->spec);
}

/* The same, or it brings new secrets, or resumes a release that did not succeed. */
static bool alters_workload(const struct state *state, const struct change *change)
{
    if (change->tries_secrets || alters_revision(state, change)) return true;
    if (change->unchanged) return false;
    if (rollout_is_rollback(change->rollout)) return true;
    const struct application *application = state_application_of(state, change->name);
    const struct release_entry *last = application_entry(application, change->name, RELEASE_NOW);
    if (last == NULL) return false;
    const struct release *release = application_release(application, last->release);
    return release != NULL && release->status != RELEASE_STATUS(SUCCEEDED);
}

bool change_has_new_commit(const struct state *state, const struct change *change)
{
    const char *commit = change->rollout->head->git_sha;
    if (change->to == NULL || (commit == NULL && !rollout_is_rollback(change->rollout)))
        return false;
    return g_strcmp0(workload_release(state, change->name, change->to->spec, false).git_sha,
                     commit) != 0;
}

/* A rollback of a release in progress is always recorded, even if that had changed nothing yet. */
static void parts_add_targets(const struct state *state, GTree *parts, const GPtrArray *targets)
{
    EACH_POINTER (const Brood__RollbackTarget, target, targets) {
        const struct application *application = state_application(state, target->application);
        struct part *part =
            part_named(parts, target->application, !application_is_single(application));
        part->target = target;
        if (application_release(application, target->from_release)->status ==
            RELEASE_STATUS(RUNNING))
            part->is_release = true;
    }
}

void releases_begin(struct state *state, const struct rollout *draft, const GPtrArray *targets)
{
    const Brood__Rollout *head = draft->head;
    struct release model = {.status = RELEASE_STATUS(RUNNING)};
    switch (head->kind) {
    case ROLLOUT_KIND(APPLY): model.kind = RELEASE_KIND(APPLY); break;
    case ROLLOUT_KIND(ROLLBACK): model.kind = RELEASE_KIND(ROLLBACK); break;
    case ROLLOUT_KIND(REMOVE): model.kind = RELEASE_KIND(REMOVE); break;
    case ROLLOUT_KIND(SECRETS): model.kind = RELEASE_KIND(SECRETS); break;
    default: return;
    }
    model.git_sha = head->git_sha;
    model.message = head->message;
    model.by = head->by;
    model.caller = head->caller;
    model.automatic = head->automatic;
    model.created_at = state->stamp_ms;
    model.rollout = model.create_index = head->create_index;

    g_autoptr(GTree) parts = g_tree_new_full(compare_keys, NULL, NULL, part_free);
    EACH_IN (const struct change, change, draft->changes, draft->change_count) {
        struct release_entry entry = {.name = change->name,
                                      .revision = change->to,
                                      .changed = alters_workload(state, change),
                                      .new_secrets = change->tries_secrets,
                                      .job = change->repeats_job ? JOB_RESULT(NOT_RUN)
                                                                 : JOB_RESULT(NO_JOB),
                                      .was_stopped = change->to == NULL && change->was_stopped};
        parts_add_workload(state, parts, entry, !alters_revision(state, change));
        if (!rollout_is_rollback(draft) || !change_has_new_commit(state, change)) continue;
        part_named(parts, application_name(entry.name, change->to->spec), false)->is_release = true;
    }
    EACH_POINTER (const Brood__ApplicationSettings, settings, draft->supervisors_before) {
        if (strcmp(settings->name, NO_APPLICATION) != 0)
            part_named(parts, settings->name, true)->changes_supervisor = true;
    }
    if (targets != NULL) parts_add_targets(state, parts, targets);
    bool keeps_commit = model.kind == RELEASE_KIND(REMOVE) || model.kind == RELEASE_KIND(SECRETS);
    record_parts(state, parts, &model, keeps_commit);
}

void releases_trim(struct state *state, uint64_t rollout)
{
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout);
    EACH_POINTER (const struct release, release, releases)
        application_trim(state, application_edit(state, release->application));
}

/* Running another command under the name of an earlier one is a job run, not a release. */
static bool is_job_run(const struct state *state, const struct workload *workload,
                       const struct spec *spec)
{
    return is_one_off_job(workload->wanted->spec) && is_one_off_job(spec) &&
           application_entry(state_application_of(state, workload->name), workload->name,
                             RELEASE_NOW) == NULL;
}

void releases_record_put(struct state *state, const char *name, struct revision *revision)
{
    const struct workload *workload = state_workload(state, name);
    const struct spec *spec = revision->spec;
    if (workload == NULL || is_job_run(state, workload, spec)) {
        uint64_t newest = next_number(state, application_name(name, spec)) - 1;
        if (revision->release == 0) revision->release = (uint32_t)MAX(newest, 1);
        return;
    }
    struct release model = model_of_put(!workload->deployed, state->stamp_ms, state->index);
    model.caller = state->caller != NULL ? state->caller->name : NULL;
    g_autoptr(GTree) parts = g_tree_new_full(compare_keys, NULL, NULL, part_free);
    struct release_entry entry = {.name = (char *)name, .revision = revision, .changed = true};
    entry.new_secrets = spec_equal(workload->wanted->spec, spec);
    parts_add_workload(state, parts, entry, entry.new_secrets);
    record_parts(state, parts, &model, false);
    /* No rollout will expire, and take the history that the child leaves behind with it. */
    if (!application_is_named(workload->wanted->spec->application) &&
        application_is_named(spec->application) &&
        application_is_single(state_application(state, name)))
        application_drop(state, name);
}

void releases_record_supervisor(struct state *state, const struct supervisor_record *supervisor)
{
    if (!application_is_named(supervisor->name)) return;
    drop_namesake(state, supervisor->name);
    const struct release *newest = application_newest(state_application(state, supervisor->name));
    if (newest == NULL || newest->create_index != state->index) return;
    struct release *release = release_edit(state, newest);
    message_free(release->supervisor);
    release->supervisor = message_copy(&supervisor->spec->base);
}

/* ----------------------------------------------------------------- outcomes */

static void record_success(struct state *state, const struct rollout *rollout,
                           struct release *release)
{
    release->status = RELEASE_STATUS(SUCCEEDED);
    release->worked = true;
    release->worked = release_has_worked(state, release);
    if (!rollout_is_rollback(rollout)) return;
    bool is_whole = release->returns_to != 0 && !release->partial;
    const struct application *application = state_application(state, release->application);
    EACH_REPEATED (struct release, earlier, application, releases) {
        bool is_undone = (is_whole && earlier->number > release->returns_to) ||
                         (rollout->undoes != 0 && earlier->rollout == rollout->undoes);
        if (is_undone && earlier->number < release->number && earlier->rolled_back_by == 0)
            earlier->rolled_back_by = release->number;
    }
}

void releases_record_end(struct state *state, const struct rollout *rollout)
{
    Brood__Rollout__State end = rollout->head->state;
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout->head->create_index);
    EACH_POINTER (const struct release, found, releases) {
        struct release *release = release_edit(state, found);
        if (end == ROLLOUT(SUCCEEDED)) record_success(state, rollout, release);
        else if (end == ROLLOUT(FAILED)) release->status = RELEASE_STATUS(FAILED);
        else release->status = RELEASE_STATUS(ABORTED);
    }
}

/* ----------------------------------------------------------------- removals */

/* The history of a single workload that is gone lasts as long as one of its rollouts is kept. */
static void drop_if_abandoned(struct state *state, const char *name)
{
    const struct application *application = state_application(state, name);
    if (application == NULL || !application_is_single(application)) return;
    if (application_stored_spec(state, name, name) != NULL) return;
    bool has_rollout = false;
    EACH_REPEATED (const struct release, release, application, releases)
        if (state_rollout(state, release->rollout) != NULL) has_rollout = true;
    if (!has_rollout || application->n_entries == 0) application_drop(state, name);
}

void releases_record_expiry(struct state *state, uint64_t rollout)
{
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout);
    EACH_POINTER (const struct release, release, releases)
        drop_if_abandoned(state, release->application);
}

void releases_record_departure(struct state *state, const struct workload *workload, bool is_final)
{
    const char *name = application_name(workload->name, workload->wanted->spec);
    struct application *application = application_edit(state, name);
    if (application == NULL) return;
    g_autoptr(GPtrArray) entries = workload_entries(application, workload->name);
    EACH_POINTER (const struct release_entry, entry, entries) {
        if (!is_final || entry->revision == NULL) break;
        application_remove_entry(state, application, entry);
    }
    application_trim_workload(state, application, workload->name);
    drop_if_abandoned(state, name);
}

/* --------------------------------------------------------------------- jobs */

/* What the child says about `spec`, given what was known before. */
static Brood__ReleaseRecord__JobResult result_of(const struct child_record *job,
                                                 const struct spec *spec,
                                                 Brood__ReleaseRecord__JobResult known)
{
    if (!spec_equal(child_assigned_spec(job), spec)) return known;
    if (job->state == BROOD__CHILD_STATE__COMPLETED)
        return job->epoch != 0 ? JOB_RESULT(COMPLETED) : known;
    if (job->state == BROOD__CHILD_STATE__FAILED) return JOB_RESULT(UNSUCCESSFUL);
    if (job->desired == BROOD__DESIRED__DESIRED_STOPPED)
        return known == JOB_RESULT(STARTED) ? JOB_RESULT(UNSUCCESSFUL) : known;
    return job->node != NULL && !job->want_down ? JOB_RESULT(STARTED) : known;
}

/* A job with a count has completed when all of its replicas have. */
static Brood__ReleaseRecord__JobResult result_of_replicas(const struct state *state,
                                                          const struct release_entry *entry,
                                                          Brood__ReleaseRecord__JobResult own)
{
    if (own != JOB_RESULT(COMPLETED))
        return entry->job == JOB_RESULT(UNSUCCESSFUL) ? entry->job : own;
    EACH_CHILD (replica, walk_replicas(state, entry->name, NULL)) {
        if (!replica->removing && result_of(replica, entry_spec(entry), entry->job) != own)
            return entry->job;
    }
    return own;
}

/* Updates the entry that has introduced the job's spec, and those that have listed it since.
 * `outcome` is the result of a run that `job` does not show yet, or else NO_JOB. */
static void record_job(struct state *state, const struct child_record *job,
                       Brood__ReleaseRecord__JobResult outcome)
{
    const struct spec *spec = child_assigned_spec(job);
    const char *name = child_workload_name(job);
    struct application *application = application_edit(state, application_name(name, spec));
    if (application == NULL) return;
    g_autoptr(GPtrArray) entries = workload_entries(application, name);
    bool is_older = false;
    EACH_POINTER (struct release_entry, entry, entries) {
        if (entry->job == JOB_RESULT(NO_JOB) || !spec_equal(entry_spec(entry), spec)) continue;
        if (is_older && entry->job != JOB_RESULT(STARTED)) continue;
        if (entry->job == JOB_RESULT(COMPLETED)) return;
        Brood__ReleaseRecord__JobResult result = outcome;
        if (outcome == JOB_RESULT(NO_JOB)) result = result_of(job, spec, entry->job);
        if (spec->service != NULL) result = result_of_replicas(state, entry, result);
        entry->job = (uint8_t)result;
        if (entry->changed) is_older = true;
    }
}

/* A run that was left to finish ends in the same write that gives the child its next spec. */
static void record_replaced_job(struct state *state, const struct child_record *old,
                                const struct child_record *next)
{
    const Brood__Run *before = child_current_run(old);
    if (before == NULL) return;
    const Brood__Run *run = next != NULL ? child_run(next, before->number) : NULL;
    if (run != NULL && run->state == RUN(RUNNING)) return;
    if (run != NULL && run->state == RUN(SUCCEEDED)) record_job(state, old, JOB_RESULT(COMPLETED));
    else if (old->node != NULL) record_job(state, old, JOB_RESULT(UNSUCCESSFUL));
}

void releases_record_job(struct state *state, const struct child_record *old,
                         const struct child_record *next)
{
    const struct spec *before = child_assigned_spec(old);
    const struct spec *after = next != NULL ? child_assigned_spec(next) : NULL;
    if (is_one_off_job(before) && !spec_equal(before, after)) record_replaced_job(state, old, next);
    if (next != NULL && is_one_off_job(after) &&
        (old->state != next->state || !spec_equal(before, after)))
        record_job(state, next, JOB_RESULT(NO_JOB));
}
