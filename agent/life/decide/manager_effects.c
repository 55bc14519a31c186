/* manager_effects.c — the results of a step: a list of effects, or an error. */
#include "agent/life/decide/manager_internal.h"

void manager_effects_open(struct manager_effects *effects)
{
    effects->items = g_array_new(FALSE, FALSE, sizeof(struct manager_effect));
}

void manager_effects_close(struct manager_effects *effects)
{
    g_array_free(effects->items, TRUE);
    effects->items = NULL;
}

struct manager_effect *manager_add_effect(struct manager *manager, const struct child *child,
                                          enum manager_effect_kind kind)
{
    GArray *items = manager->effects->items;
    struct manager_effect effect = {
        .kind = kind,
        .name = child->name,
        .epoch = child->live_epoch,
        .incarnation = child->live_incarnation,
    };
    g_array_append_val(items, effect);
    return &g_array_index(items, struct manager_effect, items->len - 1);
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
