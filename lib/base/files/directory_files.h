/* directory_files.h — whether a directory is empty. Any thread; may block. */
#ifndef BROOD_BASE_FILES_DIRECTORY_FILES_H
#define BROOD_BASE_FILES_DIRECTORY_FILES_H

#include <stdbool.h>

/* Whether the directory has any entry other than the lost+found of a new file system. `parent` and
 * `path` are as for openat(2). False also if it cannot be read. */
bool directory_has_files(int parent, const char *path);

#endif
