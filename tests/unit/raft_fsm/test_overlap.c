/* The partition policy `overlap`: a child of a lost node lives elsewhere and, perhaps, there. */
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

static struct state *state;

static void set_up(void)
{
    state = state_new();
}

static void tear_down(void)
{
    state_free(state);
}

#define KIND(name) BROOD__NODE_CHANGE__KIND__##name
#define ck_done(command) ck_assert_int_eq(apply_code(state, command), FAULT_NONE)

static const struct child_record *web(void)
{
    return state_child(state, "web");
}

static uint64_t start_on(const char *node)
{
    ck_done(assign(state, "web", node));
    ck_done(report(state, "web", BROOD__CHILD_STATE__RUNNING, false));
    return web()->epoch;
}

/* Runs on n1 and is elsewhere, on n2, since n1 was lost; returns the epoch of n1. */
static uint64_t begin(void)
{
    ck_done(register_node("n1", "n1", "boot"));
    ck_done(register_node("n2", "n2", "boot"));
    Brood__Command *command = put_channel_child("web");
    command->put_child->spec->has_partition = true;
    command->put_child->spec->partition = BROOD__PARTITION_POLICY__OVERLAP;
    ck_done(command);
    uint64_t older = start_on("n1");
    ck_assert(strstr(web()->reason, "overlap") != NULL);
    ck_done(node_change("n1", KIND(LOST)));
    ck_assert_uint_eq(child_overlap_on(web(), "n1"), older);
    start_on("n2");
    ck_assert_int_eq((int)web()->state, (int)BROOD__CHILD_STATE__RUNNING);
    ck_assert(strstr(web()->reason, "'n1'") != NULL);
    return older;
}

/* n1 registers; `epoch` of web lives there (0: nothing does). */
static struct apply_result return_with(uint64_t epoch)
{
    Brood__Command *command = register_node("n1", "n1", "boot");
    Brood__AgentRegistration *registration = command->register_node->registration;
    if (epoch != 0) {
        registration->n_children = 1;
        registration->children = g_new0(Brood__LiveChild *, 1);
        registration->children[0] = g_new(Brood__LiveChild, 1);
        brood__live_child__init(registration->children[0]);
        registration->children[0]->name = g_strdup("web");
        registration->children[0]->has_epoch = true;
        registration->children[0]->epoch = epoch;
    }
    return apply(state, command);
}

static Brood__Command *conflict_answer(uint64_t epoch, const char *text, bool ended)
{
    Brood__Command *command = report(state, "web", BROOD__CHILD_STATE__RUNNING, false);
    Brood__ChildStatus *status = command->report->report->children[0];
    g_free(command->report->node);
    command->report->node = g_strdup("n1");
    command->report->report->session = state_node(state, "n1")->session;
    status->epoch = epoch;
    status->ended = ended;
    if (ended) return command;
    status->conflict = g_new(Brood__HandoffResponse, 1);
    brood__handoff_response__init(status->conflict);
    status->conflict->has_kind = status->conflict->has_index = true;
    status->conflict->index = 1;
    status->conflict->kind = text != NULL ? BROOD__HANDOFF_RESPONSE__KIND__RESUME
                                          : BROOD__HANDOFF_RESPONSE__KIND__NOTHING;
    status->conflict->state = g_strdup(text);
    return command;
}

START_TEST(the_older_instance_hands_its_state_to_the_newer_one)
{
    uint64_t older = begin(), newer = web()->epoch;
    struct apply_result result = return_with(older);
    ck_assert_uint_eq(result.registered->n_conflict, 1);
    ck_assert_uint_eq(result.registered->conflict[0]->epoch, older);
    ck_assert_uint_eq(result.registered->n_kill, 0);
    apply_result_clear(&result);
    ck_assert_uint_eq(child_overlap_on(web(), "n1"), older);
    ck_done(conflict_answer(older, "{\"n\":3}", false));
    ck_assert_uint_eq(web()->rare->n_overlaps, 0);
    ck_assert_uint_eq(web()->epoch, newer);
    ck_assert_str_eq(web()->node, "n2");
    ck_assert_str_eq(web()->rare->conflict_state->text, "{\"n\":3}");
    ck_assert_ptr_null(web()->stored);
    ck_assert_uint_eq(web()->wanted_index, state_index(state)); /* n2 is told */
    ck_done(report_delivered(state, "web"));
    ck_assert_ptr_null(web()->rare->conflict_state);
    result = return_with(older); /* its agent had not killed it yet */
    ck_assert_uint_eq(result.registered->n_conflict, 0);
    ck_assert_uint_eq(result.registered->n_kill, 1);
    apply_result_clear(&result);
}
END_TEST

