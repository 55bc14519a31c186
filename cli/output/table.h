/* table.h — aligned columns. Pure: makes text, prints nothing. */
#ifndef BROOD_CLI_OUTPUT_TABLE_H
#define BROOD_CLI_OUTPUT_TABLE_H

struct table;
/* `headings` ends with NULL, and is copied. */
struct table *table_new(const char *const *headings);
void table_free(struct table *table);
/* Adds a cell to the present row; the next row begins when it is full. NULL and "" show as "-".
 * Anything that could control a terminal (control characters, invalid UTF-8) is replaced. */
void table_add(struct table *table, const char *text);
void table_add_format(struct table *table, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* The same in a colour: an SGR number, such as 31 for red; 0 is none. */
void table_add_coloured(struct table *table, const char *text, unsigned colour);
/* Sets the rank of the row that has just been completed. The default is 0. */
void table_rank_row(struct table *table, unsigned rank);
/* Sorts the rows by their rank, and then by their first column. */
void table_sort(struct table *table);
/* The rows under their headings, each with a line end, without spaces at line ends. Newly
 * allocated. The last column is cut at `width` columns of the screen (0: never). */
char *table_format(const struct table *table, bool coloured, unsigned width);

/* A copy fit for a terminal: one line, no control characters, valid UTF-8. */
char *text_for_terminal(const char *text);

#endif
