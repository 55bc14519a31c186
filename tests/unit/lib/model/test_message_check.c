/* test_message_check.c — messages as they come out of bytes. */
#include "lib/model/message_check.h"
#include "tests/unit/lib/model/model_test.h"

static bool is_whole(Brood__Command *command, const char *field)
{
    struct fault fault = {.code = FAULT_NONE};
    if (message_check(&command->base, &fault)) return true;
    ck_assert_int_eq(fault.code, FAULT_INVALID);
    ck_assert_str_eq(fault.field, field);
    return false;
}

START_TEST(a_missing_name_fails_validation)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    Brood__PutChild put = BROOD__PUT_CHILD__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    put.spec = &spec;
    command.kind_case = BROOD__COMMAND__KIND_PUT_CHILD;
    command.put_child = &put;
    ck_assert(!is_whole(&command, "/put_child/spec/name"));
    spec.name = "web";
    ck_assert(is_whole(&command, ""));
}
END_TEST

START_TEST(enum_values_in_repeated_messages_are_validated)
{
    Brood__ChildStatus statuses[2] = {BROOD__CHILD_STATUS__INIT, BROOD__CHILD_STATUS__INIT};
    Brood__ChildStatus *children[2] = {&statuses[0], &statuses[1]};
    Brood__AgentReport body = BROOD__AGENT_REPORT__INIT;
    Brood__Report report = BROOD__REPORT__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    statuses[0].name = statuses[1].name = "web";
    body.n_children = 2;
    body.children = children;
    report.node = "n1";
    report.report = &body;
    command.kind_case = BROOD__COMMAND__KIND_REPORT;
    command.report = &report;
    ck_assert(is_whole(&command, ""));
    statuses[1].state = (Brood__ChildState)99;
    ck_assert(!is_whole(&command, "/report/report/children/1/state"));
    statuses[1].state = BROOD__CHILD_STATE__RUNNING;
    statuses[1].name = NULL;
    ck_assert(!is_whole(&command, "/report/report/children/1/name"));
}
END_TEST

START_TEST(a_command_without_a_kind_passes_validation)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    ck_assert(is_whole(&command, ""));
    ck_assert(message_check(&command.base, NULL));
}
END_TEST

Suite *message_check_suite(void)
{
    Suite *suite = suite_create("message_check");
    TCase *cases = tcase_create("message_check");
    tcase_add_test(cases, a_missing_name_fails_validation);
    tcase_add_test(cases, enum_values_in_repeated_messages_are_validated);
    tcase_add_test(cases, a_command_without_a_kind_passes_validation);
    suite_add_tcase(suite, cases);
    return suite;
}
