#include "raft_fsm/rollout/rollback.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/manifest/manifest.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/supervision.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/workload_changes.h"
#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/host_claims.h"
#include "raft_fsm/store/removed_data.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/step_index.h"
#include <string.h>

void rollback_init(struct rollback *rollback)
{
    *rollback = (struct rollback){.targets = g_ptr_array_new_with_free_func(message_free),
                                  .settings = g_ptr_array_new_with_free_func(message_free),
                                  .undone = g_array_new(FALSE, FALSE, sizeof(uint64_t))};
}

bool rollout_is_in_progress(const struct rollout *rollout)
{
    return rollout != NULL && rollout_is_active(rollout) &&
           rollout->head->kind != ROLLOUT_KIND(REMOVE);
}

void rollback_clear(struct rollback *rollback)
{
    g_clear_pointer(&rollback->draft, rollout_unref);
    g_clear_pointer(&rollback->targets, g_ptr_array_unref);
    g_clear_pointer(&rollback->settings, g_ptr_array_unref);
    g_clear_pointer(&rollback->undone, g_array_unref);
}

/* ---------------------------------------------------------------- one workload */

/* A count that scaling has set since the last manifest is kept. `present` may be NULL. */
static int32_t choose_count(const struct revision *present, const struct revision *goal)
{
    if (present == NULL || present->count < 0 || goal->count < 0) return goal->count;
    bool is_scaled = present->rule->keep_count || present->rule->count != present->count;
    return is_scaled ? present->count : goal->count;
}

/* Whether the workload and all of its children have the change's target, and will keep it. */
static bool is_in_place(const struct state *state, const struct change *change, bool must_be_up)
{
    const struct change *active = state_change(state, change->name);
    if (change->to == NULL) return change->from == NULL && (active == NULL || active->to == NULL);
    if (change->from == NULL || !spec_equal(revision_spec(change->from), revision_spec(change->to)))
        return false;
    if (active != NULL &&
        (active->to == NULL || !spec_equal(revision_spec(active->to), revision_spec(change->to))))
        return false;
    if (change->from->count != change->to->count) return false;
    if (change->to->count != COUNT_ON_DEMAND) {
        struct service_counts counts =
            state_service_counts(state, state_workload(state, change->name));
        if (counts.surplus > 0 || counts.replicas != counts.count) return false;
    }
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children) {
        if (!spec_equal(child->spec, revision_spec(change->to))) return false;
        if (child_match_secrets(state, child, 0) == SECRETS_OTHER && !spec_is_job(child->spec))
            return false;
        bool should_run =
            child->desired == BROOD__DESIRED__DESIRED_RUNNING && !spec_is_job(child->spec);
        if (must_be_up && should_run && !child_is_up(child)) return false;
        if (must_be_up && child_is_suspect(state, child)) return false;
    }
    return true;
}

/* Another object may have taken one of the names since, and would get no step. */
static bool check_names(const struct state *state, const struct change *change, struct fault *fault)
{
    if (change->from == NULL && (!check_name_free(state, change->name, "", fault) ||
                                 !check_not_managed(state_child(state, change->name), "", fault)))
        return false;
    const struct revision *from = change->from, *to = change->to;
    bool stays = from != NULL && strcmp(application_name(change->name, from->spec),
                                        application_name(change->name, to->spec)) == 0;
    if (!stays &&
        !check_workload_name(state, change->name, to->spec->application, false, "", fault))
        return false;
    bool adds_replicas = to->count >= 0 && (from == NULL || to->count > from->count);
    return !adds_replicas ||
           plan_replicas(state, to->spec, to->count, &(struct replica_plan){.field = ""}, fault);
}

