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
    "\n\nNAME is a service, child, rollout, application or node. If several have that\n"           \
    "name, write KIND/NAME, such as node/db. A key is called SERVICE/KEY."

/* Pure. Whether the text has the form SERVICE/KEY, and not KIND/NAME. The key need not exist. */
bool resource_is_worker(const char *text);

/* Asks the server what `text` means, and sets `*meaning` to the response of GET /v1/resolve, for
 * message_free. An unknown name is taken as a child's, because a removed child can still have
 * output or be restored, and a key can be created. With `stale`, no leader is needed. Returns the
 * exit code; an error has been printed. */
int resource_identify(struct api *api, const char *text, bool stale, Brood__Selection **meaning);
/* For a command that has ended with EXIT_NOT_FOUND: if resource_identify has met an unknown name,
 * prints on stderr how to list and create workloads. */
void resource_advise_if_unknown(void);
/* Pure. Whether that response describes a service or a child. */
bool resource_is_workload(const Brood__Selection *meaning);

/* For a command that takes only a service or a child. Refuses an ambiguous name, and advances
 * KIND/NAME to NAME. Returns the exit code; an error has been printed. */
int resource_strip_kind(struct api *api, const char **name);
/* The same for a command that takes an application or one of its workloads, and says which it is.
 * `*name` can then be used in the paths of applications. */
int resource_find_application(struct api *api, const char **name, bool *is_workload);

struct resource {
    const char *name; /* borrowed */
    bool is_exact;    /* it is known to mean a service or a child, and has no KIND/ */
    /* As it was when the name was resolved, or NULL if the name is not that of a service. */
    Brood__Service *service;
    Brood__Service *single; /* the same for a workload without a count */
    Brood__Child *child;    /* set by resource_get */
};
void resource_clear(struct resource *resource);
#define resource_autoclear __attribute__((cleanup(resource_clear)))

/* Resolves `resource->name`. Whether a child of that name exists is left to the next request.
 * Returns the exit code; an error has been printed. */
int resource_resolve(struct api *api, struct resource *resource);

/* "/v1/services/NAME" or "/v1/children/NAME", followed by `suffix`. For g_free. */
char *resource_path(const struct resource *resource, const char *suffix);
/* The workload that the resolved name means, with or without a count; or NULL. Borrowed. */
const Brood__Service *resource_workload(const struct resource *resource);
/* Resolves the name, and sets either `resource->service` or `resource->child`. `response` is the
 * one that it was decoded from. Returns the exit code, as above. */
int resource_get(struct api *api, struct resource *resource, struct api_response *response);

/* The spec of what resource_get has found. Borrowed. */
const Brood__ChildSpec *resource_spec(const struct resource *resource);

/* Returns the replicas of a service as messages of type Child; see pages_get. */
GPtrArray *resource_get_replicas(struct api *api, const struct resource *resource,
                                 struct api_response *response);

#endif
