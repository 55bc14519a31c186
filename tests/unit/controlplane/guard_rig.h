/* guard_rig.h — a cluster on libraft's fixture (virtual time, virtual disks and network), guarded,
 * with disks and messages that a test can hold back or let fail below the guard.
 *
 * Every test of a hazard asserts that no harm is done. What it is worth shows when the guard is
 * taken out: it must fail then (tests/integration/test_guard_removed.py). */
#ifndef BROOD_TESTS_UNIT_CONTROLPLANE_GUARD_RIG_H
#define BROOD_TESTS_UNIT_CONTROLPLANE_GUARD_RIG_H

#include "controlplane/consensus/raft_guard.h"

#include <check.h>
#include <raft/fixture.h>
#include <stdint.h>

#define SERVERS_MAX 5
#define VALUES_MAX 2048

/* The state machine: the values in the order in which they were applied. */
struct machine {
    struct raft_fsm fsm;
    uint64_t values[VALUES_MAX];
    uint64_t count;
    bool restored;
    bool fail_apply, fail_restore;
    unsigned apply_ms; /* what each entry adds to the loop's turn, but not to the clock */
    uint64_t turn_ms;  /* of the turn that began at `turn_began` */
    raft_time turn_began;
};

/* What lies below the guard: the fixture's disk and network, which the test makes fail, and
 * listens to. */
struct wire {
    int (*append)(struct raft_io *io, struct raft_io_append *request,
                  const struct raft_entry *entries, unsigned count, raft_io_append_cb done);
    int (*put)(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
               const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb done);
    int (*send)(struct raft_io *io, struct raft_io_send *request,
                const struct raft_message *message, raft_io_send_cb done);
    int (*truncate)(struct raft_io *io, raft_index index);
    bool hold_append; /* the next write ends only when the test says so */
    struct raft_io_append *held;
    raft_io_append_cb held_done;
    int (*set_term)(struct raft_io *io, raft_term term);
    bool fail_term;
    bool fail_install;
    bool hold_snapshot; /* the next one of its own is written until wire_end_install */
    struct raft_io_snapshot_put *held_put;
    raft_io_snapshot_put_cb held_put_done;
    bool hide_commit; /* as a leader that has just begun, it does not know what is committed */
    unsigned entries_to[SERVERS_MAX]; /* in the last AppendEntries to each server */
    unsigned results, lost_results;   /* acknowledgements sent; of these to nobody */
    raft_index snapshot_index;        /* of the last snapshot of its own */
    raft_index installing;            /* what the guard said last that it installs */
    unsigned snapshot_members;        /* that it names */
};

extern struct raft_fixture fixture;
extern struct machine machines[SERVERS_MAX];
extern struct wire wires[SERVERS_MAX];
extern struct raft_guard *guards[SERVERS_MAX];
extern char *frozen[SERVERS_MAX]; /* why; NULL: it is not */

struct raft *raft_of(unsigned i);
/* Servers 0 to `count` - 1, all voters, none of them elected. */
void open_cluster(unsigned count);
/* The same, but those behind the first `voters` are standbys. */
void open_cluster_of(unsigned voters, unsigned count);
void close_cluster(void);
void record_frozen(void *data, const char *why);
/* Closes server `i`, which must be dead and idle, and lets it begin again with what its disk has.
 */
void restart(unsigned i);

/* Sets the election timeout of server `i`, and also the fixture's constant "random" timeout, which
 * libraft requires to be between one and two election timeouts. */
void set_election_timeout(unsigned i, unsigned ms);
void pass(unsigned ms);
/* Lets `i` win; the present leader must be dead or gone. */
void await_leader(unsigned i);
/* What `from` sends to `to` is lost. */
void silence_from(unsigned from, unsigned to);
/* Server `i` comes back, and is sent a snapshot; that lasts until wire_end_install(). */
void begin_install(unsigned i);
/* Ends the write, or the installation, that was held back. */
void wire_end_append(unsigned i, int status);
void wire_end_install(unsigned i, int status);
/* Proposes at server `i`. `noted` becomes 1 when it was applied, -1 when it failed; may be NULL. */
int write_value(unsigned i, uint64_t value, int *noted);
raft_term term_at(unsigned i, raft_index index);

/* The hazards' tests: each adds its TCases, which bear the hazards' names, to the suite. */
void add_term_tests(Suite *suite);
void add_disk_tests(Suite *suite);
void add_follower_tests(Suite *suite);
void add_member_tests(Suite *suite);
/* Of what the guard adds to libraft. */
void add_election_tests(Suite *suite);
void add_read_tests(Suite *suite);
void add_catch_up_tests(Suite *suite);

#endif
