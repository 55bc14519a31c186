#include "raft_fsm/commands/rollback_request.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "raft_fsm/store/access.h"
#include <inttypes.h>
#include <string.h>

struct planning {
    const struct state *state;
    const Brood__RolloutRequest *request;
    struct rollback *rollback;
    struct fault *fault;
};

static bool is_undoable(const struct change *change)
{
    return !change->unchanged && !change->only_rotates && !change_is_irreversible(change);
}

static bool was_reversed(const Brood__ReleaseRecord *release)
{
    return release->rolled_back_by == release->number;
}

/* A removal frees its names at once, so undoing it needs the checks of a new rollout. */
static bool can_reverse(const struct rollout *rollout)
{
    return rollout != NULL && rollout_is_active(rollout) &&
           rollout->head->kind != ROLLOUT_KIND(REMOVE);
}

/* ---------------------------------------------------------------- rollouts */

/* The rollout's changes by name. For g_hash_table_unref. */
static GHashTable *index_changes(const struct rollout *rollout)
{
    GHashTable *changes = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_IN (struct change, change, rollout->changes, rollout->change_count)
        g_hash_table_insert(changes, change->name, change);
    return changes;
}

/* Whether the release `number` has the specs that the rollout of `part->from` has replaced. */
static bool has_former_specs(const struct rollback_part *part, GHashTable *changes, uint64_t number)
{
    g_autoptr(GPtrArray) entries = release_entries(part->application, part->from->number);
    EACH_POINTER (const struct release_entry, entry, entries) {
        const struct change *change = g_hash_table_lookup(changes, entry->name);
        if (change == NULL || !is_undoable(change)) continue;
        const struct release_entry *old = application_entry(part->application, entry->name, number);
        if (!spec_equal(old != NULL ? old->spec : NULL, change->before)) return false;
    }
    return true;
}

/* The part that returns from `release` to what was serving when its rollout began. */
static struct rollback_part part_before(const struct state *state,
                                        const Brood__ReleaseRecord *release, GHashTable *changes)
{
    struct rollback_part part = {.application = state_application(state, release->application),
                                 .from = release,
                                 .only = changes,
                                 .keeps_settings = !release->changes_supervisor};
    const GPtrArray *releases = part.application->releases;
    for (guint i = releases->len; part.to == NULL && i > 0; i--) {
        const Brood__ReleaseRecord *earlier = releases->pdata[i - 1];
        if (earlier->number >= release->number || was_reversed(earlier)) continue;
        if (has_former_specs(&part, changes, earlier->number)) part.to = earlier;
    }
    return part;
}

/* Plans to reverse an active rollout, or to join one that is the requested rollback. */
static void plan_existing(struct planning *planning, const struct rollout *rollout, bool reverses)
{
    const struct state *state = planning->state;
    planning->rollback->existing = rollout;
    planning->rollback->reverses = reverses;
    bool goes_forward = !reverses && !rollout->head->rolling_back;
    g_autoptr(GHashTable) changes = index_changes(rollout);
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout->head->create_index);
    EACH_POINTER (const Brood__ReleaseRecord, release, releases) {
        struct rollback_part part = part_before(state, release, changes);
        if (goes_forward) {
            part.from = part.to ?: release;
            part.to = application_release(part.application, release->returns_to);
        }
        Brood__RollbackTarget *target = rollback_add_target(planning->rollback, &part);
        target->settings = release->changes_supervisor;
        g_autoptr(GPtrArray) entries = release_entries(part.application, release->number);
        EACH_POINTER (const struct release_entry, entry, entries) {
            const struct change *change = g_hash_table_lookup(changes, entry->name);
            if (change != NULL && !change->unchanged && change_is_irreversible(change))
                MESSAGE_APPEND(target, jobs, g_strdup(entry->name));
        }
    }
}

