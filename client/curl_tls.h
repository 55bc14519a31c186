/* curl_tls.h — gives a libcurl handle the cluster's credentials. Any thread. */
#ifndef BROOD_CLIENT_CURL_TLS_H
#define BROOD_CLIENT_CURL_TLS_H

#include "tls/credentials.h"
#include <curl/curl.h>

/* The handle presents the certificate of `credentials`, and trusts their authorities and no others;
 * with `pinned_key` (see client_request) it trusts that key alone. `credentials` must outlive the
 * transfer. If they are NULL, the system's authorities are trusted. */
void curl_tls_set(CURL *easy, const struct tls_credentials *credentials, const char *pinned_key);

#endif
