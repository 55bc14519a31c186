#include "raft_fsm/rollout/rollback.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/saved_files.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/rollout/secret_rotation.h"
#include "raft_fsm/rollout/service_changes.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include <inttypes.h>
#include <string.h>

void rollback_clear(struct rollback *rollback)
{
    g_clear_pointer(&rollback->draft, rollout_unref);
    g_clear_pointer(&rollback->targets, g_ptr_array_unref);
    g_clear_pointer(&rollback->undone, g_array_unref);
}

/* ---------------------------------------------------------------- one workload */

/* A count that `brood scale` has set since the last manifest is kept. */
static int32_t choose_count(const struct rollback_part *part, const struct release_entry *goal,
                            int32_t present)
{
    const struct change *undone =
        part->only != NULL ? g_hash_table_lookup(part->only, goal->name) : NULL;
    if (goal->spec->service == NULL || goal->count < 0) return goal->count;
    bool knows_count = undone != NULL && undone->count_before >= 0;
    int32_t former = knows_count ? undone->count_before : goal->count;
    if (present < 0) return former;
    g_autoptr(GPtrArray) entries = workload_entries(part->application, goal->name);
    EACH_POINTER (const struct release_entry, entry, entries) {
        if (entry->undone_by != 0 || entry->spec == NULL) continue;
        if (entry->spec->service == NULL) return former;
        if (entry->rule == NULL || !entry->rule->has_count) continue;
        return entry->rule->keep_count || entry->rule->count != present ? present : former;
    }
    return present;
}

bool removal_has_states(const struct state *state, const char *workload, uint64_t rollout)
{
    const struct key_table *kept = rollout != 0 ? removed_states(state, workload, rollout) : NULL;
    if (kept == NULL) return false;
    /* A key may have files or parameters. Any other record may be for a hand-off without a state,
     * or for a final save without files. */
    if (kept->head->on_demand) return name_set_count(kept->keys) > 0;
    struct name_cursor names = name_set_after(kept->keys, NULL);
    for (const struct key_record *record; (record = key_of_name(name_cursor_next(&names))) != NULL;)
        if (saved_files_has_versions(record->files) || record->has_files) return true;
    return kept->with_state > 0;
}

struct removal {
    uint64_t rollout; /* that has removed the workload's states; 0: none */
    /* Something other than a rollback has created the name again. That is another workload, and the
     * two never share their states. */
    bool is_name_reused;
};

/* What has happened to the workload's states after `goal`. */
static struct removal find_removal(const struct state *state, const struct application *application,
                                   const struct release_entry *goal)
{
    uint64_t found = 0;
    bool is_removed = false;
    g_autoptr(GPtrArray) entries = workload_entries(application, goal->name);
    for (guint i = entries->len; i-- > 0;) {
        const struct release_entry *entry = entries->pdata[i];
        if (entry->release <= goal->release || entry->undone_by != 0) continue;
        const Brood__ReleaseRecord *release = application_release(application, entry->release);
        bool is_rollback = release != NULL && release->kind == RELEASE_KIND(ROLLBACK);
        if (is_removed && entry->spec != NULL && !is_rollback) return (struct removal){found, true};
        is_removed = entry->spec == NULL;
        if (is_removed && !removal_has_states(state, goal->name, found)) found = entry->rollout;
    }
    return (struct removal){found, false};
}

/* Whether the workload and all of its children have the change's target, and will keep it. */
static bool is_in_place(const struct state *state, const struct change *change, bool must_be_up)
{
    const struct change *active = state_change(state, change->name);
    if (change->target == NULL)
        return change->before == NULL && (active == NULL || active->target == NULL);
    if (change->before == NULL || !spec_equal(change->before, change->target)) return false;
    if (active != NULL && (active->target == NULL || !spec_equal(active->target, change->target)))
        return false;
    const struct service_record *service = state_service(state, change->name);
    if (service != NULL && service->count != change->count) return false;
    if (service != NULL && service->count != COUNT_ON_DEMAND) {
        struct service_counts counts = state_service_counts(state, service);
        if (counts.surplus > 0 || counts.replicas != counts.count) return false;
    }
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children) {
        if (!spec_equal(child->spec, change->target)) return false;
        bool should_run =
            child->desired == BROOD__DESIRED__DESIRED_RUNNING && !spec_is_job(child->spec);
        if (must_be_up && should_run && !child_is_up(child)) return false;
    }
    return true;
}

