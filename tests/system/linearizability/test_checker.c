/* test_checker.c — tests the checker with hand-written histories, and with long histories that are
 * generated from the model and then corrupted. */
#include "tests/system/linearizability/window.h"

#include <check.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define SETS_MAX 1000000

static enum verdict verdict_of(const char *text)
{
    g_autoptr(GError) error = NULL;
    struct history *history = history_parse(text, &error);
    ck_assert_msg(history != NULL, "%s", error == NULL ? "" : error->message);
    ck_assert_uint_eq(history->names->len, 1);
    enum verdict verdict = search_name(history->names->pdata[0], SETS_MAX, NULL);
    history_free(history);
    return verdict;
}

struct written {
    const char *what, *text;
};

static const struct written linearizable[] = {
    {"nothing was asked of it", "unplaced a\n"},
    {"a write, and a read after it",
     "a 1 10 20 put value=x => created value=x generation=1 modify=5\n"
     "a 2 30 40 get => found value=x generation=1 modify=5\n"},
    {"a read during a write may see it or not", "a 1 10 90 put value=x => created\n"
                                                "a 2 20 30 get => missing\n"
                                                "a 3 40 50 get => found value=x generation=1\n"
                                                "a 2 60 70 get => found value=x\n"},
    {"of two that create at once, either may win", "a 1 10 50 create value=x => exists value=y\n"
                                                   "a 2 20 40 create value=y => created\n"},
    {"an unknown write that happened late", "a 1 10 - put value=x => unknown\n"
                                            "a 2 20 30 get => missing\n"
                                            "a 2 40 50 get => missing\n"
                                            "a 2 60 70 get => found value=x generation=1\n"},
    {"an unknown write that never happened", "a 1 10 - put value=x => unknown\n"
                                             "a 2 20 30 put value=y => created\n"
                                             "a 2 60 70 get => found value=y generation=1\n"},
    {"an unknown write between two known ones", "a 1 10 - put value=x => unknown\n"
                                                "a 2 20 30 put value=y => created generation=1\n"
                                                "a 2 40 50 put value=z => updated generation=3\n"},
    {"the same value again changes nothing",
     "a 1 10 20 put value=x => created generation=1 modify=7\n"
     "a 1 30 40 put value=x => updated generation=1 modify=7\n"},
    {"a compare-and-set, and one that comes too late",
     "a 1 10 20 put value=x => created generation=1 modify=7\n"
     "a 1 30 40 put value=y match=7 => updated generation=2 modify=9\n"
     "a 2 30 50 put value=z match=7 => precondition value=y modify=9\n"},
    {"its process may report something in between, which moves the index",
     "a 1 10 20 put value=x => created modify=7\n"
     "a 1 30 40 put value=y match=7 => precondition value=x modify=8\n"
     "a 1 50 60 put value=y match=8 => updated value=y modify=9\n"},
    {"a removal takes a while, and then the name is free",
     "a 1 10 20 put value=x => created\n"
     "a 1 30 40 delete => accepted\n"
     "a 2 50 60 start => removing value=x desired=stopped\n"
     "a 2 70 80 get => found value=x desired=stopped\n"
     "a 1 90 99 delete => accepted\n"
     "a 2 100 110 get => missing\n"
     "a 2 120 130 put value=y => created generation=1\n"},
    {"a name that is being removed is created again",
     "a 1 10 20 put value=x => created\n"
     "a 1 30 40 delete => accepted\n"
     "a 2 50 60 create value=x => created generation=1 desired=running\n"},
    {"stopped and started", "a 1 10 20 create value=x => created desired=running\n"
                            "a 1 30 40 stop => done desired=stopped generation=1\n"
                            "a 2 50 60 put value=y => updated desired=stopped generation=2\n"
                            "a 1 70 80 start => done desired=running generation=2\n"
                            "a 1 90 95 restart match=3 => precondition modify=90\n"},
    {"tokens grow, over lives too", "a 1 10 20 put value=x => created fence=0\n"
                                    "a 1 30 40 check fence=65537 => current fence=65537\n"
                                    "a 1 50 60 check fence=65537 => superseded fence=65538\n"
                                    "a 1 70 80 check fence=65538 => superseded fence=65538\n"
                                    "a 1 90 100 check fence=65538 => superseded fence=0\n"
                                    "a 1 110 120 delete => accepted\n"
                                    "a 1 130 140 check fence=65538 => missing\n"
                                    "a 1 150 160 create value=y => created fence=0\n"
                                    "a 1 170 180 check fence=131073 => current fence=131073\n"},
    {"what must exist exists",
     "a 1 10 20 put value=x match=any => precondition\n"
     "a 1 30 40 put value=x absent => created\n"
     "a 1 50 60 put value=y match=any => updated\n"
     "a 1 70 80 put value=z absent => precondition value=y generation=2\n"},
};

