/* stop_signal.h — receives SIGTERM and SIGINT and detects whether the warden sent them, which libuv
 * does not report. Only one instance per process. */
#ifndef BROOD_AGENT_LEAVE_STOP_SIGNAL_H
#define BROOD_AGENT_LEAVE_STOP_SIGNAL_H

#include <uv.h>

/* Called in the loop. A signal from the warden requests a leave; any other terminates only this
 * process. So does SIGUSR1, which the warden sends for a reload. */
typedef void stop_signal_function(bool from_warden, void *data);
void stop_signal_open(uv_loop_t *loop, stop_signal_function *received, void *data);
void stop_signal_close(void);

#endif
