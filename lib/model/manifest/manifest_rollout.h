/* manifest_rollout.h — parses the rollout settings of a manifest. Private to manifest.c. */
#ifndef BROOD_MODEL_MANIFEST_MANIFEST_ROLLOUT_H
#define BROOD_MODEL_MANIFEST_MANIFEST_ROLLOUT_H

#include "lib/model/manifest/manifest.h"

/* An item of "children". */
struct manifest_entry {
    const struct cJSON *object;
    const Brood__ChildSpec *spec;
    bool is_service;
    int32_t count; /* of a service, or COUNT_PER_NODE; else 0 */
};
/* The longest name that one of its children is known to have. For g_free. */
char *entry_longest_name(const struct manifest_entry *entry);

bool release_check(const Brood__Release *release, struct fault *fault);
/* Puts the count, "after" and "start_first" of each entry into manifest->rules. */
bool manifest_read_rules(struct manifest *manifest, const struct manifest_entry *entries,
                         size_t count, struct fault *fault);

#endif
