#include "agent/saves/save_client.h"
#include "agent/saves/decide/copy_rules.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/files/new_file.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "lib/base/origin.h"
#include "lib/client/call.h"
#include "lib/client/curl_tls.h"
#include "lib/client/easy.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "lib/model/saved_files.h"
#include <errno.h>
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
#define EXPECT_BYTES LIMIT_BUNDLE_BYTES
#define BUFFER_BYTES (128L * 1024)
#define TEXT_BYTES_MAX (LIMIT_BUNDLE_SAVES * 1024)
#define SHARED_BYTES_MAX (LIMIT_BUNDLE_BYTES / 3) /* of an object that waits for others */
#define TINY_BYTES_MAX (32 * 1024)                /* of an object that waits for no larger one */
#define POLL_US 200000                            /* between looks at `cancelled` */

/* Saves that share requests, of which one is in progress at a time. */
struct line {
    GQueue waiting; /* struct save that no request has taken yet */
    bool is_sending;
};

struct save_client {
    char *node;
    struct tls_watch *tls;
    GMutex mutex;
    GSList *idle; /* CURL handles with their connections, the last used first */
    char *leader; /* the server that last answered a save; may be NULL */
    struct line tiny, small;
};

/* It is on the stack of the thread that waits for it. */
struct save {
    const struct save_request *request;
    Brood__CommitSave commit;
    const struct file_spool *object; /* NULL if it has none */
    GCond changed;
    enum { SAVE_WAITING, SAVE_TAKEN, SAVE_ANSWERED } stage; /* changes under the mutex */
    Brood__SaveResponse *response;                          /* or else `error` */
    GError *error;
};

struct exchange {
    struct save_client *client;
    const struct save_request *request;
    char *path;
    const GPtrArray *saves; /* struct save; NULL: it is a download to `file` */
    const char *head;       /* the line that precedes their objects */
    int file;
    uint64_t size_bytes; /* of the whole body; an estimate for a download */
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
    if (exchange->saves != NULL || status != 200) {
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
    uint64_t offset = (uint64_t)exchange->sent_bytes;
    size_t size = 0, head_size = strlen(exchange->head);
    if (offset < head_size) {
        size = MIN(one * count, head_size - (size_t)offset);
        memcpy(bytes, exchange->head + offset, size);
    }
    offset -= MIN(offset, head_size);
    EACH_POINTER (const struct save, save, exchange->saves) {
        uint64_t total = save->commit.object_bytes;
        size_t part = (size_t)MIN(one * count - size, total - MIN(total, offset));
        if (part > 0 && !file_spool_read(save->object, offset, bytes + size, part, NULL))
            return CURL_READFUNC_ABORT;
        size += part;
        offset -= MIN(offset, total);
    }
    exchange->sent_bytes += (off_t)size;
    return size;
}

/* The other saves of the request are repeated. */
static bool is_cancelled(const struct exchange *exchange)
{
    if (exchange->saves == NULL) return *exchange->request->cancelled;
    EACH_POINTER (const struct save, save, exchange->saves)
        if (*save->request->cancelled) return true;
    return false;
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
    return is_cancelled(exchange);
}

static struct curl_slist *headers_new(const struct exchange *exchange)
{
    const struct save_request *request = exchange->request;
    g_autofree char *era = g_strdup_printf(CLIENT_ERA_HEADER ": %" PRIu64, request->era_id);
    g_autofree char *cluster = g_strconcat(CLIENT_CLUSTER_HEADER ": ", request->cluster_id, NULL);
    struct curl_slist *list = curl_slist_append(NULL, ORIGIN_PROGRAM_HEADER ": 1");
    if (request->era_id != 0) list = curl_slist_append(list, era);
    if (request->cluster_id != NULL) list = curl_slist_append(list, cluster);
    if (exchange->saves == NULL) return list;
    bool is_large = exchange->size_bytes >= EXPECT_BYTES;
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
    if (exchange->saves == NULL) {
        curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
        return;
    }
    curl_easy_setopt(easy, CURLOPT_POST, 1L);
    curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)exchange->size_bytes);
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
    bool is_download = exchange->saves == NULL;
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
    if (exchange->saves == NULL) {
        if (lseek(exchange->file, 0, SEEK_SET) != 0) exchange->write_errno = errno;
        if (exchange->status != 200) {
            if (ftruncate(exchange->file, 0) != 0) exchange->write_errno = errno;
        }
    }
    if (exchange->write_errno != 0)
        return error_set(error, error_code_from_errno(exchange->write_errno),
                         "cannot store the download: %s", g_strerror(exchange->write_errno));
    if (exchange->status == 200) return true;
    if (is_cancelled(exchange))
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
    bool is_upload = exchange->saves != NULL;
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

