#include "agent/agent_internal.h"
#include "agent/status/decide/local_status.h"
#include "agent/saves/freeze.h"
#include "agent/saves/saves.h"
#include "agent/launch/notify_path.h"
#include "agent/launch/runner_request.h"
#include "agent/leave/stop_signal.h"
#include "agent/helpers/warden/kernel/node_memory.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/files/descriptor_table.h"
#include "lib/base/heap_trim.h"
#include "lib/base/log/log.h"
#include "lib/base/message.h"
#include "lib/client/endpoints.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/constraint.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#define HTTP_DEFAULT "127.0.0.1:0"
#define LOCK_TRIES 20
#define LOCK_PAUSE_MS 10
/* Between attempts to store the cluster's id, and between warnings about another cluster. */
#define CLUSTER_AGAIN_MS 10000
/* A service manager may signal all our processes at once: wait for the warden's request to leave.
 */
#define RESTART_MS 500
/* Before a restart the agent waits for a moment without calls. If none comes, it holds new calls
 * back, but for less than their default timeout. The warden's limit is longer (reload.c). */
#define DRAIN_REFUSE_MS 5000
#define DRAIN_END_MS 8000
#define DRAIN_POLL_MS 5

/* ---------------------------------------------------------------- the registration */

static Brood__LiveChild *live_child_new(const struct agent *agent,
                                        const struct manager_child_view *view)
{
    Brood__LiveChild *child = message_new(&brood__live_child__descriptor);
    child->name = g_strdup(view->name);
    MESSAGE_SET(child, epoch, view->epoch);
    child->has_unkillable = child->unkillable = view->unkillable;
    if (view->disowned || view->conflict) return child;
    MESSAGE_SET(child, spec_digest, view->assignment->spec_digest);
    PARAMETERS_SET(child, PARAMETERS_OF(view->assignment));
    if (view->assignment->has_key_index) MESSAGE_SET(child, key_index, view->assignment->key_index);
    const Brood__DynamicUser *user = view->assignment->dynamic_user;
    if (user != NULL && user->has_key_number) MESSAGE_SET(child, key_number, user->key_number);
    child->files = saves_describe(agent->saves, view->assignment);
    MESSAGE_SET(child, partition, spec_partition(view->spec));
    if (view->spec->limits != NULL)
        MESSAGE_SET(child, memory_bytes, view->spec->limits->memory_bytes);
    child->has_bound = child->bound = spec_is_bound(view->spec);
    child->has_stopping = child->stopping = view->assignment->want == BROOD__ASSIGNMENT__WANT__DOWN;
    if (view->status->failures > 0) MESSAGE_SET(child, failed_exits, view->status->failures);
    return child;
}

static void describe_children(const struct agent *agent, Brood__AgentRegistration *registration)
{
    GPtrArray *children = g_ptr_array_new(), *idle = g_ptr_array_new();
    uint64_t newest_index = session_newest_index(agent->session);
    Brood__AgentPast *past = registration->past = message_new(&brood__agent_past__descriptor);
    MESSAGE_SET(past, offers_files, true);
    EACH_LOCAL_CHILD (view, agent->manager) {
        if (view->live) g_ptr_array_add(children, live_child_new(agent, view));
        if (view->idle) g_ptr_array_add(idle, live_child_new(agent, view));
        newest_index = MAX(newest_index, view->epoch);
    }
    registration->n_children = children->len;
    registration->children = (Brood__LiveChild **)g_ptr_array_free(children, FALSE);
    past->n_idle = idle->len;
    past->idle = (Brood__LiveChild **)g_ptr_array_free(idle, FALSE);
    past->has_newest_index = TRUE;
    past->newest_index = newest_index;
}

