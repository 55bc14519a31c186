#include "agent/helpers/runner/runner.h"
#include "agent/helpers/runner/child_processes.h"
#include "agent/helpers/runner/denied_calls.h"
#include "agent/helpers/runner/descendants.h"
#include "agent/helpers/runner/state_marks.h"
#include "lib/base/clock.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/message.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define PIPE_BYTES 65536
#define KILL_AGAIN_MS 20 /* a kill misses a process that is just being forked */

static const struct task no_task = {.pidfd = -1, .outcome = -1, .filter = -1};

static void close_one(int *descriptor)
{
    if (*descriptor >= 0) close(*descriptor);
    *descriptor = -1;
}

static void block_signals(void)
{
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
}

/* ---------------------------------------------------------------- tasks */

static void task_reset(struct task *task)
{
    close_one(&task->pidfd);
    close_one(&task->outcome);
    close_one(&task->filter);
    *task = no_task;
}

void task_signal(const struct task *task, int number)
{
    if (task->pidfd >= 0) syscall(SYS_pidfd_send_signal, task->pidfd, number, NULL, 0);
    else if (task->pid > 0) kill(task->pid, number); /* our own child, not yet reaped */
}

/* The listener of an isolated process comes first, in a message of its own. */
static void read_outcome(struct task *task)
{
    while (task->outcome >= 0) {
        struct start_failure failure;
        int listener;
        ssize_t size = descriptor_receive(task->outcome, &failure, sizeof failure, &listener);
        if (size < 0) return;
        if (listener >= 0) task->filter = listener;
        if (size == sizeof failure) task->failure = failure;
        if (size == sizeof failure || size == 0) close_one(&task->outcome);
    }
}

static void task_end(struct task *task, int status)
{
    read_outcome(task);
    close_one(&task->pidfd);
    task->pid = 0;
    task->status = status;
}

[[noreturn]] static void run(struct runner *runner, const Brood__Hook *hook, pid_t parent,
                             int outcome)
{
    /* Without a cgroup, our process group is all that the warden can fence. */
    if (!runner->context.request->weak) setsid();
    if (hook != NULL) dup2(runner->hook_errors[1], STDERR_FILENO);
    else if (runner->context.spec->channel) fcntl(WARDEN_CHANNEL_FD, F_SETFD, 0);
    runner->context.runner_socket = outcome;
    struct start_failure failure =
        exec_context_execute(&runner->context, hook, parent, runner->main.pid);
    ssize_t ignored = write(outcome, &failure, sizeof failure);
    (void)ignored; /* the exit code shows the failure too */
    _exit(RUNNER_EXIT_NOT_EXECUTED);
}

void runner_spawn(struct runner *runner, const Brood__Hook *hook)
{
    struct task *task = hook != NULL ? &runner->hook : &runner->main;
    int outcome[2] = {-1, -1};
    pid_t parent = getpid();
    task_reset(task);
    runner->words = (struct error_line){.size = 0};
    const int type = SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK;
    pid_t pid = socketpair(AF_UNIX, type, 0, outcome) == 0 ? fork() : -1;
    if (pid == 0) run(runner, hook, parent, outcome[1]);
    if (pid < 0) {
        task->failure = start_failure_from_warden(runner->context.spec, WARDEN_STEP_CLONE, errno);
        close_one(&outcome[0]);
    } else {
        task->pid = pid;
        task->outcome = outcome[0];
        runner->has_children = true;
    }
    close_one(&outcome[1]);
    if (hook == NULL && runner->context.spec->channel) close(WARDEN_CHANNEL_FD);
}

struct start_failure runner_execute(struct runner *runner)
{
    if (runner->context.spec->channel) fcntl(WARDEN_CHANNEL_FD, F_SETFD, 0);
    struct start_failure failure = exec_context_execute(&runner->context, NULL, getppid(), 0);
    block_signals();
    return failure;
}

bool runner_adopt(struct runner *runner, pid_t pid)
{
    int pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
    if (pidfd < 0) return false;
    int filter = runner->main.filter; /* the descendant has inherited it */
    runner->main.filter = -1;
    task_reset(&runner->main);
    runner->main.filter = filter;
    runner->main.pid = pid;
    runner->main.pidfd = pidfd;
    return true;
}

/* ---------------------------------------------------------------- events */

static void reap(struct runner *runner)
{
    int status;
    pid_t pid;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == runner->main.pid) task_end(&runner->main, status);
        if (pid == runner->hook.pid) task_end(&runner->hook, status);
    }
    runner->has_children = pid == 0;
}

static void handle_request(struct runner *runner, enum runner_request request, int value)
{
    switch (request) {
    case RUNNER_SIGNAL:
        if (runner->main.pid > 0) task_signal(&runner->main, value);
        else descendants_signal(getpid(), value);
        break;
    case RUNNER_READY: runner->ready = true; break;
    case RUNNER_RELOAD: runner->reload = (uint32_t)value; break;
    case RUNNER_STOP: runner->stop_signal = value; break;
    case RUNNER_LAST_CALL: runner->last_call = true; break;
    case RUNNER_KILL: runner->kill = true; break;
    case RUNNER_REQUESTS: break;
    }
}

