#include "agent/status/status_socket.h"
#include "lib/base/error.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/handles.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define CONNECTIONS_MAX 8 /* clients that do not read; a further one displaces the oldest */

struct status_socket {
    uv_pipe_t listener;
    GQueue connections;
    status_socket_describe *describe;
    void *data;
};

struct connection {
    uv_pipe_t pipe;
    uv_write_t write;
    struct status_socket *owner; /* NULL once it is being closed */
    char *text;
};

/* An address has at most 107 bytes, so it names the directory by a descriptor. */
static struct sockaddr_un address_in(int directory, const char *name)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    g_snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%s", directory, name);
    return address;
}

static void *fail(GError **error, const char *action, const char *data_dir, const char *name)
{
    error_set(error, error_code_from_errno(errno), "cannot %s %s/%s: %s", action, data_dir, name,
              g_strerror(errno));
    return NULL;
}

/* ---------------------------------------------------------------- the agent */

static void on_connection_closed(uv_handle_t *pipe)
{
    struct connection *connection = pipe->data;
    g_free(connection->text);
    g_free(connection);
}

static void connection_close(struct connection *connection)
{
    if (connection->owner == NULL) return;
    g_queue_remove(&connection->owner->connections, connection);
    connection->owner = NULL;
    uv_close((uv_handle_t *)&connection->pipe, on_connection_closed);
}

static void on_written(uv_write_t *write, int status)
{
    (void)status;
    connection_close(write->handle->data);
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct status_socket *self = listener->data;
    if (status < 0) return;
    if (self->connections.length == CONNECTIONS_MAX)
        connection_close(g_queue_peek_head(&self->connections));
    struct connection *connection = g_new0(struct connection, 1);
    uv_stream_t *stream = (uv_stream_t *)&connection->pipe;
    uv_pipe_init(listener->loop, &connection->pipe, false);
    connection->pipe.data = connection;
    connection->owner = self;
    connection->text = self->describe(self->data);
    g_queue_push_tail(&self->connections, connection);
    uv_buf_t buffer = uv_buf_init(connection->text, (unsigned)strlen(connection->text));
    int result = uv_accept(listener, stream);
    if (result == 0) result = uv_write(&connection->write, stream, &buffer, 1, on_written);
    if (result != 0) connection_close(connection);
}

struct status_socket *status_socket_open(uv_loop_t *loop, const char *data_dir,
                                         status_socket_describe *describe, void *data,
                                         GError **error)
{
    autoclose int directory = open(data_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return fail(error, "create", data_dir, STATUS_SOCKET_NAME);
    autoclose int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_un address = address_in(directory, STATUS_SOCKET_NAME);
    if (fd < 0) return fail(error, "create", data_dir, STATUS_SOCKET_NAME);
    if (unlinkat(directory, STATUS_SOCKET_NAME, 0) != 0 && errno != ENOENT)
        return fail(error, "replace", data_dir, STATUS_SOCKET_NAME);
    if (bind(fd, (struct sockaddr *)&address, sizeof address) != 0)
        return fail(error, "bind", data_dir, STATUS_SOCKET_NAME);
    /* Nobody can connect before it listens, and by then the file has its mode. */
    if (fchmodat(directory, STATUS_SOCKET_NAME, 0600, 0) != 0)
        return fail(error, "set the mode of", data_dir, STATUS_SOCKET_NAME);

    struct status_socket *self = g_new0(struct status_socket, 1);
    self->describe = describe;
    self->data = data;
    uv_pipe_init(loop, &self->listener, false);
    self->listener.data = self;
    int status = uv_pipe_open(&self->listener, fd);
    if (status == 0) {
        fd = -1; /* NOLINT(clang-analyzer-deadcode.DeadStores): its cleanup reads it */
        status = uv_listen((uv_stream_t *)&self->listener, CONNECTIONS_MAX, on_connection);
    }
    if (status == 0) return self;
    status_socket_close(self);
    errno = -status;
    return fail(error, "listen on", data_dir, STATUS_SOCKET_NAME);
}

void status_socket_close(struct status_socket *self)
{
    if (self == NULL) return;
    while (self->connections.length > 0)
        connection_close(g_queue_peek_head(&self->connections));
    HANDLES_CLOSE(g_free, self, &self->listener);
}

/* ---------------------------------------------------------------- the client */

char *status_socket_read(const char *data_dir, const char *name, unsigned timeout_ms,
                         GError **error)
{
    const struct timeval timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000};
    autoclose int directory = open(data_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return fail(error, "connect to", data_dir, name);
    autoclose int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_un address = address_in(directory, name);
    if (fd < 0) return fail(error, "create a socket for", data_dir, name);
    if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0)
        return fail(error, "set the send timeout for", data_dir, name);
    if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) != 0)
        return fail(error, "set the receive timeout for", data_dir, name);
    if (connect(fd, (struct sockaddr *)&address, sizeof address) != 0)
        return fail(error, "connect to", data_dir, name);

    g_autoptr(GString) text = g_string_new(NULL);
    char buffer[4096];
    for (ssize_t size; (size = read(fd, buffer, sizeof buffer)) != 0;) {
        if (size > 0) g_string_append_len(text, buffer, size);
        else if (errno == EAGAIN) errno = ETIMEDOUT;
        if (size < 0 && errno != EINTR) return fail(error, "read from", data_dir, name);
    }
    return g_string_free(g_steal_pointer(&text), FALSE);
}
