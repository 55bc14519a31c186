#include "tests/simulation/faults.h"
#include "lib/model/limits.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/network.h"
#include "tests/simulation/node.h"
#include "tests/simulation/recovery.h"
#include "tests/simulation/server.h"
#include "tests/simulation/workload.h"

#define RATE_ZERO 10000
#define STEP_ZERO 100000
#define EXEMPT_AFTER (3 * SECOND) /* the time that a thawed node has for fencing */

static const struct {
    const char *name;
    enum covered covered;
    bool node; /* its target is a node, not a server */
    bool gentle;
    unsigned weight;
} kinds[FAULT_KINDS] = {
    [FAULT_CUT_NODE] = {"cut-node", COVERED_PARTITION, true, false, 10},
    [FAULT_CUT_SOME] = {"cut-some", COVERED_PARTITION, true, false, 6},
    [FAULT_CUT_ONE_WAY] = {"cut-one-way", COVERED_ONE_WAY, true, false, 6},
    [FAULT_CUT_NODES] = {"cut-nodes", COVERED_PARTITION, true, false, 8},
    [FAULT_CUT_PEERS] = {"cut-peers", COVERED_NODES_CUT, true, false, 4},
    [FAULT_ISOLATE_NODE] = {"isolate-node", COVERED_NODES_CUT, true, false, 6},
    [FAULT_SPLIT] = {"split", COVERED_NODES_CUT, true, false, 7},
    [FAULT_CUT_SERVER] = {"cut-server", COVERED_PARTITION, false, false, 6},
    [FAULT_ISOLATE_SERVER] = {"isolate-server", COVERED_PARTITION, false, false, 6},
    [FAULT_LOSSY_NETWORK] = {"lossy-network", COVERED_LOSSY_NETWORK, false, false, 5},
    [FAULT_SLOW_NETWORK] = {"slow-network", COVERED_SLOW_LINK, false, false, 3},
    [FAULT_SLOW_NODE] = {"slow-node", COVERED_SLOW_LINK, true, false, 4},
    [FAULT_SLOW_REPLIES] = {"slow-replies", COVERED_SLOW_LINK, true, false, 4},
    [FAULT_KILL_SERVER] = {"kill-server", COVERED_SERVER_KILLED, false, true, 8},
    [FAULT_KILL_LEADER] = {"kill-leader", COVERED_SERVER_KILLED, false, true, 5},
    [FAULT_KILL_ALL_SERVERS] = {"kill-servers", COVERED_OUTAGE, false, false, 9},
    [FAULT_STOP_SERVER] = {"stop-server", COVERED_SERVER_STOPPED, false, false, 4},
    [FAULT_STOP_LEADER] = {"stop-leader", COVERED_SERVER_STOPPED, false, false, 5},
    [FAULT_SERVER_DISK] = {"server-disk", COVERED_SERVER_DISK, false, false, 4},
    [FAULT_SLOW_DISK] = {"slow-disk", COVERED_SERVER_DISK, false, false, 3},
    [FAULT_KILL_AGENT] = {"kill-agent", COVERED_AGENT_KILLED, true, true, 12},
    [FAULT_STOP_AGENT] = {"stop-agent", COVERED_AGENT_STOPPED, true, false, 8},
    [FAULT_HANG_AGENT] = {"hang-agent", COVERED_AGENT_HANGING, true, false, 6},
    [FAULT_KILL_WARDEN] = {"kill-warden", COVERED_WARDEN_KILLED, true, false, 6},
    [FAULT_KILL_BOTH] = {"kill-both", COVERED_UNIT_KILLED, true, false, 5},
    [FAULT_REBOOT] = {"reboot", COVERED_NODE_REBOOTED, true, false, 5},
    [FAULT_SUSPEND] = {"suspend", COVERED_NODE_SUSPENDED, true, false, 4},
    [FAULT_STOP_WARDEN] = {"stop-warden", COVERED_WARDEN_STOPPED, true, false, 5},
    [FAULT_LEAVE] = {"leave", COVERED_AGENT_LEFT, true, false, 4},
    [FAULT_AGENT_DISK] = {"agent-disk", COVERED_AGENT_DISK, true, false, 7},
    [FAULT_CLOCK_RATE] = {"clock-rate", COVERED_CLOCK_RATE, true, true, 5},
    [FAULT_CLOCK_STEP] = {"clock-step", COVERED_CLOCK_STEP, false, true, 3},
    [FAULT_OLD_DISK] = {"old-disk", COVERED_SERVER_DISK, false, false, 0},
    [FAULT_RECOVERY] = {"recovery", COVERED_SERVER_DISK, false, false, 10},
    [FAULT_STALE_LEADER] = {"stale-leader", COVERED_SERVER_STOPPED, true, false, 5},
    [FAULT_LOSE_LEADER_AND_NODE] = {"kill-leader-and-node", COVERED_NODE_REBOOTED, true, false, 4},
};

