/* fake_witness_socket.c — agent/lease/witness_socket.h over the simulated network. Instead of a
 * nonce, an HMAC and a signature, a datagram carries the names of the keys that would produce
 * them. */
#include "agent/lease/witness_socket.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/network.h"
#include "tests/simulation/node.h"
#include <string.h>

#define KEY_SIZE 45 /* as a real one in base64, with its terminator */
#define REQUEST_KEY_SIZE 65
#define HOST_PREFIX "10.0.1."
#define FIRST_PORT 4800

struct witness_socket {
    struct agent_node *node;
    unsigned port;
    char key[KEY_SIZE]; /* both public and private */
    char address[WITNESS_ADDRESS_SIZE];
    Brood__Witness identity;
    uv_loop_t *loop; /* NULL until it is started */
    struct witness_socket_hooks hooks;
};

struct datagram {
    struct agent_node *from, *to;
    unsigned from_port, to_port;
    struct witness_packet packet;
    char request_key[REQUEST_KEY_SIZE];
    char requester[KEY_SIZE], signer[KEY_SIZE];
};

/* ---- opening and closing */

struct witness_socket *witness_socket_open(const char *listen, const char *advertise,
                                           const Brood__LeaseNote *note, GError **error)
{
    struct witness_socket *self = g_new0(struct witness_socket, 1);
    (void)listen, (void)advertise, (void)error;
    self->node = node_of_process(world_current());
    if (note != NULL && note->witness_secret != NULL) {
        self->port = note->witness_port;
        g_strlcpy(self->key, note->witness_secret, sizeof self->key);
    } else {
        self->port = FIRST_PORT + (unsigned)random_below(RANDOM_SERVERS, 2);
        g_snprintf(self->key, sizeof self->key, "%043" G_GUINT64_FORMAT "=",
                   random_below(RANDOM_SERVERS, UINT64_MAX));
    }
    g_snprintf(self->address, sizeof self->address, HOST_PREFIX "%u:%u", self->node->number,
               self->port);
    brood__witness__init(&self->identity);
    self->identity.address = self->address;
    self->identity.key = self->key;
    self->node->witness_socket = self;
    return self;
}

const Brood__Witness *witness_socket_identity(const struct witness_socket *self)
{
    return &self->identity;
}

void witness_socket_fill_note(const struct witness_socket *self, Brood__LeaseNote *note)
{
    note->witness_secret = self->identity.key;
    note->has_witness_port = true;
    note->witness_port = self->port;
}

void witness_socket_start(struct witness_socket *self, uv_loop_t *loop,
                          const struct witness_socket_hooks *hooks)
{
    self->loop = loop;
    self->hooks = *hooks;
}

void witness_socket_close(struct witness_socket *self)
{
    if (self == NULL) return;
    self->node->witness_socket = NULL;
    g_free(self);
}

/* ---- datagrams */

static void send_datagram(const struct datagram *datagram);

static void respond(struct witness_socket *self, const struct datagram *request)
{
    struct datagram response = *request;
    bool vouched = request->packet.kind == WITNESS_REQUEST &&
                   self->hooks.vouch(&request->packet, self->hooks.data);
    if (request->packet.kind == WITNESS_REQUEST)
        coverage_count(vouched ? COVERED_WITNESS_VOUCHED : COVERED_WITNESS_DECLINED);
    response.from = request->to;
    response.from_port = request->to_port;
    response.to = request->from;
    response.to_port = request->from_port;
    response.packet.kind = vouched ? WITNESS_VOUCHED : WITNESS_DECLINED;
    memcpy(response.signer, self->key, sizeof self->key);
    send_datagram(&response);
}

/* Accepts what witness_packet_read would. */
static void receive(void *data)
{
    const struct datagram *datagram = data;
    struct witness_socket *self = datagram->to->witness_socket;
    const Brood__LeaseParameters *parameters = self->hooks.parameters(self->hooks.data);
    if (parameters == NULL) return;
    if (datagram->packet.kind == WITNESS_PROBE || datagram->packet.kind == WITNESS_REQUEST) {
        if (g_strcmp0(datagram->request_key, parameters->request_key) == 0) respond(self, datagram);
        return;
    }
    const Brood__Witness *witness = lease_parameters_witness(parameters, datagram->packet.slot);
    if (witness != NULL && strcmp(witness->key, datagram->signer) == 0 &&
        strcmp(self->key, datagram->requester) == 0)
        self->hooks.response(&datagram->packet, self->hooks.data);
    else coverage_count(COVERED_WITNESS_REJECTED);
}

static void on_readable(void *data)
{
    g_autofree struct datagram *datagram = data;
    const struct witness_socket *self = datagram->to->witness_socket;
    if (self != NULL && self->loop != NULL && self->port == datagram->to_port)
        loop_turn(self->loop, receive, datagram);
}

/* Runs outside any process, because the agent that gets it may have started after it was sent. */
static void arrive(void *data)
{
    struct datagram *datagram = data;
    world_in(0, &datagram->to->renewer, on_readable, g_free, datagram);
}

static void send_datagram(const struct datagram *datagram)
{
    for (unsigned copies = network_duplicates() ? 2 : 1; copies > 0; copies--) {
        network_send(datagram->from->network, datagram->to->network, NETWORK_MESSAGE, NULL, arrive,
                     g_free, g_memdup2(datagram, sizeof *datagram));
    }
}

void witness_socket_send(struct witness_socket *self, const struct witness_packet *request)
{
    const Brood__LeaseParameters *parameters = self->hooks.parameters(self->hooks.data);
    char *rest = lease_parameters_witness(parameters, request->slot)->address + strlen(HOST_PREFIX);
    struct datagram datagram = {.from = self->node, .from_port = self->port, .packet = *request};
    if (parameters->request_key == NULL) return;
    datagram.to = node_get((unsigned)strtoul(rest, &rest, 10));
    datagram.to_port = (unsigned)strtoul(rest + 1, NULL, 10);
    g_strlcpy(datagram.request_key, parameters->request_key, sizeof datagram.request_key);
    memcpy(datagram.requester, self->key, sizeof self->key);
    send_datagram(&datagram);
}
