#include "tests/unit/agent/life/scenario.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"
#include <check.h>
#include <signal.h>
#include <string.h>

#define LEASE_MS 10000
#define KILL_BUDGET_MS 500

static const struct lease long_lease = {.end_ms = UINT64_C(1) << 50,
                                        .granted_ms = UINT64_C(1) << 49,
                                        .lease_ms = LEASE_MS,
                                        .kill_budget_ms = KILL_BUDGET_MS};

struct scenario *scenario_before_list(void)
{
    struct scenario *s = g_new0(struct scenario, 1);
    s->manager = manager_new();
    s->text = g_string_new(NULL);
    s->effects = g_array_new(FALSE, FALSE, sizeof(struct manager_effect));
    return s;
}

struct scenario *scenario_new(void)
{
    struct scenario *s = scenario_before_list();
    step(s, &(struct manager_event){.kind = EVENT_LEASE, .lease = long_lease});
    listed(s);
    return s;
}

void scenario_free(struct scenario *s)
{
    manager_free(s->manager);
    g_array_unref(s->effects);
    g_string_free(s->text, TRUE);
    g_free(s);
}

/* ---------------------------------------------------------------- effects as text */

static void describe_handoff(GString *text, const Brood__ChildStatus *status)
{
    if (status->conflict != NULL && status->conflict->index != 0)
        g_string_append(text, " conflict");
    if (status->handoff != NULL)
        g_string_append(text, status->handoff->cancelled ? " declined" : " concluded");
    if (status->has_conflict_delivered)
        g_string_append_printf(text, " delivered=%" G_GUINT64_FORMAT, status->conflict_delivered);
}

static void describe(struct scenario *s, const struct manager_effect *effect)
{
    GString *text = s->text;
    if (effect->kind == EFFECT_CHECK || (effect->kind == EFFECT_RECORD && !s->show_saves)) return;
    if (text->len > 0) g_string_append(text, "; ");
    switch (effect->kind) {
    case EFFECT_START:
        g_string_append_printf(text, "start %s %" G_GUINT64_FORMAT ".%u", effect->name,
                               effect->epoch, effect->incarnation);
        break;
    case EFFECT_STOP:
        if (effect->signal == 0) {
            g_string_append_printf(text, "kill %s", effect->name);
        } else {
            g_string_append_printf(text, "stop %s %s %" G_GINT64_FORMAT, effect->name,
                                   signal_to_name(effect->signal), effect->kill_after_ms);
        }
        break;
    case EFFECT_RUNNER_REQUEST: g_string_append_printf(text, "ask runner %s", effect->name); break;
    case EFFECT_DELAY:
        g_string_append_printf(text, "delay %s %u", effect->name, effect->delay_ms);
        break;
    case EFFECT_EXTEND:
        g_string_append_printf(text, "extend %s %" G_GINT64_FORMAT, effect->name,
                               effect->kill_after_ms);
        break;
    case EFFECT_SIGNAL:
        g_string_append_printf(text, "signal %s %s", effect->name, signal_to_name(effect->signal));
        break;
    case EFFECT_CHECK: break;
    case EFFECT_BUSY_CHECK: g_string_append_printf(text, "check %s", effect->name); break;
    case EFFECT_HANDOFF_REQUEST: g_string_append_printf(text, "ask %s", effect->name); break;
    case EFFECT_REPORT_DEAD: g_string_append_printf(text, "report %s dead", effect->name); break;
    case EFFECT_REPORT_STUCK: g_string_append_printf(text, "report %s stuck", effect->name); break;
    case EFFECT_CONFLICT_REQUEST: g_string_append_printf(text, "tell %s", effect->name); break;
    case EFFECT_CONFLICT_DELIVER: g_string_append_printf(text, "give %s", effect->name); break;
    case EFFECT_RECORD: g_string_append_printf(text, "save %s", effect->name); break;
    case EFFECT_FORGET: g_string_append_printf(text, "forget %s", effect->name); break;
    case EFFECT_REPORT: {
        const Brood__ChildStatus *status = manager_status(s->manager, effect->name);
        ck_assert_ptr_nonnull(status);
        g_string_append_printf(text, "report %s %s%s%s", effect->name,
                               json_enum_name(&brood__child_state__descriptor, (int)status->state),
                               status->ended ? " ended" : "",
                               status->limit_reached ? " limit" : "");
        describe_handoff(text, status);
        break;
    }
    }
}

