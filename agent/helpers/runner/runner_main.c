/* brood-runner — runs one start of a child whose spec asks for more than an exec: directories,
 * sandbox, hooks, the program, reloads, the stop. Then it exits as the program did. If nothing is
 * left to do after the start, it executes the program in its own place instead.
 *
 * The warden starts it in the child's cgroup, so the fence and the at-most-once guarantee cover all
 * of that, and whatever blocks here delays this child alone. See docs/design/processes.md.
 *
 * If it is killed, another one is started only to clean up: docs/design/processes.md#the-runner.
 *
 * The agent also starts it for a check command that needs the child's sandbox, or that has no
 * cgroup to contain it, and for `brood exec` (attached.c). */
#include "agent/helpers/runner/descendants.h"
#include "agent/helpers/runner/runner.h"
#include "agent/helpers/runner/state_marks.h"
#include "agent/helpers/warden/kernel/spawn.h"
#include "agent/launch/decide/runner_program.h"
#include "agent/life/decide/exit_reason.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/message.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define POLL_MS 20 /* for a pid file, or for room in the socket */
#define PID_FILE_BYTES 4096
#define DATA_POLL_MS 500    /* for a state directory that is missing */
#define DATA_ROUND_MS 20000 /* until other nodes are searched for a shared directory again */
#define HOOKS(message, list) #list, (message)->list, (message)->n_##list

static struct child_exit exit_of(const struct task *task)
{
    bool exited = WIFEXITED(task->status);
    return (struct child_exit){.known = true,
                               .started = true,
                               .code = exited ? WEXITSTATUS(task->status) : -1,
                               .signal = exited ? 0 : WTERMSIG(task->status)};
}

static void enter(struct runner *runner, Brood__RunnerReport__Stage stage)
{
    MESSAGE_SET(&runner->report, stage, stage);
    if (runner->main.pid > 0) MESSAGE_SET(&runner->report, main_pid, runner->main.pid);
    runner_report(runner);
}

/* ---------------------------------------------------------------- the main process */

static pid_t read_pid_file(const Brood__ChildSpec *spec, const char *path)
{
    g_autofree char *text = spec->image != NULL ? image_root_read_file(path, PID_FILE_BYTES)
                                                : exec_context_read_file(path, PID_FILE_BYTES);
    return text != NULL ? (pid_t)strtol(text, NULL, 10) : 0;
}

/* A pid file may be stale or forged, so it counts only if it names a process of this child. */
static bool find_daemon(struct runner *runner)
{
    const char *path = runner->context.spec->process->pid_file;
    g_autoptr(GArray) pids = descendants_of(getpid());
    pid_t named = path != NULL ? read_pid_file(runner->context.spec, path) : 0;
    EACH_ELEMENT (const pid_t, pid, pids)
        if (path != NULL ? *pid == named : *pid != runner->hook.pid)
            return runner_adopt(runner, *pid);
    return false;
}

/* A forking daemon that exits with 0 may have a successor: it has forked twice, or replaced its own
 * binary. Among equal processes any other one succeeds it, and a hook may be replacing them all. */
static bool main_lives(struct runner *runner)
{
    if (runner->main.pid > 0 || (runner->has_equal_processes && runner->hook.pid > 0)) return true;
    bool may_have_successor =
        runner->has_equal_processes ||
        (spec_process(runner->context.spec)->forking && runner->main.status == 0);
    if (!may_have_successor || !find_daemon(runner)) return false;
    enter(runner, runner->report.stage);
    return true;
}

/* ---------------------------------------------------------------- hooks */

/* Whether hooks may continue. An interrupted hook is stopped with the other processes. */
typedef bool hook_condition(struct runner *runner);

static bool is_wanted(struct runner *runner)
{
    return runner->stop_signal == 0;
}

static bool is_running(struct runner *runner)
{
    return is_wanted(runner) && main_lives(runner);
}

static bool has_time_to_stop(struct runner *runner)
{
    return !runner->kill && !(runner->last_call && runner->main.pid > 0);
}

static bool always(struct runner *runner)
{
    (void)runner;
    return true;
}