/* A late rollback must not undo somebody else's release. */
static bool check_is_latest(struct planning *planning, const struct change *change)
{
    const struct state *state = planning->state;
    const Brood__Rollout *head = change->rollout->head;
    const struct change *later = state_change(state, change->name);
    if (later != NULL && later->rollout != change->rollout && later->rollout->head->release)
        return fault_set(planning->fault, FAULT_CONFLICT, "",
                         "'%s' is being deployed by %s: roll back or abort that rollout",
                         change->name, later->rollout->head->id);
    struct workload workload;
    bool exists = state_workload(state, change->name, &workload);
    /* The new workload would keep its own states, and the removed ones would expire unnoticed. */
    if (exists && change->target == NULL && workload.create_index > head->create_index &&
        removal_has_states(state, change->name, head->create_index)) {
        const struct rollout *creator = state_rollout(state, workload.newest.lineage.rollout);
        if (creator == NULL || !rollout_is_rollback(creator)) {
            fault_set(planning->fault, FAULT_CONFLICT, "",
                      "'%s' has been created again, so its removed states cannot be restored",
                      change->name);
            return fault_advise(planning->fault, ADVICE_ROLL_BACK_AFTER_REMOVAL, change->name,
                                head->id);
        }
    }
    const struct spec *now = exists ? workload.newest.spec : NULL;
    if (spec_equal(now, change->target) || spec_equal(now, change->before)) return true;
    fault_set(planning->fault, FAULT_CONFLICT, "", "'%s' has been %s since %s", change->name,
              exists ? "changed" : "removed", head->id);
    return fault_advise(planning->fault, ADVICE_ROLL_BACK_LATER_CHANGE, change->name, NULL);
}

/* The spec that the change introduced. A reversal replaces the
 * change's target, so that only the release still has it. */
static const struct spec *introduced_spec(const struct state *state, const struct change *change)
{
    const Brood__Rollout *head = change->rollout->head;
    const struct application *application = state_application_of(state, change->name);
    g_autoptr(GPtrArray) entries = workload_entries(application, change->name);
    EACH_POINTER (const struct release_entry, entry, entries)
        if (entry->rollout == head->create_index && entry->release != 0) return entry->spec;
    return change->target;
}

/* A rollout cannot be reported as rolled back while its specs are running again. */
static bool check_still_undone(struct planning *planning, const struct rollout *undone)
{
    EACH_IN (const struct change, change, undone->changes, undone->change_count) {
        if (!is_undoable(change)) continue;
        const struct spec *introduced = introduced_spec(planning->state, change);
        if (spec_equal(change->before, introduced)) continue;
        struct workload now;
        if (!state_workload(planning->state, change->name, &now)) continue;
        if (spec_equal(now.newest.spec, introduced))
            return fault_set(planning->fault, FAULT_CONFLICT, "",
                             "%s was already rolled back, but a later change gave '%s' the same "
                             "spec again: roll back that change",
                             undone->head->id, change->name);
    }
    return true;
}

/* Whether the rollout has done more than to create workloads and run jobs. */
static bool replaces_anything(const struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        if (is_undoable(change) && change->before != NULL) return true;
    return rollout->supervisors_before->len > 0;
}

