/* rollback.c — rolling back an ended deployment creates a new deployment whose targets are earlier
 * specs. That deployment can itself be rolled back. */
#include "lib/base/message.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/rollout/removal.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/service_changes.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/keys_internal.h"
#include <string.h>

/* A draft, with an index of its changes. */
struct returning {
    const struct state *state;
    struct deployment *draft;
    GHashTable *positions; /* name → that of its change, plus 1 */
    GHashTable *rescaled;  /* names that were scaled after an undone release had created them */
    const char *adopted;   /* one of its names that another owner has taken over; or NULL */
};

static void returning_begin(struct returning *returning, const struct state *state,
                            const Brood__Pace *pace)
{
    *returning = (struct returning){state, deployment_draft(state, DEPLOYMENT_KIND(ROLLBACK), pace),
                                    g_hash_table_new(g_str_hash, g_str_equal),
                                    g_hash_table_new(g_str_hash, g_str_equal), NULL};
}

/* Sets the policy that is stored with the change's target. `update` may be NULL. */
static void return_to_policy(struct change *change, const Brood__UpdatePolicy *update,
                             bool start_first)
{
    message_free(change->rule->update);
    change->rule->update = update != NULL ? message_copy(&update->base) : NULL;
    MESSAGE_SET(change->rule, start_first, start_first);
}

/* The policy of a change without the options of its deployment, which have ended with it. */
static const Brood__UpdatePolicy *declared_policy(const struct change *change)
{
    if (change->rule != NULL) return change->rule->update;
    return change->target == NULL ? change->update_before : NULL;
}

static bool has_owner(const struct spec *spec, const char *owner)
{
    return spec != NULL && g_strcmp0(spec->owner, owner) == 0;
}

/* The change of that name. A new one leaves everything as it is. */
static struct change *change_of(struct returning *returning, const char *name,
                                const struct change *model)
{
    struct deployment *draft = returning->draft;
    size_t position = GPOINTER_TO_SIZE(g_hash_table_lookup(returning->positions, name));
    if (position != 0) return &draft->changes[position - 1];
    struct workload workload;
    Brood__EntryRule rule = BROOD__ENTRY_RULE__INIT;
    rule.name = (char *)name;
    struct change change = {.name = (char *)name,
                            .rule = model->rule != NULL ? model->rule : &rule,
                            .update = declared_policy(model),
                            .count = model->count};
    if (state_workload(returning->state, name, &workload)) {
        change.target = change.before = workload.newest.spec;
        change.revision_before = workload.newest.number;
        const char *owner = workload.newest.spec->owner;
        if (owner != NULL && !has_owner(model->target, owner) && !has_owner(model->before, owner))
            returning->adopted = name;
    } else {
        change.was_stopped = model->was_stopped;
    }
    if (workload.service != NULL) change.count = workload.service->count;
    change.count_before = change.count;
    struct change *added = deployment_add_change(draft, &change);
    change_set_policy_before(returning->state, added);
    g_hash_table_insert(returning->positions, added->name, GSIZE_TO_POINTER(draft->change_count));
    return added;
}

/* `spec` may be NULL. */
static void return_to(const struct state *state, struct change *change, const struct spec *undone,
                      const struct spec *spec, uint64_t number)
{
    struct spec_return request = {change->name, undone, spec, number, .failed = 0};
    struct spec *target = spec != NULL ? workload_return_spec(state, &request) : NULL;
    spec_unref(change->target);
    change->target = target;
    change->returns_to = number;
}

/* For an entry whose spec the release has left alone. A later change by someone else is kept. */
static void undo_policy(struct returning *returning, const struct change *undone)
{
    bool is_known = g_hash_table_contains(returning->positions, undone->name);
    if (!is_known && !change_is_current(returning->state, undone)) return;
    struct change *change = change_of(returning, undone->name, undone);
    if (!is_known) change->unchanged = true;
    return_to_policy(change, undone->update_before, undone->start_first_before);
}

/* Changes are undone from the newest to the oldest. What was removed after a creation belongs to
 * another workload than anything before it. */
static void choose_states(const struct state *state, struct change *change,
                          const struct change *undone)
{
    uint64_t number = undone->deployment->head->create_index;
    if (undone->before == NULL) change->restores = 0;
    else if (change->restores == 0 && removed_states(state, undone->name, number) != NULL)
        change->restores = number;
}

