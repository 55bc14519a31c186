#include "raft_fsm/child/child_requests.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/due_runs.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/state_internal.h"

static bool check_other_node(struct fit *fit, const char *from, struct fault *fault)
{
    if (fit_find(fit, from, NULL) != NULL) return true;
    return fault_set(fault, FAULT_CONFLICT, "", "no node other than '%s' can run '%s'", from,
                     fit->stored->name);
}

/* A NULL `to` stands for any node but the child's own. */
static bool check_destination(struct fit *fit, const char *to, struct fault *fault)
{
    const struct child_record *child = fit->stored;
    if (to == NULL) {
        const char *from = child_binding(child) != NULL ? child_binding(child)->node : child->node;
        return from == NULL || check_other_node(fit, from, fault);
    }
    const struct node_record *node = state_node(fit->state, to);
    if (node == NULL) return fault_set(fault, FAULT_NOT_FOUND, "/node", "node '%s' not found", to);
    if (fit_allows(fit, node)) return true;
    struct node_load load = state_node_load(fit->state, node);
    g_autofree char *why = fit_describe(fit, &load);
    return fault_set(fault, FAULT_CONFLICT, "/node", "cannot move '%s' to '%s': %s", child->name,
                     to, why);
}

static bool check_binding(const struct state *state, const struct child_record *child,
                          const char *to, struct fault *fault)
{
    const Brood__DataLocation *binding = child_binding(child);
    const char *unsaved_on = copy_has_failed(child->rare->copy_state) ? child_copy_on(child) : NULL;
    if (child->spec->saved && unsaved_on != NULL && g_strcmp0(to, unsaved_on) != 0) {
        fault_set(fault, FAULT_CONFLICT, "/rebind",
                  "'%s' has changes on '%s' that could not be saved (%.120s)", child->name,
                  unsaved_on, child->rare->save_error);
        return fault_advise(fault, ADVICE_REBIND_WITHOUT_CHANGES, child->name, NULL);
    }
    if (binding == NULL || (to != NULL && data_is_on(binding, state_node(state, to)))) return true;
    if (child->spec->saved && child_has_unsaved_files(child))
        return fault_set(fault, FAULT_CONFLICT, "/rebind",
                         "'%s' has files on '%s' that are not saved yet; it can move once it has "
                         "run there for a few seconds",
                         child->name, binding->node);
    fault_set(fault, FAULT_CONFLICT, "/rebind",
              "'%s' is bound to its data on '%s', and brood does not move data", child->name,
              binding->node);
    if (to == NULL) return fault_advise(fault, ADVICE_REBIND, child->name, NULL);
    return fault_advise(fault, ADVICE_REBIND_TO_NODE, child->name, to);
}

/* This must be possible while the node of the data is unavailable, as it usually is then. */
static bool cancels_rebind(const struct child_record *child, const Brood__ChildRequest *command)
{
    const Brood__DataLocation *binding = child_binding(child);
    return binding != NULL && binding->rebind && !command->rebind &&
           g_strcmp0(command->node, binding->node) == 0;
}

static bool check_move(const struct state *state, const struct child_record *child,
                       const Brood__ChildRequest *command, struct fault *fault)
{
    const char *to = command->node;
    if (cancels_rebind(child, command)) return true;
    if (command->rebind && child->node != NULL && node_is_gone(state_node(state, child->node))) {
        fault_set(fault, FAULT_CONFLICT, "",
                  "cannot rebind '%s': it may still be running on the lost node '%s'", child->name,
                  child->node);
        return fault_advise(fault, ADVICE_CONFIRM_DEAD_FIRST, child->node, NULL);
    }
    bool ends_wait = command->rebind &&
                     (child_awaits_data(child) || (child->spec->bound && child->no_node_fits));
    if (ends_wait && to != NULL && g_strcmp0(to, child->rare->pinned_node) == 0) return true;
    if (child->rare->pinned_node != NULL) {
        return fault_set(fault, FAULT_CONFLICT, "",
                         "cannot move '%s': the service '%s' runs one replica on each node, and "
                         "this replica belongs to '%s'",
                         child->name, child->spec->service, child->rare->pinned_node);
    }
    if (child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY && !ends_wait) {
        return fault_set(fault, FAULT_CONFLICT, "",
                         "cannot move '%s': it is temporary (restart: temporary)", child->name);
    }
    if (child->spec->rare->follows != NULL) {
        const char *node = state_target_node(state, child->spec->rare->follows);
        if (to != NULL ? g_strcmp0(to, node) != 0
                       : !sidecar_is_left_behind(state, child) && !ends_wait)
            return fault_set(fault, FAULT_CONFLICT, "",
                             "'%s' must run on the same node as '%s': move that child instead, and "
                             "both will move",
                             child->name, child->spec->rare->follows);
        to = node;
    }
    if (!command->rebind && !check_binding(state, child, to, fault)) return false;
    /* The binding has been checked, and the request overrides failed starts. */
    g_autoptr(child_scope) moved = child_copy(child);
    g_clear_pointer(&moved->rare->data, message_free);
    STRINGS_CLEAR(moved->rare, tried_nodes);
    g_auto(fit_scope) fit = fit_open(state, child, moved);
    if (command->rebind && to != NULL) g_clear_pointer(&fit.claims.homes, g_hash_table_unref);
    return check_destination(&fit, to, fault);
}

