/* inboxes.c — lists, retries and drops the messages of a child, a key or a service. */
#include "raft_fsm/store/inboxes.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/keys.h"
#include <inttypes.h>
#include <string.h>

struct message_id {
    uint64_t index;
    uint32_t number;
};

static bool parse_id(const char *text, struct message_id *id)
{
    g_auto(GStrv) parts = g_strsplit(text, "-", 2);
    guint64 index, number;
    if (g_strv_length(parts) != 2) return false;
    if (!g_ascii_string_to_unsigned(parts[0], 10, 0, UINT64_MAX, &index, NULL)) return false;
    if (!g_ascii_string_to_unsigned(parts[1], 10, 0, UINT32_MAX, &number, NULL)) return false;
    *id = (struct message_id){index, (uint32_t)number};
    return true;
}

static bool refuse_cursor(struct request *request)
{
    return response_problem(request, FAULT_INVALID, "/cursor",
                            "query parameter 'cursor' must be the next_cursor value from a "
                            "previous response");
}

/* ------------------------------------------------------------------ listing */

/* The last message that a list has shown. As text, it is "ID NAME". */
struct position {
    const char *name; /* NULL: the list has not begun */
    struct message_id id;
};

static bool parse_position(const char *text, struct position *position)
{
    const char *space = strchr(text, ' ');
    if (space == NULL) return false;
    g_autofree char *id = g_strndup(text, (size_t)(space - text));
    position->name = space + 1;
    return parse_id(id, &position->id);
}

static bool follows(const char *name, const Brood__InboxMessage *message, struct position last)
{
    if (g_strcmp0(name, last.name) != 0) return true;
    if (message->index != last.id.index) return message->index > last.id.index;
    return message->number > last.id.number;
}

static bool has_more(const struct state *state, const char *name, struct position last)
{
    const struct inbox *inbox = state_inbox(state, name);
    size_t count = inbox_count(inbox);
    return count > 0 && follows(name, inbox->messages->pdata[count - 1], last);
}

/* Sets `*next` to the borrowed name of the next inbox to show, unless the list is complete. */
static bool find_next(const struct request *request, const struct state *state,
                      struct position last, const char **next, struct fault *fault)
{
    const char *name = request->arguments[0];
    if (!access_name(state, request->caller.rules, BROOD__RULE__RIGHT__OPERATE, name, fault))
        return false;
    if (state_child(state, name) != NULL || state_sleeper(state, name) != NULL) {
        if (has_more(state, name, last)) *next = name;
        return true;
    }
    if (state_workload(state, name) == NULL) return state_no_child(state, name, "", fault);
    const struct workload_inboxes *inboxes = state_workload_inboxes(state, name);
    if (inboxes == NULL) return true;
    /* A client can forge a cursor, so its name must be one of this service. */
    if (last.name != NULL && g_tree_lookup(inboxes->names, last.name) != NULL &&
        has_more(state, last.name, last)) {
        *next = last.name;
        return true;
    }
    struct record_walk walk = walk_tree(inboxes->names, last.name, walk_next_key);
    *next = walk.next(&walk);
    return true;
}

static Brood__JsonValue *borrow_json(Brood__JsonValue *value, char *text)
{
    if (text == NULL) return NULL;
    value->text = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
    return value;
}

static void add_item(struct list *list, char *name, const Brood__InboxMessage *message)
{
    g_autofree char *id = g_strdup_printf("%" PRIu64 "-%u", message->index, message->number);
    Brood__JsonValue body = BROOD__JSON_VALUE__INIT, failure = BROOD__JSON_VALUE__INIT;
    Brood__InboxItem item = BROOD__INBOX_ITEM__INIT;
    item.name = name;
    item.id = id;
    item.kind = message->kind;
    item.state = message->state;
    item.from = message->from;
    item.to = message->to;
    item.key = message->key;
    item.arrived_at = message->arrived_at;
    item.failures = message->failures;
    item.crashes = message->crashes;
    if (message->state == INBOX_STATE(WAITING) && message->failures > 0)
        MESSAGE_SET(&item, retry_at, message->retry_at);
    item.last_error = message->last_error;
    item.body = borrow_json(&body, message->body);
    item.failure = borrow_json(&failure, message->failure);
    g_autofree char *position = g_strconcat(id, " ", name, NULL);
    list_add_message(list, position, &item.base);
}