/* A count that was changed later is kept. */
static void undo_change(struct returning *returning, const struct change *undone)
{
    if (change_is_irreversible(undone)) return;
    if (undone->unchanged) {
        undo_policy(returning, undone);
        return;
    }
    struct change *change = change_of(returning, undone->name, undone);
    change->unchanged = false;
    choose_states(returning->state, change, undone);
    return_to_policy(change, undone->update_before, undone->start_first_before);
    bool is_service = change->target != NULL && change->target->service != NULL;
    bool was_scaled = is_service && change->count != undone->count;
    if (was_scaled && undone->before == NULL && undone->target != NULL)
        g_hash_table_add(returning->rescaled, change->name);
    if (!was_scaled && !g_hash_table_contains(returning->rescaled, change->name))
        change->count = undone->count_before;
    return_to(returning->state, change, undone->target, undone->before, undone->revision_before);
}

/* Another object may have taken one of the names since, and would get no step. */
static bool check_names(const struct state *state, const struct change *change, struct fault *fault)
{
    if (change->before == NULL && (!check_name_free(state, change->name, "", fault) ||
                                   !check_not_managed(state_child(state, change->name), "", fault)))
        return false;
    bool adds_replicas = change->target->service != NULL && change->count != COUNT_PER_NODE &&
                         (change->before == NULL || change->before->service == NULL ||
                          change->count > change->count_before);
    return !adds_replicas || plan_replicas(state, change->target, change->count,
                                           &(struct replica_plan){.field = ""}, fault);
}

/* An ended deployment does not keep its blobs or supervisors alive. Rejecting the rollback is
 * better than doing only a part of it. */
static bool check_target(const struct state *state, const struct change *change,
                         struct fault *fault)
{
    if (change->target == NULL || change->unchanged) return true;
    struct room_request room = {.supervisor = change->target->supervisor, .field = ""};
    if (!check_supervisor_room(state, &room, fault) || !check_names(state, change, fault) ||
        !workload_check_keeps_data(state, change->name, change->target->service != NULL,
                                   change->count, "", fault))
        return false;
    if (change->target->blobs == NULL) return true;
    message_autofree Brood__ChildSpec *spec = spec_unpack(change->target);
    return check_blobs_exist(state, spec, "", fault);
}

/* Returns the draft, or frees it. */
static struct deployment *returning_end(struct returning *returning, struct fault *fault)
{
    const struct state *state = returning->state;
    struct deployment *draft = returning->draft;
    g_hash_table_unref(returning->positions);
    g_hash_table_unref(returning->rescaled);
    const struct change *replaced = NULL;
    bool is_possible =
        returning->adopted == NULL ||
        fault_set(fault, FAULT_CONFLICT, "",
                  "cannot roll back '%s': another owner has taken it over", returning->adopted);
    for (size_t i = 0; is_possible && i < draft->change_count; i++) {
        is_possible = check_target(state, &draft->changes[i], fault);
        if (replaced == NULL) replaced = state_change(state, draft->changes[i].name);
    }
    if (is_possible && check_deployment_room(state, replaced, fault)) return draft;
    deployment_unref(draft);
    return NULL;
}

static gboolean is_same_supervisor(const void *a, const void *b)
{
    const Brood__SupervisorSpec *left = a, *right = b;
    return strcmp(left->name, right->name) == 0;
}

static bool filter_matches(const struct release_filter *filter, const char *owner,
                           const char *supervisor)
{
    return (filter->owner == NULL || g_strcmp0(filter->owner, owner) == 0) &&
           (filter->supervisor == NULL || g_strcmp0(filter->supervisor, supervisor) == 0);
}

static bool selects_change(const struct release_filter *filter, const struct change *change)
{
    const struct spec *spec = change->target != NULL ? change->target : change->before;
    const Brood__Deployment *head = change->deployment->head;
    return spec != NULL ? filter_matches(filter, spec->owner, spec->supervisor)
                        : filter_matches(filter, head->owner, head->supervisor);
}

