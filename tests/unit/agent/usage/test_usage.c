#include "agent/usage/decide/process_sums.h"
#include "agent/usage/decide/usage_metrics.h"
#include "lib/base/message.h"
#include "lib/model/manifest/replica.h"
#include "tests/unit/agent/suites.h"
#include <string.h>

#define MIB (UINT64_C(1) << 20)

/* ---------------------------------------------------------------- the kernel's files */

START_TEST(a_value_is_found_by_its_whole_key_and_only_on_a_complete_line)
{
    static const char text[] = "inactive_file 7\nactive_file_x 8\nactive_file 9\n"
                               "RssAnon:\t     12 kB\nlimit max\ncut 12";
    uint64_t value = 0;
    ck_assert(kernel_text_value(text, "inactive_file", &value) && value == 7);
    ck_assert(kernel_text_value(text, "active_file", &value) && value == 9);
    ck_assert(kernel_text_value(text, "RssAnon:", &value) && value == 12 * 1024);
    ck_assert(!kernel_text_value(text, "file", &value));
    ck_assert(!kernel_text_value(text, "limit", &value));
    ck_assert(!kernel_text_value(text, "cut", &value));
    ck_assert(!kernel_text_value("", "cut", &value));
    ck_assert_uint_eq(value, 12 * 1024);
}
END_TEST

START_TEST(the_name_of_a_process_cannot_forge_its_fields)
{
    struct process_stat stat;
    ck_assert(kernel_text_process_stat(
        "42 (a) Z 9 9\n9) S 7 41 40 0 -1 4194304 1 2 3 4 100 20 3000 400 20 0 1 0 99 1\n", &stat));
    ck_assert(stat.pid == 42 && stat.parent == 7 && stat.session == 40 && !stat.is_zombie);
    ck_assert(stat.own_ticks == 120 && stat.reaped_ticks == 3400);
    ck_assert_uint_eq(stat.start_ticks, 99);
    ck_assert(kernel_text_process_stat("1 (a) Z 7 1 1 0 -1 0 0 0 0 0 1 1 0 0 20 0 1 0 9\n", &stat));
    ck_assert(stat.is_zombie);
    ck_assert(kernel_text_process_stat("1 (a) Z 7 1 1 0 -1 0 0 0 0 0 1 1 0 0 20 0 3 0 9\n", &stat));
    ck_assert(!stat.is_zombie);
    ck_assert(!kernel_text_process_stat("42 (a) S 7 41 40 0", &stat));
    ck_assert(!kernel_text_process_stat("", &stat));
}
END_TEST

START_TEST(idle_waiting_and_stolen_time_is_not_busy)
{
    uint64_t ticks = 0;
    ck_assert(kernel_text_busy_ticks("cpu  1 2 4 8 16 32 64 128 256 512\ncpu0 1 1\n", &ticks));
    ck_assert_uint_eq(ticks, 1 + 2 + 4 + 32 + 64);
    ck_assert(!kernel_text_busy_ticks("cpu0 1 2 4 8 16 32 64 128\n", &ticks));
}
END_TEST

START_TEST(a_cgroup_is_found_by_its_controller)
{
    ck_assert_ptr_null(kernel_text_cgroup_path((char[]){"3:cpuset:/a"}, "cpu"));
    ck_assert_ptr_null(kernel_text_cgroup_path((char[]){"3:cpuset:/a"}, NULL));
    ck_assert_ptr_null(kernel_text_cgroup_path((char[]){"0::/d"}, "memory"));
    char v1[] = "2:cpuacct,cpu:/b:c", v2[] = "0::/d";
    ck_assert_str_eq(kernel_text_cgroup_path(v1, "cpu"), "/b:c");
    ck_assert_str_eq(kernel_text_cgroup_path(v2, NULL), "/d");
}
END_TEST

/* ---------------------------------------------------------------- sums over processes */

