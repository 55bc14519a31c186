/* disk_usage.h — measures the files of a hostile child in small steps, so that its runner can relay
 * connections meanwhile. Blocks on the disk. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_DISK_USAGE_H
#define BROOD_AGENT_HELPERS_RUNNER_DISK_USAGE_H

#include <glib.h>
#include <stdint.h>

#define DISK_USAGE_ENTRY_BYTES 4096 /* the least that a name counts, which also bounds inodes */

struct disk_usage {
    uint64_t bytes;      /* a file with holes counts in full, because mmap(2) could fill them */
    uint64_t hole_bytes; /* that part of them */
    uint64_t entries;    /* UINT64_MAX if the files cannot be measured */
};

struct disk_walk;
/* Borrows `roots`, the descriptors (int) of the directories. The walk ends early once it has seen
 * more than `entries_max`. `with_deleted` adds the deleted files that descendants of this process
 * have open. */
struct disk_walk *disk_walk_new(const GArray *roots, uint64_t entries_max, bool with_deleted);
/* Examines a few hundred entries. After the last one, it sets `usage`, frees the walk, and returns
 * true. */
bool disk_walk_step(struct disk_walk *walk, struct disk_usage *usage);

#endif
