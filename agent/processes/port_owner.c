#include "agent/processes/port_owner.h"
#include "agent/processes/port_listener.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/proc.h"
#include "lib/model/limits.h"
#include <errno.h>
#include <glib.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

/* 127.255.255.254: a loopback address that no program binds by itself. */
#define UNUSED_ADDRESS 0x7ffffffeu
#define LINKS_READ_MAX 100000 /* descriptors of all processes that are scanned */
#define FRESH_TIMES 20        /* a scan is cached for this many times its duration */

static int bind_there(const void *address, socklen_t size, int reuse)
{
    int family = ((const struct sockaddr *)address)->sa_family;
    autoclose int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return errno;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse);
    if (family == AF_INET6) setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){1}, sizeof(int));
    return bind(fd, address, size) == 0 ? 0 : errno;
}

/* The errno of a bind, or 0. */
static int try_ip4(in_addr_t address, unsigned number, int reuse)
{
    struct sockaddr_in four = {.sin_family = AF_INET,
                               .sin_addr.s_addr = htonl(address),
                               .sin_port = htons((uint16_t)number)};
    return bind_there(&four, sizeof four, reuse);
}

/* The machine may have no IPv6. */
static int try_ip6(unsigned number, int reuse)
{
    struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_port = htons((uint16_t)number)};
    int error = bind_there(&six, sizeof six, reuse);
    return error == EAFNOSUPPORT || error == EADDRNOTAVAIL ? 0 : error;
}

bool port_is_free(unsigned number)
{
    return try_ip4(INADDR_ANY, number, 0) == 0 && try_ip6(number, 0) == 0;
}

bool port_is_bindable(unsigned number)
{
    return try_ip4(INADDR_ANY, number, 1) != EADDRINUSE && try_ip6(number, 1) != EADDRINUSE;
}

bool port_is_taken(unsigned number)
{
    return try_ip4(UNUSED_ADDRESS, number, 1) == EADDRINUSE;
}

struct port_owners {
    GHashTable *sockets; /* port → the inode of a socket that has it */
    GHashTable *pids;    /* inode → the first process that holds the socket; 0: none is seen */
    int64_t fresh_until_us;
};

struct port_owners *port_owners_new(void)
{
    struct port_owners *owners = g_new0(struct port_owners, 1);
    owners->sockets = g_hash_table_new(NULL, NULL);
    owners->pids = g_hash_table_new(NULL, NULL);
    return owners;
}

void port_owners_free(struct port_owners *owners)
{
    if (owners == NULL) return;
    g_hash_table_destroy(owners->sockets);
    g_hash_table_destroy(owners->pids);
    g_free(owners);
}

static void record_socket(unsigned port, unsigned long inode, void *sockets)
{
    g_hash_table_insert(sockets, GUINT_TO_POINTER(port), GSIZE_TO_POINTER(inode));
}

struct descriptor_scan {
    GHashTable *pids; /* of struct port_owners */
    pid_t current;
    unsigned links_read;
};

static bool record_descriptor(unsigned long inode, void *data)
{
    struct descriptor_scan *scan = data;
    if (inode != 0 && !g_hash_table_contains(scan->pids, GSIZE_TO_POINTER(inode)))
        g_hash_table_insert(scan->pids, GSIZE_TO_POINTER(inode), GINT_TO_POINTER(scan->current));
    scan->links_read++;
    return scan->links_read < LINKS_READ_MAX;
}

static void scan_process(pid_t pid, void *data)
{
    struct descriptor_scan *scan = data;
    scan->current = pid;
    if (scan->links_read < LINKS_READ_MAX) proc_each_descriptor(pid, record_descriptor, scan);
}

static void scan(struct port_owners *owners)
{
    int64_t began_us = g_get_monotonic_time();
    g_hash_table_remove_all(owners->sockets);
    g_hash_table_remove_all(owners->pids);
    proc_each_tcp_socket(record_socket, owners->sockets);
    proc_each_process(scan_process, &(struct descriptor_scan){.pids = owners->pids});
    int64_t ended_us = g_get_monotonic_time();
    owners->fresh_until_us = ended_us + FRESH_TIMES * (ended_us - began_us);
}

static char *describe(unsigned pid)
{
    char program[PROC_NAME_SIZE], child[LIMIT_CHILD_NAME_SIZE + 1];
    proc_read_name((pid_t)pid, program);
    if (proc_read_variable((pid_t)pid, "BROOD_NAME", child, sizeof child))
        return g_strdup_printf("child '%s' (pid %u, %s)", child, pid, program);
    return g_strdup_printf("pid %u (%s)", pid, program);
}

/* 0: no visible process. Scans again for a socket that the cache does not have. */
static unsigned pid_of(struct port_owners *owners, gpointer inode)
{
    if (g_get_monotonic_time() >= owners->fresh_until_us ||
        !g_hash_table_contains(owners->pids, inode))
        scan(owners);
    if (!g_hash_table_contains(owners->pids, inode)) g_hash_table_insert(owners->pids, inode, NULL);
    return GPOINTER_TO_UINT(g_hash_table_lookup(owners->pids, inode));
}

/* Prefers a listening socket. */
static gpointer socket_of(struct port_owners *owners, unsigned number)
{
    unsigned long listening = listener_socket(number);
    if (listening != 0) return GSIZE_TO_POINTER(listening);
    if (g_get_monotonic_time() >= owners->fresh_until_us) scan(owners);
    return g_hash_table_lookup(owners->sockets, GUINT_TO_POINTER(number));
}

bool port_owners_know(struct port_owners *owners, unsigned number)
{
    return pid_of(owners, socket_of(owners, number)) != 0;
}

char *port_owners_describe_socket(struct port_owners *owners, unsigned long inode)
{
    unsigned pid = pid_of(owners, GSIZE_TO_POINTER(inode));
    return pid != 0 ? describe(pid) : g_strdup("a process that the agent cannot see");
}

char *port_owners_describe(struct port_owners *owners, unsigned number)
{
    return port_owners_describe_socket(owners, GPOINTER_TO_SIZE(socket_of(owners, number)));
}
