/* brood-gateway — turns the packets of one isolated child into ordinary sockets on its node, with
 * libslirp (docs/design/isolation.md#outbound-connections). The child's runner starts it when a
 * packet arrives, and it exits when it is idle; see gateway_program.h. It has one thread, and runs
 * without privileges. */
#include "agent/isolation/decide/gateway_program.h"
#include "agent/isolation/decide/outbound_rules.h"
#include "agent/isolation/decide/packets.h"
#include "agent/isolation/decide/resolv_conf.h"
#include "agent/isolation/node_flows.h"
#include "agent/isolation/own_addresses.h"
#include "agent/isolation/syscall_filter.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/helper_user.h"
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

#define OTHER_DESCRIPTORS 16
#define REPORT_PAUSE_MS 10000
#define SWEEP_MS 1000
#define SLIRP_BUFFER_SIZE (128 * 1024) /* it has two for each connection */
#define PACKETS_PER_TURN 64
#define RULES_REUSE_MS 1000
#define FILE_BYTES_MAX 65536
#define REFUSALS_MAX 16 /* that are logged during the life of a child's process */
#define IDLE_MS 10000
#define DATAGRAM_IDLE_MS 240000 /* for this long, libslirp keeps the port for a peer's replies */
#define END_SILENCE_MS 20       /* after the child's end, until nothing seems to be left */
#define END_MS 1500             /* the runner waits longer */

enum { TUN_SOURCE, CONTROL_SOURCE, OWN_SOURCES };

struct gateway {
    Slirp *slirp;
    int directory; /* has the OUTBOUND_FILE */
    int routes;    /* for own_addresses_include */
    bool has_api;
    char **allow;
    struct outbound_rules *rules; /* NULL while they are unknown */
    struct name_servers name_servers;
    uint64_t rules_until_ms, next_sweep_ms, next_report_ms;
    struct outbound_flows flows;
    uint64_t needed_until_ms; /* because of recent packets */
    GHashTable *sockets;      /* the set of libslirp's descriptors */
    GArray *sources;          /* struct pollfd: ours, and then those of libslirp */
};

/* libslirp speaks Ethernet, and the TUN device only IP. */
static const uint8_t child_link_address[ETH_ALEN] = {0x02, 0, 0, 0, 0, 0x02};

[[noreturn]] static void fail(const char *operation)
{
    fprintf(stderr, GATEWAY_PROGRAM ": cannot %s: %s\n", operation, g_strerror(errno));
    _exit(EXIT_FAILURE);
}

/* ---------------------------------------------------------------- the rules */

/* Returns the text, which is valid until the next call, or NULL. */
static const char *read_file(int directory, const char *path)
{
    static char text[FILE_BYTES_MAX];
    autoclose int file = openat(directory, path, O_RDONLY | O_CLOEXEC);
    ssize_t size = file >= 0 ? read(file, text, sizeof text - 1) : -1;
    if (size < 0) return NULL;
    text[size] = '\0';
    return text;
}

/* If reading fails for lack of resources, the child's connections must go on. */
static void refresh_rules(struct gateway *gateway)
{
    const char *text = read_file(AT_FDCWD, "/etc/resolv.conf");
    if (text != NULL) gateway->name_servers = resolv_conf_name_servers(text);
    text = read_file(gateway->directory, OUTBOUND_FILE);
    if (text == NULL && errno == ENOENT) g_clear_pointer(&gateway->rules, outbound_rules_free);
    if (text == NULL) return;
    outbound_rules_free(gateway->rules);
    gateway->rules =
        outbound_rules_new(gateway->allow, g_strv_length(gateway->allow), gateway->has_api, text);
    gateway->rules_until_ms = clock_boot_ms() + RULES_REUSE_MS;
}

/* Returns whether this destination is new, and is among the first REFUSALS_MAX. */
static bool note_refusal(const struct in6_addr *address, uint16_t port)
{
    struct {
        struct in6_addr address;
        uint32_t port;
    } noted[REFUSALS_MAX], refusal = {*address, port};
    ssize_t size = pread(GATEWAY_REFUSALS_FD, noted, sizeof noted, 0);
    if (size < 0 || size == sizeof noted) return false;
    for (size_t i = 0; i < (size_t)size / sizeof refusal; i++)
        if (memcmp(&noted[i], &refusal, sizeof refusal) == 0) return false;
    return pwrite(GATEWAY_REFUSALS_FD, &refusal, sizeof refusal, size) == sizeof refusal;
}

