#include "raft_fsm/child/child_specs.h"
#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/child/assignment.h"
#include "raft_fsm/child/due_runs.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/prefetch.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/child/sibling_restart.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/store/copy_state.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/dynamic_users.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/stop_settings.h"
#include <string.h>

static void begin_generation(const struct state *state, struct child_record *next,
                             const struct revision *revision)
{
    next->generation += 1;
    next->release = revision->release;
    next->spec_ms = state->steady_ms;
    next->paced = state->rollouts->acting != 0;
}

/* Takes ownership of `spec`. */
static void replace_spec(const struct state *state, struct child_record *next, struct spec *spec)
{
    if (strcmp(next->spec->application, spec->application) != 0 ||
        next->spec->scheduled != spec->scheduled) {
        next->rare->turn = TURN(NONE); /* it no longer restarts with its former siblings */
        next->rare->stopped_by_supervisor = false;
    }
    if (next->node != NULL &&
        child_assigned_spec(next)->partition == BROOD__PARTITION_POLICY__OVERLAP &&
        spec->partition != BROOD__PARTITION_POLICY__OVERLAP) {
        next->held = true; /* the old process outlives the lease, and may no longer overlap */
    }
    string_set(&next->rare->booked_node, NULL);
    spec_unref(next->spec);
    next->spec = spec;
    next->ordered = child_is_ordered_by(next, state_supervisor(state, spec->application));
}

/* The new child takes over the assignment that is ending, so the name cannot run twice. It inherits
 * nothing else, except for the location of its data. */
static struct child_record *successor_of(struct state *state, const struct child_record *removed,
                                         struct spec *spec)
{
    struct child_record *next = child_copy(removed);
    message_autofree Brood__ChildSpec *running = spec_unpack(child_assigned_spec(removed));
    stop_settings_keep(next, running);
    replace_spec(state, next, spec);
    next->removing = next->has_run = false;
    next->restarts = 0;
    next->wanted_index = state->index;
    next->rare->order_index = 0;
    STRINGS_CLEAR(next->rare, joined);
    STRINGS_CLEAR(next->rare, kept_folders);
    runs_clear(next);
    g_clear_pointer(&next->rare->schedule, message_free);
    child_set_stored(next, NULL);
    worker_keep_awake(state, next);
    if (removed->is_worker) {
        g_clear_pointer(&next->rare->earlier_key, message_free);
        g_clear_pointer(&next->rare->data, message_free);
        child_change_copy(next, COPY_FILES_GONE, 0, NULL);
        string_set(&next->rare->worker_failure, NULL);
        next->rare->worked_spec = next->rare->worker_retries = 0;
        next->rare->exits_at_once = next->rare->woken_for_trial = false;
    }
    if (next->rare->data != NULL) next->rare->data->rebind = false;
    child_reset_restarts(state, next);
    penalties_forget(state, next->name);
    shared_string_set(&next->reason, "waiting for the removed child of the same name to stop");
    return next;
}

/* A child whose predecessor is still stopping cannot be completed yet, so it is stopped instead. */
static void set_initial_state(const struct state *state, struct child_record *next,
                              const struct child_origin *origin)
{
    bool stopped = origin->stopped || (origin->completed && next->node != NULL);
    next->desired = stopped ? BROOD__DESIRED__DESIRED_STOPPED : BROOD__DESIRED__DESIRED_RUNNING;
    if (next->node != NULL) return;
    if (stopped) {
        child_transition(next, ON_CANCELLED);
        shared_string_set(&next->reason, REASON_STOPPED);
    } else if (origin->completed) {
        child_transition(next, ON_IMPORTED);
        next->rare->ended_at_ms = MAX(state->steady_ms, 1);
        shared_string_set(&next->reason, "it was created as completed, without a new run");
    }
}

void child_create(struct state *state, const char *name, const struct revision *revision,
                  const struct child_origin *origin)
{
    struct spec *spec = spec_ref(revision->spec);
    const struct child_record *removed = state_child(state, name), *live = origin->stands_in_for;
    g_assert(removed == NULL || removed->removing);
    struct child_record *next =
        removed != NULL ? successor_of(state, removed, spec) : child_record_new(name, spec);
    if (next->is_worker) {
        next->rare->key_number = dynamic_users_number_key(state);
        child_set_stored(next,
                         key_table_take_receipts(state_key_table(state, spec->service), name));
        removed_key_inherit(state, next);
    }
    PARAMETERS_SET(next->rare, origin->parameters);
    begin_generation(state, next, revision);
    next->create_index = state->index;
    next->place = state->made++;
    set_initial_state(state, next, origin);
    string_set(&next->rare->pinned_node, origin->pinned_node);
    /* It has no other node, so pending children must not take the memory of a new one first. */
    const struct node_record *own = removed == NULL && origin->pinned_node != NULL
                                        ? state_node(state, origin->pinned_node)
                                        : NULL;
    if (own != NULL && state_memory_fits(state, own, next))
        next->memory_bytes = spec->rare->memory_bytes;
    next->rare->surge = live != NULL;
    schedule_reset(state, next);
    if (origin->paused && spec->scheduled) schedule_pause(next);
    data_inherit(state, next);
    bool resumes = removed_data_inherit(state, next, removed);
    if (removed != NULL && !resumes) {
        next->assigned->state_replaced = true;
        trial_keep(next);
        handoff_skip(state, next);
    }
    found_files_inherit(state, next);
    next->ordered = child_is_ordered_by(next, state_supervisor(state, spec->application));
    if (!next->ordered) next->rare->turn = TURN(NONE);
    if (live != NULL) STRINGS_SET(next->rare, joined, live->rare->joined, live->rare->n_joined);
    child_store(state, next, "created");
    if (next->ordered && next->state == BROOD__CHILD_STATE__PENDING)
        sibling_restart_admit(state, next);
    adoption_admit(state, name);
}

