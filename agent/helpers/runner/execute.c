/* execute.c — what a runner's new process does before exec: environment files, variables in the
 * command, limits, priorities, user and capabilities. */
#include "agent/helpers/runner/exec_context.h"
#include "agent/helpers/warden/kernel/spawn.h"
#include "agent/launch/decide/environment.h"
#include "lib/base/each.h"
#include "lib/base/files/interpreter.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/proc.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "lib/model/spec/attributes.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/variables.h"
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <linux/oom.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

/* For a clean-up whose working directory is gone. Not even root can create, change or remove a file
 * there, and it has no links. "/" would expose the machine to `rm -rf *`, and a deleted directory
 * to `rm -rf $(pwd)/...`, because it has no path. */
#define INERT_DIRECTORY "/proc/self/fdinfo"

/* ---------------------------------------------------------------- environment and arguments */

static void set_variable(void *name, void *value, void *data)
{
    struct exec_context *context = data;
    if (!environment_is_reserved(name) && secrets_find(context->spec, name) == NULL)
        g_hash_table_replace(context->variables, g_strdup(name), g_strdup(value));
}

/* `verbose`: log an optional file that is there, but cannot be read. */
static bool read_env_files(struct exec_context *context, bool verbose,
                           struct start_failure *failure)
{
    g_autoptr(GHashTable) found = variables_new();
    EACH_REPEATED (const char, file, context->spec, env_files) {
        bool optional = file[0] == '-';
        const char *path = file + optional;
        g_autofree char *text = exec_context_read_file(path, LIMIT_ENV_FILE_BYTES);
        if (text != NULL) variables_parse(found, text);
        else if (!optional && !context->is_cleaning_up)
            return exec_context_fail(failure, "cannot read environment file '%s'", path);
        else if (!optional || (verbose && errno != ENOENT))
            exec_context_log("skipping environment file '%s': %s", path, g_strerror(errno));
    }
    g_hash_table_foreach(found, set_variable, context);
    return true;
}

static char **list_variables(GHashTable *variables)
{
    GPtrArray *pairs = g_ptr_array_new();
    EACH_HASH_KEY (const char, name, variables)
        g_ptr_array_add(pairs, g_strconcat(name, "=", g_hash_table_lookup(variables, name), NULL));
    g_ptr_array_add(pairs, NULL);
    return (char **)g_ptr_array_free(pairs, FALSE);
}

/* NULL if they are too many. */
static char **list_arguments(const struct exec_context *context, const Brood__ChildSpec *spec,
                             char *const *variables)
{
    if (context->request->attached) {
        char **literal = g_new0(char *, spec->n_command + 1);
        for (size_t i = 0; i < spec->n_command; i++)
            literal[i] = g_strdup(spec->command[i]);
        return literal;
    }
    /* Every user can read a command line, so references to secrets are left unexpanded. */
    for (size_t i = 0; i < spec->n_secrets; i++) {
        const char *name = spec->secrets[i]->key;
        g_hash_table_replace(context->variables, g_strdup(name), g_strdup_printf("${%s}", name));
    }
    if (spec_process(spec)->expand_variables)
        return variables_expand(context->variables, spec->command, spec->n_command);
    return environment_arguments(spec, variables);
}

/* ---------------------------------------------------------------- attributes */

static bool set_at_most(int resource, struct rlimit *limit, rlim_t most)
{
    *limit = (struct rlimit){MIN(limit->rlim_cur, most), MIN(limit->rlim_max, most)};
    return setrlimit((unsigned)resource, limit) == 0;
}

