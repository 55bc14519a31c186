#include "tests/simulation/rollout_checks.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/store/dependents.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/secret_store.h"
#include "tests/simulation/canary_checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/release_checks.h"
#include "tests/simulation/world.h"
#include <inttypes.h>
#include <string.h>

#define NO_LIMIT UINT32_MAX

static const char *const services[] = {SERVICE_COUNTED, SERVICE_PER_NODE};

static struct {
    GPtrArray *serving;   /* references to the replicas that may have served before the entry */
    GPtrArray *leaves;    /* likewise, to the single children that depend on no other */
    GHashTable *stranded; /* names of the replicas that were stranded before the entry */
    GHashTable *ready;    /* "name/fencing token" → moment of its first report as running */
    GHashTable *targets;  /* rollout's index → the release that was requested, if that is known */
    GHashTable *begun;    /* rollout's id → moment of its creation */
    GHashTable *reloaded; /* child's name → moment of its last successful reload */
    GHashTable *beside;   /* ids of the operations that have begun beside a release */
    uint64_t calm_index;  /* later rollouts must succeed */
} checks;

void rollout_checks_open(void)
{
    checks.serving = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    checks.leaves = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    checks.stranded = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    checks.ready = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    /* A recovery can give an id to another rollout, and a second one can bring the first back. */
    checks.targets = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
    checks.begun = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    checks.reloaded = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    checks.beside = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    canary_checks_open();
    checks.calm_index = UINT64_MAX;
}

void rollout_checks_close(void)
{
    g_ptr_array_unref(checks.serving);
    g_ptr_array_unref(checks.leaves);
    g_hash_table_unref(checks.stranded);
    g_hash_table_unref(checks.ready);
    g_hash_table_unref(checks.targets);
    g_hash_table_unref(checks.begun);
    g_hash_table_unref(checks.reloaded);
    g_hash_table_unref(checks.beside);
    canary_checks_close();
}

void rollout_checks_expect_success(uint64_t index)
{
    checks.calm_index = index;
}

/* ---- replicas */

static void collect_replica(const struct child_record *replica, void *replicas)
{
    if (!replica->rare->surge && !replica->removing) g_ptr_array_add(replicas, (void *)replica);
}

/* Without surge replicas and those that are being removed. The array borrows them. */
static GPtrArray *replicas_of(const struct state *state, const char *service)
{
    GPtrArray *replicas = g_ptr_array_new();
    EACH_CHILD (child, walk_replicas(state, service, NULL))
        collect_replica(child, replicas);
    return replicas;
}

/* One that is asked for its state is about to stop. */
static bool serves(const struct child_record *child)
{
    return child != NULL && child->state == BROOD__CHILD_STATE__RUNNING &&
           !child_stop_is_offered(child);
}

static bool is_on_lost_node(const struct state *state, const struct child_record *child)
{
    return child->node != NULL && node_is_gone(state_node(state, child->node));
}

static bool is_stranded(const struct state *state, const struct child_record *child)
{
    return child != NULL && (child->no_node_fits || is_on_lost_node(state, child));
}

/* Did it run when it was last reported, on a node that may be silent but is not going away? A node
 * that shuts down keeps its children running while it awaits their surge replicas. */
static bool has_process(const struct state *state, const struct child_record *child)
{
    if (child->node == NULL || child->reported_state != BROOD__CHILD_STATE__RUNNING) return false;
    const struct node_record *node = state_node(state, child->node);
    return !node_is_gone(node) && (!node->leaving || node->awaits_surge);
}

static bool is_told_to_stop(const struct child_record *child)
{
    return child_stop_has_begun(child);
}

static bool is_beyond_count(const struct workload *service, const struct child_record *child)
{
    return service->wanted->count >= 0 &&
           replica_index(service->name, child->name) >= service->wanted->count;
}

unsigned release_of(const struct spec *spec)
{
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    return (unsigned)g_ascii_strtoull(message->command[1], NULL, 10);
}

static bool is_same_spec(const struct spec *a, const struct spec *b)
{
    return a->size == b->size && memcmp(a->packed, b->packed, a->size) == 0;
}

void rollout_checks_before(const struct state *state)
{
    g_ptr_array_set_size(checks.leaves, 0);
    EACH_CHILD (child, walk_children(state, NULL))
        if (serves(child) && child->spec->service == NULL && !child->ordered &&
            child_assigned_spec(child)->rare->stop_before == NULL &&
            child->spec->rare->follows == NULL)
            g_ptr_array_add(checks.leaves, child_ref(child));
    g_ptr_array_set_size(checks.serving, 0);
    g_hash_table_remove_all(checks.stranded);
    for (size_t i = 0; state_service_count(state) > 0 && i < G_N_ELEMENTS(services); i++) {
        g_autoptr(GPtrArray) replicas = replicas_of(state, services[i]);
        for (guint j = 0; j < replicas->len; j++)
            if (has_process(state, replicas->pdata[j]) && !is_told_to_stop(replicas->pdata[j]))
                g_ptr_array_add(checks.serving, child_ref(replicas->pdata[j]));
        EACH_POINTER (const struct child_record, replica, replicas)
            if (is_stranded(state, replica))
                g_hash_table_add(checks.stranded, g_strdup(replica->name));
    }
}

