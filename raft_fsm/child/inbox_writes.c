#include "raft_fsm/child/inbox_writes.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

#define REFUSAL(kind) BROOD__STATE_RESPONSE__REFUSAL__##kind

/* How many times its limit an inbox may hold, before a commit that adds to it is refused. The first
 * two count only the sender's own messages. */
#define ROOM_IN_CYCLE 2   /* its owner waits for the sender, and so cannot make room */
#define ROOM_TO_PASS_ON 4 /* the same, and the commit removes as much as it adds */
#define ROOM_FOR_CYCLES 8 /* both, with the messages of others; the rest is for last chances */
#define ROOM_AT_MOST (LIMIT_INBOX_MAX_BYTES / LIMIT_INBOX_BYTES)

bool inbox_request_check(const Brood__StateRequest *request, struct fault *fault)
{
    if (request->inbox != NULL && !inbox_part_check(request->inbox, fault)) return false;
    EACH_REPEATED (const Brood__InboxOperation, operation, request, operations)
        if (!inbox_operation_check(operation, fault)) return false;
    if (request->n_operations <= (request->change != NULL ? request->change->operation_total : 0))
        return true;
    return fault_set(fault, FAULT_INVALID, "/states",
                     "a change has more operations than its 'operation_total'");
}

void inbox_write_clear(struct inbox_write *write)
{
    inbox_unref(write->inbox);
    g_clear_pointer(&write->letters, g_ptr_array_unref);
    g_free(write->full);
}

/* ------------------------------------------------------------------ recovery */

bool inbox_is_from_backup(const struct state *state, const struct child_record *child)
{
    if (child->rare->recovery == NULL || child->inbox == NULL) return false;
    const Brood__InboxMessage *oldest = child->inbox->messages->pdata[0];
    return oldest->index < state->era.index &&
           stored_state_message(child->stored).index < state->era.index;
}

/* The agent knows what has happened to the inbox in the history that the servers have lost. */
static void take_agents_inbox(struct inbox_write *write, const struct state *state,
                              const struct child_record *child, const Brood__InboxPart *part)
{
    if (child->rare->recovery == NULL || part->index >= state->index) return;
    inbox_take_part(write->inbox, part);
    write->is_replaced = true;
    /* The lost history may have reached indexes at which this era has had arrivals since. */
    EACH_INBOX_MESSAGE (message, child->inbox) {
        if (message->index < state->era.index) continue;
        const Brood__InboxMessage *found =
            inbox_find(write->inbox, message->index, message->number);
        if (found != NULL && found->arrived_at == message->arrived_at) continue;
        inbox_append(write->inbox, message, state->index, state->stamp_ms);
    }
}

/* ------------------------------------------------------------------ operations */

/* False if the operation is stale. */
static bool add_operation(struct inbox_write *write, const struct state *state,
                          const struct child_record *child, const Brood__InboxOperation *operation)
{
    if (operation->kind == INBOX_OPERATION(SEND)) {
        g_ptr_array_add(write->letters, letter_new_send(state, child, operation));
        return true;
    }
    const Brood__InboxMessage *found =
        inbox_find(write->inbox, operation->index, operation->number);
    if (found == NULL) return false;
    message_autofree Brood__InboxMessage *message =
        found->from != NULL ? message_copy(&found->base) : NULL;
    Brood__InboxMessage *response;
    enum inbox_effect effect = inbox_apply(write->inbox, operation, state->stamp_ms, &response);
    write->has_removed |= effect != INBOX_KEPT;
    write->has_set_aside |= effect == INBOX_SET_ASIDE;
    write->has_interrupted |= effect == INBOX_INTERRUPTED;
    if (response != NULL) {
        g_assert(message != NULL); /* only a message with a sender gets a response */
        MESSAGE_SET(message, state, INBOX_STATE(SET_ASIDE)); /* if it cannot be returned */
        g_ptr_array_add(write->letters, letter_new_return(child->name, message, response));
    }
    return effect != INBOX_STALE;
}

/* ------------------------------------------------------------------ limits */

static size_t bytes_from(const struct inbox *inbox, const char *sender)
{
    size_t bytes = 0;
    EACH_INBOX_MESSAGE (message, inbox)
        if (g_strcmp0(message->from, sender) == 0) bytes += inbox_message_size(message);
    return bytes;
}

