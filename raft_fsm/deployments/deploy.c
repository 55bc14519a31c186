/* deploy.c — makes the deployment of a manifest, or finds that it has one already. */
#include "base/hash.h"
#include "base/message.h"
#include "model/limits.h"
#include "model/manifest/manifest.h"
#include "model/spec/spec.h"
#include "model/spec/spec_diff.h"
#include "raft_fsm/deployments/history.h"
#include "raft_fsm/deployments/rollout.h"
#include <string.h>

/* How a manifest without `update` is watched. Its children start together, and one may crash until
 * another is there. */
#define PLAIN_STABLE_MS 2000
#define PLAIN_MAX_FAILURES 3
/* A process that has lived so long runs well, although its deployment did not succeed. */
#define PROVEN_MS 600000

bool manifest_is_gradual(const Brood__ApplyManifest *command)
{
    return command->release->update != NULL || command->n_rules > 0;
}

bool check_deployment_room(const struct state *state, const Brood__ApplyManifest *command,
                           struct fault *fault)
{
    if (!manifest_is_gradual(command) || state->deployments->gradual < LIMIT_ROLLOUTS) return true;
    for (size_t i = 0; i < command->n_children; i++) {
        const struct step *step = state_step(state, command->children[i]->name);
        if (step != NULL && step->deployment->gradual) return true; /* it takes that one's place */
    }
    return fault_set(fault, FAULT_LIMIT, "/update",
                     "%d rollouts are running or paused, and no more are allowed", LIMIT_ROLLOUTS);
}

bool change_disrupts(const struct spec *from, const struct spec *to)
{
    if (spec_equal(from, to)) return false;
    message_autofree Brood__ChildSpec *a = spec_unpack(from), *b = spec_unpack(to);
    return spec_changes_life(a, b);
}

/* -------------------------------------------------------------------- steps */

static bool is_proven(const struct state *state, const struct child_record *child)
{
    if (child->lineage.unproven == 0) return true;
    if (child->state == BROOD__CHILD_STATE__COMPLETED) return !child_has_quit(child);
    return child_is_up(child) && state_step(state, child->name) == NULL &&
           MAX(child->started_at_ms, child->lineage.at_ms) + PROVEN_MS < state->at_ms;
}

struct spec *child_last_good_spec(const struct state *state, const struct child_record *child)
{
    if (is_proven(state, child)) return spec_ref(child->spec);
    const struct step *step = state_step(state, child->name);
    if (step != NULL && step->before != NULL && strcmp(step->name, child->name) == 0)
        return spec_ref(step->before);
    g_autoptr(GArray) generations = child_generations(child);
    guint back = child->lineage.unproven < generations->len ? child->lineage.unproven : 0;
    return spec_ref(g_array_index(generations, struct generation, back).spec);
}

/* Applying a broken release again must not succeed. But a rollout is not failed by a child that
 * it leaves alone and that once worked. */
static bool needs_watching(const struct state *state, const struct child_record *child,
                           bool rolls_others)
{
    if (child->desired != BROOD__DESIRED__DESIRED_RUNNING) return false;
    if (child->state == BROOD__CHILD_STATE__COMPLETED) return child_has_quit(child);
    return !is_proven(state, child) || (!rolls_others && !child_is_up(child));
}

/* `spec` is NULL for a deletion. */
static struct step *add_step(const struct state *state, struct deployment *deployment,
                             const Brood__PlanStep *planned, const Brood__ChildSpec *spec)
{
    const struct child_record *child = state_child(state, planned->name);
    struct step *step =
        deployment_add_step(deployment, &(struct step){.name = planned->name, .touched = true});
    step->state = deployment->gradual ? STEP(WAITING) : STEP(STARTING);
    step->action = spec == NULL             ? STEP_ACTION(DELETE)
                   : child == NULL          ? STEP_ACTION(CREATE)
                   : planned->n_changes > 0 ? STEP_ACTION(UPDATE)
                                            : STEP_ACTION(NONE);
    if (spec != NULL) step->target = spec_new(spec);
    if (child != NULL) step->before = child_last_good_spec(state, child);
    if (step->action == STEP_ACTION(UPDATE))
        step->disrupts =
            planned->restarts || planned->reloads || change_disrupts(child->spec, step->target);
    /* It was being replaced when its deployment was superseded, and keeps its turn. */
    if (step->action == STEP_ACTION(NONE))
        step->disrupts = change_disrupts(step->before, step->target);
    return step;
}

