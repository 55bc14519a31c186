/* sleepers — the heap that the replicated state needs for a running replica, and for a sleeping
 * worker with a state of one byte. It runs under Check because it uses the unit tests' commands. */
#include "lib/base/message.h"
#include "lib/model/manifest/replica.h"
#include "tests/unit/raft_fsm/build.h"
#include <malloc.h>
#include <stdio.h>

#define BATCH 1000
#define BATCHES 3 /* before the measurement, to fill the ring of events, and again during it */
#define MANIFEST                                                                                   \
    "{'update':{'stable_ms':0},'children':[{'name':'%s','command':['x'],'channel':true,"           \
    "'handoff_timeout_ms':5000,'count':%s}]}"

static struct state *state;

static void submit(Brood__Command *command)
{
    struct apply_result result;
    state_apply(state, command, &result);
    ck_assert_msg(result.changed, "%s", result.fault.detail);
    apply_result_clear(&result);
    message_free(command);
}

static void add_child(unsigned number, bool sleeps)
{
    g_autofree char *key = g_strdup_printf("user-%u", number),
                    *node = g_strdup_printf("n%u", number / BATCH);
    g_autofree char *service = sleeps ? g_strdup("web") : g_strdup_printf("web%u", number / BATCH);
    g_autofree char *name =
        sleeps ? worker_name(service, key) : replica_name(service, number % BATCH);
    if (number % BATCH == 0) submit(register_node(node, node, "boot"));
    if (sleeps ? number == 0 : number % BATCH == 0)
        submit(apply_manifest(MANIFEST, service, sleeps ? "'on_demand'" : G_STRINGIFY(BATCH)));
    if (sleeps) submit(worker_request(key, false));
    submit(assign(state, name, node));
    submit(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
    if (!sleeps) return;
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
        add_child(number, _i == 1);
    }
    printf("heap_per_%s %.0f bytes\n", _i == 1 ? "sleeping_worker" : "replica",
           (heap_bytes() - before) / (BATCHES * BATCH));
    state_free(state);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("sleepers");
    TCase *tests = tcase_create("sleepers");
    tcase_set_timeout(tests, 120);
    tcase_add_loop_test(tests, measure, 0, 2);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_SILENT);
    int failed = srunner_ntests_failed(runner);
    if (failed > 0) srunner_print(runner, CK_NORMAL);
    srunner_free(runner);
    return failed > 0;
}
