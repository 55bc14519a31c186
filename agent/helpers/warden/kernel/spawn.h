/* spawn.h — all that happens from clone to exec. Check commands and the runner use the last three
 * functions too. libc alone; only calls that are safe after fork in a threaded program. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_SPAWN_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_SPAWN_H

#include "agent/helpers/warden/request_check.h"
#include <sys/types.h>

#define SPAWN_LOW_DESCRIPTORS 256

struct spawn {
    const struct warden_start *start;
    const struct request_strings *strings;
    pid_t warden;
    uint64_t tag;             /* see process_tag.h */
    int input, output, error; /* become descriptors 0, 1 and 2 */
    int channel;              /* becomes WARDEN_CHANNEL_FD; -1: it has none */
    int outcome; /* write end of a close-on-exec pipe: struct spawn_outcome, or EOF on exec */
    uint8_t limits[WARDEN_RESOURCES]; /* enum warden_force */
    bool (*enter_limits)(const struct warden_start *start, const uint8_t limits[WARDEN_RESOURCES]);
    uint64_t latest_ms; /* of CLOCK_BOOTTIME: after that it may not be executed any more */
    bool shared; /* CLONE_FILES: the process unshares first, and reports that as step 0. The five
                    descriptors above must be below SPAWN_LOW_DESCRIPTORS */
};

struct spawn_outcome {
    uint32_t step; /* enum warden_step that failed, or 0 */
    int32_t error;
};

/* Makes new processes enter their cgroup themselves, instead of by CLONE_INTO_CGROUP. Linux 6.14
 * and some later ones kill a process that is cloned into another cgroup if cgroup.kill of its
 * parent's cgroup was ever written (they compare the kill counters of two different cgroups). */
void spawn_enter_cgroup_late(void);

/* Like fork, into `cgroup` (-1: ours). *shared asks for CLONE_FILES, and is cleared if that cannot
 * be used. -1 with errno. */
pid_t spawn_clone(int cgroup, bool *shared);
/* Only in the new process: becomes the child, or reports why not and exits. */
[[noreturn]] void spawn_run(const struct spawn *spawn);

/* Sets the caller's oom_score_adj. False with errno. */
bool spawn_set_oom_score(int score);
/* Sets umask, file limit, priorities, user, directory and signal mask, and makes the process die
 * with `parent`. False with errno and the failed `step`. */
bool spawn_become(const struct warden_start *start, const char *directory, pid_t parent,
                  enum warden_step *step);
/* Like spawn_become, but starts at the change of user, for a process that has inherited the
 * rest. */
bool spawn_become_user(const struct warden_start *start, const char *directory, pid_t parent,
                       enum warden_step *step);

/* `arguments` (at most LIMIT_EXEC_STRINGS) and `variables` end with NULL. A name without a slash is
 * looked for in the PATH of `variables`, and a text file without #! is run by the shell. Returns
 * only when no exec succeeded; errno is that of the file that came closest to being executed. */
void spawn_exec(char *const *arguments, char *const *variables);

#endif
