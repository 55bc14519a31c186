/* raft_node_alone.h — a transport that reaches nobody, and the last resort when most servers of a
 * cluster are lost for good. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_RAFT_NODE_ALONE_H
#define BROOD_CONTROLPLANE_CONSENSUS_RAFT_NODE_ALONE_H

#include <glib.h>
#include <raft/uv.h>
#include <stdbool.h>

/* Listens nowhere and reaches nobody. Must stay until libraft's close callback. */
struct raft_uv_transport raft_alone_transport(void);

/* Makes the server of this directory the only member of its cluster: all that its log holds counts
 * as committed from now on, and what other servers had committed beyond that is lost. Then it
 * begins a new era of the state (raft_fsm/era.h), in which there is no other server. `raft` and
 * `http` are its addresses from now on; NULL: as before. Whatever moment it is interrupted at, the
 * directory cannot be started before it has been done to its end. The caller holds
 * raft_directory_lock; the former members must never run with their directories again. Blocks. */
bool raft_node_recover(const char *data_dir, const char *raft, const char *http, GError **error);

#endif
