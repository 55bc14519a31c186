#include "controlplane/decide/problems.h"

#include "controlplane/decide/tolerance.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/deployments.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/schedules.h"

#include <string.h>

#define CHILD(state) BROOD__CHILD_STATE__##state
#define FAILURE(name) BROOD__CHILD_STATUS__FAILURE__##name
#define READ BROOD__RULE__RIGHT__READ

#define LOOP_CRASHES 2      /* one crash that a restart repairs needs no operator */
#define REPEATED_FAILURES 3 /* within REPEAT_WINDOW_MS, however long each process ran */
#define REPEAT_WINDOW_MS (15 * 60 * UINT64_C(1000))
#define CHILDREN_IN_DETAIL 5 /* children listed in a node's problem */

enum phase { NODES, STRAYS, NOTIFIERS, DEPLOYMENTS, SUPERVISORS, SERVICES, CHILDREN, DONE };

struct problem_search {
    const Brood__Token *token;
    uint64_t now_ms;
    struct problem_list *list;
    GHashTable *nodes; /* name of a silent or lost node → its item, or NULL if that is omitted */
    GHashTable *first_events; /* see first_recent_event; NULL until needed */
    enum phase phase;
    char *after; /* where the phase continues; NULL: at its beginning */

    /* Valid during a step. */
    const struct state *state;
    size_t examined;
};

static const char *reason_text(const char *reason)
{
    return reason != NULL && *reason != '\0' ? reason : "reason not known yet";
}

/* Counts the work of a visitor. Returns false if the step has to end after this record. */
static bool may_continue(struct problem_search *search, const char *name, size_t records)
{
    search->examined += records;
    if (search->examined < PROBLEMS_STEP_RECORDS) return true;
    search->after = g_strdup(name);
    return false;
}

/* ------------------------------------------------------------------ all but children */

static bool judge_node(const struct node_record *node, struct problem_search *search)
{
    bool lost = node->state == BROOD__NODE_STATE__NODE_LOST;
    if (!lost && node->state != BROOD__NODE_STATE__NODE_SILENT)
        return may_continue(search, node->name, 1);
    Brood__ClusterProblem *problem =
        problem_raise(search->list, lost ? PROBLEM_NODE_LOST : PROBLEM_NODE_SILENT, node->name,
                      "%s: %s", lost ? "lost" : "silent", reason_text(node->reason));
    g_hash_table_insert(search->nodes, g_strdup(node->name), problem);
    if (lost && state_node_may_run_children(search->state, node))
        problem_advise(problem, "bring the node back; " ADVICE_CONFIRM_DEAD, node->name);
    return may_continue(search, node->name, 1);
}

static void judge_strays(struct problem_search *search)
{
    g_autoptr(GPtrArray) strays = state_strays(search->state, NULL, NULL);
    EACH_POINTER (const Brood__Stray, stray, strays) {
        if (stray->fate != FATE(KEEP)) continue;
        Brood__ClusterProblem *problem =
            problem_raise(search->list, PROBLEM_UNEXPECTED_PROCESS, stray->node,
                          "runs '%s', which the recovered state does not place there", stray->name);
        bool is_known = state_child(search->state, stray->name) != NULL;
        problem_advise(problem, "%sbrood nodes stop-stray %s",
                       is_known ? "" : "apply its manifest, or run: ", stray->name);
    }
}

static void judge_notifiers(struct problem_search *search)
{
    EACH_FAILING_NOTIFIER (record, search->state)
        if (access_registered(search->token, READ, record->name, NULL))
            problem_raise(search->list, PROBLEM_NOTIFIER_FAILING, record->name, "%s",
                          record->spec->notifier_error);
}

/* A pause is intended if an operator has requested it, or if canaries await their promotion. */
static bool is_stuck(const struct problem_search *search, const struct deployment *deployment)
{
    const Brood__Deployment *head = deployment->head;
    return head->n_failing > 0 || head->halt != HALT(NONE) ||
           (!head->awaits_promotion &&
            deployment_token_has_ended(search->state, deployment, search->now_ms));
}

static void judge_deployment(const struct deployment *deployment, struct problem_search *search)
{
    const Brood__Deployment *head = deployment->head;
    if (head->state != DEPLOYMENT(PAUSED) ||
        !access_deployment(search->state, search->token, READ, head->create_index, NULL))
        return;
    enum problem_code code = is_stuck(search, deployment) ? PROBLEM_DEPLOYMENT_PAUSED
                             : head->awaits_promotion     ? PROBLEM_PROMOTION_AWAITED
                                                          : PROBLEM_DEPLOYMENT_WAITING;
    Brood__ClusterProblem *problem =
        problem_raise(search->list, code, head->id, "%s: %s",
                      code == PROBLEM_PROMOTION_AWAITED ? "awaits promotion" : "paused",
                      reason_text(head->reason));
    g_autofree char *advice = advice_for_paused_deployment(head->id, head->awaits_promotion);
    problem_advise(problem, "%s", advice);
}

