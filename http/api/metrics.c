/* metrics.c — /metrics in Prometheus' text form. */
#include "controlplane/decide/token_review.h"
#include "http/agents/agent_facts.h"
#include "http/api/cluster_leases.h"
#include "http/api/handlers.h"
#include "http/api/problems.h"
#include "http/auth/audit.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/base/metric_label.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/workloads.h"
#include "raft_fsm/views/application_views.h"
#include <stdatomic.h>

#include <string.h>

static void append_head(GString *out, const char *name, const char *type, const char *help)
{
    g_string_append_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void append_value(GString *out, const char *name, const char *type, const char *help,
                         uint64_t value)
{
    append_head(out, name, type, help);
    g_string_append_printf(out, "%s %" G_GUINT64_FORMAT "\n", name, value);
}

static void append_seconds(GString *out, const char *name, const char *help, uint64_t us)
{
    append_head(out, name, "gauge", help);
    g_string_append_printf(out, "%s %" G_GUINT64_FORMAT ".%06u\n", name, us / 1000000,
                           (unsigned)(us % 1000000));
}

static void append_audit(GString *out, struct audit *audit)
{
    struct audit_counts counts = audit_get_counts(audit);
    append_head(out, "brood_refusals_total", "counter",
                "Requests rejected because of missing or insufficient credentials.");
    g_string_append_printf(out,
                           "brood_refusals_total{code=\"unauthorized\"} %" G_GUINT64_FORMAT "\n"
                           "brood_refusals_total{code=\"forbidden\"} %" G_GUINT64_FORMAT "\n",
                           counts.unauthorized, counts.forbidden);
    append_value(out, "brood_audit_dropped_total", "counter",
                 "Audit log lines dropped because the journal was too slow.", counts.dropped);
}

static void append_tolerance(GString *out, const Brood__Tolerance *tolerance)
{
    if (tolerance == NULL) return;
    append_value(out, "brood_server_failures_tolerated", "gauge",
                 "How many more servers may fail without a loss of quorum (leader only).",
                 tolerance->server_failures);
    append_value(out, "brood_nodes_at_risk", "gauge",
                 "Nodes that would stop their children in an outage of the servers (leader only).",
                 tolerance->nodes_at_risk);
}

static void append_round_trip(GString *out, struct http_thread *thread, const struct state *state)
{
    uint64_t slowest_ms = 0;
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        struct lease_status status = cluster_leases_status(thread, at.node);
        slowest_ms = MAX(slowest_ms, status.round_trip_ms);
    }
    append_seconds(out, "brood_slowest_renewal_seconds",
                   "The longest round trip among the nodes' last lease renewals (leader only).",
                   slowest_ms * 1000);
}

static void append_overview(GString *out, struct request *request)
{
    struct http_thread *thread = request->thread;
    const struct state *state = request_read_lock(request);
    uint64_t kills = state_kill_count(state);
    uint64_t backup_at = state_settings(state).backup_at;
    if (backup_at != 0)
        append_value(out, "brood_snapshot_copy_timestamp_seconds", "gauge",
                     "When the newest complete automatic backup was taken.", backup_at / 1000);
    message_autofree Brood__Tolerance *tolerance = cluster_leases_tolerance(thread, state);
    if (thread->status.leads) append_round_trip(out, thread, state);
    request_read_unlock(request);
    append_value(out, "brood_state_index", "gauge", "Index of this server's state.",
                 request->response.shown_index);
    append_value(
        out, "brood_stops_killed_total", "counter",
        "Times that a stopping child was killed because it did not exit within shutdown_ms.",
        kills);
    append_tolerance(out, tolerance);
}

