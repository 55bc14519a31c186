/* manifest.h — many children in one document. Pure; any thread. */
#ifndef BROOD_MODEL_MANIFEST_MANIFEST_H
#define BROOD_MODEL_MANIFEST_MANIFEST_H

#include "lib/model/fault.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/schema/storage.pb-c.h"
#include <glib.h>

/* A manifest as POST /v1/apply accepts it. Every spec is checked and canonical, and the names of
 * its entries and their replicas are unique. It has at most LIMIT_MANIFEST_CHILDREN children,
 * replicas included. */
struct manifest {
    char *supervisor;                       /* NULL: each child's own */
    Brood__SupervisorSpec *supervisor_spec; /* NULL: left as it is */
    Brood__ChildSpec **children;            /* one for each entry; a template has `service` set */
    size_t count;
    bool prune;
    bool adopt; /* takes over children that belong to another supervisor or owner */
    Brood__Release *release;
    Brood__EntryRule **rules; /* of the entries that need one, in their order */
    size_t rule_count;
};
/* Reads a manifest: "supervisor" and its settings, "prune", "adopt", the fields of Release, and
 * "children", each a spec with optional "count", "after" and "start_first". `object` is a cJSON
 * tree from json_parse. With "supervisor" every child belongs to it (a child that names another one
 * is refused). */
struct cJSON;
bool manifest_from_json(const struct cJSON *object, struct manifest *manifest, struct fault *fault);
void manifest_clear(struct manifest *manifest);
/* Fills in an initialised command, which borrows from the manifest. */
void manifest_to_command(const struct manifest *manifest, Brood__ApplyManifest *command);

/* Validates the field "by" of a manifest or a request. Accepts NULL. */
bool author_check(const char *by, struct fault *fault);
/* name → Brood__EntryRule, both borrowed. The caller unrefs the table. */
GHashTable *manifest_rules_by_name(Brood__EntryRule *const *rules, size_t count);

#endif
