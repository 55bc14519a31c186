#include "http/api/child_wait.h"
#include "lib/base/clock.h"

#include "http/api/children.h"
#include "http/http_thread.h"
#include "http/render.h"
#include "http/response.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/runs.h"

#include <string.h>

#define TIMEOUT_DEFAULT_MS 30000
/* A child without a node is usually about to be placed. After this long, it counts as unplaceable.
 */
#define PLACING_MS 1000
/* A process that exits sooner has failed to start, for example because of a wrong setting. */
#define STABLE_DEFAULT_MS 1000

enum child_wait_until {
    CHILD_WAIT_RUNNING,
    CHILD_WAIT_COMPLETED,
    CHILD_WAIT_STOPPED,
    CHILD_WAIT_GONE
};

struct waiting {
    enum child_wait_until until;
    uint64_t timeout_ms;
    bool auto_timeout;  /* no timeout was given: the child's own time to stop and to get ready is
                           added */
    uint64_t stable_ms; /* how long a child without a readiness check must have run */
    bool awaits_move;   /* keep waiting while the child's move is pending */

    const char *name;
    uint64_t create_index;  /* identifies the child, since its name can be reused */
    uint64_t generation;    /* of its spec as this request wrote it; 0: it wrote nothing */
    uint64_t run;           /* the run that this request started or found in progress; 0: none */
    uint64_t over_epoch;    /* the epoch that had ended before this request; 0: none */
    uint64_t fencing_token; /* of the process that was seen running last … */
    uint64_t running_ms;    /* … and since when */
    bool checked;
    uint64_t first_fencing_token; /* the process that was given time to become ready */
    uint64_t began_ms, deadline_ms;
    uint64_t limit_ms;    /* the deadline, or later while the child is getting ready */
    uint64_t unplaced_ms; /* since when no node fits; 0: it does not apply */
    unsigned status;
    void (*reached)(struct request *request, unsigned status);
};

bool child_wait_parse(struct request *request)
{
    struct waiting waiting = {.timeout_ms = TIMEOUT_DEFAULT_MS,
                              .auto_timeout = request_parameter(request, "timeout_ms") == NULL,
                              .stable_ms = request->method == HTTP_GET ? 0 : STABLE_DEFAULT_MS};
    if (!request_number(request, "timeout_ms", 0, LIMIT_WAIT_MS, &waiting.timeout_ms) ||
        !request_number(request, "stable_ms", 0, LIMIT_WAIT_MS, &waiting.stable_ms))
        return false;
    const char *until = request_parameter(request, "wait");
    if (until == NULL) return true;
    if (request->method == HTTP_DELETE) waiting.until = CHILD_WAIT_GONE;
    else if (strcmp(until, "running") == 0) waiting.until = CHILD_WAIT_RUNNING;
    else if (strcmp(until, "completed") == 0) waiting.until = CHILD_WAIT_COMPLETED;
    else if (strcmp(until, "stopped") == 0) waiting.until = CHILD_WAIT_STOPPED;
    else
        return response_problem(
            request, FAULT_INVALID, "/wait",
            "query parameter 'wait' must be 'running', 'completed' or 'stopped'");
    if (request->method == HTTP_GET && waiting.until != CHILD_WAIT_RUNNING)
        return response_problem(request, FAULT_INVALID, "/wait",
                                "query parameter 'wait' must be 'running' for this request");
    request_set_data(request, g_memdup2(&waiting, sizeof waiting), g_free);
    return true;
}

void child_wait_include_move(struct request *request)
{
    struct waiting *waiting = request->data;
    if (waiting != NULL) waiting->awaits_move = true;
}

bool child_wait_is_requested(const struct request *request)
{
    return request->data != NULL && !request->dry_run;
}

enum verdict { VERDICT_NOT_YET, VERDICT_UNPLACED, VERDICT_REACHED, VERDICT_NEVER };

