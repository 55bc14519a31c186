#include "raft_fsm/rollout/worker_trial.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/sleep_wait.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/temporary_key.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/step_index.h"

#define SLEEPERS_TRIED_MAX 3
/* A release fails once the keys that have failed outnumber those that have passed by this many. */
#define FAILURE_MARGIN 3
/* Batches begin once the keys that have passed outnumber those that have failed by this many. */
#define PROOF_MARGIN 3
/* Up to this many awake keys, PROOF_MARGIN of them are more than a tenth, so one goes ahead. */
#define FEW_KEYS (10 * PROOF_MARGIN)

static bool is_awake(const struct child_record *worker)
{
    return worker != NULL && worker->desired == BROOD__DESIRED__DESIRED_RUNNING;
}

static bool is_stranded(const struct state *state, const struct child_record *worker)
{
    if (worker->node != NULL) return node_is_gone(state_node(state, worker->node));
    if (!child_awaits_data(worker)) return false;
    const struct node_record *node = state_node(state, child_binding(worker)->node);
    return node == NULL || node_is_gone(node) || node->draining;
}

bool worker_step_counts(const struct state *state, const struct step *step)
{
    if (step->state != STEP(WAITING)) return step->counts;
    const struct child_record *worker = state_child(state, step->name);
    if (!is_awake(worker) || is_stranded(state, worker)) return false;
    if (step->counts || child_is_temporary_key(worker)) return true; /* it is being tried again */
    /* A key that first runs during the rollout, or during the one that it rolls back, may be
     * mistyped and about to crash. */
    const struct rollout *rollout = step->change->rollout;
    uint64_t begun_index = rollout->undoes ?: rollout->head->create_index;
    bool is_new = worker->create_index > begun_index ||
                  (worker->rare->worked_spec == 0 && worker->modify_index > begun_index);
    if (is_new && !worker_has_served_for(worker, WORKER_SETTLE_MS, state->steady_ms)) return false;
    return child_serves(worker) || worker_is_healthy(worker, state->steady_ms);
}

/* -------------------------------------------------------- waiting for sleep */

/* The setting of the target applies, so that an urgent release can do without the wait. */
static bool may_await_sleep(const struct step *step)
{
    return step_is_of_worker(step) && step->change->to->spec->rare->wait_for_sleep_ms > 0 &&
           step->state == STEP(WAITING) && step->action == STEP_ACTION(UPDATE) && step->disrupts &&
           !rollout_is_rollback(step->change->rollout);
}

/* A wait can begin only once the worker serves. Until then, a key that was woken in the previous
 * revision must not be given the untried one. */
static bool starts_before_promotion(const struct state *state, const struct step *step,
                                    const struct child_record *worker)
{
    const struct canary_state *canary_state = &step->change->canary_state;
    if (!canary_state->uses_sleeper || canary_state->has_passed || step->wakes) return false;
    if (worker->assigned->sleep_by_ms != 0 || is_stranded(state, worker)) return false;
    bool is_starting = worker->state == BROOD__CHILD_STATE__PENDING ||
                       worker->state == BROOD__CHILD_STATE__STARTING;
    return is_starting && !worker_is_failing(worker, state->steady_ms);
}

/* A worker that has just fallen asleep can be chosen for the trial only once its record is
 * unloaded, later in the same command. */
bool worker_step_awaits_sleep(const struct state *state, const struct step *step)
{
    const struct child_record *worker =
        may_await_sleep(step) ? state_child(state, step->name) : NULL;
    if (worker == NULL) return false;
    return child_is_left_to_sleep(worker) || child_is_asleep(worker) ||
           starts_before_promotion(state, step, worker);
}

/* All waits begin at once, whatever max_parallel is. Returns whether any step waits. */
static bool begin_sleep_waits(struct state *state, const struct change *change)
{
    if (change->to->spec->rare->wait_for_sleep_ms == 0) return false;
    bool waits = false;
    uint64_t until_ms = state_steady_ms(state) + change->to->spec->rare->wait_for_sleep_ms;
    EACH_STEP_OF_CHANGE (step, change, STEPS_WAITING) {
        const struct child_record *worker =
            may_await_sleep(step) ? state_child(state, step->name) : NULL;
        if (worker == NULL) continue;
        bool shortens = child_is_left_to_sleep(worker) && until_ms < worker->assigned->sleep_by_ms;
        bool begins =
            sleep_wait_can_begin(state, worker) &&
            spec_test_change(child_assigned_spec(worker), change->to->spec, spec_needs_restart);
        if (begins || shortens) sleep_wait_begin(state, worker, until_ms);
        waits |= worker_step_awaits_sleep(state, step);
    }
    return waits;
}

