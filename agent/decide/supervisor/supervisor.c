#include "agent/decide/supervisor/supervisor.h"
#include "agent/decide/supervisor/supervisor_internal.h"
#include "lib/base/compare.h"
#include "lib/base/error.h"
#include <string.h>

static gint compare_deadlines(gconstpointer a, gconstpointer b, gpointer data)
{
    const struct child *one = a, *other = b;
    (void)data;
    if (one->deadline_ms != other->deadline_ms)
        return one->deadline_ms < other->deadline_ms ? -1 : 1;
    return strcmp(one->name, other->name);
}

/* A copy of the list, for loops in which a transition may change the tree. */
static GPtrArray *children_in(GTree *tree)
{
    GPtrArray *children = g_ptr_array_new();
    for (GTreeNode *node = g_tree_node_first(tree); node != NULL; node = g_tree_node_next(node))
        g_ptr_array_add(children, g_tree_node_value(node));
    return children;
}

struct supervisor *supervisor_new(void)
{
    struct supervisor *supervisor = g_new0(struct supervisor, 1);
    supervisor->children = g_tree_new_full(compare_keys, NULL, NULL, (GDestroyNotify)child_free);
    supervisor->deadlines = g_tree_new_full(compare_deadlines, NULL, NULL, NULL);
    supervisor->waiting = g_tree_new_full(compare_keys, NULL, NULL, NULL);
    supervisor->ended_epochs = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    supervisor->gone = g_ptr_array_new_with_free_func((GDestroyNotify)child_free);
    supervisor->order_review_ms = NO_DEADLINE;
    return supervisor;
}

void supervisor_set_calls_query(struct supervisor *supervisor,
                                bool (*has_calls)(const char *name, void *data), void *data)
{
    supervisor->has_calls = has_calls;
    supervisor->calls_data = data;
}

void supervisor_free(struct supervisor *supervisor)
{
    if (supervisor == NULL) return;
    g_tree_destroy(supervisor->waiting);
    g_tree_destroy(supervisor->deadlines);
    g_tree_destroy(supervisor->children);
    g_hash_table_destroy(supervisor->ended_epochs);
    g_ptr_array_free(supervisor->gone, TRUE);
    g_free(supervisor);
}

bool supervisor_recall(struct supervisor *supervisor, const Brood__AgentRecord *record,
                       bool same_boot)
{
    struct child *child = child_from_record(record, same_boot);
    if (child == NULL) return false;
    if (supervisor->listed || g_tree_lookup(supervisor->children, child->name) != NULL) {
        child_free(child);
        return false;
    }
    g_tree_insert(supervisor->children, child->name, child);
    return true;
}

/* ---------------------------------------------------------------- steps */

static void step_listed(struct supervisor *supervisor)
{
    supervisor->listed = true;
    g_autoptr(GPtrArray) children = children_in(supervisor->children);
    for (guint i = 0; i < children->len; i++) {
        struct child *child = g_ptr_array_index(children, i);
        if (child->state == CHILD_RECALLED)
            supervisor_enter(supervisor, child, supervisor_decide_missing(supervisor, child));
    }
}

static void step_lease(struct supervisor *supervisor, const struct lease *lease)
{
    supervisor->lease = *lease;
    g_autoptr(GPtrArray) waiting = children_in(supervisor->waiting);
    for (guint i = 0; i < waiting->len; i++) {
        struct child *child = g_ptr_array_index(waiting, i);
        supervisor_enter(supervisor, child, supervisor_decide_start(supervisor, child));
    }
}

static void reach_time_limit(struct supervisor *supervisor, struct child *child)
{
    if (child->cleaning) { /* its program has ended in time */
        supervisor_set_deadline(supervisor, child, NO_DEADLINE);
        return;
    }
    g_autofree char *why = g_strdup_printf("exceeded the time limit of %" G_GINT64_FORMAT " ms",
                                           child->assignment->spec->time_limit_ms);
    child_note_failing(child, BROOD__CHILD_STATUS__FAILURE__TIME_LIMIT, why);
    supervisor_enter(supervisor, child, LIFE_UNHEALTHY);
}

#define CALLS_POLL_MS 10

/* The gate is closed by now. The stop signal follows when the calls in progress have finished. */
static void end_delay(struct supervisor *supervisor, struct child *child)
{
    uint64_t end_ms = child_delay_end_ms(child) + supervisor_calls_ms(supervisor, child);
    end_ms = MIN(end_ms, child_signal_by_ms(child));
    if (supervisor->now_ms < end_ms && supervisor_awaits_calls(supervisor, child))
        supervisor_set_deadline(supervisor, child, MIN(supervisor->now_ms + CALLS_POLL_MS, end_ms));
    else supervisor_enter(supervisor, child, LIFE_WANT_DOWN);
}

