/* Every event in every state of a copy, for the record of a child and that of a key. */
#include "raft_fsm/store/copy_state.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/key_table.h"
#include "raft_fsm/store/state_internal.h"
#include "tests/unit/raft_fsm/build.h"

static const struct file_copy copies[] = {
    {FILE_COPY(ABSENT), 0, NULL, NULL},    {FILE_COPY(PLAIN), 0, "n1", NULL},
    {FILE_COPY(VALID), 7, "n1", NULL},     {FILE_COPY(CHANGED), 7, "n1", NULL},
    {FILE_COPY(STRANDED), 7, "n1", "old"}, {FILE_COPY(SOLE), 7, "n1", "old"},
};
#define STATES ((int)G_N_ELEMENTS(copies))

/* What each event does, stated without the product's table. `changes` are files that no version
 * has ever had. */
enum effect { KEEPS, SETS, CLEARS };
static const struct rule {
    enum effect epoch, changes, error;
} rules[COPY_EVENTS] = {
    [COPY_ISSUED] = {.epoch = SETS},
    [COPY_REVOKED] = {.epoch = CLEARS, .error = CLEARS},
    [COPY_FILES_KEPT] = {.changes = SETS},
    [COPY_FILES_GONE] = {.changes = CLEARS, .error = CLEARS},
    [COPY_SAVE_FAILED] = {.changes = SETS, .error = SETS},
    [COPY_VERSION_LOST] = {.error = SETS},
    [COPY_ERROR_ENDED] = {.error = CLEARS},
    [COPY_SETTLED] = {.changes = CLEARS, .error = CLEARS},
};

static struct state *state;
static struct child_record *child; /* on n1 */
static unsigned defects;
static guint handler;
static GLogLevelFlags fatal_mask;

static void count_defect(const char *domain, GLogLevelFlags level, const char *text, void *data)
{
    (void)domain, (void)level, (void)text, (void)data;
    defects += 1;
}

static void set_up(void)
{
    state = state_new();
    ck_assert_int_eq(apply_code(state, register_node("n1", "n1", "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_child("web", "1")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, "web", "n1")), FAULT_NONE);
    child = child_copy(state_child(state, "web"));
    defects = 0;
    handler = g_log_set_handler(DEFECT_LOG_DOMAIN, G_LOG_LEVEL_CRITICAL, count_defect, NULL);
    fatal_mask = g_log_set_fatal_mask(DEFECT_LOG_DOMAIN, 0);
}

static void tear_down(void)
{
    g_log_set_fatal_mask(DEFECT_LOG_DOMAIN, fatal_mask);
    g_log_remove_handler(DEFECT_LOG_DOMAIN, handler);
    child_unref(child);
    state_free(state);
}

static bool is_allowed(struct file_copy from, enum copy_event event)
{
    if (event == COPY_ISSUED) return from.epoch == 0;
    if (event == COPY_VERSION_LOST) return from.state == FILE_COPY(VALID);
    return event != COPY_SAVE_FAILED || from.epoch != 0;
}

static bool has_changes(struct file_copy copy)
{
    return copy_has_files(copy.state) && copy.state != FILE_COPY(SOLE);
}

static void ck_effect(struct file_copy from, struct rule rule, struct file_copy to)
{
    const uint64_t epochs[] = {[KEEPS] = from.epoch, [SETS] = 9, [CLEARS] = 0};
    const bool changes[] = {[KEEPS] = has_changes(from), [SETS] = true, [CLEARS] = false};
    const char *errors[] = {[KEEPS] = from.error, [SETS] = "new", [CLEARS] = NULL};
    ck_assert(copy_is_consistent(to));
    ck_assert_uint_eq(to.epoch, epochs[rule.epoch]);
    ck_assert_int_eq(has_changes(to), changes[rule.changes]);
    ck_assert(to.error == NULL || copy_has_files(to.state));
    ck_assert_pstr_eq(to.error, errors[rule.error]);
    ck_assert_pstr_eq(to.node, to.epoch != 0 || changes[rule.changes] ? "n1" : NULL);
}

START_TEST(each_event_has_its_effect_in_each_state_or_is_a_defect)
{
    struct file_copy from = copies[_i % STATES];
    enum copy_event event = _i / STATES;
    uint64_t epoch = event == COPY_ISSUED ? 9 : 0;
    const char *error = rules[event].error == SETS ? "new" : NULL;
    struct rule rule = is_allowed(from, event) ? rules[event] : (struct rule){0};

    child_take_copy(child, from);
    child_change_copy(child, event, epoch, error);
    ck_effect(from, rule, child_file_copy(child));

    struct key_record *key = key_record_new("rooms/a");
    shared_string_set(&key->node, "n1");
    key_take_copy(key, from);
    key_change_copy(key, event, epoch, error);
    ck_effect(from, rule, key_file_copy(key));
    ck_assert_str_eq(key->node, "n1"); /* it is also where the key was last awake */
    ck_assert_int_eq(key->rare != NULL, from.error != NULL || rule.error == SETS);
    key_unref(key);
    ck_assert_uint_eq(defects, is_allowed(from, event) ? 0 : 2);
}
END_TEST

START_TEST(a_field_that_contradicts_the_state_breaks_the_invariant)
{
    struct file_copy copy = copies[_i], wrong[] = {copy, copy, copy, copy};
    ck_assert(copy_is_consistent(copy));
    wrong[0].epoch = copy.epoch == 0 ? 7 : 0;
    wrong[1].node = copy.node == NULL ? "n1" : NULL;
    wrong[2].error = copy.error == NULL ? "old" : NULL;
    wrong[3].state = STATES;
    for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++)
        ck_assert(!copy_is_consistent(wrong[i]));
    child_take_copy(child, wrong[0]);
    ck_assert_uint_eq(defects, 1);
}
END_TEST

START_TEST(files_that_are_kept_do_not_move_an_issued_copy)
{
    child_take_copy(child, (struct file_copy){FILE_COPY(VALID), 7, "n2", NULL});
    child_change_copy(child, COPY_FILES_KEPT, 0, NULL);
    ck_assert_str_eq(child_files_on(child), "n2");
    child_change_copy(child, COPY_REVOKED, 0, NULL);
    ck_assert_ptr_null(child_copy_on(child));
    child_change_copy(child, COPY_FILES_KEPT, 0, NULL);
    ck_assert_str_eq(child_files_on(child), "n1");
}
END_TEST

/* A removed process on n1 ends, after its successor has inherited unsaved files on n2. */
START_TEST(the_end_of_a_process_elsewhere_does_not_change_the_copy)
{
    child_take_copy(child, (struct file_copy){FILE_COPY(STRANDED), 7, "n2", "full"});
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    status.ended = true;
    status.keeps_files = _i;
    data_apply_status(child, &status);
    ck_assert_int_eq(child->rare->copy_state, FILE_COPY(STRANDED));
    ck_assert_str_eq(child_files_on(child), "n2");
}
END_TEST

Suite *suite_copy_state(void)
{
    Suite *suite = suite_create("copy_state");
    TCase *tests = tcase_create("copy_state");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, each_event_has_its_effect_in_each_state_or_is_a_defect, 0,
                        STATES * COPY_EVENTS);
    tcase_add_loop_test(tests, a_field_that_contradicts_the_state_breaks_the_invariant, 0, STATES);
    tcase_add_test(tests, files_that_are_kept_do_not_move_an_issued_copy);
    tcase_add_loop_test(tests, the_end_of_a_process_elsewhere_does_not_change_the_copy, 0, 2);
    suite_add_tcase(suite, tests);
    return suite;
}
