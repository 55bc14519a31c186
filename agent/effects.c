/* effects.c — the shell around supervisor.c: feeds it events and carries out its effects.
 * Whatever may block (a name service, a file server) runs in another thread. */
#include "agent/agent_internal.h"
#include "agent/decide/assignment_events.h"
#include "agent/decide/user_report.h"
#include "agent/start/owner_change.h"
#include "agent/start/runner_order.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/log/trace.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include <inttypes.h>

#define STARTING_REPORT_MS 20
#define BURST_REPORT_MS 50
#define BATCH_STARTS 32 /* of a burst: they share one wait for the disk thread */
#define BATCH_POLL_MS 5 /* in case the busy warden sends no message */
#define SAVE_AGAIN_MS 1000
#define FAILED_STARTS_MS 50 /* time limit for handling failed starts in one iteration */

struct failed_start {
    char *name;
    uint64_t epoch;
    uint32_t incarnation;
    struct start_failure failure;
};

static void finish_turn(struct agent *agent);

static void failed_start_free(void *data)
{
    struct failed_start *failed = data;
    g_free(failed->name);
    g_free(failed);
}

static struct warden_identity identity_of(const struct supervisor_effect *effect)
{
    struct warden_identity identity = {.epoch = effect->epoch, .incarnation = effect->incarnation};
    g_strlcpy(identity.name, effect->name, sizeof identity.name);
    return identity;
}

/* ---------------------------------------------------------------- effects */

static bool agent_save_record(struct agent *agent, const char *name, GError **error)
{
    size_t size = 0;
    g_autofree uint8_t *bytes = supervisor_pack_record(agent->supervisor, name, &size);
    return bytes == NULL || store_save(agent->store, name, bytes, size, error);
}

/* The start failed before it reached the warden. finish_turn notifies the supervisor. */
static void agent_fail_start(struct agent *agent, const struct supervisor_effect *effect,
                             const struct start_failure *failure)
{
    g_warning("not started name=%s reason=%s", effect->name, failure->reason);
    struct failed_start *failed = g_new(struct failed_start, 1);
    *failed =
        (struct failed_start){g_strdup(effect->name), effect->epoch, effect->incarnation, *failure};
    g_ptr_array_add(agent->failed_starts, failed);
    g_hash_table_add(agent->not_started, failed->name);
}

/* ---------------------------------------------------------------- starting */

/* A start that is queued, or is waiting for an earlier clean-up, its artifacts or its user lookup.
 */
struct awaited_start {
    struct agent *agent;
    bool awaits_cleanup;
    struct artifact_wait *fetch;
    struct account_lookup *lookup;
    struct owner_change *owner_change;
    GList queued; /* its link in agent->queued_starts, if `data` is set */
    struct supervisor_effect effect;
    char *name;
};

static void awaited_start_free(void *data)
{
    struct awaited_start *awaited = data;
    if (awaited->queued.data != NULL)
        g_queue_unlink(&awaited->agent->queued_starts, &awaited->queued);
    g_free(awaited->name);
    g_free(awaited);
}

/* The three steps of a start return false and set `failure`. This first step completes the record.
 */
static bool prepare_start(struct agent *agent, const struct supervisor_effect *effect,
                          const struct account *account, struct start_failure *failure)
{
    supervisor_set_user(agent->supervisor, effect->name, account->name);
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, effect->name);
    const Brood__ChildStatus *status = supervisor_status(agent->supervisor, effect->name);
    if (status->runner != NULL && start_failure_of_node(assignment->spec, agent->weak, failure))
        return false;
    size_t port_count = 0;
    Brood__PortEntry **ports =
        launch_choose_ports(agent->launch, assignment->spec, status, &port_count, failure);
    if (ports == NULL) return false;
    supervisor_set_ports(agent->supervisor, effect->name, ports, port_count);
    launch_free_ports(ports, port_count);
    return true;
}

static bool record_start(struct agent *agent, const struct supervisor_effect *effect,
                         struct start_failure *failure)
{
    g_autoptr(GError) error = NULL;
    /* Save first: saving has a timeout, but creating the child's directory on the same disk has
     * none. */
    if (!agent_save_record(agent, effect->name, &error)) {
        *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
                                    "cannot save the child's record: %s", error->message);
        return false;
    }
    return true;
}

