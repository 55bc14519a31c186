/* worker.h — the agent's process: started, and started again when it dies. */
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
/* It was reaped: its next start is set for a little later. */
void worker_on_end(int code, int signal);
void worker_on_tick(uint64_t now_ms);
bool worker_is_alive(void);
/* Does nothing when it is not alive. */
void worker_signal(int number);
/* From now on it is not started again. */
void worker_retire(void);

#endif
