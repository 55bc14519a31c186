/* runner_request.h — rewrites a finished launch_request so that it starts a runner
 * (agent/helpers/runner/), which then starts the command. Any thread; nothing blocks. */
#ifndef BROOD_AGENT_LAUNCH_RUNNER_REQUEST_H
#define BROOD_AGENT_LAUNCH_RUNNER_REQUEST_H

#include "agent/processes/warden_link.h"
#include "lib/model/schema/agent.pb-c.h"

/* Call it once, before the other functions. The runner is in the same directory as `warden`. */
void runner_request_locate(const char *warden);
/* The path of the runner. */
const char *runner_request_program(void);
/* `status` has the marks of its state directories. `weak`: the node has no cgroups. `cleanup_file`
 * has the start's OwedCleanup; NULL: it has none. */
void runner_request_of_child(struct launch_request *request, const Brood__ChildSpec *spec,
                             const Brood__ChildStatus *status, bool weak, const char *cleanup_file);
/* All that is needed to clean up after `request`, which must not have been rewritten yet. For
 * message_free; NULL if the spec needs no clean-up. */
Brood__OwedCleanup *runner_request_owed_cleanup(const struct launch_request *request,
                                                const Brood__ChildSpec *spec);
/* Fills `request`, for launch_request_clear, with the start of a runner that only cleans up. The
 * secrets of `owed` must be plain. */
void runner_request_of_cleanup(struct launch_request *request, const Brood__OwedCleanup *owed,
                               bool weak, const char *cleanup_file);
/* The command of `spec` is a check of the child with this pid, and runs in its sandbox. With `weak`
 * the runner stays, to kill whatever the command leaves behind. */
void runner_request_of_check(struct launch_request *request, const Brood__ChildSpec *spec,
                             pid_t child, bool weak);
/* The same for a command of `brood exec`. The runner always stays, and needs the descriptors that
 * runner_program.h lists. */
void runner_request_of_attached(struct launch_request *request, const Brood__ChildSpec *spec,
                                pid_t child, bool weak);
/* Returns how long a runner may outlive the stop timeout, in milliseconds. */
uint32_t runner_cleanup_ms(const Brood__ChildSpec *spec);

#endif
