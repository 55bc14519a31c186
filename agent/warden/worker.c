#include "agent/warden/worker.h"
#include "agent/warden/fence.h"
#include "agent/warden/link.h"
#include "agent/warden/loop.h"
#include "agent/warden/request_check.h"
#include "agent/warden/warden_log.h"
#include <alloca.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define DELAY_MIN_MS 100
#define DELAY_MAX_MS 2000
#define LIVED_MS 10000 /* a run this long resets the back-off */
#define EXIT_NO_WORKER 127
#define KEPT_FD (WARDEN_LEASE_FD + 1) /* in the forked process, until its exec */

static struct {
    char *const *arguments;
    char *const *trial; /* see worker_try_arguments; NULL: none */
    pid_t pid;          /* 0: not running */
    unsigned starts;
    uint64_t started_ms, restart_ms;
    uint64_t delay_ms;
    bool retired;
    bool served, renewed, restarting; /* of the present agent */
    int kept;                         /* O_PATH; -1: no agent has served yet */
    enum worker_program program;      /* of the present agent, or of the next */
} worker = {.kept = -1};

/* ---------------------------------------------------------------- the lease socket */

static int lease_socket = -1;

/* Takes ownership of a new agent's lease socket. */
static void open_lease_socket(int descriptor)
{
    lease_socket = descriptor;
    if (!loop_add(descriptor, EPOLLIN, SOURCE_LEASE, 0))
        log_warning("cannot listen for lease renewals");
}

static void close_lease_socket(void)
{
    if (lease_socket < 0) return;
    close(lease_socket);
    lease_socket = -1;
}

void worker_receive_lease(void)
{
    struct warden_lease message;
    while (lease_socket >= 0) {
        ssize_t size = recv(lease_socket, &message, sizeof message, MSG_DONTWAIT | MSG_TRUNC);
        if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
        if (size <= 0) {
            close_lease_socket();
            return;
        }
        const char *fault = (size_t)size > sizeof message
                                ? "too large"
                                : request_check(&message, (size_t)size, NULL);
        if (fault == NULL && message.header.kind == WARDEN_LEASE) {
            fence_set_lease(&message);
        } else if (fault == NULL && message.header.kind == WARDEN_GRANTED) {
            worker.renewed = true;
        } else if (fault == NULL && message.header.kind == WARDEN_HANGING) {
            log_warning("the agent is not responding; killing and restarting it");
            worker_signal(SIGKILL);
        } else {
            log_warning("rejected a lease message: %s",
                        fault != NULL ? fault : "unexpected message kind");
        }
    }
}

/* ---------------------------------------------------------------- the process */

void worker_open(char *const *arguments)
{
    worker.arguments = arguments;
    worker.delay_ms = DELAY_MIN_MS;
    worker.restart_ms = NEVER_MS;
}

void worker_try_arguments(const char *text, size_t size)
{
    static char texts[2][WARDEN_CHECK_ARGUMENTS_SIZE], *vectors[2][WARDEN_CHECK_ARGUMENTS_MAX + 1];
    worker.trial = NULL;
    if (size == 0) return;
    warden_assert(size <= WARDEN_CHECK_ARGUMENTS_SIZE && text[size - 1] == '\0');
    size_t unused = worker.arguments == vectors[0] ? 1 : 0, count = 0;
    memcpy(texts[unused], text, size);
    for (size_t at = 0; at < size && count < WARDEN_CHECK_ARGUMENTS_MAX;
         at += strlen(text + at) + 1)
        vectors[unused][count++] = texts[unused] + at;
    vectors[unused][count] = NULL;
    worker.trial = vectors[unused];
}

void worker_keep_arguments(void)
{
    if (worker.trial != NULL) worker.arguments = worker.trial;
}

static void unblock_signals(void)
{
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

/* Executes the kept program. Returns if that fails, or if it is still the installed one: executing
 * it by its path gives the process a better name in ps. */
static void run_kept(int kept)
{
    struct stat held, installed;
    if (fstat(kept, &held) != 0 ||
        (stat(worker.arguments[0], &installed) == 0 && held.st_dev == installed.st_dev &&
         held.st_ino == installed.st_ino))
        return;
    log_info("%s has changed on disk: the agent keeps using the previous version until a reload "
             "succeeds",
             worker.arguments[0]);
    fexecve(kept, worker.arguments, environ);
}

/* A session of its own, so that ctrl-C reaches the warden alone, which then signals the agent. It
 * must outlive the warden (it empties the leftover cgroups), so there is no death signal. */
static _Noreturn void run(int socket, int lease)
{
    setsid();
    /* Each descriptor may currently have the other's target number. */
    int moved = fcntl(socket, F_DUPFD_CLOEXEC, WARDEN_LEASE_FD + 1);
    int lease_moved = fcntl(lease, F_DUPFD_CLOEXEC, WARDEN_LEASE_FD + 1);
    int kept_moved = fcntl(worker.kept, F_DUPFD_CLOEXEC, KEPT_FD + 1);
    dup2(moved, WARDEN_SOCKET_FD);
    dup2(lease_moved, WARDEN_LEASE_FD);
    bool runs_kept = worker.program == WORKER_KEPT && dup3(kept_moved, KEPT_FD, O_CLOEXEC) >= 0;
    syscall(SYS_close_range, runs_kept ? KEPT_FD + 1 : KEPT_FD, ~0U, 0);
    unblock_signals();
    if (runs_kept) run_kept(KEPT_FD);
    bool on_trial = worker.program == WORKER_INSTALLED && worker.trial != NULL;
    execvp(worker.arguments[0], on_trial ? worker.trial : worker.arguments);
    log_error("cannot run the agent %s: %s", worker.arguments[0], log_why(errno));
    _exit(EXIT_NO_WORKER);
}

static _Noreturn void run_check(int output)
{
    size_t count = 0;
    while (worker.arguments[count] != NULL)
        count++;
    char **arguments = alloca((count + 2) * sizeof *arguments);
    memcpy(arguments, worker.arguments, count * sizeof *arguments);
    arguments[count] = (char *)WARDEN_CHECK_OPTION;
    arguments[count + 1] = NULL;
    setsid();
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, 0);
    unblock_signals();
    execvp(arguments[0], arguments);
    char text[LOG_LINE_SIZE];
    snprintf(text, sizeof text, "cannot run %s: %s", arguments[0], log_why(errno));
    ssize_t ignored = write(STDERR_FILENO, text, strlen(text));
    (void)ignored;
    _exit(EXIT_NO_WORKER);
}