static bool judge_supervisor(const struct supervisor_record *supervisor,
                             struct problem_search *search)
{
    if (supervisor->reason[0] != '\0' &&
        access_supervisor(search->token, READ, supervisor->name, NULL))
        problem_raise(search->list, PROBLEM_SUPERVISOR_FAILED, supervisor->name, "%s",
                      supervisor->reason);
    return may_continue(search, supervisor->name, 1);
}

static bool judge_service(const struct service_record *record, struct problem_search *search)
{
    if (!access_service(search->token, READ, record, NULL))
        return may_continue(search, record->name, 1);
    message_autofree Brood__Service *service = service_describe(search->state, record);
    if (service->mixed) {
        g_autofree char *detail = advice_describe_mixed_service(service);
        g_autofree char *advice = advice_for_mixed_service(service);
        problem_advise(
            problem_raise(search->list, PROBLEM_SERVICE_MIXED, service->name, "%s", detail), "%s",
            advice);
    }
    return may_continue(search, record->name, 1 + service->replicas);
}

/* ------------------------------------------------------------------ children */

static Brood__Backoff backoff_of(const struct child_record *child)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    return spec->backoff != NULL ? *spec->backoff : (Brood__Backoff)BROOD__BACKOFF__INIT;
}

/* Whether the child exited successfully and is waiting for backoff.min_ms. */
static bool is_pausing(const struct child_record *child)
{
    return child->failure == FAILURE(NONE) && backoff_of(child).min_ms > 0;
}

/* The streak in the state is reset only when a process ends, so for a live one the clock decides
 * whether it has run for backoff.reset_after_ms. */
static bool is_in_crash_loop(const struct child_record *child, uint64_t now_ms)
{
    if (child->rare->streak == 0 || child->desired != BROOD__DESIRED__DESIRED_RUNNING) return false;
    /* A start that times out can last longer than reset_after_ms, so its streak stays at 1. */
    if (child->spec->has_readiness &&
        (child->rare->last_failure != NULL || child->failure == FAILURE(START_TIMEOUT)))
        return true;
    if (child->rare->streak < LOOP_CRASHES) return false;
    Brood__Backoff backoff = backoff_of(child);
    if (backoff.min_ms > 0 && child->has_exit && child->exit_code == 0) return false;
    if (child->state == CHILD(PENDING) || child->state == CHILD(STARTING)) return true;
    /* Otherwise the streak is an old one, which the loss of a node has left in place. */
    uint64_t longest_wait_ms = MAX(LIMIT_RESTART_WAIT_MS, MAX(backoff.max_ms, backoff.min_ms));
    bool follows_crash = child->started_at_ms < child->exit_at_ms + 2 * longest_wait_ms;
    return follows_crash && now_ms < child->started_at_ms + (uint64_t)backoff.reset_after_ms;
}

static void release_event(void *event)
{
    event_unref(event);
}

/* The earliest event within REPEAT_WINDOW_MS about a process of the child's current assignment, or
 * NULL. The events are read once for all children. */
static const struct event *first_recent_event(struct problem_search *search,
                                              const struct child_record *child)
{
    if (search->first_events == NULL) {
        const struct events *events = state_events(search->state);
        search->first_events = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, release_event);
        for (uint64_t at = events_end_position(events); at > events_first_position(events); at--) {
            const struct event *event = events_at(events, at - 1);
            if (event->at_ms + REPEAT_WINDOW_MS < search->now_ms) break;
            if (event->topic != BROOD__EVENT__TOPIC__CHILD || event->incarnation == 0) continue;
            const struct event *later = g_hash_table_lookup(search->first_events, event->name);
            if (later == NULL || later->epoch == event->epoch)
                g_hash_table_replace(search->first_events, (char *)event->name, event_ref(event));
        }
    }
    const struct event *first = g_hash_table_lookup(search->first_events, child->name);
    return first != NULL && first->epoch == child->epoch ? first : NULL;
}

/* A process that outlives backoff.reset_after_ms resets the streak, but the child counts as healthy
 * only once a process has run clearly longer than its predecessors. */
