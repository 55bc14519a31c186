#include "agent/logs/log_file.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/new_file.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* New entries inherit the group of a set-group-ID directory. A shipper that reacts to the creation
 * of a file can therefore open it at once, which a chown after the creation would not ensure. */
#define SHARED_DIRECTORY_MODE 02750
#define SHARED_FILE_MODE 0640

struct log_file {
    char *directory, *path;
    gid_t group;
    int fd; /* -1: not open */
    dev_t device;
    ino_t inode;
    uint64_t size;
};

char *log_file_path(const char *directory, unsigned number)
{
    return number == 0 ? g_strdup_printf("%s/" LOG_FILE_NAME, directory)
                       : g_strdup_printf("%s/" LOG_FILE_NAME ".%u", directory, number);
}

/* ---------------------------------------------------------------- access */

static bool share(const char *path, gid_t group, mode_t mode)
{
    if (chown(path, (uid_t)-1, group) != 0) return false;
    return chmod(path, mode) == 0;
}

/* Symbolic links are not followed: what they point to is not known to be output. */
static void share_entries(const char *directory, gid_t group)
{
    g_autoptr(GDir) entries = g_dir_open(directory, 0, NULL);
    EACH_FILE_NAME (name, entries) {
        g_autofree char *path = g_build_filename(directory, name, NULL);
        struct stat status;
        if (lstat(path, &status) != 0) continue;
        bool is_directory = S_ISDIR(status.st_mode);
        bool is_output = S_ISREG(status.st_mode) && g_str_has_prefix(name, LOG_FILE_NAME);
        if (!is_directory && !is_output) continue;
        /* One damaged or immutable file must not keep the agent from starting. */
        if (!share(path, group, is_directory ? SHARED_DIRECTORY_MODE : SHARED_FILE_MODE))
            g_warning("cannot grant read access to the log group path=%s error=%s", path,
                      g_strerror(errno));
        if (is_directory) share_entries(path, group);
    }
}

static bool make_top_directory(const char *directory, gid_t group)
{
    if (g_mkdir_with_parents(directory, 0700) != 0) return false;
    if (group == LOG_FILE_NO_GROUP) return true;
    return share(directory, group, SHARED_DIRECTORY_MODE);
}

bool log_file_prepare(const char *directory, gid_t group, GError **error)
{
    struct stat status;
    if (!make_top_directory(directory, group))
        return fail_errno(error, "create directory", directory);
    if (group != LOG_FILE_NO_GROUP) {
        share_entries(directory, group);
        return true;
    }
    bool was_shared =
        stat(directory, &status) == 0 && (status.st_mode & 07777) == SHARED_DIRECTORY_MODE;
    if (!was_shared) return true;
    if (chmod(directory, 0700) == 0) return true;
    return fail_errno(error, "revoke the log group's access to", directory);
}

/* The directory above it may have been removed too. */
static bool make_directory(const struct log_file *file)
{
    g_autofree char *top = g_path_get_dirname(file->directory);
    mode_t mode = file->group == LOG_FILE_NO_GROUP ? 0700 : SHARED_DIRECTORY_MODE;
    if (!make_top_directory(top, file->group)) return false;
    return mkdir(file->directory, mode) == 0 || errno == EEXIST;
}

/* ---------------------------------------------------------------- writing */

static void file_close(struct log_file *file)
{
    if (file->fd >= 0) close(file->fd);
    file->fd = -1;
}

/* A full disk or a killed agent may have left half a line, which the next one must not join. */
static bool end_last_line(const struct log_file *file)
{
    char last = '\n';
    if (file->size > 0 && pread(file->fd, &last, 1, (off_t)file->size - 1) != 1) last = '\n';
    if (last == '\n') return true;
    return write(file->fd, "\n", 1) == 1;
}

static bool file_open(struct log_file *file)
{
    struct stat status;
    const int flags = O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC;
    const mode_t mode = file->group == LOG_FILE_NO_GROUP ? 0600 : SHARED_FILE_MODE;
    file->fd = open(file->path, flags, mode);
    if (file->fd < 0 && errno == ENOENT) { /* its first output ever */
        if (!make_directory(file)) return false;
        file->fd = open(file->path, flags, mode);
    }
    if (file->fd < 0) return false;
    if (fstat(file->fd, &status) == 0) {
        file->device = status.st_dev;
        file->inode = status.st_ino;
        file->size = (uint64_t)status.st_size;
    }
    return end_last_line(file);
}

/* Another program may have moved, removed or truncated the file. */
static void close_if_replaced(struct log_file *file)
{
    struct stat status;
    if (file->fd < 0) return;
    if (stat(file->path, &status) == 0 && status.st_dev == file->device &&
        status.st_ino == file->inode) {
        file->size = (uint64_t)status.st_size;
    } else {
        file_close(file);
    }
}

static void rotate(struct log_file *file, unsigned keep)
{
    file_close(file);
    for (unsigned number = keep; number > 0; number--) {
        g_autofree char *from = log_file_path(file->directory, number - 1);
        g_autofree char *to = log_file_path(file->directory, number);
        rename(from, to); /* gaps in the numbers are harmless */
    }
    if (keep == 0) unlink(file->path);
    for (unsigned number = keep + 1;; number++) { /* `keep` may have been larger */
        g_autofree char *path = log_file_path(file->directory, number);
        if (unlink(path) != 0) return;
    }
}

/* How much of `text` fills the file, rounded up to the end of a line. */
static size_t part_of(const struct log_file *file, uint64_t max_bytes, const char *text,
                      size_t size)
{
    uint64_t room = file->size < max_bytes ? max_bytes - file->size : 1;
    if (size <= room) return size;
    const char *newline = memchr(text + room - 1, '\n', size - (size_t)room + 1);
    return newline != NULL ? (size_t)(newline - text) + 1 : size;
}

/* Opens the file if necessary, and rotates it if it is full. Returns false with errno set. */
static bool prepare_write(struct log_file *file, uint64_t max_bytes, unsigned keep)
{
    if (file->fd < 0) {
        if (!file_open(file)) return false;
    }
    if (file->size < max_bytes) return true;
    rotate(file, keep);
    return file_open(file);
}

size_t log_file_write(struct log_file *file, uint64_t max_bytes, unsigned keep, const char *text,
                      size_t size)
{
    size_t done = 0;
    close_if_replaced(file);
    while (done < size) {
        if (!prepare_write(file, max_bytes, keep)) break;
        size_t part = part_of(file, max_bytes, text + done, size - done);
        if (!new_file_write_all(file->fd, text + done, part)) break;
        file->size += part;
        done += part;
    }
    if (done < size) {
        int cause = errno;
        file_close(file);
        errno = cause;
    }
    return size - done;
}

struct log_file *log_file_new(const char *directory, gid_t group)
{
    struct log_file *file = g_new0(struct log_file, 1);
    file->directory = g_strdup(directory);
    file->path = g_build_filename(directory, LOG_FILE_NAME, NULL);
    file->group = group;
    file->fd = -1;
    return file;
}

void log_file_free(struct log_file *file)
{
    file_close(file);
    g_free(file->directory);
    g_free(file->path);
    g_free(file);
}
