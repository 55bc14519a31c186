#include "agent/helpers/warden/agent_process.h"
#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/request_check.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/exit_text.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/proc.h"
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
#define EXIT_NOT_EXECUTED 127
#define KEPT_FD (WARDEN_LEASE_FD + 1) /* in the forked process, until its exec */

static struct {
    char *const *arguments;
    char *const *candidate; /* see agent_process_try_arguments; NULL: none */
    pid_t pid;              /* 0: not running */
    unsigned starts;
    uint64_t started_ms, restart_ms;
    uint64_t delay_ms;
    bool retired;
    bool served, renewed, restarting; /* of the present agent */
    int kept;                         /* O_PATH; -1: no agent has served yet */
    enum agent_program program;       /* of the present agent, or of the next */
} agent = {.kept = -1};

/* ---------------------------------------------------------------- the lease socket */

static int lease_socket = -1;

/* Takes ownership of a new agent's lease socket. */
static void open_lease_socket(int descriptor)
{
    lease_socket = descriptor;
    if (!loop_add(descriptor, EPOLLIN, SOURCE_LEASE, 0))
        log_warning("cannot listen for lease renewals");
}

void agent_process_receive_lease(void)
{
    struct warden_lease message;
    while (lease_socket >= 0) {
        ssize_t size = recv(lease_socket, &message, sizeof message, MSG_DONTWAIT | MSG_TRUNC);
        if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
        if (size <= 0) {
            process_close_one(&lease_socket);
            return;
        }
        const char *fault = (size_t)size > sizeof message
                                ? "too large"
                                : request_check(&message, (size_t)size, NULL);
        if (fault == NULL && message.header.kind == WARDEN_LEASE) {
            fence_set_lease(&message);
        } else if (fault == NULL && message.header.kind == WARDEN_GRANTED) {
            agent.renewed = true;
        } else if (fault == NULL && message.header.kind == WARDEN_HANGING) {
            log_warning("the agent is not responding; killing and restarting it");
            agent_process_signal(SIGKILL);
        } else {
            log_warning("rejected a lease message: %s",
                        fault != NULL ? fault : "unexpected message kind");
        }
    }
}

/* ---------------------------------------------------------------- the process */

void agent_process_open(char *const *arguments)
{
    agent.arguments = arguments;
    agent.delay_ms = DELAY_MIN_MS;
    agent.restart_ms = NEVER_MS;
}

void agent_process_try_arguments(const char *text, size_t size)
{
    static char texts[2][WARDEN_CHECK_ARGUMENTS_SIZE], *vectors[2][WARDEN_CHECK_ARGUMENTS_MAX + 1];
    agent.candidate = NULL;
    if (size == 0) return;
    warden_assert(size <= WARDEN_CHECK_ARGUMENTS_SIZE && text[size - 1] == '\0');
    size_t unused = agent.arguments == vectors[0] ? 1 : 0, count = 0;
    memcpy(texts[unused], text, size);
    for (size_t at = 0; at < size && count < WARDEN_CHECK_ARGUMENTS_MAX;
         at += strlen(text + at) + 1)
        vectors[unused][count++] = texts[unused] + at;
    vectors[unused][count] = NULL;
    agent.candidate = vectors[unused];
}

void agent_process_keep_arguments(void)
{
    if (agent.candidate != NULL) agent.arguments = agent.candidate;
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
        (stat(agent.arguments[0], &installed) == 0 && held.st_dev == installed.st_dev &&
         held.st_ino == installed.st_ino))
        return;
    log_info("%s has changed on disk: the agent keeps using the previous version until a reload "
             "succeeds",
             agent.arguments[0]);
    fexecve(kept, agent.arguments, environ);
}

/* A session of its own, so that ctrl-C reaches the warden alone, which then signals the agent. It
 * must outlive the warden (it empties the leftover cgroups), so there is no death signal. */
[[noreturn]] static void run(int socket, int lease)
{
    setsid();
    /* Each descriptor may currently have the other's target number. */
    int moved = fcntl(socket, F_DUPFD_CLOEXEC, WARDEN_LEASE_FD + 1);
    int lease_moved = fcntl(lease, F_DUPFD_CLOEXEC, WARDEN_LEASE_FD + 1);
    int kept_moved = fcntl(agent.kept, F_DUPFD_CLOEXEC, KEPT_FD + 1);
    dup2(moved, WARDEN_SOCKET_FD);
    dup2(lease_moved, WARDEN_LEASE_FD);
    bool runs_kept = false;
    if (agent.program == AGENT_PROGRAM_KEPT) runs_kept = dup3(kept_moved, KEPT_FD, O_CLOEXEC) >= 0;
    syscall(SYS_close_range, runs_kept ? KEPT_FD + 1 : KEPT_FD, ~0U, 0);
    unblock_signals();
    if (runs_kept) run_kept(KEPT_FD);
    bool uses_candidate = agent.program == AGENT_PROGRAM_INSTALLED && agent.candidate != NULL;
    execvp(agent.arguments[0], uses_candidate ? agent.candidate : agent.arguments);
    log_error("cannot run the agent %s: %s", agent.arguments[0], log_why(errno));
    _exit(EXIT_NOT_EXECUTED);
}

