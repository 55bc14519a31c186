/* effects.c — the shell around manager.c: feeds it events and carries out its effects.
 * Whatever may block (a name service, a file server) runs in another thread. */
#include "agent/agent_internal.h"
#include "agent/life/decide/assignment_events.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include <inttypes.h>

#define FAILED_STARTS_MS 50 /* time limit for handling failed starts in one iteration */

static struct warden_identity identity_of(const struct manager_effect *effect)
{
    struct warden_identity identity = {.epoch = effect->epoch, .incarnation = effect->incarnation};
    g_strlcpy(identity.name, effect->name, sizeof identity.name);
    return identity;
}

/* ---------------------------------------------------------------- effects */

/* The manager times the delay. */
static void carry_out_delay(struct agent *agent, const struct manager_effect *effect)
{
    g_message("stop delayed name=%s epoch=%" PRIu64 " ms=%u", effect->name, effect->epoch,
              effect->delay_ms);
    leave_await(&agent->leave, effect);
}

static void carry_out_stop(struct agent *agent, const struct manager_effect *effect)
{
    struct warden_identity identity = identity_of(effect);
    g_message("stop name=%s epoch=%" PRIu64 " signal=%d within_ms=%" PRId64, effect->name,
              effect->epoch, effect->signal, effect->kill_after_ms);
    if (starts_cancel(agent->starts, effect->name)) return;
    warden_link_stop(agent->warden.link, &identity, effect->signal, effect->kill_after_ms);
    leave_await(&agent->leave, effect);
}

static void carry_out_extend(struct agent *agent, const struct manager_effect *effect)
{
    struct warden_identity identity = identity_of(effect);
    g_message("stop timeout extended name=%s ms=%" PRId64, effect->name, effect->kill_after_ms);
    warden_link_extend(agent->warden.link, &identity, effect->kill_after_ms);
    leave_await(&agent->leave, effect);
}

static void carry_out_signal(struct agent *agent, const struct manager_effect *effect)
{
    struct warden_identity identity = identity_of(effect);
    g_message("signal name=%s signal=%d", effect->name, effect->signal);
    warden_link_signal(agent->warden.link, &identity, effect->signal);
}

static void carry_out_runner_request(struct agent *agent, const struct manager_effect *effect)
{
    struct warden_identity identity = identity_of(effect);
    warden_link_runner_request(agent->warden.link, &identity, effect->request, effect->value);
}

static void carry_out_record(struct agent *agent, const char *name, enum manager_event_kind cause)
{
    const Brood__Assignment *assignment = manager_assignment(agent->manager, name);
    if (assignment != NULL) logs_set_limits(agent->logs, name, assignment->spec->logs);
    artifact_refs_update(agent->artifacts, name);
    /* The warden would tell the next agent about the exec, so this write can wait for the next
     * batch, or until a worker is ready. */
    bool is_worker = assignment != NULL && assignment->key != NULL;
    bool may_wait = is_worker || starts_have_batch(agent->starts);
    if (cause == EVENT_STARTED && may_wait) child_records_write_later(agent->records, name);
    else child_records_write_or_retry(agent->records, name);
}

static void carry_out_forget(struct agent *agent, const char *name, uint64_t epoch)
{
    states_forget(agent->states, name, epoch);
    eviction_forget(agent->eviction, name);
    launch_return_ports(agent->launch, name);
    port_filter_remove(agent->port_filter, name);
    idle_forget(agent->idle, name);
    api_files_forget(agent->api_files, name);
    data_watch_forget(agent->data_watch, name);
    exceeded_limits_forget(agent->exceeded_limits, name);
    saves_forget_child(agent->saves, name);
    child_directories_sweep_soon(agent->directories);
    artifact_refs_update(agent->artifacts, name);
    child_records_forget(agent->records, name);
}

static void carry_out_report(struct agent *agent, const char *name)
{
    const Brood__Assignment *assignment = manager_assignment(agent->manager, name);
    eviction_track(agent->eviction, assignment);
    if (assignment != NULL && assignment->key != NULL) eviction_review_memory(agent->eviction);
    agent_report(name, agent);
}

static void carry_out(struct agent *agent, const struct manager_effect *effect,
                      enum manager_event_kind cause)
{
    exposure_review(agent->exposure, effect->name);
    starts_review(agent->starts, effect->name);
    switch (effect->kind) {
    case EFFECT_START: starts_begin(agent->starts, effect); break;
    case EFFECT_STOP: carry_out_stop(agent, effect); break;
    case EFFECT_DELAY: carry_out_delay(agent, effect); break;
    case EFFECT_EXTEND: carry_out_extend(agent, effect); break;
    case EFFECT_SIGNAL: carry_out_signal(agent, effect); break;
    case EFFECT_RUNNER_REQUEST: carry_out_runner_request(agent, effect); break;
    case EFFECT_BUSY_CHECK: child_checks_ask_busy(agent->checks, effect->name); break;
    case EFFECT_HANDOFF_REQUEST: handoffs_request_state(agent->handoffs, effect); break;
    case EFFECT_CONFLICT_REQUEST: handoffs_resolve_conflict(agent->handoffs, effect); break;
    case EFFECT_CONFLICT_DELIVER: handoffs_deliver_conflict(agent->handoffs, effect); break;
    case EFFECT_RECORD: carry_out_record(agent, effect->name, cause); break;
    case EFFECT_FORGET: carry_out_forget(agent, effect->name, effect->epoch); break;
    case EFFECT_REPORT: carry_out_report(agent, effect->name); break;
    case EFFECT_REPORT_DEAD: agent_report_unwanted(agent, effect->name, effect->epoch, true); break;
    case EFFECT_REPORT_STUCK:
        agent_report_unwanted(agent, effect->name, effect->epoch, false);
        break;
    case EFFECT_CHECK: child_checks_update(agent->checks, effect->name); break;
    }
}

