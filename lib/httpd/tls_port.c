#include "lib/httpd/tls_port.h"
#include "lib/base/error.h"
#include "lib/httpd/problem.h"
#include "lib/model/json/json.h"
#include "lib/tls/issue.h"
#include <errno.h>
#include <gnutls/abstract.h>
#include <netinet/tcp.h>
#include <string.h>
#include <time.h>

#define HANDSHAKE_MS 10000
#define HANDSHAKE_BYTES_MAX (32 * 1024)
#define READ_AHEAD_BYTES 1024 /* most requests fit */
#define HELD_BYTES_MAX 512    /* the encrypted head of a usual response fits */

struct tls_port {
    uv_loop_t *loop;
    struct tls_watch *watch;
    gnutls_certificate_credentials_t own_key; /* NULL: the watch's is presented */
    void (*wake)(void *data);
    void *data;
    GQueue parked;
    bool stopped;
};

enum phase {
    PHASE_NEW,
    PHASE_HANDSHAKE,
    PHASE_ESTABLISHED,
    PHASE_PLAIN, /* it has been refused; what it sends is dropped until it closes */
    PHASE_TIMED_OUT,
};

struct tls_connection {
    struct tls_port *port;
    struct MHD_Connection *handle;
    gnutls_session_t session;
    int fd;
    enum phase phase;
    struct tls_credentials *credentials; /* the session borrows from them */
    struct tls_credentials *verified_by; /* NULL: `identity` is unknown, or only a claim */
    struct tls_identity identity;

    uv_timer_t deadline; /* of the handshake */
    uv_poll_t poll;      /* while it is parked */
    GList link;          /* in port->parked, while its data is set */
    unsigned handles;

    size_t from, to; /* the part of `ahead` that GnuTLS has not read */
    char ahead[READ_AHEAD_BYTES];

    bool holds_next; /* the next record is the head of a response */
    size_t held_size;
    char held[HELD_BYTES_MAX]; /* GnuTLS regards these as sent */
};

/* ---- waiting for the rest of a handshake
 *
 * With epoll, libmicrohttpd treats a socket as readable until its handshake is over, and would poll
 * it for a whole round trip. So the connection is suspended, and the loop watches the socket. */

static void unpark(struct tls_connection *connection)
{
    struct tls_port *port = connection->port;
    if (g_steal_pointer(&connection->link.data) == NULL) return;
    g_queue_unlink(&port->parked, &connection->link);
    uv_poll_stop(&connection->poll);
    MHD_resume_connection(connection->handle);
    port->wake(port->data);
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)status, (void)events; /* an error shows in the next read */
    unpark(poll->data);
}

static void on_deadline(uv_timer_t *timer)
{
    struct tls_connection *connection = timer->data;
    connection->phase = PHASE_TIMED_OUT;
    shutdown(connection->fd, SHUT_RDWR); /* wakes whoever watches it */
}

static ssize_t park(struct tls_connection *connection)
{
    if (connection->port->stopped) return 0;
    connection->link.data = connection;
    g_queue_push_tail_link(&connection->port->parked, &connection->link);
    MHD_suspend_connection(connection->handle);
    uv_poll_start(&connection->poll, UV_READABLE, on_readable);
    errno = EAGAIN;
    return -1;
}

/* The client's Finished is the last message that a server reads, in every kind of handshake. */
static int on_finished(gnutls_session_t session, unsigned type, unsigned when, unsigned incoming,
                       const gnutls_datum_t *message)
{
    struct tls_connection *connection = gnutls_transport_get_ptr(session);
    (void)type, (void)when, (void)message;
    if (!incoming) return 0;
    connection->phase = PHASE_ESTABLISHED;
    uv_timer_stop(&connection->deadline);
    return 0;
}

/* ---- reading */

