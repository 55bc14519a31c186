/* ownership.h — changes the owner of a directory recursively. It is meant for root, in a directory
 * that the previous user may have prepared or may still be changing. Blocks; any thread.
 *
 * An entry changes its owner if only root can write to its directory, or if it belongs to the same
 * unprivileged user as that directory. So users cannot cause a change of owner of files that are
 * not theirs. These are left alone: what a symbolic link points to, files that also have a hard
 * link outside, devices, mount points, and directories whose owner was changed for another holder.
 *
 * The change is recorded in an extended attribute of the directory, so that it can be reverted, and
 * so that an interrupted change is completed before the next one. Where the file system has no
 * trusted attributes, neither happens. */
#ifndef BROOD_BASE_FILES_OWNERSHIP_H
#define BROOD_BASE_FILES_OWNERSHIP_H

#include <stdint.h>

struct ownership {
    char holder[256]; /* for whom the change is made, without spaces */
    /* Reverts an earlier change: the directory returns to `uid` only if its owner was changed for
     * this holder. A program that starts as root may change the owner itself, and that must be
     * preserved. */
    bool takes_back;
    uint32_t uid, gid;
};

/* Whether ownership_change has anything to do for the open directory. It does not examine the
 * entries. */
bool ownership_differs(int directory, const struct ownership *wanted);

/* Changes as much as it can, and the directory itself last. False, with errno set to the first
 * error, if something has kept its owner because of an error. */
bool ownership_change(int directory, const struct ownership *wanted);
/* The same, but faster, for a directory that the caller has just created. */
bool ownership_give_empty(int directory, const struct ownership *wanted);

#endif