static unsigned active;

const char *fault_kind_name(enum fault_kind kind)
{
    return kinds[kind].name;
}

unsigned faults_active(void)
{
    return active;
}

char *fault_text(const struct fault_event *fault)
{
    return g_strdup_printf("at %.3f %s %s%u other=%u for %.3f", (double)fault->at / 1e6,
                           kinds[fault->kind].name, kinds[fault->kind].node ? "n" : "s",
                           fault->target, fault->other, (double)fault->lasts / 1e6);
}

/* ---- links */

static void change_cut(unsigned from, unsigned to, bool cut)
{
    if (cut) network_cut(from, to);
    else network_heal(from, to);
}

static void cut_node(unsigned node, unsigned servers, bool there, bool back, bool cut)
{
    for (unsigned i = 1; i <= servers_count(); i++) {
        if (!(servers & 1u << (i - 1))) continue;
        if (there) change_cut(node_get(node)->network, server_get(i)->network, cut);
        if (back) change_cut(server_get(i)->network, node_get(node)->network, cut);
    }
}

static void cut_peers(unsigned node, unsigned peers, bool cut)
{
    for (unsigned i = 1; i <= nodes_count(); i++) {
        if (i == node || !(peers & 1u << (i - 1))) continue;
        change_cut(node_get(node)->network, node_get(i)->network, cut);
        change_cut(node_get(i)->network, node_get(node)->network, cut);
    }
}

/* The nodes in the bit mask `nodes`, from all servers and from the nodes in `peers`. */
static void cut_nodes(unsigned nodes, unsigned peers, bool cut)
{
    for (unsigned i = 1; i <= nodes_count(); i++) {
        if (!(nodes & 1u << (i - 1))) continue;
        cut_node(i, ~0u, true, true, cut);
        cut_peers(i, peers, cut);
    }
}

static void cut_server(unsigned server, bool from_nodes_too, bool cut)
{
    unsigned own = server_get(server)->network;
    for (unsigned i = 1; i <= servers_count(); i++) {
        if (i == server) continue;
        change_cut(own, server_get(i)->network, cut);
        change_cut(server_get(i)->network, own, cut);
    }
    for (unsigned i = 1; i <= nodes_count() && from_nodes_too; i++) {
        change_cut(own, node_get(i)->network, cut);
        change_cut(node_get(i)->network, own, cut);
    }
}

static bool delays_link(const struct fault_event *fault, unsigned from, unsigned to)
{
    if (from == to) return false;
    if (fault->kind == FAULT_SLOW_NETWORK) return true;
    unsigned node = node_get(fault->target)->network;
    return to == node || (from == node && fault->kind == FAULT_SLOW_NODE);
}

static void delay_links(const struct fault_event *fault, bool add)
{
    for (unsigned from = 0; from < NETWORK_MACHINES_MAX; from++)
        for (unsigned to = 0; to < NETWORK_MACHINES_MAX; to++)
            if (delays_link(fault, from, to))
                network_change_delay(from, to, fault->other * MILLISECOND, add);
}

/* ---- one fault: what begins, and what ends it */

struct running {
    struct fault_event fault;
    unsigned life;
    unsigned server;       /* STALE_LEADER, LOSE_LEADER_AND_NODE: that was the leader */
    struct raft_disk kept; /* OLD_DISK */
    struct recovery *recovery;
};

static void stop_process(struct running *running, struct process *process)
{
    if (!process->alive || process->stopped) return;
    running->life = process->life;
    process_stop(process);
}

