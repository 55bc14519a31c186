/* supervisor_armed.c — restarts that are decided before the crash, and left with the warden
 * (decision 21). */
#include "agent/decide/supervisor/supervisor_internal.h"
#include "base/message.h"
#include "model/spec/spec.h"

/* So that arming delays neither the report of a start, nor the program's first steps. */
#define SETTLE_MS 10
/* The other places are for children that have been restarted before. */
#define FIRST_STARTS_MAX (WARDEN_ARMED_MAX / 4)

void supervisor_allow_arming(struct supervisor *supervisor)
{
    supervisor->may_arm = true;
}

/* A user is looked up, and artifacts are checked, at each start. A runner's exit is not its
 * program's. Siblings are restarted by the servers. */
static bool is_simple(const struct child *child)
{
    const Brood__ChildSpec *spec = child->assignment->spec;
    return spec->user == NULL && spec->n_artifacts == 0 && child->status->runner == NULL &&
           !spec_needs_runner(spec) && !child->assignment->ordered && spec_ends_with_lease(spec);
}

/* When a running child is to be armed, or NO_DEADLINE. */
static uint64_t arm_at_ms(const struct supervisor *supervisor, const struct child *child)
{
    const Brood__ChildSpec *spec = child->assignment->spec;
    size_t places = child->live_incarnation > 1 ? WARDEN_ARMED_MAX : FIRST_STARTS_MAX;
    if (!supervisor->may_arm || supervisor->armed >= places || !is_simple(child) ||
        child->live_incarnation + 1 >= INCARNATION_MAX)
        return NO_DEADLINE;
    uint64_t settled_ms = child->started_ms + (spec->n_ports > 0 ? TAKEN_PORT_MS : SETTLE_MS);
    uint64_t certain_ms = restart_certain_from_ms(spec, &child->history, child->started_ms);
    return MAX(settled_ms, certain_ms);
}

void supervisor_follow_arming(struct supervisor *supervisor, struct child *child)
{
    if (child->armed) {
        child->armed = false;
        supervisor->armed -= 1;
        /* In any other state the warden has seen its end, or is asked to stop it. */
        if (child->state == CHILD_RUNNING) supervisor_add_effect(supervisor, child, EFFECT_DISARM);
    }
    if (child->state == CHILD_RUNNING)
        supervisor_set_deadline(supervisor, child, arm_at_ms(supervisor, child));
    if (!child_state_is_alive(child->state) && child->state != CHILD_RECALLED)
        child->next_reserved = false;
}

void supervisor_arm(struct supervisor *supervisor, struct child *child)
{
    supervisor_set_deadline(supervisor, child, NO_DEADLINE);
    if (arm_at_ms(supervisor, child) == NO_DEADLINE) return; /* others have taken the places */
    child->armed = child->next_reserved = true;
    supervisor->armed += 1;
    supervisor_add_effect(supervisor, child, EFFECT_ARM);
}

/* Only the history matters. The verdict was given when it was armed, and a change of the spec that
 * has crossed the restart counts as having come after it. */
static void count_crash(struct supervisor *supervisor, struct child *child,
                        const struct child_exit *exit)
{
    child_note_exit(child, exit, supervisor->wall_ms);
    if (child->failing != BROOD__CHILD_STATUS__FAILURE__NONE) child_note_failed_check(child);
    restart_decide(child->assignment->spec, exit, supervisor->now_ms - child->started_ms,
                   &child->history, 0, supervisor->now_ms);
}

bool supervisor_step_restarted(struct supervisor *supervisor, const struct supervisor_event *event,
                               GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child == NULL || !child->next_reserved || child->live_epoch != event->epoch ||
        child->live_incarnation != event->incarnation ||
        !life_rule(child->state, LIFE_RESTARTED)->possible)
        return supervisor_stale(error, event->name, "its restart is known, or was not armed");
    /* A change may have set a time to arm it again. For a starting child that would mean ready. */
    supervisor_set_deadline(supervisor, child, NO_DEADLINE);
    count_crash(supervisor, child, &event->exit);
    child_begin(child, supervisor->now_ms);
    if (child->state == CHILD_RECALLED) { /* adoption believes what the status says */
        child->status->ready = child->status->has_pid = FALSE;
        MESSAGE_SET(child->status, started_at, supervisor->wall_ms);
    }
    if (child->state != CHILD_DISOWNED) supervisor_add_effect(supervisor, child, EFFECT_RESTARTED);
    supervisor_enter(supervisor, child, LIFE_RESTARTED);
    return true;
}

static gboolean unreserve(gpointer name, gpointer value, gpointer supervisor)
{
    struct child *child = value;
    (void)name;
    if (!child->next_reserved || child->state == CHILD_RECALLED) return FALSE;
    child->next_reserved = false;
    supervisor_add_effect(supervisor, child, EFFECT_SAVE);
    return FALSE;
}

void supervisor_step_disarmed(struct supervisor *supervisor)
{
    g_tree_foreach(supervisor->children, unreserve, supervisor);
}
