/* manifest_rollout.h — parses, checks and merges the rollout settings of a manifest. Pure. */
#ifndef BROOD_MODEL_MANIFEST_MANIFEST_ROLLOUT_H
#define BROOD_MODEL_MANIFEST_MANIFEST_ROLLOUT_H

#include "lib/model/manifest/manifest.h"

/* An item of "children". */
struct manifest_entry {
    const struct cJSON *object;
    Brood__ChildSpec *spec;
    const Brood__UpdatePolicy *update; /* of its manifest; or NULL */
    bool adopt, is_service;
    int32_t count; /* of a service, or COUNT_PER_NODE; else 0 */
};
/* The longest name that one of its children is known to have. For g_free. */
char *entry_longest_name(const struct manifest_entry *entry);

/* Checks the bounds of its fields, and that those of its update policy fit together. */
bool release_check(const Brood__Release *release, struct fault *fault);
/* Returns `base` with the fields that are set in `over`, for message_free. Either may be NULL; if
 * both are, so is the result. */
Brood__UpdatePolicy *update_policy_merge(const Brood__UpdatePolicy *base,
                                         const Brood__UpdatePolicy *over);
/* Puts the count, "after", "adopt" and the update policy of each entry into manifest->rules, and
 * derives the default of its spec's stop_before from "after". */
bool manifest_read_rules(struct manifest *manifest, const struct manifest_entry *entries,
                         size_t count, struct fault *fault);

#endif
