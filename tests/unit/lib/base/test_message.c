#include "lib/base/message.h"
#include "lib/model/schema/agent.pb-c.h"
#include "lib/model/schema/api.pb-c.h"
#include "lib/model/schema/storage.pb-c.h"
#include "tests/unit/lib/base/suites.h"
#include <glib.h>

START_TEST(a_copy_is_equal_and_shares_nothing)
{
    message_autofree Brood__ChildSpec *spec = message_new(&brood__child_spec__descriptor);
    spec->backoff = message_new(&brood__backoff__descriptor);
    MESSAGE_SET(spec->backoff, max_ms, 1);
    message_autofree Brood__ChildSpec *copy = message_copy(&spec->base);
    ck_assert(message_equal(&spec->base, &copy->base));
    copy->backoff->max_ms = 2;
    ck_assert(!message_equal(&spec->base, &copy->base));
}
END_TEST

/* Otherwise a server that has loaded a snapshot would differ from one that has not. */
START_TEST(a_copy_has_only_what_packing_keeps)
{
    Brood__PutChild put = BROOD__PUT_CHILD__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    command.received_index = 7; /* without has_received_index */
    command.has_protects_releases = command.protects_releases = 2;
    command.put_child = &put; /* without kind_case */
    message_autofree Brood__Command *copy = message_copy(&command.base);
    ck_assert(!copy->has_received_index && copy->received_index == 0);
    ck_assert(copy->has_protects_releases == 1 && copy->protects_releases == 1);
    ck_assert_ptr_null(copy->put_child);

    command.kind_case = BROOD__COMMAND__KIND_PUT_CHILD;
    message_autofree Brood__Command *chosen = message_copy(&command.base);
    ck_assert_int_eq(chosen->kind_case, BROOD__COMMAND__KIND_PUT_CHILD);
    ck_assert(chosen->put_child != NULL && chosen->put_child != &put);
}
END_TEST

START_TEST(whatever_is_unpacked_can_be_copied)
{
    ProtobufCMessageUnknownField unknown = {.tag = 2000, .len = 1, .data = (uint8_t[]){1}};
    Brood__Backoff backoff = BROOD__BACKOFF__INIT;
    backoff.base.unknown_fields = &unknown;
    backoff.base.n_unknown_fields = 1;
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    spec.backoff = &backoff;
    size_t size;
    g_autofree uint8_t *bytes = message_pack(&spec.base, &size);
    for (size_t at = 0; at < size; at++) {
        g_autofree uint8_t *damaged = g_memdup2(bytes, size);
        for (unsigned value = 0; value <= UINT8_MAX; value++) {
            damaged[at] = (uint8_t)value;
            message_autofree ProtobufCMessage *message =
                message_unpack(spec.base.descriptor, NULL, size, damaged);
            if (value == bytes[at]) ck_assert_ptr_nonnull(message);
            if (message == NULL) continue;
            message_autofree ProtobufCMessage *copy = message_copy(message);
            ck_assert(message_equal(message, copy));
        }
    }
}
END_TEST

START_TEST(fields_are_borrowed_by_name_and_type)
{
    Brood__StringEntry label = BROOD__STRING_ENTRY__INIT, *labels[] = {&label};
    Brood__LiveChild child = BROOD__LIVE_CHILD__INIT, *children[] = {&child};
    Brood__AgentRegistration from = BROOD__AGENT_REGISTRATION__INIT;
    from.id = (char *)"id";
    from.labels = labels;
    from.children = children;
    from.n_labels = from.n_children = 1;
    MESSAGE_SET(&from, weight, 7);
    Brood__Node to = BROOD__NODE__INIT;
    message_borrow_fields(&to.base, &from.base);
    ck_assert_ptr_eq(to.id, from.id);
    ck_assert(to.n_labels == 1 && to.labels == labels);
    ck_assert(to.has_weight && to.weight == 7 && !to.has_containment);
    ck_assert(!to.has_children && to.children == 0); /* a list in one, a number in the other */
}
END_TEST

TCase *message_tests(void)
{
    TCase *tests = tcase_create("message");
    tcase_add_test(tests, a_copy_is_equal_and_shares_nothing);
    tcase_add_test(tests, a_copy_has_only_what_packing_keeps);
    tcase_add_test(tests, whatever_is_unpacked_can_be_copied);
    tcase_add_test(tests, fields_are_borrowed_by_name_and_type);
    return tests;
}