static bool fails_repeatedly(struct problem_search *search, const struct child_record *child)
{
    const Brood__ChildRare *rare = child->rare;
    if (rare->ends < REPEATED_FAILURES || rare->streak == 0 || rare->streak >= rare->ends ||
        child->desired != BROOD__DESIRED__DESIRED_RUNNING ||
        child->exit_at_ms + REPEAT_WINDOW_MS < search->now_ms)
        return false;
    if (child->exit_code == 0 && backoff_of(child).min_ms > 0) return false;
    const struct event *first = first_recent_event(search, child);
    uint32_t last_ended = child->incarnation - (child->state == CHILD(BACKOFF) ? 0 : 1);
    if (first == NULL || last_ended + 1 < first->incarnation + REPEATED_FAILURES) return false;
    uint64_t span_ms = child->exit_at_ms - MIN(child->exit_at_ms, first->at_ms);
    uint64_t interval_ms = span_ms / (last_ended - first->incarnation);
    return search->now_ms < MAX(child->started_at_ms, child->exit_at_ms) + 2 * interval_ms;
}

/* Whether the revision was applied before `at_ms`. True if its events are no longer kept. */
static bool is_before(const struct state *state, uint64_t revision, uint64_t at_ms)
{
    const struct events *events = state_events(state);
    if (!events_reach_back_to(events, revision - 1)) return true;
    uint64_t position = events_after(events, revision - 1);
    return position < events_end_position(events) && events_at(events, position)->at_ms < at_ms;
}

/* A start begins with the assignment (whose revision is the epoch), an exit or a new process. */
static bool is_slow_to_start(const struct problem_search *search, const struct child_record *child)
{
    uint64_t limit_ms = search->now_ms - MIN(search->now_ms, PROBLEMS_STARTING_MAX_MS);
    return MAX(child->started_at_ms, child->exit_at_ms) < limit_ms &&
           is_before(search->state, child->epoch, limit_ms);
}

/* A child that is just being placed, started or stopped is not down yet. The failure of a job, or
 * of one of its attempts, is a result: a job is down only if it cannot get a node, start or
 * stop. */
static bool is_down(struct problem_search *search, const struct child_record *child)
{
    bool job = spec_is_job(child->spec), stuck = false;
    switch (child->state) {
    case CHILD(UNKNOWN):
    case CHILD(LOST): return true;
    case CHILD(FAILED): return !job;
    case CHILD(BACKOFF): return !job && !is_pausing(child);
    case CHILD(PENDING): stuck = child->reason[0] != '\0'; break;
    case CHILD(STARTING):
        stuck = child->failure == FAILURE(HEALTH) || is_slow_to_start(search, child);
        break;
    case CHILD(STOPPING): stuck = child->unkillable; break;
    case CHILD(STOPPED):
        return child->rare->data != NULL && rollout_awaits_replica(search->state, child);
    case CHILD(RUNNING): break;
    default: return false;
    }
    return stuck ||
           (!job && (is_in_crash_loop(child, search->now_ms) || fails_repeatedly(search, child)));
}

/* The code of the child's own problem, or PROBLEM_CODE_COUNT. */
static enum problem_code code_of(struct problem_search *search, const struct child_record *child)
{
    if (child_awaits_data(child)) return PROBLEM_DATA_UNAVAILABLE;
    if (child->state == CHILD(UNKNOWN) && child->node != NULL &&
        g_hash_table_contains(search->nodes, child->node) &&
        !is_in_crash_loop(child, search->now_ms))
        return PROBLEM_CODE_COUNT; /* the node's problem names it */
    if (is_down(search, child)) return PROBLEM_CHILD_DOWN;
    bool runs_old_spec = child->prefetch != NULL && child->prefetch->error != NULL;
    if (runs_old_spec && child->state == CHILD(RUNNING) && !spec_is_job(child->spec))
        return PROBLEM_FETCH_FAILED;
    return PROBLEM_CODE_COUNT;
}

static void add_child(struct problem_search *search, const struct child_record *child,
                      enum problem_code code)
{
    const char *state = json_enum_name(&brood__child_state__descriptor, (int)child->state);
    bool loops = is_in_crash_loop(child, search->now_ms);
    bool repeats = fails_repeatedly(search, child);
    g_autofree char *history = NULL;
    if (repeats)
        history = g_strdup_printf("failing repeatedly (%u times so far)", child->rare->ends);
    else if (loops) history = g_strdup_printf("crashed %u times in a row", child->rare->streak);
    Brood__ClusterProblem *problem =
        problem_raise_child(search->list, code, child, "%s: %s", state,
                            child->reason[0] != '\0' ? child->reason : reason_text(history));
    if (child_awaits_data(child)) return;
    if (child->state == CHILD(STOPPED))
        problem_advise(problem, "a rollout is waiting for it; run: brood start %s", child->name);
    else if (loops || repeats || child->state == CHILD(FAILED) || child->state == CHILD(BACKOFF) ||
             child->state == CHILD(STARTING))
        problem_advise(problem, "brood logs %s; brood show %s", child->name, child->name);
}

