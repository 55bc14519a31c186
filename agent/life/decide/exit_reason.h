/* exit_reason.h — classifies the end of a process and explains it to the user. Pure. */
#ifndef BROOD_AGENT_LIFE_DECIDE_EXIT_REASON_H
#define BROOD_AGENT_LIFE_DECIDE_EXIT_REASON_H

#include "agent/life/decide/child_exit.h"
#include "lib/model/schema/status.pb-c.h"

/* For g_free. Sets `failure` even for a successful end; the caller clears it then. */
char *exit_reason(const Brood__ChildSpec *spec, const struct child_exit *exit,
                  Brood__ChildStatus__Failure *failure);

/* Whether a program that was being stopped has reported a failure, or crashed. Ending by the stop
 * signal is normal, and a kill after the stop timeout is reported separately. */
bool stop_has_failed(const Brood__ChildSpec *spec, const struct child_exit *exit);

/* Describes a child that was killed after its stop timeout. For g_free; NULL if it was not. */
char *stop_reason_of_kill(const Brood__ChildSpec *spec, const struct child_exit *exit);
/* Describes the calls that a stop has cut off, and another `failure` (or NULL). For g_free. */
char *stop_reason_of_cut_off_calls(const struct child_exit *exit, const char *failure);
/* Describes a program that daemonised, which counts as an exit. For g_free; NULL if it did not. */
char *stop_reason_of_background(const struct child_exit *exit);

/* The text of ChildStatus.exceeded_limit after an OOM kill, for g_free. */
char *exit_reason_of_memory_limit(const Brood__ChildSpec *spec, enum warden_oom oom);

#endif
