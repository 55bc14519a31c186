/* manifest.h — many children in one document. Pure; any thread. */
#ifndef BROOD_MODEL_MANIFEST_MANIFEST_H
#define BROOD_MODEL_MANIFEST_MANIFEST_H

#include "lib/model/fault.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/schema/storage.pb-c.h"
#include <glib.h>

/* The manifests of one release, as POST /v1/apply accepts them. Every spec is checked and
 * canonical, and the names of the entries and their replicas are unique. */
struct manifest {
    Brood__ApplyManifest__Part **parts; /* one for each manifest */
    size_t part_count;
    bool is_list;                /* the document had the field "manifests" */
    Brood__ChildSpec **children; /* one for each entry; a template has `service` set */
    size_t count;
    Brood__Release *release;  /* the first message, git_sha and author that a manifest has */
    Brood__EntryRule **rules; /* of the entries that need one, in their order */
    size_t rule_count;
};
/* Reads a Manifest or a Manifests of the schema from a tree that json_parse has returned. On
 * failure, `manifest` is unchanged. */
struct cJSON;
bool manifest_from_json(const struct cJSON *object, struct manifest *manifest, struct fault *fault);
void manifest_clear(struct manifest *manifest);
/* Translates a field "/children/N/...", where N counts the entries of all manifests, into the
 * position in the document. */
void manifest_locate_fault(const struct manifest *manifest, struct fault *fault);
/* Fills in an initialised command, which borrows from the manifest. */
void manifest_to_command(const struct manifest *manifest, Brood__ApplyManifest *command);

/* Validates the field "by" of a manifest or a request. Accepts NULL. */
bool author_check(const char *by, struct fault *fault);
/* name → Brood__EntryRule, both borrowed. The caller unrefs the table. */
GHashTable *manifest_rules_by_name(Brood__EntryRule *const *rules, size_t count);

#define INITIALLY(kind) BROOD__INITIAL_STATE__KIND__##kind
/* The state in which an entry creates the child `name`. `rule` may be NULL. */
Brood__InitialState__Kind entry_initial_state(const Brood__EntryRule *rule, const char *name);

#endif
