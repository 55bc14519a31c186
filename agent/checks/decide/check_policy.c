#include "agent/checks/decide/check_policy.h"
#include "lib/model/spec/spec_checks.h"
#include <glib.h>
#include <inttypes.h>
#include <string.h>

#define NEVER UINT64_MAX
#define FIRST_WAIT_MS 20 /* between readiness probes; grows with each probe */
#define LAST_WAIT_MS 1000
/* A request may be waiting, and a refused connection costs little. So the pause between TCP probes
 * is a part of the time that the start has taken so far: a quarter until that is TCP_SHORT_WAIT_MS,
 * and a smaller part later. */
#define TCP_SHORT_WAIT_MS 8
#define TCP_SHORT_WAIT_DIVISOR 4
#define TCP_WAIT_DIVISOR 32
#define HTTP_FIRST_WAIT_MS 2 /* instead of FIRST_WAIT_MS, which suits a command */
#define EXPLAIN_MS 3000      /* a normal start is done by then and needs no extra report */
#define EARLY_MS 100
#define READINESS_PROBE_MS 2000
#define READINESS_COMMAND_MS 10000 /* Java and Erlang tools take seconds to start */
/* A timer this late means that the agent or the machine was paused. That is not the child's
 * fault. */
#define LATE_MS 1000
#define GRACE_MS 2000
#define FROZEN_DIVISOR 10 /* a probe must have had all but this part of its time */
#define STOPPING_MS 90000 /* to exit after STOPPING=1; systemd's default stop timeout */

static const struct check_decision nothing = {.verdict = CHECK_WAIT};

/* ---------------------------------------------------------------- what is to be checked */

struct details {
    enum check_means means;
    uint64_t interval_ms, probe_limit_ms, timeout_ms;
    bool uses_health, marks_unready;
    uint32_t failures_max;
};

static struct details ready_of(const Brood__ChildSpec *spec)
{
    struct details details = {.means = CHECK_NOTHING};
    if (spec->ready == NULL) return details;
    details.timeout_ms = (uint64_t)spec_ready_timeout_ms(spec);
    details.probe_limit_ms = READINESS_PROBE_MS;
    switch (spec->ready->type) {
    case BROOD__READY__TYPE__NOTIFY: details.means = CHECK_NOTIFY; break;
    case BROOD__READY__TYPE__HTTP: details.means = CHECK_HTTP; break;
    case BROOD__READY__TYPE__TCP: details.means = CHECK_TCP; break;
    case BROOD__READY__TYPE__COMMAND:
        details.means = CHECK_COMMAND;
        details.probe_limit_ms = READINESS_COMMAND_MS;
        break;
    case BROOD__READY__TYPE__NONE:
    default: break;
    }
    return details;
}

static struct details health_of(const Brood__ChildSpec *spec)
{
    const Brood__Health *health = spec->health;
    struct details details = {.means = CHECK_NOTHING};
    if (health == NULL) return details;
    details.interval_ms = (uint64_t)health->interval_ms;
    details.probe_limit_ms = (uint64_t)health->timeout_ms;
    details.failures_max = health->failures;
    details.uses_health = true;
    details.marks_unready = health->on_failure == BROOD__HEALTH__ON_FAILURE__UNREADY;
    switch (health->type) {
    case BROOD__HEALTH__TYPE__HTTP: details.means = CHECK_HTTP; break;
    case BROOD__HEALTH__TYPE__TCP: details.means = CHECK_TCP; break;
    case BROOD__HEALTH__TYPE__COMMAND: details.means = CHECK_COMMAND; break;
    case BROOD__HEALTH__TYPE__NOTIFY:
        details.means = CHECK_NOTIFY;
        details.timeout_ms = details.interval_ms * details.failures_max;
        break;
    default: break;
    }
    return details;
}

static struct details readiness_of(const Brood__ChildSpec *spec, bool ready_has_passed)
{
    if (spec_next_check(spec, ready_has_passed) == SPEC_CHECK_READY) return ready_of(spec);
    struct details details = health_of(spec);
    /* As under systemd, the period of a watchdog begins when `ready` has passed. */
    if (details.means != CHECK_NOTIFY || !ready_has_passed || details.marks_unready)
        details.timeout_ms = MAX(details.timeout_ms, (uint64_t)spec_ready_timeout_ms(spec));
    return details;
}

