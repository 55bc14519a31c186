/* test_peer_stream_strangers.c — who knocks, and is no server of this cluster. */
#include "controlplane/peers/peer_hello.h"
#include "tests/integration/peer_rig.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static int stranger_dial(const struct end *end)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int socket_file = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    address.sin_port = htons((uint16_t)atoi(strrchr(end->address, ':') + 1));
    ck_assert_int_eq(connect(socket_file, (struct sockaddr *)&address, sizeof address), 0);
    fcntl(socket_file, F_SETFL, O_NONBLOCK);
    return socket_file;
}

/* Turns the loop until the stranger has been hung up on; returns what it was told. */
static size_t stranger_hears(int socket_file, uint8_t *bytes, size_t size)
{
    size_t got = 0;
    uint64_t end_ms = uv_hrtime() / 1000000 + TEST_TIMEOUT_MS;
    for (;;) {
        ssize_t count = read(socket_file, bytes + got, size - got);
        if (count == 0 || (count < 0 && errno == ECONNRESET)) break;
        if (count > 0) got += (size_t)count;
        ck_assert_msg(uv_hrtime() / 1000000 < end_ms, "it was not hung up on");
        uv_run(&loop, UV_RUN_NOWAIT);
        usleep(1000);
    }
    close(socket_file);
    return got;
}

static void stranger_says(int socket_file, const uint8_t *bytes, size_t size)
{
    while (size > 0) {
        ssize_t count = write(socket_file, bytes, size);
        if (count < 0 && errno != EAGAIN) return; /* hung up on already */
        if (count > 0) {
            bytes += count;
            size -= (size_t)count;
        }
        uv_run(&loop, UV_RUN_NOWAIT);
    }
}

static void right_hello(uint8_t bytes[PEER_HELLO_SIZE])
{
    struct peer_hello hello = {.from = 2, .to = 1};
    peer_cluster_digest("ours", hello.cluster);
    g_strlcpy(hello.address, "127.0.0.1:4701", sizeof hello.address);
    peer_hello_encode(&hello, bytes);
}

static size_t memory_kib(void)
{
    g_autofree char *text = NULL;
    ck_assert(g_file_get_contents("/proc/self/status", &text, NULL, NULL));
    return (size_t)g_ascii_strtoull(strstr(text, "VmRSS:") + 6, NULL, 10);
}

START_TEST(a_connection_that_sends_random_bytes_is_closed)
{
    enum { SIZE = 1024 * 1024 };
    uint8_t heard[1024];
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i + 1);
    g_autofree uint8_t *bytes = g_malloc(SIZE);
    bool tls = _i == 1;
    uint8_t hello[PEER_HELLO_SIZE];
    right_hello(hello);
    if (tls) certify(&one, "server-1.brood", "one");
    open_end(&one, 1, "127.0.0.1");
    size_t before = memory_kib();
    for (int round = 0; round < 8; round++) {
        for (size_t i = 0; i < SIZE; i++)
            bytes[i] = (uint8_t)g_rand_int(random);
        /* An open server would accept the whole hello. */
        if (round % 2 == 1) memcpy(bytes, hello, tls ? sizeof hello : PEER_HEADER_SIZE);
        int file = stranger_dial(&one);
        stranger_says(file, bytes, SIZE);
        stranger_hears(file, heard, sizeof heard);
    }
    ck_assert_uint_eq(one.ins, 0);
    ck_assert_uint_lt(memory_kib(), before + 8 * 1024);
    ck_assert_uint_lt(said->len, 1000); /* told once */
}
END_TEST

START_TEST(a_connection_with_a_truncated_handshake_is_closed)
{
    uint8_t hello[PEER_HELLO_SIZE], heard[1024];
    open_end(&one, 1, "127.0.0.1");
    right_hello(hello);
    for (size_t size = 0; size < sizeof hello; size += 45) {
        int file = stranger_dial(&one);
        stranger_says(file, hello, size);
        shutdown(file, SHUT_WR);
        stranger_hears(file, heard, sizeof heard);
    }
    ck_assert_uint_eq(one.ins, 0);
    ck_assert_ptr_nonnull(strstr(said->str, "in the middle of a message"));
}
END_TEST

START_TEST(many_idle_connections_do_not_lock_out_a_peer)
{
    enum { CROWD = 100 };
    int files[CROWD];
    open_both();
    for (int i = 0; i < CROWD; i++) {
        files[i] = stranger_dial(&one);
        for (int turn = 0; turn < 3; turn++)
            uv_run(&loop, UV_RUN_NOWAIT);
    }
    connect_to(&two, 1, &one);
    expect_meeting();
    ck_assert_ptr_nonnull(strstr(said->str, "exceeds the limit on unauthenticated"));
    for (int i = 0; i < CROWD; i++) {
        uint8_t heard[16];
        ck_assert_uint_eq(stranger_hears(files[i], heard, sizeof heard), 0);
    }
}
END_TEST

TCase *peer_stranger_tests(void)
{
    TCase *strangers = tcase_create("strangers");
    tcase_set_timeout(strangers, 60);
    tcase_add_checked_fixture(strangers, peer_set_up, peer_tear_down_tls);
    tcase_add_loop_test(strangers, a_connection_that_sends_random_bytes_is_closed, 0, 2);
    tcase_add_test(strangers, a_connection_with_a_truncated_handshake_is_closed);
    tcase_add_test(strangers, many_idle_connections_do_not_lock_out_a_peer);
    return strangers;
}
