/* dns, template: names and groups for programs that know nothing of brood. Both run until they
 * receive SIGTERM or SIGINT. */
#include "base/error.h"
#include "base/fail_errno.h"
#include "base/files/new_file.h"
#include "base/log/log.h"
#include "cli/command.h"
#include "discovery/decide/template.h"
#include "discovery/dns_server.h"
#include "libbrood/brood.h"
#include "model/limits.h"
#include "model/spec/signals.h"
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define LISTEN_DEFAULT "127.0.0.1:4753"
#define RETRY_FIRST_MS 1000
#define RETRY_MAX_MS 30000
#define FOR_EVER (-1)
#define MAX_STALE_DEFAULT_MS LIMIT_OUTAGE_MAX_MS /* as long as children can survive an outage */

static struct {
    char *listen, *pid_file, *signal;
    int64_t max_stale_ms, interval_ms, timeout_ms;
    bool once;
    int64_t ttl_ms; /* -1: not given */
} options = {
    .ttl_ms = -1, .max_stale_ms = MAX_STALE_DEFAULT_MS, .interval_ms = 1000, .timeout_ms = 30000};

/* Static, because the loop closes them after the command has returned. */
static uv_signal_t terminate, interrupt;
static uv_timer_t limit;
static bool is_stopping;

static void on_stop_signal(uv_signal_t *handle, int number)
{
    (void)handle;
    (void)number;
    is_stopping = true;
}

static struct view_options service_begin(struct api *api)
{
    struct view_options servers = {
        .loop = api_loop(api), .client = api_client(api), .endpoints = api_endpoints(api)};
    signal(SIGPIPE, SIG_IGN);
    uv_timer_init(servers.loop, &limit);
    uv_signal_init(servers.loop, &terminate);
    uv_signal_init(servers.loop, &interrupt);
    uv_signal_start(&terminate, on_stop_signal, SIGTERM);
    uv_signal_start(&interrupt, on_stop_signal, SIGINT);
    return servers;
}

static void service_end(void)
{
    uv_close((uv_handle_t *)&limit, NULL);
    uv_close((uv_handle_t *)&terminate, NULL);
    uv_close((uv_handle_t *)&interrupt, NULL);
}

