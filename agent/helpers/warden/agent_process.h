/* agent_process.h — the agent's process: started, and started again when it dies.
 *
 * The warden keeps the executable of the last working agent open, and restarts that. So a
 * broken or missing file does no harm, and only a reload (reload.h) changes the program. If an
 * agent ends before it serves, the next start tries the other program. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_AGENT_PROCESS_H
#define BROOD_AGENT_HELPERS_WARDEN_AGENT_PROCESS_H

#include <stdint.h>
#include <sys/types.h>

/* `arguments` (NULL-terminated, [0] is a file or found in PATH) live as long as the warden. */
void agent_process_open(char *const *arguments);
/* Starts it with a new socket, which becomes the link's. When that fails it is tried again later.
 */
void agent_process_start(void);
/* Reads WARDEN_LEASE_FD. Renewals have their own socket so that they never queue behind slow starts
 * or unread messages. */
void agent_process_receive_lease(void);
bool agent_process_is(pid_t pid);
/* It was reaped: schedules its next start. Returns whether agent_process_restart has ended it. */
bool agent_process_on_end(int code, int signal);
/* It has sent WARDEN_SERVING. */
void agent_process_on_serving(void);
void agent_process_on_tick(uint64_t now_ms);
bool agent_process_is_alive(void);
/* Does nothing when it is not alive. */
void agent_process_signal(int number);

enum agent_program { AGENT_PROGRAM_KEPT, AGENT_PROGRAM_INSTALLED };
/* Sends it the signal, and starts `program` as soon as it has ended. */
void agent_process_restart(enum agent_program program, int signal);
/* Whether the agent that agent_process_restart has signalled is still alive. */
bool agent_process_is_restarting(void);
/* Whether a leader has renewed the lease for the present agent, and that agent is not being
 * restarted. An extension by witnesses does not count: it needs no registration. */
bool agent_process_has_renewed(void);
/* Sets the candidate command line, with which AGENT_PROGRAM_INSTALLED is started: `size` bytes of
 * NUL-terminated arguments, which are copied. With 0, the kept command line is used again. */
void agent_process_try_arguments(const char *text, size_t size);
/* Keeps the candidate command line, if there is one, for all later starts. */
void agent_process_keep_arguments(void);
/* Makes the present agent's program AGENT_PROGRAM_KEPT. */
void agent_process_keep_program(void);
/* Runs the installed program with WARDEN_CHECK_OPTION, in a session of its own, with `output` as
 * its stdout and stderr. Returns the pid, or -1 with errno. */
pid_t agent_process_start_check(int output);

/* From now on it is not started again. */
void agent_process_retire(void);

#endif
