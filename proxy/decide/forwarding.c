#include "proxy/decide/forwarding.h"
#include "lib/base/decimal.h"
#include "lib/base/each.h"
#include <inttypes.h>
#include <string.h>

#define TEXT_TYPE "text/plain; charset=utf-8"
/* For a URL with a fragment, a browser takes the Refresh header as a jump within the page. */
#define WAITING_PAGE                                                                               \
    "<!DOCTYPE html>\n<html lang=\"en\"><meta charset=\"utf-8\"><title>Starting</title>\n"         \
    "<meta name=\"viewport\" content=\"width=device-width\">\n"                                    \
    "<meta name=\"color-scheme\" content=\"light dark\">\n"                                        \
    "<body style=\"font-family: system-ui, sans-serif; text-align: center; margin: 30vh 1em\">\n"  \
    "<script>if (location.href.includes('#')) setTimeout(() => location.reload(), "                \
    "1000)</script>\n"                                                                             \
    "<h1>Starting&hellip;</h1>\n<p>This page will open by itself when it is ready.</p>\n"

static bool has_method(const struct http_reader *request, const char *method)
{
    return g_strcmp0(request->method, method) == 0;
}

static bool read_host(const char *host, char name[ADDRESS_HOST_SIZE])
{
    const char *colon = strrchr(host, ':');
    size_t size = strlen(host);
    if (colon != NULL && host[size - 1] != ']') {
        if (address_read_port(colon + 1) == 0) return false;
        size = (size_t)(colon - host);
    }
    if (size == 0 || size >= ADDRESS_HOST_SIZE) return false;
    if (host[0] == '[') return address_is_host(host, size);
    for (size_t i = 0; i < size; i++)
        if (!g_ascii_isalnum(host[i]) && strchr(".-_", host[i]) == NULL) return false;
    if (host[size - 1] == '.') size--;
    for (size_t i = 0; i < size; i++)
        name[i] = g_ascii_tolower(host[i]);
    name[size] = '\0';
    return true;
}

/* Returns NULL for an invalid target. An absolute URL must agree with the Host header. */
static const char *read_path(const struct http_reader *request, const char *host)
{
    const char *target = request->target;
    /* CONNECT asks for a forward proxy. */
    if (g_ascii_strcasecmp(request->method, "CONNECT") == 0 || strchr(target, '#') != NULL)
        return NULL;
    if (target[0] == '/') return target;
    if (has_method(request, "OPTIONS") && strcmp(target, "*") == 0) return target;
    if (!g_str_has_prefix(target, "http://")) return NULL;
    target += strlen("http://");
    if (g_ascii_strncasecmp(target, host, strlen(host)) != 0) return NULL;
    target += strlen(host);
    if (target[0] == '\0') return "/";
    return target[0] == '/' ? target : NULL;
}

bool forwarding_read_destination(const struct http_reader *request, const char *key_header,
                                 struct destination *destination)
{
    const char *host = request->values[HEADER_HOST];
    *destination = (struct destination){0};
    if (host == NULL) return false;
    if (!read_host(host, destination->host)) return false;
    destination->path = read_path(request, host);
    if (destination->path == NULL) return false;
    if (key_header == NULL) return true;
    /* The program must see the same key as the proxy. */
    EACH_ELEMENT (const struct header, header, request->headers) {
        if (!header_resembles(header, key_header)) continue;
        if (destination->key != NULL || header->kind >= HEADER_DROPPED) return false;
        if (g_ascii_strcasecmp(header->name, key_header) != 0) return false;
        destination->key = header;
    }
    return true;
}

/* The protocols of an Upgrade header except h2c, for g_free; NULL if there are none. */
static char *allowed_protocols(const struct http_reader *message)
{
    if (message->values[HEADER_UPGRADE] == NULL) return NULL;
    g_auto(GStrv) protocols = g_strsplit_set(message->values[HEADER_UPGRADE], ", \t", -1);
    GString *allowed = g_string_new(NULL);
    for (char **protocol = protocols; *protocol != NULL; protocol++) {
        if (**protocol == '\0' || g_ascii_strncasecmp(*protocol, "h2c", strlen("h2c")) == 0)
            continue;
        g_string_append(allowed, allowed->len > 0 ? ", " : "");
        g_string_append(allowed, *protocol);
    }
    return g_string_free(allowed, allowed->len == 0);
}

/* A simple program does not read such a body, and would take it for the next request. */
static bool has_unusual_body(const struct http_reader *request)
{
    return request->framing != FRAMING_NO_BODY && !has_method(request, "POST") &&
           !has_method(request, "PUT") && !has_method(request, "PATCH");
}

/* The protocol h2c is left out, because it would carry further requests past our checks. */
static bool offers_upgrade(const struct http_reader *request)
{
    if (!request->upgrades || request->minor_version == 0 || has_unusual_body(request))
        return false;
    g_autofree char *protocols = allowed_protocols(request);
    return protocols != NULL;
}

