/* child_network.h — lets the calling thread create sockets in the network namespace of an isolated
 * child. A socket stays in the namespace in which it was created. Loop thread only. */
#ifndef BROOD_AGENT_PROCESSES_CHILD_NETWORK_H
#define BROOD_AGENT_PROCESSES_CHILD_NETWORK_H

#include <sys/types.h>

/* Whether that runner is in another network than this thread. */
bool child_network_is_private(pid_t runner);
/* Returns a pidfd of the child's runner, which the caller owns, or -1 with errno. */
int child_network_open(pid_t runner);
/* Moves the thread into the network of that runner. Returns false with errno, which is ESRCH if the
 * runner has exited. Otherwise call child_network_leave before returning to the loop. */
bool child_network_enter(int runner);
void child_network_leave(void);
/* Returns a non-blocking TCP socket in that network, or -1 with errno. */
int child_network_socket(int runner, int family);

#endif
