#include "agent/agent_http.h"
#include "agent/logs/log_request.h"
#include "agent/messages/server_link.h"
#include "agent/saves/file_receiver.h"
#include "agent/sleep/wakefulness.h"
#include "lib/base/message.h"
#include "lib/base/origin.h"
#include "lib/base/quota.h"
#include "lib/httpd/call_link.h"
#include "lib/httpd/connections.h"
#include "lib/httpd/driver.h"
#include "lib/httpd/listener.h"
#include "lib/httpd/problem.h"
#include "lib/httpd/route_message.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/replica.h"
#include <errno.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#define CONNECTIONS_MAX 1024u
/* Requests for logs and files. The other connections remain for servers, and for proxies that
 * are connecting. */
#define READERS_MAX 640u
#define READERS_PER_EXEC 4u        /* a command needs as many descriptors as this many readers */
#define REPORT_US_PER_TICK 500000u /* of CPU time */
#define CONNECTION_BYTES ((size_t)32 * 1024)
#define TICK_MS 1000
#define PATH_BEGIN "/v1/children/"
#define PATH_DATA "/v1/data"
#define PATH_FILE "/v1/file"
#define PATH_SAVE "/v1/save"
#define PATH_USAGE "/v1/usage"
#define PATH_METRICS "/metrics"

struct agent_http {
    uv_loop_t *loop;
    struct http_driver *driver;
    char *address;
    struct logs *logs;
    struct agent_http_hooks hooks;
    GHashTable *requests;      /* set of struct pending */
    struct quota *readers;     /* open requests for logs and files */
    struct quota *report_time; /* microseconds for usage and metrics since the last tick */
    struct server_links links;
    bool closing;
};

/* The request in progress on a connection: `log`, `link`, `exec`, `file`, `save`, a proxy's
 * that is over, or else PATH_DATA. */
struct pending {
    struct log_request *log;
    bool is_known; /* the child of `log` exists on this node */
    struct server_link *link;
    bool is_taken_over;
    struct exec_session *exec;
    struct file_receiver *file;
    struct pending **save; /* the data of the save's callback, which may outlast the request */
    char *reader;          /* the client in whose quota it counts; NULL for a link */
    struct agent_http *http;
    struct MHD_Connection *suspended; /* while it waits for child_directories.h or saves.h */
};

/* ---------------------------------------------------------------- responses */

static enum MHD_Result respond_text(struct MHD_Connection *connection, unsigned status,
                                    const char *type, const char *text)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(
        strlen(text), (void *)(uintptr_t)text, MHD_RESPMEM_MUST_COPY);
    if (response == NULL) return MHD_NO;
    MHD_add_response_header(response, "Content-Type", type);
    if (status == MHD_HTTP_METHOD_NOT_ALLOWED) MHD_add_response_header(response, "Allow", "GET");
    if (status == MHD_HTTP_TOO_MANY_REQUESTS) MHD_add_response_header(response, "Retry-After", "1");
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result respond_fault(struct MHD_Connection *connection, const struct fault *fault)
{
    Brood__Problem problem = problem_from_fault(fault);
    g_autofree char *text = json_encode_text(&problem.base, NULL);
    return respond_text(connection, problem.status, PROBLEM_CONTENT_TYPE, text);
}

static enum MHD_Result respond_problem(struct MHD_Connection *connection, enum fault_code code,
                                       const char *field, const char *detail)
{
    struct fault fault;
    fault_set(&fault, code, field, "%s", detail);
    return respond_fault(connection, &fault);
}

static enum MHD_Result respond_overloaded(struct MHD_Connection *connection)
{
    return respond_problem(connection, FAULT_OVERLOADED, "",
                           "the client has too many requests on this node");
}

/* ---------------------------------------------------------------- requests */

static const char *header(struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
}

static const char *client_name(struct MHD_Connection *connection)
{
    const char *name = header(connection, HTTP_CLIENT_HEADER);
    return name != NULL ? name : connections_address(connection);
}

static void wake(void *data)
{
    struct agent_http *http = data;
    http_driver_wake(http->driver);
}

/* The name in /v1/children/{name}SUFFIX, newly allocated; NULL when it is another path. */
static char *name_in_path(const char *path, const char *suffix)
{
    if (!g_str_has_prefix(path, PATH_BEGIN) || !g_str_has_suffix(path, suffix)) return NULL;
    size_t length = strlen(path), around = strlen(PATH_BEGIN) + strlen(suffix);
    return length > around ? g_strndup(path + strlen(PATH_BEGIN), length - around) : NULL;
}

