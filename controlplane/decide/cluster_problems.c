#include "controlplane/decide/cluster_problems.h"

#include "controlplane/decide/disk_reserve.h"
#include "controlplane/decide/token_review.h"
#include "controlplane/decide/tolerance.h"
#include "lib/base/address.h"
#include "lib/base/address_range.h"
#include "lib/base/utc.h"
#include "lib/model/auth/token_rules.h"
#include "lib/model/human.h"
#include "lib/model/lease_parameters.h"
#include "lib/model/server_settings.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/commands/capacity.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/workloads.h"

#include <inttypes.h>

#define ADDRESSES_NAMED_BYTES 100
#define BACKUP_GRACE_MS 30000 /* covers an election if the interval is short */

#define AGENT_WAIT_MAX_MS 3000 /* for a start or a disk write */
#define DISTANT_SERVER_MS 600  /* an election then takes several parameters */
#define CLOCK_SKEW_MAX_S 30    /* more than a message is delayed */
#define DAY_S INT64_C(86400)
#define CERTIFICATE_RENEWAL_S (30 * DAY_S) /* before its expiry, if an operator renews it */
#define RENEWAL_ATTEMPTS 3                 /* the first ones may fail because of an election */

/* For g_free; NULL if the clocks agree. */
static char *describe_skew(int64_t skew_ms)
{
    int64_t seconds = ABS(skew_ms / 1000);
    if (seconds < CLOCK_SKEW_MAX_S) return NULL;
    return g_strdup_printf("its clock is %" PRId64 " s %s the leader's", seconds,
                           skew_ms > 0 ? "ahead of" : "behind");
}

/* For g_free; NULL unless the certificate needs an operator's attention. */
static char *describe_expiry(const struct certificate_facts *facts, uint64_t wall_ms)
{
    int64_t now_s = (int64_t)(wall_ms / 1000), left_s = facts->validity.until_s - now_s;
    bool fails = facts->attempts >= RENEWAL_ATTEMPTS && g_strcmp0(facts->renewal_error, "") > 0;
    bool is_late = facts->is_managed ? renewal_is_overdue(facts->validity, now_s)
                                     : left_s <= CERTIFICATE_RENEWAL_S;
    if (facts->validity.until_s == 0 || !(fails || is_late)) return NULL;
    char date[UTC_SIZE];
    utc_format((uint64_t)facts->validity.until_s * 1000, date);
    GString *text = g_string_new(left_s < 0 ? "expired" : "expires");
    if (left_s >= 2 * DAY_S) g_string_append_printf(text, " in %" PRId64 " days,", left_s / DAY_S);
    g_string_append_printf(text, " on %.19sZ", date);
    if (fails) g_string_append_printf(text, ", and cannot be renewed: %s", facts->renewal_error);
    return g_string_free(text, FALSE);
}

/* ------------------------------------------------------------------ servers */

