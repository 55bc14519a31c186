/* dispatch.h — does what an agent's message asks for. */
#ifndef BROOD_AGENT_WARDEN_DISPATCH_H
#define BROOD_AGENT_WARDEN_DISPATCH_H

#include <stdbool.h>
#include <stddef.h>

/* Checks the message (request.h) and carries it out; one that is not well formed is refused with a
 * line in the log, whatever its bytes are. True: the agent is leaving. */
bool dispatch(void *message, size_t size);

#endif
