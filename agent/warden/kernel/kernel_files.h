/* kernel_files.h — reads, writes and walks the files of /proc and of cgroups, without malloc. */
#ifndef BROOD_WARDEN_KERNEL_KERNEL_FILES_H
#define BROOD_WARDEN_KERNEL_KERNEL_FILES_H

#include <stdbool.h>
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

/* Copies a space-separated field of a line, counted from 0. Returns false if it is missing or too
 * long. sscanf would add a tenth to the warden's size, all of which is locked in memory. */
bool line_field(const char *line, unsigned number, char *field, size_t size);
/* Is `word` in a list that is separated by commas or white space? */
bool line_lists(const char *list, const char *word);

#endif