/* The request's own run, if it has ended. The child may be in a later one by now. */
static const Brood__Run *ended_run(const struct waiting *waiting, const struct child_record *child)
{
    const Brood__Run *run = child_run(child, waiting->run);
    return waiting->until == CHILD_WAIT_COMPLETED && run != NULL && run->has_ended_at ? run : NULL;
}

static enum verdict judge(const struct waiting *waiting, const struct child_record *child)
{
    enum child_wait_until until = waiting->until;
    bool over = child->state == BROOD__CHILD_STATE__STOPPED ||
                child->state == BROOD__CHILD_STATE__COMPLETED ||
                child->state == BROOD__CHILD_STATE__SCHEDULED ||
                child->state == BROOD__CHILD_STATE__FAILED;
    enum verdict meanwhile = child_is_unplaced(child) ? VERDICT_UNPLACED : VERDICT_NOT_YET;
    const Brood__Run *run = ended_run(waiting, child);
    if (run != NULL) return run->state == RUN(SUCCEEDED) ? VERDICT_REACHED : VERDICT_NEVER;

    switch (until) {
    case CHILD_WAIT_RUNNING:
        if (child->prefetch != NULL &&
            waiting->generation != 0) /* an older spec is still running */
            return child->prefetch->error != NULL ? VERDICT_NEVER : VERDICT_NOT_YET;
        if (child->rare->move_waits && waiting->awaits_move) return VERDICT_NOT_YET;
        if (child->state == BROOD__CHILD_STATE__RUNNING && !child->want_down &&
            child->rare->handoff_index == 0) { /* a child in hand-off is about to move */
            return VERDICT_REACHED;
        }
        if (child->removing || child->desired == BROOD__DESIRED__DESIRED_STOPPED)
            return VERDICT_NEVER;
        if (child->spec->scheduled) return VERDICT_REACHED; /* its schedule is what runs */
        if (child->node != NULL || child->rare->turn != TURN(NONE)) return VERDICT_NOT_YET;
        if (child->state == BROOD__CHILD_STATE__COMPLETED && child->epoch != waiting->over_epoch)
            return VERDICT_REACHED; /* it ran, and is done already */
        /* The child that this request wrote has used up its restart_limit, or can start nowhere. A
         * child that is moved during its back-off only waits for the rest of it. */
        if (over || (child->state == BROOD__CHILD_STATE__BACKOFF && child->rare->exhausted > 0 &&
                     waiting->generation != 0)) {
            return VERDICT_NEVER;
        }
        return meanwhile;
    case CHILD_WAIT_COMPLETED:
        if (child->spec->restart == BROOD__RESTART_POLICY__PERMANENT) return VERDICT_NEVER;
        if (child->node != NULL || !over) return meanwhile;
        return child->state == BROOD__CHILD_STATE__COMPLETED ? VERDICT_REACHED : VERDICT_NEVER;
    case CHILD_WAIT_STOPPED:
        if (child->node == NULL && over) return VERDICT_REACHED;
        /* A child that is not permanent may end by itself. */
        return child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
                       child->spec->restart == BROOD__RESTART_POLICY__PERMANENT &&
                       child->state == BROOD__CHILD_STATE__RUNNING && !child->want_down
                   ? VERDICT_NEVER
                   : VERDICT_NOT_YET;
    case CHILD_WAIT_GONE: return VERDICT_NOT_YET;
    }
    return VERDICT_NOT_YET;
}

static void respond_not_reached(struct request *request, const struct waiting *waiting,
                                struct child_record *child, struct node_record *node, bool never)
{
    struct fault fault = {.code = never ? FAULT_CONFLICT : FAULT_TIMEOUT};
    size_t size = 0;
    g_autofree char *text = render_child_text(child, node, &size);
    const Brood__Run *run = ended_run(waiting, child);
    const char *reason = run != NULL ? run->reason : child->reason;
    if (waiting->until == CHILD_WAIT_COMPLETED &&
        child->spec->restart == BROOD__RESTART_POLICY__PERMANENT)
        reason = "a permanent child never completes; set 'restart' to 'temporary'";
    const char *colon = reason[0] != '\0' ? ": " : "";

