/* exec.c — runs a command beside a child's process, with its streams on a WebSocket. */
#include "http/agents/agent_calls.h"
#include "http/api/exec_relay.h"
#include "http/api/handlers.h"
#include "http/auth/auth.h"
#include "http/core/admission.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "lib/httpd/exec_stream.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/commands/exec_target.h"

#include <string.h>

/* These keep the request within the buffers of agents and of common reverse proxies. */
#define COMMAND_BYTES_MAX 7000
#define ARGUMENTS_MAX 128
#define TERM_BYTES_MAX 64
#define RELAY_DESCRIPTORS 2

static void append_parameter(GString *query, const char *name, const char *value)
{
    g_string_append_printf(query, "&%s=", name);
    g_string_append_uri_escaped(query, value, NULL, false);
}

/* This function and the next two copy validated parameters to the query for the agent. They return
 * false after responding with a problem. */
static bool copy_command(struct request *request, GString *query)
{
    g_auto(GStrv) words = target_command(request->raw);
    if (words[0] == NULL || *words[0] == '\0')
        return response_problem(request, FAULT_INVALID, "/command",
                                "query parameter 'command' must name a program");
    for (char **word = words; *word != NULL; word++)
        append_parameter(query, "command", *word);
    if (g_strv_length(words) <= ARGUMENTS_MAX && query->len <= COMMAND_BYTES_MAX) return true;
    return response_problem(request, FAULT_INVALID, "/command",
                            "the command exceeds the limit of %d words or %d bytes in the URL; "
                            "pass a long script as standard input",
                            ARGUMENTS_MAX, COMMAND_BYTES_MAX);
}

static bool copy_flag(struct request *request, const char *name, GString *query)
{
    bool value = false;
    if (!request_flag(request, name, &value)) return false;
    if (value) append_parameter(query, name, "true");
    return true;
}

static bool copy_terminal(struct request *request, GString *query)
{
    uint64_t width = 0, height = 0;
    if (!copy_flag(request, "tty", query)) return false;
    if (!request_number(request, "width", 1, UINT16_MAX, &width)) return false;
    if (!request_number(request, "height", 1, UINT16_MAX, &height)) return false;
    if (width > 0) g_string_append_printf(query, "&width=%u", (unsigned)width);
    if (height > 0) g_string_append_printf(query, "&height=%u", (unsigned)height);
    const char *term = request_parameter(request, "term");
    if (term == NULL) return true;
    if (strlen(term) > TERM_BYTES_MAX)
        return response_problem(request, FAULT_INVALID, "/term",
                                "query parameter 'term' exceeds the limit of %d bytes",
                                TERM_BYTES_MAX);
    append_parameter(query, "term", term);
    return true;
}

/* False after responding with a problem. */
static bool admit_session(struct request *request)
{
    const char *error = exec_stream_check_request(request->connection);
    if (request->head) error = "a WebSocket requires the method GET";
    if (error != NULL) return response_problem(request, FAULT_INVALID, "", "%s", error);
    if (!request_may_hold(request, SHARE_AGENT_CONNECTIONS)) {
        admission_refuse(request, "connections to agents");
        return false;
    }
    request_hold(request, SHARE_AGENT_CONNECTIONS, RELAY_DESCRIPTORS);
    return true;
}

/* Finds the child and, unless this is a dry run, begins the relay to its agent. */
static bool begin_session(struct request *request, const struct state *state, GString *query,
                          struct fault *fault)
{
    if (request->caller.denial != NULL) {
        *fault = *request->caller.denial;
        return false;
    }
    const struct child_record *child =
        exec_target_find(state, request->caller.rules, request->arguments[0], fault);
    if (child == NULL) return false;
    const struct node_record *node = state_node(state, child->node);
    if (node == NULL || !node_has_agent(node) || node->registration->instance == NULL)
        return fault_set(fault, FAULT_CONFLICT, "", "node '%s' has no running agent", child->node);
    if (request->dry_run) return true;
    append_parameter(query, "instance", node->registration->instance);
    g_autofree char *escaped = g_uri_escape_string(child->name, NULL, FALSE);
    g_autofree char *path = g_strdup_printf("/v1/children/%s/exec?epoch=%" G_GUINT64_FORMAT "%s",
                                            escaped, child->epoch, query->str);
    exec_relay_begin(request, node, child->name, path);
    return true;
}

static void free_query(void *query)
{
    g_string_free(query, TRUE);
}

static void open_session(struct request *request, void *query)
{
    struct fault fault;
    const struct state *state = request_read_lock(request);
    bool is_accepted = begin_session(request, state, query, &fault);
    request_read_unlock(request);
    if (!is_accepted) auth_refuse(request, &fault);
    else if (request->dry_run) response_no_content(request);
}

/* Only a caller that may run the command wakes a key, and a dry run wakes none. */
static void open_session_of_key(struct request *request, GString *query)
{
    const char *name = request->arguments[0];
    struct fault fault;
    const struct state *state = request_read_lock(request);
    bool is_allowed = exec_target_check(state, request->caller.rules, name, &fault);
    request_read_unlock(request);
    if (!is_allowed) auth_refuse(request, &fault);
    else if (request->dry_run) response_no_content(request);
    else workers_await(request, open_session, g_string_new(query->str), free_query);
}

void exec_get(struct request *request)
{
    g_autoptr(GString) query = g_string_new(NULL);
    if (!request_flag(request, "dry_run", &request->dry_run)) return;
    if (!copy_command(request, query)) return;
    if (!copy_flag(request, "stdin", query)) return;
    if (!copy_terminal(request, query)) return;
    if (!request->dry_run && !admit_session(request)) return;
    bool is_key = key_name_key(request->arguments[0]) != NULL;
    if (is_key && request->caller.denial == NULL) open_session_of_key(request, query);
    else open_session(request, query);
}
