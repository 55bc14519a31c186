#include "agent/exec/exec_process.h"
#include "agent/launch/command_spawn.h"
#include "agent/launch/decide/runner_program.h"
#include "lib/base/proc/proc.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#define READ_BYTES 32768
#define INPUT_BYTES_MAX 65536
#define KILL_MS 2000 /* for the runner to kill the command */

/* The first three are the other ends of the command's descriptors of the same number. */
enum source_kind { INPUT, OUTPUT, ERRORS, RUNNER, SOURCES };

struct source {
    int fd;         /* -1: closed */
    uv_poll_t poll; /* initialised if its data is set */
};

struct exec_process {
    struct exec_process_hooks hooks;
    struct source sources[SOURCES];
    uv_timer_t timer; /* reads the last output, or limits the wait for a killed command */
    unsigned open_handles;
    int control; /* see RUNNER_CONTROL_FD */
    pid_t pid;   /* of the runner; 0: it is not running */
    int code;
    char *cgroup; /* its own; NULL: there are no cgroups */
    GByteArray *input;
    bool has_terminal, input_ended, is_paused, is_reported, is_closed;
    bool is_mid_line; /* the last byte of input did not end a line */
};

static void close_descriptor(int *fd)
{
    if (*fd >= 0) close(*fd);
    *fd = -1;
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct exec_process *process = handle->data;
    process->open_handles -= 1;
    if (process->open_handles > 0) return;
    g_byte_array_unref(process->input);
    g_free(process->cgroup);
    g_free(process);
}

static void source_close(struct source *source)
{
    if (source->fd >= 0 && source->poll.data != NULL)
        uv_close((uv_handle_t *)&source->poll, on_handle_closed);
    close_descriptor(&source->fd);
}

/* ---------------------------------------------------------------- input */

static void on_writable(uv_poll_t *poll, int status, int events)
{
    struct exec_process *process = poll->data;
    struct source *source = &process->sources[INPUT];
    GByteArray *input = process->input;
    (void)events;
    if (input->len > 0) {
        ssize_t size = write(source->fd, input->data, input->len);
        bool has_reader = status == 0 && process->pid != 0;
        if (size >= 0) g_byte_array_remove_range(input, 0, (guint)size);
        else if (errno != EAGAIN) has_reader = false;
        if (!has_reader) g_byte_array_set_size(input, 0);
    }
    if (input->len > 0) return;
    uv_poll_stop(poll);
    if (process->input_ended && !process->has_terminal) {
        source_close(source);
        ssize_t ignored = write(process->control, "", 1);
        (void)ignored; /* it fails only if the runner has exited */
    }
    if (!process->is_reported) process->hooks.drained(process->hooks.data);
}

bool exec_process_write(struct exec_process *process, const void *bytes, size_t size)
{
    if (process->input_ended || process->pid == 0 || size == 0) return true;
    char last = ((const char *)bytes)[size - 1];
    process->is_mid_line = last != '\n' && last != '\r';
    g_byte_array_append(process->input, bytes, (guint)size);
    uv_poll_start(&process->sources[INPUT].poll, UV_WRITABLE, on_writable);
    return process->input->len < INPUT_BYTES_MAX;
}

/* A terminal cannot be closed in one direction, so this types its end-of-file character. In the
 * middle of a line, the first one only completes that line. */
static void type_end_of_file(struct exec_process *process)
{
    struct termios modes;
    if (tcgetattr(process->sources[INPUT].fd, &modes) != 0) return;
    if (process->is_mid_line) exec_process_write(process, &modes.c_cc[VEOF], 1);
    exec_process_write(process, &modes.c_cc[VEOF], 1);
}

void exec_process_end_input(struct exec_process *process)
{
    if (process->input_ended) return;
    if (process->has_terminal) type_end_of_file(process);
    process->input_ended = true;
    uv_poll_start(&process->sources[INPUT].poll, UV_WRITABLE, on_writable);
}

void exec_process_resize(struct exec_process *process, const struct winsize *size)
{
    if (process->has_terminal) ioctl(process->sources[INPUT].fd, TIOCSWINSZ, size);
}

/* ---------------------------------------------------------------- output */

