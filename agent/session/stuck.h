/* stuck.h — whether this process could be killed. */
#ifndef BROOD_AGENT_SESSION_STUCK_H
#define BROOD_AGENT_SESSION_STUCK_H

#include <stdbool.h>

/* Is a thread in uninterruptible sleep, as on a stalled disk? Then SIGKILL would not end this
 * process, and no new agent could replace it. */
bool process_is_stuck(void);

#endif
