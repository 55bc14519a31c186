#include "lib/client/client.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/handles.h"
#include "lib/base/origin.h"
#include "lib/base/threads/resolver.h"
#include "lib/client/curl_tls.h"
#include "lib/client/easy.h"
#include <curl/curl.h>
#include <linux/close_range.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CONNECT_TIMEOUT_DEFAULT_MS 2000
#define BODY_SIZE_MAX_DEFAULT (64u * 1024 * 1024)
#define CONNECTIONS_KEPT 256
#define HANDLES_KEPT 64 /* idle easy handles, so that a request allocates little */

/* libcurl must not be entered from its own callbacks. Requests made there are therefore recorded
 * (`state`, `resume_wanted`, `work`), and client_settle carries them out as soon as libcurl has
 * returned. `inside` is nonzero while libcurl is running. */
enum call_state {
    CALL_PACED,   /* in client->paced */
    CALL_QUEUED,  /* to be given to libcurl, once its host is resolved */
    CALL_RUNNING, /* added to the multi handle */
    CALL_DEAD,    /* `done` has been called; to be removed from libcurl and freed */
};

struct client_call {
    struct client *client;
    GList link;      /* in client->calls */
    GList work_link; /* in client->work, while `has_work` */
    bool has_work;
    enum call_state state;
    CURL *easy;
    struct tls_credentials *credentials; /* which `easy` uses; may be NULL */
    struct curl_slist *headers;
    char *named_address;         /* see easy_named_address; NULL: libcurl finds the address */
    struct curl_slist *resolved; /* NULL until that is resolved */
    uint64_t begun_ms;
    struct client_request request; /* callbacks and limits; its pointers to text are not used */
    GByteArray *body;
    struct client_file file; /* a copy of request.file */
    off_t file_offset;       /* how much of it was sent */
    unsigned status;         /* 0 until a final one has come */
    bool sent;               /* the request may have left this machine */
    bool is_connecting;      /* counted in client->connecting */
    bool repeatable;
    int fd;            /* of its connection; -1: none is chosen yet */
    bool found_dead;   /* the chosen connection was closed; retry on another one */
    int opened_fds[2]; /* its newest sockets for IPv4 and IPv6, until one is used; -1: none */
    bool keeps_chain;  /* the call is repeated to get the dates of a rejected certificate */
    bool resume_wanted;
    bool reauthorizes; /* its token was rejected and has been replaced; retry */
    bool too_large;
    bool untrusted; /* see client_response */
    char error[CURL_ERROR_SIZE];
};

struct client {
    uv_loop_t *loop;
    CURLM *multi;
    GHashTable *fd_of_ends, *ends_of_fd; /* open connections: see connection_is_dead */
    struct tls_watch *tls;
    bool skips_verification, replaces_certificate;
    char *certificate_path; /* see client_set_certificate */
    uint64_t era_id;
    char *authorization;               /* the whole header; NULL: none */
    client_token_source *token_source; /* may be NULL */
    void *token_data;
    uv_timer_t timer;     /* libcurl's own */
    uv_idle_t soon;       /* runs libcurl next turn; a timer of 0 starves the loop in libuv 1.44 */
    uv_timer_t resolving; /* runs while calls wait for the first lookup of a name */
    uv_timer_t pacing;    /* until the first of `paced` has waited long enough */
    GQueue paced;         /* calls that wait for their turn, the oldest first */
    unsigned connecting;  /* paced calls that have had their turn, but are not sent yet */
    GQueue calls;
    GQueue work;      /* calls that client_settle must process */
    GPtrArray *spare; /* CURL handles */
    unsigned inside;
    bool closing, closed_parts;
    void (*closed)(void *data);
    void *closed_data;
};

struct watch {
    uv_poll_t poll;
    struct client *client;
    curl_socket_t fd;
};

static void client_settle(struct client *client);
static void on_soon(uv_idle_t *idle);

/* Queues the call for client_settle, which runs when libcurl returns, or on the loop's next turn.
 */
static void call_add_work(struct client_call *call)
{
    struct client *client = call->client;
    if (!call->has_work) g_queue_push_tail_link(&client->work, &call->work_link);
    call->has_work = true;
    if (client->inside == 0 && !client->closing) uv_idle_start(&client->soon, on_soon);
}

