#include "tests/simulation/callers.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/parameters.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/worker_places.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/key_checks.h"
#include "tests/simulation/network.h"
#include "tests/simulation/rollouts.h"
#include "tests/simulation/server.h"
#include "tests/simulation/workload.h"
#include <string.h>

#define SERVICE "counter"
#define CHILD SERVICE "-child"
#define COUNTERS 5 /* the child, and then the workers */
#define UNCROWDED_COUNTERS 3
#define CROWDED_MAX_RUNNING 2
#define CALLERS 5
#define ALARM_WITHIN_MS 8000

struct counter {
    char *name;
    char *key; /* NULL: it is not a worker */
    bool is_being_woken;
};

struct retried_call {
    struct counter_operation checked;
    struct counter *counter;
    char receipt_id[RECEIPT_ID_SIZE + 1];
};

struct attempt {
    struct counter_attempt checked;
    struct retried_call *operation;
    struct server *server;
    struct agent_node *node;
    struct link_frame frame;
    char body[24];
    bool is_over; /* the caller no longer waits for it */
};

static struct {
    moment until;
    bool is_crowded;
    struct counter counters[COUNTERS];
    GPtrArray *operations, *attempts; /* owned; an attempt's number is its index */
    unsigned unfinished;              /* operations */
    unsigned releases, parameter_changes;
    unsigned repairs_due; /* of broken releases; they follow even after the last fault */
} callers;

void callers_open(void)
{
    memset(&callers, 0, sizeof callers);
    callers.operations = g_ptr_array_new_with_free_func(g_free);
    callers.attempts = g_ptr_array_new_with_free_func(g_free);
    callers.counters[0].name = g_strdup(CHILD);
    for (unsigned i = 1; i < COUNTERS; i++) {
        callers.counters[i].key = g_strdup_printf("key%u", i);
        callers.counters[i].name = key_name(SERVICE, callers.counters[i].key);
    }
}

void callers_close(void)
{
    g_ptr_array_unref(callers.operations);
    g_ptr_array_unref(callers.attempts);
    for (unsigned i = 0; i < COUNTERS; i++) {
        g_free(callers.counters[i].name);
        g_free(callers.counters[i].key);
    }
}

bool callers_use(const char *name)
{
    return g_str_has_prefix(name, SERVICE "/") || g_str_equal(name, CHILD);
}

const char *callers_counter(unsigned index)
{
    return index < COUNTERS ? callers.counters[index].name : NULL;
}

static struct attempt *attempt_of(uint64_t number)
{
    g_assert(number < callers.attempts->len);
    return callers.attempts->pdata[number];
}

struct counter_attempt *callers_attempt(uint64_t number)
{
    return &attempt_of(number)->checked;
}

static uint64_t draw(uint64_t limit)
{
    return random_below(RANDOM_CALLS, limit);
}

/* ---- clocks: simulated responses have no Date header, by which an agent would correct its own */

static struct machine *machine_at(unsigned index)
{
    if (index < servers_count()) return &server_get(1 + index)->machine;
    return &node_get(1 + index - servers_count())->machine;
}

uint64_t earliest_date_ms(void)
{
    int64_t date_us = INT64_MAX;
    for (unsigned i = 0; i < servers_count() + nodes_count(); i++)
        date_us = MIN(date_us, (int64_t)machine_boot_us(machine_at(i)) + machine_at(i)->wall_us);
    return (uint64_t)date_us / 1000;
}

void set_all_clocks(uint64_t date_ms)
{
    int64_t date_us = (int64_t)date_ms * 1000;
    for (unsigned i = 0; i < servers_count() + nodes_count(); i++)
        machine_at(i)->wall_us = date_us - (int64_t)machine_boot_us(machine_at(i));
}

void advance_clocks(uint64_t date_ms)
{
    for (unsigned i = 0; i < servers_count() + nodes_count(); i++) {
        struct machine *machine = machine_at(i);
        int64_t wall_us = (int64_t)date_ms * 1000 - (int64_t)machine_boot_us(machine);
        machine->wall_us = MAX(machine->wall_us, wall_us);
    }
}

/* ---- calls */

static void begin_operation(void *data);
static void begin_attempt(void *data);

