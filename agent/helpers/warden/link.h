/* link.h — the warden's end of the socket to the agent. Unsent messages are flags in the table, so
 * none is lost while the socket is full or the agent is down. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_LINK_H
#define BROOD_AGENT_HELPERS_WARDEN_LINK_H

#include "agent/helpers/warden/process_table.h"
#include <stddef.h>

/* Takes ownership of a new agent's socket, and sends it the whole table. */
void link_open(int descriptor, unsigned agent_starts, const struct warden_lease *lease);
/* The agent is gone, so its freezes end. Does nothing when there is none. */
void link_close(void);
bool link_is_open(void);

/* Flags a message as unsent, and sends it if possible. */
void link_notify(struct process *process, enum process_message message);
/* Responds to a WARDEN_START that was refused before it had a place in the table. */
void link_refuse(const struct warden_identity *identity, enum warden_step step, int error);
/* Sends WARDEN_FROZEN or WARDEN_THAWED. */
void link_answer_freeze(enum warden_message_kind kind, const char *name,
                        enum warden_freeze_result result);
void link_notify_fenced(void);
/* Sends a copy to this agent and to each later one. */
void link_notify_watchdog(const struct warden_watchdog *state);

/* Has the agent read all that it was sent? False when there is none. */
bool link_is_read(void);
/* While link_is_read is false, the boot time since which it has been so. 0 before any agent. */
uint64_t link_read_ms(void);
/* Sends a ping, to test whether the agent reads its socket. */
void link_ping(void);

/* Sends unsent messages until the socket is full. */
void link_flush(void);
/* While sending is blocked the warden does not receive, which bounds what it must remember. */
bool link_is_blocked(void);

enum link_received { LINK_MESSAGE, LINK_NOTHING, LINK_GONE };
/* Receives one complete message. *message and *size are valid until the next call. For an oversized
 * message, *size exceeds WARDEN_MESSAGE_SIZE_MAX. */
enum link_received link_receive(void **message, size_t *size);

#endif
