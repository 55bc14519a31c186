#include "agent/helpers/runner/private_network.h"
#include "agent/helpers/runner/port_relay.h"
#include "agent/isolation/decide/gateway_program.h"
#include "agent/isolation/decide/outbound_rules.h"
#include "agent/isolation/network_namespace.h"
#include "agent/isolation/prepared_namespaces.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/proc.h"
#include "lib/model/spec/expansion.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/sched.h>
#include <netdb.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#define FINISH_MS 2000
#define OUTBOUND_FILE_BYTES 65536
#define SERVERS_REFRESH_S 1
#define REPORT_PAUSE_MS 5000

enum { RELAY_SOURCE, GATEWAY_SOURCE, CONTROL_SOURCE, REFRESH_SOURCE };

struct private_network {
    const struct exec_context *context;
    struct port_relay *relay;
    struct addrinfo *published; /* the node's address, if the child publishes a port */
    GArray *allowed_ports;      /* struct allowed_port */
    int directory, refresh;     /* the agent's, and a timer; -1 unless they are needed for `api` */
    char *gateway_path;
    int tun;              /* -1 with `network: none` */
    int gateway, control; /* its pidfd and its socket; -1 while it does not run */
    int refusals;         /* see GATEWAY_REFUSALS_FD; -1 before the first gateway */
    enum { CONTROL_OPEN, CONTROL_SAID_IDLE, CONTROL_ENDED } control_state;
    uint64_t next_report_ms;
};

/* ---------------------------------------------------------------- ports */

/* `host` is numeric. Returns a descriptor, or -1 with errno. */
static int listen_at(const char *host, uint16_t port)
{
    struct sockaddr_in four = {.sin_family = AF_INET, .sin_port = htons(port)};
    struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    bool is_ip4 = inet_pton(AF_INET, host, &four.sin_addr) == 1;
    errno = EADDRNOTAVAIL;
    if (!is_ip4 && inet_pton(AF_INET6, host, &six.sin6_addr) != 1) return -1;
    int fd = socket(is_ip4 ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) return -1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    int result = is_ip4 ? bind(fd, (struct sockaddr *)&four, sizeof four)
                        : bind(fd, (struct sockaddr *)&six, sizeof six);
    if (result == 0 && listen(fd, SOMAXCONN) == 0) return fd;
    close(fd);
    return -1;
}

static bool relay_port(const struct private_network *network, const char *host, uint16_t port,
                       enum relay_direction direction)
{
    int listener = listen_at(host, port);
    return listener >= 0 && port_relay_add(network->relay, listener, direction);
}

static uint16_t own_port(const struct exec_context *context, const char *label)
{
    g_autofree char *variable = expansion_port_name(label);
    const char *text = g_hash_table_lookup(context->variables, variable);
    return text != NULL ? address_read_port(text) : 0;
}

/* The runner is root, and must not take a port that the child's user could not. */
static bool may_listen(const Brood__ChildSpec *spec, uint16_t port)
{
    if (port >= IPPORT_RESERVED || port >= proc_sysctl("net/ipv4/ip_unprivileged_port_start"))
        return true;
    EACH_REPEATED (const char, name, spec_process(spec), ambient_capabilities)
        if (g_str_equal(name, "CAP_NET_BIND_SERVICE")) return true;
    errno = EACCES;
    return false;
}

