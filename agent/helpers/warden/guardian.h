/* guardian.h — a second process that kills the children if the warden dies, and fences them if the
 * warden is paused or blocked.
 *
 * The parent-death signal reaches only the warden's direct children. Their descendants could still
 * run when the leader moves the child. So the guardian waits for the warden's end and kills the
 * whole base cgroup, and the processes that have left it. Without cgroups there is no guardian.
 *
 * It also kills a warden that misses the fence and stays unresponsive for some seconds. The agent,
 * which may still hold the lease, then becomes a new warden and restarts the children. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_GUARDIAN_H
#define BROOD_AGENT_HELPERS_WARDEN_GUARDIAN_H

#include <stdint.h>
#include <sys/types.h>

/* `arguments` is main's argv, which the guardian overwrites with its name. */
void guardian_open(char **arguments);
/* At that time (CLOCK_BOOTTIME), any remaining process that ends with the lease is killed, except
 * for the suspendable ones if `fence_suspended`. A later call replaces both. */
void guardian_set_deadline(uint64_t deadline_ms, bool fence_suspended);
/* The warden's heartbeat: call it at each turn of the loop. */
void guardian_record_turn(void);
/* Kills the guardian and waits for it to exit. */
void guardian_close(void);
/* Returns whether the reaped `pid` was the guardian. If so, starts another, after a delay if the
 * previous one exited quickly. */
bool guardian_on_end(pid_t pid);
void guardian_on_tick(uint64_t now_ms);

#endif
