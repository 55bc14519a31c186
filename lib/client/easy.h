/* easy.h — the options of every libcurl handle. Any thread. */
#ifndef BROOD_CLIENT_EASY_H
#define BROOD_CLIENT_EASY_H

#include <curl/curl.h>

/* HTTP and HTTPS only, also after a redirect; no signals; sockets that close on exec. */
void easy_set_common(CURL *easy, const char *url);

#endif
