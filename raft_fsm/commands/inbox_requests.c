/* inbox_requests.c — an operator's requests to retry or drop messages. */
#include "raft_fsm/commands/handlers.h"

bool check_inbox_request(const struct state *state, const Brood__InboxRequest *command,
                         struct apply_result *result)
{
    (void)state;
    return fault_set(&result->fault, FAULT_NOT_FOUND, "", "'%s' has no such message",
                     command->name);
}

void apply_inbox_request(struct state *state, const Brood__InboxRequest *command,
                         struct apply_result *result)
{
    check_inbox_request(state, command, result);
}
