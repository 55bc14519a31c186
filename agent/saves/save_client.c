#include "agent/saves/save_client.h"
#include "agent/saves/decide/copy_rules.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "lib/base/origin.h"
#include "lib/client/call.h"
#include "lib/client/curl_tls.h"
#include "lib/client/easy.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <unistd.h>

#define CONNECT_TIMEOUT_MS 3000L
/* A server is silent while it stores or verifies an object, which takes longer for a large one. */
#define SILENCE_S 10
#define SILENT_BYTES_PER_S (1 << 20)
#define SILENCE_DOUBLINGS_MAX 3
/* A smaller object is sent at once, which saves a round trip unless it is refused. */
#define EXPECT_BYTES (256 * 1024)
#define BUFFER_BYTES (128L * 1024)
#define TEXT_BYTES_MAX (64 * 1024)
/* No version has this number, so the leader refuses a save that follows it, and names the newest.
 */
#define NO_SUCH_VERSION (UINT64_C(1) << 52)

struct save_client {
    char *node;
    struct tls_watch *tls;
    GMutex mutex;
    GSList *idle; /* CURL handles with their connections, the last used first */
    char *leader; /* the server that last answered a save; may be NULL */
};

struct exchange {
    struct save_client *client;
    const struct save_request *request;
    char *path;
    const struct capture_object *upload; /* NULL: it is a download to `file` */
    int file;
    uint64_t size_bytes;
    /* Of the last attempt. */
    CURL *easy;
    off_t sent_bytes;
    int write_errno;
    long status;    /* 0: there was no complete response */
    GString *text;  /* the body, unless it is the object */
    char *redirect; /* a server's URL, or NULL */
};

struct save_client *save_client_new(const char *node, struct tls_watch *tls)
{
    struct save_client *client = g_new0(struct save_client, 1);
    client->node = g_strdup(node);
    client->tls = tls;
    g_mutex_init(&client->mutex);
    return client;
}

void save_client_free(struct save_client *client)
{
    g_slist_free_full(client->idle, curl_easy_cleanup);
    g_mutex_clear(&client->mutex);
    g_free(client->leader);
    g_free(client->node);
    g_free(client);
}

/* NULL if there is none. */
static CURL *take_idle_handle(struct save_client *client)
{
    LOCK_SCOPE(&client->mutex);
    if (client->idle == NULL) return NULL;
    CURL *easy = client->idle->data;
    client->idle = g_slist_delete_link(client->idle, client->idle);
    return easy;
}

static void keep_handle(struct save_client *client, CURL *easy)
{
    LOCK_SCOPE(&client->mutex);
    client->idle = g_slist_prepend(client->idle, easy);
}

static char *known_leader(struct save_client *client)
{
    LOCK_SCOPE(&client->mutex);
    return g_strdup(client->leader);
}

static void remember_leader(struct save_client *client, const char *server)
{
    LOCK_SCOPE(&client->mutex);
    string_set(&client->leader, server);
}

/* ---------------------------------------------------------------- one attempt */

static size_t on_received(char *bytes, size_t one, size_t count, void *data)
{
    struct exchange *exchange = data;
    size_t size = one * count;
    long status = 0;
    curl_easy_getinfo(exchange->easy, CURLINFO_RESPONSE_CODE, &status);
    if (exchange->upload != NULL || status != 200) {
        if (exchange->text->len + size > TEXT_BYTES_MAX) return CURL_WRITEFUNC_ERROR;
        g_string_append_len(exchange->text, bytes, (gssize)size);
    } else if (!new_file_write_all(exchange->file, bytes, size)) {
        exchange->write_errno = errno;
        return CURL_WRITEFUNC_ERROR;
    }
    return size;
}

static size_t on_sending(char *bytes, size_t one, size_t count, void *data)
{
    struct exchange *exchange = data;
    uint64_t left_bytes = exchange->upload->object_bytes - (uint64_t)exchange->sent_bytes;
    if (left_bytes == 0) return 0;
    ssize_t size = pread(exchange->upload->descriptor, bytes, (size_t)MIN(one * count, left_bytes),
                         exchange->sent_bytes);
    if (size <= 0) return CURL_READFUNC_ABORT;
    exchange->sent_bytes += size;
    return (size_t)size;
}