static unsigned weight_of(const struct pending *pending)
{
    return pending->exec != NULL ? READERS_PER_EXEC : 1;
}

static struct pending *pending_open(struct agent_http *http, struct MHD_Connection *connection,
                                    struct pending values)
{
    struct pending *pending = g_memdup2(&values, sizeof values);
    if (pending->link == NULL && !pending->is_taken_over) {
        pending->reader = g_strdup(client_name(connection));
        quota_acquire(http->readers, pending->reader, weight_of(pending));
    }
    g_hash_table_add(http->requests, pending);
    connections_find(connection)->request = pending;
    return pending;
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
    if (!child_name_is_valid(name))
        return respond_problem(connection, FAULT_INVALID, "", "invalid child name");
    if (!log_request_parse(connection, &query, &fault, &field))
        return respond_problem(connection, FAULT_INVALID, field, fault);
    if (!quota_has_capacity(http->readers, client_name(connection)))
        return respond_overloaded(connection);
    struct log_request_hooks hooks = {http, wake, is_over};
    struct log_request *request =
        log_request_open(http->loop, connection, http->logs, name, &query, &hooks);
    bool is_known = http->hooks.knows(name, http->hooks.data);
    *slot = pending_open(http, connection, (struct pending){.log = request, .is_known = is_known});
    return MHD_YES; /* a pool thread is reading */
}

static enum MHD_Result begin_link(struct agent_http *http, struct MHD_Connection *connection,
                                  void **slot)
{
    if (g_strcmp0(header(connection, "Upgrade"), LINK_PROTOCOL) != 0)
        return respond_problem(connection, FAULT_INVALID, "",
                               "the Upgrade header must be " LINK_PROTOCOL);
    struct server_link *link = server_link_open(&http->links, connection);
    if (link == NULL) return MHD_NO;
    *slot = pending_open(http, connection, (struct pending){.link = link});
    return MHD_YES;
}

/* A proxy's connections leave the daemon, so they do not count against its limit. */
static enum MHD_Result admit_proxy(struct agent_http *http, struct MHD_Connection *connection,
                                   void **slot)
{
    const struct stream_upgrade upgrade = {.protocol = header(connection, "Upgrade")};
    const char *ticket = header(connection, ROUTE_TICKET_HEADER) ?: "";
    bool is_tunnel = g_strcmp0(upgrade.protocol, ROUTE_TUNNEL_PROTOCOL) == 0;
    struct fault fault;
    if (!exposure_admits(http->hooks.exposure, ticket, &fault))
        return respond_fault(connection, &fault);
    if (!is_tunnel && g_strcmp0(upgrade.protocol, ROUTE_LINK_PROTOCOL) != 0)
        return respond_problem(connection, FAULT_INVALID, "",
                               "the Upgrade header must be " ROUTE_LINK_PROTOCOL
                               " or " ROUTE_TUNNEL_PROTOCOL);
    *slot = pending_open(http, connection, (struct pending){.is_taken_over = true});
    struct stream_socket socket;
    bool is_taken = stream_take_over(connection, &upgrade, &socket);
    wake(http);
    if (is_taken && is_tunnel) exposure_add_tunnel(http->hooks.exposure, &socket, ticket);
    else if (is_taken) exposure_add_link(http->hooks.exposure, &socket, ticket);
    return MHD_YES;
}

/* A request that is not ready here was resumed because the daemon is closing. */
static enum MHD_Result continue_logs(const struct pending *pending,
                                     struct MHD_Connection *connection)
{
    if (!log_request_is_ready(pending->log)) return MHD_NO;
    if (!log_request_has_found(pending->log) && !pending->is_known)
        return respond_problem(connection, FAULT_NOT_FOUND, "", "child not found on this node");
    return log_request_respond(pending->log);
}

static bool knows_instance(const struct agent_http *http, struct MHD_Connection *connection)
{
    const char *given = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "instance");
    size_t size = strlen(http->hooks.instance);
    return given != NULL && strlen(given) == size &&
           gnutls_memcmp(given, http->hooks.instance, size) == 0;
}

