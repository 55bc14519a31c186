/* awaited_calls.h — the calls whose results a process is waiting for. The servers are told of their
 * recipients, because those may need the place of this worker
 * (docs/design/workers.md#inboxes). Pure.
 *
 * Times are CLOCK_BOOTTIME in milliseconds. */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_AWAITED_CALLS_H
#define BROOD_AGENT_MESSAGES_DECIDE_AWAITED_CALLS_H

#include "agent/messages/decide/channel_line.h"
#include "lib/model/schema/agent.pb-c.h"

struct awaited_calls {
    GArray *calls;
    /* Whether the servers must be told. A change that only lends them more can wait for a request
     * that is made anyway, until `report_ms`. */
    bool has_changed;
    uint64_t report_ms;
};
void awaited_calls_open(struct awaited_calls *awaited);
void awaited_calls_close(struct awaited_calls *awaited);

/* Adds a valid `send` with an id, or a `call`. Returns false if the id is taken or too many are
 * awaited; a result is then delivered all the same, but there is no deadline. */
bool awaited_calls_add(struct awaited_calls *awaited, const struct channel_line *line,
                       uint64_t now_ms);
/* Returns whether a line with that id and role was awaited. */
bool awaited_calls_remove(struct awaited_calls *awaited, uint64_t id, enum line_role role);
/* The process is gone. */
void awaited_calls_clear(struct awaited_calls *awaited);
/* The deadlines of all stored calls are now, because their results may never be delivered. */
void awaited_calls_give_up(struct awaited_calls *awaited);

/* Returns the earliest deadline of a stored call, and sets `*id`; UINT64_MAX: there is none. */
uint64_t awaited_calls_deadline_ms(const struct awaited_calls *awaited, uint64_t *id);
/* Returns the recipients if they may have changed since the last call, for message_free. */
Brood__AwaitedCalls *awaited_calls_take_change(struct awaited_calls *awaited);
/* What the servers have is unknown, so they must be told now. */
void awaited_calls_repeat(struct awaited_calls *awaited);

#endif
