/* nodes.c — a node registers, falls silent, is lost, drained, edited or removed. */
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "lib/model/spec/constraint.h"
#include "raft_fsm/child/assignment.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/overlap.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/tokens.h"

/* ------------------------------------------------------------ registration */

/* How a registering agent relates to the one that holds the node's name. */
enum relation {
    RELATION_SUCCESSOR, /* the same agent or its replacement: it knows all that runs */
    RELATION_NONE,
    RELATION_COPY,            /* same id, but not a later start from the same data directory */
    RELATION_CLONE,           /* a later start, but on another machine */
    RELATION_CLONE_OR_REBOOT, /* a later start, but the former may have been alive after the boot */
};

static bool comes_after(const struct node_record *node,
                        const Brood__AgentRegistration *registration)
{
    if (node->registration->instance == NULL ||
        g_strcmp0(node->registration->instance, registration->instance) == 0)
        return true;
    /* False also for a delayed message from an earlier start. */
    return strings_contain(registration->former, registration->n_former,
                           node->registration->instance);
}

/* Within one boot, a lock allows one warden per data directory, and it has killed what its
 * predecessor left. After a reboot no process survives, provided that it is the same machine. */
static enum relation relation_of(const struct state *state, const struct node_record *node,
                                 const Brood__RegisterNode *command)
{
    const Brood__AgentRegistration *registration = command->registration;
    if (g_strcmp0(node->registration->id, registration->id) != 0) return RELATION_NONE;
    if (!comes_after(node, registration)) return RELATION_COPY;
    if (g_strcmp0(node->registration->boot_id, registration->boot_id) == 0)
        return RELATION_SUCCESSOR;
    bool same_machine = node->registration->machine == NULL ||
                        g_strcmp0(node->registration->machine, registration->machine) == 0;
    /* No agent renews the session that a recovery assigns. */
    bool heard = command->heard_since_boot && !state_node_is_awaited(state, node);
    if (!same_machine) return RELATION_CLONE;
    return heard ? RELATION_CLONE_OR_REBOOT : RELATION_SUCCESSOR;
}

/* A sentence about the registered agent, with a leading space; or "". */
static const char *relation_text(enum relation relation)
{
    switch (relation) {
    case RELATION_SUCCESSOR:
    case RELATION_NONE: break;
    case RELATION_COPY:
        return " That agent is a newer instance of this agent, or has a copy of this agent's data "
               "directory.";
    case RELATION_CLONE:
        return " That agent has the same id on another machine, because the data directory was "
               "copied between the machines.";
    case RELATION_CLONE_OR_REBOOT:
        return " That agent has the same id, and contacted the servers after this machine booted, "
               "so it may be running on another machine.";
    }
    return "";
}

bool check_register_node(const struct state *state, const Brood__RegisterNode *command,
                         struct apply_result *result)
{
    const struct node_record *node = state_node(state, command->name);
    /* Until the CA is replaced, a former server could issue itself another certificate. */
    if (state_machine_removal(state, command->name) == REMOVAL(REVOKED))
        return fault_set(&result->fault, FAULT_CONFLICT, "", "machine '%s' is being removed",
                         command->name);
    if (node == NULL) {
        if (state_node_count(state) < LIMIT_NODES) return true;
        return fault_set(&result->fault, FAULT_LIMIT, "",
                         "the cluster has reached the limit of %d nodes", LIMIT_NODES);
    }
    enum relation relation = relation_of(state, node, command);
    if (relation == RELATION_SUCCESSOR) return true;
    const char *path = relation == RELATION_NONE ? "/id" : "/instance";
    g_autofree char *in_use =
        g_strdup_printf("another agent is using this node name (node '%s', id %s, at %s)",
                        node->name, node->registration->id, node->registration->address);
    if (node->state == BROOD__NODE_STATE__NODE_SILENT) {
        g_autofree char *advice = advice_text(ADVICE_CONFIRM_AGENT_DEAD, node->name, NULL);
        return fault_set(&result->fault, FAULT_EXISTS, path,
                         "%s, and its lease may still be valid.%s %s", in_use,
                         relation_text(relation), advice);
    }
    if (!node_is_gone(node))
        return fault_set(&result->fault, FAULT_EXISTS, path,
                         "%s, and its lease may still be valid.%s", in_use,
                         relation_text(relation));
    if (state_node_may_run_children(state, node)) {
        g_autofree char *advice = advice_text(ADVICE_CONFIRM_DEAD_OR_RENAME, NULL, NULL);
        return fault_set(&result->fault, FAULT_EXISTS, path, "%s, and may still run children.%s %s",
                         in_use, relation_text(relation), advice);
    }
    return true;
}

