#include "cli/manifest/plan_text.h"
#include "cli/output/show.h"
#include "lib/model/human.h"
#include "lib/model/json/json_tree.h"
#include <string.h>

unsigned plan_count(const Brood__ApplyResponse *report, const char *action)
{
    unsigned count = 0;
    EACH_REPEATED (const Brood__PlanStep, step, report, plan)
        count += g_strcmp0(step->action, action) == 0;
    return count;
}

char *plan_replicas_text(const Brood__PlanStep *step)
{
    uint32_t before = step->previous_count, after = step->count;
    if (!step->service && before == 0) return g_strdup("");
    if (!step->service) return g_strdup_printf("%u -> 1", before);
    if (before == after || g_strcmp0(step->action, "create") == 0)
        return g_strdup_printf("%u", after);
    return g_strdup_printf("%u -> %u", before, after);
}

char *plan_data_text(const Brood__PlanStep *step)
{
    static const struct {
        const char *data, *text;
    } fates[] = {{"kept", "the data is kept until it is purged, and returns with the name"},
                 {"restored", "the data from before its removal returns"},
                 {"discarded", "stored states are deleted"}};
    if (g_strcmp0(step->data, "discarded") == 0 && g_strcmp0(step->action, "delete") == 0)
        return step->keys > 0 ? g_strdup_printf("%u %s erased, with all states and saved files",
                                                step->keys, step->keys == 1 ? "key is" : "keys are")
                              : g_strdup("all states and saved files are erased");
    if (step->has_kept_ms) {
        g_autofree char *time = human_format_duration(step->kept_ms);
        return g_strdup_printf(
            "%u %s deleted after %s because of on_demand.expire, unless the name returns",
            step->keys, step->keys == 1 ? "key is" : "keys are", time);
    }
    GString *text = g_string_new(step->keys > 0 && step->data == NULL ? "affects " : NULL);
    if (step->keys > 0)
        g_string_append_printf(text, "%u %s", step->keys, step->keys == 1 ? "key" : "keys");
    for (size_t i = 0; i < G_N_ELEMENTS(fates); i++)
        if (g_strcmp0(step->data, fates[i].data) == 0)
            g_string_append_printf(text, "%s%s", text->len > 0 ? "; " : "", fates[i].text);
    return g_string_free(text, text->len == 0);
}

char *plan_root_text(const Brood__PlanStep *step)
{
    const char *field = text_or(step->privileged_field, "");
    if (*field != '/') return NULL;
    if (strcmp(field, "/user") == 0) return g_strdup("runs as root");
    return g_strdup_printf("acts as root for '%s'", field + 1);
}

char *plan_left_over(const Brood__ApplyResponse *report)
{
    size_t count = report->n_left_over;
    if (count == 0) return g_strdup("");
    g_autofree char *names = words_text(report->left_over, report->n_left_over);
    return g_strdup_printf("%zu %s kept: %s (use --prune to remove all, or "
                           "'brood rm' to remove one)\n",
                           count,
                           count == 1 ? "child or service is not in the manifest, but is"
                                      : "children or services are not in the manifest, but are",
                           names);
}

char *plan_step_warnings(const char *name, char *const *warnings, size_t count)
{
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++) {
        g_autofree char *safe = text_for_terminal(warnings[i]);
        g_string_append_printf(text, "warning: %s: %s\n", name, safe);
    }
    return g_string_free(text, FALSE);
}

char *plan_warnings(Brood__PlanStep *const *steps, size_t count)
{
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++) {
        g_autofree char *lines =
            plan_step_warnings(name_of(steps[i]), steps[i]->warnings, steps[i]->n_warnings);
        g_string_append(text, lines);
    }
    return g_string_free(text, FALSE);
}