void server_problems_find(struct problem_list *list, const struct server_facts *facts)
{
    g_autofree char *expiry = describe_expiry(&facts->certificate, facts->wall_ms);
    const struct {
        enum problem_code code;
        const char *prefix, *text;
    } faults[] = {
        {PROBLEM_NO_LEADER, "", facts->leaderless ? "no leader is known" : NULL},
        {PROBLEM_LEADER_SILENT, "", facts->leader_silent ? "no contact with the leader" : NULL},
        {PROBLEM_CATCHING_UP, "", facts->catching_up ? "catching up with the leader's log" : NULL},
        {PROBLEM_INSECURE, "runs with --insecure: ",
         facts->insecure ? "anyone who can reach its API controls the cluster" : NULL},
        {PROBLEM_SERVER_FAILED, "", facts->failure},
        {PROBLEM_DISK_LOW, "", facts->disk},
        {PROBLEM_SERVER_CONDITION, "", facts->condition},
        {facts->certificate.is_managed ? PROBLEM_CERTIFICATE_NOT_RENEWED
                                       : PROBLEM_CERTIFICATE_EXPIRES,
         "its certificate, or its CA, ", expiry},
        {PROBLEM_CREDENTIALS_REFUSED,
         "still uses its previous certificate and secrets, because the new files are invalid: ",
         facts->credentials},
        {PROBLEM_BACKUP_FAILED, "cannot write a backup: ", facts->backup},
        {PROBLEM_BACKUP_FAILED, "cannot delete old backups: ", facts->pruning},
        {PROBLEM_CLIENT_OVERLOAD, "is limiting ", facts->overloads},
        {PROBLEM_FOREIGN_AGENTS, "", facts->foreign_agent},
        {PROBLEM_FOREIGN_AGENTS_UNVERIFIED, "", facts->unverified_foreign_agent},
        {PROBLEM_EARLIER_ERA, "", facts->later_agent},
        {PROBLEM_LEASE_OPTION_IGNORED, "", facts->ignored_lease},
        {PROBLEM_SERVER_OUTDATED_CODE, "still runs the replaced file ", facts->replaced_file},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(faults); i++)
        if (faults[i].text != NULL && faults[i].text[0] != '\0')
            problem_raise_server(list, faults[i].code, facts->id, "%s%s", faults[i].prefix,
                                 faults[i].text);
    if (facts->has_unapplied_settings)
        problem_raise_server(
            list, PROBLEM_SETTINGS_NOT_APPLIED, facts->id,
            "is configured with a backup policy or API names that the cluster does not have");
    if (facts->flush_ms >= SLOW_FLUSH_MS)
        problem_raise_server(list, PROBLEM_SLOW_FLUSHES, facts->id,
                             "needs %u ms to flush a write to its disk. An election takes five "
                             "flushes, during which no lease is renewed",
                             facts->flush_ms);
    if (facts->foreign_backups > 0)
        problem_raise_server(
            list, PROBLEM_FOREIGN_BACKUPS, facts->id,
            "the snapshot directory has backups of another cluster, or from before a "
            "recovery (%u, the newest is %s)",
            facts->foreign_backups, facts->newest_foreign_backup);
}

void follower_problems_find(struct problem_list *list, const struct follower_facts *facts)
{
    if (!facts->reachable) {
        Brood__ClusterProblem *problem = problem_raise_server(
            list, PROBLEM_SERVER_UNREACHABLE, facts->id, "does not respond to the leader%s%s",
            facts->refusal[0] != '\0' ? ": " : "", facts->refusal);
        if (facts->machine != NULL)
            problem_advise(problem,
                           "start the server on %s, and check that its Raft port is open; if the "
                           "machine is permanently lost, run 'brood machine rm %s', and then "
                           "'brood join --server' on a new one",
                           facts->machine, facts->machine);
        return;
    }
    if (facts->catching_up)
        problem_raise_server(list, PROBLEM_CATCHING_UP, facts->id,
                             "lacks part of the leader's log");
    if (facts->problems == NULL) {
        problem_raise_server(list, PROBLEM_SERVER_UNREPORTED, facts->id,
                             "has not reported its condition to the leader");
        return;
    }
    /* For these, the leader's own knowledge is newer than the report. */
    static const char *const superseded[] = {"no_leader", "leader_silent", "catching_up", NULL};
    EACH_POINTER (const Brood__ClusterProblem, problem, facts->problems)
        if (!g_strv_contains(superseded, problem->code)) problem_list_add(list, problem);
    g_autofree char *skew = describe_skew(facts->clock_skew_ms);
    if (skew != NULL) problem_raise_server(list, PROBLEM_SERVER_CLOCK_SKEW, facts->id, "%s", skew);
    if (facts->round_trip_ms > DISTANT_SERVER_MS)
        problem_raise_server(list, PROBLEM_SERVER_DISTANT, facts->id,
                             "a round trip takes %" PRIu64 " ms, so elections will be slow",
                             facts->round_trip_ms);
}

/* Further keys may differ, because an interrupted rotation leaves an unused key on some servers. */
static bool seals_differently(const struct state *state, const Brood__ServerRecord *server,
                              const Brood__ServerRecord *usual)
{
    if (server->n_secrets_keys == 0) return true;
    if (state_is_rotating_keys(state)) return false;
    return g_strcmp0(server->secrets_keys[0], usual->secrets_keys[0]) != 0;
}

