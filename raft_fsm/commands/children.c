/* children.c — an operator's requests for a child: put, start, stop, restart, move, signal,
 * remove. */
#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/commands/apply_internal.h"
#include "raft_fsm/data_locations.h"
#include "raft_fsm/deployments/rollout.h"
#include "raft_fsm/runs.h"
#include "raft_fsm/services/services_internal.h"
#include <string.h>

/* ------------------------------------------------------------ shared steps */

void child_settle(const struct state *state, struct child_record *next)
{
    g_assert(next->node != NULL);
    const struct node_record *node = state_node(state, next->node);
    if (node->state == BROOD__NODE_STATE__NODE_SILENT ||
        node->state == BROOD__NODE_STATE__NODE_LOST) {
        const char *what =
            node->state == BROOD__NODE_STATE__NODE_SILENT
                ? "silent, so it is unknown whether the child is still running"
            : next->held ? "lost; the child is held there until it is confirmed to have stopped"
                         : "lost";
        g_autofree char *reason = g_strdup_printf("its node '%s' is %s", node->name, what);
        next->state = BROOD__CHILD_STATE__UNKNOWN;
        shared_string_set(&next->reason, reason);
        return;
    }
    if (next->want_down) {
        /* Keep the reason for the stop, unless the node's silence has overwritten it. */
        if (next->state == BROOD__CHILD_STATE__UNKNOWN)
            shared_string_set(&next->reason, "stop requested while its node was silent");
        next->state = BROOD__CHILD_STATE__STOPPING;
        if (next->unkillable) shared_string_set(&next->reason, next->reported_reason);
        return;
    }
    if (node->leaving) {
        g_autofree char *reason = g_strdup_printf("its node '%s' is shutting down", node->name);
        next->state = BROOD__CHILD_STATE__STOPPING;
        shared_string_set(&next->reason, next->unkillable ? next->reported_reason : reason);
        return;
    }
    next->state = next->reported_state;
    shared_string_set(&next->reason, next->reported_reason);
    if (next->prefetch != NULL) {
        g_autofree char *reason = prefetch_reason(next);
        shared_string_set(&next->reason, reason);
    } else if (next->rare->move_waits && child_is_left_to_finish(next)) {
        shared_string_set(&next->reason, MOVE_REASON_DRAIN ", but the job is allowed to finish");
    } else if (next->state == BROOD__CHILD_STATE__RUNNING && next->rare->move_waits_for != NULL) {
        g_autofree char *reason = move_wait_reason(state, next);
        shared_string_set(&next->reason, reason);
    } else if (next->state == BROOD__CHILD_STATE__RUNNING && next->reason[0] == '\0') {
        g_autofree char *overlap = overlap_reason(next);
        shared_string_set(&next->reason, overlap != NULL                 ? overlap
                                         : next->rare->misplaced != NULL ? next->rare->misplaced
                                                                         : "");
    }
}

void child_want_down(struct state *state, struct child_record *next, int64_t stop_within_ms)
{
    handoff_give_up(state, next, "it was stopped before it responded to the hand-off request");
    child_set_prefetch(next, NULL);
    child_end_move_wait(next);
    next->want_down = true;
    next->wanted_index = state->revision;
    /* The deadline of a drain bounds every stop on its node, whatever has caused the stop. */
    int64_t left_ms = drain_left_ms(state, state_node(state, next->node));
    if (left_ms >= 0 && (stop_within_ms < 0 || left_ms < stop_within_ms)) stop_within_ms = left_ms;
    if (stop_within_ms >= 0) {
        next->rare->stop_within_ms = next->rare->stop_within_ms < 0
                                         ? stop_within_ms
                                         : MIN(next->rare->stop_within_ms, stop_within_ms);
    }
    child_settle(state, next);
}

void child_set_idle(struct child_record *next, Brood__ChildState idle)
{
    next->state = idle;
    next->no_node_fits = false;
    shared_string_set(&next->reason, "");
    next->rare->not_before_ms = 0;
    next->rare->restart_at_ms = 0;
    next->rare->exhausted = 0;
    next->rare->ended_at_ms = 0;
    next->failure = BROOD__CHILD_STATUS__FAILURE__NONE;
    string_set(&next->rare->avoid_node, NULL);
    STRINGS_CLEAR(next->rare, tried_nodes);
}