static void describe_labels(Brood__AgentRegistration *registration, const char *const *labels)
{
    size_t count = labels != NULL ? g_strv_length((char **)labels) : 0;
    registration->labels = g_new0(Brood__StringEntry *, count + 1);
    for (size_t i = 0; i < count; i++) {
        const char *equals = strchr(labels[i], '=');
        Brood__StringEntry *label = message_new(&brood__string_entry__descriptor);
        label->key = equals != NULL ? g_strndup(labels[i], (gsize)(equals - labels[i]))
                                    : g_strdup(labels[i]);
        label->value = g_strdup(equals != NULL ? equals + 1 : "");
        registration->labels[i] = label;
    }
    registration->n_labels = count;
}

static void describe_platform(const struct agent *agent, Brood__AgentRegistration *registration)
{
    struct utsname system;
    if (uname(&system) == 0) {
        registration->arch = g_strdup(label_arch_of(system.machine));
        registration->os = g_ascii_strdown(system.sysname, -1);
    }
    for (int i = 0; i < WARDEN_RESOURCES; i++)
        if (agent->controllers.limits[i] == WARDEN_NO_FORCE)
            MESSAGE_APPEND(registration, unenforced_limits, g_strdup(warden_resource_name(i)));
}

void agent_describe_identity(Brood__AgentRegistration *registration,
                             const struct identity *identity)
{
    registration->id = g_strdup(identity->id);
    registration->boot_id = g_strdup(identity->boot_id);
    registration->machine = g_strdup(identity->machine);
    registration->instance = g_strdup(identity->instance);
    registration->n_former = identity->former->len;
    registration->former = g_new0(char *, identity->former->len + 1);
    for (guint i = 0; i < identity->former->len; i++)
        registration->former[i] = g_strdup(g_ptr_array_index(identity->former, i));
    registration->has_uptime_ms = TRUE;
    registration->uptime_ms = (int64_t)clock_boot_ms();
}

/* Returns the host at which the children's ports are reachable, for g_free. */
static char *agent_address(const struct agent *agent)
{
    if (agent->options->advertise != NULL) return g_strdup(agent->options->advertise);
    const char *http = agent_http_address(agent->http);
    return g_strndup(http, (gsize)(strrchr(http, ':') - http));
}

static Brood__AgentRegistration *agent_describe(void *data)
{
    struct agent *agent = data;
    Brood__AgentRegistration *registration = message_new(&brood__agent_registration__descriptor);
    agent_describe_identity(registration, store_identity(agent->store));
    registration->address = agent_address(agent);
    registration->http = g_strdup(agent_http_address(agent->http));
    registration->http_key = g_strdup(agent_http_key(agent->http));
    registration->token_key = api_files_public_key(agent->api_files);
    registration->version = g_strdup(agent->options->version);
    registration->user = g_strdup(launch_own_user(agent->launch));
    node_isolation_describe(registration);
    MESSAGE_SET(registration, spec_level, SPEC_LEVEL);
    registration->has_containment = TRUE;
    registration->containment = agent->weak ? BROOD__CONTAINMENT__WEAK : BROOD__CONTAINMENT__CGROUP;
    describe_platform(agent, registration);
    describe_labels(registration, agent->options->labels);
    registration->has_weight = true;
    registration->weight = agent->options->weight;
    registration->memory_bytes = node_memory_for_children();
    registration->has_memory_bytes = registration->memory_bytes != 0;
    describe_children(agent, registration);
    return registration;
}

/* ---------------------------------------------------------------- the node's cluster */

static void write_cluster(uv_work_t *work)
{
    struct agent *agent = work->data;
    const char *directory = agent->options->data_dir;
    GError **error = &agent->cluster_save.error;
    if (!identity_save_cluster(directory, agent->cluster_save.id, error)) return;
    if (agent->cluster_save.era_id != 0)
        identity_save_era(directory, agent->cluster_save.id, agent->cluster_save.era_id, error);
}

