/* Sleeping keys: their timers and data, and the states that a removal keeps. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/commands/key_timers.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/dynamic_users.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/keys_internal.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define ON_DEMAND "'count':'on_demand','channel':true"
#define WITH_DATA ON_DEMAND ",'directories':[{'type':'state','path':'w/${BROOD_NAME}'}]"
#define START_MS 1000 /* the time of the commands of build.h */

static const char *name_of(const char *key)
{
    g_autofree char *name = key_name("web", key);
    return g_intern_string(name);
}

/* "-" if there is no such child or key, and "" if it has no state. */
static const char *state_of(const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child == NULL) return "-";
    const char *text = stored_state_text(child->stored);
    return text != NULL ? g_intern_string(text) : "";
}

static bool is_awake(const char *key)
{
    return state_child(state, name_of(key)) != NULL;
}

static Brood__Command *at(uint64_t at_ms, Brood__Command *command)
{
    MESSAGE_SET(command, at_ms, at_ms);
    return command;
}

static Brood__Command *replace_state(const char *key, const char *text)
{
    Brood__Command *command = key_request(key, false);
    command->key_request->kind = BROOD__KEY_REQUEST__KIND__REPLACE_STATE;
    command->key_request->state = g_strdup(text);
    return command;
}

static void wake(const char *key)
{
    DO(key_request(key, false));
    bring_up(name_of(key));
}

static void sleep_with_alarm(const char *key, uint64_t alarm_at_ms)
{
    wake(key);
    Brood__Command *write = report_state(state, name_of(key), "7");
    MESSAGE_SET(write->report->report->states[0]->change, alarm_at, alarm_at_ms);
    DO(write);
    complete(name_of(key));
}

/* Does what the leader would at that time. Returns how many commands it needed. */
static unsigned run_timers(uint64_t at_ms)
{
    for (unsigned count = 0;; count++) {
        g_autoptr(GPtrArray) due = key_timers_due(state, at_ms, at_ms);
        if (due->len == 0) return count;
        ck_assert_uint_lt(count, 10);
        DO(at(at_ms, advance_keys("web")));
    }
}

static void finish_stops(void)
{
    g_autoptr(GPtrArray) children = children_collect(walk_children(state, NULL));
    EACH_POINTER (const struct child_record, child, children)
        if (child->removing) bring_up(child->name);
}

static void set_up_node(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
}

/* ------------------------------------------------------------------ timers */

START_TEST(a_key_expires_after_its_last_use_unless_it_has_an_alarm)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'expire_ms':5000}"));
    sleep_with_alarm("alarm", MUCH_LATER_MS);
    wake("awake");
    DO(replace_state("old", "1"));
    DO(replace_state("used", "1"));
    DO(at(START_MS + 1, replace_state("used", "2")));
    ck_assert_uint_eq(run_timers(START_MS + 4999), 0);
    run_timers(START_MS + 5000);
    ck_assert_str_eq(state_of(name_of("old")), "-");
    ck_assert_str_eq(state_of(name_of("used")), "2");
    ck_assert_str_eq(state_of(name_of("alarm")), "7");
    ck_assert(is_awake("awake"));
}
END_TEST

START_TEST(a_key_does_not_age_while_its_service_is_stopped_or_removed)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'expire_ms':5000}"));
    DO(replace_state("old", "1"));
    DO(_i == 0 ? WEB("'stop'") : WEB("'remove'"));
    ck_assert_uint_eq(run_timers(START_MS + 6000), 0);
    DO(at(START_MS + 6000, _i == 0 ? WEB("'start'") : rollback_request("web", 0)));
    ck_assert_uint_eq(run_timers(START_MS + 10999), 0);
    ck_assert_uint_eq(run_timers(START_MS + 11000), 1);
}
END_TEST

START_TEST(a_sleeper_says_whether_a_request_would_wake_it)
{
    deploy(web_with(1, ON_DEMAND));
    DO(replace_state("old", "1"));
    g_autofree char *name = key_name("web", "old");
    DO(WEB("'stop'"));
    g_autoptr(child_scope) stopped = key_as_child(state, state_sleeper(state, name));
    ck_assert_str_eq(stopped->reason, "its service is stopped");
    DO(WEB("'start'"));
    g_autoptr(child_scope) started = key_as_child(state, state_sleeper(state, name));
    ck_assert_str_eq(started->reason, REASON_ASLEEP);
}
END_TEST

START_TEST(a_release_expires_no_key_until_it_has_ended)
{
    deploy(web_with(1, ON_DEMAND));
    wake("awake");
    DO(replace_state("old", "1"));
    DO(web_with(2, ON_DEMAND ",'on_demand':{'expire_ms':1}"));
    ck_assert_uint_eq(run_timers(START_MS + 10), 0);
    settle();
    ck_assert_uint_eq(run_timers(START_MS + 10), 1);
}
END_TEST

START_TEST(alarms_wake_workers_in_order_when_the_service_has_room_and_is_started)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'max_running':1}"));
    sleep_with_alarm("second", 3000);
    sleep_with_alarm("first", 2000);
    ck_assert_uint_eq(run_timers(1999), 0);
    DO(WEB("'stop'"));
    ck_assert_uint_eq(run_timers(5000), 0);
    DO(WEB("'start'"));
    ck_assert_uint_eq(run_timers(5000), 1);
    ck_assert(is_awake("first") && !is_awake("second"));
    DO(key_request("first", true));
    run_timers(5000);
    ck_assert(is_awake("second"));
}
END_TEST

START_TEST(workers_that_wait_for_a_place_make_their_service_crowded)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'max_running':1}"));
    sleep_with_alarm("timer", 2000);
    DO(key_request("first", false));
    bring_up(name_of("first"));
    ck_assert(!state_has_crowded_service(state));
    run_timers(2000);
    ck_assert(state_has_crowded_service(state));
    ck_assert_uint_eq(service_place_shortage(state, "web"), 1);
}
END_TEST

