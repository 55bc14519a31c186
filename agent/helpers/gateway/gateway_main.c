/* brood-gateway — turns the packets of one isolated child into ordinary sockets on its node, with
 * libslirp (docs/design/isolation.md#outbound-connections). The child's runner starts it when the
 * first packet arrives; see gateway_program.h. It has one thread, and runs without privileges. */
#include "agent/isolation/decide/gateway_program.h"
#include "agent/isolation/decide/packet_filter.h"
#include "agent/isolation/own_addresses.h"
#include "agent/isolation/syscall_filter.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/proc/helper_user.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/model/spec/isolation.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <libslirp.h>
#include <malloc.h>
#include <net/ethernet.h>
#include <net/if_arp.h>
#include <netinet/if_ether.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/resource.h>

#define SOCKETS_MAX 4096 /* so that one child cannot take all of the node's ports */
#define CROWDED_SOCKETS (SOCKETS_MAX / 2)
#define SWEEP_MS 1000
#define SLIRP_BUFFER_SIZE (128 * 1024) /* it has two for each connection */
#define PACKETS_PER_TURN 64
#define RULES_REUSE_MS 1000
#define END_SILENCE_MS 20 /* after the child's end, until nothing seems to be left */
#define END_MS 1500       /* the runner waits longer */

enum { TUN_SOURCE, CONTROL_SOURCE, OWN_SOURCES };

struct gateway {
    Slirp *slirp;
    int directory; /* has the NODE_ADDRESSES_FILE */
    int routes;    /* for own_addresses_include */
    GArray *nodes; /* struct in6_addr; NULL while they are unknown */
    GArray *ports; /* uint16_t */
    uint64_t nodes_until_ms, next_sweep_ms;
    GHashTable *sockets; /* the set of libslirp's descriptors */
    GArray *sources;     /* struct pollfd: ours, and then those of libslirp */
};

/* libslirp speaks Ethernet, and the TUN device only IP. */
static const uint8_t child_link_address[ETH_ALEN] = {0x02, 0, 0, 0, 0, 0x02};

[[noreturn]] static void fail(const char *operation)
{
    fprintf(stderr, GATEWAY_PROGRAM ": cannot %s: %s\n", operation, g_strerror(errno));
    _exit(EXIT_FAILURE);
}

/* ---------------------------------------------------------------- the nodes' addresses */

/* Returns NULL if the file cannot be read. */
static GArray *read_nodes(int directory)
{
    struct lines lines;
    if (!lines_open(&lines, directory, NODE_ADDRESSES_FILE)) return NULL;
    GArray *nodes = g_array_new(FALSE, FALSE, sizeof(struct in6_addr));
    for (char line[INET6_ADDRSTRLEN]; lines_next(&lines, line, sizeof line);) {
        struct in6_addr address = address_parse_mapped(line);
        g_array_append_val(nodes, address);
    }
    lines_close(&lines);
    g_array_sort(nodes, packet_compare_addresses);
    return nodes;
}

/* Reading fails while the child has used up all descriptors, and its connections must go on. */
static void refresh_nodes(struct gateway *gateway)
{
    GArray *nodes =
        clock_boot_ms() >= gateway->nodes_until_ms ? read_nodes(gateway->directory) : NULL;
    if (nodes == NULL) return;
    if (gateway->nodes != NULL) g_array_unref(gateway->nodes);
    gateway->nodes = nodes;
    gateway->nodes_until_ms = clock_boot_ms() + RULES_REUSE_MS;
}

/* ---------------------------------------------------------------- packets */

static void send_to_child(const void *packet, size_t size)
{
    ssize_t ignored = write(GATEWAY_TUN_FD, packet, size);
    (void)ignored; /* a network may lose packets */
}

static ssize_t on_frame(const void *frame, size_t size, void *data)
{
    (void)data;
    struct ether_header header;
    if (size < sizeof header) return (ssize_t)size;
    memcpy(&header, frame, sizeof header);
    if (header.ether_type != htons(ETHERTYPE_ARP))
        send_to_child((const uint8_t *)frame + sizeof header, size - sizeof header);
    return (ssize_t)size;
}

