/* step.c — the loop with callbacks. */
#include "lib/libbrood/internal.h"
#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* A step ends when it reaches one of these, or when no further event has arrived. */
#define BATCH_EVENTS 256
#define BATCH_BYTES (32 * 1024)
#define BATCH_US 2000

struct brood_event brood_defer(struct brood *brood)
{
    struct brood_event call = {.kind = BROOD_CALL};
    if (brood->current_call != NULL) call.id = brood->current_call->id;
    brood->current_call = NULL;
    return call;
}

/* If the program cannot be given its previous state, the agent must refuse the new one, and restart
 * the process. */
static void fail_if_too_large(struct brood *brood, const struct brood_callbacks *callbacks)
{
    if (brood->new_state == NULL || strlen(brood->new_state) <= BROOD_BODY_MAX) return;
    if (callbacks->end_handoff != NULL && brood->state == NULL) return;
    brood_set_error(brood, "too_large",
                    "the state would exceed the limit of 64 KiB; keep larger data in saved files, "
                    "under BROOD_DATA_DIR");
}

static void restore_state(struct brood *brood, const struct brood_callbacks *callbacks)
{
    if (brood->has_discarded_state && callbacks->end_handoff != NULL && brood->state != NULL)
        callbacks->end_handoff(brood->state, callbacks->data);
    brood->has_discarded_state = false;
}

static int reply(struct brood *brood, const struct brood_callbacks *callbacks,
                 const struct brood_event *event, const char *body)
{
    fail_if_too_large(brood, callbacks);
    return brood_reply(brood, event, body);
}

static int handle_call(struct brood *brood, const struct brood_callbacks *callbacks,
                       const struct brood_event *event)
{
    brood->current_call = event;
    char *body = callbacks->call != NULL ? callbacks->call(event->value, callbacks->data) : NULL;
    int result = brood->current_call != NULL ? reply(brood, callbacks, event, body) : 0;
    brood->current_call = NULL;
    free(body);
    return result;
}

static int handle_alarm(struct brood *brood, const struct brood_callbacks *callbacks,
                        const struct brood_event *event)
{
    /* It may have been changed while this line was on its way. */
    bool is_due = !brood->knows_alarm || brood->alarm_at_ms == event->alarm_at_ms;
    if (is_due) brood_set_alarm(brood, 0);
    if (is_due && callbacks->alarm != NULL) callbacks->alarm(callbacks->data);
    return reply(brood, callbacks, event, NULL);
}

static int handle_undelivered(struct brood *brood, const struct brood_callbacks *callbacks,
                              const struct brood_event *event)
{
    if (callbacks->undelivered != NULL) callbacks->undelivered(event->value, callbacks->data);
    else brood_set_error(brood, "unhandled", "the worker has no handler for undelivered messages");
    return reply(brood, callbacks, event, NULL);
}

/* The refusal of a brood_call goes to `result`, and to `undelivered` only if that has failed. */
static int handle_refusal(struct brood *brood, const struct brood_callbacks *callbacks,
                          const struct brood_event *event)
{
    if (event->request_id == 0 || callbacks->result == NULL)
        return handle_undelivered(brood, callbacks, event);
    char *error = libbrood_copy_error(event->value);
    if (error == NULL) return -1;
    brood->has_failed = false;
    callbacks->result(event->request_id, false, error, callbacks->data);
    free(error);
    fail_if_too_large(brood, callbacks);
    if (brood->error.size > 0) libbrood_discard_changes(brood);
    brood->error.size = 0;
    libbrood_complete(brood);
    bool has_no_effect = libbrood_ids_contain(&brood->open_calls, event->id);
    if (!brood->has_failed || !has_no_effect) return brood_reply(brood, event, NULL);
    restore_state(brood, callbacks);
    return handle_undelivered(brood, callbacks, event);
}

static int handle_handoff(struct brood *brood, const struct brood_callbacks *callbacks,
                          const struct brood_event *event)
{
    char *state = NULL;
    if (callbacks->begin_handoff != NULL)
        state = callbacks->begin_handoff(event->value, callbacks->data);
    if (state == NULL) return brood_restart(brood, event);
    int result = brood_resume(brood, event, state);
    free(state);
    return result;
}

static int dispatch(struct brood *brood, const struct brood_callbacks *callbacks,
                    const struct brood_event *event)
{
    void *data = callbacks->data;
    switch (event->kind) {
    case BROOD_MESSAGE:
        if (callbacks->message != NULL) callbacks->message(event->value, data);
        break;
    case BROOD_CALL: return handle_call(brood, callbacks, event);
    case BROOD_BEGIN_HANDOFF: return handle_handoff(brood, callbacks, event);
    case BROOD_END_HANDOFF:
        if (callbacks->end_handoff != NULL && event->value != NULL)
            callbacks->end_handoff(event->value, data);
        break;
    case BROOD_RESOLVE_CONFLICT:
        if (callbacks->resolve_conflict != NULL) callbacks->resolve_conflict(event->value, data);
        break;
    case BROOD_RESULT:
    case BROOD_FAILURE:
        if (callbacks->result != NULL)
            callbacks->result(event->id, event->kind == BROOD_RESULT, event->value, data);
        break;
    case BROOD_ALARM: return handle_alarm(brood, callbacks, event);
    case BROOD_SAVED:
        if (callbacks->saved != NULL) callbacks->saved(event->id, data);
        break;
    case BROOD_UNDELIVERED: return handle_refusal(brood, callbacks, event);
    case BROOD_OTHER: break;
    }
    return 0;
}

static bool is_fatal(int result)
{
    return result < 0 && errno != EMSGSIZE;
}

/* Returns as brood_reply. */
static int handle(struct brood *brood, const struct brood_callbacks *callbacks,
                  const struct brood_event *event)
{
    int result = dispatch(brood, callbacks, event);
    if (is_fatal(result)) return result;
    restore_state(brood, callbacks);
    brood->error.size = 0; /* a message has nobody to fail for */
    /* A state that is too large must reach the agent, and not be replaced by a later one. */
    bool is_refused = brood->new_state != NULL && strlen(brood->new_state) > BROOD_BODY_MAX;
    if (is_refused && is_fatal(libbrood_flush(brood))) return -1;
    libbrood_complete(brood);
    return is_refused ? libbrood_flush(brood) : 0;
}

int brood_step(struct brood *brood, const struct brood_callbacks *callbacks, int timeout_ms)
{
    struct brood_event event = {.value = NULL};
    int received = brood_receive(brood, &event, timeout_ms);
    if (received <= 0) return received;
    long long end_us = libbrood_now_us() + BATCH_US;
    brood->is_batching = true;
    for (unsigned count = 1; received > 0; count++) {
        received = is_fatal(handle(brood, callbacks, &event)) ? -1 : 0;
        brood_event_clear(&event);
        bool is_full = count == BATCH_EVENTS || brood->batch.objects.size >= BATCH_BYTES ||
                       brood->batch.deletes_key;
        if (received == 0 && !is_full && libbrood_has_line(brood) && libbrood_now_us() < end_us)
            received = brood_receive(brood, &event, 0);
    }
    brood->is_batching = false;
    return received < 0 || is_fatal(libbrood_flush(brood)) ? -1 : 1;
}