static void continue_process(const struct running *running, struct process *process)
{
    if (process->alive && process->life == running->life) process_continue(process);
}

static unsigned leader_number(unsigned otherwise)
{
    const struct server *leader = servers_leader();
    return leader != NULL ? leader->number : otherwise;
}

static void begin_lossy_network(unsigned level)
{
    struct network_conditions conditions = {
        .delay_max = level * 160 * MILLISECOND, .lost = level * 40, .duplicated = level * 30};
    network_set_conditions(&conditions);
}

static void end_exemption(void *data)
{
    checks_exempt(GPOINTER_TO_UINT(data), false);
}

static void end_recovery(void)
{
    active--;
}

static void begin_at_servers(struct running *running)
{
    struct fault_event *fault = &running->fault;
    struct server *server = server_get(fault->target);
    switch (fault->kind) {
    case FAULT_CUT_SERVER: cut_server(fault->target, false, true); break;
    case FAULT_ISOLATE_SERVER: cut_server(fault->target, true, true); break;
    case FAULT_SLOW_NETWORK: delay_links(fault, true); break;
    case FAULT_LOSSY_NETWORK:
        begin_lossy_network(fault->other);
        server_hang_up(fault->target); /* a false alarm */
        break;
    case FAULT_KILL_LEADER:
    case FAULT_KILL_SERVER:
        server_kill(fault->target);
        server_hang_up(fault->target);
        break;
    case FAULT_KILL_ALL_SERVERS:
        for (unsigned i = 1; i <= servers_count(); i++)
            server_kill(i);
        break;
    case FAULT_STOP_LEADER:
    case FAULT_STOP_SERVER: stop_process(running, &server->process); break;
    case FAULT_SERVER_DISK: server->disk.failing = true; break;
    case FAULT_SLOW_DISK: server->disk.latency = fault->other * MILLISECOND; break;
    case FAULT_CLOCK_STEP:
        server->machine.wall_us += ((int64_t)fault->other - STEP_ZERO) * (int64_t)SECOND;
        node_get(1 + fault->other % nodes_count())->machine.wall_us -=
            ((int64_t)fault->other - STEP_ZERO) * (int64_t)SECOND;
        break;
    case FAULT_OLD_DISK: raft_disk_copy(&running->kept, &server->disk); break;
    case FAULT_RECOVERY:
        running->recovery = recovery_copy(fault->target, fault->lasts, fault->other * SECOND);
        break;
    default: g_assert_not_reached();
    }
}

static void end_at_servers(struct running *running)
{
    const struct fault_event *fault = &running->fault;
    struct server *server = server_get(fault->target);
    switch (fault->kind) {
    case FAULT_CUT_SERVER: cut_server(fault->target, false, false); break;
    case FAULT_ISOLATE_SERVER: cut_server(fault->target, true, false); break;
    case FAULT_SLOW_NETWORK: delay_links(fault, false); break;
    case FAULT_LOSSY_NETWORK: begin_lossy_network(0); break;
    case FAULT_KILL_LEADER:
    case FAULT_KILL_SERVER: server_boot(fault->target); break;
    case FAULT_KILL_ALL_SERVERS:
        for (unsigned i = 1; i <= servers_count(); i++)
            server_boot(i);
        break;
    case FAULT_STOP_LEADER:
    case FAULT_STOP_SERVER: continue_process(running, &server->process); break;
    case FAULT_SERVER_DISK: server->disk.failing = false; break;
    case FAULT_SLOW_DISK: server->disk.latency = 0; break;
    case FAULT_RECOVERY:
        active++; /* until they are back */
        recovery_begin(running->recovery, end_recovery);
        break;
    case FAULT_OLD_DISK:
        server_kill(fault->target);
        raft_disk_close(&server->disk);
        server->disk = running->kept;
        server_boot(fault->target);
        break;
    default: break;
    }
}

static void heal_node(void *data)
{
    cut_node(GPOINTER_TO_UINT(data), ~0u, true, true, false);
}

/* Kills the agent or warden; the next one finds only what was written before the disk failed. */
static void end_with_disk(void *data)
{
    struct fault_event *fault = data;
    if (fault->other % 2 == 1) node_kill_agent(fault->target);
    else node_kill_warden(fault->target);
    g_free(fault);
}

