#include "http/api/servers.h"

#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/machines.h"
#include <string.h>

const struct server_peer *servers_find_peer(const struct server_peer *peers, size_t count,
                                            uint64_t id)
{
    for (size_t i = 0; i < count; i++)
        if (peers[i].id == id) return &peers[i];
    return NULL;
}

bool servers_is_voter(struct http_thread *thread, uint64_t id)
{
    struct server_peer peers[PEERS_MAX];
    size_t count = server_status_peers(thread->plane->status, peers, PEERS_MAX);
    const struct server_peer *peer = servers_find_peer(peers, count, id);
    return peer != NULL && strcmp(peer->role, "voter") == 0;
}

char *servers_render(struct http_thread *thread, const struct state *state, uint64_t id)
{
    Brood__Server response = BROOD__SERVER__INIT;
    const Brood__ServerRecord *server = state_find_server(state, id);
    struct server_peer peers[PEERS_MAX];
    size_t count = server_status_peers(thread->plane->status, peers, PEERS_MAX);
    const struct server_peer *peer = servers_find_peer(peers, count, id);

    MESSAGE_SET(&response, id, id);
    response.raft = server == NULL ? NULL : server->raft;
    response.http = server == NULL ? NULL : server->http;
    response.role = (char *)(peer == NULL ? "spare" : peer->role);
    response.has_reachable = peer != NULL;
    response.reachable = peer != NULL && peer->reachable;
    return json_encode_text(&response.base, NULL);
}

bool servers_read_id(struct request *request)
{
    if (g_ascii_string_to_unsigned(request->arguments[0], 10, 1, G_MAXINT32, &request->server_id,
                                   NULL)) {
        return true;
    }
    const struct state *state = request_read_lock(request);
    const Brood__ServerRecord *server = state_machine_server(state, request->arguments[0]);
    request->server_id = server != NULL ? server->id : 0;
    request_read_unlock(request);
    if (request->server_id != 0) return true;
    return response_problem(request, FAULT_NOT_FOUND, "", "server '%s' not found",
                            request->arguments[0]);
}
