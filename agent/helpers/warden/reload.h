/* reload.h — replaces the agent by the program that is installed now, without risk to the children.
 *
 * 1. That program runs with WARDEN_CHECK_OPTION while the agent goes on. If it fails or is too
 *    slow, the reload fails and nothing has changed.
 * 2. The agent is asked to exit, and killed if it is slow. Then the new one is started.
 * 3. The reload is done when the new agent has renewed the lease with a leader. If it ends first,
 *    or takes too long, the reload fails and the previous program is started again.
 *
 * One reload runs at a time; further requests wait. The outcome is logged, and sent to the client
 * of WARDEN_RELOAD_SOCKET. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_RELOAD_H
#define BROOD_AGENT_HELPERS_WARDEN_RELOAD_H

#include <stdint.h>
#include <sys/types.h>

/* Listens for requests. A failure is logged; signals still work then. */
void reload_open(void);
/* Fails the reload that is under way, and accepts no more. */
void reload_close(void);

/* A signal has requested one. */
void reload_request(void);
/* Begins a reload if one is requested and none is under way. Call it for SOURCE_RELOAD. */
void reload_begin_next(void);
/* Whether step 2 or 3 is under way. */
bool reload_is_replacing(void);

/* A process was reaped. Returns whether it was the check. `code` is -1 after a signal. */
bool reload_on_end(pid_t pid, int code, int signal);
/* The agent has ended, and not by agent_process_restart. */
void reload_on_agent_end(int code, int signal);
/* After agent_process_receive_lease. */
void reload_on_lease(void);
void reload_on_tick(uint64_t now_ms);

#endif
