/* socket_owner.h — keeps root's privileges out of the connections that brood makes for a child. */
#ifndef BROOD_BASE_PROC_SOCKET_OWNER_H
#define BROOD_BASE_PROC_SOCKET_OWNER_H

#include <unistd.h>

/* Below the users of lib/model/spec/isolation.h. No process runs as it. */
#define DISOWNED_SOCKET_UID 0x6ffffff0u

/* Call it before connecting to an address that a spec has chosen, because the proxy admits a local
 * socket by its owner. It can fail only where there is no such user to change to, and a process's
 * children then have its user anyway. Any thread. */
static inline void socket_disown(int fd)
{
    [[maybe_unused]] int result = fchown(fd, DISOWNED_SOCKET_UID, (gid_t)-1);
}

#endif
