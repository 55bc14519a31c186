/* metrics.c — what the threads count, and /metrics in Prometheus' text form. */
#include "http/metrics.h"

#include "controlplane/decide/token_review.h"
#include "http/api/cluster_leases.h"
#include "http/api/handlers.h"
#include "http/api/problems.h"
#include "http/api/services.h"
#include "http/auth/audit.h"
#include "http/http_thread.h"
#include "http/render.h"
#include "http/response.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/deployments.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/schedules.h"

#include <string.h>

static const uint64_t bounds_us[METRICS_BUCKETS] = {50,   100,   250,   500,    1000,    2500,
                                                    5000, 10000, 50000, 250000, 1000000, 5000000};

/* The thread alone writes its counters; others may read at any time. */
static void add(uint64_t *counter, uint64_t amount)
{
    __atomic_store_n(counter, *counter + amount, __ATOMIC_RELAXED);
}

static uint64_t get(const uint64_t *counter)
{
    return __atomic_load_n(counter, __ATOMIC_RELAXED);
}

void metrics_count(struct metrics *metrics, const struct route *route, unsigned status,
                   uint64_t duration_us)
{
    size_t row = route == NULL ? ROUTES_MAX - 1 : (size_t)(route - routes);
    size_t bucket = 0;

    add(&metrics->responses[row][MIN(status / 100, 5)], 1);
    if (duration_us == UINT64_MAX) return;
    while (bucket < METRICS_BUCKETS && duration_us > bounds_us[bucket])
        bucket++;
    add(&metrics->durations[bucket], 1);
    add(&metrics->duration_sum_us, duration_us);
}

void metrics_set_waiting(struct metrics *metrics, uint64_t waiting)
{
    __atomic_store_n(&metrics->waiting, waiting, __ATOMIC_RELAXED);
}

/* ------------------------------------------------------------------ the text */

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
    message_autofree Brood__Tolerance *tolerance = cluster_leases_tolerance(thread, state);
    if (thread->status.leads) append_round_trip(out, thread, state);
    request_read_unlock(request);
    append_value(out, "brood_revision", "gauge", "Revision of this server's state.",
                 request->shown_index);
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

/* No subject needs escaping: each is a valid name or a number. The right to read the metrics
 * covers all subjects, even without the right to read their records. */