static void evaluate_secrets_keys(struct problem_list *list, const struct state *state)
{
    const Brood__ServerRecord *usual = state_server_with_usual_keys(state);
    EACH_SERVER (server, state) {
        if (!server_keys_are_known(server)) continue;
        const char *missing = state_key_missing_on(state, server);
        g_autofree char *keys = server_describe_keys(server);
        if (missing != NULL) {
            problem_raise_server(list, PROBLEM_SECRETS_KEY_MISSING, server->id,
                                 "has %s, but secrets were sealed with the key %s", keys, missing);
        } else if (usual != NULL && seals_differently(state, server, usual)) {
            g_autofree char *others = server_describe_keys(usual);
            problem_raise_server(list, PROBLEM_SECRETS_KEYS_DIFFER, server->id,
                                 "has %s, but %s has %s", keys,
                                 state_server_label(state, usual->id).text, others);
        }
    }
}

/* ------------------------------------------------------------------ nodes */

void node_credential_problems_find(struct problem_list *list, const struct node_record *node,
                                   const struct certificate_facts *certificate, const char *error,
                                   uint64_t wall_ms)
{
    g_autofree char *expiry = describe_expiry(certificate, wall_ms);
    if (expiry != NULL)
        problem_raise(list,
                      certificate->is_managed ? PROBLEM_AGENT_CERTIFICATE_NOT_RENEWED
                                              : PROBLEM_AGENT_CERTIFICATE_EXPIRES,
                      node->name, "its certificate %s", expiry);
    if (*error != '\0' && !node_is_gone(node))
        problem_raise(list, PROBLEM_AGENT_CREDENTIALS_REFUSED, node->name,
                      "the agent still uses its previous certificates, and would fail to restart, "
                      "because the new files are invalid: %s",
                      error);
}

void node_process_problems_find(struct problem_list *list, const struct node_record *node,
                                const struct process_facts *facts)
{
    if (facts->agent_replaced_file[0] != '\0')
        problem_raise(list, PROBLEM_AGENT_OUTDATED_CODE, node->name,
                      "its agent still runs the replaced file %s", facts->agent_replaced_file);
    if (facts->warden_replaced_file[0] != '\0')
        problem_raise(list, PROBLEM_WARDEN_OUTDATED_CODE, node->name,
                      "its warden still runs the replaced file %s", facts->warden_replaced_file);
}

static void evaluate_lease(struct problem_list *list, const struct state *state,
                           const struct cluster_facts *facts, const struct node_record *node)
{
    struct lease_status status;
    if (!leases_status(facts->leases, node->name, node->session, facts->boot_ms, &status)) return;
    const struct agent_stall *stall = leases_stall(facts->leases, node->name, node->session);
    if (stall != NULL && (agent_stall_hangs(stall) || stall->waited_ms >= AGENT_WAIT_MAX_MS)) {
        g_autofree char *what = agent_stall_describe(stall);
        problem_raise(list, PROBLEM_AGENT_WAITS, node->name, "%s", what);
    }
    g_autofree char *skew = describe_skew(status.clock_skew_ms);
    if (skew != NULL) problem_raise(list, PROBLEM_NODE_CLOCK_SKEW, node->name, "%s", skew);
    if (status.clock_deviation != 0)
        problem_raise(
            list, PROBLEM_NODE_CLOCK_RATE, node->name,
            "its clock runs at least %.1f %% %s than the leader's, but leases assume at most 1 %%",
            ABS(status.clock_deviation) * 100, status.clock_deviation > 0 ? "faster" : "slower");
    if (status.slow)
        problem_raise(list, PROBLEM_SLOW_RENEWALS, node->name,
                      "lease renewals take %.1f s, so a shorter interruption than usual would stop "
                      "children",
                      (double)status.round_trip_ms / 1000);
    if (status.fenced)
        problem_raise(list, PROBLEM_RECENT_FENCES, node->name,
                      "children were stopped in the last %d minutes, because the lease was not "
                      "renewed in time",
                      RECENT_FENCE_MS / 60000);
    if (state_era(state).settling) return; /* see evaluate_recovery */
    if (status.stuck && leases_is_straggler(facts->leases, node->name, facts->boot_ms))
        problem_raise(list, PROBLEM_LEASE_EXTENDED, node->name,
                      "its children are not moved, because witnesses have kept them running since "
                      "an outage");
    else if (status.stuck)
        problem_raise(list, PROBLEM_LEASE_UNCONFIRMED, node->name,
                      "its children are not moved, because they may still be running. Too few "
                      "witnesses can reach the leader to confirm that the lease has expired");
    /* A node that is cut off does not learn that maintenance has ended or the lease is shorter. */
    uint64_t end_ms = leases_end_ms(facts->leases, node->name, node->session);
    uint64_t usual_ms = (uint64_t)lease_parameters_duration_ms(state_lease_parameters(state));
    if (node->state == BROOD__NODE_STATE__NODE_SILENT && end_ms >= facts->boot_ms + 2 * usual_ms &&
        facts->steady_ms >= state_settings(state).maintenance_until)
        problem_raise(list, PROBLEM_LONG_LEASE, node->name,
                      "its children are not moved for %" PRIu64
                      " s, because it may hold a longer lease from earlier settings",
                      (end_ms - facts->boot_ms) / 1000);
}

