#include "lib/base/proc/kernel_files.h"
#include "lib/base/files/autoclose.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define TREE_STEPS_MAX 200000 /* directories that one removal visits at most */

static void each_entry(int at, unsigned char type,
                       bool (*visit)(int at, const char *name, void *data), void *data)
{
    alignas(8) char buffer[4096];
    ssize_t size;
    while ((size = getdents64(at, buffer, sizeof buffer)) > 0) {
        for (ssize_t i = 0; i < size;) {
            const struct dirent64 *entry = (const struct dirent64 *)(buffer + i);
            i += entry->d_reclen;
            if (entry->d_type != type || strcmp(entry->d_name, ".") == 0 ||
                strcmp(entry->d_name, "..") == 0) {
                continue;
            }
            if (!visit(at, entry->d_name, data)) return;
        }
    }
}

void kernel_tree_each_directory(int at, bool (*visit)(int at, const char *name, void *data),
                                void *data)
{
    each_entry(at, DT_DIR, visit, data);
}

void kernel_tree_each_link(int at, bool (*visit)(int at, const char *name, void *data), void *data)
{
    each_entry(at, DT_LNK, visit, data);
}

bool kernel_tree_each_at(int at, const char *path,
                         bool (*visit)(int at, const char *name, void *data), void *data)
{
    autoclose int directory = openat(at, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return false;
    kernel_tree_each_directory(directory, visit, data);
    return true;
}

static bool copy_name(int at, const char *name, void *copy)
{
    (void)at;
    snprintf(copy, NAME_MAX + 1, "%s", name);
    return false;
}

/* The name of a directory in the directory `path`; false when there is none. */
static bool first_directory(int at, const char *path, char name[static NAME_MAX + 1])
{
    name[0] = '\0';
    return kernel_tree_each_at(at, path, copy_name, name) && name[0] != '\0';
}

/* Depth first, without recursion: children choose how deep their cgroups are. */
bool kernel_tree_remove(int at, const char *top)
{
    char path[PATH_MAX], name[NAME_MAX + 1];
    size_t top_size = strlen(top), size = top_size;
    if (size >= sizeof path) return false;
    memcpy(path, top, size + 1);
    for (unsigned step = 0; step < TREE_STEPS_MAX; step++) {
        if (first_directory(at, path, name)) {
            int more = snprintf(path + size, sizeof path - size, "/%s", name);
            if (more < 0 || (size_t)more >= sizeof path - size) return false;
            size += (size_t)more;
            continue;
        }
        if (unlinkat(at, path, AT_REMOVEDIR) != 0 && errno != ENOENT) return false;
        if (size == top_size) return true;
        size = (size_t)(strrchr(path, '/') - path);
        path[size] = '\0';
    }
    return false;
}

bool kernel_tree_make_fresh(int at, const char *path)
{
    if (mkdirat(at, path, 0755) == 0) return true;
    if (errno != EEXIST) return false;
    if (!kernel_tree_remove(at, path)) return false;
    return mkdirat(at, path, 0755) == 0;
}

bool kernel_file_read(int at, const char *path, char *text, size_t size)
{
    autoclose int file = openat(at, path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return false;
    ssize_t got = read(file, text, size - 1);
    text[got > 0 ? got : 0] = '\0';
    return got > 0;
}

bool kernel_file_write(int at, const char *path, const char *text)
{
    autoclose int file = openat(at, path, O_WRONLY | O_CLOEXEC);
    if (file < 0) return false;
    return write(file, text, strlen(text)) == (ssize_t)strlen(text);
}

bool lines_open(struct lines *lines, int at, const char *path)
{
    lines->at = lines->size = 0;
    lines->file = openat(at, path, O_RDONLY | O_CLOEXEC);
    return lines->file >= 0;
}

bool lines_next(struct lines *lines, char *line, size_t size)
{
    return lines_next_until(lines, '\n', line, size);
}

bool lines_next_until(struct lines *lines, char terminator, char *line, size_t size)
{
    size_t used = 0;
    for (;;) {
        if (lines->at == lines->size) {
            ssize_t got = read(lines->file, lines->buffer, sizeof lines->buffer);
            if (got <= 0) {
                line[used] = '\0';
                return used > 0;
            }
            lines->at = 0;
            lines->size = (size_t)got;
        }
        char letter = lines->buffer[lines->at++];
        if (letter == terminator) break;
        if (used + 1 < size) line[used++] = letter;
    }
    line[used] = '\0';
    return true;
}

void lines_close(struct lines *lines)
{
    close(lines->file);
}
