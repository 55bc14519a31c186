#include "raft_fsm/store/releases.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/workload.h"
#include <string.h>

/* What an entry costs besides its spec and rule. No sizeof: all servers must count alike. */
#define ENTRY_BYTES 192

static bool is_one_off_job(const struct spec *spec)
{
    return spec != NULL && spec_is_job(spec) && !spec->scheduled;
}

static bool has_supervisor(const struct spec *spec)
{
    return strcmp(spec->supervisor, "default") != 0;
}

/* ---------------------------------------------------------------- recording */

/* The part of a request that concerns one application. It borrows its strings and specs. */
struct part {
    const char *application;
    GArray *entries; /* struct release_entry */
    uint64_t returns_to;
    bool is_supervisor, changes_supervisor, changes_workload;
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
        part->entries = g_array_new(FALSE, FALSE, sizeof(struct release_entry));
        g_tree_insert(parts, (char *)application, part);
    }
    if (is_supervisor) part->is_supervisor = true;
    return part;
}

/* Adds the entry to the application of `spec`. */
static void parts_add(GTree *parts, const struct release_entry *entry, const struct spec *spec,
                      uint64_t returns_to)
{
    struct part *part =
        part_named(parts, application_name(entry->name, spec), has_supervisor(spec));
    g_array_append_vals(part->entries, entry, 1);
    if (entry->changed) part->changes_workload = true;
    part->returns_to = MAX(part->returns_to, returns_to);
}

/* The same for the workload's application; a workload that moves concerns two. */
static void parts_add_workload(const struct state *state, GTree *parts,
                               const struct release_entry *entry, uint64_t returns_to)
{
    struct workload old;
    const struct spec *stored = state_workload(state, entry->name, &old) ? old.newest.spec : NULL;
    const struct spec *spec = entry->spec != NULL ? entry->spec : stored;
    if (spec == NULL) return;
    bool moves = stored != NULL && strcmp(application_name(entry->name, stored),
                                          application_name(entry->name, spec)) != 0;
    /* If a rollback moves it back, the number is a release of the application that it leaves. */
    parts_add(parts, entry, spec, moves ? 0 : returns_to);
    if (!moves) return;
    struct release_entry departure = {.name = entry->name, .changed = true, .moved = true};
    parts_add(parts, &departure, stored, returns_to);
}

/* A new supervisor must not inherit the history of a removed workload that had its name. */
static void drop_namesake(struct state *state, const char *supervisor)
{
    if (application_is_single(state_application(state, supervisor)) &&
        application_stored_spec(state, supervisor, supervisor) == NULL)
        application_drop(state, supervisor);
}

static uint64_t next_number(const struct state *state, const char *application)
{
    const Brood__ReleaseRecord *newest = application_newest(state_application(state, application));
    return newest != NULL ? newest->number + 1 : 1;
}

/* Stores what a workload has at present as its entry of the release `number`. */
static void put_stored_entry(struct state *state, struct application *application,
                             const struct workload *workload, uint64_t number)
{
    Brood__EntryRule rule = BROOD__ENTRY_RULE__INIT;
    rule.name = (char *)workload->name;
    rule.update = (Brood__UpdatePolicy *)workload->update;
    MESSAGE_SET(&rule, start_first, workload->start_first);
    if (workload->keep_count) MESSAGE_SET(&rule, keep_count, true);
    struct spec *spec = workload->newest.spec;
    struct release_entry entry = {.name = rule.name,
                                  .release = number,
                                  .spec = spec,
                                  .rule = workload->deployed ? &rule : NULL,
                                  .count = workload->count,
                                  .changed = true};
    entry.git_sha = (char *)workload_release(state, workload->name, spec).git_sha;
    application_put_entry(state, application, &entry);
}

/* A PUT that creates a child records nothing. Its release is written now if the application has
 * none, or if its history says that the child does not exist. */
