/* directory_files.h — examines the entries of a directory. Any thread; may block. */
#ifndef BROOD_BASE_FILES_DIRECTORY_FILES_H
#define BROOD_BASE_FILES_DIRECTORY_FILES_H

#include <glib.h>

/* Declares `const char *name` for each entry of a GDir. A directory that could not be opened (NULL)
 * counts as empty. */
#define EACH_FILE_NAME(name, directory)                                                            \
    for (const char *name; (name = directory_next_name(directory)) != NULL;)

static inline const char *directory_next_name(GDir *directory)
{
    if (directory == NULL) return NULL;
    return g_dir_read_name(directory);
}

/* Whether the directory has any entry other than the lost+found of a new file system. `parent` and
 * `path` are as for openat(2). False also if it cannot be read. */
bool directory_has_files(int parent, const char *path);

#endif
