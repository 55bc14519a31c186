#include "server/stop_signals.h"
#include <signal.h>

static void on_signal(uv_signal_t *handle, int number)
{
    const struct stop_signals *signals = handle->data;
    (void)number;
    signals->asked(signals->data);
}

void stop_signals_open(struct stop_signals *signals, uv_loop_t *loop, void (*asked)(void *data),
                       void *data)
{
    signals->asked = asked;
    signals->data = data;
    uv_signal_init(loop, &signals->terminate);
    uv_signal_init(loop, &signals->interrupt);
    signals->terminate.data = signals->interrupt.data = signals;
    uv_signal_start(&signals->terminate, on_signal, SIGTERM);
    uv_signal_start(&signals->interrupt, on_signal, SIGINT);
    sigset_t heard;
    sigemptyset(&heard);
    sigaddset(&heard, SIGTERM);
    sigaddset(&heard, SIGINT);
    pthread_sigmask(SIG_UNBLOCK, &heard, &signals->former);
}

void stop_signals_close(struct stop_signals *signals)
{
    pthread_sigmask(SIG_SETMASK, &signals->former, NULL);
    uv_close((uv_handle_t *)&signals->terminate, NULL);
    uv_close((uv_handle_t *)&signals->interrupt, NULL);
}