START_TEST(an_alarm_that_was_not_handled_is_retried_ever_later)
{
    static const uint64_t attempts_ms[] = {2000, 3000, 4000, 6000, 10000};
    deploy(web_with(1, ON_DEMAND));
    sleep_with_alarm("a", 2000);
    for (size_t i = 0; i < G_N_ELEMENTS(attempts_ms); i++) {
        ck_assert_uint_eq(run_timers(attempts_ms[i] - 1), 0);
        run_timers(attempts_ms[i]);
        ck_assert(is_awake("a"));
        DO(at(attempts_ms[i], CHILD(name_of("a"), STOP)));
    }
}
END_TEST

START_TEST(sleepers_do_not_fill_a_supervisor_and_an_alarm_waits_while_it_is_full)
{
    deploy(web_with(1, ON_DEMAND));
    DO(put_supervisor("shop", 1));
    sleep_with_alarm("a", 2000);
    wake("b");
    run_timers(2000);
    ck_assert(state_child(state, name_of("a"))->rare->awaits_place);
    complete(name_of("b"));
    ck_assert(!state_child(state, name_of("a"))->rare->awaits_place);
}
END_TEST

START_TEST(a_patch_applies_only_to_its_base)
{
    deploy(web_with(1, ON_DEMAND));
    wake("a");
    DO(report_state(state, name_of("a"), "123"));
    uint64_t base_index = state_child(state, name_of("a"))->stored->index;
    for (int attempt = 0; attempt < 2; attempt++) {
        Brood__Command *write = report_state(state, name_of("a"), "0");
        Brood__StateRequest *request = write->report->report->states[0];
        g_clear_pointer(&request->change->text, g_free);
        request->patch = message_of(&brood__state_patch__descriptor,
                                    "{'pieces':[{'text':'9','offset':0,'size':3}]}");
        MESSAGE_SET(request->patch, base_index, base_index);
        DO(write);
        ck_assert_str_eq(state_of(name_of("a")), "9123");
    }
}
END_TEST

START_TEST(a_sleeper_keeps_its_receipts_for_a_limited_time)
{
    deploy(web_with(1, ON_DEMAND));
    wake("a");
    Brood__Command *write = report_state(state, name_of("a"), "7");
    Brood__StoredState *change = write->report->report->states[0]->change;
    change->receipts = g_strdup_printf("%0*datrue\n", RECEIPT_RECORD_SIZE - 1, 0);
    MESSAGE_SET(change, receipt_total, 1);
    change->archive = g_strnfill(RECEIPT_RECORD_SIZE, 'd');
    DO(write);
    complete(name_of("a"));
    run_timers(START_MS + LIMIT_SLEEPER_RECEIPT_MS - 1);
    ck_assert_uint_gt(state_key_totals(state, "web").receipt_bytes, RECEIPT_ID_SIZE);
    ck_assert_uint_eq(state_key_totals(state, "web").state_bytes, 1);
    run_timers(START_MS + LIMIT_SLEEPER_RECEIPT_MS);
    ck_assert_uint_eq(state_key_totals(state, "web").receipt_bytes, 0);
    ck_assert_str_eq(state_of(name_of("a")), "7");
}
END_TEST

static void store_receipt(const char *key)
{
    wake(key);
    Brood__Command *write = report_state(state, name_of(key), "7");
    Brood__StoredState *change = write->report->report->states[0]->change;
    change->receipts = g_strdup_printf("%0*datrue\n", RECEIPT_RECORD_SIZE - 1, 9);
    MESSAGE_SET(change, receipt_total, 1);
    DO(write);
}

static enum receipt_kind find_receipt(const char *key)
{
    g_autoptr(child_scope) worker = state_child_or_sleeper(state, name_of(key));
    g_autofree char *id = g_strnfill(RECEIPT_ID_SIZE, '0');
    return stored_state_find_receipt(worker->stored, id).kind;
}

/* The key is awake in the first run, and asleep in the second. */
START_TEST(the_receipts_of_a_deleted_key_are_kept_for_a_limited_time)
{
    deploy(web_with(1, ON_DEMAND));
    store_receipt("a");
    if (_i == 1) complete(name_of("a"));
    DO(key_request("a", true));
    finish_stops();
    ck_assert_uint_eq(state_key_totals(state, "web").receipt_bytes, RECEIPT_RECORD_SIZE);
    run_timers(START_MS + LIMIT_SLEEPER_RECEIPT_MIN_MS - 1);
    DO(key_request("a", false));
    ck_assert_str_eq(state_of(name_of("a")), "");
    ck_assert_int_eq(find_receipt("a"), RECEIPT_NO_REPLY);

    DO(key_request("a", true));
    run_timers(START_MS + 2 * LIMIT_SLEEPER_RECEIPT_MIN_MS);
    ck_assert_uint_eq(state_key_totals(state, "web").receipt_bytes, 0);
    DO(key_request("a", false));
    ck_assert_int_eq(find_receipt("a"), RECEIPT_NONE);
}
END_TEST

START_TEST(discarding_the_state_of_a_sleeper_keeps_its_receipts)
{
    deploy(web_with(1, ON_DEMAND));
    store_receipt("a");
    complete(name_of("a"));
    deploy(WEB("'restart','discard_state':true"));
    ck_assert_int_eq(find_receipt("a"), RECEIPT_NO_REPLY);
    run_timers(2000);
    wake("a");
    ck_assert_str_eq(state_of(name_of("a")), "");
    ck_assert_int_eq(find_receipt("a"), RECEIPT_NO_REPLY);
}
END_TEST

static void add_many_keys(void)
{
    for (int i = 0; i < KEY_TIMERS_BATCH + 10; i++) {
        g_autofree char *key = g_strdup_printf("k%d", i);
        ck_assert_int_eq(apply_code(state, replace_state(key, "1")), FAULT_NONE);
    }
}

