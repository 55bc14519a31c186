#include "raft_fsm/commands/rollback_request.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/secret_store.h"
#include <inttypes.h>
#include <string.h>

struct planning {
    const struct state *state;
    const Brood__RolloutRequest *request;
    struct rollback *rollback;
    struct fault *fault;
};

/* ---------------------------------------------------------------- rollouts */

/* Joins a rollback that is under way. */
static bool plan_existing(struct planning *planning, const struct rollout *rollout)
{
    planning->rollback->existing = rollout;
    g_autoptr(GPtrArray) releases = rollout_releases(planning->state, rollout->head->create_index);
    EACH_POINTER (const struct release, release, releases) {
        const struct application *application =
            state_application(planning->state, release->application);
        struct rollback_part part = {
            application, application_release(application, release->number - 1) ?: release,
            .to = application_release(application, release->returns_to)};
        rollback_add_target(planning->rollback, &part)->settings = release->changes_supervisor;
    }
    return true;
}

/* Whether only changes of secrets, and their automatic rollbacks, have followed the release. */
static bool is_still_current(const struct application *application, const struct release *release)
{
    EACH_REPEATED (const struct release, later, application, releases) {
        if (later->number <= release->number) continue;
        if (!later->repeats || later->status == RELEASE_STATUS(RUNNING)) return false;
        if (later->kind != RELEASE_KIND(SECRETS) && !later->automatic) return false;
    }
    return true;
}

/* A late rollback must not undo somebody else's release, and a rollout cannot be reported as rolled
 * back while its specs may be running again. */
static bool check_is_latest(struct planning *planning, const struct rollout *ended)
{
    uint64_t number = ended->head->create_index;
    g_autoptr(GPtrArray) releases = rollout_releases(planning->state, number);
    EACH_POINTER (const struct release, release, releases) {
        const struct application *application =
            state_application(planning->state, release->application);
        const struct release *newest = application_newest(application);
        const struct rollout *last = state_rollout(planning->state, newest->rollout);
        if (is_still_current(application, release) || (last != NULL && last->undoes == number))
            continue;
        fault_set(planning->fault, FAULT_CONFLICT, "", "'%s' has had another release since %s",
                  release->application, ended->head->id);
        return fault_advise(planning->fault, ADVICE_ROLL_BACK_LATER_CHANGE, release->application,
                            NULL);
    }
    return true;
}

/* Whether the rollout has done more than to create workloads and run jobs. */
static bool replaces_anything(const struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        if (change->from != NULL && !change->unchanged && !change_is_irreversible(change))
            return true;
    return rollout->supervisors_before->len > 0;
}

/* Whether the rollout has changed only secrets, and has no value that a rollback could take back.
 */
static bool has_only_stored_secrets(const struct state *state, const struct rollout *rollout)
{
    if (rollout->head->kind != ROLLOUT_KIND(SECRETS)) return false;
    if (secrets_pending(state, rollout->head->create_index) != 0) return false;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (!change->only_secrets) return false;
        g_autoptr(GPtrArray) children = workload_children(state, change->name);
        EACH_POINTER (const struct child_record, child, children)
            if (child_match_secrets(state, child, 0) == SECRETS_OTHER) return false;
    }
    return true;
}

static bool plan_undoing(struct planning *planning, const struct rollout *undone)
{
    const struct state *state = planning->state;
    struct rollback *rollback = planning->rollback;
    const Brood__Rollout *head = undone->head;
    g_autoptr(GPtrArray) releases = rollout_releases(state, head->create_index);
    if (has_only_stored_secrets(state, undone))
        return fault_set(planning->fault, FAULT_CONFLICT, "",
                         "%s has changed only secrets, and no rollback restores a value that has "
                         "been replaced",
                         head->id);
    if (releases->len == 0)
        return fault_set(
            planning->fault, FAULT_CONFLICT, "",
            "%s has no stored release; scaling, restarts and labels are not rolled back", head->id);
    if (!rollout_is_in_progress(undone) && !replaces_anything(undone)) {
        fault_set(planning->fault, FAULT_CONFLICT, "",
                  "%s only created workloads or ran jobs, so there is no earlier spec to return to",
                  head->id);
        return fault_advise(planning->fault, ADVICE_REMOVE, NULL, NULL);
    }
    rollback->draft = rollout_draft(state, ROLLOUT_KIND(ROLLBACK), planning->request->pace);
    return rollback_of_rollout(state, rollback, undone, planning->fault);
}