static void record_creations(struct state *state, const struct part *part)
{
    uint64_t number = next_number(state, part->application);
    struct application *application = NULL;
    EACH_ELEMENT (const struct release_entry, entry, part->entries) {
        struct workload workload;
        if (!state_workload(state, entry->name, &workload) || workload.deployed) continue;
        if (application_stored_spec(state, part->application, entry->name) == NULL) continue;
        const struct release_entry *last = application_entry(
            state_application(state, part->application), entry->name, RELEASE_NOW);
        if (number > 1 && (last == NULL || last->spec != NULL)) continue;
        if (application == NULL) {
            Brood__ReleaseRecord *release = release_synthesize(state, workload.child);
            release->number = number;
            application = application_add_release(state, release);
        }
        put_stored_entry(state, application, &workload, number);
    }
}

/* A workload that exists, but not in this history, must survive a rollback of the new release. */
static void record_arrival(struct state *state, struct application *application, const char *name)
{
    struct workload workload;
    if (!state_workload(state, name, &workload)) return;
    const struct release_entry *last = application_entry(application, name, RELEASE_NOW);
    if (last == NULL) put_stored_entry(state, application, &workload, 0);
    else if (last->spec == NULL) ((struct release_entry *)last)->moved = true;
}

static void record_entry(struct state *state, struct application *application,
                         Brood__ReleaseRecord *release, struct release_entry entry,
                         bool keeps_commit)
{
    record_arrival(state, application, entry.name);
    const struct release_entry *last = application_entry(application, entry.name, RELEASE_NOW);
    bool repeats = last != NULL && spec_equal(last->spec, entry.spec);
    entry.release = release->number;
    entry.rollout = release->rollout;
    entry.git_sha = keeps_commit && last != NULL ? last->git_sha : release->git_sha;
    if (release->kind == RELEASE_KIND(ROLLBACK) && entry.spec != NULL) {
        const struct release_entry *source =
            application_entry(application, entry.name, release->returns_to);
        if (source != NULL && spec_equal(source->spec, entry.spec)) entry.git_sha = source->git_sha;
        else entry.git_sha = (char *)workload_release(state, entry.name, entry.spec).git_sha;
    }
    if (is_one_off_job(entry.spec)) entry.job = JOB_RESULT(NOT_RUN);
    bool is_retry = repeats && entry.changed && last->job == JOB_RESULT(UNSUCCESSFUL);
    if (repeats && !is_retry && last->job != JOB_RESULT(NO_JOB) &&
        application_stored_spec(state, application->name, entry.name) != NULL)
        entry.job = last->job;

    release->size_bytes += ENTRY_BYTES;
    if (entry.rule != NULL) release->size_bytes += brood__entry_rule__get_packed_size(entry.rule);
    if (repeats) entry.spec = last->spec;
    else if (entry.spec != NULL) release->size_bytes += entry.spec->size;
    application_put_entry(state, application, &entry);
}

/* `model` has the fields that all releases of the request share. For message_free. */
static Brood__ReleaseRecord *release_new(const struct state *state, const struct part *part,
                                         Brood__ReleaseRecord model, bool keeps_commit)
{
    const struct application *application = state_application(state, part->application);
    model.application = (char *)part->application;
    model.number = next_number(state, part->application);
    model.caller = state->caller != NULL ? state->caller->name : NULL;
    model.created_at = state->stamp_ms;
    model.create_index = state->index;
    model.changes_supervisor = part->changes_supervisor;

    const Brood__ReleaseRecord *current = application_current(application);
    if (keeps_commit && current != NULL) model.git_sha = current->git_sha;
    const Brood__ReleaseRecord *target = application_release(application, part->returns_to);
    if (target != NULL) {
        model.git_sha = target->partial ? NULL : target->git_sha;
        model.message = target->partial ? NULL : target->message;
        model.returns_to = target->number;
        model.origin = target->origin != 0 && !target->partial ? target->origin : target->number;
    }
    /* If the command goes on to store other settings, releases_record_supervisor replaces these. */
    Brood__SupervisorSpec plain = BROOD__SUPERVISOR_SPEC__INIT;
    plain.name = model.application;
    const struct supervisor_record *supervisor = state_supervisor(state, part->application);
    if (part->is_supervisor) model.supervisor = supervisor != NULL ? supervisor->spec : &plain;
    return message_copy(&model.base);
}