bool save_client_download(struct save_client *client, const struct save_request *request,
                          const Brood__FilesVersion *version, int file, GError **error)
{
    g_autofree char *name = g_uri_escape_string(request->copy->name, NULL, FALSE);
    g_autofree char *path =
        g_strdup_printf("/v1/agents/%s/files/%s?files_id=%" PRIu64 "&content_id=%" PRIu64,
                        client->node, name, request->copy->files_id, version->content_id);
    g_autoptr(GString) text = g_string_new(NULL);
    struct exchange exchange = {.client = client,
                                .request = request,
                                .path = path,
                                .file = file,
                                .size_bytes = version->size_bytes,
                                .text = text};
    return try_servers(&exchange, error);
}

/* ---------------------------------------------------------------- saves */

static bool is_well_formed(const Brood__SaveResponse *response)
{
    const Brood__FilesVersion *version = response->version;
    if (version != NULL && version->number == 0) return false;
    return files_version_content(version) != 0 ||
           response->result != BROOD__SAVE_RESPONSE__RESULT__COMMITTED;
}

/* Takes ownership of `response`, which may be NULL. */
static void answer(struct save *save, Brood__SaveResponse *response, const GError *error)
{
    if (error != NULL) save->error = g_error_copy(error);
    else if (response == NULL || !is_well_formed(response))
        error_set(&save->error, ERROR_AGAIN, "the server's response is malformed");
    else if (response->result == BROOD__SAVE_RESPONSE__RESULT__DEFERRED)
        error_set(&save->error, ERROR_AGAIN, "%s", response->reason ?: "the save was deferred");
    else save->response = g_steal_pointer(&response);
    message_free(response);
}

/* Gives each of the saves a response or an error. */
static void send_saves(struct save_client *client, const GPtrArray *saves)
{
    g_autoptr(GPtrArray) commits = g_ptr_array_new();
    g_autoptr(GString) text = g_string_new(NULL);
    g_autofree char *path = g_strdup_printf("/v1/agents/%s/saves", client->node);
    struct exchange exchange = {.client = client, .path = path, .saves = saves, .text = text};
    EACH_POINTER (struct save, save, saves) {
        g_ptr_array_add(commits, &save->commit);
        exchange.size_bytes += save->commit.object_bytes;
        exchange.request = save->request; /* the latest knows the servers best */
    }
    Brood__CommitSaves message = BROOD__COMMIT_SAVES__INIT;
    MESSAGE_BORROW_ARRAY(&message, saves, commits);
    g_autofree char *json = json_encode_for_agent(&message.base, NULL);
    g_autofree char *head = g_strconcat(json, "\n", NULL);
    exchange.head = head;
    exchange.size_bytes += strlen(head);
    g_autoptr(GError) error = NULL;
    message_autofree Brood__SaveResponses *all = NULL;
    if (try_servers(&exchange, &error))
        all = (void *)json_decode_tolerant(&brood__save_responses__descriptor, text->str, text->len,
                                           &(struct fault){0});
    bool has_all = all != NULL && all->n_responses == saves->len;
    for (guint i = 0; i < saves->len; i++)
        answer(saves->pdata[i], has_all ? all->responses[i] : NULL, error);
    if (has_all) all->n_responses = 0;
}