/* libcurl sends the body again if a kept connection turns out to be closed. */
static int on_seek(void *data, curl_off_t offset, int origin)
{
    struct exchange *exchange = data;
    if (origin != SEEK_SET) return CURL_SEEKFUNC_CANTSEEK;
    exchange->sent_bytes = (off_t)offset;
    return CURL_SEEKFUNC_OK;
}

static int on_progress(void *data, curl_off_t size, curl_off_t got, curl_off_t to_send,
                       curl_off_t sent)
{
    const struct exchange *exchange = data;
    (void)size, (void)got, (void)to_send, (void)sent;
    return *exchange->request->cancelled;
}

static struct curl_slist *headers_new(const struct exchange *exchange)
{
    const struct save_request *request = exchange->request;
    g_autofree char *era = g_strdup_printf(CLIENT_ERA_HEADER ": %" PRIu64, request->era_id);
    g_autofree char *cluster = g_strconcat(CLIENT_CLUSTER_HEADER ": ", request->cluster_id, NULL);
    struct curl_slist *list = curl_slist_append(NULL, ORIGIN_PROGRAM_HEADER ": 1");
    if (request->era_id != 0) list = curl_slist_append(list, era);
    if (request->cluster_id != NULL) list = curl_slist_append(list, cluster);
    if (exchange->upload == NULL) return list;
    bool is_large = exchange->upload->object_bytes >= EXPECT_BYTES;
    list = curl_slist_append(list, is_large ? "Expect: 100-continue" : "Expect:");
    return curl_slist_append(list, "Content-Type: application/octet-stream");
}

/* A busy server is given more time after each failure, but its machine still acknowledges what is
 * sent. A kept connection to a machine that has vanished must not get that time too. */
static int on_new_socket(void *data, curl_socket_t socket, curlsocktype purpose)
{
    (void)data, (void)purpose;
    setsockopt(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){SILENCE_S * 1000}, sizeof(int));
    return CURL_SOCKOPT_OK;
}

static void set_options(struct exchange *exchange, const char *url)
{
    CURL *easy = exchange->easy;
    long silence_s = SILENCE_S + (long)(exchange->size_bytes / SILENT_BYTES_PER_S);
    silence_s <<= MIN(exchange->request->failures, SILENCE_DOUBLINGS_MAX);
    easy_set_common(easy, url);
    curl_easy_setopt(easy, CURLOPT_PROXY, "");
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_TIMEOUT_MS);
    curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, on_new_socket);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, silence_s);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_received);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, exchange);
    curl_easy_setopt(easy, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(easy, CURLOPT_XFERINFODATA, exchange);
    curl_easy_setopt(easy, CURLOPT_NOPROGRESS, 0L);
    if (exchange->upload == NULL) {
        curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
        return;
    }
    curl_easy_setopt(easy, CURLOPT_POST, 1L);
    curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)exchange->upload->object_bytes);
    curl_easy_setopt(easy, CURLOPT_READFUNCTION, on_sending);
    curl_easy_setopt(easy, CURLOPT_READDATA, exchange);
    curl_easy_setopt(easy, CURLOPT_SEEKFUNCTION, on_seek);
    curl_easy_setopt(easy, CURLOPT_SEEKDATA, exchange);
}

/* A redirect may only choose another server for the same request, with the same scheme. */
static void read_redirect(struct exchange *exchange, const char *server)
{
    const char *location = NULL;
    curl_easy_getinfo(exchange->easy, CURLINFO_REDIRECT_URL, &location);
    const char *path = location != NULL ? strstr(location, "/v1/agents/") : NULL;
    if (path != NULL && g_strcmp0(g_uri_peek_scheme(location), g_uri_peek_scheme(server)) == 0)
        exchange->redirect = g_strndup(location, (gsize)(path - location));
}

