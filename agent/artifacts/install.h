/* install.h — creates and removes the directory for a list of artifacts. Blocks. Any thread, but
 * only one at a time for each directory.
 *
 * All work is done in DIRECTORY.part, which only the agent may enter. A directory with its final
 * name is therefore complete, even after a power failure, and the next attempt resumes the
 * downloads of the previous one. */
#ifndef BROOD_AGENT_ARTIFACTS_INSTALL_H
#define BROOD_AGENT_ARTIFACTS_INSTALL_H

#include "lib/client/download.h"
#include "lib/model/schema/spec.pb-c.h"

/* What to fetch, and from where. */
struct artifact_request {
    GPtrArray *artifacts; /* Brood__Artifact */
    char **blob_urls;     /* one per server, to append a checksum to; NULL-terminated */
    struct download_credentials credentials;
};
/* Frees the request and all that it points at, except the credentials. */
void artifact_request_free(struct artifact_request *request);

/* Creates the directory at `path`. `unpacker` is the path of brood-unpack. Uses the error codes of
 * download_run, also for a rejected archive. */
bool artifacts_install(const struct artifact_request *request, const char *path,
                       const char *unpacker, const atomic_bool *cancelled, GError **error);
/* Removes the directory and the remains of any incomplete attempt. */
bool artifacts_uninstall(const char *path, GError **error);

#endif