static enum MHD_Result begin_exec(struct agent_http *http, struct MHD_Connection *connection,
                                  const char *name, void **slot)
{
    if (!knows_instance(http, connection))
        return respond_problem(connection, FAULT_FORBIDDEN, "", "the agent is not registered");
    if (!quota_has_capacity(http->readers, client_name(connection)))
        return respond_overloaded(connection);
    struct fault fault;
    struct exec_session *session =
        exec_session_open(http->hooks.execs, connection, name, wake, http, &fault);
    if (session == NULL) return respond_fault(connection, &fault);
    *slot = pending_open(http, connection, (struct pending){.exec = session});
    return MHD_YES;
}

static void on_directories(const Brood__NodeData *list, const struct fault *fault, void *data)
{
    struct pending *pending = data;
    g_autofree char *text = json_encode_text(&list->base, NULL);
    if (fault->code != FAULT_NONE) respond_fault(pending->suspended, fault);
    else respond_text(pending->suspended, MHD_HTTP_OK, "application/json", text);
    MHD_resume_connection(g_steal_pointer(&pending->suspended));
    wake(pending->http);
}

static enum MHD_Result begin_directories(struct agent_http *http, struct MHD_Connection *connection,
                                         const char *method, void **slot)
{
    const char *name = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "name");
    if (!knows_instance(http, connection))
        return respond_problem(connection, FAULT_FORBIDDEN, "", "the agent is not registered");
    if (strcmp(method, name != NULL ? MHD_HTTP_METHOD_DELETE : MHD_HTTP_METHOD_GET) != 0)
        return respond_problem(connection, FAULT_NOT_ALLOWED, "", "method not allowed");
    if (!quota_has_capacity(http->readers, client_name(connection)))
        return respond_overloaded(connection);
    struct pending *pending = *slot =
        pending_open(http, connection, (struct pending){.http = http});
    if (!child_directories_begin(http->hooks.directories, name, on_directories, pending))
        return respond_problem(connection, FAULT_CONFLICT, "",
                               "the files are in use, or are already being deleted");
    pending->suspended = connection;
    MHD_suspend_connection(connection);
    return MHD_YES;
}

static void on_saved(const char *error, void *data)
{
    g_autofree struct pending **save = data;
    struct pending *pending = *save;
    if (pending == NULL) return;
    pending->save = NULL;
    if (error != NULL) respond_problem(pending->suspended, FAULT_CONFLICT, "", error);
    else respond_text(pending->suspended, MHD_HTTP_OK, "text/plain", "ok\n");
    MHD_resume_connection(g_steal_pointer(&pending->suspended));
    wake(pending->http);
}

static enum MHD_Result begin_save(struct agent_http *http, struct MHD_Connection *connection,
                                  const char *method, void **slot)
{
    const char *name = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "name");
    const char *digits = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "epoch");
    guint64 epoch;
    if (!knows_instance(http, connection))
        return respond_problem(connection, FAULT_FORBIDDEN, "", "the agent is not registered");
    if (strcmp(method, MHD_HTTP_METHOD_POST) != 0)
        return respond_problem(connection, FAULT_NOT_ALLOWED, "", "method not allowed");
    if (name == NULL || !child_name_is_valid(name))
        return respond_problem(connection, FAULT_INVALID, "/name", "invalid child name");
    if (digits == NULL || !g_ascii_string_to_unsigned(digits, 10, 1, G_MAXUINT64, &epoch, NULL))
        return respond_problem(connection, FAULT_INVALID, "/epoch", "invalid epoch");
    if (!quota_has_capacity(http->readers, client_name(connection)))
        return respond_overloaded(connection);
    struct pending *pending = *slot =
        pending_open(http, connection, (struct pending){.http = http, .suspended = connection});
    pending->save = g_memdup2(&pending, sizeof pending);
    MHD_suspend_connection(connection);
    saves_commit_now(http->hooks.saves, name, epoch, on_saved, pending->save);
    return MHD_YES;
}