static void on_limit(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

/* Runs the loop until `*happened`, the time limit or a stop signal. Returns `*happened`. */
static bool await(const bool *happened, int64_t limit_ms)
{
    uv_update_time(limit.loop);
    uv_timer_start(&limit, on_limit, limit_ms == FOR_EVER ? INT64_MAX : (uint64_t)limit_ms, 0);
    while (!*happened && !is_stopping && uv_is_active((uv_handle_t *)&limit))
        uv_run(limit.loop, UV_RUN_ONCE);
    uv_timer_stop(&limit);
    return *happened;
}

/* ---------------------------------------------------------------- dns */

static const struct cli_option dns_options[] = {
    {"listen", 0, OPTION_TEXT(&options.listen, "IP:PORT"),
     "Listen address for UDP and TCP (default: " LISTEN_DEFAULT ")"},
    {"ttl", 0, OPTION_DURATION(&options.ttl_ms),
     "How long clients may cache an answer (default: the cluster's lease)"},
    {"max-stale", 0, OPTION_DURATION(&options.max_stale_ms),
     "How long to answer from memory without servers (default: 7d; 0: no limit)"},
    {0},
};

static int run_dns(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    const char *listen = options.listen != NULL ? options.listen : LISTEN_DEFAULT;
    log_start("dns");
    struct view_options servers = service_begin(call->api);
    servers.max_stale_ms = (uint64_t)options.max_stale_ms;
    struct dns_server *server = dns_server_open(servers, listen, options.ttl_ms, &error);
    if (server != NULL) {
        g_message("serving .brood on %s", listen);
        brood_notify("READY=1");
        await(&is_stopping, FOR_EVER);
        dns_server_close(server);
    }
    service_end();
    return error == NULL ? EXIT_DONE : command_fail(EXIT_FAILED, "%s", error->message);
}

const struct command dns_command = {
    .name = "dns",
    .summary = "Serve names and groups by DNS",
    .usage = "[OPTION...]",
    .description = "Answers A, AAAA and SRV queries under .brood with the names and group members\n"
                   "that are ready. See docs/discovery.md.\n\n"
                   "  brood dns &\n"
                   "  dig @127.0.0.1 -p 4753 web.brood A _http._tcp.web.brood SRV",
    .options = {dns_options},
    .run = run_dns,
};

/* ---------------------------------------------------------------- template */

static const struct cli_option template_options[] = {
    {"once", 0, OPTION_FLAG(&options.once), "Write the file and exit"},
    {"pid-file", 0, OPTION_TEXT(&options.pid_file, "FILE"),
     "After each change, signal the process whose id is in this file"},
    {"signal", 0, OPTION_TEXT(&options.signal, "SIGNAL"),
     "The signal for --pid-file (default: SIGHUP)"},
    {"interval", 0, OPTION_DURATION(&options.interval_ms),
     "Minimum time between two changes (default: 1s)"},
    {"timeout", 0, OPTION_DURATION(&options.timeout_ms),
     "Time limit for COMMAND, and with --once for the servers (default: 30s)"},
    {0},
};

struct writer {
    struct text_template *parsed;
    struct members_source source;
    const char *path;
    char **command; /* NULL: none */
    int signal;
    bool updated;     /* since the last rendering */
    bool must_notify; /* the file's reader may not have the present text */
    GString *text, *notes;
};

static void on_updated(void *writer)
{
    ((struct writer *)writer)->updated = true;
}

static enum template_outcome render(struct writer *writer)
{
    g_autoptr(GString) noted = writer->notes;
    writer->notes = g_string_new(NULL);
    writer->updated = false;
    g_string_truncate(writer->text, 0);
    enum template_outcome outcome =
        template_render(writer->parsed, &writer->source, writer->text, writer->notes);
    if (!g_string_equal(noted, writer->notes))
        for (const char *at = writer->notes->str; *at != '\0'; at = strchr(at, '\n') + 1)
            g_warning("%.*s", (int)strcspn(at, "\n"), at);
    return outcome;
}

/* Those of the file that it replaces, or 0644. Only root can give a file away. */
static bool copy_owner_and_mode(const struct new_file *file, const struct stat *old, GError **error)
{
    const char *part = new_file_part(file);
    if (old != NULL && lchown(part, old->st_uid, old->st_gid) != 0 && errno != EPERM)
        return fail_errno(error, "set the owner of", part);
    return lchmod(part, old != NULL ? old->st_mode & 0777 : 0644) == 0 ||
           fail_errno(error, "set the mode of", part);
}

static bool write_if_changed(struct writer *writer, GError **error)
{
    struct stat old;
    g_autofree char *before = NULL;
    bool exists = stat(writer->path, &old) == 0;
    if (exists && !S_ISREG(old.st_mode))
        return error_set(error, ERROR_INVALID, "'%s' is not a file", writer->path);
    if (g_file_get_contents(writer->path, &before, NULL, NULL) &&
        strcmp(before, writer->text->str) == 0)
        return true;
    struct new_file *file = new_file_open(writer->path, error);
    if (file == NULL || !new_file_write(file, writer->text->str, writer->text->len, error) ||
        !copy_owner_and_mode(file, exists ? &old : NULL, error)) {
        new_file_drop(file);
        return false;
    }
    writer->must_notify = true;
    if (!new_file_keep(file, error)) return false;
    g_message("wrote %s", writer->path);
    return true;
}

static bool send_signal(const struct writer *writer, GError **error)
{
    g_autofree char *text = NULL;
    gint64 pid;
    if (!g_file_get_contents(options.pid_file, &text, NULL, error)) return false;
    /* 0 and below would mean many processes. */
    if (!g_ascii_string_to_signed(g_strstrip(text), 10, 1, G_MAXINT, &pid, NULL))
        return error_set(error, ERROR_INVALID, "'%s' holds no process id", options.pid_file);
    return kill((pid_t)pid, writer->signal) == 0 ||
           fail_errno(error, "signal the process in", options.pid_file);
}

struct command_run {
    uv_process_t process;
    bool ended, succeeded;
};

static void on_command_end(uv_process_t *process, int64_t status, int signal)
{
    struct command_run *run = process->data;
    run->ended = true;
    run->succeeded = status == 0 && signal == 0;
}

static void on_command_closed(uv_handle_t *process)
{
    g_free(process->data);
}

static bool run_after(const struct writer *writer, GError **error)
{
    uv_stdio_container_t streams[] = {{.flags = UV_IGNORE},
                                      {UV_INHERIT_FD, .data.fd = STDOUT_FILENO},
                                      {UV_INHERIT_FD, .data.fd = STDERR_FILENO}};
    const uv_process_options_t spawn = {.exit_cb = on_command_end,
                                        .file = writer->command[0],
                                        .args = writer->command,
                                        .flags = UV_PROCESS_DETACHED, /* a group, to kill */
                                        .stdio = streams,
                                        .stdio_count = G_N_ELEMENTS(streams)};
    struct command_run *run = g_new0(struct command_run, 1);
    run->process.data = run;
    int code = uv_spawn(limit.loop, &run->process, &spawn);
    const char *why = code != 0 ? uv_strerror(code) : "it failed";
    if (code == 0 && !await(&run->ended, options.timeout_ms)) {
        why = "it did not end in time, and was killed";
        kill(-run->process.pid, SIGKILL);
        await(&run->ended, FOR_EVER);
    }
    if (!run->succeeded) error_set(error, ERROR_FAILED, "run '%s': %s", spawn.file, why);
    uv_close((uv_handle_t *)&run->process, on_command_closed);
    return run->succeeded;
}

/* The command comes first, so that it can test the file. */
static bool notify_reader(struct writer *writer, GError **error)
{
    if (writer->command != NULL && !run_after(writer, error)) return false;
    if (options.pid_file != NULL && !send_signal(writer, error)) return false;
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
        if (left_ms <= 0 || !await(&writer->updated, left_ms))
            return command_fail(EXIT_NO_SERVER, "nothing is written: the members are not known");
    }
    if (outcome == TEMPLATE_DENIED)
        return command_fail(EXIT_DENIED, "nothing is written: the token may not read the members");
    if (writer->path == NULL) fputs(writer->text->str, stdout);
    else if (!write_if_changed(writer, &error) ||
             (writer->must_notify && !notify_reader(writer, &error)))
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

static int keep_writing(struct writer *writer)
{
    g_autoptr(GString) failed = g_string_new(NULL); /* the text of the last failure */
    int64_t pause_ms = 0, retry_ms = 0;
    log_start("template");
    writer->must_notify = true; /* an earlier run may have ended between writing and notifying */
    while (!is_stopping) {
        g_autoptr(GError) error = NULL;
        int64_t left_ms = retry_ms - monotonic_ms();
        if (render(writer) != TEMPLATE_RENDERED) {
            await(&writer->updated, FOR_EVER);
        } else if (left_ms > 0 && g_string_equal(failed, writer->text)) {
            await(&writer->updated, left_ms);
        } else if (bring_up_to_date(writer, &error)) {
            pause_ms = retry_ms = 0;
            await(&is_stopping, options.interval_ms);
        } else if (error == NULL) {
            await(&writer->updated, FOR_EVER);
        } else {
            pause_ms = CLAMP(2 * pause_ms, RETRY_FIRST_MS, RETRY_MAX_MS);
            retry_ms = monotonic_ms() + pause_ms;
            g_string_assign(failed, writer->text->str);
            g_warning("%s; trying again", error->message);
            await(&is_stopping, options.interval_ms);
        }
    }
    return EXIT_DONE;
}

/* Returns an exit code. */
static int read_arguments(const struct invocation *call, struct writer *writer)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *text = NULL;
    gsize size;
    writer->path = call->count > 1 ? call->arguments[1] : NULL;
    writer->command = call->rest != NULL && call->rest[0] != NULL ? call->rest : NULL;
    writer->signal = options.signal != NULL ? signal_from_name(options.signal) : SIGHUP;
    if (writer->signal == 0 || (options.signal != NULL && options.pid_file == NULL))
        return command_fail(EXIT_USAGE,
                            "--signal takes a name such as SIGUSR2, and needs --pid-file");
    if (writer->path == NULL && (writer->command != NULL || options.pid_file != NULL))
        return command_fail(EXIT_USAGE, "name the FILE to write");
    if (g_strcmp0(writer->path, call->arguments[0]) == 0)
        return command_fail(EXIT_USAGE, "FILE would replace its own TEMPLATE");
    if (!g_file_get_contents(call->arguments[0], &text, &size, &error) ||
        (writer->parsed = template_new(text, size, &error)) == NULL)
        return command_fail(EXIT_USAGE, "%s: %s", call->arguments[0], error->message);
    return EXIT_DONE;
}

