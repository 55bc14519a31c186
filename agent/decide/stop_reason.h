/* stop_reason.h — what is to be told of an end beside how the program ended: that it had to be
 * killed, and what it had put into the background. Pure. */
#ifndef BROOD_AGENT_DECIDE_STOP_REASON_H
#define BROOD_AGENT_DECIDE_STOP_REASON_H

#include "agent/decide/restart_policy.h"

/* That it, or what it had left, did not end in time after it was asked to. For g_free; NULL: all
 * ended as asked. */
char *stop_reason_of_kill(const struct child_exit *exit);
/* That a program nobody had asked to end has gone into the background, which is the end of it here.
 * For g_free; NULL: it has not. */
char *stop_reason_of_background(const struct child_exit *exit);

#endif
