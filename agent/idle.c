/* idle.c — reports the on-demand workers that have had no message for their idle_ms. The servers
 * decide whether they stop. */
#include "agent/agent_internal.h"
#include "lib/base/clock.h"

#define SWEEP_MS 250

void agent_sweep_idle(void *data)
{
    static const Brood__OnDemand defaults = BROOD__ON_DEMAND__INIT;
    struct agent *agent = data;
    agent->sweeps_idle = false;
    EACH_LOCAL_CHILD (view, agent->supervisor) {
        if (view->spec == NULL || !view->spec->channel || view->status == NULL ||
            supervisor_assignment(agent->supervisor, view->name)->key == NULL)
            continue;
        agent_watch_idle(agent);
        int64_t idle_ms =
            (view->spec->on_demand != NULL ? view->spec->on_demand : &defaults)->idle_ms;
        if (idle_ms == 0 || !channel_take_idle(agent->channels, view->name, (uint64_t)idle_ms) ||
            view->status->state != BROOD__CHILD_STATE__RUNNING)
            continue;
        agent_report_idle(agent, view->status);
    }
}

void agent_watch_idle(struct agent *agent)
{
    if (!agent->sweeps_idle) deadline_set(&agent->idle_sweep, clock_boot_ms() + SWEEP_MS);
    agent->sweeps_idle = true;
}
