#include "base/message.h"
#include "model/json/json.h"
#include "model/limits.h"
#include "model/manifest/manifest.h"
#include "raft_fsm/deployments/deployments_internal.h"
#include <string.h>

/* What a step or a spec costs beside its bytes. No sizeof: all servers must count alike. */
#define OVERHEAD_BYTES 192

G_STATIC_ASSERT(LIMIT_MANIFEST_CHILDREN <= UINT16_MAX); /* step->rule */

/* ------------------------------------------------------------------ records */

struct deployment *deployment_new(Brood__Deployment *head, Brood__RolloutRule *const *rules,
                                  size_t rule_count, size_t step_max)
{
    struct deployment *deployment = g_new0(struct deployment, 1);
    g_atomic_ref_count_init(&deployment->references);
    deployment->head = head;
    deployment->steps = g_new(struct step, step_max);
    deployment->names = g_string_chunk_new(256);
    deployment->rule_count = rule_count;
    deployment->rules = g_new(Brood__RolloutRule *, rule_count);
    for (size_t i = 0; i < rule_count; i++)
        deployment->rules[i] = message_copy(&rules[i]->base);
    return deployment;
}

struct step *deployment_add_step(struct deployment *deployment, const struct step *step)
{
    struct step *copy = &deployment->steps[deployment->step_count++];
    *copy = *step;
    copy->deployment = deployment;
    copy->name = g_string_chunk_insert(deployment->names, step->name);
    if (step->target != NULL) spec_ref(step->target);
    if (step->before != NULL) spec_ref(step->before);
    return copy;
}

static struct deployment *deployment_copy(const struct deployment *old)
{
    struct deployment *copy = deployment_new(message_copy(&old->head->base), old->rules,
                                             old->rule_count, old->step_count);
    for (size_t i = 0; i < old->step_count; i++)
        deployment_add_step(copy, &old->steps[i]);
    if (old->supervisor_before != NULL)
        copy->supervisor_before = message_copy(&old->supervisor_before->base);
    copy->digest = old->digest;
    copy->progress_index = old->progress_index;
    copy->gradual = old->gradual;
    copy->blocked_by = old->blocked_by;
    return copy;
}

struct deployment *deployment_ref(const struct deployment *deployment)
{
    struct deployment *mutable = (struct deployment *)deployment;
    g_atomic_int_inc(&mutable->references);
    return mutable;
}

void deployment_unref(struct deployment *deployment)
{
    if (!g_atomic_int_dec_and_test(&deployment->references)) return;
    for (size_t i = 0; i < deployment->step_count; i++) {
        spec_unref(deployment->steps[i].target);
        spec_unref(deployment->steps[i].before);
    }
    for (size_t i = 0; i < deployment->rule_count; i++)
        message_free(deployment->rules[i]);
    g_free(deployment->steps);
    g_string_chunk_free(deployment->names);
    g_free(deployment->rules);
    message_free(deployment->supervisor_before);
    message_free(deployment->head);
    g_free(deployment);
}

bool deployment_is_active(const struct deployment *deployment)
{
    return deployment->head->state == DEPLOYMENT(RUNNING) ||
           deployment->head->state == DEPLOYMENT(PAUSED);
}

bool deployment_is_rollback(const struct deployment *deployment)
{
    return deployment->head->rolling_back || deployment->head->rollback_of != NULL;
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
    return g_strconcat(step->name, SURGE_SUFFIX, NULL);
}

char *step_subject(const struct step *step)
{
    return step->surge == SURGE_STARTING ? step_surge_name(step) : g_strdup(step->name);
}

const Brood__FailingChild *step_failure(const struct step *step)
{
    const Brood__Deployment *head = step->deployment->head;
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
        return g_strdup("running: a temporary child is a job, and passes only by completing");
    return g_strconcat(json_enum_name(&brood__child_state__descriptor, (int)child->state),
                       child->reason[0] != '\0' ? ": " : "", child->reason, NULL);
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
    uint64_t left = ((const struct deployment *)a)->head->ended_at;
    uint64_t right = ((const struct deployment *)b)->head->ended_at;
    return left != right ? (left > right) - (left < right) : compare_numbers(a, b, data);
}

static guint hash_name(const void *step)
{
    return g_str_hash(((const struct step *)step)->name);
}

static gboolean has_same_name(const void *a, const void *b)
{
    const struct step *left = a, *right = b;
    return strcmp(left->name, right->name) == 0;
}

struct deployments *deployments_new(void)
{
    struct deployments *store = g_new0(struct deployments, 1);
    store->all = g_tree_new_full(compare_numbers, NULL, NULL, (GDestroyNotify)deployment_unref);
    store->active = g_tree_new_with_data(compare_numbers, NULL);
    store->blocked = g_tree_new_with_data(compare_numbers, NULL);
    store->touched = g_tree_new_with_data(compare_numbers, NULL);
    store->ended = g_tree_new_with_data(compare_ends, NULL);
    store->steps = g_hash_table_new(hash_name, has_same_name);
    return store;
}