static bool listen_on_node(struct private_network *network, const char *label, uint16_t port)
{
    if (!may_listen(network->context->spec, port)) return false;
    if (spec_port_is_local(network->context->spec, label))
        return relay_port(network, "127.0.0.1", port, RELAY_INBOUND);
    const char *name = g_hash_table_lookup(network->context->variables, "BROOD_ADDRESS");
    g_autofree char *bare = address_without_brackets(name != NULL ? name : "127.0.0.1");
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    char host[NI_MAXHOST];
    bool is_known =
        network->published != NULL || getaddrinfo(bare, NULL, &hints, &network->published) == 0;
    if (is_known)
        is_known = getnameinfo(network->published->ai_addr, network->published->ai_addrlen, host,
                               sizeof host, NULL, 0, NI_NUMERICHOST) == 0;
    errno = EHOSTUNREACH;
    if (!is_known) return false;
    port_relay_set_published(network->relay, network->published->ai_addr,
                             network->published->ai_addrlen);
    if (relay_port(network, host, port, RELAY_INBOUND))
        return address_host_is_loopback(host) ||
               relay_port(network, "127.0.0.1", port, RELAY_INBOUND);
    /* Behind NAT, the node does not have the address that it advertises. */
    return errno == EADDRNOTAVAIL && relay_port(network, "0.0.0.0", port, RELAY_INBOUND);
}

static bool open_ports(struct private_network *network, struct start_failure *failure)
{
    if (network->context->request->cleanup_only) return true;
    EACH_REPEATED (const Brood__PortEntry, entry, network->context->spec, ports) {
        if (spec_port_is_private(network->context->spec, entry->key)) continue;
        uint16_t port = own_port(network->context, entry->key);
        if (listen_on_node(network, entry->key, port)) continue;
        bool is_taken = errno == EADDRINUSE;
        exec_context_fail(failure, "cannot listen on port %u ('%s')", port, entry->key);
        if (is_taken) failure->class = BROOD__CHILD_STATUS__FAILURE__PORT_TAKEN;
        return false;
    }
    return true;
}

/* A new namespace reserves the low ports, even if the node does not. Images are built for runtimes
 * that reserve none, and may listen on one that the spec does not name. */