static void append_problems(GString *out, struct request *request)
{
    message_autofree Brood__ClusterProblems *problems =
        problems_find(request, NULL, SEVERITY(INFO));
    append_head(out, "brood_problems", "gauge", "Problems as in GET /v1/status, by code.");
    for (size_t i = 0; i < problems->n_counts; i++) {
        g_string_append_printf(out, "brood_problems{code=\"%s\"} %u\n", problems->counts[i]->key,
                               problems->counts[i]->value);
    }
    append_head(out, "brood_problem", "gauge", "1 for each problem listed by GET /v1/status.");
    for (size_t i = 0; i < problems->n_items; i++) {
        const Brood__ClusterProblem *problem = problems->items[i];
        g_string_append_printf(
            out,
            "brood_problem{id=\"%s\",code=\"%s\",subject_type=\"%s\",subject=\"%s\","
            "severity=\"%s\"} 1\n",
            problem->id, problem->code, problem->subject_type, problem->subject,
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
                "Times that a known libraft fault was prevented, by hazard (docs/decisions/0002).");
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
    if (status->backups.found.newest_ms != 0) {
        append_value(out, "brood_snapshot_copy_timestamp_seconds", "gauge",
                     "When the newest snapshot in --snapshot-dir was saved (leader only).",
                     status->backups.found.newest_ms / 1000);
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
    for (unsigned i = 0; i < server->thread_count; i++)
        total += get((const uint64_t *)((const char *)&server->threads[i].metrics + offset));
    return total;
}

static void append_responses(GString *out, const struct http_server *server)
{
    append_head(out, "brood_http_requests_total", "counter", "HTTP requests completed.");
    for (size_t row = 0; row < ROUTES_MAX; row++) {
        for (size_t class = 1; class < 6; class ++) {
            uint64_t count = sum(server, offsetof(struct metrics, responses) +
                                             (row * 6 + class) * sizeof(uint64_t));
            if (count == 0) continue;
            g_string_append_printf(
                out,
                "brood_http_requests_total{method=\"%s\",route=\"%s\",status=\"%zuxx\"} "
                "%" G_GUINT64_FORMAT "\n",
                row < route_count ? http_method_name(routes[row].method) : "",
                row < route_count ? routes[row].pattern : "unknown", class, count);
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
    for (size_t i = 0; i <= METRICS_BUCKETS; i++) {
        below += sum(server, offsetof(struct metrics, durations) + i * sizeof(uint64_t));
        if (i < METRICS_BUCKETS) {
            g_string_append_printf(
                out,
                "brood_http_request_duration_seconds_bucket{le=\"%g\"} %" G_GUINT64_FORMAT "\n",
                (double)bounds_us[i] / 1e6, below);
        }
    }
    g_string_append_printf(
        out,
        "brood_http_request_duration_seconds_bucket{le=\"+Inf\"} "
        "%" G_GUINT64_FORMAT "\n"
        "brood_http_request_duration_seconds_sum %.6f\n"
        "brood_http_request_duration_seconds_count %" G_GUINT64_FORMAT "\n",
        below, (double)sum(server, offsetof(struct metrics, duration_sum_us)) / 1e6, below);
    append_value(out, "brood_http_waiting", "gauge",
                 "Requests that are waiting: blocking queries, operations, streams.",
                 sum(server, offsetof(struct metrics, waiting)));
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
     "Replicas that have an earlier revision of their service.", false},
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

static bool write_service(const Brood__Service *service, void *data)
{
    struct service_writer *writer = data;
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
            writer->lines[i], "%s{name=\"%s\",supervisor=\"%s\"} %" G_GUINT64_FORMAT "\n",
            service_metrics[i].name, service->name, service->spec->supervisor, values[i]);
    }
    return true;
}

static void append_services(GString *out, struct request *request)
{
    struct service_writer writer = {.refusal_counts = request->thread->server->refusal_counts};
    for (size_t i = 0; i < G_N_ELEMENTS(service_metrics); i++)
        writer.lines[i] = g_string_new(NULL);
    services_each(request, NULL, write_service, &writer);
    for (size_t i = 0; i < G_N_ELEMENTS(service_metrics); i++) {
        append_head(out, service_metrics[i].name, service_metrics[i].type, service_metrics[i].help);
        g_string_append(out, writer.lines[i]->str);
        g_string_free(writer.lines[i], TRUE);
    }
}

/* ------------------------------------------------------------------ deployments */

static void append_deployments(GString *out, struct request *request)
{
    /* A metric's lines must be contiguous. */
    g_autoptr(GString) steps = g_string_new(NULL), done = g_string_new(NULL);
    unsigned running = 0, paused = 0, awaiting_promotion = 0;
    EACH_ACTIVE_DEPLOYMENT (deployment, request_read_lock(request)) {
        const Brood__Deployment *head = deployment->head;
        if (head->state == DEPLOYMENT(RUNNING)) running++;
        else if (head->awaits_promotion) awaiting_promotion++;
        else paused++;
        g_autofree char *labels = g_strdup_printf("{id=\"%s\",supervisor=\"%s\"}", head->id,
                                                  head->supervisor != NULL ? head->supervisor : "");
        g_string_append_printf(steps, "brood_deployment_steps%s %zu\n", labels,
                               deployment->step_count);
        g_string_append_printf(done, "brood_deployment_steps_done%s %zu\n", labels,
                               deployment->by_state[STEP(DONE)]);
    }
    request_read_unlock(request);
    append_head(out, "brood_deployments", "gauge", "Deployments that have not ended, by state.");
    g_string_append_printf(out,
                           "brood_deployments{state=\"running\"} %u\n"
                           "brood_deployments{state=\"paused\"} %u\n"
                           "brood_deployments{state=\"awaiting_promotion\"} %u\n",
                           running, paused, awaiting_promotion);
    append_head(out, "brood_deployment_steps", "gauge",
                "Steps of a deployment that has not ended.");
    g_string_append(out, steps->str);
    append_head(out, "brood_deployment_steps_done", "gauge",
                "Completed steps of a deployment that has not ended.");
    g_string_append(out, done->str);
}

/* ------------------------------------------------------------------ schedules */

static const struct {
    const char *name, *type, *help;
} schedule_metrics[] = {
    {"brood_job_last_success_timestamp_seconds", "gauge",
     "When a run of a scheduled job last succeeded; 0 if none has."},
    {"brood_job_next_due_timestamp_seconds", "gauge",
     "The next due time of a job; 0 while it is not known."},
    {"brood_job_suspended", "gauge", "1 while a scheduled job is paused or stopped."},
    {"brood_job_started_total", "counter", "Scheduled runs that were started."},
    {"brood_job_skipped_total", "counter", "Scheduled runs that were skipped."},
    {"brood_job_missed_total", "counter", "Scheduled runs that were missed."},
};

static void write_schedule(const struct child_record *child, GString *const *lines)
{
    const Brood__ScheduleRecord *record = child->rare->schedule;
    const uint64_t values[G_N_ELEMENTS(schedule_metrics)] = {
        child->rare->succeeded_at_ms / 1000,
        record->next_due_at / 1000,
        record->paused || child->desired == BROOD__DESIRED__DESIRED_STOPPED,
        record->started,
        record->skipped,
        record->missed};
    for (size_t i = 0; i < G_N_ELEMENTS(schedule_metrics); i++) {
        g_string_append_printf(
            lines[i], "%s{name=\"%s\",supervisor=\"%s\"} %" G_GUINT64_FORMAT "\n",
            schedule_metrics[i].name, child->name, child->spec->supervisor, values[i]);
    }
}

static void append_schedules(GString *out, struct request *request)
{
    GString *lines[G_N_ELEMENTS(schedule_metrics)];
    g_autoptr(GPtrArray) jobs = children_collect(walk_scheduled(request_read_lock(request)));
    request_read_unlock(request);
    for (size_t i = 0; i < G_N_ELEMENTS(lines); i++)
        lines[i] = g_string_new(NULL);
    for (guint i = 0; i < jobs->len; i++)
        write_schedule(jobs->pdata[i], lines);
    for (size_t i = 0; i < G_N_ELEMENTS(lines); i++) {
        append_head(out, schedule_metrics[i].name, schedule_metrics[i].type,
                    schedule_metrics[i].help);
        g_string_append(out, lines[i]->str);
        g_string_free(lines[i], TRUE);
    }
}

/* ------------------------------------------------------------------ ?children */

/* Children per hold of the read lock. */
#define WRITTEN_AT_ONCE 1000

/* Jobs, and children that are stopped, completed or unknown, are neither up nor down. */
static bool is_wanted(const struct child_record *child)
{
    return child->desired == BROOD__DESIRED__DESIRED_RUNNING && !child->removing &&
           child->state != BROOD__CHILD_STATE__COMPLETED &&
           child->state != BROOD__CHILD_STATE__UNKNOWN && !spec_is_job(child->spec);
}

static void append_children(GString *out, struct request *request)
{
    /* A metric's lines must be contiguous. */
    g_autoptr(GString) up = g_string_new(NULL), restarts = g_string_new(NULL),
                       failed = g_string_new(NULL);
    char *resume = NULL;
    do {
        g_autofree char *after = g_steal_pointer(&resume);
        size_t written = 0;
        EACH_CHILD (child, walk_children(request_read_lock(request), after)) {
            const char *supervisor = child->spec->supervisor;
            if (is_wanted(child)) {
                g_string_append_printf(up, "brood_child_up{name=\"%s\",supervisor=\"%s\"} %d\n",
                                       child->name, supervisor,
                                       child->state == BROOD__CHILD_STATE__RUNNING);
            }
            if (spec_is_job(child->spec)) {
                g_string_append_printf(failed,
                                       "brood_job_failed{name=\"%s\",supervisor=\"%s\"} %d\n",
                                       child->name, supervisor, child->rare->failed_run != 0);
            }
            g_string_append_printf(restarts,
                                   "brood_child_restarts_total{name=\"%s\",supervisor=\"%s\"} %u\n",
                                   child->name, supervisor, child_restarts(child));
            if (++written < WRITTEN_AT_ONCE) continue;
            resume = g_strdup(child->name);
            break;
        }
        request_read_unlock(request);
    } while (resume != NULL);
    g_string_append_printf(
        out,
        "# HELP brood_child_up 1 while a child that should run is running, 0 while it is not.\n"
        "# TYPE brood_child_up gauge\n"
        "%s# HELP brood_child_restarts_total Restarts of a child after an exit that was not "
        "requested.\n"
        "# TYPE brood_child_restarts_total counter\n"
        "%s# HELP brood_job_failed 1 after a run fails, until a later run succeeds or the failure "
        "is dismissed.\n"
        "# TYPE brood_job_failed gauge\n"
        "%s",
        up->str, restarts->str, failed->str);
}

void metrics_get(struct request *request)
{
    bool with_children = false;

    if (!request_flag(request, "children", &with_children)) return;
    GString *out = g_string_sized_new(8192);
    const struct server_status *status = http_thread_status(request->thread);
    append_overview(out, request);
    /* A follower's state can be arbitrarily old, and would then hide a problem or invent one. */
    if (status->leads) {
        append_problems(out, request);
        append_counts(out, request);
        append_deployments(out, request);
        append_services(out, request);
        append_schedules(out, request);
        append_tokens(out, request);
        if (with_children) append_children(out, request);
    }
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
    response_text(request, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8",
                  g_string_free(out, FALSE));
}
