#include "agent/decide/supervisor/supervisor_child.h"
#include "agent/decide/supervisor/supervisor_internal.h"
#include "base/compare.h"
#include "base/error.h"
#include "base/message.h"
#include "model/auth/secrets.h"
#include "model/spec/signals.h"
#include "model/spec/spec.h"
#include <string.h>

#define ENDED_EPOCHS_MAX 16384u
#define UNHEALTHY_STOP_MS 30000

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

/* ---------------------------------------------------------------- transitions */

static void set_deadline(struct supervisor *supervisor, struct child *child, uint64_t deadline_ms)
{
    if (child->deadline_ms == deadline_ms) return;
    if (child->deadline_ms != NO_DEADLINE) g_tree_remove(supervisor->deadlines, child);
    child->deadline_ms = deadline_ms;
    if (deadline_ms != NO_DEADLINE) g_tree_insert(supervisor->deadlines, child, child);
}

static void append_effect(struct supervisor *supervisor, const struct child *child,
                          enum supervisor_effect_kind kind, int signal, int64_t kill_after_ms)
{
    struct supervisor_effect effect = {
        .kind = kind,
        .name = child->name,
        .epoch = child->live_epoch,
        .incarnation = child->live_incarnation,
        .signal = signal,
        .kill_after_ms = kill_after_ms,
    };
    g_array_append_val(supervisor->effects->items, effect);
}

void supervisor_add_effect(struct supervisor *supervisor, const struct child *child,
                           enum supervisor_effect_kind kind)
{
    append_effect(supervisor, child, kind, 0, 0);
}

static void add_stop(struct supervisor *supervisor, const struct child *child)
{
    int64_t limit_ms = assignment_stop_ms(child->assignment);
    int signal = child_stop_signal(child);
    /* An unhealthy child must not take for ever to stop. */
    if (child->state == CHILD_UNHEALTHY && limit_ms < 0) limit_ms = UNHEALTHY_STOP_MS;
    append_effect(supervisor, child, EFFECT_STOP, limit_ms == 0 ? 0 : signal, limit_ms);
}

void supervisor_note_ended_epoch(struct supervisor *supervisor, const struct child *child)
{
    struct ended_epoch *ended_epoch = g_hash_table_lookup(supervisor->ended_epochs, child->name);
    uint32_t resume_after = child->unrecorded ? child->live_incarnation : 0;
    if (ended_epoch != NULL) {
        if (child->live_epoch >= ended_epoch->epoch)
            *ended_epoch = (struct ended_epoch){child->live_epoch, resume_after};
        return;
    }
    /* Forgetting is safe: the session already rejects old answers. This is a second defence. */
    if (g_hash_table_size(supervisor->ended_epochs) >= ENDED_EPOCHS_MAX)
        g_hash_table_remove_all(supervisor->ended_epochs);
    ended_epoch = g_new(struct ended_epoch, 1);
    *ended_epoch = (struct ended_epoch){child->live_epoch, resume_after};
    g_hash_table_insert(supervisor->ended_epochs, g_strdup(child->name), ended_epoch);
}

static void act(struct supervisor *supervisor, struct child *child, unsigned actions)
{
    if ((actions & ACTION_START) != 0) child_begin(child, supervisor->now_ms);
    child_show(child, supervisor->now_ms, supervisor->wall_ms);
    if ((actions & ACTION_SAVE) != 0) supervisor_add_effect(supervisor, child, EFFECT_SAVE);
    if ((actions & ACTION_FORGET) != 0) supervisor_add_effect(supervisor, child, EFFECT_FORGET);
    if ((actions & ACTION_START) != 0) supervisor_add_effect(supervisor, child, EFFECT_START);
    if ((actions & ACTION_STOP) != 0) add_stop(supervisor, child);
    if ((actions & ACTION_KILL) != 0) supervisor_add_effect(supervisor, child, EFFECT_STOP);
    if ((actions & ACTION_REPORT) != 0) supervisor_add_effect(supervisor, child, EFFECT_REPORT);
}

