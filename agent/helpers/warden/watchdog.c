#include "agent/helpers/warden/watchdog.h"
#include "agent/helpers/warden/lease_clock.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/warden_log.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/watchdog.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define FEED_MS 1000

static struct {
    int device;     /* -1: there is none */
    int timeout_s;  /* the current one; 0: the file is not a watchdog */
    int original_s; /* the timeout that it had when it was opened */
    int wanted_s;   /* the last one requested */
    uint64_t next_ms;
    bool starved;
} watchdog = {.device = -1};

static void notify_agent(void)
{
    link_notify_watchdog(&(struct warden_watchdog){
        .header = warden_header(WARDEN_WATCHDOG, sizeof(struct warden_watchdog)),
        .is_open = watchdog.device >= 0,
        .starved = watchdog.starved,
        .timeout_s = (uint32_t)watchdog.timeout_s,
    });
}

static void inspect_device(const char *device)
{
    struct watchdog_info info;
    if (ioctl(watchdog.device, WDIOC_GETSUPPORT, &info) != 0 ||
        ioctl(watchdog.device, WDIOC_GETTIMEOUT, &watchdog.timeout_s) != 0) {
        log_warning("%s is not a watchdog device with a timeout (%s): do not rely on it to reset "
                    "the machine",
                    device, log_why(errno));
        return;
    }
    watchdog.original_s = watchdog.timeout_s;
    log_info("using the watchdog %s (%.32s)", device, (const char *)info.identity);
    if ((info.options & WDIOF_MAGICCLOSE) == 0)
        log_warning("the watchdog %s is disarmed whenever it is closed, including when the warden "
                    "is killed",
                    device);
}

bool watchdog_open(const char *device, uint64_t lease_ms)
{
    if (device != NULL) {
        watchdog.device = open(device, O_WRONLY | O_CLOEXEC | O_NONBLOCK);
        if (watchdog.device < 0) {
            log_error("cannot open the watchdog %s: %s%s", device, log_why(errno),
                      errno == EBUSY
                          ? "; only one program can use it: unset RuntimeWatchdogSec= in "
                            "systemd's system.conf, stop the watchdog daemon, or use "
                            "another device"
                          : "");
            return false;
        }
        inspect_device(device);
        watchdog_set_lease(lease_ms);
        loop_wake_at(clock_boot_ms());
    }
    notify_agent();
    return true;
}

void watchdog_set_lease(uint64_t lease_ms)
{
    int timeout_s = lease_clock_watchdog_s(lease_ms);
    if (watchdog.timeout_s == 0 || watchdog.starved || timeout_s == watchdog.wanted_s) return;
    watchdog.wanted_s = timeout_s;
    /* The driver may round it, and returns what it has set. */
    if (ioctl(watchdog.device, WDIOC_SETTIMEOUT, &timeout_s) != 0) {
        log_warning("cannot set the watchdog's timeout to %d s: %s; the timeout remains %d s",
                    watchdog.wanted_s, log_why(errno), watchdog.timeout_s);
        return;
    }
    watchdog.timeout_s = timeout_s;
    log_info("the watchdog's timeout is %d s, for a lease of %llu ms", timeout_s,
             (unsigned long long)lease_ms);
    notify_agent();
}

void watchdog_on_tick(uint64_t now_ms, bool starve)
{
    if (watchdog.device < 0) return;
    if (starve != watchdog.starved) {
        if (starve)
            log_error(
                "stopped sending keep-alives to the watchdog, because processes are still "
                "running after the lease expired; the machine will be reset unless they exit");
        else log_info("resumed sending keep-alives to the watchdog");
        watchdog.starved = starve;
        watchdog.next_ms = now_ms;
        notify_agent();
    }
    if (now_ms >= watchdog.next_ms) {
        watchdog.next_ms = now_ms + FEED_MS;
        /* Any byte but V, the magic close character. */
        if (!starve) {
            if (write(watchdog.device, "", 1) != 1)
                log_warning("cannot send a keep-alive to the watchdog: %s", log_why(errno));
        }
    }
    loop_wake_at(watchdog.next_ms);
}

void watchdog_close(void)
{
    if (watchdog.device < 0) return;
    if (watchdog.starved) {
        log_error("the watchdog stays armed: a process is still running after the lease expired");
    } else {
        /* A device that cannot be stopped (nowayout) then leaves a shutdown its usual time. */
        if (watchdog.timeout_s != watchdog.original_s)
            ioctl(watchdog.device, WDIOC_SETTIMEOUT, &watchdog.original_s);
        if (write(watchdog.device, "V", 1) != 1)
            log_warning("cannot stop the watchdog: %s", log_why(errno));
    }
    close(watchdog.device);
    watchdog.device = -1;
    notify_agent();
}
