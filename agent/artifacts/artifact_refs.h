/* artifact_refs.h — tracks, from the assignments, which artifact directories each child needs or
 * may roll back to, and prefetches the artifacts of its next generation
 * (raft_fsm/child/prefetch.c). Nothing is stored on disk: the next agent finds the same assignments
 * and directories. Loop thread only. */
#ifndef BROOD_AGENT_ARTIFACTS_ARTIFACT_REFS_H
#define BROOD_AGENT_ARTIFACTS_ARTIFACT_REFS_H

#include "agent/artifacts/fetch.h"
#include "agent/life/decide/manager.h"
#include "agent/session/session.h"

/* Borrowed until artifact_refs_close. */
struct artifact_refs_options {
    uv_loop_t *loop;
    const struct manager *manager;
    struct session *session; /* its servers have the blobs */
    const char *node;
    struct tls_watch *tls;
    struct artifact_cache_options cache; /* without `list_needed` */
    void *data;
    /* The result of this child's prefetch has changed. Called from the loop. */
    void (*prefetched)(const char *name, void *data);
};

/* The cache is opened when the first child has artifacts. */
struct artifact_refs *artifact_refs_open(struct artifact_refs_options options);
/* Freed by the loop's next turn. Accepts NULL. */
void artifact_refs_close(struct artifact_refs *refs);

/* Call it when the child's assignment is new, has changed, or is gone. */
void artifact_refs_update(struct artifact_refs *refs, const char *name);
/* Call it with each list that the servers send: see workload_downloads.h. */
void artifact_refs_follow(struct artifact_refs *refs, const Brood__Downloads *downloads);
/* Removes all directories that no child needs. */
void artifact_refs_evict(struct artifact_refs *refs);
/* Call before a start. Returns NULL if the child's image and artifacts are installed. Otherwise
 * returns the result of artifact_fetch_begin. */
struct artifact_fetch *artifact_refs_await(struct artifact_refs *refs, const Brood__ChildSpec *spec,
                                           artifact_fetched *done, void *data);
/* Adds the result of the child's prefetch to `status`, which borrows it. */
void artifact_refs_show(const struct artifact_refs *refs, Brood__ChildStatus *status);

#endif