static bool send_order(struct agent *agent, struct launch_order *order,
                       const Brood__ChildSpec *spec, struct start_failure *failure)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *cleanup_file = NULL;
    if (!cleanups_record(agent->cleanups, order, spec, &cleanup_file, &error)) {
        *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
                                    "cannot record the clean-up to run after the child exits: %s",
                                    error->message);
        return false;
    }
    const Brood__ChildStatus *status = supervisor_status(agent->supervisor, spec->name);
    if (status->runner != NULL)
        runner_order_of_child(order, spec, status, agent->weak, cleanup_file);
    if (warden_link_start(agent->link, order, &error)) return true;
    cleanups_cancel(agent->cleanups, &order->message.identity);
    *failure =
        start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, false, "%s", error->message);
    failure->postponed = error_is(error, ERROR_DISCONNECTED); /* until there is a new warden */
    return false;
}

static bool grant_api_access(struct agent *agent, const Brood__Assignment *assignment,
                             const struct warden_start *start, struct start_failure *failure)
{
    g_autoptr(GError) error = NULL;
    uid_t user = start->set_user ? start->uid : geteuid();
    if (api_files_grant(agent->api_files, assignment, user, &error)) return true;
    *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
                                "cannot write the files for 'api': %s", error->message);
    return false;
}

static bool send_start(struct agent *agent, const struct supervisor_effect *effect,
                       const struct account *account, struct start_failure *failure)
{
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, effect->name);
    const Brood__ChildStatus *status = supervisor_status(agent->supervisor, effect->name);
    struct launch_order order;
    Brood__Assignment current = *assignment;
    current.has_state = states_has_state(agent->states, assignment);
    if (!launch_prepare(agent->launch, &current, status, account, &order, failure)) return false;
    bool started = grant_api_access(agent, assignment, &order.message, failure);
    if (started) started = send_order(agent, &order, assignment->spec, failure);
    launch_order_clear(&order);
    return started;
}

/* `recorded`: the record was saved with its batch. */
static void start_as(struct agent *agent, const struct supervisor_effect *effect,
                     const struct account *account, bool recorded)
{
    struct start_failure failure = {.retry = false};
    if (!recorded)
        recorded = prepare_start(agent, effect, account, &failure) &&
                   record_start(agent, effect, &failure);
    if (recorded && send_start(agent, effect, account, &failure)) {
        g_message("start name=%s epoch=%" PRIu64 " incarnation=%u", effect->name, effect->epoch,
                  effect->incarnation);
    } else {
        agent_fail_start(agent, effect, &failure);
    }
}

/* Without an `account`, the start fails. */
static void end_awaited(struct awaited_start *awaited, const struct account *account,
                        const struct start_failure *failure)
{
    struct agent *agent = awaited->agent;
    g_hash_table_steal(agent->awaited, awaited->name);
    if (agent->warden_lost) {
        /* the next agent starts it */
    } else if (account != NULL) {
        start_as(agent, &awaited->effect, account, false);
    } else {
        agent_fail_start(agent, &awaited->effect, failure);
    }
    awaited_start_free(awaited);
    if (!agent->warden_lost) finish_turn(agent);
}

static void on_owner_changed(const struct account *account, void *awaited)
{
    end_awaited(awaited, account, &(struct start_failure){0});
}

/* Returns false if the child's data directory needs no change. */
static bool begin_owner_change(struct awaited_start *awaited, const struct account *account)
{
    struct agent *agent = awaited->agent;
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, awaited->name);
    if (!launch_needs_owner_change(agent->launch, assignment, account)) return false;
    g_message("changing the owner of the data directory name=%s uid=%u", awaited->name,
              account->uid);
    awaited->owner_change = owner_change_begin(
        agent->owner_changes, agent->launch, assignment->spec, account, on_owner_changed, awaited);
    return true;
}

static void on_account(const struct account *account, const struct start_failure *failure,
                       void *data)
{
    struct awaited_start *awaited = data;
    awaited->lookup = NULL;
    if (account != NULL && !awaited->agent->warden_lost) {
        if (begin_owner_change(awaited, account)) return;
    }
    end_awaited(awaited, account, failure);
}

/* ---------------------------------------------------------------- the default user */

static void look_up_default(uv_work_t *work)
{
    struct agent *agent = work->data;
    launch_find_default(agent->launch, &agent->default_failure);
}

