#include "agent/launch/launch.h"
#include "agent/isolation/prepared_namespaces.h"
#include "agent/launch/api_files.h"
#include "agent/launch/decide/environment.h"
#include "agent/launch/notify_path.h"
#include "agent/launch/worker_libraries.h"
#include "agent/local_data/data_directory.h"
#include "agent/processes/port_owner.h"
#include "agent/users/account.h"
#include "lib/base/clock.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "lib/base/proc/proc.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/manifest/key_rules.h"
#include "lib/model/restart_policy.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/sandbox_paths.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include <inttypes.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

struct launch {
    char *node, *address, *data_dir, *runtime_dir, *program_dir, *libraries_dir;
    bool secured;
    struct port_pool *ports; /* the owners are "CHILD/LABEL" */
    struct port_owners *owners;
    struct prepared_namespaces *prepared; /* NULL until the first isolated start */
    char *own_name; /* of the agent's user, as far as it is known without a lookup */
    GMutex mutex;   /* held while `default_account` is looked up */
    struct account default_account;
    int knows_default; /* atomic; once it is set, `default_account` does not change */
};

struct launch *launch_new(const char *node, const char *data_dir, const char *runtime_dir,
                          struct port_range ports, bool secured)
{
    struct launch *launch = g_new0(struct launch, 1);
    launch->node = g_strdup(node);
    launch->data_dir = g_strdup(data_dir);
    launch->runtime_dir = g_strdup(runtime_dir);
    launch->secured = secured;
    /* The seed differs between the agents of a machine, and from that of the previous agent. */
    launch->ports = port_pool_new(ports, (uint32_t)restart_seed(node, clock_boot_ms(), 0));
    launch->owners = port_owners_new();
    g_autofree char *program = g_file_read_link("/proc/self/exe", NULL);
    if (program != NULL) launch->program_dir = g_path_get_dirname(program);
    launch->own_name = geteuid() == 0 ? g_strdup("root") : g_strdup_printf("%u", geteuid());
    g_mutex_init(&launch->mutex);
    return launch;
}

void launch_provide_libraries(struct launch *launch)
{
    launch->libraries_dir = worker_libraries_install(launch->data_dir);
}

void launch_set_address(struct launch *launch, const char *address)
{
    launch->address = g_strdup(address);
}

const char *launch_agent_directory(const struct launch *launch)
{
    return launch->data_dir;
}

const char *launch_own_user(const struct launch *launch)
{
    return launch->own_name;
}

bool launch_has_dynamic_user(const struct launch *launch, const Brood__ChildSpec *spec)
{
    if (spec->user != NULL) return false;
    return spec_is_isolated(spec) || data_directory_guards_owners(launch->secured);
}

bool launch_keeps_own_user(const struct launch *launch, const Brood__ChildSpec *spec)
{
    return spec->user == NULL && !launch_has_dynamic_user(launch, spec);
}

void launch_free(struct launch *launch)
{
    if (launch == NULL) return;
    prepared_namespaces_close(launch->prepared);
    port_pool_free(launch->ports);
    port_owners_free(launch->owners);
    g_free(launch->runtime_dir);
    g_free(launch->program_dir);
    g_free(launch->libraries_dir);
    g_free(launch->node);
    g_free(launch->address);
    g_free(launch->data_dir);
    g_free(launch->own_name);
    account_clear(&launch->default_account);
    g_mutex_clear(&launch->mutex);
    g_free(launch);
}

/* ---------------------------------------------------------------- ports */

/* Between the name and the label of a port's owner. No name contains it. */
#define PORT_SEPARATOR "\n"
#define PRIVATE_PORT_DEFAULT 8080

/* After a failed start the child gets the same port again. */
static unsigned choose_port(struct launch *launch, const char *name, const char *label)
{
    g_autofree char *owner = g_strjoin(PORT_SEPARATOR, name, label, NULL);
    unsigned number = port_pool_find(launch->ports, owner);
    if (number != 0 && port_is_bindable(number)) return number;
    number = port_pool_choose(launch->ports, port_is_free);
    /* In a small range, every port may still have connections in TIME_WAIT. */
    if (number == 0) number = port_pool_choose(launch->ports, port_is_bindable);
    return number;
}

static void take_port(struct launch *launch, const char *name, const char *label, unsigned number)
{
    g_autofree char *owner = g_strjoin(PORT_SEPARATOR, name, label, NULL);
    port_pool_take(launch->ports, owner, number);
}