static bool plan_rollout(struct planning *planning, const struct rollout *rollout)
{
    const Brood__Rollout *head = rollout->head;
    if (rollout_keeps_specs(rollout))
        return fault_set(planning->fault, FAULT_CONFLICT, "",
                         "%s changes no spec, so it cannot be rolled back%s", head->id,
                         rollout_is_active(rollout) ? "; it can be aborted" : "");
    if (head->automatic && rollout_is_active(rollout)) return plan_existing(planning, rollout);
    EACH_ACTIVE_ROLLOUT (active, planning->state)
        if (active->undoes == head->create_index) return plan_existing(planning, active);
    if (!rollout_is_in_progress(rollout) && !check_is_latest(planning, rollout)) return false;
    if (head->state != ROLLOUT(ROLLED_BACK)) return plan_undoing(planning, rollout);
    planning->rollback->existing = rollout;
    return true;
}

/* ---------------------------------------------------------------- applications */

/* The newest rollout of a release that is still in progress, or NULL. Several can be, if they have
 * no workload in common; the one that holds `name` is then preferred. */
static const struct rollout *find_active(const struct state *state,
                                         const struct application *application, const char *name)
{
    const struct change *own = state_change(state, name);
    const struct rollout *found = NULL;
    EACH_REPEATED (const struct release, release, application, releases) {
        const struct rollout *rollout = state_rollout(state, release->rollout);
        if (!rollout_is_in_progress(rollout)) continue;
        /* Undoing a first release would remove the application. */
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
static const struct release *choose_target(struct planning *planning,
                                           const struct application *application)
{
    const Brood__RolloutRequest *request = planning->request;
    if (!request->has_to) {
        /* After an automatic rollback, only a named target goes further back. */
        const struct release *newest = application_newest(application);
        const struct release *target = newest->automatic
                                           ? application_release(application, newest->returns_to)
                                           : application_rollback_target(application);
        if (target == NULL) refuse_without_target(planning);
        return target;
    }
    const struct release *target = application_release(application, request->to);
    if (target == NULL) {
        fault_set(planning->fault, FAULT_NOT_FOUND, "/to", "release %" PRIu64 " not found",
                  request->to);
        fault_advise(planning->fault, ADVICE_LIST_RELEASES, application->name, NULL);
    }
    return target;
}

/* Adds the workloads of the request's `only` to the table. */
static bool select_workloads(struct planning *planning, const struct application *application,
                             GHashTable *only)
{
    EACH_REPEATED (char, name, planning->request, only) {
        const struct release_entry *entry = application_entry(application, name, RELEASE_NOW);
        if (entry == NULL || entry_has_left(entry))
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
    EACH_REPEATED (const struct release, release, part->application, releases) {
        if (release->number <= part->to->number || release_has_only_set_secrets(release)) continue;
        if (state_rollout(planning->state, release->rollout) == NULL) continue;
        g_array_append_val(rollback->undone, release->rollout);
        if (rollout_is_in_progress(state_rollout(planning->state, release->rollout)))
            MESSAGE_APPEND(target, aborts, rollout_id(planning->state, release->rollout));
        if (release != part->from || release->kind == RELEASE_KIND(ROLLBACK)) continue;
        g_autoptr(GPtrArray) siblings = rollout_releases(planning->state, release->rollout);
        if (siblings->len == 1) rollback->draft->undoes = release->rollout;
    }
}

static bool has_effect(const struct planning *planning, const struct change *change)
{
    if (change_is_irreversible(change) && change->unchanged) return false;
    return !change->unchanged || change_alters_policy(planning->state, change);
}

/* A user may not know that a failed release has been rolled back automatically, or has changed only
 * a job. Neither going further back nor reporting success would then be expected. */
static bool check_has_effect(struct planning *planning, const struct rollback_part *part)
{
    const struct rollout *draft = planning->rollback->draft;
    if (part->retries || planning->rollback->settings->len > 0) return true;
    EACH_IN (const struct change, change, draft->changes, draft->change_count)
        if (has_effect(planning, change)) return true;
    const struct release *newest = application_newest(part->application);
    fault_set(planning->fault, FAULT_CONFLICT, "", "release %u %s, and the specs of release %u run",
              newest->number - (newest->automatic ? 1 : 0),
              newest->automatic ? "has already been rolled back"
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
        const struct spec *spec = revision_spec(change->from ?: change->to);
        if (spec == NULL || !has_effect(planning, change)) continue;
        const char *unit = names_workload ? change->name : application_name(change->name, spec);
        if (strcmp(unit, name) == 0) is_touched = true;
        else other = change->name;
    }
    const struct rollout *active =
        planning->rollback->existing ?: state_rollout(planning->state, rollout->undoes);
    const char *whole =
        rollout_is_in_progress(active) && !request->has_to ? active->head->id : application->name;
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
    const struct application *application =
        state_application(state, application_named_by(state, name));
    if (application == NULL) {
        if (application_has_supervisor(state, name) || state_workload(state, name) != NULL)
            return refuse_without_target(planning);
        return state_no_workload(state, name, planning->fault);
    }
    const struct rollout *active = find_active(state, application, name);
    if (active != NULL && !request->has_to && request->n_only == 0) {
        bool is_planned = rollout_is_rollback(active) ? plan_existing(planning, active)
                                                      : plan_undoing(planning, active);
        return is_planned && check_extent(planning, application);
    }
    g_autoptr(GHashTable) only = g_hash_table_new(g_str_hash, g_str_equal);
    if (!select_workloads(planning, application, only)) return false;
    const struct release *newest = application_newest(application);
    struct rollback_part part = {.application = application,
                                 .from = newest,
                                 .to = choose_target(planning, application),
                                 .only = request->n_only > 0 ? only : NULL};
    if (part.to == NULL) return false;
    bool is_complete = newest->automatic && newest->status == RELEASE_STATUS(SUCCEEDED);
    part.retries =
        part.to == newest || is_complete ? request->has_to : newest->returns_to == part.to->number;
    rollback->draft = rollout_draft(state, ROLLOUT_KIND(ROLLBACK), request->pace);
    if (!rollback_to_release(state, rollback, &part, planning->fault)) return false;
    if (!request->has_to && part.only == NULL && !check_has_effect(planning, &part)) return false;
    if (part.only == NULL) undo_later_releases(planning, &part);
    return check_extent(planning, application);
}

/* ---------------------------------------------------------------- all of it */

static bool plan_selected(struct planning *planning)
{
    const Brood__RolloutRequest *request = planning->request;
    if (request->application != NULL) return plan_application(planning);
    const struct rollout *rollout = state_rollout(planning->state, request->rollout);
    if (rollout != NULL) return plan_rollout(planning, rollout);
    return fault_set(planning->fault, FAULT_NOT_FOUND, "", "the rollout was not found");
}

bool rollback_plan(const struct state *state, const Brood__RolloutRequest *request,
                   struct rollback *rollback, struct fault *fault)
{
    rollback_init(rollback);
    struct planning planning = {state, request, rollback, fault};
    if (!plan_selected(&planning)) return false;
    struct rollout *draft = rollback->draft;
    if (draft == NULL) return true;
    draft->head->by = g_strdup(request->by);
    /* It takes the place of a rollout that it supersedes. */
    if (rollout_is_in_progress(state_rollout(state, draft->undoes))) return true;
    const struct change *replaced = NULL;
    EACH_IN (const struct change, change, draft->changes, draft->change_count)
        if (replaced == NULL && !change->unchanged) replaced = state_change(state, change->name);
    return check_rollout_capacity(state, replaced, fault);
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
