#include "controlplane/leader_loop.h"
#include "controlplane/decide/bad_nodes.h"
#include "controlplane/decide/commands.h"
#include "controlplane/decide/drain_deadlines.h"
#include "controlplane/decide/due_times.h"
#include "controlplane/decide/lease_planner.h"
#include "controlplane/decide/leases.h"
#include "controlplane/decide/name_leases.h"
#include "controlplane/decide/rebalance.h"
#include "controlplane/decide/reconciler.h"
#include "controlplane/decide/rollout_timers.h"
#include "controlplane/decide/version_expiry.h"
#include "controlplane/membership_loop.h"
#include "controlplane/object_secrets.h"
#include "controlplane/server_status.h"
#include "lib/base/clock.h"
#include "lib/base/log/trace.h"
#include "lib/base/message.h"
#include "lib/base/random.h"
#include "lib/base/time_zone.h"
#include "lib/model/lease_parameters.h"
#include "lib/model/server_settings.h"
#include "raft_fsm/commands/key_timers.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/tokens.h"

#define POLL_MS 100          /* between two ticks */
#define ROUND_MS 10          /* of decisions in one turn: elections and renewals wait behind them */
#define EVALUATE_MAX_MS 1000 /* between two searches for bad nodes */
#define KILL_BUDGET_MS 500

struct leader_loop {
    struct proposals *proposals;
    struct shared_state *state;
    struct status_board *status;
    struct raft_node *node;
    struct leases *leases; /* changed under the state's write lock */
    struct reconciler *reconciler;
    struct membership_loop *membership;
    struct name_leases *names;
    struct rebalance *rebalance;
    struct rollout_timers *rollouts;
    struct era_watch era;
    struct version_expiry version_expiry;
    struct lease_planner parameters;
    bool witnesses_changing;        /* at the last tick */
    Brood__PutCluster *new_cluster; /* all but its id */
    const char *raft, *http;        /* of this server */
    const struct secret_keys *secret_keys;
    uv_timer_t timer;
    uv_timer_t due_timer; /* for a due time that comes before the next tick */
    bool leads;
    uint64_t term;           /* in which it leads */
    uint64_t event_position; /* of the next event to read */
    bool refused;            /* the queue accepts nothing: no round before the next tick */
    bool rebuild;            /* the work list, before the next round */
    /* Proposals of each kind; the next decision of a kind waits until all are applied. */
    unsigned in_flight, nodes_in_flight, names_in_flight, moves_in_flight, rollouts_in_flight,
        parameters_in_flight, schedules_in_flight, keys_in_flight, deletions_in_flight,
        versions_in_flight;
    bool keys_have_advanced; /* so that more may be due before the next tick */
    uint64_t evaluated_ms;   /* the last search for bad nodes */
    uint64_t sole_until_ms;  /* until then, a node may know no other server than this one */
    uint64_t swept_ms;       /* the last sweep of unused records */
    uint64_t held_until_ms;  /* moves, as last published */
};

/* ---- the leader's own proposals */

struct proposal {
    struct operation operation;
    struct leader_loop *loop;
    Brood__Command *command;
    unsigned *counter; /* may be NULL */
};

static void log_new_cluster(const struct leader_loop *loop, const Brood__Command *command)
{
    if (command->kind_case != BROOD__COMMAND__KIND_PUT_CLUSTER) return;
    const char *id = state_settings(shared_state_peek(loop->state)).cluster_id;
    if (g_strcmp0(command->put_cluster->cluster_id, id) != 0) return;
    g_message("created a new, empty cluster with the id %s. If you expected an existing cluster, "
              "stop this server and check that its data directory is mounted",
              id);
}

