/* columns.h — a table of JSON objects, described as a list of columns. Prints nothing.
 *
 *     static const struct column columns[] = {
 *         {"NAME", "name", cell_text},
 *         {"ACTIVE", "counts.active", cell_number},
 *         {0},
 *     };
 */
#ifndef BROOD_CLI_OUTPUT_COLUMNS_H
#define BROOD_CLI_OUTPUT_COLUMNS_H

#include "cli/output/table.h"
#include "lib/model/json/json_tree.h"

/* Adds exactly one cell to the table. `value` is NULL if the field is missing. */
typedef void cell_function(struct table *table, const cJSON *value);

struct column {
    const char *heading; /* NULL ends the list */
    const char *field;   /* for json_member_at; NULL: the value is the whole item */
    cell_function *cell;
};

/* One row for each item of an array or object, which may be NULL. For table_free. */
struct table *columns_table(const struct column *columns, const cJSON *items);
/* Adds a row to a table that has these columns. */
void columns_add_row(struct table *table, const struct column *columns, const cJSON *item);

cell_function cell_text;
cell_function cell_number;   /* a missing one shows as 0 */
cell_function cell_positive; /* a number; 0 and a missing one show as "-" */
cell_function cell_yes_no;
cell_function cell_state; /* of a child or a node, in its colour */
cell_function cell_pairs; /* see pairs_text */
cell_function cell_words; /* see words_text */
cell_function cell_age;   /* the time since a timestamp; reads the clock */

cell_function cell_author;     /* of a whole deployment: who made it */
cell_function cell_commit;     /* the first characters of a hash */
cell_function cell_first_line; /* of a text */

#endif