bool step(struct scenario *s, const struct manager_event *event)
{
    g_autoptr(GError) error = NULL;
    g_array_set_size(s->effects, 0);
    bool accepted = manager_step(s->manager, s->now_ms, SCENARIO_WALL_MS + s->now_ms, event,
                                 s->effects, &error);
    ck_assert(accepted == (error == NULL));
    if (!accepted) ck_assert_uint_eq(s->effects->len, 0);
    for (guint i = 0; i < s->effects->len; i++)
        describe(s, &g_array_index(s->effects, struct manager_effect, i));
    return accepted;
}

/* ---------------------------------------------------------------- assignments */

static Brood__Backoff *backoff_of(Brood__ChildSpec *spec)
{
    if (spec->backoff == NULL) {
        spec->backoff = g_new0(Brood__Backoff, 1);
        brood__backoff__init(spec->backoff);
        spec->backoff->has_jitter = TRUE;
        spec->backoff->jitter = 0; /* waits that can be read */
    }
    return spec->backoff;
}

static Brood__RestartLimit *limit_of(Brood__ChildSpec *spec)
{
    if (spec->restart_limit == NULL) {
        spec->restart_limit = g_new0(Brood__RestartLimit, 1);
        brood__restart_limit__init(spec->restart_limit);
    }
    return spec->restart_limit;
}

#define SET(message, field, value) ((message)->has_##field = TRUE, (message)->field = (value))

static Brood__Ready *ready_of(Brood__ChildSpec *spec)
{
    if (spec->ready == NULL) {
        spec->ready = g_new0(Brood__Ready, 1);
        brood__ready__init(spec->ready);
    }
    return spec->ready;
}

static void set_health(Brood__ChildSpec *spec)
{
    spec->health = g_new0(Brood__Health, 1);
    brood__health__init(spec->health);
    SET(spec->health, type, BROOD__HEALTH__TYPE__NOTIFY);
}

static void add_port(Brood__ChildSpec *spec, const char *label)
{
    spec->ports = g_renew(Brood__PortEntry *, spec->ports, spec->n_ports + 1);
    Brood__PortEntry *port = g_new0(Brood__PortEntry, 1);
    brood__port_entry__init(port);
    port->key = g_strdup(label);
    spec->ports[spec->n_ports++] = port;
}

static bool set_spec(Brood__ChildSpec *spec, const char *key, const char *value)
{
    int64_t number = g_ascii_strtoll(value, NULL, 10);
    if (strcmp(key, "restart") == 0) {
        SET(spec, restart,
            strcmp(value, "permanent") == 0   ? BROOD__RESTART_POLICY__PERMANENT
            : strcmp(value, "transient") == 0 ? BROOD__RESTART_POLICY__TRANSIENT
                                              : BROOD__RESTART_POLICY__TEMPORARY);
    } else if (strcmp(key, "initial") == 0) {
        SET(backoff_of(spec), initial_ms, number);
    } else if (strcmp(key, "factor") == 0) {
        SET(backoff_of(spec), factor, (double)number);
    } else if (strcmp(key, "max_wait") == 0) {
        SET(backoff_of(spec), max_ms, number);
    } else if (strcmp(key, "reset") == 0) {
        SET(backoff_of(spec), reset_after_ms, number);
    } else if (strcmp(key, "max") == 0) {
        SET(limit_of(spec), max, (uint32_t)number);
    } else if (strcmp(key, "within") == 0) {
        SET(limit_of(spec), within_ms, number);
    } else if (strcmp(key, "stable") == 0) {
        SET(ready_of(spec), stable_ms, number);
    } else if (strcmp(key, "service") == 0) {
        spec->service = g_strdup(value);
    } else if (strcmp(key, "ready") == 0) {
        SET(ready_of(spec), type,
            strcmp(value, "notify") == 0 ? BROOD__READY__TYPE__NOTIFY : BROOD__READY__TYPE__NONE);
    } else if (strcmp(key, "health") == 0) {
        if (strcmp(value, "notify") == 0) set_health(spec);
    } else if (strcmp(key, "time_limit") == 0) {
        SET(spec, time_limit_ms, number);
    } else if (strcmp(key, "shutdown") == 0) {
        SET(spec, shutdown_ms, number);
    } else if (strcmp(key, "delay") == 0) {
        SET(spec, stop_delay_ms, number);
    } else if (strcmp(key, "partition") == 0) {
        SET(spec, partition,
            strcmp(value, "hold") == 0      ? BROOD__PARTITION_POLICY__HOLD
            : strcmp(value, "overlap") == 0 ? BROOD__PARTITION_POLICY__OVERLAP
                                            : BROOD__PARTITION_POLICY__FENCE);
    } else if (strcmp(key, "success") == 0) {
        spec->success_exit_codes =
            g_renew(int32_t, spec->success_exit_codes, spec->n_success_exit_codes + 1);
        spec->success_exit_codes[spec->n_success_exit_codes++] = (int32_t)number;
    } else if (strcmp(key, "success_signal") == 0) {
        spec->success_signals = g_renew(char *, spec->success_signals, spec->n_success_signals + 1);
        spec->success_signals[spec->n_success_signals++] = g_strdup(value);
    } else if (strcmp(key, "port") == 0) {
        add_port(spec, value);
    } else {
        return false;
    }
    return true;
}

