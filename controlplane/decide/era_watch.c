#include "controlplane/decide/era_watch.h"
#include "controlplane/decide/leases.h"

bool era_watch_look(struct era_watch *watch, const struct state *state, uint64_t now_ms)
{
    struct era era = state_era(state);
    struct cluster_settings settings = state_settings(state);
    if (!era.settling) {
        *watch = (struct era_watch){.number = 0};
        return false;
    }
    if (watch->number != era.number)
        *watch = (struct era_watch){.number = era.number, .since_ms = now_ms};
    return now_ms >= watch->since_ms + lease_over_ms(settings.lease_ms, settings.kill_budget_ms);
}