/* Leaves only those starts in the queue that can now proceed. */
static void on_default(uv_work_t *work, int status)
{
    struct agent *agent = work->data;
    (void)status;
    if (agent->warden_lost || agent->link == NULL) return; /* the agent is exiting */
    agent->looks_up_default = false;
    const struct account *account = launch_known_default(agent->launch);
    for (GList *link = agent->queued_starts.head; link != NULL;) {
        struct awaited_start *awaited = link->data;
        link = link->next;
        if (account == NULL) {
            agent_fail_start(agent, &awaited->effect, &agent->default_failure);
            g_hash_table_remove(agent->awaited, awaited->name);
        } else if (begin_owner_change(awaited, account)) {
            g_queue_unlink(&agent->queued_starts, &awaited->queued);
            awaited->queued.data = NULL;
        }
    }
    finish_turn(agent);
}

static void begin_default_lookup(struct agent *agent)
{
    if (agent->looks_up_default) return;
    agent->looks_up_default = true;
    agent->default_lookup.data = agent;
    uv_queue_work(&agent->loop, &agent->default_lookup, look_up_default, on_default);
}

/* ---------------------------------------------------------------- batches */

static void add_record(const struct agent *agent, const char *name, GPtrArray *records)
{
    size_t size = 0;
    uint8_t *bytes = supervisor_pack_record(agent->supervisor, name, &size);
    g_ptr_array_add(records, g_bytes_new_take(bytes, size));
}

/* Like store_save_many. Also writes unsaved records, except those of ended children, which have a
 * pending report (see agent_save_again). */
static size_t save_batch(struct agent *agent, GPtrArray *records)
{
    gpointer names[4 * BATCH_STARTS];
    size_t given = records->len, count = 0;
    GHashTableIter iterator;
    g_hash_table_iter_init(&iterator, agent->unsaved);
    while (count < G_N_ELEMENTS(names) && g_hash_table_iter_next(&iterator, &names[count], NULL)) {
        const Brood__ChildStatus *status = supervisor_status(agent->supervisor, names[count]);
        if (status != NULL && !status->ended) add_record(agent, names[count++], records);
    }
    size_t saved = store_save_many(agent->store, records, NULL);
    for (size_t i = given; i < saved; i++)
        g_hash_table_remove(agent->unsaved, names[i - given]);
    return saved;
}

/* Starts a batch from the head of the queue. If a step fails, start_as repeats it and reports the
 * error. */
static void start_batch(struct agent *agent)
{
    g_autoptr(GPtrArray) records = g_ptr_array_new_with_free_func((GDestroyNotify)g_bytes_unref);
    const struct account *account = launch_known_default(agent->launch);
    bool prepared[BATCH_STARTS];
    size_t count = 0;
    for (GList *link = agent->queued_starts.head; link != NULL && count < BATCH_STARTS;
         link = link->next) {
        const struct awaited_start *awaited = link->data;
        struct start_failure failure;
        prepared[count] = prepare_start(agent, &awaited->effect, account, &failure);
        if (prepared[count++]) add_record(agent, awaited->name, records);
    }
    size_t saved = save_batch(agent, records), used = 0;
    for (size_t i = 0; i < count; i++) {
        const struct awaited_start *awaited = g_queue_peek_head(&agent->queued_starts);
        bool recorded = prepared[i] && saved > 0;
        if (recorded && used++ == saved) { /* the disk is slow: the rest stays queued */
            agent->next_batch_ms = clock_boot_ms() + BATCH_POLL_MS;
            return;
        }
        start_as(agent, &awaited->effect, account, recorded);
        g_hash_table_remove(agent->awaited, awaited->name);
    }
}

static bool has_batch(const struct agent *agent)
{
    return agent->queued_starts.length > 0 && !agent->looks_up_default && agent->link != NULL;
}

static bool has_backlog(const struct agent *agent)
{
    return has_batch(agent) || (agent->link != NULL && warden_link_is_behind(agent->link));
}

/* ---------------------------------------------------------------- starts */

/* A restart does not wait behind first starts. */
static bool is_of_burst(const struct agent *agent, const struct supervisor_effect *effect)
{
    return agent->in_burst || (effect->incarnation == 1 && has_backlog(agent));
}

static void start_as_default(struct agent *agent, struct awaited_start *awaited)
{
    const struct account *account = launch_known_default(agent->launch);
    if (account == NULL) begin_default_lookup(agent);
    else if (begin_owner_change(awaited, account)) return;
    if (account == NULL || is_of_burst(agent, &awaited->effect)) {
        awaited->queued.data = awaited;
        g_queue_push_tail_link(&agent->queued_starts, &awaited->queued);
        return;
    }
    start_as(agent, &awaited->effect, account, false);
    g_hash_table_remove(agent->awaited, awaited->name);
}

