#include "tests/lib/ports.h"

#include <arpa/inet.h>
#include <check.h>
#include <sys/socket.h>
#include <unistd.h>

/* Below the ephemeral ports, which an outgoing connection could occupy at any moment. */
enum { PORT_FIRST = 23000, PORT_COUNT = 2000 };

static int bind_to(int type, unsigned port)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                  .sin_port = htons((uint16_t)port)};
    int bound = socket(AF_INET, type | SOCK_CLOEXEC, 0);
    ck_assert_int_ge(bound, 0);
    if (bind(bound, (struct sockaddr *)&address, sizeof address) == 0) return bound;
    close(bound);
    return -1;
}

/* A UDP socket with the same number reserves the port. It can be bound only once, and is released
 * when the process exits. */
unsigned port_reserve(void)
{
    static unsigned tried;
    for (; tried < PORT_COUNT; tried++) {
        unsigned port = PORT_FIRST + ((unsigned)getpid() * 7 + tried) % PORT_COUNT;
        int sign = bind_to(SOCK_DGRAM, port);
        if (sign < 0) continue;
        int probe = bind_to(SOCK_STREAM, port);
        if (probe < 0) {
            close(sign);
            continue;
        }
        close(probe);
        tried++;
        return port;
    }
    ck_abort_msg("no free port");
}
