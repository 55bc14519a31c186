#include "agent/saves/decide/copy_rules.h"
#include "lib/base/message.h"
#include "tests/unit/agent/suites.h"

#define VERDICT(name) BROOD__FILES_COPY__VERDICT__##name

/* A saved copy of version 5, and a new epoch that wants that version under the same token. */
static Brood__FilesVersion own_version, newest;
static Brood__FilesCopy copy;
static Brood__CopyRecord record;
static Brood__FilesAssignment files;
static struct copy_start start;

static void set_up(void)
{
    own_version = (Brood__FilesVersion)BROOD__FILES_VERSION__INIT;
    own_version.number = 5;
    MESSAGE_SET(&own_version, content_id, 77);
    newest = own_version;
    copy = (Brood__FilesCopy)BROOD__FILES_COPY__INIT;
    copy.name = (char *)"db";
    copy.version = &own_version;
    MESSAGE_SET(&copy, epoch, 30);
    record = (Brood__CopyRecord)BROOD__COPY_RECORD__INIT;
    record.state = COPY_STATE(SAVED);
    record.copy = &copy;
    record.boot_id = (char *)"this";
    files = (Brood__FilesAssignment)BROOD__FILES_ASSIGNMENT__INIT;
    files.version = &newest;
    copy.files_id = files.files_id = 10;
    copy.copy_epoch = files.copy_epoch = 20;
    start = (struct copy_start){.record = &record,
                                .directory = COPY_DIRECTORY_FILLED,
                                .boot_id = "this",
                                .files = &files,
                                .epoch = 40};
}

START_TEST(a_valid_copy_is_used_without_a_request)
{
    ck_assert_int_eq(copy_plan_start(&start), COPY_USE);
    ck_assert(!copy_must_ask(&start));
    message_autofree Brood__CopyRecord *next = copy_record_start(&start, "db", COPY_USE);
    ck_assert_int_eq(next->state, COPY_STATE(IN_USE));
    ck_assert_uint_eq(next->copy->epoch, 40);
    ck_assert(!next->copy->unsaved);
}
END_TEST

START_TEST(a_copy_with_another_token_is_used_only_if_it_is_the_wanted_version)
{
    files.copy_epoch = 35;
    ck_assert_int_eq(copy_plan_start(&start), COPY_USE);
    record.state = COPY_STATE(FLUSHED);
    ck_assert_int_eq(copy_plan_start(&start), COPY_REPLACE);
    record.state = COPY_STATE(SAVED);
    newest.number = 6;
    ck_assert_int_eq(copy_plan_start(&start), COPY_REPLACE);
    newest.number = 5;
    files.files_id = 11;
    ck_assert_int_eq(copy_plan_start(&start), COPY_REPLACE);
}
END_TEST

START_TEST(after_a_reboot_only_a_flushed_copy_is_used_unverified)
{
    start.boot_id = "next";
    for (record.state = COPY_STATE(IN_USE); record.state <= COPY_STATE(SAVED); record.state++) {
        bool is_flushed = record.state == COPY_STATE(FLUSHED);
        ck_assert_int_eq(copy_plan_start(&start), is_flushed ? COPY_USE : COPY_VERIFY);
        ck_assert(copy_must_ask(&start) != is_flushed);
    }
    record.state = COPY_STATE(IN_USE);
    files.version = copy.version = NULL;
    ck_assert_int_eq(copy_plan_start(&start), COPY_VERIFY);
}
END_TEST

START_TEST(after_a_reboot_a_bound_child_verifies_only_a_copy_of_a_lost_version)
{
    start.boot_id = "next";
    files.unsaved = true;
    record.state = COPY_STATE(IN_USE);
    ck_assert_int_eq(copy_plan_start(&start), COPY_USE);
    newest.number = 3;
    ck_assert_int_eq(copy_plan_start(&start), COPY_VERIFY);
    newest.number = own_version.number;
    newest.content_id--;
    ck_assert_int_eq(copy_plan_start(&start), COPY_VERIFY);
    files.version = NULL;
    ck_assert_int_eq(copy_plan_start(&start), COPY_VERIFY);
    copy.version = NULL; /* all of its saves have failed */
    ck_assert_int_eq(copy_plan_start(&start), COPY_USE);
}
END_TEST

START_TEST(after_a_reboot_only_a_flushed_copy_reports_its_error)
{
    copy.error = (char *)"the store is full";
    record.state = COPY_STATE(IN_USE);
    ck_assert_pstr_eq(copy_reported_error(&record, "this"), copy.error);
    ck_assert_ptr_null(copy_reported_error(&record, "next"));
    ck_assert_ptr_null(copy_describe(&record).error);
    ck_assert_ptr_null(copy_describe_for_recovery(&record, "next").error);
    record.state = COPY_STATE(FLUSHED);
    ck_assert_pstr_eq(copy_reported_error(&record, "next"), copy.error);
    ck_assert_pstr_eq(copy_describe(&record).error, copy.error);
}
END_TEST

