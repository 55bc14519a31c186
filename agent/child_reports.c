/* child_reports.c — completes the manager's status of a child with what the rest of the agent
 * knows, and queues it for the servers. */
#include "agent/agent_internal.h"
#include "agent/users/decide/user_report.h"
#include "lib/base/clock.h"
#include "lib/base/log/trace.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/isolation.h"
#include <inttypes.h>

#define STARTING_REPORT_MS 20
#define BURST_REPORT_MS 50
#define WAKING_REPORT_MS 250
#define SLEEP_REPORT_MS 250
#define SAVING_REPORT_MS 250

/* Report the end of an epoch only after it is on disk. The leader may place the child elsewhere
 * immediately, and with the old record the next agent would start it here too. */
static bool may_report(struct agent *agent, const Brood__ChildStatus *status)
{
    return !status->ended || child_records_flush(agent->records, status->name);
}

/* A limit is also the likely cause of a crash. New strings are added to `texts`. */
static void add_exceeded_limit(const struct agent *agent, Brood__ChildStatus *report,
                               GPtrArray *texts)
{
    const struct exceeded_limits *limits = agent->exceeded_limits;
    report->exceeded_limit = (char *)exceeded_limits_find(limits, report->name, EXCESS_SHARE);
    const char *cause = exceeded_limits_find(limits, report->name, EXCESS_LIMIT);
    if (cause == NULL || report->reason == NULL ||
        report->failure != BROOD__CHILD_STATUS__FAILURE__CRASH)
        return;
    report->reason = g_strdup_printf("%s; it has %s", report->reason, cause);
    g_ptr_array_add(texts, report->reason);
}

/* The servers show and publish each port as one of the node's. `room` is for the report's list. */
static void omit_private_port(Brood__ChildStatus *report, const Brood__ChildSpec *spec,
                              Brood__PortEntry *room[static LIMIT_PORTS])
{
    size_t count = 0;
    EACH_REPEATED (Brood__PortEntry, port, report, ports)
        if (!spec_port_is_private(spec, port->key) && count < LIMIT_PORTS) room[count++] = port;
    report->ports = room;
    report->n_ports = count;
}

/* A start that has not reached the warden may still release its incarnation. Reporting that number
 * now would make later reports look stale. */
static void put_report(struct agent *agent, const Brood__ChildStatus *status)
{
    Brood__ChildStatus reported = *status;
    if (starts_is_unsent(agent->starts, status->name)) reported.incarnation -= 1;
    reported.pid = reports_shown_pid(status);
    enum start_state start = starts_state(agent->starts, status->name);
    if (start == START_AWAITS_ARTIFACTS) reported.reason = (char *)"fetching artifacts";
    if (start == START_AWAITS_CLEANUP)
        reported.reason = (char *)"waiting for the clean-up of an earlier start";
    g_autofree char *queued = NULL;
    if (start == START_AWAITS_ADMISSION) {
        /* A program that keeps failing must not look like a busy node. */
        queued = status->last_failure != NULL
                     ? g_strdup_printf("waiting for its turn to restart (%s)", status->last_failure)
                     : g_strdup("waiting for its turn: the node is busy with other starts");
        reported.reason = queued;
        MESSAGE_SET(&reported, awaits_admission, true);
    }
    artifact_refs_show(agent->artifacts, &reported);
    Brood__SaveStatus saves;
    if (!saves_show(agent->saves, &reported, &saves)) {
        data_watch_review(agent->data_watch, status);
        reported.has_keeps_files = reported.keeps_files =
            data_watch_has_files(agent->data_watch, status);
    }
    if (saves.complete) states_on_final_save(agent->states, status->name, status->epoch);
    reported.replaced_file = (char *)process_watch_replaced_file(agent->process_watch, status);
    const Brood__Assignment *assignment = manager_assignment(agent->manager, status->name);
    if (exposure_holds_request(agent->exposure, status->name))
        MESSAGE_SET(&reported, is_awaited, true);
    g_autoptr(GPtrArray) texts = g_ptr_array_new_with_free_func(g_free);
    if (assignment != NULL)
        user_report_fill(&reported, assignment->spec, launch_own_user(agent->launch),
                         launch_has_dynamic_user(agent->launch, assignment->spec), texts);
    Brood__PortEntry *ports[LIMIT_PORTS];
    if (assignment != NULL) omit_private_port(&reported, assignment->spec, ports);
    add_exceeded_limit(agent, &reported, texts);
    reports_put(agent->reports, &reported);
    states_review(agent->states, status->name);
}

/* Like put_report, but a child whose end cannot be reported yet is shown as `stopping`. Returns
 * whether the end waits for the final save. */