static void remove_child(struct supervisor *supervisor, struct child *child)
{
    supervisor_note_ended_epoch(supervisor, child);
    g_tree_steal(supervisor->children, child->name);
    g_ptr_array_add(supervisor->gone, child);
}

/* Every transition of the life table goes through here. An impossible event aborts. */
void supervisor_enter(struct supervisor *supervisor, struct child *child, enum life_event event)
{
    const struct life_rule *rule = life_rule(child->state, event);
    if (!rule->possible) {
        g_error("child '%s' is %s: '%s' cannot happen", child->name, child_state_name(child->state),
                life_event_name(event));
    }
    bool was_alive = child_state_is_alive(child->state);
    if (was_alive) supervisor->alive -= 1;
    if (child->state == CHILD_WAITING) g_tree_remove(supervisor->waiting, child->name);
    child->state = rule->next;
    if (child_state_is_alive(child->state)) supervisor->alive += 1;
    if (child->state == CHILD_WAITING) g_tree_insert(supervisor->waiting, child->name, child);
    if (child->state == CHILD_BACKOFF) set_deadline(supervisor, child, child->retry_ms);
    else if (child->state != CHILD_STARTING || (rule->actions & ACTION_START) != 0)
        set_deadline(supervisor, child, NO_DEADLINE);
    act(supervisor, child, rule->actions);
    bool lives = was_alive || child_state_is_alive(child->state);
    bool checked = child_is_checked(child);
    if (lives && (checked || child->watched))
        supervisor_add_effect(supervisor, child, EFFECT_CHECK);
    child->watched = checked;
    supervisor_follow_handoff(supervisor, child);
    supervisor_follow_reload(supervisor, child);
    if (child->state == CHILD_GONE) remove_child(supervisor, child);
}

static uint64_t stable_ms(const struct child *child)
{
    const Brood__Ready *ready = child->assignment != NULL ? child->assignment->spec->ready : NULL;
    return ready != NULL && ready->stable_ms > 0 ? (uint64_t)ready->stable_ms : 0;
}

/* Sets the deadline at which a starting child has been up for stable_ms. */
void supervisor_await_ready(struct supervisor *supervisor, struct child *child)
{
    bool checked = child_checks_readiness(child) || child->status->runner != NULL;
    if (child->state != CHILD_STARTING || !child->executed) return;
    if (supervisor_await_runner(supervisor, child)) return;
    uint64_t since_ms = checked ? child->passed_ms : child->started_ms;
    bool waits = checked && child->passed_ms == 0;
    set_deadline(supervisor, child, waits ? NO_DEADLINE : since_ms + stable_ms(child));
}

static struct child *add_child(struct supervisor *supervisor, const char *name)
{
    struct child *child = child_new(name);
    g_tree_insert(supervisor->children, child->name, child);
    return child;
}

bool supervisor_refuse(GError **error, enum error_code code, const char *name, const char *why)
{
    return error_set(error, code, "child '%s': %s", name, why);
}

bool supervisor_stale(GError **error, const char *name, const char *why)
{
    return supervisor_refuse(error, ERROR_STALE, name, why);
}

/* ---------------------------------------------------------------- assignments */

/* The first event of an epoch of which nothing lives yet. */
static void begin_epoch(struct supervisor *supervisor, struct child *child,
                        const Brood__Assignment *assignment)
{
    const struct ended_epoch *ended_epoch =
        g_hash_table_lookup(supervisor->ended_epochs, child->name);
    bool resumed = ended_epoch != NULL && ended_epoch->epoch == assignment->epoch &&
                   ended_epoch->resume_after > 0;
    uint32_t incarnation = MAX(assignment->incarnation, resumed ? ended_epoch->resume_after : 0);
    set_deadline(supervisor, child, NO_DEADLINE);
    if (child->state == CHILD_WAITING) g_tree_remove(supervisor->waiting, child->name);
    child->state = CHILD_NEW;
    child_take_assignment(child, assignment_copy(assignment), incarnation);
    if (!child_wants_up(child)) {
        supervisor_enter(supervisor, child, LIFE_WANT_DOWN);
    } else if (ended_epoch != NULL && !resumed && assignment->epoch <= ended_epoch->epoch) {
        child_set_why(child,
                      "epoch %" G_GUINT64_FORMAT
                      " is over on this node, which has seen %" G_GUINT64_FORMAT,
                      assignment->epoch, ended_epoch->epoch);
        supervisor_enter(supervisor, child, LIFE_REFUSED);
    } else if (incarnation > 0 && assignment_is_temporary(assignment)) {
        child_set_why(child, "its record was lost, and it is temporary");
        supervisor_enter(supervisor, child, LIFE_REFUSED);
    } else {
        supervisor_enter(supervisor, child, supervisor_ask_start(supervisor, child));
    }
}

