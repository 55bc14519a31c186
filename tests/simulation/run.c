#include "tests/simulation/run.h"
#include "lib/base/message.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/rollouts.h"
#include "tests/simulation/callers.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/fake_agent_links.h"
#include "tests/simulation/fake_copy_jobs.h"
#include "tests/simulation/file_checks.h"
#include "tests/simulation/network.h"
#include "tests/simulation/node.h"
#include "tests/simulation/process_behaviour.h"
#include "tests/simulation/programs.h"
#include "tests/simulation/recovery.h"
#include "tests/simulation/rollouts.h"
#include "tests/simulation/server.h"
#include "tests/simulation/traders.h"
#include "tests/simulation/version_checks.h"
#include "tests/simulation/workload.h"
#include <string.h>

#define POLL_INTERVAL SECOND /* the interval of checking whether all has settled */
#define ASSIST_AFTER (30 * SECOND)
#define ROLLOUT_DEADLINE (300 * SECOND) /* the default of update.deadline */

/* What a seed decides before anything happens. */
struct setting {
    struct servers_options servers;
    unsigned nodes;
    struct faults_profile faults;
    struct workload_options workload;
    struct checks_options checks;
    unsigned crashes_one_in;
};

static struct setting draw_setting(uint64_t seed)
{
    static const int64_t leases[] = {2000, 3000, 5000, 7500, 10000};
    static const unsigned nodes[] = {1, 2, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7};
    struct setting setting = {.crashes_one_in = 3 + (unsigned)random_below(RANDOM_FAULTS, 12)};
    bool recoveries = seed >= FIRST_SEED_WITH_RECOVERIES;
    bool gentle = !recoveries && seed % 8 == 0;
    int64_t lease_ms = gentle ? 10000 : leases[random_below(RANDOM_FAULTS, G_N_ELEMENTS(leases))];
    /* Most of the work is renewals, so time is counted in leases, and most worlds are short and
     * dense. The long ones have time for rollouts, restart budgets and snapshots. */
    bool is_long = random_happens(RANDOM_FAULTS, 100);
    moment lease = (moment)lease_ms * MILLISECOND;
    moment length = random_between(RANDOM_FAULTS, 7 * lease, 13 * lease) * (is_long ? 4 : 1);
    setting.servers = (struct servers_options){
        .count = random_happens(RANDOM_FAULTS, 150) ? 5 : 3,
        .lease_ms = lease_ms,
        .election_timeout_ms = 600 + 100 * (unsigned)random_below(RANDOM_FAULTS, 5),
        .heartbeat_ms = 200,
        .snapshot_threshold = random_happens(RANDOM_FAULTS, 500) ? 40 : 200};
    setting.nodes = nodes[random_below(RANDOM_FAULTS, G_N_ELEMENTS(nodes))];
    setting.faults = (struct faults_profile){
        .gentle = gentle,
        .recoveries = recoveries,
        .until = length,
        .lease = lease,
        .gap = random_between(RANDOM_FAULTS, lease / 3, lease) * (is_long ? 2 : 1)};
    setting.workload =
        (struct workload_options){.names = 4 + (unsigned)random_below(RANDOM_FAULTS, 9),
                                  .lease_ms = lease_ms,
                                  .gentle = gentle,
                                  .until = length,
                                  .gap = random_between(RANDOM_FAULTS, lease / 10, lease)};
    setting.checks =
        (struct checks_options){.lease_ms = setting.servers.lease_ms, .gentle = gentle};
    return setting;
}

static void open_world(const struct setting *setting, const char *scratch)
{
    network_open();
    kernel_stop_crashes(false);
    process_behaviour_crashes(setting->crashes_one_in);
    checks_open(&setting->checks);
    programs_open();
    callers_open();
    traders_open();
    copy_jobs_open();
    fake_agent_links_open();
    servers_open(&setting->servers);
    nodes_open(setting->nodes, setting->servers.count, setting->servers.count, scratch);
    struct workload_options workload = setting->workload;
    workload.network = setting->servers.count + setting->nodes;
    workload_open(&workload);
    for (unsigned i = 1; i <= setting->servers.count; i++) {
        struct machine *machine = &server_get(i)->machine;
        machine->wall_us =
            (int64_t)(1700000000 + random_below(RANDOM_FAULTS, 100)) * (int64_t)SECOND;
        machine_set_rate(machine, (int64_t)random_below(RANDOM_FAULTS, 20001) - 10000);
    }
    for (unsigned i = 1; i <= setting->nodes; i++) {
        struct machine *machine = &node_get(i)->machine;
        machine->wall_us =
            (int64_t)(1700000000 + random_below(RANDOM_FAULTS, 100)) * (int64_t)SECOND;
        machine_set_rate(machine, (int64_t)random_below(RANDOM_FAULTS, 20001) - 10000);
    }
}