/* Children that a service has adopted are older than it, and must not be deleted with it. */
static bool check_can_delete(const struct state *state, const char *name, struct fault *fault)
{
    const struct workload *service = state_service(state, name);
    if (service == NULL || service->wanted->count < 0) return true;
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

/* The blobs or the application of an old spec may be gone. Rejecting the rollback is
 * better than doing only a part of it. */
static bool check_target(const struct state *state, const struct change *change,
                         struct fault *fault)
{
    if (change->unchanged) return true;
    if (change->to == NULL) return check_can_delete(state, change->name, fault);
    struct capacity_request room = {.application = change->to->spec->application, .field = ""};
    if (!check_supervisor_capacity(state, &room, fault)) return false;
    if (!check_names(state, change, fault)) return false;
    if (!workload_check_keeps_data(state, change->name, change->to->count, "", fault)) return false;
    if (!state_check_has_secrets(state, change->name, revision_spec(change->to), fault))
        return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(revision_spec(change->to));
    if (!removed_data_check(state, spec, change->to->count, "", fault)) return false;
    if (!host_claims_check(state, &spec, 1, "", fault)) return false;
    return check_blobs_exist(state, spec, NULL, "", fault);
}

/* A finished job can be deleted without a release, and another application can then use its name.
 */
static bool has_left(const struct state *state, const struct application *application,
                     const struct release_entry *latest)
{
    if (latest->revision == NULL || state_workload(state, latest->name) == NULL)
        return entry_has_left(latest);
    return application_stored_spec(state, application->name, latest->name) == NULL;
}

/* Whether the change restores a removed job whose last run with that spec has completed. */
static bool restores_completed_job(const struct application *application,
                                   const struct change *change)
{
    if (change->from != NULL || change->to == NULL) return false;
    /* The nodes of a per-node job need not be those on which it ran. */
    if (change->to->spec->service != NULL && revision_count(change->to) < 0) return false;
    g_autoptr(GPtrArray) entries = workload_entries(application, change->name);
    EACH_POINTER (const struct release_entry, entry, entries) {
        if (entry->job == JOB_RESULT(NOT_RUN) ||
            !spec_equal(entry_spec(entry), revision_spec(change->to)))
            continue;
        return entry->job == JOB_RESULT(COMPLETED);
    }
    return false;
}

/* A stopped job would block the next apply until somebody ran it a second time. */
static void create_as_completed(struct change *change)
{
    change->initial = message_new(&brood__entry_rule__descriptor);
    change->initial->name = g_strdup(change->name);
    Brood__InitialState *initial = message_new(&brood__initial_state__descriptor);
    initial->name = g_strdup(change->name);
    initial->kind = INITIALLY(COMPLETED);
    MESSAGE_APPEND(change->initial, initial, initial);
    change->was_stopped = false;
}

/* Finds the revision that a job's children have, if a release has not reached any of them. It is
 * NULL if they were never created. */
static bool find_unreached_job(const struct state *state, const struct workload *job,
                               struct revision **revision)
{
    g_autoptr(GPtrArray) children = workload_children(state, job->name);
    *revision = NULL;
    EACH_POINTER (const struct child_record, child, children)
        if (spec_equal(child->spec, job->wanted->spec)) return false;
    if (children->len == 0) return job->wanted->count == COUNT_SINGLE || job->wanted->count > 0;
    const struct child_record *child = children->pdata[0];
    g_autoptr(GPtrArray) entries =
        workload_entries(state_application_of(state, job->name), job->name);
    EACH_POINTER (const struct release_entry, entry, entries)
        if (*revision == NULL && spec_equal(entry_spec(entry), child->spec))
            *revision = entry->revision;
    return *revision != NULL;
}

/* Where one workload returns to. */
struct goal {
    const char *name;
    const struct revision *revision; /* NULL: it is removed */
    /* For its last entry, and that of the target release; NULL if there is none. */
    const struct release_entry *latest, *entry;
    const struct change *undone;    /* NULL unless one rollout is undone */
    const struct revision *removed; /* what it had when it was last removed, if that is kept */
    const struct rollback_part *part;
    Brood__RollbackTarget *target;
};

/* The change that leads from the present to the goal. The caller unrefs `to`. */
static struct change change_towards(const struct state *state, const struct goal *goal)
{
    const struct workload *now = state_workload(state, goal->name);
    struct change change = {.name = (char *)goal->name, .from = now != NULL ? now->wanted : NULL};
    if (goal->revision != NULL)
        change.to = revision_with_count(goal->revision,
                                        choose_count(change.from ?: goal->removed, goal->revision));
    /* The present policy knows best how many replicas can be spared. */
    if (goal->undone != NULL && rollout_is_in_progress(goal->undone->rollout))
        change.update = goal->undone->update;
    else if (change.from != NULL || change.to != NULL)
        change.update = (change.from ?: change.to)->rule->update;
    change.was_stopped =
        now != NULL ? now->stopped
                    : (goal->latest != NULL && goal->latest->was_stopped) || change_is_job(&change);
    change.only_secrets = goal->undone != NULL && goal->undone->only_secrets;
    bool has_tried = goal->undone != NULL && goal->undone->tries_secrets;
    change.unchanged = is_in_place(state, &change, goal->part->retries || has_tried);
    return change;
}

/* A long stable time is meant for the release that has it, and must not delay its rollback. */
static Brood__UpdatePolicy limit_stable_time(const struct change *change)
{
    static const Brood__UpdatePolicy defaults = BROOD__UPDATE_POLICY__INIT;
    Brood__UpdatePolicy update = *(change->update ?: &defaults);
    if (change->to == NULL) return update;
    int64_t own_ms = (change->to->rule->update ?: &defaults)->stable_ms;
    if (own_ms < update.stable_ms) MESSAGE_SET(&update, stable_ms, own_ms);
    return update;
}

/* Whether the name now belongs to something that no release of the application has created. */
static bool is_foreign(const struct state *state, const struct goal *goal)
{
    const struct workload *now = state_workload(state, goal->name);
    if (now == NULL || goal->latest == NULL || goal->latest->revision != NULL) return false;
    return !now->deployed ||
           strcmp(application_name(goal->name, now->wanted->spec), goal->target->application) != 0;
}

/* A job is neither run nor removed. Its workload only stops wanting a spec that has not run. */
static void leave_job(const struct state *state, struct rollback *rollback, const struct goal *goal)
{
    const struct workload *job = state_workload(state, goal->name);
    struct revision *had = NULL;
    if (job == NULL || !find_unreached_job(state, job, &had))
        MESSAGE_APPEND(goal->target, jobs, g_strdup(goal->name));
    else if (goal->part->only == NULL || g_hash_table_contains(goal->part->only, goal->name))
        rollout_add_change(rollback->draft, &(struct change){.name = (char *)goal->name,
                                                             .from = job->wanted,
                                                             .to = had,
                                                             .unchanged = had != NULL});
}

static bool add_workload(const struct state *state, struct rollback *rollback,
                         const struct goal *goal, struct fault *fault)
{
    struct change change = change_towards(state, goal);
    g_autoptr(revision_scope) to = change.to;
    bool is_certain = goal->undone != NULL && rollout_is_in_progress(goal->undone->rollout);
    bool is_taken = !is_certain && is_foreign(state, goal);
    if (to == NULL && (change.unchanged || is_taken)) return true;
    GHashTable *only = goal->part->only;
    bool is_selected = only == NULL || g_hash_table_contains(only, goal->name);
    if (goal->undone == NULL && goal->entry == goal->latest && (change.unchanged || !is_selected))
        return true;
    const struct spec *present = revision_spec(change.from) ?: entry_spec(goal->latest);
    if (!change.unchanged && spec_is_irreversible(present, revision_spec(to))) {
        leave_job(state, rollback, goal);
        return true;
    }
    if (!is_selected) {
        if (!change.unchanged) MESSAGE_APPEND(goal->target, kept, g_strdup(goal->name));
        return true;
    }
    if (is_taken)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "cannot restore '%s': another workload has taken its name", goal->name);
    if (is_certain) {
        change.has_no_fallback = to != NULL && !goal->undone->tries_secrets &&
                                 spec_equal(revision_spec(goal->undone->to), to->spec) &&
                                 change_has_step(goal->undone, STEPS_FAILED);
    } else if (!check_target(state, &change, fault)) {
        return false;
    }
    Brood__UpdatePolicy update = limit_stable_time(&change);
    change.update = &update;
    struct change *added = rollout_add_change(rollback->draft, &change);
    if (restores_completed_job(goal->part->application, added)) create_as_completed(added);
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
    if (part->only != NULL || now == NULL) return false;
    if (part->to->supervisor == NULL) return false;
    if (message_equal(&now->spec->base, &part->to->supervisor->base)) return false;
    EACH_REPEATED (const struct release, release, part->application, releases)
        if (release->number > part->to->number && release->changes_supervisor) return true;
    return false;
}

