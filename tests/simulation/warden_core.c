/* warden_core.c — connects the real warden code to a simulated kernel. It replaces the warden's
 * main loop, cgroup.c, spawn.c, limits.c, loop.c, log.c and output.c. */
#include "agent/helpers/warden/dispatch.h"
#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/guardian.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/escaped.h"
#include "agent/helpers/warden/kernel/freezer.h"
#include "agent/helpers/warden/kernel/limits.h"
#include "agent/helpers/warden/kernel/members.h"
#include "agent/helpers/warden/kernel/spawn.h"
#include "agent/helpers/warden/lease_clock.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/output_drain.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/request_check.h"
#include "agent/helpers/warden/start.h"
#include "agent/helpers/warden/stop.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/log/trace.h"
#include <stdarg.h>
#include <stdlib.h>

#define AGENT_SOCKET 900
#define WARDEN_PID 7

static struct warden_kernel kernel;
static bool shutdown_asked;
static uint64_t notices;
static int last_outcome = -1; /* of the child that is being cloned */

/* ---- system calls */

int kernel_close(int descriptor)
{
    if (descriptor != AGENT_SOCKET) kernel.forget(kernel.machine, descriptor);
    return 0;
}

int kernel_kill(int pid, int number)
{
    return kernel.signal(kernel.machine, pid, number);
}

ssize_t kernel_read(int descriptor, void *bytes, size_t size)
{
    return kernel.read_pipe(kernel.machine, descriptor, bytes, size);
}

int kernel_open(const char *path, int flags, ...)
{
    (void)path;
    (void)flags;
    return 10;
}

int kernel_fcntl(int descriptor, int command, ...)
{
    (void)descriptor;
    (void)command;
    errno = EMFILE; /* descriptors stay where they are */
    return -1;
}

int kernel_ioctl(int, unsigned long, ...)
{
    va_list arguments;
    va_start(arguments);
    *va_arg(arguments, int *) = 0; /* all output was read */
    va_end(arguments);
    return 0;
}

int kernel_pipe2(int ends[2], int flags)
{
    (void)flags;
    int status = kernel.pipe(kernel.machine, ends);
    last_outcome = ends[0]; /* a start's third pipe reports the outcome of exec */
    return status;
}

int kernel_socketpair(int domain, int type, int protocol, int ends[2])
{
    (void)domain;
    (void)type;
    (void)protocol;
    return kernel.pipe(kernel.machine, ends);
}

ssize_t kernel_sendmsg(int descriptor, const struct msghdr *header, int flags)
{
    (void)descriptor;
    (void)flags;
    kernel.send(kernel.machine, header->msg_iov[0].iov_base, header->msg_iov[0].iov_len);
    return (ssize_t)header->msg_iov[0].iov_len;
}

ssize_t kernel_recv(int descriptor, void *buffer, size_t size, int flags)
{
    (void)descriptor;
    (void)flags;
    ssize_t got = kernel.receive(kernel.machine, buffer, size);
    if (got > 0) return got;
    errno = EAGAIN;
    return -1;
}

int kernel_getpid(void)
{
    return WARDEN_PID;
}

int kernel_clock_gettime(clockid_t clock, struct timespec *now)
{
    (void)clock;
    uint64_t now_ms = kernel.now_ms(kernel.machine);
    now->tv_sec = (time_t)(now_ms / 1000);
    now->tv_nsec = (long)(now_ms % 1000) * 1000000;
    return 0;
}

/* ---- loop.h, log.h */

bool loop_open(void)
{
    return true;
}

bool loop_add(int descriptor, uint32_t events, enum loop_source source, uint32_t slot)
{
    (void)events;
    if (source == SOURCE_OUTCOME || source == SOURCE_EVENTS)
        kernel.listen(kernel.machine, descriptor, slot);
    return true;
}

bool loop_change(int descriptor, uint32_t events, enum loop_source source, uint32_t slot)
{
    (void)descriptor;
    (void)events;
    (void)source;
    (void)slot;
    return true;
}

void loop_wake_at(uint64_t time_ms)
{
    if (time_ms != NEVER_MS) kernel.wake_at(kernel.machine, time_ms);
}

void loop_timer_fired(void)
{
}

/* The simulation records its own trace. */
void trace_record(enum trace_topic topic, const char *format, ...)
{
    (void)topic, (void)format;
}

