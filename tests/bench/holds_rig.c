#include "tests/bench/holds_rig.h"
#include "controlplane/decide/bad_nodes.h"
#include "controlplane/decide/drain_deadlines.h"
#include "controlplane/decide/due_times.h"
#include "controlplane/decide/lease_planner.h"
#include "controlplane/decide/name_leases.h"
#include "controlplane/decide/rebalance.h"
#include "controlplane/decide/reconciler.h"
#include "controlplane/decide/rollout_timers.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/base/time_zone.h"
#include "lib/model/limits.h"
#include "raft_fsm/commands/key_timers.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/rollouts.h"
#include <stdio.h>
#include <time.h>

#define ROUND_MS 10      /* as in the leader's loop */
#define ASSIGN_ITEMS 500 /* as in the reconciler */
#define TARGET_MS 50

struct hold {
    double ms;
    const char *situation;
};

struct state *state;
const char *situation;
static GTree *longest; /* name → struct hold */
static double began_ms;
static char *token_id;
static uint64_t now_ms, event_position;
static struct reconciler *reconciler;
static struct rebalance *rebalance;
static struct rollout_timers *rollouts;
static struct name_leases *names;

static double thread_ms(void)
{
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return (double)time.tv_sec * 1e3 + (double)time.tv_nsec / 1e6;
}

void hold_begin(void)
{
    began_ms = thread_ms();
}

void hold_end(const char *name)
{
    struct hold hold = {thread_ms() - began_ms, situation};
    if (hold.ms > TARGET_MS) fprintf(stderr, "slow: %s, %.0f ms: %s\n", name, hold.ms, situation);
    const struct hold *known = g_tree_lookup(longest, name);
    if (known == NULL || known->ms < hold.ms)
        g_tree_insert(longest, g_strdup(name), g_memdup2(&hold, sizeof hold));
}

void rig_open(void)
{
    state = state_new();
    longest = g_tree_new_full(compare_keys, NULL, g_free, g_free);
    now_ms = UINT64_C(1700000000000);
    reconciler = reconciler_new();
    rebalance = rebalance_new();
    rollouts = rollout_timers_new();
    names = name_leases_new();
}

void rig_close(bool is_complete)
{
#define ROW(KIND, member, ...) #member,
    static const char *const kinds[] = {COMMANDS(ROW)};
#undef ROW
    EACH_TREE_KEY (const char, name, longest) {
        const struct hold *hold = g_tree_lookup(longest, name);
        printf("%s %.2f %s\n", name, hold->ms, hold->situation);
    }
    for (size_t i = 0; is_complete && i < G_N_ELEMENTS(kinds); i++)
        if (g_tree_lookup(longest, kinds[i]) == NULL)
            g_error("no scenario in tests/bench/holds.c has the command %s", kinds[i]);
    name_leases_free(names);
    rollout_timers_free(rollouts);
    rebalance_free(rebalance);
    reconciler_free(reconciler);
    g_tree_unref(longest);
    state_free(state);
}

/* ---------------------------------------------------------------- commands */

static void measure_plan(const Brood__Command *command, const char *kind)
{
    g_autofree char *name = g_strconcat("plan_", kind, NULL);
    struct apply_result result = {0};
    hold_begin();
    if (access_dry_run(state, command, &result.fault)) state_try(state, command, &result);
    if (result.fault.code != FAULT_UNSUPPORTED) hold_end(name);
    apply_result_clear(&result);
}

Brood__Command *by_team(Brood__Command *command)
{
    if (token_id == NULL) {
        struct apply_result result = {0};
        message_autofree Brood__Command *create = create_token(
            "{'name':'team','rules':[{'right':'deploy','scope':'application:big','users':['root']},"
            "{'right':'deploy','scope':'application:fleet','users':['root']}]}");
        MESSAGE_SET(create, at_ms, now_ms);
        state_apply(state, create, &result);
        token_id = g_strdup(result.token->token->id);
        apply_result_clear(&result);
    }
    by_token(token_id, command);
    command->idempotency_key = g_strdup_printf("%" G_GUINT64_FORMAT, state_index(state));
    return command;
}

static struct apply_result measure(Brood__Command *command, enum fault_code allowed)
{
    const char *kind =
        protobuf_c_message_descriptor_get_field(&brood__command__descriptor, command->kind_case)
            ->name;
    MESSAGE_SET(command, at_ms, now_ms);
    measure_plan(command, kind);
    size_t size = entry_size(command);
    g_autofree uint8_t *entry = g_malloc(size);
    entry_pack(command, 1, state_index(state) + 1, entry);
    message_free(command);

    struct apply_result result;
    hold_begin();
    if (!state_apply_entry(state, entry, size, &result)) g_error("malformed %s", kind);
    hold_end(kind);
    GPtrArray *dropped = keys_take_dropped(state); /* a server frees these in another thread */
    if (dropped != NULL) g_ptr_array_unref(dropped);
    if (result.fault.code != FAULT_NONE && result.fault.code != allowed)
        g_error("%s: %s was refused: %s", situation, kind, result.fault.detail);
    return result;
}

uint64_t submit(Brood__Command *command)
{
    struct apply_result result = measure(command, FAULT_NONE);
    uint64_t rollout = result.rollout;
    apply_result_clear(&result);
    return rollout;
}

