#include "controlplane/objects/object_http.h"
#include "controlplane/objects/object_cipher.h"
#include "lib/base/error.h"
#include "lib/base/origin.h"
#include "lib/client/call.h"
#include "lib/client/curl_tls.h"
#include "lib/client/easy.h"
#include "lib/model/json/json_tree.h"
#include <inttypes.h>
#include <stdatomic.h>
#include <unistd.h>

#define CONNECT_TIMEOUT_S 5L
#define STALL_TIMEOUT_S 30L
#define BUFFER_BYTES (128L * 1024)
#define TEXT_BYTES_MAX ((size_t)4 << 20) /* a page of a bucket's listing */
#define IDLE_HANDLES_MAX 16

struct object_http {
    struct tls_watch *tls;
    atomic_bool cancelled;
    GMutex mutex;
    GQueue idle; /* handles with their connections, the most recently used first */
};

struct exchange {
    struct object_http *http;
    struct object_call *call;
    CURL *easy;
    uint64_t sent; /* bytes of the body */
    GError *error; /* of a callback */
    /* What the handle borrows. */
    struct tls_credentials *credentials;
    struct curl_slist *headers, *resolved;
};

struct object_http *object_http_new(struct tls_watch *tls)
{
    struct object_http *http = g_new0(struct object_http, 1);
    http->tls = tls;
    g_mutex_init(&http->mutex);
    return http;
}

void object_http_cancel(struct object_http *http)
{
    http->cancelled = true;
}

void object_http_free(struct object_http *http)
{
    g_queue_clear_full(&http->idle, curl_easy_cleanup);
    g_mutex_clear(&http->mutex);
    g_free(http);
}

static CURL *take_handle(struct object_http *http)
{
    g_mutex_lock(&http->mutex);
    CURL *easy = g_queue_pop_head(&http->idle);
    g_mutex_unlock(&http->mutex);
    if (easy == NULL) easy = curl_easy_init();
    g_assert(easy != NULL);
    return easy;
}

static void return_handle(struct object_http *http, CURL *easy)
{
    curl_easy_reset(easy); /* which keeps the connections */
    g_mutex_lock(&http->mutex);
    g_queue_push_head(&http->idle, easy);
    CURL *surplus = NULL;
    if (http->idle.length > IDLE_HANDLES_MAX) surplus = g_queue_pop_tail(&http->idle);
    g_mutex_unlock(&http->mutex);
    curl_easy_cleanup(surplus);
}

/* ------------------------------------------------------------------ callbacks */

static size_t on_received(char *bytes, size_t one, size_t count, void *data)
{
    struct exchange *exchange = data;
    struct object_call *call = exchange->call;
    size_t size = one * count;
    long status = 0;
    curl_easy_getinfo(exchange->easy, CURLINFO_RESPONSE_CODE, &status);
    bool is_text = call->into == NULL || status / 100 != 2;
    if (is_text ? call->text->len + size > TEXT_BYTES_MAX
                : call->into->size + size > OBJECT_BYTES_MAX) {
        error_set(&exchange->error, ERROR_AGAIN, "the response is too large");
        return CURL_WRITEFUNC_ERROR;
    }
    if (is_text) g_string_append_len(call->text, bytes, (gssize)size);
    else if (!object_file_append(call->into, bytes, size, &exchange->error))
        return CURL_WRITEFUNC_ERROR;
    return size;
}

static size_t on_send(char *out, size_t one, size_t count, void *data)
{
    struct exchange *exchange = data;
    ssize_t size = pread(exchange->call->body->descriptor, out, one * count, (off_t)exchange->sent);
    if (size < 0) return CURL_READFUNC_ABORT;
    exchange->sent += (uint64_t)size;
    return (size_t)size;
}

/* libcurl starts again if the other end has closed a connection that was kept. */
static int on_seek(void *data, curl_off_t offset, int origin)
{
    struct exchange *exchange = data;
    if (origin != SEEK_SET) return CURL_SEEKFUNC_CANTSEEK;
    exchange->sent = (uint64_t)offset;
    return CURL_SEEKFUNC_OK;
}

static int on_progress(void *data, curl_off_t size, curl_off_t got, curl_off_t to_send,
                       curl_off_t sent)
{
    const struct exchange *exchange = data;
    (void)size, (void)got, (void)to_send, (void)sent;
    return exchange->http->cancelled;
}

/* ------------------------------------------------------------------ requests */

static void add_header(struct exchange *exchange, const char *line)
{
    exchange->headers = curl_slist_append(exchange->headers, line);
}

