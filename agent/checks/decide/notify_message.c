#include "agent/checks/decide/notify_message.h"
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
    static const char status[] = "STATUS=", extend[] = "EXTEND_TIMEOUT_USEC=", pid[] = "MAINPID=";
    g_autofree char *text = g_strndup(line, size);
    if (strcmp(text, "READY=1") == 0) message->ready = true;
    if (strcmp(text, "RELOADING=1") == 0) {
        message->reloading = true;
        message->ready = false;
    }
    if (strcmp(text, "STOPPING=1") == 0) message->stopping = true;
    if (strcmp(text, "WATCHDOG=1") == 0) message->alive = true;
    if (strcmp(text, "WATCHDOG=trigger") == 0) message->trigger = true;
    if (g_str_has_prefix(text, status))
        parse_text(message, text + sizeof status - 1, strlen(text) - (sizeof status - 1));
    if (g_str_has_prefix(text, extend)) {
        uint64_t usec = g_ascii_strtoull(text + sizeof extend - 1, NULL, 10);
        message->extend_ms = MIN(usec / 1000, EXTEND_MAX_MS);
    }
    guint64 number;
    if (g_str_has_prefix(text, pid) &&
        g_ascii_string_to_unsigned(text + sizeof pid - 1, 10, 1, INT32_MAX, &number, NULL))
        message->main_pid = (int32_t)number;
}

void notify_message_parse(struct notify_message *message, const char *bytes, size_t size)
{
    *message = (struct notify_message){.ready = false};
    notify_message_merge(message, bytes, size);
}

void notify_message_merge(struct notify_message *message, const char *bytes, size_t size)
{
    const char *end = bytes + MIN(size, (size_t)NOTIFY_MESSAGE_SIZE_MAX);
    for (const char *line = bytes; line < end;) {
        const char *next = memchr(line, '\n', (size_t)(end - line));
        const char *stop = next != NULL ? next : end;
        parse_line(message, line, (size_t)(stop - line));
        line = stop + 1;
    }
}

char *notify_message_format(const struct notify_message *message)
{
    GString *text = g_string_new(NULL);
    if (message->reloading) g_string_append(text, "RELOADING=1\n");
    if (message->ready) g_string_append(text, "READY=1\n");
    if (message->stopping) g_string_append(text, "STOPPING=1\n");
    if (message->alive) g_string_append(text, "WATCHDOG=1\n");
    if (message->trigger) g_string_append(text, "WATCHDOG=trigger\n");
    if (message->has_text) g_string_append_printf(text, "STATUS=%s\n", message->text);
    if (message->extend_ms > 0)
        g_string_append_printf(text, "EXTEND_TIMEOUT_USEC=%" G_GUINT64_FORMAT "\n",
                               message->extend_ms * 1000);
    return g_string_free(text, FALSE);
}
