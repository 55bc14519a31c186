#include "agent/helpers/warden/kernel/escaped.h"
#include "agent/helpers/warden/kernel/process_tag.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/proc/proc.h"
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PROCESSES_MAX 16384u
#define SWEEP_PASSES 3   /* a pass can miss a process that is forked meanwhile */
#define CLEAR_PASSES 100 /* limited, because any user can keep starting processes with our tag */
#define CLEAR_POLL_MS 1000
#define TICK_MS 10 /* the unit of times in /proc */

/* From the lowest bit, a tag has the slot, the enum warden_fence, and the node's id. Slot 0 is for
 * the warden, the agent and their helpers. */
enum { FENCE_SHIFT = 16, NODE_SHIFT = 18, NODE_BITS = 44, UNTAGGED = -1 };

static uint64_t node_id;
static int own_children = -1; /* stays open, so that a lack of descriptors hides no orphan */

static struct {
    bool is_valid;
    size_t count;
    struct orphan {
        pid_t pid;
        int slot;
    } list[PROCESSES_MAX];
} orphans;

/* The result of a search. Any further processes are found when these have died. */
static pid_t found[PROCESSES_MAX];
static size_t found_count;

void escaped_open(const char *id)
{
    node_id = strtoull(id, NULL, 16) % (1ULL << NODE_BITS) + (1ULL << NODE_BITS);
    process_tag_set(node_id << NODE_SHIFT);
    own_children = proc_open_own_children();
    if (own_children < 0)
        log_warning("cannot track processes that leave their cgroup: %s", log_why(errno));
    else if (process_tag_get(getpid()) >> NODE_SHIFT != node_id)
        log_warning("cannot set RLIMIT_LOCKS: a process that leaves its cgroup may be stopped with "
                    "another child, and survives if the warden is killed");
}

uint64_t escaped_tag(const struct process *process)
{
    uint64_t fence = WARDEN_FENCE_NEVER;
    if (process->suspendable) fence = WARDEN_FENCE_UNLESS_SUSPENDED;
    else if (process->ends_with_lease) fence = WARDEN_FENCE_ALWAYS;
    return node_id << NODE_SHIFT | fence << FENCE_SHIFT | process->identity.slot;
}

static int slot_of(uint64_t tag)
{
    return tag >> NODE_SHIFT == node_id ? (uint16_t)tag : UNTAGGED;
}

/* ---- among the warden's descendants ---- */

void escaped_invalidate(void)
{
    orphans.is_valid = false;
}

static void add(pid_t pid)
{
    if (found_count < PROCESSES_MAX) found[found_count++] = pid;
}

/* A process that is older than a child cannot descend from it. */
static bool predates(pid_t pid, const struct process *process)
{
    struct process_stat stat;
    if (!proc_read_stat(pid, &stat)) return false;
    return stat.start_ticks < process->started_ms / TICK_MS;
}

static void add_if_owned(const struct process *process, struct orphan orphan)
{
    bool has_tag = orphan.slot == (int)process->identity.slot;
    if (!has_tag && (orphan.slot != UNTAGGED || predates(orphan.pid, process))) return;
    enum cgroup_place place = cgroup_place_of(process, orphan.pid);
    if (has_tag ? place != CGROUP_OF_OTHER_CHILD : place == CGROUP_OWN || place == CGROUP_OUTSIDE)
        add(orphan.pid);
}

static void record_if_orphan(pid_t pid, void *process)
{
    if (table_find_pid(pid) != NULL) return;
    struct orphan orphan = {pid, slot_of(process_tag_get(pid))};
    if (orphans.count < PROCESSES_MAX) orphans.list[orphans.count++] = orphan;
    add_if_owned(process, orphan);
}

bool escaped_may_remain(const struct process *process)
{
    found_count = 0;
    if (cgroup_is_weak() || own_children < 0) return false;
    if (orphans.is_valid) {
        for (size_t i = 0; i < orphans.count; i++)
            add_if_owned(process, orphans.list[i]);
        return found_count > 0;
    }
    orphans.count = 0;
    proc_each_listed(own_children, record_if_orphan, (void *)process);
    orphans.is_valid = orphans.count < PROCESSES_MAX;
    return found_count > 0;
}