static void set_transfer_options(struct exchange *exchange)
{
    const struct object_call *call = exchange->call;
    CURL *easy = exchange->easy;
    easy_set_common(easy, call->url);
    curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, call->method);
    curl_easy_setopt(easy, CURLOPT_MAXCONNECTS, (long)LIMIT_SERVERS);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT, CONNECT_TIMEOUT_S);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, STALL_TIMEOUT_S);
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)LIMIT_FETCH_MS);
    curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_received);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, exchange);
    curl_easy_setopt(easy, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(easy, CURLOPT_XFERINFODATA, exchange);
    curl_easy_setopt(easy, CURLOPT_NOPROGRESS, 0L);
    if (call->first_bytes > 0) {
        g_autofree char *range = g_strdup_printf("0-%" PRIu64, call->first_bytes - 1);
        curl_easy_setopt(easy, CURLOPT_RANGE, range);
    }
    if (call->body == NULL) return;
    curl_easy_setopt(easy, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(easy, CURLOPT_INFILESIZE_LARGE, (curl_off_t)call->body->size);
    curl_easy_setopt(easy, CURLOPT_READFUNCTION, on_send);
    curl_easy_setopt(easy, CURLOPT_READDATA, exchange);
    curl_easy_setopt(easy, CURLOPT_SEEKFUNCTION, on_seek);
    curl_easy_setopt(easy, CURLOPT_SEEKDATA, exchange);
    /* Waiting for "100 Continue" would cost a round trip. The header Expect cannot be removed for a
     * bucket, because libcurl 7.88 would sign it nevertheless. */
    if (call->signer == NULL) add_header(exchange, "Expect:");
    else curl_easy_setopt(easy, CURLOPT_EXPECT_100_TIMEOUT_MS, 0L);
}

static void set_server_options(struct exchange *exchange)
{
    /* If no address is known yet, libcurl looks the name up itself. */
    g_autofree char *address = easy_named_address(exchange->call->url);
    if (address != NULL) easy_set_resolved(exchange->easy, address, &exchange->resolved);
    exchange->credentials = tls_watch_current(exchange->http->tls);
    curl_tls_set(exchange->easy, exchange->credentials, NULL);
    curl_easy_setopt(exchange->easy, CURLOPT_PROXY, "");
    add_header(exchange, ORIGIN_PROGRAM_HEADER ": 1");
}

/* It is the only checksum that all servers verify. If the body cannot be read, or the server is
 * stopping, the transfer fails for the same reason. */
static void add_content_md5(struct exchange *exchange)
{
    g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_MD5);
    g_autofree char *buffer = g_malloc(BUFFER_BYTES);
    while (exchange->sent < exchange->call->body->size && !exchange->http->cancelled) {
        size_t size = on_send(buffer, 1, BUFFER_BYTES, exchange);
        if (size == 0 || size == CURL_READFUNC_ABORT) break;
        g_checksum_update(sum, (const guchar *)buffer, (gssize)size);
    }
    exchange->sent = 0;
    guint8 digest[16];
    g_checksum_get_digest(sum, digest, &(gsize){sizeof digest});
    g_autofree char *text = g_base64_encode(digest, sizeof digest);
    g_autofree char *line = g_strconcat("Content-MD5: ", text, NULL);
    add_header(exchange, line);
}

static void set_bucket_options(struct exchange *exchange)
{
    const struct object_signer *signer = exchange->call->signer;
    g_autofree char *scope = g_strdup_printf("aws:amz:%s:s3", signer->region);
    curl_tls_set(exchange->easy, NULL, NULL);
    curl_easy_setopt(exchange->easy, CURLOPT_AWS_SIGV4, scope);
    curl_easy_setopt(exchange->easy, CURLOPT_USERNAME, signer->access_key_id);
    curl_easy_setopt(exchange->easy, CURLOPT_PASSWORD, signer->secret_access_key);
    /* S3 requires this header, and libcurl 7.88 would sign an upload as if it were empty. Objects
     * carry their own authentication. */
    add_header(exchange, "x-amz-content-sha256: UNSIGNED-PAYLOAD");
    if (exchange->call->body != NULL) add_content_md5(exchange);
}

bool object_http_perform(struct object_http *http, struct object_call *call, GError **error)
{
    call->text = g_string_new(NULL);
    call->status = 0;
    if (http->cancelled) return error_set(error, ERROR_AGAIN, "the server is stopping");
    struct exchange exchange = {.http = http, .call = call, .easy = take_handle(http)};
    set_transfer_options(&exchange);
    if (call->signer != NULL) set_bucket_options(&exchange);
    else set_server_options(&exchange);
    curl_easy_setopt(exchange.easy, CURLOPT_HTTPHEADER, exchange.headers);
    CURLcode code = easy_perform_repeatable(exchange.easy, on_seek, &exchange);
    if (code == CURLE_OK) curl_easy_getinfo(exchange.easy, CURLINFO_RESPONSE_CODE, &call->status);
    return_handle(http, exchange.easy);
    curl_slist_free_all(exchange.headers);
    curl_slist_free_all(exchange.resolved);
    tls_credentials_unref(exchange.credentials);
    if (exchange.error != NULL) g_propagate_error(error, exchange.error);
    else if (code != CURLE_OK) error_set(error, ERROR_AGAIN, "%s", curl_easy_strerror(code));
    return code == CURLE_OK;
}

bool object_http_ask_server(struct object_http *http, const char *address, const char *path,
                            const struct object_file *body, struct object_file *into,
                            GError **error)
{
    g_autofree char *url = g_strconcat(tls_scheme(http->tls), "://", address, path, NULL);
    struct object_call call = {
        .method = body != NULL ? "PUT" : "GET", .url = url, .body = body, .into = into};
    bool has_response = object_http_perform(http, &call, error);
    g_autoptr(GString) text = call.text;
    if (!has_response) return false;
    if (call.status / 100 == 2) return true;
    g_autoptr(cJSON) document = cJSON_Parse(text->str);
    const char *detail = call_problem_read(document).detail;
    if (detail == NULL) return error_set(error, ERROR_AGAIN, "HTTP status %ld", call.status);
    return error_set(error, call.status == 404 ? ERROR_NOT_FOUND : ERROR_AGAIN, "%s", detail);
}
