/* deploy.c — begins rollouts: creates the rollout of a manifest or finds an existing one, and
 * supersedes conflicting rollouts. */
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest_rollout.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/secret_rotation.h"
#include "raft_fsm/rollout/service_changes.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/releases.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/worker_health.h"
#include <string.h>

/* The children of a first release start together, and one may crash until another is running. */
#define FIRST_MAX_FAILURES 3

bool manifest_part_covers(const Brood__ApplyManifest__Part *part, const struct spec *spec)
{
    return g_strcmp0(spec->owner, part->owner) == 0 &&
           (part->owner != NULL || g_strcmp0(spec->supervisor, part->supervisor) == 0);
}

int32_t entry_count(const struct state *state, const Brood__EntryRule *rule)
{
    if (!rule->keep_count || !rule->has_count || rule->count < 0) return rule->count;
    const struct service_record *service = state_service(state, rule->name);
    return service != NULL && service->count >= 0 ? service->count : rule->count;
}

bool manifest_prunes_rollout(const Brood__ApplyManifest *command, const struct rollout *older)
{
    if (!older->head->release || rollout_only_watches(older)) return false;
    EACH_REPEATED (const Brood__ApplyManifest__Part, part, command, parts) {
        for (size_t j = 0; part->prune && j < older->change_count; j++) {
            const struct change *change = &older->changes[j];
            if (!change->unchanged && change->target != NULL &&
                manifest_part_covers(part, change->target))
                return true;
        }
    }
    return false;
}

/* The limit bounds the memory for specs that only a rollout holds. Those of a removal, or of a
 * first release that has created all its children, are already bounded by the limit on children. */
static bool counts_towards_limit(const struct rollout *rollout)
{
    return rollout->head->kind != ROLLOUT_KIND(REMOVE) && !rollout_only_watches(rollout);
}

size_t rollout_count(const struct state *state)
{
    size_t rollouts = 0;
    EACH_ACTIVE_ROLLOUT (rollout, state)
        rollouts += counts_towards_limit(rollout);
    return rollouts;
}

bool check_rollout_capacity(const struct state *state, const struct change *replaced,
                            struct fault *fault)
{
    if (replaced != NULL && counts_towards_limit(replaced->rollout)) return true;
    if (g_tree_nnodes(state->rollouts->active) < LIMIT_ACTIVE_ROLLOUTS) return true;
    if (rollout_count(state) < LIMIT_ACTIVE_ROLLOUTS) return true;
    return fault_set(fault, FAULT_LIMIT, "",
                     "the cluster has reached the limit of %d running or paused rollouts",
                     LIMIT_ACTIVE_ROLLOUTS);
}

/* ------------------------------------------------------------------- drafts */

void rollout_set_pace(struct rollout *rollout, const Brood__Pace *pace)
{
    Brood__Rollout *head = rollout->head;
    if (pace == NULL || !(pace->has_max_parallel || pace->has_stable_ms)) return;
    if (head->pace == NULL) head->pace = message_new(&brood__pace__descriptor);
    if (pace->has_max_parallel) MESSAGE_SET(head->pace, max_parallel, pace->max_parallel);
    if (pace->has_stable_ms) MESSAGE_SET(head->pace, stable_ms, pace->stable_ms);
    GPtrArray *previous = rollout->policies;
    rollout->policies = g_ptr_array_new_with_free_func(message_free);
    for (size_t i = 0; i < rollout->change_count; i++)
        change_set_update(&rollout->changes[i], rollout->changes[i].update);
    g_ptr_array_unref(previous);
}

void rollout_set_token(const struct state *state, struct rollout *rollout)
{
    string_set(&rollout->token, state->caller != NULL ? state->caller->token : NULL);
}

struct rollout *rollout_draft(const struct state *state, Brood__Rollout__Kind kind,
                              const Brood__Pace *pace)
{
    Brood__Rollout *head = message_new(&brood__rollout__descriptor);
    head->id = rollout_id(state->index);
    head->reason = g_strdup("");
    head->caller = g_strdup(state->caller != NULL ? state->caller->name : NULL);
    head->created_at = state->stamp_ms;
    head->create_index = state->index;
    MESSAGE_SET(head, kind, kind);
    struct rollout *draft = rollout_new(head);
    rollout_set_pace(draft, pace);
    rollout_set_token(state, draft);
    return draft;
}

