#include "raft_fsm/store/drift.h"
#include "lib/base/message.h"
#include "lib/model/restart_policy.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/workloads_internal.h"

#define CHILD(state) BROOD__CHILD_STATE__##state

/* The failure of a job is a result rather than a difference, and a job is left to finish. */
enum drift child_drift(const struct child_record *child)
{
    const Brood__ChildRare *rare = child->rare;
    bool is_job = spec_is_job(child->spec);
    if (child->state == CHILD(UNKNOWN)) return DRIFT_UNKNOWN;
    if (child->state == CHILD(STOPPING))
        return child->assigned->awaits_dependents ? DRIFT_QUEUED : DRIFT_STOPPING;
    if (child->desired == BROOD__DESIRED__DESIRED_STOPPED)
        return child_is_member(child) ? DRIFT_ABSENT : DRIFT_NONE;
    if (rare->turn == TURN(WAITS) || rare->suspended || rare->awaits_place) return DRIFT_QUEUED;
    if (child_is_unplaced(child)) return DRIFT_UNPLACED;
    switch (child->state) {
    case CHILD(COMPLETED):
    case CHILD(SCHEDULED): return DRIFT_NONE;
    case CHILD(LOST): return DRIFT_FAILING;
    case CHILD(FAILED): return is_job ? DRIFT_NONE : DRIFT_FAILING;
    case CHILD(BACKOFF):
        return is_job || child->failure == FAILURE(NONE) ? DRIFT_PAUSED : DRIFT_FAILING;
    case CHILD(RUNNING):
        if (!is_job && child->prefetch != NULL) return DRIFT_OUTDATED;
        if (!is_job && (child->assigned->misplaced != NULL || child_move_is_unplaced(child)))
            return DRIFT_MISPLACED;
        if (child_restart_waits(child)) return DRIFT_QUEUED;
        if (!is_job && child_move_waits(child) && !child_is_left_to_sleep(child))
            return DRIFT_QUEUED;
        return child_assigned_spec(child)->has_time_limit ? DRIFT_WORKING : DRIFT_NONE;
    default:
        if (child->assigned->awaits_admission) return DRIFT_QUEUED;
        if (child_start_is_overdue(child)) return DRIFT_FAILING;
        return child->failure == FAILURE(HEALTH) ? DRIFT_FAILING : DRIFT_STARTING;
    }
}

bool child_is_on_probation(const struct child_record *child, uint64_t now_ms)
{
    return child->rare->has_probation_ms && child_wants_to_run(child) &&
           (child->state != CHILD(RUNNING) || now_ms < child->since_ms + child->rare->probation_ms);
}

const char *child_recent_incident(const struct child_record *child, uint64_t now_ms)
{
    return now_ms < child->rare->incident_ms + RECENT_MS ? child->rare->incident : NULL;
}

void child_record_incident(const struct state *state, struct child_record *next, const char *text)
{
    string_set(&next->rare->incident, text);
    string_set(&next->rare->set_aside_on, NULL);
    next->rare->incident_ms = state->steady_ms;
}

/* One crash that a restart repairs needs no operator. A process that outlives reset_after_ms ends
 * the streak, so after three recent failures it must also run clearly longer than they did. */
static void record_exit(struct child_record *next, bool has_failed, uint64_t now_ms)
{
    Brood__ChildRare *rare = next->rare;
    message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
    const Brood__Backoff *backoff = restart_backoff(spec);
    /* A periodic process proves itself by succeeding, however briefly it runs. */
    bool has_succeeded = backoff->min_ms > 0 && next->has_exit && next->exit_code == 0 &&
                         !(has_failed && next->spec->has_readiness);
    if (has_succeeded) rare->has_probation_ms = false;
    if (has_succeeded || !has_failed) return;
    uint64_t span_ms = now_ms - rare->failed_before_ms;
    if (rare->streak < 3 && rare->failed_before_ms != 0 && span_ms <= RECENT_MS)
        MESSAGE_SET(rare, probation_ms, span_ms);
    else if (rare->streak > 1) MESSAGE_SET(rare, probation_ms, (uint64_t)backoff->reset_after_ms);
    else if (next->spec->has_readiness) MESSAGE_SET(rare, probation_ms, 0);
    rare->failed_before_ms = rare->failed_ms;
    rare->failed_ms = now_ms;
}

