/* check_command.h — runs a check's command with a timeout and with the child's environment, user,
 * directory and limits. Its subprocesses are killed when it exits. Loop thread only. */
#ifndef BROOD_AGENT_CHECKS_CHECK_COMMAND_H
#define BROOD_AGENT_CHECKS_CHECK_COMMAND_H

#include "agent/checks/probe.h"
#include "agent/processes/warden_link.h"
#include <stdint.h>
#include <uv.h>

/* The cgroups of a child's checks, below its own. They last as long as that, so that their CPU time
 * can be told from the child's. */
#define CHECK_CGROUP "brood-check"
#define BUSY_CHECK_CGROUP "brood-check-busy"

struct check_command;
/* `request` is borrowed for the call. `program` is the command's name in `why`. `cgroup` is the
 * directory of a cgroup for this command alone, below the child's; on a node without cgroups it is
 * NULL, and `request` must start a runner. `done` is called once, from the loop, at the latest
 * shortly after `limit_ms`. `why` is "" after exit code 0, and otherwise ends with the command's
 * last line of output. */
struct check_command *check_command_begin(uv_loop_t *loop, const struct launch_request *request,
                                          const char *program, const char *cgroup,
                                          uint64_t limit_ms, probe_done done, void *data);
/* Kills it; `done` is not called any more. Accepts NULL. */
void check_command_cancel(struct check_command *command);

#endif