static bool put_recorded_report(struct agent *agent, const Brood__ChildStatus *status)
{
    Brood__ChildStatus reported = *status;
    bool is_saving = saves_hold_end(agent->saves, status);
    const char *obstacle = NULL;
    if (is_saving) obstacle = "exited; saving its files";
    else if (!may_report(agent, status))
        obstacle = "exited, but the node cannot record the exit: check the node's disk";
    else if (status->ended && states_hold_end(agent->states, status))
        obstacle = "exited; storing the messages that it has sent";
    if (obstacle != NULL) {
        reported.state = BROOD__CHILD_STATE__STOPPING;
        reported.reason = (char *)obstacle;
        reported.ended = reported.limit_reached = reported.has_failure = FALSE;
        reported.last_exit = NULL; /* it is counted with the end */
    }
    put_report(agent, &reported);
    return is_saving;
}

/* Visitors learn of a worker from its offer, so a series of wake-ups can share reports. Their
 * commits would otherwise delay those of the next wake-ups. */
static uint64_t pace_exposed_report(struct agent *agent)
{
    uint64_t now_ms = clock_boot_ms();
    if (agent->exposed_report_ms <= now_ms)
        agent->exposed_report_ms = MAX(now_ms, agent->exposed_report_ms + BURST_REPORT_MS);
    return agent->exposed_report_ms - now_ms;
}

/* Each report causes a write on every server. A report therefore waits briefly for the result of
 * this start, or for the other starts of a burst. The last starts of a burst see no backlog and do
 * not wait. A worker that is soon ready is reported only then, and one that falls asleep only at
 * its end. */
static uint64_t choose_report_wait_ms(struct agent *agent, const Brood__ChildStatus *status)
{
    if (status->state == BROOD__CHILD_STATE__STOPPING &&
        manager_falls_asleep(agent->manager, status->name))
        return SLEEP_REPORT_MS;
    bool starting = status->state == BROOD__CHILD_STATE__STARTING;
    if (!starting && status->state != BROOD__CHILD_STATE__RUNNING) return 0;
    if (exposure_holds_request(agent->exposure, status->name)) return 0;
    const Brood__Assignment *assignment = manager_assignment(agent->manager, status->name);
    bool wakes = assignment != NULL && assignment->key != NULL && status->incarnation == 1;
    if (wakes && starting) return WAKING_REPORT_MS;
    if (starts_have_backlog(agent->starts)) return BURST_REPORT_MS;
    if (wakes && assignment->spec->expose != NULL) return pace_exposed_report(agent);
    return starting && !status->has_pid ? STARTING_REPORT_MS : 0;
}

/* The servers count a child as starting from its assignment on. */
static bool is_redundant(const struct agent *agent, const Brood__ChildStatus *status)
{
    enum start_state start = starts_state(agent->starts, status->name);
    return starts_are_in_burst(agent->starts) && status->incarnation == 1 &&
           start_state_is_queued(start);
}

void agent_report(const char *name, void *data)
{
    struct agent *agent = data;
    const Brood__ChildStatus *status = manager_status(agent->manager, name);
    if (status == NULL || is_redundant(agent, status)) return;
    const char *state = json_enum_name(&brood__child_state__descriptor, (int)status->state);
    trace_record(TRACE_CHILD, "%s %s epoch=%" PRIu64 " incarnation=%u pid=%d", name, state,
                 status->epoch, status->incarnation, reports_shown_pid(status));
    g_message("child name=%s epoch=%" PRIu64 " state=%s incarnation=%u pid=%d reason=%s", name,
              status->epoch, state, status->incarnation, reports_shown_pid(status),
              status->reason != NULL ? status->reason : "");
    bool is_saving = put_recorded_report(agent, status);
    session_report(agent->session,
                   is_saving ? SAVING_REPORT_MS : choose_report_wait_ms(agent, status));
}

void agent_report_unwanted(struct agent *agent, const char *name, uint64_t epoch, bool dead)
{
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    status.name = (char *)name;
    status.has_epoch = status.has_state = status.has_ended = TRUE;
    status.epoch = epoch;
    status.state = dead ? BROOD__CHILD_STATE__STOPPED : BROOD__CHILD_STATE__STOPPING;
    status.ended = dead;
    status.has_unkillable = status.unkillable = !dead;
    reports_put(agent->reports, &status);
    session_report(agent->session, 0);
}

void agent_on_record_written(const Brood__ChildStatus *status, void *agent)
{
    put_recorded_report(agent, status);
}

void agent_report_all(struct agent *agent)
{
    EACH_LOCAL_CHILD (view, agent->manager)
        if (view->status != NULL) put_recorded_report(agent, view->status);
    session_report(agent->session, 0);
}