static enum MHD_Result begin_file(struct agent_http *http, struct MHD_Connection *connection,
                                  const char *method, void **slot)
{
    if (!knows_instance(http, connection))
        return respond_problem(connection, FAULT_FORBIDDEN, "", "the agent is not registered");
    if (!quota_has_capacity(http->readers, client_name(connection)))
        return respond_overloaded(connection);
    const struct file_receiver_options options = {.loop = http->loop,
                                                  .manager = http->hooks.manager,
                                                  .data_dir = http->hooks.data_dir,
                                                  .data = http,
                                                  .wake = wake};
    struct fault fault;
    struct file_receiver *file = file_receiver_new(options, connection, &fault);
    if (file == NULL) return respond_fault(connection, &fault);
    *slot = pending_open(http, connection, (struct pending){.file = file});
    exec_sessions_count(http->hooks.execs, file_receiver_child(file), 1);
    if (strcmp(method, MHD_HTTP_METHOD_PUT) == 0) return MHD_YES;
    return respond_text(connection, MHD_HTTP_OK, "text/plain", "ok\n");
}

static enum MHD_Result continue_file(const struct pending *pending,
                                     struct MHD_Connection *connection, const char *body,
                                     size_t *body_size)
{
    const struct fault *result = file_receiver_take(pending->file, body, *body_size);
    *body_size = 0;
    if (result == NULL) return MHD_YES;
    if (result->code != FAULT_NONE) return respond_fault(connection, result);
    return respond_text(connection, MHD_HTTP_OK, "text/plain", "ok\n");
}

static enum MHD_Result respond_usage(const struct agent_http *http,
                                     struct MHD_Connection *connection)
{
    const char *name = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "name");
    const char *history = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "history");
    message_autofree Brood__Usage *report =
        usage_report(http->hooks.usage, name, g_strcmp0(history, "1") == 0);
    if (name != NULL && report->n_children > 0)
        wakefulness_describe(http->hooks.manager, report->children[0]);
    g_autofree char *text = json_encode_text(&report->base, NULL);
    return respond_text(connection, MHD_HTTP_OK, "application/json", text);
}

static enum MHD_Result respond_metrics(const struct agent_http *http,
                                       struct MHD_Connection *connection)
{
    const char *value = NULL;
    bool each_worker = MHD_lookup_connection_value_n(connection, MHD_GET_ARGUMENT_KIND, "workers",
                                                     strlen("workers"), &value, NULL) == MHD_YES;
    if (g_strcmp0(value, "0") == 0 || g_strcmp0(value, "false") == 0) each_worker = false;
    g_autofree char *usage = usage_metrics(http->hooks.usage, each_worker);
    g_autoptr(GString) text = g_string_new(usage);
    saves_format_metrics(http->hooks.saves, text);
    return respond_text(connection, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8",
                        text->str);
}

static uint64_t thread_cpu_us(void)
{
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return (uint64_t)time.tv_sec * G_USEC_PER_SEC + (uint64_t)time.tv_nsec / 1000;
}

/* Usage and metrics are rendered on the loop that also delivers calls. */
static enum MHD_Result respond_report(struct agent_http *http, struct MHD_Connection *connection,
                                      bool is_usage)
{
    const char *client = is_usage ? client_name(connection) : connections_address(connection);
    if (!quota_has_capacity(http->report_time, client)) return respond_overloaded(connection);
    uint64_t began_us = thread_cpu_us();
    enum MHD_Result result;
    if (is_usage) result = respond_usage(http, connection);
    else result = respond_metrics(http, connection);
    quota_acquire(http->report_time, client, (unsigned)(thread_cpu_us() - began_us));
    return result;
}

static bool check_sender(const struct agent_http *http, struct MHD_Connection *connection,
                         const char *path, struct fault *fault)
{
    const char *const names[] = {http->address, NULL};
    const char *foreign = NULL;
    if (header(connection, "Origin") != NULL) foreign = "Origin";
    else if (origin_site_is_foreign(header(connection, "Sec-Fetch-Site")))
        foreign = "Sec-Fetch-Site";
    else if (!origin_host_is_known(header(connection, "Host"), NULL, names)) foreign = "Host";
    if (foreign != NULL)
        return fault_set(fault, FAULT_FORBIDDEN, "",
                         "permission denied: the %s header indicates a request from a web page",
                         foreign);
    struct tls_connection *tls = connections_find(connection)->tls;
    if (tls == NULL || strcmp(path, "/livez") == 0 || strcmp(path, ROUTE_PATH) == 0) return true;
    struct tls_identity sender;
    g_autoptr(GError) error = NULL;
    if (!tls_connection_identify(tls, &sender, &error))
        return fault_set(fault, FAULT_UNAUTHORIZED, "", "%s", error->message);
    if (sender.role == TLS_SERVER) return true;
    enum fault_code code = sender.role == TLS_NOBODY ? FAULT_UNAUTHORIZED : FAULT_FORBIDDEN;
    if (strcmp(path, PATH_METRICS) != 0)
        return fault_set(fault, code, "",
                         "requests to an agent require the certificate of a brood server");
    if (sender.role == TLS_CLIENT && strcmp(sender.name, TLS_METRICS_CLIENT) == 0) return true;
    return fault_set(fault, code, "", "agent metrics require the client certificate named '%s'",
                     TLS_METRICS_CLIENT);
}

