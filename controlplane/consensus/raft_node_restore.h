/* raft_node_restore.h — an empty data directory becomes that of a server which is the only one of
 * its cluster, and goes on from a state that was kept. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_NODE_RESTORE_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_NODE_RESTORE_H

#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

struct raft_node_restore {
    uint64_t id;
    const char *raft, *http; /* host:port, as others are told */
    const uint8_t *records;  /* of a snapshot that snapshot_restore takes */
    size_t size;
};
/* The state begins a new era (raft_fsm/era.h). Until it is done to its end the directory cannot be
 * started. The caller holds raft_directory_lock, and has seen that nothing else is there. Blocks.
 */
bool raft_node_restore(const char *data_dir, const struct raft_node_restore *restore,
                       GError **error);

#endif
