#include "agent/processes/child_network.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <sched.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int node_network = -1;

bool child_network_is_private(pid_t runner)
{
    g_autofree char *path = g_strdup_printf("/proc/%d/ns/net", runner);
    struct stat own, other;
    return stat("/proc/thread-self/ns/net", &own) == 0 && stat(path, &other) == 0 &&
           own.st_ino != other.st_ino;
}

int child_network_open(pid_t runner)
{
    return (int)syscall(SYS_pidfd_open, runner, 0);
}

bool child_network_enter(int runner)
{
    if (node_network < 0) node_network = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
    return node_network >= 0 && setns(runner, CLONE_NEWNET) == 0;
}

void child_network_leave(void)
{
    if (setns(node_network, CLONE_NEWNET) != 0)
        g_error("cannot return to the node's network: %s", g_strerror(errno));
}

int child_network_socket(int runner, int family)
{
    if (!child_network_enter(runner)) return -1;
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    child_network_leave();
    return fd;
}