/* The change that leads from the present to `goal`, which may be NULL. `latest` is the entry that
 * is in force. The result borrows from the state. */
static struct change change_towards(const struct state *state, const struct rollback_part *part,
                                    const struct release_entry *latest,
                                    const struct release_entry *goal)
{
    struct change change = {.name = latest->name, .count_before = latest->count};
    struct workload now;
    bool exists = state_workload(state, latest->name, &now);
    if (exists) {
        change.before = now.newest.spec;
        change.revision_before = now.newest.number;
        change.count_before = now.count;
        change.update = now.update;
    }
    change.count = change.count_before;
    if (goal != NULL && goal->spec != NULL) {
        change.target = goal->spec;
        change.rule = goal->rule;
        /* The present policy knows best how many replicas can be spared. */
        if (!exists && goal->rule != NULL) change.update = goal->rule->update;
        change.count = choose_count(part, goal, change.count_before);
        struct removal removal = find_removal(state, part->application, goal);
        change.restores = exists && removal.is_name_reused ? 0 : removal.rollout;
    }
    change.was_stopped = exists ? now.stopped : latest->was_stopped || change_is_job(&change);
    change.returns_to = part->to != NULL ? part->to->number : 0;
    change.unchanged = is_in_place(state, &change, part->retries);
    return change;
}

/* Whether the workload would become an application with the name of an unrelated supervisor. */
static bool clashes_with_supervisor(const struct state *state, const struct change *change)
{
    if (strcmp(change->target->supervisor, "default") != 0 || change->before == NULL) return false;
    if (strcmp(application_name(change->name, change->before), change->name) == 0) return false;
    return strcmp(change->name, "default") != 0 && state_supervisor(state, change->name) != NULL;
}

/* Another object may have taken one of the names since, and would get no step. */
static bool check_names(const struct state *state, const struct change *change, struct fault *fault)
{
    if (change->before == NULL && (!check_name_free(state, change->name, "", fault) ||
                                   !check_not_managed(state_child(state, change->name), "", fault)))
        return false;
    if (clashes_with_supervisor(state, change))
        return fault_set(fault, FAULT_CONFLICT, "",
                         "cannot move '%s' back: a supervisor has taken its name", change->name);
    bool adds_replicas = change->target->service != NULL && change->count != COUNT_PER_NODE &&
                         (change->before == NULL || change->before->service == NULL ||
                          change->count > change->count_before);
    return !adds_replicas || plan_replicas(state, change->target, change->count,
                                           &(struct replica_plan){.field = ""}, fault);
}

/* Children that a service has adopted are older than it, and must not be deleted with it. */
static bool check_can_delete(const struct state *state, const char *name, struct fault *fault)
{
    const struct service_record *service = state_service(state, name);
    if (service == NULL || service->count < 0) return true;
    g_autoptr(GPtrArray) replicas = workload_children(state, name);
    EACH_POINTER (const struct child_record, replica, replicas) {
        if (replica->spec->service != NULL && replica->create_index < service->create_index) {
            fault_set(fault, FAULT_CONFLICT, "",
                      "this would delete '%s', which existed before the service '%s' adopted it",
                      replica->name, name);
            return fault_advise(fault, ADVICE_ROLL_BACK_OTHERS, NULL, NULL);
        }
    }
    return true;
}

/* The blobs or the supervisor of an old spec may be gone. Rejecting the rollback is
 * better than doing only a part of it. */
static bool check_target(const struct state *state, const struct change *change,
                         struct fault *fault)
{
    if (change->unchanged) return true;
    if (change->target == NULL) return check_can_delete(state, change->name, fault);
    struct capacity_request room = {.supervisor = change->target->supervisor, .field = ""};
    if (!check_supervisor_capacity(state, &room, fault)) return false;
    if (!check_names(state, change, fault)) return false;
    if (!workload_check_keeps_data(state, change->name, change->target->service != NULL,
                                   change->count, "", fault))
        return false;
    if (!state_check_has_secrets(state, change->name, change->target, fault)) return false;
    if (change->target->blobs == NULL) return true;
    message_autofree Brood__ChildSpec *spec = spec_unpack(change->target);
    return check_blobs_exist(state, spec, "", fault);
}

