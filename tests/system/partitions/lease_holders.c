/* lease_holders.c — many nodes without children in one process. Each registers, renews its lease
 * and asks the witnesses through the agent's own lease_holder and witness_socket. None of them
 * offers to be a witness, so the cluster needs real agents too.
 *   lease_holders SERVERS HOST COUNT
 * Runs until it is killed, and prints a line of JSON every second:
 * holding        nodes that hold a lease now
 * expired        nodes whose lease has ever expired or been refused
 * vouched        extensions by witnesses
 * least_left_ms  the least that was ever left of a lease */
#include "agent/lease/lease_holder.h"
#include "agent/session/request_slot.h"
#include "lib/base/clock.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#define FIRST_PORT 10000 /* UDP; each node has the next */
#define REGISTER_SPACING_MS 3
#define TIMEOUT_MS 2000
/* Longer than an agent's pause: here the failed requests of all nodes share one processor.
 * retry_all makes up for it. */
#define RETRY_MS 1000
#define REPORT_MS 1000

struct fleet {
    struct node *nodes;
    size_t count;
    int warden[2]; /* one socket for all; it is read as soon as a node has written */
    atomic_bool leaving;
    bool has_failures; /* since the last retry_all */
    uint64_t vouched;
    int64_t least_left_ms;
};

struct node {
    struct fleet *fleet;
    char name[24];
    struct request_slot slot;
    struct lease_holder *holder;
    struct lease lease; /* as the warden knows it */
    uint64_t session, sent_ms;
    bool failed; /* its last request */
    bool expired;
};

/* Returns whether the node holds a lease. */
static bool observe(struct node *node)
{
    if (node->lease.end_ms == 0) return false;
    int64_t left_ms = (int64_t)node->lease.end_ms - (int64_t)clock_boot_ms();
    node->fleet->least_left_ms = MIN(node->fleet->least_left_ms, left_ms);
    node->expired |= left_ms <= 0;
    return left_ms > 0;
}

static void on_lease_changed(const struct lease_view *view, void *data)
{
    struct node *node = data;
    char byte;
    while (recv(node->fleet->warden[1], &byte, 1, MSG_DONTWAIT) > 0) {}
    observe(node);
    node->fleet->vouched += view->lease.granted_ms == node->lease.granted_ms;
    node->lease = view->lease;
}

static void send_request(void *data)
{
    struct request_slot *slot = data;
    struct node *node = slot->owner;
    node->sent_ms = clock_boot_ms();
    if (node->session == 0) {
        Brood__AgentRegistration registration = BROOD__AGENT_REGISTRATION__INIT;
        registration.id = registration.boot_id = node->name;
        registration.address = "127.0.0.1";
        slot->response_type = &brood__agent_registered__descriptor;
        request_slot_send(slot, "PUT", "", &registration.base, TIMEOUT_MS);
        return;
    }
    Brood__LeaseRequest request = BROOD__LEASE_REQUEST__INIT;
    Brood__WitnessReport report;
    MESSAGE_SET(&request, session, node->session);
    lease_holder_fill_request(node->holder, &request, &report);
    slot->response_type = &brood__lease_grant__descriptor;
    request_slot_send(slot, "POST", "/lease", &request.base, TIMEOUT_MS);
}

/* A leader is back: the nodes that wait find it as soon as agents would. */
static void retry_all(struct fleet *fleet, const char *leader)
{
    fleet->has_failures = false;
    for (size_t i = 0; i < fleet->count; i++) {
        struct node *node = &fleet->nodes[i];
        if (!node->failed || node->slot.call != NULL) continue;
        endpoints_follow(node->slot.endpoints, leader);
        request_slot_schedule(&node->slot, i % (lease_retry_ms(&node->lease, RETRY_MS) + 1));
    }
}

static void on_response(struct request_slot *slot, struct call_response *response)
{
    struct node *node = slot->owner;
    node->failed = response->message == NULL;
    node->fleet->has_failures |= node->failed;
    if (response->message != NULL && node->session == 0) {
        const Brood__AgentRegistered *registered = response->message;
        node->session = registered->session;
        request_slot_schedule(slot, 0);
    } else if (response->message != NULL &&
               lease_holder_apply_grant(node->holder, response->message, node->sent_ms)) {
        const Brood__LeaseGrant *grant = response->message;
        endpoints_succeeded(slot->endpoints);
        endpoints_follow(slot->endpoints, grant->leader);
        deadline_set(&slot->next, lease_renew_at_ms(&node->lease, hash_pair(node->name, "")));
        if (node->fleet->has_failures) retry_all(node->fleet, grant->leader);
    } else {
        node->expired |= response->status == 409;
        endpoints_failed(slot->endpoints);
        request_slot_schedule(slot, RETRY_MS);
    }
}

static void report(uv_timer_t *timer)
{
    struct fleet *fleet = timer->data;
    size_t holding = 0, expired = 0;
    for (size_t i = 0; i < fleet->count; i++) {
        holding += observe(&fleet->nodes[i]);
        expired += fleet->nodes[i].expired;
    }
    printf("{\"holding\":%zu,\"expired\":%zu,\"vouched\":%" G_GUINT64_FORMAT
           ",\"least_left_ms\":%" G_GINT64_FORMAT "}\n",
           holding, expired, fleet->vouched, fleet->least_left_ms);
    fflush(stdout);
}

static void node_start(struct fleet *fleet, size_t number, struct client *client,
                       const char *servers, const char *host)
{
    GError *error = NULL;
    struct node *node = &fleet->nodes[number];
    g_autofree char *listen = g_strdup_printf("%s:%zu", host, FIRST_PORT + number);
    node->fleet = fleet;
    snprintf(node->name, sizeof node->name, "f%zu", number);
    const struct lease_holder_options options = {
        .node = node->name,
        .warden = fleet->warden[0],
        .socket = witness_socket_open(listen, NULL, NULL, &error),
        .leaving = &fleet->leaving,
        .changed = on_lease_changed,
        .data = node};
    g_assert_no_error(error);
    node->holder = lease_holder_open(uv_default_loop(), &options);
    node->slot = (struct request_slot){.owner = node,
                                       .client = client,
                                       .node = node->name,
                                       .endpoints = endpoints_new(servers),
                                       .send = send_request,
                                       .done = on_response};
    g_assert(node->slot.endpoints != NULL);
    request_slot_open(&node->slot, uv_default_loop());
    request_slot_schedule(&node->slot, number * REGISTER_SPACING_MS);
}

int main(int argc, char **argv)
{
    static struct fleet fleet = {.least_left_ms = INT32_MAX};
    if (argc != 4 || (fleet.count = strtoul(argv[3], NULL, 10)) == 0) {
        fprintf(stderr, "usage: lease_holders SERVERS HOST COUNT\n");
        return 2;
    }
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fleet.warden) != 0) {
        perror("socketpair");
        return 1;
    }
    GError *error = NULL;
    struct client *client = client_open(uv_default_loop(), &error);
    g_assert_no_error(error);
    fleet.nodes = g_new0(struct node, fleet.count);
    for (size_t i = 0; i < fleet.count; i++)
        node_start(&fleet, i, client, argv[1], argv[2]);
    uv_timer_t timer = {.data = &fleet};
    uv_timer_init(uv_default_loop(), &timer);
    uv_timer_start(&timer, report, REPORT_MS, REPORT_MS);
    return uv_run(uv_default_loop(), UV_RUN_DEFAULT);
}
