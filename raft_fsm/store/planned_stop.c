#include "raft_fsm/store/planned_stop.h"
#include "lib/base/message.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/state_internal.h"

/* Sets of phases. */
#define ONLY(phase) (1u << STOP_PHASE(phase))
#define UNPLACED (ONLY(MOVE_UNPLACED) | ONLY(SURGE_UNPLACED))
#define SURGING (ONLY(MOVE_SURGES) | ONLY(SURGE_UNPLACED))
#define MOVING (ONLY(MOVE_WAITS) | ONLY(MOVE_UNPLACED) | SURGING)
#define WAITING (ONLY(RESTART_WAITS) | MOVING)
#define FINAL (ONLY(HANDING_OFF) | ONLY(HANDED_OFF) | ONLY(ORDERED))
#define BEGUN (ONLY(OFFERED) | FINAL)

/* The phases that may follow each phase. The end of the assignment ends all of them. */
/* clang-format off */
static const unsigned transitions[] = {
    [STOP_PHASE(NONE)]           = WAITING | BEGUN,
    [STOP_PHASE(DECLINED)]       = WAITING | BEGUN,
    [STOP_PHASE(RESTART_WAITS)]  = ONLY(NONE) | WAITING | FINAL,
    [STOP_PHASE(MOVE_WAITS)]     = ONLY(NONE) | WAITING | BEGUN,
    [STOP_PHASE(MOVE_UNPLACED)]  = ONLY(NONE) | WAITING | BEGUN,
    [STOP_PHASE(MOVE_SURGES)]    = ONLY(NONE) | WAITING | BEGUN,
    [STOP_PHASE(SURGE_UNPLACED)] = ONLY(NONE) | WAITING | BEGUN,
    [STOP_PHASE(OFFERED)]        = ONLY(NONE) | ONLY(DECLINED) | BEGUN,
    [STOP_PHASE(HANDING_OFF)]    = FINAL,
    [STOP_PHASE(HANDED_OFF)]     = ONLY(HANDED_OFF) | ONLY(ORDERED),
    [STOP_PHASE(ORDERED)]        = ONLY(ORDERED),
};
/* clang-format on */

const Brood__PendingStop *child_stop(const struct child_record *child)
{
    static const Brood__PendingStop none = BROOD__PENDING_STOP__INIT;
    return child->assigned->stop != NULL ? child->assigned->stop : &none;
}

static bool is_in(const struct child_record *child, unsigned phases)
{
    return (phases & 1u << child_stop(child)->phase) != 0;
}

void child_stop_enter(const struct state *state, struct child_record *next,
                      Brood__PendingStop__Phase phase, Brood__PlannedStop__Cause cause)
{
    assert_rule((transitions[child_stop(next)->phase] & 1u << phase) != 0);
    g_clear_pointer(&next->assigned->stop, message_free);
    if (phase != STOP_PHASE(NONE)) {
        Brood__PendingStop *stop = message_new(&brood__pending_stop__descriptor);
        stop->phase = phase;
        stop->cause = cause;
        stop->index = state->index;
        next->assigned->stop = stop;
    }
    next->want_down = is_in(next, FINAL);
    if (child_move_waits(next)) return;
    string_set(&next->assigned->move_waits_for, NULL);
    string_set(&next->assigned->move_after, NULL);
}

const char *child_stop_check_invariants(const struct child_record *child)
{
    if ((unsigned)child_stop(child)->phase >= G_N_ELEMENTS(transitions))
        return "a planned stop has an unknown phase";
    if (child->assigned->stop != NULL && child->node == NULL)
        return "a child has a planned stop, but no node";
    if (child->want_down != is_in(child, FINAL))
        return "the phase of a planned stop contradicts what the agent is told";
    if (child_stop_is_offered(child) && child_stop(child)->index > child->wanted_index)
        return "a stop is offered, but the agent is not told";
    if (child_falls_asleep(child) && !child->is_worker)
        return "a child that is not a worker is falling asleep";
    return NULL;
}

bool child_stop_has_begun(const struct child_record *child)
{
    return is_in(child, BEGUN);
}

bool child_stop_is_offered(const struct child_record *child)
{
    return is_in(child, ONLY(OFFERED));
}

bool child_owes_handoff(const struct child_record *child)
{
    if (child_stop_is_offered(child)) return child_assigned_spec(child)->hands_off;
    return is_in(child, ONLY(HANDING_OFF));
}

bool child_falls_asleep(const struct child_record *child)
{
    return is_in(child, BEGUN) && child_stop(child)->cause == STOP_FOR(IDLE);
}

bool child_move_waits(const struct child_record *child)
{
    return is_in(child, MOVING);
}

bool child_move_is_unplaced(const struct child_record *child)
{
    return is_in(child, UNPLACED);
}

bool child_move_surges(const struct child_record *child)
{
    return is_in(child, SURGING);
}

bool child_restart_waits(const struct child_record *child)
{
    return is_in(child, WAITING) && child_stop(child)->cause == STOP_FOR(RESTART);
}
