/* cluster set, cluster rotate-ca and rotate-key, maintenance: change the cluster's settings, and
 * wait until the nodes have them. */
#include "cli/command.h"
#include "cli/options/settings_options.h"
#include "cli/output/show.h"
#include "cli/secret_input.h"
#include "cli/setup/backup_keys.h"
#include "lib/base/message.h"
#include "lib/model/human.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include <stdio.h>
#include <string.h>

#define TIMEOUT_DEFAULT_MS 60000 /* a dead node is lost first, and replaced as a witness */
#define POLL_MS 100
#define MINUTE_MS 60000
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)

/* -1: not given. */
static struct {
    int64_t lease_ms, max_outage_ms, maintenance_ms, retention_ms, node_retention_ms,
        certificate_ms, timeout_ms;
    char *name, *recovery_key, *node_networks;
} options = {-1, -1, -1, -1, -1, -1, .timeout_ms = TIMEOUT_DEFAULT_MS};

static const struct cli_option wait_options[] = {
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait for the nodes (default: 1m)"},
    {0},
};

/* Prints the raw response for -o json, and otherwise calls `print`. */
static int show(const struct api_response *response, void (*print)(const Brood__Cluster *cluster))
{
    if (global_options.output == OUTPUT_JSON) show_json_text(response->body);
    else print(response->cluster);
    return EXIT_DONE;
}

/* For g_free. */
static char *pending_text(char *const *names, size_t count)
{
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++)
        g_string_append_printf(text, "%s%s", i > 0 ? ", " : "", names[i]);
    if (count == LIMIT_NODES_NAMED) g_string_append(text, ", ...");
    return g_string_free(text, FALSE);
}

static bool is_in_effect(const Brood__ClusterPatch *patch, const Brood__Cluster *cluster)
{
    int64_t maintenance_ms = cluster->maintenance != NULL ? cluster->maintenance->duration_ms : 0;
    return (!patch->has_lease_ms || patch->lease_ms == cluster->lease_ms) &&
           (!patch->has_max_outage_ms || patch->max_outage_ms == cluster->max_outage_ms) &&
           (!patch->has_maintenance_ms || patch->maintenance_ms == maintenance_ms);
}

static int fail_pending(const Brood__Cluster *cluster)
{
    g_autofree char *nodes = pending_text(cluster->lease_pending, cluster->n_lease_pending);
    if (cluster->n_lease_pending == 0) {
        return command_fail(EXIT_TIMED_OUT, "the change is stored, but the new lease settings are "
                                            "not in effect yet; run 'brood status'");
    }
    return command_fail(EXIT_TIMED_OUT,
                        "the change is stored, but these nodes have not applied it and may still "
                        "use the former settings: %s",
                        nodes);
}

/* Sends the patch, and polls until every live node has applied it. Tolerates elections. */
static int change(struct api *api, const Brood__ClusterPatch *patch,
                  void (*print)(const Brood__Cluster *cluster))
{
    g_autoptr(cJSON) fields = json_encode_set_fields(&patch->base);
    /* The message cannot express an empty list, which removes all names. */
    if (patch->api_names != NULL && !cJSON_HasObjectItem(fields, "api_names"))
        cJSON_AddArrayToObject(fields, "api_names");
    if (patch->node_networks != NULL && !cJSON_HasObjectItem(fields, "node_networks"))
        cJSON_AddArrayToObject(fields, "node_networks");
    g_autofree char *body = cJSON_PrintUnformatted(fields);
    struct api_request request = {.method = "PATCH", .path = "/v1/cluster", .body = body};
    g_auto(api_response) response = {0};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    for (int64_t deadline_ms = monotonic_ms() + options.timeout_ms;; g_usleep(POLL_MS * 1000)) {
        bool responded = api_get_cluster(api, false, &response);
        if (responded && !is_in_effect(patch, response.cluster)) {
            return command_fail(EXIT_CONFLICT,
                                "the change is no longer in effect: either another request changed "
                                "the setting again, or the maintenance window has expired");
        }
        if (responded && response.cluster->lease_settled) return show(&response, print);
        if (monotonic_ms() >= deadline_ms) {
            if (responded) return fail_pending(response.cluster);
            return api_fail(&response);
        }
    }
}