/* Units often request very high limits, and expect to get the highest that the machine allows. */
static bool set_rlimit(const Brood__StringEntry *entry, bool verbose)
{
    int resource = rlimit_from_name(entry->key);
    struct rlimit limit, own;
    errno = EINVAL;
    if (!rlimit_parse(entry->value, &limit)) return false;
    if (getrlimit((unsigned)resource, &own) != 0) return false;
    if (set_at_most(resource, &limit, RLIM_INFINITY)) return true;
    bool is_set = false;
    if (resource == RLIMIT_NOFILE) {
        uint64_t most = proc_sysctl("fs/nr_open");
        if (most > 0) is_set = set_at_most(resource, &limit, most);
    }
    if (!is_set) is_set = set_at_most(resource, &limit, own.rlim_max);
    if (!is_set) return false;
    if (verbose)
        exec_context_log("rlimits.%s is %s, but this node allows only %ju", entry->key,
                         entry->value, (uintmax_t)limit.rlim_max);
    return true;
}

/* `verbose`: log what the node does not allow. */
static bool set_attributes(const Brood__ChildSpec *spec, bool verbose,
                           struct start_failure *failure)
{
    const Brood__Process *process = spec_process(spec);
    int score = process->oom_score_adjust;
    if (spec_is_key(spec)) score = MIN(score + WARDEN_KEY_OOM_SCORE, OOM_SCORE_ADJ_MAX);
    if (score != 0) {
        bool is_set = spawn_set_oom_score(score);
        if (!is_set && verbose)
            exec_context_log("cannot set oom_score_adjust to %d: %s", score, g_strerror(errno));
    }
    EACH_REPEATED (const Brood__StringEntry, entry, process, rlimits)
        if (!set_rlimit(entry, verbose))
            return exec_context_fail(failure, "cannot set rlimits.%s", entry->key);
    if (process->nice == 0) return true;
    if (setpriority(PRIO_PROCESS, 0, process->nice) == 0) return true;
    return exec_context_fail(failure, "cannot set nice to %d", process->nice);
}

static bool add_group(struct warden_start *start, const char *name, struct start_failure *failure)
{
    guint64 number = 0;
    bool is_number = g_ascii_string_to_unsigned(name, 10, 0, UINT32_MAX - 1, &number, NULL);
    const struct group *group = is_number ? NULL : getgrnam(name);
    bool exists = is_number || group != NULL;
    if (!exists || start->group_count == WARDEN_GROUPS_MAX) {
        *failure = start_failure_of(
            BROOD__CHILD_STATUS__FAILURE__BAD_USER, false, "group '%s' %s", name,
            exists ? "cannot be added: the child has too many groups" : "does not exist");
        return false;
    }
    start->groups[start->group_count++] = is_number ? (uint32_t)number : group->gr_gid;
    return true;
}

static bool find_user(const Brood__RunnerRequest *request, struct warden_start *start,
                      struct start_failure *failure)
{
    const Brood__Process *process = spec_process(request->spec);
    start->set_user = request->has_uid || process->n_supplementary_groups > 0;
    start->uid = request->has_uid ? request->uid : geteuid();
    start->gid = request->has_uid ? request->gid : getegid();
    for (size_t i = 0; i < MIN(request->n_groups, WARDEN_GROUPS_MAX); i++)
        start->groups[start->group_count++] = request->groups[i];
    EACH_REPEATED (const char, group, process, supplementary_groups)
        if (!add_group(start, group, failure)) return false;
    return true;
}

/* A capability must be permitted and inheritable before it can be ambient. */
static bool raise_ambient(int number)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3];
    errno = EINVAL;
    if (number < 0 || syscall(SYS_capget, &header, sets) != 0) return false;
    sets[number / 32].inheritable |= 1u << number % 32;
    return syscall(SYS_capset, &header, sets) == 0 &&
           prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, number, 0, 0) == 0;
}

static bool set_privileges(const struct exec_context *context, struct start_failure *failure)
{
    const Brood__ChildSpec *spec = context->spec;
    EACH_REPEATED (const char, name, spec_process(spec), ambient_capabilities)
        if (!raise_ambient(capability_from_name(name)))
            return exec_context_fail(failure, "cannot grant capability %s", name);
    if (!spec_sandbox(spec)->no_new_privileges && !spec_is_isolated(spec)) return true;
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
        return exec_context_fail(failure, "cannot set no_new_privileges");
    return !spec_is_isolated(spec) || isolation_filter_calls(context, failure);
}