/* Continues a start whose artifacts are installed. */
static void find_user(struct agent *agent, struct awaited_start *awaited)
{
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, awaited->name);
    if (spec_uses_default_user(assignment->spec)) start_as_default(agent, awaited);
    else
        awaited->lookup =
            account_lookup_begin(agent->accounts, assignment, launch_agent_directory(agent->launch),
                                 on_account, awaited);
}

static void on_artifacts(const GError *error, void *data)
{
    struct awaited_start *awaited = data;
    struct agent *agent = awaited->agent;
    awaited->fetch = NULL;
    if (agent->warden_lost) return; /* the next agent starts it */
    if (error == NULL) {
        find_user(agent, awaited);
    } else {
        struct start_failure failure = start_failure_of(
            BROOD__CHILD_STATUS__FAILURE__BAD_ARTIFACT, error_is(error, ERROR_AGAIN),
            "cannot fetch artifacts: %s", error->message);
        agent_fail_start(agent, &awaited->effect, &failure);
        g_hash_table_remove(agent->awaited, awaited->name);
    }
    finish_turn(agent);
}

static void find_artifacts(struct agent *agent, struct awaited_start *awaited)
{
    const Brood__ChildSpec *spec = supervisor_assignment(agent->supervisor, awaited->name)->spec;
    awaited->fetch = artifact_needs_await(agent->artifacts, spec, on_artifacts, awaited);
    if (awaited->fetch == NULL) find_user(agent, awaited);
}

static void carry_out_start(struct agent *agent, const struct supervisor_effect *effect)
{
    struct awaited_start *awaited = g_new0(struct awaited_start, 1);
    awaited->agent = agent;
    awaited->name = g_strdup(effect->name);
    awaited->effect = *effect;
    awaited->effect.name = awaited->name;
    g_hash_table_replace(agent->awaited, awaited->name, awaited);
    awaited->awaits_cleanup = cleanups_is_pending(agent->cleanups, effect->name) ||
                              child_files_are_busy(agent->files, effect->name);
    if (!awaited->awaits_cleanup) find_artifacts(agent, awaited);
}

bool agent_resume_start(struct agent *agent, const char *name)
{
    struct awaited_start *awaited = g_hash_table_lookup(agent->awaited, name);
    if (awaited == NULL || !awaited->awaits_cleanup || agent->warden_lost) return false;
    awaited->awaits_cleanup = false;
    find_artifacts(agent, awaited);
    finish_turn(agent);
    return true;
}

/* Cancels a start that still waits, and so is unknown to the warden. False if there is none. */
static bool cancel_start(struct agent *agent, const struct supervisor_effect *effect)
{
    struct awaited_start *awaited = g_hash_table_lookup(agent->awaited, effect->name);
    if (awaited == NULL) return false;
    struct start_failure failure = start_failure_of(
        BROOD__CHILD_STATUS__FAILURE__START_FAILED, true, "stopped while waiting for %s",
        awaited->fetch != NULL          ? "artifacts to be fetched"
        : awaited->owner_change != NULL ? "the owner of the data directory to be changed"
        : awaited->lookup != NULL || agent->looks_up_default ? "the user lookup"
                                                             : "its turn to start");
    if (awaited->fetch != NULL) artifact_wait_cancel(awaited->fetch);
    if (awaited->lookup != NULL) account_lookup_cancel(awaited->lookup);
    if (awaited->owner_change != NULL) owner_change_cancel(awaited->owner_change);
    agent_fail_start(agent, &awaited->effect, &failure);
    g_hash_table_remove(agent->awaited, effect->name);
    return true;
}

/* ---------------------------------------------------------------- carrying out */

static void postpone_leave_limit(struct agent *agent, uint64_t wait_ms)
{
    uint64_t end_ms = clock_boot_ms() + wait_ms + LEAVE_SLACK_MS;
    if (end_ms > agent->leave_limit.due_ms) deadline_set(&agent->leave_limit, end_ms);
}

/* An agent that is leaving waits for this stop, and for hooks.after_stop. */
static void await_stop(struct agent *agent, const struct supervisor_effect *effect)
{
    if (!agent->stops_all || agent->reporting_leave) return;
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, effect->name);
    int64_t limit_ms = effect->kill_after_ms;
    if (limit_ms < 0) limit_ms = agent->options->stop_within_ms;
    else if (limit_ms > 0 && assignment != NULL && spec_needs_runner(assignment->spec))
        limit_ms += runner_cleanup_ms(assignment->spec);
    postpone_leave_limit(agent, (uint64_t)limit_ms);
}

