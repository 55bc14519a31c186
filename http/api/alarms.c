#include "http/api/alarms.h"
#include "controlplane/blobs/blob_upkeep.h"
#include "controlplane/decide/token_review.h"
#include "controlplane/decide/tolerance.h"
#include "http/api/cluster_leases.h"
#include "http/api/peer_limits.h"
#include "http/http_thread.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/model/json/json.h"
#include "lib/model/lease_terms.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/sealed_secrets.h"

#include <string.h>
#include <time.h>

#define WAITED_MIN_MS 3000 /* an agent that is blocked for longer raises an alarm */
#define SLOW_FLUSH_MS 250  /* an election then takes more than a second */

struct alarms {
    struct http_thread *thread;
    alarm_function *each;
    void *data;
    bool are_warnings;
    uint64_t server;  /* the server that the alarms concern; 0: none */
    const char *node; /* likewise, or NULL */
};

/* What an operator should do about each alarm. */
static const struct {
    const char *code, *advice;
} advices[] = {
    {"nodes_lost", "run 'brood status' for details"},
    {"data_unavailable", "run 'brood status' for details"},
    {"server_unreachable", "restart the server with the same options; if it is permanently lost, "
                           "run 'brood cluster replace OLD NEW'"},
    {"server_failed", "check the server's disk; the server restarts when the disk works again"},
    {"disk_low", "free up space on the disk that holds the server's data directory"},
    {"certificate_expires", "replace the certificate file; the server reloads it automatically"},
    {"agent_certificate_expires",
     "run 'brood tls cert --agent NODE' and install the new files on the node"},
    {"agent_credentials_refused",
     "correct the files named in the error; the agent reloads them automatically"},
    {"insecure", "configure TLS certificates; see 'brood tls --help'"},
    {"credentials_refused",
     "correct the files named in the error; the server reloads them automatically"},
    {"secrets_key_missing",
     "add the missing key to the key file (--secrets-key-file) and restart the server; if no "
     "secret needs the key any more, run 'brood secret reseal'"},
    {"secrets_keys_differ", "give all servers the same --secrets-key-file, and restart them"},
    {"blobs_missing", "free up space on the server's disk, or push the files again; 'brood blobs "
                      "--missing' lists the missing files"},
    {"snapshot_failed", "check the --snapshot-dir directory and its disk; if a blob is missing or "
                        "damaged, push it again"},
    {"no_leader", "start the other servers; a majority must be able to reach each other"},
    {"leader_silent", "check the network between the servers"},
    {"catching_up",
     "wait, and do not stop another server; if this persists, check the server's disk"},
    {"moves_held",
     "bring the nodes back; if a node is permanently down, run 'brood nodes confirm-dead NODE'"},
    {"lease_unconfirmed",
     "bring the nodes back, or check that they are powered off before you confirm them dead"},
    {"era_unsettled",
     "bring the nodes back, or check that they are powered off before you confirm them dead"},
    {"nodes_unconfirmed", "reconnect or turn off each node that 'brood nodes' does not list, then "
                          "run 'brood nodes confirm-list'"},
    {"nodes_set_aside", "run 'brood nodes', then check the agent's log on each such node"},
    {"foreign_agents",
     "if this cluster was created by mistake, mount the servers' data directories and restart "
     "the servers; otherwise run 'brood agent status' on that node"},
    {"agent_waits", "check that node's disk and its agent's log"},
    {"schedule_error", "install tzdata on every server; run 'brood show JOB' to see the error"},
    {"schedules_ahead",
     "correct the servers' clocks; then run 'brood resume JOB' for each affected job"},
};

const char *alarm_advice(const char *code)
{
    for (size_t i = 0; i < G_N_ELEMENTS(advices); i++)
        if (strcmp(advices[i].code, code) == 0) return advices[i].advice;
    return NULL;
}

