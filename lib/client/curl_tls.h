/* curl_tls.h — gives a libcurl handle the cluster's credentials. Any thread. */
#ifndef BROOD_CLIENT_CURL_TLS_H
#define BROOD_CLIENT_CURL_TLS_H

#include "lib/tls/credentials.h"
#include <curl/curl.h>

/* The handle presents the certificate of `credentials`, and trusts their authorities and no others;
 * with `pinned_key` (see client_request) it trusts that key alone. `credentials` must outlive the
 * transfer. If they are NULL, the system's authorities are trusted. */
void curl_tls_set(CURL *easy, const struct tls_credentials *credentials, const char *pinned_key);

/* The next two are for a transfer that has ended with CURLE_PEER_FAILED_VERIFICATION. */

/* Whether the certificate was refused for its dates. libcurl keeps those only if the transfer is
 * repeated with CURLOPT_CERTINFO, which is too costly to set always. */
bool curl_tls_failed_by_time(CURL *easy);
/* Says whether the authority, the name or the time was wrong: "its certificate …", for g_free.
 * `credentials` are as for curl_tls_set, and `curl_error` is libcurl's own message. Options for the
 * cluster's authority are mentioned unless `is_external`. */
char *curl_tls_describe_failure(CURL *easy, const struct tls_credentials *credentials,
                                bool is_external, const char *curl_error);

#endif