/* Nobody waits for the result of a scheduled run, unlike that of a job that was started by hand. */
static void judge_failed_run(struct problem_search *search, const struct child_record *child)
{
    const Brood__Run *run = child_run(child, child->rare->failed_run);
    if (run == NULL) return;
    Brood__ClusterProblem *problem = problem_raise_child(
        search->list, child->spec->scheduled ? PROBLEM_JOB_FAILED : PROBLEM_MANUAL_JOB_FAILED,
        child, "run %" G_GUINT64_FORMAT " has failed: %s", run->number, reason_text(run->reason));
    problem_advise(problem, "brood logs %s --run %" G_GUINT64_FORMAT "; brood dismiss %s",
                   child->name, run->number, child->name);
}

/* The node whose silence or loss keeps the child from running, if there is one. */
static const char *missing_node_of(const struct child_record *child)
{
    if (child->node != NULL) return child->state == CHILD(UNKNOWN) ? child->node : NULL;
    if (!child_wants_to_run(child)) return NULL;
    if (child_awaits_data(child)) return child_binding(child)->node;
    return child->failure == FAILURE(LOST) ? child->previous_node : NULL;
}

static bool judge_child(const struct child_record *child, struct problem_search *search)
{
    if (!access_child(search->token, READ, child, NULL))
        return may_continue(search, child->name, 1);
    const char *node = missing_node_of(child);
    enum problem_code code = code_of(search, child);
    Brood__ClusterProblem *cause = node != NULL ? g_hash_table_lookup(search->nodes, node) : NULL;
    if (cause != NULL && cause->child_count == 0) {
        /* Children that are still assigned to the node may be running there. */
        g_autofree char *detail = cause->detail;
        cause->detail =
            g_strdup_printf("%s; children that %s down: ", detail,
                            state_node_child_count(search->state, node) > 0 ? "may be" : "are");
    }
    problem_add_child(cause, child->name);
    if (code != PROBLEM_CODE_COUNT) add_child(search, child, code);
    if (schedule_is_overdue(child))
        problem_raise_child(search->list, PROBLEM_JOB_OVERDUE, child,
                            "no run has succeeded for %" G_GUINT64_FORMAT " due times%s",
                            child->rare->schedule->unmet,
                            child_current_run(child) != NULL ? "; the current run has not ended"
                                                             : "");
    if (child_runs_lost_spec(child) && child_is_in_doubt(child))
        problem_raise_child(search->list, PROBLEM_SPEC_DIFFERS, child,
                            "runs on '%s' with a spec that differs from the recovered one",
                            child->node);
    if (child->rare->failed_run != 0) judge_failed_run(search, child);
    return may_continue(search, child->name, 1);
}

/* ------------------------------------------------------------------ the search */

static void name_children_in_detail(Brood__ClusterProblem *problem)
{
    if (problem == NULL || problem->child_count == 0) return;
    g_autofree char *detail = problem->detail;
    g_autofree char *names = node_names_text(
        problem->children, MIN(problem->n_children, CHILDREN_IN_DETAIL), problem->child_count);
    problem->detail = g_strconcat(detail, names, NULL);
}

struct problem_search *problem_search_new(struct problem_list *list, const Brood__Token *token,
                                          uint64_t now_ms)
{
    struct problem_search *search = g_new0(struct problem_search, 1);
    search->token = token;
    search->now_ms = now_ms;
    search->list = list;
    search->nodes = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    return search;
}

bool problem_search_step(struct problem_search *search, const struct state *state)
{
    search->state = state;
    search->examined = 0;
    while (search->phase != DONE) {
        g_autofree char *after = g_steal_pointer(&search->after);
        switch (search->phase) {
        case NODES:
            EACH_NODE (node, state, after)
                if (!judge_node(node, search)) break;
            break;
        case STRAYS: judge_strays(search); break;
        case NOTIFIERS: judge_notifiers(search); break;
        case DEPLOYMENTS:
            EACH_ACTIVE_DEPLOYMENT (deployment, state)
                judge_deployment(deployment, search);
            break;
        case SUPERVISORS:
            EACH_SUPERVISOR (supervisor, state, after)
                if (!judge_supervisor(supervisor, search)) break;
            break;
        case SERVICES:
            EACH_SERVICE (service, state, after)
                if (!judge_service(service, search)) break;
            break;
        case CHILDREN:
            EACH_CHILD (child, walk_children(state, after))
                if (!judge_child(child, search)) break;
            break;
        case DONE: g_assert_not_reached();
        }
        if (search->after != NULL) return true;
        search->phase++;
    }
    EACH_HASH_KEY (const char, node, search->nodes)
        name_children_in_detail(g_hash_table_lookup(search->nodes, node));
    return false;
}

void problem_search_free(struct problem_search *search)
{
    g_hash_table_unref(search->nodes);
    g_clear_pointer(&search->first_events, g_hash_table_unref);
    g_free(search->after);
    g_free(search);
}