static bool advertises_loopback(const Brood__AgentRegistration *registration)
{
    return (registration->http != NULL && address_is_loopback(registration->http)) ||
           (registration->address != NULL && address_host_is_loopback(registration->address));
}

static void evaluate_nodes(struct problem_list *list, const struct state *state,
                           const struct cluster_facts *facts)
{
    g_auto(GStrv) servers = state_server_addresses(state);
    bool is_local = true;
    for (char **server = servers; *server != NULL; server++)
        is_local = is_local && address_is_loopback(*server);
    EACH_NODE (node, state, NULL) {
        const char *shown = state_node_state_name(state, node);
        if (g_str_equal(shown, "drained") || g_str_equal(shown, "draining"))
            problem_raise(list, PROBLEM_NODE_DRAINED, node->name, "%s", shown);
        else if (g_str_equal(shown, "leaving"))
            problem_raise(list, PROBLEM_NODE_LEAVING, node->name,
                          "shutting down: each child stops first, and then moves to another node");
        else if (g_str_equal(shown, "left"))
            problem_raise(list, PROBLEM_NODE_LEFT, node->name, "left: its agent was stopped");
        if (node_is_gone(node)) continue;
        if (node_is_avoided(node)) {
            Brood__ClusterProblem *problem = problem_raise(list, PROBLEM_NODE_CONDITION, node->name,
                                                           "%s", machine_describe(node->condition));
            if (node->condition == MACHINE(READ_ONLY))
                problem_advise(problem,
                               "run 'brood node drain %s', repair the disk, and restart the agent",
                               node->name);
            else if (node->condition == MACHINE(LOW_SPACE) ||
                     node->condition == MACHINE(LOW_INODES))
                problem_advise(
                    problem,
                    "check the disks of the agent's data directory; 'brood node data ls %s' "
                    "lists the children's files",
                    node->name);
            else if (node->condition == MACHINE(LOW_MEMORY))
                problem_advise(problem,
                               "'brood top --node %s --sort memory' shows who uses it; add a node, "
                               "or lower limits.memory or on_demand.max_running",
                               node->name);
            else if (node->condition >= MACHINE(UNRELIABLE))
                problem_advise(problem, "check the agent's log; then run 'brood node uncordon %s'",
                               node->name);
        }
        evaluate_lease(list, state, facts, node);
        if (!is_local && advertises_loopback(node->registration))
            problem_raise(list, PROBLEM_LOOPBACK_NODES, node->name,
                          "advertises a loopback address, so other machines cannot reach its "
                          "children or read their output");
        /* A cluster for development usually has no cgroups, and does not need them. */
        if (!is_local && node->registration->containment == BROOD__CONTAINMENT__WEAK &&
            state_node_child_count(state, node->name) > 0)
            problem_raise(list, PROBLEM_WEAK_CONTAINMENT, node->name,
                          "has no cgroups, so a process that detaches itself can survive a stop or "
                          "a failover");
    }
}

