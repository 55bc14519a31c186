#include "controlplane/decide/convergence.h"
#include "lib/model/restart_policy.h"

#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/stop_settings.h"

#define UNLIMITED (INT64_MAX / 2) /* leaves room for additions */
#define FIRST_RESPONSE_MS 1000

static int64_t hooks_ms(Brood__Hook *const *hooks, size_t count)
{
    int64_t total_ms = 0;
    for (size_t i = 0; i < count; i++)
        total_ms += hooks[i]->timeout_ms;
    return total_ms;
}

/* The sum of the limits that the spec sets for this phase of the child's life. */
static int64_t specified_ms(const struct child_record *child, enum drift difference)
{
    message_autofree Brood__ChildSpec *spec = child_unpack_stop_spec(child);
    Brood__Hooks hooks = spec->hooks != NULL ? *spec->hooks : (Brood__Hooks)BROOD__HOOKS__INIT;
    Brood__Ready ready = spec->ready != NULL ? *spec->ready : (Brood__Ready)BROOD__READY__INIT;
    int64_t handoff_ms = spec->channel ? 2 * spec->handoff_timeout_ms : 0;
    switch (difference) {
    case DRIFT_WORKING: return spec->time_limit_ms;
    case DRIFT_PAUSED: return CONVERGENCE_UNSPECIFIED_MS + (int64_t)restart_longest_delay_ms(spec);
    case DRIFT_STOPPING:
        return spec_stop_wait_ms(spec) + handoff_ms +
               hooks_ms(hooks.after_stop, hooks.n_after_stop) +
               (spec->shutdown_ms < 0 ? UNLIMITED : spec->shutdown_ms);
    default:
        return (spec_has_downloads(spec) ? CONVERGENCE_UNSPECIFIED_MS : 0) +
               spec_ready_timeout_ms(spec) + ready.stable_ms + handoff_ms +
               hooks_ms(hooks.before_start, hooks.n_before_start) +
               hooks_ms(hooks.after_start, hooks.n_after_start);
    }
}

/* A sidecar has no node while its target is on its way to one. */
static int64_t unplaced_ms(const struct state *state, const struct child_record *child)
{
    if (child->node != NULL || child->spec->rare->follows == NULL) return 0;
    enum drift ahead = DRIFT_UNPLACED;
    for (unsigned i = 0; i < LIMIT_FOLLOW_CHAIN && ahead == DRIFT_UNPLACED; i++) {
        child = child->spec->rare->follows != NULL ? state_child(state, child->spec->rare->follows)
                                                   : NULL;
        ahead = child != NULL ? child_drift(child) : DRIFT_NONE;
    }
    bool is_on_its_way =
        ahead == DRIFT_STARTING || ahead == DRIFT_STOPPING || ahead == DRIFT_QUEUED;
    return is_on_its_way ? UNLIMITED : CONVERGENCE_GRACE_MS;
}

/* There is no time for a difference that brood cannot close. There is no limit while the child
 * waits for something that has a limit of its own: another child or a rollout. */
static int64_t allowed_ms(const struct state *state, const struct child_record *child,
                          enum drift difference)
{
    switch (difference) {
    case DRIFT_NONE:
    case DRIFT_QUEUED: return UNLIMITED;
    case DRIFT_UNKNOWN:
    case DRIFT_FAILING: return 0;
    case DRIFT_UNPLACED: return unplaced_ms(state, child);
    case DRIFT_ABSENT: return state_service_of(state, child)->stopped ? UNLIMITED : 0;
    case DRIFT_OUTDATED:
        if (child->prefetch != NULL && child->prefetch->error != NULL) return 0;
        if (state_step(state, child->name) != NULL) return UNLIMITED;
        return child->prefetch != NULL ? CONVERGENCE_UNSPECIFIED_MS : CONVERGENCE_GRACE_MS;
    case DRIFT_MISPLACED:
        return CONVERGENCE_GRACE_MS +
               MAX(0, (int64_t)(state_node(state, child->node)->drain_until_ms - child->since_ms));
    default:
        if (child->unkillable || (child->node == NULL && !state_may_place(state, child, NULL, 0)))
            return 0;
        return specified_ms(child, difference) + CONVERGENCE_GRACE_MS;
    }
}

enum drift convergence_of_child(const struct state *state, const struct child_record *child,
                                uint64_t now_ms)
{
    enum drift difference = child_drift(child);
    if (difference != DRIFT_UNKNOWN && child_is_on_probation(child, now_ms)) return DRIFT_FAILING;
    int64_t age_ms = (int64_t)(now_ms - MIN(now_ms, child->since_ms));
    return age_ms >= allowed_ms(state, child, difference) ? difference : DRIFT_NONE;
}

bool convergence_is_delayed(const struct state *state, const struct child_record *child,
                            uint64_t now_ms)
{
    enum drift difference = child_drift(child);
    bool waits =
        difference == DRIFT_QUEUED || difference == DRIFT_STOPPING || difference == DRIFT_UNPLACED;
    return waits && now_ms >= child->since_ms + CONVERGENCE_DELAY_MS &&
           allowed_ms(state, child, difference) >= UNLIMITED;
}