static bool is_adopted(const struct state *state, const char *node, const Brood__LiveChild *live)
{
    const struct child_record *child = live->name != NULL ? state_child(state, live->name) : NULL;
    return child != NULL && g_strcmp0(child->node, node) == 0 && child->epoch == live->epoch;
}

static Brood__AgentRegistered *registration_response(const struct state *state,
                                                     const Brood__RegisterNode *command)
{
    const Brood__AgentRegistration *registration = command->registration;
    Brood__AgentRegistered *response = message_new(&brood__agent_registered__descriptor);
    MESSAGE_SET(response, session, state->index);
    MESSAGE_SET(response, index, state->index);
    MESSAGE_SET(response, lease_ms, state->lease_ms);
    MESSAGE_SET(response, kill_budget_ms, state->kill_budget_ms);
    for (size_t i = 0; i < registration->n_children; i++) {
        Brood__LiveChild *live = message_new(&brood__live_child__descriptor);
        live->name = g_strdup(registration->children[i]->name);
        MESSAGE_SET(live, epoch, registration->children[i]->epoch);
        if (is_adopted(state, command->name, live) ||
            state_stray_fate(state, command->name, live) != FATE(KILL))
            MESSAGE_APPEND(response, adopt, live);
        else if (overlap_conflicts(state, command->name, live))
            MESSAGE_APPEND(response, conflict, live);
        else MESSAGE_APPEND(response, kill, live);
    }
    if (state_node(state, command->name)->files_report != FILES_REPORT(DONE))
        MESSAGE_SET(response, wants_files, true);
    response->servers = state_server_addresses(state);
    response->n_servers = g_strv_length(response->servers);
    return response;
}

/* Records processes that survived the lease because the kernel cannot kill them. Promise 1 does not
 * hold for them. */
static void record_unkillable(struct state *state, const Brood__RegisterNode *command)
{
    EACH_REPEATED (const Brood__LiveChild, live, command->registration, children) {
        if (!live->unkillable || live->name == NULL) continue;
        g_autofree char *reason = g_strdup_printf("a process of '%s' cannot be killed", live->name);
        state_add_event(state, BROOD__EVENT__TOPIC__NODE, "unkillable", command->name,
                        BROOD__NODE_STATE__NODE_READY, -1, reason);
    }
}

/* On an unsecured server, distrust is pointless: any caller could also act as an admin. */
static bool caller_has_credentials(const struct state *state)
{
    const Brood__Caller *caller = state->caller;
    return caller != NULL && (caller->token != NULL || caller->has_certified_at);
}

/* A compromised node can invent an agent id, but cannot obtain a join token. A new certificate
 * counts only if it was issued after the node's departure, because an earlier one may be a renewal.
 */
static bool has_new_credentials(const struct state *state, const struct node_record *old)
{
    const Brood__Caller *caller = state->caller;
    if (state_node_key(state, old->name) != NULL)
        return state_node_credentials(state, old->name)->stored_ms > old->registered_ms;
    return caller->certified_at > old->certified_at &&
           caller->certified_at + LIMIT_BACKDATED_MS > state_date_of(state, old->departed_ms);
}

/* Labels, weight and a cordon decide which children, and so which secrets, a node is given. */
static void reject_claims(struct state *state, const struct node_record *old,
                          struct node_record *next)
{
    const Brood__AgentRegistration *granted = old->registration;
    message_autofree Brood__AgentRegistration *claimed = message_copy(&next->registration->base);
    next->eligible = old->eligible;
    node_set_labels(next, granted->labels, granted->n_labels);
    next->registration->weight = granted->weight;
    if (message_equal(&claimed->base, &next->registration->base)) return;
    g_autofree char *reason = advice_append("its agent's label and weight settings are ignored",
                                            ADVICE_SET_NODE, NULL, NULL);
    node_set_reason(next, reason);
    next->claims_ignored = true;
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "claims_ignored", next->name,
                    BROOD__NODE_STATE__NODE_READY, -1, reason);
}