static void add_to_digest(struct deployment *deployment, const struct spec *spec)
{
    deployment->digest = hash_bytes(deployment->digest, spec->packed, spec->size);
}

/* Also adds each spec to the deployment's digest, now that all are at hand in packed form. */
static void add_steps(const struct state *state, struct deployment *deployment,
                      const Brood__ApplyManifest *command, const struct apply_result *result)
{
    g_autoptr(GHashTable) rules = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    for (guint i = 0; i < command->n_rules; i++)
        for (size_t j = 0; j < replicas_count(command->rules[i]->of); j++)
            g_hash_table_insert(rules, replicas_name(command->rules[i]->of, j),
                                GUINT_TO_POINTER(i + 1));
    for (guint i = 0; i < result->plan->len; i++) {
        const Brood__PlanStep *planned = result->plan->pdata[i];
        const struct child_record *unchanged =
            strcmp(planned->action, "none") == 0 ? state_child(state, planned->name) : NULL;
        if (unchanged != NULL) {
            add_to_digest(deployment, unchanged->spec);
            if (!needs_watching(state, unchanged, deployment->gradual && result->changed)) continue;
        }
        struct step *step = add_step(state, deployment, planned,
                                     i < command->n_children ? command->children[i] : NULL);
        step->rule = (uint16_t)GPOINTER_TO_UINT(g_hash_table_lookup(rules, step->name));
        if (unchanged == NULL && step->target != NULL) add_to_digest(deployment, step->target);
    }
}

/* ----------------------------------------------------------------- the head */

Brood__Deployment *deployment_head_new(const struct state *state, const Brood__UpdatePolicy *update)
{
    Brood__Deployment *head = message_new(&brood__deployment__descriptor);
    head->id = deployment_id(state->revision);
    head->reason = g_strdup("");
    head->update = message_copy(&update->base);
    head->caller = g_strdup(state->caller != NULL ? state->caller->name : NULL);
    head->created_at = state->at_ms;
    head->create_index = state->revision;
    return head;
}

static Brood__Deployment *head_of(const struct state *state, const Brood__ApplyManifest *command)
{
    const Brood__Release *release = command->release;
    Brood__UpdatePolicy plain = BROOD__UPDATE_POLICY__INIT;
    MESSAGE_SET(&plain, max_parallel, 0);
    MESSAGE_SET(&plain, stable_ms, PLAIN_STABLE_MS);
    MESSAGE_SET(&plain, max_failures, PLAIN_MAX_FAILURES);
    MESSAGE_SET(&plain, on_failure, BROOD__UPDATE_POLICY__ON_FAILURE__CONTINUE);
    Brood__Deployment *head =
        deployment_head_new(state, release->update != NULL ? release->update : &plain);
    if (command->has_stable_ms) MESSAGE_SET(head->update, stable_ms, command->stable_ms);
    head->supervisor = g_strdup(command->supervisor);
    head->owner = g_strdup(release->owner);
    head->message = g_strdup(release->message);
    head->git_sha = g_strdup(release->git_sha);
    head->by = g_strdup(release->by);
    return head;
}

/* -------------------------------------------------- the same manifest again */

/* Of what the manifest requests besides its children, regardless of caller and message. */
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

struct search {
    uint64_t digest;
    const struct deployment *found;
};

static bool find_digest(const struct deployment *deployment, void *data)
{
    struct search *search = data;
    if (deployment->digest == search->digest) search->found = deployment;
    return search->found == NULL;
}

/* Will `earlier`, of the same manifest, do all that `wanted` would, or has it? */
static bool covers(const struct state *state, const struct deployment *earlier,
                   const struct deployment *wanted)
{
    const Brood__Deployment *head = earlier->head;
    /* Without steps it may be visible to its maker alone. */
    if (earlier->step_count == 0 && g_strcmp0(head->caller, wanted->head->caller) != 0)
        return false;
    if (!deployment_is_active(earlier)) {
        return head->state == DEPLOYMENT(SUCCEEDED) && wanted->step_count == 0 &&
               wanted->supervisor_before == NULL &&
               g_strcmp0(head->git_sha, wanted->head->git_sha) == 0 &&
               g_strcmp0(head->message, wanted->head->message) == 0;
    }
    if (head->rolling_back || head->n_failing > 0) return false;
    for (size_t i = 0; i < wanted->step_count; i++) {
        const struct step *step = state_step(state, wanted->steps[i].name);
        bool pending = step != NULL && step->deployment == earlier && step->state != STEP(DONE);
        if (wanted->steps[i].action != STEP_ACTION(NONE) && !pending) return false;
    }
    return true;
}

