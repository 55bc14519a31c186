#include "agent/decide/limits_in_force.h"
#include "agent/decide/supervisor_internal.h"
#include "base/compare.h"
#include <string.h>

G_DEFINE_QUARK(brood - supervisor, supervisor_error)

void supervisor_effects_open(struct supervisor_effects *effects)
{
    effects->items = g_array_new(FALSE, FALSE, sizeof(struct supervisor_effect));
}

void supervisor_effects_close(struct supervisor_effects *effects)
{
    g_array_free(effects->items, TRUE);
    effects->items = NULL;
}

static gint compare_deadlines(gconstpointer a, gconstpointer b, gpointer data)
{
    const struct child *one = a, *other = b;
    (void)data;
    if (one->deadline_ms != other->deadline_ms)
        return one->deadline_ms < other->deadline_ms ? -1 : 1;
    return strcmp(one->name, other->name);
}

struct supervisor *supervisor_new(void)
{
    struct supervisor *supervisor = g_new0(struct supervisor, 1);
    supervisor->children = g_tree_new_full(compare_keys, NULL, NULL, (GDestroyNotify)child_free);
    supervisor->deadlines = g_tree_new_full(compare_deadlines, NULL, NULL, NULL);
    supervisor->waiting = g_tree_new_full(compare_keys, NULL, NULL, NULL);
    supervisor->ended_epochs = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    supervisor->gone = g_ptr_array_new_with_free_func((GDestroyNotify)child_free);
    return supervisor;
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

/* ---------------------------------------------------------------- processes */

/* The child whose living process the event is about; NULL with an error when there is none. */
static struct child *find_process(struct supervisor *supervisor,
                                  const struct supervisor_event *event, GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child == NULL || !child_state_is_alive(child->state) || child->live_epoch != event->epoch ||
        child->live_incarnation != event->incarnation) {
        supervisor_refuse(error, SUPERVISOR_ERROR_NOT_FOUND, event->name, "no such process");
        return NULL;
    }
    return child;
}

static uint64_t stable_ms(const struct child *child)
{
    const Brood__Ready *ready = child->assignment != NULL ? child->assignment->spec->ready : NULL;
    return ready != NULL && ready->stable_ms > 0 ? (uint64_t)ready->stable_ms : 0;
}

void supervisor_await_ready(struct supervisor *supervisor, struct child *child)
{
    bool checked = child_checks_readiness(child);
    if (child->state != CHILD_STARTING || !child->executed) return;
    uint64_t since_ms = checked ? child->passed_ms : child->started_ms;
    bool waits = checked && child->passed_ms == 0;
    supervisor_set_deadline(supervisor, child, waits ? NO_DEADLINE : since_ms + stable_ms(child));
}

static void note_started(struct child *child, int32_t pid, uint64_t started_ms, uint64_t started_at)
{
    child->executed = true;
    child->started_ms = started_ms;
    child->status->has_pid = child->status->has_started_at = TRUE;
    child->status->pid = pid;
    child->status->started_at = started_at;
}

static bool step_started(struct supervisor *supervisor, const struct supervisor_event *event,
                         GError **error)
{
    struct child *child = find_process(supervisor, event, error);
    if (child == NULL) return false;
    if (child->executed)
        return supervisor_refuse(error, SUPERVISOR_ERROR_STALE, event->name, "started twice");
    note_started(child, event->pid, supervisor->now_ms, supervisor->wall_ms);
    limits_in_force_set(child->status, event->limits);
    bool checked = child_checks_readiness(child);
    uint64_t wait_ms = stable_ms(child);
    supervisor_enter(supervisor, child, checked || wait_ms > 0 ? LIFE_EXECUTED : LIFE_READY);
    supervisor_await_ready(supervisor, child);
    if (child->state == CHILD_STARTING || child->state == CHILD_RUNNING)
        supervisor_deliver_signal(supervisor, child);
    return true;
}

static bool step_not_started(struct supervisor *supervisor, const struct supervisor_event *event,
                             GError **error)
{
    struct child *child = find_process(supervisor, event, error);
    if (child == NULL) return false;
    if (child->executed)
        return supervisor_refuse(error, SUPERVISOR_ERROR_STALE, event->name, "has been started");
    if (event->failure.unused) child_give_back(child);
    supervisor_enter(supervisor, child,
                     supervisor_ask_not_started(supervisor, child, &event->failure));
    return true;
}