static void append_counts(GString *out, struct request *request)
{
    static const char *const node_states[] = {"ready",   "silent",  "lost", "draining",
                                              "drained", "leaving", "left"};
    size_t nodes[G_N_ELEMENTS(node_states)] = {0};
    size_t children[CHILD_STATES];

    const struct state *locked = request_read_lock(request);
    state_child_counts(locked, children, G_N_ELEMENTS(children));
    int64_t first_s = INT64_MAX;
    EACH_NODE (node, locked, NULL) {
        int64_t end_s =
            agent_facts_get(request->thread->server->agent_facts, node->name).validity.until_s;
        if (end_s != 0) first_s = MIN(first_s, end_s);
        const char *name = state_node_state_name(locked, node);
        for (size_t i = 0; i < G_N_ELEMENTS(node_states); i++)
            nodes[i] += strcmp(name, node_states[i]) == 0;
    }
    request_read_unlock(request);
    if (first_s != INT64_MAX)
        append_value(out, "brood_agent_certificate_expiry_timestamp_seconds", "gauge",
                     "Earliest expiry time of the agents' certificates.", (uint64_t)first_s);
    append_head(out, "brood_children", "gauge", "Children by state.");
    for (int state = 0; state < CHILD_STATES; state++) {
        g_string_append_printf(out, "brood_children{state=\"%s\"} %zu\n",
                               render_child_state((Brood__ChildState)state), children[state]);
    }
    append_head(out, "brood_nodes", "gauge", "Nodes by state.");
    for (size_t i = 0; i < G_N_ELEMENTS(node_states); i++)
        g_string_append_printf(out, "brood_nodes{state=\"%s\"} %zu\n", node_states[i], nodes[i]);
}

/* Without labels, because a token that may read the metrics need not be allowed to list tokens. */
static void append_tokens(GString *out, struct request *request)
{
    uint64_t now_ms = clock_wall_ms();
    const struct state *state = request_read_lock(request);
    g_autoptr(GPtrArray) to_replace = tokens_to_replace(state, now_ms);
    const Brood__Token *first = to_replace->len > 0 ? to_replace->pdata[0] : NULL;
    uint64_t first_expiry_ms = first != NULL ? first->expires_at : 0;
    request_read_unlock(request);
    if (first_expiry_ms == 0) return;
    append_value(out, "brood_token_expiry_timestamp_seconds", "gauge",
                 "Earliest expiry time of the long-lived tokens that have no replacement.",
                 first_expiry_ms / 1000);
}

/* The right to read the metrics covers all subjects, even without the right to read their records.
 * The same holds for services and children. */
static void append_problems(GString *out, const Brood__ClusterProblems *problems)
{
    append_head(out, "brood_problems", "gauge", "Problems as in GET /v1/status, by code.");
    for (size_t i = 0; i < problems->n_counts; i++) {
        g_string_append_printf(out, "brood_problems{code=\"%s\"} %u\n", problems->counts[i]->key,
                               problems->counts[i]->value);
    }
    append_head(out, "brood_problem", "gauge", "1 for each problem listed by GET /v1/status.");
    for (size_t i = 0; i < problems->n_items; i++) {
        const Brood__ClusterProblem *problem = problems->items[i];
        g_autofree char *id = metric_label_escape(problem->id);
        g_autofree char *subject = metric_label_escape(problem->subject);
        g_string_append_printf(
            out,
            "brood_problem{id=\"%s\",code=\"%s\",subject_type=\"%s\",subject=\"%s\","
            "severity=\"%s\"} 1\n",
            id, problem->code, problem->subject_type, subject,
            json_enum_name(&brood__cluster_problem__severity__descriptor, (int)problem->severity));
    }
}

/* Leaves out the hazards whose guard has nothing to count (raft_guard.h). */
static void append_interventions(GString *out, const struct server_status *status)
{
#define HAZARD_NAME(name) [RAFT_GUARD_##name] = #name,
    static const char *const names[] = {RAFT_GUARD_HAZARDS(HAZARD_NAME)};
#undef HAZARD_NAME
    static const bool uncounted[RAFT_GUARD_HAZARD_COUNT] = {[RAFT_GUARD_H1] = true,
                                                            [RAFT_GUARD_H6] = true,
                                                            [RAFT_GUARD_H8] = true,
                                                            [RAFT_GUARD_H9] = true};
    append_head(out, "brood_raft_guard_interventions_total", "counter",
                "Known libraft faults that were prevented, by hazard (docs/design/consensus.md).");
    for (int i = 0; i < RAFT_GUARD_HAZARD_COUNT; i++) {
        if (uncounted[i]) continue;
        g_string_append_printf(
            out, "brood_raft_guard_interventions_total{hazard=\"%s\"} %" G_GUINT64_FORMAT "\n",
            names[i], status->interventions[i]);
    }
}

static void append_certificate(GString *out, struct tls_watch *tls,
                               const struct server_status *status)
{
    g_autoptr(tls_credentials) own = tls_watch_current(tls);
    if (own != NULL) {
        append_value(out, "brood_certificate_expiry_timestamp_seconds", "gauge",
                     "Expiry time of this server's certificate or of its CA, whichever is earlier.",
                     (uint64_t)own->identity.expires_s);
    }
    append_value(out, "brood_credentials_refused", "gauge",
                 "1 when new certificate or secret files are invalid and were not loaded.",
                 status->credentials_error[0] != '\0');
}

