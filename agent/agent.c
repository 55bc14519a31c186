/* agent.c — opens and closes the features, and gives each what it needs of the others. */
#include "agent/agent_internal.h"
#include "agent/launch/notify_path.h"
#include "agent/launch/runner_request.h"
#include "agent/leave/stop_signal.h"
#include "agent/sleep/cpu_meter.h"
#include "agent/status/decide/local_status.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/client/endpoints.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include <fcntl.h>
#include <sys/stat.h>

#define HTTP_DEFAULT "127.0.0.1:0"

/* ---------------------------------------------------------------- the session's hooks */

static void on_granted(const Brood__LeaseGrant *grant, void *data)
{
    const struct agent *agent = data;
    exposure_record_grant(agent->exposure, grant);
    g_auto(GStrv) urls = session_urls(agent->session, "");
    outbound_file_update(agent->outbound_file, grant->parameters, urls);
}

static void on_certificate_due(void *data)
{
    struct agent *agent = data;
    if (agent->certificate != NULL) certificate_renewal_begin(agent->certificate);
    else
        renewer_set_certificate_error(session_renewer(agent->session), "it runs without --tls-dir");
}

static void on_request_failed(const char *server, enum request_failure failure, void *data)
{
    struct agent *agent = data;
    if (agent->certificate != NULL) certificate_renewal_repair(agent->certificate, server, failure);
}

static void on_lease(const struct lease *lease, void *data)
{
    const struct agent *agent = data;
    home_cluster_write(agent->cluster);
    agent_feed(&(struct manager_event){.kind = EVENT_LEASE, .lease = *lease}, data);
}

static void on_wrong_cluster(void *data)
{
    const struct agent *agent = data;
    home_cluster_log_refusal(agent->cluster);
}

static void on_leave_progressed(enum session_progress progress, void *data)
{
    struct agent *agent = data;
    leave_on_session(&agent->leave, progress);
}

static bool warden_has_read(void *data)
{
    const struct agent *agent = data;
    return agent->warden.link != NULL && warden_link_is_read(agent->warden.link);
}

static void on_ended_known(const Brood__ChildStatus *status, void *data)
{
    struct manager_event event = {
        .kind = EVENT_ACKNOWLEDGED, .name = status->name, .epoch = status->epoch};
    agent_feed(&event, data);
}

/* ---------------------------------------------------------------- the loop's own events */

static void on_deadline(void *data)
{
    struct agent *agent = data;
    agent_feed(&(struct manager_event){.kind = EVENT_TIMER}, agent);
    leave_review(&agent->leave); /* the timer may have ended the last child */
}

static bool knows_child(const char *name, void *data)
{
    struct agent *agent = data;
    return manager_status(agent->manager, name) != NULL;
}

static bool has_ended(const char *name, uint64_t epoch, void *data)
{
    const struct agent *agent = data;
    const Brood__ChildStatus *status = manager_status(agent->manager, name);
    return status == NULL || status->epoch > epoch || status->ended;
}

static void measure(uv_work_t *work)
{
    struct agent *agent = work->data;
    struct resources measured = resources_measure(agent->options->data_dir);
    measured.memory = resources_measure_memory(agent->measurement.cgroup);
    agent->measurement.result = machine_resources(measured);
}

static void on_measured(uv_work_t *work, int status)
{
    struct agent *agent = work->data;
    if (status != 0 || agent->warden.link == NULL) return; /* the agent is exiting */
    renewer_set_resources(session_renewer(agent->session), &agent->measurement.result);
    eviction_review_memory(agent->eviction);
    saves_review_disk(agent->saves, &agent->measurement.result);
    /* An avoided node may never have another download that would make room. */
    Brood__Machine__Condition condition =
        machine_condition(&agent->measurement.result, MACHINE(NONE));
    if (condition == MACHINE(LOW_SPACE) || condition == MACHINE(LOW_INODES))
        artifact_refs_evict(agent->artifacts);
    deadline_set(&agent->measurement.next, clock_boot_ms() + RESOURCES_INTERVAL_MS);
}

