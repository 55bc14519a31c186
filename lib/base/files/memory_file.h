/* memory_file.h — anonymous files in memory, for interfaces that accept only a path or a
 * descriptor. Any thread. */
#ifndef BROOD_BASE_FILES_MEMORY_FILE_H
#define BROOD_BASE_FILES_MEMORY_FILE_H

#include <stddef.h>

/* Creates a file with the given content; `name` is only shown in /proc. Returns a close-on-exec
 * descriptor at offset 0, which the caller closes, or -1 with errno set. */
int memory_file_open(const char *name, const void *bytes, size_t size);
/* Replaces the content, not atomically. Returns false with errno set. */
bool memory_file_replace(int descriptor, const void *bytes, size_t size);
/* Returns a path, for g_free, that is valid in this process while the descriptor is open. */
char *memory_file_path(int descriptor);

#endif
