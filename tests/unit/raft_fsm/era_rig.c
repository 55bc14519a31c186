#include "tests/unit/raft_fsm/era_rig.h"
#include "raft_fsm/store/era.h"
#include <string.h>

void era_set_up(void)
{
    state = state_new();
}

void era_tear_down(void)
{
    state_free(state);
}

void begin_era(void)
{
    ck_assert_int_eq(
        apply_code(state, era_command_new(state, state_steady_ms(state) + HOUR_MS, NULL)),
        FAULT_NONE);
}

void confirm_nodes(void)
{
    DO(put_settings("{'confirm_nodes':true}"));
}

void settle_era(void)
{
    ck_assert_int_eq(apply_code(state, settle_era_command(state)), FAULT_NONE);
}

static Brood__LiveChild **one_child(const char *name, uint64_t epoch)
{
    Brood__LiveChild **children = g_new0(Brood__LiveChild *, 1);
    if (name == NULL) return children;
    children[0] = g_new(Brood__LiveChild, 1);
    brood__live_child__init(children[0]);
    children[0]->name = g_strdup(name);
    children[0]->has_epoch = true;
    children[0]->epoch = epoch;
    return children;
}

Brood__Command *registering(const char *node, const char *name, uint64_t epoch, enum said said)
{
    Brood__Command *command = register_node(node, node, "boot");
    Brood__AgentRegistration *registration = command->register_node->registration;
    registration->past = g_new(Brood__AgentPast, 1);
    brood__agent_past__init(registration->past);
    registration->n_children = (said & LIVES) != 0;
    registration->children = one_child(registration->n_children ? name : NULL, epoch);
    registration->past->n_idle = (said & IDLE) != 0;
    registration->past->idle = one_child(registration->past->n_idle ? name : NULL, epoch);
    return command;
}

struct apply_result back(const char *node, const char *name, uint64_t epoch, enum said said)
{
    return apply(state, registering(node, name, epoch, said));
}

void comes_back(const char *node, const char *name, uint64_t epoch, enum said said)
{
    struct apply_result result = back(node, name, epoch, said);
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    apply_result_clear(&result);
}

bool placed(const char *name, const char *node)
{
    confirm_nodes();
    apply_code(state, assign(state, name, node));
    return g_strcmp0(state_child(state, name)->node, node) == 0;
}

void restore_from_snapshot(void)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(state);
    g_autoptr(GByteArray) again = bytes_of(state);
    ck_assert_uint_eq(bytes->len, again->len);
    ck_assert_mem_eq(bytes->data, again->data, bytes->len);
}
