/* spec_privilege.h — does a spec require more of a node than its `user` could do there? Pure. */
#ifndef BROOD_MODEL_SPEC_SPEC_PRIVILEGE_H
#define BROOD_MODEL_SPEC_SPEC_PRIVILEGE_H

#include "model/brood.pb-c.h"

/* The JSON Pointer of the first field that uses the agent's privileges; static. NULL: none does.
 * Only a token that may deploy as root may write such a spec. */
const char *spec_privileged_field(const Brood__ChildSpec *spec);

#endif
