/* import: the files of other supervisors, or what systemd runs, as a manifest. */
#include "cli/import/import.h"
#include "cli/command.h"
#include "cli/resource.h"
#include "cli/wait/wait.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/model/manifest/manifest_vars.h"
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static struct import_options chosen;
static struct {
    bool running, strict, check, evaluate;
    char *report;
} options;

static const struct cli_option import_options[] = {
    {"running", 0, OPTION_FLAG(&options.running),
     "Read the named units, or all running services, from systemd"},
    {"strict", 0, OPTION_FLAG(&options.strict), "Fail if any setting is lost in the conversion"},
    {"check", 0, OPTION_FLAG(&options.check),
     "Start and stop each child under a temporary name, unless this test would be unsafe"},
    {"report", 0, OPTION_PATH(&options.report, "FILE"),
     "Also write the list of lost settings to FILE as JSON"},
    {"defaults", 0, OPTION_FLAG(&chosen.defaults),
     "Also import the original supervisor's minor defaults, such as its start rate limit"},
    {"permanent", 0, OPTION_FLAG(&chosen.permanent),
     "Always restart daemons, even if the original supervisor does not"},
    {"all", 0, OPTION_FLAG(&chosen.all),
     "Also import services that the original supervisor does not start"},
    {"format", 0, OPTION_TEXT(&chosen.format, "NAME"),
     "Input format: systemd, crontab, cron.d, supervisord, procfile, honcho, runit, s6, "
     "daemontools, pm2 or compose"},
    {"name", 0, OPTION_TEXT(&chosen.name, "NAME"),
     "Name of the imported unit or service; for a crontab, its user (default: from the path)"},
    {"env", 'e', OPTION_TEXTS(&chosen.env, "NAME[=VALUE]"),
     "Variable that was set in the original supervisor's environment (repeatable)"},
    {"require", 0, OPTION_TEXTS(&chosen.require, "CONSTRAINT"),
     "Placement constraint for every child (repeatable)"},
    {"profile", 0, OPTION_TEXTS(&chosen.profile, "NAME"),
     "Select a compose profile, or the env_NAME section of a pm2 file (repeatable)"},
    {"formation", 0, OPTION_TEXT(&chosen.formation, "LIST"),
     "Procfile: number of processes of each type, such as all=1,web=2"},
    {"evaluate", 0, OPTION_FLAG(&options.evaluate),
     "pm2: evaluate a JavaScript ecosystem file with Node.js"},
    {"healthchecks", 0, OPTION_FLAG(&chosen.healthchecks),
     "compose: restart a child whose healthcheck fails"},
    {0},
};

/* ---------------------------------------------------------------- this machine, for the readers */

static enum file_kind kind_of(const char *path)
{
    struct stat status;
    /* A file that is not accessible must fail when it is read, and not pass as absent. */
    if (stat(path, &status) != 0) return errno == EACCES ? FILE_PRESENT : FILE_MISSING;
    return S_ISDIR(status.st_mode) ? FILE_DIRECTORY : FILE_PRESENT;
}

static GString *read_file(const char *path, GError **error)
{
    bool is_input = strcmp(path, "-") == 0;
    /* Without O_NONBLOCK, opening a FIFO waits for a writer. */
    int file = STDIN_FILENO;
    if (!is_input) file = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    ssize_t size = 0; /* negative after an error */
    if (file < 0) size = -1;
    else if (!is_input) size = fcntl(file, F_SETFL, 0);
    g_autoptr(GString) bytes = g_string_new(NULL);
    char part[16384];
    while (size >= 0 && bytes->len <= IMPORT_FILE_BYTES) {
        size = read(file, part, sizeof part);
        if (size <= 0) break;
        g_string_append_len(bytes, part, size);
    }
    if (size < 0) error_set(error, ERROR_FAILED, "%s", g_strerror(errno));
    if (file >= 0 && !is_input) close(file);
    return size < 0 ? NULL : g_steal_pointer(&bytes);
}

