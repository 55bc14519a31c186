/* raft_guard_elections.c — lets elections succeed on slow networks and disks
 * (docs/design/consensus.md#elections).
 *
 * libraft has one timeout for every purpose. Noticing a silent leader can be quick at any distance,
 * because heartbeats arrive in a steady stream. But a vote takes a round trip and two flushes on
 * each side, so candidates and leaders wait longer for their responses.
 *
 * This file delays timers, and adds or drops pre-votes. Raft's safety depends on neither, and no
 * read or lease depends on when a leader steps down (raft_guard_reads.c). */
#include "controlplane/consensus/raft_guard_internal.h"

#include <glib.h>

#define ROUND_TRIP_MS 750u /* the longest with which the first term succeeds */
#define DOUBLINGS_MAX 4u
#define FLUSHES_PER_VOTE 3 /* the term, the vote, and a margin */

/* How long a response may take. It doubles with each term that has ended without a leader. */
static unsigned round_trip_limit_ms(const struct raft_guard *guard)
{
    unsigned failed = MAX(guard->elections.terms, 1) - 1;
    return ROUND_TRIP_MS << MIN(failed, DOUBLINGS_MAX);
}

static bool is_collecting_votes(const struct raft *raft)
{
    return raft->state == RAFT_CANDIDATE && !raft->candidate_state.in_pre_vote;
}

void raft_guard_elections_check(struct raft_guard *guard)
{
    struct raft *raft = guard->raft;
    bool follows = raft->state == RAFT_FOLLOWER && raft->follower_state.current_leader.id != 0;
    if (raft->current_term != guard->term && guard->term != 0) {
        guard->elections = (struct elections){.terms = guard->elections.terms + 1};
        if (is_collecting_votes(raft)) {
            /* The voters' disks are assumed to be like the one that has just stored this vote. */
            unsigned wait_ms = round_trip_limit_ms(guard) + FLUSHES_PER_VOTE * guard->flushes_ms[0];
            if (wait_ms > raft->election_timeout)
                raft->candidate_state.randomized_election_timeout =
                    (unsigned)guard->io->random(guard->io, (int)wait_ms, 2 * (int)wait_ms);
        }
    } else if (follows || guard->ready) {
        guard->elections = (struct elections){0};
    }
}

void raft_guard_run_timers(struct raft_guard *guard)
{
    struct raft *raft = guard->raft;
    unsigned configured_ms = raft->election_timeout, limit_ms = round_trip_limit_ms(guard);
    raft_time waited_ms = guard->io->time(guard->io) - raft->election_timer_start;
    /* libraft would go from term to term without another pre-vote, so that a candidate would return
     * from a partition with a high term and a long timeout. */
    if (is_collecting_votes(raft) &&
        waited_ms >= raft->candidate_state.randomized_election_timeout) {
        raft->candidate_state.in_pre_vote = true;
        raft->candidate_state.disrupt_leader = false;
    }
    /* Postpones the leader's check that a majority has responded. */
    if (raft->state == RAFT_LEADER && waited_ms < limit_ms)
        raft->election_timeout = MAX(configured_ms, limit_ms);
    guard->tick(guard->io);
    raft->election_timeout = configured_ms;
}

/* Servers that campaign within a round trip of each other would all win their pre-votes, and then
 * split the vote. So a server that grants a pre-vote yields; of two candidates, the one with the
 * higher id does. It yields only once in a term, because the other may be unable to win. */
void raft_guard_elections_respond(struct raft_guard *guard, struct raft_message *message)
{
    const struct raft *raft = guard->raft;
    struct raft_request_vote_result *result = &message->request_vote_result;
    if (result->pre_vote != raft_tribool_true) return;
    /* libraft echoes the candidate's term. One that is refused for an old term would never learn
     * the current one, although its log may be the only one that can win. */
    result->term = MAX(result->term, raft->current_term);
    bool yields = raft->state == RAFT_FOLLOWER || message->server_id < raft->id;
    if (!result->vote_granted || !yields || guard->elections.yields_until_ms != 0) return;
    unsigned wait_ms = round_trip_limit_ms(guard) + FLUSHES_PER_VOTE * raft_guard_flush_ms(guard);
    guard->elections.yields_until_ms = guard->io->time(guard->io) + wait_ms;
}

bool raft_guard_is_yielding(const struct raft_guard *guard)
{
    return guard->raft->state == RAFT_CANDIDATE && guard->raft->candidate_state.in_pre_vote &&
           guard->io->time(guard->io) < guard->elections.yields_until_ms;
}
