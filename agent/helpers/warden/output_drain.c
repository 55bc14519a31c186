#include "agent/helpers/warden/output_drain.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/warden_log.h"
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PING_MS 1000  /* how often the agent is pinged */
#define SILENT_MS 900 /* an agent that leaves a message unread this long is silent */
#define EMPTY_MS 50   /* how often pipes are emptied then */
/* The kernel gives the lowest number that is free, and a child has no more than twelve. */
#define DESCRIPTORS_MAX (16 * LIMIT_NODE_CHILDREN)

static int nowhere = -1;
static uint64_t read_ms; /* when the agent was last seen to read */
static uint64_t ping_ms; /* when it is pinged next */
static bool silent;      /* no agent is reading */
static bool loses;       /* output was discarded during this silence */
static pid_t emptier;    /* 0: not running */
static bool has_emptied; /* until then the pages of `lost` are left untouched */

/* What warden and emptier share. */
struct shared {
    _Atomic uint64_t silences; /* counts ended silences; an emptier exits when it changes */
    _Atomic uint64_t lost[LIMIT_NODE_CHILDREN + 1]; /* bytes, by slot */
};
static struct shared *shared;

bool output_open(void)
{
    nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    read_ms = ping_ms = clock_boot_ms();
    loop_wake_at(ping_ms + PING_MS);
    return nowhere >= 0 && shared != MAP_FAILED;
}

static bool may_write(const struct process *process)
{
    return process->state != PROCESS_ENDED && process->output[0] >= 0;
}

/* ---- the emptier ---- */

/* Closes all but the output pipes. A stuck emptier must not hold the lock, the sockets, or an
 * outcome pipe, whose EOF signals an exec. */
static void keep_pipes(void)
{
    static bool kept[DESCRIPTORS_MAX];
    unsigned next = 0;
    kept[nowhere] = true;
    TABLE_EACH (process) {
        for (int i = 0; i < 2 && may_write(process); i++)
            if (process->output[i] < DESCRIPTORS_MAX) kept[process->output[i]] = true;
    }
    for (unsigned i = 0; i < DESCRIPTORS_MAX; i++) {
        if (!kept[i]) continue;
        if (i > next) syscall(SYS_close_range, next, i - 1, 0);
        next = i + 1;
    }
    syscall(SYS_close_range, next, ~0U, 0);
}

/* A pipe below half of its size always has room: any two adjacent pages hold over a page of
 * data. */
static void empty_pipe(int pipe, uint64_t silence, _Atomic uint64_t *lost)
{
    int waiting = 0, size = fcntl(pipe, F_GETPIPE_SZ);
    if (size <= 0 || ioctl(pipe, FIONREAD, &waiting) != 0 || waiting < size / 2) return;
    if (atomic_load(&shared->silences) != silence) _exit(0); /* it was stuck meanwhile */
    /* Count first: after the splice the child may exit, and the warden report it, at once. */
    atomic_fetch_add(lost, (uint64_t)waiting);
    ssize_t ignored = splice(pipe, NULL, nowhere, NULL, (size_t)waiting, SPLICE_F_NONBLOCK);
    (void)ignored;
}

[[noreturn]] static void empty_pipes(pid_t warden, uint64_t silence)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != warden) _exit(0);
    keep_pipes();
    TABLE_EACH (process)
        for (int i = 0; i < 2 && may_write(process); i++)
            empty_pipe(process->output[i], silence, &shared->lost[process->identity.slot]);
    _exit(0);
}

/* ---- the warden ---- */

bool output_waits(const struct process *process)
{
    struct pollfd polled[] = {{.fd = process->output[0], .events = POLLIN},
                              {.fd = process->output[1], .events = POLLIN}};
    return poll(polled, 2, 0) > 0 && ((polled[0].revents | polled[1].revents) & POLLIN) != 0;
}

static bool any_waits(void)
{
    TABLE_EACH (process)
        if (may_write(process) && output_waits(process)) return true;
    return false;
}

/* One at a time: a second emptier would get stuck on the same pipe. */
static void start_emptier(void)
{
    pid_t warden = getpid();
    uint64_t silence = atomic_load(&shared->silences);
    if (emptier != 0 || !any_waits()) return;
    has_emptied = true;
    table_set_inherited(true);
    pid_t pid = fork();
    if (pid == 0) empty_pipes(warden, silence);
    table_set_inherited(false);
    if (pid > 0) emptier = pid; /* else it is tried again soon */
}

void output_count(struct process *process)
{
    if (!has_emptied) return;
    uint64_t lost = atomic_exchange(&shared->lost[process->identity.slot], 0);
    if (lost == 0) return;
    process->end->lost += lost;
    if (loses) return;
    loses = true;
    log_warning("discarding child output because no agent is reading it");
}

static void report_lost(void)
{
    TABLE_EACH (process) {
        output_count(process);
        if (process->end->lost > 0 && !silent) link_notify(process, UNSENT_LOST);
    }
}

bool output_on_end(pid_t pid)
{
    if (pid != emptier) return false;
    emptier = 0;
    report_lost();
    return true;
}

void output_on_tick(uint64_t now_ms)
{
    /* The last tick may be a second ago, and the unread message only a moment old. */
    if (!silent && link_read_ms() > read_ms) read_ms = link_read_ms();
    if (link_is_read()) {
        if (silent) {
            silent = false;
            atomic_fetch_add(&shared->silences, 1);
            report_lost();
        }
        read_ms = now_ms;
        if (now_ms >= ping_ms) {
            link_ping();
            ping_ms = now_ms + PING_MS;
        }
    } else if (now_ms >= read_ms + SILENT_MS) {
        if (!silent) loses = false;
        silent = true;
        start_emptier();
    }
    uint64_t next_ms = ping_ms > now_ms ? ping_ms : read_ms + SILENT_MS;
    loop_wake_at(silent ? now_ms + EMPTY_MS : next_ms);
}
