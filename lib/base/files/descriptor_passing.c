#include "lib/base/files/descriptor_passing.h"
#include "lib/base/files/autoclose.h"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

union control {
    struct cmsghdr header;
    char space[CMSG_SPACE(sizeof(int))];
};

/* An address has at most 107 bytes, so it names the directory by a descriptor. */
static int open_socket(const char *directory, const char *name, bool binds)
{
    autoclose int parent = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (parent < 0) return -1;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%s", parent, name);
    int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), result = -1;
    if (fd >= 0 && binds) result = bind(fd, (struct sockaddr *)&address, sizeof address);
    else if (fd >= 0) result = connect(fd, (struct sockaddr *)&address, sizeof address);
    if (result != 0) close_if_open(&fd);
    return result == 0 ? fd : -1;
}

int descriptor_socket_bind(const char *directory, const char *name)
{
    return open_socket(directory, name, true);
}

int descriptor_socket_connect(const char *directory, const char *name)
{
    return open_socket(directory, name, false);
}

bool descriptor_send(int socket, const void *bytes, size_t size, int fd)
{
    union control control = {.space = {0}};
    struct iovec part = {(void *)bytes, size};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1};
    if (fd >= 0) {
        control.header.cmsg_len = CMSG_LEN(sizeof fd);
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        memcpy(CMSG_DATA(&control.header), &fd, sizeof fd);
        message.msg_control = &control;
        message.msg_controllen = sizeof control;
    }
    return sendmsg(socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0;
}

/* The buffer has room for exactly one descriptor, so the kernel closes any others. */
ssize_t descriptor_receive(int socket, void *bytes, size_t size, int *fd)
{
    union control control;
    struct iovec part = {bytes, size};
    struct msghdr message = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = CMSG_LEN(sizeof *fd)};
    *fd = -1;
    ssize_t received = recvmsg(socket, &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    const struct cmsghdr *header = received >= 0 ? CMSG_FIRSTHDR(&message) : NULL;
    if (header != NULL && header->cmsg_type == SCM_RIGHTS &&
        header->cmsg_len == CMSG_LEN(sizeof *fd))
        memcpy(fd, CMSG_DATA(header), sizeof *fd);
    return received;
}