static bool is_probed(const struct check *check)
{
    return check->means == CHECK_HTTP || check->means == CHECK_TCP || check->means == CHECK_COMMAND;
}

static void begin_readiness(struct check *check, uint64_t started_ms, uint64_t now_ms)
{
    if (check->means == CHECK_NOTHING) return;
    check->limit_ms = MAX(started_ms + check->lost_ms + check->timeout_ms, now_ms + 1);
    /* A new agent must first read the notifications that queued up while there was none. */
    if (started_ms + LATE_MS < now_ms) check->limit_ms = MAX(check->limit_ms, now_ms + GRACE_MS);
    /* `ready` may have used up the time, or have extended it. */
    if (check->ready_has_passed) {
        uint64_t attempt_ms =
            is_probed(check) ? check->probe_limit_ms + LATE_MS : check->timeout_ms;
        check->limit_ms = MAX(check->limit_ms, now_ms + attempt_ms);
    }
    check->wait_ms = check->means == CHECK_HTTP ? HTTP_FIRST_WAIT_MS : FIRST_WAIT_MS;
    check->since_ms = now_ms;
    check->explain_ms = now_ms + EXPLAIN_MS;
    if (is_probed(check)) check->next_ms = now_ms;
}

static void begin_health(struct check *check, uint64_t seed, uint64_t now_ms)
{
    uint64_t half = check->interval_ms / 2;
    if (is_probed(check)) check->next_ms = now_ms + half + (half > 0 ? seed % half : 0);
    if (check->means == CHECK_NOTIFY) check->limit_ms = now_ms + check->timeout_ms;
}

void check_open(struct check *check, const char *reported)
{
    *check = (struct check){.next_ms = NEVER, .limit_ms = NEVER, .text_due_ms = NEVER};
    g_strlcpy(check->reported, reported != NULL ? reported : "", sizeof check->reported);
    g_strlcpy(check->text, check->reported, sizeof check->text);
}

void check_enter(struct check *check, enum check_phase phase, const Brood__ChildSpec *spec,
                 uint64_t started_ms, uint64_t seed, uint64_t now_ms)
{
    struct details details = {.means = CHECK_NOTHING};
    if (phase == CHECK_HEALTH) check->ready_has_passed = check->has_pinged = false;
    if (phase != CHECK_READINESS) check->lost_ms = 0;
    if (phase == CHECK_READINESS) {
        details = readiness_of(spec, check->ready_has_passed);
        check->next_means = details.uses_health ? CHECK_NOTHING : health_of(spec).means;
    }
    if (phase == CHECK_HEALTH) details = health_of(spec);
    bool same =
        phase == check->phase && details.means == check->means &&
        details.interval_ms == check->interval_ms && details.timeout_ms == check->timeout_ms &&
        details.uses_health == check->uses_health && details.marks_unready == check->marks_unready;
    check->probe_limit_ms = details.probe_limit_ms;
    check->failures_max = details.failures_max;
    check->marks_unready = details.marks_unready;
    if (same || (check->stopping && phase == CHECK_HEALTH)) return;
    check->stopping = false;
    check->phase = phase;
    check->means = details.means;
    check->interval_ms = details.interval_ms;
    check->timeout_ms = details.timeout_ms;
    check->uses_health = details.uses_health;
    check->next_ms = check->limit_ms = NEVER;
    check->failed = 0;
    check->last[0] = '\0';
    if (phase == CHECK_READINESS) begin_readiness(check, started_ms, now_ms);
    if (phase == CHECK_HEALTH) begin_health(check, seed, now_ms);
}

void check_request(struct check *check, uint64_t index, uint64_t now_ms)
{
    if (check->phase != CHECK_HEALTH || check->stopping || !is_probed(check)) return;
    if (index == check->requested_index) return;
    check->requested_index = index;
    check->is_requested = true;
    check->failed = 0;
    check->next_ms = now_ms;
}

/* ---------------------------------------------------------------- freezes and delays */

static uint64_t frozen_during_probe_ms(const struct check *check, uint64_t now_ms)
{
    return check->probe_frozen_ms + (check->is_frozen ? now_ms - check->frozen_ms : 0);
}