static void append_raft(GString *out, const struct server_status *status)
{
    append_value(out, "brood_leader", "gauge", "1 when this server is the leader.", status->leads);
    append_value(out, "brood_has_leader", "gauge", "1 when a leader is known.",
                 status->leader_id != 0);
    append_value(out, "brood_failed", "gauge", "1 when the disk has failed.", status->failed);
    append_value(out, "brood_disk_free_bytes", "gauge", "Free space on the data directory's disk.",
                 status->disk.free_bytes);
    append_value(out, "brood_disk_reserve_bytes", "gauge",
                 "Free space below which writes are refused.", status->disk.reserve_bytes);
    append_value(
        out, "brood_disk_low", "gauge",
        "1 when free space is below the reserve (writes are refused), 2 when below half of it.",
        (uint64_t)status->disk.level);
    append_value(out, "brood_raft_term", "gauge", "Raft's term.", status->term);
    append_value(out, "brood_raft_commit_index", "gauge", "Raft's commit index.",
                 status->commit_raft_index);
    append_value(out, "brood_log_entries", "gauge", "Entries retained in the Raft log.",
                 status->log_entries);
    if (status->snapshot_age_ms != UINT64_MAX) {
        append_seconds(out, "brood_snapshot_age_seconds",
                       "Time since the newest snapshot was written.",
                       status->snapshot_age_ms * 1000);
    }
    append_seconds(out, "brood_raft_flush_seconds",
                   "The median duration of this server's last nine writes to the Raft log.",
                   status->flush_ms * UINT64_C(1000));
    append_seconds(out, "brood_loop_longest_turn_seconds",
                   "The longest iteration of the server's event loop in the last 10 to 20 seconds.",
                   status->longest_turn_us);
    append_seconds(out, "brood_loop_longest_turn_processor_seconds",
                   "The most CPU time used by one event loop iteration in the last 10 to 20 "
                   "seconds.",
                   status->longest_turn_processor_us);
    append_interventions(out, status);
    if (status->last_contact_ms != UINT64_MAX) {
        append_seconds(out, "brood_leader_last_contact_seconds",
                       "Time since the last contact with the leader.",
                       status->last_contact_ms * 1000);
    }
}

static uint64_t sum(const struct http_server *server, size_t offset)
{
    uint64_t total = 0;
    for (unsigned i = 0; i < server->thread_count; i++) {
        const char *counts = (const char *)&server->threads[i].counts;
        total +=
            atomic_load_explicit((const _Atomic uint64_t *)(counts + offset), memory_order_relaxed);
    }
    return total;
}

static void append_responses(GString *out, const struct http_server *server)
{
    append_head(out, "brood_http_requests_total", "counter", "HTTP requests completed.");
    for (size_t row = 0; row < ROUTES_MAX; row++) {
        const struct route *route = row < server->routes->count ? &server->routes->rows[row] : NULL;
        for (size_t class = 1; class < 6; class ++) {
            uint64_t count = sum(server, offsetof(struct request_counts, responses) +
                                             (row * 6 + class) * sizeof(uint64_t));
            if (count == 0) continue;
            g_string_append_printf(
                out,
                "brood_http_requests_total{method=\"%s\",route=\"%s\",status=\"%zuxx\"} "
                "%" G_GUINT64_FORMAT "\n",
                route != NULL ? http_method_name(route->method) : "",
                route != NULL ? route->pattern : "unknown", class, count);
        }
    }
}

static void append_durations(GString *out, const struct http_server *server)
{
    uint64_t below = 0;

    append_head(out, "brood_http_request_duration_seconds", "histogram",
                "Time from the request line to the last byte of the response. Excludes streams, "
                "forwarded requests and requests that waited for an event, such as blocking "
                "queries.");
    for (size_t i = 0; i <= DURATION_BUCKETS; i++) {
        below += sum(server, offsetof(struct request_counts, durations) + i * sizeof(uint64_t));
        if (i < DURATION_BUCKETS) {
            g_string_append_printf(
                out,
                "brood_http_request_duration_seconds_bucket{le=\"%g\"} %" G_GUINT64_FORMAT "\n",
                (double)request_bounds_us[i] / 1e6, below);
        }
    }
    g_string_append_printf(
        out,
        "brood_http_request_duration_seconds_bucket{le=\"+Inf\"} "
        "%" G_GUINT64_FORMAT "\n"
        "brood_http_request_duration_seconds_sum %.6f\n"
        "brood_http_request_duration_seconds_count %" G_GUINT64_FORMAT "\n",
        below, (double)sum(server, offsetof(struct request_counts, duration_sum_us)) / 1e6, below);
    append_value(out, "brood_http_waiting", "gauge",
                 "Requests that are waiting: blocking queries, operations, streams.",
                 sum(server, offsetof(struct request_counts, waiting)));
}

