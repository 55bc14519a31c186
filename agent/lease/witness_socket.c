#include "agent/lease/witness_socket.h"
#include "lib/base/address.h"
#include "lib/base/error.h"
#include "lib/base/handles.h"
#include "lib/base/message.h"
#include <errno.h>
#include <netdb.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#define PACKETS_PER_TURN 32     /* so that renewals are not delayed */
#define RECEIVE_BYTES (1 << 21) /* room for a request from every node of a large cluster */

struct endpoint {
    struct sockaddr_storage address;
    socklen_t size;
};

struct witness_socket {
    int fd;
    sa_family_t family;
    uint16_t port;
    struct witness_keys keys;
    char *secret; /* keys.secret in base64 */
    Brood__Witness *identity;
    struct witness_socket_hooks hooks;
    uv_poll_t poll; /* `data` is NULL until it is started */
};

/* Returns 0, or a code for gai_strerror. */
static int resolve(const char *host, const char *port, int family, int flags,
                   struct endpoint *endpoint)
{
    struct addrinfo hints = {
        .ai_family = family, .ai_socktype = SOCK_DGRAM, .ai_flags = flags | AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    int code = getaddrinfo(host, port, &hints, &found);
    if (code != 0) return code;
    endpoint->size = found->ai_addrlen;
    memcpy(&endpoint->address, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
    return 0;
}

static in_port_t *port_of(struct endpoint *endpoint)
{
    return endpoint->address.ss_family == AF_INET6
               ? &((struct sockaddr_in6 *)&endpoint->address)->sin6_port
               : &((struct sockaddr_in *)&endpoint->address)->sin_port;
}

/* ---------------------------------------------------------------- opening and closing */

static bool make_keys(struct witness_socket *self, const Brood__LeaseNote *note, GError **error)
{
    uint8_t *secret = self->keys.secret;
    if ((note == NULL || !witness_key_decode(note->witness_secret, secret)) &&
        getrandom(secret, WITNESS_KEY_BYTES, 0) != WITNESS_KEY_BYTES)
        return error_set(error, ERROR_FAILED, "cannot generate a key: %s", g_strerror(errno));
    witness_keys_complete(&self->keys);
    self->secret = g_base64_encode(secret, WITNESS_KEY_BYTES);
    self->identity->key = g_base64_encode(self->keys.public, WITNESS_KEY_BYTES);
    return true;
}

/* Stores the port that it got in `endpoint`. */
static bool bind_socket(struct witness_socket *self, struct endpoint *endpoint, GError **error)
{
    struct sockaddr *address = (struct sockaddr *)&endpoint->address;
    self->family = address->sa_family;
    self->fd = socket(self->family, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (self->fd < 0)
        return error_set(error, ERROR_FAILED, "cannot create a UDP socket: %s", g_strerror(errno));
    setsockopt(self->fd, SOL_SOCKET, SO_RCVBUF, &(int){RECEIVE_BYTES}, sizeof(int));
    bool bound = bind(self->fd, address, endpoint->size) == 0;
    if (!bound && errno == EADDRINUSE) {
        g_warning("UDP port %u is in use; using another port for witness traffic",
                  ntohs(*port_of(endpoint)));
        *port_of(endpoint) = 0;
        bound = bind(self->fd, address, endpoint->size) == 0;
    }
    if (!bound || getsockname(self->fd, address, &endpoint->size) != 0)
        return error_set(error, ERROR_FAILED, "cannot bind a UDP socket: %s", g_strerror(errno));
    self->port = ntohs(*port_of(endpoint));
    return true;
}

/* Numeric, because the name service may be part of the outage. NULL if there is none. */
static char *public_address(const struct witness_socket *self, struct endpoint endpoint,
                            const char *advertise)
{
    char host[NI_MAXHOST];
    if (advertise != NULL) {
        g_autofree char *bare = g_strstrip(g_strdelimit(g_strdup(advertise), "[]", ' '));
        int family = self->family == AF_INET ? AF_INET : AF_UNSPEC;
        if (resolve(bare, "0", family, 0, &endpoint) != 0) return NULL;
    }
    if (getnameinfo((struct sockaddr *)&endpoint.address, endpoint.size, host, sizeof host, NULL, 0,
                    NI_NUMERICHOST) != 0)
        return NULL;
    return g_strdup_printf(strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, self->port);
}

/* The address under which the parameters know this node as a witness, or NULL. It spares an agent
 * that is restarted during an outage from waiting for the name service. */
static const char *known_address(const struct witness_socket *self, const Brood__LeaseNote *note)
{
    if (note == NULL || note->parameters == NULL || note->witness_port != self->port) return NULL;
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(note->parameters, slot);
        if (witness != NULL && g_str_equal(witness->key, self->identity->key))
            return witness->address;
    }
    return NULL;
}

static bool listen_on(struct witness_socket *self, const char *listen, const char *advertise,
                      const Brood__LeaseNote *note, GError **error)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    struct endpoint endpoint;
    if (!address_split(listen, host, port))
        return error_set(error, ERROR_INVALID, "invalid address '%s': expected host:port", listen);
    int code = resolve(host, port, AF_UNSPEC, AI_PASSIVE, &endpoint);
    if (code != 0)
        return error_set(error, ERROR_FAILED, "cannot resolve '%s': %s", host, gai_strerror(code));
    if (note != NULL && note->has_witness_port)
        *port_of(&endpoint) = htons((uint16_t)note->witness_port);
    if (!bind_socket(self, &endpoint, error)) return false;
    if (!address_is_wildcard(listen)) advertise = NULL;
    const char *known = advertise != NULL ? known_address(self, note) : NULL;
    self->identity->address =
        known != NULL ? g_strdup(known) : public_address(self, endpoint, advertise);
    return true;
}

static void socket_free(void *data)
{
    struct witness_socket *self = data;
    if (self->fd >= 0) close(self->fd);
    message_free(self->identity);
    g_free(self->secret);
    g_free(self);
}

struct witness_socket *witness_socket_open(const char *listen, const char *advertise,
                                           const Brood__LeaseNote *note, GError **error)
{
    struct witness_socket *self = g_new0(struct witness_socket, 1);
    self->fd = -1;
    self->identity = message_new(&brood__witness__descriptor);
    if (make_keys(self, note, error)) {
        if (listen_on(self, listen, advertise, note, error)) return self;
    }
    socket_free(self);
    return NULL;
}

const Brood__Witness *witness_socket_identity(const struct witness_socket *self)
{
    return self->identity;
}

void witness_socket_fill_note(const struct witness_socket *self, Brood__LeaseNote *note)
{
    note->witness_secret = self->secret;
    MESSAGE_SET(note, witness_port, self->port);
}

void witness_socket_close(struct witness_socket *self)
{
    if (self == NULL) return;
    if (self->poll.data != NULL) HANDLES_CLOSE(socket_free, self, &self->poll);
    else socket_free(self);
}

/* ---------------------------------------------------------------- packets */

static void send_to(const struct witness_socket *self, const uint8_t *bytes,
                    const struct endpoint *to)
{
    sendto(self->fd, bytes, WITNESS_PACKET_BYTES, 0, (const struct sockaddr *)&to->address,
           to->size);
}

/* Returns false when the socket is empty. */
static bool receive(struct witness_socket *self)
{
    const struct witness_socket_hooks *hooks = &self->hooks;
    uint8_t bytes[WITNESS_PACKET_BYTES];
    struct endpoint from = {.size = sizeof from.address};
    struct witness_packet packet;
    ssize_t size = recvfrom(self->fd, bytes, sizeof bytes, MSG_TRUNC,
                            (struct sockaddr *)&from.address, &from.size);
    if (size < 0) return false;
    if (!witness_packet_read(bytes, (size_t)size, &self->keys, hooks->parameters(hooks->data),
                             &packet))
        return true;
    if (packet.kind == WITNESS_PROBE || packet.kind == WITNESS_REQUEST) {
        bool vouched = packet.kind == WITNESS_REQUEST && hooks->vouch(&packet, hooks->data);
        witness_packet_respond(vouched, &self->keys, bytes);
        send_to(self, bytes, &from);
    } else {
        hooks->response(&packet, hooks->data);
    }
    return true;
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)events;
    for (unsigned i = 0; i < PACKETS_PER_TURN && receive(poll->data); i++) {}
    /* libuv stops polling after an error, which the read has cleared. */
    if (status < 0) uv_poll_start(poll, UV_READABLE, on_readable);
}

void witness_socket_start(struct witness_socket *self, uv_loop_t *loop,
                          const struct witness_socket_hooks *hooks)
{
    int status = uv_poll_init(loop, &self->poll, self->fd);
    g_assert(status == 0);
    self->hooks = *hooks;
    self->poll.data = self;
    uv_poll_start(&self->poll, UV_READABLE, on_readable);
}

void witness_socket_send(struct witness_socket *self, const struct witness_packet *request)
{
    const Brood__LeaseParameters *parameters = self->hooks.parameters(self->hooks.data);
    const Brood__Witness *witness = lease_parameters_witness(parameters, request->slot);
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    uint8_t bytes[WITNESS_PACKET_BYTES];
    struct endpoint to;
    /* A witness of another address family never responds, and is reported as unreachable. */
    if (parameters->request_key == NULL || !address_split(witness->address, host, port) ||
        resolve(host, port, self->family, AI_NUMERICHOST | AI_V4MAPPED, &to) != 0)
        return;
    witness_packet_write_request(request, &self->keys, parameters, bytes);
    send_to(self, bytes, &to);
}
