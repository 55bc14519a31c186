/* tolerance.h — what the cluster can survive in its present condition: the loss of how many
 * servers, and an outage of all of them (docs/guides/outages.md). Pure; any thread. */
#ifndef BROOD_CONTROLPLANE_DECIDE_TOLERANCE_H
#define BROOD_CONTROLPLANE_DECIDE_TOLERANCE_H

#include "lib/model/schema/agent.pb-c.h"
#include "lib/model/schema/api.pb-c.h"
#include <stddef.h>
#include <stdint.h>

/* A server that votes. */
struct tolerance_server {
    char **hosts; /* its numeric addresses, without ports, ending with NULL; NULL: not known */
    bool reachable;
};

/* A node that is renewing its lease. */
struct tolerance_node {
    const char *name;
    const char *address;  /* of its witness socket, host:port; NULL: it has none */
    bool isolated;        /* as in struct lease_status */
    uint32_t unreachable; /* a bit for each slot of the parameters whose witness it cannot reach */
};

/* All borrowed. A witness that is not among `nodes` is down. */
struct tolerance_input {
    const Brood__LeaseParameters *parameters;
    const struct tolerance_server *servers;
    size_t server_count;
    const struct tolerance_node *nodes; /* sorted by name */
    size_t node_count;
    bool fences_nothing; /* there is only one node, and all its children outlive the lease */
};

/* For message_free. It lists at most LIMIT_NODES_NAMED nodes. O(nodes). */
Brood__Tolerance *tolerance_assess(const struct tolerance_input *input);

/* Why the nodes in `tolerance->at_risk` are at risk, and what to do, as a message for people. There
 * must be at least one. For g_free. */
char *tolerance_describe_risk(const Brood__Tolerance *tolerance);

/* "n1, n2 and 7 more", of the first `count` names among `total`. For g_free. */
char *node_names_text(char *const *names, size_t count, size_t total);

#endif