/* -------------------------------------------------------------- superseding */

static void supersede(struct state *state, const struct deployment *older, Brood__Deployment *head)
{
    struct deployment *own = deployment_edit(state, older);
    g_autofree char *reason = g_strdup_printf("it was superseded by %s", head->id);
    string_set(&head->supersedes, own->head->id);
    string_set(&own->head->superseded_by, head->id);
    rollout_end(state, own, DEPLOYMENT(ABORTED), reason);
}

/* While a child is being replaced, its surge replica may be all that serves. It stays until the
 * child has passed under the new step. */
static void inherit_surge_replica(struct state *state, struct step *step)
{
    const struct step *older = state_step(state, step->name);
    if (older == NULL || older->surge != SURGE_SERVING || older->state == STEP(WAITING) ||
        step->target == NULL)
        return;
    g_autofree char *name = step_surge_name(step);
    if (!child_is_up(state_child(state, name))) return;
    step_edit(state, older)->surge = SURGE_NONE;
    step->surge = SURGE_SERVING;
}

static void claim_name(struct state *state, const char *name, Brood__Deployment *head)
{
    const struct step *step = state_step(state, name);
    if (step != NULL) supersede(state, step->deployment, head);
}

struct rivals {
    const Brood__Deployment *head;
    uint64_t digest;
    GPtrArray *names; /* of their children */
};

/* A manifest that prunes says all that there should be. An older rollout of the same supervisor and
 * owner may be about to create more, although the two have no child in common. */
static bool find_rival(const struct deployment *older, void *data)
{
    const struct rivals *rivals = data;
    if (older->gradual && older->step_count > 0 &&
        g_strcmp0(older->head->owner, rivals->head->owner) == 0 &&
        g_strcmp0(older->head->supervisor, rivals->head->supervisor) == 0 &&
        older->digest != rivals->digest)
        g_ptr_array_add(rivals->names, g_strdup(older->steps[0].name));
    return true;
}

void deployment_begin(struct state *state, struct deployment *deployment)
{
    for (size_t i = 0; i < deployment->step_count; i++)
        claim_name(state, deployment->steps[i].name, deployment->head);
    deployment->progress_index = state->revision;
    state_load_deployment(state, deployment);
    deployment_announce(state, deployment_edit(state, deployment), "created");
}

void deployment_of_manifest(struct state *state, const Brood__ApplyManifest *command,
                            struct apply_result *result)
{
    struct deployment *deployment = deployment_new(head_of(state, command), command->rules,
                                                   command->n_rules, result->plan->len);
    const struct supervisor_record *supervisor =
        command->supervisor != NULL ? state_supervisor(state, command->supervisor) : NULL;
    if (supervisor != NULL && strcmp(result->supervisor_action, "update") == 0)
        deployment->supervisor_before = message_copy(&supervisor->spec->base);
    deployment->gradual = manifest_is_gradual(command);
    deployment->digest = digest_of(command);
    add_steps(state, deployment, command, result);

    g_autoptr(GPtrArray) rivals = g_ptr_array_new_with_free_func(g_free);
    if (command->prune)
        state_each_active_deployment(
            state, find_rival, &(struct rivals){deployment->head, deployment->digest, rivals});
    struct search search = {.digest = deployment->digest};
    state_each_deployment(state, UINT64_MAX, find_digest, &search);
    /* Also the names that it leaves as they are: another one may be about to change them. */
    for (size_t i = 0; i < command->n_children; i++) {
        const struct step *step = state_step(state, command->children[i]->name);
        if (step != NULL && step->deployment != search.found)
            g_ptr_array_add(rivals, g_strdup(step->name));
    }
    if (rivals->len == 0 && search.found != NULL && covers(state, search.found, deployment)) {
        result->deployment = search.found->head->create_index;
        deployment_unref(deployment);
        return;
    }
    for (size_t i = 0; i < deployment->step_count; i++)
        inherit_surge_replica(state, &deployment->steps[i]);
    if (search.found != NULL && deployment_is_active(search.found))
        supersede(state, search.found, deployment->head);
    for (guint i = 0; i < rivals->len; i++)
        claim_name(state, rivals->pdata[i], deployment->head);
    result->deployment = state->revision;
    if (result->changed) state->specs_index = state->revision;
    deployment_begin(state, deployment);
}
