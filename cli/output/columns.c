#include "cli/output/columns.h"
#include "cli/api.h"
#include "cli/output/show.h"
#include <inttypes.h>
#include <string.h>

#define HASH_DIGITS_SHOWN 8u
#define TAG_BYTES_SHOWN 48u

struct table *columns_table(const struct columns *columns, const void *items, size_t count)
{
    void *const *messages = items;
    struct table *table = table_new(columns->headings);
    for (size_t i = 0; i < count; i++) {
        const ProtobufCMessage *message = messages[i];
        g_assert(message->descriptor == columns->type);
        columns->add_row(table, message);
    }
    return table;
}

void cell_number(struct table *table, uint64_t number)
{
    table_add_format(table, "%" PRIu64, number);
}

void cell_positive(struct table *table, uint64_t number)
{
    if (number > 0) cell_number(table, number);
    else table_add(table, NULL);
}

void cell_yes_no(struct table *table, bool value)
{
    table_add(table, value ? "yes" : "no");
}

void cell_state(struct table *table, const char *state)
{
    table_add_coloured(table, state, state_colour(state));
}

void cell_pairs(struct table *table, Brood__StringEntry *const *pairs, size_t count)
{
    g_autofree char *text = pairs_text(pairs, count);
    table_add(table, text);
}

void cell_ports(struct table *table, Brood__PortEntry *const *ports, size_t count)
{
    g_autofree char *text = ports_text(ports, count);
    table_add(table, text);
}

void cell_words(struct table *table, char *const *words, size_t count)
{
    g_autofree char *text = words_text(words, count);
    table_add(table, text);
}

void cell_age(struct table *table, uint64_t at_ms)
{
    g_autofree char *text = age_text(at_ms, api_server_time_ms());
    table_add(table, text);
}

void cell_author(struct table *table, const char *by, const char *caller)
{
    /* `by` is only what the client claims, so the token is shown beside it. */
    if (by != NULL && caller != NULL) table_add_format(table, "%s (%s)", by, caller);
    else table_add(table, by != NULL ? by : caller);
}

int commit_length(const char *commit)
{
    size_t length = strlen(commit);
    bool is_hash = strspn(commit, "0123456789abcdef") == length;
    return (int)MIN(length, is_hash ? HASH_DIGITS_SHOWN : TAG_BYTES_SHOWN);
}

void cell_commit(struct table *table, const char *commit)
{
    if (commit == NULL) table_add(table, NULL);
    else table_add_format(table, "%.*s", commit_length(commit), commit);
}

void cell_first_line(struct table *table, const char *text)
{
    if (text == NULL) table_add(table, NULL);
    else table_add_format(table, "%.*s", (int)strcspn(text, "\n"), text);
}
