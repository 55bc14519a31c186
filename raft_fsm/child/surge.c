#include "raft_fsm/child/surge.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/child_requests.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/store/availability.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"

/* For g_free. */
static char *counterpart_name(const struct child_record *child)
{
    return child->rare->surge ? surge_original_name(child->name) : surge_name(child->name);
}

const struct child_record *surge_counterpart(const struct state *state,
                                             const struct child_record *child)
{
    g_autofree char *name = counterpart_name(child);
    const struct child_record *other = state_child(state, name);
    if (other == NULL || other->removing) return NULL;
    return other->rare->surge != child->rare->surge ? other : NULL;
}

bool child_starts_first(const struct state *state, const struct child_record *child)
{
    if (child->is_worker || child->rare->surge) return false;
    const struct workload *workload = state_workload_of(state, child);
    return workload != NULL && revision_starts_first(workload->wanted);
}

bool surge_is_possible(const struct child_record *child, const struct spec *spec)
{
    message_autofree Brood__ChildSpec *now = spec_unpack(child_assigned_spec(child));
    message_autofree Brood__ChildSpec *target = spec_unpack(spec);
    /* Its start would hand the directories that the two share to another user. */
    if (target->n_directories > 0 && !spec_same_user(now, target)) return false;
    return surge_obstacle(child->name, target) == NULL;
}

bool surge_name_is_taken(const struct state *state, const struct child_record *child)
{
    g_autofree char *name = surge_name(child->name);
    const struct child_record *other = state_child(state, name);
    return (other != NULL && !other->rare->surge) || state_step(state, name) != NULL;
}

void surge_create(struct state *state, const struct child_record *child,
                  const struct revision *revision)
{
    const struct revision own = {.spec = child->spec, .release = child->release};
    g_autofree char *name = surge_name(child->name);
    const struct child_record *earlier = surge_counterpart(state, child);
    if (earlier != NULL) child_remove(state, earlier);
    struct child_origin origin = {.stands_in_for = child, .pinned_node = child->rare->pinned_node};
    child_create(state, name, revision ?: &own, &origin);
}

/* --------------------------------------------------------------------- room */

static bool may_create(const struct state *state, const struct child_record *child,
                       struct fault *fault)
{
    g_autofree char *name = surge_name(child->name);
    if (surge_name_is_taken(state, child))
        return fault_set(fault, FAULT_EXISTS, "", "the name '%s' is in use", name);
    return check_child_capacity(state, name, child->spec, fault);
}

/* Adds the child's next process to `loads`. Returns false if that fits nowhere. */
static bool plan_successor(const struct state *state, const struct child_record *child,
                           const struct spec *spec, enum surge_purpose purpose, GHashTable *loads)
{
    g_autoptr(child_scope) moved = child_copy_with_spec(child, spec_ref(spec));
    g_auto(fit_scope) fit = fit_open(state, child, moved);
    if (purpose == SURGE_FOR_RESTART && fit_allows(&fit, state_node(state, child->node)))
        return true;
    fit.memory_bytes += state_sidecar_load(state, child).memory_bytes;
    const struct node_record *node = NULL;
    if (child->rare->move_to != NULL) node = state_node(state, child->rare->move_to);
    if (node == NULL || !fit_allows(&fit, node)) node = fit_find(&fit, child->node, NULL);
    if (node == NULL) return false;
    if (g_strcmp0(child_reserved_node(child), node->name) == 0)
        fit.memory_bytes -= MIN(fit.memory_bytes, child_reserved_bytes(child));
    fit_plan(&fit, node_loads_get(loads, state, node));
    return true;
}

/* A node for a new surge replica, or NULL. It must not take the child's only destination. */
static const struct node_record *find_capacity(const struct state *state,
                                               const struct child_record *child,
                                               const struct spec *spec, enum surge_purpose purpose)
{
    if (!may_create(state, child, &(struct fault){0})) return NULL;
    g_autoptr(GHashTable) loads = node_loads_new();
    if (!plan_successor(state, child, spec, purpose, loads)) return NULL;
    g_autofree char *name = surge_name(child->name);
    g_autoptr(child_scope) surge = child_record_new(name, spec_ref(spec));
    string_set(&surge->rare->pinned_node, child->rare->pinned_node);
    g_auto(fit_scope) fit = fit_open(state, surge, surge);
    return fit_find(&fit, purpose == SURGE_FOR_DRAIN_PLAN ? child->node : NULL, loads);
}

bool surge_fits_move(const struct state *state, const struct child_record *child,
                     const struct spec *spec)
{
    return find_capacity(state, child, spec, SURGE_FOR_MOVE) != NULL;
}

