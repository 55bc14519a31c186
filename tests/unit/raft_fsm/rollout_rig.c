#include "tests/unit/raft_fsm/rollout_rig.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include <string.h>

#define COMPARED_BYTES_PER_COMMAND (16 * 1024)

struct state *state;
uint64_t current;

static void expect_same(GByteArray *a, GByteArray *b)
{
    ck_assert(a->len == b->len && memcmp(a->data, b->data, a->len) == 0);
    g_byte_array_unref(a);
    g_byte_array_unref(b);
}

static enum fault_code apply_and_follow(Brood__Command *command)
{
    struct apply_result result = apply(state, command);
    if (result.rollout != 0) current = result.rollout;
    const struct rollout *rollout = state_rollout(state, current);
    if (rollout != NULL && rollout_rollback(state, rollout) != NULL) current = rollout->successor;
    enum fault_code code = result.fault.code;
    apply_result_clear(&result);
    return code;
}

enum fault_code ask(Brood__Command *command)
{
    static uint64_t compared_index, next_index;
    uint64_t index = state_index(state);
    if (compared_index < index && index < next_index) return apply_and_follow(command);
    struct snapshot *held = snapshot_take(state);
    GByteArray *before = snapshot_serialise(held);
    compared_index = index;
    next_index = index + before->len / COMPARED_BYTES_PER_COMMAND;
    g_autoptr(GError) error = NULL;
    struct state *successor = snapshot_restore(before->data, before->len, &error);
    ck_assert_msg(successor != NULL, "%s", error != NULL ? error->message : "");
    enum fault_code code = apply_code(successor, message_copy(&command->base));
    ck_assert_int_eq(apply_and_follow(command), code);
    expect_same(bytes_of(state), bytes_of(successor));
    expect_same(before, snapshot_serialise(held));
    snapshot_free(held);
    state_free(successor);
    return code;
}

Brood__Command *release(int number, const char *update)
{
    return apply_manifest("{'application':'shop','update':{%s},'children':"
                          "[{'name':'web','count':3,'command':['%d']}]}",
                          update, number);
}

void bring_up(const char *name)
{
    if (state_child(state, name)->want_down)
        ask(report(state, name, BROOD__CHILD_STATE__STOPPED, true));
    if (state_child(state, name) == NULL) return;
    const char *pinned = state_child(state, name)->rare->pinned_node;
    if (state_child(state, name)->node == NULL)
        ask(assign(state, name, pinned != NULL ? pinned : "n1"));
    if (state_child(state, name)->incarnation == 0)
        ask(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

void pass(const char *name)
{
    bring_up(name);
    DO(rollout_timeout(current, state_index(state), 0));
}

void crash(const char *name)
{
    DO(report(state, name, BROOD__CHILD_STATE__BACKOFF, false));
}

void complete(const char *name)
{
    Brood__Command *end = report(state, name, BROOD__CHILD_STATE__COMPLETED, true);
    end->report->report->children[0]->incarnation = 1;
    DO(end);
}

static const struct step *find_step(const struct rollout *rollout, const char *name)
{
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count)
        if (strcmp(step->name, name) == 0) return step;
    return NULL;
}

static void append_step(GString *text, const struct rollout *rollout, const char *name)
{
    const struct child_record *child = state_child(state, name);
    const struct step *step = find_step(rollout, name);
    message_autofree Brood__ChildSpec *spec = child != NULL ? spec_unpack(child->spec) : NULL;
    g_string_append_printf(text, " %s/%s", spec != NULL ? spec->command[0] : "-",
                           json_enum_name(&brood__rollout_step__state__descriptor,
                                          step != NULL ? step->state : STEP(SKIPPED)));
}

const char *picture(void)
{
    static char result[256];
    const struct rollout *rollout = state_rollout(state, current);
    const struct rollout *undone = state_rollout(state, rollout->undoes);
    if (undone == NULL || undone->successor != current) undone = rollout;
    const struct rollout *shown = undone->head->state == ROLLOUT(ROLLED_BACK) ? undone : rollout;
    g_autoptr(GString) text =
        g_string_new(json_enum_name(&brood__rollout__state__descriptor, (int)shown->head->state));
    g_string_append_c(text, ':');
    EACH_IN (const struct step, step, undone->steps, undone->step_count)
        append_step(text, rollout, step->name);
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count)
        if (find_step(undone, step->name) == NULL) append_step(text, rollout, step->name);
    g_strlcpy(result, text->str, sizeof result);
    return result;
}

void set_up(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    DO(release(1, ""));
    pass("web-0"), pass("web-1"), pass("web-2");
    EXPECT("succeeded: 1/done 1/done 1/done");
}

void tear_down(void)
{
    state_free(state);
}

Brood__Command *adopting(Brood__Command *put)
{
    put->put_child->has_adopt = put->put_child->adopt = true;
    return put;
}
