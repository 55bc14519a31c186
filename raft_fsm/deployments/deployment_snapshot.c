/* deployment_snapshot.c — deployments in a snapshot, and their invariants. */
#include "base/message.h"
#include "model/limits.h"
#include "model/manifest/manifest.h"
#include "model/message_check.h"
#include "raft_fsm/deployments/deployments_internal.h"

static ProtobufCBinaryData bytes_of(struct spec *spec)
{
    return (ProtobufCBinaryData){.len = spec->size, .data = spec->packed};
}

static void fill_step(Brood__SnapshotDeployment__Step *message, const struct step *step,
                      const struct child_record *child)
{
    brood__snapshot_deployment__step__init(message);
    message->name = step->name;
    message->action = step->action;
    message->state = step->state;
    message->generation = step->generation;
    message->since_index = step->since_index;
    message->failures = step->failures;
    message->rule = step->rule;
    message->surge = step->surge;
    message->disrupts = step->disrupts;
    if (step->before != NULL) MESSAGE_SET(message, before, bytes_of(step->before));
    if (step->target == NULL) return;
    if (child != NULL && spec_equal(child->spec, step->target))
        MESSAGE_SET(message, target_is_current, true);
    else MESSAGE_SET(message, target, bytes_of(step->target));
}

void deployment_append(GByteArray *bytes, const struct deployment *deployment,
                       const struct name_set *children)
{
    size_t count = deployment->step_count;
    g_autofree Brood__SnapshotDeployment__Step *steps = g_malloc_n(count, sizeof *steps);
    g_autofree Brood__SnapshotDeployment__Step **pointers = g_malloc_n(count, sizeof *pointers);
    for (size_t i = 0; i < count; i++) {
        const struct step *step = &deployment->steps[i];
        pointers[i] = &steps[i];
        fill_step(&steps[i], step, child_map_get(children, step->name));
    }
    Brood__SnapshotDeployment message = BROOD__SNAPSHOT_DEPLOYMENT__INIT;
    message.head = deployment->head;
    message.rules = deployment->rules;
    message.n_rules = deployment->rule_count;
    message.steps = pointers;
    message.n_steps = count;
    message.supervisor_before = deployment->supervisor_before;
    message.digest = deployment->digest;
    message.progress_index = deployment->progress_index;
    message.gradual = deployment->gradual;
    message.blocked_by = deployment->blocked_by;
    Brood__SnapshotRecord record = BROOD__SNAPSHOT_RECORD__INIT;
    record.kind_case = BROOD__SNAPSHOT_RECORD__KIND_DEPLOYMENT;
    record.deployment = &message;
    snapshot_append(bytes, &record);
}

/* NULL unless the bytes are a spec of that name. */
static struct spec *restore_spec(const ProtobufCBinaryData *bytes, const char *name)
{
    message_autofree Brood__ChildSpec *message =
        brood__child_spec__unpack(NULL, bytes->len, bytes->data);
    bool fits = message != NULL && g_strcmp0(message->name, name) == 0;
    return fits ? spec_from_packed(bytes->data, bytes->len) : NULL;
}

static bool restore_step(const struct state *state, struct deployment *deployment,
                         const Brood__SnapshotDeployment__Step *message)
{
    const struct child_record *child = state_child(state, message->name);
    if (message->rule > deployment->rule_count || message->surge > SURGE_SERVING) return false;
    struct step *step = deployment_add_step(deployment, &(struct step){
                                                            .name = message->name,
                                                            .action = message->action,
                                                            .state = message->state,
                                                            .generation = message->generation,
                                                            .since_index = message->since_index,
                                                            .failures = message->failures,
                                                            .rule = (uint16_t)message->rule,
                                                            .surge = (enum surge)message->surge,
                                                            .disrupts = message->disrupts,
                                                        });
    if (message->has_before) step->before = restore_spec(&message->before, step->name);
    if (message->has_target) step->target = restore_spec(&message->target, step->name);
    else if (message->target_is_current && child != NULL) step->target = spec_ref(child->spec);
    return (step->before != NULL) == (message->has_before != 0) &&
           (step->target == NULL) == (step->action == STEP_ACTION(DELETE));
}

const char *deployment_restore(struct state *state, const Brood__SnapshotDeployment *message)
{
    uint64_t number = message->head->create_index;
    if (!message_check(&message->base, NULL) || number == 0 || message->head->n_children > 0 ||
        deployment_number(message->head->id) != number || state_deployment(state, number) != NULL)
        return "a deployment cannot be read";
    struct deployment *deployment = deployment_new(
        message_copy(&message->head->base), message->rules, message->n_rules, message->n_steps);
    if (message->supervisor_before != NULL)
        deployment->supervisor_before = message_copy(&message->supervisor_before->base);
    deployment->digest = message->digest;
    deployment->progress_index = message->progress_index;
    deployment->gradual = message->gradual;
    deployment->blocked_by = message->blocked_by;
    for (size_t i = 0; i < message->n_steps; i++) {
        if (restore_step(state, deployment, message->steps[i])) continue;
        deployment_unref(deployment);
        return "a step of a deployment cannot be read";
    }
    state_load_deployment(state, deployment);
    return NULL;
}

static const char *check_step(const struct state *state, const struct step *step)
{
    g_autofree char *subject = step_subject(step);
    if (state_step(state, step->name) != step) return "a child is in two active deployments";
    if (step->touched) return "a step has not been judged";
    if (step->state == STEP(WATCHING) && !child_is_up(state_child(state, subject)))
        return "a child that is not ready counts as stable";
    if (step->surge != SURGE_NONE && (step->state == STEP(DONE) || step->state == STEP(SKIPPED)))
        return "a surge replica has outlived its step";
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
    size_t steps = 0;
    if (g_tree_nnodes(store->touched) > 0) return "a deployment has not been advanced";
    for (GTreeNode *at = g_tree_node_first(store->all); at != NULL; at = g_tree_node_next(at)) {
        const struct deployment *deployment = g_tree_node_key(at);
        const Brood__Deployment *head = deployment->head;
        if (head->create_index > head->modify_index || head->modify_index > state->revision)
            return "a deployment is newer than the state";
        if (head->n_failing > LIMIT_FAILING) return "a deployment names too many failing children";
        if (!has_true_counts(deployment)) return "a deployment miscounts its steps";
        for (size_t i = 0; deployment_is_active(deployment) && i < deployment->step_count; i++) {
            const char *broken = check_step(state, &deployment->steps[i]);
            if (broken != NULL) return broken;
            steps += 1;
        }
    }
    return steps == g_hash_table_size(store->steps) ? NULL : "a step belongs to no deployment";
}