static bool step_exited(struct supervisor *supervisor, const struct supervisor_event *event,
                        GError **error)
{
    struct child *child = find_process(supervisor, event, error);
    if (child == NULL) return false;
    if (child->ended_ms != 0)
        return supervisor_refuse(error, SUPERVISOR_ERROR_STALE, event->name, "exited twice");
    child->ended_ms = supervisor->now_ms;
    if (event->exit.left > 0) child_note_left(child, &event->exit);
    supervisor_enter(supervisor, child, LIFE_EXITED);
    if (child->state == CHILD_ENDING && child->left != NULL)
        supervisor_add_effect(supervisor, child, EFFECT_REPORT, 0, 0);
    return true;
}

/* It says so itself. A limit of this stop, or of its node's leave, is not its own to extend. */
static bool step_extend(struct supervisor *supervisor, const struct supervisor_event *event,
                        GError **error)
{
    struct child *child = find_process(supervisor, event, error);
    if (child == NULL) return false;
    enum child_state state = child->state;
    bool stops = state == CHILD_STOPPING || state == CHILD_UNHEALTHY || state == CHILD_ENDING;
    int64_t left_ms =
        supervisor->leaving ? (int64_t)(supervisor->leave_end_ms - supervisor->now_ms) : INT64_MAX;
    if (!stops || supervisor_stop_is_limited(child->assignment) || left_ms <= 0)
        return supervisor_refuse(error, SUPERVISOR_ERROR_STALE, event->name,
                                 "has no more time to stop");
    supervisor_add_effect(supervisor, child, EFFECT_EXTEND, 0, MIN(event->limit_ms, left_ms));
    return true;
}

static bool step_ready(struct supervisor *supervisor, const struct supervisor_event *event,
                       GError **error)
{
    struct child *child = find_process(supervisor, event, error);
    if (child == NULL) return false;
    if (child->state != CHILD_STARTING || !child->executed || child->passed_ms != 0)
        return supervisor_refuse(error, SUPERVISOR_ERROR_STALE, event->name, "is not awaited");
    child->passed_ms = supervisor->now_ms;
    uint64_t wait_ms = stable_ms(child);
    supervisor_enter(supervisor, child, wait_ms > 0 ? LIFE_EXECUTED : LIFE_READY);
    supervisor_await_ready(supervisor, child);
    return true;
}

static bool step_unhealthy(struct supervisor *supervisor, const struct supervisor_event *event,
                           GError **error)
{
    struct child *child = find_process(supervisor, event, error);
    if (child == NULL) return false;
    bool judged = child->state == CHILD_RUNNING || child->state == CHILD_STARTING;
    if (!judged || !child->executed)
        return supervisor_refuse(error, SUPERVISOR_ERROR_STALE, event->name, "is not checked");
    child_note_failing(child, event->failure.class, event->failure.reason);
    supervisor_enter(supervisor, child, LIFE_UNHEALTHY);
    return true;
}

static bool step_status_text(struct supervisor *supervisor, const struct supervisor_event *event,
                             GError **error)
{
    struct child *child = find_process(supervisor, event, error);
    if (child == NULL) return false;
    if (child->state == CHILD_DISOWNED)
        return supervisor_refuse(error, SUPERVISOR_ERROR_STALE, event->name, "is not ours");
    child_set_text(child, event->text);
    supervisor_add_effect(supervisor, child, EFFECT_SAVE, 0, 0);
    supervisor_add_effect(supervisor, child, EFFECT_REPORT, 0, 0);
    return true;
}

/* Nobody can do more about it than to say so. */
static bool step_unkillable(struct supervisor *supervisor, const struct supervisor_event *event,
                            GError **error)
{
    struct child *child = find_process(supervisor, event, error);
    if (child == NULL) return false;
    child->unkillable = true;
    child_show(child, supervisor->now_ms, supervisor->wall_ms);
    if (child->state != CHILD_DISOWNED)
        supervisor_add_effect(supervisor, child, EFFECT_REPORT, 0, 0);
    return true;
}

static bool step_empty(struct supervisor *supervisor, const struct supervisor_event *event,
                       GError **error)
{
    struct child *child = find_process(supervisor, event, error);
    if (child == NULL) return false;
    supervisor_enter(supervisor, child, supervisor_ask_end(supervisor, child, &event->exit));
    return true;
}

/* ---------------------------------------------------------------- adoption */

/* A process that nobody should have: it goes, and what we know of the name waits for that. */
static void adopt_to_kill(struct supervisor *supervisor, struct child *child,
                          const struct supervisor_event *event)
{
    if (child->state == CHILD_RECALLED) {
        child->next = g_steal_pointer(&child->assignment);
        child->next_incarnation = child->status->incarnation;
        if (child->next->epoch == event->epoch)
            child->next_incarnation = MAX(child->next_incarnation, event->incarnation);
    } else {
        child->state = CHILD_NEW; /* an end that its record claims did not happen */
        child->unrecorded = true;
    }
    child->live_epoch = event->epoch;
    child->live_incarnation = event->incarnation;
    child->executed = event->executed;
    supervisor_enter(supervisor, child, LIFE_ADOPT_KILL);
}