bool child_check_can_reload(const struct state *state, const struct child_record *child,
                            struct fault *fault)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    if (!spec_can_reload(spec))
        return fault_set(
            fault, FAULT_CONFLICT, "",
            "cannot reload '%s': its spec has neither reload.signal nor reload.commands",
            child->name);
    if (child->node != NULL && node_is_too_old(state_node(state, child->node), child->spec->level))
        return fault_set(fault, FAULT_CONFLICT, "", "cannot reload '%s': " REFUSAL_OLD_AGENT,
                         child->name);
    return true;
}

static bool check_reload(const struct state *state, const struct child_record *child,
                         struct fault *fault)
{
    if (!child_check_can_reload(state, child, fault)) return false;
    /* A reload may be what repairs a child that its health check has marked unready. */
    bool is_unready = child->state == BROOD__CHILD_STATE__STARTING &&
                      child->failure == BROOD__CHILD_STATUS__FAILURE__HEALTH;
    if (child->state == BROOD__CHILD_STATE__RUNNING || is_unready) return true;
    return fault_set(fault, FAULT_CONFLICT, "", "'%s' is not running: it is %s", child->name,
                     json_enum_name(&brood__child_state__descriptor, (int)child->state));
}

/* Whether the request asks for a new process with the stored spec. */
static bool starts_process(const struct child_record *child, Brood__ChildRequest__Kind kind)
{
    return kind == BROOD__CHILD_REQUEST__KIND__RESTART ||
           (child->node != NULL && kind == BROOD__CHILD_REQUEST__KIND__REPLACE_STATE) ||
           (child->node == NULL && (kind == BROOD__CHILD_REQUEST__KIND__START ||
                                    kind == BROOD__CHILD_REQUEST__KIND__TRIGGER));
}

/* A rebind away from a removed node asks to start the child without its data, so the operator need
 * not confirm a recovered spec with a second request. One that names a node may point to newer
 * data instead, and a job may already have run. */
static bool starts_afresh(const struct state *state, const struct child_record *child,
                          const Brood__ChildRequest *command)
{
    const Brood__DataLocation *binding = child_binding(child);
    return command->kind == BROOD__CHILD_REQUEST__KIND__MOVE && command->rebind &&
           command->node == NULL && !spec_is_job(child->spec) && binding != NULL &&
           state_node(state, binding->node) == NULL;
}

bool child_request_needs_worker(const struct child_record *child,
                                const Brood__ChildRequest *command)
{
    if (!child_is_asleep(child)) return false;
    switch (command->kind) {
    case BROOD__CHILD_REQUEST__KIND__SIGNAL:
    case BROOD__CHILD_REQUEST__KIND__RELOAD: return true;
    case BROOD__CHILD_REQUEST__KIND__MOVE: return !command->rebind;
    default: return false;
    }
}

bool child_request_check_asleep(const struct state *state, const struct child_record *child,
                                const Brood__ChildRequest *command, struct fault *fault)
{
    if (command->kind == BROOD__CHILD_REQUEST__KIND__RELOAD)
        return child_check_can_reload(state, child, fault);
    if (command->kind != BROOD__CHILD_REQUEST__KIND__MOVE) return true;
    if (!check_move(state, child, command, fault)) return false;
    if (command->node != NULL || child->previous_node == NULL) return true;
    g_auto(fit_scope) fit = fit_open(state, child, child);
    return check_other_node(&fit, child->previous_node, fault);
}