void deployments_free(struct deployments *deployments)
{
    g_hash_table_unref(deployments->steps);
    g_tree_unref(deployments->ended);
    g_tree_unref(deployments->touched);
    g_tree_unref(deployments->blocked);
    g_tree_unref(deployments->active);
    g_tree_unref(deployments->all);
    g_free(deployments);
}

/* Of the parts that do not change after its end. */
static size_t ended_bytes(const struct deployment *deployment)
{
    size_t bytes = (1 + deployment->head->n_failing) * LIMIT_TEXT_BYTES;
    for (size_t i = 0; i < deployment->rule_count; i++)
        bytes += (1 + deployment->rules[i]->n_after) * OVERHEAD_BYTES;
    for (size_t i = 0; i < deployment->step_count; i++) {
        const struct step *step = &deployment->steps[i];
        bytes += OVERHEAD_BYTES;
        if (step->target != NULL) bytes += OVERHEAD_BYTES + step->target->size;
        if (step->before != NULL) bytes += OVERHEAD_BYTES + step->before->size;
    }
    return bytes;
}

static void add_to_indexes(struct state *state, struct deployment *deployment)
{
    struct deployments *store = state->deployments;
    if (!deployment_is_active(deployment)) {
        g_tree_insert(store->ended, deployment, deployment);
        store->ended_bytes += ended_bytes(deployment);
        return;
    }
    g_tree_insert(store->active, deployment, deployment);
    if (deployment->blocked_by != 0) g_tree_insert(store->blocked, deployment, deployment);
    store->gradual += deployment->gradual;
    blobs_count_deployment(state->blobs, deployment, 1);
    for (size_t i = 0; i < deployment->step_count; i++)
        g_hash_table_add(store->steps, &deployment->steps[i]);
}

static void remove_from_indexes(struct state *state, const struct deployment *deployment)
{
    struct deployments *store = state->deployments;
    if (!deployment_is_active(deployment)) {
        g_tree_remove(store->ended, deployment);
        store->ended_bytes -= ended_bytes(deployment);
        return;
    }
    g_tree_remove(store->active, deployment);
    g_tree_remove(store->blocked, deployment);
    g_tree_remove(store->touched, deployment);
    store->gradual -= deployment->gradual;
    blobs_count_deployment(state->blobs, deployment, -1);
    for (size_t i = 0; i < deployment->step_count; i++)
        g_hash_table_remove(store->steps, &deployment->steps[i]);
}

void state_load_deployment(struct state *state, struct deployment *deployment)
{
    deployment->steps = g_renew(struct step, deployment->steps, deployment->step_count);
    for (size_t i = 0; i < deployment->step_count; i++)
        deployment->by_state[deployment->steps[i].state] += 1;
    deployment->touched_end = deployment->step_count;
    g_tree_replace(state->deployments->all, deployment, deployment);
    add_to_indexes(state, deployment);
}

struct deployment *deployment_edit(struct state *state, const struct deployment *deployment)
{
    struct deployment *own = (struct deployment *)deployment;
    if (g_atomic_int_get(&own->references) > 1) {
        own = deployment_copy(deployment);
        remove_from_indexes(state, deployment);
        state_load_deployment(state, own);
    }
    if (deployment_is_active(own)) g_tree_insert(state->deployments->touched, own, own);
    return own;
}

struct step *step_edit(struct state *state, const struct step *step)
{
    ptrdiff_t position = step - step->deployment->steps;
    return &deployment_edit(state, step->deployment)->steps[position];
}

void step_set_state(struct step *step, Brood__DeploymentStep__State next)
{
    step->deployment->by_state[step->state] -= 1;
    step->deployment->by_state[next] += 1;
    step->state = next;
}

