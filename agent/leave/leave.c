/* leave.c — a node's clean leave. The agent announces the leave, so that the children are removed
 * from discovery. It then stops them, saves their files, hands over the witness role, releases the
 * lease, reports to the servers, and lets the warden exit. */
#include "agent/agent_internal.h"
#include "lib/base/clock.h"

#define ANNOUNCE_MS 1000 /* how long the stops wait for a server at most */
#define HANDOVER_MS 8000 /* up to three renewals and four commits; the warden waits 15 s in all */
#define REPORT_MS 3000   /* for the last report to reach a server */
#define REPORT_STATES_MS 10000 /* the same, if states would be lost: enough for an election */
#define FLUSH_MS 50            /* for the last message to reach the warden */

static void finish(struct agent *agent)
{
    g_autoptr(GError) error = NULL;
    if (agent->finished) return;
    agent->finished = true;
    if (!warden_link_shutdown(agent->link, &error))
        g_warning("cannot request the warden's shutdown: %s", error->message);
    deadline_set(&agent->exit_soon, clock_boot_ms() + FLUSH_MS);
}

void agent_on_left(bool reported, void *data)
{
    struct agent *agent = data;
    g_message("left node=%s reported=%d", agent->options->name, reported);
    finish(agent);
}

void agent_leave_check(struct agent *agent)
{
    /* Without a sign of progress, the warden would stop the waiting children itself. */
    if (manager_awaits_dependents(agent->manager)) warden_link_delay_leave(agent->link, 0, NULL);
    if (!agent->stops_all || agent->finished || agent->reporting_leave ||
        manager_any_alive(agent->manager) || cleanups_are_running(agent->cleanups))
        return;
    if (saves_delay_leave(agent->saves)) return;
    agent->reporting_leave = true;
    deadline_set(&agent->leave_limit, UINT64_MAX);
    session_hand_over(agent->session, HANDOVER_MS);
}

void agent_on_handed_over(void *data)
{
    struct agent *agent = data;
    g_message("all children have stopped; releasing the lease");
    bool has_states = states_are_busy(agent->states);
    bool waits = has_states && warden_link_delay_leave(agent->link, REPORT_STATES_MS, NULL);
    session_leave(agent->session, waits ? REPORT_STATES_MS : REPORT_MS);
}

void agent_leave(struct agent *agent)
{
    if (agent->leaving) return;
    agent->leaving = true;
    agent->restarting = false;
    deadline_set(&agent->exit_soon, UINT64_MAX);
    g_message("leaving node=%s children=%zu", agent->options->name, manager_count(agent->manager));
    if (agent->ready) agent_leave_begin(agent);
}

/* At least half of the time limit remains for the stops. */
static uint64_t surge_limit_ms(const struct agent *agent)
{
    return (uint64_t)agent->options->stop_within_ms / 2;
}

void agent_on_awaits_surge(void *data)
{
    struct agent *agent = data;
    if (agent->surge_since_ms == 0) {
        g_message("waiting for surge replicas on other nodes before stopping the children");
        agent->surge_since_ms = clock_boot_ms();
    }
    warden_link_delay_leave(agent->link, 0, NULL);
}

void agent_leave_begin(struct agent *agent)
{
    agent_feed(agent, &(struct manager_event){.kind = EVENT_PREPARE_LEAVE});
    if (manager_any_alive(agent->manager))
        session_announce_leave(agent->session, ANNOUNCE_MS, surge_limit_ms(agent));
    else agent_stop_all(agent);
}

void agent_stop_all(void *data)
{
    struct agent *agent = data;
    int64_t limit_ms = agent->options->stop_within_ms;
    if (agent->surge_since_ms != 0) {
        uint64_t waited_ms = clock_boot_ms() - agent->surge_since_ms;
        limit_ms -= (int64_t)MIN(waited_ms, surge_limit_ms(agent));
    }
    agent->stops_all = true;
    deadline_set(&agent->leave_limit, clock_boot_ms() + LEAVE_SLACK_MS);
    agent_feed(agent, &(struct manager_event){.kind = EVENT_LEAVE, .limit_ms = limit_ms});
    agent_leave_check(agent);
}

void agent_on_leave_limit(void *data)
{
    struct agent *agent = data;
    /* All have time limits of their own. */
    if (cleanups_are_running(agent->cleanups) || manager_awaits_dependents(agent->manager) ||
        !manager_any_alive(agent->manager)) {
        agent_leave_check(agent);
        if (agent->reporting_leave) return;
        deadline_set(&agent->leave_limit, clock_boot_ms() + LEAVE_SLACK_MS);
        return;
    }
    g_warning("some children did not stop in time; the warden will kill them");
    finish(agent);
}
