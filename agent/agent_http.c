#include "agent/agent_http.h"
#include "agent/logs/log_request.h"
#include "agent/messages/message_request.h"
#include "base/origin.h"
#include "http/serve/tls_port.h"
#include "model/spec/spec.h"
#include <arpa/inet.h>
#include <cjson/cJSON.h>
#include <errno.h>
#include <microhttpd.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CONNECTIONS_MAX 1024u
#define MESSAGE_REQUESTS_MAX 512u /* the rest is for logs and idle connections */
#define IDLE_S 60u
#define CHECK_MS 1000 /* how often to look for clients that have disconnected */
#define PATH_BEGIN "/v1/children/"
#define PATH_END "/logs"
#define PATH_MESSAGES "/v1/messages"

struct agent_http {
    uv_loop_t *loop;
    struct MHD_Daemon *daemon;
    uv_poll_t poll;   /* of the daemon's epoll descriptor */
    uv_timer_t timer; /* the daemon's next time limit */
    uv_idle_t again;  /* more work is ready. A timer of 0 would starve the loop (libuv 1.44) */
    uv_timer_t check;
    unsigned handles;
    char *address;
    struct tls_port *tls; /* NULL: plain HTTP */
    char *key;
    struct logs *logs;
    struct agent_http_hooks hooks;
    GHashTable *requests; /* set of struct pending */
    unsigned message_requests;
};

/* The request in progress on a connection: `log` or `message`. */
struct pending {
    struct log_request *log;
    bool is_known; /* `log` is of a child that is here */
    struct message_request *message;
};

/* ---------------------------------------------------------------- answers */

static enum MHD_Result answer_text(struct MHD_Connection *connection, unsigned status,
                                   const char *type, const char *text)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(
        strlen(text), (void *)(uintptr_t)text, MHD_RESPMEM_MUST_COPY);
    if (response == NULL) return MHD_NO;
    MHD_add_response_header(response, "Content-Type", type);
    if (status == MHD_HTTP_METHOD_NOT_ALLOWED) MHD_add_response_header(response, "Allow", "GET");
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result answer_fault(struct MHD_Connection *connection, enum fault_code code,
                                    const char *field, const char *detail)
{
    unsigned status = fault_http_status(code);
    cJSON *problem = cJSON_CreateObject();
    cJSON_AddStringToObject(problem, "type", "about:blank");
    cJSON_AddStringToObject(problem, "title", fault_code_name(code));
    cJSON_AddNumberToObject(problem, "status", status);
    cJSON_AddStringToObject(problem, "detail", detail);
    cJSON_AddStringToObject(problem, "code", fault_code_name(code));
    cJSON_AddStringToObject(problem, "field", field);
    cJSON_AddBoolToObject(problem, "retryable", fault_retryable(code));
    char *text = cJSON_PrintUnformatted(problem);
    cJSON_Delete(problem);
    enum MHD_Result result =
        answer_text(connection, status, "application/problem+json", text != NULL ? text : "{}");
    cJSON_free(text);
    return result;
}

/* ---------------------------------------------------------------- requests */

static void on_again(uv_idle_t *idle);

/* A resumed connection needs a run of the daemon, but does not make its descriptor readable. */
static void wake(void *data)
{
    struct agent_http *http = data;
    uv_idle_start(&http->again, on_again);
}

/* The name in /v1/children/{name}/logs, newly allocated; NULL when it is another path. */
static char *name_in_path(const char *path)
{
    if (!g_str_has_prefix(path, PATH_BEGIN) || !g_str_has_suffix(path, PATH_END)) return NULL;
    size_t length = strlen(path), around = strlen(PATH_BEGIN) + strlen(PATH_END);
    return length > around ? g_strndup(path + strlen(PATH_BEGIN), length - around) : NULL;
}

static struct pending *pending_open(struct agent_http *http, struct pending values)
{
    struct pending *pending = g_memdup2(&values, sizeof values);
    g_hash_table_add(http->requests, pending);
    return pending;
}

static bool runs(const char *name, uint64_t epoch, void *data)
{
    const struct agent_http *http = data;
    return http->hooks.runs(name, epoch, http->hooks.data);
}

static bool is_over(const char *name, uint64_t epoch, void *data)
{
    const struct agent_http *http = data;
    return http->hooks.ended(name, epoch, http->hooks.data) && !logs_reads(http->logs, name, epoch);
}

