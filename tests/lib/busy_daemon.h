/* busy_daemon.h — wraps libmicrohttpd's MHD_get_timeout in the program that it is linked with. */
#ifndef BROOD_TESTS_LIB_BUSY_DAEMON_H
#define BROOD_TESTS_LIB_BUSY_DAEMON_H

/* Sets whether every daemon reports that it has work to do immediately, instead of its real
 * timeout. May be called from any thread. */
void busy_daemon_set(bool busy);

#endif