static char **find_files(const char *directory, const char *pattern)
{
    g_autoptr(GString) quoted = g_string_new(NULL);
    for (const char *at = *pattern == '/' ? "/" : directory; *at != '\0'; at++)
        g_string_append_printf(quoted, "%s%c", strchr("*?[\\", *at) != NULL ? "\\" : "", *at);
    g_autofree char *whole = g_build_filename(quoted->str, pattern, NULL);
    glob_t found = {0};
    char **paths =
        glob(whole, 0, NULL, &found) == 0 ? g_strdupv(found.gl_pathv) : g_new0(char *, 1);
    globfree(&found);
    return paths;
}

static char *read_link(const char *path)
{
    return g_file_read_link(path, NULL);
}

/* Runs a program and waits for it. Returns its standard output, for g_free, or NULL with `error`
 * unless it exited with code 0. */
static char *import_output_of(const char *const *command, GError **error)
{
    g_autofree char *output = NULL, *errors = NULL;
    int status = 0;
    if (!g_spawn_sync(NULL, (char **)command, NULL, G_SPAWN_SEARCH_PATH, NULL, NULL, &output,
                      &errors, &status, error))
        return NULL;
    if (status == 0) return g_steal_pointer(&output);
    error_set(error, ERROR_FAILED, "%s failed: %.400s", command[0], g_strstrip(errors));
    return NULL;
}

static GString *evaluate(const char *path, GError **error)
{
    /* The last line is the result, whatever the file prints. */
    static const char script[] =
        "const path = process.argv[1];"
        "const load = async () => /[.][cm]?js$/.test(path)"
        "  ? import(require('url').pathToFileURL(path)).then(all => all.default ?? all)"
        "  : (text => eval(/^\\s*[[{]/.test(text) ? `(${text}\\n)` : text))"
        "      (require('fs').readFileSync(path, 'utf8'));"
        "load().then(value => process.stdout.write('\\n' + JSON.stringify(value), () => "
        "process.exit()),"
        "  error => { console.error(String(error)); process.exit(1) })";
    const char *const command[] = {"node", "-e", script, path, NULL};
    g_autofree char *output = import_output_of(command, error);
    return output == NULL ? NULL : g_string_new(strrchr(output, '\n'));
}

/* Borrows `directory`, the working directory. */
static struct import_machine import_this_machine(const char *directory, bool may_evaluate)
{
    return (struct import_machine){.kind = kind_of,
                                   .read = read_file,
                                   .find = find_files,
                                   .link = read_link,
                                   .evaluate = may_evaluate ? evaluate : NULL,
                                   .directory = directory,
                                   .host = g_get_host_name(),
                                   .environment = environ,
                                   .processors = g_get_num_processors()};
}

/* ---------------------------------------------------------------- --check: one start under another
 * name */

#define POLL_MS 2000         /* how soon an interrupt is noticed; longer than stable_ms */
#define STOP_MARGIN_MS 30000 /* beyond the child's own time to stop */

static volatile sig_atomic_t interrupted;

static void on_interrupt(int signal)
{
    interrupted = signal;
}

/* Whether the process has the child's command line, or is the supervisor for the child's format. */
static bool is_conflicting_process(const struct draft *child, const char *process,
                                   const char *command)
{
    static const char *const supervisors[][2] = {
        {"supervisord", "^(\\S*python\\S* )?(\\S*/)?supervisord "},
        {"procfile honcho", "^(\\S*(python|ruby)\\S* )?(\\S*/)?(foreman|honcho|overmind):? "},
        {"pm2", "^PM2 |^node \\S*/pm2-runtime "},
        {"compose", "^(\\S*/)?(containerd-shim\\S*|conmon) "},
    };
    g_autofree char *path = g_build_filename(process, "cmdline", NULL), *line = NULL;
    gsize size = 0;
    if (!g_file_get_contents(path, &line, &size, NULL)) return false;
    for (gsize i = 0; i < size; i++)
        if (line[i] == '\0') line[i] = ' ';
    for (size_t i = 0; i < G_N_ELEMENTS(supervisors); i++)
        if (strstr(supervisors[i][0], child->format) != NULL &&
            g_regex_match_simple(supervisors[i][1], line, G_REGEX_RAW, 0))
            return true;
    return g_str_has_suffix(line, command); /* a script has its interpreter in front */
}