/* Whether the workload was in another application at the time of that entry. */
static bool was_elsewhere(const struct application *application, const struct release_entry *entry)
{
    if (entry == NULL || entry->revision != NULL) return false;
    const struct release_entry *next = NULL;
    g_autoptr(GPtrArray) entries = workload_entries(application, entry->name);
    EACH_POINTER (const struct release_entry, later, entries)
        if (later->release > entry->release) next = later;
    return entry->moved || (next != NULL && next->moved);
}

/* The workload's entry in the target, or NULL. Without a target, it stays as it is. */
static const struct release_entry *target_entry(const struct state *state,
                                                const struct rollback_part *part, const char *name)
{
    const struct release_entry *entry = application_entry(
        part->application, name, part->to != NULL ? part->to->number : RELEASE_NOW);
    const struct workload *now = state_workload(state, name);
    /* A workload that is older than its removal has survived an aborted pruning. */
    while (entry != NULL && entry->revision == NULL && !entry->moved && now != NULL &&
           now->create_index < entry->rollout) {
        entry = application_entry(part->application, name, entry->release - 1);
        if (entry == NULL) return application_entry(part->application, name, RELEASE_NOW);
    }
    return entry;
}

/* A later release may have given another policy to a workload that the rollout only listed. */
static bool is_outdated_listing(const struct state *state, const struct change *change)
{
    const struct workload *now = state_workload(state, change->name);
    return change->unchanged && (now == NULL || state_change(state, change->name) != NULL ||
                                 !revision_equal(now->wanted, change->to));
}

