/* spawn.h — what happens between clone and exec, in the new process. */
#ifndef BROOD_AGENT_WARDEN_SPAWN_H
#define BROOD_AGENT_WARDEN_SPAWN_H

#include "agent/warden/request.h"
#include <sys/types.h>

#define SPAWN_LOW_DESCRIPTORS 256

struct spawn {
    const struct warden_start *start;
    const struct request_strings *strings;
    pid_t warden;
    int input, output, error; /* become descriptors 0, 1 and 2 */
    int channel;              /* becomes WARDEN_CHANNEL_FD; -1: it has none */
    int outcome; /* write end of a close-on-exec pipe: spawn_outcome come out of it, and its end
                  * when exec succeeds */
    const uint8_t *limits; /* enum warden_force, for each enum warden_resource */
    uint64_t latest_ms;    /* of CLOCK_BOOTTIME: after that it may not be executed any more */
    bool shared; /* the descriptors are the warden's own: to be copied first, which is told by
                  * news of step 0. The five above are below SPAWN_LOW_DESCRIPTORS then */
};

struct spawn_outcome {
    uint32_t step; /* enum warden_step that failed, or 0 */
    int32_t error;
};

/* From now on new processes move into their cgroup instead of being born there. Linux 6.14 and some
 * later ones kill what is born in another cgroup than its parent's when that one's cgroup.kill has
 * ever been written (they compare the kills of two different cgroups). */
void spawn_enter_cgroup_late(void);

/* Like fork, into the cgroup of the descriptor `cgroup` (-1: into ours). With *shared the new
 * process has not a copy of our descriptors but these themselves (cleared where the kernel
 * refuses). Sets `pidfd` (-1 where the kernel has none). -1 with errno. */
pid_t spawn_clone(int cgroup, bool *shared, int *pidfd);
/* Only in the new process: becomes the child, or reports why not and exits. */
_Noreturn void spawn_run(const struct spawn *spawn);

#endif
