/* exec_process.h — a running command of `brood exec`, with its pipes or its terminal. Loop thread
 * only. The caller must ignore SIGPIPE. */
#ifndef BROOD_AGENT_EXEC_EXEC_PROCESS_H
#define BROOD_AGENT_EXEC_EXEC_PROCESS_H

#include "agent/processes/warden_link.h"
#include <sys/ioctl.h>
#include <uv.h>

#define EXEC_PROCESS_KILLED (-1)

/* They are called only from the loop, and may call any of the functions below. */
struct exec_process_hooks {
    void *data;
    /* `bytes` is borrowed. With a terminal, `is_stderr` is always false. */
    void (*output)(bool is_stderr, const void *bytes, size_t size, void *data);
    /* All queued input has been written. */
    void (*drained)(void *data);
    /* The last call, after all output. `code` is the exit code, 128 plus the number of a signal, or
     * EXEC_PROCESS_KILLED if the command was killed with the child. */
    void (*ended)(int code, void *data);
};

struct exec_process;
/* Starts a request from runner_request_of_attached. `cgroup` is the directory of the child's
 * cgroup, or NULL. With a `terminal` size the command gets a terminal instead of pipes. Keeps no
 * pointer to the arguments. Returns NULL with errno. */
struct exec_process *exec_process_open(uv_loop_t *loop, const struct launch_request *request,
                                       const char *cgroup, const struct winsize *terminal,
                                       const struct exec_process_hooks *hooks);
/* Kills what is still running. No hook is called any more, and the loop frees it. Accepts NULL. */
void exec_process_close(struct exec_process *process);

/* Queues a copy of the input. Returns false if the caller must wait for `drained` before it writes
 * more. Input after exec_process_end_input or after the command's exit is discarded. */
bool exec_process_write(struct exec_process *process, const void *bytes, size_t size);
/* The command reads end of file after the queued input. */
void exec_process_end_input(struct exec_process *process);
/* While it is paused, neither `output` nor `ended` is called. */
void exec_process_pause_output(struct exec_process *process, bool is_paused);
/* Has no effect without a terminal. */
void exec_process_resize(struct exec_process *process, const struct winsize *size);

#endif