static bool is_same(const struct child *child, const struct supervisor_event *event)
{
    return child->live_epoch == event->epoch && child->live_incarnation == event->incarnation;
}

/* Does our record show that the agent before us knew of this end? It would not have gone on to
 * another start, nor to a wait or an end, while anything of this one was left. */
static bool is_dealt_with(const struct child *child, const struct supervisor_event *event)
{
    if (child == NULL) return false;
    if (is_same(child, event)) return child->state != CHILD_RECALLED || child->had_ended;
    return event->epoch < child->live_epoch ||
           (event->epoch == child->live_epoch && event->incarnation < child->live_incarnation);
}

/* What the agent before us had found out about a process that lives. */
static void adopt_checked(struct supervisor *supervisor, struct child *child)
{
    bool was_ready = child->status->ready && child->executed;
    if (child->failing != BROOD__CHILD_STATUS__FAILURE__NONE && child->executed) {
        supervisor_enter(supervisor, child, LIFE_ADOPT_UNHEALTHY);
    } else if (was_ready) {
        supervisor_enter(supervisor, child, LIFE_ADOPT_RUNNING);
    } else {
        supervisor_enter(supervisor, child, LIFE_ADOPT_STARTING);
        supervisor_await_ready(supervisor, child);
    }
}

static bool step_alive(struct supervisor *supervisor, const struct supervisor_event *event,
                       GError **error)
{
    if (supervisor->listed)
        return supervisor_refuse(error, SUPERVISOR_ERROR_STALE, event->name, "listed too late");
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (event->ended && is_dealt_with(child, event)) return true;
    bool known = child != NULL && child->state == CHILD_RECALLED && is_same(child, event);
    if (!known) {
        if (child == NULL) child = supervisor_add_child(supervisor, event->name);
        adopt_to_kill(supervisor, child, event);
        return true;
    }
    uint64_t started_at =
        child->status->has_started_at ? child->status->started_at : supervisor->wall_ms;
    child->executed = false;
    child->started_ms = event->started_ms;
    if (event->executed) note_started(child, event->pid, event->started_ms, started_at);
    limits_in_force_set(child->status, event->limits);
    uint64_t stable_at_ms = event->started_ms + stable_ms(child);
    if (!child_wants_up(child)) {
        supervisor_enter(supervisor, child,
                         event->stopping ? LIFE_ADOPT_STOPPING : LIFE_ADOPT_STOP);
    } else if (child_checks_readiness(child) ||
               child->failing != BROOD__CHILD_STATUS__FAILURE__NONE) {
        adopt_checked(supervisor, child);
    } else if (event->executed && stable_at_ms <= supervisor->now_ms) {
        supervisor_enter(supervisor, child, LIFE_ADOPT_RUNNING);
    } else {
        supervisor_enter(supervisor, child, LIFE_ADOPT_STARTING);
        supervisor_await_ready(supervisor, child);
    }
    return true;
}

static gboolean collect_recalled(gpointer key, gpointer value, gpointer data)
{
    struct child *child = value;
    (void)key;
    if (child->state == CHILD_RECALLED) g_ptr_array_add(data, child);
    return FALSE;
}

static void step_listed(struct supervisor *supervisor)
{
    g_autoptr(GPtrArray) recalled = g_ptr_array_new();
    supervisor->listed = true;
    g_tree_foreach(supervisor->children, collect_recalled, recalled);
    for (guint i = 0; i < recalled->len; i++) {
        struct child *child = g_ptr_array_index(recalled, i);
        supervisor_enter(supervisor, child, supervisor_ask_missing(supervisor, child));
    }
}

/* ---------------------------------------------------------------- time and lease */

static gboolean collect_all(gpointer key, gpointer value, gpointer data)
{
    (void)key;
    g_ptr_array_add(data, value);
    return FALSE;
}

static void step_lease(struct supervisor *supervisor, const struct lease *lease)
{
    g_autoptr(GPtrArray) waiting = g_ptr_array_new();
    supervisor->lease = *lease;
    g_tree_foreach(supervisor->waiting, collect_all, waiting);
    for (guint i = 0; i < waiting->len; i++) {
        struct child *child = g_ptr_array_index(waiting, i);
        supervisor_enter(supervisor, child, supervisor_ask_start(supervisor, child));
    }
}