static void on_cluster_written(uv_work_t *work, int status)
{
    struct agent *agent = work->data;
    g_autoptr(GError) error = g_steal_pointer(&agent->cluster_save.error);
    (void)status;
    agent->cluster_save.is_stored = error == NULL;
    agent->cluster_save.next_ms = 0;
    if (error == NULL) return;
    g_warning("cannot store the cluster id, will retry: %s", error->message);
    agent->cluster_save.next_ms = clock_boot_ms() + CLUSTER_AGAIN_MS;
}

static bool is_cluster_stored(const struct agent *agent)
{
    const struct identity *at_start = store_identity(agent->store);
    uint64_t era_id = session_era_id(agent->session);
    if (agent->cluster_save.is_stored) return agent->cluster_save.era_id == era_id;
    return at_start->cluster_id != NULL && at_start->era_id == era_id;
}

/* Runs as a separate job, because an fsync may exceed the store's write timeout. */
static void save_cluster(struct agent *agent)
{
    if (is_cluster_stored(agent) || session_cluster_id(agent->session) == NULL ||
        clock_boot_ms() < agent->cluster_save.next_ms)
        return;
    agent->cluster_save.next_ms = UINT64_MAX;
    g_strlcpy(agent->cluster_save.id, session_cluster_id(agent->session),
              sizeof agent->cluster_save.id);
    agent->cluster_save.era_id = session_era_id(agent->session);
    agent->cluster_save.work.data = agent;
    uv_queue_work(&agent->loop, &agent->cluster_save.work, write_cluster, on_cluster_written);
}

/* For g_free; NULL if no server of another cluster has responded since the last grant. */
static char *describe_wrong_cluster(const struct agent *agent)
{
    const char *refusal = session_wrong_cluster(agent->session);
    if (refusal == NULL) return NULL;
    return g_strdup_printf(
        "%s. The agent keeps retrying. Check that --servers is correct and that the server was "
        "started with its original data directory. "
        "To join the server's cluster instead, stop the agent, "
        "delete the files cluster-id and agent-id in %s, "
        "and start the agent again",
        refusal, agent->options->data_dir);
}