static void close_world(void)
{
    nodes_close();
    servers_close();
    world_close();
    fake_agent_links_close();
    copy_jobs_close();
    traders_close();
    callers_close();
    programs_close();
    checks_close();
}

void run_until(moment until)
{
    while (world_failure() == NULL && world_step(until)) {}
}

static void uncordon_node(const struct node_record *node)
{
    /* An inferred condition would take many minutes to end. */
    if (node->draining || !node->eligible || node->condition >= MACHINE(UNRELIABLE))
        workload_submit(workload_node(node->name, BROOD__NODE_CHANGE__KIND__UNCORDON), NULL, NULL);
}

/* Ends all faults. */
static void stop_faults(void)
{
    kernel_stop_crashes(true);
    for (unsigned i = 1; i <= nodes_count(); i++)
        if (!node_get(i)->machine.off) node_boot(i);
}

/* Only a leader knows which nodes are draining, and there may be none yet. */
static bool uncordon_all(void)
{
    const struct server *leader = servers_leader();
    if (leader == NULL) return false;
    EACH_NODE (node, server_state(leader), NULL)
        uncordon_node(node);
    return true;
}

/* Does what the servers leave to an operator. */
static void assist_node(const struct node_record *node)
{
    /* A reboot that the leader took for a clone, with too few witnesses left:
     * docs/guides/outages.md. */
    if (node->state == BROOD__NODE_STATE__NODE_SILENT &&
        strcmp(node->registration->boot_id, node_named(node->name)->boot_id) != 0)
        workload_confirm_dead(node->name);
    uncordon_node(node); /* a drain may have been under way when the faults ended */
}

static void assist_all(void)
{
    const struct server *leader = servers_leader();
    if (leader == NULL) return;
    recovery_assist(server_state(leader));
    rollouts_assist(server_state(leader));
    callers_assist(server_state(leader));
    traders_assist(server_state(leader));
    EACH_NODE (node, server_state(leader), NULL)
        assist_node(node);
}

/* A rollback has a deadline of its own, and a failure that is tolerated starts a new one. */
static bool has_second_deadline(void)
{
    const struct server *leader = servers_leader();
    if (leader == NULL) return false;
    EACH_ACTIVE_ROLLOUT (rollout, server_state(leader)) {
        if (rollout->head->state != ROLLOUT(RUNNING)) continue;
        if (rollout->undoes != 0) return true;
        EACH_IN (const struct step, step, rollout->steps, rollout->step_count)
            if (step->state == STEP(FAILED)) return true;
    }
    return false;
}

/* A rollout, or a child that waits to be rescheduled, extends the time. If neither the new nor the
 * old revision fits any node, a rollout misses its deadline once in each direction. */
static void settle(const struct setting *setting)
{
    moment begun = world_now();
    /* Operators may have set three times the lease, and maintenance for six. A brake holds for 60
     * s. */
    moment bound = begun + (3 * 3 + 6) * setting->faults.lease + 75 * SECOND;
    moment last = bound + ROLLOUT_DEADLINE + 20 * SECOND;
    g_autofree char *why = NULL;
    bool waits, uncordoned = false;
    for (;;) {
        uncordoned = uncordoned || uncordon_all();
        if (world_now() >= begun + ASSIST_AFTER) assist_all();
        run_until(world_now() + POLL_INTERVAL);
        if (world_failure() != NULL) return;
        g_free(why);
        why = checks_unsettled(&waits);
        if (why == NULL) break;
        moment limit = has_second_deadline() ? last + ROLLOUT_DEADLINE : last;
        if (waits) bound = MAX(bound, MIN(world_now() + 10 * SECOND, limit));
        if (world_now() >= bound) {
            world_fail("%.0f s after the last fault: %s", (double)(world_now() - begun) / 1e6, why);
            return;
        }
    }
    trace("settled after %.0f s", (double)(world_now() - begun) / 1e6);
    checks_states();
}