static void add_child(pid_t pid, void *data)
{
    (void)data;
    add(pid);
}

void escaped_each(const struct process *process, void (*visit)(pid_t pid))
{
    if (cgroup_is_weak()) return;
    escaped_may_remain(process); /* puts the orphans into `found` */
    if (process->state < PROCESS_EXITED) add(process->pid);
    for (size_t i = 0; i < found_count; i++) {
        proc_each_child(found[i], add_child, NULL);
        enum cgroup_place place = cgroup_place_of(process, found[i]);
        if (place != CGROUP_OWN && place != CGROUP_OF_OTHER_CHILD) visit(found[i]);
    }
}

struct orphan_search {
    const struct process *process;
    proc_visit *visit;
};

static void visit_if_owned(pid_t pid, void *data)
{
    const struct orphan_search *search = data;
    if (table_find_pid(pid) != NULL) return;
    if (slot_of(process_tag_get(pid)) == (int)search->process->identity.slot ||
        getsid(pid) == search->process->pid)
        search->visit(pid, NULL);
}

void escaped_each_orphan(const struct process *process, proc_visit *visit)
{
    struct orphan_search search = {process, visit};
    if (own_children >= 0) proc_each_listed(own_children, visit_if_owned, &search);
}

static void kill_one(pid_t pid)
{
    kill(pid, SIGKILL);
}

void escaped_kill(const struct process *process)
{
    escaped_each(process, kill_one);
}

/* ---- among all processes ---- */

struct sweep {
    bool (*must_kill)(enum warden_fence fence, const void *data); /* NULL: all */
    const void *data;
    int last;        /* a pidfd of the last process that was killed, or -1 */
    bool has_fenced; /* one of those processes must end with the lease */
};

static void sweep_process(pid_t pid, void *data)
{
    struct sweep *sweep = data;
    uint64_t tag = process_tag_get(pid);
    if (slot_of(tag) <= 0) return;
    enum warden_fence fence = (enum warden_fence)(tag % (1U << NODE_SHIFT) >> FENCE_SHIFT);
    int pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
    if (pidfd < 0) return;
    bool is_zombie = poll(&(struct pollfd){.fd = pidfd, .events = POLLIN}, 1, 0) == 1;
    /* The pid may have been reused before it was opened. */
    bool is_target = !is_zombie && process_tag_get(pid) == tag;
    if (is_target && sweep->must_kill != NULL) is_target = sweep->must_kill(fence, sweep->data);
    bool is_killed = false;
    if (is_target) is_killed = syscall(SYS_pidfd_send_signal, pidfd, SIGKILL, NULL, 0) == 0;
    if (!is_killed) {
        close(pidfd);
        return;
    }
    if (sweep->last >= 0) close(sweep->last);
    sweep->last = pidfd;
    sweep->has_fenced |= fence != WARDEN_FENCE_NEVER;
}

/* Returns whether it has killed a process. If so, the caller closes `last`. */
static bool sweep_once(struct sweep *sweep)
{
    sweep->last = -1;
    sweep->has_fenced = false;
    proc_each_process(sweep_process, sweep);
    return sweep->last >= 0;
}

void escaped_sweep(bool (*must_kill)(enum warden_fence fence, const void *data), const void *data)
{
    struct sweep sweep = {.must_kill = must_kill, .data = data};
    for (unsigned pass = 0; pass < SWEEP_PASSES; pass++) {
        if (!sweep_once(&sweep)) break;
        close(sweep.last);
    }
}

bool escaped_clear(int interrupt, cgroup_wait_hook *on_wait)
{
    struct sweep sweep = {.must_kill = NULL};
    for (unsigned pass = 0; pass < CLEAR_PASSES; pass++) {
        if (!sweep_once(&sweep)) break;
        if (pass == 0) log_warning("killing escaped processes that a previous warden left");
        struct pollfd polled[] = {{.fd = sweep.last, .events = POLLIN},
                                  {.fd = interrupt, .events = POLLIN}};
        for (unsigned polls = 1; poll(polled, 2, CLEAR_POLL_MS) < 1; polls++)
            on_wait(sweep.has_fenced, polls);
        close(sweep.last);
        if (polled[1].revents != 0) return false;
        on_wait(false, 0);
    }
    return true;
}
