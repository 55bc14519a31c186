#include "agent/helpers/warden/channel_socket.h"
#include "agent/helpers/warden/files.h"
#include "agent/helpers/warden/kernel/spawn.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/proc/proc.h"
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define ANCESTORS_MAX 32

static int listener = -1;

void channel_socket_open(void)
{
    if (files_make_public_directory(WARDEN_CHANNEL_DIRECTORY))
        listener = files_listen(WARDEN_CHANNEL_SOCKET, 0666);
    if (listener >= 0) {
        if (loop_add(listener, EPOLLIN | EPOLLET, SOURCE_CHANNEL, 0)) return;
    }
    log_warning("BROOD_CHANNEL_SOCKET will not work: %s", log_why(errno));
}

/* Returns the entry from whose session the client descends, or NULL. */
static struct process *find_owner(int client)
{
    struct ucred peer;
    if (getsockopt(client, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) != 0)
        return NULL;
    /* Another user's process may have connected and exited, and left its pid to a child. */
    if (peer.uid != 0 && !proc_has_user(peer.pid, peer.uid)) return NULL;
    pid_t pid = peer.pid;
    for (unsigned i = 0; i < ANCESTORS_MAX && pid > 1; i++) {
        pid_t session = getsid(pid);
        struct process *process = session > 0 ? table_find_pid(session) : NULL;
        if (process != NULL) return process;
        pid = proc_parent(pid);
    }
    return NULL;
}

void channel_socket_on_client(void)
{
    int client = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (client < 0) return;
    /* Rearmed only after a success: the loop must not spin while it is out of descriptors. */
    loop_change(listener, EPOLLIN | EPOLLET, SOURCE_CHANNEL, 0);
    struct process *process = find_owner(client);
    if (process != NULL && process->channel_peer >= 0 && process->connection < 0) {
        process->connection = fcntl(client, F_DUPFD_CLOEXEC, SPAWN_LOW_DESCRIPTORS);
        if (process->exec_done) link_notify(process, UNSENT_CONNECTED);
    }
    close(client);
}
