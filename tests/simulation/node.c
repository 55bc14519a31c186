#include "tests/simulation/node.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/fake_copy_jobs.h"
#include <signal.h>
#include <string.h>

#define DELAY_MIN_MS 100 /* as in agent/helpers/warden/agent_process.c */
#define DELAY_MAX_MS 2000
#define LIVED_MS 10000
#define LEAVE_SILENCE (15 * SECOND) /* as in agent/helpers/warden/warden.c */
#define LEAVE_REPLACEMENTS 3
#define CLEAR_POLL (5 * MILLISECOND)

static struct {
    unsigned count;
    struct agent_node all[NODES_MAX];
    char servers[128];
} nodes;

static char *const no_warden_argv[] = {(char *)"brood-warden", NULL};

unsigned nodes_count(void)
{
    return nodes.count;
}

struct agent_node *node_get(unsigned number)
{
    g_assert(number >= 1 && number <= nodes.count);
    return &nodes.all[number - 1];
}

struct agent_node *node_named(const char *name)
{
    return node_get((unsigned)strtoul(name + 1, NULL, 10));
}

struct agent_node *node_of_process(const struct process *process)
{
    for (unsigned i = 0; i < nodes.count; i++)
        if (&nodes.all[i].agent == process || &nodes.all[i].renewer == process ||
            &nodes.all[i].warden == process)
            return &nodes.all[i];
    return NULL;
}

/* ---- the agent */

static void start_agent(void *data);
static void start_warden(void *data);

static void free_dead_agent(void *data)
{
    struct agent_node *node = data;
    struct agent *agent = g_steal_pointer(&node->running);
    uv_loop_t *loop = &agent->loop;
    node->hooks = NULL;
    agent_close(agent);
    loop_free(loop);
    g_free(agent);
}

static void agent_disconnected(void *data)
{
    ((struct agent_node *)data)->core->agent_disconnected();
}

static void end_agent(struct agent_node *node)
{
    if (!node->agent.alive) return;
    process_end(&node->agent);
    process_end(&node->renewer);
    world_as(&node->agent, free_dead_agent, node);
}

static void warden_maybe_left(struct agent_node *node)
{
    if (!node->leaving || node->has_agent || node->core->live_count() > 0) return;
    trace("n%u has left", node->number);
    process_end(&node->warden);
    /* It was asked to come back while it was leaving. */
    if (!node->away) world_in(CLEAR_POLL, NULL, start_warden, NULL, node);
}

static void begin_agent(struct agent_node *node);

static void signal_agent_to_leave(struct agent_node *node)
{
    node->hangs_at = world_now() + LEAVE_SILENCE;
    loop_signal(&node->running->loop, SIGTERM);
}

static void leave_without_agent(struct agent_node *node)
{
    if (node->core->shutdown_was_requested() || node->replacements++ >= LEAVE_REPLACEMENTS) {
        node->core->stop_all();
        return;
    }
    begin_agent(node);
    signal_agent_to_leave(node);
}

/* The warden sees that its agent has ended. */
static void on_agent_end(void *data)
{
    struct agent_node *node = data;
    node->has_agent = false;
    kernel_deliver_leases(node->kernel);
    agent_disconnected(node);
    kernel_forget_messages(node->kernel);
    if (node->core->shutdown_was_requested() || node->leaving) {
        leave_without_agent(node);
        warden_maybe_left(node);
        return;
    }
    if (world_now() - node->agent_since >= LIVED_MS * MILLISECOND)
        node->restart_delay_ms = DELAY_MIN_MS;
    world_in(node->restart_delay_ms * MILLISECOND, &node->warden, start_agent, NULL, node);
    node->restart_delay_ms = MIN(node->restart_delay_ms * 2, DELAY_MAX_MS);
}

/* Its loop was stopped: it leaves, or has lost its warden. */
static void on_agent_stopped(void *data)
{
    struct agent_node *node = data;
    bool lost = node->running->warden.is_lost;
    if (lost) agent_outlive_warden(node->running);
    if (node->running->leave.state == LEAVE_DONE && !node->disk.has_lost_power)
        copies_check_saved(node->number);
    end_agent(node);
    if (lost) world_in(10 * MILLISECOND, NULL, start_warden, NULL, node);
    else if (node->warden.alive) world_in(50, &node->warden, on_agent_end, NULL, node);
}

