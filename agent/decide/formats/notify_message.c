#include "agent/decide/formats/notify_message.h"
#include <glib.h>
#include <string.h>

#define EXTEND_MAX_MS (UINT64_C(24) * 3600 * 1000)

/* The longest prefix that does not split a UTF-8 character. */
static size_t whole_letters(const char *text, size_t size)
{
    const char *end;
    g_utf8_validate(text, (gssize)size, &end);
    return (size_t)(end - text);
}

static void parse_text(struct notify_message *message, const char *bytes, size_t size)
{
    g_autofree char *valid = g_utf8_make_valid(bytes, (gssize)size);
    size_t kept = whole_letters(valid, MIN(strlen(valid), (size_t)NOTIFY_TEXT_SIZE));
    memcpy(message->text, valid, kept);
    message->text[kept] = '\0';
    for (char *letter = message->text; *letter != '\0'; letter++)
        if (g_ascii_iscntrl(*letter)) *letter = ' ';
    message->has_text = true;
}

static void parse_line(struct notify_message *message, const char *line, size_t size)
{
    static const char status[] = "STATUS=", extend[] = "EXTEND_TIMEOUT_USEC=";
    g_autofree char *text = g_strndup(line, size);
    if (strcmp(text, "READY=1") == 0) message->ready = true;
    if (strcmp(text, "STOPPING=1") == 0) message->stopping = true;
    if (strcmp(text, "WATCHDOG=1") == 0) message->alive = true;
    if (strcmp(text, "WATCHDOG=trigger") == 0) message->trigger = true;
    if (strncmp(text, status, sizeof status - 1) == 0)
        parse_text(message, text + sizeof status - 1, strlen(text) - (sizeof status - 1));
    if (strncmp(text, extend, sizeof extend - 1) == 0) {
        uint64_t usec = g_ascii_strtoull(text + sizeof extend - 1, NULL, 10);
        message->extend_ms = MIN(usec / 1000, EXTEND_MAX_MS);
    }
}

void notify_message_parse(struct notify_message *message, const char *bytes, size_t size)
{
    *message = (struct notify_message){.ready = false};
    const char *end = bytes + MIN(size, (size_t)NOTIFY_MESSAGE_SIZE_MAX);
    for (const char *line = bytes; line < end;) {
        const char *next = memchr(line, '\n', (size_t)(end - line));
        const char *stop = next != NULL ? next : end;
        parse_line(message, line, (size_t)(stop - line));
        line = stop + 1;
    }
}
