/* files_rig.h — a directory that is saved and restored with the real brood-unpack. The working
 * directory of a test is a temporary one, in which the saved directory is "data". */
#ifndef BROOD_TESTS_UNIT_AGENT_FILES_RIG_H
#define BROOD_TESTS_UNIT_AGENT_FILES_RIG_H

#include "agent/saves/file_capture.h"
#include "agent/saves/file_restore.h"
#include "lib/pack/unpacker.h"
#include <check.h>

#define NOBODY 65534

extern struct rig {
    char *folder;
    int directory; /* "data" */
    struct file_index *index;
    uint64_t max_bytes;             /* for brood-unpack */
    struct capture_options options; /* with a watch, and with `held` */
    struct file_watcher *watcher;
    struct held_files held;
    const char *unpacker;
    /* The newest version. Its chain is the files "link-0", which is the base, and so on. */
    uint64_t content_id;
    size_t link_count;
    uint64_t object_bytes, size_bytes;
    unsigned examined;                      /* calls of statx */
    void (*on_examining)(const char *name); /* called before each; may be NULL */
    int clock_step_seconds; /* added to the time of day that the code under test reads */
} rig;

/* A case whose tests each have a new rig. */
TCase *rig_case(const char *name);
/* Replaces "data" with a descriptor of what has that name now. */
void rig_reopen(void);
/* Replaces the watch with a new one, as a new agent or process would have. */
void rig_watch_anew(void);
/* Runs a shell command, which must succeed. */
void shell(const char *format, ...) G_GNUC_PRINTF(1, 2);
void write_random(const char *path, uint64_t offset, size_t size);
/* Lets the file system's clock tick, and makes every write so far seem long ago. */
void rig_age_files(void);
/* By this process so far. */
uint64_t bytes_read(void);

bool rig_differs(void);
/* Captures and commits. Returns false if nothing has changed, or with an error. */
bool rig_try_save(GError **error);
bool rig_save(void);
/* Restores the newest version into a new directory "restored". `owner` may be NULL. */
struct file_index *rig_try_restore(const struct ownership *owner, GError **error);
/* Turns the archive `input` into the newest version. */
bool rig_import(const char *input, uint64_t *size_bytes, GError **error);
/* Passes the newest `count` links through brood-unpack into the file `output`. */
bool rig_filter(enum unpacker_mode mode, size_t count, const char *output, GError **error);
/* Replaces the newest `count` links by one. */
void rig_merge(size_t count);
/* The newest version, when exported and unpacked by tar into "untarred", equals "data". */
void expect_exportable(void);
/* A comparison that reads everything, and does not use the watch, finds no change. */
void expect_all_saved(void);
/* Compares two directories without the code under test. */
void expect_same_trees(const char *first, const char *second);
/* The newest version, when restored, equals "data". */
void expect_restorable(void);
/* Asserts the code and a part of the text, and clears the error. */
void expect_error(GError **error, int code, const char *text);

TCase *case_hostile(void);
TCase *case_changes(void);

#endif
