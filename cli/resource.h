/* resource.h — what a name on the command line means: a service, or else a child. Both have the
 * same operations under different paths, so a command resolves the name once and then uses
 * resource_path. */
#ifndef BROOD_CLI_RESOURCE_H
#define BROOD_CLI_RESOURCE_H

#include "cli/api.h"

struct resource {
    const char *name; /* borrowed */
    cJSON *service;   /* as it was when the name was resolved; NULL: the name is not a service's */
    cJSON *single;    /* the same for a workload without a count */
    bool stale;       /* set by the caller: any server may answer, even without a leader */
};
void resource_clear(struct resource *resource);
#define resource_autoclear __attribute__((cleanup(resource_clear)))

/* Resolves `resource->name`. Whether a child of that name exists is left to the next request.
 * Returns the exit code; an error has been printed. */
int resource_resolve(struct api *api, struct resource *resource);

/* "/v1/services/NAME" or "/v1/children/NAME", followed by `suffix`. For g_free. */
char *resource_path(const struct resource *resource, const char *suffix);
/* The workload that the resolved name means, with or without a count; or NULL. Borrowed. */
const cJSON *resource_workload(const struct resource *resource);
/* Resolves the name, and gets the service or the child. Returns the exit code, as above. */
int resource_get(struct api *api, struct resource *resource, struct api_response *response);

/* The path of the list of a service's replicas, for pages_get. For g_free. */
char *resource_replicas_path(const struct resource *resource);

/* Pure. The name of the service that a child belongs to, or NULL. Borrowed. */
const char *replica_service(const cJSON *child);
/* Pure. For a service that is left on mixed revisions or with surplus replicas: what is wrong, and
 * the commands that repair it. For g_free. */
char *service_mixed_detail(const cJSON *service);
char *service_mixed_advice(const cJSON *service);

#endif
