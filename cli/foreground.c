#include "cli/foreground.h"
#include "lib/base/error.h"
#include "lib/base/exit_text.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/memory_file.h"
#include "lib/base/handles.h"
#include <signal.h>
#include <string.h>
#include <unistd.h>

/* Static, because the loop closes them after the command has returned. */
static uv_signal_t terminate, interrupt;
static uv_timer_t limit;
static bool is_stopping;

static void on_stop_signal(uv_signal_t *handle, int number)
{
    (void)handle;
    (void)number;
    is_stopping = true;
}

void foreground_begin(uv_loop_t *loop)
{
    signal(SIGPIPE, SIG_IGN);
    uv_timer_init(loop, &limit);
    uv_signal_init(loop, &terminate);
    uv_signal_init(loop, &interrupt);
    uv_signal_start(&terminate, on_stop_signal, SIGTERM);
    uv_signal_start(&interrupt, on_stop_signal, SIGINT);
}

void foreground_end(void)
{
    HANDLES_CLOSE(NULL, NULL, &limit, &terminate, &interrupt);
}

bool foreground_is_stopping(void)
{
    return is_stopping;
}

static void on_limit(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

static bool await(const bool *happened, int64_t limit_ms, bool delays_stop)
{
    uv_update_time(limit.loop);
    uv_timer_start(&limit, on_limit,
                   limit_ms == FOREGROUND_NO_LIMIT ? INT64_MAX : (uint64_t)limit_ms, 0);
    while (!*happened && (delays_stop || !is_stopping) && uv_is_active((uv_handle_t *)&limit))
        uv_run(limit.loop, UV_RUN_ONCE);
    uv_timer_stop(&limit);
    return *happened;
}

bool foreground_await(const bool *happened, int64_t limit_ms)
{
    return await(happened, limit_ms, false);
}

void foreground_sleep(int64_t limit_ms)
{
    foreground_await(&is_stopping, limit_ms);
}

void foreground_finish(const bool *happened, int64_t limit_ms)
{
    is_stopping = false;
    foreground_await(happened, limit_ms);
    is_stopping = true;
}

struct program_run {
    uv_process_t process;
    bool ended;
    int status, signal;
};

static void on_program_end(uv_process_t *process, int64_t status, int signal)
{
    struct program_run *run = process->data;
    run->ended = true;
    run->status = (int)status;
    run->signal = signal;
}

/* A file rather than a pipe, so that a program that does not read it blocks nothing. -1: error. */
static int open_input(const char *text, GError **error)
{
    int descriptor = memory_file_open("input", text, strlen(text));
    if (descriptor < 0) fail_errno(error, "write", "the standard input of a program");
    return descriptor;
}

static bool await_program(const struct foreground_program *program, struct program_run *run,
                          GError **error)
{
    const char *file = program->command[0];
    if (!await(&run->ended, program->timeout_ms, program->delays_stop)) {
        kill(-run->process.pid, SIGKILL);
        await(&run->ended, FOREGROUND_NO_LIMIT, program->delays_stop);
        return error_set(error, ERROR_FAILED, "command '%s' timed out and was killed", file);
    }
    if (run->signal == 0 && run->status == 0) return true;
    return error_set(error, ERROR_FAILED, "command '%s' %s", file,
                     exit_text(run->status, run->signal, NULL).after_subject);
}

bool foreground_run(const struct foreground_program *program, GError **error)
{
    int input = -1;
    if (program->input != NULL) {
        input = open_input(program->input, error);
        if (input < 0) return false;
    }
    uv_stdio_container_t streams[] = {{input >= 0 ? UV_INHERIT_FD : UV_IGNORE, .data.fd = input},
                                      {UV_INHERIT_FD, .data.fd = STDOUT_FILENO},
                                      {UV_INHERIT_FD, .data.fd = STDERR_FILENO}};
    const uv_process_options_t spawn = {.exit_cb = on_program_end,
                                        .file = program->command[0],
                                        .args = program->command,
                                        .env = program->environment,
                                        .flags = UV_PROCESS_DETACHED, /* a group, to kill */
                                        .stdio = streams,
                                        .stdio_count = G_N_ELEMENTS(streams)};
    struct program_run *run = g_new0(struct program_run, 1);
    run->process.data = run;
    int code = uv_spawn(limit.loop, &run->process, &spawn);
    if (input >= 0) close(input);
    bool succeeded;
    if (code == 0) succeeded = await_program(program, run, error);
    else
        succeeded =
            error_set(error, ERROR_FAILED, "cannot run '%s': %s", spawn.file, uv_strerror(code));
    HANDLES_CLOSE(g_free, run, &run->process);
    return succeeded;
}