static Brood__ConflictState *state_of(Brood__Assignment *assignment)
{
    if (assignment->conflict_state == NULL) {
        assignment->conflict_state = g_new0(Brood__ConflictState, 1);
        brood__conflict_state__init(assignment->conflict_state);
    }
    return assignment->conflict_state;
}

static void set_handoff(Brood__Assignment *assignment, uint64_t timeout_ms)
{
    SET(assignment->spec, channel, true);
    SET(assignment->spec, handoff_timeout_ms, (int64_t)timeout_ms);
}

static void set_cause(Brood__Assignment *assignment, const char *name)
{
    bool is_idle = strcmp(name, "idle") == 0;
    SET(assignment, stop_cause,
        is_idle ? BROOD__PLANNED_STOP__CAUSE__IDLE : BROOD__PLANNED_STOP__CAUSE__STOP);
}

static void set_offer(Brood__Assignment *assignment, uint64_t index)
{
    SET(assignment, offer_index, index);
    assignment->has_stop_cause = TRUE; /* by default, a move */
}

/* Makes the child a worker. */
static Brood__OnDemand *on_demand_of(Brood__Assignment *assignment)
{
    if (assignment->spec->on_demand == NULL) {
        assignment->key = g_strdup("key");
        assignment->spec->on_demand = g_new0(Brood__OnDemand, 1);
        brood__on_demand__init(assignment->spec->on_demand);
    }
    return assignment->spec->on_demand;
}

static void set_busy(Brood__Assignment *assignment, const char *port)
{
    Brood__BusyCheck *busy = g_new0(Brood__BusyCheck, 1);
    brood__busy_check__init(busy);
    busy->port = g_strdup(port);
    on_demand_of(assignment)->busy = busy;
}

static void set_assignment(Brood__Assignment *assignment, const char *key, const char *value)
{
    int64_t number = g_ascii_strtoll(value, NULL, 10);
    if (set_spec(assignment->spec, key, value)) return;
    if (strcmp(key, "epoch") == 0) SET(assignment, epoch, (uint64_t)number);
    else if (strcmp(key, "index") == 0) SET(assignment, index, (uint64_t)number);
    else if (strcmp(key, "release") == 0) SET(assignment, release, (uint64_t)number);
    else if (strcmp(key, "stop_within") == 0) SET(assignment, stop_within_ms, number);
    else if (strcmp(key, "signal") == 0) assignment->signal = g_strdup(value);
    else if (strcmp(key, "handoff") == 0) set_handoff(assignment, (uint64_t)number);
    else if (strcmp(key, "cause") == 0) set_cause(assignment, value);
    else if (strcmp(key, "offer") == 0) set_offer(assignment, (uint64_t)number);
    else if (strcmp(key, "idle") == 0) SET(on_demand_of(assignment), idle_ms, number);
    else if (strcmp(key, "busy") == 0) set_busy(assignment, value);
    else if (strcmp(key, "watched") == 0) SET(assignment, stays_awake, number != 0);
    else if (strcmp(key, "state_index") == 0) SET(state_of(assignment), index, (uint64_t)number);
    else if (strcmp(key, "state") == 0) state_of(assignment)->text = g_strdup(value);
    else if (strcmp(key, "incarnation") == 0)
        SET(assignment, incarnation, (uint32_t)strtoul(value, NULL, 10));
    else if (strcmp(key, "signal_index") == 0) SET(assignment, signal_index, (uint64_t)number);
    else if (strcmp(key, "reload_index") == 0) SET(assignment, reload_index, (uint64_t)number);
    else if (strcmp(key, "ordered") == 0) SET(assignment, ordered, number != 0);
    else if (strcmp(key, "streak") == 0) SET(assignment, streak, (uint32_t)number);
    else if (strcmp(key, "ends") == 0) SET(assignment, failed_exits, (uint32_t)number);
    else ck_abort_msg("unknown word '%s'", key);
}

