/* The control plane as http sees it: many threads call it at once, it is stopped, killed and
 * started again. */
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "tests/integration/controlplane_rig.h"
#include "tests/lib/timeout.h"
#include "tests/unit/raft_fsm/build.h"
#include <check.h>
#include <stdlib.h>
#include <string.h>

#define WRITES 100

static struct world world;

static void set_up(void)
{
    world_make(&world);
    world_start(&world);
}

static void tear_down(void)
{
    world_stop(&world);
    world_remove(&world);
}

/* ------------------------------------------------------- writing and reading */

/* What HTTP threads do besides writing. */
struct reader {
    pthread_t thread;
    atomic_bool *over;
};

static void count_child(const struct child_record *child, size_t *bytes)
{
    *bytes += strlen(child->name) + child->spec->size;
}

static void *run_reader(void *data)
{
    const struct reader *reader = data;
    uint64_t last = 0;
    while (!atomic_load(reader->over)) {
        struct server_status status;
        struct server_peer peers[4];
        struct apply_result result = {0};
        size_t bytes = 0;
        server_status_get(world.plane->status, &status);
        server_status_peers(world.plane->status, peers, G_N_ELEMENTS(peers));
        const struct state *state = shared_state_read(world.plane->state);
        ck_assert_uint_ge(state_index(state), last);
        last = state_index(state);
        EACH_CHILD (child, walk_children(state, NULL))
            count_child(child, &bytes);
        leader_loop_lease_remaining_ms(world.plane->leader, "n1", 1);
        shared_state_done(world.plane->state);
        Brood__Command *command = put_child("tried", "/bin/true");
        shared_state_try(world.plane->state, command, &result);
        brood__command__free_unpacked(command, NULL);
        apply_result_clear(&result);
        g_usleep(1000);
    }
    return NULL;
}

static int compare_numbers(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return left < right ? -1 : left > right;
}

START_TEST(many_threads_write_and_read_at_once)
{
    atomic_bool over = false;
    struct reader readers[2] = {{.over = &over}, {.over = &over}};
    for (int i = 0; i < 2; i++)
        pthread_create(&readers[i].thread, NULL, run_reader, &readers[i]);
    struct writer *writers = start_writers(&world, 0, WRITES, -1);
    join_writers(writers);
    atomic_store(&over, true);
    for (int i = 0; i < 2; i++)
        pthread_join(readers[i].thread, NULL);

    uint64_t indexes[WRITERS * WRITES];
    for (size_t i = 0; i < WRITERS * WRITES; i++) {
        const struct writer *writer = &writers[i / WRITES];
        ck_assert_uint_eq(writer->count, WRITES);
        ck_assert_int_eq(writer->codes[i % WRITES], FAULT_NONE);
        indexes[i] = writer->indexes[i % WRITES];
    }
    qsort(indexes, G_N_ELEMENTS(indexes), sizeof *indexes, compare_numbers);
    for (size_t i = 1; i < G_N_ELEMENTS(indexes); i++)
        ck_assert_uint_lt(indexes[i - 1], indexes[i]); /* each was one command of its own */
    check_remembered(writers);
    ck_assert_uint_gt(atomic_load(&world.changes), 0);
    g_free(writers);
}
END_TEST

static void is_placed(const struct child_record *child, unsigned *placed)
{
    if (child->node != NULL) *placed += 1;
}

static Brood__Command *apply_children(const char *prefix, size_t count)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_APPLY_MANIFEST;
    Brood__ApplyManifest *manifest = command->apply_manifest = g_new(Brood__ApplyManifest, 1);
    brood__apply_manifest__init(manifest);
    manifest->release = message_new(&brood__release__descriptor);
    manifest->children = g_new0(Brood__ChildSpec *, count);
    for (size_t i = 0; i < count; i++) {
        char name[32];
        g_snprintf(name, sizeof name, "%s-%05zu", prefix, i);
        Brood__Command *put = put_child(name, "/bin/true");
        manifest->children[manifest->n_children++] = g_steal_pointer(&put->put_child->spec);
        g_free(put->put_child);
        g_free(put);
    }
    return command;
}

enum { OVERTAKEN_CHILDREN = 100 };