static void begin_measurement(void *data)
{
    struct agent *agent = data;
    agent->measurement.work.data = agent;
    agent->measurement.cgroup = g_intern_string(agent->warden.cgroup);
    uv_queue_work(&agent->loop, &agent->measurement.work, measure, on_measured);
}

static void on_files_found(const char *name, void *data)
{
    struct agent *agent = data;
    if (data_watch_refresh_mark(agent->data_watch, name, false))
        child_records_write_or_retry(agent->records, name);
    agent_report(name, agent);
}

/* ---------------------------------------------------------------- the use of the children */

static void record_use(const char *name, void *data)
{
    struct agent *agent = data;
    idle_record_use(agent->idle, name);
    eviction_record_request(agent->eviction, name);
    if (exposure_holds_request(agent->exposure, name)) agent_report(name, agent);
}

static void record_visit(const char *name, uint64_t unused_ms, bool is_unattended, void *data)
{
    struct agent *agent = data;
    idle_record_visit(agent->idle, name, unused_ms);
    if (is_unattended) eviction_record_comeback(agent->eviction, name);
    else eviction_record_request(agent->eviction, name);
    if (exposure_holds_request(agent->exposure, name)) agent_report(name, agent);
}

static void hurry_proxies(const char *name, void *data)
{
    const struct agent *agent = data;
    exposure_hurry(agent->exposure, name);
}

static void await_proxy(const char *name, void *data)
{
    const struct agent *agent = data;
    idle_await_proxy(agent->idle, name);
}

static enum alarm_progress alarm_progress(const char *name, void *data)
{
    const struct agent *agent = data;
    return states_alarm_progress(agent->states, name);
}

/* Never called while effects are being carried out. */
static bool begin_sleep(const char *name, void *data)
{
    struct agent *agent = data;
    agent_feed(&(struct manager_event){.kind = EVENT_SLEEP, .name = name}, agent);
    return manager_falls_asleep(agent->manager, name);
}

static struct worker_use query_use(const char *name, void *data)
{
    struct agent *agent = data;
    struct proxied_use proxied = exposure_use(agent->exposure, name);
    struct worker_use use = {.channel_ms = channel_used_ms(agent->channels, name),
                             .is_connected = proxied.is_connected};
    use.is_in_use = channel_is_in_use(agent->channels, name) ||
                    states_has_changes(agent->states, name) ||
                    states_has_due_message(agent->states, name) || proxied.is_in_use ||
                    exec_sessions_use(agent->execs, name);
    idle_add_use(agent->idle, name, &use);
    return use;
}

static bool query_cpu_time(const Brood__ChildSpec *spec, const Brood__ChildStatus *status,
                           struct cpu_time *time, void *data)
{
    const struct agent *agent = data;
    const struct process_owner owner = {.cgroup = agent->warden.cgroup,
                                        .ends_with_lease = spec_ends_with_lease(spec),
                                        .name = status->name,
                                        .epoch = status->epoch,
                                        .incarnation = status->incarnation,
                                        .pid = status->pid};
    return cpu_meter_read(&owner, time);
}

static struct child_calls query_calls(const char *name, void *data)
{
    struct agent *agent = data;
    /* A gate also closes with time, and the proxies must be told of that. */
    exposure_review(agent->exposure, name);
    struct proxied_use proxied = exposure_use(agent->exposure, name);
    if (clock_boot_ms() < agent->proxies_return_ms &&
        manager_assignment(agent->manager, name)->workload != NULL)
        proxied.has_requests = proxied.holds_gate = true;
    bool has_calls = channel_has_calls(agent->channels, name);
    return (struct child_calls){
        .are_in_progress =
            proxied.has_requests || has_calls || channel_has_own_calls(agent->channels, name),
        .have_callers = has_calls,
        .hold_gate = proxied.holds_gate,
        .await_state = states_owes_state(agent->states, name),
        .store_state = states_come_with_replies(agent->states, name),
    };
}

/* ---------------------------------------------------------------- opening and closing */

/* The warden holds the lock on the data directory. If the warden has exited, the files may belong
 * to another agent. */
