#!/bin/bash
# libraft 0.15.0-1 (Debian 12). Pre-votes should keep a disconnected server from raising its term. But a candidate that has won one
# pre-vote never holds another: after each timeout it begins the next term. When it reconnects, it deposes a healthy leader.
#
# Seen: "cut off before its pre-vote: term 1 after 20 s; the leader of term 2 stays"
#       "cut off after its pre-vote: term 21 after 20 s; the leader of term 2 is deposed"
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download libraft-dev=0.15.0-1 libraft2=0.15.0-1 >/dev/null 2>&1
for package in libraft*.deb; do dpkg -x "$package" installed; done
cat >election.c <<'END'
#include <raft.h>
#include <raft/fixture.h>
#include <stdio.h>
#include <stdlib.h>

#define SERVERS 3

static bool deposes_the_leader(bool after_pre_vote)
{
    static struct raft_fsm fsm = {.version = 1};
    struct raft_fixture *fixture = calloc(1, sizeof *fixture);
    struct raft_configuration members;
    raft_fixture_initialize(fixture);
    for (unsigned i = 0; i < SERVERS; i++) {
        raft_fixture_grow(fixture, &fsm);
        raft_set_pre_vote(raft_fixture_get(fixture, i), true);
    }
    raft_fixture_configuration(fixture, SERVERS, &members);
    raft_fixture_bootstrap(fixture, &members);
    raft_fixture_start(fixture);
    if (after_pre_vote && !raft_fixture_step_until_term_is(fixture, 0, 2, 5000)) exit(2);

    for (unsigned i = 1; i < SERVERS; i++) {
        raft_fixture_saturate(fixture, 0, i);
        raft_fixture_saturate(fixture, i, 0);
    }
    raft_fixture_step_until_elapsed(fixture, 20000);
    struct raft *leader = raft_fixture_get(fixture, 1);
    if (raft_state(leader) != RAFT_LEADER) leader = raft_fixture_get(fixture, 2);
    if (raft_state(leader) != RAFT_LEADER) exit(2);
    raft_term own_term = raft_fixture_get(fixture, 0)->current_term, leader_term = leader->current_term;

    for (unsigned i = 1; i < SERVERS; i++) {
        raft_fixture_desaturate(fixture, 0, i);
        raft_fixture_desaturate(fixture, i, 0);
    }
    raft_fixture_step_until_elapsed(fixture, 5000);
    bool deposed = leader->current_term != leader_term;
    printf("cut off %s its pre-vote: term %llu after 20 s; the leader of term %llu %s\n", after_pre_vote ? "after" : "before", own_term,
           leader_term, deposed ? "is deposed" : "stays");
    return deposed;
}

int main(void)
{
    return !deposes_the_leader(false) && deposes_the_leader(true) ? 0 : 1;
}
END
library=$(dirname "$(find installed -name 'libraft.so.2')")
cc -Iinstalled/usr/include election.c -o election "$library"/libraft.so.2
LD_LIBRARY_PATH=$library ./election