static enum MHD_Result on_request(void *data, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *body,
                                  size_t *body_size, void **slot)
{
    struct agent_http *http = data;
    struct pending *pending = *slot;
    (void)version;
    if (http->closing && pending == NULL) return MHD_NO; /* it would suspend the connection */
    if (pending != NULL && pending->file != NULL && !http->closing)
        return continue_file(pending, connection, body, body_size);
    if (pending != NULL && pending->log == NULL) return MHD_NO; /* it was ended */
    if (pending != NULL) return continue_logs(pending, connection);
    struct fault fault;
    if (!check_sender(http, connection, path, &fault)) return respond_fault(connection, &fault);
    if (strcmp(path, LINK_PATH) == 0) return begin_link(http, connection, slot);
    if (strcmp(path, ROUTE_PATH) == 0) return admit_proxy(http, connection, slot);
    if (strcmp(path, PATH_FILE) == 0) return begin_file(http, connection, method, slot);
    if (*body_size > 0) {
        *body_size = 0; /* no other route accepts a body */
        return MHD_YES;
    }
    if (strcmp(path, PATH_DATA) == 0) return begin_directories(http, connection, method, slot);
    if (strcmp(path, PATH_SAVE) == 0) return begin_save(http, connection, method, slot);
    bool is_live = strcmp(path, "/livez") == 0, is_usage = strcmp(path, PATH_USAGE) == 0;
    bool is_metrics = strcmp(path, PATH_METRICS) == 0;
    g_autofree char *name = name_in_path(path, "/logs");
    g_autofree char *exec_name = name_in_path(path, "/exec");
    if (!is_live && !is_usage && !is_metrics && name == NULL && exec_name == NULL)
        return respond_problem(connection, FAULT_NOT_FOUND, "", "path not found");
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0)
        return respond_problem(connection, FAULT_NOT_ALLOWED, "",
                               "method not allowed: only GET is supported");
    if (is_live) return respond_text(connection, MHD_HTTP_OK, "text/plain", "ok\n");
    if (is_usage || is_metrics) return respond_report(http, connection, is_usage);
    if (exec_name != NULL) return begin_exec(http, connection, exec_name, slot);
    return begin_logs(http, connection, name, slot);
}

static void on_completed(void *data, struct MHD_Connection *connection, void **slot,
                         enum MHD_RequestTerminationCode why)
{
    struct agent_http *http = data;
    (void)why;
    struct pending *pending = *slot;
    if (pending == NULL) return;
    connections_find(connection)->request = NULL;
    g_hash_table_remove(http->requests, pending);
    if (pending->log != NULL) log_request_close(pending->log);
    else if (pending->link != NULL) server_link_free(pending->link);
    if (pending->reader != NULL) quota_return(http->readers, pending->reader, weight_of(pending));
    if (pending->exec != NULL) exec_session_free(pending->exec);
    if (pending->file != NULL) {
        exec_sessions_count(http->hooks.execs, file_receiver_child(pending->file), -1);
        file_receiver_free(pending->file);
    }
    if (pending->save != NULL) *pending->save = NULL;
    g_free(pending->reader);
    g_free(pending);
    *slot = NULL;
}

static bool on_disconnect(void *data)
{
    const struct pending *pending = data;
    if (pending->log != NULL) log_request_disconnected(pending->log);
    return true; /* a link notices it by itself */
}

static void on_tick(void *data)
{
    struct agent_http *http = data;
    quota_reset(http->report_time);
    g_autoptr(GList) requests = g_hash_table_get_keys(http->requests);
    EACH_LINKED (const struct pending, pending, requests)
        if (pending->log != NULL) log_request_tick(pending->log);
}

/* ---------------------------------------------------------------- opening and closing */

