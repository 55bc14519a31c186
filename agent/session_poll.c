#include "agent/log.h"
#include "agent/session_internal.h"
#include "base/clock.h"
#include <inttypes.h>
#include <malloc.h>

#define WAIT_MAX_MS 30000
#define SLACK_MIN_MS 1000
#define WHOLE_MS 10000  /* for all assignments, which may be megabytes */
#define LARGE_COUNT 100 /* assignments in one answer */
#define PAUSE_MS 100    /* after an answer that was of no use */

static void take_answer(struct session *session, const Brood__Assignments *answer, bool whole)
{
    session->index = answer->index;
    if (answer->index > session->min_index) session->min_index = answer->index;
    session->hooks.assignments(answer, whole, session->hooks.data);
}

/* The time was up, and there was nothing new. */
static bool is_quiet(const struct session *session, const Brood__Assignments *answer)
{
    return answer->session == session->id && session->index > 0 &&
           answer->index == session->index && answer->n_assignments == 0;
}

/* Not of another registration of this node, nor older than what we know? */
static bool is_usable(const struct session *session, const Brood__Assignments *answer)
{
    return answer->session == session->id && answer->index >= session->min_index &&
           answer->index >= session->index;
}

static void on_answer(const struct client_answer *answer, void *data)
{
    struct exchange *exchange = data;
    struct session *session = exchange->owner;
    if (answer->outcome == CLIENT_CANCELLED) return;
    exchange->call = NULL;
    Brood__Assignments *assignments =
        (Brood__Assignments *)exchange_decode(answer, &brood__assignments__descriptor);
    bool whole = session->index == 0;
    if (assignments == NULL) {
        exchange_later(exchange, exchange_failed(exchange, "fetching assignments", answer));
    } else if (assignments->session > session->id) {
        session_lost(session, "another registration has taken its place");
    } else if (is_quiet(session, assignments)) {
        endpoints_answered(exchange->endpoints);
        /* A server that does not wait is not asked without a pause. */
        exchange_later(exchange, clock_boot_ms() - session->polled_ms < PAUSE_MS ? PAUSE_MS : 0);
    } else if (!is_usable(session, assignments)) {
        log_info("an old answer is not taken index=%" PRIu64 " known=%" PRIu64, assignments->index,
                 session->min_index);
        endpoints_failed(exchange->endpoints);
        exchange_later(exchange, PAUSE_MS);
    } else {
        endpoints_answered(exchange->endpoints);
        take_answer(session, assignments, whole);
        if (session->id != 0 && !session->holding) exchange_later(exchange, 0);
    }
    if (assignments == NULL) return;
    bool was_large = assignments->n_assignments > LARGE_COUNT;
    brood__assignments__free_unpacked(assignments, NULL);
    if (was_large) malloc_trim(0); /* megabytes of text have passed through */
}

/* A server that was lost with another node must be noticed before that node's names are placed
 * anew, which is 0.8 T later at the soonest. So it is asked to wait for half of a lease, and taken
 * for dead a fifth after that. */
static uint64_t wait_ms_of(const struct session *session)
{
    return MIN(session->lease.lease_ms / 2, WAIT_MAX_MS);
}

static uint64_t slack_ms_of(const struct session *session)
{
    return MAX(session->lease.lease_ms / 5, SLACK_MIN_MS);
}

void session_poll(void *data)
{
    struct exchange *exchange = data;
    struct session *session = exchange->owner;
    uint64_t wait_ms = wait_ms_of(session);
    uint64_t slack_ms = session->index == 0 ? WHOLE_MS : slack_ms_of(session);
    g_autofree char *path =
        g_strdup_printf("/assignments?index=%" PRIu64 "&wait_ms=%" PRIu64 "&min_index=%" PRIu64,
                        session->index, wait_ms, session->min_index);
    session->polled_ms = clock_boot_ms();
    /* All assignments may take their time to come, but not to begin. */
    deadline_set(&session->poll_begins, session->polled_ms + wait_ms + slack_ms_of(session));
    exchange_send(exchange, "GET", path, NULL, wait_ms + slack_ms, on_answer);
}

static void ask_another(struct session *session)
{
    exchange_cancel(&session->polling);
    endpoints_failed(session->poll_servers);
    session->behind = 0;
    exchange_later(&session->polling, 0);
}

void session_poll_is_late(void *data)
{
    struct session *session = data;
    const struct client_call *call = session->polling.call;
    if (call == NULL || client_call_status(call) != 0) return;
    log_info("asking another server for assignments: the last one does not answer");
    ask_another(session);
}

/* The leader knows of an assignment that we have not got. That is normal for a moment; when it is
 * still so at the next renewal, the server that we ask is behind. */
void session_note_newest(struct session *session, uint64_t index)
{
    if (index <= session->index || session->index == 0 || session->holding) {
        session->behind = 0;
        return;
    }
    if (session->behind <= session->index) {
        session->behind = index;
        return;
    }
    log_info("asking another server for assignments known=%" PRIu64 " newest=%" PRIu64,
             session->index, index);
    if (index > session->min_index) session->min_index = index;
    ask_another(session);
}
