/* file_capture.h — turns the changes of a child's directory into the object of a new version:
 *
 *     file_check → freeze → file_capture_take → thaw → file_capture_finish → upload
 *                → file_capture_commit
 *
 * The directory may be hostile. No symbolic link is followed. Sockets, devices and mount points are
 * left out, as are the mode and the times of the directory itself. If it belongs to an ordinary
 * user, a file that this user could not read is an error.
 *
 * The errors have texts for users: ERROR_TOO_LARGE for a limit, ERROR_NO_SPACE for the scratch
 * directory, and ERROR_AGAIN after a cancellation or if the directory changes during a capture.
 * All functions block; any thread, but only one at a time for each index or capture. */
#ifndef BROOD_AGENT_SAVES_FILE_CAPTURE_H
#define BROOD_AGENT_SAVES_FILE_CAPTURE_H

#include "agent/saves/file_index.h"
#include "agent/saves/file_spool.h"
#include "agent/saves/file_watch.h"
#include <stdatomic.h>

/* The files that processes can change without causing an event. They are named by inode numbers
 * (uint64_t), in any order. Devices are not compared, because /proc and stat disagree about them on
 * btrfs and overlayfs. */
struct held_files {
    GArray *open;    /* or mapped; a write changes their times */
    GArray *mapped;  /* shared and writable; a write need not change anything else */
    GArray *guarded; /* mapped shared, and not writable at the moment */
    bool uses_aio;   /* a write may arrive after it has changed the times */
    bool is_unknown; /* they are hidden or too many, so any file may be mapped */
};

/* Everything is borrowed for the duration of a call. */
struct capture_options {
    char *const *excluded; /* the patterns of saves.exclude */
    size_t excluded_count;
    bool is_thorough; /* reads every file, whatever its times and the watch say */
    bool is_forced;   /* a capture yields an object even if nothing has changed */
    /* Without it, the whole directory is walked. The same one must be passed to every call for an
     * index, and it must mark everything if `excluded` changes. */
    struct file_watch *watch;
    const struct held_files *held; /* as of just before the call; NULL: no process has any */
    const char *scratch;           /* a directory for unnamed files; small captures use memory */
    const atomic_bool *cancelled;  /* may be NULL */
    /* May be NULL. Asked whenever a capture has found or read more bytes. It fails with ERROR_AGAIN
     * if that is refused. */
    bool (*may_grow)(void *data, uint64_t changed_bytes, uint64_t read_bytes);
    void *data;
};

/* Sets `*differs` to false only if the open `directory` equals the version of `index`. The child
 * may be running. Notes in `index` which files need not be read again. */
bool file_check(struct file_index *index, int directory, const struct capture_options *options,
                bool *differs, GError **error);

struct file_capture;

/* Copies what the next version needs from the open `directory`, which nothing should be changing.
 * On success `*capture` is NULL if the directory equals the version of `index`. `index` keeps
 * describing that version. */
bool file_capture_take(struct file_index *index, int directory,
                       const struct capture_options *options, struct file_capture **capture,
                       GError **error);

struct capture_object {
    const struct file_spool *spool;         /* which the capture owns */
    uint64_t parent_id, bytes, whole_bytes; /* as in ChainLink */
    uint64_t size_bytes;                    /* as in FilesVersion */
};

/* Compresses the capture, without using the directory. Call it once. */
bool file_capture_finish(struct file_capture *capture, const struct capture_options *options,
                         struct capture_object *object, GError **error);

/* Frees a capture that was committed with this content id, and makes the index from which it was
 * taken describe that. `watch` is that of the options. Does no I/O except to close files. */
void file_capture_commit(struct file_capture *capture, struct file_index *index,
                         struct file_watch *watch, uint64_t content_id);
/* Discards a capture. Accepts NULL. */
void file_capture_free(struct file_capture *capture);

#endif
