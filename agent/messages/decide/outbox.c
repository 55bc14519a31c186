#include "agent/messages/decide/outbox.h"
#include "lib/model/fault.h"
#include <inttypes.h>
#include <string.h>

#define SINCE_SIZE 10
#define ID_PREFIX "{\"id\":" /* of the line of an awaited message */
#define BACKED_UP_ATTEMPTS 3
#define FULL_OUTBOX_ATTEMPTS 10

void outbox_append(GString *outbox, const struct line_context *context, uint64_t number,
                   struct json_text line)
{
    g_string_append_printf(outbox, "%" PRIu64 "-%" PRIu64 "-%u-%" PRIu64 "-%" PRIu64 " %0*u ",
                           context->date_ms, context->epoch, context->incarnation, context->now_ms,
                           number, SINCE_SIZE, (unsigned)(context->date_ms / 1000));
    g_string_append_len(outbox, line.text, (gssize)line.size);
    g_string_append_c(outbox, '\n');
}

/* Returns the start of the message's line, or NULL. */
static const char *find_line(const char *outbox, const char *id)
{
    size_t size = strlen(id);
    for (const char *line = outbox; *line != '\0'; line = strchr(line, '\n') + 1)
        if (strncmp(line, id, size) == 0 && line[size] == ' ') return line;
    return NULL;
}

char *outbox_without(const char *outbox, const char *id)
{
    const char *line = find_line(outbox, id);
    if (line == NULL) return NULL;
    GString *rest = g_string_new_len(outbox, line - outbox);
    return g_string_free(g_string_append(rest, strchr(line, '\n') + 1), FALSE);
}

/* Reads the number at `*text`, and skips it and the character after it. */
static uint64_t take_number(const char **text)
{
    char *end;
    uint64_t number = g_ascii_strtoull(*text, &end, 10);
    *text = *end != '\0' ? end + 1 : end;
    return number;
}

/* Returns false for a line that no agent has written. */
static bool parse_line(const char *line, struct outbox_message *message)
{
    size_t id_size = strspn(line, "0123456789-");
    if (id_size > OUTBOX_ID_SIZE || line[id_size] != ' ') return false;
    const char *since = line + id_size + 1;
    if (strspn(since, "0123456789") != SINCE_SIZE || since[SINCE_SIZE] != ' ') return false;
    *message = (struct outbox_message){.since_s = (uint32_t)g_ascii_strtoull(since, NULL, 10),
                                       .line.text = since + SINCE_SIZE + 1};
    message->line.size = strcspn(message->line.text, "\n");
    memcpy(message->id, line, id_size);
    const char *numbers = message->id;
    message->date_ms = take_number(&numbers);
    message->epoch = take_number(&numbers);
    message->incarnation = (uint32_t)take_number(&numbers);
    return true;
}

/* For g_free. */
static char *recipient_of(struct json_text line)
{
    struct json_text to = {"", 0}, key = {"", 0};
    json_text_member(line, "to", &to);
    json_text_member(line, "key", &key);
    return g_strdup_printf("%.*s%.*s", (int)to.size, to.text, (int)key.size, key.text);
}

static bool is_awaited(const struct outbox_message *message)
{
    return g_str_has_prefix(message->line.text, ID_PREFIX);
}

struct json_text outbox_line_members(const char *line)
{
    const char *first = line + (*line != '\0');
    if (g_str_has_prefix(line, ID_PREFIX) && strchr(line, ',') != NULL)
        first = strchr(line, ',') + 1;
    return (struct json_text){first, MAX(strlen(first), 1) - 1};
}

static void set_since(char *outbox, const struct outbox_message *message, uint32_t since_s)
{
    char digits[SINCE_SIZE + 1];
    g_snprintf(digits, sizeof digits, "%0*u", SINCE_SIZE, since_s);
    memcpy(outbox + (message->line.text - outbox) - 1 - SINCE_SIZE, digits, SINCE_SIZE);
}

char *outbox_with_since(const char *outbox, const char *id, uint32_t since_s)
{
    g_autofree char *changed = g_strdup(outbox);
    const char *line = find_line(changed, id);
    struct outbox_message first, later;
    if (line == NULL || !parse_line(line, &first)) return NULL;
    set_since(changed, &first, since_s);
    if (since_s != 0 || is_awaited(&first)) return g_steal_pointer(&changed);
    g_autofree char *recipient = recipient_of(first.line);
    for (; *line != '\0'; line = strchr(line, '\n') + 1) {
        if (!parse_line(line, &later) || is_awaited(&later)) continue;
        g_autofree char *other = recipient_of(later.line);
        if (strcmp(other, recipient) == 0) set_since(changed, &later, 0);
    }
    return g_steal_pointer(&changed);
}

GArray *outbox_find_deliverable(const char *current, const char *committed)
{
    GArray *messages = g_array_new(FALSE, FALSE, sizeof(struct outbox_message));
    g_autoptr(GHashTable) busy = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    for (const char *line = current; *line != '\0'; line = strchr(line, '\n') + 1) {
        struct outbox_message message, as_committed;
        if (!parse_line(line, &message)) continue;
        /* Both are in the same order, and the uncommitted messages come last. */
        committed = find_line(committed, message.id);
        if (committed == NULL || !parse_line(committed, &as_committed)) break;
        if (message.since_s != as_committed.since_s) message.since_s = 0;
        if (is_awaited(&message) || g_hash_table_add(busy, recipient_of(message.line)))
            g_array_append_val(messages, message);
    }
    return messages;
}

static bool has_code(const struct send_failure *failure, enum fault_code code)
{
    return strcmp(failure->code, fault_code_name(code)) == 0;
}

enum send_step outbox_step_after(const struct send_failure *failure, bool is_awaited)
{
    bool holds_up_sender = failure->is_backed_up && failure->attempts >= BACKED_UP_ATTEMPTS;
    /* If only the reply was too large, the message has taken effect, and a repeat gets `gone`. */
    if (has_code(failure, FAULT_TOO_LARGE) && !failure->is_transient_error &&
        !failure->was_too_large)
        return SEND_AGAIN;
    /* A release can repair these. */
    if (failure->is_transient_error || has_code(failure, FAULT_FORBIDDEN) ||
        has_code(failure, FAULT_TOO_LARGE))
        return is_awaited || holds_up_sender ? SEND_REFUSED : SEND_AGAIN;
    if (has_code(failure, FAULT_GONE)) return failure->is_delivered ? SEND_DONE : SEND_REFUSED;
    /* Two full outboxes may be waiting for each other. */
    if (has_code(failure, FAULT_LIMIT))
        return failure->attempts < FULL_OUTBOX_ATTEMPTS ? SEND_AGAIN : SEND_REFUSED;
    bool is_final = has_code(failure, FAULT_REJECTED) || has_code(failure, FAULT_INVALID) ||
                    has_code(failure, FAULT_NOT_FOUND);
    return is_final ? SEND_REFUSED : SEND_AGAIN;
}