static const struct written not_linearizable[] = {
    {"a read before anything was written", "a 1 10 20 get => found value=x\n"
                                           "a 2 30 40 put value=x => created\n"},
    {"a write that was acknowledged is gone", "a 1 10 20 put value=x => created\n"
                                              "a 2 30 40 get => missing\n"},
    {"a read of what was overwritten before it began", "a 1 10 20 put value=x => created\n"
                                                       "a 1 30 40 put value=y => updated\n"
                                                       "a 2 50 60 get => found value=x\n"},
    {"two reads that saw one write come and go", "a 1 10 90 put value=x => created\n"
                                                 "a 2 20 30 get => found value=x\n"
                                                 "a 3 40 50 get => missing\n"},
    {"two that both created the name", "a 1 10 50 create value=x => created\n"
                                       "a 2 20 40 create value=y => created\n"},
    {"one that was refused although the name was free",
     "a 1 10 20 create value=x => exists value=y\n"
     "a 2 30 40 create value=y => created\n"},
    {"an unknown write that happened twice", "a 1 10 - put value=x => unknown\n"
                                             "a 2 20 30 put value=y => created generation=1\n"
                                             "a 2 40 50 get => found value=x generation=2\n"
                                             "a 2 60 70 put value=z => updated generation=3\n"
                                             "a 2 80 90 get => found value=x generation=4\n"},
    {"an unknown write that happened before it was asked for", "a 2 20 30 get => found value=x\n"
                                                               "a 1 40 - put value=x => unknown\n"},
    {"a write that was refused and happened all the same",
     "a 1 10 20 put value=x => created modify=7\n"
     "a 1 30 40 put value=y match=6 => precondition value=x modify=7\n"
     "a 1 50 60 get => found value=y\n"},
    {"two compare-and-sets upon one index", "a 1 10 20 put value=x => created modify=7\n"
                                            "a 1 30 40 put value=y match=7 => updated modify=9\n"
                                            "a 2 30 50 put value=z match=7 => updated modify=10\n"},
    {"a condition that held is said not to",
     "a 1 10 20 put value=x => created modify=7\n"
     "a 1 30 40 put value=y match=7 => precondition value=x modify=7\n"},
    {"an index that goes back", "a 1 10 20 put value=x => created modify=7\n"
                                "a 1 30 40 put value=y => updated modify=9\n"
                                "a 1 50 60 get => found value=y modify=8\n"},
    {"a generation left out", "a 1 10 20 put value=x => created generation=1\n"
                              "a 1 30 40 put value=y => updated generation=3\n"},
    {"an answer that shows somebody else's write as its own",
     "a 1 10 60 put value=x => created value=y generation=2\n"
     "a 2 20 50 put value=y => updated value=y generation=2\n"},
    {"a stop that was forgotten", "a 1 10 20 put value=x => created\n"
                                  "a 1 30 40 stop => done desired=stopped\n"
                                  "a 2 50 60 get => found desired=running\n"},
    {"a removed name that comes back", "a 1 10 20 put value=x => created\n"
                                       "a 1 30 40 delete => accepted\n"
                                       "a 2 50 60 get => missing\n"
                                       "a 2 70 80 get => found value=x\n"},
    {"a name without a process whose removal takes a while", "unplaced a\n"
                                                             "a 1 10 20 put value=x => created\n"
                                                             "a 1 30 40 delete => accepted\n"
                                                             "a 2 50 60 get => found value=x\n"},
    {"a token that is current again", "a 1 10 20 put value=x => created\n"
                                      "a 1 30 40 check fence=65537 => superseded fence=65538\n"
                                      "a 2 50 60 check fence=65537 => current fence=65537\n"},
    {"a token that is current after it was over",
     "a 1 10 20 put value=x => created\n"
     "a 1 30 40 check fence=65537 => superseded fence=65537\n"
     "a 2 50 60 check fence=65537 => current fence=65537\n"},
    {"two tokens that are current at once", "a 1 10 20 put value=x => created\n"
                                            "a 1 30 40 check fence=9 => current fence=9\n"
                                            "a 2 50 60 check fence=8 => current fence=8\n"},
    {"a token of the name's earlier life", "a 1 10 20 put value=x => created\n"
                                           "a 1 30 40 check fence=9 => current fence=9\n"
                                           "a 1 50 60 delete => accepted\n"
                                           "a 1 62 68 get => missing\n"
                                           "a 1 70 80 create value=y => created\n"
                                           "a 2 90 95 check fence=9 => current fence=9\n"},
    {"no token at all is current", "a 1 10 20 put value=x => created\n"
                                   "a 1 30 40 check fence=0 => current fence=0\n"},
};