/* For g_free. */
static char *describe_refusal(const struct state *state, const struct child_record *child)
{
    const struct child_record *surge = surge_counterpart(state, child);
    if (surge != NULL) {
        g_autofree char *condition = child_condition(surge);
        return g_strdup_printf("its surge replica '%s' is %s", surge->name, condition);
    }
    struct fault fault;
    if (!may_create(state, child, &fault))
        return g_strconcat("its surge replica (start_first) cannot be created: ", fault.detail,
                           NULL);
    return g_strdup("there is no room for both it and its surge replica (start_first)");
}

void surge_start(struct state *state, const struct child_record *child, enum surge_purpose purpose)
{
    const struct node_record *node = find_capacity(state, child, child->spec, purpose);
    g_assert(node != NULL);
    surge_create(state, child, NULL);
    if (child_memory_demand(child) == 0 && !child->spec->apart) return;
    struct child_record *next = child_copy(surge_counterpart(state, child));
    child_book_node(next, node);
    /* Otherwise the two could exchange their nodes, so the scheduler is free to choose. */
    if (child->rare->move_to != NULL || child->rare->avoid_node != NULL ||
        state_sidecar_load(state, child).memory_bytes > 0)
        string_set(&next->rare->move_to, node->name);
    child_store(state, next, NULL);
}

/* ------------------------------------------------------------------ waiting */

/* A process on a silent node may still have clients. */
static bool may_serve(const struct state *state, const struct child_record *child)
{
    if (child->state != BROOD__CHILD_STATE__UNKNOWN) return child_serves(child);
    return child->reported_state == BROOD__CHILD_STATE__RUNNING && !child->want_down &&
           !node_is_gone(state_node(state, child->node));
}

static bool is_on_leaving_node(const struct state *state, const struct child_record *child)
{
    return child->node != NULL && state_node(state, child->node)->leaving;
}

static bool wants_surge(const struct state *state, const struct child_record *child,
                        enum surge_purpose purpose)
{
    if (!child_starts_first(state, child) || !may_serve(state, child)) return false;
    /* After a recovery, the stored spec may be older than that of the process. */
    if (child_runs_lost_spec(child) || child_risks_downgrade(child)) return false;
    if (purpose != SURGE_FOR_RESTART) {
        if (child->rare->pinned_node != NULL) return false;
        /* A sidecar has nowhere to go until its target has moved. */
        if (child->spec->rare->follows != NULL && !sidecar_is_left_behind(state, child))
            return false;
    }
    return !spec_is_job(child->spec) && surge_is_possible(child, child->spec);
}

static bool has_serving_peer(const struct state *state, const struct child_record *child)
{
    const char *service = child->spec->service;
    if (service == NULL) return false;
    size_t itself = child_is_up(child) ? 1 : 0;
    return state_peers_up(state, PEERS_OF_SERVICE, service) > itself;
}

enum surge_need surge_check(const struct state *state, const struct child_record *child,
                            enum surge_purpose purpose)
{
    if (child->rare->surge) {
        const struct child_record *original = surge_counterpart(state, child);
        bool stands_in =
            original != NULL && child_is_unavailable(original) && may_serve(state, child);
        return stands_in && purpose == SURGE_FOR_MOVE ? SURGE_AWAITED : SURGE_SATISFIED;
    }
    if (!wants_surge(state, child, purpose)) return SURGE_SATISFIED;
    const struct child_record *surge = surge_counterpart(state, child);
    if (surge == NULL) {
        if (find_capacity(state, child, child->spec, purpose) != NULL) return SURGE_MISSING;
        /* The availability budget still applies, and a full cluster can still be drained. */
        return has_serving_peer(state, child) ? SURGE_SATISFIED : SURGE_REFUSED;
    }
    const struct step *step = state_step(state, surge->name);
    if (step != NULL && step->surge == SURGE_STARTING) return SURGE_AWAITED;
    if (!child_serves(surge) || is_on_leaving_node(state, surge)) return SURGE_AWAITED;
    return SURGE_SATISFIED;
}

bool surge_is_stuck(const struct state *state, const struct child_record *counterpart)
{
    if (counterpart == NULL) return false;
    if (is_on_leaving_node(state, counterpart)) return true;
    if (child_serves(counterpart)) return false;
    if (child_start_is_overdue(counterpart)) return true;
    return counterpart->rare->streak > 0 || counterpart->state == BROOD__CHILD_STATE__BACKOFF ||
           counterpart->state == BROOD__CHILD_STATE__UNKNOWN || counterpart->unkillable ||
           child_is_unplaced(counterpart) || !child_wants_to_run(counterpart);
}

char *surge_wait_reason(const struct state *state, const struct child_record *child)
{
    const char *cause = "a move is pending";
    if (child_restart_waits(child)) cause = "a restart is pending";
    else if (state_node(state, child->node)->draining) cause = MOVE_REASON_DRAIN;
    if (child_move_is_unplaced(child) && !child_restart_waits(child)) {
        g_autofree char *refusal = describe_refusal(state, child);
        return g_strdup_printf("%s, but it keeps running because %s", cause, refusal);
    }
    g_autofree char *name = counterpart_name(child);
    return g_strdup_printf("%s; waiting for '%s' to become ready (start_first)", cause, name);
}