static void confirm_dead(void *data)
{
    const struct agent_node *node = data;
    if (node->machine.off) workload_confirm_dead(node->machine.name);
}

static void begin_at_nodes(struct running *running)
{
    const struct fault_event *fault = &running->fault;
    struct agent_node *node = node_get(fault->target);
    switch (fault->kind) {
    case FAULT_CUT_NODE: cut_node(fault->target, ~0u, true, true, true); break;
    case FAULT_CUT_SOME: cut_node(fault->target, fault->other, true, true, true); break;
    case FAULT_CUT_NODES: cut_nodes(fault->other, 0, true); break;
    case FAULT_CUT_PEERS: cut_peers(fault->target, fault->other, true); break;
    case FAULT_ISOLATE_NODE: cut_nodes(1u << (fault->target - 1), ~0u, true); break;
    case FAULT_SPLIT: cut_nodes(fault->other, ~fault->other, true); break;
    case FAULT_SLOW_NODE:
    case FAULT_SLOW_REPLIES: delay_links(fault, true); break;
    case FAULT_CUT_ONE_WAY:
        cut_node(fault->target, ~0u, fault->other == 0, fault->other != 0, true);
        break;
    case FAULT_KILL_AGENT: node_kill_agent(fault->target); break;
    case FAULT_STOP_AGENT:
        stop_process(running, &node->agent);
        stop_process(running, &node->renewer);
        break;
    case FAULT_HANG_AGENT: stop_process(running, &node->agent); break;
    case FAULT_STOP_WARDEN: stop_process(running, &node->warden); break;
    case FAULT_KILL_WARDEN: node_kill_warden(fault->target); break;
    case FAULT_KILL_BOTH: node_kill_both(fault->target); break;
    case FAULT_REBOOT:
        node_reboot(fault->target, fault->lasts);
        if (fault->other == 1) world_in(fault->lasts * 2 / 3, NULL, confirm_dead, NULL, node);
        break;
    case FAULT_SUSPEND:
        checks_exempt(fault->target, true);
        node_suspend(fault->target);
        break;
    case FAULT_LEAVE: node_leave(fault->target); break;
    case FAULT_AGENT_DISK:
        node->disk.failing = true;
        node->disk.space = node->disk.used;
        node->disk.read_only = fault->other == 5;
        if (fault->other == 3 || fault->other == 4) {
            cut_node(fault->target, ~0u, true, true, true);
            world_in(fault->lasts * 9 / 10, NULL, heal_node, NULL, GUINT_TO_POINTER(fault->target));
        }
        if (fault->other > 0)
            world_in(fault->lasts - MIN(fault->lasts, 50 * MILLISECOND), NULL, end_with_disk,
                     g_free, g_memdup2(fault, sizeof *fault));
        break;
    case FAULT_CLOCK_RATE:
        machine_set_rate(&node->machine, (int64_t)fault->other - RATE_ZERO);
        break;
    default: g_assert_not_reached();
    }
}

static void end_at_nodes(struct running *running)
{
    const struct fault_event *fault = &running->fault;
    struct agent_node *node = node_get(fault->target);
    switch (fault->kind) {
    case FAULT_CUT_NODE: cut_node(fault->target, ~0u, true, true, false); break;
    case FAULT_CUT_SOME: cut_node(fault->target, fault->other, true, true, false); break;
    case FAULT_CUT_NODES: cut_nodes(fault->other, 0, false); break;
    case FAULT_CUT_PEERS: cut_peers(fault->target, fault->other, false); break;
    case FAULT_ISOLATE_NODE: cut_nodes(1u << (fault->target - 1), ~0u, false); break;
    case FAULT_SPLIT: cut_nodes(fault->other, ~fault->other, false); break;
    case FAULT_SLOW_NODE:
    case FAULT_SLOW_REPLIES: delay_links(fault, false); break;
    case FAULT_CUT_ONE_WAY:
        cut_node(fault->target, ~0u, fault->other == 0, fault->other != 0, false);
        break;
    case FAULT_STOP_AGENT:
        continue_process(running, &node->renewer);
        continue_process(running, &node->agent);
        break;
    case FAULT_HANG_AGENT: continue_process(running, &node->agent); break;
    case FAULT_STOP_WARDEN: continue_process(running, &node->warden); break;
    case FAULT_SUSPEND:
        if (node->machine.suspended) node_resume(fault->target);
        world_in(EXEMPT_AFTER, NULL, end_exemption, NULL, GUINT_TO_POINTER(fault->target));
        break;
    case FAULT_AGENT_DISK: node->disk.failing = node->disk.read_only = false; break;
    case FAULT_KILL_BOTH:
    case FAULT_LEAVE:
        if (!node->machine.off) node_boot(fault->target);
        break;
    default: break;
    }
}