/* ---------------------------------------------------------------- paced calls */

static void on_pacing(uv_timer_t *timer);

/* Starts the calls whose turn has come, and at least one if a connection has just become free. */
static void client_pace(struct client *client, bool has_connection)
{
    for (struct client_call *call; (call = g_queue_peek_head(&client->paced)) != NULL;) {
        uint64_t now_ms = clock_boot_ms(), due_ms = call->begun_ms + CLIENT_PACED_WAIT_MS;
        if (!has_connection && client->connecting >= CLIENT_PACED_MAX && now_ms < due_ms) {
            uv_timer_start(&client->pacing, on_pacing, due_ms - now_ms, 0);
            return;
        }
        has_connection = false;
        g_queue_pop_head(&client->paced);
        client->connecting += 1;
        call->is_connecting = true;
        call->begun_ms = now_ms;
        call->state = CALL_QUEUED;
        call_add_work(call);
    }
    uv_timer_stop(&client->pacing);
}

static void on_pacing(uv_timer_t *timer)
{
    client_pace(timer->data, false);
}

/* The call has been sent, or has ended. */
static void call_pass_turn(struct client_call *call, bool frees_connection)
{
    if (!call->request.is_paced) return;
    if (call->state == CALL_PACED) g_queue_remove(&call->client->paced, call);
    if (call->is_connecting) call->client->connecting -= 1;
    call->is_connecting = false;
    client_pace(call->client, frees_connection);
}

/* ---------------------------------------------------------------- tokens that change */

static void client_refresh_token(struct client *client)
{
    if (client->token_source == NULL) return;
    g_autofree char *token = client->token_source(client->token_data);
    if (token != NULL) client_set_token(client, token);
}

/* Whether the source has another token than the one that the call was sent with. */
static bool call_has_old_token(struct client_call *call)
{
    struct client *client = call->client;
    client_refresh_token(client);
    if (client->token_source == NULL || client->authorization == NULL) return false;
    for (const struct curl_slist *header = call->headers; header != NULL; header = header->next)
        if (strcmp(header->data, client->authorization) == 0) return false;
    return true;
}

/* The call must not be in the multi handle. */
static void call_replace_token(struct client_call *call)
{
    struct curl_slist *list = curl_slist_append(NULL, call->client->authorization);
    for (const struct curl_slist *header = call->headers; header != NULL; header = header->next)
        if (!g_str_has_prefix(header->data, "Authorization:"))
            list = curl_slist_append(list, header->data);
    g_assert(list != NULL);
    curl_easy_setopt(call->easy, CURLOPT_HTTPHEADER, list);
    curl_slist_free_all(call->headers);
    call->headers = list;
}

/* ---------------------------------------------------------------- ends of calls */

static void call_finish(struct client_call *call, enum client_outcome outcome, const char *error)
{
    g_assert(call->state != CALL_DEAD);
    call_pass_turn(call, outcome == CLIENT_RESPONDED);
    call->state = CALL_DEAD;
    call_add_work(call);
    guint8 zero = 0;
    guint size = call->body->len;
    g_byte_array_append(call->body, &zero, 1);
    struct client_response response = {.outcome = outcome,
                                       .status = outcome == CLIENT_RESPONDED ? call->status : 0,
                                       .body = (const char *)call->body->data,
                                       .size = size,
                                       .error = outcome == CLIENT_RESPONDED ? "" : error,
                                       .untrusted = call->untrusted};
    call->request.done(&response, call->request.data);
}

