/* call_retry.h — when a message or call to a child is tried again, and when its worker is woken
 * again. Pure; all times are milliseconds of one monotonic clock.
 *
 * A message is delivered at most once, so it is repeated only if it is known to be undelivered. A
 * wake-up is idempotent, so only its rate is limited. */
#ifndef BROOD_HTTP_AGENTS_CALL_RETRY_H
#define BROOD_HTTP_AGENTS_CALL_RETRY_H

#include "lib/httpd/link_frame.h"
#include "raft_fsm/store/state.h"

/* ---- delivering a message */

/* The schedule of one message, which all of its recipients share. */
struct call_retry {
    uint64_t started_ms;
    uint64_t end_ms;  /* the caller's deadline */
    uint64_t next_ms; /* the time of the next attempt; UINT64_MAX: no recipient waits for one */
};

/* How far the delivery to one recipient has come. */
enum call_progress {
    CALL_UNTRIED,
    CALL_SENT,       /* the agent has not responded yet */
    CALL_UNDELIVERED /* every attempt so far has failed */
};

enum call_step {
    CALL_SEND,
    CALL_WAIT,
    CALL_FAIL /* stop trying, and withdraw the message if the agent has it */
};

/* Returns the schedule of a message that has just arrived. */
struct call_retry call_retry_start(uint64_t now_ms, uint64_t timeout_ms);
/* Starts an attempt for all recipients, which replaces the scheduled one. */
void call_retry_begin_attempt(struct call_retry *retry);
/* Schedules another attempt. Returns false if the deadline has passed. */
bool call_retry_schedule(struct call_retry *retry, uint64_t now_ms);
/* Whether a recipient waits for another attempt. */
bool call_retry_is_scheduled(const struct call_retry *retry);

/* Returns what the time allows for a recipient. Each gets one attempt, however late it is. */
enum call_step call_retry_step(const struct call_retry *retry, enum call_progress progress,
                               uint64_t now_ms);
/* Returns what the child's record allows. `has_leader`: this server knows of a leader. */
enum call_step call_retry_step_for_child(const struct child_record *child, bool has_leader);
/* Whether the child may have received a message for which its agent has returned `result`. */
bool call_retry_maybe_delivered(enum frame_kind result);
/* Whether it is both safe and useful to repeat such a message. */
bool call_retry_may_repeat(enum frame_kind result);

/* Returns the time at which the recipients have to be examined again. */
uint64_t call_retry_due_ms(const struct call_retry *retry);
/* Returns the time until which a follower may try to catch up with the leader. */
uint64_t call_retry_catch_up_end_ms(const struct call_retry *retry, uint64_t now_ms);
/* Returns the timeout that is passed to the agent, which is never 0. */
uint32_t call_retry_remaining_ms(const struct call_retry *retry, uint64_t now_ms);

/* ---- waking a worker */

/* The pause after the leader has refused a wake-up as `overloaded`, as its Retry-After says. */
#define WAKE_RETRY_OVERLOAD_MS 1000

/* The wake-ups that one request has sent to the leader. Zero-initialize it. */
struct wake_retry {
    unsigned wakes;    /* how many have woken the worker */
    bool was_asleep;   /* when the last one was sent */
    uint64_t pause_ms; /* the current back-off */
    uint64_t next_ms;  /* the earliest time for the next one */
};

/* Whether the pause after the last wake-up is over. */
bool wake_retry_is_due(const struct wake_retry *retry, uint64_t now_ms);
/* Whether the worker has slept through the call so often that the leader should raise a problem. */
bool wake_retry_is_futile(const struct wake_retry *retry, bool is_asleep);
/* Records a wake-up. Unless the worker `is_asleep`, it only keeps the worker awake. */
void wake_retry_record_sent(struct wake_retry *retry, bool is_asleep, uint64_t now_ms);
/* Records the leader's HTTP status and Retry-After (0: none). Returns false if the wake-up was
 * refused and must not be repeated. */
bool wake_retry_record_response(struct wake_retry *retry, unsigned status, uint64_t retry_after_ms,
                                uint64_t now_ms);

#endif