static CURLcode perform(struct exchange *exchange, const char *server)
{
    g_autofree char *url = g_strconcat(server, exchange->path, NULL);
    g_autofree char *address = easy_named_address(url);
    g_autoptr(tls_credentials) tls = tls_watch_current(exchange->client->tls);
    struct curl_slist *headers = headers_new(exchange), *resolved = NULL;
    CURL *kept = take_idle_handle(exchange->client);
    CURL *easy = exchange->easy = kept != NULL ? kept : curl_easy_init();
    g_assert(easy != NULL);
    set_options(exchange, url);
    /* If no address is known yet, libcurl looks the name up itself. */
    if (address != NULL) easy_set_resolved(easy, address, &resolved);
    curl_tls_set(easy, tls, NULL);
    curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
    CURLcode code = easy_perform_repeatable(easy, on_seek, exchange);
    /* libcurl has created an internal socket pair that an exec would leave open. */
    if (kept == NULL) close_range(STDERR_FILENO + 1, ~0u, CLOSE_RANGE_CLOEXEC);
    if (code == CURLE_OK) curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &exchange->status);
    if (exchange->status == 307) read_redirect(exchange, server);
    curl_easy_reset(easy);
    keep_handle(exchange->client, easy);
    curl_slist_free_all(headers);
    curl_slist_free_all(resolved);
    return code;
}

/* Sets `*tries_next` if another server may respond differently. */
static bool fail_with_status(const struct exchange *exchange, bool *tries_next, GError **error)
{
    long status = exchange->status;
    g_autoptr(cJSON) document = cJSON_ParseWithLength(exchange->text->str, exchange->text->len);
    struct call_problem problem = call_problem_read(document);
    bool is_download = exchange->upload == NULL;
    bool is_lost = is_download && problem.code != NULL && (status == 404 || status == 410);
    bool has_no_leader = g_strcmp0(problem.code, fault_code_name(FAULT_NO_LEADER)) == 0;
    bool is_misdirected = has_no_leader || problem.code == NULL || status == 421;
    *tries_next = is_misdirected || (is_download && !is_lost);
    enum error_code code = ERROR_INVALID;
    if (is_lost) code = ERROR_NOT_FOUND;
    else if (*tries_next || status >= 500 || status == 429 || status == 408 || problem.retryable)
        code = ERROR_AGAIN;
    if (problem.detail != NULL) return error_set(error, code, "%s", problem.detail);
    return error_set(error, code, "a server has responded with the HTTP status %ld", status);
}

static bool attempt(struct exchange *exchange, const char *server, bool *tries_next, GError **error)
{
    exchange->sent_bytes = exchange->status = exchange->write_errno = 0;
    g_string_truncate(exchange->text, 0);
    g_clear_pointer(&exchange->redirect, g_free);
    CURLcode code = perform(exchange, server);
    *tries_next = false;
    if (exchange->upload == NULL) {
        if (lseek(exchange->file, 0, SEEK_SET) != 0) exchange->write_errno = errno;
        if (exchange->status != 200) {
            if (ftruncate(exchange->file, 0) != 0) exchange->write_errno = errno;
        }
    }
    if (exchange->write_errno != 0)
        return error_set(error, error_code_from_errno(exchange->write_errno),
                         "cannot store the download: %s", g_strerror(exchange->write_errno));
    if (exchange->status == 200) return true;
    if (*exchange->request->cancelled)
        return error_set(error, ERROR_AGAIN, "the transfer was interrupted");
    if (code == CURLE_OK) return fail_with_status(exchange, tries_next, error);
    *tries_next = true;
    return error_set(error, ERROR_AGAIN, "cannot reach a server: %s", curl_easy_strerror(code));
}

/* ---------------------------------------------------------------- requests */

static bool was_tried(GPtrArray *servers, guint before, const char *server)
{
    guint index;
    return g_ptr_array_find_with_equal_func(servers, server, g_str_equal, &index) && index < before;
}

/* Of several errors, one that a server has explained is the most useful. */
static bool try_servers(struct exchange *exchange, GError **error)
{
    bool is_upload = exchange->upload != NULL;
    g_autoptr(GPtrArray) servers = g_ptr_array_new_with_free_func(g_free);
    char *leader = is_upload ? known_leader(exchange->client) : NULL;
    if (leader != NULL) g_ptr_array_add(servers, leader);
    for (char *const *server = exchange->request->servers; *server != NULL; server++)
        g_ptr_array_add(servers, g_strdup(*server));
    g_autoptr(GError) kept = NULL;
    guint count_max = 2 * servers->len;
    bool tries_next = true;
    for (guint i = 0; i < MIN(servers->len, count_max) && tries_next; i++) {
        if (was_tried(servers, i, servers->pdata[i])) continue;
        g_autoptr(GError) failure = NULL;
        bool has_succeeded = attempt(exchange, servers->pdata[i], &tries_next, &failure);
        if (is_upload) remember_leader(exchange->client, tries_next ? NULL : servers->pdata[i]);
        if (has_succeeded) return true;
        if (exchange->redirect != NULL) {
            g_ptr_array_insert(servers, (gint)i + 1, g_steal_pointer(&exchange->redirect));
        } else if (kept == NULL || exchange->status != 0 || !tries_next) {
            g_clear_error(&kept);
            kept = g_steal_pointer(&failure);
        }
    }
    if (kept == NULL) return error_set(error, ERROR_AGAIN, "no server is the leader");
    g_propagate_error(error, g_steal_pointer(&kept));
    return false;
}

