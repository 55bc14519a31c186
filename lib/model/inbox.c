#include "lib/model/inbox.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include <string.h>

#define MESSAGE_OVERHEAD_BYTES 64
#define FIRST_PAUSE_MS 1000 /* after a failure; it doubles */
#define LAST_ERROR_BYTES 200
#define FAILURE_BYTES (2 * LIMIT_ERROR_BYTES)

/* ------------------------------------------------------------------ shared messages */

static Brood__InboxMessage *share(const Brood__InboxMessage *message)
{
    g_autofree Brood__InboxMessage *copy = message_copy(&message->base);
    return g_atomic_rc_box_dup(sizeof *copy, copy);
}

static void free_members(void *message)
{
    message_free(g_memdup2(message, sizeof(Brood__InboxMessage)));
}

static void release(void *message)
{
    g_atomic_rc_box_release_full(message, free_members);
}

static size_t length_of(const char *text)
{
    return text != NULL ? strlen(text) : 0;
}

size_t inbox_message_size(const Brood__InboxMessage *message)
{
    return MESSAGE_OVERHEAD_BYTES + length_of(message->from) + length_of(message->to) +
           length_of(message->key) + length_of(message->body) + length_of(message->failure) +
           length_of(message->last_error);
}

bool inbox_message_is_troubled(const Brood__InboxMessage *message)
{
    if (message->state != INBOX_STATE(WAITING)) return message->state == INBOX_STATE(SET_ASIDE);
    return message->failures > 0 || message->crashes > 0;
}

static bool is_before(const Brood__InboxMessage *message, uint64_t index, uint32_t number)
{
    return message->index != index ? message->index < index : message->number < number;
}

/* ------------------------------------------------------------------ inboxes */

struct inbox *inbox_copy(const struct inbox *inbox)
{
    struct inbox *copy = inbox != NULL ? g_memdup2(inbox, sizeof *inbox) : g_new0(struct inbox, 1);
    g_atomic_ref_count_init(&copy->references);
    copy->messages = g_ptr_array_new_full((guint)inbox_count(inbox), release);
    EACH_INBOX_MESSAGE (message, inbox)
        g_ptr_array_add(copy->messages, g_atomic_rc_box_acquire((void *)message));
    return copy;
}

struct inbox *inbox_ref(const struct inbox *inbox)
{
    struct inbox *shared = (struct inbox *)inbox;
    if (shared != NULL) g_atomic_ref_count_inc(&shared->references);
    return shared;
}

void inbox_unref(struct inbox *inbox)
{
    if (inbox == NULL || !g_atomic_ref_count_dec(&inbox->references)) return;
    g_ptr_array_unref(inbox->messages);
    g_free(inbox);
}

size_t inbox_count(const struct inbox *inbox)
{
    return inbox != NULL ? inbox->messages->len : 0;
}

size_t inbox_size(const struct inbox *inbox)
{
    return inbox != NULL ? inbox->size : 0;
}

/* The position of the first message that is not before that id. */
static guint position_of(const struct inbox *inbox, uint64_t index, uint32_t number)
{
    guint low = 0, high = (guint)inbox_count(inbox);
    while (low < high) {
        guint middle = low + (high - low) / 2;
        if (is_before(inbox->messages->pdata[middle], index, number)) low = middle + 1;
        else high = middle;
    }
    return low;
}

const Brood__InboxMessage *inbox_find(const struct inbox *inbox, uint64_t index, uint32_t number)
{
    guint position = position_of(inbox, index, number);
    if (position == inbox_count(inbox)) return NULL;
    const Brood__InboxMessage *message = inbox->messages->pdata[position];
    return message->index == index && message->number == number ? message : NULL;
}

/* ------------------------------------------------------------------ changes */

/* Takes ownership of the shared `message`. */
static void insert(struct inbox *inbox, Brood__InboxMessage *message)
{
    guint position = position_of(inbox, message->index, message->number);
    g_ptr_array_insert(inbox->messages, (gint)position, message);
    inbox->size += inbox_message_size(message);
    if (is_before(message, inbox->arrival_index, inbox->arrival_number)) return;
    inbox->arrival_index = message->index;
    inbox->arrival_number = message->number;
}

void inbox_append(struct inbox *inbox, const Brood__InboxMessage *message, uint64_t index,
                  uint64_t date_ms)
{
    Brood__InboxMessage *arrived = share(message);
    arrived->index = MAX(index, inbox->arrival_index);
    arrived->number = arrived->index == inbox->arrival_index ? inbox->arrival_number + 1 : 1;
    MESSAGE_SET(arrived, arrived_at, date_ms);
    insert(inbox, arrived);
}

