/* check_run.h — from fork to exec of a check's command, in the new process. It is in a cgroup of
 * its own below the child's, so that all that it starts can be ended with it. Where there are no
 * cgroups a guard stays beside it, which takes in what it leaves, and kills that. */
#ifndef BROOD_AGENT_CHECKS_CHECK_RUN_H
#define BROOD_AGENT_CHECKS_CHECK_RUN_H

#include "agent/warden_link.h"
#include <sys/types.h>

#define CHECK_RUN_FAILED 127 /* its exit code when it could not be run; a shell's */

struct check_run {
    const struct launch_order *order;
    const char *cgroup; /* its own, which may be there already; NULL: there are none */
    int output;         /* becomes its descriptors 1 and 2. Why it could not be run stands there */
    pid_t agent;        /* it ends with that one */
};

/* Only in the new process, with every signal blocked. A guard ends as the command does, and ends
 * that when it is sent SIGTERM. */
_Noreturn void check_run(const struct check_run *run);

#endif