/* Until the draft begins, `supervisors_before` holds the settings to return to. */
static void undo_deployment(struct returning *returning, const struct deployment *undone,
                            const struct release_filter *filter)
{
    bool is_whole = filter_matches(filter, undone->head->owner, undone->head->supervisor);
    for (size_t i = 0; i < undone->change_count; i++)
        if (is_whole || selects_change(filter, &undone->changes[i]))
            undo_change(returning, &undone->changes[i]);
    GPtrArray *settings = returning->draft->supervisors_before;
    for (guint i = 0, known; i < undone->supervisors_before->len; i++) {
        const Brood__SupervisorSpec *spec = undone->supervisors_before->pdata[i];
        if (!is_whole && !(filter_matches(filter, filter->owner, spec->name) &&
                           deployment_concerns(undone, filter->owner, spec->name)))
            continue;
        if (g_ptr_array_find_with_equal_func(settings, spec, is_same_supervisor, &known))
            g_ptr_array_remove_index(settings, known);
        g_ptr_array_add(settings, message_copy(&spec->base));
    }
}

uint64_t rollback_begin(struct state *state, struct deployment *draft)
{
    g_autoptr(GPtrArray) settings = draft->supervisors_before;
    draft->supervisors_before = g_ptr_array_new_with_free_func(message_free);
    EACH_POINTER (const Brood__SupervisorSpec, spec, settings) {
        const struct supervisor_record *now = state_supervisor(state, spec->name);
        if (now != NULL) g_ptr_array_add(draft->supervisors_before, message_copy(&now->spec->base));
    }
    uint64_t number = deployment_begin(state, draft);
    rollout_restore_supervisors(state, settings);
    return number;
}

/* -------------------------------------------------------------- deployments */

static void returning_begin_like(struct returning *returning, const struct state *state,
                                 const struct deployment *ended, const Brood__Pace *pace,
                                 const char *relation)
{
    returning_begin(returning, state, pace);
    Brood__Deployment *head = returning->draft->head;
    head->supervisor = g_strdup(ended->head->supervisor);
    head->owner = g_strdup(ended->head->owner);
    head->message = g_strdup_printf("rollback %s %s", relation, ended->head->id);
}

static bool check_has_past(const struct deployment *ended, struct fault *fault)
{
    const char *created = NULL;
    EACH_IN (const struct change, change, ended->changes, ended->change_count) {
        if (change->unchanged || change_is_irreversible(change)) continue;
        if (change->before == NULL) created = change->name;
        else if (change->target == NULL || !spec_equal(change->before, change->target) ||
                 (change->target->service != NULL && change->count != change->count_before))
            return true;
    }
    if (created != NULL)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "%s only created children or services, such as '%s', so there is no "
                         "earlier spec to return to; run 'brood rm' to remove them",
                         ended->head->id, created);
    return ended->supervisors_before->len > 0 ||
           fault_set(fault, FAULT_CONFLICT, "",
                     "%s changed nothing that can be rolled back (jobs are never rolled back)",
                     ended->head->id);
}

/* A late rollback must not undo somebody else's release. */
static bool check_is_latest(const struct state *state, const struct change *change,
                            struct fault *fault)
{
    const Brood__Deployment *head = change->deployment->head;
    const struct change *later = state_change(state, change->name);
    if (later != NULL && later->deployment->head->release)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' is being deployed by %s: roll back or abort that deployment",
                         change->name, later->deployment->head->id);
    struct workload workload;
    const struct spec *now =
        state_workload(state, change->name, &workload) ? workload.newest.spec : NULL;
    uint64_t made_by = workload.newest.lineage.deployment;
    if ((made_by != 0 && made_by <= head->create_index) ||
        spec_is_same_release(now, change->target) || spec_is_same_release(now, change->before))
        return true;
    if (now == NULL)
        return fault_set(fault, FAULT_CONFLICT, "", "'%s' has been removed since %s", change->name,
                         head->id);
    return fault_set(fault, FAULT_CONFLICT, "",
                     "'%s' has been changed since %s: roll the later change back first, or name "
                     "the revision to return to with 'brood rollback %s --to N'",
                     change->name, head->id, change->name);
}

/* A workload that has been created again keeps its own states. Undoing the removal would then
 * succeed without effect, and the removed states would expire unnoticed. */