static bool plan_ended(struct planning *planning, const struct rollout *ended)
{
    const struct state *state = planning->state;
    struct rollback *rollback = planning->rollback;
    const Brood__Rollout *head = ended->head;
    g_autoptr(GPtrArray) releases = rollout_releases(state, head->create_index);
    if (releases->len == 0)
        return fault_set(planning->fault, FAULT_CONFLICT, "",
                         "%s has no stored release; scaling, restarts and values of secrets are "
                         "not rolled back",
                         head->id);
    if (!replaces_anything(ended)) {
        fault_set(planning->fault, FAULT_CONFLICT, "",
                  "%s only created workloads or ran jobs, so there is no earlier spec to return to",
                  head->id);
        return fault_advise(planning->fault, ADVICE_REMOVE, NULL, NULL);
    }
    g_autoptr(GHashTable) changes = index_changes(ended);
    EACH_IN (const struct change, change, ended->changes, ended->change_count) {
        if (is_undoable(change) && !check_is_latest(planning, change)) return false;
        if (change->unchanged && !change_is_current(state, change))
            g_hash_table_remove(changes, change->name);
    }
    rollback->draft = rollout_draft(state, ROLLOUT_KIND(ROLLBACK), planning->request->pace);
    rollback->draft->head->rollback_of = g_strdup(head->id);
    g_array_append_val(rollback->undone, head->create_index);
    EACH_POINTER (const Brood__ReleaseRecord, release, releases) {
        struct rollback_part part = part_before(state, release, changes);
        if (part.to == NULL && !has_former_specs(&part, changes, 0)) {
            fault_set(planning->fault, FAULT_CONFLICT, "", "the release before %s is not stored",
                      head->id);
            return fault_advise(planning->fault, ADVICE_CHOOSE_RELEASE, release->application, NULL);
        }
        if (!rollback_add_part(state, rollback, &part, planning->fault)) return false;
    }
    return true;
}

static bool plan_rollout(struct planning *planning, const struct rollout *rollout)
{
    const Brood__Rollout *head = rollout->head;
    if (rollout_keeps_specs(rollout))
        return fault_set(planning->fault, FAULT_CONFLICT, "",
                         "%s changes no spec, so it cannot be rolled back%s", head->id,
                         rollout_is_active(rollout) ? "; it can be aborted" : "");
    if (can_reverse(rollout)) {
        plan_existing(planning, rollout, !head->rolling_back);
        return true;
    }
    if (head->state == ROLLOUT(ROLLED_BACK)) {
        planning->rollback->existing = rollout;
        return check_still_undone(planning, rollout);
    }
    EACH_ACTIVE_ROLLOUT (active, planning->state) {
        if (g_strcmp0(active->head->rollback_of, head->id) != 0) continue;
        plan_existing(planning, active, false);
        return true;
    }
    return plan_ended(planning, rollout);
}

/* A rollout of several manifests may list the owner's entries, but change only others. */
static bool changes_owned(const struct rollout *rollout, const char *owner)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        const struct spec *spec = change->target ?: change->before;
        if (!change->unchanged && spec != NULL && g_strcmp0(spec->owner, owner) == 0) return true;
    }
    return g_strcmp0(rollout->head->owner, owner) == 0;
}

static bool plan_owner(struct planning *planning, const Brood__Token *token)
{
    const struct state *state = planning->state;
    EACH_ROLLOUT (rollout, state, UINT64_MAX) {
        const Brood__Rollout *head = rollout->head;
        if (!head->release || !changes_owned(rollout, planning->request->owner)) continue;
        /* Any team can name any owner, and must not be able to block another's rollback. */
        if (!access_rollout(state, token, BROOD__RULE__RIGHT__READ, head->create_index, NULL))
            continue;
        /* A pipeline that is retried must not bring the bad release back. */
        if (head->kind == ROLLOUT_KIND(ROLLBACK) || head->state == ROLLOUT(ROLLED_BACK))
            return fault_set(planning->fault, FAULT_CONFLICT, "",
                             "the owner's latest rollout, %s, is a rollback or has already been "
                             "rolled back; to go further back, name the application",
                             head->id);
        return plan_rollout(planning, rollout);
    }
    return fault_set(planning->fault, FAULT_NOT_FOUND, "/owner", "no matching release found");
}

/* ---------------------------------------------------------------- applications */

const struct application *rollback_find_application(const struct state *state, const char *name)
{
    if (state_supervisor(state, name) != NULL && strcmp(name, "default") != 0)
        return state_application(state, name);
    return state_application_of(state, name);
}

/* The newest rollout of a release that is still in progress, or NULL. Several can be, if they have
 * no workload in common; the one that holds `name` is then preferred. */