START_TEST(linearizable_histories_are_accepted)
{
    const struct written *written = &linearizable[_i];
    ck_assert_msg(verdict_of(written->text) == LINEARIZABLE, "%s", written->what);
}
END_TEST

START_TEST(non_linearizable_histories_are_rejected)
{
    const struct written *written = &not_linearizable[_i];
    ck_assert_msg(verdict_of(written->text) == NOT_LINEARIZABLE, "%s", written->what);
}
END_TEST

START_TEST(each_name_is_checked_independently)
{
    g_autoptr(GError) error = NULL;
    struct history *history = history_parse("# two names\n"
                                            "a 1 10 20 put value=x => created\n"
                                            "b 1 30 40 get => missing\n"
                                            "a 1 50 60 get => found value=x\n"
                                            "b 2 70 80 create value=x => created generation=1\n",
                                            &error);
    ck_assert_ptr_nonnull(history);
    ck_assert_uint_eq(history->names->len, 2);
    for (guint i = 0; i < 2; i++)
        ck_assert_int_eq(search_name(history->names->pdata[i], SETS_MAX, NULL), LINEARIZABLE);
    history_free(history);
}
END_TEST

START_TEST(a_malformed_history_is_rejected_with_its_line_number)
{
    static const char *const malformed[] = {
        "a 1 10 20 put value=x created\n",
        "a 1 10 20 put value=x =>\n",
        "a 1 10 20 put value=x => fine\n",
        "a 1 10 20 push value=x => created\n",
        "a 1 10 20 put colour=x => created\n",
        "a 1 10 20 put value=x => created colour=x\n",
        "a 1 20 10 put value=x => created\n",
        "a 1 x 10 put value=x => created\n",
        "a 1 10 - put value=x => created\n",
        "a 1 10 20 put value=x => unknown\n",
        "a 1 10 20 get => created\n",
        "a 1 10 20 put value=x => created modify=-1\n",
        "a 1\n",
    };
    for (size_t i = 0; i < G_N_ELEMENTS(malformed); i++) {
        g_autoptr(GError) error = NULL;
        g_autofree char *text = g_strconcat("unplaced a\n", malformed[i], NULL);
        ck_assert_msg(history_parse(text, &error) == NULL, "taken: %s", malformed[i]);
        ck_assert_msg(g_str_has_prefix(error->message, "line 2: "), "%s", error->message);
    }
}
END_TEST

/* ------------------------------------------------------------------ long histories */

/* Numbers that are the same on every machine. */
static uint64_t next_number(uint64_t *seed)
{
    *seed ^= *seed << 13;
    *seed ^= *seed >> 7;
    *seed ^= *seed << 17;
    return *seed;
}

/* What a correct name answers when many ask at once: each operation takes effect at a moment of its
 * own within its time, moments come in order, and a few are never answered. */
static char *make_history(uint64_t seed, size_t count)
{
    GString *text = g_string_new("unplaced a\n");
    uint64_t generation = 0, modify = 1, now = 1000, value = 0;

    for (size_t i = 0; i < count; i++) {
        uint64_t kind = next_number(&seed) % 10, before = next_number(&seed) % 300;
        uint64_t after = next_number(&seed) % 300;
        bool open = next_number(&seed) % 100 == 0;
        g_autofree char *shown = NULL, *times = NULL;
        const char *answer = NULL;
        bool makes = generation == 0;

        now += 50;
        if (kind < 4) {
            value = i;
            generation += 1;
            modify += 1;
            answer = makes ? "created" : "updated";
        } else if (kind == 9 && !makes) {
            generation = 0;
            modify += 1;
            answer = "accepted";
        } else {
            answer = makes ? "missing" : "found";
            open = false; /* nobody needs a read without an answer */
        }
        times = open ? g_strdup_printf("%" PRIu64 " -", now - before)
                     : g_strdup_printf("%" PRIu64 " %" PRIu64, now - before, now + after);
        shown = generation == 0
                    ? g_strdup("")
                    : g_strdup_printf(" value=v%" PRIu64 " generation=%" PRIu64 " modify=%" PRIu64,
                                      value, generation, modify);
        if (kind < 4) {
            g_string_append_printf(text, "a %zu %s put value=v%" PRIu64 " => %s%s\n", i % 8, times,
                                   value, open ? "unknown" : answer, open ? "" : shown);
        } else if (kind == 9 && !makes) {
            g_string_append_printf(text, "a %zu %s delete => %s\n", i % 8, times,
                                   open ? "unknown" : answer);
        } else {
            g_string_append_printf(text, "a %zu %s get => %s%s\n", i % 8, times, answer, shown);
        }
    }
    return g_string_free(text, FALSE);
}

