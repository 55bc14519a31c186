/* become.h — makes a new process what its spec says, and leaves nothing in it that was meant for
 * the process that made it. For a child and for what is run beside it, such as a health command.
 * Only calls that are safe after a fork in a program with threads; libc alone. */
#ifndef BROOD_AGENT_WARDEN_BECOME_H
#define BROOD_AGENT_WARDEN_BECOME_H

#include "agent/warden/protocol.h"
#include <stdbool.h>
#include <sys/types.h>

/* File mode mask, open files, priorities, user, directory, signals; it dies with `parent`. False
 * with errno, and with what could not be done in `step`. */
bool process_become(const struct warden_start *start, const char *directory, pid_t parent,
                    enum warden_step *step);

/* `arguments` (at most LIMIT_EXEC_STRINGS) and `variables` end with NULL. A name without a slash is
 * looked for in the PATH of `variables`, and a file without #! is run by the shell. Returns only
 * when no exec succeeded; errno is that of the file that came nearest to it. */
void exec_command(char *const *arguments, char *const *variables);

#endif
