/* test_fixture.c — our state machine under the guarded libraft, on libraft's fixture: one process,
 * virtual time, faults by seed. What was acknowledged must be in every state, and all states must
 * be alike to the last byte. */
#include "controlplane/consensus/raft_guard.h"
#include "raft_fsm/fsm.h"
#include "raft_fsm/snapshot/snapshot.h"

#include <check.h>
#include <inttypes.h>
#include <raft/fixture.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SERVERS 3
#define PROPOSER 77
#define ROUNDS 120

struct server {
    struct fsm *fsm;
    struct raft_guard *guard;
    unsigned restored;
    unsigned conflicts; /* entries that had been applied before */
};

static struct raft_fixture fixture;
static struct server servers[SERVERS];
static GHashTable *acknowledged; /* names of children */
static uint64_t sequence;

/* ---- the cluster */

static void record_restored(void *data)
{
    ((struct server *)data)->restored++;
}

static void record_applied(void *data, const struct entry_header *header,
                           struct apply_result *result)
{
    struct server *server = data;
    ck_assert_uint_eq(header->proposer, PROPOSER);
    server->conflicts += result->fault.code == FAULT_CONFLICT;
}

static struct raft *raft_of(unsigned i)
{
    return raft_fixture_get(&fixture, i);
}

/* The fixture's own counts from the log's beginning, also after a snapshot has shortened it, and
 * reads past its end. Nothing here reads its disk again, so it may keep what is truncated. */
static int keep_truncated(struct raft_io *io, raft_index index)
{
    (void)io;
    (void)index;
    return 0;
}

static void open_cluster(unsigned threshold)
{
    struct raft_configuration members;
    struct raft_guard_hooks none = {.data = NULL};
    memset(&fixture, 0, sizeof fixture);
    memset(servers, 0, sizeof servers);
    sequence = 0;
    acknowledged = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    ck_assert_int_eq(raft_fixture_initialize(&fixture), 0);
    for (unsigned i = 0; i < SERVERS; i++) {
        struct fsm_hooks hooks = {
            .data = &servers[i], .applied = record_applied, .restored = record_restored};
        servers[i].fsm = fsm_new(&hooks);
        fixture.servers[i].io.version =
            2; /* it has the async_work that snapshots need, and does not say so */
        ck_assert_int_eq(raft_fixture_grow(&fixture, fsm_raft(servers[i].fsm)), 0);
    }
    ck_assert_int_eq(raft_fixture_configuration(&fixture, SERVERS, &members), 0);
    ck_assert_int_eq(raft_fixture_bootstrap(&fixture, &members), 0);
    raft_configuration_close(&members);
    for (unsigned i = 0; i < SERVERS; i++) {
        fixture.servers[i].io.truncate = keep_truncated;
        servers[i].guard = raft_guard_new(raft_of(i), &fixture.servers[i].io, &none);
        raft_set_pre_vote(raft_of(i), true);
        raft_set_snapshot_threshold(raft_of(i), threshold);
        raft_set_snapshot_trailing(raft_of(i), 4);
        raft_set_install_snapshot_timeout(raft_of(i), 2000);
    }
    ck_assert_int_eq(raft_fixture_start(&fixture), 0);
}

static void close_cluster(void)
{
    raft_fixture_close(&fixture);
    for (unsigned i = 0; i < SERVERS; i++) {
        raft_guard_free(servers[i].guard);
        fsm_free(servers[i].fsm);
    }
    g_hash_table_unref(acknowledged);
}

static void pass(unsigned ms)
{
    raft_fixture_step_until_elapsed(&fixture, ms);
}

/* The one of the newest term that leads and may propose; SERVERS when there is none. */
static unsigned ready_server(void)
{
    unsigned newest = SERVERS;
    for (unsigned i = 0; i < SERVERS; i++) {
        if (!raft_fixture_alive(&fixture, i) || !raft_guard_is_ready(servers[i].guard)) continue;
        if (newest == SERVERS || raft_of(i)->current_term > raft_of(newest)->current_term)
            newest = i;
    }
    return newest;
}

