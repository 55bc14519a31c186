/* mounts.h — tells what kind of mount an open file is on. O_PATH descriptors are accepted. Blocks;
 * any thread. */
#ifndef BROOD_BASE_FILES_MOUNTS_H
#define BROOD_BASE_FILES_MOUNTS_H

/* Whether it is a network or cluster file system. FUSE counts as one, because GlusterFS, sshfs and
 * the clients of object stores use it. False after an error. */
bool mount_is_remote(int file);

/* Whether it is another mount than that of `path`, which need not exist. A bind mount counts, but
 * the placeholder of an automounter does not. False if `file` cannot be examined. */
bool mount_is_separate(int file, const char *path);

/* Whether it is the top directory of its mount. Also true if the kernel cannot tell. */
bool mount_is_top(int file);

#endif
