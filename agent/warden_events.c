/* warden_events.c — turns the warden's messages into events for the manager. */
#include "agent/agent_internal.h"
#include "agent/life/decide/exit_reason.h"
#include "lib/base/clock.h"
#include "lib/base/files/interpreter.h"
#include "lib/base/message.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#define TAKEN_PORT_MS 10000

/* ---------------------------------------------------------------- the warden's messages */

static void on_hello(const struct warden_hello *message, void *data)
{
    struct agent *agent = data;
    const char *cgroup = agent->warden.cgroup = message->weak ? NULL : g_strdup(message->cgroup);
    port_filter_start(agent->port_filter, cgroup);
    usage_start(agent->usage, cgroup);
    process_watch_start(agent->process_watch, cgroup);
    oom_watch_start(agent->oom_watch, cgroup);
    eviction_set_cgroup(agent->eviction, cgroup);
    /* A new warden has no lease. Give it the one that was stored when the previous warden died. */
    struct warden_lease *lease = &agent->inherited_lease;
    bool has_stored_lease = store_take_lease(agent->store, lease);
    if (!has_stored_lease || message->lease.end_ms != 0) *lease = message->lease;
    else warden_link_lease(agent->warden.link, lease);
    /* Stale records may name children that run elsewhere by now: register before starting any. */
    message_autofree Brood__LeaseNote *note = lease_note_unpack(lease);
    if (note != NULL && note->records_stale) *lease = (struct warden_lease){0};
    uint64_t end_ms = lease->end_ms;
    g_message("connected to the warden children=%u containment=%s agent_starts=%u "
              "lease_left_ms=%" PRId64,
              message->child_count, message->weak ? "weak" : "cgroup", message->agent_starts,
              end_ms > clock_boot_ms() ? (int64_t)(end_ms - clock_boot_ms()) : 0);
}

static void on_controllers(const struct warden_controllers *message, void *data)
{
    struct agent *agent = data;
    agent->controllers = *message;
}

static struct manager_event event_about(enum manager_event_kind kind,
                                        const struct warden_identity *identity)
{
    return (struct manager_event){
        .kind = kind,
        .name = identity->name,
        .epoch = identity->epoch,
        .incarnation = identity->incarnation & ~WARDEN_CLEANUP,
    };
}

static void attach(struct agent *agent, const struct warden_identity *identity, const int output[2],
                   int channel, bool adopted)
{
    const Brood__Assignment *assignment = manager_assignment(agent->manager, identity->name);
    logs_attach(agent->logs, identity->name, identity->epoch, identity->incarnation, output,
                assignment != NULL ? assignment->spec : NULL);
    channels_attach(agent->channels, identity->name, identity->epoch, identity->incarnation,
                    channel, adopted);
}

static void attach_cleanup(struct agent *agent, const struct warden_identity *identity,
                           uint64_t started_ms, const int output[2])
{
    const Brood__Assignment *assignment = manager_assignment(agent->manager, identity->name);
    cleanups_on_running(agent->cleanups, identity, started_ms, output,
                        assignment != NULL ? assignment->spec : NULL);
}

static void on_child(const struct warden_child *message, const int output[2], int channel,
                     void *data)
{
    struct agent *agent = data;
    if (warden_is_cleanup(&message->identity)) {
        attach_cleanup(agent, &message->identity, message->started_ms, output);
        return;
    }
    cleanups_record_listed(agent->cleanups, &message->identity);
    struct manager_event event = event_about(EVENT_ALIVE, &message->identity);
    event.pid = message->pid;
    event.executed = message->exec_done != 0;
    event.stopping = message->stopping != 0;
    event.ended = message->ended != 0;
    event.started_ms = message->started_ms;
    memcpy(event.limits, message->limits, sizeof event.limits);
    attach(agent, &message->identity, output, channel, true);
    agent_feed(&event, agent);
}

