/* columns.h — a table with one row for each decoded message. Prints nothing. */
#ifndef BROOD_CLI_OUTPUT_COLUMNS_H
#define BROOD_CLI_OUTPUT_COLUMNS_H

#include "cli/output/field_text.h"
#include "cli/output/table.h"

#define COLUMNS_MAX 12

struct columns {
    const ProtobufCMessageDescriptor *type; /* of the items */
    const char *headings[COLUMNS_MAX + 1];  /* ends with NULL */
    /* Adds one cell for each heading. */
    void (*add_row)(struct table *table, const void *item);
};

/* Returns a table, for table_free, with a row for each of the `count` messages to which the array
 * `items` points. They must be of the columns' type. */
struct table *columns_table(const struct columns *columns, const void *items, size_t count);

/* Each of these adds one cell. Any string may be NULL. */
void cell_number(struct table *table, uint64_t number);
void cell_yes_no(struct table *table, bool value);
void cell_first_line(struct table *table, const char *text);
void cell_pairs(struct table *table, Brood__StringEntry *const *pairs, size_t count);
void cell_ports(struct table *table, Brood__PortEntry *const *ports, size_t count);
void cell_words(struct table *table, char *const *words, size_t count);
/* Shows 0 as "-". */
void cell_positive(struct table *table, uint64_t number);
/* The state of a child, service or node, in its colour. */
void cell_state(struct table *table, const char *state);
/* The time since `at_ms`; reads the clock. */
void cell_age(struct table *table, uint64_t at_ms);
/* Who made a rollout or a release. */
void cell_author(struct table *table, const char *by, const char *caller);
/* See commit_length. */
void cell_commit(struct table *table, const char *commit);

/* Returns how many bytes of a commit are shown. A hash is abbreviated, but a tag is not. */
int commit_length(const char *commit);

#endif
