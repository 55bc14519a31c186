/* kernel_files.h — reads, writes and walks the files of /proc and of cgroups, without malloc. */
#ifndef BROOD_BASE_PROC_KERNEL_FILES_H
#define BROOD_BASE_PROC_KERNEL_FILES_H

#include <stddef.h>

/* Removes `top`, if it exists, and all directories below it. False with errno if one has
 * processes. */
bool kernel_tree_remove(int at, const char *top);
/* Visits each directory in the open directory `at`, until `visit` returns false. */
void kernel_tree_each_directory(int at, bool (*visit)(int at, const char *name, void *data),
                                void *data);
/* The same for the directory at `path` (as for openat). False with errno if it cannot be opened. */
bool kernel_tree_each_at(int at, const char *path,
                         bool (*visit)(int at, const char *name, void *data), void *data);
/* Like kernel_tree_each_directory, but visits the symbolic links. */
void kernel_tree_each_link(int at, bool (*visit)(int at, const char *name, void *data), void *data);
/* mkdir, after removing what is left over at that path. False with errno. */
bool kernel_tree_make_fresh(int at, const char *path);
/* One read, cut to `size` with its NUL. False if nothing was read. */
bool kernel_file_read(int at, const char *path, char *text, size_t size);
/* Writes `text` into an existing file in one go. False with errno. */
bool kernel_file_write(int at, const char *path, const char *text);

struct lines {
    int file; /* -1: it could not be opened */
    size_t at, size;
    char buffer[4096];
};

/* False: it cannot be opened (errno), and need not be closed. */
bool lines_open(struct lines *lines, int at, const char *path);
/* The next line without its newline, cut to `size`; false at the end. */
bool lines_next(struct lines *lines, char *line, size_t size);
/* The same with another terminator than the newline. */
bool lines_next_until(struct lines *lines, char terminator, char *line, size_t size);
void lines_close(struct lines *lines);

#endif