static void on_ready(void *data)
{
    struct agent *agent = data;
    if (agent->warden.has_listed) return;
    agent->warden.has_listed = true;
    agent_feed(&(struct manager_event){.kind = EVENT_LEASE,
                                       .lease = lease_of_message(&agent->inherited_lease)},
               agent);
    cleanups_begin(agent->cleanups, &agent->warden);
    agent_feed(&(struct manager_event){.kind = EVENT_LISTED}, agent);
    saves_begin(agent->saves);
    session_raise_era(agent->session, store_identity(agent->store)->era_id);
    session_start(agent->session, store_identity(agent->store)->cluster_id, &agent->inherited_lease,
                  agent_http_address(agent->http), agent->options->advertise);
    leave_begin_if_requested(&agent->leave);
}

static void on_started(const struct warden_started *message, const int output[2], int channel,
                       void *data)
{
    struct agent *agent = data;
    if (warden_is_cleanup(&message->identity)) {
        attach_cleanup(agent, &message->identity, message->started_ms, output);
        return;
    }
    struct manager_event event = event_about(EVENT_STARTED, &message->identity);
    event.pid = message->pid;
    memcpy(event.limits, message->limits, sizeof event.limits);
    attach(agent, &message->identity, output, channel, false);
    agent_feed(&event, agent);
}

/* Lets the warden drop the ended entry. A new start of the name does that implicitly. */
static void forget_end(struct agent *agent, const struct warden_identity *identity)
{
    const Brood__ChildStatus *status = manager_status(agent->manager, identity->name);
    bool started_again = status != NULL && (status->epoch != identity->epoch ||
                                            status->incarnation != identity->incarnation);
    if (!started_again && !agent->warden.is_lost) warden_link_forget(agent->warden.link, identity);
    leave_review(&agent->leave);
}

void agent_on_cleaned(const struct manager_event *event, void *data)
{
    struct agent *agent = data;
    struct warden_identity process = {.epoch = event->epoch,
                                      .incarnation = event->incarnation | WARDEN_CLEANUP};
    g_strlcpy(process.name, event->name, sizeof process.name);
    warden_link_forget(agent->warden.link, &process);
    /* If a start is waiting, the manager has already handled this exit or never knew of it. */
    if (!starts_resume(agent->starts, event->name)) agent_feed(event, agent);
    logs_notify(agent->logs, event->name);
    leave_review(&agent->leave);
}

/* `missing`: the result of interpreter_find_missing, or NULL. */
static void feed_not_started(struct agent *agent, const struct warden_not_started *message,
                             const char *missing)
{
    const Brood__Assignment *assignment =
        manager_assignment(agent->manager, message->identity.name);
    struct manager_event event = event_about(EVENT_NOT_STARTED, &message->identity);
    static const Brood__ChildSpec none = BROOD__CHILD_SPEC__INIT;
    const Brood__ChildSpec *spec = assignment != NULL ? assignment->spec : &none;
    event.failure = start_failure_from_warden(spec, message->step, message->error);
    if (missing != NULL && spec->n_command > 0)
        event.failure = start_failure_of_missing(spec, missing);
    if (message->step == WARDEN_STEP_EXEC && spec_needs_runner(spec))
        event.failure = start_failure_of(
            BROOD__CHILD_STATUS__FAILURE__START_FAILED, event.failure.retry,
            "cannot execute brood-runner, which must be installed next to brood-warden: %s",
            g_strerror(message->error));
    if (message->step == WARDEN_STEP_LIMITS) {
        g_autofree char *refused = launch_find_refused_limit(spec->limits);
        if (refused != NULL)
            event.failure = start_failure_of(event.failure.class, false, "%s", refused);
    }
    agent_feed(&event, agent);
    forget_end(agent, &message->identity);
}

/* Looks for a missing interpreter in another thread: the program may be on a slow file server. */
struct search {
    uv_work_t work;
    struct agent *agent;
    struct warden_not_started message;
    char *directory, *command, *missing;
};

