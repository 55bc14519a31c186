/* deploy.c — begins rollouts: creates the rollout of a manifest or finds an existing one, and
 * supersedes conflicting rollouts. */
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest_rollout.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/rollout/release_downloads.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/workload_changes.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/downloads.h"
#include "raft_fsm/store/releases.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/workloads_internal.h"
#include <string.h>

/* The children of a first release start together, and one may crash until another is running. */
#define FIRST_MAX_FAILURES 3

int32_t entry_count(const struct state *state, const Brood__EntryRule *rule)
{
    if (rule == NULL || !rule->has_count) return COUNT_SINGLE;
    if (!rule->keep_count || rule->count < 0) return rule->count;
    const struct workload *workload = state_workload(state, rule->name);
    return workload != NULL && workload->wanted->count >= 0 ? workload->wanted->count : rule->count;
}

bool manifest_prunes_rollout(const Brood__ApplyManifest *command, const struct rollout *older)
{
    if (!older->head->release || rollout_only_watches(older)) return false;
    EACH_REPEATED (const Brood__ApplyManifest__Part, part, command, parts) {
        for (size_t j = 0; part->prune && j < older->change_count; j++) {
            const struct change *change = &older->changes[j];
            if (!change->unchanged && change->to != NULL &&
                g_strcmp0(change->to->spec->application, part->application) == 0)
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
    head->reason = g_strdup("");
    head->caller = g_strdup(state->caller != NULL ? state->caller->name : NULL);
    head->created_at = state->stamp_ms;
    head->create_index = state->index;
    MESSAGE_SET(head, kind, kind);
    head->id = rollout_plain_id(head);
    struct rollout *draft = rollout_new(head);
    rollout_set_pace(draft, pace);
    rollout_set_token(state, draft);
    return draft;
}

struct change *rollout_add_workload(struct rollout *draft, const struct workload *workload)
{
    Brood__Rollout__Kind kind = draft->head->kind;
    Brood__UpdatePolicy update = BROOD__UPDATE_POLICY__INIT;
    if (workload->wanted->rule->update != NULL) update = *workload->wanted->rule->update;
    /* Children that no manifest has deployed have no policy that makes them take turns. */
    else if (!workload->deployed) MESSAGE_SET(&update, max_parallel, LIMIT_MANIFEST_CHILDREN);
    /* These are not undone just because an instance is slow to find a node, or to stop. */
    if (kind == ROLLOUT_KIND(SCALE) || kind == ROLLOUT_KIND(REMOVE))
        MESSAGE_SET(&update, on_failure, ON_FAILURE(CONTINUE));
    return rollout_add_change(draft, &(struct change){.name = (char *)workload->name,
                                                      .from = workload->wanted,
                                                      .update = &update});
}

void rollout_describe(struct rollout *draft, const char *verb)
{
    const struct change *first = &draft->changes[0];
    const char *application = application_name(first->name, first->from->spec);
    EACH_IN (const struct change, change, draft->changes, draft->change_count) {
        if (g_strcmp0(application, application_name(change->name, change->from->spec)) != 0)
            application = NULL;
    }
    Brood__Rollout *head = draft->head;
    head->application = g_strdup(application);
    if (head->kind == ROLLOUT_KIND(SCALE))
        head->message = g_strdup_printf("%s '%s' to %d", verb, first->name, first->to->count);
    else if (draft->change_count == 1)
        head->message = g_strdup_printf("%s '%s'", verb, first->name);
    else head->message = g_strdup_printf("%s %zu workloads", verb, draft->change_count);
}

const struct revision *workload_fallback(const struct state *state, const char *name)
{
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL) return NULL;
    const struct change *older = state_change(state, name);
    bool supersedes = older != NULL && older->from != NULL && older->rollout->head->release &&
                      rollout_deploys(older->rollout) && !older->only_secrets;
    if (supersedes && !workload_ran_well(state, workload)) return older->from;
    bool is_unborn = workload->wanted->count == COUNT_SINGLE && workload->last_good == NULL &&
                     state_single_child(state, name) == NULL && !workload_has_replicas(state, name);
    return is_unborn ? NULL : workload_serving(state, workload);
}

/* -------------------------------------------------------------- superseding */

/* A rollout that has a failed step and is rolled back has failed. Any other is aborted. */
static void rollout_supersede(struct state *state, const struct rollout *older,
                              struct rollout *draft)
{
    Brood__Rollout *head = draft->head;
    struct rollout *own = rollout_edit(state, older);
    bool is_undone = draft->undoes == own->head->create_index;
    bool has_failed = is_undone && own->head->n_failing > 0;
    g_autofree char *reason = NULL;
    if (has_failed) reason = rollout_last_failure(own, "");
    else if (is_undone) reason = g_strdup(REASON_ROLLBACK);
    else reason = g_strdup_printf("it was superseded by %s", head->id);
    string_set(&head->supersedes, own->head->id);
    string_set(&own->head->superseded_by, head->id);
    own->successor = head->create_index;
    rollout_end(state, own, has_failed ? ROLLOUT(FAILED) : ROLLOUT(ABORTED), reason);
}

const struct rollout *rollout_holding(const struct state *state, enum layer first, const char *name)
{
    for (enum layer layer = first; layer < LAYERS; layer++) {
        const struct change *change = state_change_in(state, layer, name);
        if (change != NULL) return change->rollout;
        const struct step *step = state_step_in(state, layer, name);
        if (step != NULL) return step->change->rollout;
    }
    return NULL;
}

static void claim_name(struct state *state, const char *name, struct rollout *draft)
{
    for (const struct rollout *holder;
         (holder = rollout_holding(state, rollout_layer(draft), name)) != NULL;)
        rollout_supersede(state, holder, draft);
}

bool check_can_operate(const struct state *state, const char *name, Brood__Rollout__Kind kind,
                       struct fault *fault)
{
    const struct change *busy = state_change_in(state, LAYER_RELEASE, name);
    if (busy == NULL || canary_holds(state, busy) || rollout_only_watches(busy->rollout)) {
        /* A reload must not supersede a restart, which would leave some old processes running. */
        busy = kind == ROLLOUT_KIND(RELOAD) ? state_change_in(state, LAYER_OPERATION, name) : NULL;
        if (busy == NULL || busy->rollout->head->kind == kind ||
            !rollout_keeps_specs(busy->rollout))
            return true;
    }
    return fault_set(fault, FAULT_CONFLICT, "",
                     "'%s' is being deployed by %s: wait for that rollout, or abort it", name,
                     busy->rollout->head->id);
}

/* While a child is being replaced, its surge replica may be all that serves. It stays until the
 * child has passed under the new step. */
static void inherit_surge_replicas(struct state *state, struct rollout *draft)
{
    EACH_IN (struct step, step, draft->steps, draft->step_count) {
        const struct step *older = state_step(state, step->name);
        if (older == NULL || older->surge != SURGE_SERVING ||
            rollout_layer(older->change->rollout) < rollout_layer(draft) ||
            (older->state == STEP(WAITING) && draft->undoes == 0) ||
            step->action == STEP_ACTION(DELETE))
            continue;
        g_autofree char *name = surge_name(step->name);
        if (!child_is_up(state_child(state, name))) continue;
        step_edit(state, older)->surge = SURGE_NONE;
        step->surge = SURGE_SERVING;
    }
}

/* ---------------------------------------------------------------- beginning */

void change_put_workload(struct state *state, const struct change *change)
{
    if (change->to == NULL) return;
    struct workload_origin origin = {
        .by_rollout = true,
        .deployed = change_follows_order(change) || state_workload(state, change->name) == NULL,
        .stopped = change->was_stopped ||
                   change_initial_state(change, change->name) == INITIALLY(STOPPED)};
    workload_set_wanted(state, change->name, change->to, origin);
}

/* Whether the change's spec and count are the wanted ones. */
static bool is_stored(const struct state *state, const struct change *change)
{
    const struct workload *now = state_workload(state, change->name);
    return change->to != NULL && now != NULL && spec_equal(now->wanted->spec, change->to->spec) &&
           now->wanted->count == change->to->count;
}

static bool is_release(const struct rollout *rollout)
{
    Brood__Rollout__Kind kind = rollout->head->kind;
    if (!rollout_deploys(rollout)) return kind == ROLLOUT_KIND(ROLLBACK);
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (change->tries_secrets) return true;
        if (!change->unchanged && !change_is_irreversible(change) &&
            (change->from == NULL || change->to == NULL ||
             !spec_equal(revision_spec(change->from), revision_spec(change->to))))
            return true;
    }
    return rollout->supervisors_before->len > 0;
}

