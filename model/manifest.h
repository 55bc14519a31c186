/* manifest.h — many children in one document. Pure; any thread. */
#ifndef BROOD_MODEL_MANIFEST_H
#define BROOD_MODEL_MANIFEST_H

#include "model/brood.pb-c.h"
#include "model/fault.h"

/* A manifest as POST /v1/apply takes it, already expanded: `count` has made NAME-0 …, every spec is
 * checked and canonical, names are unique, at most LIMIT_MANIFEST_CHILDREN. */
struct manifest {
    char *supervisor;                       /* NULL: each child's own */
    Brood__SupervisorSpec *supervisor_spec; /* NULL: left as it is */
    Brood__ChildSpec **children;
    size_t count;
    bool prune;
    bool adopt; /* takes over children that belong to another supervisor */
};
/* Reads a manifest: "supervisor" and its settings, "prune", "adopt", and "children", each a spec
 * with an optional "count". `object` is a cJSON tree from json_parse. With "supervisor" every child
 * belongs to it (a child that names another one is refused). */
struct cJSON;
bool manifest_from_json(const struct cJSON *object, struct manifest *manifest, struct fault *fault);
void manifest_clear(struct manifest *manifest);

#endif
