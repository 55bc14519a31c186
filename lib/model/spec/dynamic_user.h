/* dynamic_user.h — the ids and names of dynamic users, and the rules for the specs that have one
 * (docs/design/security.md#dynamic-users). Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_DYNAMIC_USER_H
#define BROOD_MODEL_SPEC_DYNAMIC_USER_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/spec.pb-c.h"

/* The range is above the default subordinate ids and systemd's containers, and below systemd's
 * foreign ids. It ends before 2^31, because some programs treat a uid as signed. */
#define DYNAMIC_UID_FIRST 0x70000000u
#define DYNAMIC_UID_COUNT 0x0ff00000u

/* Returns the name of the user and of the group with this id, for g_free. */
char *dynamic_user_name(uint32_t uid);

/* For the spec of an on-demand service. Returns false with FAULT_INVALID if its keys have their own
 * users, and would all have to own the same directory. */
bool dynamic_user_check_keys(const Brood__ChildSpec *spec, const struct json_path *at,
                             struct fault *fault);

#endif
