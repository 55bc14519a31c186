/* test_peer_stream_renewal.c — certificates that are replaced while the servers run. */
#include "tests/integration/peer_rig.h"
#include "tests/lib/timeout.h"

#include <glib/gstdio.h>
#include <string.h>

static void meet_again(void)
{
    drop(&one.in);
    drop(&two.out);
    one.ins = two.answers = 0;
    connect_to(&two, 1, &one);
    turn_until(met);
}

/* Files that a slow disk has not given yet count from a later connection. */
static void meet_until_said(const char *text)
{
    uint64_t end_ns = uv_hrtime() + TEST_TIMEOUT_MS * UINT64_C(1000000);
    do {
        ck_assert_msg(uv_hrtime() < end_ns, "'%s' was not said, but: %s", text, said->str);
        meet_again();
    } while (strstr(said->str, text) == NULL);
}

/* Puts the files of `fresh` where `options` says that they are. */
static void replace_files(const struct peer_files *options, struct peer_files *fresh)
{
    ck_assert_int_eq(g_rename(fresh->certificate_file, options->certificate_file), 0);
    ck_assert_int_eq(g_rename(fresh->key_file, options->key_file), 0);
    peer_files_clear(fresh);
}

START_TEST(a_new_authority_and_its_certificates_count_from_the_next_connection)
{
    struct peer_authority *other = peer_authority_new(directory, "other");
    struct peer_files fresh = {0};
    certify(&one, "server-1.brood", "one");
    certify(&two, "server-2.brood", "two");
    open_both();
    connect_to(&two, 1, &one);
    expect_meeting();
    peer_files_certify(&fresh, directory, other, "server-1.brood", "one");
    replace_files(&one.options, &fresh);
    peer_files_certify(&fresh, directory, other, "server-2.brood", "two");
    replace_files(&two.options, &fresh);
    /* Half of it is there: what was good before is in force. */
    meet_until_said("the previous credentials stay in use");
    ck_assert_int_eq(g_rename(peer_authority_path(other), one.options.authority_file), 0);
    g_string_truncate(said, 0);
    meet_until_said("new credentials are in use");
    peer_authority_free(other);
}
END_TEST

START_TEST(files_that_are_cut_or_gone_leave_the_last_good_ones_in_force)
{
    certify(&one, "server-1.brood", "one");
    certify(&two, "server-2.brood", "two");
    const char *const files[] = {one.options.certificate_file, one.options.key_file,
                                 two.options.authority_file};
    open_both();
    connect_to(&two, 1, &one);
    expect_meeting();
    for (size_t i = 0; i < G_N_ELEMENTS(files); i++) {
        g_autofree char *text = NULL;
        gsize size;
        ck_assert(g_file_get_contents(files[i], &text, &size, NULL));
        ck_assert(g_file_set_contents(files[i], text, (gssize)size / 2, NULL));
        meet_until_said(files[i]);
        ck_assert_int_eq(g_remove(files[i]), 0);
        meet_again();
        ck_assert(g_file_set_contents(files[i], text, (gssize)size, NULL));
        g_string_truncate(said, 0);
        meet_until_said("are valid again");
    }
}
END_TEST

TCase *peer_renewal_tests(void)
{
    TCase *renewal = tcase_create("renewal");
    tcase_set_timeout(renewal, 60);
    tcase_add_checked_fixture(renewal, peer_set_up, peer_tear_down_tls);
    tcase_add_test(renewal, a_new_authority_and_its_certificates_count_from_the_next_connection);
    tcase_add_test(renewal, files_that_are_cut_or_gone_leave_the_last_good_ones_in_force);
    return renewal;
}
