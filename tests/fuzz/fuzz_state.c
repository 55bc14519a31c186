/* fuzz_state.c — building and checking small states. */
#include "tests/fuzz/fuzz_state.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"

void fuzz_apply(struct state *state, Brood__Command *command)
{
    struct apply_result result;
    state_apply(state, command, &result);
    brood__command__free_unpacked(command, NULL);
    apply_result_clear(&result);
}

void fuzz_run_child(struct state *state, const char *name, const char *node)
{
    if (state_node(state, node) == NULL) fuzz_apply(state, register_node(node, node, "boot"));
    fuzz_apply(state, put_child(name, "/bin/true"));
    fuzz_apply(state, assign(state, name, node));
    fuzz_apply(state, report(state, name, BROOD__CHILD_STATE__RUNNING, false));
    g_assert(state_child(state, name)->state == BROOD__CHILD_STATE__RUNNING);
}

Brood__Command *fuzz_release(const char *program)
{
    return apply_manifest(
        "{'application':'shop','prune':true,'adopt':true,'update':{'start_first':true},"
        "'children':["
        "{'name':'web','command':['%s']},{'name':'waiting','command':['%s']},"
        "{'name':'last','count':2,'command':['a'],'after':{'web':'ready'}}]}",
        program, program);
}

Brood__Command *fuzz_operations(const struct state *state, const char *operations)
{
    g_autofree char *text = g_strdelimit(
        g_strdup_printf("{'name':'clerk','epoch':%" G_GUINT64_FORMAT ",'operations':[%s],"
                        "'awaited':{'recipients':[{'to':'account','key':'a'}]},"
                        "'change':{'text':'1','operation_total':%" G_GUINT64_FORMAT "}}",
                        state_child(state, "clerk")->epoch, operations, 10 * state_index(state)),
        "'", '"');
    struct fault fault;
    ProtobufCMessage *request =
        json_decode_text(&brood__state_request__descriptor, text, strlen(text), &fault);
    if (request == NULL) g_error("%s: %s", fault.field, fault.detail);
    Brood__Command *command = report_state(state, "clerk", "1");
    message_free(command->report->report->states[0]);
    command->report->report->states[0] = (Brood__StateRequest *)request;
    return command;
}

void fuzz_fill_inboxes(struct state *state, const char *node)
{
    fuzz_apply(state, apply_manifest("{'application':'bank','children':["
                                     "{'name':'clerk','command':['a'],'channel':true,"
                                     "'may_call':['clerk','account']},"
                                     "{'name':'account','command':['a'],'channel':true,"
                                     "'count':'on_demand'}]}"));
    fuzz_apply(state, assign(state, "clerk", node));
    fuzz_apply(state, report(state, "clerk", BROOD__CHILD_STATE__RUNNING, false));
    fuzz_apply(state,
               fuzz_operations(state, "{'kind':'send','to':'clerk','body':'1'},"
                                      "{'kind':'send','to':'nobody','body':'2'},"
                                      "{'kind':'send','to':'account','key':'a','body':'3',"
                                      "'reply_address':{'epoch':1,'incarnation':1,'id':1}}"));
    g_assert(inbox_count(state_child(state, "clerk")->inbox) == 2);
}

void fuzz_check_state(const struct state *state)
{
    const char *fault = state_check_invariants(state);
    if (fault != NULL) g_error("the state is broken: %s", fault);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    g_autoptr(GError) error = NULL;
    struct state *restored = snapshot_restore(bytes->data, bytes->len, &error);
    if (restored == NULL) g_error("what was saved is refused: %s", error->message);
    g_autoptr(GByteArray) again = bytes_of(restored);
    g_assert(bytes->len == again->len && memcmp(bytes->data, again->data, bytes->len) == 0);
    state_free(restored);
}
