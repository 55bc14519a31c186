/* notify_socket.h — receives a child's sd_notify(3) messages, and ignores those of other processes.
 * A datagram is removed from the socket only after it was handled, so that the next agent gets it
 * if this one dies in between. Loop thread only. */
#ifndef BROOD_AGENT_CHECKS_NOTIFY_SOCKET_H
#define BROOD_AGENT_CHECKS_NOTIFY_SOCKET_H

#include "agent/checks/decide/notify_message.h"
#include "agent/processes/process_owner.h"
#include "lib/model/schema/status.pb-c.h"
#include <uv.h>

typedef void notify_on_message(const struct notify_message *message, void *data);
typedef void notify_on_report(const Brood__RunnerReport *report, void *data); /* borrows `report` */

struct notify;
/* Takes ownership of `socket`, also on failure (NULL). Copies `process_owner` but borrows its
 * strings. `on_notification` may call notify_close. `on_report` is NULL unless the main process is
 * a runner, whose datagrams it receives until that has executed the program in its place. */
struct notify *notify_open(uv_loop_t *loop, int socket, const struct process_owner *process_owner,
                           notify_on_message *on_notification, notify_on_report *on_report,
                           void *data);
/* Handles the messages that are already in the socket. */
void notify_drain(struct notify *notify);
/* Freed by the loop's next turn. Accepts NULL. */
void notify_close(struct notify *notify);

#endif
