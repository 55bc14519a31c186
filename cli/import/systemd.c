/* systemd.c — what each setting of a service unit becomes in a spec. */
#include "cli/import/unit.h"
#include "lib/model/spec/signals.h"
#include <signal.h>

static const char confinement[] =
    "Protect* Private* Restrict* SystemCall* CapabilityBoundingSet SecureBits Device* IPAddress* "
    "MemoryDenyWriteExecute LockPersonality Inaccessible* ExecPaths NoExecPaths ProcSubset "
    "RemoveIPC KeyringMode AppArmorProfile SELinuxContext SmackProcessLabel SocketBind* MountFlags";
static const char less_confined[] =
    "the program runs without this restriction, which brood's sandbox does not support";
static const char no_mounts[] =
    "brood does not wait for mounts; test for them in hooks.before_start";
static const char unrelated[] =
    "this relation is not imported, because brood starts, stops and reloads each child "
    "independently";

/* For the lines that nothing below reads. */
static const struct loss_rule rules[] = {
    {"X-* Documentation SourcePath DefaultDependencies Syslog* GuessMainPID NonBlocking BusName "
     "CPUAccounting MemoryAccounting TasksAccounting IOAccounting IPAccounting IgnoreOnIsolate "
     "CollectMode ExecSearchPath WantedBy Alias Also DefaultInstance",
     LOSS_NONE, NULL},
    {confinement, LOSS_UNCONFINED, less_confined},
    {"RootDirectory RootImage", LOSS_REFUSED,
     "brood does not change the root directory; start the program through chroot"},
    {"Sockets FileDescriptorStore* OpenFile", LOSS_LOST, UNIT_NO_SOCKET},
    {"Condition* Assert*", LOSS_LOST,
     "brood does not check this condition; check it in a hook, or select nodes with "
     "placement.require"},
    {"RestartPreventExitStatus", LOSS_LOST,
     "brood restarts the child even after these exit codes; to prevent that, set "
     "'restart: transient' and add the codes to success_exit_codes"},
    {"LoadCredential* SetCredential* ImportCredential", LOSS_LOST,
     "brood does not provide a credentials directory; use secrets"},
    {"PassEnvironment", LOSS_LOST,
     "variables are not inherited; pass each one with --env NAME=VALUE"},
    {"IOScheduling* CPUScheduling* CPUAffinity", LOSS_LOST,
     "not supported; put ionice, chrt or taskset in front of the command"},
    {"RequiresMountsFor WantsMountsFor", LOSS_LOST, no_mounts},
    {"ReloadPropagatedFrom PropagatesReloadTo", LOSS_LOST, unrelated},
    {"NotifyAccess", LOSS_NOTE, "brood accepts notifications from every process of a child"},
    LOSS_RULE_UNKNOWN,
};

/* ------------------------------------------------------------- the process */

static cJSON *read_environment(struct unit *unit)
{
    struct import *import = unit->import;
    cJSON *env = map_new(import);
    JSON_EACH (word, unit_words(unit, "Environment")) {
        const char **parts =
            text_match(import, word->valuestring, "(?s)^([A-Za-z_][A-Za-z_0-9]*)=(.*)");
        if (parts != NULL && g_utf8_validate(parts[2], -1, NULL)) map_set(env, parts[1], parts[2]);
        else
            draft_lose(unit->child, LOSS_NOTE, "Environment",
                       "an entry that is not of the form NAME=VALUE is ignored, as in systemd");
    }
    JSON_EACH (word, unit_words(unit, "UnsetEnvironment")) {
        const char **parts = text_match(import, word->valuestring, "(?s)^([^=]*)(=?)(.*)");
        if (json_member(env, parts[1]) == NULL || unit_list(unit, "EnvironmentFile") != NULL) {
            draft_lose(unit->child, LOSS_LOST, "UnsetEnvironment",
                       "the import can remove only variables that Environment= sets; to unset "
                       "others, put 'env -u NAME' in front of the command");
        }
        if (*parts[2] == '\0' || g_strcmp0(json_string(env, parts[1]), parts[3]) == 0)
            cJSON_DeleteItemFromObjectCaseSensitive(env, parts[1]);
    }
    return env;
}

