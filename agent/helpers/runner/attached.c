/* attached.c — the runner of a command of `brood exec`. It kills all of the command's processes
 * when the command exits, the child ends, or the agent closes the control pipe or dies. None of
 * this requires cgroups or a responsive agent. */
#include "agent/helpers/runner/runner.h"
#include "agent/launch/decide/runner_program.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXIT_SIGNAL_BASE 128    /* as in a shell */
#define EXIT_NOT_EXECUTABLE 126 /* likewise */
#define KILLED W_EXITCODE(0, SIGKILL)

[[noreturn]] static void fail(const char *operation)
{
    fprintf(stderr, "brood: cannot %s: %s\n", operation, g_strerror(errno));
    _exit(RUNNER_EXIT_NOT_EXECUTED);
}

[[noreturn]] static void become_command(struct exec_context *context, pid_t parent)
{
    const Brood__RunnerRequest *request = context->request;
    close(RUNNER_CONTROL_FD);
    close(RUNNER_INPUT_FD);
    setsid();
    if (isatty(STDIN_FILENO)) {
        if (ioctl(STDIN_FILENO, TIOCSCTTY, 0) != 0) fail("set the controlling terminal");
    }
    if (request->has_uid) {
        /* Otherwise the user could not open /dev/stdin. */
        if (fchown(STDIN_FILENO, request->uid, request->gid) != 0)
            fail("change the owner of the input");
    }
    Brood__Hook command = BROOD__HOOK__INIT;
    command.command = context->spec->command;
    command.n_command = context->spec->n_command;
    command.privileges = spec_process(context->spec)->privileges;
    struct start_failure failure;
    bool is_ready = true;
    if (command.privileges != BROOD__PRIVILEGES__FULL)
        is_ready = sandbox_join(context, request->check_of, &failure);
    if (is_ready) failure = exec_context_execute(context, &command, parent, 0);
    fprintf(stderr, "brood: %s\n", failure.reason);
    Brood__ChildSpec child = *context->spec;
    child.n_command = 0; /* the sandbox was not made for this one */
    g_autofree char *unseen = sandbox_explain_missing_path(&child, failure.reason);
    if (unseen != NULL) fprintf(stderr, "brood: %s\n", unseen);
    bool is_refused =
        failure.class == BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND && !failure.not_found;
    _exit(is_refused ? EXIT_NOT_EXECUTABLE : RUNNER_EXIT_NOT_EXECUTED);
}

/* Handles the next event. `child` is a pidfd. Returns false if the command must not continue. */
static bool handle_event(struct runner *runner, int child, int timeout_ms)
{
    enum { CHILD, CONTROL, SIGNALS };
    struct pollfd sources[] = {
        [CHILD] = {.fd = child, .events = POLLIN},
        [CONTROL] = {.fd = RUNNER_CONTROL_FD, .events = POLLIN},
        [SIGNALS] = {.fd = runner->signals, .events = POLLIN},
    };
    poll(sources, G_N_ELEMENTS(sources), timeout_ms);
    if (sources[CHILD].revents != 0 || (sources[CONTROL].revents & POLLHUP) != 0) return false;
    if (sources[CONTROL].revents != 0) {
        char byte;
        if (read(RUNNER_CONTROL_FD, &byte, 1) != 1) return false;
        dup2(RUNNER_CONTROL_FD, RUNNER_INPUT_FD); /* closes it, but keeps its number in use */
    }
    if (sources[SIGNALS].revents != 0) runner_wait(runner, RUNNER_FOREVER);
    return !runner->kill;
}

int attached_run(struct runner *runner)
{
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) fail("become a subreaper");
    prctl(PR_SET_PDEATHSIG, 0); /* it must outlive the agent to kill the command */
    int child = (int)syscall(SYS_pidfd_open, runner->context.request->check_of, 0);
    if (child < 0) fail("find the child's process");
    if (!handle_event(runner, child, 0)) return KILLED;

    pid_t self = getpid();
    runner->main.pid = fork();
    if (runner->main.pid < 0) fail("start the command");
    if (runner->main.pid == 0) become_command(&runner->context, self);
    runner->has_children = true;
    bool may_continue = true;
    while (may_continue && runner->main.pid > 0)
        may_continue = handle_event(runner, child, -1);
    runner_kill_all(runner);

    /* A command that has just stopped the child, for example, keeps its own exit code. */
    int status = runner->main.status;
    if (WIFEXITED(status)) return status;
    return may_continue ? W_EXITCODE(EXIT_SIGNAL_BASE + WTERMSIG(status), 0) : KILLED;
}