/* ---- the availability budget */

/* A voluntary stop that the entry has decided. */
struct stop {
    const struct child_record *child;
    const struct workload *service;
    const struct step *step; /* NULL: it is a move */
    uint32_t limit;
    bool may_be_forced; /* by a drain with `force` or a deadline */
    bool may_be_move;   /* and the step has only followed, because the replica was stopping */
};

struct step_search {
    const struct state *state;
    const char *name;
    const struct step *found;
};

/* The rollout may have ended in the same entry, so state_step does not do. */
static bool find_step(const struct rollout *rollout, struct step_search *search)
{
    if (rollout->head->modify_index != state_index(search->state)) return true;
    for (size_t i = 0; i < rollout->step_count; i++)
        if (strcmp(rollout->steps[i].name, search->name) == 0) search->found = &rollout->steps[i];
    return search->found == NULL;
}

static const struct step *step_of(const struct state *state, const char *name)
{
    struct step_search search = {state, name, state_step(state, name)};
    if (search.found == NULL)
        EACH_ROLLOUT (rollout, state, UINT64_MAX)
            if (!find_step(rollout, &search)) break;
    return search.found;
}

static uint32_t limit_of_service(const struct workload *service)
{
    return service->wanted->rule->update != NULL ? service->wanted->rule->update->max_parallel : 1;
}

static uint32_t limit_of_step(const struct step *step)
{
    if (step->change->to == NULL) return NO_LIMIT; /* the whole service is removed */
    uint32_t limit = step->change->update->max_parallel;
    return limit > 0 ? limit : NO_LIMIT;
}

/* Only a forced drain or one with a deadline may, and it must say so. */
static bool overrides_budget(const struct state *state, const Brood__Command *command,
                             const char *node)
{
    if (command->kind_case != BROOD__COMMAND__KIND_NODE_CHANGE ||
        (!command->node_change->force && state_node(state, node)->drain_until_ms == 0))
        return false;
    const struct events *events = state_events(state);
    for (uint64_t at = events_end_position(events); at > events_first_position(events); at--) {
        const struct event *event = events_at(events, at - 1);
        if (event->index < state_index(state)) break;
        if (strcmp(event->type, "budget_overridden") == 0) return strcmp(event->name, node) == 0;
    }
    return false;
}

static bool may_move(const Brood__Command *command, const struct child_record *child)
{
    if (command->kind_case == BROOD__COMMAND__KIND_NODE_CHANGE &&
        command->node_change->kind == BROOD__NODE_CHANGE__KIND__DRAIN)
        return child_move_waits(child) || strcmp(command->node_change->name, child->node) == 0;
    return child_move_waits(child) || (command->kind_case == BROOD__COMMAND__KIND_CHILD_REQUEST &&
                                       strcmp(command->child_request->name, child->name) == 0);
}

/* A restart has a budget of its own. Once it has stopped a surplus replica, the release beside it
 * deletes that in the same entry. The restart then fails, and the release takes over the other
 * replicas that it has stopped. Returns 0 if no such restart has just dealt with the child. */
static uint32_t limit_of_restart(const struct state *state, const struct child_record *child)
{
    EACH_ROLLOUT (rollout, state, UINT64_MAX) {
        struct step_search search = {state, child->name, NULL};
        if (rollout->head->kind != ROLLOUT_KIND(RESTART) || find_step(rollout, &search)) continue;
        if (rollout->by_state[STEP(FAILED)] > 0 && search.found->since_index == state_index(state))
            return limit_of_step(search.found);
    }
    return 0;
}

/* False if the entry has not stopped the replica `old`, or not voluntarily: it may also have
 * brought the news that the process has ended, or that its node shuts down. */