static void on_granted(const Brood__LeaseGrant *grant, void *data)
{
    const struct agent *agent = data;
    exposure_record_grant(agent->exposure, grant);
    node_isolation_record_grant(agent->isolation, grant);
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

static void on_wrong_cluster(void *data)
{
    struct agent *agent = data;
    if (clock_boot_ms() < agent->wrong_cluster_log_ms) return;
    agent->wrong_cluster_log_ms = clock_boot_ms() + CLUSTER_AGAIN_MS;
    g_autofree char *text = describe_wrong_cluster(agent);
    g_warning("%s", text);
}

/* ---------------------------------------------------------------- the session's callbacks */

static void on_lease(const struct lease *lease, void *data)
{
    save_cluster(data);
    agent_feed(data, &(struct manager_event){.kind = EVENT_LEASE, .lease = *lease});
}

static bool warden_has_read(void *data)
{
    const struct agent *agent = data;
    return agent->link != NULL && warden_link_is_read(agent->link);
}

static void on_ended_known(const Brood__ChildStatus *status, void *data)
{
    struct manager_event event = {
        .kind = EVENT_ACKNOWLEDGED, .name = status->name, .epoch = status->epoch};
    agent_feed(data, &event);
}

/* ---------------------------------------------------------------- the loop's own events */

static void on_deadline(void *data)
{
    struct agent *agent = data;
    agent_feed(agent, &(struct manager_event){.kind = EVENT_TIMER});
    if (agent->leaving) agent_leave_check(agent); /* the timer may have ended the last child */
}

static bool knows_child(const char *name, void *data)
{
    struct agent *agent = data;
    return manager_status(agent->manager, name) != NULL;
}

static bool runs_child(const char *name, uint64_t epoch, void *data)
{
    struct agent *agent = data;
    const Brood__ChildStatus *status = manager_status(agent->manager, name);
    return status != NULL && status->epoch == epoch && status->state == BROOD__CHILD_STATE__RUNNING;
}

static void record_use(const char *name, void *data)
{
    struct agent *agent = data;
    agent_record_use(agent, name);
    eviction_record_request(agent->eviction, name);
}

static uint64_t unused_since_ms(const char *name, void *data)
{
    const struct agent *agent = data;
    return manager_unused_since_ms(agent->manager, name, clock_boot_ms());
}

static bool begin_sleep(const char *name, void *agent)
{
    return agent_begin_sleep(agent, name);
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
    agent->measurement.result = machine_resources(resources_measure(agent->options->data_dir));
}

static void on_measured(uv_work_t *work, int status)
{
    struct agent *agent = work->data;
    if (status != 0 || agent->link == NULL) return; /* the agent is exiting */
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
    uv_queue_work(&agent->loop, &agent->measurement.work, measure, on_measured);
}

static void report_child(const char *name, void *data)
{
    agent_report(data, name);
}

static void on_files_found(const char *name, void *data)
{
    struct agent *agent = data;
    if (agent_refresh_data_mark(agent, name, false)) agent_save_or_retry(agent, name);
    agent_report(agent, name);
}

static void on_exit_soon(void *data)
{
    struct agent *agent = data;
    uint64_t now_ms = clock_boot_ms(), waited_ms = now_ms - agent->restarting_since_ms;
    if (agent->restarting && waited_ms < DRAIN_END_MS &&
        !agent_http_drain(agent->http, waited_ms >= DRAIN_REFUSE_MS))
        deadline_set(&agent->exit_soon, now_ms + DRAIN_POLL_MS);
    else uv_stop(&agent->loop);
}

/* Only a signal from the warden makes the node leave. A signal from any other sender terminates
 * just this process: the warden starts another agent, and the children keep running. */
static void on_stop_signal(bool from_warden, void *data)
{
    struct agent *agent = data;
    if (from_warden) {
        agent_leave(agent);
    } else if (!agent->leaving && !agent->restarting) {
        g_message("stop signal received: the warden will start a new agent and the children "
                  "keep running; to stop the children too, signal the warden (pid %d)",
                  (int)getppid());
        agent->restarting = true;
        agent->restarting_since_ms = clock_boot_ms();
        deadline_set(&agent->exit_soon, clock_boot_ms() + RESTART_MS);
    }
}

/* ---------------------------------------------------------------- opening and closing */

/* The warden holds the lock on the data directory. If the warden has exited, the files may belong
 * to another agent. */
static bool check_warden(GError **error)
{
    if (!warden_is_gone(WARDEN_SOCKET_FD)) return true;
    return error_set(error, ERROR_DISCONNECTED, "the warden has exited");
}

static bool write_pid(struct agent *agent, GError **error)
{
    agent->pid_file = agent->options->pid_file != NULL
                          ? g_strdup(agent->options->pid_file)
                          : g_build_filename(agent->options->data_dir, "agent.pid", NULL);
    if (!check_warden(error)) return false;
    g_autoptr(GError) failure = NULL;
    if (!store_claim(agent->store, agent->pid_file, &failure)) /* not worth stopping the children */
        g_warning("%s; continuing without a pid file", failure->message);
    return true;
}

static void open_timers(struct agent *agent)
{
    deadline_open(&agent->timer, &agent->loop, on_deadline, agent);
    deadline_open(&agent->leave_limit, &agent->loop, agent_on_leave_limit, agent);
    deadline_open(&agent->exit_soon, &agent->loop, on_exit_soon, agent);
    deadline_open(&agent->save_again, &agent->loop, agent_save_again, agent);
    deadline_open(&agent->measurement.next, &agent->loop, begin_measurement, agent);
    stop_signal_open(&agent->loop, on_stop_signal, agent);
}

static void on_servers(const char *servers, void *data)
{
    struct agent *agent = data;
    g_autoptr(GError) error = NULL;
    /* If this fails, the next agent has only the configured servers. */
    if (!store_save_servers(agent->store, agent->options->servers, servers, &error))
        g_warning("cannot save the server list error=%s", error->message);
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
        .announced = agent_stop_all,
        .awaits_surge = agent_on_awaits_surge,
        .handed_over = agent_on_handed_over,
        .left = agent_on_left,
        .servers = on_servers,
        .warden_has_read = warden_has_read,
        .wrong_cluster = on_wrong_cluster,
        .certificate_due = on_certificate_due,
        .failed = on_request_failed,
    };
    agent->session = session_open(&agent->loop, servers, agent->options->tls, agent->options->name,
                                  WARDEN_LEASE_FD, agent->reports, agent->states, &hooks, error);
    if (agent->session != NULL && agent->options->tls_dir != NULL)
        agent->certificate = certificate_renewal_open(&agent->loop, agent->session,
                                                      agent->options->tls, agent->options->tls_dir);
    return agent->session != NULL;
}

