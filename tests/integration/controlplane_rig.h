/* controlplane_rig.h — a whole control plane of one server in a thread of the test, with real
 * files; and calls of it from others. */
#ifndef BROOD_TESTS_CONTROLPLANE_RIG_H
#define BROOD_TESTS_CONTROLPLANE_RIG_H

#include "controlplane/controlplane.h"
#include "controlplane/server/server.h"
#include <check.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

struct world {
    char *data_dir, *raft;
    struct server_options options;
    size_t members; /* that it starts with; itself is the one with its id, 1 or 2 */
    const char
        *other; /* the Raft address of the other of those two; NULL: one where nobody listens */
    pthread_t thread;
    sem_t opened;
    struct controlplane *plane;
    int exit_code;
    char *refusal; /* why it could not be opened; NULL: it was */

    pthread_rwlock_t
        gate; /* held for reading while calling; closed once the server goes away, as http is */
    bool closed;
    atomic_uint changes; /* notices that a subscriber got */
};

/* A new temporary directory and a free port. */
void world_make(struct world *world);
/* Opens, starts and runs the server in a thread, and waits until it leads with its cluster named,
 * unless `members` is not 1. */
void world_start(struct world *world);
/* As an operator stops it; waits. The exit code is checked to be 0. */
void world_stop(struct world *world);
/* Removes the directory. */
void world_remove(struct world *world);

/* One call, which must be answered exactly once. */
struct call {
    struct operation operation;
    struct world *world;
    sem_t answered;
    atomic_uint answers;
};
void call_open(struct call *call, struct world *world);
/* False when the server has gone: nothing was called. The command is taken over. */
bool call_propose(struct call *call, Brood__Command *command);
bool call_barrier(struct call *call);
bool call_renew(struct call *call, const char *node, uint64_t session);
/* Waits, for 20 seconds at most, and returns how it went. */
enum fault_code call_wait(struct call *call);
/* Checks that there was one answer, and frees the result. */
void call_close(struct call *call);

/* A call from beginning to end. */
enum fault_code propose(struct world *world, Brood__Command *command);
/* The same with its result, for apply_result_clear. */
struct apply_result propose_for(struct world *world, Brood__Command *command);
bool has_child(struct world *world, const char *name);

/* Threads that write children of their own, one after the other, until they are refused, or the
 * server has gone. */
#define WRITERS 8
#define WRITES_MAX 4096
struct writer {
    struct world *world;
    pthread_t thread;
    unsigned number;
    atomic_size_t count;
    enum fault_code codes[WRITES_MAX];
    uint64_t indexes[WRITES_MAX];
    size_t writes_max;
    int acknowledge; /* a pipe to name acknowledged children on; -1: none */
};
/* Numbered from `first` on, so that later ones have names of their own; for g_free. */
struct writer *start_writers(struct world *world, unsigned first, size_t writes_max,
                             int acknowledge);
void join_writers(struct writer *writers);
/* Everything that was acknowledged is in the state. */
void check_remembered(const struct writer *writers);

/* Of test_controlplane_ends.c. */
void add_ends(Suite *suite);

#endif