static void on_failure(void *data)
{
    struct attempt *attempt = data;
    if (attempt->is_over) return;
    attempt->is_over = true;
    world_in(draw(SECOND), NULL, begin_attempt, NULL, attempt->operation);
}

static void on_success(void *data)
{
    struct attempt *attempt = data;
    if (attempt->is_over) return;
    attempt->is_over = true;
    callers.unfinished--;
    world_in(draw(2 * SECOND), NULL, begin_operation, NULL, NULL);
}

void callers_take_result(const struct agent_node *node, const struct link_frame *result)
{
    struct attempt *attempt = attempt_of(result->id);
    bool is_unknown = result->kind == FRAME_TIMEOUT || result->kind == FRAME_ENDED ||
                      result->kind == FRAME_STATE_UNKNOWN;
    trace("call %s to %s has the result %d", attempt->body, attempt->frame.name, (int)result->kind);
    if (result->kind == FRAME_STATE_UNKNOWN) coverage_count(COVERED_WRITE_UNKNOWN);
    if (result->kind == FRAME_STATE_NO_QUORUM) coverage_count(COVERED_WRITE_WITHOUT_QUORUM);
    if (result->kind == FRAME_IN_PROGRESS) coverage_count(COVERED_CALL_IN_PROGRESS);
    if (result->kind == FRAME_DONE) {
        unsigned version = (unsigned)strtoul(result->body.text, NULL, 10);
        state_checks_replied(&attempt->checked, version, checks_is_exempt(node->number));
    } else if (!is_unknown) {
        state_checks_refused(&attempt->checked);
    }
    network_send(node->network, attempt->server->network, NETWORK_MESSAGE,
                 &attempt->server->process, result->kind == FRAME_DONE ? on_success : on_failure,
                 NULL, attempt);
}

static void pass_to_agent(void *data)
{
    const struct attempt *attempt = data;
    fake_link_receive(attempt->node, &attempt->frame);
}

static void arrive(void *data)
{
    struct attempt *attempt = data;
    loop_turn(&attempt->node->running->loop, pass_to_agent, attempt);
}

static void on_woken(void *data, enum fault_code fault)
{
    struct counter *counter = data;
    (void)fault;
    counter->is_being_woken = false;
}

static Brood__Command *wake_command(const struct counter *counter)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_KEY_REQUEST;
    command->key_request = message_new(&brood__key_request__descriptor);
    command->key_request->service = g_strdup(SERVICE);
    command->key_request->key = g_strdup(counter->key);
    return command;
}

static void wake(struct counter *counter)
{
    if (counter->key == NULL || counter->is_being_woken) return;
    Brood__Command *command = wake_command(counter);
    command->idempotency_key =
        g_strdup_printf("wake %s for call %u", counter->key, callers.attempts->len);
    counter->is_being_woken = true;
    workload_submit(command, on_woken, counter);
}

static void send_attempt(struct attempt *attempt, const struct child_record *child)
{
    struct link_frame *frame = &attempt->frame;
    g_snprintf(attempt->body, sizeof attempt->body, "%" G_GUINT64_FORMAT, frame->id);
    g_strlcpy(frame->name, child->name, sizeof frame->name);
    g_strlcpy(frame->receipt_id, attempt->operation->receipt_id, sizeof frame->receipt_id);
    frame->body = (struct json_text){attempt->body, strlen(attempt->body)};
    attempt->checked.epoch = frame->epoch = child->epoch;
    frame->timeout_ms =
        draw(4) == 0 ? 50 : 5000; /* an impatient caller repeats a call in progress */
    attempt->node = node_named(child->node);
    world_in(frame->timeout_ms * MILLISECOND, NULL, on_failure, NULL, attempt);
    network_send(attempt->server->network, attempt->node->network, NETWORK_MESSAGE,
                 &attempt->node->agent, arrive, NULL, attempt);
}

static void begin_attempt(void *data)
{
    struct retried_call *operation = data;
    const char *name = operation->counter->name;
    struct attempt *attempt = g_new(struct attempt, 1);
    *attempt = (struct attempt){
        .checked = {.operation = &operation->checked, .oldest_allowed = version_committed(name)},
        .operation = operation,
        .server = server_get(1 + (unsigned)draw(servers_count())),
        .frame = {.kind = FRAME_CALL, .id = callers.attempts->len}};
    g_ptr_array_add(callers.attempts, attempt);
    const struct state *state = server_state(attempt->server);
    const struct child_record *child = state != NULL ? state_child(state, name) : NULL;
    if (child != NULL && child->node != NULL) {
        send_attempt(attempt, child);
    } else {
        wake(operation->counter);
        on_failure(attempt);
    }
}

