/* holds_rollouts.c — the cost of a rollout in progress, which should not depend on its size. */
#include "controlplane/decide/rollout_timers.h"
#include "controlplane/decide/verdict/verdict.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/rollouts.h"
#include "tests/bench/holds_rig.h"

#define STEPS 100 /* in one measurement, because a single step is too short for the report */
#define PER_NODE_SERVICES 20
#define MANIFEST_HEAD "'application':'paced','prune':true"

static Brood__Command *release_of(unsigned entries, const char *update, const char *program,
                                  const char *fields)
{
    g_autoptr(GString) text = g_string_new(NULL);
    for (unsigned i = 0; i < entries; i++) {
        if (i > 0) g_string_append(text, ",");
        g_string_append_printf(text, "{" MANIFEST_HEAD ",'update':{%s},", update);
        g_string_append_printf(text, "'children':[{'name':'paced%u','command':['%s']%s}]}", i,
                               program, fields);
    }
    return apply_manifest("{'manifests':[%s]}", text->str);
}

/* Starts the entries, and returns the rollout that replaces their children one by one. */
static uint64_t begin_rollout(unsigned entries, const char *fields)
{
    submit(release_of(entries, "'stable_ms':0", "x", fields));
    settle(NULL);
    uint64_t rollout = submit(release_of(entries, "'stable_ms':60000", "y", fields));
    submit(rollout_timeout(rollout, 0, 0)); /* a large one waits for the leader's tick */
    return rollout;
}

static void remove_entries(void)
{
    submit(apply_manifest("{" MANIFEST_HEAD ",'allow_empty':true,'children':[]}"));
    settle(NULL);
}

/* Applies and frees a command, followed by the work of the leader and of one waiting client. */
static void advance(Brood__Command *command, uint64_t rollout, struct rollout_timers *timers)
{
    struct apply_result result;
    state_apply(state, command, &result);
    if (!result.changed) g_error("%s: a command had no effect: %s", situation, result.fault.detail);
    apply_result_clear(&result);
    message_free(command);
    g_autoptr(GPtrArray) commands = g_ptr_array_new_with_free_func(message_free);
    rollout_timers_tick(timers, state, 0, commands);
    struct expectation expected = {.goal = GOAL_DEPLOYED, .rollout = rollout};
    message_free(
        verdict_evaluate(state, &expected, &(struct observation){0}, 0, state_steady_ms(state)));
}

static void measure_steps(const char *row, unsigned entries, const char *fields)
{
    uint64_t rollout = begin_rollout(entries, fields);
    struct rollout_timers *timers = rollout_timers_new();
    hold_begin();
    for (size_t i = 0; i < STEPS; i++) {
        const char *name = state_rollout(state, rollout)->steps[i].name;
        g_autofree char *node = g_strdup(state_child(state, name)->node);
        advance(report(state, name, BROOD__CHILD_STATE__STOPPED, true), rollout, timers);
        advance(assign(state, name, node), rollout, timers);
        advance(report(state, name, BROOD__CHILD_STATE__RUNNING, false), rollout, timers);
        advance(rollout_timeout(rollout, state_index(state), 0), rollout, timers);
    }
    hold_end(row);
    g_assert(state_rollout(state, rollout)->by_state[STEP(DONE)] == STEPS);
    rollout_timers_free(timers);
    remove_entries();
}

static void measure_registration(const char *row, uint64_t rollout)
{
    struct rollout_timers *timers = rollout_timers_new();
    hold_begin();
    advance(register_node("full", "full", "boot"), rollout, timers);
    hold_end(row);
    rollout_timers_free(timers);
}

static void measure_joining_node(void)
{
    unsigned nodes = (unsigned)state_node_count(state);
    unsigned services = MIN(PER_NODE_SERVICES, LIMIT_RELEASE_CHILDREN / nodes);
    submit(node_change("full", BROOD__NODE_CHANGE__KIND__LOST));
    uint64_t rollout = begin_rollout(services, ",'count':'per_node'");
    measure_registration("rollout_node_joins", rollout);
    remove_entries();
}

/* Each waiting step is evaluated again when a node changes. */
static void measure_lack_of_room(unsigned services, unsigned count)
{
    g_autofree char *fits = g_strdup_printf(",'count':%u", count);
    g_autofree char *misfits = g_strconcat(fits, ",'placement':{'require':['zone == none']}", NULL);
    submit(release_of(services, "'stable_ms':0", "x", fits));
    settle(NULL);
    uint64_t rollout = submit(release_of(services, "", "y", misfits));
    g_assert(state_rollout(state, rollout)->head->unplaced != NULL);
    measure_registration("rollout_lacks_room", rollout);
    remove_entries();
}

void measure_rollouts(unsigned records)
{
    unsigned children = MIN(records, LIMIT_RELEASE_CHILDREN);
    situation = "the largest rollout of replicas, which are all in one group";
    measure_steps("rollout_100_steps_of_replicas", children / 1000, ",'count':1000,'groups':['g']");
    situation = "a rollout with a child for every ten records";
    measure_steps("rollout_100_steps_of_children", MIN(records / 10, LIMIT_MANIFEST_CHILDREN), "");
    situation = "a rollout of per-node services";
    measure_joining_node();
    situation = "the largest rollout, whose new replicas fit on no node";
    measure_lack_of_room(children / 1000, 1000);
    measure_lack_of_room(children / 10, 1);
}