/* After the runner's exit, an empty pipe counts as closed: a process outside the command may have
 * opened it too. */
static void read_output(struct exec_process *process, enum source_kind kind)
{
    char bytes[READ_BYTES];
    ssize_t size = read(process->sources[kind].fd, bytes, sizeof bytes);
    if (size > 0) process->hooks.output(kind == ERRORS, bytes, (size_t)size, process->hooks.data);
    else if (size == 0 || errno != EAGAIN || process->pid == 0)
        source_close(&process->sources[kind]);
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct exec_process *process = poll->data;
    (void)status, (void)events;
    read_output(process, poll == &process->sources[ERRORS].poll ? ERRORS : OUTPUT);
}

static void read_last_output(uv_timer_t *timer)
{
    struct exec_process *process = timer->data;
    for (enum source_kind kind = OUTPUT; kind <= ERRORS; kind++) {
        if (process->sources[kind].fd >= 0) read_output(process, kind);
        if (process->sources[kind].fd >= 0 || process->is_closed) return;
    }
    uv_timer_stop(timer);
    process->is_reported = true;
    process->hooks.ended(process->code, process->hooks.data);
}

static void watch_output(struct exec_process *process)
{
    for (enum source_kind kind = OUTPUT; kind <= ERRORS; kind++) {
        struct source *source = &process->sources[kind];
        if (source->fd < 0) continue;
        if (process->is_paused) uv_poll_stop(&source->poll);
        else uv_poll_start(&source->poll, UV_READABLE, on_readable);
    }
    if (process->is_paused) uv_timer_stop(&process->timer);
    else if (process->pid == 0) uv_timer_start(&process->timer, read_last_output, 1, 1);
}

void exec_process_pause_output(struct exec_process *process, bool is_paused)
{
    if (process->is_paused == is_paused || process->is_reported) return;
    process->is_paused = is_paused;
    watch_output(process);
}

/* ---------------------------------------------------------------- ending */

/* Processes remain only if the runner was killed or hangs. The cgroup may then stay until the
 * warden removes the child's. */
static void remove_cgroup(const struct exec_process *process)
{
    command_kill_cgroup(process->cgroup);
    if (process->cgroup != NULL) rmdir(process->cgroup);
}

static void dispose(uv_timer_t *timer)
{
    struct exec_process *process = timer->data;
    remove_cgroup(process);
    if (process->pid != 0) command_reap_later(process->pid);
    for (enum source_kind kind = INPUT; kind < SOURCES; kind++)
        source_close(&process->sources[kind]);
    uv_close((uv_handle_t *)timer, on_handle_closed);
}

static void on_runner_exit(uv_poll_t *poll, int status, int events)
{
    struct exec_process *process = poll->data;
    int result = 0;
    (void)status, (void)events;
    process->code = EXEC_PROCESS_KILLED;
    /* This fails if a tracer has yet to collect the status. */
    if (waitpid(process->pid, &result, WNOHANG) != process->pid) command_reap_later(process->pid);
    else if (WIFEXITED(result)) process->code = WEXITSTATUS(result);
    process->pid = 0;
    source_close(&process->sources[RUNNER]);
    if (process->is_closed) {
        dispose(&process->timer);
    } else {
        remove_cgroup(process);
        watch_output(process);
    }
}

void exec_process_close(struct exec_process *process)
{
    if (process == NULL) return;
    process->is_closed = true;
    close_descriptor(&process->control);
    if (process->pid == 0) {
        dispose(&process->timer);
        return;
    }
    for (enum source_kind kind = INPUT; kind <= ERRORS; kind++)
        source_close(&process->sources[kind]);
    kill(process->pid, SIGCONT); /* the command may have stopped its parent */
    uv_timer_start(&process->timer, dispose, KILL_MS, 0);
}

/* ---------------------------------------------------------------- starting */

/* These functions return false with errno. `given` receives the runner's descriptors. */

static bool open_pipe(int *reader, int *writer)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) return false;
    *reader = ends[0];
    *writer = ends[1];
    return true;
}

static bool duplicate(int fd, int *copy)
{
    *copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    return *copy >= 0;
}

