#include "cli/status.h"
#include "cli/output/human.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include "cli/wait/rollout_wait.h"
#include "model/json/json.h"
#include "model/json/json_tree.h"
#include <glib.h>
#include <stdarg.h>
#include <string.h>

#define STARTING_MAX_MS 60000

const char *const status_child_filters[] = {"state=failed",
                                            "state=backoff",
                                            "state=lost",
                                            "state=unknown",
                                            "state=pending",
                                            "state=starting",
                                            "state=stopping",
                                            "failed_run",
                                            "state=running&fetch_failed",
                                            NULL};

static void add_problem(cJSON *status, const char *subject, const char *advice, const char *format,
                        ...) __attribute__((format(printf, 4, 5)));
static void add_problem(cJSON *status, const char *subject, const char *advice, const char *format,
                        ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *detail = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    cJSON *problem = cJSON_CreateObject();
    cJSON_AddStringToObject(problem, "subject", subject);
    cJSON_AddStringToObject(problem, "detail", detail);
    cJSON_AddStringToObject(problem, "advice", advice);
    cJSON_AddItemToArray(json_member(status, "problems"), problem);
}

static void add_note(cJSON *status, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void add_note(cJSON *status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *note = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    cJSON_AddItemToArray(json_member(status, "notes"), cJSON_CreateString(note));
}

static const char *reason_of(const cJSON *json)
{
    const char *reason = json_string(json, "reason");
    return reason == NULL || *reason == '\0' ? "no reason is known yet" : reason;
}

/* ---------------------------------------------------------------- servers */

static const struct {
    const char *code, *advice; /* NULL: another line reports it in more detail */
} alarms[] = {
    {"nodes_lost", NULL},
    {"data_unavailable", NULL},
    {"server_unreachable",
     "start it again as it was; if it is lost for good: brood cluster replace OLD NEW"},
    {"server_failed", "look at its disk; once that works, the server restarts"},
    {"disk_low", "make room on the disk of its data directory"},
    {"certificate_expires", "put a new certificate in its place: the server reads it by itself"},
    {"agent_certificate_expires", "brood tls cert --agent NODE, and put the files in their place"},
    {"insecure", "give the cluster certificates: brood tls --help"},
    {"credentials_refused", "mend the files that are named: the server reads them by itself"},
    {"blobs_missing", "make room on its disk, or push the files again: brood blobs --missing"},
    {"snapshot_failed", "look at the folder of --snapshot-dir, and at its disk"},
    {"no_leader", "start the other servers: most of them must reach each other"},
    {"leader_silent", "look at the network between the servers"},
    {"catching_up", "wait, and stop no other server meanwhile; if it lasts, look at its disk"},
    {"moves_held",
     "bring the nodes back; those that are dead for good: brood nodes confirm-dead NODE"},
    {"lease_unconfirmed", "bring the nodes back, or check that they are off before you confirm"},
    {"era_unsettled", "bring the nodes back, or check that they are off before you confirm"},
    {"nodes_set_aside", "brood nodes; then the log of that node's agent"},
    {"foreign_agents",
     "if this cluster is new by mistake, mount the servers' data directories and restart them; "
     "otherwise see 'brood agent status' on that node"},
    {"agent_waits", "look at that node's disk, and at its agent's log"},
    {"schedule_error", "install tzdata on every server; 'brood show JOB' has the error"},
    {"schedules_ahead",
     "correct the servers' clocks; then wait, or remove those jobs and create them again"},
};

static void judge_alarm(cJSON *status, const Brood__Alarm *alarm, const char *subject)
{
    const char *advice = "brood cluster";
    for (size_t i = 0; i < G_N_ELEMENTS(alarms); i++)
        if (strcmp(alarms[i].code, alarm->code) == 0) advice = alarms[i].advice;
    if (advice != NULL) add_problem(status, subject, advice, "%s", alarm->detail);
}

/* `only_code` may be NULL. */
static void add_warnings(cJSON *status, const Brood__Cluster *cluster, const char *only_code)
{
    for (size_t i = 0; i < cluster->n_warnings; i++) {
        const Brood__Alarm *warning = cluster->warnings[i];
        if (only_code != NULL && strcmp(warning->code, only_code) != 0) continue;
        cJSON_AddItemToArray(json_member(status, "warnings"), cJSON_CreateString(warning->detail));
    }
}

/* Alarms about nodes, and warnings about the cluster, are left out: every server has the same ones.
 */
static void judge_server(cJSON *status, const struct status_server *server)
{
    g_autofree char *subject = g_strdup_printf("server %" G_GUINT64_FORMAT, server->id);
    if (server->cluster == NULL) {
        add_note(status, "%s did not report its status: %s", subject, server->error);
        return;
    }
    for (size_t i = 0; i < server->cluster->n_alarms; i++) {
        const Brood__Alarm *alarm = server->cluster->alarms[i];
        if (!g_str_has_prefix(alarm->code, "nodes_")) judge_alarm(status, alarm, subject);
    }
    add_warnings(status, server->cluster, "lease_option_ignored");
    add_warnings(status, server->cluster, "foreign_agents");
}

/* ---------------------------------------------------------------- nodes */

static bool is_in(const char *state, const char *one, const char *other)
{
    return g_strcmp0(state, one) == 0 || g_strcmp0(state, other) == 0;
}

static void judge_node(cJSON *status, const cJSON *node)
{
    const char *name = json_string(node, "name"), *state = json_string(node, "state");
    g_autofree char *subject = g_strconcat("node ", name, NULL);
    if (g_strcmp0(state, "silent") == 0) {
        add_problem(status, subject, "look at its machine, its network and its agent", "silent: %s",
                    reason_of(node));
    } else if (g_strcmp0(state, "lost") == 0) {
        g_autofree char *advice = g_strdup_printf(
            "start its agent again; if it is gone for good: brood nodes rm %s", name);
        add_problem(status, subject, advice, "lost: %s", reason_of(node));
    } else if (is_in(state, "drained", "draining")) {
        add_note(status, "node %s is %s: brood undrain %s allows children on it again", name, state,
                 name);
    } else if (g_strcmp0(state, "leaving") == 0) {
        add_note(status, "node %s is shutting down: each of its children moves once it has stopped",
                 name);
    } else if (g_strcmp0(state, "left") == 0) {
        add_note(status, "node %s has left: its agent was stopped; brood nodes rm %s forgets it",
                 name, name);
    }
}

/* ---------------------------------------------------------------- children */

static void judge_supervisor(cJSON *status, const cJSON *supervisor)
{
    const char *reason = json_string(supervisor, "reason"), *name = json_string(supervisor, "name");
    if (reason == NULL || *reason == '\0') return;
    g_autofree char *subject = g_strconcat("supervisor ", name, NULL);
    add_problem(status, subject, "mend what is named, then start its children", "%s", reason);
}

/* The node's own line covers its children. */
static bool is_on_lost_node(const cJSON *child, const cJSON *nodes)
{
    const cJSON *node = NULL;
    cJSON_ArrayForEach(node, nodes)
    {
        if (g_strcmp0(json_string(node, "name"), json_string(child, "node")) == 0)
            return is_in(json_string(node, "state"), "silent", "lost");
    }
    return false;
}

/* From the events, because `started_at` may belong to the previous process. 0 if the event is too
 * old to be kept. */
static int64_t starting_since_ms(const cJSON *events)
{
    int64_t since_ms = 0;
    for (int i = cJSON_GetArraySize(events) - 1; i >= 0; i--) {
        const cJSON *event = cJSON_GetArrayItem(events, i);
        const char *at = json_string(event, "at");
        if (!json_is(event, "state", "starting")) continue;
        if (json_is(event, "previous_state", "starting")) continue;
        if (at != NULL) human_parse_time(at, &since_ms);
        break;
    }
    return since_ms;
}

/* It has ended well, and waits for backoff.min_ms. */
static bool is_pausing(const cJSON *child)
{
    const cJSON *backoff = json_member(json_member(child, "spec"), "backoff");
    return json_string(child, "failure") == NULL && json_number(backoff, "min_ms") > 0;
}

/* One that is just being placed, started or stopped has no problem yet. */
static bool has_problem(const cJSON *child, const cJSON *nodes, int64_t now_ms)
{
    const char *state = json_string(child, "state"), *reason = json_string(child, "reason");
    if (is_in(state, "unknown", "lost")) return !is_on_lost_node(child, nodes);
    const cJSON *events = json_member(child, "events");
    if (g_strcmp0(state, "pending") == 0) return reason != NULL && *reason != '\0';
    if (g_strcmp0(state, "stopping") == 0) return json_true(child, "unkillable");
    if (g_strcmp0(state, "backoff") == 0) return !is_pausing(child);
    if (g_strcmp0(state, "starting") != 0) return true;
    return events != NULL && now_ms - starting_since_ms(events) > STARTING_MAX_MS;
}

/* The failure of a job, or of one of its attempts, is a result, not a problem of the cluster. A job
 * has a problem only if it cannot get a node, start or stop, or if its node is not heard. */
static bool is_unhindered_job(const cJSON *child)
{
    static const char *const hindered[] = {"pending", "starting", "stopping",
                                           "unknown", "lost",     NULL};
    return json_is(json_member(child, "spec"), "restart", "temporary") &&
           !g_strv_contains(hindered, json_string_or_empty(child, "state"));
}

static void judge_failed_jobs(cJSON *status, const cJSON *children)
{
    const cJSON *child = NULL, *first = NULL;
    int count = 0;
    cJSON_ArrayForEach(child, children)
    {
        if (!cJSON_IsObject(json_member(child, "failed_run"))) continue;
        if (count++ == 0) first = child;
    }
    if (first == NULL) return;
    const char *name = name_of(first);
    const cJSON *run = json_member(first, "failed_run");
    add_note(status,
             "jobs that have failed: %d; %s: %s (brood logs %s --run %.0f; brood dismiss %s)",
             count, name, reason_of(run), name, json_number(run, "number"), name);
}

static void judge_child(cJSON *status, const cJSON *child, const struct status_known *known)
{
    const char *name = name_of(child);
    const char *state = json_string(child, "state");
    g_autofree char *subject = g_strconcat("child ", name, NULL);
    if (json_true(json_member(child, "binding"), "waits")) {
        const char *advice = "resolve what keeps it from starting; use --rebind only if its data "
                             "is lost, or you have copied it";
        add_problem(status, subject, advice, "%s: %s", state, reason_of(child));
        return;
    }
    if (is_unhindered_job(child) || !has_problem(child, known->nodes, known->now_ms)) return;
    bool has_run = is_in(state, "failed", "backoff") || g_strcmp0(state, "starting") == 0;
    g_autofree char *advice =
        g_strdup_printf(has_run ? "brood logs %s; brood show %s" : "brood show %s", name, name);
    add_problem(status, subject, advice, "%s: %s", state, reason_of(child));
}

static void judge_service(cJSON *status, const cJSON *service)
{
    if (!json_true(service, "mixed")) return;
    g_autofree char *subject = g_strconcat("service ", name_of(service), NULL);
    g_autofree char *detail = service_mixed_detail(service),
                    *advice = service_mixed_advice(service);
    add_problem(status, subject, advice, "%s", detail);
}

static void judge_paused(cJSON *status, const cJSON *deployment)
{
    const char *id = json_string_or_empty(deployment, "id");
    g_autofree char *subject = g_strconcat("deployment ", id, NULL);
    g_autofree char *advice = rollout_next_commands(deployment);
    if (cJSON_GetArraySize(json_member(deployment, "failing")) > 0)
        add_problem(status, subject, advice, "paused: %s", reason_of(deployment));
    else if (json_true(deployment, "awaits_promotion"))
        add_note(status, "%s awaits promotion: %s", subject, advice);
    else add_note(status, "%s is paused: %s", subject, advice);
}

/* ---------------------------------------------------------------- all */

static cJSON *status_new(void)
{
    cJSON *status = cJSON_CreateObject();
    cJSON_AddBoolToObject(status, "ok", false);
    cJSON_AddStringToObject(status, "summary", "");
    cJSON_AddNullToObject(status, "cluster_id");
    cJSON_AddNullToObject(status, "tolerance");
    cJSON_AddArrayToObject(status, "problems");
    cJSON_AddArrayToObject(status, "warnings");
    cJSON_AddArrayToObject(status, "notes");
    return status;
}

static char *count_text(int count, const char *one, const char *many)
{
    return g_strdup_printf("%d %s", count, count == 1 ? one : many);
}

static void summarise(cJSON *status, const struct status_known *known)
{
    const cJSON *item = NULL;
    int ready = 0, children = 0;
    cJSON_ArrayForEach(item, known->nodes) ready += json_is(item, "state", "ready");
    cJSON_ArrayForEach(item, known->supervisors)
    {
        const cJSON *counts = json_member(item, "counts");
        children += (int)json_number(counts, "specs");
    }
    g_autofree char *first = count_text((int)known->cluster->n_servers, "server", "servers");
    g_autofree char *second = count_text(ready, "node that is ready", "nodes that are ready");
    g_autofree char *third = count_text(children, "child", "children");
    g_autofree char *text = g_strjoin(", ", first, second, third, NULL);
    cJSON_ReplaceItemInObjectCaseSensitive(status, "summary", cJSON_CreateString(text));
    cJSON_ReplaceItemInObjectCaseSensitive(status, "cluster_id",
                                           cJSON_CreateString(known->cluster->cluster_id));
    if (known->cluster->tolerance == NULL) return;
    cJSON_ReplaceItemInObjectCaseSensitive(status, "tolerance",
                                           json_encode(&known->cluster->tolerance->base));
}

static void conclude(cJSON *status)
{
    const cJSON *problems = json_member(status, "problems");
    bool ok = cJSON_GetArraySize(problems) == 0;
    cJSON_ReplaceItemInObjectCaseSensitive(status, "ok", cJSON_CreateBool(ok));
}

cJSON *status_judge(const struct status_known *known)
{
    cJSON *status = status_new();
    const cJSON *item = NULL;
    for (size_t i = 0; i < known->cluster->n_alarms; i++)
        judge_alarm(status, known->cluster->alarms[i], "cluster");
    add_warnings(status, known->cluster, NULL);
    for (size_t i = 0; i < known->server_count; i++)
        if (known->servers[i].id != known->cluster->answered_by)
            judge_server(status, &known->servers[i]);
    cJSON_ArrayForEach(item, known->nodes) judge_node(status, item);
    cJSON_ArrayForEach(item, known->supervisors) judge_supervisor(status, item);
    cJSON_ArrayForEach(item, known->services) judge_service(status, item);
    cJSON_ArrayForEach(item, known->children) judge_child(status, item, known);
    cJSON_ArrayForEach(item, known->paused) judge_paused(status, item);
    judge_failed_jobs(status, known->children);
    summarise(status, known);
    conclude(status);
    return status;
}

cJSON *status_unknown(const char *why, bool responded)
{
    cJSON *status = status_new();
    add_problem(status, "cluster",
                responded ? "most servers must reach each other: brood cluster shows what one knows"
                          : "look whether a server runs there, and at the network",
                "%s", why);
    add_note(status, "children may still be running: on a node, 'brood agent status' shows its "
                     "children and its lease without a server");
    return status;
}