/* Maps the name of each change to that change. Accepts NULL. */
static void index_changes(GHashTable *changes, const struct rollout *rollout)
{
    for (size_t i = 0; rollout != NULL && i < rollout->change_count; i++)
        g_hash_table_insert(changes, rollout->changes[i].name, &rollout->changes[i]);
}

/* Keeps `*common` only while all values are the same. */
static void keep_common(char **common, const char *value, bool is_first)
{
    if (is_first) string_set(common, value);
    else if (g_strcmp0(*common, value) != 0) g_clear_pointer(common, g_free);
}

bool rollback_to_release(const struct state *state, struct rollback *rollback,
                         const struct rollback_part *part, struct fault *fault)
{
    Brood__RollbackTarget *target = rollback_add_target(rollback, part);
    Brood__Rollout *head = rollback->draft->head;
    keep_common(&head->application, target->application, rollback->targets->len == 1);
    keep_common(&head->git_sha, target->git_sha, rollback->targets->len == 1);
    keep_common(&head->message, target->message, rollback->targets->len == 1);
    if (restores_settings(state, part))
        g_ptr_array_add(rollback->settings, message_copy(&part->to->supervisor->base));
    target->settings =
        rollback->draft->undoes != 0 ? part->from->changes_supervisor : rollback->settings->len > 0;
    g_autoptr(GHashTable) removals = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_REPEATED (const struct release, release, part->application, releases)
        if (release->kind == RELEASE_KIND(REMOVE))
            index_changes(removals, state_rollout(state, release->rollout));
    g_autoptr(GPtrArray) content = application_content(part->application, RELEASE_NOW);
    EACH_POINTER (const struct release_entry, latest, content) {
        struct goal goal = {.name = latest->name, .latest = latest, .part = part, .target = target};
        goal.entry = target_entry(state, part, latest->name);
        goal.undone = part->only != NULL ? g_hash_table_lookup(part->only, latest->name) : NULL;
        if (has_left(state, part->application, latest)) continue;
        if (goal.undone != NULL ? is_outdated_listing(state, goal.undone)
                                : was_elsewhere(part->application, goal.entry))
            continue;
        if (goal.undone != NULL) goal.revision = goal.undone->from;
        else if (goal.entry == latest && latest->revision == NULL) continue;
        else if (goal.entry != NULL) goal.revision = goal.entry->revision;
        const struct change *removal = g_hash_table_lookup(removals, latest->name);
        if (removal != NULL && removal->rollout->head->create_index == latest->rollout)
            goal.removed = removal->from;
        if (!add_workload(state, rollback, &goal, fault)) return false;
    }
    return true;
}

/* -------------------------------------------------------------------- rollouts */

/* Whether the release `number` has the specs that the changes of `part->from` have replaced. */
static bool has_former_specs(const struct rollback_part *part, uint64_t number)
{
    EACH_HASH_VALUE (const struct change, change, part->only) {
        const struct spec *former = revision_spec(change->from);
        const struct release_entry *then =
            application_entry(part->application, change->name, number);
        bool keeps_spec = spec_equal(former, revision_spec(change->to));
        if (change_is_irreversible(change) || (keeps_spec && (change->unchanged || then == NULL)))
            continue;
        if (!spec_equal(former, entry_spec(then))) return false;
    }
    return true;
}

