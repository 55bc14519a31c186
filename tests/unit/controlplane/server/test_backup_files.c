/* test_backup_files.c — which copies of the state stay, and which go. */
#include "controlplane/server/backups.h"
#include "lib/base/error.h"
#include "lib/base/files/folder.h"

#include <check.h>
#include <glib/gstdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <utime.h>

#define OWNER "aa-era1"
#define AT_MS 1797840000000 /* 2026-12-21 08:00 UTC */

static char *folder;

static void make_folder(void)
{
    folder = g_dir_make_tmp("brood-copies-XXXXXX", NULL);
}

static char *path_at(const char *time)
{
    g_autofree char *name = g_strdup_printf("brood-" OWNER "-%s.snapshot", time);
    return g_build_filename(folder, name, NULL);
}

static void add(const char *time)
{
    g_autofree char *path = path_at(time);
    ck_assert(g_file_set_contents(path, "", 0, NULL));
}

static void mark_incomplete(const char *path)
{
    g_autofree char *objects = g_strconcat(path, ".blobs", NULL);
    g_autofree char *mark = g_build_filename(objects, "incomplete", NULL);
    ck_assert_int_eq(g_mkdir(objects, 0700), 0);
    ck_assert(g_file_set_contents(mark, "", 0, NULL));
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
    ck_assert(backups_prune(folder, OWNER, AT_MS, 2, NULL));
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
    ck_assert(backups_prune(folder, OWNER, AT_MS, 3, NULL));
    ck_assert(!had("20270102T000000Z"));
    add("20270102T000000Z");
    ck_assert(backups_prune(folder, OWNER, AT_MS, 2, NULL));
    ck_assert(!had("20270101T000000Z") && !had("20270102T000000Z"));
    ck_assert(backups_prune(folder, OWNER, AT_MS, 1, NULL));
    ck_assert(!had("20261221T070000Z"));
    ck_assert(had("20261221T080000Z"));
    ck_assert_int_eq(g_rmdir(folder), 0);
}
END_TEST

START_TEST(the_oldest_backups_give_way_but_not_the_newest_complete_one)
{
    static const char *const stay[] = {"20200101T070000Z", "20200101T090000Z", "29990101T000000Z"};
    g_autofree char *newest = path_at(stay[1]), *middle = path_at("20200101T080000Z");
    uint64_t at_ms = 0;
    add("20200101T060000Z");
    add("20200101T080000Z");
    for (size_t i = 0; i < G_N_ELEMENTS(stay); i++)
        add(stay[i]);
    mark_incomplete(middle);
    mark_incomplete(newest);
    ck_assert(backups_delete_oldest(folder, OWNER, &at_ms));
    ck_assert_uint_eq(at_ms, 1577858400000);
    ck_assert(backups_delete_oldest(folder, OWNER, &at_ms));
    ck_assert(!backups_delete_oldest(folder, OWNER, &at_ms));
    ck_assert(!had("20200101T060000Z") && !had("20200101T080000Z"));
    for (size_t i = 0; i < G_N_ELEMENTS(stay); i++)
        ck_assert_msg(had(stay[i]), "%s", stay[i]);
    ck_assert(folder_remove(folder, NULL));
}
END_TEST

START_TEST(pruning_removes_only_the_owners_backups_blobs_and_leftovers)
{
    static const struct {
        const char *name;
        bool stays;
    } files[] = {
        {"brood-aa-era1-20261221T050000Z.snapshot.part-abcdef", false},
        {"brood-aa-era1-20261221T050000Z.snapshot.blobs", false},
        {"brood-aa-era1-20261221T070000Z.snapshot", false},
        {"brood-aa-era1-20261221T070000Z.snapshot.blobs", false},
        {"brood-aa-era1-20261221T080000Z.snapshot", true},
        {"brood-aa-era1-20261221T080000Z.snapshot.blobs", true},
        {"brood-aa-era10-20261221T090000Z.snapshot", true},
        {"brood-bb-era1-20261221T050000Z.snapshot.part-abcdef", true},
        {"brood-bb-era1-20261221T050000Z.snapshot.blobs", true},
        {"brood-bb-era1-20261221T060000Z.snapshot", true},
        {"brood-manual.snapshot", true},
    };
    struct backup_survey found;
    for (size_t i = 0; i < G_N_ELEMENTS(files); i++) {
        g_autofree char *path = g_build_filename(folder, files[i].name, NULL);
        if (g_str_has_suffix(path, ".blobs")) ck_assert_int_eq(g_mkdir(path, 0700), 0);
        else ck_assert(g_file_set_contents(path, "", 0, NULL));
        ck_assert_int_eq(utime(path, &(struct utimbuf){0}), 0);
    }
    ck_assert(backups_survey(folder, OWNER, &found, NULL));
    ck_assert_uint_eq(found.newest_ms, AT_MS);
    ck_assert_uint_eq(found.foreign, 2);
    ck_assert_str_eq(found.newest_foreign, "brood-aa-era10-20261221T090000Z.snapshot");
    ck_assert(backups_prune(folder, OWNER, AT_MS, 1, NULL));
    for (size_t i = 0; i < G_N_ELEMENTS(files); i++) {
        g_autofree char *path = g_build_filename(folder, files[i].name, NULL);
        ck_assert_msg((g_remove(path) == 0) == files[i].stays, "%s", files[i].name);
    }
    ck_assert_int_eq(g_rmdir(folder), 0);
}
END_TEST

/* Else the copies would go to the disk below, while theirs is not mounted. */
START_TEST(a_folder_that_is_missing_is_not_made)
{
    g_autoptr(GError) error = NULL;
    struct backup_survey found;
    ck_assert_int_eq(g_rmdir(folder), 0);
    ck_assert(!backups_survey(folder, OWNER, &found, &error));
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
    tcase_add_test(tests, the_oldest_backups_give_way_but_not_the_newest_complete_one);
    tcase_add_test(tests, pruning_removes_only_the_owners_backups_blobs_and_leftovers);
    tcase_add_test(tests, a_folder_that_is_missing_is_not_made);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
