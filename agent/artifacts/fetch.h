/* fetch.h — installs all directories that one spec needs, side by side. Loop thread only. */
#ifndef BROOD_AGENT_ARTIFACTS_FETCH_H
#define BROOD_AGENT_ARTIFACTS_FETCH_H

#include "agent/artifacts/cache.h"
#include "agent/session/session.h"

/* Where the files come from, and where they go. Everything is borrowed. */
struct artifact_fetcher {
    struct artifact_cache *cache;
    const struct session *session; /* its servers have the blobs */
    const char *node;
    struct tls_watch *tls;
};

/* Creates those of the directories that do not exist. `count` is not 0, and `sets` are copied.
 * Calls `done` in a later loop iteration, with the first error if there is one. The result is
 * invalid from then on. */
struct artifact_fetch *artifact_fetch_begin(const struct artifact_fetcher *fetcher,
                                            Brood__ArtifactSet *const *sets, size_t count,
                                            artifact_fetched *done, void *data);
/* `done` is not called. */
void artifact_fetch_cancel(struct artifact_fetch *fetch);

#endif