/* The supervisor times the delay. During a leave, neither the agent nor the warden may time out
 * before the delay ends. */
static void carry_out_delay(struct agent *agent, const struct supervisor_effect *effect)
{
    g_autoptr(GError) error = NULL;
    g_message("stop delayed name=%s epoch=%" PRIu64 " ms=%u", effect->name, effect->epoch,
              effect->delay_ms);
    if (!agent->stops_all) return;
    postpone_leave_limit(agent, effect->delay_ms);
    if (!warden_link_delay_leave(agent->link, effect->delay_ms, &error))
        g_warning("cannot delay the stop name=%s error=%s", effect->name, error->message);
}

static void carry_out_stop(struct agent *agent, const struct supervisor_effect *effect)
{
    g_autoptr(GError) error = NULL;
    struct warden_identity identity = identity_of(effect);
    g_message("stop name=%s epoch=%" PRIu64 " signal=%d within_ms=%" PRId64, effect->name,
              effect->epoch, effect->signal, effect->kill_after_ms);
    if (cancel_start(agent, effect)) return;
    if (!warden_link_stop(agent->link, &identity, effect->signal, effect->kill_after_ms, &error))
        g_warning("cannot stop the child name=%s error=%s", effect->name, error->message);
    await_stop(agent, effect);
}

static void carry_out_extend(struct agent *agent, const struct supervisor_effect *effect)
{
    g_autoptr(GError) error = NULL;
    struct warden_identity identity = identity_of(effect);
    g_message("stop timeout extended name=%s ms=%" PRId64, effect->name, effect->kill_after_ms);
    if (!warden_link_extend(agent->link, &identity, effect->kill_after_ms, &error))
        g_warning("cannot extend the stop timeout name=%s error=%s", effect->name, error->message);
    await_stop(agent, effect);
}

static void carry_out_signal(struct agent *agent, const struct supervisor_effect *effect)
{
    g_autoptr(GError) error = NULL;
    struct warden_identity identity = identity_of(effect);
    g_message("signal name=%s signal=%d", effect->name, effect->signal);
    if (!warden_link_signal(agent->link, &identity, effect->signal, &error))
        g_warning("cannot signal the child name=%s error=%s", effect->name, error->message);
}

static void carry_out_runner_request(struct agent *agent, const struct supervisor_effect *effect)
{
    g_autoptr(GError) error = NULL;
    struct warden_identity identity = identity_of(effect);
    if (!warden_link_runner_request(agent->link, &identity, effect->request, effect->value, &error))
        g_warning("cannot send a request to the runner name=%s error=%s", effect->name,
                  error->message);
}

static void note_unsaved(struct agent *agent, const char *name, const char *why, bool is_stale)
{
    agent->records_stale |= is_stale;
    if (is_stale) renewer_set_records_stale(session_renewer(agent->session), true);
    if (!g_hash_table_contains(agent->unsaved, name)) {
        g_warning("cannot update the child's record name=%s error=%s", name, why);
        g_hash_table_add(agent->unsaved, g_strdup(name));
    }
    deadline_set(&agent->save_again, clock_boot_ms() + SAVE_AGAIN_MS);
}

/* Saves the record, or schedules a retry. Returns true if the record on disk is now accurate
 * enough. With a stale record the next agent would restart an ended child, and without a record it
 * would reuse an incarnation. So if saving fails, the end is marked in the old record. */
static bool save_or_note(struct agent *agent, const char *name)
{
    g_autoptr(GError) unsaved = NULL;
    g_autoptr(GError) unnoted = NULL;
    if (agent_save_record(agent, name, &unsaved)) {
        g_hash_table_remove(agent->unsaved, name);
        return true;
    }
    const Brood__ChildStatus *status = supervisor_status(agent->supervisor, name);
    bool noted = status != NULL && status->ended && store_note_end(agent->store, status, &unnoted);
    /* A child may never exhaust its restart limit, and so never reach the end of its epoch. */
    bool cannot_restart =
        status != NULL && !status->has_pid && !noted && !error_is(unsaved, ERROR_NO_SPACE);
    note_unsaved(agent, name, unnoted != NULL ? unnoted->message : unsaved->message,
                 unnoted != NULL || cannot_restart);
    return noted;
}

