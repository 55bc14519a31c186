#include "agent/helpers/warden/kernel/node_memory.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/base/proc/proc.h"
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MIB (UINT64_C(1) << 20)

static uint64_t lesser(uint64_t first, uint64_t second)
{
    return first < second ? first : second;
}

/* Not sysinfo(2): some containers show their own size only in /proc/meminfo. */
static uint64_t read_ram(void)
{
    uint64_t bytes = 0;
    proc_read_memory("MemTotal:", &bytes);
    return bytes;
}

/* The lowest value of `file` in our cgroup and in those above it; UINT64_MAX if none is set. */
static uint64_t read_lowest_limit(const char *controller, const char *file)
{
    char directory[PATH_MAX], path[PATH_MAX + 32], text[32];
    uint64_t lowest = UINT64_MAX;
    size_t mount_size = own_cgroup_find(controller, directory);
    while (mount_size > 0) {
        snprintf(path, sizeof path, "%s/%s", directory, file);
        if (kernel_file_read(AT_FDCWD, path, text, sizeof text) && strcmp(text, "max\n") != 0)
            lowest = lesser(lowest, strtoull(text, NULL, 10));
        char *last = strrchr(directory + mount_size, '/');
        if (last == NULL) break;
        *last = '\0';
    }
    return lowest;
}

uint64_t node_memory_reserve(uint64_t total_bytes)
{
    return lesser(256 * MIB + total_bytes / 32, total_bytes / 4);
}

uint64_t node_memory_for_children(void)
{
    uint64_t total = lesser(read_ram(), read_lowest_limit(NULL, "memory.max"));
    /* Above memory.high the kernel throttles the whole cgroup, the warden and the agent too. */
    total = lesser(total, read_lowest_limit(NULL, "memory.high"));
    total = lesser(total, read_lowest_limit("memory", "memory.limit_in_bytes"));
    return (total - node_memory_reserve(total)) / MIB * MIB;
}