void worker_steps_stop_waiting(struct state *state, const struct rollout *rollout)
{
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count) {
        const struct child_record *worker =
            step_is_of_worker(step) ? state_child(state, step->name) : NULL;
        if (worker == NULL || worker->assigned->sleep_by_ms == 0 ||
            state_node(state, worker->node)->draining)
            continue;
        struct child_record *next = child_copy(worker);
        sleep_wait_cancel(next);
        child_settle(state, next);
        child_store(state, next, "state");
    }
}

/* ------------------------------------------------------- choosing a sleeper */

/* Whether the change could break workers, and none has passed with its target yet. */
static bool awaits_proof(const struct change *change)
{
    if (revision_count(change->to) != COUNT_ON_DEMAND || change->canary_state.has_passed)
        return false;
    if (change->canary_state.keys_failed > 0 || change->was_unproven) return true;
    return change->from != NULL &&
           (change->tries_secrets || spec_change_disrupts(change->from->spec, change->to->spec));
}

static bool can_start(const struct state *state, const struct change *change,
                      const struct key_record *key)
{
    const struct workload *service = state_service(state, change->name);
    return trial_is_reversible(key, revision_spec(change->from ?: change->to), change->to->spec) &&
           key_check_record(state, service, key_text(key), &(struct fault){0});
}

/* Leaves out the keys that have failed during this rollout. */
static const struct key_record *find_sleeper(const struct state *state, const struct change *change,
                                             struct record_walk sleepers, bool must_have_worked)
{
    unsigned examined = 0;
    EACH_KEY (key, sleepers) {
        bool was_tried =
            key_failure(key) != NULL && key->modify_index > change->rollout->head->create_index;
        if (!was_tried && (key->worked_spec != 0 || !must_have_worked) &&
            can_start(state, change, key))
            return key;
        examined += 1;
        if (examined == SLEEPERS_EXAMINED_MAX) break;
    }
    return NULL;
}

/* The service does not exist yet while its first release is a draft. */
static bool may_wake(const struct state *state, const struct change *change)
{
    const struct workload *service = state_service(state, change->name);
    bool is_stopped = service != NULL
                          ? service->stopped
                          : change_initial_state(change, change->name) == INITIALLY(STOPPED);
    return !is_stopped && change->canary_state.sleepers_tried < SLEEPERS_TRIED_MAX;
}

/* Whether none of the change's steps can show that the target works. */
static bool needs_another_key(const struct state *state, const struct change *change)
{
    if (!awaits_proof(change) || !may_wake(state, change)) return false;
    for (size_t i = 0; i < change->step_count; i++) {
        const struct step *step = change_step(change, i);
        if (step->state == STEP(FAILED) || (step->state == STEP(SKIPPED) && !step->excused))
            return false;
        /* After a failure, a sleeper is tried rather than another key that is in use. */
        bool is_spared = step->state == STEP(WAITING) && change->canary_state.keys_failed > 0;
        if (!step->wakes && (is_spared || worker_step_awaits_sleep(state, step))) continue;
        if (step_is_open(step) && (step->wakes || worker_step_counts(state, step))) return false;
    }
    return true;
}

static const struct key_record *choose_sleeper(const struct state *state,
                                               const struct change *change)
{
    const struct key_record *key =
        find_sleeper(state, change, walk_last_keys(state, change->name, KEYS_HEALTHY), true);
    if (key != NULL || change->canary_state.keys_failed > 0) return key;
    /* The release may be the repair for keys that have failed. */
    key = find_sleeper(state, change, walk_last_keys(state, change->name, KEYS_FAILING), true);
    if (key != NULL || change->step_count > 0 || change->canary_state.sleepers_tried > 0)
        return key;
    return find_sleeper(state, change, walk_sleepers(state, change->name, NULL), false);
}

char *worker_trial_choose(const struct state *state, const struct change *change)
{
    if (!needs_another_key(state, change)) return NULL;
    const struct key_record *sleeper = choose_sleeper(state, change);
    if (sleeper != NULL) return g_strdup(sleeper->name);
    /* A key without data must not outvote the real ones that have failed. */
    if (change->canary_state.keys_failed > 0 || !rollout_deploys(change->rollout)) return NULL;
    /* Nor may it prove a release that a real one will try when it sleeps, or has waited enough. */
    for (size_t i = 0; i < change->step_count; i++)
        if (worker_step_awaits_sleep(state, change_step(change, i))) return NULL;
    if (temporary_key_obstacle(state, change) != NULL) return NULL;
    return key_name(change->name, TEMPORARY_KEY);
}

/* Whether the process that the step replaces has yet to stop. */
static bool has_former_process(const struct state *state, const struct step *step)
{
    const struct child_record *worker = state_child(state, step->name);
    if (worker == NULL || worker->node == NULL) return false;
    return worker->want_down || worker->assigned_generation != worker->generation;
}

