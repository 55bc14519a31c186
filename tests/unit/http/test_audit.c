/* The audit's lines, against a hostile client and a journal that does not read. */
#include "http/auth/audit.h"
#include "lib/base/log/log.h"
#include "tests/unit/http/suites.h"

#include <fcntl.h>
#include <unistd.h>

static const Brood__Caller caller = {
    .name = (char *)"local", .from = (char *)"::1", .request_id = (char *)"r"};

START_TEST(a_client_cannot_forge_a_field_or_a_line)
{
    int ends[2];
    char text[256] = "";
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    dup2(ends[1], STDERR_FILENO);
    log_start("server");
    struct audit *audit = audit_open(true);
    audit_action(audit, &(struct audit_entry){&caller, "PUT", "/a\" by=b\n\033?c=d"}, "done", 7);
    audit_close(audit);
    ck_assert_int_gt(read(ends[0], text, sizeof text - 1), 0);
    ck_assert_str_eq(
        strchr(text, ' '),
        " server info: audit: by=local token=- from=::1 request_id=r outcome=done method=PUT "
        "path=\"/a%22 by=b%0A%1B\" index=7\n");
}
END_TEST

START_TEST(a_journal_that_stalls_holds_up_no_request_no_other_message_and_no_exit)
{
    int ends[2];
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    dup2(ends[1], STDERR_FILENO);
    log_start("server");
    struct audit *audit = audit_open(true);
    while (audit_get_counts(audit).dropped == 0)
        audit_action(audit, &(struct audit_entry){&caller, "PUT", "/a"}, "done", 7);
    audit_close(audit);
    ck_assert(log_write(LOG_LEVEL_WARNING, "other", 5));
}
END_TEST

TCase *audit_tests(void)
{
    TCase *tests = tcase_create("audit");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_client_cannot_forge_a_field_or_a_line);
    tcase_add_test(tests, a_journal_that_stalls_holds_up_no_request_no_other_message_and_no_exit);
    return tests;
}