void log_line(enum log_level level, const char *format, ...)
{
    (void)level;
    char line[LOG_LINE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    kernel.log(kernel.machine, line);
}

/* ---- cgroup.h, spawn.h */

bool cgroup_is_weak(void)
{
    return false;
}

const char *cgroup_path(void)
{
    return "/simulated";
}

int cgroup_make(const struct process *process)
{
    return kernel.cgroup_make(kernel.machine, &process->identity);
}

void cgroup_kill(const struct process *process)
{
    kernel.cgroup_kill(kernel.machine, &process->identity);
}

bool cgroup_remove(const struct process *process)
{
    return kernel.cgroup_remove(kernel.machine, &process->identity);
}

bool cgroup_remove_tree(const struct process *process)
{
    return kernel.cgroup_remove(kernel.machine, &process->identity);
}

int cgroup_watch(const struct process *process)
{
    return kernel.cgroup_watch(kernel.machine, &process->identity);
}

bool cgroup_is_populated(int watch)
{
    return kernel.cgroup_is_populated(kernel.machine, watch);
}

/* ---- escaped.h: simulated processes stay in their cgroups */

uint64_t escaped_tag(const struct process *process)
{
    return process->identity.slot;
}

bool escaped_may_remain(const struct process *process)
{
    (void)process;
    return false;
}

void escaped_kill(const struct process *process)
{
    (void)process;
}

/* ---- freezer.h: a simulated process runs only between two events, so it is always held */

bool freezer_open(struct freezer *freezer, const struct process *process)
{
    (void)freezer, (void)process;
    return true;
}

enum freezer_progress freezer_advance(struct freezer *freezer, const struct process *process)
{
    (void)freezer, (void)process;
    return FREEZER_FROZEN;
}

bool freezer_has_held(const struct freezer *freezer, const struct process *process)
{
    (void)freezer, (void)process;
    return true;
}

void freezer_close(struct freezer *freezer, const struct process *process)
{
    (void)freezer, (void)process;
}

/* ---- members.h */

void members_signal(const struct process *process, int number)
{
    kernel.signal_others(kernel.machine, &process->identity, number);
}

unsigned members_name(const struct process *process, char *text, size_t size)
{
    unsigned others = kernel.signal_others(kernel.machine, &process->identity, 0);
    snprintf(text, size, "%u others", others);
    return others;
}

/* ---- limits.h: there are none */

bool limits_prepare(struct process *process, const struct warden_start *start, int cgroup)
{
    (void)process;
    (void)start;
    (void)cgroup;
    return true;
}

bool limits_enter(const struct warden_start *start, const uint8_t limits[WARDEN_RESOURCES])
{
    (void)start;
    (void)limits;
    abort(); /* only spawn_run calls it */
}

struct oom_kills limits_count_oom_kills(const struct process *process)
{
    (void)process;
    return (struct oom_kills){WARDEN_OOM_NONE, 0};
}

enum warden_force limits_mechanism(enum warden_resource resource)
{
    (void)resource;
    return WARDEN_CGROUP2;
}

void limits_remove(struct process *process)
{
    (void)process;
}

/* ---- output_drain.h: simulated children write nothing */

void output_count(struct process *process)
{
    (void)process;
}

bool output_waits(const struct process *process)
{
    (void)process;
    return false;
}

pid_t spawn_clone(int cgroup, bool *shared)
{
    *shared = false;
    return kernel.clone(kernel.machine, cgroup, last_outcome);
}

[[noreturn]] void spawn_run(const struct spawn *spawn)
{
    (void)spawn; /* the simulated kernel runs the process */
    abort();
}

/* ---- guardian.h: what the guardian does is the simulated kernel's matter */

void guardian_set_deadline(uint64_t deadline_ms, bool fence_suspended)
{
    kernel.guard_at(kernel.machine, deadline_ms, fence_suspended);
}

/* ---- in the place of warden.c */

static void core_begin(const struct warden_kernel *given, uint64_t lease_ms)
{
    kernel = *given;
    start_open();
    fence_open(lease_ms);
}

static void carry_out(void *message, size_t size)
{
    uint32_t kind = dispatch(message, size);
    if (kind == WARDEN_LEAVING) notices++;
    if (kind != WARDEN_SHUTDOWN) return;
    shutdown_asked = true;
    start_refuse_all();
}

static void core_agent_readable(void)
{
    void *message;
    size_t size;
    while (link_is_open() && link_receive(&message, &size) == LINK_MESSAGE)
        carry_out(message, size);
}

static void core_agent_connected(unsigned starts)
{
    link_open(AGENT_SOCKET, starts, fence_lease());
}

static void core_agent_disconnected(void)
{
    core_agent_readable(); /* its last words */
    link_close();
}

static void core_tick(void)
{
    uint64_t now_ms = clock_boot_ms();
    stop_on_tick(now_ms);
    freeze_on_tick(now_ms);
    process_on_tick(now_ms);
}

static void core_on_outcome(uint32_t slot)
{
    struct process *process = table_find_slot(slot);
    if (process != NULL) start_on_outcome(process, false);
}

static void core_on_empty(uint32_t slot)
{
    struct process *process = table_find_slot(slot);
    if (process != NULL) process_on_events(process);
}

static void core_on_end(int pid, int code, int signal)
{
    process_on_end(pid, code, signal);
}

static bool core_shutdown_was_requested(void)
{
    return shutdown_asked;
}

static uint64_t core_notice_count(void)
{
    return notices;
}

const struct warden_core warden_core = {
    .begin = core_begin,
    .tick = core_tick,
    .agent_connected = core_agent_connected,
    .agent_disconnected = core_agent_disconnected,
    .agent_readable = core_agent_readable,
    .set_lease = fence_set_lease,
    .lease = fence_lease,
    .on_outcome = core_on_outcome,
    .on_empty = core_on_empty,
    .on_end = core_on_end,
    .leave = start_refuse_all,
    .stop_all = stop_all,
    .live_count = process_live_count,
    .shutdown_was_requested = core_shutdown_was_requested,
    .notice_count = core_notice_count,
};
