/* raft_recovery.h — the last resorts: a new cluster of one server, from the files of a stopped
 * server or from a snapshot file. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_RECOVERY_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_RECOVERY_H

#include "controlplane/consensus/raft_directory.h"
#include "lib/model/schema/storage.pb-c.h"
#include <raft/uv.h>

/* A transport that neither listens nor connects. Keep it until libraft's close callback. */
struct raft_uv_transport raft_alone_transport(void);

/* Opens libraft's storage in the directory `files` without a server, and calls `use`, which returns
 * libraft's status. On failure, the error reads "cannot ACTION 'FILES': …". Blocks. */
typedef int raft_storage_user(uv_loop_t *loop, struct raft_io *io, void *data);
bool raft_storage_use(const char *files, const struct raft_directory_mark *mark,
                      raft_storage_user *use, void *data, const char *action, GError **error);

/* Makes the server of this directory the only member of its cluster: every entry in its log counts
 * as committed from now on, and what other servers had committed beyond that is lost. Then it
 * begins a new era of the state (raft_fsm/store/era.h), in which there is no other server. `raft`
 * and `http` are its addresses from now on; NULL: as before. If it is interrupted, the server does
 * not start until it has been repeated. The caller holds raft_directory_lock. Blocks. */
bool raft_node_recover(const char *data_dir, const char *raft, const char *http, GError **error);

/* The node on the machine of a restored server. It joins as part of the restore. */
struct raft_restored_node {
    const char *name;
    const char *key_id; /* see tls_key_id */
    bool replaces;      /* the machine that has this name is confirmed dead, and is revoked */
};

struct raft_node_restore {
    uint64_t id;
    const char *raft, *http; /* host:port, as advertised */
    const uint8_t *records;  /* of a snapshot that snapshot_restore accepts */
    size_t size;
    const struct raft_restored_node *node; /* may be NULL */
    const Brood__BeginEra__Copy *copy;     /* makes it a different cluster; may be NULL */
};
/* The state begins a new era (raft_fsm/store/era.h). The server does not start unless this
 * completes. The caller holds raft_directory_lock on an empty directory. Blocks. */
bool raft_node_restore(const char *data_dir, const struct raft_node_restore *restore,
                       GError **error);

#endif
