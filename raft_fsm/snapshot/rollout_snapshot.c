#include "raft_fsm/snapshot/rollout_snapshot.h"
#include "lib/base/message.h"
#include "lib/model/message_check.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/snapshot/workload_snapshot.h"
#include "raft_fsm/store/rollouts_internal.h"

static void fill_step(Brood__SnapshotRollout__Step *message, const struct step *step)
{
    brood__snapshot_rollout__step__init(message);
    message->name = step->name;
    message->action = step->action;
    message->state = step->state;
    message->release = step->release;
    message->since_index = step->since_index;
    message->failures = step->failures;
    message->surge = step->surge;
    message->disrupts = step->disrupts;
    message->trusted = step->trusted;
    message->was_stranded = step->was_stranded;
    message->counts = step->counts;
    message->excused = step->excused;
    message->wakes = step->wakes;
    message->has_failed = step->has_failed;
}

/* The caller frees the array `canaries`, whose strings are borrowed. */
static void fill_canary_state(Brood__SnapshotRollout__Change *message,
                              const struct canary_state *canary_state)
{
    message->is_limited = canary_state->is_limited;
    message->withholds = canary_state->withholds;
    message->begun = canary_state->has_begun;
    message->passed = canary_state->has_passed;
    message->uses_sleeper = canary_state->uses_sleeper;
    message->lacks_proof = canary_state->lacks_proof;
    message->sleepers_tried = canary_state->sleepers_tried;
    message->keys_passed = canary_state->keys_passed;
    message->keys_failed = canary_state->keys_failed;
    if (canary_state->canaries == NULL) return;
    message->canaries = g_new(char *, (size_t)g_tree_nnodes(canary_state->canaries));
    for (GTreeNode *at = g_tree_node_first(canary_state->canaries); at != NULL;
         at = g_tree_node_next(at))
        message->canaries[message->n_canaries++] = g_tree_node_key(at);
}

/* `revisions` has room for two. */
static void fill_change(Brood__SnapshotRollout__Change *message, const struct change *change,
                        const struct revision *wanted, Brood__SnapshotRevision *revisions)
{
    brood__snapshot_rollout__change__init(message);
    message->name = change->name;
    message->to = revision_fill(&revisions[0], change->to, wanted);
    message->from = revision_fill(&revisions[1], change->from, wanted);
    message->initial = change->initial;
    message->update = (Brood__UpdatePolicy *)change->update;
    message->unchanged = change->unchanged;
    if (change->rotates) MESSAGE_SET(message, rotates, true);
    if (change->tries_secrets) MESSAGE_SET(message, tries_secrets, true);
    if (change->only_rotates) MESSAGE_SET(message, only_rotates, true);
    fill_canary_state(message, &change->canary_state);
    message->adopts = change->adopts;
    message->was_stopped = change->was_stopped;
    message->has_no_fallback = change->has_no_fallback;
}

void rollout_append(GByteArray *bytes, const struct rollout *rollout,
                    const struct name_set *workloads)
{
    size_t step_count = rollout->step_count, count = rollout->change_count;
    g_autofree Brood__SnapshotRollout__Step *steps = g_malloc_n(step_count, sizeof *steps);
    g_autofree Brood__SnapshotRollout__Step **step_pointers =
        g_malloc_n(step_count, sizeof *step_pointers);
    for (size_t i = 0; i < step_count; i++) {
        step_pointers[i] = &steps[i];
        fill_step(&steps[i], &rollout->steps[i]);
    }
    g_autofree Brood__SnapshotRollout__Change *changes = g_malloc_n(count, sizeof *changes);
    g_autofree Brood__SnapshotRollout__Change **pointers = g_malloc_n(count, sizeof *pointers);
    g_autofree Brood__SnapshotRevision *revisions = g_malloc_n(2 * count, sizeof *revisions);
    for (size_t i = 0; i < count; i++) {
        const struct change *change = &rollout->changes[i];
        pointers[i] = &changes[i];
        fill_change(&changes[i], change, wanted_in(workloads, change->name), &revisions[2 * i]);
        changes[i].n_steps = change->step_count;
        if (change->step_count > 0) changes[i].steps = &step_pointers[change->first_step];
    }
    Brood__SnapshotRollout message = BROOD__SNAPSHOT_ROLLOUT__INIT;
    message.head = rollout->head;
    message.changes = pointers;
    message.n_changes = count;
    message.order = rollout->order;
    message.n_order = rollout->order != NULL ? g_strv_length(rollout->order) : 0;
    MESSAGE_BORROW_ARRAY(&message, supervisors_before, rollout->supervisors_before);
    message.token = rollout->token;
    message.digest = rollout->digest;
    message.progress_index = rollout->progress_index;
    message.ended_steady_ms = rollout->ended_steady_ms;
    message.blocked_by = rollout->blocked_by;
    message.is_deferred = rollout->is_deferred;
    message.end_index = rollout->end_index;
    message.successor = rollout->successor;
    message.undoes = rollout->undoes;
    Brood__SnapshotRecord record = BROOD__SNAPSHOT_RECORD__INIT;
    record.kind_case = BROOD__SNAPSHOT_RECORD__KIND_ROLLOUT;
    record.rollout = &message;
    snapshot_append(bytes, &record);
    for (size_t i = 0; i < count; i++)
        g_free(changes[i].canaries);
}