/* The warden signals a runner that works in place as it would the program. */
static bool is_plain_stop(const struct runner *runner, int number)
{
    if (!runner->context.request->in_place) return false;
    return number == SIGTERM || number == signal_from_name(runner->context.spec->stop_signal);
}

/* Other signals are dropped, such as those that a program sends to its process group. */
static void read_signals(struct runner *runner)
{
    struct signalfd_siginfo info;
    while (read(runner->signals, &info, sizeof info) == sizeof info) {
        if (info.ssi_signo == SIGTERM && runner->context.request->has_check_of) runner->kill = true;
        if (is_plain_stop(runner, (int)info.ssi_signo)) runner->stop_signal = (int)info.ssi_signo;
        int request = (int)info.ssi_signo - SIGRTMIN;
        if (request >= 0 && request < RUNNER_REQUESTS && info.ssi_code == SI_QUEUE &&
            (pid_t)info.ssi_pid == getppid())
            handle_request(runner, (enum runner_request)request, info.ssi_int);
    }
}

/* The hooks' stderr passes through here, so that a failure can be reported with its last output. */
static void copy_hook_errors(struct runner *runner)
{
    static char bytes[PIPE_BYTES];
    ssize_t size = read(runner->hook_errors[0], bytes, sizeof bytes);
    if (size <= 0) return;
    error_line_add(&runner->words, bytes, (size_t)size);
    ssize_t ignored = write(STDERR_FILENO, bytes, (size_t)size);
    (void)ignored; /* there is nowhere to report it */
}

bool runner_send(const struct runner *runner, const Brood__RunnerReport *message)
{
    size_t size;
    g_autofree uint8_t *bytes = message_pack(&message->base, &size);
    return send(runner->socket, bytes, size, MSG_DONTWAIT) >= 0 || errno != EAGAIN;
}

bool runner_send_with_descriptor(const struct runner *runner, const Brood__RunnerReport *message,
                                 int descriptor)
{
    size_t size;
    g_autofree uint8_t *bytes = message_pack(&message->base, &size);
    return descriptor_send(runner->socket, bytes, size, descriptor);
}

void runner_report(struct runner *runner)
{
    /* While the program runs, the agent fills marks too, and a report replaces them. */
    if (runner->main.pid > 0) state_marks_refresh(&runner->context, &runner->report, false);
    runner->report_unsent = !runner_send(runner, &runner->report);
}

/* A text that the socket has no room for is dropped. One about a lasting condition is repeated. */
static void enforce_limits(struct runner *runner)
{
    g_autofree char *exceeded = limit_watch_run(runner->limits);
    Brood__RunnerReport envelope = BROOD__RUNNER_REPORT__INIT;
    envelope.exceeded_limit = exceeded;
    if (exceeded != NULL) runner_send(runner, &envelope);
    if (!limit_watch_demands_kill(runner->limits) || runner->context.is_cleaning_up) return;
    if (exceeded != NULL && !runner->report.has_failure) {
        exec_context_log("%s", exceeded);
        MESSAGE_SET(&runner->report, failure, BROOD__CHILD_STATUS__FAILURE__CRASH);
        runner->report.reason = g_strdup("killed to protect the node's disk (limits.disk)");
        runner_report(runner);
    }
    child_processes_kill(runner->context.request);
}

static void cover_etc_files(const struct runner *runner)
{
    struct start_failure failure;
    if (!etc_files_cover(&runner->context, &failure)) exec_context_log("%s", failure.reason);
}

/* The listener hangs up when the last process with its filter has ended. */
static void serve_filter(struct runner *runner, struct task *task, short events)
{
    if (events & POLLIN)
        denied_calls_answer(task->filter, runner->context.request->sandbox, &runner->report);
    else if (events != 0) close_one(&task->filter);
}

enum source {
    ADOPTED_MAIN,
    OUTCOME,
    HOOK_OUTCOME,
    MAIN_FILTER,
    HOOK_FILTER,
    SIGNALS,
    HOOK_ERRORS,
    NOTIFICATIONS,
    ROOM_FOR_REPORTS,
    MOUNT_CHANGES,
    NETWORK_SOURCES, /* PRIVATE_NETWORK_SOURCES of them */
    SOURCES = NETWORK_SOURCES + PRIVATE_NETWORK_SOURCES
};

static void serve_network(struct runner *runner,
                          const struct pollfd sources[static PRIVATE_NETWORK_SOURCES])
{
    Brood__RunnerReport envelope = BROOD__RUNNER_REPORT__INIT;
    envelope.exceeded_limit = (char *)private_network_run(runner->network, sources);
    if (envelope.exceeded_limit != NULL) runner_send(runner, &envelope);
}

/* Serves the private network and the limits, until another source is ready or `until_ms` has come.
 */
