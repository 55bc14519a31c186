#include "agent/decide/supervisor_internal.h"
#include "model/spec.h"
#include <signal.h>

#define ENDED_EPOCHS_MAX 16384u
#define UNHEALTHY_STOP_MS 30000

void supervisor_set_deadline(struct supervisor *supervisor, struct child *child,
                             uint64_t deadline_ms)
{
    if (child->deadline_ms == deadline_ms) return;
    if (child->deadline_ms != NO_DEADLINE) g_tree_remove(supervisor->deadlines, child);
    child->deadline_ms = deadline_ms;
    if (deadline_ms != NO_DEADLINE) g_tree_insert(supervisor->deadlines, child, child);
}

void supervisor_add_effect(struct supervisor *supervisor, const struct child *child,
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

bool supervisor_stop_is_limited(const Brood__Assignment *assignment)
{
    return assignment->has_stop_within_ms && assignment->stop_within_ms >= 0;
}

int64_t supervisor_stop_limit_ms(const Brood__Assignment *assignment)
{
    int64_t limit_ms = assignment->spec->shutdown_ms;
    if (!supervisor_stop_is_limited(assignment)) return limit_ms;
    return limit_ms < 0 ? assignment->stop_within_ms : MIN(limit_ms, assignment->stop_within_ms);
}

/* Its core shows where it hangs, as under systemd; and who hangs may not hear anything else. */
static bool has_failed_its_watchdog(const struct child *child)
{
    const Brood__Health *health = child->assignment->spec->health;
    return child->state == CHILD_UNHEALTHY &&
           child->failing == BROOD__CHILD_STATUS__FAILURE__HEALTH && health != NULL &&
           health->type == BROOD__HEALTH__TYPE__NOTIFY;
}

static void add_stop(struct supervisor *supervisor, const struct child *child)
{
    int64_t limit_ms = supervisor_stop_limit_ms(child->assignment);
    int signal = signal_from_name(child->assignment->spec->stop_signal);
    if (signal == 0) signal = SIGTERM; /* specs are checked before they get here */
    if (has_failed_its_watchdog(child)) signal = SIGABRT;
    /* What is broken would stay so for as long as its spec has patience with a stop. */
    if (child->state == CHILD_UNHEALTHY && limit_ms < 0) limit_ms = UNHEALTHY_STOP_MS;
    supervisor_add_effect(supervisor, child, EFFECT_STOP, limit_ms == 0 ? 0 : signal, limit_ms);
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
    /* The control plane's growing index already keeps old epochs out; this is a second line, so
     * that it may forget. */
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
    if ((actions & ACTION_SAVE) != 0) supervisor_add_effect(supervisor, child, EFFECT_SAVE, 0, 0);
    if ((actions & ACTION_FORGET) != 0)
        supervisor_add_effect(supervisor, child, EFFECT_FORGET, 0, 0);
    if ((actions & ACTION_START) != 0) supervisor_add_effect(supervisor, child, EFFECT_START, 0, 0);
    if ((actions & ACTION_STOP) != 0) add_stop(supervisor, child);
    if ((actions & ACTION_KILL) != 0) supervisor_add_effect(supervisor, child, EFFECT_STOP, 0, 0);
    if ((actions & ACTION_REPORT) != 0)
        supervisor_add_effect(supervisor, child, EFFECT_REPORT, 0, 0);
}

static void bury(struct supervisor *supervisor, struct child *child)
{
    supervisor_note_ended_epoch(supervisor, child);
    g_tree_steal(supervisor->children, child->name);
    g_ptr_array_add(supervisor->gone, child);
}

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
    if (child->state == CHILD_BACKOFF) supervisor_set_deadline(supervisor, child, child->retry_ms);
    else if (child->state != CHILD_STARTING || (rule->actions & ACTION_START) != 0)
        supervisor_set_deadline(supervisor, child, NO_DEADLINE);
    act(supervisor, child, rule->actions);
    bool lives = was_alive || child_state_is_alive(child->state);
    bool checked = child_is_checked(child);
    if (lives && (checked || child->watched))
        supervisor_add_effect(supervisor, child, EFFECT_CHECK, 0, 0);
    child->watched = checked;
    supervisor_follow_handoff(supervisor, child);
    if (child->state == CHILD_GONE) bury(supervisor, child);
}

struct child *supervisor_add_child(struct supervisor *supervisor, const char *name)
{
    struct child *child = child_new(name);
    g_tree_insert(supervisor->children, child->name, child);
    return child;
}

bool supervisor_refuse(GError **error, enum supervisor_error code, const char *name,
                       const char *why)
{
    g_set_error(error, SUPERVISOR_ERROR, (gint)code, "child '%s': %s", name, why);
    return false;
}