/* Returns the reason for the failure (for g_free), or NULL on success. */
static char *run_hook(struct runner *runner, const Brood__Hook *hook, hook_condition *may_continue)
{
    static const Brood__ChildSpec plain = BROOD__CHILD_SPEC__INIT;
    const struct task *task = &runner->hook;
    uint64_t end_ms = clock_boot_ms() + (uint64_t)hook->timeout_ms;
    runner_spawn(runner, hook);
    while (task->pid > 0) {
        if (!may_continue(runner)) return g_strdup("interrupted because the child stopped");
        if (runner_wait(runner, end_ms)) continue;
        task_signal(task, SIGSTOP); /* or a script would go on with its next line */
        descendants_signal(task->pid, SIGKILL);
        task_signal(task, SIGKILL);
        return g_strdup_printf("timed out after %" G_GINT64_FORMAT " ms", hook->timeout_ms);
    }
    if (task->failure.class != BROOD__CHILD_STATUS__FAILURE__NONE)
        return g_strdup(task->failure.reason);
    if (task->status == 0) return NULL;
    g_autofree char *words = error_line_text(&runner->words);
    struct child_exit exit = exit_of(task);
    Brood__ChildStatus__Failure class;
    exit.error_line = words;
    exit.denied_calls = runner->report.denied_calls;
    return exit_reason(&plain, &exit, &class);
}

/* Like run_hook, for a list. Stops at the first failure that is not ignored. */
static char *run_hooks(struct runner *runner, const char *list, Brood__Hook *const *hooks,
                       size_t count, hook_condition *may_continue)
{
    for (size_t i = 0; i < count && may_continue(runner); i++) {
        g_autofree char *why = run_hook(runner, hooks[i], may_continue);
        if (why == NULL) continue;
        g_autofree char *text = g_strdup_printf("%s command %zu ('%.64s') failed: %.320s", list,
                                                i + 1, hooks[i]->command[0], why);
        exec_context_log("%s%s", text, hooks[i]->ignore_failure ? " (ignored)" : "");
        if (!hooks[i]->ignore_failure) return g_utf8_make_valid(text, -1);
    }
    return NULL;
}

/* ---------------------------------------------------------------- the record of the clean-up */

/* Syncs the record, which the agent cannot wait for. Its directory stays open, because a sandbox
 * may hide it. */
static bool open_cleanup_file(struct runner *runner, struct start_failure *failure)
{
    const char *path = runner->context.request->cleanup_file;
    if (path == NULL) return true;
    g_autofree char *folder = g_path_get_dirname(path);
    runner->cleanup_folder = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (runner->cleanup_folder < 0)
        return exec_context_fail(failure, "cannot open the directory of clean-up record '%s'",
                                 path);
    autoclose int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return exec_context_fail(failure, "cannot open clean-up record '%s'", path);
    if (runner->context.request->cleanup_only) return true;
    if (fsync(file) == 0 && fsync(runner->cleanup_folder) == 0) return true;
    return exec_context_fail(failure, "cannot write clean-up record '%s'", path);
}

static void remove_cleanup_file(const struct runner *runner)
{
    if (runner->cleanup_folder < 0) return;
    g_autofree char *name = g_path_get_basename(runner->context.request->cleanup_file);
    if (unlinkat(runner->cleanup_folder, name, 0) != 0 && errno != ENOENT)
        exec_context_log("cannot remove the clean-up record: %s", g_strerror(errno));
}

/* ---------------------------------------------------------------- the start */

static bool prepare_isolation(struct runner *runner, struct start_failure *failure)
{
    struct exec_context *context = &runner->context;
    if (!isolation_begin(context, failure)) return false;
    if (spec_has_private_network(context->spec)) {
        runner->network = private_network_open(context, failure);
        if (runner->network == NULL) return false;
    }
    if (context->request->cleanup_only) return true;
    runner->limits = limit_watch_open(context, failure);
    if (runner->limits == NULL) return false;
    runner->report.disk_mechanism = (char *)limit_watch_disk_mechanism(runner->limits);
    return true;
}

