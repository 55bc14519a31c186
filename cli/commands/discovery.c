/* dns, template: names and groups for programs that know nothing of brood. Both run until they
 * receive SIGTERM or SIGINT. */
#include "cli/command.h"
#include "cli/foreground.h"
#include "discovery/decide/template.h"
#include "discovery/dns_server.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/base/log/log.h"
#include "lib/libbrood/brood.h"
#include "lib/model/limits.h"
#include "lib/model/spec/signals.h"
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define LISTEN_DEFAULT "127.0.0.1:4753"
#define RETRY_FIRST_MS 1000
#define RETRY_MAX_MS 30000
#define RENDER_PAUSE_MAX_MS (VIEW_IDLE_MS / 2) /* rendering keeps the watches in use */
#define LINKS_MAX 40                           /* as in the kernel */
#define TOO_MANY                                                                                   \
    "the template refers to more than " G_STRINGIFY(LIMIT_WATCHES) " names, groups and services"
#define MAX_STALE_DEFAULT_MS LIMIT_OUTAGE_MAX_MS /* as long as children can survive an outage */

static struct {
    char *listen, *check, *pid_file, *signal;
    int64_t max_stale_ms, interval_ms, timeout_ms;
    bool once;
    int64_t ttl_ms; /* -1: not given */
} options = {
    .ttl_ms = -1, .max_stale_ms = MAX_STALE_DEFAULT_MS, .interval_ms = 1000, .timeout_ms = 30000};

static struct view_options service_begin(struct api *api)
{
    foreground_begin(api_loop(api));
    return (struct view_options){
        .loop = api_loop(api), .client = api_client(api), .endpoints = api_endpoints(api)};
}

/* ---------------------------------------------------------------- dns */

static const struct cli_option dns_options[] = {
    {"listen", 0, OPTION_TEXT(&options.listen, "IP:PORT"),
     "Listen address for UDP and TCP (default: " LISTEN_DEFAULT ")"},
    {"ttl", 0, OPTION_DURATION(&options.ttl_ms),
     "How long clients may cache an answer (default: half the node lease)"},
    {"max-stale", 0, OPTION_DURATION(&options.max_stale_ms),
     "How long to serve cached records while no server is reachable (default: 7d; 0: no limit)"},
    {0},
};

static void report_ready(void)
{
    brood_notify("READY=1");
}

