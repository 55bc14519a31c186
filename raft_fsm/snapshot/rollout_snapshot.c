#include "raft_fsm/snapshot/rollout_snapshot.h"
#include "lib/base/message.h"
#include "lib/model/message_check.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/snapshot/snapshot_fields.h"
#include "raft_fsm/snapshot/workload_snapshot.h"
#include "raft_fsm/store/rollouts_internal.h"

/* struct step and SnapshotRollout.Step */
#define STEP_FIELDS(COPY, to, from)                                                                \
    COPY(to, from, name);                                                                          \
    COPY(to, from, release);                                                                       \
    COPY(to, from, since_index);                                                                   \
    COPY(to, from, failures);                                                                      \
    COPY(to, from, disrupts);                                                                      \
    COPY(to, from, trusted);                                                                       \
    COPY(to, from, was_stranded);                                                                  \
    COPY(to, from, counts);                                                                        \
    COPY(to, from, excused);                                                                       \
    COPY(to, from, wakes);                                                                         \
    COPY(to, from, has_failed)

/* struct change and SnapshotRollout.Change */
#define CHANGE_FIELDS(COPY, COPY_OPTIONAL, to, from)                                               \
    COPY(to, from, unchanged);                                                                     \
    COPY(to, from, adopts);                                                                        \
    COPY(to, from, was_stopped);                                                                   \
    COPY(to, from, has_no_fallback);                                                               \
    COPY_OPTIONAL(to, from, tries_secrets);                                                        \
    COPY_OPTIONAL(to, from, was_unproven);                                                         \
    COPY_OPTIONAL(to, from, fails_at_timeout);                                                     \
    COPY_OPTIONAL(to, from, repeats_job);                                                          \
    COPY_OPTIONAL(to, from, only_secrets)

/* struct canary_state and SnapshotRollout.Change */
#define CANARY_FIELDS(COPY, to, from)                                                              \
    COPY(to, from, is_limited);                                                                    \
    COPY(to, from, withholds);                                                                     \
    COPY(to, from, uses_sleeper);                                                                  \
    COPY(to, from, lacks_proof);                                                                   \
    COPY(to, from, sleepers_tried);                                                                \
    COPY(to, from, keys_passed);                                                                   \
    COPY(to, from, keys_failed)

/* struct rollout and SnapshotRollout */
#define ROLLOUT_FIELDS(COPY, to, from)                                                             \
    COPY(to, from, digest);                                                                        \
    COPY(to, from, progress_index);                                                                \
    COPY(to, from, ended_steady_ms);                                                               \
    COPY(to, from, blocked_by);                                                                    \
    COPY(to, from, is_deferred);                                                                   \
    COPY(to, from, end_index);                                                                     \
    COPY(to, from, successor);                                                                     \
    COPY(to, from, undoes)

/* The caller frees the array `canaries`, whose strings are borrowed. */
static void fill_canary_state(Brood__SnapshotRollout__Change *message,
                              const struct canary_state *canary_state)
{
    CANARY_FIELDS(COPY_FIELD, message, canary_state);
    message->begun = canary_state->has_begun;
    message->passed = canary_state->has_passed;
    if (canary_state->canaries == NULL) return;
    message->canaries = g_new(char *, (size_t)g_tree_nnodes(canary_state->canaries));
    EACH_TREE_KEY (char, name, canary_state->canaries)
        message->canaries[message->n_canaries++] = name;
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
    message->download = change->download;
    message->update = (Brood__UpdatePolicy *)change->update;
    CHANGE_FIELDS(COPY_FIELD, SET_FIELD, message, change);
    fill_canary_state(message, &change->canary_state);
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
        brood__snapshot_rollout__step__init(&steps[i]);
        STEP_FIELDS(COPY_FIELD, &steps[i], &rollout->steps[i]);
        steps[i].action = rollout->steps[i].action;
        steps[i].state = rollout->steps[i].state;
        steps[i].surge = rollout->steps[i].surge;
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
    ROLLOUT_FIELDS(COPY_FIELD, &message, rollout);
    snapshot_append_as(bytes, BROOD__SNAPSHOT_RECORD__KIND_ROLLOUT, &message);
    for (size_t i = 0; i < count; i++)
        g_free(changes[i].canaries);
}

static bool restore_step(struct change *change, const Brood__SnapshotRollout__Step *message)
{
    struct step step = {.action = (uint8_t)message->action,
                        .state = (uint8_t)message->state,
                        .surge = (enum surge)message->surge};
    STEP_FIELDS(COPY_FIELD, &step, message);
    change_add_step(change, &step);
    return message->surge <= SURGE_SERVING &&
           (change->to != NULL || message->action == STEP_ACTION(DELETE) ||
            message->state == STEP(SKIPPED));
}

static bool restore_change(const struct state *state, struct rollout *rollout,
                           const Brood__SnapshotRollout__Change *message)
{
    struct change draft = {.name = message->name,
                           .initial = message->initial,
                           .update = message->update,
                           .download = message->download};
    CHANGE_FIELDS(COPY_FIELD, COPY_FIELD, &draft, message);
    struct change *change = rollout_add_change(rollout, &draft);
    const struct revision *wanted = wanted_in(state->workloads->all, change->name);
    if (!revision_restore(&change->to, message->to, change->name, wanted) ||
        !revision_restore(&change->from, message->from, change->name, wanted))
        return false;
    if (change->download != NULL && change->to == NULL) return false;
    CANARY_FIELDS(COPY_FIELD, &change->canary_state, message);
    change->canary_state.has_begun = message->begun;
    change->canary_state.has_passed = message->passed;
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
    EACH_REPEATED (const Brood__ApplicationSettings, spec, message, supervisors_before)
        g_ptr_array_add(rollout->supervisors_before, message_copy(&spec->base));
    rollout->order = strings_copy(message->order, message->n_order);
    rollout->token = g_strdup(message->token);
    ROLLOUT_FIELDS(COPY_FIELD, rollout, message);
    for (size_t i = 0; i < message->n_changes; i++) {
        if (restore_change(state, rollout, message->changes[i])) continue;
        rollout_unref(rollout);
        return "one of the changes listed in a rollout cannot be read";
    }
    state_load_rollout(state, rollout);
    return NULL;
}
