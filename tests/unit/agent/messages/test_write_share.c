#include "agent/messages/decide/write_share.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>

#define START_MS 100000
#define LARGE_BYTES 65536

/* A child that commits again as soon as it may. */
struct writer {
    struct write_share share;
    uint64_t now_ms, others_ms;
    size_t bytes, bytes_of_others; /* in each report */
    uint64_t report_ms;
    bool has_messages;
};

static struct writer writer_of(size_t bytes)
{
    return (struct writer){.now_ms = START_MS, .bytes = bytes, .report_ms = 10};
}

/* Returns the number of its commits. */
static unsigned write_for(struct writer *writer, uint64_t duration_ms, bool do_others_write)
{
    unsigned commits = 0;
    for (uint64_t end_ms = writer->now_ms + duration_ms; writer->now_ms < end_ms; commits++) {
        if (do_others_write) writer->others_ms = writer->now_ms;
        struct carried_commit commit = {writer->bytes,     writer->bytes + writer->bytes_of_others,
                                        writer->now_ms,    writer->now_ms + writer->report_ms,
                                        writer->others_ms, writer->has_messages};
        write_share_charge(&writer->share, &commit);
        ck_assert_uint_le(writer->share.resume_ms, commit.ended_ms + 1000);
        writer->now_ms = MAX(commit.ended_ms, writer->share.resume_ms);
    }
    return commits;
}

START_TEST(a_child_that_writes_alone_never_waits)
{
    struct writer writer = writer_of(LARGE_BYTES);
    writer.others_ms = START_MS; /* its wake-up */
    ck_assert_uint_eq(write_for(&writer, 10000, false), 1000);
    ck_assert(!write_share_is_exceeded(&writer.share));
}
END_TEST

START_TEST(large_commits_get_a_quarter_of_the_time_while_others_write)
{
    struct writer writer = writer_of(LARGE_BYTES);
    write_for(&writer, 60000, false);
    ck_assert_uint_eq(write_for(&writer, 10000, true), 250);
    ck_assert(write_share_is_exceeded(&writer.share));
    write_for(&writer, 5000, false);
    ck_assert_uint_eq(write_for(&writer, 10000, false), 1000);
    ck_assert(!write_share_is_exceeded(&writer.share));
}
END_TEST

START_TEST(small_commits_and_short_bursts_never_wait)
{
    struct writer small = writer_of(WRITE_SHARE_SMALL_BYTES), large = writer_of(LARGE_BYTES);
    ck_assert_uint_eq(write_for(&small, 10000, true), 1000);
    ck_assert_uint_eq(write_for(&large, 300, true), 30);
}
END_TEST

START_TEST(a_child_pays_only_for_its_part_of_a_report)
{
    struct writer writer = writer_of(LARGE_BYTES);
    writer.bytes_of_others = 3 * LARGE_BYTES;
    ck_assert_uint_eq(write_for(&writer, 10000, true), 1000);
}
END_TEST

START_TEST(a_sender_pays_for_the_work_of_its_recipients)
{
    struct writer writer = writer_of(LARGE_BYTES);
    writer.has_messages = true;
    write_for(&writer, 60000, false);
    ck_assert_uint_eq(write_for(&writer, 12000, true), 100);
}
END_TEST

START_TEST(a_stall_of_the_servers_is_not_held_against_a_child)
{
    struct writer writer = writer_of(LARGE_BYTES);
    writer.report_ms = 2000;
    ck_assert_uint_eq(write_for(&writer, 20000, true), 10);
}
END_TEST

Suite *suite_write_share(void)
{
    Suite *suite = suite_create("write_share");
    TCase *tests = tcase_create("all");
    tcase_add_test(tests, a_child_that_writes_alone_never_waits);
    tcase_add_test(tests, large_commits_get_a_quarter_of_the_time_while_others_write);
    tcase_add_test(tests, small_commits_and_short_bursts_never_wait);
    tcase_add_test(tests, a_child_pays_only_for_its_part_of_a_report);
    tcase_add_test(tests, a_sender_pays_for_the_work_of_its_recipients);
    tcase_add_test(tests, a_stall_of_the_servers_is_not_held_against_a_child);
    suite_add_tcase(suite, tests);
    return suite;
}
