#include "cli/output/columns.h"
#include "cli/api.h"
#include "cli/output/show.h"
#include <string.h>

void columns_add_row(struct table *table, const struct column *columns, const cJSON *item)
{
    for (const struct column *column = columns; column->heading != NULL; column++)
        column->cell(table, column->field == NULL ? item : json_member_at(item, column->field));
}

struct table *columns_table(const struct column *columns, const cJSON *items)
{
    g_autoptr(GPtrArray) headings = g_ptr_array_new();
    for (const struct column *column = columns; column->heading != NULL; column++)
        g_ptr_array_add(headings, (char *)column->heading);
    g_ptr_array_add(headings, NULL);
    struct table *table = table_new((const char *const *)headings->pdata);
    JSON_EACH (item, items)
        columns_add_row(table, columns, item);
    return table;
}

void cell_text(struct table *table, const cJSON *value)
{
    table_add(table, cJSON_GetStringValue(value));
}

void cell_number(struct table *table, const cJSON *value)
{
    table_add_format(table, "%.0f", cJSON_IsNumber(value) ? value->valuedouble : 0);
}

void cell_positive(struct table *table, const cJSON *value)
{
    if (cJSON_IsNumber(value) && value->valuedouble > 0) cell_number(table, value);
    else table_add(table, NULL);
}

void cell_yes_no(struct table *table, const cJSON *value)
{
    table_add(table, cJSON_IsTrue(value) ? "yes" : "no");
}

void cell_state(struct table *table, const cJSON *value)
{
    const char *state = cJSON_GetStringValue(value);
    table_add_coloured(table, state, state_colour(state));
}

void cell_pairs(struct table *table, const cJSON *value)
{
    g_autofree char *text = pairs_text(value);
    table_add(table, text);
}

void cell_words(struct table *table, const cJSON *value)
{
    g_autofree char *text = words_text(value);
    table_add(table, text);
}

void cell_age(struct table *table, const cJSON *value)
{
    g_autofree char *text = age_text(cJSON_GetStringValue(value), api_server_time_ms());
    table_add(table, text);
}

void cell_author(struct table *table, const cJSON *deployment)
{
    /* `by` is only what the client claims, so the token is shown beside it. */
    const char *by = json_string(deployment, "by"), *caller = json_string(deployment, "caller");
    if (by != NULL && caller != NULL) table_add_format(table, "%s (%s)", by, caller);
    else table_add(table, by != NULL ? by : caller);
}

void cell_commit(struct table *table, const cJSON *value)
{
    table_add_format(table, "%.8s", cJSON_IsString(value) ? value->valuestring : "");
}

void cell_first_line(struct table *table, const cJSON *value)
{
    const char *text = cJSON_IsString(value) ? value->valuestring : "";
    table_add_format(table, "%.*s", (int)strcspn(text, "\n"), text);
}
