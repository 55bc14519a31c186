/* check_policy.h — decides when a process is checked and what the results mean: ready, not ready in
 * time, or unhealthy. Pure: the caller (checks.c or a test) supplies results, notifications and the
 * time (CLOCK_BOOTTIME in milliseconds), and carries out the decisions of check_due. */
#ifndef BROOD_AGENT_CHECKS_DECIDE_CHECK_POLICY_H
#define BROOD_AGENT_CHECKS_DECIDE_CHECK_POLICY_H

#include "agent/checks/decide/notify_message.h"
#include "lib/model/schema/status.pb-c.h"
#include <stdint.h>

#define CHECK_REASON_SIZE 320
/* Rate limit for status texts: a burst, then one per step. */
#define CHECK_TEXT_STEP_MS 10000
#define CHECK_TEXT_BURST 5

enum check_phase {
    CHECK_QUIET,     /* no checks: it is stopping, or its spec has none */
    CHECK_READINESS, /* until `ready` and then `health` have passed once */
    CHECK_HEALTH,    /* as long as it runs */
};

enum check_means { CHECK_NOTHING, CHECK_HTTP, CHECK_TCP, CHECK_COMMAND, CHECK_NOTIFY };

struct check {
    enum check_phase phase;
    enum check_means means;
    uint64_t interval_ms, probe_limit_ms;
    uint64_t timeout_ms;   /* timeout of readiness, or of the watchdog */
    bool uses_health;      /* `means` is that of the health check, not of `ready` */
    bool ready_has_passed; /* READINESS; the caller sets it for a process that it adopts as such */
    enum check_means next_means; /* READINESS: of the health check that follows `ready` */
    bool has_pinged;             /* READINESS: it has sent WATCHDOG=1 */
    uint64_t requested_index;    /* of the newest check_request */
    bool is_requested;           /* no probe has passed since then */
    uint32_t failures_max;
    bool marks_unready;  /* a failure does not stop the process */
    bool is_marked;      /* as unready; the caller sets it for a process that it adopts as such */
    uint64_t next_ms;    /* of the next probe; UINT64_MAX: none, or one is running */
    uint64_t begun_ms;   /* start of the last probe */
    uint64_t wait_ms;    /* READINESS: delay before the next probe */
    uint64_t since_ms;   /* READINESS: when the first probe was due */
    uint64_t explain_ms; /* READINESS: a failed probe is reported from then on */
    bool stopping;       /* HEALTH: it has sent STOPPING=1, and must exit by limit_ms */
    uint64_t limit_ms;   /* when timeout_ms ends; UINT64_MAX: never */
    uint64_t lost_ms;    /* READINESS: see check_excuse_delay */
    bool is_frozen;      /* since `frozen_ms` */
    uint64_t frozen_ms;
    uint64_t probe_frozen_ms;            /* how long finished freezes have held up the last probe */
    uint32_t failed;                     /* consecutive failed probes */
    char last[CHECK_REASON_SIZE];        /* error of the last probe; "": none */
    char text[NOTIFY_TEXT_SIZE + 1];     /* the newest status text */
    char reported[NOTIFY_TEXT_SIZE + 1]; /* the last one reported */
    uint64_t text_due_ms;                /* UINT64_MAX: nothing to report */
    uint64_t text_paid_ms;               /* rate limit: each report adds one step */
};

enum check_verdict {
    CHECK_WAIT,     /* until check_deadline_ms, or for a result or a notification */
    CHECK_PROBE,    /* by `means`, for `probe_limit_ms`; the result goes to check_probe_done */
    CHECK_ADVANCED, /* `ready` has passed; call check_enter again to begin the health check */
    CHECK_PASSED,
    CHECK_CONFIRMED, /* the probe of check_request has passed; implies RECOVERED */
    CHECK_FAILED,    /* with `failure` and `reason` */
    CHECK_UNREADY,   /* still not ready, because of `reason`; repeated periodically */
    CHECK_MARKED,    /* it keeps running, but counts as failing because of `reason` */
    CHECK_RECOVERED, /* it is ready again */
    CHECK_REPORT,    /* `text` is new */
};
struct check_decision {
    enum check_verdict verdict;
    Brood__ChildStatus__Failure failure;
    char reason[CHECK_REASON_SIZE * 2];
};

/* Starts in CHECK_QUIET. `reported`: the status text that was already reported, or NULL. */
void check_open(struct check *check, const char *reported);
/* Enters `phase` with the settings of `spec`. Entering the current phase again continues it with
 * the new settings. The process was started at `started_ms`. `seed` spreads the checks of many
 * children over time. */
void check_enter(struct check *check, enum check_phase phase, const Brood__ChildSpec *spec,
                 uint64_t started_ms, uint64_t seed, uint64_t now_ms);

/* In CHECK_HEALTH, makes a probe due at once, unless `index` has been requested before. The caller
 * cancels a probe that is in progress. */
void check_request(struct check *check, uint64_t index, uint64_t now_ms);

/* While the process is frozen, no probe begins and no time limit runs. */
void check_set_frozen(struct check *check, bool frozen, uint64_t now_ms);
/* In CHECK_READINESS, this much of the time so far does not count against the timeout. */
void check_excuse_delay(struct check *check, uint64_t lost_ms);
/* Call it when a probe has timed out. Returns true if freezes have taken a notable part of its
 * time. The probe is then repeated, and has no result for check_probe_done. */
bool check_excuse_timeout(struct check *check, uint64_t now_ms);

/* What to do now. Call it again after PROBE and REPORT; call check_enter after FAILED and PASSED.
 */
struct check_decision check_due(struct check *check, uint64_t now_ms);
/* Reports the result of a probe. `why` describes a failure. */
struct check_decision check_probe_done(struct check *check, bool good, const char *why,
                                       uint64_t now_ms);
struct check_decision check_notified(struct check *check, const struct notify_message *message,
                                     uint64_t now_ms);
/* Whether a readiness probe that begins now is one of the frequent first ones, whose reason for
 * failing is never shown. */
bool check_is_early(const struct check *check, uint64_t now_ms);
/* Whether the reason of a probe that fails now may be shown, and so is worth a costly diagnosis. */
bool check_shows_failure(const struct check *check, uint64_t now_ms);
/* When to call check_due again; UINT64_MAX: not before something happens. */
uint64_t check_deadline_ms(const struct check *check);

/* Like check_enter with CHECK_READINESS, for a process that announced a reload at `since_ms`. Only
 * READY=1 is awaited, whatever the checks of `spec` are. */
void check_enter_reloading(struct check *check, const Brood__ChildSpec *spec, uint64_t since_ms,
                           uint64_t now_ms);
/* Likewise, for a process that should have reloaded by `since_ms`. Only the probes must pass. */
void check_enter_reloaded(struct check *check, const Brood__ChildSpec *spec, uint64_t since_ms,
                          uint64_t now_ms);

#endif