bool surge_prepare_shutdown(struct state *state, const char *node)
{
    bool waits = false;
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    EACH_POINTER (const struct child_record, child, children) {
        enum surge_need need = surge_check(state, child, SURGE_FOR_MOVE);
        if (need == SURGE_SATISFIED || need == SURGE_REFUSED) continue;
        if (need == SURGE_MISSING) surge_start(state, child, SURGE_FOR_MOVE);
        const struct child_record *other = surge_counterpart(state, child);
        /* A child that is stopping on another node is about to be placed again. */
        bool is_moving = child->rare->surge && other != NULL && !other->unkillable &&
                         other->state == BROOD__CHILD_STATE__STOPPING;
        if (is_moving || !surge_is_stuck(state, other)) waits = true;
    }
    return waits;
}

/* ----------------------------------------------------------------- restarts */

/* A rollout deals with the failure of its own surge replica. */
static bool is_hopeless(const struct state *state, const struct child_record *child,
                        enum surge_need need)
{
    if (need != SURGE_AWAITED) return need == SURGE_REFUSED;
    return surge_is_stuck(state, surge_counterpart(state, child)) &&
           !surge_name_is_taken(state, child);
}

bool surge_check_restart(const struct state *state, const struct child_record *child,
                         struct fault *fault)
{
    if (!child_serves(child)) return true;
    enum surge_need need = surge_check(state, child, SURGE_FOR_RESTART);
    if (!is_hopeless(state, child, need)) return true;
    g_autofree char *refusal = describe_refusal(state, child);
    fault_set(fault, FAULT_CONFLICT, "/force", "cannot restart '%s': %s", child->name, refusal);
    return fault_advise(fault, ADVICE_FORCE_STOP_FIRST, NULL, NULL);
}

/* A new process would probably fail as the surge replica did, so the old one keeps running. */
static void cancel_restart(struct state *state, const struct child_record *child)
{
    g_autofree char *why = describe_refusal(state, child);
    g_autofree char *text = g_strconcat("its restart was cancelled because ", why, NULL);
    struct child_record *next = child_copy(child);
    child_stop_enter(state, next,
                     child_move_waits(next) ? child_stop(next)->phase : STOP_PHASE(NONE),
                     STOP_FOR(MOVE));
    next->assigned->restart_cancelled_index = state->index;
    string_set(&next->assigned->restart_cancelled_reason, text);
    child_record_incident(state, next, text);
    child_settle(state, next);
    state_record_child(state, next, "restart_cancelled", text);
    child_store(state, next, "state");
}

static void advance_restart(struct state *state, const struct child_record *child)
{
    enum surge_need need = surge_check(state, child, SURGE_FOR_RESTART);
    if (need == SURGE_SATISFIED) {
        struct child_record *next = child_copy(child);
        child_begin_restart(state, next);
        run_begin_after_stop(state, next);
        child_store(state, next, "state");
    } else if (need == SURGE_MISSING) {
        surge_start(state, child, SURGE_FOR_RESTART);
    } else if (is_hopeless(state, child, need)) {
        cancel_restart(state, child);
    }
}

/* ----------------------------------------------------------------- clean-up */

static bool is_needed(const struct state *state, const struct child_record *surge)
{
    if (state_step(state, surge->name) != NULL) return true;
    const struct child_record *child = surge_counterpart(state, surge);
    if (child == NULL || child->desired != BROOD__DESIRED__DESIRED_RUNNING ||
        child->state == BROOD__CHILD_STATE__COMPLETED || !child_starts_first(state, child) ||
        !surge_is_possible(child, child->spec))
        return false;
    if (!may_serve(state, child)) {
        if (may_serve(state, surge)) return true;
        return !child_is_unplaced(child) && !surge_is_stuck(state, surge);
    }
    if (!spec_equal(child->spec, surge->spec)) return false;
    return child_restart_waits(child) || is_on_leaving_node(state, child) ||
           (child_move_surges(child) && !child_move_is_unplaced(child));
}

static void review(struct state *state, const char *name)
{
    g_autofree char *other = surge_name(name);
    const struct child_record *surge = state_child(state, other);
    if (surge != NULL && surge->rare->surge && !is_needed(state, surge)) child_remove(state, surge);
    const struct child_record *child = state_child(state, name);
    if (child != NULL && child_restart_waits(child)) advance_restart(state, child);
    waiting_moves_touch_child(state->waiting_moves, name);
    waiting_moves_touch_child(state->waiting_moves, other);
}

void surges_advance(struct state *state)
{
    if (g_tree_nnodes(state->touched_surges) == 0) return;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_TREE_KEY (const char, name, state->touched_surges)
        g_ptr_array_add(names, g_strdup(name));
    g_tree_remove_all(state->touched_surges);
    EACH_POINTER (const char, name, names)
        review(state, name);
}
