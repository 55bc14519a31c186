/* cache.h — a node's artifact directories, which pool threads create and remove. Children with
 * the same artifacts share one directory and one download. Loop thread only. */
#ifndef BROOD_AGENT_ARTIFACTS_CACHE_H
#define BROOD_AGENT_ARTIFACTS_CACHE_H

#include "agent/artifacts/install.h"
#include <uv.h>

/* Strings are borrowed for as long as the cache is open. */
struct artifact_cache_options {
    const char *data_dir; /* the agent's */
    const char *unpacker; /* see artifacts_install */
    uint64_t bytes_max;   /* above this, the oldest unused directories are removed */
    /* Adds the names of the directories to keep to the set `folders`, which borrows them. With
     * `disk_full`, only those that children need. */
    void (*list_needed)(GHashTable *folders, bool disk_full, void *data);
    void *data;
};

struct artifact_cache;
struct artifact_cache *artifact_cache_open(uv_loop_t *loop,
                                           const struct artifact_cache_options *options);
/* Cancels all waits without calling their callbacks, and waits for the pool threads. */
void artifact_cache_close(struct artifact_cache *cache);

/* Whether the directory existed at the last check and is not being removed. Schedules another
 * check, in case it has been deleted since. */
bool artifact_cache_has(struct artifact_cache *cache, const char *folder);

struct artifact_wait;
/* `error` is NULL or an error from artifacts_install, with a printable UTF-8 message. */
typedef void artifact_fetched(const GError *error, void *data);
/* Creates the request's directory unless it exists. Takes ownership of `request`. Calls `done` in a
 * later loop iteration, after which the returned wait is invalid. */
struct artifact_wait *artifact_cache_fetch(struct artifact_cache *cache,
                                           struct artifact_request *request, artifact_fetched *done,
                                           void *data);
/* `done` is not called. A download that nobody waits for is stopped. */
void artifact_wait_cancel(struct artifact_wait *wait);

/* Removes unused directories if the cache is too large. This also happens after each fetch. */
void artifact_cache_trim(struct artifact_cache *cache);
/* Removes all unused directories. A fetch that runs out of space does this and is tried again. */
void artifact_cache_evict(struct artifact_cache *cache);

#endif