/* ------------------------------------------------------------------ services */

static const struct {
    const char *name, *type, *help;
    bool only_on_demand;
} service_metrics[] = {
    {"brood_service_replicas_wanted", "gauge",
     "Replicas that a service should run; 0 while it is stopped.", false},
    {"brood_service_replicas_ready", "gauge", "Replicas of a service that are ready.", false},
    {"brood_service_replicas_outdated", "gauge",
     "Replicas that have an earlier spec of their service.", false},
    {"brood_service_workers", "gauge", "Keys of an on-demand service.", true},
    {"brood_service_max_workers", "gauge", "The limit on keys.", true},
    {"brood_service_running", "gauge", "Workers of an on-demand service that are awake.", true},
    {"brood_service_max_running", "gauge", "The limit on workers that are awake.", true},
    {"brood_service_state_bytes", "gauge", "Stored state of an on-demand service.", true},
    {"brood_service_max_state_bytes", "gauge", "The limit on stored state.", true},
    {"brood_service_refusals_total", "counter",
     "Requests that this server has refused at the limits of an on-demand service.", true},
};

struct service_writer {
    struct refusal_counts *refusal_counts;
    GString *lines[G_N_ELEMENTS(service_metrics)]; /* a metric's lines must be contiguous */
};

static void write_service(const Brood__Service *service, struct service_writer *writer)
{
    uint32_t wanted = strcmp(service->desired, "running") == 0 ? service->count : 0;
    Brood__OnDemand limits = BROOD__ON_DEMAND__INIT;
    if (service->spec->on_demand != NULL) limits = *service->spec->on_demand;
    struct worker_refusals refusals =
        refusal_counts_get(writer->refusal_counts, service->name, service->create_index);
    const uint64_t values[G_N_ELEMENTS(service_metrics)] = {wanted,
                                                            service->ready,
                                                            service->outdated,
                                                            service->replicas + service->sleeping,
                                                            limits.max_workers,
                                                            service->replicas,
                                                            limits.max_running,
                                                            service->state_bytes,
                                                            limits.max_state_bytes,
                                                            refusals.count};
    for (size_t i = 0; i < G_N_ELEMENTS(service_metrics); i++) {
        if (service_metrics[i].only_on_demand && !service->on_demand) continue;
        g_string_append_printf(
            writer->lines[i], "%s{name=\"%s\",application=\"%s\"} %" G_GUINT64_FORMAT "\n",
            service_metrics[i].name, service->name, spec_application(service->spec), values[i]);
    }
}

static void append_services(GString *out, const struct service_writer *writer)
{
    for (size_t i = 0; i < G_N_ELEMENTS(service_metrics); i++) {
        append_head(out, service_metrics[i].name, service_metrics[i].type, service_metrics[i].help);
        g_string_append(out, writer->lines[i]->str);
    }
}

/* ------------------------------------------------------------------ rollouts */

static void append_rollouts(GString *out, struct request *request)
{
    /* A metric's lines must be contiguous. */
    g_autoptr(GString) steps = g_string_new(NULL), done = g_string_new(NULL);
    unsigned running = 0, paused = 0, awaiting_promotion = 0;
    EACH_ACTIVE_ROLLOUT (rollout, request_read_lock(request)) {
        const Brood__Rollout *head = rollout->head;
        if (head->state == ROLLOUT(RUNNING)) running++;
        else if (head->awaits_promotion) awaiting_promotion++;
        else paused++;
        g_autofree char *labels =
            g_strdup_printf("{id=\"%s\",application=\"%s\"}", head->id,
                            head->application != NULL ? head->application : "");
        g_string_append_printf(steps, "brood_rollout_steps%s %zu\n", labels, rollout->step_count);
        g_string_append_printf(done, "brood_rollout_steps_done%s %zu\n", labels,
                               rollout->by_state[STEP(DONE)]);
    }
    request_read_unlock(request);
    append_head(out, "brood_rollouts", "gauge", "Rollouts that have not ended, by state.");
    g_string_append_printf(out,
                           "brood_rollouts{state=\"running\"} %u\n"
                           "brood_rollouts{state=\"paused\"} %u\n"
                           "brood_rollouts{state=\"awaiting_promotion\"} %u\n",
                           running, paused, awaiting_promotion);
    append_head(out, "brood_rollout_steps", "gauge", "Steps of a rollout that has not ended.");
    g_string_append(out, steps->str);
    append_head(out, "brood_rollout_steps_done", "gauge",
                "Completed steps of a rollout that has not ended.");
    g_string_append(out, done->str);
}

