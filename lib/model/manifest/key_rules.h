/* key_rules.h — which keys an on-demand service accepts. Pure; any thread.
 *
 * The functions expect a key that has passed key_check (replica.h). They return false with
 * FAULT_INVALID for the field "/key" if they refuse it. */
#ifndef BROOD_MODEL_MANIFEST_KEY_RULES_H
#define BROOD_MODEL_MANIFEST_KEY_RULES_H

#include "lib/model/fault.h"
#include "lib/model/schema/spec.pb-c.h"

/* Whether the key has several path segments. key_check_path accepts every other key. */
bool key_is_path(const char *key);

/* Checks that a process may be started for the key. If the spec expands ${BROOD_KEY}, the key must
 * be one path segment, because brood cannot tell which arguments and variables are paths. */
bool key_check_path(const Brood__ChildSpec *spec, const char *key, struct fault *fault);

/* Checks that the key may be created: as above, and against on_demand.key_pattern. With the
 * default pattern, an exposed service refuses a key that does not fit a host name. */
bool key_check_new(const Brood__ChildSpec *spec, const char *key, struct fault *fault);

#endif