static bool may_run_here(const struct draft *child)
{
    const struct import_machine *machine = child->import->machine;
    if (strcmp(child->format, "systemd") == 0 &&
        machine->kind("/run/systemd/system") != FILE_MISSING) {
        const char *const show[] = {
            "systemctl", "show", "--value", "--property=ActiveState", "--", child->original, NULL};
        g_autofree char *state = import_output_of(show, NULL);
        if (g_strcmp0(state, "inactive\n") != 0 && g_strcmp0(state, "failed\n") != 0) return true;
    }
    /* runsv and similar supervisors keep this FIFO open. */
    g_autofree char *control = g_build_filename(child->path, "supervise", "control", NULL);
    int fifo = open(control, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
    if (fifo >= 0) close(fifo);
    if (fifo >= 0 || errno == EACCES) return true;
    g_autoptr(GString) command = g_string_new(NULL);
    JSON_EACH (word, json_member(child->spec, "command"))
        g_string_append_printf(command, "%s ", word->valuestring);
    g_auto(GStrv) processes = machine->find("/proc", "[0-9]*");
    for (char **process = processes; *process != NULL; process++)
        if (is_conflicting_process(child, *process, command->str)) return true;
    return false;
}

/* Whether the cluster has a child or service of this name that a test run could disturb. */
static bool is_in_use(const struct resource *resource, const Brood__Child *existing)
{
    if (resource->service != NULL)
        return resource->service->state != BROOD__SERVICE__STATE__STOPPED;
    return existing != NULL && existing->state != BROOD__CHILD_STATE__STOPPED;
}

/* Returns why a test run could do harm, or NULL. */
static const char *reason_not_to_try(const struct draft *child, bool name_is_in_use)
{
    if (child->is_job) return "it is a job, and a test run would have side effects";
    if (json_member(child->spec, "image") != NULL) return "only 'brood apply' uploads an image";
    if (name_is_in_use) return "a child with this name already exists in the cluster";
    return may_run_here(child)
               ? "the program or its original supervisor is running on this machine; stop it first"
               : NULL;
}

/* Creates the test child. It starts only once and joins no group, so that no client finds it. */
static bool create(struct api *api, const struct draft *child, const char *name,
                   struct api_response *response)
{
    static const char *const dropped[] = {"name", "restart", "retries", "count", "after", "groups"};
    g_autoptr(cJSON) spec = cJSON_Duplicate(child->spec, true);
    for (size_t i = 0; i < G_N_ELEMENTS(dropped); i++)
        cJSON_DeleteItemFromObjectCaseSensitive(spec, dropped[i]);
    cJSON_AddStringToObject(spec, "restart", "temporary");
    g_autofree char *body = cJSON_PrintUnformatted(spec);
    return api_call(api, "PUT", "/v1/children/{}", name, body, response);
}

/* Puts the explanation of an outcome other than success into `response->error`. */
static Brood__Verdict__Outcome await_goal(struct api *api, const char *name, enum goal goal,
                                          int64_t timeout_ms, struct api_response *response)
{
    struct wait wait = {.goal = goal,
                        .name = name,
                        .since = response->index,
                        .deadline_ms = wait_deadline(timeout_ms)};
    message_autofree Brood__Verdict *verdict = wait_verdict(api, &wait, response);
    if (verdict == NULL) return OUTCOME(FAILED);
    if (verdict->outcome != OUTCOME(SUCCEEDED)) response->error = g_strdup(verdict->detail);
    return verdict->outcome;
}

/* The spec bounds the time that a start takes. On success, `response` holds the child. */
static bool await_ready(struct api *api, const char *name, struct api_response *response)
{
    for (int64_t grace_end_ms = monotonic_ms() + OUTCOME_GRACE_MS;;) {
        Brood__Verdict__Outcome outcome = await_goal(api, name, GOAL_RUNNING, POLL_MS, response);
        if (outcome == OUTCOME(SUCCEEDED)) return api_read(api, "/v1/children/{}", name, response);
        bool is_placing = outcome == OUTCOME(UNPLACED) && monotonic_ms() < grace_end_ms;
        if (interrupted || (outcome != OUTCOME(TIMED_OUT) && !is_placing)) return false;
    }
}

static bool end(struct api *api, const char *name, enum goal goal, int64_t timeout_ms,
                struct api_response *response)
{
    g_autofree char *path = api_path("/v1/children/", name, goal == GOAL_STOPPED ? "/stop" : "");
    struct api_request request = {.method = goal == GOAL_STOPPED ? "POST" : "DELETE", .path = path};
    if (!api_send(api, &request, response)) return false;
    return outcome_is_reached(await_goal(api, name, goal, timeout_ms, response));
}

static bool has_readiness_check(const Brood__ChildSpec *spec)
{
    if (spec->health != NULL) return true;
    if (spec->ready == NULL) return false;
    return spec->ready->type != BROOD__READY__TYPE__NONE || spec->ready->stable_ms > 0;
}

static bool try_child(struct api *api, const struct draft *child)
{
    g_autofree char *name = g_strdup_printf("%.40s.check-%08x", child->name, g_random_int());
    g_auto(api_response) response = {0};
    int64_t stop_ms = (int64_t)json_number(child->spec, "shutdown_ms") + STOP_MARGIN_MS;
    int64_t begun_ms = monotonic_ms();
    bool ready = create(api, child, name, &response);
    if (ready) ready = await_ready(api, name, &response);
    message_autofree Brood__Child *started = NULL;
    if (ready) started = api_decode(&response, &brood__child__descriptor);
    int64_t ready_ms = monotonic_ms();
    const char *wrong = NULL;
    bool has_readiness = started != NULL && has_readiness_check(started->spec);
    if (started == NULL) wrong = interrupted ? "interrupted" : response.error;
    else if (started->state != BROOD__CHILD_STATE__RUNNING)
        wrong =
            "the process exited unexpectedly; it may be a job, or it may fork into the background";
    else if (!end(api, name, GOAL_STOPPED, stop_ms, &response) || response.error != NULL)
        wrong = response.error;
    bool good = wrong == NULL;
    if (good) {
        fprintf(stderr, "checked: %s: %s %d ms, stopped after %d ms\n", child->name,
                has_readiness ? "ready after" : "no 'ready' check; stayed alive for",
                (int)(ready_ms - begun_ms), (int)(monotonic_ms() - ready_ms));
    } else {
        fprintf(stderr, "failed: %s: %s\n", child->name, wrong);
    }
    if (end(api, name, GOAL_REMOVED, stop_ms, &response) || response.status == 404) return good;
    fprintf(stderr, "failed: %s: cannot remove test child %s: %s\n", child->name, name,
            response.error);
    return false;
}

/* Tries the children on the cluster, one at a time, and reports to stderr. Returns an exit code. */
static int import_check(const struct import *import)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    /* The first signal removes the test child; a second one terminates the program. */
    struct sigaction action = {.sa_handler = on_interrupt, .sa_flags = (int)SA_RESETHAND};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    for (guint i = 0; i < import->children->len && !interrupted; i++) {
        const struct draft *child = import->children->pdata[i];
        resource_autoclear struct resource resource = {.name = child->name, .is_exact = true};
        int resolved = resource_resolve(api, &resource);
        if (resolved != EXIT_DONE) return resolved;
        g_auto(api_response) response = {0};
        message_autofree Brood__Child *existing = NULL;
        if (resource.service == NULL) {
            existing = api_fetch(api, "/v1/children/{}", child->name, &brood__child__descriptor,
                                 &response);
            if (existing == NULL && response.status != 404) return api_fail(&response);
        }
        const char *danger = reason_not_to_try(child, is_in_use(&resource, existing));
        if (danger != NULL) fprintf(stderr, "not checked: %s: %s\n", child->name, danger);
        else if (!try_child(api, child)) exit_code = EXIT_FAILED;
    }
    return interrupted ? EXIT_FAILED : exit_code;
}