/* ------------------------------------------------------------------ the cluster */

/* The first phase of a recovery, in which earlier leases expire. */
static void evaluate_recovery(struct problem_list *list, const struct state *state,
                              const struct cluster_facts *facts)
{
    const Brood__LeaseParameters *parameters = state_lease_parameters(state);
    if (parameters->longest->maintenance_ms > 0)
        problem_raise(list, PROBLEM_RECOVERY_DELAYED, NULL,
                      "nothing is started for %" PRId64 " s after the leader's election, because "
                      "nodes may still hold long leases from an earlier maintenance window",
                      (parameters->longest->maintenance_ms + 999) / 1000);
    if (!leases_era_is_stuck(facts->leases, facts->boot_ms)) return;
    if (leases_is_straggler(facts->leases, NULL, facts->boot_ms)) {
        problem_raise(list, PROBLEM_RECOVERY_AWAITS_LEASE, NULL,
                      "the recovered cluster starts no children while witnesses extend the lease "
                      "of a node that has not reconnected");
        return;
    }
    g_autoptr(GHashTable) seen = g_hash_table_new(g_str_hash, g_str_equal);
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        if (witness == NULL || state_witness_is_gone(state, witness)) continue;
        const struct node_record *node = state_node(state, witness->name);
        if (node != NULL && node->state == BROOD__NODE_STATE__NODE_READY) continue;
        if (g_hash_table_add(seen, witness->name))
            problem_raise(list, PROBLEM_RECOVERY_AWAITS_WITNESS, witness->name,
                          "the recovered cluster starts no children until more witnesses contact "
                          "the leader");
    }
}

/* The second phase, in which the nodes report what they run. */
static void evaluate_awaited_nodes(struct problem_list *list, const struct state *state)
{
    bool awaits = false;
    EACH_NODE (node, state, NULL) {
        if (!state_node_is_awaited(state, node)) continue;
        awaits = true;
        problem_raise(list, PROBLEM_RECOVERY_AWAITS_NODE, node->name,
                      "has not reconnected since the recovery. Children that were not found "
                      "running are not started, because they may be on this node");
    }
    if (!awaits)
        problem_raise(list, PROBLEM_NODES_UNCONFIRMED, NULL,
                      "children that were not found running are not started, because they may be "
                      "on a node that the recovered cluster does not know");
}

/* The last phase, in which the store and then the nodes report their files. */
static void evaluate_awaited_files(struct problem_list *list, const struct state *state)
{
    if (!state_has_reviewed_store(state)) {
        problem_raise(list, PROBLEM_RECOVERY_AWAITS_STORE, NULL,
                      "children with saved files are not started, because the store may have "
                      "newer versions than the backup");
        return;
    }
    EACH_NODE (node, state, NULL)
        if (node->files_report == FILES_REPORT(AWAITED))
            problem_raise(list, PROBLEM_RECOVERY_AWAITS_NODE, node->name,
                          "has not reported its files since the recovery. Children with saved "
                          "files are not started, because it may have newer ones");
}

static void evaluate_found_files(struct problem_list *list, const struct state *state,
                                 const struct cluster_facts *facts)
{
    if (state_era(state).number == 1 || !token_allows_all(facts->viewer, BROOD__RULE__RIGHT__READ))
        return;
    g_autoptr(GArray) all = state_found_files(state);
    EACH_ELEMENT (const struct found_files, found, all) {
        g_autofree char *others =
            found->count > 1 ? g_strdup_printf(" and %zu more", found->count - 1) : g_strdup("");
        problem_raise(
            list, PROBLEM_FILES_UNCLAIMED, found->workload,
            "the files of '%s'%s are kept, but the recovered state %s", found->first, others,
            state_service(state, found->workload) != NULL ? "has not been able to create such a key"
                                                          : "has no such workload");
    }
}