static bool check_warden(GError **error)
{
    if (!warden_is_gone(WARDEN_SOCKET_FD)) return true;
    return error_set(error, ERROR_DISCONNECTED, "the warden has exited");
}

static bool open_store(struct agent *agent, GError **error)
{
    if (!check_warden(error)) return false;
    agent->store = store_open(agent->options->data_dir, agent->options->secret_keys, error);
    if (agent->store == NULL) return false;
    if (store_identity(agent->store)->was_copied)
        g_warning(
            "the data directory was copied or restored, so the agent has a new identity id=%s",
            store_identity(agent->store)->id);
    agent->pid_file = agent->options->pid_file != NULL
                          ? g_strdup(agent->options->pid_file)
                          : g_build_filename(agent->options->data_dir, "agent.pid", NULL);
    if (!check_warden(error)) return false;
    g_autoptr(GError) failure = NULL;
    if (!store_claim(agent->store, agent->pid_file, &failure)) /* not worth stopping the children */
        g_warning("%s; continuing without a pid file", failure->message);
    return true;
}

static void on_servers(const char *servers, void *data)
{
    struct agent *agent = data;
    g_autoptr(GError) error = NULL;
    /* If this fails, the next agent has only the configured servers. */
    if (!store_write_servers(agent->store, agent->options->servers, servers, &error))
        g_warning("cannot write the server list error=%s", error->message);
}

char *agent_all_servers(const struct agent_options *options)
{
    g_autofree char *kept = store_read_servers(options->data_dir, options->servers);
    g_autofree char *given = g_strjoin(",", options->servers, options->moved_server, NULL);
    g_autofree char *all = kept != NULL ? g_strconcat(given, ",", kept, NULL) : NULL;
    struct endpoints *endpoints = endpoints_new(all);
    bool good = endpoints != NULL;
    endpoints_free(endpoints);
    return good ? g_strdup(all) : g_strdup(given);
}

static bool open_session(struct agent *agent, GError **error)
{
    g_autofree char *servers = agent_all_servers(agent->options);
    struct session_hooks hooks = {
        .data = agent,
        .describe = agent_describe,
        .registered = agent_on_registered,
        .lease = on_lease,
        .granted = on_granted,
        .assignments = agent_on_assignments,
        .ended_known = on_ended_known,
        .leave_progressed = on_leave_progressed,
        .servers = on_servers,
        .warden_has_read = warden_has_read,
        .wrong_cluster = on_wrong_cluster,
        .certificate_due = on_certificate_due,
        .failed = on_request_failed,
    };
    agent->session = session_open(&agent->loop, servers, agent->options->tls, agent->options->name,
                                  WARDEN_LEASE_FD, agent->reports, &hooks, error);
    if (agent->session == NULL) return false;
    agent->cluster = home_cluster_new(&agent->loop, agent->session, agent->options->data_dir,
                                      store_identity(agent->store));
    if (agent->options->tls_dir != NULL)
        agent->certificate = certificate_renewal_open(&agent->loop, agent->session,
                                                      agent->options->tls, agent->options->tls_dir);
    return true;
}

static struct manager_watched watched_child(const char *name, void *data)
{
    struct agent *agent = data;
    return manager_watched(agent->manager, name);
}

static bool has_lost_state(const char *name, void *data)
{
    const struct agent *agent = data;
    return states_has_diverged(agent->states, name);
}

static void await_output(const char *name, uint64_t epoch, uint32_t incarnation, saves_done *done,
                         void *done_data, void *data)
{
    struct agent *agent = data;
    const Brood__Assignment *assignment = manager_assignment(agent->manager, name);
    struct channel_origin process = {.epoch = epoch, .incarnation = incarnation};
    g_strlcpy(process.name, name, sizeof process.name);
    if (assignment != NULL && assignment->spec->channel)
        states_await_output(agent->states, &process, done, done_data);
    else saves_commit_now(agent->saves, name, epoch, done, done_data);
}

/* In an open cluster, anyone who reaches the node controls it anyway. With `may_run_twice`, a
 * process outside the child's cgroup may listen, as for a container. */