static void raise_alarm(const struct alarms *alarms, const char *code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static void raise_alarm(const struct alarms *alarms, const char *code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    Brood__Alarm alarm = BROOD__ALARM__INIT;
    alarm.code = (char *)code;
    alarm.detail = text;
    if (!alarms->are_warnings) alarm.advice = (char *)alarm_advice(code);
    alarm.has_server = alarms->server != 0;
    alarm.server = alarms->server;
    alarm.node = (char *)alarms->node;
    alarms->each(&alarm, alarms->data);
}

/* ------------------------------------------------------------------ servers */

static void of_this_server(const struct alarms *alarms, const struct server_status *status)
{
    char text[200];
    if (status->failed) raise_alarm(alarms, "server_failed", "%s", status->failure);
    if (status->disk.level != DISK_ENOUGH) {
        server_status_describe_disk(&status->disk, text, sizeof text);
        raise_alarm(alarms, "disk_low", "%s", text);
    }
    if (server_status_describe_certificate(status, time(NULL), text, sizeof text))
        raise_alarm(alarms, "certificate_expires", "%s", text);
    if (status->credentials_error[0] != '\0') {
        raise_alarm(alarms, "credentials_refused",
                    "server %" G_GUINT64_FORMAT " still uses its previous certificate and secrets, "
                    "because the new files are invalid: %s",
                    status->id, status->credentials_error);
    }
    if (alarms->thread->server->options.insecure) {
        raise_alarm(alarms, "insecure",
                    "server %" G_GUINT64_FORMAT
                    " runs with --insecure: anyone who can reach its API controls the cluster",
                    status->id);
    }
    if (status->backups.error[0] != '\0') {
        raise_alarm(alarms, "snapshot_failed", "cannot save a snapshot to --snapshot-dir: %s",
                    status->backups.error);
    } else if (status->backups.prune_error[0] != '\0') {
        raise_alarm(alarms, "snapshot_failed", "cannot delete old backups: %s",
                    status->backups.prune_error);
    }
    unsigned missing = blob_upkeep_missing(alarms->thread->server->blob_upkeep);
    if (missing > 0) {
        raise_alarm(alarms, "blobs_missing",
                    "this server is missing %u %s that it cannot copy from the other servers; see "
                    "its log for the cause",
                    missing, missing == 1 ? "blob" : "blobs");
    }
    if (status->leader_id == 0) raise_alarm(alarms, "no_leader", "no leader is known");
    if (!status->leads && status->last_contact_ms > CONTACT_MAX_MS) {
        raise_alarm(alarms, "leader_silent",
                    "this server has had no contact with the leader for %d seconds",
                    CONTACT_MAX_MS / 1000);
    }
    if (status->catching_up) {
        raise_alarm(alarms, "catching_up",
                    "server %" G_GUINT64_FORMAT " is catching up with the leader's log",
                    status->id);
    }
}

static void of_other_servers(const struct alarms *alarms)
{
    struct server_peer peers[PEERS_MAX];
    size_t count = server_status_peers(alarms->thread->plane->status, peers, PEERS_MAX);

    for (size_t i = 0; i < count; i++) {
        if (peers[i].reachable) continue;
        struct alarms of_peer = *alarms;
        of_peer.server = peers[i].id;
        raise_alarm(&of_peer, "server_unreachable",
                    "server %" G_GUINT64_FORMAT " (%s) does not respond%s%s", peers[i].id,
                    peers[i].role, peers[i].refusal[0] != '\0' ? ": " : "", peers[i].refusal);
    }
}

static void of_secrets_keys(const struct alarms *alarms, const struct state *state)
{
    const Brood__ServerRecord *usual = state_server_with_usual_keys(state);

    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        if (!server_keys_are_known(server)) continue;
        struct alarms of_server = *alarms;
        of_server.server = server->id;
        const char *missing = state_key_missing_on(state, server);
        g_autofree char *keys = server_describe_keys(server);
        if (missing != NULL) {
            raise_alarm(&of_server, "secrets_key_missing",
                        "server %" G_GUINT64_FORMAT
                        " has %s, but secrets were sealed with the key %s",
                        server->id, keys, missing);
        } else if (usual != NULL &&
                   !server_has_same_keys(server, usual->secrets_keys, usual->n_secrets_keys)) {
            g_autofree char *usual_keys = server_describe_keys(usual);
            raise_alarm(&of_server, "secrets_keys_differ",
                        "server %" G_GUINT64_FORMAT " has %s, but server %" G_GUINT64_FORMAT
                        " has %s",
                        server->id, keys, usual->id, usual_keys);
        }
    }
}

void alarms_each_of_followers(struct http_thread *thread, alarm_function *each, void *data)
{
    if (!thread->status.leads) return;
    struct server_peer peers[PEERS_MAX];
    size_t count = server_status_peers(thread->plane->status, peers, PEERS_MAX);

    for (size_t i = 0; i < count; i++) {
        if (!peers[i].reachable || peers[i].id == thread->status.id) continue;
        struct peer_report *report =
            peer_reports_get(thread->plane->peer_reports, peers[i].id, clock_boot_ms());
        if (report == NULL) continue;
        for (guint j = 0; j < report->alarms->len; j++)
            each(g_ptr_array_index(report->alarms, j), data);
        peer_report_unref(report);
    }
}

