/* spec_checks.h — which checks a spec asks for, and which of its ports are published. Pure. */
#ifndef BROOD_MODEL_SPEC_SPEC_CHECKS_H
#define BROOD_MODEL_SPEC_SPEC_CHECKS_H

#include "lib/model/schema/spec.pb-c.h"

enum spec_check { SPEC_CHECK_NONE, SPEC_CHECK_READY, SPEC_CHECK_HEALTH };

/* Returns the check that a starting process must pass next: `ready` if the spec has one that has
 * not passed yet, and then `health`. `spec` is in its canonical form. */
enum spec_check spec_next_check(const Brood__ChildSpec *spec, bool ready_has_passed);

/* Whether a process must pass any check before it is ready. */
bool spec_checks_readiness(const Brood__ChildSpec *spec);

/* Whether `ready` or `health` is an HTTP, TCP or command check. */
bool spec_has_probe(const Brood__ChildSpec *spec);

/* WATCHDOG_USEC for the child's environment; 0: it has no watchdog. */
uint64_t spec_watchdog_usec(const Brood__ChildSpec *spec);

/* Returns the time from the start of the program within which its checks must pass. */
int64_t spec_ready_timeout_ms(const Brood__ChildSpec *spec);

/* Whether `label` is in `local_ports`, or is exposed without being published. */
bool spec_port_is_local(const Brood__ChildSpec *spec, const char *label);

#endif