static bool check_states_can_return(const struct state *state, const struct deployment *removal,
                                    struct fault *fault)
{
    const char *name = removal->changes[0].name;
    const struct key_table *kept = removed_states(state, name, removal->head->create_index);
    if (kept == NULL || name_set_count(kept->keys) == 0) return true;
    if (!state_workload(state, name, &(struct workload){0})) return true;
    g_autoptr(GPtrArray) changes = workload_stored_changes(state, name);
    const struct change *last = changes->pdata[0];
    if (last->restores == removal->head->create_index) return true; /* an unfinished undo */
    return fault_set(fault, FAULT_CONFLICT, "",
                     "'%s' has been created again, so its removed states cannot be restored: run "
                     "'brood rm %s', and then roll back %s",
                     name, name, removal->head->id);
}

struct deployment *rollback_of_deployment(const struct state *state, const struct deployment *ended,
                                          const Brood__Pace *pace, struct fault *fault)
{
    if (ended->head->kind == DEPLOYMENT_KIND(SCALE)) {
        fault_set(fault, FAULT_CONFLICT, "",
                  "%s only changed the number of replicas; run 'brood scale' to change it back",
                  ended->head->id);
        return NULL;
    }
    if (!check_has_past(ended, fault)) return NULL;
    if (ended->head->kind == DEPLOYMENT_KIND(REMOVE) && ended->change_count > 0 &&
        !check_states_can_return(state, ended, fault))
        return NULL;
    for (size_t i = 0; i < ended->change_count; i++)
        if (!ended->changes[i].unchanged && !change_is_irreversible(&ended->changes[i]) &&
            !check_is_latest(state, &ended->changes[i], fault))
            return NULL;
    struct returning returning;
    returning_begin_like(&returning, state, ended, pace, "of");
    returning.draft->head->rollback_of = g_strdup(ended->head->id);
    undo_deployment(&returning, ended, &(struct release_filter){0});
    return returning_end(&returning, fault);
}

struct release_filter release_filter_of(const struct state *state,
                                        const Brood__DeploymentRequest *request,
                                        const Brood__Token *token)
{
    const struct deployment *named = state_deployment(state, request->deployment);
    if (request->owner != NULL || request->supervisor != NULL || named == NULL)
        return (struct release_filter){request->owner, request->supervisor, token};
    const Brood__Deployment *head = named->head;
    return (struct release_filter){head->owner, head->owner == NULL ? head->supervisor : NULL,
                                   token};
}

static bool is_selected(const struct release_filter *filter, const struct deployment *deployment)
{
    return (filter->owner != NULL || filter->supervisor != NULL) &&
           deployment_concerns(deployment, filter->owner, filter->supervisor);
}

GPtrArray *releases_after(const struct state *state, const struct release_filter *filter,
                          uint64_t after)
{
    GPtrArray *found = g_ptr_array_new();
    /* Any team can name any owner, and must not be able to block another team's rollback that way.
     */
    EACH_DEPLOYMENT (deployment, state, UINT64_MAX) {
        const Brood__Deployment *head = deployment->head;
        if (head->create_index <= after) break;
        if ((head->kind == DEPLOYMENT_KIND(APPLY) || head->kind == DEPLOYMENT_KIND(ROLLBACK)) &&
            is_selected(filter, deployment) &&
            access_deployment(state, filter->token, BROOD__RULE__RIGHT__READ, head->create_index,
                              NULL))
            g_ptr_array_add(found, (void *)deployment);
    }
    return found;
}

/* A release of several manifests may list the selected entries, but change only others. */
static bool changes_selected(const struct release_filter *filter, const struct deployment *release)
{
    EACH_IN (const struct change, change, release->changes, release->change_count) {
        const struct spec *spec = change->target != NULL ? change->target : change->before;
        if (spec == NULL || !filter_matches(filter, spec->owner, spec->supervisor)) continue;
        Brood__SupervisorSpec own = {.name = (char *)spec->supervisor};
        if (!change->unchanged || g_ptr_array_find_with_equal_func(release->supervisors_before,
                                                                   &own, is_same_supervisor, NULL))
            return true;
    }
    return filter_matches(filter, release->head->owner, release->head->supervisor);
}

const struct deployment *release_latest(const struct state *state,
                                        const struct release_filter *filter)
{
    g_autoptr(GPtrArray) all = releases_after(state, filter, 0);
    EACH_POINTER (const struct deployment, deployment, all) {
        if (deployment->head->release && changes_selected(filter, deployment)) return deployment;
    }
    return NULL;
}