/* Called while the rollouts that the draft supersedes are still active, so that their unfinished
 * canaries prove nothing. */
static void record_good_runs(struct state *state, const struct rollout *draft)
{
    EACH_IN (const struct change, change, draft->changes, draft->change_count) {
        const struct workload *now = state_workload(state, change->name);
        if (now == NULL || (change->unchanged && is_stored(state, change))) continue;
        workload_set_ran_well(state, change->name, now->wanted->spec,
                              workload_ran_well(state, now));
    }
}

static void supersede_rivals(struct state *state, struct rollout *draft, const GArray *rivals)
{
    for (guint i = 0; rivals != NULL && i < rivals->len; i++) {
        const struct rollout *rival = state_rollout(state, g_array_index(rivals, uint64_t, i));
        if (rollout_is_active(rival)) rollout_supersede(state, rival, draft);
    }
    for (size_t i = 0; i < draft->change_count; i++)
        if (!draft->changes[i].unchanged || !is_stored(state, &draft->changes[i]))
            claim_name(state, draft->changes[i].name, draft);
    for (size_t i = 0; i < draft->step_count; i++)
        claim_name(state, draft->steps[i].name, draft);
}

/* As rollout_begin_instead, for a draft that has its steps. */
static uint64_t begin(struct state *state, struct rollout *draft, const GArray *rivals,
                      const GPtrArray *targets)
{
    inherit_surge_replicas(state, draft);
    canary_inherit(state, draft);
    record_good_runs(state, draft);
    releases_begin(state, draft, targets);
    rollout_name_after_releases(state, draft);
    supersede_rivals(state, draft, rivals);
    EACH_IN (struct change, change, draft->changes, draft->change_count) {
        const struct spec *from = revision_spec(change->from), *to = revision_spec(change->to);
        if (from == NULL || to == NULL || to->rare->secrets == NULL) continue;
        if (rollout_is_rollback(draft) && strcmp(from->application, to->application) != 0)
            secrets_follow_rollback(state, change->name, from, to);
    }
    MESSAGE_SET(draft->head, release, is_release(draft));
    downloads_begin(state, draft);
    draft->progress_index = state->index;
    rollout_defer_if_large(draft);
    state_load_rollout(state, draft);
    rollout_announce(state, rollout_edit(state, draft), "created");
    for (size_t i = 0; i < draft->change_count; i++)
        change_put_workload(state, &draft->changes[i]);
    releases_trim(state, state->index);
    return state->index;
}

