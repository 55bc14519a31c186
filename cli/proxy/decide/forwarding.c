#include "cli/proxy/decide/forwarding.h"
#include "lib/base/decimal.h"
#include "lib/base/each.h"
#include <string.h>

static bool read_host(const char *host, const char *domain, char name[ADDRESS_HOST_SIZE])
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

    size_t domain_size = strlen(domain);
    if (size <= domain_size) return true;
    size -= domain_size + 1;
    if (host[size] != '.' || g_ascii_strncasecmp(host + size + 1, domain, domain_size) != 0)
        return true;
    for (size_t i = 0; i < size; i++)
        name[i] = g_ascii_tolower(host[i]);
    name[size] = '\0';
    return true;
}

/* Returns NULL for an invalid target. An absolute URL must agree with the Host header. */
static const char *read_path(const struct http_reader *request, const char *host)
{
    const char *target = request->target;
    if (request->parser.method == HTTP_CONNECT || strpbrk(target, "\t#") != NULL) return NULL;
    if (target[0] == '/') return target;
    if (request->parser.method == HTTP_OPTIONS && strcmp(target, "*") == 0) return target;
    if (!g_str_has_prefix(target, "http://")) return NULL;
    target += strlen("http://");
    if (g_ascii_strncasecmp(target, host, strlen(host)) != 0) return NULL;
    target += strlen(host);
    if (target[0] == '\0') return "/";
    return target[0] == '/' ? target : NULL;
}

bool forwarding_read_destination(const struct http_reader *request, const char *domain,
                                 const char *key_header, struct destination *destination)
{
    const char *host = request->values[HEADER_HOST];
    *destination = (struct destination){0};
    if (host == NULL) return false;
    if (!read_host(host, domain, destination->name)) return false;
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

bool forwarding_offers_websocket(const struct http_reader *request)
{
    return request->is_websocket && request->parser.method == HTTP_GET &&
           request->parser.http_minor == 1 && request->framing == FRAMING_NO_BODY;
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
    return has_unknown_length(response) && request->parser.http_minor == 1;
}

bool forwarding_keeps_client(const struct http_reader *request, const struct http_reader *response)
{
    if (has_unknown_length(response) && request->parser.http_minor == 0) return false;
    return request->keeps_alive && request->stage == READING_DONE;
}

/* A simple program does not read such a body, and would take it for the next request. */
static bool has_unusual_body(const struct http_reader *request)
{
    unsigned method = request->parser.method;
    return request->framing != FRAMING_NO_BODY && method != HTTP_POST && method != HTTP_PUT &&
           method != HTTP_PATCH;
}

bool forwarding_keeps_upstream(const struct http_reader *request,
                               const struct http_reader *response)
{
    if (request->stage != READING_DONE || request->is_websocket) return false;
    if (request->parser.method == HTTP_HEAD || has_unusual_body(request)) return false;
    /* The program may have refused the request without reading its body. */
    if (request->framing != FRAMING_NO_BODY && response->parser.status_code >= 300) return false;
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

static void write_upgrade(GString *output)
{
    write_header(output, "Connection", "Upgrade");
    write_header(output, "Upgrade", "websocket");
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
    return kind == HEADER_OTHER || kind == HEADER_HOST || kind == HEADER_CONTENT_LENGTH ||
           kind == HEADER_CONTENT_TYPE;
}

void forwarding_write_request(const struct http_reader *request,
                              const struct destination *destination, const char *peer,
                              bool is_trusted, GString *output)
{
    g_string_append(output, http_method_str(request->parser.method));
    g_string_append_c(output, ' ');
    g_string_append(output, destination->path);
    g_string_append(output, " HTTP/1.1\r\n");
    EACH_ELEMENT (const struct header, header, request->headers)
        if (is_copied_to_upstream(header->kind, is_trusted))
            write_header(output, header->name, header->value);
    write_origin(request, peer, is_trusted, output);
    if (request->framing == FRAMING_CHUNKED) write_header(output, "Transfer-Encoding", "chunked");
    if (has_unusual_body(request)) write_header(output, "Connection", "close");
    if (forwarding_offers_websocket(request)) write_upgrade(output);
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
    else if (request->parser.http_minor == 0) write_header(output, "Connection", "keep-alive");
}

void forwarding_write_response(const struct http_reader *request,
                               const struct http_reader *response, bool keeps_client,
                               GString *output)
{
    unsigned status = response->parser.status_code;
    bool forbids_length = status < 200 || status == HTTP_STATUS_NO_CONTENT;
    write_status(output, status, response->target);
    EACH_ELEMENT (const struct header, header, response->headers) {
        if (header->kind == HEADER_CONTENT_LENGTH && forbids_length) continue;
        if (header->kind < HEADER_DROPPED) write_header(output, header->name, header->value);
    }
    if (forwarding_uses_chunks(request, response))
        write_header(output, "Transfer-Encoding", "chunked");
    if (status == HTTP_STATUS_SWITCHING_PROTOCOLS) write_upgrade(output);
    if (status >= 200) write_persistence(request, keeps_client, output);
    g_string_append(output, "\r\n");
}

size_t forwarding_write_page(const struct http_reader *request, unsigned status, const char *text,
                             bool keeps_client, GString *output)
{
    const char *reason = http_status_str(status);
    g_autofree char *title = g_strdup_printf("%u %s\n", status, reason);
    if (text == NULL) text = title;
    write_status(output, status, reason);
    write_header(output, "Content-Type", "text/plain; charset=utf-8");
    write_header(output, "Cache-Control", "no-store");
    if (status == HTTP_STATUS_TOO_MANY_REQUESTS || status == HTTP_STATUS_SERVICE_UNAVAILABLE)
        write_header(output, "Retry-After", "1");
    write_persistence(request, keeps_client, output);
    g_string_append_printf(output, "Content-Length: %zu\r\n\r\n", strlen(text));
    if (request->parser.method == HTTP_HEAD) return 0;
    g_string_append(output, text);
    return strlen(text);
}
