/* inbox_requests.c — an operator's requests to retry or drop messages. */
#include "lib/base/message.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/inbox_delivery.h"
#include "raft_fsm/store/keys.h"
#include <inttypes.h>

/* A request for a service ends with the inbox that reaches one of these. */
#define CHILDREN_PER_REQUEST 256
#define MESSAGES_PER_REQUEST 8192

static bool drops(const Brood__InboxRequest *command)
{
    return command->kind == BROOD__INBOX_REQUEST__KIND__DROP;
}

static bool names_child(const struct state *state, const Brood__InboxRequest *command)
{
    return state_child(state, command->name) != NULL || state_sleeper(state, command->name) != NULL;
}

static const Brood__InboxMessage *find_message(const struct state *state,
                                               const Brood__InboxRequest *command)
{
    return inbox_find(state_inbox(state, command->name), command->index, command->number);
}

/* Why the request cannot be applied to that message, or NULL. */
static const char *find_obstacle(const Brood__InboxRequest *command,
                                 const Brood__InboxMessage *message)
{
    if (message->state == INBOX_STATE(BEGUN))
        return "its handler is running, and has committed a part of its work";
    if (inbox_message_is_troubled(message)) return NULL;
    if (!drops(command))
        return "it has not failed: it is waiting for its turn, or its handler is running";
    /* Without it, a process could wait for ever, or assume that its message has arrived. */
    if (message->from == NULL) return "it tells the child what has become of its own message";
    return NULL;
}

static bool check_message(const struct state *state, const Brood__InboxRequest *command,
                          struct fault *fault)
{
    if (!names_child(state, command))
        return fault_set(fault, FAULT_INVALID, "/id",
                         "an id belongs to one inbox; name a key or a replica of the service '%s'",
                         command->name);
    const Brood__InboxMessage *message = find_message(state, command);
    if (message == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "/id",
                         "the inbox of '%s' has no message %" PRIu64 "-%u", command->name,
                         command->index, command->number);
    const char *obstacle = find_obstacle(command, message);
    if (obstacle == NULL) return true;
    return fault_set(fault, FAULT_CONFLICT, "/id", "cannot %s the message %" PRIu64 "-%u: %s",
                     drops(command) ? "drop" : "retry", command->index, command->number, obstacle);
}

/* Returns copies of the names whose inboxes the request is about. Sets `*has_more` if it leaves
 * some to the next request. */
static GPtrArray *list_children(const struct state *state, const Brood__InboxRequest *command,
                                bool *has_more)
{
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    if (names_child(state, command)) {
        g_ptr_array_add(names, g_strdup(command->name));
        return names;
    }
    const struct workload_inboxes *inboxes = state_workload_inboxes(state, command->name);
    if (inboxes == NULL) return names;
    struct record_walk walk = walk_tree(inboxes->troubled, command->after, walk_next_key);
    size_t messages = 0;
    while (walk.position != NULL && names->len < CHILDREN_PER_REQUEST &&
           messages < MESSAGES_PER_REQUEST) {
        const char *name = walk.next(&walk);
        messages += inbox_count(state_inbox(state, name));
        g_ptr_array_add(names, g_strdup(name));
    }
    *has_more = walk.position != NULL;
    return names;
}

static uint32_t count_messages(const struct state *state, const Brood__InboxRequest *command,
                               const char *name)
{
    if (command->has_index) return 1;
    uint32_t count = 0;
    EACH_INBOX_MESSAGE (message, state_inbox(state, name))
        count += drops(command) ? message->state == INBOX_STATE(SET_ASIDE)
                                : inbox_message_is_troubled(message);
    return count;
}

bool check_inbox_request(const struct state *state, const Brood__InboxRequest *command,
                         struct apply_result *result)
{
    if (!names_child(state, command) && state_workload(state, command->name) == NULL)
        return state_no_child(state, command->name, "", &result->fault);
    if (command->has_index && !check_message(state, command, &result->fault)) return false;
    bool has_more = false;
    g_autoptr(GPtrArray) names = list_children(state, command, &has_more);
    Brood__InboxChange *change = message_new(&brood__inbox_change__descriptor);
    EACH_POINTER (const char, name, names)
        change->count += count_messages(state, command, name);
    if (has_more) change->next_cursor = g_strdup(names->pdata[names->len - 1]);
    result->inbox_change = change;
    result->changed = change->count > 0;
    return true;
}

static void change_inbox(struct state *state, const Brood__InboxRequest *command, const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    const Brood__InboxMessage *only = command->has_index ? find_message(state, command) : NULL;
    size_t count = drops(command) ? inbox_drop(state, name, only) : inbox_retry(state, name, only);
    if (count == 0) return;
    g_autofree char *text =
        command->has_index
            ? g_strdup_printf("the message %" PRIu64 "-%u", command->index, command->number)
            : g_strdup_printf("%zu message%s", count, count == 1 ? "" : "s");
    state_record_child(state, child, drops(command) ? "messages_dropped" : "messages_retried",
                       text);
}

void apply_inbox_request(struct state *state, const Brood__InboxRequest *command,
                         struct apply_result *result)
{
    if (!check_inbox_request(state, command, result)) return;
    bool has_more = false;
    g_autoptr(GPtrArray) names = list_children(state, command, &has_more);
    EACH_POINTER (const char, name, names)
        change_inbox(state, command, name);
}