START_TEST(discarded_states_are_gone_at_once_and_are_freed_in_batches)
{
    deploy(web_with(1, ON_DEMAND));
    add_many_keys();
    sleep_with_alarm("alarm", 2000);
    deploy(WEB("'restart','discard_state':true"));
    ck_assert_str_eq(state_of(name_of("k1")), "");
    DO(replace_state("k2", "22"));
    ck_assert_uint_eq(state_key_totals(state, "web").state_bytes, 2);
    ck_assert_uint_eq(run_timers(2000), 2);
    ck_assert(!is_awake("alarm"));
    EACH_KEY (key, walk_sleepers(state, "web", NULL))
        ck_assert_int_eq(key->stored != NULL, g_str_equal(key_text(key), "k2"));
}
END_TEST

START_TEST(many_keys_are_paged_saved_in_parts_and_expired_in_batches)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'expire_ms':1}"));
    add_many_keys();
    wake("k1");
    unsigned count = 0;
    for (const char *after = ""; after != NULL;) {
        g_autoptr(GPtrArray) page = state_service_page(state, "web", after, 7);
        EACH_POINTER (const struct child_record, worker, page) {
            ck_assert_str_gt(worker->name, after);
            after = g_intern_string(worker->name);
        }
        count += page->len;
        if (page->len == 0) after = NULL;
    }
    ck_assert_uint_eq(count, KEY_TIMERS_BATCH + 10);

    g_autoptr(GByteArray) whole = bytes_of(state), parts = g_byte_array_new();
    struct snapshot *snapshot = snapshot_take(state);
    ck_assert_uint_eq(run_timers(START_MS + 1), 2);
    ck_assert_uint_eq(state_key_totals(state, "web").asleep, 0);
    struct snapshot_place place = {0};
    for (bool has_more = true; has_more;)
        has_more = snapshot_write(snapshot, &place, parts, parts->len + 500);
    snapshot_free(snapshot);
    ck_assert(whole->len == parts->len && memcmp(whole->data, parts->data, whole->len) == 0);
}
END_TEST

/* -------------------------------------------------------------------- data */

START_TEST(a_sleeper_stays_bound_to_its_data_until_it_is_rebound)
{
    DO(register_node("n2", "n2", "boot"));
    deploy(web_with(1, WITH_DATA));
    wake("a");
    complete(name_of("a"));
    g_autofree char *left = claims_describe_node(state, "n1");
    ck_assert(left != NULL && strstr(left, name_of("a")) != NULL);
    ck_assert_uint_eq(state_sleepers_on(state, "web", "n1"), 1);
    ck_assert(data_is_in_use(state, name_of("a"), "n1"));
    ck_assert(!data_is_in_use(state, name_of("a"), "n2"));
    if (_i == 1) {
        Brood__Command *move = child_request(name_of("a"), BROOD__CHILD_REQUEST__KIND__MOVE, "n2");
        MESSAGE_SET(move->child_request, rebind, true);
        DO(move);
        ck_assert(!is_awake("a"));
    }
    DO(key_request("a", false));
    ck_assert_str_eq(child_bound_node(state_child(state, name_of("a"))), _i == 1 ? "n2" : "n1");
}
END_TEST

START_TEST(the_files_of_removed_keys_are_in_use_until_the_purge)
{
    deploy(web_with(1, WITH_DATA));
    wake("a");
    deploy(WEB("'remove'"));
    ck_assert(data_is_in_use(state, name_of("a"), "n1"));
    DO(WEB("'remove','purge':true"));
    ck_assert(!data_is_in_use(state, name_of("a"), "n1"));
}
END_TEST

START_TEST(a_request_to_a_sleeper_needs_the_scope_of_its_service)
{
    deploy(web_with(1, ON_DEMAND));
    DO(replace_state("a", "7"));
    g_autofree char *token = token_with("{'right':'deploy','scope':'application:other'}");
    Brood__Command *discard = CHILD(name_of("a"), RESTART);
    MESSAGE_SET(discard->child_request, discard_state, true);
    REFUSED(by_token(token, message_copy(&discard->base)), FORBIDDEN);
    DO(discard);
    ck_assert_str_eq(state_of(name_of("a")), "");
    ck_assert(!is_awake("a"));
}
END_TEST

/* ---------------------------------------------------------------- removals */

enum shape { SINGLE, REPLICA, AWAKE, ASLEEP, SHAPES };

static const char *const shape_fields[] = {"'channel':true", "'channel':true,'count':1", ON_DEMAND,
                                           ON_DEMAND};

/* Creates "web", whose child must have no state yet, and stores one. Returns the child's name. */
static const char *create_with_state(enum shape shape, const char *text)
{
    const char *names[] = {"web", "web-0", name_of("a"), name_of("a")};
    deploy(web_with(1, shape_fields[shape]));
    if (shape >= AWAKE) wake("a");
    ck_assert_str_eq(state_of(names[shape]), "");
    DO(report_state(state, names[shape], text));
    if (shape == ASLEEP) complete(names[shape]);
    return names[shape];
}

static Brood__Command *prune(void)
{
    return apply_manifest("{'application':'shop','prune':true,'update':{},"
                          "'children':[{'name':'api','command':['1']}]}");
}

START_TEST(undoing_a_removal_or_a_pruning_release_restores_the_state)
{
    const char *name = create_with_state(_i % SHAPES, "7");
    deploy(_i < SHAPES ? WEB("'remove'") : prune());
    ck_assert_str_eq(state_of(name), "-");
    deploy(_i < SHAPES ? rollback_request("web", 0) : rollout_request(current, REQUEST(ROLLBACK)));
    ck_assert_str_eq(state_of(name), "7");
}
END_TEST

START_TEST(a_removal_that_is_undone_while_the_process_stops_keeps_its_last_state)
{
    const char *name = create_with_state(_i / 2, "7");
    DO(_i % 2 == 0 ? WEB("'remove'") : prune());
    if (_i % 2 == 1) pass("api");
    ck_assert(state_child(state, name)->removing);
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    DO(report_state(state, name, "8"));
    finish_stops();
    settle();
    ck_assert_str_eq(state_of(name), "8");
}
END_TEST

