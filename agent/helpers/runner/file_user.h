/* file_user.h — lets a runner that is root access files as the child's user. Root needs this on a
 * share with root_squash, and wherever it must do no more than that user could.
 *
 * The setting applies to the whole process, which has one thread. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_FILE_USER_H
#define BROOD_AGENT_HELPERS_RUNNER_FILE_USER_H

#include "lib/model/schema/agent.pb-c.h"

/* Selects the child's user and groups, or the runner's own, and returns the previous selection.
 * Has no effect if the runner is unprivileged or the child runs as root. Preserves errno. Exits the
 * process if the kernel refuses the change. */
bool file_user_select(const Brood__RunnerRequest *request, bool as_child);

/* Selects the child's user if root cannot reach the path, as below a private directory on a share.
 */
void file_user_select_for(const Brood__RunnerRequest *request, const char *path);

/* Like openat, but tries again as the child's user if access is denied. -1 with errno. */
int file_user_open_directory(const Brood__RunnerRequest *request, int parent, const char *name,
                             int flags);

/* Whether the selected user is denied full access to the open directory. */
bool file_user_is_denied(int directory);

#endif