static void on_done(struct operation *operation)
{
    g_autofree struct proposal *proposal = operation->data;
    struct leader_loop *loop = proposal->loop;
    enum fault_code code = operation->result.fault.code;
    if (proposal->counter != NULL) *proposal->counter -= 1;
    /* A nearly full disk refuses a deletion at every tick, which must not hold up placements. */
    bool is_deletion = proposal->counter == &loop->deletions_in_flight;
    if ((code == FAULT_UNAVAILABLE && !is_deletion) || code == FAULT_NO_LEADER) {
        loop->refused = true;
        /* If an expiry was refused, so were refreshes: every name gets its full ttl again. */
        if (proposal->counter == &loop->names_in_flight) name_leases_clear(loop->names);
    }
    if (proposal->counter == &loop->keys_in_flight && operation->result.changed)
        loop->keys_have_advanced = true;
    if (code == FAULT_NONE) log_new_cluster(loop, proposal->command);
    /* The state machine may have refused a decision as stale. */
    if (loop->leads) reconciler_requeue(loop->reconciler, proposal->command);
    message_free(proposal->command);
    apply_result_clear(&operation->result);
}

/* Takes ownership of the command. */
static void propose(struct leader_loop *loop, Brood__Command *command, unsigned *counter)
{
    struct proposal *proposal = g_new0(struct proposal, 1);
    proposal->operation.done = on_done;
    proposal->operation.data = proposal;
    proposal->loop = loop;
    proposal->command = command;
    proposal->counter = counter;
    if (counter != NULL) *counter += 1;
    proposals_submit(loop->proposals, &proposal->operation, command);
}

static void propose_all(struct leader_loop *loop, GPtrArray *commands, unsigned *counter)
{
    for (guint i = 0; i < commands->len; i++)
        propose(loop, g_ptr_array_index(commands, i), counter);
    g_ptr_array_unref(commands);
}

static void propose_membership(void *loop, Brood__Command *command)
{
    propose(loop, command, NULL);
}

/* NULL if the kernel has no random bytes. */
static Brood__ObjectStoreSettings *object_settings_new(const struct leader_loop *loop)
{
    Brood__SecretEntry *key = object_secret_new_key(loop->secret_keys);
    if (key == NULL) return NULL;
    Brood__ObjectStoreSettings *settings = message_new(&brood__object_store_settings__descriptor);
    settings->version = 1;
    settings->key = key;
    return settings;
}

static void create_cluster(struct leader_loop *loop)
{
    g_autofree char *id = random_id_new(NULL);
    g_autofree char *uid_key = random_id_new(NULL);
    message_autofree Brood__ObjectStoreSettings *objects = object_settings_new(loop);
    if (id == NULL || uid_key == NULL || objects == NULL) return; /* until the next tick */
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command->put_cluster = message_copy(&loop->new_cluster->base);
    command->put_cluster->cluster_id = g_steal_pointer(&id);
    command->put_cluster->uid_key = g_steal_pointer(&uid_key);
    command->put_cluster->object_store = g_steal_pointer(&objects);
    propose(loop, command, &loop->in_flight);
}

/* Followers report new addresses to the leader's API, so the leader must record its own. */
static void record_addresses(struct leader_loop *loop, const struct state *state)
{
    const Brood__ServerRecord *self = state_find_server(state, raft_node_id(loop->node));
    if (self == NULL || loop->http == NULL || loop->in_flight > 0 ||
        (g_strcmp0(self->raft, loop->raft) == 0 && g_strcmp0(self->http, loop->http) == 0))
        return;
    g_message("this server has moved to %s (API) and %s (Raft)", loop->http, loop->raft);
    Brood__ServerRecord moved = *self, *servers[] = {&moved};
    moved.raft = (char *)loop->raft;
    moved.http = (char *)loop->http;
    Brood__PutCluster put = BROOD__PUT_CLUSTER__INIT;
    put.servers = servers;
    put.n_servers = 1;
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command->put_cluster = message_copy(&put.base);
    propose(loop, command, &loop->in_flight);
}

/* Stores the initial name and settings in an existing cluster that has never had them. */
static void complete_cluster(struct leader_loop *loop, const struct state *state)
{
    struct cluster_settings current = state_settings(state);
    Brood__PutCluster put = BROOD__PUT_CLUSTER__INIT;
    if (current.name == NULL) put.cluster_name = loop->new_cluster->cluster_name;
    if (server_settings_lack(current.servers, loop->new_cluster->initial_settings))
        put.initial_settings = loop->new_cluster->initial_settings;
    message_autofree Brood__ObjectStoreSettings *objects =
        state_object_settings(state) == NULL ? object_settings_new(loop) : NULL;
    put.object_store = objects;
    if (put.cluster_name == NULL && put.initial_settings == NULL && objects == NULL) return;
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command->put_cluster = message_copy(&put.base);
    propose(loop, command, NULL);
}

