/* test_raft_node_strangers.c — three servers that work, while strangers talk to their Raft ports.
 */
#include "controlplane/peers/peer_hello.h"
#include "tests/integration/raft_rig.h"
#include "tests/lib/cases.h"
#include "tests/lib/timeout.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#define RANDOM_SIZE (1024 * 1024)
#define GROWTH_KIB (16 * 1024)
#define STOPPED_S 17
#define STRANGE_TERM (UINT64_C(1) << 40)

#ifdef __SANITIZE_ADDRESS__
/* It keeps what is freed, as far as it is let: memory is evaluated here. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "quarantine_size_mb=1:thread_local_quarantine_size_kb=16";
}
#endif

static int dial(const char *address)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct timeval limit = {.tv_sec = TEST_TIMEOUT_MS / 1000};
    int file = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    to.sin_port = htons((uint16_t)atoi(strrchr(address, ':') + 1));
    ck_assert_int_eq(connect(file, (struct sockaddr *)&to, sizeof to), 0);
    setsockopt(file, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(file, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    return file;
}

/* Says it, and nothing more; then waits to be hung up on. */
static void tell(const char *address, const uint8_t *bytes, size_t size)
{
    uint8_t heard[4096];
    int file = dial(address);
    ssize_t count = 1;
    while (size > 0 && count > 0) {
        count = send(file, bytes, size, MSG_NOSIGNAL);
        if (count > 0) {
            bytes += count;
            size -= (size_t)count;
        }
    }
    shutdown(file, SHUT_WR);
    do {
        count = recv(file, heard, sizeof heard, 0);
    } while (count > 0);
    ck_assert_msg(count == 0 || errno == ECONNRESET, "not hung up on: %s", g_strerror(errno));
    close(file);
}

static void put(GByteArray *bytes, uint64_t number)
{
    uint64_t little = GUINT64_TO_LE(number);
    g_byte_array_append(bytes, (const uint8_t *)&little, 8);
}

/* What libraft's own transport believes: an id, an address, and a vote for a term far ahead. */
static void put_vote(GByteArray *bytes)
{
    static const uint64_t vote[] = {3, 40, STRANGE_TERM, 2, STRANGE_TERM, 1 << 20, 1};
    for (size_t i = 0; i < G_N_ELEMENTS(vote); i++)
        put(bytes, vote[i]);
}

static void put_stock_handshake(GByteArray *bytes)
{
    static const char address[16] = "127.0.0.1:9";
    put(bytes, 1);
    put(bytes, 2);
    put(bytes, sizeof address);
    g_byte_array_append(bytes, (const uint8_t *)address, sizeof address);
}

static void put_hello(GByteArray *bytes, const struct cluster *rig, const char *cluster,
                      uint64_t to)
{
    struct peer_hello hello = {.from = to % MEMBERS + 1, .to = to};
    uint8_t encoded[PEER_HELLO_SIZE];
    peer_cluster_digest(cluster, hello.cluster);
    g_strlcpy(hello.address, rig->addresses[hello.from - 1], sizeof hello.address);
    peer_hello_encode(&hello, encoded);
    g_byte_array_append(bytes, encoded, sizeof encoded);
}

static void put_random(GByteArray *bytes, GRand *random)
{
    for (int i = 0; i < RANDOM_SIZE / 4; i++) {
        guint32 number = g_rand_int(random);
        g_byte_array_append(bytes, (const uint8_t *)&number, sizeof number);
    }
}

static void annoy(const struct cluster *rig, uint64_t id, GRand *random)
{
    /* The last kind poses as a member, which only a secured server can detect. */
    int kinds = rig->peers[0].certificate_file != NULL ? 7 : 6;
    for (int kind = 0; kind < kinds; kind++) {
        g_autoptr(GByteArray) bytes = g_byte_array_new();
        switch (kind) {
        case 0: put_stock_handshake(bytes), put_vote(bytes); break;
        case 1: put_vote(bytes); break;
        case 2: put_hello(bytes, rig, "another", id), put_vote(bytes); break;
        case 3: put_hello(bytes, rig, "rig", id), g_byte_array_set_size(bytes, 100); break;
        case 4: put_vote(bytes), put_hello(bytes, rig, "rig", id); break;
        case 5: put_random(bytes, random); break;
        default: put_hello(bytes, rig, "rig", id), put_vote(bytes); break;
        }
        tell(rig->addresses[id - 1], bytes->data, bytes->len);
    }
}

static size_t memory_kib(pid_t pid)
{
    g_autofree char *path = g_strdup_printf("/proc/%d/status", (int)pid);
    g_autofree char *text = NULL;
    ck_assert(g_file_get_contents(path, &text, NULL, NULL));
    return (size_t)g_ascii_strtoull(strstr(text, "VmRSS:") + 6, NULL, 10);
}