START_TEST(a_copy_that_binds_its_running_child_is_flushed_before_each_upload)
{
    record.state = COPY_STATE(IN_USE);
    ck_assert(!copy_must_flush_capture(&record));
    copy.error = (char *)"the store is full";
    ck_assert(copy_must_flush_capture(&record));
    record.state = COPY_STATE(FLUSHED);
    ck_assert(!copy_must_flush_capture(&record));
}
END_TEST

START_TEST(a_missing_or_emptied_directory_is_restored_or_awaited)
{
    for (start.directory = 0; start.directory < COPY_DIRECTORY_FILLED; start.directory++) {
        files.unsaved = false;
        ck_assert_int_eq(copy_plan_start(&start), COPY_REPLACE);
        ck_assert(copy_must_ask(&start));
        record.state = COPY_STATE(FLUSHED);
        files.unsaved = true;
        ck_assert_int_eq(copy_plan_start(&start), COPY_WAIT);
    }
    start.record = NULL;
    ck_assert_int_eq(copy_plan_start(&start), COPY_WAIT);
}
END_TEST

START_TEST(a_directory_without_a_record_is_adopted_only_on_request)
{
    start.record = NULL;
    ck_assert_int_eq(copy_plan_start(&start), COPY_REPLACE);
    ck_assert_int_eq(copy_plan_disposal(NULL, "this", 1, 10, &newest), COPY_SET_ASIDE);
    files.adopts_directory = true;
    ck_assert_int_eq(copy_plan_start(&start), COPY_ADOPT);
    start.directory = COPY_DIRECTORY_EMPTY;
    ck_assert_int_eq(copy_plan_start(&start), COPY_REPLACE);
}
END_TEST

START_TEST(only_a_new_epoch_knows_the_newest_version)
{
    newest.number = 3;
    message_autofree Brood__CopyRecord *next = copy_record_start(&start, "db", COPY_USE);
    ck_assert(next->copy->unsaved);
    ck_assert_uint_eq(next->copy->version->number, 3);
    start.epoch = copy.epoch;
    message_autofree Brood__CopyRecord *same = copy_record_start(&start, "db", COPY_USE);
    ck_assert(!same->copy->unsaved);
    ck_assert_uint_eq(same->copy->version->number, 5);
}
END_TEST

START_TEST(what_may_exist_nowhere_else_is_set_aside)
{
    ck_assert_int_eq(copy_plan_disposal(&record, "this", 1, 10, &newest), COPY_DELETE);
    ck_assert_int_eq(copy_plan_disposal(&record, "this", 1, 11, NULL), COPY_DELETE);
    ck_assert_int_eq(copy_plan_disposal(&record, "this", 1, 10, NULL), COPY_SET_ASIDE);
    ck_assert_int_eq(copy_plan_disposal(&record, "next", 1, 10, &newest), COPY_COMPARE);
    record.state = COPY_STATE(IN_USE);
    ck_assert_int_eq(copy_plan_disposal(&record, "this", 1, 10, &newest), COPY_COMPARE);
    copy.unsaved = true;
    ck_assert_int_eq(copy_plan_disposal(&record, "this", 1, 10, &newest), COPY_SET_ASIDE);
}
END_TEST

START_TEST(changes_that_no_visitor_has_seen_are_deleted_only_if_the_store_has_the_others)
{
    record.state = COPY_STATE(IN_USE);
    copy.unsaved = true;
    MESSAGE_SET(&record, durable_era_id, 1);
    ck_assert_int_eq(copy_plan_disposal(&record, "next", 1, 10, &newest), COPY_DELETE);
    ck_assert_int_eq(copy_plan_disposal(&record, "next", 2, 10, &newest), COPY_SET_ASIDE);
    ck_assert_int_eq(copy_plan_disposal(&record, "next", 1, 11, &newest), COPY_SET_ASIDE);
    ck_assert_int_eq(copy_plan_disposal(&record, "next", 1, 10, NULL), COPY_SET_ASIDE);
    newest.lost = true;
    ck_assert_int_eq(copy_plan_disposal(&record, "next", 1, 10, &newest), COPY_SET_ASIDE);
}
END_TEST

static bool begins_durable(enum copy_plan plan)
{
    message_autofree Brood__CopyRecord *next = copy_record_start(&start, "db", plan);
    return next->has_durable_era_id;
}