/* Makes the child ready to be placed. */
static void child_make_pending(struct state *state, struct child_record *next)
{
    child_set_idle(next, BROOD__CHILD_STATE__PENDING);
    child_reset_restarts(state, next);
}

void child_remove(struct state *state, const struct child_record *child)
{
    if (child->node == NULL) {
        state_remove_child(state, child->name);
        return;
    }
    if (child->removing) return;
    struct child_record *next = child_copy(child);
    next->removing = true;
    next->desired = BROOD__DESIRED__DESIRED_STOPPED;
    shared_string_set(&next->reason, "it is being removed");
    child_want_down(state, next, -1);
    state_store_child(state, next, "removing");
}

/* ------------------------------------------------------------------- specs */

bool check_cluster_room(const struct state *state, size_t count, const char *field,
                        struct fault *fault)
{
    size_t total = state_child_count(state) + count;
    return count == 0 || total <= LIMIT_CHILDREN ||
           fault_set(fault, FAULT_LIMIT, field,
                     "the cluster would have %zu children, which exceeds the limit of %d", total,
                     LIMIT_CHILDREN);
}

bool check_child_room(const struct state *state, const char *name, const struct spec *spec,
                      struct fault *fault)
{
    struct room_request room = {.supervisor = spec->supervisor, .field = ""};
    if (!check_supervisor_room(state, &room, fault)) return false;
    if (state_child(state, name) != NULL) return true;
    /* The service of that name is the one that this child replaces. */
    bool replaces_service = state_change(state, name) != NULL && state_service(state, name) != NULL;
    return check_cluster_room(state, 1, "", fault) &&
           (replaces_service || check_name_free(state, name, "", fault));
}

/* A run that has no node yet may be replaced by one with a corrected spec. So may that of a
 * transient child, which is restarted for a new spec like any other. */
static bool check_no_run(const struct child_record *old, const Brood__ChildSpec *spec,
                         struct fault *fault)
{
    const Brood__Run *run = child_current_run(old);
    if (run == NULL) return true;
    message_autofree Brood__ChildSpec *before = child_unpack_spec(old, old->spec, NULL);
    bool is_replaced =
        old->node == NULL ? !run->has_due_at : !spec_is_job(child_assigned_spec(old));
    if (is_replaced && child_queued_run(old) == NULL && spec_needs_restart(before, spec))
        return true;
    return fault_set(fault, FAULT_CONFLICT, "",
                     "run %" G_GUINT64_FORMAT
                     " of '%s' is still in progress; no new run was started",
                     run->number, old->name);
}

static bool may_put(const struct state *state, const Brood__PutChild *command,
                    struct apply_result *result)
{
    const Brood__ChildSpec *spec = command->spec;
    const struct child_record *old = state_child(state, spec->name);
    struct fault *fault = &result->fault;
    bool creates = old == NULL || old->removing;
    if (old != NULL) result->child = child_ref(old);
    if (!creates && command->create_only)
        return fault_set(fault, FAULT_EXISTS, "/name", "child '%s' already exists", old->name);
    if (!check_condition(command->condition, old != NULL ? old->modify_index : 0, fault) ||
        !check_not_managed(old, "", fault))
        return false;
    if (command->begins_run && spec->restart == BROOD__RESTART_POLICY__PERMANENT)
        return fault_set(fault, FAULT_INVALID, "/restart",
                         "cannot start a run of a permanent child: set 'restart' to 'temporary'");
    if (command->begins_run && !creates && !check_no_run(old, spec, fault)) return false;
    if (command->begins_run && spec->schedule != NULL)
        return fault_set(fault, FAULT_INVALID, "/schedule",
                         "this request does not accept a job with a schedule: create the job with "
                         "PUT, then start it with /trigger");
    if (spec->service != NULL)
        return fault_set(
            fault, FAULT_INVALID, "/service",
            "this field is set by the servers; to create a service, set 'count' in a manifest");
    struct room_request room = {.supervisor = spec->supervisor,
                                .joining = old == NULL ||
                                           strcmp(old->spec->supervisor, spec->supervisor) != 0,
                                .field = "/supervisor"};
    if ((creates && !check_name_free(state, spec->name, "/name", fault)) ||
        !check_blobs_exist(state, spec, NULL, fault) ||
        !check_targets(state, &command->spec, 1, "/placement/same_node_as", fault) ||
        ((creates || room.joining > 0) && !check_supervisor_room(state, &room, fault)) ||
        !check_cluster_room(state, old == NULL, "", fault))
        return false;
    result->created = creates;
    return true;
}

