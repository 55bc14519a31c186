/* readmission.h — a server whose files are damaged rejoins as a new one.
 *
 * It may have forgotten votes and entries, so its old id must never be used in Raft again. It
 * requests to be added under an unused id, in place of the old one (AddServer.replaces); only a
 * leader with a quorum can agree. Until then no file is touched; then they are moved to
 * DIR/damaged-TIME. DIR/rejoin.json records each step, so that a restart resumes there. The caller
 * holds raft_directory_lock. */
#ifndef BROOD_SERVER_READMISSION_H
#define BROOD_SERVER_READMISSION_H

#include "controlplane/server/identity_file.h"
#include "controlplane/server_status.h"
#include "lib/tls/credentials.h"

enum readmission_outcome {
    READMISSION_DONE,    /* start again: identity_file_id has the new id */
    READMISSION_STOPPED, /* SIGTERM or SIGINT */
    READMISSION_REMOVED, /* the cluster had removed this server */
    READMISSION_FAILED,  /* with an error */
};
/* Blocks without a time limit, and reports what it waits for in the log and on `board`. `damage` is
 * a sentence. If `tls` has a certificate, it waits until that is one for the new id. */
enum readmission_outcome readmission_wait(const struct server_identity *identity,
                                          const struct tls_files *tls, const char *damage,
                                          struct status_board *board, GError **error);

/* Whether the server is waiting for a new id, which its certificate may already name. */
bool readmission_is_pending(const char *data_dir);

/* Moves the damaged files aside if the cluster has agreed, and then sets `*moved`. Call it before
 * anything else in the directory is read. */
bool readmission_finish(const char *data_dir, bool *moved, GError **error);

#endif