static const struct rollout *find_active(const struct state *state,
                                         const struct application *application, const char *name)
{
    const struct change *own = state_change(state, name);
    const struct rollout *found = NULL;
    EACH_POINTER (const Brood__ReleaseRecord, release, application->releases) {
        const struct rollout *rollout = state_rollout(state, release->rollout);
        if (!can_reverse(rollout)) continue;
        /* Reversing a first release would remove the application. */
        if (release->number == 1 && !replaces_anything(rollout)) continue;
        found = rollout;
        if (own != NULL && own->rollout == rollout) break;
    }
    return found;
}

static bool refuse_without_target(struct planning *planning)
{
    const char *name = planning->request->application;
    fault_set(planning->fault, FAULT_CONFLICT, "",
              "'%s' has no earlier release that worked and was not rolled back", name);
    return fault_advise(planning->fault, ADVICE_CHOOSE_RELEASE, name, NULL);
}

/* Returns NULL with a fault if there is none. */
static const Brood__ReleaseRecord *choose_target(struct planning *planning,
                                                 const struct application *application)
{
    const Brood__RolloutRequest *request = planning->request;
    if (!request->has_to) {
        /* The reversal may have been left unfinished. */
        const Brood__ReleaseRecord *target = was_reversed(application_newest(application))
                                                 ? application_last_good(application, RELEASE_NOW)
                                                 : application_rollback_target(application);
        if (target == NULL) refuse_without_target(planning);
        return target;
    }
    const Brood__ReleaseRecord *target = application_release(application, request->to);
    if (target == NULL) {
        fault_set(planning->fault, FAULT_NOT_FOUND, "/to", "release %" PRIu64 " not found",
                  request->to);
        fault_advise(planning->fault, ADVICE_LIST_RELEASES, application->name, NULL);
        return NULL;
    }
    if (was_reversed(target))
        fault_set(planning->fault, FAULT_CONFLICT, "/to",
                  "cannot return to release %" PRIu64 ": it was rolled back before it had "
                  "finished; choose another release, or apply its manifest again",
                  request->to);
    else if (can_reverse(state_rollout(planning->state, target->rollout)))
        fault_set(planning->fault, FAULT_CONFLICT, "/to",
                  "cannot return to release %" PRIu64 ": its rollout is still in progress",
                  request->to);
    else return target;
    return NULL;
}

/* Adds the workloads of the request's `only` to the table. */
static bool select_workloads(struct planning *planning, const struct application *application,
                             GHashTable *only)
{
    for (size_t i = 0; i < planning->request->n_only; i++) {
        char *name = planning->request->only[i];
        const struct release_entry *entry = application_entry(application, name, RELEASE_NOW);
        if (entry == NULL || entry->moved)
            return fault_set(planning->fault, FAULT_NOT_FOUND, "/only",
                             "'%s' is not a workload of the releases of '%s'", name,
                             application->name);
        const struct change *active = state_change(planning->state, name);
        if (active != NULL && active->rollout->head->release)
            return fault_set(planning->fault, FAULT_CONFLICT, "/only",
                             "'%s' is being deployed by %s: roll back the whole release, wait for "
                             "it, or abort it",
                             name, active->rollout->head->id);
        g_hash_table_insert(only, name, NULL);
    }
    return true;
}

static void undo_later_releases(struct planning *planning, const struct rollback_part *part)
{
    struct rollback *rollback = planning->rollback;
    Brood__RollbackTarget *target = rollback->targets->pdata[0];
    EACH_POINTER (const Brood__ReleaseRecord, release, part->application->releases) {
        if (release->number <= part->to->number) continue;
        if (state_rollout(planning->state, release->rollout) == NULL) continue;
        g_array_append_val(rollback->undone, release->rollout);
        if (can_reverse(state_rollout(planning->state, release->rollout)))
            MESSAGE_APPEND(target, aborts, rollout_id(release->rollout));
        if (release != part->from || release->kind == RELEASE_KIND(ROLLBACK)) continue;
        g_autoptr(GPtrArray) siblings = rollout_releases(planning->state, release->rollout);
        if (siblings->len == 1) rollback->draft->head->rollback_of = rollout_id(release->rollout);
    }
}

