#include "agent/isolation/system_root.h"
#include "agent/isolation/mount_tree.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/model/spec/sandbox_paths.h"
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NEW_ROOT "/new"
#define PLAIN (MS_NOSUID | MS_NOEXEC | MS_NODEV)

static const struct kernel_mount {
    const char *path, *type;
    unsigned long flags;
    const char *options;
} kernel_mounts[] = {
    /* Each child has a user of its own, so it sees only its own processes. */
    {"/proc", "proc", PLAIN, "hidepid=invisible"},
    {"/sys", "sysfs", PLAIN | MS_RDONLY, NULL},
};

/* One of sandbox_system_paths, as the node has it. */
struct entry {
    const char *path;
    char *link; /* its target if it is a link to another of them, as /bin usually is; else NULL */
    int tree;   /* otherwise a copy of it */
};

static void entry_clear(void *data)
{
    struct entry *entry = data;
    g_free(entry->link);
    close_if_open(&entry->tree);
}

/* ---------------------------------------------------------------- making it */

static bool collect(GArray *entries, const char *path)
{
    g_autofree char *real = realpath(path, NULL);
    if (real == NULL) return errno == ENOENT;
    struct entry entry = {.path = path, .tree = -1};
    if (!g_str_equal(real, path) && sandbox_path_is_system(real)) entry.link = g_strdup(real + 1);
    else entry.tree = mount_tree_copy(mount_open_exactly(real), MOUNT_ATTR_RDONLY);
    if (entry.link == NULL && entry.tree < 0) return false;
    g_array_append_val(entries, entry);
    return true;
}

/* Makes the working directory, which is a mount point, the root. */
static bool switch_root(void)
{
    if (mount(".", "/", NULL, MS_MOVE, NULL) != 0) return false;
    return chroot(".") == 0 && chdir("/") == 0;
}

/* Any directory will do as the first mount point, and every node has /dev. */
static bool enter_empty_root(void)
{
    if (unshare(CLONE_NEWNS) != 0) return false;
    autoclose int own = open("/proc/thread-self/ns/mnt", O_RDONLY | O_CLOEXEC);
    /* This leads out of a chroot, in which pivot_root would fail. */
    if (own < 0 || setns(own, CLONE_NEWNS) != 0) return false;
    if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) return false;
    if (mount("tmpfs", "/dev", "tmpfs", PLAIN, "mode=0755") != 0 || chdir("/dev") != 0)
        return false;
    /* In a container, the kernel allows these only while the container's own are still mounted. */
    EACH_IN (const struct kernel_mount, each, kernel_mounts, G_N_ELEMENTS(kernel_mounts)) {
        if (mkdir(each->path + 1, 0755) != 0) return false;
        if (mount(each->type, each->path + 1, each->type, each->flags, each->options) != 0)
            return false;
    }
    /* The initial RAM file system cannot be unmounted, but only covered. */
    if (syscall(SYS_pivot_root, ".", ".") != 0) return errno == EINVAL && switch_root();
    return umount2(".", MNT_DETACH) == 0 && chdir("/") == 0;
}

bool system_root_make(void)
{
    g_autoptr(GArray) entries = g_array_new(FALSE, FALSE, sizeof(struct entry));
    g_array_set_clear_func(entries, entry_clear);
    for (const char *const *path = sandbox_system_paths; *path != NULL; path++)
        if (!collect(entries, *path)) return false;
    if (!enter_empty_root()) return false;
    EACH_ELEMENT (const struct entry, entry, entries) {
        bool is_added = entry->link != NULL ? symlink(entry->link, entry->path) == 0
                                            : mount_tree_attach(entry->tree, entry->path);
        if (!is_added) return false;
    }
    return mkdir(NEW_ROOT, 0755) == 0;
}

/* ---------------------------------------------------------------- a child's own root */

/* The working directory is the new root. */
static bool transfer(const char *path)
{
    struct stat status;
    if (lstat(path, &status) != 0) return errno == ENOENT;
    if (S_ISLNK(status.st_mode)) {
        g_autofree char *target = g_file_read_link(path, NULL);
        return target != NULL && symlink(target, path + 1) == 0;
    }
    int result = S_ISDIR(status.st_mode) ? mkdir(path + 1, 0755) : mknod(path + 1, S_IFREG, 0);
    return result == 0 && move_mount(AT_FDCWD, path, AT_FDCWD, path + 1, 0) == 0;
}

bool system_root_adopt(const char *options)
{
    if (mount("tmpfs", NEW_ROOT, "tmpfs", MS_NOSUID | MS_NODEV, options) != 0) return false;
    if (chdir(NEW_ROOT) != 0 || mkdir("dev", 0755) != 0) return false;
    for (const char *const *path = sandbox_system_paths; *path != NULL; path++)
        if (!transfer(*path)) return false;
    EACH_IN (const struct kernel_mount, each, kernel_mounts, G_N_ELEMENTS(kernel_mounts))
        if (!transfer(each->path)) return false;
    return switch_root();
}
