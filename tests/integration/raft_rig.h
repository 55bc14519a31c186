/* raft_rig.h — three raft nodes, each a process of its own with real files, on loopback.
 *
 * Every member writes children while it leads, and says on a pipe which of them were acknowledged,
 * and how it is. SIGUSR1 ends its writing, SIGUSR2 lets it hand leadership over (to
 * the id in DIRECTORY/heir, if there is that file), SIGTERM ends it:
 * it then leaves its state in DIRECTORY/dump. */
#ifndef BROOD_TESTS_INTEGRATION_RAFT_RIG_H
#define BROOD_TESTS_INTEGRATION_RAFT_RIG_H

#include "controlplane/consensus/raft_node.h"
#include "tests/integration/peer_files.h"

#include <check.h>
#include <sys/types.h>

#define MEMBERS 3
#define BATCH 8
/* By what the members know each other. */
enum rig_mode { RIG_OPEN, RIG_TLS, RIG_MODES };
#define RECOVERED_STATUS 75 /* a member whose disk works again */

struct cluster;
/* Runs server `i` in this process, which it ends. */
[[noreturn]] void member_run(const struct cluster *cluster, size_t i);
/* An entry that puts the child w-PROPOSER-SEQUENCE. */
uint8_t *put_entry(uint64_t proposer, uint64_t sequence, size_t *size);
/* The signals that steer a member wait until it can take them (SIG_BLOCK, SIG_UNBLOCK). */
void mask_signals(int how);

struct cluster {
    char *directory;
    char *directories[MEMBERS];
    char addresses[MEMBERS][64];
    struct raft_node_member members[MEMBERS];
    struct peer_files peers[MEMBERS];
    unsigned snapshot_threshold; /* of entries; these two may be set before they are started */
    unsigned election_timeout_ms;
    pid_t pids[MEMBERS]; /* 0: it was killed */
    int roles[MEMBERS];  /* what they said last */
    bool quiet[MEMBERS]; /* nothing that they have written is under way */
    uint64_t indexes[MEMBERS], terms[MEMBERS];
    char *failures[MEMBERS]; /* why; NULL: none */
    int pipe[2];
    GString *unread;
    GHashTable *acknowledged; /* names of children */
};

struct cluster *cluster_new(enum rig_mode mode);
struct cluster *cluster_new_started(enum rig_mode mode);
void cluster_start_all(struct cluster *cluster);
/* Nobody writes any more. */
void cluster_silence(struct cluster *cluster);
void cluster_start(struct cluster *cluster, size_t i);
void cluster_kill(struct cluster *cluster, int i);
int cluster_leader(const struct cluster *cluster); /* -1: none is known */
/* Waits until one leads. */
int cluster_await_leader(struct cluster *cluster);
/* The leadership goes to server `heir`; -1: to whom the leader chooses. */
void cluster_hand_over(struct cluster *cluster, int heir);
/* Listens until `reached(cluster)` is true; fails the test after TEST_TIMEOUT_MS. */
void cluster_await(struct cluster *cluster, bool (*reached)(struct cluster *cluster),
                   const char *what);
/* Listens for so long. */
void cluster_pass(struct cluster *cluster, int64_t ms);
void cluster_await_writes(struct cluster *cluster, guint more);
/* Waits for the end of a server that goes by itself, and listens meanwhile: servers whose words
 * nobody takes would stop. */
void cluster_await_end(struct cluster *cluster, int i, int *status);
/* Lets the members end by themselves, and compares what they leave with what they acknowledged. */
void cluster_end(struct cluster *cluster);
void cluster_free(struct cluster *cluster);

/* Damaged files, and the last resort: test_raft_node_damage.c. */
TCase *damage_tests(void);

#endif
