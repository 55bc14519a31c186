#include "agent/launch/runner_request.h"
#include "agent/isolation/syscall_filter.h"
#include "agent/launch/decide/runner_program.h"
#include "agent/launch/launch.h"
#include "agent/launch/notify_path.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/spec/data_marks.h"
#include "lib/model/spec/expansion.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"

#define CLEANUP_MS 1000 /* to kill what is left, and to remove directories */
#define NETWORK_MS 2000 /* for private_network_finish */

static char program[PATH_MAX] = RUNNER_PROGRAM;

void runner_request_locate(const char *warden)
{
    g_autofree char *directory = g_path_get_dirname(warden);
    g_snprintf(program, sizeof program, "%s/" RUNNER_PROGRAM, directory);
}

const char *runner_request_program(void)
{
    return program;
}

uint32_t runner_cleanup_ms(const Brood__ChildSpec *spec)
{
    uint32_t sum_ms = CLEANUP_MS; /* cannot overflow: LIMIT_PROCESS_ITEMS days fit */
    if (spec_has_private_network(spec)) sum_ms += NETWORK_MS;
    for (size_t i = 0; i < spec_hooks(spec)->n_after_stop; i++)
        sum_ms += (uint32_t)spec->hooks->after_stop[i]->timeout_ms;
    return sum_ms;
}

/* A directory is locked for as long as the child runs, and other commands enter a sandbox through
 * its runner. */
static bool has_work_after_start(const Brood__ChildSpec *spec)
{
    const Brood__Process *process = spec_process(spec);
    if (spec->hooks != NULL || spec_reload(spec)->n_commands > 0) return true;
    if (process->forking || process->accept_main_pid) return true;
    if (spec->stop_mode != BROOD__CHILD_SPEC__STOP_MODE__MAIN) return true;
    return spec->n_directories > 0 || spec_sandbox(spec)->n_read_only > 0 ||
           spec_is_isolated(spec) || spec_needs_cleanup(spec);
}

/* Without it, the runner fails the start. */
static void borrow_syscall_filter(Brood__SandboxRequest *sandbox)
{
    const struct syscall_filter *filter = syscall_filter_of_children();
    if (filter == NULL) return;
    MESSAGE_SET(sandbox, syscall_filter, ((ProtobufCBinaryData){filter->size, filter->program}));
    sandbox->denied_calls = filter->denied_calls;
}

/* The user, variables and sandbox of `request` with `spec`, for message_free. */
static Brood__RunnerRequest *inner_request_new(const struct launch_request *request,
                                               const Brood__ChildSpec *spec)
{
    struct warden_start start = request->message;
    Brood__RunnerRequest inner = BROOD__RUNNER_REQUEST__INIT;
    Brood__ChildSpec given = *spec;
    /* The values are among the variables. The sandbox needs to know which directories PATH and its
     * relatives name, and whether there are artifacts. */
    Brood__Artifact any = BROOD__ARTIFACT__INIT;
    given.artifacts = (Brood__Artifact *[]){&any};
    given.n_artifacts = MIN(spec->n_artifacts, 1);
    g_autoptr(GPtrArray) search_paths = g_ptr_array_new();
    EACH_REPEATED (Brood__StringEntry, variable, spec, env)
        if (g_str_has_suffix(variable->key, "PATH")) g_ptr_array_add(search_paths, variable);
    given.env = (Brood__StringEntry **)search_paths->pdata;
    given.n_env = search_paths->len;
    inner.spec = &given;
    inner.variables = request->variables;
    inner.n_variables = g_strv_length(request->variables);
    inner.has_uid = inner.has_gid = start.set_user != 0;
    inner.uid = start.uid;
    inner.gid = start.gid;
    inner.groups = start.groups;
    inner.n_groups = start.group_count;
    Brood__SandboxRequest sandbox;
    if (request->sandbox != NULL) {
        sandbox = *request->sandbox;
        borrow_syscall_filter(&sandbox);
        inner.sandbox = &sandbox;
    }
    Brood__RunnerRequest *copy = message_copy(&inner.base);
    expansion_apply_names(copy->spec, g_environ_getenv(request->variables, "BROOD_NODE"));
    return copy;
}

/* Replaces the command of `request` by a runner that is given `inner`. */
static void wrap(struct launch_request *request, Brood__RunnerRequest *inner, bool weak)
{
    size_t size;
    secrets_drop_values(inner->spec); /* they are among the variables */
    MESSAGE_SET(inner, weak, weak);
    g_autofree uint8_t *bytes = message_pack(&inner->base, &size);
    g_autofree char *text = g_base64_encode(bytes, size);

    g_strfreev(request->arguments);
    g_strfreev(request->variables);
    request->arguments = g_strdupv((char *[]){program, inner->spec->name, NULL}); /* for ps */
    request->variables = g_environ_setenv(NULL, RUNNER_REQUEST_VARIABLE, text, TRUE);
    g_clear_pointer(&request->directory, g_free);
    request->message.set_user = 0;
}

