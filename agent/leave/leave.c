#include "agent/leave/leave.h"
#include "agent/launch/runner_request.h"
#include "lib/base/clock.h"
#include "lib/model/spec/spec.h"
#include <unistd.h>

#define ANNOUNCE_MS 1000     /* how long the stops wait for a server at most */
#define SLACK_MS 1000        /* added to the children's time limits, for the final kills */
#define SAVES_MS 45000       /* after the stops */
#define SAVES_FLUSH_MS 10000 /* then, for the copies that could not be saved */
#define NOTICE_MS 1000
#define HANDOVER_MS 8000       /* up to three renewals and four commits */
#define REPORT_MS 3000         /* for the last report to reach a server */
#define REPORT_STATES_MS 10000 /* the same, if states would be lost: enough for an election */
#define FLUSH_MS 50            /* for the last message to reach the warden */
/* A service manager may signal all our processes at once: wait for the warden's request to leave.
 */
#define RESTART_MS 500
/* Before a restart the agent waits for a moment without calls. If none comes, it holds new calls
 * back, but for less than their default timeout. The warden's limit is longer (reload.c). */
#define DRAIN_REFUSE_MS 5000
#define DRAIN_END_MS 8000
#define DRAIN_POLL_MS 5

static void enter(struct leave *leave, enum leave_state next)
{
    g_assert(leave_state_may_follow(leave->state, next));
    g_assert(leave_state_is_possible(next, leave->options.warden->has_listed,
                                     manager_any_alive(leave->options.manager)));
    leave->state = next;
    leave->since_ms = clock_boot_ms();
}

static void finish(struct leave *leave, enum leave_state last)
{
    enter(leave, last);
    warden_link_announce(leave->options.warden->link, WARDEN_SHUTDOWN, NULL);
    deadline_set(&leave->exit, clock_boot_ms() + FLUSH_MS);
}

/* ---------------------------------------------------------------- stopping and saving */

/* A process that outlasts its kill may yet end, and must not cost the others their saves. */
static bool awaits_saves(const struct leave *leave)
{
    return !saves_are_complete(leave->options.saves) &&
           clock_boot_ms() < leave->since_ms + SAVES_MS + SAVES_FLUSH_MS;
}

void leave_review(struct leave *leave)
{
    const struct leave_options *options = &leave->options;
    if (leave->state < LEAVE_STOPPING || cleanups_are_running(options->cleanups)) return;
    bool any_alive = manager_any_alive(options->manager);
    if (leave->state == LEAVE_STOPPING && !any_alive) enter(leave, LEAVE_SAVING);
    if (leave->state != LEAVE_SAVING || awaits_saves(leave)) return;
    if (any_alive) {
        g_warning("some children did not stop in time; the warden will kill them");
        finish(leave, LEAVE_TIMED_OUT);
        return;
    }
    enter(leave, LEAVE_HANDING_OVER);
    session_hand_over(options->session, HANDOVER_MS);
}

/* Every state has a time limit of its own, so the warden only needs to know that the loop runs. */
static void on_notice(void *data)
{
    struct leave *leave = data;
    warden_link_announce(leave->options.warden->link, WARDEN_LEAVING, NULL);
    deadline_set(&leave->notice, clock_boot_ms() + NOTICE_MS);
    if (leave->state != LEAVE_SAVING) return;
    if (clock_boot_ms() >= leave->since_ms + SAVES_MS) saves_cut_off(leave->options.saves);
    leave_review(leave);
}

static void on_stop_limit(void *data)
{
    struct leave *leave = data;
    const struct leave_options *options = &leave->options;
    if (leave->state != LEAVE_STOPPING) return;
    /* Both have time limits of their own. */
    if (cleanups_are_running(options->cleanups) || manager_awaits_dependents(options->manager))
        deadline_set(&leave->stop_limit, clock_boot_ms() + SLACK_MS);
    else enter(leave, LEAVE_SAVING);
    leave_review(leave);
}

/* That of a stop includes hooks.after_stop. */
static int64_t duration_ms(const struct leave_options *options, const struct manager_effect *effect)
{
    if (effect->kind == EFFECT_DELAY) return effect->delay_ms;
    if (effect->kill_after_ms < 0) return options->stop_within_ms;
    const Brood__Assignment *assignment = manager_assignment(options->manager, effect->name);
    if (effect->kill_after_ms == 0 || assignment == NULL || !spec_needs_runner(assignment->spec))
        return effect->kill_after_ms;
    return effect->kill_after_ms + runner_cleanup_ms(assignment->spec);
}

void leave_await(struct leave *leave, const struct manager_effect *effect)
{
    if (leave->state != LEAVE_STOPPING) return;
    uint64_t end_ms = clock_boot_ms() + (uint64_t)duration_ms(&leave->options, effect) + SLACK_MS;
    if (end_ms > leave->stop_limit.due_ms) deadline_set(&leave->stop_limit, end_ms);
}

