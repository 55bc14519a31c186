/* new_file.h — a file that is there whole or not at all: it is written beside its place, stored on
 * the disk, and then takes it. Blocks; any one thread at a time. */
#ifndef BROOD_BASE_NEW_FILE_H
#define BROOD_BASE_NEW_FILE_H

#include <glib.h>
#include <stdbool.h>
#include <stddef.h>

struct new_file;
/* For its owner alone (0600). NULL: the folder is missing, or cannot be written. */
struct new_file *new_file_open(const char *path, GError **error);
bool new_file_write(struct new_file *file, const void *bytes, size_t size, GError **error);
/* What has been written, to look at it before it is kept; the caller unmaps it. */
GMappedFile *new_file_map(struct new_file *file, GError **error);
/* Where it is until it is kept; borrowed. */
const char *new_file_part(const struct new_file *file);
/* Stores it in its place; what was there before goes. Frees `file` in any case; false: what was
 * there is as it was. */
bool new_file_keep(struct new_file *file, GError **error);
/* Removes what has been written. NULL is taken. */
void new_file_drop(struct new_file *file);
/* All of it at once: after a crash `path` has either its old or its new content. */
bool new_file_replace(const char *path, const void *bytes, size_t size, GError **error);

/* What is written before it is kept begins with the file's name and this. */
#define NEW_FILE_MARK ".part-"

/* The steps of it, for those who write otherwise. */
bool new_file_write_all(int descriptor, const void *bytes, size_t size); /* false: see errno */
/* What was made, renamed or removed in the folder stays so after a crash. */
bool new_file_store_folder(const char *folder, GError **error);

#endif