/* The marks say which storage each directory is on, and that shows only outside of the sandbox. */
static bool make_context(struct runner *runner, struct start_failure *failure)
{
    struct exec_context *context = &runner->context;
    if (!directories_make(context, failure)) return false;
    if (spec_is_isolated(context->spec) && !prepare_isolation(runner, failure)) return false;
    if (!context->request->cleanup_only) {
        if (!state_marks_take(context, &runner->report, failure)) return false;
    }
    context->is_made = sandbox_make(context, failure);
    return context->is_made;
}

/* Reports the failure and waits for the agent to stop the runner. Exiting immediately would lose
 * the reason if the agent is down. Returns false. */
static bool fail(struct runner *runner, Brood__ChildStatus__Failure class, const char *reason)
{
    MESSAGE_SET(&runner->report, failure, class);
    runner->report.reason = g_utf8_make_valid(reason, -1);
    runner_report(runner);
    while (is_wanted(runner))
        runner_wait(runner, RUNNER_FOREVER);
    return false;
}

static bool run_start_hooks(struct runner *runner, const char *list, Brood__Hook *const *hooks,
                            size_t count, hook_condition *may_continue)
{
    g_autofree char *why = run_hooks(runner, list, hooks, count, may_continue);
    if (!may_continue(runner)) return false;
    if (why == NULL) return true;
    return fail(runner, BROOD__CHILD_STATUS__FAILURE__HOOK, why);
}

/* A process's nice value counts only within its cgroup. Between children, the cgroup's weight does.
 * The file is missing if the node has no cpu controller. */
static void set_cpu_weight(const Brood__RunnerRequest *request)
{
    char cgroup[PATH_MAX];
    int nice = spec_process(request->spec)->nice;
    if (nice == 0 || request->weak || own_cgroup_find(NULL, cgroup) == 0) return;
    g_autofree char *path = g_build_filename(cgroup, "cpu.weight.nice", NULL);
    g_autofree char *text = g_strdup_printf("%d", nice);
    if (!kernel_file_write(AT_FDCWD, path, text) && errno != ENOENT)
        exec_context_log("cannot set the CPU weight for nice %d: %s", nice, g_strerror(errno));
}

/* Sets `*missing` to the reason why the child must wait, for g_free, or to NULL. Returns false if
 * the start has failed. */