static void call_finish_with(struct client_call *call, CURLcode code)
{
    bool is_unverified = code == CURLE_PEER_FAILED_VERIFICATION;
    bool needs_chain =
        is_unverified && !call->sent && !call->keeps_chain && curl_tls_failed_by_time(call->easy);
    if (call->found_dead || call->reauthorizes || needs_chain) {
        curl_multi_remove_handle(call->client->multi, call->easy);
        if (call->reauthorizes) call_replace_token(call);
        call->found_dead = call->reauthorizes = false;
        call->keeps_chain |= needs_chain;
        curl_easy_setopt(call->easy, CURLOPT_CERTINFO, (long)call->keeps_chain);
        call->state = CALL_QUEUED;
        call_add_work(call);
        return;
    }
    if (code == CURLE_OK) {
        call_finish(call, CLIENT_RESPONDED, NULL);
        return;
    }
    const char *error = call->error[0] != '\0' ? call->error : curl_easy_strerror(code);
    g_autofree char *cause = NULL;
    if (is_unverified) {
        cause = curl_tls_describe_failure(call->easy, call->credentials, call->request.is_external,
                                          error);
        error = cause;
        call->untrusted = true;
    }
    if (call->too_large) error = "the response exceeds the size limit";
    if (code == CURLE_ABORTED_BY_CALLBACK)
        error = "the connection closed before a response arrived";
    call_finish(call, call->sent ? CLIENT_BROKEN : CLIENT_UNREACHABLE, error);
}

static void call_free(struct client_call *call)
{
    struct client *client = call->client;
    g_queue_unlink(&client->calls, &call->link);
    if (!client->closing && client->spare->len < HANDLES_KEPT) {
        curl_easy_reset(call->easy);
        g_ptr_array_add(client->spare, call->easy);
    } else {
        curl_easy_cleanup(call->easy);
    }
    curl_slist_free_all(call->headers);
    curl_slist_free_all(call->resolved);
    g_free(call->named_address);
    tls_credentials_unref(call->credentials);
    g_byte_array_unref(call->body);
    g_free(call);
}

/* ---------------------------------------------------------------- callbacks of one transfer */

/* Records a new connection, or checks whether the peer has closed one that libcurl is about to
 * reuse. libcurl 7.88 with GnuTLS does not check, and a write sent there would have an unknown
 * outcome. libcurl identifies the connection only by its two ends, hence the tables. */
static bool connection_is_dead(struct client_call *call, const char *address, int port,
                               int local_port)
{
    struct client *client = call->client;
    g_autofree char *ends = g_strdup_printf("%s %d %d", address, port, local_port);
    int fd = call->fd = call->opened_fds[strchr(address, ':') != NULL];
    call->opened_fds[0] = call->opened_fds[1] = -1;
    if (fd >= 0) {
        g_hash_table_insert(client->fd_of_ends, g_strdup(ends), GINT_TO_POINTER(fd));
        g_hash_table_insert(client->ends_of_fd, GINT_TO_POINTER(fd), g_strdup(ends));
        return false;
    }
    void *reused = NULL;
    if (!g_hash_table_lookup_extended(client->fd_of_ends, ends, NULL, &reused)) return false;
    call->fd = GPOINTER_TO_INT(reused);
    return poll(&(struct pollfd){.fd = call->fd, .events = POLLRDHUP}, 1, 0) > 0;
}

/* Called when the request is about to be sent on a connection. libcurl resends a request by itself
 * when a reused connection turns out to be dead, which could apply a write twice. */
static int on_request(void *data, char *address, char *local_address, int port, int local_port)
{
    (void)local_address;
    struct client_call *call = data;
    if (call->sent && !call->repeatable) return CURL_PREREQFUNC_ABORT;
    call->found_dead = connection_is_dead(call, address, port, local_port);
    if (call->found_dead) return CURL_PREREQFUNC_ABORT;
    call->sent = true;
    call_pass_turn(call, false);
    return CURL_PREREQFUNC_OK;
}

static size_t on_header_line(char *bytes, size_t one, size_t count, void *data)
{
    struct client_call *call = data;
    size_t size = one * count;
    if (call->state == CALL_DEAD) return 0;
    g_autofree char *line = g_strchomp(g_strndup(bytes, size));
    if (line[0] == '\0') return size;
    if (g_str_has_prefix(line, "HTTP/")) {
        const char *space = strchr(line, ' ');
        unsigned long status = space == NULL ? 0 : strtoul(space + 1, NULL, 10);
        call->reauthorizes = status == 401 && call->repeatable && call_has_old_token(call);
        if (call->reauthorizes) return 0; /* aborts the transfer before the caller sees any of it */
        call->status = status < 200 ? 0 : (unsigned)status; /* 1xx: more follows */
        return size;
    }
    if (call->status != 0 && call->request.on_header != NULL)
        call->request.on_header(call, line, call->request.data);
    return call->state == CALL_DEAD ? 0 : size;
}