static void heal_stale(void *data)
{
    struct running *running = data;
    cut_server(running->server, false, false);
    cut_node(running->fault.target, ~(1u << (running->server - 1)), true, true, false);
    active--;
    g_free(running);
}

static void lose_machine(struct running *running)
{
    running->server = leader_number(1);
    server_kill(running->server);
    node_reboot(running->fault.target, running->fault.lasts);
}

/* A leader that is paused, then hears of no successor, and is the only server that one node
 * reaches. */
static void make_stale(struct running *running)
{
    running->server = leader_number(1);
    stop_process(running, &server_get(running->server)->process);
    cut_server(running->server, false, true);
    cut_node(running->fault.target, ~(1u << (running->server - 1)), true, true, true);
}

static void end_stale(const struct running *running)
{
    continue_process(running, &server_get(running->server)->process);
    world_in(2 * SECOND, NULL, heal_stale, g_free, g_memdup2(running, sizeof *running));
}

static void finish(void *data)
{
    struct running *running = data;
    g_autofree char *text = fault_text(&running->fault);
    trace("over: %s", text);
    if (running->fault.kind == FAULT_LOSE_LEADER_AND_NODE) {
        server_boot(running->server);
    } else if (running->fault.kind == FAULT_STALE_LEADER) {
        active++; /* for what is mended later */
        end_stale(running);
    } else if (kinds[running->fault.kind].node) {
        end_at_nodes(running);
    } else {
        end_at_servers(running);
    }
    active--;
    g_free(running);
}

static void begin(void *data)
{
    struct running *running = data;
    struct fault_event *fault = &running->fault;
    if (fault->kind == FAULT_KILL_LEADER || fault->kind == FAULT_STOP_LEADER)
        fault->target = leader_number(fault->target);
    g_autofree char *text = fault_text(fault);
    trace("fault: %s", text);
    coverage_count(kinds[fault->kind].covered);
    active++;
    if (fault->kind == FAULT_LOSE_LEADER_AND_NODE) lose_machine(running);
    else if (fault->kind == FAULT_STALE_LEADER) make_stale(running);
    else if (kinds[fault->kind].node) begin_at_nodes(running);
    else begin_at_servers(running);
    world_in(fault->lasts, NULL, finish, g_free, running);
}

void fault_begin(const struct fault_event *fault)
{
    struct running *running = g_new0(struct running, 1);
    running->fault = *fault;
    begin(running);
}

void faults_begin(const GArray *faults, const bool *skipped)
{
    active = 0;
    for (guint i = 0; i < faults->len; i++) {
        struct running *running = g_new0(struct running, 1);
        running->fault = g_array_index(faults, struct fault_event, i);
        if (skipped != NULL && skipped[i]) {
            g_free(running);
            continue;
        }
        world_at(running->fault.at, NULL, begin, g_free, running);
    }
}

/* ---- drawing */

static bool is_drawn(const struct faults_profile *profile, enum fault_kind kind)
{
    if (profile->gentle) return kinds[kind].gentle;
    return kind != FAULT_RECOVERY || profile->recoveries;
}

static enum fault_kind draw_kind(const struct faults_profile *profile)
{
    unsigned sum = 0;
    for (unsigned i = 0; i < FAULT_KINDS; i++)
        if (is_drawn(profile, i)) sum += kinds[i].weight;
    uint64_t at = random_below(RANDOM_FAULTS, sum);
    for (unsigned i = 0; i < FAULT_KINDS; i++) {
        if (!is_drawn(profile, i)) continue;
        if (at < kinds[i].weight) return i;
        at -= kinds[i].weight;
    }
    g_assert_not_reached();
}