[[noreturn]] static void run_check(int output)
{
    size_t count = 0;
    while (agent.arguments[count] != NULL)
        count++;
    char **arguments = alloca((count + 2) * sizeof *arguments);
    memcpy(arguments, agent.arguments, count * sizeof *arguments);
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
    _exit(EXIT_NOT_EXECUTED);
}

pid_t agent_process_start_check(int output)
{
    pid_t pid = _Fork();
    if (pid == 0) run_check(output);
    return pid;
}

static bool open_sockets(int pair[2], int lease_pair[2])
{
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) return false;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, lease_pair) == 0) return true;
    close_if_open(&pair[0]);
    close_if_open(&pair[1]);
    return false;
}

static void start_later(void)
{
    if (agent.retired) return;
    agent.restart_ms = clock_boot_ms() + agent.delay_ms;
    loop_wake_at(agent.restart_ms);
    agent.delay_ms *= 2;
    if (agent.delay_ms > DELAY_MAX_MS) agent.delay_ms = DELAY_MAX_MS;
}

void agent_process_start(void)
{
    warden_assert(!agent_process_is_alive());
    int pair[2], lease_pair[2];
    agent.restart_ms = NEVER_MS;
    if (!open_sockets(pair, lease_pair)) {
        log_warning("cannot create the sockets for the agent: %s", log_why(errno));
        start_later();
        return;
    }
    /* fork would write to the locks of malloc and stdio, and so copy their pages. We use neither.
     */
    pid_t pid = _Fork();
    if (pid == 0) run(pair[1], lease_pair[1]);
    int cause = errno;
    close(pair[1]);
    close(lease_pair[1]);
    if (pid < 0) {
        close(pair[0]);
        close(lease_pair[0]);
        log_warning("cannot start the agent: %s", log_why(cause));
        start_later();
        return;
    }
    agent.pid = pid;
    agent.started_ms = clock_boot_ms();
    log_info("started the agent, pid %d", pid);
    open_lease_socket(lease_pair[0]);
    link_open(pair[0], agent.starts++, fence_lease());
}

bool agent_process_is(pid_t pid)
{
    return pid == agent.pid;
}

bool agent_process_on_end(int code, int signal)
{
    agent.pid = 0;
    agent_process_receive_lease(); /* apply its last renewal */
    process_close_one(&lease_socket);
    link_close();
    log_info("the agent has stopped: %s", exit_text(code, signal, NULL).text);
    if (clock_boot_ms() - agent.started_ms >= LIVED_MS) agent.delay_ms = DELAY_MIN_MS;
    bool restarting = agent.restarting;
    bool kept_has_failed = agent.program == AGENT_PROGRAM_KEPT && !agent.served;
    if (!restarting) agent.program = kept_has_failed ? AGENT_PROGRAM_INSTALLED : AGENT_PROGRAM_KEPT;
    agent.served = agent.renewed = agent.restarting = false;
    if (restarting && !agent.retired) agent_process_start();
    else start_later();
    return restarting;
}

void agent_process_on_serving(void)
{
    agent.served = true;
}

void agent_process_restart(enum agent_program program, int signal)
{
    agent.program = program;
    agent.delay_ms = DELAY_MIN_MS;
    agent.restarting = agent_process_is_alive();
    if (agent.restarting) agent_process_signal(signal);
    else agent_process_start();
}

bool agent_process_is_restarting(void)
{
    return agent.restarting;
}

bool agent_process_has_renewed(void)
{
    return agent.renewed && !agent.restarting;
}

void agent_process_keep_program(void)
{
    if (agent.restarting) return;
    int program = proc_open(agent.pid, "exe", O_PATH);
    if (program < 0) return;
    process_close_one(&agent.kept);
    agent.kept = program;
}

void agent_process_on_tick(uint64_t now_ms)
{
    if (agent.restart_ms == NEVER_MS) return;
    if (now_ms >= agent.restart_ms) agent_process_start();
    else loop_wake_at(agent.restart_ms);
}

bool agent_process_is_alive(void)
{
    return agent.pid != 0;
}

void agent_process_signal(int number)
{
    if (agent.pid != 0) kill(agent.pid, number);
}

void agent_process_retire(void)
{
    agent.retired = true;
    agent.restart_ms = NEVER_MS;
}