static bool has_effect(const struct planning *planning, const struct change *change)
{
    if (planning->rollback->draft == NULL) return is_undoable(change);
    return !change->unchanged || change_alters_policy(planning->state, change);
}

/* A user may not know that a failed release has been rolled back automatically, or has changed only
 * a job. Neither going further back nor reporting success would then be expected. */
static bool check_has_effect(struct planning *planning, const struct rollback_part *part)
{
    const struct rollout *draft = planning->rollback->draft;
    if (part->retries || draft->supervisors_before->len > 0) return true;
    EACH_IN (const struct change, change, draft->changes, draft->change_count)
        if (has_effect(planning, change)) return true;
    const Brood__ReleaseRecord *newest = application_newest(part->application);
    fault_set(planning->fault, FAULT_CONFLICT, "",
              "release %" PRIu64 " %s, and the specs of release %" PRIu64 " run", newest->number,
              was_reversed(newest) ? "has already been rolled back"
                                   : "has changed nothing that a rollback undoes",
              part->to->number);
    return fault_advise(planning->fault, ADVICE_ROLL_BACK_FURTHER, part->application->name, NULL);
}

/* Whoever names one workload does not expect only others to change, or to lose their states. */
static bool check_extent(struct planning *planning, const struct application *application)
{
    const Brood__RolloutRequest *request = planning->request;
    const char *name = request->application, *other = NULL;
    bool names_workload = strcmp(name, application->name) != 0, is_touched = false;
    const struct rollout *rollout = planning->rollback->draft ?: planning->rollback->existing;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        const struct spec *spec = change->before ?: change->target;
        if (spec == NULL || !has_effect(planning, change)) continue;
        const char *unit = names_workload ? change->name : application_name(change->name, spec);
        if (strcmp(unit, name) == 0) is_touched = true;
        else other = change->name;
    }
    const struct rollout *active = planning->rollback->existing;
    const char *whole = active != NULL ? active->head->id : application->name;
    if (request->discard_state && other != NULL) {
        fault_set(planning->fault, FAULT_CONFLICT, "/discard_state",
                  "this would also discard the state of '%s'", other);
        return fault_advise(planning->fault, ADVICE_DISCARD_ALL_STATES, whole, NULL);
    }
    bool is_repeated = request->has_to && other == NULL;
    if (is_touched || is_repeated || (!names_workload && request->n_only == 0)) return true;
    fault_set(planning->fault, FAULT_CONFLICT, "", "this rollback would not change '%s'",
              names_workload ? name : request->only[0]);
    return fault_advise(planning->fault, ADVICE_ROLL_BACK_REST, whole, application->name);
}

static bool plan_application(struct planning *planning)
{
    const struct state *state = planning->state;
    const Brood__RolloutRequest *request = planning->request;
    struct rollback *rollback = planning->rollback;
    const char *name = request->application;
    const struct application *application = rollback_find_application(state, name);
    if (application == NULL) {
        if (state_supervisor(state, name) != NULL ||
            state_workload(state, name, &(struct workload){0}))
            return refuse_without_target(planning);
        return state_no_workload(state, name, planning->fault);
    }
    const struct rollout *active = find_active(state, application, name);
    if (active != NULL && !request->has_to && request->n_only == 0) {
        plan_existing(planning, active, !rollout_is_rollback(active));
        return check_extent(planning, application);
    }
    g_autoptr(GHashTable) only = g_hash_table_new(g_str_hash, g_str_equal);
    if (!select_workloads(planning, application, only)) return false;
    const Brood__ReleaseRecord *newest = application_newest(application);
    struct rollback_part part = {.application = application,
                                 .from = application_current(application) ?: newest,
                                 .to = choose_target(planning, application),
                                 .only = request->n_only > 0 ? only : NULL,
                                 .keeps_settings = request->n_only > 0};
    if (part.to == NULL) return false;
    part.retries =
        part.to == part.from ? request->has_to : part.from->returns_to == part.to->number;
    rollback->draft = rollout_draft(state, ROLLOUT_KIND(ROLLBACK), request->pace);
    if (!rollback_add_part(state, rollback, &part, planning->fault)) return false;
    if (!request->has_to && part.only == NULL && !check_has_effect(planning, &part)) return false;
    if (part.only == NULL) undo_later_releases(planning, &part);
    return check_extent(planning, application);
}

