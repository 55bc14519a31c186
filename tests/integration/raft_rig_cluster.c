/* raft_rig_cluster.c — the test's view of the members. */
#include "lib/base/files/folder.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/store/state.h"
#include "tests/integration/peer_files.h"
#include "tests/integration/raft_rig.h"
#include "tests/lib/ports.h"
#include "tests/lib/timeout.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

static void cluster_introduce(struct cluster *cluster, enum rig_mode mode)
{
    struct peer_authority *authority =
        mode == RIG_TLS ? peer_authority_new(cluster->directory, "authority") : NULL;
    for (size_t i = 0; i < MEMBERS; i++) {
        struct peer_files *peers = &cluster->peers[i];
        g_autofree char *name = g_strdup_printf("server-%zu.brood", i + 1);
        if (mode == RIG_TLS) peer_files_certify(peers, cluster->directory, authority, name, name);
        peers->cluster = "rig";
    }
    if (authority != NULL) peer_authority_free(authority);
}

struct cluster *cluster_new(enum rig_mode mode)
{
    struct cluster *cluster = g_new0(struct cluster, 1);
    cluster->directory = g_dir_make_tmp("brood-raft-XXXXXX", NULL);
    ck_assert_ptr_nonnull(cluster->directory);
    cluster->snapshot_threshold = 512;
    cluster->election_timeout_ms = 300;
    ck_assert_int_eq(pipe2(cluster->pipe, O_CLOEXEC), 0);
    cluster->unread = g_string_new(NULL);
    cluster->acknowledged = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    for (size_t i = 0; i < MEMBERS; i++) {
        g_autofree char *name = g_strdup_printf("server-%zu", i + 1);
        cluster->directories[i] = g_build_filename(cluster->directory, name, NULL);
        snprintf(cluster->addresses[i], sizeof cluster->addresses[i], "127.0.0.1:%u",
                 port_reserve());
        cluster->members[i].id = i + 1;
        cluster->members[i].raft = cluster->addresses[i];
    }
    cluster_introduce(cluster, mode);
    return cluster;
}

void cluster_start(struct cluster *cluster, size_t i)
{
    cluster->roles[i] = RAFT_NODE_FOLLOWER;
    cluster->indexes[i] = 0;
    g_clear_pointer(&cluster->failures[i], g_free);
    fflush(NULL);
    mask_signals(SIG_BLOCK);
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL); /* none outlives a test that fails */
        member_run(cluster, i);
    }
    cluster->pids[i] = pid;
    mask_signals(SIG_UNBLOCK);
}

void cluster_start_all(struct cluster *cluster)
{
    for (size_t i = 0; i < MEMBERS; i++)
        cluster_start(cluster, i);
}

struct cluster *cluster_new_started(enum rig_mode mode)
{
    struct cluster *cluster = cluster_new(mode);
    cluster_start_all(cluster);
    return cluster;
}

void cluster_silence(struct cluster *cluster)
{
    for (size_t i = 0; i < MEMBERS; i++)
        kill(cluster->pids[i], SIGUSR1);
}

static void cluster_hear(struct cluster *cluster, const char *line)
{
    uint64_t id, index, term;
    int pid, role, quiet, rest = 0;
    if (g_str_has_prefix(line, "ack ")) {
        g_hash_table_add(cluster->acknowledged, g_strdup(line + 4));
    } else if (sscanf(line, "status %" SCNu64 " %d %d %d %" SCNu64 " %" SCNu64, &id, &pid, &role,
                      &quiet, &index, &term) == 6) {
        if (pid != cluster->pids[id - 1]) return; /* of an earlier life */
        cluster->roles[id - 1] = role;
        cluster->quiet[id - 1] = quiet;
        cluster->indexes[id - 1] = index;
        cluster->terms[id - 1] = term;
    } else if (sscanf(line, "failed %" SCNu64 " %n", &id, &rest) == 1) {
        g_free(cluster->failures[id - 1]);
        cluster->failures[id - 1] = g_strdup(line + rest);
    }
}

static void cluster_listen(struct cluster *cluster, int limit_ms)
{
    struct pollfd ready = {.fd = cluster->pipe[0], .events = POLLIN};
    char bytes[65536];
    char *end;
    if (poll(&ready, 1, limit_ms) <= 0) return;
    ssize_t size = read(cluster->pipe[0], bytes, sizeof bytes);
    ck_assert_int_gt(size, 0);
    g_string_append_len(cluster->unread, bytes, size);
    while ((end = strchr(cluster->unread->str, '\n')) != NULL) {
        *end = '\0';
        cluster_hear(cluster, cluster->unread->str);
        g_string_erase(cluster->unread, 0, end - cluster->unread->str + 1);
    }
}

static int64_t now_ms(void)
{
    return g_get_monotonic_time() / 1000;
}

void cluster_pass(struct cluster *cluster, int64_t ms)
{
    int64_t end_ms = now_ms() + ms;
    while (now_ms() < end_ms)
        cluster_listen(cluster, 20);
}

void cluster_await(struct cluster *cluster, bool (*reached)(struct cluster *cluster),
                   const char *what)
{
    int64_t end_ms = now_ms() + TEST_TIMEOUT_MS;
    while (!reached(cluster)) {
        if (now_ms() > end_ms) {
            for (size_t i = 0; i < MEMBERS; i++) {
                int status = 0;
                waitpid(cluster->pids[i], &status, WNOHANG);
                fprintf(stderr, "server %zu: status %x role %d index %" PRIu64 " %s\n", i + 1,
                        (unsigned)status, cluster->roles[i], cluster->indexes[i],
                        cluster->failures[i] ? cluster->failures[i] : "");
            }
            ck_abort_msg("%s: not within %d ms", what, TEST_TIMEOUT_MS);
        }
        cluster_listen(cluster, 20);
    }
}