static size_t on_body_part(char *bytes, size_t one, size_t count, void *data)
{
    struct client_call *call = data;
    size_t size = one * count;
    if (call->state == CALL_DEAD) return 0;
    if (call->request.on_body != NULL) {
        bool consumed = call->request.on_body(call, bytes, size, call->request.data);
        if (call->state == CALL_DEAD) return 0;
        return consumed ? size : CURL_WRITEFUNC_PAUSE;
    }
    if (size > call->request.body_size_max - call->body->len) {
        call->too_large = true;
        return 0;
    }
    g_byte_array_append(call->body, (const guint8 *)bytes, (guint)size);
    return size;
}

static size_t read_file_part(char *bytes, size_t one, size_t count, void *data)
{
    struct client_call *call = data;
    ssize_t size = pread(call->file.descriptor, bytes, one * count, call->file_offset);
    if (size <= 0)
        return CURL_READFUNC_ABORT; /* the file has shrunk: libcurl never reads beyond its size */
    call->file_offset += size;
    if (call->file.on_sent != NULL)
        call->file.on_sent(call->file.data, (uint64_t)call->file_offset);
    return (size_t)size;
}

static size_t read_body_part(char *bytes, size_t one, size_t count, void *data)
{
    struct client_call *call = data;
    if (call->state == CALL_DEAD) return CURL_READFUNC_ABORT;
    ssize_t size = call->request.read_body(bytes, one * count, call->request.data);
    return size < 0 ? CURL_READFUNC_PAUSE : (size_t)size;
}

static int on_new_socket(void *data, curl_socket_t fd, curlsocktype purpose)
{
    struct client_call *call = data;
    int family = AF_INET;
    (void)purpose;
    getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &family, &(socklen_t){sizeof family});
    call->opened_fds[family == AF_INET6] = fd;
    /* The last connection may have ended because the name has moved, so have it looked up again. */
    if (call->named_address != NULL)
        resolver_pick(call->named_address, &(struct sockaddr_storage){0});
    return CURL_SOCKOPT_OK;
}

static int close_socket(void *data, curl_socket_t fd)
{
    struct client *client = data;
    const char *ends = g_hash_table_lookup(client->ends_of_fd, GINT_TO_POINTER(fd));
    if (ends != NULL) g_hash_table_remove(client->fd_of_ends, ends);
    g_hash_table_remove(client->ends_of_fd, GINT_TO_POINTER(fd));
    return close(fd);
}

/* ---------------------------------------------------------------- libcurl on the loop */

static void client_free(void *memory)
{
    struct client *client = memory;
    void (*closed)(void *) = client->closed;
    void *data = client->closed_data;
    g_ptr_array_unref(client->spare);
    g_free(client->authorization);
    g_free(client->certificate_path);
    g_hash_table_unref(client->fd_of_ends);
    g_hash_table_unref(client->ends_of_fd);
    g_free(client);
    if (closed != NULL) closed(data);
}

/* Finishes every transfer that has ended. */
static void client_collect(struct client *client)
{
    int left = 0;
    for (CURLMsg *message = curl_multi_info_read(client->multi, &left); message != NULL;
         message = curl_multi_info_read(client->multi, &left)) {
        if (message->msg != CURLMSG_DONE) continue;
        struct client_call *call = NULL;
        CURLcode code = message->data.result;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, (char **)&call);
        if (call->state == CALL_RUNNING) call_finish_with(call, code);
    }
}

static void client_act(struct client *client, curl_socket_t fd, int events)
{
    if (client->closed_parts) return;
    int running = 0;
    client->inside += 1;
    curl_multi_socket_action(client->multi, fd, events, &running);
    client->inside -= 1;
    client_settle(client);
}

static void on_timer(uv_timer_t *timer)
{
    client_act(timer->data, CURL_SOCKET_TIMEOUT, 0);
}