Brood__Assignment *assignment_of(const char *words, uint64_t index)
{
    Brood__Assignment *assignment = g_new0(Brood__Assignment, 1);
    brood__assignment__init(assignment);
    Brood__ChildSpec *spec = assignment->spec = g_new0(Brood__ChildSpec, 1);
    brood__child_spec__init(spec);
    SET(assignment, epoch, 1);
    SET(assignment, release, 1);
    SET(assignment, index, index);
    SET(assignment, want, BROOD__ASSIGNMENT__WANT__UP);
    backoff_of(spec);
    spec->command = g_new0(char *, 1);
    spec->command[0] = g_strdup("/bin/true");
    spec->n_command = 1;
    g_auto(GStrv) parts = g_strsplit(words, " ", -1);
    spec->name = g_strdup(parts[0]);
    for (size_t i = 1; parts[i] != NULL; i++) {
        char *equals = strchr(parts[i], '=');
        ck_assert_msg(equals != NULL, "'%s' is not key=value", parts[i]);
        *equals = '\0';
        set_assignment(assignment, parts[i], equals + 1);
    }
    return assignment;
}

/* ---------------------------------------------------------------- events */

void at(struct scenario *s, uint64_t now_ms)
{
    s->now_ms = now_ms;
}

static bool want(struct scenario *s, const char *words, Brood__Assignment__Want wanted)
{
    Brood__Assignment *assignment = assignment_of(words, ++s->index);
    assignment->want = wanted;
    s->index = MAX(s->index, assignment->index);
    bool accepted = step(s, &(struct manager_event){.kind = EVENT_WANT, .assignment = assignment});
    brood__assignment__free_unpacked(assignment, NULL);
    return accepted;
}

bool want_up(struct scenario *s, const char *words)
{
    return want(s, words, BROOD__ASSIGNMENT__WANT__UP);
}

bool want_down(struct scenario *s, const char *words)
{
    return want(s, words, BROOD__ASSIGNMENT__WANT__DOWN);
}

bool disown(struct scenario *s, const char *name, uint64_t epoch)
{
    return step(s, &(struct manager_event){.kind = EVENT_DISOWN, .name = name, .epoch = epoch});
}

bool acknowledged(struct scenario *s, const char *name, uint64_t epoch)
{
    return step(s,
                &(struct manager_event){.kind = EVENT_ACKNOWLEDGED, .name = name, .epoch = epoch});
}

struct newest {
    const char *name;
    uint64_t epoch;
    uint32_t incarnation;
};

static void find_newest(const struct manager_child_view *view, void *data)
{
    struct newest *newest = data;
    if (strcmp(view->name, newest->name) != 0) return;
    newest->epoch = view->epoch;
    newest->incarnation = view->incarnation;
}

static struct manager_event about(struct scenario *s, enum manager_event_kind kind,
                                  const char *name)
{
    struct newest newest = {.name = name};
    EACH_LOCAL_CHILD (view, s->manager)
        find_newest(view, &newest);
    return (struct manager_event){
        .kind = kind, .name = name, .epoch = newest.epoch, .incarnation = newest.incarnation};
}

bool started(struct scenario *s, const char *name, int32_t pid)
{
    struct manager_event event = about(s, EVENT_STARTED, name);
    event.pid = pid;
    return step(s, &event);
}

bool not_started(struct scenario *s, const char *name, const char *why, bool retry)
{
    struct manager_event event = about(s, EVENT_NOT_STARTED, name);
    event.failure = start_failure_of(retry ? BROOD__CHILD_STATUS__FAILURE__START_FAILED
                                           : BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND,
                                     retry, "%s", why);
    return step(s, &event);
}

static bool end_with(struct scenario *s, enum manager_event_kind kind, const char *name,
                     const struct child_exit *exit)
{
    struct manager_event event = about(s, kind, name);
    event.exit = *exit;
    event.exit.known = event.exit.started = true;
    return step(s, &event);
}

bool main_ended(struct scenario *s, const char *name, int code)
{
    return end_with(s, EVENT_EXITED, name, &(struct child_exit){.code = code});
}

bool left_others(struct scenario *s, const char *name, int code, const char *others)
{
    return end_with(
        s, EVENT_EXITED, name,
        &(struct child_exit){.code = code, .leftover_count = 1, .leftover_names = others});
}

bool emptied(struct scenario *s, const char *name, const struct child_exit *exit)
{
    return end_with(s, EVENT_EMPTY, name, exit);
}

bool needs_longer(struct scenario *s, const char *name, int64_t more_ms)
{
    struct manager_event event = about(s, EVENT_EXTEND, name);
    event.limit_ms = more_ms;
    return step(s, &event);
}

