#include "controlplane/decide/agent_answers.h"
#include "base/message.h"
#include "model/spec.h"

void agent_assignments_take(struct agent_assignments *taken, const struct state *state,
                            const char *name, uint64_t index)
{
    const struct node_record *node = state_node(state, name);
    taken->known = node != NULL;
    taken->session = node != NULL ? node->session : 0;
    taken->revision = state_revision(state);
    taken->after = index;
    taken->children = state_assigned(state, name, index);
}

void agent_assignments_clear(struct agent_assignments *taken)
{
    g_clear_pointer(&taken->children, g_ptr_array_unref);
}

static Brood__Assignment *assignment_of(const struct child_record *child)
{
    Brood__Assignment *assignment = message_new(&brood__assignment__descriptor);
    assignment->spec = spec_unpack(child->spec);
    spec_fill_defaults(assignment->spec);
    assignment->has_generation = assignment->has_epoch = true;
    assignment->has_want = assignment->has_index = true;
    assignment->generation = child->assigned_generation;
    assignment->epoch = child->epoch;
    assignment->want =
        child->want_down ? BROOD__ASSIGNMENT__WANT__DOWN : BROOD__ASSIGNMENT__WANT__UP;
    assignment->index = child->wanted_index;
    assignment->has_stop_within_ms = child->stop_within_ms >= 0;
    assignment->stop_within_ms = child->stop_within_ms;
    assignment->has_restarts = true;
    assignment->restarts = child->restarts;
    assignment->has_ordered = child->ordered;
    assignment->ordered = child->ordered;
    assignment->has_streak = child->streak > 0;
    assignment->streak = child->streak;
    assignment->has_incarnation = child->incarnation > 0;
    assignment->incarnation = child->incarnation;
    assignment->has_handoff = assignment->has_handoff_within_ms = child->handoff_index != 0;
    assignment->handoff = child->handoff_index;
    assignment->handoff_within_ms = child->handoff_within_ms;
    if (child->handoff_state != NULL && !child->want_down) {
        Brood__HandoffState *waiting = assignment->handoff_state =
            message_new(&brood__handoff_state__descriptor);
        waiting->has_index = waiting->has_conflict = true;
        waiting->index = child->handoff_state_index;
        waiting->text = g_strdup(handoff_state_text(child->handoff_state));
        waiting->conflict = child->handoff_conflict;
    }
    assignment->signal = g_strdup(child->signal);
    assignment->has_signal_index = child->signal != NULL;
    assignment->signal_index = child->signal_index;
    return assignment;
}

Brood__Assignments *agent_assignments_answer(const struct agent_assignments *taken)
{
    guint count = taken->children->len;
    Brood__Assignments *answer = message_new(&brood__assignments__descriptor);
    /* The answer is complete up to our revision, so the agent continues from there. If nothing is
     * new it keeps its index, which may be ahead of this server. */
    answer->has_index = answer->has_session = true;
    answer->index = taken->after > 0 && count == 0 ? taken->after : taken->revision;
    answer->session = taken->session;
    answer->assignments = g_new0(Brood__Assignment *, count + 1);
    answer->n_assignments = count;
    for (guint i = 0; i < count; i++)
        answer->assignments[i] = assignment_of(taken->children->pdata[i]);
    return answer;
}
