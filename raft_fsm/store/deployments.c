#include "raft_fsm/store/deployments.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec_checks.h"
#include "raft_fsm/store/deployments_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/stop_settings.h"
#include "raft_fsm/store/tokens.h"
#include "raft_fsm/store/workload.h"
#include <string.h>

/* What a change, a step or a spec costs beside its bytes. No sizeof: all servers must count
 * alike. */
#define OVERHEAD_BYTES 192

/* ------------------------------------------------------------------ records */

struct deployment *deployment_new(Brood__Deployment *head)
{
    struct deployment *deployment = g_new0(struct deployment, 1);
    g_atomic_ref_count_init(&deployment->references);
    deployment->head = head;
    deployment->names = g_string_chunk_new(256);
    deployment->policies = g_ptr_array_new_with_free_func(message_free);
    deployment->supervisors_before = g_ptr_array_new_with_free_func(message_free);
    return deployment;
}

/* An array that grows from empty has room up to the next power of two. */
static void *make_room(void *array, size_t count, size_t size)
{
    bool is_full = (count & (count - 1)) == 0;
    return is_full ? g_realloc_n(array, MAX(1, 2 * count), size) : array;
}

void trial_add_canary(struct exposure *trial, const char *name)
{
    if (trial->canaries == NULL)
        trial->canaries = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    g_tree_insert(trial->canaries, g_strdup(name), NULL);
}

bool trial_is_canary(const struct change *change, const char *name)
{
    return change->trial.canaries != NULL &&
           g_tree_lookup_node(change->trial.canaries, name) != NULL;
}

struct exposure trial_copy(const struct exposure *trial)
{
    struct exposure copy = *trial;
    if (trial->canaries == NULL) return copy;
    copy.canaries = NULL;
    for (GTreeNode *at = g_tree_node_first(trial->canaries); at != NULL; at = g_tree_node_next(at))
        trial_add_canary(&copy, g_tree_node_key(at));
    return copy;
}

void change_set_update(struct change *change, const Brood__UpdatePolicy *update)
{
    const Brood__Pace *pace = change->deployment->head->pace;
    GPtrArray *policies = change->deployment->policies;
    Brood__UpdatePolicy own = BROOD__UPDATE_POLICY__INIT;
    if (update != NULL) own = *update;
    if (pace != NULL && pace->has_max_parallel) MESSAGE_SET(&own, max_parallel, pace->max_parallel);
    if (pace != NULL && pace->has_stable_ms) MESSAGE_SET(&own, stable_ms, pace->stable_ms);
    /* Most entries have the policy of the one before them. */
    if (policies->len == 0 || !message_equal(policies->pdata[policies->len - 1], &own.base))
        g_ptr_array_add(policies, message_copy(&own.base));
    change->update = policies->pdata[policies->len - 1];
}

struct change *deployment_add_change(struct deployment *deployment, const struct change *change)
{
    deployment->changes = make_room(deployment->changes, deployment->change_count, sizeof *change);
    struct change *copy = &deployment->changes[deployment->change_count++];
    *copy = *change;
    copy->deployment = deployment;
    copy->name = g_string_chunk_insert(deployment->names, change->name);
    copy->step_count = 0;
    copy->trial = trial_copy(&change->trial);
    change_set_update(copy, change->update);
    if (change->target != NULL) spec_ref(change->target);
    if (change->before != NULL) spec_ref(change->before);
    if (change->forward_steps != NULL) g_ptr_array_ref(change->forward_steps);
    if (change->rule != NULL) copy->rule = message_copy(&change->rule->base);
    if (change->update_before != NULL)
        copy->update_before = message_copy(&change->update_before->base);
    return copy;
}

static void deployment_drop_change(struct deployment *deployment)
{
    struct change *change = &deployment->changes[--deployment->change_count];
    g_clear_pointer(&change->trial.canaries, g_tree_unref);
    g_clear_pointer(&change->forward_steps, g_ptr_array_unref);
    spec_unref(change->target);
    spec_unref(change->before);
    message_free(change->rule);
    message_free(change->update_before);
}