/* For g_free. `address` is host:port. */
static char *with_port(const char *address, unsigned port)
{
    return g_strdup_printf("%.*s:%u", (int)(strrchr(address, ':') - address), address, port);
}

/* If the port is in use, listens on any free port, which the registration reports to the servers.
 * One of the children may be holding the port, and failing to start would cost the node all its
 * children. */
static bool listen_with_fallback(const char *address, int *fd, unsigned *port, GError **error)
{
    g_autoptr(GError) first_error = NULL;
    if (listener_open(address, fd, 1, port, &first_error)) return true;
    g_autofree char *any_port = errno == EADDRINUSE ? with_port(address, 0) : NULL;
    if (any_port != NULL) {
        if (listener_open(any_port, fd, 1, port, NULL)) {
            g_warning("%s; listening on another port", first_error->message);
            return true;
        }
    }
    g_propagate_error(error, g_steal_pointer(&first_error));
    return false;
}

static rlim_t descriptor_limit(void)
{
    struct rlimit limit = {.rlim_cur = RLIM_INFINITY};
    getrlimit(RLIMIT_NOFILE, &limit);
    return limit.rlim_cur;
}

static void free_http(struct agent_http *http)
{
    quota_free(http->readers);
    quota_free(http->report_time);
    g_hash_table_destroy(http->requests);
    g_free(http->address);
    g_free(http);
}

struct agent_http *agent_http_open(uv_loop_t *loop, const char *address, struct tls_watch *tls,
                                   struct logs *logs, const struct agent_http_hooks *hooks,
                                   GError **error)
{
    int fd = -1;
    unsigned port = 0;
    if (!listen_with_fallback(address, &fd, &port, error)) return NULL;
    struct agent_http *http = g_new0(struct agent_http, 1);
    http->loop = loop;
    http->logs = logs;
    http->hooks = *hooks;
    http->links = (struct server_links){.loop = loop,
                                        .manager = hooks->manager,
                                        .channels = hooks->channels,
                                        .states = hooks->states,
                                        .eviction = hooks->eviction,
                                        .idle = hooks->idle,
                                        .data = http,
                                        .wake = wake};
    http->address = with_port(address, port);
    http->requests = g_hash_table_new(NULL, NULL);
    /* A reader also has a file open, and the children need descriptors too. */
    rlim_t descriptors = descriptor_limit();
    http->readers = quota_new((unsigned)MIN(descriptors / 6, READERS_MAX));
    http->report_time = quota_new(REPORT_US_PER_TICK);
    struct http_driver_options options = {
        .listen_fd = fd,
        .tls = tls,
        .own_key = true,
        .connections_max = (unsigned)MIN(descriptors / 2, CONNECTIONS_MAX),
        .connection_bytes = CONNECTION_BYTES,
        .tick_ms = TICK_MS,
        .data = http,
        .on_request = on_request,
        .on_completed = on_completed,
        .on_disconnect = on_disconnect,
        .on_tick = on_tick,
    };
    http->driver = http_driver_open(loop, &options, error);
    if (http->driver != NULL) return http;
    free_http(http);
    return NULL;
}

const char *agent_http_key(const struct agent_http *http)
{
    return http_driver_key(http->driver);
}

const char *agent_http_address(const struct agent_http *http)
{
    return http->address;
}

bool agent_http_drain(struct agent_http *http, bool refuse)
{
    bool is_busy = channels_are_busy(http->hooks.channels) || states_are_busy(http->hooks.states);
    http->links.refusing = refuse || !is_busy;
    if (http->links.refusing) channels_hold(http->hooks.channels);
    return !is_busy;
}

void agent_http_close(struct agent_http *http)
{
    if (http == NULL) return;
    http->closing = true;
    g_autoptr(GList) requests = g_hash_table_get_keys(http->requests);
    for (GList *link = requests; link != NULL; link = link->next) {
        const struct pending *pending = link->data; /* a suspended one cannot be closed */
        if (pending->log != NULL) log_request_end(pending->log);
        else if (pending->link != NULL) server_link_end(pending->link);
        else if (pending->exec != NULL) exec_session_end(pending->exec);
        else if (pending->file != NULL) file_receiver_end(pending->file);
        else if (pending->suspended != NULL) MHD_resume_connection(pending->suspended);
    }
    http_driver_close(http->driver);
    free_http(http);
}
