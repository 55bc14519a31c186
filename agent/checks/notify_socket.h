/* notify_socket.h — receives a child's sd_notify(3) messages, and ignores those of other processes.
 * A datagram is removed from the socket only after it was handled, so that the next agent gets it
 * if this one dies in between. Loop thread only. */
#ifndef BROOD_AGENT_CHECKS_NOTIFY_SOCKET_H
#define BROOD_AGENT_CHECKS_NOTIFY_SOCKET_H

#include "agent/checks/decide/notify_message.h"
#include "agent/processes/process_owner.h"
#include "lib/model/schema/status.pb-c.h"
#include <uv.h>

struct notify;
/* Takes ownership of `socket`, also on failure (NULL). Copies `process_owner` but borrows its
 * strings. `on_notification` may call notify_close. */
struct notify *
notify_open(uv_loop_t *loop, int socket, const struct process_owner *process_owner,
            void (*on_notification)(const struct notify_message *message, void *data), void *data);
/* Declares that the owner's main process is a runner. Its datagrams are then passed to `on_report`,
 * which borrows the report for the call, until it has executed the program in its place. */
void notify_expect_runner(struct notify *notify,
                          void (*on_report)(const Brood__RunnerReport *report, void *data));
/* Handles the messages that are already in the socket. */
void notify_drain(struct notify *notify);
/* Freed by the loop's next turn. Accepts NULL. */
void notify_close(struct notify *notify);

#endif