static enum MHD_Result begin_logs(struct agent_http *http, struct MHD_Connection *connection,
                                  const char *name, void **slot)
{
    struct log_request_query query;
    const char *fault = NULL, *field = "";
    if (!name_is_valid(name))
        return answer_fault(connection, FAULT_INVALID, "", "this is not a name of a child");
    if (!log_request_parse(connection, &query, &fault, &field))
        return answer_fault(connection, FAULT_INVALID, field, fault);
    struct log_request_hooks hooks = {http, wake, is_over};
    struct log_request *request =
        log_request_open(http->loop, connection, http->logs, name, &query, &hooks);
    bool is_known = http->hooks.knows(name, http->hooks.data);
    *slot = pending_open(http, (struct pending){.log = request, .is_known = is_known});
    return MHD_YES; /* it reads */
}

static enum MHD_Result begin_messages(struct agent_http *http, struct MHD_Connection *connection,
                                      void **slot)
{
    struct message_request_hooks hooks = {http->hooks.channels, http, runs, wake};
    if (http->message_requests >= MESSAGE_REQUESTS_MAX)
        return answer_fault(connection, FAULT_THROTTLED, "", "too many messages are under way");
    http->message_requests += 1;
    *slot =
        pending_open(http, (struct pending){.message = message_request_open(connection, &hooks)});
    return MHD_YES; /* the body comes */
}

static enum MHD_Result continue_messages(struct message_request *request,
                                         struct MHD_Connection *connection, const char *body,
                                         size_t *body_size)
{
    struct fault fault = {.code = FAULT_NONE};
    if (*body_size > 0) {
        message_request_take(request, body, *body_size);
        *body_size = 0;
        return MHD_YES;
    }
    if (!message_request_has_begun(request) && !message_request_begin(request, &fault))
        return answer_fault(connection, fault.code, fault.field, fault.detail);
    return message_request_is_ready(request) ? message_request_answer(request) : MHD_YES;
}

/* Not ready: the daemon is being closed. */
static enum MHD_Result continue_logs(const struct pending *pending,
                                     struct MHD_Connection *connection)
{
    if (!log_request_is_ready(pending->log)) return MHD_NO;
    if (!log_request_has_found(pending->log) && !pending->is_known)
        return answer_fault(connection, FAULT_NOT_FOUND, "", "no such child on this node");
    return log_request_answer(pending->log);
}

static const char *header(struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
}

static bool check_sender(const struct agent_http *http, struct MHD_Connection *connection,
                         const char *path, struct fault *fault)
{
    const char *const names[] = {http->address, NULL};
    if (header(connection, "Origin") != NULL ||
        origin_site_is_foreign(header(connection, "Sec-Fetch-Site")) ||
        !origin_host_is_known(header(connection, "Host"), NULL, names)) {
        return fault_set(fault, FAULT_FORBIDDEN, "", "Host or Origin is that of a web page");
    }
    if (http->tls == NULL || strcmp(path, "/livez") == 0) return true;
    struct tls_connection *tls =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
    struct tls_identity sender;
    g_autoptr(GError) error = NULL;
    if (!tls_connection_identify(tls, &sender, &error))
        return fault_set(fault, FAULT_UNAUTHORIZED, "", "%s", error->message);
    return sender.role == TLS_SERVER ||
           fault_set(fault, sender.role == TLS_NOBODY ? FAULT_UNAUTHORIZED : FAULT_FORBIDDEN, "",
                     "an agent answers only to a server's certificate");
}

static enum MHD_Result on_request(void *data, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *body,
                                  size_t *body_size, void **slot)
{
    struct agent_http *http = data;
    struct pending *pending = *slot;
    (void)version;
    if (pending != NULL && pending->message != NULL)
        return continue_messages(pending->message, connection, body, body_size);
    if (pending != NULL) return continue_logs(pending, connection);
    struct fault fault;
    if (!check_sender(http, connection, path, &fault))
        return answer_fault(connection, fault.code, fault.field, fault.detail);
    bool is_post = strcmp(method, MHD_HTTP_METHOD_POST) == 0;
    if (strcmp(path, PATH_MESSAGES) == 0 && is_post) return begin_messages(http, connection, slot);
    if (*body_size > 0) {
        *body_size = 0; /* nothing else takes a body */
        return MHD_YES;
    }
    bool is_live = strcmp(path, "/livez") == 0;
    g_autofree char *name = name_in_path(path);
    if (!is_live && name == NULL)
        return answer_fault(connection, FAULT_NOT_FOUND, "", "there is no such path");
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0)
        return answer_fault(connection, FAULT_NOT_ALLOWED, "", "only GET is possible here");
    if (is_live) return answer_text(connection, MHD_HTTP_OK, "text/plain", "ok\n");
    return begin_logs(http, connection, name, slot);
}

