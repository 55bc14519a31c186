/* fake_link.c — the agent's HTTP port. It has a single link (lib/httpd/call_link.h), which connects
 * the real agent/messages/server_link.c to callers.h and fake_agent_links.h. */
#include "agent/messages/server_link.h"
#include "lib/httpd/call_link.h"
#include "lib/httpd/connections.h"
#include "tests/simulation/callers.h"
#include "tests/simulation/fake_agent_links.h"

struct link {
    const struct agent_node *node;
    struct link_hooks hooks;
};

struct agent_http {
    struct server_links links;
    struct server_link *link;
    char address[24];
};

static struct link links[NODES_MAX + 1]; /* by the number of the node */

/* ---- the link */

struct link *call_link_accept(uv_loop_t *loop, struct MHD_Connection *connection,
                              const struct link_hooks *hooks)
{
    const struct agent_node *node = node_of_process(loop_process(loop));
    (void)connection;
    links[node->number] = (struct link){node, *hooks};
    return &links[node->number];
}

struct link *call_link_adopt(uv_loop_t *loop, const struct stream_socket *socket,
                             const struct link_hooks *hooks)
{
    (void)loop, (void)socket, (void)hooks;
    g_assert_not_reached();
}

void fake_link_receive(const struct agent_node *node, const struct link_frame *frame)
{
    const struct link_hooks *hooks = &links[node->number].hooks;
    hooks->received(frame, hooks->data);
}

void call_link_send(struct link *link, const struct link_frame *frame)
{
    if (!link->node->agent.alive) return;
    if (frame->id >= EVICTOR_FIRST_ID) fake_agent_links_take_result(frame);
    else callers_take_result(link->node, frame);
}

bool call_link_is_congested(const struct link *link)
{
    (void)link;
    return false;
}

bool call_link_is_local(const struct link *link)
{
    (void)link;
    return false;
}

void call_link_close(struct link *link)
{
    (void)link;
}

/* ---- the connection from which it was upgraded */

void MHD_suspend_connection(struct MHD_Connection *connection)
{
    (void)connection;
}

void MHD_resume_connection(struct MHD_Connection *connection)
{
    (void)connection;
}

struct http_connection *connections_find(struct MHD_Connection *handle)
{
    static struct http_connection without_tls;
    (void)handle;
    return &without_tls;
}

bool tls_connection_identify(struct tls_connection *tls, struct tls_identity *identity,
                             GError **error)
{
    (void)tls, (void)identity, (void)error;
    g_assert_not_reached();
}

/* ---- the port */

static void wake(void *data)
{
    (void)data;
}

struct agent_http *agent_http_open(uv_loop_t *loop, const char *address, struct tls_watch *tls,
                                   struct logs *logs, const struct agent_http_hooks *hooks,
                                   GError **error)
{
    g_assert(tls == NULL);
    (void)address, (void)logs, (void)error;
    struct agent_http *http = g_new(struct agent_http, 1);
    http->links = (struct server_links){.loop = loop,
                                        .channels = hooks->channels,
                                        .states = hooks->states,
                                        .data = hooks->data,
                                        .manager = hooks->manager,
                                        .eviction = hooks->eviction,
                                        .idle = hooks->idle,
                                        .wake = wake};
    http->link = server_link_open(&http->links, NULL);
    g_snprintf(http->address, sizeof http->address, AGENT_ADDRESS_PREFIX "%u:4800",
               node_of_process(loop_process(loop))->number);
    return http;
}

void agent_http_close(struct agent_http *http)
{
    if (http == NULL) return;
    server_link_end(http->link);
    server_link_free(http->link);
    g_free(http);
}

const char *agent_http_key(const struct agent_http *http)
{
    (void)http;
    return NULL;
}

const char *agent_http_address(const struct agent_http *http)
{
    return http->address;
}

bool agent_http_drain(struct agent_http *http, bool refuse)
{
    (void)http, (void)refuse;
    return true;
}

/* `brood exec` changes no state, and simulated nodes have no sessions. */

struct exec_sessions *exec_sessions_open(uv_loop_t *loop, const struct manager *manager,
                                         const struct warden_facts *warden, struct launch *launch,
                                         void (*used)(const char *name, void *data), void *data)
{
    (void)loop, (void)manager, (void)warden, (void)launch, (void)used, (void)data;
    return NULL;
}

void exec_sessions_close(struct exec_sessions *sessions)
{
    (void)sessions;
}

bool exec_sessions_use(const struct exec_sessions *sessions, const char *name)
{
    (void)sessions, (void)name;
    return false;
}