static void await_sources(struct runner *runner, struct pollfd sources[static SOURCES],
                          uint64_t until_ms)
{
    struct pollfd *of_network = sources + NETWORK_SOURCES;
    for (uint64_t now_ms = clock_boot_ms(); now_ms < until_ms; now_ms = clock_boot_ms()) {
        bool is_watching = runner->limits != NULL && runner->context.is_made;
        uint64_t due_ms = is_watching ? limit_watch_due_ms(runner->limits) : UINT64_MAX;
        uint64_t wait_ms = MIN(until_ms, MAX(due_ms, now_ms)) - now_ms;
        if (runner->network != NULL) private_network_sources(runner->network, of_network);
        poll(sources, runner->network != NULL ? SOURCES : NETWORK_SOURCES,
             (int)MIN(wait_ms, INT_MAX));
        if (runner->network != NULL) serve_network(runner, of_network);
        if (clock_boot_ms() >= due_ms) enforce_limits(runner);
        for (unsigned i = 0; i < NETWORK_SOURCES; i++)
            if (sources[i].revents != 0) return;
    }
}

bool runner_wait(struct runner *runner, uint64_t until_ms)
{
    if (clock_boot_ms() >= until_ms) return false;
    pid_t main_pid = runner->main.pid;
    bool has_unsent = runner->report_unsent || runner->has_unforwarded;
    struct pollfd sources[SOURCES] = {
        [ADOPTED_MAIN] = {.fd = runner->main.pidfd, .events = POLLIN},
        [OUTCOME] = {.fd = runner->main.outcome, .events = POLLIN},
        [HOOK_OUTCOME] = {.fd = runner->hook.outcome, .events = POLLIN},
        [MAIN_FILTER] = {.fd = runner->main.filter, .events = POLLIN},
        [HOOK_FILTER] = {.fd = runner->hook.filter, .events = POLLIN},
        [SIGNALS] = {.fd = runner->signals, .events = POLLIN},
        [HOOK_ERRORS] = {.fd = runner->hook_errors[0], .events = POLLIN},
        [NOTIFICATIONS] = {.fd = runner->relay, .events = POLLIN},
        [ROOM_FOR_REPORTS] = {.fd = has_unsent ? runner->socket : -1, .events = POLLOUT},
        [MOUNT_CHANGES] = {.fd = runner->context.mount_changes, .events = POLLPRI},
    };
    await_sources(runner, sources, until_ms);
    if (sources[MOUNT_CHANGES].revents != 0) cover_etc_files(runner);
    read_signals(runner);
    serve_filter(runner, &runner->main, sources[MAIN_FILTER].revents);
    serve_filter(runner, &runner->hook, sources[HOOK_FILTER].revents);
    read_outcome(&runner->main);
    read_outcome(&runner->hook);
    reap(runner);
    /* An adopted process may have another parent, which alone learns how it ended. */
    if (sources[ADOPTED_MAIN].revents != 0 && runner->main.pid > 0)
        task_end(&runner->main, W_EXITCODE(runner->stop_signal != 0 ? 0 : 1, 0));
    copy_hook_errors(runner);
    if (runner->report_unsent) runner_report(runner);
    notify_relay_run(runner, main_pid);
    return true;
}

void runner_kill_all(struct runner *runner)
{
    while (runner->has_children) {
        descendants_signal(getpid(), SIGKILL);
        runner_wait(runner, clock_boot_ms() + KILL_AGAIN_MS);
    }
}

/* ---------------------------------------------------------------- opening */

/* The warden holds this socket, so reports wait in it while there is no agent. */
bool runner_connect(struct runner *runner)
{
    const char *name = g_getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    g_strlcpy(address.sun_path, name != NULL ? name : "", sizeof address.sun_path);
    if (address.sun_path[0] == '@') address.sun_path[0] = '\0';
    runner->socket = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (connect(runner->socket, (struct sockaddr *)&address, sizeof address) != 0) return false;
    if (!spec_process(runner->context.spec)->accept_main_pid) return true;
    return notify_relay_open(runner);
}

bool runner_open(struct runner *runner, const Brood__RunnerRequest *request)
{
    sigset_t all;
    sigfillset(&all);
    block_signals();
    *runner = (struct runner){.main = no_task,
                              .hook = no_task,
                              .socket = -1,
                              .relay = -1,
                              .cleanup_folder = -1,
                              .report = BROOD__RUNNER_REPORT__INIT};
    exec_context_open(&runner->context, request);
    directories_locate(&runner->context);
    if (request->spec->channel) fcntl(WARDEN_CHANNEL_FD, F_SETFD, FD_CLOEXEC);
    runner->signals = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
    if (runner->signals < 0 || pipe2(runner->hook_errors, O_CLOEXEC) != 0 ||
        fcntl(runner->hook_errors[0], F_SETFL, O_NONBLOCK) != 0)
        return false;
    /* So that the user can open /dev/stdout. If we may not, becoming that user fails too, with a
     * better reason. */
    const int pipes[] = {STDOUT_FILENO, STDERR_FILENO, runner->hook_errors[1]};
    for (size_t i = 0; request->has_uid && i < G_N_ELEMENTS(pipes); i++)
        if (fchown(pipes[i], request->uid, request->gid) != 0 && errno != EPERM) return false;
    return true;
}