/* A new epoch. A process of the old one is killed first. */
static void replace_epoch(struct supervisor *supervisor, struct child *child,
                          const Brood__Assignment *assignment)
{
    if (!child_state_is_alive(child->state)) {
        supervisor_note_ended_epoch(supervisor, child);
        begin_epoch(supervisor, child, assignment);
        return;
    }
    if (child->state != CHILD_DISOWNED) supervisor_enter(supervisor, child, LIFE_DISOWNED);
    message_free(child->next);
    child->next = assignment_copy(assignment);
    bool same = child->live_epoch == assignment->epoch;
    child->next_incarnation = MAX(assignment->incarnation, same ? child->live_incarnation : 0);
}

/* Delivers the assignment's signal once, after exec. */
static void deliver_signal(struct supervisor *supervisor, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    if (assignment->signal_index <= child->signal_seen) return;
    if (child->state == CHILD_STARTING && !child->executed) return; /* once its program runs */
    child->signal_seen = assignment->signal_index;
    /* Also while it is stopping: an operator may want a stack dump, or to end the wait. */
    bool alive =
        child->executed && child_state_is_alive(child->state) && child->state != CHILD_DISOWNED;
    int signal = assignment->signal != NULL ? signal_from_name(assignment->signal) : 0;
    if (alive && signal != 0) append_effect(supervisor, child, EFFECT_SIGNAL, signal, 0);
}

/* An update within the current epoch. */
static void change_epoch(struct supervisor *supervisor, struct child *child,
                         const Brood__Assignment *assignment)
{
    Brood__Assignment *before = child->assignment;
    Brood__Assignment *now = assignment_copy(assignment);
    bool was_up = before->want == BROOD__ASSIGNMENT__WANT__UP;
    int64_t limit_ms = assignment_stop_ms(before), patience_ms = before->spec->shutdown_ms;
    bool other_signal = g_strcmp0(before->spec->stop_signal, now->spec->stop_signal) != 0;
    if (!was_up) now->want = BROOD__ASSIGNMENT__WANT__DOWN; /* a stop is not taken back */
    /* An epoch keeps the secrets that it began with. */
    if (secrets_find_missing(before->spec) == NULL) secrets_swap(before->spec, now->spec);
    child->assignment = now;
    message_free(before);
    int64_t tighter_ms = assignment_stop_ms(now);
    bool sooner = tighter_ms >= 0 && (limit_ms < 0 || tighter_ms < limit_ms);
    bool later = patience_ms >= 0 && !assignment_limits_stop(now) &&
                 (now->spec->shutdown_ms < 0 || now->spec->shutdown_ms > patience_ms);
    if (!child_wants_up(child) &&
        (was_up || sooner || other_signal || child_state_is_final(child->state))) {
        supervisor_enter(supervisor, child, LIFE_WANT_DOWN);
    } else {
        supervisor_enter(supervisor, child, LIFE_CHANGED);
        supervisor_await_ready(supervisor, child); /* as its spec says now */
    }
    if (later && child->state == CHILD_STOPPING && !was_up)
        append_effect(supervisor, child, EFFECT_EXTEND, 0, tighter_ms);
    deliver_signal(supervisor, child);
}

