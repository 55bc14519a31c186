#!/bin/bash
# libraft 0.15.0-1 (Debian 12). When a message to a follower cannot be sent, the leader goes back to the last entry that this follower has
# acknowledged to it. For a new leader that is none. When the follower returns it is sent the whole snapshot, although the leader's
# log holds every entry. With a leader that has heard the follower before, the same absence costs only the missing entries.
#
# Seen: "same leader: lacked 10 entries, the leader's log began at 1, snapshots restored: 0"
#       "new leader: lacked 10 entries, the leader's log began at 1, snapshots restored: 1"
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download libraft-dev=0.15.0-1 libraft2=0.15.0-1 >/dev/null 2>&1
for package in libraft*.deb; do dpkg -x "$package" installed; done
cat >absent.c <<'END'
#include <raft.h>
#include <raft/fixture.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SERVERS 5
#define ABSENT 4
static struct raft_fixture fixture;
static int restored;

static int apply(struct raft_fsm *fsm, const struct raft_buffer *entry, void **result)
{
    return 0;
}

static int snapshot(struct raft_fsm *fsm, struct raft_buffer *parts[], unsigned *count)
{
    *parts = raft_malloc(sizeof **parts);
    **parts = (struct raft_buffer){raft_calloc(1, 8), 8};
    *count = 1;
    return 0;
}

static int restore(struct raft_fsm *fsm, struct raft_buffer *state)
{
    restored++;
    raft_free(state->base);
    return 0;
}

static void write_entries(unsigned leader, int count)
{
    while (count-- > 0) {
        struct raft_buffer entry = {raft_calloc(1, 8), 8};
        if (raft_apply(raft_fixture_get(&fixture, leader), calloc(1, sizeof(struct raft_apply)), &entry, 1, NULL) != 0) exit(2);
        raft_fixture_step_until_elapsed(&fixture, 200);
    }
}

static int snapshots_restored(bool new_leader)
{
    static struct raft_fsm fsm = {.version = 1, .apply = apply, .snapshot = snapshot, .restore = restore};
    struct raft_configuration members;
    memset(&fixture, 0, sizeof fixture);
    restored = 0;
    raft_fixture_initialize(&fixture);
    for (unsigned i = 0; i < SERVERS; i++) {
        raft_fixture_grow(&fixture, &fsm);
        raft_set_snapshot_threshold(raft_fixture_get(&fixture, i), 25);
    }
    raft_fixture_configuration(&fixture, SERVERS, &members);
    raft_fixture_bootstrap(&fixture, &members);
    raft_fixture_start(&fixture);
    raft_fixture_elect(&fixture, 0);
    write_entries(0, 20);

    raft_set_pre_vote(raft_fixture_get(&fixture, ABSENT), true);
    for (unsigned i = 0; i < ABSENT; i++) raft_fixture_disconnect(&fixture, i, ABSENT);
    if (new_leader) raft_fixture_kill(&fixture, 0);
    raft_fixture_step_until_elapsed(&fixture, 5000);
    unsigned leader = new_leader;
    while (raft_state(raft_fixture_get(&fixture, leader)) != RAFT_LEADER)
        if (++leader == ABSENT) exit(2);
    write_entries(leader, 10);

    struct raft *raft = raft_fixture_get(&fixture, leader);
    raft_index last = raft_last_index(raft), lacked = last - raft_last_index(raft_fixture_get(&fixture, ABSENT));
    raft_fixture_reconnect(&fixture, leader, ABSENT);
    if (!raft_fixture_step_until_applied(&fixture, ABSENT, last, 5000)) exit(2);
    printf("%s leader: lacked %llu entries, the leader's log began at %llu, snapshots restored: %d\n", new_leader ? "new" : "same", lacked,
           raft->log.offset + 1, restored);
    return restored;
}

int main(void)
{
    return snapshots_restored(false) == 0 && snapshots_restored(true) == 1 ? 0 : 1;
}
END
library=$(dirname "$(find installed -name 'libraft.so.2')")
cc -Iinstalled/usr/include absent.c -o absent "$library"/libraft.so.2
LD_LIBRARY_PATH=$library ./absent