/* ---------------------------------------------------------------- the command */

/* Lists the running units, except those of the operating system and of brood. */
static char **running_units(GError **error)
{
    static const char own[] = "^(systemd-|dbus|user@|brood-|(\\w+-)?getty[@.])";
    const char *const list[] = {"systemctl", "list-units",  "--type=service", "--state=running",
                                "--plain",   "--no-legend", "--full",         NULL};
    g_autofree char *output = import_output_of(list, error);
    if (output == NULL) return NULL;
    g_auto(GStrv) lines = g_strsplit(output, "\n", -1);
    g_autoptr(GStrvBuilder) units = g_strv_builder_new();
    for (char **line = lines; *line != NULL; line++) {
        g_autofree char *unit = g_strndup(*line, strcspn(*line, " "));
        if (*unit != '\0' && !g_regex_match_simple(own, unit, G_REGEX_RAW, 0))
            g_strv_builder_add(units, unit);
    }
    return g_strv_builder_end(units);
}

static bool read_running(struct import *import, char **named, GError **error)
{
    g_auto(GStrv) units = NULL;
    if (*named != NULL) units = g_strdupv(named);
    else units = running_units(error);
    for (char **unit = units; unit != NULL && *unit != NULL; unit++) {
        const char *const show[] = {"systemctl", "show", "--all", "--", *unit, NULL};
        if (strpbrk(*unit, "*?[") != NULL)
            return error_set(error, ERROR_INVALID, "--running requires unit names, not patterns");
        g_autofree char *shown = import_output_of(show, error);
        if (shown == NULL) return false;
        import_running(import, shown);
    }
    return units != NULL;
}