static void carry_out_save(struct agent *agent, const char *name, enum supervisor_event_kind cause)
{
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, name);
    if (assignment != NULL) logs_set_limits(agent->logs, name, assignment->spec->logs);
    artifact_needs_update(agent->artifacts, name);
    /* The warden would tell the next agent about the exec, so this save can wait for the next
     * batch. */
    if (cause == EVENT_STARTED && has_batch(agent)) {
        g_hash_table_add(agent->unsaved, g_strdup(name));
        deadline_set(&agent->save_again,
                     MIN(agent->save_again.due_ms, clock_boot_ms() + SAVE_AGAIN_MS));
    } else {
        save_or_note(agent, name);
    }
}

/* Report the end of an epoch only after it is on disk. The leader may place the child elsewhere
 * immediately, and with the old record the next agent would start it here too. */
static bool may_report(struct agent *agent, const Brood__ChildStatus *status)
{
    return !status->ended || !g_hash_table_contains(agent->unsaved, status->name) ||
           save_or_note(agent, status->name);
}

static void forget_record(struct agent *agent, const char *name)
{
    g_autoptr(GError) error = NULL;
    if (store_forget(agent->store, name, &error)) g_hash_table_remove(agent->unsaved, name);
    else note_unsaved(agent, name, error->message, true);
}

static void carry_out_forget(struct agent *agent, const char *name, uint64_t epoch)
{
    states_forget(agent->states, name, epoch);
    launch_release(agent->launch, name);
    g_hash_table_remove(agent->worker_uses, name);
    api_files_forget(agent->api_files, name);
    data_watch_forget(agent->data_watch, name);
    child_files_sweep_soon(agent->files);
    artifact_needs_update(agent->artifacts, name);
    forget_record(agent, name);
}

/* A start that has not reached the warden may still release its incarnation. Reporting that number
 * now would make later reports look stale. */
static void put_report(struct agent *agent, const Brood__ChildStatus *status)
{
    Brood__ChildStatus reported = *status;
    if (g_hash_table_contains(agent->not_started, status->name) ||
        g_hash_table_contains(agent->awaited, status->name))
        reported.incarnation -= 1;
    reported.pid = reports_shown_pid(status);
    const struct awaited_start *awaited = g_hash_table_lookup(agent->awaited, status->name);
    if (awaited != NULL && awaited->fetch != NULL) reported.reason = (char *)"fetching artifacts";
    if (awaited != NULL && awaited->awaits_cleanup)
        reported.reason = (char *)"waiting for the clean-up of an earlier start";
    artifact_needs_show(agent->artifacts, &reported);
    reported.has_keeps_files = reported.keeps_files =
        data_watch_has_files(agent->data_watch, status);
    reported.replaced_file = (char *)process_watch_replaced_file(agent->process_watch, status);
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, status->name);
    if (assignment != NULL && assignment->key != NULL) agent_watch_idle(agent);
    g_autoptr(GPtrArray) texts = g_ptr_array_new_with_free_func(g_free);
    if (assignment != NULL)
        user_report_fill(&reported, assignment->spec, launch_default_user(agent->launch),
                         agent->options->default_user != NULL, texts);
    reports_put(agent->reports, &reported);
}

/* Like put_report, but a child whose end cannot be reported yet is shown as `stopping`. */
static void put_recorded_report(struct agent *agent, const Brood__ChildStatus *status)
{
    Brood__ChildStatus reported = *status;
    if (!may_report(agent, status)) {
        reported.state = BROOD__CHILD_STATE__STOPPING;
        reported.reason =
            (char *)"exited, but the node cannot record the exit: check the node's disk";
        reported.ended = reported.limit_reached = reported.has_failure = FALSE;
        reported.last_exit = NULL; /* it is counted with the end */
    }
    put_report(agent, &reported);
}

/* Each report causes a write on every server. A report therefore waits briefly for the result of
 * this start, or for the other starts of a burst. The last starts of a burst see no backlog and do
 * not wait. */
static uint64_t report_wait_ms(const struct agent *agent, const Brood__ChildStatus *status)
{
    bool starting = status->state == BROOD__CHILD_STATE__STARTING;
    if (!starting && status->state != BROOD__CHILD_STATE__RUNNING) return 0;
    if (has_backlog(agent)) return BURST_REPORT_MS;
    return starting && !status->has_pid ? STARTING_REPORT_MS : 0;
}

/* The servers count a child as starting from its assignment on. */
static bool is_redundant(const struct agent *agent, const Brood__ChildStatus *status)
{
    const struct awaited_start *awaited = g_hash_table_lookup(agent->awaited, status->name);
    return agent->in_burst && status->incarnation == 1 && awaited != NULL &&
           awaited->queued.data != NULL;
}

