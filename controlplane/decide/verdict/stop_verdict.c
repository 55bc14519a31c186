/* stop_verdict.c — reports the stops that went wrong since a request. It reads events, because
 * nothing else remains of a removed child, and a restarted one shows only its new process. */
#include "controlplane/decide/verdict/judges.h"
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
    g_autoptr(child_scope) child = state_child_or_sleeper(state, event->name);
    if (child != NULL) return g_strcmp0(child->spec->service, name) == 0;
    if (*rest != '-') return false;
    return replica_index(name, event->name) >= 0 || g_strcmp0(rest + 1, event->node) == 0;
}

static bool is_about_request(const struct judgement *judgement, const struct event *event)
{
    const struct expectation *expected = judgement->expected;
    switch (expected->goal) {
    case GOAL_DRAINED: return g_strcmp0(event->node, expected->name) == 0;
    case GOAL_SUPERVISOR_REMOVED: return g_strcmp0(event->supervisor, expected->name) == 0;
    default: return is_about_workload(judgement->state, event, expected->name);
    }
}

void judge_stop_events(struct judgement *judgement)
{
    const struct expectation *expected = judgement->expected;
    bool is_removal = expected->goal == GOAL_REMOVED || expected->goal == GOAL_SUPERVISOR_REMOVED;
    bool stops_children = is_removal || expected->goal == GOAL_RUNNING ||
                          expected->goal == GOAL_MOVED || expected->goal == GOAL_STOPPED ||
                          expected->goal == GOAL_DRAINED;
    if (!stops_children || expected->name == NULL) return;
    const struct events *ring = state_events(judgement->state);
    for (uint64_t at = events_after(ring, expected->since); at < events_end_position(ring); at++) {
        const struct event *event = events_at(ring, at);
        bool was_killed = is_removal && g_str_equal(event->type, "killed");
        if (!was_killed && !g_str_equal(event->type, "stop_failed")) continue;
        if (!is_about_request(judgement, event)) continue;
        if (!access_event(judgement->state, expected->token, event)) continue;
        if (was_killed)
            judgement_find(judgement, OUTCOME(KILLED), 0, "%s: %s", event->name, event->reason);
        else judgement_warn(judgement, STOP_FAILURE_FORMAT, event->name, event->reason);
    }
}
