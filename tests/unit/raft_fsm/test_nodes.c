#include "lib/base/message.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

static struct state *state;

static void set_up(void)
{
    state = state_new();
}

static void tear_down(void)
{
    state_free(state);
}

#define KIND(name) BROOD__NODE_CHANGE__KIND__##name
#define ck_state(name, expected)                                                                   \
    ck_assert_int_eq((int)state_child(state, name)->state, BROOD__CHILD_STATE__##expected)

START_TEST(children_are_unknown_while_their_node_is_silent)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(SILENT))), FAULT_NONE);
    ck_state("web", UNKNOWN);
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "silent");
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(HEARD))), FAULT_NONE);
    ck_state("web", RUNNING);
}
END_TEST

START_TEST(a_pending_stop_is_shown_when_a_silent_node_returns)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(SILENT))), FAULT_NONE);
    ck_assert_int_eq(
        apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__STOP, NULL)),
        FAULT_NONE);
    ck_state("web", UNKNOWN);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(HEARD))), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_ptr_nonnull(strstr(state_child(state, "web")->reason, "was silent"));
}
END_TEST

static Brood__StringEntry **one_label(const char *value)
{
    Brood__StringEntry **labels = g_new(Brood__StringEntry *, 1);
    labels[0] = g_new(Brood__StringEntry, 1);
    brood__string_entry__init(labels[0]);
    labels[0]->key = g_strdup("zone");
    labels[0]->value = g_strdup(value);
    return labels;
}

static const char *zone_after(const char *said_by_agent)
{
    Brood__Command *command = register_node("n1", "n1", "boot");
    command->register_node->registration->n_labels = 1;
    command->register_node->registration->labels = one_label(said_by_agent);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    return state_node(state, "n1")->registration->labels[0]->value;
}

START_TEST(patched_labels_persist_until_the_agent_changes_its_own)
{
    ck_assert_str_eq(zone_after("a"), "a");
    Brood__Command *command = node_change("n1", KIND(PATCH));
    command->node_change->patch = g_new(Brood__NodePatch, 1);
    brood__node_patch__init(command->node_change->patch);
    command->node_change->patch->n_labels = 1;
    command->node_change->patch->labels = one_label("b");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_str_eq(zone_after("a"), "b");
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_str_eq(zone_after("a"), "b");
    ck_assert_str_eq(zone_after("c"), "c");
}
END_TEST

START_TEST(a_lost_node_releases_all_but_its_held_children)
{
    run_child(state, "web", "n1");
    Brood__Command *command = put_child("db", "/bin/true");
    command->put_child->spec->has_partition = true;
    command->put_child->spec->partition = BROOD__PARTITION_POLICY__HOLD;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "db", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(LOST))), FAULT_NONE);
    ck_state("web", LOST);
    ck_assert_ptr_null(state_child(state, "web")->node);
    ck_state("db", UNKNOWN);
    ck_assert_str_eq(state_child(state, "db")->node, "n1");
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(CONFIRM_DEAD))), FAULT_NONE);
    ck_state("db", LOST);
}
END_TEST

static Brood__Command *put_held(const char *name, bool held)
{
    Brood__Command *command = put_child(name, "/bin/true");
    command->put_child->spec->has_partition = true;
    command->put_child->spec->partition =
        held ? BROOD__PARTITION_POLICY__HOLD : BROOD__PARTITION_POLICY__FENCE;
    return command;
}

/* The process on the silent node was started to outlive the lease: a new spec that has not reached
 * it changes nothing in that. */
START_TEST(a_new_partition_policy_counts_for_the_next_process_only)
{
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_held("db", true)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_held("web", false)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "db", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(SILENT))), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_held("db", false)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_held("web", true)), FAULT_NONE);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(LOST))), FAULT_NONE);
    ck_assert_str_eq(state_child(state, "db")->node, "n1");
    ck_assert_ptr_null(state_child(state, "web")->node);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(CONFIRM_DEAD))), FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "db")->node);
}
END_TEST