/* `frame` has room for the Ethernet header, and then `size` bytes. */
static void send_to_slirp(Slirp *slirp, uint16_t type, uint8_t *frame, size_t size)
{
    struct ether_header header = {.ether_type = htons(type)};
    memcpy(header.ether_shost, child_link_address, ETH_ALEN);
    memcpy(frame, &header, sizeof header);
    slirp_input(slirp, frame, (int)(sizeof header + size));
}

/* libslirp sends nothing to an address before it knows the link-layer address that has it. */
static void announce_child(Slirp *slirp)
{
    uint8_t frame[ETH_HLEN + PACKET_CONTROL_SIZE_MAX];
    struct ether_arp arp = {.ea_hdr = {.ar_hrd = htons(ARPHRD_ETHER),
                                       .ar_pro = htons(ETHERTYPE_IP),
                                       .ar_hln = ETH_ALEN,
                                       .ar_pln = sizeof(in_addr_t),
                                       .ar_op = htons(ARPOP_REPLY)}};
    memcpy(arp.arp_sha, child_link_address, ETH_ALEN);
    inet_pton(AF_INET, PRIVATE_IP4_CHILD, arp.arp_spa);
    memcpy(frame + ETH_HLEN, &arp, sizeof arp);
    send_to_slirp(slirp, ETHERTYPE_ARP, frame, sizeof arp);
    size_t size = packet_write_advertisement(child_link_address, frame + ETH_HLEN);
    send_to_slirp(slirp, ETHERTYPE_IPV6, frame, size);
}

static void handle_packet(const struct gateway *gateway, uint8_t *frame, size_t size)
{
    const uint8_t *packet = frame + ETH_HLEN;
    uint8_t refusal[PACKET_CONTROL_SIZE_MAX];
    struct packet_rules rules = {.nodes = (const void *)gateway->nodes->data,
                                 .node_count = gateway->nodes->len,
                                 .allowed_ports = (const void *)gateway->ports->data,
                                 .port_count = gateway->ports->len};
    struct in6_addr address;
    if (packet_may_open_socket(packet, size, &address))
        rules.is_local = own_addresses_include(gateway->routes, &address);
    switch (packet_judge(&rules, packet, size)) {
    case PACKET_PASSES:
        send_to_slirp(gateway->slirp, packet[0] >> 4 == 4 ? ETHERTYPE_IP : ETHERTYPE_IPV6, frame,
                      size);
        break;
    case PACKET_IS_REFUSED:
        send_to_child(refusal, packet_write_refusal(packet, size, refusal));
        break;
    case PACKET_IS_DROPPED: break;
    }
}

static void read_packets(struct gateway *gateway)
{
    static uint8_t frame[ETH_HLEN + PRIVATE_MTU];
    refresh_nodes(gateway);
    for (unsigned i = 0; i < PACKETS_PER_TURN; i++) {
        ssize_t size = read(GATEWAY_TUN_FD, frame + ETH_HLEN, PRIVATE_MTU);
        if (size <= 0) return;
        if (gateway->nodes != NULL) handle_packet(gateway, frame, (size_t)size);
    }
}

/* ---------------------------------------------------------------- libslirp's callbacks */

static const struct {
    int of_slirp;
    short of_poll;
} event_names[] = {{SLIRP_POLL_IN, POLLIN},
                   {SLIRP_POLL_OUT, POLLOUT},
                   {SLIRP_POLL_PRI, POLLPRI},
                   {SLIRP_POLL_ERR, POLLERR},
                   {SLIRP_POLL_HUP, POLLHUP}};

static int add_source(int fd, int events, void *data)
{
    struct gateway *gateway = data;
    struct pollfd source = {.fd = fd};
    for (size_t i = 0; i < G_N_ELEMENTS(event_names); i++)
        if (events & event_names[i].of_slirp) source.events |= event_names[i].of_poll;
    g_array_append_val(gateway->sources, source);
    return (int)gateway->sources->len - 1;
}

static int events_of_source(int index, void *data)
{
    const struct gateway *gateway = data;
    short found = g_array_index(gateway->sources, struct pollfd, index).revents;
    int events = 0;
    for (size_t i = 0; i < G_N_ELEMENTS(event_names); i++)
        if (found & event_names[i].of_poll) events |= event_names[i].of_slirp;
    return events;
}

