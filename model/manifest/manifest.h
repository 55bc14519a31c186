/* manifest.h — many children in one document. Pure; any thread. */
#ifndef BROOD_MODEL_MANIFEST_MANIFEST_H
#define BROOD_MODEL_MANIFEST_MANIFEST_H

#include "model/brood.pb-c.h"
#include "model/fault.h"
#include <glib.h>

/* A manifest as POST /v1/apply takes it, already expanded: `count` has made NAME-0 …, every spec is
 * checked and canonical, names are unique, at most LIMIT_MANIFEST_CHILDREN. */
struct manifest {
    char *supervisor;                       /* NULL: each child's own */
    Brood__SupervisorSpec *supervisor_spec; /* NULL: left as it is */
    Brood__ChildSpec **children; /* the replicas of an entry share all they point to but the name */
    size_t count;
    bool prune;
    bool adopt; /* takes over children that belong to another supervisor or owner */
    Brood__Release *release;
    Brood__RolloutRule **rules;
    size_t rule_count;
    GPtrArray *specs, *replicas; /* own the memory of `children` */
};
/* Reads a manifest: "supervisor" and its settings, "prune", "adopt", the fields of Release, and
 * "children", each a spec with optional "count", "after" and "start_first". `object` is a cJSON
 * tree from json_parse. With "supervisor" every child belongs to it (a child that names another one
 * is refused). */
struct cJSON;
bool manifest_from_json(const struct cJSON *object, struct manifest *manifest, struct fault *fault);
void manifest_clear(struct manifest *manifest);
/* Sets what the manifest says in an initialised command, which borrows it. */
void manifest_to_command(const struct manifest *manifest, Brood__ApplyManifest *command);

/* The children of one entry; the name is for g_free. */
size_t replicas_count(const Brood__Replicas *replicas);
char *replicas_name(const Brood__Replicas *replicas, size_t i);
/* For "web-2", returns "web-" and sets `number` (may be NULL) to 2. NULL if there is no number. For
 * g_free. */
char *replica_stem(const char *name, uint64_t *number);

/* With start_first, "web.next" serves while "web" is replaced. */
#define SURGE_SUFFIX ".next"
/* Why a child can have no surge replica (static), or NULL. */
const char *surge_obstacle(const Brood__ChildSpec *spec);

#endif