void drift_track(const struct state *state, const struct child_record *old,
                 struct child_record *next)
{
    /* The agent may combine reports, so a new process can have the same state as the last one. */
    bool has_exited = old != NULL && old->exit_at_ms != next->exit_at_ms;
    if (old == NULL || has_exited || child_drift(old) != child_drift(next))
        next->since_ms = state->steady_ms;
    if (old == NULL || spec_is_job(next->spec)) return;
    if (!child_is_on_probation(old, state->steady_ms)) next->rare->has_probation_ms = false;
    bool has_failed = next->rare->streak > 0 && child_new_failures(old, next) > 0;
    if (has_failed || (has_exited && next->rare->has_probation_ms))
        record_exit(next, has_failed, state->steady_ms);
}

/* ------------------------------------------------------------------ the index */

bool child_is_unconverged(const struct child_record *child, uint64_t now_ms)
{
    if (child->assigned->storage_warning != NULL || copy_has_failed(child->rare->copy_state) ||
        child_returns_to(child) != NULL)
        return true;
    return child_drift(child) != DRIFT_NONE || child_is_on_probation(child, now_ms) ||
           child_recent_incident(child, now_ms) != NULL || child->rare->failed_run != 0 ||
           schedule_is_overdue(child) || schedule_error(child) != NULL ||
           child_runs_lost_spec(child);
}

struct record_walk walk_unconverged(const struct state *state, const char *after)
{
    return child_map_walk(state->unconverged, after);
}

char *child_unenforced_limits(const struct child_record *child)
{
    GString *names = NULL;
    EACH_REPEATED (const char, limit, child->assigned, limits_in_force) {
        if (!g_str_has_suffix(limit, ":none")) continue;
        if (names == NULL) names = g_string_new(NULL);
        else g_string_append(names, ", ");
        g_string_append_len(names, limit, (gssize)strcspn(limit, ":"));
    }
    return names != NULL ? g_string_free(names, FALSE) : NULL;
}

bool child_is_impaired(const struct state *state, const struct child_record *child)
{
    if (child->node == NULL) return false;
    bool lasts = !child->rare->surge && !spec_is_job(child_assigned_spec(child));
    if (lasts && child_match_secrets(state, child, 0) != SECRETS_CURRENT) return true;
    g_autofree char *limits = child_unenforced_limits(child);
    return limits != NULL || child->assigned->replaced_file != NULL ||
           child->assigned->exceeded_limit != NULL;
}

struct record_walk walk_impaired(const struct state *state, const char *after)
{
    return child_map_walk(state->impaired, after);
}

uint64_t node_progress_ms(const struct state *state, const struct node_record *node)
{
    return state_node_slot(state, node->name)->progress_ms;
}

void drift_index(struct state *state, const struct child_record *child)
{
    if (child_is_unconverged(child, state->steady_ms))
        child_map_put(state->unconverged, child_ref(child));
    else name_set_remove(state->unconverged, child->name);
    if (child_is_impaired(state, child)) child_map_put(state->impaired, child_ref(child));
    else name_set_remove(state->impaired, child->name);
}

void drift_prune(struct state *state)
{
    if (state->steady_ms < state->pruned_ms + RECENT_MS) return;
    state->pruned_ms = state->steady_ms;
    g_autoptr(GPtrArray) children = children_collect(walk_unconverged(state, NULL));
    EACH_POINTER (const struct child_record, child, children)
        if (!child_is_unconverged(child, state->steady_ms))
            name_set_remove(state->unconverged, child->name);
}

bool child_start_is_overdue(const struct child_record *child)
{
    if (child->node == NULL || child->want_down) return false;
    return child->reported_state == CHILD(STARTING) && child->failure == FAILURE(START_TIMEOUT);
}
