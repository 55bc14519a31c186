#include "agent/sleep/wakefulness.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/human.h"

static const char *const reasons[] = {
    [AWAKE_IN_USE] = "a request in progress or data on a stream",
    [AWAKE_COMPUTING] = "a computation (CPU time)",
    [AWAKE_BUSY_CHECK] = "its busy check",
    [AWAKE_FAILED_HANDOFF] = "a hand-off that it has not answered",
    [AWAKE_RELEASE] = "a release that is watching it",
    [AWAKE_OUTAGE] = "an outage of the servers",
    [AWAKE_NO_IDLE] = "on_demand.idle, which is 0",
    [AWAKE_CONNECTED] =
        "a silent WebSocket, stream or long poll; it gives way if another key needs its place",
};

void wakefulness_describe(const struct manager *manager, Brood__ChildUsage *usage)
{
    bool is_active = usage->cpu_millis * 100 > 1000 * COMPUTING_PERCENT;
    struct sleep_outlook outlook =
        manager_sleep_outlook(manager, usage->name, is_active, clock_boot_ms());
    if (outlook.reason == AWAKE_UNUSED) {
        MESSAGE_SET(usage, sleeps_in_ms, outlook.left_ms);
    } else if (outlook.reason == AWAKE_COMPUTING) {
        g_autofree char *left = human_format_duration((int64_t)outlook.left_ms);
        usage->kept_awake_by = g_strdup_printf("%s, for at most %s more (on_demand.max_background)",
                                               reasons[outlook.reason], left);
    } else {
        usage->kept_awake_by = g_strdup(reasons[outlook.reason]);
    }
}

void wakefulness_name_holders(const struct manager *manager, const char *service,
                              void (*name_holder)(const char *name, const char *text, void *data),
                              void *data)
{
    unsigned named = 0;
    EACH_LOCAL_CHILD (view, manager) {
        if (named == WAKEFULNESS_HOLDERS_MAX) break;
        if (view->spec == NULL || g_strcmp0(view->spec->service, service) != 0) continue;
        enum wakefulness reason =
            manager_sleep_outlook(manager, view->name, false, clock_boot_ms()).reason;
        if (reason != AWAKE_IN_USE && reason != AWAKE_COMPUTING && reason != AWAKE_BUSY_CHECK)
            continue;
        g_autofree char *text = g_strdup_printf(
            "kept its place while other keys were refused (max_running), because of %s",
            reasons[reason]);
        name_holder(view->name, text, data);
        named += 1;
    }
}