bool forwarding_accepts_upgrade(const struct http_reader *request,
                                const struct http_reader *response)
{
    g_autofree char *protocols = allowed_protocols(response);
    return protocols != NULL && offers_upgrade(request);
}

bool forwarding_may_repeat(const struct http_reader *request)
{
    return request->framing == FRAMING_NO_BODY &&
           (has_method(request, "GET") || has_method(request, "HEAD"));
}

/* Browsers send Sec-Fetch-Mode only to sites that they consider secure. */
bool forwarding_is_navigation(const struct http_reader *request)
{
    const char *mode = request->values[HEADER_FETCH_MODE], *accept = request->values[HEADER_ACCEPT];
    if (!has_method(request, "GET") || request->upgrades) return false;
    if (mode != NULL) return strcmp(mode, "navigate") == 0;
    return accept != NULL && g_str_has_prefix(accept, "text/html");
}

/* Only the User-Agent marks a browser's WebSockets, and its requests to an insecure site. */
enum initiator forwarding_guess_initiator(const struct http_reader *request)
{
    if (!has_method(request, "GET") || forwarding_is_navigation(request)) return INITIATOR_PERSON;
    if (g_str_has_prefix(request->values[HEADER_USER_AGENT] ?: "", "Mozilla/"))
        return INITIATOR_PAGE;
    bool wants_events = g_str_has_prefix(request->values[HEADER_ACCEPT] ?: "", "text/event-stream");
    return request->upgrades || wants_events ? INITIATOR_PROGRAM : INITIATOR_PERSON;
}

bool forwarding_is_event_stream(const struct http_reader *response)
{
    static const char wanted[] = "text/event-stream";
    const char *type = response->values[HEADER_CONTENT_TYPE];
    return type != NULL && g_ascii_strncasecmp(type, wanted, strlen(wanted)) == 0;
}

static bool has_unknown_length(const struct http_reader *response)
{
    return response->framing == FRAMING_CHUNKED || response->framing == FRAMING_UNTIL_CLOSE;
}

bool forwarding_uses_chunks(const struct http_reader *request, const struct http_reader *response)
{
    return has_unknown_length(response) && request->minor_version == 1;
}

bool forwarding_keeps_client(const struct http_reader *request, const struct http_reader *response)
{
    if (has_unknown_length(response) && request->minor_version == 0) return false;
    return request->keeps_alive && request->stage == READING_DONE;
}

bool forwarding_keeps_upstream(const struct http_reader *request,
                               const struct http_reader *response)
{
    if (request->stage != READING_DONE || request->upgrades) return false;
    if (has_method(request, "HEAD") || has_unusual_body(request)) return false;
    /* The program may have refused the request without reading its body. */
    if (request->framing != FRAMING_NO_BODY && response->status >= 300) return false;
    return response->keeps_alive && response->framing != FRAMING_UNTIL_CLOSE;
}

/* ---------------------------------------------------------------- writing */

static void write_header(GString *output, const char *name, const char *value)
{
    size_t start = output->len;
    g_string_set_size(output, start + strlen(name) + strlen(value) + strlen(": \r\n"));
    char *at = stpcpy(output->str + start, name);
    at = stpcpy(at, ": ");
    at = stpcpy(at, value);
    stpcpy(at, "\r\n");
}

static void write_upgrade(const struct http_reader *message, GString *output)
{
    g_autofree char *protocols = allowed_protocols(message);
    write_header(output, "Connection", "Upgrade");
    write_header(output, "Upgrade", protocols != NULL ? protocols : "");
}

static void write_origin(const struct http_reader *request, const char *peer, bool is_trusted,
                         GString *output)
{
    g_string_append(output, "X-Forwarded-For: ");
    EACH_ELEMENT (const struct header, header, request->headers) {
        if (!is_trusted || header->kind != HEADER_FORWARDED_FOR) continue;
        g_string_append(output, header->value);
        g_string_append(output, ", ");
    }
    g_string_append(output, peer);
    g_string_append(output, "\r\n");

    const char *host = is_trusted ? request->values[HEADER_FORWARDED_HOST] : NULL;
    const char *scheme = is_trusted ? request->values[HEADER_FORWARDED_PROTO] : NULL;
    write_header(output, "X-Forwarded-Host", host != NULL ? host : request->values[HEADER_HOST]);
    write_header(output, "X-Forwarded-Proto", scheme != NULL ? scheme : "http");
}

static bool is_copied_to_upstream(enum header_kind kind, bool is_trusted)
{
    if (kind == HEADER_FORWARDED_OTHER) return is_trusted;
    return kind < HEADER_FORWARDED_FOR;
}