static void refuse_plain_http(struct tls_connection *connection)
{
    struct fault fault;
    fault_set(&fault, FAULT_INVALID, "",
              "this port requires TLS: use https:// and the cluster's CA certificate");
    Brood__Problem problem = problem_from_fault(&fault);
    size_t size = 0;
    g_autofree char *body = json_encode_text(&problem.base, &size);
    /* X-Brood-Index lets a client distinguish this from a proxy's error page. */
    g_autofree char *response =
        g_strdup_printf("HTTP/1.1 400 Bad Request\r\nConnection: close\r\nX-Brood-Index: 0\r\n"
                        "Content-Type: " PROBLEM_CONTENT_TYPE "\r\nContent-Length: %zu\r\n\r\n%s\n",
                        size + 1, body);
    send(connection->fd, response, strlen(response), MSG_NOSIGNAL); /* a new socket has room */
    shutdown(connection->fd, SHUT_WR); /* a close with unread bytes would reset the connection */
    connection->phase = PHASE_PLAIN;
}

/* As recv. */
static ssize_t receive(struct tls_connection *connection, char *bytes, size_t size)
{
    if (connection->link.data != NULL) {
        errno = EAGAIN;
        return -1;
    }
    if (connection->phase == PHASE_TIMED_OUT) return 0;
    ssize_t got = recv(connection->fd, bytes, size, 0);
    if (connection->phase == PHASE_ESTABLISHED) return got;
    if (got < 0 && errno == EAGAIN) return park(connection);
    if (got <= 0) return got;
    if (connection->phase == PHASE_NEW) {
        if (g_ascii_isupper(bytes[0])) refuse_plain_http(connection); /* a method */
        else connection->phase = PHASE_HANDSHAKE;
    }
    if (connection->phase == PHASE_PLAIN) return park(connection);
    return got;
}

/* GnuTLS reads a record's header and body separately. Reading ahead avoids a system call. */
static ssize_t pull(gnutls_transport_ptr_t data, void *bytes, size_t size)
{
    struct tls_connection *connection = data;
    if (connection->from == connection->to) {
        if (size >= sizeof connection->ahead) return receive(connection, bytes, size);
        ssize_t got = receive(connection, connection->ahead, sizeof connection->ahead);
        if (got <= 0) return got;
        connection->from = 0;
        connection->to = (size_t)got;
    }
    size = MIN(size, connection->to - connection->from);
    memcpy(bytes, connection->ahead + connection->from, size);
    connection->from += size;
    return (ssize_t)size;
}

/* ---- writing */

static ssize_t send_parts(struct tls_connection *connection, const struct iovec *parts,
                          size_t count)
{
    const struct msghdr message = {.msg_iov = (struct iovec *)parts, .msg_iovlen = count};
    return sendmsg(connection->fd, &message, MSG_NOSIGNAL);
}

/* As writev. */
static ssize_t push(gnutls_transport_ptr_t data, const giovec_t *parts, int count)
{
    struct tls_connection *connection = data;
    bool holds = connection->holds_next && count == 1 && parts[0].iov_len <= HELD_BYTES_MAX;
    connection->holds_next = false;
    if (holds) {
        connection->held_size = parts[0].iov_len;
        memcpy(connection->held, parts[0].iov_base, connection->held_size);
        return (ssize_t)connection->held_size;
    }
    while (connection->held_size > 0) {
        const struct iovec both[] = {{connection->held, connection->held_size}, parts[0]};
        ssize_t sent = send_parts(connection, both, G_N_ELEMENTS(both));
        if (sent < 0) return sent;
        size_t of_held = MIN((size_t)sent, connection->held_size);
        connection->held_size -= of_held;
        memmove(connection->held, connection->held + of_held, connection->held_size);
        if ((size_t)sent > of_held) return sent - (ssize_t)of_held;
    }
    return send_parts(connection, parts, (size_t)count);
}

void tls_connection_begin_response(struct tls_connection *connection)
{
    if (connection != NULL) connection->holds_next = true;
}