static void settle_era(struct leader_loop *loop)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_SETTLE_ERA;
    command->settle_era = message_new(&brood__settle_era__descriptor);
    command->settle_era->number = loop->era.number;
    propose(loop, command, &loop->nodes_in_flight);
}

/* ---- leases */

static bool is_gone(const struct node_record *node)
{
    return node == NULL || node_is_gone(node);
}

/* The node may hold a lease that this server does not know of. */
static bool lacks_lease(const struct leader_loop *loop, const struct node_record *node)
{
    return !node_is_gone(node) && leases_end_ms(loop->leases, node->name, node->session) == 0;
}

const struct leases *leader_loop_leases(const struct leader_loop *loop)
{
    return loop->leases;
}

int64_t leader_loop_lease_remaining_ms(const struct leader_loop *loop, const char *node,
                                       uint64_t session)
{
    uint64_t end_ms = leases_end_ms(loop->leases, node, session), now_ms = clock_boot_ms();
    if (end_ms == 0) return -1;
    return end_ms > now_ms ? (int64_t)(end_ms - now_ms) : 0;
}

const struct agent_stall *leader_loop_agent_stall(const struct leader_loop *loop,
                                                  const struct node_record *node)
{
    return leases_stall(loop->leases, node->name, node->session);
}

bool leader_loop_may_have_heard(const struct leader_loop *loop, const struct node_record *node,
                                int64_t within_ms)
{
    return lacks_lease(loop, node) || leases_may_have_heard(loop->leases, node->name, node->session,
                                                            within_ms, clock_boot_ms());
}

/* Takes the write lock, under which the leases are changed, and updates them from the state. */
static void lock_leases(struct leader_loop *loop)
{
    shared_state_lock(loop->state);
    leases_configure(loop->leases, shared_state_peek(loop->state), clock_boot_ms());
}

/* The oldest assignment that the agent lacks, or 0. The node's newest index does not tell: that
 * child may have left the node before the agent polled, and the agent then never receives it. */
static uint64_t find_pending_index(const struct state *state, const struct lease_renewal *renewal)
{
    g_autoptr(GPtrArray) pending = state_assigned(state, renewal->node, renewal->assignments_index);
    return pending->len > 0 ? ((const struct child_record *)pending->pdata[0])->wanted_index : 0;
}

/* A node that was revoked during its session cannot regain the leader, so as a straggler it would
 * keep its children until max_outage_ms. */
static void list_revoked(const struct state *state, Brood__LeaseGrant *grant)
{
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        const struct token_record *record = state_node_credentials(state, at.node->name);
        if (is_gone(at.node) || record == NULL || record->token->revoked_index < at.node->session)
            continue;
        size_t count = ++grant->n_revoked_stragglers;
        grant->revoked_stragglers = g_renew(uint32_t, grant->revoked_stragglers, count);
        grant->revoked_stragglers[count - 1] = straggler_tag(at.node->name);
    }
}

