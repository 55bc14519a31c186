/* test_raft_guard_terms.c — what is committed, and when: H3, H4, H13; and who is elected: H23. */
#include "tests/unit/controlplane/guard_rig.h"

#include <string.h>

/* ---- H3: copies of an older term's entry are counted (figure 8 of the Raft paper) */

START_TEST(old_term_entries_commit_only_with_a_current_term_entry)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    raft_index before = raft_last_index(raft_of(0));
    silence_from(0, 2);
    silence_from(1, 0); /* the acknowledgement is lost */
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    pass(60);
    raft_fixture_kill(&fixture, 0);
    raft_fixture_set_randomized_election_timeout(&fixture, 2, 1990);
    await_leader(1);
    const struct raft *raft = raft_of(1);
    while (raft->commit_index <= before && raft_fixture_time(&fixture) < 60000)
        raft_fixture_step(&fixture);
    ck_assert_uint_gt(raft->commit_index, before); /* it does get committed */
    ck_assert_uint_eq(term_at(1, raft->commit_index), raft->current_term);
    close_cluster();
}
END_TEST

/* What the new leader's first words find on the others is a quorum's, and of an older term. */
START_TEST(a_fully_replicated_old_term_entry_waits_for_the_current_term)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    raft_index before = raft_last_index(raft_of(0));
    silence_from(1, 0);
    silence_from(2, 0);
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    pass(60);
    raft_fixture_kill(&fixture, 0);
    ck_assert_uint_eq(raft_last_index(raft_of(1)), before + 1);
    ck_assert_uint_eq(raft_last_index(raft_of(2)), before + 1);
    raft_fixture_set_randomized_election_timeout(&fixture, 2, 1990);
    await_leader(1);
    const struct raft *raft = raft_of(1);
    while (raft->commit_index <= before && raft_fixture_time(&fixture) < 60000)
        raft_fixture_step(&fixture);
    ck_assert_uint_gt(raft->commit_index, before);
    ck_assert_uint_eq(term_at(1, raft->commit_index), raft->current_term);
    close_cluster();
}
END_TEST

/* The one of `candidates` (a bit each) that leads in a term after `term`. */
static unsigned await_leader_among(unsigned candidates, raft_term term)
{
    raft_time end = raft_fixture_time(&fixture) + 60000;
    while (raft_fixture_time(&fixture) < end) {
        raft_fixture_step(&fixture);
        for (unsigned i = 0; i < fixture.n; i++) {
            const struct raft *raft = raft_of(i);
            if ((candidates & 1u << i) != 0 && raft_fixture_alive(&fixture, i) &&
                raft->state == RAFT_LEADER && raft->current_term > term) {
                return i;
            }
        }
    }
    ck_abort_msg("nobody leads");
}

static unsigned all_but(unsigned i)
{
    return 0x1fu & ~(1u << i);
}

static void set_alive(unsigned i, bool alive)
{
    if (alive && !raft_fixture_alive(&fixture, i)) raft_fixture_revive(&fixture, i);
    if (!alive && raft_fixture_alive(&fixture, i)) raft_fixture_kill(&fixture, i);
}

/* The same to its end: an entry that was applied is replaced by a leader that never had it. */
START_TEST(an_applied_entry_is_never_overwritten)
{
    open_cluster(5);
    raft_fixture_elect(&fixture, 0);
    pass(600);
    for (unsigned i = 2; i < 5; i++)
        silence_from(0, i);
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    pass(50); /* servers 0 and 1 have it */
    set_alive(0, false);
    set_alive(1, false);
    unsigned rival = await_leader_among(0x1c, raft_of(0)->current_term);
    for (unsigned i = 0; i < 5; i++)
        if (i != rival && raft_fixture_alive(&fixture, i)) silence_from(rival, i);
    ck_assert_int_eq(write_value(rival, 9, NULL), 0);
    pass(50); /* it alone has that */
    set_alive(rival, false);
    set_alive(0, true);
    set_alive(1, true);
    unsigned third = await_leader_among(all_but(rival), raft_of(rival)->current_term);
    raft_time end = raft_fixture_time(&fixture) + 5000;
    while (machines[third].count == 0 && raft_fixture_time(&fixture) < end)
        raft_fixture_step(&fixture);
    unsigned other = third == 0 ? 1 : 0;
    set_alive(third, false);
    if (third < 2) set_alive(other, false);
    set_alive(rival, true);
    await_leader_among(all_but(third), raft_of(third)->current_term);
    pass(3000);
    set_alive(third, true);
    set_alive(other, true);
    pass(6000);
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_uint_ge(machines[i].count, 1);
        ck_assert_uint_eq(machines[i].values[0], machines[third].values[0]);
    }
    close_cluster();
}
END_TEST

