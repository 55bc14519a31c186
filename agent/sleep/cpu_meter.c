#include "agent/sleep/cpu_meter.h"
#include "agent/checks/check_command.h"
#include "agent/helpers/warden/kernel/process_tag.h"
#include "agent/launch/decide/runner_program.h"
#include "lib/base/each.h"
#include "lib/base/proc/proc.h"
#include <fcntl.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define TEXT_SIZE 1024
#define THREADS_MAX 1024 /* that one reading examines; a worker controls their number */

static bool read_file(const char *cgroup, const char *name, char text[static TEXT_SIZE])
{
    g_autofree char *path = g_build_filename(cgroup, name, NULL);
    return kernel_file_read(AT_FDCWD, path, text, TEXT_SIZE);
}

/* Of all its threads. 0 if it has gone. */
static uint64_t read_process_us(pid_t pid)
{
    clockid_t clock;
    struct timespec time;
    if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &time) != 0) return 0;
    return (uint64_t)time.tv_sec * G_USEC_PER_SEC + (uint64_t)time.tv_nsec / 1000;
}

/* A runner that has nothing left to do executes the program in its own place. A program that takes
 * this name only hides its own work. */
static bool is_runner(pid_t pid)
{
    char name[PROC_NAME_SIZE];
    proc_read_name(pid, name);
    return strcmp(name, RUNNER_PROGRAM) == 0;
}

/* ---------------------------------------------------------------- the waits of threads */

struct thread_waits {
    unsigned threads;
    uint64_t sum_us;
};

static void add_thread(pid_t thread, void *data)
{
    struct thread_waits *waits = data;
    char text[TEXT_SIZE];
    waits->threads += 1;
    if (waits->threads > THREADS_MAX || !proc_read(thread, "schedstat", text, sizeof text)) return;
    const char *second = strchr(text, ' ');
    if (second != NULL) waits->sum_us += g_ascii_strtoull(second, NULL, 10) / 1000;
}

/* Threads that wait together are counted several times, which errs towards staying awake. */
static uint64_t sum_waits_us(const GArray *pids)
{
    struct thread_waits waits = {};
    EACH_ELEMENT (const pid_t, pid, pids)
        if (waits.threads < THREADS_MAX) proc_each_thread(*pid, add_thread, &waits);
    return waits.sum_us;
}

/* ---------------------------------------------------------------- with a cgroup */

static bool read_usage_us(const char *cgroup, const char *file, uint64_t *usage_us)
{
    char text[TEXT_SIZE];
    return read_file(cgroup, file, text) && kernel_text_value(text, "usage_usec", usage_us);
}

/* The first line is "some … total=N": the time in which any of its threads has waited. The file is
 * missing or unreadable if the kernel's pressure information is turned off. */
static bool read_pressure_us(const char *cgroup, uint64_t *waited_us)
{
    char text[TEXT_SIZE];
    const char *total = read_file(cgroup, "cpu.pressure", text) ? strstr(text, "total=") : NULL;
    if (total != NULL) *waited_us = g_ascii_strtoull(total + strlen("total="), NULL, 10);
    return total != NULL;
}

static bool read_cgroup(const struct process_owner *owner, struct cpu_time *time)
{
    g_autofree char *cgroup = process_owner_cgroup(owner);
    uint64_t check_us = 0, busy_check_us = 0;
    if (!read_usage_us(cgroup, "cpu.stat", &time->ran_us)) return false;
    read_usage_us(cgroup, CHECK_CGROUP "/cpu.stat", &check_us);
    read_usage_us(cgroup, BUSY_CHECK_CGROUP "/cpu.stat", &busy_check_us);
    uint64_t own_us = check_us + busy_check_us;
    if (is_runner(owner->pid)) own_us += read_process_us(owner->pid);
    time->ran_us -= MIN(time->ran_us, own_us);
    if (read_pressure_us(cgroup, &time->waited_us)) return true;
    g_autoptr(GArray) pids = process_owner_pids(owner);
    time->waited_us = sum_waits_us(pids);
    return true;
}

/* ---------------------------------------------------------------- without a cgroup */

static void add_pid(pid_t pid, void *data)
{
    GArray *pids = data;
    if (pids->len < THREADS_MAX) g_array_append_val(pids, pid);
}

/* The warden adopts a detached process, which still has the tag. Checks have it too, but they
 * descend from the agent. Returns the pids, for g_array_unref. */
static GArray *find_processes(pid_t main)
{
    GArray *pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    g_autoptr(GArray) siblings = g_array_new(FALSE, FALSE, sizeof(pid_t));
    uint64_t tag = process_tag_get(main);
    g_array_append_val(pids, main);
    if (tag != 0) proc_each_child(proc_parent(main), add_pid, siblings);
    EACH_ELEMENT (const pid_t, sibling, siblings)
        if (*sibling != main && process_tag_get(*sibling) == tag) add_pid(*sibling, pids);
    for (guint i = 0; i < pids->len; i++)
        proc_each_child(g_array_index(pids, pid_t, i), add_pid, pids);
    return pids;
}

static void read_processes(pid_t main, struct cpu_time *time)
{
    uint64_t tick_us = G_USEC_PER_SEC / (uint64_t)sysconf(_SC_CLK_TCK);
    g_autoptr(GArray) pids = find_processes(main);
    EACH_ELEMENT (const pid_t, pid, pids) {
        struct process_stat stat;
        if (proc_read_stat(*pid, &stat)) time->ran_us += stat.reaped_ticks * tick_us;
        if (*pid != main || !is_runner(main)) time->ran_us += read_process_us(*pid);
    }
    time->waited_us = sum_waits_us(pids);
}

bool cpu_meter_read(const struct process_owner *owner, struct cpu_time *time)
{
    *time = (struct cpu_time){.at_us = (uint64_t)g_get_monotonic_time()};
    if (owner->pid <= 0) return false;
    if (owner->cgroup != NULL) return read_cgroup(owner, time);
    read_processes(owner->pid, time);
    return true;
}