bool check_put_child(const struct state *state, const Brood__PutChild *command,
                     struct apply_result *result)
{
    if (!may_put(state, command, result)) return false;
    result->plan = g_ptr_array_new_with_free_func(message_free);
    plan_puts(state, (Brood__ChildSpec *const *)&command->spec, 1, result->plan);
    plan_add_warnings(state, &command->spec, 1, NULL, result->plan);
    return true;
}

/* `next` has its new spec. A spec from a deployment is not yet known to run well. */
static void begin_generation(const struct state *state, struct child_record *next,
                             struct history *history)
{
    uint64_t deployment = state->deployments->acting;
    const struct service_record *service = state_service_of(state, next);
    const struct change *change = history != NULL ? state_change(state, next->name) : NULL;
    history_unref(next->lineage.history);
    next->generation += 1;
    next->lineage = (struct lineage){.history = history,
                                     .at_ms = state->at_ms,
                                     .deployment = deployment,
                                     .ran_well = deployment == 0 && service == NULL};
    if (change != NULL && change->target == next->spec && change->returns_to < next->generation)
        next->lineage.returns_to = (uint32_t)change->returns_to;
    if (service != NULL) child_set_revision(next, service->revision);
}

/* Takes ownership of `spec`. */
static void replace_spec(const struct state *state, struct child_record *next, struct spec *spec)
{
    if (strcmp(next->spec->supervisor, spec->supervisor) != 0 ||
        next->spec->scheduled != spec->scheduled) {
        next->rare->turn = TURN(NONE); /* it no longer restarts with its former siblings */
        next->rare->stopped_by_supervisor = false;
    }
    if (next->node != NULL && next->spec->partition == BROOD__PARTITION_POLICY__OVERLAP &&
        spec->partition != BROOD__PARTITION_POLICY__OVERLAP) {
        next->held = true; /* the old process outlives the lease, and may no longer overlap */
    }
    spec_unref(next->spec);
    next->spec = spec;
    next->ordered = child_is_ordered_by(next, state_supervisor(state, spec->supervisor));
}

/* The new child takes over the assignment that is ending, so the name cannot run twice. It inherits
 * nothing else, except for the location of its data. */
static struct child_record *successor_of(struct state *state, const struct child_record *removed,
                                         struct spec *spec)
{
    struct child_record *next = child_copy(removed);
    replace_spec(state, next, spec);
    next->removing = next->has_run = false;
    next->restarts = 0;
    next->wanted_index = state->revision;
    next->rare->order_index = 0;
    STRINGS_CLEAR(next->rare, joined);
    STRINGS_CLEAR(next->rare, kept_folders);
    runs_clear(next);
    g_clear_pointer(&next->rare->schedule, message_free);
    child_set_handoff_state(next, NULL, 0);
    if (next->rare->data != NULL) next->rare->data->rebind = false;
    child_reset_restarts(state, next);
    penalties_forget(state, next->name);
    shared_string_set(&next->reason, "waiting for the removed child of the same name to stop");
    return next;
}

void child_create(struct state *state, const char *name, struct spec *spec,
                  const struct child_origin *origin)
{
    const struct child_record *removed = state_child(state, name), *live = origin->stands_in_for;
    g_assert(removed == NULL || removed->removing);
    struct child_record *next =
        removed != NULL ? successor_of(state, removed, spec) : child_record_new(name, spec);
    begin_generation(state, next, NULL);
    next->create_index = state->revision;
    next->place = state->made++;
    next->desired =
        origin->stopped ? BROOD__DESIRED__DESIRED_STOPPED : BROOD__DESIRED__DESIRED_RUNNING;
    if (removed == NULL && origin->stopped) {
        next->state = BROOD__CHILD_STATE__STOPPED;
        shared_string_set(&next->reason, REASON_STOPPED);
    }
    string_set(&next->rare->pinned_node, origin->pinned_node);
    /* It has no other node, so pending children must not take the memory of a new one first. */
    const struct node_record *own = removed == NULL && origin->pinned_node != NULL
                                        ? state_node(state, origin->pinned_node)
                                        : NULL;
    if (own != NULL && state_memory_fits(state, own, next)) next->memory_bytes = spec->memory_bytes;
    next->rare->surge = live != NULL;
    schedule_reset(state, next);
    data_inherit(state, next);
    if (origin->revision != 0) child_set_revision(next, origin->revision);
    if (live != NULL && spec_equal(live->spec, spec))
        child_set_revision(next, live->lineage.revision);
    next->ordered = child_is_ordered_by(next, state_supervisor(state, spec->supervisor));
    if (!next->ordered) next->rare->turn = TURN(NONE);
    if (live != NULL) STRINGS_SET(next->rare, joined, live->rare->joined, live->rare->n_joined);
    state_store_child(state, next, "created");
    if (next->ordered && next->state == BROOD__CHILD_STATE__PENDING)
        sibling_restart_admit(state, next);
}