START_TEST(long_linearizable_histories_are_accepted)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        g_autofree char *text = make_history(seed * 7919, 2000);
        ck_assert_msg(verdict_of(text) == LINEARIZABLE, "seed %" PRIu64, seed);
    }
}
END_TEST

/* Two answers that came at quite different times, exchanged. */
START_TEST(two_exchanged_answers_in_a_long_history_are_found)
{
    unsigned found = 0;

    for (uint64_t seed = 1; seed <= 20; seed++) {
        g_autofree char *text = make_history(seed * 104729, 500);
        g_autoptr(GError) error = NULL;
        struct history *history = history_parse(text, &error);
        ck_assert_ptr_nonnull(history);
        struct name_history *name = history->names->pdata[0];
        struct operation *first = NULL, *second = NULL;
        for (guint i = 100; i < name->operations->len && second == NULL; i++) {
            struct operation *operation = name->operations->pdata[i];
            if (operation->outcome != OUTCOME_FOUND) continue;
            if (first == NULL) {
                first = operation;
            } else if (operation->invoked_us > first->returned_us + 2000 &&
                       operation->seen.modify != first->seen.modify) {
                second = operation;
            }
        }
        ck_assert_ptr_nonnull(second);
        struct seen seen = first->seen;
        first->seen = second->seen;
        second->seen = seen;
        ck_assert_int_eq(search_name(name, SETS_MAX, NULL), NOT_LINEARIZABLE);
        struct window *window = window_find(name, SETS_MAX);
        ck_assert_uint_eq(window->to_us, first->returned_us);
        ck_assert_uint_le(window->operations->len, 40);
        found += 1;
        window_free(window);
        history_free(history);
    }
    ck_assert_uint_eq(found, 20);
}
END_TEST

START_TEST(a_counterexample_contains_only_the_conflicting_operations)
{
    g_autoptr(GError) error = NULL;
    struct history *history =
        history_parse("a 1 1000 2000 put value=x => created value=x generation=1 modify=3\n"
                      "a 2 3000 4000 get => found value=x\n"
                      "a 2 4000 9000 put value=q match=2 => precondition value=x modify=3\n"
                      "a 1 5000 6000 put value=y => updated value=y generation=2 modify=5\n"
                      "a 2 10000 10500 check fence=0 => superseded fence=0\n"
                      "a 3 11000 12000 get => found value=x generation=1 modify=3\n"
                      "a 1 13000 14000 get => found value=y generation=2 modify=5\n",
                      &error);
    ck_assert_ptr_nonnull(history);
    struct window *window = window_find(history->names->pdata[0], SETS_MAX);
    ck_assert_uint_eq(window->to_us, 12000);
    ck_assert_uint_eq(window->from_us, 5000);
    ck_assert_uint_eq(window->operations->len, 2);
    g_autofree char *text = window_text(history->names->pdata[0], window);
    ck_assert_ptr_nonnull(strstr(text, "put value=y => updated"));
    ck_assert_ptr_nonnull(strstr(text, "modify=3  <- fits nowhere"));
    window_free(window);
    history_free(history);
}
END_TEST

START_TEST(a_search_that_exceeds_its_limit_is_undecided)
{
    GString *text = g_string_new("a 0 1 2 put value=w => created generation=1\n");
    for (unsigned i = 0; i < 24; i++)
        g_string_append_printf(text, "a %u 10 - put value=v%u => unknown\n", i, i);
    g_string_append(text, "a 0 20 30 get => missing\n");
    g_autofree char *whole = g_string_free(text, FALSE);
    struct history *history = history_parse(whole, NULL);
    ck_assert_int_eq(search_name(history->names->pdata[0], 10000, NULL), UNDECIDED);
    history_free(history);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("linearizability");
    TCase *checker = tcase_create("checker");
    tcase_add_loop_test(checker, linearizable_histories_are_accepted, 0,
                        G_N_ELEMENTS(linearizable));
    tcase_add_loop_test(checker, non_linearizable_histories_are_rejected, 0,
                        G_N_ELEMENTS(not_linearizable));
    tcase_add_test(checker, each_name_is_checked_independently);
    tcase_add_test(checker, a_malformed_history_is_rejected_with_its_line_number);
    tcase_add_test(checker, long_linearizable_histories_are_accepted);
    tcase_add_test(checker, two_exchanged_answers_in_a_long_history_are_found);
    tcase_add_test(checker, a_counterexample_contains_only_the_conflicting_operations);
    tcase_add_test(checker, a_search_that_exceeds_its_limit_is_undecided);
    tcase_set_timeout(checker, 60);
    suite_add_tcase(suite, checker);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
