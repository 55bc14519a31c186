#include "cli/notify/notification.h"
#include "lib/base/utc.h"

/* These keep the text within what chat servers and an environment variable accept. */
#define LISTED_MAX 20
#define DETAIL_CHARACTERS_MAX 500
#define SUMMARY_DETAIL_CHARACTERS_MAX 100

static const char *status_of(const struct notification_change *change)
{
    return change->resolved ? "resolved" : "problem";
}

static void copy_member(cJSON *to, const cJSON *from, const char *key)
{
    const cJSON *value = json_member(from, key);
    if (value != NULL) json_put(to, key, cJSON_Duplicate(value, true));
}

static cJSON *change_to_json(const struct notification_change *change)
{
    const char *problem = json_string(change->problem, "id");
    char since[UTC_SIZE];
    utc_format(change->since_ms, since);
    g_autofree char *id = g_strdup_printf("%s@%s/%s", problem, since, status_of(change));
    cJSON *json = cJSON_CreateObject();
    cJSON_AddStringToObject(json, "id", id);
    cJSON_AddStringToObject(json, "status", status_of(change));
    cJSON_AddStringToObject(json, "problem", problem);
    cJSON_AddStringToObject(json, "since", since);
    copy_member(json, change->problem, "code");
    copy_member(json, change->problem, "subject_type");
    copy_member(json, change->problem, "subject");
    return json;
}

/* A detail can quote a child's output, so it is shortened and kept on one line. */
static void append_detail(GString *out, const char *before, const char *detail, int characters_max)
{
    g_autofree char *valid = g_utf8_make_valid(detail, -1);
    const char *at = valid;
    if (*at != '\0') g_string_append(out, before);
    for (; *at != '\0' && characters_max-- > 0; at = g_utf8_next_char(at))
        g_string_append_unichar(out, g_ascii_iscntrl(*at) ? ' ' : g_utf8_get_char(at));
    if (*at != '\0') g_string_append(out, "...");
}

static void append_headline(GString *out, const struct notification_change *change)
{
    const char *subject = json_string_or_empty(change->problem, "subject");
    g_string_append_printf(out, "%s: %s%s%s (%s)", change->resolved ? "Resolved" : "Problem",
                           json_string_or_empty(change->problem, "subject_type"),
                           *subject != '\0' ? " " : "", subject,
                           json_string_or_empty(change->problem, "code"));
}

static cJSON *describe_one(const struct notification_change *change, GString *title, GString *body)
{
    const cJSON *problem = change->problem;
    cJSON *message = change_to_json(change);
    append_headline(title, change);
    if (!change->resolved) {
        copy_member(message, problem, "detail");
        copy_member(message, problem, "advice");
        copy_member(message, problem, "children");
        copy_member(message, problem, "child_count");
        append_detail(body, "\n", json_string_or_empty(problem, "detail"), DETAIL_CHARACTERS_MAX);
        int listed = 0, count = (int)json_number(problem, "child_count");
        JSON_EACH (child, json_member(problem, "children")) {
            if (listed == LISTED_MAX || !cJSON_IsString(child)) break;
            g_string_append(body, listed++ == 0 ? "\nAffected children: " : ", ");
            g_string_append(body, child->valuestring);
        }
        if (listed < count) g_string_append_printf(body, " and %d more", count - listed);
        append_detail(body, "\n", json_string_or_empty(problem, "advice"), DETAIL_CHARACTERS_MAX);
    }
    g_string_append_printf(body, "\nFirst seen at %s", json_string(message, "since"));
    return message;
}

static cJSON *describe_many(const struct notification_change *changes, size_t count, GString *title,
                            GString *body)
{
    g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
    cJSON *list = cJSON_CreateArray();
    size_t resolved = 0;
    for (size_t i = 0; i < count; i++) {
        cJSON *change = change_to_json(&changes[i]);
        cJSON_AddItemToArray(list, change);
        g_checksum_update(sum, (const guchar *)json_string(change, "id"), -1);
        resolved += changes[i].resolved;
        if (i >= LISTED_MAX) continue;
        g_string_append_c(body, '\n');
        append_headline(body, &changes[i]);
        if (changes[i].resolved) continue;
        append_detail(body, ": ", json_string_or_empty(changes[i].problem, "detail"),
                      SUMMARY_DETAIL_CHARACTERS_MAX);
    }
    if (count > LISTED_MAX)
        g_string_append_printf(body, "\nand %zu more; see brood status", count - LISTED_MAX);
    g_string_append_printf(title, "Problems: %zu new, %zu resolved", count - resolved, resolved);
    g_autofree char *id = g_strdup_printf("summary/%.32s", g_checksum_get_string(sum));
    cJSON *message = cJSON_CreateObject();
    cJSON_AddStringToObject(message, "id", id);
    cJSON_AddStringToObject(message, "status", "summary");
    json_put(message, "changes", list);
    return message;
}

cJSON *notification_new(const struct notification_change *changes, size_t count)
{
    g_assert(count > 0);
    g_autoptr(GString) title = g_string_new(NULL);
    g_autoptr(GString) text = g_string_new(NULL);
    cJSON *message = count == 1 ? describe_one(changes, title, text)
                                : describe_many(changes, count, title, text);
    g_string_prepend(text, title->str);
    cJSON_AddStringToObject(message, "title", title->str);
    cJSON_AddStringToObject(message, "text", text->str);
    return message;
}

cJSON *notification_new_test(uint64_t wall_ms)
{
    g_autofree char *id = g_strdup_printf("test/%" G_GUINT64_FORMAT, wall_ms);
    cJSON *message = cJSON_CreateObject();
    cJSON_AddStringToObject(message, "id", id);
    cJSON_AddStringToObject(message, "status", "test");
    cJSON_AddStringToObject(message, "title", "Test message");
    cJSON_AddStringToObject(message, "text", "Test message from 'brood cluster notify --test'");
    return message;
}
