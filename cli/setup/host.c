#include "cli/setup/host.h"
#include "cli/command.h"
#include "cli/options/config_file.h"
#include "cli/options/node_labels.h"
#include "cli/secret_input.h"
#include "cli/setup/local_address.h"
#include "controlplane/server/identity_file.h"
#include "lib/base/address.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/base/files/user_quotas.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "lib/tls/issue.h"
#include "lib/tls/managed.h"
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>

#define TIMEOUT_DEFAULT_MS 300000
#define SYSTEM_RUNTIME_DIR "/run/brood-agent"
#define PORT_DEFAULT 4700
enum { PORT_API, PORT_RAFT, PORT_AGENT }; /* added to --port */

static struct {
    char *address, *name, *directory;
    unsigned port; /* 0: not given */
    char **labels;
    int64_t timeout_ms;
} options = {.timeout_ms = TIMEOUT_DEFAULT_MS};

static bool parse_address(const struct cli_option *option, const char *text, GError **error)
{
    bool needs_brackets = strchr(text, ':') != NULL && g_hostname_is_ip_address(text);
    g_autofree char *host = g_strdup_printf(needs_brackets ? "[%s]" : "%s", text);
    g_autofree char *address = g_strconcat(host, ":1", NULL);
    if (!address_is_reachable(address))
        return option_invalid(option, text, "a host name or a single IP address", error);
    return option_parse_text(option, host, error);
}

static bool parse_port(const struct cli_option *option, const char *text, GError **error)
{
    options.port = address_read_port(text);
    if (options.port != 0 && options.port <= UINT16_MAX - PORT_AGENT) return true;
    return option_invalid(option, text, "a port between 1 and 65533", error);
}

static bool parse_directory(const struct cli_option *option, const char *text, GError **error)
{
    g_autofree char *path = g_canonicalize_filename(text, NULL);
    if (*text == '\0' || strchr(path, '\n') != NULL)
        return option_invalid(option, text, "a directory name", error);
    return option_parse_text(option, path, error);
}