static int64_t now_ns(void *data G_GNUC_UNUSED)
{
    return g_get_monotonic_time() * 1000;
}

/* The only timer is for router advertisements, which the child does not need. */
static void *create_no_timer(SlirpTimerCb call G_GNUC_UNUSED, void *argument G_GNUC_UNUSED,
                             void *data)
{
    return data;
}

static void ignore_timer(void *timer G_GNUC_UNUSED, int64_t due_ms G_GNUC_UNUSED,
                         void *data G_GNUC_UNUSED)
{
}

static void ignore_error(const char *message G_GNUC_UNUSED, void *data G_GNUC_UNUSED)
{
}

static void add_socket(int fd, void *data)
{
    const struct gateway *gateway = data;
    g_hash_table_add(gateway->sockets, GINT_TO_POINTER(fd));
}

static void remove_socket(int fd, void *data)
{
    const struct gateway *gateway = data;
    g_hash_table_remove(gateway->sockets, GINT_TO_POINTER(fd));
}

static void ignore_change(void *data G_GNUC_UNUSED)
{
}

static Slirp *open_slirp(struct gateway *gateway)
{
    static const SlirpCb callbacks = {.send_packet = on_frame,
                                      .guest_error = ignore_error,
                                      .clock_get_ns = now_ns,
                                      .timer_new = create_no_timer,
                                      .timer_mod = ignore_timer,
                                      .register_poll_fd = add_socket,
                                      .unregister_poll_fd = remove_socket,
                                      .notify = ignore_change};
    SlirpConfig config = {.version = 4,
                          .in_enabled = true,
                          .in6_enabled = true,
                          .vprefix_len = PRIVATE_IP6_PREFIX_BITS,
                          .if_mtu = PRIVATE_MTU,
                          .if_mru = PRIVATE_MTU,
                          .disable_host_loopback = true,
                          .disable_dhcp = true};
    inet_pton(AF_INET, PRIVATE_IP4_PREFIX, &config.vnetwork);
    inet_pton(AF_INET, PRIVATE_IP4_MASK, &config.vnetmask);
    inet_pton(AF_INET, PRIVATE_IP4_GATEWAY, &config.vhost);
    inet_pton(AF_INET, PRIVATE_IP4_RESOLVER, &config.vnameserver);
    inet_pton(AF_INET6, PRIVATE_IP6_PREFIX, &config.vprefix_addr6);
    inet_pton(AF_INET6, PRIVATE_IP6_GATEWAY, &config.vhost6);
    inet_pton(AF_INET6, PRIVATE_IP6_RESOLVER, &config.vnameserver6);
    return slirp_new(&config, &callbacks, gateway);
}

/* ---------------------------------------------------------------- ending connections */

/* All is zero for a UDP socket. */
static struct tcp_info examine(int socket)
{
    struct tcp_info info = {0};
    (void)getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info});
    return info;
}

static void reset(int socket)
{
    const struct sockaddr nowhere = {.sa_family = AF_UNSPEC};
    (void)connect(socket, &nowhere, sizeof nowhere);
}

/* Whether the child's end of the connection has not been passed on, so that more data may come. */
static bool is_unfinished(int socket)
{
    struct tcp_info info = examine(socket);
    return info.tcpi_state == TCP_ESTABLISHED || info.tcpi_state == TCP_CLOSE_WAIT;
}

static bool has_unfinished_connection(const struct gateway *gateway)
{
    EACH_HASH_KEY (const void, socket, gateway->sockets)
        if (is_unfinished(GPOINTER_TO_INT(socket))) return true;
    return false;
}

/* Their peers must not take the end of this process for the end of the data. */
static void reset_unfinished_connections(const struct gateway *gateway)
{
    EACH_HASH_KEY (const void, socket, gateway->sockets)
        if (is_unfinished(GPOINTER_TO_INT(socket))) reset(GPOINTER_TO_INT(socket));
}

/* Packets do not show whether the child has closed a socket or only shut it down, so libslirp waits
 * for the peer forever. Such connections must not use up the sockets. */
