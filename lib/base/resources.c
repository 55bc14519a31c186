#include "lib/base/resources.h"
#include "lib/base/files/small_file.h"
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define PID_MAX_LIMIT (1 << 22) /* the largest pid_max of Linux */

/* The number that follows `prefix` in the file; 0 if there is none, as for "max". */
static uint64_t read_number(const char *directory, const char *name, const char *prefix)
{
    g_autofree char *path = g_build_filename(directory, name, NULL);
    g_autofree char *text = small_file_read(path, NULL);
    const char *found = text != NULL ? strstr(text, prefix) : NULL;
    return found != NULL ? g_ascii_strtoull(found + strlen(prefix), NULL, 10) : 0;
}

static void tighten(struct supply *supply, uint64_t limit, uint64_t used)
{
    uint64_t left = limit - MIN(limit, used);
    if (limit > 0 && (supply->total == 0 || left < supply->free))
        *supply = (struct supply){left, limit};
}

static void *do_nothing(void *data)
{
    return data;
}

static void measure_pids(struct supply *pids)
{
    uint64_t threads = read_number("/proc", "loadavg", "/");
    tighten(pids, read_number("/proc/sys/kernel", "pid_max", ""), threads);
    tighten(pids, read_number("/proc/sys/kernel", "threads-max", ""), threads);
    /* The kernel does not publish the count that RLIMIT_NPROC limits. Root is exempt. */
    pthread_t probe;
    int error = getuid() != 0 ? pthread_create(&probe, NULL, do_nothing, NULL) : EPERM;
    if (error == 0) pthread_join(probe, NULL);
    if (error == EAGAIN) pids->free = 0;
    g_autofree char *cgroups = small_file_read("/proc/self/cgroup", NULL);
    if (cgroups == NULL) return;
    char *v1 = strstr(cgroups, ":pids:/"), *line = v1 != NULL ? v1 : strstr(cgroups, "0::/");
    if (line == NULL) return;
    line[strcspn(line, "\n")] = '\0';
    const char *mount = v1 != NULL ? "/sys/fs/cgroup/pids" : "/sys/fs/cgroup";
    g_autofree char *path = g_strconcat(mount, strchr(line, '/'), "/", NULL);
    for (char *end; (end = strrchr(path + strlen(mount), '/')) != NULL;) {
        *end = '\0';
        tighten(pids, read_number(path, "pids.max", ""), read_number(path, "pids.current", ""));
    }
}

struct resources resources_measure(const char *data_dir)
{
    /* The mount flags need not show that a file system has shut down after an error. */
    g_autofree char *path = g_build_filename(data_dir, "lock", NULL);
    int file = open(path, O_WRONLY | O_CLOEXEC);
    struct resources resources = {.read_only = file < 0 &&
                                               (errno == EROFS || errno == EIO || errno == ENOENT)};
    /* Without a file descriptor no process can be started, and the real limit cannot be read. */
    if (file < 0 && (errno == EMFILE || errno == ENFILE))
        resources.pids = (struct supply){0, PID_MAX_LIMIT};
    if (file >= 0) close(file);
    static const char *const parts[] = {".", "logs", "data", "artifacts"};
    for (size_t i = 0; i < G_N_ELEMENTS(parts); i++) {
        g_autofree char *part = g_build_filename(data_dir, parts[i], NULL);
        struct statvfs disk;
        if (statvfs(part, &disk) != 0) continue;
        uint64_t unit = disk.f_frsize, available = disk.f_flag & ST_RDONLY ? 0 : disk.f_bavail;
        tighten(&resources.bytes, disk.f_blocks * unit,
                (disk.f_blocks - MIN(disk.f_blocks, available)) * unit);
        tighten(&resources.inodes, disk.f_files, disk.f_files - MIN(disk.f_files, disk.f_favail));
    }
    measure_pids(&resources.pids);
    return resources;
}