/* Runs in the loop, so that both commands share a batch. Each unkillable process is an event. */
static void submit_children_and_many_events(struct operation *operation)
{
    apply_result_clear(&operation->result);
    message_autofree Brood__Command *children = apply_children("child", OVERTAKEN_CHILDREN);
    message_autofree Brood__Command *noise = register_node("n2", "n2", "boot");
    Brood__AgentRegistration *registration = noise->register_node->registration;
    registration->n_children = LIMIT_EVENTS;
    registration->children = g_new(Brood__LiveChild *, LIMIT_EVENTS);
    for (size_t i = 0; i < LIMIT_EVENTS; i++) {
        registration->children[i] = message_new(&brood__live_child__descriptor);
        registration->children[i]->name = g_strdup("x");
        MESSAGE_SET(registration->children[i], unkillable, true);
    }
    proposals_submit_detached(world.plane->proposals, children);
    proposals_submit_detached(world.plane->proposals, noise);
}

/* One batch has more events than are kept: those of the children are gone before the leader's loop
 * can look. */
START_TEST(no_child_is_overlooked_when_its_event_is_lost)
{
    enum { CHILDREN = OVERTAKEN_CHILDREN };
    static struct operation operation = {.done = submit_children_and_many_events};
    message_autofree Brood__Command *first = register_node("n1", "n1", "boot");
    proposals_submit(world.plane->proposals, &operation, first);
    unsigned placed = 0;
    for (unsigned tries = 0; tries < TEST_TIMEOUT_MS / 10 && placed < CHILDREN; tries++) {
        placed = 0;
        EACH_CHILD (child, walk_children(shared_state_read(world.plane->state), NULL))
            is_placed(child, &placed);
        shared_state_done(world.plane->state);
        g_usleep(10000);
    }
    ck_assert_uint_eq(placed, CHILDREN);
}
END_TEST

/* In the loop, as soon as the operation's batch has been applied. */
static void count_children(struct operation *operation)
{
    atomic_store((atomic_size_t *)operation->data,
                 state_child_count(shared_state_peek(world.plane->state)));
}

/* While a reader holds the state the loop cannot apply, so that what is proposed piles up. */
START_TEST(entries_of_many_children_share_a_batch_only_when_they_have_waited_long)
{
    bool behind = _i == 1;
    enum { APPLIES = 4, CHILDREN = 400 };
    struct operation operations[APPLIES];
    atomic_size_t counts[APPLIES] = {0};
    uint64_t began_ms = clock_boot_ms();
    shared_state_read(world.plane->state);
    for (size_t i = 0; i < APPLIES; i++) {
        g_autofree char *prefix = g_strdup_printf("part%zu", i);
        Brood__Command *command = apply_children(prefix, CHILDREN);
        operations[i] = (struct operation){.done = count_children, .data = &counts[i]};
        proposals_submit(world.plane->proposals, &operations[i], command);
        brood__command__free_unpacked(command, NULL);
    }
    if (behind) g_usleep(300000);
    shared_state_done(world.plane->state);
    ck_assert_int_eq(propose(&world, put_child("last", "/bin/true")), FAULT_NONE);
    if (behind) ck_assert_uint_ge(counts[1], APPLIES * CHILDREN);
    else if (clock_boot_ms() < began_ms + 250) ck_assert_uint_eq(counts[1], 2 * CHILDREN);
    for (size_t i = 0; i < APPLIES; i++) {
        ck_assert_int_eq(operations[i].result.fault.code, FAULT_NONE);
        apply_result_clear(&operations[i].result);
    }
}
END_TEST

START_TEST(a_proposal_returns_the_result_of_its_own_command)
{
    struct apply_result result = propose_for(&world, put_child("web", "/bin/true"));
    ck_assert(result.created);
    apply_result_clear(&result);
    result = propose_for(&world, put_child("web", "/bin/true"));
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    ck_assert(!result.created && !result.changed);
    apply_result_clear(&result);
    result = propose_for(&world, put_child("web", "/bin/false"));
    ck_assert(!result.created && result.changed);
    ck_assert_uint_eq(result.child->generation, 2);
    apply_result_clear(&result);
    ck_assert_int_eq(
        propose(&world, child_request("nobody", BROOD__CHILD_REQUEST__KIND__STOP, NULL)),
        FAULT_NOT_FOUND);
}
END_TEST

/* ---------------------------------------------------------- reads and leases */

static void *run_barriers(void *data)
{
    (void)data;
    for (int i = 0; i < 50; i++) {
        g_autofree char *name = g_strdup_printf("b%lx-%d", (unsigned long)pthread_self() % 4096, i);
        struct apply_result written = propose_for(&world, put_child(name, "/bin/true"));
        struct call call;
        call_open(&call, &world);
        ck_assert(call_barrier(&call));
        ck_assert_int_eq(call_wait(&call), FAULT_NONE);
        ck_assert_uint_ge(call.operation.result.index, written.index);
        call_close(&call);
        apply_result_clear(&written);
    }
    return NULL;
}