static bool find_stop(const struct state *state, const Brood__Command *command,
                      const struct child_record *old, struct stop *stop)
{
    const struct child_record *child = state_child(state, old->name);
    const struct workload *service = state_service(state, old->spec->service);
    if (child == NULL || service == NULL || child->epoch != old->epoch ||
        !has_process(state, child) || !is_told_to_stop(child) || child->rare->given_up != NULL)
        return false;
    /* A replica of a per-node service leaves with its node. */
    if (child->removing && child->rare->pinned_node != NULL && !child->spec->bound &&
        state_node(state, child->node)->draining)
        return false;
    const struct step *step = step_of(state, child->name);
    bool is_restarted = step != NULL && step->action == STEP_ACTION(RESTART) &&
                        step->since_index == state_index(state);
    if (!child->removing && child->generation == old->generation && !is_restarted) step = NULL;
    /* A drain stops a per-node member when the others have left, and a release may then update it.
     */
    bool is_drained =
        child->rare->pinned_node != NULL && g_strcmp0(child->reason, MOVE_REASON_DRAIN) == 0;
    *stop = (struct stop){child, service, step, .limit = step != NULL ? limit_of_step(step) : 0,
                          .may_be_move = step == NULL || is_drained || may_move(command, old)};
    stop->limit = MAX(stop->limit, limit_of_restart(state, child));
    stop->may_be_forced =
        command->kind_case == BROOD__COMMAND__KIND_NODE_CHANGE &&
        (command->node_change->force || state_node(state, child->node)->drain_until_ms != 0);
    if (overrides_budget(state, command, child->node) &&
        (!child->spec->bound || command->node_change->force))
        stop->limit = NO_LIMIT;
    else if (stop->may_be_move) stop->limit = MAX(stop->limit, limit_of_service(service));
    return true;
}

/* Of the same entry, but possibly decided later: a new replica, a stop with a higher limit, or the
 * stop of a replica within the count after that of one beyond it. */
static bool may_follow(const struct state *state, const GArray *stops, const struct stop *stop,
                       const struct child_record *peer)
{
    for (guint i = 0; i < stops->len; i++) {
        const struct stop *other = &g_array_index(stops, struct stop, i);
        if (other->child != peer) continue;
        return other->limit > stop->limit || (is_beyond_count(stop->service, stop->child) &&
                                              !is_beyond_count(stop->service, peer));
    }
    return peer->create_index == state_index(state);
}

/* A rollback excuses a stranded replica, and may give it a new spec in the same entry. */
static bool is_stranded_for_rollback(const struct step *step, const struct child_record *peer)
{
    return rollout_is_rollback(step->change->rollout) && peer->node == NULL &&
           g_hash_table_contains(checks.stranded, peer->name);
}

/* The other replicas that the service should have. */
struct peers {
    unsigned serving, missing;
    unsigned stranded; /* a rollout does not wait for these, because they cannot run anywhere */
};

static struct peers count_peers(const struct state *state, const GArray *stops,
                                const struct stop *stop)
{
    struct peers peers = {0};
    g_autoptr(GPtrArray) replicas = replicas_of(state, stop->service->name);
    for (guint i = 0; i < replicas->len; i++) {
        const struct child_record *peer = replicas->pdata[i];
        if (peer == stop->child) continue;
        const struct step *its = stop->step != NULL ? step_of(state, peer->name) : NULL;
        bool is_accepted = its != NULL && its->state == STEP(FAILED); /* on_failure: continue */
        g_autofree char *surge = g_strconcat(peer->name, SURGE_SUFFIX, NULL);
        peers.serving += serves(state_child(state, surge));
        if (serves(peer) || may_follow(state, stops, stop, peer)) peers.serving++;
        else if (is_beyond_count(stop->service, peer) || (is_accepted && !peer->spec->bound))
            continue;
        else if (stop->step != NULL && !peer->spec->bound &&
                 (is_stranded(state, peer) || is_stranded_for_rollback(stop->step, peer)))
            peers.stranded++;
        else peers.missing++;
    }
    return peers;
}

static bool has_stand_in(const struct state *state, const struct child_record *child)
{
    g_autofree char *surge = g_strconcat(child->name, SURGE_SUFFIX, NULL);
    return serves(state_child(state, surge));
}

static void count_stop(const struct stop *stop)
{
    static const enum covered by_kind[] = {[ROLLOUT_KIND(APPLY)] = COVERED_REPLACED,
                                           [ROLLOUT_KIND(ROLLBACK)] = COVERED_STOP_FOR_ROLLBACK,
                                           [ROLLOUT_KIND(SCALE)] = COVERED_STOP_FOR_COUNT,
                                           [ROLLOUT_KIND(RESTART)] = COVERED_STOP_FOR_RESTART,
                                           [ROLLOUT_KIND(RELOAD)] = COVERED_STOP_FOR_RESTART,
                                           [ROLLOUT_KIND(SECRETS)] = COVERED_STOP_FOR_SECRETS};
    coverage_count(stop->limit == NO_LIMIT ? COVERED_STOP_WITHOUT_BUDGET
                   : stop->step == NULL    ? COVERED_STOP_FOR_MOVE
                   : stop->child->removing ? COVERED_STOP_FOR_COUNT
                                           : by_kind[stop->step->change->rollout->head->kind]);
    if (stop->child->rare->pinned_node != NULL) coverage_count(COVERED_STOP_PER_NODE);
}