START_TEST(a_returning_node_gets_lists_of_children_to_adopt_and_kill)
{
    run_child(state, "web", "n1");
    run_child(state, "db", "n1");
    uint64_t web = state_child(state, "web")->epoch, db = state_child(state, "db")->epoch;
    ck_assert_int_eq(
        apply_code(state, child_request("db", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL)),
        FAULT_NONE);
    ck_assert_int_eq(apply_code(state, report(state, "db", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    Brood__Command *command = register_node("n1", "n1", "boot");
    Brood__AgentRegistration *registration = command->register_node->registration;
    registration->n_children = 2;
    registration->children = g_new0(Brood__LiveChild *, 2);
    const char *names[] = {"web", "db"};
    const uint64_t epochs[] = {web, db};
    for (int i = 0; i < 2; i++) {
        registration->children[i] = g_new(Brood__LiveChild, 1);
        brood__live_child__init(registration->children[i]);
        registration->children[i]->name = g_strdup(names[i]);
        registration->children[i]->has_epoch = true;
        registration->children[i]->epoch = epochs[i];
    }
    struct apply_result result = apply(state, command);
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    ck_assert_uint_eq(result.registered->n_adopt, 1);
    ck_assert_str_eq(result.registered->adopt[0]->name, "web");
    ck_assert_uint_eq(result.registered->n_kill, 1);
    ck_assert_str_eq(result.registered->kill[0]->name, "db");
    apply_result_clear(&result);
    ck_state("web", RUNNING);
}
END_TEST

START_TEST(a_reboot_marks_the_children_of_the_node_as_lost)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "another boot")), FAULT_NONE);
    ck_state("web", LOST);
    ck_assert_ptr_null(state_child(state, "web")->node);
}
END_TEST

START_TEST(a_second_agent_of_one_name_is_refused_while_the_first_may_live)
{
    run_child(state, "web", "n1");
    Brood__Command *command = register_node("n1", "other", "boot");
    ck_assert_int_eq(apply_code(state, command), FAULT_EXISTS);
    ck_assert_str_eq(state_node(state, "n1")->registration->id, "n1");
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(LOST))), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, register_node("n1", "other", "boot")), FAULT_NONE);
    ck_assert_str_eq(state_node(state, "n1")->registration->id, "other");
}
END_TEST

/* A start of the agent "n1" of node n1; `former`: the one before it, or NULL. */
static Brood__Command *start_of(const char *machine, const char *boot_id, const char *instance,
                                const char *former)
{
    Brood__Command *command = register_node("n1", "n1", boot_id);
    Brood__AgentRegistration *registration = command->register_node->registration;
    registration->machine = g_strdup(machine);
    registration->instance = g_strdup(instance);
    if (former != NULL) {
        registration->n_former = 1;
        registration->former = g_new0(char *, 1);
        registration->former[0] = g_strdup(former);
    }
    return command;
}

static void run_start(const char *child)
{
    ck_assert_int_eq(apply_code(state, start_of("m", "boot-1", "a", NULL)), FAULT_NONE);
    run_child(state, child, "n1");
}

START_TEST(an_agent_may_register_again_and_its_successor_too)
{
    run_start("web");
    ck_assert_int_eq(apply_code(state, start_of("m", "boot-1", "a", NULL)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, start_of("m", "boot-1", "b", "a")), FAULT_NONE);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_int_eq(apply_code(state, start_of("m", "boot-2", "c", "b")), FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web")->node); /* it was rebooted */
}
END_TEST

/* Two containers of one image: id, boot and machine are the same. */
START_TEST(a_copy_of_an_agent_is_refused_while_the_first_may_live)
{
    run_start("web");
    ck_assert_int_eq(apply_code(state, start_of("m", "boot-1", "b", NULL)), FAULT_EXISTS);
    ck_assert_int_eq(apply_code(state, start_of("m", "boot-1", "b", "z")), FAULT_EXISTS);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(LOST))), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, start_of("m", "boot-1", "b", "z")), FAULT_NONE);
}
END_TEST

