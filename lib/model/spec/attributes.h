/* attributes.h — the names of capabilities and resource limits. Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_ATTRIBUTES_H
#define BROOD_MODEL_SPEC_ATTRIBUTES_H

#include <sys/resource.h>

/* The number of a capability such as "CAP_NET_RAW", or -1. */
int capability_from_name(const char *name);
/* RLIMIT_CORE for "core", and so on; or -1. */
int rlimit_from_name(const char *name);
/* "LIMIT" or "SOFT:HARD", each a number or "infinity". False also if SOFT is above HARD. */
bool rlimit_parse(const char *text, struct rlimit *limit);

#endif
