/* disk_space.h — for writers that share a disk, and must leave some of it free. Header only, for
 * brood-unpack. */
#ifndef BROOD_BASE_FILES_DISK_SPACE_H
#define BROOD_BASE_FILES_DISK_SPACE_H

#include <stdint.h>
#include <sys/statvfs.h>

/* Whether the file system of the open `file` has `bytes` free; true if that is unknown. Blocks; any
 * thread. */
static inline bool disk_has_space(int file, uint64_t bytes)
{
    struct statvfs disk;
    return fstatvfs(file, &disk) != 0 || disk.f_blocks == 0 ||
           (uint64_t)disk.f_bavail * disk.f_frsize >= bytes;
}

#endif
