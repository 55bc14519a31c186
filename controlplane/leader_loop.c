#include "controlplane/leader_loop.h"
#include "base/clock.h"
#include "controlplane/decide/bad_nodes.h"
#include "controlplane/decide/era_watch.h"
#include "controlplane/decide/name_leases.h"
#include "controlplane/decide/rebalance.h"
#include "controlplane/decide/reconciler.h"
#include "controlplane/membership_loop.h"
#include "controlplane/operations_loop.h"
#include <stdio.h>
#include <sys/random.h>
#include <time.h>

#define LOOK_MS 100 /* how often leases are looked at */
#define ROUND_MS                                                                                   \
    20 /* of decisions in one turn of the loop: elections and renewals wait behind them */
#define KILL_BUDGET_MS 500

struct leader_loop {
    struct operations *operations;
    struct reconciler *reconciler;
    struct membership_loop *membership;
    struct name_leases *names;
    struct rebalance *rebalance;
    uv_timer_t look;
    bool leads;
    bool refused;       /* the queue takes nothing: no round before the next look */
    bool rebuild;       /* the work list is to be made anew before the next round */
    unsigned in_flight; /* proposals of rounds; the next round comes when all are applied */
    unsigned nodes_in_flight;
    unsigned names_in_flight, moves_in_flight;
    uint64_t wall_ms;       /* at the last look */
    uint64_t held_until_ms; /* moves, as was last told */
    struct era_watch era;
    int64_t lease_ms;
    GPtrArray *servers; /* Brood__ServerRecord * of the first members */
    bool cluster_in_flight;
};

/* A proposal of the leader's own. It frees itself. */
struct proposal {
    struct operation operation;
    struct leader_loop *loop;
    Brood__Command *command; /* a round's, to look at its children again; NULL for others */
    unsigned *counter;
};

static uint64_t wall_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void on_done(struct operation *operation)
{
    struct proposal *proposal = operation->operation_data;
    struct leader_loop *loop = proposal->loop;
    enum fault_code code = operation->result.fault.code;
    if (proposal->counter != NULL) *proposal->counter -= 1;
    if (code == FAULT_UNAVAILABLE || code == FAULT_NO_LEADER) {
        loop->refused = true;
        /* As much as an expiry, refreshes were refused meanwhile: all names count anew. */
        if (proposal->counter == &loop->names_in_flight) name_leases_clear(loop->names);
    }
    /* What was refused as decided on old news is looked at once more; what was done is soon off the
     * list again. */
    if (proposal->command != NULL && loop->leads)
        reconciler_look_again(loop->reconciler, proposal->command);
    if (proposal->command != NULL) brood__command__free_unpacked(proposal->command, NULL);
    apply_result_clear(&operation->result);
    g_free(proposal);
}

/* Takes the command over. */
static void propose(struct leader_loop *loop, Brood__Command *command, unsigned *counter)
{
    struct proposal *proposal = g_new0(struct proposal, 1);
    proposal->operation.done = on_done;
    proposal->operation.operation_data = proposal;
    proposal->loop = loop;
    proposal->command = command;
    proposal->counter = counter;
    if (counter != NULL) *counter += 1;
    operations_propose(loop->operations, &proposal->operation, command);
}

static void propose_all(struct leader_loop *loop, GPtrArray *commands, unsigned *counter)
{
    for (guint i = 0; i < commands->len; i++)
        propose(loop, g_ptr_array_index(commands, i), counter);
    g_ptr_array_unref(commands);
}

/* ------------------------------------------------------- a cluster's first words */

