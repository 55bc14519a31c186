#include "agent/life/decide/manager.h"
#include "agent/life/decide/manager_internal.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/spec/data_marks.h"
#include "lib/model/spec/spec.h"
#include <string.h>

static gint compare_deadlines(gconstpointer a, gconstpointer b, gpointer data)
{
    const struct child *one = a, *other = b;
    (void)data;
    if (one->deadline_ms != other->deadline_ms)
        return compare_unsigned(one->deadline_ms, other->deadline_ms);
    return strcmp(one->name, other->name);
}

/* A copy of the list, for loops in which a transition may change the tree. */
static GPtrArray *children_in(GTree *tree)
{
    GPtrArray *children = g_ptr_array_new();
    EACH_TREE_VALUE (struct child, child, tree)
        g_ptr_array_add(children, child);
    return children;
}

struct manager *manager_new(void)
{
    struct manager *manager = g_new0(struct manager, 1);
    manager->children = g_tree_new_full(compare_keys, NULL, NULL, (GDestroyNotify)child_free);
    manager->deadlines = g_tree_new_full(compare_deadlines, NULL, NULL, NULL);
    manager->waiting = g_tree_new_full(compare_keys, NULL, NULL, NULL);
    manager->ended_epochs = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    manager->gone = g_ptr_array_new_with_free_func((GDestroyNotify)child_free);
    manager->order_review_ms = NO_DEADLINE;
    return manager;
}

void manager_set_queries(struct manager *manager, const struct manager_queries *queries)
{
    manager->queries = *queries;
}

void manager_free(struct manager *manager)
{
    if (manager == NULL) return;
    g_tree_destroy(manager->waiting);
    g_tree_destroy(manager->deadlines);
    g_tree_destroy(manager->children);
    g_hash_table_destroy(manager->ended_epochs);
    g_ptr_array_free(manager->gone, TRUE);
    g_free(manager);
}

bool manager_recall(struct manager *manager, const Brood__AgentRecord *record, bool same_boot)
{
    struct child *child = child_from_record(record, same_boot);
    if (child == NULL) return false;
    if (manager->listed || g_tree_lookup(manager->children, child->name) != NULL) {
        child_free(child);
        return false;
    }
    g_tree_insert(manager->children, child->name, child);
    return true;
}

/* ---------------------------------------------------------------- steps */

static void step_listed(struct manager *manager)
{
    manager->listed = true;
    g_autoptr(GPtrArray) children = children_in(manager->children);
    EACH_POINTER (struct child, child, children)
        if (child->state == CHILD_RECALLED)
            manager_enter(manager, child, manager_decide_missing(manager, child));
}

static void step_lease(struct manager *manager, const struct lease *lease)
{
    manager->lease = *lease;
    g_autoptr(GPtrArray) waiting = children_in(manager->waiting);
    EACH_POINTER (struct child, child, waiting)
        manager_enter(manager, child, manager_decide_start(manager, child));
}

static void reach_time_limit(struct manager *manager, struct child *child)
{
    if (child->cleaning) { /* its program has ended in time */
        manager_set_deadline(manager, child, NO_DEADLINE);
        return;
    }
    g_autofree char *why = g_strdup_printf("exceeded the time limit of %" G_GINT64_FORMAT " ms",
                                           child->assignment->spec->time_limit_ms);
    child_record_failing(child, BROOD__CHILD_STATUS__FAILURE__TIME_LIMIT, why);
    manager_enter(manager, child, LIFE_UNHEALTHY);
}

#define CALLS_POLL_MS 10

/* The gate is closed by now. The stop signal follows when the calls in progress have finished. */
static void end_delay(struct manager *manager, struct child *child)
{
    uint64_t end_ms = child_delay_end_ms(child) + manager_calls_ms(manager, child);
    end_ms = MIN(end_ms, child_signal_by_ms(child));
    if (manager->now_ms < end_ms && manager_awaits_calls(manager, child))
        manager_set_deadline(manager, child, MIN(manager->now_ms + CALLS_POLL_MS, end_ms));
    else manager_enter(manager, child, LIFE_WANT_DOWN);
}

static void review_stop(struct manager *manager, struct child *child)
{
    if (child->stop.phase == STOP_NONE) manager_review_sleep(manager, child);
    manager_advance_stop(manager, child);
}

