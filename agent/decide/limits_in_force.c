#include "agent/decide/limits_in_force.h"
#include <glib.h>

void limits_in_force_clear(Brood__ChildStatus *status)
{
    for (size_t i = 0; i < status->n_limits_in_force; i++)
        g_free(status->limits_in_force[i]);
    g_free(status->limits_in_force);
    status->limits_in_force = NULL;
    status->n_limits_in_force = 0;
}

static const char *force_name(uint8_t force)
{
    switch ((enum warden_force)force) {
    case WARDEN_CGROUP2: return "cgroup2";
    case WARDEN_CGROUP1: return "cgroup1";
    case WARDEN_RLIMIT: return "rlimit";
    case WARDEN_UNLIMITED:
    case WARDEN_NO_FORCE: break;
    }
    return "none";
}

void limits_in_force_set(Brood__ChildStatus *status, const uint8_t limits[WARDEN_RESOURCES])
{
    static const char *const names[WARDEN_RESOURCES] = {
        [WARDEN_MEMORY] = "memory", [WARDEN_CPU] = "cpu", [WARDEN_PIDS] = "pids"};
    limits_in_force_clear(status);
    for (size_t i = 0; i < WARDEN_RESOURCES; i++) {
        if (limits[i] == WARDEN_UNLIMITED) continue;
        if (status->limits_in_force == NULL)
            status->limits_in_force = g_new0(char *, WARDEN_RESOURCES);
        status->limits_in_force[status->n_limits_in_force++] =
            g_strdup_printf("%s:%s", names[i], force_name(limits[i]));
    }
}
