#include "agent/helpers/warden/guardian.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/escaped.h"
#include "agent/helpers/warden/kernel/memory_lock.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/process_table.h"
#include "agent/helpers/warden/warden_log.h"
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#define NAME "brood-guardian"
#define LIVED_MS 1000 /* the minimum time between two starts */
/* Number and interval of the pings to a warden whose lease has ended. */
#define PINGS_MAX 5
#define PING_MS 1000

static struct {
    char **arguments;
    pid_t pid; /* 0: not running */
    uint64_t started_ms, restart_ms;
} guardian = {.restart_ms = NEVER_MS};

/* A page that warden and guardian share. */
struct shared {
    _Atomic uint64_t deadline_ms;
    _Atomic bool fence_suspended;
    _Atomic uint64_t turn_ms; /* when the warden has run last */
};
static struct shared *shared;
static int poke = -1; /* wakes a guardian that waits for no deadline, or a later one */

/* Overwrites argv, which is contiguous in memory, to change what ps shows. */
static void set_process_title(void)
{
    prctl(PR_SET_NAME, NAME);
    char **last = guardian.arguments;
    while (last[1] != NULL)
        last++;
    size_t size = (size_t)(*last + strlen(*last) - guardian.arguments[0]);
    memset(guardian.arguments[0], 0, size);
    memcpy(guardian.arguments[0], NAME, size < strlen(NAME) ? size : strlen(NAME));
}

enum kept { KEPT_WARDEN, KEPT_KILL, KEPT_BASE, KEPT_POKE, KEPT_TIMER, KEPT };

/* Closes all but stderr and these, which are renumbered from 3. That releases our copy of the lock,
 * which the next warden needs. */
static void keep_only(int descriptors[static KEPT])
{
    for (int i = 0; i < KEPT; i++)
        descriptors[i] = fcntl(descriptors[i], F_DUPFD_CLOEXEC, STDERR_FILENO + 1 + KEPT);
    for (int i = 0; i < KEPT; i++) {
        int place = STDERR_FILENO + 1 + i;
        if (descriptors[i] >= 0) descriptors[i] = dup3(descriptors[i], place, O_CLOEXEC);
        else close(place);
    }
    syscall(SYS_close_range, 0, STDOUT_FILENO, 0);
    syscall(SYS_close_range, STDERR_FILENO + 1 + KEPT, ~0U, 0);
}

/* Tests whether a warden that has let a lease end is running at all. */
struct liveness {
    uint64_t since_ms; /* 0: there is none */
    unsigned pings;
};

/* Pings the warden with a harmless signal, and kills it after several unanswered pings. A timeout
 * would also fire after a suspend. */
static void ping_warden(int warden, struct liveness *liveness)
{
    if (liveness->since_ms == 0) return;
    if (atomic_load(&shared->turn_ms) >= liveness->since_ms) {
        liveness->since_ms = 0;
        return;
    }
    if (liveness->pings++ < PINGS_MAX) {
        syscall(SYS_pidfd_send_signal, warden, SIGCHLD, NULL, 0);
        return;
    }
    log_warning(
        "guardian: the warden is not responding; killing it so that the agent can replace it");
    syscall(SYS_pidfd_send_signal, warden, SIGKILL, NULL, 0);
}

/* A warden that has received a new lease is running, and may have started new processes. */
static bool is_overdue(enum warden_fence policy, const void *data)
{
    (void)data;
    return clock_boot_ms() >= atomic_load(&shared->deadline_ms) &&
           (policy == WARDEN_FENCE_ALWAYS ||
            (policy == WARDEN_FENCE_UNLESS_SUSPENDED && !atomic_load(&shared->fence_suspended)));
}

/* The next warden uses the same tags, but removes our base before it starts anything. */
static bool has_no_successor(enum warden_fence policy, const void *base)
{
    (void)policy;
    return faccessat(*(const int *)base, "cgroup.kill", F_OK, 0) == 0;
}

/* A cgroup that is made during the search needs no kill: its process refuses to execute the program
 * after the lease (spawn_run). */
static void fence(const int descriptors[static KEPT])
{
    bool suspended = atomic_load(&shared->fence_suspended);
    bool late = cgroup_has_fenced(descriptors[KEPT_BASE], ".", suspended);
    bool has_killed_all = false;
    if (!cgroup_kill_fenced(descriptors[KEPT_BASE], suspended))
        has_killed_all = write(descriptors[KEPT_KILL], "1", 1) == 1;
    if (has_killed_all)
        log_error("guardian: killed all children, because the children that must be fenced could "
                  "not be killed separately");
    else if (late)
        log_warning("guardian: killed the remaining processes that had to be fenced, because the "
                    "warden did not fence in time");
    escaped_sweep(is_overdue, NULL);
}

/* Fences on behalf of a warden that is paused or blocked. */
static void on_deadline(const int descriptors[static KEPT], uint64_t *handled_ms,
                        struct liveness *liveness)
{
    uint64_t deadline_ms = atomic_load(&shared->deadline_ms);
    struct itimerspec when = {.it_value = {.tv_sec = 0}};
    if (deadline_ms != NEVER_MS && deadline_ms != *handled_ms) {
        if (clock_boot_ms() >= deadline_ms) {
            *handled_ms = deadline_ms;
            fence(descriptors);
            /* Even with nothing to fence, the warden may be paused while its agent renews the
             * lease. Find out. */
            *liveness = (struct liveness){.since_ms = clock_boot_ms()};
        } else {
            when.it_value.tv_sec = (time_t)(deadline_ms / 1000);
            when.it_value.tv_nsec = (long)(deadline_ms % 1000) * 1000000 + 1;
        }
    }
    timerfd_settime(descriptors[KEPT_TIMER], TFD_TIMER_ABSTIME, &when, NULL);
}