static void evaluate_machines(struct problem_list *list, const struct state *state)
{
    g_autoptr(GPtrArray) names = state_machine_names(state);
    EACH_POINTER (const char, name, names) {
        if (state_machine_removal(state, name) != REMOVAL(NONE))
            problem_raise(list, PROBLEM_MACHINE_REMOVING, NULL, "machine %s is being removed",
                          name);
        else if (state_machine_record(state, name) != NULL)
            problem_raise(
                list, PROBLEM_MACHINE_HAS_KEYS, NULL,
                "machine %s is no longer a server, but has the secrets key and the CA's key", name);
        else if (state_node(state, name) == NULL && state_machine_server(state, name) == NULL)
            problem_raise(list, PROBLEM_MACHINE_UNREGISTERED, NULL,
                          "machine %s has joined, but its agent has not registered", name);
    }
}

static bool concerns(const Brood__Token *viewer, const Brood__Token *token)
{
    return token_allows_all(viewer, BROOD__RULE__RIGHT__READ) ||
           g_strcmp0(viewer->id, token->id) == 0 ||
           token_administers(viewer, token->rules, token->n_rules);
}

static void evaluate_tokens(struct problem_list *list, const struct state *state,
                            const struct cluster_facts *facts)
{
    g_autoptr(GPtrArray) expiring = tokens_expiring_soon(state, facts->wall_ms);
    g_autoptr(GPtrArray) unconfirmed = tokens_unconfirmed(state, facts->wall_ms);
    for (guint i = expiring->len; i-- > 0;)
        if (!concerns(facts->viewer, expiring->pdata[i])) g_ptr_array_remove_index(expiring, i);
    if (expiring->len > 0) {
        g_autofree char *names = tokens_describe(expiring, facts->viewer);
        char at[UTC_SIZE];
        utc_format(((const Brood__Token *)expiring->pdata[0])->expires_at, at);
        problem_raise(list, PROBLEM_TOKENS_EXPIRING, NULL,
                      "some tokens expire soon: %s. The first expires at %.19sZ", names, at);
    }
    if (unconfirmed->len > 0) {
        g_autofree char *names = tokens_describe(unconfirmed, facts->viewer);
        problem_raise(list, PROBLEM_TOKENS_UNCONFIRMED, NULL,
                      "these tokens predate the recovery, and are valid even if they were revoked "
                      "after the backup was taken: %s",
                      names);
    }
}

/* The second interval is the time for writing the backup, and for retries. */
static void evaluate_backups(struct problem_list *list, const struct state *state,
                             uint64_t steady_ms)
{
    struct cluster_settings settings = state_settings(state);
    if (state_authority(state) != NULL && settings.servers->recovery_public_key == NULL)
        problem_raise(list, PROBLEM_NO_RECOVERY_KEY, NULL,
                      "the cluster has no recovery key, so a backup can be restored only with the "
                      "current secrets.key of a server");
    if (server_settings_snapshot_dir(settings.servers) == NULL) return;
    uint64_t allowed_ms = 2 * (uint64_t)settings.servers->snapshot_every_ms + BACKUP_GRACE_MS;
    if (steady_ms <= settings.backup_steady_ms + allowed_ms) return;
    char since[UTC_SIZE];
    utc_format(state_date_of(state, settings.backup_steady_ms), since);
    g_autofree char *interval = human_format_duration(settings.servers->snapshot_every_ms);
    problem_raise(list, PROBLEM_BACKUP_OVERDUE, NULL,
                  "no complete backup has been saved since %.19sZ, although one is due every %s",
                  since, interval);
}

static bool has_children_with_gateway(const struct state *state)
{
    EACH_WORKLOAD (workload, walk_workloads(state, NULL)) {
        const struct spec *spec = workload->wanted->spec;
        if (workload->wanted->count == COUNT_ON_DEMAND ? spec->key_has_gateway : spec->has_gateway)
            return true;
    }
    return false;
}

/* Adds the address of `host` if it is public, and in none of the `networks`. */
static void add_open_address(GHashTable *open, const GArray *networks,
                             const struct cluster_facts *facts, const char *host)
{
    g_autofree char *bare = address_without_brackets(host);
    g_autofree char *text = facts->resolve(bare);
    struct in6_addr address = address_parse_mapped(text);
    if (address_scope_of(&address) != ADDRESS_PUBLIC) return;
    EACH_ELEMENT (const struct address_range, range, networks)
        if (address_range_contains(range, &address)) return;
    g_hash_table_add(open, g_steal_pointer(&text));
}