static void name_cluster(struct leader_loop *loop)
{
    uint8_t random[16];
    char id[2 * sizeof random + 1];
    if (getrandom(random, sizeof random, 0) != sizeof random) {
        return;
    } /* tried again at the next look */
    for (size_t i = 0; i < sizeof random; i++)
        snprintf(id + 2 * i, 3, "%02x", random[i]);
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    Brood__PutCluster *put = command->put_cluster = g_new(Brood__PutCluster, 1);
    brood__put_cluster__init(put);
    put->cluster_id = g_strdup(id);
    put->has_lease_ms = put->has_kill_budget_ms = true;
    put->lease_ms = loop->lease_ms;
    put->kill_budget_ms = KILL_BUDGET_MS;
    put->n_servers = loop->servers->len;
    put->servers = g_new0(Brood__ServerRecord *, loop->servers->len + 1);
    for (guint i = 0; i < loop->servers->len; i++) {
        const Brood__ServerRecord *server = g_ptr_array_index(loop->servers, i);
        put->servers[i] = g_new(Brood__ServerRecord, 1);
        brood__server_record__init(put->servers[i]);
        put->servers[i]->has_id = true;
        put->servers[i]->id = server->id;
        put->servers[i]->raft = g_strdup(server->raft);
        put->servers[i]->http = g_strdup(server->http);
    }
    propose(loop, command, &loop->in_flight);
}

/* -------------------------------------------------------------------- hooks */

static bool grant_at_election(const struct node_record *node, void *data)
{
    struct leader_loop *loop = data;
    if (node->state == BROOD__NODE_STATE__NODE_READY ||
        node->state == BROOD__NODE_STATE__NODE_SILENT) {
        leases_grant(operations_leases(loop->operations), node->name, node->session,
                     clock_boot_ms());
    }
    return true;
}

/* A new leader cannot know what the former one granted last, so it treats every lease as granted
 * now. */
static void hold_off(struct leader_loop *loop)
{
    const struct state *state = operations_state(loop->operations);
    struct cluster_settings settings = state_settings(state);
    struct leases *leases = operations_leases(loop->operations);
    operations_write_lock(loop->operations);
    leases_clear(leases);
    leases_configure(leases, settings.lease_ms, settings.kill_budget_ms);
    state_each_node(state, NULL, grant_at_election, loop);
    operations_write_unlock(loop->operations);
}

static void on_led(void *data, bool leads)
{
    struct leader_loop *loop = data;
    loop->leads = leads;
    g_message(leads ? "this server leads" : "this server leads no more");
    loop->era = (struct era_watch){.number = 0};
    if (leads) {
        hold_off(loop);
        loop->rebuild = true;
        name_leases_clear(loop->names);
        rebalance_clear(loop->rebalance);
        if (state_settings(operations_state(loop->operations)).cluster_id[0] == '\0')
            name_cluster(loop);
    } else {
        loop->held_until_ms = 0;
        operations_hold(loop->operations, 0);
        operations_write_lock(loop->operations);
        leases_clear(operations_leases(loop->operations));
        operations_write_unlock(loop->operations);
    }
}

static void on_event(void *data, const struct event *event)
{
    struct leader_loop *loop = data;
    reconciler_observe(loop->reconciler, event);
    if (event->topic != BROOD__EVENT__TOPIC__NODE) return;
    g_message("node %s: %s%s%s", event->name, event->type, event->reason != NULL ? ": " : "",
              event->reason != NULL ? event->reason : "");
    const struct state *state = operations_state(loop->operations);
    const struct node_record *node = state_node(state, event->name);
    struct leases *leases = operations_leases(loop->operations);
    struct cluster_settings settings = state_settings(state);
    operations_write_lock(loop->operations);
    leases_configure(leases, settings.lease_ms, settings.kill_budget_ms);
    if (node == NULL || node->state == BROOD__NODE_STATE__NODE_LOST ||
        node->state == BROOD__NODE_STATE__NODE_LEFT) {
        leases_forget(leases, event->name);
    } else if (node->session == event->index) {
        /* A registration is a sign of life, and it was answered after it was committed: it counts
         * as a grant. */
        leases_grant(leases, node->name, node->session, clock_boot_ms());
    }
    operations_write_unlock(loop->operations);
}