void tls_connection_end_response(struct tls_connection *connection)
{
    if (connection == NULL) return;
    connection->holds_next = false;
    if (connection->held_size == 0) return;
    /* No second record has followed after all. */
    ssize_t sent = send(connection->fd, connection->held, connection->held_size, MSG_NOSIGNAL);
    if (sent != (ssize_t)connection->held_size) shutdown(connection->fd, SHUT_RDWR);
    connection->held_size = 0;
}

/* ---- connections */

static void prepare_session(struct tls_connection *connection)
{
    gnutls_session_t session = connection->session;
    const struct tls_credentials *credentials = connection->credentials;
    gnutls_certificate_credentials_t key = connection->port->own_key ?: credentials->loaded;
    int code = gnutls_priority_set(session, credentials->priority);
    if (code >= 0) code = gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, key);
    if (code >= 0) code = gnutls_session_ticket_enable_server(session, &credentials->ticket_key);
    if (code < 0) g_error("cannot set up a TLS session: %s", gnutls_strerror(code));
    gnutls_certificate_server_set_request(session, GNUTLS_CERT_REQUEST);
    gnutls_handshake_set_max_packet_length(session, HANDSHAKE_BYTES_MAX);
    gnutls_handshake_set_timeout(session, 0);
    gnutls_handshake_set_hook_function(session, GNUTLS_HANDSHAKE_FINISHED, GNUTLS_HOOK_POST,
                                       on_finished);
    gnutls_transport_set_ptr(session, connection);
    gnutls_transport_set_vec_push_function(session, push);
    gnutls_transport_set_pull_function(session, pull);
}

