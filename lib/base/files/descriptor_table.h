/* descriptor_table.h — prepares a daemon for thousands of file descriptors. libc only. */
#ifndef BROOD_BASE_FILES_DESCRIPTOR_TABLE_H
#define BROOD_BASE_FILES_DESCRIPTOR_TABLE_H

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#define DESCRIPTOR_TABLE_SIZE 8192 /* 64 KiB in the kernel; beyond that it grows as usual */

/* Raises the soft limit, often 1024, to the hard limit, and grows the kernel's table now. Call it
 * before the first thread: each doubling of a table that is shared blocks for an RCU grace period.
 * Best effort. */
static inline void descriptor_table_enlarge(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
    int size = limit.rlim_max < DESCRIPTOR_TABLE_SIZE ? (int)limit.rlim_max : DESCRIPTOR_TABLE_SIZE;
    int last = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, size - 1);
    if (last >= 0) close(last);
}

#endif
