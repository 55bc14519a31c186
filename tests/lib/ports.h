/* ports.h — ports for servers that a test starts, while other tests do the same. */
#ifndef BROOD_TESTS_LIB_PORTS_H
#define BROOD_TESTS_LIB_PORTS_H

/* A TCP port on which nobody listens, and which no other test is given before this process has
 * ended. It stays good for a server that is closed and opened again. */
unsigned port_reserve(void);

#endif
