/* What protects the state machine from mistakes in its own rules and tables. */
#include "lib/base/message.h"
#include "raft_fsm/child/transitions.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/state_internal.h"
#include "tests/unit/raft_fsm/rollout_rig.h"
#include <string.h>

static unsigned defects;
static guint handler;
static GLogLevelFlags fatal_mask;
static enum { LOOPS_WHILE_RUNNING, LOOPS_ALWAYS, CORRECT } rule = CORRECT;

static void count_defect(const char *domain, GLogLevelFlags level, const char *text, void *data)
{
    (void)domain, (void)level, (void)text, (void)data;
    defects += 1;
}

static void tolerate_defects(void)
{
    defects = 0;
    handler = g_log_set_handler(DEFECT_LOG_DOMAIN, G_LOG_LEVEL_CRITICAL, count_defect, NULL);
    fatal_mask = g_log_set_fatal_mask(DEFECT_LOG_DOMAIN, 0);
}

static void forbid_defects(void)
{
    g_log_set_fatal_mask(DEFECT_LOG_DOMAIN, fatal_mask);
    g_log_remove_handler(DEFECT_LOG_DOMAIN, handler);
}

/* The linker wraps the product's function with this one (see local.mk). */
void __real_rollout_advance(struct state *edited, struct rollout *rollout);
void __wrap_rollout_advance(struct state *edited, struct rollout *rollout);

void __wrap_rollout_advance(struct state *edited, struct rollout *rollout)
{
    __real_rollout_advance(edited, rollout);
    if (rule == LOOPS_ALWAYS ||
        (rule == LOOPS_WHILE_RUNNING && rollout->head->state == ROLLOUT(RUNNING)))
        step_enter(edited, &rollout->steps[2], STEP(WAITING));
}

/* The rig also checks the invariants, and that a restored server reaches the same state. */
START_TEST(a_rollout_rule_that_loops_pauses_its_rollout)
{
    rule = _i;
    DO(release(2, ""));
    EXPECT("paused: 2/starting 1/waiting 1/waiting");
    ck_assert(g_str_has_prefix(state_rollout(state, current)->head->reason, "internal error"));
    ck_assert_uint_gt(defects, 0);

    defects = 0;
    DO(put_child("other", "x"));
    rule = CORRECT;
    DO(rollout_request(current, REQUEST(RESUME)));
    pass("web-0"), pass("web-1"), pass("web-2");
    EXPECT("succeeded: 2/done 2/done 2/done");
    ck_assert_uint_eq(defects, 0);
}
END_TEST

START_TEST(a_transition_that_is_not_in_the_table_is_reported)
{
    struct child_record *next = child_copy(state_child(state, "web-0"));
    child_transition(next, ON_SUCCEEDED);
    ck_assert_uint_eq(defects, 0);
    child_transition(next, ON_PLACED);
    ck_assert_uint_eq(defects, 1);
    child_unref(next);
}
END_TEST

START_TEST(a_decreasing_epoch_is_reported)
{
    struct child_record *next = child_copy(state_child(state, "web-0"));
    next->epoch -= 1;
    state_store_child(state, next, NULL);
    ck_assert_uint_eq(defects, 1);
}
END_TEST

/* A message with one instance of every message that it can contain, down to the specs. */
static void *message_with_specs(const ProtobufCMessageDescriptor *type, size_t *specs)
{
    void *message = message_new(type);
    *specs += type == &brood__child_spec__descriptor;
    for (unsigned i = 0; type != &brood__child_spec__descriptor && i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (field->type != PROTOBUF_C_TYPE_MESSAGE) continue;
        void *member = message_with_specs(field->descriptor, specs);
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            G_STRUCT_MEMBER(size_t, message, field->quantifier_offset) = 1;
            member = g_memdup2(&member, sizeof member);
        }
        G_STRUCT_MEMBER(void *, message, field->offset) = member;
    }
    return message;
}

/* Otherwise its secrets would reach the log unsealed. */
START_TEST(the_command_table_finds_every_spec_in_every_command)
{
    size_t total = 0;
    for (unsigned i = 0; i < brood__command__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &brood__command__descriptor.fields[i];
        if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0) continue;
        size_t contained = 0, found;
        message_autofree Brood__Command *command = message_new(&brood__command__descriptor);
        command->kind_case = field->id;
        G_STRUCT_MEMBER(void *, command, field->offset) =
            message_with_specs(field->descriptor, &contained);
        command_specs(command, &found);
        ck_assert_msg(found == contained, "%s: %zu of %zu specs", field->name, found, contained);
        total += found;
    }
    ck_assert_uint_gt(total, 0);
}
END_TEST

Suite *suite_defects(void)
{
    Suite *suite = suite_create("defects");
    TCase *cases = tcase_create("defects");
    tcase_add_checked_fixture(cases, set_up, tear_down);
    tcase_add_checked_fixture(cases, tolerate_defects, forbid_defects);
    tcase_add_loop_test(cases, a_rollout_rule_that_loops_pauses_its_rollout, 0, CORRECT);
    tcase_add_test(cases, a_transition_that_is_not_in_the_table_is_reported);
    tcase_add_test(cases, a_decreasing_epoch_is_reported);
    tcase_add_test(cases, the_command_table_finds_every_spec_in_every_command);
    suite_add_tcase(suite, cases);
    return suite;
}