static void on_connection(void *data, struct MHD_Connection *connection, void **context,
                          enum MHD_ConnectionNotificationCode code)
{
    const struct agent_http *http = data;
    if (code == MHD_CONNECTION_NOTIFY_STARTED)
        *context = tls_connection_open(http->tls, connection);
    else tls_connection_close(*context);
}

static void on_completed(void *data, struct MHD_Connection *connection, void **slot,
                         enum MHD_RequestTerminationCode why)
{
    struct agent_http *http = data;
    (void)connection;
    (void)why;
    struct pending *pending = *slot;
    if (pending == NULL) return;
    g_hash_table_remove(http->requests, pending);
    if (pending->log != NULL) log_request_close(pending->log);
    if (pending->message != NULL) {
        message_request_close(pending->message);
        http->message_requests -= 1;
    }
    g_free(pending);
    *slot = NULL;
}

/* ---------------------------------------------------------------- the loop */

static void on_timer(uv_timer_t *timer);

static void drive(struct agent_http *http)
{
    MHD_UNSIGNED_LONG_LONG wait_ms;
    uv_idle_stop(&http->again);
    uv_timer_stop(&http->timer);
    MHD_run(http->daemon);
    if (MHD_get_timeout(http->daemon, &wait_ms) != MHD_YES) return;
    if (wait_ms == 0) uv_idle_start(&http->again, on_again);
    else uv_timer_start(&http->timer, on_timer, wait_ms, 0);
}

static void on_timer(uv_timer_t *timer)
{
    drive(timer->data);
}

static void on_again(uv_idle_t *idle)
{
    drive(idle->data);
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    drive(poll->data);
}

static void on_check(uv_timer_t *timer)
{
    struct agent_http *http = timer->data;
    g_autoptr(GList) requests = g_hash_table_get_keys(http->requests);
    for (GList *link = requests; link != NULL; link = link->next) {
        const struct pending *pending = link->data;
        if (pending->log != NULL) log_request_check(pending->log);
        if (pending->message != NULL) message_request_check(pending->message);
    }
}

/* ---------------------------------------------------------------- opening and closing */

static bool fail(GError **error, const char *address, const char *why)
{
    g_set_error(error, G_IO_CHANNEL_ERROR, G_IO_CHANNEL_ERROR_FAILED, "listen on '%s': %s", address,
                why);
    return false;
}

static bool resolve(const char *address, struct addrinfo **found, GError **error)
{
    const char *colon = strrchr(address, ':');
    if (colon == NULL || colon == address) return fail(error, address, "must be host:port");
    bool bracketed = address[0] == '[' && colon[-1] == ']';
    g_autofree char *host = bracketed ? g_strndup(address + 1, (gsize)(colon - address) - 2)
                                      : g_strndup(address, (gsize)(colon - address));
    struct addrinfo hints = {.ai_family = AF_UNSPEC,
                             .ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    int result = getaddrinfo(host, colon + 1, &hints, found);
    return result == 0 || fail(error, address, gai_strerror(result));
}

static int listen_on(const char *address, GError **error)
{
    struct addrinfo *found = NULL;
    int on = 1;
    if (!resolve(address, &found, error)) return -1;
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0) setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    bool listens =
        fd >= 0 && bind(fd, found->ai_addr, found->ai_addrlen) == 0 && listen(fd, SOMAXCONN) == 0;
    int saved = errno;
    freeaddrinfo(found);
    if (listens) return fd;
    if (fd >= 0) close(fd);
    fail(error, address, g_strerror(saved));
    errno = saved;
    return -1;
}

/* Falls back to any free port; the registration tells the servers which. If the agent failed to
 * start, the node would lose its children, and one of them may be holding the port. */
static int listen_anyway(const char *address, GError **error)
{
    g_autoptr(GError) problem = NULL;
    int fd = listen_on(address, &problem);
    if (fd < 0 && errno == EADDRINUSE) {
        g_autofree char *other =
            g_strdup_printf("%.*s:0", (int)(strrchr(address, ':') - address), address);
        fd = listen_on(other, NULL);
        if (fd >= 0) g_warning("%s: it listens on another port", problem->message);
    }
    if (fd < 0) g_propagate_error(error, g_steal_pointer(&problem));
    return fd;
}