/* ------------------------------------------------------------------ cluster set */

static struct {
    char *url, *region, *access_key_id, *secret_file;
    bool abandons_data;
} store;

static const struct cli_option set_options[] = {
    {"name", 0, OPTION_TEXT(&options.name, "NAME"), "Name of the cluster"},
    {"lease", 0, OPTION_DURATION(&options.lease_ms), "Node lease duration, from 2s to 5m"},
    {"max-outage", 0, OPTION_DURATION(&options.max_outage_ms),
     "How long children survive an outage of the servers, up to 7d; 0 disables witnesses"},
    {"retention", 0, OPTION_DURATION(&options.retention_ms),
     "How long removed keys and specs, expired tokens and empty applications are kept"},
    {"node-retention", 0, OPTION_DURATION(&options.node_retention_ms),
     "How long a lost or stopped node without children or data is kept"},
    {"certificate-lifetime", 0, OPTION_DURATION(&options.certificate_ms),
     "Lifetime of the nodes' certificates, up to 365d"},
    {"node-networks", 0, OPTION_TEXT(&options.node_networks, "A,B"),
     "Address ranges of the cluster's machines, which are closed to isolated children"},
    {"recovery-key", 0, OPTION_PATH(&options.recovery_key, "FILE"),
     "Replace the recovery key for later backups; a missing FILE is created with a new key"},
    {"files-store", 0, OPTION_TEXT(&store.url, "URL"),
     "Where saved files are stored: https://HOST/BUCKET[/PREFIX], or 'servers' for their disks"},
    {"files-region", 0, OPTION_TEXT(&store.region, "REGION"),
     "Region of that bucket (default: us-east-1)"},
    {"files-access-key-id", 0, OPTION_TEXT(&store.access_key_id, "ID"),
     "Access key for that bucket (default: $AWS_ACCESS_KEY_ID)"},
    {"files-secret-file", 0, OPTION_PATH(&store.secret_file, "FILE"),
     "File with that key's secret, or - for standard input (default: $AWS_SECRET_ACCESS_KEY)"},
    {"abandon-data", 0, OPTION_FLAG(&store.abandons_data),
     "Give up the previous bucket, and the saved and pushed files that exist only there"},
    {0},
};

/* Sets patch->files_store, for message_free, if the options select a store. */
static int read_store_options(Brood__ClusterPatch *patch)
{
    bool is_bucket = store.url != NULL && strcmp(store.url, "servers") != 0;
    if (!is_bucket &&
        (store.region != NULL || store.access_key_id != NULL || store.secret_file != NULL))
        return command_fail(EXIT_USAGE, "the options for a bucket require --files-store URL");
    if (store.url == NULL && store.abandons_data)
        return command_fail(EXIT_USAGE, "--abandon-data requires --files-store");
    if (store.url == NULL) return EXIT_DONE;
    Brood__FilesStore *wanted = patch->files_store = message_new(&brood__files_store__descriptor);
    wanted->url = g_strdup(is_bucket ? store.url : "");
    if (store.abandons_data) MESSAGE_SET(wanted, abandon_data, true);
    if (!is_bucket) return EXIT_DONE;
    if (store.region != NULL) wanted->region = g_strdup(store.region);
    wanted->access_key_id =
        g_strdup(store.access_key_id != NULL ? store.access_key_id : g_getenv("AWS_ACCESS_KEY_ID"));
    if (wanted->access_key_id == NULL)
        return command_fail(EXIT_USAGE,
                            "a bucket requires --files-access-key-id or $AWS_ACCESS_KEY_ID");
    g_autoptr(GError) error = NULL;
    if (store.secret_file != NULL)
        wanted->secret_access_key = secret_read_file(store.secret_file, &error);
    else wanted->secret_access_key = secret_read_variable("AWS_SECRET_ACCESS_KEY", &error);
    if (wanted->secret_access_key != NULL) return EXIT_DONE;
    return command_fail(
        EXIT_USAGE,
        "a bucket requires a secret in --files-secret-file or $AWS_SECRET_ACCESS_KEY: %s",
        error->message);
}