/* Without room for a surge replica, another replica that serves is enough. */
static void check_move_starts_first(const struct state *state, const struct stop *stop,
                                    struct peers peers)
{
    const struct child_record *child = stop->child;
    if (!revision_starts_first(stop->service->wanted) || child->removing ||
        child->rare->pinned_node != NULL || child->spec->bound || child->rare->recovery != NULL)
        return;
    if (has_stand_in(state, child)) coverage_count(COVERED_SURGE_FOR_MOVE);
    else if (peers.serving == 0 && !stop->may_be_forced)
        world_fail("a move stops %s, and nothing stands in", child->name);
}

/* Faults may take any number of replicas out of service, but a voluntary stop takes no more. */
static void check_stop(const struct state *state, const GArray *stops, const struct stop *stop)
{
    const struct child_record *child = stop->child;
    const struct change *change = stop->step != NULL ? stop->step->change : NULL;
    const char *who = change != NULL ? change->rollout->head->id : "a move";
    count_stop(stop);
    if (stop->limit == NO_LIMIT) return;
    struct peers peers = count_peers(state, stops, stop);
    bool is_surplus = is_beyond_count(stop->service, child);
    if (child->spec->bound) coverage_count(COVERED_STOP_OF_MEMBER);
    if (peers.missing + (!is_surplus || child->spec->bound) > stop->limit)
        world_fail("the budget is exceeded: %s stops %s while %u others are missing, with a limit "
                   "of %u",
                   who, child->name, peers.missing, stop->limit);
    /* A rollback may stop the last one, which serves the release that is to go. */
    bool returns = change != NULL && rollout_is_rollback(change->rollout);
    /* So may a move that the step has only followed, if its own budget covers the stranded too. */
    bool is_move = stop->may_be_move &&
                   peers.missing + peers.stranded + !is_surplus <= limit_of_service(stop->service);
    bool is_needed =
        (peers.stranded > 0 && !returns && !is_move) || (is_surplus && peers.missing > 0);
    if (is_needed && peers.serving == 0 && !has_stand_in(state, child))
        world_fail("%s stops %s, the last replica that serves", who, child->name);
    if (peers.stranded > 0) coverage_count(COVERED_STOP_BESIDE_STRANDED);
    if (change == NULL) check_move_starts_first(state, stop, peers);
    if (stop->may_be_move || !revision_starts_first(change->to) || child->removing) return;
    coverage_count(COVERED_SURGE_SERVED);
    if (!has_stand_in(state, child))
        world_fail("%s stops %s, and nothing stands in", who, child->name);
}

/* A replica either has no memory limit, or one that exceeds every node. */
static void check_successor(const struct state *state, const Brood__Command *command,
                            const struct stop *stop)
{
    const struct child_record *child = stop->child;
    const struct node_record *own = state_node(state, child->node);
    bool is_forced =
        own->drain_until_ms != 0 ||
        (command->kind_case == BROOD__COMMAND__KIND_NODE_CHANGE && command->node_change->force);
    if (stop->limit == NO_LIMIT || child->removing ||
        (stop->may_be_move && (is_forced || !own->draining || child->spec->bound)))
        return;
    /* A release may give its spec to a replica that a restart has just stopped. */
    bool keeps_spec = stop->may_be_move || stop->step->action == STEP_ACTION(RESTART);
    uint64_t needed = keeps_spec ? 0 : child_memory_demand(child);
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        if (at.node->state == BROOD__NODE_STATE__NODE_READY &&
            needed <= at.node->registration->memory_bytes &&
            (child->rare->pinned_node != NULL ? at.node == own : !at.node->draining))
            return;
    world_fail("%s is stopped, and no node can run its successor", child->name);
}

static void check_stops(const struct state *state, const Brood__Command *command)
{
    g_autoptr(GArray) stops = g_array_new(FALSE, FALSE, sizeof(struct stop));
    struct stop stop;
    for (guint i = 0; i < checks.serving->len; i++)
        if (find_stop(state, command, checks.serving->pdata[i], &stop))
            g_array_append_val(stops, stop);
    for (guint i = 0; i < stops->len; i++) {
        check_stop(state, stops, &g_array_index(stops, struct stop, i));
        check_successor(state, command, &g_array_index(stops, struct stop, i));
    }
}

/* ---- the order of a drain */

/* A child that depends on no other and has no sidecars is in no cycle. So only the operator or a
 * deadline may make it leave before its dependents. */