/* After a downgrade, the agent would restart these children without the fields that it lacks. */
static void stop_newer_children(struct state *state, const char *node)
{
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    EACH_POINTER (const struct child_record, child, children) {
        if (child->want_down || !node_is_too_old(state_node(state, node), child->spec->level))
            continue;
        struct child_record *next = child_copy(child);
        child_plan_stop(state, next, STOP_FOR(PLACEMENT), REFUSAL_OLD_AGENT);
        child_store(state, next, "state");
    }
}

/* The last report may be old. A child without a process must not be `running` until the next. */
static void record_dead_children(struct state *state, const char *node,
                                 const Brood__AgentRegistration *registration)
{
    if (registration->past == NULL) return;
    g_autoptr(GHashTable) alive = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < registration->n_children; i++)
        if (is_adopted(state, node, registration->children[i]))
            g_hash_table_add(alive, registration->children[i]->name);
    for (size_t i = 0; i < registration->past->n_idle; i++)
        if (is_adopted(state, node, registration->past->idle[i]))
            g_hash_table_remove(alive, registration->past->idle[i]->name);
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    EACH_POINTER (const struct child_record, child, children) {
        if (child->reported_state != BROOD__CHILD_STATE__RUNNING ||
            g_hash_table_contains(alive, child->name))
            continue;
        struct child_record *next = child_copy(child);
        next->reported_state = BROOD__CHILD_STATE__STOPPING;
        shared_string_set(&next->reported_reason, "its process has exited");
        next->ready = false;
        next->pid = 0;
        child_settle(state, next);
        child_store(state, next, "state");
    }
}

void apply_register_node(struct state *state, const Brood__RegisterNode *command,
                         struct apply_result *result)
{
    if (!check_register_node(state, command, result)) return;
    node_adopt_key(state, command->name);
    const struct node_record *old = state_node(state, command->name);
    /* Another agent id means another machine, which inherits nothing. */
    bool is_new = old == NULL || relation_of(state, old, command) == RELATION_NONE;
    bool awaited = old != NULL && state_node_is_awaited(state, old);
    /* A node may have been compromised since it joined. So it may choose its labels only once, and
     * its report of the lost history is trusted only once after each recovery. */
    bool distrusted = old != NULL && caller_has_credentials(state);
    /* A new machine may have taken over the name in the lost history. */
    bool is_first = old == NULL || awaited || (is_new && !state_knows_all_nodes(state));
    bool trusts_past = !distrusted || is_first;
    if (trusts_past) {
        era_raise_index(state, command->registration);
        lease_parameters_adopt(state, command->registration);
    }
    if (awaited && !is_new && state->era.number > 1) state->era.taken_over = true;
    lease_parameters_mark_dead(state, command->name, false);
    result->index = state->index;
    bool rebooted =
        old != NULL && g_strcmp0(old->registration->boot_id, command->registration->boot_id) != 0;
    if (rebooted && !awaited && !node_is_gone(old) && !old->leaving)
        rollouts_record_node_loss(state, command->name);
    struct node_record *next = is_new ? node_new(command->name) : node_copy(old);
    if (is_new) next->create_index = state->index;
    file_adoption_register(state, next, command->registration, is_new);
    bool downgraded = command->registration->spec_level < next->registration->spec_level;
    bool joins = old == NULL || rebooted || node_is_gone(old);
    if (next->state == BROOD__NODE_STATE__NODE_LOST)
        penalties_record_losses(next, 0, state->steady_ms);
    node_copy_registration(next, command->registration);
    next->state = BROOD__NODE_STATE__NODE_READY;
    next->leaving = command->registration->shutting_down;
    next->awaits_surge = false;
    node_set_reason(next, "");
    if (distrusted && !(is_new && has_new_credentials(state, old))) reject_claims(state, old, next);
    record_unkillable(state, command);
    next->session = state->index;
    if (state->caller != NULL) next->certified_at = state->caller->certified_at;
    next->registered_ms = state->steady_ms;
    result->created = old == NULL;
    result->changed = true;
    state_store_node(state, next, old == NULL ? "created" : "registered");
    state_node_slot(state, command->name)->report_sequence = 0;
    if (joins) {
        g_ptr_array_set_size(state_node_slot(state, command->name)->penalties, 0);
        if (!node_is_avoided(next)) rebalance_on_join(state);
    }
    if (rebooted && !awaited)
        node_unassign_children(state, command->name, UNASSIGN_NODE_GONE, true);
    era_adopt_processes(state, command->name, command->registration, is_first);
    if (awaited) sidecars_record_return(state, command->name);
    if (awaited) era_reconcile_children(state, command->name, command->registration, rebooted);
    record_dead_children(state, command->name, command->registration);
    overlaps_end(state, command->name, command->registration->children,
                 rebooted ? 0 : command->registration->n_children);
    node_settle_children(state, command->name, false);
    if (downgraded) stop_newer_children(state, command->name);
    result->node = node_ref(state_node(state, command->name));
    result->registered = registration_response(state, command);
    if (trusts_past)
        era_record_kills(state, command->name, command->registration, result->registered);
    copies_review_moves(state, command->name);
}