static struct manager_watched watched_child(const char *name, void *data)
{
    struct agent *agent = data;
    return manager_watched(agent->manager, name);
}

static void feed_event(const struct manager_event *event, void *data)
{
    agent_feed(data, event);
}

static void report_states(void *data)
{
    const struct agent *agent = data;
    session_report(agent->session, 0);
}

static uint64_t cluster_date_ms(void *data)
{
    const struct agent *agent = data;
    return session_date_ms(agent->session);
}

static void save_files(const char *name, uint64_t epoch, saves_done *done, void *done_data,
                       void *agent)
{
    saves_commit_now(agent, name, epoch, done, done_data);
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
    else saves_commit_now(agent, name, epoch, done, done_data);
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
    if (!agent->warden_lost) agent_report(agent, name);
}

static void open_channels(struct agent *agent)
{
    struct states_hooks hooks = {.data = agent,
                                 .report = report_states,
                                 .date_ms = cluster_date_ms,
                                 .feed = feed_event,
                                 .report_child = report_again,
                                 .save_files = save_files};
    agent->channels = channels_open(&agent->loop);
    agent->states = states_open(&agent->loop, agent->channels, agent->manager, &hooks);
    agent->eviction = eviction_open(&agent->loop, agent->manager, agent->states,
                                    &(struct eviction_hooks){agent, unused_since_ms, begin_sleep});
    agent->exposure =
        exposure_open(&(struct exposure_options){.loop = &agent->loop,
                                                 .manager = agent->manager,
                                                 .requires_tickets = agent->options->tls != NULL,
                                                 .data = agent,
                                                 .used = record_use,
                                                 .may_have_streams = agent_await_proxy,
                                                 .leaves_port_open = leaves_port_open,
                                                 .has_lost_state = has_lost_state,
                                                 .await_output = await_output});
    agent->port_filter = port_filter_new();
    agent->handoffs = handoffs_open(&agent->loop, agent->channels, agent->states, agent->manager,
                                    feed_event, agent);
}

static void record_exceeded_limit(const char *name, const char *text, void *data)
{
    const struct agent *agent = data;
    exceeded_limits_record(agent->exceeded_limits, name, text);
}

static void open_isolation(struct agent *agent)
{
    agent->isolation = node_isolation_open(&agent->loop, agent->options->data_dir);
    agent->exceeded_limits = exceeded_limits_open(&agent->loop, report_again, agent);
}

static void open_checks(struct agent *agent)
{
    struct child_checks_hooks hooks = {.data = agent,
                                       .watched = watched_child,
                                       .feed = feed_event,
                                       .leaves_port_open = leaves_port_open,
                                       .exceeded_limit = record_exceeded_limit};
    g_autofree char *address = agent_address(agent);
    agent->checks = child_checks_open(&agent->loop, agent->launch, &hooks);
    agent->freezes = freezes_new();
    child_checks_set_address(agent->checks, address);
    launch_set_address(agent->launch, address);
    exposure_set_address(agent->exposure, address);
}

