/* rollback.c — rolling back an ended deployment creates a new deployment whose targets are earlier
 * specs. That deployment can itself be rolled back. */
#include "lib/base/message.h"
#include "raft_fsm/child/admission.h"
#include "raft_fsm/rollout/removal.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/service_changes.h"
#include <string.h>

/* A draft, with an index of its changes. */
struct returning {
    const struct state *state;
    struct deployment *draft;
    GHashTable *positions; /* name → that of its change, plus 1 */
};

static void returning_begin(struct returning *returning, const struct state *state,
                            const Brood__UpdatePolicy *update, bool gradual,
                            const Brood__Pace *pace)
{
    *returning =
        (struct returning){state, deployment_draft(state, DEPLOYMENT_KIND(ROLLBACK), update, pace),
                           g_hash_table_new(g_str_hash, g_str_equal)};
    returning->draft->gradual = gradual || returning->draft->head->update->max_parallel > 0;
}

/* The change of that name. A new one leaves everything as it is. */
static struct change *change_of(struct returning *returning, const char *name,
                                const struct change *model)
{
    struct deployment *draft = returning->draft;
    size_t position = GPOINTER_TO_SIZE(g_hash_table_lookup(returning->positions, name));
    if (position != 0) return &draft->changes[position - 1];
    struct workload workload;
    struct change change = {.name = (char *)name, .rule = model->rule, .count = model->count};
    if (state_workload(returning->state, name, &workload)) {
        change.target = change.before = workload.newest.spec;
        change.revision_before = workload.newest.number;
    } else {
        change.was_stopped = model->was_stopped;
        change.update_before = model->update_before;
    }
    if (workload.service != NULL) {
        change.count = workload.service->count;
        /* Superseding a deployment that was removing the service may remove its record. */
        change.update_before = workload.service->update;
    }
    change.count_before = change.count;
    struct change *added = deployment_add_change(draft, &change);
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

/* A count that was changed later is kept. */
static void undo_change(struct returning *returning, const struct change *undone)
{
    if (change_is_irreversible(undone)) return;
    struct change *change = change_of(returning, undone->name, undone);
    bool is_service = change->target != NULL && change->target->service != NULL;
    if (!is_service || change->count == undone->count) change->count = undone->count_before;
    return_to(returning->state, change, undone->target, undone->before, undone->revision_before);
}

/* Another object may have taken one of the names since, and would get no step. */
static bool check_names(const struct state *state, const struct change *change, struct fault *fault)
{
    if (change->before == NULL && (!check_name_free(state, change->name, "", fault) ||
                                   !check_not_managed(state_child(state, change->name), "", fault)))
        return false;
    bool adds_replicas = change->target->service != NULL && change->count != COUNT_PER_NODE &&
                         (change->before == NULL || change->count > change->count_before);
    return !adds_replicas || plan_replicas(state, change->target, change->count,
                                           &(struct replica_plan){.field = ""}, fault);
}

/* An ended deployment does not keep its blobs or supervisors alive. Rejecting the rollback is
 * better than doing only a part of it. */
static bool check_target(const struct state *state, const struct change *change,
                         struct fault *fault)
{
    if (change->target == NULL) return true;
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
    const struct change *replaced = NULL;
    bool is_possible = true;
    for (size_t i = 0; is_possible && i < draft->change_count; i++) {
        is_possible = check_target(state, &draft->changes[i], fault);
        if (replaced == NULL) replaced = state_change(state, draft->changes[i].name);
    }
    if (is_possible && (!draft->gradual || check_deployment_room(state, replaced, fault)))
        return draft;
    deployment_unref(draft);
    return NULL;
}

/* Until the draft begins, `supervisor_before` holds the settings to return to. */
static void undo_settings(struct returning *returning, const struct deployment *undone)
{
    if (undone->supervisor_before == NULL) return;
    message_free(returning->draft->supervisor_before);
    returning->draft->supervisor_before = message_copy(&undone->supervisor_before->base);
}

uint64_t rollback_begin(struct state *state, struct deployment *draft)
{
    message_autofree Brood__SupervisorSpec *settings = g_steal_pointer(&draft->supervisor_before);
    const struct supervisor_record *supervisor =
        settings != NULL ? state_supervisor(state, settings->name) : NULL;
    if (supervisor != NULL) draft->supervisor_before = message_copy(&supervisor->spec->base);
    uint64_t number = deployment_begin(state, draft);
    rollout_restore_supervisor(state, settings);
    return number;
}

/* -------------------------------------------------------------- deployments */

static void returning_begin_like(struct returning *returning, const struct state *state,
                                 const struct deployment *ended, const Brood__Pace *pace,
                                 const char *relation)
{
    returning_begin(returning, state, ended->head->update, ended->gradual, pace);
    Brood__Deployment *head = returning->draft->head;
    head->supervisor = g_strdup(ended->head->supervisor);
    head->owner = g_strdup(ended->head->owner);
    head->message = g_strdup_printf("rollback %s %s", relation, ended->head->id);
}

static bool check_has_past(const struct deployment *ended, struct fault *fault)
{
    const char *created = NULL;
    for (size_t i = 0; i < ended->change_count; i++) {
        const struct change *change = &ended->changes[i];
        if (change_is_irreversible(change)) continue;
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
    return ended->supervisor_before != NULL ||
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
    for (size_t i = 0; i < ended->change_count; i++)
        if (!change_is_irreversible(&ended->changes[i]) &&
            !check_is_latest(state, &ended->changes[i], fault))
            return NULL;
    struct returning returning;
    returning_begin_like(&returning, state, ended, pace, "of");
    returning.draft->head->rollback_of = g_strdup(ended->head->id);
    for (size_t i = 0; i < ended->change_count; i++)
        undo_change(&returning, &ended->changes[i]);
    undo_settings(&returning, ended);
    return returning_end(&returning, fault);
}

struct later {
    struct returning *returning;
    const Brood__Deployment *head;
};

/* Called newest first, so the result is the state before the oldest of these deployments. */
static bool undo_later(const struct deployment *deployment, void *data)
{
    const struct later *later = data;
    const Brood__Deployment *head = deployment->head;
    if (head->create_index <= later->head->create_index) return false;
    if ((head->kind != DEPLOYMENT_KIND(APPLY) && head->kind != DEPLOYMENT_KIND(ROLLBACK)) ||
        g_strcmp0(head->owner, later->head->owner) != 0 ||
        g_strcmp0(head->supervisor, later->head->supervisor) != 0)
        return true;
    for (size_t i = 0; i < deployment->change_count; i++)
        undo_change(later->returning, &deployment->changes[i]);
    undo_settings(later->returning, deployment);
    return true;
}

/* The newest generation that the deployment has made; 0 if that is not kept. */
static uint64_t generation_made(const struct state *state, const struct change *change)
{
    struct workload workload;
    if (!state_workload(state, change->name, &workload)) return 0;
    g_autoptr(GArray) list = history_list(&workload.newest);
    for (guint i = 0; i < list->len; i++) {
        const struct generation *generation = &g_array_index(list, struct generation, i);
        if (spec_equal(generation->spec, change->target) &&
            generation->lineage.deployment <= change->deployment->head->create_index)
            return generation->number;
    }
    return 0;
}

struct deployment *rollback_to_deployment(const struct state *state, const struct deployment *ended,
                                          const Brood__Pace *pace, struct fault *fault)
{
    const Brood__Deployment *head = ended->head;
    if (head->owner == NULL && head->supervisor == NULL) {
        fault_set(fault, FAULT_CONFLICT, "",
                  "cannot return to %s: its manifest has neither an owner nor a supervisor, so "
                  "brood cannot determine which later deployments to undo",
                  head->id);
        return NULL;
    }
    struct returning returning;
    returning_begin_like(&returning, state, ended, pace, "to");
    state_each_deployment(state, UINT64_MAX, undo_later, &(struct later){&returning, head});
    for (size_t i = 0; i < ended->change_count; i++) {
        const struct change *own = &ended->changes[i];
        if (own->target == NULL || change_is_job(own)) continue;
        return_to(state, change_of(&returning, own->name, own), NULL, own->target,
                  generation_made(state, own));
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
                  " of '%s' not found; run 'brood history %s' to list the stored revisions",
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
                  "'brood history %s', and specify it with --to",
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

struct deployment *rollback_of_workload(const struct state *state,
                                        const Brood__ServiceRequest *request, struct fault *fault)
{
    struct workload workload;
    if (!state_workload(state, request->name, &workload))
        return rollback_of_removal(state, request, fault);
    g_autoptr(GArray) list = history_list(&workload.newest);
    const struct generation *chosen = choose_generation(list, request, fault);
    if (chosen == NULL) return NULL;
    Brood__UpdatePolicy plain = plain_update_policy();
    const Brood__UpdatePolicy *update = workload.update != NULL ? workload.update : &plain;
    Brood__EntryRule rule = BROOD__ENTRY_RULE__INIT;
    rule.name = request->name;
    MESSAGE_SET(&rule, start_first, workload.start_first);
    struct returning returning;
    returning_begin(&returning, state, update, rule.start_first, request->pace);
    Brood__Deployment *head = returning.draft->head;
    head->supervisor = g_strdup(workload.newest.spec->supervisor);
    head->owner = g_strdup(workload.newest.spec->owner);
    head->message = g_strdup_printf("rollback of '%s' to revision %" G_GUINT64_FORMAT,
                                    request->name, chosen->number);
    struct change *change =
        change_of(&returning, request->name, &(struct change){.rule = &rule, .count = 1});
    return_to(state, change, workload.newest.spec, chosen->spec, chosen->number);
    return returning_end(&returning, fault);
}