static void step_timer(struct manager *manager)
{
    while (manager_deadline_ms(manager) <= manager->now_ms) {
        if (manager->order_review_ms <= manager->now_ms) {
            manager_review_order(manager);
            continue;
        }
        struct child *child = g_tree_node_value(g_tree_node_first(manager->deadlines));
        if (child->state == CHILD_BACKOFF)
            manager_enter(manager, child, manager_decide_start(manager, child));
        else if (manager_stop_due_ms(child) <= manager->now_ms) review_stop(manager, child);
        else if (child->state == CHILD_DELAYING && !child_has_handed_off(child) &&
                 manager->now_ms < child_delay_end_ms(child))
            manager_advance_stop(manager, child);
        else if (child->state == CHILD_DELAYING) end_delay(manager, child);
        else if (child_time_limit_end_ms(child) <= manager->now_ms)
            reach_time_limit(manager, child);
        else if (child->reload != NULL) manager_enter(manager, child, LIFE_CHANGED);
        else if (child->state == CHILD_RUNNING) manager_advance_stop(manager, child);
        else manager_enter(manager, child, LIFE_READY);
    }
}

/* The stop may now proceed, or the child has to be asked again. */
static bool step_handoff_response(struct manager *manager, const struct manager_event *event,
                                  GError **error)
{
    bool signals;
    if (!manager_step_handoff_response(manager, event, &signals, error)) return false;
    struct child *child = g_tree_lookup(manager->children, event->name);
    if (signals) manager_enter(manager, child, LIFE_WANT_DOWN);
    else if (child->state == CHILD_DELAYING) manager_enter(manager, child, LIFE_DELAY_STOP);
    else manager_advance_stop(manager, child);
    return true;
}

static bool step_sleep(struct manager *manager, const struct manager_event *event, GError **error)
{
    bool is_accepted = event->kind == EVENT_SLEEP ? manager_step_sleep(manager, event, error)
                                                  : manager_step_busy_result(manager, event, error);
    if (is_accepted) manager_advance_stop(manager, g_tree_lookup(manager->children, event->name));
    return is_accepted;
}

bool manager_step(struct manager *manager, uint64_t now_ms, uint64_t wall_ms,
                  const struct manager_event *event, GArray *effects, GError **error)
{
    g_assert(now_ms >= manager->now_ms);
    g_ptr_array_set_size(manager->gone, 0);
    manager->now_ms = now_ms;
    manager->wall_ms = wall_ms;
    manager->effects = effects;
    switch (event->kind) {
    case EVENT_WANT: return manager_step_want(manager, event->assignment, error);
    case EVENT_DISOWN: return manager_step_disown(manager, event, error);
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
    case EVENT_EMPTY: return manager_step_process(manager, event, error);
    case EVENT_ACKNOWLEDGED: return manager_step_acknowledged(manager, event, error);
    case EVENT_CLEANING: return manager_step_cleaning(manager, event, error);
    case EVENT_ALIVE: return manager_step_alive(manager, event, error);
    case EVENT_LISTED: step_listed(manager); return true;
    case EVENT_HANDOFF_RESPONSE: return step_handoff_response(manager, event, error);
    case EVENT_SLEEP:
    case EVENT_BUSY_RESULT: return step_sleep(manager, event, error);
    case EVENT_CONFLICT: return manager_step_conflict(manager, event, error);
    case EVENT_CONFLICT_RESPONSE: return manager_step_conflict_response(manager, event, error);
    case EVENT_CONFLICT_DELIVERED: return manager_step_conflict_delivered(manager, event, error);
    case EVENT_LEASE: step_lease(manager, &event->lease); return true;
    case EVENT_PREPARE_LEAVE: manager->leaving = true; return true;
    case EVENT_LEAVE: manager_step_leave(manager, event->limit_ms); return true;
    case EVENT_TIMER: step_timer(manager); return true;
    }
    g_assert_not_reached();
}

/* ---------------------------------------------------------------- queries */

uint64_t manager_deadline_ms(const struct manager *manager)
{
    GTreeNode *first = g_tree_node_first(manager->deadlines);
    const struct child *child = first != NULL ? g_tree_node_value(first) : NULL;
    return MIN(child != NULL ? child->deadline_ms : NO_DEADLINE, manager->order_review_ms);
}

const Brood__Assignment *manager_assignment(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    return child != NULL && child->state != CHILD_DISOWNED ? child->assignment : NULL;
}

bool manager_has_child(const struct manager *manager, const char *name)
{
    return g_tree_lookup(manager->children, name) != NULL;
}

const Brood__ChildStatus *manager_status(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    return child != NULL && child->state != CHILD_DISOWNED ? child->status : NULL;
}