void check_set_frozen(struct check *check, bool frozen, uint64_t now_ms)
{
    if (frozen == check->is_frozen) return;
    if (!frozen && check->limit_ms != NEVER) check->limit_ms += now_ms - check->frozen_ms;
    check->probe_frozen_ms = frozen_during_probe_ms(check, now_ms);
    check->is_frozen = frozen;
    check->frozen_ms = now_ms;
}

void check_excuse_delay(struct check *check, uint64_t lost_ms)
{
    if (check->phase != CHECK_READINESS || check->limit_ms == NEVER) return;
    check->lost_ms += lost_ms;
    check->limit_ms += lost_ms;
}

bool check_excuse_timeout(struct check *check, uint64_t now_ms)
{
    if (check->phase == CHECK_QUIET || check->stopping || !is_probed(check)) return false;
    if (frozen_during_probe_ms(check, now_ms) * FROZEN_DIVISOR <= check->probe_limit_ms)
        return false;
    check->next_ms = now_ms;
    return true;
}

/* ---------------------------------------------------------------- evaluations */

/* The current check of the readiness phase has passed. */
static struct check_decision pass(struct check *check)
{
    check->next_ms = check->limit_ms = NEVER;
    bool is_last = check->next_means == CHECK_NOTHING ||
                   (check->next_means == CHECK_NOTIFY && check->has_pinged);
    check->ready_has_passed = !is_last;
    if (is_last) check->has_pinged = false;
    return (struct check_decision){.verdict = is_last ? CHECK_PASSED : CHECK_ADVANCED};
}

/* Whether a new spec has withdrawn the only check that the process still had to pass. */
static bool has_nothing_to_pass(const struct check *check)
{
    return check->phase == CHECK_READINESS && check->ready_has_passed &&
           check->means == CHECK_NOTHING;
}

static struct check_decision fail(struct check *check, Brood__ChildStatus__Failure failure)
{
    check->next_ms = check->limit_ms = NEVER;
    return (struct check_decision){.verdict = CHECK_FAILED, .failure = failure};
}

/* The caller adds the reason. A process that is only marked continues to be probed. */
static struct check_decision evaluate_unhealthy(struct check *check)
{
    if (!check->marks_unready || check->stopping)
        return fail(check, BROOD__CHILD_STATUS__FAILURE__HEALTH);
    check->limit_ms = NEVER;
    if (check->is_marked) return nothing;
    check->is_marked = true;
    return (struct check_decision){.verdict = CHECK_MARKED};
}

static struct check_decision unmark(struct check *check)
{
    if (!check->is_marked) return nothing;
    check->is_marked = false;
    return (struct check_decision){.verdict = CHECK_RECOVERED};
}

/* Whether a new spec has withdrawn the check that marked the process. */
static bool has_stale_mark(const struct check *check)
{
    return check->is_marked && check->phase == CHECK_HEALTH && !check->marks_unready;
}

/* A process that is only marked stays in the readiness phase, and may still pass. */
static struct check_decision fail_start(struct check *check)
{
    struct check_decision decision = {.verdict = CHECK_MARKED};
    if (check->marks_unready) check->limit_ms = NEVER;
    else decision = fail(check, BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT);
    const char *last = check->last[0] != '\0' ? check->last : "no response to the check";
    if (check->means == CHECK_NOTIFY)
        last = check->uses_health ? "WATCHDOG=1 was not received on NOTIFY_SOCKET"
                                  : "READY=1 was not received on NOTIFY_SOCKET";
    g_snprintf(decision.reason, sizeof decision.reason, "not ready within %" PRIu64 " ms: %s%s",
               check->timeout_ms, check->uses_health ? "health check failed: " : "", last);
    return decision;
}

static struct check_decision fail_health(struct check *check)
{
    struct check_decision decision = evaluate_unhealthy(check);
    if (check->failed > 1) {
        g_snprintf(decision.reason, sizeof decision.reason,
                   "health check failed %u times in a row; last error: %s", check->failed,
                   check->last);
    } else {
        g_snprintf(decision.reason, sizeof decision.reason, "health check failed: %s", check->last);
    }
    return decision;
}

static struct check_decision fail_watchdog(struct check *check, bool triggered)
{
    struct check_decision decision = evaluate_unhealthy(check);
    if (triggered) {
        g_strlcpy(decision.reason, "the child reported a failure with WATCHDOG=trigger",
                  sizeof decision.reason);
    } else {
        g_snprintf(decision.reason, sizeof decision.reason,
                   "watchdog timeout: WATCHDOG=1 was not received for %" PRIu64 " ms",
                   check->timeout_ms);
    }
    return decision;
}

