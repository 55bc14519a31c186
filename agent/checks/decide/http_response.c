#include "agent/checks/decide/http_response.h"
#include "agent/logs/decide/error_line.h"
#include <glib.h>
#include <string.h>

#define STATUS_LINE_MAX 64 /* enough to contain the status code */

void http_response_add(struct http_response *response, const char *bytes, size_t size)
{
    size = MIN(size, HTTP_RESPONSE_BYTES - response->size);
    memcpy(response->text + response->size, bytes, size);
    response->size += size;
    response->text[response->size] = '\0';
}

bool http_response_is_full(const struct http_response *response)
{
    return response->size == HTTP_RESPONSE_BYTES;
}

/* "HTTP/1.1 200 OK" */
bool http_response_has_status(const struct http_response *response, unsigned *status)
{
    if (response->size < STATUS_LINE_MAX && strchr(response->text, '\n') == NULL) return false;
    const char *space = strchr(response->text, ' ');
    guint64 number = space != NULL ? g_ascii_strtoull(space + 1, NULL, 10) : 0;
    bool good = g_str_has_prefix(response->text, "HTTP/") && number >= 100 && number <= 999;
    *status = good ? (unsigned)number : 0;
    return true;
}

/* The first chunk of a chunked body. */
static const char *parse_chunk(const char *page, size_t *size)
{
    const char *line_end = strchr(page, '\n');
    if (line_end == NULL) return "";
    *size = (size_t)MIN(strlen(line_end + 1), g_ascii_strtoull(page, NULL, 16));
    return line_end + 1;
}

char *http_response_summary(const struct http_response *response)
{
    const char *end = strstr(response->text, "\r\n\r\n");
    if (end == NULL) return NULL;
    g_autofree char *head = g_ascii_strdown(response->text, end - response->text);
    const char *page = end + 4;
    size_t size = strlen(page);
    if (strstr(head, "\r\ntransfer-encoding: chunked") != NULL) page = parse_chunk(page, &size);
    if (strstr(head, "\r\ncontent-encoding:") != NULL || page[strspn(page, " \r\n\t")] == '<')
        return NULL;
    g_autofree char *text = g_strndup(page, size);
    struct error_line words = {.size = 0};
    g_strdelimit(text, "\r\n", ' ');
    error_line_add(&words, text, strlen(text));
    return error_line_text(&words);
}