/* The newest generation that the deployment has made; 0 if that is not kept. */
static uint64_t generation_made(const struct state *state, const struct change *change)
{
    struct workload workload;
    if (!state_workload(state, change->name, &workload)) return 0;
    g_autoptr(GArray) list = history_list(&workload.newest);
    EACH_ELEMENT (const struct generation, generation, list) {
        if (spec_equal(generation->spec, change->target) &&
            generation->lineage.deployment <= change->deployment->head->create_index)
            return generation->number;
    }
    return 0;
}

/* Whether deployment_reverse has replaced its targets with the earlier specs. The state does not
 * tell: a release that is undone after its end is `rolled_back` too, but keeps its targets. */
static bool was_reversed(const struct deployment *ended)
{
    if (ended->head->kind == DEPLOYMENT_KIND(ROLLBACK)) return false;
    EACH_IN (const struct change, change, ended->changes, ended->change_count) {
        if (change->unchanged) continue;
        if (change->returns_to != 0 || (change->before == NULL && change->target == NULL))
            return true;
    }
    return false;
}

/* A `brood rm` is not among the releases that are undone, but the workload that returns needs its
 * states. Returns the last deployment after `after` that removed it, or 0. Another team may have
 * used the name in between, so the supervisor and the owner must match. */
static uint64_t find_removal(const struct state *state, const struct change *change, uint64_t after)
{
    uint64_t found = 0;
    g_autoptr(GPtrArray) changes = workload_stored_changes(state, change->name);
    for (guint i = changes->len; i-- > 0;) {
        const struct change *later = changes->pdata[i];
        uint64_t number = later->deployment->head->create_index;
        if (number <= after) continue;
        bool creates = !later->unchanged && later->before == NULL;
        bool undoes_removal = found != 0 && later->restores == found;
        if (creates && !undoes_removal) break; /* this is another workload */
        if (later->target == NULL && has_owner(later->before, change->target->owner) &&
            strcmp(later->before->supervisor, change->target->supervisor) == 0)
            found = number;
    }
    return found;
}

struct deployment *rollback_to_deployment(const struct state *state, const struct deployment *ended,
                                          const struct release_filter *filter,
                                          const Brood__Pace *pace, struct fault *fault)
{
    if (!is_selected(filter, ended)) {
        fault_set(fault, FAULT_NOT_FOUND, "/to", "%s is not a release of this owner or supervisor",
                  ended->head->id);
        return NULL;
    }
    if (was_reversed(ended)) {
        fault_set(fault, FAULT_CONFLICT, "/to",
                  "cannot return to %s: it was rolled back before it had finished; choose another "
                  "release, or apply its manifest again",
                  ended->head->id);
        return NULL;
    }
    struct returning returning;
    returning_begin_like(&returning, state, ended, pace, "to");
    /* Newest first, so the result is the state before the oldest of them. */
    g_autoptr(GPtrArray) later = releases_after(state, filter, ended->head->create_index);
    for (guint i = 0; i < later->len; i++)
        undo_deployment(&returning, later->pdata[i], filter);
    EACH_IN (const struct change, own, ended->changes, ended->change_count) {
        if (own->target == NULL || change_is_job(own) || !selects_change(filter, own)) continue;
        struct change *change = change_of(&returning, own->name, own);
        /* It was removed in between, so the later releases do not know its count. */
        if (change->target == NULL && !g_hash_table_contains(returning.rescaled, change->name))
            change->count = own->count;
        change->unchanged = change->unchanged && spec_equal(change->target, own->target);
        if (!change->unchanged)
            return_to(state, change, NULL, own->target, generation_made(state, own));
    }
    EACH_IN (struct change, change, returning.draft->changes, returning.draft->change_count) {
        if (change->before != NULL || change->target == NULL) continue;
        uint64_t removal = find_removal(state, change, ended->head->create_index);
        if (removal != 0) change->restores = removal;
    }
    return returning_end(&returning, fault);
}

/* ---------------------------------------------------- one service or child */

/* The newest generation of another release that ran well; 0 if there is none. */
static uint64_t rolled_back_revision(const GArray *list)
{
    const struct generation *all = &g_array_index(list, struct generation, 0);
    for (guint i = 1; i < list->len; i++)
        if (all[i].lineage.ran_well && !spec_is_same_release(all[i].spec, all[0].spec))
            return all[i].number;
    return 0;
}

