#include "model/limits.h"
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

#define KIND(name) BROOD__CHILD_REQUEST__KIND__##name
#define ck_state(name, expected)                                                                   \
    ck_assert_int_eq((int)state_child(state, name)->state, BROOD__CHILD_STATE__##expected)

START_TEST(a_new_child_waits_for_a_place)
{
    struct apply_result result = apply(state, put_child("web", "/bin/true"));
    ck_assert(result.created);
    ck_assert_uint_eq(result.child->generation, 1);
    apply_result_clear(&result);
    ck_state("web", PENDING);
    ck_assert_str_eq(events_at(state_events(state), 0)->type, "created");
}
END_TEST

/* Its record has no reason by then. */
START_TEST(the_event_of_a_child_that_runs_again_says_how_it_ended)
{
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__RUNNING, false);
    Brood__LastExit *end = g_new(Brood__LastExit, 1);
    brood__last_exit__init(end);
    end->has_code = end->has_at = true;
    end->code = 7;
    end->at = 1000;
    command->report->report->children[0]->last_exit = end;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    const struct events *events = state_events(state);
    const struct event *newest = events_at(events, events_end_position(events) - 1);
    ck_assert_str_eq(newest->reason, "started again: exit code 7");
    ck_assert_str_eq(state_child(state, "web")->reason, "");
}
END_TEST

START_TEST(the_same_spec_again_changes_nothing)
{
    run_child(state, "web", "n1");
    uint64_t before = state_child(state, "web")->modify_index;
    struct apply_result result = apply(state, put_child("web", "/bin/true"));
    ck_assert(!result.created && !result.changed);
    apply_result_clear(&result);
    ck_assert_uint_eq(state_child(state, "web")->modify_index, before);
    ck_assert_uint_eq(state_child(state, "web")->generation, 1);
}
END_TEST

START_TEST(a_new_program_stops_the_old_one_first)
{
    run_child(state, "web", "n1");
    uint64_t epoch = state_child(state, "web")->epoch;
    ck_assert_int_eq(apply_code(state, put_child("web", "/bin/false")), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_uint_eq(state_child(state, "web")->generation, 2);
    /* Not placed again before its end is reported. */
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_uint_eq(state_child(state, "web")->epoch, epoch);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_state("web", PENDING);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_uint_gt(state_child(state, "web")->epoch, epoch);
}
END_TEST

START_TEST(create_only_refuses_a_taken_name_and_shows_who_has_it)
{
    run_child(state, "web", "n1");
    Brood__Command *command = put_child("web", "/bin/false");
    command->put_child->has_create_only = true;
    command->put_child->create_only = true;
    struct apply_result result = apply(state, command);
    ck_assert_int_eq(result.fault.code, FAULT_EXISTS);
    ck_assert_str_eq(result.child->name, "web");
    apply_result_clear(&result);
    ck_assert_uint_eq(state_child(state, "web")->generation, 1);
}
END_TEST

START_TEST(a_stale_condition_changes_nothing)
{
    run_child(state, "web", "n1");
    Brood__Command *command = put_child("web", "/bin/false");
    command->put_child->condition = g_new(Brood__Condition, 1);
    brood__condition__init(command->put_child->condition);
    command->put_child->condition->has_modify_index = true;
    command->put_child->condition->modify_index = 1;
    ck_assert_int_eq(apply_code(state, command), FAULT_PRECONDITION);
    ck_state("web", RUNNING);
}
END_TEST

START_TEST(what_must_exist_is_looked_for_when_the_command_is_applied)
{
    for (int round = 0; round < 2; round++) {
        Brood__Command *command = put_child("web", "/bin/false");
        command->put_child->condition = g_new(Brood__Condition, 1);
        brood__condition__init(command->put_child->condition);
        command->put_child->condition->has_present = true;
        command->put_child->condition->present = true;
        ck_assert_int_eq(apply_code(state, command), round == 0 ? FAULT_PRECONDITION : FAULT_NONE);
        if (round == 0) run_child(state, "web", "n1");
    }
    ck_assert_uint_eq(state_child(state, "web")->generation, 2);
}
END_TEST

START_TEST(stop_then_start_gives_a_higher_epoch_and_fence)
{
    run_child(state, "web", "n1");
    uint64_t fence = child_fencing_token(state_child(state, "web"));
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(STOP), NULL)), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_state("web", STOPPED);
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(START), NULL)), FAULT_NONE);
    ck_state("web", PENDING);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__RUNNING, false)),
                     FAULT_NONE);
    ck_assert_uint_gt(child_fencing_token(state_child(state, "web")), fence);
}
END_TEST