struct change *rollout_add_workload(struct rollout *draft, const struct workload *workload)
{
    Brood__Rollout__Kind kind = draft->head->kind;
    Brood__UpdatePolicy update = BROOD__UPDATE_POLICY__INIT;
    if (workload->update != NULL) update = *workload->update;
    /* These are not undone just because an instance is slow to find a node, or to stop. */
    if (kind == ROLLOUT_KIND(SCALE) || kind == ROLLOUT_KIND(REMOVE))
        MESSAGE_SET(&update, on_failure, ON_FAILURE(CONTINUE));
    Brood__EntryRule rule = BROOD__ENTRY_RULE__INIT;
    rule.name = (char *)workload->name;
    rule.update = (Brood__UpdatePolicy *)workload->update;
    MESSAGE_SET(&rule, start_first, workload->start_first);
    if (workload->keep_count) MESSAGE_SET(&rule, keep_count, true);
    return rollout_add_change(draft, &(struct change){.name = rule.name,
                                                      .rule = &rule,
                                                      .before = workload->newest.spec,
                                                      .update = &update,
                                                      .update_before = rule.update,
                                                      .start_first_before = rule.start_first,
                                                      .keep_count_before = rule.keep_count,
                                                      .count = workload->count,
                                                      .count_before = workload->count,
                                                      .revision_before = workload->newest.number});
}

struct rollout *workload_draft(const struct state *state, const struct workload *workload,
                               Brood__Rollout__Kind kind, const Brood__Pace *pace)
{
    struct rollout *draft = rollout_draft(state, kind, pace);
    draft->head->supervisor = g_strdup(workload->newest.spec->supervisor);
    draft->head->owner = g_strdup(workload->newest.spec->owner);
    rollout_add_workload(draft, workload);
    return draft;
}

static void fall_back_to(struct change *change, const struct spec *spec, uint64_t number)
{
    change->before = spec_ref(spec);
    change->revision_before = number;
}

void change_set_policy_before(const struct state *state, struct change *change)
{
    struct workload now;
    if (!state_workload(state, change->name, &now)) return;
    if (now.update != NULL) change->update_before = message_copy(&now.update->base);
    change->start_first_before = now.start_first;
    change->keep_count_before = now.keep_count;
}

void change_set_fallback(const struct state *state, struct change *change)
{
    struct workload workload;
    if (!state_workload(state, change->name, &workload)) return;
    const struct change *older = state_change(state, change->name);
    const struct service_record *service = workload.service;
    if (service != NULL) change->count_before = service->count;
    else if (older != NULL) change->count_before = older->count_before;
    else change->count_before = 1;
    change->was_stopped = workload.stopped;
    bool supersedes = older != NULL && older->before != NULL && older->rollout->head->release &&
                      older->rollout->head->kind == ROLLOUT_KIND(APPLY);
    if (supersedes && !workload_ran_well(state, &workload)) {
        fall_back_to(change, older->before, older->revision_before);
        return;
    }
    struct revision serving = workload_serving(state, &workload);
    fall_back_to(change, serving.spec, serving.number);
}

/* -------------------------------------------------------------- superseding */

void rollout_supersede(struct state *state, const struct rollout *older, struct rollout *draft)
{
    Brood__Rollout *head = draft->head;
    rotation_inherit(state, draft, older);
    struct rollout *own = rollout_edit(state, older);
    g_autofree char *reason = g_strdup_printf("it was superseded by %s", head->id);
    string_set(&head->supersedes, own->head->id);
    string_set(&own->head->superseded_by, head->id);
    rollout_end(state, own, ROLLOUT(ABORTED), reason);
}

const struct rollout *rollout_holding(const struct state *state, const char *name)
{
    const struct change *change = state_change(state, name);
    const struct step *step = change == NULL ? state_step(state, name) : NULL;
    if (change != NULL) return change->rollout;
    return step != NULL ? step->change->rollout : NULL;
}

static void claim_name(struct state *state, const char *name, struct rollout *draft)
{
    for (const struct rollout *holder; (holder = rollout_holding(state, name)) != NULL;)
        rollout_supersede(state, holder, draft);
}

/* While a child is being replaced, its surge replica may be all that serves. It stays until the
 * child has passed under the new step. */