void agent_report(struct agent *agent, const char *name)
{
    const Brood__ChildStatus *status = supervisor_status(agent->supervisor, name);
    if (status == NULL || is_redundant(agent, status)) return;
    const char *state = json_enum_name(&brood__child_state__descriptor, (int)status->state);
    trace_note(TRACE_CHILD, "%s %s epoch=%" PRIu64 " incarnation=%u pid=%d", name, state,
               status->epoch, status->incarnation, reports_shown_pid(status));
    g_message("child name=%s epoch=%" PRIu64 " state=%s incarnation=%u pid=%d reason=%s", name,
              status->epoch, state, status->incarnation, reports_shown_pid(status),
              status->reason != NULL ? status->reason : "");
    put_recorded_report(agent, status);
    session_report(agent->session, report_wait_ms(agent, status));
}

void agent_report_idle(struct agent *agent, const Brood__ChildStatus *status)
{
    Brood__ChildStatus idle = *status;
    idle.has_idle = idle.idle = true;
    put_recorded_report(agent, &idle);
    session_report(agent->session, 0);
}

/* Reports that a disowned epoch is dead, or else that it cannot be killed. After a recovery from an
 * older copy, the leader waits for its death before it starts the child elsewhere. */
static void report_unwanted(struct agent *agent, const char *name, uint64_t epoch, bool dead)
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

static void carry_out(struct agent *agent, const struct supervisor_effect *effect,
                      enum supervisor_event_kind cause)
{
    exposure_review(agent->exposure, effect->name);
    switch (effect->kind) {
    case EFFECT_START: carry_out_start(agent, effect); break;
    case EFFECT_STOP: carry_out_stop(agent, effect); break;
    case EFFECT_DELAY: carry_out_delay(agent, effect); break;
    case EFFECT_EXTEND: carry_out_extend(agent, effect); break;
    case EFFECT_SIGNAL: carry_out_signal(agent, effect); break;
    case EFFECT_RUNNER_REQUEST: carry_out_runner_request(agent, effect); break;
    case EFFECT_HANDOFF_REQUEST: handoffs_request_state(agent->handoffs, effect); break;
    case EFFECT_CONFLICT_REQUEST: handoffs_resolve_conflict(agent->handoffs, effect); break;
    case EFFECT_CONFLICT_DELIVER: handoffs_deliver_conflict(agent->handoffs, effect); break;
    case EFFECT_SAVE: carry_out_save(agent, effect->name, cause); break;
    case EFFECT_FORGET: carry_out_forget(agent, effect->name, effect->epoch); break;
    case EFFECT_REPORT: agent_report(agent, effect->name); break;
    case EFFECT_REPORT_DEAD: report_unwanted(agent, effect->name, effect->epoch, true); break;
    case EFFECT_REPORT_STUCK: report_unwanted(agent, effect->name, effect->epoch, false); break;
    case EFFECT_CHECK: child_checks_update(agent->checks, effect->name); break;
    }
}

static size_t count_first_starts(const GArray *effects)
{
    size_t count = 0;
    EACH_ELEMENT (const struct supervisor_effect, effect, effects) {
        if (effect->kind == EFFECT_START && effect->incarnation == 1) count++;
    }
    return count;
}

static void feed_one(struct agent *agent, const struct supervisor_event *event)
{
    g_autoptr(GError) error = NULL;
    g_array_set_size(agent->effects.items, 0);
    if (!supervisor_step(agent->supervisor, clock_boot_ms(), session_date_ms(agent->session), event,
                         &agent->effects, &error))
        g_message("event ignored: %s", error->message);
    if (event->name != NULL) exposure_review(agent->exposure, event->name);
    /* One event can cause a burst too: a lease releases all starts that have waited for it. */
    bool was_in_burst = agent->in_burst;
    if (count_first_starts(agent->effects.items) > BATCH_STARTS) agent->in_burst = true;
    for (guint i = 0; i < agent->effects.items->len; i++)
        carry_out(agent, &g_array_index(agent->effects.items, struct supervisor_effect, i),
                  event->kind);
    agent->in_burst = was_in_burst;
}

