/* guardian.h — a process beside the warden: it kills what the warden's death leaves behind, and
 * what a warden that does not run (halted, or waiting for a disk) fails to fence.
 *
 * A death signal reaches the children that the warden started, not what those have started in turn.
 * The next warden clears that up, but there may be none, and then a name could be moved while its
 * former processes live. So the guardian waits for the warden's end and kills the whole base
 * cgroup. Without cgroups there is none: then only the children themselves die with the warden.
 *
 * A warden that has let its fence run late, and that has not run for some seconds more, is killed:
 * it cannot start again what was fenced, while its agent, which lives, may hold the lease still and
 * becomes a warden in its place. */
#ifndef BROOD_AGENT_WARDEN_GUARDIAN_H
#define BROOD_AGENT_WARDEN_GUARDIAN_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* `arguments` are those of main, whose place the guardian uses for a name of its own in ps. */
void guardian_open(char **arguments);
/* At that time (CLOCK_BOOTTIME) all that is fenced is killed, if anything is left; later ones
 * replace it. */
void guardian_set_deadline(uint64_t deadline_ms);
/* The warden runs: said at each turn of its loop. */
void guardian_note_turn(void);
/* Ends it and waits for that. */
void guardian_close(void);
/* Whether `pid` was the guardian that has been reaped; then another one is started, after a while
 * when it did not live long. */
bool guardian_on_end(pid_t pid);
void guardian_on_tick(uint64_t now_ms);

#endif