static void step_timer(struct supervisor *supervisor)
{
    while (supervisor_deadline_ms(supervisor) <= supervisor->now_ms) {
        if (supervisor->order_review_ms <= supervisor->now_ms) {
            supervisor_review_order(supervisor);
            continue;
        }
        struct child *child = g_tree_node_value(g_tree_node_first(supervisor->deadlines));
        if (child->state == CHILD_BACKOFF)
            supervisor_enter(supervisor, child, supervisor_decide_start(supervisor, child));
        else if (supervisor_owes_request(child) && child_delay_end_ms(child) <= supervisor->now_ms)
            supervisor_enter(supervisor, child, LIFE_CHANGED);
        else if (child->state == CHILD_DELAYING) end_delay(supervisor, child);
        else if (child_time_limit_end_ms(child) <= supervisor->now_ms)
            reach_time_limit(supervisor, child);
        else if (child->reload != NULL) supervisor_enter(supervisor, child, LIFE_CHANGED);
        else supervisor_enter(supervisor, child, LIFE_READY);
    }
}

/* The stop may now proceed, or the child has to be asked again. */
static bool step_handoff_response(struct supervisor *supervisor,
                                  const struct supervisor_event *event, GError **error)
{
    if (!supervisor_step_handoff_response(supervisor, event, error)) return false;
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child->state == CHILD_DELAYING)
        supervisor_enter(supervisor, child,
                         child->status->handoff != NULL ? LIFE_WANT_DOWN : LIFE_DELAY_STOP);
    else if (supervisor_owes_request(child)) supervisor_enter(supervisor, child, LIFE_CHANGED);
    return true;
}

bool supervisor_step(struct supervisor *supervisor, uint64_t now_ms, uint64_t wall_ms,
                     const struct supervisor_event *event, struct supervisor_effects *effects,
                     GError **error)
{
    g_assert(now_ms >= supervisor->now_ms);
    g_ptr_array_set_size(supervisor->gone, 0);
    supervisor->now_ms = now_ms;
    supervisor->wall_ms = wall_ms;
    supervisor->effects = effects;
    switch (event->kind) {
    case EVENT_WANT: return supervisor_step_want(supervisor, event->assignment, error);
    case EVENT_DISOWN: return supervisor_step_disown(supervisor, event, error);
    case EVENT_STARTED:
    case EVENT_NOT_STARTED:
    case EVENT_EXITED:
    case EVENT_READY:
    case EVENT_UNHEALTHY:
    case EVENT_STOP_ANNOUNCED:
    case EVENT_RELOAD_ANNOUNCED:
    case EVENT_READY_ANNOUNCED:
    case EVENT_UNREADY:
    case EVENT_HEALTH:
    case EVENT_AWAITS_HEALTH:
    case EVENT_CHECKED:
    case EVENT_STATUS_TEXT:
    case EVENT_EXTEND:
    case EVENT_RUNNER:
    case EVENT_UNKILLABLE:
    case EVENT_EMPTY: return supervisor_step_process(supervisor, event, error);
    case EVENT_ACKNOWLEDGED: return supervisor_step_acknowledged(supervisor, event, error);
    case EVENT_CLEANING: return supervisor_step_cleaning(supervisor, event, error);
    case EVENT_ALIVE: return supervisor_step_alive(supervisor, event, error);
    case EVENT_LISTED: step_listed(supervisor); return true;
    case EVENT_HANDOFF_RESPONSE: return step_handoff_response(supervisor, event, error);
    case EVENT_CONFLICT: return supervisor_step_conflict(supervisor, event, error);
    case EVENT_CONFLICT_RESPONSE:
        return supervisor_step_conflict_response(supervisor, event, error);
    case EVENT_CONFLICT_DELIVERED:
        return supervisor_step_conflict_delivered(supervisor, event, error);
    case EVENT_LEASE: step_lease(supervisor, &event->lease); return true;
    case EVENT_PREPARE_LEAVE: supervisor->leaving = true; return true;
    case EVENT_LEAVE: supervisor_step_leave(supervisor, event->limit_ms); return true;
    case EVENT_TIMER: step_timer(supervisor); return true;
    }
    g_assert_not_reached();
}

/* ---------------------------------------------------------------- queries */

uint64_t supervisor_deadline_ms(const struct supervisor *supervisor)
{
    GTreeNode *first = g_tree_node_first(supervisor->deadlines);
    const struct child *child = first != NULL ? g_tree_node_value(first) : NULL;
    return MIN(child != NULL ? child->deadline_ms : NO_DEADLINE, supervisor->order_review_ms);
}

const Brood__Assignment *supervisor_assignment(const struct supervisor *supervisor,
                                               const char *name)
{
    const struct child *child = g_tree_lookup(supervisor->children, name);
    return child != NULL && child->state != CHILD_DISOWNED ? child->assignment : NULL;
}

bool supervisor_has_child(const struct supervisor *supervisor, const char *name)
{
    return g_tree_lookup(supervisor->children, name) != NULL;
}

