#include "agent/exec/exec_session.h"
#include "agent/exec/exec_process.h"
#include "agent/helpers/warden/kernel/process_tag.h"
#include "agent/launch/command_launch.h"
#include "agent/life/decide/manager_child.h"
#include "agent/processes/process_owner.h"
#include "lib/base/message.h"
#include "lib/httpd/exec_stream.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <signal.h>
#include <string.h>

#define EXIT_NOT_STARTED 126
#define EXIT_KILLED (128 + SIGKILL)
#define DEFAULT_COLUMNS 80
#define DEFAULT_ROWS 24
#define DEFAULT_TERM "xterm"

struct exec_sessions {
    uv_loop_t *loop;
    const struct manager *manager;
    struct launch *launch;
    struct job_pool *accounts; /* separate, so that sessions never delay a start */
    const struct warden_facts *warden;
    GHashTable *counts; /* a child's name → the number of its sessions */
    void (*used)(const char *name, void *data);
    void *data;
};

struct query {
    uint64_t epoch;
    bool has_input, has_terminal;
    struct winsize size;
};

struct exec_session {
    struct exec_sessions *sessions;
    struct MHD_Connection *connection; /* NULL: it has ended */
    void (*wake)(void *data);
    void *data;
    char *name;
    uint32_t incarnation;
    struct query query;
    struct exec_stream *stream;            /* paused until there is a process */
    struct command_launch *launch_request; /* until the command starts */
    struct exec_process *process;          /* while it runs */
};

/* ---------------------------------------------------------------- the request */

static const char *parameter(struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, name);
}

/* Leaves `*number` unchanged if the parameter is absent. */
static bool read_number(struct MHD_Connection *connection, const char *name, guint64 maximum,
                        guint64 *number, struct fault *fault)
{
    const char *text = parameter(connection, name);
    if (text == NULL) return true;
    if (g_ascii_string_to_unsigned(text, 10, 0, maximum, number, NULL)) return true;
    return fault_set(fault, FAULT_INVALID, name, "'%s' must be between 0 and %" G_GUINT64_FORMAT,
                     name, maximum);
}

static bool read_query(struct MHD_Connection *connection, struct query *query, struct fault *fault)
{
    const char *wrong_header = exec_stream_check_request(connection);
    if (wrong_header != NULL) return fault_set(fault, FAULT_INVALID, "", "%s", wrong_header);
    guint64 epoch = 0, width = 0, height = 0;
    if (!read_number(connection, "epoch", UINT64_MAX, &epoch, fault)) return false;
    if (!read_number(connection, "width", UINT16_MAX, &width, fault)) return false;
    if (!read_number(connection, "height", UINT16_MAX, &height, fault)) return false;
    query->epoch = epoch;
    query->size.ws_col = width > 0 ? (uint16_t)width : DEFAULT_COLUMNS;
    query->size.ws_row = height > 0 ? (uint16_t)height : DEFAULT_ROWS;
    query->has_input = g_strcmp0(parameter(connection, "stdin"), "true") == 0;
    query->has_terminal = g_strcmp0(parameter(connection, "tty"), "true") == 0;
    return true;
}

static enum MHD_Result add_argument(void *command, enum MHD_ValueKind kind, const char *name,
                                    const char *value)
{
    (void)kind;
    if (strcmp(name, "command") == 0) g_ptr_array_add(command, g_strdup(value ?: ""));
    return MHD_YES;
}

static bool read_command(struct MHD_Connection *connection, GPtrArray *command, struct fault *fault)
{
    MHD_get_connection_values(connection, MHD_GET_ARGUMENT_KIND, add_argument, command);
    if (command->len > 0 && command->len <= LIMIT_EXEC_STRINGS) return true;
    return fault_set(fault, FAULT_INVALID, "command", "a command must have between 1 and %d words",
                     LIMIT_EXEC_STRINGS);
}

/* ---------------------------------------------------------------- from the command */

static void finish(struct exec_session *session, int code, const char *explanation)
{
    g_autofree char *status = exec_status_encode(code, explanation);
    exec_stream_send(session->stream, EXEC_STATUS, status, strlen(status));
    exec_stream_finish(session->stream);
    exec_process_close(g_steal_pointer(&session->process));
}

