#include "cli/manifest/plan_text.h"
#include "cli/output/show.h"
#include "lib/model/json/json_tree.h"
#include <string.h>

unsigned plan_count(const cJSON *report, const char *action)
{
    unsigned count = 0;
    JSON_EACH (step, json_member(report, "plan"))
        count += json_is(step, "action", action);
    return count;
}

char *plan_replicas_text(const cJSON *step)
{
    double before = json_number(step, "previous_count"), after = json_number(step, "count");
    if (!json_true(step, "service"))
        return before > 0 ? g_strdup_printf("%.0f -> 1", before) : g_strdup("");
    if (before == after || json_is(step, "action", "create")) return g_strdup_printf("%.0f", after);
    return g_strdup_printf("%.0f -> %.0f", before, after);
}

char *plan_root_text(const cJSON *step)
{
    const char *field = json_string_or_empty(step, "privileged_field");
    if (*field != '/') return NULL;
    if (strcmp(field, "/user") == 0) return g_strdup("runs as root");
    return g_strdup_printf("acts as root for '%s'", field + 1);
}

char *plan_left_over(const cJSON *report)
{
    int count = cJSON_GetArraySize(json_member(report, "left_over"));
    if (count == 0) return g_strdup("");
    g_autofree char *names = words_text(json_member(report, "left_over"));
    return g_strdup_printf("%d %s kept: %s (use --prune to remove all, or "
                           "'brood rm' to remove one)\n",
                           count,
                           count == 1 ? "child or service is not in the manifest, but is"
                                      : "children or services are not in the manifest, but are",
                           names);
}

char *plan_step_warnings(const cJSON *step)
{
    GString *text = g_string_new(NULL);
    JSON_EACH (warning, json_member(step, "warnings")) {
        if (!cJSON_IsString(warning)) continue;
        g_autofree char *safe = text_for_terminal(warning->valuestring);
        g_string_append_printf(text, "warning: %s: %s\n", json_string_or_empty(step, "name"), safe);
    }
    return g_string_free(text, FALSE);
}

char *plan_warnings(const cJSON *report)
{
    GString *text = g_string_new(NULL);
    JSON_EACH (step, json_member(report, "plan")) {
        g_autofree char *lines = plan_step_warnings(step);
        g_string_append(text, lines);
    }
    return g_string_free(text, FALSE);
}

/* One line that begins with its mark, so no value can end Markdown's code block. */
static void add_line(GString *text, enum plan_style style, char mark, const char *line)
{
    g_autofree char *safe = text_for_terminal(line);
    unsigned colour = mark == '+' ? 32 : mark == '-' ? 31 : 33;
    if (style == PLAN_COLOURED && mark != ' ')
        g_string_append_printf(text, "\033[%um%c %s\033[0m\n", colour, mark, safe);
    else g_string_append_printf(text, "%c %s\n", mark, safe);
}

static void add_value(GString *text, enum plan_style style, char mark, const cJSON *change)
{
    const cJSON *value = json_member(change, mark == '-' ? "from" : "to");
    if (value == NULL || cJSON_IsNull(value)) return;
    const char *field = json_string_or_empty(change, "field");
    g_autofree char *json = cJSON_PrintUnformatted(value);
    g_autofree char *line = g_strdup_printf("    %s: %s", field + (*field == '/'), json);
    add_line(text, style, mark, line);
}

/* The indentation keeps a line of context from ending Markdown's code block. */
static void add_changed_lines(GString *text, enum plan_style style, const cJSON *change)
{
    const char *field = json_string_or_empty(change, "field");
    g_autofree char *head = g_strdup_printf("    %s:", field + (*field == '/'));
    add_line(text, style, '!', head);
    g_auto(GStrv) lines = g_strsplit(json_string_or_empty(change, "lines"), "\n", -1);
    for (char **line = lines; *line != NULL; line++) {
        char mark = **line;
        if (!g_ascii_isprint(mark)) continue;
        g_autofree char *indented = g_strconcat("      ", *line + 1, NULL);
        add_line(text, style, mark, indented);
    }
}

static void add_diff(GString *text, enum plan_style style, const cJSON *diff)
{
    JSON_EACH (change, diff) {
        if (json_string(change, "lines") != NULL) {
            add_changed_lines(text, style, change);
            continue;
        }
        add_value(text, style, '-', change);
        add_value(text, style, '+', change);
    }
}

