/* supervisor_effects.c — the results of a step: a list of effects, or an error. */
#include "agent/decide/supervisor/supervisor_internal.h"

void supervisor_effects_open(struct supervisor_effects *effects)
{
    effects->items = g_array_new(FALSE, FALSE, sizeof(struct supervisor_effect));
}

void supervisor_effects_close(struct supervisor_effects *effects)
{
    g_array_free(effects->items, TRUE);
    effects->items = NULL;
}

struct supervisor_effect *supervisor_add_effect(struct supervisor *supervisor,
                                                const struct child *child,
                                                enum supervisor_effect_kind kind)
{
    GArray *items = supervisor->effects->items;
    struct supervisor_effect effect = {
        .kind = kind,
        .name = child->name,
        .epoch = child->live_epoch,
        .incarnation = child->live_incarnation,
    };
    g_array_append_val(items, effect);
    return &g_array_index(items, struct supervisor_effect, items->len - 1);
}

void supervisor_request_runner(struct supervisor *supervisor, const struct child *child,
                               enum runner_request request, int32_t value)
{
    struct supervisor_effect *effect =
        supervisor_add_effect(supervisor, child, EFFECT_RUNNER_REQUEST);
    effect->request = request;
    effect->value = value;
}

void supervisor_save_and_report(struct supervisor *supervisor, const struct child *child)
{
    supervisor_add_effect(supervisor, child, EFFECT_SAVE);
    supervisor_add_effect(supervisor, child, EFFECT_REPORT);
}

bool supervisor_refuse(GError **error, enum error_code code, const char *name, const char *why)
{
    return error_set(error, code, "child '%s': %s", name, why);
}

bool supervisor_stale(GError **error, const char *name, const char *why)
{
    return supervisor_refuse(error, ERROR_STALE, name, why);
}