static void search_interpreter(uv_work_t *work)
{
    struct search *search = work->data;
    search->missing = interpreter_find_missing(search->directory, search->command);
}

static void on_searched(uv_work_t *work, int status)
{
    struct search *search = work->data;
    (void)status;
    if (search->agent->warden.link != NULL)
        feed_not_started(search->agent, &search->message, search->missing);
    g_free(search->directory);
    g_free(search->command);
    g_free(search->missing);
    g_free(search);
}

static void on_not_started(const struct warden_not_started *message, void *data)
{
    struct agent *agent = data;
    if (warden_is_cleanup(&message->identity)) {
        cleanups_on_not_started(agent->cleanups, message);
        return;
    }
    cleanups_cancel(agent->cleanups, &message->identity);
    const Brood__Assignment *assignment =
        manager_assignment(agent->manager, message->identity.name);
    if (message->step != WARDEN_STEP_EXEC || message->error != ENOENT || assignment == NULL ||
        assignment->spec->n_command == 0) {
        feed_not_started(agent, message, NULL);
        return;
    }
    struct search *search = g_new0(struct search, 1);
    search->agent = agent;
    search->message = *message;
    search->directory = g_strdup(assignment->spec->cwd != NULL ? assignment->spec->cwd : "/");
    search->command = g_strdup(assignment->spec->command[0]);
    search->work.data = search;
    uv_queue_work(&agent->loop, &search->work, search_interpreter, on_searched);
}

static struct child_exit exit_of(const struct agent *agent, const struct warden_exited *message)
{
    return (struct child_exit){
        .known = true,
        .started = true,
        .fenced = message->fenced != 0,
        .stopped = message->stopped != 0,
        .code = message->code,
        .signal = message->signal,
        .oom = (enum warden_oom)message->oom,
        .has_outlived_oom = oom_watch_has_outlived(agent->oom_watch, message),
        .sent_signal = message->sent_signal,
        .late = message->late != 0,
        .limit_ms = message->limit_ms,
        .leftover_count = message->leftover_count,
        .leftover_names = message->leftover_names,
    };
}

/* A tenant's restart repairs the crash, but the operator should still learn of it. */
static void record_memory_limit(struct agent *agent, const struct warden_exited *message)
{
    const Brood__Assignment *assignment =
        manager_assignment(agent->manager, message->identity.name);
    if (message->oom == WARDEN_OOM_NONE || oom_watch_has_outlived(agent->oom_watch, message))
        return;
    if (assignment == NULL || (assignment->key == NULL && !spec_is_isolated(assignment->spec)))
        return;
    g_autofree char *text =
        exit_reason_of_memory_limit(assignment->spec, (enum warden_oom)message->oom);
    exceeded_limits_record(agent->exceeded_limits, message->identity.name, EXCESS_LIMIT, text);
}

static void on_exited(const struct warden_exited *message, void *data)
{
    struct agent *agent = data;
    if (warden_is_cleanup(&message->identity)) return;
    struct manager_event event = event_about(EVENT_EXITED, &message->identity);
    event.exit = exit_of(agent, message);
    record_memory_limit(agent, message);
    child_checks_drain(agent->checks, &message->identity);
    channels_end(agent->channels, message->identity.name, message->identity.epoch,
                 message->identity.incarnation);
    agent_feed(&event, agent);
}

/* A child that fails soon after its start may have found its port taken. */
static char *find_taken_port(struct agent *agent, const struct warden_exited *message)
{
    const Brood__ChildStatus *status = manager_status(agent->manager, message->identity.name);
    if (status == NULL || message->code == 0 || message->stopped ||
        session_date_ms(agent->session) >= status->started_at + TAKEN_PORT_MS)
        return NULL;
    const Brood__Assignment *assignment = manager_assignment(agent->manager, status->name);
    return assignment != NULL ? launch_find_taken_port(agent->launch, assignment->spec, status)
                              : NULL;
}