static bool check_assignment(const Brood__Assignment *assignment, GError **error)
{
    const Brood__ChildSpec *spec = assignment->spec;
    if (spec == NULL || spec->name == NULL || !name_is_valid(spec->name))
        return supervisor_refuse(error, ERROR_INVALID, "?", "an assignment without a name");
    if (assignment->epoch == 0)
        return supervisor_refuse(error, ERROR_INVALID, spec->name, "an assignment without epoch");
    if (spec->n_command == 0 && assignment->want == BROOD__ASSIGNMENT__WANT__UP)
        return supervisor_refuse(error, ERROR_INVALID, spec->name, "a spec without command");
    return true;
}

static bool step_want(struct supervisor *supervisor, const Brood__Assignment *assignment,
                      GError **error)
{
    if (!check_assignment(assignment, error)) return false;
    const char *name = assignment->spec->name;
    if (!supervisor->listed || supervisor->leaving)
        return supervisor_stale(error, name, "not a time for new assignments");
    struct child *child = g_tree_lookup(supervisor->children, name);
    if (child == NULL) {
        begin_epoch(supervisor, add_child(supervisor, name), assignment);
        return true;
    }
    if (child->state == CHILD_DISOWNED && child->unrecorded && child->next == NULL &&
        assignment->epoch == child->live_epoch) {
        replace_epoch(supervisor, child, assignment);
        return true;
    }
    const Brood__Assignment *known = child->next != NULL ? child->next : child->assignment;
    uint64_t epoch = known != NULL ? known->epoch : child->live_epoch;
    if (assignment->epoch < epoch)
        return supervisor_stale(error, name, "an epoch lower than one seen");
    if (assignment->epoch > epoch) {
        replace_epoch(supervisor, child, assignment);
        return true;
    }
    if (known != NULL && assignment->index < known->index)
        return supervisor_stale(error, name, "an index lower than one seen");
    if (known != NULL && assignment->index == known->index && assignment->want == known->want &&
        secrets_find_missing(known->spec) == NULL)
        return true;
    if (child->state != CHILD_DISOWNED) change_epoch(supervisor, child, assignment);
    else if (child->next != NULL) replace_epoch(supervisor, child, assignment);
    return true;
}

static bool step_disown(struct supervisor *supervisor, const struct supervisor_event *event,
                        GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child == NULL) return supervisor_refuse(error, ERROR_NOT_FOUND, event->name, "not known");
    if (child->next != NULL && event->epoch == child->next->epoch) {
        g_clear_pointer(&child->next, message_free);
        return true;
    }
    if (event->epoch != child->live_epoch)
        return supervisor_refuse(error, ERROR_NOT_FOUND, event->name, "another epoch is known");
    child->unwanted = true;
    supervisor_enter(supervisor, child, LIFE_DISOWNED);
    return true;
}

static bool step_acknowledged(struct supervisor *supervisor, const struct supervisor_event *event,
                              GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child != NULL && child->conflict && child_has_told_conflict(child) &&
        child->live_epoch == event->epoch && !child_state_is_final(child->state)) {
        supervisor_enter(supervisor, child, LIFE_DISOWNED); /* its state is stored */
        return true;
    }
    if (child == NULL || !child_state_is_final(child->state) || child->live_epoch != event->epoch)
        return supervisor_refuse(error, ERROR_NOT_FOUND, event->name, "has not ended");
    supervisor_enter(supervisor, child, LIFE_ACKNOWLEDGED);
    return true;
}

static gboolean leave_one(gpointer key, gpointer value, gpointer data)
{
    struct supervisor *supervisor = data;
    struct child *child = value;
    (void)key;
    if (child_state_is_final(child->state)) return FALSE;
    if (child->state == CHILD_DISOWNED) {
        g_clear_pointer(&child->next, message_free);
        return FALSE;
    }
    Brood__Assignment *assignment = child->assignment;
    assignment->has_want = TRUE;
    assignment->want = BROOD__ASSIGNMENT__WANT__DOWN;
    int64_t limit_ms = assignment_stop_ms(assignment);
    if (limit_ms < 0 || limit_ms > supervisor->leave_limit_ms) {
        assignment->has_stop_within_ms = TRUE;
        assignment->stop_within_ms = supervisor->leave_limit_ms;
    }
    supervisor_enter(supervisor, child, LIFE_WANT_DOWN);
    return FALSE;
}