void leader_loop_renew(struct leader_loop *loop, struct operation *operation)
{
    g_assert(operation->kind == OPERATION_RENEWAL);
    struct lease_renewal *renewal = &operation->renewal;
    struct apply_result *result = &operation->result;
    const struct state *state = shared_state_peek(loop->state);
    const struct node_record *node = state_node(state, renewal->node);
    /* Only a leader that has taken over the leases of this term can record a grant. */
    if (!loop->leads || !raft_node_is_ready(loop->node) ||
        raft_node_term(loop->node) != loop->term) {
        fault_set(&result->fault, FAULT_NO_LEADER, "", "this server is not the leader");
        return;
    }
    if (is_gone(node) || node->session != renewal->session) {
        fault_set(&result->fault, FAULT_CONFLICT, "",
                  "the node's session has ended; register again");
        return;
    }
    renewal->report_sequence = state_node_report_sequence(state, node->name);
    renewal->may_fail_over = bad_node_may_fail_over(state, node);
    lock_leases(loop);
    uint64_t now_ms = clock_boot_ms();
    bool admitted =
        leases_admit(loop->leases, renewal, find_pending_index(state, renewal), loop->term, now_ms);
    if (admitted)
        result->grant = leases_renew(loop->leases, renewal, loop->term, now_ms,
                                     shared_state_steady_ms(loop->state));
    shared_state_unlock(loop->state);
    if (!admitted) {
        fault_set(&result->fault, FAULT_UNAVAILABLE, "", "the node's lease is not renewed: %s",
                  leases_describe_lag(loop->leases, node->name));
        return;
    }
    if (result->grant == NULL) {
        trace_record(TRACE_LEASE, "%s renewal refused: lease expired", node->name);
        fault_set(&result->fault, FAULT_CONFLICT, "",
                  "the node's lease expired, and its children are being moved; register again");
        return;
    }
    MESSAGE_SET(result->grant, assignments_index, state_node_wanted_index(state, node->name));
    if (node->leaving)
        MESSAGE_SET(result->grant, may_leave, !parameters_await_handover(state, node->name));
    if (renewal->stragglers.any) list_revoked(state, result->grant);
    result->grant->servers = state_server_addresses(state);
    result->grant->n_servers = g_strv_length(result->grant->servers);
}

/* A new leader cannot know what the former one granted last, so it treats every lease as granted
 * now. */
static void assume_leases(struct leader_loop *loop)
{
    lock_leases(loop);
    EACH_NODE (node, shared_state_peek(loop->state), NULL) {
        if (lacks_lease(loop, node))
            leases_assume(loop->leases, node->name, node->session, clock_boot_ms());
    }
    shared_state_unlock(loop->state);
}

/* When a change of the witnesses has ended. */
static void log_witnesses(struct leader_loop *loop, const Brood__LeaseParameters *parameters)
{
    bool was_changing = loop->witnesses_changing;
    loop->witnesses_changing = parameters->next_witnesses != NULL;
    if (!was_changing || loop->witnesses_changing) return;
    g_autoptr(GString) names = g_string_new(NULL);
    for (size_t i = 0; i < witness_set_size(parameters->witnesses); i++)
        g_string_append_printf(names, " %s", parameters->witnesses->members[i]->name);
    g_message("witnesses:%s", names->len > 0 ? names->str : " none");
}

static void tick_parameters(struct leader_loop *loop, const struct state *state)
{
    log_witnesses(loop, state_lease_parameters(state));
    if (loop->parameters_in_flight > 0) return;
    message_autofree Brood__LeaseParameters *parameters =
        lease_planner_tick(&loop->parameters, state, loop->leases, clock_boot_ms(),
                           shared_state_steady_ms(loop->state));
    if (parameters == NULL) return;
    if (parameters->request_key == NULL) parameters->request_key = random_id_new(NULL);
    if (parameters->request_key == NULL) return;
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command->put_cluster = message_new(&brood__put_cluster__descriptor);
    command->put_cluster->parameters = g_steal_pointer(&parameters);
    propose(loop, command, &loop->parameters_in_flight);
}

/* ---- leadership */

static void become_leader(struct leader_loop *loop)
{
    const struct state *state = shared_state_peek(loop->state);
    g_message("this server is now the leader");
    loop->leads = loop->rebuild = true;
    loop->term = raft_node_term(loop->node);
    loop->swept_ms = clock_boot_ms();
    loop->event_position = events_end_position(state_events(state));
    loop->era = (struct era_watch){.number = 0};
    loop->parameters = (struct lease_planner){.idle = false};
    assume_leases(loop);
    trace_record(TRACE_LEASE, "all leases extended by the new leader");
    name_leases_clear(loop->names);
    rebalance_clear(loop->rebalance);
    rollout_timers_clear(loop->rollouts);
    version_expiry_clear(&loop->version_expiry);
    if (state_settings(state).cluster_id[0] == '\0') create_cluster(loop);
    else complete_cluster(loop, state);
    record_addresses(loop, state);
}