START_TEST(a_read_barrier_sees_all_earlier_acknowledged_writes)
{
    pthread_t threads[4];
    for (int i = 0; i < 4; i++)
        pthread_create(&threads[i], NULL, run_barriers, NULL);
    for (int i = 0; i < 4; i++)
        pthread_join(threads[i], NULL);
}
END_TEST

static uint64_t register_n1(void)
{
    struct apply_result result = propose_for(&world, register_node("n1", "id-1", "boot-1"));
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    uint64_t session = result.node->session;
    apply_result_clear(&result);
    return session;
}

START_TEST(only_the_newest_session_of_a_known_node_is_granted_a_lease)
{
    uint64_t session = register_n1();
    const struct {
        const char *node;
        uint64_t session;
        enum fault_code code;
    } wanted[] = {{"n1", session, FAULT_NONE},
                  {"n1", session + 1, FAULT_CONFLICT},
                  {"n1", session - 1, FAULT_CONFLICT},
                  {"n2", session, FAULT_CONFLICT},
                  {"", 0, FAULT_CONFLICT}};
    for (size_t i = 0; i < G_N_ELEMENTS(wanted); i++) {
        struct call call;
        call_open(&call, &world);
        ck_assert(call_renew(&call, wanted[i].node, wanted[i].session));
        ck_assert_int_eq(call_wait(&call), wanted[i].code);
        if (wanted[i].code == FAULT_NONE) {
            ck_assert_int_eq(call.operation.result.grant->duration_ms, LIMIT_LEASE_MAX_MS);
            ck_assert_int_eq(call.operation.result.grant->parameters->kill_budget_ms, 500);
        }
        call_close(&call);
    }
    shared_state_read(world.plane->state);
    int64_t remaining = leader_loop_lease_remaining_ms(world.plane->leader, "n1", session);
    shared_state_done(world.plane->state);
    ck_assert_int_gt(remaining, 0);
    ck_assert_int_le(remaining, LIMIT_LEASE_MAX_MS * 102 / 100 + 500);
}
END_TEST

static uint64_t commit_index(void)
{
    struct server_status status;
    server_status_get(world.plane->status, &status);
    return status.commit_raft_index;
}

/* The status follows ten times a second: until it has told the same for a second. */
static uint64_t settled_commit_index(void)
{
    uint64_t index = commit_index();
    for (int same = 0; same < 20; same++) {
        g_usleep(50000);
        if (commit_index() != index) {
            index = commit_index();
            same = 0;
        }
    }
    return index;
}

struct renewer {
    pthread_t thread;
    uint64_t session;
};

static void *run_renewals(void *data)
{
    const struct renewer *renewer = data;
    for (int i = 0; i < 10; i++) {
        struct call call;
        call_open(&call, &world);
        ck_assert(call_renew(&call, "n1", renewer->session));
        ck_assert_int_eq(call_wait(&call), FAULT_NONE);
        call_close(&call);
    }
    return NULL;
}

START_TEST(renewals_share_reads_and_write_no_log_entry)
{
    struct renewer renewers[10];
    uint64_t session = register_n1();
    uint64_t before = settled_commit_index(), began_ms = clock_boot_ms();
    for (int i = 0; i < 10; i++) {
        renewers[i].session = session;
        pthread_create(&renewers[i].thread, NULL, run_renewals, &renewers[i]);
    }
    for (int i = 0; i < 10; i++)
        pthread_join(renewers[i].thread, NULL);
    uint64_t took_ms = clock_boot_ms() - began_ms;
    ck_assert_uint_eq(settled_commit_index(), before);
    /* Ten in a row cannot share a read, and reads for renewals are 100 ms apart. */
    ck_assert_uint_ge(took_ms, 9 * 100);
}
END_TEST

/* ----------------------------------------------------------------- refusals */

static char *text_of(size_t size)
{
    char *text = g_malloc(size + 1);
    memset(text, 'x', size);
    text[size] = '\0';
    return text;
}

START_TEST(an_oversized_command_is_rejected_and_later_writes_succeed)
{
    g_autofree char *huge = text_of(9 * 1024 * 1024);
    ck_assert_int_eq(propose(&world, put_child("huge", huge)), FAULT_TOO_LARGE);
    ck_assert(!has_child(&world, "huge"));
    ck_assert_int_eq(propose(&world, put_child("small", "/bin/true")), FAULT_NONE);
}
END_TEST