static void inherit_surge_replicas(struct state *state, struct rollout *draft)
{
    for (size_t i = 0; i < draft->step_count; i++) {
        struct step *step = &draft->steps[i];
        const struct step *older = state_step(state, step->name);
        if (older == NULL || older->surge != SURGE_SERVING || older->state == STEP(WAITING) ||
            step->action == STEP_ACTION(DELETE))
            continue;
        g_autofree char *name = step_surge_name(step);
        if (!child_is_up(state_child(state, name))) continue;
        step_edit(state, older)->surge = SURGE_NONE;
        step->surge = SURGE_SERVING;
    }
}

/* ---------------------------------------------------------------- beginning */

const Brood__UpdatePolicy *change_stored_policy(const struct change *change, bool *start_first)
{
    if (change->rollout->head->rolling_back && !change_is_irreversible(change)) {
        *start_first = change->start_first_before;
        return change->update_before;
    }
    *start_first = change->rule != NULL && change->rule->start_first;
    return change->rule != NULL ? change->rule->update : NULL;
}

void change_put_service(struct state *state, const struct change *change)
{
    if (change->target == NULL) return;
    /* A rotation stores only the count of a scaling request that has joined it. */
    if (change->only_rotates && (change->unchanged || change->target->service == NULL)) return;
    bool stopped =
        change->was_stopped || change_initial_state(change, change->name) == INITIALLY(STOPPED);
    struct service_settings settings = {.spec = change->target,
                                        .count = change->count,
                                        .stopped = stopped,
                                        .rollout = change->rollout->head->create_index};
    settings.update = change_stored_policy(change, &settings.start_first);
    settings.keep_count = change->rule != NULL && change->rule->keep_count;
    if (change->rollout->head->rolling_back && !change_is_irreversible(change))
        settings.keep_count = change->keep_count_before;
    const struct child_record *child = state_child(state, change->name);
    if (change->target->service != NULL)
        removed_states_restore_keys(state, change->name, change->count == COUNT_ON_DEMAND,
                                    change->restores);
    if (change->target->service != NULL) service_put(state, &settings);
    if (change->target->service != NULL || child == NULL) return;
    Brood__Rollout__Kind kind = change->rollout->head->kind;
    if (child->deployed || kind == ROLLOUT_KIND(APPLY))
        child_put_policy(state, change->name, settings.update, settings.start_first);
}

static bool is_release(const struct rollout *rollout)
{
    Brood__Rollout__Kind kind = rollout->head->kind;
    if (kind != ROLLOUT_KIND(APPLY)) return kind == ROLLOUT_KIND(ROLLBACK);
    for (size_t i = 0; i < rollout->change_count; i++) {
        const struct change *change = &rollout->changes[i];
        if (!change->unchanged && !change_is_irreversible(change) &&
            (change->before == NULL || change->target == NULL ||
             !spec_equal(change->before, change->target)))
            return true;
    }
    return rollout->supervisors_before->len > 0;
}

/* Called while the rollouts that the draft supersedes are still active, so that their unfinished
 * canaries prove nothing. */
static void record_good_runs(struct state *state, const struct rollout *draft)
{
    EACH_IN (const struct change, change, draft->changes, draft->change_count) {
        struct workload now;
        if (!state_workload(state, change->name, &now)) continue;
        bool ran_well = workload_ran_well(state, &now);
        workload_set_ran_well(state, change->name, now.newest.spec, ran_well);
    }
}

static void begin(struct state *state, struct rollout *draft)
{
    for (size_t i = 0; i < draft->change_count; i++)
        if (!draft->changes[i].unchanged) claim_name(state, draft->changes[i].name, draft);
    for (size_t i = 0; i < draft->step_count; i++)
        claim_name(state, draft->steps[i].name, draft);
    if (rollout_is_rollback(draft))
        EACH_IN (const struct change, change, draft->changes, draft->change_count)
            secrets_follow_rollback(state, change->name, change->before, change->target);
    MESSAGE_SET(draft->head, release, is_release(draft));
    draft->progress_index = state->index;
    rollout_defer_if_large(draft);
    state_load_rollout(state, draft);
    releases_begin(state, draft);
    rollout_announce(state, rollout_edit(state, draft), "created");
    for (size_t i = 0; i < draft->change_count; i++)
        change_put_service(state, &draft->changes[i]);
}