bool unkillable(struct scenario *s, const char *name)
{
    return end_with(s, EVENT_UNKILLABLE, name, &(struct child_exit){.code = 0});
}

bool exited(struct scenario *s, const char *name, int code)
{
    struct child_exit exit = {.code = code};
    end_with(s, EVENT_EXITED, name, &exit);
    return end_with(s, EVENT_EMPTY, name, &exit);
}

bool killed(struct scenario *s, const char *name, int signal)
{
    struct child_exit exit = {.code = -1, .signal = signal};
    end_with(s, EVENT_EXITED, name, &exit);
    return end_with(s, EVENT_EMPTY, name, &exit);
}

bool fenced(struct scenario *s, const char *name)
{
    struct child_exit exit = {.code = -1, .signal = SIGKILL, .fenced = true};
    end_with(s, EVENT_EXITED, name, &exit);
    return end_with(s, EVENT_EMPTY, name, &exit);
}

bool ready(struct scenario *s, const char *name)
{
    struct manager_event event = about(s, EVENT_READY, name);
    return step(s, &event);
}

bool unhealthy(struct scenario *s, const char *name, const char *why)
{
    struct manager_event event = about(s, EVENT_UNHEALTHY, name);
    event.failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__HEALTH, true, "%s", why);
    return step(s, &event);
}

bool sends_status(struct scenario *s, const char *name, const char *text)
{
    struct manager_event event = about(s, EVENT_STATUS_TEXT, name);
    event.text = text;
    return step(s, &event);
}

void timer(struct scenario *s)
{
    step(s, &(struct manager_event){.kind = EVENT_TIMER});
}

void lease_until(struct scenario *s, uint64_t end_ms)
{
    struct lease lease = long_lease;
    lease.end_ms = end_ms;
    step(s, &(struct manager_event){.kind = EVENT_LEASE, .lease = lease});
}

void no_lease(struct scenario *s)
{
    lease_until(s, 0);
}

void leave(struct scenario *s, int64_t limit_ms)
{
    step(s, &(struct manager_event){.kind = EVENT_LEAVE, .limit_ms = limit_ms});
}

void listed(struct scenario *s)
{
    step(s, &(struct manager_event){.kind = EVENT_LISTED});
}

bool alive(struct scenario *s, const char *name, uint64_t epoch, uint32_t incarnation,
           const char *words)
{
    struct manager_event event = {
        .kind = EVENT_ALIVE,
        .name = name,
        .epoch = epoch,
        .incarnation = incarnation,
        .pid = 4000 + (int32_t)incarnation,
        .executed = strstr(words, "executed") != NULL,
        .stopping = strstr(words, "stopping") != NULL,
        .ended = strstr(words, "ended") != NULL,
        .started_ms = s->now_ms,
    };
    return step(s, &event);
}

/* ---------------------------------------------------------------- expectations */

void expect(struct scenario *s, const char *effects)
{
    ck_assert_str_eq(s->text->str, effects);
    g_string_truncate(s->text, 0);
}

void expect_nothing(struct scenario *s)
{
    expect(s, "");
}

void expect_wake(struct scenario *s, uint64_t at_ms)
{
    ck_assert_uint_eq(manager_deadline_ms(s->manager), at_ms);
}

const Brood__ChildStatus *status_of(struct scenario *s, const char *name)
{
    const Brood__ChildStatus *status = manager_status(s->manager, name);
    ck_assert_msg(status != NULL, "'%s' is not known", name);
    return status;
}

void expect_reason(struct scenario *s, const char *name, const char *reason)
{
    ck_assert_str_eq(status_of(s, name)->reason, reason);
}

static void keep_record(const struct manager_child_view *view, void *data)
{
    struct {
        struct manager *from, *to;
        bool same_boot;
    } *move = data;
    size_t size = 0;
    g_autofree uint8_t *bytes = manager_pack_record(move->from, view->name, &size);
    if (bytes == NULL) return;
    Brood__AgentRecord *record = brood__agent_record__unpack(NULL, size, bytes);
    ck_assert_ptr_nonnull(record);
    ck_assert(manager_recall(move->to, record, move->same_boot));
    brood__agent_record__free_unpacked(record, NULL);
}

void agent_restarts(struct scenario *s, bool same_boot)
{
    struct {
        struct manager *from, *to;
        bool same_boot;
    } move = {s->manager, manager_new(), same_boot};
    EACH_LOCAL_CHILD (view, move.from)
        keep_record(view, &move);
    manager_free(move.from);
    s->manager = move.to;
    g_string_truncate(s->text, 0);
    step(s, &(struct manager_event){.kind = EVENT_LEASE, .lease = long_lease});
}