static void convert_environment_files(struct unit *unit)
{
    static const char key[] = "EnvironmentFile";
    struct import *import = unit->import;
    cJSON *files = list_new(import);
    for (const struct unit_line *line = unit_list(unit, key); line != NULL;
         line = unit_next(unit, line, key)) {
        const char **parts =
            text_match(import, unit_expand(unit, line, line->value), "^(-?)/+(.*)");
        if (parts == NULL) {
            unit_ignore(unit, line);
            continue;
        }
        const cJSON *found = file_find(import, text_format(import, "%s/", unit->root), parts[2]);
        if (tree_first(found) == NULL && *parts[1] != '-') {
            draft_lose(
                unit->child, LOSS_LOST, key,
                "%s is missing on this machine; the child starts only on a node that has the file",
                parts[0]);
        }
        if (strpbrk(parts[2], "*?[") == NULL) {
            list_append(files, parts[0]);
            continue;
        }
        draft_lose(unit->child, LOSS_NOTE, key,
                   "env_files lists only the files that currently match %s", parts[0]);
        JSON_EACH (path, found)
            list_append(files, text_format(import, "%s%s", parts[1],
                                           path->valuestring + strlen(unit->root)));
    }
    draft_set(unit->child, "env_files", files, "EnvironmentFile=");
}

static void convert_user(struct unit *unit)
{
    struct draft *child = unit->child;
    struct unit_value user = unit_text(unit, "User"), group = unit_text(unit, "Group");
    if (unit_flag(unit, "DynamicUser")) {
        /* systemd prefers an existing account of that name. */
        if (user.text == NULL || user_home(unit->import, unit->root, user.text) == NULL) {
            draft_set_text(child, "isolation.network", "host", "DynamicUser=");
            user.text = NULL;
            group.text = NULL;
        }
        draft_lose(child, LOSS_LOST, "DynamicUser",
                   "move the data out of /var/lib/private, which only root can access; set "
                   "'process.supplementary_groups' for an existing Group=; list the paths that the "
                   "program needs outside of /usr, /etc and /opt in 'sandbox.read_only'");
    } else if (strstr(child->path, "/systemd/user/") != NULL && user.text == NULL) {
        draft_lose(
            child, LOSS_REFUSED, "User",
            "this per-user unit would run as root under brood; copy the unit, set User=, replace "
            "any %%h with the home directory, and import the copy");
    }
    draft_set_text(child, "user", user.text, user.why);
    if (group.text != NULL) {
        draft_set_text(child, "user",
                       text_format(unit->import, "%s:%s", user.text ?: "root", group.text),
                       "User=, Group=");
    }
    draft_set(child, "process.supplementary_groups", unit_words(unit, "SupplementaryGroups"),
              "SupplementaryGroups=");
    struct unit_value cwd = unit_text(unit, "WorkingDirectory");
    if (cwd.text != NULL && *cwd.text == '-') {
        draft_lose(child, LOSS_LOST, "WorkingDirectory",
                   "brood requires the working directory to exist; create it, or remove cwd");
        cwd.text += 1;
    }
    if (text_among(cwd.text, "~")) {
        cwd.text = user_home(unit->import, unit->root, user.text ?: "root");
        if (cwd.text == NULL)
            draft_lose(child, LOSS_LOST, "WorkingDirectory",
                       "the user has no home directory on this machine; set cwd");
    }
    draft_set_text(child, "cwd", cwd.text, cwd.why);
}

static void convert_number(struct unit *unit, const char *field, const char *key, double min,
                           double max)
{
    struct unit_value value = unit_number(unit, key, unit_integer, 0);
    if (value.number < min || value.number > max)
        draft_lose(unit->child, LOSS_NOTE, key,
                   "the value is out of range and is ignored, as in systemd");
    else if (value.number != 0) draft_set_number(unit->child, field, value.number, value.why);
}

static const char *mode_text(struct unit *unit, struct unit_value mode)
{
    return mode.text == NULL ? NULL : text_format(unit->import, "%04o", (unsigned)mode.number);
}

