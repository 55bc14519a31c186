#include "agent/saves/file_walk.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/descent.h"
#include "lib/model/limits.h"
#include "lib/pack/entry_rules.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#define COARSEST_NS UINT64_C(2000000000) /* of the resolutions of file systems' times */
#define NS_PER_MS 1000000
#define LIST_BYTES 8192

struct walker {
    const struct file_walk *walk;
    struct statx top;
    uint64_t reliable_ns; /* see file_times_reliable_ns */
    struct entry_totals totals;
    uint64_t listed_count;  /* includes what is left out */
    GHashTable *links;      /* "DEVICE:INODE" → the first path of a file that has several */
    GString *path;          /* of the current entry */
    struct descent descent; /* to its directory */
};

struct walk_position {
    struct walker *walker;
    const char *name;
    struct statx status;
};

/* ---------------------------------------------------------------- errors */

static bool fail_changing(const struct walker *walker, GError **error)
{
    return error_set(error, ERROR_AGAIN, "'%s' changed while it was being read",
                     printable(walker->path->str).text);
}

static bool fail_reading(const struct walker *walker, GError **error)
{
    int cause = errno;
    if (cause == ENOENT || cause == ELOOP || cause == ENOTDIR || cause == ENXIO)
        return fail_changing(walker, error);
    struct printable path = printable(walker->path->len > 0 ? walker->path->str : ".");
    errno = cause;
    return fail_errno(error, "read", path.text);
}

static bool check_cancelled(const struct walker *walker, GError **error)
{
    if (walker->walk->cancelled != NULL && *walker->walk->cancelled)
        return error_set(error, ERROR_AGAIN, "the operation was cancelled");
    return true;
}

/* ---------------------------------------------------------------- opening */

static int read_status(int directory, const char *name, struct statx *status)
{
    return statx(directory, name, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT,
                 STATX_BASIC_STATS, status);
}

static bool is_same_device(const struct statx *first, const struct statx *second)
{
    return first->stx_dev_major == second->stx_dev_major &&
           first->stx_dev_minor == second->stx_dev_minor;
}

