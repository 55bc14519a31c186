/* server.h — a simulated server, assembled as in controlplane/server/server.c. It runs the real
 * proposals, leader_loop, raft_node with its guard, libraft and state machine. server_requests.c
 * replaces the HTTP layer. */
#ifndef BROOD_SIMULATION_SERVER_H
#define BROOD_SIMULATION_SERVER_H

#include "controlplane/controlplane.h"
#include "tests/simulation/http.h"
#include "tests/simulation/loop.h"
#include "tests/simulation/raft_disk.h"
#include "tests/simulation/world.h"

#define SERVERS_MAX 5

struct servers_options {
    unsigned count;
    int64_t lease_ms;
    unsigned election_timeout_ms, heartbeat_ms, snapshot_threshold;
};

struct server {
    unsigned number, network; /* from 1; in the network */
    struct machine machine;
    char address[24];
    struct raft_disk disk;
    struct process process;
    bool is_superseded; /* its disk is from before the last recovery */
    /* State of the running process: */
    uv_loop_t *loop;
    struct controlplane *plane;
    struct raft_node *node;
    GPtrArray *parked;        /* struct parked *: requests that wait, see server_requests.c */
    struct http_thread *http; /* see fake_http_thread.h; may be NULL */
    bool probe_fails;         /* the one under way */
};

void servers_open(const struct servers_options *options);
void servers_close(void);
unsigned servers_count(void);
struct server *server_get(unsigned number);
/* Starts its process. */
void server_boot(unsigned number);
/* kill -9. */
void server_kill(unsigned number);
/* Makes most of the other servers see its connections close, whether or not it has died. */
void server_hang_up(unsigned number);
/* The leader, if it may serve requests; otherwise NULL. */
struct server *servers_leader(void);
/* The state as this server knows it; NULL: it is not alive, or is superseded. */
const struct state *server_state(const struct server *server);
/* The server that owns the current event, or NULL. */
struct server *server_current(void);

/* In server_requests.c. Called as the server. */
void server_receive(unsigned number, struct request *request);
void server_requests_open(struct server *server);
void server_requests_close(struct server *server);

#endif
