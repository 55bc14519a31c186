/* file_walk.h — lists a hostile directory as entries, in the order of entry_path_compare and within
 * the limits of entry_rules.h. file_capture.h says what is left out. Each name is looked up in an
 * open directory, so no change of the tree can lead outside. Blocks; any thread. */
#ifndef BROOD_AGENT_SAVES_FILE_WALK_H
#define BROOD_AGENT_SAVES_FILE_WALK_H

#include "lib/pack/entry_stream.h"
#include <stdatomic.h>

struct walk_position;

/* Valid during one visit. */
struct found {
    struct entry entry;
    uint64_t inode, ctime_ns;
    bool may_have_holes;
    /* Whether a later write will change the times. It may not if they are within the resolution of
     * the file system's clock, and on tmpfs a write through a mapping never does. */
    bool has_reliable_times;
    const struct walk_position *position;
};

struct file_walk {
    uint64_t max_bytes;
    /* An agent that is not root may then change the mode of what it cannot read, and restore it.
     * Otherwise such an entry is ERROR_AGAIN. */
    bool is_frozen;
    const atomic_bool *cancelled; /* may be NULL */
    /* Returning false ends the walk, with or without an error. May be NULL. */
    bool (*visit)(const struct found *found, void *data, GError **error);
    void *data;
};

/* Returns whether it has visited everything. ERROR_AGAIN means a cancellation, or that the
 * directory is changing. */
bool file_walk_run(int directory, const struct file_walk *walk, GError **error);

/* Opens an ENTRY_FILE during its visit. Returns a descriptor that the caller closes, or -1. */
int found_open(const struct found *found, GError **error);
/* Reads exactly `size` bytes from that descriptor, unless the walk is cancelled. */
bool found_read(const struct found *found, int file, uint64_t offset, uint8_t *bytes, size_t size,
                GError **error);

#endif
