/* spec_diff.h — old and new values of two specs. Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_SPEC_DIFF_H
#define BROOD_MODEL_SPEC_SPEC_DIFF_H

#include "model/brood.pb-c.h"
#include <cjson/cJSON.h>

/* [{"field": "/env/MODE", "from": "test", "to": "prod"}, …] for cJSON_Delete. Objects are compared
 * member by member, also in arrays of the same length, and other arrays as a whole; what is absent
 * is null. It compares the specs' JSON, so it holds nothing that a GET would not show. */
cJSON *spec_diff(const Brood__ChildSpec *from, const Brood__ChildSpec *to);
/* The same for any two JSON objects. */
cJSON *json_diff(const cJSON *from, const cJSON *to);

#endif