/* The largest that are let through fill a whole segment of the log. */
START_TEST(the_largest_commands_are_stored)
{
    struct call calls[4];
    for (size_t i = 0; i < G_N_ELEMENTS(calls); i++) {
        g_autofree char *name = g_strdup_printf("large-%zu", i);
        g_autofree char *large = text_of(8 * 1024 * 1024 - 4096);
        call_open(&calls[i], &world);
        ck_assert(call_propose(&calls[i], put_child(name, large)));
    }
    for (size_t i = 0; i < G_N_ELEMENTS(calls); i++) {
        ck_assert_int_eq(call_wait(&calls[i]), FAULT_NONE);
        call_close(&calls[i]);
    }
    world_stop(&world);
    world_start(&world);
    ck_assert(has_child(&world, "large-3"));
}
END_TEST

START_TEST(a_malformed_command_is_rejected_and_later_writes_succeed)
{
    Brood__Command *nothing = g_new(Brood__Command, 1);
    brood__command__init(nothing);
    ck_assert_int_eq(propose(&world, nothing), FAULT_UNSUPPORTED);
    Brood__Command *hollow = put_child("hollow", "/bin/true");
    brood__child_spec__free_unpacked(hollow->put_child->spec, NULL);
    hollow->put_child->spec = NULL;
    ck_assert_int_ne(propose(&world, hollow), FAULT_NONE);
    ck_assert_int_eq(propose(&world, put_child("small", "/bin/true")), FAULT_NONE);
    world_stop(&world);
    world_start(&world);
    ck_assert(has_child(&world, "small"));
}
END_TEST

/* While a reader holds the state the loop cannot apply, so that what is proposed piles up. */
START_TEST(a_full_queue_refuses_more_and_recovers)
{
    enum { CALLS = 6000, QUEUE = 4096 };
    struct call *calls = g_new(struct call, CALLS);
    size_t done = 0, refused = 0;
    shared_state_read(world.plane->state);
    for (size_t i = 0; i < CALLS; i++) {
        g_autofree char *name = g_strdup_printf("q-%zu", i);
        call_open(&calls[i], &world);
        ck_assert(call_propose(&calls[i], put_child(name, "/bin/true")));
        if (i == 0) {
            g_usleep(100000);
        } /* the first waits to be applied, the others queue behind it */
    }
    shared_state_done(world.plane->state);
    for (size_t i = 0; i < CALLS; i++) {
        enum fault_code code = call_wait(&calls[i]);
        ck_assert_msg(code == FAULT_NONE || code == FAULT_UNAVAILABLE, "%s", fault_code_name(code));
        done += code == FAULT_NONE;
        refused += code == FAULT_UNAVAILABLE;
        call_close(&calls[i]);
    }
    ck_assert_uint_ge(done, QUEUE / 2);
    ck_assert_uint_ge(refused, CALLS - QUEUE - 1);
    ck_assert_int_eq(propose(&world, put_child("after", "/bin/true")), FAULT_NONE);
    g_free(calls);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("controlplane");
    TCase *running = tcase_create("running");
    SRunner *runner = srunner_create(suite);
    tcase_add_checked_fixture(running, set_up, tear_down);
    tcase_set_timeout(running, 120);
    tcase_add_test(running, many_threads_write_and_read_at_once);
    tcase_add_test(running, a_proposal_returns_the_result_of_its_own_command);
    tcase_add_test(running, no_child_is_overlooked_when_its_event_is_lost);
    tcase_add_test(running, a_read_barrier_sees_all_earlier_acknowledged_writes);
    tcase_add_test(running, only_the_newest_session_of_a_known_node_is_granted_a_lease);
    tcase_add_loop_test(
        running, entries_of_many_children_share_a_batch_only_when_they_have_waited_long, 0, 2);
    tcase_add_test(running, renewals_share_reads_and_write_no_log_entry);
    tcase_add_test(running, an_oversized_command_is_rejected_and_later_writes_succeed);
    tcase_add_test(running, the_largest_commands_are_stored);
    tcase_add_test(running, a_malformed_command_is_rejected_and_later_writes_succeed);
    tcase_add_test(running, a_full_queue_refuses_more_and_recovers);
    suite_add_tcase(suite, running);
    add_ends(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