static bool unreserve_own_ports(const struct private_network *network)
{
    bool is_needed = network->context->spec->image != NULL;
    EACH_REPEATED (const Brood__PortEntry, entry, network->context->spec, ports)
        if (entry->value != 0 && entry->value < IPPORT_RESERVED) is_needed = true;
    if (!is_needed) return true;
    return kernel_file_write(AT_FDCWD, "/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
}

/* ---------------------------------------------------------------- allowed ports of the node */

/* The child's loopback interface has the loopback addresses, and the node's address if the child
 * publishes a port. Packets for these never reach the gateway, so their connections are relayed. */
struct allowed_port {
    struct in6_addr address;
    uint16_t port;
    int listener; /* the relay owns it */
};

static struct outbound_rules *read_rules(const struct private_network *network)
{
    const Brood__ChildSpec *spec = network->context->spec;
    g_autofree char *text = spec->api != NULL ? g_malloc0(OUTBOUND_FILE_BYTES) : g_strdup("");
    if (spec->api != NULL &&
        !kernel_file_read(network->directory, OUTBOUND_FILE, text, OUTBOUND_FILE_BYTES))
        text[0] = '\0';
    return outbound_rules_new(spec->isolation->allow, spec->isolation->n_allow, spec->api != NULL,
                              text);
}

/* Returns false if the rule opens no port of such an address. */
static bool port_of_rule(const struct private_network *network, const struct address_range *rule,
                         struct allowed_port *port)
{
    *port = (struct allowed_port){.address = rule->first, .port = rule->port, .listener = -1};
    if (rule->port == 0) return false;
    EACH_REPEATED (const Brood__PortEntry, entry, network->context->spec, ports)
        if (own_port(network->context, entry->key) == rule->port) return false;
    if (address_range_scope(rule) == ADDRESS_LOOPBACK) return true;
    char host[NI_MAXHOST];
    if (network->published == NULL ||
        getnameinfo(network->published->ai_addr, network->published->ai_addrlen, host, sizeof host,
                    NULL, 0, NI_NUMERICHOST) != 0)
        return false;
    port->address = address_parse_mapped(host);
    return !address_host_is_loopback(host) && address_range_contains(rule, &port->address);
}

static bool has_port(const GArray *ports, const struct allowed_port *wanted)
{
    EACH_ELEMENT (const struct allowed_port, each, ports)
        if (each->port == wanted->port && IN6_ARE_ADDR_EQUAL(&each->address, &wanted->address))
            return true;
    return false;
}

/* Also closes those that are no longer allowed. Returns false with errno. */
static bool open_allowed_ports(const struct private_network *network)
{
    g_autoptr(outbound_rules) rules = read_rules(network);
    g_autoptr(GArray) wanted = g_array_new(FALSE, FALSE, sizeof(struct allowed_port));
    EACH_ELEMENT (const struct address_range, rule, rules->allowed) {
        struct allowed_port port;
        if (port_of_rule(network, rule, &port)) g_array_append_val(wanted, port);
    }
    for (guint i = network->allowed_ports->len; i-- > 0;) {
        const struct allowed_port *port =
            &g_array_index(network->allowed_ports, struct allowed_port, i);
        if (has_port(wanted, port)) continue;
        port_relay_remove(network->relay, port->listener);
        g_array_remove_index_fast(network->allowed_ports, i);
    }
    bool is_complete = true;
    EACH_ELEMENT (struct allowed_port, port, wanted) {
        if (has_port(network->allowed_ports, port)) continue;
        g_autofree char *host = address_range_format_one(&port->address, 0);
        port->listener = listen_at(host, port->port);
        if (port->listener >= 0 && port_relay_add(network->relay, port->listener, RELAY_OUTBOUND))
            g_array_append_val(network->allowed_ports, *port);
        else if (IN6_IS_ADDR_V4MAPPED(&port->address)) /* the kernel may lack IPv6 */
            is_complete = false;
    }
    return is_complete;
}

/* Call it while the node's files are visible. */
static bool follow_servers(struct private_network *network, struct start_failure *failure)
{
    if (network->context->spec->api == NULL) return true;
    g_autofree char *directory = exec_context_agent_directory(network->context);
    network->directory = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (network->directory < 0)
        return exec_context_fail(failure, "isolation: cannot open '%s'", directory);
    g_autoptr(outbound_rules) rules = read_rules(network);
    bool may_relay = network->published != NULL || rules->allowed->len == 0;
    EACH_ELEMENT (const struct address_range, rule, rules->allowed)
        if (address_range_scope(rule) == ADDRESS_LOOPBACK) may_relay = true;
    if (!may_relay) return true;
    const struct itimerspec period = {{SERVERS_REFRESH_S, 0}, {SERVERS_REFRESH_S, 0}};
    network->refresh = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (network->refresh >= 0 && timerfd_settime(network->refresh, 0, &period, NULL) == 0)
        return true;
    return exec_context_fail(failure, "isolation: cannot create a timer");
}

/* ---------------------------------------------------------------- interfaces */

static bool configure(const struct private_network *network, bool with_ip6)
{
    if (network->tun >= 0 && with_ip6 && !network_namespace_add_ip6()) return false;
    /* Lets the program listen on BROOD_ADDRESS, as it would without isolation. */
    if (network->published != NULL) {
        if (!network_namespace_add_local_address(network->published->ai_addr)) return false;
    }
    if (!unreserve_own_ports(network)) return false;
    return open_allowed_ports(network);
}

static bool enter_network(struct private_network *network, struct start_failure *failure)
{
    const Brood__RunnerRequest *request = network->context->request;
    bool with_ip6 = network_namespace_has_ip6();
    int *tun = request->spec->isolation->network != NETWORK(NONE) ? &network->tun : NULL;
    if (tun != NULL) *tun = prepared_namespaces_enter_network(request->sandbox->prepared);
    const char *error = network->tun < 0 ? network_namespace_make(tun) : NULL;
    if (error != NULL) return exec_context_fail(failure, "isolation: %s", error);
    if (configure(network, with_ip6)) return true;
    return exec_context_fail(failure, "isolation: cannot set up the network interfaces");
}

struct private_network *private_network_open(const struct exec_context *context,
                                             struct start_failure *failure)
{
    g_autofree char *runner = g_file_read_link("/proc/self/exe", NULL);
    struct private_network network = {
        .context = context,
        .relay = port_relay_new(context->warden),
        .allowed_ports = g_array_new(FALSE, FALSE, sizeof(struct allowed_port)),
        .directory = -1,
        .refresh = -1,
        .gateway_path = g_canonicalize_filename("../" GATEWAY_PROGRAM, runner),
        .tun = -1,
        .gateway = -1,
        .control = -1,
        .refusals = -1,
    };
    if (network.relay == NULL) {
        exec_context_fail(failure, "isolation: cannot create an epoll instance");
        return NULL;
    }
    if (!open_ports(&network, failure)) return NULL;
    if (!follow_servers(&network, failure)) return NULL;
    if (!enter_network(&network, failure)) return NULL;
    return g_memdup2(&network, sizeof network);
}

/* ---------------------------------------------------------------- the gateway */

[[noreturn]] static void become_gateway(const struct private_network *network, int control)
{
    GPtrArray *arguments = g_ptr_array_new();
    g_ptr_array_add(arguments, network->gateway_path);
    g_ptr_array_add(arguments, exec_context_agent_directory(network->context));
    if (network->context->spec->api != NULL)
        g_ptr_array_add(arguments, g_strdup(GATEWAY_API_ARGUMENT));
    EACH_REPEATED (char, rule, network->context->spec->isolation, allow)
        g_ptr_array_add(arguments, rule);
    g_ptr_array_add(arguments, NULL);
    struct start_failure failure;
    bool is_ready = isolation_leave(network->context, &failure);
    /* Each may have the number that another is to get. */
    int tun = fcntl(network->tun, F_DUPFD_CLOEXEC, GATEWAY_REFUSALS_FD + 1);
    int refusals = fcntl(network->refusals, F_DUPFD_CLOEXEC, GATEWAY_REFUSALS_FD + 1);
    control = fcntl(control, F_DUPFD_CLOEXEC, GATEWAY_REFUSALS_FD + 1);
    if (is_ready && dup2(tun, GATEWAY_TUN_FD) >= 0 && dup2(control, GATEWAY_CONTROL_FD) >= 0 &&
        dup2(refusals, GATEWAY_REFUSALS_FD) >= 0)
        execve(network->gateway_path, (char **)arguments->pdata, (char *[]){NULL});
    exec_context_log("cannot start %s: %s", network->gateway_path, g_strerror(errno));
    _exit(EXIT_FAILURE);
}

/* Otherwise the same packets would start another gateway at once. */
static void discard_packets(const struct private_network *network)
{
    char byte;
    for (unsigned i = 0; i < 1024 && read(network->tun, &byte, sizeof byte) >= 0; i++) {}
}

/* It becomes a child of the warden, so that it is not taken for a process of the program. */
static void start_gateway(struct private_network *network)
{
    int control[2];
    if (network->refusals < 0) network->refusals = memfd_create("refusals", MFD_CLOEXEC);
    if (network->refusals < 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, control) != 0) {
        discard_packets(network);
        return;
    }
    struct clone_args arguments = {.flags = CLONE_PARENT | CLONE_PIDFD,
                                   .pidfd = (uintptr_t)&network->gateway};
    long pid = syscall(SYS_clone3, &arguments, sizeof arguments);
    if (pid == 0) become_gateway(network, control[0]);
    close(control[0]);
    if (pid > 0) {
        network->control = control[1];
        network->control_state = CONTROL_OPEN;
        return;
    }
    close(control[1]);
    network->gateway = -1;
    discard_packets(network);
}