bool worker_trial_is_in_doubt(const struct change *change)
{
    if (change->canary_state.keys_failed <= change->canary_state.keys_passed) return false;
    EACH_STEP_OF_CHANGE (step, change, STEPS_IN_PROGRESS)
        if (step->counts) return true;
    return false;
}

/* Whether the failures would reach the margin even if all keys that are being tried passed. */
static bool is_outvoted(const struct change *change)
{
    uint32_t needed = change->canary_state.keys_passed + FAILURE_MARGIN;
    EACH_STEP_OF_CHANGE (step, change, STEPS_IN_PROGRESS) {
        if (change->canary_state.keys_failed < needed) break;
        needed += step->counts;
    }
    return change->canary_state.keys_failed >= needed;
}

static bool has_failed(const struct state *state, const struct change *change)
{
    uint32_t passed = change->canary_state.keys_passed, failed = change->canary_state.keys_failed;
    if (is_outvoted(change)) return true;
    if (failed <= passed || worker_trial_is_in_doubt(change)) return false;
    if (passed > 0) return false;
    g_autofree char *next = worker_trial_choose(state, change);
    if (next != NULL) return false;
    EACH_STEP_OF_CHANGE (step, change, STEPS_WAITING) {
        if (step->wakes ||
            (worker_step_counts(state, step) && !worker_step_awaits_sleep(state, step)))
            return false;
    }
    return true;
}

/* Withdraws the excuses of the keys that have failed. A resumed rollout counts from 0 again. */
static void fail_keys(struct state *state, struct change *change)
{
    Brood__Rollout *head = change->rollout->head;
    change->canary_state.keys_failed = change->canary_state.sleepers_tried = 0;
    size_t kept = 0;
    EACH_REPEATED (Brood__FailingChild, failure, head, failed_keys) {
        struct step *step =
            (struct step *)state_step_in(state, rollout_layer(change->rollout), failure->name);
        if (step == NULL || step->change != change || !step->has_failed) {
            head->failed_keys[kept++] = failure;
            continue;
        }
        if (head->n_failing == LIMIT_FAILING) message_free(head->failing[--head->n_failing]);
        MESSAGE_APPEND(head, failing, failure);
        step->excused = step->has_failed = false;
        step->counts = true;
        step_enter(state, step, STEP(FAILED));
    }
    head->n_failed_keys = kept;
}

bool worker_trial_review(struct state *state, struct change *change)
{
    if (revision_count(change->to) != COUNT_ON_DEMAND || change->to == NULL) return true;
    bool is_unproven = awaits_proof(change);
    change->canary_state.lacks_proof =
        is_unproven &&
        (rollout_deploys(change->rollout) || service_has_working_key(state, change->name, 0));
    if (change->unchanged) return true;
    if (has_failed(state, change)) {
        fail_keys(state, change);
        if (change_has_step(change, STEPS_FAILED)) return false;
    }
    if (begin_sleep_waits(state, change)) change->canary_state.uses_sleeper = true;
    g_autofree char *next = worker_trial_choose(state, change);
    if (next != NULL) change_amend(state, change);
    if (change_has_step(change, STEPS_WAKING)) change->canary_state.uses_sleeper = true;
    if (is_unproven) return true;
    EACH_STEP_OF_CHANGE (step, change, STEPS_DOUBTFUL)
        if (!has_former_process(state, step)) worker_step_excuse(state, step);
    return true;
}

/* ------------------------------------------------------------------ batches */

/* How many of `places` are left by the change's steps in `classes`. */
static size_t count_free(const struct state *state, const struct change *change, uint32_t classes,
                         size_t places)
{
    EACH_STEP_OF_CHANGE (step, change, classes) {
        if (places == 0) break;
        const struct child_record *worker = state_child(state, step->name);
        if (step_uses_slot(step) && (worker == NULL || !child_is_stranded(state, worker)))
            places -= 1;
    }
    return places;
}

/* A key of a batch gives up its place when it is ready, although it is still being watched. */
size_t worker_batch_room(const struct state *state, const struct change *change)
{
    const struct canary_state *votes = &change->canary_state;
    if (votes->keys_passed >= votes->keys_failed + PROOF_MARGIN)
        return count_free(state, change, STEPS_STARTING, state_key_batch_size(state));
    bool goes_ahead = change->step_count <= FEW_KEYS && votes->keys_passed == 0;
    return count_free(state, change, STEPS_IN_BATCH, goes_ahead ? 1 : PROOF_MARGIN);
}

/* -------------------------------------------------------------------- steps */