static void check_drain_order(const struct state *state, const Brood__Command *command,
                              const struct child_record *child)
{
    if (child == NULL || !has_process(state, child) || !is_told_to_stop(child) ||
        g_strcmp0(child->reason, MOVE_REASON_DRAIN) != 0 ||
        state_node(state, child->node)->drain_until_ms != 0 ||
        command->kind_case == BROOD__COMMAND__KIND_CHILD_REQUEST ||
        (command->kind_case == BROOD__COMMAND__KIND_NODE_CHANGE && command->node_change->force))
        return;
    const char *dependent = NULL;
    EACH_CHILD (other, walk_assigned(state, child->node, 0)) {
        if (g_strcmp0(other->spec->rare->follows, child->name) == 0) return;
        message_autofree Brood__ChildSpec *spec = spec_unpack(child_assigned_spec(other));
        for (size_t i = 0; i < spec->n_stop_before; i++)
            if (strcmp(spec->stop_before[i], child->name) == 0) dependent = other->name;
    }
    if (dependent != NULL)
        world_fail("a drain stops %s before %s has left", child->name, dependent);
}

/* ---- the order of all stops */

static bool is_expected_to_exit(const struct state *state, const struct child_record *child)
{
    return child != NULL && child->node != NULL && !child->unkillable &&
           (child->want_down || child->state == BROOD__CHILD_STATE__STOPPING) &&
           !node_is_gone(state_node(state, child->node));
}

/* Every chain of waits ends at a child that is free to exit. */
static void check_wait_ends(const struct state *state, const struct child_record *first)
{
    const struct child_record *at = first;
    for (size_t links = 0; at->assigned->stop_after != NULL; links++) {
        coverage_count(COVERED_STOP_WAITED);
        at = state_child(state, at->assigned->stop_after);
        if (!is_expected_to_exit(state, at) || links > state_child_count(state)) {
            world_fail("the stop of %s would wait forever", first->name);
            return;
        }
    }
}

/* Whatever has stopped it, a child that is in no cycle is not signalled before the dependents that
 * were stopped no later. This scans all children, so that it does not rely on the index. */
static void check_stop_order(const struct state *state, const struct child_record *child)
{
    if (child == NULL || !child->want_down || child->assigned->stop_after != NULL) return;
    if (child->ordered || child->spec->rare->follows != NULL ||
        child->spec->rare->stop_before != NULL)
        return;
    EACH_CHILD (other, walk_children(state, NULL)) {
        if (other == child || !is_expected_to_exit(state, other)) continue;
        if (child_needs(other, child))
            world_fail("%s may be signalled before %s has exited", child->name, other->name);
    }
}

/* ---- what was requested */

/* 0 if it is not known. */
static unsigned requested_release(const Brood__Command *command)
{
    if (command->kind_case == BROOD__COMMAND__KIND_APPLY_MANIFEST)
        return (unsigned)g_ascii_strtoull(command->apply_manifest->release->message, NULL, 10);
    return 0;
}

/* The budget check takes a rollout's limit from its policy, so that must be the requested one.
 */
static void check_policy(const struct state *state, const struct change *change,
                         const Brood__Command *command)
{
    const Brood__Rollout *head = change->rollout->head;
    if (change->only_secrets || head->automatic) return; /* the request need not mention it */
    uint32_t limit;
    if (command->kind_case == BROOD__COMMAND__KIND_APPLY_MANIFEST) {
        const Brood__UpdatePolicy *update =
            command->apply_manifest->rules[change - change->rollout->changes]->update;
        limit = update != NULL ? update->max_parallel : 1;
    } else if (command->kind_case == BROOD__COMMAND__KIND_WORKLOAD_REQUEST) {
        const Brood__WorkloadRequest *request = command->workload_request;
        const struct workload *service = state_service(state, change->name);
        /* A removal stops everything at once, and its undo has nothing to stop. */
        if (change->to == NULL || change->from == NULL) return;
        limit = request->pace != NULL ? request->pace->max_parallel

                                      : limit_of_service(service);
    } else {
        return;
    }
    if (change->update->max_parallel != limit)
        world_fail("%s has max_parallel %u instead of %u", head->id, change->update->max_parallel,
                   limit);
}

/* ---- rollouts */

static moment ready_for(const struct child_record *child)
{
    moment now = world_now();
    g_autofree char *key = g_strdup_printf("%s/%" PRIu64, child->name, child_fencing_token(child));
    const moment *since = g_hash_table_lookup(checks.ready, key);
    if (since != NULL) return now - *since;
    g_hash_table_insert(checks.ready, g_steal_pointer(&key), g_memdup2(&now, sizeof now));
    return 0;
}

static void record_moment(GHashTable *moments, const char *key)
{
    moment now = world_now();
    g_hash_table_insert(moments, g_strdup(key), g_memdup2(&now, sizeof now));
}

void rollout_checks_reloaded(const char *name)
{
    record_moment(checks.reloaded, name);
}