static bool leaves_port_open(const Brood__ChildSpec *spec, void *data)
{
    const struct agent *agent = data;
    if (agent->options->tls == NULL || spec->expose->publish) return false;
    return spec->may_run_twice || !port_filter_is_active(agent->port_filter);
}

static void report_again(const char *name, void *data)
{
    struct agent *agent = data;
    if (!agent->warden.is_lost) agent_report(name, agent);
}

static bool await_start(const char *name, uint32_t *position, void *data)
{
    const struct agent *agent = data;
    return start_admission_await(agent->admission, name, position);
}

static void open_exposure(struct agent *agent)
{
    struct exposure_options options = {.loop = &agent->loop,
                                       .manager = agent->manager,
                                       .warden = &agent->warden,
                                       .requires_tickets = agent->options->tls != NULL,
                                       .data = agent,
                                       .used = record_visit,
                                       .may_have_streams = await_proxy,
                                       .await_start = await_start,
                                       .leaves_port_open = leaves_port_open,
                                       .has_lost_state = has_lost_state,
                                       .await_output = await_output};
    agent->exposure = exposure_open(&options);
    agent->port_filter = port_filter_new();
}

static void open_launch(struct agent *agent)
{
    const struct agent_options *options = agent->options;
    notify_path_remove_stale();
    agent->launch = launch_new(options->name, options->data_dir, options->runtime_dir,
                               options->ports, options->tls != NULL);
    launch_provide_libraries(agent->launch);
    if (options->warden_argv != NULL) runner_request_locate(options->warden_argv[0]);
    struct cleanups_hooks hooks = {.data = agent, .begun = agent_feed, .ended = agent_on_cleaned};
    agent->cleanups = cleanups_open(&agent->loop, agent->store, agent->logs, &hooks);
}

static void record_exceeded_limit(const char *name, const char *text, void *data)
{
    const struct agent *agent = data;
    exceeded_limits_record(agent->exceeded_limits, name, EXCESS_LIMIT, text);
}

static void record_large_share(const char *name, const char *text, void *data)
{
    const struct agent *agent = data;
    exceeded_limits_record(agent->exceeded_limits, name, EXCESS_SHARE, text);
}

static bool open_messages(struct agent *agent, GError **error)
{
    uv_loop_t *loop = &agent->loop;
    struct states_hooks hooks = {.data = agent,
                                 .feed = agent_feed,
                                 .report_child = report_again,
                                 .exceeded_limit = record_large_share};
    agent->channels = channels_open(loop);
    agent->states =
        states_open(loop, agent->channels, agent->manager, agent->session, agent->saves, &hooks);
    agent->handoffs =
        handoffs_open(loop, agent->channels, agent->states, agent->manager, agent_feed, agent);
    agent->outbound = outbound_open(loop, agent->options->name, agent->options->tls, agent->session,
                                    agent->channels, agent->states, error);
    return agent->outbound != NULL;
}

static void make_room_for_check(const char *name, void *data)
{
    const struct agent *agent = data;
    exposure_make_room(agent->exposure, name);
}

static void open_checks(struct agent *agent)
{
    struct child_checks_hooks hooks = {.data = agent,
                                       .watched = watched_child,
                                       .feed = agent_feed,
                                       .leaves_port_open = leaves_port_open,
                                       .probing = make_room_for_check,
                                       .exceeded_limit = record_exceeded_limit};
    agent->checks = child_checks_open(&agent->loop, &agent->warden, agent->launch, &hooks);
}

static void open_artifacts(struct agent *agent)
{
    const struct agent_options *options = agent->options;
    struct artifact_refs_options artifacts = {
        .loop = &agent->loop,
        .manager = agent->manager,
        .session = agent->session,
        .node = options->name,
        .tls = options->tls,
        .cache = {options->data_dir, options->unpacker, .bytes_max = options->artifact_cache_bytes},
        .data = agent,
        .prefetched = agent_report};
    agent->artifacts = artifact_refs_open(artifacts);
}