START_TEST(returning_to_a_release_from_before_a_removal_restores_the_state)
{
    const char *name = create_with_state(_i % SHAPES, "7");
    uint64_t release = application_newest(state_application(state, "shop"))->number;
    deploy(_i < SHAPES ? WEB("'remove'") : prune());
    deploy(rollback_request("web", 0));
    deploy(_i < SHAPES ? WEB("'remove'") : prune());
    deploy(rollback_request("shop", release));
    ck_assert_str_eq(state_of(name), "7");
}
END_TEST

static Brood__Command *web_in(const char *application, enum shape shape)
{
    return apply_manifest("{'application':'%s','adopt':true,'update':{},'children':[{'name':'web',"
                          "'command':['1'],%s}]}",
                          application, shape_fields[shape]);
}

enum departure { BY_REMOVAL, BY_PRUNING, BY_ROLLBACK, BY_FAILURE, DEPARTURES };

/* Release 2 adds "web" to "api", and "web" stores the state 7. Returns the name that has it. */
static const char *store_and_depart(enum shape shape, enum departure departure)
{
    const char *names[] = {"web", "web-0", name_of("a"), name_of("a")};
    deploy(prune());
    DO(apply_manifest("{'application':'shop','update':{},'children':[{'name':'api','command':"
                      "['2']},{'name':'web','command':['1'],%s}]}",
                      shape_fields[shape]));
    if (shape >= AWAKE) wake("a");
    else bring_up(names[shape]);
    Brood__Command *write = report_state(state, names[shape], "7");
    MESSAGE_SET(write->report->report->states[0], has_served, true);
    DO(write);
    if (shape == ASLEEP) complete(names[shape]);
    if (departure == BY_FAILURE) {
        bring_up("api");
        crash("api");
    }
    settle();
    if (departure == BY_REMOVAL) deploy(WEB("'remove'"));
    if (departure == BY_PRUNING) deploy(prune());
    if (departure == BY_ROLLBACK) deploy(rollback_request("shop", 1));
    ck_assert_ptr_null(state_workload(state, "web"));
    return names[shape];
}

START_TEST(the_state_returns_with_the_name_however_that_was_removed)
{
    enum shape shape = _i % SHAPES;
    const char *name = store_and_depart(shape, _i / SHAPES);
    deploy(web_in("shop", shape));
    ck_assert_str_eq(state_of(name), "7");
    deploy(rollback_request("shop", 2));
    ck_assert_str_eq(state_of(name), "7");
}
END_TEST

START_TEST(a_removal_during_a_trial_leaves_the_earlier_state_unless_the_process_has_served)
{
    enum shape shape = _i % SHAPES;
    bool has_served = _i / SHAPES % 2 == 1, returns_early = _i >= 2 * SHAPES;
    const char *name = store_and_depart(shape, BY_REMOVAL);
    DO(apply_manifest("{'application':'shop','update':{},'children':[{'name':'api','command':"
                      "['3']},{'name':'web','command':['2'],%s}]}",
                      shape_fields[shape]));
    if (shape >= AWAKE) wake("a");
    else bring_up(name);
    DO(report_state(state, name, "8"));
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    if (!state_child(state, name)->removing) pass("api");
    if (returns_early) DO(web_in("shop", shape));
    Brood__Command *end = report(state, name, BROOD__CHILD_STATE__STOPPED, true);
    g_autofree char *service =
        g_strdup_printf("{'name':'%s','epoch':%" G_GUINT64_FORMAT ",'has_served':true}", name,
                        state_child(state, name)->epoch);
    if (has_served)
        MESSAGE_APPEND(end->report->report, states,
                       message_of(&brood__state_request__descriptor, service));
    DO(end);
    settle();
    if (!returns_early) deploy(web_in("shop", shape));
    if (shape >= AWAKE) wake("a");
    ck_assert_str_eq(state_of(name), has_served ? "8" : "7");
}
END_TEST

START_TEST(a_trial_goes_on_if_a_rollback_ends_before_it_has_removed_the_child)
{
    const char *name = store_and_depart(_i, BY_REMOVAL);
    DO(apply_manifest("{'application':'shop','update':{},'children':[{'name':'api','command':"
                      "['3']},{'name':'web','command':['2'],%s}]}",
                      shape_fields[_i]));
    bring_up("api");
    if (_i >= AWAKE) wake("a");
    else bring_up(name);
    DO(report_state(state, name, "8"));
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    DO(rollout_request(current, REQUEST(ABORT)));
    DO(CHILD(name, RESTART));
    finish_stops();
    bring_up(name);
    ck_assert_str_eq(state_of(name), "8");
    deploy(web_in("shop", _i));
    ck_assert_str_eq(state_of(name), "7");
}
END_TEST

START_TEST(another_application_gets_no_state_and_deletes_none)
{
    const char *name = store_and_depart(_i, BY_REMOVAL);
    deploy(web_in("blog", _i));
    if (_i >= AWAKE) wake("a");
    ck_assert_str_eq(state_of(name), "");
    DO(report_state(state, name, "8"));
    REFUSED(web_in("shop", _i), CONFLICT);
    deploy(WEB("'remove'"));
    deploy(web_in("shop", _i));
    ck_assert_str_eq(state_of(name), "7");
}
END_TEST

START_TEST(a_purge_deletes_no_state_that_another_application_has_left)
{
    const char *name = store_and_depart(_i, BY_REMOVAL);
    deploy(web_in("blog", _i));
    DO(WEB("'remove','purge':true"));
    if (state_child(state, name) != NULL) bring_up(name);
    deploy(web_in("shop", _i));
    ck_assert_str_eq(state_of(name), "7");
}
END_TEST

START_TEST(a_workload_of_another_kind_leaves_the_data_for_the_next_one)
{
    const char *name = store_and_depart(_i == 0 ? ASLEEP : REPLICA, BY_REMOVAL);
    create_with_state(_i == 0 ? REPLICA : ASLEEP, "8");
    deploy(WEB("'remove'"));
    deploy(web_in("shop", _i == 0 ? ASLEEP : REPLICA));
    ck_assert_str_eq(state_of(name), "7");
}
END_TEST