START_TEST(a_child_has_its_session_and_the_descendants_of_that)
{
    static const struct process_stat all[] = {
        {.pid = 1, .parent = 0, .session = 1},    {.pid = 10, .parent = 1, .session = 10},
        {.pid = 11, .parent = 1, .session = 10},  {.pid = 12, .parent = 11, .session = 12},
        {.pid = 13, .parent = 12, .session = 12}, {.pid = 20, .parent = 1, .session = 20},
        {.pid = 30, .parent = 31, .session = 30}, {.pid = 31, .parent = 30, .session = 30},
    };
    g_autoptr(GArray) processes = g_array_new(FALSE, FALSE, sizeof all[0]);
    g_autoptr(GArray) members = g_array_new(FALSE, FALSE, sizeof all[0]);
    g_autoptr(GHashTable) children = g_hash_table_new(NULL, NULL);
    g_array_append_vals(processes, all, G_N_ELEMENTS(all));
    g_hash_table_insert(children, GINT_TO_POINTER(10), members);
    process_sums_assign(processes, children);
    ck_assert_uint_eq(members->len, 4);
    for (guint i = 0; i < members->len; i++)
        ck_assert_int_eq(g_array_index(members, struct process_stat, i).pid, 10 + (int)i);
}
END_TEST

/* Each history ends with a step whose total is 0, and each step with a pid of 0. */
static const struct {
    uint64_t total;
    struct process_count counts[4];
} histories[][5] = {
    /* A subprocess that lived between two samples. */
    {{5, {{1, 5, 0}}}, {36, {{1, 6, 30}}}},
    /* One that was seen, used 10 more, and was reaped. */
    {{105, {{2, 100, 0}, {1, 5, 0}}}, {115, {{1, 5, 110}}}},
    /* The same, but its parent was read just before it waited. */
    {{105, {{1, 5, 0}, {2, 100, 0}}}, {105, {{1, 5, 0}}}, {115, {{1, 5, 110}}}},
    /* An orphan ends: its time stays, and does not hide that of others for good. */
    {{105, {{1, 5, 0}, {2, 100, 0}}}, {106, {{1, 6, 0}}}, {107, {{1, 7, 0}}}, {127, {{1, 7, 20}}}},
    /* Its pid is used again. */
    {{105, {{1, 5, 0}, {2, 100, 0}}}, {108, {{1, 5, 100}, {2, 3, 0}}}},
};

START_TEST(the_time_of_each_process_is_counted_once)
{
    struct process_counter counter = {0};
    for (size_t step = 0; histories[_i][step].total != 0; step++) {
        GArray *counts = g_array_new(FALSE, FALSE, sizeof(struct process_count));
        for (const struct process_count *count = histories[_i][step].counts; count->pid; count++)
            g_array_append_vals(counts, count, 1);
        ck_assert_uint_eq(process_counter_update(&counter, counts), histories[_i][step].total);
    }
    process_counter_clear(&counter);
}
END_TEST

START_TEST(shared_memory_is_measured_again_only_when_it_may_have_changed)
{
    struct memory_sharing sharing = {0};
    ck_assert(memory_sharing_is_outdated(&sharing, 3, 300 * MIB, 1000));
    sharing = (struct memory_sharing){1000, 3, 300 * MIB, 100 * MIB};
    ck_assert(!memory_sharing_is_outdated(&sharing, 3, 302 * MIB, 6000));
    ck_assert_uint_eq(memory_sharing_apply(&sharing, 302 * MIB), 102 * MIB);
    ck_assert(memory_sharing_is_outdated(&sharing, 4, 300 * MIB, 6000));
    ck_assert(memory_sharing_is_outdated(&sharing, 3, 290 * MIB, 6000));
    ck_assert(memory_sharing_is_outdated(&sharing, 3, 300 * MIB, 61000));
}
END_TEST

/* ---------------------------------------------------------------- the table */

static struct usage_table *table;
static Brood__ChildSpec spec;
static struct usage_child web;
static GArray *children; /* only `web` */
static uint64_t now_ms;

static void set_up(void)
{
    table = usage_table_new();
    brood__child_spec__init(&spec);
    spec.name = (char *)"web";
    web = (struct usage_child){{.name = "web", .epoch = 7, .incarnation = 1, .pid = 42}, &spec};
    children = g_array_new(FALSE, FALSE, sizeof web);
    g_array_set_size(children, 1);
    now_ms = 0;
}

static void tear_down(void)
{
    usage_table_free(table);
    g_array_unref(children);
}

/* A round in which `web` has used `cpu_us` so far; 0: a round without it. */
static void add_round(uint64_t cpu_us)
{
    now_ms += USAGE_PERIOD_MS;
    struct usage_sample node = usage_sample_unknown(&(struct usage_subject){0}, now_ms);
    struct usage_sample child = usage_sample_unknown(&web.subject, now_ms);
    g_autoptr(GArray) samples = g_array_new(FALSE, FALSE, sizeof child);
    node.values[USAGE_CPU_US] = now_ms * 1500;
    node.values[USAGE_PROCESSORS] = 2;
    child.values[USAGE_CPU_US] = cpu_us;
    child.values[USAGE_MEMORY_BYTES] = 3 * MIB;
    if (cpu_us != 0) g_array_append_val(samples, child);
    usage_table_add(table, now_ms, &node, samples);
}

