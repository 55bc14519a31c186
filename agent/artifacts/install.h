/* install.h — makes the folder of a list of artifacts, and removes it. Blocks; any thread, but one
 * at a time for each folder.
 *
 * All work is done in FOLDER.part, which only the agent may enter. So a folder that has its name is
 * whole, also after a power cut, and the next attempt goes on with the downloads of the last. */
#ifndef BROOD_AGENT_ARTIFACTS_INSTALL_H
#define BROOD_AGENT_ARTIFACTS_INSTALL_H

#include "client/download.h"
#include "model/brood.pb-c.h"

/* What to fetch, and from where. */
struct artifact_order {
    GPtrArray *artifacts; /* Brood__Artifact */
    char **blob_urls;     /* one for each server, to which a sum is appended; NULL-terminated */
    struct download_credentials credentials;
};
/* Frees the order and all that it points at, except the credentials. */
void artifact_order_free(struct artifact_order *order);

/* Makes the folder at `path`. `unpacker` is the path of brood-unpack.
 * The errors are those of download_run, also for an archive that is refused. */
bool artifacts_install(const struct artifact_order *order, const char *path, const char *unpacker,
                       const atomic_bool *cancelled, GError **error);
/* Removes it, and what an attempt has left. */
bool artifacts_uninstall(const char *path, GError **error);

#endif