static bool grant_if_unknown(const struct node_record *node, void *data)
{
    struct leader_loop *loop = data;
    if (leases_end_ms(operations_leases(loop->operations), node->name, node->session) != 0)
        return true;
    return grant_at_election(node, data);
}

/* A child that nobody looks at is never started; a node whose registration went unheard would never
 * be called lost. */
static void on_missed(void *data)
{
    struct leader_loop *loop = data;
    loop->rebuild = true;
    operations_write_lock(loop->operations);
    state_each_node(operations_state(loop->operations), NULL, grant_if_unknown, loop);
    operations_write_unlock(loop->operations);
}

static void on_restored(void *data)
{
    ((struct leader_loop *)data)->rebuild = true;
}

static bool is_time_up(void *data)
{
    return uv_hrtime() >= *(const uint64_t *)data;
}

static void run_round(struct leader_loop *loop)
{
    const struct state *state = operations_state(loop->operations);
    uint64_t end_ns = uv_hrtime() + ROUND_MS * UINT64_C(1000000);
    GPtrArray *commands = g_ptr_array_new();
    if (loop->rebuild) {
        loop->rebuild = false;
        reconciler_rebuild(loop->reconciler, state);
    }
    reconciler_step(loop->reconciler, state, wall_ms(), is_time_up, &end_ns, commands);
    propose_all(loop, commands, &loop->in_flight);
    /* Nothing to wait for, and more to look at: in the next turn of the loop, whether or not
     * something else happens. */
    if (loop->in_flight == 0 && reconciler_has_work(loop->reconciler))
        operations_turn_again(loop->operations);
}

static void on_turn(void *data)
{
    struct leader_loop *loop = data;
    if (!loop->leads || loop->refused || loop->in_flight > 0) return;
    if (loop->rebuild || reconciler_has_work(loop->reconciler)) run_round(loop);
}

/* `command` is freed with its proposal, but its children need no second look. */
static void propose_membership(void *data, Brood__Command *command)
{
    struct leader_loop *loop = data;
    propose(loop, command, NULL);
}

static bool on_admit(void *data, uint64_t id, uint64_t replaces, bool removing, struct fault *fault)
{
    struct leader_loop *loop = data;
    return membership_loop_admit(operations_node(loop->operations), id, replaces, removing, fault);
}

static void tell_hold(struct leader_loop *loop, uint64_t until_ms)
{
    if (until_ms == loop->held_until_ms) return;
    g_message(until_ms != 0 ? "more than half of the nodes are lost: moves are held for a minute"
                            : "moves are not held any more");
    loop->held_until_ms = until_ms;
    operations_hold(loop->operations, until_ms);
}

static void settle_era(struct leader_loop *loop)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_SETTLE_ERA;
    command->settle_era = g_new(Brood__SettleEra, 1);
    brood__settle_era__init(command->settle_era);
    command->settle_era->number = loop->era.number;
    propose(loop, command, &loop->nodes_in_flight);
}

/* What is for no child in particular: names whose time has passed, and the next moves of a
 * rebalance. */
static void look_at_the_rest(struct leader_loop *loop, const struct state *state)
{
    if (loop->names_in_flight == 0) {
        GPtrArray *commands = g_ptr_array_new();
        name_leases_look(loop->names, state, clock_boot_ms(), commands);
        propose_all(loop, commands, &loop->names_in_flight);
    }
    if (loop->moves_in_flight == 0 && reconciler_held_until_ms(loop->reconciler) == 0) {
        GPtrArray *commands = g_ptr_array_new();
        rebalance_look(loop->rebalance, state, clock_boot_ms(), commands);
        propose_all(loop, commands, &loop->moves_in_flight);
    }
}

