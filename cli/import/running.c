/* running.c — imports a unit as systemd has loaded it. The output of `systemctl show` names the
 * unit files and overrides their values. It cannot replace the files, because it joins a command's
 * arguments without quoting and does not distinguish a setting from a default. */
#include "cli/import/unit.h"

static const struct setting {
    const char *key;
    const char *usual;    /* what is shown if nothing sets it; NULL: that depends on the machine */
    const char *property; /* the property's name, if it differs from the key */
} settings[] = {
    {"Type", "simple", NULL},
    {"Restart", "no", NULL},
    {"RestartSec", "100ms", "RestartUSec"},
    {"TimeoutStartSec", "", "TimeoutStartUSec"},
    {"TimeoutStopSec", "", "TimeoutStopUSec"},
    {"WatchdogSec", "0", "WatchdogUSec"},
    {"StartLimitInterval", "10s", "StartLimitIntervalUSec"},
    {"StartLimitBurst", "5", NULL},
    {"KillMode", "control-group", NULL},
    {"KillSignal", "15", NULL},
    {"SendSIGKILL", "yes", NULL},
    {"RemainAfterExit", "no", NULL},
    {"UMask", "0022", NULL},
    {"Nice", NULL, NULL},
    {"OOMScoreAdjust", NULL, NULL},
    {"MemoryMax", "infinity", NULL},
    {"TasksMax", NULL, NULL},
    {"NoNewPrivileges", "no", NULL},
    {"PrivateTmp", "no", NULL},
    {"ProtectSystem", "no", NULL},
    {"ProtectHome", "no", NULL},
};
/* Texts and lists, which an empty value resets. */
static const char texts[] =
    "User Group SupplementaryGroups AmbientCapabilities WorkingDirectory PIDFile Environment "
    "SuccessExitStatus RuntimeDirectory StateDirectory CacheDirectory LogsDirectory "
    "ConfigurationDirectory ReadOnlyPaths ReadWritePaths";

static const char *property(struct import *import, const char *shown, const char *name)
{
    const char **parts = text_match(import, shown, text_format(import, "(?m)^%s=(.*)", name));
    return parts == NULL ? NULL : parts[1];
}

/* In the output of `systemctl show`, specifiers are already replaced and values are quoted for a
 * shell. */
static void override(struct unit *unit, const char *key, const char *shown)
{
    GString *value = g_string_new(NULL);
    for (const char *at = shown; *at != '\0'; at++) {
        if (at[0] == '\\' && at[1] != '\0') {
            at++;
            if (strchr("$`", *at) == NULL) g_string_append_c(value, '\\');
        }
        if (*at == '%') g_string_append_c(value, '%');
        g_string_append_c(value, *at);
    }
    unit_add(unit, (struct unit_line){.section = "[Service]",
                                      .key = key,
                                      .value = text_keep(unit->import, g_string_free(value, FALSE)),
                                      .place = "systemctl show"});
}

static void override_settings(struct unit *unit, const char *shown)
{
    struct import *import = unit->import;
    for (const struct setting *each = settings; each < settings + G_N_ELEMENTS(settings); each++) {
        const char *value = property(import, shown, each->property ?: each->key);
        if (value != NULL && (unit_next(unit, NULL, each->key) != NULL ||
                              (each->usual != NULL && strcmp(value, each->usual) != 0)))
            override(unit, each->key, value);
    }
    JSON_EACH (key, text_split(import, texts, " ")) {
        const char *value = property(import, shown, key->valuestring);
        if (value == NULL) continue;
        if (*value == '!') value = text_format(import, "-%s", value + 1); /* may be missing */
        override(unit, key->valuestring, "");
        override(unit, key->valuestring, value);
    }
    const char *soft = property(import, shown, "LimitNOFILESoft");
    const char *hard = property(import, shown, "LimitNOFILE");
    if (soft && hard && strcmp(soft, "1024") != 0)
        override(unit, "LimitNOFILE", text_format(import, "%s:%s", soft, hard));
    override(unit, "EnvironmentFile", "");
    JSON_EACH (line, text_lines(import, shown)) {
        if (!g_str_has_prefix(line->valuestring, "EnvironmentFiles=")) continue;
        const char **parts = text_match(import, line->valuestring, "=(.*) \\(ignore_errors=(y?)");
        if (parts != NULL)
            override(unit, "EnvironmentFile",
                     text_format(import, "%s%s", *parts[2] ? "-" : "", parts[1]));
    }
}

/* The commands in the files must match the loaded ones, because the arguments cannot be recovered
 * from `systemctl show`. */
static void compare_commands(struct unit *unit, const char *shown, const char *key)
{
    struct import *import = unit->import;
    const char *pattern = text_format(
                   import,
                   "(?s)^.*?\n%s=\\{ path=[^\n]*? ; argv\\[\\]=(.*?) ; ignore_errors=", key),
               **parts;
    cJSON *loaded = list_new(import), *written = list_new(import);
    for (; (parts = text_match(import, shown, pattern)) != NULL; shown += strlen(parts[0]))
        list_append(loaded, parts[1]);
    JSON_EACH (command, unit_commands(unit, key)) {
        const cJSON *words = json_member(command, "command");
        const char *program = list_text(words, 0);
        list_append(written, text_format(import, "%s%s", json_string(command, "argv0") ?: program,
                                         list_join(import, words, " ") + strlen(program)));
    }
    if (cJSON_Compare(loaded, written, true)) return;
    draft_lose(unit->child, LOSS_REFUSED, key,
               "the command that systemd has loaded differs from the unit files; restore the "
               "files, or run 'systemctl daemon-reload'");
}

void import_running(struct import *import, const char *shown)
{
    const char *name = property(import, shown, "Id") ?: "";
    const char *fragment = property(import, shown, "FragmentPath") ?: "";
    const char *drop_ins = property(import, shown, "DropInPaths") ?: "";
    import->format = "systemd";
    import->path = *fragment == '/' ? fragment : name;
    struct unit *unit = unit_new(import, name);
    if (*fragment != '/' || !file_exists(import, "/", fragment)) {
        draft_lose(unit->child, LOSS_REFUSED, name,
                   "unit file not found; check 'systemctl status'");
        return;
    }
    unit_parse(unit, fragment, file_text(import, fragment));
    for (const char *path; (path = words_next(import, &drop_ins, QUOTING_SHLEX)) != NULL;)
        unit_parse(unit, path, file_optional(import, "/", path));
    JSON_EACH (key, text_split(import, UNIT_COMMAND_KEYS, " "))
        compare_commands(unit, shown, key->valuestring);
    if (text_among(property(import, shown, "NeedDaemonReload"), "yes")) {
        draft_lose(unit->child, LOSS_LOST, "NeedDaemonReload",
                   "the unit files have changed since systemd loaded them, so some imported "
                   "settings may differ from the active ones; run 'systemctl daemon-reload'");
    }
    if (import->options->require == NULL) {
        draft_lose(unit->child, LOSS_NOTE, "placement",
                   "the child may be placed on any node; use --require to keep it on the node that "
                   "has its files");
    }
    override_settings(unit, shown);
    unit_convert(unit);
    const char *triggers = property(import, shown, "TriggeredBy") ?: "";
    bool is_imported = json_member(unit->child->spec, "schedule") != NULL &&
                       text_matches(triggers, "^(\\S+\\.timer ?)+$");
    if (*triggers != '\0' && !is_imported) {
        draft_lose(unit->child, LOSS_LOST, "TriggeredBy",
                   "the service is also triggered by %s, but brood does not support this trigger; "
                   "stop and mask the trigger as well as the service",
                   triggers);
    }
}
