/* easy.h — the options of every libcurl handle. Any thread. */
#ifndef BROOD_CLIENT_EASY_H
#define BROOD_CLIENT_EASY_H

#include <curl/curl.h>

/* HTTP and HTTPS only, also after a redirect; no signals; sockets that close on exec. */
void easy_set_common(CURL *easy, const char *url);

/* Like curl_easy_perform, for a request that is safe to send twice. If a kept connection turns out
 * to be closed, calls `seek(data, 0, SEEK_SET)` to rewind the body, and sends the request again on
 * a new connection. Blocks. The caller resets the handle before it uses it again. */
CURLcode easy_perform_repeatable(CURL *easy, curl_seek_callback seek, void *data);

/* Returns the URL's host and port as "name:port", for g_free. NULL if the URL is malformed, or its
 * host needs no name server. */
char *easy_named_address(const char *url);
/* Makes the handle use what resolver.h knows of `address`, a result of easy_named_address. Returns
 * 0 and sets `*list`, for curl_slist_free_all after the transfer, or fails as resolver_pick does.
 */
int easy_set_resolved(CURL *easy, const char *address, struct curl_slist **list);

#endif
