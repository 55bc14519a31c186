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

static cJSON *change_to_json(const struct notification_change *change)
{
    const char *problem = change->problem->id;
    char since[UTC_SIZE];
    utc_format(change->since_ms, since);
    g_autofree char *id = g_strdup_printf("%s@%s/%s", problem, since, status_of(change));
    cJSON *json = cJSON_CreateObject();
    cJSON_AddStringToObject(json, "id", id);
    cJSON_AddStringToObject(json, "status", status_of(change));
    cJSON_AddStringToObject(json, "problem", problem);
    cJSON_AddStringToObject(json, "since", since);
    cJSON_AddStringToObject(json, "code", change->problem->code);
    cJSON_AddStringToObject(json, "subject_type", change->problem->subject_type);
    cJSON_AddStringToObject(json, "subject", change->problem->subject);
    return json;
}

/* A detail can quote a child's output, so it is shortened and kept on one line. */
static void append_detail(GString *out, const char *before, const char *detail, int characters_max)
{
    g_autofree char *valid = g_utf8_make_valid(detail, -1);
    const char *at = valid;
    if (*at != '\0') g_string_append(out, before);
    for (; *at != '\0' && characters_max > 0; characters_max--) {
        g_string_append_unichar(out, g_ascii_iscntrl(*at) ? ' ' : g_utf8_get_char(at));
        at = g_utf8_next_char(at);
    }
    if (*at != '\0') g_string_append(out, "...");
}

static void append_headline(GString *out, const struct notification_change *change)
{
    const char *subject = change->problem->subject;
    g_string_append_printf(out, "%s: %s%s%s (%s)", change->resolved ? "Resolved" : "Problem",
                           change->problem->subject_type, *subject != '\0' ? " " : "", subject,
                           change->problem->code);
}

static cJSON *describe_one(const struct notification_change *change, GString *title, GString *body)
{
    const Brood__ClusterProblem *problem = change->problem;
    cJSON *message = change_to_json(change);
    append_headline(title, change);
    /* A problem that was restored from the stored state has no description. */
    if (!change->resolved && *problem->detail != '\0') {
        cJSON_AddStringToObject(message, "detail", problem->detail);
        cJSON_AddStringToObject(message, "advice", problem->advice);
        cJSON *children = cJSON_AddArrayToObject(message, "children");
        for (size_t i = 0; i < problem->n_children; i++)
            cJSON_AddItemToArray(children, cJSON_CreateString(problem->children[i]));
        cJSON_AddNumberToObject(message, "child_count", problem->child_count);
        append_detail(body, "\n", problem->detail, DETAIL_CHARACTERS_MAX);
        size_t listed = MIN(problem->n_children, LISTED_MAX);
        for (size_t i = 0; i < listed; i++) {
            g_string_append(body, i == 0 ? "\nAffected children: " : ", ");
            g_string_append(body, problem->children[i]);
        }
        if (listed < problem->child_count)
            g_string_append_printf(body, " and %zu more", problem->child_count - listed);
        append_detail(body, "\n", problem->advice, DETAIL_CHARACTERS_MAX);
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
        append_detail(body, ": ", changes[i].problem->detail, SUMMARY_DETAIL_CHARACTERS_MAX);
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