void inbox_remove(struct inbox *inbox, const Brood__InboxMessage *message)
{
    guint position = position_of(inbox, message->index, message->number);
    g_assert(position < inbox->messages->len && inbox->messages->pdata[position] == message);
    inbox->size -= inbox_message_size(message);
    g_ptr_array_remove_index(inbox->messages, position);
}

void inbox_replace(struct inbox *inbox, const Brood__InboxMessage *message)
{
    Brood__InboxMessage *changed = share(message); /* first, because it may borrow from the old */
    const Brood__InboxMessage *old = inbox_find(inbox, changed->index, changed->number);
    if (old != NULL) inbox_remove(inbox, old);
    insert(inbox, changed);
}

/* ------------------------------------------------------------------ failures */

char *inbox_describe_failure(const char *code, const char *detail, enum delivered delivered,
                             struct json_text error)
{
    static const char *const names[] = {[DELIVERED_NO] = "no",
                                        [DELIVERED_UNKNOWN] = "unknown",
                                        [DELIVERED_YES] = "yes",
                                        [DELIVERED_PARTLY] = "partly"};
    g_autoptr(cJSON) failure = cJSON_CreateObject();
    cJSON_AddStringToObject(failure, "code", code);
    g_autofree char *valid_detail = g_utf8_make_valid(detail, -1);
    cJSON_AddStringToObject(failure, "detail", valid_detail);
    cJSON_AddStringToObject(failure, "delivered", names[delivered]);
    if (error.size > 0) {
        g_autofree char *text = g_strndup(error.text, error.size);
        cJSON_AddRawToObject(failure, "error", text);
    }
    return cJSON_PrintUnformatted(failure);
}

/* Why the handler has not succeeded, for people. For g_free. */
static char *describe_error(const Brood__InboxOperation *operation, size_t max_bytes)
{
    if (operation->error == NULL) return g_strdup("the process ended while it was handling that");
    struct fault fault;
    g_autoptr(cJSON) error = json_parse(operation->error, strlen(operation->error), &fault);
    const char *detail = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(error, "detail"));
    char *text = g_strndup(detail != NULL ? detail : operation->error, max_bytes);
    const char *valid_end;
    g_utf8_validate(text, -1, &valid_end);
    text[valid_end - text] = '\0';
    return text;
}

static char *describe_failure(const Brood__InboxOperation *operation, enum delivered delivered)
{
    g_autofree char *detail = describe_error(operation, LIMIT_ERROR_BYTES / 8);
    enum fault_code code = operation->error != NULL ? FAULT_REJECTED : FAULT_GONE;
    return inbox_describe_failure(
        fault_code_name(code), detail, delivered,
        (struct json_text){operation->error, length_of(operation->error)});
}

/* Takes ownership of `failure`. */
static Brood__InboxMessage *response_new(const Brood__InboxMessage *message,
                                         Brood__InboxMessage__Kind kind, char *failure)
{
    Brood__InboxMessage *response = message_new(&brood__inbox_message__descriptor);
    MESSAGE_SET(response, kind, kind);
    response->failure = failure;
    if (message->reply_address != NULL)
        response->reply_address = message_copy(&message->reply_address->base);
    if (kind == INBOX_KIND(RESULT)) return response;
    response->application = g_strdup(message->application);
    response->to = g_strdup(message->to);
    response->key = g_strdup(message->key);
    response->body = g_strdup(message->body);
    return response;
}

Brood__InboxMessage *inbox_return_new(const Brood__InboxMessage *message, const struct fault *why)
{
    return response_new(message, INBOX_KIND(UNDELIVERED),
                        inbox_describe_failure(fault_code_name(why->code), why->detail,
                                               DELIVERED_NO, (struct json_text){0}));
}

/* ------------------------------------------------------------------ operations */

static enum inbox_effect effect_of(const Brood__InboxMessage *message,
                                   Brood__InboxOperation__Kind operation)
{
    if (message == NULL || message->state == INBOX_STATE(SET_ASIDE)) return INBOX_STALE;
    if (operation == INBOX_OPERATION(FINISH) || message->kind == INBOX_KIND(RESULT))
        return INBOX_HANDLED;
    if (operation == INBOX_OPERATION(BEGIN)) return INBOX_KEPT;
    if (message->state == INBOX_STATE(BEGUN)) return INBOX_INTERRUPTED;
    if (operation == INBOX_OPERATION(REFUSE))
        return message->kind == INBOX_KIND(UNDELIVERED) ? INBOX_SET_ASIDE : INBOX_RETURNED;
    bool is_call = message->kind == INBOX_KIND(CALL);
    bool is_repeated = operation == INBOX_OPERATION(CRASH)
                           ? message->crashes + 1 < LIMIT_MESSAGE_CRASHES
                           : !is_call && message->failures + 1 < LIMIT_MESSAGE_FAILURES;
    if (is_repeated) return INBOX_KEPT;
    return is_call ? INBOX_RETURNED : INBOX_SET_ASIDE;
}

