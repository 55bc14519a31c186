/* runner_program.h — how a runner gets its RunnerOrder: packed, in base64, in one variable. The
 * child's own variables are inside, because the runner is privileged and must not start with an
 * LD_PRELOAD of theirs. */
#ifndef BROOD_RUNNER_PROGRAM_H
#define BROOD_RUNNER_PROGRAM_H

#define RUNNER_PROGRAM "brood-runner"
#define RUNNER_ORDER_VARIABLE "BROOD_RUNNER_ORDER"

#endif
