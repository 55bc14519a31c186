/* ownership.h — gives a directory, with what is in it, to another user. It is meant for root, in a
 * directory that the previous user may have prepared or may still be changing. Blocks; any thread.
 *
 * An entry changes its owner if only root can write to its directory, or if it belongs to the same
 * unprivileged user as that directory. So nobody can have a file given away that is not their own.
 * These are left alone: what a symbolic link points to, files that also have a hard link outside,
 * devices, mount points, and directories that were given to someone for another holder.
 *
 * The change is noted in an extended attribute of the directory, so that it can be taken back, and
 * so that one that was interrupted is completed before the next. Where the file system has no
 * trusted attributes, neither happens. */
#ifndef BROOD_BASE_FILES_OWNERSHIP_H
#define BROOD_BASE_FILES_OWNERSHIP_H

#include <stdbool.h>
#include <stdint.h>

struct ownership {
    char holder[64]; /* for whom the change is made, such as a child's name */
    /* No user is named: the directory returns to `uid` only if it was given away for this holder. A
     * program that starts as root may give its directory away itself, and that must stand. */
    bool takes_back;
    uint32_t uid, gid;
};

/* Whether ownership_change has anything to do for the open directory. It looks at no entry. */
bool ownership_differs(int directory, const struct ownership *wanted);

/* Changes as much as it can, and the directory itself last. False, with errno set to the first
 * error, if something has kept its owner because of an error. */
bool ownership_change(int directory, const struct ownership *wanted);

#endif