static void on_soon(uv_idle_t *idle)
{
    uv_idle_stop(idle);
    client_act(idle->data, CURL_SOCKET_TIMEOUT, 0);
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct watch *watch = poll->data;
    int flags = 0;
    if (status < 0) flags |= CURL_CSELECT_ERR;
    if (events & UV_READABLE) flags |= CURL_CSELECT_IN;
    if (events & UV_WRITABLE) flags |= CURL_CSELECT_OUT;
    client_act(watch->client, watch->fd, flags);
}

static int set_timer(CURLM *multi, long timeout_ms, void *data)
{
    (void)multi;
    struct client *client = data;
    uv_timer_stop(&client->timer);
    if (timeout_ms < 0 || uv_is_closing((uv_handle_t *)&client->timer)) return 0;
    if (timeout_ms == 0) uv_idle_start(&client->soon, on_soon);
    else uv_timer_start(&client->timer, on_timer, (uint64_t)timeout_ms, 0);
    return 0;
}

static int set_watch(CURL *easy, curl_socket_t fd, int what, void *data, void *socket_data)
{
    (void)easy;
    struct client *client = data;
    struct watch *watch = socket_data;
    if (what == CURL_POLL_REMOVE) {
        if (watch != NULL) {
            HANDLES_CLOSE(g_free, watch, &watch->poll);
            curl_multi_assign(client->multi, fd, NULL);
        }
        return 0;
    }
    if (watch == NULL) {
        watch = g_new0(struct watch, 1);
        int code = uv_poll_init_socket(client->loop, &watch->poll, fd);
        if (code != 0)
            g_error("cannot watch a socket: %s", uv_strerror(code)); /* nothing would wake it */
        watch->client = client;
        watch->fd = fd;
        watch->poll.data = watch;
        curl_multi_assign(client->multi, fd, watch);
    }
    int events = (what & CURL_POLL_IN ? UV_READABLE : 0) | (what & CURL_POLL_OUT ? UV_WRITABLE : 0);
    uv_poll_start(&watch->poll, events, on_poll);
    return 0;
}

/* ---------------------------------------------------------------- deferred work */

static void client_close_parts(struct client *client)
{
    client->closed_parts = true;
    g_assert(g_queue_is_empty(&client->calls));
    g_ptr_array_set_size(client->spare, 0);
    curl_multi_cleanup(client->multi);
    HANDLES_CLOSE(client_free, client, &client->timer, &client->resolving, &client->pacing,
                  &client->soon);
}

static void on_resolving(uv_timer_t *timer)
{
    struct client *client = timer->data;
    for (GList *link = client->calls.head; link != NULL; link = link->next)
        if (((struct client_call *)link->data)->state == CALL_QUEUED) call_add_work(link->data);
}

/* Returns whether the call can start. Otherwise it has failed, or on_resolving will retry it. */
static bool call_resolve(struct client_call *call)
{
    if (call->named_address == NULL || call->resolved != NULL) return true;
    uint64_t waited_ms = clock_boot_ms() - call->begun_ms, timeout_ms = call->request.timeout_ms;
    int code = easy_set_resolved(call->easy, call->named_address, &call->resolved);
    if (code == 0) {
        if (timeout_ms > waited_ms)
            curl_easy_setopt(call->easy, CURLOPT_TIMEOUT_MS, (long)(timeout_ms - waited_ms));
    } else if (code != EAI_INPROGRESS || waited_ms >= RESOLVER_WAIT_MS ||
               (timeout_ms != 0 && waited_ms >= timeout_ms)) {
        g_snprintf(call->error, sizeof call->error, "cannot resolve %s: %s", call->named_address,
                   gai_strerror(code == EAI_INPROGRESS ? EAI_AGAIN : code));
        call_finish(call, CLIENT_UNREACHABLE, call->error);
    } else if (!uv_is_active((uv_handle_t *)&call->client->resolving)) {
        uv_timer_start(&call->client->resolving, on_resolving, RESOLVER_POLL_MS, 0);
    }
    return code == 0;
}

