/* manager_effects.c — the results of a step: a list of effects, or an error. */
#include "agent/life/decide/manager_internal.h"

struct manager_effect *manager_add_effect(struct manager *manager, const struct child *child,
                                          enum manager_effect_kind kind)
{
    struct manager_effect effect = {
        .kind = kind,
        .name = child->name,
        .epoch = child->live_epoch,
        .incarnation = child->live_incarnation,
    };
    g_array_append_val(manager->effects, effect);
    return &g_array_index(manager->effects, struct manager_effect, manager->effects->len - 1);
}

void manager_request_runner(struct manager *manager, const struct child *child,
                            enum runner_request request, int32_t value)
{
    struct manager_effect *effect = manager_add_effect(manager, child, EFFECT_RUNNER_REQUEST);
    effect->request = request;
    effect->value = value;
}

void manager_record_and_report(struct manager *manager, const struct child *child)
{
    manager_add_effect(manager, child, EFFECT_RECORD);
    manager_add_effect(manager, child, EFFECT_REPORT);
}

bool manager_refuse(GError **error, enum error_code code, const char *name, const char *why)
{
    return error_set(error, code, "child '%s': %s", name, why);
}

bool manager_stale(GError **error, const char *name, const char *why)
{
    return manager_refuse(error, ERROR_STALE, name, why);
}