static void on_look(uv_timer_t *timer)
{
    struct leader_loop *loop = timer->data;
    loop->refused = false;
    if (!loop->leads) return;
    const struct state *state = operations_state(loop->operations);
    if (state_settings(state).cluster_id[0] == '\0') {
        if (loop->in_flight == 0) name_cluster(loop);
        return;
    }
    membership_loop_look(loop->membership, operations_node(loop->operations));
    operations_write_lock(loop->operations);
    leases_tick(operations_leases(loop->operations), clock_boot_ms());
    operations_write_unlock(loop->operations);
    bool settled = era_watch_look(&loop->era, state, clock_boot_ms());
    if (loop->nodes_in_flight == 0) {
        if (settled) settle_era(loop);
        GPtrArray *commands = g_ptr_array_new();
        operations_write_lock(loop->operations);
        reconciler_watch_nodes(loop->reconciler, state, operations_leases(loop->operations),
                               clock_boot_ms(), commands);
        operations_write_unlock(loop->operations);
        bad_nodes_judge(state, operations_leases(loop->operations), wall_ms(), commands);
        tell_hold(loop, reconciler_held_until_ms(loop->reconciler));
        propose_all(loop, commands, &loop->nodes_in_flight);
    }
    look_at_the_rest(loop, state);
    uint64_t now_ms = wall_ms();
    if (now_ms + 1000 < loop->wall_ms) {
        loop->rebuild = true;
    } /* the clock was set back: what waits for a time is decided anew */
    loop->wall_ms = now_ms;
    if (loop->in_flight == 0 && reconciler_deadline_ms(loop->reconciler) <= now_ms) run_round(loop);
    if (loop->in_flight == 0) {
        GPtrArray *commands = g_ptr_array_new();
        reconciler_take_reasons(loop->reconciler, commands);
        propose_all(loop, commands, &loop->in_flight);
    }
}

/* ------------------------------------------------------ opening and closing */

static void server_free(void *data)
{
    brood__server_record__free_unpacked(data, NULL);
}

struct leader_loop *leader_loop_open(uv_loop_t *uv, struct operations *operations,
                                     const struct leader_loop_options *options)
{
    struct leader_loop *loop = g_new0(struct leader_loop, 1);
    struct operations_hooks hooks = {.data = loop,
                                     .led = on_led,
                                     .event = on_event,
                                     .missed = on_missed,
                                     .restored = on_restored,
                                     .turn = on_turn,
                                     .admit = on_admit};
    loop->operations = operations;
    loop->reconciler = reconciler_new();
    loop->membership = membership_loop_new(propose_membership, loop);
    loop->names = name_leases_new();
    loop->rebalance = rebalance_new();
    loop->lease_ms = options->lease_ms;
    loop->servers = g_ptr_array_new_with_free_func(server_free);
    for (size_t i = 0; i < options->member_count; i++) {
        Brood__ServerRecord *server = g_new(Brood__ServerRecord, 1);
        brood__server_record__init(server);
        server->has_id = true;
        server->id = options->members[i].id;
        server->raft = g_strdup(options->members[i].raft);
        server->http = g_strdup(options->members_http[i]);
        g_ptr_array_add(loop->servers, server);
    }
    uv_timer_init(uv, &loop->look);
    loop->look.data = loop;
    uv_timer_start(&loop->look, on_look, LOOK_MS / 5, LOOK_MS);
    operations_set_hooks(operations, &hooks);
    return loop;
}

void leader_loop_close(struct leader_loop *loop)
{
    const struct operations_hooks none = {0};
    if (loop == NULL) return;
    loop->leads = false;
    operations_set_hooks(loop->operations, &none);
    uv_close((uv_handle_t *)&loop->look, NULL);
}

void leader_loop_free(struct leader_loop *loop)
{
    if (loop == NULL) return;
    reconciler_free(loop->reconciler);
    membership_loop_free(loop->membership);
    name_leases_free(loop->names);
    rebalance_free(loop->rebalance);
    g_ptr_array_unref(loop->servers);
    g_free(loop);
}