static struct check_decision fail_stop(struct check *check)
{
    struct check_decision decision = fail(check, BROOD__CHILD_STATUS__FAILURE__HEALTH);
    g_strlcpy(decision.reason, "sent STOPPING=1 but did not exit in time", sizeof decision.reason);
    return decision;
}

struct check_decision check_due(struct check *check, uint64_t now_ms)
{
    if (has_stale_mark(check)) return unmark(check);
    if (has_nothing_to_pass(check)) return pass(check);
    if (check->text_due_ms <= now_ms) {
        check->text_due_ms = NEVER;
        check->text_paid_ms = MAX(check->text_paid_ms, now_ms) + CHECK_TEXT_STEP_MS;
        g_strlcpy(check->reported, check->text, sizeof check->reported);
        return (struct check_decision){.verdict = CHECK_REPORT};
    }
    if (check->is_frozen) return nothing;
    if (check->limit_ms <= now_ms && now_ms - check->limit_ms >= LATE_MS) {
        bool watchdog = check->phase == CHECK_HEALTH && !check->stopping;
        check->limit_ms = now_ms + (watchdog ? check->timeout_ms : GRACE_MS);
    }
    if (check->limit_ms <= now_ms && check->stopping) return fail_stop(check);
    if (check->limit_ms <= now_ms) {
        if (check->phase == CHECK_READINESS && check->marks_unready) return fail_start(check);
        bool is_watchdog = check->phase == CHECK_HEALTH ||
                           (check->ready_has_passed && check->means == CHECK_NOTIFY);
        if (is_watchdog) return fail_watchdog(check, false);
        return fail_start(check);
    }
    if (check->next_ms <= now_ms) {
        check->next_ms = NEVER;
        check->begun_ms = now_ms;
        check->probe_frozen_ms = 0;
        return (struct check_decision){.verdict = CHECK_PROBE};
    }
    return nothing;
}

static struct check_decision explain(struct check *check, uint64_t now_ms)
{
    if (now_ms < check->explain_ms) return nothing;
    struct check_decision decision = {.verdict = CHECK_UNREADY};
    g_strlcpy(decision.reason, check->last, sizeof decision.reason);
    check->explain_ms = now_ms + CHECK_TEXT_STEP_MS;
    return decision;
}

bool check_is_early(const struct check *check, uint64_t now_ms)
{
    return check->phase == CHECK_READINESS && now_ms < check->since_ms + EARLY_MS &&
           now_ms < check->explain_ms && now_ms + EARLY_MS < check->limit_ms;
}

bool check_shows_failure(const struct check *check, uint64_t now_ms)
{
    if (check->phase != CHECK_READINESS) return check->phase == CHECK_HEALTH;
    bool may_be_last = now_ms + LAST_WAIT_MS + LATE_MS >= check->limit_ms;
    return may_be_last || now_ms + EARLY_MS >= check->explain_ms;
}

static uint64_t tcp_wait_ms(uint64_t taken_ms)
{
    uint64_t short_ms = CLAMP(taken_ms / TCP_SHORT_WAIT_DIVISOR, 1, TCP_SHORT_WAIT_MS);
    return CLAMP(taken_ms / TCP_WAIT_DIVISOR, short_ms, LAST_WAIT_MS);
}

struct check_decision check_probe_done(struct check *check, bool good, const char *why,
                                       uint64_t now_ms)
{
    if (check->phase == CHECK_QUIET || check->stopping || !is_probed(check)) return nothing;
    if (good && check->phase == CHECK_READINESS) return pass(check);
    check->failed = good ? 0 : check->failed + 1;
    g_strlcpy(check->last, good ? "" : why, sizeof check->last);
    if (check->phase == CHECK_READINESS) {
        if (check->means == CHECK_TCP) check->wait_ms = tcp_wait_ms(now_ms - check->since_ms);
        check->next_ms = now_ms + check->wait_ms;
        check->wait_ms = MIN(check->wait_ms + check->wait_ms / 2, (uint64_t)LAST_WAIT_MS);
        return explain(check, now_ms);
    }
    check->next_ms = MAX(check->begun_ms + check->interval_ms, now_ms + 1);
    if (!good && check->failed >= check->failures_max) return fail_health(check);
    if (good && check->is_requested) {
        check->is_requested = check->is_marked = false;
        return (struct check_decision){.verdict = CHECK_CONFIRMED};
    }
    return good ? unmark(check) : nothing;
}

