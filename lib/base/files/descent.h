/* descent.h — the position of a walk through a tree of any depth, with few descriptors.
 *
 * The upper levels stay open. Below them, the way back is "..", which is accepted only if it is
 * the directory from which the walk came. Header only. Blocks; any thread. */
#ifndef BROOD_BASE_FILES_DESCENT_H
#define BROOD_BASE_FILES_DESCENT_H

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define DESCENT_OPEN_LEVELS 32

/* Set `directory` to the open top, which remains the caller's. */
struct descent {
    int directory; /* the current one; -1: the way back was lost */
    unsigned depth;
};

struct descent_step {
    int parent; /* -1: it has been closed */
    dev_t device;
    ino_t inode;
};

/* Takes ownership of `directory`, an open entry of the current one. */
static inline struct descent_step descent_enter(struct descent *descent, int directory)
{
    struct descent_step step = {.parent = descent->directory};
    struct stat status;
    if (descent->depth >= DESCENT_OPEN_LEVELS && fstat(step.parent, &status) == 0) {
        close(step.parent);
        step = (struct descent_step){-1, status.st_dev, status.st_ino};
    }
    *descent = (struct descent){directory, descent->depth + 1};
    return step;
}

/* Call it for each step, also after a failure. Returns false with errno, which is ENOENT if a
 * directory has been moved. The rest of the parent cannot be visited then. */
static inline bool descent_leave(struct descent *descent, struct descent_step step)
{
    int parent = step.parent, cause = ENOENT;
    if (parent < 0 && descent->directory >= 0) {
        struct stat status;
        parent = openat(descent->directory, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (parent < 0) {
            cause = errno;
        } else if (fstat(parent, &status) != 0 || status.st_dev != step.device ||
                   status.st_ino != step.inode) {
            close(parent);
            parent = -1;
        }
    }
    if (descent->directory >= 0) close(descent->directory);
    *descent = (struct descent){parent, descent->depth - 1};
    if (parent < 0) errno = cause;
    return parent >= 0;
}

#endif