static int run_dns(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    const char *listen = options.listen != NULL ? options.listen : LISTEN_DEFAULT;
    log_start("dns");
    struct view_options servers = service_begin(call->api);
    servers.max_stale_ms = (uint64_t)options.max_stale_ms;
    servers.copied = report_ready;
    struct dns_server *server = dns_server_open(servers, listen, options.ttl_ms, &error);
    if (server != NULL) {
        g_message("serving DNS for the .brood domain on %s", listen);
        foreground_sleep(FOREGROUND_NO_LIMIT);
        dns_server_close(server);
    }
    foreground_end();
    if (error != NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    return EXIT_DONE;
}

const struct command dns_command = {
    .name = "name dns",
    .summary = "Serve names and groups by DNS",
    .usage = "[OPTION...]",
    .description = "Answers A, AAAA and SRV queries for names and groups in the .brood domain.\n"
                   "Answers include only those names and group members that are ready. See\n"
                   "docs/guides/discovery.md.\n\n"
                   "  brood name dns &\n"
                   "  dig @127.0.0.1 -p 4753 web.brood A _http._tcp.web.brood SRV",
    .options = {dns_options},
    .run = run_dns,
};

/* ---------------------------------------------------------------- template */

static const struct cli_option template_options[] = {
    {"once", 0, OPTION_FLAG(&options.once), "Write the file and exit"},
    {"check-command", 0, OPTION_TEXT(&options.check, "COMMAND"),
     "Replace FILE only if COMMAND succeeds; the new file's path is appended to COMMAND"},
    {"pid-file", 0, OPTION_PATH(&options.pid_file, "FILE"),
     "After each change, signal the process whose id is in this file"},
    {"signal", 0, OPTION_TEXT(&options.signal, "SIGNAL"),
     "The signal for --pid-file (default: SIGHUP)"},
    {"interval", 0, OPTION_DURATION(&options.interval_ms),
     "Minimum time between two changes (default: 1s)"},
    {"timeout", 0, OPTION_DURATION(&options.timeout_ms),
     "Time limit for COMMAND and --check-command; with --once, also for server requests (default: "
     "30s)"},
    {0},
};

struct writer {
    struct text_template *parsed;
    struct members_source source;
    const char *template_path, *path;
    char **check, **command; /* NULL: none */
    int signal;
    bool updated;     /* since the last rendering */
    bool must_reread; /* the template, after SIGHUP */
    bool must_notify; /* the file's reader may not have the present text */
    GString *text, *notes;
};

static void on_updated(void *writer)
{
    ((struct writer *)writer)->updated = true;
}

static void on_hangup(uv_signal_t *handle, int number)
{
    struct writer *writer = handle->data;
    (void)number;
    writer->must_reread = writer->updated = true;
}

/* Keeps the previous template if it fails. */
static bool read_template(struct writer *writer, GError **error)
{
    g_autofree char *text = NULL;
    gsize size;
    if (!g_file_get_contents(writer->template_path, &text, &size, error)) return false;
    struct text_template *parsed = template_new(text, size, error);
    if (parsed == NULL) return false;
    template_free(writer->parsed);
    writer->parsed = parsed;
    return true;
}

static void reread_template(struct writer *writer)
{
    g_autoptr(GError) error = NULL;
    writer->must_reread = false;
    if (read_template(writer, &error)) g_message("reloaded %s", writer->template_path);
    else g_warning("%s: %s; keeping the previous template", writer->template_path, error->message);
}

/* Logs the notes when they have changed. */
static enum template_outcome render(struct writer *writer)
{
    g_autoptr(GString) notes = g_string_new(NULL);
    writer->updated = false;
    g_string_truncate(writer->text, 0);
    enum template_outcome outcome =
        template_render(writer->parsed, &writer->source, writer->text, notes);
    if (outcome == TEMPLATE_TOO_MANY) g_string_assign(notes, "nothing was written: " TOO_MANY "\n");
    if (outcome == TEMPLATE_WAITS || g_string_equal(notes, writer->notes)) return outcome;
    g_string_assign(writer->notes, notes->str);
    for (const char *at = notes->str; *at != '\0'; at = strchr(at, '\n') + 1)
        g_warning("%.*s", (int)strcspn(at, "\n"), at);
    return outcome;
}

/* Copies the owner and mode of the replaced file, or sets mode 0644. Only root can change the
 * owner. */
static bool copy_owner_and_mode(const struct new_file *file, const struct stat *old, GError **error)
{
    const char *part = new_file_part(file);
    if (old != NULL) {
        int result = lchown(part, old->st_uid, old->st_gid);
        if (result != 0 && errno != EPERM) return fail_errno(error, "set the owner of", part);
    }
    if (lchmod(part, old != NULL ? old->st_mode & 0777 : 0644) == 0) return true;
    return fail_errno(error, "set the mode of", part);
}

static bool send_signal(const struct writer *writer, GError **error)
{
    g_autofree char *text = NULL;
    gint64 pid;
    if (!g_file_get_contents(options.pid_file, &text, NULL, error)) return false;
    /* kill() with a pid of 0 or less would signal many processes. */
    if (!g_ascii_string_to_signed(g_strstrip(text), 10, 1, G_MAXINT, &pid, NULL))
        return error_set(error, ERROR_INVALID, "'%s' does not contain a process id",
                         options.pid_file);
    if (kill((pid_t)pid, writer->signal) == 0) return true;
    return fail_errno(error, "signal the process whose id is in", options.pid_file);
}

static bool run_program(char **command, GError **error)
{
    return foreground_run(
        &(struct foreground_program){.command = command, .timeout_ms = options.timeout_ms}, error);
}

static bool passes_check(const struct writer *writer, const char *candidate, GError **error)
{
    if (writer->check == NULL) return true;
    g_autoptr(GPtrArray) arguments = g_ptr_array_new();
    for (char **word = writer->check; *word != NULL; word++)
        g_ptr_array_add(arguments, *word);
    g_ptr_array_add(arguments, (char *)candidate);
    g_ptr_array_add(arguments, NULL);
    if (run_program((char **)arguments->pdata, error)) return true;
    g_prefix_error(error, "'%s' is unchanged because the --check-command failed: ", writer->path);
    return false;
}

/* For g_free. Unlike realpath, this also follows a link whose target does not exist yet. */
static char *follow_links(const char *path)
{
    char *result = g_strdup(path);
    for (unsigned i = 0; i < LINKS_MAX; i++) {
        g_autofree char *target = g_file_read_link(result, NULL);
        if (target == NULL) break;
        g_autofree char *folder = g_path_get_dirname(result);
        g_free(result);
        result =
            g_path_is_absolute(target) ? g_strdup(target) : g_build_filename(folder, target, NULL);
    }
    return result;
}

static bool write_if_changed(struct writer *writer, GError **error)
{
    struct stat old;
    g_autofree char *before = NULL;
    /* This fails for a cycle of links, and for a link that fs.protected_symlinks forbids. */
    bool exists = stat(writer->path, &old) == 0;
    if (!exists && errno != ENOENT) return fail_errno(error, "write", writer->path);
    if (exists && !S_ISREG(old.st_mode))
        return error_set(error, ERROR_INVALID, "'%s' is not a regular file", writer->path);
    g_autofree char *target = follow_links(writer->path);
    /* A file that was there before this process started may never have been checked. */
    if (g_file_get_contents(target, &before, NULL, NULL) &&
        strcmp(before, writer->text->str) == 0) {
        if (!writer->must_notify) return true;
        return passes_check(writer, target, error);
    }
    struct new_file *file = new_file_open(target, error);
    if (file == NULL) return false;
    bool is_ready = new_file_write(file, writer->text->str, writer->text->len, error);
    if (is_ready) is_ready = copy_owner_and_mode(file, exists ? &old : NULL, error);
    if (is_ready) is_ready = passes_check(writer, new_file_part(file), error);
    if (!is_ready) {
        new_file_drop(file);
        return false;
    }
    writer->must_notify = true;
    if (!new_file_keep(file, error)) return false;
    g_message("wrote %s", writer->path);
    return true;
}

/* The command comes first, so that its failure prevents the signal. */
static bool notify_reader(struct writer *writer, GError **error)
{
    if (writer->command != NULL) {
        if (!run_program(writer->command, error)) return false;
    }
    if (options.pid_file != NULL) {
        if (!send_signal(writer, error)) return false;
    }
    writer->must_notify = false;
    return true;
}

static int write_once(struct writer *writer)
{
    g_autoptr(GError) error = NULL;
    int64_t until_ms = monotonic_ms() + options.timeout_ms;
    enum template_outcome outcome;
    while ((outcome = render(writer)) == TEMPLATE_WAITS) {
        int64_t left_ms = until_ms - monotonic_ms();
        bool is_updated = false;
        if (left_ms > 0) is_updated = foreground_await(&writer->updated, left_ms);
        if (!is_updated)
            return command_fail(EXIT_NO_SERVER,
                                "nothing was written: cannot get the template's names, groups and "
                                "services from the servers");
    }
    if (outcome == TEMPLATE_TOO_MANY) return EXIT_FAILED; /* render() has logged the reason */
    if (outcome == TEMPLATE_DENIED)
        return command_fail(
            EXIT_DENIED,
            "nothing was written: permission denied: the token does not allow reading a name, "
            "group or service that the template uses");
    if (writer->path == NULL) fputs(writer->text->str, stdout);
    else if (!write_if_changed(writer, &error) || !notify_reader(writer, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    return EXIT_DONE;
}

/* Returns whether the reader was notified. */
static bool bring_up_to_date(struct writer *writer, GError **error)
{
    if (!write_if_changed(writer, error) || !writer->must_notify) return false;
    brood_notify("READY=1"); /* the reader may be waiting for this to start */
    return notify_reader(writer, error);
}

static int keep_writing(struct writer *writer, uv_loop_t *loop)
{
    static uv_signal_t hangup; /* the loop closes it after the command has returned */
    g_autoptr(GString) failed = g_string_new(NULL); /* the text of the last failure */
    int64_t pause_ms = 0, retry_ms = 0;
    log_start("template");
    uv_signal_init(loop, &hangup);
    hangup.data = writer;
    uv_signal_start(&hangup, on_hangup, SIGHUP);
    while (!foreground_is_stopping()) {
        g_autoptr(GError) error = NULL;
        int64_t left_ms = retry_ms - monotonic_ms();
        if (writer->must_reread) reread_template(writer);
        if (render(writer) != TEMPLATE_RENDERED) {
            foreground_await(&writer->updated, RENDER_PAUSE_MAX_MS);
        } else if (left_ms > 0 && g_string_equal(failed, writer->text)) {
            foreground_await(&writer->updated, left_ms);
        } else if (bring_up_to_date(writer, &error)) {
            pause_ms = retry_ms = 0;
            foreground_sleep(options.interval_ms);
        } else if (error == NULL) {
            foreground_await(&writer->updated, RENDER_PAUSE_MAX_MS);
        } else {
            pause_ms = CLAMP(2 * pause_ms, RETRY_FIRST_MS, RETRY_MAX_MS);
            retry_ms = monotonic_ms() + pause_ms;
            g_string_assign(failed, writer->text->str);
            g_warning("%s; retrying", error->message);
            foreground_sleep(options.interval_ms);
        }
    }
    uv_close((uv_handle_t *)&hangup, NULL);
    return EXIT_DONE;
}

static bool is_same_file(const char *path, const char *other)
{
    struct stat first, second;
    return stat(path, &first) == 0 && stat(other, &second) == 0 && first.st_dev == second.st_dev &&
           first.st_ino == second.st_ino;
}

/* Returns an exit code. */
static int read_arguments(const struct invocation *call, struct writer *writer)
{
    g_autoptr(GError) error = NULL;
    writer->template_path = call->arguments[0];
    writer->path = call->count > 1 ? call->arguments[1] : NULL;
    writer->command = call->rest != NULL && call->rest[0] != NULL ? call->rest : NULL;
    writer->signal = options.signal != NULL ? signal_from_name(options.signal) : SIGHUP;
    if (writer->signal == 0 || (options.signal != NULL && options.pid_file == NULL))
        return command_fail(
            EXIT_USAGE, "--signal must be a signal name such as SIGUSR2, and requires --pid-file");
    if (writer->path == NULL &&
        (writer->command != NULL || options.check != NULL || options.pid_file != NULL))
        return command_fail(EXIT_USAGE,
                            "COMMAND, --check-command and --pid-file require the FILE argument");
    if (writer->path != NULL && is_same_file(writer->path, writer->template_path))
        return command_fail(EXIT_USAGE, "FILE and TEMPLATE must be different files");
    if (options.check != NULL) {
        if (!g_shell_parse_argv(options.check, NULL, &writer->check, &error))
            return command_fail(EXIT_USAGE, "--check-command: %s", error->message);
    }
    if (!read_template(writer, &error))
        return command_fail(EXIT_USAGE, "%s: %s", call->arguments[0], error->message);
    return EXIT_DONE;
}

static int run_template(const struct invocation *call)
{
    /* An earlier run may have ended between writing and notifying. */
    struct writer writer = {.must_notify = true};
    int exit_code = read_arguments(call, &writer);
    if (exit_code != EXIT_DONE) {
        g_strfreev(writer.check);
        return exit_code;
    }
    struct view_options servers = service_begin(call->api);
    bool is_once = options.once || writer.path == NULL;
    servers.idle_ms = is_once ? 0 : VIEW_IDLE_MS; /* for services that were removed */
    servers.updated = on_updated;
    servers.data = &writer;
    struct view *view = view_open(&servers);
    writer.source = view_source(view);
    writer.text = g_string_new(NULL);
    writer.notes = g_string_new(NULL);
    if (is_once) exit_code = write_once(&writer);
    else exit_code = keep_writing(&writer, servers.loop);
    g_string_free(writer.text, TRUE);
    g_string_free(writer.notes, TRUE);
    view_close(view);
    foreground_end();
    template_free(writer.parsed);
    g_strfreev(writer.check);
    return exit_code;
}

const struct command template_command = {
    .name = "name template",
    .summary = "Keep a file up to date with the members of groups",
    .usage = "TEMPLATE [FILE] [OPTION...] [-- COMMAND...]",
    .description = "Rewrites FILE whenever the ready members of a group change, then runs\n"
                   "COMMAND or sends a signal. Without FILE, prints the text once. SIGHUP makes\n"
                   "it read TEMPLATE again. See docs/guides/discovery.md.\n\n"
                   "  echo '{{#group web}}server {{host}}:{{ports.http}}; {{/group}}' >web.in\n"
                   "  brood name template web.in /etc/nginx/web.conf --pid-file /run/nginx.pid",
    .arguments = {1, 2},
    .options = {template_options},
    .has_rest = true,
    .run = run_template,
};
