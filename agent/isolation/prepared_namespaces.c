#include "agent/isolation/prepared_namespaces.h"
#include "agent/isolation/network_namespace.h"
#include "agent/isolation/system_root.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/message.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <linux/if_tun.h>
#include <linux/sockios.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

struct prepared_namespaces {
    /* A pair of sockets. Runners receive the spare network from theirs, and then send a byte. */
    int own_end, runners_end;
    uint64_t inode; /* of `runners_end` */
    int root;       /* the mount namespace; a copy of `runners_end` while there is none */
    GThread *thread;
};

/* ---------------------------------------------------------------- the agent */

/* These two leave their thread in other namespaces. They do not report a failure, because a runner
 * then repeats the work, and explains it as the reason why its child does not start. */

static void *make_root(void *data)
{
    const struct prepared_namespaces *prepared = data;
    /* /sys must show neither the interfaces of the node, nor those of a child. */
    if (unshare(CLONE_FS | CLONE_NEWNET) != 0) return NULL;
    umask(022);
    if (!system_root_make()) return NULL;
    autoclose int root = open("/proc/thread-self/ns/mnt", O_RDONLY | O_CLOEXEC);
    if (root >= 0) dup3(root, prepared->root, O_CLOEXEC);
    return NULL;
}

static void *make_network(void *data)
{
    const struct prepared_namespaces *prepared = data;
    autoclose int tun = -1;
    if (network_namespace_make(&tun) == NULL) descriptor_send(prepared->own_end, "", 1, tun);
    return NULL;
}

static void run_in_new_thread(GThreadFunc function, struct prepared_namespaces *prepared)
{
    GThread *thread = g_thread_try_new("namespace", function, prepared, NULL);
    if (thread != NULL) g_thread_join(thread);
}

static bool has_spare_network(const struct prepared_namespaces *prepared)
{
    int unread_bytes = 0;
    return ioctl(prepared->own_end, SIOCOUTQ, &unread_bytes) != 0 || unread_bytes > 0;
}

/* A mount on the node reaches the root by itself only if the node shares its mounts. */
static void *keep_prepared(void *data)
{
    enum { RUNNERS, MOUNTS };
    struct prepared_namespaces *prepared = data;
    autoclose int mounts = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
    struct pollfd sources[] = {[RUNNERS] = {.fd = prepared->own_end, .events = POLLIN},
                               [MOUNTS] = {.fd = mounts, .events = POLLPRI, .revents = POLLPRI}};
    while ((sources[RUNNERS].revents & POLLHUP) == 0) {
        if (sources[MOUNTS].revents != 0) {
            dup3(prepared->runners_end, prepared->root, O_CLOEXEC);
            run_in_new_thread(make_root, prepared);
        }
        for (char byte; recv(prepared->own_end, &byte, sizeof byte, 0) > 0;) {}
        if (!has_spare_network(prepared)) run_in_new_thread(make_network, prepared);
        poll(sources, G_N_ELEMENTS(sources), -1);
    }
    return NULL;
}

struct prepared_namespaces *prepared_namespaces_open(void)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) != 0)
        return NULL;
    struct prepared_namespaces *prepared = g_new(struct prepared_namespaces, 1);
    *prepared = (struct prepared_namespaces){
        .own_end = ends[0], .runners_end = ends[1], .root = fcntl(ends[1], F_DUPFD_CLOEXEC, 0)};
    struct stat status;
    if (prepared->root >= 0 && fstat(prepared->runners_end, &status) == 0) {
        prepared->inode = status.st_ino;
        prepared->thread = g_thread_try_new("namespaces", keep_prepared, prepared, NULL);
    }
    if (prepared->thread == NULL) g_clear_pointer(&prepared, prepared_namespaces_close);
    return prepared;
}

void prepared_namespaces_close(struct prepared_namespaces *prepared)
{
    if (prepared == NULL) return;
    shutdown(prepared->own_end, SHUT_RDWR);
    if (prepared->thread != NULL) g_thread_join(prepared->thread);
    close_if_open(&prepared->own_end);
    close_if_open(&prepared->runners_end);
    close_if_open(&prepared->root);
    g_free(prepared);
}

Brood__PreparedNamespaces *prepared_namespaces_describe(const struct prepared_namespaces *prepared)
{
    Brood__PreparedNamespaces *where = message_new(&brood__prepared_namespaces__descriptor);
    where->agent_pid = getpid();
    where->socket_fd = prepared->runners_end;
    where->socket_inode = prepared->inode;
    where->root_fd = prepared->root;
    return where;
}

/* ---------------------------------------------------------------- a runner */

/* Returns a copy of the agent's descriptor `number`, or -1. The agent may have exited, and left its
 * pid to any process, so this first looks for the agent's socket there. */
static int take_descriptor(const Brood__PreparedNamespaces *where, int number)
{
    autoclose int agent = (int)syscall(SYS_pidfd_open, where->agent_pid, 0);
    if (agent < 0) return -1;
    autoclose int socket = (int)syscall(SYS_pidfd_getfd, agent, where->socket_fd, 0);
    struct stat status;
    if (socket < 0 || fstat(socket, &status) != 0) return -1;
    if (!S_ISSOCK(status.st_mode) || status.st_uid != 0 || status.st_ino != where->socket_inode)
        return -1;
    return (int)syscall(SYS_pidfd_getfd, agent, number, 0);
}

bool prepared_namespaces_enter_root(const Brood__PreparedNamespaces *where)
{
    autoclose int root = where != NULL ? take_descriptor(where, where->root_fd) : -1;
    return root >= 0 && setns(root, CLONE_NEWNS) == 0;
}

int prepared_namespaces_enter_network(const Brood__PreparedNamespaces *where)
{
    autoclose int socket = where != NULL ? take_descriptor(where, where->socket_fd) : -1;
    if (socket < 0) return -1;
    char byte = 0;
    int tun;
    descriptor_receive(socket, &byte, sizeof byte, &tun);
    descriptor_send(socket, &byte, sizeof byte, -1);
    if (tun < 0) return -1;
    autoclose int network = ioctl(tun, TUNGETDEVNETNS);
    if (network >= 0 && setns(network, CLONE_NEWNET) == 0) return tun;
    close(tun);
    return -1;
}
