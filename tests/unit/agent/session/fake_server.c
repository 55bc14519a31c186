#include "tests/unit/agent/session/fake_server.h"
#include <check.h>
#include <microhttpd.h>
#include <string.h>

struct fake_server {
    struct MHD_Daemon *daemon;
    fake_handler handler;
    void *data;
    char address[32];
    GMutex mutex;
};

static enum MHD_Result on_request(void *data, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *part,
                                  size_t *part_size, void **slot)
{
    struct fake_server *server = data;
    GString *body = *slot;
    (void)version;
    if (body == NULL) {
        *slot = g_string_new(NULL);
        return MHD_YES;
    }
    if (*part_size > 0) {
        g_string_append_len(body, part, (gssize)*part_size);
        *part_size = 0;
        return MHD_YES;
    }
    g_mutex_lock(&server->mutex);
    struct fake_response handled = server->handler(method, path, body->str, server->data);
    g_mutex_unlock(&server->mutex);
    struct MHD_Response *response =
        MHD_create_response_from_buffer(strlen(handled.text), handled.text, MHD_RESPMEM_MUST_COPY);
    enum MHD_Result result = MHD_queue_response(connection, handled.status, response);
    MHD_destroy_response(response);
    g_free(handled.text);
    return result;
}

static void on_completed(void *data, struct MHD_Connection *connection, void **slot,
                         enum MHD_RequestTerminationCode why)
{
    (void)data;
    (void)connection;
    (void)why;
    if (*slot != NULL) g_string_free(*slot, TRUE);
    *slot = NULL;
}

struct fake_server *fake_server_open(fake_handler handler, void *data)
{
    struct fake_server *server = g_new0(struct fake_server, 1);
    server->handler = handler;
    server->data = data;
    g_mutex_init(&server->mutex);
    server->daemon = MHD_start_daemon(
        MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_THREAD_PER_CONNECTION, 0, NULL, NULL, on_request,
        server, MHD_OPTION_NOTIFY_COMPLETED, on_completed, server, MHD_OPTION_END);
    ck_assert_ptr_nonnull(server->daemon);
    const union MHD_DaemonInfo *info =
        MHD_get_daemon_info(server->daemon, MHD_DAEMON_INFO_BIND_PORT);
    g_snprintf(server->address, sizeof server->address, "127.0.0.1:%u", info->port);
    return server;
}

void fake_server_close(struct fake_server *server)
{
    MHD_stop_daemon(server->daemon);
    g_mutex_clear(&server->mutex);
    g_free(server);
}

const char *fake_server_address(const struct fake_server *server)
{
    return server->address;
}