uint64_t rollout_begin(struct state *state, struct rollout *draft)
{
    g_autoptr(GHashTable) taken = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < draft->change_count; i++)
        if (!draft->changes[i].unchanged)
            change_derive_steps(state, &draft->changes[i], true, taken);
    inherit_surge_replicas(state, draft);
    canary_inherit(state, draft);
    record_good_runs(state, draft);
    begin(state, draft);
    return state->index;
}

/* ---------------------------------------------------------------- manifests */

/* A hash of what the manifest requests besides its children, excluding caller and message. */
static uint64_t digest_of(const Brood__ApplyManifest *command)
{
    Brood__ApplyManifest bare = *command;
    Brood__Release release = *command->release;
    release.message = release.git_sha = release.by = NULL;
    bare.release = &release;
    bare.n_children = 0;
    bare.has_if_index = bare.has_if_plan = false;
    size_t size;
    g_autofree uint8_t *packed = message_pack(&bare.base, &size);
    return hash_bytes(HASH_INIT, packed, size);
}

static struct rollout *draft_of(const struct state *state, const Brood__ApplyManifest *command,
                                const struct manifest_plan *plan)
{
    const Brood__Release *release = command->release;
    Brood__Pace pace = BROOD__PACE__INIT;
    if (command->has_stable_ms) MESSAGE_SET(&pace, stable_ms, command->stable_ms);
    if (command->force) MESSAGE_SET(&pace, max_parallel, 0);
    struct rollout *draft = rollout_draft(state, ROLLOUT_KIND(APPLY), &pace);
    const char *supervisor = NULL, *owner = NULL;
    for (size_t i = 0; i < command->n_parts; i++) {
        const Brood__ApplyManifest__Part *part = command->parts[i];
        supervisor =
            i == 0 || g_strcmp0(supervisor, part->supervisor) == 0 ? part->supervisor : NULL;
        owner = i == 0 || g_strcmp0(owner, part->owner) == 0 ? part->owner : NULL;
    }
    draft->head->supervisor = g_strdup(supervisor);
    draft->head->owner = g_strdup(owner);
    draft->head->message = g_strdup(release->message);
    draft->head->git_sha = g_strdup(release->git_sha);
    draft->head->by = g_strdup(release->by);
    EACH_POINTER (const Brood__SupervisorStep, step, plan->supervisors)
        if (strcmp(step->action, "update") == 0)
            g_ptr_array_add(draft->supervisors_before,
                            message_copy(&state_supervisor(state, step->name)->spec->base));
    draft->digest = digest_of(command);
    return draft;
}

/* Returns a new reference. An equal stored spec is reused, so that all its children share it. */
static struct spec *target_of(const struct state *state, const Brood__ChildSpec *message,
                              bool is_unchanged)
{
    struct workload workload;
    if (!state_workload(state, message->name, &workload)) return spec_new(message);
    if (is_unchanged) return spec_ref(workload.newest.spec);
    struct spec *spec = spec_new(message);
    if (!spec_equal(spec, workload.newest.spec)) return spec;
    spec_unref(spec);
    return spec_ref(workload.newest.spec);
}

/* Children that become replicas of a new service have no template to return to. A rollback leaves
 * them as they are, and does not delete them. */
static void keep_adopted(struct change *change)
{
    for (size_t i = 0; change->before == NULL && i < change->step_count; i++) {
        if (change_step(change, i)->action != STEP_ACTION(UPDATE)) continue;
        change->before = spec_ref(change->target);
        change->count_before = change->count;
    }
}

/* A rollback must neither start a recovered spec on newer data, nor delete an adopted process. */
static void keep_recovered(const struct state *state, struct change *change)
{
    if (state->era.number == 1 || change->target == NULL) return;
    bool keeps =
        change->before != NULL && adoption_doubts_spec(state, change->name, change->before, NULL);
    for (size_t i = 0; !keeps && i < change->step_count; i++) {
        const char *name = change_step(change, i)->name;
        const struct child_record *child = state_child(state, name);
        keeps = child != NULL ? child_risks_downgrade(child) : state_stray(state, name) != NULL;
    }
    if (!keeps) return;
    spec_unref(change->before);
    fall_back_to(change, change->target, 0);
    change->count_before = change->count;
}

