/* import: the files of other supervisors, or what systemd runs, as a manifest. */
#include "cli/commands/import.h"
#include "base/error.h"
#include "cli/command.h"
#include "cli/manifest/manifest_vars.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>

static struct import_options chosen;
static struct {
    bool running, strict, check, evaluate;
    char *report;
} options;

static const struct cli_option import_options[] = {
    {"running", 0, OPTION_FLAG(&options.running),
     "Ask systemd for the named units, or for all running services"},
    {"strict", 0, OPTION_FLAG(&options.strict), "Fail if anything is lost"},
    {"check", 0, OPTION_FLAG(&options.check),
     "Start and stop each child once under another name, where that is safe"},
    {"report", 0, OPTION_TEXT(&options.report, "FILE"), "Also write the losses as JSON"},
    {"defaults", 0, OPTION_FLAG(&chosen.defaults),
     "Also keep the source's minor defaults, such as its limit of starts"},
    {"permanent", 0, OPTION_FLAG(&chosen.permanent),
     "Make daemons permanent that their supervisor does not restart"},
    {"all", 0, OPTION_FLAG(&chosen.all),
     "Also import services that their supervisor does not start"},
    {"format", 0, OPTION_TEXT(&chosen.format, "NAME"),
     "systemd, supervisord, procfile, honcho, runit, s6, daemontools, pm2 or compose"},
    {"name", 0, OPTION_TEXT(&chosen.name, "NAME"),
     "Name of the unit or service directory (default: from its path)"},
    {"env", 'e', OPTION_TEXTS(&chosen.env, "NAME[=VALUE]"),
     "A variable that the former supervisor had (repeatable)"},
    {"require", 0, OPTION_TEXTS(&chosen.require, "CONSTRAINT"),
     "Placement constraint for every child (repeatable)"},
    {"profile", 0, OPTION_TEXTS(&chosen.profile, "NAME"),
     "A profile of compose, or env_NAME of pm2 (repeatable)"},
    {"formation", 0, OPTION_TEXT(&chosen.formation, "LIST"),
     "Procfile: processes of each type, such as all=1,web=2"},
    {"evaluate", 0, OPTION_FLAG(&options.evaluate),
     "pm2: run an ecosystem file that is a program, with node"},
    {"docker", 0, OPTION_FLAG(&chosen.docker), "compose: wrap each service in docker run"},
    {"healthchecks", 0, OPTION_FLAG(&chosen.healthchecks),
     "compose: restart a child whose healthcheck fails"},
    {0},
};

/* Without those that belong to the machine itself, or to brood. */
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
    g_auto(GStrv) units = *named != NULL ? g_strdupv(named) : running_units(error);
    for (char **unit = units; unit != NULL && *unit != NULL; unit++) {
        const char *const show[] = {"systemctl", "show", "--all", "--", *unit, NULL};
        if (strpbrk(*unit, "*?[") != NULL)
            return error_set(error, ERROR_INVALID, "name units, not patterns");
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
    if (global_options.output == OUTPUT_JSON) puts(import_json(import));
    else fputs(import_yaml(import), stdout);
    return fflush(stdout) == 0 && !ferror(stdout);
}

static int convert(struct import *import, char **arguments)
{
    g_autoptr(GError) error = NULL;
    if (options.running && !read_running(import, arguments, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    for (char **path = arguments; !options.running && *path != NULL; path++)
        import_path(import, *path);
    import_finish(import);
    if (import->error != NULL) return command_fail(EXIT_USAGE, "%s", import->error);
    fputs(import_losses_text(import), stderr);
    if (options.report != NULL && !write_report(import))
        return command_fail(EXIT_FAILED, "write '%s': %s", options.report, g_strerror(errno));
    enum loss_kind worst = import_worst_loss(import);
    if (import->children->len == 0) return command_fail(EXIT_FAILED, "nothing was imported");
    if (options.strict && worst < LOSS_NOTE)
        return command_fail(EXIT_FAILED, "something would be lost, and --strict was given");
    int exit_code = options.check ? import_check(import) : EXIT_DONE;
    if (!print_manifests(import))
        return command_fail(EXIT_FAILED, "write the manifest: %s", g_strerror(errno));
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
    .description =
        "Prints a manifest for systemd units, supervisord.conf, a Procfile, runit or s6\n"
        "directories, a pm2 file or a compose file: in YAML, or in JSON with -o json.\n"
        "What would behave differently goes to standard error, worst first.\n\n"
        "  brood import redis-server.service >redis.yaml",
    .arguments = {0, UNLIMITED},
    .options = {import_options},
    .api = API_ON_DEMAND,
    .run = run_import,
};