/* ----------------------------------------------------------------- changes */

/* A stray cannot be started elsewhere, and the node is not empty while it runs. */
static bool check_no_strays(const struct state *state, const char *node, struct fault *fault)
{
    g_autoptr(GPtrArray) strays = state_strays(state, NULL, node);
    EACH_POINTER (const Brood__Stray, stray, strays) {
        if (stray->fate == FATE(KILL)) continue;
        fault_set(fault, FAULT_CONFLICT, "",
                  "cannot drain node '%s' while it runs the unexpected process '%s'", node,
                  stray->name);
        return fault_advise(fault, ADVICE_SEE_STATUS, NULL, NULL);
    }
    return true;
}

/* A patch may repeat these labels, so that a client can send back what it has read. */
static bool check_automatic_labels(const struct node_record *node, const Brood__NodePatch *patch,
                                   struct fault *fault)
{
    if (patch == NULL) return true;
    EACH_REPEATED (const Brood__StringEntry, label, patch, labels) {
        if (!label_is_automatic(label->key)) continue;
        bool is_repeated = false;
        EACH_REPEATED (const Brood__StringEntry, present, node->registration, labels)
            is_repeated |= message_equal(&present->base, &label->base);
        if (is_repeated) continue;
        g_autofree char *field = g_strconcat("/labels/", label->key, NULL);
        return fault_set(fault, FAULT_INVALID, field,
                         "the label '%s' is set by brood and cannot be changed", label->key);
    }
    return true;
}

bool check_node_is_dispensable(const struct state *state, const char *node, struct fault *fault)
{
    g_autofree char *data = claims_describe_node(state, node);
    if (data == NULL) return true;
    fault_set(fault, FAULT_CONFLICT, "/abandon_data",
              "cannot remove '%s', which has the only copy of some files (%.200s)", node, data);
    return fault_advise(fault, ADVICE_ABANDON_DATA, NULL, NULL);
}