    if (!never && judge(waiting, child) == VERDICT_REACHED) { /* but see judge_stability */
        g_snprintf(fault.detail, sizeof fault.detail,
                   "'%s' is running, but has not yet stayed up for %" G_GUINT64_FORMAT
                   " ms (stable_ms); timed out after %" G_GUINT64_FORMAT " ms",
                   waiting->name, waiting->stable_ms, waiting->timeout_ms);
    } else if (run != NULL) {
        g_snprintf(fault.detail, sizeof fault.detail, "run %" G_GUINT64_FORMAT " of '%s' %s%s%s",
                   run->number, waiting->name,
                   json_enum_name(&brood__run__state__descriptor, (int)run->state), colon, reason);
    } else if (never) {
        g_snprintf(fault.detail, sizeof fault.detail, "'%s' is %s%s%s", waiting->name,
                   render_child_state(child->state), colon, reason);
    } else {
        g_snprintf(fault.detail, sizeof fault.detail,
                   "'%s' is still %s after %" G_GUINT64_FORMAT " ms%s%s", waiting->name,
                   render_child_state(child->state), waiting->timeout_ms, colon, reason);
    }
    request->etag = child->modify_index;
    Brood__Problem problem = problem_from_fault(&fault);
    problem.child = JSON_VALUE(text, size);
    response_problem_document(request, problem);
}

static void respond_gone(struct request *request, const struct waiting *waiting)
{
    if (waiting->until == CHILD_WAIT_GONE) waiting->reached(request, MHD_HTTP_NO_CONTENT);
    else children_respond_not_found(request, waiting->name);
}

/* Decides whether an unplaced child will stay so, and sets when to check again. */
static enum verdict judge_placement(struct request *request, struct waiting *waiting,
                                    enum verdict verdict)
{
    uint64_t now_ms = http_thread_now_ms(request->thread);
    if (verdict != VERDICT_UNPLACED) {
        waiting->unplaced_ms = 0;
        request->waiter.deadline_ms = waiting->limit_ms;
        return verdict;
    }
    if (waiting->unplaced_ms == 0) waiting->unplaced_ms = now_ms;
    request->waiter.deadline_ms = MIN(waiting->limit_ms, waiting->unplaced_ms + PLACING_MS);
    return now_ms >= request->waiter.deadline_ms ? VERDICT_NEVER : VERDICT_NOT_YET;
}

/* Extends the default timeout while the child stops (its shutdown_ms bounds that) and while its
 * first process gets ready (its readiness check bounds that). Later attempts count against the
 * timeout. */
static void extend_timeout(const struct request *request, struct waiting *waiting,
                           const struct child_record *child)
{
    uint64_t fencing_token = child_fencing_token(child),
             last_ms = waiting->began_ms + LIMIT_WAIT_MS;
    uint64_t until_ms = http_thread_now_ms(request->thread) + waiting->timeout_ms;
    bool starts = child->state == BROOD__CHILD_STATE__STARTING && child->pid > 0;
    bool stops = child->state == BROOD__CHILD_STATE__STOPPING && !child->unkillable;

    if (starts && waiting->first_fencing_token == 0) waiting->first_fencing_token = fencing_token;
    if (waiting->auto_timeout && stops && waiting->first_fencing_token == 0)
        waiting->deadline_ms = MIN(until_ms, last_ms);
    bool is_own = waiting->auto_timeout && starts && fencing_token == waiting->first_fencing_token;
    waiting->limit_ms = is_own ? last_ms : waiting->deadline_ms;
}

/* A running child may yet crash at once, so it must run for stable_ms, unless its spec has a
 * readiness check. */
