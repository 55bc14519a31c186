#include "controlplane/decide/agent_responses.h"
#include "controlplane/decide/waiters.h"
#include "tests/unit/http/suites.h"

#include <string.h>

static struct waiters *waiters;
static GPtrArray *woken;
static struct waiter kept[16]; /* outlives the test, as the table needs it */
static size_t kept_count;

static void set_up(void)
{
    waiters = waiters_new();
    woken = g_ptr_array_new();
    kept_count = 0;
}

static void tear_down(void)
{
    g_ptr_array_set_size(woken, 0);
    waiters_wake_all(waiters, woken);
    ck_assert_uint_eq(waiters_count(waiters), 0);
    waiters_free(waiters);
    g_ptr_array_unref(woken);
}

static struct waiter *waits(enum waiter_kind kind, const char *name, uint64_t after)
{
    struct waiter *waiter = &kept[kept_count++];
    *waiter = (struct waiter){.interest = {.kind = kind, .name = name, .state = -1, .topics = ~0u},
                              .after = after,
                              .deadline_ms = UINT64_MAX};
    return waiter;
}

static struct event child_event(uint64_t index, const char *name, int previous_state, int state)
{
    return (struct event){.index = index,
                          .topic = BROOD__EVENT__TOPIC__CHILD,
                          .type = "state",
                          .name = (char *)name,
                          .application = (char *)"shop",
                          .node = (char *)"n1",
                          .previous_node = (char *)"n1",
                          .state = (int8_t)state,
                          .previous_state = (int8_t)previous_state};
}

static void notify(const struct event *event)
{
    g_ptr_array_set_size(woken, 0);
    waiters_wake_event(waiters, event, NULL, woken);
}

START_TEST(a_child_event_wakes_only_the_waiters_for_that_child)
{
    struct waiter *web = waits(WAITER_CHILD, "web", 5), *db = waits(WAITER_CHILD, "db", 5);
    struct waiter *web_too = waits(WAITER_CHILD, "web", 5);
    struct event event =
        child_event(6, "web", BROOD__CHILD_STATE__STARTING, BROOD__CHILD_STATE__RUNNING);
    waiters_add(waiters, web);
    waiters_add(waiters, db);
    waiters_add(waiters, web_too);
    notify(&event);
    ck_assert_uint_eq(woken->len, 2);
    ck_assert_ptr_eq(woken->pdata[0], web); /* in the order in which they came */
    ck_assert_ptr_eq(woken->pdata[1], web_too);
    ck_assert_uint_eq(waiters_count(waiters), 1);
    notify(&event);
    ck_assert_uint_eq(woken->len, 0);
}
END_TEST

START_TEST(an_event_that_a_waiter_has_seen_does_not_wake_it)
{
    struct waiter *web = waits(WAITER_CHILD, "web", 6);
    struct event event = child_event(6, "web", 0, 1);
    waiters_add(waiters, web);
    notify(&event);
    ck_assert_uint_eq(woken->len, 0);
}
END_TEST

START_TEST(a_list_wakes_only_when_its_own_result_changed)
{
    struct waiter *list = waits(WAITER_CHILDREN, NULL, 0);
    struct event event =
        child_event(7, "web-1", BROOD__CHILD_STATE__STARTING, BROOD__CHILD_STATE__RUNNING);
    struct waiter_interest *filter = &list->interest;

    filter->application = "shop";
    filter->prefix = "web";
    filter->state = BROOD__CHILD_STATE__RUNNING;
    ck_assert(waiter_interest_matches(filter, &event, NULL));
    filter->state = BROOD__CHILD_STATE__STARTING; /* it has left the result */
    ck_assert(waiter_interest_matches(filter, &event, NULL));
    filter->state = BROOD__CHILD_STATE__FAILED;
    ck_assert(!waiter_interest_matches(filter, &event, NULL));
    filter->state = -1;
    filter->application = "other";
    ck_assert(!waiter_interest_matches(filter, &event, NULL));
    filter->application = NULL;
    filter->prefix = "db";
    ck_assert(!waiter_interest_matches(filter, &event, NULL));
    filter->prefix = NULL;
    filter->node = "n2";
    ck_assert(!waiter_interest_matches(filter, &event, NULL));
    event.previous_node = (char *)"n2";
    ck_assert(waiter_interest_matches(filter, &event, NULL));
    event.topic = BROOD__EVENT__TOPIC__NODE;
    ck_assert(!waiter_interest_matches(filter, &event, NULL));
}
END_TEST

START_TEST(a_group_filter_applies_only_if_the_groups_are_known)
{
    static const char *const names[] = {"front", "web"};
    struct waiter_groups groups = {true, names, 2};
    struct waiter *list = waits(WAITER_CHILDREN, NULL, 0);
    struct event event = child_event(7, "web-1", 1, 2);

    list->interest.group = "web";
    ck_assert(!waiters_want_groups(waiters));
    waiters_add(waiters, list);
    ck_assert(waiters_want_groups(waiters));
    ck_assert(waiter_interest_matches(&list->interest, &event, &groups));
    list->interest.group = "back";
    ck_assert(!waiter_interest_matches(&list->interest, &event, &groups));
    groups.known = false;
    ck_assert(waiter_interest_matches(&list->interest, &event, &groups));
}
END_TEST

START_TEST(a_replica_event_wakes_the_waiters_for_its_service)
{
    static const struct waiter_groups no_groups = {.known = true};
    const struct waiter_interest interests[] = {
        {WAITER_SERVICES, .service = "web", .state = -1},
        {WAITER_CHILDREN, .service = "web", .state = -1},
        {WAITER_GROUP, .group = "web", .state = -1},
    };
    struct event replica = child_event(7, "web-1", 1, 2), other = child_event(7, "webmail", 1, 2);
    ck_assert(waiter_interest_matches(&interests[_i], &replica, &no_groups));
    ck_assert(!waiter_interest_matches(&interests[_i], &other, &no_groups));
}
END_TEST