static void step_leave(struct supervisor *supervisor, int64_t limit_ms)
{
    supervisor->leaving = true;
    supervisor->leave_limit_ms = limit_ms;
    supervisor->leave_end_ms = supervisor->now_ms + (uint64_t)limit_ms;
    g_tree_foreach(supervisor->children, leave_one, supervisor);
}

/* ---------------------------------------------------------------- processes */

static bool is_same(const struct child *child, const struct supervisor_event *event)
{
    return child->live_epoch == event->epoch && child->live_incarnation == event->incarnation;
}

static void note_started(struct child *child, int32_t pid, uint64_t started_ms, uint64_t started_at)
{
    child->executed = true;
    child->started_ms = started_ms;
    MESSAGE_SET(child->status, pid, pid);
    /* A runner says when the program itself has been started. */
    if (child->status->runner == NULL) MESSAGE_SET(child->status, started_at, started_at);
}

static bool step_started(struct supervisor *supervisor, struct child *child,
                         const struct supervisor_event *event, GError **error)
{
    if (child->executed) return supervisor_stale(error, event->name, "started twice");
    note_started(child, event->pid, supervisor->now_ms, supervisor->wall_ms);
    limits_in_force_set(child->status, event->limits);
    bool checked = child_checks_readiness(child) || child->status->runner != NULL;
    uint64_t wait_ms = stable_ms(child);
    supervisor_enter(supervisor, child, checked || wait_ms > 0 ? LIFE_EXECUTED : LIFE_READY);
    supervisor_await_ready(supervisor, child);
    if (child->state == CHILD_STARTING || child->state == CHILD_RUNNING)
        deliver_signal(supervisor, child);
    return true;
}

static bool step_not_started(struct supervisor *supervisor, struct child *child,
                             const struct supervisor_event *event, GError **error)
{
    if (child->executed) return supervisor_stale(error, event->name, "has been started");
    if (event->failure.unused) child_give_back(child);
    supervisor_enter(supervisor, child,
                     supervisor_ask_not_started(supervisor, child, &event->failure));
    return true;
}

static bool step_exited(struct supervisor *supervisor, struct child *child,
                        const struct supervisor_event *event, GError **error)
{
    if (child->ended_ms != 0) return supervisor_stale(error, event->name, "exited twice");
    child->ended_ms = supervisor->now_ms;
    if (event->exit.left > 0) child_note_left(child, &event->exit);
    supervisor_enter(supervisor, child, LIFE_EXITED);
    if (child->state == CHILD_ENDING && child->left != NULL)
        supervisor_add_effect(supervisor, child, EFFECT_REPORT);
    return true;
}

/* The child asks for more time to stop. It cannot extend a limit that others have set. */
static bool step_extend(struct supervisor *supervisor, struct child *child,
                        const struct supervisor_event *event, GError **error)
{
    enum child_state state = child->state;
    bool stops = state == CHILD_STOPPING || state == CHILD_UNHEALTHY || state == CHILD_ENDING;
    int64_t left_ms =
        supervisor->leaving ? (int64_t)(supervisor->leave_end_ms - supervisor->now_ms) : INT64_MAX;
    if (!stops || assignment_limits_stop(child->assignment) || left_ms <= 0)
        return supervisor_stale(error, event->name, "has no more time to stop");
    append_effect(supervisor, child, EFFECT_EXTEND, 0, MIN(event->limit_ms, left_ms));
    return true;
}

static bool step_ready(struct supervisor *supervisor, struct child *child,
                       const struct supervisor_event *event, GError **error)
{
    if (child->state != CHILD_STARTING || !child->executed || child->passed_ms != 0)
        return supervisor_stale(error, event->name, "is not awaited");
    child->passed_ms = supervisor->now_ms;
    bool waits = stable_ms(child) > 0 || child->status->runner != NULL;
    supervisor_enter(supervisor, child, waits ? LIFE_EXECUTED : LIFE_READY);
    supervisor_await_ready(supervisor, child);
    return true;
}