/* A process that is older than the request must have received the signal, and survived it. */
static void check_reloaded(const struct step *step, const struct child_record *child)
{
    const moment *requested = g_hash_table_lookup(checks.begun, step->change->rollout->head->id);
    if (requested == NULL || world_now() - ready_for(child) >= *requested) return;
    const moment *reloaded = g_hash_table_lookup(checks.reloaded, step->name);
    if (reloaded == NULL || *reloaded < *requested)
        world_fail("%s has passed without a successful reload", step->name);
    coverage_count(COVERED_RELOADED);
}

static void check_step(const struct state *state, const struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    moment stable = (moment)step->change->update->stable_ms * MILLISECOND;
    bool passes = step->state == STEP(DONE) && step->since_index == state_index(state);
    if (revision_count(step->change->to) == COUNT_ON_DEMAND &&
        (child == NULL || child->desired == BROOD__DESIRED__DESIRED_STOPPED ||
         (child->node == NULL && child->inbox != NULL)))
        return; /* it was deleted, sleeps, or was woken by its inbox as it fell asleep */
    if (child == NULL && rollout_layer(step->change->rollout) == LAYER_OPERATION)
        return; /* a release has removed it */
    if (passes && step->action != STEP_ACTION(DELETE) &&
        (child == NULL || !has_process(state, child) || ready_for(child) < stable * 95 / 100))
        world_fail("%s has passed before it was ready for stable_ms", step->name);
    if (passes && step->action == STEP_ACTION(RELOAD) && child != NULL) check_reloaded(step, child);
}

/* Until a key has passed, a release begins with no key while it is trying another one. */
static void check_first_key(const struct state *state, const struct change *change)
{
    if (revision_count(change->to) != COUNT_ON_DEMAND || rollout_is_rollback(change->rollout) ||
        !rollout_is_active(change->rollout) || change->canary_state.keys_passed > 0)
        return;
    if (change->update->has_max_parallel) return;
    unsigned tried = 0;
    bool begins = false;
    for (size_t i = 0; i < change->step_count; i++) {
        const struct step *step = &change->rollout->steps[change->first_step + i];
        if (!step->disrupts || !step->counts || step->state != STEP(STARTING)) continue;
        const struct child_record *worker = state_child(state, step->name);
        if (worker == NULL || worker->node == NULL || is_on_lost_node(state, worker)) continue;
        tried += 1;
        begins |= step->since_index == state_index(state) && step->failures == 0;
    }
    if (begins && tried > 1)
        world_fail("%s replaces %u keys before any has passed", change->rollout->head->id, tried);
}

/* A restart or reload leaves it to the release to reach the count of its manifest. */
static bool must_reach_count(const Brood__Rollout *head)
{
    return head->kind == ROLLOUT_KIND(SCALE) || !g_hash_table_contains(checks.beside, head->id);
}

/* Scaling must not spread a release that has been paused all the while. */
static void check_added(const struct state *state, const Brood__Rollout *head,
                        const struct child_record *replica)
{
    const struct change *release = state_change_in(state, LAYER_RELEASE, replica->spec->service);
    if (release == NULL || release->from == NULL || replica->create_index < head->create_index ||
        canary_includes(release, replica->name))
        return;
    const struct rollout *held = release->rollout;
    if (held->head->kind == ROLLOUT_KIND(APPLY) && held->head->state == ROLLOUT(PAUSED) &&
        held->progress_index <= head->create_index &&
        !is_same_spec(replica->spec, release->from->spec))
        world_fail("%s has given %s a release that is not accepted", head->id, replica->name);
}

static void check_replica(const Brood__Rollout *head, const struct workload *service,
                          const struct child_record *replica)
{
    if (must_reach_count(head) && is_beyond_count(service, replica))
        world_fail("%s has ended well, and %s is beyond the count", head->id, replica->name);
    if (head->kind == ROLLOUT_KIND(SCALE) || head->kind == ROLLOUT_KIND(RELOAD))
        return; /* it leaves the revisions as they are */
    /* A rollout does not wait for the process of a worker that its user has deleted, even if the
     * key is in use again. The new worker starts with the target. */
    if (service->wanted->count == COUNT_ON_DEMAND && replica->epoch < replica->create_index &&
        is_same_spec(replica->spec, service->wanted->spec))
        return;
    if (head->kind == ROLLOUT_KIND(RESTART)) {
        if (replica->epoch < head->create_index)
            world_fail("%s has ended well, and %s was not restarted", head->id, replica->name);
    } else if (!is_same_spec(replica->spec, service->wanted->spec) ||
               (replica->node != NULL && replica->assigned_generation != replica->generation)) {
        world_fail("%s has ended well, and %s is not on its target", head->id, replica->name);
    }
}

