#include "agent/helpers/warden/kernel/limits.h"
#include "agent/helpers/warden/files.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/node_memory.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/model/file_name.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define BASE_SIZE 512 /* of the path of a directory of v1 */
#define PLACE_SIZE (BASE_SIZE + FILE_NAME_SIZE + 64)
#define CPU_PERIOD_US 100000u

/* A v1 controller is usable if we may write this file. */
static const char *const proofs[WARDEN_RESOURCES] = {[WARDEN_MEMORY] = "memory.limit_in_bytes",
                                                     [WARDEN_CPU] = "cpu.cfs_quota_us",
                                                     [WARDEN_PIDS] = "cgroup.procs"};

static bool has_cgroup2[WARDEN_RESOURCES];
static char bases[WARDEN_RESOURCES][BASE_SIZE]; /* of v1; "": there is none */

static bool write_number(int at, const char *path, uint64_t number)
{
    char text[32];
    snprintf(text, sizeof text, "%llu", (unsigned long long)number);
    return kernel_file_write(at, path, text);
}

static void remove_cgroup1(const char *path)
{
    if (!kernel_tree_remove(AT_FDCWD, path))
        log_warning("cannot remove %s: %s", path, log_why(errno));
}

/* ---- what there is */

static void open_cgroup1(enum warden_resource resource, const char *id)
{
    char proof[PLACE_SIZE];
    char *base = bases[resource];
    if (!cgroup_find_base(warden_resource_name(resource), id, base, BASE_SIZE)) return;
    remove_cgroup1(base);
    if (mkdir(base, 0755) != 0 && errno != EEXIST) {
        log_info("cgroup %s limits are not available: cannot create %s: %s",
                 warden_resource_name(resource), base, log_why(errno));
        goto none;
    }
    snprintf(proof, sizeof proof, "%s/%s", base, proofs[resource]);
    if (access(proof, W_OK) == 0) return;
    log_info("cgroup %s limits are not available: cannot write %s: %s",
             warden_resource_name(resource), proof, log_why(errno));
    rmdir(base);
none:
    base[0] = '\0';
}

/* Removes a former warden's directory, which may be below another cgroup. */
static void clear_former(const char *controller)
{
    char former[BASE_SIZE];
    files_load_path(controller, former, sizeof former);
    if (former[0] != '\0') remove_cgroup1(former);
}

/* The children then run out of memory within their own cgroup. Otherwise the whole machine would
 * thrash first, for long enough that the agent loses the lease. */
static void reserve_memory(void)
{
    char path[WARDEN_CGROUP_SIZE + 16];
    uint64_t bytes = has_cgroup2[WARDEN_MEMORY] ? node_memory_for_children() : 0;
    snprintf(path, sizeof path, "%s/memory.max", cgroup_path());
    if (bytes == 0)
        log_info("no memory is reserved for the system: the cgroup v2 memory controller is not "
                 "available");
    else if (!write_number(AT_FDCWD, path, bytes))
        log_warning("no memory is reserved for the system: cannot write %s: %s", path,
                    log_why(errno));
    else
        log_info("the total memory of all children is limited to %llu MiB",
                 (unsigned long long)bytes >> 20);
}

void limits_open(const char *id)
{
    for (int i = 0; i < WARDEN_RESOURCES; i++) {
        clear_former(warden_resource_name(i));
        has_cgroup2[i] = cgroup_enable(warden_resource_name(i));
        if (!has_cgroup2[i]) open_cgroup1((enum warden_resource)i, id);
        if (!files_store_path(warden_resource_name(i), bases[i]))
            log_warning("cannot write the path of the %s cgroup: %s", warden_resource_name(i),
                        log_why(errno));
    }
    reserve_memory();
}

void limits_close(void)
{
    for (int i = 0; i < WARDEN_RESOURCES; i++) {
        if (bases[i][0] != '\0') remove_cgroup1(bases[i]);
        bases[i][0] = '\0';
        files_store_path(warden_resource_name(i), "");
    }
}

/* ---- a child's */

static void place_of(char place[static PLACE_SIZE], enum warden_resource resource,
                     const struct warden_identity *identity, const char *file)
{
    /* The precision is for gcc 16, which takes the size of all bases for that of one. */
    snprintf(place, PLACE_SIZE, "%.*s/%s.%llu.%u%s", BASE_SIZE - 1, bases[resource],
             file_name_of(identity->name).text, (unsigned long long)identity->epoch,
             identity->incarnation, file);
}

