#include "raft_fsm/child/state_writes.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/state_patch.h"
#include "raft_fsm/child/inbox_writes.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/versions.h"
#include <string.h>

#define REFUSAL(kind) BROOD__STATE_RESPONSE__REFUSAL__##kind

static Brood__StateResponse *empty_response_new(const char *name, uint64_t epoch)
{
    Brood__StateResponse *response = message_new(&brood__state_response__descriptor);
    response->name = g_strdup(name);
    response->epoch = epoch;
    return response;
}

Brood__StateResponse *state_response_new(const struct child_record *child, uint64_t index)
{
    Brood__StateResponse *response = empty_response_new(child->name, child->epoch);
    Brood__StoredState stored = stored_state_message(child->stored);
    response->stored = message_copy(&stored.base);
    response->inbox = inbox_part_new(child->inbox, 0, index);
    return response;
}

Brood__StateResponse *inbox_response_new(const struct child_record *child, uint64_t after,
                                         uint64_t index, size_t *budget_bytes)
{
    Brood__StateResponse *response = empty_response_new(child->name, child->epoch);
    size_t bytes = 0;
    EACH_INBOX_MESSAGE (message, child->inbox)
        if (message->index > after) bytes += inbox_message_size(message);
    if (after == 0 || child->assigned->inbox_edit_index > after || bytes > *budget_bytes) {
        MESSAGE_SET(response, inbox_is_stale, true);
        return response;
    }
    *budget_bytes -= bytes;
    response->inbox = inbox_part_new(child->inbox, after, index);
    return response;
}

static bool owns_state(const struct state *state, const struct child_record *child)
{
    return !child->assigned->state_replaced &&
           (!child->removing || removed_data_has_state(state, child));
}

/* A write that does not grow is always allowed, so that workers can make room. */
static bool exceeds_limit(const struct state *state, const struct spec *spec,
                          const struct stored_state *old, const struct stored_state *stored)
{
    if (spec->service == NULL || stored_state_size(stored) <= stored_state_size(old)) return false;
    const struct workload *service = state_service(state, spec->service);
    if (service == NULL || service->wanted->count != COUNT_ON_DEMAND) return false;
    uint64_t growth = stored_state_size(stored) - stored_state_size(old);
    return state_key_totals(state, service->name).state_bytes + growth >
           on_demand_limits(service).max_state_bytes;
}

bool state_growth_check(const struct state *state, const struct spec *spec,
                        const struct stored_state *old, const struct stored_state *stored,
                        struct fault *fault)
{
    if (!exceeds_limit(state, spec, old, stored)) return true;
    return fault_set(fault, FAULT_THROTTLED, "",
                     "the service '%s' would exceed its on_demand.max_state_bytes; delete keys, "
                     "or raise the limit",
                     spec->service);
}

bool state_replacement_check(const struct state *state, const struct spec *spec,
                             const struct stored_state *old, const char *text, struct fault *fault)
{
    if (text == NULL && old != NULL) return true; /* it may be left from a spec with a channel */
    if (!spec->channel)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "a stored state requires 'channel: true' in the spec");
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    change.text = (char *)text;
    if (!stored_state_check(&change, fault)) return false;
    if (text != NULL && !json_check(text, strlen(text), fault)) return false;
    g_autoptr(stored_state_scope) stored = stored_state_with_text(old, text, state->index);
    return state_growth_check(state, spec, old, stored, fault);
}

static Brood__StateResponse__Refusal find_refusal(const struct state *state,
                                                  const struct child_record *child,
                                                  const struct stored_state *stored,
                                                  bool disk_is_low)
{
    /* Its state is deleted with it, so no caller may rely on that. */
    if (child->rare->surge && (stored->from_reply || stored->receipt_count > 0))
        return REFUSAL(NOT_ASSIGNED);
    if (disk_is_low) return REFUSAL(NO_SPACE);
    if (exceeds_limit(state, child->spec, child->stored, stored)) return REFUSAL(LIMIT);
    return REFUSAL(NONE);
}

static void record_limit(struct state *state, const struct child_record *child)
{
    const char *text = "its state was not stored, because on_demand.max_state_bytes is reached";
    struct child_record *next = child_copy(child);
    child_record_incident(state, next, text);
    state_record_child(state, next, "state_refused", text);
    child_store(state, next, NULL);
}

static void record_full_inbox(struct state *state, const struct child_record *child,
                              const char *recipient)
{
    if (g_strcmp0(child->assigned->refused_by, recipient) == 0) return;
    struct child_record *next = child_copy(child);
    string_set(&next->assigned->refused_by, recipient);
    state_load_child(state, next);
}

/* `cause` is "a message" or "an alarm". */
static void record_interruption(struct state *state, struct child_record *next, const char *cause)
{
    g_autofree char *text =
        g_strdup_printf("the handler of %s failed or was stopped after it had committed a part of "
                        "its work, so it does not run again",
                        cause);
    child_record_incident(state, next, text);
    state_record_child(state, next, "handler_interrupted", text);
}

void state_writes_end_epoch(struct state *state, struct child_record *next)
{
    child_drop_results(next);
    if (!stored_state_message(next->stored).alarm_is_begun) return;
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    MESSAGE_SET(&change, alarm_is_begun, false);
    stored_state_update(&next->stored, &change);
    record_interruption(state, next, "an alarm");
}