/* With `keeps_commit`, the request brings no new code. */
static void record_parts(struct state *state, GTree *parts, const Brood__ReleaseRecord *model,
                         bool keeps_commit)
{
    EACH_TREE_VALUE (const struct part, part, parts) {
        if (!part->changes_workload && !part->changes_supervisor) continue;
        if (part->is_supervisor) drop_namesake(state, part->application);
        record_creations(state, part);
        application_evaluate_current(state, part->application);
        Brood__ReleaseRecord *release = release_new(state, part, *model, keeps_commit);
        struct application *application = application_add_release(state, release);
        EACH_ELEMENT (const struct release_entry, entry, part->entries)
            record_entry(state, application, release, *entry, keeps_commit);
        application_trim(state, application);
    }
}

static bool has_same_policy(const struct change *change)
{
    const Brood__EntryRule *rule = change->rule;
    const Brood__UpdatePolicy *update = rule != NULL ? rule->update : NULL;
    if (change->start_first_before != (rule != NULL && rule->start_first)) return false;
    if (change->keep_count_before != (rule != NULL && rule->keep_count)) return false;
    if (update == NULL || change->update_before == NULL) return update == change->update_before;
    return message_equal(&update->base, &change->update_before->base);
}

/* Whether the change alters its workload, or resumes a release that did not succeed. */
static bool alters_workload(const struct state *state, const struct change *change)
{
    struct workload now;
    if (change->target == NULL || !state_workload(state, change->name, &now)) return true;
    if (!spec_equal(now.newest.spec, change->target)) return true;
    if (change->rollout->head->kind == ROLLOUT_KIND(SECRETS)) return false;
    if (now.service != NULL && now.count != change->count) return true;
    if (!has_same_policy(change)) return true;
    const struct application *application =
        state_application(state, application_name(change->name, change->target));
    const struct release_entry *last = application_entry(application, change->name, RELEASE_NOW);
    if (last == NULL || !spec_equal(last->spec, change->target)) return true;
    if (change->unchanged) return false;
    if (change->rollout->head->kind == ROLLOUT_KIND(ROLLBACK)) return true;
    const Brood__ReleaseRecord *release = application_release(application, last->release);
    return release != NULL && release->status != RELEASE_STATUS(SUCCEEDED);
}

void releases_begin(struct state *state, const struct rollout *rollout)
{
    const Brood__Rollout *head = rollout->head;
    Brood__ReleaseRecord model = BROOD__RELEASE_RECORD__INIT;
    switch (head->kind) {
    case ROLLOUT_KIND(APPLY): model.kind = RELEASE_KIND(APPLY); break;
    case ROLLOUT_KIND(ROLLBACK): model.kind = RELEASE_KIND(ROLLBACK); break;
    case ROLLOUT_KIND(REMOVE): model.kind = RELEASE_KIND(REMOVE); break;
    case ROLLOUT_KIND(SECRETS): model.kind = RELEASE_KIND(PUT); break;
    default: return;
    }
    model.git_sha = head->git_sha;
    model.message = head->message;
    model.by = head->by;
    model.rollout = head->create_index;

    g_autoptr(GTree) parts = g_tree_new_full(compare_keys, NULL, NULL, part_free);
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (change->only_rotates) continue;
        bool removes = change->target == NULL;
        struct release_entry entry = {.name = change->name,
                                      .spec = change->target,
                                      .rule = change->rule,
                                      .count = removes ? change->count_before : change->count,
                                      .changed = alters_workload(state, change),
                                      .was_stopped = removes && change->was_stopped};
        parts_add_workload(state, parts, &entry, change->returns_to);
    }
    EACH_POINTER (const Brood__SupervisorSpec, settings, rollout->supervisors_before) {
        if (strcmp(settings->name, "default") != 0)
            part_named(parts, settings->name, true)->changes_supervisor = true;
    }
    bool keeps_commit = model.kind == RELEASE_KIND(REMOVE) || model.kind == RELEASE_KIND(PUT);
    record_parts(state, parts, &model, keeps_commit);
}

