/* runner.h — a runner's processes, the warden's requests, and the report to the agent. runner_wait
 * keeps them up to date, so that runner_main.c can be written as sequential code. One
 * thread; everything lasts as long as the process. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_RUNNER_H
#define BROOD_AGENT_HELPERS_RUNNER_RUNNER_H

#include "agent/checks/decide/notify_message.h"
#include "agent/helpers/runner/exec_context.h"
#include "agent/helpers/runner/limit_watch.h"
#include "agent/helpers/runner/private_network.h"
#include "agent/logs/decide/error_line.h"

#define RUNNER_FOREVER UINT64_MAX
#define RUNNER_EXIT_NOT_EXECUTED 127 /* as a shell reports it */

/* A process that the runner waits for. */
struct task {
    pid_t pid;                    /* 0: not running */
    int pidfd;                    /* of one that was adopted, else -1 */
    int outcome;                  /* a socket that gives `failure`, or EOF on exec; -1 after that */
    int filter;                   /* the listener of its system call filter, or -1 */
    int status;                   /* of wait(2), once it has ended */
    struct start_failure failure; /* of class NONE, unless it was not executed */
};

struct runner {
    struct exec_context context;
    struct task main, hook;
    bool has_children;
    bool has_equal_processes; /* a forking command has left several processes, and no pid file names
                                 one */
    struct error_line words;  /* of the newest hook */

    /* The warden's requests: see enum runner_request. */
    bool ready, last_call, kill;
    int stop_signal; /* 0: no stop */
    uint32_t reload;

    Brood__RunnerReport report;
    bool report_unsent;
    int signals, socket, hook_errors[2];
    int cleanup_folder; /* of the request's cleanup_file; -1: none */

    int relay; /* the program's NOTIFY_SOCKET, with process.accept_main_pid; else -1 */
    struct notify_message unforwarded; /* received on the relay but not yet forwarded */
    bool has_unforwarded;

    struct private_network *network; /* NULL: the child has none */
    struct limit_watch *limits;      /* NULL unless it is isolated */
};

/* Blocks all signals. False with errno. */
bool runner_open(struct runner *runner, const Brood__RunnerRequest *request);
/* Connects to NOTIFY_SOCKET, for runner_report. False with errno. */
bool runner_connect(struct runner *runner);
/* Waits until anything happens. False if `until_ms` (CLOCK_BOOTTIME) had passed already. */
bool runner_wait(struct runner *runner, uint64_t until_ms);
/* Sends the report, now or once the socket has room. Never blocks. */
void runner_report(struct runner *runner);
/* Sends one message to the agent. False if the socket has no room now. */
bool runner_send(const struct runner *runner, const Brood__RunnerReport *message);
/* The same, with a copy of `descriptor`. False if it could not be sent now. */
bool runner_send_with_descriptor(const struct runner *runner, const Brood__RunnerReport *message,
                                 int descriptor);

/* Starts `hook` as runner->hook, or the program as runner->main if that is NULL. */
void runner_spawn(struct runner *runner, const Brood__Hook *hook);
/* Turns the runner into the program. Returns only if that fails, possibly as the child's user. */
struct start_failure runner_execute(struct runner *runner);
/* Makes a descendant the main process. False if it is gone. */
bool runner_adopt(struct runner *runner, pid_t pid);
void task_signal(const struct task *task, int number);

/* notify_relay.c. Opens `relay`, and sets the program's NOTIFY_SOCKET to it. False with errno. */
bool notify_relay_open(struct runner *runner);
/* Handles the datagrams that have come, if there is a relay. `main_pid` was the main process before
 * the last reaping, or 0: what it has sent counts even if it has ended since. Never blocks. */
void notify_relay_run(struct runner *runner, pid_t main_pid);

/* Kills all descendants, and waits until they have exited. */
void runner_kill_all(struct runner *runner);

/* attached.c: runs a command of `brood exec`. Returns the wait status with which the runner must
 * exit, once none of the command's processes is left. */
int attached_run(struct runner *runner);

#endif
