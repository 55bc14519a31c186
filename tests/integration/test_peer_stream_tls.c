/* test_peer_stream_tls.c — certificates, and the pump behind them. */
#include "tests/integration/peer_rig.h"

#include <string.h>

START_TEST(servers_with_valid_certificates_connect)
{
    certify(&one, "server-1.brood", "one");
    certify(&two, NULL, "server-2.brood");
    open_both();
    connect_to(&two, 1, &one);
    expect_meeting();
    ck_assert_str_eq(said->str, "");
}
END_TEST

START_TEST(a_certificate_serves_one_id)
{
    static const char *const names[] = {"server-3.brood", "*.brood", "server-2.agent.brood",
                                        "server-2.brood.client.brood"};
    certify(&one, "server-1.brood", "server-2.brood"); /* the common name counts only alone */
    certify(&two, names[_i], "server-2.brood");
    open_both();
    connect_to(&two, 1, &one);
    expect_refusal("is not for its id");
}
END_TEST

START_TEST(the_dialled_server_must_have_the_certificate_of_its_id)
{
    certify(&one, "server-3.brood", "server-1.brood");
    certify(&two, "server-2.brood", "two");
    open_both();
    connect_to(&two, 1, &one);
    expect_refusal("is not for its id");
}
END_TEST

static const char *wanted_text;
static bool both_told(void)
{
    const char *first = strstr(said->str, wanted_text);
    return first != NULL && strstr(first + 1, wanted_text) != NULL &&
           strstr(said->str, "refused: the peer ") != NULL &&
           strstr(said->str, "refused: this server ") != NULL;
}

static void expect_both_told(const char *text)
{
    wanted_text = text;
    expect_refusal(text);
    turn_until(both_told);
}

START_TEST(a_certificate_from_another_ca_is_rejected)
{
    struct peer_authority *other = peer_authority_new(directory, "other");
    certify(&one, "server-1.brood", "one");
    certify(&two, "server-2.brood", "two");
    peer_files_clear(&two.options);
    peer_files_certify(&two.options, directory, other, "server-2.brood", "two");
    open_both();
    connect_to(&two, 1, &one);
    expect_refusal("refused: the peer has a certificate that is not signed by a CA");
    peer_authority_free(other);
}
END_TEST

START_TEST(a_tls_server_and_a_plaintext_server_do_not_connect)
{
    certify(_i == 0 ? &one : &two, _i == 0 ? "server-1.brood" : "server-2.brood", "x");
    open_both();
    connect_to(&two, 1, &one);
    expect_both_told("different TLS setting than the server at the other end");
}
END_TEST

/* The one that is dialled shows its certificate first; it is told why that was not enough. */
START_TEST(both_peers_log_why_a_certificate_was_rejected)
{
    certify(&one, "server-3.brood", "one");
    certify(&two, "server-2.brood", "two");
    open_both();
    connect_to(&two, 1, &one);
    expect_both_told("is not for its id");
}
END_TEST

START_TEST(an_error_about_invalid_tls_files_names_the_file)
{
    g_autoptr(GError) error = NULL;
    certify(&one, "server-1.brood", "one");
    certify(&two, "server-2.brood", "two");
    struct peer_files mixed = one.options;
    mixed.key_file = two.options.key_file;
    ck_assert(!peer_files_open(&mixed, &one.opened, &error));
    ck_assert_ptr_nonnull(strstr(error->message, mixed.key_file));
    g_clear_error(&error);
    mixed = one.options;
    mixed.authority_file = one.options.key_file;
    ck_assert(!peer_files_open(&mixed, &one.opened, &error));
    ck_assert_ptr_nonnull(strstr(error->message, mixed.authority_file));
}
END_TEST

START_TEST(a_malformed_message_never_reaches_libraft)
{
    static const uint8_t wrong[16] = {99, 0, 0, 0, 0, 0, 0, 0, 8}; /* an unknown message type */
    uv_write_t write;
    certify(&one, "server-1.brood", "one");
    certify(&two, "server-2.brood", "two");
    open_both();
    connect_to(&two, 1, &one);
    expect_meeting();
    received = 0;
    watch_end();
    uv_buf_t buffer = uv_buf_init((char *)wrong, sizeof wrong);
    uv_write(&write, two.out, &buffer, 1, NULL);
    turn_until(ended);
    ck_assert_uint_eq(received, 0);
    ck_assert_ptr_nonnull(strstr(said->str, "invalid Raft message"));
    g_checksum_free(received_sum);
}
END_TEST

static int failed_write;
static void on_write(uv_write_t *write, int status)
{
    (void)write;
    if (status != 0) failed_write = status;
}

static bool write_failed(void)
{
    return failed_write != 0;
}

START_TEST(a_peer_that_stops_reading_is_disconnected)
{
    uv_write_t write;
    g_autofree char *much = g_malloc0(16 * 1024 * 1024);
    certify(&one, "server-1.brood", "one");
    certify(&two, "server-2.brood", "two");
    open_both();
    connect_to(&two, 1, &one);
    expect_meeting();
    failed_write = 0;
    uv_buf_t buffer = uv_buf_init(much, 16 * 1024 * 1024);
    for (size_t i = 0; i < buffer.len; i += sizeof heartbeat)
        memcpy(much + i, heartbeat, sizeof heartbeat);
    uv_write(&write, two.out, &buffer, 1, on_write); /* and nobody reads one.in */
    turn_until(write_failed);                        /* by the kernel's clock or by the pump's */
}
END_TEST

START_TEST(a_peer_that_connects_again_and_again_loses_its_oldest_connection)
{
    uv_stream_t *outs[PEER_PUMPS_OF_ONE_MAX], *ins[PEER_PUMPS_OF_ONE_MAX];
    certify(&one, "server-1.brood", "one");
    certify(&two, "server-2.brood", "two");
    open_both();
    for (int i = 0; i < PEER_PUMPS_OF_ONE_MAX; i++) {
        two.answers = one.ins = 0;
        connect_to(&two, 1, &one);
        turn_until(met);
        if (i == 0) watch_end();
        outs[i] = two.out;
        ins[i] = one.in;
    }
    ck_assert(!in_ended);
    two.answers = one.ins = 0;
    connect_to(&two, 1, &one);
    turn_until(met);
    turn_until(ended);
    for (int i = 0; i < PEER_PUMPS_OF_ONE_MAX; i++) {
        drop(&outs[i]);
        drop(&ins[i]);
    }
    g_checksum_free(received_sum);
    pass_messages(10);
}
END_TEST

TCase *peer_tls_tests(void)
{
    TCase *tls = tcase_create("TLS");
    tcase_set_timeout(tls, 60);
    tcase_add_checked_fixture(tls, peer_set_up, peer_tear_down_tls);
    tcase_add_test(tls, servers_with_valid_certificates_connect);
    tcase_add_loop_test(tls, a_certificate_serves_one_id, 0, 4);
    tcase_add_test(tls, the_dialled_server_must_have_the_certificate_of_its_id);
    tcase_add_test(tls, a_certificate_from_another_ca_is_rejected);
    tcase_add_loop_test(tls, a_tls_server_and_a_plaintext_server_do_not_connect, 0, 2);
    tcase_add_test(tls, both_peers_log_why_a_certificate_was_rejected);
    tcase_add_test(tls, an_error_about_invalid_tls_files_names_the_file);
    tcase_add_test(tls, a_malformed_message_never_reaches_libraft);
    tcase_add_test(tls, a_peer_that_stops_reading_is_disconnected);
    tcase_add_test(tls, a_peer_that_connects_again_and_again_loses_its_oldest_connection);
    return tls;
}