void step_touch(struct step *step)
{
    struct deployment *deployment = step->deployment;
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
                          .previous_state = -1};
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
    if (!deployment_is_active(deployment)) {
        MESSAGE_SET(head, ended_at, state->at_ms);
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

void deployments_trim(struct state *state)
{
    struct deployments *store = state->deployments;
    while (g_tree_nnodes(store->ended) > LIMIT_DEPLOYMENTS ||
           (store->ended_bytes > LIMIT_DEPLOYMENTS_BYTES && g_tree_nnodes(store->ended) > 1)) {
        const struct deployment *oldest = g_tree_node_key(g_tree_node_first(store->ended));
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

void state_each_deployment(const struct state *state, uint64_t below, deployment_visitor visit,
                           void *data)
{
    GTree *all = state->deployments->all;
    Brood__Deployment head = {.create_index = below};
    GTreeNode *at = g_tree_lower_bound(all, &(struct deployment){.head = &head});
    at = at != NULL ? g_tree_node_previous(at) : g_tree_node_last(all);
    while (at != NULL && visit(g_tree_node_key(at), data))
        at = g_tree_node_previous(at);
}

void state_each_active_deployment(const struct state *state, deployment_visitor visit, void *data)
{
    GTreeNode *at = g_tree_node_first(state->deployments->active);
    while (at != NULL && visit(g_tree_node_key(at), data))
        at = g_tree_node_next(at);
}

const struct step *state_step(const struct state *state, const char *name)
{
    const struct step *step =
        g_hash_table_lookup(state->deployments->steps, &(struct step){.name = (char *)name});
    if (step != NULL || !g_str_has_suffix(name, SURGE_SUFFIX)) return step;
    g_autofree char *covered = g_strndup(name, strlen(name) - strlen(SURGE_SUFFIX));
    step = g_hash_table_lookup(state->deployments->steps, &(struct step){.name = covered});
    return step != NULL && step->surge != SURGE_NONE ? step : NULL;
}

/* ---------------------------------------------------- when a child changes */

bool child_serves(const struct child_record *child)
{
    return child != NULL && child->state == BROOD__CHILD_STATE__RUNNING &&
           child->rare->handoff_index == 0 && child->rare->turn != TURN(WAITS);
}

bool child_is_up(const struct child_record *child)
{
    return child_serves(child) && child->assigned_generation == child->generation;
}

bool child_is_missed(const struct child_record *child)
{
    return child->desired == BROOD__DESIRED__DESIRED_RUNNING && !child_serves(child) &&
           child->state != BROOD__CHILD_STATE__COMPLETED &&
           child->spec->restart != BROOD__RESTART_POLICY__TEMPORARY;
}

bool child_has_quit(const struct child_record *child)
{
    if (child->state != BROOD__CHILD_STATE__COMPLETED || child->lineage.unproven == 0 ||
        child->spec->restart != BROOD__RESTART_POLICY__TRANSIENT ||
        child->rare->ended_at_ms < child->lineage.at_ms)
        return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    return spec->n_ports > 0 ||
           (spec->ready != NULL && spec->ready->type != BROOD__READY__TYPE__EXEC);
}

/* Could this be what a blocked deployment waits for? */
static bool may_unblock(const struct child_record *old, const struct child_record *next)
{
    if (old == NULL) return false;
    if (next == NULL || old->rare->ended_at_ms != next->rare->ended_at_ms) return true;
    bool may_leave_group = old->spec != next->spec || old->rare->n_joined > 0;
    return !child_is_up(old) && (!child_is_missed(next) || may_leave_group);
}

static void touch_blocked(struct state *state)
{
    GTree *blocked = state->deployments->blocked;
    GTreeNode *at = g_tree_node_first(blocked);
    while (at != NULL)
        at = g_tree_upper_bound(blocked, deployment_edit(state, g_tree_node_key(at)));
}

/* Is the child created, given another spec or deleted? The record of a job may expire. */
static bool is_write(const struct child_record *old, const struct child_record *next)
{
    if (old == NULL) return true;
    bool expires = old->rare->ended_at_ms != 0 && !child_is_missed(old);
    if (next == NULL) return !old->removing && !expires;
    return old->generation != next->generation || old->removing != next->removing;
}

/* `ends` leaves out the processes of an older generation, and those lost with their node; only
 * `streak` has the starts that failed. */
static uint32_t new_failures(const struct child_record *old, const struct child_record *next)
{
    if (old->want_down || old->epoch != next->epoch) return 0;
    return next->rare->ends > old->rare->ends ? next->rare->ends - old->rare->ends
                                              : next->rare->streak > old->rare->streak;
}

/* Whoever stops a child that is on trial does not want the next one to get the same release. */
static bool cuts_trial_short(const struct step *step, const struct child_record *old,
                             const struct child_record *next)
{
    return old->desired == BROOD__DESIRED__DESIRED_RUNNING &&
           next->desired == BROOD__DESIRED__DESIRED_STOPPED && step->state != STEP(DONE) &&
           !deployment_is_rollback(step->deployment);
}

void deployments_note_child(struct state *state, const struct child_record *old,
                            const struct child_record *next)
{
    if (g_tree_nnodes(state->deployments->active) == 0) return;
    if (may_unblock(old, next)) touch_blocked(state);
    const char *name = next != NULL ? next->name : old->name;
    const struct step *found = state_step(state, name);
    if (found == NULL) return;
    struct step *step = step_edit(state, found);
    struct deployment *deployment = step->deployment;
    step_touch(step);
    deployment->changed = true;
    if (state->deployments->acting != deployment->head->create_index && is_write(old, next)) {
        g_free(deployment->head->reason);
        deployment->head->reason = g_strdup_printf("'%s' was changed by another request", name);
        string_set(&deployment->head->superseded_by, "request");
    }
    bool is_subject = (strcmp(name, step->name) != 0) == (step->surge == SURGE_STARTING);
    if (old == NULL || next == NULL || !is_subject || step->state == STEP(WAITING)) return;
    step->failures += new_failures(old, next);
    if (cuts_trial_short(step, old, next)) step->failures = deployment->head->update->max_failures;
    if (step->state == STEP(WATCHING) &&
        (!child_is_up(next) || child_fencing_token(old) != child_fencing_token(next)))
        step_set_state(step, STEP(STARTING));
}