static int run_template(const struct invocation *call)
{
    struct writer writer = {0};
    int exit_code = read_arguments(call, &writer);
    if (exit_code != EXIT_DONE) return exit_code;
    struct view_options servers = service_begin(call->api);
    servers.updated = on_updated;
    servers.data = &writer;
    struct view *view = view_open(&servers);
    writer.source = view_source(view);
    writer.text = g_string_new(NULL);
    writer.notes = g_string_new(NULL);
    exit_code = options.once || writer.path == NULL ? write_once(&writer) : keep_writing(&writer);
    g_string_free(writer.text, TRUE);
    g_string_free(writer.notes, TRUE);
    view_close(view);
    service_end();
    template_free(writer.parsed);
    return exit_code;
}

const struct command template_command = {
    .name = "template",
    .summary = "Keep a file up to date with the members of groups",
    .usage = "TEMPLATE [FILE] [OPTION...] [-- COMMAND...]",
    .description =
        "Rewrites FILE whenever the ready members of a group change, then runs COMMAND or\n"
        "sends a signal. Without FILE, prints the text once. See docs/discovery.md.\n\n"
        "  echo '{{#group web}}server {{host}}:{{ports.http}}; {{/group}}' >web.in\n"
        "  brood template web.in /etc/nginx/web.conf --pid-file /run/nginx.pid",
    .arguments = {1, 2},
    .options = {template_options},
    .has_rest = true,
    .run = run_template,
};