/* A failed start may be retried and fail again at once, so limit the time that this takes. */
static void feed_failed_starts(struct agent *agent)
{
    uint64_t until_ms = clock_boot_ms() + FAILED_STARTS_MS;
    while (agent->failed_starts->len > 0 && clock_boot_ms() < until_ms) {
        struct failed_start *failed = g_ptr_array_steal_index(agent->failed_starts, 0);
        g_hash_table_remove(agent->not_started, failed->name);
        struct supervisor_event event = {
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

void agent_feed(struct agent *agent, const struct supervisor_event *event)
{
    if (agent->warden_lost) return; /* left to the next agent */
    feed_one(agent, event);
    finish_turn(agent);
}

static void finish_turn(struct agent *agent)
{
    /* Send starts only as fast as the warden reads them, so that no stop or restart waits behind a
     * burst. */
    bool filling = agent->in_burst && agent->queued_starts.length < BATCH_STARTS;
    if (has_batch(agent) && !filling && clock_boot_ms() >= agent->next_batch_ms &&
        !warden_link_is_behind(agent->link))
        start_batch(agent);
    feed_failed_starts(agent);
    uint64_t due_ms = supervisor_deadline_ms(agent->supervisor);
    if (agent->failed_starts->len > 0) due_ms = MIN(due_ms, clock_boot_ms() + FAILED_STARTS_MS);
    if (has_batch(agent)) due_ms = MIN(due_ms, clock_boot_ms() + BATCH_POLL_MS);
    deadline_set(&agent->timer, due_ms);
}

/* ---------------------------------------------------------------- all children */

void agent_save_again(void *data)
{
    struct agent *agent = data;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_HASH_KEY (const char, name, agent->unsaved)
        g_ptr_array_add(names, g_strdup(name));
    agent->records_stale = false;
    EACH_POINTER (const char, saved, names) {
        const Brood__ChildStatus *status = supervisor_status(agent->supervisor, saved);
        if (status == NULL) forget_record(agent, saved);
        else if (save_or_note(agent, saved)) put_report(agent, status);
    }
    renewer_set_records_stale(session_renewer(agent->session), agent->records_stale);
    session_report(agent->session, 0);
}

static void report_all(struct agent *agent)
{
    EACH_LOCAL_CHILD (view, agent->supervisor)
        if (view->status != NULL) put_recorded_report(agent, view->status);
    session_report(agent->session, 0);
}

static void recall_one(const Brood__AgentRecord *record, void *data)
{
    struct agent *agent = data;
    if (!supervisor_recall(agent->supervisor, record, store_identity(agent->store)->same_boot))
        g_warning("invalid child record ignored name=%s", record->status->name);
    else artifact_needs_update(agent->artifacts, record->status->name);
}

bool agent_recall(struct agent *agent, GError **error)
{
    agent->failed_starts = g_ptr_array_new_with_free_func(failed_start_free);
    agent->not_started = g_hash_table_new(g_str_hash, g_str_equal);
    agent->awaited = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, awaited_start_free);
    agent->unsaved = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    agent->worker_uses = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    if (!store_each(agent->store, recall_one, agent, error)) return false;
    EACH_LOCAL_CHILD (view, agent->supervisor) {
        agent_note_use(agent, view->name); /* the previous agent may just have granted a lease */
        if (view->status != NULL) launch_recall_ports(agent->launch, view->status);
    }
    g_message("records loaded children=%zu same_boot=%d", supervisor_count(agent->supervisor),
              store_identity(agent->store)->same_boot);
    return true;
}

/* ---------------------------------------------------------------- the servers' responses */

static void feed_all(struct agent *agent, const struct assignment_events *batch)
{
    agent->in_burst = batch->events->len > BATCH_STARTS;
    for (guint i = 0; i < batch->events->len; i++)
        agent_feed(agent, &g_array_index(batch->events, struct supervisor_event, i));
    agent->in_burst = false;
    if (has_batch(agent) && !agent->warden_lost) finish_turn(agent);
}

void agent_on_registered(const Brood__AgentRegistered *response, void *data)
{
    struct agent *agent = data;
    struct assignment_events batch;
    assignment_events_open(&batch);
    assignment_events_from_registration(&batch, response);
    feed_all(agent, &batch);
    assignment_events_close(&batch);
    report_all(agent);
    EACH_REPEATED (const Brood__LiveChild, killed, response, kill) {
        if (killed->name != NULL &&
            !supervisor_is_alive(agent->supervisor, killed->name, killed->epoch))
            report_unwanted(agent, killed->name, killed->epoch, true); /* it has just exited */
    }
}

void agent_on_assignments(const Brood__Assignments *response, bool whole, void *data)
{
    struct agent *agent = data;
    struct assignment_events batch;
    assignment_events_open(&batch);
    states_load(agent->states, response);
    assignment_events_from_assignments(&batch, agent->supervisor, response, whole);
    feed_all(agent, &batch);
    assignment_events_close(&batch);
}