/* One line that begins with its mark, so no value can end Markdown's code block. */
static void add_line(GString *text, enum plan_style style, char mark, const char *line)
{
    g_autofree char *safe = text_for_terminal(line);
    unsigned colour = 33;
    if (mark == '+') colour = 32;
    if (mark == '-') colour = 31;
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

/* A diff holds values of any type, so it has no message in the schema; see spec_diff. */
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
static void add_service_changes(GString *text, enum plan_style style, const Brood__PlanStep *step)
{
    static const struct {
        const char *change, *line;
    } lines[] = {{"update", "    the update policy changes"},
                 {"keep_count", "    keep_count changes"},
                 {"replicas", "    some replicas are missing or outdated"}};
    EACH_REPEATED (const char, change, step, changes) {
        for (size_t i = 0; i < G_N_ELEMENTS(lines); i++)
            if (strcmp(change, lines[i].change) == 0) add_line(text, style, '!', lines[i].line);
    }
}

/* A shallow copy without the name, and without the fields that add_step does not show. */
static Brood__PlanStep shown_part(const Brood__PlanStep *step)
{
    Brood__PlanStep part = *step;
    part.name = NULL;
    part.reason = NULL;
    part.n_warnings = 0;
    return part;
}

static bool is_alike(const Brood__PlanStep *step, const Brood__PlanStep *other)
{
    Brood__PlanStep first = shown_part(step);
    Brood__PlanStep second = shown_part(other);
    return message_equal(&first.base, &second.base);
}

static char mark_of(const char *action)
{
    if (g_strcmp0(action, "create") == 0) return '+';
    if (g_strcmp0(action, "delete") == 0) return '-';
    return '!';
}

static void add_step(GString *text, enum plan_style style, const char *names,
                     const Brood__PlanStep *step)
{
    if (g_strcmp0(step->action, "none") == 0) return;
    g_autoptr(GString) head = g_string_new(names);
    g_string_append_printf(head, ": %s%s%s%s", text_or(step->action, ""),
                           step->restarts ? ", restart" : "", step->reloads ? ", reload" : "",
                           step->moves ? ", move" : "");
    g_autofree char *replicas = plan_replicas_text(step);
    if (*replicas != '\0') g_string_append_printf(head, " (replicas: %s)", replicas);
    g_autofree char *data = plan_data_text(step);
    if (data != NULL) g_string_append_printf(head, "; %s", data);
    g_autofree char *root = plan_root_text(step);
    if (root != NULL) g_string_append_printf(head, "; %s", root);
    add_line(text, style, mark_of(step->action), head->str);
    if (step->diff != NULL) {
        g_autoptr(cJSON) diff =
            cJSON_ParseWithLength((const char *)step->diff->text.data, step->diff->text.len);
        add_diff(text, style, diff);
    }
    add_service_changes(text, style, step);
}

static void add_steps(GString *text, enum plan_style style, Brood__PlanStep *const *steps,
                      size_t count)
{
    g_autoptr(GString) names = g_string_new(NULL);
    for (size_t i = 0; i < count; i++) {
        if (names->len > 0) g_string_append(names, ", ");
        g_string_append(names, name_of(steps[i]));
        if (i + 1 < count && is_alike(steps[i], steps[i + 1])) continue;
        add_step(text, style, names->str, steps[i]);
        g_string_truncate(names, 0);
    }
}

char *plan_steps_text(Brood__PlanStep *const *steps, size_t count)
{
    GString *text = g_string_new(NULL);
    add_steps(text, PLAN_PLAIN, steps, count);
    return g_string_free(text, FALSE);
}

static void add_applications(GString *text, enum plan_style style,
                             const Brood__ApplyResponse *report, const cJSON *diffs)
{
    EACH_REPEATED (const Brood__ApplicationStep, application, report, applications) {
        const char *action = application->action;
        if (strcmp(action, "none") == 0) continue;
        g_autofree char *line = g_strdup_printf("application %s: %s", application->name, action);
        add_line(text, style, mark_of(action), line);
        add_diff(text, style, json_member(diffs, application->name));
    }
}

char *plan_text(const Brood__ApplyResponse *report, const cJSON *settings_diffs,
                enum plan_style style)
{
    GString *text = g_string_new(NULL);
    const char *bold = style == PLAN_MARKDOWN ? "**" : "";
    add_applications(text, style, report, settings_diffs);
    add_steps(text, style, report->plan, report->n_plan);
    if (style == PLAN_MARKDOWN && text->len > 0)
        g_string_append(g_string_prepend(text, "```diff\n"), "```\n\n");
    g_autofree char *left_over = plan_left_over(report);
    const char *cluster = text_or(report->cluster_name, "");
    g_string_append_printf(text,
                           "%s%u to create, %u to update, %u to delete, %u unchanged%s%s%s\n%s",
                           bold, plan_count(report, "create"), plan_count(report, "update"),
                           plan_count(report, "delete"), plan_count(report, "none"),
                           *cluster != '\0' ? " in cluster " : "", cluster, bold, left_over);
    return g_string_free(text, FALSE);
}