struct step *change_add_step(struct change *change, const struct step *step)
{
    struct deployment *deployment = change->deployment;
    deployment->steps = make_room(deployment->steps, deployment->step_count, sizeof *step);
    if (change->step_count++ == 0) change->first_step = deployment->step_count;
    struct step *copy = &deployment->steps[deployment->step_count++];
    *copy = *step;
    /* A step that is derived again keeps its name, or the chunk would grow each time. */
    if (strcmp(step->name, change->name) == 0) copy->name = change->name;
    else if (step->change != change)
        copy->name = g_string_chunk_insert(deployment->names, step->name);
    copy->change = change;
    return copy;
}

struct step *change_step(const struct change *change, size_t position)
{
    return &change->deployment->steps[change->first_step + position];
}

const struct change *deployment_find_change(const struct deployment *deployment, const char *name)
{
    for (size_t i = 0; i < deployment->change_count; i++)
        if (strcmp(deployment->changes[i].name, name) == 0) return &deployment->changes[i];
    return NULL;
}

/* `omitted` is a change that the copy does not get, or NULL. */
static struct deployment *deployment_copy(const struct deployment *old,
                                          const struct change *omitted)
{
    struct deployment *copy = deployment_new(message_copy(&old->head->base));
    for (size_t i = 0; i < old->change_count; i++) {
        if (&old->changes[i] == omitted) continue;
        struct change *change = deployment_add_change(copy, &old->changes[i]);
        for (size_t j = 0; j < old->changes[i].step_count; j++)
            change_add_step(change, change_step(&old->changes[i], j));
    }
    for (guint i = 0; i < old->supervisors_before->len; i++)
        g_ptr_array_add(copy->supervisors_before, message_copy(old->supervisors_before->pdata[i]));
    copy->order = g_strdupv(old->order);
    copy->token = g_strdup(old->token);
    copy->digest = old->digest;
    copy->progress_index = old->progress_index;
    copy->ended_steady_ms = old->ended_steady_ms;
    copy->forward_end_index = old->forward_end_index;
    copy->blocked_by = old->blocked_by;
    copy->is_deferred = old->is_deferred;
    return copy;
}

void deployment_unref(struct deployment *deployment)
{
    if (deployment == NULL || !g_atomic_int_dec_and_test(&deployment->references)) return;
    while (deployment->change_count > 0)
        deployment_drop_change(deployment);
    g_free(deployment->changes);
    g_free(deployment->steps);
    step_index_free(deployment->index);
    g_string_chunk_free(deployment->names);
    g_strfreev(deployment->order);
    g_free(deployment->token);
    g_ptr_array_unref(deployment->policies);
    g_ptr_array_unref(deployment->supervisors_before);
    message_free(deployment->head);
    g_free(deployment);
}

bool change_is_job(const struct change *change)
{
    return change->target != NULL && spec_is_job(change->target) && !change->target->scheduled;
}

bool change_starts_no_run(const struct change *change)
{
    return change->deployment->head->kind == DEPLOYMENT_KIND(SECRETS) && change_is_job(change);
}

bool change_is_irreversible(const struct change *change)
{
    const struct spec *before = change->before;
    return change_is_job(change) &&
           (before == NULL ||
            (!before->scheduled && before->restart != BROOD__RESTART_POLICY__PERMANENT));
}

Brood__InitialState__Kind change_initial_state(const struct change *change, const char *name)
{
    return change->before == NULL ? entry_initial_state(change->rule, name) : INITIALLY(RUNNING);
}

bool change_expects_idle(const struct change *change, const struct child_record *child)
{
    return !child_wants_to_run(child) &&
           entry_initial_state(change->rule, child->name) != INITIALLY(RUNNING);
}

bool change_has_stopped_job(const struct change *change, const struct child_record *child)
{
    if (change_expects_idle(change, child)) return false;
    return change_is_job(change) && change->deployment->head->kind == DEPLOYMENT_KIND(APPLY) &&
           !change->deployment->head->rolling_back &&
           child->desired == BROOD__DESIRED__DESIRED_STOPPED &&
           child->state != BROOD__CHILD_STATE__COMPLETED;
}

struct spec *step_target(const struct step *step)
{
    return step->action != STEP_ACTION(DELETE) ? step->change->target : NULL;
}

bool step_is_testing(const struct step *step, const struct spec *spec)
{
    const struct change *change = step->change;
    if (deployment_is_rollback(change->deployment) || step->trusted || change->target == NULL)
        return false;
    if (change->trial.has_begun && spec_equal(spec, change->target)) return true;
    return (change->before == NULL || !spec_equal(spec, change->before)) &&
           spec_is_same_release(spec, change->target);
}

