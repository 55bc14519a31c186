/* cache.h — the artifact folders of a node, made and removed by other threads. Children with the
 * same artifacts share a folder, and its one download. Loop thread only. */
#ifndef BROOD_AGENT_ARTIFACTS_CACHE_H
#define BROOD_AGENT_ARTIFACTS_CACHE_H

#include "agent/artifacts/install.h"
#include <uv.h>

/* Strings are borrowed for as long as the cache is open. */
struct artifact_cache_options {
    const char *data_dir; /* the agent's */
    const char *unpacker; /* see artifacts_install */
    uint64_t bytes_max;   /* above it, the oldest folders go that are not needed */
    /* Adds the names of the folders that must stay to the set `folders`, which borrows them. */
    void (*list_needed)(GHashTable *folders, void *data);
    void *data;
};

struct artifact_cache;
struct artifact_cache *artifact_cache_open(uv_loop_t *loop,
                                           const struct artifact_cache_options *options);
/* Ends all waits without calling them, and waits for its threads. The loop's next turn frees it. */
void artifact_cache_close(struct artifact_cache *cache);

/* Whether the folder was there when a thread last checked, and is not being removed. Schedules
 * another check, in case somebody has deleted it. */
bool artifact_cache_has(struct artifact_cache *cache, const char *folder);

struct artifact_wait;
/* `error` is NULL or one of artifacts_install, with a message of printable UTF-8. */
typedef void artifact_fetched(const GError *error, void *data);
/* Makes the order's folder, unless it is there; takes the order over. Calls `done` from a later
 * turn of the loop, which ends the wait. */
struct artifact_wait *artifact_cache_fetch(struct artifact_cache *cache,
                                           struct artifact_order *order, artifact_fetched *done,
                                           void *data);
/* `done` is not called. A download that nobody waits for is stopped. */
void artifact_wait_cancel(struct artifact_wait *wait);

/* Looks for folders to remove, as it does by itself after each fetch. */
void artifact_cache_trim(struct artifact_cache *cache);

#endif