void launch_recall_ports(struct launch *launch, const Brood__ChildStatus *status)
{
    EACH_REPEATED (const Brood__PortEntry, port, status, ports)
        take_port(launch, status->name, port->key, port->value);
}

static uint32_t port_in_status(const Brood__ChildStatus *status, const char *label)
{
    EACH_REPEATED (const Brood__PortEntry, port, status, ports)
        if (strcmp(port->key, label) == 0) return port->value;
    return 0;
}

void launch_free_ports(Brood__PortEntry **ports, size_t count)
{
    for (size_t i = 0; i < count; i++)
        message_free(ports[i]);
    g_free(ports);
}

static char *describe_taken(struct launch *launch, const char *label, unsigned number)
{
    g_autofree char *owner = port_owners_describe(launch->owners, number);
    return g_strdup_printf("port %u ('%s') is in use by %s", number, label, owner);
}

char *launch_find_taken_port(struct launch *launch, const Brood__ChildSpec *spec,
                             const Brood__ChildStatus *status)
{
    EACH_REPEATED (const Brood__PortEntry, port, status, ports)
        if (!spec_port_is_private(spec, port->key) && !port_is_bindable(port->value) &&
            port_owners_know(launch->owners, port->value))
            return describe_taken(launch, port->key, port->value);
    return NULL;
}

static bool names_port(const Brood__ChildSpec *spec, uint32_t number)
{
    EACH_REPEATED (const Brood__PortEntry, port, spec, ports)
        if (port->value == number) return true;
    return false;
}

/* The number of the exposed port if that is private, and otherwise 0. */
static uint32_t private_port(const Brood__ChildSpec *spec)
{
    if (!isolation_hides_exposed_port(spec, false)) return 0;
    uint32_t number = PRIVATE_PORT_DEFAULT;
    while (names_port(spec, number))
        number += 1;
    return expose_fixed_port(spec) ?: number;
}

/* The number for one port of a spec, or 0 with `failure`. A dynamic port is kept while it is
 * free. */
static uint32_t choose_number(struct launch *launch, const Brood__ChildSpec *spec, size_t i,
                              const Brood__ChildStatus *status, struct start_failure *failure)
{
    const char *label = spec->ports[i]->key;
    uint32_t number = spec->ports[i]->value;
    if (spec_port_is_private(spec, label)) return private_port(spec);
    if (number != 0 && expose_has_port(spec, label) && strchr(spec->name, '/') != NULL) {
        *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, false,
                                    "keys that are not isolated cannot share port %u: set '%s' to "
                                    "0 in 'ports', and listen on $PORT",
                                    number, label);
        return 0;
    }
    if (number != 0 && port_is_taken(number)) {
        g_autofree char *taken = describe_taken(launch, label, number);
        *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__PORT_TAKEN, true, "%s", taken);
        return 0;
    }
    if (number != 0) return number;
    number = port_in_status(status, label);
    if (number != 0 && !port_is_bindable(number)) number = 0;
    if (number == 0) number = choose_port(launch, spec->name, label);
    /* Inside the child's network, the two would collide. */
    if (number != 0 && number == private_port(spec))
        number = choose_port(launch, spec->name, label);
    if (number == 0) {
        *failure =
            start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
                             "no free port for '%s' in the range of the agent's --ports", label);
    }
    return number;
}

Brood__PortEntry **launch_choose_ports(struct launch *launch, const Brood__ChildSpec *spec,
                                       const Brood__ChildStatus *status,
                                       struct start_failure *failure)
{
    Brood__PortEntry **ports = g_new0(Brood__PortEntry *, spec->n_ports + 1);
    for (size_t i = 0; i < spec->n_ports; i++) {
        uint32_t number = choose_number(launch, spec, i, status, failure);
        if (number == 0) {
            launch_free_ports(ports, i);
            return NULL;
        }
        if (!spec_port_is_private(spec, spec->ports[i]->key))
            take_port(launch, spec->name, spec->ports[i]->key, number);
        ports[i] = message_new(&brood__port_entry__descriptor);
        ports[i]->key = g_strdup(spec->ports[i]->key);
        ports[i]->value = number;
    }
    return ports;
}

void launch_return_ports(struct launch *launch, const char *name)
{
    g_autofree char *prefix = g_strconcat(name, PORT_SEPARATOR, NULL);
    port_pool_return(launch->ports, prefix);
}

