#include "agent/helpers/warden/dispatch.h"
#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/request_check.h"
#include "agent/helpers/warden/start.h"
#include "agent/helpers/warden/stop.h"
#include "agent/helpers/warden/warden_log.h"

static struct request_strings strings; /* too large for a stack that must not grow */

uint32_t dispatch(void *message, size_t size)
{
    const char *fault =
        size > WARDEN_MESSAGE_SIZE_MAX ? "too large" : request_check(message, size, &strings);
    if (fault != NULL) {
        log_warning("rejected a message from the agent (%zu bytes): %s", size, fault);
        return 0;
    }
    uint32_t kind = ((const struct warden_header *)message)->kind;
    switch (kind) {
    case WARDEN_START:
    case WARDEN_START_JOB:
    case WARDEN_START_RUNNER: start_child(message, &strings); break;
    case WARDEN_RUNNER_REQUEST: stop_forward_runner_request(message); break;
    case WARDEN_SIGNAL: stop_signal(message); break;
    case WARDEN_STOP: stop_child(message); break;
    case WARDEN_FREEZE: freeze_child(((const struct warden_freeze *)message)->name); break;
    case WARDEN_THAW: freeze_thaw_child(((const struct warden_freeze *)message)->name); break;
    case WARDEN_LEASE: fence_restore_lease(message); break;
    case WARDEN_FORGET: process_forget(&((const struct warden_forget *)message)->identity); break;
    }
    return kind;
}