/* Adds one inbox, which is rendered without the lock. */
static bool list_next(struct request *request)
{
    struct list *list = request->data;
    g_autofree char *after = g_strdup(list->after);
    struct position last = {0};
    if (after != NULL && !parse_position(after, &last)) return refuse_cursor(request);

    struct fault fault;
    const char *next = NULL;
    const struct state *state = request_read_lock_again(request);
    bool is_allowed = find_next(request, state, last, &next, &fault);
    g_autofree char *name = g_strdup(next);
    g_autoptr(inbox_scope) inbox = name != NULL ? inbox_ref(state_inbox(state, name)) : NULL;
    request_read_unlock(request);
    if (!is_allowed) response_fault(request, &fault);
    if (name == NULL) return false;

    EACH_INBOX_MESSAGE (message, inbox) {
        if (!follows(name, message, last)) continue;
        if (!list_has_capacity(list)) return false;
        add_item(list, name, message);
    }
    g_autofree char *end = g_strdup_printf("%" PRIu64 "-%u %s", UINT64_MAX, UINT32_MAX, name);
    list_advance(list, end);
    return true;
}

void inboxes_list(struct request *request)
{
    list_run(request, list_next);
}

/* ------------------------------------------------------------------ retrying and dropping */

static void on_changed(struct request *request, struct apply_result *result)
{
    if (result->inbox_change == NULL) {
        response_problem(request, FAULT_GONE, "",
                         "a request with this Idempotency-Key has taken effect, but its response "
                         "was not kept");
        return;
    }
    Brood__InboxChange change = *result->inbox_change;
    g_autofree char *cursor = change.next_cursor != NULL ? cursor_encode(change.next_cursor) : NULL;
    change.next_cursor = cursor;
    response_message(request, MHD_HTTP_OK, &change.base);
}

/* Returns false after responding with a problem. */
static bool read_action(struct request *request, Brood__InboxRequest *command)
{
    const char *action = request->arguments[1];
    if (strcmp(action, "retry") == 0) command->kind = BROOD__INBOX_REQUEST__KIND__RETRY;
    else if (strcmp(action, "drop") == 0) command->kind = BROOD__INBOX_REQUEST__KIND__DROP;
    else
        return response_problem(request, FAULT_NOT_FOUND, "",
                                "route not found; an inbox has the actions 'retry' and 'drop'");
    return true;
}

/* Likewise. */
static bool read_id(struct request *request, Brood__InboxRequest *command)
{
    const char *text = request_parameter(request, "id");
    struct message_id id;
    if (g_strcmp0(text, "all") == 0) return true;
    if (text == NULL || !parse_id(text, &id))
        return response_problem(request, FAULT_INVALID, "/id",
                                "'id' must be the id of a message, such as 5120-1, or 'all'");
    MESSAGE_SET(command, index, id.index);
    MESSAGE_SET(command, number, id.number);
    return true;
}

void inboxes_act(struct request *request)
{
    Brood__InboxRequest command = BROOD__INBOX_REQUEST__INIT;
    if (!read_action(request, &command)) return;
    if (!read_id(request, &command)) return;
    if (!request_check_empty(request)) return;
    const char *cursor = request_parameter(request, "cursor");
    bool has_cursor = cursor != NULL && *cursor != '\0';
    g_autofree char *after = has_cursor ? cursor_decode(cursor) : NULL;
    if (has_cursor && after == NULL) {
        refuse_cursor(request);
        return;
    }
    command.name = (char *)request->arguments[0];
    command.after = after;
    request_write(request, COMMAND(INBOX_REQUEST, .inbox_request = &command), on_changed);
}