static void convert_attributes(struct unit *unit)
{
    struct import *import = unit->import;
    struct unit_value mask = unit_number(unit, "UMask", unit_mode, NAN);
    draft_set_text(unit->child, "umask", mode_text(unit, mask), mask.why);
    convert_number(unit, "process.nice", "Nice", -20, 19);
    convert_number(unit, "process.oom_score_adjust", "OOMScoreAdjust", -1000, 1000);
    g_autofree char *capabilities =
        g_ascii_strup(list_join(import, unit_words(unit, "AmbientCapabilities"), " "), -1);
    if (strchr(capabilities, '~') != NULL) {
        draft_lose(
            unit->child, LOSS_LOST, "AmbientCapabilities",
            "'~' is not supported; list the required capabilities in process.ambient_capabilities");
    } else {
        draft_set(unit->child, "process.ambient_capabilities",
                  text_split(import, capabilities, " "), "AmbientCapabilities=");
    }
}

static void convert_directories(struct unit *unit)
{
    static const char *const types[] = {"Runtime", "State", "Cache", "Logs", "Configuration"};
    struct import *import = unit->import;
    cJSON *directories = list_new(import), *used = list_new(import);
    bool is_dynamic = unit_flag(unit, "DynamicUser");
    const char *preserve = unit_choice(unit, "RuntimeDirectoryPreserve", "yes no restart").text;
    for (size_t i = 0; i < G_N_ELEMENTS(types); i++) {
        const char *key = text_format(import, "%sDirectory", types[i]);
        const char *mode_key = text_format(import, "%sMode", key);
        const char *mode = mode_text(unit, unit_number(unit, mode_key, unit_mode, NAN));
        /* systemd's default differs from brood's only for this type. A dynamic user's directories
         * are private in both. */
        if (mode == NULL && strcmp(types[i], "State") == 0 && !is_dynamic) mode = "0755";
        const cJSON *paths = unit_words(unit, key);
        if (paths->child != NULL) list_append(used, text_format(import, "%s=", key));
        JSON_EACH (path, paths) {
            const char **parts = text_match(import, path->valuestring, "^([^/:][^:]*)(:?)");
            if (parts == NULL || text_matches(parts[1], "(^|/)\\.\\.(/|$)")) {
                draft_lose(unit->child, LOSS_NOTE, key,
                           "a path that is absolute or contains '..' is ignored, as in systemd");
                continue;
            }
            if (*parts[2] == ':')
                draft_lose(unit->child, LOSS_LOST, key,
                           "brood does not create the symbolic link; create it in a hook");
            cJSON *directory = cJSON_CreateObject();
            map_set(directory, "type", text_keep(import, g_ascii_strdown(types[i], -1)));
            map_set(directory, "path", path_from(import, "/", parts[1]) + 1);
            if (mode != NULL) map_set(directory, "mode", mode);
            if (i == 0 && text_among(preserve, "yes restart"))
                cJSON_AddTrueToObject(directory, "preserve");
            cJSON_AddItemToArray(directories, directory);
        }
    }
    draft_set(unit->child, "directories", directories, list_join(import, used, ", "));
}

static cJSON *read_paths(struct unit *unit, const char *keys)
{
    cJSON *paths = list_new(unit->import);
    JSON_EACH (word, unit_words(unit, keys)) {
        const char *path = word->valuestring + strspn(word->valuestring, "-+");
        if (*path == '/') list_append(paths, path_from(unit->import, "/", path));
    }
    return paths;
}

static void convert_sandbox(struct unit *unit)
{
    struct draft *child = unit->child;
    if (unit_flag(unit, "NoNewPrivileges"))
        draft_set_true(child, "sandbox.no_new_privileges", "NoNewPrivileges=");
    struct unit_value tmp = unit_choice(unit, "PrivateTmp", "yes no disconnected");
    if (text_among(tmp.text, "yes disconnected"))
        draft_set_true(child, "sandbox.private_tmp", tmp.why);
    const char *system = unit_choice(unit, "ProtectSystem", "yes no full strict").text;
    const char *home = unit_choice(unit, "ProtectHome", "yes no read-only tmpfs").text;
    cJSON *read_only = read_paths(unit, "ReadOnlyPaths ReadOnlyDirectories");
    cJSON *writable = read_paths(unit, "ReadWritePaths ReadWriteDirectories");
    if (text_among(system, "yes full"))
        list_extend(read_only, text_split(unit->import, "/usr /boot /efi", " "));
    if (text_among(system, "full")) list_append(read_only, "/etc");
    if (text_among(system, "strict")) list_append(read_only, "/");
    if (text_among(home, "yes read-only tmpfs"))
        list_extend(read_only, text_split(unit->import, "/home /root /run/user", " "));
    if (text_among(home, "yes tmpfs"))
        draft_lose(child, LOSS_UNCONFINED, "ProtectHome",
                   "home directories are read-only, but not hidden");
    draft_set(child, "sandbox.read_only", read_only,
              "ProtectSystem=, ProtectHome=, ReadOnlyPaths=");
    if (read_only->child != NULL) draft_set(child, "sandbox.writable", writable, "ReadWritePaths=");
}

