/* test_peer_credentials.c — the files by which servers know each other, and what is told of them.
 */
#include "controlplane/controlplane.h"
#include "lib/tls/peer_secret.h"

#include <check.h>
#include <glib/gstdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static void expect_secret(const char *path, const char *text, mode_t mode, const char *fault)
{
    g_autoptr(GError) error = NULL;
    ck_assert(g_file_set_contents(path, text, -1, NULL));
    ck_assert_int_eq(g_chmod(path, mode), 0);
    GPtrArray *credentials = peer_secrets_read(path, NULL, &error);
    if (fault == NULL) {
        ck_assert_ptr_nonnull(credentials);
        ck_assert_uint_eq(credentials->len, 1);
        ck_assert_uint_eq(g_bytes_get_size(credentials->pdata[0]), 32);
        g_ptr_array_unref(credentials);
    } else {
        ck_assert_ptr_null(credentials);
        ck_assert_msg(strstr(error->message, fault) != NULL, "%s", error->message);
        ck_assert_msg(strstr(error->message, path) != NULL, "%s", error->message);
    }
}

START_TEST(a_secret_file_must_be_private_and_of_valid_length)
{
    g_autofree char *directory = g_dir_make_tmp("brood-peer-XXXXXX", NULL);
    g_autofree char *path = g_build_filename(directory, "secret", NULL);
    g_autofree char *endless = g_strnfill(PEER_SECRET_MAX + 1, 'x');
    g_autoptr(GError) error = NULL;
    ck_assert_ptr_null(peer_secrets_read(path, NULL, &error));
    ck_assert_ptr_nonnull(strstr(error->message, path));
    expect_secret(path, "0123456789abcdef0123456789abcdef \r\n\n", 0600, NULL);
    expect_secret(path, "0123456789abcdef0123456789abcdef", 0640, NULL);
    expect_secret(path, "0123456789abcdef0123456789abcdef", 0604, "chmod");
    expect_secret(path, "0123456789abcdef0123456789abcde\n", 0600, "at least 32 bytes");
    expect_secret(path, "", 0600, "at least 32 bytes");
    expect_secret(path, endless, 0600, "must not exceed");
    unlink(path);
    rmdir(directory);
}
END_TEST

#define OLD "0123456789abcdef0123456789abcdef"
#define NEW "fedcba9876543210fedcba9876543210"

START_TEST(a_file_may_hold_several_secrets)
{
    static const char text[] = OLD "\r\n\n" NEW "9\n";
    g_autoptr(GError) error = NULL;
    g_autoptr(GPtrArray) secrets = peer_secrets_parse(text, sizeof text - 1, &error);
    ck_assert_ptr_nonnull(secrets);
    ck_assert_uint_eq(secrets->len, 2);
    ck_assert_uint_eq(g_bytes_get_size(secrets->pdata[0]), 32);
    ck_assert_uint_eq(g_bytes_get_size(secrets->pdata[1]), 33);
    ck_assert_ptr_null(peer_secrets_parse(OLD "\nshort\n", 39, &error)); /* cut, or a comment */
}
END_TEST

static void write_secret(const char *path, const char *text)
{
    ck_assert(g_file_set_contents_full(path, text, -1, G_FILE_SET_CONTENTS_CONSISTENT, 0600, NULL));
}

/* The file of one that runs: what is not whole is not taken in place of what is. */
START_TEST(a_secret_that_is_half_written_replaces_none)
{
    g_autofree char *directory = g_dir_make_tmp("brood-peer-XXXXXX", NULL);
    g_autofree char *path = g_build_filename(directory, "secret", NULL);
    g_autoptr(GError) error = NULL;
    write_secret(path, OLD);
    GPtrArray *first = peer_secrets_read(path, NULL, NULL);
    GPtrArray *same = peer_secrets_read(path, first, NULL);
    ck_assert_ptr_eq(first, same);
    write_secret(path, OLD "\n" NEW);
    ck_assert_ptr_null(peer_secrets_read(path, first, &error));
    ck_assert_ptr_nonnull(strstr(error->message, "may be incomplete"));
    write_secret(path, OLD "\n" NEW "\n");
    GPtrArray *second = peer_secrets_read(path, first, NULL);
    ck_assert_ptr_nonnull(second);
    ck_assert_ptr_ne(first, second);
    ck_assert_uint_eq(second->len, 2);
    g_ptr_array_unref(first);
    g_ptr_array_unref(same);
    g_ptr_array_unref(second);
    unlink(path);
    rmdir(directory);
}
END_TEST

/* So it is when only the certificate is renewed. */
START_TEST(a_secret_that_stays_needs_no_newline)
{
    g_autofree char *directory = g_dir_make_tmp("brood-peer-XXXXXX", NULL);
    g_autofree char *path = g_build_filename(directory, "secret", NULL);
    write_secret(path, OLD);
    GPtrArray *first = peer_secrets_read(path, NULL, NULL);
    write_secret(path, "\n" OLD); /* what was read is not what it was */
    GPtrArray *second = peer_secrets_read(path, first, NULL);
    ck_assert_ptr_nonnull(second);
    ck_assert_ptr_eq(first, second);
    g_ptr_array_unref(first);
    g_ptr_array_unref(second);
    unlink(path);
    rmdir(directory);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("peer_credentials");
    TCase *files = tcase_create("files");
    tcase_add_test(files, a_secret_file_must_be_private_and_of_valid_length);
    tcase_add_test(files, a_file_may_hold_several_secrets);
    tcase_add_test(files, a_secret_that_is_half_written_replaces_none);
    tcase_add_test(files, a_secret_that_stays_needs_no_newline);
    suite_add_tcase(suite, files);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
