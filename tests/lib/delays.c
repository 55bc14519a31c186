/* delays.c — preloaded into brood's daemons: threads that wake up late, as on a busy machine.
 *   DELAYS_SEED     selects the wake-ups that are delayed, and for how long
 *   DELAYS_MAX_MS   the longest delay
 *
 * Each thread has its own sequence of random numbers. The order of wake-ups is still the kernel's,
 * so a seed makes a race likely again, but not certain. The warden is linked statically, and is
 * not delayed. */
#include <dlfcn.h>
#include <errno.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* After a delay, a thread is left alone for this many times as long, so that it makes progress. */
#define RESPITE 6

#define NEXT(function)                                                                             \
    static typeof(function) *next;                                                                 \
    if (next == NULL) *(void **)&next = dlsym(RTLD_NEXT, #function)

static unsigned seed;
static int64_t max_us; /* 0: nothing is delayed */
static atomic_uint thread_count;
static thread_local struct {
    unsigned random;
    int one_in; /* of its wake-ups are delayed; 0 before the first */
    int64_t respite_until_us;
} thread __attribute__((tls_model("initial-exec")));

__attribute__((constructor)) static void read_settings(void)
{
    const char *seed_text = getenv("DELAYS_SEED"), *max_text = getenv("DELAYS_MAX_MS");
    bool is_brood = strncmp(program_invocation_short_name, "brood", strlen("brood")) == 0;
    if (seed_text == NULL || max_text == NULL || !is_brood) return;
    seed = (unsigned)strtoul(seed_text, NULL, 10);
    max_us = 1000 * strtol(max_text, NULL, 10);
}

static int64_t now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* Returns the delay of this wake-up, which is usually 0. A race needs one thread to overtake
 * another, so some threads are delayed much more often than others. */
static int64_t draw_delay_us(void)
{
    if (max_us == 0) return 0;
    if (thread.one_in == 0) {
        thread.random = seed + 2654435761u * ++thread_count;
        thread.one_in = 2 << rand_r(&thread.random) % 5;
    }
    if (rand_r(&thread.random) % thread.one_in != 0) return 0;
    int64_t delay_us = max_us >> rand_r(&thread.random) % 6;
    if (now_us() < thread.respite_until_us) return 0;
    thread.respite_until_us = now_us() + (1 + RESPITE) * delay_us;
    return delay_us;
}

static void pause_us(int64_t delay_us)
{
    int saved = errno;
    if (delay_us > 0) usleep((useconds_t)delay_us);
    errno = saved;
}

int epoll_wait(int epoll, struct epoll_event *events, int count, int ms)
{
    NEXT(epoll_wait);
    int result = next(epoll, events, count, ms);
    if (ms != 0) pause_us(draw_delay_us());
    return result;
}

int poll(struct pollfd *polled, nfds_t count, int ms)
{
    NEXT(poll);
    int result = next(polled, count, ms);
    if (ms != 0) pause_us(draw_delay_us());
    return result;
}

/* libuv's threads wait here. A thread that wakes late does not hold the mutex meanwhile. */
int pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex)
{
    NEXT(pthread_cond_wait);
    int result = next(condition, mutex);
    int64_t delay_us = draw_delay_us();
    if (delay_us > 0) {
        pthread_mutex_unlock(mutex);
        pause_us(delay_us);
        pthread_mutex_lock(mutex);
    }
    return result;
}

/* GLib's mutexes and conditions wait here. */
long syscall(long number, ...)
{
    NEXT(syscall);
    long words[6];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < 6; i++)
        words[i] = va_arg(arguments, long);
    va_end(arguments);
    long result = next(number, words[0], words[1], words[2], words[3], words[4], words[5]);
    if (number == SYS_futex && (int)words[1] == FUTEX_WAIT_PRIVATE) pause_us(draw_delay_us());
    return result;
}