/* A spec that is written directly is assumed to be good. But a change of only the secrets does not
 * mark a release as good. */
static void update_lineage(const struct state *state, struct child_record *next,
                           const struct child_record *old)
{
    struct workload workload;
    if (next->spec->service != NULL || !state_workload(state, old->name, &workload) ||
        workload.child == NULL) {
        begin_generation(state, next, NULL);
        return;
    }
    bool ran_well = workload.newest.lineage.ran_well = workload_ran_well(state, &workload);
    begin_generation(state, next, history_extend(&workload.newest, next->spec));
    if (!ran_well && spec_is_same_release(old->spec, next->spec)) next->lineage.ran_well = false;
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
        child_set_idle(next, BROOD__CHILD_STATE__STOPPED);
        shared_string_set(&next->reason, REASON_STOPPED);
    }
    bool waits = next->desired == BROOD__DESIRED__DESIRED_RUNNING && next->rare->ended_at_ms == 0;
    if (step->restarts || (waits && changes_life)) child_make_pending(state, next);
}

static void update_assigned(struct state *state, struct child_record *next,
                            const Brood__PlanStep *step, bool restarts)
{
    next->wanted_index = state->revision; /* a new shutdown_ms applies even during a stop */
    if (next->want_down || next->prefetch != NULL) return;
    /* A runner that waits for the data does not learn that the child is no longer bound. */
    if (restarts || (child_awaits_data(next) && !next->spec->bound)) {
        shared_string_set(&next->reason, REASON_UPDATED);
        child_want_down(state, next, -1);
        return;
    }
    next->assigned_generation = next->generation; /* the agent adopts the new policies */
    if (step->reloads) next->rare->reload_index = state->revision;
    if (step->moves) child_move_away(state, next, step->reason, -1, true);
}

static void child_update(struct state *state, const struct child_record *old,
                         const Brood__ChildSpec *message, struct spec *spec,
                         const Brood__PlanStep *step)
{
    struct arena arena;
    arena_begin(&arena);
    const Brood__ChildSpec *stored = child_unpack_spec(old, old->spec, &arena.allocator);
    const Brood__ChildSpec *before = stored;
    Brood__PlanStep alone = BROOD__PLAN_STEP__INIT;
    if (step == NULL) {
        plan_update(state, old, stored, message, &alone);
        step = &alone;
    }
    if (old->prefetch != NULL)
        before = child_unpack_spec(old, child_assigned_spec(old), &arena.allocator);
    struct child_record *next = child_copy(old);
    bool restarts = spec_needs_restart(before, message);
    bool changes_life = restarts || spec_changes_life(before, message);
    replace_spec(state, next, spec);
    update_lineage(state, next, old);
    if (restarts) child_keep_folder(next, before);
    prefetch_review(state, next, old, before, message);
    if (changes_life) forget_failures(state, next, restarts);
    if (!spec->channel) handoff_drop_state(state, next, "its spec no longer has a channel");
    if (next->node == NULL) update_idle(state, next, step, restarts, changes_life);
    else update_assigned(state, next, step, restarts);
    runs_follow_spec(state, old, next, restarts);
    schedule_follow_spec(state, next, stored, message);
    data_follow_spec(state, next);
    state_store_child(state, next, "updated");
    g_free(alone.reason);
    arena_end(&arena);
}

void child_put_spec(struct state *state, const Brood__ChildSpec *message, struct spec *spec,
                    const Brood__PlanStep *step, struct apply_result *result)
{
    const struct child_record *old = state_child(state, message->name);
    result->created = old == NULL || old->removing;
    result->changed = result->created || !spec_equal(old->spec, spec);
    if (result->created) child_create(state, message->name, spec, &(struct child_origin){0});
    else if (result->changed) child_update(state, old, message, spec, step);
    else spec_unref(spec);
}