void leader_loop_step_down(struct leader_loop *loop)
{
    if (!loop->leads) return;
    g_message("this server is no longer the leader");
    loop->leads = false;
    loop->held_until_ms = 0;
    server_status_set_moves_held(loop->status, 0);
    shared_state_lock(loop->state);
    leases_clear(loop->leases);
    shared_state_unlock(loop->state);
}

void leader_loop_follow_role(struct leader_loop *loop, struct raft_node *node)
{
    loop->node = node;
    if (!raft_node_is_ready(node)) {
        leader_loop_step_down(loop);
        return;
    }
    if (loop->leads && raft_node_term(node) != loop->term) {
        /* It lost and won again within one turn. Another leader may have granted leases in
         * between, so what was decided in the former term must not be proposed in this one. */
        leader_loop_step_down(loop);
        proposals_drop_writes(loop->proposals);
    }
    if (!loop->leads) become_leader(loop);
}

void leader_loop_hand_over(struct leader_loop *loop)
{
    if (loop->leads)
        raft_node_transfer_to(loop->node, membership_loop_successor(loop->membership, loop->node));
}

bool leader_loop_leads(const struct leader_loop *loop)
{
    return loop->leads;
}

/* ---- in each turn of the loop */

static void on_event(struct leader_loop *loop, const struct event *event)
{
    reconciler_observe(loop->reconciler, event);
    if (event->assignment) raft_node_hasten_commit(loop->node); /* its agent may use a follower */
    if (event->topic == BROOD__EVENT__TOPIC__NODE || event->topic == BROOD__EVENT__TOPIC__CLUSTER)
        loop->parameters.idle = false;
    if (event->topic != BROOD__EVENT__TOPIC__NODE) return;
    g_message("node %s: %s%s%s", event->name, event->type, event->reason != NULL ? ": " : "",
              event->reason != NULL ? event->reason : "");
    const struct state *state = shared_state_peek(loop->state);
    const struct node_record *node = state_node(state, event->name);
    lock_leases(loop);
    if (is_gone(node)) {
        leases_forget(loop->leases, event->name);
    } else if (node->session == event->index) {
        /* A registration is a sign of life, and its response was sent after it was committed: it
         * counts as a grant. */
        leases_grant(loop->leases, node->name, node->session, clock_boot_ms());
    }
    shared_state_unlock(loop->state);
}

static void read_events(struct leader_loop *loop)
{
    const struct state *state = shared_state_peek(loop->state);
    const struct events *events = state_events(state);
    if (loop->event_position < events_first_position(events)) {
        /* More events arrived at once than the ring buffer holds. Without a scan of the whole
         * state, a missed child would never be started, and a missed node never be declared
         * lost. */
        loop->event_position = events_first_position(events);
        loop->rebuild = true;
        loop->parameters.idle = false;
        assume_leases(loop);
    }
    for (uint64_t at = loop->event_position; at < events_end_position(events); at++)
        on_event(loop, events_at(events, at));
    loop->event_position = events_end_position(events);
}

void leader_loop_restored(struct leader_loop *loop)
{
    loop->event_position = 0;
    loop->rebuild = true;
}

/* The time counts from the first call, which follows the listing of work and the first decision.
 * If that is a placement, it also prepares the scheduler, which with thousands of nodes would leave
 * no time for the decisions that profit from it. */
static bool is_time_up(void *data)
{
    uint64_t *end_ns = data;
    if (*end_ns == 0) *end_ns = uv_hrtime() + ROUND_MS * UINT64_C(1000000);
    return uv_hrtime() >= *end_ns;
}

static void run_round(struct leader_loop *loop)
{
    const struct state *state = shared_state_peek(loop->state);
    uint64_t end_ns = 0;
    GPtrArray *commands = g_ptr_array_new();
    if (loop->rebuild) {
        loop->rebuild = false;
        reconciler_rebuild(loop->reconciler, state);
    }
    reconciler_step(loop->reconciler, state, shared_state_steady_ms(loop->state), is_time_up,
                    &end_ns, commands);
    propose_all(loop, commands, &loop->in_flight);
    /* Work is left, and no commit will wake the loop. */
    if (loop->in_flight == 0 && reconciler_has_work(loop->reconciler))
        proposals_wake(loop->proposals);
}

