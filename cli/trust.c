#include "cli/trust.h"
#include "cli/command.h"
#include "lib/client/client.h"
#include "lib/client/endpoints.h"
#include "lib/tls/issue.h"

#define PEM_BEGIN "-----BEGIN CERTIFICATE-----"
#define SERVER_LIMIT_MS 5000 /* for a server that is not the last to be tried */
#define DOWNLOAD_LIMIT_MS 20000
#define REFRESH_LIMIT_MS 2000

/* Returns the CAs that a server sends, for g_free. Without `authority`, the server is not verified,
 * and is also asked for the retired CAs, because a fingerprint may be older than a rotation. */
static char *download(const char *servers, char *authority, int64_t limit_ms,
                      struct api_response *response)
{
    int exit_code = EXIT_DONE;
    g_autofree char *urls = endpoints_prefer_tls(servers);
    api_autoclose struct api *api =
        api_open_at(&(struct context){.servers = urls, .authority = authority}, &exit_code);
    if (api == NULL) {
        response->exit_code = (enum exit_code)exit_code;
        response->error = g_strdup("no request was sent");
        return NULL;
    }
    api_limit(api, limit_ms);
    if (authority == NULL) client_skip_verification(api_client(api));
    if (api_get(api, authority == NULL ? "/v1/ca?retired" : "/v1/ca", response))
        return g_strndup(response->body, (size_t)TLS_FILE_BYTES_MAX);
    g_autofree char *cause = response->error;
    response->error = g_strescape(cause, "\""); /* anyone may have written it */
    if (response->untrusted) response->exit_code = EXIT_DENIED;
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

static bool fetch_from(const char *server, const char *fingerprint, int64_t limit_ms,
                       struct api_response *response)
{
    g_autofree char *claimed = download(server, NULL, limit_ms, response);
    if (claimed == NULL) return false;
    g_autofree char *pinned = find_certificate(claimed, fingerprint);
    if (pinned != NULL) {
        g_autofree char *verified = download(server, pinned, limit_ms, response);
        return verified != NULL;
    }
    response->exit_code = EXIT_DENIED;
    response->error = g_strdup_printf(
        "the server at %s has another CA than the one with the fingerprint %s: it belongs to "
        "another cluster, its CA has been replaced twice since, or the connection is being "
        "intercepted; the token was not sent",
        server, fingerprint);
    return false;
}

char *trust_fetch(const char *servers, const char *fingerprint, int64_t deadline_ms,
                  struct api_response *response)
{
    g_auto(GStrv) each = g_strsplit(servers, ",", -1);
    g_autoptr(GString) causes = g_string_new(NULL);
    enum exit_code exit_code = EXIT_FAILED;
    for (size_t i = 0; each[i] != NULL; i++) {
        int64_t left_ms = deadline_ms - monotonic_ms();
        int64_t limit_ms = each[i + 1] != NULL ? SERVER_LIMIT_MS : DOWNLOAD_LIMIT_MS;
        if (fetch_from(g_strstrip(each[i]), fingerprint, MIN(limit_ms, left_ms), response))
            return endpoints_prefer_tls(each[i]);
        g_string_append_printf(causes, "%s%s", i > 0 ? "; " : "", response->error);
        if (exit_code != EXIT_NO_SERVER) exit_code = response->exit_code;
        api_response_clear(response);
    }
    response->exit_code = exit_code;
    response->error = g_strconcat("cannot get the cluster's CA: ", causes->str, NULL);
    return NULL;
}

char *trust_claimed_fingerprint(const char *servers, int *exit_code)
{
    g_auto(api_response) response = {0};
    g_autofree char *claimed = download(servers, NULL, DOWNLOAD_LIMIT_MS, &response);
    if (claimed == NULL)
        *exit_code =
            command_fail(response.exit_code, "cannot get the cluster's CA: %s", response.error);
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
    if (api == NULL) return false;
    api_limit(api, REFRESH_LIMIT_MS);
    return api_get(api, "/v1/ca", &response);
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
    if (context->authority == NULL) return false;
    if (!api_get_cluster(api, true, &response)) return false;
    const char *id = response.cluster->cluster_id;
    if (*id == '\0' || (context->cluster_id != NULL && !g_str_equal(context->cluster_id, id)))
        return false;
    /* A server that is still replaying its log would list the servers of an earlier era. */
    if (response.cluster->era_id < context->era_id) return false;
    g_autofree char *responding = g_strdup(endpoints_current(api_endpoints(api)));
    g_autofree char *known = list_servers(context, responding, response.cluster);
    bool changed = replace(&context->cluster_id, id);
    changed |= replace(&context->known_servers, known);
    changed |= response.cluster->era_id > context->era_id;
    context->era_id = response.cluster->era_id;
    if (api_get(api, "/v1/ca", &response) && !g_str_equal(response.body, context->authority) &&
        verifies(response.body, responding))
        changed |= replace(&context->authority, response.body);
    return changed;
}