static unsigned await_ready(void)
{
    raft_time end = raft_fixture_time(&fixture) + 60000;
    while (ready_server() == SERVERS) {
        ck_assert_uint_lt(raft_fixture_time(&fixture), end);
        raft_fixture_step(&fixture);
    }
    return ready_server();
}

/* ---- writes */

struct write {
    struct raft_apply request;
    char name[32];
};

static void write_done(struct raft_apply *request, int status, void *result)
{
    struct write *write = request->data;
    (void)result;
    if (status == 0) g_hash_table_add(acknowledged, g_strdup(write->name));
    g_free(write);
}

static void propose(unsigned i, uint64_t number)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__PutChild put = BROOD__PUT_CHILD__INIT;
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    struct write *write = g_new0(struct write, 1);
    char *words[] = {(char *)"/bin/true"};
    snprintf(write->name, sizeof write->name, "c-%" PRIu64, number);
    write->request.data = write;
    spec.name = write->name;
    spec.command = words;
    spec.n_command = 1;
    put.spec = &spec;
    command.has_at_ms = true;
    command.at_ms = 1000000 + raft_fixture_time(&fixture);
    command.kind_case = BROOD__COMMAND__KIND_PUT_CHILD;
    command.put_child = &put;
    struct raft_buffer entry = {.len = entry_size(&command)};
    entry.base = raft_malloc(entry.len);
    entry_pack(&command, PROPOSER, number, entry.base);
    if (raft_guard_apply(servers[i].guard, &write->request, &entry, 1, write_done) != 0) {
        raft_free(entry.base);
        g_free(write);
    }
}

static bool has_applied(struct raft_fixture *f, void *data)
{
    (void)f;
    return g_hash_table_size(acknowledged) >= *(guint *)data;
}

static void write_children(unsigned count)
{
    guint wanted = g_hash_table_size(acknowledged) + count;
    for (unsigned i = 0; i < count; i++) {
        propose(await_ready(), ++sequence);
        pass(60);
    }
    ck_assert(raft_fixture_step_until(&fixture, has_applied, &wanted, 10000));
}

/* ---- what must hold */

static GByteArray *bytes_of(unsigned i)
{
    struct snapshot *snapshot = snapshot_take(fsm_state(servers[i].fsm));
    GByteArray *bytes = snapshot_serialise(snapshot);
    snapshot_free(snapshot);
    return bytes;
}

static void check_alike(void)
{
    GByteArray *first = bytes_of(0);
    GHashTableIter each;
    gpointer name;
    for (unsigned i = 0; i < SERVERS; i++) {
        const struct state *state = fsm_state(servers[i].fsm);
        GByteArray *bytes = bytes_of(i);
        const char *broken = state_check_invariants(state);
        ck_assert_msg(broken == NULL, "server %u: %s", i + 1, broken);
        ck_assert_uint_eq(bytes->len, first->len);
        ck_assert_int_eq(memcmp(bytes->data, first->data, first->len), 0);
        g_byte_array_unref(bytes);
        g_hash_table_iter_init(&each, acknowledged);
        while (g_hash_table_iter_next(&each, &name, NULL)) {
            ck_assert_msg(state_child(state, name) != NULL, "server %u has lost %s", i + 1,
                          (const char *)name);
        }
    }
    g_byte_array_unref(first);
}

/* Lets every server catch up with a last write. */
static void settle(void)
{
    pass(5000);
    write_children(1);
    pass(10000);
}

START_TEST(all_servers_reach_the_same_state)
{
    open_cluster(1000);
    write_children(30);
    pass(1000);
    check_alike();
    ck_assert_uint_eq(state_child_count(fsm_state(servers[2].fsm)), 30);
    close_cluster();
}
END_TEST

START_TEST(acknowledged_writes_survive_a_change_of_leader)
{
    open_cluster(1000);
    for (int i = 0; i < 4; i++) {
        write_children(5);
        unsigned leader = await_ready();
        raft_fixture_kill(&fixture, leader);
        unsigned next = await_ready();
        ck_assert_uint_ne(next, leader);
        write_children(5);
        raft_fixture_revive(&fixture, leader);
    }
    settle();
    check_alike();
    close_cluster();
}
END_TEST