/* Returns whether there was a GATEWAY_LIMITED. */
static bool read_notices(struct private_network *network)
{
    char notices[64];
    if (network->control < 0 || network->control_state != CONTROL_OPEN) return false;
    ssize_t size = recv(network->control, notices, sizeof notices, MSG_DONTWAIT);
    if (size == 0 || (size < 0 && errno != EAGAIN)) network->control_state = CONTROL_ENDED;
    if (size <= 0) return false;
    if (notices[size - 1] == GATEWAY_IDLE) network->control_state = CONTROL_SAID_IDLE;
    return memchr(notices, GATEWAY_LIMITED, (size_t)size) != NULL;
}

static void forget_gateway(struct private_network *network)
{
    read_notices(network);
    close(network->gateway);
    close(network->control);
    network->gateway = network->control = -1;
    if (network->control_state != CONTROL_SAID_IDLE) discard_packets(network);
}

/* ---------------------------------------------------------------- events */

void private_network_sources(const struct private_network *network,
                             struct pollfd sources[static PRIVATE_NETWORK_SOURCES])
{
    sources[RELAY_SOURCE] = (struct pollfd){port_relay_descriptor(network->relay), POLLIN, 0};
    sources[GATEWAY_SOURCE] =
        (struct pollfd){network->gateway >= 0 ? network->gateway : network->tun, POLLIN, 0};
    sources[CONTROL_SOURCE] =
        (struct pollfd){network->control_state == CONTROL_OPEN ? network->control : -1, POLLIN, 0};
    sources[REFRESH_SOURCE] = (struct pollfd){network->refresh, POLLIN, 0};
}

