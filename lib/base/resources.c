#include "lib/base/resources.h"
#include "lib/base/files/small_file.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/base/proc/proc.h"
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define PID_MAX_LIMIT (1 << 22) /* the largest pid_max of Linux */

/* The number in the file; 0 if there is none, as for "max". */
static uint64_t read_number(const char *directory, const char *name)
{
    g_autofree char *path = g_build_filename(directory, name, NULL);
    g_autofree char *text = small_file_read(path, NULL);
    return text != NULL ? g_ascii_strtoull(text, NULL, 10) : 0;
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
    uint64_t threads = proc_thread_count();
    tighten(pids, proc_sysctl("kernel/pid_max"), threads);
    tighten(pids, proc_sysctl("kernel/threads-max"), threads);
    /* The kernel does not publish the count that RLIMIT_NPROC limits. Root is exempt. */
    if (getuid() != 0) {
        pthread_t probe;
        int error = pthread_create(&probe, NULL, do_nothing, NULL);
        if (error == 0) pthread_join(probe, NULL);
        if (error == EAGAIN) pids->free = 0;
    }
    char cgroup[PATH_MAX];
    const char *mount;
    if (own_cgroup_read(0, "pids", cgroup)) mount = "/sys/fs/cgroup/pids";
    else if (own_cgroup_read(0, NULL, cgroup)) mount = "/sys/fs/cgroup";
    else return;
    g_autofree char *path = g_strconcat(mount, cgroup, "/", NULL);
    for (char *end; (end = strrchr(path + strlen(mount), '/')) != NULL;) {
        *end = '\0';
        tighten(pids, read_number(path, "pids.max"), read_number(path, "pids.current"));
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

/* The files of the memory controller, in one version of cgroups. */
struct memory_files {
    bool is_version2;
    const char *limit, *throttle, *usage;
    const char *caches[2]; /* the keys in memory.stat of what the kernel can reclaim */
};

static void tighten_memory(struct supply *memory, const char *cgroup,
                           const struct memory_files *files, uint64_t machine_bytes)
{
    uint64_t limit = read_number(cgroup, files->limit);
    uint64_t throttle = files->throttle != NULL ? read_number(cgroup, files->throttle) : 0;
    if (throttle > 0 && (limit == 0 || throttle < limit)) limit = throttle;
    if (limit == 0 || limit >= machine_bytes) return;
    uint64_t used = read_number(cgroup, files->usage);
    g_autofree char *path = g_build_filename(cgroup, "memory.stat", NULL);
    g_autofree char *text = small_file_read(path, NULL);
    for (size_t i = 0; text != NULL && i < G_N_ELEMENTS(files->caches); i++) {
        uint64_t cache = 0;
        kernel_text_value(text, files->caches[i], &cache);
        used -= MIN(used, cache);
    }
    tighten(memory, limit, used);
}

/* The hierarchy that has the memory controller, and the caller's place in it. */
struct memory_hierarchy {
    const struct memory_files *files;
    char own[PATH_MAX];
    size_t mount_size; /* 0: there is none */
};

/* Only once, because a machine may have thousands of mounts. */
static void *find_memory_hierarchy(void *data)
{
    static const struct memory_files version1 = {
        .limit = "memory.limit_in_bytes",
        .usage = "memory.usage_in_bytes",
        .caches = {"total_active_file", "total_inactive_file"}};
    static const struct memory_files version2 = {.limit = "memory.max",
                                                 .throttle = "memory.high",
                                                 .usage = "memory.current",
                                                 .caches = {"active_file", "inactive_file"},
                                                 .is_version2 = true};
    struct memory_hierarchy *found = data;
    found->mount_size = own_cgroup_find("memory", found->own);
    found->files = found->mount_size > 0 ? &version1 : &version2;
    if (found->mount_size == 0) found->mount_size = own_cgroup_find(NULL, found->own);
    return found;
}

struct supply resources_measure_memory(const char *cgroup)
{
    static GOnce once = G_ONCE_INIT;
    static struct memory_hierarchy found;
    const struct memory_hierarchy *hierarchy = g_once(&once, find_memory_hierarchy, &found);
    struct supply memory;
    if (!proc_read_memory("MemTotal:", &memory.total) ||
        !proc_read_memory("MemAvailable:", &memory.free))
        return (struct supply){0};
    if (hierarchy->mount_size == 0) return memory;
    uint64_t machine_bytes = memory.total;
    if (cgroup == NULL || !hierarchy->files->is_version2) cgroup = hierarchy->own;
    g_autofree char *path = g_strconcat(cgroup, "/", NULL);
    for (char *end; (end = strrchr(path + hierarchy->mount_size, '/')) != NULL;) {
        *end = '\0';
        tighten_memory(&memory, path, hierarchy->files, machine_bytes);
    }
    return memory;
}

/* In thousandths of a core; UINT32_MAX if the cgroup has no quota. */
static uint64_t read_cpu_quota(const char *cgroup)
{
    g_autofree char *path = g_build_filename(cgroup, "cpu.max", NULL);
    g_autofree char *text = small_file_read(path, NULL);
    uint64_t quota_us, period_us;
    if (text != NULL) {
        char *rest;
        quota_us = g_ascii_strtoull(text, &rest, 10);
        period_us = g_ascii_strtoull(rest, NULL, 10);
    } else {
        quota_us = read_number(cgroup, "cpu.cfs_quota_us");
        period_us = read_number(cgroup, "cpu.cfs_period_us");
    }
    /* Version 2 writes "max" for no quota, and version 1 writes -1. */
    if (quota_us == 0 || quota_us > UINT32_MAX || period_us == 0) return UINT32_MAX;
    return quota_us * 1000 / period_us;
}

uint32_t resources_measure_millicores(pid_t parent, const char *cgroup)
{
    cpu_set_t allowed;
    bool is_known = sched_getaffinity(parent, sizeof allowed, &allowed) == 0;
    uint64_t cores = is_known ? (uint64_t)CPU_COUNT(&allowed) : g_get_num_processors();
    uint64_t millicores = cores * 1000;
    char own[PATH_MAX];
    g_autofree char *path = NULL;
    if (own_cgroup_read(parent, "cpu", own))
        path = g_strconcat("/sys/fs/cgroup/cpu", own, "/", NULL);
    else if (cgroup != NULL) path = g_strconcat(cgroup, "/", NULL);
    else if (own_cgroup_read(parent, NULL, own))
        path = g_strconcat("/sys/fs/cgroup", own, "/", NULL);
    else return (uint32_t)millicores;
    for (char *end; (end = strrchr(path + 1, '/')) != NULL;) {
        *end = '\0';
        uint64_t quota = read_cpu_quota(path);
        millicores = MIN(millicores, quota);
    }
    return (uint32_t)MAX(millicores, 1);
}
