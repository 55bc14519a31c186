/* sleepers — the heap that the replicated state needs for a running replica, and for a sleeping
 * worker with a state of one byte and with versions of its files. It runs under Check because it
 * uses the unit tests' commands. */
#include "lib/base/message.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/saved_files.h"
#include "tests/unit/raft_fsm/build.h"
#include <malloc.h>
#include <stdio.h>

#define BATCH 1000
#define BATCHES 3 /* before the measurement, to fill the ring of events, and again during it */
#define MANIFEST                                                                                   \
    "{'update':{'stable_ms':0},'children':[{'name':'%s','command':['x'],'channel':true,"           \
    "'handoff_timeout_ms':5000,'count':%s}]}"
#define SAVE_INTERVAL_MS 10000 /* the default */
#define ENTRIES_PER_SAVE 1000

struct kind {
    const char *name;
    bool sleeps;
    unsigned saves;
};

static const struct kind kinds[] = {
    {"replica", false, 0},
    {"sleeping_worker", true, 0},
    {"sleeper_with_one_version", true, 1},
    {"sleeper_with_full_history", true, 12}, /* more than are kept by default */
};

static const struct kind ring_filler = {"", true, 48};

static struct state *state;
static uint64_t now_ms = UINT64_C(1800000000000);

static void submit(Brood__Command *command)
{
    struct apply_result result;
    command->at_ms = now_ms;
    state_apply(state, command, &result);
    ck_assert_msg(result.changed, "%s", result.fault.detail);
    apply_result_clear(&result);
    message_free(command);
}

/* Versions are stored as differences between their numbers, so these are as far apart as in a busy
 * cluster. Every third save makes a new base. */
static void add_versions(const char *name, unsigned count)
{
    uint64_t parent_id = 0;
    for (unsigned i = 0; i < count; i++) {
        uint64_t id = (state_index(state) * ENTRIES_PER_SAVE) << OBJECT_INDEX_SHIFT;
        Brood__Command *command = commit_save(state, name, id);
        Brood__CommitSave *save = command->commit_saves->saves[0];
        MESSAGE_SET(save, parent_id, i % 3 != 0 ? parent_id : 0);
        MESSAGE_SET(save, bytes, i % 3 != 0 ? 20000 : 1000000);
        MESSAGE_SET(save, whole_bytes, save->size_bytes = 1000000 + 4096 * i);
        parent_id = id;
        now_ms += SAVE_INTERVAL_MS;
        submit(command);
    }
}

/* The service is created stopped, so that its first release ends without trying a key. Until then,
 * every key would also have the record of a trial. */
static void add_on_demand_service(void)
{
    submit(apply_manifest(MANIFEST, "web", "'on_demand','initial_state':'stopped'"));
    submit(workload_request("{'kind':'start','names':['web']}"));
}

static void add_child(unsigned number, const struct kind *kind)
{
    bool sleeps = kind->sleeps;
    g_autofree char *key = g_strdup_printf("user-%u", number),
                    *node = g_strdup_printf("n%u", number / BATCH);
    g_autofree char *service = sleeps ? g_strdup("web") : g_strdup_printf("web%u", number / BATCH);
    g_autofree char *name = sleeps ? key_name(service, key) : replica_name(service, number % BATCH);
    if (number % BATCH == 0) submit(register_node(node, node, "boot"));
    if (sleeps && number == 0) add_on_demand_service();
    if (!sleeps && number % BATCH == 0)
        submit(apply_manifest(MANIFEST, service, G_STRINGIFY(BATCH)));
    if (sleeps) submit(key_request(key, false));
    submit(assign(state, name, node));
    submit(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
    if (!sleeps) return;
    add_versions(name, kind->saves);
    submit(report_handoff(state, name, BROOD__HANDOFF_RESPONSE__KIND__RESUME, "7"));
    submit(report(state, name, BROOD__CHILD_STATE__STOPPED, true));
}

static double heap_bytes(void)
{
    struct mallinfo2 heap = mallinfo2();
    return (double)(heap.uordblks + heap.hblkhd);
}

START_TEST(measure)
{
    double before = 0;
    state = state_new();
    for (unsigned number = 0; number < 2 * BATCHES * BATCH; number++) {
        if (number == BATCHES * BATCH) before = heap_bytes();
        /* The first keys also fill the ring of changed objects, whose size is constant. */
        bool fills_ring = kinds[_i].saves > 0 && number < BATCHES * BATCH;
        add_child(number, fills_ring ? &ring_filler : &kinds[_i]);
    }
    printf("heap_per_%s %.0f bytes\n", kinds[_i].name, (heap_bytes() - before) / (BATCHES * BATCH));
    state_free(state);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("sleepers");
    TCase *tests = tcase_create("sleepers");
    tcase_set_timeout(tests, 120);
    tcase_add_loop_test(tests, measure, 0, G_N_ELEMENTS(kinds));
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_SILENT);
    int failed = srunner_ntests_failed(runner);
    if (failed > 0) srunner_print(runner, CK_NORMAL);
    srunner_free(runner);
    return failed > 0;
}