START_TEST(a_surge_replica_event_wakes_the_waiters_for_its_name)
{
    struct waiter *name = waits(WAITER_NAME, "web", 0);
    struct event event = child_event(6, "web.next", 1, 2);
    waiters_add(waiters, name);
    waiters_add(waiters, waits(WAITER_CHILD, "web", 0));
    notify(&event);
    ck_assert_uint_eq(woken->len, 1);
    ck_assert_ptr_eq(woken->pdata[0], name);
}
END_TEST

START_TEST(an_assignment_wakes_only_the_waiter_for_its_node)
{
    struct waiter *agent = waits(WAITER_ASSIGNMENTS, "n1", 3);
    struct waiter *other = waits(WAITER_ASSIGNMENTS, "n2", 3);
    struct event event = child_event(4, "web", 0, 1);

    waiters_add(waiters, agent);
    waiters_add(waiters, other);
    notify(&event);
    ck_assert_uint_eq(woken->len, 0); /* nothing that an agent must hear of */
    event.assignment = true;
    notify(&event);
    ck_assert_uint_eq(woken->len, 1);
    ck_assert_ptr_eq(woken->pdata[0], agent);
}
END_TEST

START_TEST(a_state_change_wakes_node_waiters)
{
    struct waiter *node = waits(WAITER_NODE, "n1", 0);
    struct event event =
        child_event(4, "web", BROOD__CHILD_STATE__RUNNING, BROOD__CHILD_STATE__RUNNING);
    waiters_add(waiters, node);
    notify(&event);
    ck_assert_uint_eq(woken->len, 0);
    event.state = BROOD__CHILD_STATE__STOPPED;
    event.node = NULL;
    notify(&event);
    ck_assert_uint_eq(woken->len, 1);
}
END_TEST

START_TEST(an_index_waiter_wakes_when_the_index_is_reached)
{
    struct waiter *ten = waits(WAITER_INDEX, NULL, 10), *twelve = waits(WAITER_INDEX, NULL, 12);
    waiters_add(waiters, ten);
    waiters_add(waiters, twelve);
    waiters_wake_index(waiters, 9, woken);
    ck_assert_uint_eq(woken->len, 0);
    waiters_wake_index(waiters, 11, woken);
    ck_assert_uint_eq(woken->len, 1);
    ck_assert_ptr_eq(woken->pdata[0], ten);
}
END_TEST

START_TEST(waiters_time_out_in_deadline_order)
{
    struct waiter *late = waits(WAITER_TIME, NULL, 0), *soon = waits(WAITER_CHILD, "web", 0);
    ck_assert_uint_eq(waiters_deadline_ms(waiters), UINT64_MAX);
    late->deadline_ms = 300;
    soon->deadline_ms = 200;
    waiters_add(waiters, late);
    waiters_add(waiters, soon);
    ck_assert_uint_eq(waiters_deadline_ms(waiters), 200);
    waiters_wake_due(waiters, 199, woken);
    ck_assert_uint_eq(woken->len, 0);
    waiters_wake_due(waiters, 300, woken);
    ck_assert_uint_eq(woken->len, 2);
    ck_assert_ptr_eq(woken->pdata[0], soon);
}
END_TEST

START_TEST(removing_a_waiter_keeps_the_others)
{
    struct waiter *all[5];
    struct event event = child_event(6, "web", 0, 1);
    for (size_t i = 0; i < 5; i++) {
        all[i] = waits(WAITER_CHILD, "web", 0);
        waiters_add(waiters, all[i]);
    }
    waiters_remove(waiters, all[_i]);
    waiters_remove(waiters, all[_i]); /* twice does nothing */
    notify(&event);
    ck_assert_uint_eq(woken->len, 4);
}
END_TEST

START_TEST(assignments_are_held_back_only_after_a_burst_and_not_for_long)
{
    struct response_budget budget = {0};
    for (uint64_t now_ms = 0; now_ms < 10000; now_ms += RESPONSE_BURST * RESPONSE_GAP_MS + 50) {
        for (unsigned i = 0; i < RESPONSE_BURST; i++)
            ck_assert_uint_eq(response_budget_spend(&budget, now_ms, 50), 0);
        for (unsigned i = 1; i < 100; i++)
            ck_assert_uint_eq(response_budget_spend(&budget, now_ms, 50),
                              MIN(i * RESPONSE_GAP_MS, 50));
    }
}
END_TEST

TCase *waiters_tests(void)
{
    TCase *tests = tcase_create("waiters");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_child_event_wakes_only_the_waiters_for_that_child);
    tcase_add_test(tests, an_event_that_a_waiter_has_seen_does_not_wake_it);
    tcase_add_test(tests, a_list_wakes_only_when_its_own_result_changed);
    tcase_add_test(tests, a_group_filter_applies_only_if_the_groups_are_known);
    tcase_add_loop_test(tests, a_replica_event_wakes_the_waiters_for_its_service, 0, 3);
    tcase_add_test(tests, a_surge_replica_event_wakes_the_waiters_for_its_name);
    tcase_add_test(tests, an_assignment_wakes_only_the_waiter_for_its_node);
    tcase_add_test(tests, a_state_change_wakes_node_waiters);
    tcase_add_test(tests, an_index_waiter_wakes_when_the_index_is_reached);
    tcase_add_test(tests, waiters_time_out_in_deadline_order);
    tcase_add_loop_test(tests, removing_a_waiter_keeps_the_others, 0, 5);
    tcase_add_test(tests, assignments_are_held_back_only_after_a_burst_and_not_for_long);
    return tests;
}
