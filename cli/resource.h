/* resource.h — what a name on the command line means. A command that only reads passes the name to
 * the server as ?about, and one that depends on its kind calls resource_identify.
 *
 * Services and children have the same operations under different paths, so a command for those
 * calls resource_resolve once and then uses resource_path. */
#ifndef BROOD_CLI_RESOURCE_H
#define BROOD_CLI_RESOURCE_H

#include "cli/api.h"

/* For the description of a command that accepts any name. */
#define ANY_NAME_HELP                                                                              \
    "\n\nNAME is a service, child, rollout, supervisor or node, looked up in that order.\n"        \
    "Write KIND/NAME, such as node/db, to select one kind."

/* Asks the server what `text` means, and sets `*meaning` to the response of GET /v1/resolve, for
 * cJSON_Delete. An unknown name is taken as a child's, because a removed child can still have
 * output or be restored. With `stale`, no leader is needed. Returns the exit code; an error has
 * been printed. */
int resource_identify(struct api *api, const char *text, bool stale, cJSON **meaning);
/* Pure. Whether that response describes a service or a child. */
bool resource_is_workload(const cJSON *meaning);

/* If `*name` has the form KIND/NAME, checks that it means a service or a child, and advances it to
 * NAME. Returns the exit code; an error has been printed. */
int resource_strip_kind(struct api *api, const char **name);

struct resource {
    const char *name; /* borrowed */
    cJSON *service;   /* as it was when the name was resolved; NULL: the name is not a service's */
    cJSON *single;    /* the same for a workload without a count */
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