static Brood__Usage *report(bool with_history)
{
    g_array_index(children, struct usage_child, 0) = web;
    return usage_table_report(table, "n1", children, with_history, now_ms);
}

START_TEST(a_rate_needs_two_samples_and_unknown_values_are_unset)
{
    message_autofree Brood__Usage *none = report(true);
    ck_assert(!none->nodes[0]->has_at && !none->children[0]->has_memory_bytes);
    add_round(1000000);
    message_autofree Brood__Usage *first = report(false);
    ck_assert(!first->children[0]->has_cpu_millis && !first->children[0]->has_read_bytes);
    ck_assert(!first->nodes[0]->has_cpu_millis && !first->nodes[0]->has_memory_bytes);
    ck_assert_uint_eq(first->children[0]->memory_bytes, 3 * MIB);
    add_round(2250000);
    message_autofree Brood__Usage *second = report(false);
    ck_assert_uint_eq(second->children[0]->cpu_millis, 250);
    ck_assert_uint_eq(second->children[0]->cpu_ms, 2250);
    ck_assert_uint_eq(second->children[0]->n_history, 0);
    ck_assert_uint_eq(second->nodes[0]->cpu_millis, 1500);
    ck_assert_uint_eq(second->nodes[0]->cpu_capacity_millis, 2000);
    now_ms += USAGE_AGE_MAX_MS + 1;
    message_autofree Brood__Usage *stale = report(false);
    ck_assert(!stale->nodes[0]->has_cpu_millis && !stale->children[0]->has_cpu_millis);
}
END_TEST

START_TEST(a_restart_keeps_the_history_but_not_the_values)
{
    add_round(1000000);
    add_round(2000000);
    web.subject.incarnation++;
    message_autofree Brood__Usage *restarted = report(true);
    ck_assert(!restarted->children[0]->has_memory_bytes && !restarted->children[0]->has_cpu_ms);
    ck_assert_uint_eq(restarted->children[0]->n_history, 2);
    add_round(3000000);
    message_autofree Brood__Usage *sampled = report(true);
    ck_assert(sampled->children[0]->has_memory_bytes && !sampled->children[0]->has_cpu_millis);
    ck_assert_uint_eq(sampled->children[0]->history[1]->cpu_millis, 200);
}
END_TEST

START_TEST(the_history_is_bounded_and_ends_with_the_child)
{
    for (uint64_t i = 1; i <= USAGE_HISTORY_POINTS + 7; i++)
        add_round(i * 5000);
    message_autofree Brood__Usage *full = report(true);
    ck_assert_uint_eq(full->children[0]->n_history, USAGE_HISTORY_POINTS);
    for (size_t i = 0; i < USAGE_HISTORY_POINTS; i++) {
        ck_assert_uint_eq(full->children[0]->history[i]->at, (i + 8) * USAGE_PERIOD_MS);
        ck_assert_uint_eq(full->children[0]->history[i]->cpu_millis, 1);
    }
    add_round(0);
    add_round(1);
    message_autofree Brood__Usage *again = report(true);
    ck_assert_uint_eq(again->children[0]->n_history, 1);
    ck_assert_uint_eq(again->nodes[0]->n_history, USAGE_HISTORY_POINTS);
}
END_TEST

START_TEST(metrics_use_base_units_and_omit_unknown_values)
{
#define LABELS "{name=\"web\",service=\"\",application=\"web\"}"
    Brood__Limits limits = BROOD__LIMITS__INIT;
    MESSAGE_SET(&limits, cpu_millis, 1050);
    spec.limits = &limits;
    add_round(2000034);
    g_array_index(children, struct usage_child, 0) = web;
    g_autofree char *text = usage_metrics_format(table, children, false, now_ms);
    ck_assert_ptr_nonnull(strstr(text, "# TYPE brood_child_cpu_seconds_total counter\n"
                                       "brood_child_cpu_seconds_total" LABELS " 2.000034\n"));
    ck_assert_ptr_nonnull(strstr(text, "\nbrood_child_cpu_limit_cores" LABELS " 1.050000\n"));
    ck_assert_ptr_nonnull(strstr(text, "\nbrood_child_memory_used_bytes" LABELS " 3145728\n"));
    ck_assert_ptr_nonnull(strstr(text, "\nbrood_node_cpu_seconds_total 7.500000\n"));
    ck_assert_ptr_null(strstr(text, "\nbrood_child_read_bytes_total"));
}
END_TEST

