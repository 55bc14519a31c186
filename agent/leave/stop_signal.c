#include "agent/leave/stop_signal.h"
#include <signal.h>
#include <unistd.h>

static struct {
    uv_async_t async;
    stop_signal_function *received;
    void *data;
} waker;
static volatile sig_atomic_t from_warden, from_others;

static void on_signal(int number, siginfo_t *info, void *context)
{
    (void)context;
    if (info->si_pid == getppid() && number != SIGUSR1) from_warden = 1;
    else from_others = 1;
    uv_async_send(&waker.async);
}

static void on_woken(uv_async_t *async)
{
    (void)async;
    /* Clear each flag first: a later signal then wakes the loop again. */
    if (from_others) {
        from_others = 0;
        waker.received(false, waker.data);
    }
    if (from_warden) {
        from_warden = 0;
        waker.received(true, waker.data);
    }
}

static void listen_to(void (*handler)(int, siginfo_t *, void *))
{
    struct sigaction action = {.sa_flags = SA_RESTART};
    if (handler != NULL) {
        action.sa_sigaction = handler;
        action.sa_flags |= SA_SIGINFO;
    } else {
        action.sa_handler = SIG_IGN; /* the agent is already exiting */
    }
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGUSR1, &action, NULL);
}

void stop_signal_open(uv_loop_t *loop, stop_signal_function *received, void *data)
{
    waker.received = received;
    waker.data = data;
    uv_async_init(loop, &waker.async, on_woken);
    listen_to(on_signal);
}

void stop_signal_close(void)
{
    listen_to(NULL);
    uv_close((uv_handle_t *)&waker.async, NULL);
}