/* Failures under the old spec say nothing about the new one. */
static void forget_failures(struct state *state, struct child_record *next, bool restarts)
{
    uint32_t exhausted = next->rare->exhausted;
    bool displaced = restarts && child_was_displaced(state, next);
    next->has_run = next->has_run && !restarts;
    child_reset_restarts(state, next);
    /* A child that is bound by this spec is bound to the node where it ran last. */
    if (displaced && next->node == NULL && !next->spec->bound)
        shared_string_set(&next->previous_node, NULL);
    if (displaced && next->node != NULL)
        next->rare->exhausted = exhausted; /* until it has stopped */
    penalties_forget(state, next->name);
}

/* A child without a process stops waiting out the old spec's back-off. */
static void update_idle(struct state *state, struct child_record *next, const Brood__PlanStep *step,
                        bool restarts, bool changes_life)
{
    /* The completed run was of a different program. */
    if (restarts && next->desired == BROOD__DESIRED__DESIRED_STOPPED &&
        next->state == BROOD__CHILD_STATE__COMPLETED) {
        child_set_idle(next, ON_CANCELLED);
        shared_string_set(&next->reason, REASON_STOPPED);
    }
    if (step->restarts || (child_wants_to_run(next) && changes_life))
        child_make_pending(state, next);
}

static void update_assigned(struct state *state, struct child_record *next,
                            const Brood__PlanStep *step, bool restarts)
{
    next->wanted_index = state->index; /* a new shutdown_ms applies even during a stop */
    if (next->want_down || next->prefetch != NULL) return;
    /* A runner that waits for the data does not learn that the child is no longer bound. */
    if (restarts || (child_awaits_data(next) && !next->spec->bound)) {
        child_plan_stop(state, next, STOP_FOR(RELEASE), REASON_UPDATED);
        return;
    }
    next->assigned_generation = next->generation; /* the agent adopts the new policies */
    if (step->reloads) next->assigned->reload_index = state->index;
    if (step->moves) child_plan_stop(state, next, STOP_FOR(PLACEMENT), step->reason);
}

/* A process that keeps running has not passed its new health check, and a rollout waits for that.
 * A watchdog gets a new period only through a restart. */
static void request_health_check(const struct state *state, struct child_record *next,
                                 const Brood__Health *health)
{
    if (next->node == NULL || next->want_down) return;
    bool is_probed = health != NULL && health->type != BROOD__HEALTH__TYPE__NOTIFY;
    next->assigned->check_index = is_probed ? state->index : 0;
}

void child_update(struct state *state, const struct child_record *child,
                  const struct revision *revision, const Brood__ChildSpec *message)
{
    if (spec_equal(child->spec, revision->spec)) return;
    g_autoptr(child_scope) old = child_ref(child); /* the unpacked specs borrow its name */
    struct spec *spec = spec_ref(revision->spec);
    ARENA_SCOPE(arena);
    if (message == NULL) message = child_unpack_spec(old, spec, &arena.allocator);
    const Brood__ChildSpec *stored = child_unpack_spec(old, old->spec, &arena.allocator);
    /* The stored spec says nothing about a process with a lost one: adoption_confirm decides. */
    bool keeps_process = child_lost_spec_is(old, spec) ||
                         (child_runs_lost_spec(old) && !child_is_left_to_finish(old));
    const Brood__ChildSpec *before = keeps_process ? message : stored;
    Brood__PlanStep step = BROOD__PLAN_STEP__INIT;
    plan_update(state, old, before, message, &step);
    if (old->prefetch != NULL && !keeps_process)
        before = child_unpack_spec(old, child_assigned_spec(old), &arena.allocator);
    struct child_record *next = child_copy(old);
    bool restarts = spec_needs_restart(before, message);
    bool is_new_work = restarts && spec_is_new_work(before, message);
    bool changes_life = restarts || spec_changes_life(before, message);
    replace_spec(state, next, spec);
    if (restarts) stop_settings_keep(next, before);
    else if (!old->want_down) g_clear_pointer(&next->assigned->stop_settings, message_free);
    if (old->assigned->stop_settings != NULL && !spec_needs_restart(stored, message))
        stop_settings_update(next, stored, message);
    begin_generation(state, next, revision);
    if (restarts) worker_keep_awake(state, next); /* the rollout counts on it to try the spec */
    if (restarts) child_keep_folder(next, before);
    prefetch_review(state, next, old, before, message);
    if (changes_life) forget_failures(state, next, restarts);
    if (next->node == NULL) update_idle(state, next, &step, is_new_work, changes_life);
    else update_assigned(state, next, &step, restarts);
    if (!restarts && spec_changes_health(before, message))
        request_health_check(state, next, message->health);
    if (!spec->channel) g_clear_pointer(&next->rare->conflict_state, message_free);
    runs_follow_spec(state, old, next, is_new_work);
    schedule_follow_spec(state, next, stored, message);
    data_follow_spec(state, next);
    child_store(state, next, "updated");
    g_free(step.reason);
}