static struct counter *draw_counter(void)
{
    if (callers.is_crowded) return &callers.counters[draw(COUNTERS)];
    /* The last counter is called so rarely that it sleeps. */
    unsigned last = UNCROWDED_COUNTERS - 1;
    return &callers.counters[draw(12) == 0 ? last : draw(last)];
}

static void begin_operation(void *data)
{
    (void)data;
    if (world_now() >= callers.until) return;
    struct retried_call *operation = g_new0(struct retried_call, 1);
    g_ptr_array_add(callers.operations, operation);
    operation->counter = draw_counter();
    operation->checked.name = operation->counter->name;
    operation->checked.era = state_checks_era();
    operation->checked.adds = draw(2) == 0;
    if (operation->checked.adds) {
        g_autofree char *key = g_strdup_printf("%u", callers.operations->len);
        receipt_id_make(operation->receipt_id, "caller", key, (struct json_text){"1", 1});
        if (draw(4) == 0)
            operation->checked.alarm_at_ms = earliest_date_ms() + draw(ALARM_WITHIN_MS);
    }
    callers.unfinished++;
    begin_attempt(operation);
}

/* ---- the operator */

static char *on_demand_json(void)
{
    if (!callers.is_crowded) return g_strdup("{'idle_ms':1500}");
    return g_strdup_printf(
        "{'idle_ms':3600000,'max_running':%d,'parameters':[{'name':'%s','default':'0'}]}",
        CROWDED_MAX_RUNNING, KEY_PARAMETER);
}

static void release(const char *program, void (*on_result)(void *data, enum fault_code fault))
{
    callers.releases++;
    g_autofree char *on_demand = on_demand_json();
    g_autofree char *manifest = g_strdup_printf(
        "{'application':'default','update':{'stable_ms':500},'children':[{'name':'" SERVICE "',"
        "'count':'on_demand','on_demand':%s,'channel':true,'shutdown_ms':1000,"
        "'handoff_timeout_ms':1000,'command':['%s','%u']}],'message':'%u'}",
        on_demand, program, callers.releases, callers.releases);
    Brood__Command *command = rollouts_apply_command(manifest);
    command->idempotency_key =
        g_strdup_printf("release %u of the counters: %s", callers.releases, program);
    workload_submit(command, on_result, NULL);
}

static void operate(void *data);

static void operate_later(void *data, enum fault_code fault)
{
    (void)fault;
    world_in(draw(30 * SECOND), NULL, operate, NULL, data);
}

static void release_good(void *data)
{
    (void)data;
    release("/bin/work", operate_later);
}

static void repair(void *data)
{
    callers.repairs_due--;
    release_good(data);
}

static void repair_later(void *data, enum fault_code fault)
{
    (void)fault;
    callers.repairs_due++;
    world_in(draw(SECOND), NULL, repair, NULL, data);
}

static void operate(void *data)
{
    if (world_now() >= callers.until) return;
    switch (draw(3)) {
    case 0: release_good(data); break;
    case 1: release("/no/such", repair_later); break;
    default:
        workload_submit(workload_child(CHILD, BROOD__CHILD_REQUEST__KIND__MOVE, NULL),
                        operate_later, NULL);
    }
}

/* It does not wait for the result, so that changes of one key may overtake each other. */
static void change_parameter(void *data)
{
    if (world_now() >= callers.until) return;
    const struct counter *counter = &callers.counters[1 + draw(COUNTERS - 1)];
    g_autofree char *value = g_strdup_printf("%u", ++callers.parameter_changes);
    Brood__StringEntry entry = BROOD__STRING_ENTRY__INIT, *entries[] = {&entry};
    entry.key = (char *)KEY_PARAMETER;
    entry.value = value;
    Brood__Command *command = wake_command(counter);
    PARAMETERS_SET(command->key_request, ((struct parameters){entries, 1}));
    command->idempotency_key = g_strdup_printf("give %s the parameter %s", counter->key, value);
    workload_submit(command, NULL, NULL);
    world_in(draw(8 * SECOND), NULL, change_parameter, NULL, data);
}