/* ------------------------------------------------------------------ limits */

static double parse_rlimit(const char *name, const char *text)
{
    if (strcmp(text, "infinity") == 0) return INFINITY;
    if (text_among(name, "fsize data stack core rss as memlock msgqueue")) return unit_bytes(text);
    if (text_among(name, "cpu")) return ceil(unit_ms(text) / 1000);
    if (text_among(name, "rttime")) return unit_microseconds(text);
    bool is_nice_value = text_among(name, "nice") && (*text == '+' || *text == '-');
    return is_nice_value ? 20 - text_integer(text, 10) : text_integer(text, 0);
}

static void convert_rlimit(struct unit *unit, const char *name)
{
    struct import *import = unit->import;
    const char *key = text_format(import, "Limit%s", text_keep(import, g_ascii_strup(name, -1)));
    const char *why = NULL;
    double soft = 0, hard = 0;
    for (const struct unit_line *line = NULL; (line = unit_next(unit, line, key)) != NULL;) {
        g_auto(GStrv) parts = g_strsplit(line->value, ":", 2);
        double low = parts[0] == NULL ? NAN : parse_rlimit(name, parts[0]);
        double high = parts[0] == NULL || parts[1] == NULL ? low : parse_rlimit(name, parts[1]);
        if (low >= 0 && low <= high) {
            soft = low;
            hard = high;
            why = text_format(import, "%s=%s (%s)", key, line->value, line->place);
        } else {
            unit_ignore(unit, line);
        }
    }
    if (why != NULL) draft_set_rlimit(unit->child, name, soft, hard, why);
}

static void convert_limits(struct unit *unit)
{
    static const struct {
        const char *key, *field;
        unit_parser *parse;
    } limits[] = {{"CPUQuota", "limits.cpu_millis", unit_cpu_millis},
                  {"MemoryLimit", "limits.memory_bytes", unit_memory},
                  {"MemoryMax", "limits.memory_bytes", unit_memory},
                  {"TasksMax", "limits.pids", unit_tasks}};
    for (size_t i = 0; i < G_N_ELEMENTS(limits); i++) {
        struct unit_value value = unit_number(unit, limits[i].key, limits[i].parse, NAN);
        if (value.number == UNIT_SHARE) {
            draft_lose(unit->child, LOSS_LOST, limits[i].key,
                       "percentages are not supported; set %s", limits[i].field);
        } else {
            draft_set_number(unit->child, limits[i].field, value.number, value.why);
        }
    }
    JSON_EACH (name, text_split(unit->import, RLIMIT_NAMES, " "))
        convert_rlimit(unit, name->valuestring);
}

/* ------------------------------------------------- start, restart and stop */

/* In systemd, a timeout of 0 means no timeout. */
static struct unit_value read_timeout(struct unit *unit, const char *keys, double otherwise)
{
    struct unit_value value = unit_number(unit, keys, unit_ms, otherwise);
    if (value.number == 0) value.number = INFINITY;
    return value;
}

/* systemd always accepts MAINPID= from the main process, but few programs send it. A wider
 * NotifyAccess= suggests a launcher that does. */
static void convert_notify_access(struct unit *unit)
{
    struct unit_value access = unit_choice(unit, "NotifyAccess", "none main exec all");
    bool accepts = text_among(access.text, "exec all");
    if (!accepts)
        accepts = draft_keeps_default(unit->child, "NotifyAccess", "brood ignores MAINPID=");
    if (accepts) draft_set_true(unit->child, "process.accept_main_pid", access.why);
}

