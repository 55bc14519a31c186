#!/bin/bash
# libuv 1.44.2-1+deb12u1 (Debian 12). uv_async_send wakes the loop with a write, and marks the handle as ready only afterwards. A sender
# that loses its processor in between (often to the thread that it has just woken) holds up the whole loop, which spins meanwhile.
# Here the sender is kept away for 200 ms.
#
# Seen: "the callback came after 200 ms, for 200 of which the loop was on a processor".
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download libuv1=1.44.2-1+deb12u1 libuv1-dev=1.44.2-1+deb12u1 >/dev/null 2>&1
for package in libuv1*.deb; do dpkg -x "$package" installed; done
cat >wake.c <<'END'
#include <stdio.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#define AWAY_MS 200
static _Thread_local int is_sender;

/* As if the sender were preempted at the end of the system call. */
ssize_t write(int fd, const void *bytes, size_t size)
{
    ssize_t written = syscall(SYS_write, fd, bytes, size);
    if (is_sender) usleep(AWAY_MS * 1000);
    return written;
}

static long ms_of(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void send_once(void *async)
{
    is_sender = 1;
    uv_async_send(async);
}

static void on_wake(uv_async_t *async)
{
    uv_stop(async->loop);
}

int main(void)
{
    uv_async_t async;
    uv_thread_t sender;
    uv_async_init(uv_default_loop(), &async, on_wake);
    long took = -ms_of(CLOCK_MONOTONIC), ran = -ms_of(CLOCK_THREAD_CPUTIME_ID);
    uv_thread_create(&sender, send_once, &async);
    uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    took += ms_of(CLOCK_MONOTONIC), ran += ms_of(CLOCK_THREAD_CPUTIME_ID);
    uv_thread_join(&sender);
    printf("the callback came after %ld ms, for %ld of which the loop was on a processor\n", took, ran);
    return took >= AWAY_MS && ran >= AWAY_MS / 4 ? 0 : 1;
}
END
library=$(dirname "$(find installed -name 'libuv.so.1')")
cc -Iinstalled/usr/include wake.c -o wake "$library"/libuv.so.1
LD_LIBRARY_PATH=$library ./wake
