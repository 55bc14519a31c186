/* No decision depends on the wording of a reason. A second state applies the same commands, but
 * before each one all its stored reasons are replaced, as if another release had written them.
 * Apart from their reasons, the two states must stay equal. */
#include "lib/base/little_endian.h"
#include "lib/base/message.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/state_internal.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

static struct state *state, *reworded;
static uint64_t rollout; /* the newest */

static bool is_for_people(const char *field)
{
    static const char *const others[] = {"given_up", "misplaced", "last_failure", "incident", NULL};
    return g_str_has_suffix(field, "reason") || g_str_has_suffix(field, "error") ||
           g_strv_contains(others, field);
}

/* With `distinct`, no two texts are equal or begin alike. Empty texts stay empty. */
static void reword(ProtobufCMessage *message, bool distinct)
{
    static unsigned count;
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        void **values = G_STRUCT_MEMBER_P(message, field->offset);
        size_t value_count = 1;
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            value_count = G_STRUCT_MEMBER(size_t, message, field->quantifier_offset);
            values = *values;
        }
        for (size_t k = 0; field->type == PROTOBUF_C_TYPE_MESSAGE && k < value_count; k++)
            if (values[k] != NULL) reword(values[k], distinct);
        if (field->type != PROTOBUF_C_TYPE_STRING || !is_for_people(field->name)) continue;
        if (*values == NULL || *(char *)*values == '\0') continue;
        g_free(*values);
        *values = g_strdup_printf("%u (other words)", distinct ? ++count : 0);
    }
}

static GByteArray *reworded_bytes(const struct state *of, bool distinct)
{
    g_autoptr(GByteArray) bytes = bytes_of(of);
    GByteArray *result = g_byte_array_new();
    for (size_t at = 0, size; at < bytes->len; at += 4 + size) {
        size = (size_t)little_endian_get(bytes->data + at, 4);
        message_autofree Brood__SnapshotRecord *record =
            brood__snapshot_record__unpack(NULL, size, bytes->data + at + 4);
        reword(&record->header->base,
               distinct); /* a union of pointers: this is the one of any kind */
        snapshot_append_as(result, record->kind_case, record->header);
    }
    return result;
}

static void run(Brood__Command *command)
{
    g_autoptr(GByteArray) bytes = reworded_bytes(reworded, true);
    state_free(reworded);
    reworded = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(reworded);
    ck_assert_int_eq(apply_code(reworded, message_copy(&command->base)), FAULT_NONE);
    struct apply_result result = apply(state, command);
    if (result.rollout != 0) rollout = result.rollout;
    apply_result_clear(&result);
    g_autoptr(GByteArray) a = reworded_bytes(state, false), b = reworded_bytes(reworded, false);
    ck_assert_msg(a->len == b->len && memcmp(a->data, b->data, a->len) == 0,
                  "the states differ at revision %" G_GUINT64_FORMAT, state_index(state));
}

