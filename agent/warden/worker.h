/* worker.h — the agent's process: started, and started again when it dies.
 *
 * The warden keeps the executable of the last working agent open, and restarts that. So a
 * broken or missing file does no harm, and only a reload (reload.h) changes the program. If an
 * agent ends before it serves, the next start tries the other program. */
#ifndef BROOD_WARDEN_WORKER_H
#define BROOD_WARDEN_WORKER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* `arguments` (NULL-terminated, [0] is a file or found in PATH) live as long as the warden. */
void worker_open(char *const *arguments);
/* Starts it with a new socket, which becomes the link's. When that fails it is tried again later.
 */
void worker_start(void);
/* Reads WARDEN_LEASE_FD. Renewals have their own socket so that they never queue behind slow starts
 * or unread messages. */
void worker_receive_lease(void);
bool worker_is(pid_t pid);
/* It was reaped: schedules its next start. Returns whether worker_restart has ended it. */
bool worker_on_end(int code, int signal);
/* It has sent WARDEN_SERVING. */
void worker_on_serving(void);
void worker_on_tick(uint64_t now_ms);
bool worker_is_alive(void);
/* Does nothing when it is not alive. */
void worker_signal(int number);

enum worker_program { WORKER_KEPT, WORKER_INSTALLED };
/* Sends it the signal, and starts `program` as soon as it has ended. */
void worker_restart(enum worker_program program, int signal);
/* Whether the agent that worker_restart has signalled is still alive. */
bool worker_is_restarting(void);
/* Whether a leader has renewed the lease for the present agent, and that agent is not being
 * restarted. An extension by witnesses does not count: it needs no registration. */
bool worker_has_renewed(void);
/* Sets the command line on trial, with which WORKER_INSTALLED is started: `size` bytes of
 * NUL-terminated arguments, which are copied. With 0, the kept command line is used again. */
void worker_try_arguments(const char *text, size_t size);
/* Keeps the command line on trial, if there is one, for all later starts. */
void worker_keep_arguments(void);
/* Makes the present agent's program WORKER_KEPT. */
void worker_keep_program(void);
/* Runs the installed program with WARDEN_CHECK_OPTION, in a session of its own, with `output` as
 * its stdout and stderr. Returns the pid, or -1 with errno. */
pid_t worker_start_check(int output);

/* From now on it is not started again. */
void worker_retire(void);

#endif