static bool open_pipes(struct exec_process *process, int *given)
{
    if (!open_pipe(&given[INPUT], &process->sources[INPUT].fd)) return false;
    if (!open_pipe(&process->sources[OUTPUT].fd, &given[OUTPUT])) return false;
    return open_pipe(&process->sources[ERRORS].fd, &given[ERRORS]);
}

static bool open_terminal(struct exec_process *process, pid_t isolated_runner,
                          const struct winsize *size, int *given)
{
    const int flags = O_RDWR | O_NOCTTY | O_CLOEXEC;
    /* An isolated child has terminals of its own, and could not find the name of another. */
    int master = isolated_runner != 0 ? proc_open(isolated_runner, "root/dev/pts/ptmx", flags)
                                      : posix_openpt(flags);
    if (master < 0) return false;
    process->sources[INPUT].fd = master;
    if (unlockpt(master) != 0) return false;
    exec_process_resize(process, size);
    struct termios modes;
    if (tcgetattr(master, &modes) != 0) return false;
    modes.c_iflag |= IUTF8; /* as LANG says */
    if (tcsetattr(master, TCSANOW, &modes) != 0) return false;
    given[INPUT] = ioctl(master, TIOCGPTPEER, flags);
    if (given[INPUT] < 0) return false;
    /* The runner gives it to the child's group, which must not be able to write to it. */
    if (fchmod(given[INPUT], 0600) != 0) return false;
    if (!duplicate(given[INPUT], &given[OUTPUT])) return false;
    if (!duplicate(given[INPUT], &given[ERRORS])) return false;
    return duplicate(master, &process->sources[OUTPUT].fd);
}

/* Also makes the descriptors non-blocking. */
static bool watch_sources(struct exec_process *process)
{
    for (enum source_kind kind = INPUT; kind < SOURCES; kind++) {
        struct source *source = &process->sources[kind];
        if (source->fd < 0) continue;
        int status = uv_poll_init(process->timer.loop, &source->poll, source->fd);
        if (status != 0) {
            errno = -status;
            return false;
        }
        source->poll.data = process;
        process->open_handles += 1;
    }
    uv_poll_start(&process->sources[RUNNER].poll, UV_READABLE, on_runner_exit);
    watch_output(process);
    return true;
}

static bool start(struct exec_process *process, const struct launch_request *request,
                  const struct winsize *terminal, int *given)
{
    bool is_open;
    if (terminal != NULL)
        is_open = open_terminal(process, request->isolated_runner, terminal, given);
    else is_open = open_pipes(process, given);
    if (!is_open) return false;
    if (!open_pipe(&given[RUNNER_CONTROL_FD], &process->control)) return false;
    if (!duplicate(process->sources[INPUT].fd, &given[RUNNER_INPUT_FD])) return false;
    pid_t pid = command_spawn(request, process->cgroup, given, RUNNER_ATTACHED_FDS);
    if (pid < 0) return false;
    process->pid = pid;
    process->sources[RUNNER].fd = (int)syscall(SYS_pidfd_open, pid, 0);
    if (process->sources[RUNNER].fd < 0) return false;
    return watch_sources(process);
}

struct exec_process *exec_process_open(uv_loop_t *loop, const struct launch_request *request,
                                       const char *cgroup, const struct winsize *terminal,
                                       const struct exec_process_hooks *hooks)
{
    struct exec_process *process = g_new0(struct exec_process, 1);
    process->hooks = *hooks;
    process->has_terminal = terminal != NULL;
    process->input = g_byte_array_new();
    process->control = -1;
    for (enum source_kind kind = INPUT; kind < SOURCES; kind++)
        process->sources[kind].fd = -1;
    if (cgroup != NULL)
        process->cgroup = g_strdup_printf("%s/brood-exec-%" G_GUINT64_FORMAT, cgroup, uv_hrtime());
    uv_timer_init(loop, &process->timer);
    process->timer.data = process;
    process->open_handles = 1;

    int given[RUNNER_ATTACHED_FDS] = {-1, -1, -1, -1, -1};
    bool started = start(process, request, terminal, given);
    int error = errno;
    for (size_t i = 0; i < G_N_ELEMENTS(given); i++)
        close_descriptor(&given[i]);
    if (started) return process;
    exec_process_close(process);
    errno = error;
    return NULL;
}
