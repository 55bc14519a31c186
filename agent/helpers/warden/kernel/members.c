#include "agent/helpers/warden/kernel/members.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/escaped.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/proc.h"
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define MEMBERS_MAX 16384u /* any more get no stop signal, only the final kill */
#define DEPTH_MAX 8u       /* of cgroups that a child has made */
#define NAMED_MAX 3u

static pid_t members[MEMBERS_MAX];
static size_t count;

static void add(pid_t pid)
{
    /* A process outside our pid namespace is listed as 0. */
    if (pid > 1 && count < MEMBERS_MAX) members[count++] = pid;
}

static void add_cgroup(int directory, unsigned depth);

static bool visit_below(int at, const char *name, void *depth)
{
    int directory = openat(at, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory >= 0) add_cgroup(directory, *(const unsigned *)depth - 1);
    return true;
}

/* Takes ownership of `directory`. */
static void add_cgroup(int directory, unsigned depth)
{
    struct lines lines;
    char line[32];
    if (lines_open(&lines, directory, "cgroup.procs")) {
        while (lines_next(&lines, line, sizeof line))
            add(atoi(line));
        lines_close(&lines);
    }
    if (depth > 0) kernel_tree_each_directory(directory, visit_below, &depth);
    close(directory);
}

static void add_if_in_group(pid_t pid, void *group)
{
    if (getpgid(pid) == *(const pid_t *)group) add(pid);
}

static void find(const struct process *process, unsigned depth)
{
    count = 0;
    if (!cgroup_is_weak()) {
        int directory = cgroup_open_directory(process);
        if (directory >= 0) add_cgroup(directory, depth);
        escaped_each(process, add);
        return;
    }
    pid_t group = process->pid;
    proc_each_process(add_if_in_group, &group);
}

void members_signal(const struct process *process, int number)
{
    find(process, DEPTH_MAX);
    for (size_t i = 0; i < count; i++)
        if (members[i] != process->pid) kill(members[i], number);
}

unsigned members_name(const struct process *process, char *text, size_t size)
{
    unsigned others = 0;
    size_t used = 0;
    text[0] = '\0';
    find(process, 0);
    for (size_t i = 0; i < count; i++) {
        char name[PROC_NAME_SIZE];
        if (members[i] == process->pid) continue;
        others++;
        if (others > NAMED_MAX) continue;
        proc_read_name(members[i], name);
        int more = snprintf(text + used, size - used, "%s%s (pid %d)", used > 0 ? ", " : "", name,
                            members[i]);
        if (more > 0) used = used + (size_t)more < size ? used + (size_t)more : size - 1;
    }
    if (others > NAMED_MAX) snprintf(text + used, size - used, " and %u more", others - NAMED_MAX);
    return others;
}