/* Whether the entry's spec and count are those that are stored. */
static bool is_stored(const struct state *state, const struct change *change)
{
    struct workload now;
    return change->target != NULL && state_workload(state, change->name, &now) &&
           spec_equal(now.newest.spec, change->target) &&
           (now.service == NULL || now.service->count == change->count);
}

bool change_is_current(const struct state *state, const struct change *change)
{
    const Brood__EntryRule *rule = change->rule;
    struct workload now;
    return is_stored(state, change) && state_change(state, change->name) == NULL &&
           state_workload(state, change->name, &now) &&
           workload_has_policy(&now, rule != NULL ? rule->update : NULL,
                               rule != NULL && rule->start_first);
}

/* Whether a rollback of the change would bring back something that has worked. */
static bool has_way_back(const struct state *state, const struct change *change)
{
    struct workload now;
    if (change->unchanged || change->before == NULL || !state_workload(state, change->name, &now))
        return false;
    if (workload_ran_well(state, &now) || change->revision_before != now.newest.number) return true;
    /* A release with downtime may still be starting. */
    const struct application *application = state_application_of(state, change->name);
    if (now.newest.number > 1 && application_last_good(application, RELEASE_NOW) != NULL)
        return true;
    /* A revision that no request has tried yet is better than one that has failed. */
    if (now.count == COUNT_ON_DEMAND && state_key_totals(state, change->name).awake == 0 &&
        service_total_failure(state, change->name, state->steady_ms) == NULL)
        return true;
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    for (guint i = 0; i < children->len; i++)
        if (child_is_up(children->pdata[i])) return true;
    return false;
}

/* Rolling back a first release would restore nothing, and delete the children whose state and
 * output explain the failure. */
static void set_first_release_defaults(const struct state *state, struct rollout *draft)
{
    for (size_t i = 0; i < draft->change_count; i++)
        if (has_way_back(state, &draft->changes[i])) return;
    EACH_POINTER (Brood__UpdatePolicy, update, draft->policies) {
        if (!update->has_max_failures) MESSAGE_SET(update, max_failures, FIRST_MAX_FAILURES);
        if (!update->has_on_failure && update->canary == 0)
            MESSAGE_SET(update, on_failure, ON_FAILURE(CONTINUE));
    }
}

/* Also adds each spec to the digest, now that all are at hand in packed form. */
static void add_changes(const struct state *state, struct rollout *draft,
                        const Brood__ApplyManifest *command, const struct manifest_plan *plan)
{
    g_autoptr(GHashTable) rules = manifest_rules_by_name(command->rules, command->n_rules);
    g_autoptr(GHashTable) taken = g_hash_table_new(g_str_hash, g_str_equal);
    for (guint i = 0; i < plan->steps->len; i++) {
        const Brood__PlanStep *planned = plan->steps->pdata[i];
        Brood__EntryRule *rule = g_hash_table_lookup(rules, planned->name);
        bool is_unchanged = strcmp(planned->action, "none") == 0;
        message_autofree Brood__UpdatePolicy *update =
            update_policy_merge(rule != NULL ? rule->update : NULL, command->update);
        int32_t count = rule != NULL && rule->has_count ? entry_count(state, rule) : 1;
        struct change *change = rollout_add_change(
            draft, &(struct change){
                       .name = planned->name, .rule = rule, .update = update, .count = count});
        if (i < command->n_children) {
            change->target = target_of(state, command->children[i], is_unchanged);
            change->adopts = change->count != COUNT_PER_NODE;
            draft->digest = hash_bytes(draft->digest, change->target->packed, change->target->size);
        }
        change_set_fallback(state, change);
        change_set_policy_before(state, change);
        if (change->target == NULL) change_set_update(change, change->update_before);
        bool stays = is_stored(state, change);
        change->rotates = workload_has_old_secrets(state, change->name);
        change_derive_steps(state, change, !stays || !plan->has_changes, taken);
        keep_adopted(change);
        keep_recovered(state, change);
        change->unchanged =
            stays && change->step_count == 0 && !canary_is_open(state, change->name);
    }
    set_first_release_defaults(state, draft);
}

static const struct rollout *newest_with_digest(const struct state *state, uint64_t digest)
{
    EACH_ROLLOUT (rollout, state, UINT64_MAX)
        if (rollout->digest == digest) return rollout;
    return NULL;
}