static bool restore_step(struct change *change, const Brood__SnapshotRollout__Step *message)
{
    change_add_step(change, &(struct step){
                                .name = message->name,
                                .action = (uint8_t)message->action,
                                .state = (uint8_t)message->state,
                                .release = message->release,
                                .since_index = message->since_index,
                                .failures = message->failures,
                                .surge = (enum surge)message->surge,
                                .disrupts = message->disrupts,
                                .trusted = message->trusted,
                                .was_stranded = message->was_stranded,
                                .counts = message->counts,
                                .excused = message->excused,
                                .wakes = message->wakes,
                                .has_failed = message->has_failed,
                            });
    return message->surge <= SURGE_SERVING &&
           (change->to != NULL || message->action == STEP_ACTION(DELETE) ||
            message->state == STEP(SKIPPED));
}

static bool restore_change(const struct state *state, struct rollout *rollout,
                           const Brood__SnapshotRollout__Change *message)
{
    struct change *change =
        rollout_add_change(rollout, &(struct change){
                                        .name = message->name,
                                        .initial = message->initial,
                                        .update = message->update,
                                        .unchanged = message->unchanged,
                                        .rotates = message->rotates,
                                        .tries_secrets = message->tries_secrets,
                                        .only_rotates = message->only_rotates,
                                        .adopts = message->adopts,
                                        .was_stopped = message->was_stopped,
                                        .has_no_fallback = message->has_no_fallback,
                                    });
    const struct revision *wanted = wanted_in(state->workloads->all, change->name);
    if (!revision_restore(&change->to, message->to, change->name, wanted) ||
        !revision_restore(&change->from, message->from, change->name, wanted))
        return false;
    change->canary_state = (struct canary_state){.is_limited = message->is_limited,
                                                 .withholds = message->withholds,
                                                 .has_begun = message->begun,
                                                 .has_passed = message->passed,
                                                 .uses_sleeper = message->uses_sleeper,
                                                 .lacks_proof = message->lacks_proof,
                                                 .sleepers_tried = message->sleepers_tried,
                                                 .keys_passed = message->keys_passed,
                                                 .keys_failed = message->keys_failed};
    for (size_t i = 0; i < message->n_canaries; i++)
        canary_add(&change->canary_state, message->canaries[i]);
    for (size_t i = 0; i < message->n_steps; i++)
        if (!restore_step(change, message->steps[i])) return false;
    return true;
}

const char *rollout_restore(struct state *state, const Brood__SnapshotRollout *message)
{
    uint64_t number = message->head->create_index;
    if (!message_check(&message->base, NULL)) return "a rollout has an invalid field";
    if (number == 0) return "a rollout has no number";
    if (message->head->n_children > 0) return "the head of a rollout lists children";
    if (g_hash_table_contains(state->rollouts->numbers, message->head->id))
        return "two rollouts have the same id";
    if (state_rollout(state, number) != NULL) return "two rollouts have the same number";
    struct rollout *rollout = rollout_new(message_copy(&message->head->base));
    for (size_t i = 0; i < message->n_supervisors_before; i++)
        g_ptr_array_add(rollout->supervisors_before,
                        message_copy(&message->supervisors_before[i]->base));
    if (message->n_order > 0) rollout->order = g_new0(char *, message->n_order + 1);
    for (size_t i = 0; i < message->n_order; i++)
        rollout->order[i] = g_strdup(message->order[i]);
    rollout->token = g_strdup(message->token);
    rollout->digest = message->digest;
    rollout->progress_index = message->progress_index;
    rollout->ended_steady_ms = message->ended_steady_ms;
    rollout->blocked_by = message->blocked_by;
    rollout->is_deferred = message->is_deferred;
    rollout->end_index = message->end_index;
    rollout->successor = message->successor;
    rollout->undoes = message->undoes;
    for (size_t i = 0; i < message->n_changes; i++) {
        if (restore_change(state, rollout, message->changes[i])) continue;
        rollout_unref(rollout);
        return "one of the changes listed in a rollout cannot be read";
    }
    state_load_rollout(state, rollout);
    return NULL;
}
