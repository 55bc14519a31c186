/* raft_wire.h — a deep copy of a libraft message that is in flight. */
#ifndef BROOD_SIMULATION_RAFT_WIRE_H
#define BROOD_SIMULATION_RAFT_WIRE_H

#include <raft.h>
#include <stdint.h>

struct raft_wire {
    struct raft_message message;
    raft_id to;
    uint64_t era_id; /* the sender's */
};
/* `address` is the sender's, and borrowed. */
struct raft_wire *raft_wire_new(const struct raft_message *message, raft_id from,
                                const char *address, raft_id to);
/* Frees the payload too. After passing the payload to libraft, use g_free instead. */
void raft_wire_free(void *wire);

#endif