/* Returns "" until the warden has listed its processes, because the records may be outdated. */
static char *describe_status(void *data)
{
    const struct agent *agent = data;
    if (!agent->warden.has_listed) return g_strdup("");
    struct lease_view view = renewer_view(session_renewer(agent->session));
    message_autofree Brood__LeaseNote *note = lease_note_unpack(&view.message);
    const struct local_status_input input = {.node = agent->options->name,
                                             .manager = agent->manager,
                                             .lease = &view.lease,
                                             .parameters = note != NULL ? note->parameters : NULL,
                                             .vouches = &view.vouches,
                                             .in_outage = view.in_outage,
                                             .watchdog = agent->watchdog};
    message_autofree Brood__LocalStatus *status = local_status_new(&input, clock_boot_ms());
    /* This response is dated by the node's own clock. */
    uint64_t skew_ms = (uint64_t)(clock_skew_ms(session_date_ms(agent->session)) / 1000 * 1000);
    for (size_t i = 0; i < status->n_children; i++)
        status->children[i]->started_at -= skew_ms;
    status->cluster_id = g_strdup(session_cluster_id(agent->session));
    status->wrong_cluster = home_cluster_describe_refusal(agent->cluster);
    return json_encode_text(&status->base, NULL);
}

/* A failure, for example on a full disk, is not fatal: the children must keep running. */
static void open_status(struct agent *agent)
{
    g_autoptr(GError) error = NULL;
    agent->status =
        status_socket_open(&agent->loop, agent->options->data_dir, describe_status, agent, &error);
    if (agent->status == NULL) g_warning("'brood agent status' will not work: %s", error->message);
}

static bool open_link(struct agent *agent, GError **error)
{
    /* Without a warden the descriptor is one of the loop's, which warden_link_open would close. */
    struct stat status;
    if (fstat(WARDEN_SOCKET_FD, &status) != 0 || !S_ISSOCK(status.st_mode))
        return error_set(error, ERROR_INVALID,
                         "file descriptor %d is not a warden socket: the agent must be started by "
                         "brood-warden",
                         WARDEN_SOCKET_FD);
    fcntl(WARDEN_LEASE_FD, F_SETFD, FD_CLOEXEC);
    struct warden_link_hooks hooks = agent_warden_hooks;
    hooks.data = agent;
    agent->warden.link = warden_link_open(&agent->loop, WARDEN_SOCKET_FD, &hooks, error);
    return agent->warden.link != NULL;
}

static bool open_http(struct agent *agent, GError **error)
{
    const struct agent_options *options = agent->options;
    const struct agent_http_hooks hooks = {.data = agent,
                                           .knows = knows_child,
                                           .ended = has_ended,
                                           .manager = agent->manager,
                                           .idle = agent->idle,
                                           .channels = agent->channels,
                                           .states = agent->states,
                                           .eviction = agent->eviction,
                                           .exposure = agent->exposure,
                                           .execs = agent->execs,
                                           .usage = agent->usage,
                                           .saves = agent->saves,
                                           .data_dir = options->data_dir,
                                           .instance = store_identity(agent->store)->instance,
                                           .directories = agent->directories};
    const char *address = options->http != NULL ? options->http : HTTP_DEFAULT;
    agent->http = agent_http_open(&agent->loop, address, options->tls, agent->logs, &hooks, error);
    if (agent->http == NULL) return false;
    g_autofree char *host = agent_address(agent);
    child_checks_set_address(agent->checks, host);
    launch_set_address(agent->launch, host);
    exposure_set_address(agent->exposure, host);
    return true;
}

static bool may_be_on_node(const char *name, void *data)
{
    const struct agent *agent = data;
    return !agent->warden.has_listed || manager_has_child(agent->manager, name) ||
           cleanups_is_pending(agent->cleanups, name);
}

static bool is_being_saved(const char *name, void *data)
{
    const struct agent *agent = data;
    return saves_are_busy(agent->saves, name);
}

static void on_directories_removed(const char *name, bool was_deleted, void *data)
{
    const struct agent *agent = data;
    if (was_deleted) saves_forget_directory(agent->saves, name);
    starts_resume(agent->starts, name);
}

static void review_leave(void *data)
{
    struct agent *agent = data;
    leave_review(&agent->leave);
}

