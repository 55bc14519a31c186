/* descriptor_passing.h — messages that may carry a descriptor, on Unix sockets of the type
 * SOCK_SEQPACKET. No function blocks, and each returns -1 or false with errno. Any thread. */
#ifndef BROOD_BASE_FILES_DESCRIPTOR_PASSING_H
#define BROOD_BASE_FILES_DESCRIPTOR_PASSING_H

#include <sys/types.h>

/* These return a new socket with the address `directory`/`name`, whose path may have any length.
 */
int descriptor_socket_bind(const char *directory, const char *name);
int descriptor_socket_connect(const char *directory, const char *name);

/* An abstract address that the kernel has chosen, as text. Only processes in the same network
 * namespace can connect to it. */
struct socket_name {
    char text[sizeof "fffff"];
};
/* These return a new socket, and set `own` to its address. `peer` is untrusted. */
int descriptor_socket_listen(struct socket_name *own);
int descriptor_socket_dial(const char *peer, struct socket_name *own);
/* Returns the waiting connection from `peer`, and closes those before it. */
int descriptor_socket_accept(int listener, const char *peer);

/* Sends one message, with a duplicate of `fd` unless that is -1. */
bool descriptor_send(int socket, const void *bytes, size_t size, int fd);
/* As recv(2). Sets `*fd` to the message's descriptor, which the caller owns, or to -1. */
ssize_t descriptor_receive(int socket, void *bytes, size_t size, int *fd);

#endif