START_TEST(a_child_that_a_count_leaves_out_keeps_its_state_as_long_as_its_workload)
{
    enum shape shape = _i % 2 == 0 ? SINGLE : REPLICA;
    const char *name = create_with_state(shape, "7");
    deploy(web_with(1, _i < 2 ? shape_fields[1 - _i] : "'channel':true,'count':0"));
    ck_assert_str_eq(state_of(name), "-");
    DO(at(MUCH_LATER_MS, sweep_command()));
    deploy(web_in("blog", shape));
    ck_assert_str_eq(state_of(name), "7");
}
END_TEST

static Brood__Command *put_web(const char *group)
{
    Brood__Command *command = put_child("web", "1");
    MESSAGE_SET(command->put_child->spec, channel, true);
    if (group != NULL) MESSAGE_APPEND(command->put_child->spec, groups, g_strdup(group));
    return command;
}

START_TEST(a_child_without_a_manifest_gets_its_state_back)
{
    for (int round = 0; round < 3; round++) {
        DO(put_web(NULL));
        bring_up("web");
        ck_assert_str_eq(state_of("web"), round == 1 ? "7" : "");
        DO(report_state(state, "web", "7"));
        DO(CHILD("web", REMOVE));
        finish_stops();
        if (round == 1) DO(WEB("'remove','purge':true"));
    }
}
END_TEST

START_TEST(the_data_of_a_removed_workload_stays_in_the_scope_of_its_spec)
{
    g_autofree char *token = token_with("{'right':'deploy','scope':'group:blog','users':['root']}");
    DO(put_web(NULL));
    bring_up("web");
    DO(report_state(state, "web", "7"));
    DO(CHILD("web", REMOVE));
    finish_stops();
    REFUSED(by_token(token, put_web("blog")), FORBIDDEN);
    REFUSED(by_token(token, WEB("'remove','purge':true")), FORBIDDEN);
    DO(WEB("'remove','purge':true"));
    DO(by_token(token, put_web("blog")));
}
END_TEST

START_TEST(a_rollback_discards_the_returning_state_only_on_request)
{
    const char *name = store_and_depart(_i, BY_REMOVAL);
    Brood__Command *back = rollback_request("shop", 0);
    MESSAGE_SET(back->rollout_request, discard_state, true);
    deploy(back);
    ck_assert_str_eq(state_of(name), "");
}
END_TEST

/* Frees the command. */
static void expect_plan(Brood__Command *command, unsigned keys, const char *data)
{
    struct apply_result result;
    state_try(state, command, &result);
    const Brood__PlanStep *step = result.plan->pdata[result.plan->len - 1];
    ck_assert_str_eq(step->name, "web");
    ck_assert_uint_eq(step->keys, keys);
    ck_assert_pstr_eq(step->data, data);
    apply_result_clear(&result);
    message_free(command);
}

START_TEST(a_plan_counts_the_keys_and_says_what_becomes_of_the_data)
{
    unsigned keys = _i >= AWAKE ? 1 : 0;
    store_and_depart(_i, BY_REMOVAL);
    expect_plan(web_in("shop", _i), keys, "restored");
    expect_plan(web_in("blog", _i), 0, NULL);
    expect_plan(rollback_request("shop", 0), keys, "restored");
    deploy(web_in("shop", _i));
    expect_plan(web_with(2, shape_fields[_i]), keys, NULL);
    expect_plan(prune(), keys, "kept");
    expect_plan(rollback_request("shop", 1), keys, "kept");
}
END_TEST

START_TEST(a_rollback_to_a_shorter_expiry_begins_a_new_period)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'expire_ms':5000}"));
    deploy(web_with(1, ON_DEMAND));
    DO(replace_state("old", "1"));
    deploy(at(START_MS + 6000, rollback_request("shop", 1)));
    ck_assert_uint_eq(run_timers(START_MS + 10999), 0);
    ck_assert_uint_eq(run_timers(START_MS + 11000), 1);
}
END_TEST

static bool snapshot_has(const char *text)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    return memmem(bytes->data, bytes->len, text, strlen(text)) != NULL;
}

START_TEST(only_a_purge_deletes_the_state_of_a_removed_workload)
{
    create_with_state(_i, "\"confidential\"");
    deploy(WEB("'remove'"));
    DO(at(MUCH_LATER_MS, sweep_command()));
    ck_assert(snapshot_has("confidential"));
    DO(WEB("'remove','purge':true"));
    ck_assert(!snapshot_has("confidential"));
}
END_TEST

START_TEST(the_keys_of_a_removed_service_expire_if_its_spec_says_so_but_not_before_a_rollback_ends)
{
    const uint64_t day_ms = LIMIT_RETENTION_DEFAULT_MS;
    deploy(web_with(1, _i == 0 ? ON_DEMAND ",'on_demand':{'expire_ms':60000}"
                               : ON_DEMAND ",'on_demand':{'expire_ms':172800000}"));
    DO(replace_state("a", "\"confidential\""));
    deploy(WEB("'remove'"));
    uint64_t deadline_ms = state_steady_ms(state) + (_i == 0 ? day_ms : 2 * day_ms);
    DO(at(deadline_ms - 1, sweep_command()));
    ck_assert(snapshot_has("confidential"));
    DO(at(deadline_ms, sweep_command()));
    ck_assert(!snapshot_has("confidential"));
}
END_TEST