static void record_text(struct check *check, const char *text, uint64_t now_ms)
{
    g_strlcpy(check->text, text, sizeof check->text);
    const uint64_t burst_ms = (uint64_t)(CHECK_TEXT_BURST - 1) * CHECK_TEXT_STEP_MS;
    uint64_t allowed_ms = check->text_paid_ms > burst_ms ? check->text_paid_ms - burst_ms : 0;
    bool is_new = strcmp(check->text, check->reported) != 0;
    check->text_due_ms = is_new ? MAX(now_ms, allowed_ms) : NEVER;
}

struct check_decision check_notified(struct check *check, const struct notify_message *message,
                                     uint64_t now_ms)
{
    if (message->has_text) record_text(check, message->text, now_ms);
    if (check->phase == CHECK_QUIET) return nothing;
    if (check->phase == CHECK_READINESS) {
        if (message->extend_ms > 0)
            check->limit_ms = MAX(check->limit_ms, now_ms + message->extend_ms);
        if (message->alive) check->has_pinged = true;
        if (check->means != CHECK_NOTIFY) return nothing;
        if (check->uses_health && message->trigger && !check->marks_unready)
            return fail_watchdog(check, true);
        bool passes = check->uses_health ? message->alive : message->ready;
        if (!passes) return nothing;
        /* Report the status text together with readiness. */
        if (check->text_due_ms != NEVER) check->text_due_ms = now_ms;
        return pass(check);
    }
    /* The child has left discovery, so the time that it may stay in this state is limited. */
    if (message->stopping && !check->stopping) {
        check->stopping = true;
        check->next_ms = NEVER;
        check->limit_ms = now_ms + MAX(check->timeout_ms, (uint64_t)STOPPING_MS);
    }
    if (check->stopping) check->limit_ms = MAX(check->limit_ms, now_ms + message->extend_ms);
    if (check->means != CHECK_NOTIFY) return nothing;
    if (message->trigger) return fail_watchdog(check, true);
    if (!message->alive || check->stopping) return nothing;
    check->limit_ms = now_ms + check->timeout_ms;
    return unmark(check);
}

uint64_t check_deadline_ms(const struct check *check)
{
    if (has_stale_mark(check) || has_nothing_to_pass(check)) return 0;
    if (check->is_frozen) return check->text_due_ms;
    return MIN(check->text_due_ms, MIN(check->next_ms, check->limit_ms));
}

/* ---------------------------------------------------------------- reloads */

void check_enter_reloading(struct check *check, const Brood__ChildSpec *spec, uint64_t since_ms,
                           uint64_t now_ms)
{
    Brood__Ready ready = BROOD__READY__INIT;
    ready.type = BROOD__READY__TYPE__NOTIFY;
    ready.timeout_ms = spec_ready_timeout_ms(spec);
    Brood__ChildSpec notifying = BROOD__CHILD_SPEC__INIT;
    notifying.ready = &ready;
    check->ready_has_passed = false;
    check_enter(check, CHECK_READINESS, &notifying, since_ms, 0, now_ms);
}

void check_enter_reloaded(struct check *check, const Brood__ChildSpec *spec, uint64_t since_ms,
                          uint64_t now_ms)
{
    Brood__ChildSpec probed = BROOD__CHILD_SPEC__INIT;
    Brood__Ready ready = BROOD__READY__INIT;
    if (spec->ready != NULL) ready = *spec->ready;
    if (ready.type == BROOD__READY__TYPE__NOTIFY) ready.type = BROOD__READY__TYPE__NONE;
    probed.ready = &ready;
    Brood__Health health;
    if (spec->health != NULL && spec->health->type != BROOD__HEALTH__TYPE__NOTIFY) {
        health = *spec->health;
        health.on_failure = BROOD__HEALTH__ON_FAILURE__STOP; /* so that the timeout applies */
        probed.health = &health;
    }
    check_enter(check, CHECK_READINESS, &probed, since_ms, 0, now_ms);
    /* The child is in discovery, so its first failure is reported at once. */
    if (check->failed == 0) check->explain_ms = now_ms;
}
