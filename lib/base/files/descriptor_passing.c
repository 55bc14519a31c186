#include "lib/base/files/descriptor_passing.h"
#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#define NAME_BYTES (sizeof(struct socket_name) - 1)
#define ABSTRACT_ADDRESS_BYTES (offsetof(struct sockaddr_un, sun_path) + 1 + NAME_BYTES)
#define BACKLOG 64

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

static int open_abstract(struct socket_name *own)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) return -1;
    int result = bind(fd, (struct sockaddr *)&address, sizeof address.sun_family);
    if (result == 0)
        result = getsockname(fd, (struct sockaddr *)&address, &(socklen_t){sizeof address});
    if (result != 0) close_if_open(&fd);
    *own = (struct socket_name){};
    memcpy(own->text, address.sun_path + 1, NAME_BYTES);
    return result == 0 ? fd : -1;
}

int descriptor_socket_listen(struct socket_name *own)
{
    int fd = open_abstract(own);
    if (fd < 0 || listen(fd, BACKLOG) == 0) return fd;
    close_if_open(&fd);
    return -1;
}

int descriptor_socket_dial(const char *peer, struct socket_name *own)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    memcpy(address.sun_path + 1, peer, strnlen(peer, NAME_BYTES));
    int fd = open_abstract(own);
    if (fd < 0 || connect(fd, (struct sockaddr *)&address, ABSTRACT_ADDRESS_BYTES) == 0) return fd;
    close_if_open(&fd);
    return -1;
}

int descriptor_socket_accept(int listener, const char *peer)
{
    for (int i = 0; i <= BACKLOG; i++) {
        struct sockaddr_un address = {};
        socklen_t size = sizeof address;
        int fd =
            accept4(listener, (struct sockaddr *)&address, &size, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd < 0) return -1;
        bool is_abstract = size == ABSTRACT_ADDRESS_BYTES && address.sun_path[0] == '\0';
        if (is_abstract && strcmp(address.sun_path + 1, peer) == 0) return fd;
        close_if_open(&fd);
    }
    errno = EAGAIN;
    return -1;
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