/* A round with one worker of "room" for each character of `keys`. Each has used `cpu_us`. */
static void add_workers_round(const char *keys, uint64_t cpu_us)
{
    now_ms += USAGE_PERIOD_MS;
    struct usage_sample node = usage_sample_unknown(&(struct usage_subject){0}, now_ms);
    g_autoptr(GArray) samples = g_array_new(FALSE, FALSE, sizeof node);
    spec.service = (char *)"room";
    g_array_set_size(children, 0);
    for (const char *key = keys; *key != '\0'; key++) {
        struct usage_child worker = {{.epoch = 7, .pid = *key, .is_worker = true}, &spec};
        g_autofree char *name = key_name("room", (char[]){*key, '\0'});
        g_strlcpy(worker.subject.name, name, sizeof worker.subject.name);
        struct usage_sample sample = usage_sample_unknown(&worker.subject, now_ms);
        sample.values[USAGE_CPU_US] = cpu_us;
        sample.values[USAGE_MEMORY_BYTES] = MIB;
        g_array_append_val(children, worker);
        g_array_append_val(samples, sample);
    }
    usage_table_add(table, now_ms, &node, samples);
}

START_TEST(workers_are_summed_and_a_total_keeps_what_a_sleeping_worker_has_used)
{
#define ROOM "{service=\"room\",application=\"room\"}"
    add_workers_round("abc", 1000000);
    add_workers_round("ab", 3000000);
    g_autofree char *text = usage_metrics_format(table, children, false, now_ms);
    ck_assert_ptr_nonnull(strstr(text, "\nbrood_workers_cpu_seconds_total" ROOM " 7.000000\n"));
    ck_assert_ptr_nonnull(strstr(text, "\nbrood_workers_memory_used_bytes" ROOM " 2097152\n"));
    ck_assert_ptr_null(strstr(text, "\nbrood_workers_read_bytes_total"));
    ck_assert_ptr_null(strstr(text, "{name="));
    g_autofree char *singly = usage_metrics_format(table, children, true, now_ms);
    ck_assert_ptr_nonnull(strstr(singly, "\nbrood_child_cpu_seconds_total{name=\"room"));
}
END_TEST

START_TEST(a_name_cannot_end_its_label)
{
    g_strlcpy(web.subject.name, "room/\"\\\n", sizeof web.subject.name);
    add_round(1);
    g_array_index(children, struct usage_child, 0) = web;
    g_autofree char *text = usage_metrics_format(table, children, true, now_ms);
    ck_assert_ptr_nonnull(strstr(text, "{name=\"room/\\\"\\\\\\n\",service="));
}
END_TEST

Suite *suite_usage(void)
{
    Suite *suite = suite_create("usage");
    TCase *tests = tcase_create("usage");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_value_is_found_by_its_whole_key_and_only_on_a_complete_line);
    tcase_add_test(tests, the_name_of_a_process_cannot_forge_its_fields);
    tcase_add_test(tests, idle_waiting_and_stolen_time_is_not_busy);
    tcase_add_test(tests, a_cgroup_is_found_by_its_controller);
    tcase_add_test(tests, a_child_has_its_session_and_the_descendants_of_that);
    tcase_add_loop_test(tests, the_time_of_each_process_is_counted_once, 0,
                        G_N_ELEMENTS(histories));
    tcase_add_test(tests, shared_memory_is_measured_again_only_when_it_may_have_changed);
    tcase_add_test(tests, a_rate_needs_two_samples_and_unknown_values_are_unset);
    tcase_add_test(tests, a_restart_keeps_the_history_but_not_the_values);
    tcase_add_test(tests, the_history_is_bounded_and_ends_with_the_child);
    tcase_add_test(tests, metrics_use_base_units_and_omit_unknown_values);
    tcase_add_test(tests, workers_are_summed_and_a_total_keeps_what_a_sleeping_worker_has_used);
    tcase_add_test(tests, a_name_cannot_end_its_label);
    suite_add_tcase(suite, tests);
    return suite;
}
