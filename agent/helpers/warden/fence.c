#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/guardian.h"
#include "agent/helpers/warden/lease_clock.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/stop.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/log/trace.h"

static struct lease_clock lease;
static struct warden_lease last_message;
static bool renewed; /* fence_set_lease has been called */
/* Reported once for each lease that ends; there is nothing to report before the first. */
static bool fence_reported = true;

void fence_open(uint64_t lease_ms)
{
    lease.lease_ms = lease_ms;
}

const struct warden_lease *fence_lease(void)
{
    return &last_message;
}

uint64_t fence_lease_ms(void)
{
    return lease.lease_ms;
}

uint64_t fence_latest_start_ms(const struct warden_start *start)
{
    bool needs_lease =
        start->ends_with_lease || (start->identity.incarnation <= 1 && lease.end_ms != 0);
    return needs_lease ? lease_clock_kill_ms(&lease) : UINT64_MAX;
}

bool fence_allows_start(const struct warden_start *start)
{
    uint64_t now_ms = clock_boot_ms();
    if (start->ends_with_lease) return lease_clock_allows(&lease, now_ms, start->shutdown_ms);
    return now_ms < fence_latest_start_ms(start);
}

static bool must_fence(const struct process *process)
{
    return process->ends_with_lease && !(process->suspendable && last_message.fence_suspended);
}

static void set_lease(const struct warden_lease *message)
{
    uint64_t now_ms = clock_boot_ms();
    struct lease_clock former = lease;
    if (!lease_clock_set(&lease, now_ms, message->end_ms, message->lease_ms)) {
        log_warning("rejected an invalid lease: length %llu ms, expiry at %llu ms",
                    (unsigned long long)message->lease_ms, (unsigned long long)message->end_ms);
        return;
    }
    bool same_rules = lease.lease_ms == former.lease_ms &&
                      message->fence_suspended == last_message.fence_suspended;
    last_message = *message;
    if (lease.end_ms == former.end_ms && same_rules) return;
    fence_reported = false;
    loop_wake_at(lease_clock_kill_ms(&lease));
    trace_record(TRACE_LEASE, "extended left_ms=%lld", (long long)(lease.end_ms - now_ms));
    guardian_set_deadline(lease_clock_guard_ms(&lease), message->fence_suspended != 0);
    /* An earlier end, or other rules, may bring a deadline forward. */
    if (lease.end_ms < former.end_ms || !same_rules) stop_on_tick(now_ms);
}

void fence_set_lease(const struct warden_lease *message)
{
    renewed = true;
    set_lease(message);
}

void fence_restore_lease(const struct warden_lease *message)
{
    if (!renewed) set_lease(message);
}

void fence_enforce(struct process *process, uint64_t now_ms)
{
    warden_assert(process_is_live(process) && process->ends_with_lease);
    if (!must_fence(process)) return;
    uint64_t stop_ms = lease_clock_stop_ms(&lease, process->shutdown_ms);
    uint64_t kill_ms = lease_clock_kill_ms(&lease);
    if (now_ms >= kill_ms) {
        if (process->kill_sent) return;
        log_warning("%s: killed because the lease is expiring", process->identity.name);
        process->fenced = true;
        process_kill(process);
    } else if (now_ms >= stop_ms) {
        loop_wake_at(kill_ms);
        if (process->fenced || process->stopping) return;
        log_info("%s: stopping because the lease is about to expire", process->identity.name);
        process->fenced = true;
        stop_begin(process, process->stop_signal, now_ms, kill_ms);
    } else {
        loop_wake_at(stop_ms);
    }
}

void fence_watch(const struct process *process)
{
    if (process->ends_with_lease) loop_wake_at(lease_clock_stop_ms(&lease, process->shutdown_ms));
}

/* A process that outlives the lease is stuck in the kernel, whoever has killed it first. */
static void report_unkillable(uint64_t now_ms)
{
    if (now_ms < lease.end_ms) {
        loop_wake_at(lease.end_ms);
        return;
    }
    TABLE_EACH (process) {
        if (!process_is_live(process) || !must_fence(process)) continue;
        process->outlived_lease = true;
        uint64_t report_ms = lease_clock_unkillable_ms(&lease, process->end->killed_ms);
        if (now_ms >= report_ms) process_report_unkillable(process);
        else loop_wake_at(report_ms);
    }
}

bool fence_has_unkillable(void)
{
    TABLE_EACH (process)
        if (process_is_live(process) && process->outlived_lease && process->unkillable) return true;
    return false;
}

bool fence_is_needed(void)
{
    TABLE_EACH (process)
        if (process_is_live(process) && process->ends_with_lease) return true;
    return false;
}

bool fence_is_due(const struct process *process)
{
    return must_fence(process) &&
           clock_boot_ms() >= lease_clock_stop_ms(&lease, process->shutdown_ms);
}

void fence_on_tick(uint64_t now_ms)
{
    if (now_ms < lease_clock_kill_ms(&lease)) {
        loop_wake_at(lease_clock_kill_ms(&lease));
        return;
    }
    if (!fence_reported) {
        fence_reported = true;
        trace_record(TRACE_LEASE, "ended");
        log_warning("the lease has expired");
        link_notify_fenced();
    }
    report_unkillable(now_ms);
}