/* ------------------------------------------------------------------ nodes */

/* The agent hangs, or its loop runs but a start or a disk write is blocked. */
static void of_waiting_agent(const struct node_record *node, const struct alarms *alarms)
{
    const struct agent_stall *stall = leader_loop_agent_stall(alarms->thread->plane->leader, node);
    if (stall == NULL || (!agent_stall_hangs(stall) && stall->waited_ms < WAITED_MIN_MS)) return;
    g_autofree char *what = agent_stall_describe(stall);
    struct alarms of_node = *alarms;
    of_node.node = node->name;
    raise_alarm(&of_node, "agent_waits", "node %s: %s", node->name, what);
}

static void of_agent_certificates(const struct alarms *alarms, const struct state *state)
{
    struct tls_identity first =
        agent_certificates_first(alarms->thread->server->agent_certificates, state);
    double days = (double)(first.expires_s - time(NULL)) / 86400;
    if (first.role == TLS_NOBODY || days > CERTIFICATE_ALARM_DAYS) return;
    raise_alarm(alarms, "agent_certificate_expires",
                "the certificate of node %s expires in %.1f days; it is the first agent "
                "certificate to expire",
                first.name, MAX(days, 0));
}

static void of_agent_credentials(const struct node_record *node, const struct alarms *alarms)
{
    struct alarms of_node = *alarms;
    g_autofree char *error =
        agent_certificates_error(of_node.thread->server->agent_certificates, node->name);
    if (error == NULL || node_is_gone(node)) return;
    of_node.node = node->name;
    raise_alarm(&of_node, "agent_credentials_refused",
                "the agent of node %s still uses its previous certificates, and would fail to "
                "restart, because the new files are invalid: %s",
                node->name, error);
}

static void of_foreign_agents(const struct alarms *alarms, bool authenticated)
{
    g_autofree char *text = foreign_agents_describe(alarms->thread->server->foreign_agents,
                                                    authenticated, clock_boot_ms());
    if (text != NULL) raise_alarm(alarms, "foreign_agents", "%s", text);
}

/* The first nodes that an alarm concerns, and how many there are. The names are borrowed. */
struct node_list {
    char *names[LIMIT_NODES_NAMED];
    size_t count;
};

static void node_list_add(struct node_list *list, const struct node_record *node)
{
    if (list->count < LIMIT_NODES_NAMED) list->names[list->count] = node->name;
    list->count++;
}

static char *node_list_text(const struct node_list *list)
{
    return node_names_text(list->names, MIN(list->count, LIMIT_NODES_NAMED), list->count);
}

static void of_unconfirmed_leases(const struct alarms *alarms, const struct state *state)
{
    const struct leases *leases = leader_loop_leases(alarms->thread->plane->leader);
    struct node_list stuck = {0};
    size_t stragglers = 0;
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        if (!cluster_leases_status(alarms->thread, at.node).stuck) continue;
        node_list_add(&stuck, at.node);
        stragglers += leases_is_straggler(leases, at.node->name, clock_boot_ms());
    }
    if (stuck.count == 0) return;
    g_autofree char *nodes = node_list_text(&stuck);
    if (stragglers == stuck.count) {
        raise_alarm(alarms, "lease_unconfirmed",
                    "the children on %s are not moved, because witnesses have kept them running "
                    "since an outage. Restore each node's access to the servers, or stop its agent",
                    nodes);
        return;
    }
    raise_alarm(alarms, "lease_unconfirmed",
                "the children on %s are not moved, because they may still be running. Too few "
                "witnesses can reach the leader to confirm that the lease has expired. If a node "
                "is dead, run 'brood nodes confirm-dead %s'",
                nodes, stuck.count == 1 ? stuck.names[0] : "NODE");
}

static void of_awaited_nodes(const struct alarms *alarms, const struct state *state)
{
    if (state_knows_all_nodes(state)) return;
    struct node_list awaited = {0};
    EACH_NODE (node, state, NULL)
        if (state_node_is_awaited(state, node)) node_list_add(&awaited, node);
    if (awaited.count == 0) {
        raise_alarm(alarms, "nodes_unconfirmed",
                    "children that were not found running are not started, because they may be on "
                    "a node that the recovered cluster does not know");
        return;
    }
    g_autofree char *nodes = node_list_text(&awaited);
    raise_alarm(alarms, "era_unsettled",
                "children that were not found running are not started, because "
                "they may be running on a node that has not reconnected since the recovery: %s. "
                "For each node, " ADVICE_CONFIRM_DEAD,
                nodes, "NODE");
}