static const struct generation *
choose_generation(const GArray *list, const Brood__ServiceRequest *request, struct fault *fault)
{
    const struct generation *newest = &g_array_index(list, struct generation, 0);
    const struct generation *chosen = request->has_revision ? history_find(list, request->revision)
                                                            : history_last_good(list, newest->spec);
    if (chosen == NULL && request->has_revision) {
        fault_set(fault, FAULT_NOT_FOUND, "/revision",
                  "revision %" G_GUINT64_FORMAT
                  " of '%s' not found; run 'brood rollout history %s' to list the stored revisions",
                  request->revision, request->name, request->name);
    } else if (chosen == NULL && rolled_back_revision(list) != 0) {
        fault_set(fault, FAULT_CONFLICT, "",
                  "every earlier revision of '%s' that ran successfully was later undone by a "
                  "rollback; run 'brood rollback %s --to %" G_GUINT64_FORMAT
                  "' to return to the last of them",
                  request->name, request->name, rolled_back_revision(list));
    } else if (chosen == NULL) {
        fault_set(fault, FAULT_CONFLICT, "",
                  "no earlier revision of '%s' is known to have run successfully; choose one from "
                  "'brood rollout history %s', and specify it with --to",
                  request->name, request->name);
    }
    return chosen;
}

/* Restores one workload that a removal or a pruning release has deleted. */
static struct deployment *rollback_of_removal(const struct state *state,
                                              const Brood__ServiceRequest *request,
                                              struct fault *fault)
{
    g_autoptr(GPtrArray) changes = workload_stored_changes(state, request->name);
    const struct change *last = changes->len > 0 ? changes->pdata[0] : NULL;
    if (last == NULL || last->target != NULL || last->before == NULL || request->has_revision) {
        state_no_workload(state, request->name, fault);
        return NULL;
    }
    struct returning returning;
    returning_begin_like(&returning, state, last->deployment, request->pace, "of a removal by");
    undo_change(&returning, last);
    return returning_end(&returning, fault);
}

/* A revision does not include the count, but the deployment that removed the count has it. */
static bool find_former_count(const struct state *state, const char *name, int32_t *count,
                              struct fault *fault)
{
    g_autoptr(GPtrArray) changes = workload_stored_changes(state, name);
    EACH_POINTER (const struct change, change, changes) {
        if (change->before == NULL || change->before->service == NULL) continue;
        *count = change->count_before;
        return true;
    }
    return fault_set(
        fault, FAULT_CONFLICT, "/revision",
        "that revision of '%s' had a 'count', which is no longer stored; apply its manifest again",
        name);
}

struct deployment *rollback_of_workload(const struct state *state,
                                        const Brood__ServiceRequest *request, struct fault *fault)
{
    struct workload workload;
    if (!state_workload(state, request->name, &workload))
        return rollback_of_removal(state, request, fault);
    g_autoptr(GArray) list = history_list(&workload.newest);
    const struct generation *chosen = choose_generation(list, request, fault);
    if (chosen == NULL) return NULL;
    int32_t count = 1;
    if (workload.service == NULL && chosen->spec->service != NULL &&
        !find_former_count(state, request->name, &count, fault))
        return NULL;
    Brood__EntryRule rule = BROOD__ENTRY_RULE__INIT;
    rule.name = request->name;
    rule.update = (Brood__UpdatePolicy *)workload.update;
    MESSAGE_SET(&rule, start_first, workload.start_first);
    struct returning returning;
    returning_begin(&returning, state, request->pace);
    Brood__Deployment *head = returning.draft->head;
    head->supervisor = g_strdup(workload.newest.spec->supervisor);
    head->owner = g_strdup(workload.newest.spec->owner);
    head->message = g_strdup_printf("rollback of '%s' to revision %" G_GUINT64_FORMAT,
                                    request->name, chosen->number);
    struct change *change =
        change_of(&returning, request->name,
                  &(struct change){.rule = &rule, .target = workload.newest.spec, .count = count});
    change->was_stopped = workload.stopped;
    return_to(state, change, workload.newest.spec, chosen->spec, chosen->number);
    return returning_end(&returning, fault);
}