/* One command at a time, so that placements and other writes never queue behind many. */
static void propose_reasons(struct leader_loop *loop)
{
    GPtrArray *commands = g_ptr_array_new();
    reconciler_flush_reasons(loop->reconciler, commands);
    propose_all(loop, commands, &loop->in_flight);
}

static void on_due(uv_timer_t *timer)
{
    (void)timer; /* the turn that follows does the work */
}

/* The wall clock is read in every turn, so a clock step is noticed by the next tick. */
static void advance_schedules(struct leader_loop *loop)
{
    const struct state *state = shared_state_peek(loop->state);
    uint64_t wake_ms = state_schedules_wake_at_ms(state);
    if (wake_ms == UINT64_MAX || loop->refused || loop->schedules_in_flight > 0) return;
    uint64_t now_ms = clock_wall_ms();
    if (wake_ms <= now_ms) {
        GPtrArray *commands = g_ptr_array_new();
        due_times_step(state, now_ms, time_zone_load, commands);
        propose_all(loop, commands, &loop->schedules_in_flight);
    } else if (wake_ms - now_ms <= POLL_MS) {
        uv_update_time(loop->due_timer.loop);
        uv_timer_start(&loop->due_timer, on_due, wake_ms - now_ms, 0);
    }
}

static void advance_keys(struct leader_loop *loop, const struct state *state)
{
    if (loop->keys_in_flight > 0) return;
    loop->keys_have_advanced = false;
    g_autoptr(GPtrArray) due =
        key_timers_due(state, shared_state_steady_ms(loop->state), clock_wall_ms());
    GPtrArray *commands = g_ptr_array_new();
    EACH_POINTER (const char, service, due) {
        Brood__Command *command = commands_add(commands, BROOD__COMMAND__KIND_ADVANCE_KEYS);
        command->advance_keys->service = g_strdup(service);
    }
    propose_all(loop, commands, &loop->keys_in_flight);
}

void leader_loop_turn(struct leader_loop *loop)
{
    if (!loop->leads) return;
    read_events(loop);
    advance_schedules(loop);
    if (loop->keys_have_advanced && !loop->refused)
        advance_keys(loop, shared_state_peek(loop->state));
    if (loop->refused || loop->in_flight > 0) return;
    if (loop->rebuild || reconciler_has_work(loop->reconciler)) run_round(loop);
    bool is_idle = loop->in_flight == 0 && !reconciler_has_work(loop->reconciler);
    if (is_idle && reconciler_has_many_reasons(loop->reconciler)) propose_reasons(loop);
}

/* ---- every POLL_MS */

static void publish_hold(struct leader_loop *loop, uint64_t until_ms)
{
    if (until_ms == loop->held_until_ms) return;
    g_message(until_ms != 0
                  ? "more than half of the nodes are lost; pausing moves of children for one minute"
                  : "moves of children are no longer paused");
    loop->held_until_ms = until_ms;
    server_status_set_moves_held(loop->status, until_ms);
}

static void tick_names_and_balance(struct leader_loop *loop, const struct state *state)
{
    if (loop->names_in_flight == 0) {
        GPtrArray *commands = g_ptr_array_new();
        name_leases_tick(loop->names, state, clock_boot_ms(), commands);
        propose_all(loop, commands, &loop->names_in_flight);
    }
    if (loop->moves_in_flight == 0 && reconciler_held_until_ms(loop->reconciler) == 0) {
        GPtrArray *commands = g_ptr_array_new();
        rebalance_tick(loop->rebalance, state, clock_boot_ms(), commands);
        propose_all(loop, commands, &loop->moves_in_flight);
    }
}

static void tick_rollouts(struct leader_loop *loop, const struct state *state)
{
    if (loop->rollouts_in_flight > 0) return;
    GPtrArray *commands = g_ptr_array_new();
    rollout_timers_tick(loop->rollouts, state, clock_boot_ms(), commands);
    propose_all(loop, commands, &loop->rollouts_in_flight);
}