void cluster_await_end(struct cluster *cluster, int i, int *status)
{
    int64_t end_ms = now_ms() + TEST_TIMEOUT_MS;
    pid_t ended = 0;
    while ((ended = waitpid(cluster->pids[i], status, WNOHANG)) == 0) {
        ck_assert_msg(now_ms() < end_ms, "server %d has not ended", i + 1);
        cluster_listen(cluster, 20);
    }
    ck_assert_int_eq(ended, cluster->pids[i]);
}

static guint target;
static bool enough_acknowledged(struct cluster *cluster)
{
    return g_hash_table_size(cluster->acknowledged) >= target;
}

void cluster_await_writes(struct cluster *cluster, guint more)
{
    target = g_hash_table_size(cluster->acknowledged) + more;
    cluster_await(cluster, enough_acknowledged, "writes are acknowledged");
}

int cluster_leader(const struct cluster *cluster)
{
    for (int i = 0; i < MEMBERS; i++)
        if (cluster->pids[i] != 0 && cluster->roles[i] == RAFT_NODE_LEADER) return i;
    return -1;
}

static bool somebody_leads(struct cluster *cluster)
{
    return cluster_leader(cluster) >= 0;
}

int cluster_await_leader(struct cluster *cluster)
{
    cluster_await(cluster, somebody_leads, "somebody leads");
    return cluster_leader(cluster);
}

/* Asked again: a transfer fails when the heir lags behind for too long. */
void cluster_hand_over(struct cluster *cluster, int heir)
{
    int64_t end_ms = now_ms() + TEST_TIMEOUT_MS;
    int former = cluster_await_leader(cluster);
    for (int leader = former; heir >= 0 ? leader != heir : leader == former;) {
        g_autofree char *path = g_build_filename(cluster->directories[leader], "heir", NULL);
        g_autofree char *id = g_strdup_printf("%d", heir + 1);
        ck_assert_msg(now_ms() < end_ms, "server %d leads on", leader + 1);
        ck_assert(g_file_set_contents(path, id, -1, NULL));
        kill(cluster->pids[leader], SIGUSR2);
        for (int i = 0; i < 50 && cluster_leader(cluster) == leader; i++)
            cluster_pass(cluster, 20);
        leader = cluster_await_leader(cluster);
    }
}

void cluster_kill(struct cluster *cluster, int i)
{
    ck_assert_int_gt(cluster->pids[i], 0);
    kill(cluster->pids[i], SIGKILL);
    waitpid(cluster->pids[i], NULL, 0);
    cluster->pids[i] = 0;
    cluster->roles[i] = RAFT_NODE_FOLLOWER;
}

static bool all_alike(struct cluster *cluster)
{
    uint64_t index = cluster->indexes[0];
    for (size_t i = 0; i < MEMBERS; i++)
        if (!cluster->quiet[i] || cluster->indexes[i] != index) return false;
    return index >= g_hash_table_size(cluster->acknowledged) && cluster_leader(cluster) >= 0;
}

void cluster_end(struct cluster *cluster)
{
    g_autofree char *first = NULL;
    gsize first_size = 0;
    for (size_t i = 0; i < MEMBERS; i++) {
        kill(cluster->pids[i], SIGUSR1);
        cluster->indexes[i] = 0;
        cluster->quiet[i] = false;
    }
    cluster_pass(cluster, 300); /* what is on its way arrives */
    /* libraft sends a snapshot that got lost with its connection again after 30 s. */
    cluster_await(cluster, all_alike, "all states have the same index");
    for (size_t i = 0; i < MEMBERS; i++) {
        int status;
        g_autofree char *path = g_build_filename(cluster->directories[i], "dump", NULL);
        g_autofree char *bytes = NULL;
        gsize size = 0;
        kill(cluster->pids[i], SIGTERM);
        ck_assert_int_eq(waitpid(cluster->pids[i], &status, 0), cluster->pids[i]);
        ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == 0, "status %x", status);
        ck_assert(g_file_get_contents(path, &bytes, &size, NULL));
        if (first == NULL) {
            first = g_steal_pointer(&bytes);
            first_size = size;
        } else {
            ck_assert_uint_eq(size, first_size);
            ck_assert_int_eq(memcmp(bytes, first, size), 0);
        }
    }
    g_autoptr(GError) error = NULL;
    struct state *state = snapshot_restore((const uint8_t *)first, first_size, &error);
    ck_assert_msg(state != NULL, "%s", error ? error->message : "");
    GHashTableIter each;
    gpointer name;
    g_hash_table_iter_init(&each, cluster->acknowledged);
    while (g_hash_table_iter_next(&each, &name, NULL))
        ck_assert_msg(state_child(state, name) != NULL, "acknowledged and lost: %s", (char *)name);
    state_free(state);
}

void cluster_free(struct cluster *cluster)
{
    for (size_t i = 0; i < MEMBERS; i++) {
        g_free(cluster->directories[i]);
        g_free(cluster->failures[i]);
        peer_files_clear(&cluster->peers[i]);
    }
    folder_remove(cluster->directory, NULL);
    close(cluster->pipe[0]);
    close(cluster->pipe[1]);
    g_free(cluster->directory);
    g_string_free(cluster->unread, TRUE);
    g_hash_table_unref(cluster->acknowledged);
    g_free(cluster);
}
