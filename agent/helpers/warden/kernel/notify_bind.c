#include "agent/helpers/warden/kernel/notify_bind.h"
#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

static bool bind_for_all_users(int descriptor, const struct sockaddr_un *address)
{
    if (setsockopt(descriptor, SOL_SOCKET, SO_PASSCRED, &(int){1}, sizeof(int)) != 0) return false;
    if (bind(descriptor, (const struct sockaddr *)address, sizeof *address) != 0) return false;
    return address->sun_path[0] == '\0' || chmod(address->sun_path, 0666) == 0;
}

int notify_bind(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if ((path[0] != '/' && path[0] != '@') || strlen(path) >= sizeof address.sun_path) {
        errno = EINVAL;
        return -1;
    }
    memcpy(address.sun_path, path, strlen(path) + 1);
    if (path[0] == '@') address.sun_path[0] = '\0';
    int descriptor = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (descriptor < 0) return -1;
    if (bind_for_all_users(descriptor, &address)) return descriptor;
    close_if_open(&descriptor);
    return -1;
}

ssize_t notify_receive(int descriptor, char *bytes, size_t size_max, int flags, pid_t *sender)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(struct ucred))]; /* no room for descriptors: they are closed */
    } control;
    struct iovec part = {.iov_base = bytes, .iov_len = size_max};
    struct msghdr message = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};
    struct ucred credentials = {.pid = 0};
    ssize_t size = recvmsg(descriptor, &message, flags | MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    const struct cmsghdr *first = size < 0 ? NULL : CMSG_FIRSTHDR(&message);
    if (first != NULL && first->cmsg_level == SOL_SOCKET && first->cmsg_type == SCM_CREDENTIALS &&
        first->cmsg_len >= CMSG_LEN(sizeof credentials))
        memcpy(&credentials, CMSG_DATA(first), sizeof credentials);
    *sender = credentials.pid;
    return size;
}

void notify_unlink(int descriptor)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char relay[sizeof address.sun_path + sizeof NOTIFY_RELAY_SUFFIX];
    if (getsockname(descriptor, (struct sockaddr *)&address, &(socklen_t){sizeof address}) != 0)
        return;
    if (address.sun_path[0] == '\0') return;
    snprintf(relay, sizeof relay, "%s" NOTIFY_RELAY_SUFFIX, address.sun_path);
    unlink(relay);
    unlink(address.sun_path);
}
