/* busy_daemon.h — stands before libmicrohttpd's MHD_get_timeout in the program that it is linked
 * with. */
#ifndef BROOD_TESTS_LIB_BUSY_DAEMON_H
#define BROOD_TESTS_LIB_BUSY_DAEMON_H

#include <stdbool.h>

/* From now on every daemon says that it has more to do at once, or the truth again. Any thread. */
void busy_daemon_set(bool busy);

#endif