/* ---------------------------------------------------------------- all of it */

/* Keeps `*common` only while all values are the same. */
static void keep_common(char **common, const char *value, bool is_first)
{
    if (is_first) string_set(common, value);
    else if (g_strcmp0(*common, value) != 0) g_clear_pointer(common, g_free);
}

static bool finish_draft(struct planning *planning)
{
    struct rollout *draft = planning->rollback->draft;
    const GPtrArray *targets = planning->rollback->targets;
    Brood__Rollout *head = draft->head;
    head->by = g_strdup(planning->request->by);
    for (guint i = 0; i < targets->len; i++) {
        const Brood__RollbackTarget *target = targets->pdata[i];
        bool is_supervisor = state_supervisor(planning->state, target->application) != NULL;
        keep_common(&head->supervisor, is_supervisor ? target->application : "default", i == 0);
        keep_common(&head->git_sha, target->git_sha, i == 0);
        keep_common(&head->message, target->message, i == 0);
    }
    const struct change *replaced = NULL;
    EACH_IN (const struct change, change, draft->changes, draft->change_count) {
        const struct spec *spec = change->target ?: change->before;
        keep_common(&head->owner, spec != NULL ? spec->owner : NULL, change == draft->changes);
        if (replaced == NULL && !change->unchanged)
            replaced = state_change(planning->state, change->name);
    }
    return check_rollout_capacity(planning->state, replaced, planning->fault);
}

static bool plan_selected(struct planning *planning, const Brood__Token *token)
{
    const Brood__RolloutRequest *request = planning->request;
    if (request->application != NULL) return plan_application(planning);
    if (request->owner != NULL) return plan_owner(planning, token);
    const struct rollout *rollout = state_rollout(planning->state, request->rollout);
    if (rollout != NULL) return plan_rollout(planning, rollout);
    return fault_set(planning->fault, FAULT_NOT_FOUND, "", "rollout 'd-%" PRIu64 "' not found",
                     request->rollout);
}

bool rollback_plan(const struct state *state, const Brood__RolloutRequest *request,
                   const Brood__Token *token, struct rollback *rollback, struct fault *fault)
{
    *rollback = (struct rollback){.targets = g_ptr_array_new_with_free_func(message_free),
                                  .undone = g_array_new(FALSE, FALSE, sizeof(uint64_t))};
    struct planning planning = {state, request, rollback, fault};
    if (!plan_selected(&planning, token)) return false;
    if (rollback->draft == NULL) return true;
    return finish_draft(&planning);
}

uint64_t rollback_plan_id(const struct state *state, const Brood__RolloutRequest *request,
                          const struct rollback *rollback)
{
    g_autoptr(GString) text = g_string_new(request->discard_state ? "discard" : "keep");
    for (size_t i = 0; i < request->n_only; i++)
        g_string_append_printf(text, ",%s", request->only[i]);
    EACH_POINTER (const Brood__RollbackTarget, target, rollback->targets) {
        const struct application *application = state_application(state, target->application);
        g_string_append_printf(text, ";%s %" PRIu64 " %" PRIu64 " %" PRIu64, target->application,
                               target->from_release, target->release,
                               application_newest(application)->create_index);
    }
    return hash_string(HASH_INIT, text->str);
}