/* Tells the child's log why not. */
static bool admit_address(const struct gateway *gateway, const struct packet_header *header,
                          const struct in6_addr *address)
{
    /* A later segment can only continue a connection that was admitted. */
    bool is_own =
        header->kind != PACKET_LATER_SEGMENT && own_addresses_include(gateway->routes, address);
    enum outbound_verdict verdict =
        outbound_rules_judge(gateway->rules, address, header->port, is_own);
    if (verdict == OUTBOUND_OPEN) return true;
    if (!note_refusal(address, header->port)) return false;
    g_autofree char *text = outbound_rules_explain(verdict, address, header->port);
    dprintf(STDOUT_FILENO, "brood: %s\n", text);
    return false;
}

static bool admit(const struct gateway *gateway, const struct packet_header *header)
{
    struct in6_addr translated;
    if (!admit_address(gateway, header, &header->destination)) return false;
    if (!address_translate_to_ip4(&header->destination, &translated)) return true;
    return admit_address(gateway, header, &translated);
}

/* ---------------------------------------------------------------- the child's share */

static void report_limit(struct gateway *gateway)
{
    if (clock_boot_ms() < gateway->next_report_ms) return;
    gateway->next_report_ms = clock_boot_ms() + REPORT_PAUSE_MS;
    send(GATEWAY_CONTROL_FD, &(char){GATEWAY_LIMITED}, 1, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static bool admit_flow(struct gateway *gateway, const struct packet_header *header)
{
    if (header->kind == PACKET_LATER_SEGMENT) return true;
    struct flow_share *share = &gateway->flows.share;
    node_flows_update(&gateway->flows, g_hash_table_size(gateway->sockets));
    bool is_admitted = header->kind == PACKET_DATAGRAM ? flow_share_admit_datagram(share, header)
                                                       : flow_share_admit_connection(share);
    if (!is_admitted) report_limit(gateway);
    return is_admitted;
}

/* libslirp tells only the child when the kernel has no port for it, but leaves errno set. */
static bool lacked_port(const struct packet_header *header, int error)
{
    if (header->kind == PACKET_LATER_SEGMENT) return false;
    return error == (header->kind == PACKET_DATAGRAM ? EAGAIN : EADDRNOTAVAIL);
}

/* ---------------------------------------------------------------- packets */

static void send_to_child(const void *packet, size_t size)
{
    ssize_t ignored = write(GATEWAY_TUN_FD, packet, size);
    (void)ignored; /* a network may lose packets */
}

static void record_packet(struct gateway *gateway, const struct packet_header *header)
{
    bool may_get_late_replies = header->kind == PACKET_DATAGRAM && header->port != DNS_PORT &&
                                header->source_port != DNS_PORT;
    uint64_t until_ms = clock_boot_ms() + (may_get_late_replies ? DATAGRAM_IDLE_MS : IDLE_MS);
    gateway->needed_until_ms = MAX(gateway->needed_until_ms, until_ms);
}

static struct in6_addr child_address(bool is_ip4)
{
    return address_parse_mapped(is_ip4 ? PRIVATE_IP4_CHILD : PRIVATE_IP6_CHILD);
}

/* Reverses what handle_packet did to the query. */
static void send_from_alias(const struct gateway *gateway, int alias, const uint8_t *packet,
                            size_t size, const struct packet_header *header)
{
    if (!IN6_ARE_ADDR_EQUAL(&header->source, &gateway->name_servers.addresses[alias])) return;
    g_autofree uint8_t *copy = g_memdup2(packet, size);
    struct in6_addr child = child_address(header->is_ip4);
    packet_forward(copy, header, &child);
    send_to_child(copy, size);
}

static ssize_t on_frame(const void *frame, size_t size, void *data)
{
    struct gateway *gateway = data;
    struct ether_header link;
    if (size < sizeof link) return (ssize_t)size;
    memcpy(&link, frame, sizeof link);
    if (link.ether_type == htons(ETHERTYPE_ARP)) return (ssize_t)size;
    const uint8_t *packet = (const uint8_t *)frame + sizeof link;
    struct packet_header header;
    int alias = -1;
    if (packet_read(packet, size - sizeof link, &header)) {
        record_packet(gateway, &header);
        if (header.source_port == DNS_PORT) alias = name_server_find_alias(&header.destination);
    }
    if (alias >= 0) send_from_alias(gateway, alias, packet, size - sizeof link, &header);
    else send_to_child(packet, size - sizeof link);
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
static void announce(Slirp *slirp, struct in6_addr address)
{
    uint8_t frame[ETH_HLEN + PACKET_CONTROL_SIZE_MAX];
    if (!IN6_IS_ADDR_V4MAPPED(&address)) {
        size_t size = packet_write_advertisement(&address, child_link_address, frame + ETH_HLEN);
        send_to_slirp(slirp, ETHERTYPE_IPV6, frame, size);
        return;
    }
    struct ether_arp arp = {.ea_hdr = {.ar_hrd = htons(ARPHRD_ETHER),
                                       .ar_pro = htons(ETHERTYPE_IP),
                                       .ar_hln = ETH_ALEN,
                                       .ar_pln = sizeof(in_addr_t),
                                       .ar_op = htons(ARPOP_REPLY)}};
    memcpy(arp.arp_sha, child_link_address, ETH_ALEN);
    memcpy(arp.arp_spa, &address.s6_addr32[3], sizeof arp.arp_spa);
    memcpy(frame + ETH_HLEN, &arp, sizeof arp);
    send_to_slirp(slirp, ETHERTYPE_ARP, frame, sizeof arp);
}

/* Returns the name server for which the packet's destination is an alias, or NULL. */
static const struct in6_addr *find_name_server(const struct gateway *gateway,
                                               const struct packet_header *header)
{
    int alias = header->port == DNS_PORT ? name_server_find_alias(&header->destination) : -1;
    if (alias < 0 || IN6_IS_ADDR_UNSPECIFIED(&gateway->name_servers.addresses[alias])) return NULL;
    return &gateway->name_servers.addresses[alias];
}

static void handle_packet(struct gateway *gateway, uint8_t *frame, size_t size)
{
    uint8_t *packet = frame + ETH_HLEN;
    struct packet_header header;
    if (!packet_read(packet, size, &header)) return;
    if (header.kind == PACKET_FIRST_SEGMENT || clock_boot_ms() >= gateway->rules_until_ms)
        refresh_rules(gateway);
    if (gateway->rules == NULL) return;
    const struct in6_addr *name_server = find_name_server(gateway, &header);
    bool is_admitted = name_server != NULL || admit(gateway, &header);
    if (is_admitted) is_admitted = admit_flow(gateway, &header);
    if (!is_admitted) {
        uint8_t refusal[PACKET_CONTROL_SIZE_MAX];
        send_to_child(refusal, packet_write_refusal(packet, &header, refusal));
        return;
    }
    record_packet(gateway, &header);
    /* The query seems to come from the alias, so the reply shows which one it was. */
    if (name_server != NULL) packet_forward(packet, &header, name_server);
    errno = 0;
    send_to_slirp(gateway->slirp, header.is_ip4 ? ETHERTYPE_IP : ETHERTYPE_IPV6, frame, size);
    if (lacked_port(&header, errno) && flow_share_is_large(&gateway->flows.share))
        report_limit(gateway);
}

static void read_packets(struct gateway *gateway)
{
    static uint8_t frame[ETH_HLEN + PRIVATE_MTU];
    for (unsigned i = 0; i < PACKETS_PER_TURN; i++) {
        ssize_t size = read(GATEWAY_TUN_FD, frame + ETH_HLEN, PRIVATE_MTU);
        if (size <= 0) return;
        handle_packet(gateway, frame, (size_t)size);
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

/* libslirp calls this before it uses the socket, and even if it could not create one. */
static void add_socket(int fd, void *data)
{
    const struct gateway *gateway = data;
    if (fd < 0) return;
    node_flows_confine(&gateway->flows, fd);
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
    if (g_hash_table_size(gateway->sockets) < gateway->flows.share.sockets_max / 2) return;
    if (clock_boot_ms() < gateway->next_sweep_ms) return;
    gateway->next_sweep_ms = clock_boot_ms() + SWEEP_MS;
    EACH_HASH_KEY (const void, socket, gateway->sockets) {
        struct tcp_info info = examine(GPOINTER_TO_INT(socket));
        if (info.tcpi_state == TCP_FIN_WAIT2 && info.tcpi_last_ack_recv >= SWEEP_MS)
            reset(GPOINTER_TO_INT(socket));
    }
}

/* ---------------------------------------------------------------- the process */

/* libslirp would keep the socket of an unanswered DNS query for minutes, so only those of TCP
 * count. The next gateway would not know that the child has had many flows. */
static bool is_idle(struct gateway *gateway)
{
    if (clock_boot_ms() < gateway->needed_until_ms) return false;
    node_flows_update(&gateway->flows, 0);
    if (flow_share_is_large(&gateway->flows.share)) return false;
    EACH_HASH_KEY (const void, socket, gateway->sockets)
        if (examine(GPOINTER_TO_INT(socket)).tcpi_state != 0) return false;
    return true;
}

/* Waits for events and handles them. Returns whether there were any. `*has_ended` is set when the
 * runner ends its output. */
static bool run_turn(struct gateway *gateway, bool *has_ended)
{
    const struct pollfd own[OWN_SOURCES] = {
        [TUN_SOURCE] = {.fd = GATEWAY_TUN_FD, .events = POLLIN},
        [CONTROL_SOURCE] = {.fd = *has_ended ? -1 : GATEWAY_CONTROL_FD, .events = POLLIN}};
    g_array_set_size(gateway->sources, 0);
    g_array_append_vals(gateway->sources, own, OWN_SOURCES);
    uint32_t timeout_ms = IDLE_MS;
    slirp_pollfds_fill(gateway->slirp, &timeout_ms, add_source, gateway);
    if (*has_ended) timeout_ms = END_SILENCE_MS;
    struct pollfd *sources = (void *)gateway->sources->data;
    int count = poll(sources, gateway->sources->len, (int)timeout_ms);
    if (sources[CONTROL_SOURCE].revents != 0) *has_ended = true;
    slirp_pollfds_poll(gateway->slirp, count < 0, events_of_source, gateway);
    if (sources[TUN_SOURCE].revents != 0) read_packets(gateway);
    sweep_half_closed_connections(gateway);
    return count > 0;
}

/* Returns how many sockets the child may have. */
static unsigned limit_descriptors(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0) fail("read its limits");
    files.rlim_cur = files.rlim_max = MIN(files.rlim_max, FLOW_SOCKETS_MAX + OTHER_DESCRIPTORS);
    if (setrlimit(RLIMIT_NOFILE, &files) != 0) fail("limit its sockets");
    return (unsigned)(files.rlim_cur - MIN(files.rlim_cur, OTHER_DESCRIPTORS));
}

static void drop_privileges(void)
{
    if (!helper_user_become(GATEWAY_UID)) fail("change its user");
    if (!syscall_filter_confine_gateway()) fail("load its system call filter");
}

int main(int count, char **arguments)
{
    struct gateway gateway = {.sockets = g_hash_table_new(NULL, NULL),
                              .needed_until_ms = clock_boot_ms() + IDLE_MS,
                              .sources = g_array_new(FALSE, FALSE, sizeof(struct pollfd))};
    errno = EINVAL;
    if (count < 2 || fcntl(GATEWAY_TUN_FD, F_GETFD) < 0) fail("run without brood-runner");
    gateway.directory = open(arguments[1], O_PATH | O_DIRECTORY);
    if (gateway.directory < 0) fail("open the agent's data directory");
    gateway.has_api = g_strcmp0(arguments[2], GATEWAY_API_ARGUMENT) == 0;
    gateway.allow = arguments + (gateway.has_api ? 3 : 2);
    gateway.flows.share.sockets_max = limit_descriptors();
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
    announce(gateway.slirp, child_address(true));
    announce(gateway.slirp, child_address(false));
    for (unsigned number = 0; number < NAME_SERVER_ALIASES; number++)
        announce(gateway.slirp, name_server_alias(number));
    bool has_ended = false;
    while (!has_ended) {
        bool had_events = run_turn(&gateway, &has_ended);
        if (had_events || !is_idle(&gateway)) continue;
        /* Packets that arrive from now on wait in the TUN device for the next gateway. */
        send(GATEWAY_CONTROL_FD, &(char){GATEWAY_IDLE}, 1, MSG_NOSIGNAL);
        _exit(EXIT_SUCCESS);
    }
    uint64_t end_ms = clock_boot_ms() + END_MS;
    bool is_active = true;
    while ((is_active || has_unfinished_connection(&gateway)) && clock_boot_ms() < end_ms)
        is_active = run_turn(&gateway, &has_ended);
    reset_unfinished_connections(&gateway);
    _exit(EXIT_SUCCESS);
}