void forwarding_write_request(const struct http_reader *request,
                              const struct destination *destination, const char *peer,
                              bool is_trusted, GString *output)
{
    g_string_append(output, request->method);
    g_string_append_c(output, ' ');
    g_string_append(output, destination->path);
    g_string_append(output, " HTTP/1.1\r\n");
    EACH_ELEMENT (const struct header, header, request->headers)
        if (is_copied_to_upstream(header->kind, is_trusted))
            write_header(output, header->name, header->value);
    write_origin(request, peer, is_trusted, output);
    if (request->framing == FRAMING_CHUNKED) write_header(output, "Transfer-Encoding", "chunked");
    if (offers_upgrade(request)) write_upgrade(request, output);
    else if (has_unusual_body(request)) write_header(output, "Connection", "close");
    g_string_append(output, "\r\n");
}

static void write_status(GString *output, unsigned status, const char *reason)
{
    char digits[DECIMAL_SIZE];
    decimal_put(digits, status);
    g_string_append(output, "HTTP/1.1 ");
    g_string_append(output, digits);
    g_string_append_c(output, ' ');
    g_string_append(output, reason);
    g_string_append(output, "\r\n");
}

static void write_persistence(const struct http_reader *request, bool keeps_client, GString *output)
{
    if (!keeps_client) write_header(output, "Connection", "close");
    else if (request->minor_version == 0) write_header(output, "Connection", "keep-alive");
}

void forwarding_write_response(const struct http_reader *request,
                               const struct http_reader *response, bool keeps_client,
                               GString *output)
{
    unsigned status = response->status;
    bool forbids_length = status < 200 || status == 204;
    write_status(output, status, response->target);
    EACH_ELEMENT (const struct header, header, response->headers) {
        if (header->kind == HEADER_CONTENT_LENGTH && forbids_length) continue;
        if (header->kind < HEADER_DROPPED) write_header(output, header->name, header->value);
    }
    if (forwarding_uses_chunks(request, response))
        write_header(output, "Transfer-Encoding", "chunked");
    if (status == HTTP_SWITCHING_PROTOCOLS) write_upgrade(response, output);
    if (status >= 200) write_persistence(request, keeps_client, output);
    g_string_append(output, "\r\n");
}

/* ---------------------------------------------------------------- the proxy's own responses */

static const char *reason_of(unsigned status)
{
    switch (status) {
    case 403: return "Forbidden";
    case 404: return "Not Found";
    case 408: return "Request Timeout";
    case 429: return "Too Many Requests";
    case 431: return "Request Header Fields Too Large";
    case 502: return "Bad Gateway";
    case 503: return "Service Unavailable";
    case 504: return "Gateway Timeout";
    default: return "Bad Request";
    }
}

/* Completes a response whose status line is written. */
static size_t write_page(const struct http_reader *request, const char *type, const char *body,
                         bool keeps_client, GString *output)
{
    write_header(output, "Content-Type", type);
    write_header(output, "Cache-Control", "no-store");
    write_persistence(request, keeps_client, output);
    g_string_append_printf(output, "Content-Length: %zu\r\n\r\n", strlen(body));
    if (has_method(request, "HEAD")) return 0;
    g_string_append(output, body);
    return strlen(body);
}

static void write_cause(const struct cause_row *row, GString *output)
{
    write_status(output, row->status, reason_of(row->status));
    g_string_append_printf(output, "Proxy-Status: brood; error=%s; details=\"%s\"\r\n", row->error,
                           row->name);
    if (row->status == 429 || row->status == 503) write_header(output, "Retry-After", "1");
}

size_t forwarding_write_waiting_page(const struct http_reader *request, uint64_t position,
                                     bool keeps_client, GString *output)
{
    g_autoptr(GString) page = g_string_new(WAITING_PAGE);
    if (position > 0)
        g_string_append_printf(page,
                               "<p>Many people have arrived at once, so you are waiting for your "
                               "turn. You are number %" PRIu64 " in the queue.</p>\n",
                               position);
    write_cause(&cause_rows[CAUSE_STARTING], output);
    write_header(output, "Refresh", "1");
    return write_page(request, "text/html; charset=utf-8", page->str, keeps_client, output);
}

size_t forwarding_write_failure(const struct http_reader *request, enum cause cause,
                                bool keeps_client, GString *output)
{
    const struct cause_row *row = &cause_rows[cause];
    write_cause(row, output);
    g_autofree char *text =
        g_strdup_printf("%u %s\n%s\n", row->status, reason_of(row->status), row->text);
    return write_page(request, TEXT_TYPE, text, keeps_client, output);
}

size_t forwarding_write_text(const struct http_reader *request, const char *text, bool keeps_client,
                             GString *output)
{
    write_status(output, 200, "OK");
    return write_page(request, TEXT_TYPE, text, keeps_client, output);
}