void child_change_spec(struct state *state, const struct child_record *child,
                       const struct spec *spec)
{
    if (spec_equal(child->spec, spec)) return;
    struct arena arena;
    arena_begin(&arena);
    struct child_record *old = child_ref(child); /* the unpacked spec borrows its name */
    child_update(state, old, child_unpack_spec(old, spec, &arena.allocator), spec_ref(spec), NULL);
    child_unref(old);
    arena_end(&arena);
}

/* A change of secrets does not abort a rollout: its target gets them too. Returns the deployment,
 * or 0 if this case does not apply. */
static uint64_t amend_secrets(struct state *state, const struct child_record *old,
                              const struct spec *spec)
{
    const struct change *found = old != NULL ? state_change(state, old->name) : NULL;
    if (found == NULL || found->target == NULL || found->target->service != NULL || old->removing ||
        spec_equal(old->spec, spec) || !spec_is_same_release(old->spec, spec))
        return 0;
    struct change *change = change_edit(state, found);
    struct spec *target = spec_follow_secrets(change->target, old->spec, spec);
    change_amend(state, change, target, change->count);
    spec_unref(target);
    return change->deployment->head->create_index;
}

/* Starts a child that has ended or was stopped, unless its new spec has done so. */
static bool start_again(struct state *state, const struct child_record *child)
{
    if (child_wants_to_run(child)) return false;
    struct child_record *next = child_copy(child);
    next->desired = BROOD__DESIRED__DESIRED_RUNNING;
    if (next->node == NULL) child_make_pending(state, next);
    run_begin_after_stop(state, next);
    state_store_child(state, next, "start");
    return true;
}

void apply_put_child(struct state *state, const Brood__PutChild *command,
                     struct apply_result *result)
{
    if (!may_put(state, command, result)) return;
    struct spec *spec = spec_new(command->spec);
    state->deployments->acting = amend_secrets(state, result->child, spec);
    child_put_spec(state, command->spec, spec, NULL, result);
    state->deployments->acting = 0;
    if (command->begins_run && start_again(state, state_child(state, command->spec->name)))
        result->changed = true;
    child_unref(result->child);
    result->child = child_ref(state_child(state, command->spec->name));
}

/* ---------------------------------------------------------------- requests */

static bool check_move_to(const struct state *state, const struct child_record *child,
                          const Brood__ChildSpec *spec, GHashTable *apart, const char *to,
                          struct fault *fault)
{
    const struct node_record *node = state_node(state, to);
    const char *constraint;
    if (node == NULL) return fault_set(fault, FAULT_NOT_FOUND, "/node", "node '%s' not found", to);
    const char *refusal = state_node_refuses(node, spec, &constraint);
    if (refusal == NULL && g_hash_table_contains(apart, to)) {
        refusal = "conflicts with apart_from";
        constraint = g_hash_table_lookup(apart, to);
    }
    if (refusal == NULL && state_memory_fits(state, node, child)) return true;
    if (refusal == NULL) {
        g_autofree char *shortage =
            memory_shortage_text(state_node_memory(state, node), child, child->spec->memory_bytes);
        return fault_set(fault, FAULT_CONFLICT, "/node",
                         "cannot move '%s' to '%s': " REFUSAL_MEMORY ": %s", child->name, to,
                         shortage);
    }
    return fault_set(fault, FAULT_CONFLICT, "/node", "cannot move '%s' to '%s': %s%s%s%s",
                     child->name, to, refusal, constraint != NULL ? " '" : "",
                     constraint != NULL ? constraint : "", constraint != NULL ? "'" : "");
}

