/* inbox_changes.c — changes the inboxes of records, and posts letters. See inboxes_internal.h. */
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include <string.h>

/* ------------------------------------------------------------------ records */

void inbox_set(struct inbox **member, struct inbox *inbox)
{
    if (inbox_count(inbox) == 0) g_clear_pointer(&inbox, inbox_unref);
    else inbox->due_ms = inbox_due_ms(inbox);
    inbox_unref(*member);
    *member = inbox;
}

bool inbox_restore(struct inbox **member, Brood__InboxMessage **messages, size_t count)
{
    if (count == 0) return true;
    const Brood__InboxPart part = {.index = UINT64_MAX, .messages = messages, .n_messages = count};
    if (!inbox_part_check(&part, NULL)) return false;
    struct inbox *inbox = inbox_copy(NULL);
    inbox_take_part(inbox, &part);
    inbox_set(member, inbox);
    return true;
}

/* Such a message keeps its id when it returns to its name, for instance to the next key. The lost
 * history may have handled it, and a surviving agent replaces only the messages of earlier eras. */
static bool is_from_earlier_era(const struct state *state, const Brood__InboxMessage *message)
{
    return message->index != 0 && message->index < state->era.index;
}

static void put_back(const struct state *state, struct inbox *inbox,
                     const Brood__InboxMessage *message)
{
    /* A removed worker and its kept data may have given one id to two messages. */
    const Brood__InboxMessage *found = inbox_find(inbox, message->index, message->number);
    if (found != NULL &&
        (g_strcmp0(found->from, message->from) != 0 || g_strcmp0(found->body, message->body) != 0))
        inbox_append(inbox, found, state->index, state->stamp_ms);
    inbox_replace(inbox, message);
}

enum inbox_news inbox_receive(const struct state *state, struct inbox *inbox,
                              const GPtrArray *messages)
{
    enum inbox_news news = INBOX_ARRIVAL;
    EACH_POINTER (const Brood__InboxMessage, message, messages) {
        if (is_from_earlier_era(state, message)) {
            put_back(state, inbox, message);
            news = INBOX_EDIT;
        } else {
            inbox_append(inbox, message, state->index, state->stamp_ms);
        }
    }
    return news;
}

void child_change_inbox(const struct state *state, struct child_record *next, struct inbox *inbox,
                        enum inbox_news news)
{
    inbox_set(&next->inbox, inbox);
    if (next->is_worker) next->rare->inbox_moved_index = state->index;
    if (next->node == NULL) return;
    next->assigned->inbox_index = state->index;
    if (news == INBOX_EDIT) next->assigned->inbox_edit_index = state->index;
}

/* More messages for a key that fails to handle them neither hasten nor postpone its next attempt.
 */
static void change_sleeper(struct state *state, const struct key_record *key, struct inbox *inbox)
{
    g_autofree char *service = key_name_service(key->name);
    struct key_table *table = state_key_table(state, service);
    struct key_record *next = key_copy(key);
    inbox_set(&next->inbox, inbox);
    uint64_t due_ms = worker_due_ms(key_table_stored(table, key), next->inbox);
    if (due_ms != worker_due_ms(key_table_stored(table, key), key->inbox) ||
        key_failure(key) == NULL)
        next->wake_at_ms = due_ms;
    key_table_put(table, next);
    g_tree_insert(state->inboxes->touched_services, g_steal_pointer(&service), NULL);
}

void state_change_inbox(struct state *state, const char *name, struct inbox *inbox,
                        enum inbox_news news)
{
    const struct key_record *sleeper = state_sleeper(state, name);
    if (sleeper != NULL) {
        change_sleeper(state, sleeper, inbox);
        return;
    }
    /* Like a write of the state, this neither wakes watchers nor fails a request with If-Match. */
    struct child_record *next = child_copy(state_child(state, name));
    child_change_inbox(state, next, inbox, news);
    state_load_child(state, next);
}

void child_drop_results(struct child_record *next)
{
    if (next->inbox == NULL) return;
    struct inbox *rest = inbox_copy(next->inbox);
    EACH_INBOX_MESSAGE (message, next->inbox)
        if (message->kind == INBOX_KIND(RESULT)) inbox_remove(rest, message);
    inbox_set(&next->inbox, rest);
}

/* ------------------------------------------------------------------ letters */

struct letter *letter_new(const char *to, Brood__InboxMessage *message)
{
    struct letter *letter = g_new(struct letter, 1);
    *letter = (struct letter){.to = g_strdup(to), .message = message};
    return letter;
}

struct letter *letter_new_return(const char *origin, const Brood__InboxMessage *original,
                                 Brood__InboxMessage *response)
{
    struct letter *letter = letter_new(original->from, response);
    if (response->kind != INBOX_KIND(UNDELIVERED)) return letter;
    letter->origin = g_strdup(origin);
    letter->original = message_copy(&original->base);
    return letter;
}

