#include "tests/unit/lib/client/http_peer.h"
#include <check.h>
#include <glib.h>
#include <microhttpd.h>
#include <netinet/in.h>
#include <string.h>

static struct MHD_Daemon *server;
static bool vanished;
static unsigned late_requests;

struct upload {
    GString *body;
};

static ssize_t read_long_body(void *data, uint64_t position, char *buffer, size_t size_max)
{
    (void)data;
    if (position >= HTTP_PEER_LONG_BODY) return MHD_CONTENT_READER_END_OF_STREAM;
    size_t size = MIN(size_max, HTTP_PEER_LONG_BODY - (size_t)position);
    for (size_t i = 0; i < size; i++)
        buffer[i] = (char)('a' + (position + i) % 26);
    return (ssize_t)size;
}

static enum MHD_Result respond(struct MHD_Connection *connection, unsigned status, const char *text)
{
    struct MHD_Response *response =
        MHD_create_response_from_buffer(strlen(text), (void *)text, MHD_RESPMEM_MUST_COPY);
    MHD_add_response_header(response, "X-Brood-Index", "17");
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

/* `data` is the text that comes before the connection is lost. */
static ssize_t read_cut_body(void *data, uint64_t position, char *buffer, size_t size_max)
{
    const char *text = data;
    if (position >= strlen(text)) return MHD_CONTENT_READER_END_WITH_ERROR;
    size_t size = MIN(size_max, strlen(text) - (size_t)position);
    memcpy(buffer, text + position, size);
    return (ssize_t)size;
}

static enum MHD_Result respond_and_cut(struct MHD_Connection *connection, const char *text)
{
    struct MHD_Response *response = MHD_create_response_from_callback(
        MHD_SIZE_UNKNOWN, 4096, read_cut_body, (void *)text, NULL);
    MHD_add_response_header(response, "X-Brood-Index", "17");
    enum MHD_Result result = MHD_queue_response(connection, MHD_HTTP_OK, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result respond_stale(struct MHD_Connection *connection)
{
    static const char text[] = "{\"name\":\"web\",\"added_later\":1}";
    struct MHD_Response *response =
        MHD_create_response_from_buffer(strlen(text), (void *)text, MHD_RESPMEM_PERSISTENT);
    MHD_add_response_header(response, "x-brood-leader", " ");
    MHD_add_response_header(response, "X-Brood-Last-Contact-Ms", "2500");
    enum MHD_Result result = MHD_queue_response(connection, MHD_HTTP_OK, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result respond_as_proxy(struct MHD_Connection *connection, unsigned status)
{
    static const char text[] = "{\"status\":\"ok\"}";
    struct MHD_Response *response =
        MHD_create_response_from_buffer(strlen(text), (void *)text, MHD_RESPMEM_PERSISTENT);
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

/* A server that has not heard of it, then an agent that has not begun it, then one that is lost. */
static enum MHD_Result respond_late_output(struct MHD_Connection *connection)
{
    const char *from = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "from");
    late_requests += 1;
    if (late_requests == 1) return respond(connection, 404, "{\"code\":\"not_found\"}");
    if (late_requests == 2) return respond(connection, 200, "");
    if (late_requests == 3) return respond_and_cut(connection, "5.1 old\n5.2 at\n5.2 la");
    return respond(connection, 200, g_strcmp0(from, "5.2") == 0 ? "5.2 at\n5.2 last\n" : "5.9 ?\n");
}

static enum MHD_Result handle_request(struct MHD_Connection *connection, const char *url,
                                      const char *method, struct upload *upload)
{
    if (strcmp(url, "/long") == 0) {
        struct MHD_Response *response =
            MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, 4096, read_long_body, NULL, NULL);
        MHD_add_response_header(response, "X-Brood-Index", "17");
        enum MHD_Result result = MHD_queue_response(connection, MHD_HTTP_OK, response);
        MHD_destroy_response(response);
        return result;
    }
    if (g_str_has_prefix(url, "/proxy/"))
        return respond_as_proxy(connection,
                                (unsigned)g_ascii_strtoull(url + strlen("/proxy/"), NULL, 10));
    if (strcmp(url, "/cut") == 0) return respond_and_cut(connection, "");
    if (strcmp(url, "/vanishing") == 0 && !vanished) {
        vanished = true;
        return respond(connection, 504, "{\"code\":\"unknown_outcome\"}");
    }
    if (strcmp(url, "/vanishing") == 0 || strcmp(url, "/missing") == 0)
        return respond(connection, 404, "no such thing");
    if (strcmp(url, "/leaderless") == 0)
        return respond(connection, 503, "{\"code\":\"no_leader\",\"detail\":\"none is known\"}");
    if (strcmp(url, "/busy") == 0)
        return respond(connection, 409,
                       "{\"code\":\"conflict\",\"title\":\"Busy\",\"detail\":\"\","
                       "\"field\":\"/name\",\"retryable\":true}");
    if (strcmp(url, "/stale") == 0) return respond_stale(connection);
    if (strcmp(url, "/v1/resolve") == 0)
        return respond(connection, 200, "{\"kind\":\"child\",\"name\":\"mute\"}");
    if (strcmp(url, "/v1/children/mute/logs") == 0)
        return respond(connection, 503, "{\"code\":\"unavailable\",\"detail\":\"no agent\"}");
    if (strcmp(url, "/v1/children/late/logs") == 0) return respond_late_output(connection);
    if (strcmp(url, "/v1/children/late") == 0)
        return respond(connection, 200,
                       late_requests < 4
                           ? "{\"name\":\"late\",\"spec\":{},\"node\":\"n1\",\"epoch\":5}"
                           : "{\"name\":\"late\",\"spec\":{},\"epoch\":5}");
    if (strcmp(url, "/v1/outcome") == 0)
        return respond(connection, 200,
                       "{\"outcome\":\"succeeded\",\"detail\":\"\",\"epoch\":5,"
                       "\"on_timeout\":\"timed_out\",\"bounded\":false}");
    const char *type = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, "Content-Type");
    g_autofree char *echo =
        g_strdup_printf("%s %s [%s] %s", method, url, type == NULL ? "" : type, upload->body->str);
    return respond(connection, 200, echo);
}

static enum MHD_Result on_access(void *data, struct MHD_Connection *connection, const char *url,
                                 const char *method, const char *version, const char *bytes,
                                 size_t *size, void **state)
{
    (void)data, (void)version;
    struct upload *upload = *state;
    if (upload == NULL) {
        upload = g_new0(struct upload, 1);
        upload->body = g_string_new(NULL);
        *state = upload;
        return MHD_YES;
    }
    if (*size > 0) {
        g_string_append_len(upload->body, bytes, (gssize)*size);
        *size = 0;
        return MHD_YES;
    }
    return handle_request(connection, url, method, upload);
}

static void on_completed(void *data, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode code)
{
    (void)data, (void)connection, (void)code;
    struct upload *upload = *state;
    if (upload == NULL) return;
    g_string_free(upload->body, TRUE);
    g_free(upload);
}

void http_peer_open(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    server = MHD_start_daemon(MHD_USE_INTERNAL_POLLING_THREAD, 0, NULL, NULL, on_access, NULL,
                              MHD_OPTION_SOCK_ADDR, &address, MHD_OPTION_NOTIFY_COMPLETED,
                              on_completed, NULL, MHD_OPTION_END);
    ck_assert_ptr_nonnull(server);
    vanished = false;
    late_requests = 0;
}

void http_peer_close(void)
{
    MHD_stop_daemon(server);
}

unsigned http_peer_port(void)
{
    return MHD_get_daemon_info(server, MHD_DAEMON_INFO_BIND_PORT)->port;
}