static GString *path_new(const struct save_client *client, const Brood__FilesCopy *copy)
{
    GString *path = g_string_new(NULL);
    g_string_printf(path, "/v1/agents/%s/files/", client->node);
    g_string_append_uri_escaped(path, copy->name, NULL, FALSE);
    g_string_append_printf(path, "?files_id=%" PRIu64, copy->files_id);
    return path;
}

static Brood__SaveResponse *send_save(struct save_client *client,
                                      const struct save_request *request,
                                      const struct capture_object *object, uint64_t after,
                                      bool is_unassigned, GError **error)
{
    const Brood__FilesCopy *copy = request->copy;
    g_autoptr(GString) path = path_new(client, copy);
    g_autoptr(GString) text = g_string_new(NULL);
    g_string_append_printf(path, "&copy_epoch=%" PRIu64 "&after=%" PRIu64 "&size_bytes=%" PRIu64,
                           copy->copy_epoch, after, object->size_bytes);
    if (object->base_id != 0) g_string_append_printf(path, "&base_id=%" PRIu64, object->base_id);
    if (copy->epoch != 0) g_string_append_printf(path, "&epoch=%" PRIu64, copy->epoch);
    if (is_unassigned) g_string_append(path, "&final=true");
    struct exchange exchange = {.client = client,
                                .request = request,
                                .path = path->str,
                                .upload = object,
                                .size_bytes = object->object_bytes,
                                .text = text};
    if (!try_servers(&exchange, error)) return NULL;
    struct fault fault;
    Brood__SaveResponse *response = (void *)json_decode_tolerant(&brood__save_response__descriptor,
                                                                 text->str, text->len, &fault);
    bool is_committed =
        response != NULL && response->result == BROOD__SAVE_RESPONSE__RESULT__COMMITTED;
    const Brood__FilesVersion *version = response != NULL ? response->version : NULL;
    bool is_valid = version != NULL ? version->number != 0 && version->base_id != 0 : !is_committed;
    if (response != NULL && is_valid) return response;
    message_free(response);
    error_set(error, ERROR_AGAIN, "the server's response is malformed");
    return NULL;
}

Brood__SaveResponse *save_client_upload(struct save_client *client,
                                        const struct save_request *request,
                                        const struct capture_object *object, bool is_unassigned,
                                        GError **error)
{
    uint64_t after = copy_version_number(request->copy->version);
    return send_save(client, request, object, after, is_unassigned, error);
}

Brood__SaveResponse *save_client_ask(struct save_client *client, const struct save_request *request,
                                     GError **error)
{
    int zeroes = open("/dev/zero", O_RDONLY | O_CLOEXEC);
    if (zeroes < 0) {
        fail_errno(error, "open", "/dev/zero");
        return NULL;
    }
    const struct capture_object byte = {.descriptor = zeroes, .object_bytes = 1};
    Brood__SaveResponse *response =
        send_save(client, request, &byte, NO_SUCH_VERSION, false, error);
    close(zeroes);
    return response;
}

bool save_client_download(struct save_client *client, const struct save_request *request,
                          uint64_t object_id, uint64_t size_bytes, int file, GError **error)
{
    g_autoptr(GString) path = path_new(client, request->copy);
    g_autoptr(GString) text = g_string_new(NULL);
    g_string_append_printf(path, "&object=%" PRIu64, object_id);
    struct exchange exchange = {.client = client,
                                .request = request,
                                .path = path->str,
                                .file = file,
                                .size_bytes = size_bytes,
                                .text = text};
    return try_servers(&exchange, error);
}