/* Derives the steps of the draft's changes from the position `first` on. */
static void derive_steps_from(const struct state *state, struct rollout *draft, size_t first)
{
    if (first == draft->change_count) return;
    g_autoptr(GHashTable) taken = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_IN (const struct step, step, draft->steps, draft->step_count)
        g_hash_table_add(taken, step->name);
    for (size_t i = first; i < draft->change_count; i++) {
        struct change *change = &draft->changes[i];
        if (!change->unchanged) change_derive_steps(state, change, !change->has_no_fallback, taken);
    }
}

uint64_t rollout_begin_instead(struct state *state, struct rollout *draft, const GArray *rivals,
                               const GPtrArray *targets)
{
    derive_steps_from(state, draft, 0);
    return begin(state, draft, rivals, targets);
}

uint64_t rollout_begin(struct state *state, struct rollout *draft)
{
    return rollout_begin_instead(state, draft, NULL, NULL);
}

/* ------------------------------------------------------------------ secrets */

static bool uses_pending_value(const struct state *state, const struct change *change)
{
    struct secret_scope scope = secret_scope_of(change->to->spec->application, change->name);
    for (char **name = change->to->spec->rare->secrets; name != NULL && *name != NULL; name++) {
        const Brood__SecretRecord *record =
            state_secret_for(state, scope, *name, change->rollout->head->create_index);
        if (record != NULL && record->rollout != 0) return true;
    }
    return false;
}