START_TEST(durable_responses_do_not_cover_the_changes_of_earlier_processes)
{
    ck_assert(!begins_durable(COPY_USE));
    start.is_durable = true;
    ck_assert(begins_durable(COPY_USE));
    ck_assert(!begins_durable(COPY_ADOPT));
    record.state = COPY_STATE(IN_USE);
    ck_assert(!begins_durable(COPY_USE));
    ck_assert(begins_durable(COPY_REPLACE));
    MESSAGE_SET(&record, durable_era_id, start.era_id);
    ck_assert(begins_durable(COPY_USE));
    files.unsaved = true;
    ck_assert(!begins_durable(COPY_USE));
}
END_TEST

START_TEST(verdicts_apply_only_to_the_copy_that_they_name)
{
    Brood__FilesCopy response = copy;
    response.verdict = VERDICT(CURRENT);
    ck_assert_int_eq(copy_follow_verdict(&record, &response), COPY_KEEP);
    Brood__FilesVersion lost = *copy.version;
    lost.lost = true;
    response.version = &lost;
    ck_assert_int_eq(copy_follow_verdict(&record, &response), COPY_SAVE_AGAIN);
    response.version = NULL;
    ck_assert_int_eq(copy_follow_verdict(&record, &response), COPY_SAVE_AGAIN);
    response.verdict = VERDICT(STALE);
    ck_assert_int_eq(copy_follow_verdict(&record, &response), COPY_DISPOSE);
    copy.set_aside = true;
    ck_assert_int_eq(copy_follow_verdict(&record, &response), COPY_KEEP);
    response.verdict = VERDICT(ERASE);
    ck_assert_int_eq(copy_follow_verdict(&record, &response), COPY_ERASE);
    response.copy_epoch++;
    ck_assert_int_eq(copy_follow_verdict(&record, &response), COPY_KEEP);
}
END_TEST

START_TEST(a_check_is_never_later_than_the_interval_and_never_at_once)
{
    for (uint64_t interval_ms = 100; interval_ms < 100000; interval_ms += interval_ms / 3) {
        for (uint64_t now_ms = 1000; now_ms < 2000; now_ms += 37) {
            uint64_t wait_ms = copy_next_check_ms(now_ms, interval_ms, 0, true) - now_ms;
            ck_assert(wait_ms <= interval_ms && wait_ms >= interval_ms * 3 / 4);
            ck_assert_uint_le(copy_next_check_ms(now_ms, interval_ms, 0, false), now_ms + 2000);
        }
    }
}
END_TEST

START_TEST(a_temporary_failure_is_reported_only_if_it_lasts)
{
    struct copy_failures failures = {0};
    uint64_t now_ms = 1000;
    while (!failures.is_reported)
        now_ms = copy_count_failure(&failures, true, now_ms);
    ck_assert_uint_ge(now_ms, 1000 + COPY_PATIENCE_MS);
    ck_assert_uint_lt(failures.count, 30);
    failures = (struct copy_failures){0};
    ck_assert_uint_gt(copy_count_failure(&failures, false, now_ms), now_ms);
    ck_assert(failures.is_reported);
}
END_TEST

Suite *suite_copy_rules(void)
{
    Suite *suite = suite_create("copy_rules");
    TCase *tests = tcase_create("copy_rules");
    tcase_add_checked_fixture(tests, set_up, NULL);
    tcase_add_test(tests, a_valid_copy_is_used_without_a_request);
    tcase_add_test(tests, a_copy_with_another_token_is_used_only_if_it_is_the_wanted_version);
    tcase_add_test(tests, after_a_reboot_only_a_flushed_copy_is_used_unverified);
    tcase_add_test(tests, after_a_reboot_a_bound_child_verifies_only_a_copy_of_a_lost_version);
    tcase_add_test(tests, after_a_reboot_only_a_flushed_copy_reports_its_error);
    tcase_add_test(tests, a_copy_that_binds_its_running_child_is_flushed_before_each_upload);
    tcase_add_test(tests, a_missing_or_emptied_directory_is_restored_or_awaited);
    tcase_add_test(tests, a_directory_without_a_record_is_adopted_only_on_request);
    tcase_add_test(tests, only_a_new_epoch_knows_the_newest_version);
    tcase_add_test(tests, what_may_exist_nowhere_else_is_set_aside);
    tcase_add_test(tests,
                   changes_that_no_visitor_has_seen_are_deleted_only_if_the_store_has_the_others);
    tcase_add_test(tests, durable_responses_do_not_cover_the_changes_of_earlier_processes);
    tcase_add_test(tests, verdicts_apply_only_to_the_copy_that_they_name);
    tcase_add_test(tests, a_check_is_never_later_than_the_interval_and_never_at_once);
    tcase_add_test(tests, a_temporary_failure_is_reported_only_if_it_lasts);
    suite_add_tcase(suite, tests);
    return suite;
}
