/* fuzz_json.c — any bytes as the body of any request: nothing crashes, and what is accepted can be
 * shown and read again. Built with fuzz_main.c by default; with clang's -fsanitize=fuzzer it needs
 * no other file. */
#include "lib/base/message.h"
#include "lib/model/inbox.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_diff.h"
#include "tests/fuzz/fuzz.h"
#include <glib.h>
#include <string.h>

/* Every message that a server or an agent reads from others. */
static const ProtobufCMessageDescriptor *const types[] = {
    &brood__child_spec__descriptor,
    &brood__application_settings__descriptor,
    &brood__node_patch__descriptor,
    &brood__move_request__descriptor,
    &brood__signal_request__descriptor,
    &brood__drain_request__descriptor,
    &brood__confirm_dead_request__descriptor,
    &brood__agent_registration__descriptor,
    &brood__agent_registered__descriptor,
    &brood__lease_request__descriptor,
    &brood__lease_grant__descriptor,
    &brood__assignments__descriptor,
    &brood__agent_report__descriptor,
    &brood__agent_record__descriptor,
    &brood__child__descriptor,
    &brood__node__descriptor,
    &brood__event__descriptor,
};

static void check_fault(const struct fault *fault)
{
    g_assert(fault->code != FAULT_NONE);
    g_assert(fault->detail[0] != '\0');
    g_assert(g_utf8_validate(fault->detail, -1, NULL));
    g_assert(g_utf8_validate(fault->field, -1, NULL));
}

/* What is shown is read again, as the same. */
static void show(const ProtobufCMessage *message)
{
    size_t size, size_again;
    g_autofree char *text = json_encode_text(message, &size);
    ProtobufCMessage *again = json_decode_text(message->descriptor, text, size, NULL);
    g_assert(again != NULL);
    g_autofree char *text_again = json_encode_text(again, &size_again);
    g_assert(size == size_again && memcmp(text, text_again, size) == 0);
    protobuf_c_message_free_unpacked(again, NULL);
}

static void check_spec(Brood__ChildSpec *spec)
{
    struct fault fault = {.code = FAULT_NONE};
    if (!spec_check(spec, "/spec", &fault)) {
        check_fault(&fault);
        return;
    }
    spec_canonicalise(spec);
    size_t size = brood__child_spec__get_packed_size(spec);
    g_autofree uint8_t *packed = g_malloc(size);
    brood__child_spec__pack(spec, packed);
    Brood__ChildSpec *again = brood__child_spec__unpack(NULL, size, packed);
    g_assert(again != NULL);
    spec_fill_defaults(again);
    g_assert(spec_check(again, "", NULL));
    spec_canonicalise(again); /* what was shown, and is put again, is the same spec */
    g_assert(!spec_needs_restart(spec, again));
    g_auto(GStrv) changes = spec_changes(spec, again);
    g_assert(changes[0] == NULL);
    g_assert(brood__child_spec__get_packed_size(again) == size);
    brood__child_spec__free_unpacked(again, NULL);
}

/* An inbox that was accepted stays valid, whatever accepted operations do to it. */
static void check_inbox(const Brood__InboxPart *part, Brood__InboxOperation *const *operations,
                        size_t count)
{
    if (part == NULL || !inbox_part_check(part, NULL)) return;
    g_autoptr(inbox_scope) inbox = inbox_copy(NULL);
    inbox_take_part(inbox, part);
    EACH_INDEXED (const Brood__InboxOperation, operation, count, operations[operation_index]) {
        if (!inbox_operation_check(operation, NULL) || operation->kind == INBOX_OPERATION(SEND))
            continue;
        message_autofree Brood__InboxMessage *response = NULL;
        inbox_apply(inbox, operation, 1, &response);
        if (response != NULL) inbox_append(inbox, response, part->index, 1);
    }
    inbox_due_ms(inbox);
    message_autofree Brood__InboxPart *again = inbox_part_new(inbox, 0, part->index);
    g_assert(again->n_messages == inbox_count(inbox) && inbox_part_check(again, NULL));
}

static void check_report(const Brood__AgentReport *report)
{
    EACH_REPEATED (const Brood__StateRequest, request, report, states)
        check_inbox(request->inbox, request->operations, request->n_operations);
}

static void check_assignments(const Brood__Assignments *assignments)
{
    EACH_REPEATED (const Brood__StateResponse, response, assignments, states)
        check_inbox(response->inbox, NULL, 0);
}

static void read_message(const ProtobufCMessageDescriptor *type, const cJSON *tree)
{
    struct fault fault = {.code = FAULT_NONE};
    ProtobufCMessage *message = json_decode(type, tree, "", &fault);
    if (message == NULL) {
        check_fault(&fault);
        return;
    }
    show(message);
    if (type == &brood__child_spec__descriptor) check_spec((Brood__ChildSpec *)message);
    if (type == &brood__agent_report__descriptor) check_report((Brood__AgentReport *)message);
    if (type == &brood__assignments__descriptor) check_assignments((Brood__Assignments *)message);
    protobuf_c_message_free_unpacked(message, NULL);
}

static void read_manifest(const cJSON *tree)
{
    struct fault fault = {.code = FAULT_NONE};
    struct manifest manifest;
    if (!manifest_from_json(tree, &manifest, &fault)) {
        check_fault(&fault);
        return;
    }
    for (size_t i = 0; i < manifest.count; i++)
        g_assert(spec_check(manifest.children[i], "", NULL));
    manifest_clear(&manifest);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fault fault = {.code = FAULT_NONE};
    cJSON *tree = json_parse((const char *)data, size, &fault);
    if (tree == NULL) {
        check_fault(&fault);
        return 0;
    }
    for (size_t i = 0; i < G_N_ELEMENTS(types); i++)
        read_message(types[i], tree);
    read_manifest(tree);
    cJSON_Delete(tree);
    return 0;
}
