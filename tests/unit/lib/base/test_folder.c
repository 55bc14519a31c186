#include "lib/base/files/folder.h"
#include "tests/unit/lib/base/suites.h"
#include <unistd.h>

START_TEST(removing_a_folder_does_not_follow_symlinks)
{
    g_autofree char *folder = g_dir_make_tmp("brood-XXXXXX", NULL);
    g_autofree char *inner = g_build_filename(folder, "a", "b", NULL);
    g_autofree char *kept = g_build_filename(folder, "kept", NULL);
    g_autofree char *link = g_build_filename(inner, "link", NULL);
    g_autofree char *top = g_build_filename(folder, "a", NULL);
    ck_assert_int_eq(g_mkdir_with_parents(inner, 0700), 0);
    ck_assert(g_file_set_contents(kept, "x", -1, NULL));
    ck_assert_int_eq(symlink(kept, link), 0);
    ck_assert(folder_remove(top, NULL));
    ck_assert(!g_file_test(top, G_FILE_TEST_EXISTS));
    ck_assert(g_file_test(kept, G_FILE_TEST_EXISTS));
    ck_assert(folder_remove(top, NULL)); /* it is no error that it is not there */
    ck_assert(folder_remove(folder, NULL));
}
END_TEST

START_TEST(a_failed_removal_names_the_path_and_the_cause)
{
    g_autoptr(GError) error = NULL;
    ck_assert(!folder_remove("/dev/null/below", &error));
    ck_assert_str_eq(error->message, "cannot remove '/dev/null/below': Not a directory");
}
END_TEST

TCase *folder_tests(void)
{
    TCase *tests = tcase_create("folder");
    tcase_add_test(tests, removing_a_folder_does_not_follow_symlinks);
    tcase_add_test(tests, a_failed_removal_names_the_path_and_the_cause);
    return tests;
}
