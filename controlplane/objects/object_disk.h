/* object_disk.h — a directory of objects in their encrypted form. They are spread over 256
 * subdirectories, and a file gets its name only when it is complete and synced. Nothing about them
 * is kept in memory. The functions block; any thread, but one at a time for each file. */
#ifndef BROOD_OBJECTS_OBJECT_DISK_H
#define BROOD_OBJECTS_OBJECT_DISK_H

#include "controlplane/objects/object_name.h"
#include <glib.h>

#define OBJECT_DISK_FOLDER "objects" /* in a server's data directory */

struct object_file {
    int descriptor;
    uint64_t size;          /* in bytes */
    char *temporary_path;   /* NULL: it is stored under its name */
    uint64_t reserve_bytes; /* that writes must leave free on the disk */
};
/* Closes the file, and deletes it if it is temporary. Accepts NULL. */
void object_file_close(struct object_file *file);
typedef struct object_file object_file_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(object_file_scope, object_file_close)
/* Creates a file in memory, which cannot be kept. NULL with an error. */
struct object_file *object_file_new_in_memory(GError **error);
/* Appends to a temporary file. ERROR_NO_SPACE if that would use the reserve. */
bool object_file_append(struct object_file *file, const void *bytes, size_t size, GError **error);
/* The same for a part of another file. ERROR_DAMAGED if that cannot be read. */
bool object_file_copy(struct object_file *file, const struct object_file *from, uint64_t offset,
                      uint64_t size, GError **error);

/* The subdirectory of `folder` that the object belongs in, for g_free. */
char *object_disk_subdirectory(const char *folder, const struct object_name *name);

struct object_disk;
/* Deletes the temporary files of an earlier process. `folder` is created when it is first needed,
 * but its parent is not. */
struct object_disk *object_disk_open(const char *folder);
void object_disk_close(struct object_disk *disk);

/* Whether its file system has so much free; true if that is unknown. */
bool object_disk_has_space(const struct object_disk *disk, uint64_t bytes);
/* Creates a temporary file. NULL with an error. */
struct object_file *object_disk_create(struct object_disk *disk, uint64_t reserve_bytes,
                                       GError **error);
/* Stores a temporary file durably under the name, in place of any other copy. It stays open. */
bool object_disk_keep(struct object_disk *disk, struct object_file *file,
                      const struct object_name *name, GError **error);
/* Opens an object, which stays readable if it is deleted. NULL with ERROR_NOT_FOUND or another.
 * This function and the next also look in the object's bundle. */
struct object_file *object_disk_read(struct object_disk *disk, const struct object_name *name,
                                     GError **error);
bool object_disk_has(struct object_disk *disk, const struct object_name *name);
/* Errors are ignored, because the next listing finds the file again. */
void object_disk_delete(struct object_disk *disk, const struct object_name *name);

/* Appends the next page of names (struct object_name), in no order; it may be empty. `*cursor` is
 * NULL at first and after the last page, and otherwise for g_free. After an error it is unchanged.
 */
bool object_disk_list(struct object_disk *disk, char **cursor, GArray *names, GError **error);

#endif