/* Returns when the warden has exited. */
static void watch_warden(const int descriptors[static KEPT])
{
    uint64_t handled_ms = 0, ignored;
    struct liveness liveness = {.since_ms = 0};
    struct pollfd polled[] = {{.fd = descriptors[KEPT_WARDEN], .events = POLLIN},
                              {.fd = descriptors[KEPT_POKE], .events = POLLIN},
                              {.fd = descriptors[KEPT_TIMER], .events = POLLIN}};
    for (;;) {
        on_deadline(descriptors, &handled_ms, &liveness);
        int ready = poll(polled, 3, liveness.since_ms != 0 ? PING_MS : -1);
        if (ready == 0) ping_warden(descriptors[KEPT_WARDEN], &liveness);
        if (ready < 1) continue;
        if (polled[0].revents != 0) return;
        for (size_t i = 1; i < 3; i++) {
            if (polled[i].revents == 0) continue;
            ssize_t size = read(polled[i].fd, &ignored, sizeof ignored);
            (void)size; /* only a wake-up: the data is in the shared page */
        }
    }
}

/* All signals are blocked, as in the warden; only a SIGKILL ends it before its time. */
[[noreturn]] static void guard(pid_t warden)
{
    setsid();
    set_process_title();
    int descriptors[KEPT] = {
        [KEPT_WARDEN] = (int)syscall(SYS_pidfd_open, warden, 0),
        [KEPT_KILL] = cgroup_open_kill(),
        [KEPT_BASE] = cgroup_open_base(),
        [KEPT_POKE] = poke,
        [KEPT_TIMER] = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK),
    };
    bool gone = descriptors[KEPT_WARDEN] < 0 && errno == ESRCH;
    for (int i = gone ? KEPT_KILL : 0; i <= KEPT_TIMER; i++) {
        if (descriptors[i] >= 0) continue;
        log_error("cannot set up the guardian: %s", log_why(errno));
        _exit(1);
    }
    /* If we were reparented, the pidfd may be of another process that reuses the pid. */
    gone = gone || getppid() != warden;
    keep_only(descriptors);
    log_open();
    memory_lock();
    if (!gone) watch_warden(descriptors);
    /* ENODEV means that nothing is left: the warden left cleanly, or its successor has cleaned
     * up. */
    if (write(descriptors[KEPT_KILL], "1", 1) == 1)
        log_error("warden %d has died; killed its children and all their processes", warden);
    else if (errno != ENODEV)
        log_warning("cannot kill the children of warden %d: %s", warden, log_why(errno));
    escaped_sweep(has_no_successor, &descriptors[KEPT_BASE]);
    _exit(0);
}

static void start(void)
{
    pid_t warden = getpid();
    guardian.restart_ms = NEVER_MS;
    guardian.started_ms = clock_boot_ms();
    pid_t pid = _Fork(); /* see agent_process_start */
    if (pid == 0) guard(warden);
    if (pid > 0) {
        guardian.pid = pid;
        return;
    }
    log_warning("cannot start the guardian: %s", log_why(errno));
    guardian.restart_ms = guardian.started_ms + LIVED_MS;
    loop_wake_at(guardian.restart_ms);
}

void guardian_open(char **arguments)
{
    guardian.arguments = arguments;
    if (cgroup_is_weak()) return;
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    poke = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (shared == MAP_FAILED || poke < 0) {
        log_warning("running without a guardian: %s", log_why(errno));
        shared = NULL;
        return;
    }
    atomic_store(&shared->deadline_ms, NEVER_MS);
    start();
}

void guardian_set_deadline(uint64_t deadline_ms, bool fence_suspended)
{
    if (shared == NULL) return;
    uint64_t former_ms = atomic_exchange(&shared->deadline_ms, deadline_ms);
    atomic_store(&shared->fence_suspended, fence_suspended);
    if (former_ms <= deadline_ms && former_ms > clock_boot_ms()) return; /* it wakes up by then */
    ssize_t ignored = write(poke, &(uint64_t){1}, sizeof(uint64_t));
    (void)ignored;
}

void guardian_record_turn(void)
{
    if (shared != NULL) atomic_store(&shared->turn_ms, clock_boot_ms());
}

void guardian_close(void)
{
    if (guardian.pid == 0) return;
    kill(guardian.pid, SIGKILL);
    while (waitpid(guardian.pid, NULL, 0) < 0 && errno == EINTR) {}
    guardian.pid = 0;
}

bool guardian_on_end(pid_t pid)
{
    if (pid != guardian.pid) return false;
    guardian.pid = 0;
    log_warning("the guardian has exited; restarting it");
    guardian.restart_ms = guardian.started_ms + LIVED_MS;
    guardian_on_tick(clock_boot_ms());
    return true;
}

void guardian_on_tick(uint64_t now_ms)
{
    if (guardian.restart_ms == NEVER_MS) return;
    if (now_ms >= guardian.restart_ms) start();
    else loop_wake_at(guardian.restart_ms);
}