bool child_request_check(const struct state *state, const struct child_record *child,
                         const Brood__ChildRequest *command, struct fault *fault)
{
    if (command->kind == BROOD__CHILD_REQUEST__KIND__REMOVE)
        return check_not_managed(child, "", fault);
    if (child->removing)
        return fault_set(fault, FAULT_CONFLICT, "", "the %s '%s' is being removed",
                         child->is_worker ? "key" : "child", child->name);
    if (child_request_needs_worker(child, command))
        return fault_set(fault, FAULT_CONFLICT, "",
                         "the key '%s' has just fallen asleep; try again", child->name);
    if (child_risks_downgrade(child) && child->rare->recovery->differs &&
        starts_process(child, command->kind))
        return fault_set(fault, FAULT_CONFLICT, "", "cannot start '%s': " REASON_DOWNGRADE,
                         child->name);
    if (!check_schedule_request(child, command->kind, fault)) return false;
    switch (command->kind) {
    case BROOD__CHILD_REQUEST__KIND__MOVE: return check_move(state, child, command, fault);
    case BROOD__CHILD_REQUEST__KIND__RELOAD: return check_reload(state, child, fault);
    case BROOD__CHILD_REQUEST__KIND__SIGNAL:
        if (child->node == NULL || child->pid == 0) {
            return fault_set(fault, FAULT_CONFLICT, "", "'%s' is not running: it is %s",
                             child->name,
                             json_enum_name(&brood__child_state__descriptor, (int)child->state));
        }
        return true;
    default: return true;
    }
}

static const char *apply_start(struct state *state, const struct child_record *old,
                               struct child_record *next)
{
    next->desired = BROOD__DESIRED__DESIRED_RUNNING;
    if (old->node == NULL) {
        if (old->state == BROOD__CHILD_STATE__PENDING || old->state == BROOD__CHILD_STATE__LOST)
            return NULL;
        child_make_pending(state, next);
        return "start";
    }
    bool waits_locally = !old->want_down && old->state == BROOD__CHILD_STATE__BACKOFF;
    if (waits_locally || old->rare->given_up != NULL) { /* it starts once it has stopped */
        child_reset_restarts(state, next);
        shared_string_set(&next->reason, "start requested");
        /* A new epoch starts at once, without the rest of the wait. */
        if (waits_locally) child_want_down(state, next, -1);
        return "start";
    }
    return old->desired == BROOD__DESIRED__DESIRED_RUNNING ? NULL : "start";
}

static const char *apply_stop(struct state *state, const struct child_record *old,
                              struct child_record *next)
{
    if (old->desired == BROOD__DESIRED__DESIRED_STOPPED) return NULL;
    next->desired = BROOD__DESIRED__DESIRED_STOPPED;
    if (old->node != NULL) {
        child_plan_stop(state, next, STOP_FOR(STOP), REASON_STOPPED);
    } else if (old->state != BROOD__CHILD_STATE__COMPLETED &&
               old->state != BROOD__CHILD_STATE__FAILED) {
        child_set_idle(next, ON_CANCELLED);
        shared_string_set(&next->reason, REASON_STOPPED);
    }
    return "stop";
}

void child_begin_restart(struct state *state, struct child_record *next)
{
    child_reset_restarts(state, next);
    child_plan_stop(state, next, STOP_FOR(RESTART), "restart requested");
}

static const char *apply_restart(struct state *state, const struct child_record *old,
                                 struct child_record *next, const Brood__ChildRequest *command)
{
    if (child_is_asleep(old)) return NULL;
    if (old->node == NULL) return apply_start(state, old, next);
    next->desired = BROOD__DESIRED__DESIRED_RUNNING;
    bool may_wait = child_serves(old) && !command->force && !command->discard_state;
    if (may_wait && surge_check(state, old, SURGE_FOR_RESTART) != SURGE_SATISFIED) {
        child_stop_enter(state, next,
                         child_move_waits(next) ? child_stop(next)->phase
                                                : STOP_PHASE(RESTART_WAITS),
                         STOP_FOR(RESTART));
        child_settle(state, next);
    } else {
        child_begin_restart(state, next);
    }
    return "restart";
}

