#include "proxy/decide/cause.h"

const struct cause_row cause_rows[CAUSES] = {
#define CAUSE(constant, ...) [CAUSE_##constant] = {__VA_ARGS__},
#include "proxy/decide/causes.h"
};