static void step_timer(struct supervisor *supervisor)
{
    while (supervisor_deadline_ms(supervisor) <= supervisor->now_ms) {
        struct child *child = g_tree_node_value(g_tree_node_first(supervisor->deadlines));
        if (child->state == CHILD_BACKOFF)
            supervisor_enter(supervisor, child, supervisor_ask_start(supervisor, child));
        else supervisor_enter(supervisor, child, LIFE_READY);
    }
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
    case EVENT_STARTED: return step_started(supervisor, event, error);
    case EVENT_NOT_STARTED: return step_not_started(supervisor, event, error);
    case EVENT_EXITED: return step_exited(supervisor, event, error);
    case EVENT_READY: return step_ready(supervisor, event, error);
    case EVENT_UNHEALTHY: return step_unhealthy(supervisor, event, error);
    case EVENT_STATUS_TEXT: return step_status_text(supervisor, event, error);
    case EVENT_EXTEND: return step_extend(supervisor, event, error);
    case EVENT_UNKILLABLE: return step_unkillable(supervisor, event, error);
    case EVENT_EMPTY: return step_empty(supervisor, event, error);
    case EVENT_ACKNOWLEDGED: return supervisor_step_acknowledged(supervisor, event, error);
    case EVENT_ALIVE: return step_alive(supervisor, event, error);
    case EVENT_LISTED: step_listed(supervisor); return true;
    case EVENT_HANDOFF_ANSWERED: return supervisor_step_handoff_answered(supervisor, event, error);
    case EVENT_CONFLICT: return supervisor_step_conflict(supervisor, event, error);
    case EVENT_CONFLICT_ANSWERED:
        return supervisor_step_conflict_answered(supervisor, event, error);
    case EVENT_HANDOFF_GIVEN: return supervisor_step_handoff_given(supervisor, event, error);
    case EVENT_LEASE: step_lease(supervisor, &event->lease); return true;
    case EVENT_LEAVE: supervisor_step_leave(supervisor, event->limit_ms); return true;
    case EVENT_TIMER: step_timer(supervisor); return true;
    }
    g_assert_not_reached();
}

/* ---------------------------------------------------------------- what is known */

uint64_t supervisor_deadline_ms(const struct supervisor *supervisor)
{
    GTreeNode *first = g_tree_node_first(supervisor->deadlines);
    return first != NULL ? ((const struct child *)g_tree_node_value(first))->deadline_ms
                         : NO_DEADLINE;
}

const Brood__Assignment *supervisor_assignment(const struct supervisor *supervisor,
                                               const char *name)
{
    const struct child *child = g_tree_lookup(supervisor->children, name);
    return child != NULL && child->state != CHILD_DISOWNED ? child->assignment : NULL;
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
    watched.started_ms = child->started_ms;
    watched.assignment = child->assignment;
    watched.status = child->status;
    if (child->state == CHILD_RUNNING) watched.watch = WATCH_HEALTH;
    if (child->state == CHILD_STARTING && child->executed && child->passed_ms == 0 &&
        child_checks_readiness(child))
        watched.watch = WATCH_READINESS;
    return watched;
}

uint8_t *supervisor_pack_record(const struct supervisor *supervisor, const char *name, size_t *size)
{
    const struct child *child = g_tree_lookup(supervisor->children, name);
    if (child == NULL || child->state == CHILD_DISOWNED) return NULL;
    return child_pack_record(child, size);
}

void supervisor_set_ports(struct supervisor *supervisor, const char *name,
                          Brood__PortEntry *const *ports, size_t count)
{
    struct child *child = g_tree_lookup(supervisor->children, name);
    if (child != NULL) child_set_ports(child, ports, count);
}

struct visit {
    void (*visit)(const struct supervisor_child_view *view, void *data);
    void *data;
};

static gboolean visit_one(gpointer key, gpointer value, gpointer data)
{
    const struct child *child = value;
    const struct visit *visit = data;
    (void)key;
    bool disowned = child->state == CHILD_DISOWNED;
    struct supervisor_child_view view = {
        .name = child->name,
        .epoch = child->live_epoch,
        .incarnation = child->live_incarnation,
        .live = !child_state_is_final(child->state),
        .idle = !child_state_is_alive(child->state) && child->state != CHILD_RECALLED,
        .disowned = disowned,
        .unkillable = child->unkillable && child_state_is_alive(child->state),
        .conflict = child->conflict && !disowned,
        .next_epoch = child->next != NULL ? child->next->epoch : 0,
        .status = disowned ? NULL : child->status,
    };
    visit->visit(&view, visit->data);
    return FALSE;
}

void supervisor_each(const struct supervisor *supervisor,
                     void (*visit)(const struct supervisor_child_view *view, void *data),
                     void *data)
{
    g_tree_foreach(supervisor->children, visit_one, &(struct visit){visit, data});
}

bool supervisor_any_alive(const struct supervisor *supervisor)
{
    return supervisor->alive > 0;
}

size_t supervisor_count(const struct supervisor *supervisor)
{
    return (size_t)g_tree_nnodes(supervisor->children);
}