enum manager_readiness manager_readiness(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    if (child == NULL || !child_checks_readiness(child)) return READINESS_NONE;
    if (child->state == CHILD_RUNNING) return READINESS_PASSED;
    if (child->state != CHILD_STARTING) return READINESS_NONE;
    return child->passed_ms != 0 ? READINESS_PASSED : READINESS_PENDING;
}

struct manager_watched manager_watched(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    struct manager_watched watched = {.watch = WATCH_NOTHING};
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
        watched.watch = manager_reload_watch(child);
        watched.started_ms = child->reload->since_ms;
    }
    if (child->state == CHILD_STARTING && child->executed && child->passed_ms == 0 &&
        child_checks_readiness(child) &&
        child_has_reached(child, BROOD__RUNNER_REPORT__STAGE__EXECUTING))
        watched.watch = WATCH_READINESS;
    return watched;
}

uint8_t *manager_pack_record(const struct manager *manager, const char *name, size_t *size)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    if (child == NULL || child->state == CHILD_DISOWNED) return NULL;
    return child_pack_record(child, size);
}

void manager_set_user(struct manager *manager, const char *name, const char *user)
{
    struct child *child = g_tree_lookup(manager->children, name);
    if (child != NULL) string_set(&child->status->user, user);
}

void manager_set_data_filled(struct manager *manager, const char *name, bool filled)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    const Brood__ChildStatus *status = child->status;
    data_marks_find(status->marks, status->n_marks, data_marks_hash_of_data_dir())->filled = filled;
}

bool status_has_runner_process(const Brood__ChildStatus *status)
{
    if (status->runner == NULL) return false;
    return status->runner->main_pid == 0 || status->runner->main_pid != status->pid;
}

void manager_set_ports(struct manager *manager, const char *name, Brood__PortEntry *const *ports,
                       size_t count)
{
    struct child *child = g_tree_lookup(manager->children, name);
    if (child != NULL) child_set_ports(child, ports, count);
}

/* A recovered cluster moves an idle child immediately. A child that outlives the lease may start
 * while the registration is in progress, also for the first time, and so does not count as idle. */
static bool is_idle(const struct manager *manager, const struct child *child)
{
    if (child_state_is_final(child->state)) return true;
    if (child_state_is_alive(child->state) || child->state == CHILD_RECALLED) return false;
    return spec_ends_with_lease(child->assignment->spec) || manager->lease.end_ms == 0;
}

struct manager_child_view manager_view_at(const struct manager *manager, const char *after)
{
    if (after == NULL) return (struct manager_child_view){0};
    GTreeNode *next = g_tree_upper_bound(manager->children, after);
    return (struct manager_child_view){.position = next != NULL
                                                       ? g_tree_node_previous(next)
                                                       : g_tree_node_last(manager->children)};
}

bool manager_next(const struct manager *manager, struct manager_child_view *view)
{
    GTreeNode *at = view->position == NULL ? g_tree_node_first(manager->children)
                                           : g_tree_node_next(view->position);
    if (at == NULL) return false;
    const struct child *child = g_tree_node_value(at);
    bool disowned = child->state == CHILD_DISOWNED;
    *view = (struct manager_child_view){
        .name = child->name,
        .epoch = child->live_epoch,
        .incarnation = child->live_incarnation,
        .live = !child_state_is_final(child->state),
        .idle = is_idle(manager, child),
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

const char *manager_find_unkillable(const struct manager *manager)
{
    if (!manager->had_unkillable) return NULL; /* spares almost every node the search */
    EACH_LOCAL_CHILD (view, manager)
        if (view->unkillable) return view->name;
    return NULL;
}

bool manager_any_alive(const struct manager *manager)
{
    return manager->alive > 0;
}

bool manager_is_alive(const struct manager *manager, const char *name, uint64_t epoch)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    return child != NULL && child_state_is_alive(child->state) && child->live_epoch == epoch;
}

bool manager_admits_exec(const struct manager *manager, const char *name, uint64_t epoch)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    if (child == NULL || child->live_epoch != epoch) return false;
    bool runs =
        child->state == CHILD_RUNNING || (child->state == CHILD_STARTING && child->executed);
    return runs && child_wants_up(child) &&
           child_has_reached(child, BROOD__RUNNER_REPORT__STAGE__EXECUTING) &&
           (child->status->runner == NULL ||
            child->status->runner->stage != BROOD__RUNNER_REPORT__STAGE__ENDING);
}

size_t manager_count(const struct manager *manager)
{
    return (size_t)g_tree_nnodes(manager->children);
}
