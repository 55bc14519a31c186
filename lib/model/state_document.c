#include "lib/model/state_document.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/stored_state.h"
#include <string.h>

char *state_document_format(const char *text, uint64_t alarm_at_ms)
{
    GString *document = g_string_new("{");
    if (text != NULL) g_string_append_printf(document, "\"state\": %s", text);
    if (alarm_at_ms != 0) {
        char time[25];
        json_format_time(alarm_at_ms, time);
        g_string_append_printf(document, "%s\"alarm_at\": \"%s\"", text != NULL ? ", " : "", time);
    }
    return g_string_free(g_string_append(document, "}\n"), FALSE);
}

struct members {
    struct json_text state, alarm_at;
    bool has_other; /* an unknown or a repeated one */
};

static bool is_key(struct json_text key, const char *name)
{
    return key.size == strlen(name) && memcmp(key.text, name, key.size) == 0;
}

static void on_member(struct json_text key, struct json_text value, void *data)
{
    struct members *members = data;
    if (is_key(key, "state") && members->state.size == 0) members->state = value;
    else if (is_key(key, "alarm_at") && members->alarm_at.size == 0) members->alarm_at = value;
    else members->has_other = true;
}

static bool on_end(G_GNUC_UNUSED struct json_text object, G_GNUC_UNUSED void *data)
{
    return true;
}

static bool parse_alarm(struct json_text value, uint64_t *alarm_at_ms, struct fault *fault)
{
    g_autofree char *object = g_strdup_printf("{\"alarm_at\":%.*s}", (int)value.size, value.text);
    message_autofree Brood__StoredState *decoded =
        (void *)json_decode_text(&brood__stored_state__descriptor, object, strlen(object), NULL);
    if (decoded == NULL)
        return fault_set(fault, FAULT_INVALID, "",
                         "'alarm_at' must be a time such as \"2026-01-31T12:00:00.000Z\"");
    *alarm_at_ms = decoded->alarm_at;
    return true;
}

bool state_document_parse(const char *document, size_t size, char **text, uint64_t *alarm_at_ms,
                          struct fault *fault)
{
    if (!json_check(document, size, fault)) return false;
    size_t compact_size = 0;
    g_autofree char *compact = json_text_compact(document, size, &compact_size);
    struct members members = {0};
    const struct json_visitor visitor = {.data = &members, .member = on_member, .end = on_end};
    if (compact[0] != '{' || !json_check_objects(compact, compact_size, &visitor, fault) ||
        members.has_other)
        return fault_set(fault, FAULT_INVALID, "",
                         "it must be an object with at most one 'state' and one 'alarm_at'");
    uint64_t alarm = 0;
    if (members.alarm_at.size != 0 && !parse_alarm(members.alarm_at, &alarm, fault)) return false;
    g_autofree char *state = g_strndup(members.state.text, members.state.size);
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    change.text = state;
    if (!stored_state_check(&change, fault)) return false;
    *text = g_steal_pointer(&state);
    *alarm_at_ms = alarm;
    return true;
}
