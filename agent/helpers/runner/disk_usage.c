#include "agent/helpers/runner/disk_usage.h"
#include "lib/base/each.h"
#include "lib/base/proc/proc.h"
#include "lib/model/limits.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/kcmp.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ENTRIES_PER_STEP 256
/* Enough for every path that can be saved. Each level holds a descriptor. */
#define DEPTH_MAX (LIMIT_PATH_BYTES / 2 + 2)
#define DESCRIPTORS_MAX 2000000
#define BLOCK_BYTES 512

struct disk_walk {
    const GArray *roots;
    guint next_root;
    GPtrArray *open;     /* DIR, the deepest last */
    GHashTable *counted; /* the inodes (gint64) of files that may be found twice */
    GArray *processes;
    uint64_t entries_max;
    unsigned descriptors; /* that have been examined */
    pid_t scanned_thread; /* whose descriptors were examined last */
    struct disk_usage usage;
    uint64_t entries; /* UINT64_MAX if the files cannot be measured */
};

struct disk_walk *disk_walk_new(const GArray *roots, uint64_t entries_max, GArray *processes)
{
    struct disk_walk walk = {.roots = roots,
                             .open = g_ptr_array_new(),
                             .counted =
                                 g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL),
                             .entries_max = entries_max,
                             .processes = processes};
    return g_memdup2(&walk, sizeof walk);
}

static void count(struct disk_walk *walk, const struct stat *status)
{
    uint64_t bytes = (uint64_t)status->st_blocks * BLOCK_BYTES;
    gint64 inode = (gint64)status->st_ino;
    if (S_ISREG(status->st_mode) && status->st_nlink != 1) {
        if (!g_hash_table_add(walk->counted, g_memdup2(&inode, sizeof inode))) bytes = 0;
    }
    walk->usage.bytes += MAX(bytes, DISK_ENTRY_BYTES);
    walk->usage.largest_file_bytes = MAX(walk->usage.largest_file_bytes, bytes);
}

/* Returns NULL if the directory cannot be opened. */
static DIR *open_directory(int parent, const char *name)
{
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;
    if (fd >= 0 && directory == NULL) close(fd);
    return directory;
}

static void descend(struct disk_walk *walk, int parent, const char *name)
{
    if (walk->open->len == DEPTH_MAX) {
        walk->entries = UINT64_MAX;
        return;
    }
    DIR *directory = open_directory(parent, name);
    if (directory != NULL) g_ptr_array_add(walk->open, directory);
    else if (errno == EMFILE) walk->entries = UINT64_MAX;
}

static void ascend(struct disk_walk *walk)
{
    closedir(g_ptr_array_steal_index(walk->open, walk->open->len - 1));
}

/* Returns false at the end. */
static bool advance(struct disk_walk *walk)
{
    if (walk->entries > walk->entries_max) return false;
    if (walk->open->len == 0) {
        if (walk->next_root == walk->roots->len) return false;
        descend(walk, g_array_index(walk->roots, int, walk->next_root++), ".");
        return true;
    }
    DIR *directory = walk->open->pdata[walk->open->len - 1];
    const struct dirent *entry = readdir(directory);
    struct stat status;
    if (entry == NULL) {
        ascend(walk);
        return true;
    }
    if (g_str_equal(entry->d_name, ".") || g_str_equal(entry->d_name, "..")) return true;
    if (fstatat(dirfd(directory), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0) return true;
    walk->entries += 1;
    count(walk, &status);
    if (S_ISDIR(status.st_mode)) descend(walk, dirfd(directory), entry->d_name);
    return true;
}

static bool is_on_a_root_device(const struct disk_walk *walk, dev_t device)
{
    struct stat status;
    EACH_ELEMENT (const int, root, walk->roots)
        if (fstat(*root, &status) == 0 && status.st_dev == device) return true;
    return false;
}

/* `list` is "fd" or "map_files". */
static void count_deleted_files(struct disk_walk *walk, pid_t pid, const char *list)
{
    g_autofree char *path = g_strdup_printf("/proc/%d/%s", pid, list);
    DIR *directory = open_directory(AT_FDCWD, path);
    if (directory == NULL) return;
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        if (++walk->descriptors > DESCRIPTORS_MAX) {
            walk->entries = UINT64_MAX;
            break;
        }
        struct stat status;
        if (fstatat(dirfd(directory), entry->d_name, &status, 0) == 0 && S_ISREG(status.st_mode) &&
            status.st_nlink == 0 && is_on_a_root_device(walk, status.st_dev))
            count(walk, &status);
    }
    closedir(directory);
}

/* A thread can have descriptors of its own. */
static void count_deleted_files_of_thread(pid_t thread, void *data)
{
    struct disk_walk *walk = data;
    if (syscall(SYS_kcmp, walk->scanned_thread, thread, KCMP_FILES, 0, 0) == 0) return;
    walk->scanned_thread = thread;
    count_deleted_files(walk, thread, "fd");
    count_deleted_files(walk, thread, "map_files");
}

bool disk_walk_step(struct disk_walk *walk, struct disk_usage *usage)
{
    bool has_more = true;
    for (unsigned i = 0; has_more && i < ENTRIES_PER_STEP; i++)
        has_more = advance(walk);
    if (has_more) return false;
    EACH_ELEMENT (const pid_t, pid, walk->processes)
        proc_each_thread(*pid, count_deleted_files_of_thread, walk);
    *usage = walk->usage;
    if (walk->entries > walk->entries_max) usage->bytes = UINT64_MAX;
    return true;
}

void disk_walk_free(struct disk_walk *walk)
{
    while (walk->open->len > 0)
        ascend(walk);
    g_ptr_array_unref(walk->open);
    g_hash_table_unref(walk->counted);
    g_array_unref(walk->processes);
    g_free(walk);
}