/* The child may have replaced its working directory by a link to one of the runner's descriptors in
 * /proc, which lead out of the sandbox. The kernel then reports a path without a leading slash, but
 * getcwd(3) would hide that. Returns false with errno. */
static bool is_in_own_tree(void)
{
    char path[PATH_MAX];
    if (syscall(SYS_getcwd, path, sizeof path) < 0) return false;
    errno = EXDEV;
    return path[0] == '/';
}

/* `hook` is NULL for the child's own program. */
static Brood__Privileges privileges_of(const struct exec_context *context, const Brood__Hook *hook)
{
    return hook != NULL ? hook->privileges : spec_process(context->spec)->privileges;
}

/* A privileged program must not find the child's files by default, because interpreters load code
 * from their working directory. For g_free. */
static char *working_directory(const struct exec_context *context, const Brood__Hook *hook,
                               char *const *variables)
{
    bool is_privileged = privileges_of(context, hook) != BROOD__PRIVILEGES__USER;
    if (context->spec->cwd == NULL && is_privileged) return g_strdup("/");
    char *directory = environment_directory(context->spec, variables);
    return directory != NULL ? directory : g_strdup("/");
}

/* The same holds for their home directory. */
static void withhold_home(struct exec_context *context)
{
    const char *home = g_hash_table_lookup(context->variables, "HOME");
    if (g_strcmp0(home, g_hash_table_lookup(context->variables, "BROOD_DATA_DIR")) == 0)
        g_hash_table_replace(context->variables, g_strdup("HOME"), g_strdup("/"));
}

/* Nor must it find them in place of the system's programs. */
static void withhold_artifacts(struct exec_context *context)
{
    const char *artifacts = g_hash_table_lookup(context->variables, "BROOD_ARTIFACTS");
    const char *path = g_hash_table_lookup(context->variables, "PATH");
    EACH_REPEATED (const Brood__StringEntry, variable, context->spec, env)
        if (g_str_equal(variable->key, "PATH")) return;
    if (artifacts == NULL || path == NULL) return;
    g_autofree char *first = g_strconcat(artifacts, "/bin:", NULL);
    if (g_str_has_prefix(path, first))
        g_hash_table_replace(context->variables, g_strdup("PATH"), g_strdup(path + strlen(first)));
}

static void use_sandbox_paths(struct exec_context *context)
{
    const Brood__SandboxRequest *sandbox = context->request->sandbox;
    if (sandbox != NULL)
        exec_context_set_variables(context, sandbox->variables, sandbox->n_variables);
}

static bool enter_as_user(const struct exec_context *context, const char *directory,
                          const struct warden_start *start, pid_t parent, enum warden_step *step)
{
    static const struct warden_start same_user = {.set_user = 0};
    bool is_entered = spawn_become_user(start, directory, parent, step);
    /* An image may name a working directory below BROOD_DATA_DIR or /tmp, which begin empty. */
    if (!is_entered && *step == WARDEN_STEP_DIRECTORY && errno == ENOENT &&
        context->spec->image != NULL && g_mkdir_with_parents(directory, 0777) == 0)
        is_entered = spawn_become_user(&same_user, directory, parent, step);
    if (is_entered && is_in_own_tree()) return true;
    if (*step != WARDEN_STEP_DIRECTORY || !context->is_cleaning_up) return false;
    exec_context_log("cannot enter working directory '%s': %s; after_stop runs in " INERT_DIRECTORY,
                     directory, g_strerror(errno));
    return spawn_become_user(&same_user, INERT_DIRECTORY, parent, step);
}