START_TEST(a_dead_older_instance_causes_no_conflict)
{
    begin();
    struct apply_result result = return_with(0);
    ck_assert_uint_eq(result.registered->n_conflict, 0);
    apply_result_clear(&result);
    ck_assert_uint_eq(web()->rare->n_overlaps, 0);
    ck_assert(strstr(web()->reason, "'n1'") == NULL);
}
END_TEST

START_TEST(the_exit_of_the_older_instance_ends_the_conflict)
{
    uint64_t older = begin();
    struct apply_result result = return_with(older);
    apply_result_clear(&result);
    ck_done(conflict_answer(older, NULL, true));
    ck_assert_uint_eq(web()->rare->n_overlaps, 0);
    ck_assert_ptr_null(web()->rare->conflict_state);
}
END_TEST

START_TEST(confirm_dead_clears_the_overlap)
{
    begin();
    ck_done(node_change("n1", KIND(CONFIRM_DEAD)));
    ck_assert_uint_eq(web()->rare->n_overlaps, 0);
}
END_TEST

START_TEST(the_older_instance_of_a_stopped_child_is_killed)
{
    uint64_t older = begin();
    ck_done(child_request("web", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    struct apply_result result = return_with(older);
    ck_assert_uint_eq(result.registered->n_conflict, 0);
    ck_assert_uint_eq(result.registered->n_kill, 1);
    apply_result_clear(&result);
    ck_assert_uint_eq(web()->rare->n_overlaps, 0);
}
END_TEST

START_TEST(an_overlap_is_tracked_for_each_lost_node)
{
    uint64_t first = begin(), second = web()->epoch;
    ck_done(register_node("n3", "n3", "boot"));
    ck_done(node_change("n2", KIND(LOST)));
    start_on("n3");
    ck_assert_uint_eq(child_overlap_on(web(), "n1"), first);
    ck_assert_uint_eq(child_overlap_on(web(), "n2"), second);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    struct state *restored = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(restored);
    ck_assert_uint_eq(child_overlap_on(state_child(restored, "web"), "n1"), first);
    g_autoptr(GByteArray) again = bytes_of(restored);
    ck_assert_uint_eq(again->len, bytes->len);
    ck_assert_mem_eq(again->data, bytes->data, bytes->len);
    state_free(restored);
    struct apply_result result = return_with(first);
    apply_result_clear(&result);
    ck_done(child_request("web", BROOD__CHILD_REQUEST__KIND__RESTART, NULL));
    ck_done(report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    start_on("n1"); /* its agent kills the older one before */
    ck_assert_uint_eq(child_overlap_on(web(), "n1"), 0);
    ck_assert_uint_eq(child_overlap_on(web(), "n2"), second);
}
END_TEST

START_TEST(a_child_changed_from_overlap_to_fence_waits_for_its_lost_node)
{
    ck_done(register_node("n1", "n1", "boot"));
    ck_done(register_node("n2", "n2", "boot"));
    Brood__Command *command = put_channel_child("web");
    command->put_child->spec->has_partition = true;
    command->put_child->spec->partition = BROOD__PARTITION_POLICY__OVERLAP;
    ck_done(command);
    uint64_t older = start_on("n1");
    ck_done(put_channel_child("web")); /* fence; its node may be cut off already */
    ck_done(node_change("n1", KIND(LOST)));
    ck_assert_str_eq(web()->node, "n1");
    ck_assert_int_eq((int)web()->state, (int)BROOD__CHILD_STATE__UNKNOWN);
    struct apply_result result = return_with(older);
    apply_result_clear(&result);
    ck_assert_uint_eq(web()->epoch, older);
    ck_done(node_change("n1", KIND(LOST)));
    ck_done(node_change("n1", KIND(CONFIRM_DEAD)));
    ck_assert_ptr_null(web()->node);
}
END_TEST

Suite *suite_overlap(void)
{
    Suite *suite = suite_create("overlap");
    TCase *tests = tcase_create("overlap");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_child_changed_from_overlap_to_fence_waits_for_its_lost_node);
    tcase_add_test(tests, the_older_instance_hands_its_state_to_the_newer_one);
    tcase_add_test(tests, a_dead_older_instance_causes_no_conflict);
    tcase_add_test(tests, the_exit_of_the_older_instance_ends_the_conflict);
    tcase_add_test(tests, confirm_dead_clears_the_overlap);
    tcase_add_test(tests, the_older_instance_of_a_stopped_child_is_killed);
    tcase_add_test(tests, an_overlap_is_tracked_for_each_lost_node);
    suite_add_tcase(suite, tests);
    return suite;
}
