#include "lib/model/spec/line_diff.h"
#include <glib.h>
#include <string.h>

#define LINES_MAX 10000
#define CONTEXT_LINES 2
#define WORK_PER_LINE 32

struct lines {
    char **items;
    int count;
};

/* The search is Myers' algorithm. For each number of edits, and each number of removals among them,
 * `reached` holds how many old lines the best such sequence of edits consumes. */
static int reached_at(const GArray *reached, int edits, int removals)
{
    return g_array_index(reached, int, edits *(edits + 1) / 2 + removals);
}

static bool ends_with_addition(const GArray *reached, int edits, int removals)
{
    if (removals == 0) return true;
    if (removals == edits) return false;
    return reached_at(reached, edits - 1, removals - 1) < reached_at(reached, edits - 1, removals);
}

/* The number of old lines that are consumed up to and including the last edit. */
static int position_after_edit(const GArray *reached, int edits, int removals)
{
    if (edits == 0) return 0;
    if (ends_with_addition(reached, edits, removals))
        return reached_at(reached, edits - 1, removals);
    return reached_at(reached, edits - 1, removals - 1) + 1;
}

static void add_marks(GString *marks, char mark, int count)
{
    for (int i = 0; i < count; i++)
        g_string_append_c(marks, mark);
}

static GString *trace_back(const GArray *reached, int edits, int removals)
{
    GString *marks = g_string_new(NULL);
    for (; edits > 0; edits--) {
        add_marks(marks, ' ',
                  reached_at(reached, edits, removals) -
                      position_after_edit(reached, edits, removals));
        bool adds = ends_with_addition(reached, edits, removals);
        g_string_append_c(marks, adds ? '+' : '-');
        if (!adds) removals--;
    }
    add_marks(marks, ' ', reached_at(reached, 0, 0));
    g_strreverse(marks->str);
    return marks;
}

/* Returns '-', '+' or ' ' for each line of the comparison. */
static GString *find_marks(struct lines from, struct lines to)
{
    g_autoptr(GArray) reached = g_array_new(FALSE, FALSE, sizeof(int));
    int work_left = WORK_PER_LINE * (from.count + to.count);
    for (int edits = 0; work_left > 0; edits++) {
        for (int removals = 0; removals <= edits && work_left > 0; removals++) {
            int start = position_after_edit(reached, edits, removals);
            int shift = edits - 2 * removals;
            int end = start;
            while (end < from.count && end + shift < to.count &&
                   strcmp(from.items[end], to.items[end + shift]) == 0)
                end++;
            g_array_append_val(reached, end);
            if (end == from.count && end + shift == to.count)
                return trace_back(reached, edits, removals);
            work_left -= 1 + end - start;
        }
    }
    GString *marks = g_string_new(NULL);
    add_marks(marks, '-', from.count);
    add_marks(marks, '+', to.count);
    return marks;
}

static bool is_near_change(const GString *marks, size_t position)
{
    size_t end = MIN(position + CONTEXT_LINES + 1, marks->len);
    for (size_t i = position - MIN(position, CONTEXT_LINES); i < end; i++)
        if (marks->str[i] != ' ') return true;
    return false;
}

char *line_diff(const char *from, const char *to)
{
    g_auto(GStrv) old_items = g_strsplit(from, "\n", LINES_MAX + 1);
    g_auto(GStrv) new_items = g_strsplit(to, "\n", LINES_MAX + 1);
    struct lines old_lines = {old_items, (int)g_strv_length(old_items)};
    struct lines new_lines = {new_items, (int)g_strv_length(new_items)};
    if (old_lines.count > LINES_MAX || new_lines.count > LINES_MAX) return NULL;
    g_autoptr(GString) marks = find_marks(old_lines, new_lines);
    GString *text = g_string_new(NULL);
    int old_at = 0, new_at = 0;
    for (size_t i = 0; i < marks->len; i++) {
        char mark = marks->str[i];
        if (is_near_change(marks, i)) {
            if (text->len > 0) g_string_append_c(text, '\n');
            if (i > 0 && !is_near_change(marks, i - 1))
                g_string_append_printf(text, "@line %d\n", new_at + 1);
            g_string_append_c(text, mark);
            g_string_append(text, mark == '-' ? old_items[old_at] : new_items[new_at]);
        }
        if (mark != '+') old_at++;
        if (mark != '-') new_at++;
    }
    return g_string_free(text, FALSE);
}
