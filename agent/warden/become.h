/* become.h — applies a spec to a new process, and executes its command. Children and their check
 * commands both use it. libc alone; only calls that are safe after fork in a threaded program. */
#ifndef BROOD_AGENT_WARDEN_BECOME_H
#define BROOD_AGENT_WARDEN_BECOME_H

#include "agent/warden/protocol.h"
#include <stdbool.h>
#include <sys/types.h>

/* Sets umask, file limit, priorities, user, directory and signal mask, and makes the process die
 * with `parent`. False with errno and the failed `step`. */
bool process_become(const struct warden_start *start, const char *directory, pid_t parent,
                    enum warden_step *step);
/* The same from the user on, for a process that has inherited the rest. */
bool process_become_user(const struct warden_start *start, const char *directory, pid_t parent,
                         enum warden_step *step);

/* `arguments` (at most LIMIT_EXEC_STRINGS) and `variables` end with NULL. A name without a slash is
 * looked for in the PATH of `variables`, and a file without #! is run by the shell. Returns only
 * when no exec succeeded; errno is that of the file that came nearest to it. */
void exec_command(char *const *arguments, char *const *variables);

#endif