/* The last release before `part->from` that has those specs, or NULL. */
static const struct release *find_former(const struct rollback_part *part)
{
    for (size_t i = part->application->n_releases; i > 0; i--) {
        const struct release *earlier = part->application->releases[i - 1];
        if (earlier->number >= part->from->number) continue;
        if (earlier->rolled_back_by != 0 && earlier->rolled_back_by < part->from->number) continue;
        if (has_former_specs(part, earlier->number)) return earlier;
    }
    return NULL;
}

bool rollback_of_rollout(const struct state *state, struct rollback *rollback,
                         const struct rollout *undone, struct fault *fault)
{
    struct rollout *draft = rollback->draft;
    draft->undoes = undone->head->create_index;
    draft->order = g_strdupv(undone->order);
    g_array_append_val(rollback->undone, draft->undoes);
    g_autoptr(GHashTable) changes = g_hash_table_new(g_str_hash, g_str_equal);
    index_changes(changes, undone);
    g_autoptr(GPtrArray) releases = rollout_releases(state, draft->undoes);
    EACH_POINTER (const struct release, release, releases) {
        g_autoptr(GHashTable) own = g_hash_table_new(g_str_hash, g_str_equal);
        struct rollback_part part = {state_application(state, release->application), release,
                                     .only = own,
                                     .retries = rollout_rollback(state, undone) != NULL};
        g_autoptr(GPtrArray) entries = release_entries(part.application, release->number);
        EACH_POINTER (const struct release_entry, entry, entries) {
            struct change *change = g_hash_table_lookup(changes, entry->name);
            if (change != NULL) g_hash_table_insert(own, change->name, change);
        }
        part.to = find_former(&part);
        if (!rollback_to_release(state, rollback, &part, fault)) return false;
    }
    EACH_POINTER (Brood__ApplicationSettings, settings, undone->supervisors_before)
        if (state_supervisor(state, settings->name) != NULL)
            g_ptr_array_add(rollback->settings, message_copy(&settings->base));
    return true;
}

/* ------------------------------------------------------------------- beginning */

uint64_t rollback_begin(struct state *state, struct rollback *rollback)
{
    struct rollout *draft = g_steal_pointer(&rollback->draft);
    EACH_POINTER (const Brood__ApplicationSettings, spec, rollback->settings) {
        const struct supervisor_record *now = state_supervisor(state, spec->name);
        g_ptr_array_add(draft->supervisors_before, message_copy(&now->spec->base));
    }
    if (draft->undoes != 0) draft->head->rollback_of = rollout_id(state, draft->undoes);
    EACH_ELEMENT (const uint64_t, number, rollback->undone) {
        const struct rollout *undone = state_rollout(state, *number);
        if (rollout_is_active(undone)) {
            undone = rollout_edit(state, undone);
            rollout_restart_siblings(state, undone);
        }
        rollout_withdraw_runs(state, undone);
    }
    uint64_t number = rollout_begin_instead(state, draft, rollback->undone, rollback->targets);
    EACH_POINTER (Brood__ApplicationSettings, spec, rollback->settings) {
        const struct supervisor_record *now = state_supervisor(state, spec->name);
        if (now != NULL && !now->removing && !supervisor_has_spec(now, spec))
            supervisor_put(state, spec, true);
    }
    return number;
}

void rollback_after_failure(struct state *state, const struct rollout *failed)
{
    rollback_autoclear struct rollback rollback = {0};
    rollback_init(&rollback);
    rollback.draft = rollout_draft(state, ROLLOUT_KIND(ROLLBACK), NULL);
    /* It acts for the author of the release, whoever has sent the current command. */
    Brood__Rollout *head = rollback.draft->head;
    MESSAGE_SET(head, automatic, true);
    string_set(&head->by, failed->head->by);
    string_set(&head->caller, failed->head->caller);
    string_set(&rollback.draft->token, failed->token);
    bool is_planned = rollback_of_rollout(state, &rollback, failed, &(struct fault){0});
    g_assert(is_planned);
    rollback_begin(state, &rollback);
}
