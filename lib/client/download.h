/* download.h — downloads a file with a known SHA-256 over HTTP, and resumes after an interruption.
 * Blocks: for a thread that has no loop. */
#ifndef BROOD_CLIENT_DOWNLOAD_H
#define BROOD_CLIENT_DOWNLOAD_H

#include "lib/tls/watch.h"
#include <glib.h>
#include <stdatomic.h>
#include <stdint.h>

/* The credentials for the cluster's own servers. */
struct download_credentials {
    struct tls_watch *tls; /* NULL: plain HTTP */
};

struct download {
    char *const *urls; /* of the same file, tried in turn; NULL-terminated */
    /* For the cluster's own servers, which are contacted directly and may not redirect. NULL for
     * all others: they get no credentials, and are reached through the environment's proxy if there
     * is one. */
    const struct download_credentials *cluster;
    const char *sum;
    const char *path;             /* existing content is treated as the beginning of the file */
    uint64_t size_max;            /* of the file, in bytes */
    uint64_t reserve_bytes;       /* that must stay free on the disk */
    uint64_t limit_ms;            /* of all attempts together */
    const atomic_bool *cancelled; /* stops the download within a second */
};

/* Returns true when `path` has the expected checksum and is synced.
 * errors  ERROR_AGAIN    the network or a server failed; `path` holds the partial download
 *         ERROR_INVALID  every source refuses, or has another file
 *         others         of the disk */
bool download_run(const struct download *download, GError **error);

#endif