/* The changes of a service that are not changes of its template, and so have no diff. */
static void add_service_changes(GString *text, enum plan_style style, const cJSON *step)
{
    static const struct {
        const char *change, *line;
    } lines[] = {{"update", "    the update policy changes"},
                 {"start_first", "    start_first changes"},
                 {"replicas", "    some replicas are missing or outdated"}};
    JSON_EACH (change, json_member(step, "changes")) {
        for (size_t i = 0; i < G_N_ELEMENTS(lines); i++)
            if (g_strcmp0(cJSON_GetStringValue(change), lines[i].change) == 0)
                add_line(text, style, '!', lines[i].line);
    }
}

static bool is_alike(const cJSON *step, const cJSON *other)
{
    static const char *const fields[] = {"action",         "restarts",        "reloads", "moves",
                                         "diff",           "changes",         "service", "count",
                                         "previous_count", "privileged_field"};
    for (size_t i = 0; i < G_N_ELEMENTS(fields); i++) {
        const cJSON *a = json_member(step, fields[i]), *b = json_member(other, fields[i]);
        if (a != b && !cJSON_Compare(a, b, true)) return false;
    }
    return other != NULL;
}

/* Adds `step` and the steps like it that follow; returns the one after them. */
static const cJSON *add_steps(GString *text, enum plan_style style, const cJSON *step)
{
    g_autoptr(GString) head = g_string_new(json_string(step, "name"));
    const cJSON *next = step->next;
    for (; is_alike(step, next); next = next->next)
        g_string_append_printf(head, ", %s", json_string_or_empty(next, "name"));
    if (json_is(step, "action", "none")) return next;
    g_string_append_printf(head, ": %s%s%s%s", json_string_or_empty(step, "action"),
                           json_true(step, "restarts") ? ", restart" : "",
                           json_true(step, "reloads") ? ", reload" : "",
                           json_true(step, "moves") ? ", move" : "");
    g_autofree char *replicas = plan_replicas_text(step);
    if (*replicas != '\0') g_string_append_printf(head, " (replicas: %s)", replicas);
    g_autofree char *root = plan_root_text(step);
    if (root != NULL) g_string_append_printf(head, "; %s", root);
    bool creates = json_is(step, "action", "create"), deletes = json_is(step, "action", "delete");
    add_line(text, style, creates ? '+' : deletes ? '-' : '!', head->str);
    add_diff(text, style, json_member(step, "diff"));
    add_service_changes(text, style, step);
    return next;
}

static void add_supervisors(GString *text, enum plan_style style, const cJSON *supervisors)
{
    JSON_EACH (supervisor, supervisors) {
        const char *action = json_string_or_empty(supervisor, "action");
        if (strcmp(action, "none") == 0) continue;
        g_autofree char *line =
            g_strdup_printf("supervisor %s: %s", json_string_or_empty(supervisor, "name"), action);
        add_line(text, style, strcmp(action, "create") == 0 ? '+' : '!', line);
        add_diff(text, style, json_member(supervisor, "diff"));
    }
}

char *plan_text(const cJSON *report, enum plan_style style)
{
    GString *text = g_string_new(NULL);
    const char *bold = style == PLAN_MARKDOWN ? "**" : "";
    add_supervisors(text, style, json_member(report, "supervisors"));
    for (const cJSON *step = cJSON_GetArrayItem(json_member(report, "plan"), 0); step != NULL;)
        step = add_steps(text, style, step);
    if (style == PLAN_MARKDOWN && text->len > 0)
        g_string_append(g_string_prepend(text, "```diff\n"), "```\n\n");
    if (json_member(report, "supervisors") != NULL) {
        g_autofree char *left_over = plan_left_over(report);
        const char *cluster = json_string_or_empty(report, "cluster_name");
        g_string_append_printf(text,
                               "%s%u to create, %u to update, %u to delete, %u unchanged%s%s%s\n%s",
                               bold, plan_count(report, "create"), plan_count(report, "update"),
                               plan_count(report, "delete"), plan_count(report, "none"),
                               *cluster != '\0' ? " in cluster " : "", cluster, bold, left_over);
    }
    return g_string_free(text, FALSE);
}
