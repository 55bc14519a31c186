/* spec_privilege.h — finds the fields of a spec that need root's privileges. Pure. */
#ifndef BROOD_MODEL_SPEC_SPEC_PRIVILEGE_H
#define BROOD_MODEL_SPEC_SPEC_PRIVILEGE_H

#include "lib/model/schema/spec.pb-c.h"

/* The JSON Pointer of `user` if that is root, or else of the first field that uses the agent's
 * privileges; static. NULL: none does. Only a token that may deploy as root may write such a spec.
 */
const char *spec_privileged_field(const Brood__ChildSpec *spec);

#endif