static void call_settle(struct client_call *call)
{
    struct client *client = call->client;
    if (call->state == CALL_QUEUED) {
        if (!call_resolve(call)) return;
        call->fd = -1;
        call->state = CALL_RUNNING;
        CURLMcode code = curl_multi_add_handle(client->multi, call->easy);
        if (code != CURLM_OK) call_finish(call, CLIENT_UNREACHABLE, curl_multi_strerror(code));
    } else if (call->state == CALL_RUNNING && call->resume_wanted) {
        call->resume_wanted = false;
        curl_easy_pause(call->easy, CURLPAUSE_CONT);
    } else if (call->state == CALL_DEAD) {
        curl_multi_remove_handle(client->multi, call->easy);
        call_free(call);
    }
}

/* Runs until no work is left. Each step may invoke callbacks, which may add more. */
static void client_settle(struct client *client)
{
    if (client->inside > 0 || client->closed_parts) return;
    client->inside += 1;
    client_collect(client);
    while (!g_queue_is_empty(&client->work)) {
        struct client_call *call = g_queue_pop_head_link(&client->work)->data;
        call->has_work = false;
        call_settle(call);
        client_collect(client);
    }
    client->inside -= 1;
    if (client->closing) client_close_parts(client);
}

/* ---------------------------------------------------------------- opening and closing */

static void initialise_once(void)
{
    static gsize initialised;
    if (g_once_init_enter(&initialised)) {
        CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
        g_assert(code == CURLE_OK);
        g_once_init_leave(&initialised, 1);
    }
}

struct client *client_open(uv_loop_t *loop, GError **error)
{
    initialise_once();
    CURLM *multi = curl_multi_init();
    if (multi == NULL) {
        error_set(error, ERROR_NO_DESCRIPTORS,
                  "cannot start the HTTP client: out of memory or file descriptors");
        return NULL;
    }
    /* libcurl creates an internal socket pair that an exec would leave open. */
    close_range(STDERR_FILENO + 1, ~0u, CLOSE_RANGE_CLOEXEC);
    struct client *client = g_new0(struct client, 1);
    client->loop = loop;
    client->multi = multi;
    client->fd_of_ends = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    client->ends_of_fd = g_hash_table_new_full(NULL, NULL, NULL, g_free);
    client->spare = g_ptr_array_new_with_free_func((GDestroyNotify)curl_easy_cleanup);
    uv_timer_init(loop, &client->timer);
    uv_idle_init(loop, &client->soon);
    uv_timer_init(loop, &client->resolving);
    uv_timer_init(loop, &client->pacing);
    client->timer.data = client->pacing.data = client->resolving.data = client->soon.data = client;
    curl_multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, set_watch);
    curl_multi_setopt(multi, CURLMOPT_SOCKETDATA, client);
    curl_multi_setopt(multi, CURLMOPT_TIMERFUNCTION, set_timer);
    curl_multi_setopt(multi, CURLMOPT_TIMERDATA, client);
    curl_multi_setopt(multi, CURLMOPT_MAXCONNECTS, (long)CONNECTIONS_KEPT);
    curl_multi_setopt(multi, CURLMOPT_PIPELINING, (long)CURLPIPE_NOTHING);
    return client;
}

void client_skip_verification(struct client *client)
{
    client->skips_verification = true;
}

void client_set_tls(struct client *client, struct tls_watch *watch)
{
    client->tls = watch;
}

void client_keep_connections(struct client *client, unsigned count)
{
    curl_multi_setopt(client->multi, CURLMOPT_MAXCONNECTS, (long)count);
}

void client_set_certificate(struct client *client, const char *path)
{
    client->replaces_certificate = true;
    g_free(client->certificate_path);
    client->certificate_path = g_strdup(path);
}

void client_set_era(struct client *client, uint64_t era_id)
{
    client->era_id = era_id;
}

void client_set_token(struct client *client, const char *token)
{
    g_free(client->authorization);
    client->authorization =
        token != NULL ? g_strconcat("Authorization: Bearer ", token, NULL) : NULL;
}

void client_set_token_source(struct client *client, client_token_source *source, void *data)
{
    client->token_source = source;
    client->token_data = data;
}

struct tls_credentials *client_credentials(const struct client *client)
{
    return tls_watch_current(client->tls);
}

const char *client_authorization(const struct client *client)
{
    return client->authorization;
}