static bool step_unhealthy(struct supervisor *supervisor, struct child *child,
                           const struct supervisor_event *event, GError **error)
{
    bool judged = child->state == CHILD_RUNNING || child->state == CHILD_STARTING;
    if (!judged || !child->executed) return supervisor_stale(error, event->name, "is not checked");
    child_note_failing(child, event->failure.class, event->failure.reason);
    supervisor_enter(supervisor, child, LIFE_UNHEALTHY);
    return true;
}

static bool step_status_text(struct supervisor *supervisor, struct child *child,
                             const struct supervisor_event *event, GError **error)
{
    if (child->state == CHILD_DISOWNED) return supervisor_stale(error, event->name, "is not ours");
    child_set_text(child, event->text);
    supervisor_add_effect(supervisor, child, EFFECT_SAVE);
    supervisor_add_effect(supervisor, child, EFFECT_REPORT);
    return true;
}

/* All that we can do is report it. */
static void step_unkillable(struct supervisor *supervisor, struct child *child)
{
    child->unkillable = true;
    child_show(child, supervisor->now_ms, supervisor->wall_ms);
    if (child->state != CHILD_DISOWNED) supervisor_add_effect(supervisor, child, EFFECT_REPORT);
    else if (child->unwanted) supervisor_add_effect(supervisor, child, EFFECT_REPORT_STUCK);
}

/* An event about one live process. */
static bool step_process(struct supervisor *supervisor, const struct supervisor_event *event,
                         GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child == NULL || !child_state_is_alive(child->state) || !is_same(child, event))
        return supervisor_refuse(error, ERROR_NOT_FOUND, event->name, "no such process");
    switch (event->kind) {
    case EVENT_STARTED: return step_started(supervisor, child, event, error);
    case EVENT_NOT_STARTED: return step_not_started(supervisor, child, event, error);
    case EVENT_EXITED: return step_exited(supervisor, child, event, error);
    case EVENT_READY: return step_ready(supervisor, child, event, error);
    case EVENT_UNHEALTHY: return step_unhealthy(supervisor, child, event, error);
    case EVENT_UNREADY:
        if (child_show_unready(child, event->text))
            supervisor_add_effect(supervisor, child, EFFECT_REPORT);
        return true;
    case EVENT_STATUS_TEXT: return step_status_text(supervisor, child, event, error);
    case EVENT_EXTEND: return step_extend(supervisor, child, event, error);
    case EVENT_RUNNER: return supervisor_step_runner(supervisor, child, event->report, error);
    case EVENT_UNKILLABLE: step_unkillable(supervisor, child); return true;
    case EVENT_EMPTY:
        supervisor_enter(supervisor, child, supervisor_ask_end(supervisor, child, &event->exit));
        return true;
    default: g_assert_not_reached();
    }
}

/* ---------------------------------------------------------------- adoption */

/* Kills a process that matches no record. A recorded assignment of that name waits for its end. */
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

/* Had the previous agent handled this end? It had if the record shows any later step. */
static bool is_dealt_with(const struct child *child, const struct supervisor_event *event)
{
    if (child == NULL) return false;
    if (is_same(child, event)) return child->state != CHILD_RECALLED || child->had_ended;
    return event->epoch < child->live_epoch ||
           (event->epoch == child->live_epoch && event->incarnation < child->live_incarnation);
}

static bool step_alive(struct supervisor *supervisor, const struct supervisor_event *event,
                       GError **error)
{
    if (supervisor->listed) return supervisor_stale(error, event->name, "listed too late");
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (event->ended && is_dealt_with(child, event)) return true;
    bool known = child != NULL && child->state == CHILD_RECALLED && is_same(child, event);
    if (!known) {
        if (child == NULL) child = add_child(supervisor, event->name);
        adopt_to_kill(supervisor, child, event);
        return true;
    }
    uint64_t started_at =
        child->status->has_started_at ? child->status->started_at : supervisor->wall_ms;
    child->executed = false;
    child->started_ms = event->started_ms;
    if (event->executed) note_started(child, event->pid, event->started_ms, started_at);
    limits_in_force_set(child->status, event->limits);
    /* The record says what the previous agent had found out by its checks. */
    bool ready = child_checks_readiness(child) || child->status->runner != NULL
                     ? child->status->ready
                     : event->started_ms + stable_ms(child) <= supervisor->now_ms;
    if (!child_wants_up(child)) {
        supervisor_enter(supervisor, child,
                         event->stopping ? LIFE_ADOPT_STOPPING : LIFE_ADOPT_STOP);
    } else if (event->executed && child->failing != BROOD__CHILD_STATUS__FAILURE__NONE) {
        supervisor_enter(supervisor, child, LIFE_ADOPT_UNHEALTHY);
    } else if (event->executed && ready) {
        supervisor_enter(supervisor, child, LIFE_ADOPT_RUNNING);
    } else {
        supervisor_enter(supervisor, child, LIFE_ADOPT_STARTING);
        supervisor_await_ready(supervisor, child);
    }
    return true;
}