/* `spec` has the command and the working directory of this process. */
static bool become(const struct exec_context *context, const Brood__ChildSpec *spec,
                   const Brood__Hook *hook, pid_t parent, struct start_failure *failure)
{
    const Brood__Process *process = spec_process(spec);
    Brood__Privileges privileges = privileges_of(context, hook);
    struct warden_start start = {.set_user = 0};
    enum warden_step step;
    if (privileges == BROOD__PRIVILEGES__FULL && !isolation_leave(context, failure)) return false;
    if (privileges == BROOD__PRIVILEGES__USER && !find_user(context->request, &start, failure))
        return false;
    if (context->warden >= 0 && setrlimit(RLIMIT_NOFILE, &context->open_files) != 0)
        return exec_context_fail(failure, "cannot set limits.nofile");
    if (!set_attributes(spec, hook == NULL, failure)) return false;
    if (privileges != BROOD__PRIVILEGES__FULL && spec_is_isolated(spec)) {
        if (!isolation_limit_files(context, failure)) return false;
    }
    if (spec->image != NULL) {
        g_assert(start.set_user && start.uid != 0); /* see isolation_check */
        if (!image_root_enter(context, failure)) return false;
    }
    /* Keep capabilities across the change of user. exec drops all but the ambient ones. */
    if (process->n_ambient_capabilities > 0) prctl(PR_SET_KEEPCAPS, 1);
    if (!enter_as_user(context, spec->cwd, &start, parent, &step)) {
        *failure = start_failure_from_warden(spec, step, errno);
        return false;
    }
    if (privileges == BROOD__PRIVILEGES__FULL) return true;
    return set_privileges(context, failure);
}

/* After ENOENT: what the command lacks, if it exists itself. For g_free; or NULL. */
static char *find_missing_interpreter(const struct exec_context *context, const char *command)
{
    g_setenv("PATH", g_hash_table_lookup(context->variables, "PATH") ?: "", TRUE);
    g_autofree char *path = g_find_program_in_path(command);
    return path != NULL ? interpreter_find_missing(".", path) : NULL;
}

struct start_failure exec_context_execute(struct exec_context *context, const Brood__Hook *hook,
                                          pid_t parent, pid_t main_pid)
{
    struct start_failure failure;
    Brood__ChildSpec spec = *context->spec;
    if (privileges_of(context, hook) != BROOD__PRIVILEGES__FULL) use_sandbox_paths(context);
    if (!read_env_files(context, hook == NULL, &failure)) return failure;
    if (main_pid > 0)
        g_hash_table_replace(context->variables, g_strdup("MAINPID"),
                             g_strdup_printf("%d", main_pid));
    if (hook != NULL) {
        spec.command = hook->command;
        spec.n_command = hook->n_command;
        /* A hook often runs the daemon's own program, which must not send READY=1 for it. */
        g_hash_table_remove(context->variables, "NOTIFY_SOCKET");
        g_hash_table_remove(context->variables, "BROOD_CHANNEL_FD");
        g_hash_table_remove(context->variables, "BROOD_CHANNEL_SOCKET");
    }
    if (privileges_of(context, hook) != BROOD__PRIVILEGES__USER) {
        withhold_home(context);
        withhold_artifacts(context);
    }
    g_auto(GStrv) variables = list_variables(context->variables);
    g_autofree char *directory = working_directory(context, hook, variables);
    spec.cwd = directory;
    g_auto(GStrv) arguments = list_arguments(context, &spec, variables);
    if (arguments == NULL || arguments[0] == NULL)
        return start_failure_from_warden(&spec, WARDEN_STEP_EXEC,
                                         arguments == NULL ? E2BIG : ENOENT);
    if (!become(context, &spec, hook, parent, &failure)) return failure;
    spawn_exec(arguments, variables);
    int error = errno;
    g_autofree char *missing =
        error == ENOENT ? find_missing_interpreter(context, arguments[0]) : NULL;
    failure = missing != NULL ? start_failure_of_missing(&spec, missing)
                              : start_failure_from_warden(&spec, WARDEN_STEP_EXEC, error);
    failure.not_found = error == ENOENT || error == ENOTDIR;
    return failure;
}