void releases_record_put(struct state *state, const struct child_record *child, struct spec *spec)
{
    /* Running another command under the name of an earlier one is a job run, not a release. */
    if (is_one_off_job(child->spec) && is_one_off_job(spec) &&
        application_entry(state_application_of(state, child->name), child->name, RELEASE_NOW) ==
            NULL)
        return;
    Brood__ReleaseRecord model = BROOD__RELEASE_RECORD__INIT;
    model.kind = RELEASE_KIND(PUT);
    model.status = RELEASE_STATUS(SUCCEEDED);
    model.worked = !child->deployed;
    Brood__EntryRule rule = BROOD__ENTRY_RULE__INIT;
    rule.name = child->name;
    rule.update = child->rare->update;
    MESSAGE_SET(&rule, start_first, child->rare->start_first);
    struct release_entry entry = {.name = child->name,
                                  .spec = spec,
                                  .rule = child->deployed ? &rule : NULL,
                                  .count = 1,
                                  .changed = true};
    g_autoptr(GTree) parts = g_tree_new_full(compare_keys, NULL, NULL, part_free);
    parts_add_workload(state, parts, &entry, 0);
    record_parts(state, parts, &model, false);
    /* No rollout will expire, and take the history that the child leaves behind with it. */
    if (!has_supervisor(child->spec) && has_supervisor(spec) &&
        application_is_single(state_application(state, child->name)))
        application_drop(state, child->name);
}

void releases_record_supervisor(struct state *state, const struct supervisor_record *supervisor)
{
    if (strcmp(supervisor->name, "default") == 0) return;
    drop_namesake(state, supervisor->name);
    const Brood__ReleaseRecord *newest =
        application_newest(state_application(state, supervisor->name));
    if (newest == NULL || newest->create_index != state->index || newest->rolled_back_by != 0)
        return;
    Brood__ReleaseRecord *release = release_edit(state, newest);
    message_free(release->supervisor);
    release->supervisor = message_copy(&supervisor->spec->base);
}

/* ----------------------------------------------------------------- outcomes */

/* Whether the entry describes its workload as it is stored, or a job that has been started. */
static bool is_in_place(const struct state *state, const struct application *application,
                        const struct release_entry *entry)
{
    if (entry->job != JOB_RESULT(NO_JOB) && entry->job != JOB_RESULT(NOT_RUN)) return true;
    return spec_equal(entry->spec, application_stored_spec(state, application->name, entry->name));
}

/* Puts the workload's last entry with this spec in force, by undoing the later ones as of the
 * release `number`. A NULL spec needs no entry. Nothing changes if any other spec has none.
 */
static void return_to_entry(struct application *application, const char *workload,
                            const struct spec *spec, uint64_t number)
{
    g_autoptr(GPtrArray) entries = workload_entries(application, workload);
    struct release_entry *target = NULL;
    EACH_POINTER (struct release_entry, entry, entries) {
        if (!spec_equal(entry->spec, spec)) continue;
        if (entry->undone_by == 0 || (target == NULL && spec != NULL)) target = entry;
        if (entry->undone_by == 0) break;
    }
    if (target == NULL && spec != NULL) return;
    EACH_POINTER (struct release_entry, entry, entries) {
        if (entry == target) {
            entry->undone_by = 0;
            break;
        }
        if (entry->undone_by != 0) continue;
        /* A workload can vanish while its `count` is being removed. Its past remains valid. */
        const Brood__ReleaseRecord *release = application_release(application, entry->release);
        bool has_succeeded =
            release != NULL ? release->status == RELEASE_STATUS(SUCCEEDED) : entry->release != 0;
        if (spec == NULL && has_succeeded) break;
        entry->undone_by = MAX(entry->release, number);
    }
}

/* A reversal can restore a workload that a superseded rollout has removed or moved, so that the
 * reversed release has no entry for it in that application. */
static void record_restored(struct state *state, const char *workload, const struct spec *spec)
{
    struct application *application = application_edit(state, application_name(workload, spec));
    if (application == NULL) return;
    return_to_entry(application, workload, spec, application_newest(application)->number);
}