static void on_output(bool is_stderr, const void *bytes, size_t size, void *data)
{
    struct exec_session *session = data;
    exec_stream_send(session->stream, is_stderr ? EXEC_STDERR : EXEC_STDOUT, bytes, size);
    exec_process_pause_output(session->process, exec_stream_is_congested(session->stream));
}

static void on_input_drained(void *data)
{
    struct exec_session *session = data;
    exec_stream_pause(session->stream, false);
}

static void on_command_ended(int code, void *data)
{
    if (code == EXEC_PROCESS_KILLED)
        finish(data, EXIT_KILLED, "the command was killed because the child has ended");
    else finish(data, code, NULL);
}

/* ---------------------------------------------------------------- from the client */

static void on_message(const struct exec_message *message, void *data)
{
    struct exec_session *session = data;
    struct exec_process *process = session->process;
    g_assert(process != NULL);
    if (message->channel == EXEC_RESIZE) {
        struct exec_size size;
        if (exec_size_decode(message, &size))
            exec_process_resize(process,
                                &(struct winsize){.ws_row = size.rows, .ws_col = size.columns});
        else finish(session, EXEC_NO_EXIT_CODE, "the client sent an invalid terminal size");
        return;
    }
    if (!session->query.has_input) return;
    if (message->channel == EXEC_CLOSE) {
        exec_process_end_input(process);
        return;
    }
    bool has_capacity = exec_process_write(process, message->bytes, message->size);
    if (!has_capacity) exec_stream_pause(session->stream, true);
}

static void on_output_drained(void *data)
{
    struct exec_session *session = data;
    if (session->process != NULL) exec_process_pause_output(session->process, false);
}

static void on_stream_ended(const char *error, void *data)
{
    struct exec_session *session = data;
    (void)error; /* the server reports it */
    exec_session_end(session);
    session->wake(session->data);
}

/* ---------------------------------------------------------------- starting */

/* Returns NULL, or a static reason why the command was not started. */
static const char *start_process(struct exec_session *session,
                                 const struct launch_request *launch_request)
{
    const struct exec_sessions *sessions = session->sessions;
    const struct query *query = &session->query;
    if (!manager_admits_exec(sessions->manager, session->name, query->epoch))
        return "the child is no longer running";
    const Brood__ChildStatus *status = manager_status(sessions->manager, session->name);
    if (status->incarnation != session->incarnation) return "the child has been restarted";

    const Brood__ChildSpec *spec = manager_assignment(sessions->manager, session->name)->spec;
    struct process_owner owner = {
        .cgroup = sessions->warden->cgroup,
        .ends_with_lease = spec_ends_with_lease(spec),
        .name = session->name,
        .epoch = query->epoch,
        .incarnation = session->incarnation,
    };
    g_autofree char *cgroup = process_owner_cgroup(&owner);
    struct launch_request tagged = *launch_request;
    tagged.tag = process_tag_get(status->pid);
    struct exec_process_hooks hooks = {session, on_output, on_input_drained, on_command_ended};
    session->process = exec_process_open(sessions->loop, &tagged, cgroup,
                                         query->has_terminal ? &query->size : NULL, &hooks);
    if (session->process == NULL) return g_strerror(errno);
    /* A terminal without input stays open, as in Docker. */
    if (!query->has_input && !query->has_terminal) exec_process_end_input(session->process);
    exec_stream_pause(session->stream, false);
    return NULL;
}

static void on_request(const struct launch_request *launch_request, const char *failure, void *data)
{
    struct exec_session *session = data;
    if (launch_request != NULL) failure = start_process(session, launch_request);
    if (failure != NULL) {
        g_autofree char *explanation = g_strconcat("cannot start the command: ", failure, NULL);
        finish(session, EXIT_NOT_STARTED, explanation);
    }
    command_launch_free(g_steal_pointer(&session->launch_request));
}