/* One of the service's replicas, if all of them are on the same node; otherwise NULL. */
static const struct child_record *find_unspread(const struct state *state, const char *service)
{
    const struct child_record *last = NULL;
    EACH_CHILD (replica, walk_replicas(state, service, NULL)) {
        if (replica->node == NULL || (last != NULL && !g_str_equal(last->node, replica->node)))
            return NULL;
        last = replica;
    }
    return last;
}

/* A paused rollout creates nothing. It may withhold only the replicas that it adds to the count. */
static bool lacks_accepted_replica(const struct state *state, const struct workload *service,
                                   const struct change *change)
{
    const struct change *operation = state_change_in(state, LAYER_OPERATION, service->name);
    if ((operation ?: change)->rollout->head->state != ROLLOUT(PAUSED)) return false;
    if (service->stopped || spec_is_job(service->wanted->spec)) return false;
    int32_t accepted = MIN(revision_count(change->from), revision_count(change->to));
    return accepted > 0 && state_service_counts(state, service).replicas < (uint32_t)accepted;
}

/* A running rollout has its own deadline. Without one, nothing creates or replaces a replica. */
enum service_drift convergence_of_service(const struct state *state, const struct workload *service)
{
    const struct change *change = state_change(state, service->name);
    if (change != NULL && lacks_accepted_replica(state, service, change)) return SERVICE_INCOMPLETE;
    if (change != NULL || g_atomic_int_get(&service->converged)) return SERVICE_CONVERGED;
    struct service_counts counts = state_service_counts(state, service);
    if (counts.outdated + counts.surplus > 0) return SERVICE_MIXED;
    bool serves = !service->stopped && !spec_is_job(service->wanted->spec);
    bool lacks_replica =
        counts.replicas < counts.count && service->wanted->spec->rare->retain_ms < 0;
    if (serves &&
        (lacks_replica || (service->wanted->count == COUNT_PER_NODE && counts.count == 0)))
        return SERVICE_INCOMPLETE;
    const struct child_record *replica =
        serves && service->wanted->count > 1 ? find_unspread(state, service->name) : NULL;
    if (replica != NULL) { /* not cached, because it depends on the other nodes */
        g_auto(fit_scope) fit = fit_open(state, replica, replica);
        return fit_find(&fit, replica->node, NULL) != NULL ? SERVICE_ON_ONE_NODE
                                                           : SERVICE_CONVERGED;
    }
    service_set_converged(service, true);
    return SERVICE_CONVERGED;
}

void log_progress_update(struct log_progress *log, bool reachable, uint64_t stored, uint64_t last,
                         uint64_t now_ms)
{
    if (!reachable) log->missed = last;
    if (!reachable || stored >= last || stored != log->stored) log->advanced_ms = now_ms;
    log->stored = stored;
    /* A new leader does not know what a follower has stored until that acknowledges an entry. */
    bool is_known = stored > 0 || !reachable || now_ms - log->advanced_ms >= FIRST_RESPONSE_MS;
    if (is_known) log->catching_up = stored < log->missed;
}

enum drift convergence_of_node(const struct state *state, const struct node_record *node,
                               uint64_t now_ms)
{
    if (node->state == BROOD__NODE_STATE__NODE_SILENT) return DRIFT_UNKNOWN;
    if (node->state == BROOD__NODE_STATE__NODE_LOST) return DRIFT_FAILING;
    bool drains = node->draining && state_node_child_count(state, node->name) > 0;
    if (node_is_gone(node) || (!node->leaving && !drains)) return DRIFT_NONE;
    uint64_t since_ms = MAX(node_progress_ms(state, node), drains ? node->drain_until_ms : 0);
    int64_t late_ms = (int64_t)now_ms - (int64_t)since_ms - CONVERGENCE_UNSPECIFIED_MS;
    /* A child may have to finish its work or fall asleep, wait for a peer to start, and stop. */
    EACH_CHILD (child, walk_assigned(state, node->name, 0))
        if (late_ms < specified_ms(child, DRIFT_WORKING) + child->spec->rare->wait_for_sleep_ms +
                          specified_ms(child, DRIFT_STARTING) + specified_ms(child, DRIFT_STOPPING))
            return DRIFT_NONE;
    return late_ms < 0 ? DRIFT_NONE : DRIFT_STOPPING;
}

const char *convergence_of_server(const Brood__ServerRecord *server, bool votes,
                                  uint64_t stalled_ms, uint64_t now_ms)
{
    if (stalled_ms >= CONVERGENCE_GRACE_MS) return "has not stored the newest log entries";
    if (now_ms < server->changed_ms + CONVERGENCE_UNSPECIFIED_MS) return NULL;
    if (server->leaving) return "has not left the cluster";
    return votes ? NULL : "has not become a voter";
}