/* Whether `earlier`, a rollout of the same manifest, does or did all that `wanted` would do. */
static bool covers(const struct state *state, const struct rollout *earlier,
                   const struct rollout *wanted, const struct manifest_plan *plan)
{
    const Brood__Rollout *head = earlier->head;
    if (head->create_index < state->era.index) return false; /* it confirms no recovered spec */
    /* A rollout without changes may be visible only to its creator. */
    if (earlier->change_count == 0 && g_strcmp0(head->caller, wanted->head->caller) != 0)
        return false;
    if (!rollout_is_active(earlier)) {
        return head->state == ROLLOUT(SUCCEEDED) && wanted->step_count == 0 && !plan->has_changes &&
               g_strcmp0(head->git_sha, wanted->head->git_sha) == 0 &&
               g_strcmp0(head->message, wanted->head->message) == 0;
    }
    if (head->rolling_back || head->n_failing > 0) return false;
    for (size_t i = 0; i < wanted->change_count; i++) {
        const struct change *change = &wanted->changes[i], *its = state_change(state, change->name);
        bool is_service = change->target != NULL && change->target->service != NULL;
        if (is_service && !change->unchanged &&
            (its == NULL || its->rollout != earlier || its->target == NULL ||
             its->count != change->count || !spec_equal(its->target, change->target)))
            return false;
    }
    for (size_t i = 0; i < wanted->step_count; i++) {
        const struct step *step = state_step(state, wanted->steps[i].name);
        bool pending =
            step != NULL && step->change->rollout == earlier && step->state != STEP(DONE);
        if (wanted->steps[i].action != STEP_ACTION(NONE) && !pending) return false;
    }
    return true;
}

uint64_t manifest_joined_rollout(const struct state *state, const Brood__ApplyManifest *command,
                                 const struct manifest_plan *plan)
{
    struct rollout *draft = draft_of(state, command, plan);
    add_changes(state, draft, command, plan);
    const struct rollout *same = newest_with_digest(state, draft->digest);
    bool joins = same != NULL && covers(state, same, draft, plan);
    rollout_unref(draft);
    return joins ? same->head->create_index : 0;
}

uint64_t rollout_of_manifest(struct state *state, const Brood__ApplyManifest *command,
                             const struct manifest_plan *plan)
{
    struct rollout *draft = draft_of(state, command, plan);
    add_changes(state, draft, command, plan);
    rotation_add_workloads(state, draft, plan->rotated);
    g_autoptr(GArray) rivals = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    EACH_ACTIVE_ROLLOUT (older, state)
        if (manifest_prunes_rollout(command, older) && older->digest != draft->digest)
            g_array_append_val(rivals, older->head->create_index);
    const struct rollout *same = newest_with_digest(state, draft->digest);
    /* Include the unchanged names too: another release may be about to change them. */
    for (size_t i = 0; i < command->n_children; i++) {
        const struct rollout *holder = rollout_holding(state, command->children[i]->name);
        if (holder != NULL && holder != same && !rollout_keeps_specs(holder))
            g_array_append_val(rivals, holder->head->create_index);
    }
    bool may_join = rivals->len == 0 && g_tree_nnodes(plan->rotated) == 0;
    if (may_join && same != NULL && covers(state, same, draft, plan)) {
        rollout_unref(draft);
        return same->head->create_index;
    }
    /* A pipeline that is run again finishes its rotation, also outside of the manifest. */
    if (same != NULL && g_strcmp0(same->token, draft->token) == 0)
        rotation_inherit(state, draft, same);
    if (same != NULL) g_array_prepend_val(rivals, same->head->create_index);
    inherit_surge_replicas(state, draft);
    canary_inherit(state, draft);
    record_good_runs(state, draft);
    for (guint i = 0; i < rivals->len; i++) {
        const struct rollout *rival = state_rollout(state, g_array_index(rivals, uint64_t, i));
        if (rollout_is_active(rival)) rollout_supersede(state, rival, draft);
    }
    if (plan->has_changes) state->specs_index = state->index;
    begin(state, draft);
    for (size_t i = 0; i < command->n_children; i++)
        if (command->children[i]->service != NULL)
            adoption_confirm_service(state, command->children[i]->name);
    return state->index;
}