static Brood__InboxMessage *respond(const Brood__InboxMessage *message,
                                    const Brood__InboxOperation *operation,
                                    enum inbox_effect effect)
{
    if (effect == INBOX_RETURNED)
        return response_new(message, INBOX_KIND(UNDELIVERED),
                            describe_failure(operation, DELIVERED_YES));
    if (message->kind != INBOX_KIND(CALL)) return NULL;
    if (effect == INBOX_INTERRUPTED)
        return response_new(message, INBOX_KIND(RESULT),
                            describe_failure(operation, DELIVERED_PARTLY));
    Brood__InboxMessage *result = response_new(message, INBOX_KIND(RESULT), NULL);
    result->body = g_strdup(operation->body);
    if (result->body == NULL)
        result->failure = inbox_describe_failure(
            fault_code_name(FAULT_GONE), "the call has taken effect, but its reply exceeds 64 KiB",
            DELIVERED_YES, (struct json_text){0});
    return result;
}

static void record_attempt(struct inbox *inbox, Brood__InboxMessage changed,
                           const Brood__InboxOperation *operation, enum inbox_effect effect,
                           uint64_t date_ms)
{
    g_autofree char *error = describe_error(operation, LAST_ERROR_BYTES);
    if (operation->kind == INBOX_OPERATION(BEGIN)) MESSAGE_SET(&changed, state, INBOX_STATE(BEGUN));
    else changed.last_error = error;
    if (operation->kind == INBOX_OPERATION(CRASH))
        MESSAGE_SET(&changed, crashes, changed.crashes + 1);
    if (operation->kind == INBOX_OPERATION(FAIL)) {
        unsigned doublings = MIN(changed.failures, LIMIT_MESSAGE_FAILURES);
        MESSAGE_SET(&changed, retry_at, date_ms + ((uint64_t)FIRST_PAUSE_MS << doublings));
        MESSAGE_SET(&changed, failures, changed.failures + 1);
    }
    if (effect == INBOX_SET_ASIDE) MESSAGE_SET(&changed, state, INBOX_STATE(SET_ASIDE));
    inbox_replace(inbox, &changed);
}

enum inbox_effect inbox_apply(struct inbox *inbox, const Brood__InboxOperation *operation,
                              uint64_t date_ms, Brood__InboxMessage **response)
{
    g_assert(operation->kind != INBOX_OPERATION(SEND));
    const Brood__InboxMessage *message = inbox_find(inbox, operation->index, operation->number);
    enum inbox_effect effect = effect_of(message, operation->kind);
    if (response != NULL) *response = NULL;
    if (effect == INBOX_KEPT || effect == INBOX_SET_ASIDE) {
        record_attempt(inbox, *message, operation, effect, date_ms);
    } else if (effect != INBOX_STALE) {
        if (response != NULL) *response = respond(message, operation, effect);
        inbox_remove(inbox, message);
    }
    return effect;
}

/* ------------------------------------------------------------------ delivery */

static bool is_simply_waiting(const Brood__InboxMessage *message)
{
    return message->state == INBOX_STATE(WAITING) && message->failures == 0;
}

GPtrArray *inbox_list_next(const struct inbox *inbox)
{
    GPtrArray *next = g_ptr_array_new();
    g_autoptr(GHashTable) firsts = g_hash_table_new(g_str_hash, g_str_equal); /* by sender */
    EACH_INBOX_MESSAGE (message, inbox) {
        const Brood__InboxMessage *first =
            message->from != NULL ? g_hash_table_lookup(firsts, message->from) : NULL;
        if (first == NULL && message->kind == INBOX_KIND(MESSAGE))
            g_hash_table_insert(firsts, message->from, (void *)message);
        bool has_turn = first == NULL || message->state == INBOX_STATE(BEGUN) ||
                        (message->kind == INBOX_KIND(CALL) && !is_simply_waiting(first));
        if (has_turn && message->state != INBOX_STATE(SET_ASIDE))
            g_ptr_array_add(next, (void *)message);
    }
    return next;
}

uint64_t inbox_due_ms(const struct inbox *inbox)
{
    if (inbox_count(inbox) == 0) return 0;
    uint64_t due_ms = UINT64_MAX;
    g_autoptr(GPtrArray) next = inbox_list_next(inbox);
    EACH_POINTER (const Brood__InboxMessage, message, next)
        if (message->kind != INBOX_KIND(RESULT))
            due_ms = MIN(due_ms, MAX(message->arrived_at, message->retry_at));
    return due_ms != UINT64_MAX ? MAX(due_ms, 1) : 0;
}