static void of_unsettled_era(const struct alarms *alarms, const struct state *state)
{
    const struct leases *leases = leader_loop_leases(alarms->thread->plane->leader);
    char *names[WITNESS_SLOTS + 1] = {NULL};
    size_t count = 0;

    if (!leases_era_is_stuck(leases, clock_boot_ms())) return;
    if (leases_is_straggler(leases, NULL, clock_boot_ms())) {
        raise_alarm(alarms, "era_unsettled",
                    "the recovered cluster starts no children while witnesses extend the lease of "
                    "a node that has not reconnected. Reconnect every running agent, or stop it");
        return;
    }
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_terms_witness(state_lease_terms(state), slot);
        if (witness == NULL || state_witness_is_gone(state, witness) ||
            g_strv_contains((const char *const *)names, witness->name))
            continue;
        const struct node_record *node = state_node(state, witness->name);
        if (node == NULL || node->state != BROOD__NODE_STATE__NODE_READY)
            names[count++] = witness->name;
    }
    if (count == 0) return; /* they have returned, and will report within a lease */
    g_autofree char *nodes = node_names_text(names, count, count);
    raise_alarm(alarms, "era_unsettled",
                "the recovered cluster starts no children until more witnesses contact the leader. "
                "It is waiting for %s. If a node is dead, run 'brood nodes confirm-dead %s'",
                nodes, count == 1 ? names[0] : "NODE");
}

static void of_schedules(const struct alarms *alarms, const struct state *state)
{
    uint64_t now_ms = clock_wall_ms();
    if (state_schedule_errors(state) > 0)
        raise_alarm(alarms, "schedule_error", "the leader cannot compute the due times of %zu %s",
                    state_schedule_errors(state),
                    state_schedule_errors(state) == 1 ? "schedule" : "schedules");
    /* No schedule is ahead unless some command was, so the scan is rarely needed. */
    if (state_at_ms(state) <= now_ms + SCHEDULE_AHEAD_MS) return;
    size_t count = 0;
    const char *first_name = NULL;
    EACH_CHILD (child, walk_scheduled(state))
        if (schedule_is_ahead(child, now_ms) && count++ == 0) first_name = child->name;
    if (count > 0)
        raise_alarm(
            alarms, "schedules_ahead",
            "%zu %s not run, because the leader's clock is behind a time that the schedule has "
            "already reached. If the leader's clock is right, resume each job, for example with "
            "'brood resume %s'",
            count, count == 1 ? "scheduled job does" : "scheduled jobs do", first_name);
}

void alarms_each(struct http_thread *thread, const struct state *state, alarm_function *each,
                 void *data)
{
    const struct server_status *status = &thread->status;
    struct alarms alarms = {.thread = thread, .each = each, .data = data};
    struct alarms own = alarms;

    own.server = thread->server->options.server_id;
    of_this_server(&own, status);
    of_foreign_agents(&own, true);
    if (status->leads) of_other_servers(&alarms);
    if (status->leads) of_secrets_keys(&alarms, state);
    if (status->leads && status->moves_held_ms > 0) {
        raise_alarm(&alarms, "moves_held",
                    "more than half of the nodes were lost at once: children are not moved for "
                    "another %" G_GUINT64_FORMAT " s",
                    (status->moves_held_ms + 999) / 1000);
    }
    unsigned lost = 0, aside = 0;
    const struct node_record *first_aside = NULL;
    EACH_NODE (node, state, NULL) {
        lost += node->state == BROOD__NODE_STATE__NODE_SILENT ||
                node->state == BROOD__NODE_STATE__NODE_LOST;
        if (node->aside_reason != NULL && aside++ == 0) first_aside = node;
    }
    if (lost > 0) raise_alarm(&alarms, "nodes_lost", "nodes that are silent or lost: %u", lost);
    if (first_aside != NULL) {
        raise_alarm(&alarms, "nodes_set_aside",
                    "nodes that are set aside: %u. The reason for node %s: %s", aside,
                    first_aside->name, first_aside->aside_reason);
    }
    if (state_awaiting_data(state) > 0) {
        raise_alarm(&alarms, "data_unavailable",
                    "children waiting for their data: %zu; run 'brood status' to list them",
                    state_awaiting_data(state));
    }
    if (!status->leads) return;
    of_schedules(&alarms, state);
    of_agent_certificates(&alarms, state);
    EACH_NODE (node, state, NULL)
        of_agent_credentials(node, &alarms);
    EACH_NODE (node, state, NULL)
        of_waiting_agent(node, &alarms);
    if (state_era(state).settling) {
        of_unsettled_era(&alarms, state);
    } else {
        of_awaited_nodes(&alarms, state);
        of_unconfirmed_leases(&alarms, state);
    }
}