/* Only a job has a time limit, so call this after the restart policy and the triggers are known. */
static void convert_time_limit(struct unit *unit, const char *key, struct unit_value limit)
{
    struct draft *child = unit->child;
    if (!isfinite(limit.number)) return;
    bool becomes_permanent = !child->is_job && unit->import->options->permanent;
    if (json_is(child->spec, "restart", "temporary") && !becomes_permanent)
        draft_set_number(child, "time_limit_ms", limit.number, limit.why);
    else
        draft_lose(child, LOSS_LOST, key,
                   "only jobs can have a time limit; put timeout(1) in front of the command");
}

static void convert_time_limits(struct unit *unit, struct unit_value type, struct unit_value start)
{
    struct unit_value runtime = unit_number(unit, "RuntimeMaxSec", unit_ms, INFINITY);
    if (!text_among(type.text, "oneshot")) {
        convert_time_limit(unit, "RuntimeMaxSec", runtime);
        return;
    }
    convert_time_limit(unit, "TimeoutStartSec", start);
    if (isfinite(runtime.number))
        draft_lose(unit->child, LOSS_NOTE, "RuntimeMaxSec",
                   "systemd ignores this setting for Type=oneshot, and so does the import");
}

static void convert_start(struct unit *unit, struct unit_value type, struct unit_value timeout)
{
    struct draft *child = unit->child;
    struct unit_value pid_file = unit_text(unit, "PIDFile");
    if (text_among(type.text, "notify*")) draft_set_text(child, "ready.type", "notify", type.why);
    if (text_among(type.text, "notify* forking"))
        draft_set_number(child, "ready.timeout_ms", MIN(timeout.number, UNIT_LONGEST_MS),
                         timeout.why);
    if (text_among(type.text, "notify-reload")) {
        struct unit_value signal = unit_number(unit, "ReloadSignal", text_signal, SIGHUP);
        draft_set_text(child, "reload.signal", signal_to_name((int)signal.number), signal.why);
    }
    if (text_among(type.text, "forking")) {
        draft_set_true(child, "process.forking", type.why);
        if (pid_file.text != NULL) {
            draft_set_text(child, "process.pid_file",
                           path_from(unit->import, "/run", pid_file.text), pid_file.why);
        }
    }
    bool implies_dbus = type.text == NULL && unit_list(unit, "BusName") != NULL;
    if (implies_dbus || text_among(type.text, "dbus"))
        draft_lose(child, LOSS_LOST, "Type", "brood does not wait for a D-Bus name; set 'ready'");
    if (child->is_job && unit_list(unit, "WantedBy RequiredBy") != NULL)
        draft_note_once(child, "Type");
    if (text_among(type.text, "notify*")) convert_notify_access(unit);
    struct unit_value watchdog = read_timeout(unit, "WatchdogSec", 0);
    if (isfinite(watchdog.number)) {
        draft_set_text(child, "health.type", "notify", watchdog.why);
        draft_set_number(child, "health.interval_ms", watchdog.number, watchdog.why);
        draft_set_number(child, "health.failures", 1,
                         "in systemd, one missed watchdog notification is a failure");
    }
}

/* Of SuccessExitStatus= or a similar key: exit codes as numbers, and signals by their full names.
 */
static cJSON *read_statuses(struct unit *unit, const char *key)
{
    cJSON *statuses = list_new(unit->import);
    JSON_EACH (word, unit_words(unit, key)) {
        double code = unit_exit_code(word->valuestring), signal = text_signal(word->valuestring);
        if (!isnan(code)) list_append(statuses, text_format(unit->import, "%.0f", code));
        else if (!isnan(signal)) list_append(statuses, signal_to_name((int)signal));
        else
            draft_lose(unit->child, LOSS_NOTE, key,
                       "'%.64s' is invalid and is ignored, as in systemd", word->valuestring);
    }
    return statuses;
}