/* A worker on a lost node does not hold up the others. It is replaced if the node returns, which
 * may be just before the end. Nor does a rollout wait for the stop of one that has lost its place,
 * even if it has got another since: see worker_step_is_futile. */
static bool is_not_awaited(const struct state *state, const Brood__Rollout *head,
                           const struct child_record *worker)
{
    bool has_queued = worker->rare->woken_index > worker->epoch;
    bool was_displaced = worker->rare->worker_failure != NULL;
    bool has_returned =
        worker->node != NULL && state_node(state, worker->node)->session > head->create_index;
    return is_on_lost_node(state, worker) || has_returned || has_queued || was_displaced;
}

/* A release may succeed although a few keys have failed. It then lists them. */
static bool is_listed_as_failed(const Brood__Rollout *head, const char *name)
{
    EACH_REPEATED (const Brood__FailingChild, failure, head, failed_keys)
        if (g_str_equal(failure->name, name)) return true;
    return false;
}

/* The same exception as for a displaced worker, whose failure the rollback clears as it ends. */
static bool was_displaced_before_rollback(const struct state *state, const struct change *change,
                                          const struct child_record *worker)
{
    const struct rollout *undone = state_rollout(state, change->rollout->undoes);
    return undone != NULL && is_listed_as_failed(undone->head, worker->name) && worker->want_down &&
           is_same_spec(worker->spec, revision_spec(change->to));
}

/* `release` is 0 if it is not known. */
static void check_target(const struct state *state, const Brood__Rollout *head,
                         const struct change *change, unsigned release)
{
    const struct workload *service = state_service(state, change->name);
    g_autoptr(GPtrArray) replicas = replicas_of(state, change->name);
    if (change->to == NULL || service == NULL) {
        if (change->to != NULL || service != NULL || replicas->len > 0)
            world_fail("%s has ended well, and %s is neither there nor gone", head->id,
                       change->name);
        return;
    }
    if (!is_same_spec(service->wanted->spec, revision_spec(change->to)) ||
        (release != 0 && release_of(service->wanted->spec) != release))
        world_fail("%s has ended well, and %s has the release %u", head->id, service->name,
                   release_of(service->wanted->spec));
    if (must_reach_count(head) && service->wanted->count >= 0 &&
        replicas->len != (guint)service->wanted->count)
        world_fail("%s has ended well, and %s has %u replicas instead of %d", head->id,
                   service->name, replicas->len, service->wanted->count);
    EACH_POINTER (const struct child_record, replica, replicas) {
        if (was_displaced_before_rollback(state, change, replica)) continue;
        bool is_excused =
            replica->is_worker && replica->want_down &&
            (is_not_awaited(state, head, replica) || is_listed_as_failed(head, replica->name)) &&
            is_same_spec(replica->spec, service->wanted->spec);
        if (!is_excused) check_replica(head, service, replica);
        if (head->kind == ROLLOUT_KIND(SCALE)) check_added(state, head, replica);
    }
}

static void check_secrets(const struct state *state, const Brood__Rollout *head, const char *name)
{
    g_autoptr(GPtrArray) replicas = replicas_of(state, name);
    EACH_POINTER (const struct child_record, replica, replicas) {
        const struct spec *spec = child_assigned_spec(replica);
        if (replica->node == NULL || replica->want_down || !spec_uses_secret(spec, "TOKEN"))
            continue;
        const Brood__SecretRecord *token =
            state_secret(state, secret_scope_of(spec->application, name), "TOKEN");
        /* A rollback only takes back the values that were not committed. */
        bool may_be_old = head->kind == ROLLOUT_KIND(ROLLBACK);
        if (token == NULL || (replica->epoch < token->index && !may_be_old))
            world_fail("%s has ended well, and %s has an old secret", head->id, replica->name);
        if (child_match_secrets(state, replica, 0) == SECRETS_OTHER &&
            child_has_old_secrets(state, replica))
            world_fail("%s has ended well, and %s has a discarded secret", head->id, replica->name);
    }
}

/* Only an apply confirms a recovered spec. A rollback must therefore stop rather than restart a
 * child with such a spec in order to give it its secrets. */
static bool has_stopped_at_recovered_spec(const struct state *state, const struct rollout *rollout)
{
    bool has_failed_step = false;
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count) {
        if (step->state != STEP(FAILED)) continue;
        const struct child_record *child = state_child(state, step->name);
        if (step->action != STEP_ACTION(RESTART) || child == NULL || !child_is_in_doubt(child))
            return false;
        has_failed_step = true;
    }
    return has_failed_step;
}