static void bring_up(const char *name)
{
    if (state_child(state, name)->want_down)
        run(report(state, name, BROOD__CHILD_STATE__STOPPED, true));
    run(assign(state, name, "n1"));
    run(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

/* Version `number` of web-0 and web-1. */
static void release(int number, const char *settings)
{
    run(apply_manifest("{'application':'shop',%s'update':{'stable_ms':0},'children':"
                       "[{'name':'web','count':2,'command':['%d']}]}",
                       settings, number));
}

static void set_up(void)
{
    state = state_new();
    reworded = state_new();
    run(register_node("n1", "n1", "boot"));
    release(1, "");
    bring_up("web-0");
    bring_up("web-1");
}

static void tear_down(void)
{
    state_free(state);
    state_free(reworded);
}

START_TEST(a_rollback_starts_the_children_that_their_supervisor_has_stopped)
{
    release(2, "'max_restarts':0,'on_limit':'stop_all',");
    run(rollout_request(rollout, BROOD__ROLLOUT_REQUEST__KIND__PAUSE));
    run(report(state, "web-0", BROOD__CHILD_STATE__STOPPED, true));
    run(assign(state, "web-0", "n1"));
    run(report(state, "web-0", BROOD__CHILD_STATE__BACKOFF, false));
    run(report(state, "web-1", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_int_eq(state_child(reworded, "web-1")->state, BROOD__CHILD_STATE__FAILED);
    run(rollout_request(rollout, BROOD__ROLLOUT_REQUEST__KIND__ROLLBACK));
    ck_assert_int_eq(state_child(reworded, "web-1")->state, BROOD__CHILD_STATE__PENDING);
}
END_TEST

START_TEST(a_failed_step_reports_the_last_failure_of_its_child)
{
    release(2, "");
    run(report(state, "web-0", BROOD__CHILD_STATE__STOPPED, true));
    run(assign(state, "web-0", "n1"));
    Brood__Command *command = report(state, "web-0", BROOD__CHILD_STATE__STARTING, false);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->incarnation = 2;
    status->reason = g_strdup("starting (once more)");
    status->last_failure = g_strdup("exited with code 3");
    run(command);
    const Brood__Rollout *head = state_rollout(state, rollout)->head;
    ck_assert_uint_eq(head->n_failing, 1);
    ck_assert_str_eq(head->failing[0]->reason, "exited with code 3");
}
END_TEST

START_TEST(a_step_waits_for_a_new_health_check_and_reports_its_failure)
{
    run(apply_manifest("{'application':'shop','update':{'stable_ms':0},'children':"
                       "[{'name':'web','count':2,'command':['1'],'health':{'port':80}}]}"));
    ck_assert(!state_child(state, "web-0")->want_down);
    ck_assert_uint_eq(state_child(state, "web-1")->assigned->check_index, 0);
    Brood__Command *command = report(state, "web-0", BROOD__CHILD_STATE__RUNNING, false);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->incarnation = 1;
    status->failures = 0;
    MESSAGE_SET(status, checked_index, state_child(state, "web-0")->assigned->check_index);
    run(command);
    ck_assert_uint_ne(state_child(state, "web-1")->assigned->check_index, 0);

    command = report(state, "web-1", BROOD__CHILD_STATE__RUNNING, false);
    status = command->report->report->children[0];
    status->incarnation = 2;
    status->last_failure = g_strdup("health check failed");
    run(command);
    const Brood__Rollout *head = state_rollout(state, rollout)->head;
    ck_assert_uint_eq(head->n_failing, 1);
    ck_assert_str_eq(head->failing[0]->reason, "health check failed");
}
END_TEST

START_TEST(a_rollout_that_stays_blocked_does_not_change)
{
    run(put_child("peer", "1"));
    run(put_member("g", "peer", false));
    run(put_member("g", "web-0", false));
    run(put_member("g", "web-1", false));
    release(2, "");
    uint64_t index = state_rollout(state, rollout)->head->modify_index;
    ck_assert_uint_ne(state_rollout(state, rollout)->blocked_by, 0);
    run(put_child("peer", "2"));
    run(rollout_timeout(rollout, 0, 0));
    ck_assert_uint_eq(state_rollout(reworded, rollout)->head->modify_index, index);
}
END_TEST

static void patch_node(const char *patch)
{
    Brood__Command *command = node_change("n1", BROOD__NODE_CHANGE__KIND__PATCH);
    command->node_change->patch = message_of(&brood__node_patch__descriptor, patch);
    run(command);
}

START_TEST(a_child_that_stays_misplaced_does_not_change)
{
    patch_node("{'labels':{'zone':'a'}}");
    run(apply_manifest(
        "{'children':[{'name':'db','command':['1'],'placement':{'require':['zone == a']}}]}"));
    bring_up("db");
    patch_node("{'labels':{'zone':'b'}}");
    uint64_t index = state_child(state, "db")->modify_index;
    ck_assert_uint_eq(index, state_index(state));
    patch_node("{'labels':{'zone':'c'}}");
    run(register_node("n1", "n1", "boot"));
    ck_assert_uint_eq(state_child(reworded, "db")->modify_index, index);
}
END_TEST

START_TEST(editing_a_node_clears_only_the_notice_of_its_ignored_claims)
{
    Brood__Command *command = register_node("n1", "n1", "boot");
    command->caller = message_new(&brood__caller__descriptor);
    command->caller->name = g_strdup("node:n1");
    MESSAGE_SET(command->caller, certified_at, 1);
    MESSAGE_SET(command->register_node->registration, weight, 9);
    run(command);
    ck_assert_str_ne(state_node(reworded, "n1")->reason, "");
    bool silent = _i == 1;
    if (silent) run(node_change("n1", BROOD__NODE_CHANGE__KIND__SILENT));
    patch_node("{'weight':9}");
    ck_assert_int_eq(state_node(reworded, "n1")->reason[0] != '\0', silent);
}
END_TEST

START_TEST(a_pending_child_shows_that_no_node_fits_until_it_is_placed)
{
    run(put_child("db", "1"));
    ck_assert(!state_child(reworded, "db")->no_node_fits);
    run(assign(state, "db", NULL));
    run(put_child("other", "1"));
    ck_assert(state_child(reworded, "db")->no_node_fits);
    bring_up("db");
    ck_assert(!state_child(reworded, "db")->no_node_fits);
}
END_TEST

Suite *suite_wording(void)
{
    Suite *suite = suite_create("wording");
    TCase *tests = tcase_create("wording");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_rollback_starts_the_children_that_their_supervisor_has_stopped);
    tcase_add_test(tests, a_step_waits_for_a_new_health_check_and_reports_its_failure);
    tcase_add_test(tests, a_failed_step_reports_the_last_failure_of_its_child);
    tcase_add_test(tests, a_rollout_that_stays_blocked_does_not_change);
    tcase_add_test(tests, a_child_that_stays_misplaced_does_not_change);
    tcase_add_loop_test(tests, editing_a_node_clears_only_the_notice_of_its_ignored_claims, 0, 2);
    tcase_add_test(tests, a_pending_child_shows_that_no_node_fits_until_it_is_placed);
    suite_add_tcase(suite, tests);
    return suite;
}