static void create_child(void)
{
    const char *spec = "{\"command\":[\"/bin/work\"],\"channel\":true,\"shutdown_ms\":1000,"
                       "\"handoff_timeout_ms\":1000}";
    workload_submit(workload_put(CHILD, spec, true), NULL, NULL);
}

void callers_begin(moment until, bool is_crowded)
{
    callers.until = until;
    callers.is_crowded = is_crowded;
    set_all_clocks(earliest_date_ms());
    create_child();
    release_good(NULL);
    for (unsigned i = 0; i < CALLERS; i++)
        world_in(3 * SECOND, NULL, begin_operation, NULL, NULL);
    if (!is_crowded) return;
    for (unsigned i = 1; i < COUNTERS; i++)
        key_checks_watch(callers.counters[i].name, CROWDED_MAX_RUNNING);
    world_in(5 * SECOND, NULL, change_parameter, NULL, NULL);
}

/* Another operator may have aborted, paused or rolled back the repair of a broken release. */
static bool needs_repair(const struct state *state)
{
    const struct change *change = state_change(state, SERVICE);
    if (!workload_is_idle() || (change != NULL && change->rollout->head->state == ROLLOUT(RUNNING)))
        return false;
    EACH_CHILD (worker, walk_replicas(state, SERVICE, NULL)) {
        message_autofree Brood__ChildSpec *spec = spec_unpack(worker->spec);
        if (strcmp(spec->command[0], "/no/such") == 0) return true;
    }
    return false;
}

/* The copy may be older than the counters. */
static void deploy_after_recovery(const struct state *state)
{
    if (callers.until == 0 || state_checks_era() == 0 || !workload_is_idle()) return;
    if (state_child(state, CHILD) == NULL) create_child();
    if (state_service(state, SERVICE) == NULL) release_good(NULL);
}

/* A program may decline to sleep for ever, and one that is silent is not asked again for ten
 * minutes: docs/reference/workers.md#sleep. Nothing is done while another worker could give way. */
void callers_assist(const struct state *state)
{
    deploy_after_recovery(state);
    if (needs_repair(state)) release_good(NULL);
    if (!callers.is_crowded || state_service(state, SERVICE) == NULL ||
        service_place_shortage(state, SERVICE) == 0)
        return;
    const char *name = NULL;
    for (unsigned i = 1; i < COUNTERS; i++) {
        const struct child_record *worker = state_child(state, callers.counters[i].name);
        if (worker == NULL || !worker_holds_place(worker)) continue;
        if (!child_serves(worker) || worker->rare->handoff_error == NULL) return;
        name = worker->name;
    }
    if (name != NULL)
        workload_submit(workload_child(name, BROOD__CHILD_REQUEST__KIND__RESTART, NULL), NULL,
                        NULL);
}

bool is_postponed_by_clock_skew(const char *name)
{
    const struct server *leader = servers_leader();
    const struct key_record *sleeper = state_sleeper(server_state(leader), name);
    int64_t date_us = (int64_t)machine_boot_us(&leader->machine) + leader->machine.wall_us;
    uint64_t date_ms = (uint64_t)date_us / 1000;
    bool clocks_differ = date_ms > earliest_date_ms() + 60000;
    return clocks_differ && sleeper != NULL && sleeper->wake_at_ms > date_ms;
}

static uint64_t stored_alarm_at_ms(const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(server_state(servers_leader()), name);
    return child != NULL && child->stored != NULL ? child->stored->alarm_at_ms : 0;
}

char *callers_unsettled(void)
{
    if (callers.repairs_due > 0) return g_strdup("a broken release is about to be repaired");
    if (callers.unfinished > 0)
        return g_strdup_printf("%u calls have not succeeded", callers.unfinished);
    for (unsigned i = 0; i < COUNTERS; i++) {
        const char *name = callers.counters[i].name;
        uint64_t at_ms = stored_alarm_at_ms(name);
        if (is_postponed_by_clock_skew(name)) continue;
        /* It is later only if a clock has been set back. */
        if (at_ms != 0 && at_ms <= earliest_date_ms() + ALARM_WITHIN_MS)
            return g_strdup_printf("the alarm of %s has not fired, or was not cleared", name);
    }
    return NULL;
}
