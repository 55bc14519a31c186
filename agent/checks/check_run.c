#include "agent/checks/check_run.h"
#include "agent/warden/become.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

/* Only calls that are safe between fork and exec of a program with threads. */

static void say(const char *text)
{
    ssize_t ignored = write(STDERR_FILENO, text, strlen(text));
    (void)ignored; /* nobody else is left to be told */
}

static _Noreturn void give_up(const char *what)
{
    const char *why = strerrordesc_np(errno);
    say(what);
    say(": ");
    say(why != NULL ? why : "unknown error");
    _exit(CHECK_RUN_FAILED);
}

static void set_descriptors(int output)
{
    int null = open("/dev/null", O_RDONLY);
    if (dup2(null, STDIN_FILENO) < 0 || dup2(output, STDOUT_FILENO) < 0 ||
        dup2(output, STDERR_FILENO) < 0)
        _exit(CHECK_RUN_FAILED);
    syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, 0);
}

static void enter(const char *cgroup)
{
    if (mkdir(cgroup, 0755) != 0 && errno != EEXIST) give_up("its cgroup cannot be made");
    int directory = open(cgroup, O_RDONLY | O_DIRECTORY);
    int processes = openat(directory, "cgroup.procs", O_WRONLY);
    if (processes < 0 || write(processes, "0", 1) != 1) give_up("its cgroup cannot be entered");
    close(processes);
    close(directory);
}

static _Noreturn void become_command(const struct launch_order *order, pid_t parent)
{
    static const char *const steps[] = {[WARDEN_STEP_USER] = "its user cannot be had",
                                        [WARDEN_STEP_DIRECTORY] = "its directory cannot be entered",
                                        [WARDEN_STEP_LIMITS] = "its limits cannot be set",
                                        [WARDEN_STEP_CLONE] = "it cannot be started"};
    const struct warden_start *start = &order->message;
    const char *directory = order->directory != NULL ? order->directory : "/";
    enum warden_step step;
    /* Or another user could not open /dev/stderr. */
    if (start->set_user && fchown(STDERR_FILENO, start->uid, start->gid) != 0 && errno != EPERM)
        give_up("its output cannot be had");
    if (!process_become(start, directory, parent, &step)) give_up(steps[step]);
    exec_command(order->arguments, order->variables);
    give_up("it cannot be run");
}

/* ---------------------------------------------------------------- the guard */

static volatile pid_t guarded;

static void on_asked(int number)
{
    (void)number;
    kill(guarded, SIGKILL); /* then goes on as at any end */
}

/* What one of them has started becomes ours by its end: until there is none. */
static void kill_children(void)
{
    char text[4096];
    ssize_t size;
    do {
        int file = open("/proc/thread-self/children", O_RDONLY | O_CLOEXEC);
        size = read(file, text, sizeof text);
        close(file);
        pid_t pid = 0;
        for (ssize_t i = 0; i < size; i++) {
            if (text[i] != ' ') {
                pid = pid * 10 + (text[i] - '0');
                continue;
            }
            kill(pid, SIGKILL);
            waitpid(pid, NULL, 0);
            pid = 0;
        }
    } while (size > 0);
}

static _Noreturn void end_as(int status)
{
    if (WIFEXITED(status)) _exit(WEXITSTATUS(status));
    sigset_t none;
    sigemptyset(&none);
    setrlimit(RLIMIT_CORE, &(struct rlimit){0});
    signal(WTERMSIG(status), SIG_DFL);
    kill(getpid(), WTERMSIG(status));
    sigprocmask(SIG_SETMASK, &none, NULL);
    _exit(CHECK_RUN_FAILED);
}

static _Noreturn void guard(const struct check_run *run)
{
    pid_t self = getpid(), ended;
    sigset_t asked;
    int status = 0;
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 || prctl(PR_SET_PDEATHSIG, SIGTERM) != 0)
        give_up("it cannot be guarded");
    if (getppid() != run->agent) _exit(CHECK_RUN_FAILED);
    guarded = _Fork();
    if (guarded == 0) become_command(run->order, self);
    if (guarded < 0) give_up("it cannot be started");
    sigemptyset(&asked);
    sigaddset(&asked, SIGTERM);
    signal(SIGTERM, on_asked);
    sigprocmask(SIG_UNBLOCK, &asked, NULL);
    while ((ended = waitpid(-1, &status, 0)) != guarded && (ended > 0 || errno == EINTR)) {}
    kill_children();
    end_as(status);
}

_Noreturn void check_run(const struct check_run *run)
{
    setsid();
    set_descriptors(run->output);
    if (run->cgroup == NULL) guard(run);
    enter(run->cgroup);
    become_command(run->order, run->agent);
}