/* A reversal also undoes the unfinished releases that lie between its release and its target. */
static void undo_superseded(struct state *state, struct application *application,
                            const struct change *change, uint64_t number)
{
    bool moves_away =
        change->target != NULL &&
        strcmp(application_name(change->name, change->target), application->name) != 0;
    return_to_entry(application, change->name, moves_away ? NULL : change->target, number);
    g_autoptr(GPtrArray) entries = workload_entries(application, change->name);
    EACH_POINTER (const struct release_entry, entry, entries) {
        if (entry->undone_by != number) continue;
        const Brood__ReleaseRecord *release = application_release(application, entry->release);
        if (release != NULL && release->rolled_back_by == 0)
            release_edit(state, release)->rolled_back_by = number;
    }
}

/* Jobs and adopted processes keep their new spec. */
static void reverse_entry(struct state *state, struct application *application,
                          struct release_entry *entry)
{
    const struct change *change = state_change(state, entry->name);
    if (change == NULL || change->rollout->head->create_index != entry->rollout) {
        entry->undone_by = entry->release;
    } else if (!spec_equal(change->target, entry->spec)) {
        entry->undone_by = entry->release;
        undo_superseded(state, application, change, entry->release);
    } else if (is_one_off_job(entry->spec)) {
        if (!is_in_place(state, application, entry)) entry->undone_by = entry->release;
    } else {
        const struct release_entry *before =
            application_entry(application, entry->name, entry->release - 1);
        if (before != NULL && spec_equal(before->spec, entry->spec))
            entry->undone_by = entry->release;
    }
}

void releases_record_reversal(struct state *state, const struct rollout *rollout)
{
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout->head->create_index);
    EACH_POINTER (const Brood__ReleaseRecord, found, releases) {
        Brood__ReleaseRecord *release = release_edit(state, found);
        release->status =
            rollout->head->n_failing > 0 ? RELEASE_STATUS(FAILED) : RELEASE_STATUS(ABORTED);
        release->rolled_back_by = release->number;
        struct application *application = application_edit(state, release->application);
        g_autoptr(GPtrArray) entries = release_entries(application, release->number);
        EACH_POINTER (struct release_entry, entry, entries)
            reverse_entry(state, application, entry);
    }
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (change->target == NULL || change_is_job(change)) continue;
        const char *application = application_name(change->name, change->target);
        bool stays =
            state_change(state, change->name) == NULL &&
            spec_equal(application_stored_spec(state, application, change->name), change->target);
        if (!change->unchanged || stays) record_restored(state, change->name, change->target);
    }
}

static void record_success(struct application *application, Brood__ReleaseRecord *release)
{
    release->status = RELEASE_STATUS(SUCCEEDED);
    release->worked = true;
    if (release->returns_to == 0 || release->partial) return;
    EACH_POINTER (Brood__ReleaseRecord, skipped, application->releases) {
        if (skipped->number > release->returns_to && skipped->number < release->number &&
            skipped->rolled_back_by == 0)
            skipped->rolled_back_by = release->number;
    }
}

/* A rollout that has ended early, forwards or backwards, has not reached all of its workloads. The
 * content that is in force must say what they have. */
static void settle_entries(const struct state *state, struct application *application,
                           uint64_t number)
{
    g_autoptr(GPtrArray) entries = release_entries(application, number);
    EACH_POINTER (const struct release_entry, own, entries) {
        if (state_change(state, own->name) != NULL) continue;
        const struct release_entry *last = application_entry(application, own->name, RELEASE_NOW);
        if (last != NULL && is_in_place(state, application, last)) continue;
        /* A PUT may have created a child with the name that the release has freed. */
        const struct child_record *child = state_child(state, own->name);
        if (own->spec == NULL && child != NULL && !child->deployed &&
            child->create_index > own->rollout)
            continue;
        const struct spec *stored = application_stored_spec(state, application->name, own->name);
        return_to_entry(application, own->name, stored, number);
    }
}

