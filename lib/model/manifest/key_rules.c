#include "lib/model/manifest/key_rules.h"
#include "lib/model/spec/expansion.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/pattern.h"
#include <string.h>

bool key_is_path(const char *key)
{
    return strchr(key, '/') != NULL;
}

bool key_check_path(const Brood__ChildSpec *spec, const char *key, struct fault *fault)
{
    if (!key_is_path(key) || !expansion_uses_key(spec)) return true;
    return fault_set(fault, FAULT_INVALID, "/key",
                     "the key must not contain '/', because the spec expands ${BROOD_KEY}");
}

bool key_check_new(const Brood__ChildSpec *spec, const char *key, struct fault *fault)
{
    const char *pattern = spec->on_demand != NULL ? spec->on_demand->key_pattern
                                                  : brood__on_demand__key_pattern__default_value;
    if (!pattern_matches(pattern, key))
        return fault_set(fault, FAULT_INVALID, "/key",
                         "the key does not match the service's on_demand.key_pattern '%s'",
                         pattern);
    bool is_default = strcmp(pattern, brood__on_demand__key_pattern__default_value) == 0;
    if (spec->expose != NULL && is_default &&
        !expose_key_fits_label(spec->service ?: spec->name, key))
        return fault_set(fault, FAULT_INVALID, "/key",
                         "the key of an exposed service must fit a host name: KEY--SERVICE may "
                         "have 63 characters from a-z in lower case, 0-9, '_' and '-'; set "
                         "on_demand.key_pattern to allow other keys");
    return key_check_path(spec, key, fault);
}