/* Before Linux 5.8 only the device tells, and on overlayfs only that of a directory. */
static bool is_mount_point(const struct walker *walker, const struct statx *status)
{
    if ((status->stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) != 0)
        return (status->stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
    return S_ISDIR(status->stx_mode) && !is_same_device(status, &walker->top);
}

/* The permissions that reading needs, as those of other users. */
static unsigned needed_access(const struct statx *status)
{
    return S_ISDIR(status->stx_mode) ? S_IROTH | S_IXOTH : S_IROTH;
}

/* A user may be able to link or move a file that it cannot read. A save by root, followed by a
 * restore, would then give it the content. */
static bool is_foreign(const struct walker *walker, const struct statx *status)
{
    if (walker->top.stx_uid == 0 || status->stx_uid == walker->top.stx_uid) return false;
    unsigned access = status->stx_mode;
    if (status->stx_gid == walker->top.stx_gid) access >>= 3;
    return (access & needed_access(status)) != needed_access(status);
}

/* Whether the owner has denied itself access, which root need not mind. */
static bool is_locked(const struct statx *status)
{
    if ((status->stx_mode >> 6 & needed_access(status)) == needed_access(status)) return false;
    return status->stx_uid != 0 && status->stx_uid == geteuid();
}

static bool unlock(const struct walk_position *at, GError **error)
{
    if (!at->walker->walk->is_frozen)
        return error_set(error, ERROR_AGAIN, "'%s' can be read only while the child is frozen",
                         printable(at->walker->path->str).text);
    mode_t mode = (at->status.stx_mode & ALLPERMS) | needed_access(&at->status) << 6;
    if (fchmodat(at->walker->descent.directory, at->name, mode, AT_SYMLINK_NOFOLLOW) != 0)
        return fail_reading(at->walker, error);
    return true;
}

static void lock_again(const struct walk_position *at)
{
    if (!is_locked(&at->status)) return;
    if (fchmodat(at->walker->descent.directory, at->name, at->status.stx_mode & ALLPERMS,
                 AT_SYMLINK_NOFOLLOW) != 0)
        g_warning("cannot restore the mode of '%s': %s", printable(at->name).text,
                  g_strerror(errno));
}

/* The name may have come to mean something else since it was examined. */
static bool check_opened(const struct walk_position *at, int opened, GError **error)
{
    const struct walker *walker = at->walker;
    struct statx status;
    if (read_status(opened, "", &status) != 0) return fail_reading(walker, error);
    if (status.stx_ino != at->status.stx_ino || !is_same_device(&status, &at->status) ||
        (status.stx_mode & S_IFMT) != (at->status.stx_mode & S_IFMT) ||
        is_mount_point(walker, &status))
        return fail_changing(walker, error);
    if (is_foreign(walker, &status))
        return error_set(error, ERROR_FAILED,
                         "'%s' belongs to user %u, and the child's user may not read it",
                         printable(walker->path->str).text, status.stx_uid);
    return true;
}

/* Opens a file or a directory. After a success, the caller calls lock_again. */
static int open_entry(const struct walk_position *at, GError **error)
{
    if (is_locked(&at->status)) {
        if (!unlock(at, error)) return -1;
    }
    int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    if (S_ISDIR(at->status.stx_mode)) flags |= O_DIRECTORY;
    int opened = openat(at->walker->descent.directory, at->name, flags | O_NOATIME);
    if (opened < 0 && errno == EPERM)
        opened = openat(at->walker->descent.directory, at->name, flags);
    if (opened < 0) fail_reading(at->walker, error);
    else if (check_opened(at, opened, error)) return opened;
    else close(opened);
    lock_again(at);
    return -1;
}

int found_open(const struct found *found, GError **error)
{
    g_assert(found->entry.type == ENTRY_FILE);
    int file = open_entry(found->position, error);
    if (file >= 0) lock_again(found->position);
    return file;
}

bool found_read(const struct found *found, int file, uint64_t offset, uint8_t *bytes, size_t size,
                GError **error)
{
    const struct walker *walker = found->position->walker;
    if (!check_cancelled(walker, error)) return false;
    for (size_t done = 0; done < size;) {
        ssize_t count = pread(file, bytes + done, size - done, (off_t)(offset + done));
        if (count == 0) return fail_changing(walker, error);
        if (count < 0 && errno != EINTR) return fail_reading(walker, error);
        if (count > 0) done += (size_t)count;
    }
    return true;
}

/* ---------------------------------------------------------------- entries */

/* Unlike readdir, getdents64 needs no further system calls to begin. */
static bool list_names(struct walker *walker, int directory, GPtrArray *names, GError **error)
{
    g_autofree uint8_t *buffer = g_malloc(LIST_BYTES);
    for (ssize_t size; (size = getdents64(directory, buffer, LIST_BYTES)) != 0;) {
        if (size < 0) return fail_reading(walker, error);
        for (ssize_t offset = 0; offset < size;) {
            const char *name = (char *)buffer + offset + offsetof(struct dirent64, d_name);
            unsigned short length;
            memcpy(&length, buffer + offset + offsetof(struct dirent64, d_reclen), sizeof length);
            offset += length;
            if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0) continue;
            if (walker->listed_count == LIMIT_FILES_ENTRIES) return entry_fail_count(error);
            walker->listed_count++;
            g_ptr_array_add(names, g_strdup(name));
        }
    }
    g_ptr_array_sort(names, compare_strings);
    return true;
}

/* The names in the current directory that are marked, or lead to a mark. */
static void list_marked(const struct walker *walker, GPtrArray *names)
{
    size_t length = walker->path->len;
    for (GTreeNode *node = g_tree_upper_bound(walker->walk->marks, walker->path->str); node != NULL;
         node = g_tree_node_next(node)) {
        const char *path = g_tree_node_key(node);
        if (length > 0 && (strncmp(path, walker->path->str, length) != 0 || path[length] != '/'))
            return;
        const char *name = length > 0 ? path + length + 1 : path;
        g_ptr_array_add(names, g_strndup(name, strcspn(name, "/")));
    }
}

static unsigned marks_of(const struct walker *walker)
{
    if (walker->walk->marks == NULL) return MARK_TREE;
    return GPOINTER_TO_UINT(g_tree_lookup(walker->walk->marks, walker->path->str));
}