/* A runner that outlives the program examines the directories itself. */
static void refresh_data_mark(struct agent *agent, const struct warden_exited *message)
{
    const struct warden_identity *identity = &message->identity;
    const Brood__ChildStatus *status = manager_status(agent->manager, identity->name);
    if (status == NULL || !manager_is_alive(agent->manager, identity->name, identity->epoch) ||
        status->incarnation != identity->incarnation)
        return;
    bool ended_well = message->stopped || message->code == 0;
    data_watch_refresh_mark(agent->data_watch, identity->name,
                            ended_well && !status_has_runner_process(status));
}

static void on_empty(const struct warden_exited *message, void *data)
{
    struct agent *agent = data;
    if (warden_is_cleanup(&message->identity)) {
        cleanups_on_empty(agent->cleanups, message);
        return;
    }
    struct manager_event event = event_about(EVENT_EMPTY, &message->identity);
    g_autofree char *error_line =
        logs_error_line(agent->logs, message->identity.name, message->identity.epoch,
                        message->identity.incarnation);
    event.exit = exit_of(agent, message);
    if (event.exit.fenced) renewer_record_fence(session_renewer(agent->session));
    event.exit.error_line = error_line;
    event.exit.cut_off_calls = channels_take_cut_off(agent->channels, message->identity.name);
    g_autofree char *taken_port = find_taken_port(agent, message);
    event.exit.taken_port = taken_port;
    refresh_data_mark(agent, message);
    if (cleanups_hold_end(agent->cleanups, &event)) return;
    agent_feed(&event, agent);
    logs_notify(agent->logs, message->identity.name); /* live readers of its log may be done */
    forget_end(agent, &message->identity);
}

static void on_fenced(void *data)
{
    (void)data;
    g_warning("lease expired: stopping the children that require a lease");
}

static void on_unkillable(const struct warden_unkillable *message, void *data)
{
    struct agent *agent = data;
    if (warden_is_cleanup(&message->identity))
        cleanups_on_unkillable(agent->cleanups, &message->identity);
    struct manager_event event = event_about(EVENT_UNKILLABLE, &message->identity);
    g_warning("unkillable name=%s epoch=%" PRIu64, message->identity.name, message->identity.epoch);
    agent_feed(&event, agent);
}

static void on_output_lost(const struct warden_lost *message, void *data)
{
    struct agent *agent = data;
    logs_report_lost(agent->logs, message->identity.name, message->identity.epoch,
                     message->identity.incarnation & ~WARDEN_CLEANUP, message->bytes);
}

static void on_notify(const struct warden_notify *message, int socket, void *data)
{
    struct agent *agent = data;
    child_checks_attach(agent->checks, &message->identity, socket);
}

static void on_connected(const struct warden_notify *message, int socket, int peer, void *data)
{
    struct agent *agent = data;
    channels_redirect(agent->channels, message->identity.name, message->identity.epoch,
                      message->identity.incarnation, socket, peer);
}

static void on_watchdog(const struct warden_watchdog *message, void *data)
{
    struct agent *agent = data;
    agent->watchdog = *message;
}

static void on_freeze(const struct warden_freeze *message, void *data)
{
    const struct agent *agent = data;
    freezes_on_response(agent->freezes, message);
}

static void on_lost(void *data)
{
    struct agent *agent = data;
    g_warning("the warden has exited");
    agent->warden.is_lost = true;
    uv_stop(&agent->loop);
}

const struct warden_link_hooks agent_warden_hooks = {
    .hello = on_hello,
    .controllers = on_controllers,
    .child = on_child,
    .ready = on_ready,
    .started = on_started,
    .not_started = on_not_started,
    .exited = on_exited,
    .empty = on_empty,
    .fenced = on_fenced,
    .unkillable = on_unkillable,
    .output_lost = on_output_lost,
    .notify = on_notify,
    .connected = on_connected,
    .watchdog = on_watchdog,
    .freeze = on_freeze,
    .lost = on_lost,
};