static void open_agent(void *data)
{
    struct agent_node *node = data;
    g_autoptr(GError) error = NULL;
    loop_owner_set(&node->agent);
    node->running = g_new0(struct agent, 1);
    uv_loop_init(&node->running->loop);
    loop_on_stop(&node->running->loop, on_agent_stopped, node);
    if (!agent_open(node->running, &node->options, &error)) {
        trace("the agent cannot start: %s", error->message);
        uv_stop(&node->running->loop);
    }
    loop_turn_in(&node->running->loop, 0, NULL, NULL, NULL);
}

/* In the warden's name. */
static void begin_agent(struct agent_node *node)
{
    process_begin(&node->agent, &node->machine, node->machine.name);
    node->has_agent = true;
    moment runs_since = node->renewer.runs_since;
    process_begin(&node->renewer, &node->machine, node->machine.name);
    if (node->restarts_promptly) node->renewer.runs_since = runs_since;
    node->restarts_promptly = false;
    node->agent_since = world_now();
    trace("an agent starts");
    world_as(&node->agent, open_agent, node);
    node->core->agent_connected(node->agent_starts++);
}

static void start_agent(void *data)
{
    struct agent_node *node = data;
    if (!node->agent.alive && !node->leaving) begin_agent(node);
}

/* ---- the warden */

static void start_warden(void *data)
{
    struct agent_node *node = data;
    if (node->warden.alive || node->machine.off) return;
    /* Nothing is started before what a former warden left is gone. */
    if (!kernel_clear(node->kernel)) {
        world_in(CLEAR_POLL, NULL, start_warden, NULL, node);
        return;
    }
    kernel_forget_messages(node->kernel); /* those that the former warden never read */
    process_begin(&node->warden, &node->machine, node->machine.name);
    node->core = kernel_load_warden(node->kernel);
    node->agent_starts = 0;
    node->leaving = node->has_agent = false;
    node->restart_delay_ms = DELAY_MIN_MS;
    trace("n%u: a warden starts", node->number);
    world_as(&node->warden, start_agent, node);
}

void node_boot(unsigned number)
{
    struct agent_node *node = node_get(number);
    node->away = node->machine.off = false;
    if (!node->warden.alive && !node->agent.alive) start_warden(node);
}

void node_kill_agent(unsigned number)
{
    struct agent_node *node = node_get(number);
    if (!node->agent.alive) return;
    if (node->disk.read_only) node->disk.stale_at = world_now();
    node->restarts_promptly =
        process_runs(&node->renewer) && world_now() - node->agent_since >= LIVED_MS * MILLISECOND;
    end_agent(node);
    if (node->warden.alive) world_in(100, &node->warden, on_agent_end, NULL, node);
}

static void agent_loses_warden(void *data)
{
    struct agent_node *node = data;
    if (node->hooks != NULL) node->hooks->lost(node->hooks->data);
}

static void in_agent_loop(void *data)
{
    struct agent_node *node = data;
    if (node->running != NULL) loop_turn(&node->running->loop, agent_loses_warden, node);
}

void node_kill_warden(unsigned number)
{
    struct agent_node *node = node_get(number);
    if (!node->warden.alive) return;
    process_end(&node->warden);
    kernel_warden_died(node->kernel);
    checks_warden_died(number);
    if (node->agent.alive) world_in(100, &node->agent, in_agent_loop, NULL, node);
}

void node_kill_both(unsigned number)
{
    node_get(number)->away = true;
    node_kill_warden(number);
    end_agent(node_get(number));
}

static void boot_again(void *data)
{
    struct agent_node *node = data;
    node->boots++;
    g_snprintf(node->boot_id, sizeof node->boot_id, "boot-%u-%u", node->number, node->boots);
    machine_begin(&node->machine, node->machine.name, 5 * SECOND);
    node_boot(node->number);
}

void node_reboot(unsigned number, moment away)
{
    struct agent_node *node = node_get(number);
    if (node->machine.off) return;
    node->machine.suspended = false;
    node->machine.off = true;
    if (node->warden.alive) process_end(&node->warden);
    end_agent(node);
    checks_warden_died(number);
    kernel_power_off(node->kernel);
    copies_power_off(number);
    node->disk.has_lost_power = true;
    world_in(away, NULL, boot_again, NULL, node);
}