START_TEST(strangers_move_no_term_and_take_no_memory)
{
    struct cluster *cluster = cluster_new_started((enum rig_mode)_i);
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i + 1);
    size_t before[MEMBERS];
    cluster_await_writes(cluster, 100);
    cluster_silence(cluster); /* writes would take memory */
    cluster_await_writes(cluster, 0);
    for (int i = 0; i < MEMBERS; i++)
        before[i] = memory_kib(cluster->pids[i]);
    for (int round = 0; round < 3; round++)
        for (size_t i = 0; i < MEMBERS; i++)
            annoy(cluster, i + 1, random);
    for (int i = 0; i < MEMBERS; i++)
        ck_assert_uint_lt(memory_kib(cluster->pids[i]), before[i] + GROWTH_KIB);
    cluster_end(cluster);             /* they live, and agree */
    for (int i = 0; i < MEMBERS; i++) /* an election of their own moves it by one */
        ck_assert_uint_lt(cluster->terms[i], STRANGE_TERM);
    cluster_free(cluster);
}
END_TEST

static size_t least(const size_t *kib, int count)
{
    size_t found = kib[0];
    for (int i = 1; i < count; i++)
        found = MIN(found, kib[i]);
    return found;
}

/* The kernel gives a peer up after three to six seconds in which it takes nothing, once its buffers
 * are full; until then the memory may grow. Afterwards it goes up and down with each attempt to
 * connect, which lasts for three: so the least of four seconds counts. */
static bool stays_flat(struct cluster *cluster, int i)
{
    size_t kib[STOPPED_S];
    for (int second = 0; second < STOPPED_S; second++) {
        cluster_pass(cluster, 1000);
        kib[second] = memory_kib(cluster->pids[i]);
        if (second >= 7 && least(kib + second - 3, 4) < least(kib + second - 7, 4) + 2048)
            return true;
    }
    return false;
}

/* Until it has applied what only this leader can have sent. */
static void await_follower(struct cluster *cluster, int follower, int leader)
{
    cluster_await_writes(cluster, 50);
    for (uint64_t index = cluster->indexes[leader]; cluster->indexes[follower] <= index;)
        cluster_pass(cluster, 20);
}

/* Two have led, and so are connected with everybody; the other one is stopped, and the leadership
 * changes once more. A new leader does not know what the stopped one has, and libraft queues for it
 * all that it may lack, again with each heartbeat: here some 10 MiB a second. */
START_TEST(a_stopped_peer_takes_no_memory_of_the_leader)
{
    struct cluster *cluster = cluster_new((enum rig_mode)_i);
    cluster->snapshot_threshold = 1000000; /* what has gone into one is not queued */
    cluster->election_timeout_ms = 3000;   /* one that leads leads on, on a busy machine too */
    cluster_start_all(cluster);
    cluster_hand_over(cluster, 2);
    await_follower(cluster, 0, 2);
    cluster_hand_over(cluster, 1);
    kill(cluster->pids[0], SIGSTOP);
    cluster_await_writes(cluster, 50);
    cluster_hand_over(cluster, 2);
    cluster_await_writes(cluster, 4000);
    cluster_silence(cluster);
    ck_assert_msg(stays_flat(cluster, 2), "its memory grows and grows");
    ck_assert_int_eq(cluster_leader(cluster), 2);
    for (int i = 0; i < MEMBERS; i++)
        cluster_kill(cluster, i);
    cluster_free(cluster);
}
END_TEST

/* guard_removed selects test cases by the name of their hazard. */
static TCase *case_of(const char *name, const TTest *test, enum rig_mode mode)
{
    TCase *tests = tcase_create(name);
    tcase_set_timeout(tests, 120);
    tcase_add_loop_test(tests, test, (int)mode, (int)mode + 1);
    return tests;
}

static TCase *stopped_peer(void)
{
    return case_of("H8", a_stopped_peer_takes_no_memory_of_the_leader, RIG_OPEN);
}

static TCase *stopped_tls_peer(void)
{
    return case_of("H8", a_stopped_peer_takes_no_memory_of_the_leader, RIG_TLS);
}

static TCase *strangers(void)
{
    return case_of("H9", strangers_move_no_term_and_take_no_memory, RIG_OPEN);
}

static TCase *tls_strangers(void)
{
    return case_of("TLS", strangers_move_no_term_and_take_no_memory, RIG_TLS);
}

int main(void)
{
    TCase *(*const cases[])(void) = {stopped_peer, stopped_tls_peer, strangers, tls_strangers};
    return cases_run("raft_node_strangers", cases, G_N_ELEMENTS(cases));
}
