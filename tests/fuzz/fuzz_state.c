/* fuzz_state.c — building and checking small states. */
#include "tests/fuzz/fuzz_state.h"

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