bool check_node_change(const struct state *state, const Brood__NodeChange *command,
                       struct apply_result *result)
{
    const struct node_record *node = state_node(state, command->name);
    if (node == NULL) {
        /* It has joined after the copy from which the state was recovered. */
        if (command->kind == BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD &&
            lease_parameters_await_witness(state, command->name))
            return true;
        return fault_set(&result->fault, FAULT_NOT_FOUND, "", "node '%s' not found", command->name);
    }
    result->node = node_ref(node);
    if (command->has_session && command->session != node->session) {
        return fault_set(&result->fault, FAULT_CONFLICT, "", "node '%s' has registered again",
                         node->name);
    }
    if (!check_condition(command->condition, node->modify_index, &result->fault)) return false;
    bool gone = node_is_gone(node);
    switch (command->kind) {
    case BROOD__NODE_CHANGE__KIND__PATCH:
        return check_automatic_labels(node, command->patch, &result->fault);
    case BROOD__NODE_CHANGE__KIND__DRAIN: return check_no_strays(state, node->name, &result->fault);
    case BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD:
        if (!gone && node->state != BROOD__NODE_STATE__NODE_SILENT) {
            return fault_set(&result->fault, FAULT_CONFLICT, "",
                             "cannot confirm that node '%s' is dead: it is %s, not silent or lost",
                             node->name, state_node_state_name(state, node));
        }
        return true;
    case BROOD__NODE_CHANGE__KIND__REMOVE_NODE:
        if (!gone) {
            return fault_set(&result->fault, FAULT_CONFLICT, "",
                             "cannot remove node '%s', which is %s: a node must be lost or have "
                             "left, and must have no children",
                             node->name, state_node_state_name(state, node));
        }
        if (state_node_may_run_children(state, node)) {
            fault_set(&result->fault, FAULT_CONFLICT, "",
                      "cannot remove node '%s', which may still run children", node->name);
            return fault_advise(&result->fault, ADVICE_CONFIRM_DEAD_FIRST, node->name, NULL);
        }
        return command->abandon_data ||
               check_node_is_dispensable(state, node->name, &result->fault);
    default: return true;
    }
}

static void node_set_state(struct state *state, struct node_record *next, Brood__NodeState to,
                           const char *reason)
{
    bool newly_lost = to == BROOD__NODE_STATE__NODE_LOST && next->state != to;
    if (newly_lost && !next->leaving) rollouts_record_node_loss(state, next->name);
    next->state = to;
    node_set_reason(next, reason);
    state_store_node(state, next, "state");
    if (to == BROOD__NODE_STATE__NODE_LOST) rebalance_on_leave(state);
    node_settle_children(state, next->name, newly_lost);
}

/* A confirmation overrides the lease and the policy `hold`, so its event records who gave it. */
static char *describe_confirmation(const Brood__ConfirmDeadRequest *confirmed)
{
    const char *by = confirmed != NULL && confirmed->by != NULL ? confirmed->by : "an operator";
    const char *how = confirmed != NULL && confirmed->reason != NULL ? confirmed->reason : "";
    return g_strdup_printf("%s has confirmed that it is dead%s%s", by, how[0] != '\0' ? ": " : "",
                           how);
}

static void node_confirm_dead(struct state *state, const Brood__ConfirmDeadRequest *confirmed,
                              struct node_record *next)
{
    g_autofree char *reason = describe_confirmation(confirmed);
    g_autofree char *name = g_strdup(next->name);
    next->session = state->index; /* ends the old session */
    if (next->files_report == FILES_REPORT(AWAITED)) next->files_report = FILES_REPORT(LATE);
    node_set_state(state, next, BROOD__NODE_STATE__NODE_LOST, reason);
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "confirmed_dead", name,
                    BROOD__NODE_STATE__NODE_LOST, -1, reason);
    node_unassign_children(state, name, UNASSIGN_NODE_GONE, true);
    overlaps_end(state, name, NULL, 0);
    state_end_strays(state, name);
}

static void node_lose(struct state *state, const Brood__NodeChange *command,
                      struct node_record *next)
{
    /* An agent that is lost while it is connected registers again at once, with the same fault. */
    uint32_t losses = command->reason != NULL ? FLAPPING_LOSSES : 1;
    if (!command->widespread) penalties_record_losses(next, losses, state->steady_ms);
    node_set_state(state, next, BROOD__NODE_STATE__NODE_LOST,
                   command->reason != NULL ? command->reason : "its lease expired");
    node_unassign_children(state, command->name, UNASSIGN_NODE_LOST, false);
}

static void set_condition(struct state *state, struct node_record *next,
                          Brood__Machine__Condition condition)
{
    next->condition = condition;
    if (!node_is_avoided(next) && !node_is_gone(next)) rebalance_on_join(state);
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "condition", next->name, (int)next->state,
                    (int)next->state, node_is_avoided(next) ? machine_describe(condition) : "none");
}