START_TEST(what_is_stopping_takes_signals_and_another_time_to_stop)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(STOP), NULL)), FAULT_NONE);
    Brood__Command *command = child_request("web", KIND(SIGNAL), NULL);
    g_free(command->child_request->signal);
    command->child_request->signal = g_strdup("SIGQUIT");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_uint_eq(state_child(state, "web")->signal_index, state_revision(state));
    command = put_child("web", "/bin/true");
    command->put_child->spec->has_shutdown_ms = true;
    command->put_child->spec->shutdown_ms = 300;
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_uint_eq(state_child(state, "web")->wanted_index, state_revision(state));
    ck_state("web", STOPPING);
}
END_TEST

static Brood__Command *report_killed(uint64_t at_ms)
{
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__STOPPED, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->stop_trouble = g_strdup("it was killed");
    status->last_exit = g_new(Brood__LastExit, 1);
    brood__last_exit__init(status->last_exit);
    status->last_exit->has_at = true;
    status->last_exit->at = at_ms;
    return command;
}

/* Also when the child is gone with it. */
START_TEST(a_stop_that_had_to_kill_is_told_by_itself)
{
    static const Brood__ChildRequest__Kind kinds[] = {KIND(STOP), KIND(RESTART), KIND(REMOVE)};
    for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++) {
        run_child(state, "web", "n1");
        ck_assert_int_eq(apply_code(state, child_request("web", kinds[i], NULL)), FAULT_NONE);
        ck_assert_int_eq(apply_code(state, report_killed(1000 + i)), FAULT_NONE);
        ck_assert_uint_eq(state_kill_count(state), i + 1);
        const struct events *events = state_events(state);
        const struct event *event = events_at(events, events_end_position(events) - 2);
        ck_assert_str_eq(event->type, "killed");
        ck_assert_str_eq(event->reason, "it was killed");
        if (kinds[i] == KIND(STOP)) {
            const struct child_record *web = state_child(state, "web");
            ck_assert_str_eq(web->reason, "it was asked to stop, but it was killed");
            ck_assert_int_eq(web->failure, BROOD__CHILD_STATUS__FAILURE__STOP_TIMEOUT);
        }
        if (kinds[i] != KIND(REMOVE)) {
            ck_assert_int_eq(apply_code(state, child_request("web", KIND(REMOVE), NULL)),
                             FAULT_NONE);
        }
    }
}
END_TEST

START_TEST(a_removed_child_stays_until_nothing_of_it_lives)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(REMOVE), NULL)), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_int_eq(apply_code(state, put_child("web", "/bin/true")), FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web"));
}
END_TEST

START_TEST(a_move_needs_another_node_that_fits)
{
    run_child(state, "web", "n1");
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(MOVE), NULL)), FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(MOVE), "n9")), FAULT_NOT_FOUND);
    ck_state("web", RUNNING);
    ck_assert_int_eq(apply_code(state, register_node("n2", "n2", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, child_request("web", KIND(MOVE), "n2")), FAULT_NONE);
    ck_state("web", STOPPING);
    ck_assert_str_eq(state_child(state, "web")->move_to, "n2");
}
END_TEST

START_TEST(a_spent_budget_waits_longer_each_time)
{
    uint64_t waits[2];
    run_child(state, "web", "n1");
    for (int i = 0; i < 2; i++) {
        Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__BACKOFF, true);
        command->report->report->children[0]->has_limit_reached = true;
        command->report->report->children[0]->limit_reached = true;
        ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
        ck_state("web", BACKOFF);
        ck_assert_str_eq(state_child(state, "web")->avoid_node, "n1");
        waits[i] = state_child(state, "web")->not_before_ms - state_at_ms(state);
        ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    }
    ck_assert_uint_gt(waits[1], waits[0]);
}
END_TEST

START_TEST(max_children_counts_in_the_state_machine)
{
    ck_assert_int_eq(apply_code(state, put_supervisor("shop", 1)), FAULT_NONE);
    for (int i = 0; i < 2; i++) {
        g_autofree char *name = g_strdup_printf("web-%d", i);
        Brood__Command *command = put_child(name, "/bin/true");
        command->put_child->spec->supervisor = g_strdup("shop");
        ck_assert_int_eq(apply_code(state, command), i == 0 ? FAULT_NONE : FAULT_LIMIT);
    }
    ck_assert_uint_eq(state_supervisor_counts(state, "shop").specs, 1);
}
END_TEST

