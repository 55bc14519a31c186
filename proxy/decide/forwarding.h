/* forwarding.h — what a request asks the proxy for, and the heads that the proxy sends. Pure.
 * Unless stated otherwise, a reader must have read its head. Text is appended to `output`. */
#ifndef BROOD_PROXY_DECIDE_FORWARDING_H
#define BROOD_PROXY_DECIDE_FORWARDING_H

#include "lib/base/address.h"
#include "lib/httpd/http_reader.h"
#include "proxy/decide/cause.h"
#include "proxy/decide/comebacks.h"

/* The pointers are borrowed from the request. */
struct destination {
    char host[ADDRESS_HOST_SIZE]; /* in lower case, without the port; "": an IPv6 address */
    const char *path;             /* with the query */
    const struct header *key;     /* NULL: the key header is not configured, or was not sent */
};

/* Returns false if the request is malformed or ambiguous. `key_header` may be NULL. */
bool forwarding_read_destination(const struct http_reader *request, const char *key_header,
                                 struct destination *destination);

/* Whether a response with status 101 is acceptable. */
bool forwarding_accepts_upgrade(const struct http_reader *request,
                                const struct http_reader *response);
/* Whether the request is safe (RFC 9110, 9.2.1) and has no body, so that it can be sent again. */
bool forwarding_may_repeat(const struct http_reader *request);
/* Whether a browser wants the response for its window. */
bool forwarding_is_navigation(const struct http_reader *request);
enum initiator forwarding_guess_initiator(const struct http_reader *request);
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
/* These write a whole response from the proxy itself, and return the bytes of its body. `request`
 * may be at any stage. */
size_t forwarding_write_failure(const struct http_reader *request, enum cause cause,
                                bool keeps_client, GString *output);
/* The response for CAUSE_STARTING, which reloads itself. `position` is 0 unless the start waits for
 * its turn. */
size_t forwarding_write_waiting_page(const struct http_reader *request, uint64_t position,
                                     bool keeps_client, GString *output);
size_t forwarding_write_text(const struct http_reader *request, const char *text, bool keeps_client,
                             GString *output);

#endif
