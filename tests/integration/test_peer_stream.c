/* test_peer_stream.c — two servers meet, or do not. */
#include "tests/integration/peer_rig.h"

#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

START_TEST(open_servers_connect)
{
    open_both();
    one.known = two.address;
    connect_to(&two, 1, &one);
    expect_meeting();
    ck_assert_int_eq(one.in->type, UV_TCP); /* libraft has the sockets themselves */
    ck_assert_int_eq(two.out->type, UV_TCP);
    ck_assert_str_eq(said->str, "");
}
END_TEST

START_TEST(names_and_ipv6_are_dialled)
{
    open_end(&one, 1, "[::1]");
    open_end(&two, 2, "localhost");
    connect_to(&two, 1, &one);
    expect_meeting();
    drop(&one.in);
    drop(&two.out);
    for (one.answers = 0; one.out == NULL; one.answers = 0) { /* it may have tried ::1 */
        connect_to(&one, 2, &two);
        while (one.answers == 0)
            uv_run(&loop, UV_RUN_ONCE);
    }
    ck_assert_int_eq(one.status, 0);
}
END_TEST

START_TEST(an_open_server_listens_only_on_loopback)
{
    one.stream = peer_stream_open(&loop, "192.0.2.1:1", &one.opened, NULL, NULL);
    one.transport = peer_stream_transport(one.stream);
    one.transport->data = &one;
    ck_assert_int_eq(one.transport->listen(one.transport, NULL), RAFT_IOERR);
    ck_assert_ptr_nonnull(strstr(peer_stream_error(one.stream), "requires TLS or --insecure"));
}
END_TEST

START_TEST(a_peer_of_another_cluster_is_rejected)
{
    two.options.cluster = "theirs";
    open_both();
    connect_to(&two, 1, &one);
    expect_refusal("belongs to another cluster");
}
END_TEST

START_TEST(a_new_server_learns_the_cluster_id_from_its_first_peer)
{
    struct end third = {0};
    two.options.cluster = NULL;
    open_both();
    connect_to(&two, 1, &one);
    expect_meeting();
    drop(&one.in);
    drop(&two.out);
    third.options.cluster = "theirs";
    open_end(&third, 3, "127.0.0.1");
    two.answers = 0;
    connect_to(&two, 3, &third);
    turn_until(answered);
    ck_assert_int_eq(two.status, RAFT_NOCONNECTION);
    ck_assert_ptr_nonnull(strstr(said->str, "belongs to another cluster"));
    close_end(&third);
    while (!third.closed)
        uv_run(&loop, UV_RUN_ONCE);
    peer_stream_free(third.stream);
    peer_files_clear(&third.options);
}
END_TEST

START_TEST(a_server_of_another_id_is_refused)
{
    open_both();
    connect_to(&two, 3, &one);
    expect_refusal("expects a server with a different id");
}
END_TEST

START_TEST(a_servers_own_id_is_refused)
{
    open_end(&one, 1, "127.0.0.1");
    open_end(&two, 1, "127.0.0.1");
    connect_to(&two, 1, &one);
    expect_refusal("has the same id as the server at the other end");
}
END_TEST

START_TEST(an_address_that_the_cluster_does_not_know_is_refused)
{
    open_both();
    one.known = "10.0.0.9:4701";
    connect_to(&two, 1, &one);
    expect_refusal("advertises an address that differs");
}
END_TEST

START_TEST(closing_the_transport_cancels_pending_connects)
{
    open_both();
    connect_to(&two, 1, &one);
    close_end(&two);
    turn_until(answered);
    ck_assert_int_eq(two.status, RAFT_CANCELED);
    ck_assert_ptr_null(two.out);
}
END_TEST

