/* file_capture.h — turns a child's directory into the object of a new version:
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
#include <stdatomic.h>

/* Everything is borrowed for the duration of a call. */
struct capture_options {
    uint64_t max_bytes; /* of file_index_size_bytes */
    bool is_thorough;   /* reads every file, whatever its times say */
    bool is_forced;     /* a capture yields an object even if nothing has changed */
    /* The inode numbers of the files that are mapped shared and writable, in any order. A capture
     * needs them; the index then remembers them for the checks. Devices are not compared, because
     * /proc and stat disagree about them on btrfs and overlayfs. */
    const uint64_t *mapped_inodes;
    size_t mapped_count;
    const char *scratch;          /* a directory for unnamed files; small captures use memory */
    const char *unpacker;         /* the path of brood-unpack */
    const atomic_bool *cancelled; /* may be NULL */
};

/* Sets `*differs` to false only if the open `directory` equals the version of `index`. The child
 * may be running. Notes in `index` which files need not be read again. */
bool file_check(struct file_index *index, int directory, const struct capture_options *options,
                bool *differs, GError **error);

struct file_capture;

/* Copies what the next version needs from the open `directory`, which nothing should be changing.
 * On success `*capture` is NULL if the directory equals the version of `index`. `index` keeps
 * describing that version. To get a base in any case, pass a new index and set `is_forced`. */
bool file_capture_take(struct file_index *index, int directory,
                       const struct capture_options *options, struct file_capture **capture,
                       GError **error);

struct capture_object {
    int descriptor;        /* a file at offset 0, which the capture owns */
    uint64_t object_bytes; /* the size of that file */
    uint64_t size_bytes;   /* file_index_size_bytes of the new version */
    uint64_t base_id;      /* what the object is a difference from, or 0 if it is a base */
};

/* Compresses the capture, without using the directory. Only a base needs a process. Call it once.
 */
bool file_capture_finish(struct file_capture *capture, const struct capture_options *options,
                         struct capture_object *object, GError **error);

/* Frees a capture that was committed as `version`, and returns the index of that version, which the
 * caller owns. Does no I/O except to close files. */
struct file_index *file_capture_commit(struct file_capture *capture,
                                       const Brood__FilesVersion *version);
/* Discards a capture. Accepts NULL. */
void file_capture_free(struct file_capture *capture);

#endif