const char *client_scheme(const struct client *client)
{
    return tls_scheme(client->tls);
}

void client_close(struct client *client, void (*closed)(void *data), void *data)
{
    if (client == NULL) return;
    g_assert(!client->closing);
    client->closing = true;
    client->closed = closed;
    client->closed_data = data;
    EACH_LINKED (struct client_call, call, client->calls.head) {
        if (call->state != CALL_DEAD)
            call_finish(call, CLIENT_CANCELLED, "the client is being closed");
    }
    client_settle(client);
}

/* ---------------------------------------------------------------- requests */

static void call_set_headers(struct client_call *call, const struct client_request *request)
{
    bool typed = false;
    struct curl_slist *list = NULL;
    for (size_t i = 0; request->headers != NULL && request->headers[i] != NULL; i++) {
        list = curl_slist_append(list, request->headers[i]);
        typed = typed || g_ascii_strncasecmp(request->headers[i], "Content-Type:", 13) == 0;
    }
    /* libcurl would otherwise label every body as form data, and delay large ones by a second. */
    if (!typed) {
        list = curl_slist_append(list, request->body == NULL ? "Content-Type:"
                                                             : "Content-Type: application/json");
    }
    if (call->client->authorization != NULL)
        list = curl_slist_append(list, call->client->authorization);
    if (call->client->era_id != 0) {
        g_autofree char *era =
            g_strdup_printf(CLIENT_ERA_HEADER ": %" G_GUINT64_FORMAT, call->client->era_id);
        list = curl_slist_append(list, era);
    }
    bool is_upload = request->file != NULL || request->read_body != NULL;
    list = curl_slist_append(list, is_upload ? "Expect: 100-continue" : "Expect:");
    list = curl_slist_append(list, ORIGIN_PROGRAM_HEADER ": 1");
    g_assert(list != NULL);
    call->headers = list;
    curl_easy_setopt(call->easy, CURLOPT_HTTPHEADER, list);
}

static void call_set_method(struct client_call *call, const struct client_request *request)
{
    bool get = strcmp(request->method, "GET") == 0, head = strcmp(request->method, "HEAD") == 0;
    call->repeatable = get || head;
    if (head) {
        curl_easy_setopt(call->easy, CURLOPT_NOBODY, 1L);
    } else if (request->file != NULL) {
        call->file = *request->file;
        curl_easy_setopt(call->easy, CURLOPT_UPLOAD, 1L);
        curl_easy_setopt(call->easy, CURLOPT_INFILESIZE_LARGE, (curl_off_t)request->file->size);
        curl_easy_setopt(call->easy, CURLOPT_READFUNCTION, read_file_part);
        curl_easy_setopt(call->easy, CURLOPT_READDATA, call);
    } else if (request->read_body != NULL) {
        curl_easy_setopt(call->easy, CURLOPT_UPLOAD, 1L);
        curl_easy_setopt(call->easy, CURLOPT_READFUNCTION, read_body_part);
        curl_easy_setopt(call->easy, CURLOPT_READDATA, call);
    } else if (request->body != NULL || strcmp(request->method, "POST") == 0 ||
               strcmp(request->method, "PUT") == 0 || strcmp(request->method, "PATCH") == 0) {
        curl_off_t size = request->body == NULL ? 0 : (curl_off_t)request->body_size;
        curl_easy_setopt(call->easy, CURLOPT_POSTFIELDSIZE_LARGE, size);
        curl_easy_setopt(call->easy, CURLOPT_COPYPOSTFIELDS, size == 0 ? "" : request->body);
        curl_easy_setopt(call->easy, CURLOPT_CUSTOMREQUEST, request->method);
    } else if (!get) {
        curl_easy_setopt(call->easy, CURLOPT_CUSTOMREQUEST, request->method);
    }
}