static void convert_successes(struct unit *unit, bool restarts, bool always)
{
    struct import *import = unit->import;
    struct draft *child = unit->child;
    cJSON *codes = text_split(import, "0", " "), *signals = list_new(import);
    cJSON *statuses = list_new(import), *forced = read_statuses(unit, "RestartForceExitStatus");
    bool transient = restarts && !always;
    bool excuses_all = json_member(child->spec, "success_exit_codes") != NULL;
    if (transient && !child->is_job) {
        const char *difference = "unlike systemd, brood restarts a child that was killed by "
                                 "SIGHUP, SIGINT, SIGTERM or SIGPIPE";
        if (draft_keeps_default(child, "Restart", difference))
            statuses = text_split(import, "SIGHUP SIGINT SIGTERM SIGPIPE", " ");
    }
    list_extend(statuses, read_statuses(unit, "SuccessExitStatus"));
    JSON_EACH (item, statuses) {
        cJSON *list = g_ascii_isdigit(*item->valuestring) ? codes : signals;
        /* A transient child is restarted only after a failure. */
        if (transient && list_has(forced, item->valuestring)) continue;
        if (!list_has(list, item->valuestring)) list_append(list, item->valuestring);
    }
    if (forced->child != NULL && !always && (!restarts || excuses_all || list_has(forced, "0")))
        draft_lose(child, LOSS_LOST, "RestartForceExitStatus",
                   "brood cannot force a restart for specific exit codes; choose a restart policy "
                   "that covers them");
    if (codes->child->next != NULL && !excuses_all)
        draft_set_exit_codes(child, codes, "SuccessExitStatus=");
    draft_set(child, "success_signals", signals, "signals that systemd treats as a clean exit");
}

/* systemd counts the starts within a window, and brood the short runs in a row. For runs of equal
 * length, both give up after the same start. */
static void convert_start_limit(struct unit *unit, bool restarts, double delay_ms)
{
    struct unit_value window =
        unit_number(unit, "StartLimitIntervalSec StartLimitInterval", unit_ms, 10000);
    struct unit_value burst = unit_number(unit, "StartLimitBurst", unit_integer, 5);
    if (!restarts || burst.number <= 0) return;
    double early_ms = MIN(window.number / burst.number - delay_ms, UNIT_LONGEST_MS);
    if (early_ms <= 0) return; /* the delay alone keeps it within the limit */
    if (window.text == NULL && burst.text == NULL) {
        const char *difference =
            "systemd gives up after 5 starts in 10s, while brood keeps restarting with backoff";
        if (!draft_keeps_default(unit->child, "StartLimitBurst", difference)) return;
    }
    draft_set_retries(unit->child, burst.number - 1, early_ms,
                      text_format(unit->import,
                                  "%s, minus 1 because the first start is not a restart",
                                  burst.why));
}

static void convert_restart(struct unit *unit)
{
    struct draft *child = unit->child;
    struct unit_value restart = unit_choice(
        unit, "Restart", "no always on-success on-failure on-abnormal on-abort on-watchdog");
    bool restarts = text_among(restart.text, "always on-*");
    bool always = text_among(restart.text, "always on-success");
    const char *policy = "temporary";
    if (always) policy = "permanent";
    else if (restarts) policy = "transient";
    draft_set_text(child, "restart", policy, restart.why);
    if (always && child->is_job)
        draft_lose(child, LOSS_REFUSED, "Restart", "systemd does not allow %s with Type=oneshot",
                   restart.text);
    if (restarts && !text_among(restart.text, "always on-failure")) {
        draft_lose(
            child, LOSS_LOST, "Restart",
            "%s is not supported, so brood restarts after any failure; see success_exit_codes",
            restart.text);
    }
    convert_successes(unit, restarts, always);
    struct unit_value delay = unit_number(unit, "RestartSec", unit_ms, 100);
    if (restarts && isinf(delay.number))
        draft_lose(child, LOSS_LOST, "RestartSec",
                   "an infinite delay is not supported; to prevent restarts, set "
                   "'restart: temporary'");
    if (delay.text != NULL || (restarts && unit->import->options->defaults))
        draft_set_delay(child, delay.number, delay.why);
    convert_start_limit(unit, restarts, delay.number);
}