START_TEST(a_removed_key_can_be_brought_back_until_its_deadline)
{
    deploy(web_with(1, ON_DEMAND));
    DO(replace_state("a", "\"confidential\""));
    DO(key_request("a", true));
    ck_assert_str_eq(state_of(name_of("a")), "-");
    uint64_t deadline_ms = state_steady_ms(state) + LIMIT_RETENTION_DEFAULT_MS;
    DO(put_settings("{'retention_ms':1000}")); /* the deadline has been named */
    run_timers(deadline_ms - 1 + (uint64_t)_i);
    if (_i == 0) DO(BRING_BACK("a"));
    else REFUSED(BRING_BACK("a"), NOT_FOUND);
    ck_assert_str_eq(state_of(name_of("a")), _i == 0 ? "\"confidential\"" : "-");
    ck_assert(snapshot_has("confidential") == (_i == 0));
}
END_TEST

START_TEST(a_key_that_is_created_anew_and_expires_does_not_take_the_removed_one_with_it)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'expire_ms':60000}"));
    DO(replace_state("a", "1"));
    DO(key_request("a", true));
    for (int round = 0; round <= _i; round++) {
        DO(replace_state("a", "2"));
        run_timers(state_steady_ms(state) + 61000);
        ck_assert_str_eq(state_of(name_of("a")), "-");
    }
    DO(BRING_BACK("a"));
    ck_assert_str_eq(state_of(name_of("a")), "1");
    REFUSED(BRING_BACK("a"), CONFLICT);
}
END_TEST

START_TEST(a_purge_erases_a_key_that_was_removed_alone_or_with_its_service)
{
    deploy(web_with(1, ON_DEMAND));
    DO(replace_state("a", "\"confidential\""));
    DO(replace_state("b", "1"));
    if (_i & 1) DO(key_request("a", true));
    if (_i & 2) deploy(WEB("'remove'"));
    DO(PURGE_KEY("a"));
    ck_assert(!snapshot_has("confidential"));
    REFUSED(PURGE_KEY("a"), NOT_FOUND);
}
END_TEST

START_TEST(removed_keys_are_limited_like_the_others)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'max_workers':1,'max_running':1}"));
    DO(replace_state("a", "1"));
    DO(key_request("a", true));
    DO(replace_state("b", "2"));
    REFUSED(BRING_BACK("a"), THROTTLED);
    REFUSED(key_request("b", true), LIMIT);
    DO(PURGE_KEY("b"));
    DO(BRING_BACK("a"));
}
END_TEST

static Brood__Command *random_command(GRand *random)
{
    const char key[] = {(char)g_rand_int_range(random, 'a', 'd'), '\0'}, *name = name_of(key);
    int dice = g_rand_int_range(random, 0, 5);
    switch (g_rand_int_range(random, 0, 17)) {
    case 16:
        return dice == 0 ? PURGE_KEY(key) : dice < 3 ? key_request(key, true) : BRING_BACK(key);
    case 0:
    case 1: return key_request(key, dice == 0);
    case 2: return replace_state(key, dice == 0 ? NULL : "12");
    case 3:
        return web_with(dice, dice < 2 ? WITH_DATA : ON_DEMAND ",'on_demand':{'expire_ms':900}");
    case 4: return dice == 0 ? web_with(1, "'channel':true,'count':1") : rollback_request("web", 0);
    case 5: return dice == 0 ? WEB("'remove','purge':true") : dice < 3 ? WEB("'remove'") : prune();
    case 6: return rollout_request(current, (Brood__RolloutRequest__Kind)dice);
    case 7: return dice == 0 ? WEB("'restart','discard_state':true") : CHILD(name, STOP);
    case 8: return advance_keys("web");
    case 9: return rollout_timeout(current, state_index(state), 0);
    case 10: return report(state, name, BROOD__CHILD_STATE__COMPLETED, true);
    case 11: return report(state, dice < 2 ? "api" : name, BROOD__CHILD_STATE__RUNNING, false);
    case 12:
    case 13: return assign(state, dice == 0 ? "api" : name, "n1");
    default: break;
    }
    Brood__Command *write = report_state(state, name, "7");
    MESSAGE_SET(write->report->report->states[0]->change, alarm_at, (uint64_t)dice * 5000);
    return write;
}

static const Brood__ChildSpec isolated = {.isolation = &(Brood__Isolation){.enabled = true}};

/* The rig checks the totals and other invariants, and compares a restored state, at each step. */
/* `seen` maps each uid to its owner, and each owner to its uid, for all time. */
static void ck_users_are_lasting_and_distinct(GHashTable *seen)
{
    g_autoptr(GPtrArray) children = state_service_page(state, "web", NULL, SIZE_MAX);
    EACH_POINTER (const struct child_record, child, children) {
        message_autofree Brood__DynamicUser *user = child_dynamic_user(child, &isolated, "secret");
        g_autofree char *uid = g_strdup_printf("%u", user->uid);
        ck_assert_str_eq(g_hash_table_lookup(seen, uid) ?: user->owner, user->owner);
        ck_assert_str_eq(g_hash_table_lookup(seen, user->owner) ?: uid, uid);
        g_hash_table_insert(seen, g_strdup(uid), g_strdup(user->owner));
        g_hash_table_insert(seen, g_strdup(user->owner), g_strdup(uid));
    }
}

START_TEST(random_removals_rollbacks_and_timers_keep_the_keys_consistent)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    deploy(web_with(1, ON_DEMAND));
    g_autoptr(GHashTable) users = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    for (uint64_t step = 0; step < 150; step++) {
        ask(at(START_MS + 100 * step, random_command(random)));
        ck_users_are_lasting_and_distinct(users);
    }
    run_timers(MUCH_LATER_MS);
}
END_TEST

/* ------------------------------------------------------------------ keys for the public */

#define EXPOSED ON_DEMAND ",'ports':{'http':0},'expose':'http'"

static Brood__Command *request_with_build(const char *key, const char *build)
{
    Brood__Command *command = key_request(key, false);
    Brood__StringEntry *entry = message_new(&brood__string_entry__descriptor);
    entry->key = g_strdup("build");
    entry->value = g_strdup(build);
    MESSAGE_APPEND(command->key_request, parameters, entry);
    return command;
}