/* ---- H13: a write that began in an earlier leadership ends in a later one of the same server */

START_TEST(a_write_of_an_earlier_leadership_commits_nothing_by_itself)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    struct raft *raft = raft_of(0);
    raft_index before = raft_last_index(raft);
    wires[0].hold_append = true;
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    pass(60); /* the others have stored it */
    raft_fixture_depose(&fixture);
    raft_fixture_set_randomized_election_timeout(&fixture, 1, 1990);
    raft_fixture_set_randomized_election_timeout(&fixture, 2, 1995);
    await_leader(0);
    ck_assert_uint_le(raft->commit_index, before);
    /* Both have told that they have it; this server's own copy makes it three. */
    raft->leader_state.progress[1].match_index = before + 1;
    raft->leader_state.progress[2].match_index = before + 1;
    wire_end_append(0, 0);
    ck_assert_uint_le(raft->commit_index, before);
    pass(3000);
    ck_assert_uint_eq(machines[0].count, 1);
    close_cluster();
}
END_TEST

/* ---- H4: nothing is committed while writes keep coming */

START_TEST(writes_are_committed_while_others_keep_coming)
{
    static int noted[64];
    unsigned submitted = 0, committed = 0;
    memset(noted, 0, sizeof noted);
    open_cluster(3);
    for (unsigned i = 0; i < 3; i++)
        raft_fixture_set_disk_latency(&fixture, i, 1);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    raft_time next = raft_fixture_time(&fixture);
    while (submitted < 60) {
        raft_fixture_step(&fixture);
        if (raft_fixture_time(&fixture) < next) continue;
        ck_assert_int_eq(write_value(0, submitted, &noted[submitted]), 0);
        submitted++;
        next += 5; /* a round trip takes 30 ms */
    }
    for (unsigned i = 0; i < submitted; i++)
        committed += noted[i] == 1;
    ck_assert_uint_ge(committed, 45);
    close_cluster();
}
END_TEST

/* ---- H23: a leader hands over to one server, and then to another */

START_TEST(a_leader_that_hands_over_votes_once)
{
    static struct raft_transfer transfer;
    static struct raft_io_send held_up;
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    struct raft *raft = raft_of(0);
    struct raft_message first = {
        .type = RAFT_IO_TIMEOUT_NOW, .server_id = 2, .server_address = "2"};
    first.timeout_now.term = raft->current_term;
    first.timeout_now.last_log_index = raft_last_index(raft);
    first.timeout_now.last_log_term = term_at(0, raft_last_index(raft));
    ck_assert_int_eq(raft->io->send(raft->io, &held_up, &first, NULL), 0);
    pass(5);
    ck_assert_int_eq(raft_transfer(raft, &transfer, 3, NULL), 0);
    raft_time end = raft_fixture_time(&fixture) + 10000;
    while (raft_fixture_time(&fixture) < end) {
        raft_fixture_step(&fixture);
        ck_assert(raft_of(1)->state != RAFT_LEADER || raft_of(2)->state != RAFT_LEADER ||
                  raft_of(1)->current_term != raft_of(2)->current_term);
    }
    ck_assert_int_eq(write_value(1, 7, NULL), 0); /* who was asked first leads */
    close_cluster();
}
END_TEST

void add_term_tests(Suite *suite)
{
    TCase *h3 = tcase_create("H3"), *h4 = tcase_create("H4"), *h13 = tcase_create("H13");
    TCase *h23 = tcase_create("H23");
    tcase_add_test(h23, a_leader_that_hands_over_votes_once);
    suite_add_tcase(suite, h23);
    tcase_add_test(h3, old_term_entries_commit_only_with_a_current_term_entry);
    tcase_add_test(h3, a_fully_replicated_old_term_entry_waits_for_the_current_term);
    tcase_add_test(h3, an_applied_entry_is_never_overwritten);
    tcase_add_test(h4, writes_are_committed_while_others_keep_coming);
    tcase_add_test(h13, a_write_of_an_earlier_leadership_commits_nothing_by_itself);
    suite_add_tcase(suite, h3);
    suite_add_tcase(suite, h4);
    suite_add_tcase(suite, h13);
}