/* ------------------------------------------------------------------ children */

/* Those before CHILD_UP exist for scheduled jobs. The others need ?children. */
enum child_metric {
    JOB_LAST_SUCCESS,
    JOB_NEXT_DUE,
    JOB_SUSPENDED,
    JOB_STARTED,
    JOB_SKIPPED,
    JOB_MISSED,
    CHILD_UP,
    CHILD_RESTARTS,
    JOB_FAILED,
    CHILD_METRICS
};

static const struct {
    const char *name, *type, *help;
} child_metrics[] = {
    {"brood_job_last_success_timestamp_seconds", "gauge",
     "When a run of a scheduled job last succeeded; 0 if none has."},
    {"brood_job_next_due_timestamp_seconds", "gauge",
     "The next due time of a job; 0 while it is not known."},
    {"brood_job_suspended", "gauge", "1 while a scheduled job is paused or stopped."},
    {"brood_job_started_total", "counter", "Scheduled runs that were started."},
    {"brood_job_skipped_total", "counter", "Scheduled runs that were skipped."},
    {"brood_job_missed_total", "counter", "Scheduled runs that were missed."},
    {"brood_child_up", "gauge", "1 while a child that should run is running, 0 while it is not."},
    {"brood_child_restarts_total", "counter",
     "Restarts of a child after an exit that was not requested."},
    {"brood_job_failed", "gauge",
     "1 after a run fails, until a later run succeeds or the failure is dismissed."},
};
static_assert(G_N_ELEMENTS(child_metrics) == CHILD_METRICS);

/* Jobs, and children that are stopped, completed or unknown, are neither up nor down. */
static bool is_wanted(const struct child_record *child)
{
    return child->desired == BROOD__DESIRED__DESIRED_RUNNING && !child->removing &&
           child->state != BROOD__CHILD_STATE__COMPLETED &&
           child->state != BROOD__CHILD_STATE__UNKNOWN && !spec_is_job(child->spec);
}

static uint64_t child_value(enum child_metric metric, const struct child_record *child)
{
    const Brood__ScheduleRecord *schedule = child->rare->schedule;
    switch (metric) {
    case JOB_LAST_SUCCESS: return child->rare->succeeded_at_ms / 1000;
    case JOB_NEXT_DUE: return schedule->next_due_at / 1000;
    case JOB_SUSPENDED:
        return schedule->paused || child->desired == BROOD__DESIRED__DESIRED_STOPPED;
    case JOB_STARTED: return schedule->started;
    case JOB_SKIPPED: return schedule->skipped;
    case JOB_MISSED: return schedule->missed;
    case CHILD_UP: return child->state == BROOD__CHILD_STATE__RUNNING;
    case CHILD_RESTARTS: return child_restarts(child);
    case JOB_FAILED: return child->rare->failed_run != 0;
    default: g_assert_not_reached();
    }
}

static void append_child(GString *out, enum child_metric metric, const struct child_record *child)
{
    if (metric == CHILD_UP && !is_wanted(child)) return;
    if (metric == JOB_FAILED && !spec_is_job(child->spec)) return;
    g_autofree char *name = metric_label_escape(child->name);
    const char *application = child_application(child);
    g_string_append_printf(out, "%s{name=\"%s\",application=\"%s\"} %" G_GUINT64_FORMAT "\n",
                           child_metrics[metric].name, name, application,
                           child_value(metric, child));
}

/* ------------------------------------------------------------------ the response */

#define CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"

