/* disk_rules.h — what a child may write at its disk limit, with and without quotas
 * (docs/design/isolation.md#the-disk-limit). Pure. */
#ifndef BROOD_AGENT_ISOLATION_DECIDE_DISK_RULES_H
#define BROOD_AGENT_ISOLATION_DECIDE_DISK_RULES_H

#include "lib/base/resources.h"
#include <stdint.h>

#define DISK_ENTRY_BYTES 4096 /* the least that a name counts, which also bounds inodes */

/* ---------------------------------------------------------------- with quotas */

/* The quota of one resource, in bytes or in inodes. A key that has used it up gets an allowance, so
 * that its program can write what it needs to start and to delete files. */
struct allowance {
    uint64_t limit;
    uint64_t step;    /* the most that one grant leaves free */
    uint64_t ceiling; /* no grant exceeds it, so it must outlast the process; 0: there was none */
    uint64_t quota;   /* what the kernel must enforce */
};

/* With `is_all_saved`, the ceiling is below what can be saved, so that a write fails first. */
struct allowance allowance_of_bytes(uint64_t limit_bytes, bool is_all_saved);
struct allowance allowance_of_inodes(uint64_t limit_bytes, bool is_all_saved);
/* Sets `quota` and `ceiling` for a start. */
void allowance_grant(struct allowance *allowance, uint64_t used);
/* After a grant, raises both so that a whole step is free. Returns false if that was so already.
 * Only the caller's rate bounds the growth. */
bool allowance_renew(struct allowance *allowance, uint64_t used);
/* Updates them while the key runs. `used_before` is from the previous call. */
void allowance_follow(struct allowance *allowance, uint64_t used, uint64_t used_before);
/* Whether the limit counts as reached. A write can fail somewhat below it. */
bool allowance_is_reached(const struct allowance *allowance, uint64_t used);

/* ---------------------------------------------------------------- without quotas */

#define DISK_SMALL_FILE_BYTES (UINT64_C(1) << 20)

struct disk_usage {
    uint64_t bytes;
    uint64_t largest_file_bytes; /* without its holes */
};

/* In the order of severity. */
enum disk_restraint {
    DISK_WITHIN,      /* the child is within its limit */
    DISK_TOLERATED,   /* it is not, but the disk has room */
    DISK_EASED,       /* no file can get much longer than its largest is */
    DISK_SMALL_FILES, /* it cannot write beyond DISK_SMALL_FILE_BYTES in any file */
    DISK_NO_WRITES,   /* it cannot write to any file */
    DISK_KILLED,      /* its processes must end */
};

/* Zero it, and set `limit_bytes`. */
struct disk_guard {
    uint64_t limit_bytes;
    uint64_t used_bytes; /* at the last measurement */
    enum disk_restraint restraint;
    /* The least that it was found to use since DISK_EASED or DISK_SMALL_FILES began, and under
     * DISK_NO_WRITES. 0: it has not been measured since. */
    uint64_t restrained_bytes, no_writes_bytes;
    uint64_t eased_file_bytes; /* the longest file under DISK_EASED; 0: that is still to come */
};

/* How much may still be written to a file system before it is nearly full. */
uint64_t disk_headroom_bytes(struct supply bytes, struct supply inodes);
/* Takes the present state of the disk. After a change of `restraint`, discard a measurement that is
 * in progress: it would count what was written before. */
void disk_guard_see_disk(struct disk_guard *guard, uint64_t headroom_bytes);
/* Takes a measurement of the child. Call disk_guard_see_disk next. */
void disk_guard_see_usage(struct disk_guard *guard, struct disk_usage usage, uint64_t free_bytes);
/* Whether a measurement that finds no growth would lead to DISK_EASED. That happens only once. */
bool disk_guard_may_ease(const struct disk_guard *guard);
/* The time in which the child cannot both exceed its limit and use up the headroom. */
uint64_t disk_guard_safe_ms(const struct disk_guard *guard, uint64_t headroom_bytes);
/* The RLIMIT_FSIZE of its processes; UINT64_MAX: none. */
uint64_t disk_guard_file_size_limit(const struct disk_guard *guard);

#endif