const struct cli_option host_options[] = {
    {"address", 0, OPTION(parse_address, &options.address, "HOST"),
     "Name or IP address at which the other machines reach this one (default: detected at each "
     "start)"},
    {"port", 0, OPTION(parse_port, NULL, "PORT"),
     "Port of the API; Raft and the agent use the next two (default: 4700)"},
    {"name", 0, OPTION_TEXT(&options.name, "NODE"), "Node name (default: the host name)"},
    {"label", 0, OPTION_TEXTS(&options.labels, "KEY=VALUE"),
     "Label of a new node, such as zone=a (repeatable)"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait for the cluster and the services (default: 5m)"},
    {"dir", 0, OPTION(parse_directory, &options.directory, "DIR"),
     "Keep all settings and data in DIR, and start no service; does not need root"},
    {0},
};

const struct cli_option host_directory_options[] = {
    {"dir", 0, OPTION(parse_directory, &options.directory, "DIR"),
     "The directory that was given to 'brood init' or 'brood join'"},
    {0},
};

int host_fail(const GError *error)
{
    int exit_code = EXIT_FAILED;
    if (error_is(error, ERROR_INVALID)) exit_code = EXIT_USAGE;
    else if (error_is(error, ERROR_STALE)) exit_code = EXIT_CONFLICT;
    return command_fail(exit_code, "%s", error->message);
}

/* ---------------------------------------------------------------- one daemon */

bool daemon_enter(const struct daemon *daemon)
{
    if (geteuid() != 0 || daemon->uid == 0) return false;
    int result = setgroups(0, NULL);
    if (result == 0) result = setegid(daemon->gid);
    if (result == 0) result = seteuid(daemon->uid);
    if (result == 0) return true;
    exit(command_fail(EXIT_FAILED, "cannot act as the owner of '%s': %s", daemon->data_dir,
                      g_strerror(errno)));
}

void daemon_leave(const bool *entered)
{
    if (!*entered) return;
    if (seteuid(0) != 0) g_error("cannot restore the user ID: %s", g_strerror(errno));
    if (setegid(getgid()) != 0) g_error("cannot restore the group ID: %s", g_strerror(errno));
}

bool daemon_has(const struct daemon *daemon, const char *setting)
{
    g_autofree char *value = config_file_get(daemon->wanted, setting);
    return value != NULL;
}

void daemon_set(struct daemon *daemon, const char *setting, const char *value)
{
    g_autofree char *before = daemon->wanted;
    daemon->wanted = config_file_set(before, setting, value);
}

bool daemon_is_changed(const struct daemon *daemon)
{
    return strcmp(daemon->found, daemon->wanted) != 0;
}

static bool make_directory(const char *path, int mode, GError **error)
{
    if (g_file_test(path, G_FILE_TEST_IS_DIR)) return true;
    g_autofree char *parent = g_path_get_dirname(path);
    if (g_mkdir_with_parents(path, mode) != 0) return fail_errno(error, "create directory", path);
    return new_file_sync_folder(parent, error);
}

bool daemon_store(const struct daemon *daemon, const char *name, const char *text, GError **error)
{
    AS_OWNER(daemon);
    g_autofree char *path = g_build_filename(daemon->tls_dir, name, NULL), *former = NULL;
    if (g_file_get_contents(path, &former, NULL, NULL) && strcmp(former, text) == 0) return true;
    /* Children of other users must reach their directories below the agent's. */
    int mode = strcmp(daemon->kind, "agent") == 0 ? 0711 : 0700;
    if (!make_directory(daemon->data_dir, mode, error)) return false;
    if (!make_directory(daemon->tls_dir, 0700, error)) return false;
    return new_file_replace(path, text, strlen(text), error);
}

/* Leaves `*text` NULL if the file does not exist. A file that cannot be read is an error, so that
 * it is never replaced by mistake. */
static bool read_optional(const char *path, char **text, GError **error)
{
    g_autoptr(GError) problem = NULL;
    if (g_file_get_contents(path, text, NULL, &problem) || error_is(problem, ERROR_NOT_FOUND))
        return true;
    return error_set(error, ERROR_FAILED, "%s", problem->message);
}

/* The value of `setting`, or else `directory`/`name`; for g_free. */
static char *find_path(const struct daemon *daemon, const char *setting, const char *directory,
                       const char *name)
{
    char *path = config_file_get(daemon->found, setting);
    return path != NULL ? path : g_build_filename(directory, name, NULL);
}

static bool read_settings(const struct host *host, struct daemon *daemon, const char *kind,
                          GError **error)
{
    daemon->kind = kind;
    daemon->config = g_strdup_printf("%s/%s.conf", host->directory, kind);
    if (!read_optional(daemon->config, &daemon->found, error)) return false;
    if (daemon->found == NULL) daemon->found = g_strdup("");
    daemon->wanted = g_strdup(daemon->found);
    if (daemon_has(daemon, "tls-ca"))
        return error_set(error, ERROR_STALE,
                         "this machine uses your own certificates: '%s' sets tls-ca",
                         daemon->config);
    daemon->data_dir = find_path(daemon, "data-dir", host->directory, kind);
    daemon->tls_dir = find_path(daemon, "tls-dir", daemon->data_dir, "tls");
    struct stat status = {.st_uid = geteuid(), .st_gid = getegid()};
    if (stat(daemon->data_dir, &status) != 0 && host->is_system)
        return error_set(error, ERROR_FAILED,
                         "cannot use '%s', the data-dir of '%s': %s; create it for the %s's user, "
                         "as 'systemd-sysusers && systemd-tmpfiles --create' does",
                         daemon->data_dir, daemon->config, g_strerror(errno), kind);
    daemon->uid = status.st_uid;
    daemon->gid = status.st_gid;
    return true;
}

/* `node` is NULL for the server. */
static bool read_credentials(struct daemon *daemon, const char *node, GError **error)
{
    AS_OWNER(daemon);
    g_autofree char *bundle = g_build_filename(daemon->tls_dir, TLS_DIRECTORY_BUNDLE, NULL);
    g_autofree char *chain = g_build_filename(daemon->tls_dir, TLS_DIRECTORY_CERTIFICATE, NULL);
    g_autofree char *key = g_build_filename(daemon->tls_dir, TLS_DIRECTORY_KEY, NULL);
    const struct tls_files files = {.authority = bundle,
                                    .certificate = chain,
                                    .key = key,
                                    .role = node != NULL ? TLS_AGENT : TLS_NOBODY,
                                    .name = node};
    g_autoptr(GError) invalid = NULL;
    g_autoptr(tls_credentials) credentials = tls_credentials_read(&files, NULL, &invalid);
    int64_t now_s = g_get_real_time() / G_USEC_PER_SEC;
    daemon->is_certified = credentials != NULL && credentials->identity.issued_s <= now_s &&
                           now_s < credentials->identity.expires_s;
    daemon->has_certificate = g_file_test(chain, G_FILE_TEST_EXISTS);
    if (!read_optional(key, &daemon->key, error)) return false;
    if (daemon->key == NULL) daemon->key = tls_key_generate(error);
    return daemon->key != NULL;
}

static void daemon_clear(struct daemon *daemon)
{
    g_free(daemon->config);
    g_free(daemon->found);
    g_free(daemon->wanted);
    g_free(daemon->data_dir);
    g_free(daemon->tls_dir);
    g_free(daemon->key);
}

/* ---------------------------------------------------------------- opening */

static bool lock_directory(struct host *host, GError **error)
{
    /* The relocatable archive uses /etc, whatever its programs were configured with. */
    const char *installed =
        g_file_test(BROOD_CONFDIR, G_FILE_TEST_IS_DIR) ? BROOD_CONFDIR : "/etc/brood";
    host->is_system = options.directory == NULL;
    host->directory = g_strdup(host->is_system ? installed : options.directory);
    if (host->is_system && access(installed, W_OK) != 0)
        return error_set(error, ERROR_FAILED, "cannot write to '%s': %s; %s, or use --dir DIR",
                         installed, g_strerror(errno),
                         errno == ENOENT ? "install brood" : "run this command as root");
    if (!make_directory(host->directory, 0755, error)) return false;
    host->lock = opendir(host->directory);
    if (host->lock == NULL) return fail_errno(error, "open", host->directory);
    if (flock(dirfd(host->lock), LOCK_EX | LOCK_NB) == 0) return true;
    fprintf(stderr, "waiting for another process to unlock %s\n", host->directory);
    if (flock(dirfd(host->lock), LOCK_EX) != 0) return fail_errno(error, "lock", host->directory);
    return true;
}

static bool read_node(struct host *host, GError **error)
{
    AS_OWNER(&host->agent);
    host->agent_key_file =
        find_path(&host->agent, "secrets-key-file", host->directory, "agent-secrets.key");
    g_autofree char *path = g_build_filename(host->agent.data_dir, "cluster-id", NULL);
    g_autofree char *former = config_file_get(host->agent.found, "name");
    if (former == NULL) former = g_ascii_strdown(g_get_host_name(), -1);
    host->name = g_strdup(options.name != NULL ? options.name : former);
    if (!name_is_valid(host->name))
        return error_set(error, ERROR_INVALID,
                         "--name: invalid node name '%s': only a-z, 0-9, '.', '_' and '-' are "
                         "allowed",
                         host->name);
    if (!read_optional(path, &host->cluster_id, error)) return false;
    if (host->cluster_id == NULL) return true;
    g_strstrip(host->cluster_id);
    /* After an interrupted join, the name may not be in the settings yet. */
    g_autofree char *has_run = g_build_filename(host->agent.data_dir, "agent-id", NULL);
    if (strcmp(host->name, former) == 0 ||
        (!daemon_has(&host->agent, "tls-dir") && !g_file_test(has_run, G_FILE_TEST_EXISTS)))
        return true;
    return error_set(error, ERROR_STALE,
                     "--name: this machine is already the node '%s'; to make it a new node, stop "
                     "its agent, and move the contents of '%s' elsewhere",
                     former, host->agent.data_dir);
}

static bool read_server(struct host *host, GError **error)
{
    AS_OWNER(&host->server);
    void *self;
    if (!json_file_read(host->server.data_dir, IDENTITY_FILE, &brood__server_self__descriptor,
                        &self, error))
        return false;
    host->self = self;
    host->secrets_key_file =
        find_path(&host->server, "secrets-key-file", host->directory, "secrets.key");
    if (host->self == NULL || host->self->cluster_id == NULL) return true;
    if (host->cluster_id == NULL) host->cluster_id = g_strdup(host->self->cluster_id);
    if (strcmp(host->cluster_id, host->self->cluster_id) != 0)
        return error_set(error, ERROR_STALE, "'%s' and '%s' belong to different clusters",
                         host->server.data_dir, host->agent.data_dir);
    return true;
}

bool host_open(struct host *host, GError **error)
{
    host->deadline_ms = monotonic_ms() + options.timeout_ms;
    host->reasons = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    umask(022); /* every private file is created with a mode of its own */
    if (!lock_directory(host, error)) return false;
    if (!read_settings(host, &host->server, "server", error)) return false;
    if (!read_settings(host, &host->agent, "agent", error)) return false;
    if (!read_node(host, error)) return false;
    if (!read_server(host, error)) return false;
    if (!read_credentials(&host->server, NULL, error)) return false;
    return read_credentials(&host->agent, host->name, error);
}

void host_close(struct host *host)
{
    if (host->lock != NULL) closedir(host->lock);
    daemon_clear(&host->server);
    daemon_clear(&host->agent);
    message_free(host->self);
    g_clear_pointer(&host->reasons, g_hash_table_destroy);
    g_free(host->directory);
    g_free(host->name);
    g_free(host->cluster_id);
    g_free(host->secrets_key_file);
    g_free(host->agent_key_file);
}

/* ---------------------------------------------------------------- changing the settings */

char *server_api_address(const char *settings)
{
    char *address = config_file_get(settings, "advertise-http");
    return address != NULL ? address : config_file_get(settings, "http");
}

/* Reads a listen address as the daemon would use it now. Leaves `*address` NULL if it is not set.
 */
static bool read_address(const struct daemon *daemon, const char *setting, const char *peer,
                         char **address, GError **error)
{
    g_autofree char *written = config_file_get(daemon->found, setting);
    g_autofree char *interface = config_file_get(daemon->found, "address-interface");
    if (written == NULL) return true;
    *address =
        local_address_follow(written, interface, peer, options.address == NULL ? error : NULL);
    /* With --address, only the port is still needed. */
    if (*address == NULL && options.address != NULL) *address = g_steal_pointer(&written);
    return *address != NULL;
}

/* Also makes the daemon follow the interface of the detected host. For g_free; NULL with an error.
 */
static char *detect_host(struct daemon *daemon, const char *peer, GError **error)
{
    char *host = local_address_detect(peer, error);
    if (host == NULL) return NULL;
    g_autofree char *address = g_strconcat(host, ":1", NULL);
    g_autofree char *interface = local_address_interface(address);
    daemon_set(daemon, "address-interface", interface);
    return host;
}

/* A server that has just been given the agent's detected host follows the same interface. */
static void share_interface(struct host *host)
{
    g_autofree char *interface = config_file_get(host->agent.wanted, "address-interface");
    g_autofree char *former = config_file_get(host->server.found, "raft");
    if (interface != NULL && (former == NULL || address_is_loopback(former)))
        daemon_set(&host->server, "address-interface", interface);
}

/* `*usual` is the host for a setting that needs one. It is taken from the first setting that has
 * one, or else detected. */
static bool set_address(struct daemon *daemon, const char *setting, unsigned offset,
                        const char *peer, char **usual, GError **error)
{
    g_autofree char *former = NULL, *host = NULL;
    if (!read_address(daemon, setting, peer, &former, error)) return false;
    const char *colon = former != NULL ? strrchr(former, ':') : NULL;
    unsigned port = colon != NULL && options.port == 0 ? address_read_port(colon + 1) : 0;
    if (port == 0) port = (options.port != 0 ? options.port : PORT_DEFAULT) + offset;
    if (colon != NULL && options.address == NULL &&
        (daemon_has(daemon, "tls-dir") || !address_is_loopback(former))) {
        host = g_strndup(former, (size_t)(colon - former));
        if (*usual == NULL && !address_is_wildcard(former)) *usual = g_strdup(host);
    } else if (colon != NULL && address_is_wildcard(former)) {
        host = g_strndup(former, (size_t)(colon - former)); /* it includes --address */
    } else if (*usual == NULL) {
        *usual = detect_host(daemon, peer, error);
        if (*usual == NULL) return false;
    }
    g_autofree char *address = g_strdup_printf("%s:%u", host != NULL ? host : *usual, port);
    daemon_set(daemon, setting, address);
    if (options.address != NULL) daemon_set(daemon, "address-interface", NULL);
    /* An unchanged address is checked too: the machine may be a clone, or have been renumbered. */
    return local_address_check(address, peer, g_strcmp0(address, former) == 0, error);
}

/* Keeps the children's secrets and tokens from being stored in clear in the data directory. */
static void set_secret_storage(struct host *host)
{
    daemon_set(&host->agent, "secrets-key-file", host->agent_key_file);
    if (daemon_has(&host->agent, "runtime-dir")) return;
    if (host->agent.uid != geteuid()) return; /* the agent could not create the directory */
    g_autofree char *local = g_build_filename(host->directory, "run", NULL);
    bool may_use_run = host->is_system && host->agent.uid == 0;
    daemon_set(&host->agent, "runtime-dir", may_use_run ? SYSTEM_RUNTIME_DIR : local);
}

static void set_credentials(struct daemon *daemon)
{
    daemon_set(daemon, "data-dir", daemon->data_dir);
    daemon_set(daemon, "tls-dir", daemon->tls_dir);
    if (daemon_has(daemon, "insecure")) daemon_set(daemon, "insecure", "false");
}

/* Children must reach their data and artifacts below `path`. An ACL may allow what the modes deny,
 * so this only warns. */
static void warn_of_private_parents(const char *path)
{
    struct stat status;
    if (stat(path, &status) == 0 && (status.st_mode & S_IXOTH) == 0)
        fprintf(stderr,
                "warning: unprivileged children cannot reach their files below %s; run 'chmod o+x' "
                "on that directory\n",
                path);
    g_autofree char *parent = g_path_get_dirname(path);
    if (strcmp(parent, path) != 0) warn_of_private_parents(parent);
}

static void warn_about_users(const struct host *host)
{
    if (geteuid() == 0) warn_of_private_parents(host->agent.data_dir);
    else
        fputs("warning: unless root starts the agent, children run as the agent's user, can read "
              "its credentials, and cannot be isolated\n",
              stderr);
}

static void warn_about_quotas(const struct host *host)
{
    g_autofree char *path = g_build_filename(host->agent.data_dir, "data", NULL);
    if (geteuid() != 0 || user_quotas_are_enforced(path)) return;
    fprintf(stderr,
            "warning: %s has no quotas, so disk limits apply only while its disk is nearly full; "
            "before tenants run their own code, mount it with 'usrquota' (see \"Disk quotas\" in "
            "the installation guide)\n",
            host->agent.data_dir);
}

static bool set_labels(struct host *host, GError **error)
{
    struct daemon *agent = &host->agent;
    if (!node_labels_check(options.labels, host->name, error)) return false;
    g_autofree char *original = g_strdup(agent->wanted);
    for (char **label = options.labels; label != NULL && *label != NULL; label++) {
        if (strchr(*label, '\n') != NULL)
            return error_set(error, ERROR_INVALID, "--label: a value must be a single line");
        g_autofree char *before = agent->wanted;
        agent->wanted = config_file_set_pair(before, "label", *label);
    }
    if (agent->has_certificate && strcmp(original, agent->wanted) != 0)
        fprintf(stderr,
                "warning: a node that has registered keeps its labels; to change them, run 'brood "
                "node set %s --label KEY=VALUE'\n",
                host->name);
    return true;
}

bool host_configure(struct host *host, bool with_server, const char *peer, GError **error)
{
    g_autofree char *usual = g_strdup(options.address);
    if (!set_address(&host->agent, "http", PORT_AGENT, peer, &usual, error)) return false;
    set_secret_storage(host);
    daemon_set(&host->agent, "name", host->name);
    set_credentials(&host->agent);
    if (!set_labels(host, error)) return false;
    warn_about_users(host);
    warn_about_quotas(host);
    if (!with_server) return true;
    daemon_set(&host->server, "name", host->name);
    if (daemon_has(&host->server, "bootstrap-expect") && host->self == NULL)
        return error_set(error, ERROR_STALE, "'%s' sets bootstrap-expect; remove that line first",
                         host->server.config);
    if (!set_address(&host->server, "http", PORT_API, peer, &usual, error)) return false;
    if (!set_address(&host->server, "raft", PORT_RAFT, peer, &usual, error)) return false;
    share_interface(host);
    daemon_set(&host->server, "secrets-key-file", host->secrets_key_file);
    set_credentials(&host->server);
    return true;
}

/* Writes the successor of `path`, for new_file_keep. NULL with an error. */
static struct new_file *stage(const char *path, const char *text, const struct stat *access,
                              GError **error)
{
    struct new_file *file = new_file_open(path, error);
    if (file == NULL) return NULL;
    bool done = new_file_write(file, text, strlen(text), error);
    if (done) done = new_file_set_access(file, access, error);
    if (done) return file;
    new_file_drop(file);
    return NULL;
}

/* Leaves `*file` NULL if nothing has changed. */
static bool stage_settings(const struct daemon *daemon, struct new_file **file, GError **error)
{
    if (!daemon_is_changed(daemon)) return true;
    struct stat access;
    if (stat(daemon->config, &access) != 0)
        access = (struct stat){.st_uid = geteuid(), .st_gid = getegid(), .st_mode = 0644};
    *file = stage(daemon->config, daemon->wanted, &access, error);
    return *file != NULL;
}

static bool store_key(const struct daemon *owner, const char *path, const char *text,
                      GError **error)
{
    const struct stat access = {.st_uid = owner->uid, .st_gid = (gid_t)-1, .st_mode = 0600};
    struct new_file *file = stage(path, text, &access, error);
    if (file == NULL) return false;
    return new_file_keep(file, error);
}

/* A lost key can be replaced, because it seals only copies of secrets that the servers have. */
static bool provide_agent_key(const struct host *host, GError **error)
{
    g_autofree char *text = NULL;
    if (!read_optional(host->agent_key_file, &text, error)) return false;
    if (text != NULL) return true;
    text = secret_generate_key(error);
    if (text == NULL) return false;
    return store_key(&host->agent, host->agent_key_file, text, error);
}

bool host_commit(const struct host *host, GError **error)
{
    if (!provide_agent_key(host, error)) return false;
    return host_store_settings(host, error);
}

bool host_store_settings(const struct host *host, GError **error)
{
    struct new_file *server = NULL, *agent = NULL;
    bool done = stage_settings(&host->server, &server, error);
    if (done) done = stage_settings(&host->agent, &agent, error);
    if (done && server != NULL) done = new_file_keep(g_steal_pointer(&server), error);
    if (done && agent != NULL) done = new_file_keep(g_steal_pointer(&agent), error);
    new_file_drop(server);
    new_file_drop(agent);
    return done;
}

bool host_store_secrets_key(const struct host *host, const char *text, GError **error)
{
    const char *path = host->secrets_key_file;
    g_autofree char *former = NULL;
    if (!read_optional(path, &former, error)) return false;
    if (former != NULL && strcmp(former, text) != 0) {
        g_autofree char *kept = g_strdup_printf("%s.%" G_GINT64_FORMAT, path, g_get_real_time());
        if (link(path, kept) != 0) return fail_errno(error, "create", kept);
        printf("The previous secrets key is kept as %s.\n", kept);
    }
    /* A running server's sandbox lets it write to this file, but not to one that replaces it. */
    struct stat found = {0};
    if (g_strcmp0(former, text) == 0 && stat(path, &found) == 0 &&
        found.st_uid == host->server.uid && (found.st_mode & 0777) == 0600)
        return true;
    return store_key(&host->server, path, text, error);
}