/* The metrics that every server has. */
static void append_server(GString *out, struct request *request)
{
    const struct server_status *status = http_thread_status(request->thread);
    append_overview(out, request);
    append_raft(out, status);
    append_certificate(out, request->thread->server->options.tls, status);
    append_value(out, "brood_queue_length", "gauge",
                 "Proposals waiting for the server's event loop.",
                 proposals_waiting(request->thread->plane->proposals));
    append_responses(out, request->thread->server);
    append_head(out, OVERLOADS_METRIC, "counter",
                "Requests refused and connections closed because a client exceeded its share.");
    overloads_append_metric(request->thread->server->overloads, out);
    append_audit(out, request->thread->server->audit);
    append_durations(out, request->thread->server);
}

/* The progress of the leader's response. */
struct scrape {
    GString *head; /* what precedes the services; empty once it is written */
    struct service_writer services;
    char *last_service;
    enum child_metric metric, end_metric;
    GPtrArray *children; /* those for which `metric` is written */
    guint next_child;
};

static void scrape_free(void *data)
{
    struct scrape *scrape = data;
    g_string_free(scrape->head, TRUE);
    for (size_t i = 0; i < G_N_ELEMENTS(service_metrics); i++)
        g_string_free(scrape->services.lines[i], TRUE);
    g_free(scrape->last_service);
    g_clear_pointer(&scrape->children, g_ptr_array_unref);
    g_free(scrape);
}

static bool scrape_next_service(struct request *request)
{
    struct scrape *scrape = request->data;
    g_autofree char *after = g_steal_pointer(&scrape->last_service);
    message_autofree Brood__Service *service = NULL;
    const struct state *state = request_read_lock_again(request);
    struct record_walk services = walk_services(state, after);
    const struct workload *next = services.next(&services);
    if (next != NULL) service = workload_describe(state, next);
    request_read_unlock(request);
    if (service == NULL) return false;
    write_service(service, &scrape->services);
    scrape->last_service = g_strdup(service->name);
    return true;
}

static void begin_child_metric(struct request *request, GString *out)
{
    struct scrape *scrape = request->data;
    enum child_metric metric = scrape->metric;
    append_head(out, child_metrics[metric].name, child_metrics[metric].type,
                child_metrics[metric].help);
    if (metric != JOB_LAST_SUCCESS && metric != CHILD_UP) return;
    g_clear_pointer(&scrape->children, g_ptr_array_unref);
    const struct state *state = request_read_lock_again(request);
    scrape->children =
        children_collect(metric == CHILD_UP ? walk_children(state, NULL) : walk_scheduled(state));
    request_read_unlock(request);
}

static bool write_scrape(struct request *request, GString *out)
{
    struct scrape *scrape = request->data;
    if (scrape->head->len > 0) {
        g_string_append(out, scrape->head->str);
        g_string_truncate(scrape->head, 0);
        append_services(out, &scrape->services);
    }
    if (scrape->next_child == 0) begin_child_metric(request, out);
    if (scrape->next_child < scrape->children->len) {
        append_child(out, scrape->metric, scrape->children->pdata[scrape->next_child]);
        scrape->next_child++;
        return true;
    }
    scrape->next_child = 0;
    scrape->metric++;
    return scrape->metric < scrape->end_metric;
}

static void respond_scrape(struct request *request)
{
    slices_respond(request, CONTENT_TYPE, write_scrape);
}

/* A follower's state can be arbitrarily old, and would then hide a problem or invent one. So only
 * the leader describes the cluster. */
static void begin_scrape(struct request *request, const Brood__ClusterProblems *problems,
                         bool leads)
{
    bool with_children = false;
    if (!request_flag(request, "children", &with_children)) return;
    GString *out = g_string_sized_new(8192);
    append_server(out, request);
    if (!leads) {
        response_text(request, MHD_HTTP_OK, CONTENT_TYPE, g_string_free(out, FALSE));
        return;
    }
    append_problems(out, problems);
    append_counts(out, request);
    append_rollouts(out, request);
    append_tokens(out, request);

    struct scrape *scrape = g_new0(struct scrape, 1);
    scrape->head = out;
    scrape->end_metric = with_children ? CHILD_METRICS : CHILD_UP;
    scrape->services.refusal_counts = request->thread->server->refusal_counts;
    for (size_t i = 0; i < G_N_ELEMENTS(service_metrics); i++)
        scrape->services.lines[i] = g_string_new(NULL);
    request_set_data(request, scrape, scrape_free);
    slices_run(request, scrape_next_service, respond_scrape);
}

void metrics_get(struct request *request)
{
    if (http_thread_status(request->thread)->leads)
        problems_find(request, NULL, SEVERITY(INFO), begin_scrape);
    else begin_scrape(request, NULL, false);
}
