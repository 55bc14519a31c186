#!/bin/bash
# Linux 7.3. The table of a process's descriptors doubles when it is full: at 64, 128, 256 and so on. If it is shared, with a
# thread or by CLONE_FILES, the call that needs the room sleeps for an RCU grace period, be it a dup, a non-blocking accept or a
# recvmsg with descriptors. So an event loop stalls for milliseconds at each doubling, merely because an idle thread exists.
# The table never shrinks: one dup to a high number before the first thread avoids it.
#
# Seen: "grown on demand: 2 sleeps, 28.8 ms" and "grown ahead: 0 sleeps, 0.2 ms" (from bash, whose table has 256 already).
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
cat >grow.c <<'END'
#define _GNU_SOURCE
#include <pthread.h>
#include <stdio.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

static void *idle(void *nothing)
{
    pause();
    return nothing;
}

int main(int argc, char **argv)
{
    struct timespec begin, end;
    struct rusage before, after;
    int ahead = argc > 1;
    if (ahead) close(dup2(1, 1023));
    pthread_create(&(pthread_t){0}, NULL, idle, argv);
    clock_gettime(CLOCK_MONOTONIC, &begin);
    getrusage(RUSAGE_THREAD, &before);
    for (int i = 0; i < 1000; i++)
        if (dup(1) < 0) return 2;
    getrusage(RUSAGE_THREAD, &after);
    clock_gettime(CLOCK_MONOTONIC, &end);
    long sleeps = after.ru_nvcsw - before.ru_nvcsw;
    printf("1000 dups, grown %s: %ld sleeps, %.1f ms\n", ahead ? "ahead" : "on demand", sleeps,
           (end.tv_sec - begin.tv_sec) * 1e3 + (end.tv_nsec - begin.tv_nsec) / 1e6);
    return ahead != (sleeps == 0);
}
END
cc -pthread grow.c -o grow
./grow
./grow ahead