static bool is_excluded(const struct walker *walker)
{
    for (size_t i = 0; i < walker->walk->excluded_count; i++) {
        const char *pattern = walker->walk->excluded[i];
        bool has_any_depth = g_str_has_prefix(pattern, "**/");
        for (const char *path = walker->path->str; path != NULL;) {
            if (fnmatch(pattern + (has_any_depth ? 3 : 0), path, FNM_PATHNAME) == 0) return true;
            path = has_any_depth ? strchr(path, '/') : NULL;
            if (path != NULL) path++;
        }
    }
    return false;
}

/* Returns the path under which the file was found before, or NULL. */
static const char *earlier_link(struct walker *walker, const struct statx *status)
{
    if (status->stx_nlink < 2) return NULL;
    g_autofree char *key = g_strdup_printf("%u:%u:%" PRIu64, status->stx_dev_major,
                                           status->stx_dev_minor, (uint64_t)status->stx_ino);
    const char *path = g_hash_table_lookup(walker->links, key);
    if (path == NULL)
        g_hash_table_insert(walker->links, g_steal_pointer(&key), g_strdup(walker->path->str));
    return path;
}

/* Sets the type, the size and the target. The type stays ENTRY_END for what is left out. */
static bool classify(const struct walk_position *at, struct entry *entry, GError **error)
{
    if (is_mount_point(at->walker, &at->status)) return true;
    switch (at->status.stx_mode & S_IFMT) {
    case S_IFDIR: entry->type = ENTRY_DIRECTORY; break;
    case S_IFIFO: entry->type = ENTRY_FIFO; break;
    case S_IFREG:
        entry->target = g_strdup(earlier_link(at->walker, &at->status));
        entry->type = entry->target != NULL ? ENTRY_HARD_LINK : ENTRY_FILE;
        if (entry->type == ENTRY_FILE) entry->size = at->status.stx_size;
        break;
    case S_IFLNK:
        entry->type = ENTRY_SYMBOLIC_LINK;
        entry->target = g_malloc0(ENTRY_PATH_BYTES + 2);
        if (readlinkat(at->walker->descent.directory, at->name, entry->target,
                       ENTRY_PATH_BYTES + 1) >= 0)
            break;
        if (errno == EINVAL) return fail_changing(at->walker, error);
        return fail_reading(at->walker, error);
    }
    return true;
}

static bool walk_directory(struct walker *walker, unsigned marks, GError **error);

static bool descend(const struct found *found, GError **error)
{
    const struct walk_position *at = found->position;
    int directory = open_entry(at, error);
    if (directory < 0) return false;
    struct walker *walker = at->walker;
    const struct descent_step step = descent_enter(&walker->descent, directory);
    bool done = walk_directory(walker, found->marks, error);
    if (!descent_leave(&walker->descent, step)) return done && fail_reading(walker, error);
    lock_again(at);
    return done;
}

static bool visit(const struct found *found, GError **error)
{
    struct walker *walker = found->position->walker;
    if (!entry_totals_add(&walker->totals, &found->entry, found->size_bytes, LIMIT_FILES_BYTES,
                          error))
        return false;
    if (walker->walk->visit != NULL) {
        if (!walker->walk->visit(found, walker->walk->data, error)) return false;
    }
    if (found->entry.type == ENTRY_DIRECTORY) return descend(found, error);
    return true;
}

/* The status is read after the watch has begun, so that no change falls between them. Returns 0, or
 * -1 with errno. */
static int watch_entry(struct walk_position *at)
{
    const struct walker *walker = at->walker;
    struct file_watch *watch = walker->walk->watch;
    const struct statx *status = &at->status;
    if (read_status(at->walker->descent.directory, at->name, &at->status) != 0) return -1;
    if (watch == NULL || is_mount_point(walker, status)) return 0;
    /* A subvolume of btrfs repeats the inode numbers of others. */
    if (!is_same_device(status, &walker->top)) file_watch_abandon(watch);
    if (!file_watch_add(watch, at->walker->descent.directory, at->name, walker->path->str,
                        status->stx_ino, S_ISDIR(status->stx_mode)))
        return 0;
    return read_status(at->walker->descent.directory, at->name, &at->status);
}

