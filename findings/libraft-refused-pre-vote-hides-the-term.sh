#!/bin/bash
# libraft 0.15.0-1 (Debian 12). A server that refuses a vote because of an old term responds with its own term, which the candidate adopts.
# When it refuses a pre-vote for that reason, it echoes the candidate's term instead, so the candidate does not catch up.
#
# Seen: "vote: a voter in term 10 refuses with term 10; the candidate is then in term 10"
#       "pre-vote: a voter in term 10 refuses with term 2; the candidate is then in term 1"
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

#define VOTER_TERM 10
static int (*real_send)(struct raft_io *, struct raft_io_send *, const struct raft_message *, raft_io_send_cb);
static struct raft_request_vote_result response;

static int record_send(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message, raft_io_send_cb done)
{
    if (message->type == RAFT_IO_REQUEST_VOTE_RESULT) response = message->request_vote_result;
    return real_send(io, request, message, done);
}

static raft_term term_after_a_refusal(bool pre_vote)
{
    static struct raft_fsm fsm = {.version = 1};
    struct raft_fixture *fixture = calloc(1, sizeof *fixture);
    struct raft_configuration members;
    raft_fixture_initialize(fixture);
    for (unsigned i = 0; i < 2; i++) {
        raft_fixture_grow(fixture, &fsm);
        raft_set_pre_vote(raft_fixture_get(fixture, i), pre_vote);
    }
    struct raft *candidate = raft_fixture_get(fixture, 0), *voter = raft_fixture_get(fixture, 1);
    real_send = voter->io->send;
    voter->io->send = record_send;
    raft_fixture_configuration(fixture, 2, &members);
    raft_fixture_bootstrap(fixture, &members);
    raft_fixture_set_term(fixture, 1, VOTER_TERM);
    raft_fixture_set_randomized_election_timeout(fixture, 1, 2000);
    raft_fixture_start(fixture);
    raft_fixture_step_until_elapsed(fixture, 1500);
    if (raft_fixture_n_recv(fixture, 0, RAFT_IO_REQUEST_VOTE_RESULT) != 1 || response.vote_granted) exit(2);
    printf("%s: a voter in term %llu refuses with term %llu; the candidate is then in term %llu\n", pre_vote ? "pre-vote" : "vote",
           voter->current_term, response.term, candidate->current_term);
    return candidate->current_term;
}

int main(void)
{
    return term_after_a_refusal(false) == VOTER_TERM && term_after_a_refusal(true) == 1 && response.term == 2 ? 0 : 1;
}
END
library=$(dirname "$(find installed -name 'libraft.so.2')")
cc -Iinstalled/usr/include election.c -o election "$library"/libraft.so.2
LD_LIBRARY_PATH=$library ./election