static enum verdict judge_stability(struct request *request, struct waiting *waiting,
                                    const struct child_record *child)
{
    uint64_t now_ms = http_thread_now_ms(request->thread), stable_ms = waiting->stable_ms;
    if (waiting->until != CHILD_WAIT_RUNNING || child->spec->has_readiness ||
        child->state != BROOD__CHILD_STATE__RUNNING) {
        return VERDICT_REACHED;
    }
    if (waiting->fencing_token != child_fencing_token(child)) {
        uint64_t wall_ms = clock_wall_ms();
        uint64_t before_ms = waiting->checked || wall_ms < child->started_at_ms
                                 ? 0
                                 : MIN(wall_ms - child->started_at_ms, stable_ms);
        waiting->fencing_token = child_fencing_token(child);
        waiting->running_ms = now_ms - MIN(before_ms, now_ms);
    }
    if (now_ms >= waiting->running_ms + stable_ms) return VERDICT_REACHED;
    request->waiter.deadline_ms = MIN(waiting->limit_ms, waiting->running_ms + stable_ms);
    return VERDICT_NOT_YET;
}

static void respond_changed(struct request *request, const struct waiting *waiting)
{
    response_problem(request, FAULT_CONFLICT, "",
                     "'%s' was changed by another request while this request was waiting for it",
                     waiting->name);
}

/* Checks the child; responds, or keeps waiting. */
static void check_child(struct request *request, enum wake_reason reason)
{
    struct waiting *waiting = request->data;
    (void)reason;
    const struct state *state = request_read_lock(request);
    const struct child_record *found = state_child(state, waiting->name);

    if (found != NULL && waiting->create_index == 0) {
        waiting->create_index = found->create_index;
        waiting->over_epoch = found->rare->ended_at_ms != 0 ? found->epoch : 0;
    }
    bool same = found != NULL && found->create_index == waiting->create_index;
    bool held = same && !state_may_place(state, found, NULL, 0); /* which is temporary */
    struct child_view view = child_view_acquire(state, same ? found : NULL);
    request_read_unlock(request);
    struct child_record *child = view.child;
    if (child == NULL) {
        respond_gone(request, waiting);
        return;
    }
    extend_timeout(request, waiting, child);
    enum verdict verdict = judge(waiting, child);
    if (held && verdict == VERDICT_UNPLACED) verdict = VERDICT_NOT_YET;
    verdict = judge_placement(request, waiting, verdict);
    if (verdict == VERDICT_REACHED) verdict = judge_stability(request, waiting, child);
    waiting->checked = true;
    /* A newer spec does not affect a run that has begun. */
    bool is_own_run = waiting->until == CHILD_WAIT_COMPLETED && spec_is_job(child->spec) &&
                      child_run(child, waiting->run) != NULL;
    if (waiting->generation != 0 && child->generation != waiting->generation && !is_own_run) {
        respond_changed(request, waiting);
    } else if (verdict == VERDICT_REACHED) {
        waiting->reached(request, waiting->status);
    } else if (verdict == VERDICT_NEVER ||
               http_thread_now_ms(request->thread) >= waiting->limit_ms) {
        respond_not_reached(request, waiting, child, view.node, verdict == VERDICT_NEVER);
    } else {
        request->waiter.after = request->shown_index;
        request_wait(request, check_child);
    }
    child_view_clear(&view);
}

void child_wait_start(struct request *request, const struct child_record *written, unsigned status,
                      void (*reached)(struct request *request, unsigned status))
{
    g_assert(child_wait_is_requested(request));
    struct waiting *waiting = request->data;
    waiting->name = request->arguments[0];
    waiting->status = status;
    waiting->reached = reached;
    if (written != NULL) {
        const Brood__Run *run = child_newest_run(written);
        if (run != NULL && !run->has_ended_at && written->prefetch == NULL)
            waiting->run = run->number;
        waiting->create_index = written->create_index;
        waiting->generation = waiting->until != CHILD_WAIT_STOPPED ? written->generation : 0;
        waiting->over_epoch = written->rare->ended_at_ms != 0 ? written->epoch : 0;
    }
    request->waiter.interest =
        (struct waiter_interest){.kind = WAITER_CHILD, .name = waiting->name, .state = -1};
    waiting->began_ms = http_thread_now_ms(request->thread);
    waiting->deadline_ms = waiting->began_ms + waiting->timeout_ms;
    check_child(request, WAKE_EVENT);
}