/* Cordons or uncordons the node, and stores it. */
static void node_set_eligible(struct state *state, struct node_record *next, bool eligible)
{
    next->eligible = eligible;
    if (eligible) machine_cancel_drain(state, next->name);
    /* The operator overrides what was inferred, but not what the agent has measured. */
    if (next->condition >= MACHINE(UNRELIABLE)) set_condition(state, next, MACHINE(NONE));
    next->losses = 0;
    next->lost_at_ms = 0;
    g_ptr_array_set_size(state_node_slot(state, next->name)->penalties, 0);
    if (eligible && next->draining) node_end_drain(state, next);
    else state_store_node(state, next, "updated");
}

static void node_patch(struct state *state, const Brood__NodeChange *command,
                       struct node_record *next)
{
    const Brood__NodePatch *patch = command->patch;
    if (patch != NULL && (patch->n_labels > 0 || command->clears_labels))
        node_set_labels(next, patch->labels, patch->n_labels);
    if (patch != NULL && patch->has_weight)
        MESSAGE_SET(next->registration, weight, CLAMP(patch->weight, 1, LIMIT_NODE_WEIGHT));
    if (next->claims_ignored) node_set_reason(next, "");
    if (patch != NULL && patch->has_eligible) node_set_eligible(state, next, patch->eligible);
    else state_store_node(state, next, "updated");
}

static bool has_no_effect(const struct node_record *node, Brood__NodeChange__Kind kind)
{
    switch (kind) {
    case BROOD__NODE_CHANGE__KIND__SET_CONDITION:
    case BROOD__NODE_CHANGE__KIND__SILENT: return node->state != BROOD__NODE_STATE__NODE_READY;
    case BROOD__NODE_CHANGE__KIND__HEARD: return node->state != BROOD__NODE_STATE__NODE_SILENT;
    case BROOD__NODE_CHANGE__KIND__LOST: return node_is_gone(node);
    case BROOD__NODE_CHANGE__KIND__DRAIN_DUE: return node->drain_until_ms == 0;
    default: return false;
    }
}

void node_remove(struct state *state, const char *name)
{
    overlaps_end(state, name, NULL, 0);
    state_end_strays(state, name);
    node_forget_key(state, name);
    state_remove_node(state, name);
    copies_abandon_node(state, name);
}

void apply_node_change(struct state *state, const Brood__NodeChange *command,
                       struct apply_result *result)
{
    if (!check_node_change(state, command, result)) return;
    if (result->node != NULL && has_no_effect(result->node, command->kind)) return;
    result->changed = true;
    if (command->kind == BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD)
        lease_parameters_mark_dead(state, command->name, true);
    if (result->node == NULL) { /* a witness that only the lease parameters know */
        g_autofree char *reason = describe_confirmation(command->confirmed);
        state_add_event(state, BROOD__EVENT__TOPIC__NODE, "confirmed_dead", command->name,
                        BROOD__NODE_STATE__NODE_LOST, -1, reason);
        return;
    }
    if (command->kind == BROOD__NODE_CHANGE__KIND__REMOVE_NODE) {
        node_remove(state, command->name);
        return;
    }
    if (command->kind == BROOD__NODE_CHANGE__KIND__DRAIN_DUE) {
        drain_children(state, command->name, false);
        return;
    }
    struct node_record *next = node_copy(result->node);
    switch (command->kind) {
    case BROOD__NODE_CHANGE__KIND__SILENT:
        node_set_state(state, next, BROOD__NODE_STATE__NODE_SILENT,
                       command->reason != NULL ? command->reason
                                               : "its agent has stopped renewing its lease");
        break;
    case BROOD__NODE_CHANGE__KIND__HEARD:
        node_set_state(state, next, BROOD__NODE_STATE__NODE_READY, "");
        break;
    case BROOD__NODE_CHANGE__KIND__LOST: node_lose(state, command, next); break;
    case BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD:
        node_confirm_dead(state, command->confirmed, next);
        break;
    case BROOD__NODE_CHANGE__KIND__DRAIN: node_drain(state, command, next); break;
    case BROOD__NODE_CHANGE__KIND__UNCORDON: node_set_eligible(state, next, true); break;
    case BROOD__NODE_CHANGE__KIND__SET_CONDITION:
        set_condition(state, next, command->node_condition);
        state_store_node(state, next, NULL);
        break;
    default: node_patch(state, command, next); break;
    }
    copies_review_moves(state, command->name);
    node_unref(result->node);
    result->node = node_ref(state_node(state, command->name));
}