START_TEST(a_failed_connect_is_reported_asynchronously)
{
    open_both();
    g_strlcpy(one.address, "127.0.0.1:1", sizeof one.address);
    connect_to(&two, 1, &one);
    turn_until(answered);
    ck_assert_int_eq(two.status, RAFT_NOCONNECTION);
    two.answers = 0;
    g_strlcpy(one.address, "no-such-host.invalid:1", sizeof one.address);
    connect_to(&two, 1, &one);
    turn_until(answered);
    ck_assert_int_eq(two.status, RAFT_NOCONNECTION);
    two.answers = 0;
    g_strlcpy(one.address, "not an address", sizeof one.address);
    connect_to(&two, 1, &one);
    turn_until(answered);
    ck_assert_int_eq(two.status, RAFT_NOCONNECTION);
}
END_TEST

/* A listener that takes nobody, whose queue is full: the kernel drops what calls. */
static int open_deaf(char *address, size_t size, int callers[static 4])
{
    struct sockaddr_in place = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t place_size = sizeof place;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&place, sizeof place), 0);
    ck_assert_int_eq(listen(listener, 0), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&place, &place_size), 0);
    for (size_t i = 0; i < 4; i++) {
        callers[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        (void)!connect(callers[i], (struct sockaddr *)&place, sizeof place);
    }
    g_snprintf(address, size, "127.0.0.1:%u", ntohs(place.sin_port));
    return listener;
}

START_TEST(an_unanswered_connect_times_out)
{
    int callers[4];
    open_both();
    int listener = open_deaf(one.address, sizeof one.address, callers);
    uint64_t begun_ns = uv_hrtime();
    connect_to(&two, 1, &one);
    turn_until(answered);
    ck_assert_int_eq(two.status, RAFT_NOCONNECTION);
    uint64_t took_ms = (uv_hrtime() - begun_ns) / 1000000;
    ck_assert_uint_ge(took_ms, PEER_DIAL_MS / 2); /* libuv counts from the turn's beginning */
    for (size_t i = 0; i < 4; i++)
        close(callers[i]);
    close(listener);
}
END_TEST

/* Whether the probe fails. The loop does not turn meanwhile, so the peer is as good as stalled. */
static bool probe(struct end *from, raft_id id)
{
    peer_stream_begin_probe(from->stream, id);
    g_usleep(200000); /* its time limit */
    return peer_stream_end_probe(from->stream);
}

START_TEST(a_probe_tells_a_stalled_peer_from_one_that_is_gone)
{
    open_both();
    ck_assert(!probe(&two, 1)); /* never reached: no verdict */
    connect_to(&two, 1, &one);
    expect_meeting();
    ck_assert(!probe(&two, 1));

    drop(&one.in); /* another meeting, by which time the probe has been accepted */
    drop(&two.out);
    two.answers = 0;
    connect_to(&two, 1, &one);
    expect_meeting();
    ck_assert_str_eq(said->str, "");

    close_end(&one);
    while (!one.closed)
        uv_run(&loop, UV_RUN_ONCE);
    ck_assert(probe(&two, 1));
    ck_assert(!peer_stream_end_probe(two.stream));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("peer_stream");
    TCase *servers = tcase_create("two servers");

    tcase_set_timeout(servers, 60);
    tcase_add_checked_fixture(servers, peer_set_up, peer_tear_down);
    tcase_add_test(servers, open_servers_connect);
    tcase_add_test(servers, names_and_ipv6_are_dialled);
    tcase_add_test(servers, an_open_server_listens_only_on_loopback);
    tcase_add_test(servers, a_peer_of_another_cluster_is_rejected);
    tcase_add_test(servers, a_new_server_learns_the_cluster_id_from_its_first_peer);
    tcase_add_test(servers, a_server_of_another_id_is_refused);
    tcase_add_test(servers, a_servers_own_id_is_refused);
    tcase_add_test(servers, an_address_that_the_cluster_does_not_know_is_refused);
    tcase_add_test(servers, closing_the_transport_cancels_pending_connects);
    tcase_add_test(servers, a_failed_connect_is_reported_asynchronously);
    tcase_add_test(servers, an_unanswered_connect_times_out);
    tcase_add_test(servers, a_probe_tells_a_stalled_peer_from_one_that_is_gone);
    suite_add_tcase(suite, servers);
    suite_add_tcase(suite, peer_tls_tests());
    suite_add_tcase(suite, peer_stranger_tests());
    suite_add_tcase(suite, peer_renewal_tests());
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
