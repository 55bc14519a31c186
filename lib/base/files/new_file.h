/* new_file.h — replaces a file atomically: write a temporary file, fsync, rename, fsync the
 * directory. Blocks; one thread at a time. */
#ifndef BROOD_BASE_FILES_NEW_FILE_H
#define BROOD_BASE_FILES_NEW_FILE_H

#include <glib.h>
#include <stddef.h>

struct new_file;
/* Creates the temporary file with mode 0600. NULL if the directory is missing or not writable. */
struct new_file *new_file_open(const char *path, GError **error);
bool new_file_write(struct new_file *file, const void *bytes, size_t size, GError **error);
/* Gives the file the owner, group and permissions in `access`; an id of -1 stays unchanged. */
struct stat;
bool new_file_set_access(struct new_file *file, const struct stat *access, GError **error);
/* Maps the content written so far, for inspection before new_file_keep; the caller unmaps it. */
GMappedFile *new_file_map(struct new_file *file, GError **error);
/* The temporary file's path; borrowed. */
const char *new_file_part(const struct new_file *file);
/* Syncs the file and renames it into place. Always frees `file`. After a failure the old file is
 * intact, unless only the final fsync of the directory failed. */
bool new_file_keep(struct new_file *file, GError **error);
/* Deletes the temporary file and frees `file`. Accepts NULL. */
void new_file_drop(struct new_file *file);
/* Opens, writes and keeps in one call. After a crash `path` has either its old or its new
 * content. */
bool new_file_replace(const char *path, const void *bytes, size_t size, GError **error);

/* The temporary name is the final name, this mark, and six random characters. */
#define NEW_FILE_MARK ".part-"

/* Single steps, for callers that manage their own files. */
bool new_file_write_all(int descriptor, const void *bytes, size_t size); /* false: see errno */
/* Calls fsync on a directory, which makes its new, renamed and removed entries durable. */
bool new_file_sync_folder(const char *folder, GError **error);

#endif
