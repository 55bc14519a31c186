#include "lib/base/log/trace.h"

#include "lib/base/clock.h"
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define HEAD_SIZE 120 /* few lines are longer; the rest is stored in rarely touched pages */

/* A sequence lock: the reader may be a signal handler that has interrupted the writer. */
struct slot {
    atomic_ulong number; /* of its line, from 1; 0: being written */
    atomic_char head[HEAD_SIZE];
};

static struct ring {
    atomic_ulong count;
    struct slot slots[TRACE_LINES];
    atomic_char tails[TRACE_LINES][TRACE_LINE_SIZE - HEAD_SIZE];
} rings[TRACE_TOPICS];

static atomic_char *character_at(struct ring *ring, unsigned long number, size_t column)
{
    size_t row = number % TRACE_LINES;
    return column < HEAD_SIZE ? &ring->slots[row].head[column]
                              : &ring->tails[row][column - HEAD_SIZE];
}

void trace_record(enum trace_topic topic, const char *format, ...)
{
    static const char *const names[] = {
        [TRACE_SERVER] = "server", [TRACE_LEASE] = "lease", [TRACE_CHILD] = "child"};
    assert(topic < TRACE_TOPICS);
    int former_errno = errno;
    char line[TRACE_LINE_SIZE];
    uint64_t ms = clock_wall_ms();
    int head = snprintf(line, sizeof line, "%" PRIu64 ".%03" PRIu64 " %s ", ms / 1000, ms % 1000,
                        names[topic]);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line + head, sizeof line - (size_t)head, format, arguments);
    va_end(arguments);

    unsigned long number = ++rings[topic].count;
    struct slot *slot = &rings[topic].slots[number % TRACE_LINES];
    slot->number = 0;
    for (size_t i = 0, size = strlen(line) + 1; i < size; i++)
        atomic_store_explicit(character_at(&rings[topic], number, i), line[i],
                              memory_order_release);
    atomic_store_explicit(&slot->number, number, memory_order_release);
    errno = former_errno;
}

/* Returns the size; 0: the slot does not hold that line. */
static size_t read_slot(struct ring *ring, unsigned long number, char line[TRACE_LINE_SIZE])
{
    const struct slot *slot = &ring->slots[number % TRACE_LINES];
    if (slot->number != number) return 0;
    size_t size = 0;
    for (; size < TRACE_LINE_SIZE - 1; size++) {
        line[size] = *character_at(ring, number, size);
        if (line[size] == '\0') break;
    }
    line[size] = '\n';
    return slot->number == number ? size + 1 : 0;
}

void trace_read(trace_sink *sink, void *data)
{
    for (int topic = 0; topic < TRACE_TOPICS; topic++) {
        unsigned long last = rings[topic].count;
        for (unsigned long age = last < TRACE_LINES ? last : TRACE_LINES; age-- > 0;) {
            char line[TRACE_LINE_SIZE];
            unsigned long number = last - age;
            size_t size = read_slot(&rings[topic], number, line);
            if (size == 0) continue;
            if (!sink(line, size, data)) return;
        }
    }
}

/* ---- signals */

/* GLib's g_error raises SIGTRAP. */
static const int crashes[] = {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP};
#define CRASHES (sizeof crashes / sizeof crashes[0])

static struct {
    pid_t pid;
    char title[64];
    trace_sink *sink;
    void (*flush)(void);
    struct sigaction former[CRASHES];
} installed;

void trace_dump(int signal_number)
{
    static const char last[] = "end of trace\n";
    if (getpid() != installed.pid) return;
    int former_errno = errno;
    char title[TRACE_LINE_SIZE];
    char *end = stpcpy(stpcpy(stpcpy(title, installed.title), sigabbrev_np(signal_number)), ":\n");
    if (installed.sink(title, (size_t)(end - title), NULL)) {
        trace_read(installed.sink, NULL);
        installed.sink(last, sizeof last - 1, NULL);
    }
    errno = former_errno;
}

/* The signal is sent again with the same details, and arrives when this returns. So the core dump,
 * or the former handler, sees the faulting address and instruction. */
static void on_crash(int number, siginfo_t *details, void *context)
{
    (void)context;
    trace_dump(number);
    if (installed.flush != NULL && getpid() == installed.pid) installed.flush();
    for (size_t i = 0; i < CRASHES; i++)
        sigaction(crashes[i], &installed.former[i], NULL);
    if (syscall(SYS_rt_tgsigqueueinfo, getpid(), gettid(), number, details) != 0) raise(number);
}

void trace_install(const char *program, trace_sink *sink, void (*flush)(void))
{
    assert(installed.pid == 0);
    installed.pid = getpid();
    installed.sink = sink;
    installed.flush = flush;
    snprintf(installed.title, sizeof installed.title, "trace of the %s, pid %d, on SIG", program,
             installed.pid);

    /* For an overflow of the main thread's stack. A sanitizer installs its own signal stack. */
    static char spare[64 * 1024];
    stack_t present;
    if (sigaltstack(NULL, &present) == 0 && (present.ss_flags & SS_DISABLE))
        sigaltstack(&(stack_t){.ss_sp = spare, .ss_size = sizeof spare}, NULL);

    struct sigaction crash = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    sigfillset(&crash.sa_mask);
    for (size_t i = 0; i < CRASHES; i++)
        sigaction(crashes[i], &crash, &installed.former[i]);
    /* A handler, not the event loop: the trace is wanted most when the loop hangs. */
    sigaction(SIGUSR2, &(struct sigaction){.sa_handler = trace_dump, .sa_flags = SA_RESTART}, NULL);
}
