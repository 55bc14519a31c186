#include "config.h"

#include "lib/base/address.h"
#include "lib/base/threads/resolver.h"
#include "lib/client/easy.h"
#include <sys/socket.h>

static curl_socket_t open_socket(void *data, curlsocktype purpose, struct curl_sockaddr *address)
{
    (void)data, (void)purpose;
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

void easy_set_common(CURL *easy, const char *url)
{
    curl_easy_setopt(easy, CURLOPT_URL, url);
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    /* Otherwise libcurl 7.88 blocks the loop until the resolver returns, when a request ends during
     * its DNS lookup. */
    curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L);
    curl_easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1L);
    curl_easy_setopt(easy, CURLOPT_USERAGENT, "brood/" PACKAGE_VERSION);
    curl_easy_setopt(easy, CURLOPT_OPENSOCKETFUNCTION, open_socket);
}

/* libcurl 7.88 with GnuTLS reuses a connection that the server has closed. It repeats the request
 * itself only if reading fails first, and not if the sending of a body does. */
CURLcode easy_perform_repeatable(CURL *easy, curl_seek_callback seek, void *data)
{
    CURLcode code = curl_easy_perform(easy);
    if (code != CURLE_SEND_ERROR) return code;
    long new_connections = 0, status = 0;
    curl_easy_getinfo(easy, CURLINFO_NUM_CONNECTS, &new_connections);
    curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
    if (new_connections > 0 || status != 0) return code;
    if (seek(data, 0, SEEK_SET) != CURL_SEEKFUNC_OK) return code;
    curl_easy_setopt(easy, CURLOPT_FRESH_CONNECT, 1L);
    return curl_easy_perform(easy);
}

char *easy_named_address(const char *url)
{
    g_autofree char *host = NULL;
    int port = -1;
    if (!g_uri_split_network(url, G_URI_FLAGS_ENCODED, NULL, &host, &port, NULL) ||
        g_hostname_is_ip_address(host) || address_host_is_loopback(host))
        return NULL;
    if (port < 0) port = g_str_has_prefix(url, "https:") ? 443 : 80;
    return g_strdup_printf("%s:%d", host, port);
}

int easy_set_resolved(CURL *easy, const char *address, struct curl_slist **list)
{
    g_autofree char *host = g_strndup(address, strcspn(address, ":"));
    struct resolution known = resolver_peek(host);
    if (known.addresses == NULL) return known.code;
    g_autofree char *addresses = g_strjoinv(",", known.addresses);
    g_autofree char *entry = g_strconcat(address, ":", addresses, NULL);
    g_strfreev(known.addresses);
    *list = curl_slist_append(NULL, entry);
    curl_easy_setopt(easy, CURLOPT_RESOLVE, *list);
    return 0;
}
