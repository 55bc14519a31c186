/* nearest.h — finds "did you mean" suggestions. Pure. */
#ifndef BROOD_MODEL_NEAREST_H
#define BROOD_MODEL_NEAREST_H

/* Finds the known word that `word` probably means: one that is at most
 * two edits away (fewer for short words). Call nearest_consider for each known word. */
struct nearest {
    const char *word;
    const char *known; /* NULL: none is near */
    unsigned distance;
};
void nearest_consider(struct nearest *nearest, const char *known);

#endif
