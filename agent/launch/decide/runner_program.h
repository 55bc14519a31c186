/* runner_program.h — how a runner gets its RunnerRequest: packed, in base64, in one variable. The
 * child's own variables are inside, because the runner is privileged and must not start with an
 * LD_PRELOAD of theirs. */
#ifndef BROOD_AGENT_LAUNCH_DECIDE_RUNNER_PROGRAM_H
#define BROOD_AGENT_LAUNCH_DECIDE_RUNNER_PROGRAM_H

#define RUNNER_PROGRAM "brood-runner"
#define RUNNER_REQUEST_VARIABLE "BROOD_RUNNER_REQUEST"

/* A runner that executes the program in its own place sends its last report just before that, with
 * its own pid as `main_pid` and with the reading end of a pipe. The report takes effect when the
 * pipe is closed. If the pipe has data instead, the exec has failed, and the report is void. */

/* The runner of an attached command (`brood exec`) gets two more descriptors. It exits with the
 * command's code, or with 128 plus the number of its signal. If it had to kill the command, it dies
 * of SIGKILL. */
enum {
    /* A pipe from the agent. A byte ends the command's input, and end of file kills the command. */
    RUNNER_CONTROL_FD = 3,
    /* The writing end of the command's input. The runner keeps it open, so that the command cannot
     * mistake the loss of its client or agent for the end of a complete input. */
    RUNNER_INPUT_FD,
    RUNNER_ATTACHED_FDS
};

#endif