static bool check_binding(const struct state *state, const struct child_record *child,
                          const char *to, struct fault *fault)
{
    const Brood__DataLocation *binding = child_binding(child);
    if (binding == NULL || (to != NULL && data_is_on(binding, state_node(state, to)))) return true;
    return fault_set(fault, FAULT_CONFLICT, "/rebind",
                     "'%s' is bound to its data on '%s', and brood does not move data; run 'brood "
                     "move %s%s%s --rebind' to start it with whatever data the new node has",
                     child->name, binding->node, child->name, to != NULL ? " " : "",
                     to != NULL ? to : "");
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
    bool ends_wait = command->rebind && child_awaits_data(child);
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
    if (child->spec->follows != NULL) {
        const char *node = state_target_node(state, child->spec->follows);
        if (to != NULL ? g_strcmp0(to, node) != 0
                       : !follower_is_left_behind(state, child) && !ends_wait)
            return fault_set(fault, FAULT_CONFLICT, "",
                             "'%s' must run on the same node as '%s': move that child instead, and "
                             "both will move",
                             child->name, child->spec->follows);
        to = node;
    }
    if (!command->rebind && !check_binding(state, child, to, fault)) return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    g_autoptr(GHashTable) apart = state_apart_nodes(state, child->name, spec);
    if (to != NULL) return check_move_to(state, child, spec, apart, to, fault);
    const Brood__DataLocation *binding = child_binding(child);
    const char *from = binding != NULL ? binding->node : child->node;
    if (from == NULL) return true;
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        if (strcmp(at.node->name, from) != 0 && !g_hash_table_contains(apart, at.node->name) &&
            state_node_refuses(at.node, spec, NULL) == NULL &&
            state_memory_fits(state, at.node, child))
            return true;
    return fault_set(fault, FAULT_CONFLICT, "", "no node other than '%s' can run '%s'", from,
                     child->name);
}

static bool check_reload(const struct state *state, const struct child_record *child,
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
    if (child->state == BROOD__CHILD_STATE__RUNNING) return true;
    return fault_set(fault, FAULT_CONFLICT, "", "'%s' is not running: it is %s", child->name,
                     json_enum_name(&brood__child_state__descriptor, (int)child->state));
}

bool check_child_request(const struct state *state, const Brood__ChildRequest *command,
                         struct apply_result *result)
{
    const struct child_record *child = state_child(state, command->name);
    if (child == NULL) return state_no_child(state, command->name, "", &result->fault);
    result->child = child_ref(child);
    if (!check_condition(command->condition, child->modify_index, &result->fault)) return false;
    if (command->kind == BROOD__CHILD_REQUEST__KIND__REMOVE)
        return check_not_managed(child, "", &result->fault);
    if (child->removing) {
        return fault_set(&result->fault, FAULT_CONFLICT, "", "the child '%s' is being removed",
                         child->name);
    }
    if (!check_schedule_request(child, command->kind, &result->fault)) return false;
    switch (command->kind) {
    case BROOD__CHILD_REQUEST__KIND__MOVE: return check_move(state, child, command, &result->fault);
    case BROOD__CHILD_REQUEST__KIND__RELOAD: return check_reload(state, child, &result->fault);
    case BROOD__CHILD_REQUEST__KIND__SIGNAL:
        if (child->node == NULL || child->pid == 0) {
            return fault_set(&result->fault, FAULT_CONFLICT, "", "'%s' is not running: it is %s",
                             child->name,
                             json_enum_name(&brood__child_state__descriptor, (int)child->state));
        }
        return true;
    default: return true;
    }
}

static bool is_waiting_locally(const struct child_record *child)
{
    return child->node != NULL && !child->want_down && child->state == BROOD__CHILD_STATE__BACKOFF;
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
    if (is_waiting_locally(old)) { /* a new epoch starts at once, without the rest of the wait */
        child_reset_restarts(state, next);
        shared_string_set(&next->reason, "start requested");
        child_want_down(state, next, -1);
        return "start";
    }
    if (old->rare->given_up != NULL) { /* it starts once it has stopped */
        child_reset_restarts(state, next);
        shared_string_set(&next->reason, "start requested");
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
        shared_string_set(&next->reason, REASON_STOPPED);
        child_want_down(state, next, -1);
    } else if (old->state != BROOD__CHILD_STATE__COMPLETED &&
               old->state != BROOD__CHILD_STATE__FAILED) {
        child_set_idle(next, BROOD__CHILD_STATE__STOPPED);
        shared_string_set(&next->reason, REASON_STOPPED);
    }
    return "stop";
}

static const char *apply_restart(struct state *state, const struct child_record *old,
                                 struct child_record *next)
{
    if (old->node == NULL) return apply_start(state, old, next);
    next->desired = BROOD__DESIRED__DESIRED_RUNNING;
    child_reset_restarts(state, next);
    shared_string_set(&next->reason, "restart requested");
    if (!old->want_down) child_want_down(state, next, -1);
    return "restart";
}

