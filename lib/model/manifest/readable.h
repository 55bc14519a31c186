/* readable.h — manifests in the form that people write. Pure; any thread. */
#ifndef BROOD_MODEL_MANIFEST_READABLE_H
#define BROOD_MODEL_MANIFEST_READABLE_H

#include <cjson/cJSON.h>

/* Rewrites the durations and sizes of a manifest exactly, with units: `shutdown_ms: 90000` becomes
 * `shutdown: 1m30s`. The items are changed in place, so pointers to them stay valid. */
void readable_units(cJSON *manifest);

/* A manifest in the API's JSON form as a YAML document that means the same: with units, and with
 * each literal "${" escaped. It may contain raw items. The caller frees the result with g_free. */
char *readable_yaml(const cJSON *manifest);

#endif