static void open_cleanups(struct agent *agent)
{
    struct cleanups_hooks hooks = {.data = agent, .begun = feed_event, .ended = agent_on_cleaned};
    agent->cleanups = cleanups_open(&agent->loop, agent->store, agent->logs, &hooks);
}

static void report_findings(const Brood__ProcessFindings *findings, void *data)
{
    const struct agent *agent = data;
    renewer_set_findings(session_renewer(agent->session), findings);
}

static void open_usage(struct agent *agent)
{
    const struct process_watch_hooks hooks = {
        .data = agent, .child_changed = report_child, .findings = report_findings};
    agent->usage = usage_open(&agent->loop, agent->options->name, agent->manager);
    agent->process_watch = process_watch_open(&agent->loop, agent->manager, &hooks);
}

static char **blob_urls(void *data)
{
    const struct agent *agent = data;
    g_autofree char *path = g_strdup_printf("/v1/agents/%s/blobs/", agent->options->name);
    return session_urls(agent->session, path);
}

static void open_artifacts(struct agent *agent)
{
    struct artifact_refs_hooks hooks = {
        .data = agent, .blob_urls = blob_urls, .prefetched = report_child};
    agent->artifacts = artifact_refs_open(&agent->loop, agent->options, agent->manager, &hooks);
}

/* Returns "" until the warden has listed its processes, because the records may be outdated. */
static char *describe_status(void *data)
{
    const struct agent *agent = data;
    if (!agent->ready) return g_strdup("");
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
    status->wrong_cluster = describe_wrong_cluster(agent);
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
    struct stat status;
    if (fstat(WARDEN_SOCKET_FD, &status) != 0 || !S_ISSOCK(status.st_mode))
        return error_set(error, ERROR_INVALID,
                         "file descriptor %d is not a warden socket: the agent must be started by "
                         "brood-warden",
                         WARDEN_SOCKET_FD);
    fcntl(WARDEN_SOCKET_FD, F_SETFD, FD_CLOEXEC);
    fcntl(WARDEN_LEASE_FD, F_SETFD, FD_CLOEXEC);
    struct warden_link_hooks hooks = agent_warden_hooks;
    hooks.data = agent;
    agent->link = warden_link_open(&agent->loop, WARDEN_SOCKET_FD, &hooks, error);
    return agent->link != NULL;
}

static bool open_http(struct agent *agent, GError **error)
{
    const struct agent_options *options = agent->options;
    const struct agent_http_hooks hooks = {.data = agent,
                                           .knows = knows_child,
                                           .runs = runs_child,
                                           .keep_awake = agent_keep_awake,
                                           .save = save_files,
                                           .ended = has_ended,
                                           .channels = agent->channels,
                                           .states = agent->states,
                                           .eviction = agent->eviction,
                                           .exposure = agent->exposure,
                                           .execs = agent->execs,
                                           .usage = agent->usage,
                                           .saves = agent->saves,
                                           .instance = store_identity(agent->store)->instance,
                                           .files = agent->files};
    const char *address = options->http != NULL ? options->http : HTTP_DEFAULT;
    agent->http = agent_http_open(&agent->loop, address, options->tls, agent->logs, &hooks, error);
    return agent->http != NULL;
}