bool step_is_open(const struct step *step)
{
    return step->state == STEP(WAITING) || step->state == STEP(STARTING) ||
           step->state == STEP(WATCHING);
}

bool step_is_of_worker(const struct step *step)
{
    return step->change->count == COUNT_ON_DEMAND && step_target(step) != NULL;
}

const char *step_service(const struct step *step)
{
    return strcmp(step->name, step->change->name) != 0 ? step->change->name : NULL;
}

bool deployment_is_active(const struct deployment *deployment)
{
    return deployment->head->state == DEPLOYMENT(RUNNING) ||
           deployment->head->state == DEPLOYMENT(PAUSED);
}

bool deployment_keeps_blobs(const struct deployment *deployment)
{
    return deployment_is_active(deployment) ||
           (deployment->head->kind == DEPLOYMENT_KIND(REMOVE) && deployment->change_count > 0);
}

bool deployment_is_rollback(const struct deployment *deployment)
{
    return deployment->head->rolling_back || deployment->head->kind == DEPLOYMENT_KIND(ROLLBACK);
}

bool deployment_token_has_ended(const struct state *state, const struct deployment *deployment,
                                uint64_t at_ms)
{
    if (deployment->token == NULL) return false;
    g_autoptr(token_scope) record = state_caller_token(state, deployment->token);
    return record == NULL || (record->token->has_expires_at && at_ms >= record->token->expires_at);
}

char *deployment_id(uint64_t number)
{
    return g_strdup_printf("d-%" G_GUINT64_FORMAT, number);
}

uint64_t deployment_number(const char *id)
{
    guint64 number = 0;
    if (g_str_has_prefix(id, "d-") && id[2] != '0')
        g_ascii_string_to_unsigned(id + 2, 10, 1, G_MAXINT64, &number, NULL);
    return number;
}

char *step_surge_name(const struct step *step)
{
    return surge_name(step->name);
}

char *step_subject(const struct step *step)
{
    return step->surge == SURGE_STARTING ? step_surge_name(step) : g_strdup(step->name);
}

const Brood__FailingChild *step_failure(const struct step *step)
{
    const Brood__Deployment *head = step->change->deployment->head;
    g_autofree char *surge = step_surge_name(step);
    for (size_t i = head->n_failing; i > 0; i--) {
        const Brood__FailingChild *failing = head->failing[i - 1];
        if (g_strcmp0(failing->name, step->name) == 0 || g_strcmp0(failing->name, surge) == 0)
            return failing;
    }
    return NULL;
}