static void call_set_limits(struct client_call *call)
{
    struct client_request *request = &call->request;
    if (request->connect_timeout_ms == 0) request->connect_timeout_ms = CONNECT_TIMEOUT_DEFAULT_MS;
    if (request->body_size_max == 0) request->body_size_max = BODY_SIZE_MAX_DEFAULT;
    request->body_size_max = MIN(request->body_size_max, (size_t)G_MAXINT32);
    request->timeout_ms = MIN(request->timeout_ms, (uint64_t)G_MAXINT32);
    request->connect_timeout_ms = MIN(request->connect_timeout_ms, (uint64_t)G_MAXINT32);
    curl_easy_setopt(call->easy, CURLOPT_CONNECTTIMEOUT_MS, (long)request->connect_timeout_ms);
    curl_easy_setopt(call->easy, CURLOPT_TIMEOUT_MS, (long)request->timeout_ms);
}

struct client_call *client_send(struct client *client, const struct client_request *request)
{
    g_assert(!client->closing);
    g_assert(request->method != NULL && request->url != NULL && request->done != NULL);
    struct client_call *call = g_new0(struct client_call, 1);
    call->client = client;
    call->link.data = call->work_link.data = call;
    call->state = request->is_paced ? CALL_PACED : CALL_QUEUED;
    call->request = *request;
    call->named_address = request->is_external ? NULL : easy_named_address(request->url);
    call->begun_ms = clock_boot_ms();
    call->fd = call->opened_fds[0] = call->opened_fds[1] = -1;
    call->body = g_byte_array_new();
    if (client->spare->len > 0)
        call->easy = g_ptr_array_steal_index_fast(client->spare, client->spare->len - 1);
    else call->easy = curl_easy_init();
    g_assert(call->easy != NULL);
    CURL *easy = call->easy;
    curl_easy_setopt(easy, CURLOPT_PRIVATE, call);
    easy_set_common(easy, request->url);
    curl_easy_setopt(easy, CURLOPT_PROXY, ""); /* the environment's proxy is not for a cluster */
    curl_easy_setopt(easy, CURLOPT_PATH_AS_IS, 1L);
    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, call->error);
    curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, on_new_socket);
    curl_easy_setopt(easy, CURLOPT_SOCKOPTDATA, call);
    curl_easy_setopt(easy, CURLOPT_CLOSESOCKETFUNCTION, close_socket);
    curl_easy_setopt(easy, CURLOPT_CLOSESOCKETDATA, client);
    curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, on_request);
    curl_easy_setopt(easy, CURLOPT_PREREQDATA, call);
    curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_header_line);
    curl_easy_setopt(easy, CURLOPT_HEADERDATA, call);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body_part);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, call);
    call->credentials = tls_watch_current(client->tls);
    curl_tls_set(easy, call->credentials, request->pinned_key);
    if (client->replaces_certificate) {
        curl_easy_setopt(easy, CURLOPT_SSLCERT, client->certificate_path);
        if (client->certificate_path == NULL) curl_easy_setopt(easy, CURLOPT_SSLKEY, NULL);
    }
    client_refresh_token(client);
    if (client->skips_verification) {
        g_assert(client->authorization == NULL);
        curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, 0L);
        curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, 0L);
        /* libcurl would still load the system's CAs, which can use up the time to connect. */
        curl_easy_setopt(easy, CURLOPT_CAINFO, "/dev/null");
        curl_easy_setopt(easy, CURLOPT_CAPATH, "/dev/null");
    }
    call_set_headers(call, request);
    call_set_method(call, request);
    call_set_limits(call);
    g_queue_push_tail_link(&client->calls, &call->link);
    if (request->is_paced) {
        g_queue_push_tail(&client->paced, call);
        client_pace(client, false);
    } else {
        call_add_work(call);
    }
    return call;
}

unsigned client_call_status(const struct client_call *call)
{
    return call->status;
}

static bool socket_delivers(int fd)
{
    struct tcp_info info;
    return fd >= 0 &&
           getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) == 0 &&
           info.tcpi_state != TCP_SYN_SENT && info.tcpi_retransmits == 0;
}

bool client_call_is_stalled(const struct client_call *call)
{
    return !socket_delivers(call->fd) && !socket_delivers(call->opened_fds[0]) &&
           !socket_delivers(call->opened_fds[1]);
}

void client_resume(struct client_call *call)
{
    call->resume_wanted = true;
    call_add_work(call);
}

void client_cancel(struct client_call *call)
{
    call_finish(call, CLIENT_CANCELLED, "cancelled");
}
