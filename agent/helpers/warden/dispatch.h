/* dispatch.h — carries out the agent's requests. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_DISPATCH_H
#define BROOD_AGENT_HELPERS_WARDEN_DISPATCH_H

#include <stddef.h>
#include <stdint.h>

/* Checks the message (request_check.h), carries it out and returns its kind; WARDEN_SERVING,
 * WARDEN_LEAVING and WARDEN_SHUTDOWN are left to the caller. Logs a malformed one and returns 0. */
uint32_t dispatch(void *message, size_t size);

#endif
