#include "client/curl_tls.h"

void curl_tls_set(CURL *easy, const struct tls_credentials *credentials, const char *pinned_key)
{
    curl_easy_setopt(easy, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    if (credentials == NULL) return;
    curl_easy_setopt(easy, CURLOPT_CAINFO, credentials->authority.copy_path);
    /* No directory: the default one would be trusted as well, and libcurl 8.22 treats NULL as the
     * default. */
    curl_easy_setopt(easy, CURLOPT_CAPATH, "/dev/null");
    curl_easy_setopt(easy, CURLOPT_SSLCERT, credentials->certificate.copy_path);
    curl_easy_setopt(easy, CURLOPT_SSLKEY, credentials->key.copy_path);
    if (pinned_key == NULL) return;
    g_autofree char *pin = g_strconcat("sha256//", pinned_key, NULL);
    if (curl_easy_setopt(easy, CURLOPT_PINNEDPUBLICKEY, pin) != CURLE_OK) return;
    curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, 0L);
    curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, 0L);
}