/* Durations near the thresholds that matter: short, about a lease, and much longer. */
static moment draw_length(const struct faults_profile *profile)
{
    if (profile->gentle) return random_between(RANDOM_FAULTS, 20 * MILLISECOND, profile->lease / 6);
    switch (random_below(RANDOM_FAULTS, 4)) {
    case 0: return random_between(RANDOM_FAULTS, 20 * MILLISECOND, profile->lease / 3);
    case 1: return random_between(RANDOM_FAULTS, profile->lease / 2, profile->lease * 3 / 2);
    case 2: return random_between(RANDOM_FAULTS, profile->lease * 9 / 10, profile->lease * 11 / 10);
    default: return random_between(RANDOM_FAULTS, profile->lease, profile->lease * 4);
    }
}

static unsigned draw_other(enum fault_kind kind)
{
    switch (kind) {
    case FAULT_CUT_SOME:
        return (unsigned)random_between(RANDOM_FAULTS, 1, (1u << servers_count()) - 2);
    case FAULT_CUT_ONE_WAY: return (unsigned)random_below(RANDOM_FAULTS, 2);
    case FAULT_CUT_NODES:
    case FAULT_CUT_PEERS:
    case FAULT_SPLIT: /* mostly a majority of them */
        return (unsigned)(random_below(RANDOM_FAULTS, 1u << nodes_count()) |
                          random_below(RANDOM_FAULTS, 1u << nodes_count()));
    case FAULT_REBOOT: return (unsigned)random_below(RANDOM_FAULTS, 2);
    case FAULT_RECOVERY: return (unsigned)random_below(RANDOM_FAULTS, 20);
    case FAULT_AGENT_DISK: return (unsigned)random_below(RANDOM_FAULTS, 6);
    case FAULT_LOSSY_NETWORK: return (unsigned)random_between(RANDOM_FAULTS, 1, 5);
    case FAULT_SLOW_NETWORK:
    case FAULT_SLOW_NODE: return (unsigned)random_between(RANDOM_FAULTS, 50, 700);
    case FAULT_SLOW_REPLIES: return (unsigned)random_between(RANDOM_FAULTS, 300, 8000);
    case FAULT_SLOW_DISK: return (unsigned)random_between(RANDOM_FAULTS, 20, 2500);
    case FAULT_CLOCK_RATE: return (unsigned)random_between(RANDOM_FAULTS, 0, 2 * RATE_ZERO);
    case FAULT_CLOCK_STEP:
        return (unsigned)random_between(RANDOM_FAULTS, STEP_ZERO - 4000, STEP_ZERO + 4000);
    default: return 0;
    }
}

GArray *faults_draw(const struct faults_profile *profile)
{
    GArray *faults = g_array_new(FALSE, FALSE, sizeof(struct fault_event));
    moment at = 0;
    for (;;) {
        struct fault_event fault = {.kind = draw_kind(profile)};
        at += profile->gentle ? profile->lease + random_below(RANDOM_FAULTS, profile->gap)
                              : random_below(RANDOM_FAULTS, 2 * profile->gap);
        fault.at = at;
        fault.lasts = draw_length(profile);
        if (fault.kind == FAULT_HANG_AGENT && random_happens(RANDOM_FAULTS, 300))
            fault.lasts += LIMIT_AGENT_HANGS_MS * MILLISECOND; /* it is replaced */
        if (fault.kind == FAULT_RECOVERY) fault.lasts *= 4;    /* the age of the copy */
        if ((fault.kind == FAULT_KILL_ALL_SERVERS || fault.kind == FAULT_CUT_NODES) &&
            random_happens(RANDOM_FAULTS, 400))
            fault.lasts += 3 * profile->lease; /* other faults happen during the outage */
        fault.target =
            1 + (unsigned)random_below(RANDOM_FAULTS,
                                       kinds[fault.kind].node ? nodes_count() : servers_count());
        fault.other = draw_other(fault.kind);
        if (at >= profile->until) return faults;
        g_array_append_val(faults, fault);
    }
}
