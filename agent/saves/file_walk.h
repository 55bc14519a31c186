/* file_walk.h — lists a hostile directory as entries, in the order of entry_path_compare and within
 * the limits of entry_rules.h. file_capture.h says what is left out. Each name is looked up in an
 * open directory, so no change of the tree can lead outside. Blocks; any thread. */
#ifndef BROOD_AGENT_SAVES_FILE_WALK_H
#define BROOD_AGENT_SAVES_FILE_WALK_H

#include "agent/saves/file_watch.h"
#include "lib/pack/entry_stream.h"
#include <stdatomic.h>

struct walk_position;

/* Valid during one visit. */
struct found {
    struct entry entry;
    uint64_t inode, ctime_ns;
    uint64_t size_bytes; /* that it occupies; less than entry.size if it may have holes */
    bool is_linked;      /* it has other names */
    unsigned marks;      /* its own flags, and MARK_TREE if a directory above it has that */
    /* Whether a later write will change the times. It may not if they are within the resolution of
     * the file system's clock, and on tmpfs a write through a mapping never does. */
    bool has_reliable_times;
    const struct walk_position *position;
};

struct file_walk {
    /* As from file_watch_take. Only these paths and the directories above them are visited. NULL
     * stands for everything. */
    GTree *marks;
    struct file_watch *watch; /* gets all that is visited; may be NULL */
    char *const *excluded;    /* the patterns of saves.exclude */
    size_t excluded_count;
    /* For so long after its times have changed, a write to a file may still be in progress. */
    uint64_t settling_ms;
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

/* A file whose ctime is before the result gets another one when it is next written, unless it is
 * mapped. `directory` is any open file of its file system. */
uint64_t file_times_reliable_ns(int directory);

/* Opens an ENTRY_FILE during its visit. Returns a descriptor that the caller closes, or -1. */
int found_open(const struct found *found, GError **error);
/* Reads exactly `size` bytes from that descriptor, unless the walk is cancelled. */
bool found_read(const struct found *found, int file, uint64_t offset, uint8_t *bytes, size_t size,
                GError **error);

#endif
