/* files_rig.h — a directory that is saved and restored with the real brood-unpack. The working
 * directory of a test is a temporary one, in which the saved directory is "data". */
#ifndef BROOD_TESTS_UNIT_AGENT_FILES_RIG_H
#define BROOD_TESTS_UNIT_AGENT_FILES_RIG_H

#include "agent/saves/file_capture.h"
#include "agent/saves/file_restore.h"
#include <check.h>

#define NOBODY 65534

extern struct rig {
    char *folder;
    int directory; /* "data" */
    struct file_index *index;
    struct capture_options options;
    /* The newest version. Its objects are the files "base" and "difference". */
    uint64_t number, base_id;
    bool has_difference;
    uint64_t object_bytes;
    int clock_step_seconds; /* added to the time of day that the code under test reads */
} rig;

/* A case whose tests each have a new rig. */
TCase *rig_case(const char *name);
/* Replaces "data" with a descriptor of what has that name now. */
void rig_reopen(void);
/* Runs a shell command, which must succeed. */
void shell(const char *format, ...) G_GNUC_PRINTF(1, 2);
void write_random(const char *path, uint64_t offset, size_t size);
/* Lets the file system's clock tick, and makes every write so far seem long ago. */
void rig_age_files(void);

bool rig_differs(void);
/* Captures and commits. Returns false if nothing has changed, or with an error. */
bool rig_try_save(GError **error);
bool rig_save(void);
/* Restores the newest version into a new directory "restored". `owner` may be NULL. */
struct file_index *rig_try_restore(const struct ownership *owner, GError **error);
/* Turns `input`, and the newest difference if `has_difference`, into the archive `output`. */
bool rig_rewrite(const char *input, bool has_difference, const char *output, uint64_t *size_bytes,
                 GError **error);
/* Compares two directories without the code under test. */
void expect_same_trees(const char *first, const char *second);
/* The newest version, when restored, equals "data". */
void expect_restorable(void);
/* Asserts the code and a part of the text, and clears the error. */
void expect_error(GError **error, int code, const char *text);

TCase *case_hostile(void);
/* The newest version. Its objects have the numbers of their versions as ids. */
Brood__FilesVersion rig_version(void);

#endif
