/* readmission.h — a server whose files are damaged comes back as a new one.
 *
 * It may have voted and stored what it does not know any more, so its old id never takes part
 * again. It asks the other servers to be taken in under an id that was never used, in the place of
 * the old one (AddServer.replaces); only a leader with a quorum can agree to that. Until then no
 * file is touched; afterwards they are moved to DIR/damaged-TIME, and it begins with an empty
 * directory. What has been asked and answered stands in DIR/rejoin.json, so that it goes on where
 * it was stopped. The caller holds raft_directory_lock. */
#ifndef BROOD_SERVER_READMISSION_H
#define BROOD_SERVER_READMISSION_H

#include "controlplane/peers/peer_options.h"
#include "server/first_start.h"

struct readmission_options {
    const char *data_dir;
    uint64_t id; /* under which it ran */
    const char *raft, *http;
    const struct peer_options *peers; /* with TLS the new id needs a certificate */
    const char *damage;               /* what is wrong with its files, in a sentence */
    /* Told each time that the reason to wait has changed. */
    void (*explain)(void *data, const char *why);
    void *data;
};

enum readmission_outcome {
    READMISSION_DONE,    /* begin again: join_own_id tells the new id */
    READMISSION_STOPPED, /* SIGTERM or SIGINT */
    READMISSION_REMOVED, /* the cluster has removed this server before */
    READMISSION_FAILED,  /* it never will: there is an error */
};
/* Blocks the caller's thread, for as long as it takes; says on stderr what it waits for. */
enum readmission_outcome
readmission_wait(struct join *join, const struct readmission_options *options, GError **error);

/* Does it wait to be taken in under another id, for which its certificate may be by now? */
bool readmission_is_pending(const char *data_dir);

/* Once the cluster has agreed: moves the files aside, if that is not done yet. `*moved`: it was
 * done now. To be called before anything in the directory is looked at. */
bool readmission_finish(const char *data_dir, bool *moved, GError **error);

#endif
