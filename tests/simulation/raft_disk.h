/* raft_disk.h — a server's data directory and libraft's I/O in the simulation. fake_raft_io.c and
 * raft_disk.c replace the functions that raft_node_open.c uses from libraft's libuv backend,
 * raft_directory.h and peer_stream.h. The Raft node, its guard and libraft's core run unchanged. */
#ifndef BROOD_SIMULATION_RAFT_DISK_H
#define BROOD_SIMULATION_RAFT_DISK_H

#include "controlplane/consensus/raft_directory.h"
#include "tests/simulation/world.h"
#include <raft.h>

struct raft_disk_snapshot {
    raft_index index, configuration_index;
    raft_term term;
    struct raft_configuration configuration;
    uint8_t *bytes; /* NULL: there is none */
    size_t size;
};

/* What survives a kill -9 of the server. */
struct raft_disk {
    struct raft_directory_mark mark;
    raft_term term;
    raft_id vote;
    raft_index first;   /* index of the first entry */
    GPtrArray *entries; /* struct disk_entry * */
    guint durable;      /* this many are durable; some of the rest may be */
    struct raft_disk_snapshot snapshot;
    moment latency;    /* maximum duration of a write */
    bool failing;      /* writes end with an error */
    moment last_write; /* when the last submitted write completes */
};
void raft_disk_open(struct raft_disk *disk);
void raft_disk_close(struct raft_disk *disk);
/* The server was killed: writes in progress survive in part. */
void raft_disk_crash(struct raft_disk *disk);
/* Copies the disk as a backup would. `copy` must not be open. */
void raft_disk_copy(struct raft_disk *copy, const struct raft_disk *disk);

/* ---- for fake_raft_io.c */
struct disk_entry {
    raft_term term;
    unsigned short type;
    size_t size;
    uint8_t bytes[];
};
struct disk_entry *raft_disk_entry_new(const void *bytes, size_t size, raft_term term,
                                       unsigned short type);
void raft_disk_snapshot_clear(struct raft_disk_snapshot *snapshot);
void raft_disk_members_copy(const struct raft_configuration *from, struct raft_configuration *to);

/* The disk and the process of the server with this id. */
struct raft_host {
    struct raft_disk *disk;
    struct process *process;
    unsigned machine;   /* in the network */
    struct raft_io *io; /* of the running process, or NULL */
};
struct raft_host *raft_host(uint64_t id);
/* The host that opens a node next. */
void raft_host_opens(uint64_t id);
struct raft_host *raft_host_opening(void);
#define RAFT_HOSTS_MAX 8

#endif