/* ---------------------------------------------------------------- the launch request */

static void copy_account(struct warden_start *start, const struct account *account)
{
    start->set_user = 1;
    start->uid = account->uid;
    start->gid = account->gid;
    start->group_count = account->group_count;
    memcpy(start->groups, account->groups, account->group_count * sizeof start->groups[0]);
}

static enum warden_fence fence_of(const Brood__ChildSpec *spec)
{
    if (spec->partition == BROOD__PARTITION_POLICY__AUTO) return WARDEN_FENCE_UNLESS_SUSPENDED;
    return spec_ends_with_lease(spec) ? WARDEN_FENCE_ALWAYS : WARDEN_FENCE_NEVER;
}

void launch_copy_spec(struct warden_start *start, const Brood__ChildSpec *spec)
{
    const Brood__Limits limits = spec_limits(spec);
    start->umask = spec->umask != NULL ? (uint32_t)g_ascii_strtoull(spec->umask, NULL, 8) : 022;
    start->umask &= 0777; /* as umask(2) does; the warden refuses more */
    start->ends_with_lease = fence_of(spec);
    start->shutdown_ms = spec->shutdown_ms;
    start->stop_signal = signal_from_name(spec->stop_signal);
    start->channel = spec->channel;
    start->has_nofile = limits.has_nofile;
    start->nofile = limits.has_nofile ? limits.nofile : 0;
    start->limits[WARDEN_MEMORY] = limits.memory_bytes;
    start->limits[WARDEN_CPU] = limits.cpu_millis;
    start->limits[WARDEN_PIDS] = limits.pids;
}

/* Must the process change its user? Not if an unprivileged agent is that user already. */
static bool is_another(const char *user, const struct account *account)
{
    if (user == NULL) return false;
    return geteuid() == 0 || account->uid != geteuid() ||
           (strchr(user, ':') != NULL && account->gid != getegid());
}

/* Looked up lazily: adopting running children must not wait for a name service. */
const struct account *launch_find_default(struct launch *launch, struct start_failure *failure)
{
    LOCK_SCOPE(&launch->mutex);
    struct account *account = &launch->default_account;
    if (g_atomic_int_get(&launch->knows_default)) return account;
    if (!account_find(NULL, account, failure)) return NULL;
    account->group_count = 0;
    g_atomic_int_set(&launch->knows_default, true);
    return account;
}

const struct account *launch_known_default(const struct launch *launch)
{
    return g_atomic_int_get(&launch->knows_default) ? &launch->default_account : NULL;
}

/* A retry may succeed: the next epoch fetches the values again, perhaps from another server. */
static bool check_secrets(const Brood__ChildSpec *spec, struct start_failure *failure)
{
    const Brood__ChildStatus__Failure class = BROOD__CHILD_STATUS__FAILURE__START_FAILED;
    const Brood__SecretEntry *missing = secrets_find_missing(spec);
    if (missing == NULL) return true;
    const char *key = missing->value->sealed_with;
    if (key == NULL) {
        *failure = start_failure_of(class, true, "secret '%.64s' is not available on this node",
                                    missing->key);
    } else {
        *failure = start_failure_of(class, true,
                                    "cannot decrypt secret '%.64s': put the key %s back into "
                                    "--secrets-key-file, or set the secret again",
                                    missing->key, key);
    }
    return false;
}

/* An existing link must be our own, because other users may be able to write to its directory. */
static bool ensure_symlink(const char *target, const char *path)
{
    struct stat status;
    if (symlink(target, path) == 0) return true;
    if (lstat(path, &status) != 0 || status.st_uid != geteuid()) return false;
    g_autofree char *found = g_file_read_link(path, NULL);
    return g_strcmp0(found, target) == 0;
}

/* If the real path does not fit in a socket address, returns one through a symbolic link. The link
 * is not in /tmp, which a sandbox may hide. For g_free. */
static char *channel_socket_path(const struct launch *launch)
{
    static const char *const parents[] = {"/run", "/dev/shm"};
    g_autofree char *path = g_build_filename(launch->data_dir, WARDEN_CHANNEL_SOCKET, NULL);
    if (strlen(path) < G_SIZEOF_MEMBER(struct sockaddr_un, sun_path)) return g_steal_pointer(&path);
    g_autofree char *digest = g_compute_checksum_for_string(G_CHECKSUM_SHA256, path, -1);
    for (size_t i = 0; i < G_N_ELEMENTS(parents); i++) {
        g_autofree char *alias = g_strdup_printf("%s/brood-%.16s", parents[i], digest);
        if (ensure_symlink(launch->data_dir, alias))
            return g_build_filename(alias, WARDEN_CHANNEL_SOCKET, NULL);
    }
    g_warning("BROOD_CHANNEL_SOCKET is too long, and no link can be created in /run or /dev/shm");
    return g_steal_pointer(&path);
}