static void step_listed(struct supervisor *supervisor)
{
    supervisor->listed = true;
    g_autoptr(GPtrArray) children = children_in(supervisor->children);
    for (guint i = 0; i < children->len; i++) {
        struct child *child = g_ptr_array_index(children, i);
        if (child->state == CHILD_RECALLED)
            supervisor_enter(supervisor, child, supervisor_ask_missing(supervisor, child));
    }
}

/* ---------------------------------------------------------------- time and lease */

static void step_lease(struct supervisor *supervisor, const struct lease *lease)
{
    supervisor->lease = *lease;
    g_autoptr(GPtrArray) waiting = children_in(supervisor->waiting);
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
    case EVENT_WANT: return step_want(supervisor, event->assignment, error);
    case EVENT_DISOWN: return step_disown(supervisor, event, error);
    case EVENT_STARTED:
    case EVENT_NOT_STARTED:
    case EVENT_EXITED:
    case EVENT_READY:
    case EVENT_UNHEALTHY:
    case EVENT_UNREADY:
    case EVENT_STATUS_TEXT:
    case EVENT_EXTEND:
    case EVENT_RUNNER:
    case EVENT_UNKILLABLE:
    case EVENT_EMPTY: return step_process(supervisor, event, error);
    case EVENT_ACKNOWLEDGED: return step_acknowledged(supervisor, event, error);
    case EVENT_ALIVE: return step_alive(supervisor, event, error);
    case EVENT_LISTED: step_listed(supervisor); return true;
    case EVENT_HANDOFF_ANSWERED: return supervisor_step_handoff_answered(supervisor, event, error);
    case EVENT_CONFLICT: return supervisor_step_conflict(supervisor, event, error);
    case EVENT_CONFLICT_ANSWERED:
        return supervisor_step_conflict_answered(supervisor, event, error);
    case EVENT_HANDOFF_GIVEN: return supervisor_step_handoff_given(supervisor, event, error);
    case EVENT_LEASE: step_lease(supervisor, &event->lease); return true;
    case EVENT_LEAVE: step_leave(supervisor, event->limit_ms); return true;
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
    watched.started_ms =
        child->status->runner != NULL ? child->status->runner->executed_ms : child->started_ms;
    watched.assignment = child->assignment;
    watched.status = child->status;
    if (child->state == CHILD_RUNNING) watched.watch = WATCH_HEALTH;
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

void supervisor_set_ports(struct supervisor *supervisor, const char *name,
                          Brood__PortEntry *const *ports, size_t count)
{
    struct child *child = g_tree_lookup(supervisor->children, name);
    if (child != NULL) child_set_ports(child, ports, count);
}

void supervisor_each(const struct supervisor *supervisor,
                     void (*visit)(const struct supervisor_child_view *view, void *data),
                     void *data)
{
    g_autoptr(GPtrArray) children = children_in(supervisor->children);
    for (guint i = 0; i < children->len; i++) {
        const struct child *child = g_ptr_array_index(children, i);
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
        visit(&view, data);
    }
}

bool supervisor_any_alive(const struct supervisor *supervisor)
{
    return supervisor->alive > 0;
}

size_t supervisor_count(const struct supervisor *supervisor)
{
    return (size_t)g_tree_nnodes(supervisor->children);
}