static void kill_hung_agent(struct agent_node *node)
{
    if (node->notices != node->core->notice_count()) node->hangs_at = world_now() + LEAVE_SILENCE;
    node->notices = node->core->notice_count();
    if (!node->agent.alive || world_now() < node->hangs_at) return;
    end_agent(node);
    on_agent_end(node);
}

static void begin_leave(void *data)
{
    struct agent_node *node = data;
    node->core->leave();
    node->replacements = 0;
    if (node->agent.alive) signal_agent_to_leave(node);
    else if (!node->has_agent) leave_without_agent(node);
}

/* A leaving warden exits after its last child. */
static void poll_left(void *data)
{
    struct agent_node *node = data;
    kill_hung_agent(node);
    warden_maybe_left(node);
    if (node->warden.alive) world_in(50 * MILLISECOND, &node->warden, poll_left, NULL, node);
}

void node_leave(unsigned number)
{
    struct agent_node *node = node_get(number);
    if (!node->warden.alive || node->leaving) return;
    node->leaving = node->away = true;
    world_as(&node->warden, begin_leave, node);
    world_in(50 * MILLISECOND, &node->warden, poll_left, NULL, node);
}

void node_suspend(unsigned number)
{
    node_get(number)->machine.suspended = true;
}

void node_resume(unsigned number)
{
    struct agent_node *node = node_get(number);
    node->machine.suspended = false;
    process_wake(&node->warden);
    process_wake(&node->agent);
    process_wake(&node->renewer);
}

/* ---- all of them */

static gint compare_names(gconstpointer a, gconstpointer b, gpointer data)
{
    (void)data;
    return strcmp(a, b);
}

void nodes_open(unsigned count, unsigned first_network, unsigned servers, const char *scratch)
{
    memset(&nodes, 0, sizeof nodes);
    nodes.count = count;
    for (unsigned i = 1; i <= servers; i++) {
        g_autofree char *one = g_strdup_printf("%ss%u:4700", i > 1 ? "," : "", i);
        g_strlcat(nodes.servers, one, sizeof nodes.servers);
    }
    for (unsigned i = 0; i < count; i++) {
        struct agent_node *node = &nodes.all[i];
        char name[8];
        g_snprintf(name, sizeof name, "n%u", i + 1);
        node->number = i + 1;
        node->network = first_network + i;
        machine_begin(&node->machine, name, 300 * SECOND + i * 13 * SECOND);
        g_snprintf(node->boot_id, sizeof node->boot_id, "boot-%u-0", i + 1);
        g_snprintf(node->data_dir, sizeof node->data_dir, "%s/n%u", scratch, i + 1);
        node->disk.identity = (struct identity){.id = g_strdup_printf("agent-%u", i + 1),
                                                .machine = g_strdup_printf("machine-%u", i + 1),
                                                .boot_id = g_strdup(""),
                                                .instance = NULL,
                                                .former = g_ptr_array_new_with_free_func(g_free)};
        node->disk.records =
            g_tree_new_full(compare_names, NULL, g_free, (GDestroyNotify)g_bytes_unref);
        node->kernel = kernel_new(i + 1, &node->machine, &node->warden, &node->agent);
        node->options = (struct agent_options){.name = node->machine.name,
                                               .ports = {20000, 20999},
                                               .servers = nodes.servers,
                                               .data_dir = node->data_dir,
                                               .advertise = "10.0.1.1",
                                               .weight = 1,
                                               .stop_within_ms = 600000,
                                               .version = "simulated",
                                               .warden_argv = no_warden_argv};
    }
}

void nodes_close(void)
{
    for (unsigned i = 0; i < nodes.count; i++) {
        struct agent_node *node = &nodes.all[i];
        if (node->warden.alive) process_end(&node->warden);
        end_agent(node);
        kernel_free(node->kernel);
        identity_close(&node->disk.identity);
        g_tree_unref(node->disk.records);
        g_queue_clear(&node->agent.deferred);
        g_queue_clear(&node->renewer.deferred);
        g_queue_clear(&node->warden.deferred);
    }
}
