#include "cli/trust.h"
#include "cli/command.h"
#include "lib/client/client.h"
#include "lib/client/endpoints.h"
#include "lib/tls/issue.h"

#define PEM_BEGIN "-----BEGIN CERTIFICATE-----"
#define REFRESH_LIMIT_MS 2000

/* Returns the CAs that a server sends, for g_free. Without `authority`, the server is not verified,
 * and is also asked for the retired CAs, because a fingerprint may be older than a rotation. */
static char *download(const char *servers, char *authority, int *exit_code)
{
    g_autofree char *urls = endpoints_prefer_tls(servers);
    api_autoclose struct api *api =
        api_open_at(&(struct context){.servers = urls, .authority = authority}, exit_code);
    if (api == NULL) return NULL;
    if (authority == NULL) client_skip_verification(api_client(api));
    g_auto(api_response) response = {0};
    if (api_get(api, authority == NULL ? "/v1/ca?retired" : "/v1/ca", &response))
        return g_strndup(response.body, (size_t)TLS_FILE_BYTES_MAX);
    g_autofree char *cause = g_strescape(response.error, "\""); /* anyone may have written it */
    *exit_code = command_fail(response.untrusted ? EXIT_DENIED : response.exit_code,
                              "cannot get the cluster's CA: %s", cause);
    return NULL;
}

/* Returns the certificate with this fingerprint in PEM, for g_free, or NULL. It is encoded anew, so
 * that nothing else in the untrusted `bundle` can become trusted along with it. */
static char *find_certificate(const char *bundle, const char *fingerprint)
{
    for (const char *at = bundle; (at = strstr(at, PEM_BEGIN)) != NULL; at++) {
        gnutls_datum_t text = {(unsigned char *)at, (unsigned)strlen(at)}, der = {0}, pem = {0};
        if (gnutls_pem_base64_decode2("CERTIFICATE", &text, &der) < 0) break;
        g_autofree char *hash = g_compute_checksum_for_data(G_CHECKSUM_SHA256, der.data, der.size);
        bool matches = g_ascii_strcasecmp(hash, fingerprint) == 0 &&
                       gnutls_pem_base64_encode2("CERTIFICATE", &der, &pem) >= 0;
        char *found = matches ? g_strndup((char *)pem.data, pem.size) : NULL;
        gnutls_free(der.data);
        gnutls_free(pem.data);
        if (matches) return found;
    }
    return NULL;
}

char *trust_fetch(const char *servers, const char *fingerprint, int *exit_code)
{
    g_autofree char *claimed = download(servers, NULL, exit_code);
    if (claimed == NULL) return NULL;
    g_autofree char *pinned = find_certificate(claimed, fingerprint);
    if (pinned != NULL) return download(servers, pinned, exit_code);
    *exit_code = command_fail(EXIT_DENIED,
                              "the server at %s has another CA than the one with the fingerprint "
                              "%s: it belongs to another cluster, its CA has been replaced twice "
                              "since, or the connection is being "
                              "intercepted; the token was not sent",
                              servers, fingerprint);
    return NULL;
}

char *trust_claimed_fingerprint(const char *servers, int *exit_code)
{
    g_autofree char *claimed = download(servers, NULL, exit_code);
    char *fingerprint = claimed != NULL ? tls_fingerprint(claimed) : NULL;
    if (claimed != NULL && fingerprint == NULL)
        *exit_code = command_fail(EXIT_FAILED, "the server at %s has sent no CA", servers);
    return fingerprint;
}

/* ---------------------------------------------------------------- keeping a context current */

/* Returns the new `known_servers`, for g_free. The one that responds comes first, so that a dead
 * server delays only one command. */
static char *list_servers(const struct context *context, const char *responding,
                          const Brood__Cluster *cluster)
{
    g_autofree char *given = g_strconcat(responding, ",", context->servers, NULL);
    struct endpoints *endpoints = endpoints_new(given);
    if (endpoints == NULL) return NULL;
    endpoints_learn(endpoints, responding, cluster);
    g_auto(GStrv) urls = endpoints_urls(endpoints, "");
    endpoints_free(endpoints);
    return g_strjoinv(",", urls);
}

/* Whether the CAs verify the server. They do not if it is a proxy with a certificate of its own. */
static bool verifies(char *authority, char *server)
{
    int ignored = EXIT_DONE;
    g_auto(api_response) response = {0};
    api_autoclose struct api *api =
        api_open_at(&(struct context){.servers = server, .authority = authority}, &ignored);
    if (api != NULL) api_limit(api, REFRESH_LIMIT_MS);
    return api != NULL && api_get(api, "/v1/ca", &response);
}

/* Returns whether the value was another. */
static bool replace(char **field, const char *value)
{
    if (g_strcmp0(*field, value) == 0) return false;
    g_free(*field);
    *field = g_strdup(value);
    return true;
}

bool trust_refresh(struct api *api, struct context *context)
{
    g_auto(api_response) response = {0};
    api_limit(api, REFRESH_LIMIT_MS);
    if (context->authority == NULL || !api_get_cluster(api, true, &response)) return false;
    const char *id = response.cluster->cluster_id;
    if (*id == '\0' || (context->cluster_id != NULL && !g_str_equal(context->cluster_id, id)))
        return false;
    g_autofree char *responding = g_strdup(endpoints_current(api_endpoints(api)));
    g_autofree char *known = list_servers(context, responding, response.cluster);
    bool changed = replace(&context->cluster_id, id);
    changed |= replace(&context->known_servers, known);
    if (api_get(api, "/v1/ca", &response) && !g_str_equal(response.body, context->authority) &&
        verifies(response.body, responding))
        changed |= replace(&context->authority, response.body);
    return changed;
}
