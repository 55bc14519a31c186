/* small_file.h — files that hold an id, a key or a token. Blocks; any thread. */
#ifndef BROOD_BASE_FILES_SMALL_FILE_H
#define BROOD_BASE_FILES_SMALL_FILE_H

#include <glib.h>

/* Returns the file's text without surrounding white space; the caller frees it. NULL with an
 * error. */
char *small_file_read(const char *path, GError **error);
/* Replaces or creates the file, with mode 0600, by rename and without the fsync of
 * g_file_set_contents. On an error the old file stays. */
bool small_file_replace(const char *path, const void *bytes, size_t size, GError **error);
/* Whether users other than the owner and group have any permission on the file. False if it cannot
 * be examined. */
bool small_file_is_public(const char *path);

#endif
