#include "agent/checks/check_command.h"
#include "agent/launch/command_spawn.h"
#include "agent/logs/decide/error_line.h"
#include "lib/base/deadline.h"
#include "lib/base/exit_text.h"
#include "lib/model/spec/signals.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define KILLED_MS 1000 /* a killed process has ended by then, or hangs in the kernel */
#define READS_MAX 16   /* enough to drain a pipe */

enum stage { RUNNING, IN_GRACE, KILLED };

struct check_command {
    uv_poll_t end; /* of pidfd: readable once it has ended */
    uv_poll_t output;
    uv_timer_t limit;
    unsigned open_handles;
    enum stage stage;
    pid_t pid; /* 0: reaped, or left to command_reap_later */
    int pidfd, output_fd;
    int start_errno; /* why the command could not be started */
    uint64_t limit_ms, end_ms;
    bool over;
    char *program, *cgroup; /* the command's own cgroup; NULL: no cgroups */
    struct error_line words;
    probe_done done;
    void *data;
};

static void on_closed(uv_handle_t *handle)
{
    struct check_command *command = handle->data;
    if (--command->open_handles > 0) return;
    if (command->pidfd >= 0) close(command->pidfd);
    if (command->output_fd >= 0) close(command->output_fd);
    g_free(command->program);
    g_free(command->cgroup);
    g_free(command);
}

static void close_handles(struct check_command *command)
{
    command->over = true;
    if (command->end.data != NULL) uv_close((uv_handle_t *)&command->end, on_closed);
    if (command->output.data != NULL) uv_close((uv_handle_t *)&command->output, on_closed);
    uv_close((uv_handle_t *)&command->limit, on_closed);
}

/* ---------------------------------------------------------------- ending */

/* Without cgroups, the process is a runner, which kills its descendants on SIGTERM. */
static void kill_all(const struct check_command *command)
{
    command_kill_cgroup(command->cgroup);
    kill(command->pid, command->cgroup != NULL ? SIGKILL : SIGTERM);
}

/* For a killed command: a later check reaps it. */
static void reap_later(struct check_command *command)
{
    command_reap_later(command->pid);
    command->pid = 0;
}

/* False if the pipe is empty or closed. */
static bool read_output(struct check_command *command)
{
    static char buffer[65536];
    ssize_t size = read(command->output_fd, buffer, sizeof buffer);
    if (size > 0) error_line_add(&command->words, buffer, (size_t)size);
    if (size == 0) uv_poll_stop(&command->output);
    return size > 0;
}

static void on_output(uv_poll_t *poll, int failed, int events)
{
    (void)failed;
    (void)events;
    read_output(poll->data);
}

static void finish(struct check_command *command, enum probe_result result, const char *how)
{
    g_autofree char *words = error_line_text(&command->words);
    g_autofree char *why = g_strdup_printf("command '%.64s' %s%s%s", command->program, how,
                                           words != NULL ? ": " : "", words != NULL ? words : "");
    close_handles(command);
    command->done(result, result == PROBE_PASSED ? "" : why, command->data);
}

/* As in a shell, 126 and 127 mean that the program could not be executed. */
static enum probe_result result_of(int status)
{
    if (!WIFEXITED(status)) return PROBE_FAILED;
    if (WEXITSTATUS(status) == 126 || WEXITSTATUS(status) == 127) return PROBE_NOT_RUN;
    return WEXITSTATUS(status) == 0 ? PROBE_PASSED : PROBE_FAILED;
}

static void report_exit(struct check_command *command, int status)
{
    g_autofree char *how = NULL;
    bool late = command->stage == KILLED;
    if (late) {
        how = g_strdup_printf("timed out after %" G_GUINT64_FORMAT " ms", command->limit_ms);
    } else {
        int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
        how =
            g_strdup(exit_text(WEXITSTATUS(status), signal, signal_to_name(signal)).after_subject);
    }
    finish(command, late ? PROBE_TIMED_OUT : result_of(status), how);
}

