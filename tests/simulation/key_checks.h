/* key_checks.h — the guarantees of docs/guides/on-demand.md about max_running and parameters, for
 * the counters of callers.h. A violation is reported to world_fail.
 *
 *   - A worker gets a place only if its service is then within max_running.
 *   - No process starts with a parameter that was replaced before its assignment.
 *   - In the end, at most max_running processes live, and each has its key's newest parameter.
 *
 * state_checks.h and callers_unsettled show that neither loses a state, a call or an alarm. */
#ifndef BROOD_SIMULATION_KEY_CHECKS_H
#define BROOD_SIMULATION_KEY_CHECKS_H

#include "agent/helpers/warden/protocol.h"
#include "raft_fsm/fsm.h"

/* The only parameter. It is 0 by default, and each request gives it a number that is new. */
#define KEY_PARAMETER "build"

/* Called when a world begins and when it ends. */
void key_checks_open(void);
void key_checks_close(void);
/* Checks this worker from now on. All must belong to one service. Borrows `name`. */
void key_checks_watch(const char *name, unsigned max_running);

/* Called when a command succeeds on the first server to apply it. `state` is the result. */
void key_checks_applied(const struct state *state, const Brood__Command *command);
/* An agent asks for the start of a process with this environment. */
void key_checks_launched(const struct warden_identity *identity, char *const *variables);
/* After the last fault: describes a process that should not live (for g_free), or NULL. */
char *key_checks_unsettled(void);

#endif