START_TEST(a_supervisor_goes_after_its_last_child)
{
    ck_assert_int_eq(apply_code(state, put_supervisor("shop", -1)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    Brood__Command *command = put_child("web", "/bin/true");
    command->put_child->spec->supervisor = g_strdup("shop");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, delete_supervisor("shop")), FAULT_NONE);
    ck_assert_ptr_nonnull(state_supervisor(state, "shop"));
    ck_assert_int_eq(apply_code(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true)),
                     FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web"));
    ck_assert_ptr_null(state_supervisor(state, "shop"));
    ck_assert_int_eq(apply_code(state, delete_supervisor("default")), FAULT_CONFLICT);
}
END_TEST

static Brood__Command *put_with_key(const char *name, const char *key, uint64_t at_ms)
{
    Brood__Command *command = put_child(name, "/bin/true");
    command->idempotency_key = g_strdup(key);
    command->at_ms = at_ms;
    return command;
}

/* What was asked for before the jump and is asked for once more must not happen again. */
START_TEST(a_clock_that_jumps_makes_no_key_forgotten)
{
    const uint64_t hour_ms = 3600000;
    struct apply_result first = apply(state, put_with_key("web", "k1", 5 * hour_ms));
    ck_assert(first.created);
    apply_code(state, put_with_key("a", "k2", 5 * hour_ms + 1000));
    apply_code(state, put_with_key("b", "k3", 500 * hour_ms));      /* a wrong clock … */
    apply_code(state, put_with_key("c", "k4", 5 * hour_ms + 2000)); /* … that is put right */
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    struct apply_result again = apply(state, put_with_key("web", "k1", 5 * hour_ms + 3000));
    ck_assert_int_eq(again.fault.code, FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web")); /* it was not made again */
    apply_result_clear(&first);
    apply_result_clear(&again);
    /* An hour that passes in steps is an hour. */
    for (uint64_t minute = 1; minute <= 61; minute++)
        apply_code(state, put_with_key("a", "k5", 5 * hour_ms + minute * 60000));
    apply_code(state, put_with_key("z", "k6", 5 * hour_ms + 62 * 60000));
    again = apply(state, put_with_key("web", "k1", 5 * hour_ms + 62 * 60000));
    ck_assert_ptr_nonnull(state_child(state, "web"));
    apply_result_clear(&again);
}
END_TEST

static Brood__Command *put_taken_at(const char *name, const char *key, uint64_t revision)
{
    Brood__Command *command = put_with_key(name, key, 1000);
    command->has_taken_revision = true;
    command->taken_revision = revision;
    return command;
}

/* Its client has repeated it elsewhere, and removed what it made; then many others came. */
START_TEST(a_request_that_comes_after_its_key_was_forgotten_is_refused)
{
    uint64_t taken = state_revision(state) + 1;
    ck_assert_int_eq(apply_code(state, put_taken_at("web", "k", taken - 1)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_taken_at("web", "k", taken)), FAULT_NONE);
    apply_code(state, child_request("web", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    for (int i = 0; i < LIMIT_IDEMPOTENCY_KEYS; i++) {
        g_autofree char *key = g_strdup_printf("k%d", i);
        ck_assert_int_eq(apply_code(state, put_taken_at("a", key, state_revision(state))),
                         FAULT_NONE);
    }
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(apply_code(state, put_taken_at("web", "k", taken)), FAULT_UNAVAILABLE);
        ck_assert_ptr_null(state_child(state, "web"));
        g_autoptr(GByteArray) bytes = bytes_of(state);
        state_free(state);
        state = snapshot_restore(bytes->data, bytes->len, NULL);
    }
    ck_assert_int_eq(apply_code(state, put_taken_at("web", "k", taken + 1)), FAULT_NONE);
    ck_assert_ptr_nonnull(state_child(state, "web"));
}
END_TEST

START_TEST(an_idempotency_key_answers_the_second_time_alike)
{
    for (int i = 0; i < 2; i++) {
        Brood__Command *command = put_child("web", "/bin/true");
        command->put_child->has_create_only = command->put_child->create_only = true;
        command->idempotency_key = g_strdup("k1");
        command->at_ms = 1000 + (uint64_t)i;
        struct apply_result result = apply(state, command);
        ck_assert_int_eq(result.fault.code, FAULT_NONE);
        ck_assert(result.created);
        apply_result_clear(&result);
    }
    Brood__Command *other = put_child("db", "/bin/true");
    other->idempotency_key = g_strdup("k1");
    ck_assert_int_eq(apply_code(state, other), FAULT_CONFLICT);
    ck_assert_ptr_null(state_child(state, "db"));
}
END_TEST

START_TEST(an_entry_that_comes_twice_is_applied_once)
{
    Brood__Command *command = put_child("web", "/bin/true");
    size_t size = entry_size(command);
    g_autofree uint8_t *entry = g_malloc(size);
    struct apply_result result;
    ck_assert_uint_eq(size % 8, 0);
    entry_pack(command, 7, 1, entry);
    brood__command__free_unpacked(command, NULL);
    ck_assert(state_apply_entry(state, entry, size, &result));
    ck_assert(result.created);
    apply_result_clear(&result);
    ck_assert(state_apply_entry(state, entry, size, &result));
    ck_assert_int_eq(result.fault.code, FAULT_CONFLICT);
    apply_result_clear(&result);
    ck_assert_uint_eq(state_revision(state), 2);
    ck_assert(!state_apply_entry(state, entry, 12, &result));
    entry[0] ^= 1;
    ck_assert(!state_apply_entry(state, entry, size, &result));
}
END_TEST

START_TEST(what_a_child_says_of_itself_is_kept_until_it_ends)
{
    run_child(state, "web", "n1");
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__RUNNING, false);
    command->report->report->children[0]->status_text = g_strdup("serving");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_str_eq(state_child(state, "web")->status_text, "serving");
    uint64_t index = state_child(state, "web")->modify_index;
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_str_eq(state_child(state, "web")->status_text, "serving");
    command = report(state, "web", BROOD__CHILD_STATE__RUNNING, false);
    command->report->report->children[0]->status_text = g_strdup("serving");
    command->report->report->children[0]->incarnation -= 1; /* the same process */
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_uint_eq(state_child(state, "web")->modify_index, index); /* no news */
    command = report(state, "web", BROOD__CHILD_STATE__FAILED, true);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert_ptr_null(state_child(state, "web")->status_text);
}
END_TEST

/* One child in a supervisor of its own, which the manifest names. */
static Brood__Command *manifest(const char *supervisor, const char *name)
{
    Brood__Command *child = put_child(name, "/bin/true");
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_APPLY_MANIFEST;
    Brood__ApplyManifest *apply = command->apply_manifest = g_new(Brood__ApplyManifest, 1);
    brood__apply_manifest__init(apply);
    apply->supervisor = g_strdup(supervisor);
    apply->n_children = 1;
    apply->children = g_new0(Brood__ChildSpec *, 1);
    apply->children[0] = g_steal_pointer(&child->put_child->spec);
    apply->children[0]->supervisor = g_strdup(supervisor); /* it was the schema's default */
    brood__command__free_unpacked(child, NULL);
    return command;
}

START_TEST(a_manifest_makes_no_supervisor_too_many)
{
    for (int i = 1; i < LIMIT_SUPERVISORS; i++) { /* `default` is there */
        g_autofree char *name = g_strdup_printf("s%d", i);
        ck_assert_int_eq(apply_code(state, put_supervisor(name, -1)), FAULT_NONE);
    }
    ck_assert_int_eq(apply_code(state, manifest("another", "web")), FAULT_LIMIT);
    ck_assert_ptr_null(state_child(state, "web"));
    ck_assert_int_eq(apply_code(state, manifest("s1", "web")), FAULT_NONE);
    ck_assert_ptr_nonnull(state_child(state, "web"));
}
END_TEST

START_TEST(a_manifest_takes_over_what_is_anothers_only_when_it_says_so)
{
    ck_assert_int_eq(apply_code(state, manifest("theirs", "web")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, manifest("ours", "web")), FAULT_CONFLICT);
    ck_assert_str_eq(state_child(state, "web")->spec->supervisor, "theirs");
    Brood__Command *adopting = manifest("ours", "web");
    adopting->apply_manifest->has_adopt = adopting->apply_manifest->adopt = true;
    ck_assert_int_eq(apply_code(state, adopting), FAULT_NONE);
    ck_assert_str_eq(state_child(state, "web")->spec->supervisor, "ours");
}
END_TEST

static Brood__Command *manifest_with_limit(const char *supervisor, uint32_t max_restarts)
{
    Brood__Command *command = manifest(supervisor, "web");
    Brood__SupervisorSpec *spec = g_new(Brood__SupervisorSpec, 1);
    brood__supervisor_spec__init(spec);
    spec->name = g_strdup(supervisor);
    spec->has_max_restarts = true;
    spec->max_restarts = max_restarts;
    command->apply_manifest->supervisor_spec = spec;
    return command;
}

START_TEST(a_setting_that_a_manifest_leaves_out_is_taken_back_where_a_manifest_has_made_it)
{
    ck_assert_int_eq(apply_code(state, manifest_with_limit("shop", 3)), FAULT_NONE);
    ck_assert_uint_eq(state_supervisor(state, "shop")->spec->max_restarts, 3);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_int_eq(apply_code(state, manifest("shop", "web")), FAULT_NONE);
    ck_assert(!state_supervisor(state, "shop")->spec->has_max_restarts);
    Brood__Command *put = put_supervisor("shop", 7);
    ck_assert_int_eq(apply_code(state, put), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, manifest("shop", "web")), FAULT_NONE);
    ck_assert_uint_eq(state_supervisor(state, "shop")->spec->max_children, 7);
}
END_TEST