static void check_end(const struct state *state, const struct rollout *rollout)
{
    const Brood__Rollout *head = rollout->head;
    bool succeeded = head->state == ROLLOUT(SUCCEEDED);
    if (head->create_index > checks.calm_index && !head->automatic) {
        coverage_count(COVERED_LAST_ROLLBACK);
        if (!succeeded && !has_stopped_at_recovered_spec(state, rollout))
            world_fail("the rollback %s has not succeeded: %s", head->id, head->reason);
    }
    if (!rollout_is_active(rollout) && secrets_pending(state, head->create_index) != 0)
        world_fail("%s has ended, and still has pending secrets", head->id);
    if (!succeeded) return;
    coverage_count(head->automatic ? COVERED_ROLLED_BACK : COVERED_ROLLED_OUT);
    if (head->promoted) coverage_count(COVERED_PROMOTED);
    if (head->kind == ROLLOUT_KIND(RESTART) && rollout->change_count > 1)
        coverage_count(COVERED_SEVERAL_RESTARTED);
    if (head->rollback_of != NULL && head->supersedes == NULL)
        coverage_count(COVERED_ENDED_TAKEN_BACK);
    unsigned requested = GPOINTER_TO_UINT(g_hash_table_lookup(checks.targets, &head->create_index));
    for (size_t i = 0; i < rollout->change_count; i++) {
        const struct change *change = &rollout->changes[i];
        if (change->unchanged) continue;
        if (rollout_layer(rollout) == LAYER_RELEASE) check_secrets(state, head, change->name);
        if (change->only_secrets) continue;
        const struct rollout *undone =
            head->automatic ? state_rollout(state, rollout->undoes) : NULL;
        const struct change *failed =
            undone != NULL ? rollout_find_change(undone, change->name) : NULL;
        if (head->automatic)
            requested = failed != NULL && failed->from != NULL ? release_of(failed->from->spec) : 0;
        check_target(state, head, change, requested);
    }
}

struct entry {
    const struct state *state;
    const Brood__Command *command;
};

static void check_rollout(const struct rollout *rollout, const struct entry *entry)
{
    const struct state *state = entry->state;
    const Brood__Rollout *head = rollout->head;
    if (head->modify_index != state_index(state)) return;
    trace("%s: %s %s", head->id,
          json_enum_name(&brood__rollout__state__descriptor, (int)head->state), head->reason);
    if (head->create_index == state_index(state)) {
        for (size_t i = 0; i < rollout->change_count; i++)
            check_policy(state, &rollout->changes[i], entry->command);
        EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
            if (rollout_layer(rollout) == LAYER_OPERATION &&
                state_change_in(state, LAYER_RELEASE, change->name) != NULL)
                g_hash_table_add(checks.beside, g_strdup(head->id));
        record_moment(checks.begun, head->id);
        g_hash_table_insert(checks.targets, g_memdup2(&head->create_index, sizeof(uint64_t)),
                            GUINT_TO_POINTER(requested_release(entry->command)));
    }
    if (rollout->blocked_by != 0) coverage_count(COVERED_ROLLOUT_WAITED);
    if (head->unplaced != NULL) coverage_count(COVERED_ROLLOUT_UNPLACED);
    if (head->superseded_by != NULL) coverage_count(COVERED_SUPERSEDED);
    for (size_t i = 0; i < rollout->step_count; i++)
        check_step(state, &rollout->steps[i]);
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        check_first_key(state, change);
    if (!rollout_is_active(rollout) || head->state == ROLLOUT(PAUSED)) check_end(state, rollout);
}

static void observe_replica(const struct child_record *replica, void *state)
{
    if (replica->modify_index != state_index(state)) return;
    trace("%s: generation %" PRIu64 " %s on %s %s", replica->name, replica->generation,
          json_enum_name(&brood__child_state__descriptor, (int)replica->state),
          replica->node != NULL ? replica->node : "no node", replica->reason);
    if (replica->reported_state == BROOD__CHILD_STATE__RUNNING) ready_for(replica);
    if (child_move_is_unplaced(replica)) coverage_count(COVERED_DRAIN_UNPLACED);
    if (child_move_waits(replica)) coverage_count(COVERED_MOVE_WAITED);
}

static void observe_service(const struct workload *service, void *state)
{
    EACH_CHILD (child, walk_replicas(state, service->name, NULL))
        observe_replica(child, state);
}

void rollout_checks_applied(const struct state *state, const Brood__Command *command)
{
    EACH_SERVICE (service, state, NULL)
        observe_service(service, (void *)state);
    EACH_ROLLOUT (rollout, state, UINT64_MAX)
        check_rollout(rollout, &(struct entry){state, command});
    check_stops(state, command);
    EACH_POINTER (const struct child_record, old, checks.leaves) {
        check_drain_order(state, command, state_child(state, old->name));
        check_stop_order(state, state_child(state, old->name));
    }
    EACH_CHILD (child, walk_children(state, NULL))
        check_wait_ends(state, child);
    release_checks_applied(state, command);
    canary_checks_applied(state, command);
}
