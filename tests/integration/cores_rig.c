#include "tests/integration/cores_rig.h"
#include "controlplane/decide/agent_responses.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include <signal.h>
#include <string.h>

#define ROUNDS_MAX 1000 /* before it is called a loop without an end */
#define BEGIN_MS 1700000000000u

static void command_free(void *command)
{
    brood__command__free_unpacked(command, NULL);
}

static enum fault_code apply_now(struct rig *rig, Brood__Command *command)
{
    command->has_at_ms = true;
    command->at_ms = rig->now_ms;
    return apply_code(rig->state, command);
}

/* ------------------------------------------------------------------ agents */

static bool step(struct rig *rig, struct rig_node *node, const struct manager_event *event);

static void say(struct rig *rig, const struct rig_node *node, const char *name)
{
    const Brood__ChildStatus *status = manager_status(node->agent, name);
    if (status == NULL || node->cut) return;
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_REPORT;
    command->report = g_new(Brood__Report, 1);
    brood__report__init(command->report);
    command->report->node = g_strdup(node->name);
    Brood__AgentReport *report = command->report->report = g_new(Brood__AgentReport, 1);
    brood__agent_report__init(report);
    report->has_session = true;
    report->session = state_node(rig->state, node->name)->session;
    report->n_children = 1;
    report->children = g_new0(Brood__ChildStatus *, 1);
    size_t size = brood__child_status__get_packed_size(status);
    g_autofree uint8_t *packed = g_malloc(size + 1);
    brood__child_status__pack(status, packed);
    report->children[0] = brood__child_status__unpack(NULL, size, packed);
    g_ptr_array_add(rig->waiting_reports, command);
}

static void end_process(struct rig *rig, struct rig_node *node, const struct manager_effect *about,
                        const struct child_exit *exit)
{
    struct manager_event event = {.kind = EVENT_EXITED,
                                  .name = about->name,
                                  .epoch = about->epoch,
                                  .incarnation = about->incarnation,
                                  .exit = *exit};
    g_autofree char *name = g_strdup(about->name);
    event.name = name;
    step(rig, node, &event);
    event.kind = EVENT_EMPTY;
    step(rig, node, &event);
}

static void carry_out(struct rig *rig, struct rig_node *node, const struct manager_effect *effect)
{
    struct manager_event event = {.kind = EVENT_STARTED,
                                  .name = effect->name,
                                  .epoch = effect->epoch,
                                  .incarnation = effect->incarnation,
                                  .pid = 1000};
    const struct child_exit terminated = {
        .known = true, .started = true, .code = -1, .signal = SIGTERM};
    switch (effect->kind) {
    case EFFECT_START:
        g_string_append_printf(rig->log, "%s+%s", rig->log->len > 0 ? " " : "", effect->name);
        if (g_strcmp0(rig->fails, effect->name) == 0) {
            event.kind = EVENT_NOT_STARTED;
            event.failure = start_failure_of(rig->fails_permanently
                                                 ? BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND
                                                 : BROOD__CHILD_STATUS__FAILURE__START_FAILED,
                                             !rig->fails_permanently, "it cannot be started");
        }
        step(rig, node, &event);
        break;
    case EFFECT_STOP:
        g_string_append_printf(rig->log, "%s-%s", rig->log->len > 0 ? " " : "", effect->name);
        if (!rig->stubborn) end_process(rig, node, effect, &terminated);
        break;
    case EFFECT_REPORT: say(rig, node, effect->name); break;
    case EFFECT_RUNNER_REQUEST:
    case EFFECT_DELAY:
    case EFFECT_EXTEND:
    case EFFECT_SIGNAL:
    case EFFECT_BUSY_CHECK:
    case EFFECT_HANDOFF_REQUEST:
    case EFFECT_CONFLICT_DELIVER:
    case EFFECT_REPORT_DEAD:
    case EFFECT_REPORT_STUCK:
    case EFFECT_CONFLICT_REQUEST:
    case EFFECT_RECORD:
    case EFFECT_FORGET:
    case EFFECT_CHECK: break;
    }
}

static bool step(struct rig *rig, struct rig_node *node, const struct manager_event *event)
{
    g_autoptr(GArray) effects = g_array_new(FALSE, FALSE, sizeof(struct manager_effect));
    bool taken = manager_step(node->agent, rig->now_ms, rig->now_ms, event, effects, NULL);
    /* The names are borrowed until the next step, which an effect may bring. */
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    for (guint i = 0; i < effects->len; i++) {
        struct manager_effect *effect = &g_array_index(effects, struct manager_effect, i);
        effect->name = g_strdup(effect->name);
        g_ptr_array_add(names, (char *)effect->name);
    }
    for (guint i = 0; i < effects->len; i++)
        carry_out(rig, node, &g_array_index(effects, struct manager_effect, i));
    return taken;
}

