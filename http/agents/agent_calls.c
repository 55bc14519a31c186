#include "http/agents/agent_calls.h"

#include "http/core/thread_state.h"
#include "lib/httpd/connections.h"

bool node_has_agent(const struct node_record *node)
{
    return node != NULL && node->registration->http != NULL && *node->registration->http != '\0';
}

struct client_call *send_to_agent(struct client *client, const struct node_record *node,
                                  const char *path, struct client_request call)
{
    if (!node_has_agent(node)) return NULL;
    g_autofree char *url =
        g_strdup_printf("%s://%s%s", client_scheme(client), node->registration->http, path);
    if (call.method == NULL) call.method = "GET";
    call.url = url;
    call.pinned_key = node->registration->http_key;
    return client_send(client, &call);
}

struct client_call *send_to_agent_for(const struct request *request, const struct node_record *node,
                                      const char *path, struct client_request call)
{
    const char *client = connections_find(request->connection)->client;
    g_autofree char *header = g_strconcat(HTTP_CLIENT_HEADER ": ", client, NULL);
    const char *const headers[] = {header, NULL};
    call.headers = headers;
    return send_to_agent(request->thread->client, node, path, call);
}

bool fetch_from_agent(struct request *request, const char *node_name, const char *path,
                      struct client_request call)
{
    const struct state *state = shared_state_read(request->thread->plane->state);
    call.data = request;
    request->wait.call = send_to_agent_for(request, state_node(state, node_name), path, call);
    shared_state_done(request->thread->plane->state);
    return request->wait.call != NULL;
}
