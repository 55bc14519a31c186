#include "lib/base/files/new_file.h"
#include "tests/unit/lib/base/suites.h"
#include <glib.h>
#include <sys/stat.h>
#include <unistd.h>

static void ck_content(const char *path, const char *expected)
{
    g_autofree char *text = NULL;
    ck_assert(g_file_get_contents(path, &text, NULL, NULL));
    ck_assert_str_eq(text, expected);
}

START_TEST(the_old_content_stays_until_the_new_is_kept)
{
    g_autofree char *folder = g_dir_make_tmp("brood-XXXXXX", NULL);
    g_autofree char *path = g_build_filename(folder, "file", NULL);
    ck_assert(new_file_replace(path, "old", 3, NULL));
    for (int keep = 0; keep <= 1; keep++) {
        struct new_file *file = new_file_open(path, NULL);
        ck_assert(new_file_write(file, "new", 3, NULL));
        ck_content(path, "old");
        if (keep) ck_assert(new_file_keep(file, NULL));
        else new_file_drop(file);
    }
    ck_content(path, "new");
    struct stat status;
    ck_assert_int_eq(stat(path, &status), 0);
    ck_assert_uint_eq(status.st_mode & 0777, 0600);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(rmdir(folder), 0); /* no temporary file is left */
}
END_TEST

START_TEST(an_error_names_the_file_and_the_cause)
{
    g_autoptr(GError) error = NULL;
    ck_assert(!new_file_replace("/dev/null/file", "", 0, &error));
    ck_assert(g_str_has_suffix(error->message, g_strerror(ENOTDIR)));
    ck_assert_str_eq(error->message, "cannot write '/dev/null/file': Not a directory");
}
END_TEST

TCase *new_file_tests(void)
{
    TCase *tests = tcase_create("new_file");
    tcase_add_test(tests, the_old_content_stays_until_the_new_is_kept);
    tcase_add_test(tests, an_error_names_the_file_and_the_cause);
    return tests;
}