static bool has_room(const struct state *state, const struct child_record *sender,
                     const char *recipient, bool is_last_chance, bool grows)
{
    unsigned in_cycle = grows ? ROOM_IN_CYCLE : ROOM_TO_PASS_ON;
    const struct inbox *inbox = state_inbox(state, recipient);
    size_t fill = inbox_size(inbox) / LIMIT_INBOX_BYTES;
    /* What others have piled up, perhaps behind a set-aside message, must not shut this one out. */
    size_t own_bytes = fill > 0 ? bytes_from(inbox, sender->name) : 0;
    if (fill < ROOM_AT_MOST && own_bytes == 0) fill = 0;
    uint64_t service_fill = state_service_inbox_bytes(state, recipient) / LIMIT_SERVICE_INBOX_BYTES;
    if (fill == 0 && service_fill == 0) return true;
    if (is_last_chance) return fill < ROOM_AT_MOST && service_fill < ROOM_TO_PASS_ON;
    if (fill >= ROOM_FOR_CYCLES || MAX(own_bytes / LIMIT_INBOX_BYTES, service_fill) >= in_cycle)
        return false;
    /* The keys of a service make room in it only by their commits, which may go to another one. */
    if (fill == 0 && !grows) return true;
    g_autofree char *service = key_name_service(recipient);
    if (fill == 0 && g_strcmp0(service, sender->spec->service) == 0) return true;
    return state_waits_for(state, recipient, sender->name);
}

/* Nothing that comes back is ever refused, so a child that lets it pile up must stop sending. */
static bool has_room_for_returns(const struct inbox *own, const struct inbox *before)
{
    size_t bytes = 0;
    EACH_INBOX_MESSAGE (message, own)
        if (message->from == NULL && message->state == INBOX_STATE(SET_ASIDE))
            bytes += inbox_message_size(message);
    return bytes < LIMIT_INBOX_BYTES &&
           (inbox_size(own) < LIMIT_INBOX_MAX_BYTES || inbox_size(own) < inbox_size(before));
}

/* The name, borrowed, of a recipient that has no room; or NULL. */
static const char *find_full(const struct inbox_write *write, const struct state *state,
                             const struct child_record *child, bool is_last_chance)
{
    size_t bytes = inbox_size(write->inbox);
    EACH_POINTER (const struct letter, letter, write->letters)
        if (letter->message->from != NULL) bytes += inbox_message_size(letter->message);
    bool grows = bytes > inbox_size(child->inbox);
    const char *checked = NULL;
    EACH_POINTER (const struct letter, letter, write->letters) {
        if (letter->message->from == NULL || g_strcmp0(letter->to, checked) == 0) continue;
        if (!has_room(state, child, letter->to, is_last_chance, grows)) return letter->to;
        checked = letter->to;
    }
    return NULL;
}

Brood__StateResponse__Refusal inbox_write_prepare(struct inbox_write *write,
                                                  const struct state *state,
                                                  const struct child_record *child,
                                                  const Brood__StateRequest *request,
                                                  bool is_last_chance)
{
    if (request->n_operations == 0 && request->inbox == NULL) return REFUSAL(NONE);
    /* A recovered state may have the total of an earlier epoch, which says nothing about this one.
     */
    bool is_of_epoch = child->stored != NULL && child->stored->index >= child->epoch;
    uint64_t applied = is_of_epoch ? child->stored->operation_total : 0;
    uint64_t number = request->change->operation_total - request->n_operations;
    write->inbox = inbox_copy(child->inbox);
    write->letters = g_ptr_array_new_with_free_func((GDestroyNotify)letter_free);
    if (request->inbox != NULL && applied <= number)
        take_agents_inbox(write, state, child, request->inbox);
    bool sends = false;
    EACH_REPEATED (const Brood__InboxOperation, operation, request, operations) {
        number += 1;
        if (number <= applied) continue;
        sends |= operation->kind == INBOX_OPERATION(SEND);
        if (!add_operation(write, state, child, operation)) return REFUSAL(STALE_INBOX);
    }
    bool is_own_full = is_last_chance ? inbox_size(write->inbox) >= LIMIT_INBOX_MAX_BYTES
                                      : !has_room_for_returns(write->inbox, child->inbox);
    write->full = g_strdup(sends && is_own_full ? child->name
                                                : find_full(write, state, child, is_last_chance));
    return write->full != NULL ? REFUSAL(INBOX_FULL) : REFUSAL(NONE);
}

void inbox_write_apply(struct inbox_write *write, struct state *state, struct child_record *next)
{
    string_set(&next->assigned->refused_by, NULL);
    if (write->inbox == NULL) return;
    struct inbox *inbox = g_steal_pointer(&write->inbox);
    if (write->is_replaced) child_change_inbox(state, next, inbox, INBOX_EDIT);
    else inbox_set(&next->inbox, inbox);
    if (write->has_removed && next->is_worker) next->rare->inbox_moved_index = state->index;
    if (write->has_set_aside)
        state_record_child(state, next, "message_set_aside", "it has not handled a message");
    g_ptr_array_extend_and_steal(state->inboxes->letters, g_steal_pointer(&write->letters));
}