static const char *apply_move(struct state *state, const struct child_record *old,
                              struct child_record *next, const Brood__ChildRequest *command)
{
    const char *node = command->node;
    bool is_there = node != NULL && g_strcmp0(node, old->node) == 0 && !old->want_down &&
                    !state_node(state, node)->draining;
    /* A child that runs on the target node has found its data, so no rebind is needed. */
    bool rebinds = command->rebind && child_binding(old) != NULL &&
                   !(is_there && old->state == BROOD__CHILD_STATE__RUNNING);
    if (next->rare->data != NULL) next->rare->data->rebind = rebinds;
    if (is_there && !rebinds) {
        bool was_rebound = child_binding(old) != NULL && child_binding(old)->rebind;
        if (!old->rare->move_waits && !was_rebound) return NULL;
        child_cancel_move(state, next);
        return "move";
    }
    string_set(&next->rare->move_to, node);
    STRINGS_CLEAR(next->rare, tried_nodes); /* the operator overrides them */
    string_set(&next->rare->avoid_node, node == NULL ? old->node : NULL);
    if (old->node != NULL && !old->want_down) child_request_move(state, old, next);
    if (rebinds && old->node == NULL && old->state == BROOD__CHILD_STATE__PENDING &&
        old->rare->turn != TURN(WAITS))
        child_set_idle(next, BROOD__CHILD_STATE__PENDING); /* its reason is out of date */
    return rebinds ? "rebind" : "move";
}

void apply_child_request(struct state *state, const Brood__ChildRequest *command,
                         struct apply_result *result)
{
    if (!check_child_request(state, command, result)) return;
    const struct child_record *old = result->child;
    if (command->kind == BROOD__CHILD_REQUEST__KIND__REMOVE) {
        child_remove(state, old);
        const struct child_record *left = state_child(state, command->name);
        result->changed = true;
        child_unref(result->child);
        result->child = left != NULL ? child_ref(left) : NULL;
        return;
    }
    struct child_record *next = child_copy(old);
    const char *event = NULL;
    switch (command->kind) {
    case BROOD__CHILD_REQUEST__KIND__START: event = apply_start(state, old, next); break;
    case BROOD__CHILD_REQUEST__KIND__STOP: event = apply_stop(state, old, next); break;
    case BROOD__CHILD_REQUEST__KIND__RESTART: event = apply_restart(state, old, next); break;
    case BROOD__CHILD_REQUEST__KIND__MOVE: event = apply_move(state, old, next, command); break;
    case BROOD__CHILD_REQUEST__KIND__SIGNAL:
        string_set(&next->rare->signal, command->signal);
        next->rare->signal_index = state->revision;
        next->wanted_index = state->revision;
        event = "signal";
        break;
    case BROOD__CHILD_REQUEST__KIND__RELOAD:
        next->rare->reload_index = next->wanted_index = state->revision;
        event = "reload";
        break;
    case BROOD__CHILD_REQUEST__KIND__TRIGGER: event = schedule_trigger(state, next); break;
    case BROOD__CHILD_REQUEST__KIND__PAUSE: event = schedule_pause(next); break;
    case BROOD__CHILD_REQUEST__KIND__RESUME: event = schedule_resume(state, next); break;
    case BROOD__CHILD_REQUEST__KIND__DISMISS:
        next->rare->failed_run = 0;
        event = old->rare->failed_run != 0 ? "dismiss" : NULL;
        break;
    default: break;
    }
    if (event == NULL) {
        child_unref(next);
        return;
    }
    if (command->kind == BROOD__CHILD_REQUEST__KIND__START ||
        command->kind == BROOD__CHILD_REQUEST__KIND__RESTART)
        run_begin_after_stop(state, next);
    result->changed = true;
    state_store_child(state, next, event);
    child_unref(result->child);
    result->child = child_ref(next);
}

void apply_forget(struct state *state, const Brood__Forget *command, struct apply_result *result)
{
    for (size_t i = 0; i < command->n_items; i++) {
        const struct child_record *child = state_child(state, command->items[i]->name);
        if (child == NULL || child->rare->ended_at_ms == 0 || child->node != NULL ||
            child->modify_index != command->items[i]->modify_index) {
            continue; /* decided on stale state */
        }
        state_remove_child(state, command->items[i]->name);
        result->changed = true;
    }
}
