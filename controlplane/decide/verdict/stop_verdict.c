/* stop_verdict.c — reports the stops that went wrong since a request. It reads events, because
 * nothing else remains of a removed child, and a restarted one shows only its new process. */
#include "controlplane/decide/verdict/evaluation.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/events.h"
#include "raft_fsm/store/keys.h"
#include <string.h>

/* Events do not name a child's service, so a removed replica is recognised by its name. */
static bool is_about_workload(const struct state *state, const struct event *event,
                              const char *name)
{
    if (!g_str_has_prefix(event->name, name)) return false;
    const char *rest = event->name + strlen(name);
    if (*rest == '\0') return true;
    if (key_name_key(name) != NULL) return false; /* another key begins with this one */
    if (*rest == '/') return true;
    g_autoptr(child_scope) child = state_child_or_sleeper(state, event->name);
    if (child != NULL) return g_strcmp0(child->spec->service, name) == 0;
    if (*rest != '-') return false;
    return replica_index(name, event->name) >= 0 || g_strcmp0(rest + 1, event->node) == 0;
}

static bool is_about_request(const struct evaluation *evaluation, const struct event *event)
{
    const struct expectation *expected = evaluation->expected;
    if (expected->names != NULL) {
        EACH_POINTER (const char, name, expected->names)
            if (is_about_workload(evaluation->state, event, name)) return true;
        return false;
    }
    switch (expected->goal) {
    case GOAL_DRAINED: return g_strcmp0(event->node, expected->name) == 0;
    case GOAL_SUPERVISOR_REMOVED: return g_strcmp0(event->application, expected->name) == 0;
    default: return is_about_workload(evaluation->state, event, expected->name);
    }
}

void evaluate_stop_events(struct evaluation *evaluation)
{
    const struct expectation *expected = evaluation->expected;
    bool is_removal = expected->goal == GOAL_REMOVED || expected->goal == GOAL_SUPERVISOR_REMOVED;
    bool stops_children = is_removal || expected->goal == GOAL_RUNNING ||
                          expected->goal == GOAL_MOVED || expected->goal == GOAL_STOPPED ||
                          expected->goal == GOAL_DRAINED;
    if (!stops_children || (expected->name == NULL && expected->names == NULL)) return;
    const struct events *ring = state_events(evaluation->state);
    for (uint64_t at = events_after(ring, expected->since); at < events_end_position(ring); at++) {
        const struct event *event = events_at(ring, at);
        bool was_killed = is_removal && g_str_equal(event->type, "killed");
        bool has_lost_state = is_removal && g_str_equal(event->type, "handoff_failed");
        if (!was_killed && !has_lost_state && !g_str_equal(event->type, "stop_failed")) continue;
        if (!is_about_request(evaluation, event)) continue;
        if (!access_event(evaluation->state, expected->token, event)) continue;
        if (has_lost_state && evaluation->verdict->outcome == OUTCOME(STATE_LOST))
            evaluation_note(evaluation, "%s: %s", event->name, event->reason);
        else if (was_killed || has_lost_state)
            evaluation_find(evaluation, was_killed ? OUTCOME(KILLED) : OUTCOME(STATE_LOST), 0,
                            "%s: %s", event->name, event->reason);
        else evaluation_warn(evaluation, STOP_FAILURE_FORMAT, event->name, event->reason);
    }
}