enum warden_force limits_mechanism(enum warden_resource resource)
{
    if (has_cgroup2[resource]) return WARDEN_CGROUP2;
    return bases[resource][0] != '\0' ? WARDEN_CGROUP1 : WARDEN_NO_FORCE;
}

static bool set_cgroup2(enum warden_resource resource, uint64_t limit, int cgroup)
{
    char text[64];
    switch (resource) {
    case WARDEN_MEMORY:
        if (!write_number(cgroup, "memory.max", limit)) return false;
        kernel_file_write(cgroup, "memory.swap.max", "0"); /* missing if the kernel has no swap */
        return true;
    case WARDEN_CPU:
        snprintf(text, sizeof text, "%llu %u", (unsigned long long)limit * (CPU_PERIOD_US / 1000),
                 CPU_PERIOD_US);
        return kernel_file_write(cgroup, "cpu.max", text);
    case WARDEN_PIDS: return write_number(cgroup, "pids.max", limit);
    case WARDEN_RESOURCES: break;
    }
    return false;
}

static bool set_cgroup1(enum warden_resource resource, uint64_t limit,
                        const struct warden_identity *identity)
{
    char place[PLACE_SIZE];
    place_of(place, resource, identity, "");
    if (!kernel_tree_make_fresh(AT_FDCWD, place)) return false;
    switch (resource) {
    case WARDEN_MEMORY:
        place_of(place, resource, identity, "/memory.limit_in_bytes");
        if (!write_number(AT_FDCWD, place, limit)) return false;
        place_of(place, resource, identity, "/memory.memsw.limit_in_bytes");
        write_number(AT_FDCWD, place, limit); /* allow no swap, if swap is accounted */
        return true;
    case WARDEN_CPU:
        place_of(place, resource, identity, "/cpu.cfs_period_us");
        if (!write_number(AT_FDCWD, place, CPU_PERIOD_US)) return false;
        place_of(place, resource, identity, "/cpu.cfs_quota_us");
        return write_number(AT_FDCWD, place, limit * (CPU_PERIOD_US / 1000));
    case WARDEN_PIDS:
        place_of(place, resource, identity, "/pids.max");
        return write_number(AT_FDCWD, place, limit);
    case WARDEN_RESOURCES: break;
    }
    return false;
}

bool limits_prepare(struct process *process, const struct warden_start *start, int cgroup)
{
    for (int i = 0; i < WARDEN_RESOURCES; i++) {
        enum warden_resource resource = (enum warden_resource)i;
        enum warden_force force =
            start->limits[i] != 0 ? limits_mechanism(resource) : WARDEN_UNLIMITED;
        process->limits[i] = (uint8_t)force;
        bool done = true;
        if (force == WARDEN_CGROUP2) done = set_cgroup2(resource, start->limits[i], cgroup);
        if (force == WARDEN_CGROUP1)
            done = set_cgroup1(resource, start->limits[i], &start->identity);
        if (done) continue;
        int cause = errno;
        limits_remove(process);
        errno = cause;
        return false;
    }
    return true;
}

bool limits_enter(const struct warden_start *start, const uint8_t limits[WARDEN_RESOURCES])
{
    for (int i = 0; i < WARDEN_RESOURCES; i++) {
        if (limits[i] != WARDEN_CGROUP1) continue;
        char place[PLACE_SIZE];
        place_of(place, (enum warden_resource)i, &start->identity, "/cgroup.procs");
        if (!kernel_file_write(AT_FDCWD, place, "0")) return false;
    }
    return true;
}

void limits_remove(struct process *process)
{
    char place[PLACE_SIZE];
    for (int i = 0; i < WARDEN_RESOURCES; i++) {
        if (process->limits[i] != WARDEN_CGROUP1) continue;
        place_of(place, (enum warden_resource)i, &process->identity, "");
        remove_cgroup1(place);
    }
}

/* ---- out of memory */

struct oom_kills limits_count_oom_kills(const struct process *process)
{
    char text[1024], place[PLACE_SIZE];
    if (has_cgroup2[WARDEN_MEMORY] && cgroup_read(process, "/memory.events", text, sizeof text))
        return oom_kills_parse_cgroup2(text);
    /* In v1, only a child with a limit has a memory cgroup, and so a count, of its own. */
    if (process->limits[WARDEN_MEMORY] != WARDEN_CGROUP1) return (struct oom_kills){0};
    place_of(place, WARDEN_MEMORY, &process->identity, "");
    return oom_kills_read_cgroup1(place);
}
