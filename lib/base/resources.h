/* resources.h — measures what a machine has left. Blocks, but writes nothing; any thread. */
#ifndef BROOD_BASE_RESOURCES_H
#define BROOD_BASE_RESOURCES_H

#include <stdint.h>
#include <sys/types.h>

#define RESOURCES_INTERVAL_MS 5000 /* between two measurements */

struct supply {
    uint64_t free, total; /* a total of 0: unlimited, or not known */
};

struct resources {
    struct supply bytes, inodes, pids;
    struct supply memory; /* not set by resources_measure */
    bool read_only;       /* or the file system has failed */
};

/* Measures the file system of a server's or an agent's data directory, and the calling process's
 * tightest limit on pids. */
struct resources resources_measure(const char *data_dir);
/* The memory that processes in `cgroup` can get without swapping: that of the machine, or of the
 * cgroup or one above it, whichever has least left. `cgroup` is a directory of version 2, or NULL
 * for the caller's own. Reads only the kernel's counters, and so does not block. */
struct supply resources_measure_memory(const char *cgroup);

/* The processor time that the children of process `parent` can use together, in thousandths of a
 * core. `cgroup` is the directory that has their cgroups of version 2, or NULL. Does not block. */
uint32_t resources_measure_millicores(pid_t parent, const char *cgroup);

#endif