START_TEST(a_lagging_server_catches_up_from_a_snapshot)
{
    open_cluster(16);
    write_children(5);
    unsigned late = (await_ready() + 1) % SERVERS;
    raft_fixture_kill(&fixture, late);
    write_children(60);
    ck_assert_uint_gt(raft_of(await_ready())->log.snapshot.last_index, 16);
    raft_fixture_revive(&fixture, late);
    settle();
    ck_assert_uint_ge(servers[late].restored, 1);
    check_alike();
    close_cluster();
}
END_TEST

START_TEST(a_command_that_is_proposed_twice_is_applied_once)
{
    open_cluster(1000);
    write_children(3);
    propose(await_ready(), sequence); /* as one does whose answer was lost */
    settle();
    for (unsigned i = 0; i < SERVERS; i++) {
        ck_assert_uint_eq(servers[i].conflicts, 1);
        ck_assert_uint_eq(state_child_count(fsm_state(servers[i].fsm)), 4);
    }
    check_alike();
    close_cluster();
}
END_TEST

/* ---- faults by seed */

static uint64_t random_below(uint64_t *seed, uint64_t limit)
{
    *seed ^= *seed << 13;
    *seed ^= *seed >> 7;
    *seed ^= *seed << 17;
    return *seed % limit;
}

static unsigned alive_count(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < SERVERS; i++)
        count += raft_fixture_alive(&fixture, i);
    return count;
}

static void heal(void)
{
    for (unsigned i = 0; i < SERVERS; i++) {
        if (!raft_fixture_alive(&fixture, i)) raft_fixture_revive(&fixture, i);
        for (unsigned j = 0; j < SERVERS; j++)
            if (i != j) raft_fixture_desaturate(&fixture, i, j);
    }
}

static void break_something(uint64_t *seed)
{
    unsigned i = (unsigned)random_below(seed, SERVERS);
    unsigned j = (i + 1 + (unsigned)random_below(seed, SERVERS - 1)) % SERVERS;
    switch (random_below(seed, 8)) {
    case 0:
        if (alive_count() == SERVERS) raft_fixture_kill(&fixture, i);
        break;
    case 1:
        if (!raft_fixture_alive(&fixture, i)) raft_fixture_revive(&fixture, i);
        break;
    case 2: raft_fixture_saturate(&fixture, i, j); break;
    case 3: raft_fixture_desaturate(&fixture, i, j); break;
    case 4: raft_fixture_set_disk_latency(&fixture, i, (unsigned)random_below(seed, 300)); break;
    case 5: raft_fixture_set_network_latency(&fixture, i, (unsigned)random_below(seed, 200)); break;
    case 6:
        raft_fixture_set_randomized_election_timeout(&fixture, i,
                                                     1000 + (unsigned)random_below(seed, 1000));
        break;
    default: heal(); break;
    }
}

START_TEST(acknowledged_writes_survive_random_faults)
{
    uint64_t seed = 0x9e3779b97f4a7c15u * (uint64_t)(_i + 1);
    open_cluster(32);
    for (int round = 0; round < ROUNDS; round++) {
        break_something(&seed);
        for (unsigned turn = 0; turn < 4; turn++) {
            unsigned i = ready_server();
            if (i < SERVERS) propose(i, ++sequence);
            pass((unsigned)random_below(&seed, 300));
        }
    }
    heal();
    for (unsigned i = 0; i < SERVERS; i++) {
        raft_fixture_set_disk_latency(&fixture, i, 10);
        raft_fixture_set_network_latency(&fixture, i, 15);
        raft_fixture_set_randomized_election_timeout(&fixture, i, 1000 + 300 * i);
    }
    settle();
    check_alike();
    ck_assert_uint_gt(g_hash_table_size(acknowledged), 10);
    close_cluster();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fixture");
    TCase *tests = tcase_create("state machine");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, all_servers_reach_the_same_state);
    tcase_add_test(tests, acknowledged_writes_survive_a_change_of_leader);
    tcase_add_test(tests, a_lagging_server_catches_up_from_a_snapshot);
    tcase_add_test(tests, a_command_that_is_proposed_twice_is_applied_once);
    tcase_add_loop_test(tests, acknowledged_writes_survive_random_faults, 0, 40);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
