/* Blobs and prefetches, in orders of events that real processes rarely give. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/saved_files.h"
#include "raft_fsm/store/blobs.h"
#include "tests/unit/raft_fsm/build.h"

#define A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define C "cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc"
#define DONE(command) ck_assert_int_eq(apply_code(state, command), FAULT_NONE)

static struct state *state;

static void set_up(void)
{
    state = state_new();
    DONE(put_blob(A, 0));
    DONE(put_blob(B, 0));
    DONE(put_blob(C, 0));
    DONE(register_node("n1", "n1", "boot"));
    DONE(with_blob(put_child("web", "/run"), A));
    DONE(assign(state, "web", "n1"));
    DONE(report(state, "web", BROOD__CHILD_STATE__RUNNING, false));
}

static void tear_down(void)
{
    state_free(state);
}

static const struct child_record *web(void)
{
    return state_child(state, "web");
}

static void restore(void)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
}

START_TEST(the_answer_to_an_earlier_prefetch_stops_nothing)
{
    DONE(with_blob(put_child("web", "/run"), B));
    Brood__Command *late = report_fetched(state, "web", NULL);
    DONE(with_blob(put_child("web", "/run"), C));
    DONE(late);
    ck_assert(!web()->want_down);
    ck_assert_str_eq(child_assigned_spec(web())->rare->blobs[0], A);
    DONE(report_fetched(state, "web", NULL));
    ck_assert(web()->want_down);
}
END_TEST

START_TEST(reverting_to_the_running_spec_cancels_a_prefetch_without_restart)
{
    DONE(with_blob(put_child("web", "/other"), B));
    DONE(report_fetched(state, "web", "HTTP status 404"));
    restore();
    ck_assert_str_eq(web()->prefetch->error, "HTTP status 404");
    ck_assert_int_eq(apply_code(state, delete_blob(A)), FAULT_CONFLICT);
    Brood__Command *back = with_blob(put_child("web", "/run"), A);
    struct apply_result result;
    state_try(state, back, &result);
    DONE(back);
    ck_assert(!((const Brood__PlanStep *)result.plan->pdata[0])->restarts);
    apply_result_clear(&result);
    ck_assert(!web()->want_down && web()->prefetch == NULL && web()->assigned_generation == 3);
}
END_TEST

START_TEST(a_child_leaves_a_full_node_for_its_artifacts_only_if_another_has_room)
{
    bool is_full = _i & 1, other_is_full = _i & 2;
    DONE(register_node("n2", "n2", "boot"));
    if (is_full) DONE(node_condition("n1", MACHINE(LOW_SPACE)));
    if (other_is_full) DONE(node_condition("n2", MACHINE(LOW_SPACE)));
    DONE(with_blob(put_child("web", "/run"), B));
    DONE(report_fetched(state, "web", "no space"));
    ck_assert_int_eq((int)web()->want_down, is_full && !other_is_full);
}
END_TEST

START_TEST(a_job_that_completes_during_a_prefetch_runs_its_new_spec)
{
    DONE(with_blob(put_child("web", "/run"), B));
    DONE(report(state, "web", BROOD__CHILD_STATE__COMPLETED, true));
    ck_assert_int_eq(web()->state, BROOD__CHILD_STATE__PENDING);
}
END_TEST

START_TEST(a_push_without_content_does_not_bring_back_a_removed_blob)
{
    Brood__Command *renewal = put_blob(B, 0);
    renewal->put_blob->has_object_id = false;
    DONE(put_blob(B, 7));
    DONE(message_copy(&renewal->base));
    ck_assert_uint_eq(state_blob(state, B)->object_id, 7 << OBJECT_INDEX_SHIFT);
    ck_assert_uint_eq(state_blob_bytes(state), 300);
    DONE(delete_blob(B));
    ck_assert_uint_eq(state_blob_bytes(state), 200);
    ck_assert_int_eq(apply_code(state, renewal), FAULT_NOT_FOUND);
    ck_assert_int_eq(apply_code(state, with_blob(put_child("web", "/run"), B)), FAULT_NOT_FOUND);
}
END_TEST

START_TEST(a_blob_is_used_until_its_release_leaves_the_history)
{
    DONE(put_child("web", "/0"));
    for (int i = 1; i < LIMIT_KEPT_RELEASES; i++) {
        g_autofree char *program = g_strdup_printf("/%d", i);
        if (i == LIMIT_KEPT_RELEASES / 2) restore();
        ck_assert_int_eq(apply_code(state, delete_blob(A)), FAULT_CONFLICT);
        DONE(put_child("web", program));
    }
    DONE(delete_blob(A));
}
END_TEST

START_TEST(the_number_of_blobs_is_bounded)
{
    for (int i = 3; i <= LIMIT_BLOBS; i++) {
        g_autofree char *sum = g_strdup_printf("%064d", i);
        ck_assert_int_eq(apply_code(state, put_blob(sum, 0)),
                         i < LIMIT_BLOBS ? FAULT_NONE : FAULT_LIMIT);
    }
    DONE(put_blob(A, 0));
}
END_TEST

Suite *suite_artifacts(void)
{
    Suite *suite = suite_create("artifacts");
    TCase *tests = tcase_create("artifacts");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, the_answer_to_an_earlier_prefetch_stops_nothing);
    tcase_add_test(tests, reverting_to_the_running_spec_cancels_a_prefetch_without_restart);
    tcase_add_test(tests, a_job_that_completes_during_a_prefetch_runs_its_new_spec);
    tcase_add_test(tests, a_push_without_content_does_not_bring_back_a_removed_blob);
    tcase_add_test(tests, the_number_of_blobs_is_bounded);
    tcase_add_test(tests, a_blob_is_used_until_its_release_leaves_the_history);
    tcase_add_loop_test(
        tests, a_child_leaves_a_full_node_for_its_artifacts_only_if_another_has_room, 0, 4);
    suite_add_tcase(suite, tests);
    return suite;
}