/* Borrowed until the next call. */
static const char *build_of(const char *key)
{
    static char build[LIMIT_PARAMETER_BYTES + 1];
    g_autoptr(child_scope) worker = state_child_or_sleeper(state, name_of(key));
    g_strlcpy(build, worker->rare->parameters[0]->value, sizeof build);
    return build;
}

START_TEST(parameters_last_as_long_as_their_key)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'parameters':[{'name':'build'}]}"));
    REFUSED(replace_state("a", "1"), INVALID);
    DO(request_with_build("a", "one"));
    bring_up(name_of("a"));
    if (_i == 1) complete(name_of("a"));
    DO(WEB("'remove'"));
    finish_stops();
    DO(rollback_request("web", 0));
    settle();
    ck_assert_str_eq(build_of("a"), "one");
    DO(request_with_build("a", "one"));
    bring_up(name_of("a"));

    DO(key_request("a", true));
    REFUSED(request_with_build("a", "two"), UNAVAILABLE); /* its last writes must be kept first */
    finish_stops();
    DO(request_with_build("a", "two"));
    ck_assert_str_eq(build_of("a"), "two");
}
END_TEST

START_TEST(a_new_parameter_replaces_the_process_and_keeps_the_state)
{
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'parameters':[{'name':'build'}]}"));
    DO(request_with_build("a", "one"));
    DO(replace_state("a", "7"));
    bring_up(name_of("a"));
    uint64_t epoch = state_child(state, name_of("a"))->epoch;
    DO(request_with_build("a", "one"));
    ck_assert(child_serves(state_child(state, name_of("a"))));

    if (_i == 1) complete(name_of("a"));
    DO(request_with_build("a", "two"));
    ck_assert(!child_serves(state_child(state, name_of("a"))));
    finish_stops();
    bring_up(name_of("a"));
    const struct child_record *worker = state_child(state, name_of("a"));
    ck_assert_uint_gt(worker->epoch, epoch);
    ck_assert_str_eq(stored_state_text(worker->stored), "7");
    ck_assert_str_eq(build_of("a"), "two");
}
END_TEST

START_TEST(a_key_keeps_its_blob_while_it_sleeps_and_while_its_removal_can_be_undone)
{
    g_autofree char *first = g_strnfill(64, 'a'), *second = g_strnfill(64, 'b');
    deploy(web_with(1, ON_DEMAND ",'on_demand':{'parameters':[{'name':'build'}]},"
                                 "'artifacts':[{'blob':'${BROOD_PARAM_BUILD}','to':'app'}]"));
    REFUSED(request_with_build("a", "latest"), INVALID);
    REFUSED(request_with_build("a", first), NOT_FOUND);
    DO(put_blob(first, state_index(state)));
    DO(put_blob(second, state_index(state)));
    DO(request_with_build("a", first));
    REFUSED(delete_blob(first), CONFLICT);
    bring_up(name_of("a"));
    complete(name_of("a"));
    REFUSED(delete_blob(first), CONFLICT);

    DO(request_with_build("a", second));
    DO(delete_blob(first));
    DO(WEB("'remove'"));
    finish_stops();
    REFUSED(delete_blob(second), CONFLICT);
    DO(rollback_request("web", 0));
    settle();
    DO(key_request("a", true));
    REFUSED(delete_blob(second), CONFLICT);
    DO(PURGE_KEY("a"));
    DO(delete_blob(second));
}
END_TEST

START_TEST(workers_do_not_change_the_routes_and_a_release_keeps_the_route_while_it_is_used)
{
    DO(put_settings("{'uid_key':'k'}"));
    deploy(web_with(1, EXPOSED));
    uint64_t index = state_routes_index(state);
    wake("a");
    complete(name_of("a"));
    wake("a");
    wake("b");
    ck_assert_uint_eq(state_routes_index(state), index);

    DO(web_with(2, ON_DEMAND));
    message_autofree Brood__ExposedList *during = state_route_list(state, NULL);
    ck_assert_uint_eq(during->n_workloads, 1);
    settle();
    message_autofree Brood__ExposedList *after = state_route_list(state, NULL);
    ck_assert_uint_eq(after->n_workloads, 0);
}
END_TEST

START_TEST(a_reseal_keeps_dynamic_users)
{
    DO(put_settings("{'uid_key':'k'}"));
    deploy(web_with(1, EXPOSED));
    wake("a");
    DO(reseal_stored(state, "0a0a0a0a"));
    const struct child_record *worker = state_child(state, name_of("a"));
    message_autofree Brood__DynamicUser *before = child_dynamic_user(worker, &isolated, "k");
    message_autofree Brood__DynamicUser *after =
        child_dynamic_user(worker, &isolated, state_uid_key(state));
    ck_assert(message_equal(&before->base, &after->base));
}
END_TEST

START_TEST(every_change_of_the_routes_raises_their_index)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    DO(put_settings("{'uid_key':'k'}"));
    for (uint64_t step = 0; step < 100; step++) {
        message_autofree Brood__ExposedList *before = state_route_list(state, NULL);
        uint64_t index = state_index(state);
        Brood__Command *command = step % 10 == 0 ? web_with(1, EXPOSED) : random_command(random);
        ask(at(START_MS + 100 * step, command));
        message_autofree Brood__ExposedList *after = state_route_list(state, NULL);
        ck_assert(message_equal(&before->base, &after->base) || state_routes_index(state) > index);
    }
}
END_TEST

START_TEST(the_description_of_data_on_a_node_names_each_sleeping_key)
{
    deploy(web_with(1, WITH_DATA));
    static const char *const keys[] = {"a", "b"};
    for (size_t i = 0; i < G_N_ELEMENTS(keys); i++) {
        wake(keys[i]);
        Brood__Command *command =
            report(state, name_of(keys[i]), BROOD__CHILD_STATE__RUNNING, false);
        MESSAGE_SET(command->report->report->children[0], started_at, START_MS);
        DO(command);
        complete(name_of(keys[i]));
        ck_assert(!is_awake(keys[i]));
    }
    g_autofree char *text = claims_describe_node(state, "n1");
    ck_assert_ptr_nonnull(text);
    for (size_t i = 0; i < G_N_ELEMENTS(keys); i++)
        ck_assert_msg(strstr(text, name_of(keys[i])) != NULL, "%s", text);
}
END_TEST