/* At least half of the time limit remains for the stops. */
static uint64_t surge_limit_ms(const struct leave *leave)
{
    return (uint64_t)leave->options.stop_within_ms / 2;
}

static void stop_children(struct leave *leave)
{
    struct manager_event event = {.kind = EVENT_LEAVE, .limit_ms = leave->options.stop_within_ms};
    if (leave->state == LEAVE_AWAITING_SURGE)
        event.limit_ms -= (int64_t)MIN(clock_boot_ms() - leave->since_ms, surge_limit_ms(leave));
    enter(leave, LEAVE_STOPPING);
    deadline_set(&leave->stop_limit, clock_boot_ms() + SLACK_MS);
    leave->options.feed(&event, leave->options.data);
    leave_review(leave);
}

/* ---------------------------------------------------------------- the servers */

static void await_surge(struct leave *leave)
{
    if (leave->state == LEAVE_AWAITING_SURGE) return;
    g_message("waiting for surge replicas on other nodes before stopping the children");
    enter(leave, LEAVE_AWAITING_SURGE);
}

static void report(struct leave *leave)
{
    const struct leave_options *options = &leave->options;
    enter(leave, LEAVE_REPORTING);
    g_message("all children have stopped; releasing the lease");
    bool has_states = states_are_busy(options->states);
    session_leave(options->session, has_states ? REPORT_STATES_MS : REPORT_MS);
}

static void conclude(struct leave *leave, bool is_reported)
{
    const struct leave_options *options = &leave->options;
    bool has_states = !states_are_committed(options->states);
    if (has_states) g_warning("the last changes of some stored states were not committed");
    bool has_files = saves_log_unsaved(options->saves);
    g_message("left node=%s reported=%d", options->node, is_reported);
    finish(leave, has_states || has_files ? LEAVE_UNSAVED : LEAVE_DONE);
}

void leave_on_session(struct leave *leave, enum session_progress progress)
{
    switch (progress) {
    case SESSION_AWAITS_SURGE: await_surge(leave); break;
    case SESSION_ANNOUNCED: stop_children(leave); break;
    case SESSION_HANDED_OVER: report(leave); break;
    case SESSION_LEFT:
    case SESSION_LEFT_UNREPORTED: conclude(leave, progress == SESSION_LEFT); break;
    }
}

/* ---------------------------------------------------------------- beginning and exiting */

void leave_begin_if_requested(struct leave *leave)
{
    const struct leave_options *options = &leave->options;
    if (leave->state != LEAVE_REQUESTED || !options->warden->has_listed) return;
    options->feed(&(struct manager_event){.kind = EVENT_PREPARE_LEAVE}, options->data);
    if (!manager_any_alive(options->manager)) {
        stop_children(leave);
        return;
    }
    enter(leave, LEAVE_ANNOUNCING);
    session_announce_leave(options->session, ANNOUNCE_MS, surge_limit_ms(leave));
}

void leave_on_signal(bool from_warden, void *data)
{
    struct leave *leave = data;
    if (from_warden && leave->state < LEAVE_REQUESTED) {
        enter(leave, LEAVE_REQUESTED);
        deadline_set(&leave->exit, UINT64_MAX);
        deadline_set(&leave->notice, clock_boot_ms());
        saves_on_leave(leave->options.saves);
        states_on_leave(leave->options.states);
        g_message("leaving node=%s children=%zu", leave->options.node,
                  manager_count(leave->options.manager));
        leave_begin_if_requested(leave);
    } else if (!from_warden && leave->state == LEAVE_STAYING) {
        g_message("stop signal received: the warden will start a new agent and the children "
                  "keep running; to stop the children too, signal the warden (pid %d)",
                  (int)getppid());
        enter(leave, LEAVE_RESTARTING);
        deadline_set(&leave->exit, clock_boot_ms() + RESTART_MS);
    }
}

static void on_exit_due(void *data)
{
    struct leave *leave = data;
    uint64_t now_ms = clock_boot_ms(), waited_ms = now_ms - leave->since_ms;
    if (leave->state == LEAVE_RESTARTING && waited_ms < DRAIN_END_MS &&
        !leave->options.drain(waited_ms >= DRAIN_REFUSE_MS, leave->options.data))
        deadline_set(&leave->exit, now_ms + DRAIN_POLL_MS);
    else uv_stop(leave->options.loop);
}

void leave_open(struct leave *leave, struct leave_options options)
{
    *leave = (struct leave){.options = options, .state = LEAVE_STAYING};
    deadline_open(&leave->stop_limit, options.loop, on_stop_limit, leave);
    deadline_open(&leave->notice, options.loop, on_notice, leave);
    deadline_open(&leave->exit, options.loop, on_exit_due, leave);
}

void leave_close(struct leave *leave)
{
    if (leave->options.loop == NULL) return;
    deadline_close(&leave->stop_limit);
    deadline_close(&leave->notice);
    deadline_close(&leave->exit);
}