/* ------------------------------------------------------------------ warnings */

/* A node that is cut off does not learn that a maintenance window has ended or the lease is
 * shorter. */
static void of_long_leases(const struct alarms *warnings, const struct state *state)
{
    const struct leases *leases = leader_loop_leases(warnings->thread->plane->leader);
    uint64_t now_ms = clock_boot_ms();
    uint64_t usual_ms = (uint64_t)lease_terms_duration_ms(state_lease_terms(state));

    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        uint64_t end_ms = leases_end_ms(leases, at.node->name, at.node->session);
        if (at.node->state != BROOD__NODE_STATE__NODE_SILENT || end_ms < now_ms + 2 * usual_ms)
            continue;
        raise_alarm(warnings, "long_lease",
                    "node %s is silent, but its children are not moved for %" G_GUINT64_FORMAT
                    " s, because it may hold a longer lease from earlier settings. If the node "
                    "is dead, run 'brood nodes confirm-dead %s'",
                    at.node->name, (end_ms - now_ms) / 1000, at.node->name);
        return;
    }
}

static void of_lease_margins(const struct alarms *warnings, const struct state *state)
{
    struct node_list slow = {0}, fenced = {0};
    uint64_t slowest_ms = 0;

    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        struct lease_status status = cluster_leases_status(warnings->thread, at.node);
        if (status.fenced) node_list_add(&fenced, at.node);
        if (!status.slow) continue;
        node_list_add(&slow, at.node);
        slowest_ms = MAX(slowest_ms, status.round_trip_ms);
    }
    if (slow.count > 0) {
        g_autofree char *nodes = node_list_text(&slow);
        raise_alarm(warnings, "slow_renewals",
                    "lease renewals take up to %.1f s on %s, so a shorter interruption than usual "
                    "would stop children. Check the network and the load, or lengthen the lease "
                    "with 'brood cluster set --lease'",
                    (double)slowest_ms / 1000, nodes);
    }
    if (fenced.count > 0) {
        g_autofree char *nodes = node_list_text(&fenced);
        raise_alarm(warnings, "recent_fences",
                    "children were stopped on %s in the last %d minutes, because the lease was not "
                    "renewed in time. Check the network and the agent's log",
                    nodes, RECENT_FENCE_MS / 60000);
    }
}

/* Neither witnesses nor confirm-dead shorten this wait: any node may hold such a lease. */
static void of_recovered_window(const struct alarms *warnings, const struct state *state)
{
    raise_alarm(warnings, "long_lease",
                "nothing is started for %" G_GINT64_FORMAT
                " s after the leader's election, because nodes may still hold long leases from a "
                "maintenance window that began before the cluster was recovered",
                (state_lease_terms(state)->longest->maintenance_ms + 999) / 1000);
}

static void of_tokens(const struct alarms *warnings, const struct state *state,
                      const Brood__Token *viewer)
{
    uint64_t now_ms = clock_wall_ms();
    g_autoptr(GPtrArray) expiring = tokens_expiring_soon(state, now_ms);
    g_autoptr(GPtrArray) unconfirmed = tokens_unconfirmed(state, now_ms);

    if (expiring->len > 0) {
        const Brood__Token *first = expiring->pdata[0];
        g_autofree char *names = tokens_describe(expiring, viewer);
        char at[25];
        json_format_time(first->expires_at, at);
        raise_alarm(warnings, "tokens_expiring",
                    "some tokens expire soon: %s. The first expires at %.19sZ. Create a new token "
                    "with the same name, or revoke a token that is no longer needed",
                    names, at);
    }
    if (unconfirmed->len > 0) {
        g_autofree char *names = tokens_describe(unconfirmed, viewer);
        raise_alarm(
            warnings, "tokens_unconfirmed",
            "these tokens predate the recovery, and are valid even if they were revoked "
            "after the backup was taken: %s. Review the list in 'brood token', revoke again any "
            "tokens and nodes that were revoked after the backup, and run 'brood token confirm'",
            names);
    }
}