/* It visits every node, so each node adds a millisecond to the time between two searches. */
static void find_bad_nodes(struct leader_loop *loop, const struct state *state, GPtrArray *commands)
{
    uint64_t now_ms = clock_boot_ms();
    if (now_ms < loop->evaluated_ms + MIN(state_node_count(state), EVALUATE_MAX_MS)) return;
    loop->evaluated_ms = now_ms;
    bad_nodes_evaluate(state, loop->leases, shared_state_steady_ms(loop->state), commands);
}

/* Sweeps unused records. Time enters the state only with commands, so this one is also proposed
 * after a long idle period, and after a step of the clock. */
static void record_time(struct leader_loop *loop, const struct state *state, uint64_t steady_ms)
{
    struct cluster_settings settings = state_settings(state);
    uint64_t retention_ms = (uint64_t)MIN(settings.retention_ms, settings.node_retention_ms);
    uint64_t last_ms = state_steady_ms(state);
    /* A later removal of a node must cover the certificates that are issued at the new date. */
    bool has_jumped_ahead = state_authority(state) != NULL &&
                            clock_wall_ms() > state_date_of(state, steady_ms) + LIMIT_BACKDATED_MS;
    if (!has_jumped_ahead && steady_ms < last_ms + STEADY_RECORD_MS &&
        clock_boot_ms() < loop->swept_ms + MIN(retention_ms, STEADY_RECORD_MS) &&
        clock_wall_ms() + SCHEDULE_AHEAD_MS >= state_date_of(state, last_ms))
        return;
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_FORGET;
    command->forget = message_new(&brood__forget__descriptor);
    MESSAGE_SET(command->forget, unused, true);
    loop->swept_ms = clock_boot_ms();
    propose(loop, command, &loop->in_flight);
}

/* Nodes learn of new servers when they renew their leases. A server that was the only one must
 * not leave before they have had time to do so. */
static void tick_membership(struct leader_loop *loop, const struct state *state)
{
    const Brood__ServerRecord *self = state_find_server(state, raft_node_id(loop->node));
    struct raft_node_peer second;
    uint64_t now_ms = clock_boot_ms();
    if (!raft_node_peer(loop->node, 1, &second))
        loop->sole_until_ms = now_ms + (uint64_t)state_settings(state).lease_ms / 2;
    else if (self != NULL && self->leaving && now_ms < loop->sole_until_ms) return;
    membership_loop_tick(loop->membership, loop->node);
}

static void tick_versions(struct leader_loop *loop, const struct state *state)
{
    if (loop->versions_in_flight > 0) return;
    GPtrArray *commands = g_ptr_array_new();
    version_expiry_tick(&loop->version_expiry, state, shared_state_steady_ms(loop->state),
                        commands);
    propose_all(loop, commands, &loop->versions_in_flight);
}

static void tick_deletions(struct leader_loop *loop, const struct state *state)
{
    if (loop->deletions_in_flight > 0) return;
    GPtrArray *commands = g_ptr_array_new();
    reconciler_continue_deletion(state, commands);
    propose_all(loop, commands, &loop->deletions_in_flight);
}

