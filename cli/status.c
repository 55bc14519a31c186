#include "cli/status.h"
#include "cli/output/show.h"
#include "cli/wait/rollout_wait.h"
#include "lib/base/each.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include <glib.h>
#include <stdarg.h>
#include <string.h>

static void add_problem(cJSON *status, const char *subject, const char *advice, const char *detail)
{
    cJSON *problem = cJSON_CreateObject();
    cJSON_AddStringToObject(problem, "subject", subject);
    cJSON_AddStringToObject(problem, "detail", detail);
    cJSON_AddStringToObject(problem, "advice", advice);
    cJSON_AddItemToArray(json_member(status, "problems"), problem);
}

G_GNUC_PRINTF(2, 3) static void add_note(cJSON *status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *note = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    cJSON_AddItemToArray(json_member(status, "notes"), cJSON_CreateString(note));
}

/* ---------------------------------------------------------------- problems and warnings */

/* The follower that raised this alarm about itself; 0 if the leader raised it. */
static uint64_t follower_of(const struct status_known *known, const cJSON *alarm)
{
    if (!json_is(alarm, "subject_type", "server")) return 0;
    uint64_t id = g_ascii_strtoull(json_string_or_empty(alarm, "subject"), NULL, 10);
    /* The leader also raises alarms about followers, which these do not know of. */
    EACH_REPEATED (const Brood__Alarm, of_leader, known->cluster, alarms) {
        if (of_leader->server == id && json_is(alarm, "code", of_leader->code)) return 0;
    }
    return id != known->cluster->answered_by ? id : 0;
}

static bool has_responded(const struct status_known *known, uint64_t server)
{
    for (size_t i = 0; i < known->server_count; i++)
        if (known->servers[i].id == server) return known->servers[i].cluster != NULL;
    return false;
}

/* Adds either the alarms or the other problems. The text of the leader's alarms names their server
 * or node. A follower's own response is newer than the leader's copy, and replaces it. */
static void add_leader_problems(cJSON *status, const struct status_known *known, bool alarms)
{
    JSON_EACH (problem, json_member(known->problems, "items")) {
        if (json_true(problem, "alarm") != alarms) continue;
        uint64_t follower = follower_of(known, problem);
        if (follower != 0 && has_responded(known, follower)) continue;
        g_autofree char *subject = g_strconcat(json_string_or_empty(problem, "subject_type"), " ",
                                               json_string_or_empty(problem, "subject"), NULL);
        add_problem(status, alarms && follower == 0 ? "cluster" : subject,
                    json_string_or_empty(problem, "advice"),
                    json_string_or_empty(problem, "detail"));
    }
}

/* `only_code` may be NULL. */
static void add_warnings(cJSON *status, const Brood__Cluster *cluster, const char *only_code)
{
    EACH_REPEATED (const Brood__Alarm, warning, cluster, warnings) {
        if (only_code != NULL && strcmp(warning->code, only_code) != 0) continue;
        cJSON_AddItemToArray(json_member(status, "warnings"), cJSON_CreateString(warning->detail));
    }
}

/* Takes only what a follower reports about itself: the leader has reported the rest. */
static void add_follower(cJSON *status, const struct status_server *server)
{
    g_autofree char *subject = g_strdup_printf("server %" G_GUINT64_FORMAT, server->id);
    if (server->cluster == NULL) {
        add_note(status, "%s did not report its status: %s", subject, server->error);
        return;
    }
    EACH_REPEATED (const Brood__Alarm, alarm, server->cluster, alarms) {
        if (alarm->server != server->id) continue;
        add_problem(status, subject, alarm->advice != NULL ? alarm->advice : "brood cluster",
                    alarm->detail);
    }
    add_warnings(status, server->cluster, "lease_option_ignored");
    add_warnings(status, server->cluster, "foreign_agents");
}

/* ---------------------------------------------------------------- notes */

