/* ports.h — allocates ports for a test's servers without conflicts with parallel tests. */
#ifndef BROOD_TESTS_LIB_PORTS_H
#define BROOD_TESTS_LIB_PORTS_H

/* Returns a free TCP port that is reserved until this process exits. A server can therefore close
 * the port and open it again. */
unsigned port_reserve(void);

#endif
