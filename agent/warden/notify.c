#include "agent/warden/notify.h"
#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define VARIABLE "NOTIFY_SOCKET=@"

static const char *find_name(char *const *variables)
{
    for (; *variables != NULL; variables++)
        if (strncmp(*variables, VARIABLE, sizeof VARIABLE - 1) == 0)
            return *variables + sizeof VARIABLE - 1;
    return "";
}

int notify_open(char *const *variables)
{
    const char *name = find_name(variables);
    struct sockaddr_un address = {.sun_family = AF_UNIX}; /* its path begins with a zero */
    size_t size = strlen(name);
    if (size == 0 || size >= sizeof address.sun_path) {
        errno = EINVAL;
        return -1;
    }
    memcpy(address.sun_path + 1, name, size);
    int descriptor = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (descriptor < 0) return -1;
    socklen_t length = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + size);
    if (setsockopt(descriptor, SOL_SOCKET, SO_PASSCRED, &(int){1}, sizeof(int)) != 0 ||
        bind(descriptor, (struct sockaddr *)&address, length) != 0) {
        int saved = errno;
        close(descriptor);
        errno = saved;
        return -1;
    }
    return descriptor;
}