static void on_ended(uv_poll_t *poll, int failed, int events)
{
    struct check_command *command = poll->data;
    int status = 0;
    (void)failed;
    (void)events;
    if (command->over) return;
    if (waitpid(command->pid, &status, WNOHANG) != command->pid) {
        uv_poll_stop(poll); /* a tracer gets its status first; the time limit still applies */
        return;
    }
    command->pid = 0;
    command_kill_cgroup(command->cgroup);
    for (unsigned i = 0; i < READS_MAX; i++)
        if (!read_output(command)) break;
    report_exit(command, status);
}

static void on_limit(uv_timer_t *timer)
{
    struct check_command *command = timer->data;
    uint64_t grace_ms = deadline_grace_ms(timer->loop, command->end_ms, command->limit_ms);
    switch (command->stage) {
    case RUNNING:
        command->stage = IN_GRACE;
        uv_timer_start(timer, on_limit, grace_ms, 0);
        break;
    case IN_GRACE:
        command->stage = KILLED;
        kill_all(command); /* on_ended follows, unless it hangs */
        uv_timer_start(timer, on_limit, KILLED_MS, 0);
        break;
    case KILLED:
        kill(command->pid, SIGKILL);
        reap_later(command);
        report_exit(command, 0);
        break;
    }
}

/* ---------------------------------------------------------------- starting */

static void on_not_run(uv_timer_t *timer)
{
    struct check_command *command = timer->data;
    g_autofree char *how =
        g_strconcat("could not be started: ", g_strerror(command->start_errno), NULL);
    finish(command, PROBE_NOT_RUN, how);
}

/* Returns false with errno set. A negative `fd` leaves errno unchanged. */
static bool watch(struct check_command *command, uv_poll_t *poll, int fd, uv_poll_cb on_readable)
{
    if (fd < 0) return false;
    int status = uv_poll_init(command->limit.loop, poll, fd);
    if (status != 0) {
        errno = -status;
        return false;
    }
    command->open_handles += 1;
    poll->data = command;
    uv_poll_start(poll, UV_READABLE, on_readable);
    return true;
}

static bool start(struct check_command *command, const struct launch_request *request)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        command->start_errno = errno;
        return false;
    }
    command->output_fd = ends[0];
    const int standard[] = {-1, ends[1], ends[1]};
    pid_t pid = -1;
    if (watch(command, &command->output, ends[0], on_output))
        pid = command_spawn(request, command->cgroup, standard, G_N_ELEMENTS(standard));
    if (pid < 0) command->start_errno = errno;
    close(ends[1]);
    if (pid < 0) return false;
    command->pid = pid;
    command->pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
    if (watch(command, &command->end, command->pidfd, on_ended)) return true;
    command->start_errno = errno;
    kill_all(command);
    reap_later(command);
    return false;
}

struct check_command *check_command_begin(uv_loop_t *loop, const struct launch_request *request,
                                          const char *program, const char *cgroup,
                                          uint64_t limit_ms, probe_done done, void *data)
{
    struct check_command *command = g_new0(struct check_command, 1);
    command->program = g_strdup(program);
    command->cgroup = g_strdup(cgroup);
    command->limit_ms = limit_ms;
    command->done = done;
    command->data = data;
    command->pidfd = command->output_fd = -1;
    uv_timer_init(loop, &command->limit);
    command->limit.data = command;
    command->open_handles = 1;
    bool started = start(command, request);
    uv_update_time(loop);
    command->end_ms = uv_now(loop) + limit_ms;
    uv_timer_start(&command->limit, started ? on_limit : on_not_run, started ? limit_ms : 0, 0);
    return command;
}

void check_command_cancel(struct check_command *command)
{
    if (command == NULL || command->over) return;
    if (command->pid > 0) {
        kill_all(command);
        reap_later(command);
    }
    close_handles(command);
}