/* Sent before the reboot, it came late: what runs now must not count as dead. */
START_TEST(a_registration_from_before_a_reboot_displaces_nothing)
{
    run_start("web");
    ck_assert_int_eq(apply_code(state, start_of("m", "boot-2", "b", "a")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    uint64_t session = state_node(state, "n1")->session;
    ck_assert_int_eq(apply_code(state, start_of("m", "boot-1", "a", NULL)), FAULT_EXISTS);
    ck_assert_uint_eq(state_node(state, "n1")->session, session);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
}
END_TEST

/* Another boot_id proves something of the machine that was booted only. */
START_TEST(a_clone_on_another_machine_is_no_reboot)
{
    run_start("web");
    ck_assert_int_eq(apply_code(state, start_of("other", "boot-2", "b", "a")), FAULT_EXISTS);
    Brood__Command *beside = start_of("m", "boot-2", "b", "a");
    beside->register_node->has_heard_since_boot = beside->register_node->heard_since_boot = true;
    struct apply_result result = apply(state, beside);
    ck_assert_int_eq(result.fault.code, FAULT_EXISTS);
    ck_assert_str_eq(result.fault.field, "/instance");
    ck_assert_ptr_nonnull(strstr(result.fault.detail, "on another machine"));
    apply_result_clear(&result);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
}
END_TEST

START_TEST(a_reboot_mistaken_for_a_clone_is_rejected_with_advice)
{
    run_start("web");
    apply_code(state, node_change("n1", BROOD__NODE_CHANGE__KIND__SILENT));
    Brood__Command *reboot = start_of("m", "boot-2", "b", "a");
    reboot->register_node->has_heard_since_boot = reboot->register_node->heard_since_boot = true;
    struct apply_result result = apply(state, message_copy(&reboot->base));
    ck_assert_ptr_nonnull(strstr(result.fault.detail, "run 'brood node confirm-dead n1'"));
    apply_result_clear(&result);
    apply_code(state, node_change("n1", BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD));
    ck_assert_int_eq(apply_code(state, reboot), FAULT_NONE);
}
END_TEST

static bool has_event(const char *type, const char *name)
{
    const struct events *events = state_events(state);
    for (uint64_t at = 0; at < events_end_position(events); at++) {
        const struct event *event = events_at(events, at);
        if (strcmp(event->type, type) == 0 && strcmp(event->name, name) == 0) return true;
    }
    return false;
}

START_TEST(an_unkillable_process_is_reported_on_its_node)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(
        apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__STOP, NULL)),
        FAULT_NONE);
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__STOPPING, false);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->has_unkillable = status->unkillable = true;
    g_free(status->reason);
    status->reason = g_strdup("the kernel holds it");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert(state_child(state, "web")->unkillable);
    ck_assert_str_eq(state_child(state, "web")->reason, "the kernel holds it");
    ck_assert(has_event("unkillable", "web"));
    /* Of an epoch that has been moved since, only the node can tell. */
    command = register_node("n1", "n1", "boot");
    Brood__AgentRegistration *registration = command->register_node->registration;
    registration->n_children = 1;
    registration->children = g_new0(Brood__LiveChild *, 1);
    registration->children[0] = g_new(Brood__LiveChild, 1);
    brood__live_child__init(registration->children[0]);
    registration->children[0]->name = g_strdup("db");
    registration->children[0]->epoch = 2;
    registration->children[0]->unkillable = true;
    registration->children[0]->has_epoch = registration->children[0]->has_unkillable = true;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert(has_event("unkillable", "n1"));
}
END_TEST

START_TEST(confirm_dead_records_its_author_in_an_event)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(SILENT))), FAULT_NONE);
    Brood__Command *command = node_change("n1", KIND(CONFIRM_DEAD));
    Brood__ConfirmDeadRequest *confirmed = command->node_change->confirmed =
        g_new(Brood__ConfirmDeadRequest, 1);
    brood__confirm_dead_request__init(confirmed);
    confirmed->by = g_strdup("alice");
    confirmed->reason = g_strdup("its power is cut");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_str_eq(state_node(state, "n1")->reason,
                     "alice has confirmed that it is dead: its power is cut");
    const struct events *events = state_events(state);
    bool found = false;
    for (uint64_t at = 0; at < events_end_position(events); at++) {
        const struct event *event = events_at(events, at);
        found = found || (strcmp(event->type, "confirmed_dead") == 0 &&
                          strcmp(event->reason, state_node(state, "n1")->reason) == 0);
    }
    ck_assert(found);
    ck_state("web", LOST);
}
END_TEST

START_TEST(a_clone_cannot_register_while_a_lost_agent_may_hold_children)
{
    run_start("web");
    Brood__Command *command = put_held("db", true);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "db", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(LOST))), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, start_of("other", "boot-2", "b", "a")), FAULT_EXISTS);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(CONFIRM_DEAD))), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, start_of("other", "boot-2", "b", "a")), FAULT_NONE);
}
END_TEST

START_TEST(an_old_sessions_report_is_refused)
{
    run_child(state, "web", "n1");
    Brood__Command *old = report(state, "web", BROOD__CHILD_STATE__STOPPED, true);
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, old), FAULT_CONFLICT);
    ck_state("web", RUNNING);
}
END_TEST

START_TEST(an_assignment_for_an_old_session_is_ignored)
{
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_child("web", "/bin/true")), FAULT_NONE);
    Brood__Command *old = assign(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, old), FAULT_NONE);
    ck_state("web", PENDING);
}
END_TEST

