/* exec: run a command beside a child's process, attached to the streams of this process. */
#include "cli/command.h"
#include "cli/resource.h"
#include "cli/standard_streams.h"
#include "lib/base/origin.h"
#include "lib/client/call.h"
#include "lib/client/endpoints.h"
#include "lib/client/raw_connection.h"
#include "lib/httpd/exec_stream.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#define CONNECT_MS 10000
#define RESPONSE_MS                                                                                \
    70000 /* longer than the server waits for the leader, a worker and the agent                   \
           */
#define INPUT_BYTES (64 * 1024)
#define EXIT_SIGNALLED 128

static struct {
    bool interactive, no_stdin, tty, no_tty;
} options;

static const struct cli_option exec_options[] = {
    {"interactive", 'i', OPTION_FLAG(&options.interactive), "Pass on standard input (default)"},
    {"no-stdin", 0, OPTION_FLAG(&options.no_stdin), "Do not read standard input"},
    {"tty", 't', OPTION_FLAG(&options.tty),
     "Give the command a terminal (default, if no stream is redirected)"},
    {"no-tty", 'T', OPTION_FLAG(&options.no_tty), "Do not give the command a terminal"},
    {0},
};

struct session {
    uv_loop_t loop;
    struct exec_stream *stream;
    bool has_terminal;
    bool reads_input; /* false after its end */
    uv_poll_t input;
    uv_signal_t resizes;
    uv_timer_t timeout;
    bool has_result;
    int exit_code;
};

/* ---------------------------------------------------------------- the end of a session */

/* Only the first result counts. `message` may be NULL. */
static void set_result(struct session *session, int exit_code, const char *message)
{
    if (session->has_result) return;
    session->has_result = true;
    session->exit_code = exit_code;
    terminal_restore();
    if (message != NULL) command_fail(EXIT_FAILED, "%s", message);
}

static void close_session(struct session *session)
{
    g_clear_pointer(&session->stream, exec_stream_close);
    uv_close((uv_handle_t *)&session->input, NULL);
    uv_close((uv_handle_t *)&session->resizes, NULL);
    uv_close((uv_handle_t *)&session->timeout, NULL);
}

static void fail(struct session *session, int exit_code, const char *what, const char *reason)
{
    g_autofree char *message = g_strconcat(what, ": ", reason, NULL);
    set_result(session, exit_code, message);
    close_session(session);
}

static void on_ended(const char *error, void *session)
{
    fail(session, EXIT_NO_SERVER,
         "the connection to the server was lost, so the command's result is unknown",
         error != NULL ? error : "the server closed it");
}

static void on_timeout(uv_timer_t *timer)
{
    on_ended("timed out", timer->data);
}

/* ---------------------------------------------------------------- to the command */

static void on_input(uv_poll_t *poll, int status, int events)
{
    struct session *session = poll->data;
    (void)status, (void)events;
    char bytes[INPUT_BYTES];
    ssize_t size = read(STDIN_FILENO, bytes, sizeof bytes);
    if (size > 0) {
        exec_stream_send(session->stream, EXEC_STDIN, bytes, (size_t)size);
        if (exec_stream_is_congested(session->stream)) uv_poll_stop(poll);
    } else if (size == 0 || errno == EBADF) { /* nohup makes standard input unreadable */
        exec_stream_send(session->stream, EXEC_CLOSE, &(uint8_t){EXEC_STDIN}, 1);
        session->reads_input = false;
        uv_poll_stop(poll);
    } else if (errno != EAGAIN && errno != EINTR) {
        fail(session, EXIT_FAILED, "cannot read standard input", g_strerror(errno));
    }
}

static void resume_input(void *data)
{
    struct session *session = data;
    if (session->reads_input) uv_poll_start(&session->input, UV_READABLE, on_input);
}

static void send_size(struct session *session)
{
    struct winsize size = terminal_size();
    if (size.ws_col == 0 || size.ws_row == 0) return;
    g_autofree char *payload = exec_size_encode((struct exec_size){size.ws_col, size.ws_row});
    exec_stream_send(session->stream, EXEC_RESIZE, payload, strlen(payload));
}