static bool open_files(struct agent *agent, GError **error)
{
    const struct agent_options *options = agent->options;
    agent->directories = child_directories_open(
        (struct child_directories_options){.loop = &agent->loop,
                                           .session = agent->session,
                                           .data_dir = options->data_dir,
                                           .log_retention_ms = options->log_retention_ms,
                                           .data = agent,
                                           .may_be_on_node = may_be_on_node,
                                           .is_in_use = is_being_saved,
                                           .removed = on_directories_removed});
    agent->freezes = freezes_new(&agent->warden, agent->checks);
    struct saves_options saves = {.loop = &agent->loop,
                                  .manager = agent->manager,
                                  .warden = &agent->warden,
                                  .freezes = agent->freezes,
                                  .session = agent->session,
                                  .cleanups = agent->cleanups,
                                  .directories = agent->directories,
                                  .identity = store_identity(agent->store),
                                  .node = options->name,
                                  .data_dir = options->data_dir,
                                  .unpacker = options->unpacker,
                                  .tls = options->tls,
                                  .data = agent,
                                  .changed = agent_report,
                                  .exceeded = record_large_share,
                                  .progressed = review_leave};
    agent->saves = saves_open(saves, error);
    return agent->saves != NULL;
}

static void excuse_delay(const char *name, uint64_t lost_ms, void *data)
{
    const struct agent *agent = data;
    child_checks_excuse_delay(agent->checks, name, lost_ms);
}

static void admit_starts(void *data)
{
    struct agent *agent = data;
    if (!agent->warden.is_lost) agent_finish_turn(agent);
}

static void open_starts(struct agent *agent)
{
    agent->admission = start_admission_open(&(struct start_admission_options){
        &agent->loop, agent->manager, &agent->warden, agent, excuse_delay, admit_starts});
    agent->records = child_records_open(
        (struct child_records_options){&agent->loop, agent->manager, agent->store, agent->session,
                                       agent, agent_on_record_written});
    agent->starts = starts_open((struct starts_options){.loop = &agent->loop,
                                                        .manager = agent->manager,
                                                        .warden = &agent->warden,
                                                        .secured = agent->options->tls != NULL,
                                                        .cleanups = agent->cleanups,
                                                        .directories = agent->directories,
                                                        .artifacts = agent->artifacts,
                                                        .saves = agent->saves,
                                                        .admission = agent->admission,
                                                        .records = agent->records,
                                                        .launch = agent->launch,
                                                        .states = agent->states,
                                                        .exposure = agent->exposure,
                                                        .port_filter = agent->port_filter,
                                                        .api_files = agent->api_files,
                                                        .data = agent,
                                                        .progressed = agent_finish_turn,
                                                        .changed = report_again});
}

static bool drain_calls(bool refuse, void *data)
{
    const struct agent *agent = data;
    return agent_http_drain(agent->http, refuse);
}

static void open_leave(struct agent *agent)
{
    struct leave_options options = {.loop = &agent->loop,
                                    .manager = agent->manager,
                                    .warden = &agent->warden,
                                    .session = agent->session,
                                    .cleanups = agent->cleanups,
                                    .saves = agent->saves,
                                    .states = agent->states,
                                    .node = agent->options->name,
                                    .stop_within_ms = agent->options->stop_within_ms,
                                    .data = agent,
                                    .feed = agent_feed,
                                    .drain = drain_calls};
    leave_open(&agent->leave, options);
}

/* Each feature is opened after those that it uses. After a failure, agent_close closes what was
 * opened. */
