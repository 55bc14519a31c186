/* denied_calls.h — tells the user which system calls the filter of an isolated child has denied
 * (docs/design/isolation.md#system-calls). One thread. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_DENIED_CALLS_H
#define BROOD_AGENT_HELPERS_RUNNER_DENIED_CALLS_H

#include "lib/model/schema/agent.pb-c.h"

/* Call it when `listener`, the descriptor of a filter, is readable. Makes the waiting call fail
 * with ENOSYS. The first few different calls are written to the child's log, and added to
 * `report->denied_calls`. */
void denied_calls_answer(int listener, const Brood__SandboxRequest *sandbox,
                         Brood__RunnerReport *report);

#endif
