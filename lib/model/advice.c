#include "lib/model/advice.h"

#include <glib.h>
#include <string.h>

static const char *const texts[] = {
#define ROW(code, text) [ADVICE_##code] = (text),
#include "lib/model/advice_codes.h"
#undef ROW
};

struct shell_word advice_word(const char *name)
{
    struct shell_word word;
    char *out = word.text;
    for (size_t i = 0; i < LIMIT_CHILD_NAME_SIZE && name[i] != '\0'; i++) {
        if (strchr(" !\"#$&'()*;<>?[\\]^`{|}~", name[i]) != NULL) *out++ = '\\';
        *out++ = name[i];
    }
    *out = '\0';
    return word;
}

/* This takes a single pass, because a subject may itself contain braces. */
char *advice_text(enum advice_code code, const char *first, const char *second)
{
    GString *text = g_string_new(NULL);
    const char *rest = texts[code];
    for (const char *mark = strchr(rest, '{'); mark != NULL; mark = strchr(rest, '{')) {
        g_string_append_len(text, rest, mark - rest);
        const char *subject = mark[1] == '1' ? first : second;
        if (strchr(subject, '/') != NULL)
            g_string_append_printf(text, "%s", advice_word(subject).text);
        else g_string_append(text, subject);
        rest = mark + strlen("{1}");
    }
    g_string_append(text, rest);
    return g_string_free(text, false);
}

char *advice_append(const char *reason, enum advice_code code, const char *first,
                    const char *second)
{
    g_autofree char *advice = advice_text(code, first, second);
    return g_strconcat(reason, "; ", advice, NULL);
}

bool fault_advise(struct fault *fault, enum advice_code code, const char *first, const char *second)
{
    if (fault == NULL) return false;
    g_autofree char *detail = advice_append(fault->detail, code, first, second);
    return fault_set(fault, fault->code, fault->field, "%s", detail);
}

char *advice_describe_mixed_service(const Brood__Service *service)
{
    if (service->outdated > 0) {
        return g_strdup_printf("mixed releases: %u of %u replicas are outdated", service->outdated,
                               service->replicas);
    }
    return g_strdup_printf("surplus replicas: the service has %u and should have %u",
                           service->replicas, service->count);
}

char *advice_for_mixed_service(const Brood__Service *service)
{
    g_autofree char *finish = service->release == NULL
                                  ? g_strdup("apply its manifest again")
                                  : g_strdup_printf("brood rollback %s --to %" G_GUINT64_FORMAT,
                                                    service->name, service->release->number);
    if (service->outdated > 0)
        return g_strdup_printf("to undo the update: brood rollback %s; to finish the update: %s",
                               service->name, finish);
    if (service->per_node) return g_steal_pointer(&finish);
    return g_strdup_printf("brood scale %s %u", service->name, service->count);
}

char *advice_for_paused_rollout(const char *id, bool awaits_promotion)
{
    return g_strdup_printf("brood rollout %s %s, or brood rollback %s",
                           awaits_promotion ? "promote" : "resume", id, id);
}