static size_t count_first_starts(const GArray *effects)
{
    size_t count = 0;
    EACH_ELEMENT (const struct manager_effect, effect, effects) {
        if (effect->kind == EFFECT_START && effect->incarnation == 1) count++;
    }
    return count;
}

static void feed_one(struct agent *agent, const struct manager_event *event)
{
    g_autoptr(GError) error = NULL;
    g_array_set_size(agent->effects, 0);
    if (!manager_step(agent->manager, clock_boot_ms(), session_date_ms(agent->session), event,
                      agent->effects, &error))
        g_message("event ignored: %s", error->message);
    if (event->name != NULL) exposure_review(agent->exposure, event->name);
    if (event->name != NULL) starts_review(agent->starts, event->name);
    /* One event can cause a burst too: a lease releases all starts that have waited for it. */
    bool was_in_burst = starts_are_in_burst(agent->starts);
    if (count_first_starts(agent->effects) > STARTS_PER_BATCH)
        starts_set_burst(agent->starts, true);
    for (guint i = 0; i < agent->effects->len; i++)
        carry_out(agent, &g_array_index(agent->effects, struct manager_effect, i), event->kind);
    starts_set_burst(agent->starts, was_in_burst);
}

/* A failed start may be retried and fail again at once, so limit the time that this takes. */
static void feed_failed_starts(struct agent *agent)
{
    uint64_t until_ms = clock_boot_ms() + FAILED_STARTS_MS;
    while (starts_have_failures(agent->starts) && clock_boot_ms() < until_ms) {
        struct failed_start *failed = starts_take_failure(agent->starts);
        struct manager_event event = {
            .kind = EVENT_NOT_STARTED,
            .name = failed->name,
            .epoch = failed->epoch,
            .incarnation = failed->incarnation,
            .failure = failed->failure,
        };
        event.failure.unused = true;
        feed_one(agent, &event);
        failed_start_free(failed);
    }
}

void agent_finish_turn(void *data)
{
    struct agent *agent = data;
    starts_send_batch(agent->starts);
    feed_failed_starts(agent);
    uint64_t due_ms = manager_deadline_ms(agent->manager);
    if (starts_have_failures(agent->starts))
        due_ms = MIN(due_ms, clock_boot_ms() + FAILED_STARTS_MS);
    if (starts_have_batch(agent->starts)) due_ms = MIN(due_ms, clock_boot_ms() + STARTS_POLL_MS);
    deadline_set(&agent->timer, due_ms);
}

void agent_feed(const struct manager_event *event, void *data)
{
    struct agent *agent = data;
    if (agent->warden.is_lost) return; /* left to the next agent */
    feed_one(agent, event);
    agent_finish_turn(agent);
}

/* ---------------------------------------------------------------- the previous agent's children */

static void recall_one(const Brood__AgentRecord *record, void *data)
{
    struct agent *agent = data;
    if (!manager_recall(agent->manager, record, store_identity(agent->store)->same_boot))
        g_warning("invalid child record ignored name=%s", record->status->name);
    else artifact_refs_update(agent->artifacts, record->status->name);
}

bool agent_recall(struct agent *agent, GError **error)
{
    if (!store_each(agent->store, recall_one, agent, error)) return false;
    EACH_LOCAL_CHILD (view, agent->manager) {
        idle_record_use(agent->idle,
                        view->name); /* the previous agent may just have granted a lease */
        if (view->spec != NULL && view->spec->expose != NULL) {
            /* A stop must wait for the requests of its proxies too. */
            agent->proxies_return_ms = clock_boot_ms() + PROXY_RETURN_MS;
            idle_await_proxy(agent->idle, view->name);
        }
        if (view->status == NULL) continue;
        launch_recall_ports(agent->launch, view->status);
        if (view->spec != NULL) port_filter_add(agent->port_filter, view->spec, view->status);
    }
    g_message("records loaded children=%zu same_boot=%d", manager_count(agent->manager),
              store_identity(agent->store)->same_boot);
    return true;
}

/* ---------------------------------------------------------------- the servers' responses */

static void feed_all(struct agent *agent, const GArray *events)
{
    starts_set_burst(agent->starts, events->len > STARTS_PER_BATCH);
    EACH_ELEMENT (const struct manager_event, event, events)
        agent_feed(event, agent);
    starts_set_burst(agent->starts, false);
    if (starts_have_batch(agent->starts) && !agent->warden.is_lost) agent_finish_turn(agent);
}

void agent_on_registered(const Brood__AgentRegistered *response, void *data)
{
    struct agent *agent = data;
    g_autoptr(GArray) events = assignment_events_from_registration(response);
    feed_all(agent, events);
    agent_report_all(agent);
    saves_on_registered(agent->saves, response->wants_files);
    EACH_REPEATED (const Brood__LiveChild, killed, response, kill) {
        if (killed->name != NULL && !manager_is_alive(agent->manager, killed->name, killed->epoch))
            agent_report_unwanted(agent, killed->name, killed->epoch,
                                  true); /* it has just exited */
    }
}

void agent_on_assignments(const Brood__Assignments *response, bool whole, void *data)
{
    struct agent *agent = data;
    states_load(agent->states, response);
    saves_on_sweep_index(agent->saves, response->sweep_index);
    g_autoptr(GArray) events = assignment_events_from_assignments(agent->manager, response, whole);
    feed_all(agent, events);
    EACH_REPEATED (const Brood__Assignment, assignment, response, assignments)
        saves_on_assignment(agent->saves, assignment);
    if (response->downloads != NULL) artifact_refs_follow(agent->artifacts, response->downloads);
}