static void convert_stop(struct unit *unit, struct unit_value timeout)
{
    struct draft *child = unit->child;
    struct unit_value kills = unit_number(unit, "SendSIGKILL", unit_boolean, 1);
    struct unit_value signal = unit_number(unit, "KillSignal", text_signal, NAN);
    struct unit_value mode = unit_choice(unit, "KillMode", "control-group mixed process none");
    bool endless = kills.number == 0 || timeout.number > 30.0 * UNIT_LONGEST_MS;
    draft_set_number(child, "shutdown_ms", endless ? -1 : timeout.number,
                     kills.number == 0 ? kills.why : timeout.why);
    draft_set_stop_signal(child, signal.number, signal.why);
    if (text_among(mode.text, "process none")) {
        draft_lose(child, LOSS_LOST, "KillMode",
                   "brood stops all processes of a child, including the sessions and jobs that it "
                   "started");
        return;
    }
    bool signals_all = text_among(mode.text, "control-group");
    if (mode.text == NULL)
        signals_all = draft_keeps_default(
            child, "KillMode",
            "systemd signals all processes at once, while brood signals the main process first");
    if (signals_all) draft_set_text(child, "stop_mode", "all", mode.why);
}

/* ---------------------------------------------------------------- the rest */

static void evaluate_streams(struct unit *unit)
{
    static const char *const keys[] = {"StandardInput", "StandardOutput", "StandardError"};
    for (size_t i = 0; i < G_N_ELEMENTS(keys); i++) {
        const char *stream = unit_text(unit, keys[i]).text;
        if (text_among(stream, "socket fd fd:*")) {
            draft_lose(unit->child, LOSS_REFUSED, keys[i], UNIT_NO_SOCKET);
        } else if (text_among(stream, "file:* append:* truncate:* tty* data")) {
            draft_lose(unit->child, LOSS_LOST, keys[i],
                       "standard input is /dev/null, and output goes to brood's log; redirect them "
                       "with 'sh -c'");
        }
    }
}

static void convert_order(struct unit *unit)
{
    struct import *import = unit->import;
    struct draft *child = unit->child;
    const char *here = path_directory(import, child->path);
    JSON_EACH (name, unit_words(unit, "After")) {
        if (g_str_has_suffix(name->valuestring, ".service"))
            list_append(child->after, name->valuestring);
        if (text_matches(name->valuestring, "\\.(mount|automount|device|swap)$"))
            draft_lose(child, LOSS_LOST, "After", "%s: %s", name->valuestring, no_mounts);
    }
    JSON_EACH (name, unit_words(unit, "Before"))
        if (g_str_has_suffix(name->valuestring, ".service"))
            list_append(child->before, name->valuestring);
    /* With `after`, a rollout does not start the other one if this one fails. */
    JSON_EACH (name, unit_words(unit, "RequiredBy"))
        if (g_str_has_suffix(name->valuestring, ".service") &&
            !list_has(child->before, name->valuestring))
            draft_lose(child, LOSS_LOST, "RequiredBy",
                       "under brood, %s runs even if this child is not running", name->valuestring);
    JSON_EACH (directory, unit_directories(import, here)) {
        const char *links =
            text_format(import, "%s/%s.requires", directory->valuestring, unit->name);
        JSON_EACH (link, file_find(import, links, "*"))
            draft_lose(child, LOSS_LOST, "Requires",
                       "the child runs even if %s is not running; start that unit separately",
                       path_name(link->valuestring));
        links = text_format(import, "%s/%s.wants", directory->valuestring, unit->name);
        JSON_EACH (link, file_find(import, links, "*.service"))
            list_append(child->wants, path_name(link->valuestring));
    }
    JSON_EACH (key, text_split(unit->import, "Conflicts PartOf", " "))
        JSON_EACH (name, unit_words(unit, key->valuestring))
            if (!g_str_has_suffix(name->valuestring, ".target"))
                draft_lose(child, LOSS_LOST, key->valuestring, "%s: %s", name->valuestring,
                           unrelated);
}