static void print_settings(const Brood__Cluster *cluster)
{
    g_autofree char *outage = human_format_duration(cluster->max_outage_ms);
    g_autofree char *records = human_format_duration(cluster->retention_ms);
    g_autofree char *nodes = human_format_duration(cluster->node_retention_ms);
    if (cluster->name != NULL) printf("name %s, ", cluster->name);
    printf(
        "lease %gs, max outage %s, retention %s, node retention %s: in effect on all live nodes\n",
        (double)cluster->lease_ms / 1000, outage, records, nodes);
    show_server_settings(cluster);
    if (cluster->ca == NULL) return;
    g_autofree char *lifetime = human_format_duration(cluster->ca->certificate_lifetime_ms);
    printf("new certificates are valid for %s\n", lifetime);
}

static int run_cluster_set(const struct invocation *call)
{
    Brood__ClusterPatch patch = BROOD__CLUSTER_PATCH__INIT;
    if (options.lease_ms >= 0 &&
        (options.lease_ms < LIMIT_LEASE_MIN_MS || options.lease_ms > LIMIT_LEASE_MAX_MS)) {
        return command_fail(EXIT_USAGE, "--lease must be between %ds and %dm",
                            LIMIT_LEASE_MIN_MS / 1000, LIMIT_LEASE_MAX_MS / MINUTE_MS);
    }
    if (options.max_outage_ms > LIMIT_OUTAGE_MAX_MS)
        return command_fail(EXIT_USAGE, "--max-outage must not exceed %dd",
                            LIMIT_OUTAGE_MAX_MS / DAY_MS);
    const Brood__ServerSettings *given = settings_options_given();
    message_borrow_fields(&patch.base, &given->base);
    patch.name = options.name;
    g_auto(GStrv) networks =
        options.node_networks != NULL ? g_strsplit(options.node_networks, ",", -1) : NULL;
    patch.node_networks = networks;
    patch.n_node_networks = networks != NULL ? g_strv_length(networks) : 0;
    if (options.lease_ms >= 0) MESSAGE_SET(&patch, lease_ms, options.lease_ms);
    if (options.max_outage_ms >= 0) MESSAGE_SET(&patch, max_outage_ms, options.max_outage_ms);
    if (options.certificate_ms >= 0)
        MESSAGE_SET(&patch, certificate_lifetime_ms, options.certificate_ms);
    if (options.retention_ms >= 0) MESSAGE_SET(&patch, retention_ms, options.retention_ms);
    if (options.node_retention_ms >= 0)
        MESSAGE_SET(&patch, node_retention_ms, options.node_retention_ms);
    int exit_code = read_store_options(&patch);
    message_autofree Brood__FilesStore *selected = patch.files_store;
    if (exit_code != EXIT_DONE) return exit_code;
    g_autoptr(GError) error = NULL;
    g_autofree char *public_key =
        options.recovery_key != NULL ? backup_keys_provide(options.recovery_key, &error) : NULL;
    if (error != NULL) return command_fail(EXIT_USAGE, "%s", error->message);
    patch.recovery_public_key = public_key;
    if (selected == NULL && brood__cluster_patch__get_packed_size(&patch) == 0 &&
        !given->sets_api_names && networks == NULL)
        return command_fail(EXIT_USAGE, "at least one setting is required, such as --lease");
    return change(call->api, &patch, print_settings);
}

