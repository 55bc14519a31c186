/* incoming_file.h — adds one file to the BROOD_DATA_DIR of a child that is running. The file has no
 * name until it is complete, and then replaces its predecessor atomically. It belongs to the owner
 * of that directory, who may be hostile: no symbolic link is followed.
 *
 * The functions block on the disk; one thread at a time. Faults are for users. */
#ifndef BROOD_AGENT_LOCAL_DATA_INCOMING_FILE_H
#define BROOD_AGENT_LOCAL_DATA_INCOMING_FILE_H

#include "lib/model/fault.h"
#include <stddef.h>
#include <stdint.h>

struct incoming_target {
    char *path; /* relative; no component is empty, "." or "..". "" is the top */
    char *name; /* that the file gets in `path` if that is a directory; may be NULL */
    bool is_executable;
    uint64_t max_bytes; /* of all files in the data directory */
};

struct incoming_file;
/* `root` is the data directory. Borrows both until the close. NULL with a fault. */
struct incoming_file *incoming_file_open(const char *root, const struct incoming_target *target,
                                         struct fault *fault);
bool incoming_file_write(struct incoming_file *file, const void *bytes, size_t size,
                         struct fault *fault);
/* Creates missing directories, flushes the file, and gives it its name. It has the permissions of
 * the file that it replaces. */
bool incoming_file_keep(struct incoming_file *file, struct fault *fault);
/* Discards the file unless it was kept. Accepts NULL. */
void incoming_file_close(struct incoming_file *file);

#endif