START_TEST(a_setting_stays_that_is_put_as_a_manifest_has_made_it)
{
    ck_assert_int_eq(apply_code(state, manifest_with_limit("shop", 3)), FAULT_NONE);
    Brood__Command *put = put_supervisor("shop", -1);
    put->put_supervisor->spec->has_max_restarts = true;
    put->put_supervisor->spec->max_restarts = 3;
    ck_assert_int_eq(apply_code(state, put), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, manifest("shop", "web")), FAULT_NONE);
    ck_assert(state_supervisor(state, "shop")->spec->has_max_restarts);
}
END_TEST

Suite *suite_apply_children(void)
{
    Suite *suite = suite_create("apply_children");
    TCase *tests = tcase_create("children");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_new_child_waits_for_a_place);
    tcase_add_test(tests, a_manifest_makes_no_supervisor_too_many);
    tcase_add_test(tests, a_manifest_takes_over_what_is_anothers_only_when_it_says_so);
    tcase_add_test(tests,
                   a_setting_that_a_manifest_leaves_out_is_taken_back_where_a_manifest_has_made_it);
    tcase_add_test(tests, a_setting_stays_that_is_put_as_a_manifest_has_made_it);
    tcase_add_test(tests, the_same_spec_again_changes_nothing);
    tcase_add_test(tests, a_new_program_stops_the_old_one_first);
    tcase_add_test(tests, create_only_refuses_a_taken_name_and_shows_who_has_it);
    tcase_add_test(tests, a_stale_condition_changes_nothing);
    tcase_add_test(tests, what_must_exist_is_looked_for_when_the_command_is_applied);
    tcase_add_test(tests, stop_then_start_gives_a_higher_epoch_and_fence);
    tcase_add_test(tests, what_is_stopping_takes_signals_and_another_time_to_stop);
    tcase_add_test(tests, a_stop_that_had_to_kill_is_told_by_itself);
    tcase_add_test(tests, a_removed_child_stays_until_nothing_of_it_lives);
    tcase_add_test(tests, a_move_needs_another_node_that_fits);
    tcase_add_test(tests, a_spent_budget_waits_longer_each_time);
    tcase_add_test(tests, max_children_counts_in_the_state_machine);
    tcase_add_test(tests, a_supervisor_goes_after_its_last_child);
    tcase_add_test(tests, an_idempotency_key_answers_the_second_time_alike);
    tcase_add_test(tests, a_clock_that_jumps_makes_no_key_forgotten);
    tcase_add_test(tests, a_request_that_comes_after_its_key_was_forgotten_is_refused);
    tcase_add_test(tests, an_entry_that_comes_twice_is_applied_once);
    tcase_add_test(tests, the_event_of_a_child_that_runs_again_says_how_it_ended);
    tcase_add_test(tests, what_a_child_says_of_itself_is_kept_until_it_ends);
    suite_add_tcase(suite, tests);
    return suite;
}