void letter_free(struct letter *letter)
{
    g_free(letter->to);
    g_free(letter->origin);
    message_free(letter->message);
    message_free(letter->original);
    g_free(letter);
}

struct letter *letter_new_send(const struct state *state, const struct child_record *sender,
                               const Brood__InboxOperation *send)
{
    Brood__InboxMessage message = BROOD__INBOX_MESSAGE__INIT;
    if (send->reply_address != NULL) MESSAGE_SET(&message, kind, INBOX_KIND(CALL));
    message.from = sender->name;
    message.application = sender->spec->application;
    message.to = send->to;
    message.key = send->key;
    message.body = send->body;
    message.reply_address = send->reply_address;
    g_autofree char *service = send->key != NULL ? g_strdup(send->to) : key_name_service(send->to);
    struct fault fault;
    if (!access_callee(state, sender, service ?: send->to, service != NULL, &fault))
        return letter_new(sender->name, inbox_return_new(&message, &fault));
    g_autofree char *name = send->key != NULL ? key_name(send->to, send->key) : g_strdup(send->to);
    return letter_new(name, message_copy(&message.base));
}

void state_post(struct state *state, struct letter *letter)
{
    g_ptr_array_add(state->inboxes->letters, letter);
}

/* ------------------------------------------------------------------ removals */

static void post_interruption(struct state *state, const char *name,
                              const Brood__InboxMessage *message)
{
    g_autoptr(inbox_scope) scratch = inbox_copy(NULL);
    inbox_append(scratch, message, state->index, state->stamp_ms);
    Brood__InboxOperation crash = BROOD__INBOX_OPERATION__INIT;
    crash.kind = INBOX_OPERATION(CRASH);
    crash.index = scratch->arrival_index;
    crash.number = scratch->arrival_number;
    Brood__InboxMessage *result;
    inbox_apply(scratch, &crash, state->stamp_ms, &result);
    if (result != NULL) state_post(state, letter_new(message->from, result));
    state_add_event(
        state, BROOD__EVENT__TOPIC__CHILD, "handler_interrupted", name, -1, -1,
        "it was removed while the handler of a message had committed a part of its work");
}

static void post_unhandled(struct state *state, const char *name,
                           const Brood__InboxMessage *message, enum inbox_fate fate)
{
    struct letter *letter;
    if (fate == INBOX_FORWARD) {
        letter = letter_new(name, message_copy(&message->base));
    } else if (message->from == NULL || strcmp(message->from, name) == 0) {
        /* Sending it to this name would undo the removal. */
        letter = g_new(struct letter, 1);
        *letter =
            (struct letter){.origin = g_strdup(name), .original = message_copy(&message->base)};
    } else {
        struct fault why;
        fault_set(&why, FAULT_NOT_FOUND, "", "'%s' was removed before it handled the message",
                  name);
        letter = letter_new_return(name, message, inbox_return_new(message, &why));
    }
    state_post(state, letter);
}

void state_post_inbox(struct state *state, const char *name, const struct inbox *inbox,
                      enum inbox_fate fate)
{
    EACH_INBOX_MESSAGE (message, inbox) {
        if (message->kind == INBOX_KIND(RESULT)) continue;
        if (message->state == INBOX_STATE(BEGUN)) post_interruption(state, name, message);
        else post_unhandled(state, name, message, fate);
    }
}

void child_post_inbox(struct state *state, struct child_record *next, enum inbox_fate fate)
{
    if (next->inbox == NULL) return;
    GPtrArray *newer = state->inboxes->letters; /* it may just have sent some to itself */
    state->inboxes->letters = g_ptr_array_new_with_free_func((GDestroyNotify)letter_free);
    struct inbox *rest = inbox_copy(next->inbox);
    EACH_INBOX_MESSAGE (message, next->inbox) {
        if (message->kind == INBOX_KIND(RESULT) || message->state == INBOX_STATE(BEGUN)) continue;
        post_unhandled(state, next->name, message, fate);
        inbox_remove(rest, message);
    }
    child_change_inbox(state, next, rest, INBOX_EDIT);
    g_ptr_array_extend_and_steal(state->inboxes->letters, newer);
}

void state_record_erased_messages(struct state *state, const char *name, size_t count)
{
    if (count == 0) return;
    g_autofree char *text = g_strdup_printf(
        "messages that could not be returned were erased with its data: %zu", count);
    state_add_event(state, BROOD__EVENT__TOPIC__CHILD, "messages_erased", name, -1, -1, text);
}

void child_inherit_inbox(const struct state *state, struct child_record *next,
                         const struct inbox *kept)
{
    if (kept == NULL) return;
    struct inbox *inbox = inbox_copy(next->inbox);
    enum inbox_news news = inbox_receive(state, inbox, kept->messages);
    child_change_inbox(state, next, inbox, news);
}
