/* data_marks.h — the lists of DataMark that several messages carry. Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_DATA_MARKS_H
#define BROOD_MODEL_SPEC_DATA_MARKS_H

#include "lib/model/schema/status.pb-c.h"

/* In one list: all directories of a spec, BROOD_DATA_DIR, and some former paths. They take up to
 * half of the datagram of a runner's report. */
#define DATA_MARKS_MAX 40

/* Whether a list from an agent is within the limits. */
bool data_marks_are_valid(Brood__DataMark *const *marks, size_t count);

/* The mark with this path_hash, borrowed; NULL if the list has none. */
Brood__DataMark *data_marks_find(Brood__DataMark *const *marks, size_t count, uint32_t path_hash);
/* The path_hash of BROOD_DATA_DIR. */
uint32_t data_marks_hash_of_data_dir(void);

/* For any two messages with a field `marks`. The copy replaces and frees those of `to`. */
#define DATA_MARKS_COPY(to, from)                                                                  \
    data_marks_copy(&(to)->marks, &(to)->n_marks, (from)->marks, (from)->n_marks)
#define DATA_MARKS_EQUAL(a, b)                                                                     \
    ((a)->n_marks == (b)->n_marks && data_marks_equal((a)->marks, (b)->marks, (a)->n_marks))

void data_marks_copy(Brood__DataMark ***to, size_t *to_count, Brood__DataMark *const *from,
                     size_t count);
bool data_marks_equal(Brood__DataMark *const *a, Brood__DataMark *const *b, size_t count);

#endif
