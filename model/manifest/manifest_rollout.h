/* manifest_rollout.h — what a manifest says of its rollout. Private to manifest.c. */
#ifndef BROOD_MODEL_MANIFEST_MANIFEST_ROLLOUT_H
#define BROOD_MODEL_MANIFEST_MANIFEST_ROLLOUT_H

#include "model/manifest/manifest.h"

/* An item of "children". */
struct manifest_entry {
    const struct cJSON *object;
    Brood__Replicas replicas;     /* its name is borrowed from `object` */
    const Brood__ChildSpec *spec; /* of its last child; NULL with a count of 0 */
};

bool release_check(const Brood__Release *release, struct fault *fault);
/* Reads "after" and "start_first" of each entry into manifest->rules. */
bool manifest_read_rules(struct manifest *manifest, const struct manifest_entry *entries,
                         size_t count, struct fault *fault);

#endif