static bool take_assignments(struct rig *rig, struct rig_node *node)
{
    struct agent_assignments taken;
    if (node->cut) return false;
    agent_assignments_collect(&taken, rig->state, node->name, node->index);
    Brood__Assignments *answer = agent_assignments_response(&taken);
    bool any = answer->n_assignments > 0;
    node->index = answer->index;
    for (size_t i = 0; i < answer->n_assignments; i++) {
        step(rig, node,
             &(struct manager_event){.kind = EVENT_WANT, .assignment = answer->assignments[i]});
    }
    brood__assignments__free_unpacked(answer, NULL);
    agent_assignments_clear(&taken);
    return any;
}

/* ------------------------------------------------------------------ rounds */

static struct rig_node *node_of(struct rig *rig, const char *name)
{
    for (size_t i = 0; i < rig->node_count; i++)
        if (strcmp(rig->nodes[i].name, name) == 0) return &rig->nodes[i];
    ck_abort_msg("no node '%s'", name);
}

static bool hear_reports(struct rig *rig)
{
    if (rig->waiting_reports->len == 0) return false;
    Brood__Command *command = g_ptr_array_steal_index(rig->waiting_reports, 0);
    const Brood__ChildStatus *status = command->report->report->children[0];
    struct rig_node *node = node_of(rig, command->report->node);
    g_autofree char *name = g_strdup(status->name);
    uint64_t epoch = status->epoch;
    bool ended = status->ended;
    apply_now(rig, command);
    if (ended) {
        step(rig, node,
             &(struct manager_event){.kind = EVENT_ACKNOWLEDGED, .name = name, .epoch = epoch});
    }
    return true;
}

static bool decide(struct rig *rig)
{
    const struct events *events = state_events(rig->state);
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    for (; rig->observed < events_end_position(events); rig->observed++)
        reconciler_observe(rig->reconciler, events_at(events, rig->observed));
    reconciler_step(rig->reconciler, rig->state, rig->now_ms, NULL, NULL, commands);
    reconciler_flush_reasons(rig->reconciler, commands);
    for (guint i = 0; i < commands->len; i++)
        apply_now(rig, commands->pdata[i]);
    return commands->len > 0;
}

void rig_settle(struct rig *rig)
{
    for (int round = 0; round < ROUNDS_MAX; round++) {
        bool any = hear_reports(rig) || decide(rig);
        for (size_t i = 0; i < rig->node_count; i++) {
            any = take_assignments(rig, &rig->nodes[i]) || any;
            if (manager_deadline_ms(rig->nodes[i].agent) > rig->now_ms) continue;
            step(rig, &rig->nodes[i], &(struct manager_event){.kind = EVENT_TIMER});
            any = true;
        }
        if (!any) return;
    }
    ck_abort_msg("it does not settle: %s", rig->log->str);
}

void rig_wait(struct rig *rig, uint64_t ms)
{
    uint64_t until_ms = rig->now_ms + ms;
    rig_settle(rig);
    while (rig->now_ms < until_ms) {
        uint64_t next_ms = MIN(until_ms, reconciler_deadline_ms(rig->reconciler));
        for (size_t i = 0; i < rig->node_count; i++)
            next_ms = MIN(next_ms, manager_deadline_ms(rig->nodes[i].agent));
        rig->now_ms = MAX(next_ms, rig->now_ms + 1);
        for (size_t i = 0; i < rig->node_count; i++)
            step(rig, &rig->nodes[i], &(struct manager_event){.kind = EVENT_TIMER});
        rig_settle(rig);
    }
}

enum fault_code rig_do(struct rig *rig, Brood__Command *command)
{
    enum fault_code code = apply_now(rig, command);
    rig_settle(rig);
    return code;
}

/* ------------------------------------------------------- opening and closing */

struct rig *rig_new(size_t nodes)
{
    struct rig *rig = g_new0(struct rig, 1);
    rig->state = state_new();
    rig->reconciler = reconciler_new();
    rig->now_ms = BEGIN_MS;
    rig->log = g_string_new(NULL);
    rig->waiting_reports = g_ptr_array_new_with_free_func(command_free);
    const struct lease lease = {
        .end_ms = UINT64_C(1) << 50, .lease_ms = 10000, .kill_budget_ms = 500};
    for (size_t i = 0; i < nodes; i++) {
        struct rig_node *node = &rig->nodes[rig->node_count++];
        g_snprintf(node->name, sizeof node->name, "n%zu", i + 1);
        node->agent = manager_new();
        step(rig, node, &(struct manager_event){.kind = EVENT_LEASE, .lease = lease});
        step(rig, node, &(struct manager_event){.kind = EVENT_LISTED});
        ck_assert_int_eq(rig_do(rig, register_node(node->name, node->name, "boot")), FAULT_NONE);
    }
    return rig;
}