static void sweep_half_closed_connections(struct gateway *gateway)
{
    if (g_hash_table_size(gateway->sockets) < CROWDED_SOCKETS) return;
    if (clock_boot_ms() < gateway->next_sweep_ms) return;
    gateway->next_sweep_ms = clock_boot_ms() + SWEEP_MS;
    EACH_HASH_KEY (const void, socket, gateway->sockets) {
        struct tcp_info info = examine(GPOINTER_TO_INT(socket));
        if (info.tcpi_state == TCP_FIN_WAIT2 && info.tcpi_last_ack_recv >= SWEEP_MS)
            reset(GPOINTER_TO_INT(socket));
    }
}

/* ---------------------------------------------------------------- the process */

/* Waits for events and handles them. Returns whether there were any. `*has_ended` is set when the
 * runner closes its pipe. */
static bool run_turn(struct gateway *gateway, bool *has_ended)
{
    const struct pollfd own[OWN_SOURCES] = {
        [TUN_SOURCE] = {.fd = GATEWAY_TUN_FD, .events = POLLIN},
        [CONTROL_SOURCE] = {.fd = *has_ended ? -1 : GATEWAY_CONTROL_FD, .events = POLLIN}};
    g_array_set_size(gateway->sources, 0);
    g_array_append_vals(gateway->sources, own, OWN_SOURCES);
    uint32_t timeout_ms = UINT32_MAX;
    slirp_pollfds_fill(gateway->slirp, &timeout_ms, add_source, gateway);
    if (*has_ended) timeout_ms = END_SILENCE_MS;
    struct pollfd *sources = (void *)gateway->sources->data;
    int count = poll(sources, gateway->sources->len, (int)MIN(timeout_ms, INT_MAX));
    if (sources[CONTROL_SOURCE].revents != 0) *has_ended = true;
    slirp_pollfds_poll(gateway->slirp, count < 0, events_of_source, gateway);
    if (sources[TUN_SOURCE].revents != 0) read_packets(gateway);
    sweep_half_closed_connections(gateway);
    return count > 0;
}

static void drop_privileges(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0) fail("read its limits");
    files.rlim_cur = files.rlim_max = MIN(files.rlim_max, SOCKETS_MAX);
    if (setrlimit(RLIMIT_NOFILE, &files) != 0) fail("limit its sockets");
    if (!helper_user_become(GATEWAY_UID)) fail("change its user");
    if (!syscall_filter_confine_gateway()) fail("load its system call filter");
}

int main(int count, char **arguments)
{
    struct gateway gateway = {.sockets = g_hash_table_new(NULL, NULL),
                              .ports = g_array_new(FALSE, FALSE, sizeof(uint16_t)),
                              .sources = g_array_new(FALSE, FALSE, sizeof(struct pollfd))};
    errno = EINVAL;
    if (count < 2 || fcntl(GATEWAY_TUN_FD, F_GETFD) < 0) fail("run without brood-runner");
    gateway.directory = open(arguments[1], O_PATH | O_DIRECTORY);
    if (gateway.directory < 0) fail("open the agent's data directory");
    for (int i = 2; i < count; i++) {
        uint16_t port = address_read_port(arguments[i]);
        g_array_append_val(gateway.ports, port);
    }
    drop_privileges();
    gateway.routes = own_addresses_open();
    if (gateway.routes < 0) fail("ask for routes");
#ifdef M_MMAP_THRESHOLD
    /* glibc would raise this after the first free. realloc(3) would then copy unused buffers, and
     * so make them resident. */
    mallopt(M_MMAP_THRESHOLD, SLIRP_BUFFER_SIZE);
#endif
    gateway.slirp = open_slirp(&gateway);
    if (gateway.slirp == NULL) fail("initialize libslirp");
    announce_child(gateway.slirp);
    bool has_ended = false;
    while (!has_ended)
        run_turn(&gateway, &has_ended);
    uint64_t end_ms = clock_boot_ms() + END_MS;
    bool is_active = true;
    while ((is_active || has_unfinished_connection(&gateway)) && clock_boot_ms() < end_ms)
        is_active = run_turn(&gateway, &has_ended);
    reset_unfinished_connections(&gateway);
    _exit(EXIT_SUCCESS);
}