static void store(struct state *state, const struct child_record *child,
                  const struct stored_state *stored, struct inbox_write *write,
                  const Brood__StateRequest *request)
{
    bool is_first = stored_state_text(child->stored) == NULL && stored_state_text(stored) != NULL;
    struct child_record *next = child_copy(child);
    child_write_state(state, next, stored);
    inbox_write_apply(write, state, next);
    if (write->has_interrupted) record_interruption(state, next, "a message");
    if (request->alarm_is_interrupted) record_interruption(state, next, "an alarm");
    if (child->removing) removed_data_update_state(state, next);
    if (request->handoff && child_owes_handoff(child)) {
        handoff_record_export(state, next);
        child_store(state, next, "state");
    } else if (is_first) {
        next->wanted_index = state->index; /* Assignment.has_state has changed */
        child_store(state, next, "state_stored");
    } else if (write->has_interrupted || request->alarm_is_interrupted) {
        child_store(state, next, NULL);
    } else {
        /* No decision depends on the state, so a write neither wakes watchers nor fails a request
         * with If-Match. */
        state_load_child(state, next);
    }
}

/* Returns the new text, for g_free, or NULL if the patch does not fit. */
static char *patch_text(const struct stored_state *old, const Brood__StatePatch *patch)
{
    if (stored_state_text(old) == NULL || old->index != patch->base_index) return NULL;
    return state_patch_apply((struct json_text){stored_state_text(old), old->text_size}, patch);
}

static bool has_too_many_receipts(const struct state *state, const struct child_record *child)
{
    return child->is_worker && state_key_totals(state, child->spec->service).receipt_bytes >
                                   LIMIT_SERVICE_RECEIPT_BYTES;
}

static Brood__StateResponse__Refusal apply_change(struct state *state,
                                                  const struct child_record *child,
                                                  const Brood__StateRequest *request,
                                                  bool disk_is_low)
{
    Brood__StoredState change = *request->change;
    g_autofree char *patched = NULL;
    if (request->patch != NULL) {
        change.text = patched = patch_text(child->stored, request->patch);
        if (patched == NULL) return REFUSAL(STALE_PATCH);
    }
    MESSAGE_SET(&change, index, state->index);
    change.has_changed_at = false;
    change.deletes_key &= child->is_worker && !child->removing; /* it may be brought back */
    /* The hand-off has brought a state that no reply had stored. */
    if (request->handoff && !change.from_reply) MESSAGE_SET(&change, from_reply, false);
    g_autoptr(stored_state_scope) stored =
        has_too_many_receipts(state, child) ? stored_state_apply_sparingly(child->stored, &change)
                                            : stored_state_apply(child->stored, &change);
    if (!stored_state_data_equal(child->stored, stored)) stored->changed_at_ms = state->stamp_ms;
    /* The numbers of this epoch's operations need not continue those of a recovered state. */
    if (child->stored != NULL && child->stored->index < child->epoch &&
        (request->resend || change.has_operation_total))
        stored->operation_total = change.operation_total;
    /* An agent refuses calls long before this, unless it is compromised. */
    if (stored_state_count_receipts(stored) > 3 * LIMIT_CURRENT_RECEIPTS)
        return REFUSAL(NOT_ASSIGNED);

    bool is_last_chance = request->resend || (request->handoff && child->want_down);
    Brood__StateResponse__Refusal refusal =
        is_last_chance ? REFUSAL(NONE) : find_refusal(state, child, stored, disk_is_low);
    g_auto(inbox_write_scope) write = {0};
    if (refusal == REFUSAL(NONE))
        refusal = inbox_write_prepare(&write, state, child, request, is_last_chance);
    if (refusal == REFUSAL(NONE)) store(state, child, stored, &write, request);
    else if (refusal == REFUSAL(INBOX_FULL)) record_full_inbox(state, child, write.full);
    else if (refusal == REFUSAL(LIMIT)) record_limit(state, child);
    return refusal;
}

static void delete_if_requested(struct state *state, const struct child_record *child)
{
    if (!child->stored->deletes_key || child->removing) return;
    struct child_record *next = child_copy(child);
    child_post_inbox(state, next, INBOX_FORWARD);
    state_load_child(state, next);
    removed_key_keep_earlier(state, next->name);
    key_delete(state, next);
}

Brood__StateResponse *state_request_apply(struct state *state, const Brood__Report *report,
                                          const Brood__StateRequest *request)
{
    const struct child_record *child = state_child(state, request->name);
    bool is_assigned = child != NULL && g_strcmp0(child->node, report->node) == 0 &&
                       child->epoch == request->epoch;
    if (is_assigned && request->has_served && child->rare->trial != NULL) {
        struct child_record *next = child_copy(child);
        trial_keep(next);
        child_store(state, next, NULL);
        child = state_child(state, request->name);
    }
    bool uses_state = request->change != NULL || request->load;
    bool is_holder = is_assigned && (!uses_state || owns_state(state, child));
    Brood__StateResponse__Refusal refusal = is_holder ? REFUSAL(NONE) : REFUSAL(NOT_ASSIGNED);
    if (is_holder && request->is_adopted && inbox_is_from_backup(state, child))
        refusal = REFUSAL(STALE_INBOX);
    else if (is_holder && request->change != NULL)
        refusal = apply_change(state, child, request, report->disk_is_low);
    bool has_stored = is_holder && request->change != NULL && refusal == REFUSAL(NONE);

    /* After a refusal, the agent cannot know whether an earlier attempt was applied. */
    bool returns_state =
        is_holder && refusal != REFUSAL(INBOX_FULL) && (request->load || refusal != REFUSAL(NONE));
    /* More messages may arrive in this command. The agent gets them all with its assignments. */
    Brood__StateResponse *response =
        returns_state ? state_response_new(state_child(state, request->name), state->index - 1)
                      : empty_response_new(request->name, request->epoch);
    if (refusal != REFUSAL(NONE)) MESSAGE_SET(response, refusal, refusal);
    if (!has_stored) return response;
    MESSAGE_SET(response, index, state->index);
    delete_if_requested(state, state_child(state, request->name));
    return response;
}