/* The servers check a key when they wake it, but a release can give a running worker a new spec. */
static bool check_key(const Brood__Assignment *assignment, struct start_failure *failure)
{
    struct fault fault;
    if (assignment->key == NULL) return true;
    const char *missing = parameters_find_missing(assignment->spec, PARAMETERS_OF(assignment));
    if (missing != NULL) {
        *failure = start_failure_of(
            BROOD__CHILD_STATUS__FAILURE__START_FAILED, false,
            "the key was created without the parameter '%s'; give that parameter a default",
            missing);
        return false;
    }
    if (key_check_path(assignment->spec, assignment->key, &fault)) return true;
    *failure =
        start_failure_of(BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, false, "%s", fault.detail);
    return false;
}

/* `brood init --dir` keeps the files of all daemons next to the agent's directory. */
static void list_own_directories(const struct launch *launch, Brood__SandboxRequest *sandbox)
{
    g_autofree char *above = g_path_get_dirname(launch->data_dir);
    g_autofree char *settings = g_build_filename(above, "agent.conf", NULL);
    if (access(settings, F_OK) == 0) MESSAGE_APPEND(sandbox, hidden, g_strdup(above));
    /* Either of these may be a link to another disk. */
    g_autofree char *homes = g_build_filename(launch->data_dir, "data", NULL);
    g_autofree char *artifacts = g_build_filename(launch->data_dir, ARTIFACTS_DIRECTORY, NULL);
    const char *const directories[] = {BROOD_CONFDIR, launch->data_dir, launch->runtime_dir, homes,
                                       artifacts};
    for (size_t i = 0; i < G_N_ELEMENTS(directories); i++)
        if (directories[i] != NULL) MESSAGE_APPEND(sandbox, hidden, g_strdup(directories[i]));
}

/* `facts` and `variables` have the node's paths. For message_free. */
static Brood__SandboxRequest *sandbox_request_new(const struct launch *launch,
                                                  const Brood__Assignment *assignment,
                                                  struct environment_facts facts, char **variables)
{
    Brood__SandboxRequest *sandbox = message_new(&brood__sandbox_request__descriptor);
    g_auto(GStrv) api = api_files_variables(SANDBOX_AGENT_DIRECTORY, assignment, launch->secured);
    facts.api_variables = api;
    facts.data_dir = isolation_data_path(assignment->spec);
    if (assignment->spec->image != NULL) facts.program_dir = NULL;
    if (facts.artifacts != NULL) facts.artifacts = ISOLATION_ARTIFACTS_PATH;
    if (facts.channel_socket != NULL)
        facts.channel_socket = SANDBOX_AGENT_DIRECTORY "/" WARDEN_CHANNEL_SOCKET;
    if (facts.libraries_dir != NULL)
        facts.libraries_dir = SANDBOX_AGENT_DIRECTORY "/" LIBRARIES_DIRECTORY;
    g_auto(GStrv) inside = environment_variables(assignment->spec, &facts);
    for (size_t i = 0; inside[i] != NULL; i++)
        if (g_strcmp0(inside[i], variables[i]) != 0)
            MESSAGE_APPEND(sandbox, variables, g_strdup(inside[i]));
    list_own_directories(launch, sandbox);
    if (api != NULL && facts.program_dir != NULL)
        sandbox->brood_program = g_build_filename(facts.program_dir, "brood", NULL);
    return sandbox;
}

void launch_offer_namespaces(struct launch *launch, struct launch_request *request)
{
    if (request->sandbox == NULL) return;
    if (launch->prepared == NULL) launch->prepared = prepared_namespaces_open();
    if (launch->prepared != NULL)
        request->sandbox->prepared = prepared_namespaces_describe(launch->prepared);
}

bool launch_prepare(struct launch *launch, const Brood__Assignment *assignment,
                    const Brood__ChildStatus *status, const struct account *account,
                    struct launch_request *request, struct start_failure *failure)
{
    return launch_prepare_command(launch, assignment, status, account, assignment->spec->channel,
                                  request, failure);
}

