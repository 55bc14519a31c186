/* forwarding.h — what a request asks the proxy for, and the heads that the proxy sends. Pure.
 * Unless stated otherwise, a reader must have read its head. Text is appended to `output`. */
#ifndef BROOD_PROXY_DECIDE_FORWARDING_H
#define BROOD_PROXY_DECIDE_FORWARDING_H

#include "cli/proxy/decide/http_reader.h"
#include "lib/base/address.h"

/* The pointers are borrowed from the request. */
struct destination {
    char name[ADDRESS_HOST_SIZE]; /* the host in lower case, without the domain; "": another domain
                                   */
    const char *path;             /* with the query */
    const struct header *key;     /* NULL: the key header is not configured, or was not sent */
};

/* Returns false if the request is malformed or ambiguous. `key_header` may be NULL. */
bool forwarding_read_destination(const struct http_reader *request, const char *domain,
                                 const char *key_header, struct destination *destination);

/* Whether the request is forwarded as a WebSocket handshake. Other upgrades, such as h2c, are
 * ignored, because they would carry further requests past the proxy's checks. */
bool forwarding_offers_websocket(const struct http_reader *request);
bool forwarding_is_event_stream(const struct http_reader *response);
/* Whether the response's body is sent to the client in chunks. */
bool forwarding_uses_chunks(const struct http_reader *request, const struct http_reader *response);
/* These are asked when the final response begins: may the connection carry another request? */
bool forwarding_keeps_client(const struct http_reader *request, const struct http_reader *response);
bool forwarding_keeps_upstream(const struct http_reader *request,
                               const struct http_reader *response);

/* `peer` is the client's IP address. Its forwarding headers are kept only if it `is_trusted`. */
void forwarding_write_request(const struct http_reader *request,
                              const struct destination *destination, const char *peer,
                              bool is_trusted, GString *output);
void forwarding_write_response(const struct http_reader *request,
                               const struct http_reader *response, bool keeps_client,
                               GString *output);
/* A whole response from the proxy itself. If `text` is NULL, the body only names the status.
 * `request` may be at any stage. Returns the bytes of body written. */
size_t forwarding_write_page(const struct http_reader *request, unsigned status, const char *text,
                             bool keeps_client, GString *output);

#endif
