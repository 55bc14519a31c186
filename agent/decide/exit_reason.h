/* exit_reason.h — what a process's end is called: a class, and words that help whoever reads them.
 * Pure. */
#ifndef BROOD_AGENT_DECIDE_EXIT_REASON_H
#define BROOD_AGENT_DECIDE_EXIT_REASON_H

#include "agent/decide/restart_policy.h"
#include "model/brood.pb-c.h"

/* For g_free. Sets `failure`, also for an end that is a success: the caller knows better. */
char *exit_reason(const Brood__ChildSpec *spec, const struct child_exit *exit,
                  Brood__ChildStatus__Failure *failure);

/* That it, or what it had left, did not end in time after it was asked to. For g_free; NULL: all
 * ended as asked. */
char *stop_reason_of_kill(const struct child_exit *exit);
/* That a program nobody had asked to end has gone into the background, which is the end of it here.
 * For g_free; NULL: it has not. */
char *stop_reason_of_background(const struct child_exit *exit);

#endif