/* The same for a runner that the warden starts. */
static void wrap_for_warden(struct launch_request *request, Brood__RunnerRequest *inner, bool weak,
                            const char *cleanup_file)
{
    uint64_t *pids = &request->message.limits[WARDEN_PIDS];
    inner->cleanup_file = g_strdup(cleanup_file);
    wrap(request, inner, weak);
    request->cleanup_ms = runner_cleanup_ms(inner->spec);
    if (spec_is_isolated(inner->spec)) request->message.has_nofile = 0;    /* see isolation_begin */
    if (*pids > 0) *pids += spec_has_private_network(inner->spec) ? 2 : 1; /* with the gateway */
}

void runner_request_of_child(struct launch_request *request, const Brood__ChildSpec *spec,
                             const Brood__ChildStatus *status, bool weak, const char *cleanup_file)
{
    struct warden_start *start = &request->message;
    message_autofree Brood__RunnerRequest *inner = inner_request_new(request, spec);
    /* Sharing the program's socket keeps its notifications and the runner's reports in order. */
    g_autofree char *socket = start->notify
                                  ? g_strdup(g_environ_getenv(request->variables, "NOTIFY_SOCKET"))
                              : spec_process(spec)->accept_main_pid ? notify_path_new()
                                                                    : notify_abstract_name_new();
    DATA_MARKS_COPY(inner, status);
    MESSAGE_SET(inner, create_index, request->create_index);
    if (request->key_index != 0) MESSAGE_SET(inner, key_index, request->key_index);
    if (has_work_after_start(spec)) {
        wrap_for_warden(request, inner, weak, cleanup_file);
    } else { /* the warden takes it for the program */
        MESSAGE_SET(inner, in_place, true);
        wrap(request, inner, weak);
    }
    request->variables = g_environ_setenv(request->variables, "NOTIFY_SOCKET", socket, TRUE);
    start->notify = 1;
}

/* A secret differs in the sandbox if it is a search path that brood extends. Accepts NULL. */
static void redact_sandbox(Brood__SandboxRequest *sandbox, const Brood__ChildSpec *spec)
{
    for (size_t i = sandbox != NULL ? sandbox->n_variables : 0; i-- > 0;) {
        g_autofree char *name =
            g_strndup(sandbox->variables[i], strcspn(sandbox->variables[i], "="));
        if (secrets_find(spec, name) == NULL) continue;
        g_free(sandbox->variables[i]);
        sandbox->n_variables--;
        sandbox->variables[i] = sandbox->variables[sandbox->n_variables];
    }
}

Brood__OwedCleanup *runner_request_owed_cleanup(const struct launch_request *request,
                                                const Brood__ChildSpec *spec)
{
    if (!spec_needs_cleanup(spec)) return NULL;
    struct launch_request redacted = *request;
    redacted.variables = g_strdupv(request->variables);
    EACH_REPEATED (const Brood__SecretEntry, secret, spec, secrets)
        redacted.variables = g_environ_unsetenv(redacted.variables, secret->key);
    Brood__OwedCleanup *owed = message_new(&brood__owed_cleanup__descriptor);
    owed->epoch = request->message.identity.epoch;
    owed->incarnation = request->message.identity.incarnation;
    owed->request = inner_request_new(&redacted, spec);
    g_strfreev(redacted.variables);
    redact_sandbox(owed->request->sandbox, spec);
    return owed;
}

void runner_request_of_cleanup(struct launch_request *request, const Brood__OwedCleanup *owed,
                               bool weak, const char *cleanup_file)
{
    message_autofree Brood__RunnerRequest *inner = message_copy(&owed->request->base);
    Brood__ChildSpec *spec = inner->spec;
    EACH_REPEATED (const Brood__SecretEntry, secret, spec, secrets) {
        g_autofree char *value = secret_text(secret->value);
        MESSAGE_APPEND(inner, variables, g_strjoin("=", secret->key, value, NULL));
    }
    MESSAGE_SET(inner, cleanup_only, true);
    MESSAGE_SET(spec, channel, false);

    *request = (struct launch_request){.directory = NULL};
    struct warden_start *start = &request->message;
    launch_copy_spec(start, spec);
    g_strlcpy(start->identity.name, spec->name, sizeof start->identity.name);
    start->identity.epoch = owed->epoch;
    start->identity.incarnation = owed->incarnation | WARDEN_CLEANUP;
    start->ends_with_lease = 0;
    start->shutdown_ms = runner_cleanup_ms(spec); /* applies if the warden stops everything */
    wrap_for_warden(request, inner, weak, cleanup_file);
}

void runner_request_of_check(struct launch_request *request, const Brood__ChildSpec *spec,
                             pid_t child, bool weak)
{
    message_autofree Brood__RunnerRequest *inner = inner_request_new(request, spec);
    MESSAGE_SET(inner, check_of, child);
    wrap(request, inner, weak);
}

void runner_request_of_attached(struct launch_request *request, const Brood__ChildSpec *spec,
                                pid_t child, bool weak)
{
    message_autofree Brood__RunnerRequest *inner = inner_request_new(request, spec);
    MESSAGE_SET(inner, check_of, child);
    MESSAGE_SET(inner, attached, true);
    if (spec_is_isolated(spec)) request->isolated_runner = child;
    wrap(request, inner, weak);
}