static void on_resize(uv_signal_t *handle, int number)
{
    (void)number;
    send_size(handle->data);
}

/* ---------------------------------------------------------------- from the command */

static void on_message(const struct exec_message *message, void *data)
{
    struct session *session = data;
    if (message->channel == EXEC_STATUS) {
        g_autofree char *explanation = NULL;
        int exit_code = exec_status_decode(message, &explanation);
        set_result(session, exit_code == EXEC_NO_EXIT_CODE ? EXIT_FAILED : exit_code, explanation);
        exec_stream_finish(session->stream);
        close_session(session);
        return;
    }
    int fd = message->channel == EXEC_STDOUT ? STDOUT_FILENO : STDERR_FILENO;
    /* A command that was given a terminal needs to control it. */
    bool is_written = session->has_terminal
                          ? standard_stream_write(fd, message->bytes, message->size)
                          : standard_stream_write_filtered(fd, message->bytes, message->size);
    if (is_written) return;
    if (errno != EPIPE) {
        fail(session, EXIT_FAILED, "cannot write the command's output", g_strerror(errno));
        return;
    }
    /* End silently, as a local command would. */
    set_result(session, EXIT_SIGNALLED + SIGPIPE, NULL);
    close_session(session);
}

static void on_responded(unsigned status, const char *body, void *data)
{
    struct session *session = data;
    uv_timer_stop(&session->timeout);
    if (status != MHD_HTTP_SWITCHING_PROTOCOLS) {
        g_auto(api_response) response = {.status = status, .json = cJSON_Parse(body)};
        g_autofree char *message = api_problem_message(&response, NULL);
        enum exit_code exit_code = EXIT_FAILED;
        if (status >= MHD_HTTP_BAD_REQUEST)
            exit_code = exit_code_of_problem(call_problem_read(response.json).code, status);
        fail(session, exit_code, "cannot open the session", message);
        return;
    }
    if (session->has_terminal) {
        if (session->reads_input) terminal_make_raw();
        uv_signal_start(&session->resizes, on_resize, SIGWINCH);
        send_size(session); /* it may have changed since the request */
    }
    resume_input(session);
}

/* ---------------------------------------------------------------- the request */

static void send_request(struct session *session, struct api *api,
                         struct raw_connection *connection, const char *path)
{
    /* The URL of a reverse proxy may have a path of its own. */
    g_autofree char *url = g_strconcat(endpoints_current(api_endpoints(api)), path, NULL);
    g_auto(GStrv) parts = g_strsplit(url, "/", 4); /* scheme, "", host, path */
    g_autofree char *target = g_strconcat("/", parts[3], NULL);
    g_autoptr(GString) headers = g_string_new(ORIGIN_PROGRAM_HEADER ": 1\r\n");
    const char *authorization = client_authorization(api_client(api));
    if (authorization != NULL) g_string_append_printf(headers, "%s\r\n", authorization);

    struct stream_transport transport = {
        .fd = fcntl(raw_connection_socket(connection), F_DUPFD_CLOEXEC, 0),
        .receive = raw_connection_receive,
        .send = raw_connection_send,
        .data = connection,
    };
    struct exec_stream_hooks hooks = {session, on_responded, on_message, resume_input, on_ended};
    uv_timer_start(&session->timeout, on_timeout, RESPONSE_MS, 0);
    session->stream =
        exec_stream_request(&session->loop, &transport, parts[2], target, headers->str, &hooks);
}

static int run_session(struct api *api, struct raw_connection *connection, const char *path,
                       bool has_terminal)
{
    struct session session = {.has_terminal = has_terminal, .reads_input = !options.no_stdin};
    int code = uv_loop_init(&session.loop);
    if (code != 0) return command_fail(EXIT_FAILED, "cannot start: %s", uv_strerror(code));
    int input_fd = standard_input_watch();
    if (input_fd < 0) {
        uv_loop_close(&session.loop);
        return command_fail(EXIT_FAILED, "cannot watch standard input");
    }
    uv_poll_init(&session.loop, &session.input, input_fd);
    uv_signal_init(&session.loop, &session.resizes);
    uv_timer_init(&session.loop, &session.timeout);
    session.input.data = session.resizes.data = session.timeout.data = &session;
    send_request(&session, api, connection, path);
    uv_run(&session.loop, UV_RUN_DEFAULT);
    g_assert(session.has_result);
    close(input_fd);
    uv_loop_close(&session.loop);
    return session.exit_code;
}

