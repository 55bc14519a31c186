#include "agent/agent_internal.h"
#include "agent/log.h"
#include "base/clock.h"

#define SLACK_MS 1000 /* for the kills at the end of what the children may take */
#define REPORT_MS 3000
#define FLUSH_MS 50

void agent_finish(struct agent *agent)
{
    g_autoptr(GError) error = NULL;
    if (agent->finished) return;
    agent->finished = true;
    if (!warden_link_shutdown(agent->link, &error)) log_warning("shutdown: %s", error->message);
    deadline_set(&agent->exit_soon, clock_boot_ms() + FLUSH_MS);
}

void agent_left(bool told, void *data)
{
    struct agent *agent = data;
    log_info("left node=%s reported=%d", agent->options->name, told);
    agent_finish(agent);
}

void agent_leave_check(struct agent *agent)
{
    if (agent->finished || agent->telling || supervisor_any_alive(agent->supervisor)) return;
    agent->telling = true;
    deadline_set(&agent->leave_limit, UINT64_MAX);
    /* A lease that nothing uses any more must not let a successor start what others run by now:
     * while that cannot be written down, the leave is not told, and the names move when the lease
     * ends. */
    struct store_lease none = {.lease_ms = agent->lease.lease_ms,
                               .kill_budget_ms = agent->lease.kill_budget_ms};
    g_autoptr(GError) error = NULL;
    if (!store_save_lease(agent->store, &none, &error)) {
        log_warning("the leave is not told: %s", error->message);
        agent_left(false, agent);
        return;
    }
    agent_report_all(agent);
    session_leave(agent->session, REPORT_MS);
}

/* One is being stopped that may take so long from now. */
void agent_leave_await(struct agent *agent, int64_t limit_ms)
{
    if (limit_ms < 0) limit_ms = agent->options->stop_within_ms;
    uint64_t end_ms = clock_boot_ms() + (uint64_t)limit_ms + SLACK_MS;
    if (agent->leaving && !agent->telling && end_ms > agent->leave_limit.due_ms)
        deadline_set(&agent->leave_limit, end_ms);
}

void agent_leave(struct agent *agent)
{
    if (agent->leaving) return;
    agent->leaving = true;
    agent->restarting = false;
    deadline_set(&agent->exit_soon, UINT64_MAX);
    log_info("leaving node=%s children=%zu", agent->options->name,
             supervisor_count(agent->supervisor));
    if (!agent->ready) {
        agent_finish(agent);
        return;
    }
    session_hold(agent->session);
    deadline_set(&agent->leave_limit, clock_boot_ms() + SLACK_MS);
    agent_feed(agent, &(struct supervisor_event){.kind = EVENT_LEAVE,
                                                 .limit_ms = agent->options->stop_within_ms});
    agent_leave_check(agent);
}