static void add_removal_tests(TCase *tests)
{
    tcase_add_loop_test(tests, a_removed_key_can_be_brought_back_until_its_deadline, 0, 2);
    tcase_add_loop_test(
        tests, a_key_that_is_created_anew_and_expires_does_not_take_the_removed_one_with_it, 0, 2);
    tcase_add_loop_test(tests, a_purge_erases_a_key_that_was_removed_alone_or_with_its_service, 0,
                        4);
    tcase_add_test(tests, removed_keys_are_limited_like_the_others);
    tcase_add_loop_test(tests, only_a_purge_deletes_the_state_of_a_removed_workload, 0, SHAPES);
    tcase_add_loop_test(
        tests,
        the_keys_of_a_removed_service_expire_if_its_spec_says_so_but_not_before_a_rollback_ends, 0,
        2);
}

Suite *suite_keys(void)
{
    Suite *suite = suite_create("keys");
    TCase *tests = tcase_create("keys");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up_node, tear_down);
    tcase_add_test(tests, a_key_expires_after_its_last_use_unless_it_has_an_alarm);
    tcase_add_loop_test(tests, a_key_does_not_age_while_its_service_is_stopped_or_removed, 0, 2);
    tcase_add_test(tests, a_sleeper_says_whether_a_request_would_wake_it);
    tcase_add_test(tests, a_release_expires_no_key_until_it_has_ended);
    tcase_add_test(tests, alarms_wake_workers_in_order_when_the_service_has_room_and_is_started);
    tcase_add_test(tests, workers_that_wait_for_a_place_make_their_service_crowded);
    tcase_add_test(tests, an_alarm_that_was_not_handled_is_retried_ever_later);
    tcase_add_test(tests, sleepers_do_not_fill_a_supervisor_and_an_alarm_waits_while_it_is_full);
    tcase_add_test(tests, a_patch_applies_only_to_its_base);
    tcase_add_test(tests, a_sleeper_keeps_its_receipts_for_a_limited_time);
    tcase_add_loop_test(tests, the_receipts_of_a_deleted_key_are_kept_for_a_limited_time, 0, 2);
    tcase_add_test(tests, discarding_the_state_of_a_sleeper_keeps_its_receipts);
    tcase_add_test(tests, discarded_states_are_gone_at_once_and_are_freed_in_batches);
    tcase_add_test(tests, many_keys_are_paged_saved_in_parts_and_expired_in_batches);
    tcase_add_loop_test(tests, a_sleeper_stays_bound_to_its_data_until_it_is_rebound, 0, 2);
    tcase_add_test(tests, the_files_of_removed_keys_are_in_use_until_the_purge);
    tcase_add_test(tests, a_request_to_a_sleeper_needs_the_scope_of_its_service);
    tcase_add_loop_test(tests, undoing_a_removal_or_a_pruning_release_restores_the_state, 0,
                        2 * SHAPES);
    tcase_add_loop_test(tests,
                        a_removal_that_is_undone_while_the_process_stops_keeps_its_last_state, 0,
                        2 * ASLEEP);
    tcase_add_loop_test(tests, returning_to_a_release_from_before_a_removal_restores_the_state, 0,
                        2 * SHAPES);
    tcase_add_loop_test(tests, the_state_returns_with_the_name_however_that_was_removed, 0,
                        (int)SHAPES * DEPARTURES);
    tcase_add_loop_test(
        tests, a_removal_during_a_trial_leaves_the_earlier_state_unless_the_process_has_served, 0,
        4 * SHAPES);
    tcase_add_loop_test(tests, a_trial_goes_on_if_a_rollback_ends_before_it_has_removed_the_child,
                        0, ASLEEP);
    tcase_add_loop_test(tests, a_purge_deletes_no_state_that_another_application_has_left, 0,
                        SHAPES);
    tcase_add_loop_test(tests, another_application_gets_no_state_and_deletes_none, 0, SHAPES);
    tcase_add_loop_test(tests, a_workload_of_another_kind_leaves_the_data_for_the_next_one, 0, 2);
    tcase_add_loop_test(
        tests, a_child_that_a_count_leaves_out_keeps_its_state_as_long_as_its_workload, 0, 4);
    tcase_add_test(tests, a_child_without_a_manifest_gets_its_state_back);
    tcase_add_test(tests, the_data_of_a_removed_workload_stays_in_the_scope_of_its_spec);
    tcase_add_loop_test(tests, a_rollback_discards_the_returning_state_only_on_request, 0, SHAPES);
    tcase_add_loop_test(tests, a_plan_counts_the_keys_and_says_what_becomes_of_the_data, 0, SHAPES);
    tcase_add_test(tests, a_rollback_to_a_shorter_expiry_begins_a_new_period);
    tcase_add_loop_test(tests, random_removals_rollbacks_and_timers_keep_the_keys_consistent, 0,
                        seed_count(10));
    tcase_add_loop_test(tests, parameters_last_as_long_as_their_key, 0, 2);
    tcase_add_loop_test(tests, a_new_parameter_replaces_the_process_and_keeps_the_state, 0, 2);
    tcase_add_test(tests, a_key_keeps_its_blob_while_it_sleeps_and_while_its_removal_can_be_undone);
    tcase_add_test(tests,
                   workers_do_not_change_the_routes_and_a_release_keeps_the_route_while_it_is_used);
    tcase_add_test(tests, a_reseal_keeps_dynamic_users);
    tcase_add_loop_test(tests, every_change_of_the_routes_raises_their_index, 0, 5);
    tcase_add_test(tests, the_description_of_data_on_a_node_names_each_sleeping_key);
    add_removal_tests(tests);
    suite_add_tcase(suite, tests);
    return suite;
}
