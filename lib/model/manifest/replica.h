/* replica.h — the names of a service's replicas, and of surge replicas. Pure; any thread.
 *
 * A replica is named SERVICE-INDEX, with indexes from 0. A replica of a per-node service is named
 * SERVICE-NODE. A key of an on-demand service is named SERVICE/KEY, and so is its worker. No other
 * name contains a slash, but KEY may. */
#ifndef BROOD_MODEL_MANIFEST_REPLICA_H
#define BROOD_MODEL_MANIFEST_REPLICA_H

#include "lib/model/fault.h"
#include "lib/model/schema/spec.pb-c.h"
#include <glib.h>
#include <string.h>

/* In the place of a count: one replica on each node that meets placement.require. */
#define COUNT_PER_NODE (-1)
/* How a manifest writes it. */
#define COUNT_PER_NODE_TEXT "per_node"
/* The longest name of a per-node service, which leaves room for a shortened node name. */
#define PER_NODE_NAME_SIZE 48

/* In the place of a count: one worker for each key that has been requested. */
#define COUNT_ON_DEMAND (-2)
#define COUNT_ON_DEMAND_TEXT "on_demand"

/* In the place of a count: one child, which has the name of its workload. */
#define COUNT_SINGLE (-3)

/* The key on which a release tries a program if there is no other. It fits a host name, a file name
 * and the default key_pattern. */
#define TEMPORARY_KEY "brood-trial"

/* Returns false with a fault unless `key` is valid as a key. */
bool key_check(const char *key, struct fault *fault);
/* The same for a key that somebody requests, which must not be TEMPORARY_KEY. */
bool key_check_requested(const char *key, struct fault *fault);
/* Whether it is SERVICE/TEMPORARY_KEY. */
bool key_name_is_temporary(const char *name);
/* SERVICE/KEY, for g_free. */
char *key_name(const char *service, const char *key);
/* The parts of a key's name, or NULL for any other name. The service is for g_free, and the key
 * points into `name`. */
char *key_name_service(const char *name);
const char *key_name_key(const char *name);

/* Like name_check and name_is_valid (spec.h), but they also accept the name of a key. */
bool child_name_check(const char *name, const char *field, struct fault *fault);
bool child_name_is_valid(const char *name);
/* The inverse of file_name_of (file_name.h), for g_free. Returns NULL if no child has that file. */
char *child_name_of_file(const char *file);
/* Whether the name begins like those of the service's replicas or workers. */
bool replica_name_may_be_of(const char *service, const char *name);

/* Is it COUNT_PER_NODE, COUNT_ON_DEMAND, or a number of replicas that a service may have? */
bool count_is_valid(int32_t count);

/* Both return a string for g_free. A node's name that does not fit is shortened, and ends in a hash
 * of the whole. */
char *replica_name(const char *service, uint32_t index);
char *replica_name_on_node(const char *service, const char *node);
/* The index in the name of a replica, or -1 if `name` is not SERVICE-INDEX. */
int64_t replica_index(const char *service, const char *name);
/* Whether a service with this count, which may be COUNT_PER_NODE, can have a replica of that name.
 */
bool replica_is_within(const char *service, int32_t count, const char *name);

/* With start_first, "web.next" serves while "web" is replaced. */
#define SURGE_SUFFIX ".next"
/* Whether the name ends in that suffix. A worker has no surge replica, whatever its key is. */
static inline bool is_surge_name(const char *name)
{
    return g_str_has_suffix(name, SURGE_SUFFIX) && strchr(name, '/') == NULL;
}
/* "web.next" for "web", and the reverse. Both are for g_free. */
char *surge_name(const char *name);
char *surge_original_name(const char *surge);
/* The reason (a static string) why the child `name` cannot have a surge replica with this spec, or
 * NULL. */
const char *surge_obstacle(const char *name, const Brood__ChildSpec *spec);

#endif