/* The host as it was given, with the port that is really used. */
static char *address_of(int fd, const char *asked)
{
    struct sockaddr_storage bound;
    socklen_t size = sizeof bound;
    unsigned port = 0;
    if (getsockname(fd, (struct sockaddr *)&bound, &size) == 0) {
        port = bound.ss_family == AF_INET6 ? ntohs(((struct sockaddr_in6 *)&bound)->sin6_port)
                                           : ntohs(((struct sockaddr_in *)&bound)->sin_port);
    }
    return g_strdup_printf("%.*s:%u", (int)(strrchr(asked, ':') - asked), asked, port);
}

static struct MHD_Daemon *start_daemon(struct agent_http *http, int fd)
{
    unsigned flags = MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | tls_port_flags(http->tls);
    return MHD_start_daemon(
        flags, 0, NULL, NULL, on_request, http, MHD_OPTION_LISTEN_SOCKET, fd,
        MHD_OPTION_NOTIFY_COMPLETED, on_completed, http, MHD_OPTION_CONNECTION_LIMIT,
        CONNECTIONS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_S, MHD_OPTION_NOTIFY_CONNECTION,
        on_connection, http, MHD_OPTION_ARRAY, tls_port_options(http->tls), MHD_OPTION_END);
}

static void free_http(struct agent_http *http)
{
    tls_port_free(http->tls);
    g_hash_table_destroy(http->requests);
    g_free(http->key);
    g_free(http->address);
    g_free(http);
}

struct agent_http *agent_http_open(uv_loop_t *loop, const char *address, struct tls_watch *tls,
                                   struct logs *logs, const struct agent_http_hooks *hooks,
                                   GError **error)
{
    int fd = listen_anyway(address, error);
    if (fd < 0) return NULL;
    struct agent_http *http = g_new0(struct agent_http, 1);
    http->loop = loop;
    http->logs = logs;
    http->hooks = *hooks;
    http->address = address_of(fd, address);
    http->requests = g_hash_table_new(NULL, NULL);
    http->tls = tls_port_new(loop, tls, wake, http);
    if (tls != NULL && (http->key = tls_port_use_own_key(http->tls, error)) == NULL) goto close_fd;
    http->daemon = start_daemon(http, fd);
    if (http->daemon == NULL) {
        fail(error, address, "the HTTP server cannot be started");
        goto close_fd;
    }
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(http->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    http->poll.data = http->timer.data = http->again.data = http->check.data = http;
    uv_poll_init(loop, &http->poll, info->epoll_fd);
    uv_timer_init(loop, &http->timer);
    uv_idle_init(loop, &http->again);
    uv_timer_init(loop, &http->check);
    http->handles = 4;
    uv_poll_start(&http->poll, UV_READABLE, on_ready);
    uv_timer_start(&http->check, on_check, CHECK_MS, CHECK_MS);
    return http;
close_fd:
    close(fd);
    free_http(http);
    return NULL;
}

const char *agent_http_key(const struct agent_http *http)
{
    return http->key;
}

const char *agent_http_address(const struct agent_http *http)
{
    return http->address;
}

static void on_closed(uv_handle_t *handle)
{
    struct agent_http *http = handle->data;
    http->handles -= 1;
    if (http->handles > 0) return;
    MHD_stop_daemon(http->daemon); /* after the poll: the epoll descriptor goes with it */
    free_http(http);
}

void agent_http_close(struct agent_http *http)
{
    if (http == NULL) return;
    g_autoptr(GList) requests = g_hash_table_get_keys(http->requests);
    for (GList *link = requests; link != NULL; link = link->next) {
        const struct pending *pending = link->data; /* a suspended one cannot be closed */
        if (pending->log != NULL) log_request_end(pending->log);
        if (pending->message != NULL) message_request_end(pending->message);
    }
    tls_port_stop(http->tls);
    MHD_run(http->daemon);
    uv_close((uv_handle_t *)&http->poll, on_closed);
    uv_close((uv_handle_t *)&http->timer, on_closed);
    uv_close((uv_handle_t *)&http->again, on_closed);
    uv_close((uv_handle_t *)&http->check, on_closed);
}
