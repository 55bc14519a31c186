/* needs.h — tracks, from the assignments, which artifact directories each child needs or may roll
 * back to, and prefetches the artifacts of its next generation (raft_fsm/child/prefetch.c).
 * Nothing is stored on disk: the next agent finds the same assignments and directories. Loop thread
 * only. */
#ifndef BROOD_AGENT_ARTIFACTS_NEEDS_H
#define BROOD_AGENT_ARTIFACTS_NEEDS_H

#include "agent/agent.h"
#include "agent/artifacts/cache.h"
#include "agent/decide/supervisor/supervisor.h"

struct artifact_needs_hooks {
    void *data;
    /* Returns the value for artifact_order.blob_urls; the caller takes ownership. */
    char **(*blob_urls)(void *data);
    /* The result of this child's prefetch has changed. Called from the loop. */
    void (*prefetched)(const char *name, void *data);
};

struct artifact_needs;
/* Borrows `options` and `supervisor`, and copies `hooks`. The cache is opened when the first child
 * has artifacts. */
struct artifact_needs *artifact_needs_open(uv_loop_t *loop, const struct agent_options *options,
                                           const struct supervisor *supervisor,
                                           const struct artifact_needs_hooks *hooks);
/* Freed by the loop's next turn. */
void artifact_needs_close(struct artifact_needs *needs);

/* Call it when the child's assignment is new, has changed, or is gone. */
void artifact_needs_update(struct artifact_needs *needs, const char *name);
/* Removes all directories that no child needs. */
void artifact_needs_evict(struct artifact_needs *needs);
/* Call before a start. Returns NULL if the child's artifacts are installed, otherwise the result of
 * artifact_cache_fetch. */
struct artifact_wait *artifact_needs_await(struct artifact_needs *needs,
                                           const Brood__ChildSpec *spec, artifact_fetched *done,
                                           void *data);
/* Adds the result of the child's prefetch to `status`, which borrows it. */
void artifact_needs_show(const struct artifact_needs *needs, Brood__ChildStatus *status);

#endif
