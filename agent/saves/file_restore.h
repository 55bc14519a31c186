/* file_restore.h — fills an empty directory with the files of a version. brood-unpack decodes the
 * objects without access to any file, and the agent validates each entry before it creates it.
 * Blocks; any thread. */
#ifndef BROOD_AGENT_SAVES_FILE_RESTORE_H
#define BROOD_AGENT_SAVES_FILE_RESTORE_H

#include "agent/saves/file_index.h"
#include "lib/base/files/ownership.h"
#include <stdatomic.h>

/* Everything is borrowed for the duration of the call. */
struct restore_options {
    /* A file with the links of the version, newest first. Each follows its size in bytes, which is
     * a little-endian number of 8 bytes. */
    int chain;
    uint64_t content_id; /* that they lead to, for the index */
    /* Who gets the files and the directory; NULL leaves them to the agent's user. Only root may set
     * it. A later ownership_change would skip the contents of directories that anyone may write. */
    const struct ownership *owner;
    const char *unpacker;         /* the path of brood-unpack */
    const atomic_bool *cancelled; /* may be NULL */
};

/* The open `directory` must be empty, and no other user may have access to it. Nothing is flushed.
 * Returns the version's index, which the caller owns.
 *
 * After an error it returns NULL, and the caller removes the directory with folder_remove.
 * ERROR_INVALID means a damaged object, ERROR_TOO_LARGE a limit, ERROR_NO_SPACE a full disk, and
 * ERROR_AGAIN a cancellation. */
struct file_index *file_restore(int directory, const struct restore_options *options,
                                GError **error);

#endif