/* Some file systems have only whole seconds if they were made with small inodes. */
static bool has_reliable_times(const struct walker *walker, const struct statx *status)
{
    uint64_t margin_ns = walker->walk->settling_ms * NS_PER_MS;
    if (status->stx_ctime.tv_nsec == 0) margin_ns += COARSEST_NS;
    return entry_time(status->stx_ctime.tv_sec, status->stx_ctime.tv_nsec) + margin_ns <
           walker->reliable_ns;
}

static bool walk_entry(struct walker *walker, const char *name, unsigned parent_marks,
                       GError **error)
{
    struct walk_position at = {.walker = walker, .name = name};
    const struct statx *status = &at.status;
    if (!check_cancelled(walker, error)) return false;
    if (is_excluded(walker)) return true;
    bool is_listed = (parent_marks & MARK_TREE) != 0;
    if (watch_entry(&at) != 0)
        return (errno == ENOENT && !is_listed) || fail_reading(walker, error);
    struct found found = {
        .entry = {.mode = status->stx_mode & ENTRY_MODE_BITS,
                  .mtime_ns = entry_time(status->stx_mtime.tv_sec, status->stx_mtime.tv_nsec),
                  .path = walker->path->str},
        .inode = status->stx_ino,
        .ctime_ns = entry_time(status->stx_ctime.tv_sec, status->stx_ctime.tv_nsec),
        .is_linked = !S_ISDIR(status->stx_mode) && status->stx_nlink > 1,
        .marks = marks_of(walker) | (parent_marks & MARK_TREE),
        .has_reliable_times = has_reliable_times(walker, status),
        .position = &at,
    };
    bool ok = classify(&at, &found.entry, error);
    found.size_bytes = MIN(found.entry.size, status->stx_blocks * 512);
    if (ok && found.entry.type != ENTRY_END) ok = visit(&found, error);
    g_free(found.entry.target);
    return ok;
}

static bool walk_directory(struct walker *walker, unsigned marks, GError **error)
{
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    if ((marks & MARK_TREE) == 0) list_marked(walker, names);
    else if (!list_names(walker, walker->descent.directory, names, error)) return false;
    size_t length = walker->path->len;
    const char *previous = "";
    EACH_POINTER (const char, name, names) {
        /* Several marks share a name, and so may a listing if it was created again meanwhile. */
        if (strcmp(name, previous) == 0) continue;
        previous = name;
        if (length > 0) g_string_append_c(walker->path, '/');
        g_string_append(walker->path, name);
        if (!walk_entry(walker, name, marks, error)) return false;
        g_string_truncate(walker->path, length);
    }
    return true;
}

/* The kernel dates a write by its coarse clock or later. */
uint64_t file_times_reliable_ns(int directory)
{
    struct statfs disk;
    struct timespec now;
    if (fstatfs(directory, &disk) != 0 || clock_gettime(CLOCK_REALTIME_COARSE, &now) != 0) return 0;
    if ((uint32_t)disk.f_type == TMPFS_MAGIC || (uint32_t)disk.f_type == RAMFS_MAGIC) return 0;
    uint64_t now_ns = entry_time(now.tv_sec, now.tv_nsec);
    return file_system_is_local(directory) ? now_ns : now_ns - MIN(now_ns, COARSEST_NS);
}

static bool walk_top(struct walker *walker, GError **error)
{
    int top = walker->descent.directory;
    if (read_status(top, "", &walker->top) != 0) return fail_reading(walker, error);
    /* It can still be listed, and would look empty. */
    if (walker->top.stx_nlink == 0)
        return error_set(error, ERROR_NOT_FOUND, "the directory has been removed");
    walker->reliable_ns = file_times_reliable_ns(top);
    return walk_directory(walker, marks_of(walker), error);
}

bool file_walk_run(int directory, const struct file_walk *walk, GError **error)
{
    g_autoptr(GHashTable) links = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    g_autoptr(GString) path = g_string_new(NULL);
    struct walker walker = {.walk = walk, .links = links, .path = path};
    /* Opened again, because a listing moves the offset. */
    autoclose int top = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (top < 0) return fail_reading(&walker, error);
    walker.descent = (struct descent){.directory = top};
    return walk_top(&walker, error);
}
