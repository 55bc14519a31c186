/* folder.h — removes a directory recursively. Blocks; any thread. */
#ifndef BROOD_BASE_FILES_FOLDER_H
#define BROOD_BASE_FILES_FOLDER_H

#include <glib.h>
#include <stdbool.h>

/* Does not follow symbolic links, but works with paths, so it is unsafe for a directory that
 * another user may be changing. Also returns true if `path` does not exist. */
bool folder_remove(const char *path, GError **error);

#endif