const struct command cluster_set_command = {
    .name = "cluster set",
    .summary = "Change the cluster's name, lease or other settings",
    .usage = "[OPTION...]",
    .description = "Changes the settings of a running cluster, and waits until every live\n"
                   "node has applied them. On timeout, it lists the nodes that have not, and\n"
                   "exits with code 7.\n\n"
                   "  brood cluster set --lease 20s\n"
                   "  brood cluster set --snapshot-dir /mnt/backup/brood\n"
                   "  brood cluster set --files-store https://s3.example.com/brood\n"
                   "  brood cluster set --node-networks 203.0.113.0/24,2001:db8::/48\n"
                   "  brood cluster set --api-names brood.example.org",
    .options = {set_options, settings_options, wait_options},
    .run = run_cluster_set,
};

/* ------------------------------------------------------------------ cluster rotate-ca */

static void print_rotated(const Brood__Cluster *cluster)
{
    printf("the CA has been replaced; its fingerprint is now %s\n"
           "Save a new backup, because earlier ones contain only the previous CA.\n",
           cluster->ca->fingerprint);
}

static int run_rotate(const struct invocation *call)
{
    struct api_request request = {.method = "POST", .path = "/v1/cluster/ca/rotate"};
    g_auto(api_response) response = {0};
    if (!api_send(call->api, &request, &response)) return api_fail(&response);
    if (response.status == 204)
        fputs("waiting for the rotation that is already in progress\n", stderr);
    for (int64_t deadline_ms = monotonic_ms() + options.timeout_ms;; g_usleep(POLL_MS * 1000)) {
        const Brood__ClusterAuthority *ca =
            api_get_cluster(call->api, false, &response) ? response.cluster->ca : NULL;
        if (ca != NULL && !ca->rotating && ca->n_pending == 0)
            return show(&response, print_rotated);
        if (monotonic_ms() < deadline_ms) continue;
        if (ca == NULL) return api_fail(&response);
        g_autofree char *names = pending_text(ca->pending, ca->n_pending);
        return command_fail(
            EXIT_TIMED_OUT,
            "the rotation continues, and the previous CA is still trusted; waiting for %s",
            ca->n_pending > 0 ? names : "the leader");
    }
}

const struct command cluster_rotate_command = {
    .name = "cluster rotate-ca",
    .summary = "Replace the cluster's certificate authority",
    .usage = "[OPTION...]",
    .description = "Creates a new CA, and waits until all servers and running nodes use it and\n"
                   "the previous CA is no longer trusted. No child is restarted, and clients that\n"
                   "have the previous CA file keep working until the next rotation.\n\n"
                   "On timeout, it lists the machines that are missing and exits with code 7;\n"
                   "the rotation continues.\n\n"
                   "  brood cluster rotate-ca",
    .options = {wait_options},
    .run = run_rotate,
};

/* ------------------------------------------------------------------ cluster rotate-key */

static bool rotates_authority;

static const struct cli_option rotate_key_options[] = {
    {"ca", 0, OPTION_FLAG(&rotates_authority), "Then replace the certificate authority too"},
    {0},
};

static void print_new_key(const Brood__Cluster *cluster)
{
    printf("the secrets key has been replaced; its id is now %s\n", cluster->key_rotation->key);
    if (cluster->recovery_public_key == NULL)
        puts("Later backups need the new key, because the cluster has no recovery key. To create\n"
             "one, run 'brood cluster set --recovery-key FILE'.");
    if (rotates_authority && cluster->ca != NULL) print_rotated(cluster);
}