/* A node's claim closes nothing, because it could name any host. The operator decides. */
static void evaluate_public_addresses(struct problem_list *list, const struct state *state,
                                      const struct cluster_facts *facts)
{
    if (!has_children_with_gateway(state)) return;
    g_autoptr(GArray) networks = g_array_new(FALSE, FALSE, sizeof(struct address_range));
    const Brood__ServerSettings *settings = state_settings(state).servers;
    EACH_REPEATED (const char, text, settings, node_networks) {
        struct address_range range;
        if (address_range_parse(text, &range) == NULL) g_array_append_val(networks, range);
    }
    g_autoptr(GHashTable) open = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    EACH_NODE (node, state, NULL)
        if (!node_is_gone(node) && node->registration->address != NULL)
            add_open_address(open, networks, facts, node->registration->address);
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    EACH_SERVER (server, state)
        if (server->http != NULL && address_split(server->http, host, port))
            add_open_address(open, networks, facts, host);
    if (g_hash_table_size(open) == 0) return;
    g_autoptr(GList) addresses = g_list_sort(g_hash_table_get_keys(open), (GCompareFunc)strcmp);
    g_autoptr(GString) names = g_string_new(NULL);
    for (const GList *each = addresses; each != NULL; each = each->next) {
        bool is_cut = names->len > ADDRESSES_NAMED_BYTES;
        g_string_append_printf(names, "%s%s", each != addresses ? ", " : "",
                               is_cut ? "..." : (const char *)each->data);
        if (is_cut) break;
    }
    problem_raise(list, PROBLEM_PUBLIC_NODES, NULL,
                  "isolated children can connect to every port of these public addresses, which "
                  "machines of the cluster advertise: %s",
                  names->str);
}

void cluster_problems_find(struct problem_list *list, const struct state *state,
                           const struct cluster_facts *facts)
{
    if (facts->moves_held_ms > 0)
        problem_raise(list, PROBLEM_MOVES_HELD, NULL,
                      "more than half of the nodes were lost at once: children are not moved for "
                      "another %" PRIu64 " s",
                      (facts->moves_held_ms + 999) / 1000);
    if (facts->steady_ms < state_settings(state).maintenance_until) {
        char until[UTC_SIZE];
        utc_format(state_date_of(state, state_settings(state).maintenance_until), until);
        problem_raise(list, PROBLEM_MAINTENANCE, NULL,
                      "maintenance is on until %.19sZ: the children of a node that fails are not "
                      "moved",
                      until);
    }
    g_autofree char *shortage = capacity_describe_shortage(state);
    if (shortage != NULL) problem_raise(list, PROBLEM_LIMIT_NEAR, NULL, "%s are in use", shortage);
    if (state_server_count(state) == 2)
        problem_raise(list, PROBLEM_TWO_SERVERS, NULL,
                      "two servers are less reliable than one: the quorum is lost if either fails");
    if (facts->tolerance->n_at_risk > 0) {
        g_autofree char *risk = tolerance_describe_risk(facts->tolerance);
        problem_raise(list, PROBLEM_NODES_AT_RISK, NULL, "%s", risk);
    }
    if (state_era(state).settling) evaluate_recovery(list, state, facts);
    else if (!state_knows_all_nodes(state)) evaluate_awaited_nodes(list, state);
    else if (!state_has_adopted_files(state)) evaluate_awaited_files(list, state);
    evaluate_found_files(list, state, facts);
    evaluate_backups(list, state, facts->steady_ms);
    evaluate_secrets_keys(list, state);
    evaluate_nodes(list, state, facts);
    evaluate_machines(list, state);
    evaluate_public_addresses(list, state, facts);
    evaluate_tokens(list, state, facts);
    if (!state_schedules_may_be_ahead(state, facts->wall_ms)) return;
    EACH_CHILD (child, walk_scheduled(state))
        if (schedule_is_ahead(child, facts->wall_ms))
            problem_raise_child(list, PROBLEM_SCHEDULES_AHEAD, child,
                                "does not run, because the leader's clock is behind a time that "
                                "the schedule has already reached");
}
