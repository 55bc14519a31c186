/* stop_signals.h — SIGTERM and SIGINT on a loop that waits for something. */
#ifndef BROOD_SERVER_STOP_SIGNALS_H
#define BROOD_SERVER_STOP_SIGNALS_H

#include <signal.h>
#include <uv.h>

struct stop_signals {
    uv_signal_t terminate, interrupt;
    sigset_t former; /* the thread's mask */
    void (*asked)(void *data);
    void *data;
};
/* Calls `asked(data)` from the loop, also for a signal that came before while it was blocked. */
void stop_signals_open(struct stop_signals *signals, uv_loop_t *loop, void (*asked)(void *data),
                       void *data);
/* Gone once the loop has closed it. */
void stop_signals_close(struct stop_signals *signals);

#endif
