/* test_backup_files.c — which copies of the state stay, and which go. */
#include "controlplane/backups.h"
#include "lib/base/error.h"

#include <check.h>
#include <glib/gstdio.h>
#include <stdlib.h>
#include <unistd.h>

#define AT_MS 1797840000000 /* 2026-12-21 08:00 UTC */

static char *folder;

static void make_folder(void)
{
    folder = g_dir_make_tmp("brood-copies-XXXXXX", NULL);
}

static char *path_at(const char *time)
{
    g_autofree char *name = g_strdup_printf("brood-%s.snapshot", time);
    return g_build_filename(folder, name, NULL);
}

static void add(const char *time)
{
    g_autofree char *path = path_at(time);
    ck_assert(g_file_set_contents(path, "", 0, NULL));
}

/* Takes it away, so that the folder can go. */
static bool had(const char *time)
{
    g_autofree char *path = path_at(time);
    return unlink(path) == 0;
}

START_TEST(pruning_removes_the_oldest_backups)
{
    add("20261221T060000Z");
    add("20261221T070000Z");
    add("20261221T080000Z");
    ck_assert(backups_prune(folder, AT_MS, 2, NULL));
    ck_assert(!had("20261221T060000Z"));
    ck_assert(had("20261221T070000Z") && had("20261221T080000Z"));
    ck_assert_int_eq(g_rmdir(folder), 0);
}
END_TEST

/* The clock was ahead for a while. */
START_TEST(pruning_removes_future_dated_backups_first_and_keeps_the_new_one)
{
    add("20261221T070000Z");
    add("20261221T080000Z");
    add("20270101T000000Z");
    add("20270102T000000Z");
    ck_assert(backups_prune(folder, AT_MS, 3, NULL));
    ck_assert(!had("20270102T000000Z"));
    add("20270102T000000Z");
    ck_assert(backups_prune(folder, AT_MS, 2, NULL));
    ck_assert(!had("20270101T000000Z") && !had("20270102T000000Z"));
    ck_assert(backups_prune(folder, AT_MS, 1, NULL));
    ck_assert(!had("20261221T070000Z"));
    ck_assert(had("20261221T080000Z"));
    ck_assert_int_eq(g_rmdir(folder), 0);
}
END_TEST

/* Else the copies would go to the disk below, while theirs is not mounted. */
START_TEST(a_folder_that_is_missing_is_not_made)
{
    g_autoptr(GError) error = NULL;
    uint64_t at_ms = 0;
    ck_assert_int_eq(g_rmdir(folder), 0);
    ck_assert(!backups_find_newest(folder, &at_ms, &error));
    ck_assert(error_is(error, ERROR_NOT_FOUND));
    ck_assert(!g_file_test(folder, G_FILE_TEST_EXISTS));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("backup_files");
    TCase *tests = tcase_create("backup_files");
    tcase_add_checked_fixture(tests, make_folder, NULL);
    tcase_add_test(tests, pruning_removes_the_oldest_backups);
    tcase_add_test(tests, pruning_removes_future_dated_backups_first_and_keeps_the_new_one);
    tcase_add_test(tests, a_folder_that_is_missing_is_not_made);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