const char *private_network_run(struct private_network *network,
                                const struct pollfd sources[static PRIVATE_NETWORK_SOURCES])
{
    bool is_limited = false;
    if (sources[RELAY_SOURCE].revents != 0) is_limited |= port_relay_run(network->relay);
    if (sources[CONTROL_SOURCE].revents != 0) is_limited |= read_notices(network);
    uint64_t ticks;
    if (sources[REFRESH_SOURCE].revents != 0 && read(network->refresh, &ticks, sizeof ticks) > 0)
        open_allowed_ports(network); /* after a failure, the next tick tries again */
    if (sources[GATEWAY_SOURCE].revents != 0) {
        if (network->gateway >= 0) forget_gateway(network);
        else start_gateway(network);
    }
    if (!is_limited || clock_boot_ms() < network->next_report_ms) return NULL;
    network->next_report_ms = clock_boot_ms() + REPORT_PAUSE_MS;
    return "reached its share of the node's outbound connections, so further ones fail";
}

void private_network_close_ports(struct private_network *network)
{
    port_relay_close_inbound(network->relay);
}

/* Returns false if nothing has happened by `end_ms`. */
static bool await_event(int descriptor, uint64_t end_ms)
{
    uint64_t now_ms = clock_boot_ms();
    struct pollfd source = {.fd = descriptor, .events = POLLIN};
    return poll(&source, 1, now_ms < end_ms ? (int)(end_ms - now_ms) : 0) > 0;
}

/* Lets a gateway deliver what is left, such as a datagram from just before the child's exit. */
static void release_gateway(struct private_network *network)
{
    if (network->gateway < 0 && await_event(network->tun, 0)) start_gateway(network);
    if (network->gateway >= 0) shutdown(network->control, SHUT_WR);
}

static void await_gateway(struct private_network *network, uint64_t end_ms)
{
    if (network->gateway < 0) return;
    if (!await_event(network->gateway, end_ms)) {
        syscall(SYS_pidfd_send_signal, network->gateway, SIGKILL, NULL, 0);
        await_event(network->gateway, end_ms + FINISH_MS);
    }
    forget_gateway(network);
}

void private_network_finish(struct private_network *network)
{
    uint64_t end_ms = clock_boot_ms() + FINISH_MS;
    release_gateway(network);
    private_network_close_ports(network);
    port_relay_run(network->relay);
    while (port_relay_is_busy(network->relay) && clock_boot_ms() < end_ms &&
           await_event(port_relay_descriptor(network->relay), end_ms))
        port_relay_run(network->relay);
    port_relay_abort(network->relay);
    await_gateway(network, end_ms);
    /* Packets are left only if they arrived while an idle gateway was exiting. */
    release_gateway(network);
    await_gateway(network, end_ms);
}
