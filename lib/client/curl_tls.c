#include "lib/client/curl_tls.h"
#include "lib/tls/verify.h"
#include <string.h>

#define PEM_FIELD "Cert:"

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

/* Gets GnuTLS's gnutls_certificate_status_t. False if libcurl uses another TLS library. */
static bool get_faults(CURL *easy, unsigned *faults)
{
    const char *library = curl_version_info(CURLVERSION_NOW)->ssl_version;
    long result = 0;
    if (library == NULL || !g_str_has_prefix(library, "GnuTLS") ||
        curl_easy_getinfo(easy, CURLINFO_SSL_VERIFYRESULT, &result) != CURLE_OK) {
        return false;
    }
    *faults = (unsigned)result;
    return true;
}

bool curl_tls_failed_by_time(CURL *easy)
{
    unsigned faults = 0;
    return get_faults(easy, &faults) && (faults & GNUTLS_CERT_SIGNER_NOT_FOUND) == 0 &&
           (faults & (GNUTLS_CERT_EXPIRED | GNUTLS_CERT_NOT_ACTIVATED)) != 0;
}

/* NULL if libcurl has not kept the chain. */
static char *describe_period(CURL *easy, const struct tls_credentials *credentials)
{
    struct curl_certinfo *info = NULL;
    gnutls_datum_t chain[TLS_CHAIN_MAX] = {{NULL, 0}};
    unsigned count = 0;
    if (curl_easy_getinfo(easy, CURLINFO_CERTINFO, &info) != CURLE_OK || info == NULL) return NULL;
    for (int i = 0; i < info->num_of_certs && count < TLS_CHAIN_MAX; i++) {
        const struct curl_slist *field = info->certinfo[i];
        while (field != NULL && !g_str_has_prefix(field->data, PEM_FIELD))
            field = field->next;
        if (field == NULL) break;
        char *pem = field->data + strlen(PEM_FIELD);
        chain[count++] = (gnutls_datum_t){(unsigned char *)pem, (unsigned)strlen(pem)};
    }
    return tls_describe_period(credentials != NULL ? credentials->loaded : NULL, chain, count,
                               GNUTLS_X509_FMT_PEM);
}

char *curl_tls_describe_failure(CURL *easy, const struct tls_credentials *credentials,
                                bool is_external, const char *curl_error)
{
    unsigned faults = 0;
    if (!get_faults(easy, &faults))
        return g_strdup_printf("its certificate is not accepted: %s", curl_error);
    if (curl_tls_failed_by_time(easy)) {
        g_autofree char *period = describe_period(easy, credentials);
        return g_strdup_printf("its certificate or a CA certificate %s: %s",
                               (faults & GNUTLS_CERT_EXPIRED) != 0 ? "has expired"
                                                                   : "is not valid yet",
                               period != NULL ? period : "check the local clock");
    }
    /* libcurl compares the name only after the chain has passed. */
    if (faults == 0)
        return g_strconcat("its certificate is not for this host name or address",
                           is_external ? "" : "; see 'brood cluster set --api-names'", NULL);
    if ((faults & (GNUTLS_CERT_SIGNER_NOT_FOUND | GNUTLS_CERT_SIGNATURE_FAILURE)) == 0)
        return g_strdup("its certificate is not valid: the certificate chain is insecure or "
                        "violates an X.509 constraint");
    if (credentials != NULL)
        return g_strdup("its certificate is not signed by a CA in --cacert or --tls-ca");
    return g_strconcat("its certificate is not signed by a CA that this system trusts",
                       is_external ? "" : "; specify the cluster's CA with --cacert", NULL);
}