/* The new workload would keep its own states, and the removed ones would expire unnoticed. */
static bool check_states_can_return(const struct state *state, const struct rollback_part *part,
                                    const struct change *change, const struct release_entry *goal,
                                    struct fault *fault)
{
    if (change->before == NULL || change->target == NULL) return true;
    struct removal removal = find_removal(state, part->application, goal);
    if (!removal.is_name_reused || !removal_has_states(state, change->name, removal.rollout))
        return true;
    fault_set(fault, FAULT_CONFLICT, "",
              "'%s' has been created again, so its removed states cannot be restored",
              change->name);
    g_autofree char *how = part->to != NULL
                               ? g_strdup_printf("to release %" PRIu64, part->to->number)
                               : g_strdup("again");
    return fault_advise(fault, ADVICE_ROLL_BACK_AFTER_REMOVAL, change->name, how);
}

/* Whether the change would run or remove a one-off job. */
static bool concerns_job(const struct change *change, const struct release_entry *latest)
{
    struct change forward = {.target = change->before ?: latest->spec, .before = change->target};
    return change_is_irreversible(&forward);
}

/* A finished job can be deleted without a release, and another application can then use its name.
 */
static bool is_job_of_reused_name(const struct state *state, const struct release_entry *latest)
{
    struct workload now;
    if (latest->spec == NULL || !spec_is_job(latest->spec)) return false;
    if (!state_workload(state, latest->name, &now)) return false;
    if (strcmp(now.newest.spec->supervisor, latest->spec->supervisor) == 0) return false;
    return now.create_index > latest->rollout;
}

/* Whether the change restores a removed job whose last run with that spec has completed. */
static bool restores_completed_job(const struct application *application,
                                   const struct change *change)
{
    if (change->before != NULL || change->target == NULL) return false;
    /* The nodes of a per-node job need not be those on which it ran. */
    if (change->target->service != NULL && change->count < 0) return false;
    g_autoptr(GPtrArray) entries = workload_entries(application, change->name);
    EACH_POINTER (const struct release_entry, entry, entries) {
        if (entry->job == JOB_RESULT(NOT_RUN) || !spec_equal(entry->spec, change->target)) continue;
        return entry->job == JOB_RESULT(COMPLETED);
    }
    return false;
}

/* A stopped job would block the next apply until somebody ran it a second time. */
static void create_as_completed(struct change *change)
{
    if (change->rule == NULL) {
        change->rule = message_new(&brood__entry_rule__descriptor);
        change->rule->name = g_strdup(change->name);
    }
    Brood__InitialState *initial = message_new(&brood__initial_state__descriptor);
    initial->name = g_strdup(change->name);
    initial->kind = INITIALLY(COMPLETED);
    MESSAGE_APPEND(change->rule, initial, initial);
    change->was_stopped = false;
}

static bool add_workload(const struct state *state, struct rollback *rollback,
                         const struct rollback_part *part, const struct release_entry *latest,
                         struct fault *fault)
{
    Brood__RollbackTarget *target = rollback->targets->pdata[rollback->targets->len - 1];
    const char *name = latest->name;
    const struct release_entry *goal = application_entry(part->application, name, target->release);
    if (goal != NULL && goal->moved) return true; /* it was in another application at the time */
    struct change change = change_towards(state, part, latest, goal);
    struct workload now;
    bool is_foreign =
        false; /* the name now belongs to something that no release here has created */
    if (state_workload(state, name, &now) && latest->spec == NULL)
        is_foreign = !now.deployed ||
                     strcmp(application_name(name, now.newest.spec), target->application) != 0;
    if (change.target == NULL && (change.unchanged || is_foreign)) return true;
    if (change.unchanged && goal == latest) return true;
    if (!change.unchanged && concerns_job(&change, latest)) {
        MESSAGE_APPEND(target, jobs, g_strdup(name));
        return true;
    }
    if (part->only != NULL && !g_hash_table_contains(part->only, name)) {
        if (!change.unchanged) MESSAGE_APPEND(target, kept, g_strdup(name));
        return true;
    }
    if (is_foreign)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "cannot restore '%s': another workload has taken its name", name);
    if (!check_target(state, &change, fault)) return false;
    if (!check_states_can_return(state, part, &change, goal, fault)) return false;
    struct change *added = rollout_add_change(rollback->draft, &change);
    change_set_policy_before(state, added);
    /* `initial_state` applied to the workload's first creation. */
    while (added->rule != NULL && added->rule->n_initial > 0)
        message_free(added->rule->initial[--added->rule->n_initial]);
    if (restores_completed_job(part->application, added)) create_as_completed(added);
    return true;
}

