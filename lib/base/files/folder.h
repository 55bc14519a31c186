/* folder.h — removes a directory recursively. Blocks; any thread. */
#ifndef BROOD_BASE_FILES_FOLDER_H
#define BROOD_BASE_FILES_FOLDER_H

#include <glib.h>

/* Follows no symbolic link, even if another user changes the directory meanwhile, and fails at a
 * mount point. Also returns true if `path` does not exist. */
bool folder_remove(const char *path, GError **error);
/* The same for an entry of the open directory `parent`. False with errno. */
bool folder_remove_at(int parent, const char *name);

#endif