/* The trial does not wait for a place. It exceeds max_running until another worker gives way. */
static void wake_sleeper(struct state *state, struct step *step)
{
    struct change *change = step->change;
    worker_start(state, step->name, change->to);
    struct child_record *next = child_copy(state_child(state, step->name));
    next->rare->woken_for_trial = true;
    step->counts = next->rare->worker_failure == NULL;
    change->canary_state.sleepers_tried += 1;
    child_store(state, next, NULL);
}

bool worker_step_begin(struct state *state, struct step *step)
{
    step->excused = step->has_failed = false;
    const struct child_record *worker = state_child(state, step->name);
    if (is_awake(worker)) {
        step->wakes &= step->counts;
        return true;
    }
    if (key_name_is_temporary(step->name)) {
        if (step->wakes && may_wake(state, step->change)) temporary_key_start(state, step);
        return false;
    }
    const struct key_record *key = step->wakes ? state_sleeper(state, step->name) : NULL;
    if (key != NULL && may_wake(state, step->change) && can_start(state, step->change, key)) {
        wake_sleeper(state, step);
        return false;
    }
    /* A worker that is still stopping needs the target, in case it is requested again. */
    return worker != NULL && !worker->removing && !child_is_asleep(worker);
}

/* Whether the last process of a worker that is asleep had the step's spec and secrets, and ended
 * well. It may instead have been on its way to sleep when the step began. */
static bool has_run_target(const struct state *state, const struct step *step,
                           const struct child_record *worker)
{
    uint64_t rollout = step->change->rollout->head->create_index;
    return worker->rare->worker_failure == NULL && worker->has_run &&
           worker->rare->worked_spec == spec_fingerprint(step_target(step)) &&
           !child_ran_without_secrets(state, worker, rollout);
}

bool worker_step_is_futile(const struct state *state, const struct step *step,
                           const struct child_record *worker)
{
    if (step->state == STEP(DONE)) return false;
    if (worker == NULL || worker->removing || is_stranded(state, worker)) return true;
    if (child_is_asleep(worker)) return !has_run_target(state, step, worker);
    if (worker->rare->awaits_place) return true;
    return !step->counts &&
           (child_is_unplaced(worker) || !is_awake(worker) || worker_has_given_way(worker));
}

void worker_trial_count_pass(struct change *change)
{
    change->canary_state.keys_passed += 1;
    change->canary_state.has_passed = true;
}

void worker_step_excuse(struct state *state, struct step *step)
{
    struct canary_state *canary_state = &step->change->canary_state;
    if (step->state == STEP(DONE) && canary_state->keys_passed > 0) {
        canary_state->keys_passed -= 1;
        canary_state->has_passed = canary_state->keys_passed > 0;
    }
    /* Otherwise a stream of mistyped keys could postpone the deadline for ever. */
    if (step->counts || step->wakes) step->change->rollout->progress_index = state->index;
    step->counts = step->wakes = false;
    step->excused = true;
    if (canary_state->canaries != NULL) g_tree_remove(canary_state->canaries, step->name);
    step_enter(state, step, STEP(SKIPPED));
    temporary_key_end(state, step);
}

void worker_step_fail(struct state *state, struct step *step, Brood__FailingChild *failure)
{
    struct rollout *rollout = step->change->rollout;
    Brood__Rollout *head = rollout->head;
    if (head->n_failed_keys >= LIMIT_FAILING)
        message_free(head->failed_keys[--head->n_failed_keys]);
    MESSAGE_APPEND(head, failed_keys, failure);
    if (key_name_is_temporary(step->name)) {
        /* It has no vote, and would only fail again. */
        step->change->canary_state.sleepers_tried = SLEEPERS_TRIED_MAX;
    } else {
        step->change->canary_state.keys_failed += 1;
        step->has_failed = true;
    }
    worker_step_excuse(state, step);
    if (head->awaits_promotion) rollout_enter(state, rollout, ROLLOUT(RUNNING), "");
}

void worker_steps_clear_failures(struct state *state, const struct rollout *rollback)
{
    const struct rollout *undone = state_rollout(state, rollback->undoes);
    if (undone == NULL) return;
    EACH_IN (const struct step, step, undone->steps, undone->step_count) {
        if (!step_is_of_worker(step) || (!step->has_failed && step->state != STEP(FAILED)))
            continue;
        const struct child_record *worker = sleeper_load(state, step->name);
        if (worker == NULL) continue;
        /* It may have failed with the restored spec too. */
        if (worker->epoch > rollback->head->create_index && !child_serves(worker)) continue;
        struct child_record *next = child_copy(worker);
        string_set(&next->rare->worker_failure, NULL);
        if (child_is_asleep(next)) next->rare->failed_ms = 0;
        child_store(state, next, NULL);
    }
}