bool agent_open(struct agent *agent, const struct agent_options *options, GError **error)
{
    uv_loop_t *loop = &agent->loop;
    agent->options = options;
    deadline_open(&agent->timer, loop, on_deadline, agent);
    deadline_open(&agent->measurement.next, loop, begin_measurement, agent);
    stop_signal_open(loop, leave_on_signal, &agent->leave);
    agent->effects = g_array_new(FALSE, FALSE, sizeof(struct manager_effect));
    agent->manager = manager_new();
    manager_set_queries(
        agent->manager,
        &(struct manager_queries){query_calls, query_use, warden_has_read, agent, query_cpu_time});
    agent->reports = reports_new();
    if (!open_store(agent, error)) return false;
    g_autofree char *logs_dir = g_build_filename(options->data_dir, "logs", NULL);
    agent->logs = logs_open(loop, logs_dir, options->logs, error);
    if (agent->logs == NULL) return false;
    logs_on_exceeded_limit(agent->logs, record_exceeded_limit, agent);
    if (!open_session(agent, error)) return false;
    agent->outbound_file = outbound_file_open(options->data_dir);
    agent->exceeded_limits = exceeded_limits_open(loop, report_again, agent);
    agent->data_watch =
        data_watch_open(loop, options->data_dir, agent->manager, on_files_found, agent);
    open_artifacts(agent);
    open_exposure(agent);
    open_launch(agent);
    agent->execs =
        exec_sessions_open(loop, agent->manager, &agent->warden, agent->launch, record_use, agent);
    agent->usage = usage_open(loop, options->name, agent->manager);
    agent->process_watch =
        process_watch_open(loop, agent->manager, agent->session, agent_report, agent);
    agent->oom_watch = oom_watch_open(loop, agent->manager, record_exceeded_limit, agent);
    open_checks(agent);
    agent->eviction = eviction_open(loop, agent->manager,
                                    &(struct eviction_hooks){agent, alarm_progress, begin_sleep,
                                                             hurry_proxies, record_large_share});
    agent->idle = idle_new(agent->manager, agent->eviction, agent->checks);
    if (!agent_recall(agent, error)) return false;
    if (!open_files(agent, error)) return false;
    if (!open_messages(agent, error)) return false;
    if (!open_http(agent, error)) return false;
    agent->api_files =
        api_files_open(loop, options->runtime_dir, options->tls, agent->session, agent->manager);
    open_starts(agent);
    open_leave(agent);
    open_status(agent);
    begin_measurement(agent);
    return open_link(agent, error);
}

void agent_close(struct agent *agent)
{
    logs_detach_all(agent->logs);
    warden_link_close(g_steal_pointer(&agent->warden.link));
    child_checks_close(agent->checks);
    cleanups_close(agent->cleanups);
    data_watch_close(agent->data_watch);
    child_directories_close(agent->directories);
    starts_close(agent->starts);
    artifact_refs_close(agent->artifacts);
    status_socket_close(agent->status);
    outbound_close(agent->outbound);
    session_close(agent->session);
    certificate_renewal_close(agent->certificate);
    api_files_close(agent->api_files);
    agent_http_close(agent->http);
    exec_sessions_close(agent->execs);
    usage_close(agent->usage);
    process_watch_close(agent->process_watch);
    oom_watch_close(agent->oom_watch);
    handoffs_close(agent->handoffs); /* first: closing the channels would call it back */
    states_close(agent->states);
    saves_close(agent->saves); /* after all that requests saves */
    channels_close(agent->channels);
    exposure_close(agent->exposure);
    start_admission_close(agent->admission);
    port_filter_free(agent->port_filter);
    outbound_file_close(agent->outbound_file);
    exceeded_limits_close(agent->exceeded_limits);
    eviction_close(agent->eviction);
    deadline_close(&agent->timer);
    leave_close(&agent->leave);
    child_records_close(agent->records);
    deadline_close(&agent->measurement.next);
    stop_signal_close();
    uv_run(&agent->loop, UV_RUN_DEFAULT); /* live readers of logs end before the logs do */
    logs_close(agent->logs);
    uv_run(&agent->loop, UV_RUN_DEFAULT);
    uv_loop_close(&agent->loop);
    freezes_free(agent->freezes);
    launch_free(agent->launch);
    reports_free(agent->reports);
    manager_free(agent->manager);
    g_array_unref(agent->effects);
    starts_free(agent->starts);
    saves_free(agent->saves);
    child_records_free(agent->records);
    idle_free(agent->idle);
    g_free(agent->cluster);
    store_close(agent->store);
    g_free(agent->warden.cgroup);
    g_free(agent->pid_file);
}
