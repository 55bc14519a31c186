/* needs.h — follows the assignments: which artifact folders each child needs or may return to, and
 * the prefetch for its next generation (raft_fsm/commands/prefetch.c). Nothing is kept on disk: the
 * next agent finds the same assignments and the same folders. Loop thread only. */
#ifndef BROOD_AGENT_ARTIFACTS_NEEDS_H
#define BROOD_AGENT_ARTIFACTS_NEEDS_H

#include "agent/agent.h"
#include "agent/artifacts/cache.h"
#include "agent/decide/supervisor/supervisor.h"

struct artifact_needs_hooks {
    void *data;
    /* The value for artifact_order.blob_urls, which takes it over. */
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
/* Before a start: NULL if the child's files are there, else the result of artifact_cache_fetch. */
struct artifact_wait *artifact_needs_await(struct artifact_needs *needs,
                                           const Brood__ChildSpec *spec, artifact_fetched *done,
                                           void *data);
/* Adds the result of the child's prefetch to `status`, which borrows it. */
void artifact_needs_show(const struct artifact_needs *needs, Brood__ChildStatus *status);

#endif