pid_t worker_start_check(int output)
{
    pid_t pid = _Fork();
    if (pid == 0) run_check(output);
    return pid;
}

static bool open_sockets(int pair[2], int lease_pair[2])
{
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) return false;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, lease_pair) == 0) return true;
    int saved = errno;
    close(pair[0]);
    close(pair[1]);
    errno = saved;
    return false;
}

static void start_later(void)
{
    if (worker.retired) return;
    worker.restart_ms = clock_boot_ms() + worker.delay_ms;
    loop_wake_at(worker.restart_ms);
    worker.delay_ms *= 2;
    if (worker.delay_ms > DELAY_MAX_MS) worker.delay_ms = DELAY_MAX_MS;
}

void worker_start(void)
{
    warden_assert(!worker_is_alive());
    int pair[2], lease_pair[2];
    worker.restart_ms = NEVER_MS;
    if (!open_sockets(pair, lease_pair)) {
        log_warning("cannot create the sockets for the agent: %s", log_why(errno));
        start_later();
        return;
    }
    /* fork would write to the locks of malloc and stdio, and so copy their pages. We use neither.
     */
    pid_t pid = _Fork();
    if (pid == 0) run(pair[1], lease_pair[1]);
    int saved = errno;
    close(pair[1]);
    close(lease_pair[1]);
    if (pid < 0) {
        close(pair[0]);
        close(lease_pair[0]);
        log_warning("cannot start the agent: %s", log_why(saved));
        start_later();
        return;
    }
    worker.pid = pid;
    worker.started_ms = clock_boot_ms();
    log_info("started the agent, pid %d", pid);
    open_lease_socket(lease_pair[0]);
    link_open(pair[0], worker.starts++, fence_lease());
}

bool worker_is(pid_t pid)
{
    return pid == worker.pid;
}

bool worker_on_end(int code, int signal)
{
    worker.pid = 0;
    worker_receive_lease(); /* apply its last renewal */
    close_lease_socket();
    link_close();
    log_info("the agent has stopped: %s %d", signal != 0 ? "killed by signal" : "exited with code",
             signal != 0 ? signal : code);
    if (clock_boot_ms() - worker.started_ms >= LIVED_MS) worker.delay_ms = DELAY_MIN_MS;
    bool restarting = worker.restarting;
    bool kept_has_failed = worker.program == WORKER_KEPT && !worker.served;
    if (!restarting) worker.program = kept_has_failed ? WORKER_INSTALLED : WORKER_KEPT;
    worker.served = worker.renewed = worker.restarting = false;
    if (restarting && !worker.retired) worker_start();
    else start_later();
    return restarting;
}

void worker_on_serving(void)
{
    worker.served = true;
}

void worker_restart(enum worker_program program, int signal)
{
    worker.program = program;
    worker.delay_ms = DELAY_MIN_MS;
    worker.restarting = worker_is_alive();
    if (worker.restarting) worker_signal(signal);
    else worker_start();
}

bool worker_is_restarting(void)
{
    return worker.restarting;
}

bool worker_has_renewed(void)
{
    return worker.renewed && !worker.restarting;
}

void worker_keep_program(void)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/exe", (int)worker.pid);
    int program = worker.restarting ? -1 : open(path, O_PATH | O_CLOEXEC);
    if (program < 0) return;
    if (worker.kept >= 0) close(worker.kept);
    worker.kept = program;
}

void worker_on_tick(uint64_t now_ms)
{
    if (worker.restart_ms == NEVER_MS) return;
    if (now_ms >= worker.restart_ms) worker_start();
    else loop_wake_at(worker.restart_ms);
}

bool worker_is_alive(void)
{
    return worker.pid != 0;
}

void worker_signal(int number)
{
    if (worker.pid != 0) kill(worker.pid, number);
}

void worker_retire(void)
{
    worker.retired = true;
    worker.restart_ms = NEVER_MS;
}