struct tls_connection *tls_connection_open(struct tls_port *port, struct MHD_Connection *handle)
{
    if (port == NULL) return NULL;
    struct tls_connection *connection = g_new0(struct tls_connection, 1);
    connection->port = port;
    connection->handle = handle;
    connection->fd = MHD_get_connection_info(handle, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    connection->session =
        MHD_get_connection_info(handle, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
    connection->credentials = tls_watch_current(port->watch);
    prepare_session(connection);
    /* A handshake has several small writes in a row, which must not wait for a delayed ACK. */
    setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    uv_timer_init(port->loop, &connection->deadline);
    connection->deadline.data = connection;
    connection->handles = 1;
    if (uv_poll_init_socket(port->loop, &connection->poll, connection->fd) != 0) {
        on_deadline(&connection->deadline); /* the kernel grants no more watches: drop it */
        return connection;
    }
    connection->poll.data = connection;
    connection->handles = 2;
    uv_timer_start(&connection->deadline, on_deadline, HANDSHAKE_MS, 0);
    return connection;
}

static void on_closed(uv_handle_t *handle)
{
    struct tls_connection *connection = handle->data;
    if (--connection->handles > 0) return;
    tls_credentials_unref(connection->credentials);
    tls_credentials_unref(connection->verified_by);
    g_free(connection);
}

void tls_connection_close(struct tls_connection *connection)
{
    if (connection == NULL) return;
    g_assert(connection->link.data == NULL); /* a suspended one is never closed */
    if (connection->poll.data != NULL) uv_close((uv_handle_t *)&connection->poll, on_closed);
    uv_close((uv_handle_t *)&connection->deadline, on_closed);
}

static bool verify(const struct tls_credentials *by, const gnutls_datum_t *sent, unsigned count,
                   struct tls_identity *identity, GError **error)
{
    gnutls_x509_crt_t chain[TLS_CHAIN_MAX] = {NULL};
    *identity = (struct tls_identity){.role = TLS_NOBODY};
    if (count > TLS_CHAIN_MAX)
        return error_set(error, ERROR_FAILED, "has sent more than %d certificates", TLS_CHAIN_MAX);
    bool good = true;
    for (unsigned i = 0; good && i < count; i++) {
        good = gnutls_x509_crt_init(&chain[i]) == 0;
        if (good) good = gnutls_x509_crt_import(chain[i], &sent[i], GNUTLS_X509_FMT_DER) == 0;
    }
    if (good) {
        good = tls_verify_chain(by->loaded, chain, count, identity, error);
        if (!good) *identity = tls_claimed_identity(by->loaded, chain, count);
    } else {
        error_set(error, ERROR_FAILED, "has a certificate that cannot be read");
    }
    for (unsigned i = 0; i < count; i++)
        g_clear_pointer(&chain[i], gnutls_x509_crt_deinit);
    return good;
}

bool tls_connection_identify(struct tls_connection *connection, struct tls_identity *identity,
                             GError **error)
{
    unsigned count = 0;
    const gnutls_datum_t *sent = gnutls_certificate_get_peers(connection->session, &count);
    if (sent == NULL || count == 0) {
        *identity = (struct tls_identity){.role = TLS_NOBODY};
        return true;
    }
    g_autoptr(tls_credentials) current = tls_watch_current(connection->port->watch);
    if (connection->verified_by != current || time(NULL) > connection->identity.expires_s) {
        g_clear_pointer(&connection->verified_by, tls_credentials_unref);
        if (!verify(current, sent, count, &connection->identity, error)) {
            g_prefix_error(error, "the client ");
            return false;
        }
        connection->verified_by = g_steal_pointer(&current);
    }
    *identity = connection->identity;
    return true;
}

struct tls_identity tls_connection_claim(const struct tls_connection *connection)
{
    return connection->identity;
}

const char *const *tls_connection_own_names(const struct tls_connection *connection)
{
    return (const char *const *)connection->credentials->names;
}

/* ---- the port */

/* libmicrohttpd does not start without a source of certificates. No session uses this one. */
static int no_certificate(gnutls_session_t session, const gnutls_datum_t *authorities,
                          int authority_count, const gnutls_pk_algorithm_t *algorithms,
                          int algorithm_count, gnutls_pcert_st **chain, unsigned *count,
                          gnutls_privkey_t *key)
{
    (void)session, (void)authorities, (void)authority_count, (void)algorithms;
    (void)algorithm_count, (void)chain, (void)count, (void)key;
    return -1;
}

unsigned tls_port_flags(const struct tls_port *port)
{
    return port != NULL ? MHD_USE_TLS : 0;
}

const struct MHD_OptionItem *tls_port_options(const struct tls_port *port)
{
    static const struct MHD_OptionItem options[] = {
        {MHD_OPTION_HTTPS_CERT_CALLBACK, 0, no_certificate}, {MHD_OPTION_END, 0, NULL}};
    return port != NULL ? &options[0] : &options[1];
}

struct tls_port *tls_port_new(uv_loop_t *loop, struct tls_watch *watch, void (*wake)(void *data),
                              void *data)
{
    struct tls_port port = {.loop = loop, .watch = watch, .wake = wake, .data = data};
    return watch != NULL ? g_memdup2(&port, sizeof port) : NULL;
}

char *tls_port_use_own_key(struct tls_port *port, GError **error)
{
    g_auto(tls_pair) pair = {0};
    g_autofree char *digest = tls_issue_anonymous(&pair, error);
    if (digest == NULL) return NULL;
    int code = gnutls_certificate_allocate_credentials(&port->own_key);
    if (code >= 0)
        code = gnutls_certificate_set_x509_key(port->own_key, &pair.certificate, 1, pair.key);
    if (code >= 0) return g_steal_pointer(&digest);
    error_set(error, ERROR_FAILED, "cannot create a key for the HTTP port: %s",
              gnutls_strerror(code));
    return NULL;
}

void tls_port_stop(struct tls_port *port)
{
    if (port == NULL) return;
    port->stopped = true;
    while (!g_queue_is_empty(&port->parked))
        unpark(g_queue_peek_head(&port->parked));
}

void tls_port_free(struct tls_port *port)
{
    if (port != NULL && port->own_key != NULL) gnutls_certificate_free_credentials(port->own_key);
    g_free(port);
}