static bool advertises_loopback(const Brood__AgentRegistration *registration)
{
    return (registration->http != NULL && address_is_loopback(registration->http)) ||
           (registration->address != NULL && address_host_is_loopback(registration->address));
}

/* A warning rather than an alarm, because everything works if the node is on the same machine as
 * the servers. */
static void of_loopback_nodes(const struct alarms *warnings, const struct state *state)
{
    g_auto(GStrv) servers = state_server_addresses(state);
    struct node_list loopback = {0};
    bool is_local = true;

    for (char **server = servers; *server != NULL; server++)
        is_local = is_local && address_is_loopback(*server);
    if (is_local) return;
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        if (node_is_gone(at.node) || !advertises_loopback(at.node->registration)) continue;
        node_list_add(&loopback, at.node);
    }
    if (loopback.count == 0) return;
    g_autofree char *nodes = node_list_text(&loopback);
    raise_alarm(warnings, "loopback_nodes",
                "some nodes advertise a loopback address: %s. Other machines cannot reach the "
                "children on these nodes or read their output. Set each agent's --http (and "
                "--advertise, if used) to a network address of its machine",
                nodes);
}

/* Only the leader has reports of the other servers. */
static void of_slow_flushes(const struct alarms *warnings, const struct state *state)
{
    const struct http_thread *thread = warnings->thread;

    for (size_t i = 0; i < state_server_count(state); i++) {
        uint64_t id = state_server(state, i)->id;
        struct peer_report *report =
            peer_reports_get(thread->plane->peer_reports, id, clock_boot_ms());
        unsigned flush_ms = report != NULL ? report->flush_ms : 0;
        g_clear_pointer(&report, peer_report_unref);
        if (id == thread->status.id) flush_ms = thread->status.flush_ms;
        if (flush_ms < SLOW_FLUSH_MS) continue;
        raise_alarm(warnings, "slow_flushes",
                    "server %" G_GUINT64_FORMAT " needs %u ms to flush a write to its disk. An "
                    "election takes five flushes, during which no lease is renewed. Move the "
                    "data directory to a faster disk",
                    id, flush_ms);
    }
}

static void of_foreign_backups(const struct alarms *warnings)
{
    const struct backup_survey *found = &warnings->thread->status.backups.found;
    if (found->foreign == 0) return;
    raise_alarm(warnings, "foreign_backups",
                "--snapshot-dir has backups of another cluster or era (%u, the newest is %s). They "
                "are never deleted automatically. If this cluster has lost its data, restore one; "
                "otherwise move or delete them when they are no longer needed",
                found->foreign, found->newest_foreign);
}

void warnings_each(struct http_thread *thread, const struct state *state,
                   const Brood__Token *viewer, const Brood__Tolerance *tolerance,
                   alarm_function *each, void *data)
{
    const struct alarms warnings = {
        .thread = thread, .each = each, .data = data, .are_warnings = true};
    uint64_t until_ms = state_settings(state).maintenance_until;

    if (state_era(state).settling && state_lease_terms(state)->longest->maintenance_ms > 0) {
        of_recovered_window(&warnings, state);
    } else if (clock_wall_ms() < until_ms) {
        char until[25];
        json_format_time(until_ms, until);
        raise_alarm(&warnings, "maintenance",
                    "maintenance is on until %.19sZ: the children of a node that fails are not "
                    "moved. To end maintenance, run 'brood maintenance off'",
                    until);
    } else {
        of_long_leases(&warnings, state);
    }
    if (state_server_count(state) == 2) {
        raise_alarm(&warnings, "two_servers",
                    "two servers are less reliable than one: if either fails, the quorum is lost. "
                    "Add a third server");
    }
    if (tolerance != NULL && tolerance->n_at_risk > 0) {
        g_autofree char *risk = tolerance_describe_risk(tolerance);
        raise_alarm(&warnings, "nodes_at_risk", "%s", risk);
    }
    of_lease_margins(&warnings, state);
    of_slow_flushes(&warnings, state);
    of_tokens(&warnings, state, viewer);
    of_loopback_nodes(&warnings, state);
    of_foreign_backups(&warnings);
    of_foreign_agents(&warnings, false); /* a stranger must not be able to raise an alarm */
    g_autofree char *ignored = controlplane_describe_ignored_lease(thread->plane, state);
    if (ignored != NULL) raise_alarm(&warnings, "lease_option_ignored", "%s", ignored);
}
