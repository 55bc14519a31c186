/* notify.h — hears what one child says on its NOTIFY_SOCKET, and believes its own processes alone.
 * Loop thread only. A datagram is taken out of the socket only after it was dealt with: should the
 * agent die in between, its successor hears it again. */
#ifndef BROOD_AGENT_CHECKS_NOTIFY_H
#define BROOD_AGENT_CHECKS_NOTIFY_H

#include "agent/decide/notify_message.h"
#include "agent/process_owner.h"
#include <uv.h>

struct notify;
/* Takes `socket` over, also when it fails (NULL). `belonging` is copied, but for the name and the
 * cgroup's path, which stay the caller's. `said` may close it. */
struct notify *notify_open(uv_loop_t *loop, int socket, const struct process_owner *process_owner,
                           void (*said)(const struct notify_message *message, void *data),
                           void *data);
/* Hears what waits already. */
void notify_drain(struct notify *notify);
/* Freed by the loop's next turn. NULL is taken. */
void notify_close(struct notify *notify);

#endif
