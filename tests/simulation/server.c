#include "tests/simulation/server.h"
#include "controlplane/peers/peer_stream.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/network.h"
#include <string.h>

static struct {
    struct servers_options options;
    struct server all[SERVERS_MAX];
    struct raft_node_member members[SERVERS_MAX];
    char addresses[SERVERS_MAX][24];
} servers;

unsigned servers_count(void)
{
    return servers.options.count;
}

struct server *server_get(unsigned number)
{
    g_assert(number >= 1 && number <= servers.options.count);
    return &servers.all[number - 1];
}

struct server *server_current(void)
{
    const struct process *process = world_current();
    for (unsigned i = 0; process != NULL && i < servers.options.count; i++)
        if (&servers.all[i].process == process) return &servers.all[i];
    return NULL;
}

const struct state *server_state(const struct server *server)
{
    if (server->is_superseded) return NULL;
    return server->process.alive ? shared_state_peek(server->plane->state) : NULL;
}

struct server *servers_leader(void)
{
    struct server *leader = NULL;
    for (unsigned i = 0; i < servers.options.count; i++) {
        struct server *server = &servers.all[i];
        if (!process_runs(&server->process) || !raft_node_is_ready(server->node)) continue;
        if (leader == NULL || raft_node_term(server->node) > raft_node_term(leader->node))
            leader = server;
    }
    return leader;
}

/* ---- a life */

static void reboot(void *data)
{
    server_boot(((struct server *)data)->number);
}

/* The server exited because its disk works again: restart it. */
static void on_recovered(void *data)
{
    struct server *server = data;
    uv_stop(server->loop);
}

static void free_dead_server(void *data);

static void on_stopped(void *data)
{
    struct server *server = data;
    trace("ends itself, to be started anew");
    world_in(SECOND, NULL, reboot, NULL, server);
    process_end(&server->process);
    free_dead_server(server);
}

static void open_parts(void *data)
{
    struct server *server = data;
    g_autoptr(GError) error = NULL;
    const struct controlplane_options plane = {.server_id = server->number,
                                               .lease_ms = servers.options.lease_ms,
                                               .recovered = on_recovered,
                                               .data = server};
    char directory[8];
    g_snprintf(directory, sizeof directory, "s%u", server->number);
    loop_owner_set(&server->process);
    server->loop = g_new0(uv_loop_t, 1);
    uv_loop_init(server->loop);
    loop_on_stop(server->loop, on_stopped, server);
    server->plane = controlplane_open(server->loop, &plane, &error);
    struct raft_node_options options = {.loop = server->loop,
                                        .data_dir = directory,
                                        .locked = true,
                                        .id = server->number,
                                        .address = server->address,
                                        .peers.era_id = server->disk.mark.era_id,
                                        .election_timeout_ms = servers.options.election_timeout_ms,
                                        .heartbeat_ms = servers.options.heartbeat_ms,
                                        .snapshot_threshold = servers.options.snapshot_threshold,
                                        .snapshot_trailing =
                                            MAX(servers.options.snapshot_threshold / 4, 4),
                                        .bootstrap = servers.members,
                                        .bootstrap_count = servers.options.count};
    raft_host_opens(server->number);
    server->node = controlplane_start(server->plane, &options, &error);
    if (server->node == NULL) g_error("server %u: %s", server->number, error->message);
    server_requests_open(server);
    loop_turn_in(server->loop, 0, NULL, NULL, NULL);
}

void server_boot(unsigned number)
{
    struct server *server = server_get(number);
    if (server->process.alive) return;
    process_begin(&server->process, &server->machine, server->machine.name);
    world_as(&server->process, open_parts, server);
}

static void on_closed(void *data)
{
    (void)data;
}

/* Frees a dead server's resources, with no effect that others can see. */
static void free_dead_server(void *data)
{
    struct server *server = data;
    server_requests_close(server);
    proposals_stop(server->plane->proposals);
    controlplane_close(server->plane);
    raft_node_close(server->node, on_closed, NULL);
    uv_run(server->loop, UV_RUN_DEFAULT);
    controlplane_free(server->plane);
    raft_node_free(server->node);
    loop_free(server->loop);
    g_free(server->loop);
    raft_disk_crash(&server->disk);
    server->loop = NULL;
    server->plane = NULL;
    server->node = NULL;
}

void server_kill(unsigned number)
{
    struct server *server = server_get(number);
    if (!server->process.alive) return;
    process_end(&server->process);
    world_as(&server->process, free_dead_server, server);
}

static void notice_hang_up(void *peer)
{
    raft_node_peer_hung_up(server_current()->node, GPOINTER_TO_UINT(peer));
}

void server_hang_up(unsigned number)
{
    for (unsigned i = 1; i <= servers_count(); i++) {
        struct server *other = server_get(i);
        if (i == number || !other->process.alive || random_happens(RANDOM_NETWORK, 250)) continue;
        loop_turn_in(other->loop, random_below(RANDOM_NETWORK, 5 * MILLISECOND), notice_hang_up,
                     NULL, GUINT_TO_POINTER(number));
    }
}

/* In the place of peer_probe.c. */
void peer_stream_begin_probe(struct peer_stream *stream, uint64_t id)
{
    struct server *server = server_current(), *other = server_get((unsigned)id);
    (void)stream;
    server->probe_fails = !other->process.alive ||
                          network_is_cut(server->network, other->network) ||
                          network_is_cut(other->network, server->network);
}

bool peer_stream_end_probe(struct peer_stream *stream)
{
    struct server *server = server_current();
    bool failed = server->probe_fails;
    (void)stream;
    server->probe_fails = false;
    return failed;
}

/* ---- all of them */

void servers_open(const struct servers_options *options)
{
    memset(&servers, 0, sizeof servers);
    servers.options = *options;
    for (unsigned i = 0; i < options->count; i++) {
        struct server *server = &servers.all[i];
        char name[8];
        g_snprintf(name, sizeof name, "s%u", i + 1);
        server->number = i + 1;
        server->network = i;
        g_snprintf(server->address, sizeof server->address, "10.0.0.%u:4701", i + 1);
        g_snprintf(servers.addresses[i], sizeof servers.addresses[i], "s%u:4700", i + 1);
        servers.members[i].http = servers.addresses[i];
        servers.members[i].id = i + 1;
        servers.members[i].raft = server->address;
        raft_disk_open(&server->disk);
        machine_begin(&server->machine, name, 1000 * SECOND + i * 77 * SECOND);
        *raft_host(i + 1) =
            (struct raft_host){.disk = &server->disk, .process = &server->process, .machine = i};
    }
}

void servers_close(void)
{
    for (unsigned i = 0; i < servers.options.count; i++) {
        server_kill(i + 1);
        raft_disk_close(&servers.all[i].disk);
        g_queue_clear(&servers.all[i].process.deferred);
    }
}
