#include "http/api/log_places.h"
#include "tests/unit/http/suites.h"
#include "tests/unit/raft_fsm/build.h"

static struct state *state;
static uint64_t created;

static void apply_command(Brood__Command *command)
{
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

static void set_up(void)
{
    state = state_new();
    run_child(state, "web", "n1");
    apply_command(register_node("n2", "n2", "boot"));
    created = state_child(state, "web")->create_index;
}

static void tear_down(void)
{
    state_free(state);
}

static uint64_t epoch(void)
{
    return state_child(state, "web")->epoch;
}

/* Its assignment ends, and the next one begins. */
static void run_on(const char *node)
{
    apply_command(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    apply_command(assign(state, "web", node));
    apply_command(report(state, "web", BROOD__CHILD_STATE__RUNNING, false));
}

static void expect_next(uint64_t after, uint64_t next_epoch, const char *node)
{
    struct log_place next = {0};
    ck_assert_int_eq(log_place_next(state, "web", created, after, &next), LOG_NEXT_EPOCH);
    ck_assert_uint_eq(next.epoch, next_epoch);
    ck_assert_str_eq(next.node, node);
}

static enum log_next next_after(uint64_t after)
{
    struct log_place next = {0};
    return log_place_next(state, "web", created, after, &next);
}

START_TEST(each_epoch_maps_to_the_node_on_which_it_ran)
{
    uint64_t first = epoch();
    run_on("n2");
    uint64_t second = epoch();
    run_on("n1");
    const struct child_record *web = state_child(state, "web");
    ck_assert_str_eq(log_place_of(state, web->name, first), "n1");
    ck_assert_str_eq(log_place_of(state, web->name, second), "n2");
    ck_assert_str_eq(log_place_of(state, web->name, 0), "n1");
    ck_assert_str_eq(log_place_of(state, web->name, second + 1000),
                     "n1");           /* who knows, if not it */
    expect_next(first, second, "n2"); /* though it is over already */
    expect_next(second, epoch(), "n1");
    ck_assert_int_eq(next_after(epoch()), LOG_NEXT_NONE);
}
END_TEST

START_TEST(logs_advance_to_the_next_epoch_only_after_it_has_started)
{
    uint64_t first = epoch();
    apply_command(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_int_eq(next_after(first), LOG_NEXT_NONE);
    apply_command(assign(state, "web", "n2"));
    ck_assert_int_eq(next_after(first), LOG_NEXT_NONE);
    apply_command(report(state, "web", BROOD__CHILD_STATE__RUNNING, false));
    expect_next(first, epoch(), "n2");
}
END_TEST

START_TEST(a_removed_child_is_not_followed_by_another_of_its_name)
{
    uint64_t first = epoch();
    run_on("n2");
    uint64_t last = epoch();
    apply_command(child_request("web", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    ck_assert_int_eq(next_after(last), LOG_NEXT_NONE); /* it may still have something to say */
    apply_command(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_ptr_null(state_child(state, "web"));
    ck_assert_int_eq(next_after(last), LOG_NEXT_REMOVED);
    run_child(state, "web", "n1");
    expect_next(first, last, "n2");
    ck_assert_int_eq(next_after(last), LOG_NEXT_REMOVED);
}
END_TEST

TCase *log_places_tests(void)
{
    TCase *tests = tcase_create("log_places");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, each_epoch_maps_to_the_node_on_which_it_ran);
    tcase_add_test(tests, logs_advance_to_the_next_epoch_only_after_it_has_started);
    tcase_add_test(tests, a_removed_child_is_not_followed_by_another_of_its_name);
    return tests;
}