static const char *apply_move(struct state *state, const struct child_record *old,
                              struct child_record *next, const Brood__ChildRequest *command)
{
    const char *node = command->node;
    bool is_there = node != NULL && g_strcmp0(node, old->node) == 0 && !old->want_down &&
                    !state_node(state, node)->draining;
    /* A child that runs on the target node has found its data, so no rebind is needed. */
    bool has_its_data = is_there && old->state == BROOD__CHILD_STATE__RUNNING;
    bool rebinds = data_set_rebind(state, next, node, command->rebind && !has_its_data);
    if (is_there && !rebinds) {
        bool was_rebound = child_binding(old) != NULL && child_binding(old)->rebind;
        if (!child_move_waits(old) && !was_rebound) return NULL;
        child_cancel_move(state, next);
        return "move";
    }
    string_set(&next->rare->move_to, node);
    if (node != NULL) string_set(&next->rare->booked_node, NULL);
    STRINGS_CLEAR(next->rare, tried_nodes); /* the operator overrides them */
    string_set(&next->rare->avoid_node, node == NULL ? old->node : NULL);
    if (old->node != NULL && !old->want_down) child_request_move(state, old, next);
    if (rebinds && old->node == NULL && old->state == BROOD__CHILD_STATE__PENDING &&
        old->rare->turn != TURN(WAITS))
        child_set_idle(next, ON_STARTED); /* its reason is out of date */
    return rebinds ? "rebind" : "move";
}

bool child_request_apply(struct state *state, const struct child_record *old,
                         const Brood__ChildRequest *command)
{
    if (command->kind == BROOD__CHILD_REQUEST__KIND__REMOVE) {
        child_remove(state, old);
        return true;
    }
    struct child_record *next = child_copy(old);
    const char *event = NULL;
    switch (command->kind) {
    case BROOD__CHILD_REQUEST__KIND__START: event = apply_start(state, old, next); break;
    case BROOD__CHILD_REQUEST__KIND__STOP: event = apply_stop(state, old, next); break;
    case BROOD__CHILD_REQUEST__KIND__RESTART:
        event = apply_restart(state, old, next, command);
        break;
    case BROOD__CHILD_REQUEST__KIND__MOVE: event = apply_move(state, old, next, command); break;
    case BROOD__CHILD_REQUEST__KIND__SIGNAL:
        string_set(&next->assigned->signal, command->signal);
        next->assigned->signal_index = state->index;
        next->wanted_index = state->index;
        event = "signal";
        break;
    case BROOD__CHILD_REQUEST__KIND__RELOAD:
        next->assigned->reload_index = next->wanted_index = state->index;
        event = "reload";
        break;
    case BROOD__CHILD_REQUEST__KIND__REPLACE_STATE:
        child_replace_state(state, next, command->state);
        event = "state";
        break;
    case BROOD__CHILD_REQUEST__KIND__TRIGGER: event = schedule_trigger(state, next); break;
    case BROOD__CHILD_REQUEST__KIND__PAUSE: event = schedule_pause(next); break;
    case BROOD__CHILD_REQUEST__KIND__RESUME: event = schedule_resume(state, next); break;
    case BROOD__CHILD_REQUEST__KIND__DISMISS:
        next->rare->failed_run = 0;
        if (schedule_is_overdue(old)) next->rare->schedule->unmet = 0;
        event = old->rare->failed_run != 0 || schedule_is_overdue(old) ? "dismiss" : NULL;
        break;
    default: break;
    }
    bool confirms_spec = starts_process(old, command->kind) || starts_afresh(state, old, command);
    if (confirms_spec && child_is_in_doubt(next) &&
        (child_risks_downgrade(old) ? !old->rare->recovery->differs : old->node == NULL)) {
        next->rare->recovery->unconfirmed = false;
        if (event == NULL) event = "start";
    }
    bool starts = command->kind == BROOD__CHILD_REQUEST__KIND__START ||
                  command->kind == BROOD__CHILD_REQUEST__KIND__RESTART;
    if (starts && next->is_worker && !child_is_asleep(next) && !child_serves(next)) {
        worker_await_start(state, next);
        if (event == NULL) event = "start";
    }
    if (command->discard_state) {
        handoff_discard(state, next);
        event = "restart";
    }
    if (event == NULL) {
        child_unref(next);
        return false;
    }
    if (starts) run_begin_after_stop(state, next);
    child_store(state, next, event);
    return true;
}