START_TEST(an_exit_report_for_an_old_epoch_is_ignored)
{
    run_child(state, "web", "n1");
    Brood__Command *late = report(state, "web", BROOD__CHILD_STATE__STOPPED, true);
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__RESTART, NULL));
    apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    apply_code(state, assign(state, "web", "n1"));
    uint64_t epoch = state_child(state, "web")->epoch;
    ck_assert_int_eq(apply_code(state, late), FAULT_NONE);
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
    ck_assert_uint_eq(state_child(state, "web")->epoch, epoch);
    ck_state("web", STARTING);
}
END_TEST

START_TEST(a_placement_decided_before_a_move_was_asked_for_is_late)
{
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, register_node("n2", "n2", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_child("web", "/bin/true")), FAULT_NONE);
    Brood__Command *old = assign(state, "web", "n1");
    ck_assert_int_eq(
        apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__MOVE, "n2")),
        FAULT_NONE);
    ck_assert_int_eq(apply_code(state, old), FAULT_NONE);
    ck_state("web", PENDING);
    ck_assert_str_eq(state_child(state, "web")->rare->move_to, "n2");
}
END_TEST

START_TEST(a_node_that_has_registered_again_is_not_lost_for_its_old_session)
{
    run_child(state, "web", "n1");
    Brood__Command *lost = node_change("n1", KIND(LOST));
    lost->node_change->has_session = true;
    lost->node_change->session = state_node(state, "n1")->session;
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, lost), FAULT_CONFLICT);
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "ready");
    ck_assert_str_eq(state_child(state, "web")->node, "n1");
}
END_TEST

START_TEST(a_drain_stops_its_children_and_takes_no_new_ones)
{
    apply_code(state, register_node("n2", "n2", "boot"));
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(DRAIN))), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "draining");
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "drained");
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_state("web", PENDING);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(UNCORDON))), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_state("web", STARTING);
}
END_TEST

START_TEST(a_clean_leave_releases_the_children_of_the_node)
{
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__STOPPED, true);
    command->report->report->has_leaving = command->report->report->leaving = true;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "left");
    ck_assert_ptr_null(state_child(state, "web")->node);
    ck_assert_int_eq(apply_code(state, node_change("n1", KIND(REMOVE_NODE))), FAULT_NONE);
    ck_assert_ptr_null(state_node(state, "n1"));
}
END_TEST

static void announce_leave(const char *child)
{
    Brood__Command *command = report(state, child, BROOD__CHILD_STATE__RUNNING, false);
    command->report->report->has_shutting_down = command->report->report->shutting_down = true;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

START_TEST(a_leaving_node_gets_no_children_and_releases_each_as_it_ends)
{
    run_child(state, "web", "n1");
    run_child(state, "slow", "n1");
    announce_leave("web");
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "leaving");
    ck_state("web", STOPPING);
    ck_state("slow", STOPPING);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_state("web", PENDING);
    ck_state("slow", STOPPING);
}
END_TEST

START_TEST(a_node_that_returns_from_an_unfinished_leave_has_no_dead_child_running)
{
    run_child(state, "web", "n1");
    announce_leave("web");
    const Brood__AgentRegistration *known = state_node(state, "n1")->registration;
    Brood__Command *command = register_node("n1", known->id, known->boot_id);
    command->register_node->registration->past = message_of(&brood__agent_past__descriptor, "{}");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_str_eq(state_node_state_name(state, state_node(state, "n1")), "ready");
    ck_state("web", STOPPING);
    ck_assert_int_eq(state_child(state, "web")->pid, 0);
}
END_TEST

START_TEST(a_clean_leave_starts_nothing_temporary_again)
{
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    Brood__Command *command = put_child("once", "/bin/true");
    command->put_child->spec->has_restart = true;
    command->put_child->spec->restart = BROOD__RESTART_POLICY__TEMPORARY;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "once", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, report(state, "once", BROOD__CHILD_STATE__RUNNING, false)),
                     FAULT_NONE);
    command = report(state, "once", BROOD__CHILD_STATE__STOPPED, true);
    command->report->report->has_leaving = command->report->report->leaving = true;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_state("once", FAILED);
    ck_assert_str_eq(state_child(state, "once")->reason, "its agent was stopped");
}
END_TEST

/* Else the agent, which has been answered, forgets the child, and the state waits for it without
 * end. */