bool launch_prepare_command(struct launch *launch, const Brood__Assignment *assignment,
                            const Brood__ChildStatus *status, const struct account *account,
                            bool with_libraries, struct launch_request *request,
                            struct start_failure *failure)
{
    g_assert(account != NULL || launch_keeps_own_user(launch, assignment->spec));
    const Brood__ChildSpec *spec = assignment->spec;
    if (!check_secrets(spec, failure)) return false;
    if (!check_key(assignment, failure)) return false;
    if (account == NULL) account = launch_find_default(launch, failure);
    if (account == NULL) return false;
    g_autofree char *data_dir = data_directory_path(launch->data_dir, spec->name);
    g_autofree char *notify_socket = spec_uses_notify(spec) ? notify_path_new() : NULL;
    g_autofree char *folder = artifacts_folder(spec->artifacts, spec->n_artifacts);
    g_autofree char *artifacts =
        folder != NULL ? g_build_filename(launch->data_dir, ARTIFACTS_DIRECTORY, folder, NULL)
                       : NULL;
    g_autofree char *channel_socket = spec->channel ? channel_socket_path(launch) : NULL;
    g_auto(GStrv) api = api_files_variables(launch->runtime_dir, assignment, launch->secured);
    struct environment_facts facts = {
        .node = launch->node,
        .address = launch->address,
        .url = assignment->url,
        .is_copy = assignment->is_copy,
        .program_dir = launch->program_dir,
        .libraries_dir = with_libraries ? launch->libraries_dir : NULL,
        .data_dir = data_dir,
        .channel_socket = channel_socket,
        .artifacts = artifacts,
        .api_variables = api,
        .release = assignment->release,
        .git_sha = assignment->git_sha,
        .epoch = assignment->epoch,
        .incarnation = status->incarnation,
        .gets_state = spec->channel && assignment->has_state,
        .key = assignment->key,
        .parameters = PARAMETERS_OF(assignment),
        .due_at_ms = assignment->due_at,
        .ports = status->ports,
        .port_count = status->n_ports,
        .user = account->name,
        .home = account->home,
        .shell = account->shell,
        .notify_socket = notify_socket,
        .watchdog_usec = spec_watchdog_usec(spec),
    };
    *request = (struct launch_request){.key_index = assignment->key_index,
                                       .create_index = assignment->create_index};
    struct warden_start *start = &request->message;
    g_strlcpy(start->identity.name, spec->name, sizeof start->identity.name);
    start->identity.epoch = assignment->epoch;
    start->identity.incarnation = status->incarnation;
    start->notify = notify_socket != NULL;
    launch_copy_spec(start, spec);
    request->is_job = spec->restart == BROOD__RESTART_POLICY__TEMPORARY;
    if (launch_has_dynamic_user(launch, spec) || is_another(spec->user, account))
        copy_account(start, account);
    if (!data_directory_prepare(data_dir, assignment, start, launch->secured, failure))
        return false;
    request->variables = environment_variables(spec, &facts);
    request->arguments = environment_arguments(spec, request->variables);
    request->directory = environment_directory(spec, request->variables);
    if (spec_is_isolated(spec))
        request->sandbox = sandbox_request_new(launch, assignment, facts, request->variables);
    return true;
}

void launch_request_clear(struct launch_request *request)
{
    g_strfreev(request->arguments);
    g_strfreev(request->variables);
    g_free(request->directory);
    message_free(request->sandbox);
    *request = (struct launch_request){.arguments = NULL};
}

/* ---------------------------------------------------------------- why a start has failed */

char *launch_find_refused_limit(const Brood__Limits *limits)
{
    struct rlimit own; /* the warden has the same limit */
    if (limits == NULL || !limits->has_nofile) return NULL;
    uint64_t most = proc_sysctl("fs/nr_open");
    if (most > 0 && limits->nofile > most)
        return g_strdup_printf("limits.nofile is %" PRIu64
                               ", which exceeds this node's limit of %" PRIu64 " (fs.nr_open)",
                               limits->nofile, most);
    if (getrlimit(RLIMIT_NOFILE, &own) != 0 || limits->nofile <= own.rlim_max) return NULL;
    return g_strdup_printf("limits.nofile is %" PRIu64
                           ", which exceeds the agent's own hard limit of %" PRIu64 " (ulimit -Hn)",
                           limits->nofile, (uint64_t)own.rlim_max);
}