/* ---------------------------------------------------------------- applications */

Brood__RollbackTarget *rollback_add_target(struct rollback *rollback,
                                           const struct rollback_part *part)
{
    Brood__RollbackTarget *target = message_new(&brood__rollback_target__descriptor);
    g_ptr_array_add(rollback->targets, target);
    target->application = g_strdup(part->application->name);
    MESSAGE_SET(target, from_release, part->from->number);
    target->from_git_sha = g_strdup(part->from->git_sha);
    if (part->to == NULL) return target;
    MESSAGE_SET(target, release, part->to->number);
    if (part->to->partial) return target; /* its workloads come from two commits */
    target->git_sha = g_strdup(part->to->git_sha);
    target->message = g_strdup(part->to->message);
    return target;
}

/* Settings that were changed directly, and not by a release, are kept. */
static bool restores_settings(const struct state *state, const struct rollback_part *part)
{
    const struct supervisor_record *now = state_supervisor(state, part->application->name);
    if (part->keeps_settings || now == NULL) return false;
    if (part->to == NULL || part->to->supervisor == NULL) return false;
    if (message_equal(&now->spec->base, &part->to->supervisor->base)) return false;
    EACH_POINTER (const Brood__ReleaseRecord, release, part->application->releases)
        if (release->number > part->to->number && release->changes_supervisor) return true;
    return false;
}

bool rollback_add_part(const struct state *state, struct rollback *rollback,
                       const struct rollback_part *part, struct fault *fault)
{
    Brood__RollbackTarget *target = rollback_add_target(rollback, part);
    g_autoptr(GPtrArray) content = application_content(part->application, RELEASE_NOW);
    EACH_POINTER (const struct release_entry, latest, content) {
        if (latest->moved || is_job_of_reused_name(state, latest)) continue;
        if (!add_workload(state, rollback, part, latest, fault)) return false;
    }
    target->settings = restores_settings(state, part);
    if (target->settings)
        g_ptr_array_add(rollback->draft->supervisors_before,
                        message_copy(&part->to->supervisor->base));
    return true;
}

/* Adds what the new release cannot learn from the changes, of which it may have none. */
static void record_target(struct state *state, uint64_t rollout,
                          const Brood__RollbackTarget *target)
{
    const struct application *application = state_application(state, target->application);
    const Brood__ReleaseRecord *newest = application_newest(application);
    if (newest == NULL || newest->rollout != rollout) return;
    const Brood__ReleaseRecord *to = application_release(application, target->release);
    uint64_t origin = to != NULL && to->origin != 0 && !to->partial ? to->origin : target->release;
    Brood__ReleaseRecord *release = release_edit(state, newest);
    release->partial = target->n_kept > 0;
    if (release->returns_to != 0) return;
    release->returns_to = target->release;
    release->origin = origin;
}

uint64_t rollback_begin(struct state *state, struct rollback *rollback)
{
    struct rollout *draft = g_steal_pointer(&rollback->draft);
    g_autoptr(GPtrArray) settings = draft->supervisors_before;
    draft->supervisors_before = g_ptr_array_new_with_free_func(message_free);
    EACH_POINTER (const Brood__SupervisorSpec, spec, settings) {
        const struct supervisor_record *now = state_supervisor(state, spec->name);
        g_ptr_array_add(draft->supervisors_before, message_copy(&now->spec->base));
    }
    EACH_ELEMENT (const uint64_t, undone, rollback->undone) {
        const struct rollout *rollout = state_rollout(state, *undone);
        if (rollout_is_active(rollout)) rotation_inherit(state, draft, rollout);
    }
    uint64_t number = rollout_begin(state, draft);
    rollout_restore_supervisors(state, settings);
    EACH_POINTER (const Brood__RollbackTarget, target, rollback->targets)
        record_target(state, number, target);
    EACH_ELEMENT (const uint64_t, undone, rollback->undone) {
        const struct rollout *rollout = state_rollout(state, *undone);
        if (rollout == NULL) continue;
        if (rollout_is_active(rollout)) rollout = rollout_edit(state, rollout);
        rollout_withdraw_runs(state, rollout);
        if (rollout_is_active(rollout))
            rollout_end(state, rollout_edit(state, rollout), ROLLOUT(ABORTED), REASON_ROLLBACK);
    }
    return number;
}
