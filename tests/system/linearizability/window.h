/* window.h — finds a short, readable part of a history that shows why it is not linearizable. */
#ifndef BROOD_TESTS_SYSTEM_LINEARIZABILITY_WINDOW_H
#define BROOD_TESTS_SYSTEM_LINEARIZABILITY_WINDOW_H

#include "tests/system/linearizability/search.h"

struct window {
    uint64_t from_us, to_us;
    bool from_the_start;   /* else nothing is presumed of the name at `from_us` */
    GPtrArray *operations; /* struct operation *, the window's own, in the order of their calls */
};

/* The window of a name whose history is not linearizable: it ends with the first return that fits
 * into no order, and begins as late as what is left still cannot be ordered, whatever the name was
 * before; operations without an effect that the contradiction does not need are left out. */
struct window *window_find(const struct name_history *name, size_t sets_max);
char *window_text(const struct name_history *name, const struct window *window);
void window_free(struct window *window);

#endif
