/* http_response.h — parses status and body of the response to an HTTP check. Pure. */
#ifndef BROOD_AGENT_CHECKS_DECIDE_HTTP_RESPONSE_H
#define BROOD_AGENT_CHECKS_DECIDE_HTTP_RESPONSE_H

#include <stddef.h>

#define HTTP_RESPONSE_BYTES 4096 /* the rest is ignored */

/* All zero: nothing has been received. */
struct http_response {
    size_t size;
    char text[HTTP_RESPONSE_BYTES + 1];
};
void http_response_add(struct http_response *response, const char *bytes, size_t size);
bool http_response_is_full(const struct http_response *response);
/* Has the status line arrived? `status` is 0 if the response is not HTTP. */
bool http_response_has_status(const struct http_response *response, unsigned *status);
/* The body as one shortened line, for g_free. NULL if it is empty, compressed or HTML. */
char *http_response_summary(const struct http_response *response);

#endif