void rig_free(struct rig *rig)
{
    for (size_t i = 0; i < rig->node_count; i++)
        manager_free(rig->nodes[i].agent);
    g_ptr_array_unref(rig->waiting_reports);
    g_string_free(rig->log, TRUE);
    reconciler_free(rig->reconciler);
    state_free(rig->state);
    g_free(rig);
}

/* ------------------------------------------------------------------- doing */

static ProtobufCMessage *decode(const ProtobufCMessageDescriptor *descriptor, const char *quoted)
{
    struct fault fault = {.code = FAULT_NONE};
    g_autofree char *json = g_strdelimit(g_strdup(quoted), "'", '"');
    ProtobufCMessage *message = json_decode_text(descriptor, json, strlen(json), &fault);
    ck_assert_msg(message != NULL, "%s: %s %s", json, fault.field, fault.detail);
    return message;
}

Brood__Command *rig_child(const char *name, const char *json)
{
    struct fault fault = {.code = FAULT_NONE};
    Brood__Command *command = put_child(name, "/bin/true");
    Brood__ChildSpec *spec = (Brood__ChildSpec *)decode(&brood__child_spec__descriptor, json);
    brood__child_spec__free_unpacked(command->put_child->spec, NULL);
    command->put_child->spec = spec;
    spec->name = g_strdup(name);
    spec->application = g_strdup("shop");
    spec->n_command = 1;
    spec->command = g_new0(char *, 1);
    spec->command[0] = g_strdup("/bin/work");
    ck_assert_msg(spec_check(spec, "", &fault), "%s %s", fault.field, fault.detail);
    spec_canonicalise(spec);
    return command;
}

void rig_supervisor(struct rig *rig, const char *json)
{
    Brood__Command *command = put_supervisor("shop", -1);
    brood__application_settings__free_unpacked(command->put_supervisor->spec, NULL);
    command->put_supervisor->spec =
        (Brood__ApplicationSettings *)decode(&brood__application_settings__descriptor, json);
    command->put_supervisor->spec->name = g_strdup("shop");
    ck_assert_int_eq(rig_do(rig, command), FAULT_NONE);
}

struct search {
    const char *name;
    struct manager_effect found;
};

static void find(const struct manager_child_view *view, void *data)
{
    struct search *search = data;
    if (strcmp(view->name, search->name) != 0) return;
    search->found = (struct manager_effect){
        .name = search->name, .epoch = view->epoch, .incarnation = view->incarnation};
}

void rig_end(struct rig *rig, const char *name, int code, int signal)
{
    const struct child_record *child = rig_get(rig, name);
    struct search search = {.name = name};
    ck_assert_msg(child->node != NULL, "'%s' runs nowhere", name);
    struct rig_node *node = node_of(rig, child->node);
    EACH_LOCAL_CHILD (view, node->agent)
        find(view, &search);
    ck_assert_ptr_nonnull(search.found.name);
    end_process(
        rig, node, &search.found,
        &(struct child_exit){.known = true, .started = true, .code = code, .signal = signal});
    rig_settle(rig);
}

void rig_lose(struct rig *rig, const char *node)
{
    node_of(rig, node)->cut = true;
    ck_assert_int_eq(rig_do(rig, node_change(node, BROOD__NODE_CHANGE__KIND__LOST)), FAULT_NONE);
}

void rig_change_leader(struct rig *rig, bool restored)
{
    if (restored) {
        g_autoptr(GByteArray) bytes = bytes_of(rig->state);
        state_free(rig->state);
        rig->state = snapshot_restore(bytes->data, bytes->len, NULL);
        ck_assert_ptr_nonnull(rig->state);
    }
    reconciler_free(rig->reconciler);
    rig->reconciler = reconciler_new();
    rig->observed = events_end_position(state_events(rig->state));
    reconciler_rebuild(rig->reconciler, rig->state);
}

const struct child_record *rig_get(struct rig *rig, const char *name)
{
    const struct child_record *child = state_child(rig->state, name);
    ck_assert_msg(child != NULL, "there is no '%s'", name);
    return child;
}

void rig_expect(struct rig *rig, const char *log)
{
    ck_assert_str_eq(rig->log->str, log);
    g_string_truncate(rig->log, 0);
}

const char *rig_state(struct rig *rig, const char *name)
{
    return json_enum_name(&brood__child_state__descriptor, (int)rig_get(rig, name)->state);
}