START_TEST(an_exit_report_with_a_lower_incarnation_is_accepted)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__RUNNING, false)),
                     FAULT_NONE);
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__STOPPED, true);
    command->report->report->children[0]->incarnation = 1;
    ck_assert_uint_gt(state_child(state, "web")->incarnation, 1);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web")->node);
    ck_state("web", PENDING);
}
END_TEST

static Brood__Command *numbered(uint64_t sequence, Brood__ChildState reported)
{
    Brood__Command *command = report(state, "web", reported, false);
    command->report->report->has_sequence = true;
    command->report->report->sequence = sequence;
    command->report->report->children[0]->incarnation = 1;
    return command;
}

/* A server that was halted hands on a report that the agent has long given up and repeated. */
START_TEST(a_report_that_was_overtaken_is_not_taken)
{
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_child("web", "/bin/true")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, numbered(2, BROOD__CHILD_STATE__RUNNING)), FAULT_NONE);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_int_eq(apply_code(state, numbered(1, BROOD__CHILD_STATE__STARTING)), FAULT_NONE);
    ck_state("web", RUNNING);
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, numbered(1, BROOD__CHILD_STATE__STARTING)), FAULT_NONE);
    ck_state("web", STARTING); /* a new session counts from 0 */
}
END_TEST

START_TEST(an_assignment_advances_the_wanted_index_of_its_node)
{
    run_child(state, "web", "n1");
    uint64_t seen = state_node_wanted_index(state, "n1");
    run_child(state, "db", "n1");
    ck_assert_uint_gt(state_node_wanted_index(state, "n1"), seen);
    ck_assert_uint_eq(state_node_child_count(state, "n1"), 2);
}
END_TEST

Suite *suite_nodes(void)
{
    Suite *suite = suite_create("nodes");
    TCase *tests = tcase_create("nodes");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_pending_stop_is_shown_when_a_silent_node_returns);
    tcase_add_test(tests, patched_labels_persist_until_the_agent_changes_its_own);
    tcase_add_test(tests, children_are_unknown_while_their_node_is_silent);
    tcase_add_test(tests, a_lost_node_releases_all_but_its_held_children);
    tcase_add_test(tests, a_new_partition_policy_counts_for_the_next_process_only);
    tcase_add_test(tests, a_returning_node_gets_lists_of_children_to_adopt_and_kill);
    tcase_add_test(tests, a_reboot_marks_the_children_of_the_node_as_lost);
    tcase_add_test(tests, a_second_agent_of_one_name_is_refused_while_the_first_may_live);
    tcase_add_test(tests, an_agent_may_register_again_and_its_successor_too);
    tcase_add_test(tests, a_copy_of_an_agent_is_refused_while_the_first_may_live);
    tcase_add_test(tests, a_registration_from_before_a_reboot_displaces_nothing);
    tcase_add_test(tests, a_clone_on_another_machine_is_no_reboot);
    tcase_add_test(tests, a_reboot_mistaken_for_a_clone_is_rejected_with_advice);
    tcase_add_test(tests, a_clone_cannot_register_while_a_lost_agent_may_hold_children);
    tcase_add_test(tests, confirm_dead_records_its_author_in_an_event);
    tcase_add_test(tests, an_unkillable_process_is_reported_on_its_node);
    tcase_add_test(tests, an_old_sessions_report_is_refused);
    tcase_add_test(tests, an_assignment_for_an_old_session_is_ignored);
    tcase_add_test(tests, an_exit_report_for_an_old_epoch_is_ignored);
    tcase_add_test(tests, a_placement_decided_before_a_move_was_asked_for_is_late);
    tcase_add_test(tests, a_node_that_has_registered_again_is_not_lost_for_its_old_session);
    tcase_add_test(tests, a_drain_stops_its_children_and_takes_no_new_ones);
    tcase_add_test(tests, a_clean_leave_releases_the_children_of_the_node);
    tcase_add_test(tests, a_leaving_node_gets_no_children_and_releases_each_as_it_ends);
    tcase_add_test(tests, a_node_that_returns_from_an_unfinished_leave_has_no_dead_child_running);
    tcase_add_test(tests, a_clean_leave_starts_nothing_temporary_again);
    tcase_add_test(tests, an_exit_report_with_a_lower_incarnation_is_accepted);
    tcase_add_test(tests, a_report_that_was_overtaken_is_not_taken);
    tcase_add_test(tests, an_assignment_advances_the_wanted_index_of_its_node);
    suite_add_tcase(suite, tests);
    return suite;
}
