/* small_file.h — files that hold an id, a key or a token. Blocks; any thread. */
#ifndef BROOD_BASE_FILES_SMALL_FILE_H
#define BROOD_BASE_FILES_SMALL_FILE_H

#include <glib.h>
#include <stdbool.h>

/* Its text without the white space around it; the caller frees it. NULL with an error. */
char *small_file_read(const char *path, GError **error);
/* Replaces or creates the file, with mode 0600, by rename and without the fsync of
 * g_file_set_contents. On an error the old file stays. */
bool small_file_replace(const char *path, const void *bytes, size_t size, GError **error);
/* Do users other than its owner and group have any right to it? False if it cannot be examined. */
bool small_file_is_public(const char *path);

#endif