/* Does nothing if `value` is NULL. */
static void append_parameter(GString *path, const char *name, const char *value)
{
    if (value == NULL) return;
    g_autofree char *encoded = url_encode(value);
    g_string_append_printf(path, "&%s=%s", name, encoded);
}

static char *exec_path(const char *name, char *const *command, bool has_terminal)
{
    g_autofree char *route = api_path("/v1/children/", name, "/exec");
    GString *path = g_string_new(route);
    g_string_append(path, options.no_stdin ? "?stdin=false" : "?stdin=true");
    for (char *const *word = command; *word != NULL; word++)
        append_parameter(path, "command", *word);
    if (has_terminal) {
        append_parameter(path, "tty", "true");
        append_parameter(path, "term", g_getenv("TERM"));
        struct winsize size = terminal_size();
        if (size.ws_col > 0 && size.ws_row > 0)
            g_string_append_printf(path, "&width=%u&height=%u", size.ws_col, size.ws_row);
    }
    return g_string_free(path, FALSE);
}

static int run_exec(const struct invocation *call)
{
    if (call->rest == NULL || call->rest[0] == NULL) return command_fail_usage(call);
    if (options.tty && options.no_tty)
        return command_fail(EXIT_USAGE, "--tty and --no-tty cannot be used together");
    if (options.interactive && options.no_stdin)
        return command_fail(EXIT_USAGE, "--interactive and --no-stdin cannot be used together");
    if (!output_is_for_people())
        return command_fail(EXIT_USAGE, "'brood exec' prints the command's output; remove -o");
    const char *name = call->arguments[0];
    int exit_code = resource_strip_kind(call->api, &name);
    if (exit_code != EXIT_DONE) return exit_code;
    bool has_terminal =
        options.tty || (!options.no_tty && !options.no_stdin && terminal_is_interactive());
    g_autofree char *path = exec_path(name, call->rest, has_terminal);

    /* The dry run finds a working server. The request itself is never repeated, because that could
     * run the command twice. */
    g_autofree char *dry_run = g_strconcat(path, "&dry_run", NULL);
    g_auto(api_response) response = {0};
    if (!api_get(call->api, dry_run, &response)) return api_fail(&response);

    signal(SIGPIPE, SIG_IGN);
    g_autoptr(GError) error = NULL;
    const char *server = endpoints_current(api_endpoints(call->api));
    struct raw_connection *connection =
        raw_connection_open(api_client(call->api), server, CONNECT_MS, &error);
    if (connection == NULL) return command_fail(EXIT_NO_SERVER, "%s", error->message);
    exit_code = run_session(call->api, connection, path, has_terminal);
    raw_connection_close(connection);
    return exit_code;
}

const struct command exec_command = {
    .name = "exec",
    .summary = "Run a command or a shell inside a running child",
    .usage = "NAME[/KEY] [OPTION...] [--] COMMAND [ARGUMENT...]",
    .description =
        "Runs a command on a child's node, with the child's user, environment, secrets,\n"
        "directories and sandbox. If NAME is a service, one of its replicas is used.\n"
        "A sleeping key is woken, and stays awake while the command runs.\n"
        "Standard input is passed on, and brood exits with the command's exit code.\n\n"
        "  brood exec web -- bash\n"
        "  brood exec db -- psql shop <repair.sql\n\n"
        "The command ends when brood disconnects or the child's process ends. For a task\n"
        "that must outlast both, use 'brood run --like'.",
    .arguments = {1, 1},
    .options = {exec_options},
    .has_rest = true,
    .run = run_exec,
};