static void on_tick(uv_timer_t *timer)
{
    struct leader_loop *loop = timer->data;
    loop->refused = false;
    if (!loop->leads) return;
    const struct state *state = shared_state_peek(loop->state);
    if (state_settings(state).cluster_id[0] == '\0') {
        if (loop->in_flight == 0) create_cluster(loop);
        return;
    }
    record_addresses(loop, state);
    tick_membership(loop, state);
    read_events(
        loop); /* every node that has registered must have a lease before they are evaluated */
    lock_leases(loop);
    leases_tick(loop->leases, clock_boot_ms());
    uint64_t stall_ms = server_status_http_stall_ms(loop->status);
    leases_excuse_stall(loop->leases, stall_ms, clock_boot_ms());
    shared_state_unlock(loop->state);
    bool settled = era_watch_tick(&loop->era, state, loop->leases, clock_boot_ms());
    if (loop->nodes_in_flight == 0) {
        if (settled) settle_era(loop);
        GPtrArray *commands = g_ptr_array_new();
        shared_state_lock(loop->state);
        reconciler_watch_nodes(loop->reconciler, state, loop->leases, clock_boot_ms(), commands);
        shared_state_unlock(loop->state);
        find_bad_nodes(loop, state, commands);
        drain_deadlines_tick(state, shared_state_steady_ms(loop->state), commands);
        publish_hold(loop, reconciler_held_until_ms(loop->reconciler));
        propose_all(loop, commands, &loop->nodes_in_flight);
    }
    tick_parameters(loop, state);
    tick_names_and_balance(loop, state);
    tick_rollouts(loop, state);
    advance_keys(loop, state);
    tick_versions(loop, state);
    tick_deletions(loop, state);
    uint64_t now_ms = shared_state_steady_ms(loop->state);
    if (loop->in_flight == 0 && reconciler_deadline_ms(loop->reconciler) <= now_ms) run_round(loop);
    if (loop->in_flight == 0) propose_reasons(loop);
    if (loop->in_flight == 0) record_time(loop, state, now_ms);
}

/* ---- opening and closing */

struct leader_loop *leader_loop_open(uv_loop_t *uv, struct proposals *proposals,
                                     struct shared_state *state, struct status_board *status,
                                     struct peer_reports *reports)
{
    struct leader_loop *loop = g_new0(struct leader_loop, 1);
    loop->proposals = proposals;
    loop->state = state;
    loop->status = status;
    loop->leases = leases_new();
    loop->reconciler = reconciler_new();
    loop->membership = membership_loop_new(status, reports, propose_membership, loop);
    loop->names = name_leases_new();
    loop->rebalance = rebalance_new();
    loop->rollouts = rollout_timers_new();
    uv_timer_init(uv, &loop->timer);
    loop->timer.data = loop;
    uv_timer_init(uv, &loop->due_timer);
    return loop;
}

void leader_loop_start(struct leader_loop *loop, const char *cluster_name,
                       const Brood__ServerSettings *initial_settings, int64_t lease_ms,
                       const struct raft_node_member *members, size_t count)
{
    g_assert(loop->new_cluster == NULL);
    Brood__PutCluster *put = loop->new_cluster = message_new(&brood__put_cluster__descriptor);
    put->has_lease_ms = put->has_kill_budget_ms = true;
    put->cluster_name = g_strdup(cluster_name);
    if (initial_settings != NULL) put->initial_settings = message_copy(&initial_settings->base);
    put->lease_ms = lease_ms;
    put->kill_budget_ms = KILL_BUDGET_MS;
    put->n_servers = count;
    put->servers = g_new(Brood__ServerRecord *, count);
    for (size_t i = 0; i < count; i++) {
        put->servers[i] = message_new(&brood__server_record__descriptor);
        put->servers[i]->has_id = true;
        put->servers[i]->id = members[i].id;
        put->servers[i]->raft = g_strdup(members[i].raft);
        put->servers[i]->http = g_strdup(members[i].http);
    }
    uv_timer_start(&loop->timer, on_tick, POLL_MS / 5, POLL_MS);
}

void leader_loop_set_addresses(struct leader_loop *loop, const char *raft, const char *http)
{
    loop->raft = raft;
    loop->http = http;
}

void leader_loop_set_secret_keys(struct leader_loop *loop, const struct secret_keys *keys)
{
    loop->secret_keys = keys;
}

void leader_loop_close(struct leader_loop *loop)
{
    loop->leads = false;
    uv_close((uv_handle_t *)&loop->timer, NULL);
    uv_close((uv_handle_t *)&loop->due_timer, NULL);
}

void leader_loop_free(struct leader_loop *loop)
{
    leases_free(loop->leases);
    reconciler_free(loop->reconciler);
    membership_loop_free(loop->membership);
    name_leases_free(loop->names);
    rebalance_free(loop->rebalance);
    rollout_timers_free(loop->rollouts);
    version_expiry_clear(&loop->version_expiry);
    message_free(loop->new_cluster);
    g_free(loop);
}