/* Appends a change for each of the `users` that the draft lacks. */
static void add_secret_users(const struct state *state, struct rollout *draft, GTree *users)
{
    if (g_tree_nnodes(users) == 0) return;
    g_autoptr(GHashTable) listed = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_IN (const struct change, change, draft->changes, draft->change_count)
        g_hash_table_add(listed, change->name);
    EACH_TREE_KEY (const char, name, users) {
        const struct workload *workload = state_workload(state, name);
        if (g_hash_table_contains(listed, name)) continue;
        struct change user = {.name = (char *)name,
                              .from = workload->wanted,
                              .to = workload->wanted,
                              .update = workload->wanted->rule->update,
                              .only_secrets = true};
        struct change *change = rollout_add_change(draft, &user);
        change->tries_secrets = uses_pending_value(state, change);
    }
}

uint64_t rollout_of_secrets(struct state *state, struct rollout *draft, GTree *users, bool force)
{
    EACH_IN (struct change, change, draft->changes, draft->change_count)
        change->tries_secrets = uses_pending_value(state, change);
    add_secret_users(state, draft, users);
    if (force) {
        secrets_end_pending(state, state->index, true);
        EACH_POINTER (Brood__UpdatePolicy, update, draft->policies) {
            MESSAGE_SET(update, canary, 0);
            MESSAGE_SET(update, on_failure, ON_FAILURE(CONTINUE));
        }
    }
    return rollout_begin(state, draft);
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
    const char *application = NULL;
    for (size_t i = 0; i < command->n_parts; i++) {
        const Brood__ApplyManifest__Part *part = command->parts[i];
        application =
            i == 0 || g_strcmp0(application, part->application) == 0 ? part->application : NULL;
    }
    if (application != NULL && !application_is_named(application)) application = NULL;
    if (command->n_parts == 1 && command->n_children == 1)
        application = spec_application(command->children[0]);
    draft->head->application = g_strdup(application);
    draft->head->message = g_strdup(release->message);
    draft->head->git_sha = g_strdup(release->git_sha);
    draft->head->by = g_strdup(release->by);
    EACH_POINTER (const Brood__ApplicationStep, step, plan->supervisors)
        if (strcmp(step->action, "update") == 0)
            g_ptr_array_add(draft->supervisors_before,
                            message_copy(&state_supervisor(state, step->name)->spec->base));
    draft->digest = digest_of(command);
    return draft;
}

/* Returns a reference. `like` is the revision of the previous entry, or NULL. */
static struct revision *revision_of_entry(const struct state *state,
                                          const Brood__ChildSpec *message,
                                          const Brood__EntryRule *rule, bool is_unchanged,
                                          const struct revision *like)
{
    const struct workload *workload = state_workload(state, message->name);
    g_autoptr(spec_scope) spec =
        is_unchanged && workload != NULL ? spec_ref(workload->wanted->spec) : spec_new(message);
    return workload_revise(workload, spec, entry_count(state, rule), rule, like);
}

/* Children that become replicas of a new service have no template to return to. A rollback leaves
 * them as they are, and does not delete them. */