/* Each part depends on those before it. After a failure, agent_close closes what was opened. */
bool agent_open(struct agent *agent, const struct agent_options *options, GError **error)
{
    g_autofree char *logs_dir = g_build_filename(options->data_dir, "logs", NULL);
    agent->options = options;
    open_timers(agent);
    manager_effects_open(&agent->effects);
    agent->manager = manager_new();
    manager_set_queries(
        agent->manager,
        &(struct manager_queries){agent_query_calls, agent_query_use, warden_has_read, agent});
    agent->reports = reports_new();
    agent->starts = starts_new(agent, agent_finish_turn);
    agent->data_watch =
        data_watch_open(&agent->loop, options->data_dir, agent->manager, on_files_found, agent);
    agent->files = child_directories_open(agent);
    open_usage(agent);
    open_isolation(agent);
    notify_path_remove_stale();
    agent->launch = launch_new(options->name, options->data_dir, options->ports);
    launch_set_runtime_dir(agent->launch, options->runtime_dir);
    if (options->tls != NULL) launch_set_secured(agent->launch);
    if (options->warden_argv != NULL) runner_request_locate(options->warden_argv[0]);
    agent->accounts = job_pool_open(&agent->loop, ACCOUNT_LOOKUP_THREADS);
    agent->owner_changes = job_pool_open(&agent->loop, 1);
    agent->execs =
        exec_sessions_open(&agent->loop, agent->manager, agent->launch, record_use, agent);
    open_channels(agent);
    open_artifacts(agent);
    if (!check_warden(error)) return false;
    agent->store = store_open(options->data_dir, options->secret_keys, error);
    if (agent->store == NULL) return false;
    if (store_identity(agent->store)->was_copied) {
        g_warning(
            "the data directory was copied or restored, so the agent has a new identity id=%s",
            store_identity(agent->store)->id);
    }
    if (!write_pid(agent, error)) return false;
    launch_provide_libraries(agent->launch);
    if (!agent_recall(agent, error)) return false;
    agent->saves = saves_open(agent, error);
    if (agent->saves == NULL) return false;
    agent->logs = logs_open(&agent->loop, logs_dir, options->logs, error);
    if (agent->logs == NULL) return false;
    logs_on_exceeded_limit(agent->logs, record_exceeded_limit, agent);
    open_cleanups(agent);
    if (!open_http(agent, error)) return false;
    if (!open_session(agent, error)) return false;
    agent->api_files = api_files_open(&agent->loop, options->runtime_dir, options->tls,
                                      agent->session, agent->manager);
    agent->outbound =
        outbound_open(&agent->loop, options, agent->session, agent->channels, agent->states, error);
    if (agent->outbound == NULL) return false;
    open_checks(agent);
    open_status(agent);
    begin_measurement(agent);
    return open_link(agent, error);
}

void agent_close(struct agent *agent)
{
    logs_detach_all(agent->logs);
    warden_link_close(g_steal_pointer(&agent->link));
    child_checks_close(agent->checks);
    cleanups_close(agent->cleanups);
    data_watch_close(agent->data_watch);
    child_directories_close(agent->files);
    job_pool_close(agent->accounts);
    job_pool_close(agent->owner_changes);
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
    handoffs_close(agent->handoffs); /* first: closing the channels would call it back */
    states_close(agent->states);
    saves_close(agent->saves); /* after all that requests saves */
    channels_close(agent->channels);
    exposure_close(agent->exposure);
    port_filter_free(agent->port_filter);
    node_isolation_close(agent->isolation);
    exceeded_limits_close(agent->exceeded_limits);
    eviction_close(agent->eviction);
    deadline_close(&agent->timer);
    deadline_close(&agent->leave_limit);
    deadline_close(&agent->exit_soon);
    deadline_close(&agent->save_again);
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
    manager_effects_close(&agent->effects);
    starts_free(agent->starts);
    saves_free(agent->saves);
    if (agent->unsaved != NULL) g_hash_table_unref(agent->unsaved);
    if (agent->worker_uses != NULL) g_hash_table_unref(agent->worker_uses);
    if (agent->silences != NULL) g_hash_table_unref(agent->silences);
    store_close(agent->store);
    g_free(agent->pid_file);
}

/* Becomes the new warden, which starts a new agent. Resources are released by exec, because
 * agent_close would wait for pool threads, which may be blocked. */
