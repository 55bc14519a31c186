/* spec_health.h — is what a spec says of readiness and health something that can be checked? Pure.
 */
#ifndef BROOD_MODEL_SPEC_HEALTH_H
#define BROOD_MODEL_SPEC_HEALTH_H

#include "model/brood.pb-c.h"
#include "model/fault.h"
#include "model/json_path.h"
#include <stdbool.h>

/* Checks `ready` and `health` of the spec at `at`. */
bool spec_health_check(const Brood__ChildSpec *spec, const struct json_path *at,
                       struct fault *fault);

#endif
