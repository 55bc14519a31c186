/* files_store.h — the cluster's setting `files_store`. HTTP thread only. */
#ifndef BROOD_HTTP_API_FILES_STORE_H
#define BROOD_HTTP_API_FILES_STORE_H

#include "http/core/request.h"

/* The setting without its secret, for message_free. */
Brood__FilesStore *files_store_describe(const struct state *state);

/* On the leader. Validates `wanted`, tests its bucket, and proposes `put` together with the new
 * settings. Copies both, and uses request->data. */
void files_store_select(struct request *request, const Brood__FilesStore *wanted,
                        const Brood__PutCluster *put, write_done done);

#endif
