/* Only root can give files away, so these run only for root. */
#include "lib/base/files/folder.h"
#include "lib/base/files/ownership.h"
#include "tests/lib/skip.h"
#include "tests/unit/lib/base/suites.h"
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ATTRIBUTE "trusted.brood.owner"

static char *folder;

static void set_up(void)
{
    folder = g_dir_make_tmp("brood-XXXXXX", NULL);
    ck_assert_int_eq(chdir(folder), 0);
    ck_assert(mkdir("top", 0700) == 0 && mkdir("top/inner", 0755) == 0);
    ck_assert(g_file_set_contents("top/inner/file", "x", -1, NULL));
    ck_assert(g_file_set_contents("outside", "x", -1, NULL));
}

static void tear_down(void)
{
    folder_remove(folder, NULL);
    g_free(folder);
}

static unsigned owner(const char *path)
{
    struct stat status;
    ck_assert_int_eq(lstat(path, &status), 0);
    ck_assert_uint_eq(status.st_gid, status.st_uid);
    return status.st_uid;
}

/* To uid 0: it is taken back. */
static void give(const char *path, const char *holder, uint32_t uid)
{
    struct ownership wanted = {.takes_back = uid == 0, .uid = uid, .gid = uid};
    g_strlcpy(wanted.holder, holder, sizeof wanted.holder);
    int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ck_assert(ownership_change(directory, &wanted));
    ck_assert(!ownership_differs(directory, &wanted));
    close(directory);
}

START_TEST(links_lead_to_nothing_outside)
{
    ck_assert(symlink("../outside", "top/soft") == 0 && symlink("..", "top/up") == 0);
    ck_assert(link("outside", "top/hard") == 0 && link("top/inner/file", "top/twin") == 0);
    for (uint32_t uid = 1; uid <= 2; uid++) {
        give("top", "db", uid);
        ck_assert(owner("top") == uid && owner("top/inner") == uid && owner("top/soft") == uid);
        ck_assert_uint_eq(owner("top/twin"), uid);
        ck_assert(owner("outside") == 0 && owner(".") == 0);
    }
}
END_TEST

START_TEST(a_deep_tree_changes_its_owner)
{
    g_autoptr(GString) path = g_string_new("top");
    for (int depth = 0; depth < 300; depth++) {
        ck_assert_int_eq(mkdir(g_string_append(path, "/d")->str, 0755), 0);
        g_autofree char *sibling = g_strconcat(path->str, "2", NULL);
        ck_assert_int_eq(mkdir(sibling, 0755), 0);
    }
    give("top", "db", 1);
    for (; path->len > strlen("top"); g_string_truncate(path, path->len - 2)) {
        g_autofree char *sibling = g_strconcat(path->str, "2", NULL);
        ck_assert(owner(path->str) == 1 && owner(sibling) == 1);
    }
}
END_TEST

START_TEST(files_that_another_user_could_have_planted_keep_their_owner)
{
    ck_assert(mkdir("top/open", 0777) == 0 && chmod("top/open", 0777) == 0);
    ck_assert(g_file_set_contents("top/open/planted", "x", -1, NULL));
    give("top", "db", 1);
    ck_assert_int_eq(rename("outside", "top/inner/moved"), 0);
    give("top", "db", 2);
    ck_assert_uint_eq(owner("top/inner/file"), 2);
    ck_assert(owner("top/open/planted") == 0 && owner("top/inner/moved") == 0);
}
END_TEST

START_TEST(ownership_is_reverted_only_for_the_same_holder)
{
    ck_assert_int_eq(chown("top", 5, 5), 0); /* by the program itself */
    give("top", "db", 0);
    ck_assert_uint_eq(owner("top"), 5);
    ck_assert_int_eq(chown("top", 0, 0), 0);
    give("top", "db", 1);
    give("top", "backup", 0);
    ck_assert_uint_eq(owner("top/inner/file"), 1);
    give("top", "db", 0);
    ck_assert(owner("top") == 0 && owner("top/inner/file") == 0);
}
END_TEST

START_TEST(the_directory_of_another_holder_is_left_alone)
{
    give("top/inner", "other", 1);
    give("top", "db", 2);
    ck_assert(owner("top") == 2 && owner("top/inner") == 1 && owner("top/inner/file") == 1);
}
END_TEST

START_TEST(an_interrupted_change_can_be_reversed)
{
    give("top", "db", 1);
    ck_assert_int_eq(setxattr("top", ATTRIBUTE, "db 2 2 begun", 12, 0), 0);
    ck_assert_int_eq(chown("top/inner/file", 2, 2), 0);
    give("top", "db", 1);
    ck_assert(owner("top") == 1 && owner("top/inner/file") == 1);
}
END_TEST

TCase *ownership_tests(void)
{
    TCase *tests = tcase_create("ownership");
    g_autofree char *probe = g_dir_make_tmp("brood-XXXXXX", NULL);
    bool has_attributes = setxattr(probe, ATTRIBUTE, "", 0, 0) == 0;
    bool may_give = geteuid() == 0 && chown(probe, 5, 5) == 0;
    rmdir(probe);
    if (!may_give) {
        REPORT_SKIP("changing owners needs root");
        return tests;
    }
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, links_lead_to_nothing_outside);
    tcase_add_test(tests, a_deep_tree_changes_its_owner);
    tcase_add_test(tests, files_that_another_user_could_have_planted_keep_their_owner);
    if (!has_attributes) {
        REPORT_SKIP("needs trusted extended attributes");
        return tests;
    }
    tcase_add_test(tests, ownership_is_reverted_only_for_the_same_holder);
    tcase_add_test(tests, the_directory_of_another_holder_is_left_alone);
    tcase_add_test(tests, an_interrupted_change_can_be_reversed);
    return tests;
}