static _Noreturn void become_warden(struct agent *agent)
{
    const struct agent_options *options = agent->options;
    child_checks_close(agent->checks); /* kills their commands */
    logs_close(agent->logs);           /* flushes the output */
    sigset_t none;
    sigemptyset(&none);
    signal(SIGPIPE, SIG_DFL);
    sigprocmask(SIG_SETMASK, &none, NULL);
    log_flush();
    execv(options->warden_argv[0], options->warden_argv);
    g_warning("cannot execute '%s': %s", options->warden_argv[0], g_strerror(errno));
    log_flush();
    _exit(1);
}

/* Returns the locked descriptor, or -1 with errno (EWOULDBLOCK if a running warden holds the lock).
 * Retries, because a process that the dead warden had just forked may hold the lock briefly. */
static int acquire_warden_lock(const char *data_dir)
{
    g_autofree char *path = g_build_filename(data_dir, "lock", NULL);
    int lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600); /* a reader could lock it */
    for (unsigned i = 0; lock >= 0 && i < LOCK_TRIES; i++) {
        if (flock(lock, LOCK_EX | LOCK_NB) == 0) return lock;
        g_usleep(LOCK_PAUSE_MS * 1000);
    }
    if (lock >= 0) {
        close(lock);
        errno = EWOULDBLOCK;
    }
    return -1;
}

static void keep_lease(struct agent *agent)
{
    g_autoptr(GError) error = NULL;
    struct warden_lease lease = agent->ready ? renewer_view(session_renewer(agent->session)).message
                                             : agent->inherited_lease;
    /* A node without a warden may be confirmed dead. So the saved lease expires after one normal
     * lease period, even if a maintenance window had granted a longer one. */
    uint64_t now_ms = clock_boot_ms(), expires_ms = MIN(lease.end_ms, now_ms + lease.lease_ms);
    if (expires_ms <= now_ms) return;
    if (!store_save_lease(agent->store, &lease, expires_ms, &error))
        g_warning("%s", error->message);
}

void agent_outlive_warden(struct agent *agent)
{
    int lock = acquire_warden_lock(agent->options->data_dir);
    if (lock < 0 && errno == EWOULDBLOCK) {
        /* Another warden was started while this agent was paused, and owns the processes now. */
        g_warning("not killing leftover processes: the data directory belongs to another warden");
        return;
    }
    if (!agent->reporting_leave) keep_lease(agent); /* a leave has released the lease */
    if (!agent_empty_leftovers(agent))
        g_warning("cannot kill some processes left by the previous warden");
    if (lock >= 0) close(lock);
}

int agent_main(const struct agent_options *options)
{
    struct agent agent = {.ready = false};
    struct heap_trim trim;
    g_autoptr(GError) error = NULL;
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* at the file size limit, fail the write and keep running */
    descriptor_table_enlarge();
    log_start("agent");
    uv_loop_init(&agent.loop);
    bool opened = agent_open(&agent, options, &error);
    if (opened && warden_link_serving(agent.link, &error)) {
        g_message("agent started node=%s http=%s", options->name, agent_http_address(agent.http));
        heap_trim_open(&trim, &agent.loop);
        uv_run(&agent.loop, UV_RUN_DEFAULT);
        heap_trim_close(&trim);
    } else {
        g_warning("cannot start the agent: %s", error->message);
    }
    if (agent.restarting && !agent.warden_lost) {
        agent_http_close(agent.http); /* tells the servers which messages to send again */
        outbound_close(agent.outbound);
        channels_flush(agent.channels);
        logs_close(agent.logs); /* flushes; the next agent takes over the rest */
        log_flush();
        _exit(0);
    }
    bool clean = agent.leaving && !agent.warden_lost;
    if (agent.warden_lost) agent_outlive_warden(&agent);
    if (clean) unlink(agent.pid_file);
    if (agent.warden_lost && !agent.leaving && options->warden_argv != NULL) become_warden(&agent);
    agent_close(&agent);
    return clean ? 0 : 1;
}
