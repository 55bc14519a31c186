#include "agent/status/decide/local_status.h"
#include "agent/session/decide/reports.h"
#include "lib/base/message.h"

#define STATE(name) BROOD__LOCAL_LEASE__STATE__##name

static int64_t elapsed_ms(uint64_t from_ms, uint64_t to_ms)
{
    return to_ms > from_ms ? (int64_t)(to_ms - from_ms) : 0;
}

static Brood__LocalLease__State state_of(const struct local_status_input *input, uint64_t now_ms)
{
    const struct lease *lease = input->lease;
    if (input->parameters == NULL) return STATE(NONE);
    if (now_ms >= lease->end_ms) return STATE(ENDED);
    return input->in_outage ? STATE(EXTENDED) : STATE(GRANTED);
}

static Brood__LocalLease *describe_lease(const struct local_status_input *input, uint64_t now_ms)
{
    const struct lease *lease = input->lease;
    Brood__LocalLease *local = message_new(&brood__local_lease__descriptor);
    MESSAGE_SET(local, state, state_of(input, now_ms));
    MESSAGE_SET(local, remaining_ms, elapsed_ms(now_ms, lease->end_ms));
    if (input->parameters == NULL) return local;
    MESSAGE_SET(local, since_grant_ms, elapsed_ms(lease->granted_ms, now_ms));
    uint64_t limit_ms = local->state == STATE(ENDED) ? 0 : lease->granted_ms + lease->max_outage_ms;
    MESSAGE_SET(local, outage_remaining_ms, elapsed_ms(now_ms, limit_ms));
    MESSAGE_SET(local, witnesses_needed,
                (uint32_t)witness_vouch_quorum(witness_set_size(input->parameters->witnesses)));
    return local;
}

static void describe_witnesses(Brood__LocalStatus *status, const struct local_status_input *input,
                               uint64_t now_ms)
{
    uint32_t unreachable = vouches_unreachable(input->vouches, input->parameters, now_ms);
    status->n_witnesses = witness_set_size(input->parameters->witnesses);
    status->witnesses = g_new(Brood__LocalWitness *, status->n_witnesses);
    for (unsigned slot = 0; slot < status->n_witnesses; slot++) {
        const struct vouches_slot *known = &input->vouches->slots[slot];
        Brood__LocalWitness *witness = message_new(&brood__local_witness__descriptor);
        witness->name = g_strdup(lease_parameters_witness(input->parameters, slot)->name);
        witness->address = g_strdup(lease_parameters_witness(input->parameters, slot)->address);
        /* During an outage witnesses are queried often. An unresponsive witness must be visible
         * before the node is fenced. */
        bool is_silent = known->sent_ms > known->reached_ms + 2 * lease_overdue_ms(input->lease) &&
                         now_ms >= input->lease->granted_ms + 2 * lease_overdue_ms(input->lease);
        MESSAGE_SET(witness, reachable, (unreachable & 1u << slot) == 0 && !is_silent);
        if (known->reached_ms != 0)
            MESSAGE_SET(witness, since_response_ms, elapsed_ms(known->reached_ms, now_ms));
        status->witnesses[slot] = witness;
    }
}

static Brood__LocalWatchdog *describe_watchdog(const struct warden_watchdog *watchdog)
{
    if (watchdog->header.kind != WARDEN_WATCHDOG) return NULL;
    Brood__LocalWatchdog *local = message_new(&brood__local_watchdog__descriptor);
    MESSAGE_SET(local, state, BROOD__LOCAL_WATCHDOG__STATE__NONE);
    if (watchdog->is_open) local->state = BROOD__LOCAL_WATCHDOG__STATE__FED;
    if (watchdog->starved) local->state = BROOD__LOCAL_WATCHDOG__STATE__STARVED;
    if (watchdog->timeout_s > 0)
        MESSAGE_SET(local, timeout_ms, (int64_t)watchdog->timeout_s * 1000);
    return local;
}

static void add_child(const struct manager_child_view *view, GPtrArray *children)
{
    Brood__LocalChild child = BROOD__LOCAL_CHILD__INIT;
    if (view->disowned) {
        MESSAGE_SET(&child, state, BROOD__CHILD_STATE__STOPPING);
        MESSAGE_SET(&child, epoch, view->epoch);
        MESSAGE_SET(&child, incarnation, view->incarnation);
        child.reason = (char *)"no longer assigned to this node";
    } else {
        message_borrow_fields(&child.base, &view->status->base);
        MESSAGE_SET(&child, state, view->status->state);
        child.pid = reports_shown_pid(view->status);
    }
    child.name = (char *)view->name;
    g_ptr_array_add(children, message_copy(&child.base));
}

Brood__LocalStatus *local_status_new(const struct local_status_input *input, uint64_t now_ms)
{
    Brood__LocalStatus *status = message_new(&brood__local_status__descriptor);
    g_autoptr(GPtrArray) children = g_ptr_array_new();
    status->node = g_strdup(input->node);
    status->lease = describe_lease(input, now_ms);
    status->watchdog = describe_watchdog(&input->watchdog);
    if (input->parameters != NULL) describe_witnesses(status, input, now_ms);
    EACH_LOCAL_CHILD (view, input->manager)
        add_child(view, children);
    status->children = (Brood__LocalChild **)g_ptr_array_steal(children, &status->n_children);
    return status;
}
