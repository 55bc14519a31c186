#include "lib/model/advice.h"

#include <glib.h>

char *advice_describe_mixed_service(const Brood__Service *service)
{
    if (service->outdated > 0) {
        return g_strdup_printf(
            "mixed revisions: %u of %u replicas do not have revision %" G_GUINT64_FORMAT,
            service->outdated, service->replicas, service->revision);
    }
    return g_strdup_printf("surplus replicas: the service has %u and should have %u",
                           service->replicas, service->count);
}

char *advice_for_mixed_service(const Brood__Service *service)
{
    g_autofree char *finish = g_strdup_printf("brood rollback %s --to %" G_GUINT64_FORMAT,
                                              service->name, service->revision);
    if (service->outdated > 0)
        return g_strdup_printf("to undo the update: brood rollback %s; to finish the update: %s",
                               service->name, finish);
    if (service->per_node) return g_steal_pointer(&finish);
    return g_strdup_printf("brood scale %s %u", service->name, service->count);
}

char *advice_for_paused_deployment(const char *id, bool awaits_promotion)
{
    return g_strdup_printf("brood rollout %s %s, or brood rollback %s",
                           awaits_promotion ? "promote" : "resume", id, id);
}
