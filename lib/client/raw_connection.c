#include "lib/client/raw_connection.h"
#include "lib/base/error.h"
#include "lib/client/curl_tls.h"
#include "lib/client/easy.h"
#include <errno.h>

struct raw_connection {
    CURL *easy;
    struct tls_credentials *credentials; /* may be NULL */
};

struct raw_connection *raw_connection_open(const struct client *client, const char *url,
                                           unsigned timeout_ms, GError **error)
{
    CURL *easy = curl_easy_init();
    g_assert(easy != NULL);
    struct raw_connection *connection = g_new(struct raw_connection, 1);
    *connection = (struct raw_connection){easy, client_credentials(client)};
    easy_set_common(easy, url);
    curl_tls_set(easy, connection->credentials, NULL);
    curl_easy_setopt(easy, CURLOPT_PROXY, "");
    curl_easy_setopt(easy, CURLOPT_CONNECT_ONLY, 1L);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)timeout_ms);
    CURLcode code = curl_easy_perform(easy);
    if (code == CURLE_OK) return connection;
    error_set(error, ERROR_FAILED, "cannot reach %s: %s", url, curl_easy_strerror(code));
    raw_connection_close(connection);
    return NULL;
}

void raw_connection_close(struct raw_connection *connection)
{
    curl_easy_cleanup(connection->easy);
    tls_credentials_unref(connection->credentials);
    g_free(connection);
}

int raw_connection_socket(const struct raw_connection *connection)
{
    curl_socket_t fd = CURL_SOCKET_BAD;
    curl_easy_getinfo(connection->easy, CURLINFO_ACTIVESOCKET, &fd);
    return fd;
}

static ssize_t convert_result(CURLcode code, size_t size)
{
    if (code == CURLE_OK) return (ssize_t)size;
    errno = code == CURLE_AGAIN ? EAGAIN : ECONNRESET;
    return -1;
}

ssize_t raw_connection_receive(void *connection, void *bytes, size_t size)
{
    CURL *easy = ((struct raw_connection *)connection)->easy;
    size_t received = 0;
    CURLcode code = curl_easy_recv(easy, bytes, size, &received);
    return convert_result(code, received);
}

ssize_t raw_connection_send(void *connection, const void *bytes, size_t size)
{
    CURL *easy = ((struct raw_connection *)connection)->easy;
    size_t sent = 0;
    CURLcode code = curl_easy_send(easy, bytes, size, &sent);
    return convert_result(code, sent);
}