static int run_rotate_key(const struct invocation *call)
{
    const char *path = rotates_authority ? "/v1/cluster/key/rotate?ca" : "/v1/cluster/key/rotate";
    struct api_request request = {.method = "POST", .path = path};
    g_auto(api_response) response = {0};
    if (!api_send(call->api, &request, &response)) return api_fail(&response);
    for (int64_t deadline_ms = monotonic_ms() + options.timeout_ms;; g_usleep(POLL_MS * 1000)) {
        const Brood__ClusterKeyRotation *rotation = NULL;
        if (api_get_cluster(call->api, false, &response)) rotation = response.cluster->key_rotation;
        if (rotation != NULL && !rotation->rotating) return show(&response, print_new_key);
        if (monotonic_ms() < deadline_ms) continue;
        if (rotation == NULL) return api_fail(&response);
        return command_fail(EXIT_TIMED_OUT, "the rotation continues, and is waiting for %s",
                            rotation->waiting_for);
    }
}

const struct command cluster_rotate_key_command = {
    .name = "cluster rotate-key",
    .summary = "Replace the key that encrypts the secrets",
    .usage = "[OPTION...]",
    .description =
        "Adds a new key to the --secrets-key-file of every server, and seals all\n"
        "secrets with it. No server or child is restarted.\n\n"
        "On timeout, it names the server that is missing and exits with code 7; the\n"
        "rotation continues. If one is already in progress, the command waits for it.\n\n"
        "  brood cluster rotate-key",
    .options = {rotate_key_options, wait_options},
    .run = run_rotate_key,
};

/* ------------------------------------------------------------------ maintenance */

static const struct cli_option maintenance_options[] = {
    {"for", 0, OPTION_DURATION(&options.maintenance_ms), "Length of the window, up to 24h"},
    {0},
};

static void print_maintenance(const Brood__Cluster *cluster)
{
    if (cluster->maintenance == NULL) {
        puts("maintenance is off");
    } else {
        char until[25];
        json_format_time(cluster->maintenance->ends_at, until);
        printf("maintenance is on until %.19sZ\n", until);
    }
    g_autofree char *nodes = pending_text(cluster->lease_pending, cluster->n_lease_pending);
    if (cluster->n_lease_pending > 0)
        printf("the current lease settings are not confirmed by these nodes: %s\n", nodes);
}

static int run_maintenance(const struct invocation *call)
{
    const char *verb = call->count > 0 ? call->arguments[0] : NULL;
    bool on = g_strcmp0(verb, "on") == 0;
    if (verb != NULL && !on && strcmp(verb, "off") != 0)
        return command_fail(EXIT_USAGE, "unknown subcommand 'maintenance %s': expected on or off",
                            verb);
    if (on && options.maintenance_ms <= 0)
        return command_fail(EXIT_USAGE, "'maintenance on' requires a duration, such as --for 30m");
    if (on && options.maintenance_ms > LIMIT_MAINTENANCE_MS)
        return command_fail(EXIT_USAGE, "--for must not exceed %dh",
                            LIMIT_MAINTENANCE_MS / HOUR_MS);
    if (!on && options.maintenance_ms >= 0)
        return command_fail(EXIT_USAGE, "--for applies only to 'maintenance on'");
    if (verb == NULL) {
        g_auto(api_response) response = {0};
        if (!api_get_cluster(call->api, false, &response)) return api_fail(&response);
        return show(&response, print_maintenance);
    }
    Brood__ClusterPatch patch = BROOD__CLUSTER_PATCH__INIT;
    MESSAGE_SET(&patch, maintenance_ms, on ? options.maintenance_ms : 0);
    return change(call->api, &patch, print_maintenance);
}

const struct command maintenance_command = {
    .name = "cluster maintenance",
    .summary = "Suspend fencing and failover for planned network work",
    .usage = "[on --for DURATION | off] [OPTION...]",
    .description = "During a maintenance window, a node that is cut off keeps its children, and\n"
                   "the children of a node that fails are not moved. The window expires\n"
                   "automatically. 'on' and 'off' wait until every live node has applied the\n"
                   "change. On timeout, they list the nodes that have not, and exit with code 7.\n"
                   "Without an argument, shows the current state.\n\n"
                   "  brood cluster maintenance on --for 30m",
    .arguments = {0, 1},
    .options = {maintenance_options, wait_options},
    .run = run_maintenance,
};
