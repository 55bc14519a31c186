#include "warden/watchdog.h"
#include "warden/loop.h"
#include "warden/warden_log.h"
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define FEED_MS 1000

static struct {
    int device; /* -1: there is none */
    uint64_t next_ms;
    bool starved;
} watchdog = {.device = -1};

bool watchdog_open(const char *device)
{
    watchdog.device = open(device, O_WRONLY | O_CLOEXEC | O_NONBLOCK);
    if (watchdog.device < 0) return false;
    loop_wake_at(clock_boot_ms());
    return true;
}

/* Any byte but V, the magic close character. */
static void feed(void)
{
    if (write(watchdog.device, "", 1) != 1) log_warning("feed the watchdog: %s", log_why(errno));
}

void watchdog_on_tick(uint64_t now_ms, bool unkillable)
{
    if (watchdog.device < 0) return;
    if (unkillable != watchdog.starved) {
        log_error(unkillable ? "the watchdog is not fed any more: it will reset the machine"
                             : "the watchdog is fed again");
    }
    watchdog.starved = unkillable;
    if (now_ms >= watchdog.next_ms) {
        watchdog.next_ms = now_ms + FEED_MS;
        if (!unkillable) feed();
    }
    loop_wake_at(watchdog.next_ms);
}

void watchdog_close(void)
{
    if (watchdog.device < 0) return;
    if (write(watchdog.device, "V", 1) != 1) log_warning("stop the watchdog: %s", log_why(errno));
    close(watchdog.device);
    watchdog.device = -1;
}