/* ------------------------------------------------------------------ between servers and agents */

Brood__InboxPart *inbox_part_new(const struct inbox *inbox, uint64_t after, uint64_t index)
{
    Brood__InboxPart *part = message_new(&brood__inbox_part__descriptor);
    if (after != 0) MESSAGE_SET(part, after, after);
    MESSAGE_SET(part, index, index);
    for (guint i = position_of(inbox, after + 1, 0); i < inbox_count(inbox); i++) {
        const Brood__InboxMessage *message = inbox->messages->pdata[i];
        if (message->index <= index) MESSAGE_APPEND(part, messages, message_copy(&message->base));
    }
    return part;
}

void inbox_take_part(struct inbox *inbox, const Brood__InboxPart *part)
{
    for (guint i = inbox->messages->len; i > 0; i--) {
        const Brood__InboxMessage *message = inbox->messages->pdata[i - 1];
        if (message->index <= part->after) break;
        if (message->index <= part->index) inbox_remove(inbox, message);
    }
    EACH_REPEATED (const Brood__InboxMessage, message, part, messages)
        insert(inbox, share(message));
}

/* Each of these accepts NULL. */
static bool is_short_text(const char *text, size_t max_bytes)
{
    return text == NULL || (strlen(text) <= max_bytes && g_utf8_validate(text, -1, NULL));
}

static bool is_json_line(const char *text, size_t max_bytes)
{
    struct fault fault;
    return text == NULL || (is_short_text(text, max_bytes) && strchr(text, '\n') == NULL &&
                            json_check(text, strlen(text), &fault));
}

static bool has_members_of_its_kind(const Brood__InboxMessage *message)
{
    bool has_content = message->to != NULL && message->body != NULL;
    switch (message->kind) {
    case INBOX_KIND(MESSAGE): return has_content && message->from != NULL;
    case INBOX_KIND(CALL):
        return has_content && message->from != NULL && message->reply_address != NULL;
    case INBOX_KIND(RESULT):
        return message->from == NULL && message->reply_address != NULL &&
               message->state == INBOX_STATE(WAITING) && message->failures == 0 &&
               message->crashes == 0 && (message->body != NULL) != (message->failure != NULL);
    case INBOX_KIND(UNDELIVERED):
        return has_content && message->from == NULL && message->failure != NULL;
    default: return false;
    }
}

static bool is_valid_message(const Brood__InboxMessage *message)
{
    return has_members_of_its_kind(message) && (unsigned)message->state <= INBOX_STATE(SET_ASIDE) &&
           message->number < INT32_MAX && is_short_text(message->from, LIMIT_CHILD_NAME_SIZE) &&
           is_short_text(message->application, INBOX_NAME_BYTES) &&
           is_short_text(message->to, INBOX_NAME_BYTES) &&
           is_short_text(message->key, INBOX_NAME_BYTES) &&
           is_short_text(message->last_error, LIMIT_TEXT_BYTES) &&
           is_json_line(message->body, LIMIT_MESSAGE_BYTES) &&
           is_json_line(message->failure, FAILURE_BYTES);
}

bool inbox_part_check(const Brood__InboxPart *part, struct fault *fault)
{
    const Brood__InboxMessage *previous = NULL;
    EACH_REPEATED (const Brood__InboxMessage, message, part, messages) {
        bool is_in_order =
            message->index > part->after && message->index <= part->index &&
            (previous == NULL || is_before(previous, message->index, message->number));
        if (!is_in_order || !is_valid_message(message))
            return fault_set(fault, FAULT_INVALID, "", "a message in the inbox is invalid");
        previous = message;
    }
    return true;
}

bool inbox_operation_check(const Brood__InboxOperation *operation, struct fault *fault)
{
    bool is_complete = (unsigned)operation->kind <= INBOX_OPERATION(CRASH);
    if (operation->kind == INBOX_OPERATION(SEND))
        is_complete = operation->to != NULL && operation->body != NULL;
    if (operation->kind == INBOX_OPERATION(REFUSE) || operation->kind == INBOX_OPERATION(FAIL))
        is_complete = operation->error != NULL;
    if (is_complete && is_short_text(operation->to, INBOX_NAME_BYTES) &&
        is_short_text(operation->key, INBOX_NAME_BYTES) &&
        is_json_line(operation->body, LIMIT_MESSAGE_BYTES) &&
        is_json_line(operation->error, LIMIT_ERROR_BYTES))
        return true;
    return fault_set(fault, FAULT_INVALID, "", "an operation on an inbox is invalid");
}
