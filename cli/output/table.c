#include "cli/output/table.h"
#include <glib.h>
#include <stdarg.h>
#include <stdlib.h>

#define GAP 2

struct cell {
    char *text;
    unsigned colour;
    unsigned rank; /* of its row; only in the first column */
};

struct table {
    char **headings;
    unsigned columns;
    GArray *cells;
    GStringChunk *texts; /* of the cells, many of which are equal */
};

struct table *table_new(const char *const *headings)
{
    g_assert(headings[0] != NULL);
    struct table *table = g_new0(struct table, 1);
    table->headings = g_strdupv((char **)headings);
    table->columns = g_strv_length(table->headings);
    table->cells = g_array_new(FALSE, FALSE, sizeof(struct cell));
    table->texts = g_string_chunk_new(4096);
    return table;
}

void table_free(struct table *table)
{
    if (table == NULL) return;
    g_array_unref(table->cells);
    g_string_chunk_free(table->texts);
    g_strfreev(table->headings);
    g_free(table);
}

char *text_for_terminal(const char *text)
{
    g_autofree char *valid = g_utf8_make_valid(text, -1);
    GString *result = g_string_new(NULL);
    for (const char *at = valid; *at != '\0'; at = g_utf8_next_char(at)) {
        gunichar letter = g_utf8_get_char(at);
        if (letter == '\n' || letter == '\t') {
            g_string_append_c(result, ' ');
        } else if (letter < 0x20 || (letter >= 0x7f && letter < 0xa0) ||
                   g_unichar_type(letter) == G_UNICODE_FORMAT) {
            g_string_append_unichar(result, 0xfffd);
        } else {
            g_string_append_unichar(result, letter);
        }
    }
    return g_string_free(result, FALSE);
}

void table_add_coloured(struct table *table, const char *text, unsigned colour)
{
    struct cell cell = {.colour = colour};
    g_autofree char *shown =
        text == NULL || *text == '\0' ? g_strdup("-") : text_for_terminal(text);
    cell.text = g_string_chunk_insert_const(table->texts, shown);
    g_array_append_val(table->cells, cell);
}

void table_add(struct table *table, const char *text)
{
    table_add_coloured(table, text, 0);
}

void table_add_format(struct table *table, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    table_add(table, text);
}

static int compare_rows(const void *first, const void *second)
{
    const struct cell *left = first, *right = second;
    if (left->rank != right->rank) return left->rank < right->rank ? -1 : 1;
    return g_strcmp0(left->text, right->text);
}

void table_rank_row(struct table *table, unsigned rank)
{
    g_array_index(table->cells, struct cell, table->cells->len - table->columns).rank = rank;
}

void table_sort(struct table *table)
{
    if (table->cells->len == 0) return;
    qsort(table->cells->data, table->cells->len / table->columns,
          table->columns * sizeof(struct cell), compare_rows);
}

/* Columns that a letter takes on the screen. */
static unsigned letter_width(gunichar letter)
{
    if (letter < 0x80) return 1; /* spares two table searches for nearly every letter */
    if (g_unichar_iszerowidth(letter)) return 0;
    return g_unichar_iswide(letter) ? 2 : 1;
}

static unsigned text_width(const char *text)
{
    unsigned width = 0;
    for (; *text != '\0'; text = g_utf8_next_char(text))
        width += letter_width(g_utf8_get_char(text));
    return width;
}

static unsigned column_width(const struct table *table, unsigned column)
{
    unsigned width = text_width(table->headings[column]);
    for (unsigned i = column; i < table->cells->len; i += table->columns)
        width = MAX(width, text_width(g_array_index(table->cells, struct cell, i).text));
    return width;
}

/* Appends what fits into `width` columns, with a mark where something is left out. */
static void append_cut(GString *result, const char *text, unsigned width)
{
    if (text_width(text) <= width) {
        g_string_append(result, text);
        return;
    }
    unsigned taken = 1;
    for (; *text != '\0'; text = g_utf8_next_char(text)) {
        gunichar letter = g_utf8_get_char(text);
        taken += letter_width(letter);
        if (taken > width) break;
        g_string_append_unichar(result, letter);
    }
    g_string_append(result, "…");
}

char *table_format(const struct table *table, bool coloured, unsigned width)
{
    g_assert(table->columns > 0);
    GString *result = g_string_new(NULL);
    g_autofree unsigned *widths = g_new0(unsigned, table->columns);
    unsigned before_last = 0;
    for (unsigned column = 0; column < table->columns; column++) {
        widths[column] = column_width(table, column);
        if (column + 1 < table->columns) before_last += widths[column] + GAP;
    }
    unsigned last = G_MAXUINT;
    if (width > 0) last = width > before_last + 10 ? width - before_last : 10;
    unsigned rows = table->cells->len / table->columns;
    for (unsigned i = 0; i < (rows + 1) * table->columns; i++) {
        unsigned column = i % table->columns;
        bool heading = i < table->columns;
        const struct cell *cell =
            heading ? NULL : &g_array_index(table->cells, struct cell, i - table->columns);
        const char *text = heading ? table->headings[column] : cell->text;
        bool colour = coloured && !heading && cell->colour != 0;
        if (colour) g_string_append_printf(result, "\033[%um", cell->colour);
        append_cut(result, text, column + 1 == table->columns ? last : G_MAXUINT);
        if (colour) g_string_append(result, "\033[0m");
        if (column + 1 == table->columns) g_string_append_c(result, '\n');
        else
            for (unsigned taken = text_width(text); taken < widths[column] + GAP; taken++)
                g_string_append_c(result, ' ');
    }
    return g_string_free(result, FALSE);
}