static void note_node(cJSON *status, const cJSON *node)
{
    const char *name = json_string(node, "name");
    if (json_is(node, "state", "drained") || json_is(node, "state", "draining")) {
        add_note(status, "node %s is %s; run 'brood undrain %s' to allow children on it again",
                 name, json_string(node, "state"), name);
    } else if (json_is(node, "state", "leaving")) {
        add_note(status,
                 "node %s is shutting down: each child stops first, and then moves to another "
                 "node",
                 name);
    } else if (json_is(node, "state", "left")) {
        add_note(
            status,
            "node %s has left because its agent was stopped; run 'brood nodes rm %s' to remove it",
            name, name);
    }
}

/* Failed scheduled jobs are reported as problems instead. */
static void note_failed_jobs(cJSON *status, const cJSON *jobs)
{
    const cJSON *first = NULL;
    int count = 0;
    JSON_EACH (job, jobs) {
        if (cJSON_IsObject(json_member(job, "schedule"))) continue;
        if (count++ == 0) first = job;
    }
    if (first == NULL) return;
    const char *name = name_of(first);
    const cJSON *run = json_member(first, "failed_run");
    add_note(status,
             "failed jobs: %d, including %s (%s); run 'brood logs %s --run %.0f' to see its "
             "output, or 'brood dismiss %s' to clear the failure",
             count, name, json_string_or_empty(run, "reason"), name, json_number(run, "number"),
             name);
}

/* A deployment that was paused by a failure is reported as a problem instead. */
static void note_paused(cJSON *status, const cJSON *deployment)
{
    if (cJSON_GetArraySize(json_member(deployment, "failing")) > 0) return;
    g_autofree char *commands = rollout_next_commands(deployment);
    add_note(status, "deployment %s %s: %s", json_string_or_empty(deployment, "id"),
             json_true(deployment, "awaits_promotion") ? "awaits promotion" : "is paused",
             commands);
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
    int ready = 0, children = 0;
    JSON_EACH (item, known->nodes)
        ready += json_is(item, "state", "ready");
    JSON_EACH (item, known->supervisors) {
        const cJSON *counts = json_member(item, "counts");
        children += (int)json_number(counts, "specs");
    }
    g_autofree char *first = count_text((int)known->cluster->n_servers, "server", "servers");
    g_autofree char *second = count_text(ready, "ready node", "ready nodes");
    /* The counts are those of whole supervisors, which a scope may not include. */
    g_autofree char *third = known->scoped ? NULL : count_text(children, "child", "children");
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

cJSON *status_assemble(const struct status_known *known)
{
    cJSON *status = status_new();
    add_leader_problems(status, known, true);
    add_warnings(status, known->cluster, NULL);
    for (size_t i = 0; i < known->server_count; i++)
        if (known->servers[i].id != known->cluster->answered_by)
            add_follower(status, &known->servers[i]);
    if (known->scoped)
        add_note(status, "this report covers only the children in the token's scope");
    add_leader_problems(status, known, false);
    if (json_number(known->problems, "omitted") > 0)
        add_note(status, "too many problems to list: %.0f omitted",
                 json_number(known->problems, "omitted"));
    JSON_EACH (item, known->nodes)
        note_node(status, item);
    JSON_EACH (item, known->paused)
        note_paused(status, item);
    note_failed_jobs(status, known->failed_jobs);
    summarise(status, known);
    conclude(status);
    return status;
}

cJSON *status_unknown(const char *why, enum status_failure failure)
{
    static const char *const advice[] = {
        [STATUS_NO_RESPONSE] =
            "check that a server is running at that address, and check the network",
        [STATUS_UNTRUSTED] = "check --cacert or BROOD_CACERT, the host in the URL, and the clock",
        [STATUS_NO_LEADER] = ("a majority of servers must be able to reach each other; run 'brood "
                              "cluster' to see what the contacted server reports"),
        [STATUS_NO_API] = ("check the URL in -s or BROOD_ADDR, and if you use a proxy, check that "
                           "it can reach a server"),
        [STATUS_DENIED] = "check the token in --token or BROOD_TOKEN",
    };
    cJSON *status = status_new();
    add_problem(status, "cluster", advice[failure], why);
    add_note(status, "children may still be running: run 'brood agent status' on a node to see its "
                     "children and lease (no server is needed)");
    return status;
}