static bool look_for_data(struct runner *runner, char **missing)
{
    struct exec_context *context = &runner->context;
    *missing = state_marks_find_unmounted(context);
    /* The servers move a child that waits. They must not stop a job, which may have just begun. */
    if (*missing != NULL && context->spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
        return fail(runner, BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, *missing);
    if (*missing != NULL) return true;
    struct start_failure failure;
    if (!directories_claim_for_key(context, &failure))
        return fail(runner, failure.class, failure.reason);
    *missing = state_marks_find_missing(context);
    return true;
}

/* Waiting here, instead of failing, uses up no restarts and needs no server. False if the start has
 * failed, or the child is stopped meanwhile. */
static bool await_data(struct runner *runner)
{
    Brood__RunnerReport *report = &runner->report;
    uint64_t began_ms = clock_boot_ms();
    while (is_wanted(runner)) {
        g_autofree char *previous = g_steal_pointer(&report->missing_data);
        g_autofree char *missing = NULL;
        if (!look_for_data(runner, &missing)) return false;
        if (missing == NULL) return true;
        report->missing_data = g_strdup(missing);
        bool is_news = g_strcmp0(missing, previous) != 0;
        if (is_news) exec_context_log("%s", missing);
        uint32_t round = (uint32_t)((clock_boot_ms() - began_ms) / DATA_ROUND_MS);
        if (round != report->data_wait_round && spec_has_shared_state(runner->context.spec)) {
            MESSAGE_SET(report, data_wait_round, round);
            is_news = true;
        }
        if (is_news) runner_report(runner);
        runner_wait(runner, clock_boot_ms() + DATA_POLL_MS);
        directories_locate(&runner->context);
    }
    return false;
}

static bool prepare(struct runner *runner)
{
    struct start_failure failure;
    set_cpu_weight(runner->context.request);
    if (!open_cleanup_file(runner, &failure)) return fail(runner, failure.class, failure.reason);
    if (!await_data(runner)) return false;
    if (!make_context(runner, &failure)) return fail(runner, failure.class, failure.reason);
    if (runner->context.request->in_place) return true;
    if (runner->report.n_marks > 0) runner_report(runner); /* before a hook writes there */
    if (!run_start_hooks(runner, HOOKS(spec_hooks(runner->context.spec), before_start), is_wanted))
        return false;
    runner_kill_all(runner); /* leftovers of the hooks would be mistaken for the daemon */
    return true;
}

/* Waits for the command to exit, and then for the daemon that it has left. */
static bool await_daemon(struct runner *runner)
{
    static const Brood__Ready usual = BROOD__READY__INIT;
    const Brood__ChildSpec *spec = runner->context.spec;
    int64_t limit_ms = (spec->ready != NULL ? spec->ready : &usual)->timeout_ms;
    uint64_t end_ms = runner->report.executed_ms + (uint64_t)limit_ms;
    while (runner->main.pid > 0 && is_wanted(runner) && runner_wait(runner, end_ms)) {}
    struct child_exit exit = exit_of(&runner->main);
    if (!child_exit_is_success(spec, &exit)) return false;
    runner->has_equal_processes =
        spec->process->pid_file == NULL && descendants_count_children(getpid()) > 1;
    while (is_wanted(runner) && clock_boot_ms() < end_ms) {
        if (find_daemon(runner)) return true;
        if (!runner->has_children)
            return fail(runner, BROOD__CHILD_STATUS__FAILURE__CRASH,
                        "the command exited without leaving a daemon running");
        runner_wait(runner, clock_boot_ms() + POLL_MS);
    }
    g_autofree char *why = g_strdup_printf(
        "not ready within %" G_GINT64_FORMAT " ms: %s", limit_ms,
        runner->main.pid > 0 ? "process.forking is set, but the command has not exited"
                             : "process.pid_file does not name a process of this child");
    if (!is_wanted(runner)) return false;
    return fail(runner, BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT, why);
}

static bool fail_to_execute(struct runner *runner, const struct start_failure *failure)
{
    return fail(runner, failure->retry ? BROOD__CHILD_STATUS__FAILURE__CRASH : failure->class,
                failure->reason);
}

/* Returns only if the program was not executed, and then false. Its start has to be reported
 * beforehand, so the agent gets a pipe that shows the outcome: see runner_program.h. */
static bool execute_in_place(struct runner *runner)
{
    struct start_failure failure;
    int outcome[2];
    if (pipe2(outcome, O_CLOEXEC) != 0) {
        failure = start_failure_from_warden(runner->context.spec, WARDEN_STEP_CLONE, errno);
        return fail_to_execute(runner, &failure);
    }
    Brood__RunnerReport started = runner->report;
    MESSAGE_SET(&started, stage, BROOD__RUNNER_REPORT__STAGE__STARTED);
    MESSAGE_SET(&started, executed_ms, clock_boot_ms());
    MESSAGE_SET(&started, main_pid, getpid());
    runner->report_unsent = false; /* this one replaces it */
    while (!runner_send_with_descriptor(runner, &started, outcome[0])) {
        runner_wait(runner, clock_boot_ms() + POLL_MS);
        if (!is_wanted(runner)) return false;
    }
    failure = runner_execute(runner);
    ssize_t ignored = write(outcome[1], "", 1);
    (void)ignored; /* the pipe is empty, and we hold its other end */
    return fail_to_execute(runner, &failure);
}

/* Whether the runner has no part in the start once the program is executed. One report is then
 * enough, which matters for the wake-up of a worker. */
static bool is_started_by_exec(const Brood__ChildSpec *spec)
{
    if (spec_hooks(spec)->n_after_start > 0 || spec_uses_notify(spec)) return false;
    return spec_is_isolated(spec) && !spec_process(spec)->forking;
}

static bool execute(struct runner *runner)
{
    const struct start_failure *failure = &runner->main.failure;
    bool is_last_step = is_started_by_exec(runner->context.spec);
    MESSAGE_SET(&runner->report, executed_ms, clock_boot_ms());
    /* The agent must receive this before the program's READY=1. */
    if (!is_last_step) enter(runner, BROOD__RUNNER_REPORT__STAGE__EXECUTING);
    if (!is_wanted(runner)) return false;
    runner_spawn(runner, NULL);
    pid_t pid = runner->main.pid; /* it may have ended by the time that its exec is seen */
    while (runner->main.outcome >= 0 && is_wanted(runner))
        runner_wait(runner, RUNNER_FOREVER);
    if (failure->class != BROOD__CHILD_STATUS__FAILURE__NONE)
        return fail_to_execute(runner, failure);
    MESSAGE_SET(&runner->report, main_pid, pid);
    if (spec_process(runner->context.spec)->forking && !await_daemon(runner)) return false;
    enter(runner, is_last_step ? BROOD__RUNNER_REPORT__STAGE__STARTED
                               : BROOD__RUNNER_REPORT__STAGE__EXECUTING);
    return true;
}

static bool start(struct runner *runner)
{
    runner->main.status = W_EXITCODE(EXIT_FAILURE, 0); /* if it never runs */
    if (!prepare(runner)) return false;
    if (runner->context.request->in_place) return execute_in_place(runner);
    if (!execute(runner)) return false;
    if (runner->report.stage == BROOD__RUNNER_REPORT__STAGE__STARTED) return true;
    while (!runner->ready && is_running(runner))
        runner_wait(runner, RUNNER_FOREVER);
    if (!run_start_hooks(runner, HOOKS(spec_hooks(runner->context.spec), after_start), is_running))
        return false;
    enter(runner, BROOD__RUNNER_REPORT__STAGE__STARTED);
    return true;
}

/* ---------------------------------------------------------------- while it runs */

static void reload(struct runner *runner)
{
    const Brood__Reload *how = spec_reload(runner->context.spec);
    uint32_t number = runner->reload; /* another request may come meanwhile */
    char *why = run_hooks(runner, "reload", how->commands, how->n_commands, is_running);
    if (why == NULL && !is_running(runner)) why = g_strdup("the child stopped during the reload");
    g_free(runner->report.reload_error);
    runner->report.reload_error = why;
    MESSAGE_SET(&runner->report, reloaded, number);
    runner_report(runner);
}

static void serve(struct runner *runner)
{
    while (is_running(runner))
        if (runner->reload != runner->report.reloaded) reload(runner);
        else runner_wait(runner, RUNNER_FOREVER);
}

/* ---------------------------------------------------------------- the end:
 * docs/reference/stopping.md */

/* No process gets the same stop signal twice: many take that as a request to abort. */
struct stop {
    int signal;
    GArray *signalled; /* pid_t */
};

static void signal_once(struct stop *stop, pid_t pid, int number)
{
    if (stop->signal != number) g_array_set_size(stop->signalled, 0);
    stop->signal = number;
    if (descendants_have(stop->signalled, pid)) return;
    g_array_append_val(stop->signalled, pid);
    kill(pid, number);
    kill(pid, SIGCONT);
}

/* Signals those of `among` that are still our descendants. */
static void signal_all(struct stop *stop, const GArray *among, int number)
{
    g_autoptr(GArray) pids = descendants_of(getpid());
    EACH_ELEMENT (const pid_t, pid, pids)
        if (descendants_have(among, *pid)) signal_once(stop, *pid, number);
}

static void stop_main(struct runner *runner, struct stop *stop)
{
    bool all = runner->context.spec->stop_mode == BROOD__CHILD_SPEC__STOP_MODE__ALL;
    /* What is started from now on may be storing the program's work. */
    g_autoptr(GArray) present = descendants_of(getpid());
    while (runner->main.pid > 0 && !runner->kill) {
        signal_once(stop, runner->main.pid, runner->stop_signal);
        if (all) signal_all(stop, present, runner->stop_signal);
        runner_wait(runner, RUNNER_FOREVER);
    }
}

static void stop_leftovers(struct runner *runner, struct stop *stop)
{
    const Brood__ChildSpec *spec = runner->context.spec;
    uint64_t rest_ms = (uint64_t)warden_rest_ms(spec->shutdown_ms, runner->main.status);
    if (spec->restart == BROOD__RESTART_POLICY__TEMPORARY && runner->has_children &&
        is_wanted(runner)) {
        uint64_t finish_by_ms = clock_boot_ms() + rest_ms;
        enter(runner, BROOD__RUNNER_REPORT__STAGE__ENDING);
        while (runner->has_children && is_wanted(runner) && runner_wait(runner, finish_by_ms)) {}
    }
    uint64_t end_ms = RUNNER_FOREVER; /* the warden enforces the stop timeout */
    if (is_wanted(runner)) {
        end_ms = clock_boot_ms() + rest_ms;
        runner->stop_signal = signal_from_name(spec->stop_signal);
    }
    runner->report.leftover_processes = descendants_describe(getpid());
    enter(runner, BROOD__RUNNER_REPORT__STAGE__ENDING);
    g_autoptr(GArray) present = descendants_of(getpid());
    do
        signal_all(stop, present, runner->stop_signal);
    while (runner->has_children && !runner->kill && runner_wait(runner, end_ms));
}

static void stop_processes(struct runner *runner, bool started)
{
    g_autoptr(GArray) signalled = g_array_new(FALSE, FALSE, sizeof(pid_t));
    struct stop stop = {.signalled = signalled};
    /* SIGABRT is sent to a hung program to show where it hangs, so the stop hooks are skipped. */
    if (started && runner->main.pid > 0 && runner->stop_signal != SIGABRT)
        runner->report.hook_error =
            run_hooks(runner, HOOKS(spec_hooks(runner->context.spec), stop), has_time_to_stop);
    stop_main(runner, &stop);
    if (runner->network != NULL) private_network_close_ports(runner->network);
    if (runner->main.pid == 0) stop_leftovers(runner, &stop);
    MESSAGE_SET(&runner->report, late, runner->has_children);
    runner_kill_all(runner);
}

/* With the variables that systemd gives to ExecStopPost=. `ended_well`: the program was stopped, or
 * has exited with 0. */
static void clean_up(struct runner *runner, bool ended_well)
{
    struct start_failure failure;
    struct child_exit exit = exit_of(&runner->main);
    const char *signal = exit.signal != 0 ? signal_to_name(exit.signal) : NULL;
    GHashTable *variables = runner->context.variables;
    g_hash_table_replace(variables, g_strdup("EXIT_CODE"),
                         g_strdup(exit.signal != 0 ? "killed" : "exited"));
    g_hash_table_replace(variables, g_strdup("EXIT_STATUS"),
                         signal != NULL ? g_strdup(signal + strlen("SIG"))
                                        : g_strdup_printf("%d", MAX(exit.code, exit.signal)));
    runner->context.is_cleaning_up = true;
    /* Never without the sandbox that the spec asks for. */
    if (runner->context.is_made) {
        g_autofree char *why =
            run_hooks(runner, HOOKS(spec_hooks(runner->context.spec), after_stop), always);
        if (runner->report.hook_error == NULL) runner->report.hook_error = g_steal_pointer(&why);
    }
    runner_kill_all(runner);
    if (runner->network != NULL) private_network_finish(runner->network);
    state_marks_refresh(&runner->context, &runner->report, ended_well);
    if (sandbox_leave(&runner->context, &failure)) directories_remove(&runner->context);
    sandbox_remove(&runner->context);
    remove_cleanup_file(runner);
    enter(runner, BROOD__RUNNER_REPORT__STAGE__ENDING);
}

[[noreturn]] static void exit_as(int status)
{
    sigset_t one;
    if (WIFEXITED(status)) _exit(WEXITSTATUS(status));
    prctl(PR_SET_DUMPABLE, 0); /* the core that matters is the program's */
    sigemptyset(&one);
    sigaddset(&one, WTERMSIG(status));
    signal(WTERMSIG(status), SIG_DFL);
    sigprocmask(SIG_UNBLOCK, &one, NULL);
    raise(WTERMSIG(status));
    _exit(EXIT_FAILURE);
}

[[noreturn]] static void exit_with_error(int code, const char *why)
{
    fprintf(stderr, RUNNER_PROGRAM ": %s\n", why);
    _exit(code);
}

[[noreturn]] static void exit_with_errno(int code, const char *operation)
{
    fprintf(stderr, RUNNER_PROGRAM ": cannot %s: %s\n", operation, g_strerror(errno));
    _exit(code);
}

/* Does what a runner that was killed has left undone. The agent reads a failure from stderr. */
[[noreturn]] static void clean_up_late(struct runner *runner)
{
    struct start_failure failure;
    runner->main.status = W_EXITCODE(0, SIGKILL);
    g_hash_table_replace(runner->context.variables, g_strdup("BROOD_LATE_CLEANUP"), g_strdup("1"));
    bool is_prepared = open_cleanup_file(runner, &failure);
    if (is_prepared) is_prepared = make_context(runner, &failure);
    if (!is_prepared) runner->report.hook_error = g_strdup(failure.reason);
    clean_up(runner, false);
    if (runner->report.hook_error != NULL) exit_with_error(EXIT_FAILURE, runner->report.hook_error);
    _exit(EXIT_SUCCESS);
}

/* ---------------------------------------------------------------- check commands */

/* A check command sees what the program sees. */
[[noreturn]] static void become_check(struct exec_context *context, pid_t parent)
{
    struct start_failure failure;
    Brood__Hook check = BROOD__HOOK__INIT;
    MESSAGE_BORROW(&check, command, context->spec);
    if (sandbox_join(context, context->request->check_of, &failure))
        failure = exec_context_execute(context, &check, parent, 0);
    exit_with_error(RUNNER_EXIT_NOT_EXECUTED, failure.reason);
}

/* Without cgroups only a subreaper can find all that a check command has started. SIGTERM, from
 * the agent or at its death, kills the command. */
[[noreturn]] static void supervise_check(struct runner *runner)
{
    pid_t self = getpid();
    if (prctl(PR_SET_PDEATHSIG, SIGTERM) != 0)
        exit_with_errno(RUNNER_EXIT_NOT_EXECUTED, "set the parent-death signal");
    runner->main.pid = fork();
    if (runner->main.pid < 0) exit_with_errno(RUNNER_EXIT_NOT_EXECUTED, "start the check command");
    if (runner->main.pid == 0) become_check(&runner->context, self);
    runner->has_children = true;
    while (runner->main.pid > 0 && !runner->kill)
        runner_wait(runner, RUNNER_FOREVER);
    runner_kill_all(runner);
    exit_as(runner->main.status);
}

/* ---------------------------------------------------------------- main */

static Brood__RunnerRequest *read_request(void)
{
    const char *text = g_getenv(RUNNER_REQUEST_VARIABLE);
    gsize size = 0;
    g_autofree guchar *bytes = g_base64_decode(text != NULL ? text : "", &size);
    return brood__runner_request__unpack(NULL, size, bytes);
}

int main(void)
{
    struct runner runner;
    /* Otherwise g_strerror would load iconv's modules, perhaps from a child's image. */
    g_setenv("CHARSET", "UTF-8", TRUE);
    const Brood__RunnerRequest *request = read_request();
    if (request == NULL)
        exit_with_error(EXIT_FAILURE, "this program must be started by the brood agent");
    /* Only the key's own processes get its score back, so the kernel kills all of them first. */
    if (spec_is_key(request->spec)) spawn_set_oom_score(0);
    if (!runner_open(&runner, request))
        exit_with_errno(EXIT_FAILURE, "set up signal handling and output pipes");
    if (request->attached) exit_as(attached_run(&runner));
    if (request->has_check_of && !request->weak) become_check(&runner.context, getppid());
    if (!request->in_place) { /* the program would inherit this */
        if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0)
            exit_with_errno(EXIT_FAILURE, "become a subreaper");
    }
    if (request->has_check_of) supervise_check(&runner);
    if (request->cleanup_only) clean_up_late(&runner);
    if (!runner_connect(&runner)) exit_with_errno(EXIT_FAILURE, "set up the notification sockets");
    bool started = start(&runner);
    if (started) serve(&runner);
    bool is_stopped = !is_wanted(&runner);
    stop_processes(&runner, started);
    clean_up(&runner, is_stopped || runner.main.status == 0);
    exit_as(runner.main.status);
}
