/* cause.h — the table of causes.h as an enum. Pure. */
#ifndef BROOD_PROXY_DECIDE_CAUSE_H
#define BROOD_PROXY_DECIDE_CAUSE_H

enum cause {
    CAUSE_NONE,
#define CAUSE(constant, ...) CAUSE_##constant,
#include "proxy/decide/causes.h"
    CAUSES
};

struct cause_row {
    const char *name;
    unsigned status;
    const char *error, *text;
};
/* The row of CAUSE_NONE is zero. */
extern const struct cause_row cause_rows[CAUSES];

#endif