void releases_record_end(struct state *state, const struct rollout *rollout)
{
    Brood__Rollout__State end = rollout->head->state;
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout->head->create_index);
    EACH_POINTER (const Brood__ReleaseRecord, found, releases) {
        Brood__ReleaseRecord *release = release_edit(state, found);
        struct application *application = application_edit(state, release->application);
        if (end == ROLLOUT(SUCCEEDED)) {
            record_success(application, release);
            release->worked = release_has_worked(state, release);
        } else if (end == ROLLOUT(FAILED)) {
            release->status = RELEASE_STATUS(FAILED);
        } else if (release->status == RELEASE_STATUS(RUNNING)) {
            release->status = RELEASE_STATUS(ABORTED);
        }
        if (release->rolled_back_by == release->number && end != ROLLOUT(ROLLED_BACK))
            MESSAGE_SET(release, reversal_incomplete, true);
        settle_entries(state, application, release->number);
    }
}

void releases_record_undo(struct state *state, uint64_t rollout)
{
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout);
    EACH_POINTER (const Brood__ReleaseRecord, found, releases) {
        if (!found->reversal_incomplete) continue;
        Brood__ReleaseRecord *release = release_edit(state, found);
        MESSAGE_SET(release, reversal_incomplete, false);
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
    EACH_POINTER (const Brood__ReleaseRecord, release, application->releases)
        if (state_rollout(state, release->rollout) != NULL) has_rollout = true;
    if (!has_rollout || g_tree_nnodes(application->entries) == 0) application_drop(state, name);
}

void releases_record_expiry(struct state *state, uint64_t rollout)
{
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout);
    EACH_POINTER (const Brood__ReleaseRecord, release, releases)
        drop_if_abandoned(state, release->application);
}

static bool is_workload(const struct child_record *child)
{
    return child != NULL && child->spec->service == NULL && !child->rare->surge && !child->removing;
}

/* With `is_final`, no rollback may bring the child back, unless a release has removed it. */
static void record_departure(struct state *state, const struct child_record *child, bool is_final)
{
    if (state_service(state, child->name) != NULL) return;
    const char *name = application_name(child->name, child->spec);
    struct application *application = application_edit(state, name);
    if (application == NULL) return;
    g_autoptr(GPtrArray) entries = workload_entries(application, child->name);
    EACH_POINTER (const struct release_entry, entry, entries) {
        if (!is_final || (entry->spec == NULL && entry->undone_by == 0)) break;
        application_remove_entry(state, application, entry);
    }
    application_trim_workload(state, application, child->name);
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
        if (!replica->removing && result_of(replica, entry->spec, entry->job) != own)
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
    const char *name = spec->service != NULL ? spec->service : job->name;
    struct application *application = application_edit(state, application_name(name, spec));
    if (application == NULL) return;
    g_autoptr(GPtrArray) entries = workload_entries(application, name);
    bool is_older = false;
    EACH_POINTER (struct release_entry, entry, entries) {
        if (entry->job == JOB_RESULT(NO_JOB) || !spec_equal(entry->spec, spec)) continue;
        bool is_closed = is_older || entry->undone_by != 0;
        if (is_closed && entry->job != JOB_RESULT(STARTED)) continue;
        if (entry->job == JOB_RESULT(COMPLETED)) return;
        Brood__ReleaseRecord__JobResult result = outcome;
        if (outcome == JOB_RESULT(NO_JOB)) result = result_of(job, spec, entry->job);
        entry->job = spec->service != NULL ? result_of_replicas(state, entry, result) : result;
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

void releases_record_child(struct state *state, const struct child_record *old,
                           const struct child_record *next)
{
    if (old == NULL) return;
    const struct spec *before = child_assigned_spec(old);
    const struct spec *after = next != NULL ? child_assigned_spec(next) : NULL;
    if (is_one_off_job(before) && !spec_equal(before, after)) record_replaced_job(state, old, next);
    if (next != NULL && is_one_off_job(after) &&
        (old->state != next->state || !spec_equal(before, after)))
        record_job(state, next, JOB_RESULT(NO_JOB));
    if (!is_workload(old) || is_workload(next)) return;
    bool becomes_replica = next != NULL && !next->removing;
    /* Its retain_ms has passed. Unlike a job, a rollback would create and run it again. */
    bool has_expired = old->rare->ended_at_ms != 0 && !spec_is_job(old->spec) &&
                       old->spec->retain_ms >= 0 && state->rollouts->acting == 0;
    record_departure(state, old, !old->deployed || becomes_replica || has_expired);
}