/* With the mutex: takes the first waiting saves that fit one request. */
static GPtrArray *take_waiting(struct line *line)
{
    GPtrArray *saves = g_ptr_array_new();
    uint64_t bytes = 0, era_id = ((struct save *)line->waiting.head->data)->request->era_id;
    for (struct save *save; (save = g_queue_peek_head(&line->waiting)) != NULL;) {
        bytes += save->commit.object_bytes;
        if (saves->len == LIMIT_BUNDLE_SAVES || bytes > LIMIT_BUNDLE_BYTES ||
            save->request->era_id != era_id)
            break;
        save->stage = SAVE_TAKEN;
        g_ptr_array_add(saves, g_queue_pop_head(&line->waiting));
    }
    return saves;
}

/* The thread of the first waiting save sends the next request. */
static void send_together(struct save_client *client, struct save *save)
{
    struct line *line =
        save->commit.object_bytes <= TINY_BYTES_MAX ? &client->tiny : &client->small;
    LOCK_SCOPE(&client->mutex);
    g_queue_push_tail(&line->waiting, save);
    while (save->stage != SAVE_ANSWERED) {
        if (save->stage == SAVE_WAITING && *save->request->cancelled) {
            g_queue_remove(&line->waiting, save);
            error_set(&save->error, ERROR_AGAIN, "the transfer was interrupted");
            break;
        }
        if (line->is_sending || g_queue_peek_head(&line->waiting) != save) {
            g_cond_wait_until(&save->changed, &client->mutex, g_get_monotonic_time() + POLL_US);
            continue;
        }
        g_autoptr(GPtrArray) saves = take_waiting(line);
        line->is_sending = true;
        g_mutex_unlock(&client->mutex);
        send_saves(client, saves);
        g_mutex_lock(&client->mutex);
        line->is_sending = false;
        EACH_POINTER (struct save, answered, saves) {
            answered->stage = SAVE_ANSWERED;
            g_cond_signal(&answered->changed);
        }
    }
    struct save *next = g_queue_peek_head(&line->waiting);
    if (next != NULL && !line->is_sending) g_cond_signal(&next->changed);
}

/* `save` has what is particular to it. */
static Brood__SaveResponse *send_save(struct save_client *client, struct save *save, GError **error)
{
    const Brood__FilesCopy *copy = save->request->copy;
    save->commit.name = copy->name;
    save->commit.files_id = copy->files_id;
    save->commit.copy_epoch = copy->copy_epoch;
    save->commit.after = copy_version_number(copy->version);
    if (copy->epoch != 0) MESSAGE_SET(&save->commit, epoch, copy->epoch);
    g_cond_init(&save->changed);
    if (save->commit.object_bytes <= SHARED_BYTES_MAX) {
        send_together(client, save);
    } else {
        g_autoptr(GPtrArray) alone = g_ptr_array_new();
        g_ptr_array_add(alone, save);
        send_saves(client, alone);
    }
    g_cond_clear(&save->changed);
    if (save->error != NULL) g_propagate_error(error, save->error);
    return save->response;
}

Brood__SaveResponse *save_client_upload(struct save_client *client,
                                        const struct save_request *request,
                                        const struct capture_object *object, bool is_unassigned,
                                        GError **error)
{
    struct save save = {
        .request = request, .commit = BROOD__COMMIT_SAVE__INIT, .object = object->spool};
    MESSAGE_SET(&save.commit, object_bytes, object->spool->size);
    MESSAGE_SET(&save.commit, parent_id, object->parent_id);
    MESSAGE_SET(&save.commit, bytes, object->bytes);
    MESSAGE_SET(&save.commit, whole_bytes, object->whole_bytes);
    MESSAGE_SET(&save.commit, size_bytes, object->size_bytes);
    MESSAGE_SET(&save.commit, is_final, is_unassigned);
    return send_save(client, &save, error);
}

Brood__SaveResponse *save_client_ask(struct save_client *client, const struct save_request *request,
                                     GError **error)
{
    struct save save = {.request = request, .commit = BROOD__COMMIT_SAVE__INIT};
    return send_save(client, &save, error);
}