bool offer(Brood__Command *command)
{
    struct apply_result result = measure(command, FAULT_LIMIT);
    bool accepted = result.fault.code == FAULT_NONE;
    apply_result_clear(&result);
    return accepted;
}

void submit_json(const char *member, const char *json)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(&brood__command__descriptor, member);
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = field->id;
    G_STRUCT_MEMBER(void *, command, field->offset) = message_of(field->descriptor, json);
    submit(command);
}

/* -------------------------------------------------------------- the leader */

static bool is_time_up(void *end_ms)
{
    return thread_ms() >= *(const double *)end_ms;
}

static void tick_placement(GPtrArray *commands)
{
    const struct events *events = state_events(state);
    hold_begin();
    if (event_position < events_first_position(events)) {
        reconciler_rebuild(reconciler, state);
        event_position = events_first_position(events);
    }
    for (; event_position < events_end_position(events); event_position++)
        reconciler_observe(reconciler, events_at(events, event_position));
    double end_ms = thread_ms() + ROUND_MS;
    reconciler_step(reconciler, state, now_ms, is_time_up, &end_ms, commands);
    reconciler_flush_reasons(reconciler, commands);
    hold_end("tick_placement");
}

/* Its commands are dropped, because the scenarios decide what happens to the nodes. */
static void tick_nodes(void)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new_with_free_func(message_free);
    struct leases *leases = leases_new();
    struct lease_planner planner = {0};
    hold_begin();
    leases_configure(leases, state, now_ms);
    EACH_NODE (node, state, NULL)
        leases_grant(leases, node->name, node->session, now_ms);
    reconciler_watch_nodes(reconciler, state, leases, now_ms, commands);
    bad_nodes_evaluate(state, leases, now_ms, commands);
    drain_deadlines_tick(state, now_ms, commands);
    message_free(lease_planner_tick(&planner, state, leases, now_ms, now_ms));
    hold_end("tick_nodes");
    leases_free(leases);
}

void tick(void)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    tick_nodes();
    hold_begin();
    rebalance_tick(rebalance, state, now_ms, commands);
    hold_end("tick_rebalance");
    hold_begin();
    rollout_timers_tick(rollouts, state, now_ms, commands);
    name_leases_tick(names, state, now_ms, commands);
    due_times_step(state, now_ms, time_zone_load, commands);
    g_ptr_array_unref(key_timers_due(state, now_ms, now_ms));
    reconciler_continue_deletion(state, commands);
    hold_end("tick_timers");
    tick_placement(commands);
    EACH_POINTER (Brood__Command, command, commands)
        submit(command);
}

void elect(void)
{
    hold_begin();
    reconciler_rebuild(reconciler, state);
    rebalance_clear(rebalance);
    rollout_timers_clear(rollouts);
    name_leases_clear(names);
    hold_end("election");
    event_position = events_end_position(state_events(state));
    tick();
}

void pass_time(uint64_t duration_ms)
{
    now_ms += duration_ms;
}

/* -------------------------------------------------------------- the agents */

static void place_children(const char *node)
{
    static size_t turn;
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    Brood__Assign *open = NULL;
    EACH_CHILD (child, walk_children(state, NULL)) {
        if (child->state != BROOD__CHILD_STATE__PENDING || child->rare->turn == TURN(WAITS))
            continue;
        turn = (turn + 1) % (25 * (state_node_count(state) - 1));
        g_autofree char *next = g_strdup_printf("n%zu", turn / 25);
        const char *chosen = node != NULL ? node : next;
        Brood__Command *command = assign(state, child->name, child->rare->pinned_node ?: chosen);
        if (open == NULL || open->n_items == ASSIGN_ITEMS) {
            open = command->assign;
            g_ptr_array_add(commands, command);
            continue;
        }
        MESSAGE_APPEND(open, items, command->assign->items[0]);
        command->assign->n_items = 0;
        message_free(command);
    }
    EACH_POINTER (Brood__Command, command, commands)
        submit(command);
}

static void add_reports(const char *node, GPtrArray *commands)
{
    Brood__AgentReport *open = NULL;
    EACH_CHILD (child, walk_assigned(state, node, 0)) {
        bool stops = child_stop_has_begun(child);
        if (!stops && child->state != BROOD__CHILD_STATE__STARTING) continue;
        Brood__ChildState next = stops ? BROOD__CHILD_STATE__STOPPED : BROOD__CHILD_STATE__RUNNING;
        Brood__Command *command = report(state, child->name, next, stops);
        if (open == NULL || open->n_children == LIMIT_REPORT_CHILDREN) {
            open = command->report->report;
            g_ptr_array_add(commands, command);
            continue;
        }
        MESSAGE_APPEND(open, children, command->report->report->children[0]);
        command->report->report->n_children = 0;
        message_free(command);
    }
}

void settle(const char *node)
{
    for (;;) {
        place_children(node);
        g_autoptr(GPtrArray) commands = g_ptr_array_new();
        EACH_NODE (each, state, NULL)
            add_reports(each->name, commands);
        EACH_ACTIVE_ROLLOUT (rollout, state)
            if (rollout->is_deferred)
                g_ptr_array_add(commands, rollout_timeout(rollout->head->create_index, 0, 0));
        if (commands->len == 0) return;
        EACH_POINTER (Brood__Command, command, commands)
            submit(command);
    }
}
