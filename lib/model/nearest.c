#include "lib/model/nearest.h"
#include <glib.h>
#include <string.h>

#define WORD_SIZE_MAX 48 /* longer words get no suggestion */

/* The number of letters to insert, remove, replace, or swap with their neighbour (optimal string
 * alignment). */
static unsigned edit_distance(const char *a, size_t a_size, const char *b, size_t b_size)
{
    unsigned rows[3][WORD_SIZE_MAX + 1];
    unsigned *before = rows[0], *previous = rows[1], *current = rows[2];
    for (size_t j = 0; j <= b_size; j++) {
        before[j] = 0;
        previous[j] = (unsigned)j;
    }
    for (size_t i = 1; i <= a_size; i++) {
        current[0] = (unsigned)i;
        for (size_t j = 1; j <= b_size; j++) {
            unsigned replaced = previous[j - 1] + (a[i - 1] != b[j - 1]);
            unsigned best = MIN(MIN(previous[j], current[j - 1]) + 1, replaced);
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                best = MIN(best, before[j - 2] + 1);
            current[j] = best;
        }
        unsigned *oldest = before;
        before = previous;
        previous = current;
        current = oldest;
    }
    return previous[b_size];
}

void nearest_consider(struct nearest *nearest, const char *known)
{
    size_t size = strlen(nearest->word);
    size_t known_size = strlen(known);
    if (size > WORD_SIZE_MAX || known_size > WORD_SIZE_MAX) return;
    unsigned distance = edit_distance(nearest->word, size, known, known_size);
    /* Allow one edit in three letters and two in five; otherwise all short words are near each
     * other. */
    if (distance > 2 || distance * 2 >= MAX(size, known_size)) return;
    if (nearest->known == NULL || distance < nearest->distance) {
        nearest->known = known;
        nearest->distance = distance;
    }
}