static void boot_all(void)
{
    for (unsigned i = 1; i <= servers_count(); i++)
        server_boot(i);
    for (unsigned i = 1; i <= nodes_count(); i++)
        node_boot(i);
}

/* ---- for scenarios */

static const char *scenario_scratch;

void run_begin_world(uint64_t seed, const char *scratch, bool shown)
{
    trace_open(shown);
    world_open(seed);
    scenario_scratch = scratch;
}

void run_open(const struct run_setting *wanted)
{
    struct setting setting = {.nodes = wanted->nodes};
    setting.servers = (struct servers_options){.count = wanted->servers,
                                               .lease_ms = wanted->lease_ms,
                                               .election_timeout_ms = 1000,
                                               .heartbeat_ms = 100,
                                               .snapshot_threshold = 400};
    setting.checks.lease_ms = wanted->lease_ms;
    open_world(&setting, scenario_scratch);
    for (unsigned i = 1; i <= setting.servers.count; i++)
        machine_set_rate(&server_get(i)->machine, 0);
    for (unsigned i = 1; i <= setting.nodes; i++)
        machine_set_rate(&node_get(i)->machine, 0);
    boot_all();
}

void run_end(void)
{
    close_world();
}

/* ---- a seed */

/* The cluster begins with one node, and the others join in the middle of the faults. */
static void delay_other_nodes(const struct setting *setting)
{
    for (unsigned i = 2; i <= setting->nodes; i++)
        fault_begin(&(struct fault_event){
            .kind = FAULT_CUT_NODE, .target = i, .lasts = setting->faults.until / 2});
}

struct run_result run_seed(const struct run_options *options)
{
    struct run_result result = {.failure = NULL};
    trace_open(options->shown);
    world_open(options->seed);
    struct setting setting = draw_setting(options->seed);
    open_world(&setting, options->scratch);
    GArray *faults = faults_draw(&setting.faults);
    result.faults = faults->len;
    boot_all();
    faults_begin(faults, options->skipped);
    if (options->seed % 7 == 3 && !setting.faults.gentle) delay_other_nodes(&setting);
    workload_begin();
    file_checks_begin_replacements(setting.faults.until);
    version_checks_begin_restores(setting.faults.until);
    if (!setting.faults.gentle) copy_jobs_begin_failures(setting.faults.until);
    /* key_checks.c expects that no change of a parameter is lost. */
    bool is_crowded =
        (options->seed % 15 == 0 || options->seed % 15 == 9) && !setting.faults.recoveries;
    /* In a gentle world, no crash of an agent may restart a process. */
    if (options->seed % 3 == 0 && !setting.faults.gentle)
        callers_begin(setting.faults.until, is_crowded);
    if (options->seed % 6 == 2 && !setting.faults.gentle) traders_begin(setting.faults.until);
    run_until(setting.faults.until);
    while (world_failure() == NULL && faults_active() > 0)
        run_until(world_now() + POLL_INTERVAL);
    if (world_failure() == NULL) {
        trace("calm");
        stop_faults();
        settle(&setting);
    }
    /* Nothing can start until the era of a recovery has settled, which may take hours. */
    if (world_failure() == NULL && !state_era(server_state(servers_leader())).settling &&
        rollouts_roll_back_all(server_state(servers_leader())))
        settle(&setting);
    result.simulated = world_now();
    result.events = world_events();
    result.digest = trace_digest();
    if (world_failure() != NULL) {
        result.failure = g_strdup(world_failure());
        result.tail = trace_tail();
    }
    g_array_unref(faults);
    close_world();
    return result;
}

void run_result_clear(struct run_result *result)
{
    g_free(result->failure);
    g_free(result->tail);
    memset(result, 0, sizeof *result);
}

GPtrArray *run_faults(const struct run_options *options)
{
    GPtrArray *texts = g_ptr_array_new_with_free_func(g_free);
    trace_open(false);
    world_open(options->seed);
    struct setting setting = draw_setting(options->seed);
    open_world(&setting, options->scratch);
    GArray *faults = faults_draw(&setting.faults);
    for (guint i = 0; i < faults->len; i++)
        g_ptr_array_add(texts, fault_text(&g_array_index(faults, struct fault_event, i)));
    g_array_unref(faults);
    close_world();
    return texts;
}
