#!/bin/bash
# libraft 0.15.0-1 (Debian 12). A candidate stores its term and its vote with blocking writes, and then starts its election timer. The
# libuv backend reads the time that the loop cached before those writes, so they are deducted from the wait for votes. Here a sleep
# stands for one slow write. Calling uv_update_time() after it restores the full wait. Needs libuv1-dev.
#
# Seen: "election timeout 1000 ms, write 2000 ms: waited 0 ms for votes; with uv_update_time() 1114 ms"
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download libraft-dev=0.15.0-1 libraft2=0.15.0-1 >/dev/null 2>&1
for package in libraft*.deb; do dpkg -x "$package" installed; done
cat >election.c <<'END'
#include <raft.h>
#include <raft/uv.h>
#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT_MS 1000 /* libraft waits for one to two times this */
#define WRITE_MS 2000
static int (*real_set_term)(struct raft_io *, raft_term), (*real_set_vote)(struct raft_io *, raft_id);
static uint64_t voted_ns, waited_ms[2];
static int elections;

/* The next election begins, so the wait for votes is over. */
static int set_term(struct raft_io *io, raft_term term)
{
    if (elections > 0) waited_ms[elections - 1] = (uv_hrtime() - voted_ns) / 1000000;
    if (elections++ < 2) return real_set_term(io, term);
    printf("election timeout %d ms, write %d ms: waited %d ms for votes; with uv_update_time() %d ms\n", TIMEOUT_MS, WRITE_MS,
           (int)waited_ms[0], (int)waited_ms[1]);
    exit(waited_ms[0] < TIMEOUT_MS / 2 && waited_ms[1] > TIMEOUT_MS * 9 / 10 ? 0 : 1);
}

static int set_vote(struct raft_io *io, raft_id id)
{
    int result = real_set_vote(io, id);
    uv_sleep(WRITE_MS);
    if (elections == 2) uv_update_time(uv_default_loop());
    voted_ns = uv_hrtime();
    return result;
}

int main(void)
{
    static struct raft_fsm fsm = {.version = 1};
    static struct raft_uv_transport transport;
    static struct raft_io io;
    static struct raft raft;
    struct raft_configuration members;
    char directory[] = "data-XXXXXX";
    raft_configuration_init(&members);
    raft_configuration_add(&members, 1, "127.0.0.1:0", RAFT_VOTER);
    raft_configuration_add(&members, 2, "127.0.0.1:1", RAFT_VOTER); /* absent */
    if (raft_uv_tcp_init(&transport, uv_default_loop()) != 0 || raft_uv_init(&io, uv_default_loop(), mkdtemp(directory), &transport) != 0 ||
        raft_init(&raft, &io, &fsm, 1, "127.0.0.1:0") != 0 || raft_bootstrap(&raft, &members) != 0)
        return 2;
    real_set_term = io.set_term;
    real_set_vote = io.set_vote;
    io.set_term = set_term;
    io.set_vote = set_vote;
    raft_set_election_timeout(&raft, TIMEOUT_MS);
    if (raft_start(&raft) == 0) uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    return 2;
}
END
library=$(dirname "$(find installed -name 'libraft.so.2')")
cc -Iinstalled/usr/include election.c -o election "$library"/libraft.so.2 -luv
LD_LIBRARY_PATH=$library ./election