static void prepare(struct exec_session *session, const GPtrArray *command)
{
    const struct exec_sessions *sessions = session->sessions;
    message_autofree Brood__Assignment *assignment =
        assignment_copy(manager_assignment(sessions->manager, session->name));
    if (session->query.has_terminal) {
        Brood__StringEntry *term = message_new(&brood__string_entry__descriptor);
        term->key = g_strdup("TERM");
        term->value = g_strdup(parameter(session->connection, "term") ?: DEFAULT_TERM);
        MESSAGE_APPEND(assignment->spec, env, term);
    }
    struct command_request request = {
        .assignment = assignment,
        .status = manager_status(sessions->manager, session->name),
        .command = (char **)command->pdata,
        .count = command->len,
        .weak = sessions->warden->cgroup == NULL,
        .attached = true,
    };
    session->incarnation = request.status->incarnation;
    session->launch_request = command_launch_begin(
        sessions->loop, sessions->launch, sessions->accounts, &request, on_request, session);
}

void exec_sessions_count(struct exec_sessions *sessions, const char *name, int change)
{
    int count = GPOINTER_TO_INT(g_hash_table_lookup(sessions->counts, name)) + change;
    if (count == 0) g_hash_table_remove(sessions->counts, name);
    else g_hash_table_insert(sessions->counts, g_strdup(name), GINT_TO_POINTER(count));
    sessions->used(name, sessions->data);
}

struct exec_session *exec_session_open(struct exec_sessions *sessions,
                                       struct MHD_Connection *connection, const char *name,
                                       void (*wake)(void *data), void *data, struct fault *fault)
{
    struct query query = {0};
    g_autoptr(GPtrArray) command = g_ptr_array_new_with_free_func(g_free);
    if (!read_query(connection, &query, fault)) return NULL;
    if (!read_command(connection, command, fault)) return NULL;
    if (!sessions->warden->has_listed ||
        !manager_admits_exec(sessions->manager, name, query.epoch)) {
        fault_set(fault, FAULT_CONFLICT, "", "the child is not running");
        return NULL;
    }
    struct exec_session *session = g_new(struct exec_session, 1);
    *session = (struct exec_session){
        .sessions = sessions, .connection = connection, .wake = wake, .data = data, .query = query};
    struct exec_stream_hooks hooks = {.data = session,
                                      .received = on_message,
                                      .drained = on_output_drained,
                                      .ended = on_stream_ended};
    session->stream = exec_stream_accept(sessions->loop, connection, &hooks);
    if (session->stream == NULL) {
        g_free(session);
        fault_set(fault, FAULT_OVERLOADED, "", "the agent has too many open files");
        return NULL;
    }
    MHD_suspend_connection(connection);
    exec_stream_pause(session->stream, true);
    session->name = g_strdup(name);
    exec_sessions_count(sessions, name, 1);
    prepare(session, command);
    return session;
}

void exec_session_end(struct exec_session *session)
{
    if (session->connection == NULL) return;
    command_launch_free(g_steal_pointer(&session->launch_request));
    exec_process_close(g_steal_pointer(&session->process));
    exec_stream_close(g_steal_pointer(&session->stream));
    exec_sessions_count(session->sessions, session->name, -1);
    MHD_resume_connection(g_steal_pointer(&session->connection));
}

void exec_session_free(struct exec_session *session)
{
    g_assert(session->connection == NULL);
    g_free(session->name);
    g_free(session);
}

/* ---------------------------------------------------------------- all sessions */

struct exec_sessions *exec_sessions_open(uv_loop_t *loop, const struct manager *manager,
                                         const struct warden_facts *warden, struct launch *launch,
                                         void (*used)(const char *name, void *data), void *data)
{
    struct exec_sessions *sessions = g_new(struct exec_sessions, 1);
    *sessions = (struct exec_sessions){.loop = loop,
                                       .manager = manager,
                                       .warden = warden,
                                       .launch = launch,
                                       .used = used,
                                       .data = data};
    sessions->accounts = job_pool_open(loop, ACCOUNT_LOOKUP_THREADS);
    sessions->counts = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    return sessions;
}

void exec_sessions_close(struct exec_sessions *sessions)
{
    if (sessions == NULL) return;
    job_pool_close(sessions->accounts);
    g_hash_table_destroy(sessions->counts);
    g_free(sessions);
}

bool exec_sessions_use(const struct exec_sessions *sessions, const char *name)
{
    return g_hash_table_contains(sessions->counts, name);
}