static void convert_relations(struct unit *unit)
{
    struct draft *child = unit->child;
    JSON_EACH (name, unit_words(unit, "Requires Requisite BindsTo")) {
        if (text_matches(name->valuestring, "(?<!^dbus)\\.socket$")) {
            draft_lose(child, LOSS_LOST, "Requires", "%s: %s", name->valuestring, UNIT_NO_SOCKET);
        } else if (!g_str_has_suffix(name->valuestring, ".target")) {
            draft_lose(child, LOSS_LOST, "Requires",
                       "the child runs even if %s is not running; start that unit separately",
                       name->valuestring);
        }
    }
    JSON_EACH (name, unit_words(unit, "Wants"))
        if (!g_str_has_suffix(name->valuestring, ".target"))
            list_append(child->wants, name->valuestring);
    list_extend(child->wanted_by, unit_words(unit, "WantedBy RequiredBy"));
}

static void evaluate_unused(struct unit *unit)
{
    g_autoptr(GHashTable) last = g_hash_table_new(g_str_hash, g_str_equal);
    for (struct unit_line *line = unit->first; line != NULL; line = line->next)
        g_hash_table_insert(last, (void *)line->key, line);
    for (const struct unit_line *line = unit->first; line != NULL; line = line->next) {
        if (line->used || g_hash_table_lookup(last, line->key) != line) continue;
        bool reset = *line->value == '\0' && !text_among(line->key, "CapabilityBoundingSet");
        bool off = unit_boolean(line->value) == 0 &&
                   (text_among(line->key, confinement) ||
                    text_among(line->key, "Delegate SendSIGHUP IgnoreSIGPIPE"));
        if (!g_ascii_isupper(*line->key)) unit_ignore(unit, line);
        else if (!reset && !off) draft_lose_by_rule(unit->child, rules, line->key);
    }
}

void unit_convert(struct unit *unit)
{
    struct draft *child = unit->child;
    struct unit_value type =
        unit_choice(unit, "Type", "simple exec idle oneshot forking dbus notify notify-reload");
    child->is_job = text_among(type.text, "oneshot");
    struct unit_value start =
        read_timeout(unit, "TimeoutStartSec TimeoutSec", child->is_job ? 0 : UNIT_TIMEOUT_MS);
    struct unit_value stop = read_timeout(unit, "TimeoutStopSec TimeoutSec", UNIT_TIMEOUT_MS);
    const cJSON *env = read_environment(unit);
    draft_set_text(child, "meta.description", unit_text(unit, "Description").text, "Description=");
    unit_convert_commands(unit, env, start.number, stop.number);
    draft_set(child, "env", env, "Environment=");
    convert_environment_files(unit);
    convert_user(unit);
    draft_default_to_root(unit->child, "systemd's default for User=");
    convert_attributes(unit);
    convert_directories(unit);
    convert_sandbox(unit);
    convert_limits(unit);
    convert_start(unit, type, start);
    convert_restart(unit);
    unit_convert_triggers(unit);
    convert_time_limits(unit, type, start);
    convert_stop(unit, stop);
    evaluate_streams(unit);
    convert_order(unit);
    convert_relations(unit);
    evaluate_unused(unit);
}

/* If the file is not named like a unit, the name of its directory is used. */
static const char *name_of(struct import *import, const char *text)
{
    const char *name = import->options->name ?: path_name(import->path);
    const char *target = text_keep(import, import->machine->link(import->path));
    if (import->options->name == NULL) {
        if (text_matches(target, "[^@]\\.service$")) name = path_name(target); /* an alias */
        if (strchr(name, '.') == NULL) name = path_name(path_directory(import, import->path));
    }
    const char **template = text_match(import, name, "^(.*@)\\.service$");
    const char **instance = text_match(import, text, "(?m)^DefaultInstance *= *(\\S{1,200})");
    return template && instance ? text_format(import, "%s%s", template[1], instance[1]) : name;
}

void systemd_read(struct import *import, const char *text)
{
    struct unit *unit = unit_new(import, name_of(import, text));
    if (unit->instance != NULL && *unit->instance == '\0') {
        draft_lose(unit->child, LOSS_REFUSED, unit->name,
                   "the unit is a template; import %s@INSTANCE.service", unit->prefix);
        return;
    }
    unit_parse(unit, unit_file_or_template(import, import->path), text);
    if (*text != '\0') unit_parse_drop_ins(unit); /* an empty unit is masked */
    unit_convert(unit);
}
