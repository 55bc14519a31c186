/* artifact_refs.h — tracks, from the assignments, which artifact directories each child needs or
 * may roll back to, and prefetches the artifacts of its next generation
 * (raft_fsm/child/prefetch.c). Nothing is stored on disk: the next agent finds the same assignments
 * and directories. Loop thread only. */
#ifndef BROOD_AGENT_ARTIFACTS_ARTIFACT_REFS_H
#define BROOD_AGENT_ARTIFACTS_ARTIFACT_REFS_H

#include "agent/artifacts/cache.h"
#include "agent/life/decide/manager.h"
#include "lib/tls/watch.h"

struct artifact_refs_hooks {
    void *data;
    /* Returns the value for artifact_request.blob_urls; the caller takes ownership. */
    char **(*blob_urls)(void *data);
    /* The result of this child's prefetch has changed. Called from the loop. */
    void (*prefetched)(const char *name, void *data);
};

struct artifact_refs;
/* Borrows `tls` and `manager`, and copies `hooks`. `options` needs no `list_needed`. The cache is
 * opened when the first child has artifacts. */
struct artifact_refs *artifact_refs_open(uv_loop_t *loop, struct artifact_cache_options options,
                                         struct tls_watch *tls, const struct manager *manager,
                                         const struct artifact_refs_hooks *hooks);
/* Freed by the loop's next turn. */
void artifact_refs_close(struct artifact_refs *refs);

/* Call it when the child's assignment is new, has changed, or is gone. */
void artifact_refs_update(struct artifact_refs *refs, const char *name);
/* Removes all directories that no child needs. */
void artifact_refs_evict(struct artifact_refs *refs);
/* Call before a start. Returns NULL if the child's artifacts are installed, otherwise the result of
 * artifact_cache_fetch. */
struct artifact_wait *artifact_refs_await(struct artifact_refs *refs, const Brood__ChildSpec *spec,
                                          artifact_fetched *done, void *data);
/* Adds the result of the child's prefetch to `status`, which borrows it. */
void artifact_refs_show(const struct artifact_refs *refs, Brood__ChildStatus *status);

#endif