const Brood__ChildStatus *supervisor_status(const struct supervisor *supervisor, const char *name)
{
    const struct child *child = g_tree_lookup(supervisor->children, name);
    return child != NULL && child->state != CHILD_DISOWNED ? child->status : NULL;
}

struct supervisor_watched supervisor_watched(const struct supervisor *supervisor, const char *name)
{
    const struct child *child = g_tree_lookup(supervisor->children, name);
    struct supervisor_watched watched = {.watch = WATCH_NOTHING};
    if (child == NULL || !child_state_is_alive(child->state) || !child_is_checked(child))
        return watched;
    watched.watch = WATCH_QUIETLY;
    watched.epoch = child->live_epoch;
    watched.incarnation = child->live_incarnation;
    watched.started_ms =
        child->status->runner != NULL ? child->status->runner->executed_ms : child->started_ms;
    watched.assignment = child->assignment;
    watched.status = child->status;
    if (child->state == CHILD_RUNNING) watched.watch = WATCH_HEALTH;
    if (child->state == CHILD_RUNNING && child->reload != NULL) {
        watched.watch = supervisor_reload_watch(child);
        watched.started_ms = child->reload->since_ms;
    }
    if (child->state == CHILD_STARTING && child->executed && child->passed_ms == 0 &&
        child_checks_readiness(child) &&
        child_has_reached(child, BROOD__RUNNER_REPORT__STAGE__EXECUTING))
        watched.watch = WATCH_READINESS;
    return watched;
}

uint8_t *supervisor_pack_record(const struct supervisor *supervisor, const char *name, size_t *size)
{
    const struct child *child = g_tree_lookup(supervisor->children, name);
    if (child == NULL || child->state == CHILD_DISOWNED) return NULL;
    return child_pack_record(child, size);
}

void supervisor_set_user(struct supervisor *supervisor, const char *name, const char *user)
{
    struct child *child = g_tree_lookup(supervisor->children, name);
    if (child == NULL) return;
    g_free(child->status->user);
    child->status->user = g_strdup(user);
}

void supervisor_set_ports(struct supervisor *supervisor, const char *name,
                          Brood__PortEntry *const *ports, size_t count)
{
    struct child *child = g_tree_lookup(supervisor->children, name);
    if (child != NULL) child_set_ports(child, ports, count);
}

/* A recovered cluster moves an idle child immediately. A child that may restart while the
 * registration is in progress therefore does not count as idle. */
static bool is_idle(const struct supervisor *supervisor, const struct child *child)
{
    if (child_state_is_final(child->state)) return true;
    return !child_state_is_alive(child->state) && child->state != CHILD_RECALLED &&
           !supervisor_restarts_without_lease(supervisor, child);
}

bool supervisor_next(const struct supervisor *supervisor, struct supervisor_child_view *view)
{
    GTreeNode *at = view->position == NULL ? g_tree_node_first(supervisor->children)
                                           : g_tree_node_next(view->position);
    if (at == NULL) return false;
    const struct child *child = g_tree_node_value(at);
    bool disowned = child->state == CHILD_DISOWNED;
    *view = (struct supervisor_child_view){
        .name = child->name,
        .epoch = child->live_epoch,
        .incarnation = child->live_incarnation,
        .live = !child_state_is_final(child->state),
        .idle = is_idle(supervisor, child),
        .disowned = disowned,
        .unkillable = child->unkillable && child_state_is_alive(child->state),
        .conflict = child->conflict && !disowned,
        .next_epoch = child->next != NULL ? child->next->epoch : 0,
        .status = disowned ? NULL : child->status,
        .spec = child->assignment != NULL ? child->assignment->spec : NULL,
        .assignment = child->assignment,
        .position = at,
    };
    return true;
}

bool supervisor_any_alive(const struct supervisor *supervisor)
{
    return supervisor->alive > 0;
}

bool supervisor_is_alive(const struct supervisor *supervisor, const char *name, uint64_t epoch)
{
    const struct child *child = g_tree_lookup(supervisor->children, name);
    return child != NULL && child_state_is_alive(child->state) && child->live_epoch == epoch;
}

bool supervisor_admits_exec(const struct supervisor *supervisor, const char *name, uint64_t epoch)
{
    const struct child *child = g_tree_lookup(supervisor->children, name);
    if (child == NULL || child->live_epoch != epoch) return false;
    bool runs =
        child->state == CHILD_RUNNING || (child->state == CHILD_STARTING && child->executed);
    return runs && child_wants_up(child) &&
           child_has_reached(child, BROOD__RUNNER_REPORT__STAGE__EXECUTING) &&
           (child->status->runner == NULL ||
            child->status->runner->stage != BROOD__RUNNER_REPORT__STAGE__ENDING);
}

size_t supervisor_count(const struct supervisor *supervisor)
{
    return (size_t)g_tree_nnodes(supervisor->children);
}
