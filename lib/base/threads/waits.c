#include "lib/base/threads/waits.h"
#include "lib/base/clock.h"
#include "lib/base/lock_scope.h"
#include "lib/base/proc/proc.h"
#include <glib.h>

#define WAITS_MAX 64

static struct {
    uint64_t since_ms; /* 0: the slot is free */
    char text[WAITS_TEXT_SIZE];
} waits[WAITS_MAX];
static GMutex mutex;

unsigned waits_begin(const char *what, ...)
{
    char text[WAITS_TEXT_SIZE];
    va_list arguments;
    va_start(arguments, what);
    g_vsnprintf(text, sizeof text, what, arguments);
    va_end(arguments);
    unsigned number = 0;
    g_mutex_lock(&mutex);
    while (number < WAITS_MAX && waits[number].since_ms != 0)
        number++;
    if (number < WAITS_MAX) {
        waits[number].since_ms = clock_boot_ms();
        g_strlcpy(waits[number].text, text, sizeof text);
    }
    g_mutex_unlock(&mutex);
    return number < WAITS_MAX ? number + 1 : 0;
}

void waits_end(unsigned number)
{
    g_assert(number <= WAITS_MAX);
    if (number == 0) return;
    LOCK_SCOPE(&mutex);
    waits[number - 1].since_ms = 0;
}

uint64_t waits_longest(char text[static WAITS_TEXT_SIZE])
{
    uint64_t since_ms = UINT64_MAX;
    text[0] = '\0';
    g_mutex_lock(&mutex);
    for (unsigned i = 0; i < WAITS_MAX; i++) {
        if (waits[i].since_ms == 0 || waits[i].since_ms >= since_ms) continue;
        since_ms = waits[i].since_ms;
        g_strlcpy(text, waits[i].text, WAITS_TEXT_SIZE);
    }
    g_mutex_unlock(&mutex);
    uint64_t now_ms = clock_boot_ms();
    return since_ms < now_ms ? now_ms - since_ms : 0;
}

static void find_uninterruptible(pid_t thread, void *data)
{
    bool *found = data;
    struct process_stat stat;
    if (!proc_read_stat(thread, &stat)) return;
    if (stat.is_uninterruptible) *found = true;
}

bool waits_any_uninterruptible(void)
{
    bool found = false;
    if (!proc_each_thread(PROC_SELF, find_uninterruptible, &found)) return true;
    return found;
}