static bool write_report(struct import *import)
{
    FILE *file = fopen(options.report, "we");
    if (file == NULL) return false;
    bool written = fprintf(file, "%s\n", import_losses_json(import)) > 0;
    return fclose(file) == 0 && written;
}

static bool print_manifests(struct import *import)
{
    /* A ${X} that is meant for a shell must not be taken for a variable of the manifest. */
    for (guint i = 0; i < import->children->len; i++)
        manifest_vars_escape(((struct draft *)import->children->pdata[i])->spec);
    if (global_options.output == OUTPUT_JSON && !global_options.yaml) puts(import_json(import));
    else fputs(import_yaml(import), stdout);
    return fflush(stdout) == 0 && !ferror(stdout);
}

static int convert(struct import *import, char **arguments)
{
    g_autoptr(GError) error = NULL;
    if (options.running) {
        if (!read_running(import, arguments, &error))
            return command_fail(EXIT_FAILED, "%s", error->message);
    }
    for (char **path = arguments; !options.running && *path != NULL; path++)
        import_path(import, *path);
    import_finish(import);
    if (import->error != NULL) return command_fail(EXIT_USAGE, "%s", import->error);
    fputs(import_losses_text(import), stderr);
    if (options.report != NULL) {
        if (!write_report(import))
            return command_fail(EXIT_FAILED, "cannot write '%s': %s", options.report,
                                g_strerror(errno));
    }
    enum loss_kind worst = import_worst_loss(import);
    if (import->children->len == 0) return command_fail(EXIT_FAILED, "nothing was imported");
    if (options.strict && worst < LOSS_NOTE)
        return command_fail(EXIT_FAILED, "nothing was imported, because some settings would be "
                                         "lost and --strict was given");
    int exit_code = options.check ? import_check(import) : EXIT_DONE;
    if (!print_manifests(import))
        return command_fail(EXIT_FAILED, "cannot write the manifest: %s", g_strerror(errno));
    return exit_code == EXIT_DONE && worst == LOSS_REFUSED ? EXIT_FAILED : exit_code;
}

static int run_import(const struct invocation *call)
{
    if (call->count == 0 && !options.running) return command_fail_usage(call);
    g_autofree char *directory = g_get_current_dir();
    struct import_machine machine = import_this_machine(directory, options.evaluate);
    struct import import = {.machine = &machine, .options = &chosen};
    import_begin(&import);
    int exit_code = convert(&import, call->arguments);
    import_end(&import);
    return exit_code;
}

const struct command import_command = {
    .name = "import",
    .summary = "Convert systemd units, compose files and others to manifests",
    .usage = "[OPTION...] FILE|DIRECTORY|UNIT...",
    .description = "Converts systemd services and timers, crontabs, supervisord.conf, a Procfile,\n"
                   "runit or s6 directories, a pm2 file or a compose file to a manifest. Prints\n"
                   "the manifest in YAML, or in JSON with -o json. Differences in behaviour are\n"
                   "printed to standard error, most serious first.\n\n"
                   "  brood import redis-server.service >redis.yaml",
    .arguments = {0, UNLIMITED},
    .options = {import_options},
    .api = API_ON_DEMAND,
    .run = run_import,
};