char *child_condition(const struct child_record *child)
{
    if (child->state == BROOD__CHILD_STATE__RUNNING && child->reason[0] == '\0' &&
        child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
        return g_strdup("running; waiting for it to complete (restart: temporary makes it a job)");
    if (child->state == BROOD__CHILD_STATE__RUNNING &&
        child->assigned->checked_index < child->assigned->check_index)
        return g_strdup("running; its new health check has not passed yet");
    return g_strconcat(json_enum_name(&brood__child_state__descriptor, (int)child->state),
                       child->reason[0] != '\0' ? ": " : "", child->reason, NULL);
}

static int64_t longest_deadline_ms(const struct deployment *deployment, uint32_t classes)
{
    int64_t longest_ms = 0;
    EACH_CHANGE_WITH_STEP (change, deployment, classes)
        longest_ms = MAX(longest_ms, change->update->deadline_ms);
    return longest_ms;
}

int64_t deployment_deadline_ms(const struct deployment *deployment)
{
    int64_t begun_ms = longest_deadline_ms(deployment, STEPS_IN_PROGRESS);
    return begun_ms > 0 ? begun_ms : longest_deadline_ms(deployment, STEPS_WAITING);
}

static bool matches(const char *wanted, const char *value)
{
    return wanted == NULL || g_strcmp0(wanted, value) == 0;
}

bool deployment_concerns(const struct deployment *deployment, const char *owner,
                         const char *supervisor)
{
    EACH_IN (const struct change, change, deployment->changes, deployment->change_count) {
        const struct spec *spec = change->target != NULL ? change->target : change->before;
        if (spec != NULL && matches(owner, spec->owner) && matches(supervisor, spec->supervisor))
            return true;
    }
    return matches(owner, deployment->head->owner) &&
           matches(supervisor, deployment->head->supervisor);
}

bool deployment_only_watches(const struct deployment *deployment)
{
    for (size_t i = 0; i < deployment->change_count; i++)
        if (deployment->changes[i].before != NULL && !deployment->changes[i].unchanged)
            return false;
    return deployment->by_state[STEP(WAITING)] == 0;
}

uint64_t deployment_grace_ms(const struct state *state, const struct deployment *deployment)
{
    int64_t grace_ms = 0;
    const struct child_record *seen = NULL;
    EACH_STEP (step, deployment, STEPS_STARTING) {
        const struct child_record *child = state_child(state, step->name);
        if (child == NULL || !child->want_down) continue;
        /* Its dependents have stop timeouts of their own. */
        if (child->assigned->stop_after != NULL) return UINT64_MAX;
        if (seen != NULL && stop_settings_are_shared(seen, child)) continue;
        seen = child;
        message_autofree Brood__ChildSpec *spec = child_unpack_stop_spec(child);
        grace_ms = MAX(grace_ms, spec->stop_delay_ms + MAX(spec->shutdown_ms, 0));
    }
    return (uint64_t)grace_ms;
}

/* ---------------------------------------------------------------- the store */

static int compare_numbers(const void *a, const void *b, void *data)
{
    uint64_t left = ((const struct deployment *)a)->head->create_index;
    uint64_t right = ((const struct deployment *)b)->head->create_index;
    (void)data;
    return (left > right) - (left < right);
}

static int compare_ends(const void *a, const void *b, void *data)
{
    uint64_t left = ((const struct deployment *)a)->ended_steady_ms;
    uint64_t right = ((const struct deployment *)b)->ended_steady_ms;
    return left != right ? (left > right) - (left < right) : compare_numbers(a, b, data);
}

struct deployments *deployments_new(void)
{
    struct deployments *store = g_new0(struct deployments, 1);
    store->all = g_tree_new_full(compare_numbers, NULL, NULL, (GDestroyNotify)deployment_unref);
    store->active = g_tree_new_with_data(compare_numbers, NULL);
    store->blocked = g_tree_new_with_data(compare_numbers, NULL);
    store->touched = g_tree_new_with_data(compare_numbers, NULL);
    store->ended = g_tree_new_with_data(compare_ends, NULL);
    store->removals = g_tree_new_with_data(compare_ends, NULL);
    store->changes = g_hash_table_new(g_str_hash, g_str_equal);
    store->steps = g_hash_table_new(g_str_hash, g_str_equal);
    return store;
}

void deployments_free(struct deployments *deployments)
{
    g_hash_table_unref(deployments->changes);
    g_hash_table_unref(deployments->steps);
    g_tree_unref(deployments->removals);
    g_tree_unref(deployments->ended);
    g_tree_unref(deployments->touched);
    g_tree_unref(deployments->blocked);
    g_tree_unref(deployments->active);
    g_tree_unref(deployments->all);
    g_free(deployments);
}

/* The size of the parts that do not change after the deployment has ended. */
static size_t ended_bytes(const struct deployment *deployment)
{
    size_t bytes = (1 + deployment->head->n_failing) * LIMIT_TEXT_BYTES;
    EACH_IN (const struct change, change, deployment->changes, deployment->change_count) {
        if (change->rule != NULL)
            bytes += (1 + change->rule->n_after + change->rule->n_initial) * OVERHEAD_BYTES;
        if (change->target != NULL) bytes += OVERHEAD_BYTES + change->target->size;
        if (change->before != NULL && !change->unchanged)
            bytes += OVERHEAD_BYTES + change->before->size;
        if (change->forward_steps == NULL) continue;
        EACH_POINTER (const Brood__DeploymentStep, step, change->forward_steps)
            bytes += OVERHEAD_BYTES + strlen(step->reason);
    }
    return bytes + (deployment->step_count + deployment->supervisors_before->len) * OVERHEAD_BYTES;
}

static void add_to_indexes(struct state *state, struct deployment *deployment)
{
    struct deployments *store = state->deployments;
    if (!deployment_keeps_blobs(deployment)) {
        g_tree_insert(store->ended, deployment, deployment);
        store->ended_bytes += ended_bytes(deployment);
        return;
    }
    if (!deployment_is_active(deployment)) { /* a removal is not trimmed until it has expired */
        g_tree_insert(store->removals, deployment, deployment);
        blobs_count_deployment(state->blobs, deployment, 1);
        return;
    }
    g_tree_insert(store->active, deployment, deployment);
    if (deployment->blocked_by != 0) g_tree_insert(store->blocked, deployment, deployment);
    blobs_count_deployment(state->blobs, deployment, 1);
    for (size_t i = 0; i < deployment->change_count; i++)
        if (!deployment->changes[i].unchanged)
            g_hash_table_replace(store->changes, deployment->changes[i].name,
                                 &deployment->changes[i]);
    for (size_t i = 0; i < deployment->step_count; i++)
        g_hash_table_replace(store->steps, deployment->steps[i].name, &deployment->steps[i]);
}

static void remove_from_indexes(struct state *state, const struct deployment *deployment)
{
    struct deployments *store = state->deployments;
    if (!deployment_is_active(deployment)) {
        if (g_tree_remove(store->ended, deployment)) store->ended_bytes -= ended_bytes(deployment);
        if (g_tree_remove(store->removals, deployment))
            blobs_count_deployment(state->blobs, deployment, -1);
        return;
    }
    g_tree_remove(store->active, deployment);
    g_tree_remove(store->blocked, deployment);
    g_tree_remove(store->touched, deployment);
    blobs_count_deployment(state->blobs, deployment, -1);
    for (size_t i = 0; i < deployment->change_count; i++)
        if (!deployment->changes[i].unchanged)
            g_hash_table_remove(store->changes, deployment->changes[i].name);
    for (size_t i = 0; i < deployment->step_count; i++)
        g_hash_table_remove(store->steps, deployment->steps[i].name);
}

void deployment_detach(struct state *state, struct deployment *deployment)
{
    remove_from_indexes(state, deployment);
    g_clear_pointer(&deployment->index, step_index_free);
}

void deployment_attach(struct state *state, struct deployment *deployment)
{
    deployment->steps = g_renew(struct step, deployment->steps, deployment->step_count);
    memset(deployment->by_state, 0, sizeof deployment->by_state);
    for (size_t i = 0; i < deployment->change_count; i++) {
        for (size_t j = 0; j < deployment->changes[i].step_count; j++) {
            struct step *step = change_step(&deployment->changes[i], j);
            step->change = &deployment->changes[i];
            deployment->by_state[step->state] += 1;
        }
    }
    deployment->touched_first = 0;
    deployment->touched_end = deployment->step_count;
    add_to_indexes(state, deployment);
    if (deployment_is_active(deployment)) step_index_build(state, deployment);
}

/* Appends the previous positions of the change's steps to `origins`, and returns their new number.
 */
static size_t list_origins(const struct change *change, const struct step_splice *splice,
                           size_t *origins)
{
    size_t count = 0;
    for (size_t i = 0; i <= change->step_count; i++) {
        bool is_spliced = splice != NULL && splice->offset == i;
        if (is_spliced && splice->removes) continue;
        if (is_spliced) origins[count++] = STEP_IS_NEW;
        if (i < change->step_count) origins[count++] = change->first_step + i;
    }
    return count;
}

void deployment_splice_steps(struct state *state, struct deployment *deployment,
                             const GArray *splices)
{
    if (splices->len == 0) return;
    g_autofree size_t *origins = g_new0(size_t, deployment->step_count + splices->len);
    struct step *steps = g_new0(struct step, deployment->step_count + splices->len);
    size_t count = 0;
    guint applied = 0;
    EACH_IN (struct change, change, deployment->changes, deployment->change_count) {
        const struct step_splice *splice = &g_array_index(splices, struct step_splice, applied);
        if (applied < splices->len && splice->step.change == change) applied += 1;
        else splice = NULL;
        change->step_count = list_origins(change, splice, &origins[count]);
        change->first_step = change->step_count > 0 ? count : 0;
        if (splice != NULL && splice->removes) {
            g_hash_table_remove(state->deployments->steps, splice->step.name);
            deployment->by_state[splice->step.state] -= 1;
        } else if (splice != NULL) {
            struct step *added = &steps[count + splice->offset];
            *added = splice->step;
            added->name = g_string_chunk_insert_const(deployment->names, splice->step.name);
            deployment->by_state[added->state] += 1;
        }
        count += change->step_count;
    }
    for (size_t i = 0; i < count; i++) {
        if (origins[i] != STEP_IS_NEW) steps[i] = deployment->steps[origins[i]];
        g_hash_table_replace(state->deployments->steps, steps[i].name, &steps[i]);
    }
    g_free(deployment->steps);
    deployment->steps = steps;
    deployment->step_count = count;
    deployment->touched_first = 0;
    deployment->touched_end = count;
    step_index_rearrange(state, deployment, origins);
}

void state_load_deployment(struct state *state, struct deployment *deployment)
{
    deployment->changes = g_renew(struct change, deployment->changes, deployment->change_count);
    g_tree_replace(state->deployments->all, deployment, deployment);
    deployment_attach(state, deployment);
}

struct deployment *deployment_edit(struct state *state, const struct deployment *deployment)
{
    struct deployment *own = (struct deployment *)deployment;
    if (g_atomic_int_get(&own->references) > 1) {
        own = deployment_copy(deployment, NULL);
        remove_from_indexes(state, deployment);
        state_load_deployment(state, own);
    }
    if (deployment_is_active(own)) g_tree_insert(state->deployments->touched, own, own);
    return own;
}

struct step *step_edit(struct state *state, const struct step *step)
{
    ptrdiff_t position = step - step->change->deployment->steps;
    return &deployment_edit(state, step->change->deployment)->steps[position];
}

struct change *change_edit(struct state *state, const struct change *change)
{
    ptrdiff_t position = change - change->deployment->changes;
    return &deployment_edit(state, change->deployment)->changes[position];
}

void step_set_state(struct step *step, Brood__DeploymentStep__State next)
{
    step->change->deployment->by_state[step->state] -= 1;
    step->change->deployment->by_state[next] += 1;
    step->state = (uint8_t)next;
}

void step_touch(struct step *step)
{
    struct deployment *deployment = step->change->deployment;
    size_t position = (size_t)(step - deployment->steps);
    deployment->touched_first = MIN(deployment->touched_first, position);
    deployment->touched_end = MAX(deployment->touched_end, position + 1);
    step->touched = true;
}

void deployment_announce(struct state *state, struct deployment *deployment, const char *type)
{
    Brood__Deployment *head = deployment->head;
    struct event event = {.topic = BROOD__EVENT__TOPIC__DEPLOYMENT,
                          .type = type,
                          .name = head->id,
                          .supervisor = head->supervisor,
                          .reason = head->reason[0] != '\0' ? head->reason : NULL,
                          .state = (int)head->state,
                          .previous_state = -1,
                          .frees_place = head->n_lost_nodes > 0 && head->halt == HALT(NONE)};
    state_emit(state, &event);
    head->modify_index = state->revision;
    deployment->changed = false;
}

void deployment_enter(struct state *state, struct deployment *deployment,
                      Brood__Deployment__State next, const char *reason)
{
    Brood__Deployment *head = deployment->head;
    remove_from_indexes(state, deployment);
    head->state = next;
    string_set(&head->reason, reason);
    deployment->blocked_by = 0;
    deployment->progress_index = state->revision;
    string_set(&head->unplaced, NULL);
    if (next != DEPLOYMENT(PAUSED) && head->halt != HALT(NONE)) {
        head->halt = HALT(NONE);
        waiting_moves_touch(state->waiting_moves, UNPLACED_MOVES);
    }
    head->has_awaits_promotion = head->awaits_promotion = false;
    if (!deployment_is_active(deployment)) {
        g_clear_pointer(&deployment->order, g_strfreev);
        g_clear_pointer(&deployment->index, step_index_free);
        MESSAGE_SET(head, ended_at, state->stamp_ms);
        deployment->ended_steady_ms = state->steady_ms;
        if (deployment->forward_end_index == 0) deployment->forward_end_index = state->revision;
        head->rolling_back = false;
    }
    add_to_indexes(state, deployment);
    deployment_edit(state, deployment);
    deployment_announce(state, deployment,
                        head->rolling_back && next == DEPLOYMENT(RUNNING)
                            ? "rolling_back"
                            : json_enum_name(&brood__deployment__state__descriptor, (int)next));
}

void deployment_set_blocked(struct state *state, struct deployment *deployment, uint64_t blocked_by)
{
    deployment->blocked_by = blocked_by;
    if (blocked_by != 0) g_tree_insert(state->deployments->blocked, deployment, deployment);
    else g_tree_remove(state->deployments->blocked, deployment);
}

/* Whether `name` is the child of one of the steps, or its surge replica. */
static bool has_subject(const struct deployment *deployment, const char *name)
{
    for (size_t i = 0; i < deployment->step_count; i++) {
        if (!g_str_has_prefix(name, deployment->steps[i].name)) continue;
        const char *rest = name + strlen(deployment->steps[i].name);
        if (*rest == '\0' || strcmp(rest, SURGE_SUFFIX) == 0) return true;
    }
    return false;
}

/* The changes of a deployment decide who may read it, and so the output of its failed children. */
static void drop_failures(struct deployment *deployment, const char *workload)
{
    Brood__Deployment *head = deployment->head;
    size_t kept = 0;
    for (size_t i = 0; i < head->n_failing; i++) {
        const char *name = head->failing[i]->name;
        if (g_str_has_prefix(name, workload) && !has_subject(deployment, name))
            message_free(head->failing[i]);
        else head->failing[kept++] = head->failing[i];
    }
    head->n_failing = kept;
}

void deployments_erase_workload(struct state *state, const char *name, uint64_t first,
                                uint64_t last)
{
    GTree *all = state->deployments->all;
    for (GTreeNode *at = g_tree_node_first(all); at != NULL;) {
        struct deployment *deployment = g_tree_node_key(at);
        uint64_t number = deployment->head->create_index;
        const struct change *change = deployment_find_change(deployment, name);
        if (change != NULL && first <= number && number <= last &&
            (change->unchanged || !deployment_is_active(deployment))) {
            remove_from_indexes(state, deployment);
            removed_states_drop(state, name, number);
            deployment = deployment_copy(deployment, change);
            drop_failures(deployment, name);
            state_load_deployment(state, deployment);
            deployment_edit(state, deployment); /* an active one may have been marked */
        }
        at = g_tree_upper_bound(all, deployment);
    }
}

/* If the workload exists again, its earlier deployments are still needed for rollbacks. */
static void expire_removals(struct state *state)
{
    for (GTreeNode *at; (at = g_tree_node_first(state->deployments->removals)) != NULL;) {
        const struct deployment *removal = g_tree_node_key(at);
        if (removal->ended_steady_ms + (uint64_t)state->retention_ms > state->steady_ms) return;
        g_autofree char *name = g_strdup(removal->changes[0].name);
        uint64_t number = removal->head->create_index;
        bool exists = state_workload(state, name, &(struct workload){0});
        deployments_erase_workload(state, name, exists ? number : 0, number);
    }
}

void deployments_trim(struct state *state)
{
    struct deployments *store = state->deployments;
    expire_removals(state);
    while (g_tree_nnodes(store->ended) > LIMIT_DEPLOYMENTS ||
           (store->ended_bytes > LIMIT_DEPLOYMENTS_BYTES && g_tree_nnodes(store->ended) > 1)) {
        const struct deployment *oldest = g_tree_node_key(g_tree_node_first(store->ended));
        EACH_IN (const struct change, change, oldest->changes, oldest->change_count)
            removed_states_drop(state, change->name, oldest->head->create_index);
        remove_from_indexes(state, oldest);
        g_tree_remove(store->all, oldest);
    }
}

/* ------------------------------------------------------------------ reading */

const struct deployment *state_deployment(const struct state *state, uint64_t number)
{
    Brood__Deployment head = {.create_index = number};
    return g_tree_lookup(state->deployments->all, &(struct deployment){.head = &head});
}

static const void *next_older(struct record_walk *walk)
{
    GTreeNode *at = walk->position;
    if (at == NULL) return NULL;
    walk->position = g_tree_node_previous(at);
    return g_tree_node_key(at);
}

struct record_walk walk_deployments(const struct state *state, uint64_t below)
{
    GTree *all = state->deployments->all;
    Brood__Deployment head = {.create_index = below};
    GTreeNode *at = g_tree_lower_bound(all, &(struct deployment){.head = &head});
    at = at != NULL ? g_tree_node_previous(at) : g_tree_node_last(all);
    return (struct record_walk){.next = next_older, .position = at};
}

struct record_walk walk_active_deployments(const struct state *state)
{
    return walk_tree(state->deployments->active, NULL, walk_next_key);
}

const struct change *state_change(const struct state *state, const char *name)
{
    return g_hash_table_lookup(state->deployments->changes, name);
}

const struct step *state_step(const struct state *state, const char *name)
{
    const struct step *step = g_hash_table_lookup(state->deployments->steps, name);
    if (step != NULL || !g_str_has_suffix(name, SURGE_SUFFIX)) return step;
    g_autofree char *covered = surge_original_name(name);
    step = g_hash_table_lookup(state->deployments->steps, covered);
    return step != NULL && step->surge != SURGE_NONE ? step : NULL;
}

bool child_is_completed_server(const struct child_record *child)
{
    if (child->state != BROOD__CHILD_STATE__COMPLETED || child->epoch == 0 ||
        child->spec->restart != BROOD__RESTART_POLICY__TRANSIENT ||
        child->rare->ended_at_ms < child->lineage.steady_ms)
        return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    return spec->n_ports > 0 || spec_checks_readiness(spec);
}

bool child_has_quit(const struct state *state, const struct child_record *child)
{
    return child_is_completed_server(child) && !child_ran_well(state, child);
}

/* --------------------------------------------------------------- invariants */

static const char *check_change(const struct state *state, const struct change *change)
{
    if (change->unchanged) return change->step_count > 0 ? "an unchanged entry has steps" : NULL;
    if (state_change(state, change->name) != change) return "a name is in two active deployments";
    if (change->target == NULL || change->target->service == NULL) return NULL;
    const struct service_record *service = state_service(state, change->name);
    bool agrees = service != NULL && spec_equal(service->spec, change->target) &&
                  service->count == change->count;
    return agrees ? NULL : "a service's spec or count differs from that in its active deployment";
}

static const char *check_step(const struct state *state, const struct step *step)
{
    g_autofree char *subject = step_subject(step);
    if (state_step(state, step->name) != step) return "a child is in two active deployments";
    if (step->touched) return "a step has not been evaluated";
    if (step->state == STEP(WATCHING) && !child_is_up(state_child(state, subject)))
        return "a child that is not ready counts as stable";
    if (step->surge != SURGE_NONE && (step->state == STEP(DONE) || step->state == STEP(SKIPPED)))
        return "a surge replica still exists after its step ended";
    return NULL;
}

static bool has_true_counts(const struct deployment *deployment)
{
    size_t counts[G_N_ELEMENTS(deployment->by_state)] = {0};
    for (size_t i = 0; i < deployment->step_count; i++)
        counts[deployment->steps[i].state] += 1;
    return memcmp(counts, deployment->by_state, sizeof counts) == 0;
}

const char *deployments_check_invariants(const struct state *state)
{
    const struct deployments *store = state->deployments;
    size_t changes = 0, steps = 0;
    if (g_tree_nnodes(store->touched) > 0)
        return "a deployment has a pending step that was not processed";
    EACH_TREE_KEY (const struct deployment, deployment, store->all) {
        const Brood__Deployment *head = deployment->head;
        if (head->create_index > head->modify_index || head->modify_index > state->revision)
            return "a deployment has a modification index that is before its creation or in the "
                   "future";
        if (head->n_failing > LIMIT_FAILING) return "a deployment lists too many failing children";
        if (!has_true_counts(deployment)) return "a deployment's step counts are wrong";
        if (!deployment_is_active(deployment)) continue;
        const char *broken = NULL;
        for (size_t i = 0; broken == NULL && i < deployment->change_count; i++)
            broken = check_change(state, &deployment->changes[i]);
        for (size_t i = 0; broken == NULL && i < deployment->step_count; i++)
            broken = check_step(state, &deployment->steps[i]);
        if (broken != NULL) return broken;
        if (!step_index_is_current(state, deployment)) return "a deployment's step index is wrong";
        for (size_t i = 0; i < deployment->change_count; i++)
            changes += !deployment->changes[i].unchanged;
        steps += deployment->step_count;
    }
    if (changes != g_hash_table_size(store->changes)) return "a change belongs to no deployment";
    return steps == g_hash_table_size(store->steps) ? NULL : "a step belongs to no deployment";
}