static void keep_adopted(struct change *change)
{
    for (size_t i = 0; change->from == NULL && i < change->step_count; i++)
        if (change_step(change, i)->action == STEP_ACTION(UPDATE) && !change_step(change, i)->wakes)
            revision_set(&change->from, change->to);
}

/* A rollback must neither start a recovered spec on newer data, nor delete an adopted process. */
static void keep_recovered(const struct state *state, struct change *change)
{
    if (state->era.number == 1 || change->to == NULL) return;
    bool keeps =
        change->from != NULL && adoption_doubts_spec(state, change->name, change->from->spec, NULL);
    for (size_t i = 0; !keeps && i < change->step_count; i++) {
        const char *name = change_step(change, i)->name;
        const struct child_record *child = state_child(state, name);
        keeps = child != NULL ? child_risks_downgrade(child) : state_stray(state, name) != NULL;
    }
    if (keeps) revision_set(&change->from, change->to);
}

/* Whether a rollback of the change would bring back something that has worked. */
static bool has_way_back(const struct state *state, const struct change *change)
{
    const struct workload *now = state_workload(state, change->name);
    if (change->unchanged || change->from == NULL || now == NULL) return false;
    /* With `last_good`, a release with downtime may still be starting. */
    if (workload_ran_well(state, now) || now->last_good != NULL) return true;
    if (!spec_equal(change->from->spec, now->wanted->spec)) return true;
    /* A revision that no request has tried yet is better than one that has failed. */
    const struct rollout *last = state_rollout(state, now->spec_index);
    bool has_failed = last != NULL && last->head->state == ROLLOUT(FAILED);
    if (now->wanted->count == COUNT_ON_DEMAND && !has_failed &&
        state_key_totals(state, change->name).awake == 0 &&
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
    EACH_IN (struct change, change, draft->changes, draft->change_count)
        change->fails_at_timeout = !change->update->has_max_failures;
    EACH_POINTER (Brood__UpdatePolicy, update, draft->policies) {
        if (!update->has_max_failures) MESSAGE_SET(update, max_failures, FIRST_MAX_FAILURES);
        if (!update->has_on_failure && update->canary == 0)
            MESSAGE_SET(update, on_failure, ON_FAILURE(CONTINUE));
    }
}

/* Whether a workload (which may be NULL) that starts later has yet to show that it can start. */
static bool is_unproven(const struct state *state, const struct workload *now,
                        const struct revision *to)
{
    if (revision_count(to) == COUNT_ON_DEMAND) return now == NULL || !workload_ran_well(state, now);
    return revision_is_downloaded_ahead(to) && (now == NULL || !now->ran_well);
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
        const struct workload *now = state_workload(state, planned->name);
        struct change *change = rollout_add_change(
            draft, &(struct change){
                       .name = planned->name,
                       .from = (struct revision *)workload_fallback(state, planned->name),
                       .initial = rule != NULL && rule->n_initial > 0 ? rule : NULL,
                       .update = i < command->n_children ? update : now->wanted->rule->update});
        if (i < command->n_children) {
            change->to = revision_of_entry(state, command->children[i], rule, is_unchanged,
                                           i > 0 ? change[-1].to : NULL);
            change->adopts = change->to->count != COUNT_PER_NODE;
            draft->digest =
                hash_bytes(draft->digest, change->to->spec->packed, change->to->spec->size);
        } else {
            change->was_stopped = now->stopped;
        }

        bool stays = is_stored(state, change);
        change->tries_secrets = change->to != NULL && uses_pending_value(state, change);
        change->repeats_job = change->tries_secrets && change_is_job(change) && planned->restarts;
        change->was_unproven = is_unproven(state, now, change->to);
        change_derive_steps(state, change, !stays || !plan->has_changes, taken);
        keep_adopted(change);
        keep_recovered(state, change);
        /* A child that starts before a value is committed will need a step. */
        bool may_need_steps = change->tries_secrets && !spec_is_job(change->to->spec);
        bool downloads = change->was_unproven && revision_is_downloaded_ahead(change->to);
        change->unchanged = stays && change->step_count == 0 && !may_need_steps && !downloads &&
                            !canary_is_open(state, change->name);
        if (change->unchanged) revision_set(&change->from, now->wanted);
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
    if (wanted->head->git_sha != NULL && g_strcmp0(head->git_sha, wanted->head->git_sha) != 0)
        return false;
    if (!rollout_is_active(earlier)) {
        EACH_IN (const struct change, change, wanted->changes, wanted->change_count) {
            const struct release_entry *entry = application_entry(
                state_application_of(state, change->name), change->name, RELEASE_NOW);
            if (entry != NULL && entry->rollout > head->create_index) return false; /* outdated */
            if (change_has_new_commit(state, change)) return false;
        }
        return head->state == ROLLOUT(SUCCEEDED) && wanted->step_count == 0 && !plan->has_changes &&
               g_strcmp0(head->message, wanted->head->message) == 0;
    }
    if (head->n_failing > 0) return false;
    for (size_t i = 0; i < wanted->change_count; i++) {
        const struct change *change = &wanted->changes[i], *its = state_change(state, change->name);
        if (change->to != NULL && !change->unchanged && change->to->count != COUNT_SINGLE &&
            (its == NULL || its->rollout != earlier || its->to == NULL ||
             !revision_equal(its->to, change->to)))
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

GPtrArray *manifest_rivals(const struct state *state, const Brood__ApplyManifest *command,
                           const GPtrArray *steps)
{
    g_autoptr(GHashTable) holders = g_hash_table_new(NULL, NULL);
    /* Include the unchanged names too: another release may be about to change them. */
    EACH_POINTER (const Brood__PlanStep, step, steps)
        g_hash_table_add(holders, (void *)rollout_holding(state, LAYER_RELEASE, step->name));
    GPtrArray *rivals = g_ptr_array_new();
    EACH_ACTIVE_ROLLOUT (older, state)
        if (g_hash_table_contains(holders, older) || manifest_prunes_rollout(command, older))
            g_ptr_array_add(rivals, (void *)older);
    return rivals;
}

bool manifest_joins(const struct state *state, const Brood__ApplyManifest *command,
                    const struct manifest_plan *plan, const struct rollout *earlier)
{
    struct rollout *draft = draft_of(state, command, plan);
    draft->head->create_index = earlier->head->create_index; /* for its pending values */
    add_changes(state, draft, command, plan);
    bool joins =
        earlier == newest_with_digest(state, draft->digest) && covers(state, earlier, draft, plan);
    rollout_unref(draft);
    return joins;
}

uint64_t rollout_of_manifest(struct state *state, const Brood__ApplyManifest *command,
                             const struct manifest_plan *plan)
{
    struct rollout *draft = draft_of(state, command, plan);
    add_changes(state, draft, command, plan);
    size_t entries = draft->change_count;
    add_secret_users(state, draft, plan->secret_users);
    derive_steps_from(state, draft, entries);
    g_autoptr(GArray) rivals = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    const struct rollout *same = newest_with_digest(state, draft->digest);
    g_autoptr(GPtrArray) holders = manifest_rivals(state, command, plan->steps);
    EACH_POINTER (const struct rollout, older, holders)
        if (older != same && !rollout_keeps_specs(older))
            g_array_append_val(rivals, older->head->create_index);
    bool may_join =
        rivals->len == 0 && same != NULL &&
        secrets_pending(state, same->head->create_index) == secrets_pending(state, state->index);
    if (may_join && covers(state, same, draft, plan)) {
        secrets_end_pending(state, state->index, false);
        rollout_unref(draft);
        return same->head->create_index;
    }
    if (same != NULL) g_array_prepend_val(rivals, same->head->create_index);
    if (plan->has_changes) state->specs_index = state->index;
    begin(state, draft, rivals, NULL);
    for (size_t i = 0; i < command->n_children; i++)
        adoption_confirm_service(state, command->children[i]->name);
    return state->index;
}
